//! The messages about a store that has lost data.

use simba::Event;

use crate::log;

/// Tells of tokens that have gone back, and what becomes of them.
pub(crate) fn tell(event: &Event) {
    match event {
        Event::TokenRegressed { name, seen, given } => log::warn(format!(
            "the store has lost data, or a token was raised manually: {name} has token {given}, but {seen} was issued earlier; the next \
             owner gets a higher one"
        )),
        Event::TokenRaised { name, token } => {
            log::warn(format!("raised the token of {name} to {token}; the next owner gets a higher one"));
        }
        Event::TokenNotRaised { name, seen, failure } => log::warn(format!(
            "cannot raise the token of {name}; retrying; if that does not help, run `simba tokens raise {name} --above {seen}`: \
             {failure}"
        )),
        _ => {}
    }
}

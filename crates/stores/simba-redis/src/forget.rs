//! Forgetting names that are used once: when it is safe, and the replies of the script.
//!
//! A token must never go back. A name without a record continues above all tokens that were deleted. In
//! addition, every client must use `tokens=clock`, and the record must be older than any step that the clock
//! may make. Then the server's time is also above those tokens.

use std::time::Duration;

use simba_backend::{Effect, Exactly, Failure, FailureKind, Forgotten, Owner};

use crate::{
    config::Tokens,
    replies::{Parsed, name, owner},
};

/// More than a clock is set back by a wrong time zone.
const MIN_AGE: Duration = Duration::from_secs(24 * 3600);

fn refusal(text: String) -> Failure {
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

/// Whether a client with these settings may forget names of this age.
pub(crate) fn check(tokens: Tokens, unused_for: Duration) -> Result<(), Failure> {
    if tokens == Tokens::Counter {
        return Err(refusal(
            "with tokens=counter a token does not show when its name was last used; remove it from the URL of every client, \
             restart them, and repeat this"
                .to_owned(),
        ));
    }
    if unused_for < MIN_AGE {
        return Err(refusal(format!(
            "cannot forget names that were used within the last {}: if the server's clock steps back, their tokens would too; use at \
             least that time instead of {}",
            Exactly(MIN_AGE),
            Exactly(unused_for)
        )));
    }
    Ok(())
}

/// A page, or the lease and the owner that counts its tokens.
pub(crate) fn page(reply: &[String]) -> Parsed<Result<Forgotten, Failure>> {
    match reply {
        [word, names, undated, last] if word == "P" => {
            let count = |text: &String| text.parse().map_err(|_| "a count is invalid");
            let mut page = Forgotten::default();
            page.names = count(names)?;
            page.undated = count(undated)?;
            page.last = if last.is_empty() { None } else { Some(name(last)?) };
            Ok(Ok(page))
        }
        [word, lease, node, host, pid, client] if word == "C" => {
            Ok(Err(counts(lease, &owner(node, host, pid, client)?)))
        }
        _ => Err("the result of forgetting names is unknown"),
    }
}

fn counts(lease: &str, owner: &Owner) -> Failure {
    refusal(format!(
        "{owner} holds {lease:?} with a token of tokens=counter, which does not show when the name was last used; set tokens=clock \
         in its URL, restart it, and try again"
    ))
}

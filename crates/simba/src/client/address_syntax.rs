//! Which texts a node may advertise as its address.

use std::sync::Arc;

use crate::error::Error;

/// The longest address, in bytes.
const MAX_ADDRESS_BYTES: usize = 512;

/// Checks an address, which ends up in HTTP headers, shells and terminals. The error does not quote it: it
/// may contain a password.
pub(super) fn parse(text: &str) -> Result<Arc<str>, Error> {
    let why = match text.char_indices().find(|(_, c)| !c.is_ascii_graphic()) {
        Some((at, found)) => format!("it has {found:?} at position {at}"),
        None if text.is_empty() || text.len() > MAX_ADDRESS_BYTES => {
            format!("it has {} characters", text.len())
        }
        None => return Ok(text.into()),
    };
    Err(Error::Address(why.into()))
}

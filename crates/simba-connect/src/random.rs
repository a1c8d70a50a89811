//! Unique ids.

use simba_backend::{Effect, Failure, FailureKind, SessionId};

/// Random bytes from the operating system.
///
/// # Errors
/// [`FailureKind::Unsuitable`] if it provides none.
///
/// ```
/// assert_ne!(simba_connect::random::<16>()?, simba_connect::random::<16>()?);
/// # Ok::<(), simba_backend::Failure>(())
/// ```
pub fn random<const N: usize>() -> Result<[u8; N], Failure> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| {
        let text = format!("cannot get random bytes for a session id from the operating system: {error}");
        Failure::new(FailureKind::Unsuitable, Effect::None, text)
    })?;
    Ok(bytes)
}

/// A new session id.
///
/// # Errors
/// As [`random`].
///
/// ```
/// assert_ne!(simba_connect::new_session_id()?, simba_connect::new_session_id()?);
/// # Ok::<(), simba_backend::Failure>(())
/// ```
pub fn new_session_id() -> Result<SessionId, Failure> {
    random().map(|bytes| SessionId::new(u128::from_le_bytes(bytes)))
}

//! Fenced writes: a stale owner cannot change a hash of yours.
//!
//! The field `fencing_token` of the hash records the highest token that it has accepted. One script compares
//! the token, sets the fields and records the token. A retry within a term has the same token, and the hash
//! accepts it again.
//!
//! ```no_run
//! # async fn example() -> redis::RedisResult<()> {
//! use simba_backend::FencingToken;
//! use simba_redis::{fence::{self, Written}, redis};
//!
//! let client = redis::Client::open("redis://leases.example")?;
//! let mut connection = client.get_multiplexed_async_connection().await?;
//! let (seven, eight) = (FencingToken::new(7).unwrap(), FencingToken::new(8).unwrap());
//! let written = fence::write(&mut connection, "ledger:eu", eight, &[("batch", "42")]).await?;
//! assert_eq!(written, Written::Accepted);
//! // The paused owner of the earlier term resumes.
//! let late = fence::write(&mut connection, "ledger:eu", seven, &[("batch", "99")]).await?;
//! assert_eq!(late, Written::Stale { highest: eight });
//! # Ok(())
//! # }
//! ```
//!
//! Other programs never read a mixture of two writes.

use redis::{Script, aio::ConnectionLike};
use simba_backend::FencingToken;
pub use simba_backend::Written;

const SCRIPT: &str = include_str!("scripts/fence.lua");

/// The field of the highest token.
const TOKEN: &str = "fencing_token";

/// Sets fields of the hash `key`, unless it has accepted a higher token.
///
/// # Errors
/// * [`InvalidClientConfig`](redis::ErrorKind::InvalidClientConfig): `set` has the field `fencing_token`.
///   Nothing was written.
/// * [`UnexpectedReturnType`](redis::ErrorKind::UnexpectedReturnType): the recorded value is not a valid
///   token, so another program has written the field. Nothing was written.
/// * Any other error of the library: the fields may or may not have been written. It says nothing about the
///   token.
///
/// # Cancel safety
/// If the future is dropped, the fields may or may not have been written. Writing again with the same token
/// is harmless.
pub async fn write(
    connection: &mut impl ConnectionLike,
    key: &str,
    token: FencingToken,
    set: &[(&str, &str)],
) -> redis::RedisResult<Written> {
    if set.iter().any(|(field, _)| *field == TOKEN) {
        let why = "the field fencing_token records the highest token; use another name for your field";
        return Err((redis::ErrorKind::InvalidClientConfig, why).into());
    }

    let script = Script::new(SCRIPT);
    let mut call = script.key(key);
    call.arg(token.to_string());
    for (field, value) in set {
        call.arg(*field).arg(*value);
    }

    let recorded: Option<String> = call.invoke_async(connection).await?;
    match recorded.map(|text| text.parse()) {
        None => Ok(Written::Accepted),
        Some(Ok(highest)) => Ok(Written::Stale { highest }),
        Some(Err(_)) => Err((
            redis::ErrorKind::UnexpectedReturnType,
            "the field fencing_token does not hold a token; another program has written it",
        )
            .into()),
    }
}

/// Records `token` for the hash `key` without changing your fields, unless it has accepted a higher token.
///
/// Call it before you read a value that you will write back. Otherwise a stale owner can write between your
/// read and your write, and you would overwrite that.
///
/// # Errors
/// As for [`write()`].
///
/// # Cancel safety
/// As for [`write()`].
pub async fn admit(
    connection: &mut impl ConnectionLike,
    key: &str,
    token: FencingToken,
) -> redis::RedisResult<Written> {
    write(connection, key, token, &[]).await
}

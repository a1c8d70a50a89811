//! A fenced writer: it writes to a key of your own, and rejects stale owners.
//!
//! A second key with `/fencing_token` after the name holds the highest accepted token. One transaction writes
//! both keys, and compares that the token has not changed since it was read. A retry within a term has the
//! same token, and is accepted again.
//!
//! ```no_run
//! # async fn example() -> Result<(), simba_backend::Failure> {
//! use simba_backend::FencingToken;
//! use simba_etcd::{EtcdBackend, EtcdConfig, fence::{self, Written}};
//!
//! let store = EtcdBackend::new(EtcdConfig::from_url("etcd://one.example").expect("a URL"))?;
//! let (seven, eight) = (FencingToken::new(7).unwrap(), FencingToken::new(8).unwrap());
//! let limit = std::time::Duration::from_secs(5);
//! assert_eq!(fence::write(&store, "ledger/eu", eight, "batch 42", limit).await?, Written::Accepted);
//! // The paused owner of the earlier term wakes up.
//! let late = fence::write(&store, "ledger/eu", seven, "batch 99", limit).await?;
//! assert_eq!(late, Written::Stale { highest: eight });
//! # Ok(())
//! # }
//! ```
//!
//! Any other client can do the same in two calls:
//! 1. Read the token's key, and stop if its token is above yours.
//! 2. Write both keys in a transaction that compares the `mod_revision` of the token's key with the one that
//!    you read, or with 0 if there was no key.
//!
//! If the resource is in the same etcd as the lease, one comparison is enough: the `create_revision` of the
//! lease's own key `simba//h/NAME` is the token.

use std::time::Duration;

pub use simba_backend::Written;
use simba_backend::{Effect, Failure, FailureKind, FencingToken};

use crate::{
    backend::EtcdBackend,
    failure::Fault,
    rpc::{Client, put, when, written_at},
};

/// The suffix of a token's key.
pub const TOKEN: &str = "/fencing_token";

/// Writes the key `key`, without the store's own prefix, if `token` is at least the highest accepted one.
///
/// # Errors
/// A [`Failure`] leaves open whether the key was written, and proves nothing about the token. The call also
/// fails if the token's key holds no token, because another program has written it, and if `key` ends in
/// [`TOKEN`].
///
/// # Cancel safety
/// A dropped call may or may not have written the key. A retry under the same token is harmless.
pub async fn write(
    store: &EtcdBackend,
    key: &str,
    token: FencingToken,
    value: &str,
    limit: Duration,
) -> Result<Written, Failure> {
    refuse_reserved(key)?;
    store.call(limit, |client| write_fenced(client, key, token, Some(value))).await
}

/// Records `token` for the key `key` without changing its value, unless it has accepted a higher token.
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
    store: &EtcdBackend,
    key: &str,
    token: FencingToken,
    limit: Duration,
) -> Result<Written, Failure> {
    refuse_reserved(key)?;
    store.call(limit, |client| write_fenced(client, key, token, None)).await
}

fn refuse_reserved(key: &str) -> Result<(), Failure> {
    if key.ends_with(TOKEN) {
        let why = format!("{key:?} holds the highest token of another key; choose another key");
        return Err(Failure::new(FailureKind::Unsuitable, Effect::None, why));
    }
    Ok(())
}

/// Reads a key; `None` if it does not exist.
///
/// # Errors
/// A [`Failure`].
pub async fn read(store: &EtcdBackend, key: &str, limit: Duration) -> Result<Option<Vec<u8>>, Failure> {
    store.call(limit, |mut client| async move { Ok(client.get(key).await?.map(|kv| kv.value)) }).await
}

async fn write_fenced(
    mut client: Client,
    key: &str,
    token: FencingToken,
    value: Option<&str>,
) -> Result<Written, Fault> {
    let beside = format!("{key}{TOKEN}");
    loop {
        let recorded = client.get(&beside).await?;
        if let Some(recorded) = &recorded {
            let text = std::str::from_utf8(&recorded.value).ok();
            let highest = text.and_then(|text| text.parse::<FencingToken>().ok());
            // Simba writes only the canonical form: a leading zero, for example, comes from another program.
            match highest.filter(|highest| Some(highest.to_string().as_str()) == text) {
                Some(highest) if highest > token => return Ok(Written::Stale { highest }),
                Some(_) => {}
                None => return Err("the key of the fencing token does not hold a valid token".into()),
            }
        }

        let mut success = vec![put(&beside, token.to_string(), 0)];
        success.extend(value.map(|value| put(key, value, 0)));
        let unchanged = written_at(&beside, recorded.map_or(0, |recorded| recorded.mod_revision));
        if client.call(when(vec![unchanged], success)).await?.succeeded {
            return Ok(Written::Accepted);
        }
    }
}

//! A fenced writer: it replaces an object of your own, and refuses stale owners.
//!
//! The object's first line is the highest accepted token, and your value follows. The token cannot be
//! metadata: an ETag covers only the content, so a stale write would pass after a later term had written the
//! same value.
//!
//! ```no_run
//! # async fn example(token: simba_backend::FencingToken) -> Result<(), Box<dyn std::error::Error>> {
//! use simba_bucket::{Bucket, BucketConfig, fence};
//!
//! let bucket = Bucket::new(BucketConfig::from_url("s3://reports")?)?;
//! let limit = std::time::Duration::from_secs(5);
//! let written = fence::write(&bucket, "ledger/eu", token, b"batch 42", limit).await?;
//! if let fence::Written::Stale { highest } = written {
//!     eprintln!("term {highest} has taken over");
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Any other client can do the same: read the object, stop if its token is above yours, and write on
//! condition of the version that you read.

use std::time::Duration;

use object_store::GetOptions;
pub use simba_backend::Written;
use simba_backend::{Effect, Failure, FailureKind, FencingToken};
use simba_connect::no_answer;
use simba_observed::ObjectStore;
use tokio::time::timeout;

use crate::Bucket;

/// The longest token, and its newline.
const FIRST_LINE: u64 = 20;

/// Writes the object `key`, without the store's own prefix, if `token` is at least the highest accepted one.
///
/// # Errors
/// A [`Failure`] leaves open whether the object was written, and proves nothing about the token. The call
/// also fails if the object does not begin with a token, because another program has written it.
///
/// # Cancel safety
/// A dropped call may have written the object or not. A retry under the same token is harmless.
pub async fn write(
    bucket: &Bucket,
    key: &str,
    token: FencingToken,
    value: &[u8],
    limit: Duration,
) -> Result<Written, Failure> {
    let path = Bucket::parse(key)?;
    let bytes = [format!("{token}\n").as_bytes(), value].concat();

    let write = async {
        loop {
            let found = bucket
                .read(&path, GetOptions { range: Some((0..FIRST_LINE).into()), ..GetOptions::default() })
                .await?;
            let highest = found.as_ref().map(|(start, _)| split(key, start)).transpose()?;
            if let Some((highest, _)) = highest.filter(|(highest, _)| *highest > token) {
                return Ok(Written::Stale { highest });
            }

            if bucket
                .write(&path, bytes.clone(), found.as_ref().map(|(_, object)| &object.revision))
                .await?
                .is_some()
            {
                return Ok(Written::Accepted);
            }
        }
    };

    timeout(limit, write).await.map_err(|_| no_answer(bucket.place(), Effect::Unknown))?
}

/// Records `token` for the object `key` without changing its value, unless it has accepted a higher token.
///
/// Call it before you read a value that you will write back. Otherwise a stale owner can write between your
/// read and your write, and you would overwrite that.
///
/// The token is part of the object. So this downloads and uploads all of it, and creates a missing object
/// with an empty value.
///
/// # Errors
/// As for [`write()`].
///
/// # Cancel safety
/// As for [`write()`].
pub async fn admit(
    bucket: &Bucket,
    key: &str,
    token: FencingToken,
    limit: Duration,
) -> Result<Written, Failure> {
    let path = Bucket::parse(key)?;
    let admit = async {
        loop {
            let found = bucket.read(&path, GetOptions::default()).await?;
            let value = match found.as_ref().map(|(bytes, _)| split(key, bytes)).transpose()? {
                Some((highest, _)) if token < highest => return Ok(Written::Stale { highest }),
                Some((highest, _)) if token == highest => return Ok(Written::Accepted),
                Some((_, value)) => value,
                None => &[],
            };

            // If a stale owner has written since the read, this fails, and the next round keeps that value.
            let bytes = [format!("{token}\n").as_bytes(), value].concat();
            let revision = found.as_ref().map(|(_, read)| &read.revision);
            let written = bucket.write(&path, bytes, revision).await?;
            if written.is_some() {
                return Ok(Written::Accepted);
            }
        }
    };

    timeout(limit, admit).await.map_err(|_| no_answer(bucket.place(), Effect::Unknown))?
}

/// Reads the value that [`write()`] has written; `None` if the object does not exist.
///
/// # Errors
/// A [`Failure`], also if the object does not begin with a token.
pub async fn read(bucket: &Bucket, key: &str, limit: Duration) -> Result<Option<Vec<u8>>, Failure> {
    let path = Bucket::parse(key)?;
    let found = timeout(limit, bucket.read(&path, GetOptions::default()))
        .await
        .map_err(|_| no_answer(bucket.place(), Effect::None))??;
    found.map(|(bytes, _)| Ok(split(key, &bytes)?.1.to_vec())).transpose()
}

fn split<'a>(key: &str, bytes: &'a [u8]) -> Result<(FencingToken, &'a [u8]), Failure> {
    let parts = bytes
        .iter()
        .position(|byte| *byte == b'\n')
        .and_then(|end| Some((str::from_utf8(&bytes[..end]).ok()?.parse().ok()?, &bytes[end + 1..])));
    parts.ok_or_else(|| {
        let text = format!("the object {key:?} does not begin with a fencing token; choose another key");
        Failure::new(FailureKind::Unsuitable, Effect::None, text)
    })
}

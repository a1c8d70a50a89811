//! A fenced writer: it writes to a znode of your own, and rejects stale owners.
//!
//! A second znode `path.fence` next to `path` holds the highest accepted token. One transaction checks the
//! token, writes the data and records the token. A retry within a term has the same token, and is accepted
//! again.
//!
//! ```no_run
//! # async fn example() -> Result<(), simba_zookeeper::fence::Error> {
//! use simba_backend::FencingToken;
//! use simba_zookeeper::{fence::{self, Written}, zookeeper_client::{Acls, Client}};
//!
//! let client = Client::connect("zk1.example").await?;
//! let (seven, eight) = (FencingToken::new(7).unwrap(), FencingToken::new(8).unwrap());
//! let acls = Acls::anyone_all();
//! assert_eq!(fence::write(&client, "/ledger", eight, b"batch 42", acls).await?, Written::Accepted);
//! // The paused owner of the earlier term wakes up.
//! let late = fence::write(&client, "/ledger", seven, b"batch 99", acls).await?;
//! assert_eq!(late, Written::Stale { highest: eight });
//! # Ok(())
//! # }
//! ```

use simba_backend::FencingToken;
pub use simba_backend::Written;
use zookeeper_client::{Acls, Client, CreateMode, Error as ZkError, MultiWriteError};

/// Why a fenced write failed. It proves nothing about the token, and the data may or may not have been
/// written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// An error of the client library.
    #[error("ZooKeeper: {0}")]
    ZooKeeper(#[from] ZkError),
    /// The token's znode does not hold a valid token, because another program has written it.
    #[error(
        "the .fence znode next to the data does not hold a valid token; write the highest accepted token into it, as a decimal number"
    )]
    NoToken,
    /// The path ends in `.fence`, and nothing was written.
    #[error(
        "a znode whose path ends in .fence holds the highest token of another znode; choose another path"
    )]
    Reserved,
}

/// Writes `data` to the znode `path` if `token` is at least the highest accepted one. Creates both znodes
/// with `acls` if they are missing; their parent must exist.
///
/// # Errors
/// An [`Error`] leaves open whether the data was written, except for [`Error::Reserved`].
///
/// # Cancel safety
/// A dropped call may or may not have written the data. A retry under the same token is harmless.
pub async fn write(
    client: &Client,
    path: &str,
    token: FencingToken,
    data: &[u8],
    acls: Acls<'_>,
) -> Result<Written, Error> {
    write_fenced(client, path, token, Some(data), acls).await
}

/// Records `token` for the znode `path` without changing its data, unless it has accepted a higher token.
///
/// Call it before you read a value that you will write back. Otherwise a stale owner can write between your
/// read and your write, and you would overwrite that.
///
/// Read with the same client, because the server of another one may be behind.
///
/// # Errors
/// As for [`write()`].
///
/// # Cancel safety
/// As for [`write()`].
pub async fn admit(
    client: &Client,
    path: &str,
    token: FencingToken,
    acls: Acls<'_>,
) -> Result<Written, Error> {
    write_fenced(client, path, token, None, acls).await
}

async fn write_fenced(
    client: &Client,
    path: &str,
    token: FencingToken,
    data: Option<&[u8]>,
    acls: Acls<'_>,
) -> Result<Written, Error> {
    if path.ends_with(".fence") {
        return Err(Error::Reserved);
    }

    let fence = format!("{path}.fence");
    let create = CreateMode::Persistent.with_acls(acls);

    loop {
        // A server may be behind and return an old token. Then the transaction fails.
        let recorded = match client.get_data(&fence).await {
            Ok((text, stat)) => {
                let text = String::from_utf8(text).map_err(|_| Error::NoToken)?;
                let highest: FencingToken = text.parse().map_err(|_| Error::NoToken)?;
                if highest.to_string() != text {
                    return Err(Error::NoToken);
                }
                Some((highest, stat.version))
            }
            Err(ZkError::NoNode) => None,
            Err(error) => return Err(error.into()),
        };
        let exists = client.check_stat(path).await?.is_some();

        let mut multi = client.new_multi_writer();
        match recorded {
            Some((highest, _)) if token < highest => return Ok(Written::Stale { highest }),
            Some((_, version)) => multi.add_set_data(&fence, token.to_string().as_bytes(), Some(version))?,
            None => multi.add_create(&fence, token.to_string().as_bytes(), &create)?,
        }
        match data {
            Some(data) if exists => multi.add_set_data(path, data, None)?,
            Some(data) => multi.add_create(path, data, &create)?,
            None => {}
        }

        match multi.commit().await {
            Ok(_) => return Ok(Written::Accepted),
            // Another write came between, or the read was old.
            Err(MultiWriteError::OperationFailed { source, .. })
                if matches!(source, ZkError::BadVersion | ZkError::NodeExists)
                    || source == ZkError::NoNode && (exists || recorded.is_some()) =>
            {
                client.sync("/").await?;
            }
            Err(error) => return Err(ZkError::from(error).into()),
        }
    }
}

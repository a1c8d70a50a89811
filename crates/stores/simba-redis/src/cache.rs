//! Signs that the server is a cache, which evicts keys or gets cleared.

use std::time::Duration;

use redis::RedisResult;
use simba_backend::{Finding, Level};

use crate::{
    commands::Commands,
    config::RedisConfig,
    connection::{ConnectionPool, call},
};

/// How many pages of a thousand keys the doctor reads. Keys come in no order, so a cache shows on the first.
const PAGES: usize = 10;

const OWN_DATABASE: &str = "give Simba a database number or a server that nobody clears";

/// The finding about an `allkeys` policy on a server with a memory limit.
pub(crate) fn evicts(policy: &str) -> Finding {
    let text = format!(
        "the server evicts any key when its memory is full (maxmemory-policy {policy}), and would then grant a lease twice"
    );
    Finding::fail(
        text,
        "set maxmemory-policy to noeviction or volatile-lru, or use another server for leases",
    )
}

/// Looks for keys of other programs. It names none, because a key may hold a secret.
pub(crate) async fn examine_keys(config: &RedisConfig, pool: &ConnectionPool, limit: Duration) -> Finding {
    match call(pool, limit, |connection| has_other_keys(connection, &config.prefix)).await {
        Ok(Some(false)) => Finding::ok("found no keys of other programs in the database"),
        Ok(Some(true)) => {
            let text = format!(
                "the database holds other keys than {}*; clearing a cache with FLUSHDB also deletes all leases and tokens",
                config.prefix
            );
            Finding::new(Level::Warn, text, OWN_DATABASE)
        }
        Ok(None) | Err(_) => Finding::new(
            Level::Note,
            "this user cannot see whether a cache shares the database",
            OWN_DATABASE,
        ),
    }
}

/// Returns `None` if the user may not list keys. Simba asks for no such permission, because it shows all
/// names.
async fn has_other_keys(mut connection: Commands, prefix: &str) -> RedisResult<Option<bool>> {
    // A refused command would appear in the server's ACL log.
    let ask = "return not redis.acl_check_cmd or redis.acl_check_cmd('SCAN', '0')";
    let may_scan: bool = redis::cmd("EVAL").arg(ask).arg(0).query_async(&mut connection).await?;
    if !may_scan {
        return Ok(None);
    }

    let mut cursor = 0;
    for _ in 0..PAGES {
        let (next, keys): (u64, Vec<Vec<u8>>) =
            redis::cmd("SCAN").arg(cursor).arg("COUNT").arg(1_000).query_async(&mut connection).await?;
        if keys.iter().any(|key| !key.starts_with(prefix.as_bytes())) {
            return Ok(Some(true));
        }

        cursor = next;
        if cursor == 0 {
            break;
        }
    }
    Ok(Some(false))
}

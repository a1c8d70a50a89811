//! The servers' four-letter commands, on the client port.
//!
//! Their configuration must allow each command but `srvr` (`4lw.commands.whitelist`).

use std::{collections::BTreeMap, time::Duration};

use simba_connect::{Address, Deadline};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::{config::ZooKeeperConfig, tls::dial};

/// The longest time for one answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest answer.
const MAX_ANSWER_BYTES: u64 = 65_536;

/// The answer to a command; `None` if the server does not answer or does not allow it.
pub(crate) async fn ask(
    config: &ZooKeeperConfig,
    at: &Address,
    word: &str,
    deadline: Deadline,
) -> Option<String> {
    let limit = ANSWER_TIMEOUT.min(deadline.left());
    let text = tokio::time::timeout(limit, send(config, at, word)).await.ok()?.ok()?;
    (!text.contains("is not executed because it is not in the whitelist")).then_some(text)
}

/// The server's reply to a command, or why there is none. It never times out.
pub(crate) async fn send(config: &ZooKeeperConfig, at: &Address, word: &str) -> Result<String, String> {
    let reply = match &config.tls {
        Some(tls) => answer(dial(tls, at).await.map_err(|failure| failure.message)?, word).await,
        None => answer(at.connect().await.map_err(|error| error.to_string())?, word).await,
    };
    reply.ok_or_else(|| "it closed the connection without a reply".to_owned())
}

async fn answer(mut stream: impl AsyncRead + AsyncWrite + Unpin, word: &str) -> Option<String> {
    stream.write_all(word.as_bytes()).await.ok()?;
    stream.flush().await.ok()?;
    let mut text = Vec::new();
    // A server closes a TLS connection without the final message that TLS wants. Its answer counts all the
    // same.
    let ended = stream.take(MAX_ANSWER_BYTES).read_to_end(&mut text).await;
    if ended.is_err() && text.is_empty() { None } else { String::from_utf8(text).ok() }
}

/// The settings in the answer to `conf`.
pub(crate) fn settings(text: &str) -> BTreeMap<String, String> {
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect()
}

/// A time among these settings.
pub(crate) fn time(set: &BTreeMap<String, String>, name: &str) -> Option<Duration> {
    set.get(name).and_then(|value| value.parse().ok()).map(Duration::from_millis)
}

//! Hides unresponsive servers from the client library.
//!
//! The library tries servers in random order, and waits seconds for a silent one. So a new connection first
//! sends all of them a four-letter word, and leaves out a minority that neither answers nor refuses. Its
//! session fails over among the others only.

use std::time::Duration;

use simba_connect::{Address, Deadline, GRACE, gather};

use crate::{config::ZooKeeperConfig, four_letter_words::ask};

/// How long a result is used again. A client opens several connections at its start.
const REMEMBERED: Duration = Duration::from_secs(5);

/// The servers of the URL without the silent ones.
pub(crate) async fn responsive(config: &ZooKeeperConfig, deadline: Deadline) -> Vec<Address> {
    let all = &config.addresses;
    if all.len() < 2 {
        return all.clone();
    }
    let last = || config.responsive.lock();
    if let Some((found, _)) = last().clone().filter(|(_, until)| !until.left().is_zero()) {
        return found;
    }
    let probe = |at: Address| async move {
        ask(config, &at, "srvr", deadline).await;
        Some(at)
    };
    let found = gather(all.clone().into_iter().map(probe), |_| false, GRACE, deadline.left() / 2).await;
    let found = if found.len() * 2 < all.len() { all.clone() } else { found };
    last().insert((found, Deadline::after(REMEMBERED))).0.clone()
}

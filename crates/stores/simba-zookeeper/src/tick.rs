//! Finds the servers' `tickTime`. Underestimating it would make renewals promise too much; see [`Relay`].
//!
//! The URL may name it. Otherwise the store finds it out before each session:
//!
//! * **Every server of the URL reports it** (`conf`, if `4lw.commands.whitelist` allows it). The longest one
//!   counts.
//! * **The shortest session that a server grants** has two ticks, unless `minSessionTimeout` is set. So half
//!   of it counts, and never less than the servers' default: a person may have set a shorter one.
//! * **The longest session** has twenty ticks, unless `maxSessionTimeout` is set. A server that grants less
//!   than was asked for shows it. If both fit the same tick, nobody has set them, and that tick counts.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{Failure, renewal::Relay};
use simba_connect::Deadline;
use tokio::{task::JoinSet, time::Instant};

use crate::{
    clock::now,
    config::ZooKeeperConfig,
    connection::Connection,
    four_letter_words::{ask, settings, time},
    responsive::responsive,
};

/// The servers' default.
const DEFAULT: Duration = Duration::from_secs(3);
/// The timeout to request in order to learn the servers' minimum. A shorter one would leave no time to
/// connect.
const MIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the servers have to report their settings.
const SETTINGS_TIMEOUT: Duration = Duration::from_millis(500);

/// What is known of the tick before a session begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tick {
    /// The URL or all servers name it.
    Named(Duration),
    /// The shortest session that a server has granted.
    Guessed { shortest: Duration },
}

/// The cached tick. Finding it on a slow server may take a whole call, and the next call then continues from
/// there. The cache expires, because operators change the servers' settings.
#[derive(Debug, Default)]
pub(crate) struct LastTick(Mutex<Option<(Instant, Tick)>>);

/// How long a [`LastTick`] is valid.
const TICK_CACHED_FOR: Duration = Duration::from_secs(60);

impl LastTick {
    pub(crate) async fn find(
        &self,
        config: &Arc<ZooKeeperConfig>,
        deadline: Deadline,
    ) -> Result<Tick, Failure> {
        let last = *self.0.lock();
        if let Some((at, tick)) = last
            && now().saturating_duration_since(at) < TICK_CACHED_FOR
        {
            return Ok(tick);
        }
        let tick = Tick::find(config, deadline).await?;
        *self.0.lock() = Some((now(), tick));
        Ok(tick)
    }
}

impl Tick {
    pub(crate) async fn find(config: &Arc<ZooKeeperConfig>, deadline: Deadline) -> Result<Self, Failure> {
        if let Some(tick) = config.tick {
            return Ok(Self::Named(tick));
        }
        if let Some(tick) = reported(config, deadline).await {
            return Ok(Self::Named(tick));
        }
        let connection = Connection::connect(config, MIN_TIMEOUT, deadline).await;
        let connection = connection.map_err(|fault| fault.failed(config))?;
        Ok(Self::Guessed { shortest: connection.timeout() })
    }

    /// The tick that promises assume.
    pub(crate) fn assumed(self) -> Duration {
        match self {
            Self::Named(tick) => tick,
            Self::Guessed { shortest } => DEFAULT.max(shortest / 2),
        }
    }

    /// The tick that promises assume, once a server has `granted` a timeout in place of the `wanted` one.
    pub(crate) fn after(self, wanted: Duration, granted: Duration) -> Duration {
        match self {
            Self::Guessed { shortest } if granted < wanted && shortest == (granted / 10).max(MIN_TIMEOUT) => {
                granted / 20
            }
            known => known.assumed(),
        }
    }

    pub(crate) fn relay(self) -> Relay {
        Relay::new(self.assumed())
    }
}

/// The longest tick of the servers, if all of them report it.
async fn reported(config: &Arc<ZooKeeperConfig>, deadline: Deadline) -> Option<Duration> {
    if responsive(config, deadline).await.len() < config.addresses.len() {
        return None;
    }
    let limit = Deadline::after(SETTINGS_TIMEOUT.min(deadline.left() / 4));
    let mut asked = JoinSet::new();
    for at in config.addresses.clone() {
        let config = Arc::clone(config);
        asked.spawn(async move { time(&settings(&ask(&config, &at, "conf", limit).await?), "tickTime") });
    }
    let mut longest = None;
    while let Some(told) = asked.join_next().await {
        longest = longest.max(Some(told.ok()??));
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tick_that_nobody_names_is_never_taken_for_too_short() {
        let millis = Duration::from_millis;
        let guess = |shortest, wanted, granted| {
            Tick::Guessed { shortest: millis(shortest) }.after(millis(wanted), millis(granted)).as_millis()
        };
        assert_eq!(guess(4_000, 21_000, 21_000), 3_000, "2000, or 3000 with its own minSessionTimeout");
        assert_eq!(guess(6_000, 21_000, 21_000), 3_000, "the default");
        assert_eq!(guess(12_000, 27_000, 27_000), 6_000, "a longer one");
        assert_eq!(guess(1_000, 21_000, 21_000), 3_000, "a minSessionTimeout of its own");
        assert_eq!(guess(2_000, 21_000, 20_000), 1_000, "a shorter one, by both limits");
        assert_eq!(guess(1_000, 21_000, 4_000), 200);
        assert_eq!(guess(1_000, 21_000, 20_000), 3_000, "the limits disagree");
        assert_eq!(Tick::Named(millis(500)).after(millis(10), millis(5)), millis(500));
    }
}

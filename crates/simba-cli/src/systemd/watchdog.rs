//! Signs of life for a service manager, by the protocol of `sd_watchdog_enabled`: `WATCHDOG=1` twice in the
//! time that `WATCHDOG_USEC` names.
//!
//! Each of them has come from the main task and through the engine, which answers a ping. If one of the two
//! hangs they stop, and the service manager starts the service again. A store that is down stops neither.

use std::{env, sync::OnceLock, time::Duration};

use simba::Simba;

use crate::systemd::sd_notify;

/// The variables for this process. Commands do not see them.
pub(crate) const VARIABLES: [&str; 2] = [PERIOD, PROCESS];

const PERIOD: &str = "WATCHDOG_USEC";
const PROCESS: &str = "WATCHDOG_PID";

/// The client of this process, once it has one.
static CLIENT: OnceLock<Simba> = OnceLock::new();

/// Sends signs of life from now on, if a service manager waits for them. Must be called within the main
/// task's runtime.
pub(crate) fn begin() {
    if let Some(period) = wanted() {
        tokio::spawn(beat(period / 2, &CLIENT, || sd_notify::send("WATCHDOG=1")));
    }
}

/// Sends signs of life only while this client's engine answers.
pub(crate) fn follow(client: &Simba) {
    // A client closes with its last handle, so none is kept without need.
    if wanted().is_some() {
        CLIENT.get_or_init(|| client.clone());
    }
}

fn wanted() -> Option<Duration> {
    let variable = |name| env::var(name).ok();
    period(variable(PERIOD), variable(PROCESS), std::process::id())
}

/// The longest time between two signs of life. The variables may be meant for another process that has
/// started this one.
fn period(micros: Option<String>, process: Option<String>, own: u32) -> Option<Duration> {
    let is_own = process.is_none_or(|process| process.trim().parse() == Ok(own));
    let micros = micros.filter(|_| is_own)?.trim().parse().ok().filter(|micros| *micros > 0)?;
    Some(Duration::from_micros(micros))
}

async fn beat(pause: Duration, client: &OnceLock<Simba>, send: impl Fn()) {
    loop {
        if let Some(client) = client.get() {
            // A client that has closed answers at once. This process is about to end.
            client.ping().await.ok();
        }
        send();
        tokio::time::sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba::clock::{BootClock, Clock};
    use std::sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    };

    #[test]
    fn signs_of_life_are_for_who_waits_for_them() {
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(period(text("2000000"), text("7"), 7), Some(Duration::from_secs(2)));
        assert_eq!(period(text("2000000"), None, 7), Some(Duration::from_secs(2)));
        assert_eq!(period(text("2000000"), text("8"), 7), None, "for the process that has started this one");
        for micros in [None, text("0"), text("soon")] {
            assert_eq!(period(micros, None, 7), None);
        }
    }

    /// The engine reads its clock at each turn, and hangs while this one is stuck.
    #[derive(Debug, Default)]
    struct Stuck(AtomicBool);

    impl Clock for Stuck {
        fn now(&self) -> simba::clock::Instant {
            while self.0.load(Ordering::SeqCst) {
                std::thread::sleep(Duration::from_millis(1));
            }
            BootClock.now()
        }
    }

    #[tokio::test]
    async fn an_engine_that_hangs_gives_no_sign_of_life() {
        let pause = Duration::from_millis(5);
        let clock = Arc::new(Stuck::default());
        let builder = Simba::builder_from_url("memory:").expect("a store");
        let client = builder.clock(Arc::clone(&clock) as _).build().expect("a client");
        let followed = Box::leak(Box::new(OnceLock::from(client.clone())));

        let beats = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&beats);
        let count = move || {
            counter.fetch_add(1, Ordering::SeqCst);
        };
        tokio::spawn(beat(pause, followed, count));

        let until_next = async || {
            let before = beats.load(Ordering::SeqCst);
            while beats.load(Ordering::SeqCst) <= before {
                tokio::time::sleep(pause).await;
            }
        };
        until_next().await;

        clock.0.store(true, Ordering::SeqCst);
        // A beat may already be in flight.
        tokio::time::sleep(pause * 10).await;
        let silent = tokio::time::timeout(pause * 20, until_next()).await;
        clock.0.store(false, Ordering::SeqCst);
        assert!(silent.is_err(), "the engine hangs");

        until_next().await;
        client.close().await;
    }
}

//! Single tries on a store without a clock.

#[path = "../../../simba-observed/tests/support/mod.rs"]
mod objects;

use crate::support::{name, secs};
use objects::Objects;
use simba::Simba;
use simba::backend::{Backend, Examination, Failure};
use simba::clock::{Clock, RuntimeClock};
use simba_observed::{Content, Host, Listed, Object, ObjectStore, Observed, Revision};
use simba_tck::rig::owner;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// A host, and its view of the objects.
#[derive(Clone, Debug)]
struct Site {
    objects: Arc<Objects>,
    clock: RuntimeClock,
    /// How far its wall clock is ahead.
    ahead: u64,
}

impl Site {
    fn new() -> Self {
        Self { objects: Arc::default(), clock: RuntimeClock::current().unwrap(), ahead: 0 }
    }

    fn backend(&self) -> Observed<Self> {
        Observed::with_host(self.clone(), self.clone())
    }

    /// Tries once, in a new client. Returns whether it won, and after how many seconds.
    async fn try_once(&self) -> (bool, u64) {
        let (simba, begun) = (self.client(), Instant::now());
        let is_won: bool = simba.lock("job").unwrap().try_acquire().await.unwrap().is_some();
        let took: u64 = begun.elapsed().as_secs();
        simba.close().await;
        (is_won, took)
    }

    fn client(&self) -> Simba {
        Simba::builder(self.backend()).clock(Arc::new(self.clock.clone())).ambient_runtime().build().unwrap()
    }
}

impl Host for Site {
    fn now(&self) -> Duration {
        Duration::from_nanos(self.clock.now().as_nanos())
    }

    fn unix_millis(&self) -> u64 {
        self.clock.unix_millis() + self.ahead
    }
}

impl ObjectStore for Site {
    fn place(&self) -> String {
        "memory".into()
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        Ok(self.objects.get(key, 0))
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        Ok(self.objects.write(key, Some(&content.body), |present| present == replaces))
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        Ok(self.objects.list(directory))
    }

    async fn delete(&self, key: &str, _: &Revision) -> Result<bool, Failure> {
        Ok(self.objects.write(key, None, |_| true).is_some())
    }

    async fn examine(&self) -> Examination {
        objects::examination()
    }
}

const YEAR: u64 = 365 * 24 * 3_600_000;

/// The owner's lease duration is longer than the time limit of a try.
#[tokio::test(start_paused = true)]
async fn a_single_try_takes_over_from_a_crashed_owner_whatever_its_clock_says() {
    for ahead in [0, YEAR] {
        let site = Site::new();
        let crashed = Site { ahead, ..site.clone() }.backend();
        let session = crashed.open(secs(40), &owner(), secs(5)).await.unwrap().session;
        crashed.acquire(session, &[name("job")], secs(5)).await.unwrap();
        sleep(secs(3_600)).await;
        let (is_won, took) = site.try_once().await;
        assert!(is_won && (40..=41).contains(&took), "{is_won} after {took} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_try_is_refused_by_a_live_owner_at_once_or_at_its_next_renewal() {
    for (ahead, waits) in [(0, 0..=0), (YEAR, 1..=10)] {
        let site = Site::new();
        let owner = Site { ahead, ..site.clone() }.client();
        let held = owner.lock("job").unwrap().acquire().await.unwrap();
        sleep(secs(61)).await;
        let (is_won, took) = site.try_once().await;
        assert!(!is_won && waits.contains(&took) && held.is_valid(), "{is_won} after {took} s");
    }
}

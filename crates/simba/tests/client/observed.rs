//! Single tries, resizes and slow writes on a store without a clock.

#[path = "../../../stores/simba-observed/tests/support/mod.rs"]
mod objects;

use crate::support::{name, secs};
use objects::Objects;
use simba::Simba;
use simba::backend::{Backend, Examination, Failure, SessionId};
use simba::clock::{Clock, RuntimeClock};
use simba_observed::{Content, Host, Listed, Object, ObjectStore, Observed, Revision};
use simba_tck::{Shortcuts, rig::owner};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// A host, and its view of the objects.
#[derive(Clone, Debug)]
struct ObservedCluster {
    objects: Arc<Objects>,
    clock: RuntimeClock,
    /// How far its wall clock is ahead.
    ahead: u64,
    /// How long a write takes.
    write: Duration,
}

impl ObservedCluster {
    fn new() -> Self {
        Self {
            objects: Arc::default(),
            clock: RuntimeClock::current().unwrap(),
            ahead: 0,
            write: Duration::ZERO,
        }
    }

    fn backend(&self) -> Observed<Self> {
        Observed::with_host(self.clone(), self.clone())
    }

    /// Tries once, in a new client. Returns whether it won, and after how many seconds.
    async fn try_once(&self) -> (bool, u64) {
        let simba = self.client();
        let begun = Instant::now();
        let is_won: bool = simba.lock("job").unwrap().try_acquire().await.unwrap().is_some();
        let took: u64 = begun.elapsed().as_secs();
        simba.close().await;
        (is_won, took)
    }

    /// Leaves a lease as a crashed owner does.
    async fn crash_with(&self, lease: &str) -> SessionId {
        let crashed = self.backend();
        let session = crashed.open(secs(15), &owner(), secs(5)).await.unwrap().session;
        crashed.try_acquire(session, &[name(lease)], secs(5)).await.unwrap();
        sleep(secs(20)).await;
        session
    }

    fn client(&self) -> Simba {
        Simba::builder(self.backend()).clock(Arc::new(self.clock.clone())).ambient_runtime().build().unwrap()
    }
}

impl Host for ObservedCluster {
    fn now(&self) -> Duration {
        Duration::from_nanos(self.clock.now().as_nanos())
    }

    fn unix_millis(&self) -> u64 {
        self.clock.unix_millis() + self.ahead
    }
}

impl ObjectStore for ObservedCluster {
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
        if !self.write.is_zero() {
            sleep(self.write).await;
        }
        Ok(self.objects.write(key, Some(&content.body), |current| current == replaces))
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

// Guarantee: There a single attempt takes over from a crashed owner, and is refused by a live one.
/// The owner's lease duration is longer than the time limit of a try.
#[tokio::test(start_paused = true)]
async fn a_single_try_takes_over_from_a_crashed_owner_whatever_its_clock_says() {
    for ahead in [0, YEAR] {
        let cluster = ObservedCluster::new();
        let crashed = ObservedCluster { ahead, ..cluster.clone() }.backend();
        let session = crashed.open(secs(40), &owner(), secs(5)).await.unwrap().session;
        crashed.try_acquire(session, &[name("job")], secs(5)).await.unwrap();
        sleep(secs(3_600)).await;
        let (is_won, took) = cluster.try_once().await;
        assert!(is_won && (40..=41).contains(&took), "{is_won} after {took} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_try_is_refused_by_a_live_owner_at_once_or_at_its_next_renewal() {
    for (ahead, waits) in [(0, 0..=0), (YEAR, 1..=10)] {
        let cluster = ObservedCluster::new();
        let owner = ObservedCluster { ahead, ..cluster.clone() }.client();
        let held = owner.lock("job").unwrap().acquire().await.unwrap();
        sleep(secs(61)).await;
        let (is_won, took) = cluster.try_once().await;
        assert!(!is_won && waits.contains(&took) && held.is_valid(), "{is_won} after {took} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_shrunk_semaphore_counts_a_holder_that_only_looks_dead() {
    let cluster = ObservedCluster::new();
    let old = cluster.client().semaphore("api", 3).unwrap();
    let mut permits =
        vec![old.acquire().await.unwrap(), old.acquire().await.unwrap(), old.acquire().await.unwrap()];
    permits.retain(|permit| permit.slot() == 2);
    sleep(secs(1)).await;
    let new = ObservedCluster { ahead: YEAR, ..cluster.clone() }.client().semaphore("api", 1).unwrap();
    new.resize().await.unwrap();
    assert!(new.try_acquire().await.unwrap().is_none() && permits[0].is_valid());
}

#[tokio::test(start_paused = true)]
async fn a_crashed_holder_of_a_removed_slot_delays_one_try_by_its_lease_duration() {
    let cluster = ObservedCluster::new();
    cluster.crash_with("api.s:2").await;
    for slots in [3, 1] {
        cluster.client().semaphore("api", slots).unwrap().resize().await.unwrap();
    }
    for waits in [15..=18, 0..=0] {
        let api = cluster.client().semaphore("api", 1).unwrap();
        let begun = Instant::now();
        api.try_acquire().await.unwrap().expect("a permit").release().await.unwrap();
        assert!(waits.contains(&begun.elapsed().as_secs()), "{:?}", begun.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_resized_group_observes_a_member_that_looks_dead() {
    let cluster = ObservedCluster::new();
    cluster.crash_with("billing.m:4.0").await;
    let member =
        cluster.client().group("billing", 2).unwrap().run((), |_, ()| std::future::pending::<()>()).unwrap();
    sleep(secs(14)).await;
    assert_eq!(member.assignment().waits_for, Some(4));
    sleep(secs(30)).await;
    assert_eq!(member.assignment().owned.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_semaphore_waits_for_no_crashed_holder_while_a_slot_is_free() {
    let cluster = ObservedCluster::new();
    cluster.crash_with("api.s:1").await;
    let api = cluster.client().semaphore("api", 2).unwrap();
    let begun = Instant::now();
    for _ in 0..20 {
        api.acquire().wait(secs(5)).await.unwrap().release().await.unwrap();
        api.try_acquire().await.unwrap().expect("a permit").release().await.unwrap();
    }
    assert_eq!(begun.elapsed().as_secs(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_object_blocks_only_its_own_name() {
    use simba::backend::{Acquired, Outcome};

    let cluster = ObservedCluster::new();
    let session = cluster.crash_with("orphan").await;
    for key in ["lease/bad".to_owned(), format!("session/{session}")] {
        cluster.objects.write(&key, Some("edited"), |_| true);
    }
    let store = cluster.backend();
    let names = ["bad", "orphan", "good"].map(name);
    let session = store.open(secs(15), &owner(), secs(5)).await.unwrap().session;
    let Acquired::Judged { outcomes, .. } = store.try_acquire(session, &names, secs(5)).await.unwrap() else {
        panic!("expired")
    };
    std::assert_matches!(
        outcomes[..],
        [Outcome::Held(_), Outcome::Held(_), Outcome::Won { .. }],
        "{outcomes:?}"
    );
    assert!(
        store.try_acquire(session, &names[..1], secs(5)).await.unwrap_err().message.contains("lease/bad")
    );
    let inspector = cluster.client().inspect();
    assert_eq!(inspector.leases("").await.unwrap().len(), 2);
    assert!(inspector.who("bad").await.is_err(), "it is not free");
}

#[tokio::test(start_paused = true)]
async fn a_new_node_leads_while_each_write_takes_three_seconds() {
    for has_crashed in [false, true] {
        let cluster = ObservedCluster::new();
        if has_crashed {
            cluster.crash_with("job").await;
        }
        let job = ObservedCluster { write: secs(3), ..cluster.clone() }.client().lock("job").unwrap();
        let held = job.acquire().wait(secs(60)).await.unwrap();
        sleep(secs(120)).await;
        assert!(held.is_valid());
        assert_eq!(cluster.objects.list("session").len(), 1 + usize::from(has_crashed));
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_frees_an_expiring_lease_even_after_the_sweep() {
    for (is_swept, evicts) in [(false, false), (false, true), (true, false), (true, true)] {
        let cluster = ObservedCluster::new();
        let session = cluster.crash_with("job").await;
        let operator = cluster.client().inspect();
        cluster.objects.write(&format!("session/{session}"), None, |_| is_swept);
        let lease = operator.expiring("job").await.unwrap().expect("it is expiring");
        assert_eq!(lease.held.unwrap().session, session);
        if evicts {
            assert!(operator.evict(session).await.unwrap());
        } else {
            operator.force_release("job", lease.token).await.unwrap();
        }
        assert_eq!((operator.expiring("job").await.unwrap(), cluster.try_once().await), (None, (true, 0)));
    }
}

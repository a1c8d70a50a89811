//! Single faults, and what they cost.

use std::{
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use simba_backend::{
    Acquired, Backend, Claimed, FailureKind, FencingToken, Grant, KeepAlive, LeaseName, Outcome, Owned,
    PlannedInstant, Repeat,
};
use simba_observed::RequestKind;
use simba_tck::{
    Shortcuts,
    rig::{name, owner},
};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    YEAR,
    network::{Conditions, Faults, World},
    node::{Node, Order, Witness},
};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A leader of `job`, and a candidate that has been refused.
struct Pair {
    world: Arc<World>,
    witness: Arc<Mutex<Witness>>,
    leader: Node,
    _candidate: Node,
    first: FencingToken,
}

impl Pair {
    async fn start(seed: u64, skew: i64) -> Self {
        let world = World::new(seed, Conditions::Obeyed);
        let witness = Arc::<Mutex<Witness>>::default();
        let leader = Node::start(world.host(0, skew), &[name("job")], &witness);
        sleep(seconds(1)).await;
        let candidate = Node::start(world.host(0, 0), &[name("job")], &witness);
        sleep(seconds(10) + world.millis_below(5_000)).await;
        let first = witness.lock().unwrap().leader(&name("job")).expect("a leader");
        Self { world, witness, leader, _candidate: candidate, first }
    }

    async fn owner_after(&self, time: Duration) -> Option<FencingToken> {
        sleep(time).await;
        let witness = self.witness.lock().unwrap();
        assert_eq!(witness.violations, [""; 0]);
        witness.leader(&name("job"))
    }
}

#[tokio::test(start_paused = true)]
async fn a_candidate_takes_over_within_the_lease_duration_and_one_poll_whatever_the_wall_clocks_say() {
    for (seed, skew) in (0..30).zip([0, YEAR, -YEAR].into_iter().cycle()) {
        let pair = Pair::start(seed, skew).await;
        pair.leader.link.is_cut_off.store(true, Ordering::Relaxed);
        assert!(pair.owner_after(Duration::from_millis(20_500)).await > Some(pair.first), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_owner_restores_a_deleted_lease_object_while_the_candidate_waits() {
    for seed in 0..10 {
        let pair = Pair::start(seed, 0).await;
        pair.world.objects.write("lease/job", None, |_| true);
        assert_eq!(pair.owner_after(seconds(60)).await, Some(pair.first));
        pair.leader.order(Order::Close);
        assert!(pair.owner_after(seconds(6)).await > Some(pair.first));
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_session_object_ends_the_term_and_starts_a_full_wait() {
    let pair = Pair::start(0, 0).await;
    for session in pair.world.objects.list("session") {
        pair.world.objects.write(&session.key, None, |_| true);
    }
    assert_eq!(pair.owner_after(seconds(14)).await, None);
    assert!(pair.owner_after(seconds(8)).await > Some(pair.first));
}

#[tokio::test(start_paused = true)]
async fn a_node_writes_once_per_renew_interval_whatever_it_owns() {
    let world = World::new(0, Conditions::Obeyed);
    let witness = Arc::<Mutex<Witness>>::default();
    let names: Vec<LeaseName> = (0..50).map(|number| name(&format!("job-{number}"))).collect();
    let _node = Node::start(world.host(0, 0), &names, &witness);
    sleep(seconds(12)).await;
    let before: u64 = world.writes.load(Ordering::Relaxed);
    sleep(seconds(100)).await;
    assert_eq!(world.writes.load(Ordering::Relaxed) - before, 20);
    assert!(names.iter().all(|name| witness.lock().unwrap().leader(name).is_some()));
}

#[tokio::test(start_paused = true)]
async fn closed_and_crashed_nodes_leave_no_session_objects_and_no_keyed_locks() {
    let world = World::new(0, Conditions::Obeyed);
    let witness = Arc::<Mutex<Witness>>::default();
    let start = |key: &str, skew| {
        let names = [name(key), LeaseName::stored(&format!("~family={key}")).unwrap()];
        Node::start(world.host(0, skew), &names, &witness)
    };

    let closed = start("a", 0);
    let crashed = start("b", YEAR);
    let _behind = start("c", -YEAR);
    let counts = || ["session", "keyed"].map(|directory| world.objects.list(directory).len());
    sleep(seconds(1)).await;
    assert_eq!(counts(), [3, 4], "with the family's record");

    closed.order(Order::Close);
    drop(crashed);
    sleep(seconds(1)).await;
    assert_eq!(counts(), [2, 3]);

    sleep(seconds(30)).await;
    assert_eq!(counts(), [2, 2]);
    sleep(seconds(1_300)).await;
    assert_eq!(counts(), [1, 2]);
    assert_eq!(witness.lock().unwrap().terms[&name("c")], 1, "the sweep spares a live session");
}

#[tokio::test(start_paused = true)]
async fn a_store_that_ignores_conditions_is_refused() {
    for (conditions, why) in [
        (Conditions::IgnoredOnCreate, "ignores the conditions"),
        (Conditions::IgnoredOnUpdate, "ignores the conditions"),
        (Conditions::NeverMet, "although its condition was met"),
    ] {
        let world = World::new(0, conditions);
        let backend = world.host(0, 0).backend();
        for _ in 0..2 {
            let failure = backend.open(seconds(15), &owner(), seconds(5)).await.unwrap_err();
            assert!(failure.kind == FailureKind::Unsuitable && failure.message.contains(why), "{failure}");
        }
        assert_eq!(world.objects.list("session"), []);
    }
}

/// The acquire is dropped at each moment of its course. Its last request arrives all the same, and its sender
/// never asks again.
#[tokio::test(start_paused = true)]
async fn a_grant_whose_reply_was_lost_is_freed_by_the_next_keep_alive() {
    let job = [name("job")];
    let limit = seconds(5);
    for millis in 0..80 {
        let world = World::new(millis, Conditions::Obeyed);
        let [a, b] = [0, 1].map(|_| world.host(0, 0).backend());
        let first = a.open(seconds(15), &owner(), limit).await.unwrap().session;
        let second = b.open(seconds(15), &owner(), limit).await.unwrap().session;
        drop(timeout(Duration::from_millis(millis), a.try_acquire(first, &job, limit)).await);
        let kept = a.keep_alive(first, None, limit).await.unwrap();
        let is_listed = matches!(kept, KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } if !leases.is_empty());
        sleep(seconds(1)).await;
        let acquired = b.try_acquire(second, &job, limit).await.unwrap();
        let is_won = matches!(acquired, Acquired::Judged { outcomes, .. } if matches!(outcomes[..], [Outcome::Won { .. }]));
        assert_ne!(is_won, is_listed, "dropped after {millis} ms");
    }
}

/// The operator crashes at each moment of a forced release. Then it has either not happened, or the owner
/// hears of it.
#[tokio::test(start_paused = true)]
async fn an_interrupted_forced_release_leaves_one_owner() {
    for millis in (0..150).step_by(3) {
        let world = World::new(millis, Conditions::Obeyed);
        let limit = seconds(5);
        let [a, b, operator] = [0, 1, 2].map(|_| world.host(0, 0).backend());
        let first = a.open(seconds(15), &owner(), limit).await.unwrap().session;
        let second = b.open(seconds(15), &owner(), limit).await.unwrap().session;

        // The keep-alive verifies only the first one.
        let names = [name("another"), name("job")];
        let Acquired::Judged { outcomes, .. } = a.try_acquire(first, &names, limit).await.unwrap() else {
            panic!()
        };
        let Outcome::Won { token } = outcomes[1] else { panic!("{outcomes:?}") };

        drop(timeout(Duration::from_millis(millis), operator.force_release(&names[1], token, limit)).await);
        sleep(seconds(1)).await;

        let kept = a.keep_alive(first, None, limit).await.unwrap();
        let is_listed =
            matches!(kept, KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } if leases.len() == 2);
        let acquired = b.try_acquire(second, &names[1..], limit).await.unwrap();
        let is_won = matches!(acquired, Acquired::Judged { outcomes, .. } if matches!(outcomes[..], [Outcome::Won { .. }]));
        assert_ne!(is_won, is_listed, "interrupted after {millis} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn only_renewals_are_sent_before_a_retry_after_has_passed() {
    let world = World::new(1, Conditions::Obeyed);
    let store = world.host(0, 0).backend();
    let session = store.open(seconds(60), &owner(), seconds(5)).await.unwrap().session;

    let retry_at = Instant::now() + seconds(8);
    world.faults.lock().unwrap().retry_at = Some((retry_at, RequestKind::Object));
    std::assert_matches!(store.keep_alive(session, None, seconds(5)).await, Ok(KeepAlive::Alive { .. }));
    assert_eq!(
        store.try_acquire(session, &[name("job")], seconds(5)).await.unwrap_err().kind,
        FailureKind::Busy
    );

    store.try_acquire(session, &[name("job")], seconds(10)).await.unwrap();
    assert!(Instant::now() > retry_at);
}

#[tokio::test(start_paused = true)]
async fn no_renewal_or_claim_waits_for_the_pause_of_another_kind_of_request() {
    // Returns how long it takes to open a session, to renew it when a sweep is due, and to claim a run.
    let time_with = async |faults: fn(Instant) -> Faults| {
        let world = World::new(1, Conditions::Obeyed);
        let store = world.host(0, 0).backend();
        let limit = seconds(20);
        let begun = Instant::now();
        let throttle = || *world.faults.lock().unwrap() = faults(Instant::now() + seconds(4));

        throttle();
        let session = store.open(seconds(60), &owner(), limit).await.unwrap().session;
        let acquired = store.try_acquire(session, &[name("job")], limit).await.unwrap();
        let Acquired::Judged { outcomes, .. } = acquired else { panic!("{acquired:?}") };
        let [Outcome::Won { token }] = outcomes[..] else { panic!("{outcomes:?}") };
        store.try_acquire(session, &[name("~account=7")], limit).await.unwrap();

        throttle();
        std::assert_matches!(store.keep_alive(session, None, limit).await, Ok(KeepAlive::Alive { .. }));

        throttle();
        let grant = Grant { name: name("job"), token };
        let claimed =
            store.claim_time(session, &grant, PlannedInstant::default(), Repeat::Never, limit).await;
        assert_eq!(claimed, Ok(Claimed::Granted));
        begun.elapsed()
    };

    let usual = time_with(|_| Faults::default()).await;
    let refusals: [fn(Instant) -> Faults; 3] = [
        |until| Faults { retry_at: Some((until, RequestKind::Watch)), ..Faults::default() },
        |until| Faults { retry_at: Some((until, RequestKind::List)), ..Faults::default() },
        |_| Faults { throttles_lists: true, ..Faults::default() },
    ];
    for (number, faults) in refusals.into_iter().enumerate() {
        let took = time_with(faults).await;
        assert!(took < usual + seconds(1), "refusal {number}: {took:?} instead of {usual:?}");
    }
}

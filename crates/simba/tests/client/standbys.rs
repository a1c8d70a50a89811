//! Nodes that stand by for many leases: what they ask while nothing happens, and how soon they take over
//! after ten such minutes.

use crate::support::{Lab, Mode, led, millis, secs};
use simba::{Election, Event, Simba, Timing};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};
use std::time::Duration;

const JOBS: usize = 40;
const IDLE: Duration = Duration::from_secs(600);

/// Twice the spread, and what timers round up.
const PROMPT: Duration = Duration::from_millis(10);

fn contend(simba: &Simba) -> Vec<Election> {
    (0..JOBS).map(|n| simba.election(&format!("job-{n}")).unwrap().start().unwrap()).collect()
}

async fn all_led(elections: &[Election]) {
    for election in elections {
        led(election).await;
    }
}

/// A leader of all jobs and a standby, each with its own connection, after ten idle minutes.
struct IdlePair {
    lab: Lab,
    leaders_wire: Lab,
    leader: Simba,
    leading: Vec<Election>,
    _standby: Simba,
    waiting: Vec<Election>,
    refusals: Arc<AtomicUsize>,
}

impl IdlePair {
    async fn new(is_notified: bool) -> Self {
        let lab = Lab::new();
        lab.store.denies_watches.store(!is_notified, Ordering::SeqCst);
        let leaders_wire = lab.by_another_wire();
        let leader = leaders_wire.node("leader");
        let leading = contend(&leader);
        all_led(&leading).await;

        let refusals = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&refusals);
        let count = move |event: &Event| {
            counted.fetch_add(usize::from(matches!(event, Event::Refused { .. })), Ordering::SeqCst);
        };
        let standby = lab.builder("standby").on_event(count).build().unwrap();
        let waiting = contend(&standby);

        lab.run_for(secs(30)).await;
        refusals.store(0, Ordering::SeqCst);
        lab.run_for(IDLE).await;
        Self { lab, leaders_wire, leader, leading, _standby: standby, waiting, refusals }
    }

    async fn takeover_of(&self, elections: &[Election]) -> Duration {
        let all_lead = async {
            while !elections.iter().all(Election::is_leader) {
                tokio::time::sleep(millis(1)).await;
            }
        };
        self.lab.timed("the takeover", all_lead).await.1
    }
}

/// With notifications and without, and the longest handover of each.
fn ways() -> [(bool, Duration); 2] {
    [(true, PROMPT), (false, Timing::default().renew() + PROMPT)]
}

#[tokio::test(start_paused = true)]
async fn an_idle_standby_tries_each_name_once_in_three_minutes() {
    for (is_notified, _) in ways() {
        let pair = IdlePair::new(is_notified).await;
        assert_eq!(pair.refusals.load(Ordering::SeqCst), 3 * JOBS);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_a_step_down_and_a_close_hand_over_after_ten_idle_minutes() {
    for (is_notified, limit) in ways() {
        let pair = IdlePair::new(is_notified).await;
        pair.leading[7].stop().await;
        assert!(pair.takeover_of(&pair.waiting[7..8]).await <= limit);

        pair.lab.run_for(IDLE).await;
        pair.leading[8].step_down(IDLE * 2).await;
        assert!(pair.takeover_of(&pair.waiting[8..9]).await <= limit);

        pair.lab.run_for(IDLE).await;
        pair.leader.close().await;
        assert!(pair.takeover_of(&pair.waiting).await <= limit);
    }
}

#[tokio::test(start_paused = true)]
async fn a_forced_release_hands_over_after_ten_idle_minutes() {
    for (is_notified, limit) in ways() {
        let pair = IdlePair::new(is_notified).await;
        let term = led(&pair.leading[7]).await;

        // The leader would compete for it.
        pair.leaders_wire.store.set(Mode::Hang);
        pair.lab.store.inner.with_store(|store, now| store.force_release(now, term.name(), term.token()));
        assert!(pair.takeover_of(&pair.waiting[7..8]).await <= limit);
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_fails_over_at_the_expiry_after_ten_idle_minutes() {
    for (is_notified, _) in ways() {
        let pair = IdlePair::new(is_notified).await;
        pair.leaders_wire.store.set(Mode::Hang);

        let session = pair.leader.snapshot().session.id.unwrap();
        let left = pair.lab.store.inner.with_store(|store, now| store.expires_at(session).unwrap() - now);
        assert!(pair.takeover_of(&pair.waiting).await <= Duration::from_nanos(left) + PROMPT);
    }
}

#[tokio::test(start_paused = true)]
async fn standbys_keep_their_order_through_ten_idle_minutes() {
    let lab = Lab::new();
    let nodes = ["leader", "first", "second"].map(|label| lab.queueing_node(label));
    let mut elections = Vec::new();
    for node in &nodes {
        elections.push(contend(node));
        lab.run_for(secs(1)).await;
    }

    for (leader, next) in nodes.iter().zip(&elections[1..]) {
        lab.run_for(IDLE).await;
        leader.close().await;
        lab.run_for(PROMPT).await;
        assert!(next.iter().all(Election::is_leader));
    }
}

//! A nightly job over three nodes, whose leader dies at some instant of each night.

use crate::schedules::{each_minute, wall};
use crate::support::*;
use simba::Simba;
use simba::schedule::Tick;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// What became of each night.
#[derive(Clone)]
struct Nights {
    lab: Lab,
    /// The tokens with which the run of a planned instant was begun.
    begun: Arc<Mutex<BTreeMap<u64, Vec<u64>>>>,
    /// The planned instants whose run came to its end.
    ended: Arc<Mutex<BTreeSet<u64>>>,
}

impl Nights {
    fn new() -> Self {
        Self { lab: Lab::new(), begun: Arc::default(), ended: Arc::default() }
    }

    /// A run of two seconds.
    async fn run(self, tick: Tick) {
        let planned = tick.planned_millis();
        let token = tick.token().get();
        self.begun.lock().unwrap().entry(planned).or_default().push(token);
        tokio::time::sleep(secs(2)).await;
        self.ended.lock().unwrap().insert(planned);
    }

    fn start(&self, simba: &Simba, at_least_once: bool) {
        let schedule = simba.schedule("nightly", each_minute()).unwrap();
        let schedule = if at_least_once { schedule.at_least_once() } else { schedule };
        drop(schedule.run(self.clone(), |tick, nights| nights.run(tick)).unwrap());
    }

    /// Three nodes, of which the leader dies at some instant around the run: its engine, its work,
    /// everything.
    async fn pass(&self, night: u64, wait: Duration, at_least_once: bool) {
        let lab = &self.lab;
        let due = ORIGIN + night * 60_000;
        lab.clock.set_unix_millis(wall(lab).max(due - 5_000));
        let mut nodes: Vec<_> = ["a", "b", "c"].map(|label| lab.killable_node(label)).into();
        for node in &nodes {
            self.start(&node.simba, at_least_once);
        }
        lab.run_until("somebody leads", || lab.is_held("nightly")).await;
        lab.run_for(wait).await;
        let holder = lab.holder("nightly");
        let leader = nodes.iter().position(|node| Some(node.simba.node().as_str()) == holder.as_deref());
        nodes.swap_remove(leader.expect("a live node leads")).kill().await;
        // The others wait for the rest of its lease, and run what was missed.
        lab.run_for(secs(22)).await;
        for node in nodes {
            soon("closed", node.simba.close()).await;
        }
    }
}

/// Several nights on one store, in each of which the leader dies after the given time. Returns how many runs
/// came to their end.
async fn pass(waits: Vec<Duration>, at_least_once: bool) -> usize {
    let nights = Nights::new();
    for (night, wait) in (1..).zip(&waits) {
        nights.pass(night, *wait, at_least_once).await;
    }
    let begun = nights.begun.lock().unwrap();
    let ended = nights.ended.lock().unwrap();
    let again = begun.values().filter(|tokens| tokens.len() > 1).count();
    eprintln!("{} nights begun, {again} of them again, {} ended", begun.len(), ended.len());
    for (planned, tokens) in &*begun {
        assert!(
            tokens.is_sorted_by(|one, next| one < next),
            "{planned} was begun twice in a term: {tokens:?}"
        );
        assert!(at_least_once || tokens.len() == 1, "{planned} was begun {tokens:?}");
    }
    for night in (1..).take(waits.len()).filter(|_| at_least_once) {
        assert!(ended.contains(&(ORIGIN + night * 60_000)), "night {night} never ran to its end");
    }
    ended.len()
}

/// The leader dies before the run, twice in it, and after it.
fn deaths() -> Vec<Duration> {
    [4_500, 5_500, 6_500, 8_000].map(millis).into()
}

/// A nightly job over three nodes, whose leader dies at some instant of each night.
#[tokio::test(start_paused = true)]
async fn nights_at_most_once_with_a_leader_killed_in_each() {
    assert_eq!(pass(deaths(), false).await, 2, "the two interrupted runs are lost");
}

#[tokio::test(start_paused = true)]
async fn nights_at_least_once_with_a_leader_killed_in_each() {
    assert_eq!(pass(deaths(), true).await, 4);
}

mod thorough {
    use super::*;

    /// As many nights as `SIMBA_NIGHTS` says, or thirty, on several stores at once.
    fn nights(at_least_once: bool) {
        let wanted = std::env::var("SIMBA_NIGHTS").map_or(30, |text| text.parse::<u64>().unwrap());
        let one = |store: u64| {
            let mut seed = (store + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let waits = std::iter::repeat_with(|| {
                seed ^= seed << 13;
                seed ^= seed >> 7;
                seed ^= seed << 17;
                millis(4_000 + seed % 4_000)
            });
            let waits = waits.take(30).collect();
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .start_paused(true)
                .build()
                .unwrap();
            runtime.block_on(pass(waits, at_least_once))
        };

        let stores = wanted.div_ceil(30);
        let ended: usize = std::thread::scope(|scope| {
            let all: Vec<_> = (0..stores).map(|store| scope.spawn(move || one(store))).collect();
            all.into_iter().map(|store| store.join().unwrap()).sum()
        });
        eprintln!("at least once: {at_least_once}: {} nights, {ended} run to their end", stores * 30);
    }

    #[test]
    fn many_nights_at_most_once() {
        nights(false);
    }

    #[test]
    fn many_nights_at_least_once() {
        nights(true);
    }
}

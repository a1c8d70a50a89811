//! Injects faults. One nemesis each attacks nodes, connections and servers, so faults of different targets
//! overlap.

use std::{collections::BTreeSet, thread::sleep, time::Duration};

use simba::clock::{BootClock, Clock};
use simba_proxy::{Direction, Page, Proxy};

use crate::{
    fault::{Fault, Random},
    history::{Event, Goal, LEASE, Record, after, now},
    nodes::{NODES, Node, node_of},
    recorder::{Recorder, wait_for},
    stores::Store,
    workload::LONG_LEASES,
};

/// How long a nemesis continues after the end of the run, for kinds that have not bitten.
const OVERTIME: Duration = Duration::from_secs(120);

pub(crate) trait Nemesis: Send {
    /// The longest time without a fault.
    fn calm(&self) -> Duration;

    /// Injects one fault, heals it, and returns whether it bit; `None` if it found no target.
    fn inject(&mut self, attempt: &mut Attempt<'_>) -> Option<bool>;
}

/// Injects each kind once a round until `end`, and after that those that have not bitten.
pub(crate) fn attack(nemesis: &mut dyn Nemesis, kinds: &[Fault], seed: u64, end: u64, recorder: &Recorder) {
    for kind in kinds {
        recorder.record(Event::Expect { goal: Goal::Fault, name: kind.name().into() });
    }

    let mut random = Random(seed);
    let mut unproven = kinds.to_vec();
    let is_due = |kind: &Fault, unproven: &[Fault]| {
        now() < if unproven.contains(kind) { after(end, OVERTIME) } else { end }
    };

    while kinds.iter().any(|kind| is_due(kind, &unproven)) {
        for kind in random.shuffled(kinds) {
            // Each fault has its own generator, so that its course cannot change the later ones.
            let mut random = Random(random.next());
            if !is_due(&kind, &unproven) {
                continue;
            }

            sleep(random.up_to(nemesis.calm()));
            let since = now();
            let first = recorder.records().len();
            let must_bite = unproven.contains(&kind);
            let mut attempt = Attempt { kind, must_bite, random, recorder, first };
            let Some(bit) = nemesis.inject(&mut attempt) else { continue };
            recorder.record(Event::Fault { kind: kind.name().into(), since, bit });
            unproven.retain(|other| !bit || *other != kind);
        }
    }
}

/// One fault in progress.
pub(crate) struct Attempt<'a> {
    kind: Fault,
    /// No fault of this kind has bitten yet, so this one aims well and lasts until it does.
    must_bite: bool,
    random: Random,
    recorder: &'a Recorder,
    /// The first record that can show its effect.
    first: usize,
}

impl Attempt<'_> {
    fn begin(&mut self, target: &str) {
        self.recorder.info(self.kind.name(), target.into());
        self.first = self.recorder.records().len();
    }

    /// Lets the fault last: for a seeded time, and up to `extension` longer if it must bite and has no
    /// `effect` yet.
    fn hold(&mut self, extension: Duration, effect: impl Fn(&Self) -> bool) {
        sleep(self.random.up_to(LEASE * 2));
        if self.must_bite {
            wait_for(extension, || effect(self));
        }
    }

    fn saw(&self, effect: impl Fn(&Record) -> bool) -> bool {
        self.recorder.records()[self.first..].iter().any(effect)
    }

    /// Whether a node other than `owner` has written under the lease.
    fn saw_takeover(&self, owner: usize, owned: &str) -> bool {
        self.saw(|record| {
            matches!(&record.event, Event::Accepted { lease, .. } if lease == owned)
                && node_of(&record.process) != Some(owner)
        })
    }

    /// The number of nodes that have reported one of these events.
    fn nodes_reporting(&self, events: &[&str]) -> usize {
        let records = self.recorder.records();
        let reports = records[self.first..].iter().filter(
            |record| matches!(&record.event, Event::Info { name, .. } if events.contains(&name.as_str())),
        );
        reports.filter_map(|record| node_of(&record.process)).collect::<BTreeSet<_>>().len()
    }

    /// Chooses a lease, and waits until a node owns it.
    fn owner(&mut self) -> Option<(usize, &'static str)> {
        let chosen = LONG_LEASES[self.random.below(LONG_LEASES.len())];
        let owns = |record: &&Record| matches!(&record.event, Event::Valid { lease, .. } if lease == chosen);
        let owner = || node_of(&self.recorder.records()[self.first..].iter().rfind(owns)?.process);
        wait_for(LEASE * 5, || owner().is_some());
        Some((owner()?, chosen))
    }
}

/// Pauses and kills the owner of a lease.
pub(crate) struct NodeNemesis<'a>(pub(crate) &'a mut [Node]);

impl Nemesis for NodeNemesis<'_> {
    fn calm(&self) -> Duration {
        LEASE
    }

    fn inject(&mut self, attempt: &mut Attempt<'_>) -> Option<bool> {
        let (owner, owned) = attempt.owner()?;
        let node = &mut self.0[owner];
        let victim = node.name.clone();
        let is_replaced = |attempt: &Attempt<'_>| attempt.saw_takeover(owner, owned);
        attempt.begin(&victim);
        if attempt.kind == Fault::KillNode {
            node.kill(attempt.recorder);
            attempt.hold(LEASE * 5, is_replaced);
            let bit = is_replaced(attempt);
            node.restart(attempt.recorder);
            return Some(bit);
        }
        node.process.freeze();
        attempt.hold(LEASE * 5, is_replaced);
        node.process.thaw();
        let is_fenced =
            |record: &Record| record.process == victim && matches!(record.event, Event::Rejected { .. });
        Some(wait_for(LEASE / 4, || attempt.saw(is_fenced)))
    }
}

/// Delays, drops and resets the connections of the owner of a lease. It has the proxies of each node, and the
/// pages that they may show.
pub(crate) struct NetworkNemesis<'a>(pub(crate) &'a [Vec<Proxy>], pub(crate) &'a [Page]);

impl NetworkNemesis<'_> {
    /// Shows each page in turn, to one node or to all. Returns whether each was requested.
    fn show_pages(&self, attempt: &mut Attempt<'_>) -> bool {
        let node = attempt.random.below(self.0.len() + 1);
        let proxies = || self.0.get(node..=node).unwrap_or(self.0).iter().flatten();
        attempt.begin(&if node < self.0.len() { format!("n{node}") } else { "all".into() });
        self.1.iter().all(|page| {
            let before = page.requests().len();
            proxies().for_each(|proxy| proxy.divert(page));
            sleep(attempt.random.up_to(LEASE / 2));
            let bit = wait_for(LEASE * 2, || page.requests().len() > before);
            proxies().for_each(Proxy::heal);
            sleep(attempt.random.up_to(LEASE / 2));
            bit
        })
    }
}

impl Nemesis for NetworkNemesis<'_> {
    fn calm(&self) -> Duration {
        LEASE / 2
    }

    fn inject(&mut self, attempt: &mut Attempt<'_>) -> Option<bool> {
        if attempt.kind == Fault::ProxyPage {
            return Some(self.show_pages(attempt));
        }

        let (owner, owned) = attempt.owner()?;
        let kind = attempt.kind;
        let proxies = &self.0[owner];
        let direction = [Direction::ToServer, Direction::ToClient][attempt.random.below(2)];
        let delay = attempt.random.up_to(LEASE / 2);
        let affected = || -> u64 {
            let counts = proxies.iter().map(Proxy::counts);
            counts
                .map(|counts| match kind {
                    Fault::Delay => counts.delayed,
                    Fault::Drop => counts.dropped,
                    _ => counts.reset,
                })
                .sum()
        };

        let before = affected();
        attempt.begin(&format!("n{owner} {direction:?}"));
        for proxy in proxies {
            match kind {
                Fault::Delay => proxy.delay(direction, delay),
                Fault::Drop => proxy.drop_silently(direction),
                _ => proxy.reset(),
            }
        }
        match kind {
            Fault::Delay => attempt.hold(LEASE, |_| affected() > before),
            // An owner that runs on while its session expires is the test of the deadline.
            Fault::Drop => attempt.hold(LEASE * 2, |attempt| attempt.saw_takeover(owner, owned)),
            _ => {}
        }

        for proxy in proxies {
            // TCP never delivers a stream with a gap, so no connection may outlive the loss of its bytes.
            if kind == Fault::Drop {
                proxy.refuse();
                proxy.reset();
            }
            proxy.heal();
        }
        Some(affected() > before)
    }
}

/// Pauses and kills servers, and records when the store may have lost writes.
pub(crate) struct ServerNemesis {
    pub(crate) store: Box<dyn Store>,
    primary: usize,
    /// When `primary` was last confirmed.
    confirmed: u64,
}

impl ServerNemesis {
    pub(crate) fn new(store: Box<dyn Store>) -> Self {
        Self { confirmed: now(), primary: store.primary(), store }
    }

    /// Returns whether the primary has changed since the last call. An overloaded store can fail over on its
    /// own.
    pub(crate) fn track_primary(&mut self, recorder: &Recorder) -> bool {
        let primary = self.store.primary();
        let has_changed = primary != self.primary;
        if has_changed && self.store.replicates_asynchronously() {
            record_loss(recorder, self.confirmed, Fault::Failover);
        }
        self.primary = primary;
        self.confirmed = now();
        has_changed
    }
}

fn record_loss(recorder: &Recorder, since: u64, kind: Fault) {
    let is_failover = kind == Fault::Failover;
    recorder.record(Event::Loss { since, unix_millis: BootClock.unix_millis(), is_failover });
}

impl Nemesis for ServerNemesis {
    fn calm(&self) -> Duration {
        LEASE * 3
    }

    fn inject(&mut self, attempt: &mut Attempt<'_>) -> Option<bool> {
        if attempt.kind == Fault::Failover {
            self.store.before_failover();
        }
        self.track_primary(attempt.recorder);

        // The other nemeses reach one node each.
        let is_outage = |attempt: &Attempt<'_>| attempt.nodes_reporting(&["session_suspended"]) > NODES / 2;
        let mut targets = self.store.processes().into_iter().enumerate().collect::<Vec<_>>();
        // A later pause takes other servers too, and so perhaps the majority.
        let others =
            if attempt.kind == Fault::PauseServer && !attempt.must_bite { attempt.random.next() } else { 0 };
        targets.retain(|(server, _)| *server == self.primary || others >> server & 1 == 1);

        attempt.begin(&format!("{:?}", targets.iter().map(|(server, _)| server).collect::<Vec<_>>()));
        // Also before a kill, so that a server cannot fork a process that survives it.
        targets.iter().for_each(|(_, process)| process.freeze());
        if attempt.kind != Fault::PauseServer {
            targets.iter().for_each(|(_, process)| process.kill());
        }

        Some(match attempt.kind {
            Fault::PauseServer => {
                attempt.hold(LEASE, is_outage);
                targets.iter().for_each(|(_, process)| process.thaw());
                self.track_primary(attempt.recorder) || is_outage(attempt)
            }
            Fault::KillServer => {
                attempt.hold(LEASE, is_outage);
                self.store.recover(self.primary);
                is_outage(attempt)
            }
            Fault::Failover => {
                self.store.recover(self.primary);
                self.track_primary(attempt.recorder)
            }
            _ => {
                // At once, while the old terms are still valid.
                self.store.recover_empty();
                record_loss(attempt.recorder, self.confirmed, Fault::LoseData);
                let signs = ["store_created", "store_changed", "token_regressed"];
                wait_for(LEASE * 3, || attempt.nodes_reporting(&signs) > 0)
            }
        })
    }
}

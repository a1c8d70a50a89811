//! What goes wrong in a world, and the definitions that its job can have.

use std::{num::NonZeroU32, rc::Rc, sync::LazyLock, time::Duration};

use simba_core::{job::Options, schedule::Missed};
use simba_parse::When;

use super::{Regime, TICK, World};
use crate::{HOUR, Plan, Time, later, rng::Rng};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    Crash,
    Deploy,
    Expiry,
    Freeze,
    Edit,
    Disable,
    HeldLock,
    /// Only together with a held lock.
    MovingQueue,
    Outage,
    Hang,
    BrokenRoute(usize),
    Clock,
    Rollback,
}

impl Fault {
    pub(super) fn draw(rng: &mut Rng, regime: Regime) -> Vec<Self> {
        use Fault::{BrokenRoute, Crash, Deploy, Disable, Edit, Expiry, Freeze, Hang, HeldLock, Outage};
        let mut faults = vec![
            Crash,
            Deploy,
            Expiry,
            Freeze,
            Edit,
            Disable,
            HeldLock,
            Outage,
            Hang,
            BrokenRoute(0),
            BrokenRoute(1),
        ];
        faults.retain(|_| rng.chance(500));

        match regime {
            Regime::Healthy => return vec![Deploy],
            Regime::Faults => faults.push(Crash),
            Regime::Clocks => faults.extend([Self::Clock; 2]),
            Regime::Lossy => faults.extend([Self::Rollback; 2]),
        }
        faults
    }
}

/// The first is skipped in spring, and repeated in autumn.
static DAILY: LazyLock<Vec<When>> = LazyLock::new(|| {
    let patterns = [
        "30 2 * * *",
        "0 4 * * *",
        "0 13 * * *",
        "0 22 * * *",
        "0 2,14 * * *",
        "0 9 * * mon-fri",
        "15 */8 * * *",
    ];
    patterns.iter().map(|pattern| When::cron(pattern, "Europe/Berlin").unwrap()).collect()
});

pub(super) fn draw_plan(rng: &mut Rng, regime: Regime, is_daily: bool) -> Plan {
    let ticks = rng.pick(if regime == Regime::Healthy { &[6, 6, 12] } else { &[3, 6, 6, 6, 12, 12] });
    let when = match (rng.chance(200), is_daily) {
        (true, true) => When::after(HOUR * ticks),
        (true, false) => When::after(TICK * ticks),
        (false, true) => Ok(DAILY[rng.index(DAILY.len())].clone()),
        (false, false) => {
            When::every_at(TICK * ticks, TICK * u32::try_from(rng.below(ticks.into())).unwrap())
        }
    };

    let last = |count| Missed::UpTo(NonZeroU32::new(count).unwrap());
    let options = Options {
        missed: rng.pick(&[Missed::Skip, Missed::Once, Missed::YoungerThan(3 * TICK), last(3), last(5)]),
        retries: rng.pick(&[0, 1, 2]),
        retry_delay: TICK * rng.pick(&[1, 2]),
        max_restarts: rng.pick(&[None, None, None, Some(0), Some(1), Some(2)]),
        latest_only: rng.chance(333),
        spread: TICK * rng.pick(&[0, 0, 1]),
        initial_delay: rng.chance(100).then_some(2 * TICK),
        timeout: rng.chance(333).then_some(3 * TICK),
        overdue_after: rng.chance(200).then_some(10 * TICK),
        in_set: rng.chance(333),
        ..Options::default()
    };
    Plan { when: when.unwrap(), options }
}

impl World {
    /// About the time between two runs.
    pub(super) fn period(&self) -> Duration {
        if self.is_daily { 24 * HOUR } else { 7 * TICK }
    }

    /// Wrong clocks are a multiple of this off, in milliseconds.
    pub(super) fn skew_unit(&self) -> i64 {
        if self.is_daily && self.chance(500) { 7_200_000 } else { 30_000 }
    }

    pub(super) fn lasts(&self, fault: Fault) -> bool {
        self.lasting.borrow().get(&fault).is_some_and(|until| *until > self.tick.get())
    }

    pub(super) fn strike(self: &Rc<Self>) {
        let fault = self.pick(&self.faults);
        let holder = self.holder.borrow().clone().filter(|holder| !holder.process.is_dead.get());
        let nodes = self.nodes.borrow().clone();
        let node = self.pick(&Vec::from_iter(nodes.iter().chain(&holder).chain(&holder).cloned()));
        self.trace(format_args!("{fault:?} on {}", node.label));

        let ends = self.tick.get() + self.pick(&[3, 15, 40]);
        let begin = |fault| self.lasting.borrow_mut().insert(fault, ends);
        match fault {
            Fault::Crash => self.reboot(&node),
            Fault::Deploy => node.is_stopping.set(true),
            Fault::Expiry => drop(self.holder.take()),
            Fault::Freeze => node.process.frozen_until.set(self.tick.get() + self.pick(&[1, 3, 8])),
            Fault::Clock => node.process.skew.set(self.pick(&[-7, -1, 0, 1, 15]) * self.skew_unit()),
            Fault::Edit => {
                let plan = draw_plan(&mut self.rng.borrow_mut(), self.regime, self.is_daily);
                node.plan.replace(plan.clone());
                self.plan.replace(plan);
            }
            Fault::Disable => {
                for node in self.pick(&[nodes, vec![node]]) {
                    node.is_enabled.update(|is_enabled| !is_enabled);
                    node.enabled_since.set(self.clock(&node.process));
                }
            }
            Fault::HeldLock | Fault::MovingQueue => {
                begin(Fault::HeldLock);
                self.chance(500).then(|| begin(Fault::MovingQueue));
            }
            Fault::Outage => {
                begin(fault);
                self.holder.take();
            }
            Fault::Hang | Fault::BrokenRoute(_) => drop(begin(fault)),
            Fault::Rollback => {
                self.count("rollback");
                self.store.borrow_mut().roll_back(1 + self.below(3));
            }
        }
    }

    /// Ends all faults. Returns a time that no clock has reached.
    pub(super) fn heal(&self) -> Time {
        self.trace(format_args!("calm"));
        self.is_calm.set(true);
        self.lasting.take();
        self.store.borrow_mut().drop_late_writes();

        for node in self.nodes.borrow().iter() {
            node.process.skew.set(0);
            node.process.frozen_until.set(0);
            node.plan.replace(self.plan.borrow().clone());
            node.is_enabled.set(true);
            node.enabled_since.update(|since| since.min(self.now.get()));
        }

        // A retirement may have crossed the beginning of this term.
        if self.witness.borrow().was_retired {
            self.holder.take();
        }
        later(self.now.get(), if self.is_daily { 30 * HOUR } else { 15 * TICK })
    }
}

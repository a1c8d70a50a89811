//! The same violation in a smaller world: a shorter first act, fewer faults, nodes and names, and rounder
//! values.

use crate::{
    report::guarded,
    swarm::{Fault, Options},
    world::{Plan, Violation},
};

/// Makes a world smaller for as long as it breaks the same rule. `None` if it breaks none. Returns the world,
/// what it breaks, and how many worlds were simulated.
#[must_use]
pub fn shrink(options: &Options) -> Option<(Options, Violation, u64)> {
    shrink_by(options, |options| guarded(&Plan::of(options.clone())).violation)
}

fn shrink_by(
    options: &Options,
    simulate: impl Fn(&Options) -> Option<Violation>,
) -> Option<(Options, Violation, u64)> {
    let mut best = options.clone();
    let mut violation = simulate(&best)?;
    let mut runs = 1;
    loop {
        let before = best.clone();
        for candidate in smaller(&best, &violation) {
            runs += 1;
            if let Some(same) = simulate(&candidate).filter(|v| v.rule == violation.rule) {
                best = candidate;
                violation = same;
            }
        }
        if best == before {
            return Some((best, violation, runs));
        }
    }
}

fn smaller(options: &Options, violation: &Violation) -> Vec<Options> {
    let mut candidates = Vec::new();
    let mut offer = |change: &dyn Fn(&mut Options)| {
        let mut candidate = options.clone();
        change(&mut candidate);
        if candidate != *options {
            candidates.push(candidate);
        }
    };

    let seen = violation.at / 1_000_000_000 + 1;
    offer(&|o| o.horizon_s = o.horizon_s.min(seen));
    offer(&|o| o.horizon_s = (o.horizon_s / 2).max(1));
    offer(&|o| o.horizon_s = (o.horizon_s * 9 / 10).max(1));
    for bit in 0..Fault::ALL.len() {
        offer(&|o| o.faults &= !(1 << bit));
    }
    offer(&|o| o.nodes = (o.nodes - 1).max(1));
    offer(&|o| o.names = (o.names - 1).max(1));

    let simple: [&dyn Fn(&mut Options); 28] = [
        &|o| o.inquiries = 0,
        &|o| o.queues = 0,
        &|o| o.progress_ms = 0,
        &|o| o.broken = 0,
        &|o| o.regime = 0,
        &|o| o.twice = 0,
        &|o| o.lost_out = 0,
        &|o| o.lost_back = 0,
        &|o| o.tail = 0,
        &|o| o.humble = 0,
        &|o| o.refused = 0,
        &|o| o.writes = 0,
        &|o| o.work = 0,
        &|o| o.stubborn = 0,
        &|o| o.command_ms = 0,
        &|o| o.lag_us = 0,
        &|o| o.carry = 10,
        &|o| o.cap_ms = 0,
        &|o| o.granularity = 1,
        &|o| o.clocks = 0,
        &|o| o.hints_lost = 1_000,
        &|o| (o.delay_min_us, o.delay_max_us) = (0, 1_000),
        &|o| o.schedule_ms = 0,
        &|o| o.at_least_once = 0,
        &|o| o.partitions = o.partitions.saturating_sub(1),
        &|o| o.grace_ms = 0,
        &|o| o.replaces = 0,
        &|o| o.outage_ms = 0,
    ];
    for change in simple {
        offer(change);
    }
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_violation_needs_is_left() {
        let crash = 1 << Fault::Crash as u64;
        let simulate = |options: &Options| {
            let breaks = options.nodes >= 2 && options.faults & crash > 0 && options.horizon_s >= 20;
            breaks.then(|| Violation { rule: "I1", at: 19_000_000_000, text: String::new() })
        };
        let large = Options {
            nodes: 7,
            names: 5,
            faults: (1 << Fault::ALL.len()) - 1,
            lag_us: 1_000,
            horizon_s: 900,
            ..Options::draw(1)
        };
        let (small, violation, _) = shrink_by(&large, simulate).expect("a violation");
        assert_eq!(violation.rule, "I1");
        assert_eq!(
            (small.nodes, small.names, small.faults, small.lag_us, small.horizon_s),
            (2, 1, crash, 0, 20)
        );
        assert!(shrink_by(&Options { nodes: 1, ..large }, simulate).is_none());
    }
}

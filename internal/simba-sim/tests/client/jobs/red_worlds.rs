//! Which red worlds fail a sweep. A world is red if it breaks a rule.
//!
//! One red world among the fixed seeds of CI fails its test. In a fresh sweep, which includes any range that
//! you choose, the rank of the rule decides:
//!
//! * A *fatal* rule fails the sweep in a single world. An overlap, a repeated run, a run that vanishes, a
//!   false success, harmful advice and trouble that never alerts are fatal. So are a panic and every other
//!   rule about runs and views.
//! * A *budgeted* rule is about the timing or the number of alerts: a late, early, repeated or needless
//!   alert, or a missing reminder or `recovered`. An alert that misses its deadline, but comes while its
//!   trouble lasts, breaks only `alerts_are_prompt`. [`BUDGET`] limits the share of such worlds.
//!
//! A sweep continues after a red world. It immediately prints that world's rules, each with all its red seeds
//! so far, and prints a table of them at the end.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    checker::{is_fatal, rule_names},
    seeds::{KNOWN_RED, KnownRed},
};

/// So many of a thousand fresh worlds may break rules that are not fatal.
const BUDGET: u64 = 3;

/// Stands for a panic, and for a violation that the world has noticed before the checker.
const OUTSIDE_CHECKER: &str = "outside_the_checker";

/// An overlap, a repeated run and a false success must be fixed, so no entry of a known seed excuses them.
/// Neither does it excuse a world that the checker has not judged.
const NEVER_KNOWN: &[&str] = &[
    "runs_exclude_each_other",
    "max_running_holds",
    "no_time_runs_twice",
    "repaired_times_stay_settled",
    "given_up_times_stay_settled",
    "moved_times_stay_settled",
    "cancelled_runs_stay_cancelled",
    "restarts_are_limited",
    "advised_repairs_repeat_no_work",
    "successes_did_all_steps",
    OUTSIDE_CHECKER,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Fatal,
    Budgeted,
    Known,
}

pub(super) struct RedWorlds {
    budget: usize,
    known: &'static [KnownRed],
    seeds_by_rule: BTreeMap<(Rank, &'static str), Vec<u64>>,
}

impl RedWorlds {
    pub(super) const fn strict() -> Self {
        Self { budget: 0, known: &[], seeds_by_rule: BTreeMap::new() }
    }

    pub(super) fn among_fresh(worlds: u64, known: &'static [KnownRed]) -> Self {
        let budget = usize::try_from(worlds * BUDGET / 1_000).unwrap();
        Self { budget, known, seeds_by_rule: BTreeMap::new() }
    }

    /// Returns a line for each of these rules, with all seeds that have broken it so far.
    pub(super) fn add(&mut self, seed: u64, rules: &BTreeSet<&'static str>) -> String {
        if rules.is_empty() {
            return self.add_violation(seed, OUTSIDE_CHECKER);
        }

        let lines: Vec<_> = rules.iter().map(|rule| self.add_violation(seed, rule)).collect();
        lines.join("\n")
    }

    fn add_violation(&mut self, seed: u64, rule: &'static str) -> String {
        let (rank, reason) = match self.known.iter().find(|known| (known.seed, known.rule) == (seed, rule)) {
            Some(_) if NEVER_KNOWN.contains(&rule) => (Rank::Fatal, ": listed, but it must be fixed".into()),
            Some(known) => (Rank::Known, format!(": {}", known.reason)),
            None if is_fatal(rule) => (Rank::Fatal, String::new()),
            None => (Rank::Budgeted, String::new()),
        };

        let seeds = self.seeds_by_rule.entry((rank, rule)).or_default();
        seeds.push(seed);
        format!("red: {rank:?} {rule} {seeds:?}{reason}")
    }

    /// The number of worlds that break a rule of this rank.
    fn count(&self, rank: Rank) -> usize {
        let lists = self.seeds_by_rule.iter().filter(|((other, _), _)| *other == rank);
        lists.flat_map(|(_, seeds)| seeds).collect::<BTreeSet<_>>().len()
    }

    pub(super) fn are_tolerable(&self) -> bool {
        self.count(Rank::Fatal) == 0 && self.count(Rank::Budgeted) <= self.budget
    }

    pub(super) fn summary(&self) -> String {
        let [fatal, budgeted, known] =
            [Rank::Fatal, Rank::Budgeted, Rank::Known].map(|rank| self.count(rank));
        let budget = self.budget;

        let mut lines =
            vec![format!("red worlds: {fatal} fatal, {budgeted} of a budget of {budget}, {known} known")];
        for ((rank, rule), seeds) in &self.seeds_by_rule {
            lines.push(format!("{:>8}  {rank:?} {rule} {seeds:?}", seeds.len()));
        }
        lines.join("\n")
    }
}

#[test]
fn one_fatal_world_fails_any_sweep() {
    for rules in [
        &["runs_exclude_each_other"][..],
        &["no_time_runs_twice"],
        &["owed_times_run"],
        &["successes_did_all_steps"],
        &["advice_is_safe"],
        &["failures_are_delivered", "alerts_are_prompt"],
        // A panic names no rule.
        &[],
    ] {
        let mut red = RedWorlds::among_fresh(10_000, &[]);
        red.add(7, &rules.iter().copied().collect());
        assert!(!red.are_tolerable(), "{rules:?}");
    }
}

#[test]
fn only_fresh_worlds_have_a_budget() {
    let rules = ["alerts_are_prompt", "each_duplicate_has_a_fault"].into();

    for (mut red, budget) in [
        (RedWorlds::strict(), 0),
        (RedWorlds::among_fresh(333, &[]), 0),
        (RedWorlds::among_fresh(3_000, &[]), 9),
    ] {
        for seed in 0..=budget {
            assert!(red.are_tolerable(), "{}", red.summary());
            red.add(seed, &rules);
        }
        assert!(!red.are_tolerable(), "{}", red.summary());
    }
}

#[test]
fn a_known_seed_excuses_only_its_own_rule_in_its_own_world() {
    let known = &[KnownRed { seed: 7, rule: "owed_times_run", reason: "a fault", script: None }];

    for (seed, rule, is_tolerable) in
        [(7, "owed_times_run", true), (8, "owed_times_run", false), (7, "no_time_runs_twice", false)]
    {
        let mut red = RedWorlds::among_fresh(3_000, known);
        red.add(seed, &[rule].into());
        assert_eq!(red.are_tolerable(), is_tolerable, "{}", red.summary());
    }
}

#[test]
fn no_entry_excuses_an_overlap_a_repeated_run_or_a_false_success() {
    for &rule in NEVER_KNOWN {
        assert!(rule == OUTSIDE_CHECKER || rule_names().any(|name| name == rule), "there is no rule {rule}");
        assert!(KNOWN_RED.iter().all(|known| known.rule != rule), "fix what breaks {rule}");

        let known = vec![KnownRed { seed: 7, rule, reason: "a fault", script: None }];
        let mut red = RedWorlds::among_fresh(3_000, known.leak());
        red.add(7, &[rule].into());
        assert!(!red.are_tolerable(), "{rule}");
    }
}

#[test]
fn each_red_seed_is_printed_with_its_rule() {
    let mut red = RedWorlds::among_fresh(1_000, &[]);
    red.add(7, &["reminders_come", "pauses_hold"].into());

    assert_eq!(red.add(9, &["reminders_come"].into()), "red: Budgeted reminders_come [7, 9]");
    assert_eq!(
        red.summary().lines().map(str::trim).collect::<Vec<_>>(),
        [
            "red worlds: 1 fatal, 2 of a budget of 3, 0 known",
            "1  Fatal pauses_hold [7]",
            "2  Budgeted reminders_come [7, 9]"
        ]
    );
}

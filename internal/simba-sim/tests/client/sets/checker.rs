//! Judges a set by what its loaders, its work and its callbacks have seen. Only an excuse needs the store.

use std::{collections::BTreeMap, ops::Range};

use simba::schedule::{Alert, AlertKind};

use super::{KEYS, PERIODS};
use crate::site::{RENEW, State};

/// The key whose runs all fail.
pub(super) const BROKEN: &str = "broken";

pub(super) const SHARED_LABEL: &str = "excused: uncertain after an outage under a shared label";

pub(super) const SLOW_CLAIM: &str = "excused: its key was dropped while a fault delayed its claim";

pub(super) const COOLDOWN: &str = "excused: its only replica had stepped down after failed runs";

const AT_MOST_ONCE: &str = "skipped: a time without a run, of an at-most-once job in a world with faults";
const TWO_PERIODS: &str = "skipped: a time without a run, while replicas disagreed about the period";
const REPEATED: &str = "skipped: a repeated run of an at-least-once job in a world with faults";
const CUT_SHORT: &str = "skipped: a run that was cut short in a world with faults";
const HEALTHY_ALERT: &str = "skipped: the alert of a healthy key in a world with faults";
const NO_REPORTER: &str = "skipped: the missing alert of a key that no replica has after a fault";

/// The cases that would break a rule, but that the checker cannot judge, and how many 100 worlds may have.
pub(super) const SKIPS: [(&str, u64); 6] = [
    (AT_MOST_ONCE, 60),
    (TWO_PERIODS, 150),
    (REPEATED, 30),
    (CUT_SHORT, 50),
    (HEALTHY_ALERT, 30),
    (NO_REPORTER, 10),
];

/// A replica has a key *throughout* a scheduled time if it has it from this long before that time,
const BEFORE: u64 = 5_000;
/// until this long after it: enough for a handover and a queue,
const AFTER: u64 = 25_000;
/// or for a few leases that expire one after another.
const AFTER_FAULTS: u64 = 90_000;

/// How long a replica may take to act on a load, or to deliver its alerts.
const SLACK: u64 = 5_000;

/// Each key with its period.
pub(super) type Rows = BTreeMap<&'static str, u64>;

#[derive(Default)]
pub(super) struct Evidence {
    pub(super) has_faults: bool,
    /// Whether its jobs are `at_least_once`.
    pub(super) restarts: bool,
    /// By node.
    pub(super) lives: BTreeMap<usize, Life>,
    pub(super) runs: Vec<Run>,
    pub(super) pages: Vec<Page>,
    /// The times that are listed as owed and uncertain at the end, in a world with faults and one label.
    pub(super) uncertain: Vec<(&'static str, u64)>,
}

pub(super) struct Life {
    pub(super) loads: Vec<Load>,
    pub(super) end: u64,
}

pub(super) struct Load {
    pub(super) at: u64,
    /// What the replica has from then on.
    pub(super) rows: Rows,
    pub(super) is_problem: bool,
}

pub(super) struct Run {
    pub(super) key: &'static str,
    pub(super) node: usize,
    pub(super) planned: u64,
    /// When its node first tried to claim it.
    pub(super) claim_begun: u64,
    pub(super) span: Range<u64>,
    pub(super) is_finished: bool,
}

pub(super) struct Page {
    pub(super) at: u64,
    pub(super) node: usize,
    pub(super) alert: Alert,
}

impl Life {
    /// The periods that it has had for a key in this span, with `None` if it has also lacked the key.
    fn periods(&self, key: &str, span: &Range<u64>) -> Vec<Option<u64>> {
        let mut periods = Vec::new();
        if self.loads.first().is_none_or(|first| first.at > span.start) || self.end < span.end {
            periods.push(None);
        }

        for (index, load) in self.loads.iter().enumerate() {
            let until = self.loads.get(index + 1).map_or(self.end, |next| next.at.min(self.end));
            if load.at < span.end && until > span.start {
                periods.push(load.rows.get(key).copied());
            }
        }
        periods
    }

    /// Whether it has the key at this time, or has only just dropped it.
    fn has_had(&self, key: &str, time: u64) -> bool {
        self.periods(key, &(time.saturating_sub(SLACK)..time + 1)).iter().any(Option::is_some)
    }

    fn gains(&self, key: &str, span: &Range<u64>) -> bool {
        let has_it = |load: &Load| load.rows.contains_key(key);
        self.loads.iter().enumerate().any(|(index, load)| {
            span.contains(&load.at) && has_it(load) && !self.loads[..index].last().is_some_and(has_it)
        })
    }

    fn has_dropped(&self, key: &str, before: u64) -> bool {
        let mut loads = self.loads.iter().skip_while(|load| !load.rows.contains_key(key));
        loads.any(|load| load.at < before && !load.rows.contains_key(key))
    }
}

impl Evidence {
    pub(super) fn is_anywhere(&self, key: &str, span: Range<u64>) -> bool {
        self.lives.values().any(|life| life.periods(key, &span).iter().any(Option::is_some))
    }

    /// The limit of "A job that returns" in `docs/edge-cases/jobs.md`: replicas share a label, and one
    /// has dropped the key. A successor that got the key only after this time must then list it as uncertain.
    fn is_disputed(&self, key: &str, time: u64) -> bool {
        let end = time + AFTER_FAULTS;

        self.uncertain.iter().any(|listed| listed.0 == key && listed.1 == time)
            && self.lives.values().any(|life| life.has_dropped(key, end))
            && self.lives.values().any(|life| life.gains(key, &(time..end)))
    }

    /// Whether this time came while a replica had stepped down after three failed runs in a row, as
    /// `docs/reference/schedules.md` describes. Only a run that has waited for its lock ends so late.
    fn is_in_cooldown(&self, key: &str, time: u64) -> bool {
        let earlier: Vec<_> = self.runs_of(key).filter(|run| run.planned < time).collect();
        let [.., first, second, last] = earlier[..] else { return false };

        key == BROKEN
            && [first, second].iter().all(|run| run.node == last.node)
            && time <= last.span.end.saturating_add(2 * RENEW)
    }

    fn runs_of(&self, key: &str) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(move |run| run.key == key)
    }
}

pub(super) fn judge(evidence: &Evidence, state: &mut State) {
    for key in KEYS {
        runs_are_wanted_and_whole(evidence, key, state);
        PERIODS.into_iter().for_each(|period| no_time_is_lost(evidence, key, period, state));
    }

    loads_are_reported(evidence, state);
    only_trouble_alerts(evidence, state);
}

fn runs_are_wanted_and_whole(evidence: &Evidence, key: &str, state: &mut State) {
    let runs: Vec<_> = evidence.runs_of(key).collect();

    for (index, run) in runs.iter().enumerate() {
        let Run { node, planned, claim_begun, span, .. } = run;
        let life = &evidence.lives[node];

        let is_wanted = life.has_had(key, span.start);
        let is_excused = !is_wanted && life.has_had(key, *claim_begun) && has_delayed_claim(run, state);
        if is_excused {
            state.count(SLOW_CLAIM);
        }

        let mut violate = |what| state.violate(format!("{key} for {planned} on n{node} {what}"));
        if !is_wanted && !is_excused {
            violate("has run, although that replica does not have the key");
        }
        if index > 0 && runs[index - 1].span.end > span.start {
            violate("overlaps the run before it");
        }

        // `at_least_once` repeats a run whose end a fault has kept from the store.
        if runs[..index].iter().any(|earlier| earlier.planned == *planned) {
            let skip = (evidence.has_faults && evidence.restarts).then_some(REPEATED);
            violate_unless(skip, state, format!("{key} for {planned} on n{node} has run twice"));
        }
        if !run.is_finished && span.end != u64::MAX {
            let skip = evidence.has_faults.then_some(CUT_SHORT);
            violate_unless(skip, state, format!("{key} for {planned} on n{node} was cut short"));
        }
    }
}

fn violate_unless(skip: Option<&'static str>, state: &mut State, violation: String) {
    match skip {
        Some(skip) => state.count(skip),
        None => state.violate(violation),
    }
}

/// The limit of "Sets of jobs" in `docs/edge-cases/jobs.md`: a fault has delayed the claim until just before
/// the start. A failed call is repeated within a renew interval.
fn has_delayed_claim(run: &Run, state: &State) -> bool {
    let since = run.span.start.saturating_sub(RENEW + SLACK).max(run.claim_begun);
    let mut failed_calls = state.nodes[run.node].struck_calls.iter();
    failed_calls.any(|(_, call)| call.start < run.span.start && call.end >= since)
}

/// While replicas disagree about its period, that of the leader applies, so those times are not judged. Nor
/// are any after a fault that may cost a run of an at-most-once job.
fn no_time_is_lost(evidence: &Evidence, key: &str, period: u64, state: &mut State) {
    let after = if evidence.has_faults { AFTER_FAULTS } else { AFTER };

    for time in
        (1..).map(|number| number * period).take_while(|time| time + after < state.now).collect::<Vec<_>>()
    {
        let span = time - BEFORE..time + after;
        let seen: Vec<_> = evidence.lives.values().map(|life| life.periods(key, &span)).collect();
        let keepers = seen.iter().filter(|periods| periods.iter().all(|seen| *seen == Some(period))).count();
        if keepers == 0 {
            continue;
        }

        // The replica that leads may be one that has just crashed, or finishes its last run.
        let earlier = time.saturating_sub(after)..span.end;
        let mut periods = evidence.lives.values().flat_map(|life| life.periods(key, &earlier)).flatten();
        let skips = [
            (AT_MOST_ONCE, evidence.has_faults && !evidence.restarts),
            (TWO_PERIODS, periods.any(|other| other != period)),
        ];

        let has_run = evidence.runs_of(key).any(|run| run.planned == time && run.is_finished);
        if let Some((skip, _)) = skips.into_iter().find(|(_, applies)| *applies) {
            state.count(if has_run { "unjudged time that has run" } else { skip });
            continue;
        }

        state.count(if keepers == 1 { "time of one replica" } else { "judged time" });
        if has_run {
            continue;
        }
        if evidence.is_disputed(key, time) {
            state.count(SHARED_LABEL);
        } else if keepers == 1 && evidence.is_in_cooldown(key, time) {
            state.count(COOLDOWN);
        } else {
            state.violate(format!("{key} has lost its run for {time}, although a replica had it throughout"));
        }
    }
}

/// Each replica's last word about the set is true, and follows each load that has caused a problem.
fn loads_are_reported(evidence: &Evidence, state: &mut State) {
    for (node, life) in &evidence.lives {
        let is_about_set = |page: &&Page| {
            page.node == *node && page.alert.job.as_ref().is_some_and(|job| job.as_str() == "bills")
        };
        let pages: Vec<_> = evidence.pages.iter().filter(is_about_set).collect();

        for Load { at, .. } in life.loads.iter().filter(|load| load.is_problem && load.at + SLACK < life.end)
        {
            let standing = pages.iter().rfind(|page| page.at <= *at).into_iter();
            let mut words = standing.chain(pages.iter().filter(|page| (*at..at + SLACK).contains(&page.at)));
            if !words.any(|page| page.alert.kind == AlertKind::SetFailing) {
                state.violate(format!("n{node} has not reported its load at {at}"));
            }
        }

        for page in pages.iter().filter(|page| page.alert.kind == AlertKind::SetFailing) {
            if !life.loads.iter().any(|load| load.is_problem && (load.at..load.at + SLACK).contains(&page.at))
            {
                state.violate(format!("n{node} has reported a good load at {}", page.at));
            }
        }

        let has_keys = life.loads.last().is_some_and(|load| !load.rows.is_empty());
        let is_failing = pages.last().is_some_and(|page| page.alert.kind == AlertKind::SetFailing);
        if life.end == u64::MAX && has_keys && is_failing {
            state.violate(format!("n{node} has not reported that its loader has recovered"));
        }
    }
}

fn only_trouble_alerts(evidence: &Evidence, state: &mut State) {
    let key_of = |page: &Page| Some(page.alert.job.as_ref()?.as_str().strip_prefix("bills.")?.to_owned());

    for page in &evidence.pages {
        let Some(key) = key_of(page) else { continue };

        if !evidence.is_anywhere(&key, page.at.saturating_sub(AFTER)..page.at) {
            state
                .violate(format!("at {}, a key that no replica has alerts: {}", page.at, page.alert.subject));
        }
        if page.alert.kind == AlertKind::Failing && key != BROKEN {
            let violation = format!("at {}, a healthy key alerts: {}", page.at, page.alert.subject);
            violate_unless(evidence.has_faults.then_some(HEALTHY_ALERT), state, violation);
        }
    }

    // After a fault, a replica that has the key must be left to report it.
    let is_left = !evidence.has_faults || evidence.is_anywhere(BROKEN, state.now - 1..state.now);
    let has_failed =
        evidence.runs_of(BROKEN).any(|run| run.is_finished && run.span.end < state.now - AFTER_FAULTS);
    let is_reported = evidence
        .pages
        .iter()
        .any(|page| page.alert.kind == AlertKind::Failing && key_of(page).is_some_and(|key| key == BROKEN));
    if has_failed && !is_reported {
        violate_unless((!is_left).then_some(NO_REPORTER), state, "the failing key has sent no alert".into());
    }
}

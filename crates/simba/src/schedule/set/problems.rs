//! What a node reports about the loads of a set. It does no I/O.
//!
//! No record is shared, so each node reports for itself: each problem once, and the end of the last one.
//! The log gets a problem at once. It stays undelivered until the callback accepts an alert that names it.

use std::collections::{BTreeMap, BTreeSet};

use simba_backend::{LeaseName, NodeLabel};

use crate::schedule::alerts::{Alert, AlertKind, of_node};

/// How many bad entries one alert explains.
const MAX_EXPLAINED: usize = 10;

/// How many more it names. A pager may refuse a longer message.
const MAX_NAMED: usize = 100;

/// How many different mistakes of one entry are reported before it is corrected. The text of an error may
/// change with each load, for example if it has a timestamp.
const MAX_MISTAKES: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Problem {
    Loader,
    DroppedAll,
    Entry(String),
}

/// Each with its explanation.
type Problems = BTreeMap<Problem, String>;

/// What a load that has returned has done.
pub(super) struct Applied {
    /// How many keys it has dropped, if none of the earlier ones is left.
    pub(super) dropped_all: Option<usize>,
    pub(super) is_empty: bool,
    pub(super) bad_entries: Vec<BadEntry>,
}

pub(super) struct BadEntry {
    pub(super) key: String,
    pub(super) why: String,
    /// Whether this node has an earlier definition. One that has just started has none.
    pub(super) has_job: bool,
}

/// An alert, and the problems that it names.
pub(super) struct Report {
    pub(super) alert: Alert,
    named: Problems,
    /// Whether others have to wait for the next alert.
    pub(super) is_partial: bool,
}

/// What the log says about a load.
pub(super) struct LogEntry {
    pub(super) alert: Alert,
    /// The explanations for which the alert has no room.
    pub(super) more: Vec<String>,
}

pub(super) struct ProblemTracker {
    set: LeaseName,
    node: NodeLabel,
    problems: Problems,
    /// The explanations that were logged for each of them.
    logged: BTreeMap<Problem, BTreeSet<String>>,
    undelivered: Problems,
    /// Whether the last alert that was delivered is `set_failing`.
    is_known_to_fail: bool,
}

impl ProblemTracker {
    pub(super) const fn new(set: LeaseName, node: NodeLabel) -> Self {
        Self {
            set,
            node,
            problems: BTreeMap::new(),
            logged: BTreeMap::new(),
            undelivered: BTreeMap::new(),
            is_known_to_fail: false,
        }
    }

    /// Takes a failed load. The problems of the last result remain, since that still applies.
    pub(super) fn failed(&mut self, why: &str) -> Option<LogEntry> {
        let mut problems = self.problems.clone();
        problems.insert(Problem::Loader, format!("The loader failed, so the jobs stay as they are: {why}"));
        self.change_to(problems)
    }

    pub(super) fn applied(&mut self, applied: Applied) -> Option<LogEntry> {
        let mut problems = BTreeMap::new();
        for BadEntry { key, why, has_job } in applied.bad_entries {
            let effect = if has_job {
                "keeps its last definition, but only until this process restarts"
            } else {
                "does not run on this node until its entry is corrected"
            };
            let text = format!("The key {key:?} {effect}: {why}");
            problems.insert(Problem::Entry(key), text);
        }

        let earlier = self.problems.get(&Problem::DroppedAll).filter(|_| applied.is_empty).cloned();
        let dropped = applied.dropped_all.map(|count| {
            format!("The loader returned none of the earlier keys ({count}), so their jobs stop.")
        });
        problems.extend(dropped.or(earlier).map(|text| (Problem::DroppedAll, text)));

        self.change_to(problems)
    }

    fn change_to(&mut self, problems: Problems) -> Option<LogEntry> {
        let before = std::mem::replace(&mut self.problems, problems);
        self.logged.retain(|problem, _| self.problems.contains_key(problem));

        // Like any route that was down, the callback still gets the last problem before its end.
        if self.problems.is_empty() {
            return (!before.is_empty()).then(|| LogEntry { alert: self.recovery(), more: Vec::new() });
        }

        let mut news = Problems::new();
        for (problem, text) in &self.problems {
            let max = if matches!(problem, Problem::Entry(_)) { MAX_MISTAKES } else { 1 };
            let logged = self.logged.entry(problem.clone()).or_default();
            if logged.len() < max && logged.insert(text.clone()) {
                news.insert(problem.clone(), text.clone());
            }
        }

        // The dropped jobs stay stopped, even if the set has other keys by now.
        self.undelivered
            .retain(|problem, _| *problem == Problem::DroppedAll || self.problems.contains_key(problem));
        self.undelivered.extend(news.clone());

        let alert = self.failure(&news)?.alert;
        Some(LogEntry { alert, more: news.into_values().skip(MAX_EXPLAINED).collect() })
    }

    /// The next alert for the callback.
    pub(super) fn undelivered(&self) -> Option<Report> {
        if self.is_known_to_fail && self.problems.is_empty() && self.undelivered.is_empty() {
            return Some(Report { alert: self.recovery(), named: Problems::new(), is_partial: false });
        }
        self.failure(&self.undelivered)
    }

    pub(super) fn delivered(&mut self, report: &Report) {
        self.is_known_to_fail = report.alert.kind == AlertKind::SetFailing;
        self.undelivered.retain(|problem, text| report.named.get(problem) != Some(text));

        // One alert is enough for entries that are all corrected.
        if report.is_partial && self.problems.is_empty() {
            self.undelivered.retain(|problem, _| !matches!(problem, Problem::Entry(_)));
        }
    }

    fn failure(&self, problems: &Problems) -> Option<Report> {
        let summary = match problems.keys().next()? {
            Problem::Loader => "cannot be loaded",
            Problem::DroppedAll => "has lost all its keys",
            Problem::Entry(_) => "has a bad entry",
        };

        let mut named = Problems::new();
        let mut lines = Vec::new();
        let mut keys = Vec::new();
        for (problem, text) in problems.iter().take(MAX_EXPLAINED + MAX_NAMED) {
            named.insert(problem.clone(), text.clone());
            match problem {
                Problem::Entry(key) if lines.len() == MAX_EXPLAINED => keys.push(format!("{key:?}")),
                _ => lines.push(text.clone()),
            }
        }

        if !keys.is_empty() {
            lines.push(format!("These entries are bad too, and the log says why: {}.", keys.join(", ")));
        }
        let left = problems.len() - named.len();
        if left > 0 {
            lines.push(format!("The log and the next alerts name {left} more."));
        }

        let alert = self.alert(AlertKind::SetFailing, summary, lines.join("\n"));
        Some(Report { alert, named, is_partial: left > 0 })
    }

    fn recovery(&self) -> Alert {
        let details = "The loader works, and all its entries apply.".to_owned();
        self.alert(AlertKind::SetRecovered, "recovered", details)
    }

    fn alert(&self, kind: AlertKind, summary: &str, details: String) -> Alert {
        let subject = format!("the set {} {summary} on {}", self.set, self.node);
        Alert { job: Some(self.set.clone()), ..of_node(kind, &self.node, subject, details) }
    }
}

//! What a node reports about the loads of a set. It does no I/O.
//!
//! No record is shared, so each node reports for itself: each problem once, and the end of the last one.

use std::collections::{BTreeMap, BTreeSet};

use simba_backend::{LeaseName, NodeLabel};

use crate::schedule::alerts::{Alert, AlertKind, of_node};

/// How many bad entries one alert explains.
const MOST_EXPLAINED: usize = 10;

/// How many different mistakes of one entry are reported before it is corrected. The text of an error may
/// change with each load, for example if it has a timestamp.
const MOST_MISTAKES: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Problem {
    Loader,
    DroppedAll,
    Entry(String),
}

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

pub(super) struct Trouble {
    set: LeaseName,
    node: NodeLabel,
    /// Each with its explanation.
    problems: BTreeMap<Problem, String>,
    /// The explanations that were reported for each of them.
    reported: BTreeMap<Problem, BTreeSet<String>>,
}

impl Trouble {
    pub(super) const fn new(set: LeaseName, node: NodeLabel) -> Self {
        Self { set, node, problems: BTreeMap::new(), reported: BTreeMap::new() }
    }

    /// Takes a failed load. The problems of the last result remain, since that still applies.
    pub(super) fn failed(&mut self, why: &str) -> Option<Alert> {
        let mut problems = self.problems.clone();
        problems.insert(Problem::Loader, format!("The loader failed, so the jobs stay as they are: {why}"));
        self.change_to(problems)
    }

    pub(super) fn applied(&mut self, applied: Applied) -> Option<Alert> {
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

    fn change_to(&mut self, problems: BTreeMap<Problem, String>) -> Option<Alert> {
        let before = std::mem::replace(&mut self.problems, problems);
        self.reported.retain(|problem, _| self.problems.contains_key(problem));

        if self.problems.is_empty() && !before.is_empty() {
            let details = "The loader works, and all its entries apply.".to_owned();
            return Some(self.alert(AlertKind::SetRecovered, "recovered", details));
        }

        let mut news = Vec::new();
        for (problem, text) in &self.problems {
            let most = if matches!(problem, Problem::Entry(_)) { MOST_MISTAKES } else { 1 };
            let reported = self.reported.entry(problem.clone()).or_default();
            if reported.len() < most && reported.insert(text.clone()) {
                news.push((problem, text));
            }
        }

        let summary = match news.first()?.0 {
            Problem::Loader => "cannot be loaded",
            Problem::DroppedAll => "has lost all its keys",
            Problem::Entry(_) => "has a bad entry",
        };

        let mut lines: Vec<_> = news.iter().take(MOST_EXPLAINED).map(|(_, text)| (*text).clone()).collect();
        if news.len() > lines.len() {
            lines.push(format!("{} more entries are bad.", news.len() - lines.len()));
        }
        Some(self.alert(AlertKind::SetFailing, summary, lines.join("\n")))
    }

    fn alert(&self, kind: AlertKind, summary: &str, details: String) -> Alert {
        let subject = format!("the set {} {summary} on {}", self.set, self.node);
        Alert { job: Some(self.set.clone()), ..of_node(kind, &self.node, subject, details) }
    }
}

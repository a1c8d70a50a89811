//! What is wrong with a job. The web UI, `simba top` and `simba jobs --check` all report this one list.

use simba::{
    PlannedInstant,
    inspecting::HeldRecord,
    schedule::{ScheduleRecord, State, command_line},
};

use super::jobs::{JobState, warnings};
use crate::view::{outcome_in_words, pattern};

/// The check that a problem fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fails {
    /// `simba jobs --check`, with or without `--owed`.
    Check,
    /// Only `simba jobs --check --owed`.
    OwedCheck,
    /// None. Only the views show it.
    Nothing,
}

/// A problem of one job.
#[derive(Clone, Debug)]
pub struct JobProblem {
    /// What is wrong and what to do. It follows the job's name.
    pub text: String,
    /// The check that it fails.
    pub fails: Fails,
    /// The text for all jobs with this problem, if one cause usually affects many.
    pub(super) shared: Option<Shared>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shared {
    pub(super) text: String,
    /// The link to the list of these jobs.
    pub(super) list: &'static str,
}

impl JobState {
    /// Returns the problems of this job, the most urgent first.
    #[must_use]
    pub fn problems(&self) -> Vec<JobProblem> {
        let job = &self.record;
        let alone = |fails, text| JobProblem { text, fails, shared: None };
        if let Some(text) = unknown_list(job) {
            return vec![alone(Fails::Check, text)];
        }

        let mut all = Vec::from_iter(self.state_problem());
        let fails = if job.history.replaced.is_some() { Fails::Check } else { Fails::OwedCheck };
        all.extend(cut_list(job, self.owed_summary.cut_until).map(|text| alone(fails, text)));

        let count = self.to_settle();
        if count > 0 {
            let runs = if count == 1 { "run" } else { "runs" };
            let history = command_line(&self.name, "history --owed");
            let text = "have runs to repair or mark as done".to_owned();
            all.push(JobProblem {
                text: format!("has {count} {runs} to repair or mark as done; see `{history}`"),
                fails: Fails::OwedCheck,
                shared: Some(Shared { text, list: "?state=owing#jobs" }),
            });
        }

        // The text of the state includes the job's details, and so its warnings.
        let warnings = warnings(job).filter(|_| !self.status.state.is_problem());
        let remarks = differences(job).chain(warnings.map(|warning| format!("has a problem {warning}")));
        all.extend(remarks.map(|text| alone(Fails::Nothing, text)));
        all
    }

    fn state_problem(&self) -> Option<JobProblem> {
        let history = &self.record.history;
        let failure = self.runs().iter().find(|run| run.has_failed()).map(outcome_in_words);
        let mut advice = format!("see `{}`", command_line(&self.name, "history"));
        let mut shared = None;

        let text = match self.status.state {
            State::NoLeader => {
                let node = history.plan.as_ref().and_then(|plan| plan.node.as_ref());
                let last = node.map_or_default(|node| format!(" since {node} stopped leading"));
                let is_removed = node.is_some_and(|node| history.is_switched_off(node));
                let step = if is_removed { "retire them if that was intended" } else { "check that host" };
                let mut text = format!("have no leader{last}; {step}, or start them on another host");
                // Its hosts may only have stepped down after the failures.
                if self.status.failures > 0 {
                    text = format!(
                        "have no leader{last}, and their last runs failed, which makes a host step down; see their histories"
                    );
                }
                shared = Some(Shared { text, list: "?state=no_leader#jobs" });

                if self.status.failures > 0 {
                    format!("has no leader{last}, and its last run did not succeed")
                } else {
                    advice = format!("start it on a host, or run `{}`", command_line(&self.name, "retire"));
                    format!("has no leader{last}")
                }
            }
            State::Failing => format!("is failing: {}", failure.as_deref().unwrap_or("no recent success")),
            State::Overdue if history.held_up_since().is_some() => {
                "check the hosts' clocks".clone_into(&mut advice);
                "is overdue".to_owned()
            }
            State::Overdue if self.status.is_running => {
                "is overdue: its run takes much longer than usual".into()
            }
            State::Overdue if self.owed > 0 && self.owed_summary.first.is_none() => {
                "is overdue, and may not have run".to_owned()
            }
            State::Overdue => "is overdue".to_owned(),
            State::Overrunning => "takes longer than the time between its runs".to_owned(),
            _ => return None,
        };

        let detail = if self.detail.is_empty() { String::new() } else { format!(" ({})", self.detail) };
        let fails = if self.status.state == State::Overrunning { Fails::Nothing } else { Fails::Check };
        Some(JobProblem { text: format!("{text}{detail}; {advice}"), fails, shared })
    }
}

/// The problem of a job whose owed runs are unknown, so that its list would mislead.
#[must_use]
pub fn unknown_list(job: &ScheduleRecord) -> Option<String> {
    job.unreadable().map(|error| format!("is unreadable, so Simba cannot tell which runs it owes: {error}"))
}

/// The problem of a job whose list of owed runs is cut at this time.
#[must_use]
pub fn cut_list(job: &ScheduleRecord, until: Option<PlannedInstant>) -> Option<String> {
    let until = job.local(until?);
    let why = if job.history.replaced.is_some() {
        ", because its record was unreadable; the store has a copy in a record of the kind \"damaged\""
    } else {
        ""
    };

    Some(format!(
        "has a list of owed runs that is cut: it may lack runs up to {until}{why}; look for them in the job's logs, \
         and when their work is done: {}",
        command_line(&job.name, &format!("mark-done --until {until} --reason TEXT"))
    ))
}

/// The standbys that would run the job differently.
fn differences(job: &ScheduleRecord) -> impl Iterator<Item = String> {
    let schedules = job.others.iter().map(|other| {
        format!("has a different schedule on {}, {}", other.held.owner.node, pattern(&other.pattern))
    });
    // A different schedule is also a different definition, so do not report that node twice.
    let is_named = |held: &&HeldRecord| job.others.iter().any(|other| other.held.session == held.session);
    let definitions = job.other_definitions.iter().filter(move |held| !is_named(held));
    let definitions = definitions.map(|held| format!("is defined differently on {}", held.owner.node));
    schedules.chain(definitions).map(|text| text + ", which has no effect until that node leads")
}

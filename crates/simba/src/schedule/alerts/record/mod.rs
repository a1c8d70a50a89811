//! The alert record of a job, and what is news beside it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use simba_backend::{FencingToken, PlannedInstant, Record};
use simba_core::schedule::{Calendar, Run};

use super::{
    change::{Change, Condition, Position},
    deliveries::Deliveries,
    route::Route,
    rules::Rules,
    view::View,
};
use crate::{
    job_status::{GRACE, between, earlier, end},
    schedule::stored::history,
};

const HOUR: Duration = Duration::from_secs(3_600);

/// The process that is sending alerts, and its time when it last made progress. Others compare it only with
/// itself.
pub(super) type Sender = (u64, PlannedInstant);

/// What has been reported about a job. Version 0.1.3 reads and writes only the first two fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct AlertRecord {
    pub(super) condition: Condition,
    /// When the last alert was sent. It is only for people, and for older versions.
    #[serde(rename = "since_ms")]
    since: PlannedInstant,
    /// No run up to here is news.
    position: Option<Position>,
    #[serde(rename = "covers_ms")]
    covers: PlannedInstant,
    /// Whether the last alert was about a run that failed or was missed, and not only late.
    is_lost: bool,
    pub(super) sender: Option<Sender>,
    /// Whether a final failure has had an alert of its own in this spell of trouble.
    has_failed: bool,
    #[serde(skip)]
    pub(super) deliveries: Deliveries,
}

/// The record as the store has it. Version 0.1.4 drops `routes` when it writes, and keeps the rest right.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    #[serde(flatten)]
    record: AlertRecord,
    routes: Option<Deliveries>,
    /// For 0.1.4: whether only a summary has named the trouble.
    is_summarized: bool,
    /// For 0.1.4: the alerts that have reached nobody.
    undelivered: Vec<Change>,
}

/// Reading, writing and merging.
impl AlertRecord {
    /// A record that cannot be read starts again. An older version has served all `routes` alike.
    pub(super) fn parse(found: Option<&Record>, routes: &[Route]) -> Self {
        let Stored { mut record, routes: deliveries, is_summarized, mut undelivered } =
            found.and_then(|found| serde_json::from_str(&found.text).ok()).unwrap_or_default();
        if let Some(deliveries) = deliveries {
            return Self { deliveries, ..record };
        }

        // The alert about a manual run covers its start.
        let was_manual = record.position.is_some_and(|run| run.started_ms == record.covers.as_millis());
        record.has_failed = record.condition == Condition::Failing && !is_summarized && !was_manual;

        for change in &mut undelivered {
            change.is_final_failure = change.run.as_ref().is_some_and(|run| run.has_failed() && !run.manual);
        }

        let is_open = !is_summarized && (record.condition != Condition::Healthy || !undelivered.is_empty());
        record.deliveries = Deliveries::of_undelivered(undelivered, if is_open { routes } else { &[] });
        record
    }

    pub(super) fn to_text(&self) -> Option<String> {
        let stored = Stored {
            record: self.clone(),
            routes: Some(self.deliveries.clone()),
            is_summarized: self.condition != Condition::Healthy && !self.deliveries.is_open(),
            undelivered: self.deliveries.undelivered().cloned().collect(),
        };
        serde_json::to_string(&stored).ok()
    }

    /// The record of a job that was retired after the term with this token.
    pub(super) fn retired_after(token: FencingToken) -> Self {
        let position = Position { token: token.get().saturating_add(1), ..Position::default() };
        Self { position: Some(position), ..Self::default() }
    }

    /// Grows with each alert.
    pub(super) fn progress(&self) -> (Option<Position>, bool, PlannedInstant, bool) {
        (self.position, self.condition != Condition::Healthy, self.covers, self.is_lost)
    }

    /// Reconciles this record, which the store may lack, with the stored one. Both descend from `base`. The
    /// one that is further ahead wins, but an alert that another node has sent meanwhile still gets its
    /// recovery.
    pub(super) fn merged_with(&self, stored: &Self, base: &Self) -> Self {
        if stored == base {
            return self.clone();
        }

        let is_healthy = self.condition == Condition::Healthy;
        let has_new_trouble = stored.progress() != base.progress()
            && stored.condition != Condition::Healthy
            && stored.deliveries.is_open();
        if self.progress() < stored.progress()
            || (is_healthy && has_new_trouble && self.deliveries.is_empty())
        {
            return stored.clone();
        }

        // Another node may have begun to send, or have finished.
        let mut merged = self.clone();
        if stored.sender != base.sender {
            merged.sender = stored.sender;
        }

        // Two nodes may give one recovery different positions, if only the ledger had its run.
        let is_same_recovery = is_healthy
            && stored.condition == Condition::Healthy
            && !base.deliveries.is_empty()
            && !self.deliveries.has_trouble_beyond(&base.deliveries);

        // A copy without alerts knows that all are delivered.
        if (self.progress() == stored.progress() || is_same_recovery) && stored.deliveries.is_empty() {
            merged.deliveries = stored.deliveries.clone();
        } else if !self.deliveries.is_empty() {
            merged.deliveries.learn(&stored.deliveries);
        }
        merged
    }
}

/// What is news.
impl AlertRecord {
    pub(super) const fn has_begun(&self) -> bool {
        self.position.is_some()
    }

    /// Gives a position to a new record, or to one of version 0.1.3. Trouble that was over before this node
    /// began to watch the job is no news then.
    pub(super) fn begin(&mut self, view: &View<'_>, watched_for: Duration) {
        if self.has_begun() {
            return;
        }

        let started = earlier(view.at, watched_for);
        let was_over =
            |run: &Run| self.condition == Condition::Healthy && view.is_recovery(run) && end(run) < started;
        self.position = Some(view.last_position(|run| end(run) <= self.since || was_over(run)));
        self.covers = self.since;
    }

    /// The oldest change that no alert covers. `grace` replaces the default minute by which a run may be
    /// late.
    pub(super) fn next_change(&self, view: &View<'_>, rules: Rules, grace: Duration) -> Option<Change> {
        let mut unreported = view.runs_after(self.position.unwrap_or_default());
        let by_run = unreported.find_map(|(position, run)| self.change_by(run, *position, view, rules));
        by_run.or_else(|| self.hang(view, rules)).or_else(|| self.overdue(view, rules, grace))
    }

    fn change_by(&self, run: &Run, position: Position, view: &View<'_>, rules: Rules) -> Option<Change> {
        let covers = run.started.filter(|_| run.manual).unwrap_or(run.scheduled);
        if view.is_recovery(run) && self.condition != Condition::Healthy {
            return Some(self.about(Condition::Healthy, run, position, covers));
        }

        // A deploy interrupts runs, so a first restart needs no alert. If none follows, the job gets overdue.
        let restarts = view.restarts(run, rules);
        if !run.has_failed() || (restarts && run.attempt == 1) {
            return None;
        }

        let is_final_failure = !run.manual && !restarts;
        let is_failing = self.condition == Condition::Failing && self.deliveries.is_open();
        let is_known_to_fail = self.has_failed || (is_failing && !is_final_failure);

        let is_news = !is_known_to_fail || self.needs_reminder(covers, view, rules);
        is_news.then(|| Change { is_final_failure, ..self.about(Condition::Failing, run, position, covers) })
    }

    fn hang(&self, view: &View<'_>, rules: Rules) -> Option<Change> {
        let (position, run) = view.hung_run()?;
        let covers = view.last_time_until(view.at);

        let is_unreported = view.runs_after(self.position.unwrap_or_default()).any(|(at, _)| at == position);
        let is_reminder = self.position == Some(*position) && self.needs_reminder(covers, view, rules);
        (is_unreported || is_reminder).then(|| self.about(Condition::Hung, run, *position, covers))
    }

    fn about(&self, condition: Condition, run: &Run, position: Position, covers: PlannedInstant) -> Change {
        // The record has no room for long texts.
        let mut run = run.clone();
        run.stderr = None;
        run.error = run.error.as_deref().map(history::head);
        Change { condition, run: Some(run), since: self.since, position, covers, is_final_failure: false }
    }

    fn overdue(&self, view: &View<'_>, rules: Rules, grace: Duration) -> Option<Change> {
        let (job, status) = view.stored?;
        let allowed =
            if status.overdue_after > GRACE { status.overdue_after } else { status.overdue_after.min(grace) };
        let is_late = status.overdue > allowed;
        if !is_late || status.is_running {
            return None;
        }

        let since = status.due?;
        let missed = view.missed_times().filter(|_| job.history.waiting_time().is_none());

        // Under a fixed delay, the job has owed the run since that delay began. A new leader may add another.
        let spread = view.plan.and_then(|plan| plan.spread).unwrap_or_default();
        let first_owed = match view.when.and_then(|when| when.delay()) {
            Some(delay) => {
                let initial_delay = view.plan.and_then(|plan| plan.initial_delay).unwrap_or_default();
                earlier(since, delay.max(initial_delay).saturating_add(spread))
            }
            None => view.last_time_until(since),
        };
        let covers = view.last_time_until(earlier(view.at, allowed.saturating_add(spread))).max(first_owed);

        let is_new_doubt =
            |run: &Run| run.uncertain && self.covers < run.scheduled && run.scheduled <= covers;
        let is_news = match self.condition {
            Condition::Healthy => true,
            _ if missed.is_some_and(is_new_doubt) => true,
            // The last alert has promised that the run would still happen.
            Condition::Overdue | Condition::Hung if missed.is_some() && !self.is_lost => true,
            // A cancellation or a pause ends a spell of trouble without a success.
            _ => status.failures == 0 && first_owed > self.covers,
        };

        (is_news || self.needs_reminder(covers, view, rules)).then(|| Change {
            condition: Condition::Overdue,
            run: missed.cloned(),
            since,
            position: view.last_position(|_| true).max(self.position.unwrap_or_default()),
            covers,
            is_final_failure: false,
        })
    }

    /// It compares scheduled times, so that a daily job with a daily reminder never misses one by a second.
    fn needs_reminder(&self, time: PlannedInstant, view: &View<'_>, rules: Rules) -> bool {
        let Some(after) = rules.remind_after else { return false };
        let passed = between(self.covers, time);

        // One day in spring has 23 hours.
        let is_rare = || {
            view.when.and_then(|when| when.next_after(time)).is_some_and(|next| between(time, next) > HOUR)
        };
        let is_short_day = after >= HOUR * 24 && passed >= after - HOUR && is_rare();
        time > self.covers && (passed >= after || is_short_day)
    }

    /// The routes among these for which this change is no news, although it is for others.
    pub(super) fn knowing(
        &self,
        change: &Change,
        routes: &[Route],
        view: &View<'_>,
        rules: Rules,
    ) -> Vec<Route> {
        if change.condition != Condition::Failing || self.needs_reminder(change.covers, view, rules) {
            return Vec::new();
        }
        self.deliveries.knowing_of_failure(routes, change.is_final_failure)
    }

    /// Moves on to this change, which a summary or an alert of its own is about to report.
    pub(super) fn apply(&mut self, change: Change, is_summary: bool, now: PlannedInstant) {
        // A late run must not bring the next reminder forward.
        let continues = self.condition != Condition::Healthy && change.is_trouble();
        self.covers = if continues { self.covers.max(change.covers) } else { change.covers };

        self.has_failed = (continues && self.has_failed) || (change.is_final_failure && !is_summary);
        self.is_lost = change.is_lost();
        self.condition = change.condition;
        self.since = now;
        self.position = Some(change.position);
        self.deliveries.add(change, is_summary);
    }
}

#[cfg(test)]
mod tests;

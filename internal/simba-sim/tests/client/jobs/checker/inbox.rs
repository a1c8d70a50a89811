//! What one recipient has heard of a job, and when a node could have told it.

use std::ops::Deref;

use simba::schedule::{RunOutcome, ScheduleOptions};

use super::{
    COOLDOWN, Exemption, GRACE, LAG,
    evidence::{Alert, Attempt, Cause, Outcome, Span, TermEnd, View},
    millis,
    spans::Spans,
    timeline::Job,
};

/// How soon an alert follows its problem while everything works. A new process waits for its first check.
pub(super) const PROMPT_ALERT: u64 = 120_000;

/// How long a delivery takes at most.
pub(super) const MAX_DELIVERY: u64 = 10_000 + LAG;

/// A process leaves a job's alerts to another sender for a minute, and can take 25 s to look.
const WAIT_FOR_SENDER: u64 = 85_000 + LAG;

/// How soon a node checks a job again after a delivery has ended.
const NEXT_CHECK: u64 = 20_000 + MAX_DELIVERY;

/// A node reads the alert record of a quiet job at least this often.
pub(super) const LONGEST_CHECK_INTERVAL: u64 = 300_000;

/// The names of two counts.
pub(super) const DELIVERED_ALERTS: &str = "alerts that were delivered";
pub(super) const EXCUSED_ALERTS: &str = "alerts that were excused";

/// A job as one of its recipients sees it.
#[derive(Clone)]
pub(super) struct Inbox<'a> {
    job: &'a Job<'a>,
    pub(super) recipient: usize,
    pub(super) alerts: Vec<Alert>,
    pub(super) failed_deliveries: Vec<Span>,
    /// Whether an alert counts after its deadline, as long as it is about the same problem.
    pub(super) accepts_late_alerts: bool,
}

impl<'a> Deref for Inbox<'a> {
    type Target = Job<'a>;

    fn deref(&self) -> &Job<'a> {
        self.job
    }
}

impl Job<'_> {
    /// Those of its routes, and of anybody else who has got one of its alerts.
    pub(super) fn inboxes(&self) -> Vec<Inbox<'_>> {
        let mut recipients: Vec<_> = self.alerts.iter().map(|alert| alert.recipient).collect();
        recipients.extend(&self.recipients);
        recipients.sort_unstable();
        recipients.dedup();

        let inbox = |recipient| {
            let failed = self.failed_deliveries.iter().filter(|(to, _)| *to == recipient);
            Inbox {
                job: self,
                recipient,
                alerts: self.alerts.iter().filter(|alert| alert.recipient == recipient).cloned().collect(),
                failed_deliveries: failed.map(|(_, span)| span.clone()).collect(),
                accepts_late_alerts: false,
            }
        };
        recipients.into_iter().map(inbox).collect()
    }

    /// How late a run may be under each definition, unless it waits in a queue.
    pub(super) fn graces(&self) -> impl Iterator<Item = u64> {
        self.reigns.iter().map(|reign| reign.settings.options.overdue_after.map_or(GRACE, millis))
    }

    pub(super) fn longest_grace(&self) -> u64 {
        self.graces().fold(GRACE, u64::max)
    }

    /// The runs of all jobs that had such options, for example the same lock.
    pub(super) fn runs_with(
        &self,
        is_meant: impl Fn(&ScheduleOptions) -> bool + Copy,
    ) -> impl Iterator<Item = &Attempt> {
        self.world.jobs.iter().flat_map(move |job| {
            job.attempts.iter().filter(move |run| is_meant(&job.settings_of(run).options))
        })
    }
}

impl Inbox<'_> {
    pub(super) fn accepting_late_alerts(&self) -> Self {
        Self { accepts_late_alerts: true, ..self.clone() }
    }

    pub(super) fn retired_at(&self) -> u64 {
        self.retirements.last().copied().unwrap_or(0)
    }

    /// When the incident at this time began at the earliest.
    pub(super) fn last_recovery(&self, time: u64) -> u64 {
        let successes = self
            .attempts
            .iter()
            .filter(|run| run.outcome == Outcome::Succeeded && run.cause != Cause::Backfill);

        // A crash can lose a success, and an outage can hold it back. The earlier spell continues then.
        let lacks_result = |run: &Attempt| {
            let before = self.views_between(run.end, time).last();
            let nearest = before.into_iter().chain(self.views_between(time, u64::MAX).next());
            nearest
                .filter_map(|view| view.history.iter().find(|entry| entry.scheduled == run.scheduled))
                .any(|entry| matches!(entry.outcome, "interrupted" | "ended"))
        };
        let is_recorded = |run: &&Attempt| {
            (self.has_entry(run.scheduled, "succeeded") && !lacks_result(run))
                || self.views_between(run.end, time).any(|view| view.state == "ok")
        };
        successes.filter(|run| run.end < time).rfind(is_recorded).map_or(0, |run| run.end)
    }

    /// When the failure of the scheduled time just before this run was repaired. That ends a spell too.
    pub(super) fn repair_before(&self, run: &Attempt) -> Option<u64> {
        let time = self.times.iter().rfind(|time| time.at < run.scheduled)?.at;
        let failure = self.final_failures().find(|other| other.scheduled == time)?;
        let repair = self.repair_of(time)?;

        let is_between = self.given_up_at(failure) < repair.began && repair.at + self.skew < run.scheduled;
        let could_record = |by: &Attempt| {
            !self.health[by.node].unrecorded.touches(by.start, by.end + LAG)
                && !self.has_succeeded_too_late(by)
        };
        let is_recorded = repair.run.is_none_or(could_record) && !self.has_lost_write(time, run.start);
        (is_between && is_recorded).then_some(repair.began)
    }

    /// Whether this run has outlasted its term, and an alert or `on_outcome` has called it interrupted.
    fn has_succeeded_too_late(&self, run: &Attempt) -> bool {
        let names_it =
            |alert: &Alert| alert.kind == "failing" && alert.run == Some((run.token, run.scheduled));
        let mut reports = self.reports.iter().flatten();

        self.term_of(run).span.end <= run.end + LAG
            && (self.job.alerts.iter().any(names_it)
                || reports
                    .any(|report| report.is_about(run) && report.run.outcome == RunOutcome::Interrupted))
    }

    /// The views do not list a manual run, so only the alert of another route may show its success.
    pub(super) fn has_recovered_between(&self, from: u64, to: u64) -> bool {
        let is_announced = |run: &Attempt| {
            let mut recoveries = self.job.alerts.iter().filter(|alert| alert.kind == "recovered");
            recoveries.any(|alert| alert.at < to && alert.run == Some((run.token, run.scheduled)))
        };
        let mut triggered = self.attempts.iter().filter(|run| run.cause == Cause::Trigger && run.end > from);
        self.last_recovery(to) > from
            || triggered.any(|run| run.outcome == Outcome::Succeeded && is_announced(run))
    }

    /// Whether a success or a repair has ended the incident of this failure by that time.
    pub(super) fn is_made_up_for(&self, failure: &Attempt, by: u64) -> bool {
        let is_between = |at: u64| (failure.end..by).contains(&at);
        let mut triggered = self.attempts.iter().filter(|run| run.cause == Cause::Trigger);

        self.last_recovery(by) > failure.end
            || triggered.any(|run| run.outcome == Outcome::Succeeded && is_between(run.end))
            || self.repairs().any(|repair| repair.time >= failure.scheduled && is_between(repair.at))
    }

    /// When this node had the job in its file. A disabled one counts until any leader's host switches it off.
    fn known_on(&self, node: usize) -> Spans {
        let host = |node: usize| self.world.nodes[node].host;
        let has_led = |node| self.terms.iter().any(|term| host(term.node) == host(node));
        let off = self.loads.iter().find(|load| load.settings.is_none() && has_led(load.node));

        let first_load = self.loads.iter().find(|load| load.node == node).map_or(u64::MAX, |load| load.at);
        let end =
            self.world.nodes[node].life.end.min(self.world.end).min(off.map_or(u64::MAX, |load| load.at));
        self.enabled_on(node, self.world).and(&Spans::of(first_load..end))
    }

    /// When this node had the job, the store and a working route.
    pub(super) fn can_alert(&self, node: usize) -> Spans {
        let broken =
            Spans::prolonged(&self.world.nodes[node].mailer_faults, 0).and(&self.health[node].unrecorded);
        let down = self.world.recipient_faults.iter().filter(|(recipient, _)| *recipient == self.recipient);
        self.known_on(node).without(&broken).without(&down.map(|(_, span)| span.clone()).collect())
    }

    /// Whether any node had the time for an alert.
    pub(super) fn could_send_during(&self, span: &Span) -> bool {
        let could_send = |node| self.can_alert(node).within(span).first_stretch(0, PROMPT_ALERT).is_some();
        self.loads.iter().any(|load| could_send(load.node))
    }

    /// Whether the leaders could alert all the time, and no other node has tried in vain.
    pub(super) fn is_delivery_smooth(&self, since: u64, from: u64, to: u64) -> bool {
        let has_failed =
            self.failed_deliveries.iter().any(|failed| failed.start <= to && since <= failed.end);
        let is_sender_faulty = self.loads.iter().any(|load| {
            let alive = &self.world.nodes[load.node].life;
            self.health[load.node].disturbed.within(alive).touches(from - GRACE, to)
        });
        let mut leaders = self.reigns_between(from, to).map(|reign| reign.term.node).peekable();
        let is_led = leaders.peek().is_some();
        is_led
            && leaders.all(|node| self.can_alert(node).covers(from, to))
            && !has_failed
            && !is_sender_faulty
    }

    /// When the job's alerts were left to a node that had crashed while it sent one, or had stopped before
    /// the store knew of its delivery. Each process waits from its own first look, so that lasts until one of
    /// them has stayed for long enough.
    pub(super) fn waits_for_crashed_senders(&self) -> Spans {
        // A node stays the sender until it has recorded its delivery, or has noticed the loss of that write.
        let seems_sending = |node: usize, at: u64| {
            let is_lost =
                |end: u64| self.has_lost_write(end, end) && (end..end + LONGEST_CHECK_INTERVAL).contains(&at);
            let mut own = self.job.alerts.iter().filter(|alert| alert.node == node && alert.at < at);

            own.any(|alert| self.health[node].unrecorded.covers(alert.at + LAG, at) || is_lost(alert.at))
                || self.job.failed_deliveries.iter().any(|(_, span)| is_lost(span.end))
        };
        let was_sending = |node: usize, at: u64| {
            let is_recent = |alert: &Alert| alert.node == node && at < alert.at + LAG;
            // After a run, a node records that it sends before the delivery begins.
            let has_just_ended = |run: &Attempt| run.node == node && (at - LAG..at).contains(&run.end);

            self.job.alerts.iter().any(is_recent)
                || self.attempts.iter().any(has_just_ended)
                || self
                    .job
                    .failed_deliveries
                    .iter()
                    .any(|(_, span)| (span.start..span.end + LAG).contains(&at))
        };

        let mut waits = Vec::new();
        for load in &self.loads {
            let node = &self.world.nodes[load.node];
            let end = node.life.end;
            if seems_sending(load.node, end) || (node.has_crashed && was_sending(load.node, end)) {
                let watchers = self.loads.iter().map(|other| self.can_alert(other.node));
                let ends = watchers.filter_map(|watching| watching.first_stretch(end, WAIT_FOR_SENDER));
                waits.push(end..ends.min().unwrap_or(self.world.end));
            }
        }
        waits.into_iter().collect()
    }

    /// Whether another node has reported a problem while the sender of this recovery was frozen, and that
    /// sender has had no check with the store before it exited, or before the next recovery.
    pub(super) fn is_stale_for_good(&self, recovery: &Alert) -> bool {
        let sender = &self.world.nodes[recovery.node];
        let was_overtaken = sender.freezes.iter().any(|freeze| {
            let is_news =
                |alert: &Alert| alert.kind != "recovered" && (freeze.start..recovery.at).contains(&alert.at);
            (freeze.end..freeze.end + MAX_DELIVERY).contains(&recovery.at) && self.alerts.iter().any(is_news)
        });

        let next = self.of_kind("recovered").find(|next| next.at > recovery.at);
        let end = next.map_or(self.world.end, |next| next.at).min(sender.life.end);
        let chances = self.known_on(recovery.node).within(&(recovery.at..end));
        was_overtaken
            && chances.without(&self.health[recovery.node].unrecorded).first_stretch(0, NEXT_CHECK).is_none()
    }

    /// Whether this is the first alert after a summary that has reached only other routes of the job.
    pub(super) fn replaces_summary(&self, alert: &Alert) -> bool {
        let previous = self.alerts.iter().rfind(|other| other.at < alert.at).map_or(0, |other| other.at);
        self.job.alerts.iter().any(|summary| {
            summary.kind == "store_up" && (previous + MAX_DELIVERY..alert.at).contains(&summary.at)
        })
    }

    /// Whether an alert of these kinds belongs to the incident at this time, and came soon enough.
    pub(super) fn is_reported(&self, time: u64, kinds: &[&str]) -> bool {
        self.is_incident_reported(time, |alert| kinds.contains(&alert.kind.as_str()))
    }

    fn is_incident_reported(&self, time: u64, is_meant: impl Fn(&Alert) -> bool) -> bool {
        let began = self.last_recovery(time);
        self.is_reported_since(began, time, is_meant) || self.continues_former_incident(began, time)
    }

    /// If the store has lost the recovery, Simba takes the incident at this time for the one before.
    fn continues_former_incident(&self, recovery: u64, time: u64) -> bool {
        let (before, after) = self.alerts.split_at(self.alerts.partition_point(|alert| alert.at < time));
        let mut nearest = before.last().into_iter().chain(after.first());
        let is_continued =
            self.has_lost_write(recovery, recovery) && nearest.any(|alert| alert.kind != "recovered");
        self.is_excused(time, &[(Exemption::STORE_FORGOT, is_continued)])
    }

    pub(super) fn is_reported_since(&self, began: u64, time: u64, is_meant: impl Fn(&Alert) -> bool) -> bool {
        let mut alerts = self.alerts.iter().filter(|alert| alert.at >= began && is_meant(alert));
        let Some(first) = alerts.next() else { return false };

        let prompt = time + PROMPT_ALERT + self.skew;
        let exemptions = [
            (Exemption::DELAYED_ALERT, !self.is_delivery_smooth(began, time, prompt)),
            (Exemption::STORE_FORGOT, self.has_lost_write(began, prompt)),
        ];
        first.at <= prompt
            || self.is_excused(time, &exemptions)
            || (self.accepts_late_alerts && !self.has_recovered_between(time, first.at))
    }

    /// The same for a scheduled time that has not run. The failure of a manual run does not report that.
    pub(super) fn is_reported_late(&self, time: u64) -> bool {
        let is_meant = |alert: &Alert| match alert.kind.as_str() {
            "failing" => !self.is_about_manual_run(alert),
            kind => kind != "recovered",
        };
        self.is_incident_reported(time, is_meant)
    }

    /// What can make an alert about this span disappear, or come twice.
    pub(super) fn alert_exemptions(&self, from: u64, to: u64) -> [(Exemption, bool); 1] {
        [(Exemption::STORE_FORGOT, self.has_lost_write(from, to))]
    }

    pub(super) fn is_about_manual_run(&self, alert: &Alert) -> bool {
        // The term that abandons a time may also run it for `trigger --at`.
        if !alert.is_mild && alert.run.is_some_and(|(_, time)| self.has_entry(time, "abandoned")) {
            return false;
        }

        let mut earlier = self.attempts.iter().filter(|run| run.start <= alert.at);
        earlier.any(|run| run.cause != Cause::Schedule && alert.run == Some((run.token, run.scheduled)))
            && !self.scheduled().any(|run| alert.run == Some((run.token, run.scheduled)))
    }

    /// Whether the other nodes may not know of this alert. It may have been the last of three.
    pub(super) fn is_unrecorded(&self, alert: &Alert) -> bool {
        self.health[alert.node].unrecorded.touches(alert.at - 3 * MAX_DELIVERY, alert.at + 2 * MAX_DELIVERY)
    }

    /// Counts an exemption apart from those of the rules for runs, because excused alerts have a ceiling.
    pub(super) fn is_excused(&self, at: u64, exemptions: &[(Exemption, bool)]) -> bool {
        let is_excused = self.job.is_excused(at, exemptions);
        if is_excused {
            self.count(EXCUSED_ALERTS, at);
        }
        is_excused
    }

    /// The last attempts of the scheduled runs that did not succeed.
    pub(super) fn final_failures(&self) -> impl Iterator<Item = &Attempt> {
        self.scheduled().filter(|run| {
            let is_final = self.next_attempt(run).is_none() && !self.is_cancelled(run.scheduled);
            let is_recent = (self.retired_at()..self.world.calm_from).contains(&run.start);
            run.outcome != Outcome::Succeeded && is_final && is_recent
        })
    }

    /// When this attempt was known to be the last. A retry or a restart may have waited in vain.
    pub(super) fn given_up_at(&self, attempt: &Attempt) -> u64 {
        if attempt.outcome != Outcome::Stopped {
            return self.retry_wait(attempt).map_or(attempt.end, |wait| wait.end.max(attempt.end));
        }

        let is_over = |view: &&View| {
            let mut entries = view.history.iter().filter(|entry| entry.scheduled == attempt.scheduled);
            entries.next().is_some_and(|entry| entry.outcome != "running")
        };
        self.views_between(attempt.end, u64::MAX).find(is_over).map_or(attempt.end, |view| view.at)
    }

    /// If this attempt has stalled, when the next leader could report it: at the latest after the cooldown.
    pub(super) fn resumed_after_stall(&self, attempt: &Attempt) -> Option<u64> {
        let term = self.terms.iter().find(|term| term.token == attempt.token)?;
        let has_stalled = attempt.outcome == Outcome::Stopped && term.end == TermEnd::Stalled;
        let successor = self.terms.iter().find(|next| next.token > term.token)?;

        has_stalled.then_some(successor.span.start.min(term.span.end + self.world.lease + COOLDOWN))
    }
}

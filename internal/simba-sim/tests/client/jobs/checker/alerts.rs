//! Each of a job's routes hears of each spell of trouble.

use std::ops::Deref;

use simba::schedule::ScheduleOptions;

use super::{
    Exemption, GRACE, LAG, Verdict, ensure,
    evidence::{Alert, Attempt, Cause, Entry, Outcome, Span, View},
    millis,
    spans::Spans,
    timeline::Job,
};

/// How soon an alert follows its trouble while everything works. A new process waits for its first check.
const PROMPT_ALERT: u64 = 120_000;

/// How long a delivery takes at most.
pub(super) const LONGEST_DELIVERY: u64 = 10_000 + LAG;

/// A job as one of its recipients sees it.
pub(super) struct Inbox<'a> {
    job: &'a Job<'a>,
    pub(super) recipient: usize,
    pub(super) alerts: Vec<Alert>,
    pub(super) failed_deliveries: Vec<Span>,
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
    pub(super) fn retired_at(&self) -> u64 {
        self.retirements.last().copied().unwrap_or(0)
    }

    /// When the spell of trouble at this time began at the earliest.
    pub(super) fn last_recovery(&self, time: u64) -> u64 {
        let successes = self
            .attempts
            .iter()
            .filter(|run| run.outcome == Outcome::Succeeded && run.cause != Cause::Backfill);
        // A crash can lose a success, and then the earlier spell continues.
        let is_recorded = |run: &&Attempt| {
            self.has_entry(run.scheduled, "succeeded")
                || self.views_between(run.end, time).any(|view| view.state == "ok")
        };
        successes.filter(|run| run.end < time).rfind(is_recorded).map_or(0, |run| run.end)
    }

    /// When the failure of the scheduled time just before this run was repaired. That ends a spell too.
    fn repair_before(&self, run: &Attempt) -> Option<u64> {
        let time = self.times.iter().rfind(|time| time.at < run.scheduled)?.at;
        let failure = self.final_failures().find(|other| other.scheduled == time)?;
        let repair = self.repair_of(time)?;

        let is_between = self.given_up_at(failure) < repair.began && repair.at + self.skew < run.scheduled;
        let could_record = |by: &Attempt| !self.health[by.node].unrecorded.touches(by.start, by.end + LAG);
        let is_recorded = repair.run.is_none_or(could_record) && !self.has_lost_write(time, run.start);
        (is_between && is_recorded).then_some(repair.began)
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
    fn can_alert(&self, node: usize) -> Spans {
        let broken =
            Spans::prolonged(&self.world.nodes[node].mailer_faults, 0).and(&self.health[node].unrecorded);
        let down = self.world.recipient_faults.iter().filter(|(recipient, _)| *recipient == self.recipient);
        self.known_on(node).without(&broken).without(&down.map(|(_, span)| span.clone()).collect())
    }

    /// Whether any node had the time for an alert.
    fn could_send_during(&self, span: &Span) -> bool {
        let could_send = |node| self.can_alert(node).within(span).first_stretch(0, PROMPT_ALERT).is_some();
        self.loads.iter().any(|load| could_send(load.node))
    }

    /// Whether the leaders could alert all the time, and no other node has tried in vain.
    fn is_delivery_smooth(&self, since: u64, from: u64, to: u64) -> bool {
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

    /// Whether an alert of these kinds belongs to the spell of trouble at this time, and came soon enough.
    fn is_reported(&self, time: u64, kinds: &[&str]) -> bool {
        self.is_reported_since(self.last_recovery(time), time, kinds)
    }

    fn is_reported_since(&self, began: u64, time: u64, kinds: &[&str]) -> bool {
        let is_meant = |alert: &&Alert| {
            kinds.contains(&alert.kind.as_str()) && !(kinds == ["failing"] && self.is_about_manual_run(alert))
        };
        let mut alerts = self.alerts.iter().filter(|alert| alert.at >= began).filter(is_meant);
        let Some(first) = alerts.next() else { return false };

        let prompt = time + PROMPT_ALERT + self.skew;
        let exemptions = [
            (Exemption::DELAYED_ALERT, !self.is_delivery_smooth(began, time, prompt)),
            (Exemption::STORE_FORGOT, self.has_lost_write(began, prompt)),
        ];
        first.at <= prompt || self.is_excused(time, &exemptions)
    }

    /// What can make an alert about this span disappear, or come twice.
    pub(super) fn alert_exemptions(&self, from: u64, to: u64) -> [(Exemption, bool); 1] {
        [(Exemption::STORE_FORGOT, self.has_lost_write(from, to))]
    }

    fn is_about_manual_run(&self, alert: &Alert) -> bool {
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
        self.health[alert.node]
            .unrecorded
            .touches(alert.at - 3 * LONGEST_DELIVERY, alert.at + 2 * LONGEST_DELIVERY)
    }

    /// Whether the other nodes may not know of the recovery that precedes a failure. It was sent for the last
    /// success, or for an earlier one, if its node could record nothing in between.
    fn is_recovery_unknown(&self, succeeded_at: u64, failed_at: u64) -> bool {
        let is_latest = |alert: &&Alert| {
            alert.at >= succeeded_at || self.health[alert.node].unrecorded.covers(alert.at, succeeded_at)
        };
        let recovery = self.alerts.iter().filter(|alert| alert.kind == "recovered").find(is_latest);
        recovery.is_some_and(|alert| alert.at < failed_at && self.is_unrecorded(alert))
    }

    /// When the queue for the job's lock last moved, before it first stalled for a minute.
    fn queue_moved_until(&self, from: u64) -> u64 {
        let reign = self.reigns_between(from, from).last();
        let Some(lock) = reign.and_then(|reign| reign.settings.options.lock.as_ref()) else { return from };

        let ahead = self.runs_with(|other| other.lock.as_ref() == Some(lock));
        let mut ends: Vec<_> = ahead.map(|run| run.end).collect();
        ends.sort_unstable();

        ends.into_iter()
            .fold(from, |moved, end| if (moved..moved + GRACE).contains(&end) { end } else { moved })
    }

    /// The last attempts of the scheduled runs that did not succeed.
    fn final_failures(&self) -> impl Iterator<Item = &Attempt> {
        self.scheduled().filter(|run| {
            let is_final = self.next_attempt(run).is_none() && !self.is_cancelled(run.scheduled);
            let is_recent = (self.retired_at()..self.world.calm_from).contains(&run.start);
            run.outcome != Outcome::Succeeded && is_final && is_recent
        })
    }

    /// When this attempt was known to be the last. A retry or a restart may have waited in vain.
    fn given_up_at(&self, attempt: &Attempt) -> u64 {
        if attempt.outcome != Outcome::Stopped {
            return self.retry_wait(attempt).map_or(attempt.end, |wait| wait.end.max(attempt.end));
        }

        let is_over = |view: &&View| {
            let mut entries = view.history.iter().filter(|entry| entry.scheduled == attempt.scheduled);
            entries.next().is_some_and(|entry| entry.outcome != "running")
        };
        self.views_between(attempt.end, u64::MAX).find(is_over).map_or(attempt.end, |view| view.at)
    }
}

const TROUBLE: &[&str] = &["failing", "overdue", "hung", "store_up"];

/// Neither an alert that the run is late, nor one about a manual run, reports its failure.
pub(super) fn failures_are_delivered(job: &Inbox<'_>) -> Verdict {
    for attempt in job.final_failures() {
        let at = job.given_up_at(attempt);
        let began = job.last_recovery(attempt.end).max(job.repair_before(attempt).unwrap_or(0));

        // A first interruption needs no alert while a restart is to be expected.
        let may_restart = job.reigns_between(attempt.start, u64::MAX).any(|reign| reign.settings.restarts());
        let is_interrupted = attempt.outcome == Outcome::Stopped || job.retry_deadline(attempt).is_some();
        let is_news = |alert: &Alert| match alert.kind.as_str() {
            "failing" => alert.at >= began,
            "recovered" => false,
            _ => alert.at >= attempt.end,
        };
        if may_restart
            && is_interrupted
            && (job.alerts.iter().any(is_news) || job.repair_of(attempt.scheduled).is_some())
        {
            continue;
        }

        let is_in_summary =
            job.alerts.iter().any(|alert| alert.kind == "store_up" && alert.at >= attempt.end);
        if is_in_summary || job.is_reported_since(began, at, &["failing"]) {
            continue;
        }

        // Only its node knew of the run, and the job has recovered since.
        let is_listed = job
            .views
            .last()
            .is_some_and(|view| view.history.iter().any(|entry| entry.scheduled == attempt.scheduled));
        let is_unrecorded = job.health[attempt.node].unrecorded.touches(attempt.start, attempt.end)
            && (!job.entries.iter().any(|entry| entry.scheduled == attempt.scheduled) || !is_listed);
        let is_new_spell =
            |alert: &Alert| alert.kind != "recovered" && job.has_recovered_between(attempt.end, alert.at);
        let is_superseded = job.failed_deliveries.iter().any(|failed| failed.end >= began)
            && job.alerts.iter().any(is_new_spell);

        let exemptions = [
            (Exemption::UNRECORDED, is_unrecorded),
            (Exemption::SUPERSEDED, is_superseded),
            (Exemption::UNRECORDED_ALERT, job.is_recovery_unknown(began, at)),
        ];
        ensure!(
            job.is_excused(at, &exemptions)
                || job.is_excused(at, &job.alert_exemptions(began, at + PROMPT_ALERT)),
            "no alert follows {attempt:?}"
        );
    }
    Ok(())
}

pub(super) fn shown_trouble_is_delivered(job: &Inbox<'_>) -> Verdict {
    let is_trouble = |view: &View| matches!(view.state, "overdue" | "failing") && !view.is_running;

    for spell in job.views.split(|view| !is_trouble(view)) {
        let [first, .., last] = spell else { continue };
        let has_run = job.attempts.iter().any(|attempt| (first.at..last.at).contains(&attempt.start));
        let late_from = first.at + job.own_delays() + job.skew;
        if last.at < late_from + PROMPT_ALERT || has_run || job.is_reported(late_from, TROUBLE) {
            continue;
        }

        // A job that has caught up needs no alert from nodes that could not send one in time.
        let has_sender = job.could_send_during(&(late_from..last.at));
        let stalled_from = job.queue_moved_until(first.at) + job.own_delays() + job.skew;
        let is_queued = spell.iter().all(shows_pending_restart)
            && (last.at < stalled_from + PROMPT_ALERT || job.is_reported(stalled_from, TROUBLE));

        let exemptions = [
            (Exemption::NO_SENDER, !has_sender),
            (Exemption::CANCELLED_RESTART, spell.iter().all(shows_cancelled_restart)),
            (Exemption::QUEUED_RESTART, is_queued),
        ];
        ensure!(
            job.is_excused(first.at, &exemptions)
                || job.is_excused(first.at, &job.alert_exemptions(first.at - GRACE, last.at)),
            "no alert, although the job is {} from {} to {}",
            first.state,
            first.at,
            last.at
        );
    }
    Ok(())
}

/// Any node that knows a job reports that nobody runs it, even one that has it disabled.
pub(super) fn jobs_without_a_leader_are_reported(job: &Inbox<'_>) -> Verdict {
    let is_unserved =
        |view: &View| view.state == "no_leader" && view.owed.last().is_some_and(|(_, is_final)| !is_final);

    for spell in job.views.split(|view| !is_unserved(view)) {
        let [first, .., last] = spell else { continue };
        let late_from = first.at + job.longest_grace() + job.own_delays() + job.skew;
        let has_run = job.attempts.iter().any(|attempt| (first.at..last.at).contains(&attempt.start));
        if last.at < late_from + PROMPT_ALERT || has_run || job.is_reported(late_from, TROUBLE) {
            continue;
        }

        let has_sender = job.could_send_during(&(late_from..last.at));
        ensure!(
            job.is_excused(first.at, &[(Exemption::NO_SENDER, !has_sender)])
                || job.is_excused(first.at, &job.alert_exemptions(first.at - GRACE, last.at)),
            "no alert, although nobody has run the job from {} to {}",
            first.at,
            last.at
        );
    }
    Ok(())
}

/// Newest first.
fn runs_since_success(view: &View) -> Vec<&Entry> {
    let runs = view.history.iter().filter(|entry| !matches!(entry.outcome, "missed" | "paused"));
    runs.take_while(|entry| entry.outcome != "succeeded").collect()
}

/// Whether the job is failing only because of one interruption, whose restart is still to come.
fn shows_pending_restart(view: &View) -> bool {
    let [only] = runs_since_success(view)[..] else { return false };
    view.state == "failing" && only.outcome == "interrupted" && view.owed.contains(&(only.scheduled, false))
}

/// Whether the job is failing only because of one interruption, whose restart was cancelled.
fn shows_cancelled_restart(view: &View) -> bool {
    let since_success = runs_since_success(view);
    let Some((first, restarts)) = since_success.split_last() else { return false };

    // A retry of the restart has an entry of its own.
    let is_restart = |entry: &&Entry| entry.scheduled == first.scheduled && entry.outcome != "interrupted";
    view.state == "failing"
        && first.outcome == "interrupted"
        && restarts.first().is_some_and(|last| last.outcome == "cancelled")
        && restarts.iter().all(is_restart)
}

/// A leader that finds an overdue time missed says so before the next run can hide it.
pub(super) fn missed_times_are_delivered(job: &Inbox<'_>) -> Verdict {
    for views in job.views.windows(2) {
        let [before, view] = views else { continue };
        let Some(missed) = view.history.first().filter(|entry| entry.outcome == "missed") else { continue };

        // What an earlier leader has recorded is left to the periodic check, which has its own rule.
        let is_same = |entry: &Entry| (entry.scheduled, entry.count) == (missed.scheduled, missed.count);
        let overdue_from = missed.scheduled + GRACE + job.own_delays() + job.skew;
        let is_found_late =
            before.state == "no_leader" && view.state == "overdue" && overdue_from < before.at;
        if before.history.first().is_some_and(is_same) || !is_found_late {
            continue;
        }

        let runs_at_once =
            job.attempts.iter().any(|run| (before.at - LAG..view.at + LAG).contains(&run.start));
        if runs_at_once
            || job.is_paused_between(missed.scheduled, view.at + LAG)
            || job.is_reported(view.at, TROUBLE)
        {
            continue;
        }

        let mut finders = job.reigns_between(before.at, view.at);
        let has_sender = finders.all(|reign| {
            job.can_alert(reign.term.node).covers(reign.span.start.max(before.at), view.at + LONGEST_DELIVERY)
        });
        ensure!(
            job.is_excused(
                view.at,
                &[
                    (Exemption::NO_SENDER, !has_sender),
                    (Exemption::NEW_TIMES, job.has_new_expression(before.at, view.at))
                ]
            ) || job.is_excused(view.at, &job.alert_exemptions(missed.scheduled, view.at)),
            "no alert, although {missed:?} is overdue at {}",
            view.at
        );
    }
    Ok(())
}

/// Otherwise an incident stays open for a job that works.
pub(super) fn recoveries_are_delivered(job: &Inbox<'_>) -> Verdict {
    let own_alerts = job.alerts.iter().filter(|alert| alert.kind != "store_up");
    let Some(last) = own_alerts.clone().next_back() else { return Ok(()) };

    // Each node checks the job within five minutes of the calm. A job that is still owed a run has had no
    // recovery.
    let is_in_time = |run: &&Attempt| (last.at..job.world.end - 2 * GRACE).contains(&run.start);
    let success = job.scheduled().filter(is_in_time).rfind(|run| run.outcome == Outcome::Succeeded);
    let is_checked = job.world.end > job.world.calm_from + 5 * GRACE;
    let Some(success) = success.filter(|run| job.has_entry(run.scheduled, "succeeded")) else {
        return Ok(());
    };
    let has_failed_since = job
        .attempts
        .iter()
        .any(|run| run.start > success.start && run.outcome != Outcome::Succeeded && run.end != u64::MAX);
    if last.kind == "recovered" || !is_checked || has_failed_since {
        return Ok(());
    }

    let mut last_two = own_alerts.rev().take(2);
    let exemptions = [
        (Exemption::UNRECORDED_ALERT, last_two.any(|alert| job.is_unrecorded(alert))),
        (Exemption::RETIRED, last.at <= job.retired_at() + LONGEST_DELIVERY),
    ];
    ensure!(
        job.is_excused(last.at, &exemptions)
            || job.is_excused(last.at, &job.alert_exemptions(last.at - LONGEST_DELIVERY, success.end + LAG)),
        "no recovery follows {last:?}"
    );
    Ok(())
}

pub(super) fn reminders_come(job: &Inbox<'_>) -> Verdict {
    for attempt in job.final_failures().filter(|run| run.has_failed() && job.retry_deadline(run).is_none()) {
        let Some(last) = job.alerts.iter().rfind(|alert| alert.at < attempt.end) else { continue };
        let prompt = attempt.end + PROMPT_ALERT;

        // Whichever node looks first decides, so all of them must want the reminder.
        let mut wishes =
            job.loads.iter().filter(|load| load.at < prompt).filter_map(|load| load.settings.as_ref());
        let is_due = |after| attempt.scheduled >= last.at + millis(after) + job.skew;
        if !wishes.all(|settings| settings.remind_after.is_some_and(is_due)) {
            continue;
        }

        let is_reminded = job
            .alerts
            .iter()
            .any(|alert| (attempt.end..prompt).contains(&alert.at) && alert.kind != "recovered");
        let is_delayed = !job.is_delivery_smooth(last.at, attempt.end, prompt);
        ensure!(
            is_reminded
                || job.is_excused(attempt.end, &[(Exemption::DELAYED_ALERT, is_delayed)])
                || job.is_excused(attempt.end, &job.alert_exemptions(last.at, prompt)),
            "no reminder follows {attempt:?}"
        );
    }
    Ok(())
}

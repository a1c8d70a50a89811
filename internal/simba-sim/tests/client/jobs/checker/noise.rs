//! An alert is true, comes only once, and its advice is safe.

use simba::schedule::RunOutcome;

use super::{
    Exemption, GRACE, LAG, Skip, Verdict, ensure,
    evidence::{Alert, Attempt, Outcome},
    inbox::{Inbox, MAX_DELIVERY},
    progress::is_abandoned_without_record,
};

impl Inbox<'_> {
    pub(super) fn of_kind(&self, kind: &str) -> impl Iterator<Item = &Alert> {
        self.alerts.iter().filter(move |alert| alert.kind == kind)
    }

    /// Why the records may have looked worse in this span than the job was. A standby's clock excuses nothing
    /// while the job has a leader that works.
    pub(super) fn illusions(&self, from: u64, to: u64) -> [(Exemption, bool); 4] {
        let is_wrong = |node: usize| self.world.nodes[node].clock.iter().any(|(_, ahead)| *ahead != 0);

        // After lost replies, a term is older in the store than on its node, and misleads a standby.
        let is_led = self.terms.iter().any(|term| {
            let began = term.span.start;
            began + LAG <= from
                && to <= term.span.end
                && !self.health[term.node].disturbed.touches(began, began)
        });
        let has_wrong_clock = self.reigns_between(0, to).any(|reign| is_wrong(reign.term.node)) || !is_led;

        // A summary names a job that is only seconds late. If it does not arrive, the job says so itself.
        let is_disturbed = |node: usize| self.health[node].disturbed.touches(from - GRACE, to);
        let is_cut_short = self.has_failed_delivery(from, to)
            || self.loads.iter().any(|load| self.health[load.node].unrecorded.touches(from, to));
        let has_failed_summary = is_cut_short && self.loads.iter().any(|load| is_disturbed(load.node));
        [
            (Exemption::UNRECORDED, self.has_faulty_leader(from, to)),
            (Exemption::STORE_FORGOT, self.has_lost_write(from - GRACE, to)),
            (Exemption::CLOCK_WAS_WRONG, self.skew > 0 && has_wrong_clock),
            (Exemption::AFTER_OUTAGE, has_failed_summary),
        ]
    }

    pub(super) fn has_failed_delivery(&self, from: u64, to: u64) -> bool {
        self.failed_deliveries.iter().any(|failed| failed.start <= to && from <= failed.end)
    }

    /// Whether the job has recovered between the runs of two alerts, and a fault has held that news back.
    fn lacks_recovery_between(&self, first: &Alert, second: &Alert) -> bool {
        let run_of = |alert: &Alert| {
            // The term that abandons a run has made no attempt.
            let (token, time) = alert.run?;
            self.attempts
                .iter()
                .rfind(|run| run.start < alert.at && run.token <= token && run.scheduled == time)
        };
        let Some((before, after)) = run_of(first).zip(run_of(second)) else { return false };

        let has_lost_sender = self.scheduled().any(|run| {
            let node = &self.world.nodes[run.node];
            let is_between =
                run.outcome == Outcome::Succeeded && (before.end..after.start).contains(&run.end);
            let delivery = run.end..run.end + MAX_DELIVERY;
            let has_stalled = node.freezes.iter().any(|freeze| delivery.contains(&freeze.start));
            is_between && (has_stalled || (node.has_crashed && node.life.end < delivery.end))
        });

        let mut failures = self.failed_deliveries.iter().filter(|failed| failed.start <= first.at);
        has_lost_sender
            || failures.any(|failed| self.has_recovered_between(before.end, after.start.min(failed.end)))
    }

    /// Whether two failures need an alert each: one is of a manual run, a repair has ended the first spell,
    /// or the first was only a node that lacked the program, which leaves no entry in the history.
    fn is_other_problem(&self, first: &Alert, second: &Alert) -> bool {
        let Some(((_, earlier), (_, later))) = first.run.zip(second.run) else {
            return second.is_mild || self.repairs().any(|repair| repair.began < second.at);
        };

        let is_repair = self.triggers.iter().any(|trigger| trigger.time == Some(later)) && second.is_mild;
        let was_repaired = self.repairs().any(|repair| repair.time >= earlier && repair.began < second.at);
        let was_no_run = self.could_not_start(first)
            && self.entries.iter().all(|entry| entry.scheduled != earlier || entry.outcome == "paused");
        is_repair || was_no_run || first.is_manual != second.is_manual || (was_repaired && earlier < later)
    }

    /// Whether the store has lost how the run of this alert has ended.
    fn names_lost_result(&self, alert: &Alert) -> bool {
        self.attempts.iter().any(|run| {
            alert.run == Some((run.token, run.scheduled)) && self.has_lost_write(run.end, run.end + LAG)
        })
    }

    /// Whether the term that this alert names has lacked the program.
    fn could_not_start(&self, alert: &Alert) -> bool {
        let mut terms =
            self.terms.iter().filter(|term| alert.run.is_some_and(|(token, _)| token == term.token));
        terms.any(|term| {
            let mut missing = self.world.nodes[term.node].missing_programs.iter();
            missing.any(|span| span.start <= term.span.end.min(alert.at) && term.span.start <= span.end)
        })
    }

    /// Whether this alert may be a late copy, whose advice is much younger than its news.
    fn may_be_late(&self, from: u64, alert: &Alert) -> bool {
        let has_crashed = |node: usize| self.health[node].unrecorded.touches(from, alert.at);
        self.has_failed_delivery(from, alert.at) || self.loads.iter().any(|load| has_crashed(load.node))
    }
}

/// Each copy of an alert after the first needs a crash or a lost write of its own.
pub(super) fn each_duplicate_has_a_fault(job: &Inbox<'_>) -> Verdict {
    for alert in job.alerts.iter().filter(|alert| alert.identity.is_some()) {
        // After a recovery, the job may be overdue again for the next of the times that the alert covered.
        let is_earlier_spell = |other: &Alert| {
            other.since < alert.since
                && job.of_kind("recovered").any(|recovery| (other.at..alert.at).contains(&recovery.at))
        };
        let is_copy =
            |copy: &&Alert| copy.identity == alert.identity && copy.at <= alert.at && !is_earlier_spell(copy);

        let copies: Vec<_> = job.alerts.iter().filter(is_copy).collect();
        let [first, _, ..] = copies[..] else { continue };

        let unrecorded = copies.iter().filter(|copy| job.is_unrecorded(copy)).count();
        let lost =
            job.lost_writes.iter().filter(|lost| lost.start <= alert.at && first.at - GRACE <= lost.end);

        let exemptions = [
            (Exemption::UNRECORDED_ALERT, copies.len() - 1 <= unrecorded),
            (Exemption::STORE_FORGOT, copies.len() - 1 <= unrecorded + lost.count()),
        ];
        ensure!(job.is_excused(alert.at, &exemptions), "{alert:?} comes {} times", copies.len());
    }
    Ok(())
}

pub(super) fn overdue_runs_are_late(job: &Inbox<'_>) -> Verdict {
    let grace = job.graces().fold(GRACE, u64::min);

    for alert in job.of_kind("overdue") {
        let Some(due) = alert.since else { continue };
        let is_on_time = job.scheduled().any(|run| {
            run.outcome == Outcome::Succeeded && run.scheduled == due && run.start + LAG < due + grace
        });

        let is_late = alert.at + job.world.precision >= due + grace && !is_on_time;
        ensure!(
            is_late || job.is_excused(alert.at, &job.illusions(due.min(alert.at - MAX_DELIVERY), alert.at)),
            "{alert:?} is about a run that was not late"
        );
    }
    Ok(())
}

/// A run is not overdue within a minute of the end of a run that it has waited for.
pub(super) fn moving_queues_are_quiet(job: &Inbox<'_>) -> Verdict {
    for alert in job.of_kind("overdue") {
        let Some((since, is_for_lock)) = alert.wait else { continue };
        let Some(reign) = job.reigns_between(alert.at, alert.at).last() else { continue };
        let options = &reign.settings.options;
        let node = reign.term.node;

        // A run that needs both a lock and a place changes between two lines.
        let has_one_line =
            if is_for_lock { job.world.nodes[node].limits.is_empty() } else { options.lock.is_none() };
        if options.overdue_after.is_some() {
            continue;
        }

        let recently =
            (alert.at - GRACE + LAG).max(since + LAG)..alert.at - MAX_DELIVERY - job.world.renew - LAG;
        let has_moved = job
            .runs_with(|other| !is_for_lock || other.lock == options.lock)
            .any(|run| run.node == node && run.outcome != Outcome::Stopped && recently.contains(&run.end));

        ensure!(
            !has_moved
                || job.skips(Skip::TWO_QUEUES, !has_one_line)
                || job.is_excused(alert.at, &job.illusions(since.min(alert.at), alert.at))
                || job.is_excused(
                    alert.at,
                    &[(Exemption::DELAYED_ALERT, job.may_be_late(alert.since.unwrap_or(0), alert))]
                ),
            "{alert:?} is about a queue that moves"
        );
    }
    Ok(())
}

/// A job whose last time came long before an outage, and was not interrupted, has not suffered from it.
pub(super) fn summaries_name_affected_jobs(job: &Inbox<'_>) -> Verdict {
    for alert in job.of_kind("store_up") {
        let Some(began) = alert.since else { continue };

        // A summary says only how long the outage has lasted, and slow reads can delay it.
        let earlier = job.world.nodes[alert.node].alerts.iter().rev().filter(|other| other.at < began);
        let beginnings = earlier.take_while(|other| other.kind == "store_down");
        let began = beginnings.last().map_or(began, |first| first.at);
        let from = began - 2 * GRACE - job.own_delays() - 2 * job.skew;

        let was_due = job
            .reigns
            .iter()
            .any(|reign| reign.settings.next_after(from).is_none_or(|time| time <= alert.at + job.skew));
        let was_interrupted = job.entries.iter().any(|entry| entry.outcome == "interrupted")
            || job.attempts.iter().any(|run| run.outcome == Outcome::Stopped || run.end >= from);
        ensure!(
            was_due || was_interrupted || job.is_paused_between(from, alert.at),
            "{alert:?} names an unaffected job"
        );
    }
    Ok(())
}

/// An incident has one alert about its final failures, and one about its end.
pub(super) fn alerts_have_a_reason(job: &Inbox<'_>) -> Verdict {
    for (index, alert) in job.alerts.iter().enumerate() {
        ensure!(job.recipients.contains(&alert.recipient), "{alert:?} has reached another team");

        let previous = job.alerts[..index].last();
        let since = previous.map_or(0, |previous| previous.at - MAX_DELIVERY);
        let previous_kind = previous.map_or("recovered", |previous| &previous.kind);

        let mut settings = job.loads.iter().filter_map(|load| load.settings.as_ref());
        let may_remind = settings.any(|settings| settings.options.remind_after.is_some());
        let is_graver = previous.is_some_and(|previous| previous.is_mild) && !alert.is_mild;
        let is_news = is_graver || previous.is_some_and(|previous| job.is_other_problem(previous, alert));
        let is_repeated = previous_kind == alert.kind
            && (alert.kind == "recovered" || (alert.kind == "failing" && !may_remind && !is_news));

        // The alert between them may have reached nobody.
        let has_failed_delivery = job.has_failed_delivery(since, alert.at);
        let exemptions = [
            (
                Exemption::UNRECORDED_ALERT,
                job.is_unrecorded(alert) || previous.is_some_and(|previous| job.is_unrecorded(previous)),
            ),
            (Exemption::DELAYED_ALERT, has_failed_delivery),
            (
                Exemption::SUPERSEDED,
                previous.is_some_and(|previous| job.lacks_recovery_between(previous, alert)),
            ),
            (Exemption::AFTER_OUTAGE, previous.is_some_and(|previous| job.replaces_summary(previous))),
            (Exemption::STORE_FORGOT, previous.is_some_and(|previous| job.names_lost_result(previous))),
            (Exemption::RETIRED, since <= job.retired_at() && job.retired_at() > 0),
        ];
        ensure!(
            !is_repeated
                || job.is_excused(alert.at, &exemptions)
                || job.is_excused(alert.at, &job.alert_exemptions(since, alert.at)),
            "{alert:?} repeats the last alert"
        );
    }
    Ok(())
}

/// The very run that an alert names has failed.
pub(super) fn failures_are_true(job: &Inbox<'_>) -> Verdict {
    for alert in job.of_kind("failing") {
        // The ledger has only the second of a manual run.
        let is_its_time = |time: u64| alert.run.is_none_or(|(_, named)| named / 1_000 == time / 1_000);
        let is_its_term = |token: u64| alert.run.is_none_or(|(named, _)| named == token);
        let mut terms = job.terms.iter().filter(|term| is_its_term(term.token));

        let has_failed = job.attempts.iter().any(|run| {
            is_its_time(run.scheduled)
                && is_its_term(run.token)
                && run.start <= alert.at
                && run.outcome != Outcome::Succeeded
        });
        let is_abandoned = alert.run.is_some_and(|(_, time)| job.has_entry(time, "abandoned"));
        if has_failed || is_abandoned || job.could_not_start(alert) {
            continue;
        }

        // A run is interrupted if its term ends between its claim and the record of its end.
        let is_cut_off = terms.any(|term| {
            let run = job.attempts.iter().rfind(|run| run.token == term.token && is_its_time(run.scheduled));
            let is_unrecorded = |run: &Attempt| {
                term.span.end <= run.end + LAG
                    || job.health[term.node].unrecorded.touches(run.end, run.end + LAG)
            };
            term.span.end <= alert.at && run.is_none_or(is_unrecorded)
        });

        // The term that abandons a run has made no attempt, and its entry may never reach the history.
        let names_abandonment = job.reports.iter().flatten().any(|report| {
            report.run.outcome == RunOutcome::Abandoned
                && alert.run == Some((report.run.token.get(), report.run.scheduled.as_millis()))
        });
        let last = job.scheduled().rfind(|run| is_its_time(run.scheduled) && run.start <= alert.at);
        let lacks_entry =
            names_abandonment && last.is_some_and(|run| is_abandoned_without_record(job, run, alert.at));

        // When the store has lost a failure, a later leader restores it under its own token.
        let is_restored = last.is_some_and(|run| {
            run.has_failed()
                && alert.run.is_some_and(|(token, _)| run.token < token)
                && job.has_lost_write(run.end, run.end + LAG)
        });

        let exemptions = [
            (Exemption::UNRECORDED, is_cut_off),
            (Exemption::UNRECORDED_ABANDONMENT, lacks_entry),
            (Exemption::STORE_FORGOT, is_restored),
        ];
        let began = job.terms.iter().find(|term| is_its_term(term.token)).map_or(0, |term| term.span.start);
        ensure!(
            job.is_excused(alert.at, &exemptions)
                || job.is_excused(alert.at, &job.alert_exemptions(began, alert.at)),
            "the run of {alert:?} has not failed"
        );
    }
    Ok(())
}

/// Once the restart of an interrupted run has succeeded, no alert calls that run a failure.
pub(super) fn restarted_runs_are_quiet(job: &Inbox<'_>) -> Verdict {
    for alert in job.of_kind("failing") {
        let Some((token, time)) = alert.run.filter(|_| !job.is_about_manual_run(alert)) else { continue };
        let is_restart = |run: &&Attempt| run.scheduled == time && run.token > token;
        let Some(restart) = job.scheduled().find(|run| is_restart(run) && run.outcome == Outcome::Succeeded)
        else {
            continue;
        };

        // A second interruption alerts, and that alert may wait for a check or for a broken route.
        let is_first = job.scheduled().all(|run| run.scheduled != time || run.token >= token);
        let is_unrecorded = job.health[restart.node].unrecorded.touches(restart.start, restart.end + LAG);
        let exemptions = [
            (Exemption::UNRECORDED, is_unrecorded),
            (Exemption::DELAYED_ALERT, job.may_be_late(time.min(restart.start), alert)),
            (Exemption::STORE_FORGOT, job.has_lost_write(time.min(restart.start), alert.at)),
        ];
        ensure!(
            !is_first || alert.at < restart.end + GRACE || job.is_excused(alert.at, &exemptions),
            "{alert:?} comes long after {restart:?}"
        );
    }
    Ok(())
}

/// Simba never runs a time that an alert has offered to trigger.
pub(super) fn advice_is_safe(job: &Inbox<'_>) -> Verdict {
    for alert in &job.alerts {
        let Some((time, says_to_check)) = alert.offer else { continue };

        for run in job.scheduled().filter(|run| run.scheduled == time) {
            let exemptions = [
                (Exemption::STORE_FORGOT, job.has_lost_write(time - job.skew, run.start.max(alert.at))),
                (Exemption::CLOCK_WAS_WRONG, job.clock_of(run.node, alert.at) < time),
                job.has_come_again(run),
            ];
            ensure!(
                (run.start < alert.at && says_to_check) || job.is_excused(alert.at, &exemptions),
                "{alert:?} repeats {run:?}"
            );
        }
    }
    Ok(())
}

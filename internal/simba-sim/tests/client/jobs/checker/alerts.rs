//! An alert is written with its cause, and reaches each route.

use simba::schedule::{Calendar, RunOutcome};
use simba_core::job::{Alert, AlertKind, Kind, Reason};

use super::{
    Case, Change, Exception, GRACE, LAG, Outcome, Span, Verdict, Write, ensure, listed, millis, times_of,
};

/// A node checks each job at least this often.
const CHECK_INTERVAL: u64 = 300_000;
const MAX_DELIVERY: u64 = 10_000;
/// The longest outage that needs no alert, once a renewal has failed.
const MAX_UNREPORTED: u64 = 20_000;

const fn name_of(kind: AlertKind) -> &'static str {
    match kind {
        AlertKind::Failing => "failing",
        AlertKind::Overdue => "overdue",
        AlertKind::Hung => "hung",
        AlertKind::Recovered => "recovered",
    }
}

fn added(write: &Write) -> impl Iterator<Item = &Alert> {
    let known = write.old.as_ref().map_or(0, |old| old.outbox.latest);
    write.new.outbox.alerts.iter().filter(move |alert| alert.number > known)
}

pub(super) fn failures_have_alerts(case: &Case<'_>) -> Verdict {
    for Change { write, old, new } in case.changes() {
        let is_failure = |reason| {
            matches!(reason, Reason::Failed | Reason::TimedOut | Reason::Interrupted | Reason::Abandoned)
        };
        let owed = times_of(&old.owed);
        let has_failed =
            listed(&new.owed).iter().any(|(time, debt)| is_failure(debt.reason) && !owed.contains(time));
        let was_failing = old.outbox.trouble().is_some() && old.health.failed.is_some();
        ensure!(
            !has_failed || was_failing || added(write).any(|alert| alert.kind == AlertKind::Failing),
            "the failure of {write} has no alert"
        );

        let has_failed_repair = old.run.as_ref().is_some_and(|run| run.kind == Kind::Repair && !run.is_moot)
            && new.run.is_none()
            && new
                .log
                .0
                .iter()
                .find(|entry| entry.kind == Kind::Repair)
                .is_some_and(|entry| entry.outcome.is_failure());
        ensure!(
            !has_failed_repair || added(write).next().is_some(),
            "the failed repair of {write} has no alert"
        );
        ensure!(
            new.health.failed.is_none() || new.outbox.trouble().is_some(),
            "a failing job has recovered in {write}"
        );
    }
    Ok(())
}

pub(super) fn alerts_have_causes(case: &Case<'_>) -> Verdict {
    for Change { write, old, new } in case.changes() {
        for alert in added(write) {
            let previous = new
                .outbox
                .alerts
                .iter()
                .chain(&old.outbox.alerts)
                .find(|other| other.number + 1 == alert.number);
            let mut settings = case.job.loads.iter().filter_map(|load| load.settings.as_ref());
            let silence =
                previous.map_or(0, |previous| write.sent_at.saturating_sub(previous.at.as_millis()));
            let is_reminder = settings
                .any(|settings| settings.options.remind_after.is_some_and(|after| silence >= millis(after)));
            let is_repeated = previous.is_some_and(|previous| previous.kind == alert.kind);
            let scheduled = alert.scheduled.map_or(0, |time| time.as_millis());

            let has_cause = match (alert.kind, &alert.attempt) {
                (AlertKind::Failing, Some(attempt)) if attempt.started.is_none() => {
                    case.node(write.node).missing_programs.iter().any(|fault| fault.start <= write.sent_at)
                }
                (AlertKind::Failing, Some(attempt)) => {
                    let work = case.work_by_start(attempt.token.get(), attempt.started);
                    attempt.outcome != RunOutcome::Failed
                        || work.is_some_and(|work| work.outcome != Outcome::Succeeded)
                }
                (AlertKind::Failing, None) => is_reminder && old.health.is_failing(),
                (AlertKind::Overdue, _) => {
                    let allowed = new.plan.options.overdue_after.map_or(GRACE, millis).min(GRACE);
                    // The summary of an outage also lists what that has delayed.
                    let allowed = if case.has_fault(write.node, &(0..write.sent_at)) { 0 } else { allowed };
                    write.sent_at > scheduled + allowed && (is_reminder || !is_repeated)
                }
                (AlertKind::Hung, _) => {
                    let lasted = old.run.as_ref().map_or(0, |run| write.sent_at - run.started.as_millis());
                    lasted >= 15_000 && (is_reminder || !is_repeated)
                }
                (AlertKind::Recovered, _) => previous.is_some() && !is_repeated && !new.health.is_failing(),
            };
            ensure!(has_cause, "{write} adds {alert:?} without a cause");
        }
    }
    Ok(())
}

impl Case<'_> {
    /// Whether the node has the job, enabled or not, throughout this span.
    fn is_watched_by(&self, node: usize, span: &Span) -> bool {
        self.job.loads.iter().any(|load| load.node == node && load.at <= span.start)
            && self.node(node).life.end >= span.end
    }

    /// Whether this node could not deliver to the recipient in this span, or still waited to try again.
    fn is_route_broken(&self, node: usize, recipient: usize, span: &Span) -> bool {
        let known = self.node(node);
        let down =
            self.world.recipient_faults.iter().filter(|(down, _)| *down == recipient).map(|(_, fault)| fault);
        // The delay before a retry grows with the fault.
        let mut faults = down.chain(&known.mailer_faults).chain(&known.freezes);
        faults.any(|fault| fault.start <= span.end && span.start <= 2 * fault.end - fault.start + GRACE)
    }
}

/// A time that nobody starts makes a job overdue, as long as any node looks at it.
pub(super) fn late_runs_have_alerts(case: &Case<'_>) -> Verdict {
    let writes = &case.job.writes;
    for (at, write) in writes.iter().enumerate() {
        let record = &write.new;
        let is_quiet = record.outbox.trouble().is_none() && !record.is_retired() && record.pause.is_none();
        let Some(due) = record.open.first().or(record.plan.when.next_after(record.cursor)).or(record.next_at)
        else {
            continue;
        };
        if !is_quiet || record.run.is_some() || record.waiting.is_some() || !record.marked.is_empty() {
            continue;
        }

        let options = &record.plan.options;
        let delays = millis(options.spread) + options.initial_delay.map_or(0, millis);
        let late_at = due.as_millis().max(write.at) + delays + options.overdue_after.map_or(GRACE, millis);
        let check = late_at..late_at + CHECK_INTERVAL + GRACE;

        let is_enabled = |node: usize| {
            case.job
                .loads
                .iter()
                .rfind(|load| load.node == node && load.at <= check.end)
                .is_some_and(|load| load.settings.is_some())
        };
        let was_off =
            case.job.loads.iter().any(|load| {
                load.settings.is_none() && case.node(load.node).label() == record.leader.as_str()
            });
        let looks = |node: usize| {
            case.is_watched_by(node, &check)
                && !case.has_fault(node, &check)
                && (is_enabled(node) || !was_off)
        };
        let next_write = writes.get(at + 1).map_or(case.world.end, |next| next.at);
        ensure!(
            next_write <= check.end || !(0..case.world.nodes.len()).any(looks),
            "nothing follows {write} until {next_write}"
        );
    }
    Ok(())
}

/// An attempt without a time limit hangs once it has blocked two times, and lasts twice as long as any
/// success.
pub(super) fn hung_runs_have_alerts(case: &Case<'_>) -> Verdict {
    for start @ (write, run) in case.starts() {
        let record = &write.new;
        let Some(work) = case.work_of(start).filter(|_| record.plan.options.timeout.is_none()) else {
            continue;
        };
        let Some(second) =
            record.plan.when.next_after(run.started).and_then(|next| record.plan.when.next_after(next))
        else {
            continue;
        };

        let usual = 2 * record.health.durations.iter().max().unwrap_or(&0);
        let hangs_at = second.as_millis().max(work.start + usual.max(15_000));
        // The node may be delivering another alert of this job.
        let span = work.start..hangs_at + 4 * MAX_DELIVERY + LAG;

        let during =
            Vec::from_iter(case.job.writes[write.number..].iter().take_while(|other| other.at <= span.end));
        let is_undisturbed =
            during.iter().all(|other| (&other.new.plan, &other.new.pause) == (&record.plan, &None));
        let is_reported = during.iter().any(|other| other.new.outbox.trouble().is_some());
        let lasts = work.end > span.end
            && case.term(work.node, work.token).is_some_and(|term| term.span.end > span.end);
        ensure!(
            is_reported || !lasts || !is_undisturbed || case.has_fault(work.node, &span),
            "{work:?} hangs without an alert"
        );
    }
    Ok(())
}

/// Each route hears of each failure, and its last word is that of the record.
pub(super) fn alerts_are_delivered(case: &Case<'_>) -> Verdict {
    let world = case.world;
    let born = case.born_before(world.end);
    let calm = world.calm_from..world.end;
    let has_sender = (0..world.nodes.len()).any(|node| case.is_watched_by(node, &calm));

    let writes = case.job.writes.iter().filter(|write| write.at > born);
    let written = Vec::from_iter(writes.flat_map(|write| added(write).map(move |alert| (write, alert))));
    for recipient in &case.job.recipients {
        let inbox = Vec::from_iter(case.job.alerts.iter().filter(|alert| alert.recipient == *recipient));
        let has_arrived = |write: &Write, kind: AlertKind| {
            inbox
                .iter()
                .any(|alert| alert.at >= write.at && [name_of(kind), "store_up"].contains(&alert.kind))
        };

        for (at, (write, alert)) in
            written.iter().enumerate().filter(|(_, (write, _))| write.at < world.calm_from)
        {
            let is_needed = match alert.kind {
                AlertKind::Failing => true,
                AlertKind::Overdue | AlertKind::Hung => written.len() - at <= 4,
                AlertKind::Recovered => {
                    at + 1 == written.len()
                        && inbox
                            .last()
                            .is_some_and(|last| last.kind != "store_up" && last.kind != "recovered")
                }
            };
            ensure!(
                !is_needed
                    || has_arrived(write, alert.kind)
                    || case.excepts(Exception::NO_SENDER, !has_sender),
                "recipient {recipient} never gets {alert:?} of {write}"
            );
        }

        if let Some((write, alert)) =
            written.last().filter(|(write, _)| write.at < world.calm_from && has_sender)
        {
            let is_stale = alert.kind != AlertKind::Recovered
                && inbox.last().is_some_and(|last| last.kind == "recovered");
            ensure!(!is_stale, "the last word to recipient {recipient} is a recovery, despite {write}");
        }
    }
    Ok(())
}

/// No alert is invented, and one arrives twice only if its sender could not record the first delivery.
pub(super) fn deliveries_have_alerts(case: &Case<'_>) -> Verdict {
    let of_record = || case.job.alerts.iter().filter(|alert| alert.number.is_some());
    for (at, delivered) in of_record().enumerate() {
        let mut written = case.job.writes.iter().filter(|write| write.at <= delivered.at).flat_map(added);
        let is_it =
            |alert: &Alert| (Some(alert.number), name_of(alert.kind)) == (delivered.number, delivered.kind);
        ensure!(written.any(is_it), "no write has {delivered:?}");

        let earlier =
            Vec::from_iter(of_record().take(at).filter(|other| other.recipient == delivered.recipient));
        let is_copy = earlier.iter().any(|other| other.number == delivered.number);
        // A sender records its deliveries after the last one, and a late record makes the newest alert
        // repeat.
        let could_not_record = |node: usize, at: u64| {
            let span = at.saturating_sub(MAX_DELIVERY)..at + 4 * MAX_DELIVERY + LAG;
            case.has_fault(node, &span) || case.node(node).exits_at <= span.end
        };
        let has_fault =
            || earlier.iter().chain([&delivered]).any(|other| could_not_record(other.node, other.at));
        ensure!(!is_copy || case.excepts(Exception::NO_RECEIPT, has_fault()), "{delivered:?} is a copy");
    }
    Ok(())
}

/// Each node reports an outage of the store and its end, and no other.
pub(super) fn outages_are_reported(case: &Case<'_>) -> Verdict {
    for (node, known) in case.world.nodes.iter().enumerate() {
        for alert in &known.alerts {
            ensure!(case.has_fault(node, &(0..alert.at)), "the store has always worked before {alert:?}");
        }

        let mut loads = case.job.loads.iter().filter(|load| load.node == node);
        if case.job.skips_store_alerts || loads.any(|load| load.settings.is_none()) {
            continue;
        }
        for recipient in &case.job.recipients {
            let inbox = || known.alerts.iter().filter(|alert| alert.recipient == *recipient);
            for outage in &known.outages {
                // The summary of an earlier outage may still be on its way.
                let noticed = outage.start + 2 * case.world.renew + MAX_UNREPORTED + 2 * MAX_DELIVERY;
                let span = outage.start..noticed + MAX_DELIVERY;
                if outage.end < noticed || !case.is_watched_by(node, &span) {
                    continue;
                }

                let before = inbox().rfind(|alert| alert.at < outage.start);
                let mut said = inbox().filter(|alert| span.contains(&alert.at)).chain(before);
                ensure!(
                    said.any(|alert| alert.kind == "store_down")
                        || case.excepts(Exception::NO_SENDER, case.is_route_broken(node, *recipient, &span)),
                    "node {node} does not report its outage {outage:?}"
                );
            }

            let last =
                inbox().next_back().filter(|last| case.is_watched_by(node, &(last.at..case.world.end)));
            ensure!(last.is_none_or(|last| last.kind == "store_up"), "no summary follows {last:?}");
        }
    }
    Ok(())
}

//! The work, the hooks, the commands and the views agree with the writes.

use std::collections::BTreeSet;

use simba::schedule::{Run, RunOutcome};
use simba_core::job::{Entry, Kind, Progress, Queued, Wanted};

use super::{
    Case, Cause, Exception, Outcome, Record, Span, Verdict, Write, ensure, instant, listed, times_of,
    tracked, unfinished,
};

pub(super) fn work_follows_its_start(case: &Case<'_>) -> Verdict {
    let written = Vec::from_iter(case.starts().filter_map(|start| case.work_of(start)));
    for work in &case.job.attempts {
        ensure!(written.iter().any(|known| std::ptr::eq(*known, work)), "no write has started {work:?}");
    }
    Ok(())
}

pub(super) fn starts_lead_to_work(case: &Case<'_>) -> Verdict {
    for start @ (write, run) in case.starts().filter(|start| case.work_of(*start).is_none()) {
        let term = case.term(write.node, run.token.get());
        let ended_at = term.map_or(u64::MAX, |term| term.span.end.min(case.world.end));
        ensure!(
            case.excepts(Exception::NO_WORK, case.had_no_time(write.node, write.at, ended_at)),
            "no work follows {:?}",
            start.0.to_string()
        );
    }
    Ok(())
}

/// Work that is cut short may return without an error. Only the work knows whether it did all its steps.
pub(super) fn outcomes_are_true(case: &Case<'_>) -> Verdict {
    for write in &case.job.writes {
        let is_new = |entry: &&Entry| write.old.as_ref().is_none_or(|old| !old.log.0.contains(entry));
        for entry in write.new.log.0.iter().filter(|entry| entry.node.is_some()).filter(is_new) {
            let work = case.work_by_start(entry.token.get(), entry.started);
            let is_true = match entry.outcome {
                RunOutcome::Succeeded => work.is_some_and(|work| work.outcome == Outcome::Succeeded),
                RunOutcome::Failed => work.is_some_and(|work| work.outcome != Outcome::Succeeded),
                _ => true,
            };
            ensure!(is_true, "{write} records {work:?} as {:?}", entry.outcome);
        }
    }
    Ok(())
}

pub(super) fn successes_are_recorded(case: &Case<'_>) -> Verdict {
    let Some(last) = case.job.writes.last() else { return Ok(()) };
    let lacking = tracked(&last.new);

    for start @ (write, run) in case.starts().filter(|(_, run)| run.kind != Kind::Trigger) {
        let Some(work) = case.work_of(start).filter(|work| work.outcome == Outcome::Succeeded) else {
            continue;
        };
        // Work that returns after its term, its time limit or its cancellation has not succeeded for Simba.
        let says_so = |entry: &Entry| {
            (entry.token, entry.started) == (run.token, Some(run.started)) && entry.report.duration.is_some()
        };
        let was_judged = case.job.writes.iter().any(|write| write.new.log.0.iter().any(says_so));
        let is_late = case.term(write.node, work.token).is_none_or(|term| term.span.end <= work.end);
        if was_judged
            && (is_late
                || case.job.cancels.iter().any(|(time, _)| *time == work.scheduled)
                || case.world.has_readers)
        {
            continue;
        }

        let exits_at = case.node(work.node).exits_at.min(case.world.end);
        ensure!(
            !lacking.contains(&work.scheduled)
                || is_late
                || case.excepts(Exception::NO_END, case.had_no_time(work.node, work.end, exits_at)),
            "{work:?} still lacks its success"
        );
    }
    Ok(())
}

fn is_about(report: &Run, entry: &Entry) -> bool {
    (report.token, report.started, report.scheduled) == (entry.token, entry.started, entry.scheduled)
        && !report.outcome.is_skipped()
}

impl Case<'_> {
    /// The versions that a read in this span can return.
    fn records_during(&self, span: &Span) -> impl Iterator<Item = &Record> {
        let first = self.job.writes.iter().rposition(|write| write.at < span.start).unwrap_or(0);
        self.job.writes[first..].iter().take_while(|write| write.at <= span.end).map(|write| &write.new)
    }

    /// Whether the term that has made this write ended before its node could learn the result.
    fn has_lost_reply(&self, write: &Write) -> bool {
        let term =
            self.job.terms.iter().rfind(|term| term.node == write.node && term.span.start <= write.sent_at);
        self.had_no_time(write.node, write.at, term.map_or(0, |term| term.span.end.min(self.world.end)))
    }
}

/// `on_outcome` gets each run that has ended, and each time that was missed.
pub(super) fn hooks_run_once(case: &Case<'_>) -> Verdict {
    let reports = Vec::from_iter(case.job.reports.iter());
    for (at, report) in reports.iter().enumerate().filter(|(_, report)| report.started.is_some()) {
        let key = |run: &Run| (run.token, run.started, run.scheduled, run.outcome);
        ensure!(
            reports[..at].iter().all(|earlier| key(earlier) != key(report)),
            "{report:?} is reported twice"
        );
    }

    for write in &case.job.writes {
        let before = |entry: &Entry| {
            let mut known = write.old.iter().flat_map(|old| &old.log.0).filter(|known| !known.is_news);
            known.any(|known| {
                (known.scheduled, known.started, known.outcome)
                    == (entry.scheduled, entry.started, entry.outcome)
                    && known.until >= entry.until
            })
        };
        for entry in
            write.new.log.0.iter().filter(|entry| !entry.is_news && !entry.is_retried && !before(entry))
        {
            let last = entry.until.unwrap_or(entry.scheduled);
            let is_reported = match entry.outcome {
                // The report of a hung run stands for the times that it blocks.
                RunOutcome::Missed => reports.iter().any(|run| {
                    run.outcome == RunOutcome::Missed
                        && (run.covers(last) || (run.error.is_some() && run.scheduled <= last))
                }),
                RunOutcome::Paused => true,
                _ if entry.kind == Kind::Mark => true,
                // The run restarts, or the entry that gives it up is reported.
                RunOutcome::Interrupted if entry.kind == Kind::Scheduled => {
                    write.new.owed.within(last..=last).is_empty()
                        || reports.iter().any(|run| run.scheduled == last)
                }
                _ => reports.iter().any(|run| is_about(run, entry)),
            };
            ensure!(
                is_reported || case.excepts(Exception::NO_HOOK, case.has_lost_reply(write)),
                "no hook follows {entry:?} of {write}"
            );
        }
    }
    Ok(())
}

pub(super) fn commands_tell_the_truth(case: &Case<'_>) -> Verdict {
    let has_run = |id| {
        let mut requests = case.job.writes.iter().flat_map(|write| &write.new.requests.list);
        requests.any(|queued| queued.request.id == id && queued.progress == Progress::Running)
    };

    for trigger in &case.job.triggers {
        let is_its_kind = |queued: &&Queued| match queued.request.wanted {
            Wanted::Trigger => trigger.time.is_none(),
            Wanted::Backfill(time) | Wanted::Repair { time, .. } => trigger.time == Some(time.as_millis()),
            Wanted::RepairAll { .. } => false,
        };
        // Commands may run at the same time and share a request, so any of these may be its own.
        let during = case
            .changes()
            .filter(|change| (trigger.command.start..=trigger.command.end).contains(&change.write.at));
        let added = during.flat_map(|change| {
            change
                .new
                .requests
                .list
                .iter()
                .filter(|queued| matches!(queued.progress, Progress::Waiting | Progress::Running))
        });
        let runs = Vec::from_iter(added.filter(is_its_kind).map(|queued| has_run(queued.request.id)));

        let is_true = trigger
            .has_started
            .is_none_or(|has_started| runs.contains(&has_started) || (!has_started && runs.is_empty()));
        ensure!(is_true, "{trigger:?} does not say what its request did");
    }

    for pause in &case.job.pauses {
        let mut during = case.changes().filter(|change| pause.command.contains(&change.write.at));
        let has_discarded =
            during.any(|change| change.old.pause != change.new.pause && !change.old.open.is_empty());
        ensure!(
            !has_discarded || pause.discarded.is_some(),
            "{pause:?} does not name the run that it discards"
        );
    }

    for mark in &case.job.marks {
        let time = instant(mark.time);
        let is_busy = |record: &Record| {
            let has_request =
                record.requests.list.iter().any(|queued| queued.request.wanted == Wanted::Backfill(time));
            record.run.as_ref().is_some_and(|run| run.scheduled == time) || has_request || record.is_retired()
        };
        let has_begun = case.job.writes.first().is_some_and(|first| first.at < mark.command.start);
        let may_refuse =
            mark.time >= mark.command.start || !has_begun || case.records_during(&mark.command).any(is_busy);
        let is_right = if mark.is_done == Some(true) { mark.time <= mark.command.end } else { may_refuse };
        ensure!(is_right, "{mark:?} has the wrong answer");
    }

    let marks = case
        .job
        .marks
        .iter()
        .filter(|mark| mark.is_done == Some(true))
        .map(|mark| (mark.time, mark.command.end, true));
    let cancels = case.job.cancels.iter().map(|(time, at)| (*time, *at, false));
    for (time, returned_at, is_mark) in marks.chain(cancels) {
        let later = case
            .starts()
            .filter(|(write, _)| write.at > returned_at && case.born_before(write.at) < returned_at);
        let mut runs =
            later.filter(|(_, run)| run.kind == Kind::Scheduled || (is_mark && run.kind == Kind::Repair));
        ensure!(
            !runs.any(|(_, run)| run.scheduled == instant(time)),
            "{time} starts after its mark or its cancellation"
        );
    }
    Ok(())
}

pub(super) fn views_show_the_record(case: &Case<'_>) -> Verdict {
    for view in &case.job.views {
        let shown = BTreeSet::from_iter(view.owed.iter().copied());

        let agrees = |record: &Record| {
            let is_hidden = |time: u64| {
                record.plan.options.latest_only
                    && !unfinished(record).any(|run| run.scheduled == instant(time))
            };
            let cleared = BTreeSet::from_iter(
                listed(&record.owed).into_iter().filter(|(_, debt)| debt.is_cleared).map(|(time, _)| time),
            );
            let is_listed = |time: &u64| shown.contains(time) || cleared.contains(time) || is_hidden(*time);
            let is_owed = |time: &u64| tracked(record).contains(time) || instant(*time) > record.cursor;
            let is_trouble = ["failing", "paused", "no_leader"].contains(&view.state);

            tracked(record).iter().all(is_listed)
                && times_of(&record.open)
                    .iter()
                    .all(|time| shown.contains(time) || record.is_paused(instant(view.asked_at)))
                && shown.iter().all(is_owed)
                && (is_trouble || record.health.failed.is_none())
        };
        ensure!(case.records_during(&(view.asked_at..view.at)).any(agrees), "no record agrees with {view:?}");
    }
    Ok(())
}

/// The commands that alerts print do no harm, however late and often operators follow them.
pub(super) fn advice_is_harmless(case: &Case<'_>) -> Verdict {
    for advised in case.job.advice.iter().filter(|advised| advised.has("trigger") || advised.has("repair")) {
        let is_safe = advised.has("repair") && !advised.has("--even-if-cleared");
        let is_its_run = |time| advised.run.as_ref().is_none_or(|run| run.covers(time) && !run.uncertain);
        ensure!(
            is_safe && advised.time("--at").is_some_and(is_its_run),
            "{advised:?} is not the safe repair of its run"
        );
    }
    if !case.world.has_readers {
        return Ok(());
    }

    for (write, run) in case.starts().filter(|(_, run)| run.kind != Kind::Scheduled && run.number == 1) {
        let owed = write.old.iter().flat_map(|old| listed(&old.owed));
        let was_cleared =
            owed.into_iter().any(|(time, debt)| instant(time) == run.scheduled && debt.is_cleared);
        ensure!(run.kind != Kind::Backfill && !was_cleared, "the advised run of {write} may repeat work");
    }
    for report in case.job.reports.iter().filter(|report| report.outcome == RunOutcome::Cancelled) {
        let cancels = case.job.followed.iter().filter(|(_, advised)| advised.has("cancel"));
        let mut hung = cancels.filter_map(|(_, advised)| advised.run.as_ref());
        let is_hung = |run: &Run| (run.token, run.started) == (report.token, report.started);
        let has_work = case
            .job
            .attempts
            .iter()
            .any(|work| work.cause == Cause::Schedule || work.token == report.token.get());
        ensure!(
            report.started.is_none() || !has_work || hung.any(is_hung),
            "the advice of another alert has cancelled {:?}",
            report
        );
    }
    Ok(())
}

//! The commands that alerts print do no harm, however late and often operators follow them.

use simba::schedule::RunOutcome;

use super::{
    Verdict, ensure,
    evidence::{Attempt, Cause, Outcome},
    timeline::{Job, Repair},
};

pub(super) fn alerts_repair_only_their_own_run(job: &Job<'_>) -> Verdict {
    for advised in job.advice.iter().filter(|advised| advised.has("trigger") || advised.has("repair")) {
        let is_safe = advised.has("repair") && !advised.has("--even-if-cleared");
        let (Some(time), true) = (advised.time("--at"), is_safe) else {
            return Err(format!("{advised:?} is not the safe repair of one run"));
        };
        ensure!(
            advised.run.as_ref().is_none_or(|run| run.covers(time) && !run.uncertain),
            "{advised:?} repairs another run, or an uncertain one"
        );
    }
    Ok(())
}

/// No repair follows a success of its scheduled time, a mark, or a "Run now" after its last attempt.
pub(super) fn advised_repairs_repeat_no_work(job: &Job<'_>) -> Verdict {
    if !job.world.has_readers {
        return Ok(());
    }

    for repair in job.attempts.iter().filter(|run| run.cause == Cause::Backfill && run.retry == 0) {
        let time = repair.scheduled;
        let earlier =
            || job.attempts.iter().filter(|run| run.end <= repair.start && run.start < repair.start);

        let recorded_start = |run: &Attempt| job.clock_of(run.node, run.start);
        let owed_since =
            earlier().filter(|run| run.scheduled == time).map(recorded_start).fold(time, u64::max);
        let does_its_work = |run: &Attempt| match run.cause {
            Cause::Trigger => recorded_start(run) > owed_since,
            Cause::Schedule | Cause::Backfill => run.scheduled == time,
        };

        let successes = earlier().filter(|run| run.outcome == Outcome::Succeeded && does_its_work(run));
        let successes = successes.map(|run| Repair { time, began: run.start, at: run.end, run: Some(run) });
        let marks =
            job.repairs().filter(|mark| mark.run.is_none() && mark.time == time && mark.at < repair.start);

        for done in successes.chain(marks) {
            ensure!(job.excuses_repetition(done, repair), "the advised {repair:?} repeats {done:?}");
        }
    }
    Ok(())
}

/// Each cancelled attempt is one that an alert has called hung.
pub(super) fn advised_cancels_stop_no_other_attempt(job: &Job<'_>) -> Verdict {
    if !job.world.has_readers {
        return Ok(());
    }

    for report in job.reports.iter().flatten().filter(|report| report.run.outcome == RunOutcome::Cancelled) {
        let cancels = job
            .followed
            .iter()
            .filter(|(command, advised)| advised.has("cancel") && command.start <= report.at);
        let mut hung = cancels.filter_map(|(_, advised)| advised.run.as_ref());
        ensure!(
            hung.any(|run| (run.token, run.started) == (report.run.token, report.run.started)),
            "the command of another alert has cancelled {:?}",
            report.run
        );
    }
    Ok(())
}

//! Each written start is allowed, and comes as soon as it can.

use simba::schedule::{Calendar, RunOutcome};
use simba_core::job::{self, Kind, Progress, Wanted};

use super::{
    Case, Change, GRACE, LAG, Outcome, RecordedRun, Verdict, Write, ensure, instant, is_after_job, millis,
    times_of, unfinished,
};

/// The run of the old record that this start continues.
fn predecessor<'a>(write: &'a Write, run: &RecordedRun) -> Option<&'a RecordedRun> {
    let old = write.old.as_ref()?;
    let is_same = |known: &&RecordedRun| (known.scheduled, known.kind) == (run.scheduled, run.kind);
    let is_first = run.number == 1 && old.run.as_ref().is_none_or(|known| known.began != run.began);
    old.run.iter().chain(&old.restart).find(is_same).filter(|_| !is_first)
}

pub(super) fn times_start_once(case: &Case<'_>) -> Verdict {
    for (write, run) in case.starts().filter(|(_, run)| matches!(run.kind, Kind::Scheduled | Kind::Repair)) {
        let time = run.scheduled.as_millis();
        let mut earlier = case.starts().filter(|(start, _)| start.number < write.number);
        let has_run =
            earlier.any(|(_, other)| (other.kind, other.scheduled) == (Kind::Scheduled, run.scheduled));
        ensure!(
            run.kind == Kind::Repair || !has_run || predecessor(write, run).is_some(),
            "{write} starts {time} again"
        );

        // The log has each success and each mark for at least the next write.
        let born = case.born_before(write.at);
        let mut earlier =
            case.job.writes.iter().filter(|other| other.number < write.number && other.at > born);
        let has_succeeded = |other: &Write| {
            let mut successes = other.new.log.0.iter().filter(|entry| entry.outcome == RunOutcome::Succeeded);
            successes.any(|entry| entry.scheduled == run.scheduled && entry.kind != Kind::Trigger)
        };
        ensure!(!earlier.any(has_succeeded), "{write} starts {time} after its success");

        let waits = times_of(&write.new.open).into_iter().min();
        let is_first = run.kind == Kind::Scheduled && run.number == 1;
        ensure!(!is_first || waits.is_none_or(|next| time < next), "{write} starts {time} before {waits:?}");
    }
    Ok(())
}

pub(super) fn retries_and_restarts_are_allowed(case: &Case<'_>) -> Verdict {
    for (write, run) in case.starts() {
        let Some(last) = predecessor(write, run) else { continue };
        let options = &write.new.plan.options;
        let work = case.work_by_start(last.token.get(), Some(last.started));
        ensure!(!last.is_cancelled && !last.is_completed, "{write} continues a run that is over");

        if run.restarts > last.restarts {
            ensure!(Some(run.restarts) <= options.max_restarts, "{write} restarts too often");
            ensure!(
                run.kind == Kind::Scheduled && !is_after_job(&write.new),
                "{write} restarts this kind of run"
            );
        } else if run.number > last.number {
            ensure!(
                run.retries == last.retries + 1 && run.retries <= options.retries,
                "{write} retries too often"
            );
            ensure!(work.is_some_and(|work| work.outcome != Outcome::Succeeded), "{write} retries {work:?}");
            ensure!(run.kind == Kind::Scheduled || run.token == last.token, "{write} moves a manual retry");
        } else {
            ensure!(work.is_none(), "{write} takes {work:?} for an attempt that has not begun");
        }
    }
    Ok(())
}

/// A run is given up only when its options allow no further attempt.
pub(super) fn retries_and_restarts_happen(case: &Case<'_>) -> Verdict {
    for Change { write, old, new } in case.changes() {
        for run in unfinished(old).filter(|run| unfinished(new).all(|kept| kept.scheduled != run.scheduled)) {
            let owed = new.owed.within(run.scheduled..=run.scheduled);
            let Some(debt) = owed.iter().next().map(|span| span.label) else { continue };
            let both = [old, new].map(|record| &record.plan.options);

            let is_allowed = match debt.reason {
                job::Reason::Failed | job::Reason::TimedOut => {
                    let delay = both.iter().map(|options| millis(options.retry_delay)).max().unwrap();
                    let next_times = [&run.when, &new.plan.when].map(|when| when.next_after(run.scheduled));
                    let is_too_late =
                        next_times.into_iter().flatten().any(|next| next <= instant(write.sent_at + delay));
                    let is_paused = case.job.pauses.iter().any(|pause| {
                        pause.command.start <= write.at && pause.until >= run.started.as_millis()
                    });
                    let was_off =
                        case.job.loads.iter().any(|load| load.settings.is_none() && load.at <= write.at);
                    both.iter().any(|options| run.retries >= options.retries)
                        || is_too_late
                        || is_paused
                        || was_off
                        || debt.is_uncertain
                }
                job::Reason::Interrupted | job::Reason::Abandoned => {
                    both.iter().any(|options| Some(run.restarts) >= options.max_restarts)
                        || is_after_job(old)
                        || is_after_job(new)
                }
                _ => true,
            };
            ensure!(
                is_allowed,
                "{write} ends the run for {} as {:?}",
                run.scheduled.as_millis(),
                debt.reason
            );
        }
    }
    Ok(())
}

/// Under a lock without slots, an upload does not start between two attempts of its dump on the same node.
pub(super) fn a_retry_keeps_its_position(case: &Case<'_>) -> Verdict {
    for (write, run) in case.starts().filter(|(_, run)| run.kind == Kind::Scheduled && run.retries > 0) {
        let options = &write.new.plan.options;
        let failed =
            predecessor(write, run).and_then(|last| case.work_by_start(last.token.get(), Some(last.started)));
        let Some(failed) = failed.filter(|failed| failed.token == run.token.get()) else { continue };
        let is_reloaded = case.job.loads[failed.load + 1..]
            .iter()
            .any(|load| load.node == failed.node && load.at <= write.at);
        if options.lock.is_none() || case.job.settings_of(failed).options.slots.is_some() || is_reloaded {
            continue;
        }

        for rival in case.world.jobs.iter().filter(|rival| rival.name != case.job.name) {
            // A run has the position of the first time that it has displaced.
            let is_later = |start: &Write| {
                let waits_since =
                    start.old.iter().flat_map(|old| &old.waiting).map(|waiting| waiting.since.as_millis());
                let is_first =
                    |next: &RecordedRun| next.kind == Kind::Scheduled && next.number == 1 && next.missed == 0;
                start.new.run.as_ref().is_some_and(|next| is_first(next) && next.scheduled > run.scheduled)
                    && waits_since.into_iter().all(|since| since > failed.scheduled)
            };
            let starts = |other: &&Write| {
                other.old.as_ref().is_some_and(|old| old.run.is_none()) && other.new.run.is_some()
            };
            let mut between = rival
                .writes
                .iter()
                .filter(starts)
                .filter(|other| (failed.end..write.sent_at).contains(&other.sent_at));
            let overtakes = |other: &&Write| {
                other.node == failed.node && other.new.plan.options.lock == options.lock && is_later(other)
            };
            ensure!(between.find(overtakes).is_none(), "{} overtakes the retry of {write}", rival.name);
        }
    }
    Ok(())
}

pub(super) fn manual_runs_are_asked_for(case: &Case<'_>) -> Verdict {
    for (write, run) in
        case.starts().filter(|(write, run)| run.kind != Kind::Scheduled && predecessor(write, run).is_none())
    {
        let Some(old) = &write.old else { return Err(format!("{write} begins with a manual run")) };
        let mut waiting = old.requests.list.iter().filter(|queued| queued.progress == Progress::Waiting);
        let is_asked = waiting.any(|queued| match (queued.request.wanted, run.kind) {
            (Wanted::Trigger, Kind::Trigger) => true,
            (Wanted::Backfill(time), Kind::Backfill) | (Wanted::Repair { time, .. }, Kind::Repair) => {
                time == run.scheduled
            }
            (Wanted::RepairAll { first, last, .. }, Kind::Repair) => (first..=last).contains(&run.scheduled),
            _ => false,
        });
        ensure!(is_asked, "nobody has asked for the run of {write}");

        let is_owed = !write.new.owed.within(run.scheduled..=run.scheduled).is_empty();
        ensure!(run.kind != Kind::Repair || is_owed, "{write} repairs a time that is not owed");
    }
    Ok(())
}

pub(super) fn pauses_hold(case: &Case<'_>) -> Verdict {
    for (write, run) in case.starts().filter(|(_, run)| run.kind == Kind::Scheduled) {
        for pause in case.job.pauses.iter().filter(|pause| pause.command.end < write.at) {
            // The command that resumes has written a moment before it returns.
            ensure!(write.sent_at + LAG >= pause.until, "{write} starts a run during {pause:?}");
            let is_skipped = run.number == 1
                && (pause.command.end..pause.until - LAG).contains(&run.scheduled.as_millis());
            let is_moved = write.new.since > run.scheduled;
            ensure!(
                !is_skipped || is_moved || case.born_before(write.at) > 0,
                "{write} catches up on a time of {pause:?}"
            );
        }
    }
    Ok(())
}

pub(super) fn delays_are_kept(case: &Case<'_>) -> Verdict {
    for (write, run) in case.starts() {
        let since = |work: Option<&super::Attempt>| work.map(|work| write.sent_at.saturating_sub(work.end));
        let plans = case
            .job
            .writes
            .iter()
            .take_while(|other| other.number <= write.number)
            .map(|other| &other.new.plan);

        match predecessor(write, run) {
            Some(last) if run.retries > last.retries => {
                let waited = since(case.work_by_start(last.token.get(), Some(last.started)));
                let delay = plans.map(|plan| millis(plan.options.retry_delay)).min();
                ensure!(waited >= delay, "{write} retries after only {waited:?} ms");
            }
            None if run.kind == Kind::Scheduled && run.when.delay().is_some() => {
                let born = case.born_before(write.at);
                let last = case.starts().rfind(|(other, last)| {
                    other.number < write.number && other.at > born && last.kind == Kind::Scheduled
                });
                let waited = since(last.and_then(|start| case.work_of(start)));
                let delay = plans.filter_map(|plan| plan.when.delay()).map(millis).min();
                ensure!(
                    waited.is_none() || waited >= delay,
                    "{write} ends its delay after only {waited:?} ms"
                );
            }
            _ => {}
        }
    }
    Ok(())
}

impl Case<'_> {
    /// From when nothing in the record has kept this attempt from starting, with its longest random delay.
    fn ready_at(&self, write: &Write, run: &RecordedRun) -> u64 {
        let earlier = || self.changes().filter(|change| change.write.number < write.number);
        let attempt =
            |record: &super::Record| record.run.as_ref().map(|run| (run.attempt, run.retry.is_some()));
        let is_work = |change: &Change<'_>| {
            attempt(change.old) != attempt(change.new) || change.old.plan != change.new.plan
        };
        let free_at = earlier().rfind(is_work).map_or(0, |change| change.write.at);

        // The leader learns of a command within a renew interval.
        let is_command = |change: &Change<'_>| {
            change.write.node != write.node
                && (change.old.requests.asked, &change.old.pause, attempt(change.old))
                    != (change.new.requests.asked, &change.new.pause, attempt(change.new))
        };
        let told_at = earlier().rfind(is_command).map_or(0, |change| change.write.at + self.world.renew);
        let resumed_at =
            write.new.pause.as_ref().and_then(|pause| pause.end()).map_or(0, |end| end.as_millis());
        let loaded_at = self
            .job
            .loads
            .iter()
            .rfind(|load| load.node == write.node && load.at <= write.sent_at)
            .map_or(0, |load| load.at);

        let due = match predecessor(write, run) {
            Some(last) => last.retry.map_or(0, |retry| retry.due.as_millis()),
            None if run.kind == Kind::Scheduled => run.scheduled.as_millis(),
            None => 0,
        };
        let options = &write.new.plan.options;
        let term = self.term(write.node, run.token.get()).map_or(0, |term| term.span.start);
        let loads = self
            .job
            .loads
            .iter()
            .filter(|load| load.node == write.node)
            .filter_map(|load| load.settings.as_ref());
        let initial_delay =
            loads.filter_map(|settings| settings.options.initial_delay).max().map_or(0, millis);

        let ready =
            [free_at, told_at, resumed_at, loaded_at, due, term + initial_delay].into_iter().max().unwrap();
        // A restart may wait for a renewal.
        ready + millis(options.spread) + if run.restarts > 0 { self.world.renew } else { 0 }
    }
}

/// Unless it needs a lock or a place, or its node has a fault or is about to give the job up.
pub(super) fn starts_are_prompt(case: &Case<'_>) -> Verdict {
    for (write, run) in case.starts().filter(|(write, _)| write.new.plan.options.lock.is_none()) {
        let ready_at = case.ready_at(write, run);
        let wait = ready_at.saturating_sub(case.world.lease)..write.sent_at;
        let node = case.node(write.node);
        let is_held = node.limits.iter().any(|(since, _)| *since <= write.sent_at)
            || node.drains.iter().any(|drain| drain.start <= wait.end && wait.start <= drain.end);

        ensure!(
            write.sent_at <= ready_at + LAG || is_held || case.has_fault(write.node, &wait),
            "{write} starts what was ready at {ready_at}"
        );
    }
    Ok(())
}

/// After the faults a job has a leader, which has nothing left over.
pub(super) fn jobs_settle_down(case: &Case<'_>) -> Verdict {
    let world = case.world;
    let last_load = |node: usize| case.job.loads.iter().rfind(|load| load.node == node);
    let has_job = |node: usize| {
        case.node(node).life.end == u64::MAX && last_load(node).is_some_and(|load| load.settings.is_some())
    };
    if !(0..world.nodes.len()).any(has_job) {
        return Ok(());
    }

    // A move leaves a short gap.
    let term = case.job.terms.last().filter(|term| term.span.end.saturating_add(GRACE) > world.end);
    ensure!(term.is_some(), "nobody leads at the end");
    let Some(write) = case.job.writes.last() else { return Err("no leader has written the record".into()) };
    let record = &write.new;

    // A clock can be 90 s behind, and a run can wait for its random delay.
    let long_ago = instant(world.end - 90_000 - GRACE - millis(record.plan.options.spread));
    let unentered = record.plan.when.next_after(record.cursor).or(record.next_at);
    let runs = record.run.iter().chain(&record.restart).map(|run| run.started);
    let oldest = runs.chain(record.open.first()).chain(unentered).min();
    ensure!(oldest.is_none_or(|time| time > long_ago), "{oldest:?} still waits after {write}");

    let is_open = |queued: &job::Queued| matches!(queued.progress, Progress::Waiting | Progress::Running);
    ensure!(!record.requests.list.iter().any(is_open), "a request is still open after {write}");
    Ok(())
}

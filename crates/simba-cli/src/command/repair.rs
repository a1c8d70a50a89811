//! `simba repair NAME` without `--at`: chooses the times, and follows the one request that repairs them.

use simba::{
    PlannedInstant, Simba,
    schedule::{OwedTime, RunOutcome, ScheduleRecord, TriggerError},
};
use simba_axum::view::times_in_words;

use super::{
    confirm::Confirm,
    manage::operator,
    owed::{warn_if_cut, why_unknown},
    trigger::Request,
};
use crate::{
    args::TriggerArgs,
    exit::{Exit, NO, UNAVAILABLE, USAGE},
    job::now,
    output::{self, Format, log},
    process::signals::Signals,
    screen::printable,
};

/// Lists the owed times, and returns those that the user agrees to run, oldest first.
pub(super) fn choose_times(
    job: &ScheduleRecord,
    args: &TriggerArgs,
    confirm: Confirm,
    format: Format,
) -> Result<Vec<PlannedInstant>, Exit> {
    let name = job.name.as_str();
    let chosen = times_to_repair(job, args)?;
    if chosen.is_empty() {
        let other = if job.owed_list(now()).cleared.is_empty() { "" } else { "other " };
        log::info(format!("{name:?} has no {other}failed or missed run to repair"));
        return Ok(Vec::new());
    }

    let rows = chosen.iter().map(|time| row(job, time));
    match format {
        Format::Text => output::table(["SCHEDULED", "OUTCOME", "DETAIL"], rows, &[]),
        Format::Json => rows.for_each(|row| log::info(row.join("  "))),
    }

    confirm.ask(&format!(
        "Run {name:?} for {}?",
        output::count(chosen.len(), "scheduled time", "scheduled times")
    ))?;
    Ok(chosen.iter().map(|time| time.scheduled).collect())
}

pub(super) fn row(job: &ScheduleRecord, time: &OwedTime) -> [String; 3] {
    let detail = if time.had_started() { "had started: check whether its work was done" } else { "" };
    [job.local(time.scheduled), time.state().replace('_', " "), detail.to_owned()]
}

/// Logs what it leaves out.
pub(super) fn times_to_repair(job: &ScheduleRecord, args: &TriggerArgs) -> Result<Vec<OwedTime>, Exit> {
    let name = job.name.as_str();
    if let Some(why) = why_unknown(job) {
        return Err(Exit::new(UNAVAILABLE, format!("{why}; nothing ran")));
    }

    let range = args.range.from.unwrap_or_default()..=args.range.until.unwrap_or(PlannedInstant::MAX);
    if range.is_empty() {
        return Err(Exit::new(USAGE, "--until lies before --from, so nothing ran; swap them"));
    }

    let mut list = job.owed_list(now());
    warn_if_cut(job, &list);
    list.times.retain(|time| range.contains(&time.scheduled));
    list.cleared.retain(|time| range.contains(&time.scheduled));

    let is_paused = |time: &&OwedTime| time.outcome == Some(RunOutcome::Paused) && !time.is_uncertain;
    let paused = list.given_up().filter(is_paused).filter(|_| args.range.paused);
    let mut chosen = Vec::from_iter(list.to_repair().chain(paused).copied());
    chosen.sort_by_key(|time| time.scheduled);

    let left_out = list.count() - chosen.len();
    if left_out > 0 {
        log::info(format!(
            "leaving out {}; see `simba history {name} --owed`, and add --at to run one",
            output::count(
                left_out,
                "paused, cancelled or uncertain run",
                "paused, cancelled or uncertain runs"
            )
        ));
    }
    if !list.cleared.is_empty() {
        let runs = output::count(list.cleared.len(), "run", "runs");
        log::info(format!(
            "leaving out {runs} that a manual run has cleared; see `simba history {name} --owed`"
        ));
    }
    Ok(chosen)
}

/// Why a repair of many runs has stopped.
pub(super) enum Stop {
    /// Somebody has paused the job since the user saw it. The error says so.
    Paused(Exit),
    /// A run was refused or has failed, which is reported already, with this exit code.
    Run(u8),
    Error(Exit),
}

/// Repairs these times with one request, and reports each run. `job` is what the user has seen.
pub(super) async fn repair_all(
    client: &Simba,
    job: &ScheduleRecord,
    times: &[PlannedInstant],
    args: &TriggerArgs,
    format: Format,
    signals: &mut Signals,
) -> Result<(), Stop> {
    let trigger = client.trigger(job.name.as_str()).map_err(|error| Stop::Error(error.into()))?;
    let trigger = trigger.by(&operator()).repair_all(job, times, args.range.paused);

    for (index, time) in times.iter().enumerate() {
        let request = Request { job, args, trigger: &trigger, time: Some(*time), waits: true, format };
        let repair = async {
            if index == 0 {
                refuse_new_pause(client, job).await?;
            }

            let start = trigger.start_of(*time, args.timeout);
            match request.start(start, signals).await.map_err(Stop::Error)? {
                Err(paused @ TriggerError::Paused { .. }) => {
                    refuse_new_pause(client, job).await?;
                    Err(Stop::Paused(Exit::new(NO, paused.to_string())))
                }
                started => match request.report(client, started, signals).await.map_err(Stop::Error)? {
                    0 => Ok(()),
                    code => Err(Stop::Run(code)),
                },
            }
        };

        if let Err(stop) = repair.await {
            match trigger.withdraw().await {
                Ok(_) => report_stop(client, job, *time, &times[index + 1..]).await,
                Err(error) => {
                    log::warn(format!("{error}; to stop the other repairs, pause \"{}\"", job.name))
                }
            }
            return Err(stop);
        }
    }
    Ok(())
}

/// An operator may pause a job in order to repair it. But a pause or a reason that is newer than what the
/// operator has `seen` means that somebody wants the repairs to stop.
async fn refuse_new_pause(client: &Simba, seen: &ScheduleRecord) -> Result<(), Stop> {
    let job =
        client.inspect().existing(seen.name.as_str()).await.map_err(|error| Stop::Error(error.into()))?;
    let Some(pause) = job.pause.filter(|pause| pause.is_active(now())) else { return Ok(()) };
    if seen.pause.as_ref().is_some_and(|known| known.since == pause.since && known.reason == pause.reason) {
        return Ok(());
    }

    let message = format!(
        "\"{}\" was paused during this repair ({}), so its other runs stay owed; repeat this command when they may run",
        job.name,
        pause.reason_in_words()
    );
    Err(Stop::Paused(Exit::new(NO, printable(&message))))
}

/// Names the time at which a repair has stopped, and those after it.
async fn report_stop(client: &Simba, job: &ScheduleRecord, time: PlannedInstant, later: &[PlannedInstant]) {
    // The leader may be ahead of this command.
    let current = client.inspect().existing(job.name.as_str()).await;
    let list = current.as_ref().unwrap_or(job).owed_list(now());
    let left = list.times.iter().chain(&list.cleared).filter(|owed| owed.is_final).map(|owed| owed.scheduled);
    let mut untried = Vec::from_iter(left.filter(|time| later.binary_search(time).is_ok()));
    untried.sort();

    if !untried.is_empty() {
        log::warn(format!(
            "stopped at {}, and did not try {}; see `simba history {} --owed`",
            job.local(time),
            times_in_words(&untried, |time| job.local(time)),
            job.name
        ));
    }
}

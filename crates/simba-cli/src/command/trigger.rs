//! `simba trigger NAME`: asks the leader of a schedule to run its command now.

use std::{
    env::{var, var_os},
    process::ExitCode,
};

use serde::Serialize;
use simba::{
    Error, Inspector, Simba,
    schedule::{RunEnd, RunOutcome, Trigger, TriggerError, TriggeredRun},
};

use super::{leases::store_is_missing, manage::find_schedule};
use crate::{
    args::TriggerArgs,
    client,
    duration::show,
    exit::{BUSY, Exit, LOST, NO, UNAVAILABLE, USAGE},
    log,
    output::{self, Format},
    runtime::block_on,
    settings::Settings,
    signals::Signals,
    store, term_socket,
};

#[derive(Serialize)]
struct TriggerJson<'a> {
    v: u8,
    name: &'a str,
    /// `started`, `succeeded` or `failed`.
    state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    exit_code: Option<u8>,
    leader: Option<String>,
}

pub(crate) fn trigger(settings: &Settings, args: &TriggerArgs, format: Format) -> Result<ExitCode, Exit> {
    let never = || {
        let text = format!(
            "no process has ever led {:?} on this store; `simba jobs` lists the schedules",
            args.name.as_str()
        );
        Exit::new(BUSY, text)
    };

    if store_is_missing(settings) {
        return Err(never());
    }

    block_on(async {
        let inspector = store::inspector(settings)?;
        if inspector.who(args.name.as_str()).await?.is_none() {
            return Err(never());
        }

        let find = async |store: &Inspector| {
            store.schedule(args.name.as_str()).await?.ok_or_else(|| Error::NoSchedule(args.name.clone()))
        };
        let job = match find_schedule(&inspector, &args.name, find).await {
            Err(error @ Error::NoSchedule(_)) => return Err(Exit::new(BUSY, error.to_string())),
            job => job?,
        };

        refuse_own_run(&inspector, args).await?;
        if job.is_running() {
            log::info(format!("a run is in progress; waiting up to {} for it to finish", show(args.timeout)));
        }

        let mut signals = Signals::new(false)?;
        client::with(settings, async |client| request(client, args, format, &mut signals).await).await
    })
}

/// The command of a job would wait for its own end. A process that it leaves behind may trigger the job.
async fn refuse_own_run(inspector: &Inspector, args: &TriggerArgs) -> Result<(), Exit> {
    let name = args.name.as_str();
    let run_id = var("SIMBA_RUN_ID").unwrap_or_default();
    let Some(scheduled) = run_id.strip_prefix(&format!("{name}@")) else { return Ok(()) };
    // No run waits for a hook, which has no socket.
    if var_os(term_socket::VARIABLE).is_none() {
        return Ok(());
    }

    tokio::time::sleep(Trigger::OWN_RUN_PATIENCE.min(args.timeout)).await;
    let runs = inspector.history(name).await?.runs;
    if !runs
        .iter()
        .any(|run| run.outcome == RunOutcome::Running && run.scheduled.as_millis().to_string() == scheduled)
    {
        return Ok(());
    }

    let message = format!(
        "a run of {name:?} cannot trigger its own job, because the new run would wait for it, so nothing ran; \
         repeat the work in a loop, or trigger the job from a hook"
    );
    Err(Exit::new(BUSY, message))
}

async fn request(
    client: &Simba,
    args: &TriggerArgs,
    format: Format,
    signals: &mut Signals,
) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    let mut trigger = client.trigger(name)?;
    if let Some(time) = args.at {
        trigger = trigger.at(time).map_err(exit)?;
    }

    let run = tokio::select! {
        biased;
        signal = signals.ending() => {
            let was_waiting = trigger.withdraw().await.map_err(exit)?;
            log::info(if was_waiting { "cancelled the request; nothing ran" } else { "the run may have started" });
            return Err(Exit::by_signal(signal));
        }
        run = trigger.start(args.timeout) => run.map_err(exit)?,
    };

    let leader = run.leader().map(ToString::to_string);
    let at = leader.as_ref().map_or_else(String::new, |leader| format!(" on {leader}"));
    log::info(format!("{name:?} started{at}"));

    let (state, code) = if args.wait { wait(&run, signals).await? } else { ("started", None) };
    if state == "failed" {
        let with_code = code.map_or_else(String::new, |code| format!(" with code {code}"));
        log::warn(format!("{name:?} failed{with_code}; see `simba history {name}` and the leader's log"));
    }

    if format == Format::Json {
        output::json(&TriggerJson { v: 1, name, state, exit_code: code, leader });
    }
    Ok(ExitCode::from(if state == "failed" { code.unwrap_or(NO) } else { 0 }))
}

/// Returns how the run ended, and its exit code.
async fn wait(run: &TriggeredRun, signals: &mut Signals) -> Result<(&'static str, Option<u8>), Exit> {
    let end = tokio::select! {
        biased;
        signal = signals.ending() => {
            log::info("the run continues");
            return Err(Exit::by_signal(signal));
        }
        end = run.end() => end.map_err(exit)?,
    };
    Ok(match end {
        RunEnd::Succeeded => ("succeeded", Some(0)),
        RunEnd::Failed { code, .. } => ("failed", code),
        _ => ("failed", None),
    })
}

fn exit(error: TriggerError) -> Exit {
    match error {
        TriggerError::NotStarted(_) => Exit::new(BUSY, error.to_string()),
        // A script that repeats the command after 75 would run the job twice.
        TriggerError::Lock(_) => Exit::new(UNAVAILABLE, error.to_string()),
        TriggerError::Lost { .. } => Exit::new(LOST, error.to_string()),
        TriggerError::LeaderTooOld { .. } => Exit::new(UNAVAILABLE, error.to_string()),
        TriggerError::NotPast { .. } => Exit::new(USAGE, error.to_string()),
        TriggerError::Simba(error) => error.into(),
        error => Exit::bug(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_may_still_run_does_not_exit_as_if_nothing_ran() {
        assert_eq!(exit(TriggerError::Lock(Error::Closed.into())).code, UNAVAILABLE);
    }
}

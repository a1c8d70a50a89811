//! Programs that use the API that commit c2cbd256 added. cargo-semver-checks compares the remaining
//! signatures.

use std::{num::NonZeroU32, time::Duration};

use simba::{
    AnyLock, ErrorKind, Event, FencingToken, JointTerm, LeaseName, LockError, SettingsReader, Severity,
    Simba, Term,
    schedule::{CancelError, RunOutcome, ScheduleOptions, StopReason, Tick, When},
    testing,
};

const LIMIT: Duration = Duration::from_secs(60);

type Done = Result<(), Box<dyn std::error::Error>>;

/// Only compiled.
fn placement_and_events(simba: &Simba, when: When, event: &Event, error: &LockError) -> Done {
    let schedule = simba.schedule("report", when)?.balance().priority(2).preempt_delay(LIMIT);
    let election = schedule.definition("version 2").run_blocking_fn(|tick: Tick| {
        let _: Option<StopReason> = tick.stop_reason();
    })?;
    election.set_eligible(false);

    let local = simba.local_schedule(&LeaseName::new("report")?);
    local.cancel_retries();
    local.switch_off();

    let _: (&str, Severity, String) = (event.name(), event.describe().severity, event.describe().summary);
    let _: ErrorKind = error.kind();
    Ok(())
}

#[tokio::test]
async fn a_past_time_runs_under_a_lock_and_leaves_a_note() -> Done {
    let simba = Simba::connect("memory:").await?;
    simba.set_max_running(NonZeroU32::new(1));

    let mut options = ScheduleOptions::default();
    options.timeout = Some(LIMIT);
    let schedule = simba.schedule("report", When::cron("0 3 29 2 *", "UTC")?)?.options(options);
    let task = schedule.lock("database")?.slots(2).run_fn(|tick: Tick| async move {
        assert!(tick.lock().is_some_and(Term::is_valid) && tick.time_left().is_some());
        tick.add_note("12 rows");
    })?;
    task.elected().await.ok_or("no term")?;

    let past = simba::jobs::text::time("2020-02-29T03:00:00Z")?;
    simba.trigger("report")?.at(past)?.start(LIMIT).await?.end().await?;
    task.stop_after_run().await;

    let run = simba.inspect().history("report").await?.runs.remove(0);
    assert_eq!((run.scheduled, run.outcome), (past, RunOutcome::Succeeded));
    assert!(run.note.is_some_and(|note| note.contains("12 rows")));
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_run_is_cancelled() -> Done {
    let simba = Simba::connect("memory:").await?;
    let schedule = simba.schedule("report", When::cron("0 3 29 2 *", "UTC")?)?.timeout(LIMIT * 10);
    let task = schedule.run_fn(|tick: Tick| async move { Err::<(), _>(tick.stopped().await.as_str()) })?;
    task.elected().await.ok_or("no term")?;
    let _run = simba.trigger("report")?.start(LIMIT).await?;

    let inspector = simba.inspect();
    while inspector.history("report").await?.runs.iter().all(|run| run.started.is_none()) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }

    assert_eq!(inspector.cancel_run("report", "operator", LIMIT).await?.outcome, RunOutcome::Cancelled);
    assert!(matches!(
        inspector.cancel_run("report", "operator", LIMIT).await,
        Err(CancelError::NotRunning(_))
    ));
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn any_lock_is_held_for_a_limited_time() -> Done {
    let simba = Simba::connect("memory:").await?;
    let lock = AnyLock::from(simba.semaphore("api", 1)?).hold_at_most(LIMIT * 10);

    let held = lock.acquire(Some(LIMIT)).await?;
    let term: JointTerm = held.term();
    assert_eq!(held.slot(), Some(0));
    assert_eq!(lock.holders().await?.len(), 1);

    held.release().await?;
    assert!(!term.is_valid() && term.terms()[0].loss_at_release().is_none());
    simba.close().await;
    Ok(())
}

#[test]
fn a_program_reads_the_settings_of_the_command() -> Done {
    let variables = [("SIMBA_NODE".to_owned(), "web-1".to_owned())];
    let settings = SettingsReader::default().variables(variables).read()?;
    assert_eq!(settings.node.ok_or("no node")?.as_str(), "web-1");

    let wrong = SettingsReader::default().value("lease", "soon", "a flag").read();
    assert!(wrong.is_err_and(|error| error.faults().len() == 1));
    Ok(())
}

#[test]
fn a_test_chooses_the_token_and_the_attempt() -> Done {
    let token = FencingToken::new(7).ok_or("no token")?;
    assert_eq!(testing::term_with_token(token).token(), token);
    assert_eq!(testing::retry_of(&testing::tick()).retry(), 1);
    Ok(())
}

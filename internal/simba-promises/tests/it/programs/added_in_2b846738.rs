//! Programs that use the API that commit 2b846738 added. cargo-semver-checks compares the remaining
//! signatures.

use std::{sync::mpsc, time::Duration};

use simba::{
    LeaseName, Simba, StoreOptions, TomlEntry,
    jobs::Scheduled,
    schedule::{PauseOptions, Run, RunOutcome, State, Tick, When},
    sqlite::Sharing,
};
use simba_sql::{mysql::MysqlConfig, postgres::PostgresConfig};

const LIMIT: Duration = Duration::from_secs(60);

type Done = Result<(), Box<dyn std::error::Error>>;

/// Only compiled.
fn settings(postgres: PostgresConfig, mysql: MysqlConfig) {
    let _ = StoreOptions::default().password_command("cat token").sqlite_sharing(Sharing::OtherProcesses);

    let options = StoreOptions::default().password(|| std::fs::read_to_string("token"));
    let source = options.password_source();
    let _: PostgresConfig = postgres.password_source(source.clone()).terminate(false);
    let _: MysqlConfig = mysql.password_source(source.clone()).terminate(false).broadcast(false);
}

#[tokio::test]
async fn a_run_is_retried_and_its_last_attempt_is_reported() -> Done {
    let simba = Simba::connect("memory:").await?;
    let (report, reported) = mpsc::channel();
    let task = simba
        .schedule("report", When::cron("0 3 29 2 *", "UTC")?)?
        .retries(2)
        .retry_delay(Duration::from_millis(10))
        .on_outcome(move |run: &Run| report.send((run.attempt, run.outcome)).expect("a receiver"))
        .run((), |tick: Tick, ()| async move { if tick.retry() == 0 { Err("disk full") } else { Ok(()) } })?;

    let term = task.elected().await.ok_or("no term")?;
    term.span().in_scope(|| assert!(term.is_valid()));
    simba.trigger("report")?.start(LIMIT).await?.end().await?;
    task.stop_after_run().await;
    assert_eq!(Vec::from_iter(reported.try_iter()), [(2, RunOutcome::Succeeded)]);

    let inspector = simba.inspect();
    let first = inspector.history("report").await?.runs.remove(1);
    assert!(first.retried && !first.has_failed());

    inspector.pause_schedule("report", PauseOptions::default()).await?;
    let shorter = inspector.pause_schedule("report", PauseOptions::default().duration(LIMIT)).await?;
    assert!(shorter.kept_longer);
    assert!(State::ALL.contains(&State::Overrunning));
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn keys_and_permits_are_listed() -> Done {
    let simba = Simba::connect("memory:").await?;
    let key = simba.keyed_lock("account", "ada")?.acquire().await?;
    let api = simba.semaphore("api", 2)?.preemptible();
    let permit = api.acquire().await?;
    assert_eq!(simba.permits()[&LeaseName::new("api")?], 1);

    let inspector = simba.inspect();
    let leases = inspector.leases_and_keys("").await?;
    assert_eq!(simba::keyed::families(&leases)[0].name.as_str(), "account");
    assert!(inspector.listing("api").await?.leases.iter().any(|lease| lease.name == *permit.term().name()));
    assert!(inspector.expiring("api").await?.is_none());

    key.release().await?;
    permit.release().await?;
    simba.close().await;
    Ok(())
}

#[test]
fn a_program_reads_the_settings_of_a_schedule() -> Done {
    let entries = TomlEntry::parse("every = '1h'\nretries = 2\nretry_delay = '1m'", "jobs.toml")?;
    let said: Vec<_> = entries.iter().filter_map(|entry| Some((entry.key.as_str(), entry.text()?))).collect();

    assert!(Scheduled::read(&said).is_ok());
    assert_eq!(Scheduled::retries(&said), Some(2));
    assert_eq!(Scheduled::retry_delay(&said), Some(LIMIT));
    Ok(())
}

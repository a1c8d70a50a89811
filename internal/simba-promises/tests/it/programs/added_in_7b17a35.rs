//! Programs that use the API that commit 7b17a35 added. cargo-semver-checks compares the remaining
//! signatures.

use std::{io, time::Duration};

use serde_json::json;
use simba::{
    Error, FencingToken, Inspector, RevokeReason, SessionSettings, Simba, StoreId, StoreOptions, Task, Term,
    Timing,
    control::{self, Answer, Health, Wanted},
    schedule::{RunEnd, Tick, When},
    testing,
};

const LIMIT: Duration = Duration::from_secs(60);

type Done = Result<(), Box<dyn std::error::Error>>;

/// Only compiled: it would handle the signals of the test process, and drain this user's processes.
async fn service(url: &str, id: StoreId) -> Done {
    let options = StoreOptions::default().renewed_url(|| std::fs::read_to_string("/run/secrets/store-url"));
    let simba = Simba::builder_with(url, &options)?.store_id(id).drainable(true).build()?;
    let _: axum::Router = axum::Router::new()
        .nest("/simba", simba_axum::router(&simba))
        .nest("/store", simba_axum::store_router(&simba.inspect(), &simba::plain_url(url)));
    let _: Vec<Answer<Health>> = control::health(LIMIT).await?;
    let _: Vec<Answer> = control::step_down(&Wanted::new(&"job".parse()?, url, None), LIMIT, LIMIT).await?;
    let _: Vec<Answer> = control::drain(LIMIT, LIMIT).await?;
    let _: Vec<Answer> = control::end_drain(LIMIT).await?;
    let _: Option<Duration> = control::drained();
    let _: simba::Forgotten = simba.inspect().forget_tokens("order.", LIMIT).await?;
    simba.shutdown_on_signal()?.await;
    Ok(())
}

#[tokio::test]
async fn an_election_names_its_leader_and_its_ended_terms() -> Done {
    let runtime = tokio::runtime::Handle::current();
    let executor = move |task: Task| drop(runtime.spawn(task));
    let simba = Simba::builder_from_url("memory:")?.node("a").executor(executor).build()?;
    simba.ping().await?;
    let election = simba.election("report")?.start()?;
    let term: Term = election.elected().await.ok_or("no term")?;
    let leader = election.leader().await?.ok_or("no leader")?;
    assert_eq!((leader.owner.node.as_str(), leader.token, leader.is_this_client), ("a", term.token(), true));
    assert!(simba.metrics().contains("simba_leader{name=\"report\"} 1\n"));
    assert_eq!(serde_json::to_value(simba.snapshot())?["elections"][0]["token"], "1");

    election.stop().await;
    let ended = simba.ended_terms();
    assert_eq!((ended[0].name.as_str(), ended[0].reason), ("report", RevokeReason::Stopped));
    assert!(ended[0].loss.is_none() && term.sleep_blocking(LIMIT).is_err());
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_triggered_run_is_recorded() -> Done {
    let simba = Simba::connect("memory:").await?;
    let yearly = When::cron("0 3 1 1 *", "UTC")?;
    let schedule = simba.schedule("report", yearly)?.check(|| io::Result::Ok(()));
    let task = schedule.run((), |tick: Tick, ()| async move {
        tick.set_exit_code(if tick.is_by_hand() { 3 } else { 4 });
        Err::<(), _>("failed")
    })?;
    task.elected().await.ok_or("no term")?;
    assert_eq!(simba.trigger("report")?.start(LIMIT).await?.end().await?, RunEnd::of_code(3));
    let records = simba.inspect().schedules("").await?;
    assert!(records[0].name.as_str() == "report" && records[0].last.is_some_and(|last| last.by_hand));
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_store_has_an_identity_and_raises_tokens() -> Done {
    let directory = tempfile::tempdir()?;
    let url = format!("sqlite:{}", directory.path().join("simba.db").display());
    let inspector = Inspector::new(simba::open_store(&url, &StoreOptions::default())?).limit(LIMIT);
    let id: StoreId = inspector.create_store().await?.id().ok_or("no identity")?;
    assert_eq!(inspector.identity().await?.id(), Some(id.to_string().parse()?));
    let raised = inspector.raise_token("job", FencingToken::new(41).ok_or("a token")?).await?;
    assert_eq!(serde_json::to_value(inspector.who("job").await?)?["token"], raised.to_string());

    let simba = Simba::builder_from_url(&url)?.store_id(id).build()?;
    assert!(simba.lock("job")?.acquire().await?.token().get() > 41);
    simba.close().await;
    Ok(())
}

#[test]
fn timing_is_read_from_settings_and_from_json() -> Done {
    let file = "[session]\nlease_duration = \"30s\"\n";
    let timing = SessionSettings::new().toml(file, "simba.toml").timing()?;
    assert_eq!(timing, Timing::builder().lease(Duration::from_secs(30)).build()?);
    assert_eq!(timing, serde_json::from_value::<Timing>(json!({ "lease_duration": "30s" }))?);
    Ok(())
}

#[test]
fn a_function_is_tested_without_a_cluster() {
    let (first, late) = (testing::term(), testing::tick());
    testing::lose(late.term());
    assert!(first.is_valid() && !late.term().is_valid() && late.token() > first.token());
    assert_eq!(testing::tick_at(std::time::UNIX_EPOCH + LIMIT).planned_millis(), 60_000);
    assert_eq!(testing::partition(3, 8).index(), 3);
}

/// Parsing connects to nothing.
#[test]
fn every_form_of_a_url_is_taken() -> Done {
    use simba::{mysql::MysqlConfig, postgres::PostgresConfig, redis::RedisConfig};

    let certificates = simba_services::Certificates::new();
    let [cert, key] = [certificates.cert(), certificates.key()].map(|path| path.display().to_string());
    for url in [
        format!(
            "postgres://db.example/app?sslmode=verify-full&sslrootcert=system&sslcert={cert}&sslkey={key}"
        ),
        "postgres://?host=db.example&port=5433&user=app&password=secret&dbname=app".to_owned(),
        "postgres://app@db.example/app?passfile=/srv/pgpass&options=-csearch_path%3Dops".to_owned(),
        "postgres://app@db.example/app?application_name=jobs&connect_timeout=2&channel_binding=prefer"
            .to_owned(),
    ] {
        PostgresConfig::from_url(&url)?;
    }
    MysqlConfig::from_url(&format!(
        "mysql://app@db.example/app?ssl-mode=required&ssl-cert={cert}&ssl-key={key}"
    ))?;
    MysqlConfig::from_url("mysql://app@localhost/app?socket=/srv/mysqld.sock")?;
    for url in ["unix://app:secret@/srv/redis.sock?db=2", "valkey://cache.example", "valkeys://cache.example"]
    {
        RedisConfig::from_url(url)?;
    }
    Ok(())
}

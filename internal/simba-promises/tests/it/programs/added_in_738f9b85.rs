//! Programs that use the API that commit 738f9b85 added. cargo-semver-checks compares the remaining
//! signatures.

use std::time::Duration;

use simba::{
    Error, LeaseName, LockError, Permit, Simba, StoreId, StoreOptions, Term, TermExpired,
    backend::RecordKind,
    bucket::{BucketBackend, BucketConfig},
    kubernetes::{KubernetesBackend, KubernetesConfig},
    schedule::{PauseOptions, RunOutcome, State, Tick, When},
};

const LIMIT: Duration = Duration::from_secs(60);

type Done = Result<(), Box<dyn std::error::Error>>;

/// Only compiled: it would handle the signals of the test process.
async fn service(simba: Simba, id: StoreId) -> Done {
    async fn relay(term: Term, (): ()) -> Result<(), TermExpired> {
        while !term.is_stalled() {
            term.progress();
            term.sleep(LIMIT).await?;
        }
        Ok(())
    }
    simba.election("relay")?.graceful().progress_timeout(LIMIT).run_while_leader((), relay)?.detach();
    let _ = simba.group("billing", 8)?.graceful().progress_timeout(LIMIT);
    let _ = simba.keyed_election("tenant", 7_u64.to_be_bytes())?.start_once()?;
    let _: axum::Router = simba_axum::router(&simba).layer(axum::Extension(simba_axum::Operator::new("ada")));
    let inspector = simba.inspect().store_id(id);
    let leases = inspector.leases("").await?;
    let _: Vec<simba::presence::DrainedNode> = simba::presence::drained(&inspector, &leases).await?;
    let _: usize = inspector.groups(&leases).await?.len() + inspector.blockers(Some("job")).await?.len();
    let _: bool = inspector.retire_group("billing").await?;
    let _: Option<(BucketBackend, BucketConfig, KubernetesBackend, KubernetesConfig)> = None;
    simba.begin_shutdown_on_signal()?.await;
    simba.begin_shutdown().await;
    Ok(())
}

/// Only compiled.
fn register<S: simba::ServerStore>() -> Result<(), Error> {
    simba::register_store::<S>("custom")
}

#[tokio::test]
async fn each_key_has_a_lock_of_its_own() -> Done {
    let simba = Simba::connect("memory:").await?;
    let ada = simba.keyed_lock("account", "ada@example.com")?;
    let held = ada.acquire().wait(LIMIT).await?;
    assert_eq!(held.name().as_str(), "~account=ada@example.com");
    assert_eq!(held.name(), &simba::keyed::name("account", b"ada@example.com")?);
    assert!(ada.try_acquire().await?.is_none());
    let _others = simba.keyed_lock_all("account", ["bob", "eve"])?.acquire().await?;
    let families = simba.inspect().families().await?;
    assert_eq!((families[0].name.as_str(), families[0].held, families[0].sessions), ("account", 3, 1));

    let first = held.token();
    held.release().await?;
    assert_eq!(simba.inspect().keyed_locks("account").await?.len(), 2);
    assert!(ada.acquire().await?.token() > first);
    simba.close().await;
    Ok(())
}

/// Processes exclude each other only if they derive the same name.
#[test]
fn a_key_keeps_its_stored_name() -> Done {
    assert_eq!(simba::keyed::name("file", "a b/é")?.as_str(), "~file=a%20b%2F%C3%A9");
    assert_eq!(
        simba::keyed::name("file", [b'a'; 200])?.as_str(),
        "~file=#C2A908D98F5DF987ADE41B5FCE213067EFBCC21EF2240212A41E54B5E7C28AE5"
    );
    Ok(())
}

#[tokio::test]
async fn a_semaphore_admits_its_number_of_owners() -> Done {
    let simba = Simba::connect("memory:").await?;
    let api = simba.semaphore("api", 2)?;
    let (one, other): (Permit, Permit) = (api.acquire().wait(LIMIT).await?, api.acquire().await?);
    assert!(one.slot() + other.slot() == 1 && api.try_acquire().await?.is_none());
    assert_eq!(simba::semaphore::slot_of(one.term().name()), Some(("api", one.slot())));
    other.release().await?;
    let record = simba.inspect().semaphore("api").await?.ok_or("no semaphore")?;
    assert_eq!((record.slots, record.holders[&one.slot()].token), (2, one.token()));

    let larger = simba.semaphore("api", 3)?;
    let refusal: LockError = larger.try_acquire().await.err().ok_or("it has another number of slots")?;
    assert!(!refusal.is_contended() && !refusal.is_store_unavailable());
    assert_eq!(larger.resize().await?, Some(2));
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_schedule_has_a_history_and_is_paused_and_retired() -> Done {
    let simba = Simba::builder_from_url("memory:")?.node("a").build()?;
    let yearly = simba.schedule("report", When::cron("0 3 1 1 *", "UTC")?)?.max_restarts(3).graceful();
    let task = yearly.progress_timeout(10 * LIMIT).run((), |tick: Tick, ()| async move {
        tick.set_stderr("disk full");
        Err::<(), _>("no space")
    })?;
    task.elected().await.ok_or("no term")?;
    simba.trigger("report")?.start(LIMIT).await?.end().await?;
    let inspector = simba.inspect();
    let options = PauseOptions::default().duration(10 * LIMIT).reason("migration").by("ada");
    let paused = inspector.pause_schedule("report", options).await?;
    assert!(paused.ignored_by.is_empty() && paused.pause.by.as_deref() == Some("ada"));
    assert_eq!(inspector.schedules("").await?[0].status(paused.pause.since).state, State::Paused);
    assert!(inspector.resume_schedule("report").await?);

    task.stop().await;
    let run = inspector.history("report").await?.runs.remove(0);
    assert_eq!(
        (run.outcome, run.manual, run.stderr.as_deref()),
        (RunOutcome::Failed, true, Some("disk full"))
    );
    inspector.retire_schedule("report").await?;
    assert!(!inspector.is_schedule("report").await?);
    assert!(matches!(inspector.history("report").await, Err(Error::NoSchedule(_))));
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_leader_advertises_its_address_and_a_program_keeps_a_record() -> Done {
    let simba = Simba::builder_from_url("memory:")?.advertise("http://a.example").build()?;
    let election = simba.election("api")?.start()?;
    let term = election.elected().await.ok_or("no term")?;
    let address = async {
        loop {
            match election.leader().await.map(|leader| leader?.address) {
                Ok(None) => tokio::time::sleep(Duration::from_millis(10)).await,
                found => break found,
            }
        }
    };
    assert_eq!(tokio::time::timeout(LIMIT, address).await??.as_deref(), Some("http://a.example"));

    let (kind, inspector) = (RecordKind::new("cursor"), simba.inspect());
    inspector.update_record(kind, term.name(), Some(term.token()), |_| Some("41".to_owned())).await?;
    let record = inspector.record(kind, &LeaseName::new("api")?).await?.ok_or("no record")?;
    assert_eq!((&*record.text, inspector.records(kind, "").await?.len()), ("41", 1));
    simba.close().await;
    Ok(())
}

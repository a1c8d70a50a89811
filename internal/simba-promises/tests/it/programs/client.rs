//! What the documentation of `simba-lease` showed.

use std::fmt::Debug;

#[test]
fn blocking() -> Result<(), impl Debug> {
    use simba::{Simba, blocking::wait};
    use std::time::Duration;

    let simba = wait(Simba::connect("memory:"))??;
    let held = wait(simba.lock("import")?.acquire().wait(Duration::from_secs(10)))??;
    held.ensure_valid(Duration::from_secs(1))?;
    assert_eq!(held.token().get(), 1);
    wait(held.release())??;
    wait(simba.close())?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn builder() -> Result<(), impl Debug> {
    use simba::clock::{BootClock, Clock};
    use simba::{Simba, Timing, memory::MemoryBackend};
    use std::time::Duration;

    let store = MemoryBackend::new(|| BootClock.now().as_nanos());
    let simba = Simba::builder(store)
        .node("web-2")
        .timing(Timing::builder().lease(Duration::from_secs(30)).build()?)
        .on_event(|event| println!("{event:?}"))
        .build()?;
    assert_eq!(simba.node().as_str(), "web-2");
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn client() -> Result<(), impl Debug> {
    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = simba::Simba::connect("memory:").await?;
        simba.close().await;

        let error = simba::Simba::connect("carrier-pigeon:loft-3").await.unwrap_err();
        assert!(error.to_string().contains("\"carrier-pigeon\""));
        Ok::<(), simba::Error>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn clock_1() {
    use simba::clock::{BootClock, Clock};

    let before = BootClock.now();
    assert!(BootClock.now() >= before);
}

#[test]
fn clock_2() {
    use simba::clock::{Clock, ManualClock};
    use std::time::Duration;

    let clock = ManualClock::new();
    let before = clock.now();
    clock.advance(Duration::from_secs(15));
    assert_eq!(clock.now().saturating_since(before), Duration::from_secs(15));
}

#[test]
fn election() -> Result<(), impl Debug> {
    use simba::clock::{BootClock, Clock};
    use simba::{Flow, LeadError, Simba, memory::MemoryBackend};

    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::builder(MemoryBackend::new(|| BootClock.now().as_nanos())).build()?;
        let greeting = String::from("led with token");
        let greeting = &greeting;
        let said: Result<_, LeadError<std::io::Error>> = simba
            .election("report")?
            .lead(|term| async move { Ok(Flow::Stop(format!("{greeting} {}", term.token()))) })
            .await;
        assert_eq!(said?, "led with token 1");
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn fence() -> Result<(), impl Debug> {
    use simba::{FencedCell, FencingToken};

    let ledger = FencedCell::new(Vec::new());
    let (seven, eight) = (FencingToken::new(7).unwrap(), FencingToken::new(8).unwrap());

    ledger.write(eight, |entries| entries.push("by the new owner"))?;
    let stale = ledger.write(seven, |entries| entries.push("by the old one")).unwrap_err();
    assert_eq!(stale.highest, eight);
    assert_eq!(ledger.read(|entries| entries.len()), 1);
    Ok::<(), simba::Stale>(())
}

#[test]
fn group() -> Result<(), impl Debug> {
    use simba::{Simba, group::Partition};
    use std::time::Duration;

    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        let (told, mut tell) = tokio::sync::mpsc::unbounded_channel();
        let task = simba.group("billing", 4)?.run(told, |partition: Partition, told| async move {
            told.send(partition.index()).map_err(|error| error.to_string())?;
            partition.term().revoked().await;
            Ok::<_, String>(())
        })?;
        let mut mine = Vec::new();
        while mine.len() < 4 {
            mine.extend(tell.recv().await);
        }
        mine.sort_unstable();
        assert_eq!(mine, [0, 1, 2, 3]);
        task.stop().await;
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn group_record() -> Result<(), impl Debug> {
    use simba::Simba;

    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        assert_eq!(simba.group("billing", 64)?.resize().await?, None);
        assert_eq!(simba.group("billing", 128)?.resize().await?, Some(64));
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn group_view() -> Result<(), impl Debug> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        use simba::{Simba, group::groups};

        let simba = Simba::connect("memory:").await?;
        let mut task = simba.group("billing", 2)?.run((), |_, ()| std::future::pending::<()>())?;
        while task.assignment().owned.len() < 2 {
            task.changed().await;
        }
        let all = groups(&simba.inspect().leases("").await?);
        assert_eq!((all[0].name.as_str(), all[0].partitions, all[0].owners.len()), ("billing", 2, 2));
        task.stop().await;
        simba.close().await;
        Ok::<(), simba::Error>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn jobs_1() -> Result<(), impl Debug> {
    {
        use simba::{Simba, group::Partition, jobs::JobSettings, schedule::Tick};
        use std::sync::{
            Arc,
            atomic::{AtomicU32, Ordering},
        };

        type App = Arc<AtomicU32>;

        #[simba::scheduled(lease = "clean-up", every = "50ms")]
        async fn clean_up(tick: Tick, app: App) {
            app.fetch_add(1, Ordering::Relaxed);
        }

        #[simba::partitioned(group = "billing", partitions = 4, grace = "30s")]
        async fn bill(partition: Partition, app: App) {
            partition.term().revoked().await;
        }

        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let simba = Simba::connect("memory:").await?;
            let app = App::default();
            // A file and the variables `SIMBA_JOBS__..` may say otherwise than the attributes; what comes
            // later counts.
            let settings = JobSettings::new()
                .toml("[jobs.clean-up]\nevery = \"20ms\"\n\n[jobs.billing]\nenabled = false\n", "simba.toml")
                .env();
            let jobs = simba.register(app.clone(), simba::jobs![clean_up, bill], &settings)?;
            assert!(jobs.schedule("clean-up").is_some() && jobs.group("billing").is_none());
            while app.load(Ordering::Relaxed) < 3 {
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
            jobs.stop().await;
            simba.close().await;
            Ok::<(), Box<dyn std::error::Error>>(())
        })?;
    }
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn jobs_2() {
    use simba::jobs::Job;

    let job: Job<()> = Job::scheduled("clean-up", &[("every", "5m")], |tick, ()| async move { drop(tick) });
    assert_eq!(job.name(), "clean-up");
}

#[test]
fn jobs_3() {
    {
        use simba::schedule::Tick;

        #[simba::scheduled(lease = "digest", delay = "10s")]
        fn digest(_: Tick) {}

        let jobs: [simba::jobs::Job<()>; 1] = simba::jobs![digest];
        assert_eq!(jobs[0].name(), "digest");
    }
}

#[test]
fn jobs_settings_1() {
    use simba::jobs::JobSettings;

    let settings = JobSettings::new().set("clean-up", "enabled", "false");
    assert!(settings.faults().is_empty());
    let settings = settings.toml("[jobs.clean-up]\nevery = 5\nevry = \"5m\"\n", "simba.toml");
    assert_eq!(settings.faults().len(), 2, "line 2 and line 3");
}

#[test]
fn jobs_settings_2() -> Result<(), impl Debug> {
    use simba::{
        Simba,
        jobs::{Job, JobSettings},
    };

    let mail = [Job::scheduled("mail", &[("every", "5m")], |_, _server: String| async {})];
    let bills = [Job::scheduled("bills", &[("every", "1h")], |_, _rate: u32| async {})];
    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        let settings = JobSettings::new().set("bills", "every", "2h").known(["mail", "bills"]);
        simba.register("localhost".to_owned(), mail, &settings)?;
        simba.register(7, bills, &settings)?;
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn simba_1() -> Result<(), impl Debug> {
    use simba::{Flow, LeadError, Simba};
    use std::time::Duration;

    fn settle(token: u64) {}
    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;

        let settled: Result<u32, LeadError<simba::TermExpired>> = simba
            .election("report")?
            .lead(|term| async move {
                let mut settled = 0;
                for _batch in 0..3 {
                    // Do not begin a step that the term may not outlast,
                    term.ensure_valid(Duration::from_secs(2))?;
                    // and let the resource refuse a token below the highest it has seen.
                    settle(term.token().get());
                    settled += 1;
                }
                Ok(Flow::Stop(settled))
            })
            .await;
        assert_eq!(settled?, 3);

        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn simba_2() -> Result<(), impl Debug> {
    use simba::{Simba, Term, TermExpired};
    use std::{
        sync::Arc,
        sync::atomic::{AtomicU32, Ordering},
        time::Duration,
    };

    async fn bill(term: Term, done: Arc<AtomicU32>) -> Result<(), TermExpired> {
        loop {
            term.ensure_valid(Duration::from_millis(100))?;
            done.fetch_add(1, Ordering::SeqCst);
            tokio::task::yield_now().await;
        }
    }

    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        let done = Arc::new(AtomicU32::new(0));
        let billing = simba.election("billing")?.run_while_leader(Arc::clone(&done), bill)?;
        while done.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }

        // Revokes the term, drops the work, frees the lease; then it is done.
        billing.stop().await;
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn simba_3() -> Result<(), impl Debug> {
    use simba::{RevokeReason, Simba, TermEvent};

    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        let mut terms = simba.election("cache")?.terms()?;
        while let Some(event) = terms.next().await {
            match event {
                TermEvent::Elected(term) => {
                    assert_eq!(term.token().get(), 1);
                    drop(terms.election().stop());
                }
                TermEvent::Revoked { reason, .. } => assert_eq!(reason, RevokeReason::Stopped),
                _ => {}
            }
        }
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn listener() {
    use simba::{Listener, RevokeReason, Term};

    struct Printer;

    impl Listener for Printer {
        async fn elected(&self, term: Term) {
            println!("elected with token {}", term.token());
        }
        async fn revoked(&self, term: Term, reason: RevokeReason) {
            println!("token {} is over: {reason}", term.token());
        }
    }
}

#[test]
fn lock_acquire() -> Result<(), impl Debug> {
    use simba::{LockError, Simba};
    use std::time::Duration;
    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        let held = simba.lock("import")?.acquire().await?;
        let error = simba.lock("import")?.acquire().wait(Duration::from_millis(20)).await.unwrap_err();
        assert!(matches!(error, LockError::TimedOut { .. }));
        held.release().await?;
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn lock_many() -> Result<(), impl Debug> {
    use simba::Simba;
    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        let held = simba.lock_all(["to", "from"])?.acquire().await?;
        assert_eq!(held.iter().map(|lock| lock.name().as_str()).collect::<Vec<_>>(), ["from", "to"]);
        held.release().await?;
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn lock() -> Result<(), impl Debug> {
    use simba::Simba;
    use std::time::Duration;

    fn write(token: u64) {}
    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        let import = simba.lock("import")?;

        let held = import.acquire().wait(Duration::from_secs(10)).await?;
        held.ensure_valid(Duration::from_secs(1))?;
        write(held.token().get());
        held.release().await?;

        // Or with the work in a closure, which is dropped if the lock is lost.
        let rows = import.with(Duration::from_secs(10), |term| async move { term.token().get() }).await?;
        assert_eq!(rows, 2);
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn schedule_1() -> Result<(), impl Debug> {
    use simba::{
        Simba,
        schedule::{Missed, When},
    };
    use std::time::Duration;

    tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
        let simba = Simba::connect("memory:").await?;
        let (ran, mut runs) = tokio::sync::mpsc::unbounded_channel();
        let task = simba
            .schedule("clean-up", When::every(Duration::from_millis(50))?)?
            .missed(Missed::Skip)
            .run(ran, |tick, ran| async move {
                ran.send((tick.planned(), tick.token())).map_err(|e| e.to_string())
            })?;
        let (first, second) = (runs.recv().await, runs.recv().await);
        assert!(first < second);
        task.stop().await;
        simba.close().await;
        Ok::<(), Box<dyn std::error::Error>>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

#[test]
fn schedule_2() {
    use simba::schedule::{Missed, up_to};

    assert!(matches!(up_to(3), Missed::UpTo(most) if most.get() == 3));
}

#[test]
fn store_1() -> Result<(), impl Debug> {
    let options = simba::StoreOptions::default().namespace("staging".parse()?).create(false);
    let _options = options;
    Ok::<(), simba::NameError>(())
}

#[test]
fn store_2() -> Result<(), impl Debug> {
    {
        let store = simba::open_store("memory:", &simba::StoreOptions::default())?;
        assert!(store.schema().is_none());
    }
    Ok::<(), simba::Error>(())
}

#[test]
fn store_3() -> Result<(), impl Debug> {
    {
        let schema = simba::store_schema("sqlite:/nowhere/simba.db")?.expect("tables");
        assert!(schema.sql.contains("create table simba_lease"));
    }
    Ok::<(), simba::Error>(())
}

#[test]
fn testing() -> Result<(), impl Debug> {
    use simba::testing::Cluster;
    use std::time::Duration;

    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let cluster = Cluster::new();
        let (a, b) = (cluster.node("a").build()?, cluster.node("b").build()?);
        let billing = a.election("billing")?.start()?;
        cluster.until("a leads", || billing.leadership().is_leader()).await;
        let standby = b.election("billing")?.start()?;

        cluster.cut_off("a");
        // Up to the deadline a may go on; after it a service must not bill any more, and somebody else may.
        cluster.advance(Duration::from_secs(16)).await;
        assert!(!billing.leadership().is_leader());
        cluster.until("b leads", || standby.leadership().is_leader()).await;
        assert_eq!(cluster.holder("billing").as_deref(), Some("b"));

        cluster.heal("a");
        b.close().await;
        a.close().await;
        Ok::<(), simba::Error>(())
    })?;
    Ok::<(), Box<dyn std::error::Error>>(())
}

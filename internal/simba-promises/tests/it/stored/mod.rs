//! What the command of an earlier commit stored opens whole: held and free leases with their tokens, the last
//! claim of a schedule, the size of a partition group and, where the commit has them, the identity, schedule
//! notes, a queue, records, alerts, a move, a run that was handed over, owed and repaired times, a keyed
//! lock, a semaphore, the keys of `--once`, a pending retry and a completed run.

mod alerts;
mod clockless;
mod conversion;
mod operations;
mod owed;
mod reports;
mod schema;
mod servers;

use std::{
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    time::Duration,
};

use serde_json::{Value, json};
use simba::{
    FencingToken, Inspector, LeaseName, PlannedInstant, Simba, StoreOptions,
    clock::{BootClock, Clock},
    connecting::open_store,
    inspecting::Forced,
    schedule::{RunEnd, ScheduleRecord},
};
use tokio::task::{JoinHandle, spawn_blocking};

use crate::old::{V0_2_0, data, dumped, since};

const LIMIT: Duration = Duration::from_secs(60);

type Done = Result<(), Box<dyn std::error::Error>>;
type Check = JoinHandle<Result<(), String>>;

/// The dump of a store, with the current time in microseconds.
fn as_of_now(text: &str) -> String {
    let now = BootClock.unix_millis() * 1_000;
    text.replace("{now}", &now.to_string()).replace("{until}", &(now + 3_600_000_000).to_string())
}

fn restore_sqlite(path: &Path, dump: &str) -> Done {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    let text = dump.replace("{boot}", boot.trim()).replace("{now}", &BootClock.now().as_nanos().to_string());
    Ok(simba::sqlite::rusqlite::Connection::open(path)?.execute_batch(&text)?)
}

/// Sends an HTTP request to a test server, and returns the body of its reply.
fn request(port: u16, line: &str, body: &str) -> Result<String, Box<dyn std::error::Error>> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    write!(stream, "{line} HTTP/1.0\r\nHost: 127.0.0.1\r\nContent-Length: {}\r\n\r\n{body}", body.len())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or("no answer")?;
    if head.contains(" 200 ") { Ok(body.to_owned()) } else { Err(answer.into()) }
}

/// Compares a store with its entry in the commit's `stored.json`. `is_queued` reads the store without Simba,
/// and returns whether the lease `held` has a waiter.
async fn opens_whole(commit: &str, kind: &str, url: &str, is_queued: impl AsyncFn() -> bool) -> Done {
    // The harness shows it if the test fails.
    eprintln!("the store of commit {commit}");
    let stored = &serde_json::from_str::<Value>(&data(commit, "stored.json"))?[kind];
    let last = |name: &str| stored["tokens"][name].as_u64().expect("a token");
    let simba = connect(url, &StoreOptions::default(), &stored["identity"]).await?;
    let inspector = simba.inspect().limit(LIMIT);
    has_leases(&inspector, stored).await?;
    if since(V0_2_0).iter().any(|later| later == commit) {
        reports::are_the_same(commit, kind, url)?;
    }

    let store = open_store(url, &StoreOptions::default())?;
    let claim = store
        .claims_of(&[LeaseName::new("nightly")?], LIMIT)
        .await?
        .into_values()
        .next()
        .ok_or("the claim is lost")?;
    assert_eq!(json!({ "planned": claim.planned.as_millis(), "finished": claim.finished }), stored["claim"]);
    assert_eq!(claim.token.get(), last("nightly"));
    if let Some(expected) = stored.get("schedules") {
        // The last run now comes from the history, which knows that `complete()` was a success.
        let mut expected = expected.clone();
        if stored.get("completed_ms").is_some() {
            expected["receipts"]["exit_code"] = 0.into();
        }
        assert_eq!(inspector.schedules("").await?.iter().map(schedule).collect::<Value>(), expected);
    }
    if let Some(expected) = stored.get("history") {
        has_records(&inspector, expected).await?;
        keeps_the_semaphore(&simba).await?;
    }
    if stored.get("retried").is_some() {
        has_attempts_and_installation(&inspector, stored).await?;
    }
    if let Some(expected) = stored.get("payroll") {
        operations::has_the_runs(&inspector, expected).await?;
    }
    if let Some(expected) = stored.get("invoices") {
        owed::has_the_account(&inspector, expected).await?;
    }
    if stored.get("moved").is_some() {
        operations::has_the_move(&inspector).await?;
    }
    if let Some(since) = stored["held_up_since_ms"].as_u64() {
        owed::is_held_up(&inspector, since).await?;
    }
    jobs_continue(&simba, url, stored).await?;

    if stored["tokens"].get("migrate").is_some() {
        operations::runs_only_the_unfinished_key(url);
    }
    if stored["tokens"].get("shards.m:").is_some() {
        operations::continues_the_resized_group(url, [last("shards.0"), last("shards.1")]);
    }
    if let Some(token) = stored["keyed"].as_u64().and_then(FencingToken::new) {
        keeps_the_keyed_lock(&simba, token).await?;
    }
    assert_eq!(simba.group("billing", 8)?.resize().await?, Some(4), "the group's size");

    // What is held stays so, and every next term has a higher token.
    assert!(simba.lock("held")?.try_acquire().await?.is_none());
    assert_eq!(is_queued().await, stored["queued"] == true, "the waiter keeps its place");
    let forced = inspector.force_release("held", FencingToken::new(last("held")).ok_or("a token")?).await?;
    std::assert_matches!(forced, Forced::Freed { .. });
    let forgotten = stored["forgotten"].as_u64().map(|token| ("forgotten", token));
    for (name, last) in
        ["free", "held", "nightly"].map(|name| (name, last(name))).into_iter().chain(forgotten)
    {
        acquires_above(&simba, name, last).await?;
    }
    simba.close().await;
    // Only a version that reads the queue removes a waiter that does not answer.
    assert!(!is_queued().await, "the queue was ignored");

    let staging = StoreOptions::default().namespace("staging".parse()?);
    let simba = connect(url, &staging, &stored["staging_identity"]).await?;
    acquires_above(&simba, "free", stored["staging"].as_u64().ok_or("a token")?).await?;
    simba.close().await;
    Ok(())
}

/// Nodes take all jobs over, at the same time because each waits for a lease duration.
async fn jobs_continue(simba: &Simba, url: &str, stored: &Value) -> Done {
    let mut checks: Vec<(&[&str], Check)> = Vec::new();
    let mut add = |jobs, key: &Value, check: fn(&str, &Value) -> Done| {
        let (url, key) = (url.to_owned(), key.clone());
        if !key.is_null() {
            checks.push((jobs, spawn_blocking(move || check(&url, &key).map_err(|error| error.to_string()))));
        }
    };

    add(&["payroll"], &stored["payroll"], operations::continues_the_alert_and_repeats_no_request);
    add(
        &["audit", "ledger", "seasonal"],
        &stored["handed_over_ms"],
        operations::continues_what_was_left_open,
    );
    add(&["export"], &stored["schedules"]["export"], operations::continues_the_alert_of_each_route);
    add(&["payouts"], &stored["pending_retry_ms"], operations::starts_the_pending_retry);
    add(&["receipts"], &stored["completed_ms"], operations::does_not_restart_the_completed_run);
    add(&["invoices"], &stored["invoices"], owed::continues_the_account);
    add(&["refunds"], &stored["refunds"], owed::keeps_what_was_cleared_or_repaired);
    add(&["transfers"], &stored["transfers"], owed::keeps_the_repair_of_an_unrecorded_run);

    let inspector = simba.inspect().limit(LIMIT);
    let mut others = inspector.schedules("").await?;
    others.retain(|job| {
        job.leader.is_none() && !checks.iter().any(|(jobs, _)| jobs.contains(&job.name.as_str()))
    });

    owed::has_the_special_cases(&inspector, stored).await?;
    conversion::keeps_every_job(url, &others).await?;
    owed::has_the_special_cases(&inspector, stored).await?;

    for (_, check) in checks {
        check.await??;
    }
    if let Some(expected) = stored.get("invoices") {
        owed::lacks_only_the_repaired_run(&inspector, expected).await?;
    }
    if stored.get("history").is_some() {
        assert!(inspector.resume_schedule("report").await?, "the pause has been converted");
    }
    Ok(())
}

/// Opens a session. Afterwards the store has an identity: the stored one, if there was one.
async fn connect(url: &str, options: &StoreOptions, stored: &Value) -> Result<Simba, simba::Error> {
    let simba = Simba::builder_on(open_store(url, options)?).build()?;
    simba.ready(LIMIT).await?;
    let identity = simba.inspect().limit(LIMIT).identity().await?.id().expect("an identity").to_string();
    assert!(stored.is_null() || *stored == identity, "the identity was {stored}, and is {identity}");
    Ok(simba)
}

async fn has_leases(inspector: &Inspector, stored: &Value) -> Done {
    let leases = inspector.leases("").await?;
    let tokens: Value = leases.iter().map(|lease| (lease.name.as_str(), lease.token.get())).collect();
    assert_eq!(tokens, stored["tokens"]);
    let held = leases.iter().filter_map(|lease| Some((lease.name.as_str(), lease.held.as_ref()?)));
    let holders = held.map(|(name, held)| {
        assert!(held.remaining > Duration::from_secs(3_000), "{held:?}");
        (name, format!("{}/{}", held.owner.node, held.owner.pid))
    });
    assert_eq!(holders.collect::<Value>(), stored["holders"]);

    // Kubernetes selects these by the labels that were stored with them.
    for prefix in ["nightly.", "nightly.p:", "api.s:", "simba.node:"] {
        let listed = inspector.leases(prefix).await?;
        let expected = leases.iter().filter(|lease| lease.name.as_str().starts_with(prefix));
        assert_eq!(listed.len(), expected.count(), "{prefix}: {listed:?}");
    }
    Ok(())
}

fn schedule(record: &ScheduleRecord) -> (&str, Value) {
    let Some(last) = record.last else { return (record.name.as_str(), json!({ "pattern": record.pattern })) };
    let (at, exit_code) = (last.at.as_millis(), last.end.map(RunEnd::to_number));
    (
        record.name.as_str(),
        json!({ "pattern": record.pattern, "at": at, "by_hand": last.by_hand, "exit_code": exit_code }),
    )
}

/// The history of `nightly`, the pause of `report`, the retirement of `retired` and the address of `held`.
async fn has_records(inspector: &Inspector, expected: &Value) -> Done {
    let runs = inspector.history("nightly").await?.runs.into_iter().map(|run| {
        json!({
            "scheduled_ms": run.scheduled.as_millis(), "started_ms": run.started.map(PlannedInstant::as_millis),
            "duration_ms": run.duration.map(|duration| duration.as_millis()), "node": run.node.map(|node| node.to_string()),
            "token": run.token.to_string(), "manual": run.manual, "attempt": run.attempt, "outcome": run.outcome.as_str(),
            "exit_code": run.exit_code, "stderr": run.stderr,
        })
    });
    assert_eq!(&runs.collect::<Value>(), expected);

    let pause = inspector.schedules("report").await?.remove(0).pause.ok_or("the pause is lost")?;
    assert_eq!(
        (pause.reason.as_deref(), pause.until, pause.resumed),
        (Some("database migration"), None, None)
    );
    assert!(!inspector.is_schedule("retired").await?);
    let held = inspector.who("held").await?.ok_or("the lease is lost")?;
    assert_eq!(inspector.address(&held).await?.as_deref(), Some("http://old-1.example"));
    Ok(())
}

/// `nightly` got another schedule, and then failed a run and its retry.
async fn has_attempts_and_installation(inspector: &Inspector, stored: &Value) -> Done {
    let history = inspector.history("nightly").await?;
    let retried: Value = history.runs.iter().map(|run| run.retried).collect();
    assert_eq!(retried, stored["retried"]);
    assert_eq!(history.failures, stored["failures"]);

    // No time of that schedule from before its installation is due.
    let owed = inspector.schedule("nightly").await?.ok_or("the job is lost")?.owed(inspector.wall_clock());
    let installed = stored["installed_ms"].as_u64().ok_or("a time")?;
    assert!(owed.iter().all(|time| time.had_started() || time.scheduled.as_millis() > installed), "{owed:?}");
    Ok(())
}

/// One of its two slots is held.
async fn keeps_the_semaphore(simba: &Simba) -> Done {
    let semaphore = simba.semaphore("api", 2)?;
    assert_eq!(simba.inspect().limit(LIMIT).semaphore("api").await?.map(|found| found.slots), Some(2));
    let permit = semaphore.acquire().wait(LIMIT).await?;
    assert!(semaphore.try_acquire().await?.is_none(), "three owners of two slots");
    Ok(permit.release().await?)
}

/// The family's counter was raised, and one key is held.
async fn keeps_the_keyed_lock(simba: &Simba, token: FencingToken) -> Done {
    let [ada, bob] = ["ada@example.com", "bob"].map(|key| simba.keyed_lock("account", key));
    let (ada, inspector) = (ada?, simba.inspect().limit(LIMIT));
    assert!(ada.try_acquire().await?.is_none());
    let forced = inspector.force_release("~account=ada@example.com", token).await?;
    std::assert_matches!(forced, Forced::Freed { .. });
    for (lock, last) in [(bob?, 9_007_199_254_740_993), (ada, token.get())] {
        let term = lock.acquire().wait(LIMIT).await?;
        assert!(term.token().get() > last, "{}: {} after {last}", term.name(), term.token());
        term.release().await?;
    }
    Ok(())
}

async fn acquires_above(simba: &Simba, name: &str, last: u64) -> Done {
    let term = simba.lock(name)?.acquire().wait(LIMIT).await?;
    assert!(term.token().get() > last, "{name}: {} after {last}", term.token());
    Ok(term.release().await?)
}

#[tokio::test]
async fn sqlite_opens_whole() -> Done {
    for commit in dumped().into_iter().rev() {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("simba.db");
        let open = || simba::sqlite::rusqlite::Connection::open(&path).expect("a file of ours");
        restore_sqlite(&path, &data(&commit, "sqlite.sql"))?;
        let is_queued = async || {
            let file = open();
            let waiters = || file.prepare("select 1 from simba_queue where name = 'held'")?.exists([]);
            file.table_exists(None, "simba_queue").expect("the schema") && waiters().expect("the queue")
        };
        opens_whole(&commit, "sqlite", &format!("sqlite:{}", path.display()), is_queued).await?;
    }
    Ok(())
}

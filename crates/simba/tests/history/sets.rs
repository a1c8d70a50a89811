//! Sets of schedules that follow a table.

use simba::schedule::{AlertKind, ScheduleEach, ScheduleSet};

use super::{alerts::Pager, *};

#[derive(Clone, Default)]
enum Reply {
    /// Each key with its schedule.
    Rows(Vec<(&'static str, &'static str)>),
    #[default]
    Error,
    Panic,
    Hang,
}

/// What a loader returns, and the runs of its keys with their scheduled seconds.
#[derive(Clone, Default)]
struct Table {
    reply: Arc<Mutex<Reply>>,
    finished: Arc<Mutex<Vec<(&'static str, u64)>>>,
}

impl Table {
    fn with(rows: &[(&'static str, &'static str)]) -> Self {
        let table = Self::default();
        table.set(rows);
        table
    }

    fn set(&self, rows: &[(&'static str, &'static str)]) {
        self.reply(Reply::Rows(rows.to_vec()));
    }

    fn reply(&self, reply: Reply) {
        *self.reply.lock().unwrap() = reply;
    }

    fn each(&self, simba: &Simba) -> ScheduleEach<&'static str> {
        let reply = Arc::clone(&self.reply);
        let load = move || {
            let reply = reply.lock().unwrap().clone();
            async move {
                match reply {
                    Reply::Rows(rows) => Ok(rows.into_iter().map(|(key, when)| (key, when.parse::<When>()))),
                    Reply::Error => Err("no such table"),
                    Reply::Panic => panic!("no such column"),
                    Reply::Hang => std::future::pending().await,
                }
            }
        };
        simba.schedule_each("bills", load).unwrap().refresh(secs(7))
    }

    /// The runs of the key `broken` fail.
    fn start(&self, each: ScheduleEach<&'static str>, takes: Duration) -> ScheduleSet {
        let work = move |tick: Tick, key, table: Self| async move {
            tokio::time::sleep(takes).await;
            table.finished.lock().unwrap().push((key, (tick.planned_millis() - ORIGIN) / 1_000));
            if key == "broken" { Err("no address") } else { Ok(()) }
        };
        each.run(self.clone(), work).unwrap()
    }

    fn runs_of(&self, key: &str) -> Vec<u64> {
        self.finished.lock().unwrap().iter().filter(|run| run.0 == key).map(|run| run.1).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_or_a_removal_lets_the_run_finish_and_touches_no_other_key() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let table = Table::with(&[("kept", "every 100s"), ("moved", "every 100s"), ("gone", "every 100s")]);
    table.start(table.each(&a), secs(20));

    lab.run_for(secs(101)).await;
    let plan = record(&a, "bills.kept").await.history.plan;
    table.set(&[("kept", "every 100s"), ("moved", "every 150s"), ("new", "every 100s")]);
    lab.run_for(secs(230)).await;

    assert_eq!(table.runs_of("kept"), [100, 200, 300]);
    assert_eq!(table.runs_of("moved"), [100, 150, 300]);
    assert_eq!(table.runs_of("gone"), [100]);
    assert_eq!(table.runs_of("new"), [200, 300]);
    assert_eq!(record(&a, "bills.kept").await.history.plan, plan);

    let gone = record(&a, "bills.gone").await;
    assert_eq!(
        (gone.leader, gone.history.runs[0].outcome),
        (None, RunOutcome::Succeeded),
        "it is not retired"
    );
    assert!(a.metrics().contains("simba_job_removed{name=\"bills.gone\"} 1\n"));

    lab.run_for(secs(600)).await;
    assert!(!a.metrics().contains("bills.gone"));
    assert_eq!(pager.subjects(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_key_that_returns_during_its_last_run_starts_again() {
    let lab = Lab::new();
    let a = lab.node("a");
    let table = Table::with(&[("acme", "every 100s")]);
    table.start(table.each(&a), secs(50));

    lab.run_for(secs(101)).await;
    table.set(&[]);
    lab.run_for(secs(10)).await;
    table.set(&[("acme", "every 100s")]);
    lab.run_for(secs(10)).await;
    table.reply(Reply::Error);

    lab.run_for(secs(150)).await;
    assert_eq!(table.runs_of("acme"), [100, 200]);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_drops_a_key_passes_on_its_waiting_run() {
    let lab = Lab::new();
    let [a, b] = ["a", "b"].map(|label| lab.node(label));
    let held = lab.run("the lock", b.lock("db").unwrap().acquire()).await.unwrap();

    let [fresh, stale] = [&a, &b].map(|_| Table::with(&[("acme", "every 200s")]));
    for (table, node) in [(&fresh, &a), (&stale, &b)] {
        table.start(table.each(node).configure(|job| job.missed(Missed::Skip).lock("db")), secs(1));
        lab.run_for(secs(140)).await;
    }
    assert_eq!(lab.holder("bills.acme").unwrap(), "a");

    fresh.set(&[]);
    lab.run_for(secs(30)).await;
    drop(held);
    lab.run_for(secs(30)).await;
    assert_eq!((fresh.runs_of("acme"), stale.runs_of("acme")), (vec![], vec![200]));
}

#[tokio::test(start_paused = true)]
async fn an_edit_that_a_standby_loads_first_is_no_warning() {
    let lab = Lab::new();
    let [a, b] = ["a", "b"].map(|label| lab.node(label));
    let [stale, fresh] = [&a, &b].map(|_| Table::with(&[("acme", "every 200s")]));
    for (table, node) in [(&stale, &a), (&fresh, &b)] {
        table.start(table.each(node), secs(1));
        lab.run_for(secs(10)).await;
    }

    let mut events = b.events();
    fresh.set(&[("acme", "every 300s")]);
    lab.run_for(secs(20)).await;
    assert_eq!(record(&a, "bills.acme").await.others.len(), 1, "the views show the difference");

    lab.run("the close", b.close()).await;
    while let Some(event) = events.next().await {
        assert!(!matches!(event, Event::PatternsDiffer { .. }), "{event:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_cancels_a_retry_and_alerts_but_an_edit_keeps_it() {
    let edited = [("broken", "every 400s"), ("acme", "every 1000s")];
    for (rows, alerts) in [(&edited[..], &[][..]), (&edited[1..], &["bills.broken failed on a"])] {
        let lab = Lab::new();
        let pager = Pager::default();
        let a = pager.of(lab.node("a"));
        let table = Table::with(&[("broken", "every 200s"), ("acme", "every 1000s")]);
        table.start(table.each(&a).configure(|job| Ok(job.retries(3).retry_delay(secs(50)))), secs(1));

        lab.run_for(secs(220)).await;
        assert_eq!(pager.subjects(), [""; 0]);

        table.set(rows);
        lab.run_for(secs(10)).await;
        assert_eq!(pager.subjects(), alerts);
    }
}

#[tokio::test(start_paused = true)]
async fn a_loader_that_fails_changes_nothing_and_is_reported_once() {
    let replies =
        [(Reply::Error, "no such table"), (Reply::Panic, "no such column"), (Reply::Hang, "within 30s")];

    for (reply, cause) in replies {
        let lab = Lab::new();
        let pager = Pager::default();
        let a = pager.of(lab.node("a"));
        let table = Table::with(&[("acme", "every 100s")]);
        table.start(table.each(&a), secs(1));

        lab.run_for(secs(1)).await;
        table.reply(reply);
        lab.run_for(secs(310)).await;
        assert_eq!(table.runs_of("acme"), [100, 200, 300]);

        table.set(&[("acme", "every 100s")]);
        lab.run_for(secs(40)).await;
        assert_eq!(pager.subjects(), ["the set bills cannot be loaded on a", "the set bills recovered on a"]);
        assert!(pager.all()[0].details.contains(cause), "{}", pager.all()[0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_first_load_is_repeated_soon_and_so_is_its_alert() {
    let lab = Lab::new();
    let a = lab.node("a");
    let pager = Pager::default();
    let calls = pager.clone();
    a.on_alert(move |alert| std::future::ready(if calls.page(alert) == 1 { Err("down") } else { Ok(()) }))
        .unwrap();

    let table = Table::default();
    table.start(table.each(&a).refresh(HOUR), secs(1));
    lab.run_for(secs(1)).await;
    table.set(&[("acme", "every 20s")]);
    lab.run_for(secs(65)).await;

    assert_eq!(table.runs_of("acme"), [20, 40, 60]);
    let kinds: Vec<_> = pager.all().iter().map(|alert| alert.kind).collect();
    assert_eq!(kinds, [AlertKind::SetFailing, AlertKind::SetFailing, AlertKind::SetRecovered]);
}

#[tokio::test(start_paused = true)]
async fn a_bad_entry_keeps_its_last_definition_and_stops_no_other() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let taken = a.election("bills.taken").unwrap().start().unwrap();
    let table = Table::with(&[("typo", "every 100s"), ("twice", "every 100s")]);
    table.start(table.each(&a), secs(1));
    lab.run_for(secs(1)).await;

    let bad_keys = ["", "a b", "münchen", "acme.t:", "s:0", "taken", "x".repeat(200).leak()];
    let mut rows = vec![("typo", "evry 50s"), ("twice", "every 50s"), ("twice", "every 60s")];
    rows.extend([("joined", "every 100s"); 2]);
    rows.extend(bad_keys.map(|key| (key, "every 100s")));
    table.set(&rows);
    lab.run_for(secs(110)).await;

    let mut finished = table.finished.lock().unwrap().clone();
    finished.sort_unstable();
    assert_eq!(finished, [("joined", 100), ("twice", 100), ("typo", 100)]);

    let [alert] = &pager.all()[..] else { panic!("{:?}", pager.subjects()) };
    assert_eq!((alert.kind, alert.job.clone()), (AlertKind::SetFailing, Some(name("bills"))));
    for key in bad_keys {
        assert!(alert.details.contains(&format!("The key {key:?} does not run")), "{key}: {alert}");
    }
    for key in ["typo", "twice"] {
        assert!(alert.details.contains(&format!("The key {key:?} keeps")), "{key}: {alert}");
    }

    lab.run("the stop", taken.stop()).await;
    lab.run_for(secs(100)).await;
    assert_eq!(table.runs_of("taken"), [200]);
}

#[tokio::test(start_paused = true)]
async fn every_bad_entry_is_named_once_however_many_they_are() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let rows: Vec<_> = (0..250).map(|number| (&*format!("t{number:03}").leak(), "evry 50s")).collect();
    let table = Table::with(&rows);
    table.start(table.each(&a), secs(1));

    lab.run_for(secs(1)).await;
    assert_eq!(pager.all().len(), 1, "one alert for each load");
    lab.run_for(secs(60)).await;
    assert_eq!(pager.all().len(), 3);

    let text: String = pager.all().into_iter().map(|alert| alert.details).collect();
    for (key, _) in rows {
        assert_eq!(text.matches(key).count(), 1, "{key}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_callback_that_was_down_hears_of_each_entry_that_is_still_bad() {
    let lab = Lab::new();
    let a = lab.node("a");
    a.on_alert(|_| std::future::ready(Err::<(), _>("down"))).unwrap();
    let table = Table::with(&[]);
    table.start(table.each(&a), secs(1));

    let rows = ["gone", "acme", "globex", "initech", "umbrella"].map(|key| (key, "evry 50s"));
    for range in [0..1, 0..2, 0..3, 0..4, 1..5] {
        table.set(&rows[range]);
        lab.run_for(secs(20)).await;
    }

    let pager = Pager::default();
    let _a = pager.of(a);
    lab.run_for(secs(200)).await;

    let [alert] = &pager.all()[..] else { panic!("{:?}", pager.subjects()) };
    assert_eq!(rows.map(|(key, _)| alert.details.contains(key)), [false, true, true, true, true]);
}

#[tokio::test(start_paused = true)]
async fn a_key_that_keeps_failing_sends_reminders() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let table = Table::with(&[("broken", "every 100s")]);
    table.start(table.each(&a).configure(|job| Ok(job.remind_after(secs(400)))), secs(1));

    lab.run_for(secs(390)).await;
    assert_eq!(pager.all().len(), 1);
    lab.run_for(secs(300)).await;
    assert_eq!(pager.all().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn another_mistake_in_a_bad_entry_is_reported_but_not_without_end() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let table = Table::with(&[]);
    table.start(table.each(&a), secs(1));

    let alerts_after = async |when| {
        table.set(&[("acme", when)]);
        lab.run_for(secs(20)).await;
        pager.all().len()
    };
    assert_eq!(alerts_after("evry 50s").await, 1);
    assert_eq!(alerts_after("every 50x").await, 2);
    assert_eq!(alerts_after("evry 50s").await, 2);

    for number in 1..10 {
        alerts_after(format!("every {number}x").leak()).await;
    }
    assert_eq!(pager.all().len(), 5);

    assert_eq!(alerts_after("every 50s").await, 6);
    assert_eq!(alerts_after("evry 50s").await, 7);
}

#[tokio::test(start_paused = true)]
async fn a_result_that_drops_every_key_is_applied_and_reported() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let table = Table::with(&[]);
    table.start(table.each(&a), secs(1));

    for rows in [&[][..], &[("acme", "every 60s")], &[], &[], &[("acme", "every 60s")]] {
        table.set(rows);
        lab.run_for(secs(50)).await;
    }
    assert_eq!(table.runs_of("acme"), [60, 240]);
    assert_eq!(
        pager.subjects(),
        ["the set bills has lost all its keys on a", "the set bills recovered on a"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_stop_or_a_close_waits_for_no_load() {
    let lab = Lab::new();
    let a = lab.node("a");
    let table = Table::with(&[("acme", "every 100s")]);
    let set = table.start(table.each(&a), secs(1));
    lab.run_for(secs(1)).await;
    table.reply(Reply::Hang);
    lab.run_for(secs(10)).await;

    soon("the stop", set.stop()).await;
    assert!(!lab.is_held("bills.acme"));

    let set = table.start(table.each(&a), secs(1));
    lab.run_for(secs(1)).await;
    soon("the close", a.close()).await;
    soon("the end", set.ended()).await;
    until("the loader is dropped", || Arc::strong_count(&table.reply) == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_loader_that_blocks_is_reported_and_keeps_few_threads() {
    let pager = Pager::default();
    let simba = pager.of(real_node());
    let gate = Arc::new(std::sync::RwLock::new(()));
    let calls = Arc::new(Mutex::new(0));

    let (open, opened) = std::sync::mpsc::channel::<()>();
    let (closed, is_closed) = std::sync::mpsc::channel();
    let keeper = Arc::clone(&gate);
    std::thread::spawn(move || {
        let _closed = keeper.write();
        closed.send(()).unwrap();
        opened.recv().ok();
    });
    is_closed.recv().unwrap();

    let counted = Arc::clone(&calls);
    let load = move || {
        *counted.lock().unwrap() += 1;
        drop(gate.read());
        std::future::ready(Ok::<_, String>([("acme", "every 1000s".parse::<When>())]))
    };
    let each = simba.schedule_each("bills", load).unwrap().refresh(millis(1)).load_timeout(millis(20));
    each.run_fn(async |_, _| ()).unwrap();

    until("three calls", || *calls.lock().unwrap() == 3 && !pager.all().is_empty()).await;
    tokio::time::sleep(millis(200)).await;
    assert_eq!(*calls.lock().unwrap(), 3);

    drop(open);
    until("the job", || simba.snapshot().election("bills.acme").is_some()).await;
    simba.close().await;
}

#[tokio::test(start_paused = true)]
async fn only_a_key_that_its_last_leader_has_dropped_skips_its_gap_under_a_new_label() {
    for (is_dropped, expected) in [(true, vec![60, 180]), (false, vec![60, 120, 180])] {
        let lab = Lab::new();
        let rows = [("acme", "every 60s")];
        let table = Table::with(&rows);
        let old = lab.node("web-5f6d");
        let _old_set = table.start(table.each(&old), Duration::ZERO);
        lab.run_for(secs(70)).await;

        if is_dropped {
            table.set(&[]);
        }
        lab.run_for(secs(10)).await;
        lab.run("the close", old.close()).await;
        lab.run_for(secs(60)).await;

        table.set(&rows);
        let new = lab.node("web-9c2a");
        let _new_set = table.start(table.each(&new), Duration::ZERO);
        lab.run_for(secs(50)).await;
        assert_eq!(table.runs_of("acme"), expected);
    }
}

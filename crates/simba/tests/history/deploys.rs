//! What a deploy or a reload passes on: a run, its retry, and a fixed delay.

use simba::schedule::up_to;
use tokio::time::sleep;

use super::{
    account::{mark_done, now, second_of, until},
    outcomes::Reports,
    *,
};

/// Its first run is at the second 10.
const RARE: &str = "every 600s at 10s";
const AFTER: &str = "10s after each run";

/// The second at which each attempt has started, its node, and the number of its retry.
type Start = (u64, &'static str, u32);

/// The processes of a service whose job has two retries, 100 s apart.
#[derive(Clone)]
struct Service {
    lab: Lab,
    starts: Arc<Mutex<Vec<Start>>>,
    reports: Reports,
    when: &'static str,
    restarts: bool,
    /// How many of the first attempts fail.
    failures: usize,
}

impl Service {
    fn new(when: &'static str, failures: usize) -> Self {
        let (starts, reports) = Default::default();
        Self { lab: Lab::new(), starts, reports, when, restarts: false, failures }
    }

    fn start_on(&self, simba: &Simba, label: &'static str) {
        let work = move |tick: Tick, service: Self| async move {
            let mut starts = service.starts.lock().unwrap();
            starts.push((second_of(now(&service.lab)), label, tick.retry()));
            if starts.len() > service.failures { Ok(()) } else { Err("the bank is closed") }
        };
        let schedule = self.reports.of(job(simba, self.when).retries(2).retry_delay(secs(100)));
        let schedule = if self.restarts { schedule.at_least_once() } else { schedule };
        schedule.run(self.clone(), work).unwrap().detach();
    }

    fn start(&self, label: &'static str) -> Simba {
        let simba = self.lab.node(label);
        self.start_on(&simba, label);
        simba
    }

    /// Runs a process until this second. Its close must not wait for a retry.
    async fn serve(&self, label: &'static str, second: u64) {
        let simba = self.start(label);
        until(&self.lab, second).await;
        assert_eq!(self.lab.timed("the close", simba.close()).await.1.as_secs(), 0);
    }

    fn starts(&self) -> Vec<Start> {
        self.starts.lock().unwrap().clone()
    }

    async fn owed(&self) -> Vec<u64> {
        let job = record(&self.lab.node("operator"), "job").await;
        job.owed(now(&self.lab)).iter().map(|time| second_of(time.scheduled)).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn three_nodes_with_default_settings_lose_no_run_in_ten_rolling_deploys() {
    let lab = Lab::new();
    let log = Log::default();
    let start = |label| {
        let simba = lab.node(label);
        log.start(job(&simba, "every 21s"), secs(10)).detach();
        simba
    };
    let labels = ["a", "b", "c"];
    let mut nodes = labels.map(start);

    for index in (0..3).cycle().take(30) {
        lab.run_for(secs(8)).await;
        lab.run("the close", nodes[index].close()).await;
        nodes[index] = start(labels[index]);
    }
    for node in &nodes {
        lab.run("the close", node.close()).await;
    }

    let seconds: Vec<u64> = log.seen().into_iter().flatten().collect();
    assert!(seconds.len() > 10 && seconds.windows(2).all(|pair| pair[1] == pair[0] + 21), "{seconds:?}");
    let succeeded: Vec<_> = seconds.into_iter().map(|second| (second, "succeeded")).collect();
    assert_eq!(outcomes(&lab.node("operator")).await, succeeded);
}

#[tokio::test(start_paused = true)]
async fn the_stop_of_one_job_has_no_grace_period_by_default() {
    let lab = Lab::new();
    let a = lab.node("a");
    let election = Log::default().start(job(&a, RARE), secs(10));
    until(&lab, 12).await;

    assert_eq!(lab.timed("the stop", election.stop()).await.1, Duration::ZERO);
    lab.run_for(secs(1)).await;
    assert_eq!(outcomes(&a).await, [(10, "interrupted")]);
}

#[tokio::test(start_paused = true)]
async fn a_retry_keeps_its_due_time_and_its_count_through_any_number_of_deploys() {
    for (when, restarts) in [(RARE, false), (RARE, true), (AFTER, false)] {
        let service = Service { restarts, ..Service::new(when, 3) };
        for (label, second) in [("a", 30), ("b", 60), ("c", 150), ("d", 215)] {
            service.serve(label, second).await;
        }

        assert_eq!(service.starts(), [(10, "a", 0), (110, "c", 1), (210, "d", 2)], "{when}");
        assert_eq!(service.reports.seen(), [(10, "failed", 3)], "{when}");
        let found = history(&service.lab.node("operator")).await;
        assert!(found.runs.iter().all(|run| run.outcome == RunOutcome::Failed), "{found:#?}");
        assert_eq!((found.runs.len(), found.failures), (3, 1), "{when}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_became_due_without_a_leader_starts_with_the_next_one() {
    let service = Service::new(RARE, 1);
    service.serve("a", 30).await;
    until(&service.lab, 300).await;
    assert_eq!(service.owed().await, [10]);

    service.serve("b", 500).await;
    assert_eq!(service.starts(), [(10, "a", 0), (300, "b", 1)]);
    assert_eq!(service.reports.seen(), [(10, "succeeded", 2)]);
    assert!(service.owed().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_crash_of_the_successor_keeps_a_retry_that_it_has_not_claimed() {
    let service = Service::new(RARE, 1);
    service.serve("a", 30).await;
    let b = service.lab.killable_node("b");
    service.start_on(&b.simba, "b");
    until(&service.lab, 50).await;
    b.kill().await;

    service.serve("c", 300).await;
    assert_eq!(service.starts(), [(10, "a", 0), (110, "c", 1)]);
}

#[tokio::test(start_paused = true)]
async fn a_crash_between_two_retries_repeats_neither() {
    let service = Service::new(RARE, 9);
    service.serve("a", 30).await;
    let b = service.lab.killable_node("b");
    service.start_on(&b.simba, "b");
    until(&service.lab, 112).await;
    b.kill().await;

    service.serve("c", 500).await;
    assert_eq!(service.starts(), [(10, "a", 0), (110, "b", 1), (210, "c", 2)]);
    assert_eq!(service.owed().await, [10]);
}

#[tokio::test(start_paused = true)]
async fn an_operator_discards_a_retry_that_was_handed_over() {
    for action in ["pause", "mark", "cancel"] {
        for has_leader in [false, true] {
            let service = Service::new(RARE, 1);
            let (lab, operator) = (&service.lab, service.lab.node("operator"));
            service.serve("a", 30).await;

            let needs_leader = action == "cancel";
            let leader = (has_leader || needs_leader).then(|| service.start("b"));
            until(lab, 40).await;
            match action {
                "pause" => pause(&operator, PauseOptions::default().duration(secs(200))).await,
                "mark" => assert!(mark_done(lab, 10).await.unwrap()),
                _ => drop(
                    lab.run(action, operator.inspect().cancel_run("job", "ops", secs(60))).await.unwrap(),
                ),
            }
            let _leader = leader.unwrap_or_else(|| service.start("b"));

            until(lab, 400).await;
            let retries: Vec<_> = service.starts().into_iter().map(|(.., retry)| retry).collect();
            assert_eq!(retries, [0], "{action}");
            let is_owed = matches!(action, "pause" | "cancel");
            assert_eq!(service.owed().await.contains(&10), is_owed, "{action}");
            assert!(outcomes(&operator).await.iter().all(|(_, outcome)| *outcome != "running"), "{action}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_that_is_over_discards_only_a_retry_that_became_due_during_it() {
    for (lasts, attempts) in [(20, 2), (100, 1)] {
        let service = Service::new(RARE, 1);
        service.serve("a", 30).await;
        pause(&service.lab.node("operator"), PauseOptions::default().duration(secs(lasts))).await;
        until(&service.lab, 200).await;

        service.serve("b", 300).await;
        assert_eq!(service.starts().len(), attempts, "{lasts}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_scheduled_time_discards_a_retry_that_was_handed_over() {
    let service = Service::new("every 200s at 10s", 1);
    service.serve("a", 30).await;
    until(&service.lab, 220).await;
    service.serve("b", 400).await;

    assert_eq!(service.starts(), [(10, "a", 0), (220, "b", 0)]);
    assert_eq!(service.reports.seen(), [(10, "failed", 1), (210, "succeeded", 1)]);
    assert_eq!(service.owed().await, [10]);
}

#[tokio::test(start_paused = true)]
async fn at_least_once_restarts_a_run_whose_retry_a_long_deploy_has_cost() {
    let service = Service { restarts: true, ..Service::new("every 200s at 10s", 1) };
    service.serve("a", 30).await;
    until(&service.lab, 220).await;
    service.serve("b", 400).await;

    assert_eq!(service.reports.seen(), [(10, "succeeded", 2), (210, "succeeded", 1)]);
    assert!(service.owed().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn frequent_deploys_do_not_postpone_a_fixed_delay() {
    let service = Service::new("100s after each run", 0);
    for deploy in 1..=9 {
        service.serve("a", deploy * 35).await;
    }
    assert_eq!(service.starts(), [100, 200, 300].map(|second| (second, "a", 0)));
}

#[tokio::test(start_paused = true)]
async fn a_leader_waits_at_most_one_delay_after_a_run_by_a_fast_clock() {
    let service = Service::new("100s after each run", 0);
    service.lab.clock.set_unix_millis(ORIGIN + 5_000_000);
    service.serve("a", 5_110).await;

    service.lab.clock.set_unix_millis(ORIGIN + 110_000);
    service.serve("b", 220).await;
    assert_eq!(service.starts(), [(5_100, "a", 0), (210, "b", 0)]);
}

#[tokio::test(start_paused = true)]
async fn after_a_reload_no_later_time_of_the_old_schedule_runs_or_is_owed() {
    for missed in [Missed::Skip, Missed::default(), up_to(9)] {
        for is_deployed in [false, true] {
            let lab = Lab::new();
            let a = lab.node("a");
            a.set_grace(HOUR);
            let log = Log::default();
            let election = log.start(job(&a, "every 10s").missed(missed), secs(45));
            until(&lab, 15).await;

            let new = |simba| job(simba, "every 600s at 80s").missed(missed);
            let work = |tick: Tick, log: Log| async move {
                log.0.lock().unwrap().push(Some(second_of(tick.planned_instant())));
                sleep(secs(1)).await;
            };
            new(&a).replace(&election, log.clone(), work).unwrap();
            let b = lab.node("b");
            if is_deployed {
                lab.run("the close", a.close()).await;
                new(&b).run(log.clone(), work).unwrap().detach();
            }

            until(&lab, 100).await;
            assert_eq!(log.seen(), [Some(10), Some(80)], "{missed:?} {is_deployed}");
            assert_eq!(record(&b, "job").await.owed(now(&lab)), [], "{missed:?} {is_deployed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_reload_during_a_run_makes_no_missed_time_younger() {
    for (takes, expected) in [(14, &[10, 20][..]), (45, &[10])] {
        let lab = Lab::new();
        let a = lab.node("a");
        let log = Log::default();
        let young = Missed::YoungerThan(secs(5));
        let election = log.start(job(&a, "every 10s").missed(young), secs(takes));
        until(&lab, 22).await;

        let work =
            async |tick: Tick, log: Log| log.0.lock().unwrap().push(Some(second_of(tick.planned_instant())));
        job(&a, RARE).missed(young).replace(&election, log.clone(), work).unwrap();
        until(&lab, 100).await;
        assert_eq!(log.seen().into_iter().flatten().collect::<Vec<_>>(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_after_a_reload_during_a_run_loses_no_time_of_the_new_schedule() {
    let lab = Lab::new();
    let a = lab.killable_node("a");
    let log = Log::default();
    let election = log.start(job(&a.simba, "every 10s"), HOUR);
    until(&lab, 15).await;

    let new = |simba| job(simba, "every 100s at 80s").missed(up_to(9));
    new(&a.simba).replace(&election, (), async |_, ()| ()).unwrap();
    until(&lab, 35).await;
    a.kill().await;

    until(&lab, 300).await;
    let b = lab.node("b");
    drop(log.start(job(&b, "every 100s at 80s").missed(up_to(9)), secs(1)));
    until(&lab, 310).await;
    assert_eq!(log.seen(), [10, 80, 180, 280].map(Some));
}

//! Each dialog against each change that a colleague can make, and the dialogs for ranges.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Extension, Router,
    body::{Body, to_bytes},
    http::Request,
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use simba::{
    Simba,
    schedule::{PauseOptions, When},
    testing::Cluster,
};
use simba_axum::{Operator, view::instant};
use tower::ServiceExt;

use crate::{get, nested, node, operator_page, request_of, until};

/// Moves the clock in whole seconds, because these tests cover hours.
async fn pass(cluster: &Cluster, seconds: u64) {
    for _ in 0..seconds {
        tokio::time::sleep(Duration::from_millis(1)).await;
        cluster.clock().advance(Duration::from_secs(1));
    }
    tokio::time::sleep(Duration::from_millis(1)).await;
}

/// A job whose scheduled runs fail every 200 seconds, and one server.
struct Desk {
    cluster: Cluster,
    simba: Simba,
    app: Router,
    job: Arc<Job>,
}

#[derive(Default)]
struct Job {
    is_fixed: AtomicBool,
    hangs: AtomicBool,
    /// The scheduled times of the manual runs.
    runs: Mutex<Vec<String>>,
}

impl Desk {
    async fn owing(runs: u64) -> Self {
        let cluster = Cluster::new();
        let simba = node(&cluster, "a").expect("a node");
        let job = Arc::<Job>::default();
        let schedule = simba.schedule("job", When::every(Duration::from_secs(200)).expect("an interval"));
        let task = schedule.expect("a name").run(Arc::clone(&job), |tick, job| async move {
            if !tick.is_manual() {
                return Err("no disk");
            }
            job.runs.lock().push(instant(tick.planned_instant()));
            while job.hangs.load(Ordering::Relaxed) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            if job.is_fixed.load(Ordering::Relaxed) { Ok(()) } else { Err("no disk") }
        });
        task.expect("a job").detach();
        pass(&cluster, runs * 200 + 20).await;
        Self { app: nested(&simba).layer(Extension(Operator::new("ada"))), cluster, simba, job }
    }

    async fn post(&self, action: &str, body: &Value) -> (u16, Value) {
        let request = Request::post(format!("/ops/simba/api/v1/jobs/job/{action}"));
        let request = request.header("content-type", "application/json").body(Body::from(body.to_string()));
        let reply = tokio::spawn(self.app.clone().oneshot(request.expect("a request")));
        until(&self.cluster, action, || reply.is_finished()).await;

        let reply = reply.await.expect("a task").expect("an answer");
        let status = reply.status().as_u16();
        let body = to_bytes(reply.into_body(), usize::MAX).await.expect("a body");
        (status, serde_json::from_slice(&body).expect("JSON"))
    }

    /// Opens a dialog, and returns the request that confirms it.
    async fn open(&self, action: &str) -> Value {
        let mut request = if action.ends_with("-range") {
            let (_, shown) = self.post(action, &json!({ "preview": true })).await;
            json!({ "seen": shown["seen"], "until": shown["until"] })
        } else {
            request_of(&operator_page(&self.simba, "?job=job").await, action)
        };
        if action.starts_with("mark") {
            request["reason"] = "paid".into();
        }
        request
    }

    async fn pause(&self, reason: &str) {
        let pause = self.simba.inspect().pause_schedule("job", PauseOptions::default().reason(reason)).await;
        pause.expect("a pause");
    }

    async fn owed(&self) -> Vec<String> {
        let job = self.simba.inspect().existing("job").await.expect("a job");
        job.owed_list(self.simba.inspect().wall_clock())
            .given_up()
            .map(|time| instant(time.scheduled))
            .collect()
    }

    /// The text of a range's progress, once that has this state.
    async fn range(&self, state: &str) -> String {
        for _ in 0..100 {
            let page = get(&self.app, "/ops/simba?job=job").await.text;
            if let Some((_, rest)) = page.split_once(&format!("id='range' class=\"{state}\">")) {
                return rest.split(". <small>").next().unwrap_or(rest).to_owned();
            }
            pass(&self.cluster, 1).await;
        }
        panic!("the range is never {state}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_action_is_refused_after_each_change_that_its_dialog_would_show() {
    const ALL: &str = "run pause resume repair mark-done repair-range mark-range cancel";
    let changes = [
        ("nothing", ""),
        ("a pause", ALL),
        ("another reason", ALL),
        ("a resume", ALL),
        ("a failed repair", "repair mark-done repair-range mark-range"),
        ("a failed manual run", "run"),
        ("a manual run", "run repair mark-done repair-range mark-range"),
        ("a mark of the later run", "run repair-range mark-range"),
    ];

    for (change, refused) in changes {
        for action in ALL.split(' ') {
            let was_paused = matches!(change, "another reason" | "a resume");
            // There is no such dialog in this state, or no other run can start.
            if (action, was_paused) == ("pause", true)
                || action == "cancel" && change.contains("run")
                || action == "cancel" && change.contains("repair")
            {
                continue;
            }

            let desk = Desk::owing(2).await;
            let owed = desk.owed().await;
            if was_paused || action == "resume" {
                desk.pause("migration").await;
            }
            if action == "cancel" {
                desk.job.hangs.store(true, Ordering::Relaxed);
                assert_eq!(desk.post("run", &json!({})).await.0, 200);
                pass(&desk.cluster, 1).await;
            }

            let request = desk.open(action).await;
            desk.job.is_fixed.store(change == "a manual run", Ordering::Relaxed);
            let colleague = match change {
                "nothing" => None,
                "a pause" | "another reason" => Some(("pause", json!({ "reason": "wrong amounts" }))),
                "a resume" => Some(("resume", json!({}))),
                "a failed repair" => Some(("repair", json!({ "at": owed[0] }))),
                "a mark of the later run" => Some(("mark-done", json!({ "at": owed[1], "reason": "paid" }))),
                _ => Some(("run", json!({}))),
            };
            if let Some((action, body)) = colleague {
                assert_eq!(desk.post(action, &body).await.0, 200, "{change}");
            }
            // After a third failure the host steps down for ten seconds.
            pass(&desk.cluster, 20).await;

            let runs = desk.job.runs.lock().len();
            let (status, reply) = desk.post(action, &request).await;
            if refused.split(' ').any(|one| one == action) {
                assert!(
                    status == 409 && reply.to_string().contains("has changed since"),
                    "{action} after {change}: {reply}"
                );
                pass(&desk.cluster, 10).await;
                assert_eq!(desk.job.runs.lock().len(), runs, "{action} after {change}");
            } else {
                assert_eq!(status, 200, "{action} after {change}: {reply}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_second_of_two_operators_does_not_run_the_job_again() {
    let desk = Desk::owing(0).await;
    desk.job.is_fixed.store(true, Ordering::Relaxed);
    let request = desk.open("run").await;
    for status in [200, 409] {
        assert_eq!(desk.post("run", &request).await.0, status);
        pass(&desk.cluster, 2).await;
    }
    assert_eq!(desk.job.runs.lock().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_range_settles_the_runs_up_to_its_end_and_stops_at_a_failure() {
    let desk = Desk::owing(2).await;
    desk.pause("migration").await;
    pass(&desk.cluster, 400).await;
    assert_eq!(desk.post("resume", &json!({})).await.0, 200);
    pass(&desk.cluster, 10).await;
    let owed = desk.owed().await;
    assert_eq!(owed.len(), 4);

    for (body, parts) in [
        (json!({ "preview": true }), ["2 runs from", "leaves out 2"]),
        (json!({ "preview": true, "paused": true }), ["4 runs from", "2 failed, 2 paused"]),
        (json!({ "preview": true, "paused": true, "until": owed[2] }), ["3 runs from", "2 failed, 1 paused"]),
    ] {
        let note = desk.post("repair-range", &body).await.1["note"].to_string();
        assert!(parts.iter().all(|part| note.contains(part)), "{note}");
    }
    for (action, body) in [
        ("repair-range", json!({ "until": "2999-01-01T00:00Z" })),
        ("repair-range", json!({ "at": owed[0] })),
        ("mark-range", json!({})),
        ("run", json!({ "preview": true })),
    ] {
        assert_eq!(desk.post(action, &body).await.0, 400, "{action} {body}");
    }
    assert!(desk.job.runs.lock().is_empty());

    let request = json!({ "paused": true, "until": owed[2] });
    assert_eq!(desk.post("repair-range", &request).await.0, 200);
    assert!(
        desk.range("failed").await.starts_with("ada has repaired 0 of 3 runs, and then stopped: the run for")
    );
    desk.job.is_fixed.store(true, Ordering::Relaxed);
    pass(&desk.cluster, 20).await;
    assert_eq!(desk.post("repair-range", &request).await.0, 200);
    assert_eq!(desk.range("succeeded").await, "ada has repaired 3 of 3 runs");
    assert_eq!(*desk.job.runs.lock(), [&owed[..1], &owed[..3]].concat());
    assert_eq!(desk.owed().await, owed[3..]);

    assert_eq!(desk.post("mark-range", &desk.open("mark-range").await).await.0, 200);
    assert_eq!(desk.range("succeeded").await, "ada has marked 1 of 1 run");
    assert!(desk.owed().await.is_empty() && desk.job.runs.lock().len() == 4);
}

#[tokio::test(start_paused = true)]
async fn a_new_pause_stops_a_range_and_a_second_range_is_refused() {
    let desk = Desk::owing(2).await;
    desk.job.is_fixed.store(true, Ordering::Relaxed);
    desk.job.hangs.store(true, Ordering::Relaxed);
    desk.pause("for the repair").await;

    assert_eq!(desk.post("repair-range", &desk.open("repair-range").await).await.0, 200);
    assert_eq!(desk.post("repair-range", &json!({})).await.0, 409);
    desk.pause("wrong amounts").await;
    desk.job.hangs.store(false, Ordering::Relaxed);

    let outcome = desk.range("failed").await;
    assert!(outcome.contains("repaired 1 of 2 runs") && outcome.ends_with("wrong amounts"), "{outcome}");
    assert_eq!(desk.job.runs.lock().len(), 1);
}

//! The actions on jobs, from dialogs and from scripts.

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

use crate::{Tested, get, nested, node, operator_page, pass, request_of, until};

/// Sends an action, and moves the clock until its reply. Returns the status and the body.
async fn send(cluster: &Cluster, simba: &Simba, path: &str, body: &Value) -> (u16, String) {
    let app = nested(simba).layer(Extension(Operator::new("ada")));
    let request =
        Request::post(format!("/ops/simba/api/v1/jobs/{path}")).header("content-type", "application/json");
    let reply = tokio::spawn(app.oneshot(request.body(Body::from(body.to_string())).expect("a request")));
    until(cluster, path, || reply.is_finished()).await;

    let reply = reply.await.expect("a task").expect("an answer");
    let status = reply.status().as_u16();
    let body = to_bytes(reply.into_body(), usize::MAX).await.expect("a body");
    (status, String::from_utf8_lossy(&body).into_owned())
}

#[track_caller]
fn assert_changed((status, body): (u16, String)) {
    assert!(status == 409 && body.contains("has changed since you opened the dialog"), "{status}: {body}");
}

#[tokio::test(start_paused = true)]
async fn an_operator_repairs_marks_and_cancels_from_the_page_of_a_job() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let runs = Arc::new(Mutex::new(Vec::new()));
    let nightly = |name| a.schedule(name, When::every(Duration::from_secs(100)).expect("an interval"));
    let _job = nightly("job")?.lock("db")?.run(Arc::clone(&runs), |tick, runs| async move {
        runs.lock().push(instant(tick.planned_instant()));
        if tick.is_manual() { Ok(()) } else { Err("no disk") }
    })?;
    until(&cluster, "two failures", || runs.lock().len() == 2).await;
    let [first, second] = [0, 1].map(|at| runs.lock()[at].clone());

    // Each new router scans the store again.
    let operator = || nested(&a).layer(Extension(Operator::new("ada")));
    let page = async |app: Router| get(&app, "/ops/simba?job=job").await.text;
    let post = async |path: &str, body: Value| send(&cluster, &a, path, &body).await.0;

    let text = page(operator()).await;
    assert_eq!(text.matches(">Repair<").count(), 2, "{text}");
    for part in [" 2 runs</small>", "clears these owed runs", "in the log on a"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let text = page(nested(&a)).await;
    assert!(text.contains(&format!("simba repair job --at {first}<")) && !text.contains("data-action=\""));

    let overview = get(&operator(), "/ops/simba").await.text;
    let (before, _) = overview.split_once(">Run now<").expect("a button");
    assert!(before.contains(">Repair<") && before.contains(&format!("data-at=\"{first}\"")), "{before}");

    assert_eq!(post("job/repair", json!({})).await, 400);
    assert_eq!(post("job/run", json!({ "unless_cleared": true })).await, 400);
    assert_eq!(post("job/run", json!({ "at": first })).await, 400);
    assert_eq!(post("job/mark-done", json!({ "at": second })).await, 400);
    assert_eq!(post("job/repair", json!({ "at": "1980-01-01T00:00Z" })).await, 409);
    assert_eq!(post("job/mark-done", json!({ "at": second, "reason": "paid" })).await, 200);
    let text = page(operator()).await;
    for fact in ["Last run<dd>marked as done<", "Last success<dd>marked as done "] {
        assert!(text.contains(fact), "{fact}: {text}");
    }
    for time in [&first, &first, &second] {
        assert_eq!(post("job/repair", json!({ "at": time })).await, 200);
    }
    assert_eq!(runs.lock()[2..], [first.as_str()]);
    assert!(page(operator()).await.contains(">ok, repair<"));
    assert_eq!(get(&operator(), "/ops/simba/api/v1/jobs").await.json()["jobs"][0]["owed"], 0);

    let _backup = nightly("backup")?.lock("db")?.run((), |_, ()| std::future::pending::<()>())?;
    until(&cluster, "a leader", || cluster.holder("backup").is_some()).await;
    assert_eq!(post("backup/run", json!({})).await, 200);
    let due = a.now().saturating_add(Duration::from_secs(110));
    until(&cluster, "the next time", || a.now() > due).await;
    assert!(page(operator()).await.contains("blocked by <a href=\"?job=backup\">"));
    assert!(!get(&operator(), "/ops/simba").await.text.contains("No locks are held"));

    assert_eq!(post("backup/cancel", json!({ "at": first })).await, 409);
    assert_eq!(post("backup/cancel", json!({ "started": first })).await, 409);
    assert_eq!(post("backup/cancel", json!({})).await, 200);
    a.close().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_dialog_neither_lifts_nor_extends_a_pause_that_it_has_not_shown() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let _job = a.schedule("job", When::every(Duration::from_secs(3_600))?)?.run_fn(async |_| ())?;
    pass(&cluster, &a, 1).await;
    let pause =
        async |reason| a.inspect().pause_schedule("job", PauseOptions::default().reason(reason)).await;
    let is_paused = async || operator_page(&a, "").await.contains(">Resume<");

    assert_eq!(send(&cluster, &a, "job/pause", &json!({ "for": "0s" })).await.0, 400);
    let dialog = request_of(&operator_page(&a, "").await, "pause");
    pause("migration").await?;
    assert_changed(send(&cluster, &a, "job/pause", &dialog).await);

    let dialog = request_of(&operator_page(&a, "").await, "resume");
    pause("wrong amounts").await?;
    assert_changed(send(&cluster, &a, "job/resume", &dialog).await);
    assert!(is_paused().await);

    let dialog = request_of(&operator_page(&a, "").await, "resume");
    assert_eq!(send(&cluster, &a, "job/resume", &dialog).await.0, 200);
    assert!(!is_paused().await);

    // A script sends no state.
    pause("migration").await?;
    for _ in 0..2 {
        assert_eq!(send(&cluster, &a, "job/resume", &json!({})).await.0, 200);
        assert!(!is_paused().await);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn run_now_clears_only_the_runs_that_its_dialog_has_shown() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let is_broken = Arc::new(AtomicBool::new(false));
    let schedule = a.schedule("job", When::every(Duration::from_secs(100))?)?;
    let _job = schedule.run(Arc::clone(&is_broken), |tick, is_broken| async move {
        if is_broken.load(Ordering::Relaxed) && !tick.is_manual() { Err("no disk") } else { Ok(()) }
    })?;
    let cleared = async || {
        let job = a.inspect().existing("job").await.expect("a job");
        job.owed_list(a.inspect().wall_clock()).cleared.len()
    };
    pass(&cluster, &a, 10).await;

    let dialog = request_of(&operator_page(&a, "").await, "run");
    pass(&cluster, &a, 100).await;
    assert_eq!(send(&cluster, &a, "job/run", &dialog).await.0, 200, "a success changes nothing");

    is_broken.store(true, Ordering::Relaxed);
    pass(&cluster, &a, 100).await;
    assert_changed(send(&cluster, &a, "job/run", &dialog).await);
    assert_eq!(cleared().await, 0);

    let dialog = request_of(&operator_page(&a, "").await, "run");
    assert_eq!(send(&cluster, &a, "job/run", &dialog).await.0, 200);
    pass(&cluster, &a, 1).await;
    assert_eq!(cleared().await, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_dialog_does_not_follow_a_colleagues_failed_repair_or_wait_for_a_leader() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let schedule = a.schedule("job", When::every(Duration::from_secs(200))?)?;
    let job = schedule.run_fn(async |_| Err::<(), _>("no disk"))?;
    pass(&cluster, &a, 210).await;

    let page = operator_page(&a, "?job=job").await;
    let [repair, mut mark] = ["repair", "mark-done"].map(|action| request_of(&page, action));
    mark["reason"] = "paid".into();
    assert_eq!(send(&cluster, &a, "job/repair", &repair).await.0, 200);
    pass(&cluster, &a, 1).await;
    assert_changed(send(&cluster, &a, "job/repair", &repair).await);
    assert_changed(send(&cluster, &a, "job/mark-done", &mark).await);

    let repair = request_of(&operator_page(&a, "?job=job").await, "repair");
    job.stop().await;
    pass(&cluster, &a, 1).await;
    let (status, body) = send(&cluster, &a, "job/repair", &repair).await;
    assert!(status == 409 && body.contains("has no leader; start the job"), "{body}");
    assert!(operator_page(&a, "").await.contains("A run needs a leader."));
    Ok(())
}

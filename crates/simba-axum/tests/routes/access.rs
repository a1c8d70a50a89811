//! Who may read, and who may act.

use std::time::Duration;

use axum::{
    Extension, Router,
    body::Body,
    http::{Request, StatusCode, header},
};
use simba::{observing::SessionStatus, schedule::When, testing::Cluster};
use simba_axum::{Access, Operator};
use tower::ServiceExt;

use crate::{Tested, get, nested, node, until};

#[tokio::test(start_paused = true)]
async fn an_action_needs_an_operator_on_the_same_site() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let every = When::every(Duration::from_secs(3_600))?;
    let _job = a.schedule("nightly", every)?.run((), |_, ()| async {})?;
    until(&cluster, "the job has a leader", || cluster.holder("nightly").is_some()).await;
    let anybody = nested(&a);
    let operator = nested(&a).layer(Extension(Operator::new("ada")));
    let post = async |app: &Router, path: &str, body: &'static str, header: (&str, &str)| {
        let mut request =
            Request::post(format!("/ops/simba/api/v1/jobs/{path}")).header("host", "ops.example");
        if header.0 != "content-type" {
            request = request.header("content-type", "application/json");
        }
        let request = request.header(header.0, header.1).body(Body::from(body)).expect("a request");
        app.clone().oneshot(request).await.expect("an answer").status().as_u16()
    };
    let pause = async || a.inspect().schedule("nightly").await.expect("a store").expect("a job").pause;
    let own = ("origin", "http://ops.example");

    let actions = ["pause", "repair", "mark-done", "cancel"].map(|action| format!("nightly/{action}"));
    for action in &actions {
        assert_eq!(post(&anybody, action, "{}", own).await, 403);
    }
    assert!(!get(&anybody, "/ops/simba").await.text.contains("data-action=\""));
    for foreign in [
        ("origin", "http://other.example"),
        ("origin", "http://ops.example:8080"),
        ("origin", "null"),
        ("sec-fetch-site", "cross-site"),
        ("sec-fetch-site", "same-site"),
        ("content-type", "text/plain"),
    ] {
        for action in &actions {
            assert_eq!(post(&operator, action, "{}", foreign).await, 403, "{foreign:?}");
        }
    }
    assert_eq!(post(&operator, "nightly/pause", r#"{"for":"soon"}"#, own).await, 400);
    assert_eq!(post(&operator, "nightly/pause", r#"{"until":"2h"}"#, own).await, 400);
    assert_eq!(post(&operator, "other/pause", "", own).await, 404);
    assert_eq!(post(&operator, "other/run", "", own).await, 404);
    assert_eq!(pause().await, None);

    assert_eq!(post(&operator, "nightly/pause", r#"{"for":"2h"}"#, own).await, 200);
    let paused = pause().await.expect("a pause");
    assert_eq!((paused.by.as_deref(), paused.until.is_some()), (Some("ada"), true));
    assert_eq!(post(&operator, "nightly/pause", r#"{"reason":"<i>"}"#, own).await, 200);
    let page = get(&operator, "/ops/simba?job=nightly").await.text;
    assert!(page.contains("data-action=\"resume\"") && page.contains("&lt;i&gt;, by ada"), "{page}");
    assert_eq!(post(&operator, "nightly/resume", "", ("sec-fetch-site", "same-origin")).await, 200);
    assert!(pause().await.is_some_and(|pause| pause.resumed.is_some()));
    a.close().await;
    Ok(())
}

const PRIVATE: [&str; 9] = [
    "/",
    "/metrics",
    "/api/v1/snapshot",
    "/api/v1/leases",
    "/api/v1/leases/job",
    "/api/v1/nodes",
    "/api/v1/groups",
    "/api/v1/jobs",
    "/api/v1/events",
];

async fn status_of(app: &Router, method: &str, path: &str, login: &str) -> StatusCode {
    let request = Request::builder().method(method).uri(path).header(header::AUTHORIZATION, login);
    app.clone().oneshot(request.body(Body::empty()).expect("a request")).await.expect("an answer").status()
}

#[tokio::test(start_paused = true)]
async fn only_the_health_checks_are_open_without_a_login() -> Tested {
    // ada:long enough
    const LOGIN: &str = "Basic YWRhOmxvbmcgZW5vdWdo";
    let cluster = Cluster::new();
    let simba = node(&cluster, "a")?;
    until(&cluster, "a session", || simba.status() == SessionStatus::Live).await;

    let only_ada = async |request: Request<Body>, next: axum::middleware::Next| {
        let is_ada = request.headers()[header::AUTHORIZATION] == LOGIN;
        if is_ada { Ok(next.run(request).await) } else { Err(StatusCode::UNAUTHORIZED) }
    };
    for access in [Access::password("long enough")?, Access::layer(axum::middleware::from_fn(only_ada))] {
        let of_store = simba_axum::store_router(&simba.inspect(), "memory", access.clone());
        for app in [simba_axum::router(&simba, access), of_store] {
            for path in PRIVATE {
                assert_eq!(status_of(&app, "GET", path, "").await, StatusCode::UNAUTHORIZED, "{path}");
            }
            assert_eq!(status_of(&app, "POST", "/api/v1/jobs/a/run", "").await, StatusCode::UNAUTHORIZED);
            assert_eq!(status_of(&app, "GET", "/", "Basic YWRhOg==").await, StatusCode::UNAUTHORIZED);

            assert_eq!(status_of(&app, "GET", "/", LOGIN).await, StatusCode::OK);
            assert_eq!(status_of(&app, "POST", "/api/v1/jobs/a/run", LOGIN).await, StatusCode::FORBIDDEN);
            assert_eq!(status_of(&app, "GET", "/healthz", "").await, StatusCode::OK);
            assert_eq!(status_of(&app, "OPTIONS", "/", "").await, StatusCode::OK);
        }
    }
    assert!(Access::password("").is_err());

    let health = simba_axum::health_router(&simba);
    assert_eq!(get(&health, "/readyz").await.status, StatusCode::OK);
    for path in PRIVATE {
        assert!(status_of(&health, "GET", path, "").await.is_client_error(), "{path}");
    }
    Ok(())
}

//! The endpoints and the web UI. All tests but `service` call them without a socket.

mod access;
mod actions;
mod api;
mod dialogs;
mod jobs;
mod problems;
mod service;

use std::{error::Error, time::Duration};

use axum::{
    Extension, Router,
    body::{Body, to_bytes},
    http::{Request, StatusCode, header},
};
use serde_json::Value;
use simba::{Simba, testing::Cluster};
use simba_axum::{Access, Operator};
use tower::ServiceExt;

type Tested = Result<(), Box<dyn Error>>;

struct Answer {
    status: StatusCode,
    policy: String,
    text: String,
}

impl Answer {
    fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }
}

async fn get(app: &Router, path: &str) -> Answer {
    let request = Request::get(path).body(Body::empty()).expect("a request");
    let response = app.clone().oneshot(request).await.expect("an answer");
    assert_eq!(response.headers()[header::CACHE_CONTROL], "no-store", "{path}");
    let policy = response.headers().get(header::CONTENT_SECURITY_POLICY);
    let policy = policy.and_then(|policy| policy.to_str().ok()).unwrap_or_default().to_owned();
    let status = response.status();
    let bytes = to_bytes(response.into_body(), usize::MAX).await.expect("a body");
    Answer { status, policy, text: String::from_utf8(bytes.to_vec()).expect("a text") }
}

/// A node that runs on the test's runtime. It has no grace period, because some runs never finish.
fn node(cluster: &Cluster, label: &str) -> Result<Simba, simba::Error> {
    cluster.node(label).ambient_runtime().build().inspect(|simba| simba.set_grace(Duration::ZERO))
}

/// Moves the cluster's clock in steps until the condition holds. The nodes finish each step first, because a
/// sleep in paused time returns only when no task can run.
async fn until(cluster: &Cluster, what: &str, holds: impl Fn() -> bool) {
    for _ in 0..10_000 {
        tokio::time::sleep(Duration::from_millis(1)).await;
        if holds() {
            return;
        }
        cluster.clock().advance(Duration::from_millis(50));
    }
    panic!("never: {what}");
}

fn nested(simba: &Simba) -> Router {
    Router::new().nest("/ops/simba", simba_axum::router(simba, Access::everybody()))
}

/// A page as an operator sees it now.
async fn operator_page(simba: &Simba, query: &str) -> String {
    get(&nested(simba).layer(Extension(Operator::new("ada"))), &format!("/ops/simba{query}")).await.text
}

async fn pass(cluster: &Cluster, simba: &Simba, seconds: u64) {
    let end = simba.now().saturating_add(Duration::from_secs(seconds));
    until(cluster, "that time", || simba.now() >= end).await;
}

/// The text of the banner on the front page.
fn banner(page: &str) -> &str {
    let (_, rest) = page.split_once("id='verdict'").unwrap_or_else(|| panic!("no banner: {page}"));
    rest.split("<section").next().unwrap_or(rest)
}

/// The request that the script sends for the first button with this action.
fn request_of(page: &str, action: &str) -> Value {
    let (_, rest) = page.split_once(&format!("data-action=\"{action}\"")).expect("a button");
    let tag = rest.split('>').next().unwrap_or(rest);
    let field = |name: &str| {
        let value = tag.split_once(&format!(" data-{name}=\""))?.1.split('"').next()?;
        (!value.is_empty()).then(|| (name.to_owned(), Value::from(value)))
    };
    ["at", "seen", "started"].into_iter().filter_map(field).collect()
}

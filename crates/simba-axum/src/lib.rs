//! Health checks, metrics, JSON and a live page about Simba's leases, as routes for a service with axum.
//!
//! ```
//! use axum::{Router, routing::get};
//! use simba::Simba;
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
//! let simba = Simba::connect("memory:").await?;
//! let app: Router = Router::new()
//!     .route("/", get(|| async { "my service" }))
//!     .nest("/simba", simba_axum::router(&simba));
//! # drop(app);
//! # simba.close().await;
//! # Ok::<(), simba::Error>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! **The routes have no login.** They change nothing unless you add an [`Operator`], but show names, hosts and error messages.
//! If others can reach your service, put your own login before them, as a layer of this router.
//!
//! | route | answer |
//! |---|---|
//! | `/` | a live page: who leads what, nodes, groups, jobs, and why terms ended |
//! | `/?job=NAME`, `/?lease=NAME` | the runs of one job, and the terms of one lease |
//! | `/metrics` | [metrics of this node](simba::Simba::metrics) for Prometheus |
//! | `/healthz` | 200 while the client works, also while the store is down; 503 if it is closed or hangs |
//! | `/readyz` | 200 while the store has confirmed this node's last renewal, also on a standby; 503 otherwise |
//! | `/leader/NAME` | 200 while this node leads, 503 while it does not, 404 if it has no election of this name |
//! | `/api/v1/snapshot` | this node: its session, and what each election does |
//! | `/api/v1/leases`, `/api/v1/leases/NAME` | the leases of the whole store |
//! | `/api/v1/nodes`, `groups`, `jobs` | processes, partition groups and schedules of the whole store |
//! | `POST /api/v1/jobs/NAME/run`, `pause`, `resume` | actions; 403 without an [`Operator`] |
//! | `/api/v1/events` | the events as a stream ([server-sent events](https://html.spec.whatwg.org/multipage/server-sent-events.html)) |
//!
//! The three probes also answer OPTIONS, and `OPTIONS /` is `/readyz`: that is the default check of HAProxy.
//!
//! The page polls, and a stream of events ends after 15 seconds, so that neither holds up an orderly stop of your server. An `EventSource`
//! reconnects by itself and loses nothing, because it sends the id of its last event.
//!
//! All links are relative. So the routes work under any path, also behind a proxy that adds a prefix. Nested at `/simba`, the page is at
//! `/simba`, without a slash behind it.

mod actions;
mod api;
mod changes;
mod event_text;
mod journal;
mod lease_series;
mod metrics;
pub mod overview;
mod page;
mod probes;
mod scan;
mod store;
pub mod view;

use std::sync::{Arc, Weak};

use axum::{
    Router,
    http::{HeaderValue, header},
    middleware::map_response,
    response::Response,
    routing::{get, post},
};
use simba::{Events, Inspector, Simba, blocking::wait};

pub use crate::actions::Operator;
use crate::{
    journal::{Journal, Level, Note},
    store::Store,
};

/// What the routes read.
#[derive(Clone)]
struct App {
    /// The node that answers. None if a store is looked at from outside.
    node: Option<Simba>,
    /// Where the store is, for people.
    place: Arc<str>,
    store: Arc<Store>,
    journal: Arc<Journal>,
}

/// Returns the routes for this node, and for the store that it uses; see [above](self). They keep the client open, until you
/// [close](Simba::close) it or drop them.
pub fn router<S: Clone + Send + Sync + 'static>(simba: &Simba) -> Router<S> {
    let journal = Arc::new(Journal::default());
    record(simba.events(), Arc::downgrade(&journal));
    let store = Store::new(simba.inspect(), Arc::clone(&journal), Some(simba.node().clone()));
    routes(App { node: Some(simba.clone()), place: "".into(), store, journal })
}

/// Returns the routes for a store that this process only looks at, as `simba serve` does. `place` is the store's name for people. The
/// web UI shows it, so leave out any password.
///
/// `/leader/NAME` and `/api/v1/snapshot` answer with 404, because there is no node. `/readyz` and `/metrics` say whether the store answers.
///
/// # Panics
/// Outside of a tokio runtime: a task looks at the store from now on, so that the page knows the latest changes when somebody opens it.
pub fn store_router<S: Clone + Send + Sync + 'static>(inspector: &Inspector, place: &str) -> Router<S> {
    let journal = Arc::new(Journal::default());
    let store = Store::new(inspector.clone(), Arc::clone(&journal), None);
    store.keep_looking();
    routes(App { node: None, place: place.into(), store, journal })
}

fn routes<S: Clone + Send + Sync + 'static>(app: App) -> Router<S> {
    Router::new()
        .route("/", get(page::page))
        .route("/metrics", get(metrics::metrics))
        .merge(probes::routes())
        .route("/api/v1/snapshot", get(api::snapshot))
        .route("/api/v1/leases", get(api::leases))
        .route("/api/v1/leases/{name}", get(api::lease))
        .route("/api/v1/nodes", get(api::nodes))
        .route("/api/v1/groups", get(api::groups))
        .route("/api/v1/jobs", get(api::jobs))
        .route("/api/v1/jobs/{name}/{action}", post(actions::act))
        .route("/api/v1/events", get(api::events))
        .layer(map_response(as_it_is_now))
        .with_state(app)
}

/// An answer is right at its time only, and is what it says it is.
async fn as_it_is_now(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Keeps the events of a client, on a thread of its own: the routes may be made before there is a runtime.
fn record(mut events: Events, journal: Weak<Journal>) {
    let to = journal.clone();
    let run = move || {
        while let Ok(Some(event)) = wait(events.next()) {
            let Some(journal) = to.upgrade() else { return };
            event_text::note(&event).into_iter().for_each(|note| journal.add(note));
        }
    };
    if let Err(error) = std::thread::Builder::new().name("simba-journal".to_owned()).spawn(run)
        && let Some(journal) = journal.upgrade()
    {
        let text = format!("no events are shown, because the operating system refused a thread: {error}");
        journal.add(Note::new("lagged", Level::Warning, text));
    }
}

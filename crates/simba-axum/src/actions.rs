//! The actions on a job: run now, pause and resume.

use std::time::Duration;

use axum::{
    Extension,
    extract::{FromRequest, Path, Request, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::{Value, json};
use simba::{Error, schedule::PauseOptions};

use crate::{
    App,
    api::{answer, fault},
    journal::{Level, Note},
};

/// How long "run now" waits for the leader, which looks for requests once per renew interval.
const RUN_NOW_TIMEOUT: Duration = Duration::from_secs(30);

/// An unfinished request occupies a connection that a health check may need. No other endpoint reads a body.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);

/// Lets a request run, pause and resume jobs. Without this extension those endpoints return 403, and the web
/// UI has no buttons.
///
/// Add it in your authentication layer, once the user is authenticated. Simba rejects cross-site requests
/// itself.
///
/// ```
/// use axum::{extract::Request, middleware::Next, response::Response};
/// use simba_axum::Operator;
///
/// # fn staff_name(_: &Request) -> Option<String> { None }
/// async fn allow_actions(mut request: Request, next: Next) -> Response {
///     if let Some(name) = staff_name(&request) {
///         request.extensions_mut().insert(Operator::new(name));
///     }
///     next.run(request).await
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Operator(String);

impl Operator {
    /// Creates an operator. The name is recorded with pauses and events.
    pub fn new(name: impl Into<String>) -> Self {
        Self(name.into())
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    #[serde(rename = "for")]
    duration: Option<String>,
    reason: Option<String>,
}

struct Refusal(StatusCode, String);

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        let status = match error {
            Error::Name(_) | Error::Record(_) => StatusCode::BAD_REQUEST,
            Error::NoSchedule(_) => StatusCode::NOT_FOUND,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self(status, error.to_string())
    }
}

pub(crate) async fn act(
    State(app): State<App>,
    Path((name, action)): Path<(String, String)>,
    operator: Option<Extension<Operator>>,
    request: Request,
) -> Response {
    let Some(Extension(operator)) = operator else {
        let text = "actions are disabled; start simba with --allow-actions and a password, or add simba_axum::Operator to the request";
        return fault(StatusCode::FORBIDDEN, text);
    };
    if let Err(text) = check_origin(request.headers()) {
        return fault(StatusCode::FORBIDDEN, text);
    }

    let body = match tokio::time::timeout(BODY_TIMEOUT, String::from_request(request, &())).await {
        Ok(Ok(body)) => body,
        Ok(Err(rejection)) => return rejection.into_response(),
        Err(_) => {
            let text = format!("the request body did not arrive within {BODY_TIMEOUT:?}; send it again");
            return fault(StatusCode::REQUEST_TIMEOUT, &text);
        }
    };

    // In a separate task, so that a client that disconnects does not cancel a request for a run.
    match tokio::spawn(async move { perform(&app, &name, &action, &operator, &body).await }).await {
        Ok(Ok(done)) => answer(StatusCode::OK, &done),
        Ok(Err(Refusal(status, text))) => fault(status, &text),
        Err(error) => fault(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    }
}

/// Refuses what another site can make a browser send, together with the password that the browser remembers.
fn check_origin(headers: &HeaderMap) -> Result<(), &'static str> {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let is_own = match (text("sec-fetch-site"), text("origin")) {
        (Some(site), _) => site == "same-origin",
        // Browsers send only this one over plain HTTP.
        (None, Some(origin)) => origin.split_once("://").is_some_and(|(_, host)| Some(host) == text("host")),
        (None, None) => true,
    };
    if !is_own {
        return Err("rejected a cross-site request; if you use a proxy, make it forward the Host header");
    }
    // No form can send this type.
    let kind = text(header::CONTENT_TYPE.as_str()).and_then(|kind| kind.split(';').next());
    (kind == Some("application/json"))
        .then_some(())
        .ok_or("an action requires the header Content-Type: application/json")
}

async fn perform(app: &App, name: &str, action: &str, by: &Operator, body: &str) -> Result<Value, Refusal> {
    let invalid = |text: String| Refusal(StatusCode::BAD_REQUEST, text);
    let options: Options = serde_json::from_str(if body.is_empty() { "{}" } else { body })
        .map_err(|error| invalid(format!("invalid request body: {error}")))?;

    let store = app.store.inspector();
    let mut warning = None;
    let done = match action {
        "run" => {
            run(app, name).await?;
            "triggered"
        }
        "pause" => {
            let mut pause = PauseOptions::default().by(&by.0);
            if let Some(text) = &options.duration {
                pause = pause.duration(simba::jobs::text::duration(text).map_err(invalid)?);
            }
            if let Some(reason) = &options.reason {
                pause = pause.reason(reason);
            }

            let paused = store.pause_schedule(name, pause).await?;
            warning = paused
                .ignored_by
                .first()
                .map(|owner| format!("Paused, but {owner} cannot read pauses and may still run the job."))
                .or_else(|| {
                    paused
                        .kept_longer
                        .then(|| "The job is already paused for longer, and that pause stays.".to_owned())
                });
            if let Some(time) = paused.discarded.map(crate::view::instant) {
                let discarded = format!("The pause discards the run for {time}, which was waiting to start.");
                warning = Some(warning.into_iter().chain([discarded]).collect::<Vec<_>>().join(" "));
            }

            "paused"
        }
        "resume" => {
            store.resume_schedule(name).await?;
            "resumed"
        }
        _ => {
            return Err(Refusal(
                StatusCode::NOT_FOUND,
                format!("unknown action {action:?}; use run, pause or resume"),
            ));
        }
    };

    app.journal.add(Note::new("action", Level::Info, format!("{done} by {}", by.0)).of(name));
    Ok(json!({ "v": 1, "name": name, "state": done, "warning": warning }))
}

async fn run(app: &App, name: &str) -> Result<(), Refusal> {
    let conflict = |text: String| Refusal(StatusCode::CONFLICT, text);
    match app.store.inspector().schedule(name).await? {
        None => return Err(Refusal(StatusCode::NOT_FOUND, format!("the store has no job {name:?}"))),
        Some(job) if job.leader.is_none() => {
            return Err(conflict(format!("{name:?} has no leader; start the job on at least one host")));
        }
        Some(_) => {}
    }
    app.store
        .inspector()
        .trigger_schedule(name, RUN_NOW_TIMEOUT)
        .await
        .map_err(|error| conflict(error.to_string()))
}

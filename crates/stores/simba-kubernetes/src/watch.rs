//! Watches the Leases.

use std::time::Duration;

use http::Method;
use http_body_util::BodyExt;
use serde_json::Value;
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{foreign_response, no_answer};
use simba_observed::Change;
use tokio::time::timeout;

use crate::{connection::Connector, layout::Layout};

/// The server sends a bookmark about once a minute. A watch that is silent for longer than this is half-open.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(150);

/// The server ends each watch after this many seconds, before it could look silent. The next one continues
/// there.
const SECONDS: u32 = 120;

/// The limit for starting a watch: two default call limits, because it may need a new connection.
const START_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn run(
    connector: &Connector,
    layout: &Layout,
    directories: &[&str],
    report: &(dyn Fn(Change<'_>) + Send + Sync),
) -> Result<!, Failure> {
    let silent = |_| no_answer(connector.place(), Effect::None);

    // An empty list, for the current resource version.
    let list = connector.request(Method::GET, "?fieldSelector=metadata.name%3Dsimba", None);
    let list: Value = timeout(START_TIMEOUT, list).await.map_err(silent)??.json;
    let mut version: String = list["metadata"]["resourceVersion"].as_str().unwrap_or_default().to_owned();

    let selector: String = layout.select_directories(directories, "");
    report(Change::Began);

    loop {
        let ended = |why: &str| {
            let text = format!("{}: the watch has ended: {why}", connector.place());
            Failure::new(FailureKind::Unreachable, Effect::None, text)
        };

        let path: String = format!(
            "?{selector}&watch=true&allowWatchBookmarks=true&timeoutSeconds={SECONDS}&resourceVersion={version}"
        );
        let (connection, response) =
            timeout(START_TIMEOUT, connector.send(&Method::GET, &path, None)).await.map_err(silent)??;
        if !response.status().is_success() {
            return Err(connection
                .failure(&timeout(START_TIMEOUT, connection.read(response)).await.map_err(silent)??));
        }

        let mut body = response.into_body();
        let mut buffer = Vec::new();
        let mut has_events = false;
        while let Some(frame) = timeout(SILENCE_TIMEOUT, body.frame()).await.map_err(silent)? {
            buffer.extend_from_slice(
                &frame.map_err(|error| connection.broken(&error))?.into_data().unwrap_or_default(),
            );
            while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
                let event: Value = serde_json::from_slice(&buffer[..end])
                    .map_err(|_| foreign_response(&connection.place, "200 OK"))?;
                buffer.drain(..=end);

                let lease: &Value = &event["object"];
                let Some(next) = lease["metadata"]["resourceVersion"].as_str() else {
                    return Err(ended(lease["message"].as_str().unwrap_or("the server gave no reason")));
                };
                version = next.to_owned();
                has_events = true;

                if let Some((key, object)) = layout.object(lease, None) {
                    let body = (event["type"] != "DELETED").then_some(object.body.as_str());
                    report(Change::Object { key, body });
                }
            }
        }

        // A full watch ends with a bookmark. The caller pauses before it starts again.
        if !has_events {
            return Err(ended("the server has closed it"));
        }
    }
}

//! The web UI. The server renders the whole page, so it works without JavaScript. The script fetches it again
//! every two seconds, patches the differences, and shows the age of the data.

mod events;
mod fleet;
mod html;
mod jobs;
mod layout;
mod leases;
mod nodes;
mod owed;
mod selection;
mod timeline;

use std::time::Duration;

use axum::{
    Extension,
    extract::{OriginalUri, State},
    http::header,
    response::{IntoResponse, Response},
};

use self::{
    html::Html,
    layout::{Page, View},
    selection::Selection,
};
use crate::{Operator, app::App, overview::Overview, url_name};

const FRAME: &str = include_str!("page.html");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// The query parameter with which the script requests the page without its frame.
const CONTENT_ALONE: &str = "content";

/// How long a request for the page waits for the store. After that it shows the last data, and their age.
const STORE_TIMEOUT: Duration = Duration::from_millis(1_500);

pub(crate) async fn page(
    State(app): State<App>,
    OriginalUri(uri): OriginalUri,
    operator: Option<Extension<Operator>>,
) -> Response {
    let query = uri.query().unwrap_or_default();
    let overview = Overview::new(&app.store.seen(STORE_TIMEOUT).await, &app.store);

    let wanted = query
        .split('&')
        .filter_map(|pair| pair.split_once('='))
        .find(|(key, _)| ["job", "lease"].contains(key));
    let (key, text) = wanted.unwrap_or_default();
    let exists = |name: &str| overview.fleet.as_ref().is_some_and(|fleet| fleet.lease(name).is_some());
    let name = url_name::parse(text, exists).map_or_else(|_| text.to_owned(), |name| name.to_string());
    let view = match key {
        "job" => View::Job(&name),
        "lease" => View::Lease(&name),
        _ => View::Overview,
    };

    let mut page = Page::new(&app, &overview, directory(uri.path()), operator.is_some());
    page.selection = Selection::parse(query);
    let content = page.render(view);
    if query.split('&').any(|pair| pair == CONTENT_ALONE) {
        return ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], content).into_response();
    }

    // Without a nonce the browser runs no script, and the page still works.
    let nonce = nonce().unwrap_or_default();
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; connect-src 'self'; img-src data:; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    let mut title = Html::default();
    title.text(page.title(view));
    let title = title.into_string();
    let parts = [
        ("{nonce}", nonce.as_str()),
        ("{title}", &title),
        ("{style}", STYLE),
        ("{script}", SCRIPT),
        ("{content}", &content),
    ];
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, &policy),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    (headers, filled(FRAME, &parts)).into_response()
}

/// The prefix of relative links on the page at `path`: empty at `/`, and `simba/` at `/ops/simba`.
fn directory(path: &str) -> String {
    match path.rsplit('/').next() {
        None | Some("") => String::new(),
        Some(last) => format!("{last}/"),
    }
}

/// Replaces each placeholder of a template once. Inserted text is not searched for placeholders.
fn filled(template: &str, parts: &[(&str, &str)]) -> String {
    let mut whole = String::new();
    let mut rest = template;
    let next = |rest: &str| parts.iter().filter_map(|part| Some((rest.find(part.0)?, *part))).min();
    while let Some((at, (mark, text))) = next(rest) {
        whole.push_str(&rest[..at]);
        whole.push_str(text);
        rest = &rest[at + mark.len()..];
    }
    whole + rest
}

fn nonce() -> Option<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).ok()?;
    Some(format!("{:032x}", u128::from_be_bytes(bytes)))
}

//! The router inside a Rust service, over a socket and in real time.

use std::{io::Write, net::SocketAddr, time::Duration};

use axum::{
    Router,
    body::Body,
    http::{Request, StatusCode, header},
    middleware::{Next, from_fn},
    response::Response,
};
use simba::{Flow, OnError, Simba, schedule::When};
use simba_axum::{Access, Operator};

use crate::{Tested, request_of};

/// The reply to a request, with its head.
async fn fetch(address: SocketAddr, line: &str, cookie: &str, body: &str) -> String {
    let request = format!(
        "{line} HTTP/1.0\r\nHost: {address}\r\nOrigin: http://{address}\r\nCookie: {cookie}\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let exchange = move || {
        let mut stream = std::net::TcpStream::connect(address)?;
        stream.write_all(request.as_bytes())?;
        std::io::read_to_string(stream)
    };
    tokio::task::spawn_blocking(exchange).await.expect("a task").expect("a reply")
}

/// Reloads the web UI until it has this text.
async fn page_with(address: SocketAddr, text: &str) -> String {
    let mut page = String::new();
    for _ in 0..600 {
        page = fetch(address, "GET /ops/simba", "staff", "").await;
        if page.contains(text) {
            return page;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("never {text}: {page}");
}

async fn only_staff(mut request: Request<Body>, next: Next) -> Result<Response, StatusCode> {
    if request.headers()[header::COOKIE] != "staff" {
        return Err(StatusCode::UNAUTHORIZED);
    }
    request.extensions_mut().insert(Operator::new("ada"));
    Ok(next.run(request).await)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_handles_an_incident_behind_the_login_of_a_service() -> Tested {
    let simba = Simba::connect("memory:").await?;
    let app = Router::new()
        .route("/", axum::routing::get(|| async { "my service" }))
        .nest("/ops/simba", simba_axum::router(&simba, Access::layer(from_fn(only_staff))));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(axum::serve(listener, app).into_future());

    assert!(fetch(address, "GET /", "guest", "").await.ends_with("my service"));
    assert!(fetch(address, "GET /ops/simba", "guest", "").await.contains(" 401 "));
    let _job = simba.schedule("payroll", When::after(Duration::from_secs(86_400))?)?.run_fn(async |_| ())?;
    page_with(address, "No job is failing").await;

    let election = simba.election("mailer")?.on_error(OnError::Restart);
    let _leader = election.run_while_leader((), |_, ()| async { Err::<Flow<()>, _>("no relay") })?;
    let page = page_with(address, "mailer</a> is in a crash loop").await;
    assert!(page.contains("href=\"simba/api/v1/jobs\""), "{page}");

    let pause = request_of(&page, "pause").to_string();
    let send = || fetch(address, "POST /ops/simba/api/v1/jobs/payroll/pause", "staff", &pause);
    assert!(send().await.contains("\"state\":\"paused\""));
    assert!(send().await.contains("has changed since"));
    page_with(address, "by ada").await;

    simba.close().await;
    Ok(())
}

//! A web service that takes a keyed lock in each request. Neither the store nor the process grows with the
//! number of accounts.
//!
//! ```sh
//! SIMBA_URL=redis://localhost cargo run -p simba-axum --example keyed_accounts
//! curl -X POST localhost:3000/accounts/ada@example.com/pay
//! ```

use std::{error::Error, time::Duration};

use axum::{
    Router,
    extract::{Path, State},
    http::StatusCode,
    routing::post,
};
use simba::{LockError, Simba, Term};

/// The routes of the service.
pub(crate) fn app(simba: Simba) -> Router {
    Router::new().route("/accounts/{email}/pay", post(pay)).with_state(simba)
}

async fn pay(State(simba): State<Simba>, Path(email): Path<String>) -> Result<String, (StatusCode, String)> {
    let lock = simba.keyed_lock("account", &email).map_err(|error| match error {
        simba::Error::Name(_) => (StatusCode::BAD_REQUEST, error.to_string()),
        _ => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    })?;
    lock.with(Duration::from_secs(30), |term| charge(term, email)).await.map_err(|error: LockError| {
        let status =
            if error.is_contended() { StatusCode::CONFLICT } else { StatusCode::SERVICE_UNAVAILABLE };
        (status, error.to_string())
    })
}

/// A real service passes the token to its database, which refuses that of a former owner.
async fn charge(term: Term, email: String) -> String {
    format!("charged {email} with token {}\n", term.token())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let simba = Simba::connect(&std::env::var("SIMBA_URL").unwrap_or_else(|_| "memory:".into())).await?;
    simba.ready(Duration::from_secs(30)).await?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:3000").await?;
    // After SIGTERM, running requests finish and can still take locks.
    axum::serve(listener, app(simba.clone()))
        .with_graceful_shutdown(simba.begin_shutdown_on_signal()?)
        .await?;
    simba.close().await;
    Ok(())
}

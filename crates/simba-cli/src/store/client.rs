//! The client of this process: connecting to the store, and waiting for the first session.

use std::time::Duration;

use simba::{
    Event, OutageCauses, Simba,
    backend::{Effect, Failure, FailureKind},
};

use crate::{
    duration::show,
    exit::{Exit, UNAVAILABLE},
    http,
    output::{library_log, log, secret::hide_in_url},
    settings::{Settings, note_store_id},
    store::{
        self,
        events::{Reporter, is_lasting, report_cause},
        identity,
    },
    systemd::{sd_notify, watchdog},
};

/// How long a process that got no session waits for its client to close.
const CLOSE_WITHOUT_SESSION: Duration = Duration::from_millis(200);

/// How long to wait for the first session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectWait {
    AtMost(Duration),
    /// For `run --wait`: beyond the usual time only for servers that this host can find. They may be asleep,
    /// or restarting.
    Waiting(Duration),
    /// For services: after a power cut they may start before their store.
    Endless,
}

/// Whether `simba drain` and `simba step-down` reach this client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Drainable {
    No,
    Yes,
}

/// Waits until a store that has restarted grants leases again, but no longer than the user has allowed.
pub(crate) async fn after_restart_wait(client: &Simba, limit: Option<Duration>) -> Result<(), Exit> {
    let Some(limit) = limit else { return Ok(client.after_restart_wait().await?) };

    client.ready(limit).await.map_err(|error| match error {
        simba::Error::NotReady { last: Some(failure), .. } => Exit::new(
            UNAVAILABLE,
            format!("timed out; allow more than the lease duration to outlast this: {}", failure.message),
        ),
        error => error.into(),
    })
}

/// Connects for one short task, and closes the client after it. `limit` is for [`after_restart_wait`].
pub(crate) async fn with<T>(
    settings: &Settings,
    limit: Option<Duration>,
    task: impl AsyncFnOnce(&Simba) -> Result<T, Exit>,
) -> Result<T, Exit> {
    let client =
        connect(settings, ConnectWait::AtMost(settings.connect_timeout), Drainable::No, None).await?;
    let result = match after_restart_wait(&client, limit).await {
        Ok(()) => task(&client).await,
        Err(exit) => Err(exit),
    };
    client.close().await;
    result
}

/// Connects to the store, and waits for a session. The node advertises `address`.
pub(crate) async fn connect(
    settings: &Settings,
    connect_wait: ConnectWait,
    drainable: Drainable,
    address: Option<&str>,
) -> Result<Simba, Exit> {
    if settings.shows_a_password() {
        log::info(
            "the password in --url is visible to all users in the process list; use SIMBA_URL or --url-file",
        );
    }

    let mut builder = store::client(settings)?.node(settings.node.as_str()).timing(settings.timing);
    builder = settings.client.identify(builder);
    if let Some(address) = address {
        builder = builder.advertise(address);
    }
    builder = builder.drainable(drainable == Drainable::Yes);

    let is_service = connect_wait == ConnectWait::Endless;
    let mut reporter = Reporter::new(is_service || log::style().verbose || log::style().json, !is_service);
    builder = builder.on_event(move |event| reporter.report(event));

    let client = library_log::follow(|| builder.build())?;
    // `--grace` has passed before the CLI stops a job, so the library must not wait again.
    client.set_grace(Duration::ZERO);
    if matches!(connect_wait, ConnectWait::Waiting(_)) {
        client.spare_connections();
    }
    watchdog::follow(&client);
    http::follow(&client);

    let connected = session(&client, settings, connect_wait).await;
    identity::report_birth(&client);
    client.store().and_then(|found| found.id()).into_iter().for_each(note_store_id);
    match connected {
        Ok(()) => Ok(client),
        Err(exit) => {
            // A close waits up to a renew interval for a pending login. A session from that holds no lease,
            // and expires.
            tokio::time::timeout(CLOSE_WITHOUT_SESSION, client.close()).await.ok();
            Err(exit)
        }
    }
}

/// Waits for the session. Fails at once where waiting does not help, as with a wrong password.
async fn session(client: &Simba, settings: &Settings, connect_wait: ConnectWait) -> Result<(), Exit> {
    let (first, total) = match connect_wait {
        ConnectWait::AtMost(limit) => (limit, limit),
        ConnectWait::Waiting(limit) => (limit.min(settings.connect_timeout), limit),
        ConnectWait::Endless => (settings.connect_timeout, Duration::MAX),
    };

    let mut events = client.events();
    let permanent_failure = async {
        while let Some(event) = events.next().await {
            if let Event::OpenFailed { failure, .. } = event
                && is_lasting(&failure)
            {
                return Exit::from(&failure);
            }
        }
        Exit::bug("the client stopped unexpectedly")
    };

    let ready = async {
        let mut reported = false;
        let mut causes = OutageCauses::default();
        let mut limit = first;
        loop {
            match client.connected(limit).await {
                Err(simba::Error::NotReady { waited, last }) if connect_wait == ConnectWait::Endless => {
                    let silence = Failure::new(FailureKind::TimedOut, Effect::None, "");
                    let cause = causes.observe(last.as_deref().unwrap_or(&silence));
                    let exit = Exit::from(simba::Error::NotReady { waited, last });
                    report_cause(cause, &format!("waiting for the store: {}", exit.message));

                    if !std::mem::replace(&mut reported, true) {
                        // It stands by, as in a later outage. A service manager that gave up on it now would
                        // be the reason why no host works when the store is back.
                        sd_notify::ready("waiting");
                    }
                }
                Err(simba::Error::NotReady { last, .. }) if first == total || reported => {
                    let flag = if connect_wait == ConnectWait::AtMost(total) {
                        "--connect-timeout"
                    } else {
                        "--wait"
                    };
                    return Err(not_ready(settings, total, last, Some(flag)));
                }
                Err(simba::Error::NotReady { last, .. }) => {
                    let exit = not_ready(settings, first, last, None);
                    if store::has_unknown_servers(&settings.url).await {
                        return Err(exit);
                    }
                    reported = true;
                    log::warn(format!("waiting for the store: {}", exit.message));
                    limit = total.saturating_sub(first);
                }
                ready => {
                    sd_notify::set_problem(None);
                    return ready.map_err(Exit::from);
                }
            }
        }
    };

    tokio::select! {
        biased;
        // If both are ready, prefer the failure, which explains more than a timeout.
        exit = permanent_failure => Err(exit),
        ready = ready => ready,
    }
}

/// No session came within this time. `flag` sets a longer one.
fn not_ready(settings: &Settings, waited: Duration, last: Option<Box<Failure>>, flag: Option<&str>) -> Exit {
    let is_silent = last
        .as_ref()
        .is_none_or(|failure| matches!(failure.kind, FailureKind::Unreachable | FailureKind::TimedOut));
    let exit = match last {
        None => {
            // No failure names the servers.
            let text = format!("{} did not respond within {}", hide_in_url(&settings.url), show(waited));
            Exit::new(UNAVAILABLE, text)
        }
        last => Exit::from(simba::Error::NotReady { waited, last }),
    };
    let advice = flag.filter(|_| is_silent).map_or_default(|flag| {
        format!("; check the URL with `simba doctor`, or increase {flag} to wait longer")
    });
    Exit { message: exit.message + &advice, ..exit }
}

//! The client of this process: connecting to the store, and the messages about outages.

use std::time::Duration;

use simba::{
    Event, Simba,
    backend::{Failure, FailureKind},
};

use crate::{
    duration::show,
    exit::{Exit, UNAVAILABLE},
    http, identity, library_log, log, lost_data,
    lost_lease::LostLeases,
    output, sd_notify,
    secret::hide_in_url,
    settings::Settings,
    store, watchdog,
};

/// How long a process that got no session waits for its client to close.
const CLOSE_WITHOUT_SESSION: Duration = Duration::from_millis(200);

/// The events that the CLI reports in its own words: here, in the modules that `connect_as` calls, or as the result of a command. The
/// library's warnings about them would be duplicates.
pub(crate) const REPORTED: &[&str] = &[
    "GroupHeldUp",
    "HistoryNotSaved",
    "LockedOut",
    "NotAdvertised",
    "OpenFailed",
    "PatternCaution",
    "PatternsDiffer",
    "ReleaseFailed",
    "RunAbandoned",
    "RunCutOff",
    "RunFinished",
    "ScheduleHeldUp",
    "SessionSuspended",
    "Stalled",
    "StoreChanged",
    "TermLost",
    "TokenNotRaised",
    "TokenRaised",
    "TokenRegressed",
    "Undrainable",
    "WatchEnded",
    "WorkFailed",
];

/// How long to wait for the first session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Patience {
    AtMost(Duration),
    /// For `run --wait`: beyond the usual time only for servers that this host can find. They may be asleep, or restarting.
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

/// Connects to the store, and waits for a session.
pub(crate) async fn connect(
    settings: &Settings,
    patience: Patience,
    drainable: Drainable,
) -> Result<Simba, Exit> {
    connect_as(settings, patience, drainable, None).await
}

/// Like [`connect`], for a node that may advertise an address.
pub(crate) async fn connect_as(
    settings: &Settings,
    patience: Patience,
    drainable: Drainable,
    address: Option<&str>,
) -> Result<Simba, Exit> {
    if settings.url_is_default {
        log::info(format!(
            "using {} (local to this user and host; use --url for a shared store)",
            settings.url
        ));
    }
    if settings.shows_a_password() {
        log::info(
            "the password in --url is visible to all users in the process list; use SIMBA_URL or --url-file",
        );
    }
    let mut builder = store::client(settings)?.node(settings.node.as_str()).timing(settings.timing);
    if let Some(id) = settings.store_id {
        builder = builder.store_id(id);
    }
    if let Some(address) = address {
        builder = builder.advertise(address);
    }
    builder = builder.drainable(drainable == Drainable::Yes);
    // A short run on a host without a directory for sockets is no reason for a mail by cron.
    let is_service = patience == Patience::Endless || log::style().verbose || log::style().json;
    // One function, since each has a thread of its own.
    let (mut outage, mut held_up) = (Outage::default(), String::new());
    let mut lost = LostLeases::default();
    let mut warned_of_watch: bool = false;
    builder = builder.on_event(move |event| {
        if log::style().verbose {
            log::notice(format!("{event:?}"));
        }
        identity::report_change(event);
        lost_data::tell(event);
        lost.tell(event);
        report_outage(&mut outage, event);
        report_incident(&mut held_up, event);
        match event {
            Event::Drained { left } => {
                log::info(format!("this host is drained for {}, and accepts no new work", show(*left)));
            }
            Event::Undrainable { why } if is_service => {
                log::warn(format!("`simba step-down` and `simba drain` cannot reach this process: {why}"));
            }
            Event::WatchEnded { failure, .. }
                if is_lasting(failure) && !std::mem::replace(&mut warned_of_watch, true) =>
            {
                log::warn(format!(
                    "cannot subscribe to lease releases, so a handover may take up to one renew interval: {failure}"
                ));
            }
            _ => {}
        }
    });
    let client = library_log::follow(|| builder.build())?;
    watchdog::follow(&client);
    http::follow(&client);
    let connected = session(&client, settings, patience).await;
    identity::report_birth(&client);
    match connected {
        Ok(()) => Ok(client),
        Err(exit) => {
            // A close waits up to a renew interval for a pending login. A session from that holds no lease, and expires.
            tokio::time::timeout(CLOSE_WITHOUT_SESSION, client.close()).await.ok();
            Err(exit)
        }
    }
}

fn report_outage(outage: &mut Outage, event: &Event) {
    match outage.after(event) {
        Some(OutageChange::Begins(text)) => {
            sd_notify::trouble(Some(&text));
            log::warn(text);
        }
        Some(OutageChange::Ends(text)) => {
            sd_notify::trouble(None);
            log::notice(text);
        }
        None => {}
    }
}

/// Reports what went wrong with schedules and releases. `held_up` is the last reason that was reported.
fn report_incident(held_up: &mut String, event: &Event) {
    match event {
        Event::ScheduleHeldUp { name, why } if *held_up != **why => {
            (**why).clone_into(held_up);
            log::warn(format!("schedule {:?}: {why}", name.as_str()));
        }
        Event::PatternsDiffer { name, leader, theirs, ours } => {
            let leader = leader.as_ref().map_or_else(|| "another process".to_owned(), ToString::to_string);
            let [theirs, ours] = [theirs, ours].map(|pattern| output::pattern(pattern));
            log::warn(format!(
                "schedule {:?} differs between hosts: the leader, {leader}, uses {theirs:?}; {ours:?} has no effect until this process \
                 leads; start all hosts with the same schedule",
                name.as_str()
            ));
        }
        Event::PatternCaution { name, what } => log::warn(format!("schedule {:?}: {what}", name.as_str())),
        Event::RunCutOff { name, planned } => log::warn(format!(
            "the run of {:?} scheduled for {} was interrupted, or its completion was not recorded; it will not be repeated",
            name.as_str(),
            output::instant(*planned),
        )),
        Event::RunAbandoned { name, planned, restarts } => log::warn(format!(
            "the run of {:?} scheduled for {} was interrupted and has reached the restart limit (--max-restarts {restarts}); abandoning it",
            name.as_str(),
            output::instant(*planned),
        )),
        Event::GroupHeldUp { why, .. } => log::warn(why),
        Event::Lagged(lost) => log::warn(format!("skipped {lost} events, which may include warnings")),
        Event::HistoryNotSaved { name, why } => {
            log::warn(format!("cannot write the history of {:?}; its runs continue: {why}", name.as_str()));
        }
        Event::NotAdvertised { why, .. } if *held_up != **why => {
            (**why).clone_into(held_up);
            log::warn(format!("cannot publish the --advertise address; retrying: {why}"));
        }
        Event::Stalled { name, idle, .. } => log::warn(format!(
            "no `simba progress` for {:?} in {}; terminating the command and stepping down",
            name.as_str(),
            show(*idle)
        )),
        Event::ReleaseFailed { failure } => log::warn(format!(
            "the store did not confirm the release of a lease, which may stay held until it expires: {failure}"
        )),
        _ => {}
    }
}

/// What is wrong while this process has no session, or gets no leases.
#[derive(Debug, Default)]
struct Outage {
    /// `session` reports the failures before the first session.
    had_a_session: bool,
    no_session: bool,
    no_lease: bool,
    other_store: bool,
}

/// The begin or the end of an outage, in words.
enum OutageChange {
    Begins(String),
    Ends(&'static str),
}

impl Outage {
    fn after(&mut self, event: &Event) -> Option<OutageChange> {
        match event {
            Event::SessionOpened { .. } | Event::SessionResumed { .. } => {
                (self.had_a_session, self.other_store) = (true, false);
                std::mem::take(&mut self.no_session)
                    .then_some(OutageChange::Ends("the store is reachable again"))
            }
            // Also during an outage, which the replacement of a store usually begins with.
            Event::OpenFailed { failure, .. }
                if self.had_a_session && failure.is_other_store() && !self.other_store =>
            {
                (self.no_session, self.other_store) = (true, true);
                Some(OutageChange::Begins(format!("cannot open a session; retrying: {failure}")))
            }
            Event::SessionSuspended { failure, .. } | Event::OpenFailed { failure, .. }
                if self.had_a_session && !std::mem::replace(&mut self.no_session, true) =>
            {
                Some(OutageChange::Begins(format!("cannot renew the session; retrying: {failure}")))
            }
            Event::AttemptFailed { failure, .. }
                if !self.no_session && !std::mem::replace(&mut self.no_lease, true) =>
            {
                Some(OutageChange::Begins(format!("cannot acquire the lease; retrying: {failure}")))
            }
            Event::Elected { .. } | Event::Refused { .. } => std::mem::take(&mut self.no_lease)
                .then_some(OutageChange::Ends("the store is granting leases again")),
            _ => None,
        }
    }
}

/// Whether a failure lasts until an operator changes something.
fn is_lasting(failure: &Failure) -> bool {
    matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable)
}

/// Waits for the session. Fails at once where waiting does not help, as with a wrong password.
async fn session(client: &Simba, settings: &Settings, patience: Patience) -> Result<(), Exit> {
    let (first, total) = match patience {
        Patience::AtMost(limit) => (limit, limit),
        Patience::Waiting(limit) => (limit.min(settings.connect_timeout), limit),
        Patience::Endless => (settings.connect_timeout, Duration::MAX),
    };
    let mut events = client.events();
    let hopeless = async {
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
        let (mut reported, mut limit) = (false, first);
        loop {
            match client.ready(limit).await {
                Err(error @ simba::Error::NotReady { .. }) if patience == Patience::Endless => {
                    if !std::mem::replace(&mut reported, true) {
                        let text = format!("waiting for the store: {}", Exit::from(error).message);
                        sd_notify::trouble(Some(&text));
                        // It stands by, as in a later outage. A service manager that gave up on it now would be the reason why no
                        // host works when the store is back.
                        sd_notify::ready("waiting");
                        log::warn(text);
                    }
                }
                Err(simba::Error::NotReady { last, .. }) if first == total || reported => {
                    let flag =
                        if patience == Patience::AtMost(total) { "--connect-timeout" } else { "--wait" };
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
                    sd_notify::trouble(None);
                    return ready.map_err(Exit::from);
                }
            }
        }
    };
    tokio::select! {
        biased;
        // Both may be there at once, and the reason says more than the limit.
        exit = hopeless => Err(exit),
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
    let advice = flag.filter(|_| is_silent).map_or_else(String::new, |flag| {
        format!("; check the URL with `simba doctor`, or increase {flag} to wait longer")
    });
    Exit { message: exit.message + &advice, ..exit }
}

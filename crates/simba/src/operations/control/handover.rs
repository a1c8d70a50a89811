//! Executes the requests of the control socket on a client: drain, resume, step-down and health.

use simba_backend::{FencingToken, InspectQuery, LeaseName, LeaseQuery};
use simba_core::{Instant, Role, SessionStatus, call_queue::Kind};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{
    location::Location,
    mark::drained,
    wire::{CallerWait, Health, Reply, Request, State, is_slot_of},
};
use crate::{
    client::Simba,
    clock::millis,
    driver::{Event, Events, Pause, Registration, RunningWork, Shared},
    runtime::wait::lock,
};

/// Work that is being killed for a lost lease has ended within this time.
const KILL_DURATION: Duration = Duration::from_secs(3);

/// How often a drain checks whether work in progress still waits for a lock.
const EXEMPTION_POLL: Duration = Duration::from_millis(250);

/// The most names in a text.
const MAX_NAMES: usize = 5;

/// The name in the reply to a drain, if the client competes for no lease. No lease can have this name.
pub const ANY_LEASE: &str = "any lease";

/// The most names in a list, which must fit into a reply.
const MAX_LEASES: usize = 400;

/// Handles the requests of operators for one client.
#[derive(Clone)]
pub(super) struct RequestHandler {
    pub(super) client: Arc<Shared>,
    pub(super) location: Option<Location>,
    /// The session's deadline when a release last failed. The next renewal moves it, and repeats the release.
    unconfirmed_until: Arc<Mutex<Option<Instant>>>,
}

/// A handover under way. It continues if this is dropped.
struct Handover {
    name: LeaseName,
    registration: Arc<dyn Registration>,
    /// The token of the term that is being handed over.
    token: Option<FencingToken>,
    task: JoinHandle<()>,
}

impl Handover {
    fn begin((name, registration): (LeaseName, Arc<dyn Registration>), pause: Pause, waits: bool) -> Self {
        let token = registration.token();
        let task = tokio::spawn(Arc::clone(&registration).hand_over(pause, waits));
        Self { name, registration, token, task }
    }
}

/// A lease that is not handed over, and the reason.
type Kept = (LeaseName, String);

impl RequestHandler {
    pub(super) fn new(client: &Arc<Shared>, location: Option<Location>) -> Self {
        if let Some(location) = &location {
            location.resolve();
        }
        Self { client: Arc::clone(client), location, unconfirmed_until: Arc::default() }
    }

    pub(super) async fn act(&self, request: Request) -> Reply {
        let mut events = self.client.events.subscribe();
        let reply = match request {
            Request::Resume => self.resume(),
            Request::Drain { for_ms, wait } => self.drain(Duration::from_millis(for_ms), &wait).await,
            Request::StepDown { store, name, cooldown_ms, session, wait } => {
                let is_mine = session.is_some_and(|session| self.is_session(&session))
                    || self.location.as_ref().is_some_and(|location| location.hashes().is_same_store(&store));
                if !is_mine {
                    return Reply::NotMine;
                }
                self.step_down(&name, Duration::from_millis(cooldown_ms), &wait).await
            }
        };

        match reply {
            Reply::HandedOver { name, .. } if self.is_unconfirmed(&mut events).await => {
                Reply::Unconfirmed { name }
            }
            reply => reply,
        }
    }

    /// Whether a release has failed, during this request or an earlier one.
    async fn is_unconfirmed(&self, events: &mut Events) -> bool {
        let has_failed = release_failed(events).await;
        let deadline = lock(&self.client.engine).session().deadline;

        let mut until = lock(&self.unconfirmed_until);
        if has_failed {
            *until = deadline;
        }
        has_failed || (deadline.is_some() && *until == deadline)
    }

    /// Joins a drain that began while the socket was missing.
    pub(super) async fn catch_up(&self, left: Duration) {
        // Nobody waits for the reply. Work that ends by itself is still allowed to finish.
        let wait = CallerWait { wait_ms: Some(0), within: None };
        let _reply = self.drain(left, &wait).await;
    }

    fn is_session(&self, session: &str) -> bool {
        lock(&self.client.engine).session().id.is_some_and(|own| own.to_string() == session)
    }

    /// The client's elections, locks, schedules and groups, except the leases of a group, which it hands over
    /// itself.
    fn registrations(&self) -> Vec<(LeaseName, Arc<dyn Registration>)> {
        let mut registrations = self.client.registrations();
        let groups = registrations.iter().filter(|(_, registration)| registration.is_group());
        let groups: Vec<_> = groups.map(|(name, _)| format!("{name}.")).collect();
        registrations.retain(|(name, _)| !groups.iter().any(|group| name.as_str().starts_with(group)));
        registrations.sort_by(|(one, _), (other, _)| one.cmp(other));
        registrations
    }

    fn resume(&self) -> Reply {
        let mut registrations = self.registrations();
        registrations.retain(|(_, registration)| registration.running_work() != Some(RunningWork::Term));
        let name = list(registrations.iter().map(|(name, _)| name));
        // Users can cancel their own drain, but not one that root has started.
        if let Some(left) = drained() {
            return Reply::Cannot { name, why: format!("this host is still drained for {left:.0?}") };
        }
        self.client.end_drain();
        if name.is_empty() { Reply::NotMine } else { Reply::Resumed { name } }
    }

    async fn drain(&self, duration: Duration, wait: &CallerWait) -> Reply {
        // Begin the drain before listing, so that an election that starts now is not missed.
        self.client.begin_drain(duration);
        let pause = Pause::Until(self.client.clock.now().saturating_add(duration));

        let registrations = self.registrations();
        let names = match list(registrations.iter().map(|(name, _)| name)) {
            names if names.is_empty() => ANY_LEASE.to_owned(),
            names => names,
        };

        let waits = wait.wait_ms.is_some();
        let (tasks, others): (Vec<_>, Vec<_>) =
            registrations.into_iter().partition(|(_, registration)| registration.is_task());
        let is_task_running = tasks.iter().any(|(_, task)| task.running_work().is_some());
        let mut handovers: Vec<_> =
            others.into_iter().map(|one| Handover::begin(one, pause, waits)).collect();
        let tasks_ended = tokio::spawn(self.clone().end_tasks(pause));

        let ended = async {
            self.all_ended(&mut handovers, wait).await;
            if !is_task_running || waits && !self.is_asked_from_within(wait) {
                // It fails only if this client has ended.
                drop(tasks_ended.await);
            }
        };
        within(wait.limit(), ended).await;

        let mut kept = self.kept(&handovers, wait);
        let mut tasks = self.registrations();
        tasks.retain(|(_, registration)| registration.running_work() == Some(RunningWork::Term));
        kept.extend(tasks.into_iter().map(|(name, _)| (name, ends_by_itself())));

        let token = match &handovers[..] {
            [only] => only.token,
            _ => None,
        };
        self.reply(names, token, kept, |_| true).await
    }

    async fn step_down(&self, name: &str, cooldown: Duration, wait: &CallerWait) -> Reply {
        let registrations = self.client.registrations();
        let of_group = |(group, registration): &(LeaseName, Arc<dyn Registration>)| {
            let behind = name.strip_prefix(group.as_str());
            registration.is_group()
                && behind.is_some_and(|behind| behind.is_empty() || behind.starts_with('.'))
        };
        let cannot = |why: String| Reply::Cannot { name: name.to_owned(), why };
        if registrations.iter().any(of_group) {
            return cannot(
                "the group assigns its partitions; use `simba drain` to make this member leave".to_owned(),
            );
        }

        let is_lease = registrations.iter().any(|(of, _)| of.as_str() == name);
        let concerns =
            |of: &LeaseName| if is_lease { of.as_str() == name } else { is_slot_of(of.as_str(), name) };
        let mut wanted: Vec<_> = registrations.into_iter().filter(|(of, _)| concerns(of)).collect();
        if wanted.is_empty() && !self.client.permits().contains_key(name) {
            return Reply::NotMine;
        }

        // Only leaders step down. A candidate keeps competing, because it should take over.
        wanted.retain(|(_, registration)| registration.token().is_some());
        let Some(token) = wanted.first().and_then(|(_, registration)| registration.token()) else {
            return Reply::DoesNotLead { name: name.to_owned() };
        };
        if wanted.iter().any(|(_, registration)| registration.is_task()) {
            return cannot(ends_by_itself());
        }

        let begin = |one| Handover::begin(one, Pause::For(cooldown), wait.wait_ms.is_some());
        let mut handovers: Vec<_> = wanted.into_iter().map(begin).collect();
        within(wait.limit(), self.all_ended(&mut handovers, wait)).await;

        let kept = self.kept(&handovers, wait);
        self.reply(name.to_owned(), Some(token), kept, concerns).await
    }

    /// Waits until all locks are released and all other work that ends by itself has finished, then blocks
    /// new ones. Until then the client may take further locks, because a holder may need a second one to
    /// finish.
    async fn end_tasks(self, pause: Pause) {
        while self.client.drained().is_some() {
            let mut tasks = self.registrations();
            tasks.retain(|(_, registration)| registration.is_task());
            let running = tasks.iter().find(|(_, task)| task.running_work().is_some());
            match running {
                Some((_, task)) => Arc::clone(task).hand_over(pause, true).await,
                None if self.client.has_drain_exemption() => sleep(EXEMPTION_POLL).await,
                None => {
                    for (_, task) in tasks {
                        task.hand_over(pause, true).await;
                    }
                    return;
                }
            }
        }
    }

    /// Whether the request comes from a command that this client runs. Waiting for that command would
    /// deadlock, because it waits for the reply.
    fn is_asked_from_within(&self, wait: &CallerWait) -> bool {
        wait.within.as_ref().is_some_and(|session| self.is_session(session))
    }

    async fn all_ended(&self, handovers: &mut [Handover], wait: &CallerWait) {
        let is_within = self.is_asked_from_within(wait);
        for handover in handovers {
            if !is_within || handover.registration.running_work().is_none() {
                // It fails only if this client has ended.
                drop((&mut handover.task).await);
            }
        }
    }

    /// The leases that were not handed over in time, each with the reason.
    fn kept(&self, handovers: &[Handover], wait: &CallerWait) -> Vec<Kept> {
        let why = |handover: &Handover| {
            let is_same_term = || handover.token.is_some() && handover.registration.token() == handover.token;
            match (handover.task.is_finished(), handover.registration.running_work()) {
                (false, Some(_)) => Some(
                    "a run is in progress, and the handover follows it; use a longer --timeout to wait for it"
                        .to_owned(),
                ),
                (false, None) => Some(format!(
                    "no handover within {:?}; it is still in progress",
                    wait.limit().unwrap_or_default()
                )),
                (true, _) if is_same_term() => Some("the drain was cancelled before the handover".to_owned()),
                (true, _) => None,
            }
        };
        handovers.iter().filter_map(|handover| Some((handover.name.clone(), why(handover)?))).collect()
    }

    /// `concerns` says which elections the request is about.
    async fn reply(
        &self,
        name: String,
        token: Option<FencingToken>,
        mut kept: Vec<Kept>,
        concerns: impl Fn(&LeaseName) -> bool,
    ) -> Reply {
        if kept.is_empty() {
            let without_lease = self.without_lease(concerns).await;
            kept.extend(
                without_lease
                    .into_iter()
                    .map(|name| (name, "it has lost the lease, but its work is still running".to_owned())),
            );
        }

        match &kept[..] {
            [] => Reply::HandedOver { name, token: token.map(|token| token.to_string()) },
            [(name, why)] => Reply::Cannot { name: name.to_string(), why: why.clone() },
            several => {
                let whys: Vec<_> =
                    several.iter().take(MAX_NAMES).map(|(name, why)| format!("{name}: {why}")).collect();
                Reply::Cannot { name: list(several.iter().map(|(name, _)| name)), why: whys.join("; ") }
            }
        }
    }

    /// The elections whose work goes on although their term was lost. Some work takes a moment to end.
    async fn without_lease(&self, concerns: impl Fn(&LeaseName) -> bool) -> Vec<LeaseName> {
        let pause = KILL_DURATION / 60;
        let mut found = Vec::new();
        for _ in 0..60 {
            let elections = lock(&self.client.engine).snapshot().elections;
            let works_on =
                elections.into_iter().filter(|one| one.role == Role::Draining && concerns(&one.name));
            found = works_on.map(|one| one.name).collect();
            if found.is_empty() {
                break;
            }
            sleep(pause).await;
        }
        found
    }
}

/// Drains one client of this process as `simba drain` does, without a socket. The simulator uses it.
pub async fn drain_client(client: &Simba, duration: Duration) {
    RequestHandler::new(client.shared(), None).catch_up(duration).await;
}

/// Ends the drain of one client of this process.
pub fn resume_client(client: &Simba) {
    client.shared().end_drain();
}

fn ends_by_itself() -> String {
    format!("its work runs to completion; to stop it now, send TERM to process {}", std::process::id())
}

/// Formats the first few names for a message, in their given order.
fn list<'a>(names: impl Iterator<Item = &'a LeaseName>) -> String {
    let names: Vec<_> = names.map(LeaseName::as_str).collect();
    match names.get(MAX_NAMES..) {
        Some(more) if !more.is_empty() => {
            format!("{} and {} more", names[..MAX_NAMES].join(", "), more.len())
        }
        Some(_) | None => names.join(", "),
    }
}

/// Waits for a future, at most as long as the limit.
async fn within(limit: Option<Duration>, future: impl Future<Output = ()>) {
    match limit {
        // The caller checks afterwards which handovers are unfinished.
        Some(limit) => drop(timeout(limit, future).await),
        None => future.await,
    }
}

impl RequestHandler {
    /// Whether this client works. The answer takes the same way as a renewal: through the engine's thread to
    /// the store. It waits for no handover, which may take minutes: a probe that fails then would end the
    /// process in the middle of it.
    pub(super) async fn health(&self, limit: Duration, only: Option<&str>) -> Health {
        let mut registrations = self.registrations();
        if let Some(at) = registrations.iter().position(|(name, _)| Some(name.as_str()) == only) {
            registrations = vec![registrations.swap_remove(at)];
        }

        let any = |is: fn(&dyn Registration) -> bool| {
            registrations.iter().any(|(_, registration)| is(&**registration))
        };
        let state = if any(|one| !one.is_task() && one.token().is_some()) {
            State::Leading
        } else if any(|one| one.is_task() || one.is_group()) {
            State::Running
        } else {
            State::StandingBy
        };

        let prefix = registrations.first().map_or_else(String::new, |(name, _)| name.to_string());
        let query = LeaseQuery::page(InspectQuery { prefix, after: None, limit: 1 });
        let answer = self
            .client
            .call_store(Kind::Other, limit, async move |store, _| store.list_leases(&query, limit).await);
        let answer = timeout(limit, answer).await;
        let trouble = match (answer, self.client.session.borrow().status) {
            (Err(_), _) => Some(format!("its engine did not respond within {limit:?}")),
            (Ok(None), _) => Some("it is shutting down".to_owned()),
            (Ok(Some(Err(failure))), _) => Some(failure.message),
            (Ok(Some(Ok(_))), SessionStatus::Live) => registrations.iter().find_map(|(_, one)| one.trouble()),
            (Ok(Some(Ok(_))), _) => Some("it has no session with the store, or cannot renew it".to_owned()),
        };
        let store = self.location.as_ref().map(Location::hashes).unwrap_or_default();
        let permits = self.client.permits();
        let names = || registrations.iter().map(|(name, _)| name);
        // Between two acquires a semaphore has no slot among the registrations.
        let idle = permits.keys().filter(|of| !names().any(|name| is_slot_of(name.as_str(), of.as_str())));
        let leases = permits.keys().chain(names()).take(MAX_LEASES).map(ToString::to_string).collect();
        let name = list(idle.chain(names()));
        let drained_ms = self.client.drained().map(millis);
        Health { name, leases, store, state, trouble, drained_ms }
    }
}

/// Whether a release has failed since these events began.
async fn release_failed(events: &mut Events) -> bool {
    while let Ok(Some(event)) = timeout(Duration::ZERO, events.next()).await {
        if matches!(event, Event::ReleaseFailed { .. }) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{lock::InTheWay, lock::LockError};

    /// Otherwise a task that needs two locks would keep the first one until the drain is over.
    #[tokio::test]
    async fn a_drained_client_takes_a_lock_only_beside_another_one() {
        let simba = Simba::connect("memory:").await.unwrap();
        let asked = RequestHandler::new(simba.shared(), None);
        let limit = Duration::from_secs(60);
        let lock = |name| simba.lock(name).unwrap();

        let first = lock("first").acquire().await.unwrap();
        let drain = Request::Drain { for_ms: 3_600_000, wait: CallerWait { wait_ms: Some(0), within: None } };
        let Reply::Cannot { name, .. } = asked.act(drain).await else { panic!("a lock is held") };
        assert_eq!(name, "first");

        let second = lock("second").acquire().wait(limit).await.unwrap();
        first.release().await.unwrap();
        second.release().await.unwrap();
        assert!(lock("third").try_acquire().await.unwrap().is_none());
        let refused = lock("third").acquire().wait(Duration::from_millis(20)).await.unwrap_err();
        std::assert_matches!(refused, LockError::TimedOut { in_the_way: InTheWay::Drain(_), .. });

        let waiting = lock("third").acquire().wait(limit);
        let (held, _) = tokio::join!(waiting, async {
            tokio::task::yield_now().await;
            asked.act(Request::Resume).await
        });
        held.unwrap().release().await.unwrap();
        simba.close().await;
    }
}

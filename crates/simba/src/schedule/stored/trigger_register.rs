//! Requests for a manual run: how they reach the leader of a schedule, and how the result comes back.
//!
//! # The problem
//! Somebody asks for a run now. The leader shall do it, beside no planned run and at most once, whatever dies
//! meanwhile.
//!
//! # Wrong answers
//! * *Run it where it was asked for.* The leader may start a planned run beside it, and this host may lack
//!   the program.
//! * *Step in as the leader.* The request would wait for as long as the schedule has a leader.
//!
//! # The idea
//! A [register](crate::metadata::register) under the lease `SCHEDULE.t:` has the time of the last request
//! and its progress. Only the holder of that lease changes it, so two processes never take or withdraw the
//! same request. The leader looks there between two runs. It writes that it has taken the request before it
//! starts the run.
//!
//! What a crash, a delay or a lost reply leaves behind:
//! * a request that nobody takes: it expires, because whoever waits renews its time.
//! * a request that was taken by a leader that has died since: the next leader writes that it was lost.
//!   Nobody runs it again.
//! * a request that was taken, but whose reply was lost: the same term runs it after its next poll.
//! * two requests at once: one run serves both.
//!
//! # Limits
//! The age of a request compares the clocks of two nodes.

use std::{
    future::pending,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use simba_backend::{FencingToken, LeaseName};
use simba_core::{own_leases::REQUESTS, schedule::RunEnd};
use tokio::sync::Notify;

use super::backfill::{Backfills, EXPIRY_SECONDS};
use crate::{
    client::Simba,
    driver::StoredNumber,
    error::Error,
    lock::{LockError, LockTerm},
    metadata::register::{self, RegisterWriteError},
    runtime::wait::lock,
};

/// The bits for the progress.
const BITS: u32 = 11;

/// Whoever waits writes the request again after this time, so that it survives three failed writes.
pub(crate) const RENEWAL_SECONDS: u64 = EXPIRY_SECONDS / 4;

/// A bulk repair sends each request when the previous run has ended. So after such a run the leader looks
/// for the next one this many times, instead of leaving it to the poll of the next renew interval.
const EXTRA_POLLS: u32 = 30;
const EXTRA_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a schedule waits for the answer to be written. The write then continues in the background.
const ANSWER_WAIT: Duration = Duration::from_secs(2);

/// How far a request has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestState {
    Waiting,
    /// The leader runs it, or is about to.
    Taken,
    /// Nobody will run it.
    Withdrawn,
    /// The leader that had taken it has died, or lost the lease.
    Lost,
    Ended(RunEnd),
}

/// The last request for a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    /// Seconds since 1970. Later requests have higher ones.
    pub(crate) asked_at: u64,
    pub(crate) progress: RequestState,
}

impl Request {
    fn read(register: StoredNumber) -> Self {
        let asked_at = register.get() >> BITS;
        let code = register.get() & ((1 << BITS) - 1);
        let progress = match code {
            0 => RequestState::Waiting,
            1 => RequestState::Taken,
            2 => RequestState::Withdrawn,
            _ => code
                .checked_sub(4)
                .and_then(RunEnd::from_number)
                .map_or(RequestState::Lost, RequestState::Ended),
        };
        Self { asked_at, progress }
    }

    /// Each progress has a higher number than those before it.
    fn number(self) -> Option<StoredNumber> {
        let code = match self.progress {
            RequestState::Waiting => 0,
            RequestState::Taken => 1,
            RequestState::Withdrawn => 2,
            RequestState::Lost => 3,
            RequestState::Ended(end) => 4 + end.to_number(),
        };
        StoredNumber::new(self.asked_at << BITS | code)
    }

    /// A request at this time that follows another one.
    pub(crate) fn after(last: Option<Self>, now: u64) -> Self {
        let asked_at = last.map_or(now, |last| now.max(last.asked_at + 1));
        Self { asked_at, progress: RequestState::Waiting }
    }

    /// Whether the leader has something to do.
    pub(crate) fn is_open(self, now: u64) -> bool {
        match self.progress {
            RequestState::Waiting => now.saturating_sub(self.asked_at) <= EXPIRY_SECONDS,
            // By a term that is over: the current one would know.
            RequestState::Taken => true,
            RequestState::Withdrawn | RequestState::Lost | RequestState::Ended(_) => false,
        }
    }
}

/// The register of the requests for one schedule.
#[derive(Clone, Debug)]
pub(crate) struct RequestRegister {
    client: Simba,
    lease: LeaseName,
}

impl RequestRegister {
    /// Fails if the schedule's name leaves no room for the register's.
    pub(crate) fn new(client: &Simba, schedule: &LeaseName) -> Result<Self, Error> {
        let lease = LeaseName::new(&format!("{schedule}{REQUESTS}"))?;
        Ok(Self { client: client.clone(), lease })
    }

    pub(crate) fn now(&self) -> u64 {
        self.client.shared().clock.unix_millis() / 1_000
    }

    pub(crate) async fn read(&self) -> Result<Option<Request>, Error> {
        Ok(register::read(&self.client, &self.lease).await?.map(Request::read))
    }

    /// Changes the last request, and returns what it is then. Nobody else changes it meanwhile.
    pub(crate) async fn change(
        &self,
        limit: Duration,
        change: impl FnOnce(Option<Request>) -> Option<Request>,
    ) -> Result<Option<Request>, LockError> {
        let held = self.client.lock(self.lease.as_str())?.note().acquire().wait(limit).await?;
        let changed = self.change_under(&held, change).await;
        held.release().await?;
        changed
    }

    async fn change_under(
        &self,
        held: &LockTerm,
        change: impl FnOnce(Option<Request>) -> Option<Request>,
    ) -> Result<Option<Request>, LockError> {
        let last = self.read().await?;
        let next = change(last);
        let Some(number) = next.filter(|_| next != last).and_then(Request::number) else { return Ok(last) };
        match register::write(held, number).await {
            Ok(()) => Ok(next),
            Err(RegisterWriteError::Refused(claim)) => Ok(Some(Request::read(StoredNumber::of(claim)))),
            Err(RegisterWriteError::Failed(error)) => Err(error),
        }
    }
}

/// A request that this term has taken, and nobody else will run.
#[derive(Debug)]
pub(crate) struct TakenRequest {
    asked_at: u64,
}

/// The leader's side.
#[derive(Debug)]
pub(crate) struct Requests {
    register: Option<RequestRegister>,
    asked: Notify,
    /// How many of the [`EXTRA_POLLS`] are left.
    extra_polls: AtomicU32,
    pub(crate) backfills: Backfills,
    /// The register when no request for a past time was waiting. Whoever adds one changes the register, so
    /// that an idle leader polls only that.
    without_backfills: Mutex<Option<Request>>,
    /// A term that has tried to take a request and got no reply, and the time of that request.
    unconfirmed: Mutex<Option<(FencingToken, u64)>>,
    /// Locked while an answer is being written. Its request would look lost until then.
    answering: Arc<tokio::sync::Mutex<()>>,
}

impl Requests {
    pub(crate) fn new(client: &Simba, schedule: &LeaseName) -> Self {
        Self {
            register: RequestRegister::new(client, schedule).ok(),
            asked: Notify::new(),
            extra_polls: AtomicU32::new(0),
            backfills: Backfills::new(client, schedule),
            without_backfills: Mutex::default(),
            unconfirmed: Mutex::default(),
            answering: Arc::default(),
        }
    }

    /// Resolves when there may be a request.
    pub(crate) async fn asked(&self) {
        tokio::select! {
            biased;
            () = self.asked.notified() => {}
            () = self.found_by_extra_poll() => {}
        }
    }

    /// Call this for each request for a past time that the leader serves.
    pub(crate) fn expect_another(&self) {
        self.extra_polls.store(EXTRA_POLLS, Ordering::SeqCst);
    }

    async fn found_by_extra_poll(&self) {
        while let Some(register) = &self.register
            && let Some(left) = self.extra_polls.load(Ordering::SeqCst).checked_sub(1)
        {
            register.client.shared().sleep_on_clock(EXTRA_POLL_INTERVAL).await;
            self.extra_polls.store(left, Ordering::SeqCst);

            if let Ok(Some(_)) = Box::pin(self.backfills.next()).await {
                return;
            }
        }
        pending().await
    }

    /// Wakes the schedule if there is a request. Returns whether there is one.
    pub(crate) async fn poll(&self) -> Result<bool, Error> {
        let is_any_open = self.is_any_open().await?;
        if is_any_open {
            self.asked.notify_one();
        }
        Ok(is_any_open)
    }

    /// The register's lease, and its number when a poll last found no request.
    pub(crate) fn idle_register(&self) -> Option<(&LeaseName, Option<StoredNumber>)> {
        Some((&self.register.as_ref()?.lease, lock(&self.without_backfills).and_then(Request::number)))
    }

    pub(crate) async fn is_any_open(&self) -> Result<bool, Error> {
        let Some(register) = &self.register else { return Ok(false) };
        let last = register.read().await?;
        if last.is_some_and(|request| request.is_open(register.now())) {
            return Ok(true);
        }
        if last == *lock(&self.without_backfills) {
            return Ok(false);
        }

        let backfill = Box::pin(self.backfills.next()).await?;
        if backfill.is_none() {
            *lock(&self.without_backfills) = last;
        }
        Ok(backfill.is_some())
    }

    /// Takes the request that waits, for the term with this token. A request that cannot be taken now is left
    /// for the next poll.
    pub(crate) async fn take(&self, token: FencingToken) -> Option<TakenRequest> {
        let register = self.register.as_ref().filter(|_| self.answering.try_lock().is_ok())?;
        let now = register.now();
        if !register.read().await.ok()??.is_open(now) {
            return None;
        }

        let mut was_taken = false;
        let limit = register.client.timing().renew();
        let taken = register.change(limit, |last| {
            let last = last.filter(|last| last.is_open(now))?;
            let attempt = Some((token, last.asked_at));
            let mut unconfirmed = lock(&self.unconfirmed);

            was_taken = last.progress == RequestState::Taken && *unconfirmed != attempt;
            if was_taken {
                return Some(Request { progress: RequestState::Lost, ..last });
            }

            *unconfirmed = attempt;
            Some(Request { progress: RequestState::Taken, ..last })
        });

        let taken = taken.await.ok()??;
        *lock(&self.unconfirmed) = None;

        let is_ours = taken.progress == RequestState::Taken && !was_taken;
        is_ours.then_some(TakenRequest { asked_at: taken.asked_at })
    }

    /// Records the end of the run. If that fails, the next poll reports the request as lost.
    pub(crate) async fn answer(&self, request: TakenRequest, end: RunEnd) {
        let Some(register) = self.register.clone() else { return };
        let shared = Arc::clone(register.client.shared());
        let answering = Arc::clone(&self.answering).lock_owned().await;

        // A process that died while it wrote there holds the lease a while longer.
        let limit = register.client.timing().lease() * 2;
        let ended = move |last: Option<Request>| {
            let last = last.filter(|last| last.asked_at == request.asked_at)?;
            Some(Request { progress: RequestState::Ended(end), ..last })
        };
        let mut write = Box::pin(async move {
            drop(register.change(limit, ended).await);
            drop(answering);
        });

        tokio::select! {
            biased;
            () = &mut write => {}
            () = shared.sleep_on_clock(ANSWER_WAIT) => shared.finish_before_close(write),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_progress_follows_those_before_it() {
        let at = |asked_at, progress| Request { asked_at, progress };
        let now = 1_800_000_000;
        let first = Request::after(None, now);
        let steps = [
            first,
            at(now, RequestState::Taken),
            at(now, RequestState::Lost),
            at(now, RequestState::Ended(RunEnd::of_code(0))),
            at(now, RequestState::Ended(RunEnd::of_code(255))),
            at(now, RequestState::Ended(RunEnd::of_result(true))),
            Request::after(Some(first), now),
        ];
        let numbers = steps.map(|step| step.number().expect("a number"));
        assert!(numbers.is_sorted_by(|one, next| one < next));
        assert_eq!(numbers.map(Request::read), steps);
        assert!(first.is_open(now + 100) && !first.is_open(now + 1_000), "whoever asked has gone");
    }
}

//! Waiting for a lock: first in the queue of this client's tasks, then at the store.

use simba_backend::LeaseName;
use simba_core::{Instant, Wait};
use std::{
    future::{Future, IntoFuture, pending, poll_fn},
    pin::{Pin, pin},
    task::Poll,
    time::Duration,
};

use super::{
    error::{InTheWay, LockError},
    term::LockTerm,
};
use crate::{
    client::Simba,
    counters::Outcome,
    driver::FailedAttempt,
    election::{Attempts, Finishes, Mailbox, Message, Term},
    error::Error,
    queue::QueuePlace,
};

/// A lock that you can acquire by its name, any number of times.
///
/// Locks share their names with elections and schedules: you cannot acquire a lock while an election of the same name is started
/// on this client. A lock is not reentrant, neither in a task nor in a process.
///
/// ```
/// use simba::Simba;
/// use std::time::Duration;
///
/// # fn write(token: u64) {}
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// let simba = Simba::connect("memory:").await?;
/// let import = simba.lock("import")?;
///
/// let held = import.acquire().wait(Duration::from_secs(10)).await?;
/// held.ensure_valid(Duration::from_secs(1))?;
/// write(held.token().get());
/// held.release().await?;
///
/// // Or with the work in a closure. Simba drops the work if the lock is lost.
/// let rows = import.with(Duration::from_secs(10), |term| async move { term.token().get() }).await?;
/// assert_eq!(rows, 2);
/// # simba.close().await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a lock does nothing until it is acquired"]
pub struct Lock {
    client: Simba,
    name: LeaseName,
    is_note: bool,
}

impl Simba {
    /// Returns a lock by its name, without acquiring it.
    ///
    /// # Errors
    /// [`Error::Name`], [`Error::Closed`], [`Error::Forked`].
    pub fn lock(&self, name: &str) -> Result<Lock, Error> {
        self.shared().check()?;
        Ok(Lock::new(self.clone(), LeaseName::new(name)?))
    }
}

impl Lock {
    pub(crate) const fn new(client: Simba, name: LeaseName) -> Self {
        Self { client, name, is_note: false }
    }

    /// Sets that nobody works under this lock, such as one that only shows that a process is there. A
    /// [drained](crate::Builder::drainable) client keeps it, and still acquires it.
    pub const fn note(mut self) -> Self {
        self.is_note = true;
        self
    }

    /// Returns the name.
    #[must_use]
    pub const fn name(&self) -> &LeaseName {
        &self.name
    }

    /// Waits for the lock, for ever or as long as [`Acquire::wait`] says. The tasks of one client get the lock in the order in
    /// which they came.
    pub fn acquire(&self) -> Acquire {
        Acquire { lock: self.clone(), limit: None }
    }

    /// Tries once to acquire the lock. Returns `None` if somebody holds it, if this client has not finished an earlier release, or if
    /// its host is [drained](crate::Builder::drainable).
    ///
    /// # Errors
    /// [`LockError::TimedOut`] if the store has failed, or has not replied within one lease time. [`LockError::Simba`].
    ///
    /// # Cancel safety
    /// As for [`acquire`](Self::acquire).
    pub async fn try_acquire(&self) -> Result<Option<LockTerm>, LockError> {
        let mut attempt = Attempt::begin(self, Some(self.client.timing().lease()))?;
        if !self.is_note && self.client.shared().drained_for_tasks().is_some() {
            return Ok(None);
        }
        let mut place = QueuePlace::join(&self.client.shared().queues, &self.name);
        if !place.try_turn() {
            return Ok(None);
        }
        attempt.contend(place, Wait::Once)?;
        let step: Step = self.client.shared().wakers.join(pin!(attempt.next())).await?;
        match step {
            Step::Won(term) => Ok(Some(*term)),
            Step::Refused => Ok(None),
            Step::Failed | Step::OutOfTime => Err(attempt.late()),
        }
    }

    /// Waits at most `limit` for the lock, runs `work`, and releases the lock.
    ///
    /// If the lock is lost, Simba drops the work at its next await point. The same happens if the work awaits a
    /// [close](Simba::close) of the client, because the close ends the lock.
    ///
    /// # Errors
    /// As for [`acquire`](Self::acquire). [`LockError::Lost`] if the lock was lost, even if the work had just finished.
    ///
    /// # Cancel safety
    /// Dropping the future drops the work and releases the lock in the background.
    ///
    /// # Panics
    /// A panic of the work unwinds to the caller. The lock is released in the background.
    pub async fn with<T, F, Fut>(&self, limit: Duration, work: F) -> Result<T, LockError>
    where
        F: FnOnce(Term) -> Fut,
        Fut: Future<Output = T>,
    {
        let held = self.acquire().wait(limit).await?;
        let value = tokio::select! {
            biased;
            reason = held.revoked() => Err(held.lost(reason)),
            value = while_valid(held.term(), work(held.term().clone())) => Ok(value),
        };
        let released = held.release().await;
        let value = value?;
        released.map(|()| value)
    }
}

/// Takes no step of the work once its term is over, also if nobody has reported that yet.
async fn while_valid<T>(term: &Term, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|cx| if term.is_valid() { work.as_mut().poll(cx) } else { Poll::Pending }).await
}

/// Acquires a lock when you await it; see [`Lock::acquire`].
///
/// ```
/// # use simba::{LockError, Simba};
/// # use std::time::Duration;
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// let simba = Simba::connect("memory:").await?;
/// let held = simba.lock("import")?.acquire().await?;
/// let error = simba.lock("import")?.acquire().wait(Duration::from_millis(20)).await.unwrap_err();
/// assert!(matches!(error, LockError::TimedOut { .. }));
/// assert!(error.to_string().contains("not reentrant"));
/// held.release().await?;
/// # simba.close().await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// [`LockError::TimedOut`] says who holds the lock. [`LockError::Simba`]. An unreachable store is no error: the wait continues, as
/// for a lock that somebody holds.
///
/// # Cancel safety
/// Dropping the future leaves the queue. If it has just won the lock, the client releases it in the background.
#[derive(Clone, Debug)]
#[must_use = "nothing is asked for until this is awaited"]
pub struct Acquire {
    lock: Lock,
    limit: Option<Duration>,
}

impl Acquire {
    /// Limits the whole wait. To try only once, use [`Lock::try_acquire`].
    pub const fn wait(mut self, limit: Duration) -> Self {
        self.limit = Some(limit);
        self
    }
}

impl IntoFuture for Acquire {
    type Output = Result<LockTerm, LockError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let mut attempt = Attempt::begin(&self.lock, self.limit)?;
            let shared = self.lock.client.shared();
            // Nobody waits under a note.
            let wait = (!self.lock.is_note).then(|| shared.counters.wait(&shared.clock, attempt.begun));
            let result = shared.wakers.join(pin!(attempt.acquire())).await;
            match (wait, &result) {
                (Some(wait), Ok(_)) => wait.end(Outcome::Succeeded),
                (Some(wait), Err(LockError::TimedOut { .. })) => wait.end(Outcome::TimedOut),
                _ => {}
            }
            result
        })
    }
}

/// What has become of an attempt.
enum Step {
    Won(Box<LockTerm>),
    Refused,
    Failed,
    OutOfTime,
}

/// One wait.
struct Attempt<'a> {
    lock: &'a Lock,
    begun: Instant,
    limit: Option<Duration>,
    /// Never resolves without a limit.
    timeout: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// Set when it is this task's turn. Dropping it stops the election.
    mailbox: Option<Mailbox>,
    last: Option<FailedAttempt>,
}

impl<'a> Attempt<'a> {
    fn begin(lock: &'a Lock, limit: Option<Duration>) -> Result<Self, Error> {
        let shared = lock.client.shared();
        shared.check()?;
        let timeout: Pin<Box<dyn Future<Output = ()> + Send>> = match limit {
            Some(limit) => Box::pin(shared.sleep(limit)),
            None => Box::pin(pending()),
        };
        let begun: Instant = shared.clock.now();
        Ok(Self { lock, begun, limit, timeout, mailbox: None, last: None })
    }

    /// Waits for the earlier tasks of this client, then for the lease.
    async fn acquire(&mut self) -> Result<LockTerm, LockError> {
        let mut place = QueuePlace::join(&self.lock.client.shared().queues, &self.lock.name);
        self.in_time(place.turn()).await.ok_or_else(|| self.timed_out(InTheWay::ThisClient))?;
        let until = self.limit.map_or(Instant::MAX, |limit| self.begun.saturating_add(limit));
        self.contend(place, if self.lock.is_note { Wait::Standby } else { Wait::Lock { until } })?;
        loop {
            match self.next().await? {
                Step::Won(term) => return Ok(*term),
                Step::Refused | Step::Failed => {}
                Step::OutOfTime => return Err(self.late()),
            }
        }
    }

    /// Returns `None` if the time is over first.
    async fn in_time<T>(&mut self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            value = future => Some(value),
            () = &mut self.timeout => None,
        }
    }

    /// Competes for the lease. The place in the queue is kept until the election is over.
    fn contend(&mut self, place: QueuePlace, wait: Wait) -> Result<(), Error> {
        let finishes = if self.lock.is_note { Finishes::Note } else { Finishes::Term };
        let mailbox =
            Mailbox::start(&self.lock.client, self.lock.name.clone(), Attempts::Reported(wait), finishes)?;
        mailbox.contender().keep_until_end(place);
        self.mailbox = Some(mailbox);
        Ok(())
    }

    async fn next(&mut self) -> Result<Step, LockError> {
        loop {
            let Some(mailbox) = &mut self.mailbox else { return Err(Error::Closed.into()) };
            let message = tokio::select! {
                biased;
                message = mailbox.recv() => message,
                () = &mut self.timeout => return Ok(Step::OutOfTime),
            };
            match message {
                Some(Message::Elected(term)) => {
                    // One that was lost at once is followed by its end, and contended for again.
                    let Some(work) = term.enter() else { continue };
                    let Some(mailbox) = self.mailbox.take() else { continue };
                    let held = LockTerm::new(mailbox.leave(), work, self.lock.client.clone(), term);
                    return Ok(Step::Won(Box::new(held)));
                }
                Some(Message::NotElected(attempt)) => {
                    let step = match &attempt {
                        FailedAttempt::Refused(_) => Step::Refused,
                        FailedAttempt::Failed(_) => Step::Failed,
                    };
                    self.last = Some(attempt);
                    return Ok(step);
                }
                Some(Message::Revoked(..) | Message::Finished(_)) => {}
                Some(Message::End(_)) | None => return Err(Error::Closed.into()),
            }
        }
    }

    /// The time is over, or the store has failed the only attempt.
    fn late(&self) -> LockError {
        let drained = self.lock.client.shared().drained_for_tasks();
        if let Some(left) = drained.filter(|_| !self.lock.is_note) {
            return self.timed_out(InTheWay::Drain(left));
        }
        match &self.last {
            Some(FailedAttempt::Refused(held)) => self.timed_out(InTheWay::Held(held.clone())),
            Some(FailedAttempt::Failed(_)) | None => self.timed_out(InTheWay::Unknown),
        }
    }

    fn timed_out(&self, in_the_way: InTheWay) -> LockError {
        let shared = self.lock.client.shared();
        let failure = match (&self.last, &in_the_way) {
            (Some(FailedAttempt::Failed(failure)), _) => Some(failure.clone()),
            (None, InTheWay::Unknown) => shared.session.borrow().last_failure.clone(),
            _ => None,
        };
        LockError::TimedOut {
            name: self.lock.name.clone(),
            waited: shared.clock.now().saturating_since(self.begun),
            in_the_way,
            failure: failure.map(Box::new),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::{Clock, ManualClock};
    use simba_memory::MemoryBackend;
    use std::task::{Context, Waker};

    /// Neither a lock that was held nor one that was waited for leaves anything behind.
    #[tokio::test]
    async fn locks_leave_no_lines() {
        let clock = ManualClock::new();
        let simba = Simba::builder(MemoryBackend::new(move || clock.now().as_nanos())).build().unwrap();
        let queues = || simba.shared().queues.len();
        for round in 1..=100 {
            let lock = simba.lock("a").unwrap();
            let held = lock.acquire().await.unwrap();
            assert_eq!(held.token().get(), round);
            let mut waiting = lock.acquire().into_future();
            assert!(waiting.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            assert_eq!(queues(), 1);
            drop(waiting);
            held.release().await.unwrap();
            assert_eq!(queues(), 0, "a release that was awaited leaves nobody in the way");
        }
        simba.close().await;
    }
}

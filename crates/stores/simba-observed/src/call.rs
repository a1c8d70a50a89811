//! The requests of one call: their time limit, their retries, and writes whose reply was lost.

use std::{
    future::Future,
    pin::pin,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures_util::{StreamExt, TryStreamExt, stream};
use simba_backend::{Effect, Failure, FailureKind, Roughly};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout_at},
};

use crate::{
    Host, Listed, ObjectStore, RequestKind, Revision,
    host::runtime_now,
    objects::{Body, Stamp, Stored, encode},
};

/// How many requests of one call are in flight.
pub(crate) const AT_ONCE: usize = 16;

/// The first pause after the store has throttled a request. It doubles.
const BACKOFF: Duration = Duration::from_millis(200);

/// The pause after a refused write if the object looks unchanged: the read was stale, or another write is in
/// progress.
const UNSETTLED: Duration = Duration::from_millis(25);

/// Caps the limit of a call, so that its deadline cannot overflow.
const MAX_CALL_LIMIT: Duration = Duration::from_secs(24 * 3_600);

/// The result of a conditional write.
pub(crate) enum Write<T> {
    Done(Stored<T>),
    /// The object as it was read afterwards.
    Refused(Option<Stored<T>>),
}

pub(crate) struct Call<'a, S> {
    store: &'a S,
    host: &'a dyn Host,
    pub(crate) limit: Duration,
    deadline: Instant,
    /// No throttled request is repeated after this.
    retries_until: Instant,
    /// Only a renewal has this. It repeats a late request on a new connection, and again at each redial.
    redials: Option<&'a Notify>,
    wrote: AtomicBool,
    unsure: AtomicBool,
}

impl<'a, S: ObjectStore> Call<'a, S> {
    pub(crate) fn new(store: &'a S, host: &'a dyn Host, limit: Duration) -> Self {
        let deadline: Instant = runtime_now() + limit.min(MAX_CALL_LIMIT);
        let wrote = AtomicBool::new(false);
        let unsure = AtomicBool::new(false);
        Self { store, host, limit, deadline, retries_until: deadline, redials: None, wrote, unsure }
    }

    pub(crate) const fn renewing(mut self, redials: &'a Notify) -> Self {
        self.redials = Some(redials);
        self
    }

    /// Stops retrying throttled requests after `time`. A call that outlasts its caller uses this, so that the
    /// caller still gets the store's error.
    pub(crate) fn retrying_for(mut self, time: Duration) -> Self {
        self.retries_until = runtime_now() + time;
        self
    }

    /// A call with half of the time that is left, for work that must not make this one late.
    pub(crate) fn half(&self) -> Self {
        Self::new(self.store, self.host, self.left() / 2)
    }

    /// A call for the work beside a renewal or an open, whose reply waits for it. So it gives up as soon as
    /// the store throttles it.
    pub(crate) fn maintenance(&self) -> Self {
        self.half().retrying_for(Duration::ZERO)
    }

    pub(crate) fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(runtime_now())
    }

    /// Whether a write of this call may have succeeded unnoticed.
    pub(crate) fn is_unsure(&self) -> bool {
        self.unsure.load(Ordering::Relaxed)
    }

    /// The failure of the whole call.
    fn failed(&self, failure: Failure) -> Failure {
        let has_effect: bool = self.is_unsure() || self.wrote.load(Ordering::Relaxed);
        if has_effect { Failure { effect: Effect::Unknown, ..failure } } else { failure }
    }

    fn timed_out(&self) -> Failure {
        let text = format!("{} did not reply within {}", self.store.place(), Roughly(self.limit));
        Failure::new(FailureKind::TimedOut, Effect::Unknown, text)
    }

    pub(crate) async fn in_time<T>(&self, future: impl Future<Output = T>) -> Result<T, Failure> {
        if self.left().is_zero() {
            return Err(self.timed_out());
        }
        timeout_at(self.deadline, future).await.map_err(|_| self.timed_out())
    }

    /// Sends a request. Repeats it once if its connection broke, and with backoff while the store throttles
    /// it.
    pub(crate) async fn request<T, F>(
        &self,
        kind: RequestKind,
        send: impl Fn() -> F + Sync,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>> + Send,
    {
        let mut backoff = BACKOFF;
        let mut was_cut = false;
        loop {
            self.honour_retry_after(kind).await?;

            let failure: Failure = match self.in_time(self.attempt(&send)).await? {
                Ok(reply) => return Ok(reply),
                Err(failure) => failure,
            };
            self.unsure.fetch_or(failure.effect == Effect::Unknown, Ordering::Relaxed);

            match failure.kind {
                FailureKind::Unreachable if failure.effect == Effect::Unknown && !was_cut => {
                    was_cut = true;
                    self.store.reconnect();
                }
                FailureKind::Busy if runtime_now() + backoff < self.retries_until => {
                    sleep(backoff).await;
                    backoff *= 2;
                }
                _ => return Err(self.failed(failure)),
            }
        }
    }

    /// A renewal does not wait: its session could expire meanwhile.
    async fn honour_retry_after(&self, kind: RequestKind) -> Result<(), Failure> {
        if self.redials.is_some() {
            return Ok(());
        }

        let Some((pause, refusal)) = self.store.retry_after_for(kind) else { return Ok(()) };
        if runtime_now() + pause >= self.retries_until {
            return Err(self.failed(refusal));
        }

        sleep(pause).await;
        Ok(())
    }

    async fn attempt<F: Future>(&self, send: &impl Fn() -> F) -> F::Output {
        let mut first = pin!(send());
        let Some(redials) = self.redials else { return first.await };
        tokio::select! {
            biased;
            reply = &mut first => return reply,
            () = sleep(self.left() / 3) => {}
            () = redials.notified() => {}
        }

        self.unsure.store(true, Ordering::Relaxed);
        loop {
            self.store.reconnect();
            tokio::select! {
                biased;
                reply = &mut first => return reply,
                reply = send() => return reply,
                () = redials.notified() => {}
            }
        }
    }

    pub(crate) async fn read<T: Body>(&self, key: &str) -> Result<Option<Stored<T>>, Failure> {
        let object = self.request(RequestKind::Object, || self.store.get(key)).await?;
        object.map(|object| Stored::decode(key, object)).transpose()
    }

    /// The objects in the order of their keys.
    pub(crate) async fn read_all<T: Body>(
        &self,
        keys: &[String],
    ) -> Result<Vec<Separate<Option<Stored<T>>>>, Failure> {
        let batches = || keys.chunks(self.store.features().read_batch.max(1));
        let kind = |keys: &[String]| if keys.len() == 1 { RequestKind::Object } else { RequestKind::List };
        let reads: Vec<_> = batches()
            .map(|keys| separate(self.request(kind(keys), move || self.store.get_many(keys))))
            .collect();
        let decode = |(key, object): (&String, Option<_>)| {
            object.map(|object| Stored::decode(key, object)).transpose()
        };
        let mut found = Vec::with_capacity(keys.len());
        for (batch, keys) in all(reads).await?.into_iter().zip(batches()) {
            match batch {
                Ok(objects) => found.extend(keys.iter().zip(objects).map(decode)),
                Err(failure) => found.extend(keys.iter().map(|_| Err(failure.clone()))),
            }
        }
        Ok(found)
    }

    pub(crate) async fn list(&self, directory: &str, prefix: &str) -> Result<Vec<Listed>, Failure> {
        self.request(RequestKind::List, || self.store.list_prefix(directory, prefix)).await
    }

    /// The objects of a listing with their keys, except those that were deleted since.
    pub(crate) async fn read_listed<T: Body>(
        &self,
        listed: Vec<Listed>,
    ) -> Result<Vec<Separate<(String, Stored<T>)>>, Failure> {
        let unread = listed.iter().filter(|entry| entry.object.is_none());
        let unread: Vec<String> = unread.map(|entry| entry.key.clone()).collect();
        let mut read = self.read_all::<T>(&unread).await?.into_iter();
        let with_key = |Listed { key, object, .. }| {
            let stored = match object {
                Some(object) => Stored::decode(&key, object),
                None => read.next()?.transpose()?,
            };
            Some(stored.map(|stored| (key, stored)))
        };
        Ok(listed.into_iter().filter_map(with_key).collect())
    }

    /// Writes `body` in place of the revision `replaces`, or creates the object.
    pub(crate) async fn write<T: Body>(
        &self,
        key: &str,
        body: T,
        replaces: Option<&Revision>,
    ) -> Result<Write<T>, Failure> {
        let stamp = Stamp::new(self.host.random()?);
        let content = encode(&body, &stamp)?;

        let written =
            match self.request(RequestKind::Object, || self.store.put(key, &content, replaces)).await? {
                Some(revision) => Write::Done(Stored { body, stamp, revision, age: None }),
                None => match self.read::<T>(key).await? {
                    // A repeated request was refused because the first one had succeeded.
                    Some(found) if found.stamp == stamp => Write::Done(found),
                    found => Write::Refused(found),
                },
            };

        match &written {
            Write::Done(_) => self.wrote.store(true, Ordering::Relaxed),
            Write::Refused(found) if revision(found.as_ref()) == replaces => {
                self.in_time(sleep(UNSETTLED)).await?
            }
            Write::Refused(_) => {}
        }

        Ok(written)
    }

    /// Reads an object, and writes what `decide` makes of it, if anything. Starts again if another write came
    /// between.
    pub(crate) async fn update<T: Body, R: Send>(
        &self,
        key: &str,
        decide: impl Fn(Option<&T>) -> (Option<T>, R) + Sync,
    ) -> Result<R, Failure> {
        let mut found = self.read::<T>(key).await?;
        loop {
            let (next, reply) = decide(found.as_ref().map(|stored| &stored.body));
            let Some(next) = next else { return Ok(reply) };
            match self.write(key, next, revision(found.as_ref())).await? {
                Write::Done(_) => return Ok(reply),
                Write::Refused(other) => found = other,
            }
        }
    }

    pub(crate) async fn delete(&self, key: &str, revision: &Revision) -> Result<bool, Failure> {
        self.request(RequestKind::Object, || self.store.delete(key, revision)).await
    }
}

pub(crate) fn revision<T>(stored: Option<&Stored<T>>) -> Option<&Revision> {
    stored.map(|stored| &stored.revision)
}

/// The result for one of several objects. It fails alone if the object is unreadable, for example after a
/// manual edit (C10).
pub(crate) type Separate<T> = Result<T, Failure>;

pub(crate) async fn separate<T>(
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<Separate<T>, Failure> {
    match work.await {
        Err(failure) if failure.kind != FailureKind::Unsuitable => Err(failure),
        result => Ok(result),
    }
}

/// Runs the futures, [`AT_ONCE`] at a time, and returns their results in order. The first failure cancels the
/// others.
pub(crate) async fn all<T, F>(futures: Vec<F>) -> Result<Vec<T>, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    stream::iter(futures).buffered(AT_ONCE).try_collect().await
}

//! Opens, renews and ends sessions.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind, KeepAlive, LeaseName, Opened, Owner, SessionId, Version};
use tokio::sync::oneshot;

use crate::{
    ObjectStore, RequestKind,
    call::{Call, Write, all, revision},
    objects::{Session, Stamp, State, Stored, encode, session_key},
    owned::LocalSession,
    protocol::Protocol,
};

/// The time limit of the first open, in call limits. It has four writes, and each may take nearly as long as
/// a call.
const FIRST_OPEN: u32 = 5;

/// A write whose condition is met may be refused while another one is in progress, but not this often in a
/// row.
const REFUSALS: u32 = 3;

impl<S: ObjectStore> Protocol<S> {
    /// Opens a session. On a slow store the first open goes on after its call, so that a later one needs no
    /// tests of the server.
    pub(crate) async fn open_or_probe(
        self: &Arc<Self>,
        call: &Call<'_, S>,
        lease: Duration,
        owner: &Owner,
    ) -> Result<Opened, Failure> {
        if self.node.is_racy.get() == Some(&false) {
            return self.open(call, lease, owner).await;
        }

        let this = Arc::clone(self);
        let owner = owner.clone();
        let limit = call.left() * FIRST_OPEN;
        let (reply, opened) = oneshot::channel();
        tokio::spawn(async move {
            let call = this.call(limit).retrying_for(limit / FIRST_OPEN);
            let opened = this.open(&call, lease, &owner).await;
            let Ok(Opened { session, .. }) = opened else { return drop(reply.send(opened)) };

            let tested = this.refuse_racy(&call, &owner).await;
            let is_refused = tested.is_err();
            if reply.send(tested.and(opened)).is_err() || is_refused {
                this.close(&this.call(limit), session).await.ok();
            }
        });

        let stopped = |_| {
            Failure::new(
                FailureKind::Unreachable,
                Effect::Unknown,
                "cannot open a session: its task has stopped",
            )
        };
        call.in_time(opened).await?.map_err(stopped)?
    }

    pub(crate) async fn open(
        &self,
        call: &Call<'_, S>,
        lease: Duration,
        owner: &Owner,
    ) -> Result<Opened, Failure> {
        let session = SessionId::new(self.node.host.random()?);
        let key = session_key(session);
        let sent = self.now();
        let renewed: u64 = self.node.host.unix_millis();
        let body = Session { state: State::Live, owner: owner.clone(), lease, renewed, notes: Vec::new() };
        let mut stored = self.write_new(call, &key, body, None).await?;
        if !self.node.is_probed.load(Ordering::Relaxed) {
            stored = self.probe(call, &key, stored).await?;
        }
        let mut sessions = self.node.sessions.lock();
        sessions.retain(|_, own| own.is_alive(sent));
        sessions.insert(session, Arc::new(LocalSession::new(session, stored, sent)));
        Ok(Opened { session, granted: lease, remaining: lease })
    }

    /// Checks on a new session object that a second create and a stale update both fail.
    async fn probe(
        &self,
        call: &Call<'_, S>,
        key: &str,
        first: Stored<Session>,
    ) -> Result<Stored<Session>, Failure> {
        let second = self.write_new(call, key, first.body.clone(), Some(&first)).await?;
        let content = encode(&first.body, &Stamp::new(self.node.host.random()?))?;

        for (replaces, what) in
            [(None, "created an object twice"), (Some(&first.revision), "accepted a stale update")]
        {
            if let Some(revision) =
                call.request(RequestKind::Object, || self.store.put(key, &content, replaces)).await?
            {
                // If this fails, the sweep removes the object.
                call.delete(key, &revision).await.ok();
                let text = format!(
                    "{} ignores the conditions of writes: it {what}, so a lease could have two owners; upgrade the server, or use \
                     another store",
                    self.store.place()
                );
                return Err(Failure::new(FailureKind::Unsuitable, Effect::None, text));
            }
        }

        self.node.is_probed.store(true, Ordering::Relaxed);
        Ok(second)
    }

    pub(crate) async fn keep_alive(
        &self,
        call: &Call<'_, S>,
        session: SessionId,
        known: Option<Version>,
    ) -> Result<KeepAlive, Failure> {
        let Some(own) = self.own(session) else { return Ok(KeepAlive::Expired) };
        if !self.renew(call, &own).await? {
            own.list().is_over = true;
            return Ok(KeepAlive::Expired);
        }
        // The renewal stands if this fails. The next keep-alive tries again.
        let maintenance = call.maintenance();
        self.verify(&maintenance, &own).await.ok();
        self.resolve_doubts(&maintenance, &own).await.ok();
        self.sweep_if_due(&maintenance, own.lease).await;
        let owned = own.list().owned_since(known);
        Ok(KeepAlive::Alive { remaining: own.lease, owned })
    }

    /// Replaces the session object. Returns whether the session is alive.
    async fn renew(&self, call: &Call<'_, S>, own: &LocalSession) -> Result<bool, Failure> {
        let key: String = session_key(own.id);
        let mut object = call.in_time(own.object.lock()).await?;

        while own.is_alive(self.now()) {
            let sent: Duration = self.now();
            let body =
                Session { renewed: self.node.host.unix_millis(), notes: Vec::new(), ..object.body.clone() };
            match call.write(&key, body, Some(&object.revision)).await? {
                Write::Done(stored) => {
                    *object = stored;
                    own.list().renewed = sent;
                    return Ok(true);
                }
                // An operator has left a note, or an earlier renewal succeeded without a reply.
                Write::Refused(Some(found)) if found.body.state == State::Live => {
                    for note in &found.body.notes {
                        if let Ok(name) = LeaseName::stored(&note.name) {
                            own.list().take_note(name, note);
                        }
                    }
                    *object = found;
                }
                Write::Refused(_) => break,
            }
        }

        Ok(false)
    }

    pub(crate) async fn close(&self, call: &Call<'_, S>, session: SessionId) -> Result<(), Failure> {
        let Some(own) = self.node.sessions.lock().remove(&session) else {
            return self.end(call, session, call.read(&session_key(session)).await?).await.map(drop);
        };
        let names = own.list().close();
        let known = call.in_time(own.object.lock()).await?.clone();
        let Some(tombstone) = self.end(call, session, Some(known)).await? else { return Ok(()) };
        // The tombstone has freed the leases. It can go once no lease names it; otherwise the sweep removes
        // it later.
        let cleanup = call.half();
        let releases: Vec<_> = names.iter().map(|name| self.settle_locked(&cleanup, &own, name)).collect();
        if all(releases).await.is_ok() {
            cleanup.delete(&session_key(session), &tombstone.revision).await.ok();
        }
        Ok(())
    }

    /// Writes a session's tombstone, and returns it; `None` if the session has no object.
    pub(crate) async fn end(
        &self,
        call: &Call<'_, S>,
        session: SessionId,
        mut found: Option<Stored<Session>>,
    ) -> Result<Option<Stored<Session>>, Failure> {
        while let Some(stored) = found.as_ref().filter(|stored| stored.body.state != State::Ended) {
            found =
                match call.write(&session_key(session), stored.body.ended(), Some(&stored.revision)).await? {
                    Write::Done(tombstone) => Some(tombstone),
                    Write::Refused(other) => other,
                };
        }
        Ok(found)
    }

    /// Writes an object whose key no other node knows yet.
    async fn write_new(
        &self,
        call: &Call<'_, S>,
        key: &str,
        body: Session,
        replaces: Option<&Stored<Session>>,
    ) -> Result<Stored<Session>, Failure> {
        let mut stamps = Vec::new();
        for _ in 0..REFUSALS {
            match call.write(key, body.clone(), revision(replaces)).await? {
                Write::Done(stored) => return Ok(stored),
                Write::Refused(found) => stamps.push(found.map(|found| found.stamp)),
            }
        }

        if let Some(revision) = revision(replaces) {
            call.delete(key, revision).await.ok();
        }

        // If the object has changed, one of these writes has succeeded unnoticed.
        let is_unchanged: bool =
            stamps.iter().all(|stamp| stamp.as_ref() == replaces.map(|stored| &stored.stamp));
        let kind = if is_unchanged { FailureKind::Unsuitable } else { FailureKind::Busy };
        let text = format!(
            "{} refused a conditional write although its condition was met, so no lease could be renewed; check that no proxy changes \
             ETags, upgrade the server, or use another store",
            self.store.place()
        );
        Err(Failure::new(kind, Effect::Unknown, text))
    }
}

//! Opens, renews and ends sessions.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind, KeepAlive, LeaseName, Opened, Owner, SessionId, Version};

use crate::{
    ObjectStore,
    call::{Call, Write, all},
    objects::{Session, Stamp, State, Stored, encode, session_key},
    owned::{Own, lock},
    protocol::Protocol,
};

impl<S: ObjectStore> Protocol<S> {
    pub(crate) async fn open(
        &self,
        call: &Call<'_, S>,
        lease: Duration,
        owner: &Owner,
    ) -> Result<Opened, Failure> {
        let session = SessionId::new(self.node.host.random()?);
        let (key, sent) = (session_key(session), self.now());
        let renewed: u64 = self.node.host.unix_millis();
        let body = Session { state: State::Live, owner: owner.clone(), lease, renewed, notes: Vec::new() };
        let mut stored = write_new(call, &key, body, None).await?;
        if !self.node.is_probed.load(Ordering::Relaxed) {
            stored = self.probe(call, &key, stored).await?;
        }
        let mut sessions = lock(&self.node.sessions);
        sessions.retain(|_, own| own.is_alive(sent));
        sessions.insert(session, Arc::new(Own::new(session, stored, sent)));
        Ok(Opened { session, granted: lease, remaining: lease })
    }

    /// Checks on a new session object that a second create and a stale update both fail.
    async fn probe(
        &self,
        call: &Call<'_, S>,
        key: &str,
        first: Stored<Session>,
    ) -> Result<Stored<Session>, Failure> {
        let second = write_new(call, key, first.body.clone(), Some(&first)).await?;
        let content = encode(&first.body, &Stamp::new(self.node.host.random()?))?;
        for (replaces, what) in
            [(None, "created an object twice"), (Some(&first.revision), "accepted a stale update")]
        {
            if let Some(revision) = call.request(|| self.store.put(key, &content, replaces)).await? {
                // The sweep removes it otherwise.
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
        let maintenance = call.half();
        self.verify(&maintenance, &own).await.ok();
        self.resolve_doubts(&maintenance, &own).await.ok();
        self.sweep_if_due(&maintenance, own.lease).await;
        let owned = own.list().owned_since(known);
        Ok(KeepAlive::Alive { remaining: own.lease, owned })
    }

    /// Replaces the session object. Returns whether the session is alive.
    async fn renew(&self, call: &Call<'_, S>, own: &Own) -> Result<bool, Failure> {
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
        let Some(own) = lock(&self.node.sessions).remove(&session) else {
            return self.end(call, session, call.read(&session_key(session)).await?).await.map(drop);
        };
        let names = own.list().close();
        let known = call.in_time(own.object.lock()).await?.clone();
        let Some(tombstone) = self.end(call, session, Some(known)).await? else { return Ok(()) };
        // The tombstone has freed the leases. It can go once no lease names it; otherwise the sweep removes it later.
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
}

/// Writes an object whose key no other node knows yet.
async fn write_new<S: ObjectStore>(
    call: &Call<'_, S>,
    key: &str,
    body: Session,
    replaces: Option<&Stored<Session>>,
) -> Result<Stored<Session>, Failure> {
    match call.write(key, body, replaces.map(|stored| &stored.revision)).await? {
        Write::Done(stored) => Ok(stored),
        Write::Refused(_) => {
            let text = "cannot open a session: the store refused a write although its condition was met";
            Err(Failure::new(FailureKind::Busy, Effect::Unknown, text))
        }
    }
}

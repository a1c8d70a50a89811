//! Calls for operators. They notify an owner through its session object.

use std::{sync::atomic::Ordering, time::Duration};

use simba_backend::{
    Blockers, Examination, Failure, FencingToken, Finding, Forced, Identity, IdentityState, InspectQuery,
    LeaseName, Level, NodeLabel, Owner, Roughly, SessionId, StoreId,
};
use simba_connect::next_token;

use crate::{
    ObjectStore,
    call::Call,
    objects::{LEASES, Lease, Note, Session, State, Stored, lease_key, session_key},
    protocol::Protocol,
};

const IDENTITY: &str = "meta/identity";

impl<S: ObjectStore> Protocol<S> {
    /// Reports a lease that only looks free. The level is `Ok`, because nothing blocks it.
    pub(crate) async fn blockers(&self, call: &Call<'_, S>, name: &LeaseName) -> Result<Blockers, Failure> {
        let lease = call.read::<Lease>(&lease_key(name)).await?;
        let Some(holder) = lease.and_then(|lease| lease.body.holder) else { return Ok(Blockers::new()) };
        if self
            .read_session(call, holder.session)
            .await?
            .is_some_and(|seen| seen.has_ended() || !seen.looks_dead())
        {
            return Ok(Blockers::new());
        }
        let text =
            format!("unconfirmed: its last owner, {}, seems to have stopped renewing it", holder.owner);
        let advice = format!("the next owner waits up to {} to confirm that", Roughly(holder.lease));
        Ok(vec![Finding::new(Level::Ok, text, advice)])
    }

    pub(crate) async fn force_release(
        &self,
        call: &Call<'_, S>,
        name: &LeaseName,
        token: FencingToken,
    ) -> Result<Forced, Failure> {
        let key: String = lease_key(name);
        let lease: Lease = call.read::<Lease>(&key).await?.map_or_default(|stored| stored.body);
        let Some(holder) = &lease.holder else { return Ok(Forced::Free) };
        let Some(current) = lease.token() else { return Ok(Forced::Free) };

        if self.read_session(call, holder.session).await?.is_some_and(|seen| seen.has_ended()) {
            return Ok(Forced::Free);
        }
        if current != token {
            return Ok(Forced::Other { token: current });
        }

        // Notify the owner first. In the other order, a crash in between would leave an owner that never
        // learns of the release.
        Self::notify_owner(call, holder.session, name, Some(token.get())).await?;

        let freed = Forced::Freed { token: token.next().unwrap_or(token) };
        let revoke = |found: Option<&Lease>| match found.and_then(|lease| Some((lease, lease.token()?))) {
            Some((lease, current)) if current == token => (Some(lease.revoked()), freed),
            Some((Lease { holder: Some(_), .. }, current)) => (None, Forced::Other { token: current }),
            _ => (None, freed),
        };
        let forced: Forced = call.update(&key, revoke).await?;

        if name.is_keyed()
            && let Some(stored) =
                call.read::<Lease>(&key).await?.filter(|stored| stored.body.holder.is_none())
        {
            call.delete(&key, &stored.revision).await?;
        }

        Ok(forced)
    }

    /// Leaves a note in a session object. The node's next renewal is refused, and reads it.
    async fn notify_owner(
        call: &Call<'_, S>,
        session: SessionId,
        name: &LeaseName,
        revoked: Option<u64>,
    ) -> Result<(), Failure> {
        let note = Note { name: name.to_string(), revoked };
        let add = |found: Option<&Session>| {
            let mut next =
                found.filter(|found| found.state == State::Live && !found.notes.contains(&note)).cloned();
            next.iter_mut().for_each(|next| next.notes.push(note.clone()));
            (next, ())
        };
        call.update(&session_key(session), add).await
    }

    pub(crate) async fn evict(&self, call: &Call<'_, S>, session: SessionId) -> Result<bool, Failure> {
        let seen = match self.read_session(call, session).await? {
            Some(seen) => seen,
            // The sweep removes a crashed node's session object, but its leases still name it.
            None => {
                let all = InspectQuery { prefix: String::new(), after: None, limit: u32::MAX };
                let its = |_, lease: Lease| lease.holder.filter(|holder| holder.session == session);
                let Some(holder) = self.page(call, LEASES, &all, its).await?.pop() else { return Ok(false) };
                self.judge(call, &holder, None).await?
            }
        };
        let was_alive: bool = !seen.has_ended();
        self.end(call, session, Some(seen.stored)).await?;
        if self.store.features().keyed_locks {
            self.sweep_keyed(call).await?;
        }
        Ok(was_alive)
    }

    pub(crate) async fn raise_token(
        &self,
        call: &Call<'_, S>,
        name: &LeaseName,
        above: FencingToken,
    ) -> Result<FencingToken, Failure> {
        let next: FencingToken = next_token(above)?;

        let raise = |found: Option<&Lease>| {
            let lease: Lease = found.cloned().unwrap_or_default();
            if let Some(current) = lease.token().filter(|current| *current >= above) {
                return (None, (current, None));
            }
            let owner: Option<SessionId> = lease.holder.as_ref().map(|holder| holder.session);
            let token: FencingToken = if owner.is_some() { next } else { above };
            (Some(Lease { token: token.get(), ..lease }), (token, owner))
        };

        let (token, owner) = call.update(&lease_key(name), raise).await?;
        if let Some(owner) = owner {
            Self::notify_owner(call, owner, name, None).await?;
        }

        Ok(token)
    }

    pub(crate) async fn identify(
        &self,
        call: &Call<'_, S>,
        new: Option<StoreId>,
    ) -> Result<Identity, Failure> {
        let name = |found: Option<&StoreId>| (new.filter(|_| found.is_none()), found.copied().or(new));
        let id: Option<StoreId> = call.update(IDENTITY, name).await?;
        // A failed listing must not hide a new store: a wrong endpoint causes both.
        let was_empty: bool =
            id.is_some() && id == new && call.list(LEASES, "").await.unwrap_or_default().is_empty();
        Ok(Identity::new(self.store.place(), IdentityState::of(id, new, was_empty)))
    }

    pub(crate) async fn replace_identity(&self, call: &Call<'_, S>, new: StoreId) -> Result<(), Failure> {
        call.update(IDENTITY, |found: Option<&StoreId>| ((found != Some(&new)).then_some(new), ())).await
    }

    pub(crate) async fn examine(&self, call: &Call<'_, S>) -> Examination {
        let mut examination: Examination = match call.in_time(self.store.examine()).await {
            Ok(examination) => examination,
            Err(failure) => return Examination::failed(failure.message, "check the URL and the network"),
        };
        if examination.worst() < Level::Fail {
            let rehearsed = self.rehearse(call).await;
            examination.findings.push(rehearsed.unwrap_or_else(|failure| Finding::fail(failure.message, "")));
        }
        examination
            .tokens
            .take_if(|_| examination.findings.iter().any(|finding| finding.level == Level::Fail));
        examination
    }

    /// Tests the conditions on a session of its own, and in a race unless the store is known to obey them.
    async fn rehearse(&self, call: &Call<'_, S>) -> Result<Finding, Failure> {
        let label: NodeLabel = NodeLabel::sanitized("simba-doctor");
        let owner = Owner { node: label.clone(), host: label, pid: 0, version: String::new() };
        let lease = Duration::from_secs(60);

        self.node.is_probed.store(false, Ordering::Relaxed);
        let session: SessionId = self.open(call, lease, &owner).await?.session;

        let sent: Duration = self.now();
        let read: Result<Option<Stored<Session>>, Failure> = call.read(&session_key(session)).await;
        let took: Duration = self.now().saturating_sub(sent);
        self.close(call, session).await.and(read)?;

        if !self.store.features().obeys_conditions
            && let Some(finding) = self.examine_races(call, &owner).await?
        {
            return Ok(finding);
        }

        Ok(Finding::ok(format!("the server obeys the conditions of writes; a read takes {}", Roughly(took))))
    }
}

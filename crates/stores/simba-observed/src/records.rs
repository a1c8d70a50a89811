//! Claims and records. A claim and the record that guards it are in the lease's object, so one write decides
//! on both.

use simba_backend::{
    Claim, ClaimRequest, Claimed, Effect, Failure, FailureKind, Grant, LeaseName, PlannedInstant, Record,
    RecordKind, RecordQuery, RecordVersion, RecordWrite, Repeat, SessionId,
};

use crate::{
    ObjectStore,
    call::Call,
    objects::{LEASES, Lease, StoredRecord, lease_key},
    protocol::Protocol,
};

const PAUSE: RecordKind = RecordKind::new("pause");

fn directory(kind: RecordKind) -> String {
    format!("record-{}", kind.as_str())
}

fn version(record: Option<&StoredRecord>) -> RecordVersion {
    record.map_or(RecordVersion::NONE, |record| RecordVersion(record.version))
}

fn record(name: LeaseName, StoredRecord { version, token, text }: StoredRecord) -> Record {
    Record::new(name, RecordVersion(version), token, text)
}

impl<S: ObjectStore> Protocol<S> {
    /// The lease object after a claim, and the reply.
    fn judge_claim(
        &self,
        found: Option<&Lease>,
        session: SessionId,
        claim: Claim,
        repeat: Repeat,
    ) -> (Option<Lease>, Claimed) {
        let owned = found.filter(|lease| lease.is_held_by(session) && lease.token() == Some(claim.token));
        let Some(lease) = owned.filter(|_| self.own(session).is_some()) else {
            return (None, Claimed::NotOwner);
        };
        match lease.claim().filter(|last| !last.gives_way(claim.planned, claim.token, repeat)) {
            Some(last) => (None, Claimed::Refused(last)),
            None => (Some(lease.with_claim(claim)), Claimed::Granted),
        }
    }

    pub(crate) async fn claim(
        &self,
        call: &Call<'_, S>,
        session: SessionId,
        request: &ClaimRequest,
    ) -> Result<Option<Claimed>, Failure> {
        let claim = Claim { planned: request.planned, token: request.grant.token, finished: false };
        let decide = |found: Option<&Lease>| {
            let pause = version(found.and_then(|lease| lease.pause.as_ref()));
            if request.pause.is_some_and(|known| known != pause) {
                return (None, None);
            }
            let (next, claimed) = self.judge_claim(found, session, claim, request.repeat);
            (next, Some(claimed))
        };

        unchanged_if_none(call, call.update(&lease_key(&request.grant.name), decide).await?)
    }

    pub(crate) async fn finish(
        call: &Call<'_, S>,
        grant: &Grant,
        planned: PlannedInstant,
    ) -> Result<bool, Failure> {
        let finish = |found: Option<&Lease>| match found.and_then(|lease| Some((lease, lease.claim()?))) {
            Some((lease, last)) if last.planned == planned && last.token == grant.token => {
                ((!last.finished).then(|| lease.with_claim(Claim { finished: true, ..last })), true)
            }
            _ => (None, false),
        };
        call.update(&lease_key(&grant.name), finish).await
    }

    pub(crate) async fn read_records(
        &self,
        call: &Call<'_, S>,
        query: &RecordQuery,
    ) -> Result<Vec<Record>, Failure> {
        let directory: String = directory(query.kind);
        let pause = |name, lease: Lease| Some(record(name, lease.pause?));

        Ok(match (query.only(), query.kind == PAUSE) {
            (Some(name), true) => {
                let found = call.read::<Lease>(&lease_key(name)).await?;
                found.and_then(|stored| pause(name.clone(), stored.body)).into_iter().collect()
            }
            (Some(name), false) => {
                let found = call.read(&format!("{directory}/{name}")).await?;
                found.map(|stored| record(name.clone(), stored.body)).into_iter().collect()
            }
            (None, true) => self.page(call, LEASES, &query.names, pause).await?,
            (None, false) => {
                self.page(call, &directory, &query.names, |name, body| Some(record(name, body))).await?
            }
        })
    }

    pub(crate) async fn write_record(
        call: &Call<'_, S>,
        write: &RecordWrite,
    ) -> Result<Option<RecordVersion>, Failure> {
        let written = RecordVersion(write.replaces.0.saturating_add(1));
        let replace = |found: Option<&StoredRecord>| {
            let next = StoredRecord { version: written.0, token: write.token, text: write.text.clone() };
            if version(found) == write.replaces { (Some(next), Some(written)) } else { (None, None) }
        };

        let reply = if write.kind == PAUSE {
            let replace_in = |found: Option<&Lease>| {
                let lease: Lease = found.cloned().unwrap_or_default();
                let (pause, reply) = replace(lease.pause.as_ref());
                (pause.is_some().then_some(Lease { pause, ..lease }), reply)
            };
            call.update(&lease_key(&write.name), replace_in).await?
        } else {
            call.update(&format!("{}/{}", directory(write.kind), write.name), replace).await?
        };

        unchanged_if_none(call, reply)
    }
}

/// `None` promises that nothing was written. After a lost reply that is not known.
fn unchanged_if_none<S: ObjectStore, T>(call: &Call<'_, S>, reply: Option<T>) -> Result<Option<T>, Failure> {
    if reply.is_none() && call.is_unsure() {
        let text = "the reply to a write was lost, and another write has replaced the record since";
        return Err(Failure::new(FailureKind::Busy, Effect::Unknown, text));
    }
    Ok(reply)
}

//! Calls to the store in which the engine takes no part: those of operators, and those for the ledger and the
//! records.
//!
//! They run on the engine's thread, because a connection belongs to the runtime that opened it. They work
//! while the client closes too. Each waits in the driver's [`CallQueue`](simba_core::call_queue::CallQueue)
//! first, and its time limit starts when it goes out.

use simba_backend::{
    ClaimRequest, Claimed, DynBackend, Effect, Failure, FailureKind, Grant, LeaseName,
    PlannedInstant, RecordKind, RecordPage, RecordVersion, RecordWrite, Repeat, SessionId,
};
use simba_core::call_queue::{End, Kind};
use std::{future::Future, sync::Arc, time::Duration};
use tokio::sync::oneshot;

use super::{
    input::{Access, Input},
    shared::Shared,
    timeout::bounded,
};
use crate::error::Error;

impl Shared {
    /// Makes one call within `limit`. It gets the store and the current session. Returns `None` if the driver
    /// is gone.
    pub(crate) async fn call_store<T: Send + 'static, F>(
        &self,
        kind: Kind,
        limit: Duration,
        call: impl FnOnce(Arc<dyn DynBackend>, Option<SessionId>) -> F + Send + 'static,
    ) -> Option<Result<T, Failure>>
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let (reply, result) = oneshot::channel();

        let task = async move |access: Access| {
            // The end of a run is recorded even if nobody waits for that any more.
            if reply.is_closed() && kind != Kind::WriteRecord {
                return End::Unmeasured;
            }

            let result =
                async { bounded(limit, access.map(|(store, session)| call(store, session))?).await }.await;
            let end = End::of(&result);
            drop(reply.send(result));
            end
        };

        self.send(Input::Call(kind, Box::new(move |access| Box::pin(task(access)))));
        result.await.ok()
    }

    pub(crate) async fn claim(
        &self,
        grant: Grant,
        planned: PlannedInstant,
        repeat: Repeat,
    ) -> Result<Claimed, Failure> {
        let claimed = self.claim_unless_paused(ClaimRequest::new(grant, planned, repeat, None)).await?;
        Ok(claimed.unwrap_or(Claimed::NotOwner))
    }

    /// Returns `None` if the pause has another version than the request names.
    pub(crate) async fn claim_unless_paused(&self, claim: ClaimRequest) -> Result<Option<Claimed>, Failure> {
        let limit = self.timing.renew();
        let reply = self.call_store(Kind::Claim, limit, async move |store, session| match session {
            Some(session) => store.claim(session, &claim, limit).await,
            // Without a session there is no lease either.
            None => Ok(Some(Claimed::NotOwner)),
        });
        or_closed(reply.await)
    }

    pub(crate) async fn records_of(
        &self,
        kind: RecordKind,
        names: Vec<LeaseName>,
    ) -> Result<RecordPage, Error> {
        let limit = self.timing.renew();
        let reply = self.call_store(Kind::ReadRecords, limit, async move |store, _| {
            store.records_of(kind, &names, limit).await
        });
        Ok(or_closed(reply.await)?)
    }

    pub(crate) async fn write_record(&self, write: RecordWrite) -> Result<Option<RecordVersion>, Error> {
        let limit = self.timing.renew();
        let reply = self.call_store(Kind::WriteRecord, limit, async move |store, _| {
            store.write_record(&write, limit).await
        });
        Ok(reply.await.ok_or(Error::Closed)??)
    }
}

/// A call to the ledger may have had an effect although the driver has gone.
pub(super) fn or_closed<T>(reply: Option<Result<T, Failure>>) -> Result<T, Failure> {
    let closed = || Failure::new(FailureKind::Unreachable, Effect::Unknown, "the client has closed");
    reply.ok_or_else(closed)?
}

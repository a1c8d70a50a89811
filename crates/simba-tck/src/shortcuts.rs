//! Short forms of the contract's calls, for tests.

use std::{slice::from_ref, time::Duration};

use simba_backend::{
    Acquired, BoxFuture, Claim, ClaimRequest, Claimed, DynBackend, Failure, Grant, InspectQuery, Inspection,
    LeaseName, LeaseQuery, PlannedInstant, Released, Repeat, SessionId,
};

/// The calls of [`Backend`](simba_backend::Backend) without the arguments and replies that most tests do not
/// need. Every store has them. Each makes one call, and fails as that does.
pub trait Shortcuts: DynBackend {
    /// Acquires leases without waiting for any.
    fn try_acquire<'a>(
        &'a self,
        session: SessionId,
        names: &'a [LeaseName],
        limit: Duration,
    ) -> BoxFuture<'a, Result<Acquired, Failure>> {
        self.acquire_or_queue(session, names, names, limit)
    }

    /// Acquires leases, and waits for all except those in `once`.
    fn acquire_or_queue<'a>(
        &'a self,
        session: SessionId,
        names: &'a [LeaseName],
        once: &'a [LeaseName],
        limit: Duration,
    ) -> BoxFuture<'a, Result<Acquired, Failure>> {
        Box::pin(async move { Ok(self.acquire(session, names, once, &[], limit).await?.acquired) })
    }

    /// Releases leases, and ignores which were lost before.
    fn free<'a>(
        &'a self,
        session: SessionId,
        grants: &'a [Grant],
        limit: Duration,
    ) -> BoxFuture<'a, Result<Released, Failure>> {
        Box::pin(async move { self.release(session, grants, limit).await?.into_result() })
    }

    /// Lists a page of leases.
    fn inspect<'a>(
        &'a self,
        query: &'a InspectQuery,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Inspection, Failure>> {
        Box::pin(async move { Ok(self.list_leases(&LeaseQuery::page(query.clone()), limit).await?.into()) })
    }

    /// Claims a scheduled time regardless of a pause.
    fn claim_time<'a>(
        &'a self,
        session: SessionId,
        grant: &'a Grant,
        planned: PlannedInstant,
        repeat: Repeat,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Claimed, Failure>> {
        Box::pin(async move {
            let claimed =
                self.claim(session, &ClaimRequest::new(grant.clone(), planned, repeat, None), limit).await?;
            Ok(claimed.expect("a store must decide a claim that names no pause"))
        })
    }

    /// Reads the last claim of one schedule.
    fn last_claim<'a>(
        &'a self,
        name: &'a LeaseName,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Option<Claim>, Failure>> {
        Box::pin(async move { Ok(self.claims_of(from_ref(name), limit).await?.remove(name)) })
    }
}

impl<S: DynBackend + ?Sized> Shortcuts for S {}

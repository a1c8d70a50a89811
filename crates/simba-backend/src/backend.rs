//! The calls that a backend implements.

use crate::{
    AcquireReport, ClaimRequest, Claimed, Claims, ConnectionUse, Effect, Examination, Failure, FailureKind,
    FencingToken, Forced, ForgetQuery, Forgotten, Grant, HintSink, Identity, KeepAlive, LeaseName,
    LeaseQuery, Listing, MissingObjects, Opened, Owner, Owners, PlannedInstant, Profile, RecordKind,
    RecordPage, RecordQuery, RecordVersion, RecordWrite, ReleaseReport, Schema, SchemaFindings, SchemaState,
    SessionId, StoreId, Turnstile, Version,
};
use alloc::sync::Arc;
use core::{fmt, future::Future, time::Duration};

/// The reply of [`Backend::blockers`]: what blocks, and what to do.
pub type Blockers = alloc::vec::Vec<crate::Finding>;

/// A store for leases. The [crate's page](crate) lists the clauses that every implementation must keep.
///
/// Each call has a `limit`, after which the caller drops the future. An implementation also limits the work
/// on the store with it, through a statement or lock timeout. It discards a connection whose call did not
/// finish.
///
/// # Cancel safety
/// The caller may drop each future at any await point. The call then counts as failed with
/// [`Effect::Unknown`](crate::Effect::Unknown), and the next call needs a clean connection.
pub trait Backend: fmt::Debug + Send + Sync + 'static {
    /// What this store can do, and its limits.
    fn profile(&self) -> Profile;

    /// Opens a new session that expires `lease` after its last keep-alive.
    ///
    /// # Errors
    /// A [`Failure`]. If its effect is unknown, a session may exist that nobody renews. It expires.
    fn open(
        &self,
        lease: Duration,
        owner: &Owner,
        limit: Duration,
    ) -> impl Future<Output = Result<Opened, Failure>> + Send;

    /// Renews a session. If `known` is the session's version, the reply contains no list.
    ///
    /// The client regularly names no version, to find leases that were deleted manually. So build the list
    /// from the records that an acquire reads.
    ///
    /// # Errors
    /// A [`Failure`]. An expired session is a reply, not a failure.
    fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> impl Future<Output = Result<KeepAlive, Failure>> + Send;

    /// Lets the running keep-alive, or the next one, use a new connection instead of one that has never
    /// answered. The client calls it late in an outage, shortly before it would have to stop work. It needs
    /// no request, and the default does nothing.
    ///
    /// # Errors
    /// A [`Failure`], which the client ignores.
    fn redial(&self, limit: Duration) -> impl Future<Output = Result<(), Failure>> + Send {
        let _unused = limit;
        core::future::ready(Ok(()))
    }

    /// Returns when the server or the network has closed the connection of the keep-alives, however long
    /// that takes. Called only if the profile has a [`max_renew_interval`](Profile::max_renew_interval).
    ///
    /// # Errors
    /// A [`Failure`], after which the client does not ask again.
    fn connection_lost(&self, limit: Duration) -> impl Future<Output = Result<(), Failure>> + Send {
        let _unused = limit;
        core::future::pending()
    }

    /// Returns how full the server is, for a session that waits for a lease. Called only if the backend
    /// [keeps connections](Profile::keeps_connections).
    ///
    /// # Errors
    /// A [`Failure`], which the client ignores.
    fn connection_use(
        &self,
        session: SessionId,
        awaited: &LeaseName,
        limit: Duration,
    ) -> impl Future<Output = Result<ConnectionUse, Failure>> + Send {
        let _unused = (session, awaited, limit);
        core::future::ready(Ok(ConnectionUse::default()))
    }

    /// Closes the idle connections as their protocol requires. Sessions continue, and the next call connects
    /// again. Called only if the backend [keeps connections](Profile::keeps_connections).
    ///
    /// # Errors
    /// A [`Failure`], which the client ignores.
    fn disconnect(&self, limit: Duration) -> impl Future<Output = Result<(), Failure>> + Send {
        let _unused = limit;
        core::future::ready(Ok(()))
    }

    /// Tries to acquire each of `names`. If the store keeps queues (C17), the session joins the queue of each
    /// lease that it is refused, except those in `once`, for which it does not wait.
    ///
    /// The store may read the [last claim](Self::claims_of) of each of `claims` in the same round trip,
    /// because semaphores keep their counts there. Report a claim, or that there is none, only if the store
    /// has certainly read it **after** all grants in the reply, except those of keyed locks, were visible to
    /// other sessions. The order in which two requests were sent does not prove that. The client reads a
    /// missing claim with another call.
    ///
    /// # Errors
    /// A [`Failure`] of the whole call. A lease that another session owns is a reply, not a failure. A read
    /// that fails or blocks should not fail the acquire.
    fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        claims: &[LeaseName],
        limit: Duration,
    ) -> impl Future<Output = Result<AcquireReport, Failure>> + Send;

    /// Returns the owners of those `names` that have one (C21). Simba passes one name, or up to the store's
    /// [`read_batch`](Profile::read_batch), and no keyed lock. Called only if the profile has
    /// [`reads_owners_from`](Profile::reads_owners_from). Needs no session.
    ///
    /// When in doubt, leave a name out. The client then tries to acquire it.
    ///
    /// # Errors
    /// A [`Failure`], after which the client tries to acquire the names. The default implementation fails.
    fn owners_of(
        &self,
        names: &[LeaseName],
        limit: Duration,
    ) -> impl Future<Output = Result<Owners, Failure>> + Send {
        let _unused = (names, limit);
        let text = "this store's backend cannot read owners; its author can implement Backend::owners_of";
        core::future::ready(Err(unsupported(text)))
    }

    /// Takes a session out of the queues of `names`. If it was its turn, the store notifies the next waiter.
    ///
    /// # Errors
    /// A [`Failure`]. Then the session keeps its places, and the queue moves on without it when its turn has
    /// passed.
    fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        let _unused = (session, names, limit);
        core::future::ready(Ok(()))
    }

    /// The turnstile for contended locks. A store that keeps queues needs none.
    fn turnstile(&self) -> Option<Arc<dyn Turnstile>> {
        None
    }

    /// Frees each of `grants` that `session` still owns with that token.
    ///
    /// The store may report the grants that the session had lost before, so that the client can tell the
    /// holder of a lock. A backend that sends the request a second time must report none, because the first
    /// may have freed them.
    ///
    /// # Errors
    /// A [`Failure`] of the whole call.
    fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> impl Future<Output = Result<ReleaseReport, Failure>> + Send;

    /// Ends a session and frees all its leases at once. Closing a session that is over changes nothing.
    ///
    /// # Errors
    /// A [`Failure`].
    fn close(&self, session: SessionId, limit: Duration) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Lists leases. Needs no session. A store with [observed expiry](crate::Expiry::Observed) must report
    /// the [expiring](Listing::expiring) ones, because semaphores and groups rely on them after a resize.
    ///
    /// # Errors
    /// A [`Failure`].
    fn list_leases(
        &self,
        query: &LeaseQuery,
        limit: Duration,
    ) -> impl Future<Output = Result<Listing, Failure>> + Send;

    /// Frees a lease of any owner, for an operator. Needs no session.
    ///
    /// It frees only the term with this `token`, never a later one. In the same atomic step it raises the
    /// record's token by one. The next term gets a higher one, and the former owner's next keep-alive shows
    /// that the lease is gone.
    ///
    /// # Errors
    /// A [`Failure`]. A lease that is free or has another token is a reply, not a failure.
    fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> impl Future<Output = Result<Forced, Failure>> + Send;

    /// Ends any session and frees all its leases at once, for an operator. Needs no session of its own. The
    /// owner's next keep-alive returns `Expired`. Returns whether the session was alive.
    ///
    /// # Errors
    /// A [`Failure`].
    fn evict(
        &self,
        session: SessionId,
        limit: Duration,
    ) -> impl Future<Output = Result<bool, Failure>> + Send;

    /// Raises the token of a lease, after the store has lost data. Each later term gets a token above
    /// `above`. Returns the record's token after that. Needs no session.
    ///
    /// If the record's token is already `above` or higher, nothing changes. If the lease has an owner, the
    /// record gets a token above `above`, and the same session keeps the lease under that token (C15).
    ///
    /// # Errors
    /// A [`Failure`]. The caller may repeat the call. The default implementation fails, and changes nothing.
    fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> impl Future<Output = Result<FencingToken, Failure>> + Send {
        let _unused = (name, above, limit);
        let text = "this store's backend cannot raise tokens; its author can implement Backend::raise_token";
        core::future::ready(Err(unsupported(text)))
    }

    /// Describes the transactions of former owners that keep anybody from acquiring `lease`. Without a lease,
    /// describes those that keep a later owner from writing a fenced row. Needs no session, and changes
    /// nothing.
    ///
    /// # Errors
    /// A [`Failure`]. The default implementation finds none.
    fn blockers(
        &self,
        lease: Option<&LeaseName>,
        limit: Duration,
    ) -> impl Future<Output = Result<Blockers, Failure>> + Send {
        let _unused = (lease, limit);
        core::future::ready(Ok(Blockers::new()))
    }

    /// Deletes the last tokens of names that are used once, for an operator. Needs no session.
    ///
    /// A name keeps its token if it was acquired within the given time, if somebody holds it or waits for it,
    /// and if it has a claim (C14). Each later token of a name is higher all the same (C6). A store that
    /// cannot promise that refuses the call.
    ///
    /// # Errors
    /// A [`Failure`]. The caller may repeat the call. The default implementation fails, and changes nothing.
    fn forget_tokens(
        &self,
        query: &ForgetQuery,
        limit: Duration,
    ) -> impl Future<Output = Result<Forgotten, Failure>> + Send {
        let _unused = (query, limit);
        let text = "this store keeps the last token of each name, and cannot forget any; reuse a bounded set of names, such as order % 1000";
        core::future::ready(Err(unsupported(text)))
    }

    /// Claims a scheduled time of a schedule before its run, so that no other term runs it too. The store
    /// checks the ownership of the lease, the last claim (C14) and the pause (C19) in one atomic step. If the
    /// pause has another version than the request names, it returns `None` and claims nothing.
    ///
    /// # Errors
    /// A [`Failure`]. If its effect is unknown, the caller may repeat the claim. The store grants it again if
    /// it had granted it.
    fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> impl Future<Output = Result<Option<Claimed>, Failure>> + Send;

    /// Records the end of a run, if its scheduled time is still the last one claimed, and by this token.
    /// Returns whether the record now says so. Needs no session, because a run stays finished after its term.
    ///
    /// # Errors
    /// A [`Failure`]. The caller may repeat the call.
    fn finish(
        &self,
        grant: &Grant,
        planned: PlannedInstant,
        limit: Duration,
    ) -> impl Future<Output = Result<bool, Failure>> + Send;

    /// Returns the last claims of those `names` that have one (C20). Simba passes one name, or up to the
    /// store's [`read_batch`](Profile::read_batch). Changes nothing.
    ///
    /// # Errors
    /// A [`Failure`], also if only one of the claims is unreadable.
    fn claims_of(
        &self,
        names: &[LeaseName],
        limit: Duration,
    ) -> impl Future<Output = Result<Claims, Failure>> + Send;

    /// Returns a page of records in the order of their names (C19). Only the last page is shorter than the
    /// query's limit. Needs no session.
    ///
    /// # Errors
    /// A [`Failure`].
    fn read_records(
        &self,
        query: &RecordQuery,
        limit: Duration,
    ) -> impl Future<Output = Result<RecordPage, Failure>> + Send;

    /// Like [`claims_of`](Self::claims_of), for the records of one kind. They may come in any order.
    /// The default reads one after another.
    ///
    /// # Errors
    /// A [`Failure`], also if only one of the records is unreadable.
    fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
        limit: Duration,
    ) -> impl Future<Output = Result<RecordPage, Failure>> + Send {
        async move {
            let mut records = RecordPage::new();
            for name in names {
                let page = self.read_records(&RecordQuery::one(kind, name), limit).await?;
                records.extend(page.into_iter().filter(|record| record.name == *name));
            }
            Ok(records)
        }
    }

    /// Replaces a record, and returns its new version. Returns `None` and changes nothing if the record has
    /// another version than the write names. Needs no session.
    ///
    /// # Errors
    /// A [`Failure`]. If its effect is unknown, read the record again.
    fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> impl Future<Output = Result<Option<RecordVersion>, Failure>> + Send;

    /// Measures the store, and looks for settings that weaken its promises. If it cannot find something out,
    /// it reports that too. It leaves no trace on the store.
    fn examine(&self, limit: Duration) -> impl Future<Output = Examination> + Send;

    /// The store's tables; `None` if it needs none.
    fn schema(&self) -> Option<Schema> {
        None
    }

    /// Checks whether the store has its tables.
    ///
    /// # Errors
    /// A [`Failure`].
    fn check_schema(&self, limit: Duration) -> impl Future<Output = Result<SchemaState, Failure>> + Send {
        let _unused = limit;
        core::future::ready(Ok(SchemaState::NotNeeded))
    }

    /// Checks the definitions of the tables, and this user's privileges on a schema that is
    /// [present](SchemaState::Present). Changes nothing.
    ///
    /// # Errors
    /// A [`Failure`].
    fn schema_findings(
        &self,
        limit: Duration,
    ) -> impl Future<Output = Result<SchemaFindings, Failure>> + Send {
        let _unused = limit;
        core::future::ready(Ok(SchemaFindings::new()))
    }

    /// Lists what an incomplete schema lacks. The list is empty if the store has all of its schema, or
    /// nothing of it. Changes nothing.
    ///
    /// # Errors
    /// A [`Failure`].
    fn missing_objects(
        &self,
        limit: Duration,
    ) -> impl Future<Output = Result<MissingObjects, Failure>> + Send {
        let _unused = limit;
        core::future::ready(Ok(MissingObjects::new()))
    }

    /// Creates whatever is missing of the schema. Many processes may do so at once.
    ///
    /// # Errors
    /// A [`Failure`].
    fn apply_schema(&self, limit: Duration) -> impl Future<Output = Result<(), Failure>> + Send {
        let _unused = limit;
        core::future::ready(Ok(()))
    }

    /// Returns which store this is (C16). Needs no session. A backend without identities keeps this default.
    ///
    /// With `new`, the call creates a missing store as [`open`](Self::open) does, and gives this identity to
    /// a store that has none. Without it, the call changes nothing.
    ///
    /// # Errors
    /// A [`Failure`]. If its effect is unknown, the store may have the new identity. Then repeat the call
    /// with the same `new`.
    fn identify(
        &self,
        new: Option<StoreId>,
        limit: Duration,
    ) -> impl Future<Output = Result<Identity, Failure>> + Send {
        let _unused = (new, limit);
        core::future::ready(Ok(Identity::default()))
    }

    /// Gives an existing store another identity, for the operator of a copy. Leases and tokens stay.
    ///
    /// # Errors
    /// A [`Failure`]. The caller may repeat the call. The default implementation fails, and changes nothing.
    fn replace_identity(
        &self,
        new: StoreId,
        limit: Duration,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        let _unused = (new, limit);
        let text = "this store's backend cannot change its identity; its author can implement Backend::replace_identity";
        core::future::ready(Err(unsupported(text)))
    }

    /// Reports releases until the caller drops the future. It returns only if it cannot continue. Then the
    /// caller starts it again, and may have missed releases. Called only if the backend claims
    /// [`Profile::broadcast`] or [`Profile::polls_awaited`].
    fn watch(&self, sink: HintSink) -> impl Future<Output = Failure> + Send;
}

fn unsupported(text: &str) -> Failure {
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

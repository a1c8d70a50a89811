//! What the handles of a client send to its driver, and how the driver reports back.

use simba_backend::{
    Claim, Claimed, DynBackend, Failure, FencingToken, Finding, Forced, ForgetQuery, Forgotten, Grant,
    GuardedClaim, Hint, Identity, IfRecords, InspectQuery, Inspection, LeaseName, PlannedInstant, Record,
    RecordQuery, RecordVersion, RecordWrite, Repeat, SessionId, StoreId, Turn,
};
use simba_core::{CallId, ElectionId, Reply, RevokeReason, Term, TermId};
use std::{
    future::Future,
    pin::Pin,
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::oneshot;
use tokio_util::sync::DropGuard;

use super::lock_mailbox::{Demand, FailedAttempt, Mailbox, RequestId};

/// The engine's id of an election. The driver sets it when it starts the election, before it looks at any later input.
pub(crate) type LateId = Arc<OnceLock<ElectionId>>;

/// One input of the engine, or a small service of its thread.
pub(crate) enum Input {
    Start {
        name: LeaseName,
        id: LateId,
        observer: Box<dyn ElectionObserver>,
    },
    Stop(LateId),
    StepDown {
        id: LateId,
        cooldown: Duration,
        done: DropGuard,
    },
    Resume(LateId),
    ProgressTimeout(LateId, Duration),
    Lock {
        id: RequestId,
        demand: Demand,
        mailbox: Mailbox,
    },
    /// The caller has dropped its request or its lock.
    Unlock {
        id: RequestId,
        is_awaited: bool,
    },
    Close,
    Reply {
        id: CallId,
        result: Result<Reply, Failure>,
    },
    Hint(Hint),
    /// The store notifies a session in the queue of a lease.
    Turn(Turn),
    WorkExited(TermId),
    Refused(TermId),
    /// Time may have moved, or the engine has outputs.
    Nudge,
    /// Drops `done` after this time on the client's clock, which may be one that a test moves.
    Rest {
        time: Duration,
        done: oneshot::Sender<()>,
    },
    /// Drops `done` after this time on the real clock, which is what a caller's patience is measured in.
    Sleep {
        time: Duration,
        done: oneshot::Sender<()>,
    },
    /// The token of a lease is below one in the store's own records.
    LowToken {
        name: LeaseName,
        seen: FencingToken,
    },
    /// Calls the store for a person. The engine takes no part in it.
    Admin {
        call: AdminCall,
        limit: Duration,
        reply: oneshot::Sender<Result<AdminReply, Failure>>,
    },
    /// Reads or writes a schedule's record in the present session. The engine takes no part in it.
    Ledger {
        call: LedgerCall,
        reply: oneshot::Sender<Result<LedgerReply, Failure>>,
    },
    /// Runs a task of this library on the engine's runtime. The engine takes no part in it.
    Accompany(Pin<Box<dyn Future<Output = ()> + Send>>),
}

/// Receives the state changes of one election from the driver. It runs on the engine's thread, so it neither blocks nor runs user code.
pub(crate) trait ElectionObserver: Send {
    /// How the election waits for its lease.
    fn wait(&self) -> simba_core::Wait;

    /// A term has begun. Returns whether anybody learns of it.
    fn elected(&mut self, term: Term) -> bool;

    /// A term has ended for its readers.
    fn ended(&mut self, id: TermId, reason: RevokeReason);

    /// The end of a term may be reported: the engine has nothing more to do before it.
    fn revoked(&mut self, id: TermId, reason: RevokeReason);

    /// An attempt has not won the lease.
    fn not_elected(&self, attempt: &dyn Fn() -> FailedAttempt);

    /// Drops `done` after everything before it has been delivered.
    fn finish(&self, done: DropGuard);

    /// The election is over.
    fn over(self: Box<Self>);
}

/// A call to the store for a person.
#[derive(Clone, Debug)]
pub(crate) enum AdminCall {
    List(InspectQuery),
    ForceRelease(LeaseName, FencingToken),
    RaiseToken(LeaseName, FencingToken),
    Forget(ForgetQuery),
    Blockers(Option<LeaseName>),
    Evict(SessionId),
    Identify(Option<StoreId>),
    LastClaim(LeaseName),
    ReadRecords(RecordQuery),
    WriteRecord(RecordWrite),
}

#[derive(Debug)]
pub(crate) enum AdminReply {
    Listed(Inspection),
    Forced(Forced),
    Raised(FencingToken),
    Forgotten(Forgotten),
    Blockers(Vec<Finding>),
    Evicted(bool),
    Identified(Identity),
    LastClaim(Option<Claim>),
    Records(IfRecords<Vec<Record>>),
    RecordWritten(IfRecords<Option<RecordVersion>>),
}

impl AdminCall {
    pub(crate) async fn make(&self, store: &dyn DynBackend, limit: Duration) -> Result<AdminReply, Failure> {
        Ok(match self {
            Self::List(query) => AdminReply::Listed(store.inspect(query, limit).await?),
            Self::ForceRelease(name, token) => {
                AdminReply::Forced(store.force_release(name, *token, limit).await?)
            }
            Self::RaiseToken(name, above) => {
                AdminReply::Raised(store.raise_token(name, *above, limit).await?)
            }
            Self::Forget(query) => AdminReply::Forgotten(store.forget_tokens(query, limit).await?),
            Self::Blockers(lease) => AdminReply::Blockers(store.blockers(lease.as_ref(), limit).await?),
            Self::Evict(session) => AdminReply::Evicted(store.evict(*session, limit).await?),
            Self::Identify(new) => AdminReply::Identified(store.identify(*new, limit).await?),
            Self::LastClaim(name) => AdminReply::LastClaim(store.last_claim(name, limit).await?),
            Self::ReadRecords(query) => AdminReply::Records(store.read_records(query, limit).await?),
            Self::WriteRecord(write) => AdminReply::RecordWritten(store.write_record(write, limit).await?),
        })
    }
}

/// A call that reads or writes the record of a schedule or a group.
#[derive(Debug)]
pub(crate) enum LedgerCall {
    LastClaim(LeaseName),
    Claim(Grant, PlannedInstant, Repeat),
    /// On a store without records, this is a plain claim.
    ClaimUnlessPaused(GuardedClaim),
    Finish(Grant, PlannedInstant),
}

#[derive(Debug)]
pub(crate) enum LedgerReply {
    LastClaim(Option<Claim>),
    Claimed(Claimed),
    /// Nothing was claimed, because the pause has another version.
    PauseChanged,
    Finished,
}

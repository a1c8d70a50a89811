//! What the handles of a client send to its driver, and how the driver reports back.

use simba_backend::{
    BoxFuture, DynBackend, Failure, FailureKind, FencingToken, Grant, Hint, LeaseName, SessionId, StoreId,
    Turn,
};
use simba_core::{
    CallId, ElectionId, Engine, Instant, Reply, RevokeReason, Term, TermId, WatchEvent,
    call_queue::{End, InFlight, Kind},
};
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::sync::oneshot;
use tokio_util::sync::DropGuard;

use super::lock_mailbox::{Demand, FailedAttempt, Mailbox, RequestId};

/// The engine's id of an election. The driver sets it when it starts the election, before it looks at any
/// later input.
pub(crate) type LateId = Arc<OnceLock<ElectionId>>;

type Command = Box<dyn FnOnce(&mut Engine, Instant, ElectionId) + Send>;

/// The store and the current session, or why a call fails without being made.
pub(super) type Access = Result<(Arc<dyn DynBackend>, Option<SessionId>), Failure>;

/// Returns the task of a call, when flow control lets it go.
pub(super) type DirectCall = Box<dyn FnOnce(Access) -> BoxFuture<'static, End> + Send>;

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
    /// Gives the engine a command for an election that has started. It has no reply.
    Command(LateId, Command),
    Lock {
        id: RequestId,
        demand: Demand,
        mailbox: Mailbox,
    },
    /// Requests of one caller, sorted by name, whose attempts share a call.
    LockAll(Vec<(RequestId, Demand, Mailbox)>),
    /// The caller has dropped its request or its lock.
    Unlock {
        id: RequestId,
        is_awaited: bool,
    },
    /// Sets or clears the time at which a held lock is revoked.
    HoldLimit {
        id: RequestId,
        until: Option<Instant>,
    },
    /// An abandoned election is over, so a lock may use its name.
    NameFreed(LeaseName),
    Close,
    /// A release has found that the session did not own these.
    LostGrants(Vec<Grant>),
    Reply {
        id: CallId,
        result: Result<Reply, Failure>,
    },
    /// The store on which a session has opened. It precedes that reply.
    StoreIdentity(Option<StoreId>),
    ConnectionLost,
    /// From now on the client disconnects while it waits on a server that is short of connections.
    SpareConnections,
    Hint(Hint),
    Watch(WatchEvent),
    /// The reply is the pause before the next watch.
    WatchFailed(FailureKind, oneshot::Sender<Duration>),
    /// The store notifies a session in the queue of a lease.
    Turn(Turn),
    WorkExited(TermId),
    Refused(TermId),
    /// Time may have moved, or the engine has outputs.
    Nudge,
    /// Drops `done` after this time on the client's clock, which may be one that a test moves.
    Timer {
        time: Duration,
        done: oneshot::Sender<()>,
    },
    /// The token of a lease is below one in the store's own records.
    LowToken {
        name: LeaseName,
        seen: FencingToken,
    },
    /// Calls the store. The engine takes no part in it.
    Call(Kind, DirectCall),
    Called(InFlight, End),
    /// Runs a task of this library on the engine's runtime. The engine takes no part in it.
    Spawn(BoxFuture<'static, ()>),
}

/// Receives the state changes of one election from the driver. It runs on the engine's thread, so it neither
/// blocks nor runs user code.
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

//! What the engine asks of its driver: one ordered queue.

use core::time::Duration;

use crate::{
    call::{CallId, Request},
    election::{
        ElectionId, Ticket,
        term::{RevokeReason, Term, TermId},
    },
    notice::Notice,
};

/// Something that the driver must do. Execute all outputs in order: safety depends on the order *between*
/// kinds.
///
/// For one term the order is always `Elected`, `Ended`, the release call if there is one, `Revoked`, and then
/// `Finished` for those who asked for the end.
#[derive(Debug)]
#[must_use = "execute every output, in order"]
pub enum Output {
    /// Make this call. Hand its result to [`Engine::handle_reply`](crate::Engine::handle_reply), exactly
    /// once.
    Call {
        /// The id to reply with.
        id: CallId,
        /// The call.
        request: Request,
        /// The call's timeout. After it the engine waits no longer. The driver may cancel the call then, and
        /// report a failure of unknown effect.
        patience: Duration,
    },
    /// A term has begun. Notify the listener, and start the work.
    Elected {
        /// The election.
        election: ElectionId,
        /// Its term.
        term: Term,
    },
    /// A term has ended for its readers. Ask its work to stop.
    Ended {
        /// The term.
        term: TermId,
        /// Why.
        reason: RevokeReason,
    },
    /// Notify the listener of a term's end. Comes once for each delivered `Elected`.
    Revoked {
        /// The election.
        election: ElectionId,
        /// The term.
        term: TermId,
        /// Why.
        reason: RevokeReason,
    },
    /// A stop, step-down or close is complete.
    Finished {
        /// The value that the command returned, as [`Engine::stop`](crate::Engine::stop) does.
        ticket: Ticket,
    },
    /// A notice for logs, metrics and events.
    Notice(Notice),
}

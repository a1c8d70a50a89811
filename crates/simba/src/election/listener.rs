//! Callbacks.

use simba_core::RevokeReason;
use std::future::Future;

use super::{mailbox::Mailbox, reporter::Message, term::Term};
use crate::{
    driver::Event,
    user_code::{caught, panic_text, within},
};

/// Callbacks for the terms of one election; see [`ElectionBuilder::listen`](crate::ElectionBuilder::listen).
///
/// * The callbacks of an election run one after the other, on the runtime where you started it or on the
///   client's [executor](crate::Builder::executor).
/// * Each `elected` is followed by exactly one `revoked` for the same term, even if a callback panics. Simba
///   reports the panic as an event.
/// * A slow callback delays only the later callbacks of this election. So does one that blocks its thread,
///   except on a single-threaded runtime. The client does not wait for a callback: the term may end and
///   another node may lead while it still runs.
/// * When the stop of the election is complete, no further callback runs.
///
/// ```
/// use simba::{RevokeReason, Term, leading::Listener};
///
/// struct Printer;
///
/// impl Listener for Printer {
///     async fn elected(&self, term: Term) {
///         println!("elected with token {}", term.token());
///     }
///     async fn revoked(&self, term: Term, reason: RevokeReason) {
///         println!("token {} is over: {reason}", term.token());
///     }
/// }
/// ```
pub trait Listener: Send + Sync + 'static {
    /// A term has begun.
    fn elected(&self, term: Term) -> impl Future<Output = ()> + Send;

    /// The term of the last `elected` has ended.
    fn revoked(&self, term: Term, reason: RevokeReason) -> impl Future<Output = ()> + Send;
}

/// Calls a listener, one callback after the other, until its election is over.
pub(super) async fn dispatch(listener: impl Listener, mut mailbox: Mailbox) {
    let client = mailbox.contender().shared.id;
    while let Some(message) = mailbox.recv().await {
        let called = match message {
            Message::Elected(term) => caught(within(client, async { listener.elected(term).await })).await,
            Message::Revoked(term, reason) => {
                caught(within(client, async { listener.revoked(term, reason).await })).await
            }
            // Dropping the message wakes the caller that waits for it.
            Message::Finished(_) => continue,
            Message::End(guard) => {
                // Drop the listener before the guard completes the stop.
                drop(listener);
                drop(guard);
                return;
            }
        };

        if let Err(panic) = called {
            let contender = mailbox.contender();
            let error = panic_text(&panic).into();
            contender.shared.events.publish(Event::ListenerPanicked { name: contender.name.clone(), error });
        }
    }
}

//! The messages of an election for the one task that runs its user code: a queue, so that callbacks are
//! ordered and never overlap.
//!
//! Each partition has a mailbox. A channel of Tokio would allocate room for 32 messages in each.

use futures_channel::mpsc;
use simba_backend::LeaseName;
use simba_core::Wait;
use std::sync::Arc;

use super::{
    contender::{Contender, HandoverWait},
    reporter::{Message, Reader, Reporter},
};
use crate::{client::Simba, driver::Input, error::Error};

/// The receiver of an election's messages. Dropping it early refuses the undelivered terms, and stops the
/// election.
#[derive(Debug)]
pub(crate) struct Mailbox {
    queue: mpsc::UnboundedReceiver<Message>,
    contender: Arc<Contender>,
    is_over: bool,
    /// The reader keeps the client open: nobody else may have a handle, and the work must continue.
    pub(super) client: Simba,
}

impl Mailbox {
    /// Starts an election whose messages arrive here.
    pub(crate) fn start(
        client: &Simba,
        name: LeaseName,
        reader: Reader,
        finishes: HandoverWait,
        wait: Wait,
    ) -> Result<Self, Error> {
        let (sender, queue) = mpsc::unbounded();
        let contender = Reporter::start(client.shared(), name, Some(sender), reader, finishes, wait)?;
        Ok(Self { queue, contender, is_over: false, client: client.clone() })
    }

    pub(crate) const fn contender(&self) -> &Arc<Contender> {
        &self.contender
    }

    /// The next message; `None` if the driver is gone, or the election of a [`Reader::Caller`] is over.
    pub(crate) async fn recv(&mut self) -> Option<Message> {
        let message = self.queue.recv().await.ok();
        self.is_over |= matches!(message, None | Some(Message::End(_)));
        message
    }
}

impl Drop for Mailbox {
    fn drop(&mut self) {
        if self.is_over {
            return;
        }

        self.queue.close();
        while let Ok(message) = self.queue.try_recv() {
            if let Message::Elected(term) = message {
                self.contender.shared.send(Input::Refused(term.id()));
            }
        }

        self.contender.abandon();
    }
}

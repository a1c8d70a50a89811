//! The task that runs the user code of an election, until its executor has accepted it.

use simba_backend::BoxFuture;
use std::{future::Future, pin::pin, time::Duration};

use super::{contender::EndGuard, mailbox::Mailbox, reporter::Message};
use crate::{client::offer::Unstarted, driver::Shared};

/// The fields are dropped in this order, so that a stop completes after the user's values are gone.
pub(super) struct ElectionTask {
    read: Box<dyn FnOnce(Mailbox) -> BoxFuture<'static, ()> + Send>,
    mailbox: Mailbox,
    end: Option<EndGuard>,
}

impl ElectionTask {
    pub(super) fn new<F>(mailbox: Mailbox, read: impl FnOnce(Mailbox) -> F + Send + 'static) -> Box<Self>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Box::new(Self { read: Box::new(|mailbox| Box::pin(read(mailbox))), mailbox, end: None })
    }
}

impl Unstarted for ElectionTask {
    /// Steps down, and discards the start and the end of each term together, so that callbacks stay paired.
    fn stand_in<'a>(&'a mut self, shared: &'a Shared, pause: Duration) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            drop(self.mailbox.contender().step_down(pause));
            let mut pause_over = pin!(shared.sleep_on_clock(pause));
            let mut has_term = false;

            loop {
                let message = tokio::select! {
                    biased;
                    message = self.mailbox.recv() => message,
                    () = &mut pause_over, if !has_term => return true,
                };

                match message {
                    Some(Message::Elected(_)) => {
                        has_term = true;
                        drop(self.mailbox.contender().step_down(pause));
                    }
                    Some(Message::Revoked(..)) => has_term = false,
                    // Dropping it ends the wait for it.
                    Some(Message::Finished(_)) => {}
                    Some(Message::End(end)) => {
                        self.end = Some(end);
                        return false;
                    }
                    None => return false,
                }
            }
        })
    }

    fn start(self: Box<Self>) -> BoxFuture<'static, ()> {
        (self.read)(self.mailbox)
    }
}

//! The observer of one election. It forwards state changes to its handles, its streams, and the one task that
//! runs its user code.

use futures_channel::mpsc;
use simba_backend::LeaseName;
use simba_core::{RevokeReason, TermId, Wait};
use std::sync::Arc;
use tokio_util::sync::DropGuard;

use super::{
    contender::{Contender, EndGuard, HandoverWait},
    overrun,
    term::Term,
};
use crate::{
    driver::{ElectionObserver, Event, FailedAttempt, Input, Registration, Shared},
    error::Error,
    runtime::wait::lock,
};

/// A message for the task that runs the user code of an election.
#[derive(Debug)]
pub(crate) enum Message {
    Elected(Term),
    Revoked(Term, RevokeReason),
    /// Somebody waits until everything before this has run. Dropping it ends the wait.
    Finished(#[expect(dead_code, reason = "dropping it is what matters")] DropGuard),
    /// The election has stopped. Dropping the guard wakes everybody who waits for that.
    End(EndGuard),
}

/// Who reads the mailbox of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// A task or a thread that Simba has started. A stop is complete when it has read all earlier messages.
    Background,
    /// A future of the caller, who may keep it without polling it. A stop cannot wait for that reader. It
    /// still waits for the work, because the engine does so until the deadline.
    Caller,
}

pub(super) struct Reporter {
    contender: Arc<Contender>,
    /// The task that runs user code, if there is one.
    mailbox: Option<mpsc::UnboundedSender<Message>>,
    reader: Reader,
    wait: Wait,
    end: EndGuard,
    current: Option<Term>,
    /// The term that could not be delivered. Only a stream that subscribed while it was briefly published has
    /// seen it, and gets its end.
    refused: Option<Term>,
}

impl Reporter {
    /// Starts an election, and sends its state changes to `mailbox`.
    pub(super) fn start(
        shared: &Arc<Shared>,
        name: LeaseName,
        mailbox: Option<mpsc::UnboundedSender<Message>>,
        reader: Reader,
        finishes: HandoverWait,
        wait: Wait,
    ) -> Result<Arc<Contender>, Error> {
        shared.check()?;
        let (contender, end) = Contender::new(shared, name.clone(), finishes)?;

        let observer = Self {
            contender: Arc::clone(&contender),
            mailbox,
            reader,
            wait,
            end,
            current: None,
            refused: None,
        };
        shared.send(Input::Start { name, id: Arc::clone(&contender.id), observer: Box::new(observer) });

        if shared.is_shutting_down() && !contender.is_task() {
            // The shutdown may have found the name before the driver knew the election.
            contender.stop();
        }
        Ok(contender)
    }

    fn publish(&self, event: Event) {
        self.contender.shared.events.publish(event);
    }

    fn send(&self, message: Message) {
        if let Some(mailbox) = &self.mailbox {
            // Sending fails only if the mailbox was dropped.
            drop(mailbox.unbounded_send(message));
        }
    }
}

impl ElectionObserver for Reporter {
    fn wait(&self) -> Wait {
        self.wait
    }

    fn elected(&mut self, term: simba_core::Term) -> bool {
        let term = Term::new(term, Arc::clone(&self.contender.shared));
        let name = term.name().clone();
        let token = term.token();

        let deliver = |mailbox: &mpsc::UnboundedSender<_>| {
            mailbox.unbounded_send(Message::Elected(term.clone())).is_ok()
        };
        let delivered = self.contender.elected(&term, || self.mailbox.as_ref().is_none_or(deliver));

        if delivered {
            self.current = Some(term);
            self.publish(Event::Elected { name, token });
        } else {
            self.refused = Some(term);
            self.publish(Event::DeliveryRefused { name, token });
        }
        delivered
    }

    fn ended(&mut self, id: TermId, reason: RevokeReason) {
        let Some(term) = self.current.as_ref().filter(|term| term.id() == id) else { return };

        let deadline = lock(&self.contender.shared.engine).session().deadline;
        self.contender.shared.terms.keep_until(id, deadline);
        self.contender.ended();

        self.publish(Event::Revoked { name: term.name().clone(), token: term.token(), reason });
        self.contender.shared.account_for(term.name(), term.token(), &self.contender.used_as(), reason);
        if let Some(idle) = term.stalled_for() {
            self.publish(Event::Stalled { name: term.name().clone(), token: term.token(), idle });
        }
        overrun::watch(term);
    }

    fn revoked(&mut self, id: TermId, reason: RevokeReason) {
        let refused = self.refused.take_if(|term| term.id() == id);
        if let Some(term) = refused {
            self.contender.revoked(&term, reason);
        }

        let delivered = self.current.take_if(|term| term.id() == id);
        if let Some(term) = delivered {
            self.contender.shared.terms.give_up(id);
            self.contender.revoked(&term, reason);
            self.send(Message::Revoked(term, reason));
        }
    }

    fn not_elected(&self, attempt: &dyn Fn() -> FailedAttempt) {
        self.contender.not_elected(attempt);
    }

    fn finish(&self, done: DropGuard) {
        match self.reader {
            Reader::Background => self.send(Message::Finished(done)),
            Reader::Caller => drop(done),
        }
    }

    fn over(mut self: Box<Self>) {
        let unrevoked = self.current.take();
        if let Some(term) = unrevoked {
            // This happens only if the engine has failed. Every reported term still gets its end.
            let reason = term.end_reason().unwrap_or(RevokeReason::Stopped);
            self.contender.ended();
            self.contender.revoked(&term, reason);
            self.send(Message::Revoked(term, reason));
        }

        match (self.reader, &self.mailbox) {
            (Reader::Background, Some(mailbox)) => drop(mailbox.unbounded_send(Message::End(self.end))),
            // The name is free before the reader finds its mailbox closed.
            (Reader::Caller, _) | (_, None) => drop(self.end),
        }
    }
}

//! The client's state of a started election, shared by its handles, its streams and its reporter.

use simba_backend::{BoxFuture, FencingToken, Held, LeaseName};
use simba_core::{ElectionId, Engine, Instant, RevokeReason};
use std::{
    any::Any,
    fmt,
    sync::{Arc, Mutex, OnceLock, Weak},
    time::Duration,
};
use tokio::sync::{Notify, futures::Notified, mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    leadership::{Leadership, TermEvent},
    term::Term,
};
use crate::{
    driver::{FailedAttempt, Input, LateId, NameUsage, Pause, Registration, RunningWork, Shared},
    error::Error,
    runtime::wait::{Completion, lock},
};

/// What a handover waits for.
///
/// Most leader work is endless, so a handover ends its term immediately. Other work ends by itself, and a
/// stop, a step-down or a drain waits for it. An election does not know what that work consists of: it passes
/// the whole operation to a [`Finisher`], which ends the term when the time has come.
#[derive(Clone, Debug, Default)]
pub(crate) enum HandoverWait {
    /// Nothing: it ends the term at once.
    #[default]
    Nothing,
    /// The end of the term, of an election whose work ends by itself.
    Work,
    /// The end of the current step of the work.
    Step(Arc<dyn Finisher>),
}

/// Work that consists of steps which should not be interrupted. The scheduler implements it for its runs.
pub(crate) trait Finisher: Any + fmt::Debug + Send + Sync {
    /// Stops the election, after the step in progress has had its grace period.
    fn stop(self: Arc<Self>, election: Arc<Contender>);

    /// Steps down, after a step that is about to begin has had its time.
    fn step_down(self: Arc<Self>, election: &Arc<Contender>, cooldown: Duration) -> Completion;

    /// Steps down for a drain or an operator. If it `waits`, the step in progress finishes first.
    fn hand_over(
        self: Arc<Self>,
        election: Arc<Contender>,
        pause: Pause,
        waits: bool,
    ) -> BoxFuture<'static, ()>;

    /// Cancels the handovers that have not begun.
    fn resume(&self);

    /// Asks for a move to a preferred node, between two steps.
    fn request_move(&self);

    /// Begins no further step.
    fn stop_starting(&self);

    /// Whether a step is in progress.
    fn is_busy(&self) -> bool;

    /// Why no step can begin on this node, although it may have a session.
    fn trouble(&self, election: &Contender) -> Option<String>;

    /// Whether a shutdown would let a step continue in its term.
    fn delays_stop(&self, client: &Shared) -> bool;
}

pub(crate) struct Contender {
    this: Weak<Self>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) name: LeaseName,
    pub(crate) id: LateId,
    pub(super) state: Mutex<State>,
    /// Notified after each change of the leadership.
    pub(super) changed: Notify,
    /// Cancelled when its stop or the client's close is requested.
    pub(crate) stop_requested: CancellationToken,
    /// Cancelled when the election is over.
    pub(crate) over: CancellationToken,
    finishes: HandoverWait,
    /// The current holder of the lease, if something here wants to know it.
    holder: OnceLock<watch::Sender<Held>>,
}

pub(super) struct State {
    pub(super) leadership: Leadership,
    /// Rises with every change.
    pub(super) version: u64,
    streams: Vec<TermStream>,
    /// Nothing reads the mailbox any more, and the election is stopping.
    is_abandoned: bool,
    /// Work runs that the end of its term does not drop.
    pub(super) has_graceful_work: bool,
    /// How often a cooldown was cancelled.
    resumes: u32,
}

struct TermStream {
    events: mpsc::UnboundedSender<TermEvent>,
    /// The term whose start the stream has received. Only that term's end is sent to it.
    announced: Option<FencingToken>,
}

impl TermStream {
    /// Reports a term, unless the stream has already received it when it subscribed. Returns whether the
    /// stream is still open.
    fn elected(&mut self, term: &Term) -> bool {
        if self.announced == Some(term.token()) {
            return true;
        }

        self.announced = Some(term.token());
        self.events.send(TermEvent::Elected(term.clone())).is_ok()
    }
}

impl Contender {
    /// Registers the name. Dropping the guard frees it.
    pub(super) fn new(
        shared: &Arc<Shared>,
        name: LeaseName,
        finishes: HandoverWait,
    ) -> Result<(Arc<Self>, EndGuard), Error> {
        let open = lock(&shared.open).clone().ok_or(Error::Closed)?;
        let state = State {
            leadership: Leadership::Candidate,
            version: 0,
            streams: Vec::new(),
            is_abandoned: false,
            has_graceful_work: false,
            resumes: 0,
        };
        let contender = Arc::new_cyclic(|this| Self {
            this: Weak::clone(this),
            shared: Arc::clone(shared),
            name,
            id: LateId::default(),
            state: Mutex::new(state),
            changed: Notify::new(),
            stop_requested: shared.close_requested(),
            over: CancellationToken::new(),
            finishes,
            holder: OnceLock::new(),
        });

        shared.register(&contender.name, Arc::<Self>::clone(&contender))?;
        let end = EndGuard { contender: Arc::clone(&contender), open };
        Ok((contender, end))
    }

    /// The holder of the lease, as the last refused attempt reported it.
    pub(crate) fn holder(&self) -> watch::Receiver<Held> {
        self.holder.get_or_init(|| watch::Sender::new(Held::default())).subscribe()
    }

    pub(super) fn not_elected(&self, attempt: &dyn Fn() -> FailedAttempt) {
        if let Some(holder) = self.holder.get()
            && let FailedAttempt::Refused(held) = attempt()
        {
            // Most refusals are no news, and must not wake a task for each election.
            holder.send_if_modified(|known| std::mem::replace(known, held).token != known.token);
        }
    }

    pub(crate) fn leadership(&self) -> Leadership {
        lock(&self.state).leadership.clone()
    }

    /// Resolves with the next change of the leadership after this call.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.changed.notified()
    }

    /// Stops the election, after its work has had the [time that it may have](HandoverWait).
    pub(crate) fn stop(&self) {
        // In a forked child, any mutex may be locked for ever.
        let (Some(finisher), Ok(())) = (self.finisher(), self.shared.check()) else { return self.stop_now() };
        let Some(contender) = self.this.upgrade() else { return };

        Arc::clone(finisher).stop(contender);
        self.stop_requested.cancel();
    }

    pub(crate) fn stop_now(&self) {
        self.shared.send(Input::Stop(Arc::clone(&self.id)));

        // A client that is closing has cancelled it, and a forked child must not.
        if self.shared.check().is_ok() {
            self.stop_requested.cancel();
        }
    }

    /// The result of a stop that has been requested.
    pub(super) fn stopped(&self) -> Completion {
        Completion::new(self.over.clone(), self.shared.id)
    }

    /// Stops an election whose user code is gone.
    pub(super) fn abandon(&self) {
        lock(&self.state).is_abandoned = true;
        self.stop_now();
    }

    /// Gives the engine a command for this election. Returns `None` if the driver has yet to start it.
    pub(crate) fn command<T>(&self, act: impl FnOnce(&mut Engine, Instant, ElectionId) -> T) -> Option<T> {
        let id = *self.id.get()?;
        Some(self.shared.command(|engine, now| act(engine, now, id)))
    }

    pub(crate) const fn finisher(&self) -> Option<&Arc<dyn Finisher>> {
        if let HandoverWait::Step(finisher) = &self.finishes { Some(finisher) } else { None }
    }

    pub(super) fn resume(&self) {
        if self.shared.check().is_ok() {
            let mut state = lock(&self.state);
            state.resumes = state.resumes.wrapping_add(1);
        }
        self.send_command(|engine, now, id| engine.resume(now, id));
    }

    /// Sends a command through the driver's queue, so that it follows the start of the election.
    pub(crate) fn send_command(&self, act: impl FnOnce(&mut Engine, Instant, ElectionId) + Send + 'static) {
        self.shared.send(Input::Command(Arc::clone(&self.id), Box::new(act)));
    }

    /// How often a cooldown was cancelled.
    pub(crate) fn resumes(&self) -> u32 {
        lock(&self.state).resumes
    }

    /// Steps down. The result completes when the election stops, at the latest.
    pub(crate) fn step_down(&self, cooldown: Duration) -> Completion {
        let stepped_down = self.over.child_token();
        let done = stepped_down.clone().drop_guard();

        self.shared.send(Input::StepDown { id: Arc::clone(&self.id), cooldown, done });
        Completion::new(stepped_down, self.shared.id)
    }

    /// The same, but a step of the work that is about to begin gets its time first, as at a stop.
    pub(crate) fn step_down_gracefully(self: &Arc<Self>, cooldown: Duration) -> Completion {
        match (self.finisher(), self.shared.check()) {
            (Some(finisher), Ok(())) => Arc::clone(finisher).step_down(self, cooldown),
            _ => self.step_down(cooldown),
        }
    }

    fn has_term(&self) -> bool {
        matches!(lock(&self.state).leadership, Leadership::Leader(_))
    }

    /// Waits until there is no term.
    pub(crate) async fn term_ended(&self) {
        loop {
            // Subscribe before the check, so that no change is missed.
            let changed = self.changed.notified();
            if !self.has_term() {
                return;
            }
            changed.await;
        }
    }

    /// Changes the leadership, then notifies the streams and the watches. It releases the lock first, because
    /// a waker may run user code.
    fn set_leadership(&self, leadership: Leadership, notify: impl FnOnce(&mut Vec<TermStream>)) {
        let mut streams = {
            let mut state = lock(&self.state);
            state.leadership = leadership;
            state.version += 1;
            std::mem::take(&mut state.streams)
        };

        notify(&mut streams);
        self.restore_streams(streams);
        self.changed.notify_waiters();
    }

    /// Puts the notified streams back. Streams that subscribed meanwhile already have the current state.
    fn restore_streams(&self, mut streams: Vec<TermStream>) {
        let mut state = lock(&self.state);
        streams.append(&mut state.streams);
        state.streams = streams;
    }

    /// Publishes the term before `deliver` passes it to the work, so that the work sees this election as a
    /// leader. Withdraws the term if it cannot be delivered. Returns whether it was delivered.
    pub(super) fn elected(&self, term: &Term, deliver: impl FnOnce() -> bool) -> bool {
        lock(&self.state).leadership = Leadership::Leader(term.clone());

        let delivered = deliver();
        if delivered {
            self.set_leadership(Leadership::Leader(term.clone()), |streams| {
                streams.retain_mut(|stream| stream.elected(term));
            });
        } else {
            self.ended();
        }
        delivered
    }

    /// The term has ended for its readers.
    pub(super) fn ended(&self) {
        self.set_leadership(Leadership::Candidate, |_| {});
    }

    /// The end of the term may be reported.
    pub(super) fn revoked(&self, term: &Term, reason: RevokeReason) {
        let mut streams = std::mem::take(&mut lock(&self.state).streams);
        for stream in &mut streams {
            if stream.announced == Some(term.token()) {
                stream.announced = None;
                // A stream that is gone is forgotten with the next term.
                drop(stream.events.send(TermEvent::Revoked { term: term.clone(), reason }));
            }
        }
        self.restore_streams(streams);
    }

    pub(super) fn subscribe(&self) -> mpsc::UnboundedReceiver<TermEvent> {
        let (events, receiver) = mpsc::unbounded_channel();
        let mut stream = TermStream { events, announced: None };
        let mut state = lock(&self.state);

        // Remove closed streams now. The next term would remove them too, but may be months away.
        state.streams.retain(|stream| !stream.events.is_closed());

        match &state.leadership {
            Leadership::Leader(term) => {
                let term = term.clone();
                stream.elected(&term);
                state.streams.push(stream);
            }
            Leadership::Candidate => state.streams.push(stream),
            Leadership::Over => {}
        }
        receiver
    }
}

impl Registration for Contender {
    fn used_as(&self) -> NameUsage {
        match &self.finishes {
            HandoverWait::Nothing | HandoverWait::Work => NameUsage::Election,
            HandoverWait::Step(_) => NameUsage::Schedule,
        }
    }

    fn token(&self) -> Option<FencingToken> {
        lock(&self.state).leadership.term().map(Term::token)
    }

    fn is_task(&self) -> bool {
        matches!(self.finishes, HandoverWait::Work)
    }

    fn running_work(&self) -> Option<RunningWork> {
        match &self.finishes {
            HandoverWait::Nothing => None,
            HandoverWait::Work => self.has_term().then_some(RunningWork::Term),
            HandoverWait::Step(finisher) => finisher.is_busy().then_some(RunningWork::Step),
        }
    }

    fn stop_starting(&self) {
        if let Some(finisher) = self.finisher() {
            finisher.stop_starting();
        }
    }

    fn trouble(&self) -> Option<String> {
        self.finisher()?.trouble(self)
    }

    fn has_work_to_finish(&self) -> bool {
        let is_graceful = lock(&self.state).has_graceful_work;
        match self.finisher() {
            Some(finisher) => (is_graceful && finisher.is_busy()) || finisher.delays_stop(&self.shared),
            None => is_graceful,
        }
    }

    fn hand_over(self: Arc<Self>, pause: Pause, waits: bool) -> BoxFuture<'static, ()> {
        if let Some(finisher) = self.finisher().cloned() {
            return finisher.hand_over(self, pause, waits);
        }

        Box::pin(async move {
            if self.shared.is_pause_cancelled(pause) {
                return;
            }
            if self.is_task() && waits {
                self.term_ended().await;
            }

            self.step_down(pause.left(self.shared.clock.now())).await;
        })
    }

    fn resume(&self) {
        if let Some(finisher) = self.finisher() {
            finisher.resume();
        }
        Self::resume(self);
    }

    fn shut_down(&self) -> Option<CancellationToken> {
        self.stop();
        Some(self.over.clone())
    }

    fn abandoned(&self) -> Option<CancellationToken> {
        lock(&self.state).is_abandoned.then(|| self.over.clone())
    }
}

impl fmt::Debug for Contender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Election({} {:?})", self.name, lock(&self.state).leadership)
    }
}

/// Dropped when the last callback of an election has run, or nobody is left to run one: frees the name and
/// ends the election for everybody who waits for that.
#[derive(Debug)]
pub(crate) struct EndGuard {
    contender: Arc<Contender>,
    /// The client is not closed before its last callback has run.
    #[expect(dead_code, reason = "dropping it is what matters")]
    open: Arc<DropGuard>,
}

impl Drop for EndGuard {
    fn drop(&mut self) {
        let contender = &self.contender;
        lock(&contender.shared.names).remove(&contender.name);

        if contender.abandoned().is_some() {
            contender.shared.send(Input::NameFreed(contender.name.clone()));
        }

        contender.set_leadership(Leadership::Over, Vec::clear);
        contender.over.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Simba;

    #[test]
    fn a_stream_that_is_gone_leaves_nothing_behind() {
        let simba = Simba::builder(simba_memory::MemoryBackend::new(|| 0)).build().unwrap();
        let (contender, _end) =
            Contender::new(simba.shared(), LeaseName::new("job").unwrap(), HandoverWait::Nothing).unwrap();
        let kept = contender.subscribe();
        for _ in 0..100 {
            drop(contender.subscribe());
        }
        let last = contender.subscribe();
        assert_eq!(lock(&contender.state).streams.len(), 2);
        drop((kept, last));
    }
}

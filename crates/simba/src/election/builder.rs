//! Starting an election.

use simba_backend::LeaseName;
use simba_core::{Wait, placement::Preference};
use std::{fmt, future::Future, sync::Arc, time::Duration};

use super::{
    contender::Contender,
    finish::{Finisher, Finishes},
    handle::{Election, LeadershipWatch, Terms},
    leader::advertise,
    listener::{Listener, dispatch},
    mailbox::Mailbox,
    reporter::Reporter,
    run::{begin_async, on_task, on_thread},
    runner::{Policy, Runner},
    task::ElectionTask,
    term::Term,
    work::{Flow, Interrupt, OnError, WorkOutput},
};
use crate::{
    blocking::block_on,
    client::Simba,
    driver::{Input, Registration},
    error::{Error, LeadError},
    offer::Offer,
    placement, runtime,
};

/// An election that has not started yet: choose its options, then one way to run it.
#[derive(Debug)]
#[must_use = "an election does nothing until it is started"]
pub struct ElectionBuilder {
    client: Simba,
    name: LeaseName,
    policy: Policy,
    finishes: Finishes,
    options: Options,
}

/// The options that are applied once the election has started.
#[derive(Clone, Copy, Debug, Default)]
struct Options {
    progress_timeout: Option<Duration>,
    priority: Option<u32>,
    preempt_delay: Option<Duration>,
}

impl Simba {
    /// Returns a builder for an election of this name. All nodes that use the same name compete for one
    /// lease.
    ///
    /// # Errors
    /// [`Error::Name`], [`Error::Closed`], [`Error::Forked`].
    pub fn election(&self, name: &str) -> Result<ElectionBuilder, Error> {
        self.shared().check()?;
        Ok(ElectionBuilder::new(self.clone(), LeaseName::new(name)?))
    }
}

impl ElectionBuilder {
    pub(crate) fn new(client: Simba, name: LeaseName) -> Self {
        Self {
            client,
            name,
            policy: Policy::default(),
            finishes: Finishes::Nothing,
            options: Options::default(),
        }
    }

    /// Sets what happens to async work when its term ends. The default is [`Interrupt::Drop`].
    pub const fn interrupt(mut self, interrupt: Interrupt) -> Self {
        self.policy.interrupt = interrupt;
        self
    }

    /// Short for [`interrupt`](Self::interrupt) with [`Interrupt::Graceful`].
    pub const fn graceful(self) -> Self {
        self.interrupt(Interrupt::Graceful)
    }

    /// Sets what happens when work fails or panics. The default is [`OnError::StepDown`].
    pub const fn on_error(mut self, on_error: OnError) -> Self {
        self.policy.on_error = on_error;
        self
    }

    /// Makes this node step down if the work does not call [`Term::progress`] at least this often, counted
    /// from the start of the term. By default a leader keeps its lease as long as its process is alive, even
    /// if its work hangs.
    ///
    /// The handover is the usual one: the term ends, and the lease is released when the work has returned,
    /// but not later than the deadline. [`Event::Stalled`](crate::Event::Stalled) reports it. The node
    /// competes again two renew intervals after that deadline, and not before the work has returned. Simba
    /// cannot kill a thread: if blocking work may hang forever, exit the process on that event.
    pub const fn progress_timeout(mut self, timeout: Duration) -> Self {
        self.options.progress_timeout = Some(timeout);
        self
    }

    /// Gives this node a priority. While it leads, it [steps down](Election::step_down) for a candidate with
    /// a higher one, after that candidate's [`preempt_delay`](Self::preempt_delay). So set one on every node:
    /// a leader without a priority never hands over.
    ///
    /// A free lease still goes to any candidate, so a failover takes no longer. The election keeps its client
    /// open until it stops. A priority has no effect on work that [ends by itself](Self::ends_by_itself).
    pub const fn priority(mut self, priority: u32) -> Self {
        self.options.priority = Some(priority);
        self
    }

    /// Sets how long this node must have competed before a leader hands over to it. The default is 60
    /// seconds. The delay starts again after a lost session, a drain or any other step-down.
    pub const fn preempt_delay(mut self, delay: Duration) -> Self {
        self.options.preempt_delay = Some(delay);
        self
    }

    /// Declares that the work runs to completion, as a one-off task does. A
    /// [drain](crate::Builder::drainable) then waits for that instead of revoking the term.
    pub fn ends_by_itself(mut self) -> Self {
        self.finishes = Finishes::Work;
        self
    }

    /// Lets this decide when a stop, a step-down or a drain ends the term.
    pub(crate) fn finisher(mut self, finisher: Arc<dyn Finisher>) -> Self {
        self.finishes = Finishes::Step(finisher);
        self
    }

    /// Starts the election without running any work. It stops when you drop the last handle, stream and watch
    /// of it.
    ///
    /// # Errors
    /// [`Error::AlreadyStarted`], [`Error::Closed`], [`Error::Forked`].
    pub fn start(self) -> Result<Election, Error> {
        self.start_with(Wait::Standby)
    }

    /// Like [`start`](Self::start), for a caller that stops the election at its first
    /// [`Event::Refused`](crate::Event::Refused). It joins no queue, and a dead waiter does not cause that
    /// refusal. On a store without a clock, ask [`Expiry::awaits`](crate::backend::Expiry::awaits) whether a
    /// refusal is final.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn start_once(self) -> Result<Election, Error> {
        self.start_with(Wait::Once)
    }

    fn start_with(self, wait: Wait) -> Result<Election, Error> {
        placement::check_store(&self.client, self.options.priority.is_some())?;
        let contender = Reporter::start(self.client.shared(), self.name, None, self.finishes, wait)?;
        apply_options(&self.client, &contender, self.options);
        Ok(Election::new(contender, self.client, true))
    }

    /// Starts the election as [`start`](Self::start) does, and returns its terms as a stream. No term is
    /// skipped.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    #[deprecated(since = "0.1.9", note = "use `start()?.terms()`")]
    pub fn terms(self) -> Result<Terms, Error> {
        Ok(self.start()?.terms())
    }

    /// Starts the election as [`start`](Self::start) does, and returns a watch for changes of the leadership.
    ///
    /// # Errors
    /// As for [`start`](Self::start).
    #[deprecated(since = "0.1.9", note = "use `start()?.watch()`")]
    pub fn watch(self) -> Result<LeadershipWatch, Error> {
        Ok(self.start()?.watch())
    }

    /// Starts the election and calls a listener for each term, on the caller's runtime or the client's
    /// [executor](crate::Builder::executor).
    ///
    /// The election continues when you drop the handle, and keeps the client open. To stop it, call
    /// [`Election::stop`] or [close](Simba::close) the client.
    ///
    /// # Errors
    /// As for [`start`](Self::start), and [`Error::NoRuntime`].
    pub fn listen(self, listener: impl Listener) -> Result<Election, Error> {
        let executor = self.client.executor("listen")?;
        let offer = Offer::new(executor, self.client.shared(), &self.name).of_callbacks();

        self.run_in_background(|mailbox, _| {
            offer.spawn(ElectionTask::new(mailbox, |mailbox| dispatch(listener, mailbox)));
            Ok(())
        })
    }

    /// Leads within the caller's future: runs `work` while this node leads. So the work may borrow, and need
    /// not be `Send`.
    ///
    /// Simba calls the work again for each term until it returns [`Flow::Stop`]. Then `lead` releases the
    /// lease and returns the value. If the term ends first, Simba ignores what the work returns and calls it
    /// again in the next term. After an error the [policy](Self::on_error) decides. A panic unwinds to the
    /// caller, after the lease has been released.
    ///
    /// ```
    /// use simba::{Flow, LeadError, Simba, memory::MemoryBackend};
    /// use simba::clock::{BootClock, Clock};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = Simba::builder(MemoryBackend::new(|| BootClock.now().as_nanos())).build()?;
    /// let greeting = String::from("led with token");
    /// let greeting = &greeting;
    /// let said: Result<_, LeadError<std::io::Error>> = simba
    ///     .election("report")?
    ///     .lead(|term| async move { Ok(Flow::Stop(format!("{greeting} {}", term.token()))) })
    ///     .await;
    /// assert_eq!(said?, "led with token 1");
    /// # simba.close().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`LeadError::Simba`] if the election could not start or the client closed. [`LeadError::Work`] if the
    /// work failed and the policy is [`OnError::Stop`].
    ///
    /// # Cancel safety
    /// Dropping the future drops the work and stops the election. The client releases the lease in the
    /// background. The next `lead` or lock of the same name waits for that, so you can call it in a `select!`
    /// loop.
    pub async fn lead<T, E, F, Fut>(self, mut work: F) -> Result<T, LeadError<E>>
    where
        F: FnMut(Term) -> Fut,
        Fut: Future<Output = Result<Flow<T>, E>>,
        E: fmt::Display,
    {
        placement::check_store(&self.client, self.options.priority.is_some())?;
        self.client.shared().check()?;
        if let Some(over) = self.client.shared().abandoned(&self.name) {
            over.cancelled().await;
        }

        let mailbox = Mailbox::start(&self.client, self.name, self.finishes)?;
        apply_options(&self.client, mailbox.contender(), self.options);

        let client = self.client.shared().id;
        let work = |term, guard| Box::pin(begin_async(client, term, guard, &mut work));
        Runner::new(mailbox, work, Policy { rethrows: true, ..self.policy }).run().await.into_result()
    }

    /// Runs `work` while this node leads. It is [`run_while_leader`](Self::run_while_leader) without state.
    ///
    /// ```
    /// use simba::{Simba, Term};
    ///
    /// async fn send_reminders(term: Term) {
    ///     println!("sending with token {}", term.token());
    /// }
    ///
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = Simba::connect("memory:").await?;
    /// let reminders = simba.election("reminders")?.run_fn(send_reminders)?;
    /// reminders.ended().await;
    /// # simba.close().await;
    /// # Ok::<(), simba::Error>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As for [`run_while_leader`](Self::run_while_leader).
    pub fn run_fn<F, Fut>(self, work: F) -> Result<Election, Error>
    where
        F: Fn(Term) -> Fut + Send + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        self.run_while_leader((), move |term, ()| work(term))
    }

    /// Runs blocking `work` while this node leads. It is
    /// [`run_while_leader_blocking`](Self::run_while_leader_blocking) without state.
    ///
    /// # Errors
    /// As for [`run_while_leader_blocking`](Self::run_while_leader_blocking).
    pub fn run_blocking_fn<F, R>(self, work: F) -> Result<Election, Error>
    where
        F: Fn(Term) -> R + Send + Sync + 'static,
        R: WorkOutput,
    {
        self.run_while_leader_blocking((), move |term, ()| work(term))
    }

    /// Runs `work` while this node leads, with a clone of `state` for each term: on the caller's runtime, or
    /// on the client's [executor](crate::Builder::executor).
    ///
    /// The election stops when the work returns; see [`WorkOutput`] for other return values. If the term ends
    /// first, Simba ignores what the work returns and runs it again in the next term. After an error or a
    /// panic the [policy](Self::on_error) decides.
    ///
    /// The election continues when you drop the handle, and keeps the client open; see
    /// [`Election::abort_on_drop`].
    ///
    /// # Errors
    /// As for [`start`](Self::start), and [`Error::NoRuntime`].
    #[doc(alias = "run")]
    pub fn run_while_leader<S, F, Fut>(self, state: S, work: F) -> Result<Election, Error>
    where
        S: Clone + Send + 'static,
        F: Fn(Term, S) -> Fut + Send + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        let executor = self.client.executor("run_while_leader (or the run of a schedule or a group)")?;
        let offer = Offer::new(executor, self.client.shared(), &self.name);
        let policy = self.policy_for::<Fut::Output>();

        self.run_in_background(|mailbox, client| {
            let work = on_task(client, move |term| work(term, state.clone()));
            let run = move |mailbox| async move { drop(Runner::new(mailbox, work, policy).run().await) };
            offer.spawn(ElectionTask::new(mailbox, run));
            Ok(())
        })
    }

    /// Like [`run_while_leader`](Self::run_while_leader), for work that blocks. Each run has a dedicated
    /// thread, and the caller needs no runtime.
    ///
    /// Simba cannot interrupt the work: check [`Term::is_valid`] or [`Term::ensure_valid`] before each step,
    /// and sleep with [`Term::sleep_blocking`]. The client releases the lease only after the work has
    /// returned, but not later than the deadline. An election never runs the work twice at a time. But work
    /// that ignores the end of its term may still run after a stop has completed.
    ///
    /// # Errors
    /// As for [`start`](Self::start), and [`Error::System`] if the system refuses a thread.
    pub fn run_while_leader_blocking<S, F, R>(self, state: S, work: F) -> Result<Election, Error>
    where
        S: Clone + Send + 'static,
        F: Fn(Term, S) -> R + Send + Sync + 'static,
        R: WorkOutput,
    {
        let policy = Policy { interrupt: Interrupt::Cooperative, ..self.policy_for::<R>() };
        let thread = format!("simba:{}", self.name);

        self.run_in_background(|mailbox, client| {
            let runner = Runner::new(mailbox, on_thread(client, state, work), policy);
            runtime::spawn(&thread, move || drop(block_on(runner.run())))
        })
    }

    fn policy_for<R: WorkOutput>(&self) -> Policy {
        let may_give_up = !R::is_flow() && !matches!(self.finishes, Finishes::Work);
        Policy { may_give_up, ..self.policy }
    }

    /// Starts the election, and lets `run` read its mailbox somewhere. `run` gets the client's id too.
    fn run_in_background(
        self,
        run: impl FnOnce(Mailbox, u64) -> Result<(), Error>,
    ) -> Result<Election, Error> {
        placement::check_store(&self.client, self.options.priority.is_some())?;
        let mailbox = Mailbox::start(&self.client, self.name, self.finishes)?;
        apply_options(&self.client, mailbox.contender(), self.options);

        let contender = Arc::clone(mailbox.contender());
        run(mailbox, self.client.shared().id)?;
        Ok(Election::new(contender, self.client, false))
    }
}

/// Applies the options of a started election, and publishes the client's address for its terms.
fn apply_options(client: &Simba, contender: &Arc<Contender>, options: Options) {
    if options.priority.is_some() && !contender.is_task() {
        let preference = Preference::new(options.priority, false, options.preempt_delay);
        placement::set_preference(client, contender, preference);
    }

    if let Some(timeout) = options.progress_timeout {
        client.shared().send(Input::ProgressTimeout(Arc::clone(&contender.id), timeout));
    }

    // Records are never deleted, and a keyed lock must leave nothing behind.
    if let Some(address) = client.address().filter(|_| contender.name.key().is_none()) {
        let task = advertise(client.clone(), Arc::clone(contender), address);
        let task = contender.over.clone().run_until_cancelled_owned(task);
        client.shared().spawn(async { task.await.unwrap_or_default() });
    }
}

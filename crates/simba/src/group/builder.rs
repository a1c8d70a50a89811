//! Joining a group.

use simba_backend::LeaseName;
use simba_core::group::{MOST_PARTITIONS, NameTooLong, partition_name, record_name};
use std::{
    future::Future,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    absence::{Failures, RecordedRun},
    assignment::{Assignment, GroupTask, Partition},
    gate::Gate,
    member::{Member, MemberSettings, Start},
    membership::Membership,
    stalls::Stalls,
};
use crate::{
    client::{
        Simba,
        offer::{Idle, TaskSpawner},
    },
    driver::Shared,
    election::{Flow, Interrupt, OnError, Term, WorkOutput},
    error::Error,
    lock::LockError,
    metadata::count,
    runtime::wait::lock,
};

/// Work that is split into partitions, which Simba spreads evenly over all nodes that join the group.
///
/// Get one with [`Simba::group`], set its options, and join it with [`run_fn`](Self::run_fn) or
/// [`run`](Self::run). The [module's page](crate::group) says when partitions move.
///
/// # Examples
/// ```
/// use simba::{Simba, group::Partition};
///
/// async fn bill(partition: Partition) {
///     for customer in ["ada", "bob"] {
///         if partition.holds(customer.as_bytes()) {
///             println!("billing {customer} with token {}", partition.token());
///         }
///     }
///     partition.term().revoked().await;
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let simba = Simba::connect("memory:").await?;
/// let mut billing = simba.group("billing", 4)?.run_fn(bill)?;
///
/// // The only member gets all partitions.
/// while billing.assignment().owned.len() < 4 {
///     billing.changed().await;
/// }
/// assert_eq!(billing.assignment().members, 1);
/// billing.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a group is not joined until its work is given"]
pub struct Group {
    client: Simba,
    name: LeaseName,
    partitions: u32,
    grace: Duration,
    moves: usize,
    interrupt: Interrupt,
    on_error: OnError,
    progress_timeout: Option<Duration>,
}

/// What the partitions of a member share.
type Context<S, F> = (S, F, Gate, Option<Stalls>, Arc<Mutex<Failures>>);

impl Simba {
    /// Returns a group with this number of partitions, from 1 to [`MOST_PARTITIONS`]. Its name must differ
    /// from those of elections, locks and schedules.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// let mut billing = simba.group("billing", 4)?.run_fn(async |partition| {
    ///     partition.term().revoked().await; // work here until the partition moves
    /// })?;
    ///
    /// while billing.assignment().owned.len() < 4 {
    ///     billing.changed().await;
    /// }
    /// assert_eq!(billing.assignment().owned, [0, 1, 2, 3]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Name`]. [`Error::GroupName`] if the names of the group's leases would be too long.
    /// [`Error::Partitions`]. [`Error::Closed`], [`Error::Forked`].
    pub fn group(&self, name: &str, partitions: u32) -> Result<Group, Error> {
        self.shared().check()?;
        if partitions == 0 || partitions > MOST_PARTITIONS {
            return Err(Error::Partitions { given: partitions, most: MOST_PARTITIONS });
        }
        let lease = LeaseName::new(name)?;
        NameTooLong::check(name, partitions)?;
        Ok(Group {
            client: self.clone(),
            name: lease,
            partitions,
            grace: Duration::ZERO,
            moves: usize::try_from(partitions / 16).unwrap_or(usize::MAX).max(4),
            interrupt: Interrupt::default(),
            on_error: OnError::default(),
            progress_timeout: None,
        })
    }
}

impl Group {
    /// Joins the group, and runs `work` for each partition that this member owns. It is [`run`](Self::run)
    /// without state.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// let mut billing = simba.group("billing", 2)?.run_fn(async |partition| {
    ///     println!("billing partition {}", partition.index());
    ///     partition.term().revoked().await;
    /// })?;
    ///
    /// while billing.assignment().owned.len() < 2 {
    ///     billing.changed().await;
    /// }
    /// assert_eq!(billing.assignment().owned, [0, 1]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`run`](Self::run).
    pub fn run_fn<F, Fut>(self, work: F) -> Result<GroupTask, Error>
    where
        F: Fn(Partition) -> Fut + Send + Sync + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        self.run((), move |partition, ()| work(partition))
    }

    /// Joins the group. It runs `work` on the caller's runtime or the client's
    /// [executor](crate::Builder::executor), for each partition that this member owns, with a clone of
    /// `state`. Work that returns runs again after a renew interval.
    ///
    /// The member stays in the group when you drop the handle, and keeps the client open. To leave, call
    /// [`GroupTask::stop`] or [close](Simba::close) the client.
    ///
    /// A group has no blocking variant, so run blocking steps with [`Term::spawn_blocking`]. Simba cannot
    /// interrupt work that blocks its thread. After a loss, that partition stalls until the old work returns,
    /// and Simba emits [`Event::GroupHeldUp`](crate::Event::GroupHeldUp).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// let (sender, mut started) = tokio::sync::mpsc::unbounded_channel();
    /// let billing = simba.group("billing", 4)?.run(sender, async |partition, sender| {
    ///     sender.send(partition.index()).ok();
    ///     partition.term().revoked().await;
    /// })?;
    ///
    /// assert!(started.recv().await.unwrap() < 4);
    /// billing.stop().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::AlreadyStarted`] if this client is a member already. [`Error::Closed`], [`Error::Forked`],
    /// [`Error::NoRuntime`].
    pub fn run<S, F, Fut>(self, state: S, work: F) -> Result<GroupTask, Error>
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(Partition, S) -> Fut + Send + Sync + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        let executor = self.client.executor("Group::run")?;
        let shared = Arc::clone(self.client.shared());
        shared.check()?;
        let id = shared.id;
        // It holds nothing yet.
        let membership = Arc::new(Membership {
            partitions: self.partitions,
            is_out: watch::Sender::new(true),
            stop: CancellationToken::new(),
            left: CancellationToken::new(),
        });
        shared.register(&self.name, Arc::<Membership>::clone(&membership))?;
        let Self { partitions, interrupt, on_error, progress_timeout, .. } = self;
        let renew = self.client.timing().renew();
        let on_error = match on_error {
            OnError::Stop => OnError::StepDown,
            other => other,
        };

        let gate = Gate::default();
        let stalls = progress_timeout.map(Stalls::new);
        let failures = Arc::<Mutex<Failures>>::default();
        let context = Arc::new((state, work, gate.clone(), stalls.clone(), Arc::clone(&failures)));
        let run = move |index, term: Term, context: Arc<Context<S, F>>| async move {
            let (state, work, gate, stalls, failures) = &*context;
            if !gate.reaches(&term).await {
                return Ok(Flow::StepDown(renew));
            }

            let _run = stalls.as_ref().map(|stalls| stalls.begin(index, &term));
            let mut run = RecordedRun::begin(failures, index, &term);
            // Cloned here, where a panic is one of this partition's work.
            let result = work(Partition { index, of: partitions, term }, state.clone()).await.into_flow();
            run.has_succeeded = result.is_ok();

            match result {
                Ok(Flow::Stop(())) => Ok(Flow::StepDown(renew)),
                other => other,
            }
        };

        let client = self.client.clone();
        let group = self.name.clone();
        let start: Start = Box::new(move |index| {
            let mut election = client.election(&partition_name(group.as_str(), index))?;
            if let Some(timeout) = progress_timeout {
                election = election.progress_timeout(timeout);
            }
            let election = election.for_partition().interrupt(interrupt).on_error(on_error);
            election.run_while_leader(Arc::clone(&context), move |term, context| run(index, term, context))
        });

        let (assignment, told) = watch::channel(Assignment::default());
        let stop = membership.stop.clone();
        let left = membership.left.clone();
        let offer = TaskSpawner::new(executor, &shared, &self.name);
        let joined = Joined { shared, name: self.name.clone(), _left: left.clone().drop_guard() };

        let Self { client, name: group, grace, moves, .. } = self;
        let settings = MemberSettings { client, group, partitions, grace, moves };
        let member = Member::new(settings, start, gate, stalls, failures, assignment, membership);
        let task = Box::pin(async move {
            member.run().await;
            drop(joined);
        });

        offer.spawn(Box::new(Idle { task, stopped: stop.clone() }));
        Ok(GroupTask { assignment: told, stop, left, client: id })
    }

    /// Short for [`interrupt`](Self::interrupt) with [`Interrupt::Graceful`].
    pub const fn graceful(self) -> Self {
        self.interrupt(Interrupt::Graceful)
    }

    /// Sets what happens to the work of a partition when its term ends. The default is [`Interrupt::Drop`].
    pub const fn interrupt(mut self, interrupt: Interrupt) -> Self {
        self.interrupt = interrupt;
        self
    }

    /// Sets what happens when the work of a partition fails or panics. The default is [`OnError::StepDown`].
    ///
    /// [`OnError::Stop`] does the same here: the other members leave the partition to this one, so it must
    /// run it again.
    pub const fn on_error(mut self, on_error: OnError) -> Self {
        self.on_error = on_error;
        self
    }

    /// Revokes the term of a partition whose work does not call [`Term::progress`] at least this often, and
    /// restarts it after a cooldown; see
    /// [`ElectionBuilder::progress_timeout`](crate::ElectionBuilder::progress_timeout).
    ///
    /// The member leaves the group for four lease durations if a partition stalls twice in a row, if all its
    /// partitions have stalled, or if stalled work does not return. It stays out until that work has
    /// returned. The last member never leaves.
    pub const fn progress_timeout(mut self, timeout: Duration) -> Self {
        self.progress_timeout = Some(timeout);
        self
    }

    /// Reserves the partitions of an absent member for this time, in case it returns. The default is zero.
    ///
    /// **Nobody works on a reserved partition,** even after a clean stop. Set this only if moving a partition
    /// costs more than that delay, for example because of a large local cache. It is unrelated to
    /// [`Simba::set_grace`], which lets running jobs finish, and to [`graceful`](Self::graceful).
    ///
    /// A returning member is recognised by its node's label, so give each node a label that survives a
    /// restart. If several processes share a label, the reservation does not apply to one of them while
    /// another is present.
    pub const fn grace(mut self, grace: Duration) -> Self {
        self.grace = grace;
        self
    }

    /// Sets how many partitions this member hands over at a time, at least one. The default is a sixteenth of
    /// all, and at least 4.
    pub const fn moves_at_once(mut self, moves: usize) -> Self {
        self.moves = if moves == 0 { 1 } else { moves };
        self
    }

    /// Changes the group's number of partitions to that of this `Group`, even while members are running.
    /// Returns the old number, or `None` if the group is new. It does not join the group.
    ///
    /// Members with a different number stop the work of their partitions within a renew interval, and leave.
    /// Then they wait ([`Assignment::waits_for`]) until you stop them or resize back. Members with the new
    /// number start when the last of the others has left.
    ///
    /// A key is processed under only one partition count at a time. Afterwards it may belong to another
    /// partition, whose token is above every token from before the resize. On a custom store that cannot
    /// [raise tokens](crate::backend::Profile::raises_tokens) it may be lower, and the members log a warning.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// assert_eq!(simba.group("billing", 16)?.resize().await?, None);
    /// assert_eq!(simba.group("billing", 32)?.resize().await?, Some(16));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`LockError::TimedOut`] if the lease of the record, `GROUP.m:`, is held for longer than a lease
    /// duration. [`LockError::Lost`], after which the number may or may not have changed.
    /// [`LockError::Simba`].
    ///
    /// # Cancel safety
    /// If you drop the future, the number may or may not have changed. You can safely repeat the call.
    ///
    /// ```
    /// use simba::Simba;
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
    /// let simba = Simba::connect("memory:").await?;
    /// assert_eq!(simba.group("billing", 64)?.resize().await?, None);
    /// assert_eq!(simba.group("billing", 128)?.resize().await?, Some(64));
    /// # simba.close().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub async fn resize(&self) -> Result<Option<u32>, LockError> {
        count::resize(&self.client, &record_name(self.name.as_str()), self.partitions).await
    }
}

/// Dropped when the member has left, or the runtime that it ran on is gone: frees the name, then ends every
/// wait for that.
struct Joined {
    shared: Arc<Shared>,
    name: LeaseName,
    _left: DropGuard,
}

impl Drop for Joined {
    fn drop(&mut self) {
        lock(&self.shared.names).remove(&self.name);
    }
}

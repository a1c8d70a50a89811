//! What handovers and metrics know of a lease name that a client uses.

use simba_backend::{BoxFuture, FencingToken, LeaseName};
use simba_core::{Instant, group::slot_of};
use std::{
    any::Any,
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio_util::sync::CancellationToken;

use super::lock_mailbox::LockKind;

/// The names of elections, schedules and groups, each with its registration.
pub(crate) type Names = HashMap<LeaseName, Weak<dyn Registration>>;

/// Work that ends by itself, so that a handover can wait for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunningWork {
    /// One step of longer work. The handover follows it.
    Step,
    /// All work of the term: that of a lock, or a command that runs once.
    Term,
}

/// How long a client stops competing after a handover.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pause {
    /// From the handover on.
    For(Duration),
    /// To the end of a drain, which work that is waited for may outlast.
    Until(Instant),
}

impl Pause {
    pub(crate) fn left(self, now: Instant) -> Duration {
        match self {
            Self::For(long) => long,
            Self::Until(end) => end.saturating_since(now),
        }
    }
}

/// What a name is used for.
#[derive(Clone, Debug)]
pub(crate) enum NameUsage {
    /// An election, also that of a partition.
    Election,
    Schedule,
    Lock,
    /// A lease that shows something, and under which nobody works.
    Note,
    Group {
        partitions: u32,
    },
}

impl NameUsage {
    pub(super) fn of_lock(name: &LeaseName, kind: LockKind) -> Self {
        // Only a name with a colon can be the slot of a group's member, and few have any.
        let is_slot = || name.as_str().contains(':') && !name.is_keyed() && slot_of(name.as_str()).is_some();
        match kind {
            LockKind::Preemptible => Self::Election,
            LockKind::Task if !is_slot() => Self::Lock,
            LockKind::Task | LockKind::Note => Self::Note,
        }
    }
}

/// An election, a lock, a schedule, or the membership in a group.
pub(crate) trait Registration: Any + Send + Sync {
    /// What its name is used for.
    fn used_as(&self) -> NameUsage;

    /// Whether this is a group, to which all names belong that begin with its own and a dot.
    fn is_group(&self) -> bool {
        matches!(self.used_as(), NameUsage::Group { .. })
    }

    /// The token of its term, while that is valid.
    fn token(&self) -> Option<FencingToken>;

    /// Whether it is held for one task, as a lock is.
    fn is_task(&self) -> bool;

    /// The work that a handover would wait for.
    fn running_work(&self) -> Option<RunningWork>;

    /// If its work consists of steps, it begins no further one.
    fn stop_starting(&self) {}

    /// Whether work is in progress that may finish after a stop.
    fn has_work_to_finish(&self) -> bool {
        false
    }

    /// Why it cannot do its work, although the client may have a session.
    fn trouble(&self) -> Option<String> {
        None
    }

    /// Gives up what it holds, and takes nothing during the pause. If it `waits`, work that ends by itself
    /// comes to its end first.
    fn hand_over(self: Arc<Self>, pause: Pause, waits: bool) -> BoxFuture<'static, ()>;

    /// Competes again, also if it has not handed over yet.
    fn resume(&self);

    /// Stops it for good, unless it is a lock. The result is cancelled when it has ended.
    fn shut_down(&self) -> Option<CancellationToken>;

    /// If it is stopping because its future was dropped: a token that is cancelled when its name is free.
    fn abandoned(&self) -> Option<CancellationToken> {
        None
    }
}

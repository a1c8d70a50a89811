//! A function with its attribute.

use std::{fmt, future::Future};

use crate::{
    election::{Election, WorkOutput},
    error::Error,
    group::{Group, GroupTask, Partition},
    schedule::{Schedule, Tick},
};

/// The settings of an attribute: keys and values.
pub(super) type Attribute = &'static [(&'static str, &'static str)];

/// A function with its settings. The attributes `scheduled` and `partitioned` (feature `macros`) make one, or
/// you can make it yourself.
pub struct Job<S> {
    pub(super) name: &'static str,
    pub(super) attribute: Attribute,
    pub(super) start: Start<S>,
}

pub(super) enum Start<S> {
    Schedule(Box<dyn FnOnce(Schedule, S) -> Result<Election, Error> + Send>),
    Group(Box<dyn FnOnce(Group, S) -> Result<GroupTask, Error> + Send>),
}

/// Connects the name of a function to its job. The attributes implement it for [`jobs!`](macro@crate::jobs).
pub trait Source<S> {
    /// Returns the job.
    fn job() -> Job<S>;
}

impl<S: Clone + Send + Sync + 'static> Job<S> {
    /// Returns a job with async work on a schedule. `attribute` has the keys of [the
    /// table](super#settings-of-a-scheduled-job), without `lease`.
    ///
    /// ```
    /// use simba::jobs::Job;
    ///
    /// let job: Job<()> =
    ///     Job::scheduled("clean-up", &[("every", "5m")], |tick, ()| async move { drop(tick) });
    /// assert_eq!(job.name(), "clean-up");
    /// ```
    pub fn scheduled<F, Fut>(name: &'static str, attribute: Attribute, work: F) -> Self
    where
        F: Fn(Tick, S) -> Fut + Send + Sync + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        let start = |schedule: Schedule, state| schedule.run(state, work);
        Self { name, attribute, start: Start::Schedule(Box::new(start)) }
    }

    /// Like [`scheduled`](Self::scheduled), for work that blocks.
    pub fn scheduled_blocking<F, R>(name: &'static str, attribute: Attribute, work: F) -> Self
    where
        F: Fn(Tick, S) -> R + Send + Sync + 'static,
        R: WorkOutput,
    {
        let start = |schedule: Schedule, state| schedule.run_blocking(state, work);
        Self { name, attribute, start: Start::Schedule(Box::new(start)) }
    }

    /// Returns a job with work for each partition of a group. `attribute` has the keys of
    /// [the table](super#settings-of-a-partitioned-job), without `group`.
    pub fn partitioned<F, Fut>(name: &'static str, attribute: Attribute, work: F) -> Self
    where
        F: Fn(Partition, S) -> Fut + Send + Sync + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        Self { name, attribute, start: Start::Group(Box::new(|group, state| group.run(state, work))) }
    }
}

impl<S> Job<S> {
    /// Returns the name of its lease or group.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.name
    }
}

impl<S> fmt::Debug for Job<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Job({:?}, {:?})", self.name, self.attribute)
    }
}

/// Returns the jobs of these functions, for [`Simba::register`](crate::Simba::register).
///
/// ```
/// # #[cfg(feature = "macros")] {
/// use simba::schedule::Tick;
///
/// #[simba::scheduled(lease = "digest", delay = "10s")]
/// fn digest(_: Tick) {}
///
/// let jobs: [simba::jobs::Job<()>; 1] = simba::jobs![digest];
/// assert_eq!(jobs[0].name(), "digest");
/// # }
/// ```
#[macro_export]
macro_rules! jobs {
    ($($job:ty),* $(,)?) => {
        [$(<$job as $crate::jobs::Source<_>>::job()),*]
    };
}

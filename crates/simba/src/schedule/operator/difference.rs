//! How a definition differs from the settings that the last leader has recorded.

use std::time::Duration;

use simba_backend::Exactly;
use simba_core::job::Plan;
use simba_parse::When;

/// A setting that a definition would change, as a [`Preview`](crate::schedule::Preview) lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    /// `schedule`, or the name of an option, such as `missed`.
    pub setting: &'static str,
    /// The last leader's value. `None` if it was not set.
    pub from: Option<String>,
    /// The new value.
    pub to: Option<String>,
}

impl Difference {
    pub(super) fn list(old: &Plan<When>, new: &Plan<When>) -> Vec<Self> {
        let pairs = settings(old).into_iter().zip(settings(new));
        let all = pairs.map(|((setting, from), (_, to))| Self { setting, from, to });
        all.filter(|difference| difference.from != difference.to).collect()
    }
}

/// The settings that every release has recorded, so that a job that is not converted yet has them too.
fn settings(Plan { when, options }: &Plan<When>) -> [(&'static str, Option<String>); 9] {
    // The store keeps whole milliseconds.
    let time =
        |duration: Duration| Exactly(Duration::from_millis(crate::clock::millis(duration))).to_string();
    let restart_limit = options.max_restarts.filter(|limit| *limit < u32::MAX);
    let restarts = options.max_restarts.is_some() && when.delay().is_none();

    [
        ("schedule", Some(when.to_string())),
        ("spread", Some(options.spread).filter(|spread| !spread.is_zero()).map(time)),
        ("initial_delay", options.initial_delay.map(time)),
        ("timeout", options.timeout.map(time)),
        ("max_restarts", restart_limit.map(|limit| limit.to_string())),
        ("latest_only", Some(options.latest_only.to_string())),
        ("missed", Some(options.missed.as_text())),
        ("at_least_once", Some(restarts.to_string())),
        ("overdue_after", options.overdue_after.map(time)),
    ]
}

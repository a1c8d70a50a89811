//! The times of a span in the archive: consecutive failures, or skipped times.
//!
//! A span has every time of one calendar between its ends. They are known while the history remembers its
//! expression. After that, the list of owed times says that it is cut.

use super::History;
use crate::schedule::{
    calendar::{Calendar, Span, has_time},
    run::Run,
};

impl History {
    /// The calendar that has the times of a span. An edit may keep their ends and their number, so failures
    /// from before the plan prefer a `former` one.
    pub(in crate::schedule) fn calendar_of<'a, C: Calendar>(
        &self,
        run: &Run,
        current: &'a C,
        former: &'a [C],
    ) -> Option<&'a C> {
        let span = Span { first: run.scheduled, last: run.last_time(), count: run.missed };
        let has_them = |calendar: &&C| {
            has_time(*calendar, span.first) && Span::of(*calendar, span.first, span.last) == Some(span)
        };

        let is_former = run.has_failed() && self.plan.as_ref().is_some_and(|plan| span.first < plan.since);
        former.iter().filter(|_| is_former).chain([current]).chain(former).find(has_them)
    }
}

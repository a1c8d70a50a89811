//! Brings a history that an earlier release has stored into today's form.

use core::mem::take;

use super::History;
use crate::schedule::{
    archive::Archive,
    calendar::{Calendar, Span, just_before, times_from},
    run::Run,
};

/// How many owed entries version 0.1.5 kept. It did not record whether it had dropped any from a full list.
const UNPAID: usize = 10;

impl History {
    /// Call this on each history that was read. `parse` returns the calendar of an expression.
    #[doc(hidden)]
    pub fn upgrade<C: Calendar>(&mut self, parse: impl FnOnce(&str) -> Option<C>) {
        // Version 0.1.5 had a short list instead of the archive.
        let unpaid = take(&mut self.unpaid);
        if self.archive.is_none() {
            let cut_until = unpaid.get(UNPAID - 1).and_then(|oldest| just_before(oldest.scheduled));
            self.set_archive(Archive::of(&unpaid, cut_until));
        }

        // Version 0.1.4 only counted skipped times. The plan's calendar cannot tell where those of earlier
        // expressions end.
        let Some(plan) = &self.plan else { return };
        let lacks_end = |run: &Run| {
            run.missed > 1
                && run.until.is_none()
                && Some(run.scheduled) > plan.installed.max(Some(plan.since))
        };
        if self.runs.iter().any(lacks_end)
            && let Some(calendar) = parse(&plan.pattern)
        {
            for run in self.runs.iter_mut().filter(|run| lacks_end(run)) {
                let count = run.missed.min(Span::COUNTED) as usize;
                run.until = times_from(&calendar, run.scheduled).take(count).last();
            }
        }
    }
}

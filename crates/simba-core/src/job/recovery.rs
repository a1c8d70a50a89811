//! How a leader continues when the store has lost writes, or the record is unreadable.

use simba_backend::PlannedInstant;

use super::{AttemptId, Job, Reason, Run, Span, Term};
use crate::schedule::{Expression, TOLERATED_SKEW};

const DAMAGED: &str = "the job's record was unreadable and was replaced, so its pause and its list of owed runs \
                       may be lost; check which runs still need their work";

impl<E: Expression> Job<E> {
    /// Takes this copy, which a node had before the store lost writes, in place of the `stored` record. So no
    /// run repeats that the node knows of. `None` if another leader has got further since.
    #[must_use]
    pub fn restored(&self, stored: Option<&Self>, now: PlannedInstant) -> Option<Self> {
        // A copy from a clock that was far ahead would hold up every run.
        if self.floor.saturating_since(now) > TOLERATED_SKEW {
            return None;
        }

        let mut job = self.clone();
        let Some(stored) = stored else { return Some(job) };
        if stored.floor > job.floor || stored.is_converting || stored.retired > job.retired {
            return None;
        }

        // Operators may have acted since the loss.
        let changed_at = |job: &Self| job.pause.as_ref().map(|pause| pause.resumed.unwrap_or(pause.since));
        if changed_at(stored) > changed_at(&job) {
            job.pause.clone_from(&stored.pause);
            job.skip_until = job.skip_until.max(stored.skip_until);
        }
        job.marked.extend(stored.marked.iter().cloned());
        job.token = job.token.max(stored.token);
        Some(job)
    }

    /// The record that replaces an unreadable one. Its list of owed runs is cut, and it alerts. `own` is what
    /// this term has last seen of it. Without that, no earlier time starts, because it may have run.
    #[must_use]
    pub fn after_damage(own: Option<&Self>, now: PlannedInstant, term: &Term<E>) -> Self {
        let begun = || Self { cursor: now, floor: now, ..Self::begin(None, now, term) };
        let mut job = own.filter(|job| job.token == term.token).cloned().unwrap_or_else(begun);
        job.cut = job.cut.max(Some(now));
        job.replaced = Some(now);

        let mut unknown = Run::new(Span::single(job.cursor, &job.plan.when), AttemptId(0), term, now);
        unknown.is_uncertain = true;
        unknown.report.error = Some(DAMAGED.into());

        job.outbox.add_routes(&term.routes);
        job.alert_failure(now, &unknown, Reason::Interrupted);
        job.health.note_failure(now, &unknown);
        job.health.failed = job.health.failed.max(Some(job.cursor));
        job
    }
}

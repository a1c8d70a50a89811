//! Until when a run may be retried, and how long its retries keep later runs waiting.

use simba::schedule::Missed;

use super::{evidence::Attempt, timeline::Job};

impl Job<'_> {
    /// The earliest and the latest time from which no retry follows this attempt at a scheduled run.
    pub(super) fn end_of_retries(&self, failed: &Attempt) -> Option<(u64, u64)> {
        let limit = self.retry_deadline(failed)?;
        let settings = self.settings_of(failed);
        let Some(next) = settings.next_after(failed.scheduled) else { return Some((limit, limit)) };

        // A run that starts late has until the next time after its start, or the length of its period.
        let end = |start: u64, lasted: u64| {
            let upcoming = settings.next_after(start).unwrap_or(u64::MAX);
            upcoming.max(start + (next - failed.scheduled).saturating_sub(lasted)).clamp(next, limit)
        };

        // A fault may come between the start that the leader records and the call of the work.
        let called = self.claimed_at(failed);
        let fault = self.health[failed.node].unrecorded.containing(called);
        let recorded = fault.map_or(called, |fault| fault.start);
        let longest = self.noticed_end(failed) - failed.start + called - recorded;

        let margin = self.skew + self.world.precision;
        Some((end(recorded - margin, longest), end(called + margin, failed.end - failed.start)))
    }

    /// The least and the most by which retries have delayed this run, as far as its own leader knows.
    /// `last=N` does not count that time.
    pub(super) fn overtime_before(&self, run: &Attempt) -> (u64, u64) {
        let settings = self.settings_of(run);
        if !matches!(settings.options.missed, Missed::UpTo(_)) {
            return (0, 0);
        }

        let (mut min, mut max) = (0, 0);
        let own = self.scheduled().filter(|other| (other.token, other.load) == (run.token, run.load));
        for attempt in own.take_while(|other| other.scheduled < run.scheduled) {
            let Some(next) = settings.next_after(attempt.scheduled) else { continue };

            if let Some(retry) = self.next_attempt(attempt) {
                if retry.start >= next + self.skew {
                    min += retry.end.saturating_sub(self.noticed_end(attempt));
                }
                if retry.start + self.skew >= next {
                    max += self.noticed_end(retry) - attempt.end;
                }
                continue;
            }

            // The last attempt may have waited for a retry in vain, and a fault prolongs that wait.
            let wait = self.retry_wait(attempt);
            let end = wait.as_ref().map_or(attempt.end, |wait| attempt.end.max(wait.end + self.skew));
            let fault = self.health[run.node].disturbed.containing(end);
            let end = fault.map_or(end, |fault| fault.end);
            if wait.is_some() {
                max += end - attempt.end;
            }

            // The next run would not have started before its time.
            min = min.min(attempt.end.saturating_sub(next + self.skew));
            max = max.min((end + self.skew).saturating_sub(next));
        }
        (min, max)
    }
}

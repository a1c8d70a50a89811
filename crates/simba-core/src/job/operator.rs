//! The events of operators, apart from their requests for runs.

use alloc::vec::Vec;
use core::{ops::RangeInclusive, time::Duration};

use simba_backend::{FencingToken, PlannedInstant};

use super::{
    AttemptId, Entry, Job, Kind, Outcome, Reason, Refusal, Reply, Span,
    format::{MAX_MARKS, MAX_NAME, MAX_REASONS},
    time::{ALWAYS, NEVER},
};
use crate::schedule::{
    Expression, Pause,
    text::{MAX_TEXT, clipped},
};

impl<E: Expression> Job<E> {
    pub(super) fn pause(&mut self, now: PlannedInstant, wanted: &Pause) -> Reply<E> {
        let mut pause = match self.pause.as_ref().filter(|pause| pause.is_active(now)) {
            Some(active) => merged(active, wanted),
            None => wanted.clone(),
        };
        pause.reason = pause.reason.map(|reason| clipped(&reason, MAX_REASONS));
        pause.by = pause.by.map(|by| clipped(&by, MAX_NAME));

        // A pause that has expired by this clock may still be in force by the leader's.
        if self.paused_until() > pause.until.unwrap_or(NEVER) {
            pause.until = Some(self.paused_until());
        }

        // A script that only extends its pause does not mean to stop a repair that has begun during it.
        let is_known = |known: &Pause| known.since == pause.since && known.reason == pause.reason;
        if !self.pause.as_ref().is_some_and(|known| known.is_active(now) && is_known(known)) {
            self.requests.stop_bulk_repairs();
        }
        self.pause = Some(pause);

        self.skip_open(Reason::Paused);
        self.health.excuse_until(self.cursor);
        self.health.release_hold();
        Reply::Paused(self.live_attempt(None).map(|run| run.attempt))
    }

    pub(super) fn resume(&mut self, now: PlannedInstant) {
        let end = now.min(self.paused_until());
        if let Some(pause) = self.pause.as_mut().filter(|pause| pause.resumed.is_none()) {
            pause.resumed = Some(end);
            self.skip_until = self.skip_until.max(end);
            self.health.idle_since = self.health.idle_since.max(self.skip_until);
        }
    }

    pub(super) fn mark(
        &mut self,
        now: PlannedInstant,
        times: &RangeInclusive<PlannedInstant>,
        by: Option<&str>,
        note: Option<&str>,
        is_failed_manual_run: bool,
    ) {
        let mut settled = self.settle(now, times.clone());
        if self.marked.len() >= MAX_MARKS {
            self.marked = self.joined_marks(None);
        }
        if settled.is_empty() && is_failed_manual_run && self.health.has_failed_manually {
            settled.add([Span::single(*times.end(), &self.plan.when)]);
        }

        if let Some(last) = settled.last() {
            self.health.last_success = self.health.last_success.max(Some(now));
            self.recover(last);

            let mut entry = Entry::of_mark(&settled, by.map(|by| clipped(by, MAX_NAME)), self.token, now);
            entry.report.duration = Some(Duration::ZERO);
            note.inspect(|note| entry.report.add_note(note));
            self.log.add(entry);
        }

        if *times.start() == ALWAYS {
            self.cut.take_if(|cut| *cut <= *times.end());
            if let Some(replaced) = self.replaced.take_if(|replaced| *replaced <= *times.end()) {
                self.recover(replaced);
            }
        }
    }

    pub(super) fn refuses_mark(
        &self,
        times: &RangeInclusive<PlannedInstant>,
        ended: Option<FencingToken>,
    ) -> Option<Refusal> {
        let attempt = self.live_attempt(ended).filter(|run| run.kind != Kind::Trigger);
        let marks_ahead =
            self.joined_marks(Some(times)).iter().filter(|range| *range.end() > self.cursor).count();

        if attempt.is_some_and(|run| times.contains(&run.scheduled)) {
            Some(Refusal::Running)
        } else if self.requests.waiting_backfills().any(|time| times.contains(&time)) {
            Some(Refusal::BackfillWaits)
        } else {
            // The last place is for the success of a backfill, which cannot be refused.
            (*times.end() > self.cursor && marks_ahead >= MAX_MARKS).then_some(Refusal::Full)
        }
    }

    /// The marks and a `new` one, with one range for those that have no scheduled time between them.
    fn joined_marks(
        &self,
        new: Option<&RangeInclusive<PlannedInstant>>,
    ) -> Vec<RangeInclusive<PlannedInstant>> {
        let mut marks = Vec::from_iter(self.marked.iter().chain(new).cloned());
        marks.sort_by_key(|range| *range.start());
        marks.dedup_by(|next, range| {
            let joins = self.plan.when.next_after(*range.end()).unwrap_or(*range.end()) >= *next.start();
            if joins {
                *range = *range.start()..=*range.end().max(next.end());
            }
            joins
        });
        marks
    }

    pub(super) fn cancel(&mut self, now: PlannedInstant, attempt: AttemptId, note: &str) -> Reply<E> {
        if let Some(mut run) = self.run.take_if(|run| run.attempt == attempt) {
            if !run.is_cancelled {
                run.is_cancelled = true;
                // The status of an attempt in progress gives way.
                run.report.note.take_if(|_| run.retry.is_none());
                run.report.add_note(note);
            }

            // An attempt in progress ends when its node has noticed.
            match run.retry {
                Some(_) => self.finish(now, run, Outcome::Cancelled),
                None => self.run = Some(run),
            }
        } else if let Some(run) = self.restart.take_if(|run| run.attempt == attempt) {
            self.log.add_news(Entry::of_cancelled_restart(&run, note));
            self.give_up(now, &run, Reason::Cancelled);
        } else {
            return Reply::Refused(Refusal::NoSuchAttempt);
        }
        Reply::Done
    }

    pub(super) fn retire(&mut self, ended: FencingToken) -> Reply<E> {
        if self.token > ended {
            return Reply::Refused(Refusal::HasLeader);
        }

        let mut retired = Self::new(self.plan.clone(), self.token, self.leader.clone(), ALWAYS);
        retired.inherit(self);
        retired.retired = Some(ended);
        *self = retired;
        Reply::Done
    }

    /// Takes what outlasts a retirement: the pause, and whatever keeps a time, a request or an alert from
    /// being taken for a new one.
    pub(super) fn inherit(&mut self, former: &Self) {
        self.retired = former.retired;
        self.floor = former.floor;
        self.cursor = self.cursor.max(former.floor);
        self.pause.clone_from(&former.pause);
        self.requests = former.requests.emptied();
        self.outbox = former.outbox.emptied();
    }
}

/// The earlier reasons give way if the new one would not fit behind them.
fn merged(active: &Pause, wanted: &Pause) -> Pause {
    let pause = active.merged_with(wanted);
    if pause.reason.as_ref().is_none_or(|reason| clipped(reason, MAX_REASONS) == *reason) {
        return pause;
    }

    let halved = |pause: &Pause| {
        let mut pause = pause.clone();
        pause.reason = pause.reason.map(|reason| clipped(&reason, MAX_TEXT));
        pause
    };
    halved(active).merged_with(&halved(wanted))
}

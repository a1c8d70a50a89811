//! Whether this node sends an alert about a job now, and when it reads the job's state again.

use std::time::Duration;

use simba_backend::{FencingToken, PlannedInstant, RecordVersion};
use simba_core::{
    Instant,
    schedule::{Calendar, Pause},
};

use super::{
    record::{AlertRecord, Change, Condition, Rules, View},
    resend::Resend,
};
use crate::{
    job_status::{GRACE, between},
    schedule::ScheduleRecord,
};

/// How often the state is read while a run is owed.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// The longest time between two reads. They find the alerts that other nodes could not deliver.
const IDLE_INTERVAL: Duration = Duration::from_secs(300);

/// The time until a second read, if the first has failed or has found trouble.
const SECOND_LOOK: Duration = Duration::from_secs(5);

/// How long other nodes leave an alert to the process that is sending it. That is the default hook timeout.
const SENDING_TIME: Duration = Duration::from_secs(60);

/// Why a node looks at a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    /// Its own schedule has reported a run.
    Outcome,
    /// A check is due.
    Timer,
    /// An outage is over, and a run may be this late.
    Summary(Duration),
}

/// What a node does once it has written the alert record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Rest,
    /// Deliver the record's undelivered alerts.
    Send,
    /// Another node may be about to report it, with the run's output. A late run may also be about to start.
    LookAgain,
    /// Leave it to the summary of the outage, and check afterwards that it was covered.
    AwaitSummary,
}

/// The alerts of one job on this node.
#[derive(Debug)]
pub(super) struct JobState {
    pub(super) rules: Rules,
    /// The record as this node has last read or changed it.
    pub(super) record: AlertRecord,
    /// Whether the store may lack that change.
    is_unsaved: bool,
    pub(super) resend: Resend,
    /// Since when reads of the job have failed although the session works, and why.
    pub(super) unreadable: Option<(Instant, String)>,
    pub(super) started: PlannedInstant,
    last_action: Action,
    checked_at: Instant,
    /// How long after that the job may need an alert.
    check_delay: Duration,
    /// This node's term at that time.
    term: Option<FencingToken>,
    pause_version: RecordVersion,
}

impl JobState {
    pub(super) fn new(started: PlannedInstant, now: Instant) -> Self {
        Self {
            rules: Rules::default(),
            record: AlertRecord::default(),
            is_unsaved: false,
            resend: Resend::default(),
            unreadable: None,
            started,
            last_action: Action::Rest,
            checked_at: now,
            check_delay: CHECK_INTERVAL,
            term: None,
            pause_version: RecordVersion::NONE,
        }
    }

    /// The stored record, unless it is unreadable or lacks a change of this node.
    pub(super) fn current(&self, stored: Option<&AlertRecord>, now: PlannedInstant) -> AlertRecord {
        match stored {
            Some(stored) if self.is_unsaved => self.record.merged_with(stored, now),
            Some(stored) => stored.clone(),
            None => self.record.clone(),
        }
    }

    /// Advances the record to the next alert that is owed. Without a view it only repeats undelivered ones.
    ///
    /// `is_fresh` says whether the stored record was read just now.
    pub(super) fn decide(
        &self,
        record: &mut AlertRecord,
        is_fresh: bool,
        view: Option<&View<'_>>,
        moment: Moment,
    ) -> Action {
        let is_sent_elsewhere = record.sender.is_some_and(|(sender, since)| {
            sender != moment.process
                && between(since, moment.wall).max(between(moment.wall, since)) < SENDING_TIME
        });
        if is_sent_elsewhere {
            return Action::LookAgain;
        }

        let mut action = view.map_or(Action::Rest, |view| self.advance(record, view, moment));

        // Another node may have delivered the alerts of an old copy, unless the store has never had them.
        let is_stale = !is_fresh && !self.is_unsaved;
        let may_resend = moment.occasion == Occasion::Timer && self.resend.is_due(moment.now) && !is_stale;
        if action == Action::Rest && may_resend && !record.undelivered.is_empty() {
            action = Action::Send;
        }

        if action == Action::Send {
            record.sender = Some((moment.process, moment.wall));
            // An alert that a failed summary has left goes out by itself, and needs its recovery.
            record.is_summarized &= matches!(moment.occasion, Occasion::Summary(_));
        }
        action
    }

    fn advance(&self, record: &mut AlertRecord, view: &View<'_>, moment: Moment) -> Action {
        let (is_summary, grace) = match moment.occasion {
            Occasion::Summary(grace) => (true, grace),
            Occasion::Outcome | Occasion::Timer => (false, GRACE),
        };
        record.begin(view, self.started);

        while let Some(change) = record.next_change(view, self.rules, grace) {
            match moment.occasion {
                Occasion::Summary(_) if change.may_follow_outage() => {}
                Occasion::Summary(_) => return Action::LookAgain,
                _ if moment.expects_summary && change.may_follow_outage() => return Action::AwaitSummary,
                Occasion::Timer if self.last_action == Action::Rest => return Action::LookAgain,
                Occasion::Timer | Occasion::Outcome => {}
            }

            let needs_alert = record.apply(change, is_summary, moment.wall);
            if needs_alert {
                return Action::Send;
            }
        }
        Action::Rest
    }

    pub(super) fn set_record(&mut self, record: AlertRecord, is_saved: bool) {
        self.is_unsaved = !is_saved && (self.is_unsaved || record != self.record);
        self.record = record;
    }

    pub(super) fn decided(&mut self, action: Action, now: Instant) {
        self.last_action = action;
        // An alert counts as failed until it is delivered, so that no check repeats it during a summary.
        if action == Action::Send {
            self.resend.attempted(false, now);
        }
    }

    /// Plans the next check, for the time at which the job would be overdue.
    pub(super) fn checked(
        &mut self,
        job: Option<&ScheduleRecord>,
        term: Option<FencingToken>,
        moment: Moment,
    ) {
        self.checked_at = moment.now;
        self.term = term;
        self.check_delay = job.map_or(CHECK_INTERVAL, |job| time_until_overdue(job, moment.wall));
    }

    /// Whether this node knows of nothing that it must send, save or look at again.
    pub(super) fn is_quiet(&self) -> bool {
        self.last_action == Action::Rest
            && !self.is_unsaved
            && !self.check_delay.is_zero()
            && self.unreadable.is_none()
            && self.record.undelivered.is_empty()
    }

    /// Whether a check would neither send nor write anything.
    pub(super) fn has_no_news(&self, stored: &AlertRecord, view: &View<'_>, moment: Moment) -> bool {
        let mut record = stored.clone();
        let action = self.decide(&mut record, true, Some(view), moment);

        self.is_quiet() && action == Action::Rest && record == *stored && !stored.is_behind(&self.record)
    }

    /// An operator's action may have ended the job's trouble.
    pub(super) fn saw_pause(&mut self, version: RecordVersion) {
        let known = std::mem::replace(&mut self.pause_version, version);
        if version != known && self.record.condition != Condition::Healthy {
            self.hurry();
        }
    }

    /// Asks for a check as soon as possible.
    pub(super) const fn hurry(&mut self) {
        self.check_delay = Duration::ZERO;
    }

    /// The time until the next check. `safe_for` is how long the job cannot be overdue, by the last success
    /// that this node has seen in the ledger. That saves most reads of a frequent job.
    pub(super) fn time_until_check(
        &self,
        term: Option<FencingToken>,
        safe_for: Duration,
        now: Instant,
    ) -> Duration {
        let elapsed = now.saturating_since(self.checked_at);
        let is_newly_unreadable =
            self.unreadable.as_ref().is_some_and(|(since, _)| now.saturating_since(*since) < CHECK_INTERVAL);
        let has_new_term = term.is_some() && term != self.term;
        let must_resend = !self.record.undelivered.is_empty() && self.resend.is_due(now);

        let delay = if self.last_action != Action::Rest || is_newly_unreadable || self.check_delay.is_zero() {
            SECOND_LOOK
        } else if has_new_term || must_resend || self.unreadable.is_some() {
            self.check_delay.min(CHECK_INTERVAL)
        } else {
            self.check_delay.max(elapsed.saturating_add(safe_for)).min(IDLE_INTERVAL)
        };
        delay.saturating_sub(elapsed)
    }
}

/// The circumstances of a decision.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) occasion: Occasion,
    pub(super) expects_summary: bool,
    /// A random number that identifies this process.
    pub(super) process: u64,
    pub(super) now: Instant,
    pub(super) wall: PlannedInstant,
}

/// Ends an attempt to deliver these alerts. If it has failed, a node whose mailer works can take over.
pub(super) fn finish_sending(record: &mut AlertRecord, sent: &[Change], is_delivered: bool, process: u64) {
    record.sender.take_if(|(sender, _)| *sender == process);
    record.undelivered.retain(|change| !is_delivered || !change.is_among(sent));

    // The job has caught up while its summary was on the way.
    if record.is_summarized && record.undelivered.iter().all(|change| change.condition == Condition::Healthy)
    {
        record.undelivered.clear();
    }
}

/// A check this long after a scheduled time finds the job overdue, unless it has run.
pub(super) const JUST_OVERDUE: Duration = GRACE.saturating_add(Duration::from_secs(1));

fn time_until_overdue(job: &ScheduleRecord, now: PlannedInstant) -> Duration {
    let status = job.status(now);
    if status.overdue > GRACE && status.overdue <= IDLE_INTERVAL {
        return CHECK_INTERVAL;
    }
    if !status.overdue.is_zero() && status.overdue <= GRACE {
        return JUST_OVERDUE - status.overdue;
    }

    // Without a leader the status names no next run.
    let next = status.next.or_else(|| job.when.as_ref()?.next_after(now));

    // A time that was missed before a pause counts again from its end.
    let resumed = job.pause.as_ref().and_then(Pause::end).filter(|end| *end >= now);
    let next = next.map(|next| resumed.map_or(next, |resumed| resumed.min(next)));
    between(now, next.unwrap_or(now)) + JUST_OVERDUE
}

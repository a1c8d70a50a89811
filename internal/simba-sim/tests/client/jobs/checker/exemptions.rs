//! The cases that the rules do not judge. Each rests on a limit in `docs/explanation/guarantees.md`, in the
//! rules of schedules and alerts, in their edge cases or in `docs/contributing/rare-cases.md`, or on events
//! that are too close to tell their order. Each is counted.
//!
//! A scheduled time is *exempt* if both results are right. For example, a job with `missed = "skip"` may or
//! may not run a time that comes within a second of a takeover. The other rules can *excuse* a case that the
//! manual lists as a limit.
//!
//! Each sweep prints how often these applied, and in which rules. To keep the exemptions from growing
//! unnoticed, a sweep of 25 worlds or more fails if fewer than 90% of the times before the calm get a
//! verdict, or if more than 9 alerts are excused for each 100 delivered ones. A sample of under 5,000
//! alerts, as in CI, varies more and may have 12. A sweep also fails if more than one repair in 200 worlds is
//! stuck after a lost write.
//!
//! A rule *skips* a case if the checker lacks the evidence or the model to judge it. Unlike an excuse, a
//! [`Skip`] says nothing about the product. It counts once for each job, and has a ceiling of its own.

/// Its text is also the name of its count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Exemption(pub(super) &'static str);

/// Why the checker cannot say whether a scheduled time had to run. It decides that before it looks whether
/// the time did run.
impl Exemption {
    pub(super) const FIRST_START: Self = Self("exempt time: the job was only just starting");
    pub(super) const TOO_CLOSE: Self = Self("exempt time: too close to the edge of a term, a run or a pause");
    pub(super) const CLOCKS: Self = Self("exempt time: its leaders' clocks disagree on what came first");
    pub(super) const FAULTY_LEADER: Self = Self("exempt time: its leader had a fault when it had to decide");
    pub(super) const FAULTY_HANDOVER: Self = Self("exempt time: its leader had a fault when it handed over");
    pub(super) const SLOW_MOVE: Self = Self("exempt time: a slow handover may have been a move");

    pub(super) const NEW_EXPRESSION: Self = Self("exempt time: the expression changed before it could run");
    pub(super) const MOVED_TIME: Self = Self("exempt time: it may stand for a past time of a new expression");
    pub(super) const REPAIRED_COUNTERPART: Self = Self("exempt time: after an edit, a repair counts for it");
    pub(super) const SWITCHED_OFF: Self = Self("exempt time: the job was switched off before it could run");
    pub(super) const LOST_WRITE: Self = Self("exempt time: the store lost a write about it");
    pub(super) const NO_CHANCE: Self = Self("exempt time: it had no clear chance to start");
    /// This one depends on the outcome: the history must show the claim.
    pub(super) const ONLY_CLAIMED: Self = Self("exempt time: claimed, but its term ended before the start");
}

/// Why something that a rule forbids is no violation. These count only when they are needed.
impl Exemption {
    pub(super) const STORE_FORGOT: Self = Self("excused: the store lost a write about it");
    pub(super) const UNRECORDED: Self = Self("excused: its node could not record it in time");
    pub(super) const UNRECORDED_ABANDONMENT: Self =
        Self("excused: abandoned by a leader that could not write the history");
    pub(super) const UNRECORDED_DELAY: Self =
        Self("excused: the run of a fixed delay had not reached the history yet");
    pub(super) const BEHIND_DELAY: Self =
        Self("excused: only the ledger had the run, and the job changed to a fixed delay");
    pub(super) const LATE_HANDOVER: Self =
        Self("excused: a retry was handed over after its lease had expired");
    pub(super) const ADMITTED_BEFORE: Self =
        Self("excused: admitted before the command, and delayed by a fault");
    pub(super) const TAKEN_AND_LOST: Self = Self("excused: a trigger was taken, and its term ended");
    pub(super) const CLOCK_WAS_WRONG: Self = Self("excused: a clock was wrong");
    pub(super) const JUMP_IN_SPREAD: Self =
        Self("excused: the clock jumped while a run waited for its spread");
    pub(super) const CAME_AGAIN: Self = Self("excused: by a slower clock, a given-up time came again");
    pub(super) const DIVIDED_BACKLOG: Self = Self("excused: a handover divided the backlog");
    pub(super) const OVERTAKEN_PLAN: Self = Self("excused: another time came while a planned run waited");
    pub(super) const PLAN_BEHIND_RESTART: Self = Self("excused: a plan was made while a restart waited");
    pub(super) const ENDED_WAIT: Self = Self("excused: the state still showed a wait that was handed over");
    pub(super) const NEW_TIMES: Self = Self("excused: the times of a new expression stand for it");
    pub(super) const UNRECORDED_EXPRESSION: Self =
        Self("excused: no leader had the time to record its expression");
    pub(super) const RETURNED_EXPRESSION: Self =
        Self("excused: its expression returned only after the pause");
    pub(super) const NO_SENDER: Self = Self("excused: no node could send the alert");
    pub(super) const DELAYED_ALERT: Self = Self("excused: a fault of its sender delayed the alert");
    pub(super) const CRASHED_SENDER: Self = Self("excused: the nodes waited for a sender that had crashed");
    pub(super) const EDIT_DURING_HANG: Self =
        Self("excused: after an edit, only a check could find the hang");
    pub(super) const UNRECORDED_ALERT: Self = Self("excused: its sender could not record an alert");
    pub(super) const RETIRED: Self = Self("excused: the alert was on its way when the job was retired");
    pub(super) const SUPERSEDED: Self = Self("excused: new trouble has replaced an undelivered recovery");
    pub(super) const STALE_RECOVERY: Self =
        Self("excused: a stalled node has delivered an old recovery, and could not correct it");
    pub(super) const LATER_LOSS: Self =
        Self("excused: a summary of a later lost run has replaced an undelivered failure");
    pub(super) const AFTER_OUTAGE: Self = Self("excused: an alert took the place of an outage's summary");
}

/// The name of its count, and in how many jobs it may apply for each 100 worlds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Skip(pub(super) &'static str, pub(super) u64);

/// Why a rule does not judge a case. Except for plans, these count only if the rule would fail without them.
impl Skip {
    pub(super) const OWED_DELAY: Self =
        Self("skipped: the owed list of a job that has had a fixed delay", 10);
    pub(super) const OWED_AFTER_EDIT: Self =
        Self("skipped: the owed list of a job with a repair and a new expression", 10);
    pub(super) const OWED_OLD_ENTRY: Self =
        Self("skipped: the owed list, for an entry behind the ten newest", 20);
    pub(super) const REFUSED_MARK: Self =
        Self("skipped: a refused mark, after a fault or before the first view", 10);
    pub(super) const UNSTEADY_PLAN: Self =
        Self("skipped: the plan of an edit that coincided with other events", 120);
    pub(super) const UNNAMED_RETRY: Self =
        Self("skipped: the name of the retry ahead, under a fault or a second limit", 10);
    pub(super) const INTERRUPTION: Self =
        Self("skipped: the alert of an interruption that might have restarted", 20);
    pub(super) const UNCHECKED_RECOVERY: Self =
        Self("skipped: a recovery shortly before the end of its world", 10);
    pub(super) const TWO_QUEUES: Self =
        Self("skipped: an overdue run that needs both a lock and a place", 10);
    pub(super) const OTHER_LOSS: Self =
        Self("skipped: a summary that may call another run lost than the restart", 10);
    pub(super) const LATE_RESULT: Self =
        Self("skipped: the report of a run that ended together with its term", 10);
    pub(super) const FROZEN_LIMIT: Self = Self("skipped: the time limit of a run whose node was frozen", 10);
    pub(super) const NEW_LIMIT: Self =
        Self("skipped: a run that started just after max_running was lowered", 10);
    pub(super) const FORGOTTEN_SUCCESS: Self =
        Self("skipped: a repetition after a retirement, or after a success that outlasted its term", 10);
    pub(super) const MARK_DURING_RETRY: Self =
        Self("skipped: a retry after a mark whose result is unknown", 10);
    pub(super) const UNNAMED_DISCARD: Self =
        Self("skipped: what a pause discards after another pause, or in a job that was off", 15);

    pub(super) const ALL: &[Self] = &[
        Self::OWED_DELAY,
        Self::OWED_AFTER_EDIT,
        Self::OWED_OLD_ENTRY,
        Self::REFUSED_MARK,
        Self::UNSTEADY_PLAN,
        Self::UNNAMED_RETRY,
        Self::INTERRUPTION,
        Self::UNCHECKED_RECOVERY,
        Self::TWO_QUEUES,
        Self::OTHER_LOSS,
        Self::LATE_RESULT,
        Self::FROZEN_LIMIT,
        Self::NEW_LIMIT,
        Self::FORGOTTEN_SUCCESS,
        Self::MARK_DURING_RETRY,
        Self::UNNAMED_DISCARD,
    ];
}

//! The rules of one write. The checker keeps plain sets of times, and has no exceptions.

use std::{collections::BTreeSet, iter::successors, ops::RangeInclusive};

use simba_core::{
    job::{AlertKind, Debt, Kind, Log, Outcome, Progress, Reason, Span, Spans, Stored, Wanted, step},
    schedule::Calendar,
};
use simba_parse::When;

use crate::{EPOCH, Event, Job, MINUTE, Reply, Run, Time, earlier};

/// What the events and their replies have said so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ghost {
    settled: BTreeSet<Time>,
    /// Marked before a leader entered them.
    settled_ahead: Vec<RangeInclusive<Time>>,
    started: BTreeSet<Time>,
    paused_until: Time,
}

/// One step that has reached the store.
pub(crate) struct Write<'a> {
    pub(crate) now: Time,
    pub(crate) event: &'a Event,
    pub(crate) old: Option<&'a Job>,
    pub(crate) new: Option<&'a Job>,
    pub(crate) reply: &'a Reply,
}

/// The same for a job that is not retired, before or after.
struct Change<'a> {
    now: Time,
    event: &'a Event,
    old: &'a Job,
    new: &'a Job,
    reply: &'a Reply,
    before: BTreeSet<Time>,
    /// The times that the clock of this event has passed.
    arrived: Vec<Time>,
}

/// The times of an expression after one time and up to another.
pub(crate) fn between(when: &When, after: Time, until: Time) -> Vec<Time> {
    successors(when.next_after(after), |time| when.next_after(*time))
        .take_while(|time| *time <= until)
        .collect()
}

fn times_of<L>(span: &Span<When, L>) -> Vec<Time> {
    [vec![span.first], between(&span.when, span.first, span.last)].concat()
}

pub(crate) fn times<L>(spans: &Spans<When, L>) -> Vec<Time> {
    spans.iter().flat_map(times_of).collect()
}

/// The times that lack a success, once for each place that has them.
pub(crate) fn tracked(job: &Job) -> Vec<Time> {
    let runs = job.run.iter().chain(&job.restart).filter(|run| run.kind == Kind::Scheduled && !run.is_moot);
    [times(&job.open), runs.map(|run| run.scheduled).collect(), times(&job.owed)].concat()
}

fn owed_where(job: &Job, is_meant: impl Fn(&Span<When, Debt>) -> bool) -> BTreeSet<Time> {
    job.owed.iter().filter(|span| is_meant(span)).flat_map(times_of).collect()
}

pub(crate) fn encode(job: &mut Job) -> String {
    job.encode(|stored| serde_json::to_string(stored).unwrap())
}

pub(crate) fn decode(text: &str) -> Job {
    serde_json::from_str::<Stored>(text).unwrap().decode(|text| text.parse().ok()).unwrap()
}

impl Write<'_> {
    pub(crate) fn check_log(&self) {
        let without_log = |job: &Job| Job { log: Log::default(), ..job.clone() };
        let (blind, reply) = step(self.old.map(without_log).as_ref(), self.now, self.event);

        let is_same = blind.as_ref().map(without_log) == self.new.map(without_log) && reply == *self.reply;
        assert!(is_same, "a decision reads the log");
    }
}

impl Ghost {
    pub(crate) fn is_settled(&self, time: Time) -> bool {
        self.settled.contains(&time) || self.settled_ahead.iter().any(|range| range.contains(&time))
    }

    /// Panics if a write breaks a rule, and otherwise remembers it.
    pub(crate) fn check(&mut self, write: &Write<'_>) {
        let Write { now, event, reply, .. } = *write;
        write.check_log();

        match (event, reply) {
            (Event::Pause(pause), Reply::Paused(_)) => {
                self.paused_until = self.paused_until.max(pause.until.unwrap_or(Time::MAX));
            }
            (Event::Resume, _) => self.paused_until = EPOCH,
            _ => {}
        }

        let [old, new] = [write.old, write.new].map(|job| job.filter(|job| !job.is_retired()));
        let (Some(old), Some(new)) = (old, new) else {
            self.settled.clear();
            self.settled_ahead.clear();
            return;
        };

        let is_leader = event.term().is_some_and(|term| term.token >= old.token);
        let has_clock = is_leader || matches!(event, Event::End(..) | Event::Complete(_));
        assert!(has_clock || new.cursor == old.cursor, "an operator's clock moves the cursor");

        let arrived = between(&old.plan.when, old.cursor, if is_leader { now } else { new.cursor });
        let change =
            Change { now, event, old, new, reply, before: tracked(old).into_iter().collect(), arrived };
        self.settle(&change);
        self.check_times(&change);
        if let Reply::Started(Some(run)) = reply
            && old.run.as_ref().is_none_or(|known| known.attempt != run.attempt)
        {
            self.check_start(&change, run);
        }
        self.check_alerts(&change);
    }

    fn settle(&mut self, change: &Change<'_>) {
        let old = change.old;
        let success = match (change.event, change.reply) {
            (Event::Mark { times, .. }, Reply::Done) => return self.settle_mark(change, times),
            (Event::Complete(run), _) => run,
            (Event::End(run, ending), _) if ending.outcome == Outcome::Succeeded => run,
            _ => return,
        };

        if success.kind != Kind::Trigger && Some(success.token) > old.retired {
            self.settled.insert(success.scheduled);
        }

        let is_news =
            old.live_attempt(None).is_some_and(|run| run.attempt == success.attempt && !run.is_completed);
        if is_news && old.plan.when.delay().is_some() {
            self.settled
                .extend(owed_where(old, |span| span.when.delay().is_some() && span.last < success.scheduled));
        }
    }

    fn settle_mark(&mut self, change: &Change<'_>, range: &RangeInclusive<Time>) {
        let (first, last) = (*range.start(), *range.end());
        self.settled.extend(change.before.range(range.clone()));
        self.settled.extend((first == last).then_some(first));

        let mut coming = between(&change.old.plan.when, change.old.cursor, last);
        coming.retain(|time| *time >= first);
        self.settled_ahead.extend(coming.first().zip(coming.last()).map(|(first, last)| *first..=*last));
    }

    fn check_times(&self, change: &Change<'_>) {
        let Change { old, new, before, arrived, .. } = change;
        let places = tracked(new);
        let after = BTreeSet::from_iter(places.iter().copied());
        assert_eq!(after.len(), places.len(), "a time is in two places");
        assert!(!after.iter().any(|time| self.is_settled(*time)), "a settled time is owed");

        for time in before.iter().chain(arrived) {
            let comes_again = *time > new.cursor && !self.started.contains(time);
            let is_cut = Some(*time) <= new.cut.max(old.cut);
            assert!(
                after.contains(time) || self.is_settled(*time) || is_cut || comes_again,
                "{time:?} vanishes"
            );
        }

        let is_after_job = |job: &Job| job.plan.when.delay().is_some();
        for time in after.difference(before) {
            let is_moved =
                new.plan.when != old.plan.when && new.plan.when.last_until(change.now) == Some(*time);
            assert!(!self.started.contains(time), "a time that has run is entered again");
            assert!(arrived.contains(time) || is_moved || is_after_job(old), "a time is invented");
        }

        let sizes = [new.owed.iter().len(), new.open.iter().len(), new.marked.len(), new.requests.list.len()];
        let is_bounded = sizes.iter().zip([120, 8, 8, 12]).all(|(size, limit)| *size <= limit);
        assert!(is_bounded && new.outbox.alerts.len() <= 4, "the record outgrows its bounds");

        let is_idle = new.open.is_empty() && !new.is_busy();
        assert!(!is_after_job(new) || new.next_at.is_some() == is_idle, "a delay stops or doubles");

        let has_request = new.requests.list.iter().any(|queued| queued.progress == Progress::Running);
        let is_manual = new.run.as_ref().is_some_and(|run| run.kind != Kind::Scheduled);
        assert_eq!(has_request, is_manual, "a request is stuck");
    }

    fn check_start(&mut self, change: &Change<'_>, run: &Run) {
        let Change { now, old, new, .. } = *change;
        let time = run.scheduled;
        let may_repeat = matches!(run.kind, Kind::Trigger | Kind::Backfill);
        assert!(run.token >= old.token, "a deposed term starts a run");
        assert!(may_repeat || !self.is_settled(time), "a settled time starts");

        let waiting = old
            .run
            .as_ref()
            .filter(|old| (old.scheduled, old.kind, old.began) == (time, run.kind, run.began));
        let retry =
            waiting.filter(|old| old.restarts == run.restarts).and_then(|old| Some((old, old.retry?)));
        if let Some((failed, retry)) = retry {
            assert!(now >= retry.due && !failed.is_cancelled, "a retry comes early, or after a cancellation");
            assert!(now < retry.deadline, "a retry displaces the next run");
            assert!(
                retry.after == Outcome::Unstarted || run.retries <= new.plan.options.retries,
                "too many retries"
            );
        }

        if run.kind == Kind::Scheduled {
            let is_restart = run.restarts > 0 && Some(run.restarts) <= new.plan.options.max_restarts;
            let is_oldest = new.open.first().is_none_or(|next| time < next);
            assert!(now >= self.paused_until, "a run starts in a pause");
            assert!(self.started.insert(time) || retry.is_some() || is_restart, "a time runs twice");
            assert!(retry.is_some() || is_restart || is_oldest, "runs start out of order");
            return;
        }

        let asks = |by: &Option<String>| by.is_some() && *by == run.by;
        let running = new.requests.list.iter().filter(|queued| queued.progress == Progress::Running);
        let request =
            running.map(|queued| &queued.request).find(|request| asks(&request.by)).expect("nobody asked");
        if run.kind == Kind::Repair && retry.is_none() {
            check_repair(change, time, request.wanted);
        }
    }

    fn check_alerts(&self, change: &Change<'_>) {
        let Change { now, old, new, .. } = *change;
        let failed = |job| {
            owed_where(job, |span| {
                matches!(
                    span.label.reason,
                    Reason::Failed | Reason::TimedOut | Reason::Interrupted | Reason::Abandoned
                )
            })
        };
        assert!(
            failed(new).is_subset(&failed(old)) || new.health.is_failing(),
            "a final failure is not failing"
        );

        let mut added = new.outbox.alerts.iter().filter(|alert| alert.number > old.outbox.latest);
        let has_begun_to_fail = new.health.failed.is_some() && old.health.failed.is_none();
        assert!(
            !has_begun_to_fail || added.any(|alert| alert.kind == AlertKind::Failing),
            "a failure has no alert"
        );

        if matches!(change.event, Event::Watch { .. })
            && new.outbox.trouble() == Some(AlertKind::Overdue)
            && let Some(late) = new.health.late.filter(|late| Some(*late) != old.health.late)
        {
            let is_entered = ![new.health.held_since, new.next_at].contains(&Some(late));
            let is_due = !(is_entered && self.is_settled(late)) && now >= self.paused_until;
            assert!(is_due && late < earlier(now, MINUTE), "a false overdue");
        }

        if old.outbox.trouble().is_some() && new.outbox.trouble().is_none() {
            let (watched, _) =
                step(Some(new), now, &Event::Watch { ended: Some(new.token), remind_after: None });
            assert_eq!(watched.unwrap().outbox.trouble(), None, "an alert flaps");
        }
        assert!(new.outbox.trouble().is_some() || !new.health.is_failing(), "a failing job has recovered");
    }
}

fn check_repair(change: &Change<'_>, time: Time, wanted: Wanted) {
    let listed = change.new.listed(time..=time);
    let was_cut =
        (change.before.contains(&time) || change.arrived.contains(&time)) && Some(time) <= change.new.cut;
    assert!(!listed.is_empty() || was_cut, "a repair starts what is not owed");

    for Debt { reason, is_cleared, is_uncertain, .. } in listed.iter().map(|span| span.label) {
        let is_forced = matches!(wanted, Wanted::Repair { if_cleared: true, .. });
        assert!(!is_cleared || is_forced, "a cleared run is repaired");

        if let Wanted::RepairAll { with_paused, .. } = wanted {
            let needs_decision =
                is_uncertain || reason == Reason::Cancelled || (reason == Reason::Paused && !with_paused);
            assert!(!needs_decision, "a bulk repair makes a decision");
        }
    }
}

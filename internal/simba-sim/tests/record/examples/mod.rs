//! The manual's examples, and sequences that once failed. The checker sees each of their steps.

mod alerts;
mod bounds;
mod edits;
mod missed;
mod operators;
mod retries;

use std::{num::NonZeroU32, ops::RangeInclusive, time::Duration};

use simba_backend::{FencingToken, NodeLabel};
use simba_core::{
    job::{AlertKind, AttemptId, Ending, Options, Outcome, Reason, Report, Request, RequestId, Wanted, step},
    schedule::{Missed, Pause},
};
use simba_parse::When;

use crate::{
    EPOCH, Event, HOUR, Job, MINUTE, Plan, Reply, Run, Term, Time,
    checker::{Ghost, Write, times},
    later,
};

/// A time in UTC, such as `2 03:00` or `2 03:00:30`. Day 1 is 1 January 2027, and day 32 is 1 February.
fn at(text: &str) -> Time {
    let numbers = text.split([' ', ':']).map(|number| number.parse::<u64>().unwrap());
    let seconds: u64 = numbers.zip([86_400, 3_600, 60, 1]).map(|(number, unit)| number * unit).sum();
    Time::from_millis((1_798_675_200 + seconds) * 1_000).unwrap()
}

fn all<const N: usize>(texts: [&str; N]) -> Vec<Time> {
    texts.map(at).into()
}

fn cron(pattern: &str) -> When {
    When::cron(pattern, "UTC").unwrap()
}

fn last(count: u32) -> Missed {
    Missed::UpTo(NonZeroU32::new(count).unwrap())
}

fn node(label: &str) -> NodeLabel {
    NodeLabel::new(label).unwrap()
}

/// A job whose first leader, `a`, began at midnight on day 1.
struct Story {
    job: Job,
    ghost: Ghost,
    term: Term,
    ids: u64,
    /// The attempt that has started last.
    attempt: Option<Run>,
}

impl Story {
    /// A job that runs at 03:00.
    fn nightly(options: impl FnOnce(&mut Options)) -> Self {
        Self::new(cron("0 3 * * *"), options)
    }

    fn new(when: When, set: impl FnOnce(&mut Options)) -> Self {
        let mut options = Options { retry_delay: MINUTE, ..Options::default() };
        set(&mut options);

        let began = at("1 00:00");
        let term = Term {
            token: FencingToken::FIRST,
            node: node("a"),
            plan: Plan { when, options },
            routes: vec!["hook".into()],
            enabled_since: began,
            defined_since: Time::MAX,
            awake_since: began,
            is_delayed: false,
            writes_lost_until: None,
        };
        let job = step(None, began, &Event::Lead(term.clone())).0.unwrap();
        Self { job, ghost: Ghost::default(), term, ids: 0, attempt: None }
    }

    /// The same after a first run that has succeeded.
    fn having_run(mut self, time: &str) -> Self {
        assert_eq!(self.run(time), Some(at(time)));
        self
    }

    fn step(&mut self, now: Time, event: &Event) -> Reply {
        let (job, reply) = step(Some(&self.job), now, event);
        self.ghost.check(&Write { now, event, old: Some(&self.job), new: job.as_ref(), reply: &reply });
        self.job = job.unwrap();
        reply
    }

    fn send(&mut self, now: &str, event: &Event) -> Reply {
        self.step(at(now), event)
    }

    /// Returns the scheduled time of the attempt that starts.
    fn start_at(&mut self, now: Time) -> Option<Time> {
        self.ids += 1;
        let event =
            Event::Start { term: self.term.clone(), attempt: AttemptId(self.ids), spread_is_over: true };
        let Reply::Started(Some(run)) = self.step(now, &event) else { return None };
        Some(self.attempt.insert(run).scheduled)
    }

    fn start(&mut self, now: &str) -> Option<Time> {
        self.start_at(at(now))
    }

    fn end_at(&mut self, now: Time, outcome: Outcome) {
        let run = self.attempt();
        let report = Report { duration: Some(now.saturating_since(run.started)), ..Report::default() };
        self.step(now, &Event::End(run, Ending { report, ..outcome.into() }));
    }

    fn end(&mut self, now: &str, outcome: Outcome) {
        self.end_at(at(now), outcome);
    }

    fn attempt(&self) -> Run {
        self.attempt.clone().unwrap()
    }

    /// Starts an attempt that ends immediately.
    fn play(&mut self, now: Time, outcome: Outcome) -> Option<Time> {
        self.start_at(now).inspect(|_| self.end_at(now, outcome))
    }

    fn run(&mut self, now: &str) -> Option<Time> {
        self.play(at(now), Outcome::Succeeded)
    }

    fn fail(&mut self, now: &str) -> Option<Time> {
        self.play(at(now), Outcome::Failed)
    }

    /// Runs everything that is ready.
    fn run_all(&mut self, now: &str) -> Vec<Time> {
        std::iter::from_fn(|| self.run(now)).collect()
    }

    fn wait(&mut self, now: &str) {
        self.send(now, &Event::Wait { term: self.term.clone(), waiting: None });
    }

    fn hand_over(&mut self, now: &str) {
        self.send(now, &Event::HandOver(self.term.clone()));
    }

    /// The node `b` wins the lease, and has not written yet.
    fn elect(&mut self, now: &str) -> &mut Term {
        self.term.token = FencingToken::new(self.term.token.get() + 1).unwrap();
        self.term.node = node("b");
        self.term.awake_since = at(now);
        &mut self.term
    }

    fn take_over(&mut self, now: &str) -> &mut Self {
        self.elect(now);
        self.lead(now)
    }

    fn lead(&mut self, now: &str) -> &mut Self {
        self.send(now, &Event::Lead(self.term.clone()));
        self
    }

    fn edit(&mut self, now: &str, when: When) -> &mut Self {
        self.term.plan.when = when;
        self.lead(now)
    }

    fn pause(&mut self, now: &str, until: Option<&str>) {
        let mut pause = Pause::new(at(now));
        pause.until = until.map(at);
        self.send(now, &Event::Pause(pause));
    }

    /// `has_leader` says whether the latest term lasts.
    fn ended(&self, has_leader: bool) -> Option<FencingToken> {
        FencingToken::new(self.term.token.get() - u64::from(has_leader))
    }

    fn mark(&mut self, now: &str, times: RangeInclusive<Time>, has_leader: bool) -> Reply {
        self.send(
            now,
            &Event::Mark {
                times,
                by: Some("ann".into()),
                note: None,
                is_failed_manual_run: false,
                ended: self.ended(has_leader),
            },
        )
    }

    fn cancel(&mut self, now: &str) {
        self.send(now, &Event::Cancel { attempt: self.attempt().attempt, note: "cancelled by ann".into() });
    }

    fn ask(&mut self, now: &str, wanted: Wanted) -> Reply {
        self.ids += 1;
        let request = request(self.ids, wanted, later(at(now), 2 * MINUTE));
        self.send(now, &Event::Ask { request, asked: self.job.requests.asked })
    }

    fn switch(&mut self, now: &str, label: &str, is_enabled: bool) {
        self.send(now, &Event::Switch { node: node(label), is_enabled });
    }

    fn watch(&mut self, now: &str) {
        self.watch_reminding(now, None);
    }

    fn watch_reminding(&mut self, now: &str, remind_after: Option<Duration>) {
        self.send(now, &Event::Watch { ended: self.ended(true), remind_after });
    }

    fn owed(&self) -> Vec<Time> {
        times(&self.job.listed(EPOCH..=Time::MAX))
    }

    fn owed_as(&self, reason: Reason) -> Vec<Time> {
        times(&self.job.owed.clone().into_iter().filter(|span| span.label.reason == reason).collect())
    }

    /// The alerts that wait for the hook.
    fn alerts(&self) -> Vec<AlertKind> {
        self.job.outbox.alerts.iter().map(|alert| alert.kind).collect()
    }
}

fn request(id: u64, wanted: Wanted, expires: Time) -> Request {
    Request { id: RequestId(id), wanted, by: Some("ann".into()), expires }
}

fn only(time: &str) -> RangeInclusive<Time> {
    at(time)..=at(time)
}

const fn repair(time: Time) -> Wanted {
    Wanted::Repair { time, if_cleared: false }
}

const REPAIR_ALL: Wanted = Wanted::RepairAll { first: EPOCH, last: Time::MAX, with_paused: false };

fn defaults(_: &mut Options) {}

fn after_an_hour() -> When {
    When::after(HOUR).unwrap()
}

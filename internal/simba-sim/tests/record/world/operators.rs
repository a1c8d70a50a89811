//! Commands, each in a process that may be paused or killed.

use std::rc::Rc;

use simba_core::{
    job::{Outcome, Progress, Refusal, Request, RequestId, Wanted},
    schedule::Pause,
};

use super::{Process, Regime, TICK, World, store::Writer};
use crate::{
    EPOCH, Event, MINUTE, Reply, Time,
    checker::{between, tracked},
    earlier, later,
    rng::Rng,
};

/// A command gives up after so many writes without an answer.
const TRIES: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Pause,
    Resume,
    Mark,
    MarkRange,
    Repair,
    RepairAll,
    Trigger,
    Backfill,
    Cancel,
    Retire,
}

impl Verb {
    pub(super) fn draw(rng: &mut Rng, regime: Regime) -> Vec<Self> {
        use Verb::{Backfill, Cancel, Mark, MarkRange, Pause, Repair, RepairAll, Resume, Retire, Trigger};
        let mut verbs =
            vec![Pause, Resume, Mark, MarkRange, Repair, RepairAll, Trigger, Backfill, Cancel, Retire];
        verbs.retain(|_| regime != Regime::Healthy && rng.chance(600));
        if verbs.is_empty() { vec![Trigger] } else { verbs }
    }
}

impl World {
    pub(super) fn spawn_command(self: &Rc<Self>) {
        let skew =
            if self.regime == Regime::Clocks && !self.is_calm.get() { self.pick(&[0, 0, -7, 15]) } else { 0 };
        let process = Rc::new(Process {
            is_command: true,
            skew: (skew * self.skew_unit()).into(),
            ..Process::default()
        });
        let verb = self.pick(&self.verbs.borrow());
        self.spawn(&process, Rc::clone(self).command(Writer::new(&process), verb));
    }

    async fn command(self: Rc<Self>, mut writer: Writer, verb: Verb) {
        let (now, ended) = (self.clock(&writer.process), self.ended());
        self.read(&mut writer).await;
        let Some(job) = writer.job().cloned() else { return };
        let writer = &mut writer;

        let recently = earlier(now, self.period() * 2);
        let mut past =
            [tracked(&job), between(&job.plan.when, recently, now), vec![earlier(now, MINUTE)]].concat();
        past.retain(|time| *time <= now);
        let last = self.pick(&past);
        let first = self.pick(&[EPOCH, self.pick(&past)]).min(last);

        let by = format!("user{}", self.id());
        let mark = |first| Event::Mark {
            times: first..=last,
            by: Some(by.clone()),
            note: None,
            is_failed_manual_run: false,
            ended,
        };
        let is_forced = self.chance(300);
        let wanted = match verb {
            Verb::Repair => Wanted::Repair { time: last, if_cleared: is_forced },
            Verb::RepairAll => Wanted::RepairAll { first, last, with_paused: is_forced },
            Verb::Trigger => Wanted::Trigger,
            Verb::Backfill => Wanted::Backfill(last),

            Verb::Pause => return self.pause(writer, now).await,
            Verb::Resume => {
                self.tell(writer, Event::Resume).await;
                return self.wake();
            }
            Verb::Mark => {
                let is_done = self.tell(writer, mark(last)).await == Some(Reply::Done);
                let is_settled = self.store.borrow().current.ghost.is_settled(last);
                return self.witness.borrow_mut().marked.extend((is_done && is_settled).then_some(last));
            }
            Verb::MarkRange => return drop(self.tell(writer, mark(first)).await),
            Verb::Cancel => {
                let Some(run) = job.run.or(job.restart) else { return };
                return drop(self.tell(writer, Event::Cancel { attempt: run.attempt, note: by }).await);
            }
            Verb::Retire => {
                let Some(ended) = ended.filter(|_| self.holder.borrow().is_none()) else { return };
                return drop(self.tell(writer, Event::Retire { ended }).await);
            }
        };
        self.ask(writer, wanted, by, job.requests.asked).await;
    }

    async fn tell(&self, writer: &mut Writer, event: Event) -> Option<Reply> {
        self.try_to_send(writer, TRIES, |_| event.clone()).await
    }

    /// A wake-up may be lost.
    fn wake(&self) {
        self.wakes.update(|wakes| wakes + u64::from(self.chance(700)));
    }

    async fn pause(&self, writer: &mut Writer, now: Time) {
        let mut pause = Pause::new(now);
        pause.until = self.pick(&[None, Some(later(now, 9 * TICK)), Some(later(now, self.period()))]);

        let reply = self.tell(writer, Event::Pause(pause.clone())).await;
        let is_unchanged = writer.job().map(|job| &job.pause) == self.job().as_ref().map(|job| &job.pause);
        if let Some(Reply::Paused(running)) = reply.filter(|_| pause.until.is_none() && is_unchanged) {
            self.witness.borrow_mut().pause = Some(running);
        }
    }

    /// A command that waits renews its request, and wakes the leader again.
    async fn ask(&self, writer: &mut Writer, wanted: Wanted, by: String, asked: u64) {
        let id = RequestId(self.id());
        let request = |now| Request { id, wanted, by: Some(by.clone()), expires: later(now, 2 * MINUTE) };
        let is_pending = |reply: &Option<Reply>| {
            matches!(reply, Some(Reply::Request(Progress::Waiting | Progress::Running)))
        };
        let tries = self.pick(&[1, TRIES]);

        let mut reply = None;
        for _ in 0..self.pick(&[1, 4, 20]) {
            reply = self.try_to_send(writer, tries, |now| Event::Ask { request: request(now), asked }).await;
            if !is_pending(&reply) {
                break;
            }
            self.wake();
            self.sleep().await;
        }
        if is_pending(&reply) || reply.is_none() {
            reply = self.tell(writer, Event::Withdraw { request: id, asked }).await;
        }
        self.trace(format_args!("{by} gets {reply:?}"));
        self.check_answer(wanted, by, reply);
    }

    fn check_answer(&self, wanted: Wanted, by: String, reply: Option<Reply>) {
        let mut witness = self.witness.borrow_mut();
        let attempt = witness.attempts.iter().rfind(|(run, _)| run.by.as_ref() == Some(&by));
        let outcome = attempt.map(|(_, outcome)| *outcome);

        match reply {
            Some(
                Reply::Request(Progress::Withdrawn | Progress::Refused | Progress::Expired)
                | Reply::Refused(Refusal::Full),
            ) => {
                self.need(outcome.is_none(), "a request that ran is denied");
                witness.denied.insert(by);
            }
            // A trigger may share the run of another, and a retirement deletes the attempts.
            Some(Reply::Request(Progress::Finished(Outcome::Succeeded, _)))
                if wanted != Wanted::Trigger && !witness.was_retired =>
            {
                self.need(outcome == Some(Some(Outcome::Succeeded)), "a false success");
            }
            _ => {}
        }
    }
}

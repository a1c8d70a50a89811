//! What a node does: it leads the job, runs its attempts, and delivers its alerts.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    time::Duration,
};

use simba_backend::{FencingToken, NodeLabel};
use simba_core::{
    job::{AttemptId, Ending, Kind, Outcome, Report, SenderId, step},
    schedule::{Calendar, Waiting},
};

use super::{Message, Process, ROUTES, Regime, TICK, World, faults::Fault, store::Writer};
use crate::{Event, HOUR, Job, MINUTE, Plan, Reply, Run, Term, Time, later};

/// A leader reads its record this often, in ticks, even without a wake-up.
const SWEEP: u64 = 15;

pub(super) struct Node {
    pub(super) process: Rc<Process>,
    pub(super) label: NodeLabel,
    pub(super) plan: RefCell<Plan>,
    pub(super) is_enabled: Cell<bool>,
    pub(super) enabled_since: Cell<Time>,
    pub(super) is_stopping: Cell<bool>,
    remind_after: Option<Duration>,
}

/// A node in one term.
struct Leader<'a> {
    world: &'a World,
    node: &'a Rc<Node>,
    number: u64,
    awake_since: Time,
    writes_lost_until: Option<Time>,
}

impl World {
    pub(super) fn boot(self: &Rc<Self>, label: &str) {
        let node = Rc::new(Node {
            process: Rc::default(),
            label: NodeLabel::new(label).unwrap(),
            plan: self.plan.clone(),
            is_enabled: true.into(),
            enabled_since: self.now.clone(),
            is_stopping: false.into(),
            remind_after: self.pick(&[None, Some(8 * TICK)]),
        });

        self.spawn(&node.process, Rc::clone(self).compete(Rc::clone(&node)));
        self.spawn(&node.process, Rc::clone(self).deliver_alerts(Rc::clone(&node)));
        self.nodes.borrow_mut().push(node);
    }

    /// Ends a node's process, and starts another with its label.
    pub(super) fn reboot(self: &Rc<Self>, node: &Rc<Node>) {
        node.process.is_dead.set(true);
        self.nodes.borrow_mut().retain(|other| !Rc::ptr_eq(other, node));
        self.boot(node.label.as_str());
    }

    async fn compete(self: Rc<Self>, node: Rc<Node>) {
        let mut writer = Writer::new(&node.process);
        let mut is_recorded_enabled = true;

        while !node.is_stopping.get() {
            let is_enabled = node.is_enabled.get();
            if is_enabled != is_recorded_enabled {
                is_recorded_enabled = is_enabled;
                self.send(&mut writer, |_| Event::Switch { node: node.label.clone(), is_enabled }).await;
            }
            if self.holder.borrow().is_some() || !node.is_enabled.get() || self.lasts(Fault::Outage) {
                self.sleep().await;
                continue;
            }

            self.terms.update(|terms| terms + 1);
            self.holder.replace(Some(Rc::clone(&node)));
            writer.cache = None;

            let now = self.clock(&node.process);
            let writes_lost_until =
                (self.regime == Regime::Lossy && !self.is_calm.get() && self.chance(300)).then_some(now);
            let mut leader = Leader {
                world: &self,
                node: &node,
                number: self.terms.get(),
                awake_since: now,
                writes_lost_until,
            };
            leader.lead(&mut writer).await;
            self.holder.borrow_mut().take_if(|holder| Rc::ptr_eq(holder, &node));
        }
        self.reboot(&node);
    }
}

impl Leader<'_> {
    fn is_valid(&self) -> bool {
        self.world.holder.borrow().is_some() && self.world.terms.get() == self.number
    }

    fn term(&self) -> Term {
        Term {
            token: FencingToken::new(self.number).unwrap(),
            node: self.node.label.clone(),
            plan: self.node.plan.borrow().clone(),
            routes: ROUTES.map(String::from).into(),
            enabled_since: self.node.enabled_since.get(),
            defined_since: self.node.enabled_since.get(),
            awake_since: self.awake_since,
            is_delayed: false,
            writes_lost_until: self.writes_lost_until,
        }
    }

    async fn lead(&mut self, writer: &mut Writer) {
        let (world, node) = (self.world, self.node);
        let moment = || (world.tick.get(), node.process.skew.get());
        let mut seen = moment();
        let mut wakes = None;
        let mut spread_ends = None;

        while self.is_valid() && node.is_enabled.get() && !node.is_stopping.get() {
            // A freeze or a jump of its clock.
            if moment().0 > seen.0 + 2 || moment().1.abs_diff(seen.1) > 60_000 {
                self.awake_since = world.clock(&node.process);
            }
            seen = moment();

            if writer.cache.is_none()
                || wakes != Some(world.wakes.get())
                || world.tick.get().is_multiple_of(SWEEP)
            {
                wakes = Some(world.wakes.get());
                world.read(writer).await;
            }

            if let Some(run) = self.start_or_wait(writer, &mut spread_ends).await {
                spread_ends = None;
                self.attempt(writer, run).await;
                seen = moment();
            } else {
                world.sleep().await;
            }
        }

        if self.is_valid() {
            world.send(writer, |_| Event::HandOver(self.term())).await;
        }
    }

    /// Steps a copy to learn whether a run is ready, and starts it once it has the lock.
    async fn start_or_wait(&self, writer: &mut Writer, spread_ends: &mut Option<Time>) -> Option<Run> {
        let world = self.world;
        let job = writer.cache.as_ref().and_then(|version| version.job.clone());
        let now = world.clock(&self.node.process);
        let attempt = AttemptId(world.id());
        let start = |spread_is_over| Event::Start { term: self.term(), attempt, spread_is_over };

        let ready = started(step(job.as_ref(), now, &start(true)).1);
        if let Some(run) = &ready {
            let spread = self.node.plan.borrow().options.spread;
            let drawn = spread_ends.unwrap_or_else(|| later(run.scheduled, spread * world.pick(&[0, 1])));
            let ends = *spread_ends.insert(drawn.min(later(now, spread)));

            let is_first_attempt = run.kind == Kind::Scheduled && run.number == 1;
            if !world.lasts(Fault::HeldLock) && (!is_first_attempt || now >= ends) {
                return started(world.send(writer, |now| start(now >= ends)).await);
            }
        }

        let waiting = ready.map(|run| {
            let mut waiting = Waiting::new(run.scheduled, None);
            waiting.is_moving = world.lasts(Fault::MovingQueue);
            waiting
        });
        let wait = |_| Event::Wait { term: self.term(), waiting: waiting.clone() };

        // An idle job makes no call, and a mere takeover is written at leisure.
        let waited = step(job.as_ref(), now, &wait(now)).0;
        let is_takeover = |old: &Job, new: &Job| {
            *old == Job {
                token: old.token,
                leader: old.leader.clone(),
                handed_over: old.handed_over,
                ..new.clone()
            }
        };
        let can_wait = job.as_ref().zip(waited.as_ref()).is_some_and(|(old, new)| is_takeover(old, new));
        if waited != job && (!can_wait || world.chance(200)) {
            world.send(writer, wait).await;
        }
        None
    }

    async fn attempt(&self, writer: &mut Writer, run: Run) {
        let world = self.world;
        let ending = if self.is_valid() {
            world.work_begins(&run);
            self.work(writer, &run).await
        } else {
            world.count("unstarted attempt");
            Outcome::Unstarted.into()
        };
        world.send(writer, |_| Event::End(run.clone(), ending.clone())).await;
    }

    async fn work(&self, writer: &mut Writer, run: &Run) -> Ending {
        let (world, is_calm) = (self.world, self.world.is_calm.get());
        let began = world.now.get();
        let hangs = world.lasts(Fault::Hang);
        let ticks = if hangs { 45 } else { world.pick(if is_calm { &[0, 1] } else { &[0, 0, 1, 1, 4, 9] }) };

        let mut outcome =
            if !is_calm && world.chance(world.failure_rate) { Outcome::Failed } else { Outcome::Succeeded };
        let mut plan = self.node.plan.borrow().clone();
        let mut is_completed = false;
        for tick in 0..ticks {
            world.sleep().await;
            let is_timed_out = !hangs && plan.options.timeout.is_some_and(|limit| TICK * tick >= limit);
            if let Some(cause) = self.why_it_stops(run).or(is_timed_out.then_some(Outcome::TimedOut)) {
                outcome = cause;
                break;
            }

            if plan != *self.node.plan.borrow() {
                plan = self.node.plan.borrow().clone();
                world.send(writer, |_| Event::Lead(self.term())).await;
            }
            if !is_completed && world.chance(50) {
                is_completed = true;
                world.work_ends(run, Outcome::Succeeded);
                world.send(writer, |_| Event::Complete(run.clone())).await;
            }
        }
        world.work_ends(run, if is_completed { Outcome::Succeeded } else { outcome });

        let report = Report {
            duration: Some(world.now.get().saturating_since(began)),
            error: (outcome == Outcome::Failed).then(|| "disk full".into()),
            ..Report::default()
        };
        Ending {
            is_uncertain: outcome == Outcome::Interrupted && world.chance(300),
            report,
            ..outcome.into()
        }
    }

    fn why_it_stops(&self, run: &Run) -> Option<Outcome> {
        let world = self.world;
        if !self.is_valid() || (self.node.is_stopping.get() && !world.is_calm.get()) {
            return Some(world.pick(&[Outcome::Succeeded, Outcome::Interrupted, Outcome::Interrupted]));
        }

        let stored = world.job().and_then(|job| job.run);
        stored
            .filter(|stored| stored.attempt == run.attempt && stored.is_cancelled)
            .map(|_| Outcome::Cancelled)
    }
}

fn started(reply: Reply) -> Option<Run> {
    if let Reply::Started(run) = reply { run } else { None }
}

/// The rules for work.
impl World {
    fn work_begins(&self, run: &Run) {
        self.trace(format_args!("work begins for {:?}", run.attempt));
        self.count(&format!("{:?}", run.kind));
        let skipped_hour =
            run.when.local(run.scheduled).filter(|local| local.starts_with("2027-03-28T03:00"));
        let events = [
            ("retry", run.retries > 0),
            ("restart", run.restarts > 0),
            ("daylight saving time", skipped_hour.is_some()),
        ];
        events.iter().filter(|(_, holds)| *holds).for_each(|(event, _)| self.count(event));

        let mut witness = self.witness.borrow_mut();
        let earlier = || witness.attempts.iter().map(|(earlier, _)| earlier);
        let may_repeat = matches!(run.kind, Kind::Trigger | Kind::Backfill);
        let is_paused = witness.pause.is_some_and(|allowed| allowed != Some(run.attempt));
        self.need(earlier().all(|earlier| earlier.attempt != run.attempt), "an attempt starts twice");
        self.need(
            may_repeat || !witness.marked.contains(&run.scheduled),
            "work begins after its mark has returned",
        );
        self.need(run.kind != Kind::Scheduled || !is_paused, "work begins after a pause has returned");

        if let Some(by) = &run.by {
            let has_run = earlier().any(|earlier| earlier.by == run.by && earlier.scheduled == run.scheduled);
            self.need(!witness.denied.contains(by), "a withdrawn request runs");
            self.need(!has_run || run.retries > 0, "a request runs twice");
        }
        witness.attempts.push((run.clone(), None));
    }

    fn work_ends(&self, run: &Run, outcome: Outcome) {
        let mut witness = self.witness.borrow_mut();
        let known = witness.attempts.iter_mut().rfind(|(known, _)| known.attempt == run.attempt);
        known.into_iter().for_each(|(_, known)| *known = Some(outcome));
    }
}

/// Alerts.
impl World {
    async fn deliver_alerts(self: Rc<Self>, node: Rc<Node>) {
        let mut writer = Writer::new(&node.process);
        // The sender of each route, and since which tick this node has seen it.
        let mut senders = [(None, 0); 2];

        loop {
            self.sleep().await;
            if !node.is_enabled.get() {
                continue;
            }

            let (ended, watched_at) = (self.ended(), self.now.get());
            writer.cache = None;
            self.send(&mut writer, |_| Event::Watch { ended, remind_after: node.remind_after }).await;
            let Some(job) = writer.job().cloned() else { continue };
            self.check_silence(&job, watched_at);

            for (at, (sender, since)) in senders.iter_mut().enumerate() {
                let Some(route) = job.outbox.routes.get(ROUTES[at]) else { continue };
                if route.sender != *sender {
                    (*sender, *since) = (route.sender, self.tick.get());
                }
                if route.sent < job.outbox.latest {
                    self.deliver(&mut writer, at, sender.filter(|_| self.tick.get() >= *since + 2)).await;
                }
            }
        }
    }

    /// A job that was watched at this time, and has done nothing for a period and an hour, has had an alert.
    fn check_silence(&self, job: &Job, watched_at: Time) {
        let pause = job.pause.as_ref().filter(|pause| pause.resumed.is_none());
        let paused_until = pause.map(|pause| pause.until.unwrap_or(Time::MAX));
        let since = self.witness.borrow().active_at.max(paused_until.unwrap_or_default());

        let options = &job.plan.options;
        let next_run =
            job.plan.when.delay().map(|delay| later(since, delay)).or(job.plan.when.next_after(since));
        let longest = Duration::from_millis(job.health.durations.iter().max().copied().unwrap_or(0));
        let allowed =
            options.spread + options.initial_delay.unwrap_or_default() + MINUTE + HOUR.max(2 * longest);

        let is_stalled = next_run.is_some_and(|next| watched_at > later(next, allowed));
        let is_exact = self.regime == Regime::Faults && self.job().as_ref() == Some(job);
        assert!(job.outbox.trouble().is_some() || !is_stalled || !is_exact, "a job stalls in silence");
    }

    async fn deliver(&self, writer: &mut Writer, at: usize, stalled: Option<SenderId>) {
        let sender = SenderId(self.id());
        let in_summary = !self.is_calm.get() && self.chance(150);
        let take = |_| Event::Take { route: ROUTES[at].into(), sender, stalled, in_summary };
        let Reply::Alerts(Some(batch)) = self.send(writer, take).await else { return };
        stalled.inspect(|_| self.count("stalled sender"));

        let delivered = (!self.lasts(Fault::BrokenRoute(at))).then_some(batch.until);
        if delivered.is_some() {
            self.pass().await;
            let messages = batch.alerts.iter().map(|alert| Message {
                number: alert.number,
                kind: alert.kind,
                in_summary,
                sender: Rc::clone(&writer.process),
            });
            self.witness.borrow_mut().inboxes[at].extend(messages);
        }
        self.send(writer, |_| Event::Sent { route: ROUTES[at].into(), sender, delivered }).await;
    }
}

//! Nodes, operators and alert senders around one record.
//!
//! Each actor is a future. It gives up its turn between two calls to the store, and sleeps until the next
//! tick when it has nothing to do. A tick takes 30 s, unless the world leaps over a stretch of time.

mod faults;
mod nodes;
mod operators;
mod store;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    fmt::Arguments,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use simba_backend::FencingToken;
use simba_core::{
    job::{AlertKind, AttemptId, Kind, Outcome, Progress},
    schedule::Calendar,
};

use self::{faults::Fault, nodes::Node, operators::Verb, store::Store};
use crate::{HOUR, Job, Plan, Run, Time, earlier, later, rng::Rng};

const TICK: Duration = Duration::from_secs(30);
const ROUTES: [&str; 2] = ["hook", "mail"];

/// Which faults a world has, and so which rules hold in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Regime {
    /// Only deploys, triggers and short waits. Nothing is owed, and nobody gets an alert.
    Healthy,
    /// Every fault that the guarantees cover.
    Faults,
    /// Wrong clocks too, which may delay an alert.
    Clocks,
    /// The store loses writes, so only the rules of a single write and of coming to rest apply.
    Lossy,
}

/// A node or a command.
#[derive(Debug, Default)]
struct Process {
    is_command: bool,
    is_dead: Cell<bool>,
    frozen_until: Cell<u64>,
    /// How far its clock is ahead, in milliseconds.
    skew: Cell<i64>,
}

struct Actor {
    process: Rc<Process>,
    future: Pin<Box<dyn Future<Output = ()>>>,
}

/// An alert that has reached people.
struct Message {
    number: u64,
    kind: AlertKind,
    in_summary: bool,
    sender: Rc<Process>,
}

/// What users see, apart from the record.
#[derive(Default)]
struct Witness {
    /// The attempts whose work has begun, in that order, with their outcomes.
    attempts: Vec<(Run, Option<Outcome>)>,
    /// Operators who were told that their request has not run.
    denied: BTreeSet<String>,
    /// Times whose mark has returned.
    marked: BTreeSet<Time>,
    /// Set once an endless pause has returned: the attempt that may still begin.
    pause: Option<Option<AttemptId>>,
    /// The numbers of the alerts about failures.
    failures: Vec<u64>,
    inboxes: [Vec<Message>; 2],
    was_retired: bool,
    /// When anything last happened that may postpone an alert.
    active_at: Time,
}

struct World {
    regime: Regime,
    /// Whether the job runs about daily by a real calendar, and not every few minutes.
    is_daily: bool,
    is_traced: bool,
    faults: Vec<Fault>,
    verbs: RefCell<Vec<Verb>>,
    /// In how many of a thousand cases an attempt fails.
    failure_rate: u64,

    rng: RefCell<Rng>,
    ids: Cell<u64>,
    counts: RefCell<BTreeMap<String, u64>>,
    tick: Cell<u64>,
    now: Cell<Time>,
    /// No fault strikes any more.
    is_calm: Cell<bool>,
    /// Until which tick a fault lasts.
    lasting: RefCell<BTreeMap<Fault, u64>>,

    store: RefCell<Store>,
    /// The number of terms so far, and the node whose term lasts.
    terms: Cell<u64>,
    holder: RefCell<Option<Rc<Node>>>,
    /// Counts the wake-ups that commands have sent.
    wakes: Cell<u64>,
    /// The definition that new nodes get.
    plan: RefCell<Plan>,
    nodes: RefCell<Vec<Rc<Node>>>,
    witness: RefCell<Witness>,

    /// The actors that begin with the next tick.
    spawned: RefCell<Vec<Actor>>,
    /// Whether the actor that has just had its turn waits for the next tick.
    is_asleep: Cell<bool>,
}

/// Panics if the world of this seed breaks a rule. Returns how often each event has happened.
pub(crate) fn simulate(seed: u64, is_traced: bool) -> BTreeMap<String, u64> {
    let world = Rc::new(World::new(seed, is_traced));
    let mut actors = Vec::new();
    for label in ["a", "b", "c"].into_iter().take(1 + world.below(3)) {
        world.boot(label);
    }

    let pace = if world.regime == Regime::Healthy { 100 } else { world.pick(&[80, 250, 600]) };
    for _ in 0..100 {
        world.play_tick(&mut actors, pace);
    }

    world.come_to_rest(&mut actors);
    world.check_inboxes();
    world.spawned.take();
    world.counts.take()
}

/// Chance, time and turns.
impl World {
    fn new(seed: u64, is_traced: bool) -> Self {
        use Regime::{Clocks, Faults, Healthy, Lossy};
        let regime = [Healthy, Faults, Faults, Faults, Faults, Clocks, Clocks, Lossy][(seed % 8) as usize];
        let mut rng = Rng::new(seed);
        let is_daily = rng.chance(400);

        // Two days before Berlin changes its clocks, in spring and in autumn.
        let start = Time::from_millis(rng.pick(&[1_806_019_200_000, 1_824_768_000_000])).unwrap();
        Self {
            regime,
            is_daily,
            is_traced,
            faults: Fault::draw(&mut rng, regime),
            verbs: Verb::draw(&mut rng, regime).into(),
            failure_rate: rng.pick(&[0, 200, 600]),
            store: Store::draw(&mut rng).into(),
            plan: faults::draw_plan(&mut rng, regime, is_daily).into(),
            rng: rng.into(),
            ids: 0.into(),
            counts: RefCell::default(),
            tick: 0.into(),
            now: start.into(),
            is_calm: (regime == Healthy).into(),
            lasting: RefCell::default(),
            terms: 0.into(),
            holder: None.into(),
            wakes: 0.into(),
            nodes: RefCell::default(),
            witness: Witness { active_at: start, ..Witness::default() }.into(),
            spawned: RefCell::default(),
            is_asleep: false.into(),
        }
    }

    fn chance(&self, per_mille: u64) -> bool {
        self.rng.borrow_mut().chance(per_mille)
    }

    fn below(&self, count: usize) -> usize {
        self.rng.borrow_mut().index(count)
    }

    fn pick<T: Clone>(&self, of: &[T]) -> T {
        of[self.below(of.len())].clone()
    }

    fn id(&self) -> u64 {
        self.ids.update(|id| id + 1);
        self.ids.get()
    }

    fn count(&self, event: &str) {
        *self.counts.borrow_mut().entry(event.into()).or_default() += 1;
    }

    fn trace(&self, what: Arguments<'_>) {
        if self.is_traced {
            eprintln!("{:3} {:?} {what}", self.tick.get(), self.now.get());
        }
    }

    /// A rule about effects, which a store that loses writes cannot keep.
    #[track_caller]
    fn need(&self, holds: bool, rule: &str) {
        assert!(holds || self.regime == Regime::Lossy, "{rule}");
    }

    fn clock(&self, process: &Process) -> Time {
        Time::from_i64(self.now.get().as_i64() + process.skew.get()).unwrap()
    }

    /// The highest token whose term is over.
    fn ended(&self) -> Option<FencingToken> {
        FencingToken::new(self.terms.get() - u64::from(self.holder.borrow().is_some()))
    }

    fn job(&self) -> Option<Job> {
        self.store.borrow().current.job.clone().filter(|job| !job.is_retired())
    }

    fn spawn(&self, process: &Rc<Process>, future: impl Future<Output = ()> + 'static) {
        self.spawned.borrow_mut().push(Actor { process: Rc::clone(process), future: Box::pin(future) });
    }

    /// Lets other actors go first.
    async fn pass(&self) {
        let mut has_passed = false;
        std::future::poll_fn(|_| {
            if std::mem::replace(&mut has_passed, true) { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    async fn sleep(&self) {
        self.is_asleep.set(true);
        self.pass().await;
    }

    /// `pace` is the chance of a fault, and that of a command, in a thousand.
    fn play_tick(self: &Rc<Self>, actors: &mut Vec<Actor>, pace: u64) {
        self.advance();
        let is_gone = |node: &mut Rc<Node>| {
            node.process.is_dead.get() || node.process.frozen_until.get() > self.tick.get() + 1
        };
        self.holder.borrow_mut().take_if(is_gone);
        if self.chance(pace) {
            self.spawn_command();
        }
        actors.retain(|actor| !actor.process.is_dead.get());
        actors.append(&mut self.spawned.borrow_mut());

        let turns = if self.is_calm.get() { usize::MAX } else { self.pick(&[8, 40, usize::MAX, usize::MAX]) };
        let strikes_at = self.chance(pace).then(|| self.below(12));
        let mut awake = std::mem::take(actors);
        for turn in 0..turns {
            if strikes_at == Some(turn) {
                self.strike();
            }
            self.land_late_write();
            if awake.is_empty() {
                break;
            }

            assert!(turn < 3_000, "an actor spins");
            let mut actor = awake.swap_remove(self.below(awake.len()));
            if self.give_turn(&mut actor).is_pending() {
                if self.is_asleep.take() { actors.push(actor) } else { awake.push(actor) }
            }
        }
        actors.append(&mut awake);
    }

    fn give_turn(&self, actor: &mut Actor) -> Poll<()> {
        let process = &actor.process;
        if process.is_command && !self.is_calm.get() && self.chance(10) {
            process.is_dead.set(self.chance(500));
            process.frozen_until.set(self.tick.get() + 6);
        }

        if process.is_dead.get() || process.frozen_until.get() > self.tick.get() {
            self.is_asleep.set(true);
            return Poll::Pending;
        }
        actor.future.as_mut().poll(&mut Context::from_waker(Waker::noop()))
    }

    /// Begins the next tick. A leap over hours stands for a long run, outage or wait. Without faults, a world
    /// only leaps while its job is idle, and to just before the next run.
    fn advance(&self) {
        let now = later(self.now.get(), TICK);
        let next_run = self.job().and_then(|job| {
            let next = job.next_at.or_else(|| job.plan.when.next_after(job.cursor))?;
            (!self.is_calm.get() || is_at_rest(&job)).then(|| earlier(next, TICK * self.pick(&[1, 2, 3])))
        });

        let leap = match (self.is_calm.get(), self.is_daily) {
            (true, true) => next_run,
            (true, false) => None,
            (false, true) if self.chance(200) => next_run,
            (false, true) => self.chance(50).then(|| later(now, HOUR * self.pick(&[2, 9, 30]))),
            (false, false) => self.chance(3).then(|| later(now, HOUR + 9 * TICK)),
        };
        self.tick.update(|tick| tick + 1);
        self.now.set(leap.unwrap_or(now).max(now));
    }
}

fn is_at_rest(job: &Job) -> bool {
    let mut requests = job.requests.list.iter();
    let mut routes = job.outbox.routes.values();
    job.run.is_none()
        && job.restart.is_none()
        && job.open.is_empty()
        && requests.all(|queued| !matches!(queued.progress, Progress::Waiting | Progress::Running))
        && routes.all(|route| route.sent == job.outbox.latest && route.sender.is_none())
}

/// The rules for the end of a world.
impl World {
    /// After the last fault, the job must run again, recover, and have nothing left to do.
    fn come_to_rest(self: &Rc<Self>, actors: &mut Vec<Actor>) {
        let no_clock_beyond = self.heal();
        let has_run = || {
            let is_new_success = |(run, outcome): &(Run, Option<Outcome>)| {
                run.kind == Kind::Scheduled
                    && run.scheduled > no_clock_beyond
                    && *outcome == Some(Outcome::Succeeded)
            };
            self.witness.borrow().attempts.iter().any(is_new_success)
        };

        for tick in 0..400 {
            if tick % 10 == 0
                && self.job().is_some_and(|job| job.pause.is_some_and(|pause| pause.resumed.is_none()))
            {
                self.verbs.replace(vec![Verb::Resume]);
                self.spawn_command();
            }
            self.play_tick(actors, 0);

            if let Some(job) =
                self.job().filter(|job| is_at_rest(job) && job.outbox.trouble().is_none() && has_run())
            {
                let is_spotless = job.outbox.latest == 0 && job.owed.is_empty() && job.cut.is_none();
                return assert!(
                    is_spotless || self.regime != Regime::Healthy,
                    "a healthy job alerts or owes"
                );
            }
        }
        panic!("the job does not come to rest");
    }

    fn check_inboxes(&self) {
        let witness = self.witness.borrow();
        for inbox in &witness.inboxes {
            let is_reported = |number: &u64| {
                inbox.iter().any(|message| message.number >= *number && message.kind == AlertKind::Failing)
            };
            self.need(witness.failures.iter().all(is_reported), "a failure is not reported");

            let is_recovery = |message: &&Message| message.kind == AlertKind::Recovered;
            let pages = || inbox.iter().filter(|message| !message.in_summary || is_recovery(message));
            if let Some(last) = pages().next_back().filter(|_| !witness.was_retired) {
                let latest = pages().max_by_key(|message| message.number);
                self.need(latest.as_ref().is_some_and(is_recovery), "a page has no recovery");
                self.need(
                    is_recovery(&last) || last.sender.is_dead.get(),
                    "a living sender leaves a stale last word",
                );
            }
        }
    }
}

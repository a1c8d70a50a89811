//! The compare-and-set record, and the one loop of all writers.

use std::rc::Rc;

use simba_core::job::{AlertKind, step};

use super::{Process, World};
use crate::{
    Event, Job, Reply, Time,
    checker::{Ghost, Write, decode, encode, tracked},
    rng::Rng,
};

/// One version of the record, with what the checker knew then.
#[derive(Default)]
pub(super) struct Version {
    pub(super) number: u64,
    pub(super) job: Option<Job>,
    pub(super) ghost: Ghost,
}

/// A write on its way.
struct Request {
    base: Rc<Version>,
    now: Time,
    event: Event,
    job: Option<Job>,
    reply: Reply,
}

/// What happens to a write whose sender gets no answer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Unanswered,
    Late,
    Dropped,
}

pub(super) struct Store {
    pub(super) current: Rc<Version>,
    past: Vec<Rc<Version>>,
    late: Vec<Request>,
    /// The chance of each fate, in a thousand.
    fates: [(Fate, u64); 3],
}

impl Store {
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let fates = [Fate::Unanswered, Fate::Late, Fate::Dropped].map(|fate| (fate, rng.pick(&[0, 30, 150])));
        Self { current: Rc::default(), past: Vec::new(), late: Vec::new(), fates }
    }

    /// Loses the last writes. Their versions are then used again.
    pub(super) fn roll_back(&mut self, writes: usize) {
        if self.past.len() > 4 {
            self.current = Rc::clone(&self.past[self.past.len() - writes]);
        }
    }

    pub(super) fn drop_late_writes(&mut self) {
        self.late.clear();
    }
}

/// An actor's connection to the store.
pub(super) struct Writer {
    pub(super) process: Rc<Process>,
    pub(super) cache: Option<Rc<Version>>,
    /// The version on which a write depends that may still land.
    doubt: Option<u64>,
}

impl Writer {
    pub(super) fn new(process: &Rc<Process>) -> Self {
        Self { process: Rc::clone(process), cache: None, doubt: None }
    }

    /// The job as it has last read or written it.
    pub(super) fn job(&self) -> Option<&Job> {
        self.cache.as_ref()?.job.as_ref().filter(|job| !job.is_retired())
    }
}

impl World {
    pub(super) async fn read(&self, writer: &mut Writer) -> Rc<Version> {
        self.pass().await;
        let version = Rc::clone(&self.store.borrow().current);
        self.pass().await;

        writer.cache = Some(Rc::clone(&version));
        version
    }

    pub(super) async fn send(&self, writer: &mut Writer, event: impl Fn(Time) -> Event) -> Reply {
        self.try_to_send(writer, u32::MAX, event).await.expect("a node never gives up")
    }

    /// Reads, steps, compares and sets. `None` after so many writes without an answer.
    pub(super) async fn try_to_send(
        &self,
        writer: &mut Writer,
        mut tries: u32,
        event: impl Fn(Time) -> Event,
    ) -> Option<Reply> {
        while tries > 0 {
            let is_fresh = writer.cache.is_none();
            let base = match writer.cache.clone() {
                Some(cached) => cached,
                None => self.read(writer).await,
            };
            writer.cache = None;

            let now = self.clock(&writer.process);
            let event = event(now);
            let (job, reply) = step(base.job.as_ref(), now, &event);
            let request = Request { base, now, event, job, reply };

            // While an unanswered write may land, even an unchanged record is written.
            let may_be_overtaken = writer.doubt == Some(request.base.number);
            if request.job == request.base.job && !may_be_overtaken {
                if is_fresh {
                    request.as_write().check_log();
                    writer.cache = Some(request.base);
                    return Some(request.reply);
                }
                continue;
            }

            let (number, reply) = (request.base.number, request.reply.clone());
            match self.write(request).await {
                Ok(None) => {}
                Ok(written) => {
                    writer.cache = written;
                    return Some(reply);
                }
                Err(_) => {
                    writer.doubt = Some(number);
                    tries -= 1;
                }
            }
        }
        None
    }

    /// Returns the new version, or `None` after a conflict.
    async fn write(&self, request: Request) -> Result<Option<Rc<Version>>, Fate> {
        self.pass().await;
        let fates = self.store.borrow().fates;
        let fate = fates.into_iter().find(|(_, rate)| !self.is_calm.get() && self.chance(*rate));

        let result = match fate {
            None => Ok(self.land(request)),
            Some((fate, _)) => {
                match fate {
                    Fate::Unanswered => drop(self.land(request).inspect(|_| self.count("unanswered write"))),
                    Fate::Late => self.store.borrow_mut().late.push(request),
                    Fate::Dropped => {}
                }
                Err(fate)
            }
        };
        self.pass().await;
        result
    }

    pub(super) fn land_late_write(&self) {
        let waiting = self.store.borrow().late.len();
        if waiting > 0 && self.chance(100) {
            let request = self.store.borrow_mut().late.swap_remove(self.below(waiting));
            self.land(request).inspect(|_| self.count("late write"));
        }
    }

    fn land(&self, request: Request) -> Option<Rc<Version>> {
        if request.base.number != self.store.borrow().current.number {
            self.count("conflict");
            return None;
        }
        self.trace(format_args!("at {:?}: {:?} -> {:?}", request.now, request.event, request.reply));
        if let Some(job) = request.job.as_ref().filter(|_| self.is_traced) {
            self.trace(format_args!("    {}", encode(&mut Job { log: Default::default(), ..job.clone() })));
        }

        let mut ghost = request.base.ghost.clone();
        ghost.check(&request.as_write());
        self.witness(&request);

        // Parsing a cron expression takes long, so only some writes pass through their text.
        if let Some(mut job) = request.job.clone().filter(|_| request.base.number.is_multiple_of(16)) {
            assert_eq!(Some(decode(&encode(&mut job))), request.job, "the text of a record loses something");
        }

        let written = Rc::new(Version { number: request.base.number + 1, job: request.job, ghost });
        let mut store = self.store.borrow_mut();
        let replaced = std::mem::replace(&mut store.current, Rc::clone(&written));
        store.past.push(replaced);
        Some(written)
    }

    fn witness(&self, request: &Request) {
        let mut witness = self.witness.borrow_mut();
        if matches!(request.event, Event::Resume) {
            witness.pause = None;
        }
        let (Some(old), Some(new)) = (&request.base.job, &request.job) else {
            witness.active_at = self.now.get();
            return;
        };

        for alert in new.outbox.alerts.iter().filter(|alert| alert.number > old.outbox.latest) {
            self.count(&format!("{:?}", alert.kind));
            witness.failures.extend((alert.kind == AlertKind::Failing).then_some(alert.number));
        }
        if new.retired > old.retired {
            self.count("retirement");
            witness.was_retired = true;
            witness.failures.clear();
            witness.attempts.clear();
            witness.marked.clear();
        }

        let is_routine = request.event.term().is_some()
            || matches!(
                request.event,
                Event::Watch { .. }
                    | Event::Take { .. }
                    | Event::Sent { .. }
                    | Event::Ask { .. }
                    | Event::Withdraw { .. }
            );
        let is_unchanged = old.run == new.run && old.plan == new.plan && old.switches == new.switches;
        if !is_routine || !is_unchanged || old.is_retired() {
            witness.active_at = self.now.get();
        }
        self.count_states(old, new);
    }

    fn count_states(&self, old: &Job, new: &Job) {
        if new.owed != old.owed {
            for debt in new.owed.iter().map(|span| span.label) {
                self.count(&format!("{:?}", debt.reason));
                let flags = [("cleared", debt.is_cleared), ("uncertain", debt.is_uncertain)];
                flags.iter().filter(|(_, is_set)| *is_set).for_each(|(flag, _)| self.count(flag));
            }
        }

        let is_edited = old.plan.when != new.plan.when && old.since != new.since;
        let has_moved_time = || new.anchor.as_ref().is_some_and(|anchor| anchor.when == new.plan.when);
        let states = [
            ("moved time", is_edited && has_moved_time() && tracked(new).len() > tracked(old).len()),
            ("moot attempt", new.run.as_ref().is_some_and(|run| run.is_moot && !run.is_completed)),
            ("mark ahead", new.marked.iter().any(|range| *range.end() > new.cursor)),
            ("rewind", new.cursor < old.cursor && !new.is_retired()),
            ("evicted request", new.requests.asked > 12),
        ];
        states.iter().filter(|(_, holds)| *holds).for_each(|(state, _)| self.count(state));
    }
}

impl Request {
    fn as_write(&self) -> Write<'_> {
        let (old, new) = (self.base.job.as_ref(), self.job.as_ref());
        Write { now: self.now, event: &self.event, old, new, reply: &self.reply }
    }
}

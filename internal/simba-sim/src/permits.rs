//! Tasks that take permits of one semaphore while it is resized: the real [`Search`] on the reference store.
//!
//! Each task has a session. The seed picks which task makes its next call, so a task may pause anywhere, also between two slots of a
//! listing. Tasks die, and some expect an outdated count. The other worlds check that a slot, which is a lease, has one owner.
//!
//! | rule | what must hold |
//! |---|---|
//! | limit | a slot that was won after the last resize does not make the permits exceed the count |
//! | count | a task gets a permit only if its count was in force during its search, and one at least as high after it had won its slot |
//! | room | if as many tasks as there are slots try at once, each gets a permit |

use std::{sync::Arc, time::Duration};

use simba_backend::{Acquired, LeaseName, NodeLabel, Outcome, Owner, SessionId};
use simba_core::semaphore::{Count, Search, Step, slot_name};
use simba_memory::Store;

use crate::{rng::Rng, world::Violation};

const MOST_SLOTS: u32 = 6;
const TASKS: usize = 10;

/// What has happened in a world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Permits {
    /// Permits that were granted.
    pub granted: u32,
    /// Slots that were won and released, because removed slots were still held.
    pub yielded: u32,
    /// Tasks that were refused for their count.
    pub refused: u32,
    /// Permits that were granted under a higher count than the task's own.
    pub raised: u32,
}

struct Task {
    session: SessionId,
    slots: u32,
    search: Search,
    step: Step,
    /// The slots that a listing has read so far, and the held ones among them.
    listing: (u32, Vec<u32>),
    /// The version of the count when the search began, and when it won a slot.
    begun: u64,
    won: Option<u64>,
    has_permit: bool,
}

struct Site {
    store: Store,
    rng: Rng,
    /// Each count that was in force.
    counts: Vec<u32>,
    tasks: Vec<Task>,
    sessions: u128,
    sum: Permits,
}

/// Simulates so many steps.
///
/// # Errors
/// The first rule that is broken.
pub fn permits(seed: u64, steps: u64) -> Result<Permits, Violation> {
    let mut rng = Rng::new(seed);
    let counts = vec![any_count(&mut rng)];
    let mut site = Site {
        store: Store::default(),
        rng,
        counts,
        tasks: Vec::new(),
        sessions: 0,
        sum: Permits::default(),
    };
    let broken = |at: u64| move |(rule, text)| Violation { rule, at, text };
    site.fill().map_err(broken(0))?;
    while site.tasks.len() < TASKS {
        let task = site.task(site.count().value, true, None);
        site.tasks.push(task);
    }
    for at in 0..steps {
        if site.rng.chance(10) {
            site.counts.push(any_count(&mut site.rng));
        }
        // The first tasks are much quicker than the last.
        let among = 1 + site.rng.index(TASKS);
        let index = site.rng.index(among);
        let ends = site.rng.chance(if site.tasks[index].has_permit { 100 } else { 5 });
        if ends || !site.advance(index).map_err(broken(at))? {
            site.replace(index);
        }
    }
    site.tasks.drain(..).for_each(|task| site.store.close(task.session));
    site.fill().map_err(broken(steps))?;
    Ok(site.sum)
}

fn any_count(rng: &mut Rng) -> u32 {
    1 + u32::try_from(rng.below(MOST_SLOTS.into())).unwrap_or(0)
}

fn lease(slot: u32) -> LeaseName {
    LeaseName::new(&slot_name("api", slot)).unwrap_or_else(|error| panic!("{error}"))
}

type Broken<T> = Result<T, (&'static str, String)>;

impl Site {
    fn count(&self) -> Count {
        Count { version: self.counts.len() as u64, value: self.counts[self.counts.len() - 1] }
    }

    fn task(&mut self, slots: u32, waits: bool, drained: Option<Count>) -> Task {
        self.sessions += 1;
        let (session, label) = (SessionId::new(self.sessions), NodeLabel::sanitized("sim"));
        let owner = Owner { node: label.clone(), host: label, pid: 1, version: "0".into() };
        self.store.open(0, session, Duration::from_secs(15), Arc::new(owner));
        let (search, begun) = (Search::new(slots, waits, drained, self.rng.next()), self.count().version);
        Task {
            session,
            slots,
            search,
            step: Step::Read,
            listing: (0, Vec::new()),
            begun,
            won: None,
            has_permit: false,
        }
    }

    /// Ends a task, which frees its slot. The next one inherits what it knew, and usually has the current count.
    fn replace(&mut self, index: usize) {
        let old = &self.tasks[index];
        self.store.close(old.session);
        let (slots, drained) =
            (if self.rng.chance(800) { self.count().value } else { old.slots }, old.search.drained());
        let waits = self.rng.chance(500);
        self.tasks[index] = self.task(slots, waits, drained);
    }

    /// Lets one task for each slot try once, on an empty semaphore.
    fn fill(&mut self) -> Broken<()> {
        let slots = self.count().value;
        self.tasks = (0..slots).map(|_| self.task(slots, false, None)).collect();
        while self.tasks.iter().any(|task| !task.has_permit) {
            let index = self.rng.index(self.tasks.len());
            if !self.advance(index)? {
                return Err(("room", format!("one of {slots} tasks got none of {slots} slots")));
            }
        }
        Ok(())
    }

    /// Makes the next call of a task. Returns `false` if its search has failed.
    fn advance(&mut self, index: usize) -> Broken<bool> {
        let count = self.count();
        let permits = self.tasks.iter().filter(|task| task.has_permit).count();
        let Self { store, rng, counts, tasks, sum, .. } = self;
        let task = &mut tasks[index];
        let is_held =
            |store: &Store, slot| store.recorded(&lease(slot)).is_some_and(|(owner, _)| owner.is_some());
        task.step = match task.step.clone() {
            Step::Read => task.search.read(count),
            Step::List if task.listing.0 < MOST_SLOTS => {
                let (slot, held) = &mut task.listing;
                held.extend(is_held(store, *slot).then_some(*slot));
                *slot += 1;
                Step::List
            }
            Step::List => task.search.listed(&std::mem::take(&mut task.listing).1),
            Step::Try(slots) => {
                let names: Vec<LeaseName> = slots.iter().map(|slot| lease(*slot)).collect();
                let Acquired::Judged { outcomes, .. } = store.acquire(0, task.session, &names) else {
                    return Ok(false);
                };
                // It keeps a surplus win until it ends, which is longer than a client does.
                let won = outcomes.iter().position(|outcome| matches!(outcome, Outcome::Won { .. }));
                task.won = won.map(|_| count.version);
                task.search.tried(won.map(|at| slots[at]))
            }
            Step::Wait => {
                let free: Vec<u32> = (0..task.slots).filter(|slot| !is_held(store, *slot)).collect();
                if free.is_empty() { Step::Wait } else { Step::Try(vec![rng.pick(&free)]) }
            }
            Step::Admit if task.has_permit => Step::Admit,
            Step::Admit => {
                let since = task.won.and_then(|version| counts.get(usize::try_from(version).ok()? - 1..));
                let has_agreed =
                    counts.iter().zip(1..).any(|(count, at)| at >= task.begun && *count == task.slots);
                if !has_agreed || !since.is_some_and(|since| since.iter().any(|count| *count >= task.slots)) {
                    return Err((
                        "count",
                        format!("a task with {} slots got a permit under {since:?}", task.slots),
                    ));
                }
                if task.won == Some(count.version) && permits >= count.value as usize {
                    return Err(("limit", format!("a permit was added to {permits}, with {count:?}")));
                }
                task.has_permit = true;
                sum.granted += 1;
                sum.raised += u32::from(since.is_some_and(|since| !since.contains(&task.slots)));
                Step::Admit
            }
            Step::Full => {
                sum.yielded += u32::from(task.won.is_some());
                return Ok(false);
            }
            Step::Refuse(_) => {
                sum.refused += 1;
                return Ok(false);
            }
        };
        Ok(true)
    }
}

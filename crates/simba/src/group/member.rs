//! A member polls its group, and moves towards its target assignment.
//!
//! A member holds the lease of a slot, by which the others see it, and has an election for each partition
//! that it wants. After a crash, these leases expire with its session.
//!
//! Each poll lists the members. It also lists the partitions, unless they were all in place and the members
//! are unchanged. A failed poll changes nothing. A stale one makes the member compete for a held lease, or
//! give one up too early. A later poll corrects both.

use futures_util::future::try_join_all;
use simba_backend::{FencingToken, LeaseName, Roughly, SessionId};
use simba_core::{
    Instant, Role,
    group::{Identity, Roster, partition_name, record_name, slot_name},
    semaphore::Count,
};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::watch;

use super::{
    absence::Failures, assignment::Assignment, floor, gate::Gate, membership::Membership, stalls::Stalls,
    view::View,
};
use crate::{
    client::{Inspector, Simba},
    driver::Event,
    election::{Election, Term},
    error::Error,
    lock::LockTerm,
    metadata::count,
    runtime::wait::{Completion, lock},
};

/// How many partitions a member releases at a time, to raise their tokens.
const RAISES_AT_ONCE: usize = 16;

/// Starts the election of a partition.
pub(super) type Start = Box<dyn Fn(u32) -> Result<Election, Error> + Send + Sync>;

/// The options of a group that its member needs.
pub(super) struct MemberSettings {
    pub(super) client: Simba,
    pub(super) group: LeaseName,
    pub(super) partitions: u32,
    pub(super) grace: Duration,
    pub(super) moves: usize,
}

pub(super) struct Member {
    client: Simba,
    inspector: Inspector,
    group: LeaseName,
    partitions: u32,
    /// The others keep its partitions for so long, so each absence must be that much longer.
    grace: Duration,
    moves: usize,
    start: Start,
    gate: Gate,
    /// Only with a progress timeout.
    stalls: Option<Stalls>,
    failures: Arc<Mutex<Failures>>,
    assignment: watch::Sender<Assignment>,
    roster: Roster<Identity>,
    slot: Option<LockTerm>,
    /// The number of partitions by the group's record, and when it was read.
    recorded: Option<(Count, Instant)>,
    /// The [floor] at the last admission, and the resize that it belongs to.
    floor: Option<(Count, u64)>,
    /// The partitions that this member owns or competes for.
    elections: BTreeMap<u32, Election>,
    /// The partitions that it is giving up. Their names can be used again when the stop is complete.
    ending: BTreeMap<u32, Completion>,
    /// A partition that waits for its earlier run to return.
    hung: Idle,
    /// A partition that a session outside the group holds.
    taken: Idle,
    /// The last report, so that it is not repeated.
    reported: Option<String>,
    membership: Arc<Membership>,
}

/// A partition on which nobody works, and since when.
#[derive(Default)]
struct Idle(Option<(u32, Instant)>);

impl Idle {
    /// The partition, if it has been found again and again for this long.
    fn lasts(&mut self, found: Option<u32>, now: Instant, long: Duration) -> Option<u32> {
        let before = self.0;
        self.0 = found.map(|index| before.filter(|(last, _)| *last == index).unwrap_or((index, now)));
        self.0.filter(|(_, since)| now.saturating_since(*since) >= long).map(|(index, _)| index)
    }
}

impl Member {
    pub(super) fn new(
        settings: MemberSettings,
        start: Start,
        gate: Gate,
        stalls: Option<Stalls>,
        failures: Arc<Mutex<Failures>>,
        assignment: watch::Sender<Assignment>,
        membership: Arc<Membership>,
    ) -> Self {
        let MemberSettings { client, group, partitions, grace, moves } = settings;
        let inspector = client.inspect_unchecked();
        let roster = Roster::new(grace, client.timing().renew());

        Self {
            client,
            inspector,
            group,
            partitions,
            grace,
            moves,
            start,
            gate,
            stalls,
            failures,
            assignment,
            roster,
            slot: None,
            recorded: None,
            floor: None,
            elections: BTreeMap::new(),
            ending: BTreeMap::new(),
            hung: Idle::default(),
            taken: Idle::default(),
            reported: None,
            membership,
        }
    }

    /// Runs until the member is stopped, or the client is closed.
    pub(super) async fn run(mut self) {
        let stopped = self.membership.stop.clone();
        // Before its first session a store may not even have its tables, and there is nothing to look at.
        tokio::select! {
            biased;
            () = stopped.cancelled() => {}
            () = session(&self.client) => {}
        }

        let pause = self.client.timing().renew() / 4;
        let mut drain = self.client.shared().drain.subscribe();

        while self.client.shared().check().is_ok() {
            // Set this before reading the drain. A drain does both in the opposite order, so one sees the
            // other.
            self.membership.is_out.send_replace(false);
            drain.borrow_and_update();
            if let Some(left) = self.client.shared().drained() {
                self.leave().await;
                self.membership.is_out.send_replace(true);
                tokio::select! {
                    biased;
                    () = stopped.cancelled() => break,
                    _ = drain.changed() => {}
                    () = self.client.shared().sleep_on_clock(left) => {}
                }
                continue;
            }

            let moved = tokio::select! {
                biased;
                () = stopped.cancelled() => break,
                _ = drain.changed() => continue,
                moved = async { self.make_way().await || self.round().await } => moved,
            };
            self.forget_lost();

            let pause = if moved { pause / 8 } else { pause };
            tokio::select! {
                biased;
                () = stopped.cancelled() => break,
                _ = drain.changed() => {}
                () = lost(self.slot.as_ref()) => self.slot = None,
                () = self.client.shared().sleep_on_clock(pause) => {}
            }
        }

        self.leave().await;
    }

    /// Ends the work of all partitions, then gives the slot back.
    async fn leave(&mut self) {
        self.end_all();
        for ended in std::mem::take(&mut self.ending).into_values() {
            ended.await;
        }
        self.assign(Assignment::default());
        if let Some(slot) = self.slot.take() {
            // The release fails if the slot was already lost.
            drop(slot.release().await);
        }
    }

    /// Why this member must leave its partitions to the others, and for how long.
    fn reason_to_leave(&self) -> Option<(String, Duration)> {
        let timing = self.client.timing();
        let mine: Vec<u32> = self.elections.keys().copied().collect();
        let has_peers = self.assignment.borrow().members > 1;

        let stalled = self.stalls.as_ref().and_then(|stalls| stalls.verdict(&mine, timing.lease()));
        if let Some(why) = stalled.filter(|_| has_peers) {
            let why =
                format!("{why}; this member leaves the group temporarily, so that the others take over");
            return Some((why, self.grace.saturating_add(timing.lease() * 4)));
        }

        // A group with one partition has one slot, so its other nodes stand by unseen.
        if !has_peers && self.partitions > 1 {
            return None;
        }
        let absence = lock(&self.failures).absence(&mine, self.client.now(), timing.renew())?;
        let absence = absence.saturating_add(self.grace);
        let why = format!(
            "the work keeps failing on this node; leaving its partitions to other members for up to {}",
            Roughly(absence)
        );
        Some((why, absence))
    }

    /// Leaves the group for a while if its partitions stall or keep failing here. Returns whether it left.
    async fn make_way(&mut self) -> bool {
        let Some((why, absence)) = self.reason_to_leave() else { return false };
        let client = self.client.clone();
        let lease = self.client.timing().lease();
        let stalls = self.stalls.clone();

        self.report(why);
        self.end_all();
        // Work that blocks its task completes no stop. Its lease is released after one lease duration all the
        // same.
        let begun = client.now();
        let passed = || client.now().saturating_since(begun);
        while passed() < lease && !self.ending.values().all(Completion::is_complete) {
            client.shared().sleep_on_clock(lease / 100).await;
        }

        self.assign(Assignment::default());
        self.slot = None;

        let any_hung = || stalls.as_ref().is_some_and(Stalls::any_hung);
        while (any_hung() || passed() < absence) && client.shared().check().is_ok() {
            client.shared().sleep_on_clock(client.timing().renew()).await;
            let view = self.look(&record_name(self.group.as_str())).await;
            if view.is_some_and(|view| view.ids(self.partitions).is_empty()) {
                break;
            }
        }

        true
    }

    /// Others may route by the assignment. So it loses a partition as soon as this member does, even while
    /// the store is unreachable.
    fn forget_lost(&self) {
        let owned = self.owned();
        self.assignment.send_if_modified(|last| {
            let before = last.owned.len();
            last.owned.retain(|index| owned.contains(index));
            last.owned.len() < before
        });
    }

    /// Polls the group once, and acts on the result. Returns whether anything is changing.
    async fn round(&mut self) -> bool {
        // The record, then the members: see `gate.rs`.
        let recorded = self.recorded().await;
        let Some(view) = self.look(&record_name(self.group.as_str())).await else { return false };

        let admitted = self.slot.as_ref().is_some_and(|slot| self.gate.is_of(slot.term()));
        let count = match recorded {
            Err(why) => {
                self.report(why);
                // Without the record, a member keeps its partitions, but a new one does not join.
                if !admitted {
                    return false;
                }
                None
            }
            Ok(None) => return true,
            Ok(Some(Count { value: recorded, .. })) if recorded != self.partitions => {
                let why = format!(
                    "this group has {recorded} partitions, but this member is configured with {}; use {recorded}, or resize the group",
                    self.partitions
                );
                return self.wait_for(recorded, why);
            }
            Ok(count) => count,
        };

        if let Some(theirs) = view.others(self.partitions).filter(|_| !admitted) {
            let why = format!(
                "members configured with {theirs} partitions are still alive; this one has {}, and waits until they have left",
                self.partitions
            );
            return self.wait_for(theirs, why);
        }
        self.assignment.send_if_modified(|last| last.waits_for.take().is_some());

        let Some(slot) = &self.slot else { return self.take_a_slot(&view).await };
        if !admitted
            && let Some(count) = count
            && let Err(error) = self.admit(slot.term().clone(), count).await
        {
            self.report(format!("cannot read the tokens from before the group's resize: {error}"));
            return false;
        }

        let raised = self.raise_low_tokens().await;
        if let Err(why) = &raised {
            self.report(why.clone());
        }
        if self.rests(&view) {
            self.reported = None;
            return false;
        }

        let Some(view) = self.look(&format!("{}.", self.group)).await else { return false };
        let moves = self.follow(&view);
        match self.why_idle(&view) {
            Some(why) => self.report(why),
            None if raised.is_ok() => self.reported = None,
            None => {}
        }
        moves && raised.is_ok()
    }

    /// Opens the gate for a slot.
    async fn admit(&mut self, slot: Term, count: Count) -> Result<(), Error> {
        let floor = match self.floor {
            Some((known, floor)) if known == count => floor,
            _ => floor::find(&self.inspector, self.group.as_str(), count).await?,
        };
        self.floor = Some((count, floor));

        if !self.client.shared().store.profile.raises_tokens {
            self.gate.grant(slot, 0);
            return Ok(());
        }

        // These were won before the floor was known. On some stores the next token needs no raise.
        for index in self.low_partitions(floor) {
            self.end(index);
        }
        self.gate.grant(slot, floor);
        Ok(())
    }

    /// The partitions that this member holds with a token up to `floor`.
    fn low_partitions(&self, floor: u64) -> Vec<u32> {
        let low = |(index, election): (&u32, &Election)| {
            (election.leadership().term()?.token().get() <= floor).then_some(*index)
        };
        self.elections.iter().filter_map(low).collect()
    }

    /// Gets higher tokens for the partitions that wait at the gate. After a failure they are won with a low
    /// token again, so a later poll repeats this.
    async fn raise_low_tokens(&mut self) -> Result<(), String> {
        let Some(floor) = self.floor.and_then(|(_, floor)| FencingToken::new(floor)) else { return Ok(()) };
        let low = self.low_partitions(floor.get());

        if !low.is_empty() && !self.client.shared().store.profile.raises_tokens {
            self.floor = None;
            tracing::warn!(
                group = %self.group,
                "the group was resized, and this store cannot raise tokens; a resource that fences by key may reject a \
                 key's new owner until that has a token above {floor}"
            );
            return Ok(());
        }

        for indices in low.chunks(RAISES_AT_ONCE) {
            // An owner would take a raise of its own lease for a sign that the store has lost data.
            self.release(indices).await;

            let raise = async |index: &u32| {
                let name = partition_name(self.group.as_str(), *index);
                self.inspector.raise_token(&name, floor).await
            };
            try_join_all(indices.iter().map(raise)).await.map_err(|error| {
                format!(
                    "cannot raise a partition's token above {floor}, as the group's resize requires: {error}"
                )
            })?;

            for index in indices {
                if self.ending.get(index).is_some_and(Completion::is_complete) {
                    self.ending.remove(index);
                    self.begin(*index);
                }
            }
        }
        Ok(())
    }

    /// Gives up partitions, and waits for that for at most a renew interval.
    async fn release(&mut self, indices: &[u32]) {
        for index in indices {
            self.end(*index);
        }

        let timeout = self.client.shared().sleep_on_clock(self.client.timing().renew());
        let released = async {
            for index in indices {
                if let Some(ended) = self.ending.get_mut(index) {
                    ended.await;
                }
            }
        };
        tokio::select! {
            biased;
            () = released => {}
            () = timeout => {}
        }
    }

    /// Why nobody works on a partition that is this member's part, if that has lasted for longer than a
    /// change of members takes.
    fn why_idle(&mut self, view: &View) -> Option<String> {
        let now = self.client.now();
        let lease = self.client.timing().lease();
        let hung = self.hung();
        if let Some(index) = self.hung.lasts(hung, now, lease) {
            return Some(format!(
                "an earlier run of partition {index} has not returned since its term was lost, so the partition is not being processed; \
                 if the run never returns, restart this process"
            ));
        }
        let taken = view.held_by_non_member(&self.assignment.borrow().target);
        let index = self.taken.lasts(taken, now, lease * 2)?;
        let name = partition_name(self.group.as_str(), index);
        Some(format!(
            "a session outside the group holds partition {index}, so it is not being processed; an election, lock or schedule may be \
             using its name, {name:?}: rename that one"
        ))
    }

    /// A partition that is assigned to this member, but cannot start because its earlier run has not
    /// returned.
    fn hung(&self) -> Option<u32> {
        let snapshot = LazyCell::new(|| self.client.snapshot());
        let last = self.assignment.borrow();
        let drains = |index: &u32| {
            let election = self.elections.get(index)?;
            Some(snapshot.election(election.name().as_str())?.role == Role::Draining)
        };
        let mut waiting = last.target.iter().copied().filter(|index| !last.owners.contains_key(index));
        waiting.find(|index| drains(index) == Some(true))
    }

    async fn look(&mut self, prefix: &str) -> Option<View> {
        let group = self.group.as_str();
        let confirms = self.assignment.borrow().waits_for.is_some();
        match self.inspector.list(prefix, confirms).await {
            Ok(found) => {
                Some(View::read(group, self.partitions, &found.leases).with_expiring(group, &found.expiring))
            }
            Err(error) => {
                self.report(format!(
                    "cannot read the group's state; keeping the current partitions: {error}"
                ));
                None
            }
        }
    }

    /// Whether the partitions need not be listed, by a view of the members.
    fn rests(&self, view: &View) -> bool {
        let ids = view.ids(self.partitions);
        let Some(me) = self.session().and_then(|session| ids.get(&session)) else { return false };
        let members = ids.values().copied().collect();
        let owned = self.owned();
        let told = self.assignment.borrow().owned.iter().eq(&owned);
        let now = self.client.now();
        let age = self.client.timing().lease();
        told && self.ending.is_empty() && self.roster.rests(now, *me, &members, &owned, age)
    }

    fn session(&self) -> Option<SessionId> {
        self.slot.as_ref()?;
        lock(&self.client.shared().engine).session().id
    }

    /// The number of partitions by the group's record, read once in a renew interval; `None` if somebody is
    /// about to write it.
    async fn recorded(&mut self) -> Result<Option<Count>, String> {
        let now = self.client.now();
        let renew = self.client.timing().renew();
        if let Some((count, _)) = self.recorded.filter(|(_, read)| now.saturating_since(*read) < renew) {
            return Ok(Some(count));
        }
        let settled = count::settle(&self.client, &record_name(self.group.as_str()), self.partitions).await;
        let settled = settled.map_err(|error| format!("cannot read the group's record: {error}"))?;
        self.recorded = settled.map(|count| (count, now));
        Ok(settled)
    }

    /// Leaves a group that has another number of partitions. The other members wait for this one's slot, so
    /// it keeps the slot until its work has exited.
    fn wait_for(&mut self, theirs: u32, why: String) -> bool {
        self.report(why);
        self.end_all();
        self.ending.retain(|_, ended| !ended.is_complete());
        if self.ending.is_empty() {
            self.slot = None;
        }
        self.assign(Assignment { waits_for: Some(theirs), ..Assignment::default() });
        !self.ending.is_empty()
    }

    async fn take_a_slot(&mut self, view: &View) -> bool {
        let Some(slot) = view.free_slot(self.partitions, self.client.node().as_str()) else {
            self.report("there are as many members as partitions; standing by".to_owned());
            // A node without a slot leaves all partitions to the members.
            self.end_all();
            self.assign(Assignment::default());
            return false;
        };

        let name = slot_name(self.group.as_str(), self.partitions, slot);
        let taken = match self.client.lock(&name) {
            Ok(lock) => lock.try_acquire().await,
            Err(error) => Err(error.into()),
        };

        match taken {
            Ok(taken) => {
                self.slot = taken;
                self.recorded = None;
                true
            }
            Err(error) => {
                self.report(format!("cannot acquire a member slot: {error}"));
                false
            }
        }
    }

    fn follow(&mut self, view: &View) -> bool {
        self.ending.retain(|_, ended| !ended.is_complete());

        let ids = view.ids(self.partitions);
        // `None` if the listing does not show this member. Such a view moves nothing.
        let me = self.session().and_then(|session| ids.get(&session)).copied();
        let members: BTreeSet<Identity> = ids.values().copied().collect();
        let owners = view.owners(self.partitions, &ids);
        let target = match me {
            Some(me) => {
                self.roster.meet(self.session(), &ids);
                self.roster.look(self.client.now(), me, &members, &owners)
            }
            None => Vec::new(),
        };

        let contending = self.elections.keys().chain(self.ending.keys()).copied().collect();
        let max = self.moves.saturating_sub(self.ending.len());
        let moved = self.roster.moves(me, &contending, &self.owned(), max);

        let mut moves = !moved.begin.is_empty();
        for index in moved.end {
            moves |= self.end(index);
        }
        for index in moved.begin {
            self.begin(index);
        }

        if me.is_none() {
            return true;
        }
        let mine = (0..).zip(&target).filter(|(_, owner)| **owner == me);
        self.assign(Assignment {
            members: members.len(),
            owned: self.owned().into_iter().collect(),
            target: mine.map(|(index, _)| index).collect(),
            owners: view.labels(),
            waits_for: None,
        });
        moves
    }

    /// The partitions that this member has a term of.
    fn owned(&self) -> BTreeSet<u32> {
        let leads = |(index, election): (&u32, &Election)| election.is_leader().then_some(*index);
        self.elections.iter().filter_map(leads).collect()
    }

    fn begin(&mut self, index: u32) {
        match (self.start)(index) {
            Ok(election) => drop(self.elections.insert(index, election)),
            Err(error) => self.report(format!("cannot start the election of partition {index}: {error}")),
        }
    }

    /// Stops competing for a partition, or begins to hand it over. Returns `false` if that had already begun.
    fn end(&mut self, index: u32) -> bool {
        let Some(election) = self.elections.remove(&index) else { return false };
        self.ending.insert(index, election.stop());
        true
    }

    fn end_all(&mut self) {
        for (index, election) in std::mem::take(&mut self.elections) {
            self.ending.insert(index, election.stop());
        }
    }

    fn assign(&self, now: Assignment) {
        self.assignment.send_if_modified(|last| {
            let changed = *last != now;
            *last = now;
            changed
        });
    }

    /// Reports once why the group cannot continue.
    fn report(&mut self, why: String) {
        if self.reported.as_ref() != Some(&why) {
            let event = Event::GroupHeldUp { name: self.group.clone(), why: Arc::from(why.as_str()) };
            self.client.shared().events.publish(event);
            self.reported = Some(why);
        }
    }
}

/// Waits for the first session of the client, or its end.
async fn session(client: &Simba) {
    while client.shared().check().is_ok() && client.ready(client.timing().lease()).await.is_err() {}
}

/// Waits until the slot is lost; for ever without one.
async fn lost(slot: Option<&LockTerm>) {
    match slot {
        Some(slot) => drop(slot.revoked().await),
        None => std::future::pending().await,
    }
}

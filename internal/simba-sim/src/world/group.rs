//! A partition group: the real [`Roster`] of each node, looks at the store through the faulty network, and
//! elections of the real engine for slots and partitions.
//!
//! In the client, a task of the member does this; here events do. The member looks again and again, takes a
//! slot, and moves towards its target. It waits for one look at a time, and each look has a number.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use simba_backend::{HeldRecord, InspectQuery, LeaseRecord, SessionId};
use simba_core::{
    Instant, Role,
    group::{Identity, Roster, Sighted, identities},
};

use super::{Event, World, net::Meets};
use crate::{
    reach::Point,
    swarm::{Options, Regime},
    world::node::{Command, Input},
};

/// What a member owns it gives up a few at a time.
const MOVES: usize = 2;

/// A node's membership.
#[derive(Debug)]
pub(crate) struct Member {
    roster: Roster<Identity>,
    slot: Option<usize>,
    /// Partitions that are being given up.
    ending: BTreeSet<u32>,
    /// Of the look that is waited for.
    number: u64,
}

/// Who holds which name of the group.
type View = BTreeMap<usize, Holder>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Holder {
    session: SessionId,
    node: usize,
    held_for: Duration,
    renewed_ago: Duration,
}

/// What happens; each look has a number.
#[derive(Debug)]
pub(crate) enum GroupEvent {
    Looks,
    Arrives {
        number: u64,
        waited: bool,
    },
    Sees {
        number: u64,
        view: View,
    },
    /// There was no answer.
    Again {
        number: u64,
    },
}

impl GroupEvent {
    pub(super) const fn is_at_the_node(&self) -> bool {
        !matches!(self, Self::Arrives { .. })
    }
}

/// The names of a group's slots, then those of its partitions.
pub(super) fn names(options: &Options) -> impl Iterator<Item = String> {
    let count = options.partitions;
    let slots = (0..count).map(move |slot| format!("g.m:{count}.{slot}"));
    slots.chain((0..count).map(|index| format!("g.{index}")))
}

impl World {
    fn partitions(&self) -> usize {
        (self.names.len() - self.plain) / 2
    }

    /// The number of a partition's name.
    fn partition(&self, index: u32) -> usize {
        self.plain + self.partitions() + usize::try_from(index).unwrap_or(0)
    }

    /// The node becomes a member, if there is a group.
    pub(super) fn join(&mut self, node: usize) {
        if self.partitions() == 0 {
            return;
        }
        let max_wait = Duration::from_nanos(self.options.renew());
        let roster = Roster::new(Duration::from_millis(self.options.grace_ms), max_wait);
        self.nodes[node].member = Some(Member { roster, slot: None, ending: BTreeSet::new(), number: 0 });
        let after = self.rng.below(self.options.renew() / 4);
        self.look_after(node, after);
    }

    fn look_after(&mut self, node: usize, after: u64) {
        let boot = self.nodes[node].boot;
        self.plan(after, Event::Group { node, boot, happening: GroupEvent::Looks });
    }

    pub(super) fn grouped(&mut self, (node, boot): (usize, u32), happening: GroupEvent) {
        if let GroupEvent::Arrives { number, waited } = happening {
            return self.inspected((node, boot, number), waited);
        }
        if self.nodes[node].boot != boot || self.nodes[node].closed || self.is_closing(node) {
            return;
        }
        let Some(waits_for) = self.nodes[node].member.as_ref().map(|member| member.number) else { return };
        match happening {
            GroupEvent::Looks => self.look(node),
            GroupEvent::Sees { number, view } if number == waits_for => {
                let moved = self.follow(node, &view);
                if let Some(member) = &mut self.nodes[node].member {
                    member.number = 0;
                }
                let pause = self.options.renew() / if moved { 32 } else { 4 };
                self.look_after(node, pause.max(1));
            }
            GroupEvent::Again { number } if number == waits_for => self.look(node),
            GroupEvent::Arrives { .. } | GroupEvent::Sees { .. } | GroupEvent::Again { .. } => {}
        }
    }

    fn look(&mut self, node: usize) {
        self.number += 1;
        let number = self.number;
        let boot = self.nodes[node].boot;
        if let Some(member) = &mut self.nodes[node].member {
            member.number = number;
        }
        let event = |happening| Event::Group { node, boot, happening };
        let max_wait = self.options.renew();
        self.plan(max_wait, event(GroupEvent::Again { number }));
        if self.nodes[node].cannot_send == 0 && !self.is_lost(self.options.lost_out) {
            let after = self.delay();
            self.plan(after, event(GroupEvent::Arrives { number, waited: false }));
        }
    }

    /// A look has reached the store.
    fn inspected(&mut self, (node, boot, number): (usize, u32, u64), waited: bool) {
        let event = |happening| Event::Group { node, boot, happening };
        match self.meets(waited) {
            Meets::Later(after) => self.plan(after, event(GroupEvent::Arrives { number, waited: true })),
            Meets::Fails(_) | Meets::CarriedOut { unheard: true } => {}
            Meets::CarriedOut { unheard: false } => {
                if self.nodes[node].hears_nothing == 0 && !self.is_lost(self.options.lost_back) {
                    let after = self.delay();
                    let view = self.view();
                    self.plan(after, event(GroupEvent::Sees { number, view }));
                }
            }
        }
    }

    /// Who holds what at this instant.
    fn view(&self) -> View {
        let (_, now) = self.store.now(self.at);
        let query = InspectQuery { prefix: "g.".to_owned(), after: None, limit: u32::MAX };
        let leases = self.store.store.inspect(now, &query).leases;
        let held = |record: &LeaseRecord| {
            let name = self.names.iter().position(|name| *name == record.name)?;
            let HeldRecord { session, held_for, renewed_ago, .. } = *record.held.as_ref()?;
            let node = *self.owners.get(&session)?;
            Some((name, Holder { session, node, held_for, renewed_ago }))
        };
        leases.iter().filter_map(held).collect()
    }

    /// Acts on one poll of the group. Returns whether anything is changing.
    fn follow(&mut self, node: usize, view: &View) -> bool {
        let Some(snapshot) = self.nodes[node].engine.as_ref().map(|engine| engine.snapshot()) else {
            return false;
        };

        let named = |name: &_| self.names.iter().position(|other| other == name);
        let roles: BTreeMap<usize, Role> = snapshot
            .elections
            .iter()
            .filter_map(|election| Some((named(&election.name)?, election.role)))
            .collect();
        let leads = |name: usize| roles.get(&name) == Some(&Role::Leader);
        let slot = self.nodes[node].member.as_ref().and_then(|member| member.slot);
        let Some(slot) = slot.filter(|slot| leads(*slot)) else {
            return self.take_a_slot(node, view, &roles);
        };

        let session = snapshot.session.id;
        let count = u32::try_from(self.partitions()).unwrap_or(0);
        let slots = self.plain..self.plain + self.partitions();
        let alive: Vec<(&Holder, String)> =
            view.range(slots).map(|(_, holder)| (holder, format!("node {}", holder.node))).collect();
        let sighted: Vec<Sighted<'_>> = alive
            .iter()
            .map(|(holder, label)| Sighted {
                session: holder.session,
                label,
                since: holder.held_for,
                renewed_ago: holder.renewed_ago,
            })
            .collect();
        let ids = identities(&sighted);

        let me = session.and_then(|session| ids.get(&session)).copied();
        let members: BTreeSet<Identity> = ids.values().copied().collect();
        let owner =
            |index| view.get(&self.partition(index)).and_then(|holder| ids.get(&holder.session)).copied();
        let owners: Vec<Option<Identity>> = (0..count).map(owner).collect();
        let names: Vec<usize> = (0..count).map(|index| self.partition(index)).collect();
        let has = |index: &u32| names.get(usize::try_from(*index).unwrap_or(0)).copied().unwrap_or(slot);
        let contending: BTreeSet<u32> = (0..count).filter(|index| roles.contains_key(&has(index))).collect();
        let owned: BTreeSet<u32> = (0..count).filter(|index| leads(has(index))).collect();

        let now = Instant::from_nanos(self.clocks[node].read(self.at));
        let Some(member) = &mut self.nodes[node].member else { return false };
        member.ending.retain(|index| contending.contains(index));
        let age = Duration::from_nanos(self.options.lease());
        if me.is_some_and(|me| contending == owned && member.roster.rests(now, me, &members, &owned, age)) {
            self.oracle.reach.hit(Point::GroupRested);
            return false;
        }

        if let Some(me) = me {
            member.roster.meet(session, &ids);
            member.roster.look(now, me, &members, &owners);
        } else {
            self.oracle.reach.hit(Point::UnseenInView);
        }

        let max = MOVES.saturating_sub(member.ending.len());
        let moved = member.roster.moves(me, &contending, &owned, max);
        let end: Vec<u32> = moved.end.into_iter().filter(|index| member.ending.insert(*index)).collect();
        if me.is_none() && !end.is_empty() {
            self.fail("I52", format!("node {node} gives up {end:?} by a view in which it is not to be seen"));
        }
        self.move_partitions(node, (&moved.begin, &end), &owned)
    }

    fn move_partitions(
        &mut self,
        node: usize,
        (begin, end): (&[u32], &[u32]),
        owned: &BTreeSet<u32>,
    ) -> bool {
        for _ in end.iter().filter(|index| owned.contains(index)) {
            self.oracle.reach.hit(Point::PartitionMoved);
        }
        let mut commands: Vec<Command> =
            end.iter().map(|index| Command::Stop { name: self.partition(*index) }).collect();
        for index in begin {
            let name = self.partition(*index);
            commands.push(Command::Start { name, work: self.rng.chance(self.options.work) });
        }
        if commands.is_empty() {
            return false;
        }
        if let Some(since) = self.steady_since.filter(|since| self.at > since + 6 * self.options.lease())
            && self.options.regime() == Regime::Sound
        {
            let text =
                format!("node {node} still moves partitions, {} ns after all was well", self.at - since);
            self.fail("I52", text);
        }
        self.turn(node, Input::Commands(commands));
        true
    }

    /// A member without a slot takes the first free one from its own place on; one that it does not get it
    /// leaves.
    fn take_a_slot(&mut self, node: usize, view: &View, roles: &BTreeMap<usize, Role>) -> bool {
        let first = self.plain;
        let count = self.partitions();
        let wanted = self.nodes[node].member.as_ref().and_then(|member| member.slot);
        let mut commands = Vec::new();
        if let Some(slot) = wanted.filter(|slot| roles.contains_key(slot)) {
            let attempt = roles.get(&slot) == Some(&Role::Candidate) && !view.contains_key(&slot);
            if attempt {
                return true;
            }
            commands.push(Command::Stop { name: slot });
        }
        let free = (0..count)
            .map(|step| first + (node + step) % count)
            .find(|slot| !view.contains_key(slot) && !roles.contains_key(slot));
        match free {
            Some(name) => commands.push(Command::Start { name, work: false }),
            // Whoever stands by leaves the partitions to the members.
            None => commands.extend(self.give_everything_up(node, roles)),
        }
        if let Some(member) = &mut self.nodes[node].member {
            member.slot = free;
        }
        self.turn(node, Input::Commands(commands));
        free.is_some()
    }

    fn give_everything_up(&mut self, node: usize, roles: &BTreeMap<usize, Role>) -> Vec<Command> {
        let count = u32::try_from(self.partitions()).unwrap_or(0);
        let contending: Vec<u32> =
            (0..count).filter(|index| roles.contains_key(&self.partition(*index))).collect();
        let names = contending.iter().map(|index| Command::Stop { name: self.partition(*index) }).collect();
        if let Some(member) = &mut self.nodes[node].member {
            member.ending.extend(contending);
        }
        names
    }

    /// The second act: every partition has its owner among those who are well, as evenly as can be.
    pub(crate) fn check_group(&mut self) {
        if self.partitions() == 0 || self.options.regime() != Regime::Sound {
            return;
        }

        let view = self.view();
        let partitions = self.plain + self.partitions();
        let mut counts: BTreeMap<usize, usize> =
            view.range(self.plain..partitions).map(|(_, holder)| (holder.node, 0)).collect();
        let mut strays = 0;
        for holder in view.range(partitions..).map(|(_, holder)| holder) {
            match counts.get_mut(&holder.node) {
                Some(count) => *count += 1,
                None => strays += 1,
            }
        }

        // One that is broken for good may be a member all the same, if it was broken by a death and was
        // started again.
        let min = self.healthy().len();
        let max = self.nodes.len();
        let members = min.min(self.partitions())..=max.min(self.partitions());
        let owned: usize = counts.values().sum();
        if !members.contains(&counts.len()) || strays > 0 || owned != self.partitions() {
            let text = format!(
                "{members:?} members and {} partitions expected, {strays} owned by no member: {counts:?}",
                self.partitions()
            );
            return self.fail("I52", text);
        }

        let min = counts.values().min();
        let max = counts.values().max();
        if min.zip(max).is_some_and(|(min, max)| max - min > 1) {
            self.fail("I52", format!("uneven: {counts:?}"));
        }
    }
}

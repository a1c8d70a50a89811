//! Targets of partition groups: even, with the fewest moves, the same for everybody.

use simba_backend::SessionId;
use simba_core::{
    Instant,
    group::{Identity, Roster, Sighted, assign, identities, key_hash, partition_of},
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Numbers that depend on the seed alone.
struct Rng(u64);

impl Rng {
    fn number(&mut self, below: u32) -> u32 {
        u32::try_from(self.below(below as usize)).unwrap()
    }

    fn below(&mut self, below: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % below as u64).unwrap()
    }
}

fn counts(members: &BTreeSet<u32>, owners: &[Option<u32>]) -> Vec<usize> {
    members.iter().map(|member| owners.iter().filter(|owner| **owner == Some(*member)).count()).collect()
}

/// The fewest partitions that must leave a member for an even assignment, found by trying who gets the odd
/// ones.
fn fewest(members: &BTreeSet<u32>, owners: &[Option<u32>]) -> usize {
    let owned = counts(members, owners);
    let each = owners.len() / members.len();
    let odd = owners.len() % members.len();
    let all = 1_u32 << members.len();
    (0..all)
        .filter(|chosen| chosen.count_ones() as usize == odd)
        .map(|chosen| {
            let quota = |place: usize| each + usize::from(chosen >> place & 1 == 1);
            owned.iter().enumerate().map(|(place, has)| has.saturating_sub(quota(place))).sum()
        })
        .min()
        .unwrap()
}

// Guarantee: Partitions are spread evenly to within one. A change moves as few as possible.
#[test]
fn targets_are_even_and_move_as_little_as_can_be() {
    let mut rng = Rng(20_261_209);
    for round in 0..20_000 {
        let partitions = 1 + rng.below(40);
        let members: BTreeSet<u32> = (0..=rng.below(8)).map(|_| rng.number(12)).collect();
        // Some owners have gone, and some partitions are nobody's.
        let owners: Vec<Option<u32>> =
            (0..partitions).map(|_| Some(rng.number(14)).filter(|owner| *owner < 13)).collect();

        let target = assign(&members, &owners);
        let has = counts(&members, &target);
        assert!(has.iter().max().unwrap() - has.iter().min().unwrap() <= 1, "round {round}: {has:?}");
        assert_eq!(has.iter().sum::<usize>(), partitions, "round {round}: each has one owner");

        let moved = owners
            .iter()
            .zip(&target)
            .filter(|(owner, new)| owner.is_some_and(|owner| members.contains(&owner)) && owner != new)
            .count();
        assert_eq!(moved, fewest(&members, &owners), "round {round}: {members:?} {owners:?} {target:?}");
        assert_eq!(assign(&members, &target), target, "round {round}: an even one stays");
    }
}

/// One to eight members and back, by looks: 64 partitions.
#[test]
fn a_row_of_changes_moves_the_smallest_number() {
    let mut owners: Vec<Option<u32>> = vec![None; 64];
    let mut before = BTreeSet::new();
    for count in [1, 2, 5, 3, 8, 3, 5, 2, 1] {
        let members: BTreeSet<u32> = (0..count).collect();
        let min = fewest(&members, &owners);
        let orphans = owners.iter().filter(|owner| owner.is_none_or(|owner| owner >= count)).count();
        let target = assign(&members, &owners);
        let moved = owners.iter().zip(&target).filter(|(owner, new)| owner != new).count();
        assert_eq!(moved, min + orphans, "from {before:?} to {members:?}");
        owners = target;
        before = members;
    }
}

const HANDOVER_TIMEOUT: Duration = Duration::from_secs(4);

fn at(seconds: u64) -> Instant {
    Instant::from_nanos(seconds * 1_000_000_000)
}

// Guarantee: With a grace period, a restarted member gets its partitions back and the others keep theirs.
/// Five members, restarted one after the other, with a grace: the others keep what they have, and the one
/// that restarts gets back what it had, though it has forgotten whether the odd one was its own.
#[test]
fn a_rolling_restart_moves_nothing() {
    for poorest in 0..5 {
        rolling_restart(poorest);
    }
}

/// `poorest` has 12 partitions, the others 13.
fn rolling_restart(poorest: u32) {
    let all: BTreeSet<u32> = (0..5).collect();
    let mut owners: Vec<Option<u32>> = (0..64).map(|index| Some((index + poorest + 1) % 5)).collect();
    assert_eq!(assign(&all, &owners), owners);
    let mut rosters = vec![Roster::new(Duration::from_secs(30), HANDOVER_TIMEOUT); 5];
    for (me, roster) in (0..).zip(&mut rosters) {
        roster.look(at(0), me, &all, &owners);
    }
    let whole = owners.clone();

    for (turn, restarts) in (0..5_u32).enumerate() {
        let now = 100 * (turn as u64 + 1);
        let others: BTreeSet<u32> = all.iter().copied().filter(|member| *member != restarts).collect();
        // It gives up one after the other, and its place last; some are seen half way.
        for index in (0..owners.len()).filter(|index| index % 3 > 0) {
            owners[index] = owners[index].filter(|owner| *owner != restarts);
        }
        for (me, roster) in (0..).zip(&mut rosters).filter(|(me, _)| *me != restarts && me % 2 == 0) {
            roster.look(at(now - 1), me, &all, &owners);
        }
        for owner in &mut owners {
            *owner = owner.filter(|owner| *owner != restarts);
        }

        for (me, roster) in (0..).zip(&mut rosters).filter(|(me, _)| *me != restarts) {
            roster.look(at(now), me, &others, &owners);
            let contends = (0..64).filter(|index| owners[*index as usize] == Some(me)).collect();
            let moved = roster.moves(Some(me), &contends, &contends, 64);
            assert_eq!(moved, Default::default(), "{restarts} restarts, and {me} is moved");
        }

        // It comes back with nothing, and remembers nothing.
        let fresh = &mut rosters[restarts as usize];
        *fresh = Roster::new(Duration::from_secs(30), HANDOVER_TIMEOUT);
        fresh.look(at(now + 5), restarts, &all, &owners);

        // They look in turn, and everybody gets a few at a time of what it contends for.
        for looks in 6..20 {
            for (me, roster) in (0..).zip(&mut rosters) {
                let target = roster.look(at(now + looks), me, &all, &owners);
                let mut few = 5;
                for (owner, new) in owners.iter_mut().zip(target) {
                    if owner.is_none() && new == Some(me) && few > 0 {
                        *owner = new;
                        few -= 1;
                    }
                }
            }
        }

        assert_eq!(owners, whole, "the restart of {restarts}");
    }
}

/// Three members by their sessions, the first two with one label: how they are known, all having been there
/// for long.
fn known(sessions: &[u128]) -> BTreeMap<SessionId, Identity> {
    let since = Duration::from_secs(60);
    let seen = |session: &u128| Sighted {
        session: SessionId::new(*session),
        label: if *session == 9 { "c" } else { "a" },
        since,
        renewed_ago: Duration::ZERO,
    };
    identities(&sessions.iter().map(seen).collect::<Vec<_>>())
}

/// A second process of one label has come: from then on both are known by other names. The first one has not
/// gone, so nothing waits for it, and what it gives up is the second one's at once.
#[test]
fn a_member_that_is_known_by_another_name_has_not_gone() {
    let [one, two] = [1, 2].map(SessionId::new);
    let alone = known(&[1]);
    let both = known(&[1, 2]);
    let members: BTreeSet<_> = both.values().copied().collect();
    let given_up: Vec<_> = (0..8).map(|index| (index < 4).then_some(both[&one])).collect();
    for me in [one, two] {
        let mut roster = Roster::new(Duration::from_secs(600), HANDOVER_TIMEOUT);
        // The second one took itself for the first: until its first renewal nothing tells them apart.
        roster.meet(Some(me), &[(me, alone[&one]), (one, alone[&one])].into());
        roster.look(at(0), alone[&one], &[alone[&one]].into(), &[Some(alone[&one]); 8]);
        roster.meet(Some(me), &both);
        let target = roster.look(at(1), both[&me], &members, &given_up);
        let has = |session| target.iter().filter(|owner| **owner == Some(both[&session])).count();
        assert_eq!((has(one), has(two)), (4, 4), "{me}");
    }
}

/// One of two processes of a label has gone. If it comes back it is another one, so its partitions wait for
/// nobody; those of a member whose label is its own do.
#[test]
fn nobody_waits_for_one_of_several_processes_of_a_label() {
    for (gone, left, owned) in [(2, [1, 9], 9), (9, [1, 2], 6)] {
        let all = known(&[1, 2, 9]);
        let owners: Vec<_> = (0..9).map(|index| Some(all[&SessionId::new([1, 2, 9][index / 3])])).collect();
        let mut roster = Roster::new(Duration::from_secs(600), HANDOVER_TIMEOUT);
        let me = SessionId::new(1);
        roster.meet(Some(me), &all);
        roster.look(at(0), all[&me], &all.values().copied().collect(), &owners);
        let now = known(&left);
        let owners: Vec<_> = (0..9)
            .map(|index| Some([1, 2, 9][index / 3]).filter(|owner| *owner != gone))
            .map(|owner| owner.map(|owner| now[&SessionId::new(owner)]))
            .collect();
        roster.meet(Some(me), &now);
        let target = roster.look(at(1), now[&me], &now.values().copied().collect(), &owners);
        let taken =
            target.iter().flatten().filter(|owner| now.values().any(|member| member == *owner)).count();
        assert_eq!(taken, owned, "{gone} has gone");
    }
}

/// One that has gone gets back what it had, and nothing else waits for it.
#[test]
fn nothing_new_is_given_to_a_member_that_is_away() {
    for had in 1..=4 {
        let of = |index| if index < 6 { 0 } else { 1 + u32::from(index >= 12 - had) };
        let before: Vec<Option<u32>> = (0..12).map(|index| Some(of(index))).collect();
        let mut roster = Roster::new(Duration::from_secs(600), HANDOVER_TIMEOUT);
        roster.look(at(0), 0, &(0..3).collect(), &before);
        let left: Vec<_> = before.iter().map(|owner| owner.filter(|owner| *owner != 2)).collect();
        let target = roster.look(at(1), 0, &(0..2).collect(), &left);
        let has = counts(&(0..3).collect(), &target);
        assert_eq!(has, [(13 - had) / 2, (12 - had) / 2, had], "{target:?}");
        assert_eq!(roster.look(at(2), 0, &(0..2).collect(), &left), target, "it stays");
    }
}

/// Whoever dies again and again before it has got anything back is not waited for again and again.
#[test]
fn a_member_that_comes_back_without_getting_anything_is_waited_for_once() {
    let both = [0, 1].into();
    let alone = [0].into();
    let mut roster = Roster::new(Duration::from_secs(30), HANDOVER_TIMEOUT);
    let owners: Vec<Option<u32>> = (0..8).map(|index| Some(index / 4)).collect();
    let left: Vec<_> = owners.iter().map(|owner| owner.filter(|owner| *owner == 0)).collect();
    roster.look(at(0), 0, &both, &owners);
    for crash in 1..4 {
        roster.look(at(crash * 10), 0, &alone, &left);
        roster.look(at(crash * 10 + 5), 0, &both, &left);
    }
    assert_eq!(counts(&alone, &roster.look(at(40), 0, &alone, &left)), [8]);
}

/// A view in which nobody is alive, or in which this member is not, moves nothing.
#[test]
fn a_view_that_cannot_be_right_moves_nothing() {
    let all: BTreeSet<u32> = (0..3).collect();
    let owners = assign(&all, &[None; 12]);
    let mut roster = Roster::new(Duration::ZERO, HANDOVER_TIMEOUT);
    let target = roster.look(at(1), 2, &all, &owners);
    assert_eq!(roster.look(at(2), 2, &BTreeSet::new(), &[None; 12]), target, "nobody at all is no news");
    let mine: BTreeSet<u32> = (0..12).filter(|index| owners[*index as usize] == Some(2)).collect();
    assert_eq!(roster.moves(None, &mine, &mine, 12), Default::default(), "unseen");
    roster.look(at(3), 2, &(0..2).collect(), &owners);
    let moved = roster.moves(Some(2), &mine, &mine, 12);
    assert_eq!(moved, Default::default(), "a view without me is not mine to follow");
}

/// Views of two members that differ for a while come to the same end, whoever remembers what.
#[test]
fn members_with_different_memories_agree_in_the_end() {
    let mut rng = Rng(7);
    for round in 0..2_000 {
        let count = 2 + rng.number(5);
        let members: BTreeSet<u32> = (0..count).collect();
        let mut rosters: Vec<Roster<u32>> =
            vec![Roster::new(Duration::ZERO, HANDOVER_TIMEOUT); count as usize];
        let mut owners: Vec<Option<u32>> = vec![None; 16];

        // Each has seen something else before.
        for (me, roster) in (0..).zip(&mut rosters) {
            let seen: BTreeSet<u32> = members.iter().copied().filter(|_| rng.below(3) > 0).collect();
            let stale: Vec<_> = (0..16).map(|_| Some(rng.number(count))).collect();
            roster.look(at(1), me, &seen, &stale);
        }

        let mut contends: Vec<BTreeSet<u32>> = vec![BTreeSet::new(); count as usize];
        let mut looks = 0;
        loop {
            looks += 1;
            assert!(looks < 30, "round {round}: still moving: {owners:?}");
            let before = owners.clone();
            for me in 0..count {
                rosters[me as usize].look(at(1 + looks), me, &members, &owners);
                let mine = &mut contends[me as usize];
                let owning =
                    mine.iter().copied().filter(|index| owners[*index as usize] == Some(me)).collect();
                let moved = rosters[me as usize].moves(Some(me), mine, &owning, 4);
                mine.extend(moved.begin);
                for index in moved.end {
                    mine.remove(&index);
                    owners[index as usize] = owners[index as usize].filter(|owner| *owner != me);
                }
                for index in mine.iter() {
                    owners[*index as usize].get_or_insert(me);
                }
            }

            let has = counts(&members, &owners);
            let even = has.iter().max().unwrap() - has.iter().min().unwrap() <= 1;
            if before == owners && even && owners.iter().all(Option::is_some) {
                break;
            }
        }
    }
}

/// Work that fails immediately releases its partition before anybody sees an owner.
#[test]
fn two_members_that_claim_one_failing_partition_leave_no_other_without_an_owner() {
    let both = [0, 1].into();
    let owners = [None, Some(0), Some(1), None];
    let mut claimed = BTreeSet::new();

    for me in [0, 1] {
        let mut roster = Roster::new(Duration::ZERO, HANDOVER_TIMEOUT);
        roster.look(at(1), me, &both, &[Some(me), Some(0), Some(1), Some(1 - me)]);
        roster.look(at(2), me, &both, &owners);
        roster.look(at(600), me, &both, &owners);
        claimed.extend(roster.moves(Some(me), &BTreeSet::new(), &BTreeSet::new(), 4).begin);
    }
    assert_eq!(claimed, [0, 1, 2, 3].into());
}

// Guarantee: A key belongs to the same partition in every version.
#[test]
fn the_partition_of_a_key_never_changes() {
    for (key, hash) in [
        (&b""[..], 0xefd0_1f60_ba99_2926_u64),
        (b"a", 0x82a2_a958_a9be_ce5b),
        (b"customer-42", 0xe5c7_993d_f9de_03b9),
        (b"order:1000000", 0x4502_4779_4091_c253),
        (&[0], 0xb903_4ad3_7056_f5fb),
        (&[0xff; 8], 0x6a92_c022_8678_c02e),
        ("Z\u{fc}rich".as_bytes(), 0x24b2_2821_293c_05d0),
    ] {
        assert_eq!(key_hash(key), hash, "{key:?}");
        assert_eq!(u64::from(partition_of(key, 64)), hash % 64);
    }
    let mut seen = vec![0; 64];
    for n in 0..64_000 {
        seen[partition_of(format!("customer-{n}").as_bytes(), 64) as usize] += 1;
    }
    assert!(seen.iter().all(|count| (850..1_150).contains(count)), "{seen:?}");
}

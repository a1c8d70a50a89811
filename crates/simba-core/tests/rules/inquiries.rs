//! Standbys that read owners instead of repeating their attempts.

use crate::rig::*;
use simba_backend::{
    Acquired, Held, Hint, Outcome, Owned, Owners, Ownership, Profile, SessionId, Version, VersionStep,
};
use simba_core::{Inquiry, Reply, Request, WaitAction};

const NAMES: [&str; 4] = ["a1", "a2", "b1", "b2"];
const NOTHING: [&str; 0] = [];

/// An engine that waits for the names of the sessions A and B, and the store's owners.
struct Standby {
    rig: EngineRig,
    owners: Owners,
    /// The names of all attempts and reads since the last look.
    tried: Vec<String>,
    read: Vec<String>,
}

fn owned_by(session: u128, term: u64) -> Ownership {
    Ownership::new(token(term), SessionId::new(session), Version(2), millis(15_000))
}

fn reading_from(standbys: usize) -> Profile {
    let mut profile = Profile::default().batching_reads(3);
    profile.broadcast = true;
    profile.reads_owners_from = Some(standbys);
    profile
}

impl Standby {
    fn on(profile: &Profile) -> Self {
        let owners =
            NAMES.into_iter().zip([0xa, 0xa, 0xb, 0xb]).map(|(name, id)| (lease(name), owned_by(id, 5)));
        let mut rig = EngineRig::on(profile, false);
        for name in NAMES {
            rig.start(name);
        }
        Self { rig, owners: owners.collect(), tried: Vec::new(), read: Vec::new() }
    }

    /// It knows the owner of each name.
    fn settled() -> Self {
        let mut standby = Self::on(&reading_from(4));
        standby.run(30_000);
        standby.take();
        standby
    }

    /// Returns the names that were tried, and those that were read.
    fn take(&mut self) -> (Vec<String>, Vec<String>) {
        (std::mem::take(&mut self.tried), std::mem::take(&mut self.read))
    }

    fn answer_calls(&mut self) {
        while let Some((id, request, _)) = self.rig.calls.first().cloned() {
            let Request::Acquire { names, .. } = request else {
                self.rig.answer(id, Ok(alive(15_000, Owned::Unchanged)));
                continue;
            };

            self.tried.extend(names.iter().map(ToString::to_string));
            let outcome = |name| match self.owners.get(name) {
                Some(owner) => Outcome::Held(Held {
                    holder: None,
                    token: Some(owner.token),
                    remaining: Some(owner.remaining),
                }),
                None => Outcome::Won { token: token(9) },
            };
            let outcomes = names.iter().map(outcome).collect();
            self.rig
                .answer(id, Ok(Reply::Acquired(Acquired::Judged { step: VersionStep::default(), outcomes })));
        }
    }

    fn take_inquiry(&mut self) -> Option<Inquiry> {
        while !self.rig.actions.is_empty() {
            if let WaitAction::ReadOwners(inquiry) = self.rig.actions.remove(0) {
                self.read.extend(inquiry.names().iter().map(ToString::to_string));
                return Some(inquiry);
            }
        }
        None
    }

    /// Answers an inquiry and all that follows at this instant.
    fn answer(&mut self, mut inquiry: Option<Inquiry>) {
        while let Some(next) = inquiry {
            self.rig.engine.handle_owners(self.rig.now(), &next, &self.owners);
            self.rig.wake();
            inquiry = self.take_inquiry();
        }
        self.answer_calls();
    }

    fn run(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.answer_calls();
            self.rig.advance(10);
            let inquiry = self.take_inquiry();
            self.answer(inquiry);
        }
    }

    /// Waits for the next inquiry, which must come within a normal retry.
    fn next_inquiry(&mut self) -> Inquiry {
        for _ in 0..=500 {
            self.rig.advance(10);
            self.answer_calls();
            if let Some(inquiry) = self.take_inquiry() {
                return inquiry;
            }
        }
        panic!("no inquiry within 5 s");
    }

    fn next_round(&mut self) -> (Vec<String>, Vec<String>) {
        let inquiry = self.next_inquiry();
        self.answer(Some(inquiry));
        self.take()
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut Ownership)) {
        change(self.owners.get_mut(&lease(name)).expect("an owner"));
    }
}

#[test]
fn a_standby_reads_one_name_of_each_owner() {
    let mut standby = Standby::settled();
    for _ in 0..10 {
        let (tried, read) = standby.next_round();
        assert_eq!(tried, NOTHING);
        assert_eq!(read, ["a1", "b1"]);
    }
}

#[test]
fn reads_are_as_frequent_as_normal_retries() {
    let mut standby = Standby::settled();
    standby.run(150_000);

    // One round each 3.75 s on average.
    let rounds = standby.take().1.len() / 2;
    assert!((36..=44).contains(&rounds), "{rounds}");
}

#[test]
fn a_few_standbys_and_those_of_other_stores_keep_trying() {
    let mut without_the_call = reading_from(1);
    without_the_call.reads_owners_from = None;

    for profile in [reading_from(5), without_the_call] {
        let mut standby = Standby::on(&profile);
        standby.run(60_000);
        let (tried, read) = standby.take();
        assert!(tried.len() >= 12 * NAMES.len(), "{tried:?}");
        assert_eq!(read, NOTHING);
    }
}

#[test]
fn a_lock_keeps_trying() {
    let mut standby = Standby::on(&reading_from(1));
    let lock = standby.rig.engine.election(&lease("a1")).expect("started");
    standby.rig.engine.set_urgent(lock);
    standby.run(30_000);
    standby.take();

    standby.run(5_000);
    let (tried, read) = standby.take();
    assert!(tried.iter().all(|name| name == "a1") && !tried.is_empty(), "{tried:?}");
    assert!(!read.contains(&"a1".to_owned()), "{read:?}");
}

#[test]
fn a_release_of_an_unread_name_is_noticed_by_the_version() {
    let mut standby = Standby::settled();
    standby.owners.remove(&lease("a2"));
    standby.change("a1", |owner| owner.version = Version(3));

    let (tried, read) = standby.next_round();
    assert_eq!(read, ["a1", "b1", "a1", "a2"]);
    assert_eq!(tried, ["a2"]);
    assert_eq!(standby.rig.terms.len(), 1);
}

#[test]
fn all_names_of_an_owner_are_tried_if_the_read_one_is_free_or_has_moved() {
    for next_owner in [None, Some(owned_by(0xc, 6))] {
        let mut standby = Standby::settled();
        standby.owners.remove(&lease("b1"));
        standby.owners.extend(next_owner.map(|owner| (lease("b1"), owner)));

        assert_eq!(standby.next_round().0, ["b1", "b2"]);
    }
}

/// The refusal tells the client who leads now, and joins the queue again.
#[test]
fn a_new_term_is_tried() {
    let mut standby = Standby::settled();
    standby.owners.insert(lease("a2"), owned_by(0xb, 6));
    standby.change("a1", |owner| owner.version = Version(3));

    assert_eq!(standby.next_round().0, ["a2"]);
}

#[test]
fn the_names_of_a_crashed_owner_are_tried_when_it_expires() {
    let mut standby = Standby::settled();
    standby.change("a1", |owner| owner.remaining = millis(1_000));
    standby.next_round();

    standby.run(990);
    assert_eq!(standby.take().0, NOTHING);
    standby.run(20);
    let (tried, read) = standby.take();
    assert_eq!(tried, ["a1", "a2"]);
    assert_eq!(read, NOTHING);
}

#[test]
fn a_notification_does_not_wait_for_the_reply() {
    let mut standby = Standby::settled();
    let inquiry = standby.next_inquiry();
    standby.rig.engine.handle_hint(standby.rig.now(), &Hint::Freed(lease("b2")));

    // The reply is older than the release.
    standby.answer(Some(inquiry));
    standby.run(10);
    assert_eq!(standby.take().0, ["b2"]);
}

#[test]
fn all_are_tried_after_a_failed_read() {
    let mut standby = Standby::settled();
    let inquiry = standby.next_inquiry();
    standby.rig.engine.handle_owners(standby.rig.now(), &inquiry, &Owners::new());
    standby.rig.wake();

    standby.answer_calls();
    assert_eq!(standby.take().0, NAMES);
}

#[test]
fn all_are_tried_if_the_driver_never_reports() {
    let mut standby = Standby::settled();
    standby.next_inquiry();

    standby.run(12_500);
    assert_eq!(standby.take().0, NAMES);
}

#[test]
fn a_lease_that_was_deleted_manually_is_won_within_three_minutes() {
    let mut standby = Standby::settled();
    standby.owners.remove(&lease("a2"));

    // The last attempt was within the first ten seconds.
    standby.run(150_000);
    assert_eq!(standby.take().0, NOTHING);
    standby.run(15_000);
    assert_eq!(standby.take().0[..4], NAMES);
    assert_eq!(standby.rig.terms.len(), 1);
}

#[test]
fn a_token_that_went_back_is_tried_until_it_is_raised() {
    let mut standby = Standby::settled();
    standby.change("a1", |owner| *owner = owned_by(0xc, 1));
    standby.run(30_000);
    standby.take();

    standby.run(5_000);
    assert!(standby.take().0.contains(&"a1".to_owned()));
}

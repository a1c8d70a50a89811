//! The test of simultaneous conditional writes.
//!
//! Some servers check the condition of a write and store the object in two steps. They refuse a write that
//! comes after another, which is all that the probe of a new session can see, but accept two that arrive
//! together. Both writers then own the lease, with the same token.
//!
//! The doctor always runs the whole test. Nodes run it once for each store, and keep its result there. A
//! correct server may take seconds to refuse the losers of one race, so a node runs only as many rounds as
//! its start can afford, and the next one continues.
//!
//! The test writes the tombstones of sessions that never existed. Nodes ignore them, and sweep them if the
//! tester is killed. It can expose a race, but cannot prove that there is none.

use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use simba_backend::{Effect, Failure, FailureKind, Finding, Level, Owner, SessionId};

use crate::{
    ObjectStore, Revision,
    call::{Call, separate},
    objects::{Body, Session, Stamp, State, encode, session_key},
    protocol::Protocol,
};

/// Each round has an object of its own, because some providers limit the writes to one object.
const ROUNDS: usize = 5;

/// Nodes stop testing a server after so many undecided rounds.
const MAX_UNDECIDED: usize = 20;

/// A node starts no further round after this time.
const LAST_START: Duration = Duration::from_secs(2);

/// The limit of all rounds of a node. It leaves time for a session within the default connect timeout.
const NODE_LIMIT: Duration = Duration::from_secs(6);

const RESULTS: &str = "meta/races";

/// The simultaneous writes of one race.
const WRITERS: usize = 4;

/// The rounds that nodes have run on a store.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Results {
    passed: usize,
    undecided: usize,
    /// A race shows only sometimes, so later rounds must not outweigh one that has failed.
    failed: usize,
}

impl Body for Results {}

impl Results {
    const fn is_complete(self) -> bool {
        self.failed > 0 || self.passed >= ROUNDS || self.undecided >= MAX_UNDECIDED
    }
}

impl<S: ObjectStore> Protocol<S> {
    /// Refuses a server on which this or an earlier node has seen a race.
    pub(crate) async fn refuse_racy(&self, call: &Call<'_, S>, owner: &Owner) -> Result<(), Failure> {
        if !*self.node.is_racy.get_or_try_init(|| self.continue_races(call, owner)).await? {
            return Ok(());
        }

        let text = format!(
            "{} has a race in its conditional writes: it has accepted simultaneous writes of one object, so a lease \
             could have two owners; upgrade the server and run `simba doctor` to test it again, or use another store",
            self.store.place()
        );
        Err(Failure::new(FailureKind::Unsuitable, Effect::None, text))
    }

    /// Returns whether the server has a race.
    async fn continue_races(&self, call: &Call<'_, S>, owner: &Owner) -> Result<bool, Failure> {
        let stored = separate(call.read::<Results>(RESULTS)).await?.ok().flatten();
        let mut results = stored.map_or_default(|stored| stored.body);
        if results.is_complete() {
            return Ok(results.failed > 0);
        }

        let races = self.call(NODE_LIMIT);
        while !results.is_complete() && races.left() + LAST_START > NODE_LIMIT {
            match self.race(&races, owner, 1).await? {
                None => results.passed += 1,
                Some(finding) if finding.level == Level::Fail => results.failed += 1,
                Some(_) => results.undecided += 1,
            }
        }

        // If this fails, the next node repeats the rounds.
        let record = |found: Option<&Results>| match found {
            Some(found) if found.failed > 0 => (None, true),
            _ => (Some(results), false),
        };
        let has_failed_elsewhere = self.call(LAST_START).update(RESULTS, record).await.unwrap_or(false);
        Ok(results.failed > 0 || has_failed_elsewhere)
    }

    /// Runs the whole test for the doctor. If it passes, nodes forget a race that they have seen.
    pub(crate) async fn examine_races(
        &self,
        call: &Call<'_, S>,
        owner: &Owner,
    ) -> Result<Option<Finding>, Failure> {
        let finding = self.race(call, owner, ROUNDS).await?;
        if finding.is_none() {
            let clear = |found: Option<&Results>| {
                (found.filter(|found| found.failed > 0).map(|_| Results::default()), ())
            };
            call.update(RESULTS, clear).await?;
        }
        Ok(finding)
    }

    /// Races creates of a tombstone, and then updates. Returns `None` if each race had exactly one winner.
    async fn race(
        &self,
        call: &Call<'_, S>,
        owner: &Owner,
        rounds: usize,
    ) -> Result<Option<Finding>, Failure> {
        let lease = Duration::from_secs(60);
        let tombstone =
            &Session { state: State::Ended, owner: owner.clone(), lease, renewed: 0, notes: Vec::new() };
        let new_key = |_| Ok(session_key(SessionId::new(self.node.host.random()?)));
        let keys: Vec<String> = (0..rounds).map(new_key).collect::<Result<_, Failure>>()?;

        let finding = self.judge_races(call, &keys, tombstone).await;

        // The races may have used up their call. If this fails, the sweep removes the objects.
        let cleanup = self.call(call.limit);
        let remove = async |key: &String| {
            let stored = cleanup.read::<Session>(key).await.ok()??;
            cleanup.delete(key, &stored.revision).await.ok()
        };
        join_all(keys.iter().map(remove).collect::<Vec<_>>()).await;

        Ok(finding)
    }

    async fn judge_races(&self, call: &Call<'_, S>, keys: &[String], tombstone: &Session) -> Option<Finding> {
        let place = self.store.place();
        let mut revisions = vec![None; keys.len()];
        let mut doubt = None;

        for what in ["creates", "updates"] {
            for (key, revision) in keys.iter().zip(&mut revisions) {
                match self.winners(call, key, tombstone, revision.as_ref()).await {
                    Ok(mut winners) if winners.len() == 1 => *revision = winners.pop(),
                    Ok(winners) => {
                        let count = winners.len();
                        let text = format!(
                            "{place} has a race in its conditional writes: it accepted {count} simultaneous {what} of one object, \
                             so a lease could have two owners"
                        );
                        return Some(Finding::fail(text, "upgrade the server, or use another store"));
                    }
                    Err(failure) => doubt = doubt.or(Some(failure)),
                }
            }
        }

        let text = format!("cannot tell whether simultaneous conditional writes are safe: {}", doubt?);
        Some(Finding::new(
            Level::Note,
            text,
            "run the doctor again, with a longer --connect-timeout if it timed out",
        ))
    }

    /// Sends the writes of one race, each once. Returns the revisions of those that succeeded, and fails if
    /// the race proves nothing.
    async fn winners(
        &self,
        call: &Call<'_, S>,
        key: &str,
        tombstone: &Session,
        replaces: Option<&Revision>,
    ) -> Result<Vec<Revision>, Failure> {
        // Reads open the connections first. Otherwise a write on an open one would be ahead of the others.
        call.in_time(join_all((0..WRITERS).map(|_| self.store.get(key)).collect::<Vec<_>>())).await?;

        // Each body differs, because a write that repeats the stored bytes may keep their revision.
        let write = async |_| {
            let content = encode(tombstone, &Stamp::new(self.node.host.random()?))?;
            call.in_time(self.store.put(key, &content, replaces)).await?
        };
        let replies = join_all((0..WRITERS).map(write).collect::<Vec<_>>()).await;

        // Any reply of the server is a refusal, because providers also throttle the losers.
        let winners: Vec<Revision> = replies.iter().flatten().flatten().cloned().collect();
        let mut failures = replies.into_iter().filter_map(Result::err);
        let is_unanswered =
            |failure: &Failure| matches!(failure.kind, FailureKind::TimedOut | FailureKind::Unreachable);
        let no_winner =
            || Failure::new(FailureKind::Busy, Effect::None, "the server refused all writes of a race");

        match winners.len() {
            0 => Err(failures.next().unwrap_or_else(no_winner)),
            1 => failures.find(is_unanswered).map_or(Ok(winners), Err),
            _ => Ok(winners),
        }
    }
}

//! Takeovers: the store's list of our leases, compared with our terms.
//!
//! # The problem
//! A keep-alive returns a list from one instant of the store's time. While it was in flight, terms began and
//! leases were released; other attempts and releases still are in flight. A plain comparison would take every
//! new term for "taken over", and every lease that is being won for an orphan.
//!
//! # The idea
//! * A keep-alive says nothing about terms that began after it was *sent*. An older term is taken over if the
//!   list does not contain its name with its token.
//! * If the list has the name with a **higher** token, somebody has raised the token of a store that had lost
//!   data. The lease is still ours, and nobody else can get it. So the engine steps down in the usual order,
//!   and the next attempt wins the listed token.
//! * A listed lease is an orphan if it has no term here, and neither an attempt nor a release for it is in
//!   flight. The reply to its win was lost. The engine releases it with the listed token.
//! * If the engine could not judge everything, it forgets the known version. The next keep-alive then asks
//!   for the list again.
//! * A list with a lower version than the known one is either late, or the store has lost writes, for example
//!   through a restored backup. Then the engine forgets both versions. If it kept the higher one, the store
//!   would reach that number again through another change. It would then return "unchanged" for ever to an
//!   owner that has lost its lease.
//!
//! Usually there is nothing to compare: the store returns "unchanged since your version", in constant time
//! and size.
//!
//! # Verification
//! A `TRUNCATE` or a manual edit may remove a lease without raising the version. So once per lease duration a
//! keep-alive names no version, and gets the list. With more than [`VERIFIED_PER_LEASE`] terms the interval
//! grows in proportion, so that the mean cost of a renewal stays bounded. A store may instead
//! [verify many leases itself](simba_backend::Profile::verifies_leases_above).
//!
//! # Limits
//! A verification that fails is not repeated before the next one is due. A list that is too slow for its
//! time limit would otherwise cost the session.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use simba_backend::{FencingToken, Grant, LeaseName, Owned, Version};

use crate::{
    election::{Phase, term::RevokeReason},
    engine::Engine,
    mark::Mark,
    notice::Notice,
    output::Output,
    pending::{CallKind, Pending},
    session::state::KeepAliveInFlight,
};

pub(crate) type Names = BTreeSet<LeaseName>;

/// For so many terms, the interval between two verifications is one lease duration.
const VERIFIED_PER_LEASE: usize = 1_000;

impl Engine {
    /// The version for a keep-alive that is sent now; `None` asks for the list.
    pub(crate) fn version_to_name(&mut self) -> Option<Version> {
        let now = self.now;
        let terms = self.elections.term_count();
        let store_verifies = self.profile.verifies_leases_above.is_some_and(|max| terms > max);
        let live = self.live_mut()?;

        let durations = u32::try_from(terms.div_ceil(VERIFIED_PER_LEASE)).unwrap_or(u32::MAX);
        let due = live.verified_at.saturating_add(live.granted.saturating_mul(durations));

        // The keep-alive that is nearest to that time.
        let verifies = terms > 0 && !store_verifies && now.saturating_add(live.period / 2) >= due;
        if verifies || terms == 0 {
            live.verified_at = now;
        }
        live.known.filter(|_| !verifies)
    }

    /// Compares the list of a keep-alive with our terms.
    pub(crate) fn compare_owned(&mut self, owned: Owned, keep_alive: &KeepAliveInFlight) {
        let &KeepAliveInFlight { call: id, later_terms, withheld, .. } = keep_alive;
        let (version, leases) = match owned {
            Owned::Unchanged => return,
            Owned::Listed { version, leases } => (version, leases),
        };
        let listed: BTreeMap<LeaseName, FencingToken> =
            leases.into_iter().map(|grant| (grant.name, grant.token)).collect();
        self.floors.confirm_unlisted(&listed, id, self.calls.next_id());

        let has_compared_terms = self.end_unlisted_terms(&listed, later_terms);
        let has_compared_list = self.release_orphans(listed);
        let complete = has_compared_terms && has_compared_list;
        if !complete {
            self.mark(Mark::ListJudgedInPart);
        }

        // Without a verification the reply would have been "unchanged". If the engine forgot its version
        // now, a busy node would ask for one list after the other.
        if withheld == Some(version) {
            return;
        }

        if let Some(live) = self.live_mut() {
            let before = live.known.unwrap_or(Version(0));
            live.known = (complete && version >= before).then_some(version);
        }
    }

    /// Ends the terms that the list contradicts. Returns `false` if a term is too new to tell.
    fn end_unlisted_terms(&mut self, listed: &BTreeMap<LeaseName, FencingToken>, later_terms: u64) -> bool {
        let mut complete = true;
        for index in self.elections.in_name_order() {
            let Some(election) = self.elections.get(index) else { continue };
            let Phase::Holding(held) = election.phase() else { continue };
            let token = held.token();

            match listed.get(&election.name) {
                Some(&current) if current == token => {}
                _ if held.id().serial >= later_terms => complete = false,
                Some(&raised) if raised > token => {
                    let name = election.name.clone();
                    self.regressed(&name, raised, token);
                    self.step_down_election(index, self.now, None);
                }
                Some(_) | None => {
                    self.mark(Mark::TakenOver);
                    self.lose_term(index, RevokeReason::TakenOver);
                }
            }
        }
        complete
    }

    /// Releases the listed leases that have no term. Returns `false` if a call in flight may explain one.
    fn release_orphans(&mut self, listed: BTreeMap<LeaseName, FencingToken>) -> bool {
        let Some(session) = self.live().map(|live| live.id) else { return true };
        let mut complete = true;
        let mut orphans = Vec::new();

        // Calls that have timed out count too.
        let in_flight = self.names_in(|_| true);
        for (name, token) in listed {
            let election = self.elections.by_name(&name).and_then(|index| self.elections.get(index));
            match election.and_then(|election| election.phase().owned()) {
                Some((_, held)) if held == token => {}
                // The term began after the store had read the list.
                Some(_) => complete = false,
                None if in_flight.contains(&name) => complete = false,
                None => orphans.push(Grant { name, token }),
            }
        }

        for grant in orphans {
            self.mark(Mark::OrphanFound);

            // If the engine has released this token before, it was the release that failed, not the acquire.
            if self.floors.get(&grant.name) != Some(grant.token) {
                let notice = Notice::OrphanReleased { name: grant.name.clone(), token: grant.token };
                self.push(Output::Notice(notice));
            }
            self.queue_unadopted(session, grant);
        }
        complete
    }

    /// The names with a release that is queued, or in flight and not timed out.
    pub(crate) fn names_being_released(&self) -> Names {
        self.names_in(|pending| matches!(pending.kind, CallKind::Release { .. }) && !pending.abandoned)
    }

    /// The names in queued releases, and in these of the calls without a reply.
    fn names_in(&self, is_wanted: impl Fn(&Pending) -> bool) -> Names {
        let mut all: Names = self.queued.iter().map(|queued| queued.lease.grant().name.clone()).collect();

        for pending in self.calls.iter().filter(|pending| is_wanted(pending)) {
            match &pending.kind {
                CallKind::Acquire { names, .. } => all.extend(names.iter().cloned()),
                CallKind::Release { grants, .. } => all.extend(grants.iter().map(|grant| grant.name.clone())),
                CallKind::Open | CallKind::KeepAlive { .. } | CallKind::Close => {}
            }
        }
        all
    }
}

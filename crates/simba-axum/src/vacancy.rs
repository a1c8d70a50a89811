//! Which leases and semaphores lack an owner that they had.
//!
//! Each scan inherits the vacancies of the previous one. A vacancy ends only when an owner returns, an
//! operator retires its name, or it is a lock's and has become old. No list that is cut for display has a
//! part in that.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use simba::{
    LeaseName,
    inspecting::{HeldRecord, LeaseRecord},
    semaphore::slot_of,
};

use crate::{
    changes::{End, Gap},
    journal::Level,
    scan::{Cause, Scan, Vacancy},
};

/// How long the vacancy of a lock lasts. Nobody takes over the lease of a command that runs once.
const LOCK_VACANCY: Duration = Duration::from_secs(3_600);

/// How long after a release its drain may appear in the store.
const DRAIN_DELAY: Duration = Duration::from_secs(60);

/// The name of a slot's semaphore, or else that of the lease.
pub(crate) fn service_of<'a>(scan: &Scan, lease: &'a LeaseName) -> &'a str {
    slot_of(lease)
        .map(|(name, _)| name)
        .filter(|name| scan.semaphore(name).is_some())
        .unwrap_or(lease.as_str())
}

/// The owners of the lease or the semaphore with this name.
pub(crate) fn owners<'a>(scan: &'a Scan, name: &str) -> impl Iterator<Item = &'a HeldRecord> + use<'a> {
    let slots = scan.semaphore(name).into_iter().flat_map(|semaphore| semaphore.holders.values());
    slots.chain(scan.lease(name)).filter_map(|lease| lease.held.as_ref())
}

/// Returns the vacancies of a new scan, given the terms that have ended since the earlier one.
pub(crate) fn vacancies(
    earlier: Option<(&Scan, Gap)>,
    now: &Scan,
    ends: &[End<'_>],
) -> BTreeMap<String, Vacancy> {
    let mut all = earlier.map_or_default(|(before, _)| before.vacancies.clone());
    // Jobs and partitions have problems of their own, and a released key leaves no record.
    let counts = |scan: &Scan, lease: &LeaseRecord| {
        scan.is_plain_or_slot(lease) && !scan.is_job(&lease.name) && !lease.name.is_keyed()
    };
    let mut add = |name: &str, cause, is_election, wanted| {
        let new = Vacancy { cause, since: now.at, is_election, wanted };
        let known = all.entry(name.to_owned()).or_insert_with(|| new.clone());
        if !known.is_problem() {
            *known = new;
        } else if new.is_problem() {
            known.wanted = known.wanted.max(wanted);
        }
    };

    // A whole term fits into a long gap.
    if earlier.is_none_or(|(_, gap)| gap.is_long()) {
        for lease in now.leases.iter().filter(|lease| lease.held.is_none() && counts(now, lease)) {
            let known = earlier.and_then(|(before, _)| before.lease(lease.name.as_str()));
            if known.is_none_or(|known| known.token != lease.token) {
                add(service_of(now, &lease.name), Cause::Unseen, false, 1);
            }
        }
    }

    for &End { before, lease, held, level, is_election, .. } in
        ends.iter().filter(|end| counts(end.before, end.lease))
    {
        let name = service_of(before, &lease.name);
        let cause = match level {
            // Nobody misses the permit of a command that runs once.
            _ if !is_election && name != lease.name.as_str() => continue,
            Level::Info if is_election => Cause::Released(held.session),
            Level::Info => continue,
            Level::Warning => Cause::Unseen,
            Level::Error => Cause::Lost(Arc::clone(&held.owner)),
        };
        // An owner that came after this one's last renewal is its replacement.
        let peers = owners(before, name)
            .filter(|peer| peer.session == held.session || peer.held_for > held.renewed_ago);
        add(name, cause, is_election, peers.count());
    }

    let alive = now.sessions();
    all.retain(|name, vacancy| {
        let age = now.at.saturating_since(vacancy.since);
        let is_current = match vacancy.cause {
            Cause::Released(session) | Cause::Drained(session, _) => {
                match now.drained.iter().find(|node| node.session == session) {
                    Some(node) => {
                        vacancy.cause = Cause::Drained(session, Arc::clone(&node.owner));
                        true
                    }
                    // A host that is shut down during its drain is still missing.
                    None if vacancy.is_problem() => !alive.contains(&session),
                    None => age < DRAIN_DELAY,
                }
            }
            Cause::Lost(_) | Cause::Unseen => vacancy.is_election || age < LOCK_VACANCY,
        };
        let slots = now.semaphore(name).map_or(usize::MAX, |semaphore| semaphore.slots as usize);
        is_current && owners(now, name).count() < vacancy.wanted.min(slots) && !now.retired.contains(name)
    });
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::changes::{
        ends,
        tests::{free, gap, lease, scan},
    };

    /// The scan that follows `before` at this second.
    fn next(before: &Scan, second: u64, leases: Vec<LeaseRecord>) -> Scan {
        let mut now = scan(second, leases);
        let gap = gap(now.at.saturating_since(before.at).as_secs().try_into().expect("seconds"));
        now.vacancies = vacancies(Some((before, gap)), &now, &ends(before, &now, gap));
        now
    }

    fn names(scan: &Scan, is_problem: bool) -> Vec<&str> {
        let shown = scan.vacancies.iter().filter(|(_, vacancy)| !matches!(vacancy.cause, Cause::Released(_)));
        shown
            .filter(|(_, vacancy)| vacancy.is_problem() == is_problem)
            .map(|(name, _)| name.as_str())
            .collect()
    }

    fn lock(name: &str, session: u128, renewed_ago: u32) -> LeaseRecord {
        let mut lock = lease(name, 1, session, renewed_ago);
        lock.held.as_mut().expect("an owner").held_for = Duration::from_secs(20);
        lock
    }

    #[test]
    fn a_lost_leader_outlasts_a_lost_lock_and_ends_with_its_successor() {
        let both = || vec![free("import", 1), free("mailer", 4)];
        let lost = next(&scan(100, vec![lock("import", 2, 14), lease("mailer", 4, 1, 14)]), 102, both());
        assert_eq!(names(&lost, true), ["import", "mailer"]);

        let next_week = next(&lost, 7 * 86_400, both());
        assert_eq!(names(&next_week, true), ["mailer"]);
        assert!(next(&next_week, 7 * 86_400 + 2, vec![lease("mailer", 5, 3, 0)]).vacancies.is_empty());
    }

    #[test]
    fn after_a_gap_a_leader_is_lost_and_a_lock_is_unseen() {
        let before =
            scan(100, vec![lease("mailer", 4, 1, 1), lock("import", 2, 1), free("old", 1), free("used", 1)]);
        let after = |second| {
            next(&before, second, vec![free("mailer", 4), free("import", 1), free("old", 1), free("used", 2)])
        };

        for (second, lost, unseen) in [
            (102, &[][..], &[][..]),
            (114, &["mailer"], &["import"]),
            (200, &["mailer"], &["import", "used"]),
        ] {
            assert_eq!(names(&after(second), true), lost, "{second}");
            assert_eq!(names(&after(second), false), unseen, "{second}");
        }
        let idle = ends(&before, &after(200), Gap { is_idle: true, ..gap(100) });
        assert!(idle.iter().all(|end| end.level == Level::Warning), "nobody has visited a node's page");
        assert_eq!(names(&next(&before, 102, Vec::new()), true), ["mailer"], "the store was emptied");
    }
}

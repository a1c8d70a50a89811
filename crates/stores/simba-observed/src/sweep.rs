//! Removes what crashed nodes have left behind. Exclusion does not depend on it: a session object that is
//! deleted by mistake ends its session, and its leases are taken only after a whole observation.

use std::{collections::BTreeSet, time::Duration};

use simba_backend::{Failure, SessionId};

use crate::{
    ObjectStore,
    call::{Call, all, separate},
    objects::{KEYED, Lease, SESSIONS, Session, Stored, lease_at, name_in},
    protocol::{ObservedSessions, Protocol},
};

/// A session object stays for this many lease durations after its last write, and a node sweeps that often:
/// 10 minutes by default.
const KEPT: u32 = 40;

/// No session object is removed sooner.
const MIN_SESSION_AGE: Duration = Duration::from_secs(60);

fn kept(lease: Duration) -> Duration {
    lease.saturating_mul(KEPT).max(MIN_SESSION_AGE)
}

/// Whether `next` is due. If so, schedules the next time after `period`.
fn is_due(next: &mut Duration, now: Duration, period: Duration) -> bool {
    let is_due: bool = *next <= now;
    if is_due {
        *next = now.saturating_add(period);
    }
    is_due
}

impl<S: ObjectStore> Protocol<S> {
    /// Ignores failures, because any node's next sweep does the same work.
    pub(crate) async fn sweep_if_due(&self, call: &Call<'_, S>, lease: Duration) {
        let now: Duration = self.now();
        let all_is_due: bool = is_due(&mut self.node.next_sweep.lock(), now, kept(lease));
        let keyed_is_due: bool =
            self.node.next_keyed_sweep.lock().as_mut().is_some_and(|next| is_due(next, now, lease / 2));
        if keyed_is_due || all_is_due && self.store.features().keyed_locks {
            self.sweep_keyed(call).await.ok();
        }
        if all_is_due {
            self.sweep_sessions(call).await.ok();
        }
    }

    async fn sweep_sessions(&self, call: &Call<'_, S>) -> Result<(), Failure> {
        let sent: Duration = self.now();
        let mut listed = call.list(SESSIONS, "").await?;
        listed.retain(|entry| entry.age.is_none_or(|age| age >= MIN_SESSION_AGE));
        let is_old = |(key, stored): &(String, Stored<Session>)| {
            // The writer's timestamp is not used, because its clock may be far behind.
            let observed = || Some(self.observe(name_in(key).parse().ok()?, stored.clone(), sent).unchanged);
            stored.age.or_else(observed).is_some_and(|age| age >= kept(stored.body.lease))
        };
        let old: Vec<_> =
            call.read_listed::<Session>(listed).await?.into_iter().flatten().filter(is_old).collect();
        all(old.iter().map(|(key, stored)| call.delete(key, &stored.revision)).collect()).await.map(drop)
    }

    /// Deletes the keyed locks that are free, or whose session has ended.
    pub(crate) async fn sweep_keyed(&self, call: &Call<'_, S>) -> Result<(), Failure> {
        let mut listed = call.list(KEYED, "").await?;
        listed.retain(|entry| lease_at(&entry.key).is_some_and(|name| name.key().is_some()));
        let locks: Vec<_> = call.read_listed::<Lease>(listed).await?.into_iter().flatten().collect();
        let holders: BTreeSet<SessionId> =
            locks.iter().filter_map(|(_, lock)| Some(lock.body.holder.as_ref()?.session)).collect();
        let seen: ObservedSessions = self.read_sessions(call, holders).await?;
        all(locks.iter().map(|(key, lock)| separate(self.sweep_lock(call, key, lock, &seen))).collect())
            .await
            .map(drop)
    }

    async fn sweep_lock(
        &self,
        call: &Call<'_, S>,
        key: &str,
        lock: &Stored<Lease>,
        seen: &ObservedSessions,
    ) -> Result<(), Failure> {
        if let Some(holder) = &lock.body.holder
            && !self.judge(call, holder, seen.get(&holder.session).cloned()).await?.has_ended()
        {
            return Ok(());
        }
        call.delete(key, &lock.revision).await.map(drop)
    }
}

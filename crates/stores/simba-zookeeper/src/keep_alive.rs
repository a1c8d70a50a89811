//! Renews a session, and tells its owner what has changed.

use std::collections::{BTreeMap, BTreeSet};

use simba_backend::{Effect, Failure, FencingToken, Grant, KeepAlive, LeaseName, Owned, Version};
use simba_connect::Deadline;
use zookeeper_client::Stat;

use crate::{
    connection::{ANY, Connection, Found, Op, Read},
    failure::{Fault, ROUNDS, timed_out},
    layout::name_of,
    records::token_of_held,
    session::{OwnedLease, Session, version},
};

impl Session {
    /// Renews the session, and lists its leases if the caller knows another version.
    pub(crate) async fn keep_alive(
        &self,
        known: Option<Version>,
        deadline: Deadline,
    ) -> Result<KeepAlive, Failure> {
        let Some(connection) = self.connection() else { return Ok(KeepAlive::Expired) };
        let Some(known) = known else { return self.renew_and_list(&connection, deadline).await };

        let known = i32::try_from(known.0).unwrap_or(i32::MAX);
        let sample = self.sample();
        let mut ops = Vec::from(self.renewal());
        ops.push(Op::Check(self.layout.set(self.id), known));
        for (name, lease) in &sample {
            let held = Op::Check(self.layout.held(name), ANY);
            // A keyed lock has no other node.
            ops.push(if name.is_keyed() {
                held.clone()
            } else {
                Op::Check(self.layout.lease(name), lease.node.version)
            });
            ops.push(held);
        }

        let promised = self.promise();
        match connection.commit(&ops, deadline).await {
            Ok(set) => match self.renewed(&connection, promised, &set, deadline).await? {
                Some(remaining) => Ok(KeepAlive::Alive { remaining, owned: Owned::Unchanged }),
                None => Ok(KeepAlive::Expired),
            },
            Err(Fault::Node { at: 0 | 1, .. }) => self.over(Fault::Over, KeepAlive::Expired),
            Err(Fault::Node { at, .. }) => {
                // The two steps of the renewal and the check of `set` come first, then two checks per sampled
                // lease.
                if let Some((name, _)) = at.checked_sub(3).and_then(|step| sample.get(step / 2)) {
                    self.miss(&connection, name, known, deadline).await?;
                }
                self.renew_and_list(&connection, deadline).await
            }
            Err(fault) => self.over(fault, KeepAlive::Expired),
        }
    }

    /// The steps of a renewal: the session must exist, and its beat is written.
    fn renewal(&self) -> [Op; 2] {
        [Op::Check(self.layout.session(self.id), ANY), Op::Set(self.layout.beat(self.id), Vec::new(), ANY)]
    }

    /// Forgets an owned lease that is gone. If Simba has revoked it, the session's version has already risen.
    /// If an operator has deleted it in zkCli, this raises the version.
    async fn miss(
        &self,
        connection: &Connection,
        name: &LeaseName,
        known: i32,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let raise = [Op::Set(self.layout.set(self.id), Vec::new(), known)];
        match connection.commit(&raise, deadline).await {
            Ok(set) => set.first().map(version).into_iter().for_each(|version| self.count(version)),
            Err(Fault::Node { .. } | Fault::Over) => {}
            Err(fault) => return Err(fault.failed(&self.config)),
        }
        // Only now: if the write fails or is cancelled, a later keep-alive must find the lease missing again.
        self.owned().remove(name);
        Ok(())
    }

    async fn renew_and_list(
        &self,
        connection: &Connection,
        deadline: Deadline,
    ) -> Result<KeepAlive, Failure> {
        let set = self.layout.set(self.id);
        for _ in 0..ROUNDS {
            // A busy session changes during every round trip, so the tokens of its running calls are read
            // together with the list.
            let busy: BTreeSet<LeaseName> = self.order.names();
            let mut reads = vec![Read::Stat(set.clone()), Read::Ephemerals(self.layout.all_held())];
            reads.extend(busy.iter().map(|name| self.layout.held(name)).chain([set.clone()]).map(Read::Stat));

            let owned_before = self.owned().clone();
            let promised = self.promise();
            let (set, found) = match connection.commit_and_read(&self.renewal(), &reads, deadline).await {
                Ok(done) => done,
                Err(Fault::Node { .. }) => return self.over(Fault::Over, KeepAlive::Expired),
                Err(fault) => return self.over(fault, KeepAlive::Expired),
            };
            let Some(remaining) = self.renewed(connection, promised, &set, deadline).await? else {
                return Ok(KeepAlive::Expired);
            };

            let [Found { stat: Some(before), .. }, held, nodes @ .., Found { stat: Some(after), .. }] =
                &found[..]
            else {
                return self.over(Fault::Over, KeepAlive::Expired);
            };
            // Another call of the session has changed the list between the reads.
            if version(before) != version(after) {
                continue;
            }

            let token = |(name, node): (LeaseName, &Found)| Some((name, token_of_held(node.stat.as_ref()?)?));
            let busy: BTreeMap<LeaseName, FencingToken> =
                busy.into_iter().zip(nodes).filter_map(token).collect();
            match self.list(connection, after, &held.ephemerals, (&owned_before, &busy), deadline).await {
                Ok(Some(leases)) => {
                    let owned = Owned::Listed { version: version(after), leases };
                    return Ok(KeepAlive::Alive { remaining, owned });
                }
                Ok(None) => {}
                Err(fault) => return self.over(fault, KeepAlive::Expired),
            }
        }

        Err(timed_out(&self.config, Effect::Unknown))
    }

    /// The leases at these paths with their tokens at this state of `set`; `None` if one has changed before
    /// its token was known.
    async fn list(
        &self,
        connection: &Connection,
        set: &Stat,
        paths: &[String],
        (owned_before, busy): (&BTreeMap<LeaseName, OwnedLease>, &BTreeMap<LeaseName, FencingToken>),
        deadline: Deadline,
    ) -> Result<Option<Vec<Grant>>, Fault> {
        let held = |path: &String| name_of(path).filter(|name| self.layout.held(name) == *path);
        let names: BTreeSet<LeaseName> = paths.iter().filter_map(held).collect();

        let at = version(set);
        let mut listed = BTreeMap::new();
        let mut is_whole = true;
        let mut unknown = Vec::new();
        self.forget_unless_at(at);
        {
            let mut owned = self.owned();
            // A lease that is missing from the list was taken away, unless the session has won it again
            // since.
            for (name, old) in owned_before.iter().filter(|(name, _)| !names.contains(*name)) {
                if owned.get(name) == Some(old) {
                    owned.remove(name);
                }
            }
            for name in names {
                match owned.get(&name) {
                    Some(lease) => drop(listed.insert(name, lease.token)),
                    None => unknown.push(name),
                }
            }
        }

        if !unknown.is_empty() {
            let (version, leases) = self.look(connection, &unknown, deadline).await?;
            let mut owned = self.owned();
            for nodes in leases {
                if version != at && nodes.held.is_none_or(|held| held.mzxid > set.mzxid) {
                    let then = busy.get(&nodes.name).or_else(|| Some(&owned_before.get(&nodes.name)?.token));
                    is_whole &= then.is_some();
                    listed.extend(then.map(|token| (nodes.name, *token)));
                    continue;
                }

                let token = nodes.held.as_ref().and_then(token_of_held);
                let Some(token) = token else { continue };
                if let Some(node) = nodes.owned_by(self.id, token) {
                    owned.entry(nodes.name.clone()).or_insert(OwnedLease { token, node });
                    listed.insert(nodes.name, token);
                }
            }
        }

        Ok(is_whole.then(|| listed.into_iter().map(|(name, token)| Grant { name, token }).collect()))
    }
}

//! What goes wrong.

use simba::{
    LeaseName,
    backend::{InspectQuery, RecordKind, SessionId},
};
use simba_memory::Store;
use tokio::time::sleep;

use super::{Listing, World};
use crate::{
    jobs::process::Process,
    site::{LEASE, RENEW, State, WALL, ms},
};

pub(super) const FAULTS: &[&str] = &[
    "crash",
    "power cut",
    "outage",
    "partition",
    "failing call",
    "lossy network",
    "broken mailer",
    "missing program",
];

/// A world draws these in addition, so that they make none of the others rarer.
pub(super) const RARER_FAULTS: &[&str] = &["freeze", "slow reads"];

/// Until when the faults of a host last. They also hit a process that starts meanwhile.
#[derive(Default)]
pub(super) struct HostFaults {
    outage: u64,
    broken_mailer: u64,
    missing_program: u64,
    /// With the longest delay.
    slow_reads: (u64, u64),
}

impl World {
    pub(super) async fn strike(&mut self, event: &str, host: usize, time: u64) {
        let until = self.scene.now() + time;
        let is_everywhere =
            matches!(event, "outage" | "power cut") || (event != "partition" && self.rng.chance(600));
        let hosts = if is_everywhere { 0..self.hosts.len() } else { host..host + 1 };

        // A session that its node has given up expires, and the node may have stepped down.
        self.fault_lasts(time + self.lease + 5 * RENEW);

        match event {
            "crash" => return self.crash(host, time).await,
            "freeze" => return self.freeze(host, time),
            "clock step" => return self.step_clock(host),
            "lost writes" => return self.lose_writes().await,
            "lossy network" => return self.lose_messages(time),
            "broken mailer" => self.mailer_time += time,
            _ => {}
        }

        let call = self.rng.pick(&["keep-alive", "write", "write", "read", "read", "write", "list"]);
        let delay = self.rng.pick(&[1_000, 4_000]);
        for host in hosts {
            let node = self.hosts[host].process.as_ref().map(Process::node);
            let faults = &mut self.hosts[host].faults;
            let mut state = self.scene.site.state();

            match (event, node) {
                ("broken mailer", _) => faults.broken_mailer = faults.broken_mailer.max(until),
                ("missing program", _) => faults.missing_program = faults.missing_program.max(until),
                ("slow reads", _) => faults.slow_reads = (delay, until - WALL),
                ("outage" | "power cut", _) => faults.outage = faults.outage.max(until),
                ("partition", Some(node)) => state.nodes[node].cut_until = until - WALL,
                ("failing call", Some(node)) => {
                    state.log(format_args!("* {call} fails on n{node}"));
                    state.nodes[node].failing_call = Some((call, until - WALL));
                }
                _ => {}
            }
            drop(state);
            self.inherit_faults(host);
        }

        if event == "power cut" {
            self.crash(host, time).await;
        }
    }

    /// Passes the faults of a host on to its process.
    pub(super) fn inherit_faults(&self, host: usize) {
        let faults = &self.hosts[host].faults;
        let Some(process) = &self.hosts[host].process else { return };
        let now = self.scene.now();

        let known = &mut self.scene.evidence().nodes[process.node()];
        if now < faults.outage {
            known.outages.push(now..faults.outage);
        }
        if now < faults.broken_mailer {
            known.mailer_faults.push(now..faults.broken_mailer);
        }
        if now < faults.missing_program {
            known.missing_programs.push(now..faults.missing_program);
        }

        let node = &mut self.scene.site.state().nodes[process.node()];
        node.cut_until = node.cut_until.max(faults.outage.saturating_sub(WALL));
        node.slow_reads = faults.slow_reads;
    }

    /// A pooler restarts during a deploy.
    pub(super) fn cut_briefly(&self, node: usize, time: u64) {
        self.scene.note("brief outage", format_args!("n{node}, for {time}"));

        let mut state = self.scene.site.state();
        let until = state.now + time;
        let node = &mut state.nodes[node];
        // The release may still get through, on another connection.
        if time.is_multiple_of(3) {
            node.cut_until = node.cut_until.max(until);
        } else {
            node.writes_break_until = until;
        }
    }

    fn lose_messages(&mut self, time: u64) {
        let site = self.scene.site.clone();
        site.state().fault_rate = self.rng.pick(&[30, 100, 300]);

        self.tasks.spawn_local(async move {
            sleep(ms(time)).await;
            site.state().fault_rate = 0;
        });
    }

    /// Sometimes an operator frees the leases of the dead host.
    pub(super) async fn crash(&mut self, host: usize, time: u64) {
        let Some(process) = self.take_down(host, time) else { return };
        let session = process.simba.session().id;
        process.crash();

        let Some(session) = session else { return };
        let store = self.operator.inspect();
        if self.rng.chance(100) {
            store.evict(session).await.unwrap();
        } else if self.rng.chance(100) {
            for lease in store.leases("job").await.unwrap() {
                if lease.held.is_some_and(|held| held.session == session) {
                    store.force_release(lease.name.as_str(), lease.token).await.unwrap();
                }
            }
        }
    }

    /// In some worlds the only host of a job dies for minutes, while another one has that job disabled.
    pub(super) async fn lose_only_host(&mut self) {
        let only_host = |job: usize| {
            let is_known_elsewhere =
                self.hosts.iter().any(|host| matches!(host.file[job], Listing::Disabled));
            let [host] = self.hosts_with(job)[..] else { return None };
            is_known_elsewhere.then_some(host)
        };

        if let Some(host) = (0..self.jobs.len()).find_map(only_host)
            && self.rng.chance(500)
        {
            self.scene.note("loss of the only host", format_args!("host {host}"));
            self.strike("crash", host, 400_000).await;
        }
    }

    fn freeze(&self, host: usize, time: u64) {
        let Some(process) = &self.hosts[host].process else { return };
        let now = self.scene.now();

        let freezes = &mut self.scene.evidence().nodes[process.node()].freezes;
        if freezes.last().is_none_or(|freeze| freeze.end < now) {
            freezes.push(now..now + time);
            self.scene.site.state().nodes[process.node()].frozen_until = now + time - WALL;
        }
    }

    /// The clock goes wrong, or somebody corrects it.
    fn step_clock(&mut self, host: usize) {
        let ahead = match self.hosts[host].clock.ahead() {
            0 => self.rng.pick(&[2_000, 2_000, 20_000, 90_000]) * self.rng.pick(&[-1, 1]),
            _ => 0,
        };
        self.set_clock(host, ahead);
    }

    pub(super) fn set_clock(&self, host: usize, ahead: i64) {
        self.hosts[host].clock.set_ahead(ahead);
        self.scene.note("clock", format_args!("host {host} is {ahead} ms ahead"));
    }

    /// A replica that is some seconds behind takes over.
    ///
    /// A store that forgets who owns a lease causes split brain, and then no rule holds. So if a lease has
    /// changed hands meanwhile, this one keeps its leases and claims, and loses only records.
    async fn lose_writes(&mut self) {
        let mut replica = self.scene.site.state().store.clone();
        let lag = self.rng.between(500, 8_000);
        self.pass(lag).await;

        let mut state = self.scene.site.state();
        let mut primary = state.store.clone();
        if self.catch_up_on_sessions(&mut replica, &state) {
            state.store = replica;
        } else {
            *state.store.records() = replica.records().clone();
        }

        for job in &self.jobs {
            if stored(&mut primary, job.name.as_str()) != stored(&mut state.store, job.name.as_str()) {
                state.count("lost write");
                state.log(format_args!("* lost write: {}", job.name));
            }
        }
    }

    /// Repeats the renewals on a replica. Returns whether it agrees on all sessions and leases then.
    fn catch_up_on_sessions(&self, replica: &mut Store, state: &State) -> bool {
        let leases = |store: &Store| {
            let all = InspectQuery { prefix: String::new(), after: None, limit: 1_000 };
            let leases = store.inspect(state.nanos(), &all).leases.into_iter();
            leases.map(|lease| (store.recorded(&lease.name), lease.name)).collect::<Vec<_>>()
        };

        // The first session is the operator's, which has the default lease duration.
        let agrees = |number: usize| {
            let session = SessionId::new(number as u128);
            let lease = if state.sessions[number] == 0 { LEASE } else { self.lease };
            let expires_at = state.store.expires_at(session);
            if let Some(expires_at) = expires_at {
                replica.keep_alive(expires_at - lease * 1_000_000, session, None);
            }
            replica.expires_at(session) == expires_at
        };
        (0..state.sessions.len()).all(agrees) && leases(replica) == leases(&state.store)
    }
}

/// Everything that a store has about a job, as a text to compare.
fn stored(store: &mut Store, job: &str) -> String {
    let name = LeaseName::new(job).unwrap();
    format!("{:?}", store.records().get(RecordKind::new("job"), &name))
}

//! What operators do to hosts: they edit jobs files, and start, drain and stop processes.

use std::num::NonZeroU32;

use simba::{Election, control};
use tokio::task::JoinSet;

use super::{Listing, World};
use crate::{
    jobs::process::Process,
    site::{RENEW, ms},
};

/// Jobs files.
impl World {
    pub(super) fn start(&mut self, host: usize) {
        let process = Process::start(&self.scene, host, &self.hosts[host].clock);
        self.hosts[host].process = Some(process);
        self.inherit_faults(host);

        for job in 0..self.jobs.len() {
            self.reload(host, job);
        }
    }

    /// Makes a host follow its file. Returns the election of a job that is disabled now.
    fn reload(&mut self, host: usize, job: usize) -> Option<Election> {
        let host = &mut self.hosts[host];
        let process = host.process.as_mut()?;

        match &host.file[job] {
            Listing::Absent => {}
            Listing::Disabled => return process.switch_off(job, &self.jobs[job]),
            Listing::Enabled(definition) => process.load(job, definition),
        }
        None
    }

    pub(super) fn hosts_with(&self, job: usize) -> Vec<usize> {
        (0..self.hosts.len())
            .filter(|host| matches!(self.hosts[*host].file[job], Listing::Enabled(_)))
            .collect()
    }

    pub(super) fn enable(&mut self, host: usize, job: usize) {
        self.hosts[host].file[job] = Listing::Enabled(Box::new(self.jobs[job].clone()));
        self.reload(host, job);
    }

    /// Disables a job on these hosts, and waits for its run.
    pub(super) async fn switch_off(&mut self, hosts: &[usize], job: usize) {
        let mut stops = JoinSet::new();
        for &host in hosts {
            self.hosts[host].file[job] = Listing::Disabled;
            if let Some(election) = self.reload(host, job) {
                stops.spawn_local(async move { election.stop_after_run().await });
            }
        }
        stops.join_all().await;
    }

    /// Changes a job on all hosts at once, on one after the other, or on only some of them.
    pub(super) async fn edit(&mut self, event: &str, job: usize) {
        match event {
            "new options" => self.jobs[job].edit_options(&mut self.rng, self.slots),
            "new expression" => self.jobs[job].edit_expression(&mut self.rng),
            _ => {}
        }

        let mut hosts = self.hosts_with(job);
        self.rng.shuffle(&mut hosts);
        if hosts.len() > 1 && self.rng.chance(150) {
            self.scene.note("forgotten host", format_args!("job-{job}, host {:?}", hosts.pop()));
        }

        let longest_gap = self.rng.pick(&[0, 0, 20_000]);
        if longest_gap == 0 && hosts.len() == self.hosts_with(job).len() {
            self.plan(job).await;
        }

        for host in hosts {
            self.enable(host, job);
            if longest_gap > 0 {
                let gap = self.rng.below(longest_gap);
                self.pass(gap).await;
            }
        }
    }

    /// Disables a job on all hosts for a while, and sometimes retires it.
    pub(super) async fn disable(&mut self, job: usize, time: u64) {
        let hosts = self.hosts_with(job);
        self.switch_off(&hosts, job).await;
        self.pass(time).await;

        if self.rng.chance(150) {
            self.retire(job).await;
        }
        for host in hosts {
            self.enable(host, job);
        }
    }

    pub(super) async fn retire(&self, job: usize) {
        let name = &self.jobs[job].name;
        if self.operator.inspect().retire_schedule(name.as_str()).await.is_ok() {
            self.scene.note("retirement", format_args!("{name}"));

            // It returns as a new job, which owes nothing.
            let evidence = &mut self.scene.evidence().jobs[job];
            evidence.alerts.clear();
            evidence.views.clear();
        }
    }

    /// Moves a job from this host to the next one. Sometimes it moves on while its next run waits for the
    /// lock.
    pub(super) async fn move_job(&mut self, job: usize, from: usize) {
        self.pin(job, (from + 1) % self.hosts.len()).await;

        let Some(wait) = self.time_until_due(job) else { return };
        if self.jobs[job].settings.options.lock.is_some() && self.rng.chance(500) {
            self.hold_lock(job, wait + 20_000);
            self.pass(wait + 2_000).await;
            self.pin(job, from).await;
        }
    }

    /// Keeps a job to one host: it enables the job there, and then disables it on the others.
    async fn pin(&mut self, job: usize, host: usize) {
        let mut others = self.hosts_with(job);
        if !others.contains(&host) {
            self.enable(host, job);
        }

        let gap = self.rng.below(10_000);
        self.pass(gap).await;

        others.retain(|other| *other != host);
        self.switch_off(&others, job).await;
    }
}

/// Processes.
impl World {
    pub(super) async fn operate_host(&mut self, event: &str, host: usize, job: usize, time: u64) {
        let Some(process) = &self.hosts[host].process else { return };
        let node = process.node();
        let now = self.scene.now();
        if matches!(event, "drain" | "stop") && time.is_multiple_of(4) {
            self.cut_briefly(node, time % (RENEW / 2));
        }

        match event {
            "max_running" => {
                let limit = self.rng.pick(&[None, Some(1), Some(1), Some(2)]);
                self.scene.note("limit", format_args!("n{node} {limit:?}"));
                self.scene.evidence().nodes[node].limits.push((now, limit));
                process.simba.set_max_running(limit.and_then(NonZeroU32::new));
            }
            "end of a drain" => {
                for drain in &mut self.scene.evidence().nodes[node].drains {
                    drain.end = drain.end.min(now);
                }
                control::resume_client(&process.simba);
            }
            "drain" => {
                control::drain_client(&process.simba, ms(time)).await;
                self.scene.evidence().nodes[node].drains.push(now..self.scene.now() + time);
                self.fault_lasts(time + RENEW);
            }
            "step-down" => {
                let Some(election) = process.election(job) else { return };
                drop(election.step_down(ms(time)));
                self.fault_lasts(time + RENEW);
            }
            _ => self.stop(host, event == "stop", time),
        }
    }

    fn stop(&mut self, host: usize, waits_for_runs: bool, time: u64) {
        let process = self.take_down(host, time).unwrap();
        // A frozen process gets the signal when it wakes up.
        self.tasks.spawn_local(self.scene.site.clone().run_on(process.node(), process.stop(waits_for_runs)));
    }

    /// Returns the process of a host, which starts another after this time.
    pub(super) fn take_down(&mut self, host: usize, time: u64) -> Option<Process> {
        let process = self.hosts[host].process.take()?;
        self.hosts[host].down_until = self.scene.now() + time;
        self.fault_lasts(time + RENEW);
        Some(process)
    }
}

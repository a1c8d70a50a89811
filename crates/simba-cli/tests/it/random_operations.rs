//! Real `simba cron` processes on PostgreSQL, under random operations and faults. The checker of the
//! simulation judges them by some of its [rules](RULES).

#[path = "../../../../internal/simba-sim/tests/client/jobs/checker/mod.rs"]
mod checker;
#[path = "../../../../internal/simba-sim/tests/client/jobs/evidence.rs"]
#[expect(dead_code, reason = "the simulator needs more of it")]
mod evidence;
#[path = "../../../../internal/simba-sim/src/rng.rs"]
#[expect(dead_code, reason = "the simulator needs more of it")]
mod rng;

use std::{
    collections::BTreeMap,
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use evidence::{
    Alert, Attempt, Cause, Evidence, JobEvidence, Load, NodeEvidence, Outcome, Pause, Settings, Span, Term,
    TermEnd, Trigger, View,
};
use rng::Rng;
use rustix::process::Signal;
use simba::{
    Inspector, LeaseName, PlannedInstant,
    clock::{BootClock, Clock},
    schedule::{Calendar, Missed, ScheduleOptions, When, up_to},
};
use simba_axum::view::instant;
use simba_services::Postgres;

use crate::{
    cron::write,
    sandbox::{CliSandbox, Running},
};

/// The rules that can fail here.
///
/// The others need what this trial never does: an edit, a mark, a repair of a recent run, a fixed delay, a
/// hung run, `timeout`, `max_running` or `remind_after`. Or they need what it does not record: the calls of
/// `on_outcome`, a node's own alerts, and the run that an alert is about.
const RULES: &[&str] = &["runs_exclude_each_other", "no_time_runs_twice", "every_time_is_accounted_for"];

const JOBS: usize = 20;
const BUSY: u64 = 600_000;
const CALM: u64 = 180_000;
const LEASE: u64 = 15_000;
const RENEW: u64 = 5_000;

/// The time that each backfill names.
const LONG_AGO: u64 = 1_577_836_800_000;
/// How long a node may take to log in again. The checker knows the other consequences of an outage.
const LOGIN: u64 = 10_000;

/// Takes a duration in seconds, and the share of failures. It leaves a line each second, so that a killed
/// run has an end too.
const WORK: &str = r#"
id=$EPOCHREALTIME
log() { echo "$1 $((${EPOCHREALTIME/./} / 1000)) ${SIMBA_RUN_ID#*@} $SIMBA_TOKEN $SIMBA_RETRY ${SIMBA_BY_HAND:-0}" >> "runs/$SIMBA_JOB.$id"; }
log running
[ -e calm ] && set -- 0 0
for ((left = RANDOM % ($1 + 1); left > 0; left--)); do sleep 1; log running; done
((RANDOM % 100 < $2)) && { log failed; exit 1; }
log succeeded
"#;

const HOOK: &str = r#"
now=$((${EPOCHREALTIME/./} / 1000))
((now > $(< mailer-broken-until))) && cat > "alerts/$now $SIMBA_ALERT $SIMBA_JOB ${SIMBA_RUN_DIR##*-} $$"
"#;

fn now() -> u64 {
    BootClock.unix_millis()
}

fn text_of(time: u64) -> String {
    instant(PlannedInstant::from_millis(time).unwrap())
}

struct Trial<'a> {
    sandbox: &'a CliSandbox,
    server: Postgres,
    rng: Rng,
    evidence: Evidence,
    /// The table of each job in the jobs file.
    tables: Vec<String>,
    settings: Vec<Arc<Settings>>,
    hosts: Vec<Running>,
    /// The process ID of each node.
    pids: Vec<u32>,
    /// These faults hit all nodes.
    outages: Vec<Span>,
    broken_mailers: Vec<Span>,
    /// Commands and stopping processes that nobody waits for.
    background: Vec<Running>,
}

/// What an observer of the store has seen.
#[derive(Default)]
struct Observed {
    views: Vec<(String, View)>,
    /// For each job and token, the leader's process ID, and when it held the lease.
    terms: BTreeMap<(String, u64), (u32, Span)>,
}

#[test]
fn thorough_no_run_vanishes_on_postgres() {
    let seed = std::env::var("SIMBA_SEED").map_or(1, |seed| seed.parse().unwrap());
    let sandbox = CliSandbox::new();
    let mut trial = Trial::new(&sandbox, seed);
    let url = trial.server.url("postgres");

    let is_over = AtomicBool::new(false);
    let observed = thread::scope(|scope| {
        let observer = scope.spawn(|| observe(&url, &is_over));
        let operated = scope.spawn(|| trial.run()).join();
        is_over.store(true, Ordering::Relaxed);
        operated.and(observer.join()).unwrap()
    });

    let evidence = trial.into_evidence(observed);
    let attempts: usize = evidence.jobs.iter().map(|job| job.attempts.len()).sum();
    let alerts: usize = evidence.jobs.iter().map(|job| job.alerts.len()).sum();
    let judgement = checker::judge(&evidence, RULES);
    eprintln!("seed {seed}: {attempts} attempts, {alerts} alerts, {} rules, {:?}", RULES.len(), judgement.counts);

    assert!(
        judgement.violations.is_empty(),
        "{:#?}\n{evidence:?}",
        judgement.violations
    );
    assert!(attempts > JOBS && alerts > 0);

    let has_offer = evidence.jobs.iter().flat_map(|job| &job.alerts).any(|alert| alert.offer.is_some());
    assert!(has_offer, "no alert has a command that this trial recognizes, so `advice_is_safe` cannot fail");
}

fn observe(url: &str, is_over: &AtomicBool) -> Observed {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut observed = Observed::default();

    runtime.block_on(async {
        let store = Inspector::from_url(url).unwrap();
        for round in (0_u64..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            for lease in store.leases("job-").await.unwrap_or_default() {
                let Some(held) = lease.held else { continue };
                let since = now() - u64::try_from(held.held_for.as_millis()).unwrap();
                let term = observed.terms.entry((lease.name.to_string(), lease.token.get()));
                term.or_insert((held.owner.pid, since..since)).1.end = now();
            }

            if round.is_multiple_of(20) {
                let asked_at = now();
                let jobs = store.schedules("").await.unwrap_or_default();
                // Nobody knows which moment a slow reply shows.
                if now() < asked_at + 2_000 {
                    observed.views.extend(
                        jobs.iter().map(|job| (job.name.to_string(), View::of(job, asked_at, now()))),
                    );
                }
            }
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    });
    observed
}

impl<'a> Trial<'a> {
    fn new(sandbox: &'a CliSandbox, seed: u64) -> Self {
        for (name, text) in [("work", WORK), ("hook", HOOK), ("mailer-broken-until", "0")] {
            fs::write(sandbox.path(name), text).unwrap();
        }
        ["runs", "alerts"].iter().for_each(|name| fs::create_dir(sandbox.path(name)).unwrap());

        let mut trial = Self {
            sandbox,
            server: Postgres::start(),
            rng: Rng::new(seed),
            evidence: Evidence { lease: LEASE, renew: RENEW, ..Evidence::default() },
            tables: Vec::new(),
            settings: Vec::new(),
            hosts: Vec::new(),
            pids: Vec::new(),
            outages: Vec::new(),
            broken_mailers: Vec::new(),
            background: Vec::new(),
        };
        (0..JOBS).for_each(|number| trial.draw_job(number));
        trial.write_jobs();
        trial.hosts = (0..3).map(|host| trial.start(host)).collect();
        trial
    }

    fn draw_job(&mut self, number: usize) {
        let rng = &mut self.rng;
        let name = format!("job-{number:02}");
        let period = rng.pick(&[30, 60, 120, 86_400]);
        let first = now() / 1_000 + 30 + rng.below(period.min(500));
        let lock = rng.pick(&[None, None, Some(("ledger", 1)), Some(("pool", 2))]);
        let (missed, policy) = rng.pick(&[
            ("once", Missed::Once),
            ("skip", Missed::Skip),
            ("younger=5s", Missed::YoungerThan(Duration::from_secs(5))),
            ("last=2", up_to(2)),
        ]);

        let mut options = ScheduleOptions::default();
        options.missed = policy;
        options.at_least_once = rng.chance(400);
        options.retries = Some(rng.pick(&[0, 1, 2]));
        options.retry_delay = Some(Duration::from_secs(5));
        options.balance = rng.chance(500);
        options.lock = lock.map(|(name, _)| LeaseName::new(name).unwrap());
        options.slots = lock.map(|(_, slots)| slots).filter(|slots| *slots > 1);

        let keys = [
            format!("[jobs.{name}]\nevery = '{period}s'\noffset = '{}s'", first % period),
            format!("command = 'exec bash work {} {}'", rng.pick(&[1, 10, 30]), rng.pick(&[0, 20, 50])),
            format!("missed = '{missed}'\nat_least_once = {}", options.at_least_once),
            format!("retries = {}\nbalance = {}", options.retries.unwrap(), options.balance),
            lock.map_or_default(|(name, _)| format!("lock = '{name}'")),
            lock.filter(|(_, slots)| *slots > 1).map_or_default(|(_, slots)| format!("slots = {slots}")),
        ];
        self.tables.push(keys.join("\n") + "\n");

        let when = When::every_at(Duration::from_secs(period), Duration::from_secs(first % period)).unwrap();
        self.settings.push(Arc::new(Settings { when, options }));
        self.evidence.jobs.push(JobEvidence { name, recipients: vec![0], ..JobEvidence::default() });
    }

    fn write_jobs(&self) {
        let defaults = "[defaults]\non_alert = 'bash hook'\nretry_delay = '5s'\n";
        write(self.sandbox, &format!("{defaults}{}", self.tables.concat()));
    }

    fn on_host(&self, host: usize, args: &[&str]) -> Running {
        let mut command = self.sandbox.simba(args);
        command.env("SIMBA_URL", self.server.url("postgres"));
        Running::of(command.env("SIMBA_RUN_DIR", self.sandbox.path(&format!("host-{host}"))))
    }

    fn start(&mut self, host: usize) -> Running {
        let began = now();
        let cron = self.on_host(host, &["cron", "jobs.toml", "--grace=10m", &format!("--node=host-{host}")]);
        cron.until_it_says("jobs from");

        self.pids.push(cron.pid());
        self.evidence.nodes.push(NodeEvidence { host, life: began..u64::MAX, ..NodeEvidence::default() });
        (0..JOBS).for_each(|job| self.record_load(job, self.pids.len() - 1, began));
        cron
    }

    fn record_load(&mut self, job: usize, node: usize, at: u64) {
        let settings = Some(Arc::clone(&self.settings[job]));
        self.evidence.jobs[job].loads.push(Load { at, node, settings });
    }

    /// The last node that had started on a host by this time.
    fn node_on(&self, host: usize, at: u64) -> usize {
        self.evidence.nodes.iter().rposition(|node| node.host == host && node.life.start <= at).unwrap()
    }

    fn run(&mut self) {
        let until = now() + BUSY;
        while now() < until {
            thread::sleep(Duration::from_millis(self.rng.between(1_000, 12_000)));
            let event = if self.rng.chance(100) {
                self.rng.pick(&["crash", "outage", "power cut", "broken mailer"])
            } else {
                self.rng.pick(&["trigger", "backfill", "cancel", "pause", "reload", "drain", "restart"])
            };
            self.interfere(event);
        }

        fs::write(self.sandbox.path("calm"), "").unwrap();
        self.evidence.calm_from = now();
        thread::sleep(Duration::from_millis(CALM));
        self.evidence.end = now();
    }

    fn interfere(&mut self, event: &str) {
        let host = self.rng.index(3);
        let job = self.rng.index(JOBS);
        let name = self.evidence.jobs[job].name.clone();
        let time = self.rng.between(3, 40) * 1_000;
        let duration = format!("--for={time}ms");
        let began = now();
        eprintln!("{began} {event}: {name}, host {host}, {duration}");

        match event {
            "trigger" | "backfill" => {
                let args = ["trigger", &name, "--at=2020-01-01T00:00:00Z"];
                self.background.push(self.on_host(host, &args[..if event == "trigger" { 2 } else { 3 }]));

                let time = (event == "backfill").then_some(LONG_AGO);
                self.evidence.jobs[job].triggers.push(Trigger {
                    command: began..began,
                    time,
                    has_started: None,
                });
            }
            "cancel" => self.cancel(),
            "pause" => {
                self.pause(job, host, time);
            }
            "reload" => {
                self.tables[job] += &format!("env.RELOAD_{began} = 'yes'\n");
                self.write_jobs();
                self.hosts.iter().for_each(|cron| cron.signal(Signal::HUP));
                (0..3).for_each(|host| self.record_load(job, self.node_on(host, began), began));
            }
            "drain" => {
                self.background.push(self.on_host(host, &["drain", &duration]));

                // The drain lasts from the end of the longest run, with its retries.
                let node = self.node_on(host, began);
                self.evidence.nodes[node].drains.push(began..began + time + 4 * 30_000);
            }
            "restart" => self.restart(host),
            "broken mailer" => {
                fs::write(self.sandbox.path("mailer-broken-until"), (began + time).to_string()).unwrap();
                self.broken_mailers.push(began..began + time);
            }
            _ => self.strike(event, host, time),
        }
    }

    fn strike(&mut self, event: &str, host: usize, time: u64) {
        let began = now();
        if event != "outage" {
            self.hosts[host].signal(Signal::KILL);
            self.leave(host, began).has_crashed = true;
        }

        if event != "crash" {
            self.server.stop();
            thread::sleep(Duration::from_millis(time));
            self.server.start_again();
            self.outages.push(began..now() + LOGIN);
        }

        if event != "outage" {
            self.hosts[host] = self.start(host);
        }
    }

    fn restart(&mut self, host: usize) {
        let began = now();
        self.hosts[host].signal(Signal::TERM);
        self.leave(host, began);

        let successor = self.start(host);
        self.background.push(std::mem::replace(&mut self.hosts[host], successor));
    }

    fn leave(&mut self, host: usize, at: u64) -> &mut NodeEvidence {
        let node = self.node_on(host, at);
        let node = &mut self.evidence.nodes[node];
        node.life.end = at;
        node
    }

    fn pause(&mut self, job: usize, host: usize, time: u64) {
        let began = now();
        let args = ["pause", &self.evidence.jobs[job].name, &format!("--for={time}ms")];
        let paused = self.on_host(host, &args).wait();
        if paused.code != Some(0) {
            return;
        }

        // The command names the time that it discards.
        let said = paused.out + &paused.err;
        let discarded = self
            .times_of(job)
            .find(|time| said.contains(&format!("discards the run for {}", text_of(*time))));
        self.evidence.jobs[job].pauses.push(Pause { command: began..now(), until: now() + time, discarded });
    }

    /// The scheduled times of a job so far.
    fn times_of(&self, job: usize) -> impl Iterator<Item = u64> {
        let when = &self.settings[job].when;
        let start = PlannedInstant::from_millis(self.evidence.nodes[0].life.start).unwrap();
        let times = std::iter::successors(when.next_after(start), |time| when.next_after(*time));
        times.map(PlannedInstant::as_millis).take_while(|time| *time <= now())
    }

    /// Cancels a scheduled run that is in progress.
    fn cancel(&mut self) {
        let is_running = |run: &Attempt| {
            run.cause == Cause::Schedule && run.outcome == Outcome::Stopped && run.end + 1_500 > now()
        };
        let Some((name, run)) = self.attempts().into_iter().find(|(_, run)| is_running(run)) else { return };

        if self.on_host(0, &["cancel", &name]).wait().code == Some(0) {
            self.job(&name).cancels.push((run.scheduled, now()));
        }
    }

    fn job(&mut self, name: &str) -> &mut JobEvidence {
        self.evidence.jobs.iter_mut().find(|job| job.name == name).unwrap()
    }

    /// The names and the contents of the files in a directory, in order.
    fn files(&self, directory: &str) -> Vec<(String, String)> {
        let entries = fs::read_dir(self.sandbox.path(directory)).unwrap().map(Result::unwrap);
        let mut files: Vec<_> = entries
            .map(|entry| {
                (entry.file_name().into_string().unwrap(), fs::read_to_string(entry.path()).unwrap())
            })
            .collect();
        files.sort();
        files
    }

    fn attempts(&self) -> Vec<(String, Attempt)> {
        let read =
            |(file, log): (String, String)| Some((file.split_once('.')?.0.to_owned(), parse_attempt(&log)?));
        let mut attempts: Vec<_> = self.files("runs").into_iter().filter_map(read).collect();
        attempts.sort_by_key(|(_, attempt)| attempt.start);
        attempts
    }

    fn into_evidence(mut self, observed: Observed) -> Evidence {
        for node in &mut self.evidence.nodes {
            node.store_faults.clone_from(&self.outages);
            node.mailer_faults.clone_from(&self.broken_mailers);
        }

        observed.views.into_iter().for_each(|(name, view)| self.job(&name).views.push(view));
        for ((name, token), (pid, span)) in observed.terms {
            self.record_term(&name, token, pid, span);
        }

        for (name, mut attempt) in self.attempts() {
            let job = self.job(&name);
            let term = job.terms.iter_mut().find(|term| term.token == attempt.token).unwrap();
            attempt.node = term.node;

            // A stopping node releases the lease as soon as its run ends, between two looks of the observer.
            if term.end == TermEnd::Graceful && (term.span.end..term.span.end + 500).contains(&attempt.end) {
                term.span.end = attempt.end;
            }

            let is_in_force = |load: &Load| load.node == attempt.node && load.at <= attempt.start;
            attempt.load = job.loads.iter().rposition(is_in_force).unwrap();
            job.attempts.push(attempt);
        }

        self.files("alerts").iter().for_each(|(file, text)| self.record_alert(file, text));
        self.evidence
    }

    fn record_term(&mut self, name: &str, token: u64, pid: u32, mut span: Span) {
        // Each job has a few other leases, whose names begin with its own. `simba trigger` holds one briefly.
        let Some(job) = self.evidence.jobs.iter_mut().find(|job| job.name == name) else { return };

        let node = self.pids.iter().rposition(|known| *known == pid).unwrap();
        let known = &self.evidence.nodes[node];

        // The lease of a dead node stays in the store until it expires.
        let is_crash = known.has_crashed && known.life.end <= span.end + 1_000;
        // A node that is told to stop releases an idle job before the observer looks again.
        if is_crash || (span.end..span.end + 500).contains(&known.life.end) {
            span.end = known.life.end;
        }
        // An outage cannot end a term that began after the server was back.
        let ends_it = |outage: &Span| {
            (outage.start..outage.end + LEASE).contains(&(span.end + 1_000))
                && span.start < outage.end - LOGIN
        };
        let is_outage = self.outages.iter().any(ends_it);
        let end = if is_crash || is_outage { TermEnd::Lost } else { TermEnd::Graceful };

        job.terms.push(Term { node, token, span, end });
    }

    fn record_alert(&mut self, file: &str, text: &str) {
        let [at, kind, _, host, _] = file.split(' ').collect::<Vec<_>>()[..] else { panic!("{file}") };
        let at = at.parse().unwrap();
        let node = self.node_on(host.parse().unwrap(), at);

        for job in 0..JOBS {
            let name = &self.evidence.jobs[job].name;
            if !text.contains(name) {
                continue;
            }

            let offer = self.times_of(job).find(|time| text.contains(&format!("simba repair {name} --at {}", text_of(*time))));
            let kind = String::leak(kind.to_owned());
            self.evidence.jobs[job].alerts.push(Alert { at, node, recipient: 0, kind, number: None, offer });
        }
    }
}

fn parse_attempt(log: &str) -> Option<Attempt> {
    let start: u64 = log.split(' ').nth(1)?.parse().ok()?;
    let [outcome, end, scheduled, token, retry, is_manual] =
        log.lines().last()?.split(' ').collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let scheduled: u64 = scheduled.parse().ok()?;

    Some(Attempt {
        scheduled,
        cause: match is_manual {
            "0" => Cause::Schedule,
            _ if scheduled + 86_400_000 < start => Cause::Backfill,
            _ => Cause::Trigger,
        },
        // These two follow from its term.
        node: 0,
        load: 0,
        token: token.parse().ok()?,
        retry: retry.parse().ok()?,
        start,
        end: end.parse().ok()?,
        outcome: match outcome {
            "succeeded" => Outcome::Succeeded,
            "failed" => Outcome::Failed,
            _ => Outcome::Stopped,
        },
    })
}

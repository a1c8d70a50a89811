//! Real `simba cron` processes on PostgreSQL, under random operations and faults. The checker of the
//! simulation judges them.

#[path = "../../../../internal/simba-sim/tests/client/jobs/checker.rs"]
mod checker;
#[path = "../../../../internal/simba-sim/tests/client/jobs/evidence.rs"]
mod evidence;
#[path = "../../../../internal/simba-sim/src/rng.rs"]
#[expect(dead_code, reason = "the simulator needs more of it")]
mod rng;

use std::{
    fs,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use evidence::{Alert, Attempt, Cause, Evidence, JobEvidence, Outcome, Settings, View};
use rng::Rng;
use rustix::process::Signal;
use simba::{
    Inspector, PlannedInstant,
    clock::{BootClock, Clock},
};
use simba_axum::view::instant;
use simba_services::Postgres;

use crate::{
    cron::write,
    stage::{Running, Stage},
};

const JOBS: usize = 20;
const BUSY: u64 = 600_000;
const CALM: u64 = 180_000;
const RENEW: u64 = 5_000;
/// How long a fault may have consequences: the lease duration, a step-down, and a login.
const RECOVERY: u64 = 45_000;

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
((now > $(< mailer-broken-until))) && cat > "alerts/$now $SIMBA_ALERT $SIMBA_JOB $$"
"#;

fn now() -> u64 {
    BootClock.unix_millis()
}

fn text_of(time: u64) -> String {
    instant(PlannedInstant::from_millis(time).unwrap())
}

struct Trial<'a> {
    stage: &'a Stage,
    server: Postgres,
    rng: Rng,
    evidence: Evidence,
    /// The table of each job in the jobs file.
    tables: Vec<String>,
    hosts: Vec<Running>,
    /// Commands and stopping processes that nobody waits for.
    background: Vec<Running>,
    /// Until when each host is drained, or has only just started.
    away_until: [u64; 3],
}

#[test]
fn thorough_no_run_vanishes_on_postgres() {
    let seed = std::env::var("SIMBA_SEED").map_or(1, |seed| seed.parse().unwrap());
    let stage = Stage::new();
    let mut trial = Trial::new(&stage, seed);
    let url = trial.server.url("postgres");

    let is_over = AtomicBool::new(false);
    let views = thread::scope(|scope| {
        let observer = scope.spawn(|| observe(&url, &is_over));
        let operated = scope.spawn(|| trial.run()).join();
        is_over.store(true, Ordering::Relaxed);
        operated.and(observer.join()).unwrap()
    });

    let evidence = trial.into_evidence(views);
    let attempts: usize = evidence.jobs.iter().map(|job| job.attempts.len()).sum();
    let alerts: usize = evidence.jobs.iter().map(|job| job.alerts.len()).sum();
    eprintln!("seed {seed}: {attempts} attempts, {alerts} alerts, {} faults", evidence.faults.len());

    let violations = checker::violations(&evidence);
    assert!(violations.is_empty(), "{violations:#?}\n{evidence:?}");
    assert!(attempts > JOBS && alerts > 0);
}

fn observe(url: &str, is_over: &AtomicBool) -> Vec<(String, View)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut views = Vec::new();
    runtime.block_on(async {
        let store = Inspector::from_url(url).unwrap();
        while !is_over.load(Ordering::Relaxed) {
            let asked_at = now();
            let jobs = store.schedules("").await.unwrap_or_default();

            // Nobody knows which moment a slow reply shows.
            if now() < asked_at + 2_000 {
                views.extend(jobs.iter().map(|job| (job.name.to_string(), View::of(job, asked_at, now()))));
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    });
    views
}

impl<'a> Trial<'a> {
    fn new(stage: &'a Stage, seed: u64) -> Self {
        for (name, text) in [("work", WORK), ("hook", HOOK), ("mailer-broken-until", "0")] {
            fs::write(stage.path(name), text).unwrap();
        }
        ["runs", "alerts"].iter().for_each(|name| fs::create_dir(stage.path(name)).unwrap());

        let mut trial = Self {
            stage,
            server: Postgres::start(),
            rng: Rng::new(seed),
            evidence: Evidence { renew: RENEW, ..Evidence::default() },
            tables: Vec::new(),
            hosts: Vec::new(),
            background: Vec::new(),
            away_until: [0; 3],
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
        let missed = rng.pick(&["once", "skip", "younger=5s", "last=2"]);

        let lock = rng.pick(&[None, None, Some(("ledger", 1)), Some(("pool", 2))]);
        let settings = Settings {
            skips_missed: missed == "skip",
            at_least_once: rng.chance(400),
            retries: rng.pick(&[0, 1, 2]),
            retry_delay: 5_000,
            lock: lock.map(|(name, slots)| (name.to_owned(), slots)),
            ..Settings::default()
        };

        let keys = [
            format!("[jobs.{name}]\nevery = '{period}s'\noffset = '{}s'", first % period),
            format!("command = 'exec bash work {} {}'", rng.pick(&[1, 10, 30]), rng.pick(&[0, 20, 50])),
            format!("missed = '{missed}'\nat_least_once = {}", settings.at_least_once),
            format!("retries = {}\nbalance = {}", settings.retries, rng.chance(500)),
            lock.map(|(name, _)| format!("lock = '{name}'")).unwrap_or_default(),
            lock.filter(|(_, slots)| *slots > 1)
                .map(|(_, slots)| format!("slots = {slots}"))
                .unwrap_or_default(),
        ];
        self.tables.push(keys.join("\n") + "\n");

        let times = (0..100).map(|index| (first + index * period) * 1_000).collect();
        self.evidence.jobs.push(JobEvidence { name, settings, times, ..JobEvidence::default() });
    }

    fn write_jobs(&self) {
        let defaults = "[defaults]\non_alert = 'bash hook'\nretry_delay = '5s'\n";
        write(self.stage, &format!("{defaults}{}", self.tables.concat()));
    }

    fn on_host(&self, host: usize, args: &[&str]) -> Running {
        let mut command = self.stage.simba(args);
        command.env("SIMBA_URL", self.server.url("postgres"));
        Running::of(command.env("SIMBA_RUN_DIR", self.stage.path(&format!("host-{host}"))))
    }

    fn start(&self, host: usize) -> Running {
        let cron = self.on_host(host, &["cron", "jobs.toml", "--grace=10m", &format!("--node=host-{host}")]);
        cron.until_it_says("jobs from");
        cron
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

        fs::write(self.stage.path("calm"), "").unwrap();
        self.evidence.calm_from = now();
        thread::sleep(Duration::from_millis(CALM));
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
                self.evidence.jobs[job].triggers += 1;
            }
            "cancel" => self.cancel(),
            "pause" => {
                self.on_host(host, &["pause", &name, &duration]).wait();
                self.evidence.jobs[job].off.push(began..now() + time);
            }
            "reload" => {
                self.tables[job] += &format!("env.RELOAD_{began} = 'yes'\n");
                self.write_jobs();
                self.hosts.iter().for_each(|cron| cron.signal(Signal::HUP));
                self.evidence.jobs[job].changes.push(began);
            }
            "drain" => {
                self.background.push(self.on_host(host, &["drain", &duration]));
                self.leave(host, began, time);
            }
            "restart" => self.restart(host),
            "broken mailer" => {
                fs::write(self.stage.path("mailer-broken-until"), (began + time).to_string()).unwrap();
                self.evidence.mailer_faults.push(began..began + time);
            }
            _ => self.strike(event, host, time),
        }
    }

    fn strike(&mut self, event: &str, host: usize, time: u64) {
        let began = now();
        if event != "outage" {
            self.hosts[host].signal(Signal::KILL);
            self.evidence.crashes.push(began);
        }

        if event != "crash" {
            self.server.stop();
            thread::sleep(Duration::from_millis(time));
            self.server.start_again();
            self.evidence.store_faults.push(began..now() + RECOVERY);
        }

        if event != "outage" {
            self.hosts[host] = self.start(host);
        }
        self.evidence.faults.push(began..now() + RECOVERY);
    }

    fn restart(&mut self, host: usize) {
        let began = now();
        self.hosts[host].signal(Signal::TERM);

        let successor = self.start(host);
        self.background.push(std::mem::replace(&mut self.hosts[host], successor));
        self.leave(host, began, 0);
    }

    fn leave(&mut self, host: usize, since: u64, time: u64) {
        self.away_until[host] = self.away_until[host].max(now() + time + RENEW);
        let first_back = *self.away_until.iter().min().unwrap();
        if first_back > since {
            self.evidence.unattended.push(since - RENEW..first_back);
        }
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
        let entries = fs::read_dir(self.stage.path(directory)).unwrap().map(Result::unwrap);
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

    fn into_evidence(mut self, views: Vec<(String, View)>) -> Evidence {
        views.into_iter().for_each(|(name, view)| self.job(&name).views.push(view));
        self.attempts().into_iter().for_each(|(name, attempt)| self.job(&name).attempts.push(attempt));

        for (file, text) in self.files("alerts") {
            let [at, kind, about, _] = file.split(' ').collect::<Vec<_>>()[..] else { panic!("{file}") };
            let at = at.parse().unwrap();
            if about.is_empty() {
                self.evidence.store_alerts.push(at);
            }

            for job in self.evidence.jobs.iter_mut().filter(|job| text.contains(&job.name)) {
                let offer = job.times.iter().find_map(|time| {
                    let (before, _) =
                        text.split_once(&format!("\n  simba trigger {} --at {}", job.name, text_of(*time)))?;
                    Some((*time, before.lines().last()?.contains("check first")))
                });
                job.alerts.push(Alert { at, kind: kind.to_owned(), offer });
            }
        }
        self.evidence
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

//! Jobs: attributes, settings that go before them, and one error with every fault.

use crate::support::*;
use simba::group::Partition;
use simba::jobs::{Job, JobSettings, JobsError};
use simba::schedule::Tick;
use simba::{Simba, jobs};
use std::sync::{Arc, Mutex};

/// What has run, by name.
#[derive(Clone, Default)]
struct App(Arc<Mutex<Vec<String>>>);

impl App {
    fn ran(&self, what: impl ToString) {
        self.0.lock().unwrap().push(what.to_string());
    }

    fn count(&self, what: &str) -> usize {
        self.0.lock().unwrap().iter().filter(|ran| *ran == what).count()
    }
}

#[simba::scheduled(lease = "clean-up", every = "10s", missed = "skip", jitter = "1s")]
async fn clean_up(tick: Tick, app: App) -> Result<(), String> {
    app.ran(format!("clean-up {}", tick.token()));
    app.ran("clean-up");
    Ok(())
}

#[simba::scheduled(lease = "tail", delay = "5s", initial_delay = "0s")]
fn tail(_: Tick, app: App) {
    app.ran("tail");
}

#[simba::scheduled(lease = "digest", cron = "0 3 * * *", tz = "Europe/Berlin", at_least_once)]
async fn digest(_: Tick) {}

/// Its own module, its own privacy.
mod billing {
    use super::{App, Partition};

    #[simba::partitioned(group = "billing", partitions = 4, moves_at_once = 2)]
    pub(crate) async fn bill(partition: Partition, app: App) {
        app.ran(format!("bill {} of {}", partition.index(), partition.of()));
        partition.term().revoked().await;
    }
}
use billing::bill;

fn register(simba: &Simba, app: &App, settings: &JobSettings) -> Result<jobs::Jobs, JobsError> {
    simba.register(app.clone(), jobs![clean_up, tail, digest, bill], settings)
}

#[tokio::test(start_paused = true)]
async fn jobs_run_as_their_attributes_say() {
    let lab = Lab::new();
    let app = App::default();
    let simba = lab.builder("a").build().unwrap();
    let jobs = register(&simba, &app, &JobSettings::new()).unwrap();
    assert_eq!(jobs.names().collect::<Vec<_>>(), ["clean-up", "digest", "tail", "billing"]);
    lab.run_until("each has run", || {
        app.count("clean-up") >= 2 && app.count("tail") >= 2 && app.count("bill 3 of 4") == 1
    })
    .await;
    soon("stopped", jobs.stop()).await;
    assert!(lab.holder("clean-up").is_none() && lab.holder("billing.3").is_none());
    let ran = app.count("clean-up");
    lab.run_for(secs(60)).await;
    assert_eq!(app.count("clean-up"), ran, "nothing runs after the stop");
    // The functions are still functions.
    let held = simba.lock("other").unwrap().acquire().await.unwrap();
    drop(held);
    soon("closed", simba.close()).await;
}

// Guarantee: Settings override attributes. Simba reports all their errors at once and starts nothing.
#[tokio::test(start_paused = true)]
async fn settings_go_before_attributes_and_later_ones_before_earlier() {
    let lab = Lab::new();
    let app = App::default();
    let simba = lab.builder("a").build().unwrap();
    let file = "url = \"memory:\"\n[jobs.clean-up]\ndelay = \"1s\"\n[jobs.tail]\nenabled = false\n[jobs.billing]\npartitions = 2\n";
    let variables = [
        ("SIMBA_JOBS__CLEAN_UP__DELAY", "2s"),
        ("SIMBA_JOBS__BILLING__ENABLED", "true"),
        ("SIMBA_JOBS__DIGEST__ENABLED", "false"),
        ("SIMBA_URL", "memory:"),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));

    // The "missed" of the attribute goes with the schedule that the file says again; one beside the delay has
    // no meaning.
    let both = file.replace("delay = \"1s\"", "delay = \"1s\"\nmissed = \"skip\"");
    let error = register(&simba, &app, &JobSettings::new().toml(&both, "simba.toml")).unwrap_err();
    assert_eq!(error.faults().len(), 1, "{error}");
    assert!(error.to_string().contains("simba.toml:4: \"missed\" has no meaning"), "{error}");

    let other = lab.builder("other").build().unwrap();
    let settings = JobSettings::new().toml(file, "simba.toml").variables(variables);
    let jobs = register(&other, &app, &settings).unwrap();
    assert_eq!(jobs.names().collect::<Vec<_>>(), ["clean-up", "billing"], "the variable says delay");
    soon("closed", other.close()).await;

    let file = file.replace("delay = \"1s\"", "every = \"1s\"");
    let settings = JobSettings::new().toml(&file, "simba.toml").set("digest", "enabled", "false");
    let jobs = register(&simba, &app, &settings).unwrap();
    assert_eq!(jobs.names().collect::<Vec<_>>(), ["clean-up", "billing"]);
    lab.run_until("two partitions", || app.count("bill 1 of 2") == 1).await;
    lab.run_for(secs(9)).await;
    assert!((8..=10).contains(&app.count("clean-up")), "every second, not every tenth");
    soon("closed", simba.close()).await;
}

/// Names whose variables are not as plain as they seem.
#[tokio::test(start_paused = true)]
async fn a_variable_is_of_one_job_or_refused() {
    #[simba::scheduled(lease = "db::sync", every = "10s")]
    async fn sync(_: Tick) {}
    #[simba::scheduled(lease = "clean_up", every = "10s")]
    async fn other(_: Tick) {}
    let simba = Lab::new().builder("a").build().unwrap();
    let off = |name: &str| JobSettings::new().variables([(name.to_owned(), "false".to_owned())]);
    let started = simba.register(App::default(), jobs![sync], &off("SIMBA_JOBS__DB__SYNC__ENABLED")).unwrap();
    assert_eq!(started.names().count(), 0);
    let both = simba.register(App::default(), jobs![clean_up, other], &off("SIMBA_JOBS__CLEAN_UP__ENABLED"));
    let error = both.unwrap_err().to_string();
    assert!(error.contains("ambiguous, it matches each of [\"clean-up\", \"clean_up\"]"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn all_errors_are_reported_together_and_nothing_starts() {
    let lab = Lab::new();
    let app = App::default();
    let simba = lab.builder("a").build().unwrap();
    let file = "[jobs.clean-up]\nevery = \"0s\"\n\n[jobs.tial]\nenabled = true\n\n[jobs.billing]\npartitions = 1000001\ngrase = \"1s\"\n";
    let settings = JobSettings::new().toml(file, "simba.toml").variables([
        ("SIMBA_JOBS__DIGEST__TZ".to_owned(), "Europe/Berln".to_owned()),
        ("SIMBA_JOBS__NONE__EVERY".to_owned(), "1s".to_owned()),
        ("SIMBA_JOBS__DIGEST_ENABLED".to_owned(), "false".to_owned()),
        ("SIMBA_JOBS_DIGEST__ENABLED".to_owned(), "false".to_owned()),
    ]);

    let twice = jobs![clean_up, tail, digest, bill, tail];
    let error = simba.register(app.clone(), twice, &settings).unwrap_err();
    for part in [
        "simba.toml:2: cannot use an interval of 0s",
        "simba.toml:5: there is no job \"tial\", only",
        "did you mean \"tail\"?",
        "simba.toml:8: \"1000001\" is not a number from 1 to 10000",
        "simba.toml:9: \"grase\" is not one of enabled, partitions, grace, moves_at_once; did you mean \"grace\"?",
        "\"Europe/Berln\" is not a known time zone (did you mean \"Europe/Berlin\"?)",
        "SIMBA_JOBS__NONE__EVERY: there is no job \"NONE\"",
        "SIMBA_JOBS__DIGEST_ENABLED: expected a job and a key; separate them with two underscores",
        "SIMBA_JOBS_DIGEST__ENABLED: unknown environment variable; did you mean SIMBA_JOBS__NAME__KEY?",
        "two jobs are named \"tail\"",
    ] {
        assert!(error.to_string().contains(part), "{part:?} in:\n{error}");
    }
    assert_eq!(error.faults().len(), 9, "{error}");
    lab.run_for(secs(20)).await;
    assert!(simba.snapshot().elections.is_empty() && app.0.lock().unwrap().is_empty());

    for (text, part) in [
        ("[jobs.clean-up\n", "simba.toml:1 is not valid TOML"),
        (
            "[job.clean-up]\nenabled = false\n",
            "simba.toml:1: unknown table \"job\"; did you mean [jobs.NAME]?",
        ),
        ("jobs = 1\n", "must be tables"),
        ("[jobs]\nclean-up = 1\n", "simba.toml:2: \"clean-up\" must be a table"),
        ("[jobs.clean-up]\nevery = 5\n", "simba.toml:2: \"every\" must be a quoted string"),
    ] {
        // This error is reported together with the others.
        let settings = JobSettings::new().toml(text, "simba.toml").set("digest", "tz", "Europe/Berln");
        let error = register(&simba, &app, &settings).unwrap_err();
        assert!(error.to_string().contains(part), "{error}");
        assert_eq!(error.faults().len(), 2, "{error}");
    }
    soon("closed", simba.close()).await;
}

/// Kubernetes tells each pod of the services in its namespace, by names that are the services' own.
#[test]
fn the_variables_of_a_service_that_is_named_like_us_are_no_faults() {
    let faults = |names: &[&str]| {
        JobSettings::new().variables(names.iter().map(|name| ((*name).to_owned(), "1".to_owned()))).faults()
    };
    let theirs = [
        "SIMBA_JOBS_SERVICE_HOST",
        "SIMBA_JOBS_SERVICE_PORT",
        "SIMBA_JOBS_SERVICE_PORT_HTTP_2",
        "SIMBA_JOBS_PORT",
        "SIMBA_JOBS_PORT_80_TCP",
        "SIMBA_JOBS_PORT_80_TCP_PROTO",
        "SIMBA_JOBS_PORT_80_TCP_PORT",
        "SIMBA_JOBS_PORT_80_TCP_ADDR",
        "SIMBA_JOB_RUNNER_SERVICE_HOST",
        "SIMBA_JOBS__OLD_SERVICE_HOST",
    ];
    assert_eq!(faults(&theirs), Vec::<String>::new());
    let ours = ["SIMBA_JOBS_REPORT__EVERY", "SIMBA_JOB__X_PORT__EVERY", "SIMBA_JOBS_SERVICE_PORT_X__EVERY"];
    assert_eq!(faults(&ours).len(), ours.len(), "what is meant for a job is still told");
}

/// A list has one type of state, and a service may have several lists.
#[tokio::test(start_paused = true)]
async fn lists_of_jobs_share_their_settings() {
    let simba = Lab::new().node("a");
    let counts = || [Job::scheduled("counts", &[("every", "5m")], |_, _: u32| async {})];
    let variable = |name: &str| [(name.to_owned(), "false".to_owned())];
    let off = JobSettings::new().set("tail", "enabled", "false");
    let settings = off.variables(variable("SIMBA_JOBS__COUNTS__ENABLED"));
    let error = simba.register(7, counts(), &settings).unwrap_err();
    assert!(error.to_string().contains("there is no job \"tail\""), "{error}");

    let settings = settings.known(["counts", "tail"]);
    assert_eq!(simba.register(7, counts(), &settings).unwrap().names().count(), 0);
    assert_eq!(simba.register(App::default(), jobs![tail], &settings).unwrap().names().count(), 0);

    // What neither has is told with the names of both.
    let error = simba.register(7, counts(), &settings.clone().set("tial", "enabled", "false")).unwrap_err();
    let told = "there is no job \"tial\", only [\"counts\", \"tail\"]; did you mean \"tail\"?";
    assert!(error.faults().len() == 1 && error.to_string().contains(told), "{error}");
    // And one variable cannot mean jobs of both.
    let error = simba.register(7, counts(), &settings.known(["COUNTS"])).unwrap_err();
    assert!(error.to_string().contains("ambiguous, it matches each of"), "{error}");
    soon("closed", simba.close()).await;
}

/// A start that fails takes back what was started before.
#[tokio::test(start_paused = true)]
async fn a_name_in_use_stops_what_was_started() {
    let lab = Lab::new();
    let app = App::default();
    let simba = lab.builder("a").build().unwrap();
    let used = simba.election("tail").unwrap().start().unwrap();
    let error = register(&simba, &app, &JobSettings::new()).unwrap_err();
    assert!(error.to_string().contains("cannot start job \"tail\""), "{error}");
    lab.run_until("the others are out", || {
        simba.snapshot().elections.iter().all(|election| election.name.as_str() == "tail")
    })
    .await;
    lab.run_until("their leases are free", || lab.holder("clean-up").is_none()).await;
    drop(used);
    let manual: [Job<()>; 1] = [Job::scheduled("two words", &[("every", "5m")], |_, ()| async {})];
    let error = simba.register((), manual, &JobSettings::new()).unwrap_err();
    assert!(error.to_string().contains("\"two words\""), "a name that cannot be: {error}");
    soon("closed", simba.close()).await;
}

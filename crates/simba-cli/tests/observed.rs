//! The commands on a store without a clock. No built-in store is one, so this program registers a directory
//! as a store. Under the name `simba` it is the command; under its own it runs the tests.

use std::{
    env, fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    process::{Child, Command, ExitCode, Stdio},
    time::Duration,
};

use libtest_mimic::{Arguments, Trial};
use simba::{
    StoreOptions,
    backend::{Backend, Effect, Examination, Failure, FailureKind, HintSink},
    connecting::ServerStore,
};
use simba_observed::{Content, Listed, Object, ObjectStore, Observed, Revision};
use simba_services::wait_until;

/// One file for each object. Its body is its revision.
#[derive(Debug)]
struct Directory(PathBuf);

fn found<T>(result: io::Result<T>) -> Result<Option<T>, Failure> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result
            .map(Some)
            .map_err(|error| Failure::new(FailureKind::Unreachable, Effect::Unknown, error.to_string())),
    }
}

impl ObjectStore for Directory {
    fn place(&self) -> String {
        self.0.display().to_string()
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        Ok(found(fs::read_to_string(self.0.join(key)))?.map(|body| Object::new(&body, Revision::new(&body))))
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        let path = self.0.join(key);
        let draft = self.0.join("draft");
        let lock = fs::File::create(self.0.join("lock")).unwrap();
        lock.lock().unwrap();
        if found(fs::read_to_string(&path))?.as_ref() != replaces.map(|revision| &revision.tag) {
            return Ok(None);
        }
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&draft, &content.body).unwrap();
        fs::rename(draft, path).unwrap();
        Ok(Some(Revision::new(&content.body)))
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        let files = found(fs::read_dir(self.0.join(directory)))?.into_iter().flatten().flatten();
        Ok(files.map(|file| Listed::new(format!("{directory}/{}", file.file_name().display()))).collect())
    }

    async fn delete(&self, key: &str, _: &Revision) -> Result<bool, Failure> {
        Ok(found(fs::remove_file(self.0.join(key)))?.is_some())
    }

    async fn examine(&self) -> Examination {
        Examination::default()
    }
}

/// Gives the store the URL `dir:PATH`.
#[derive(Clone, Debug)]
struct Registered(Observed<Directory>);

impl Registered {
    fn inner(&self) -> Observed<Directory> {
        self.0.clone()
    }

    async fn around<T, F>(
        &self,
        limit: Duration,
        call: impl Fn(Observed<Directory>, Duration) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        call(self.inner(), limit).await
    }
}

impl Backend for Registered {
    simba::backend::forward_calls!();

    async fn examine(&self, limit: Duration) -> Examination {
        self.0.examine(limit).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        self.0.watch(sink).await
    }
}

impl ServerStore for Registered {
    fn at(url: &str, _: &StoreOptions, before: Option<&Self>) -> Result<Self, simba::Error> {
        let store = Directory(url.trim_start_matches("dir:").into());
        Ok(Self(match before {
            Some(before) => before.0.reloaded(store),
            None => Observed::new(store),
        }))
    }
}

/// A directory for the store, and one with this program under the name `simba`.
struct ObservedSandbox(tempfile::TempDir, tempfile::TempDir);

/// Dropping it is a crash.
struct Owner(Child);

impl Drop for Owner {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

impl ObservedSandbox {
    fn new() -> Self {
        let program: PathBuf = env::current_exe().unwrap();
        let sandbox =
            Self(tempfile::tempdir().unwrap(), tempfile::tempdir_in(program.parent().unwrap()).unwrap());
        fs::hard_link(program, sandbox.1.path().join("simba")).unwrap();
        sandbox
    }

    fn simba(&self, args: &[&str]) -> Command {
        let home: &Path = self.0.path();
        let mut command = Command::new(self.1.path().join("simba"));
        command
            .args(args)
            .env_clear()
            .envs(env::vars().filter(|(name, _)| ["PATH", "MUTANT"].contains(&name.as_str())));
        command
            .env("HOME", home)
            .env("SIMBA_RUN_DIR", home.join("run"))
            .env("SIMBA_URL", format!("dir:{}", home.display()));
        command.current_dir(home).stdin(Stdio::null());
        command
    }

    /// The exit code, the standard output and the standard error.
    fn run(&self, args: &[&str]) -> (Option<i32>, String, String) {
        let output = self.simba(args).output().unwrap();
        (
            output.status.code(),
            String::from_utf8(output.stdout).unwrap(),
            String::from_utf8(output.stderr).unwrap(),
        )
    }

    /// Starts an owner, and returns it with its token. It tries again if a stall has cost it the lease.
    fn hold(&self, lease: &str, flags: &[&str]) -> (Owner, u64) {
        let work = ["-c", "echo $SIMBA_TOKEN > new; mv new token; exec sleep 600"];
        let start = || {
            Owner(
                self.simba(&[&["run", "job", lease, "--wait=60s"], flags, &work].concat())
                    .stderr(Stdio::null())
                    .spawn()
                    .unwrap(),
            )
        };
        let mut owner = start();
        let path = self.0.path().join("token");
        wait_until("the command runs", || {
            if !path.exists() && owner.0.try_wait().unwrap().is_some() {
                owner = start();
            }
            path.exists()
        });
        (owner, fs::read_to_string(path).unwrap().trim().parse().unwrap())
    }
}

fn a_run_is_refused_by_a_live_owner_without_a_wait() {
    let sandbox = ObservedSandbox::new();
    let _owner = sandbox.hold("--lease=10m", &[]);
    let (code, _, errors) = sandbox.run(&["run", "job", "--", "true"]);
    assert!(code == Some(75) && !errors.contains("waiting"), "{code:?} {errors}");
}

/// As from cron: the new process knows nothing of the one before. `kind` selects a semaphore, or nothing.
fn a_run_takes_over_from_a_crashed_owner(kind: &[&str], wait: &[&str]) {
    let sandbox = ObservedSandbox::new();
    let (owner, first) = sandbox.hold("--lease=6s", kind);
    drop(owner);
    wait_until("the owner looks dead", || sandbox.run(&["status"]).2.contains("0 leases held"));
    let (code, token, errors) =
        sandbox.run(&[&["run", "job"], kind, wait, &["-c", "echo $SIMBA_TOKEN"]].concat());
    assert!(code == Some(0) && token.trim().parse::<u64>().unwrap() > first, "{code:?} {token} {errors}");
    assert!(!kind.is_empty() || errors.contains("has stopped renewing"), "{errors}");
}

fn a_lease_that_only_looks_free_is_marked() {
    let sandbox = ObservedSandbox::new();
    let token: u64 = sandbox.hold("--lease=6s", &[]).1;
    wait_until("the owner looks dead", || sandbox.run(&["who", "job"]).0 == Some(1));
    let who = sandbox.run(&["who", "job"]).1;
    let status = sandbox.run(&["status"]).2;
    assert!(
        who.contains("unconfirmed") && !who.contains("blocked") && status.contains("unconfirmed"),
        "{who} {status}"
    );
    assert!(who.starts_with("job: expiring") && who.contains("session "), "{who}");
    for view in [&["status"][..], &["status", "--json"], &["who", "job", "--json"]] {
        assert!(sandbox.run(view).1.contains("expiring"), "{view:?}");
    }
    assert_eq!(sandbox.run(&["force-release", "job", "--yes", "--token", &token.to_string()]).0, Some(0));
    assert!(sandbox.run(&["who", "job"]).1.starts_with("job: free"));
}

fn main() -> ExitCode {
    if env::current_exe().is_ok_and(|program| program.ends_with("simba")) {
        simba::connecting::register_store::<Registered>("dir").unwrap();
        return simba_cli::main();
    }
    let tests: [(&str, fn()); 5] = [
        ("a_run_is_refused_by_a_live_owner_without_a_wait", a_run_is_refused_by_a_live_owner_without_a_wait),
        ("a_run_takes_over_from_a_crashed_owner", || a_run_takes_over_from_a_crashed_owner(&[], &[])),
        ("a_run_with_a_short_wait_takes_over_too", || {
            a_run_takes_over_from_a_crashed_owner(&[], &["--wait=1s"])
        }),
        ("a_run_takes_over_a_slot_too", || a_run_takes_over_from_a_crashed_owner(&["--slots=1"], &[])),
        ("a_lease_that_only_looks_free_is_marked", a_lease_that_only_looks_free_is_marked),
    ];
    let trial = |(name, test): (&str, fn())| {
        Trial::test(name, move || {
            test();
            Ok(())
        })
    };
    let mut arguments = Arguments::from_args();
    // They wait most of the time.
    arguments.test_threads = arguments.test_threads.or(Some(tests.len()));
    libtest_mimic::run(&arguments, tests.map(trial).into()).exit_code()
}

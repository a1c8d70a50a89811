//! Errors and findings of the doctor name a remedy, and the remedy works.

use std::{
    fs,
    os::unix::{
        fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown},
        process::CommandExt,
    },
};

use simba_services::{Ensemble, Redis};

use crate::sandbox::{CliSandbox, Ran, Running, like, until};

fn run_on(sandbox: &CliSandbox, url: &str, args: &[&str]) -> Ran {
    Running::of(sandbox.simba(args).env("SIMBA_URL", url).env("SIMBA_CONNECT_TIMEOUT", "1m")).wait()
}

const RUN: [&str; 5] = ["run", "job", "--wait", "--", "true"];

#[test]
fn the_doctor_succeeds_on_a_missing_file_if_a_run_would_and_creates_nothing() {
    let sandbox = CliSandbox::new();
    let suggested = format!("sqlite:{}", sandbox.path(".local/state/simba/simba.db").display());
    let first = run_on(&sandbox, &suggested, &["doctor"]);
    assert!(first.code == Some(0) && first.out.contains("does not exist yet"), "{first:?}");
    assert!(
        first.out.contains("opened and closed a test session") && !first.out.contains(".simba-doctor"),
        "{first:?}"
    );
    assert_eq!(sandbox.run(&["doctor"]).code, Some(0));
    assert_eq!(fs::read_dir(sandbox.directory()).unwrap().count(), 0);
    let nowhere = format!("sqlite:{}", sandbox.path("missing/simba.db").display());
    for args in [&RUN[..], &["doctor"]] {
        assert_eq!(run_on(&sandbox, &nowhere, args).code, Some(69), "{args:?}");
    }
}

#[cfg(feature = "server-tests")]
#[test]
fn the_doctor_compares_the_clock_of_redis() {
    let server = Redis::start();
    let doctor = run_on(&CliSandbox::new(), &server.url(), &["doctor"]);
    let offset = doctor
        .out
        .lines()
        .find_map(|line| line.strip_suffix(" ms off this host's clock")?.rsplit(' ').next());
    // Both have the same clock, and the doctor has a minute.
    assert!(offset.is_some_and(|millis| millis.parse::<i64>().unwrap().abs() <= 60_000), "{doctor:?}");
}

#[cfg(feature = "server-tests")]
#[test]
fn thorough_local_sessions_of_zookeeper_are_named_with_the_setting_that_helps() {
    let sandbox = CliSandbox::new();
    let start = |settings| Ensemble::start_with(|_, _, peer| peer, settings);
    let local = start("localSessionsEnabled=true");
    // The doctor is last, because it creates no store.
    for args in [&RUN[..], &["doctor"]] {
        let refused = until("the setting in the error", || {
            let ran = run_on(&sandbox, &local.url(), args);
            format!("{}{}", ran.out, ran.err).contains("localSessionsUpgradingEnabled=true").then_some(ran)
        });
        assert_eq!(refused.code, Some(69), "{refused:?}");
    }
    drop(local);
    let upgrading = start("localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true");
    let ran = run_on(&sandbox, &upgrading.url(), &RUN);
    assert_eq!(ran.code, Some(0), "{ran:?}");
}

#[cfg(feature = "server-tests")]
#[test]
fn files_beside_a_sqlite_store_that_were_made_as_root_are_the_users_or_are_named() {
    const NOBODY: u32 = 65_534;
    let sandbox = CliSandbox::new();
    fs::set_permissions(sandbox.directory(), fs::Permissions::from_mode(0o777)).unwrap();
    let simba = sandbox.copy_of_simba();
    let as_user = |args: &[&str]| {
        let mut command = like(&sandbox.simba(args), &simba);
        Running::of(command.args(args).uid(NOBODY).gid(NOBODY)).wait()
    };
    let give = |file: &str, owner| chown(sandbox.path(file), Some(owner), Some(owner)).unwrap();
    fs::write(sandbox.path("simba.db"), "").unwrap();
    fs::set_permissions(sandbox.path("simba.db"), fs::Permissions::from_mode(0o660)).unwrap();
    give("simba.db", NOBODY);
    assert_eq!(sandbox.run(&RUN).code, Some(0));
    let wake = fs::metadata(sandbox.path("simba.db-wake")).unwrap();
    assert_eq!((wake.uid(), wake.gid(), wake.mode() & 0o777), (NOBODY, NOBODY, 0o660));

    for file in ["simba.db-wal", "simba.db-shm"] {
        // The last connection to close may have removed it.
        fs::File::options().append(true).create(true).mode(0o660).open(sandbox.path(file)).unwrap();
        give(file, 0);
        let refused = as_user(&["status"]);
        assert!(refused.code == Some(77) && refused.err.contains(file), "{refused:?}");
        give(file, NOBODY);
    }
    let warning = "warn  releases may wake waiting processes late";
    let doctor = as_user(&["doctor"]);
    assert!(doctor.code == Some(0) && !doctor.out.contains(warning), "{doctor:?}");
    give("simba.db-wake", 0);
    let doctor = as_user(&["doctor"]);
    assert!(doctor.out.contains(warning) && doctor.out.contains("simba.db-wake"), "{doctor:?}");
}

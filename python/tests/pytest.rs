//! Starts the servers, and runs pytest against the installed wheels, outside the checkout. The binding has no
//! store logic, so a file runs on several stores only if it speaks to the database itself.

#[cfg(target_os = "linux")]
mod payouts;
#[expect(dead_code, reason = "the example has a main function of its own")]
#[path = "../../crates/simba/examples/tenants.rs"]
mod tenants;

use std::{env, path::Path, process::Command};

use simba_services::{MariaDb, Minio, Postgres, Redis};

/// Runs the tests that `selection` names. `url` is the store of the tests that take any.
fn pytest(url: &str, selection: &[&str]) {
    pytest_in("python", url, selection);
}

/// `environment` is a directory in `target`.
fn pytest_in(environment: &str, url: &str, selection: &[&str]) {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let program = package.join(format!("../target/{environment}/bin/pytest"));
    assert!(program.exists(), "the wheels are not installed; run `cargo xtask test python`");
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(program);
    command.current_dir(&directory).env("STORE_URL", url).env("PYTHONDONTWRITEBYTECODE", "1");
    command.args(["--quiet", "--basetemp=tmp", "-m", "not thorough"]);
    for word in selection {
        if word.ends_with(".py") {
            command.arg(package.join("tests").join(word));
        } else {
            command.arg(word);
        }
    }
    let output = command.output().unwrap();
    let (out, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{out}{errors}");
}

fn with_postgres(selection: &[&str]) {
    let server = Postgres::start();
    server.create_database("app");
    pytest(&server.url("app"), selection);
}

fn with_mariadb(selection: &[&str]) {
    let server = MariaDb::start();
    server.create_database("app");
    pytest(&server.url("app"), selection);
}

fn with_sqlite(selection: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    pytest(&format!("sqlite:{}", directory.path().join("simba.db").display()), selection);
}

#[test]
fn without_a_server() {
    pytest("memory:", &["test_testing.py", "test_arguments.py", "test_lock_api.py", "test_schedules.py"]);
}

#[test]
fn sets_and_alerts() {
    pytest("memory:", &["test_sets.py"]);
}

#[test]
fn work_that_gives_up() {
    pytest("memory:", &["test_giving_up.py"]);
}

#[test]
fn outages_of_postgres() {
    with_postgres(&["test_outages.py"]);
}

#[test]
fn shutdowns() {
    pytest("memory:", &["test_shutdown.py", "test_grace.py"]);
}

#[test]
fn failures_during_a_stop() {
    pytest("memory:", &["test_stops.py"]);
}

#[test]
fn deploys_on_postgres() {
    with_postgres(&["test_deploys.py"]);
}

#[test]
fn thorough_deploys_on_postgres() {
    with_postgres(&["test_deploys.py", "-m", "thorough"]);
}

#[test]
fn the_end_of_the_main_thread() {
    pytest("memory:", &["test_exit.py"]);
}

#[test]
fn jobs_and_settings_on_sqlite() {
    with_sqlite(&["test_jobs.py", "test_job_runs.py", "test_outcomes.py", "test_settings.py"]);
}

#[test]
fn leftover_threads_and_tasks() {
    pytest("memory:", &["test_threads.py", "test_failed_blocks.py", "test_attempts.py"]);
}

#[test]
fn tasks_of_jobs_on_postgres() {
    with_postgres(&["test_job_tasks.py"]);
}

#[test]
fn on_sqlite() {
    with_sqlite(&[
        "test_locks.py",
        "test_work.py",
        "test_fencing.py",
        "test_transactions.py",
        "test_kept_locks.py",
        "test_outdated.py",
        "test_sqlite.py",
    ]);
}

#[test]
fn beside_the_sqlite_of_python() {
    with_sqlite(&["test_sqlite_sharing.py", "test_alembic.py"]);
}

#[test]
fn on_postgres() {
    with_postgres(&["test_fencing.py", "test_transactions.py", "test_settings.py"]);
}

#[test]
fn kept_locks_and_old_objects_on_postgres() {
    with_postgres(&["test_kept_locks.py", "test_outdated.py"]);
}

#[test]
fn kept_locks_and_old_objects_on_mariadb() {
    with_mariadb(&["test_kept_locks.py", "test_outdated.py"]);
}

#[test]
fn fastapi_on_postgres() {
    with_postgres(&["test_fastapi.py"]);
}

#[test]
fn migrations_on_postgres() {
    with_postgres(&["test_migrations.py"]);
}

#[test]
fn on_redis() {
    pytest(&Redis::start().url(), &["test_process.py", "test_waiting.py", "test_password.py"]);
}

#[test]
fn on_minio() {
    pytest(&Minio::start().url("python"), &["test_bucket.py"]);
}

#[test]
fn recipes_on_redis() {
    pytest(&Redis::start().url(), &["test_recipes.py"]);
}

#[test]
fn examples_of_the_rules() {
    with_sqlite(&["test_rules.py"]);
}

#[test]
fn types_of_the_manual() {
    pytest("memory:", &["test_types.py"]);
}

#[test]
fn on_mariadb() {
    with_mariadb(&["test_fencing.py", "test_transactions.py", "test_settings.py"]);
}

#[test]
fn django_on_sqlite() {
    with_sqlite(&["test_django.py"]);
}

const DJANGO_STORE: &[&str] = &["test_django.py", "-k", "of_a_project or of_the_settings"];

#[test]
fn django_on_postgres() {
    with_postgres(DJANGO_STORE);
}

#[test]
fn django_on_mariadb() {
    with_mariadb(DJANGO_STORE);
}

#[test]
fn examples_on_sqlite() {
    with_sqlite(&["test_examples.py"]);
}

#[test]
fn thorough_examples_on_postgres() {
    with_postgres(&["test_examples.py"]);
}

#[test]
fn tenants_in_python_on_postgres() {
    with_postgres(&["test_tenants.py"]);
}

#[test]
fn thorough_tenants_in_python_on_postgres() {
    with_postgres(&["test_tenants.py", "-m", "thorough"]);
}

/// Cargo builds no example for a test, so the drill starts this very test as its service.
#[test]
fn tenants_in_rust_on_postgres() {
    let arguments: Vec<_> = env::args().skip_while(|word| word != "service").skip(1).collect();
    if arguments.is_empty() {
        return drill_in_rust("not thorough");
    }
    tokio::runtime::Runtime::new().unwrap().block_on(tenants::run(&arguments)).unwrap();
}

#[test]
fn thorough_tenants_in_rust_on_postgres() {
    drill_in_rust("thorough");
}

fn drill_in_rust(marker: &str) {
    let program = env::current_exe().unwrap();
    let service = format!("--service={}", program.display());
    with_postgres(&["test_tenants.py", "-m", marker, &service]);
}

/// This test is its own service too. Only Linux can preload the library that shifts the hosts' clocks.
#[cfg(target_os = "linux")]
#[test]
fn payouts_on_postgres() {
    if env::args().any(|word| word == "service") {
        return tokio::runtime::Runtime::new().unwrap().block_on(payouts::serve()).unwrap();
    }

    let server = Postgres::start_with(&["max_connections=300"]);
    server.create_database("app");
    let service = format!("--service={}", env::current_exe().unwrap().display());
    pytest(&server.url("app"), &["test_payouts.py", &service]);
}

#[test]
fn bank_on_postgres() {
    with_postgres(&["test_bank.py"]);
}

#[test]
fn thorough_bank_on_postgres() {
    with_postgres(&["test_bank.py", "-m", "thorough"]);
}

#[test]
fn placement_and_logging_on_postgres() {
    with_postgres(&["test_placement.py", "test_log.py"]);
}

#[test]
fn programs_on_postgres() {
    with_postgres(&["test_programs.py"]);
}

#[test]
fn programs_on_mariadb() {
    with_mariadb(&["test_programs.py"]);
}

const FRESH_PROGRAMS: &[&str] = &["test_programs.py", "-m", "thorough"];

#[test]
fn thorough_programs_on_postgres() {
    with_postgres(FRESH_PROGRAMS);
}

#[test]
fn thorough_programs_on_mariadb() {
    with_mariadb(FRESH_PROGRAMS);
}

/// Runs what depends on the versions of Python, Django and SQLAlchemy.
fn with_versions(versions: &str) {
    let install = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/versions");
    let installed = Command::new(install).arg(versions).output().unwrap();
    assert!(installed.status.success(), "{}", String::from_utf8_lossy(&installed.stderr));

    let server = Postgres::start();
    server.create_database("app");
    let url = server.url("app");
    let environment = format!("python-{versions}");

    pytest_in(&environment, "memory:", &["test_lock_api.py", "test_schedules.py"]);
    pytest_in(&environment, "memory:", &["test_threads.py", "test_failed_blocks.py", "-k", "not tracers"]);
    pytest_in(&environment, &url, &["test_fencing.py", "test_transactions.py"]);
    pytest_in(&environment, &url, &["test_kept_locks.py", "test_outdated.py"]);
    pytest_in(&environment, &url, &["test_programs.py"]);
    pytest_in(&environment, &url, DJANGO_STORE);
}

#[test]
fn thorough_oldest_versions_on_postgres() {
    with_versions("oldest");
}

#[test]
fn thorough_newest_versions_on_postgres() {
    with_versions("newest");
}

const KIT: &[&str] = &["test_fencing.py", "-m", "thorough"];

#[test]
fn thorough_fencing_kit_on_sqlite() {
    with_sqlite(KIT);
}

#[test]
fn thorough_fencing_kit_on_postgres() {
    with_postgres(KIT);
}

#[test]
fn thorough_fencing_kit_on_mariadb() {
    with_mariadb(KIT);
}

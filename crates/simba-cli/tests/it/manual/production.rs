//! Sets up the job of "Before production" with the settings on that page, and takes it through a failover of
//! the store, two deploys and a failure. Only the job's schedule and its reminders are faster than written.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use jiff::SignedDuration;
use rustix::process::Signal;
use simba_services::{Certificates, Postgres, Standby, program};

use super::{
    pages::{blocks_of, read},
    shell,
};
use crate::sandbox::{CliSandbox, Ran, Running, until};

const PAGE: &str = "docs/production.md";

/// A run lasts until the test creates a file with the name of its node.
const BILL: &str = r#"
echo "$SIMBA_NODE $SIMBA_SCHEDULED_AT" >> started
until [ -e "$SIMBA_NODE" ]; do sleep 0.05; done
[ ! -e broken ] && echo "$SIMBA_NODE $SIMBA_SCHEDULED_AT" >> finished
"#;

fn block(part: &str) -> String {
    blocks_of(PAGE).into_iter().find(|block| block.text.contains(part)).expect(part).text
}

/// The value of `NAME = VALUE`, `NAME=VALUE` or `NAME VALUE` in a block.
fn setting(name: &str) -> String {
    let text = block(name);
    let (_, rest) = text.split_once(name).unwrap();
    rest.lines().next().unwrap().trim_matches([' ', '=', '"']).to_owned()
}

fn seconds(name: &str) -> i64 {
    setting(name).parse::<SignedDuration>().unwrap().as_secs()
}

fn start(sandbox: &CliSandbox, script: &str) -> Running {
    let mut sh = shell(sandbox, "sh");
    Running::of(sh.args(["-ec", script]).env("SIMBA_CONFIG", sandbox.path("settings.toml")))
}

fn run(sandbox: &CliSandbox, script: &str, code: i32) -> Ran {
    let ran = start(sandbox, script).wait();
    assert_eq!(ran.code, Some(code), "{script}: {ran:?}");
    ran
}

fn address(server: &Postgres) -> String {
    format!("127.0.0.1:{}", server.port())
}

/// Creates the tables and the role, and makes the standby synchronous.
fn set_up_the_store(sandbox: &CliSandbox, primary: &Postgres) -> Standby {
    primary.create_database("app");
    assert_eq!(primary.sql("app", "create role owner login; alter database app owner to owner"), "");
    fs::write(sandbox.path("settings.toml"), "").unwrap();
    let commands = block("schema apply").replace("db-1.example", &address(primary));
    run(sandbox, &commands.replace("psql", &program("psql")), 0);

    assert_eq!(primary.sql("app", "alter role simba password 'secret'"), "");
    fs::write(sandbox.path(".pgpass"), "*:*:app:simba:secret\n").unwrap();
    fs::set_permissions(sandbox.path(".pgpass"), fs::Permissions::from_mode(0o600)).unwrap();

    let standby = primary.standby();
    let source = format!("primary_conninfo = '{}?application_name=a'", primary.url("postgres"));
    let page = read(PAGE);
    let names = page.split('`').find(|code| code.starts_with("synchronous_standby_names")).unwrap();
    for (server, setting) in [(standby.server(), source.as_str()), (primary, names)] {
        assert_eq!(server.sql("app", &format!("alter system set {setting}")), "");
        assert_eq!(server.sql("app", "select pg_reload_conf()"), "t");
    }

    let state = || primary.sql("app", "select sync_state from pg_stat_replication");
    until("a synchronous standby", || (state() == "quorum").then_some(()));
    // Last, because the new rules do not admit a standby that connects later.
    primary.ask_for_passwords();
    standby
}

fn set_up_the_hosts(sandbox: &CliSandbox, servers: [&Postgres; 2], ca: &Path) {
    let settings = block("# /etc/simba.toml")
        .replace("db-1.example", &address(servers[0]))
        .replace("db-2.example", &address(servers[1]))
        .replace("verify-full", &format!("verify-full&sslrootcert={}", ca.display()));

    // The ID on the page is that of another store.
    fs::write(sandbox.path("settings.toml"), &settings).unwrap();
    let refused = run(sandbox, "simba run billing -- true", 69);
    assert!(refused.err.contains(&setting("store_id")), "{refused:?}");

    fs::write(sandbox.path("settings.toml"), settings.replace("store_id", "# store_id")).unwrap();
    let status = run(sandbox, "simba status 2>&1", 0).out;
    let id = status.split_whitespace().last().unwrap();
    fs::write(sandbox.path("settings.toml"), settings.replace(&setting("store_id"), id)).unwrap();

    let jobs = block("# /etc/simba-jobs.toml")
        .replace("cron = \"0 3 * * *\"", "every = \"2s\"")
        .replace("24h", "1s")
        .replace("/srv/app/bill", "sh bill")
        .replace("/srv/app/page", "echo $SIMBA_ALERT >> alerts");
    fs::write(sandbox.path("jobs.toml"), jobs).unwrap();
    fs::write(sandbox.path("bill"), BILL).unwrap();
}

fn start_node(sandbox: &CliSandbox, node: &str) -> Running {
    let command = setting("ExecStart").replace("/usr/local/bin/", "").replace("/etc/simba-jobs", "jobs");
    // A background job inherits an ignored INT, and `simba` would keep ignoring it.
    start(sandbox, &format!("exec env --default-signal=INT {command} --node {node}"))
}

/// Waits until a node has started a run, and returns its scheduled time.
fn first_run_on(sandbox: &CliSandbox, node: &str) -> String {
    let find = |line: &str| Some(line.strip_prefix(node)?.trim().to_owned());
    until(&format!("a run on {node}"), || sandbox.read("started").lines().find_map(find))
}

fn begin_to_stop(node: &Running) {
    node.signal(Signal::TERM);
    node.until_it_says("running jobs have 1m to finish");
}

#[test]
fn on_postgres_its_settings_work_together() {
    // The formulas of "Deploys and shutdown" and "Concepts", with the default grace period and hook timeout.
    assert!(seconds("TimeoutStopSec") > 60 + seconds("lease_duration") + 60);
    let outage = seconds("lease_duration") - 10 - 2 * seconds("renew_interval");
    assert!(read(PAGE).contains(&format!("survives an outage of {outage} s")));

    let (sandbox, certificates) = (CliSandbox::new(), Certificates::new());
    let primary = Postgres::start_with_tls(&certificates);
    let standby = set_up_the_store(&sandbox, &primary);
    set_up_the_hosts(&sandbox, [&primary, standby.server()], &certificates.ca());

    let checks = block("simba doctor");
    let (doctor, check) = checks.split_once('\n').unwrap();
    run(&sandbox, doctor, 0);
    run(&sandbox, check, 1);

    let first = start_node(&sandbox, "web-1");
    let scheduled = first_run_on(&sandbox, "web-1");
    let second = start_node(&sandbox, "web-2");
    let connections = "select bool_and(ssl), has_schema_privilege('simba', 'public', 'create')
                       from pg_stat_ssl join pg_stat_activity using (pid) where usename = 'simba'";
    assert_eq!(primary.sql("app", connections), "t|f");

    // The run survives a failover of the store, and then finishes during a deploy.
    primary.kill();
    let _promoted = standby.promote();
    begin_to_stop(&first);
    fs::write(sandbox.path("web-1"), "").unwrap();
    let stopped = first.wait();
    assert_eq!(sandbox.read("finished"), format!("web-1 {scheduled}\n"), "{stopped:?}");

    // Another signal cuts the grace period short, and the next host restarts the run.
    let interrupted = first_run_on(&sandbox, "web-2");
    assert_ne!(interrupted, scheduled);
    begin_to_stop(&second);
    second.signal(Signal::INT);
    second.wait();
    fs::write(sandbox.path("web-3"), "").unwrap();
    let third = start_node(&sandbox, "web-3");
    assert_eq!(first_run_on(&sandbox, "web-3"), interrupted);

    // The runs that became due during those long ones were missed, and stay owed.
    let mark =
        format!("simba mark-done billing --from {scheduled} --until $(date -u +%FT%TZ) --reason test --yes");
    let passes = || {
        start(&sandbox, &mark).wait();
        start(&sandbox, check).wait().code == Some(0)
    };
    until("a check that passes", || passes().then_some(()));

    fs::write(sandbox.path("alerts"), "").unwrap();
    fs::write(sandbox.path("broken"), "").unwrap();
    until("reminders", || (sandbox.read("alerts").matches("failing").count() >= 3).then_some(()));
    run(&sandbox, check, 1);
    third.end();
}

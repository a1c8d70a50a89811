//! `on_alert` and `mail_to`.

use std::fs;

use crate::{
    cron::{trigger, until_in, write},
    sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, until},
};

const DEFAULTS: &str = "[defaults]\non_alert = 'cat >>messages; echo $SIMBA_ALERT $SIMBA_JOB >>alerts'\n";

fn start(sandbox: &CliSandbox, flags: &[&str]) -> Running {
    Running::of(sandbox.simba(&["cron", "jobs.toml", OFTEN]).args(flags).env("PATH", sandbox.sendmail()))
}

#[test]
fn only_a_change_alerts_whoever_leads() {
    let sandbox = CliSandbox::new();
    let job = "[jobs.a]\ncron = '@yearly'\ncommand = 'echo disk full; exit $(cat code)'\nsuccess_codes = [0, 24]\nmail_to = 'ops'";
    write(&sandbox, &format!("{DEFAULTS}{job}"));

    for (node, codes) in [("--node=one", ["24", "3"]), ("--node=two", ["3", "24"])] {
        let cron = start(&sandbox, &[LONG_LEASE, node]);
        for code in codes {
            fs::write(sandbox.path("code"), code).unwrap();
            assert_eq!(trigger(&sandbox, "a") == 0, code == "24");
        }
        cron.end();
    }

    assert_eq!(sandbox.read("alerts"), "failing a\nrecovered a\n");
    let messages = sandbox.read("messages");
    for part in ["a failed on one\n", "code 3", "disk full\na recovered on two\n"] {
        assert!(messages.contains(part), "{part} in {messages}");
    }
    assert_eq!(sandbox.read("mailbox").matches("Subject: ").count(), 4, "one mail for each run");
}

#[test]
fn a_verbose_log_says_why_a_failure_sends_no_alert() {
    let sandbox = CliSandbox::new();
    write(&sandbox, &format!("{DEFAULTS}[jobs.a]\nevery = '1s'\ncommand = 'false'"));

    let cron = start(&sandbox, &[LONG_LEASE, "--verbose"]);
    cron.until_it_says("no alert about \"a\" now: an alert has reported such a failure");
    cron.end();
    assert_eq!(sandbox.read("alerts"), "failing a\n");
}

#[test]
fn output_is_only_the_body_of_a_mail_and_silence_sends_none() {
    let sandbox = CliSandbox::new();
    let jobs = "[defaults]\ncron = '@yearly'\nmail_to = ['ops', 'dev']\nmail_from = 'cron'\n[jobs.quiet]\ncommand = 'true'\n\
                [jobs.odd]\ncommand = 'echo Bcc: other; echo . >&2; echo end'\n[jobs.long]\ncommand = 'seq -f %0999g 3000'";
    write(&sandbox, jobs);
    let cron = start(&sandbox, &[LONG_LEASE]);
    for job in ["quiet", "odd", "long"] {
        assert_eq!(trigger(&sandbox, job), 0);
    }
    cron.end();

    let mailbox = sandbox.read("mailbox");
    let mails = mailbox.split("sendmail -i -f cron ops dev\n").skip(1);
    let mut bodies: Vec<_> = mails.map(|mail| mail.split_once("\n\n").unwrap().1).collect();
    bodies.sort_by_key(|body| body.len());

    let [odd, long] = bodies[..] else { panic!("{} mails", bodies.len()) };
    assert_eq!(odd, "Bcc: other\n.\nend\n");
    assert!(mailbox.lines().all(|line| line.len() <= 998));
    let long = long.replace("=\n", "");
    assert!(
        long.contains("001000\n") && long.contains("omitted 1935040 bytes") && long.ends_with("003000\n")
    );
}

#[test]
fn a_mail_has_the_end_of_the_output_although_nobody_reads_the_log() {
    let sandbox = CliSandbox::new();
    // The log is blocked from the start, and the output fits into the command's pipe.
    write(
        &sandbox,
        "[jobs.a]\ncron = '@yearly'\nmail_to = 'ops'\nhistory_stderr = true\ncommand = 'exec >&2; seq -f %099g 500; echo No space left'",
    );
    let _cron = Running::unread(
        sandbox.simba(&["cron", "jobs.toml", OFTEN, LONG_LEASE]).env("PATH", sandbox.sendmail()),
    );

    assert_eq!(trigger(&sandbox, "a"), 0);
    until_in(&sandbox, "mailbox", "500\nNo space left\n");
}

#[test]
fn the_exit_code_of_a_hook_decides_whatever_it_leaves_running() {
    let sandbox = CliSandbox::new();
    let test = |hook: &str, timeout: &str| {
        let hook = format!("--on-alert={hook}");
        sandbox.run(&["every", "a", "--every=1h", &hook, timeout, "--test-alert", "-c", "true"]).code
    };

    assert_eq!(test("sleep 600 & exit 0", "--hook-timeout=5s"), Some(0));
    assert_eq!(test("(sleep 1; echo sent >late) & exit 3", "--hook-timeout=10m"), Some(1));
    assert_eq!(sandbox.read("late"), "sent\n", "the process may still be delivering the message");
}

#[test]
fn an_alert_of_the_node_takes_each_route_once() {
    let sandbox = CliSandbox::new();
    let jobs = "[defaults]\ncron = '@yearly'\ncommand = 'true'\non_alert = 'echo $SIMBA_ALERT >>$TEAM'\nenv.TEAM = 'web'\n\
                [jobs.a]\nmail_to = 'ops,dev'\n[jobs.b]\nmail_to = 'dev,ops'\n[jobs.c]\nmail_to = 'cfo'\nenv.TEAM = 'finance'";
    write(&sandbox, jobs);

    assert_eq!(start(&sandbox, &["--test-alert"]).wait().code, Some(0));
    assert_eq!([sandbox.read("web"), sandbox.read("finance")], ["test\n"; 2]);
    assert_eq!(sandbox.read("mailbox").matches("Subject: ").count(), 2);
}

#[test]
fn the_check_warns_if_an_outage_pages_many_times_or_never() {
    let sandbox = CliSandbox::new();
    let jobs = ["a", "b", "c", "d"].map(|name| format!("[jobs.{name}]\nenv.TABLE = '{name}'\n")).concat();
    let check = |default: &str, last: &str| {
        write(&sandbox, &format!("{DEFAULTS}cron = '@yearly'\ncommand = 'true'\n{default}\n{jobs}{last}"));
        let checked = sandbox.run(&["cron", "jobs.toml", "--check"]);
        assert_eq!(checked.code, Some(0), "{}", checked.err);
        checked.err
    };

    assert!(check("", "").contains("4 times"));
    assert!(check("store_alerts = false", "").contains("nobody is alerted"));
    assert!(check("store_alerts = false", "store_alerts = true\nenabled = false").contains("nobody"));
    assert_eq!(check("store_alerts = false", "store_alerts = true"), "");

    assert_eq!(start(&sandbox, &["--test-alert"]).wait().code, Some(0));
    assert_eq!(sandbox.read("alerts"), "test\n".repeat(4));
}

#[test]
fn the_check_warns_of_a_url_as_a_hook_and_does_not_show_it() {
    let sandbox = CliSandbox::new();
    let hooks = "on_alert = 'https://example.com/?key=secret&a=b'\non_success = ['http://example.com/secret']\n\
                 on_failure = 'echo https://example.com'";
    write(&sandbox, &format!("[jobs.a]\ncron = '@yearly'\ncommand = 'true'\n{hooks}"));

    let checked = sandbox.run(&["cron", "jobs.toml", "--check"]);
    assert_eq!((checked.code, checked.err.matches("curl").count()), (Some(0), 2), "{}", checked.err);
    assert!(!checked.err.contains("secret"));
}

#[test]
fn a_host_that_has_a_job_disabled_reports_it() {
    let sandbox = CliSandbox::new();
    let job = "[jobs.a]\nevery = '1s'\noverdue_after = '5s'\ncommand = 'echo run >>ran'";
    write(&sandbox, job);
    let pinned = start(&sandbox, &[LONG_LEASE, "--node=db"]);
    until_in(&sandbox, "ran", "run");
    pinned.end();

    write(&sandbox, &format!("{DEFAULTS}{job}\nenabled = false"));
    let other = start(&sandbox, &[LONG_LEASE, "--node=web"]);
    until_in(&sandbox, "alerts", " a\n");
    other.end();
    assert!(sandbox.read("messages").contains("simba history a --owed"));
}

#[test]
fn a_missing_program_shows_in_the_check_the_test_and_the_views() {
    let sandbox = CliSandbox::new();
    let jobs = "[defaults]\ncron = '@yearly'\n[jobs.lost]\ncommand = ['no-such-backup']\n[jobs.a]\ncommand = 'true'\n\
                on_alert = 'cat | no-such-pager \"$SIMBA_JOB\"'\non_success = 'cd . && test -e repaired'";
    write(&sandbox, jobs);

    let checked = sandbox.run(&["cron", "jobs.toml", "--check"]).err;
    assert!(checked.contains("no-such-pager") && !checked.contains("on_success"), "{checked}");
    assert_eq!(sandbox.run(&["cron", "jobs.toml", "--test-alert"]).code, Some(1));

    let _cron = start(&sandbox, &[LONG_LEASE]);
    trigger(&sandbox, "a");
    for part in ["no-such-backup", "no-such-pager", "on_success hook ended with code 1"] {
        until(part, || sandbox.run(&["jobs"]).out.contains(part).then_some(()));
    }
    assert!(sandbox.run(&["history", "lost"]).err.contains("no-such-backup"));

    fs::write(sandbox.path("repaired"), "").unwrap();
    trigger(&sandbox, "a");
    until("the repair", || (!sandbox.run(&["jobs"]).out.contains("on_success")).then_some(()));
}

#[test]
fn thorough_a_hung_job_and_an_overdue_one_alert_once_and_recover() {
    let sandbox = CliSandbox::new();
    let jobs = "every = '1s'\n[jobs.blocked]\nlock = 'db'\ncommand = 'true'\n\
                [jobs.stuck]\ncommand = 'echo connecting; until [ -e go ]; do sleep 0.5; done'";
    write(&sandbox, &format!("{DEFAULTS}{jobs}"));
    let holder = sandbox.spawn(&["run", "db", LONG_LEASE, "--", "sleep", "600"]);
    sandbox.until_held("db");
    let cron = start(&sandbox, &[LONG_LEASE]);

    until_in(&sandbox, "alerts", "hung stuck");
    until_in(&sandbox, "alerts", "overdue blocked");
    let messages = sandbox.read("messages");
    assert!(messages.contains("connecting") && messages.contains("db"), "{messages}");

    holder.end();
    until_in(&sandbox, "alerts", "recovered blocked");
    fs::write(sandbox.path("go"), "").unwrap();
    cron.end();
    assert_eq!(sandbox.read("alerts"), "hung stuck\noverdue blocked\nrecovered blocked\nrecovered stuck\n");
}

#[cfg(feature = "server-tests")]
#[test]
fn an_outage_of_redis_that_kills_all_jobs_sends_two_alerts() {
    let server = simba_services::Redis::start();
    let sandbox = CliSandbox::new();
    let jobs = "every = '1s'\ncommand = 'echo $SIMBA_JOB >>ran; [ -e go ] || sleep 600'\non_success = 'touch ok.$SIMBA_JOB'\n\
                [jobs.a]\nmail_to = 'ops'\n[jobs.b]\nmail_to = 'dev'\n[jobs.c]";
    write(&sandbox, &format!("lease = '8s'\n{DEFAULTS}{jobs}"));
    let cron = start(&sandbox, &["--url", &server.url()]);
    ["a", "b", "c"].iter().for_each(|job| until_in(&sandbox, "ran", job));

    server.process().freeze();
    until_in(&sandbox, "alerts", "store_down");
    cron.until_it_says("increase lease in the jobs file");
    fs::write(sandbox.path("go"), "").unwrap();

    server.process().thaw();
    until_in(&sandbox, "alerts", "store_up");
    ["ok.a", "ok.b", "ok.c"].iter().for_each(|file| sandbox.until_there(file));
    cron.end();

    assert_eq!(sandbox.read("alerts"), "store_down\nstore_up\n");
    let mailbox = sandbox.read("mailbox");
    let mut recipients: Vec<_> = mailbox.lines().filter(|line| line.starts_with("To:")).collect();
    recipients.sort_unstable();
    assert_eq!(recipients, ["To: dev", "To: dev", "To: ops", "To: ops"]);

    assert!(mailbox.contains("runs are owed: a\n"), "each mail names only its own jobs: {mailbox}");
}

#[cfg(feature = "server-tests")]
#[test]
fn a_login_that_redis_refuses_alerts_once_and_the_next_process_reports_its_end() {
    let server = simba_services::Redis::start();
    let sandbox = CliSandbox::new();
    write(&sandbox, &format!("{DEFAULTS}[jobs.a]\ncron = '@yearly'\ncommand = 'true'"));
    let url = server.url().replace("//", "//app:secret@");

    for _ in 0..2 {
        assert_eq!(start(&sandbox, &["--url", &url]).wait().code, Some(77));
    }
    assert_eq!(sandbox.read("alerts"), "store_down\n");
    assert!(!sandbox.read("messages").contains("secret"));

    // The same jobs in another namespace are another service.
    assert_eq!(start(&sandbox, &["--url", &url, "--namespace", "staging"]).wait().code, Some(77));
    assert_eq!(sandbox.read("alerts"), "store_down\nstore_down\n");

    allow_the_login(&server);
    let cron = start(&sandbox, &["--url", &url]);
    until_in(&sandbox, "alerts", "store_up");
    cron.end();
}

#[cfg(feature = "server-tests")]
#[test]
fn a_mailbox_hides_no_failed_pager_across_restarts_that_redis_refuses() {
    let server = simba_services::Redis::start();
    let sandbox = CliSandbox::new();
    let jobs = "[defaults]\ncron = '@yearly'\ncommand = 'true'\n[jobs.quiet]\nmail_to = 'cfo'\nstore_alerts = false\n\
                [jobs.a]\nmail_to = 'ops'\non_alert = 'rm works && echo $SIMBA_ALERT >>alerts'";
    write(&sandbox, jobs);
    let url = server.url().replace("//", "//app:secret@");
    let refused = || assert_eq!(start(&sandbox, &["--url", &url]).wait().code, Some(77));

    refused();
    fs::write(sandbox.path("works"), "").unwrap();
    backdate_the_alerts(&sandbox, 60_000);
    refused();
    assert_eq!(sandbox.read("alerts"), "store_down\n");
    assert_eq!(sandbox.read("mailbox").matches("Subject: ").count(), 1);

    allow_the_login(&server);
    let cron = start(&sandbox, &["--url", &url]);
    until("the second mail", || (sandbox.read("mailbox").matches("Subject: ").count() > 1).then_some(()));
    cron.end();

    fs::write(sandbox.path("works"), "").unwrap();
    let cron = start(&sandbox, &["--url", &url]);
    until_in(&sandbox, "alerts", "store_up");
    cron.end();
    assert!(!sandbox.read("mailbox").contains("cfo"));
}

/// Makes the alerts about a refused login older, in the file that the next process reads.
#[cfg(feature = "server-tests")]
fn backdate_the_alerts(sandbox: &CliSandbox, millis: u64) {
    let mut files = fs::read_dir(sandbox.path("keepers")).unwrap().map(|entry| entry.unwrap().path());
    let path = files.find(|path| path.extension().is_some_and(|end| end == "json")).unwrap();

    let mut outage: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    for attempt in outage["attempts"].as_object_mut().unwrap().values_mut() {
        attempt["at_ms"] = (attempt["at_ms"].as_u64().unwrap() - millis).into();
    }
    fs::write(path, outage.to_string()).unwrap();
}

#[cfg(feature = "server-tests")]
fn allow_the_login(server: &simba_services::Redis) {
    let add_user =
        ["-u", &server.default_url(), "acl", "setuser", "app", "on", ">secret", "~*", "&*", "+@all"];
    assert!(std::process::Command::new("redis-cli").args(add_user).output().unwrap().status.success());
}

#[cfg(feature = "server-tests")]
#[test]
fn a_process_that_starts_during_an_outage_of_redis_and_stops_after_it_reports_both_ends() {
    let server = simba_services::Redis::start();
    let sandbox = CliSandbox::new();
    server.process().freeze();

    let mut every = sandbox.simba(&[
        "every",
        "a",
        "--every=1s",
        "--lease=9s",
        "--connect-timeout=1s",
        "--url",
        &server.url(),
    ]);
    let every = Running::of(every.args(["--on-alert=echo $SIMBA_ALERT >>alerts", "-c", "echo run >>ran"]));
    until_in(&sandbox, "alerts", "store_down");

    server.process().thaw();
    until_in(&sandbox, "ran", "run\nrun\n");
    every.end();
    assert_eq!(sandbox.read("alerts"), "store_down\nstore_up\n");
}

#[test]
fn a_failure_alerts_if_the_last_one_was_repaired_while_no_host_ran() {
    let sandbox = CliSandbox::new();
    write(&sandbox, &format!("{DEFAULTS}[jobs.a]\nevery = '1s'\ncommand = 'false'"));
    let cron = start(&sandbox, &[LONG_LEASE]);
    until_in(&sandbox, "alerts", "failing");
    cron.end();

    let history = sandbox.run(&["history", "a", "--json"]).json();
    let time = history["runs"][0]["scheduled"].as_str().unwrap();
    assert_eq!(sandbox.run(&["mark-done", "a", "--at", time, "--reason", "paid by phone"]).code, Some(0));

    let cron = start(&sandbox, &[LONG_LEASE]);
    until_in(&sandbox, "alerts", "failing a\nrecovered a\nfailing a\n");
    cron.end();
}

#[test]
fn a_record_that_cannot_be_written_alerts_and_fails_the_health_check() {
    let sandbox = CliSandbox::new();
    write(&sandbox, &format!("{DEFAULTS}[jobs.a]\nevery = '1s'\ncommand = 'touch ran'"));
    let cron = start(&sandbox, &[LONG_LEASE]);
    sandbox.until_there("ran");
    assert_eq!(sandbox.run(&["health"]).code, Some(0));

    let refuse =
        "create trigger refuse before insert on simba_record begin select raise(abort, 'over quota'); end";
    sandbox.open_database().execute_batch(refuse).unwrap();
    until_in(&sandbox, "alerts", "store_down");
    let messages = sandbox.read("messages");
    assert!(
        messages.contains("cannot write the state of its jobs") && messages.contains("over quota"),
        "{messages}"
    );

    let health = sandbox.run(&["health"]);
    assert!(health.code == Some(1) && health.err.contains("the record of the job \"a\""), "{health:?}");

    sandbox.open_database().execute_batch("drop trigger refuse").unwrap();
    until_in(&sandbox, "alerts", "store_up");
    assert_eq!(sandbox.run(&["health"]).code, Some(0));
    cron.end();
    assert_eq!(sandbox.read("alerts"), "store_down\nstore_up\n");
}

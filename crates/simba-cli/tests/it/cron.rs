//! `simba cron`, and the retries and hooks that it shares with `simba every`.

use std::{
    fs,
    os::unix::{fs::PermissionsExt, net::UnixDatagram},
    time::UNIX_EPOCH,
};

use rustix::process::Signal;

use crate::sandbox::{
    CliSandbox, LONG_CALL_TIMEOUT, LONG_LEASE, OFTEN, Running, SHORT_LEASE, like, side_by_side, until,
};

/// A job that runs until the test creates the file `go`.
const SLOW: &str = "[jobs.slow]\nevery = '200ms'\ncommand = 'touch began; until [ -e go ]; do sleep 0.05; done; echo old >>slow'\n";
const QUICK: &str = "[jobs.quick]\nevery = '500ms'\ncommand = 'echo $SIMBA_NODE $SIMBA_TOKEN >>quick'\n";

pub(crate) fn write(sandbox: &CliSandbox, jobs: &str) {
    fs::write(sandbox.path("jobs.toml"), jobs).unwrap();
    chmod(sandbox, "jobs.toml", 0o644);
    chmod(sandbox, "", 0o755);
}

fn chmod(sandbox: &CliSandbox, name: &str, mode: u32) {
    fs::set_permissions(sandbox.path(name), fs::Permissions::from_mode(mode)).unwrap();
}

fn start(sandbox: &CliSandbox, flags: &[&str]) -> Running {
    sandbox.spawn(&[&["cron", "jobs.toml", LONG_LEASE, OFTEN], flags].concat())
}

pub(crate) fn until_in(sandbox: &CliSandbox, file: &str, part: &str) {
    until(&format!("{part:?} in {file}"), || sandbox.read(file).contains(part).then_some(()));
}

/// Runs a job once it has a leader, and returns its exit code.
pub(crate) fn trigger(sandbox: &CliSandbox, job: &str) -> i32 {
    sandbox.until_held(job);
    until("the manual run", || sandbox.run(&["trigger", job, "--wait"]).code.filter(|code| *code != 75))
}

#[test]
fn a_file_works_as_editors_save_it() {
    let plain = "[defaults]\ntz = 'Asia/Tokyo'\nenv = { A = 'default', B = 'default' }\n[jobs.a]\nevery = '200ms'\ndirectory = 'sub'\n\
                 env.B = 'grüß'\nshell = 'bash'\ncommand = '''\necho $0 $A $B ${PWD##*/}\nprintf end >&2\n'''\n";
    let saved = [
        format!("\u{feff}{}", plain.replace('\n', "\r\n")),
        plain.replace(" = ", "\t=\t").trim_end().to_owned(),
    ];
    side_by_side(saved, |text| {
        let sandbox = CliSandbox::new();
        fs::create_dir(sandbox.path("sub")).unwrap();
        write(&sandbox, &text);
        let cron = start(&sandbox, &[]);
        cron.until_it_says("[a] end\n");
        let ran = cron.end();
        assert!(ran.out.starts_with("[a] bash default grüß sub\n"), "{ran:?}");
    });
}

#[test]
fn a_daily_or_weekly_offset_under_another_time_zone_must_say_that_it_is_in_utc() {
    let sandbox = CliSandbox::new();
    let check = |zone: &str, keys: &str| {
        write(&sandbox, &format!("[defaults]\ntz = '{zone}'\n[jobs.a]\ncommand = 'true'\n{keys}"));
        sandbox.run(&["cron", "jobs.toml", "--check", "--json"])
    };

    for (keys, cron) in
        [("every = '1d'\nat = '3h'", "0 3 * * *"), ("every = '168h'\noffset = '4d9h30m'", "30 9 * * 1")]
    {
        let refused = check("Asia/Tokyo", keys);
        assert_eq!(refused.code, Some(64), "{refused:?}");
        for part in ["jobs.toml:6: ", &format!("cron = \"{cron}\""), "tz = \"UTC\""] {
            assert!(refused.err.contains(part), "{part}: {refused:?}");
        }

        let in_utc = check("Etc/UTC", keys);
        let explicit = check("Asia/Tokyo", &format!("{keys}\ntz = 'UTC'"));
        assert_eq!((in_utc.err.as_str(), explicit.err.as_str()), ("", ""));
        assert_eq!(explicit.json(), in_utc.json());
    }

    assert_eq!(check("Asia/Tokyo", "every = '15m'\nat = '5m'").err, "");
    for keys in ["every = '1d'\nat = '3h'\ntz = 'Europe/Berlin'", "every = '1d'\nat = '25h'"] {
        let refused = check("Asia/Tokyo", keys);
        assert_eq!((refused.code, refused.err.lines().count()), (Some(64), 1), "{refused:?}");
    }
}

#[test]
fn a_job_that_is_too_large_to_start_is_refused_and_the_largest_one_starts() {
    let sandbox = CliSandbox::new();
    let job = |keys: &str| write(&sandbox, &format!("[jobs.a]\ncron = '@yearly'\n{keys}"));
    let text = |bytes: usize| "x".repeat(bytes);

    for keys in [
        format!("command = 'true'\nenv.A = '{}'", text(131_072)),
        format!("command = 'true'\nenv = {{ A = '{0}', B = '{0}' }}", text(70_000)),
        format!("command = ['true', '{}']", text(131_072)),
        format!("command = 'true'\non_failure = '{}'", text(131_072)),
    ] {
        job(&keys);
        let refused = sandbox.run(&["cron", "jobs.toml", "--check"]);
        assert!(refused.code == Some(64) && refused.err.contains("128 KiB"), "{refused:?}");
    }

    job(&format!("command = ['true', '{}']\nenv.A = '{}'", text(131_071), text(130_950)));
    let _cron = start(&sandbox, &[]);
    assert_eq!(trigger(&sandbox, "a"), 0);
}

#[test]
fn a_check_prints_the_next_runs_or_every_error_with_its_line() {
    let sandbox = CliSandbox::new();
    let check = |text| {
        write(&sandbox, text);
        sandbox.run(&["cron", "jobs.toml", "--check", "--json"])
    };

    let valid = check("[jobs.a]\ncron = '0 3 * * *'\ntz = 'Asia/Tokyo'\ncommand = ['no-such-backup']");
    assert_eq!(valid.json()["jobs"][0]["next_ms"].as_u64().unwrap() % 86_400_000, 18 * 3_600_000);
    assert!(valid.err.contains("no-such-backup") && !sandbox.path("simba.db").exists(), "{valid:?}");

    let invalid = check(
        "url = 'x'\n[jobs.a]\ncomand = 'x'\nmax_run = 5\ncron = '61 * * * *'\n[jobs.b]\nevery = '1m'\n[jobs.c.d]\ncommand = 'x'\n\
         [jobs.e]\nuser = 'nobody'\nkeep_url = true\ncommand = [1]",
    );
    let faults = [
        (1, "outside"),
        (3, "did you mean \"command\"?"),
        (4, "unit"),
        (5, "61"),
        (6, "no command"),
        (8, "[jobs.\"c.d\"]"),
        (12, "password"),
        (13, "array of strings"),
    ];
    assert_eq!((invalid.code, invalid.err.lines().count()), (Some(64), faults.len()), "{invalid:?}");
    for (text, (line, part)) in invalid.err.lines().zip(faults) {
        assert!(text.contains(&format!("jobs.toml:{line}: ")) && text.contains(part), "{text}");
    }

    let doubtful = check(
        "[defaults]\ntz = 'Asia/Tokyo'\n[jobs.a]\nevery = '12h'\nat = '3h'\ncommand = 'x'\nenv.PATH = '$PATH:/x'",
    );
    assert!(
        doubtful.err.contains(":5: an offset is in UTC") && doubtful.err.contains(":7: \"env\""),
        "{doubtful:?}"
    );
    assert!(check("").err.contains("there are no jobs"));
    assert!(check("0 3 * * * backup").err.contains("--import"));
}

// Guarantee: a reload interrupts no run, and an invalid file changes nothing.
#[test]
fn a_reload_that_changes_only_the_alerts_keeps_the_retries() {
    let sandbox = CliSandbox::new();
    let job = "[jobs.a]\nafter = '1h'\ninitial_delay = '1s'\nretries = 1\nretry_delay = '1s'\n\
               on_failure = 'echo $SIMBA_ATTEMPT >>attempts'\n\
               command = 'touch began; until [ -e go ]; do sleep 0.05; done; false'\n";
    write(&sandbox, job);
    let cron = start(&sandbox, &[]);
    sandbox.until_there("began");

    write(&sandbox, &format!("{job}remind_after = '24h'\nlatest_only = true\nstore_alerts = false"));
    cron.signal(Signal::HUP);
    cron.until_it_says("1 changed");

    fs::write(sandbox.path("go"), "").unwrap();
    until_in(&sandbox, "attempts", "\n");
    assert!(sandbox.read("attempts").starts_with("2\n"), "{}", cron.err());
}

#[test]
fn a_retry_runs_the_corrected_job_unless_a_reload_has_changed_its_rules() {
    let cases =
        [("", "right\nsucceeded\n"), ("spread = '1s'", "right\nsucceeded\n"), ("lock = 'db'", "failed\n")];
    side_by_side(cases, |(edit, expected)| {
        let sandbox = CliSandbox::new();
        let job = "[jobs.a]\nafter = '1h'\ninitial_delay = '1s'\nretries = 1\nretry_delay = '1s'\n\
                   on_success = 'echo $SIMBA_OUTCOME >>seen'\non_failure = 'echo $SIMBA_OUTCOME >>seen'\n\
                   command = 'echo $BANK >>seen; until [ -e go ]; do sleep 0.05; done; [ $BANK = right ]'\n";
        write(&sandbox, &format!("{job}env.BANK = 'wrong'"));
        let cron = start(&sandbox, &[]);
        until_in(&sandbox, "seen", "wrong\n");

        write(&sandbox, &format!("{job}env.BANK = 'right'\n{edit}"));
        cron.signal(Signal::HUP);
        cron.until_it_says("1 changed");

        fs::write(sandbox.path("go"), "").unwrap();
        until_in(&sandbox, "seen", "ed\n");
        assert_eq!(sandbox.read("seen"), format!("wrong\n{expected}"), "{}", cron.err());
    });
}

#[test]
fn a_reload_lets_runs_finish_and_keeps_unchanged_leases() {
    let sandbox = CliSandbox::new();
    write(&sandbox, &format!("{SLOW}{QUICK}[jobs.gone]\nevery = '1h'\ncommand = 'true'"));
    let cron = start(&sandbox, &[]);
    let reload = |text: &str, answer| {
        write(&sandbox, text);
        cron.signal(Signal::HUP);
        cron.until_it_says(answer);
    };

    sandbox.until_there("began");
    until_in(&sandbox, "quick", "\n");
    let token = || sandbox.run(&["who", "quick", "--field", "token"]).out;
    let before = token();

    reload(&format!("{QUICK}evry = 1"), "keeping the current jobs");
    reload(
        &format!("{QUICK}{}", SLOW.replace("old", "interim")),
        "0 added, 1 changed, 1 removed, 1 unchanged",
    );
    let added = "[jobs.added]\nevery = '200ms'\ncommand = ['touch', 'a b']";
    reload(&format!("{QUICK}{}{added}", SLOW.replace("old", "new")), "1 added, 1 changed");
    assert_eq!(cron.err().matches("the change of \"slow\" takes effect after the run").count(), 2);
    sandbox.until_there("a b");

    fs::write(sandbox.path("go"), "").unwrap();
    until_in(&sandbox, "slow", "new\n");
    assert!(sandbox.read("slow").starts_with("old\nnew\n"), "{}", cron.err());
    assert_eq!((token(), sandbox.run(&["who", "gone"]).code), (before, Some(1)));
    let log = cron.end().err;
    assert!(
        log.contains("simba retire gone")
            && log.contains("only `simba jobs --check` and the Prometheus rules"),
        "{log}"
    );
}

#[test]
fn no_time_of_the_old_schedule_runs_or_is_owed_after_a_reload_during_a_run() {
    let sandbox = CliSandbox::new();
    let rest = "missed = 'last=1000'\ncommand = 'echo ${SIMBA_RUN_ID#*@} >>runs; until [ -e go ]; do sleep 0.05; done'";
    write(&sandbox, &format!("[jobs.a]\nevery = '200ms'\n{rest}"));
    let cron = start(&sandbox, &[]);
    until_in(&sandbox, "runs", "\n");

    write(&sandbox, &format!("[jobs.a]\ncron = '0 3 29 2 *'\n{rest}"));
    cron.signal(Signal::HUP);
    cron.until_it_says("takes effect after the run in progress");
    let now = || u64::try_from(UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
    let reloaded = now();

    until("more times of the old schedule", || (now() > reloaded + 1_000).then_some(()));
    fs::write(sandbox.path("go"), "").unwrap();
    until("the new schedule", || sandbox.run(&["jobs"]).out.contains("0 3 29 2 *").then_some(()));
    until("the earlier times", || sandbox.run(&["jobs", "--check"]).code.filter(|code| *code == 0));
    cron.end();

    let list = sandbox.run(&["history", "a", "--owed", "--json"]).json();
    let owed = list["owed"].as_array().unwrap().iter().map(|time| time["scheduled_ms"].as_u64().unwrap());
    let runs = sandbox.read("runs");
    let latest = runs.lines().map(|time| time.parse().unwrap()).chain(owed).max();
    assert!(latest <= Some(reloaded), "reloaded at {reloaded}; ran {runs}; {list}");
}

#[test]
fn a_reload_that_turns_a_lock_into_a_job_keeps_the_current_jobs() {
    let sandbox = CliSandbox::new();
    write(&sandbox, &format!("{SLOW}lock = 'quick'"));
    let cron = start(&sandbox, &[]);
    sandbox.until_there("began");

    write(&sandbox, &format!("{SLOW}{QUICK}"));
    cron.signal(Signal::HUP);
    cron.until_it_says("between a job and a lock");

    fs::write(sandbox.path("go"), "").unwrap();
    until_in(&sandbox, "slow", "old\nold\n");
    assert_eq!(cron.end().code, Some(143));
}

#[test]
fn a_changed_job_keeps_its_lease_and_the_views_name_a_host_with_the_old_file() {
    let sandbox = CliSandbox::new();
    write(&sandbox, QUICK);
    let leader = start(&sandbox, &["--node=new"]);
    until_in(&sandbox, "quick", "new 1\n");
    let standby = start(&sandbox, &["--node=old"]);
    standby.until_it_says("standing by");

    write(&sandbox, &QUICK.replace("echo", "echo fixed"));
    leader.signal(Signal::HUP);
    until_in(&sandbox, "quick", "fixed new 1\n");
    until("the difference", || sandbox.run(&["jobs"]).out.contains("differently on old").then_some(()));
}

#[test]
fn a_run_that_waits_for_its_retry_is_reported_when_its_job_is_removed_or_stopped() {
    side_by_side([Signal::HUP, Signal::TERM], |signal| {
        let sandbox = CliSandbox::new();
        let job = "[jobs.a]\ncron = '@yearly'\ncommand = 'echo disk full; false'\nretries = 5\nretry_delay = '10m'\n\
                   on_failure = 'echo $SIMBA_OUTCOME $(cat) >>told'";
        write(&sandbox, job);
        let cron = start(&sandbox, &["--grace=0s"]);
        until("the run", || (sandbox.run(&["trigger", "a"]).code == Some(0)).then_some(()));
        cron.until_it_says("retry 1 of 5");

        write(&sandbox, "[jobs]");
        cron.signal(signal);
        until_in(&sandbox, "told", "failed disk full\n");
    });
}

#[test]
fn an_edit_of_the_hooks_keeps_a_pending_retry() {
    let sandbox = CliSandbox::new();
    let job = "[jobs.a]\ncron = '@yearly'\ncommand = '[ -e go ] && echo done >>ran'\nretries = 1000\nretry_delay = '300ms'\n";
    write(&sandbox, job);
    let cron = start(&sandbox, &[]);
    until("the run", || (sandbox.run(&["trigger", "a"]).code == Some(0)).then_some(()));
    cron.until_it_says("retry 1 of 1000");

    write(&sandbox, &format!("{job}on_success = 'echo new >>told'"));
    cron.signal(Signal::HUP);
    cron.until_it_says("1 changed");
    fs::write(sandbox.path("go"), "").unwrap();
    until_in(&sandbox, "ran", "done\n");

    assert_eq!(trigger(&sandbox, "a"), 0);
    until_in(&sandbox, "told", "new\n");
}

#[test]
fn background_work_finishes_or_shows_in_the_history() {
    let sandbox = CliSandbox::new();
    let jobs = "[defaults]\ncron = '@yearly'\n[jobs.cut]\ncommand = 'sleep 600 &'\nwait_for_children = false\n\
                [jobs.whole]\ncommand = '(sleep 1; touch delivered) &'";
    write(&sandbox, jobs);
    let cron = start(&sandbox, &[]);

    assert_eq!(trigger(&sandbox, "whole"), 0);
    assert!(sandbox.path("delivered").exists());

    assert_eq!(trigger(&sandbox, "cut"), 0);
    assert!(cron.end().err.contains("set wait_for_children"));
    assert!(sandbox.run(&["history", "cut"]).out.contains("terminated its background processes"));
}

#[test]
fn a_file_with_a_lock_with_and_without_slots_is_refused() {
    let sandbox = CliSandbox::new();
    for (one, other, code) in [("", "slots = 2", 64), ("slots = 2", "slots = 2", 0), ("", "", 0)] {
        write(&sandbox, &format!("[defaults]\nlock = 'ledger'\n{SLOW}{one}\n{QUICK}{other}"));
        let check = sandbox.run(&["cron", "jobs.toml", "--check"]);
        assert_eq!((check.code, check.err.contains("do not exclude")), (Some(code), code != 0), "{check:?}");
    }
}

#[test]
fn no_command_starts_while_its_name_is_held_with_and_without_slots() {
    const REFUSAL: &str = "held both with and without slots";

    side_by_side([("", " --slots=1"), (" --slots=2", "")], |(first, second)| {
        let sandbox = CliSandbox::new();
        let start = |line: String, work| {
            sandbox.spawn(&Vec::from_iter(line.split(' ').chain([LONG_LEASE, LONG_CALL_TIMEOUT, "-c", work])))
        };
        let holder = start(format!("run ledger{first}"), "touch held; exec sleep 600");
        sandbox.until_there("held");

        let run = start(format!("run ledger --busy-ok{second}"), "touch ran").wait();
        assert!(run.code == Some(78) && run.err.contains(REFUSAL), "{run:?}");
        for service in ["lead ledger", "every job --every=1s --lock=ledger"] {
            let service = start(format!("{service}{second}"), "touch ran");
            service.until_it_says(REFUSAL);
            service.end();
        }
        assert!(!sandbox.path("ran").exists());
        assert!(sandbox.run(&["history", "job"]).out.contains("failed"));

        holder.end();
        assert_eq!(start(format!("run ledger{second}"), "true").wait().code, Some(0));
    });
}

#[test]
fn the_file_sets_the_lease_unless_a_flag_does() {
    let sandbox = CliSandbox::new();
    let check = |head: &str, flags: &[&str]| {
        write(&sandbox, &format!("{head}\n{QUICK}kill_after = '1h'"));
        sandbox.run(&[&["cron", "jobs.toml", "--check"], flags].concat()).err
    };

    for (head, flags, said) in [
        ("lease = '2m'", &[][..], "duration 2m and renew interval 5s"),
        ("lease = '2m'\nrenew = '9s'", &["--renew=2s"], "duration 2m and renew interval 2s"),
        ("lease = '2m'\nrenew = '9s'", &["--lease=3s"], "duration 3s and renew interval 1s"),
        ("lease = '10s'\nrenew = '9s'", &[], "jobs.toml:2: cannot use lease"),
        ("[defaults]\nlease = '2m'", &[], "above the first table"),
    ] {
        let err = check(head, flags);
        assert!(err.contains(said), "{said} in {err}");
    }

    write(
        &sandbox,
        "lease = '10m'\nrenew = '1s'\n[jobs.a]\ncron = '@yearly'\ncommand = '$PROGRAM check --min 5m'",
    );
    let _cron =
        Running::of(sandbox.simba(&["cron", "jobs.toml"]).env("PROGRAM", env!("CARGO_BIN_EXE_simba")));
    assert_eq!(trigger(&sandbox, "a"), 0);
}

#[test]
fn a_lock_or_a_limit_keeps_jobs_apart() {
    let jobs = "every = '500ms'\ncommand = 'mkdir busy || touch overlap; sleep 0.2; rmdir busy; echo run >>$SIMBA_JOB'\n[jobs.a]\n[jobs.b]";
    side_by_side(["max_running = 1\n[defaults]", "[defaults]\nlock = 'db'"], |head| {
        let sandbox = CliSandbox::new();
        write(&sandbox, &format!("{head}\n{jobs}"));
        let cron = start(&sandbox, &[]);

        until_in(&sandbox, "a", "run\nrun\n");
        until_in(&sandbox, "b", "run\nrun\n");
        cron.end();
        assert!(!sandbox.path("overlap").exists(), "{head}");

        write(&sandbox, &format!("{head}\n{jobs}\nlock = 'a'"));
        assert_eq!(sandbox.run(&["cron", "jobs.toml", "--check"]).code, Some(64));
    });
}

#[test]
fn a_command_stops_when_its_run_is_cancelled_or_its_lock_is_lost() {
    side_by_side(["cancelled", "interrupted"], |outcome| {
        let sandbox = CliSandbox::new();
        write(
            &sandbox,
            "[jobs.a]\ncron = '@yearly'\nlock = 'db'\ncommand = 'trap \"exit 0\" TERM; touch began; sleep 600'",
        );
        let _cron = start(&sandbox, &[]);
        until("the run", || (sandbox.run(&["trigger", "a"]).code == Some(0)).then_some(()));
        sandbox.until_there("began");

        if outcome == "cancelled" {
            assert_eq!(sandbox.run(&["cancel", "a"]).code, Some(0));
        } else {
            sandbox.force_release("db");
        }
        until(outcome, || sandbox.run(&["history", "a"]).out.contains(outcome).then_some(()));
        until("the command's exit", || sandbox.processes_of("a").is_empty().then_some(()));
    });
}

#[test]
fn systemd_learns_who_leads_and_which_lines_are_warnings() {
    let sandbox = CliSandbox::new();
    write(&sandbox, &format!("{QUICK}[jobs.a]\nevery = '1s'\ncommand = 'false'"));
    let socket = UnixDatagram::bind(sandbox.path("notify")).unwrap();
    socket.set_nonblocking(true).unwrap();
    let until_status = |part: &str| {
        let mut bytes = [0; 200];
        until(part, || {
            socket.recv(&mut bytes).ok().filter(|_| String::from_utf8_lossy(&bytes).contains(part))
        });
    };

    let line = "exec 2>journal; JOURNAL_STREAM=$(stat -c %d:%i journal) NOTIFY_SOCKET=notify exec \"$0\" cron jobs.toml";
    let _cron = Running::of(like(&sandbox.simba(&[]), "sh").args(["-c", line, env!("CARGO_BIN_EXE_simba")]));
    until_status("STATUS=leading");
    until_in(&sandbox, "journal", "\n<4>simba: the run of \"a\"");

    sandbox.run(&["drain", "--for=10m"]);
    until_status("STATUS=drained");
}

#[cfg(feature = "server-tests")]
#[test]
fn as_root_another_user_can_check_a_file_without_reading_the_password() {
    let sandbox = CliSandbox::new();
    write(&sandbox, QUICK);
    fs::write(sandbox.path("secret"), "").unwrap();
    chmod(&sandbox, "secret", 0o600);
    let simba = sandbox.copy_of_simba();

    for variable in ["SIMBA_CONFIG", "SIMBA_URL_FILE"] {
        let mut check = like(&sandbox.simba_without_url(&[]), &simba);
        check.args(["cron", "jobs.toml", "--check"]).env(variable, "secret");
        let ran = Running::of(std::os::unix::process::CommandExt::uid(&mut check, 65_534)).wait();
        assert_eq!(ran.code, Some(0), "{ran:?}");
    }
}

#[test]
fn a_jobs_file_may_be_larger_than_a_settings_file() {
    let sandbox = CliSandbox::new();
    let check = |mebibytes: usize| {
        write(&sandbox, &format!("#{}\n{QUICK}", "x".repeat(mebibytes << 20)));
        sandbox.run(&["cron", "jobs.toml", "--check"])
    };

    assert_eq!(check(2).code, Some(0));
    assert!(check(16).err.contains("larger than 16 MiB"));
}

#[test]
fn a_stop_moves_idle_jobs_at_once_and_lets_running_ones_finish() {
    side_by_side([("--grace=10m", "old\n"), ("--grace=100ms", "")], |(grace, written)| {
        let sandbox = CliSandbox::new();
        write(&sandbox, &format!("{SLOW}{QUICK}"));
        let cron = start(&sandbox, &[grace]);
        sandbox.until_there("began");
        sandbox.until_there("quick");
        let other =
            sandbox.spawn(&["every", "quick", "--every=500ms", LONG_LEASE, OFTEN, "-c", "touch moved"]);
        cron.signal(Signal::TERM);
        sandbox.until_there("moved");
        if !written.is_empty() {
            fs::write(sandbox.path("go"), "").unwrap();
        }
        assert_eq!((cron.wait().code, &*sandbox.read("slow")), (Some(143), written));
        other.end();
    });
}

#[test]
fn operators_steer_each_job_by_its_name() {
    let sandbox = CliSandbox::new();
    write(&sandbox, "[defaults]\ncron = '@yearly'\ncommand = 'exit 7'\n[jobs.a]\n[jobs.b]");
    let cron = start(&sandbox, &[]);
    sandbox.until_held("a");
    until("the manual run", || (sandbox.run(&["trigger", "b", "--wait"]).code == Some(7)).then_some(()));
    assert_eq!(sandbox.run(&["step-down", "a", "--cooldown=10m"]).code, Some(0));
    let state = |name| sandbox.run(&["health", name, "--json"]).json()["processes"][0]["state"].clone();
    assert_eq!([state("a"), state("b")], ["standing-by", "leading"]);
    assert_eq!(sandbox.run(&["drain", "--for=10m"]).code, Some(0));
    assert_eq!(state("b"), "standing-by");
    cron.end();
}

#[test]
fn a_job_that_hangs_floods_or_cannot_start_leaves_the_others_alone() {
    let sandbox = CliSandbox::new();
    let bad = "[defaults]\nevery = '1s'\non_failure = 'echo $SIMBA_JOB $SIMBA_OUTCOME $SIMBA_ERROR >>$HOME/told'\n\
               [jobs.flood]\ncommand = ['yes']\nmax_run = '1s'\n[jobs.missing]\ncommand = ['no-such-backup']\n\
               [jobs.lost]\ncommand = 'true'\ndirectory = 'nowhere'\n\
               [jobs.hook]\ncommand = 'echo run >>runs'\non_success = 'sleep 600'\nhook_timeout = '10m'\n";
    write(&sandbox, &format!("{bad}{SLOW}"));
    let cron = Running::unread(&mut sandbox.simba(&["cron", "jobs.toml", LONG_LEASE, OFTEN]));
    for part in ["flood timed", "increase max_run", "missing failed cannot run", "lost failed cannot run"] {
        until_in(&sandbox, "told", part);
    }
    until_in(&sandbox, "runs", "run\nrun\nrun\n");
    drop(cron);
    until("the end of all commands and hooks", || sandbox.processes_with(&[]).is_empty().then_some(()));
}

/// Starts a job with this setting, whose hook lists its directory and says whether its user is not root.
fn start_failing_job(sandbox: &CliSandbox, setting: &str) -> Running {
    let hook = "echo \"files: $(ls -A).\" $(test $(id -u) = 0 || echo plain) >&2";
    write(sandbox, &format!("[jobs.a]\nevery = '1s'\ncommand = 'true'\non_failure = '{hook}'\n{setting}"));
    start(sandbox, &[])
}

#[test]
fn a_missing_directory_is_reported_from_an_empty_one() {
    let sandbox = CliSandbox::new();
    let cron = start_failing_job(&sandbox, "directory = 'nowhere'");
    cron.until_it_says("[a on_failure] files: .");
    cron.end();
}

/// Anybody else is refused at the start, because only root can switch users.
#[cfg(feature = "server-tests")]
#[test]
fn as_root_a_missing_user_is_reported_without_privileges_from_an_empty_directory() {
    let sandbox = CliSandbox::new();
    let cron = start_failing_job(&sandbox, "user = 'no-such-user'");
    cron.until_it_says("[a on_failure] files: . plain");
    cron.end();
}

// Guarantee: the jobs of a paused process stop before another one leads, and that one reports them.
#[test]
fn the_next_leader_reports_the_run_of_a_paused_process() {
    let sandbox = CliSandbox::new();
    let hook = "on_failure = 'echo $SIMBA_OUTCOME $SIMBA_NODE >>told'";
    write(&sandbox, &format!("{SLOW}{hook}"));
    let first = sandbox.spawn(&["cron", "jobs.toml", SHORT_LEASE, "--node=first"]);
    sandbox.until_there("began");
    // A process that is paused within a write would keep the SQLite file locked.
    until("a pause between two writes", || {
        first.signal(Signal::CONT);
        sandbox.until_held("slow");
        first.freeze();
        (sandbox.run(&["run", "probe", "--", "true"]).code == Some(0)).then_some(())
    });
    let second = start(&sandbox, &["--node=second", "--grace=0s"]);
    until_in(&sandbox, "told", "interrupted second");
    assert_eq!(sandbox.processes_with(&["SIMBA_NODE=first".to_owned()]), [0; 0]);
    second.end();
}

#[test]
fn hooks_follow_the_last_attempt_and_get_its_output() {
    let command = "echo $SIMBA_RUN_ID $SIMBA_TOKEN >>ids; echo \"\\$(touch expanded) $SIMBA_RETRY\"; [ -e go ] || exit 3";
    // Like `mail`, it leaves its work to a child.
    let failure = "text=$(cat); (sleep 0.5; echo $SIMBA_JOB $SIMBA_OUTCOME $SIMBA_EXIT_CODE $SIMBA_ATTEMPT $text >>told) &";
    let success = "echo $SIMBA_OUTCOME $SIMBA_EXIT_CODE >>told; sleep 600";
    let keys = [
        ("cron", "@yearly"),
        ("retries", "2"),
        ("retry_delay", "10ms"),
        ("hook_timeout", "4s"),
        ("on_failure", failure),
        ("on_success", success),
    ];

    side_by_side([false, true], |from_file| {
        let sandbox = CliSandbox::new();
        let service = if from_file {
            let keys = keys.map(|(key, value)| format!("{key} = '{value}'\n")).concat();
            write(&sandbox, &format!("[jobs.a]\n{keys}command = '{command}'"));
            start(&sandbox, &[])
        } else {
            let flags = keys.map(|(key, value)| format!("--{}={value}", key.replace('_', "-")));
            Running::of(sandbox.simba(&["every", "a", LONG_LEASE, OFTEN, "-c", command]).args(flags))
        };

        let trigger = || sandbox.run(&["trigger", "a", "--wait"]).code;
        until("the failed run", || (trigger() == Some(3)).then_some(()));
        let ids = sandbox.read("ids");
        assert_eq!(ids, ids.split_inclusive('\n').next().unwrap().repeat(3));

        fs::write(sandbox.path("go"), "").unwrap();
        assert_eq!(trigger(), Some(0));
        service.until_it_says("on_success hook of \"a\" ran longer than the hook timeout");
        assert_eq!(sandbox.read("told"), "a failed 3 3 $(touch expanded) 2\nsucceeded 0\n");
        service.end();
    });
}

#[test]
fn the_unit_starts_and_reloads_and_jobs_keep_its_file_limit() {
    let sandbox = CliSandbox::new();
    let unit = fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../packaging/systemd/simba-cron.service"
    ))
    .unwrap();
    let unit = unit.replace("/usr/bin/simba", env!("CARGO_BIN_EXE_simba")).replace("/etc/simba-jobs", "jobs");
    let lines = |key| unit.lines().filter_map(|line| line.strip_prefix(key)).collect::<Vec<_>>().join(" && ");
    let shell = |line: String| Running::of(like(&sandbox.simba(&[]), "sh").arg("-c").arg(line));

    write(&sandbox, "[jobs]");
    let cron = shell(format!("ulimit -Sn 64; exec nohup {} --grace=0s", lines("ExecStart=")));
    cron.until_it_says("standing by for 0 jobs");

    let jobs: String = (0..12).map(|n| format!("[jobs.j{n}]\n")).collect();
    write(&sandbox, &format!("[defaults]\nevery = '1s'\ncommand = 'ulimit -Sn >>limits; sleep 600'\n{jobs}"));
    assert_eq!(
        shell(lines("ExecReload=").replace("${MAINPID}", &cron.pid().to_string())).wait().code,
        Some(0)
    );
    until_in(&sandbox, "limits", &"64\n".repeat(12));
    assert_eq!(cron.end().code, Some(143));
}

#[cfg(all(feature = "server-tests", not(simba_portable)))]
#[test]
fn as_root_a_job_and_its_hook_get_their_user_and_no_secret() {
    let sandbox = CliSandbox::new();
    let report = "id >/dev/stdout; env; cat /dev/stdin >/dev/null";
    let simba = sandbox.copy_of_simba();
    write(
        &sandbox,
        &format!(
            "[jobs.a]\nevery = '1s'\nuser = 'nobody'\ncommand = '{report} && {simba:?} check'\non_success = '{report} && echo done >&2'"
        ),
    );
    let secrets =
        ["PGPASSWORD", "AWS_SECRET_ACCESS_KEY", "SIMBA_LISTEN__PASSWORD"].map(|name| (name, "classified"));
    let cron = Running::of(sandbox.simba(&["cron", "jobs.toml", LONG_LEASE]).envs(secrets));
    cron.until_it_says("[a on_success] done");
    let out = cron.end().out;
    let id = Running::of(like(&sandbox.simba(&[]), "id").arg("nobody")).wait().out;
    for part in [&format!("[a] {id}"), &format!("[a on_success] {id}"), "[a] LOGNAME=nobody\n", "[a] HOME=/"]
    {
        assert!(out.contains(part), "{part} in {out}");
    }
    assert!(!out.contains("classified") && !out.contains("simba.db"), "{out}");

    write(&sandbox, "[jobs.a]\nevery = '1s'\nuser = 'root'\ncommand = 'true'");
    let mut unprivileged = like(&sandbox.simba(&[]), &simba);
    let ran = Running::of(std::os::unix::process::CommandExt::uid(
        unprivileged.args(["cron", "jobs.toml"]),
        65_534,
    ))
    .wait();
    assert!(ran.code == Some(77) && ran.err.contains("only root"), "{ran:?}");
}

#[cfg(all(feature = "server-tests", not(simba_portable)))]
#[test]
fn as_root_only_a_job_without_a_user_inherits_descriptors() {
    let sandbox = CliSandbox::new();
    let probe = "if test -h /proc/self/fd/7; then echo open; else echo closed; fi >&2";
    let defaults = format!("[defaults]\nevery = '1s'\ncommand = '{probe}'\non_success = '{probe}'");
    write(&sandbox, &format!("{defaults}\n[jobs.a]\nuser = 'nobody'\n[jobs.b]"));

    let line = format!("exec {} cron jobs.toml {LONG_LEASE} 7<jobs.toml", env!("CARGO_BIN_EXE_simba"));
    let cron = Running::of(like(&sandbox.simba(&[]), "sh").args(["-c", &line]));
    for line in ["[a] closed", "[a on_success] closed", "[b] open"] {
        cron.until_it_says(line);
    }
    cron.end();
}

#[cfg(feature = "server-tests")]
#[test]
fn as_root_a_file_that_another_user_can_change_is_refused() {
    for (name, mode, owner) in [("jobs.toml", 0o664, 0), ("jobs.toml", 0o644, 65_534), ("", 0o777, 0)] {
        let sandbox = CliSandbox::new();
        write(&sandbox, QUICK);
        chmod(&sandbox, name, mode);
        std::os::unix::fs::chown(sandbox.path(name), Some(owner), None).unwrap();
        let ran = start(&sandbox, &[]).wait();
        assert!(ran.code == Some(64) && ran.err.contains("another user can write"), "{ran:?}");
    }
}

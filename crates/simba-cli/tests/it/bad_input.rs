//! Bad input: a clear error, the right exit code, nothing lost, no panic.

use std::{fs, os::unix::fs::PermissionsExt};

use crate::sandbox::{CliSandbox, Ran, Running};

fn refused(ran: &Ran, code: i32, part: &str) {
    assert_eq!(ran.code, Some(code), "{ran:?}");
    assert!(ran.err.contains(part), "{part:?} in {ran:?}");
    assert!(!ran.err.contains("panicked") && !ran.err.contains("RUST_BACKTRACE"), "{ran:?}");
}

#[test]
fn names() {
    let sandbox = CliSandbox::new();
    let long = "x".repeat(129);
    // What means something to a store is refused for all of them alike.
    for name in [
        "", ".", "..", "a/b", "é", "a\nb", " a", "a b", &long, "a'; drop", "a\"b", "a{b}", "$(id)", "*",
        "a\\b",
    ] {
        refused(&sandbox.run(&["run", name, "--", "true"]), 64, "use 1 to 128 characters");
    }
    for verb in [&["lead", "a b", "--", "true"][..], &["who", "a b"]] {
        refused(&sandbox.run(verb), 64, "use 1 to 128 characters");
    }
    assert_eq!(sandbox.run(&["run", &"x".repeat(128), "--", "true"]).code, Some(0));
    refused(&sandbox.run(&["run", "job", "--namespace", "a/b", "--", "true"]), 64, "cannot be a namespace");
    refused(&sandbox.run(&["run", "job", "--node", "a'; drop", "--", "true"]), 64, "cannot be a node label");
}

// Guarantee: All errors in flags, environment variables and files are reported at once, with what is allowed.
#[test]
fn durations_and_timing() {
    let sandbox = CliSandbox::new();
    let run = |flags: &[&str]| sandbox.run(&[&["run", "job"], flags, &["--", "true"]].concat());

    for (text, part) in [
        ("0s", "from 1ms to 365 days"),
        ("=-3s", "it is negative"),
        ("1us", "from 1ms to 365 days"),
        ("5", "the unit is missing"),
        ("99999999999999999999s", "it has an unknown format, or is too long"),
        ("400d", "365 days"),
        ("10000h", "from 1ms to 365 days"),
        ("NaN", "is not a duration"),
        ("", "it is empty"),
    ] {
        let flag = if let Some(value) = text.strip_prefix('=') {
            format!("--lease={value}")
        } else {
            format!("--lease={text}")
        };
        refused(&run(&[&flag]), 64, part);
    }
    for drift in ["0.5", "NaN", "-0.1", "1", "inf", "0,1"] {
        refused(&run(&[&format!("--drift={drift}")]), 64, "from 0 to below 0.5");
    }

    refused(&run(&["--lease", "5s", "--renew", "4s"]), 78, "2 x 4s > 5s");
    refused(&run(&["--lease", "1s", "--margin", "700ms"]), 78, "must be longer than a renew interval");
    refused(&run(&["--lease", "2s", "--kill-after", "1900ms"]), 78, "--kill-after");

    refused(&run(&["--wait", "5"]), 64, "the unit is missing");
    refused(&run(&["--max-run", "x"]), 64, "is not a duration");
    refused(&run(&["--max-run", "1,500ms"]), 64, "write 1500ms or 1.5ms");
    refused(&run(&["--stop-signal", "SEGV"]), 64, "use one of");
    refused(&sandbox.run(&["run", "job"]), 64, "no command to run");
    refused(&sandbox.run(&["watch", "--every", "1ms"]), 64, "at least 10ms");
}

#[test]
fn a_mistake_of_a_beginner_gets_a_remedy() {
    let sandbox = CliSandbox::new();
    refused(&sandbox.run(&["run", "nightly"]), 64, "simba trigger nightly");

    assert_eq!(sandbox.run(&["run", "mailer", "--", "true"]).code, Some(0));
    refused(&sandbox.run(&["pause", "mailer"]), 64, "`simba step-down mailer` hands it over");

    for (file, remedy) in [
        ("[[jobs]]\nname = 'a'", "[jobs.NAME], in single brackets"),
        ("[[jobs.a]]\ncommand = 'true'", "[jobs.NAME], in single brackets"),
        ("[jobs.a]\nretry = '5m'", "did you mean \"retries\"?"),
        ("[jobs.a]\ndisabled = true", "enabled = false switches the job off"),
    ] {
        fs::write(sandbox.path("jobs.toml"), file).expect("a file");
        refused(&sandbox.run(&["cron", "jobs.toml", "--check"]), 64, remedy);
    }

    fs::write(sandbox.path("simba.toml"), "password = 'secret'").expect("a file");
    refused(&sandbox.run(&["config", "check", "--config=simba.toml"]), 64, "the password of the web UI");
}

#[test]
fn urls() {
    let sandbox = CliSandbox::new();
    for url in [
        "cassandra://app:s3cret@db/app",
        "postgres://app:s3cret@db:99999/app",
        "redis://app:s3cret@cache/one/two",
        "nonsense",
        "",
        "http://x",
        "sqlite:",
        "sqlite::memory:",
        "sqlite:a?mode=ro",
    ] {
        let ran = sandbox.run(&["run", "job", "--url", url, "--", "true"]);
        assert_eq!(ran.code, Some(64), "{url}: {ran:?}");
        assert!(!ran.err.contains("s3cret"), "a password is never shown: {ran:?}");
    }

    let ran = sandbox.run(&["run", "job", "--url", "mongo://x", "--", "true"]);
    refused(&ran, 64, "\"mongo\" is not a known store type");

    let file = sandbox.path("url");
    fs::write(&file, "sqlite:other.db\n").expect("a file");
    let mut command = sandbox.simba_without_url(&["run", "job", "--url-file", "url", "--", "true"]);
    assert_eq!(Running::of(&mut command).wait().code, Some(0));
    assert!(sandbox.path("other.db").exists());

    refused(&sandbox.run(&["run", "job", "--url-file", "missing", "--", "true"]), 64, "cannot read");
    let both = sandbox.run(&["run", "job", "--url", "sqlite:a.db", "--url-file", "url", "--", "true"]);
    refused(&both, 64, "both --url and --url-file specify a store");
}

// Guarantee: A URL names one store, whatever copy and paste has added to it and wherever `simba` starts.
/// Secrets, editors and Windows add characters that nobody sees. With them a URL would name a second store.
#[test]
fn a_pasted_url_names_the_same_store_from_every_source() {
    let sandbox = CliSandbox::new();
    let url = format!("sqlite:{}", sandbox.path("simba.db").display());
    for pasted in [format!("\u{feff}{url}\r"), format!("\"{url}\"\t"), format!("{url}\u{200b}\u{a0}")] {
        fs::write(sandbox.path("url"), format!("{pasted}\n")).expect("a file");
        let escaped: String = pasted.chars().map(|c| format!("\\U{:08x}", u32::from(c))).collect();
        fs::write(sandbox.path("app.toml"), format!("url = \"{escaped}\"\n")).expect("a file");
        for args in [&["--url", &pasted][..], &["--url-file", "url"], &["--config", "app.toml"], &[]] {
            let mut command = sandbox.simba_without_url(&[&["config", "show"], args].concat());
            if args.is_empty() {
                command.env("SIMBA_URL", &pasted);
            }
            let ran = Running::of(&mut command).wait();
            let shown = ran.out.lines().next().and_then(|line| line.split_whitespace().nth(1));
            assert_eq!(shown, Some(&*url), "{pasted:?} {args:?}: {ran:?}");
        }
        let inside = sandbox.run(&["config", "show", "--url", &url.replace("simba.db", "sim\u{ad}ba.db")]);
        refused(&inside, 64, "the invisible character U+00AD");
    }
}

/// A shell and cron start in different directories.
#[test]
fn a_relative_path_in_a_settings_file_begins_at_that_file() {
    let sandbox = CliSandbox::new();
    for directory in ["settings", "a", "b"] {
        fs::create_dir(sandbox.path(directory)).expect("a directory");
    }
    fs::write(sandbox.path("settings/app.toml"), "url = \"sqlite:my%20app.db\"\n").expect("a file");
    fs::write(sandbox.path("settings/url"), "sqlite:my%20app.db\n").expect("a file");

    let from = |directory: &str, source: [&str; 2]| {
        let mut command = sandbox.simba_without_url(&["run", "job", "--", "true"]);
        command.current_dir(sandbox.path(directory)).env(source[0], source[1]);
        Running::of(&mut command).wait()
    };
    let sources = [["SIMBA_CONFIG", "../settings/app.toml"], ["SIMBA_URL_FILE", "../settings/url"]];

    for source in sources {
        assert_eq!((from("a", source).code, from("b", source).code), (Some(0), Some(0)));
    }
    assert!(sandbox.path("settings/my app.db").exists());
    assert_eq!(fs::read_dir(sandbox.path("a")).expect("a directory").count(), 0, "no second store");

    fs::write(sandbox.path("settings/app.toml"), "url = \"sqlite:~/simba.db\"\n").expect("a file");
    refused(&from("a", sources[0]), 64, "several users share this file");
}

#[test]
fn settings_from_files() {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("simba.toml"), "nodee = \"x\"\n[session]\nlease_duration = \"5\"\n")
        .expect("a file");
    let ran = sandbox.run(&["config", "show", "--config=simba.toml"]);
    refused(&ran, 64, "simba.toml:1: \"nodee\" is not a setting; did you mean \"node\"?");
    refused(&ran, 64, "simba.toml:3: \"5\" is not a duration");
    fs::write(sandbox.path("simba.toml"), "node = \n").expect("a file");
    refused(&sandbox.run(&["config", "show", "--config=simba.toml"]), 64, "is not valid TOML");
    refused(&sandbox.run(&["config", "show", "--config", "missing.toml"]), 64, "cannot read missing.toml");
}

#[test]
fn an_invisible_character_in_a_toml_file_is_named() {
    let sandbox = CliSandbox::new();
    for (line, said) in [
        ("node =\u{a0}'a'", "unusual space, U+00A0"),
        ("node\u{a0}= 'a'", "unusual space, U+00A0"),
        ("\u{a0}\u{a0}node = 'a'", "unusual space, U+00A0"),
        ("node = 'a'\u{202f}", "unusual space, U+202F"),
        ("\u{200b}node = 'a'", "invisible character U+200B"),
        ("node = a # b\u{a0}c", "quoted"),
    ] {
        fs::write(sandbox.path("a.toml"), format!("# a\u{a0}comment\n{line}\n")).expect("a file");
        for args in [["config", "check", "--config=a.toml"], ["cron", "a.toml", "--check"]] {
            let ran = sandbox.run(&args);
            refused(&ran, 64, "a.toml:2 is not valid TOML");
            refused(&ran, 64, said);
        }
    }
}

/// A log or a device in the place of the settings is refused at once, and a long value is not printed whole.
#[test]
fn settings_of_any_length() {
    let sandbox = CliSandbox::new();
    for flag in ["--config", "--url-file"] {
        let mut show = sandbox.simba_without_url(&["config", "show", flag, "/dev/zero"]);
        refused(&Running::of(&mut show).wait(), 64, "larger than 1 MiB");
    }
    let long = "x".repeat(500_000);
    fs::write(sandbox.path("simba.toml"), format!("node = \"{long}\"\n[jobs.a]\ncron = \"{long}\"\n"))
        .expect("a file");
    let ran = sandbox.run(&["config", "show", "--config=simba.toml", "--namespace", &long[..100_000]]);
    for part in ["simba.toml:1: the value has 500000 bytes", "simba.toml:3: ", "--namespace: the value has"] {
        refused(&ran, 64, part);
    }
    let name = sandbox.run(&["run", &long[..100_000], "--", "true"]);
    refused(&name, 64, "use 1 to 128 characters");
    assert!(ran.err.len() + name.err.len() < 5_000, "{} {}", ran.err.len(), name.err.len());
}

/// A service that is called simba has variables of its own.
#[test]
fn variables_of_other_programs() {
    let sandbox = CliSandbox::new();
    let with = |name: &str, value: &str| {
        Running::of(sandbox.simba(&["run", "job", "--", "true"]).env(name, value)).wait()
    };
    for (name, value) in [("SIMBA_HOME", "/opt/simba"), ("SIMBA_MODE", "prod"), ("SIMBA_JOB_ID", "7")] {
        let ran = with(name, value);
        assert_eq!((ran.code, ran.err.contains(name)), (Some(0), false), "{ran:?}");
    }
    refused(&with("SIMBA_LAESE", "30s"), 64, "did you mean SIMBA_SESSION__LEASE_DURATION?");
    refused(&with("SIMBA_LAESE", "30s"), 64, "env -u SIMBA_LAESE simba");
}

/// What only some verbs mind is found too; and a file that was named must be there.
#[test]
fn config_check_finds_what_a_run_would() {
    let sandbox = CliSandbox::new();
    refused(&sandbox.run(&["config", "check", "--lease", "200ms"]), 78, "use a longer --lease");
    let tight = ["config", "check", "--lease", "2s", "--renew", "1s", "--margin", "999ms", "--drift", "0"];
    refused(&sandbox.run(&tight), 78, "leaves 1ms for each renewal");
    for variable in ["SIMBA_LEASE", "SIMBA_LEASE_DURATION"] {
        let mut check = sandbox.simba(&["config", "check"]);
        let ran = Running::of(check.env(variable, "30s")).wait();
        refused(&ran, 64, "SIMBA_SESSION__LEASE_DURATION");
    }
    let url = "postgres://app@db/app?sslmode=verify-full&sslrootcert=/no/such.pem";
    assert_ne!(sandbox.run(&["config", "check", "--url", url]).code, Some(0));
    let mut misnamed = sandbox.simba_without_url(&["config", "check"]);
    let ran = Running::of(misnamed.env("SIMBA_CONFIG", "typo.toml")).wait();
    refused(&ran, 64, "cannot read typo.toml");
}

/// All that is wrong is told at once, each with its source; `config check` makes and connects nothing.
#[test]
fn all_errors_in_the_settings_are_reported_together() {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("simba.toml"), "margni = \"1s\"\n[session]\ndrift = 0.7\n[jobs.a]\nevry = \"5m\"\ncron = \"0 3 31 2 *\"\nenabled = \"yes\"\n")
        .expect("a file");

    let ask = |verb: &[&str]| {
        let mut command = sandbox.simba_without_url(verb);
        command.env("SIMBA_URL", "postgres://app:s3cret@db:99999/app").env("SIMBA_SESSION__MARGN", "1s");
        command
            .env("SIMBA_JOBS__A_EVERY", "5m")
            .env("SIMBA_CONFIG", "simba.toml")
            .env("SIMBA_NAMESPACE", "a/b");
        Running::of(&mut command).wait()
    };

    for verb in [&["config", "check", "--lease", "5"][..], &["run", "job", "--lease", "5", "--", "true"]] {
        let ran = ask(verb);
        for part in [
            "simba.toml:1: \"margni\" is not a setting; did you mean \"session.margin\"?",
            "simba.toml:3: ",
            "simba.toml:5: \"evry\" is not a job setting; did you mean \"every\"?",
            "simba.toml:6: ",
            "simba.toml:7: \"yes\" must be true or false",
            "SIMBA_NAMESPACE: \"a/b\" cannot be a namespace",
            "SIMBA_SESSION__MARGN is not a setting; did you mean SIMBA_SESSION__MARGIN?",
            "SIMBA_JOBS__A_EVERY: expected a job and a key",
            "SIMBA_URL: ",
            "--lease: \"5\" is not a duration",
        ] {
            refused(&ran, 64, part);
        }
        assert!(!ran.err.contains("s3cret"), "{ran:?}");
    }

    fs::remove_file(sandbox.path("simba.toml")).expect("a file");
    let checked = sandbox.run(&["config", "check"]);
    assert_eq!(
        (checked.code, checked.err.contains("the configuration is valid")),
        (Some(0), true),
        "{checked:?}"
    );
    assert!(!sandbox.path("simba.db").exists(), "nothing is made");
}

// Guarantee: With `--log-format json` each line on standard error is a JSON document.
/// For programs each line of standard error is a document, also when the command line itself is wrong.
#[test]
fn the_log_can_be_json() {
    let sandbox = CliSandbox::new();
    let holder = sandbox.spawn(&["run", "job", "--", "sleep", "60"]);
    sandbox.until_held("job");

    for (args, code) in [
        (&["run", "job", "--log-format", "json", "--", "true"][..], 75),
        (&["run", "free", "--log-format=json", "--", "sh", "-c", "exit 75"], 75),
        (&["run", "free", "--log-format=json", "--", "/no/such/program"], 127),
        (&["run", "job", "--log-format", "json", "--wat", "--", "true"], 64),
        (&["run", "job", "--log-format", "json", "--lease", "5", "--", "true"], 64),
    ] {
        let ran = sandbox.run(args);
        assert_eq!(ran.code, Some(code), "{ran:?}");
        let lines: Vec<serde_json::Value> =
            ran.err.lines().map(|line| serde_json::from_str(line).expect(line)).collect();
        assert!(!lines.is_empty() && lines.iter().all(|line| line["v"] == 1), "{ran:?}");

        // A command's own 75 and a busy lease are told apart.
        let outcomes: Vec<_> = lines.iter().filter_map(|line| line["outcome"].as_str()).collect();
        match args[1] {
            _ if code == 64 => assert_eq!(outcomes, [""; 0]),
            "job" => assert_eq!(outcomes, ["busy"]),
            _ => assert_eq!(outcomes, ["ran"]),
        }
        assert!(
            args[1] == "free" || lines.iter().any(|line| line["exit"] == code && line["level"] == "error")
        );
    }
    drop(holder);

    let asked = sandbox.run(&["evict", &"1".repeat(32), "--no-input"]);
    refused(&asked, 64, "add --yes");
}

/// A file that cannot be a store is left exactly as it is.
#[test]
fn files_that_cannot_be_a_store() {
    let sandbox = CliSandbox::new();
    let run = |path: &str| sandbox.run(&["run", "job", "--url", &format!("sqlite:{path}"), "--", "true"]);
    fs::create_dir(sandbox.path("directory")).expect("a directory");
    refused(&run("directory"), 69, "is a directory");
    refused(&run("no/such/directory/x.db"), 69, "does not exist; create it first");

    let garbage = b"this is no database, and it is somebody's work\n".repeat(200);
    fs::write(sandbox.path("garbage.db"), &garbage).expect("a file");
    refused(&run("garbage.db"), 69, "is not an SQLite database");
    assert_eq!(fs::read(sandbox.path("garbage.db")).expect("a file"), garbage, "byte for byte");

    // A real database, cut in the middle of its pages.
    assert_eq!(run("good.db").code, Some(0));
    let whole = fs::read(sandbox.path("good.db")).expect("a file");
    let mut broken = whole.clone();
    broken[100..].fill(0xa5);
    fs::write(sandbox.path("broken.db"), &broken).expect("a file");
    refused(&run("broken.db"), 69, "broken.db");
    assert_eq!(fs::read(sandbox.path("broken.db")).expect("a file"), broken, "byte for byte");
    fs::write(sandbox.path("empty.db"), b"").expect("a file");
    assert_eq!(run("empty.db").code, Some(0), "an empty file is a new database");
}

/// Rights, as a user that has to keep to them.
#[test]
fn files_without_permissions() {
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["run", "job", "--", "true"]).code, Some(0));

    if rustix::process::geteuid().is_root() {
        // Root may write everything; as another user the same is refused.
        let program = sandbox.copy_of_simba();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("permissions");
        fs::set_permissions(sandbox.directory(), fs::Permissions::from_mode(0o755)).expect("permissions");
        let url = format!("sqlite:{}", sandbox.path("simba.db").display());
        let out = std::process::Command::new("setpriv")
            .args(["--reuid=65534", "--regid=65534", "--clear-groups"])
            .arg(&program)
            .args(["run", "job", "--url", &url, "--", "true"])
            .env("HOME", "/nonexistent")
            .output()
            .expect("setpriv is part of util-linux");

        let err = String::from_utf8_lossy(&out.stderr);
        assert_eq!(out.status.code(), Some(77), "{err}");
        assert!(err.contains("permission"), "{err}");
    } else {
        fs::set_permissions(sandbox.path("simba.db"), fs::Permissions::from_mode(0o444))
            .expect("permissions");
        refused(&sandbox.run(&["run", "job", "--", "true"]), 77, "permission");
        fs::set_permissions(sandbox.path("simba.db"), fs::Permissions::from_mode(0o000))
            .expect("permissions");
        refused(&sandbox.run(&["run", "job", "--", "true"]), 77, "permission");
    }
}

/// Wrong usage has one code, help and version have none.
#[test]
fn usage() {
    let sandbox = CliSandbox::new();
    for args in [&["nonsense"][..], &["run"], &["run", "job", "--no-such-flag"], &[], &["who"]] {
        assert_eq!(sandbox.run(args).code, Some(64), "{args:?}");
    }
    for args in [&["--help"][..], &["--version"], &["run", "--help"]] {
        let ran = sandbox.run(args);
        assert_eq!((ran.code, ran.err.as_str()), (Some(0), ""), "{args:?}");
        assert!(!ran.out.contains("__guard"), "what is not for people is not shown");
    }
}

#[test]
fn a_cell_may_be_wider_than_a_format_width() {
    let sandbox = CliSandbox::new();
    let cron = format!("0{} 3 * * *", ",0".repeat(33_000));
    crate::cron::write(&sandbox, &format!("[jobs.wide]\ncron = '{cron}'\ncommand = 'true'\n"));

    let ran = sandbox.run(&["cron", "jobs.toml", "--check"]);
    assert_eq!(ran.code, Some(0), "{}", ran.err);
    assert!(ran.out.contains(&cron));
}

#[test]
fn an_error_in_a_jobs_file_calls_an_offset_by_its_usual_key() {
    let sandbox = CliSandbox::new();
    for keys in ["", "cron = '@daily'", "after = '1h'", "every = '1h'\nat = '5m'"] {
        let text = format!("[jobs.a]\ncommand = 'true'\n{keys}\noffset = '5m'");
        fs::write(sandbox.path("jobs.toml"), text).unwrap();

        let ran = sandbox.run(&["cron", "jobs.toml", "--check"]);
        assert!(
            ran.code == Some(64) && ran.err.contains("\"offset\"") && !ran.err.contains("\"at\""),
            "{ran:?}"
        );
    }
}

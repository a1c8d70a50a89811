//! The templates of services for systemd, which the Debian package installs.

use std::{
    fs,
    os::unix::{fs::PermissionsExt, net::UnixDatagram, process::CommandExt},
    process::Command,
    time::Duration,
};

use nix::unistd::{User, geteuid};

use crate::sandbox::{CliSandbox, Running, like, side_by_side, until};

/// What follows a name in a unit.
fn setting<'a>(unit: &'a str, name: &str) -> &'a str {
    let found = unit.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    found.unwrap_or_else(|| panic!("the unit has no {name}"))
}

/// The environment of a unit without `User=`.
fn without_user(command: &mut Command) -> &mut Command {
    command.env_remove("HOME").env("INVOCATION_ID", "1")
}

/// Starts the service as systemd does, with the settings of its file, and ends it.
fn starts_and_ends(verb: &str, options: &str) {
    let sandbox = CliSandbox::new();
    let path = format!("{}/../../packaging/systemd/simba-{verb}@.service", env!("CARGO_MANIFEST_DIR"));
    let unit = fs::read_to_string(path).expect("the unit").replace("%i", "nightly");
    assert_eq!(
        setting(&unit, "Environment=SIMBA_RUN_DIR"),
        format!("/run/{}", setting(&unit, "RuntimeDirectory")),
        "`simba drain` finds the service there"
    );
    assert_eq!(setting(&unit, "Type"), "notify");
    assert_eq!(setting(&unit, "OOMPolicy"), "continue");
    assert!(
        !unit.contains("\nUser=") && !unit.contains("HOME="),
        "root's settings could select another store"
    );
    assert_eq!(setting(&unit, "EnvironmentFile"), format!("/etc/default/simba-{verb}-nightly"));

    let socket = UnixDatagram::bind(sandbox.path("notify")).expect("a socket");
    socket.set_read_timeout(Some(Duration::from_secs(60))).expect("a timeout");
    let line = setting(&unit, "ExecStart").strip_prefix("/usr/bin/simba ").expect("the package's simba");
    // A shell splits a text at blanks outside quotes, as systemd does.
    let line = line
        .replace("$OPTIONS", options)
        .replace("$COMMAND", "/bin/sh -c 'test $HOME && touch began; exec sleep 60'");
    let mut service = like(&sandbox.simba(&[]), "/bin/sh");
    service.arg("-c").arg(format!("exec {} {line}", env!("CARGO_BIN_EXE_simba")));
    service.env("NOTIFY_SOCKET", sandbox.path("notify")).env("WATCHDOG_USEC", "30000000");
    let service = Running::of(without_user(&mut service));

    let mut is_ready = false;
    let mut is_alive = false;
    until("a ready service that gives signs of life", || {
        let mut bytes = [0; 200];
        let length = socket.recv(&mut bytes).unwrap_or_else(|error| panic!("{error}: {}", service.err()));
        let message = String::from_utf8_lossy(&bytes[..length]);
        is_ready |= message.starts_with("READY=1");
        is_alive |= message == "WATCHDOG=1";
        (is_ready && is_alive).then_some(())
    });
    sandbox.until_there("began");
    let ended = service.end();
    let is_success = |code: i32| code == 0 || setting(&unit, "SuccessExitStatus") == code.to_string();
    assert!(ended.code.is_some_and(is_success), "{verb}: {ended:?}");
}

#[test]
fn each_template_of_a_service_starts_its_command_and_ends_cleanly() {
    let services = [("lead", ""), ("every", "--every '1s' --grace 1s"), ("join", "--partitions 1")];
    side_by_side(services, |(verb, options)| starts_and_ends(verb, options));
}

#[test]
fn only_a_service_without_a_home_supplies_one() {
    let sandbox = CliSandbox::new();
    let User { name, dir, .. } = User::from_uid(geteuid()).unwrap().unwrap();
    let home = dir.display();
    let service = || sandbox.simba(&["run", "job", "-c", "printf %s $HOME,$USER,$LOGNAME"]);
    let output = |command: &mut Command| Running::of(command).wait().out;

    assert_eq!(output(without_user(&mut service())), format!("{home},{name},{name}"));
    assert_eq!(output(without_user(&mut service()).env("USER", "app")), format!("{home},app,{name}"));
    assert_eq!(output(without_user(&mut service()).env("HOME", "/srv/app")), "/srv/app,,");
    assert_eq!(output(service().env_remove("HOME")), ",,");
}

#[test]
fn a_hook_gets_the_home_too_and_a_job_keeps_its_own() {
    let sandbox = CliSandbox::new();
    let jobs = "[defaults]\nevery = '1s'\ncommand = 'true'\non_success = 'echo $HOME >>$SIMBA_JOB'\n\
                [jobs.plain]\n[jobs.own]\nenv.HOME = '/srv/app'";
    fs::write(sandbox.path("jobs.toml"), jobs).unwrap();
    let service = Running::of(without_user(&mut sandbox.simba(&["cron", "jobs.toml"])));
    let home_of = |job| until("a hook", || sandbox.read(job).lines().next().map(str::to_owned));

    assert_eq!(home_of("plain"), User::from_uid(geteuid()).unwrap().unwrap().dir.to_str().unwrap());
    assert_eq!(home_of("own"), "/srv/app");
    service.end();
}

#[test]
fn a_simba_in_the_command_reads_no_settings_from_a_supplied_home() {
    let sandbox = CliSandbox::new();
    fs::create_dir_all(sandbox.path(".config/simba")).unwrap();
    fs::write(sandbox.path(".config/simba/config.toml"), "connect_timeout = '47s'").unwrap();
    let reads_them = |prefix: &str| {
        let script = format!("{prefix} {} config show", env!("CARGO_BIN_EXE_simba"));
        let ran = Running::of(without_user(&mut sandbox.simba(&["run", "job", "--keep-url", "-c", &script])))
            .wait();
        assert_eq!(ran.code, Some(0), "{ran:?}");
        ran.out.contains("47s")
    };

    // A test must not write to the real home directory, so this replaces it in each environment variable.
    assert!(!reads_them(r#"env $(env | sed -n "s|=$HOME\$|=$PWD|p")"#));
    assert!(reads_them("HOME=$PWD"), "the script has chosen this home");
}

#[test]
fn a_service_without_a_store_refuses_to_start_and_first_advises_a_shared_one() {
    let sandbox = CliSandbox::new();
    let mut service = sandbox.simba_without_url(&["every", "nightly", "--every=1s", "--", "true"]);
    let ran = Running::of(without_user(&mut service)).wait();

    assert_eq!(ran.code, Some(64), "{ran:?}");
    let (first_advice, _) = ran.err.split_once("sqlite:").expect("advice for a single host");
    assert!(first_advice.contains("all hosts share") && !ran.err.contains("HOME"), "{ran:?}");
}

#[cfg(feature = "server-tests")]
#[test]
fn as_root_a_hidden_home_directory_is_no_error_but_an_unreadable_file_is() {
    let sandbox = CliSandbox::new();
    let mode =
        |path: &str, mode| fs::set_permissions(sandbox.path(path), fs::Permissions::from_mode(mode)).unwrap();
    fs::create_dir_all(sandbox.path("home/app/.config/simba")).unwrap();
    fs::write(sandbox.path("home/app/.config/simba/config.toml"), "").unwrap();
    mode("home/app/.config/simba/config.toml", 0o600);
    mode("", 0o777);
    let simba = sandbox.copy_of_simba();
    for (home, code) in [(0o000, 0), (0o755, 64)] {
        mode("home", home);
        let mut check = like(&sandbox.simba(&[]), &simba);
        check.args(["config", "check"]).env("HOME", sandbox.path("home/app")).uid(65_534).gid(65_534);
        let ran = Running::of(&mut check).wait();
        assert_eq!((ran.code, ran.err.contains("SIMBA_CONFIG")), (Some(code), code != 0), "{ran:?}");
    }
}

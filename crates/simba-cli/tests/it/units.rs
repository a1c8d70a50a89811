//! The templates of services for systemd, which the Debian package installs.

use std::{
    fs,
    os::unix::{fs::PermissionsExt, net::UnixDatagram, process::CommandExt},
    time::Duration,
};

use crate::stage::{Running, Stage, like, side_by_side, until};

/// What follows a name in a unit.
fn setting<'a>(unit: &'a str, name: &str) -> &'a str {
    let found = unit.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    found.unwrap_or_else(|| panic!("the unit has no {name}"))
}

/// Starts the service as systemd does, with the settings of its file, and ends it.
fn starts_and_ends(verb: &str, options: &str) {
    let stage = Stage::new();
    let path = format!("{}/../../packaging/systemd/simba-{verb}@.service", env!("CARGO_MANIFEST_DIR"));
    let unit = fs::read_to_string(path).expect("the unit").replace("%i", "nightly");
    assert_eq!(
        setting(&unit, "Environment=SIMBA_RUN_DIR"),
        format!("/run/{}", setting(&unit, "RuntimeDirectory")),
        "`simba drain` finds the service there"
    );
    assert_eq!((setting(&unit, "Type"), setting(&unit, "WatchdogSec")), ("notify", "30s"));
    assert_eq!(setting(&unit, "OOMPolicy"), "continue");
    assert_eq!(setting(&unit, "EnvironmentFile"), format!("/etc/default/simba-{verb}-nightly"));

    let socket = UnixDatagram::bind(stage.path("notify")).expect("a socket");
    socket.set_read_timeout(Some(Duration::from_secs(60))).expect("a timeout");
    let line = setting(&unit, "ExecStart").strip_prefix("/usr/bin/simba ").expect("the package's simba");
    // A shell splits a text at blanks outside quotes, as systemd does.
    let line =
        line.replace("$OPTIONS", options).replace("$COMMAND", "/bin/sh -c 'touch began; exec sleep 60'");
    let mut service = like(&stage.simba(&[]), "/bin/sh");
    service.arg("-c").arg(format!("exec {} {line}", env!("CARGO_BIN_EXE_simba")));
    service.env("NOTIFY_SOCKET", stage.path("notify")).env("WATCHDOG_USEC", "30000000");
    let service = Running::of(&mut service);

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
    stage.until_there("began");
    let ended = service.end();
    let is_success = |code: i32| code == 0 || setting(&unit, "SuccessExitStatus") == code.to_string();
    assert!(ended.code.is_some_and(is_success), "{verb}: {ended:?}");
}

#[test]
fn each_template_of_a_service_starts_its_command_and_ends_cleanly() {
    let services = [("lead", ""), ("every", "--every '1s'"), ("join", "--partitions 1")];
    side_by_side(services, |(verb, options)| starts_and_ends(verb, options));
}

#[cfg(feature = "server-tests")]
#[test]
fn as_root_a_hidden_home_directory_is_no_error_but_an_unreadable_file_is() {
    let stage = Stage::new();
    let mode =
        |path: &str, mode| fs::set_permissions(stage.path(path), fs::Permissions::from_mode(mode)).unwrap();
    fs::create_dir_all(stage.path("home/app/.config/simba")).unwrap();
    fs::write(stage.path("home/app/.config/simba/config.toml"), "").unwrap();
    mode("home/app/.config/simba/config.toml", 0o600);
    mode("", 0o777);
    let simba = stage.copy_of_simba();
    for (home, code) in [(0o000, 0), (0o755, 64)] {
        mode("home", home);
        let mut check = like(&stage.simba(&[]), &simba);
        check.args(["config", "check"]).env("HOME", stage.path("home/app")).uid(65_534).gid(65_534);
        let ran = Running::of(&mut check).wait();
        assert_eq!((ran.code, ran.err.contains("SIMBA_CONFIG")), (Some(code), code != 0), "{ran:?}");
    }
}

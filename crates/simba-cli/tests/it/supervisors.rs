//! The rules for all units and manifests, shipped or in the manual. `packaging/check-systemd` shows their
//! effect under a real systemd.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::sandbox::{CliSandbox, Running};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// In seconds, like all durations here.
const DEFAULT_LEASE: u64 = 15;
const HOOK_TIMEOUT: u64 = 60;
/// The default of `simba cron`, which the manual advises for all other jobs.
const GRACE: u64 = 60;

/// A unit or a manifest, without its comment lines.
struct Definition {
    origin: String,
    text: String,
}

impl Definition {
    /// The files below these directories, and the code blocks of their pages, that contain `sign`.
    fn all(directories: &[&str], sign: &str) -> Vec<Self> {
        let mut found = Vec::new();
        for path in directories.iter().flat_map(|directory| files(Path::new(ROOT).join(directory))) {
            let Ok(source) = fs::read_to_string(&path) else { continue };
            let is_page = path.extension().is_some_and(|extension| extension == "md");
            let parts =
                if is_page { source.split("```").skip(1).step_by(2).collect() } else { vec![&*source] };

            for part in parts.into_iter().filter(|part| part.contains(sign)) {
                let lines: Vec<_> = part.lines().filter(|line| !line.trim().starts_with('#')).collect();
                found.push(Self { origin: path.display().to_string(), text: lines.join("\n") });
            }
        }
        assert!(!found.is_empty(), "nothing in {directories:?} contains {sign:?}");
        found
    }

    fn units() -> Vec<Self> {
        Self::all(&["packaging/systemd", "docs"], "ExecStart=")
    }

    fn manifests() -> Vec<Self> {
        Self::all(&["packaging/kubernetes", "examples/compose", "docs"], " image: ")
    }
}

fn files(path: PathBuf) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(&path) else { return vec![path] };
    entries.flat_map(|entry| files(entry.unwrap().path())).collect()
}

/// Splits INI, TOML and YAML alike. A flag loses its dashes.
fn words(text: &str) -> Vec<&str> {
    let words = text.split([' ', '\n', '=', ':', ',', '"', '[', ']']);
    words.map(|word| word.trim_start_matches('-')).filter(|word| !word.is_empty()).collect()
}

/// The duration that follows a key or a flag.
fn seconds(text: &str, key: &str) -> Option<u64> {
    let parse = |value: &str| {
        let with_unit = simba::jobs::text::duration(&value.replace("min", "m"));
        with_unit.map(|duration| duration.as_secs()).or_else(|_| value.parse()).ok()
    };
    words(text).windows(2).filter(|pair| pair[0] == key).find_map(|pair| parse(pair[1]))
}

fn imported_lease() -> u64 {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("crontab"), "0 3 * * * /bin/true\n").unwrap();
    let imported = Running::of(sandbox.simba(&["cron", "--import", "crontab"]).env("TZ", "UTC")).wait();
    seconds(&imported.out, "lease").unwrap_or_else(|| panic!("{imported:?}"))
}

#[test]
fn each_watchdog_outlasts_twice_the_lease_of_an_import() {
    let lease = imported_lease();
    for Definition { origin, text } in Definition::all(&["packaging/systemd"], "ExecStart=") {
        assert!(seconds(&text, "WatchdogSec") > Some(2 * lease), "{origin}");
    }
}

#[test]
fn each_unit_stops_before_a_local_database_and_only_jobs_wait_for_the_time() {
    for Definition { origin, text } in Definition::units() {
        let after: Vec<_> =
            text.lines().filter_map(|line| line.strip_prefix("After=")).flat_map(words).collect();
        for unit in ["network-online.target", "postgresql.service"] {
            assert!(after.contains(&unit), "{origin} lacks After={unit}");
        }

        // A lease needs no wall clock, and an unreachable time server would delay the service.
        let may_run_jobs = !text.contains("bin/simba lead ") && !text.contains("bin/simba join ");
        for unit in ["time-set.target", "time-sync.target"] {
            assert_eq!(after.contains(&unit), may_run_jobs, "{origin}: After={unit}");
        }
    }
}

#[test]
fn each_unit_signals_only_its_main_process_and_outlasts_its_stop() {
    let lease = imported_lease();
    for Definition { origin, text } in Definition::units() {
        let is_cli = text.contains("bin/simba ");
        let stop = if is_cli { GRACE + lease + HOOK_TIMEOUT } else { GRACE + DEFAULT_LEASE };

        assert!(text.contains("\nKillMode=mixed\n"), "{origin}");
        assert!(seconds(&text, "TimeoutStopSec").unwrap_or(90) > stop, "{origin}: a stop can take {stop} s");
    }
}

#[test]
fn each_manifest_gives_its_jobs_a_grace_period_and_outlasts_its_stop() {
    for Definition { origin, text } in Definition::manifests() {
        let runs = |verb| words(&text).windows(2).any(|pair| pair == ["simba", verb]);
        let mut stop = seconds(&text, "lease").unwrap_or(DEFAULT_LEASE);
        if runs("cron") || runs("every") {
            let grace = seconds(&text, "grace").unwrap_or(GRACE);
            assert!(grace >= GRACE, "{origin}: a run has only {grace} s to finish");
            stop += grace + HOOK_TIMEOUT;
        }

        let timeout = seconds(&text, "terminationGracePeriodSeconds").or(seconds(&text, "stop_grace_period"));
        assert!(timeout > Some(stop), "{origin}: a stop can take {stop} s");
    }
}

/// Evaluates a file of needrestart, which is Perl.
fn is_exempt(settings: &str, service: &str) -> bool {
    let query = "%rules = %{$nrconf{override_rc}}; print grep { $ARGV[0] =~ $_ && !$rules{$_} } keys %rules";
    let ran = Running::of(Command::new("perl").args(["-e", settings, "-e", query, service])).wait();
    assert_eq!(ran.code, Some(0), "{ran:?}");
    !ran.out.is_empty()
}

#[test]
fn needrestart_leaves_our_services_to_the_operator() {
    let packaged = &Definition::all(&["packaging/debian"], "$nrconf")[0].text;
    for unit in files(Path::new(ROOT).join("packaging/systemd")) {
        let service = unit.file_name().unwrap().to_str().unwrap().replace('@', "@nightly");
        assert!(is_exempt(packaged, &service), "{service}");
    }
    assert!(!is_exempt(packaged, "simba-shop.service"), "another program's service must get its updates");

    let advice = &Definition::all(&["docs/guides/deploys.md"], "$nrconf")[0].text;
    assert!(is_exempt(advice.split('\'').nth(1).unwrap(), "reminders.service"));
}

#[test]
fn the_example_jobs_file_of_the_package_is_valid() {
    let sandbox = CliSandbox::new();
    let example = fs::read_to_string(Path::new(ROOT).join("packaging/debian/simba-jobs.toml")).unwrap();
    fs::write(sandbox.path("jobs.toml"), example).unwrap();

    let checked = sandbox.run(&["cron", "jobs.toml", "--check"]);
    assert!(checked.code == Some(0) && checked.out.contains("backup"), "{checked:?}");
}

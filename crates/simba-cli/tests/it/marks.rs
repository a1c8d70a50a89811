//! `simba mark-done --from --until`, and the spellings of a scheduled time.

use crate::sandbox::{CliSandbox, LONG_LEASE, NO_GRACE, Ran, until};

const HOUR: u64 = 3_600;

/// An hourly job without a leader, which owes at least 300 runs. Returns them.
fn restored(sandbox: &CliSandbox) -> Vec<String> {
    let job = sandbox.spawn(&["every", "job", "--every=1h", LONG_LEASE, "--", "true"]);
    until("the plan", || (sandbox.run(&["history", "job", "--owed"]).code == Some(0)).then_some(()));
    job.end();

    for field in ["since", "cursor", "floor"] {
        set(sandbox, field, &format!("unixepoch() - 300 * {HOUR}"));
    }
    owed(sandbox)
}

/// Sets a time in the job's record. `seconds` is an SQL expression.
fn set(sandbox: &CliSandbox, field: &str, seconds: &str) {
    let update = format!(
        "update simba_record set content = substr(content, 1, 2) \
            || json_set(substr(content, 3), '$.job.{field}', ({seconds}) * 1000) where kind = 'job'"
    );
    assert_eq!(sandbox.open_database().execute(&update, []), Ok(1));
}

fn owed(sandbox: &CliSandbox) -> Vec<String> {
    let list = sandbox.run(&["history", "job", "--owed", "--json"]).json();
    list["owed"].as_array().unwrap().iter().map(|run| run["scheduled"].as_str().unwrap().to_owned()).collect()
}

fn mark(sandbox: &CliSandbox, flags: &[&str]) -> Ran {
    sandbox.run(&[&["mark-done", "job", "--reason=paid"], flags].concat())
}

#[test]
fn a_range_is_listed_first_and_includes_both_ends() {
    let sandbox = CliSandbox::new();
    let times = restored(&sandbox);

    let unconfirmed = mark(&sandbox, &["--from", &times[1], "--until", &times[3]]);
    assert_eq!((unconfirmed.code, unconfirmed.out.matches("due").count()), (Some(64), 3), "{unconfirmed:?}");
    for wrong in [
        &["--yes"][..],
        &["--yes", "--from", &times[1]],
        &["--yes", "--until", "2200-01-01T00:00Z"],
        &["--yes", "--at", &times[1], "--until", &times[3]],
        &["--yes", "--from", &times[3], "--until", &times[1]],
        &["--yes", "--from", &times[1], "--until", "2200-01-01T00:00Z"],
    ] {
        assert_eq!(mark(&sandbox, wrong).code, Some(64), "{wrong:?}");
    }
    assert!(owed(&sandbox).starts_with(&times));

    for lines in [3, 0] {
        let marked = mark(&sandbox, &["--from", &times[1], "--until", &times[3], "--yes", "--json"]);
        assert_eq!((marked.code, marked.out.lines().count()), (Some(0), lines), "{marked:?}");
        assert!(owed(&sandbox).starts_with(&[&times[..1], &times[4..]].concat()));
    }
}

#[test]
fn a_long_range_leaves_the_unmarked_runs_on_the_list() {
    let sandbox = CliSandbox::new();
    let times = restored(&sandbox);

    let marked = mark(&sandbox, &["--from", &times[2], "--until", &times[289], "--yes", "--json"]);
    assert_eq!((marked.code, marked.out.matches("\"was_owed\":true").count()), (Some(0), 288), "{marked:?}");
    assert!(owed(&sandbox).starts_with(&[&times[..2], &times[290..]].concat()));
}

#[test]
fn a_cut_list_fails_the_check_until_a_range_covers_the_cut_and_every_earlier_run() {
    let sandbox = CliSandbox::new();
    let times = restored(&sandbox);
    set(&sandbox, "cut", &format!("unixepoch('{}')", times[2]));
    let advice = format!("simba mark-done job --until {}", times[2]);
    let is_cut = || {
        let check = sandbox.run(&["jobs", "--check", "--owed"]);
        check.err.lines().any(|line| line.contains("check failed") && line.contains(&advice))
    };

    assert!(is_cut());
    // The first leaves a run before the cut, the second ends before it, and the third begins after it.
    for range in [[1, 3], [0, 1], [3, 4]] {
        let marked = mark(&sandbox, &["--yes", "--from", &times[range[0]], "--until", &times[range[1]]]);
        assert!(marked.code == Some(0) && is_cut(), "{range:?}: {marked:?}");
    }

    assert!(mark(&sandbox, &["--until", &times[2]]).code == Some(64) && is_cut());
    let marked = mark(&sandbox, &["--yes", "--until", &times[2]]);
    assert!(marked.err.contains("marked the unlisted runs") && !is_cut(), "{marked:?}");
    assert!(owed(&sandbox).starts_with(&times[5..]));
}

#[test]
fn a_range_with_a_run_in_progress_marks_nothing() {
    let sandbox = CliSandbox::new();
    let job = sandbox.spawn(&[
        "every",
        "job",
        "--every=1s",
        LONG_LEASE,
        NO_GRACE,
        "-c",
        "touch runs; exec sleep 600",
    ]);
    sandbox.until_there("runs");
    let times = until("a later run", || {
        let list = sandbox.run(&["history", "job", "--owed"]).out;
        (list.contains("running") && list.contains("due")).then(|| owed(&sandbox))
    });

    let last = times.last().unwrap();
    let stopped = mark(&sandbox, &["--from", &times[0], "--until", last, "--yes"]);
    assert!(stopped.code == Some(75) && stopped.err.contains("it is in progress"), "{stopped:?}");
    assert!(owed(&sandbox).starts_with(&times));
    job.end();
}

#[test]
fn a_scheduled_time_has_several_spellings_but_needs_its_zone() {
    let millis = |text| simba::jobs::text::time(text).ok().map(simba::PlannedInstant::as_millis);

    for text in ["2026-12-23 02:00 utc", "2026-12-23 2:00 GMT", "2026-12-23T3:00:00+01:00", "@1797991200"] {
        assert_eq!(millis(text), Some(1_797_991_200_000), "{text}");
    }
    for text in ["2026-12-23 2:00", "2026-12-23 3:00 GMT+1", "3:00", "20261223", "@1797991200000", "@-1"] {
        assert_eq!(millis(text), None, "{text}");
    }
}

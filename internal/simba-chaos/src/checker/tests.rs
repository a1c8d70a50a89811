//! A planted history for each rule. Times are in seconds here, and the lease duration is 2.

use super::*;

const SECOND: u64 = 1_000_000_000;

/// A run that breaks no rule.
const SOUND: &str = "1 n0 valid other 1 0; 2 harness fault drop 1 true; 100 harness healed";

/// The store lost writes between 10 and 12, when the wall clock read 5000.
const LOSS: &str = "12 harness loss 10 5000";

fn verdict(parts: &[&str]) -> Verdict {
    let record = |line: &str| {
        let mut record: Record = line.parse().unwrap();
        record.time *= SECOND;
        if let Event::Valid { since, .. } | Event::Loss { since, .. } | Event::Fault { since, .. } =
            &mut record.event
        {
            *since *= SECOND;
        }
        record
    };
    check(&parts.iter().flat_map(|part| part.split(';')).map(record).collect::<Vec<_>>())
}

fn rules(verdict: &Verdict) -> Vec<&str> {
    verdict.violations.iter().map(|violation| violation.split(':').next().unwrap()).collect()
}

#[track_caller]
fn breaks(parts: &[&str], expected: &[&str]) -> Tolerated {
    let verdict = verdict(&[&[SOUND], parts].concat());
    assert_eq!(rules(&verdict), expected, "{verdict:#?}");
    verdict.tolerated
}

#[test]
fn a_sound_history_passes_and_is_counted() {
    let terms = "3 n0 valid a 1 3; 4 n0 valid a 1 3; 6 n1 valid a 5 4; 5 n2 valid b 1 3";
    let writes =
        "4 n0 accepted a 1; 5 n1 accepted a 5; 6 n1 accepted a 5; 7 n0 rejected a 1; 7 n2 accepted b 1";
    let rest = "4 n0 run a 250; 5 n1 run a 500; 5 n2 run b 500; 8 harness fault drop 7 false";
    let counts = Verdict {
        terms: 4,
        runs: 3,
        faults: 2,
        faults_that_bit: 1,
        rejected_writes: 1,
        ..Verdict::default()
    };
    assert_eq!(verdict(&[SOUND, terms, writes, rest]), counts);
}

#[test]
fn overlapping_terms_fail() {
    breaks(&["3 n0 valid a 1 3; 6 n0 valid a 1 3; 7 n1 valid a 2 5"], &["overlap"]);
    breaks(&["6 n0 valid a 1 3; 7 n0 valid a 2 5"], &["overlap"]);
    breaks(&["9 n0 valid a 1 3; 4 n1 valid a 2 4; 7 n2 valid a 3 6"], &["overlap", "overlap"]);
}

#[test]
fn a_token_that_does_not_rise_fails() {
    breaks(&["4 n0 valid a 2 3; 6 n1 valid a 1 5"], &["token"]);
    breaks(&["4 n0 valid a 2 3; 6 n0 valid a 2 5"], &["token"]);
}

#[test]
fn a_scheduled_time_that_runs_twice_fails() {
    breaks(&["3 n0 run a 250; 4 n0 run a 500; 5 n1 run a 250"], &["repeat"]);
}

#[test]
fn an_accepted_stale_write_fails_even_after_a_loss() {
    breaks(&[LOSS, "9 n0 accepted a 2; 11 n1 accepted a 1"], &["fencing"]);
    // The commit order counts, not the time of sending.
    breaks(&["5 n0 accepted a 2; 4 n1 accepted a 1"], &["fencing"]);
}

#[test]
fn a_rejected_current_write_fails() {
    breaks(&["3 n0 accepted a 2; 4 n0 rejected a 2"], &["fencing"]);
}

#[test]
fn a_loss_explains_only_overlaps_within_a_lease_duration_of_it() {
    assert_eq!(breaks(&[LOSS, "14 n0 valid a 1 3; 30 n1 valid a 2 11"], &[]).overlaps, 1);
    breaks(&[LOSS, "15 n0 valid a 1 3; 30 n1 valid a 2 11"], &["overlap"]);
    breaks(&[LOSS, "11 n0 valid a 1 3; 30 n1 valid a 2 9"], &["overlap"]);
}

#[test]
fn a_loss_explains_only_tokens_below_those_that_it_can_have_lost() {
    assert_eq!(
        breaks(&[LOSS, "4 n0 valid a 9 3; 21 n1 valid a 1 20; 31 n1 valid a 2 30"], &[]).low_tokens,
        2
    );
    breaks(&[LOSS, "4 n0 valid a 9 3; 21 n1 valid a 2 20; 31 n2 valid a 2 30"], &["token"]);
    breaks(&[LOSS, "4 n0 valid a 9 3; 6 n1 valid a 1 5"], &["token"]);
}

#[test]
fn a_failover_explains_no_low_token() {
    breaks(&["12 harness failover 10 5000", "4 n0 valid a 9 3; 21 n1 valid a 9 20"], &["token"]);
}

#[test]
fn a_loss_explains_one_repeat_of_an_earlier_scheduled_time() {
    assert_eq!(breaks(&[LOSS, "9 n0 run a 4000; 20 n1 run a 4000"], &[]).repeats, 1);
    breaks(&[LOSS, "9 n0 run a 4000; 20 n1 run a 4000; 21 n2 run a 4000"], &["repeat"]);
    breaks(&[LOSS, "13 n0 run a 5250; 14 n1 run a 5250"], &["repeat"]);
    breaks(&[LOSS, "8 n0 run a 4000; 9 n1 run a 4000"], &["repeat"]);
}

#[test]
fn every_workload_must_resume_after_the_faults() {
    for (goal, too_early, another, reached) in [
        ("term a", "103 n0 valid a 1 101", "103 n0 valid b 1 102", "103 n0 valid a 1 102"),
        ("process n0", "103 n0 valid a 1 101", "103 n1 valid a 1 102", "103 n0 valid a 1 102"),
        ("write a", "101 n0 accepted a 1", "102 n0 accepted b 1", "102 n0 accepted a 1"),
        ("run a", "101 n0 run a 250", "102 n0 run b 250", "102 n0 run a 250"),
        (
            "preferred n0",
            "101 n0 valid preferred 1 9",
            "102 n1 valid preferred 1 9",
            "102 n0 valid preferred 1 9",
        ),
        (
            "spread a",
            "101 n0 run a1 250; 101 n1 run a2 250",
            "102 n0 run a1 250; 102 n0 run a2 250",
            "102 n0 run a1 250; 102 n1 run a2 250",
        ),
    ] {
        let goal = format!("0 harness expect {goal}");
        breaks(&[&goal, too_early], &["progress"]);
        breaks(&[&goal, another], &["progress"]);
        breaks(&[&goal, reached], &[]);
    }
    breaks(&[LOSS, "0 harness expect write a; 3 n0 accepted a 9; 102 n0 rejected a 1"], &["progress"]);
}

#[test]
fn a_run_that_did_nothing_fails() {
    assert_eq!(rules(&verdict(&[])), ["idle", "progress"]);
    assert_eq!(rules(&verdict(&["1 n0 valid a 1 0; 9 harness healed"])), ["idle"]);
    assert_eq!(rules(&verdict(&["2 harness fault drop 1 true; 9 harness healed"])), ["idle"]);
    breaks(&["0 harness expect fault reset; 3 harness fault reset 2 false"], &["idle"]);
}

#[test]
fn a_crashed_node_fails() {
    breaks(&["5 n0 crashed"], &["crash"]);
}

#[test]
fn the_bystander_must_log_in_within_four_seconds_after_each_fault() {
    const EXPECTED: &str = "0 harness expect login bystander";

    breaks(&[EXPECTED, "6 harness login"], &[]);
    breaks(&[EXPECTED, "1 harness login; 7 harness login"], &["bystander"]);

    breaks(&[EXPECTED, "20 harness fault pause-server 3 true; 21 harness login"], &[]);
    breaks(&[EXPECTED, "20 harness fault pause-server 3 true; 25 harness login"], &["bystander"]);
    breaks(&[EXPECTED, "20 harness fault pause-server 7 true; 21 harness login"], &["bystander"]);
    breaks(&[EXPECTED, "20 harness fault pause-node 3 true; 21 harness login"], &["bystander"]);
}

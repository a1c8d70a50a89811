use simba_backend::{LeaseName, RecordKind, RecordVersion, RecordWrite};
use simba_core::schedule::{History, RecordedPlan, RunOutcome};
use simba_parse::When;

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

/// As version 0.1.4 has written it, after a failed hook.
const UNDELIVERED: &str = r#"{"condition":"failing","since_ms":1798665691821,
    "position":{"token":1,"started_ms":1798665690543,"stage":1},"covers_ms":1798665690543,"is_lost":true,
    "is_summarized":false,"undelivered":[{"condition":"failing","run":{"scheduled_ms":1798665690400,
    "started_ms":1798665690543,"duration_ms":1116,"node":"old-1","token":"1","manual":true,"attempt":1,"retries":0,
    "outcome":"failed","exit_code":3,"error":"ended with code 3","missed":0},"since_ms":0,
    "position":{"token":1,"started_ms":1798665690543,"stage":1},"covers_ms":1798665690543}],"sender":null}"#;

fn routes() -> [Route; 2] {
    ["mail", "pager"].map(|name| Route::new(name, (), ()))
}

fn parse(text: &str) -> AlertRecord {
    let name = LeaseName::new("payroll").unwrap();
    let write = RecordWrite::new(RecordKind::new("alert"), name, None, None, text.to_owned()).unwrap();
    AlertRecord::parse(Some(&write.written(RecordVersion::NONE)), &routes())
}

fn at(hour: u64) -> PlannedInstant {
    PlannedInstant::from_millis(hour * 3_600_000).unwrap()
}

fn run(hour: u64, outcome: RunOutcome) -> Run {
    Run::new(at(hour), FencingToken::FIRST, outcome)
}

/// Applies the outcome of a run of a daily job with a daily reminder. Returns whether it is news.
fn report(record: &mut AlertRecord, run: &Run, is_summary: bool) -> bool {
    let history = History::default();
    let when = When::every(HOUR * 24).unwrap();
    let name = LeaseName::new("payroll").unwrap();
    let view = View::of_outcome(&name, &history, Some(&when), run, run.scheduled);
    let rules = Rules { remind_after: Some(HOUR * 24), ..Rules::default() };

    let change = record.next_change(&view, rules, GRACE);
    change.map(|change| record.apply(change, is_summary, run.scheduled)).is_some()
}

fn undelivered(record: &AlertRecord, route: Route) -> Vec<Condition> {
    record.deliveries.undelivered_to(route).map(|change| change.condition).collect()
}

fn deliver(record: &mut AlertRecord, route: Route) {
    let changes: Vec<_> = record.deliveries.undelivered_to(route).cloned().collect();
    record.deliveries.delivered(route, &changes);
}

/// The record after an alert of its own about this run, which both routes have delivered.
fn told(base: &AlertRecord, run: &Run) -> AlertRecord {
    let mut record = base.clone();
    assert!(report(&mut record, run, false));
    for route in routes() {
        record.deliveries.open(route);
        deliver(&mut record, route);
    }
    record
}

#[test]
fn an_undelivered_alert_of_version_0_1_4_reaches_each_route() {
    let [mail, pager] = routes();
    let mut record = parse(UNDELIVERED);
    assert_eq!(undelivered(&record, mail), [Condition::Failing]);
    assert!(!record.has_failed, "it was a manual run");

    assert_eq!(parse(&record.to_text().unwrap()), record);

    deliver(&mut record, mail);
    assert_eq!(undelivered(&parse(&record.to_text().unwrap()), pager), [Condition::Failing]);
    assert_eq!(undelivered(&parse(&record.to_text().unwrap()), mail), []);
}

#[test]
fn a_daily_reminder_comes_after_a_day_of_23_hours() {
    let mut record = told(&AlertRecord::default(), &run(9, RunOutcome::Failed));
    assert!(!report(&mut record, &run(31, RunOutcome::Failed), false));
    assert!(report(&mut record, &run(32, RunOutcome::Failed), false));
}

#[test]
fn a_summary_needs_a_recovery_only_if_its_lost_run_has_succeeded() {
    let [mail, _] = routes();
    for (hour, expected) in [(9, &[Condition::Healthy][..]), (33, &[])] {
        let mut record = AlertRecord::default();
        report(&mut record, &run(9, RunOutcome::Interrupted), true);
        deliver(&mut record, mail);

        report(&mut record, &run(hour, RunOutcome::Succeeded), false);
        assert_eq!(undelivered(&record, mail), expected);
    }
}

#[test]
fn a_route_is_given_up_only_after_another_has_delivered_the_recovery() {
    let [mail, pager] = routes();
    let mut record = AlertRecord::default();

    for (hour, outcome) in [(9, RunOutcome::Failed), (33, RunOutcome::Succeeded)] {
        report(&mut record, &run(hour, outcome), false);
        routes().into_iter().for_each(|route| record.deliveries.open(route));
        record.deliveries.give_up(pager);
        deliver(&mut record, mail);
    }
    assert_eq!(undelivered(&record, pager), [Condition::Failing, Condition::Healthy]);

    record.deliveries.give_up(pager);
    assert!(record.deliveries.is_empty());
}

#[test]
fn an_unsaved_summary_hides_no_recovery() {
    let base = AlertRecord::default();
    let mut summary = base.clone();
    report(&mut summary, &run(33, RunOutcome::Interrupted), true);

    assert!(summary.merged_with(&told(&base, &run(9, RunOutcome::Failed)), &base).deliveries.is_open());
    assert!(!summary.merged_with(&base, &base).deliveries.is_open());
}

#[test]
fn an_unsaved_recovery_yields_only_to_an_alert_that_was_sent_since() {
    let base = AlertRecord::default();
    let failure = told(&base, &run(9, RunOutcome::Failed));
    let recovery = told(&failure, &run(33, RunOutcome::Succeeded));
    assert_eq!(recovery.merged_with(&failure, &base).condition, Condition::Failing);

    let retried = AlertRecord { sender: Some((1, at(99))), ..failure.clone() };
    assert_eq!(recovery.merged_with(&retried, &failure).condition, Condition::Healthy);
}

#[test]
fn a_recovery_that_arrives_after_new_trouble_is_followed_by_that_trouble() {
    let [mail, pager] = routes();
    let mut record = told(&AlertRecord::default(), &run(9, RunOutcome::Failed));
    report(&mut record, &run(33, RunOutcome::Succeeded), false);
    let stalled: Vec<_> = record.deliveries.undelivered_to(pager).cloned().collect();

    let mut record = told(&record, &run(57, RunOutcome::Failed));
    record.deliveries.delivered(pager, &stalled);
    assert_eq!(undelivered(&record, pager), [Condition::Failing]);
    assert_eq!(undelivered(&record, mail), []);
}

#[test]
fn an_unsaved_recovery_repeats_nothing_that_another_node_sends_or_has_sent() {
    let mut base = AlertRecord::default();
    report(&mut base, &run(9, RunOutcome::Failed), false);

    // The other node knows that run only from the ledger, without its start.
    let mut success = run(33, RunOutcome::Succeeded);
    let stored = told(&base, &success);
    success.started = Some(at(34));
    let mut unsaved = base.clone();
    report(&mut unsaved, &success, false);
    assert!(unsaved.merged_with(&stored, &base).deliveries.is_empty());

    let sending = AlertRecord { sender: Some((1, at(35))), ..base.clone() };
    assert_eq!(unsaved.merged_with(&sending, &base).sender, sending.sender);
}

#[test]
fn an_alert_from_a_clock_that_was_ahead_repeats_no_older_run_of_its_term() {
    // The history lacks this run, so only its time could tell which runs have followed it.
    let record = told(&AlertRecord::default(), &run(99, RunOutcome::Failed));

    let last_success = run(57, RunOutcome::Succeeded);
    let next_alert = |leader: FencingToken| {
        let mut history = History::default();
        history.runs = vec![run(33, RunOutcome::Failed), run(9, RunOutcome::Succeeded)];
        history.plan = Some(RecordedPlan::new("every 1d".to_owned(), at(0), leader));

        let name = LeaseName::new("payroll").unwrap();
        let view = View::of_outcome(&name, &history, None, &last_success, at(58));
        let change = record.next_change(&view, Rules::default(), GRACE)?;
        Some((change.condition, change.run?.scheduled))
    };

    assert_eq!(next_alert(FencingToken::FIRST), Some((Condition::Healthy, at(57))));
    // A later leader supplies the recovery.
    assert_eq!(next_alert(FencingToken::FIRST.next().unwrap()), None);
}

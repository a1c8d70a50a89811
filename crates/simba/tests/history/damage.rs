//! Nobody replaces an unreadable record in silence.

use simba::backend::RecordKind;

use super::{
    account::{now, second_of, until},
    *,
};

const JOB: RecordKind = RecordKind::new("job");

const COPY: RecordKind = RecordKind::new("damaged");

type Damage = fn(&str) -> String;

/// Lets 25 runs fail, which pushes the first out of the log. Returns what the next leader reports after the
/// damage. If that is anything, the store must have the damaged text, and the list must be cut.
async fn reports_after(damage: Damage) -> Vec<String> {
    let lab = Lab::new();
    let a = lab.node("a");
    let error = "secret\u{1b}[2J {\"scheduled\":1000,\"outcome\":\"failed\"} [2000,2000,0,[\"failed\",0]]";
    let first = job(&a, "every 100s").run_fn(move |_| async move { Err::<(), _>(error) }).unwrap();
    until(&lab, 2_550).await;
    lab.run("the stop", first.stop()).await;
    lab.run_for(secs(1)).await;

    let store = a.inspect();
    let job_name = name("job");
    let edit = store.update_record(JOB, &job_name, None, |found| Some(damage(&found?.text)));
    let damaged = soon("the edit", edit).await.unwrap().unwrap().text;

    let b = lab.node("b");
    let mut events = b.events();
    let log = Log::default();
    drop(log.start(job(&b, "every 100s"), Duration::ZERO));
    until(&lab, 2_750).await;
    assert_eq!(log.seen(), [Some(2_600), Some(2_700)], "the job keeps running");
    lab.run("the close", b.close()).await;

    let mut reports = Vec::new();
    while let Some(event) = soon("an event", events.next()).await {
        if let Event::ScheduleNotice { what, .. } = event {
            reports.push(what.to_string());
        }
    }

    let cut = record(&a, "job").await.owed_list(now(&lab)).cut_until;
    let expected = if reports.is_empty() { (vec![], None) } else { (vec![damaged], Some(2_551)) };
    assert_eq!((copies(&a).await, cut.map(second_of)), expected);
    reports
}

async fn copies(simba: &Simba) -> Vec<String> {
    let records = soon("the copies", simba.inspect().records(COPY, "job.")).await.unwrap();
    records.into_iter().map(|record| record.text).collect()
}

#[tokio::test(start_paused = true)]
async fn a_second_damage_during_a_term_keeps_the_first_copy_and_needs_another_mark() {
    let lab = Lab::new();
    let a = lab.node("a");
    drop(Log::default().start(job(&a, "every 100s").latest_only(), Duration::ZERO));
    let store = a.inspect();
    let job_name = name("job");

    for (text, second) in [("first", 150), ("second", 350)] {
        until(&lab, second).await;
        soon("the edit", store.update_record(JOB, &job_name, None, |_| Some(text.into()))).await.unwrap();
        until(&lab, second + 190).await;

        let cut = async || record(&a, "job").await.owed_list(now(&lab)).cut_until;
        assert!(cut().await > Some(at(second)), "no success supersedes the damage");
        let all = simba::PlannedInstant::default()..=now(&lab);
        soon("the mark", store.mark_range(&record(&a, "job").await, all, "paid", "ops")).await.unwrap();
        assert_eq!(cut().await, None);
    }

    let mut copies = copies(&a).await;
    copies.sort();
    assert_eq!(copies, ["first", "second"]);
}

#[tokio::test(start_paused = true)]
async fn a_leader_reports_once_what_it_can_still_read() {
    let damages: [Damage; 4] = [
        |text| text[..text.len() - 1].to_owned(),
        |text| text[1..].to_owned(),
        |text| text.replace("\"has_moved\":false", "\"has_moved\":0"),
        |text| text.replace("\":", "\" :\n ") + "}",
    ];

    for damage in damages {
        let reports = reports_after(damage).await;
        let [report] = &reports[..] else { panic!("{reports:?}") };
        let (_, entries) = report.split_once("still readable: ").unwrap();

        let entries: Vec<_> = entries.split(", ").collect();
        let (spans, singles): (Vec<_>, Vec<_>) = entries.into_iter().partition(|entry| entry.contains("Z to "));
        assert_eq!(spans, ["2026-01-01T00:01:40Z to 2026-01-01T00:41:40Z failed"], "{report}");
        assert_eq!(singles.len(), 21, "the log, and the run that has alerted: {report}");
        assert!(singles.iter().all(|entry| entry.len() == 27 && entry.ends_with("Z failed")), "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_record_without_a_readable_entry_is_reported_and_a_sound_one_is_not() {
    let reports = reports_after(|_| "secret\u{1b}".to_owned()).await;
    std::assert_matches!(&reports[..], [report] if report.ends_with("still readable: none"), "{reports:?}");

    assert_eq!(reports_after(str::to_owned).await, [""; 0]);
}

//! What gives way when a list, or the whole record, is full.

use simba_backend::Record;
use simba_core::job::{Refusal, Stored, Unreadable};

use super::*;
use crate::checker::{decode, encode};

fn minute(number: u32) -> Time {
    later(at("1 00:00"), MINUTE * number)
}

/// A job that runs every minute. Every other run has failed, so each is a span.
fn flaky(spans: u32, options: impl FnOnce(&mut Options)) -> Story {
    let mut story = Story::new(cron("* * * * *"), options);
    for number in 1..=spans {
        story.play(minute(2 * number - 1), Outcome::Failed);
        story.play(minute(2 * number), Outcome::Succeeded);
    }
    story
}

#[test]
fn failures_in_a_row_are_one_span() {
    let mut story = Story::new(cron("* * * * *"), defaults);
    for number in 1..=300 {
        story.play(minute(number), Outcome::Failed);
    }

    assert_eq!((story.job.owed.iter().len(), story.owed().len(), story.job.cut), (1, 300, None));
}

#[test]
fn a_full_list_is_cut_until_a_mark_covers_that() {
    let mut story = flaky(122, defaults);
    assert_eq!((story.owed().len(), story.job.cut), (120, Some(minute(3))));

    story.mark("1 05:00", minute(1)..=minute(4), true);
    assert_eq!(story.job.cut, Some(minute(3)));
    story.mark("1 05:00", EPOCH..=minute(4), true);
    assert_eq!(story.job.cut, None);
}

#[test]
fn after_runs_push_no_period_out_of_the_list() {
    let mut story = Story::nightly(defaults);
    story.fail("1 03:00");
    story.edit("1 04:00", When::after(MINUTE).unwrap());

    // The checker would miss the `after` runs for which later ones stand.
    let mut job = story.job.clone();
    for number in 241..500 {
        let start = Event::Start {
            term: story.term.clone(),
            attempt: AttemptId(number.into()),
            spread_is_over: true,
        };
        let (started, Reply::Started(Some(run))) = step(Some(&job), minute(number), &start) else {
            panic!("no run")
        };
        job = step(started.as_ref(), minute(number), &Event::End(run, Outcome::Failed.into())).0.unwrap();
    }
    assert_eq!((job.owed.first(), job.owed.last(), job.cut), (Some(at("1 03:00")), Some(minute(499)), None));
}

#[test]
fn open_times_that_marks_have_divided_too_often_are_owed() {
    let mut story = Story::new(cron("* * * * *"), |options| options.missed = last(100));
    story.wait("1 00:30");
    for number in 1..=9 {
        story.mark("1 00:30", minute(2 * number)..=minute(2 * number), true);
    }

    assert_eq!(story.owed_as(Reason::Missed), [minute(1), minute(3)]);
}

#[test]
fn a_mark_ahead_of_the_cursor_is_refused_when_there_is_no_room() {
    let mut story = Story::nightly(defaults);
    let mut mark = |day: u32| story.mark("20 00:00", only(&format!("{day} 03:00")), false);
    let replies = Vec::from_iter((1..=15).step_by(2).map(&mut mark));

    assert_eq!(replies[..7], [const { Reply::Done }; 7]);
    assert_eq!(replies[7], Reply::Refused(Refusal::Full));
    assert_eq!([mark(14), mark(15)], [Reply::Done, Reply::Done], "consecutive marks share a place");
}

#[test]
fn requests_that_wait_fill_the_list_until_they_expire() {
    let mut story = Story::nightly(defaults);
    for _ in 0..12 {
        story.ask("1 01:00", Wanted::Trigger);
    }

    assert_eq!(story.ask("1 01:02", Wanted::Trigger), Reply::Refused(Refusal::Full));
    assert!(matches!(story.ask("1 01:02:01", Wanted::Trigger), Reply::Request(_)));
}

#[test]
fn a_usual_record_takes_a_third_of_the_limit() {
    let mut story = Story::nightly(defaults);
    for day in 1..=30 {
        story.run(&format!("{day} 03:00"));
    }

    assert_eq!(story.job.log.0.len(), 20);
    assert!(encode(&mut story.job).len() < Record::MAX_SIZE / 3);
}

/// Every list is full, every text is as long as it may be, and each of its letters needs an escape.
#[test]
fn the_fullest_record_fits_and_keeps_most_of_what_is_owed() {
    let text = "\u{1}".repeat(5_000);
    let label = |number: u32| format!("{number:x<128}");
    let mut story = flaky(120, |options| options.missed = last(100));
    story.term.node = node(&label(0));
    story.term.plan.options.max_restarts = Some(u32::MAX);
    story.term.routes = ["hook", "mail", "callback"].map(String::from).into();

    story.start("1 04:30");
    story.take_over("1 04:30").term.node = node(&label(0));
    for number in 1..=12 {
        story.ids += 1;
        let wanted = Wanted::Repair { time: minute(2 * number - 1), if_cleared: true };
        let request = Request { by: Some(text.clone()), ..request(u64::MAX - story.ids, wanted, Time::MAX) };
        story.send("1 04:30", &Event::Ask { request, asked: story.job.requests.asked });
    }
    for _ in 0..11 {
        story.start("1 04:30");
        let texts = Some(text.clone());
        let report = Report { error: texts.clone(), note: texts.clone(), output: texts, ..Report::default() };
        story.send("1 04:30", &Event::End(story.attempt(), Ending { report, ..Outcome::Failed.into() }));
    }
    story.start("1 04:30");

    (1..=40).for_each(|number| story.switch("1 04:30", &label(number), false));
    for number in 1..=7 {
        story.mark("1 04:59", minute(280 + 2 * number)..=minute(280 + 2 * number), true);
    }
    let mut pause = Pause::new(at("1 04:30"));
    (pause.reason, pause.by) = (Some(text.clone()), Some(text));
    story.send("1 04:30", &Event::Pause(pause));

    let encoded = encode(&mut story.job);
    assert!(encoded.len() <= Record::MAX_SIZE, "{} bytes", encoded.len());
    assert_eq!(decode(&encoded), story.job);
    assert!(story.job.owed.iter().len() >= 100, "{} spans", story.job.owed.iter().len());
    assert!(story.job.run.is_some() && story.job.restart.is_some() && story.alerts().len() == 4);
}

#[test]
fn output_gives_way_before_an_entry_or_an_owed_time() {
    let mut story = Story::nightly(defaults);
    for day in 1..=20 {
        story.start(&format!("{day} 03:00"));
        let report = Report { output: Some("x".repeat(2_000)), ..Report::default() };
        story.send(
            &format!("{day} 03:00"),
            &Event::End(story.attempt(), Ending { report, ..Outcome::Failed.into() }),
        );
    }

    let job = decode(&encode(&mut story.job));
    let has_output = Vec::from_iter(job.log.0.iter().map(|entry| entry.report.output.is_some()));
    assert!(
        has_output.len() == 20 && has_output[0] && has_output.is_sorted_by(|newer, older| newer >= older)
    );
    assert_eq!(job.cut, None);
}

#[test]
fn a_reader_refuses_another_format_and_an_expression_that_it_cannot_parse() {
    let text = encode(&mut Story::nightly(defaults).job);
    let stored = |text: &str| serde_json::from_str::<Stored>(text).unwrap();

    let newer = stored(&text.replace(r#""format":1"#, r#""format":2"#));
    assert_eq!(newer.decode(|text| text.parse::<When>().ok()), Err(Unreadable::Format(2)));
    assert_eq!(
        stored(&text).decode(|_| None::<When>),
        Err(Unreadable::Expression("0 3 * * * in UTC".into()))
    );
}

//! Two pauses of one job, and the jobs that a prefix selects.

use super::{account::now, *};

async fn leading(lab: &Lab) -> Simba {
    let a = lab.node("a");
    drop(Log::default().start(job(&a, "every 60s"), Duration::ZERO));
    lab.run_for(secs(1)).await;
    a
}

fn options((reason, hours): (Option<&str>, u32)) -> PauseOptions {
    let options = PauseOptions::default().duration(HOUR * hours);
    match reason {
        Some(reason) => options.reason(reason),
        None => options,
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_pause_keeps_the_longer_end_and_both_reasons() {
    for (first, second, reason) in [
        ((Some("outage"), 2), (Some("dispute"), 1), Some("outage; dispute")),
        ((Some("outage"), 1), (Some("dispute"), 2), Some("outage; dispute")),
        ((Some("outage"), 2), (Some("out"), 1), Some("outage; out")),
        ((Some("outage"), 2), (None, 1), Some("outage; no reason given")),
        ((Some("outage"), 1), (Some("outage"), 2), Some("outage")),
        ((None, 2), (Some("outage"), 1), Some("no reason given; outage")),
        ((None, 1), (Some("outage"), 2), Some("outage")),
        ((None, 2), (None, 1), None),
    ] {
        let lab = Lab::new();
        let a = leading(&lab).await;
        for request in [first, second, second] {
            pause(&a, options(request)).await;
        }

        let found = record(&a, "job").await.pause.unwrap();
        assert_eq!(found.reason.as_deref(), reason, "{first:?}, {second:?}");
        assert_eq!(found.until.unwrap().saturating_since(now(&lab)), HOUR * 2);
    }
}

#[tokio::test(start_paused = true)]
async fn many_reasons_never_outgrow_the_record() {
    let lab = Lab::new();
    let a = leading(&lab).await;
    for number in 0..200 {
        pause(&a, PauseOptions::default().reason(&format!("<{number}{}{number}>", "\u{1}".repeat(480))))
            .await;
    }

    let reason = record(&a, "job").await.pause.unwrap().reason.unwrap();
    assert!(reason.starts_with("<0") && reason.contains("...; <199") && reason.matches('<').count() == 2, "{reason:?}");
}

#[tokio::test(start_paused = true)]
async fn a_prefix_selects_exactly_the_jobs_whose_names_begin_with_it() {
    let lab = Lab::new();
    let a = lab.node("a");
    let names = ["job", "job.acme", "job.p", "jobs"];
    for name in names {
        let schedule = a.schedule(name, "every 60s".parse::<When>().unwrap()).unwrap();
        drop(Log::default().start(schedule, Duration::ZERO));
    }
    lab.run_for(secs(70)).await;

    for prefix in ["", "job", "job.", "job.p", "job.p:", "job.p.", "job.acme."] {
        let listed = soon("the jobs", a.inspect().schedules(prefix)).await.unwrap();
        assert_eq!(
            Vec::from_iter(listed.iter().map(|job| job.name.as_str())),
            Vec::from_iter(names.into_iter().filter(|name| name.starts_with(prefix))),
        );
    }
}

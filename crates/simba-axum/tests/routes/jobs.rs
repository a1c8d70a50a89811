//! How the web UI shows jobs and their owed runs.

use std::time::Duration;

use simba::{
    backend::{Record, RecordKind},
    schedule::{Missed, When},
    testing::Cluster,
};
use simba_axum::{Access, view::instant};

use crate::{Tested, get, nested, node, operator_page, pass, until};

/// In real time, because the time between two scans is.
#[tokio::test]
async fn a_job_that_fails_on_another_node_comes_first_and_is_an_event() -> Tested {
    let cluster = Cluster::new();
    cluster.clock().set_unix_millis(simba::clock::Clock::unix_millis(&simba::clock::BootClock));
    let a = node(&cluster, "a")?;
    let b = node(&cluster, "b")?;
    let app = simba_axum::router(&b, Access::everybody());
    get(&app, "/").await;

    for (name, first) in [("archive", 3_600), ("import", 0)] {
        let schedule = a.schedule(name, When::after(Duration::from_secs(3_600))?)?;
        let _job = schedule.initial_delay(Duration::from_secs(first)).run((), |tick, ()| async move {
            tick.set_stderr(
                "\u{1b}[31mdisk full\u{1b}[0m\r\n\tat \u{1b}]8;;file:a\u{1b}\\<write>\u{1b}]8;;\u{7}",
            );
            Err::<(), _>("no disk")
        })?;
    }

    let event = async {
        while !get(&app, "/").await.text.contains("Z: failed") {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), event).await?;

    for (query, expected) in [
        ("", &["import", "archive"][..]),
        ("failing", &["import"]),
        ("not_run_yet", &["archive"]),
        ("ok", &[]),
    ] {
        let page = get(&app, &format!("/?state={query}")).await.text;
        let rows: Vec<_> = page.split("id=\"job-").skip(1).filter_map(|row| row.split('"').next()).collect();
        assert_eq!(rows, expected, "{query}");
    }
    assert!(get(&app, "/?job=import").await.text.contains("<pre>disk full\n\tat &lt;write&gt;</pre>"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_pages_and_the_filter_reach_every_job() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "web-1")?;
    let names: Vec<_> = (0..120).map(|number| format!("tenant-{number:03}")).collect();
    for name in &names {
        let schedule = a.schedule(name, When::every(Duration::from_secs(86_400))?)?;
        let job = schedule.run((), |_, ()| async { Ok::<(), String>(()) })?;
        until(&cluster, "it leads", || job.is_leader()).await;
    }
    let app = simba_axum::router(&a, Access::everybody());

    for (query, expected) in [
        ("", 0..50),
        ("page=2", 50..100),
        ("page=3", 100..120),
        ("page=99", 100..120),
        ("page=-1", 0..50),
        ("filter=TENANT-11+web%2D1", 110..120),
        ("filter=tenant-0&page=3", 50..100),
        ("filter=web-2", 0..0),
    ] {
        let page = get(&app, &format!("/?{query}")).await.text;
        let rows: Vec<_> = page.split("id=\"job-").skip(1).filter_map(|row| row.split('"').next()).collect();
        assert_eq!(rows, names[expected], "{query}");
    }

    assert!(get(&app, "/?filter=tenant").await.text.contains("?filter=tenant&amp;page=2#jobs"));
    assert!(!get(&app, "/?filter=%22%3E%3Cmarquee%3E").await.text.contains("<marquee>"));
    let json = get(&app, "/api/v1/jobs").await.text;
    assert!(names.iter().all(|name| json.contains(name)));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_without_a_leader_says_whether_it_was_removed() -> Tested {
    for is_removed in [false, true] {
        let cluster = Cluster::paused();
        let a = cluster.node("web-1").build()?;
        let job = a.schedule("invoices.acme", When::every(Duration::from_secs(60))?)?.run_fn(async |_| ())?;
        cluster.advance(Duration::from_secs(1)).await;

        if is_removed {
            a.local_schedule(job.name()).switch_off();
        }
        job.stop().await;
        cluster.advance(Duration::from_secs(1)).await;

        let page = get(&simba_axum::router(&a, Access::everybody()), "/").await.text;
        assert!(page.contains("has no leader since web-1"));
        assert_eq!(page.contains("removed or disabled on web-1"), is_removed);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn with_latest_only_each_page_first_offers_the_repair_of_the_newest_run() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let schedule = a.schedule("job", When::every(Duration::from_secs(20))?)?;
    let _job = schedule.latest_only().run_fn(async |_| Err::<(), _>("no disk"))?;
    pass(&cluster, &a, 50).await;
    let newest = instant(a.inspect().history("job").await?.runs[0].scheduled);

    for query in ["", "?job=job"] {
        let text = operator_page(&a, query).await;
        let (before, after) = text.split_once(">Repair<").expect("a button");
        assert!(
            before.contains(" 2 runs</small>") && before.contains(&format!("data-at=\"{newest}\"")),
            "{before}"
        );
        assert!(!before.contains(">Run now<") && !before.contains("simba repair"), "{before}");
        assert!(after.contains(">Run now<"), "{after}");
        assert!(after.contains("A success supersedes") && !after.contains("repairs no owed run"), "{after}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_heading_of_the_owed_runs_counts_the_cleared_ones() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let schedule = a.schedule("job", When::every(Duration::from_secs(100))?)?;
    let _job = schedule.run_fn(async |tick| if tick.is_manual() { Ok(()) } else { Err("no disk") })?;
    pass(&cluster, &a, 110).await;

    let trigger = a.trigger("job")?;
    tokio::spawn(async move { trigger.start(Duration::from_secs(30)).await });
    pass(&cluster, &a, 30).await;

    let page = operator_page(&a, "?job=job").await;
    assert!(page.contains("<small>0 to repair, ") && page.contains(", 1 cleared</small>"), "{page}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_overview_offers_no_run_for_an_uncertain_one() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let schedule = || a.schedule("job", "every 200s at 30s".parse::<When>().expect("a schedule"));
    let first = schedule()?.run_fn(async |_| ())?;
    pass(&cluster, &a, 100).await;
    first.stop().await;
    pass(&cluster, &a, 140).await;
    let job = schedule()?.missed(Missed::Skip).run_fn(async |_| ())?;
    pass(&cluster, &a, 100).await;

    // As if the store had restarted, and might have lost the run for the second 230.
    let in_doubt = |found: Option<&Record>| Some(found?.text.replace(r#"["missed",4]"#, r#"["missed",6]"#));
    a.inspect().update_record(RecordKind::new("job"), job.name(), None, in_doubt).await?;

    let overview = operator_page(&a, "").await;
    assert!(overview.contains("may not have run"), "{overview}");
    assert!(!overview.contains(">Repair<") && !overview.contains(">Run now<"), "{overview}");

    let page = operator_page(&a, "?job=job").await;
    assert!(page.contains("another run has done its work") && page.contains(">Repair<"), "{page}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_overview_offers_no_repair_for_a_run_that_may_have_finished() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let _job = a
        .schedule("job", "every 200s at 30s".parse::<When>()?)?
        .run_fn(async |tick| drop(tick.term().ensure_valid(Duration::from_secs(3_600))))?;
    pass(&cluster, &a, 100).await;

    let overview = operator_page(&a, "").await;
    assert!(overview.contains("is failing") && !overview.contains(">Repair<"), "{overview}");

    let page = operator_page(&a, "?job=job").await;
    assert!(page.contains("it may have finished") && page.contains("<small>uncertain</small>"), "{page}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_views_say_that_a_claim_ahead_of_the_clock_holds_up_a_job() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let right_time = a.inspect().wall_clock().as_millis();
    cluster.clock().set_unix_millis(right_time + 7_200_000);
    let _job = a.schedule("job", When::every(Duration::from_secs(5))?)?.run_fn(async |_| ())?;
    pass(&cluster, &a, 6).await;

    cluster.clock().set_unix_millis(right_time);
    pass(&cluster, &a, 70).await;

    let job = &get(&nested(&a), "/ops/simba/api/v1/jobs").await.json()["jobs"][0];
    assert_eq!(job["held_up_since_ms"], right_time + 5_000);
    assert!(operator_page(&a, "").await.contains("the last claimed run is ahead"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_page_of_a_job_lists_its_backlog_without_buttons() -> Tested {
    let cluster = Cluster::new();
    // The page reads the real clock.
    cluster.clock().set_unix_millis(simba::clock::Clock::unix_millis(&simba::clock::BootClock) - 100_000);
    let a = node(&cluster, "a")?;
    let schedule = a.schedule("job", When::every(Duration::from_secs(20))?)?;
    let _job =
        schedule.missed(Missed::UpTo(30.try_into()?)).run_fn(async |_| std::future::pending::<()>().await)?;
    pass(&cluster, &a, 90).await;

    let job = a.inspect().schedule("job").await?.ok_or("the job")?;
    let owed = job.owed(a.inspect().wall_clock());
    assert!(owed.len() >= 4, "{owed:?}");

    let page = operator_page(&a, "?job=job").await;
    for time in owed {
        assert!(page.contains(&format!("id=\"owed-{}\"", time.scheduled.as_millis())), "{time:?}: {page}");
    }
    assert!(!page.contains(">Repair<") && !page.contains(">Mark done<"), "{page}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_run_that_failed_on_time_is_not_called_overdue() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let schedule = a.schedule("job", When::every(Duration::from_secs(20))?)?;
    let _job = schedule.run_fn(async |_| Err::<(), _>("no disk"))?;
    pass(&cluster, &a, 25).await;

    let page = operator_page(&a, "").await;
    assert!(page.contains("is failing") && !page.contains("overdue by"), "{page}");
    Ok(())
}

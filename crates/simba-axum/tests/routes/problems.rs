//! What the banner of the front page claims.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use simba::{Flow, OnError, schedule::When, testing::Cluster};

use crate::{Tested, banner, node, operator_page, pass, until};

#[tokio::test(start_paused = true)]
async fn a_server_that_was_not_watching_reports_no_health() -> Tested {
    let cluster = Cluster::new();
    let (a, b) = (node(&cluster, "a")?, node(&cluster, "b")?);
    let leader = a.election("mailer")?.start()?;
    until(&cluster, "a leads", || leader.is_leader()).await;
    assert!(banner(&operator_page(&b, "").await).contains("No problems."));

    cluster.cut_off("a");
    until(&cluster, "the lease expires", || cluster.holder("mailer").is_none()).await;
    let page = operator_page(&b, "").await;
    assert!(
        banner(&page).contains("No known problems.</strong> Simba was not watching when mailer"),
        "{page}"
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_cleared_run_is_a_problem() -> Tested {
    let cluster = Cluster::new();
    // The page reads the real clock.
    cluster.clock().set_unix_millis(simba::clock::Clock::unix_millis(&simba::clock::BootClock));
    let a = node(&cluster, "a")?;
    let schedule = a.schedule("job", When::every(Duration::from_secs(100))?)?;
    let _job = schedule.run_fn(async |tick| if tick.is_manual() { Ok(()) } else { Err("no disk") })?;
    pass(&cluster, &a, 101).await;
    let trigger = a.trigger("job")?;
    tokio::spawn(async move { trigger.start(Duration::from_secs(30)).await });
    pass(&cluster, &a, 10).await;

    let page = operator_page(&a, "?state=owing").await;
    assert!(banner(&page).contains("to repair or mark as done"), "{page}");
    assert!(page.contains("id=\"job-job\"") && page.contains("cleared by a manual run"), "{page}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_crash_loop_is_a_problem_until_a_leader_works() -> Tested {
    for on_error in [OnError::StepDown, OnError::Restart] {
        let cluster = Cluster::new();
        let a = node(&cluster, "a")?;
        let starts = Arc::new(AtomicU32::new(0));
        let election = a.election("crasher")?.on_error(on_error);
        let _leader = election.run_while_leader(Arc::clone(&starts), |_, starts| async move {
            if starts.fetch_add(1, Ordering::Relaxed) < 3 {
                Err::<Flow<()>, _>("no disk")
            } else {
                pending().await
            }
        })?;
        let has_started = |times| starts.load(Ordering::Relaxed) >= times;

        until(&cluster, "a failure", || has_started(1)).await;
        assert!(!operator_page(&a, "").await.contains("crash loop"));

        until(&cluster, "three failures", || has_started(4)).await;
        let page = operator_page(&a, "").await;
        assert!(banner(&page).contains("crasher</a> is in a crash loop: it has failed 3 times"), "{page}");
        assert!(page.contains("<title>(1) a \u{b7} Simba<"), "{page}");

        pass(&cluster, &a, 61).await;
        assert!(banner(&operator_page(&a, "").await).contains("No problems."));
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_jobs_of_a_dead_host_are_one_problem_that_names_it() -> Tested {
    let cluster = Cluster::new();
    let (a, b) = (node(&cluster, "web-1")?, node(&cluster, "web-2")?);
    for number in 0..30 {
        let schedule = a.schedule(&format!("tenant-{number}"), When::every(Duration::from_secs(86_400))?)?;
        schedule.run_fn(async |_| ())?.detach();
    }
    pass(&cluster, &b, 30).await;
    cluster.cut_off("web-1");
    pass(&cluster, &b, 30).await;

    let page = operator_page(&b, "").await;
    let text = banner(&page);
    assert!(text.contains("and 26 more</a> have no leader since web-1 stopped leading"), "{text}");
    assert!(text.matches("no leader").count() == 1 && !text.contains("retire"), "{text}");
    assert!(banner(&operator_page(&b, "?job=tenant-7").await).contains("has no leader since web-1"));
    Ok(())
}

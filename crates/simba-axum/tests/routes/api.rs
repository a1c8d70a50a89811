//! The health checks, the JSON, the events, and the leases in the web UI.

use std::{collections::BTreeSet, future::poll_fn, pin::Pin, time::Duration};

use axum::{
    Router,
    body::Body,
    http::{Request, StatusCode},
};
use futures_util::Stream;
use serde_json::Value;
use simba::{Flow, group::Partition, observing::SessionStatus, schedule::When, testing::Cluster};
use simba_axum::Access;
use tower::ServiceExt;

use crate::{Tested, get, nested, node, operator_page, until};

#[tokio::test(start_paused = true)]
async fn a_load_balancer_finds_the_leader() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let b = node(&cluster, "b")?;
    let on_a = nested(&a);
    let on_b = nested(&b);
    let leader = a.election("report")?.start()?;
    until(&cluster, "a leads", || leader.is_leader()).await;
    let _standby = b.election("report")?.start()?;
    let stands_by = || b.snapshot().election("report").is_some() && b.status() == SessionStatus::Live;
    until(&cluster, "b stands by", stands_by).await;

    assert_eq!(get(&on_a, "/ops/simba/leader/report").await.status, StatusCode::OK);
    assert_eq!(get(&on_b, "/ops/simba/leader/report").await.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(get(&on_a, "/ops/simba/leader/other").await.status, StatusCode::NOT_FOUND);
    for app in [&on_a, &on_b] {
        assert_eq!(get(app, "/ops/simba/readyz").await.status, StatusCode::OK, "a standby is ready");
    }
    assert!(get(&on_a, "/ops/simba/metrics").await.text.contains("simba_leader{name=\"report\"} 1\n"));

    // Nobody may be sent to a node whose deadline has passed, even before its engine has noticed.
    cluster.cut_off("a");
    cluster.clock().advance(Duration::from_secs(60));
    assert_eq!(get(&on_a, "/ops/simba/leader/report").await.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(get(&on_a, "/ops/simba/readyz").await.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(get(&on_a, "/ops/simba/healthz").await.status, StatusCode::OK, "a restart would not help");
    a.close().await;
    assert_eq!(get(&on_a, "/ops/simba/healthz").await.status, StatusCode::SERVICE_UNAVAILABLE);
    b.close().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_json_and_the_page_show_the_whole_store() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "web-a")?;
    let b = node(&cluster, "web-b")?;
    let app = nested(&b);
    let leader = a.election("report")?.start()?;
    until(&cluster, "a leads", || leader.is_leader()).await;
    let work = |partition: Partition, ()| async move {
        partition.term().revoked().await;
        Ok::<_, String>(())
    };
    let group = a.group("billing", 4)?.run((), work)?;
    until(&cluster, "a owns all", || group.assignment().owned.len() == 4).await;
    let every = When::every(Duration::from_secs(3_600))?;
    let _job = a.schedule("nightly", every)?.run((), |_, ()| async { Ok::<_, String>(()) })?;
    until(&cluster, "the job has a leader", || cluster.holder("nightly").is_some()).await;

    let lease = get(&app, "/ops/simba/api/v1/leases/report").await.json();
    assert_eq!((&lease["state"], &lease["token"]), (&"held".into(), &"1".into()), "{lease}");
    assert_eq!(lease["owner"]["node"], "web-a");
    assert_eq!(get(&app, "/ops/simba/api/v1/leases/never").await.json()["state"], "free");
    assert_eq!(get(&app, "/ops/simba/api/v1/leases/a%3Cb").await.status, StatusCode::BAD_REQUEST);
    let groups = get(&app, "/ops/simba/api/v1/groups").await.json();
    assert_eq!(groups["groups"][0]["owners"]["3"], "web-a", "{groups}");
    assert!(groups["age_ms"].is_u64(), "{groups}");
    assert_eq!(get(&app, "/ops/simba/api/v1/nodes").await.json()["nodes"][0]["node"], "web-a");
    assert_eq!(get(&app, "/ops/simba/api/v1/jobs").await.json()["jobs"][0]["name"], "nightly");
    let own = get(&app, "/ops/simba/api/v1/snapshot").await.json();
    assert_eq!((&own["node"], &own["session"]["status"]), (&"web-b".into(), &"live".into()), "{own}");

    // What a program writes itself has the same words.
    let keys = |value: &Value| value.as_object().expect("an object").keys().cloned().collect::<BTreeSet<_>>();
    let written = serde_json::to_value(a.inspect().who("report").await?)?;
    let of_the_answer = BTreeSet::from(["age_ms".to_owned(), "v".to_owned()]);
    assert_eq!(&keys(&lease) - &keys(&written), of_the_answer, "{written}");
    assert_eq!(keys(&lease["owner"]), keys(&written["owner"]));
    let written = serde_json::to_value(b.snapshot())?;
    assert!((&keys(&own) - &keys(&written)).is_subset(&of_the_answer), "{written}");
    assert_eq!(keys(&own["session"]), keys(&written["session"]));

    let page = get(&app, "/ops/simba").await;
    assert!(page.policy.contains("default-src 'none'") && !page.policy.contains("unsafe"), "{}", page.policy);
    let nonce =
        page.policy.split("'nonce-").nth(1).and_then(|rest| rest.split('\'').next()).expect("a nonce");
    assert_eq!(page.text.matches(&format!("nonce=\"{nonce}\"")).count(), 2, "the style and the script");
    for part in ["id=\"lease-report\"", "id=\"job-nightly\"", "4 of 4 partitions", "href=\"simba/metrics\""] {
        assert!(page.text.contains(part), "{part} in {}", page.text);
    }
    assert_ne!(get(&app, "/ops/simba").await.policy, page.policy, "each answer has its own nonce");
    let within_a_service_with_state: Router<String> =
        Router::new().merge(simba_axum::router(&b, Access::everybody()));
    let alone = get(&within_a_service_with_state.with_state("state".to_owned()), "/").await.text;
    assert!(alone.contains("href=\"metrics\""), "{alone}");
    assert!(get(&app, "/ops/simba?lease=billing").await.text.contains("4 of 4 partitions"));
    assert!(get(&app, "/ops/simba?content").await.text.starts_with("<div id='content'"));
    b.close().await;
    a.close().await;
    Ok(())
}

/// The events that a reader gets who has seen this one last, up to the one that contains the text.
async fn events_until(app: &Router, last: Option<&str>, text: &str) -> Vec<(String, Value)> {
    // A thread writes the journal. A blocking task freezes virtual time meanwhile, so the stream does not
    // reach its time limit first.
    let (_reading, finished) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || finished.recv_timeout(Duration::from_secs(60)));

    let mut request = Request::get("/ops/simba/api/v1/events");
    if let Some(last) = last {
        request = request.header("last-event-id", last);
    }
    let response =
        app.clone().oneshot(request.body(Body::empty()).expect("a request")).await.expect("an answer");

    let mut stream = response.into_body().into_data_stream();
    let mut whole = String::new();
    while !whole.contains(text) {
        let part = poll_fn(|cx| Pin::new(&mut stream).poll_next(cx)).await.expect("more").expect("a part");
        whole.push_str(std::str::from_utf8(&part).expect("a text"));
    }

    let field =
        |event: &str, name: &str| event.lines().find_map(|line| Some(line.strip_prefix(name)?.to_owned()));
    let event = |event: &str| {
        let data = field(event, "data: ")?;
        Some((field(event, "id: ").unwrap_or_default(), serde_json::from_str(&data).expect("JSON")))
    };
    whole.split("\n\n").filter_map(event).collect()
}

#[tokio::test(start_paused = true)]
async fn a_reader_learns_why_a_term_was_lost_and_misses_nothing() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let app = nested(&a);
    let leader = a.election("report")?.start()?;
    let failing = a.election("broken")?.run_while_leader((), |_, ()| async {
        Err::<Flow<()>, _>("<script>alert('a')</script>\n\ndata: b")
    })?;
    until(&cluster, "a leads", || leader.is_leader()).await;
    let all = events_until(&app, Some("of another process"), "work_failed").await;
    let elected = all.iter().position(|(_, event)| event["event"] == "elected" && event["lease"] == "report");
    let (id, event) = &all[elected.expect("the election")];
    assert_eq!(event["token"], "1", "{event}");
    failing.stop().await;

    cluster.cut_off("a");
    until(&cluster, "the term is lost", || !leader.is_leader()).await;
    let later = events_until(&app, Some(id), "deadline_passed").await;
    assert_eq!(
        all.get(elected.expect("the election") + 1).map(|next| &next.0),
        later.first().map(|next| &next.0)
    );
    let (_, lost) = later.last().expect("the loss");
    assert_eq!((&lost["event"], &lost["lease"]), (&"revoked".into(), &"report".into()), "{lost}");
    assert!(lost["text"].as_str().is_some_and(|text| text.contains("disconnected this node")), "{lost}");

    let page = get(&app, "/ops/simba").await.text;
    assert!(page.contains("&lt;script&gt;alert(&#39;a&#39;)&lt;/script&gt;"), "{page}");
    assert!(!page.contains("<script>alert"), "an error is text");
    assert!(page.contains("lost the lease: no renewal succeeded"), "{page}");
    a.close().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn the_api_serves_no_stale_data_during_an_outage() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let app = nested(&a);
    let _leader = a.election("report")?.start()?;
    until(&cluster, "a leads", || cluster.holder("report").is_some()).await;

    let leases = || get(&app, "/ops/simba/api/v1/leases/report");
    assert_eq!(leases().await.json()["state"], "held");

    cluster.cut_off("a");
    // The endpoints cache a reply for about a second of real time.
    let mut after = leases().await;
    for _ in 0..1_200 {
        if after.status != StatusCode::OK {
            break;
        }
        std::thread::sleep(Duration::from_millis(50));
        after = leases().await;
    }

    assert_eq!(
        (after.status, after.text.contains("disconnected this node")),
        (StatusCode::SERVICE_UNAVAILABLE, true)
    );
    let page = get(&app, "/ops/simba").await.text;
    assert!(page.contains("<strong>Stale data:</strong> the store has not responded since"), "{page}");
    assert!(page.contains("id=\"lease-report\"") && !page.contains("id='verdict'"), "{page}");

    a.close().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_node_is_not_ready_after_a_failed_renewal() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let app = nested(&a);
    let leader = a.election("report")?.start()?;
    until(&cluster, "a leads", || leader.is_leader()).await;
    cluster.cut_off("a");
    until(&cluster, "a renewal fails", || a.status() == SessionStatus::Suspended).await;
    assert_eq!(get(&app, "/ops/simba/readyz").await.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(get(&app, "/ops/simba/leader/report").await.status, StatusCode::OK, "its term is valid");
    cluster.heal("a");
    until(&cluster, "a renewal succeeds", || a.status() == SessionStatus::Live).await;
    assert_eq!(get(&app, "/ops/simba/readyz").await.status, StatusCode::OK);
    a.close().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_name_that_only_resembles_a_partition_is_shown() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let group = a.group("billing", 2)?.run((), |_, ()| std::future::pending::<()>())?;
    let similar = [a.election("billing.2026")?.start()?, a.election("billing.01")?.start()?];
    let leads = || similar.iter().all(|election| election.is_leader());
    until(&cluster, "a owns all", || group.assignment().owned.len() == 2 && leads()).await;
    let page = get(&nested(&a), "/ops/simba").await.text;
    let is_shown = |name| page.contains(&format!("id=\"lease-{name}\""));
    assert_eq!(["billing.2026", "billing.01", "billing.1"].map(is_shown), [true, true, false], "{page}");
    a.close().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn every_endpoint_shows_the_holders_of_keys_and_permits() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "keys")?;
    let b = node(&cluster, "permits")?;
    let mut held = Vec::new();
    for key in [&b"a/b c+"[..], b"%20", b"\xff<", b"", b"a.s:", &[b'/'; 99]] {
        held.push(a.keyed_lock("file", key)?.acquire().await?);
    }
    let permit = b.semaphore("api", 1)?.acquire().await?;

    let app = simba_axum::store_router(&a.inspect(), "memory", Access::everybody());
    let page = get(&app, "/").await.text;
    for lock in &held {
        let name = lock.name().as_str();
        let encoded = name.replace('%', "%25").replace('#', "%23").replace('+', "%2B");
        assert!(page.contains(&format!("href=\"?lease={encoded}\"")), "{name} in {page}");
        for text in [&encoded, &name.replace('#', "%23")] {
            let lease = get(&app, &format!("/api/v1/leases/{text}")).await.json();
            assert_eq!((&lease["name"], &lease["owner"]["node"]), (&name.into(), &"keys".into()), "{text}");
            assert!(get(&app, &format!("/?lease={text}")).await.text.contains("<dt>Held for"), "{text}");
            assert_eq!(get(&nested(&a), &format!("/ops/simba/leader/{text}")).await.status, StatusCode::OK);
        }
    }

    let count = |list: &Value| list.as_array().map(Vec::len);
    let all = get(&app, "/api/v1/leases").await.json();
    assert_eq!(
        (count(&all["keys"]), &all["semaphores"][0]["holders"]["0"]["owner"]["node"]),
        (Some(6), &"permits".into())
    );
    assert_eq!(count(&get(&app, "/api/v1/leases/file").await.json()["keys"]), Some(6));
    assert_eq!(get(&app, "/api/v1/leases/api").await.json()["state"], "held");
    assert_eq!(count(&get(&app, "/api/v1/nodes").await.json()["nodes"]), Some(2));
    for (path, row) in [("/", "api.s:0"), ("/?lease=api", "api.s:0"), ("/?lease=file", "~file=a.s:")] {
        assert!(get(&app, path).await.text.contains(&format!("id=\"lease-{row}\"")), "{path}");
    }

    let metrics = get(&app, "/metrics").await.text;
    for series in ["sessions 2", "keyed_locks_held{name=\"file\"} 6", "permits_held{name=\"api\"} 1"] {
        assert!(metrics.contains(&format!("simba_store_{series}\n")), "{series} in {metrics}");
    }
    assert!(!metrics.contains('~'), "a key has no series");

    drop((held, permit));
    a.close().await;
    b.close().await;
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_name_that_only_resembles_bookkeeping_is_shown() -> Tested {
    let cluster = Cluster::new();
    let a = node(&cluster, "a")?;
    let names = ["shard.d:1", "shard.p:every_5s", "shard.t:", "shard.s:", "shard.m:", "zone.m:4.1"];
    let _elections = names.map(|name| a.election(name).expect("a name").start().expect("an election"));
    until(&cluster, "a leads", || names.iter().all(|name| cluster.holder(name).is_some())).await;

    let page = operator_page(&a, "").await;
    let metrics =
        get(&simba_axum::store_router(&a.inspect(), "memory:", Access::everybody()), "/metrics").await.text;
    for name in names {
        assert!(page.contains(&format!("id=\"lease-{name}\"")), "{name}: {page}");
        assert!(metrics.contains(&format!("\"{name}\"")), "{name}: {metrics}");
    }
    Ok(())
}

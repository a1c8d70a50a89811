//! The web UI and `simba top` say "no problems" only if there are none.

use std::{fs, thread::sleep, time::Duration};

use rustix::process::Signal;
use simba_services::Redis;

use crate::{
    page::{address, get},
    sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, SHORT_LEASE, until},
};

pub(super) fn front_page(server: &Running) -> String {
    get(&address(server), "/?content", "")
}

pub(super) fn until_it_shows(server: &Running, text: &str) {
    until(text, || front_page(server).contains(text).then_some(()));
}

#[test]
fn a_leader_that_dies_during_an_outage_is_a_problem() {
    let sandbox = CliSandbox::new();
    let mut redis = Redis::start_durable();
    let url = format!("--url={}", redis.url());
    let leader = sandbox.spawn(&[
        "lead",
        "mailer",
        &url,
        "--node=web-1",
        "--lease=15s",
        "--renew=1s",
        "--",
        "sleep",
        "600",
    ]);
    leader.until_it_says("leading");
    let server = sandbox.spawn(&["serve", "--listen=0", &url]);
    until_it_shows(&server, "No problems.");

    redis.kill();
    leader.signal(Signal::KILL);
    until_it_shows(&server, "Stale data");
    // The lease must expire before the store is back.
    sleep(Duration::from_secs(16));
    redis.start_again();

    until_it_shows(&server, "mailer</a> has had no owner since web-1 lost it");
    assert!(!front_page(&server).contains("has not seen a term end"));
    server.end();

    let restarted = sandbox.spawn(&["serve", "--listen=0", &url]);
    until_it_shows(&restarted, "No known problems.</strong> Simba was not watching when mailer");
    let top = sandbox.run(&["top", &url]).out;
    assert!(top.contains("no known problems") && top.contains("when mailer"), "{top}");
    restarted.end();
}

#[test]
fn on_redis_a_leader_says_that_it_lost_its_lease_in_an_outage() {
    let sandbox = CliSandbox::new();
    let redis = Redis::start();
    let url = format!("--url={}", redis.url());
    let leader = sandbox.spawn(&["lead", "mailer", &url, SHORT_LEASE, "--listen=0", "--", "sleep", "600"]);
    leader.until_it_says("with token");

    redis.process().freeze();
    let page = until("the end", || Some(front_page(&leader)).filter(|page| page.contains("id=\"end-")));
    redis.process().thaw();
    assert!(page.contains("lost the lease") && !page.contains("stepped down"), "{page}");
    leader.end();
}

#[test]
fn a_leader_that_dies_while_no_browser_is_open_is_not_called_healthy() {
    let sandbox = CliSandbox::new();
    let leader = sandbox.spawn(&["lead", "mailer", "--lease=5s", "--", "sleep", "600"]);
    sandbox.until_held("mailer");
    let node = sandbox.spawn(&["lead", "other", "--listen=0", LONG_LEASE, "--", "sleep", "600"]);
    let servers = [node, sandbox.spawn(&["serve", "--listen=0"])];
    servers.iter().for_each(|server| until_it_shows(server, "No problems."));

    leader.signal(Signal::KILL);
    until("the expiry", || (sandbox.run(&["who", "mailer"]).code == Some(1)).then_some(()));
    for server in servers {
        // The first reply may be from a scan before the expiry.
        let page = until("the end", || Some(front_page(&server)).filter(|page| page.contains("id=\"end-")));
        assert!(
            page.contains("mailer</a> has had no owner") || page.contains("not watching when mailer"),
            "{page}"
        );
        server.end();
    }
}

#[test]
fn a_crash_loop_is_a_problem_whatever_restarts_the_command() {
    let sandbox = CliSandbox::new();
    let lead = |name, on_exit| ["lead", name, on_exit, "--node=web-1", LONG_LEASE, OFTEN, "-c", "exit 1"];
    for _ in 0..3 {
        assert_eq!(sandbox.run(&lead("supervised", "--on-exit=quit")).code, Some(1));
    }
    let leaders = [lead("contends", "--on-exit=contend"), lead("restarts", "--on-exit=restart")];
    let leaders = leaders.map(|args| sandbox.spawn(&args));
    let daemon = sandbox.spawn(&[
        "lead",
        "forks",
        "--on-exit=restart",
        LONG_LEASE,
        "--renew=30s",
        "-c",
        "sleep 600 &",
    ]);
    let server = sandbox.spawn(&["serve", "--listen=0"]);

    for name in ["supervised", "contends", "restarts", "forks"] {
        until_it_shows(&server, &format!("{name}</a> is in a crash loop"));
        assert!(front_page(&server).contains(&format!("id=\"lease-{name}\"")));
        assert!(sandbox.run(&["top"]).out.contains(&format!("! {name} is in a crash loop")));
    }
    leaders.into_iter().chain([daemon, server]).for_each(|process| drop(process.end()));
}

#[test]
fn the_views_have_the_words_of_a_check_that_fails_for_cleared_runs() {
    let sandbox = CliSandbox::new();
    let host = sandbox.spawn(&["every", "job", "--every=1s", LONG_LEASE, OFTEN, "-c", "test -e fixed"]);
    until("a failure", || sandbox.run(&["jobs"]).out.contains("owes").then_some(()));
    fs::write(sandbox.path("fixed"), "").unwrap();
    assert_eq!(sandbox.run(&["trigger", "job", "--wait", "--timeout=60s"]).code, Some(0));
    until("the cleared runs", || sandbox.run(&["jobs"]).out.contains("cleared by").then_some(()));

    let words = "to repair or mark as done; see ";
    let check = sandbox.run(&["jobs", "--check", "--owed"]);
    assert!(check.code == Some(1) && check.err.contains(words), "{check:?}");
    assert!(sandbox.run(&["top"]).out.contains(words));
    let server = sandbox.spawn(&["serve", "--listen=0"]);
    until_it_shows(&server, words);
    server.end();
    host.end();
}

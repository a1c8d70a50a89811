//! A service that has lost its owner stays in the banner, and an outdated repair is refused, on SQLite and on
//! PostgreSQL.

use std::{
    io::{Write, read_to_string},
    net::TcpStream,
};

use rustix::process::Signal;
use simba_services::Postgres;

use super::{
    Console,
    banner::{front_page, until_it_shows},
};
use crate::{
    page::{address, get},
    sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, until},
};

/// Long enough to survive a busy machine, and short enough to wait for.
const LEASE: &str = "--lease=12s";

/// Declares each case as a test on both stores. A case gets a store, and a `simba serve` that watches it.
macro_rules! on_both_stores {
    ($($case:ident),*) => {
        mod sqlite {
            $(#[test] fn $case() { super::on_sqlite(super::$case); })*
        }
        mod postgres {
            $(#[test] fn $case() { super::on_postgres(super::$case); })*
        }
    };
}

on_both_stores!(
    other_losses_do_not_displace_a_dead_leader,
    a_dead_owner_of_a_slot_is_a_problem_until_any_slot_has_a_new_one,
    a_leader_whose_only_host_is_drained_is_a_problem,
    a_leader_that_dies_while_the_server_is_paused_is_a_problem,
    a_group_whose_command_keeps_failing_is_reported_as_that,
    a_repair_is_refused_after_a_pause_that_its_dialog_has_not_shown
);

fn on_sqlite(case: fn(&mut Console, &Running)) {
    let sandbox = CliSandbox::new();
    let url = format!("sqlite:{}", sandbox.path("simba.db").display());
    watch(Console { sandbox, url, printed: Vec::new() }, case);
}

fn on_postgres(case: fn(&mut Console, &Running)) {
    let server = Postgres::start();
    watch(Console::at(server.url("postgres")), case);
}

fn watch(mut console: Console, case: fn(&mut Console, &Running)) {
    console.expect(&["schema", "apply", "--yes"], 0, "");
    let server = console.spawn(&["serve", "--listen=0"]);
    until_it_shows(&server, "No problems.");
    case(&mut console, &server);
    server.end();
}

fn lead(console: &Console, name: &str, flags: &[&str]) -> Running {
    let leader = console.spawn(&[&["lead", name], flags, &["--", "sleep", "600"]].concat());
    leader.until_it_says("with token");
    leader
}

fn banner(page: &str) -> &str {
    page.split_once("id='verdict'").and_then(|(_, rest)| rest.split("<section").next()).unwrap_or_default()
}

fn other_losses_do_not_displace_a_dead_leader(console: &mut Console, server: &Running) {
    let problem = "mailer</a> has had no owner since web-1 lost it";
    let leader = lead(console, "mailer", &["--node=web-1", LEASE]);
    until_it_shows(server, "id=\"lease-mailer\"");
    leader.signal(Signal::KILL);
    until_it_shows(server, problem);

    // So many processes slow each other down at their start.
    let lock = |n| {
        console.spawn(&[
            "run",
            &format!("lock-{n}"),
            &format!("--node=app-{n}"),
            "--lease=30s",
            "--",
            "sleep",
            "600",
        ])
    };
    let locks = Vec::from_iter((0..21).map(lock));
    (0..21).for_each(|n| until_it_shows(server, &format!("id=\"lease-lock-{n}\"")));
    locks.iter().for_each(|lock| lock.signal(Signal::KILL));
    until_it_shows(server, "22 free, previously held");
    assert!(banner(&front_page(server)).contains(problem), "{}", front_page(server));

    console.expect(&["retire", "mailer"], 0, "retired");
    until("the retirement", || (!front_page(server).contains(problem)).then_some(()));

    // The retirement does not cover a later term.
    let leader = lead(console, "mailer", &["--node=web-1", LEASE]);
    until_it_shows(server, "id=\"lease-mailer\"");
    leader.signal(Signal::KILL);
    until_it_shows(server, problem);
}

fn a_dead_owner_of_a_slot_is_a_problem_until_any_slot_has_a_new_one(console: &mut Console, server: &Running) {
    let start = |node| lead(console, "crawler", &["--slots=8", node, LEASE, OFTEN]);
    let [first, second] = ["--node=web-1", "--node=web-2"].map(start);
    until_it_shows(server, "2 of 8 permits held");
    // The second owner must be older than the last renewal of the first.
    std::thread::sleep(std::time::Duration::from_secs(4));

    first.signal(Signal::KILL);
    until_it_shows(server, "crawler</a> has had only 1 of 2 owners since web-1 lost a slot");
    second.signal(Signal::KILL);
    until_it_shows(server, "crawler</a> has had no owner since");
    assert_eq!(front_page(server).matches("id=\"lease-crawler.s:").count(), 2, "their rows stay");

    let third = start("--node=web-3");
    until_it_shows(server, "has had only 1 of 2 owners");
    let fourth = start("--node=web-4");
    until_it_shows(server, "No problems.");
    third.end();
    fourth.end();
}

fn a_leader_whose_only_host_is_drained_is_a_problem(console: &mut Console, server: &Running) {
    let leader = lead(console, "mailer", &["--node=web-1", LONG_LEASE, OFTEN]);
    until_it_shows(server, "id=\"lease-mailer\"");

    let problem = "mailer</a> has had no owner since web-1 was drained";
    console.expect(&["drain", "--for=1h"], 0, "");
    until_it_shows(server, problem);
    assert!(front_page(server).contains("id=\"lease-mailer\""), "its row stays");

    leader.end();
    until_it_shows(server, "No process holds a lease.");
    assert!(front_page(server).contains(problem), "the host is shut down");

    console.expect(&["drain", "--end"], 0, "");
    let leader = lead(console, "mailer", &["--node=web-1", LONG_LEASE]);
    until_it_shows(server, "No problems.");

    // A clean stop is an operator's decision.
    leader.end();
    until_it_shows(server, "No process holds a lease.");
    assert!(front_page(server).contains("No problems."));
}

fn a_leader_that_dies_while_the_server_is_paused_is_a_problem(console: &mut Console, server: &Running) {
    let leader = lead(console, "mailer", &["--node=web-1", LEASE, OFTEN]);
    until_it_shows(server, "id=\"lease-mailer\"");

    server.freeze();
    leader.signal(Signal::KILL);
    until("the expiry", || (console.run(&["who", "mailer"]).code == Some(1)).then_some(()));
    server.signal(Signal::CONT);
    until_it_shows(server, "mailer</a> has had no owner since web-1 lost it");
}

fn a_group_whose_command_keeps_failing_is_reported_as_that(console: &mut Console, server: &Running) {
    let members = [("billing", "--partitions=2"), ("solo", "--partitions=1")].map(|(name, partitions)| {
        console.spawn(&["join", name, partitions, "--node=web-1", LONG_LEASE, OFTEN, "-c", "exit 1"])
    });
    until_it_shows(server, "billing</a> is in a crash loop");
    until_it_shows(server, "solo</a> is in a crash loop");

    // The member of `solo` leaves its group, in case a standby can do the work.
    let is_empty = |page: &String| page.contains("<p class='legend'></p>");
    let page = until("its absence", || Some(front_page(server)).filter(is_empty));
    assert_eq!(banner(&page).matches("see the log on web-1").count(), 2, "{page}");
    assert!(!banner(&page).contains("retire"), "{page}");
    members.into_iter().for_each(|member| drop(member.end()));
}

fn a_repair_is_refused_after_a_pause_that_its_dialog_has_not_shown(console: &mut Console, _: &Running) {
    const LOGIN: &str = "Authorization: Basic YTpvcGVuIHNlc2FtZQ==\r\n";
    std::fs::write(console.sandbox.path("password"), "open sesame").unwrap();
    let server = console.spawn(&["serve", "--listen=0", "--allow-actions", "--password-file=password"]);
    let command = "test -e failed || { touch failed; exit 1; }; test -z \"$SIMBA_BY_HAND\" || touch repaired";
    let host = console.spawn(&["every", "job", "--every=2s", LONG_LEASE, OFTEN, "-c", command]);

    let open = |with: &str| {
        until("the button", || {
            let page = get(&address(&server), "/?job=job&content", LOGIN);
            let tag = page.split_once("data-action=\"repair\"")?.1.split('>').next()?;
            let field = |name| tag.split_once(&format!("data-{name}=\""))?.1.split('"').next();
            tag.contains(with)
                .then(|| serde_json::json!({ "at": field("at"), "seen": field("seen") }).to_string())
        })
    };
    let confirm = |body: String| {
        let mut stream = TcpStream::connect(address(&server)).unwrap();
        let headers = format!("{LOGIN}Content-Type: application/json\r\nContent-Length: {}\r\n", body.len());
        write!(stream, "POST /api/v1/jobs/job/repair HTTP/1.0\r\n{headers}\r\n{body}").unwrap();
        read_to_string(stream).unwrap()
    };

    let outdated = open("failed");
    console.expect(&["pause", "job", "--reason=wrong amounts"], 0, "paused");
    let reply = confirm(outdated);
    assert!(reply.contains(" 409 ") && reply.contains("wrong amounts"), "{reply}");
    assert!(!console.sandbox.path("repaired").exists());

    let reply = confirm(open("wrong amounts"));
    assert!(reply.contains("\"state\":\"triggered\""), "{reply}");
    console.sandbox.until_there("repaired");
    host.end();
    server.end();
}

//! The page: `simba serve`, and `--listen` of the commands that run others.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    sync::atomic::{AtomicU64, Ordering},
};

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, now_ns, side_by_side, until};

/// Where a process says that its page is.
pub(crate) fn address(process: &Running) -> String {
    let named = |text: String| {
        let (_, rest) = text.split_once("http://")?;
        Some(rest.split_once('/')?.0.to_owned())
    };
    until("the address", || named(process.err()))
}

/// The answer to a request with these headers, which end with a line break each.
pub(crate) fn get(address: &str, path: &str, headers: &str) -> String {
    request(address, &format!("GET {path}"), headers)
}

pub(crate) fn request(address: &str, line: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("it listens");
    write!(stream, "{line} HTTP/1.1\r\nConnection: close\r\n{headers}\r\n").expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers with a text");
    answer
}

#[test]
fn a_store_is_shown_to_this_host_only() {
    let sandbox = CliSandbox::new();
    let job = sandbox.spawn(&["run", "job", "--node", "web-7", "--", "sleep", "60"]);
    sandbox.until_held("job");
    let server = sandbox.spawn(&["serve", "--listen", "0"]);
    let address = address(&server);

    let page = get(&address, "/", &format!("Host: {address}\r\n"));
    assert!(page.starts_with("HTTP/1.1 200") && page.contains("id=\"lease-job\""), "{page}");
    let lease = get(&address, "/api/v1/leases/job", "Host: localhost\r\n");
    assert!(lease.contains("\"node\":\"web-7\""), "{lease}");
    let foreign = get(&address, "/api/v1/leases", "Host: rebound.example\r\n");
    assert!(foreign.starts_with("HTTP/1.1 421") && !foreign.contains("web-7"), "{foreign}");
    let taken = sandbox.run(&["serve", "--listen", &address]);
    assert_eq!((taken.code, taken.err.contains("choose another port")), (Some(64), true), "{taken:?}");
    assert_eq!(server.end().code, Some(0));
    job.end();
}

#[test]
fn an_election_without_a_leader_keeps_its_series_among_locks_with_similar_names() {
    let sandbox = CliSandbox::new();
    let leader = sandbox.spawn(&["lead", "worker.7", "--", "sleep", "60"]);
    sandbox.until_held("worker.7");
    let url = format!("sqlite:{}", sandbox.path("simba.db").display());
    let client = simba::Simba::builder_from_url(&url).expect("a store").build().expect("a client");
    for number in 100..250 {
        let lock = client.lock(&format!("worker.{number}")).expect("a name");
        drop(simba::blocking::wait(lock.acquire()).expect("no runtime").expect("it is free"));
    }
    simba::blocking::wait(client.close()).expect("no runtime");
    let server = sandbox.spawn(&["serve", "--listen", "0"]);
    let shows = |line: &str| get(&address(&server), "/metrics", "").contains(line).then_some(());
    until("the leader", || shows("simba_store_lease_held{name=\"worker.7\"} 1"));
    until("the locks have no series", || shows("simba_store_leases_omitted 150"));
    leader.end();
    until("no leader", || shows("simba_store_lease_held{name=\"worker.7\"} 0"));
    server.end();
}

#[test]
fn other_hosts_need_a_password() {
    let sandbox = CliSandbox::new();
    // It ends before it opens the address.
    for verb in [
        &["serve"][..],
        &["lead", "job"],
        &["every", "job", "--every", "1h"],
        &["join", "group", "--partitions", "1"],
    ] {
        let run = if verb == ["serve"] { &[][..] } else { &["--", "true"] };
        let refused = sandbox.run(&[verb, &["--listen", "0.0.0.0:7462"], run].concat());
        assert_eq!(refused.code, Some(64), "{refused:?}");
        assert!(refused.err.contains("add --password-file FILE"), "{refused:?}");
    }
    fs::write(sandbox.path("short"), "1234567\n").expect("a file");
    let short = sandbox.run(&["serve", "--listen", "0", "--password-file", "short"]);
    assert_eq!((short.code, short.err.contains("at least 8 characters")), (Some(64), true), "{short:?}");

    let mut command =
        sandbox.simba(&["lead", "job", "--listen", "0", "-c", "env > env; touch there; exec sleep 60"]);
    let leader = Running::of(command.env("SIMBA_LISTEN__PASSWORD", "open sesame\n"));
    let address = address(&leader);
    sandbox.until_there("there");
    assert!(!sandbox.read("env").contains("sesame"), "the command does not get the password");
    // Load balancers have none, and learn only yes or no.
    for (path, code) in [("/healthz", 200), ("/readyz", 200), ("/leader/job", 200), ("/leader/other", 404)] {
        let answer = get(&address, path, "Host: lb.example\r\n");
        assert!(answer.starts_with(&format!("HTTP/1.1 {code}")), "{path}: {answer}");
    }
    // `simba:open sesame`, and `simba:open says me`.
    for (login, code) in [
        ("", 401),
        ("Authorization: Basic c2ltYmE6b3BlbiBzZXNhbWU=\r\n", 200),
        ("Authorization: Basic c2ltYmE6b3BlbiBzYXlzIG1l\r\n", 401),
    ] {
        let answer = get(&address, "/metrics", &format!("Host: web-7.example\r\n{login}"));
        assert!(answer.starts_with(&format!("HTTP/1.1 {code}")), "{login}: {answer}");
        assert_eq!(answer.contains("simba_leader{name=\"job\"} 1"), code == 200, "{answer}");
    }
    leader.end();
}

#[test]
fn parallel_guesses_share_one_rate_limit() {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("password"), "open sesame\n").expect("a file");
    let leader =
        sandbox.spawn(&["lead", "job", "--listen", "0", "--password-file", "password", "--", "sleep", "60"]);
    let address = address(&leader);
    until("its start", || get(&address, "/readyz", "").starts_with("HTTP/1.1 200").then_some(()));
    let compared = AtomicU64::new(0);
    let begun = now_ns();
    side_by_side(0..60, |_| {
        let answer = get(&address, "/metrics", "Authorization: Basic c2ltYmE6b3BlbiBzYXlzIG1l\r\n");
        assert!(answer.starts_with("HTTP/1.1 401") || answer.starts_with("HTTP/1.1 429"), "{answer}");
        compared.fetch_add(answer.starts_with("HTTP/1.1 401").into(), Ordering::Relaxed);
    });
    let allowed = 5 + (now_ns() - begun) / 1_000_000_000;
    assert!((5..=allowed).contains(&compared.into_inner()), "five, and then one a second");
    let right = || get(&address, "/metrics", "Authorization: Basic c2ltYmE6b3BlbiBzZXNhbWU=\r\n");
    until("the right password to work", || right().starts_with("HTTP/1.1 200").then_some(()));
    leader.end();
}

/// Sends a request, and reads the status line. The connection stays open.
fn status(stream: &mut TcpStream, request: &str) -> String {
    write!(stream, "{request}\r\n\r\n").expect("it reads");
    let mut line = [0; 12];
    stream.read_exact(&mut line).expect("it answers");
    String::from_utf8_lossy(&line[9..]).into_owned()
}

#[test]
fn event_streams_leave_connections_for_the_probes() {
    let sandbox = CliSandbox::new();
    let leader = sandbox.spawn(&["lead", "job", "--listen", "0", "--", "sleep", "60"]);
    let address = address(&leader);
    leader.until_it_says("leading");
    let connect = || TcpStream::connect(&address).expect("it listens");
    let mut streams = Vec::new();
    until("a refused stream", || {
        let mut stream = connect();
        let is_refused = status(&mut stream, "GET /api/v1/events HTTP/1.1") == "503";
        streams.push(stream);
        is_refused.then_some(())
    });
    assert!(streams.len() > 100, "{} streams", streams.len());
    // HAProxy sends OPTIONS.
    for probe in ["GET /healthz", "OPTIONS /", "OPTIONS /readyz", "OPTIONS /leader/job", "GET /metrics"] {
        assert_eq!(status(&mut connect(), &format!("{probe} HTTP/1.0")), "200", "{probe}");
    }
    leader.end();
}

#[test]
fn a_service_that_starts_on_a_drained_host_is_healthy_and_says_so() {
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["drain", "--for", "1h"]).code, Some(0));
    let service = sandbox.spawn(&["lead", "job", "--listen", "0", "--", "sleep", "60"]);
    let address = address(&service);
    service.until_it_says("standing by");

    for (path, code) in [("/metrics", 200), ("/readyz", 200), ("/leader/job", 503)] {
        until(path, || get(&address, path, "").starts_with(&format!("HTTP/1.1 {code}")).then_some(()));
    }
    let health = sandbox.run(&["health", "job", "--json"]);
    assert!(health.code == Some(0) && health.err.contains("drained for"), "{health:?}");
    assert!(health.json()["processes"][0]["drained_ms"].is_u64(), "{health:?}");
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(1), "it does not lead");

    let is_drained = || sandbox.run(&["nodes", "--json"]).json()["nodes"][0]["drained_until"].is_string();
    until("the drain in the store", || is_drained().then_some(()));
    assert!(sandbox.run(&["nodes"]).out.contains("drained until"));

    sandbox.run(&["drain", "--end"]);
    sandbox.until_held("job");
    until("the end of the drain in the store", || (!is_drained()).then_some(()));
    service.end();
}

/// The server accepts connections, and answers nothing.
#[test]
fn a_server_is_not_ready_before_its_store_has_answered() {
    let sandbox = CliSandbox::new();
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("redis://{}", silent.local_addr().expect("an address"));
    let server = sandbox.spawn(&["serve", "--listen", "0", "--url", &url, "--connect-timeout", "2s"]);
    server.until_it_says("http://");
    let answer = get(&address(&server), "/readyz", "");
    assert!(answer.starts_with("HTTP/1.1 503"), "{answer}");
    server.end();
}

#[test]
fn the_leaders_address_follows_the_lease() {
    let sandbox = CliSandbox::new();
    let lead = |address| {
        sandbox.spawn(&["lead", "api", "--advertise", address, "--listen", "0", "--", "sleep", "60"])
    };
    let advertised = || sandbox.run(&["who", "api", "--field", "address"]);
    let first = lead("http://a:80");
    until("the first address", || (advertised().out == "http://a:80\n").then_some(()));
    let second = lead("http://b:80");
    first.end();
    until("the second address", || (advertised().out == "http://b:80\n").then_some(()));
    let lease = sandbox.run(&["who", "api", "--json"]).json();
    assert_eq!((&lease["token"], &lease["address"]), (&"2".into(), &"http://b:80".into()));
    let served = || get(&address(&second), "/api/v1/leases/api", "");
    until("the address in the API", || served().contains("\"address\":\"http://b:80\"").then_some(()));
    second.end();

    let silent = sandbox.spawn(&["lead", "api", "--", "sleep", "60"]);
    sandbox.until_held("api");
    let none = advertised();
    assert_eq!((none.code, &*none.out, none.err.contains("--advertise")), (Some(1), "", true), "{none:?}");
    silent.end();
    assert_eq!(lead("two words").wait().code, Some(64));
    for without_address in ["--key=a", "--slots=2"] {
        let refused = sandbox.run(&["run", "api", without_address, "--advertise=http://a:80", "--", "true"]);
        assert_eq!(refused.code, Some(64), "{refused:?}");
    }
}

#[test]
fn a_drained_host_is_visible_in_every_view() {
    let sandbox = CliSandbox::new();
    let host = sandbox.spawn(&[
        "every",
        "job",
        "--every=1h",
        "--node=web-7",
        "--listen=0",
        LONG_LEASE,
        OFTEN,
        "--",
        "true",
    ]);
    sandbox.until_held("job");

    assert_eq!(sandbox.run(&["drain", "--for=1h"]).code, Some(0));
    until("the drain", || sandbox.run(&["jobs"]).out.contains("web-7 is drained until").then_some(()));
    let top = sandbox.run(&["top"]).out;
    assert!(top.contains("web-7 drained for"), "{top}");
    until("the drain in the web UI", || {
        get(&address(&host), "/", "").contains(">drained for ").then_some(())
    });

    host.end();
}

#[test]
fn a_request_whose_body_never_arrives_loses_its_connection() {
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["run", "job", "--", "true"]).code, Some(0));
    fs::write(sandbox.path("password"), "open sesame").unwrap();
    let headers = "Host: localhost\r\nAuthorization: Basic YTpvcGVuIHNlc2FtZQ==\r\nContent-Type: application/json\r\nContent-Length: 9\r\n";

    for (flags, status) in [(&[][..], 403), (&["--allow-actions", "--password-file=password"], 408)] {
        let server = sandbox.spawn(&[&["serve", "--listen=0"], flags].concat());
        let mut stream = TcpStream::connect(address(&server)).unwrap();
        stream.set_read_timeout(Some(std::time::Duration::from_secs(90))).unwrap();
        write!(stream, "POST /api/v1/jobs/job/pause HTTP/1.1\r\n{headers}\r\n").unwrap();

        let answer = std::io::read_to_string(stream).expect("the server closes the connection");
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer}");
        server.end();
    }
}

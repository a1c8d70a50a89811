//! Kubernetes and buckets behind proxies, with credentials that change, and at size. Every address is on
//! loopback.

use std::{fs, net::Ipv4Addr, path::PathBuf, process::Command};

use simba::{FencingToken, Inspector, blocking::wait};
use simba_proxy::{Page, Proxy};
use simba_services::{Kubernetes, Minio};

use crate::sandbox::{CliSandbox, LONG_LEASE, Ran, Running, side_by_side, until};

/// A store behind a proxy.
struct Cloud {
    sandbox: CliSandbox,
    proxy: Proxy,
    url: String,
    /// Where a search for credentials ends, in place of a cloud's metadata address.
    metadata: Page,
}

impl Cloud {
    fn new(url: &str, port: u16) -> Self {
        let proxy = Proxy::start((Ipv4Addr::LOCALHOST, port).into()).unwrap();
        let url = url.replace(&format!("127.0.0.1:{port}"), &proxy.addr().to_string());
        Self { sandbox: CliSandbox::new(), proxy, url, metadata: Page::start(404, "", None).unwrap() }
    }

    fn simba(&self, args: &[&str]) -> Command {
        let mut command = self.sandbox.simba(args);
        command.env("SIMBA_URL", &self.url).env("SIMBA_CONNECT_TIMEOUT", "60s").env("AWS_CONFIG_FILE", "aws");
        command.env("AWS_EC2_METADATA_SERVICE_ENDPOINT", format!("http://{}", self.metadata.addr()));
        command
    }

    fn run(&self, args: &[&str]) -> Ran {
        Running::of(&mut self.simba(args)).wait()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.sandbox.path(name), text).unwrap();
    }

    fn lead(&self, variables: &[(&str, &str)]) -> Running {
        let lead = ["lead", "job", "-v", LONG_LEASE, "--renew=1s", "-c", "echo >> terms; exec sleep 600"];
        Running::of(self.simba(&lead).envs(variables.iter().copied()))
    }

    /// Waits for a renewal, and checks that the first term still lasts.
    fn still_leads(&self, leader: &Running) {
        self.sandbox.until_there("terms");
        let before = leader.err().len();
        until("a renewal", || leader.err()[before..].contains("Renewed").then_some(()));
        let log = leader.err();
        assert!(!log.contains("no longer leading") && !log.contains("canary"), "{log}");
    }

    fn pages_of_a_proxy_cost_no_term_and_free_no_lease(&self, identity: Option<&(PathBuf, PathBuf)>) {
        let leader = self.lead(&[]);
        self.sandbox.until_there("terms");
        for (status, body) in Page::OF_PROXIES {
            let page = Page::start(status, body, identity).unwrap();
            self.proxy.divert(&page);
            until("a renewal and its sequel", || (page.requests().len() >= 2).then_some(()));
            for view in [&["who", "job"][..], &["status"]] {
                let ran = self.run(&[view, &["--connect-timeout=200ms"]].concat());
                assert_eq!(ran.code, Some(69), "{status} {ran:?}");
            }
        }
        self.proxy.heal();
        self.still_leads(&leader);
    }

    fn every_command_fails(&self, advice: &str) {
        for command in [
            "who job",
            "wait job --free",
            "status",
            "jobs",
            "force-release job --token 1 --yes",
            "run job -- true",
        ] {
            let ran = self.run(&command.split(' ').collect::<Vec<_>>());
            assert!(ran.code == Some(69) && ran.err.contains(advice), "{command}: {ran:?}");
        }
    }

    /// The bytes that `who`, `wait` and 40 requests of a group's member receive.
    fn costs(&self) -> [u64; 3] {
        let cost = |work: &dyn Fn()| {
            let before = self.proxy.counts();
            work();
            self.proxy.counts().since(&before).to_client
        };

        let who = cost(&|| assert_eq!(self.run(&["who", "tenant.1"]).code, Some(1)));
        let waiting = cost(&|| assert_eq!(self.run(&["wait", "tenant", "--free"]).code, Some(0)));

        let member = Running::of(&mut self.simba(&[
            "join",
            "group",
            "--partitions=2",
            LONG_LEASE,
            "--renew=1s",
            "--",
            "sleep",
            "600",
        ]));
        member.until_it_says("running partition 1");
        let calls = self.proxy.counts().calls;
        let polls = cost(&|| until("polls", || (self.proxy.counts().calls >= calls + 40).then_some(())));
        member.end();

        [who, waiting, polls]
    }

    fn a_command_costs_at_most_twice_as_much_with_a_hundred_times_the_names(&self) {
        let store = Inspector::from_url(&self.url).unwrap().limit(std::time::Duration::from_secs(60));
        let [few, many] = [0..20, 20..2_000].map(|numbers| {
            side_by_side(0..8, |part| {
                for number in numbers.clone().skip(part).step_by(8) {
                    let name =
                        [format!("t{number}.job"), format!("tenant.{number}"), format!("tenant-{number}")];
                    wait(store.raise_token(&name[number % 3], FencingToken::FIRST)).unwrap().unwrap();
                }
            });
            self.costs()
        });
        eprintln!("bytes with 20 names: {few:?}, with 2,000: {many:?}");
        assert!(few.iter().zip(many).all(|(few, many)| many <= 2 * few));
    }
}

/// A bucket whose URL has no keys.
fn without_keys(server: &Minio, prefix: &str) -> Cloud {
    Cloud::new(&server.url(prefix).replace(&format!("{}@", Minio::LOGIN), ""), server.port())
}

fn keys(more: &str) -> String {
    let (key, secret) = Minio::LOGIN.split_once(':').unwrap();
    format!(r#"{{"AccessKeyId":"{key}","SecretAccessKey":"{secret}"{more}}}"#)
}

fn a_new_pod_waits_for_its_containers_credentials(cloud: &Cloud) {
    let role = Page::start(200, &keys(""), None).unwrap();
    let agent = Proxy::start(role.addr()).unwrap();
    agent.refuse();
    let uri = format!("http://{}/role", agent.addr());
    let leader = cloud.lead(&[
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &uri),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "canary"),
    ]);
    leader.until_it_says("found no credentials");
    agent.heal();
    cloud.still_leads(&leader);
    std::assert_matches!(&role.requests()[..], [only] if only.contains("authorization: canary"));
}

fn a_profile_is_read_again_after_a_refusal(cloud: &Cloud) {
    let (key, secret) = Minio::LOGIN.split_once(':').unwrap();
    cloud.write("new", &format!("[default]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\n"));
    cloud.write(
        "aws",
        &format!("[default]\ncredential_process = mv new aws; echo '{}'\n", keys("").replace(secret, "old")),
    );
    let ran = cloud.run(&["status"]);
    assert_eq!(ran.code, Some(0), "{ran:?}");
}

#[test]
fn on_minio() {
    let server = Minio::start();
    let at = |url: &str| Cloud::new(url, server.port());
    at(&server.url("pages")).pages_of_a_proxy_cost_no_term_and_free_no_lease(None);
    at(&server.url("x").replace("@leases", "@missing")).every_command_fails("create the bucket");
    a_new_pod_waits_for_its_containers_credentials(&without_keys(&server, "pod"));
    a_profile_is_read_again_after_a_refusal(&without_keys(&server, "profile"));

    // Object Lock needs a checksum, and a KMS key needs permissions.
    let locked = at(&server.url("locked"));
    let page = Page::start(400, "<Error><Code>InvalidRequest</Code></Error>", None).unwrap();
    locked.proxy.divert(&page);
    locked.run(&["run", "job", "--", "true"]);
    assert!(page.requests().iter().any(|head| head.starts_with("put") && head.contains("x-amz-checksum-")));
    let policy =
        Running::of(locked.simba(&["schema", "grants"]).env("AWS_SSE_KMS_KEY_ID", "1")).wait().json();
    assert_eq!(policy["Statement"][2]["Resource"][0], "arn:aws:kms:*:*:key/1");

    let pasted = at(&format!("{}/leases", server.url("pasted"))).run(&["run", "job", "--", "true"]);
    assert!(pasted.code == Some(69) && pasted.err.contains("contains the bucket's name"), "{pasted:?}");
}

#[test]
fn thorough_on_minio_a_failed_refresh_keeps_the_keys() {
    let server = Minio::start();
    let cloud = without_keys(&server, "refresh");
    let json = keys(r#","Expiration":"'$(date -u -d '+18 sec' +%FT%TZ)'""#);
    cloud.write("aws", &format!("[default]\ncredential_process = mkdir once && echo '{json}'\n"));
    let leader = cloud.lead(&[]);
    leader.until_it_says("continuing with the last credentials");
    cloud.still_leads(&leader);
}

#[test]
fn thorough_on_minio_at_size() {
    let server = Minio::start();
    let cloud = Cloud::new(&server.url("size"), server.port());
    cloud.a_command_costs_at_most_twice_as_much_with_a_hundred_times_the_names();
    // Reading all objects now takes longer than one call may.
    cloud.proxy.delay(simba_proxy::Direction::ToServer, std::time::Duration::from_millis(50));
    for view in ["status", "jobs"] {
        let ran = cloud.run(&[view, "--connect-timeout=5s"]);
        assert!(ran.code == Some(0) && (view == "jobs" || ran.err.contains("held, 200")), "{ran:?}");
    }
}

#[test]
fn on_kubernetes() {
    let server = Kubernetes::start();
    let at = |namespace: &str, user: &str| Cloud::new(&server.url(namespace, user), server.port());
    let cloud = at("default", "admin");
    let unused = Running::of(cloud.simba(&["status"]).env("SIMBA_NAMESPACE", "default")).wait();
    let place = format!("k8s:default on {}, Simba namespace default: 0 leases", cloud.proxy.addr());
    assert!(unused.err.contains(&place), "{unused:?}");
    cloud.pages_of_a_proxy_cost_no_term_and_free_no_lease(Some(&(
        server.certificates().cert(),
        server.certificates().key(),
    )));

    // A Lease stored before 0.1.2 has no labels for prefixes.
    assert_eq!(cloud.run(&["tokens", "raise", "old.1", "--above=1"]).code, Some(0));
    server.kubectl(&["label", "leases", "--all", "simba/p0-", "simba/p1-", "simba/p2-"]);
    assert!(cloud.run(&["status", "--all", "old."]).out.contains("old.1"));

    // This user may use Leases everywhere, and may read no namespace.
    server.kubectl(&["create", "serviceaccount", "pod"]);
    server.kubectl(&["create", "clusterrole", "leases", "--verb=*", "--resource=leases"]);
    server.kubectl(&[
        "create",
        "clusterrolebinding",
        "leases",
        "--clusterrole=leases",
        "--serviceaccount=default:pod",
    ]);
    server.add_user("pod", &server.kubectl(&["create", "token", "pod"]));
    until("the role", || (at("default", "pod").run(&["who", "unused"]).code == Some(1)).then_some(()));
    for user in ["admin", "pod"] {
        at("missing", user).every_command_fails("the namespace does not exist");
    }
    server.kubectl(&["create", "namespace", "ending"]);
    server.kubectl(&["delete", "namespace", "ending", "--wait=false"]);
    until("the advice", || {
        at("ending", "pod")
            .run(&["run", "job", "--", "true"])
            .err
            .contains("use another namespace")
            .then_some(())
    });
}

#[test]
fn thorough_on_kubernetes_at_size() {
    let server = Kubernetes::start();
    Cloud::new(&server.url("default", "admin"), server.port())
        .a_command_costs_at_most_twice_as_much_with_a_hundred_times_the_names();
}

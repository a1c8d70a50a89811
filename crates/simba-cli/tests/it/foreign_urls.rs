//! URLs as the other clients of a server write them, on real servers.

use simba_services::{Etcd, ZooKeeper};

use crate::sandbox::{CliSandbox, Running};

/// The store that a URL leads to, as `simba status` names it.
fn store(sandbox: &CliSandbox, url: &str, variables: &[(&str, &str)]) -> String {
    let mut status = sandbox.simba_without_url(&["status", "--url", url]);
    let ran = Running::of(status.envs(variables.iter().copied())).wait();
    assert_eq!(ran.code, Some(0), "{url}: {}", ran.err);
    let told = ran.out + &ran.err;
    let mut words = told.split(|c: char| !c.is_ascii_hexdigit());
    words.rfind(|word| word.len() == 32).unwrap_or_else(|| panic!("no id: {told}")).to_owned()
}

#[test]
fn one_store_of_etcd_has_many_urls() {
    let server = Etcd::start();
    let sandbox = CliSandbox::new();
    let at = format!("127.0.0.1:{}", server.port());
    let made =
        Running::of(&mut sandbox.simba_without_url(&["run", "job", "--url", &server.url(), "--", "true"]));
    assert_eq!(made.wait().code, Some(0));
    let own = store(&sandbox, &server.url(), &[]);
    let endpoints = [("ETCDCTL_ENDPOINTS", at.as_str())];
    assert_eq!(store(&sandbox, &format!("http://{at}"), &[]), own);
    assert_eq!(store(&sandbox, &format!("http://{at},http://{at}/"), &[]), own);
    assert_eq!(store(&sandbox, "etcd:", &endpoints), own);
    assert_eq!(store(&sandbox, &at, &endpoints), own);
}

#[test]
fn one_store_of_zookeeper_has_many_urls() {
    let server = ZooKeeper::start();
    let sandbox = CliSandbox::new();
    let url = format!("zk://{}/app", server.addr());
    let foreign = format!("{}/app", server.addr());
    // A new server is slow to answer.
    let run = ["run", "job", "--url", &foreign, "--connect-timeout=80s", "--", "true"];
    let made = Running::of(&mut sandbox.simba_without_url(&run)).wait();
    assert_eq!(made.code, Some(0), "{made:?}");
    assert_eq!(store(&sandbox, &url, &[]), store(&sandbox, &foreign, &[]));
}

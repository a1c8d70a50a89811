//! Starts the node processes, and the proxies between them and the servers.

use std::{env, net::Ipv4Addr};

use simba_proxy::Proxy;
use simba_services::Process;

use crate::{
    history::{Event, Record, now},
    recorder::Recorder,
    stores::Store,
};

pub(crate) const NODES: usize = 5;

/// The interpreter that has the package, and the node's script.
const PYTHON: [&str; 2] = [
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/python/bin/python"),
    concat!(env!("CARGO_MANIFEST_DIR"), "/src/node.py"),
];

/// The URL of a node, and its own proxy in front of each server.
pub(crate) fn route(store: &dyn Store, node: usize) -> (String, Vec<Proxy>) {
    let mut url = store.url_of(node);
    let mut proxies = Vec::new();
    for port in store.proxied_ports() {
        let proxy = Proxy::start((Ipv4Addr::LOCALHOST, port).into()).expect("a free port for a proxy");
        let server = format!("127.0.0.1:{port}");
        assert!(url.contains(&server), "{url} does not name the server {server}");
        url = url.replace(&server, &proxy.addr().to_string());
        proxies.push(proxy);
    }
    (url, proxies)
}

/// The number of the node that runs this process: 2 for `n2.1`.
pub(crate) fn node_of(process: &str) -> Option<usize> {
    process.strip_prefix('n')?.split_once('.')?.0.parse().ok()
}

pub(crate) struct Node {
    /// The name of its current process in the history.
    pub(crate) name: String,
    pub(crate) process: Process,
    number: usize,
    restarts: u32,
    url: String,
    is_python: bool,
}

impl Node {
    pub(crate) fn start(
        number: usize,
        restarts: u32,
        url: String,
        is_python: bool,
        recorder: &Recorder,
    ) -> Self {
        let name = format!("n{number}.{restarts}");
        let program = env::current_exe().expect("the path of this program").display().to_string();
        let [program, node] = if is_python { PYTHON } else { [&program, "node"] };
        let command = [program, node, &name, &url, &recorder.address.display().to_string()];
        let log = recorder.address.with_file_name(format!("{name}.log"));
        let process = Process::start(&command.map(str::to_owned), None, &log);
        Self { name, process, number, restarts, url, is_python }
    }

    /// Kills the process, and records a crash if it had exited already.
    pub(crate) fn kill(&self, recorder: &Recorder) {
        if !self.process.is_running() {
            recorder.push(Record { time: now(), process: self.name.clone(), event: Event::Crashed });
        }
        self.process.kill();
    }

    pub(crate) fn restart(&mut self, recorder: &Recorder) {
        *self = Self::start(self.number, self.restarts + 1, self.url.clone(), self.is_python, recorder);
    }
}

//! Redis: alone, with a replica and Sentinels, as a Cluster.

use std::{fs, time::Duration};

use crate::{
    Certificates, Directory, Process, free_port,
    process::{listens, run, runs_as_a_process, try_run, wait_until, words},
    programs::program,
};

/// A Redis server.
#[derive(Debug)]
pub struct Redis {
    program: String,
    directory: Directory,
    port: u16,
    settings: Vec<String>,
    process: Option<Process>,
    /// Whether the port speaks TLS.
    tls: Option<String>,
}

runs_as_a_process!(Redis, TERM);

impl Redis {
    /// Starts one that keeps nothing on a disk.
    ///
    /// # Panics
    /// If it does not come up; with what it printed.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(&["--save", "", "--appendonly", "no"])
    }

    /// Starts one that keeps everything on a disk.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_durable() -> Self {
        Self::start_with(&["--save", "", "--appendonly", "yes", "--appendfsync", "always"])
    }

    /// Starts one with these settings.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with(settings: &[&str]) -> Self {
        Self::launch(program("redis-server"), settings, None)
    }

    /// Starts Valkey instead, with these settings.
    ///
    /// # Panics
    /// If it cannot be installed, or does not come up.
    #[must_use]
    pub fn start_valkey(settings: &[&str]) -> Self {
        let server = crate::install_valkey().unwrap_or_else(|why| panic!("cannot install Valkey: {why}"));
        Self::launch(server.display().to_string(), settings, None)
    }

    /// Starts one whose port speaks TLS. The certificates are read from their files, which have to last as
    /// long.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with_tls(certificates: &Certificates) -> Self {
        Self::start_with_tls_and(certificates, &[])
    }

    /// As [`start_with_tls`](Self::start_with_tls), with further settings.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with_tls_and(certificates: &Certificates, settings: &[&str]) -> Self {
        let [ca, cert, key] = [certificates.ca(), certificates.cert(), certificates.key()]
            .map(|path| path.display().to_string());
        let tls = ["--tls-cert-file", &cert, "--tls-key-file", &key, "--tls-ca-cert-file", &ca];
        let more = ["--tls-auth-clients", "no", "--save", "", "--appendonly", "no"];
        Self::launch(program("redis-server"), &[&tls[..], &more, settings].concat(), Some(ca.clone()))
    }

    fn launch(program: String, settings: &[&str], tls: Option<String>) -> Self {
        let directory = Directory::new(None);
        let port = free_port();
        let mut server = Self { program, directory, port, settings: words(settings), process: None, tls };
        server.start_again();
        server
    }

    /// Starts it again, on the same port and with what it has kept.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_again(&mut self) {
        let port = self.port.to_string();
        let at = if self.tls.is_some() {
            ["--port", "0", "--tls-port", &port]
        } else {
            ["--port", &port, "--tls-port", "0"]
        };
        let mut command = words(&[&self.program]);
        command.extend(words(&at));
        command.extend(words(&["--bind", "127.0.0.1", "--dir", &self.directory.text("")]));
        // By default a master waits five seconds for more replicas before it serves the first.
        command.extend(words(&["--repl-diskless-sync-delay", "0"]));
        command.extend(self.settings.iter().cloned());
        let process = Process::start(&command, None, &self.directory.join("log"));
        self.process = Some(process);
        wait_until("Redis is ready", || {
            assert!(self.process().is_running(), "Redis did not start:\n{}", self.process().log());
            listens(self.port) && self.try_cli(&["ping"]).is_ok_and(|answer| answer == "PONG")
        });
    }

    /// Starts it again, and deletes all keys.
    ///
    /// # Panics
    /// If it does not start.
    pub fn start_empty(&mut self) {
        self.start_again();
        assert_eq!(self.cli(&["flushall"]), "OK");
    }

    /// The URL, without the wait after a start.
    #[must_use]
    pub fn url(&self) -> String {
        let separator = if self.tls.is_some() { '&' } else { '?' };
        format!("{}{separator}restart_wait=off", self.default_url())
    }

    /// The URL as a newcomer writes it. Other clients accept only this one.
    #[must_use]
    pub fn default_url(&self) -> String {
        match &self.tls {
            None => format!("redis://127.0.0.1:{}", self.port),
            Some(ca) => format!("rediss://127.0.0.1:{}?ca={ca}", self.port),
        }
    }

    /// Whether it is a master now. A replica that becomes one ends all its connections, also the one that
    /// asks: that is no yet.
    #[must_use]
    pub fn is_master(&self) -> bool {
        self.try_cli(&["role"]).is_ok_and(|role| role.starts_with("master"))
    }

    /// Makes this replica miss all further writes of its master, until [`catch_up`](Self::catch_up).
    ///
    /// # Panics
    /// If it refuses.
    pub fn fall_behind(&self) {
        assert_eq!(self.cli(&["config", "set", "masterauth", "wrong"]), "OK");
        drop(self.cli(&["client", "kill", "type", "master"]));
    }

    /// Lets it follow a master again.
    ///
    /// # Panics
    /// If it refuses.
    pub fn catch_up(&self) {
        assert_eq!(self.cli(&["config", "set", "masterauth", ""]), "OK");
    }

    /// The output of `INFO replication`, if it answers.
    #[must_use]
    pub fn replication(&self) -> Option<String> {
        self.try_cli(&["info", "replication"]).ok()
    }

    /// Runs a command by the store's own prompt.
    ///
    /// # Panics
    /// If it fails.
    #[must_use]
    pub fn cli(&self, command: &[&str]) -> String {
        self.try_cli(command).unwrap_or_else(|error| panic!("redis-cli {command:?}: {error}"))
    }

    fn try_cli(&self, command: &[&str]) -> Result<String, String> {
        let port = self.port.to_string();
        let mut whole = words(&[&program("redis-cli"), "-h", "127.0.0.1", "-p", &port]);
        if let Some(ca) = &self.tls {
            whole.extend(words(&["--tls", "--cacert", ca]));
        }
        whole.extend(words(command));
        try_run(&whole, None)
    }
}

/// A master, a replica, and three Sentinels that watch them under the name `main`.
#[derive(Debug)]
pub struct Sentinels {
    servers: [Redis; 2],
    sentinels: Vec<(u16, Process)>,
    /// What the Sentinels want to hear.
    password: Option<String>,
    _directory: Directory,
}

impl Sentinels {
    /// Starts all five, and waits until the replica follows.
    ///
    /// # Panics
    /// If they do not come up.
    #[must_use]
    pub fn start() -> Self {
        Self::launch(None)
    }

    /// The same, and the Sentinels want this password.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with_password(password: &str) -> Self {
        Self::launch(Some(password.to_owned()))
    }

    fn launch(password: Option<String>) -> Self {
        let master = Redis::start();
        let port = master.port.to_string();
        let replica =
            Redis::start_with(&["--save", "", "--appendonly", "no", "--replicaof", "127.0.0.1", &port]);
        wait_until("the replica follows", || {
            replica.cli(&["info", "replication"]).contains("master_link_status:up")
        });
        let directory = Directory::new(None);
        let sentinels =
            (0..3).map(|number| sentinel(&directory, number, &port, password.as_deref())).collect();
        let all = Self { servers: [master, replica], sentinels, password, _directory: directory };
        wait_until("the Sentinels know each other", || {
            all.sentinels.iter().all(|(port, _)| {
                let text = ask_sentinel(*port, all.password.as_deref(), &["info", "sentinel"]);
                text.contains("slaves=1") && text.contains("sentinels=3")
            })
        });
        all
    }

    /// The two servers: the first master, and its replica.
    #[must_use]
    pub const fn servers(&self) -> &[Redis; 2] {
        &self.servers
    }

    /// The two servers, to restart one.
    pub const fn servers_mut(&mut self) -> &mut [Redis; 2] {
        &mut self.servers
    }

    /// Sets how long the master must be silent before a failover. It is one second at first.
    ///
    /// # Panics
    /// If a Sentinel refuses.
    pub fn fail_over_after(&self, silence: Duration) {
        let set = ["sentinel", "set", "main", "down-after-milliseconds", &silence.as_millis().to_string()];
        for port in self.ports() {
            assert_eq!(ask_sentinel(port, self.password.as_deref(), &set), "OK");
        }
    }

    /// The ports of the Sentinels.
    #[must_use]
    pub fn ports(&self) -> Vec<u16> {
        self.sentinels.iter().map(|(port, _)| *port).collect()
    }

    /// The URL.
    #[must_use]
    pub fn url(&self) -> String {
        let hosts: Vec<_> = self.ports().iter().map(|port| format!("127.0.0.1:{port}")).collect();
        format!("redis+sentinel://{}/main?restart_wait=off", hosts.join(","))
    }

    /// The port of the current master, as the first Sentinel has it.
    #[must_use]
    pub fn master_port(&self) -> Option<u16> {
        let question = ["sentinel", "get-master-addr-by-name", "main"];
        let text = ask_sentinel(self.sentinels[0].0, self.password.as_deref(), &question);
        text.lines().nth(1)?.trim().parse().ok()
    }
}

fn sentinel(directory: &Directory, number: u32, master: &str, password: Option<&str>) -> (u16, Process) {
    let port = free_port();
    let conf = directory.text(&format!("{number}.conf"));
    let mut text = format!(
        "port {port}\nbind 127.0.0.1\nsentinel monitor main 127.0.0.1 {master} 2\n\
         sentinel down-after-milliseconds main 1000\nsentinel failover-timeout main 3000\ndir {}\n",
        directory.text("")
    );
    if let Some(password) = password {
        text += &format!("requirepass {password}\n");
    }
    fs::write(&conf, text).expect("a directory of ours");
    let process = Process::start(&words(&[&program("redis-sentinel"), &conf]), None, &directory.join("log"));
    wait_until("the Sentinel is ready", || {
        assert!(process.is_running(), "the Sentinel did not start:\n{}", process.log());
        ask_sentinel(port, password, &["ping"]) == "PONG"
    });
    (port, process)
}

fn ask_sentinel(port: u16, password: Option<&str>, command: &[&str]) -> String {
    let port = port.to_string();
    let to = [&program("redis-cli"), "-h", "127.0.0.1", "-p", &port];
    let login = password.map_or_default(|password| vec!["--no-auth-warning", "-a", password]);
    try_run(&words(&[&to[..], &login, command].concat()), None).unwrap_or_default()
}

/// A Cluster of three masters with a replica each.
#[derive(Debug)]
pub struct Cluster {
    servers: Vec<Redis>,
}

impl Cluster {
    /// Starts all six, and waits until every replica follows.
    ///
    /// # Panics
    /// If they do not come up.
    #[must_use]
    pub fn start() -> Self {
        let servers: Vec<Redis> = (0..6)
            .map(|_| {
                let bus = free_port().to_string();
                let cluster = ["--cluster-enabled", "yes", "--cluster-config-file", "nodes.conf"];
                let more = ["--cluster-port", &bus, "--cluster-node-timeout", "1500"];
                Redis::start_with(&[&cluster[..], &more, &["--save", "", "--appendonly", "no"]].concat())
            })
            .collect();

        let mut create = words(&[&program("redis-cli"), "--cluster", "create"]);
        create.extend(servers.iter().map(|server| format!("127.0.0.1:{}", server.port)));
        create.extend(words(&["--cluster-replicas", "1", "--cluster-yes"]));
        run(&create, None);

        let whole = Self { servers };
        wait_until("the Cluster is whole", || {
            // A master votes only for a node that it knows as a replica, which it learns by gossip.
            let state = |server: &Redis| {
                server.cli(&["cluster", "info"]).contains("cluster_state:ok")
                    && server.cli(&["cluster", "nodes"]).matches("slave").count() == 3
            };
            let roles: Vec<String> = whole.servers.iter().map(|s| s.cli(&["info", "replication"])).collect();
            let following = roles.iter().filter(|role| role.contains("master_link_status:up")).count();
            whole.servers.iter().all(state) && following == 3
        });
        whole
    }

    /// Sets how long a master must be silent before a failover. It is 1.5 seconds at first.
    ///
    /// # Panics
    /// If a server does not run.
    pub fn fail_over_after(&self, silence: Duration) {
        for server in &self.servers {
            assert_eq!(
                server.cli(&["config", "set", "cluster-node-timeout", &silence.as_millis().to_string()]),
                "OK"
            );
        }
    }

    /// The servers, masters and replicas.
    #[must_use]
    pub fn servers(&self) -> &[Redis] {
        &self.servers
    }

    /// The servers, to restart one.
    pub fn servers_mut(&mut self) -> &mut [Redis] {
        &mut self.servers
    }

    /// The URL: three of the servers, from which the others are found.
    #[must_use]
    pub fn url(&self) -> String {
        let hosts: Vec<_> = self.servers.iter().take(3).map(|s| format!("127.0.0.1:{}", s.port)).collect();
        format!("redis+cluster://{}?restart_wait=off", hosts.join(","))
    }

    /// The current master of a key's slot.
    #[must_use]
    pub fn master_of(&self, key: &str) -> Option<&Redis> {
        let alive: Vec<&Redis> = self.servers.iter().filter(|s| s.process().is_running()).collect();
        let slot: u32 = alive.first()?.try_cli(&["cluster", "keyslot", key]).ok()?.parse().ok()?;
        alive.into_iter().find(|server| {
            let nodes = server.try_cli(&["cluster", "nodes"]).unwrap_or_default();
            nodes.lines().filter(|line| line.contains("myself,master")).any(|line| {
                line.split_whitespace().skip(8).any(|range| {
                    let (from, to) = range.split_once('-').unwrap_or((range, range));
                    matches!((from.parse::<u32>(), to.parse::<u32>()), (Ok(a), Ok(b)) if (a..=b).contains(&slot))
                })
            })
        })
    }
}

//! etcd: one member, and a cluster of three.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use crate::{
    Certificates, Directory, Process, free_port,
    process::{listens, runs_as_a_process, try_run, wait_until, words},
    programs::program,
};

/// One member.
#[derive(Debug)]
pub struct Etcd {
    name: String,
    directory: Directory,
    port: u16,
    peer: u16,
    /// What its command line has beside the addresses.
    settings: Vec<String>,
    /// The members that a new cluster begins with: `name=url,..`.
    members: String,
    process: Option<Process>,
    /// Whether the port speaks TLS: the CA that clients are to trust, a certificate, and its key.
    tls: Option<[String; 3]>,
}

/// Leases of one second, and a new leader within another. The check of a password takes a millisecond instead
/// of a tenth of a second, which a busy machine makes long.
const QUICK: [&str; 6] = ["--heartbeat-interval", "20", "--election-timeout", "200", "--bcrypt-cost", "4"];

runs_as_a_process!(Etcd, TERM);

impl Etcd {
    /// Starts one alone, whose shortest lease has one second. It keeps everything, but asks the disk for no
    /// haste: what a process has written stays when it is killed.
    ///
    /// # Panics
    /// If it does not come up; with what it printed.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts one alone with these settings.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with(settings: &[&str]) -> Self {
        Self::launch(&[&QUICK[..], settings].concat(), None)
    }

    /// Starts one alone whose port speaks TLS. The certificates are read from their files, which have to last
    /// as long.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with_tls(certificates: &Certificates) -> Self {
        Self::start_with_tls_for(certificates, &[])
    }

    /// The same with these settings, to ask clients for a certificate say. Its own prompt shows the server's.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with_tls_for(certificates: &Certificates, settings: &[&str]) -> Self {
        let [ca, cert, key] = [certificates.ca(), certificates.cert(), certificates.key()]
            .map(|path| path.display().to_string());
        let tls = ["--cert-file", &cert, "--key-file", &key];
        let identity = [ca.clone(), cert.clone(), key.clone()];
        Self::launch(&[&QUICK[..], &tls, settings].concat(), Some(identity))
    }

    fn launch(settings: &[&str], tls: Option<[String; 3]>) -> Self {
        let mut server = Self::new("m0", settings, tls);
        server.members = server.member();
        server.start_again();
        server
    }

    fn new(name: &str, settings: &[&str], tls: Option<[String; 3]>) -> Self {
        Self {
            name: name.to_owned(),
            directory: Directory::new(None),
            port: free_port(),
            peer: free_port(),
            settings: words(settings),
            members: String::new(),
            process: None,
            tls,
        }
    }

    fn member(&self) -> String {
        format!("{}=http://127.0.0.1:{}", self.name, self.peer)
    }

    /// Starts it again, on the same ports and with what it has kept.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_again(&mut self) {
        self.launch_process();
        self.wait_until_ready();
    }

    /// Starts it again, and it has lost everything.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_empty(&mut self) {
        self.process = None;
        let data = self.directory.join("data");
        std::fs::remove_dir_all(&data).unwrap_or_else(|error| panic!("{}: {error}", data.display()));
        self.start_again();
    }

    /// Writes a backup of it.
    ///
    /// # Panics
    /// If it cannot.
    pub fn back_up(&self) {
        self.ctl_all(&[&["snapshot", "save", &self.directory.text("backup")]]);
    }

    /// Starts it again with what was in the backup. Only for one that is alone.
    ///
    /// # Panics
    /// As [`start`](Self::start), and if there is no backup.
    pub fn start_from_backup(&mut self) {
        self.process = None;
        let data = self.directory.join("data");
        std::fs::remove_dir_all(&data).unwrap_or_else(|error| panic!("{}: {error}", data.display()));
        let mut command = words(&["env", "ETCDCTL_API=3", &program("etcdctl"), "snapshot", "restore"]);
        command.extend(words(&[&self.directory.text("backup"), "--data-dir", &self.directory.text("data")]));
        command.extend(words(&["--name", &self.name, "--initial-cluster", &self.members]));
        command.push(format!("--initial-advertise-peer-urls=http://127.0.0.1:{}", self.peer));
        try_run(&command, None).unwrap_or_else(|error| panic!("{command:?}: {error}"));
        self.start_again();
    }

    /// Starts it again without waiting for it: it may need the others.
    ///
    /// # Panics
    /// If no process can be started.
    pub fn launch_process(&mut self) {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let client = format!("{scheme}://127.0.0.1:{}", self.port);
        let peer = format!("http://127.0.0.1:{}", self.peer);
        let mut command = words(&[&program("etcd"), "--name", &self.name]);
        command.extend(words(&["--data-dir", &self.directory.text("data"), "--unsafe-no-fsync"]));
        command.extend(words(&["--listen-client-urls", &client, "--advertise-client-urls", &client]));
        command.extend(words(&["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]));
        command.extend(words(&["--initial-cluster", &self.members]));
        command.extend(self.settings.iter().cloned());
        self.process = Some(Process::start(&command, None, &self.directory.join("log")));
    }

    fn wait_until_ready(&self) {
        wait_until("etcd is ready", || {
            assert!(self.process().is_running(), "etcd did not start:\n{}", self.process().log());
            // etcdctl waits a second after a refused connection.
            listens(self.port)
                && match self.prompt("--command-timeout=2s", &["get", "x"]) {
                    Ok(answer) => answer.is_empty(),
                    Err(error) => error.contains("user name is empty"),
                }
        });
    }

    /// The URL.
    #[must_use]
    pub fn url(&self) -> String {
        match &self.tls {
            None => format!("etcd://127.0.0.1:{}", self.port),
            Some([ca, ..]) => format!("etcds://127.0.0.1:{}/?ca={ca}", self.port),
        }
    }

    /// Runs a command by the store's own prompt.
    ///
    /// # Panics
    /// If it fails.
    #[must_use]
    pub fn ctl(&self, command: &[&str]) -> String {
        self.try_ctl(command).unwrap_or_else(|error| panic!("etcdctl {command:?}: {error}"))
    }

    /// Runs a command by the store's own prompt.
    ///
    /// # Errors
    /// What it printed.
    pub fn try_ctl(&self, command: &[&str]) -> Result<String, String> {
        // A check of a password is slow on purpose, and slower on a busy machine.
        self.prompt("--command-timeout=30s", command)
    }

    fn prompt(&self, limit: &str, command: &[&str]) -> Result<String, String> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let at = format!("--endpoints={scheme}://127.0.0.1:{}", self.port);
        let mut whole = words(&["env", "ETCDCTL_API=3", &program("etcdctl"), &at, limit]);
        if let Some([ca, cert, key]) = &self.tls {
            whole.extend([format!("--cacert={ca}"), format!("--cert={cert}"), format!("--key={key}")]);
        }
        whole.extend(words(command));
        try_run(&whole, None)
    }

    /// From now on it asks for a password. There is `root`, and a user with all privileges.
    ///
    /// # Panics
    /// If it does so already.
    pub fn ask_for_passwords(&self, user: &str, password: &str) {
        for who in ["root:unguessed", &format!("{user}:{password}")] {
            self.ctl_all(&[&["user", "add", who]]);
        }
        self.ctl_all(&[
            &["user", "grant-role", "root", "root"],
            &["user", "grant-role", user, "root"],
            &["auth", "enable"],
        ]);
    }

    fn ctl_all(&self, commands: &[&[&str]]) {
        for command in commands {
            self.try_ctl(command).unwrap_or_else(|error| panic!("etcdctl {command:?}: {error}"));
        }
    }

    /// Whether it is the leader, as it has it.
    #[must_use]
    pub fn leads(&self) -> bool {
        let status = self.prompt("--command-timeout=2s", &["endpoint", "status"]);
        status.is_ok_and(|line| line.split(", ").nth(4) == Some("true"))
    }
}

/// `etcd grpc-proxy`, by which many clients share a connection to the members.
#[derive(Debug)]
pub struct GrpcProxy {
    port: u16,
    process: Process,
    _directory: Directory,
}

impl GrpcProxy {
    /// Starts one before these members, or before what stands between.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start(members: &[SocketAddr]) -> Self {
        let directory = Directory::new(None);
        let port = free_port();
        let members: Vec<_> = members.iter().map(ToString::to_string).collect();
        let settings = [
            format!("--endpoints={}", members.join(",")),
            format!("--listen-addr=127.0.0.1:{port}"),
            // Later versions end if they do not reach themselves there.
            format!("--advertise-client-url=127.0.0.1:{port}"),
            format!("--data-dir={}", directory.text("data")),
        ];
        let command = [words(&[&program("etcd"), "grpc-proxy", "start"]), settings.to_vec()].concat();
        let process = Process::start(&command, None, &directory.join("log"));
        wait_until("the proxy is ready", || {
            assert!(process.is_running(), "the proxy did not start:\n{}", process.log());
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok()
        });
        Self { port, process, _directory: directory }
    }

    /// The URL by way of it.
    #[must_use]
    pub fn url(&self) -> String {
        format!("etcd://127.0.0.1:{}", self.port)
    }

    /// Its process.
    #[must_use]
    pub const fn process(&self) -> &Process {
        &self.process
    }
}

/// Three members.
#[derive(Debug)]
pub struct EtcdCluster {
    members: Vec<Etcd>,
}

impl EtcdCluster {
    /// Starts all three, and waits until they have a leader.
    ///
    /// # Panics
    /// If they do not come up.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(&["--heartbeat-interval", "50", "--election-timeout", "500"])
    }

    /// Starts all three with these settings.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with(settings: &[&str]) -> Self {
        let mut members: Vec<Etcd> = (0..3).map(|n| Etcd::new(&format!("m{n}"), settings, None)).collect();
        let all: Vec<String> = members.iter().map(Etcd::member).collect();
        for member in &mut members {
            member.members = all.join(",");
            member.launch_process();
        }
        for member in &members {
            member.wait_until_ready();
        }
        Self { members }
    }

    /// The members.
    #[must_use]
    pub fn members(&self) -> &[Etcd] {
        &self.members
    }

    /// The members, to start them again.
    pub fn members_mut(&mut self) -> &mut [Etcd] {
        &mut self.members
    }

    /// The URL: every member.
    #[must_use]
    pub fn url(&self) -> String {
        let hosts: Vec<_> = self.members.iter().map(|m| format!("127.0.0.1:{}", m.port)).collect();
        // The version that Debian ships has a known fault of leases, and is refused as a cluster.
        format!("etcd://{}/?versions=any", hosts.join(","))
    }

    /// The number of the current leader.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        self.members.iter().position(|member| member.process().is_running() && member.leads())
    }
}

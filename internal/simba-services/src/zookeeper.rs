//! ZooKeeper: a server alone, or an ensemble of three.

use std::{
    fs,
    io::{Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpStream},
    path::{Path, PathBuf},
    time::Duration,
};

use rustls::{ClientConfig, ClientConnection, RootCertStore};

use crate::{
    Certificates, Directory, Process, free_port,
    kept::made_once,
    process::{run, runs_as_a_process, wait_until, words},
    programs::{program, zookeeper_class_path},
};

/// The servers' unit of time, in milliseconds. Theirs is two seconds by default; tests do not wait that long.
pub const TICK: u64 = 200;

/// How long a server lets a session live at most, in milliseconds, unless a test says otherwise.
const MAX_SESSION_MS: u64 = 2_000_000_000;

/// The classes that a server loads, as Java's own archive: with it a start costs half the processor time.
fn loaded_classes() -> PathBuf {
    let java = fs::canonicalize(program("java")).unwrap_or_default().display().to_string();
    made_once(&format!("zookeeper-classes{}.jsa", java.replace('/', "-")), |to| {
        let mut server = ZooKeeper::prepared(free_port(), "");
        server.launch(Some(to));
        server.wait();
        server.stop();
        if to.exists() { Ok(()) } else { Err(format!("Java wrote no archive:\n{}", server.process().log())) }
    })
}

/// Makes a TLS handshake. Java's first one costs over ten times the CPU time of a later one, and on a loaded
/// machine it can take longer than a client waits.
#[expect(deprecated, reason = "`ring` is the only TLS provider of the workspace")]
fn shows_a_certificate(port: u16) -> bool {
    let Ok(mut stream) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)) else { return false };
    stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a time limit above zero");

    let config = ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let mut tls = ClientConnection::new(config.into(), Ipv4Addr::LOCALHOST.into()).expect("default settings");
    // The client trusts no CA, so it refuses every certificate.
    tls.complete_io(&mut stream).is_err_and(|error| {
        matches!(error.downcast::<rustls::Error>(), Ok(rustls::Error::InvalidCertificate(_)))
    })
}

/// A ZooKeeper server.
#[derive(Debug)]
pub struct ZooKeeper {
    directory: Directory,
    port: u16,
    settings: String,
    /// Its port for TLS, and the file of the CA to trust there.
    secure: Option<(u16, String)>,
    process: Option<Process>,
}

runs_as_a_process!(ZooKeeper, TERM);

impl ZooKeeper {
    /// Starts one.
    ///
    /// # Panics
    /// If it does not come up; with what it printed.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with("")
    }

    /// Starts one with these lines in its configuration, which count more than the usual ones.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with(settings: &str) -> Self {
        let mut server = Self::prepared(free_port(), settings);
        server.start_again();
        server
    }

    /// Starts one that speaks TLS, on a port beside the usual one.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with_tls(certificates: &Certificates) -> Self {
        Self::start_with_tls_for(certificates, "ssl.clientAuth=none")
    }

    /// The same with these lines in its configuration, to ask clients for a certificate say.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with_tls_for(certificates: &Certificates, settings: &str) -> Self {
        let mut server = Self::prepared(free_port(), "");
        let secure = free_port();
        let [ca, cert, key] = [certificates.ca(), certificates.cert(), certificates.key()];
        // It wants the key and its certificate in one file.
        let both =
            [key, cert].map(|path| fs::read_to_string(path).expect("a file of the certificates")).concat();
        let identity = server.directory.text("server.pem");
        fs::write(&identity, both).expect("a directory of ours");
        let ca = ca.display().to_string();
        server.settings = format!(
            "secureClientPort={secure}\nsecureClientPortAddress=127.0.0.1\n\
             serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
             ssl.keyStore.location={identity}\nssl.trustStore.location={ca}\n{settings}"
        );
        server.secure = Some((secure, ca));
        server.start_again();
        server
    }

    fn prepared(port: u16, settings: &str) -> Self {
        let directory = Directory::new(None);
        drop(directory.make("data"));
        Self { directory, port, settings: settings.to_owned(), secure: None, process: None }
    }

    /// Starts it again, on the same port and with what it has kept, and waits until it serves.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_again(&mut self) {
        self.launch(None);
        self.wait();
    }

    /// Starts it again with this line in its configuration, from now on.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_again_with(&mut self, setting: &str) {
        self.kill();
        self.settings = format!("{}\n{setting}", self.settings).trim().to_owned();
        self.start_again();
    }

    /// Starts it again, and it has lost everything.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_empty(&mut self) {
        self.kill();
        let data = self.directory.join("data");
        fs::remove_dir_all(data.join("version-2")).expect("a directory of ours");
        self.start_again();
    }

    /// Starts the process. With a path it writes the classes that it has loaded there, when it ends.
    fn launch(&mut self, classes: Option<&Path>) {
        let mut lines = vec![
            format!("dataDir={}", self.directory.text("data")),
            format!("clientPort={}", self.port),
            "clientPortAddress=127.0.0.1".to_owned(),
            format!("tickTime={TICK}"),
            format!("maxSessionTimeout={MAX_SESSION_MS}"),
            "maxClientCnxns=0".to_owned(),
            "admin.enableServer=false".to_owned(),
            "4lw.commands.whitelist=*".to_owned(),
        ];
        for line in self.settings.lines() {
            let name = line.split('=').next().unwrap_or_default();
            lines.retain(|other| other.split('=').next() != Some(name));
            lines.push(line.to_owned());
        }
        let conf = self.directory.text("zoo.cfg");
        fs::write(&conf, lines.join("\n") + "\n").expect("a directory of ours");
        let classes = classes.map_or_else(
            || format!("-XX:SharedArchiveFile={}", loaded_classes().display()),
            |to| format!("-XX:ArchiveClassesAtExit={}", to.display()),
        );
        let command = [
            &program("java"),
            "-Xmx128m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",
            &classes,
            // What is written is in the kernel's hands, and so survives a kill.
            "-Dzookeeper.forceSync=no",
            "-Dzookeeper.preAllocSize=1024",
            "-Djava.net.preferIPv4Stack=true",
            "-cp",
            &zookeeper_class_path(),
            "org.apache.zookeeper.server.quorum.QuorumPeerMain",
            &conf,
        ]
        .map(str::to_owned);
        self.process = Some(Process::start(&command, None, &self.directory.join("log")));
    }

    fn wait(&self) {
        wait_until("ZooKeeper is ready", || {
            assert!(self.process().is_running(), "ZooKeeper did not start:\n{}", self.process().log());
            // The port for TLS is the last one to open.
            self.mode().is_some() && self.secure.as_ref().is_none_or(|(port, _)| shows_a_certificate(*port))
        });
    }

    /// What it is now: `standalone`, `leader` or `follower`; `None` if it does not serve.
    #[must_use]
    pub fn mode(&self) -> Option<String> {
        let text = self.ask("srvr")?;
        text.lines().find_map(|line| line.strip_prefix("Mode: ")).map(str::to_owned)
    }

    /// The answer to a command of four letters.
    #[must_use]
    pub fn ask(&self, word: &str) -> Option<String> {
        let mut stream = TcpStream::connect(self.addr()).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(2))).ok()?;
        stream.write_all(word.as_bytes()).ok()?;
        let mut text = String::new();
        stream.read_to_string(&mut text).ok()?;
        Some(text)
    }

    /// Runs commands at the store's own prompt.
    ///
    /// # Panics
    /// If the last one fails.
    pub fn cli(&self, commands: &[&str]) {
        let java = program("java");
        let classes = zookeeper_class_path();
        let port = self.port;
        let prompt = format!(
            "printf '%s\\n' \"$@\" | '{java}' -Xmx64m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp '{classes}' \
             org.apache.zookeeper.ZooKeeperMain -server 127.0.0.1:{port}"
        );
        run(&words(&[&["sh", "-c", &prompt, "sh"], commands].concat()), None);
    }

    /// Where clients find it.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.port))
    }

    /// The URL.
    #[must_use]
    pub fn url(&self) -> String {
        match &self.secure {
            Some((port, ca)) => format!("zks://127.0.0.1:{port}/simba?tick={TICK}&ca={ca}"),
            None => url(&[self.port]),
        }
    }
}

fn url(ports: &[u16]) -> String {
    let hosts: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    format!("zk://{}/simba?tick={TICK}", hosts.join(","))
}

/// Three servers that elect a leader.
#[derive(Debug)]
pub struct Ensemble {
    servers: Vec<ZooKeeper>,
}

/// The ports by which the members of an ensemble speak with each other.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    /// Where a leader waits for its followers.
    pub quorum: u16,
    /// Where votes are taken.
    pub election: u16,
}

impl Peer {
    /// Two ports that are free.
    #[must_use]
    pub fn new() -> Self {
        Self { quorum: free_port(), election: free_port() }
    }
}

impl Default for Peer {
    fn default() -> Self {
        Self::new()
    }
}

impl Ensemble {
    /// Starts three, and waits until there is a leader and two follow it.
    ///
    /// # Panics
    /// If they do not come up.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(|_, _, peer| peer, "")
    }

    /// Starts three with these lines in their configuration. `way` says by which ports the first member
    /// reaches another, and so what stands between them. The first one is started last, and so follows.
    ///
    /// # Panics
    /// If they do not come up.
    #[must_use]
    pub fn start_with(way: impl Fn(usize, usize, Peer) -> Peer, settings: &str) -> Self {
        let peers = [Peer::new(), Peer::new(), Peer::new()];
        let mut servers: Vec<ZooKeeper> = (0..3)
            .map(|number: usize| {
                let mut lines = format!("initLimit=50\nsyncLimit=10\n{settings}\n");
                for (other, peer) in peers.iter().enumerate() {
                    let Peer { quorum, election } =
                        if other == number { *peer } else { way(number, other, *peer) };
                    lines += &format!("server.{}=127.0.0.1:{quorum}:{election}\n", other + 1);
                }
                let server = ZooKeeper::prepared(free_port(), lines.trim());
                let id = Path::new(&server.directory.text("data")).join("myid");
                fs::write(id, format!("{}\n", number + 1)).expect("a directory of ours");
                server
            })
            .collect();

        let [first, others @ ..] = servers.as_mut_slice() else { unreachable!("three were made") };
        for server in others.iter_mut() {
            server.launch(None);
        }
        for server in others {
            server.wait();
        }
        first.start_again();

        Self { servers }
    }

    /// The servers.
    #[must_use]
    pub fn servers(&self) -> &[ZooKeeper] {
        &self.servers
    }

    /// The servers, to start one again.
    #[must_use]
    pub fn servers_mut(&mut self) -> &mut [ZooKeeper] {
        &mut self.servers
    }

    /// The number of the current leader; `None` while there is none.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        self.servers
            .iter()
            .position(|server| server.process().is_running() && server.mode().as_deref() == Some("leader"))
    }

    /// Starts one without waiting until it serves: alone it never does.
    pub fn launch(&mut self, number: usize) {
        self.servers[number].launch(None);
    }

    /// The URL of all three.
    #[must_use]
    pub fn url(&self) -> String {
        url(&self.servers.iter().map(|server| server.port).collect::<Vec<_>>())
    }
}

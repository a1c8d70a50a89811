//! MariaDB and MySQL: the same to whoever uses them, and two programs.

use std::{marker::PhantomData, path::PathBuf};

use rustix::process::geteuid;

use crate::{
    Directory, Process, free_port,
    kept::made_once,
    mysql::{self, USER},
    process::{copy, listens, run, runs_as_a_process, try_run, wait_until},
    programs::program,
};

/// Whose server it is, for tests that run on both.
pub mod brand {
    /// That of MariaDB.
    #[derive(Debug)]
    pub struct MariaDb;

    /// That of MySQL.
    #[derive(Debug)]
    pub struct MySql;
}

/// What the two do differently.
pub trait Brand: Send + Sync + 'static {
    /// For people.
    const NAME: &'static str;

    /// The server's program, and its first options.
    fn command() -> Vec<String>;

    /// The directory with the tables that a new server begins with, and `root`, who has no password.
    fn first_data() -> PathBuf;
}

impl Brand for brand::MariaDb {
    const NAME: &'static str = "MariaDB";

    fn command() -> Vec<String> {
        vec![program("mariadbd"), "--no-defaults".to_owned()]
    }

    fn first_data() -> PathBuf {
        made_once("mariadb-data", |to| {
            let directory = Directory::new(USER);
            let data = format!("--datadir={}", directory.text("data"));
            let user = if geteuid().is_root() { "--user=mysql" } else { "--skip-name-resolve" };
            let auth = "--auth-root-authentication-method=normal";
            let tmp = format!("--tmpdir={}", directory.make("tmp"));
            let init =
                [&program("mariadb-install-db"), "--no-defaults", user, &data, auth, &tmp, "--skip-test-db"];
            try_run(&init.map(str::to_owned), None)?;
            copy(&directory.join("data"), to)
        })
    }
}

impl Brand for brand::MySql {
    const NAME: &'static str = "MySQL";

    fn command() -> Vec<String> {
        let mut command = mysql::program().unwrap_or_else(|| {
            panic!("MySQL's server is not installed; run `cargo xtask services install`, or leave out its tests with \
                    `-- --skip on_mysql`")
        });
        command.extend(mysql::SMALL.map(str::to_owned));
        command
    }

    fn first_data() -> PathBuf {
        mysql::first_data().unwrap_or_else(|error| panic!("MySQL makes no tables: {error}"))
    }
}

/// A server with the user `simba`, whose password is `simba`, and `root`, who has none.
#[derive(Debug)]
pub struct Mysqld<B> {
    directory: Directory,
    port: u16,
    settings: Vec<String>,
    process: Option<Process>,
    brand: PhantomData<B>,
}

/// A MariaDB server.
pub type MariaDb = Mysqld<brand::MariaDb>;

/// A MySQL server.
pub type MySql = Mysqld<brand::MySql>;

runs_as_a_process!(Mysqld<B>, TERM, B: Brand);

/// Debian's MariaDB depends on it.
const GALERA: &str = "/usr/lib/galera/libgalera_smm.so";

impl MariaDb {
    /// Starts a Galera cluster of two servers.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_galera() -> [Self; 2] {
        let ports = [free_port(), free_port()];

        [(ports[0], String::new()), (ports[1], format!("127.0.0.1:{}", ports[0]))].map(|(port, seed)| {
            let mut server = Self::start_with(&["--innodb-flush-log-at-trx-commit=2"]);
            server.stop();
            server.settings.extend([
                "--wsrep-on=ON".to_owned(),
                "--binlog-format=ROW".to_owned(),
                format!("--wsrep-provider={GALERA}"),
                format!("--wsrep-cluster-address=gcomm://{seed}"),
                format!("--wsrep-node-address=127.0.0.1:{port}"),
                // The other ways to transfer the data start a daemon.
                "--wsrep-sst-method=mysqldump".to_owned(),
                "--wsrep-sst-auth=root:".to_owned(),
                format!("--wsrep-sst-receive-address=127.0.0.1:{}", server.port),
                format!(
                    "--wsrep-provider-options=gmcast.listen_addr=tcp://127.0.0.1:{port};ist.recv_addr=127.0.0.1:{};gcache.size=8M",
                    free_port()
                ),
            ]);
            server.start_again();

            let state = server.command("mysql", "show status like 'wsrep_local_state_comment'");
            wait_until("the server has joined its cluster", || {
                try_run(&state, None).is_ok_and(|state| state.contains("Synced"))
            });
            server
        })
    }
}

impl<B: Brand> Mysqld<B> {
    /// Starts one.
    ///
    /// # Panics
    /// If it does not come up; with what it printed.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts one with further settings, such as `--sysdate-is-now`.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with(settings: &[&str]) -> Self {
        let directory = Directory::new(USER);
        // Each removes what it takes for its own leftovers from the directory for temporary files.
        drop(directory.make("tmp"));
        let settings = settings.iter().map(|&setting| setting.to_owned()).collect();
        let mut server = Self { directory, port: free_port(), settings, process: None, brand: PhantomData };
        server.start_empty();
        server
    }

    /// Restarts it on the same port without its data. The two users exist again.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_empty(&mut self) {
        self.process = None;
        self.directory.remove("data");
        let copied = copy(&B::first_data(), &self.directory.join("data"));
        copied.unwrap_or_else(|error| panic!("{} gets no tables: {error}", B::NAME));
        self.start_again();
        for host in ["127.0.0.1", "localhost"] {
            let user = format!("create user simba@'{host}' identified by 'simba'");
            let privileges = format!("grant all on *.* to simba@'{host}'");
            assert_eq!(self.sql("mysql", &format!("{user}; {privileges}")), "");
        }
    }

    /// Starts it again, on the same port and with what it has kept.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_again(&mut self) {
        let directory = &self.directory;
        let mut command = B::command();
        command.extend([
            format!("--datadir={}", directory.text("data")),
            format!("--port={}", self.port),
            "--bind-address=127.0.0.1".to_owned(),
            format!("--socket={}", directory.text("s.sock")),
            format!("--pid-file={}", directory.text("pid")),
            format!("--tmpdir={}", directory.text("tmp")),
            "--skip-name-resolve".to_owned(),
        ]);
        command.extend(self.settings.iter().cloned());
        let process = Process::start(&command, USER, &directory.join("log"));

        let port = format!("-P{}", self.port);
        let ping = [&program("mariadb-admin"), "--no-defaults", "-h127.0.0.1", &port, "-uroot", "ping"];
        let ping = ping.map(str::to_owned);
        wait_until(&format!("{} is ready", B::NAME), || {
            assert!(process.is_running(), "{} did not start:\n{}", B::NAME, process.log());
            listens(self.port) && try_run(&ping, None).is_ok()
        });

        self.process = Some(process);
    }

    /// The URL of a database, which [`create_database`](Self::create_database) has made.
    #[must_use]
    pub fn url(&self, database: &str) -> String {
        format!("mysql://simba:simba@127.0.0.1:{}/{database}", self.port)
    }

    /// Runs statements as root by the store's own prompt, and answers what they print.
    ///
    /// # Panics
    /// If one fails.
    #[must_use]
    pub fn sql(&self, database: &str, sql: &str) -> String {
        self.prompt(database, sql)()
    }

    /// As [`sql`](Self::sql), when it is called, and without a hold on the server until then.
    ///
    /// # Panics
    /// The call does, if a statement fails.
    pub fn prompt(&self, database: &str, sql: &str) -> impl FnOnce() -> String + use<B> {
        let command = self.command(database, sql);
        move || run(&command, None)
    }

    fn command(&self, database: &str, sql: &str) -> Vec<String> {
        let port = format!("-P{}", self.port);
        let client = program("mariadb");
        let to =
            [&client, "--no-defaults", "-h127.0.0.1", &port, "-uroot", "-N", "-B", "-D", database, "-e", sql];
        to.map(str::to_owned).to_vec()
    }

    /// Makes an empty database.
    ///
    /// # Panics
    /// If there is one of that name.
    pub fn create_database(&self, name: &str) {
        assert_eq!(self.sql("mysql", &format!("create database `{name}`")), "");
    }

    /// Ends every connection that the user `simba` has now, and answers how many there were.
    pub fn cut_connections(&self) -> usize {
        let theirs = "select id from information_schema.processlist where user = 'simba'";
        let ids = self.sql("mysql", theirs);
        for id in ids.lines() {
            // It may have ended by itself.
            drop(try_run(&self.command("mysql", &format!("kill {id}")), None));
        }
        ids.lines().count()
    }
}

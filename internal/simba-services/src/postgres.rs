//! PostgreSQL, a standby of it, and PgBouncer before it.

use std::{fs, path::PathBuf};

use crate::{
    Certificates, Directory, Process, free_port,
    kept::made_once,
    process::{copy, listens, run, runs_as_a_process, try_run, wait_until, words},
    programs::program,
};

const USER: Option<&str> = Some("postgres");

/// The tables that a new server begins with. Their format is that of one major version.
fn first_data() -> PathBuf {
    let version = run(&words(&[&program("postgres"), "--version"]), None);
    let major: String =
        version.chars().skip_while(|c| !c.is_ascii_digit()).take_while(char::is_ascii_digit).collect();
    made_once(&format!("postgres-data-{major}"), |to| {
        let directory = Directory::new(USER);
        let data = directory.text("data");
        let init = [&program("initdb"), "-D", &data, "-U", "postgres", "-A", "trust", "--no-sync"];
        let more = ["-E", "UTF8", "--locale=C", "--wal-segsize=1"];
        try_run(&words(&[&init[..], &more].concat()), USER)?;
        copy(&directory.join("data"), to)
    })
}

/// A PostgreSQL server. Everybody on this host may enter, with any password.
#[derive(Debug)]
pub struct Postgres {
    directory: Directory,
    port: u16,
    settings: Vec<String>,
    process: Option<Process>,
    /// Where the files of TLS lie, if there are any.
    keys: Option<Directory>,
}

runs_as_a_process!(Postgres, INT);

impl Postgres {
    /// Starts one.
    ///
    /// # Panics
    /// If it does not come up; with what it printed.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts one with further settings, such as `max_connections=10`.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with(settings: &[&str]) -> Self {
        let mut server = Self::prepared(words(settings));
        server.start_empty();
        server
    }

    fn prepared(settings: Vec<String>) -> Self {
        Self { directory: Directory::new(USER), port: free_port(), settings, process: None, keys: None }
    }

    /// Restarts it on the same port without its data.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_empty(&mut self) {
        self.process = None;
        self.directory.remove("data");
        let copied = copy(&first_data(), &self.directory.join("data"));
        copied.unwrap_or_else(|error| panic!("PostgreSQL gets no tables: {error}"));
        self.start_again();
    }

    /// Restarts it on the same port as a standby, from a base backup of `primary`.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_as_standby_of(&mut self, primary: &Self) {
        self.process = None;
        self.directory.remove("data");
        let port = primary.port.to_string();
        let copy = [&program("pg_basebackup"), "-h", "127.0.0.1", "-p", &port, "-U", "postgres"];
        let data = self.directory.text("data");
        let options = ["-D", &data, "-R", "-X", "stream", "-c", "fast", "--no-sync"];
        run(&words(&[&copy[..], &options].concat()), USER);
        self.start_again();
    }

    /// Starts one that speaks TLS.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn start_with_tls(certificates: &Certificates) -> Self {
        let directory = Directory::new(USER);
        // The server insists on a key file that is its own.
        let [cert, key] = ["server.crt", "server.key"].map(|name| directory.text(name));
        let file = |from: &std::path::Path, to: &str| {
            let text = fs::read(from).expect("a certificate's file");
            fs::write(to, text).expect("a directory of ours");
        };
        file(&certificates.cert(), &cert);
        file(&certificates.key(), &key);
        if rustix::process::geteuid().is_root() {
            run(&words(&["chown", "postgres", &cert, &key]), None);
        }
        run(&words(&["chmod", "600", &key]), None);
        let settings = ["ssl=on".to_owned(), format!("ssl_cert_file={cert}"), format!("ssl_key_file={key}")];
        let mut server = Self::start_with(&settings.each_ref().map(String::as_str));
        server.keys = Some(directory);
        server
    }

    /// Starts it again, on the same port and with what it has kept.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    pub fn start_again(&mut self) {
        let port = self.port.to_string();
        let sockets = format!("unix_socket_directories={}", self.directory.text(""));
        let mut command = words(&[&program("postgres"), "-D", &self.directory.text("data"), "-p", &port]);
        command.extend(words(&["-c", "listen_addresses=127.0.0.1", "-c", &sockets]));
        // A killed server would leave its segments in /dev/shm.
        command.extend(words(&["-c", "dynamic_shared_memory_type=mmap"]));
        for setting in &self.settings {
            command.extend(["-c".to_owned(), setting.clone()]);
        }
        let process = Process::start(&command, USER, &self.directory.join("log"));
        let ready = words(&[&program("pg_isready"), "-q", "-h", "127.0.0.1", "-p", &port]);
        wait_until("PostgreSQL is ready", || {
            assert!(process.is_running(), "PostgreSQL did not start:\n{}", process.log());
            listens(self.port) && try_run(&ready, None).is_ok()
        });
        self.process = Some(process);
    }

    /// The URL of a database, which [`create_database`](Self::create_database) has made, or of `postgres`.
    #[must_use]
    pub fn url(&self, database: &str) -> String {
        format!("postgres://postgres@127.0.0.1:{}/{database}", self.port)
    }

    /// Runs statements by `psql`, and answers what they print, without decoration.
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
    pub fn prompt(&self, database: &str, sql: &str) -> impl FnOnce() -> String + use<> {
        let port = self.port.to_string();
        let to = [&program("psql"), "-X", "-h", "127.0.0.1", "-p", &port, "-U", "postgres", "-d", database];
        let command = words(&[&to[..], &["-v", "ON_ERROR_STOP=1", "-Atqc", sql]].concat());
        move || run(&command, None)
    }

    /// Makes an empty database.
    ///
    /// # Panics
    /// If there is one of that name.
    pub fn create_database(&self, name: &str) {
        assert_eq!(self.sql("postgres", &format!("create database \"{name}\"")), "");
    }

    /// From now on everybody but `postgres` needs a password.
    ///
    /// # Panics
    /// If the server does not take it.
    pub fn ask_for_passwords(&self) {
        let rules = "host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\nlocal all all trust\n";
        fs::write(self.directory.join("data").join("pg_hba.conf"), rules).expect("a directory of ours");
        assert_eq!(self.sql("postgres", "select pg_reload_conf()"), "t");
        let port = self.port.to_string();
        let enter =
            [&program("psql"), "-X", "-w", "-h", "127.0.0.1", "-p", &port, "-U", "nobody", "-c", "select 1"];
        wait_until("the new rules are read", || {
            try_run(&words(&enter), None).is_err_and(|error| error.contains("no password supplied"))
        });
    }

    /// Starts a standby that follows this server.
    ///
    /// # Panics
    /// As [`start`](Self::start).
    #[must_use]
    pub fn standby(&self) -> Standby {
        let mut server = Self::prepared(self.settings.clone());
        server.start_as_standby_of(self);
        Standby(server)
    }
}

/// A server that follows another one.
#[derive(Debug)]
pub struct Standby(Postgres);

impl Standby {
    /// The server, which refuses writes.
    #[must_use]
    pub const fn server(&self) -> &Postgres {
        &self.0
    }

    /// The server, which is still a standby.
    #[must_use]
    pub fn into_server(self) -> Postgres {
        self.0
    }

    /// Waits until all that its primary has written by now is seen here.
    ///
    /// # Panics
    /// If that takes too long.
    pub fn catches_up_with(&self, primary: &Postgres) {
        let written = primary.sql("postgres", "select pg_current_wal_lsn()");
        let seen = format!("select pg_last_wal_replay_lsn() >= '{written}'");
        wait_until("the standby has caught up", || self.0.sql("postgres", &seen) == "t");
    }

    /// Makes it miss all further writes of its primary.
    ///
    /// # Panics
    /// If it keeps following.
    pub fn fall_behind(&self) {
        assert_eq!(self.0.sql("postgres", "alter system set primary_conninfo = ''"), "");
        assert_eq!(self.0.sql("postgres", "select pg_reload_conf()"), "t");
        wait_until("the standby has stopped following", || {
            self.0.sql("postgres", "select count(*) from pg_stat_wal_receiver") == "0"
        });
    }

    /// Makes it the primary.
    ///
    /// # Panics
    /// If it does not become one.
    #[must_use]
    pub fn promote(self) -> Postgres {
        assert_eq!(self.0.sql("postgres", "select pg_promote(true, 30)"), "t");
        self.0
    }
}

/// PgBouncer, by default in transaction mode.
#[derive(Debug)]
pub struct PgBouncer {
    port: u16,
    process: Process,
    _directory: Directory,
}

impl PgBouncer {
    /// Starts one before a server.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start(server: &Postgres) -> Self {
        Self::launch(server, "auth_type=any", Directory::new(USER))
    }

    /// Starts one that accepts the `options` of a login, and drops them.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start_dropping_options(server: &Postgres) -> Self {
        Self::launch(server, "auth_type=any\nignore_startup_parameters=options", Directory::new(USER))
    }

    /// Starts one in session mode: each client keeps its connection to the server.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start_in_session_mode(server: &Postgres) -> Self {
        Self::launch(server, "auth_type=any\npool_mode=session\ndefault_pool_size=20", Directory::new(USER))
    }

    /// Starts one before a server, for one user with a password.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start_for(server: &Postgres, user: &str, password: &str) -> Self {
        let directory = Directory::new(USER);
        fs::write(directory.join("users"), format!("\"{user}\" \"{password}\"\n"))
            .expect("a directory of ours");
        let auth = format!("auth_type=plain\nauth_file={}", directory.text("users"));
        Self::launch(server, &auth, directory)
    }

    fn launch(server: &Postgres, settings: &str, directory: Directory) -> Self {
        let port = free_port();
        let ini = format!(
            "[databases]\n* = host=127.0.0.1 port={} user=postgres\n[pgbouncer]\nlisten_addr=127.0.0.1\n\
             listen_port={port}\npool_mode=transaction\ndefault_pool_size=4\nunix_socket_dir =\n\
             logfile={}\npidfile={}\nignore_startup_parameters=extra_float_digits\n{settings}\n",
            server.port,
            directory.text("log"),
            directory.text("pid")
        );
        fs::write(directory.join("ini"), ini).expect("a directory of ours");
        let command = words(&[&program("pgbouncer"), &directory.text("ini")]);
        let process = Process::start(&command, USER, &directory.join("out"));
        wait_until("PgBouncer is ready", || {
            assert!(process.is_running(), "PgBouncer did not start:\n{}", process.log());
            std::net::TcpStream::connect(("127.0.0.1", port)).is_ok()
        });
        Self { port, process, _directory: directory }
    }

    /// The process.
    #[must_use]
    pub const fn process(&self) -> &Process {
        &self.process
    }

    /// The port on 127.0.0.1.
    #[must_use]
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// The URL of a database behind it.
    #[must_use]
    pub fn url(&self, database: &str) -> String {
        format!("postgres://postgres@127.0.0.1:{}/{database}", self.port)
    }
}

//! Pgpool-II in streaming replication mode.

use std::fs;

use rustix::process::Signal;

use crate::{
    Postgres,
    ports::free_port,
    process::{Directory, Process, listens, try_run, wait_until, words},
    programs::program,
};

const USER: Option<&str> = Some("postgres");

/// A killed Pgpool-II leaves its children and its shared memory behind. So it runs below a shell, and shuts
/// down in order when that is killed.
const SUPERVISOR: &str = r#"setpriv --pdeathsig INT "$@"; exit"#;

/// Pgpool-II that takes a terminated server process for a shutdown, as all versions before 4.3 do.
#[derive(Debug)]
pub struct Pgpool {
    port: u16,
    process: Process,
    directory: Directory,
}

impl Pgpool {
    /// Starts one before a primary and its standbys. Like the manual, it sends Simba's reads to the primary.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start(servers: &[&Postgres]) -> Self {
        let directory = Directory::new(USER);
        let port = free_port();
        fs::write(directory.join("conf"), settings(port, servers, &directory)).expect("a directory of ours");
        fs::write(directory.join("pcp"), "").expect("a directory of ours");

        let mut command = words(&["sh", "-c", SUPERVISOR, "sh", &program("pgpool"), "-n"]);
        command.extend(words(&["-f", &directory.text("conf"), "-F", &directory.text("pcp")]));
        let process = Process::start(&command, USER, &directory.join("log"));

        let pool = Self { port, process, directory };
        wait_until("Pgpool-II is ready", || {
            assert!(pool.process.is_running(), "Pgpool-II did not start:\n{}", pool.process.log());
            listens(port) && pool.reaches_primary()
        });
        pool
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

    /// Whether it has never begun a failover, and a new client reaches the primary.
    ///
    /// # Panics
    /// If its log is unreadable.
    #[must_use]
    pub fn has_kept_its_primary(&self) -> bool {
        let is_reachable = self.reaches_primary();
        let log = fs::read_to_string(self.directory.join("log")).expect("its log");

        is_reachable && !log.contains("degenerate backend request")
    }

    fn reaches_primary(&self) -> bool {
        let ask = [&program("psql"), "-X", "-Atqc", "select pg_is_in_recovery()", &self.url("postgres")];
        try_run(&words(&ask), None).is_ok_and(|is_standby| is_standby == "f")
    }
}

impl Drop for Pgpool {
    fn drop(&mut self) {
        self.process.stop(Signal::KILL);
        if !std::thread::panicking() {
            wait_until("Pgpool-II has shut down", || !self.directory.join("pid").exists());
        }
    }
}

/// By default it would listen on two fixed ports, and write to directories of the system.
fn settings(port: u16, servers: &[&Postgres], directory: &Directory) -> String {
    let pcp_port = free_port();
    let own = directory.text("");
    let backends = servers.iter().enumerate().map(|(number, server)| {
        let port = server.port();
        format!("backend_hostname{number} = '127.0.0.1'\nbackend_port{number} = {port}\nbackend_weight{number} = 1\n")
    });

    format!(
        "backend_clustering_mode = 'streaming_replication'
listen_addresses = '127.0.0.1'
port = {port}
pcp_listen_addresses = '127.0.0.1'
pcp_port = {pcp_port}
socket_dir = '{own}'
pcp_socket_dir = '{own}'
wd_ipc_socket_dir = '{own}'
logdir = '{own}'
memqcache_oiddir = '{own}oids'
pid_file_name = '{own}pid'
pool_passwd = ''
sr_check_user = 'postgres'
failover_on_backend_shutdown = on
app_name_redirect_preference_list = 'simba:primary'
{}",
        backends.collect::<String>()
    )
}

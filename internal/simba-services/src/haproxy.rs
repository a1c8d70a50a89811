//! HAProxy in TCP mode.

use std::{
    fs,
    io::{Read, Write},
    os::unix::net::UnixStream,
};

use crate::{
    ports::free_port,
    process::{Directory, Process, listens, wait_until, words},
    programs::program,
};

/// HAProxy before one server. As by default, it closes no connection when that server hangs or is replaced.
#[derive(Debug)]
pub struct HaProxy {
    port: u16,
    _process: Process,
    directory: Directory,
}

impl HaProxy {
    /// Starts one before a port on 127.0.0.1.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start(server: u16) -> Self {
        let directory = Directory::new(None);
        let port = free_port();
        let settings = format!(
            "global\nmaxconn 200\nstats socket {} level admin\nlisten store\nmode tcp\nbind 127.0.0.1:{port}\n\
             timeout connect 4s\ntimeout client 30m\ntimeout server 30m\nserver primary 127.0.0.1:{server}\n",
            directory.text("admin")
        );
        fs::write(directory.join("cfg"), settings).expect("a directory of ours");

        let command = words(&[&program("haproxy"), "-db", "-f", &directory.text("cfg")]);
        let process = Process::start(&command, None, &directory.join("log"));
        wait_until("HAProxy is ready", || {
            assert!(process.is_running(), "HAProxy did not start:\n{}", process.log());
            listens(port)
        });
        Self { port, _process: process, directory }
    }

    /// The port on 127.0.0.1.
    #[must_use]
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Leads new connections to another port.
    ///
    /// # Panics
    /// If it refuses.
    pub fn switch_to(&self, server: u16) {
        let mut admin = UnixStream::connect(self.directory.join("admin")).expect("its socket");
        let command = format!("set server store/primary addr 127.0.0.1 port {server}\n");
        admin.write_all(command.as_bytes()).expect("a command");

        let mut reply = String::new();
        admin.read_to_string(&mut reply).expect("a reply");
        assert!(reply.contains("port changed"), "{reply}");
    }
}

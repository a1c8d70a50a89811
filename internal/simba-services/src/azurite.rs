//! Azurite, Microsoft's emulator of Azure Blob Storage, from npm.

use std::{
    net::{Ipv4Addr, TcpStream},
    path::Path,
};

use crate::{
    Directory, Process, free_port,
    kept::made_once,
    process::{runs_as_a_process, try_run, words},
    programs::find,
    wait_until,
};

const PACKAGE: &str = "azurite@3.38.0";

/// The dummy account and its key.
const LOGIN: &str = "simba:canary5e11aa";

/// Creates the container. Its arguments are the port and the login.
const CREATE: &str = r#"
const [port, login] = process.argv.slice(1), [account, key] = login.split(":");
const headers = { "x-ms-date": new Date().toUTCString(), "x-ms-version": "2023-11-03" };
const lines = Object.entries(headers).map((pair) => pair.join(":") + "\n").join("");
const signed = `PUT${"\n".repeat(12)}${lines}/${account}/${account}/leases\nrestype:container`;
const signature = require("crypto").createHmac("sha256", Buffer.from(key, "base64")).update(signed).digest("base64");
headers.authorization = `SharedKey ${account}:${signature}`;
fetch(`http://127.0.0.1:${port}/${account}/leases?restype=container`, { method: "PUT", headers })
    .then((reply) => process.exit([201, 409].includes(reply.status) ? 0 : 1));
"#;

/// One server with the container `leases`, in memory.
#[derive(Debug)]
pub struct Azurite {
    // It must stop before its directory is removed.
    process: Option<Process>,
    _directory: Directory,
    port: u16,
}

runs_as_a_process!(Azurite, TERM);

impl Azurite {
    /// Starts one, after installing it if needed.
    ///
    /// # Panics
    /// If Node.js or npm is missing, or the server does not start.
    #[must_use]
    pub fn start() -> Self {
        let node: String = find("node").expect("Azurite needs Node.js 26").display().to_string();
        let installed = made_once(PACKAGE, |to: &Path| {
            let to: String = to.display().to_string();
            try_run(
                &words(&["npm", "install", "--ignore-scripts", "--no-audit", "--prefix", &to, PACKAGE]),
                None,
            )
            .map(drop)
        });
        let main: String = installed.join("node_modules/azurite/dist/src/blob/main.js").display().to_string();

        let directory = Directory::new(None);
        let port = free_port();
        let accounts = format!("AZURITE_ACCOUNTS={LOGIN}");
        let port_text = port.to_string();
        let program = ["env", "-i", "-C", &directory.text(""), &accounts, &node, &main];
        // By default it sends telemetry to Microsoft.
        let options = ["--disableTelemetry", "--silent", "--inMemoryPersistence", "--skipApiVersionCheck"];
        let address = ["--blobHost", "127.0.0.1", "--blobPort", &port_text];

        let process = Process::start(
            &words(&[&program[..], &options, &address].concat()),
            None,
            &directory.join("log"),
        );
        wait_until("Azurite is ready", || {
            assert!(process.is_running(), "Azurite did not start:\n{}", process.log());
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok()
        });

        try_run(&words(&["env", "-i", &node, "-e", CREATE, &port_text, LOGIN]), None)
            .expect("a new container");
        Self { process: Some(process), _directory: directory, port }
    }

    /// The URL of a store below this prefix. With its login and its loopback endpoint, a client contacts no
    /// other host.
    #[must_use]
    pub fn url(&self, prefix: &str) -> String {
        format!("az://{LOGIN}@leases/{prefix}?endpoint=http://127.0.0.1:{}/simba", self.port)
    }
}

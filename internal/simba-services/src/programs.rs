//! Where the programs are, and how they come here.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// A program, and the system's package that holds it.
const PROGRAMS: [(&str, &str); 21] = [
    ("sqlite3", "sqlite3"),
    ("postgres", "postgresql"),
    ("pgbouncer", "pgbouncer"),
    ("pgpool", "pgpool2"),
    ("haproxy", "haproxy"),
    ("mariadbd", "mariadb-server"),
    ("redis-server", "redis-server"),
    ("redis-cli", "redis-tools"),
    ("redis-sentinel", "redis-sentinel"),
    ("etcd", "etcd-server"),
    ("etcdctl", "etcd-client"),
    ("node", "nodejs"),
    ("curl", "curl"),
    ("jq", "jq"),
    ("openssl", "openssl"),
    ("sshd", "ssh"),
    ("sudo", "sudo"),
    ("tmux", "tmux"),
    ("gpg-agent", "gnupg"),
    ("java", "default-jre-headless"),
    ("zookeeper.jar", "libzookeeper-java"),
];

/// The Java libraries that a ZooKeeper server needs, as its class path.
pub(crate) fn zookeeper_class_path() -> String {
    let more =
        ["slf4j-simple", "netty-codec", "netty-resolver"].map(|name| format!(":/usr/share/java/{name}.jar"));
    program("zookeeper.jar") + &more.concat()
}

/// The path of a program, also where a user's path does not lead. `SIMBA_TEST_PROGRAMS` may list directories
/// with other versions.
pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten();
    let mut postgres: Vec<PathBuf> = versions.filter_map(|v| Some(v.ok()?.path().join("bin"))).collect();
    postgres.sort();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let preferred = std::env::var_os("SIMBA_TEST_PROGRAMS");
    let places = preferred
        .iter()
        .flat_map(std::env::split_paths)
        .chain(postgres.into_iter().rev())
        .chain(std::env::split_paths(&path));
    let more = ["/usr/sbin", "/usr/bin", "/usr/local/bin", "/usr/share/java"].map(PathBuf::from);
    places.chain(more).map(|place| place.join(name)).find(|path| path.is_file())
}

/// The path of a program as text.
///
/// # Panics
/// If it is not installed.
#[must_use]
pub fn program(name: &str) -> String {
    let Some(path) = find(name) else {
        panic!("{name} is not installed; run `cargo xtask services install`, or install {}", package(name))
    };
    path.display().to_string()
}

fn package(name: &str) -> &'static str {
    PROGRAMS.iter().find(|(program, _)| *program == name).map_or("its package", |(_, package)| package)
}

/// The packages of all programs.
pub fn packages() -> impl Iterator<Item = &'static str> {
    PROGRAMS.into_iter().map(|(_, package)| package)
}

/// The packages whose programs are not here.
#[must_use]
pub fn missing() -> Vec<&'static str> {
    PROGRAMS.iter().filter(|(program, _)| find(program).is_none()).map(|(_, package)| *package).collect()
}

/// Debian's packages start their servers, and enable them at boot. With this option of apt, they find our
/// stand-ins for the programs that do so. Unlike a `policy-rc.d`, it affects no other installation, and
/// leaves nothing behind if it is interrupted.
const INACTIVE: &str =
    concat!("DPkg::Path=", env!("CARGO_MANIFEST_DIR"), "/inactive:/usr/sbin:/usr/bin:/sbin:/bin");

/// Installs the wanted ones of the missing packages, where this user may. Their services are neither started
/// nor enabled at boot: the tests start their own.
///
/// # Errors
/// Why [`missing`] packages could not be installed.
pub fn install(is_wanted: impl Fn(&str) -> bool) -> Result<(), String> {
    let wanted: Vec<&str> = missing().into_iter().filter(|package| is_wanted(package)).collect();
    if wanted.is_empty() {
        return Ok(());
    }
    let list = wanted.join(" ");
    if !rustix::process::geteuid().is_root() || !Path::new("/usr/bin/apt-get").exists() {
        return Err("only root on Debian or Ubuntu can install them from here".to_owned());
    }

    let apt = |args: &[&str]| {
        let mut command = Command::new("apt-get");
        command.args(args).env("DEBIAN_FRONTEND", "noninteractive");
        // Ubuntu would restart the machine's other services.
        command.env("NEEDRESTART_SUSPEND", "1").stdin(Stdio::null()).stdout(Stdio::null());
        command.status().is_ok_and(|status| status.success())
    };

    if !apt(&["update", "-q"]) {
        return Err("apt-get update failed".to_owned());
    }
    let mut args = vec!["install", "-y", "-q", "--no-install-recommends", "--no-remove", "-o", INACTIVE];
    args.extend(&wanted);
    if apt(&args) { Ok(()) } else { Err(format!("apt-get could not install {list}")) }
}

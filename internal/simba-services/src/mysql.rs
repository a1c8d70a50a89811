//! Where MySQL's own server comes from.
//!
//! Debian's stable releases have MariaDB alone, under both names. Its unstable suite has MySQL, whose
//! libraries no stable system could run beside its own. So the packages are fetched by an apt that has a
//! configuration, lists and a state of its own, and are unpacked into a directory, where the server runs by
//! the loader that came with it. Nothing of the system is changed.
//!
//! The suite changes daily, and so it may be that the server cannot be had. Its tests, each of which has
//! `on_mysql` in its name, are left out then.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use crate::{
    Directory,
    kept::{kept, whole},
    process::{copy, try_run},
    programs::find,
};

pub(crate) const USER: Option<&str> = Some("mysql");

/// It takes half a gigabyte of memory otherwise, and has a port more.
pub(crate) const SMALL: [&str; 5] = [
    "--performance-schema=OFF",
    "--innodb-buffer-pool-size=64M",
    "--innodb-redo-log-capacity=32M",
    "--mysqlx=OFF",
    // The directory that it would look for comes with a package's installation.
    "--secure-file-priv=NULL",
];

const PACKAGE: &str = "mysql-server-core";

/// The server's program with its first options: the system's, if it is MySQL's, or the unpacked one.
pub(crate) fn program() -> Option<Vec<String>> {
    let system = find("mysqld").map(|path| vec![path.display().to_string(), "--no-defaults".to_owned()]);
    [system, unpacked(&kept("mysql"))].into_iter().flatten().find(|command| version(command).is_some())
}

/// The version of a server, if it is MySQL's and runs here.
fn version(command: &[String]) -> Option<String> {
    let asked = [command, &["--version".to_owned()]].concat();
    let text = try_run(&asked, None).ok().filter(|text| !text.contains("MariaDB"))?;
    text.split_once(" Ver ")?.1.split_whitespace().next().map(str::to_owned)
}

/// The server below a directory into which packages were unpacked.
fn unpacked(root: &Path) -> Option<Vec<String>> {
    let usr = root.join("usr");
    let libraries = usr.join(format!("lib/{}-linux-gnu", env::consts::ARCH));
    let loader = fs::read_dir(&libraries).ok()?.flatten().find(|file| {
        let name = file.file_name();
        name.to_string_lossy().starts_with("ld-linux")
    })?;
    let text = |path: PathBuf| path.display().to_string();
    Some(vec![
        text(loader.path()),
        "--library-path".to_owned(),
        text(libraries),
        text(usr.join("sbin/mysqld")),
        "--no-defaults".to_owned(),
        format!("--basedir={}", text(usr.clone())),
        format!("--lc-messages-dir={}", text(usr.join("share/mysql"))),
        format!("--plugin-dir={}", text(usr.join("lib/mysql/plugin"))),
    ])
}

/// Installs MySQL's server for the tests, unless it is here. The system's packages and sources stay as they
/// are.
///
/// # Errors
/// Why it cannot be had, in a line.
pub fn install_mysql() -> Result<(), String> {
    if program().is_none() {
        whole(&kept("mysql"), unpack)?;
    }
    first_data().map(drop)
}

/// The tables that a new server begins with. To make them takes seconds, so they are made once, and copied.
pub(crate) fn first_data() -> Result<PathBuf, String> {
    let command = program().ok_or("there is no server of MySQL's that runs here")?;
    let data = kept(&format!("mysql-data-{}", version(&command).unwrap_or_default()));
    if !data.exists() {
        whole(&data, |to| {
            let directory = Directory::new(USER);
            // Whoever comes from 127.0.0.1 is not `localhost` to a server that resolves no names.
            let root = "create user root@'127.0.0.1' identified by '';\n\
                        grant all on *.* to root@'127.0.0.1' with grant option;\n";
            fs::write(directory.join("root.sql"), root).map_err(|error| error.to_string())?;
            let mut init = command;
            init.extend(SMALL.map(str::to_owned));
            init.push("--initialize-insecure".to_owned());
            init.push(format!("--init-file={}", directory.text("root.sql")));
            init.push(format!("--datadir={}", directory.text("data")));
            try_run(&init, USER)?;
            copy(&directory.join("data"), to)
        })?;
    }
    Ok(data)
}

/// Fetches the server and its libraries from Debian's unstable suite, and unpacks them into `to`.
fn unpack(to: &Path) -> Result<(), String> {
    let failed = |error: std::io::Error| error.to_string();
    let own = tempfile::Builder::new().prefix("simba-apt.").tempdir().map_err(failed)?;
    let path = |name: &str| own.path().join(name).display().to_string();
    for directory in ["lists/partial", "cache/archives/partial", "state"] {
        fs::create_dir_all(path(directory)).map_err(failed)?;
    }
    let key = "/usr/share/keyrings/debian-archive-keyring.gpg";
    let source = format!("deb [signed-by={key}] {} sid main\n", mirror()?);
    fs::write(path("sources.list"), source).map_err(failed)?;
    // No package is installed as far as this apt knows, so it fetches every library.
    fs::write(path("state/status"), "").map_err(failed)?;
    let settings = [
        format!("Dir::Etc::sourcelist \"{}\";", path("sources.list")),
        "Dir::Etc::sourceparts \"-\";".to_owned(),
        "Dir::Etc::preferences \"/dev/null\";".to_owned(),
        "Dir::Etc::preferencesparts \"/dev/null\";".to_owned(),
        format!("Dir::State \"{}\";", path("state")),
        format!("Dir::State::lists \"{}\";", path("lists")),
        format!("Dir::State::status \"{}\";", path("state/status")),
        format!("Dir::Cache \"{}\";", path("cache")),
        "Acquire::Languages \"none\";".to_owned(),
        "APT::Sandbox::User \"root\";".to_owned(),
        // What the system does after an update of its own is not wanted.
        "#clear APT::Update::Post-Invoke;".to_owned(),
        "#clear APT::Update::Post-Invoke-Success;".to_owned(),
    ];
    fs::write(path("apt.conf"), settings.join("\n") + "\n").map_err(failed)?;
    apt(&path("apt.conf"), &["update"])?;
    apt(&path("apt.conf"), &["install", "-y", "--download-only", "--no-install-recommends", PACKAGE])?;
    fs::create_dir(to).map_err(failed)?;
    for file in fs::read_dir(path("cache/archives")).map_err(failed)?.flatten() {
        let name = file.file_name().to_string_lossy().into_owned();
        // Its scripts are written in Perl, the server is not.
        if name.ends_with(".deb") && !name.starts_with("perl") && !name.starts_with("libperl") {
            let file = file.path().display().to_string();
            try_run(&["dpkg-deb", "-x", &file, &to.display().to_string()].map(str::to_owned), None)?;
        }
    }
    let command = unpacked(to).ok_or("the packages hold no server")?;
    version(&command).map(drop).ok_or_else(|| "the unpacked server does not run here".to_owned())
}

fn apt(conf: &str, args: &[&str]) -> Result<(), String> {
    let command = [&["apt-get", "-q", "-c", conf][..], args].concat();
    let command: Vec<String> = command.into_iter().map(str::to_owned).collect();
    try_run(&command, None).map(drop).map_err(|error| {
        // It says first what its errors come from.
        let cause = error.lines().find(|line| line.starts_with("E:")).or_else(|| error.lines().next());
        format!("apt-get {}: {}", args[0], cause.unwrap_or_default())
    })
}

/// Where this system gets Debian's packages from.
fn mirror() -> Result<String, String> {
    let release =
        fs::read_to_string("/etc/os-release").map_err(|error| format!("/etc/os-release: {error}"))?;
    let format = "$(REPO_URI) $(RELEASE) $(COMPONENT)";
    let ask = ["apt-get", "indextargets", "--format", format, "Created-By: Packages"].map(str::to_owned);
    let found = mirror_of(&release, &try_run(&ask, None)?);
    found.ok_or_else(|| "this system has no source of Debian's packages".to_owned())
}

fn mirror_of(release: &str, sources: &str) -> Option<String> {
    let says = |name: &str| release.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    let name = says("VERSION_CODENAME").filter(|_| says("ID") == Some("debian"))?;
    let source = sources.lines().find(|line| line.ends_with(&format!(" {name} main")))?;
    source.split(' ').next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mirror_is_that_of_the_release_itself() {
        let sources = "https://a.example/tools/ tools main\nhttps://b.example/security/ bookworm-security main\n\
                       https://c.example/debian/ bookworm contrib\nhttps://d.example/debian/ bookworm main";
        let release = "ID=debian\nVERSION_CODENAME=bookworm\n";
        assert_eq!(mirror_of(release, sources).as_deref(), Some("https://d.example/debian/"));
        assert_eq!(mirror_of(&release.replace("bookworm", "trixie"), sources), None);
        assert_eq!(mirror_of("ID=ubuntu\nVERSION_CODENAME=bookworm", sources), None);
    }
}

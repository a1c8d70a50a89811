//! Where MySQL's own server comes from.
//!
//! Debian has MariaDB alone, under both names, so the server comes from conda-forge. Without `micromamba`
//! its tests, each of which has `on_mysql` in its name, are skipped.

use std::{fs, path::PathBuf};

use crate::{
    Directory,
    conda::conda_programs,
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

/// The name of its directory in the cache.
const CACHED: &str = "mysql-9.6";

const PACKAGE: &str = "mysql-server=9.6";

/// The server's program with its first options: the system's, if it is MySQL's, or the one in the cache.
pub(crate) fn program() -> Option<Vec<String>> {
    let paths = find("mysqld").into_iter().chain([kept(CACHED).join("bin/mysqld")]);
    let mut commands = paths.map(|path| vec![path.display().to_string(), "--no-defaults".to_owned()]);
    commands.find(|command| version(command).is_some())
}

/// The version of a server, if it is MySQL's and runs here.
fn version(command: &[String]) -> Option<String> {
    let asked = [command, &["--version".to_owned()]].concat();
    let text = try_run(&asked, None).ok().filter(|text| !text.contains("MariaDB"))?;
    text.split_once(" Ver ")?.1.split_whitespace().next().map(str::to_owned)
}

/// Installs MySQL's server into the cache, unless it is here.
///
/// # Errors
/// Why it cannot be had, in a line.
pub fn install_mysql() -> Result<(), String> {
    if program().is_none() {
        conda_programs(CACHED, &[PACKAGE])?;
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
            // A server that resolves no names does not treat 127.0.0.1 as `localhost`.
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

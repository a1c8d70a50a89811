//! Which tests this machine cannot run, because a server is missing or the user is not root.

use std::{fs, os::unix::fs::MetadataExt};

use crate::{python, suites::Program};

/// The test programs that need the virtual environment.
const PYTHON: &str = "simba-python:";

/// A server, and the tests that need it.
struct Server {
    name: &'static str,
    /// Debian's packages.
    packages: &'static [&'static str],
    /// Test programs whose names start with one of these need it as a whole.
    programs: &'static [&'static str],
    /// In other programs, the tests that need it have one of these words in their path.
    words: &'static [&'static str],
}

const SERVERS: &[Server] = &[
    Server {
        name: "PostgreSQL",
        packages: &["postgresql"],
        programs: &["simba-sql:postgres", "simba-sql:tck_postgres"],
        words: &["postgres", "pgbouncer"],
    },
    Server { name: "PgBouncer", packages: &["pgbouncer"], programs: &[], words: &["pgbouncer"] },
    Server {
        name: "MariaDB",
        packages: &["mariadb-server"],
        programs: &["simba-sql:mysql", "simba-sql:tck_mysql"],
        words: &["mariadb"],
    },
    Server {
        name: "Redis",
        packages: &["redis-server", "redis-tools"],
        programs: &["simba-redis:"],
        words: &["redis", "sentinel"],
    },
    Server { name: "Redis Sentinel", packages: &["redis-sentinel"], programs: &[], words: &["sentinel"] },
    Server {
        name: "etcd, Kubernetes",
        packages: &["etcd-server", "etcd-client"],
        programs: &["simba-etcd:", "simba-kubernetes:"],
        words: &["etcd", "kubernetes"],
    },
    Server {
        name: "ZooKeeper",
        packages: &["default-jre-headless", "libzookeeper-java"],
        programs: &["simba-zookeeper:"],
        words: &["zookeeper"],
    },
];

/// The tests to skip.
#[derive(Debug, Default)]
pub(crate) struct Skips {
    programs: Vec<&'static str>,
    words: Vec<&'static str>,
    /// For the summary: what is skipped, why, and the remedy.
    pub(crate) reasons: Vec<String>,
}

impl Skips {
    /// Installs the servers that this user may install, and returns what remains.
    pub(crate) fn after_installation() -> Self {
        let mut skips = match simba_services::install() {
            Ok(()) => Self::default(),
            Err(why) => Self::without(&simba_services::missing(), &why),
        };
        if let Err(why) = simba_services::install_mysql() {
            skips.words.push("on_mysql");
            skips.reasons.push(format!(
                "the tests on MySQL ({why}); install its server, or run: cargo xtask services install"
            ));
        }
        if let Err(why) = python::install_tools() {
            skips.programs.push(PYTHON);
            skips.words.push("python_node");
            skips.reasons.push(format!("the Python package ({why}); run: sudo apt-get install python3-venv"));
        }
        if let Err(why) = simba_services::install_from_conda() {
            skips.programs.extend(["simba-kubernetes:", "simba-bucket:"]);
            skips.words.extend(["kubernetes", "minio"]);
            skips.reasons.push(format!(
                "the tests on Kubernetes and MinIO ({why}); install micromamba, and run: cargo xtask services install"
            ));
        }
        if std::process::Command::new("node").arg("--version").output().is_err() {
            skips.words.extend(["nodejs", "azurite"]);
            skips
                .reasons
                .push("the tests that need Node.js; run: sudo apt-get install nodejs npm".to_owned());
        }
        if !fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0) {
            skips.words.push("as_root");
            skips.reasons.push("the tests with as_root in their names, which need root".to_owned());
        }
        skips
    }

    fn without(packages: &[&str], why: &str) -> Self {
        let missing: Vec<&Server> =
            SERVERS.iter().filter(|server| server.packages.iter().any(|p| packages.contains(p))).collect();
        let names: Vec<&str> = missing.iter().map(|server| server.name).collect();
        let (names, packages) = (names.join(", "), packages.join(" "));
        Self {
            programs: missing.iter().flat_map(|server| server.programs).copied().collect(),
            words: missing.iter().flat_map(|server| server.words).copied().collect(),
            reasons: vec![format!(
                "the tests on {names} (not installed, and {why}); run: sudo apt-get install {packages}"
            )],
        }
    }

    pub(crate) fn has_python(&self) -> bool {
        !self.programs.contains(&PYTHON)
    }

    /// Whether none of a program's tests can run.
    pub(crate) fn whole(&self, program: &Program) -> bool {
        !program.is_unit_tests() && self.programs.iter().any(|prefix| program.name().starts_with(prefix))
    }

    /// The words for `--skip`. Modules have the names of stores, so a unit test that starts a server says `on_` before its word.
    pub(crate) fn words(&self, program: &Program) -> Vec<String> {
        let prefix = if program.is_unit_tests() { "on_" } else { "" };
        self.words.iter().map(|word| format!("{prefix}{word}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(package: &str, target: &str) -> Program {
        Program { package: package.into(), target: target.into(), path: "".into(), directory: "".into() }
    }

    #[test]
    fn only_the_tests_of_missing_servers_are_skipped() {
        let skips = Skips::without(&["etcd-client", "pgbouncer"], "you are not root");
        assert!(skips.whole(&program("simba-etcd", "tck")));
        for runs in [("simba-etcd", "lib"), ("simba-sql", "postgres"), ("simba-redis", "tck")] {
            assert!(!skips.whole(&program(runs.0, runs.1)), "{runs:?}");
        }
        assert_eq!(skips.words(&program("simba-cli", "it")), ["pgbouncer", "etcd", "kubernetes"]);
        assert_eq!(skips.words(&program("simba-cli", "lib")), ["on_pgbouncer", "on_etcd", "on_kubernetes"]);
        assert_eq!(
            skips.reasons,
            ["the tests on PgBouncer, etcd, Kubernetes (not installed, and you are not root); \
              run: sudo apt-get install etcd-client pgbouncer"]
        );
    }
}

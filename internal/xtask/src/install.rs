//! Installs what the tests of a tier need, and lists the tests that cannot run, because a server is missing
//! or the user is not root.

use crate::{
    python,
    tiers::{PARTS, TOOLS, Tier},
};

/// The tests to skip.
#[derive(Debug, Default)]
pub(crate) struct Skips {
    /// Words in their paths.
    pub(crate) words: Vec<&'static str>,
    /// For the summary: what is skipped, why, and the remedy.
    pub(crate) reasons: Vec<String>,
}

impl Skips {
    fn add(&mut self, words: &[&'static str], reason: String) {
        self.words.extend(words);
        self.reasons.push(reason);
    }

    #[cfg(unix)]
    fn install_packages(&mut self, packages: &[&str]) {
        let is_wanted = |package: &str| packages.contains(&package);

        if let Err(why) = simba_services::install(is_wanted) {
            let mut missing = simba_services::missing();
            missing.retain(|package| is_wanted(package));
            self.add_packages(&missing, &why);
        }
    }

    #[cfg(unix)]
    fn install_mysql(&mut self) {
        if let Err(why) = simba_services::install_mysql() {
            self.add(&["on_mysql"], format!("the tests on MySQL ({why}); install micromamba"));
        }
    }

    fn add_packages(&mut self, missing: &[&str], why: &str) {
        let parts = PARTS.iter().filter(|part| part.packages.iter().any(|package| missing.contains(package)));
        let tools = TOOLS.iter().filter(|tool| missing.contains(tool));
        let words: Vec<&str> = parts.flat_map(|part| part.words).chain(tools).copied().collect();
        let missing = missing.join(" ");
        self.add(
            &words,
            format!("the tests that need {missing} ({why}); run: sudo apt-get install {missing}"),
        );
    }
}

/// Installs what this user may install, and returns what remains.
#[cfg(unix)]
pub(crate) fn install(tier: Tier) -> Skips {
    let mut skips = Skips::default();
    skips.install_packages(&tier.packages());

    if tier.covers("python")
        && let Err(why) = python::install_tools()
    {
        let reason = format!("the Python package ({why}); run: sudo apt-get install python3-venv npm");
        skips.add(&["simba-python:", "python_node"], reason);
    }
    if ["kubernetes", "bucket", "python"].iter().any(|part| tier.covers(part))
        && let Err(why) = simba_services::install_from_conda()
    {
        let reason = format!("the tests on Kubernetes and MinIO ({why}); install micromamba");
        skips.add(&["kubernetes", "simba-bucket:", "minio"], reason);
    }
    if tier.covers("redis")
        && let Err(why) = simba_services::install_valkey()
    {
        skips.add(&["valkey"], format!("the tests on Valkey ({why}); install micromamba"));
    }
    if tier.covers("mysql") {
        skips.install_mysql();
    }

    if matches!(tier, Tier::Thorough(_)) && crate::toolchain::is_missing("npm") {
        let reason = "the tests on Azurite; install Node.js 26 with npm";
        skips.add(&["azurite"], reason.into());
    }
    if tier.covers("sqlite") && !rustix::process::geteuid().is_root() {
        skips.add(&["as_root"], "the tests with as_root in their names, which need root".into());
    }

    skips
}

/// Installs PostgreSQL, PgBouncer, MariaDB and MySQL, and returns what remains.
#[cfg(unix)]
pub(crate) fn install_sql_servers() -> Skips {
    let mut skips = Skips::default();
    skips.install_packages(&["postgresql", "pgbouncer", "mariadb-server"]);
    skips.install_mysql();
    skips
}

#[cfg(unix)]
pub(crate) use simba_services::conda_programs;

#[cfg(windows)]
pub(crate) fn install(_: Tier) -> Skips {
    Skips::default()
}

#[cfg(windows)]
pub(crate) fn install_sql_servers() -> Skips {
    Skips::default()
}

#[cfg(windows)]
pub(crate) fn conda_programs(_: &str, _: &[&str]) -> Result<std::path::PathBuf, String> {
    Err("this command needs Linux".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tests_of_missing_servers_are_skipped() {
        let mut skips = Skips::default();
        skips.add_packages(&["etcd-client"], "you are not root");
        assert_eq!(skips.words, ["etcd", "kubernetes"]);
        assert_eq!(
            skips.reasons,
            ["the tests that need etcd-client (you are not root); run: sudo apt-get install etcd-client"]
        );
    }
}

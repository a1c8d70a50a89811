//! Which tests each command builds and runs. A test is selected by the words in its path, which begins with
//! its program's name.

use std::process::Command;

use crate::suites::{self, Program};

/// What `cargo xtask test NAME` runs: a store's tests, or Python's.
pub(crate) struct Part {
    pub(crate) name: &'static str,
    /// A test belongs to it if its path has one of these words.
    pub(crate) words: &'static [&'static str],
    /// The Debian packages that its tests need.
    pub(crate) packages: &'static [&'static str],
}

pub(crate) const PARTS: &[Part] = &[
    Part {
        name: "sqlite",
        words: &["sqlite", "simba-sql:contract ", "simba-sql:fencing ", "simba-sql:tck "],
        packages: &[],
    },
    // The tutorial, which ends on PostgreSQL, keeps its ledger with `sqlite3`.
    Part {
        name: "postgres",
        words: &["postgres", "pgbouncer", "pgpool"],
        packages: &["postgresql", "pgbouncer", "pgpool2", "sqlite3"],
    },
    Part { name: "mysql", words: &["mysql", "mariadb"], packages: &["mariadb-server"] },
    Part {
        name: "redis",
        words: &["redis", "sentinel"],
        packages: &["redis-server", "redis-tools", "redis-sentinel"],
    },
    Part { name: "etcd", words: &["etcd"], packages: &["etcd-server", "etcd-client"] },
    Part {
        name: "zookeeper",
        words: &["zookeeper"],
        packages: &["default-jre-headless", "libzookeeper-java"],
    },
    Part { name: "kubernetes", words: &["kubernetes"], packages: &["etcd-server", "etcd-client"] },
    Part { name: "bucket", words: &["simba-bucket:", "minio", "azurite"], packages: &[] },
    Part {
        name: "python",
        words: &["simba-python:", "python_node"],
        packages: &["postgresql", "mariadb-server", "redis-server", "redis-tools"],
    },
];

/// The Debian packages of no part. A test that needs one has its name in its path.
pub(crate) const TOOLS: &[&str] =
    &["haproxy", "nodejs", "curl", "jq", "openssl", "ssh", "sudo", "tmux", "gnupg"];

/// Tests that only the last tier runs have this word in their path.
pub(crate) const THOROUGH: &str = "thorough";

/// Simulations with this word in their path take too long for `test` and `check`. CI runs them.
const MORE_WORLDS: &str = "more_worlds";

/// The arguments of `cargo test` that build every store. Optimizing tokio pays only with all simulations.
pub(crate) const FULL_BUILD: &[&str] = &[
    "--workspace",
    "--all-features",
    "--exclude=simba-sqlx",
    "--config=profile.dev.package.tokio.opt-level=1",
];

/// The packages and features of the first tier.
const FIRST_BUILD: &str =
    "--package=simba-core --package=simba-lease --package=simba-sql --package=simba-cli --package=xtask
    --no-default-features --features=simba-cli/sqlite,simba-cli/postgres";

/// Its programs. It has no unit tests, for which each crate is compiled again. The simulator needs a second
/// call of cargo, because it has a large program that is also named `client`.
const FIRST_PROGRAMS: [&str; 2] = [
    "--test=rules --test=client --test=it --test=tck --test=tck_postgres",
    "--package=simba-sim --test=worlds",
];

/// The modules of the CLI's tests in the first tier: the main commands, and the supervision of their work.
pub(crate) const FIRST_OF_CLI: &str =
    "alerts contention cron demo every first_steps guard join keyed once verbs";

/// The tests among all these that the first tier leaves to `check` and CI.
/// `tidy` checks that the names exist.
pub(crate) const DEFERRED: &[(&str, &str)] = &[
    // It has URLs of stores that the first tier does not compile.
    ("simba-cli:it", "a_silent_server_is_named_without_its_password"),
    // They take about 20 s, or much CPU time.
    ("simba-cli:it", "fence_test_tells_which_rule_a_resource_breaks"),
    ("simba-cli:it", "a_host_that_has_a_job_disabled_reports_it"),
    ("simba-axum:routes", "each_action_is_refused_after_each_change_that_its_dialog_would_show"),
    ("simba-lease:client", "groups"),
    ("simba-lease:client", "metrics"),
    ("simba-sim:worlds", "worlds_of_the_first_seeds_break_nothing"),
    ("simba-sim:worlds", "worlds_that_found_a_fault_break_nothing_any_more"),
    ("simba-sim:worlds", "worlds_of_several_servers_break_nothing"),
];

/// The arguments that build `check`: no store but memory, SQLite, Redis and PostgreSQL, and only the programs
/// that it runs.
const CHECK_BUILD: &str = "--workspace --no-default-features
    --features=simba-cli/sqlite,simba-cli/redis,simba-cli/postgres,simba-lease/macros,simba-lease/metrics
    --exclude=simba-etcd --exclude=simba-zookeeper --exclude=simba-kubernetes --exclude=simba-bucket --exclude=simba-sqlx
    --exclude=simba-python --exclude=simba-docs --exclude=simba-promises --exclude=simba-bench --exclude=simba-chaos
    --exclude=simba-tck --exclude=simba-proxy --exclude=simba-services
    --lib --test=rules --test=worlds --test=exhaustive --test=simulation --test=client --test=log --test=routes --test=tls
    --test=record --test=history --test=it --test=tck --test=tck_postgres";

/// The arguments that build the portable variants. xtask's features let most dependencies stay as they are.
const PORTABLE_BUILD: &str = "--package=simba-cli --package=simba-sql --package=xtask --no-default-features
    --features=simba-cli/sqlite --test=it --test=tck --test=contract";

/// How the paths of the tests begin that run with the portable variants too.
const PORTABLE: &[&str] = &[
    "simba-sql:",
    "simba-cli:it children::",
    "simba-cli:it demo::a_killed",
    "simba-cli:it demo::the_demo",
    "simba-cli:it escapes::",
    "simba-cli:it guard",
    "simba-cli:it join::a_killed_guard",
    "simba-cli:it progress::",
    "simba-cli:it terminal::",
];

/// A selection of tests.
#[derive(Clone, Copy)]
pub(crate) enum Tier {
    /// The README's command.
    First,
    /// What a contributor runs before a commit.
    Check,
    Part(&'static Part),
    /// Everything but the thorough tests: all parts, the documentation and the test apparatus.
    Ci,
    /// Every test of a group.
    Thorough(Group),
    /// SQLite and supervision, with the variants that macOS uses.
    Portable,
}

/// Divides the last tier, which takes hours. Each test is in exactly one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Group {
    Library,
    Topologies,
    Cli,
    CliOnServers,
    Stores,
    Python,
    Promises,
    Mixed,
    Rest,
}

impl Group {
    fn of(program: &Program, test: &str) -> Self {
        match program.package.trim_start_matches("simba-") {
            "lease" if program.target == "stores" && test.starts_with("thorough::") => Self::Topologies,
            "lease" => Self::Library,
            "cli" if needs_server(program, test) => Self::CliOnServers,
            "cli" => Self::Cli,
            "sql" | "redis" | "etcd" | "zookeeper" | "kubernetes" | "bucket" => Self::Stores,
            "python" => Self::Python,
            "promises" if test.starts_with("side_by_side::") => Self::Mixed,
            "promises" => Self::Promises,
            _ => Self::Rest,
        }
    }
}

impl Part {
    fn has(&self, path: &str) -> bool {
        self.words.iter().any(|word| path.contains(word))
    }
}

impl Tier {
    /// Distinguishes its steps in a report.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::First => "first tier",
            Self::Check => "check",
            Self::Part(part) => part.name,
            Self::Ci => "all stores",
            Self::Thorough(_) => "thorough",
            Self::Portable => "portable",
        }
    }

    /// The arguments for each call of `cargo test` that builds its programs.
    pub(crate) fn builds(self) -> Vec<Vec<&'static str>> {
        let words = |text: &'static str| Vec::from_iter(text.split_whitespace());
        match self {
            Self::First => FIRST_PROGRAMS.map(|more| [words(FIRST_BUILD), words(more)].concat()).into(),
            Self::Check => vec![words(CHECK_BUILD)],
            Self::Portable => vec![words(PORTABLE_BUILD)],
            Self::Part(_) | Self::Ci | Self::Thorough(_) => vec![FULL_BUILD.to_vec()],
        }
    }

    /// Chooses the compiler of our own crates.
    pub(crate) fn compile(self, cargo: &mut Command) {
        suites::lint(cargo);
        if matches!(self, Self::Portable) {
            cargo.env("RUSTC_WORKSPACE_WRAPPER", concat!(env!("CARGO_MANIFEST_DIR"), "/portable-rustc"));

            // It shares the compiled dependencies, but must not replace `target/debug/simba`, which other
            // tests may be running.
            cargo.env("CARGO_BUILD_BUILD_DIR", "target").env("CARGO_TARGET_DIR", "target/portable");
        }
    }

    /// Whether it runs the tests of this part, or some of them.
    pub(crate) fn covers(self, part: &str) -> bool {
        match self {
            Self::First | Self::Check | Self::Portable => false,
            Self::Part(own) => own.name == part,
            Self::Ci | Self::Thorough(_) => true,
        }
    }

    pub(crate) fn packages(self) -> Vec<&'static str> {
        if matches!(self, Self::First) {
            return vec!["postgresql"];
        }
        if matches!(self, Self::Check) {
            return vec!["postgresql", "redis-server", "redis-tools", "openssl"];
        }

        let parts = PARTS.iter().filter(|part| self.covers(part.name));
        let tools = if matches!(self, Self::Ci | Self::Thorough(_)) { TOOLS } else { &[] };
        parts.flat_map(|part| part.packages).chain(tools).copied().collect()
    }

    pub(crate) fn runs(self, program: &Program, test: &str) -> bool {
        let path = program.path_of(test);
        match self {
            // They run in parts of their own, in an optimized build.
            Self::Thorough(_) if program.package == "simba-sim" && test.contains(THOROUGH) => false,
            Self::Thorough(group) => Group::of(program, test) == group,
            _ if test.contains(THOROUGH) => false,
            Self::Ci => true,
            _ if path.contains(MORE_WORLDS) => false,
            Self::Portable => {
                PORTABLE.iter().any(|start| path.starts_with(start)) && !needs_server(program, test)
            }
            // Python's tests name stores too.
            Self::Part(own) => {
                PARTS.iter().rfind(|part| part.has(&path)).is_some_and(|part| part.name == own.name)
            }
            Self::First if program.is_listed(test, DEFERRED) => false,
            Self::First if program.package == "simba-cli" => {
                FIRST_OF_CLI.split(' ').any(|module| test.starts_with(&format!("{module}::")))
            }
            Self::First | Self::Check => program.target.starts_with("tck") || !needs_server(program, test),
        }
    }
}

/// Whether a test's path names a server.
pub(crate) fn needs_server(program: &Program, test: &str) -> bool {
    let with_servers = PARTS.iter().filter(|part| part.name != "sqlite");
    with_servers.flat_map(|part| part.words).any(|word| program.needs(test, word))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first tier, if it has this test, and its part.
    fn tiers(package: &str, target: &str, test: &str) -> Vec<&'static str> {
        let program = Program::named(package, target);
        let parts = PARTS.iter().map(|part| (part.name, Tier::Part(part)));
        let all = [("first", Tier::First)].into_iter().chain(parts);
        all.filter(|(_, tier)| tier.runs(&program, test)).map(|(name, _)| name).collect()
    }

    #[test]
    fn a_test_is_selected_by_its_path() {
        assert_eq!(tiers("simba-core", "rules", "queues::a"), ["first"]);
        assert_eq!(tiers("simba-lease", "client", "locks::a"), ["first"]);
        assert_eq!(tiers("simba-cli", "it", "guard::a"), ["first"]);
        assert_eq!(tiers("simba-cli", "it", "guard_search::a"), [""; 0]);
        assert_eq!(tiers("simba-sql", "tck", ""), ["first", "sqlite"]);
        assert_eq!(tiers("simba-sql", "tck_postgres", ""), ["first", "postgres"]);
        assert_eq!(tiers("simba-sql", "lib", "postgres::url::a"), ["first", "postgres"]);
        assert_eq!(tiers("simba-sql", "lib", "postgres::on_postgres::a"), ["postgres"]);
        assert_eq!(tiers("simba-redis", "faults", "servers::a"), ["redis"]);
        assert_eq!(tiers("simba-lease", "stores", "on_mariadb::a"), ["mysql"]);
        assert_eq!(tiers("simba-python", "pytest", "on_redis"), ["python"]);
        assert_eq!(tiers("simba-lease", "stores", "thorough::on_redis::a"), [""; 0]);
    }

    #[test]
    fn long_simulations_run_in_ci_and_in_the_last_tier() {
        let simulation = Program::named("simba-sim", "client");
        let test = "jobs::more_worlds::a";

        assert_eq!(tiers("simba-sim", "client", test), [""; 0]);
        assert!(Tier::Ci.runs(&simulation, test));
        assert!(Tier::Thorough(Group::Rest).runs(&simulation, test));
    }

    #[test]
    fn a_deferred_test_leaves_only_the_first_tier() {
        for (name, test) in DEFERRED {
            let (package, target) = name.split_once(':').unwrap();
            let runs = |tier: Tier| tier.runs(&Program::named(package, target), test);
            assert_eq!([Tier::First, Tier::Check, Tier::Ci].map(runs), [false, true, true], "{test}");
        }
    }

    /// The tests of `simba-services` require them all, and a developer's machine has them already.
    #[cfg(unix)]
    #[test]
    fn ci_installs_every_package() {
        for package in simba_services::packages() {
            assert!(Tier::Ci.packages().contains(&package), "{package}");
        }
    }
}

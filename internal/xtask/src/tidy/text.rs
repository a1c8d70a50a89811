//! What a file may hold.

use super::Source;

/// Lines at most; longer files are cut where they have a joint.
const MAX_LINES: usize = 800;
/// Files that may be longer, each with its reason.
const LONG: &[(&str, &str)] = &[];
/// Characters of a line at most.
const MAX_COLUMNS: usize = 160;
/// Characters of a comment line at most: `max_width` of the formatter, which does not wrap comments itself.
const COMMENT_COLUMNS: usize = 110;

/// Names that say nothing about what is inside.
const EMPTY_NAMES: &[&str] = &["common", "utils", "util", "helpers", "helper", "manager", "misc"];

/// Words that no tracked file holds: where, what, the replacement. Split, so that this file does not hold
/// them.
const BANNED: &[(&str, &[&str], &str)] = &[
    ("", &["todo", "!("], "finish it, or leave it out"),
    ("", &["unimplemented", "!("], "finish it, or leave it out"),
    ("", &["dbg", "!("], "take it out"),
    ("", &["/work", "/main"], "a path of one machine is of no use on another"),
    ("", &["crates", ".io/"], "name the package, not where it comes from"),
    ("crates/simba-core/", &["thread::", "sleep"], "advance the time manually"),
    ("crates/simba-core/", &["tokio", "::"], "the engine has no runtime"),
    ("crates/simba-core/src/", &["std", "::time"], "use core::time; the engine reads no clock"),
    ("crates/simba-backend/src/", &["tokio", "::"], "the contract has no runtime"),
];

/// The only directory with ignored tests: the sweeps, which would keep a plain `cargo test` busy for hours.
const SWEEPS: &str = "internal/simba-sim/tests/";

/// The only files that read a clock of the operating system.
const CLOCKS: &[&str] = &[
    "crates/simba/src/runtime/clock.rs",
    "crates/simba-connect/src/platform.rs",
    "crates/stores/simba-sql/src/sqlite/worker.rs",
    // The limits of calls to a server, on the runtime's clock; and the server's own beside this host's, for a
    // person.
    "crates/simba-connect/src/server/call.rs",
    "crates/simba-connect/src/server/line.rs",
    "crates/simba-connect/src/server/clock.rs",
    // When credentials are fetched again.
    "crates/simba-connect/src/credentials/cache.rs",
    // Its tests read the paused clock of their runtime.
    "crates/simba-connect/src/server/hosts.rs",
    // Since when a lease is held, for people: etcd keeps no time of a key.
    "crates/stores/simba-etcd/src/clock.rs",
    // How long another node's session has not changed.
    "crates/stores/simba-observed/src/host.rs",
    // When a keep-alive was sent.
    "crates/stores/simba-zookeeper/src/clock.rs",
    // Bounds on how long a call to a real server takes.
    "crates/simba-tck/src/rig.rs",
    "internal/simba-bench/src/clock.rs",
];

pub(crate) fn check(source: &Source) -> Vec<String> {
    let mut faults = Vec::new();
    let path = source.path.as_str();
    let mut fault = |text: String| faults.push(format!("{path}: {text}"));

    let stem = path.rsplit('/').next().and_then(|name| name.split('.').next()).unwrap_or_default();
    if source.is_rust() && EMPTY_NAMES.contains(&stem) {
        fault(format!("the name {stem:?} says nothing about what is inside; name it by its content"));
    }
    if !source.text.is_empty() && !source.text.ends_with('\n') {
        fault("the last line does not end".into());
    }
    let code = source.is_rust() || path.ends_with(".toml") || path.ends_with(".sql");
    if code && source.text.contains('\t') {
        fault("a tab; use spaces".into());
    }

    for (within, parts, instead) in BANNED {
        let word = parts.concat();
        let own = path.starts_with("internal/xtask/src/tidy/") || path == "Cargo.lock";
        if path.starts_with(within) && !own && source.text.contains(&word) {
            fault(format!("holds {word:?}: {instead}"));
        }
    }

    if source.is_rust() {
        rust(source, &mut fault);
    }
    if path.starts_with("crates/") && (path.ends_with(".sql") || path.ends_with(".lua")) {
        script_comments(source, &mut fault);
    }
    faults
}

fn script_comments(source: &Source, fault: &mut impl FnMut(String)) {
    for (line, number) in source.text.lines().zip(1..) {
        let width = line.chars().count();
        if line.trim_start().starts_with("--") && width > COMMENT_COLUMNS {
            fault(format!("line {number} has {width} characters; {COMMENT_COLUMNS} at most"));
        }
    }
}

fn rust(source: &Source, fault: &mut impl FnMut(String)) {
    let lines = source.text.lines().count();
    let excused = LONG.iter().any(|(path, _)| *path == source.path);
    if lines > MAX_LINES && !excused {
        fault(format!("{lines} lines; cut it where it has a joint, into files of about 500"));
    }
    for (n, line) in source.text.lines().enumerate() {
        // A row of a table cannot be broken.
        let text = line.trim_start();
        if text.starts_with("//! |") || text.starts_with("/// |") {
            continue;
        }

        let limit = if text.starts_with("//") { COMMENT_COLUMNS } else { MAX_COLUMNS };
        let width = line.chars().count();
        if width > limit {
            fault(format!("line {} has {width} characters; {limit} at most", n + 1));
        }
    }

    if source.text.contains(concat!("#[ign", "ore")) && !source.path.starts_with(SWEEPS) {
        fault(format!("ignores a test; only the sweeps in {SWEEPS} may be ignored"));
    }

    let reads_clock =
        ["clock_gettime(", "Instant::now()", "SystemTime::now()"].iter().any(|c| source.text.contains(c));
    let test = source.path.contains("/tests/");
    let own = source.path.starts_with("internal/xtask/");
    if reads_clock && !test && !own && !CLOCKS.contains(&source.path.as_str()) {
        fault("reads a clock; only the clock modules do, take the instant from one of them".into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(path: &str, text: &str) -> String {
        check(&Source { path: path.into(), text: text.into() }).join("; ")
    }

    #[test]
    fn each_check_can_fail() {
        assert_eq!(faults("crates/a/src/lease.rs", "//! Good.\n"), "");
        assert!(faults("crates/a/src/utils.rs", "//! x\n").contains("says nothing"));
        assert!(faults("a.rs", "//! x").contains("does not end"));
        assert!(faults("a.rs", "\tx\n").contains("tab"));
        assert!(faults("a.rs", concat!("#[ign", "ore]\n")).contains("ignores a test"));
        assert_eq!(faults(&format!("{SWEEPS}a.rs"), concat!("#[ign", "ore]\n")), "");
        for (within, parts, _) in BANNED {
            assert!(faults(&format!("{within}a.rs"), &format!("{}\n", parts.concat())).contains("holds"));
        }
        assert!(faults("a.rs", &"x\n".repeat(MAX_LINES + 1)).contains("lines; cut it"));
        assert!(faults("a.rs", &format!("{}\n", "x".repeat(MAX_COLUMNS + 1))).contains("characters"));
        assert!(faults("a.rs", &format!("// {}\n", "x".repeat(COMMENT_COLUMNS))).contains("110 at most"));
        assert!(faults("crates/a.lua", &format!("{}\n", "-".repeat(111))).contains("110 at most"));
        assert!(faults("crates/a/src/b.rs", "let now = clock_gettime(id);\n").contains("reads a clock"));
    }
}

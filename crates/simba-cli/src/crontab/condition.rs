//! Cron evaluates a line's tests on every host, and Simba only on the leader. So a test that selects a host
//! can make a job do nothing, and succeed.

use super::{
    command::{file_name, is_in},
    exit_code::{FILTERS, TESTS},
};

/// Programs, files and variables that tell hosts apart.
const IDENTITIES: &str = "hostname hostnamectl HOSTNAME uname hostid machine-id ifconfig";

/// How a line depends on its host, from the least harmful on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dependence {
    /// It passes the host's name or address to its work.
    UsesIdentity,
    /// It tests something else than the date, such as a file or a service.
    TestsState,
    TestsIdentity,
}

/// Quoting is ignored, so that it also finds the tests within `sh -c`.
pub(super) fn host_dependence(command: &str) -> Option<Dependence> {
    let command = command.split(" #").next().unwrap_or(command).replace("&&", ";").replace("||", ";");
    let pipelines: Vec<Vec<&str>> = command.split_terminator(';').map(words).collect();

    let found = pipelines.iter().enumerate().filter_map(|(at, words)| {
        // A test at the end guards no work, and neither does one before `|| true`.
        let guards_work = pipelines[at + 1..].iter().any(|later| !matches!(later[..], [] | ["true" | ":"]));
        let is_test = guards_work && words.iter().any(|word| is_test(word));

        match (is_test, has_identity(words)) {
            (true, true) => Some(Dependence::TestsIdentity),
            (true, false) => (!words.contains(&"date")).then_some(Dependence::TestsState),
            (false, true) => Some(Dependence::UsesIdentity),
            (false, false) => None,
        }
    });
    found.max()
}

fn words(pipeline: &str) -> Vec<&str> {
    let separates = |c: char| c.is_whitespace() || "|$(){}`'\"=<\\%".contains(c);
    pipeline.split(separates).filter(|word| !word.is_empty()).map(file_name).collect()
}

fn is_test(word: &str) -> bool {
    is_in(TESTS, word) || is_in(FILTERS, word) || is_in("if elif case command is-active is-enabled", word)
}

fn has_identity(words: &[&str]) -> bool {
    let lists_addresses = words.contains(&"ip") && words.iter().any(|word| is_in("a addr address", word));
    lists_addresses || words.iter().any(|word| is_in(IDENTITIES, word))
}

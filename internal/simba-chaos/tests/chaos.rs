//! Runs the fault test as a program: one short seed that must pass, and a split brain that must fail.

use std::{
    fs,
    process::{Command, Output},
};

fn chaos(args: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_simba-chaos"));
    command.args(args.split_whitespace());
    command
}

/// The exit code, standard output and standard error.
fn outcome(command: &mut Command) -> (Option<i32>, String, String) {
    let Output { status, stdout, stderr } = command.output().unwrap();
    (status.code(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

#[test]
fn thorough_a_short_seed_on_postgres_has_no_violation() {
    let (code, table, errors) = outcome(&mut chaos("postgres --seed 1 --seconds 5"));
    assert_eq!(code, Some(0), "{table}{errors}");
    let row = table.lines().last().unwrap();
    assert!(row.starts_with("| postgres | ") && row.ends_with("| 0 / 0 / 0 | 0 |"), "{table}");
}

#[test]
fn thorough_the_nodes_follow_a_failover_of_mariadb_to_its_replica() {
    let (code, table, errors) = outcome(&mut chaos("mariadb-replica --seed 1 --seconds 5"));
    assert_eq!(code, Some(0), "{table}{errors}");
}

#[test]
fn thorough_python_nodes_beside_rust_nodes_on_redis_have_no_violation() {
    let (code, table, errors) = outcome(&mut chaos("redis --seed 1 --seconds 5 --python 2"));
    assert_eq!(code, Some(0), "{table}{errors}");
}

#[test]
fn thorough_nodes_that_are_split_over_two_stores_fail_and_keep_their_history() {
    let temporary = tempfile::tempdir().unwrap();
    let args = "split-brain --seed 7 --seconds 1";
    let (code, table, errors) = outcome(chaos(args).env("TMPDIR", temporary.path()));
    assert_eq!(code, Some(1), "{table}{errors}");
    for expected in [": overlap: ", ": token: ", ": repeat: ", &format!("cargo xtask chaos {args}\n")] {
        assert!(errors.contains(expected), "no {expected:?} in {errors}");
    }
    assert!(!errors.contains(": fencing: "), "{errors}");
    let (_, kept) = errors.lines().find_map(|line| line.split_once(" logs are in ")).unwrap();
    assert!(fs::read_to_string(format!("{kept}/history")).unwrap().contains(" valid election "));
}

#[test]
fn a_usage_error_names_the_mistake() {
    for (args, expected) in [
        ("", "<STORE>"),
        ("oracle", "etcd-cluster"),
        ("sqlite --seed x", "invalid value 'x' for '--seed <N>'"),
        ("sqlite --seconds 0", "invalid value '0' for '--seconds <S>'"),
    ] {
        let (code, table, errors) = outcome(&mut chaos(args));
        assert_eq!((code, table.as_str()), (Some(2), ""));
        assert!(errors.contains(expected), "{errors}");
    }
}

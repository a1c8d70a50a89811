//! The README shows what its commands print, and the program that the Rust guide recommends.

use super::{
    pages::{Block, blocks_of, matches, read},
    shell,
    transcript::{comparable_lines, pattern},
};
use crate::sandbox::{CliSandbox, Running, until};

fn block(part: &str) -> Block {
    blocks_of("README.md").into_iter().find(|block| block.text.contains(part)).expect(part)
}

fn start(sandbox: &CliSandbox, command: &str) -> Running {
    let mut sh = shell(sandbox, "sh");
    let export = block("export SIMBA_URL=sqlite:").script();
    let export = export.lines().next().expect("the URL");
    sh.args(["-c", &format!("{export}\nexec 2>&1; exec {command}")]).env("SIMBA_NODE", "web-1");
    Running::of(sh.env("SIMBA_SESSION__LEASE_DURATION", "10m").env("SIMBA_SESSION__RENEW_INTERVAL", "5s"))
}

/// The patterns for the lines of output in a block.
fn shown(block: &Block) -> Vec<String> {
    let (_, output) = block.text.split_once('\n').expect("a command and its output");
    comparable_lines(&output.replace("on web-1", "on ...")).iter().map(|line| pattern(line)).collect()
}

#[test]
fn the_first_block_runs_when_it_is_pasted() {
    let sandbox = CliSandbox::new();
    let script = blocks_of("README.md")[0].script().replace("simba every", "exec simba every");
    let mut sh = shell(&sandbox, "sh");
    let pasted = Running::of(sh.args(["-ec", &format!("exec 2>&1\n{script}")]).env_remove("SIMBA_URL"));

    until("the first run", || pasted.out().contains("succeeded").then_some(()));
    let printed = pasted.end().out;
    assert!(printed.lines().any(|line| line == "1"), "the token is missing from {printed}");
}

#[test]
fn the_second_run_prints_who_holds_the_lock() {
    let (sandbox, block) = (CliSandbox::new(), block("$ simba run"));
    let command = block.script().replace("sleep 20", "sh -c 'touch held; exec sleep 600'");
    let first = start(&sandbox, &command);
    sandbox.until_there("held");

    let second = start(&sandbox, &command).wait();
    let (printed, shown) = (comparable_lines(&second.out), shown(&block));
    assert_eq!((second.code, printed.len()), (Some(75), shown.len()), "{second:?}");
    assert!(printed.iter().zip(&shown).all(|(line, shown)| matches(line, shown)), "{block}: {second:?}");
    first.end();
}

#[test]
fn a_job_prints_its_run() {
    let (sandbox, block) = (CliSandbox::new(), block("$ simba every"));
    let job = start(&sandbox, &block.script().replace("30s", "1s"));
    until("the first run", || job.out().contains("succeeded").then_some(()));

    let printed = job.end().out;
    for shown in shown(&block) {
        assert!(printed.lines().any(|line| matches(line, &shown)), "{block}: no {shown:?} in {printed}");
    }
}

#[test]
fn the_rust_program_is_that_of_the_guide() {
    assert!(read("docs/rust.md").contains(&block("async fn main").text));
}

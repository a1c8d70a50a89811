//! A black-box fault test in the manner of Jepsen: five node processes on real servers, seeded faults, and a
//! checker that reads their history afterwards. `docs/contributing/chaos.md` describes it.

#![expect(clippy::print_stdout, reason = "the table of results is the program's output")]

mod bystander;
mod checker;
mod fault;
mod history;
mod nemesis;
mod nodes;
mod recorder;
mod run;
mod stores;
mod workload;

use std::{collections::BTreeMap, env, panic, process::ExitCode, time::Duration};

use clap::{Parser, builder::PossibleValuesParser};

use checker::{Tolerated, Verdict};
use stores::{SPLIT_BRAIN, TOPOLOGIES, Topology};

/// Runs five nodes on real servers under seeded faults, and checks their history.
#[derive(Parser)]
#[command(name = "chaos", bin_name = "cargo xtask chaos")]
struct Args {
    /// The stores to run, in turn. `all` is all but `split-brain`, which must fail
    #[arg(value_name = "STORE", required = true, value_parser = store_names())]
    stores: Vec<String>,
    /// Chooses the order, targets and durations of the faults
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// How long to inject faults. A run continues until each kind has had an effect
    #[arg(long, value_name = "S", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
    /// How many of the nodes are Python programs. `cargo xtask test python` installs the package for them
    #[arg(long, value_name = "N", default_value_t = 0)]
    python: usize,
    /// Keep the history of a run that passes, too
    #[arg(long)]
    keep: bool,
}

fn store_names() -> PossibleValuesParser {
    PossibleValuesParser::new(
        TOPOLOGIES.iter().map(|topology| topology.name).chain(["all", SPLIT_BRAIN.name]),
    )
}

fn main() -> ExitCode {
    if let [_, "node", name, url, recorder] =
        env::args().collect::<Vec<_>>().iter().map(String::as_str).collect::<Vec<_>>()[..]
    {
        let Err(error) = workload::run(name, url, recorder.as_ref());
        eprintln!("{name}: {error}");
        return ExitCode::FAILURE;
    }
    let args = Args::parse();
    let is_named = |name: &str| args.stores.iter().any(|store| store == name);
    let chosen = TOPOLOGIES.iter().filter(|topology| is_named("all") || is_named(topology.name));
    println!(
        "| store | terms | scheduled runs | faults (bit) | stale writes rejected \
         | tolerated overlaps / repeats / low tokens | violations |\n|---|--:|--:|--:|--:|--:|--:|"
    );
    let mut code = ExitCode::SUCCESS;
    for topology in chosen.chain(is_named(SPLIT_BRAIN.name).then_some(&SPLIT_BRAIN)) {
        if !passes(*topology, &args) {
            code = ExitCode::FAILURE;
        }
    }
    code
}

/// Runs one topology and prints its row. After a failure it keeps the history, and says why on standard
/// error.
fn passes(topology: Topology, Args { seed, seconds, python, keep, .. }: &Args) -> bool {
    let name = topology.name;
    let directory = tempfile::Builder::new().prefix("simba-chaos.").tempdir().expect("a temporary directory");
    let duration = Duration::from_secs((*seconds).into());

    // The test servers panic if they cannot start, and the panic prints the reason.
    let verdict = panic::catch_unwind(|| run::run(topology, *seed, duration, *python, directory.path()));
    let passed = match verdict.unwrap_or_else(|_| Err("the harness panicked".into())) {
        Ok(verdict) => {
            println!("| {name} | {} |", cells(&verdict));
            summarize(name, &verdict.violations);
            verdict.violations.is_empty()
        }
        Err(error) => {
            println!("| {name} | | | | | | did not finish |");
            eprintln!("{name}: {error}");
            false
        }
    };

    if !passed || *keep {
        eprintln!("{name}: the history and the nodes' logs are in {}", directory.keep().display());
        let python = if *python > 0 { format!(" --python {python}") } else { String::new() };
        eprintln!("{name}: repeat with: cargo xtask chaos {name} --seed {seed} --seconds {seconds}{python}");
    }
    passed
}

fn cells(verdict: &Verdict) -> String {
    let Verdict { terms, runs, faults, faults_that_bit, rejected_writes, tolerated, violations } = verdict;
    let Tolerated { overlaps, repeats, low_tokens } = tolerated;
    format!(
        "{terms} | {runs} | {faults} ({faults_that_bit}) | {rejected_writes} | {overlaps} / {repeats} / {low_tokens} | {}",
        violations.len()
    )
}

/// Prints the first violations of each rule.
fn summarize(name: &str, violations: &[String]) {
    let mut printed = BTreeMap::new();
    for violation in violations {
        let count = printed.entry(violation.split(':').next()).or_insert(0);
        *count += 1;
        if *count <= 5 {
            eprintln!("{name}: {violation}");
        }
    }
}

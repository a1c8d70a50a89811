//! The command lines of `__guard` and `__exec`. Each run starts both, so they have a parser of their own:
//! building that of all subcommands takes longer than their work.

use std::{env::args_os, process::ExitCode};

use clap::{Args, Parser};

use super::{exec::exec, process::guard};
use crate::output::{
    Format,
    log::{self, Style},
};

#[derive(Parser)]
struct CommandLine<T: Args> {
    #[arg(long, value_enum, default_value_t)]
    log_format: Format,
    #[command(flatten)]
    args: T,
}

/// Runs this process as one of the two, if it was started as such.
pub(crate) fn run_if_internal() -> Option<Result<ExitCode, clap::Error>> {
    match args_os().nth(1)?.to_str()? {
        "__guard" => Some(run(guard)),
        "__exec" => Some(run(exec)),
        _ => None,
    }
}

fn run<T: Args>(main: fn(&T) -> ExitCode) -> Result<ExitCode, clap::Error> {
    let CommandLine { log_format, args } = CommandLine::try_parse_from(args_os().skip(1))?;
    log::set(Style { json: log_format == Format::Json, ..Style::default() });

    Ok(main(&args))
}

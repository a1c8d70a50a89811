//! `simba completions` and `simba man`.

use std::{io, process::ExitCode};

use clap::CommandFactory;

use crate::{
    args::{Cli, help},
    exit::{Exit, INTERNAL, USAGE},
    output,
};

/// The program, as the foot of each page names it.
const SOURCE: &str = concat!("simba ", env!("CARGO_PKG_VERSION"));

pub(crate) fn completions(shell: clap_complete::Shell) -> ExitCode {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "simba", &mut script);
    print(&script)
}

pub(crate) fn man(verbs: &[String]) -> Result<ExitCode, Exit> {
    let mut page = help::with_examples();
    page.build();
    for verb in verbs {
        page = page_of(&page, verb)?;
    }
    let mut text = Vec::new();
    let rendered: io::Result<()> = clap_mangen::Man::new(page).source(SOURCE).render(&mut text);
    rendered.map_err(|error| Exit::new(INTERNAL, format!("cannot render the man page: {error}")))?;
    Ok(print(&text))
}

fn page_of(command: &clap::Command, verb: &str) -> Result<clap::Command, Exit> {
    let known = || command.get_subcommands().filter(|known| !known.is_hide_set());
    if let Some(found) = known().find(|known| known.get_name() == verb) {
        return Ok(found.clone());
    }
    let names: Vec<&str> = known().map(clap::Command::get_name).collect();
    let text = match names.len() {
        0 => format!("{:?} has no subcommands; remove {verb:?}", command.get_name()),
        _ => format!("{verb:?} is not a command; use one of {}", names.join(", ")),
    };
    Err(Exit::new(USAGE, text))
}

fn print(text: &[u8]) -> ExitCode {
    output::line(String::from_utf8_lossy(text).trim_end());
    ExitCode::SUCCESS
}

//! What the process prints. This file writes data to standard output, where a closed pipe is no error. `log`
//! writes messages to standard error.

pub(crate) mod library_log;
pub(crate) mod log;
pub(crate) mod panics;
pub(crate) mod secret;
pub(crate) mod shorten;

use std::{
    fmt::Display,
    io::{self, Write},
    process::ExitCode,
    sync::atomic::{AtomicBool, Ordering},
};

use serde::Serialize;

pub(crate) use simba_axum::view::{count, instant, local, pattern, pattern_of};

use crate::exit::{Exit, OUTPUT};

/// The format of output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Text,
    /// JSON, one document per line.
    Json,
}

/// Whether data was lost, for another reason than a reader that left.
static INCOMPLETE: AtomicBool = AtomicBool::new(false);

/// Prints a line of data. Returns whether anyone still reads.
pub(crate) fn line(text: impl Display) -> bool {
    let mut out = io::stdout().lock();
    let written = writeln!(out, "{text}").and_then(|()| out.flush());
    if written.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::BrokenPipe) {
        INCOMPLETE.store(true, Ordering::Relaxed);
    }
    written.is_ok()
}

/// Fails if data was lost, so that nobody takes half a file for a whole one.
pub(crate) fn complete(code: ExitCode) -> Result<ExitCode, Exit> {
    if INCOMPLETE.load(Ordering::Relaxed) {
        return Err(Exit::new(OUTPUT, "cannot write to standard output; is the disk full?"));
    }
    Ok(code)
}

/// Prints a table for people. The columns in `right` hold numbers.
pub(crate) fn table<const N: usize>(
    head: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
    right: &[usize],
) {
    columns([head.map(str::to_owned)].into_iter().chain(rows), right);
}

/// Prints a table without a head.
pub(crate) fn columns<const N: usize>(rows: impl Iterator<Item = [String; N]>, right: &[usize]) {
    let rows: Vec<_> = rows.collect();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
    let widths: [usize; N] = std::array::from_fn(width);

    let mut lines = Vec::with_capacity(rows.len());
    for row in &rows {
        let cell = |(column, text): (usize, &String)| {
            // `format!` panics on a width above 65,535, and a cell may contain input of any length.
            let padding = " ".repeat(widths[column] - text.chars().count());
            if right.contains(&column) { padding + text } else { format!("{text}{padding}") }
        };
        let cells: Vec<String> = row.iter().enumerate().map(cell).collect();
        lines.push(cells.join("  ").trim_end().to_owned());
    }

    if !lines.is_empty() {
        line(lines.join("\n"));
    }
}

/// Prints a JSON document in one line. Returns whether anyone still reads.
pub(crate) fn json(value: &impl Serialize) -> bool {
    line(serde_json::to_string(value).unwrap_or_else(|error| format!("{{\"v\":1,\"error\":\"{error}\"}}")))
}

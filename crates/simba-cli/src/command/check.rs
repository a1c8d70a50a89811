//! `simba check` and `simba progress`, with which a command talks to the process that runs it.

use std::{
    env::{var, var_os},
    ffi::OsString,
    path::Path,
    process::ExitCode,
    time::Duration,
};

use crate::{
    args::CheckArgs,
    duration::{Exactly, show},
    exit::{Exit, LOST, USAGE},
    keeper::term_socket,
    output::log,
};

pub(crate) fn check(args: &CheckArgs) -> Result<ExitCode, Exit> {
    let ceiling = var(term_socket::CEILING_VARIABLE).ok().and_then(|millis| millis.parse().ok());
    if let Some(ceiling) = ceiling.map(Duration::from_millis).filter(|ceiling| args.min > *ceiling) {
        let [min, ceiling] = [args.min, ceiling].map(Exactly);
        log::warn(format!(
            "--min {min} can fail although the store is healthy, because a term may have only {ceiling} left \
             before its renewal; ask for at most {ceiling}, or run the command with a longer --lease"
        ));
    }

    ask(var_os(term_socket::VARIABLE), args.min)
}

/// Without a progress timeout it only checks the term, so that a script works with and without one.
pub(crate) fn progress() -> Result<ExitCode, Exit> {
    ask(var_os(term_socket::PROGRESS_VARIABLE).or_else(|| var_os(term_socket::VARIABLE)), Duration::ZERO)
}

fn ask(socket: Option<OsString>, min: Duration) -> Result<ExitCode, Exit> {
    let Some(path) = socket else {
        let text =
            format!("{} is not set; this works only inside a command that simba runs", term_socket::VARIABLE);
        return Err(Exit::new(USAGE, text));
    };

    let left = term_socket::ask(Path::new(&path)).map_err(|error| {
        Exit::new(LOST, format!("the lease is no longer held, or the simba process that holds it is not responding ({error}); stop working"))
    })?;
    if left.is_zero() || left < min {
        let text = format!(
            "the lease is valid for {}, less than the required {}; stop working",
            show(left),
            show(min)
        );
        return Err(Exit::new(LOST, text));
    }

    if log::style().verbose {
        log::notice(format!("the lease is valid for {}", show(left)));
    }
    Ok(ExitCode::SUCCESS)
}

//! The command `simba`: leader election, distributed locks and run-once cron for any program.
//!
//! It uses only the public API of the library.
//!
//! | module | content |
//! |---|---|
//! | `args`, `duration` | the command line, its help, and durations as text |
//! | `settings` | the settings, from flags, environment variables and files |
//! | `command` | the subcommands |
//! | `store` | the connection to the store, and the messages about its events and its ID |
//! | `keeper` | holds a lease while a command runs |
//! | `guard` | the process that terminates the command before the deadline |
//! | `once` | the protocol of `simba run --once` |
//! | `job`, `crontab` | a scheduled command with its hooks and mail, the jobs file, and crontab import |
//! | `output`, `exit` | data on standard output, messages on standard error, and exit codes |
//! | `process`, `platform` | clock, runtime, signals and shell, and what differs between Linux and macOS |
//! | `systemd` | readiness, the watchdog and `HOME` of a service |
//! | `screen` | the screen of `simba top` |
//! | `http` | the HTTP server and authentication for the web UI, health checks and metrics |
//! | `demo` | `simba demo`, its nodes, and the checker that the tests share |

mod args;
mod command;
mod crontab;
mod demo;
mod duration;
mod exit;
#[cfg(test)]
mod fuzz;
mod guard;
mod http;
mod job;
mod keeper;
mod once;
mod output;
mod platform;
mod process;
mod screen;
mod settings;
mod store;
mod systemd;

pub use demo::history;

use std::{env::args_os, process::ExitCode};

use args::{Cli, Command, ConfigCommand, TokensCommand, TriggerArgs, parse};
use command::result_file;
use exit::{Exit, USAGE};
use output::{
    Format, library_log,
    log::{self, Style},
    panics, secret, shorten,
};
use process::signals;
use settings::Settings;

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let code = run(concat!(env!("CARGO_PKG_VERSION"), env!("SIMBA_COMMIT")));
    log::flush();
    signals::die_if_interrupted(code);
    code
}

fn run(version: &'static str) -> ExitCode {
    signals::unblock();
    panics::report_in_one_line();
    if let Some(result) = guard::run_if_internal() {
        return result.unwrap_or_else(|error| usage(&error));
    }

    let cli = match parse::parse(args_os().collect(), version) {
        Ok(cli) => cli,
        Err(error) => return usage(&error),
    };
    let Cli { global, .. } = &cli;
    log::set(Style { json: global.log_format == Format::Json, quiet: global.quiet, verbose: global.verbose });
    library_log::begin();
    let result = dispatch(cli).and_then(output::complete);
    library_log::finish();
    result.unwrap_or_else(|exit| {
        if !exit.message.is_empty() {
            log::error(&exit.message, exit.code);
        }
        exit.into()
    })
}

/// Prints help and the version as data, and any other answer of the parser as an error.
fn usage(error: &clap::Error) -> ExitCode {
    let json = wants_json_log();
    log::set(Style { json, ..Style::default() });
    if error.use_stderr()
        && let Some(path) = result_file::named_in(args_os())
    {
        result_file::write_not_run(&path);
    }
    let text = error.render().to_string();
    let hidden = secret::hide_in_text(&text);
    let shown = if error.use_stderr() { shorten::shorten(&hidden) } else { hidden.clone() };
    if shown == text && !(json && error.use_stderr()) {
        // A closed pipe is no error.
        drop(error.print());
    } else {
        log::error(shown.trim_end(), USAGE);
    }
    if error.use_stderr() { ExitCode::from(USAGE) } else { ExitCode::SUCCESS }
}

/// Looks for `--log-format json` in a command line with a fault.
fn wants_json_log() -> bool {
    let args: Vec<_> = args_os().take_while(|arg| arg != "--").collect();
    args.iter().any(|arg| arg == "--log-format=json")
        || args.windows(2).any(|pair| pair[0] == "--log-format" && pair[1] == "json")
}

fn dispatch(cli: Cli) -> Result<ExitCode, Exit> {
    let Cli { global, command } = cli;
    let format = global.format();
    let settings = || Settings::load(&global);
    let trigger = |args: TriggerArgs| match &args.jobs.name {
        Some(name) => command::trigger::trigger(&settings()?, name, &args, format),
        None => command::prefix::repair(&settings()?, &args, format),
    };

    match command {
        Command::Run(mut args) => {
            let settings = args.key.apply(&mut args.name).and_then(|()| settings()).inspect_err(|_| {
                args.result_file.iter().for_each(|path| result_file::write_not_run(path));
            })?;
            command::run::run(settings, &args)
        }
        Command::Lead(args) => command::lead::lead(settings()?, &args),
        Command::Every(args) if args.next.is_some() || args.test_alert => {
            command::every::every(Settings::load_offline(&global)?, &args, format)
        }
        Command::Every(args) => command::every::every(settings()?, &args, format),
        Command::Cron(args) if args.import => command::cron::import(&args),
        Command::Cron(args) if args.check => {
            command::cron::check(&Settings::load_for_check(&global)?, &args, format)
        }
        Command::Cron(args) if args.plan => command::cron_plan::plan(&settings()?, &args, format),
        Command::Cron(args) if args.test_alert.is_some() => {
            command::cron::cron(Settings::load_offline(&global)?, &args)
        }
        Command::Cron(args) => command::cron::cron(settings()?, &args),
        Command::Jobs(args) => command::jobs::jobs(&settings()?, &args, format),
        Command::Trigger(args) => trigger(args),
        Command::Repair(args) => trigger(args.into()),
        Command::History(args) => command::history::history(&settings()?, &args, format),
        Command::MarkDone(args) => command::mark_done::mark_done(&settings()?, &args, format),
        Command::Cancel(args) => command::manage::cancel(&settings()?, &args, format),
        Command::Pause(args) => match &args.jobs.name {
            Some(name) => command::manage::pause(&settings()?, name, &args, format),
            None => command::prefix::pause(&settings()?, &args, format),
        },
        Command::Resume(args) => match &args.jobs.name {
            Some(name) => command::manage::resume(&settings()?, name, format),
            None => command::prefix::resume(&settings()?, &args, format),
        },
        Command::Retire(args) => command::manage::retire(&settings()?, &args, format),
        Command::Health(args) => command::health::health(&Settings::load_offline(&global)?, &args, format),
        Command::Join(args) => command::join::join(settings()?, &args),
        Command::Check(args) => command::check::check(&args),
        Command::Progress => command::check::progress(),
        Command::Status(args) => command::status::status(&settings()?, &args, format),
        Command::Groups(args) => command::groups::groups(&settings()?, &args, format),
        Command::Resize(args) => command::resize::resize(&settings()?, &args, format),
        Command::Nodes => command::nodes::nodes(&settings()?, format),
        Command::Who(mut args) => {
            args.key.apply(&mut args.name)?;
            command::who::who(&settings()?, &args, format)
        }
        Command::Wait(mut args) => {
            args.key.apply(&mut args.name)?;
            command::wait::wait(&settings()?, &args, format)
        }
        Command::StepDown(args) => command::handover::step_down(&settings()?, &args, format),
        Command::Drain(args) => command::handover::drain(settings(), &args, format),
        Command::ForceRelease(mut args) => {
            args.key.apply(&mut args.name)?;
            command::force_release::force_release(&settings()?, &args, format)
        }
        Command::Tokens(TokensCommand::Raise(args)) => command::tokens::raise(&settings()?, &args, format),
        Command::Tokens(TokensCommand::Forget(args)) => command::tokens::forget(&settings()?, &args, format),
        Command::Evict(args) => command::evict::evict(&settings()?, &args, format),
        Command::Watch(args) => command::watch::watch(&settings()?, &args, format),
        Command::Schema(what) => command::schema::schema(&settings()?, &what, format),
        Command::Config(ConfigCommand::Show) => {
            command::config::show(&Settings::load_for_report(&global)?, format)
        }
        Command::Config(ConfigCommand::Check) => command::config::check(&Settings::load_for_report(&global)?),
        Command::Doctor(args) => command::doctor::doctor(&settings()?, &args, format),
        Command::FenceTest(args) => command::fence_test::fence_test(&args, format),
        Command::Top => command::top::top(&settings()?, format),
        Command::Serve(args) => command::serve::serve(&settings()?, &args),
        Command::Completions { shell } => Ok(command::manual::completions(shell)),
        Command::Man { verb } => command::manual::man(&verb),
        Command::Demo(args) => demo::demo(&args, format),
        Command::Node(args) => demo::node::node(&settings()?, args),
    }
}

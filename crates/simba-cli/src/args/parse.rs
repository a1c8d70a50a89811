//! Reads the command line, also where people write it in another order than the parser expects, and adds
//! advice to errors.

use std::ffi::OsString;

use clap::{
    CommandFactory, Parser,
    error::{ContextKind, ContextValue, ErrorKind},
};
use simba::{jobs::text::is_slip, schedule::When};

use crate::{
    args::{Cli, help, short_help},
    duration,
};

const CRON_TAKES_A_FILE: &str = "`simba cron` takes one jobs file; to schedule one command: simba every NAME --cron '0 3 * * *' -- COMMAND";

const SCHEDULE_NEEDS_A_FLAG: &str = "to set the schedule: simba every NAME --cron '0 3 * * *', or --every 1h";

/// Reads the command line of this process.
pub(crate) fn parse(args: Vec<OsString>, version: &'static str) -> Result<Cli, clap::Error> {
    let try_parse = |args: &[OsString]| try_parse(args, version);
    try_parse(&args).or_else(|mut error| {
        if error.kind() == ErrorKind::InvalidSubcommand
            && let Some(args) = as_option(&args)
        {
            return try_parse(&args);
        }

        if let Some(args) = with_endless_wait(&args) {
            match try_parse(&args) {
                Ok(cli) => return Ok(cli),
                // A missing -- is the more important error.
                Err(other) if before_command(&args).len() == args.len() => error = other,
                Err(_) => {}
            }
        }

        if let Some(tip) = tip(&args, &error) {
            // The parser takes `job` for `join`.
            error.remove(ContextKind::SuggestedSubcommand);
            error.remove(ContextKind::SuggestedArg);
            let tip = ContextValue::StyledStrs(vec![tip.into()]);
            error.insert(ContextKind::Suggested, tip);
        }
        Err(error)
    })
}

/// Lays out the headings and examples only if the answer is a help text.
fn try_parse(args: &[OsString], version: &'static str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(args).map_err(|error| match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let is_long = before_command(args).iter().any(|arg| arg == "--help");
            let cli = if is_long { help::by_task(help::with_examples()) } else { short_help::command() };
            cli.try_get_matches_from(args).err().unwrap_or(error)
        }
        ErrorKind::DisplayVersion => {
            Cli::command().long_version(version).try_get_matches_from(args).err().unwrap_or(error)
        }
        _ => error,
    })
}

/// `simba help run` as `simba run --help`, and `simba version` as `simba --version`.
fn as_option(args: &[OsString]) -> Option<Vec<OsString>> {
    let option = [("help", "--help"), ("version", "--version")];
    let (_, option) = option.iter().find(|(word, _)| args.get(1).is_some_and(|arg| arg == word))?;
    Some([&args[..1], &args[2..], &[option.into()]].concat())
}

/// `run --wait job` as `run --wait=forever job`: the time is optional, so the parser takes the name for it.
fn with_endless_wait(args: &[OsString]) -> Option<Vec<OsString>> {
    let options = before_command(args);
    let run = options.iter().position(|arg| arg == "run")?;
    let wait = run + options[run..].iter().position(|arg| arg == "--wait")?;
    let name = options.get(wait + 1)?.to_str()?;
    // `--wait 5 job` lacks a unit, and `--wait 5 -- true` must not run under a lease called 5.
    let is_name = name.starts_with(char::is_alphabetic) && duration::parse(name).is_err();
    is_name.then(|| [&args[..wait], &["--wait=forever".into()], &args[wait + 1..]].concat())
}

/// The arguments before the command.
fn before_command(args: &[OsString]) -> &[OsString] {
    let end = args.iter().position(|arg| arg == "--").unwrap_or(args.len());
    &args[..end]
}

fn takes_command(verb: &str) -> bool {
    matches!(verb, "run" | "lead" | "every" | "join")
}

fn has_flag(verb: &str, name: &str) -> bool {
    let cli = Cli::command();
    cli.find_subcommand(verb)
        .is_some_and(|verb| verb.get_arguments().any(|flag| flag.get_long() == Some(name)))
}

/// Whether the value of `--cron` is a single field, because the shell has split the expression.
fn has_unquoted_cron(args: &[OsString]) -> bool {
    let words = before_command(args).iter().filter_map(|arg| arg.to_str()).flat_map(|arg| arg.splitn(2, '='));
    let value = words.skip_while(|word| *word != "--cron").nth(1);
    value.is_some_and(|value| !value.contains([' ', '\t', '@']))
}

fn is_cron(word: &str) -> bool {
    When::cron(word, "UTC").is_ok()
}

/// Whether it is a cron expression, the first field of one, or an interval.
fn is_like_schedule(word: &str) -> bool {
    is_cron(word) || is_cron(&format!("{word} * * * *")) || duration::parse(word).is_ok()
}

/// Advice where the parser has none, or a misleading one.
fn tip(args: &[OsString], error: &clap::Error) -> Option<&'static str> {
    let has_command = before_command(args).len() < args.len();
    let verb = args.get(1).and_then(|verb| verb.to_str()).unwrap_or_default();
    let runs = takes_command(verb);
    let wrong = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };

    match error.kind() {
        ErrorKind::InvalidSubcommand => match wrong(ContextKind::InvalidSubcommand) {
            "log" | "logs" | "runs" => Some(
                "to list a job's runs: simba history NAME; its output is in the log of the host that ran it",
            ),
            // The parser would suggest the opposite, or `retire`.
            "unpause" => Some("to end a pause: simba resume NAME"),
            "undrain" | "uncordon" => Some("to end a drain: simba drain --end"),
            "unretire" => Some("a retired job returns when a host starts it again"),
            "restart" => Some(
                "to run a job now: simba trigger NAME; to move a service to a standby: simba step-down NAME",
            ),
            // `jobs` takes no command, so `simba job -- true` is not a typo for it.
            verb if Cli::command().get_subcommands().any(|known| {
                is_slip(verb, known.get_name()) && (!has_command || takes_command(known.get_name()))
            }) =>
            {
                None
            }
            _ if has_command => Some("to run a command under a lease: simba run NAME -- COMMAND"),
            "list" | "ls" => Some("to list the leases: simba status"),
            "release" | "unlock" => {
                Some("to release a lease that another process holds: simba force-release")
            }
            _ => None,
        },
        ErrorKind::UnknownArgument => match wrong(ContextKind::InvalidArg) {
            "--ttl" | "--expire" | "--expiry" => Some("to set the lease duration (TTL): --lease 30s"),
            "--interval" | "--schedule" if verb == "every" => Some(SCHEDULE_NEEDS_A_FLAG),
            "--at" if verb == "every" => {
                Some("to run at a time of day: --cron '0 3 * * *'; to shift an interval: --offset 15m")
            }
            "--all" if verb == "pause" => Some(
                "to pause each job: simba jobs --json | jq -r '.jobs[].name' | xargs -n1 simba pause; \
                 to move the jobs off this host: simba drain",
            ),
            "--all" if verb == "resume" => Some(
                "to resume each job, also those that others have paused: simba jobs --json | jq -r '.jobs[].name' | xargs -n1 simba resume",
            ),
            "--wait" | "--owed" | "--unless-cleared" if verb == "repair" => {
                Some("that is the default; omit the flag")
            }
            "--at-most-once" if verb == "every" => Some("that is the default; omit the flag"),
            word if word.strip_prefix("--no-").is_some_and(|flag| has_flag(verb, flag)) => {
                Some("that is the default; omit the flag")
            }
            "--dry-run" if verb == "every" => {
                Some("to print the next scheduled times, and run nothing: --next 5")
            }
            "--dry-run" if verb == "cron" => {
                Some("--check validates the file, and --plan says what would run; neither runs a job")
            }
            "--dry-run" => Some("this command has no dry run"),
            "--delay" if verb == "every" => Some("to wait after each run: --after 5m"),
            "--timezone" | "--time-zone" if verb == "every" => {
                Some("to set the time zone: --tz Europe/Berlin")
            }
            "--timeout" if verb == "every" => Some("to limit the command's run time: --max-run 30m"),
            "--cron" | "--every" | "-c" if verb == "cron" => Some(CRON_TAKES_A_FILE),
            word if verb == "cron" && !word.starts_with('-') => Some(CRON_TAKES_A_FILE),
            word if !word.starts_with('-') && has_unquoted_cron(args) => {
                Some("put the cron expression in quotes: --cron '0 3 * * *'")
            }
            word if verb == "every" && is_like_schedule(word) => Some(SCHEDULE_NEEDS_A_FLAG),
            "--timeout" if verb == "run" => Some(
                "--wait 30s limits the wait for the lease, and --max-run 30s limits the command's run time",
            ),
            word if word
                .strip_prefix('-')
                .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit())) =>
            {
                Some("a duration or number cannot be negative; remove the minus sign")
            }
            word if runs && !has_command && !word.starts_with('-') => {
                Some("put -- before the command: simba run NAME -- COMMAND")
            }
            _ => None,
        },
        ErrorKind::ArgumentConflict
            if [ContextKind::InvalidArg, ContextKind::PriorArg]
                .into_iter()
                .any(|kind| wrong(kind).starts_with("--tz")) =>
        {
            Some(
                "only a cron expression has a time zone; to run each day at 03:00 there: --cron '0 3 * * *' --tz ZONE",
            )
        }
        ErrorKind::ValueValidation if verb == "every" && is_cron(wrong(ContextKind::InvalidValue)) => {
            Some(SCHEDULE_NEEDS_A_FLAG)
        }
        ErrorKind::ValueValidation if verb == "evict" => {
            Some("`simba who NAME` prints the owner's session ID")
        }
        ErrorKind::MissingRequiredArgument if verb == "force-release" => {
            Some("`simba who NAME` prints the current token")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Command, Wait};
    use std::time::Duration;

    fn parsed(line: &str) -> Result<Cli, clap::Error> {
        parse(format!("simba {line}").split(' ').map(OsString::from).collect(), "1.2.3 (46197e70c)")
    }

    #[test]
    fn only_the_long_version_has_the_commit() {
        let printed = |line| parsed(line).expect_err(line).to_string();
        assert_eq!(printed("--version"), "simba 1.2.3 (46197e70c)\n");
        assert_eq!(printed("version"), printed("--version"));
        assert_eq!(printed("-V"), concat!("simba ", env!("CARGO_PKG_VERSION"), "\n"));
    }

    #[test]
    fn a_name_after_wait_is_not_parsed_as_a_duration() {
        let name_and_wait = |line| match parsed(line).ok()?.command {
            Command::Run(run) => Some((run.name.to_string(), run.wait)),
            _ => None,
        };

        let minute = Wait::AtMost(Duration::from_secs(60));
        for (line, wait) in [
            ("run --wait job -- true", Some(Wait::Forever)),
            ("run -v --wait job --busy-ok -- sleep --wait", Some(Wait::Forever)),
            ("run --wait job -c true", Some(Wait::Forever)),
            ("run job --wait -- true", Some(Wait::Forever)),
            ("run --wait 1m job -- true", Some(minute)),
            ("run job --wait 1m -- true", Some(minute)),
            ("run job -- sleep --wait x", None),
        ] {
            assert_eq!(name_and_wait(line), Some(("job".to_owned(), wait)), "{line}");
        }

        for line in [
            "run --wait 5 job -- true",
            "run --wait 5 -- true",
            "run --wait 1m -- true",
            "run --wait -- true",
        ] {
            assert_eq!(name_and_wait(line), None, "{line}");
        }
    }

    #[test]
    fn a_common_mistake_gets_advice() {
        for (line, advice) in [
            ("run job true", "put -- before the command"),
            ("run --wait job true", "put -- before the command"),
            ("job -- true", "simba run NAME -- COMMAND"),
            ("laed job -- true", "'lead'"),
            ("run job --timeout 5s -- true", "--max-run 30s"),
            ("run job --max-run -5s -- true", "cannot be negative"),
            ("run job --ttl 30s -- true", "--lease 30s"),
            ("lead job --ttl=30s -- true", "--lease 30s"),
            ("every job --cron 0 3 * * * -- true", "in quotes"),
            ("every --cron=*/5 README.md src job -c true", "in quotes"),
            ("every job --cron @daily true", "put -- before the command"),
            ("every job --every 1d --at 3h -- true", "--offset 15m"),
            ("every job @daily -- true", "NAME --cron"),
            ("every job 0 3 * * * -c true", "NAME --cron"),
            ("every job --every @daily -- true", "NAME --cron"),
            ("every @daily -- true", "NAME --cron"),
            ("every job 5m -- true", "--every 1h"),
            ("every job --delay 1m -- true", "--after 5m"),
            ("cron @daily -- true", "simba every NAME"),
            ("every job --every 1d --tz Europe/Berlin -- true", "--cron '0 3 * * *' --tz ZONE"),
            ("every job --tz Europe/Berlin --after 1d -- true", "--cron '0 3 * * *' --tz ZONE"),
            ("every job --every 1d --at-most-once -- true", "that is the default"),
            ("run job --no-wait -- true", "that is the default"),
            ("every job --every 1d --dry-run -- true", "--next 5"),
            ("cron jobs.toml --dry-run", "--plan"),
            ("unpause job", "simba resume NAME"),
            ("pause --all", "xargs -n1 simba pause"),
            ("resume --all", "xargs -n1 simba resume"),
            ("undrain", "simba drain --end"),
            ("restart job", "simba trigger NAME"),
            ("every job --no-balance -- true", "that is the default"),
            ("run job --dry-run -- true", "no dry run"),
            ("repair job --wait", "that is the default"),
            ("logs job", "simba history NAME"),
            ("list", "simba status"),
            ("unlock job", "simba force-release"),
            ("force-release job", "simba who NAME"),
            ("evict job", "simba who NAME"),
            ("run --wait 5 job -- true", "the unit is missing"),
            ("help run", "Usage: simba run"),
            ("help", "Usage: simba [OPTIONS] <COMMAND>"),
        ] {
            let text = parsed(line).expect_err(line).to_string();
            assert!(text.contains(advice), "{line}: {text}");
        }
    }
}

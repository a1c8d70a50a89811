//! The headings and examples of `--help`.

use std::fmt::Write;

use clap::{Arg, Command, CommandFactory};

use super::Cli;

/// A command, and its examples: one per line, with comments as in a shell.
type Examples = (&'static str, &'static str);

/// The commands by task, in the order of `simba --help`.
#[rustfmt::skip]
pub(super) const TASKS: &[(&str, &[Examples])] = &[
    ("Run commands", &[
        ("run", "simba run backup -- /usr/local/bin/backup\nsimba run migrate --once v1.2.3 --wait 15m -- ./migrate up"),
        ("lead", "simba lead mailer -- ./mailer\nsimba lead api --advertise http://web-1:8080 -- ./api\nsimba lead relay --progress-timeout 30s -- ./relay.sh"),
        ("every", "simba every report --every 1h -- ./report\nsimba every payroll --cron '30 2 * * 1-5' --tz Europe/Berlin -- ./pay"),
        ("cron", "simba cron /etc/simba-jobs.toml\nsimba cron jobs.toml --check\nsimba cron --import /etc/crontab --system > jobs.toml"),
        ("join", "simba join billing --partitions 16 -c './bill $SIMBA_PARTITION'"),
    ]),
    ("Inside a command that simba runs", &[
        ("check", "simba check --min 2s || exit"),
        ("progress", "simba progress || exit"),
    ]),
    ("Manage schedules", &[
        ("jobs", "simba jobs\nsimba jobs report --json\nsimba jobs payroll --check --owed"),
        ("trigger", "simba trigger report --wait                          # run now\n\
                     simba trigger report --at 2026-12-23T03:00Z --wait   # backfill"),
        ("repair", "simba repair report --at 2026-12-23T03:00Z\nsimba repair report\nsimba repair --prefix invoices. --yes"),
        ("cancel", "simba cancel report"),
        ("history", "simba history report\nsimba history report --owed"),
        ("mark-done", "simba mark-done report --at 2026-12-23T03:00:00Z --reason 'sent manually'"),
        ("pause", "simba pause report --for 2h --reason 'database migration'\nsimba pause --prefix invoices. --reason 'gateway down'"),
        ("resume", "simba resume report\nsimba resume --prefix invoices. --reason 'gateway down'"),
        ("retire", "simba retire report"),
    ]),
    ("Inspect", &[
        ("status", "simba status\nsimba status billing --all"),
        ("who", "simba who mailer\nsimba who api --field address"),
        ("nodes", "simba nodes"),
        ("groups", "simba groups\nsimba groups billing"),
        ("watch", "simba watch billing --json"),
        ("wait", "simba wait mailer --held --timeout 30s"),
        ("health", "simba health mailer --timeout 2s"),
        ("top", "simba top"),
        ("serve", "simba serve\nsimba serve --listen 0.0.0.0:7462 --password-file /etc/simba.password"),
    ]),
    ("Deploy", &[
        ("step-down", "simba step-down mailer --cooldown 5m"),
        ("drain", "simba drain --for 30m\nsimba drain --end"),
        ("resize", "simba resize billing --partitions 32"),
    ]),
    ("Recover from incidents", &[
        ("force-release", "simba force-release mailer --token 42"),
        ("evict", "simba evict 5f0c2a9e41d7483b9a6e0c1d2b3f4a57"),
        ("tokens", "simba tokens raise mailer --above 1000\nsimba tokens forget order. --unused-for 90d"),
    ]),
    ("Set up and test", &[
        ("demo", "simba demo"),
        ("doctor", "simba doctor --url postgres://app@db.example/app"),
        ("schema", "simba schema print\nsimba schema grants\nsimba schema apply --yes\nsimba schema check\nsimba schema new-id --yes"),
        ("config", "simba config show\nsimba config check --config ./simba.toml"),
        ("fence-test", "simba fence-test -- ./adapter.sh"),
        ("completions", "simba completions bash > /etc/bash_completion.d/simba"),
        ("man", "simba man run | man -l -"),
    ]),
];

const OVERVIEW: &str = "Examples:
  simba run backup -- ./backup               # unless another host runs it
  simba lead mailer -- ./mailer              # on one of several hosts
  simba every report --every 1h -- ./report  # each hour, on one host
  simba status                               # who holds which lease

All hosts need the same store: set --url, SIMBA_URL or /etc/simba.toml.";

/// The headings of the flags of `every`, `cron`, `run`, `lead` and `join`. Other flags keep the heading of
/// their struct.
const FLAGS_BY_TASK: [(&str, &str); 7] = [
    ("Schedule", "every offset cron tz after spread initial-delay next"),
    (
        "Missed and failed runs",
        "missed latest-only at-least-once max-restarts retries retry-delay success-codes",
    ),
    ("Concurrency", "lock slots"),
    ("Alerts and mail", "on-alert mail-to mail-from overdue-after remind-after test-alert"),
    ("Hooks and history", "on-failure on-success hook-timeout history-stderr"),
    ("Choosing the leader", "balance priority preempt-delay"),
    ("Stopping the command", "kill-after stop-signal max-run progress-timeout wait-for-children on-loss"),
];

const JOBS_FILE: &str = r#"A jobs file:
  [defaults]
  tz = "Europe/Berlin"
  mail_to = "ops@example.com"
  remind_after = "24h"

  [jobs.backup]
  cron = "0 3 * * *"
  command = "/srv/app/backup"
  latest_only = true
"#;

/// The command line, with headings and examples in the help of each command.
pub(crate) fn with_examples() -> Command {
    Cli::command().after_help(OVERVIEW).mut_subcommands(|command| {
        let mut all = TASKS.iter().flat_map(|(_, commands)| *commands);
        let Some((_, examples)) = all.find(|(name, _)| *name == command.get_name()) else { return command };

        let text = section(examples.lines());
        let command = match command.get_name() {
            "cron" => command.mut_args(with_heading).after_help(format!("{JOBS_FILE}\n{text}")),
            "every" | "run" | "lead" | "join" => command.mut_args(with_heading).after_help(text),
            _ => command.after_help(text),
        };

        command.mut_subcommands(|inner| {
            let own = examples.lines().filter(|line| line.split(' ').nth(2) == Some(inner.get_name()));
            let text = section(own);
            inner.after_help(text)
        })
    })
}

/// Whether the flag is among these names, which are separated by spaces.
pub(super) fn is_among(names: &str, flag: &Arg) -> bool {
    let own = flag.get_long().unwrap_or(flag.get_id().as_str());
    names.split(' ').any(|name| name == own)
}

fn with_heading(flag: Arg) -> Arg {
    match FLAGS_BY_TASK.iter().find(|(_, names)| is_among(names, &flag)) {
        Some((heading, _)) => flag.help_heading(heading),
        None => flag,
    }
}

fn section<'a>(examples: impl Iterator<Item = &'a str>) -> String {
    examples.fold("Examples:".to_owned(), |text, line| text + "\n  " + line)
}

/// Lists the commands under their headings. The parser knows only one heading for commands, so it lays out a
/// single list, which is split here.
pub(crate) fn by_task(cli: Command) -> Command {
    let mut list = Command::new("simba").disable_help_subcommand(true).max_term_width(100);
    list = list.subcommands(cli.get_subcommands().cloned()).help_template("{subcommands}");
    let rendered = list.render_help();

    // Further lines of a description are indented more than a name.
    let mut entries: Vec<(String, String)> = Vec::new();
    for (plain, styled) in rendered.to_string().lines().zip(rendered.ansi().to_string().lines()) {
        match (entries.last_mut(), plain.split_whitespace().next()) {
            (Some((_, text)), Some(_)) if plain.starts_with("   ") => *text += &format!("{styled}\n"),
            (_, Some(name)) => entries.push((name.to_owned(), format!("{styled}\n"))),
            (_, None) => {}
        }
    }

    let style = *cli.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, commands) in TASKS {
        writeln!(template, "\n{style}{heading}:{style:#}").ok();
        for (name, _) in *commands {
            template.extend(entries.iter().filter(|(of, _)| of == name).map(|(_, text)| text.as_str()));
        }
    }

    let cli = cli.mut_subcommands(|command| command.hide(true)).override_usage("simba [OPTIONS] <COMMAND>");
    cli.help_template(template + "\n{all-args}{after-help}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    /// The arguments of an example, up to a pipe, a redirection or a comment.
    fn words(line: &str) -> Vec<&str> {
        let parts = line.split('\'').enumerate();
        let words = parts.flat_map(|(at, part)| match at % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        });
        words.take_while(|word| !["|", "||", ">", "#"].contains(word)).collect()
    }

    fn check_examples(command: &Command, path: &str) {
        let help = command.get_after_help().map_or_default(ToString::to_string);
        let help = help.trim_start_matches(JOBS_FILE);
        let examples: Vec<&str> = help.lines().filter(|line| line.starts_with("  ")).collect();
        assert!(!examples.is_empty(), "`{path}` needs a row with an example in TASKS");
        for example in examples {
            assert!(example.trim_start().starts_with(path), "{example} is no example of {path}");
            assert!(example.len() <= 80, "{example} does not fit a terminal");
            Cli::try_parse_from(words(example)).unwrap_or_else(|error| panic!("{example}: {error}"));
        }
        let words = path.split(' ').chain(["--help"]);
        let help = with_examples().term_width(80).try_get_matches_from(words).expect_err(path).to_string();
        assert_eq!(help.lines().find(|line| line.chars().count() > 80), None, "{path} --help");
        for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
            check_examples(inner, &format!("{path} {}", inner.get_name()));
        }
    }

    #[test]
    fn every_command_has_an_example_that_parses() {
        check_examples(&with_examples(), "simba");
    }

    #[test]
    fn each_flag_of_every_has_a_heading() {
        let cli = with_examples();
        for flag in cli.find_subcommand("every").unwrap().get_arguments() {
            assert!(
                flag.is_positional() || flag.get_help_heading().is_some(),
                "{} needs a task",
                flag.get_id()
            );
        }
    }

    #[test]
    fn every_command_is_listed_once_under_a_heading() {
        let help = by_task(with_examples()).render_help().to_string();
        let cli = Cli::command();
        let visible = cli.get_subcommands().filter(|command| !command.is_hide_set());
        let mut names: Vec<&str> = visible.map(Command::get_name).collect();
        let list = help.split("\nOptions:").next().unwrap_or_default();
        let rows = list.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        let mut listed: Vec<&str> = rows.filter(|name| !name.is_empty()).collect();
        let mut rows: Vec<&str> = TASKS.iter().flat_map(|(_, rows)| *rows).map(|(name, _)| *name).collect();
        assert_eq!(listed, rows, "{help}");
        for list in [&mut names, &mut listed, &mut rows] {
            list.sort_unstable();
        }
        assert_eq!(listed, names, "each command needs one row in TASKS");
    }
}

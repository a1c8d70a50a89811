//! `-h` fits one screen: the common flags, and examples. `--help` has the rest.

use clap::{Arg, Command};

use super::help::{TASKS, is_among, with_examples};

/// The common flags of the commands that have many, in their order. `shell` is `-c`. Other commands show all
/// their own flags.
const COMMON: [(&str, &str); 6] = [
    ("run", "wait once busy-ok hold-at-least key slots max-run shell url lease"),
    ("lead", "on-exit priority advertise listen shell url lease"),
    ("every", "every cron tz after next at-least-once retries max-run lock mail-to shell url"),
    ("cron", "check plan import system test-alert listen url"),
    ("join", "partitions grace listen shell url lease"),
    ("trigger", "at wait timeout url json"),
];

/// Other commands show `--url` and `--json` too, except these.
const WITHOUT_STORE: [&str; 6] = ["check", "progress", "completions", "man", "fence-test", "demo"];
const WITHOUT_JSON: [&str; 3] = ["top", "serve", "config check"];

/// The command line for `-h`.
pub(crate) fn command() -> Command {
    let mut cli = with_examples();
    // It adds the global flags to each command.
    cli.build();

    let style = *cli.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, commands) in TASKS {
        let names: Vec<&str> = commands.iter().map(|(name, _)| *name).collect();
        template += &format!("{style}{heading}:{style:#}\n  {}\n", names.join(", "));
    }

    shorten(cli, "").help_template(format!("{template}\n{style}Options:{style:#}\n{{options}}{{after-help}}"))
}

/// `path` names the command below `simba`, as in `schema check`.
fn shorten(command: Command, path: &str) -> Command {
    let common = COMMON.iter().find(|(name, _)| *name == path).map(|(_, flags)| *flags);
    let global = if WITHOUT_STORE.contains(&path) {
        ""
    } else if WITHOUT_JSON.contains(&path) {
        "url"
    } else {
        "url json"
    };

    let command = command.mut_subcommands(|inner| {
        let path = format!("{path} {}", inner.get_name());
        shorten(inner, path.trim_start())
    });

    command.mut_args(|flag| {
        if flag.is_positional() {
            return flag;
        }
        if flag.get_id() == "help" {
            return flag.help("Print this summary; --help has all flags");
        }

        let place = match common {
            Some(names) => names.split(' ').position(|name| is_among(name, &flag)),
            None if flag.is_global_set() => is_among(global, &flag).then_some(100),
            None => Some(flag.get_display_order()),
        };
        match place {
            Some(place) => first_sentence(flag).help_heading(None::<&str>).display_order(place),
            None => flag.hide(true),
        }
    })
}

/// Cuts the help text after its first sentence, but keeps a default that it names.
fn first_sentence(flag: Arg) -> Arg {
    if flag.get_id() == "url" {
        return flag.help("Store URL [env: SIMBA_URL]");
    }

    let help = flag.get_help().map_or_default(ToString::to_string);
    let Some((first, rest)) = help.split_once(". ") else { return flag };
    match rest.find("[default: ") {
        Some(at) => flag.help(format!("{first} {}", &rest[at..])),
        None => flag.help(first.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(command: &Command) {
        let help = command.clone().term_width(80).render_help().to_string();
        assert!(help.lines().count() <= 40, "{help}");
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
        assert!(help.contains("Examples:") && help.contains("--help has all"), "{help}");

        command.get_subcommands().filter(|inner| !inner.is_hide_set()).for_each(check);
    }

    #[test]
    fn each_short_help_fits_a_screen_and_has_an_example() {
        check(&command());
    }

    #[test]
    fn a_global_flag_is_shown_where_it_applies() {
        for (path, has_url, has_json) in [
            ("check", false, false),
            ("schema check", true, true),
            ("config check", true, false),
            ("top", true, false),
        ] {
            let words = ["simba"].into_iter().chain(path.split(' ')).chain(["-h"]);
            let help = command().try_get_matches_from(words).expect_err(path).to_string();

            assert_eq!((help.contains("--url"), help.contains("--json")), (has_url, has_json), "{help}");
            assert!(!help.contains("--output"), "{help}");
        }
    }

    #[test]
    fn each_common_flag_is_shown() {
        let cli = command();
        for (name, common) in COMMON {
            let command = cli.find_subcommand(name).unwrap();
            let shown = command.get_arguments().filter(|flag| !flag.is_hide_set() && is_among(common, flag));
            assert_eq!(shown.count(), common.split(' ').count(), "{name}");
        }
    }
}

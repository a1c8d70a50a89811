//! Reads flags from `--help`: their form, and not the words about them.

use std::collections::BTreeMap;

use crate::shell::Shell;

#[derive(Debug, Default, PartialEq)]
struct Flag {
    /// `""`, `VALUE`, or `[VALUE]` if it may be left out.
    value: String,
    /// What the value may be, if only some words are taken.
    words: Vec<String>,
    default: Option<String>,
}

impl Flag {
    /// Whether a command line that has worked with `old` works with this one.
    fn replaces(&self, old: &Self) -> bool {
        let value = self.value == old.value || (self.value == "[VALUE]" && old.value == "VALUE");
        // No words at all means that any text is taken.
        let words = self.words.is_empty()
            || old.value.is_empty()
            || (!old.words.is_empty() && old.words.iter().all(|w| self.words.contains(w)));
        value && words && self.default == old.default
    }
}

/// Every name of a flag, `-o` and `--output`, with what it stands for.
type Flags = BTreeMap<String, Flag>;

/// The flags that the table has and the command has not, or has with another meaning.
pub(super) fn missing(table: &str, shell: &Shell) -> String {
    let mut faults = String::new();
    let mut common = Vec::new();
    for (command, rows) in parse_table(table) {
        if command == "every command" {
            common = rows;
            continue;
        }
        let printed = shell.run(&format!("simba {command} --help"));
        let flags = parse_help(&printed.out);
        for (name, old) in common.iter().chain(&rows) {
            match flags.get(name).or_else(|| flags.get(&alias_target(shell, command, name)?)) {
                Some(new) if new.replaces(old) => {}
                new => faults += &format!("simba {command} {name}: it was {old:?}, and is {new:?}\n"),
            }
        }
    }
    faults
}

/// The flag that a hidden alias stands for. The parser names it when it rejects an empty value.
fn alias_target(shell: &Shell, command: &str, alias: &str) -> Option<String> {
    let printed = shell.run(&format!("simba {command} {alias}="));
    let (_, rest) = printed.err.split_once(" for '")?;
    rest.split([' ', '\'']).next().map(str::to_owned)
}

/// The table: a command, and below it each flag as `-o, --output text|json = text`.
fn parse_table(text: &str) -> Vec<(&str, Vec<(String, Flag)>)> {
    let mut commands: Vec<(&str, Vec<_>)> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let Some(row) = line.strip_prefix("    ") else {
            commands.push((line, Vec::new()));
            continue;
        };
        let (row, default) =
            row.split_once(" = ").map_or((row, None), |(row, text)| (row, Some(text.to_owned())));
        let (names, rest): (Vec<&str>, Vec<&str>) =
            row.split([' ', ',']).partition(|word| word.starts_with('-'));
        let rest = rest.concat();
        let choice = rest.contains('|');
        for name in names {
            let words = rest.split('|').filter(|_| choice).map(str::to_owned).collect();
            let value = if choice { "VALUE".to_owned() } else { rest.clone() };
            let flag = Flag { value, words, default: default.clone() };
            commands.last_mut().expect("a command comes first").1.push((name.to_owned(), flag));
        }
    }
    commands
}

/// What clap prints: a flag in a line of its own, and below it, further to the right, what is said of it.
fn parse_help(help: &str) -> Flags {
    let mut flags = Flags::new();
    let mut names: Vec<String> = Vec::new();
    let mut listed = false;
    let mut is_in_prose = false;
    for line in help.lines() {
        let text = line.trim_start();
        let far = line.len() - text.len() >= 8;
        if text.starts_with('-') && !far {
            let words: Vec<&str> = text.split([' ', ',', '[']).collect();
            names = words.iter().filter(|word| word.starts_with('-')).map(|&word| word.to_owned()).collect();
            let value = match text.split(' ').next_back() {
                Some(last) if last.starts_with("[<") => "[VALUE]",
                Some(last) if last.starts_with('<') => "VALUE",
                _ => "",
            };
            for name in &names {
                flags.insert(name.clone(), Flag { value: value.to_owned(), ..Flag::default() });
            }
            listed = false;
            is_in_prose = true;
            continue;
        }
        if !text.is_empty() && !far {
            // The next heading.
            names.clear();
        }

        // A description may name its default too, and only its width decides whether that begins a line.
        is_in_prose &= !text.is_empty();
        if is_in_prose {
            continue;
        }

        let said = |what| text.strip_prefix(what).and_then(|rest: &str| rest.strip_suffix(']'));
        listed |= text == "Possible values:";
        for name in &names {
            let flag = flags.get_mut(name).expect("it was put there");
            if let Some(default) = said("[default: ") {
                flag.default = Some(default.to_owned());
            } else if let Some(words) = said("[possible values: ") {
                flag.words = words.split(", ").map(str::to_owned).collect();
            } else if let Some(word) = text.strip_prefix("- ").filter(|_| listed) {
                flag.words.push(word.split(':').next().unwrap_or_default().to_owned());
            }
        }
    }
    flags
}

#[test]
fn a_flag_that_is_missing_or_means_something_else_is_seen() {
    let shell = Shell::new(crate::shell::today());
    let rows = [
        "--gone",
        "--json VALUE",
        "-q, --quiet",
        "-o, --output text|yaml = text",
        "-o, --output text|json = json",
    ];
    let faults = missing(&format!("nodes\n    {}\n", rows.join("\n    ")), &shell);
    let names = faults.lines().map(|line| line.split([' ', ':']).nth(2).unwrap_or_default());
    assert_eq!(
        names.collect::<Vec<_>>(),
        ["--gone", "--json", "-o", "--output", "-o", "--output"],
        "{faults}"
    );
}

//! Translates a crontab into a jobs file, by crontab(5) of Debian's cron and of cronie.
//!
//! A job that silently never runs is the worst result. So each line becomes either a part of the jobs file,
//! or a comment and a warning. What the crontab does not say (its time zone, its owner, whether it has a user
//! column) is taken from this host, and shown in the file.

mod command;
mod condition;
mod day;
mod exit_code;
mod flock;
mod host;
mod line;
#[cfg(test)]
mod tests;
mod times;
mod writer;

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read},
    path::Path,
};

use flock::SharedLocks;
use host::Host;
use line::{Line, first_word, possible_user};
use writer::{Imported, Writer};

const MAX_BYTES: u64 = 1 << 20;

/// They count as users even if the crontab comes from another host.
const COMMON_USERS: [&str; 4] = ["root", "nobody", "www-data", "apache"];

/// These begin a command, and are hardly ever arguments. So the word before them is a user.
const COMMAND_STARTS: [&str; 6] = ["if ", "[ ", "cd /", "test -e /", "test -f /", "test -x /"];

/// Reads the crontab at `path`, or standard input for `-`. With `system`, it is known to have a user column.
pub(crate) fn import(path: &Path, system: bool) -> Result<Imported, String> {
    let (source, bytes) = if path == Path::new("-") {
        ("standard input".to_owned(), read(io::stdin()))
    } else {
        (path.display().to_string(), File::open(path).and_then(read))
    };
    let bytes = bytes.map_err(|error| format!("cannot read {source}: {error}"))?;
    let path = std::path::absolute(path).ok().filter(|path| !path.ends_with("-")).unwrap_or_default();
    let is_system = path.ends_with("etc/crontab") || path.parent().is_some_and(|it| it.ends_with("cron.d"));
    translate(&bytes, system || is_system, &Host::of(&path))
        .map_err(|why| format!("cannot import {source}: {why}"))
}

fn read(source: impl Read) -> io::Result<Vec<u8>> {
    let mut source = source.take(MAX_BYTES + 1);
    let mut bytes = Vec::new();
    source.read_to_end(&mut bytes)?;
    if source.limit() == 0 { Err(io::Error::other("it is larger than 1 MiB")) } else { Ok(bytes) }
}

fn translate(bytes: &[u8], system: bool, host: &Host) -> Result<Imported, String> {
    if bytes.contains(&0) {
        return Err("it is binary or UTF-16; save it as UTF-8".to_owned());
    }

    let text = String::from_utf8_lossy(bytes);
    let texts = text.split_terminator(if text.contains('\n') { '\n' } else { '\r' });
    // Each of several concatenated files can begin with a byte order mark.
    let texts: Vec<&str> =
        texts.map(|text| text.trim_start_matches('\u{feff}').trim_end_matches('\r')).collect();
    let lines: Vec<Line<'_>> = texts.iter().map(|text| Line::parse(text)).collect();

    let mut entries = Vec::new();
    let mut invalid = None;
    for (line, number) in lines.iter().zip(1_usize..) {
        match line {
            Line::Entry { rest, .. } => entries.push(*rest),
            Line::Invalid(why) => invalid = invalid.or(Some((number, why))),
            Line::Comment | Line::Variable { .. } => {}
        }
    }
    if let Some((number, why)) = invalid.filter(|_| entries.is_empty()) {
        return Err(format!("it has no cron job; line {number}: {why}"));
    }

    let (system, guess) = if system { (true, None) } else { has_user_column(&entries, host) };
    let mut writer = Writer::new(host, system, guess, SharedLocks::find(&entries));
    for ((line, text), number) in lines.iter().zip(texts).zip(1..) {
        writer.line(number, text, line);
    }
    Ok(writer.finish())
}

/// Guesses whether the entries begin with users. Returns a warning unless they clearly do not.
fn has_user_column(entries: &[&str], host: &Host) -> (bool, Option<String>) {
    let mut users = BTreeSet::from(COMMON_USERS);
    for (word, rest) in entries.iter().map(|entry| first_word(entry)) {
        if COMMAND_STARTS.iter().any(|start| rest.starts_with(start)) || (host.has_user)(word) {
            users.insert(word);
        }
    }

    let is_user = |word: &str| users.contains(word);
    // `mail` and `sync` are both users and programs.
    let is_program = |word: &str| word != "root" && (command::is_common(word) || (host.has_program)(word));
    let words: Vec<&str> = entries
        .iter()
        .filter_map(|entry| possible_user(entry))
        .filter(|word| is_user(word) || !is_program(word))
        .collect();

    let user = words.iter().find(|word| is_user(word) && !is_program(word));
    if let Some(user) = user.filter(|_| 2 * words.len() > entries.len()) {
        let guess = format!(
            "read as a system crontab, because {user:?} is a user; if it is a program, write its path"
        );
        return (true, Some(guess));
    }

    let doubtful = user.or(words.first());
    (
        false,
        doubtful
            .map(|word| format!("read {word:?} as a program; if it is a user, import again with --system")),
    )
}

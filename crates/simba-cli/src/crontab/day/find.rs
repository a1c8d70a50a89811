//! Finds out whether the current date reaches a test. Quoting is ignored, so that it also finds the tests
//! within `sh -c`. A needless warning costs little, so a doubtful line counts as a test.

use super::super::{
    command::{file_name, is_in},
    exit_code::FILTERS,
};

/// Cron's own limit for a command.
const MAX_COMMAND: usize = 1_000;

/// How Perl, Python, awk, PHP, Ruby and bash read the clock.
const OTHER_CLOCKS: &str =
    "localtime gmtime strftime systime time() today() now() date( Time.now Date.today EPOCHSECONDS %(%";

/// Stands for the output of `date`. A crontab cannot contain it.
const TODAY: &str = "\0";

/// The word after one of these is a file.
const BEFORE_FILE: &str = "< > >> 2> 2>> -e -f -d -s -r -w -x -L -h -nt -ot -name -iname -path -newer";

/// These test whether a file is there.
const FILE_TESTS: &str = "-e -f -d -s -r";

/// The word after one of these is a program.
const BEFORE_PROGRAM: &str = "if elif then else do while until ! { ( -c";

pub(super) fn tests_date(command: &str) -> bool {
    let command = simplified(command);

    if has_other_clock(&command) {
        return true;
    }

    let mut variables = Vec::new();
    for pipeline in command.split_inclusive(";;").flat_map(split_list) {
        let text = with_marked_variables(pipeline.text, &variables);
        let words: Vec<&str> = text.split_whitespace().collect();
        let uses_date = (0..words.len()).any(|at| is_date(&words, at));

        if uses_date && is_test(&words) {
            return true;
        }
        if (pipeline.decides || words.contains(&"if")) && is_search(&words, uses_date) {
            return true;
        }
        if uses_date {
            variables.extend(assigned_variable(&words).map(str::to_owned));
        }
    }
    false
}

/// Whether a condition follows code in another language that reads the clock.
fn has_other_clock(command: &str) -> bool {
    let first = OTHER_CLOCKS.split(' ').filter_map(|clock| command.find(clock)).min();
    first.is_some_and(|at| command[at..].contains(";;") || command[at..].contains("then "))
}

/// Whether a file with the current date in its name decides if any work runs. A test after the work only
/// checks its result.
pub(super) fn tests_dated_file(command: &str) -> bool {
    let command = simplified(command);

    let mut variables = Vec::new();
    let mut is_tested = false;
    for pipeline in command.split(';') {
        let text = with_marked_variables(pipeline, &variables);
        let words: Vec<&str> = text.split_whitespace().collect();
        if text.contains(TODAY) {
            variables.extend(assigned_variable(&words).map(str::to_owned));
        }

        if is_test(&words) {
            is_tested |= words.windows(2).any(|pair| is_in(FILE_TESTS, pair[0]) && pair[1].contains(TODAY));
            continue;
        }

        let program = words.iter().find(|word| !is_in(BEFORE_PROGRAM, word) && !word.contains('='));
        match program.map(|program| file_name(program)) {
            None | Some("cd" | "export" | "set" | "umask" | "source" | "." | "fi") => {}
            // The test only decides whether the directory is created.
            Some("mkdir") => is_tested = false,
            Some(_) => return is_tested,
        }
    }
    false
}

/// The command with marks for the date, and `;;` for `&&` and `||`, but without its comment and its quotes.
fn simplified(command: &str) -> String {
    let command = command.split(" #").next().unwrap_or(command);
    with_marks(command).replace(['"', '\''], "").replace("&&", ";;").replace("||", ";;")
}

struct Pipeline<'a> {
    text: &'a str,
    /// Whether `&&` or `||` follows it.
    decides: bool,
}

fn split_list(list: &str) -> impl Iterator<Item = Pipeline<'_>> {
    let last = list.split_terminator(';').count().saturating_sub(2);
    let texts = list.split_terminator(';').enumerate();
    texts.map(move |(at, text)| Pipeline { text, decides: at == last && list.ends_with(";;") })
}

/// Replaces each substitution that calls `date` with a mark.
fn with_marks(command: &str) -> String {
    let mut marked = String::new();
    let mut rest = command;

    while let Some(start) = rest.find(['$', '`']) {
        marked += &rest[..start];
        rest = &rest[start..];

        // An escaped backtick opens nothing. A search for the partner of each would take quadratic time.
        let is_escaped = rest.starts_with('`') && marked.ends_with('\\');
        let found = if is_escaped { None } else { substitution(rest) };

        let length = match found {
            Some((inside, length)) if reads_clock(inside) => {
                marked += TODAY;
                length
            }
            // The opening backtick has no partner any more, so the closing one begins no substitution.
            Some((inside, length)) if rest.starts_with('`') => {
                marked += &format!("$({})", with_marks(&inside.replace("\\`", "`")));
                length
            }
            _ => {
                marked += &rest[..1];
                1
            }
        };
        rest = &rest[length..];
    }
    marked + rest
}

/// The content and the length of the command substitution at the start of `text`.
fn substitution(text: &str) -> Option<(&str, usize)> {
    if let Some(rest) = text.strip_prefix('`') {
        // Nested backticks are escaped.
        let (end, _) = rest.match_indices('`').find(|(at, _)| !rest[..*at].ends_with('\\'))?;
        return Some((&rest[..end], end + 2));
    }

    let rest = text.strip_prefix("$(")?;
    let mut depth = 1;
    for (at, next) in rest.char_indices().take(MAX_COMMAND) {
        match next {
            '(' => depth += 1,
            ')' if depth == 1 => return Some((&rest[..at], at + 3)),
            ')' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Whether a command begins with a `date` that prints the current time, or one relative to it.
fn reads_clock(command: &str) -> bool {
    let precedes = |word: &&str| {
        is_in(BEFORE_PROGRAM, word) || is_in("env busybox", file_name(word)) || word.contains('=')
    };
    // An assignment may contain a space, as in `TZ=$(date +%Z)-24`.
    let has_zone_of_date = command.starts_with("TZ=") && command.contains("date ");
    let mut words = command.split_whitespace().skip_while(precedes);
    let is_date = words.next().is_some_and(|program| is_in("date gdate $DATE ${DATE}", file_name(program)));

    let reads_other_time = words.any(|word| word == "-r" || word.starts_with("--reference"))
        || ["SIMBA_SCHEDULED_AT", "SIMBA_RUN_ID"].iter().any(|name| command.contains(name));
    (is_date || has_zone_of_date) && !reads_other_time
}

fn is_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn with_marked_variables(pipeline: &str, variables: &[String]) -> String {
    // Arithmetic needs no dollar sign.
    let is_arithmetic = pipeline.contains("((");
    let mut marked = String::new();

    for piece in pipeline.split_inclusive(|c| !is_name(c)) {
        let name = piece.trim_end_matches(|c| !is_name(c));
        let is_expanded = is_arithmetic || marked.ends_with('$') || marked.ends_with("${");
        if is_expanded && variables.iter().any(|known| known == name) {
            marked += TODAY;
            marked += &piece[name.len()..];
        } else {
            marked += piece;
        }
    }
    marked
}

fn assigned_variable<'a>(words: &[&'a str]) -> Option<&'a str> {
    let assignment = words.iter().find(|word| word.contains('='))?;
    let (name, _) = assignment.trim_start_matches(['(', '{']).split_once('=')?;
    (!name.is_empty() && name.chars().all(is_name)).then_some(name)
}

/// Whether this word has the date as a value, and not as a part of a file's name.
fn is_date(words: &[&str], at: usize) -> bool {
    let word = words[at];
    if !word.contains(TODAY) {
        return false;
    }
    if word.contains("((") || word.ends_with("))") || word.contains('%') {
        return true;
    }

    let value = word.rsplit('=').find(|part| part.contains(TODAY)).unwrap_or(word);
    let is_path = value.starts_with(['/', '.', '~', '<', '>'])
        // Old scripts compare `x$(date)` with `x01`.
        || value.trim_start_matches(['x', 'X']).contains(|c: char| c.is_ascii_alphabetic());
    let follows_file_option = at > 0 && is_in(BEFORE_FILE, words[at - 1]);
    !is_path && !follows_file_option
}

fn is_test(words: &[&str]) -> bool {
    words.iter().enumerate().any(|(at, word)| {
        let is_program = at == 0 || is_in(BEFORE_PROGRAM, words[at - 1]);
        let program = file_name(word.trim_start_matches('('));

        is_in("[ [[ ]]", program)
            || (is_program && (word.starts_with("((") || is_in("test expr let case", program)))
    })
}

/// Whether it looks for something in the date, or for the date in a list such as the holidays.
fn is_search(words: &[&str], uses_date: bool) -> bool {
    let has = |programs: &str| words.iter().any(|word| is_in(programs, file_name(word)));
    let is_quiet = words.iter().any(|word| {
        let is_quiet_option = word.starts_with('-') && word.contains('q');
        is_quiet_option || word.ends_with("/dev/null")
    });

    let prints_date = reads_clock(&words.join(" ")) || (uses_date && has("echo printf"));
    let filters_date = prints_date && (has(FILTERS) || has("awk"));
    filters_date || (uses_date && has(FILTERS) && is_quiet)
}

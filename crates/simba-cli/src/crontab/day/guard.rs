//! The tests at the start of a line, and which work they lead to.

use super::{
    super::command::{file_name, is_in},
    condition::Condition,
    date::Day,
    find,
    word::{self, Variables},
};
use crate::shell;

/// Each step may double the work for a day, and each variable the size of the next one.
const MOST_STEPS: usize = 10;

/// They change what `date` prints, or how the shell reads that.
const SETTINGS: &str = "TZ LANG LC_ALL LC_TIME IFS";

#[derive(Debug)]
pub(super) struct Guard {
    /// Each with the operator after it.
    steps: Vec<(Step, &'static str)>,
    shell: String,
}

#[derive(Debug)]
enum Step {
    Date(Condition),
    /// A `cd`, or a test of something else. It may succeed or fail.
    OtherTest,
    /// An assignment, or `true`.
    Nothing,
    Exit,
    Work,
}

/// For each result of the other tests, the step at which the work begins. `None` means that nothing runs.
pub(super) type Outcomes = Vec<Option<usize>>;

impl Guard {
    pub(super) fn parse(command: &str, shell: &str) -> Option<Self> {
        if let Some((shell, script)) = inner_shell(command) {
            return Self::parse(&script, &shell);
        }

        let shell = file_name(shell).to_owned();
        let command = if_as_list(command).unwrap_or_else(|| command.to_owned());
        let pipelines = pipelines(&command)?;
        if !is_in("sh bash dash", &shell) || pipelines.len() > MOST_STEPS {
            return None;
        }

        let mut steps: Vec<(Step, &str)> = Vec::new();
        let mut variables = Variables::new();
        let mut without_tests = String::new();

        for (text, operator) in pipelines {
            let always_runs =
                steps.iter().all(|(step, after)| matches!(step, Step::Nothing) && *after != "||");
            let step = if always_runs && assign(&text, &mut variables).is_some() {
                Step::Nothing
            } else {
                Step::parse(&text, &variables)
            };

            let is_date = matches!(step, Step::Date(_));
            // Whatever tests the date after the work has begun selects only a part of it.
            let is_late = is_date && steps.iter().any(|(step, _)| matches!(step, Step::Work));
            // An `exit` in the background does not stop the line.
            let follows_background = steps.last().is_some_and(|(_, after)| *after == "&");
            if is_late || follows_background {
                return None;
            }

            without_tests += &format!("{} {operator} ", if is_date { "true" } else { &text });
            steps.push((step, operator));
        }

        (!find::tests_date(&without_tests)).then_some(Self { steps, shell })
    }

    /// Whether the tests have bash's syntax, and would fail in the line's shell.
    pub(super) fn lacks_bash(&self, is_debian: bool) -> bool {
        let is_dash = self.shell == "dash" || (self.shell == "sh" && is_debian);
        is_dash && self.steps.iter().any(|(step, _)| matches!(step, Step::Date(test) if test.needs_bash()))
    }

    pub(super) fn outcomes(&self, day: &Day<'_>) -> Option<Outcomes> {
        self.outcomes_from(0, true, day)
    }

    fn outcomes_from(&self, at: usize, has_succeeded: bool, day: &Day<'_>) -> Option<Outcomes> {
        let Some((step, _)) = self.steps.get(at) else { return Some(vec![None]) };
        let next = |has_succeeded| self.outcomes_from(at + 1, has_succeeded, day);

        let operator = at.checked_sub(1).map_or(";", |before| self.steps[before].1);
        if operator == if has_succeeded { "||" } else { "&&" } {
            return next(has_succeeded);
        }

        match step {
            Step::Date(condition) => next(condition.holds(day)?),
            Step::OtherTest => Some([next(true)?, next(false)?].concat()),
            Step::Nothing => next(true),
            Step::Exit => Some(vec![None]),
            Step::Work => Some(vec![Some(at)]),
        }
    }
}

impl Step {
    fn parse(text: &str, variables: &Variables) -> Self {
        let parts = shell::split(text).unwrap_or_default();
        let [part] = parts[..] else { return Self::Work };

        if let Some(condition) = Condition::parse(text, variables) {
            return Self::Date(condition);
        }

        let words: Vec<&str> = text.trim_matches(['{', '}', ';', ' ']).split_whitespace().collect();
        match words[..] {
            ["true" | ":" | "/bin/true"] => Self::Nothing,
            ["exit"] | ["exit", "0" | "1"] => Self::Exit,
            _ if is_in("cd [ [[ test", file_name(part.program())) && !text.contains(['`', '(']) => {
                Self::OtherTest
            }
            _ => Self::Work,
        }
    }
}

/// Records `NAME=VALUE`.
fn assign(text: &str, variables: &mut Variables) -> Option<()> {
    let (name, value) = text.split_once('=')?;
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !is_name || is_in(SETTINGS, name) || value.starts_with([' ', '\t']) {
        return None;
    }

    // A value that repeats variables could grow exponentially.
    let [value] = word::split(value, &Variables::new())?.try_into().ok()?;
    variables.insert(name.to_owned(), value);
    Some(())
}

/// Each pipeline with the operator after it.
fn pipelines(command: &str) -> Option<Vec<(String, &'static str)>> {
    let parts = shell::split(command)?;
    let pipelines = parts.split_inclusive(|part| !matches!(part.operator, "|" | "|&")).map(|parts| {
        let texts: Vec<&str> = parts.iter().map(|part| part.text).collect();
        (texts.join(" | "), parts.last().map_or("", |part| part.operator))
    });
    Some(pipelines.collect())
}

/// The shell and the script of a line that is only `sh -c SCRIPT`, perhaps with redirections.
fn inner_shell(command: &str) -> Option<(String, String)> {
    let [part] = shell::split(command)?[..] else { return None };
    let words = word::split(part.text, &Variables::new())?;

    match words.iter().map(word::Word::literal).collect::<Option<Vec<_>>>()?[..] {
        [shell, "-c", script, ..] => Some((shell.to_owned(), script.to_owned())),
        _ => None,
    }
}

/// Rewrites a leading `if TEST; then WORK; fi` as `TEST && { WORK; }`, which runs the same programs.
fn if_as_list(command: &str) -> Option<String> {
    let (test, rest) = command.strip_prefix("if ")?.split_once("then ")?;
    let test = test.trim_end().strip_suffix(';')?;

    let is_keyword = |word: &str| is_in("if elif else fi", word);
    let words = rest.split_inclusive([' ', '\t', ';']);
    let length: usize =
        words.take_while(|word| !is_keyword(word.trim_end_matches([' ', '\t', ';']))).map(str::len).sum();
    let (work, rest) = rest.split_at(length);

    // After a false test, `if` succeeds and `&&` fails. Only a following `&&` or `||` can tell.
    let rest = rest.strip_prefix("fi")?;
    let is_last_of_list = !rest.split(';').next()?.contains("&&") && !rest.split(';').next()?.contains("||");
    is_last_of_list.then(|| format!("{test} && {{ {work}}}{rest}"))
}

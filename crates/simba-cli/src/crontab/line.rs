//! The syntax of one line of a crontab.

const BLANK: [char; 2] = [' ', '\t'];

pub(super) enum Line<'a> {
    /// Also an empty line.
    Comment,
    Variable {
        name: &'a str,
        value: &'a str,
    },
    /// `rest` is the command. In a system crontab, the user comes first.
    Entry {
        fields: Vec<&'a str>,
        rest: &'a str,
    },
    Invalid(&'static str),
}

impl<'a> Line<'a> {
    pub(super) fn parse(text: &'a str) -> Self {
        let text = text.trim_start();
        if text.is_empty() || text.starts_with('#') {
            return Self::Comment;
        }
        if text.contains(char::REPLACEMENT_CHARACTER) {
            return Self::Invalid("it is not UTF-8; convert the crontab with iconv");
        }

        if let Some((name, value)) = text.split_once('=')
            && !unquoted(name).is_empty()
            && !unquoted(name).contains([' ', '\t', '"', '\''])
        {
            return Self::Variable { name: unquoted(name), value: unquoted(value) };
        }

        // In cronie, a leading hyphen only keeps the run out of syslog.
        let mut rest = text.trim_prefix('-');
        if !rest.starts_with(|c: char| c.is_ascii_digit() || "*@~".contains(c)) {
            return Self::Invalid("it is neither NAME=VALUE nor a schedule with a command");
        }

        let mut fields = vec![""; if rest.starts_with('@') { 1 } else { 5 }];
        for field in &mut fields {
            (*field, rest) = first_word(rest);
        }

        // Other schedulers have a sixth field, for seconds.
        if first_word(rest).0.chars().all(|c| c.is_ascii_digit() || "*?/,-".contains(c)) {
            return Self::Invalid("it needs five time fields, then a command");
        }
        Self::Entry { fields, rest }
    }
}

/// The first word, and what follows it.
pub(super) fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.split_once(BLANK).unwrap_or((text, ""));
    (word, rest.trim_start_matches(BLANK))
}

/// The first word of an entry, if it has the form of a user before a command.
pub(super) fn possible_user(entry: &str) -> Option<&str> {
    let (user, command) = first_word(entry);
    let is_name = user != "." && user.chars().all(|c| c.is_alphanumeric() || "._-@".contains(c));
    (is_name && command.starts_with(|c| !"<>|&;".contains(c))).then_some(user)
}

fn unquoted(text: &str) -> &str {
    let text = text.trim_matches(BLANK);
    ['"', '\''].into_iter().find_map(|quote| text.strip_circumfix(quote, quote)).unwrap_or(text)
}

/// Splits at each unescaped `%`, into the command and the lines of its standard input.
///
/// Debian's cron also reads two backslashes in the command as one. Cronie keeps both.
pub(super) fn split_input(text: &str, is_debian: bool) -> (String, Vec<String>) {
    let mut command = String::new();
    let mut input = Vec::new();
    let mut rest = text.chars().peekable();
    while let Some(next) = rest.next() {
        let is_command = input.is_empty();
        let part = input.last_mut().unwrap_or(&mut command);
        match next {
            '%' => input.push(String::new()),
            '\\' if rest.next_if_eq(&'%').is_some() => part.push('%'),
            '\\' if is_command && rest.next_if_eq(&'\\').is_some() => {
                part.push_str(if is_debian { r"\" } else { r"\\" });
            }
            _ => part.push(next),
        }
    }
    // Cron completes the last line, so a final `%` adds nothing.
    input.pop_if(|line| line.is_empty());
    (command, input)
}

/// A shell command that pipes these lines into `command`.
pub(super) fn with_input(command: &str, input: &[String]) -> String {
    let lines: Vec<String> = input.iter().map(|line| format!("'{}'", line.replace('\'', r"'\''"))).collect();
    // A comment would swallow the parenthesis.
    let end = if command.contains('#') { '\n' } else { ' ' };
    format!(r"printf '%s\n' {} | ( {command}{end})", lines.join(" "))
}

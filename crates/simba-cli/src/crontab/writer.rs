//! Writes the jobs file, in the order of the crontab.
//!
//! A variable applies to the lines below it. So the settings at the first job become `[defaults]`, and each
//! later job lists those that have changed since.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use super::{
    Imported, command,
    host::Host,
    line::{Line, first_word, split_input, with_input},
    possible_user, times,
};

/// Values by their TOML keys.
type Settings = BTreeMap<String, String>;

pub(super) struct Writer<'a> {
    host: &'a Host,
    system: bool,
    settings: Settings,
    /// `None` until they are written.
    defaults: Option<Settings>,
    /// The comments directly above the current line, which stay with it.
    comments: String,
    names: BTreeSet<String>,
    has_jobs: bool,
    imported: Imported,
}

impl<'a> Writer<'a> {
    pub(super) fn new(host: &'a Host, system: bool, guess: Option<String>) -> Self {
        let mut writer = Self {
            host,
            system,
            settings: Settings::new(),
            defaults: None,
            comments: String::new(),
            names: BTreeSet::new(),
            has_jobs: false,
            imported: Imported { text: String::new(), warnings: Vec::from_iter(guess) },
        };
        writer.set("tz", host.zone.as_deref().unwrap_or("UTC"));
        // Without it, a service that runs as root would run this user's commands as root.
        if let Some(owner) = host.owner.as_ref().filter(|_| !system) {
            writer.set("user", owner);
        }
        writer
    }

    fn set(&mut self, key: &str, value: &str) {
        self.settings.insert(key.to_owned(), value.to_owned());
    }

    pub(super) fn line(&mut self, number: usize, text: &str, line: &Line<'_>) {
        let mut warnings = Vec::new();
        let result = match line {
            Line::Comment if text.trim().is_empty() => return self.paragraph(""),
            Line::Comment => return self.comments.push_str(&printable(text.trim())),
            Line::Variable { name, value } => self.variable(name, value, &mut warnings),
            Line::Entry { fields, rest } => self.job(fields, rest, &mut warnings),
            Line::Invalid(why) => Err((*why).to_owned()),
        };
        if let Err(why) = result {
            self.paragraph(&commented(&format!("Not imported: {why}\n{text}")));
            warnings = vec![format!("not imported: {why}")];
        }
        self.imported.warnings.extend(warnings.iter().map(|warning| format!("line {number}: {warning}")));
    }

    fn paragraph(&mut self, text: &str) {
        let paragraph = mem::take(&mut self.comments) + text;
        if !paragraph.is_empty() {
            self.imported.text += &(paragraph + "\n");
        }
    }

    fn variable(&mut self, name: &str, value: &str, warnings: &mut Vec<String>) -> Result<(), String> {
        let mut warn = |text: &str| warnings.push(format!("{name} {text}"));
        if self.defaults.is_none() {
            self.paragraph("");
        }
        match name {
            "CRON_TZ" => {
                if self.host.is_debian {
                    warn("became tz, but Debian's cron ignores it; check when the jobs have run so far");
                }
                self.set(
                    "tz",
                    if value.is_empty() { self.host.zone.as_deref().unwrap_or("UTC") } else { value },
                );
                return Ok(());
            }
            "RANDOM_DELAY" => {
                let minutes: u16 =
                    value.parse().map_err(|_| format!("{value:?} is not a number of minutes"))?;
                warn("became jitter, which differs for each run; keep it below the time between two runs");
                self.set("jitter", &format!("{minutes}m"));
                return Ok(());
            }
            "LOGNAME" => return Err("cron does not let a crontab set LOGNAME".to_owned()),
            "SHELL" | "HOME" if value.is_empty() => return Err(format!("{name} is empty")),
            "SHELL" => self.set("shell", value),
            "HOME" => self.set("directory", value),
            "MAILTO" if !value.is_empty() => {
                warn("became on_failure: mail is sent when a job fails, not when it prints")
            }
            "TZ" => warn("applies to the commands, not to their schedules, as in cron; set tz for those"),
            "CONTENT_TYPE" | "CONTENT_TRANSFER_ENCODING" => warn("does not affect the mail; edit on_failure"),
            _ => {}
        }
        if value.contains('$') || value.starts_with('~') || value.contains(" #") {
            warn("is taken literally: $, ~ and # have no special meaning in its value");
        }
        let is_bare = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        self.set(&format!("env.{}", if is_bare { name.to_owned() } else { quoted(name) }), value);
        if let Some(recipients) = self.settings.get("env.MAILTO") {
            let has_sender = self.settings.get("env.MAILFROM").is_some_and(|sender| !sender.is_empty());
            let sender = if has_sender { r#" -r "$MAILFROM""# } else { "" };
            let mail = format!(r#"mail{sender} -s "$SIMBA_JOB: $SIMBA_OUTCOME" "$MAILTO""#);
            self.set("on_failure", if recipients.is_empty() { "" } else { &mail });
        }
        Ok(())
    }

    fn job(&mut self, fields: &[&str], mut rest: &str, warnings: &mut Vec<String>) -> Result<(), String> {
        let seed = rest.bytes().map(usize::from).sum();
        let mut table = pair("cron", &times::expression(fields, &self.settings["tz"], seed, warnings)?);
        if self.system {
            table += &pair("user", possible_user(rest).ok_or("it needs a user, then a command")?);
            rest = first_word(rest).1;
        }
        // Mail only after a failure (cronie), no log, and no overlap (BSD).
        while let (option @ ("-n" | "-q" | "-s"), command) = first_word(rest) {
            warnings.push(format!("removed cron's option {option}, which simba does not need"));
            rest = command;
        }
        table += &pair("command", &self.command(rest, warnings)?);

        let defaults = self.defaults.get_or_insert_with(|| {
            let pairs: String = self.settings.iter().map(|(key, value)| pair(key, value)).collect();
            self.imported.text += &format!("[defaults]\n{pairs}\n");
            self.settings.clone()
        });
        let changed = self.settings.iter().filter(|(key, value)| defaults.get(*key) != Some(value));
        table.extend(changed.map(|(key, value)| pair(key, value)));
        table = format!("[jobs.{}]\n{table}", self.unique(&command::name(rest)));

        if let Some(program) = command::per_host(rest) {
            let why = format!("{program} belongs on every host; keep this line in cron");
            table = commented(&format!("Not imported: {why}\n{table}"));
            *warnings = vec![format!("not imported: {why}")];
        } else {
            self.has_jobs = true;
        }
        self.paragraph(&table);
        Ok(())
    }

    fn command(&self, text: &str, warnings: &mut Vec<String>) -> Result<String, String> {
        let mut warn = |text: &str| warnings.push(text.to_owned());
        let (command, input) = split_input(text, self.host.is_debian);
        if command.is_empty() {
            return Err("it has no command".to_owned());
        }
        if command != split_input(text, !self.host.is_debian).0 {
            warn(r"Debian's cron reads \\ as one backslash, and cronie as two; check the command");
        }
        if command.trim_end().ends_with('&') {
            warn("simba terminates background processes when the command exits; remove the final &");
        }
        if command::calls_simba(&command) {
            warn(
                "a job gets the store's URL only with keep_url; remove the inner simba if it only made the job run once",
            );
        }
        if input.is_empty() {
            return Ok(command);
        }
        warn(r"the text after % became standard input, as in cron; for a percent sign, a crontab needs \%");
        Ok(with_input(&command, &input))
    }

    fn unique(&mut self, proposed: &str) -> String {
        let (mut name, mut count) = (proposed.to_owned(), 1);
        while !self.names.insert(name.clone()) {
            count += 1;
            name = format!("{proposed}-{count}");
        }
        name
    }

    pub(super) fn finish(mut self) -> Imported {
        self.paragraph(if self.has_jobs { "" } else { "[jobs]\n" });
        self.imported.text.pop();
        let mut warn = |text: &str| self.imported.warnings.push(text.to_owned());
        let Some(defaults) = self.defaults.filter(|_| self.has_jobs) else {
            warn("no job was imported");
            return self.imported;
        };
        if self.host.zone.is_none() && defaults["tz"] == "UTC" {
            warn(
                "cannot find the name of this host's time zone, so tz is UTC; correct it if cron used another",
            );
        }
        if !self.system {
            let owner = self.host.owner.as_deref().unwrap_or("simba's user");
            warn(&format!("the jobs will run as {owner}; set user if the crontab is somebody else's"));
        }
        if !defaults.contains_key("on_failure") {
            warn(
                "without MAILTO, cron mails a job's output to its user, and simba logs it; set on_failure for mail",
            );
        }
        warn("each job will run on one host only; keep in cron what every host must do");
        warn("choose the names now: jobs with the same name on one store count as one job");
        self.imported
    }
}

fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

fn pair(key: &str, value: &str) -> String {
    format!("{key} = {}\n", quoted(value))
}

fn commented(text: &str) -> String {
    text.lines().map(|line| printable(&format!("# {line}"))).collect()
}

/// A line without the control characters that TOML forbids in a comment.
fn printable(line: &str) -> String {
    line.replace(|c: char| c.is_control() && c != '\t', " ") + "\n"
}

//! Writes the jobs file, in the order of the crontab.
//!
//! A variable applies to the lines below it. So the settings at the first job become `[defaults]`, and each
//! later job lists those that have changed since.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use super::{
    command,
    condition::{Dependence, host_dependence},
    day, exit_code,
    flock::SharedLocks,
    host::Host,
    line::{Line, first_word, possible_user, split_input, with_input},
    times,
};
use crate::job::mail::{Address, Recipients};

/// The beginning of every file. A job survives an outage for the lease duration, less the drift, `kill_after`
/// and a renew interval at either end: 98 s.
const PREAMBLE: &str = r#"# Running jobs survive a store outage of 90 s. In return, after a crash
# it takes up to 2 minutes until the jobs of that host run again.
lease = "2m"
renew = "5s"

[defaults]
# As in cron, background processes may finish, and daemons keep running.
# Unlike in cron, the next run waits for all of them except the daemons.
wait_for_children = "except_daemons"
# A missed run starts at most 5 minutes late. Cron would drop it.
missed = "younger=5m"
# A job that keeps failing alerts once a day.
remind_after = "24h"
"#;

const MAIL_COMMENT: &str = "\
# Gets each run's output, up to 1 MiB, with the job's name in the subject.
# Unlike in cron, it also gets an alert when a job starts to fail or recovers.
";

/// Values by their TOML keys.
type Settings = BTreeMap<String, String>;

#[derive(Debug, PartialEq)]
pub(crate) struct Imported {
    /// The jobs file.
    pub(crate) text: String,
    pub(crate) warnings: Vec<String>,
}

pub(super) struct Writer<'a> {
    host: &'a Host,
    system: bool,
    locks: SharedLocks,
    imported_locks: BTreeSet<String>,
    /// The locks of the lines that stay in cron.
    declined_locks: BTreeSet<String>,
    settings: Settings,
    /// `None` until they are written.
    defaults: Option<Settings>,
    /// The comments directly above the current line, which stay with it.
    comments: String,
    /// Each name in use, and the last number that was tried after it.
    names: BTreeMap<String, usize>,
    has_jobs: bool,
    imported: Imported,
}

impl<'a> Writer<'a> {
    pub(super) fn new(host: &'a Host, system: bool, guess: Option<String>, locks: SharedLocks) -> Self {
        let mut writer = Self {
            host,
            system,
            locks,
            imported_locks: BTreeSet::new(),
            declined_locks: BTreeSet::new(),
            settings: Settings::new(),
            defaults: None,
            comments: String::new(),
            names: BTreeMap::new(),
            has_jobs: false,
            imported: Imported { text: String::new(), warnings: Vec::from_iter(guess) },
        };
        writer.set("tz", host.zone.as_deref().unwrap_or("UTC"));
        writer.set("env.SHELL", "/bin/sh");

        // Without it, a service that runs as root would run this user's commands as root.
        if let Some(owner) = host.owner.as_ref().filter(|_| !system) {
            writer.set("user", owner);
            writer.mail_to_owner(owner);
        }
        writer
    }

    /// Without MAILTO, cron mails a job's output to its user. Without a mailer, it discards the output.
    fn mail_to_owner(&mut self, user: &str) {
        if self.host.has_sendmail
            && !self.settings.contains_key("env.MAILTO")
            && user.parse::<Address>().is_ok()
        {
            self.set("mail_to", user);
        }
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
            Line::Entry { fields, rest } => {
                self.job(fields, rest, &mut warnings).inspect_err(|_| self.note_declined(rest))
            }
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
            "MAILTO" => {
                value.parse::<Recipients>()?;
                if !value.is_empty() && !self.host.has_sendmail {
                    warn("became mail_to, but this host has no sendmail; install a mail server on each host");
                }
                self.set("mail_to", value);
            }
            "MAILFROM" => {
                if !value.is_empty() {
                    value.parse::<Address>()?;
                }
                self.set("mail_from", value);
            }
            "TZ" => warn("applies to the commands, not to their schedules, as in cron; set tz for those"),
            _ => {}
        }

        if value.contains('$') || value.starts_with('~') || value.contains(" #") {
            warn("is taken literally: $, ~ and # have no special meaning in its value");
        }

        let is_bare = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        self.set(&format!("env.{}", if is_bare { name.to_owned() } else { quoted(name) }), value);
        Ok(())
    }

    fn job(&mut self, fields: &[&str], mut rest: &str, warnings: &mut Vec<String>) -> Result<(), String> {
        let seed = rest.bytes().map(usize::from).sum();
        let expression = times::expression(fields, &self.settings["tz"], seed, warnings)?;
        let mut table = pair("cron", &expression);
        if self.system {
            let user = possible_user(rest).ok_or("it needs a user, then a command")?;
            table += &pair("user", user);
            self.mail_to_owner(user);
            rest = first_word(rest).1;
        }

        // Mail only after a failure (cronie), no log, and no overlap (BSD).
        while let (option @ ("-n" | "-q" | "-s"), command) = first_word(rest) {
            let effect = match option {
                "-n" => {
                    "so successful runs mail their output too; to avoid that, put chronic before the command"
                }
                _ => "which simba does not need",
            };
            warnings.push(format!("removed cron's option {option}, {effect}"));
            rest = command;
        }
        table += &self.date_test(rest, warnings);
        table += &self.command(rest, warnings)?;
        table += &self.lock(rest, warnings);

        let defaults = self.defaults.get_or_insert_with(|| {
            self.imported.text += PREAMBLE;
            for (key, value) in &self.settings {
                if key == "mail_to" && !value.is_empty() {
                    self.imported.text += MAIL_COMMENT;
                }
                self.imported.text += &pair(key, value);
            }
            self.imported.text += "\n";
            self.settings.clone()
        });
        let changed = self.settings.iter().filter(|(key, value)| defaults.get(*key) != Some(value));
        table.extend(changed.map(|(key, value)| pair(key, value)));
        table = format!("[jobs.{}]\n{table}", self.unique(&command::name(rest)));

        if let Some(why) = self.reason_to_decline(rest) {
            table = commented(&format!("Not imported: {why}\n{table}"));
            self.note_declined(rest);
            *warnings = vec![format!("not imported: {why}")];
        } else {
            self.has_jobs = true;
            self.imported_locks.extend(self.locks.of(rest).into_iter().map(str::to_owned));
        }
        self.paragraph(&table);
        Ok(())
    }

    /// Why a job would not do what its line does.
    fn reason_to_decline(&self, command: &str) -> Option<String> {
        if let Some(program) = command::per_host(command) {
            return Some(format!("{program} belongs on every host; keep this line in cron"));
        }

        if host_dependence(command) == Some(Dependence::TestsIdentity) {
            return Some(
                "it tests which host it runs on, so on another leader it would do nothing, and succeed; keep this \
                 line in cron, or remove the test and set enabled = false on the hosts that must not run it"
                    .to_owned(),
            );
        }

        self.locks.after_sleep(command).map(|lock| {
            format!(
                "a line sleeps before it takes {lock:?}, but a job would hold that lock during the sleep; keep all \
                 its lines in cron, or replace the sleeps with jitter, or with one job such as every = \"15s\""
            )
        })
    }

    fn note_declined(&mut self, command: &str) {
        self.declined_locks.extend(self.locks.of(command).into_iter().map(str::to_owned));
    }

    /// The comment for a command that chooses its day with `date`.
    fn date_test(&self, text: &str, warnings: &mut Vec<String>) -> String {
        let (command, _) = split_input(text, self.host.is_debian);
        let Some(warning) = day::warning(&command) else { return String::new() };

        let comment = commented(&format!("Check this command: {}", warning.replace("; ", ";\n")));
        warnings.push(warning);
        comment
    }

    /// The keys for the command of a line.
    fn command(&self, text: &str, warnings: &mut Vec<String>) -> Result<String, String> {
        let mut warn = |text: &str| warnings.push(text.to_owned());
        let (mut command, input) = split_input(text, self.host.is_debian);
        if command.is_empty() {
            return Err("it has no command".to_owned());
        }

        if command != split_input(text, !self.host.is_debian).0 {
            warn(r"Debian's cron reads \\ as one backslash, and cronie as two; check the command");
        }
        if let Some(scheduler) = command::scheduler(&command) {
            warn(&format!(
                "{scheduler} needs overlapping runs, but here one slow task blocks all others; \
                 run the scheduler as a service under `simba lead` instead"
            ));
        } else if command::starts_daemon(&command) {
            warn(
                "a detached process keeps running without the lease, so another host may start a second one; \
                 set wait_for_children = true to make it part of the run, or run it under `simba lead`",
            );
        } else if command::starts_background_work(&command) {
            warn(
                "background processes belong to the run: their output is mailed, and the next run waits for them; \
                 if runs must overlap, or this starts a daemon, use `simba lead`",
            );
        }
        match host_dependence(&command) {
            Some(Dependence::TestsState) => warn(
                "its test runs only on the leader, and a run that it skips counts as a success; \
                 if hosts differ in what it tests, set enabled = false on those that must not run the job",
            ),
            Some(Dependence::UsesIdentity) => warn(
                "it uses the host's name or address, which changes with the leader; \
                 if every host must run it, keep this line in cron",
            ),
            Some(Dependence::TestsIdentity) | None => {}
        }
        if command::calls_simba(&command) {
            warn(
                "a job gets the store's URL only with keep_url; remove the inner simba if it only made the job run once",
            );
        }

        let mut keys = String::new();
        let ends_in_filter = exit_code::ends_in_filter(&command);
        if let Some(rewritten) = exit_code::test_as_if(&command) {
            keys += "# The test became an `if`, so that a false test is not a failure.\n";
            command = rewritten;
        }
        if !input.is_empty() {
            warn(
                r"the text after % became standard input, as in cron; for a percent sign, a crontab needs \%",
            );
            command = with_input(&command, &input);
        }

        keys += &pair("command", &command);
        if ends_in_filter {
            keys += "# grep exits with 1 if it prints nothing.\nsuccess_codes = [0, 1]\n";
        }
        Ok(keys)
    }

    /// The key for a `flock` that this line shares with another.
    fn lock(&self, command: &str, warnings: &mut Vec<String>) -> String {
        let locks = self.locks.of(command);
        let Some((lock, others)) = locks.split_first() else { return String::new() };

        warnings.push(format!(
            "the shared lock became lock = {lock:?}; the job now waits for the others, even with -n or -w"
        ));
        for other in others {
            warnings.push(format!(
                "a job can have only one lock; replace {other:?} with {lock:?} in the other jobs"
            ));
        }

        "# Keeps the jobs apart across hosts. The local lock stays, for other scripts.\n".to_owned()
            + &pair("lock", lock)
    }

    fn unique(&mut self, proposed: &str) -> String {
        let mut name = proposed.to_owned();
        while self.names.contains_key(&name) {
            let number = self.names.entry(proposed.to_owned()).or_default();
            *number += 1;
            name = format!("{proposed}-{number}");
        }
        self.names.insert(name.clone(), 1);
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
        for lock in self.imported_locks.intersection(&self.declined_locks) {
            warn(&format!(
                "a line that was not imported shares {lock:?} with a job, and excludes it only on its own host; \
                 to exclude it everywhere, run that line under `simba run {lock} --wait`"
            ));
        }

        if self.host.zone.is_none() && defaults["tz"] == "UTC" {
            warn(
                "cannot find the name of this host's time zone, so tz is UTC; correct it if cron used another",
            );
        }
        if !self.system {
            let owner = self.host.owner.as_deref().unwrap_or("simba's user");
            warn(&format!("the jobs will run as {owner}; set user if the crontab is somebody else's"));
        }
        if !defaults.contains_key("mail_to") {
            warn(
                "this host has no sendmail, so nobody hears of a failure; set on_alert, or install one and set mail_to",
            );
        }
        if !defaults.contains_key("env.PATH") {
            warn("the jobs get simba's PATH instead of cron's; set env.PATH if that matters");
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

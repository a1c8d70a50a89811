//! The jobs file of `simba cron`. All errors are found at once, each with its line.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fmt::Display,
    num::NonZeroU32,
    path::{self, Path},
    sync::Arc,
};

use clap::ValueEnum;
use serde::Serialize;
use simba::{
    LeaseName, Timing, TomlEntry,
    jobs::{SCHEDULED, Scheduled, fault_of, is_said_anew, text::did_you_mean},
    schedule::When,
};

use super::{Job, offset, ownership::trusted};
use crate::{
    args::{CommandArgs, OnLoss, PlacementArgs},
    duration,
    exit::{Exit, USAGE},
    guard::{Children, Launch, signal_from_name},
    keeper::{Plan, check_timing},
    output::log,
    settings::{Settings, read_jobs_file},
};

/// The keys beside those of the library's schedules.
const KEYS: &[&str] = &[
    "command",
    "shell",
    "env",
    "directory",
    "user",
    "max_run",
    "kill_after",
    "stop_signal",
    "wait_for_children",
    "success_codes",
    "on_loss",
    "keep_url",
    "history_stderr",
    "on_failure",
    "on_success",
    "on_alert",
    "hook_timeout",
    "store_alerts",
    "mail_to",
    "mail_from",
];

/// The keys above the first table, which apply to the whole process.
const PROCESS_KEYS: [&str; 3] = ["lease", "renew", "max_running"];

/// The keys in which the hosts of a job may differ.
const HOST_KEYS: [&str; 3] = ["enabled", "priority", "preempt_delay"];

/// Flags of `simba every` whose keys have other names.
const ALIASES: [(&str, &str); 3] = [("offset", "at"), ("after", "delay"), ("spread", "jitter")];

/// The jobs of a file, by name.
pub(crate) type Jobs = BTreeMap<LeaseName, Arc<Job>>;

pub(crate) struct JobsFile {
    pub(crate) jobs: Jobs,
    /// That of the settings, with the file's `lease` and `renew`.
    pub(crate) timing: Timing,
    pub(crate) max_running: Option<NonZeroU32>,
}

/// A fault for each job that uses a lock without slots, while another uses it with slots.
fn mixed_slots(jobs: &Jobs) -> impl Iterator<Item = String> {
    // A disabled job may run on another host.
    let locking = jobs.values().filter_map(|job| Some((job.options.lock.as_ref()?, job)));
    let with_slots: BTreeMap<_, _> = locking.clone().filter(|(_, job)| job.options.slots.is_some()).collect();

    locking.filter(|(_, job)| job.options.slots.is_none()).filter_map(move |(lock, job)| {
        Some(format!(
            "\"{}\" uses the lock \"{lock}\" without slots, and \"{}\" with slots: these are two locks, which \
             do not exclude each other; give all its jobs the same slots, or none",
            job.name,
            with_slots.get(lock)?.name
        ))
    })
}

#[derive(Clone, Serialize)]
#[serde(untagged)]
enum Value {
    Text(String),
    Arguments(Vec<String>),
}

/// `[defaults]` or `[jobs.NAME]`.
#[derive(Default)]
struct Table<'a> {
    /// Each with its file and line.
    values: BTreeMap<&'static str, (Value, &'a str)>,
    env: BTreeMap<String, String>,
}

impl Table<'_> {
    fn text(&self, key: &str) -> Option<&str> {
        if let (Value::Text(text), _) = self.values.get(key)? { Some(text) } else { None }
    }

    /// Adds the defaults that fit this job: a time zone does not fit an interval, for example.
    fn inherit(&mut self, defaults: &Self) {
        let own: Vec<_> = self.values.keys().copied().collect();
        self.values.extend(defaults.values.clone().into_iter().filter(|(key, _)| !is_said_anew(key, &own)));
        if !own.contains(&"max_restarts") && self.text("at_least_once").is_none() {
            self.values.remove("max_restarts");
        }

        // The default number of slots belongs to the default lock. An empty lock cancels both.
        if !own.contains(&"slots")
            && defaults.text("lock").is_some_and(|lock| self.text("lock") != Some(lock))
        {
            self.values.remove("slots");
        }
        if self.text("lock") == Some("") {
            self.values.remove("lock");
        }

        self.env = defaults.env.clone().into_iter().chain(std::mem::take(&mut self.env)).collect();
    }

    /// Hosts compare this text, so its form must stay the same between versions.
    fn definition(&self) -> String {
        let mut values: BTreeMap<_, _> = self.values.iter().map(|(key, (value, _))| (*key, value)).collect();
        values.retain(|key, _| !HOST_KEYS.contains(key));

        let mut text = serde_json::to_string(&(values, &self.env)).unwrap_or_default();
        text.shrink_to_fit();
        text
    }

    /// An empty command is none, so that a job can cancel a default hook.
    fn command(&self, key: &str) -> Option<Vec<OsString>> {
        match &self.values.get(key)?.0 {
            Value::Text(line) if line.trim().is_empty() => None,
            Value::Text(line) => {
                Some(vec![self.text("shell").unwrap_or("/bin/sh").into(), "-c".into(), line.into()])
            }
            Value::Arguments(words) => {
                (!words.is_empty()).then(|| words.iter().map(OsString::from).collect())
            }
        }
    }
}

/// Reads and validates the whole file. A process that is `running` cannot change its timing. The `flags`
/// apply where the file lacks their keys.
pub(crate) fn load(
    path: &Path,
    settings: &Settings,
    flags: PlacementArgs,
    running: Option<Timing>,
) -> Result<JobsFile, Exit> {
    let shown = path.display().to_string();
    let unread = |error| Exit::new(USAGE, format!("cannot use {shown}: {error}"));
    // In a multi-line command, the shell would take a carriage return for part of a word.
    let text = trusted(path).and_then(|path| read_jobs_file(&path)).map_err(unread)?.replace("\r\n", "\n");
    let entries = TomlEntry::parse(&text, &shown)
        .map_err(|why| Exit::new(USAGE, format!("{why}; if this is a crontab, convert it with --import")))?;

    let path = path::absolute(path).map_err(unread)?;
    let directory = path.parent().unwrap_or(&path);
    let mut reader = Reader {
        settings: settings.clone(),
        flags,
        directory,
        faults: BTreeSet::new(),
        calendars: BTreeMap::new(),
    };

    // The jobs are checked against the timing, so it comes first.
    let process = reader.process_keys(&entries);
    let timing = reader.timing(&process, &shown);
    check_timing(&timing)?;
    if running.is_some_and(|running| running != timing) {
        log::warn(format!("{shown} changes lease or renew; that takes effect when simba is restarted"));
    }
    reader.settings.timing = running.unwrap_or(timing);

    let max_running = reader.parse(&process, "max_running", |text| {
        text.parse().map_err(|_| format!("max_running must be 1 or more, not {text:?}"))
    });
    let jobs = reader.file(&entries, &shown);

    let faults: Vec<_> = reader.faults.into_iter().map(|(_, text)| text).chain(mixed_slots(&jobs)).collect();
    if faults.is_empty() {
        Ok(JobsFile { jobs, timing, max_running })
    } else {
        Err(Exit::new(USAGE, faults.join("\n")))
    }
}

struct Reader<'a> {
    settings: Settings,
    flags: PlacementArgs,
    directory: &'a Path,
    /// By the length of the origin first, which sorts them by line. An error in the defaults appears once.
    faults: BTreeSet<(usize, String)>,
    /// By cron expression and time zone. Jobs share them, because each takes 5 kB.
    calendars: BTreeMap<(String, Option<String>), When>,
}

impl Reader<'_> {
    fn fault(&mut self, origin: &str, text: impl Display) {
        self.faults.insert((origin.len(), format!("{origin}: {text}")));
    }

    fn process_keys<'e>(&mut self, entries: &'e [TomlEntry]) -> Table<'e> {
        let mut table = Table::default();
        for entry in entries {
            let Some(key) = PROCESS_KEYS.into_iter().find(|key| *key == entry.key) else { continue };
            match scalar(entry) {
                Ok(text) => drop(table.values.insert(key, (Value::Text(text), &entry.origin))),
                Err(why) => self.fault(&entry.origin, why),
            }
        }
        table
    }

    fn timing(&mut self, process: &Table<'_>, source: &str) -> Timing {
        let lease = self.parse(process, "lease", duration::parse);
        let renew = self.parse(process, "renew", duration::parse);

        self.settings.timing_for_jobs(lease, renew).unwrap_or_else(|error| {
            let line = process.values.get("renew").or(process.values.get("lease"));
            self.fault(line.map_or(source, |(_, origin)| origin), error);
            self.settings.timing
        })
    }

    fn file(&mut self, entries: &[TomlEntry], source: &str) -> Jobs {
        let mut defaults = Table::default();
        let mut jobs = None;
        for entry in entries {
            match entry.key.as_str() {
                "defaults" => defaults = self.table(entry),
                "jobs" => jobs = Some(self.entries(entry)),
                key if PROCESS_KEYS.contains(&key) => {}
                key if SCHEDULED.iter().chain(KEYS).any(|known| *known == key) => {
                    let text =
                        format!("{key:?} is outside [defaults] and [jobs.NAME]; move it into one of them");
                    self.fault(&entry.origin, text);
                }
                key => {
                    let advice = suggestion(key, ["defaults", "jobs"].into_iter().chain(PROCESS_KEYS))
                        .unwrap_or_else(|| "; settings of the store belong in /etc/simba.toml".to_owned());
                    self.fault(
                        &entry.origin,
                        format!("{key:?} is outside [defaults] and [jobs.NAME]{advice}"),
                    );
                }
            }
        }

        // An editor empties a file before it writes it, and a reload in between would remove every job.
        if jobs.is_none() {
            self.fault(source, "there are no jobs; add a table [jobs.NAME], or a bare [jobs] to run none");
        }

        let all = jobs.unwrap_or_default();
        let jobs = all.iter().filter_map(|entry| self.job(entry, &defaults, all));
        jobs.map(|job| (job.name.clone(), Arc::new(job))).collect()
    }

    fn entries<'e>(&mut self, entry: &'e TomlEntry) -> &'e [TomlEntry] {
        entry.table().unwrap_or_else(|| {
            let advice = match entry.key.as_str() {
                "defaults" | "env" => "",
                _ => "; begin each job with a line [jobs.NAME], in single brackets",
            };
            self.fault(&entry.origin, format!("{:?} must be a table{advice}", entry.key));
            &[]
        })
    }

    fn table<'e>(&mut self, parent: &'e TomlEntry) -> Table<'e> {
        let mut table = Table::default();
        for entry in self.entries(parent) {
            let added = key_of(entry, parent).and_then(|key| {
                if key == "env" {
                    table.env = self.env(entry);
                } else if table.values.insert(key, (value_of(key, entry)?, &entry.origin)).is_some() {
                    return Err(format!("{:?} is also set under its other name; remove one", entry.key));
                }
                Ok(())
            });
            added.unwrap_or_else(|why| self.fault(&entry.origin, why));
        }
        table
    }

    fn env(&mut self, table: &TomlEntry) -> BTreeMap<String, String> {
        let mut env = BTreeMap::new();
        for entry @ TomlEntry { key, origin, .. } in self.entries(table) {
            match scalar(entry) {
                Ok(_) if key.is_empty() || key.contains(['=', '\0']) => {
                    self.fault(origin, format!("{key:?} cannot name an environment variable"))
                }
                Ok(text) if key == "PATH" && text.contains('$') => {
                    log::warn(format!(
                        "{origin}: \"env\" does not expand the $ in {text:?}; list every directory"
                    ));
                    env.insert(key.clone(), text);
                }
                Ok(text) => drop(env.insert(key.clone(), text)),
                Err(why) => self.fault(origin, why),
            }
        }
        env
    }

    fn parse<T, E: Display>(
        &mut self,
        table: &Table<'_>,
        key: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        parse(table.text(key)?).map_err(|why| self.fault(table.values[key].1, why)).ok()
    }

    fn shared_calendar(&mut self, table: &Table<'_>, when: When) -> When {
        let Some(cron) = table.text("cron") else { return when };
        let key = (cron.to_owned(), table.text("tz").map(str::to_owned));
        self.calendars.entry(key).or_insert(when).clone()
    }

    /// An offset is in UTC, which a default time zone makes easy to overlook.
    fn check_offset(&mut self, table: &mut Table<'_>, defaults: &Table<'_>) {
        if table.text("every").is_some() && table.text("tz").is_some_and(offset::is_utc) {
            // It changes nothing, so hosts must not take it for another definition.
            table.values.remove("tz");
            return;
        }

        let Some(zone) = defaults.text("tz").filter(|zone| !offset::is_utc(zone)) else { return };
        let parse = |key| duration::parse(table.text(key)?).ok();
        let Some((interval, at)) = parse("every").zip(parse("at")) else { return };

        // These have an error of their own, which this advice would contradict.
        if at >= interval || table.text("tz").is_some() {
            return;
        }

        let origin = table.values["at"].1;
        let problem = format!("an offset is in UTC, not in {zone}");
        match offset::as_cron(interval, at) {
            Some(cron) => self.fault(
                origin,
                format!(
                    "{problem}; for that time in {zone}, replace \"every\" and the offset with cron = \"{cron}\", \
                     or add tz = \"UTC\" to the job to keep its times"
                ),
            ),
            None if interval > offset::HOUR => {
                log::warn(format!("{origin}: {problem}; if you mean that, add tz = \"UTC\" to the job"));
            }
            None => {}
        }
    }

    fn job(&mut self, entry: &TomlEntry, defaults: &Table<'_>, all: &[TomlEntry]) -> Option<Job> {
        let name = LeaseName::new(&entry.key).map_err(|why| self.fault(&entry.origin, why));
        let before = self.faults.len();
        let mut table = self.table(entry);
        // A key that was just refused is not reported as missing too.
        let is_complete = self.faults.len() == before;

        table.inherit(defaults);
        if defaults.text("at_least_once") == Some("true")
            && table.text("at_least_once").is_none()
            && let Some((_, origin)) = table.values.get("delay")
        {
            log::warn(format!(
                "{origin}: job {:?} ignores the default \"at_least_once\", because an interrupted run with \
                 \"after\" is never repeated; use \"every\", or move \"at_least_once\" to the other jobs",
                entry.key
            ));
        }
        self.check_offset(&mut table, defaults);

        let said: Vec<_> = SCHEDULED.iter().filter_map(|key| Some((*key, table.text(key)?))).collect();
        let schedule = Scheduled::read_with_options(&said);
        let command = self.command(&table);
        let children = self.parse(&table, "wait_for_children", children).unwrap_or_default();
        let history_stderr = self.parse(&table, "history_stderr", boolean).unwrap_or(false);
        let hook_timeout = self.parse(&table, "hook_timeout", duration::positive);
        let store_alerts = self.parse(&table, "store_alerts", boolean).unwrap_or(true);
        let success_codes = self.parse(&table, "success_codes", exit_codes).unwrap_or_default();
        let mail_to = self.parse(&table, "mail_to", str::parse).unwrap_or_default();
        let mail_from =
            self.parse(&table, "mail_from", |text| (!text.is_empty()).then(|| text.parse()).transpose());
        if !is_complete {
            return None;
        }

        for fault in schedule.as_ref().err().into_iter().flatten() {
            let text = with_usual_keys(&fault.text);
            match fault.at {
                Some(at) => self.fault(table.values[said[at].0].1, text),
                None => self.fault(&entry.origin, format!("job {:?}: {text}", entry.key)),
            }
        }
        let plan = self.plan(entry, &table, &command);

        let (scheduled, mut options) = schedule.ok()?;
        options.balance |= self.flags.balance && table.text("balance").is_none();
        options.priority = options.priority.or(self.flags.priority);
        options.preempt_delay = options.preempt_delay.or(self.flags.preempt_delay);

        if let Err(why) = options.check_lock(all.iter().map(|job| job.key.as_str())) {
            self.fault(table.values["lock"].1, why);
        }

        let mut plan = plan?;
        plan.children = children;
        plan.success_codes = success_codes;

        Some(Job {
            name: name.ok()?,
            enabled: scheduled.enabled,
            when: self.shared_calendar(&table, scheduled.when),
            options,
            plan: plan.into(),
            history_stderr,
            on_failure: table.command("on_failure"),
            on_success: table.command("on_success"),
            on_alert: table.command("on_alert"),
            hook_timeout,
            store_alerts,
            mail_to,
            mail_from: mail_from.flatten(),
            definition: Some(table.definition()),
        })
    }

    fn plan(&mut self, entry: &TomlEntry, table: &Table<'_>, command: &CommandArgs) -> Option<Plan> {
        if command.command.is_empty() {
            self.fault(&entry.origin, format!("job {:?} has no command; add command = \"...\"", entry.key));
            return None;
        }

        let launch = Launch {
            user: table.text("user").map(str::to_owned),
            directory: table.text("directory").map(|path| self.directory.join(path)),
            env: table.env.clone(),
        };
        let hooks = ["on_failure", "on_success", "on_alert"].into_iter().filter_map(|key| table.command(key));
        if let Err(why) = launch.check_size(hooks.flatten().chain(command.command.iter().cloned())) {
            self.fault(&entry.origin, format!("job {:?}: {why}", entry.key));
        }

        let plan = Plan::new(&self.settings, command).map(|plan| plan.among_others(launch));
        plan.map_err(|exit| self.fault(&entry.origin, format!("job {:?}: {}", entry.key, exit.message))).ok()
    }

    fn command(&mut self, table: &Table<'_>) -> CommandArgs {
        let signal = |text: &str| signal_from_name(text).map(|_| text.to_owned());
        let on_loss = |text: &str| {
            OnLoss::from_str(text, false).map_err(|_| format!("{text:?} must be \"kill\" or \"notify\""))
        };
        let keep_url = |text: &str| match (boolean(text)?, table.text("user")) {
            (true, Some(user)) => Err(format!(
                "\"keep_url\" would give the store's password to the user {user:?}; give the job its own SIMBA_URL in \"env\""
            )),
            (keep, _) => Ok(keep),
        };

        CommandArgs {
            command: table.command("command").unwrap_or_default(),
            kill_after: self.parse(table, "kill_after", duration::parse),
            stop_signal: self.parse(table, "stop_signal", signal).unwrap_or_else(|| "TERM".to_owned()),
            max_run: self.parse(table, "max_run", duration::positive),
            progress_timeout: self.parse(table, "progress_timeout", duration::positive),
            on_loss: self.parse(table, "on_loss", on_loss).unwrap_or_default(),
            keep_url: self.parse(table, "keep_url", keep_url).unwrap_or(false),
            ..CommandArgs::default()
        }
    }
}

/// The library's messages call the keys `after` and `offset` by their second names, which few files use.
fn with_usual_keys(message: &str) -> String {
    message
        .replace("\"at\" has no meaning", "\"offset\" has no meaning")
        .replace("remove \"at\"", "remove \"offset\"")
        .replace("with \"delay\"", "with \"after\"")
        .replace("instead of \"delay\"", "instead of \"after\"")
        .replace(" and delay", " and after")
}

fn key_of(entry: &TomlEntry, parent: &TomlEntry) -> Result<&'static str, String> {
    let given = entry.key.as_str();
    // The guard enforces the time limit of a command, whose key is `max_run`.
    let known = || {
        SCHEDULED.iter().filter(|key| **key != "timeout").chain(KEYS).map(|key| (*key, *key)).chain(ALIASES)
    };

    known().find_map(|(name, key)| (name == given).then_some(key)).ok_or_else(|| {
        // What other schedulers call these keys.
        let meant = match given {
            "schedule" => "cron",
            "timezone" | "time_zone" => "tz",
            "timeout" => "max_run",
            "cmd" | "run" => "command",
            "environment" => "env",
            "cwd" | "dir" | "workdir" => "directory",
            other => other,
        };

        let advice = match entry.table() {
            Some(inner) if inner.iter().any(|inner| inner.key == "command") => {
                Some(format!("; quote a name that has a dot: [jobs.\"{}.{given}\"]", parent.key))
            }
            _ if PROCESS_KEYS.contains(&given) => {
                Some("; it applies to the whole process, so move it above the first table".to_owned())
            }
            _ if matches!(given, "host" | "hosts" | "nodes") => {
                Some("; set enabled = false on the hosts that must not run the job".to_owned())
            }
            _ if matches!(given, "env_file" | "environment_file") => {
                Some("; let the command load the file: set -a && . FILE && exec COMMAND".to_owned())
            }
            _ => suggestion(meant, known().map(|(name, _)| name)),
        };
        format!("{given:?} is not a job setting{}", advice.unwrap_or_default())
    })
}

fn value_of(key: &str, entry: &TomlEntry) -> Result<Value, String> {
    if matches!(key, "command" | "on_failure" | "on_success" | "on_alert") && entry.text().is_none() {
        let words = entry.strings().filter(|words| !words.concat().contains('\0'));
        return words
            .map(|words| Value::Arguments(words.to_vec()))
            .ok_or_else(|| format!("{key:?} must be a string or an array of strings"));
    }

    // These arrays become the comma-separated lists that their flags take.
    let text = match (key, entry.strings(), entry.integers()) {
        ("mail_to" | "success_codes", Some(items), _) | ("success_codes", _, Some(items)) => items.join(","),
        _ => scalar(entry)?,
    };
    if key == "lock" && text.is_empty() {
        return Ok(Value::Text(text));
    }

    match fault_of(key, &text) {
        Some(_) if entry.key == "after" && text.starts_with(char::is_alphabetic) => Err(format!(
            "\"after\" is a delay between runs, such as \"5m\", and {text:?} is not a duration; \
             to run one command after another, make them one job: command = \"first && second\""
        )),
        Some(fault) => Err(fault),
        None => Ok(Value::Text(text)),
    }
}

fn scalar(entry: &TomlEntry) -> Result<String, String> {
    match entry.text().map(str::to_owned).or(entry.boolean().map(|value| value.to_string())) {
        Some(text) if text.contains('\0') => Err(format!("{:?} must not contain a NUL character", entry.key)),
        Some(text) => Ok(text),
        None => Err(format!("{:?} must be a quoted string, a number or a boolean", entry.key)),
    }
}

fn exit_codes(text: &str) -> Result<Vec<u8>, String> {
    let parse =
        |code: &str| code.trim().parse().map_err(|_| format!("{code:?} is not an exit code; use 0 to 255"));
    text.split_terminator(',').map(parse).collect()
}

fn children(text: &str) -> Result<Children, String> {
    match text {
        "false" => Ok(Children::Terminate),
        "true" => Ok(Children::Wait),
        "except_daemons" => Ok(Children::WaitExceptDaemons),
        _ => Err(format!("{text:?} must be true, false or \"except_daemons\"")),
    }
}

fn boolean(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| format!("{text:?} must be true or false"))
}

fn suggestion<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    did_you_mean(given, known).map(|question| format!("; {question}"))
}

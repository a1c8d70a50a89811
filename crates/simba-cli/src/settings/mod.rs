//! The settings: from a flag, an environment variable, `./simba.toml`, the user's file, `/etc/simba.toml` or
//! the default, in this order. All faults are found before anything else happens.
//!
//! `rule` decides what each source may do. `sources`, `ownership`, `local_file` and `parent` collect the
//! facts for it.

mod environment;
mod finding;
mod keys;
mod local_file;
mod ownership;
mod parent;
mod paths;
mod rule;
mod sources;

use std::{
    env, io,
    path::{Path, PathBuf},
    time::Duration,
};

use rustix::{
    fs::{Access, access},
    io::Errno,
};
use simba::{
    ClientSettings, Destination, NodeLabel, StoreOptions, Timing, TimingError, backend::trim_url,
    sqlite::SqliteConfig,
};

use crate::{
    args::Global,
    duration::Exactly,
    exit::{CONFIG, Exit, USAGE},
    log,
    secret::hide_in_url,
};
use environment::foreign_value;
use finding::Trust;
pub(crate) use keys::{PAGE_PASSWORD, PARENT_MARKS, PARENT_STORE, PASSWORD_COMMAND};
use local_file::{LocalFile, PasswordCommand};
use parent::Parent;
use paths::{SettingsFile, whole_path, whole_url};
pub(crate) use paths::{read_jobs_file, read_text};
use rule::{Kind, Login, Source, SourcedText};
use sources::{FOR_ALL_USERS, Sources};

/// A setting for people, without passwords.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct DisplayedSetting {
    /// The name, as in a file.
    pub(crate) key: &'static str,
    pub(crate) value: String,
    /// The value as people read it, if that differs.
    #[serde(skip)]
    pub(crate) for_people: Option<String>,
    /// Where the value comes from.
    pub(crate) origin: String,
}

impl DisplayedSetting {
    pub(crate) fn text(&self) -> &str {
        self.for_people.as_deref().unwrap_or(&self.value)
    }
}

/// The settings in effect.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The store.
    pub(crate) url: String,
    /// Whether the user named no store.
    pub(crate) url_is_default: bool,
    /// Where the URL led at the start.
    destination: Option<Destination>,
    /// The settings that the library reads. The CLI adds its defaults in the fields below.
    pub(crate) client: ClientSettings,
    /// The file with the URL, if it can be read again.
    pub(crate) url_file: Option<PathBuf>,
    /// `./simba.toml`, if the store comes from there. Its rules apply to each reloaded URL too.
    local_file: Option<LocalFile>,
    pub(crate) node: NodeLabel,
    pub(crate) timing: Timing,
    pub(crate) connect_timeout: Duration,
    /// The password for the page.
    pub(crate) page_password: Option<String>,
    /// All settings, for `config show`.
    pub(crate) displayed: Vec<DisplayedSetting>,
}

impl Settings {
    /// Reads all settings, or returns all faults.
    pub(crate) fn load(global: &Global) -> Result<Self, Exit> {
        Self::load_under(global, &Parent::of_this_process())
    }

    /// Like [`load`](Self::load), for a command that neither reads nor takes leases. It may run under another
    /// `simba` without knowing the store.
    pub(crate) fn load_for_report(global: &Global) -> Result<Self, Exit> {
        Self::load_under(global, &Parent::of_this_process().with_any_store())
    }

    fn load_under(global: &Global, parent: &Parent) -> Result<Self, Exit> {
        let settings = Self::from_sources(Sources::read(global, parent), parent)?;
        settings.warn_of_kubectl_flag(global);
        Ok(settings)
    }

    /// Like [`load`](Self::load), for a command that does not contact the store. The host's settings file may
    /// hold a password, and be closed to this user.
    pub(crate) fn load_for_check(global: &Global) -> Result<Self, Exit> {
        let is_closed = |path: &Path| access(path, Access::READ_OK) == Err(Errno::ACCESS);
        let named = global.config.clone().or_else(|| env::var_os("SIMBA_CONFIG").map(PathBuf::from));
        let path = named.unwrap_or_else(|| FOR_ALL_USERS.into());

        let mut global = global.clone();
        if is_closed(&path) {
            log::notice(format!("cannot read {}; checking without any settings file", path.display()));
            global.config = Some("/dev/null".into());
        }

        let parent = Parent::of_this_process().with_any_store();
        let mut sources = Sources::read(&global, &parent);
        if sources.get("url_file").is_some_and(|file| place_of(file).is_ok_and(|path| is_closed(&path))) {
            sources.ignore("url_file");
        }
        Self::from_sources(sources, &parent)
    }

    fn warn_of_kubectl_flag(&self, global: &Global) {
        let place = self.url.strip_prefix("k8s:").or(self.url.strip_prefix("kubernetes:"));
        let Some((place, name)) =
            place.and_then(|rest| rest.split('?').next()).zip(global.namespace.as_ref())
        else {
            return;
        };
        if ["", name].contains(&place.trim_matches('/')) {
            log::warn(format!(
                "--namespace {name} is not kubectl's flag: it selects a separate store, which does not exclude the nodes on k8s:{name}; \
                 for the Kubernetes namespace use only --url k8s:{name}, and for a separate store set SIMBA_NAMESPACE"
            ));
        }
    }

    /// A wrong value counts as a missing one until the end, so that the user gets all faults at once.
    fn from_sources(mut sources: Sources, parent: &Parent) -> Result<Self, Exit> {
        let local_file = local_file_with_store(&sources);
        let FoundUrl { url, origin: url_origin, login } =
            find_url(&mut sources, local_file.as_ref()).unwrap_or_default();
        let destination = simba::destination(&url, None);

        if local_file.as_ref().is_some_and(|file| file.ownership.is_foreign()) {
            let own = sources.situation.own_source_of("url").and_then(url_of);
            sources.situation.repeats_own_store =
                own.is_some_and(|own| own.is_ok_and(|own| is_same_url(&own, &url)));
        }
        sources.situation.login = login;
        sources.situation.is_sqlite = url.starts_with("sqlite:");
        sources.situation.nesting = parent.nesting(&url, destination.as_ref());
        let is_allowed = apply_rule(&mut sources);

        let (client, timing) = read_client(&mut sources);
        if is_allowed && let Some(origin) = &url_origin {
            check_url(&url, origin, client.store_options(), &mut sources);
        }

        let ClientSettings { store_id, namespace, password_command, .. } = &client;
        let node = client.node.clone().unwrap_or_else(host);
        let connect_timeout = client.connect_timeout.unwrap_or(Duration::from_secs(5));
        let page_password = sources.get("listen.password").map(|found| found.text.clone());

        let text = |key, value: String| {
            let origin =
                if key == "url" { url_origin.as_ref() } else { sources.get(key).map(|found| &found.origin) };
            DisplayedSetting {
                key,
                value,
                for_people: None,
                origin: origin.map_or("default", |origin| origin).to_owned(),
            }
        };
        let time = |key, time: Duration| DisplayedSetting {
            for_people: Some(Exactly(time).to_string()),
            ..text(key, format!("{time:?}"))
        };
        let displayed = vec![
            text("url", hide_in_url(&url).into_owned()),
            text("store_id", store_id.map_or("-".to_owned(), |id| id.to_string())),
            text("node", node.to_string()),
            text("namespace", namespace.as_ref().map_or("-".to_owned(), ToString::to_string)),
            time("connect_timeout", connect_timeout),
            time("session.lease_duration", timing.lease()),
            time("session.renew_interval", timing.renew()),
            text("session.drift", timing.drift().to_string()),
            time("session.margin", timing.margin()),
            time("session.retry_jitter", timing.retry_jitter()),
            time("session.min_backoff", timing.min_backoff()),
            text("listen.password", page_password.as_ref().map_or("-", |_| "***").to_owned()),
            // A command may contain a secret.
            text("password_command", password_command.as_ref().map_or("-", |_| "***").to_owned()),
            text("metric_set", client.metric_set.unwrap_or_default().to_string()),
        ];

        // A pipe can be read once.
        let url_file = sources.get("url_file").and_then(|found| place_of(found).ok());
        let url_file = url_file.filter(|path| path.is_file());

        sources.finish()?;
        Ok(Self {
            url,
            url_is_default: url_origin.is_none(),
            destination,
            client,
            url_file,
            local_file,
            node,
            timing,
            connect_timeout,
            page_password,
            displayed,
        })
    }

    fn origin(&self, key: &str) -> &str {
        self.displayed.iter().find(|displayed| displayed.key == key).map_or("", |displayed| &displayed.origin)
    }

    fn url_origin(&self) -> &str {
        self.origin("url")
    }

    /// The timing with the values of a jobs file. They override the settings files, but no flag or
    /// environment variable.
    pub(crate) fn timing_for_jobs(
        &self,
        lease: Option<Duration>,
        renew: Option<Duration>,
    ) -> Result<Timing, TimingError> {
        const LEASE: &str = "session.lease_duration";
        const RENEW: &str = "session.renew_interval";
        let is_overridden = |key| ["--", "SIMBA_"].iter().any(|start| self.origin(key).starts_with(start));

        let mut timing = self.client.timing;
        if let Some(lease) = lease.filter(|_| !is_overridden(LEASE)) {
            timing = timing.lease(lease);
            // A third of a long lease would come off the outage that jobs survive, and delay every trigger.
            if self.origin(RENEW) == "default" {
                timing = timing.renew(Timing::default().renew().min(lease / 3));
            }
        }

        match renew.filter(|_| !is_overridden(RENEW)) {
            // The file's interval was meant for the file's lease.
            Some(renew) if is_overridden(LEASE) => timing.renew(renew.min(self.timing.lease() / 3)),
            Some(renew) => timing.renew(renew),
            None => timing,
        }
        .build()
    }

    /// Whether the command line of this process holds a password.
    pub(crate) fn shows_a_password(&self) -> bool {
        self.url_origin() == "--url" && hide_in_url(&self.url) != self.url
    }

    /// Whether only this process knows the store: from a flag or a variable, not from a file that others read
    /// too.
    pub(crate) fn url_is_of_this_process(&self) -> bool {
        self.url_origin().starts_with("--url") || self.url_origin() == "SIMBA_URL"
    }

    /// The value of [`PARENT_STORE`] for a command.
    pub(crate) fn parent_store(&self) -> Option<String> {
        if self.url_is_default {
            return None;
        }

        let at = |url: &str| simba::destination(url, None);
        let is_own = |url: &String| {
            self.url.starts_with("sqlite:")
                && at(url).zip(at(&self.url)).is_some_and(|(one, own)| one.is_same_store(&own))
        };
        let default = default_store().map(|path| SqliteConfig::new(path).url());

        Some(default.filter(is_own).unwrap_or_else(|| "shared".to_owned()))
    }

    /// The value of [`PARENT_MARKS`] for a command.
    pub(crate) fn parent_marks(&self, passes_url: bool) -> String {
        // The links in the path of a file can be followed only once it exists.
        let is_sqlite = self.url.starts_with("sqlite:");
        let destination =
            if is_sqlite { simba::destination(&self.url, None) } else { self.destination.clone() };

        parent::marks(destination.as_ref(), is_sqlite, passes_url)
    }

    /// The URL as its file has it now. The one of the start if there is no file, or it cannot be read.
    pub(crate) fn url_now(&self) -> String {
        let now = self.url_file.as_deref().and_then(|path| reload_url(path, self.local_file.as_ref()).ok());
        now.unwrap_or_else(|| self.url.clone())
    }

    /// How to open the store.
    pub(crate) fn store_options(&self) -> StoreOptions {
        let local_file = self.local_file.clone();
        let options = self.client.store_options().refuse_named_plugin(local_file.is_some());

        match self.url_file.clone() {
            Some(path) => {
                options.renewed_url(move || reload_url(&path, local_file.as_ref()).map_err(io::Error::other))
            }
            None => options,
        }
    }
}

/// Records the refusals of the rule, and prints its warnings. Returns whether it has refused nothing.
fn apply_rule(sources: &mut Sources) -> bool {
    let mut is_allowed = true;
    for finding in rule::judge(&sources.situation) {
        if finding.is_refusal() {
            sources.refuse(finding.to_string());
            is_allowed = false;
        } else {
            log::warn(finding);
        }
    }
    is_allowed
}

/// `./simba.toml` if it names the store, with the password command that it would get.
fn local_file_with_store(sources: &Sources) -> Option<LocalFile> {
    let source = sources.situation.source_of("url").filter(|source| source.kind == Kind::Local)?;

    let password_command = sources.situation.source_of("password_command").map(|of_password| {
        let Some(url) = url_of(of_password) else { return PasswordCommand::ForAnyStore };
        PasswordCommand::For(url.ok().and_then(|url| simba::destination(&url, None)))
    });
    Some(LocalFile { path: source.path.clone(), ownership: source.ownership, password_command })
}

/// The URL of a source that need not be the strongest.
fn url_of(source: &Source) -> Option<Result<String, String>> {
    if let Some(url) = source.values.get("url") {
        return Some(whole_url(&url.text, url.file.as_ref()));
    }
    Some(place_of(source.values.get("url_file")?).and_then(|path| reload_url(&path, None)))
}

/// Two paths may lead to one file. But on a server, another user or parameter can select other tables, or
/// turn off TLS.
fn is_same_url(one: &str, other: &str) -> bool {
    let file = |url| SqliteConfig::from_url(url).ok()?.path().canonicalize().ok();
    let usual = |url: &str| match url.split_once(':') {
        Some(("postgresql", rest)) => format!("postgres:{rest}"),
        Some(("mariadb", rest)) => format!("mysql:{rest}"),
        _ => url.to_owned(),
    };
    usual(one) == usual(other) || file(one).is_some_and(|path| Some(path) == file(other))
}

#[derive(Default)]
struct FoundUrl {
    url: String,
    /// `None` if the user named no store.
    origin: Option<String>,
    /// Known only if the store comes from `./simba.toml`.
    login: Login,
}

fn find_url(sources: &mut Sources, local_file: Option<&LocalFile>) -> Option<FoundUrl> {
    match (sources.get("url").cloned(), sources.get("url_file").cloned()) {
        (Some(url), Some(file)) => {
            sources.refuse(format!(
                "both {} and {} specify a store; remove one of them",
                url.origin, file.origin
            ));
            None
        }
        (Some(found), None) => sources.parse("url", |url| {
            let login = local_file.map(|file| file.login(url, None)).transpose()?.unwrap_or_default();
            let url = whole_url(url, found.file.as_ref())?;
            Ok::<_, String>(FoundUrl { url, origin: Some(found.origin), login })
        }),
        (None, Some(file)) => {
            let (url, login) = sources.parse("url_file", |_| read_url(&place_of(&file)?, local_file))?;
            Some(FoundUrl { url, origin: Some(format!("{} ({})", file.origin, file.text)), login })
        }
        (None, None) => {
            let text = "no store is set, and there is no home directory for the default store; name the store that all hosts share, \
                        as url in /etc/simba.toml or in SIMBA_URL (for a single host, \"sqlite:/var/lib/simba.db\")";
            let path = default_store().ok_or_else(|| sources.refuse(text)).ok()?;
            Some(FoundUrl { url: SqliteConfig::new(path).url(), ..FoundUrl::default() })
        }
    }
}

/// The file that a setting names.
fn place_of(file: &SourcedText) -> Result<PathBuf, String> {
    whole_path(Path::new(&file.text), file.file.as_ref())
}

/// Like [`read_url`], after the rule has judged the sources.
fn reload_url(path: &Path, named_by: Option<&LocalFile>) -> Result<String, String> {
    let (url, login) = read_url(path, named_by)?;

    let trust = Trust::Value { key: "url_file", text: path.display().to_string() };
    let refusal = named_by.and_then(|file| rule::judge_login(&login, &file.path, &file.ownership, trust));
    refusal.map_or(Ok(url), |finding| Err(finding.to_string()))
}

/// Reads the first line of a file.
fn read_url(path: &Path, named_by: Option<&LocalFile>) -> Result<(String, Login), String> {
    // Before the file is read: a pipe is gone then.
    let file = SettingsFile::of_url(path);
    let text = read_text(path).map_err(|error| format!("cannot read {path:?}: {error}"))?;
    let line = text.lines().next().unwrap_or_default().trim();
    if trim_url(line).is_empty() {
        return Err(format!("the first line of {path:?} is empty; put the store's URL there"));
    }

    let login = named_by.map(|local_file| local_file.login(line, Some(path))).transpose()?;
    Ok((whole_url(line, file.as_ref())?, login.unwrap_or_default()))
}

/// Checks a URL without connecting to the store or creating it.
fn check_url(url: &str, origin: &str, options: StoreOptions, sources: &mut Sources) {
    if let Err(simba::Error::Url(why)) = simba::open_store(url, &options.create(false)) {
        let advice = if url.starts_with("http") { foreign_value(origin) } else { String::new() };
        sources.refuse(format!("{origin}: {why}{advice}"));
    }
}

/// Parses the settings that the library knows. After a fault, defaults stand in.
fn read_client(sources: &mut Sources) -> (ClientSettings, Timing) {
    let mut client = ClientSettings::default();
    let mut has_wrong_timing = false;
    for key in ClientSettings::keys() {
        let parsed = sources.parse(&key, |text| client.set(&key, text));
        has_wrong_timing |= key.starts_with("session.") && parsed.is_none() && sources.get(&key).is_some();
    }

    // The default that stands in for a wrong value may contradict the other values.
    let timing = client.timing.build();
    if let Err(error) = &timing
        && !has_wrong_timing
    {
        let code = match error {
            TimingError::OutOfRange { .. } => USAGE,
            TimingError::TwoRenewals { .. } | TimingError::NoValidity { .. } => CONFIG,
        };
        sources.fail(Exit::new(code, error.to_string()));
    }

    (client, timing.unwrap_or_default())
}

/// The name of this host, as the store has it.
pub(crate) fn host() -> NodeLabel {
    NodeLabel::sanitized(&host_name())
}

pub(crate) fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// The file that is the store if the user names none.
fn default_store() -> Option<PathBuf> {
    let state =
        env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute()).or_else(|| {
            env::var_os("HOME").filter(|home| !home.is_empty()).map(|h| Path::new(&h).join(".local/state"))
        })?;
    Some(state.join("simba").join("simba.db"))
}

#[cfg(test)]
impl Settings {
    /// The settings of one file, whatever the environment says.
    pub(crate) fn of_file(text: &str) -> Result<Self, Exit> {
        let mut sources = Sources::default();
        sources.add_file(Source { path: "simba.toml".into(), ..Source::new(Kind::User) }, text);
        Self::from_sources(sources, &Parent::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults_of(file: &str) -> Exit {
        Settings::of_file(file).expect_err("faults")
    }

    #[test]
    fn every_fault_of_a_file_is_found_with_its_line() {
        let text = "node = \"a/b\"\nurll = \"x\"\n[session]\nlease_duration = 5\nmargin = [1]\n[jobs.a]\nevery = \"5m\"\nat = 1\nevry = \"1m\"\n";
        let exit = faults_of(text);
        assert_eq!(exit.code, USAGE);
        for part in [
            "simba.toml:2: \"urll\" is not a setting; did you mean \"url\"?",
            "simba.toml:1: \"a/b\" cannot be a node label",
            "simba.toml:4: \"5\" is not a duration: the unit is missing",
            "simba.toml:5: \"session.margin\" must be a quoted string",
            "simba.toml:8: \"at\" must be a quoted string",
            "simba.toml:9: \"evry\" is not a job setting; did you mean \"every\"?",
        ] {
            assert!(exit.message.contains(part), "{part} in {}", exit.message);
        }
    }

    #[test]
    fn contradictions_have_their_own_code() {
        let text = "[session]\nlease_duration = \"5s\"\nrenew_interval = \"4s\"\n";
        let exit = faults_of(text);
        assert_eq!(exit.code, CONFIG);
        assert!(exit.message.contains("2 x 4s > 5s"), "{}", exit.message);
    }

    #[test]
    fn another_name_of_a_scheme_is_the_same_url() {
        assert!(is_same_url("postgresql://app@db/app", "postgres://app@db/app"));
        assert!(is_same_url("mysql://app@db/app", "mariadb://app@db/app"));
        assert!(!is_same_url("postgresql://app@db/app", "postgres://ada@db/app"));
    }
}

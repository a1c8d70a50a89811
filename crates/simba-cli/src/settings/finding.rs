//! The refusals and warnings of the rule for settings, and their texts.

use std::{
    fmt::{self, Display},
    path::{Path, PathBuf, absolute},
};

use super::keys::{KEYS, PASSWORD_COMMAND};
use crate::secret::hide_in_url;

/// How a user confirms what a file says, without losing what the other files say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    /// Copy one value to its environment variable.
    Value { key: &'static str, text: String },
    /// Name the file. That replaces all others, so none of them may have a value in effect.
    File(PathBuf),
}

impl Display for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => {
                write!(f, "set SIMBA_CONFIG={} or pass --config {}", whole(path).display(), path.display())
            }
            Self::Value { key, text } => {
                let variable = KEYS.iter().find(|known| known.name == *key).map_or(*key, |known| known.env);

                // Somebody else has written this text, and the user may paste it into a shell.
                let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "_-.,:/@".contains(c));
                let is_secret = key.contains("password") || hide_in_url(text) != *text;
                if is_plain && !is_secret {
                    write!(f, "set {variable}={text}")
                } else {
                    write!(f, "set {variable} to the file's {key}")
                }
            }
        }
    }
}

/// An `origin` is a flag, a variable, or a file with its line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// A variable for the store is empty.
    EmptyVariable { name: &'static str, is_nested: bool },
    /// A file may not start a program.
    PasswordCommand { origin: String },
    /// The URL of the file in the working directory would get more than its author has.
    Login { path: PathBuf, why: String, trust: Trust, needs_own_password: bool },
    /// A file that others can write changes a setting. `overridden` is the origin of the user's own value.
    ForeignValue {
        key: &'static str,
        origin: String,
        overridden: Option<String>,
        trust: Trust,
        is_refused: bool,
    },
    /// Earlier versions took the user's file from below this relative directory.
    FormerFile { directory: PathBuf, is_refused: bool },
    /// The file in the home directory chooses the leases, although `XDG_CONFIG_HOME` is set.
    HomeInstead { path: PathBuf },
    /// It is unknown whether `XDG_CONFIG_HOME` has a settings file.
    ClosedConfigHome,
    /// It is unknown whether the working directory has a settings file.
    ClosedDirectory { is_refused: bool },
    /// A nested command would use the default store.
    PrivateStore,
    /// A nested command has found another store than that of its parent.
    OtherStore { origin: String, is_refused: bool },
    /// A nested command has found a namespace that its parent lacks.
    OtherNamespace { origin: String },
}

impl Finding {
    /// Any other finding is a warning.
    pub(super) const fn is_refusal(&self) -> bool {
        match self {
            Self::EmptyVariable { .. }
            | Self::PasswordCommand { .. }
            | Self::Login { .. }
            | Self::PrivateStore => true,
            Self::ForeignValue { is_refused, .. }
            | Self::FormerFile { is_refused, .. }
            | Self::ClosedDirectory { is_refused }
            | Self::OtherStore { is_refused, .. } => *is_refused,
            Self::OtherNamespace { .. } | Self::HomeInstead { .. } | Self::ClosedConfigHome => false,
        }
    }
}

/// A named file replaces all others, so the advice must not suggest that it adds to them.
const NAME_A_FILE: &str = "set SIMBA_CONFIG to the only settings file that simba should read";

impl Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EmptyVariable { name, is_nested: true } => {
                write!(f, "{name} is empty; simba passes the store URL to its command only with --keep-url")
            }
            Self::EmptyVariable { name, is_nested: false } => {
                write!(f, "{name} is empty; set it to the store's URL, or unset it")
            }
            Self::PasswordCommand { origin } => write!(
                f,
                "{origin}: password_command is not accepted from this file; the file must belong to you or root, nobody else may \
                 write it (chmod go-w), and it must not just lie in the working directory; if you trust the command, set \
                 {PASSWORD_COMMAND} to the file's password_command"
            ),
            Self::Login { path, why, trust, needs_own_password } => {
                let path = path.display();
                write!(f, "cannot use the store of {path} in the working directory, because {why}; ")?;
                write!(f, "if you trust that file, {trust}")?;
                if *needs_own_password {
                    write!(f, " and set {PASSWORD_COMMAND} to a command for that store")?;
                }
                Ok(())
            }
            Self::ForeignValue { key, origin, overridden: Some(own), trust, .. } => write!(
                f,
                "{origin}: cannot take {key} from this file in the working directory, because another user can write it, and it \
                 overrides {own}; if your other nodes use this file's value, {trust} (otherwise put your own value into the \
                 environment)"
            ),
            Self::ForeignValue { key, origin, trust, is_refused: true, .. } => write!(
                f,
                "{origin}: cannot take {key} from this file in the working directory, because another user can write it, and it \
                 does not name the store in use; if you trust the value, {trust} (otherwise have it removed)"
            ),
            Self::ForeignValue { key, origin, trust, is_refused: false, .. } => write!(
                f,
                "{origin}: using {key} from this file in the working directory, although another user can write it; to confirm \
                 that, {trust}"
            ),
            Self::FormerFile { directory, .. } => write!(
                f,
                "simba no longer reads {}, because XDG_CONFIG_HOME or HOME is empty or relative; if those are your settings, set \
                 XDG_CONFIG_HOME={} (otherwise set it to the absolute path of your own .config)",
                directory.join("simba/config.toml").display(),
                whole(directory).display()
            ),
            Self::HomeInstead { path } => write!(
                f,
                "XDG_CONFIG_HOME is empty, relative or unusable, so the store or the namespace comes from {}, which simba 0.1.5 \
                 and older did not read then; to confirm that, unset XDG_CONFIG_HOME",
                path.display()
            ),
            Self::ClosedConfigHome => f.write_str(
                "this user may not enter XDG_CONFIG_HOME, so a settings file there has no effect; if that directory is somebody \
                 else's, unset the variable",
            ),
            Self::ClosedDirectory { is_refused: true } => f.write_str(
                "cannot look for a simba.toml, because this user may not enter the working directory, and nothing else names a \
                 store; let the user enter it, or pass the --url and any --namespace of your other nodes",
            ),
            Self::ClosedDirectory { is_refused: false } => f.write_str(
                "this user may not enter the working directory, so a simba.toml there has no effect; to avoid this warning, \
                 change to another directory",
            ),
            Self::PrivateStore => f.write_str(
                "this command runs under another simba, but has no settings for its store, and a private store would exclude \
                 nobody; give the outer simba --keep-url, or this one --url or --config",
            ),
            Self::OtherStore { origin, is_refused: true } => write!(
                f,
                "{origin}: this names a SQLite store, but the command runs under another simba with a shared store, whose \
                 nodes it would not exclude; give the outer simba --keep-url, or choose this one's store with --url, --config \
                 or SIMBA_CONFIG"
            ),
            Self::OtherStore { origin, is_refused: false } => write!(
                f,
                "{origin}: this seems to name another store than that of the simba under which the command runs, so their \
                 leases may not exclude each other; give the outer simba --keep-url, or choose this one's store with --url, \
                 --config or SIMBA_CONFIG"
            ),
            Self::OtherNamespace { origin } => write!(
                f,
                "{origin}: this sets a namespace, but the simba under which the command runs has none, so their leases do not \
                 exclude each other; if you mean that, pass --namespace, and otherwise {NAME_A_FILE}"
            ),
        }
    }
}

/// Commands inherit the variable, and may change their directory.
fn whole(path: &Path) -> PathBuf {
    absolute(path).unwrap_or_else(|_| path.to_owned())
}

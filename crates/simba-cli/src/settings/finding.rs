//! The refusals and warnings of the rule for settings, and their texts.

use std::{
    fmt::{self, Display},
    path::{Path, PathBuf, absolute},
};

/// An `origin` is a flag, a variable, or a file with its line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// A variable for the store is empty.
    EmptyVariable { name: &'static str, is_nested: bool },
    /// A file may not start a program.
    PasswordCommand { origin: String },
    /// The URL of the file in the working directory would get more than its author has.
    Login { path: PathBuf, why: String },
    /// A file that others can write changes a setting of a store that it does not name.
    ForeignValue { key: &'static str, origin: String, is_refused: bool },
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
            | Self::ClosedDirectory { is_refused }
            | Self::OtherStore { is_refused, .. } => *is_refused,
            Self::OtherNamespace { .. } => false,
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
                 write it (chmod go-w), and one in the working directory must be named with --config or SIMBA_CONFIG"
            ),
            Self::Login { path, why } => write!(
                f,
                "cannot use the store of {0} in the working directory, because {why}; if you trust that file, set \
                 SIMBA_CONFIG={1} or pass --config {0}, and otherwise name your own file there",
                path.display(),
                whole(path).display()
            ),
            Self::ForeignValue { key, origin, is_refused: true } => write!(
                f,
                "{origin}: cannot take {key} from this file in the working directory, because another user can write it, and it \
                 does not name the store in use; run simba in another directory, or {NAME_A_FILE}"
            ),
            Self::ForeignValue { key, origin, is_refused: false } => write!(
                f,
                "{origin}: using {key} from this file in the working directory, although another user can write it; to confirm \
                 or avoid that, {NAME_A_FILE}"
            ),
            Self::ClosedDirectory { is_refused: true } => f.write_str(
                "cannot look for a simba.toml, because this user may not enter the working directory, and nothing else names a \
                 store; change to another directory, or use --url, --config or SIMBA_CONFIG",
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

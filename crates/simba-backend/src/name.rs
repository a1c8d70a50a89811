//! Names of leases, namespaces and nodes. Their constructors check them once.

use alloc::{string::String, sync::Arc};
use core::{borrow::Borrow, fmt, str::FromStr};

/// The longest name, in characters. Each of them is one byte.
pub const MAX_NAME: usize = 128;

/// The name of a lease: 1 to 128 characters of `[A-Za-z0-9._:-]`, other than `.` and `..`.
///
/// The same characters are allowed on every store, so a name fits into a key, a path and a column. Two names
/// are the same lease exactly if their bytes are equal.
///
/// Avoid the forms that Simba uses for its own leases. Jobs append `.t:`, `.p:` or `.d:` to their name,
/// semaphores `.s:`, and groups `.m:` or a dot and a number. Names that begin with `simba.node:` or
/// `simba.candidate:` belong to nodes.
///
/// ```
/// # use simba_backend::LeaseName;
///
/// let name: LeaseName = "billing.3".parse()?;
/// assert_eq!(name.as_str(), "billing.3");
/// assert!("a/b".parse::<LeaseName>().is_err());
/// assert!("..".parse::<LeaseName>().is_err());
/// # Ok::<(), simba_backend::NameError>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseName(pub(crate) Arc<str>);

impl LeaseName {
    /// Parses a name.
    ///
    /// # Errors
    /// [`NameError`] if the text has other characters or is too long.
    pub fn new(text: &str) -> Result<Self, NameError> {
        check(text, NameKind::Lease).map(|()| Self(text.into()))
    }

    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A prefix that separates the leases of several environments in a shared store.
///
/// It has the same characters as a [`LeaseName`]. The store writes `namespace/name`. No name contains `/`, so
/// two namespaces never overlap.
///
/// ```
/// # use simba_backend::Namespace;
///
/// assert_eq!(Namespace::new("staging")?.as_str(), "staging");
/// assert!(Namespace::new("a/b").is_err());
/// # Ok::<(), simba_backend::NameError>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Namespace(Arc<str>);

impl Namespace {
    /// Parses a namespace.
    ///
    /// # Errors
    /// [`NameError`] if the text has other characters or is too long.
    pub fn new(text: &str) -> Result<Self, NameError> {
        check(text, NameKind::Namespace).map(|()| Self(text.into()))
    }

    /// The namespace as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The label of a node, which shows operators who owns a lease: 1 to 128 characters of `[A-Za-z0-9._:@-]`.
///
/// Several nodes may have the same label.
///
/// ```
/// # use simba_backend::NodeLabel;
///
/// assert_eq!(NodeLabel::new("web-2")?.as_str(), "web-2");
/// // Characters that are not allowed become `-`.
/// assert_eq!(NodeLabel::sanitized("my host\n").as_str(), "my-host-");
/// # Ok::<(), simba_backend::NameError>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeLabel(Arc<str>);

impl NodeLabel {
    /// Parses a label.
    ///
    /// # Errors
    /// [`NameError`] if the text has other characters or is too long.
    pub fn new(text: &str) -> Result<Self, NameError> {
        check(text, NameKind::Node).map(|()| Self(text.into()))
    }

    /// Creates a label from any text, for example the name of a host. Other characters become `-`, a long
    /// text is cut, and an empty one becomes `node`.
    #[must_use]
    pub fn sanitized(text: &str) -> Self {
        let label: String = text
            .chars()
            .take(MAX_NAME)
            .map(|c| if c.is_ascii() && NameKind::Node.allows(c as u8) { c } else { '-' })
            .collect();
        Self(if label.is_empty() { "node".into() } else { label.into() })
    }

    /// The label as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// What the name is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameKind {
    Lease,
    Family,
    Namespace,
    Node,
}

impl NameKind {
    const fn allows(self, byte: u8) -> bool {
        byte.is_ascii_alphanumeric()
            || matches!(byte, b'.' | b'_' | b':' | b'-')
            || (byte == b'@' && matches!(self, Self::Node))
    }

    const fn longest(self) -> usize {
        if matches!(self, Self::Family) { LeaseName::MAX_FAMILY } else { MAX_NAME }
    }

    const fn words(self) -> &'static str {
        match self {
            Self::Lease => "lease name",
            Self::Family => "family of keyed locks",
            Self::Namespace => "namespace",
            Self::Node => "node label",
        }
    }
}

pub(crate) fn check(text: &str, kind: NameKind) -> Result<(), NameError> {
    let fault = if text.is_empty() {
        Fault::Empty
    } else if text == "." || text == ".." {
        Fault::Dots
    } else if let Some((at, found)) =
        text.char_indices().find(|&(_, c)| !c.is_ascii() || !kind.allows(c as u8))
    {
        Fault::Character { at, found }
    } else if text.len() > kind.longest() {
        Fault::TooLong
    } else {
        return Ok(());
    };
    let length = text.chars().count();
    Err(NameError { kind, given: text.chars().take(MAX_NAME).collect(), length, fault })
}

/// A text that cannot be a name.
///
/// ```
/// let error = simba_backend::LeaseName::new("a/b").unwrap_err();
/// assert_eq!(
///     error.to_string(),
///     "\"a/b\" cannot be a lease name: '/' at position 1 is not allowed; \
///      use 1 to 128 characters of A-Z a-z 0-9 . _ : - (and not \".\" or \"..\")"
/// );
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameError {
    kind: NameKind,
    given: String,
    length: usize,
    fault: Fault,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Fault {
    Empty,
    Dots,
    TooLong,
    LongKey,
    Character { at: usize, found: char },
}

impl NameError {
    pub(crate) fn long_key(family: &str, length: usize) -> Self {
        Self { kind: NameKind::Family, given: family.into(), length, fault: Fault::LongKey }
    }
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.fault == Fault::LongKey {
            let family = &self.given;
            let length = self.length;
            let max = LeaseName::MAX_KEY;
            return write!(
                f,
                "the key of a lock in the family {family:?} has {length} bytes; use at most {max}"
            );
        }
        let what = self.kind.words();
        let longest = self.kind.longest();
        write!(f, "{:?} cannot be a {what}: ", self.given)?;
        match self.fault {
            Fault::Empty => write!(f, "it is empty")?,
            Fault::Dots => write!(f, "it means a directory in a path")?,
            Fault::TooLong | Fault::LongKey => write!(f, "it has {} characters", self.length)?,
            Fault::Character { at, found } => write!(f, "{found:?} at position {at} is not allowed")?,
        }
        let more = if self.kind == NameKind::Node { " @" } else { "" };
        write!(f, "; use 1 to {longest} characters of A-Z a-z 0-9 . _ : -{more} (and not \".\" or \"..\")")
    }
}

impl core::error::Error for NameError {}

macro_rules! text_type {
    ($($type:ident),*) => {$(
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }
        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&*self.0, f)
            }
        }
        impl FromStr for $type {
            type Err = NameError;
            fn from_str(text: &str) -> Result<Self, NameError> {
                Self::new(text)
            }
        }
        impl Borrow<str> for $type {
            fn borrow(&self) -> &str {
                &self.0
            }
        }
    )*};
}
text_type!(LeaseName, Namespace, NodeLabel);

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    // Guarantee: A lease name means the same on every store. Bad names fail before anything starts.
    #[test]
    fn names_are_limited_in_length_and_characters() {
        for good in ["a", "a.b", "a:b", "-", "_", "...", "A", "9", &"x".repeat(128)] {
            assert!(LeaseName::new(good).is_ok(), "{good}");
        }
        for bad in ["", ".", "..", "a/b", "é", "a\0", "a\n", " a", "a ", "a@b", &"x".repeat(129)] {
            let error = LeaseName::new(bad).unwrap_err().to_string();
            assert!(error.contains("use 1 to 128 characters"), "{error}");
            assert!(
                !error.contains('\n') && !error.contains('\0'),
                "control characters are escaped: {error:?}"
            );
        }
    }

    // Guarantee: Two names are one lease only if their bytes are equal.
    #[test]
    fn names_differ_by_case() {
        assert_ne!(LeaseName::new("Report").unwrap(), LeaseName::new("report").unwrap());
    }

    #[test]
    fn a_label_is_always_made() {
        assert_eq!(NodeLabel::sanitized("").as_str(), "node");
        assert_eq!(NodeLabel::sanitized("ä'; drop").as_str(), "----drop");
        assert_eq!(NodeLabel::sanitized(&"x".repeat(300)).as_str().len(), MAX_NAME);
        assert!(NodeLabel::new("web-2@rack.1").is_ok());
    }
}

//! Records: small versioned texts beside a lease (C19).
//!
//! A store only compares and sets a version. [`RecordWrite::new`] checks the writer's token against the
//! record that it replaces, and the version makes that check atomic with the write. So a store needs nothing
//! but conditional writes.

use alloc::{format, string::String};
use core::fmt;

use crate::{FencingToken, InspectQuery, LeaseName};

/// What a record is about. A lease has at most one record of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordKind(&'static str);

impl RecordKind {
    /// The pause of a schedule: the only kind on which Simba makes [claims
    /// depend](crate::ClaimRequest::pause).
    pub const PAUSE: Self = Self::new("pause");

    /// Creates a kind.
    ///
    /// # Panics
    /// Unless `word` has 1 to 16 letters of `a-z`.
    #[must_use]
    pub const fn new(word: &'static str) -> Self {
        let mut rest = word.as_bytes();
        while let [b'a'..=b'z', others @ ..] = rest {
            rest = others;
        }
        assert!(rest.is_empty() && matches!(word.len(), 1..=16), "a record kind has 1 to 16 letters of a-z");
        Self(word)
    }

    /// The kind as text.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.0
    }
}

impl fmt::Display for RecordKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// The version of a record. The store chooses it, and it rises with each write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordVersion(pub u64);

impl RecordVersion {
    /// The version of a record that was never written.
    pub const NONE: Self = Self(0);

    /// The version of a record that may be missing.
    #[must_use]
    pub fn of(record: Option<&Record>) -> Self {
        record.map_or(Self::NONE, |record| record.version)
    }
}

/// A record. It is never deleted: to clear it, write an empty text.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Record {
    /// The lease. It need not exist.
    pub name: LeaseName,
    /// The version.
    pub version: RecordVersion,
    /// The highest token under which it was written; `None` if only operators have written it.
    pub token: Option<FencingToken>,
    /// The content.
    pub text: String,
}

impl Record {
    /// The longest text, in bytes.
    pub const MAX_SIZE: usize = 16 * 1024;

    /// Creates a record from its parts.
    #[must_use]
    pub const fn new(
        name: LeaseName,
        version: RecordVersion,
        token: Option<FencingToken>,
        text: String,
    ) -> Self {
        Self { name, version, token, text }
    }

    /// Creates a record from a [packed](RecordWrite::packed) value. Returns `None` if the value has another
    /// format.
    #[must_use]
    pub fn unpack(name: LeaseName, version: RecordVersion, packed: &str) -> Option<Self> {
        let (token, text) = packed.split_once(' ')?;
        let token = if token == "0" { None } else { Some(token.parse().ok()?) };
        Some(Self::new(name, version, token, text.into()))
    }

    /// Like [`unpack`](Self::unpack), but takes a value in another format as the text of an operator. So a
    /// manual edit fails no page of records, and the next write can replace it.
    ///
    /// ```
    /// use simba_backend::{LeaseName, Record, RecordVersion};
    ///
    /// let name = LeaseName::new("import")?;
    /// let text = |packed| Record::from_packed(name.clone(), RecordVersion(1), packed).text;
    /// assert_eq!([text("7 4711"), text("4711"), text("")], ["4711", "4711", ""]);
    /// # Ok::<(), simba_backend::NameError>(())
    /// ```
    #[must_use]
    pub fn from_packed(name: LeaseName, version: RecordVersion, packed: &str) -> Self {
        Self::unpack(name.clone(), version, packed)
            .unwrap_or_else(|| Self::new(name, version, None, packed.into()))
    }
}

/// Records in the order of their names.
pub type RecordPage = alloc::vec::Vec<Record>;

/// Which records to read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordQuery {
    /// Their kind.
    pub kind: RecordKind,
    /// Their names.
    pub names: InspectQuery,
    only: Option<LeaseName>,
}

impl RecordQuery {
    /// A page of records.
    #[must_use]
    pub const fn page(kind: RecordKind, names: InspectQuery) -> Self {
        Self { kind, names, only: None }
    }

    /// The page that begins with this record, if it exists. Otherwise the reply may contain a longer name.
    #[must_use]
    pub fn one(kind: RecordKind, name: &LeaseName) -> Self {
        let names = InspectQuery { prefix: name.as_str().into(), after: None, limit: 1 };
        Self { kind, names, only: Some(name.clone()) }
    }

    /// The only record that the caller needs. A store for which a listing is expensive may read just that
    /// one.
    #[must_use]
    pub const fn only(&self) -> Option<&LeaseName> {
        self.only.as_ref()
    }
}

/// The replacement of one version of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordWrite {
    /// The record's kind.
    pub kind: RecordKind,
    /// The record's lease.
    pub name: LeaseName,
    /// The version that the record must have.
    pub replaces: RecordVersion,
    /// The token to store.
    pub token: Option<FencingToken>,
    /// The text to store.
    pub text: String,
}

impl RecordWrite {
    /// Prepares a write that replaces the record `replaced`, or creates one. `writer` is the token of the
    /// writer's term, or `None` for an operator.
    ///
    /// ```
    /// use simba_backend::{FencingToken, LeaseName};
    /// use simba_backend::{Record, RecordError, RecordKind, RecordVersion, RecordWrite};
    ///
    /// let (kind, name) = (RecordKind::new("offset"), LeaseName::new("import")?);
    /// let (earlier, later) = (FencingToken::FIRST, FencingToken::new(2).ok_or("no token")?);
    /// let found = Record::new(name.clone(), RecordVersion(7), Some(later), "4711".into());
    /// let write = |writer| RecordWrite::new(kind, name.clone(), Some(&found), writer, "0".into());
    /// assert_eq!(write(Some(earlier)), Err(RecordError::Stale(later)));
    /// assert_eq!(write(None)?.token, Some(later), "an operator's write keeps the token");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// A later term has written the record, or the text cannot be stored.
    pub fn new(
        kind: RecordKind,
        name: LeaseName,
        replaced: Option<&Record>,
        writer: Option<FencingToken>,
        text: String,
    ) -> Result<Self, RecordError> {
        let highest = replaced.and_then(|record| record.token);

        match (writer, highest) {
            (Some(writer), Some(highest)) if writer < highest => Err(RecordError::Stale(highest)),
            _ if text.len() > Record::MAX_SIZE => Err(RecordError::TooLarge(text.len())),
            _ if text.contains('\0') => Err(RecordError::Nul),
            _ => Ok(Self {
                kind,
                name,
                replaces: RecordVersion::of(replaced),
                token: writer.or(highest),
                text,
            }),
        }
    }

    /// The token and the text as one value.
    #[must_use]
    pub fn packed(&self) -> String {
        format!("{} {}", self.token.map_or(0, FencingToken::get), self.text)
    }

    /// The record after this write.
    #[must_use]
    pub fn written(self, version: RecordVersion) -> Record {
        Record::new(self.name, version, self.token, self.text)
    }
}

/// Why a text may not be written to a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecordError {
    /// The later term with this token has written the record.
    Stale(FencingToken),
    /// The text has this many bytes, more than [`Record::MAX_SIZE`].
    TooLarge(usize),
    /// The text contains a NUL character, which PostgreSQL cannot store.
    Nul,
}

impl fmt::Display for RecordError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("cannot write the record: ")?;
        match self {
            Self::Stale(token) => write!(f, "a later term, with token {token}, has written it"),
            Self::TooLarge(size) => write!(f, "its text has {size} bytes; use at most {}", Record::MAX_SIZE),
            Self::Nul => f.write_str("its text contains a NUL character; remove or escape it"),
        }
    }
}

impl core::error::Error for RecordError {}

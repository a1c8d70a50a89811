//! The values of the keys, parsed into the contract's types.

use std::{sync::Arc, time::Duration};

use simba_backend::{FencingToken, Grant, LeaseName, NodeLabel, Owner};

use simba_connect::Era;

use crate::rpc::KeyValue;

/// A parsed value, or the reason why it is invalid.
pub(crate) type Parsed<T> = Result<T, &'static str>;

/// The layout that this library reads and writes.
const FORMAT: &str = "1";

/// The value of `s/SESSION` and `g/SESSION`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionRecord {
    /// The lease duration that each keep-alive promises.
    pub(crate) granted: Duration,
    pub(crate) owner: Arc<Owner>,
}

impl SessionRecord {
    /// One line each. The version comes last, because it may hold any text.
    pub(crate) fn write(granted: Duration, owner: &Owner) -> String {
        let Owner { node, host, pid, version } = owner;
        format!("{FORMAT}\n{}\n{pid}\n{node}\n{host}\n{version}", granted.as_millis())
    }

    pub(crate) fn read(kv: &KeyValue) -> Parsed<Self> {
        let text = std::str::from_utf8(&kv.value).map_err(|_| "a session is not valid UTF-8")?;
        let parts: Vec<&str> = text.splitn(6, '\n').collect();
        let [format, millis, pid, node, host, version] = parts.as_slice() else {
            return Err("a session has an unexpected number of fields");
        };
        if *format != FORMAT {
            return Err("a session has an unknown format");
        }
        let millis = millis.parse().map_err(|_| "a lease duration is not a number")?;
        let owner = Owner {
            node: NodeLabel::sanitized(node),
            host: NodeLabel::sanitized(host),
            pid: pid.parse().map_err(|_| "a process id is not a number")?,
            version: (*version).to_owned(),
        };
        Ok(Self { granted: Duration::from_millis(millis), owner: Arc::new(owner) })
    }
}

/// The lease name after a key's prefix.
pub(crate) fn name(kv: &KeyValue, prefix: &str) -> Parsed<LeaseName> {
    let rest = kv.key.strip_prefix(prefix.as_bytes()).ok_or("a key has an unexpected prefix")?;
    let text = std::str::from_utf8(rest).map_err(|_| "a name is not valid UTF-8")?;
    LeaseName::stored(text).map_err(|_| "a lease name is invalid")
}

pub(crate) fn token(era: Era, revision: i64) -> Parsed<FencingToken> {
    era.token(revision).ok_or("a revision is not a valid token")
}

/// The value of `h/NAME` and `o/SESSION/NAME`: nothing in the first era, and its number in a later one.
pub(crate) fn write_era(era: Era) -> String {
    if era == Era::default() { String::new() } else { era.number().to_string() }
}

/// The era in the value of `h/NAME` or `o/SESSION/NAME`.
pub(crate) fn read_era(kv: &KeyValue) -> Parsed<Era> {
    if kv.value.is_empty() {
        return Ok(Era::default());
    }
    let number = std::str::from_utf8(&kv.value).ok().and_then(|text| text.parse().ok());
    number.map(Era::new).ok_or("an era is not a number")
}

/// The value of `l/NAME`: the last term of the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastTerm {
    pub(crate) token: FencingToken,
    /// The revision that wrote this value.
    pub(crate) written: i64,
    /// The session that has not released it.
    pub(crate) owner: Option<i64>,
    /// When that session won it, by its own wall clock; 0 without an owner.
    pub(crate) since: u64,
}

impl LastTerm {
    /// The first character of the value until the release. It sorts after every token.
    pub(crate) const OWNED: &str = "s";

    /// The lower bound of released tokens in the first era. In a later era the value begins with a zero and
    /// sorts below this, so that an acquire reads it first. No term has token 1.
    pub(crate) const FIRST_ERA: &str = "1";

    /// The milliseconds that each era adds to the stored time. Versions without eras read the sum as a time
    /// in the far future.
    const ERA: u64 = 100_000_000_000_000;

    /// The value from an acquire to the release. etcd keeps no time of a key: `millis` is the owner's wall
    /// clock.
    pub(crate) fn owned_by(session: i64, era: Era, millis: u64) -> String {
        let millis = millis % Self::ERA + era.number() as u64 * Self::ERA;
        format!("{}{session:016x} {millis}", Self::OWNED)
    }

    /// The value after a release.
    pub(crate) fn released(token: FencingToken) -> String {
        let zero = if Era::of(token) == Era::default() { "" } else { "0" };
        format!("{zero}{token}")
    }

    pub(crate) fn read(kv: &KeyValue) -> Parsed<Self> {
        let text = std::str::from_utf8(&kv.value).map_err(|_| "a token is not valid UTF-8")?;
        let Some(owned) = text.strip_prefix(Self::OWNED) else {
            return Ok(Self {
                token: text.parse().map_err(|_| "a token is invalid")?,
                written: kv.mod_revision,
                owner: None,
                since: 0,
            });
        };
        let (session, since) = owned.split_once(' ').ok_or("an owner has an unexpected number of fields")?;
        let since: u64 = since.parse().map_err(|_| "a time is not a number")?;
        let era = Era::new(usize::try_from(since / Self::ERA).unwrap_or(usize::MAX));
        Ok(Self {
            token: token(era, kv.mod_revision)?,
            written: kv.mod_revision,
            owner: Some(i64::from_str_radix(session, 16).map_err(|_| "an owner is not a valid session id")?),
            since: since % Self::ERA,
        })
    }
}

/// The leases of a session, from its `o/SESSION/NAME`. The next term overwrites a key that a lost lease has
/// left: so the revision of the last write counts.
pub(crate) fn grants(owned: &[KeyValue], prefix: &str) -> Parsed<Vec<Grant>> {
    let grant = |kv| Ok(Grant { name: name(kv, prefix)?, token: token(read_era(kv)?, kv.mod_revision)? });
    owned.iter().map(grant).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(value: &str) -> KeyValue {
        KeyValue { value: value.into(), ..KeyValue::default() }
    }

    #[test]
    fn a_session_comes_back_as_it_was_written() {
        let owner = Owner {
            node: NodeLabel::sanitized("web-2"),
            host: NodeLabel::sanitized("rack7"),
            pid: 7,
            version: "0.0.0\n'\"{x}\n".into(),
        };
        let granted = Duration::from_millis(9_500);
        let read = SessionRecord::read(&kv(&SessionRecord::write(granted, &owner))).unwrap();
        assert_eq!(read, SessionRecord { granted, owner: Arc::new(owner) });
        for strange in ["", "1", "2\n1\n1\na\nb\nc", "1\nx\n1\na\nb\nc", "1\n1\nx\na\nb\nc"] {
            assert!(SessionRecord::read(&kv(strange)).is_err(), "{strange:?}");
        }
    }

    #[test]
    fn the_last_term_comes_back_as_it_was_written() {
        let token = FencingToken::new(7).unwrap();
        let read = |value: String| LastTerm::read(&KeyValue { mod_revision: 7, ..kv(&value) });
        let owned = LastTerm { token, written: 7, owner: Some(0xab), since: 5 };
        assert_eq!(read(LastTerm::owned_by(0xab, Era::default(), 5)), Ok(owned));
        let later = Era::new(3);
        let raised = LastTerm { token: later.token(7).unwrap(), ..owned };
        assert_eq!(read(LastTerm::owned_by(0xab, later, 5)), Ok(raised));
        let highest = FencingToken::new(u64::MAX >> 1).unwrap();
        for (token, is_first) in [(token, true), (raised.token, false), (highest, false)] {
            let value = LastTerm::released(token);
            assert!(value.as_str() < LastTerm::OWNED);
            assert_eq!(value.as_str() > LastTerm::FIRST_ERA, is_first);
            assert_eq!(read(value), Ok(LastTerm { token, written: 7, owner: None, since: 0 }));
        }
        for strange in ["", "x", "s", "sx 1", "s1", "s1 x", "0"] {
            assert!(read(strange.to_owned()).is_err(), "{strange:?}");
        }
    }
}

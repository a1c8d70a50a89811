//! The reserved names of keyed locks (C18).
//!
//! `~FAMILY=KEY` is a lock, and `~FAMILY` is the record of its family. [`LeaseName::new`] accepts neither, so
//! users cannot name them. Both sort after all other names, and are no longer than
//! those.

use core::str;

use crate::name::{LeaseName, MAX_NAME, NameError, NameKind, check};

const HEX: &[u8; 16] = b"0123456789ABCDEF";

/// Whether a byte of a key appears unescaped in the name.
const fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b':' | b'-' | b'@' | b'+')
}

fn hex(byte: u8) -> [u8; 2] {
    [HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]
}

impl LeaseName {
    /// The prefix of the names of keyed locks and of their families.
    pub const KEYED: &str = "~";
    /// The longest name of a family, in characters.
    pub const MAX_FAMILY: usize = 60;
    /// The longest key, in bytes.
    pub const MAX_KEY: usize = 4_096;

    /// The name of a keyed lock. Bytes other than `A-Z a-z 0-9 . _ : - @ +` are percent-encoded. If the name
    /// would be too long, `#` and the key's `sha256` replace the key.
    ///
    /// ```
    /// use simba_backend::LeaseName;
    ///
    /// let name = LeaseName::keyed("account", b"ada@example.com/1", |_| unreachable!())?;
    /// assert_eq!(name.as_str(), "~account=ada@example.com%2F1");
    /// assert_eq!(name.family(), Some("account"));
    /// assert!(LeaseName::new(name.as_str()).is_err());
    /// # Ok::<(), simba_backend::NameError>(())
    /// ```
    ///
    /// # Errors
    /// [`NameError`] if the family is invalid, or the key is longer than [`MAX_KEY`](Self::MAX_KEY).
    pub fn keyed(
        family: &str,
        key: &[u8],
        sha256: impl FnOnce(&[u8]) -> [u8; 32],
    ) -> Result<Self, NameError> {
        check(family, NameKind::Family)?;
        if key.len() > Self::MAX_KEY {
            return Err(NameError::long_key(family, key.len()));
        }

        // On the stack, so that a lock allocates only its name.
        let mut name = [0; MAX_NAME];
        let mut length = 0;
        let mut push = |bytes: &[u8]| {
            name[length..][..bytes.len()].copy_from_slice(bytes);
            length += bytes.len();
        };

        for part in [Self::KEYED, family, "="] {
            push(part.as_bytes());
        }

        let escaped: usize = key.iter().map(|&byte| if is_plain(byte) { 1 } else { 3 }).sum();
        if family.len() + 2 + escaped > MAX_NAME {
            push(b"#");
            sha256(key).into_iter().for_each(|byte| push(&hex(byte)));
        } else {
            for &byte in key {
                let [high, low] = hex(byte);
                if is_plain(byte) { push(&[byte]) } else { push(&[b'%', high, low]) }
            }
        }

        Self::stored(str::from_utf8(&name[..length]).unwrap_or_default())
    }

    /// The name of a family's record.
    ///
    /// # Errors
    /// [`NameError`] unless the family is a lease name of at most [`MAX_FAMILY`](Self::MAX_FAMILY)
    /// characters.
    pub fn of_family(family: &str) -> Result<Self, NameError> {
        check(family, NameKind::Family).map(|()| Self([Self::KEYED, family].concat().into()))
    }

    /// Parses a name that a store has returned. Unlike [`new`](Self::new) it accepts those of keyed locks and
    /// families.
    ///
    /// # Errors
    /// As for [`new`](Self::new).
    pub fn stored(text: &str) -> Result<Self, NameError> {
        let is_keyed = text.strip_prefix(Self::KEYED).is_some_and(|rest| {
            let (family, key) = rest.split_once('=').unwrap_or((rest, ""));
            let is_key = key.bytes().all(|byte| is_plain(byte) || matches!(byte, b'%' | b'#'));
            is_key && text.len() <= MAX_NAME && check(family, NameKind::Family).is_ok()
        });
        if is_keyed { Ok(Self(text.into())) } else { Self::new(text) }
    }

    /// Whether this is a keyed lock, or the record of a family.
    #[must_use]
    pub fn is_keyed(&self) -> bool {
        self.0.starts_with(Self::KEYED)
    }

    /// The family of a keyed lock, or of a family's record.
    #[must_use]
    pub fn family(&self) -> Option<&str> {
        self.0.strip_prefix(Self::KEYED)?.split('=').next()
    }

    /// The name of the record of this name's [`family`](Self::family).
    #[must_use]
    pub fn family_record(&self) -> Option<Self> {
        self.family().map(|family| Self(self.0[..=family.len()].into()))
    }

    /// The key of a keyed lock, [encoded](Self::keyed) as in the name.
    #[must_use]
    pub fn key(&self) -> Option<&str> {
        Some(self.0.split_once('=')?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::{collections::BTreeSet, string::ToString};

    fn name(family: &str, key: &[u8]) -> LeaseName {
        LeaseName::keyed(family, key, |_| [0xab; 32]).unwrap()
    }

    // Guarantee: Different keys never share a lock, and the tokens of a key rise.
    #[test]
    fn different_keys_have_different_names() {
        let bytes = (0..=u8::MAX).map(|byte| name("a", &[byte]));
        let similar = ["", "%41", "%2541", "a=", "=a", "aa"].map(|key| name("a", key.as_bytes()));
        let hashed = name("a", &[0; 100]);
        let forged = name("a", hashed.key().unwrap().as_bytes());
        let all: BTreeSet<_> = bytes.chain(similar).chain([hashed, forged, name("aa", b"")]).collect();
        assert_eq!(all.len(), 256 + 6 + 3);
        for name in all {
            assert_eq!(LeaseName::stored(name.as_str()).as_ref(), Ok(&name));
            assert!(LeaseName::new(name.as_str()).is_err() && name.as_str() > "zzz");
        }
    }

    #[test]
    fn a_key_is_hashed_exactly_if_it_does_not_fit() {
        assert_eq!(name("a", &[b'x'; 125]).key(), Some(&*"x".repeat(125)));
        assert_eq!(name("a", &[b'x'; 126]).key(), Some(&*["#", &"AB".repeat(32)].concat()));
        let longest = name(&"f".repeat(60), &[0; 4_096]);
        assert_eq!(longest.family_record(), LeaseName::of_family(&"f".repeat(60)).ok());
    }

    #[test]
    fn errors_name_the_limits() {
        let error = |family, key| LeaseName::keyed(family, key, |_| [0; 32]).unwrap_err().to_string();
        let long = "f".repeat(61);
        assert!(error(&long, b"").contains("use 1 to 60 characters"));
        assert!(error("a=b", b"").contains("'=' at position 1"));
        assert!(error("a", &[0; 4_097]).contains("4097 bytes; use at most 4096"));
        for bad in ["~", "~=a", "~a=b=c", "~a=b/c", "~a='", "~a= "] {
            assert!(LeaseName::stored(bad).is_err(), "{bad}");
        }
    }
}

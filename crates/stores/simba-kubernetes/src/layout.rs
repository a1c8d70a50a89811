//! How an object is stored in a Lease.
//!
//! A Lease's name allows few characters, so it is a readable stem and a hash. Annotations hold the exact key
//! and the body. The `spec` has only the holder, for `kubectl get leases`.
//!
//! A selector cannot match a prefix, so labels hold a hash of each prefix that ends with a separator, one
//! digit in each label. A selector excludes all other digits. Unlike a test for equality, that also matches
//! the Leases without these labels, which versions before 0.1.2 have stored.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use simba_backend::Namespace;
use simba_observed::{Content, Object, Revision};

const SPACE: &str = "simba/namespace";
const DIRECTORY: &str = "simba/directory";
const ID: &str = "simba/id";
const KEY: &str = "simba/key";
const BODY: &str = "simba/body";

const PREFIX: &str = "simba/p";

/// The values of the labels for prefixes. The last one says that the name has no more separators.
const DIGITS: &[u8; 33] = b"0123456789abcdefghijklmnopqrstuvx";
const DEEPEST: usize = 8;

const MAX_STEM: usize = 40;

#[derive(Debug)]
pub(crate) struct Layout {
    /// A hash of Simba's namespace.
    space: String,
}

/// 80 bits. A collision would be noticed, because each read compares the key.
fn hash(text: &str) -> String {
    let bits: u128 = Sha256::digest(text)[..10].iter().fold(0, |bits, byte| bits << 8 | u128::from(*byte));
    format!("{bits:020x}")
}

/// Two digits for each prefix of `name` that ends with a separator. One of 1,024 other prefixes has the same.
fn digits(name: &str) -> impl Iterator<Item = u8> {
    let hashes =
        name.match_indices(['.', ':', '=']).take(DEEPEST).map(|(at, _)| Sha256::digest(&name[..=at]));
    hashes.flat_map(|hash| [hash[0], hash[1]]).map(|byte| DIGITS[usize::from(byte % 32)])
}

impl Layout {
    pub(crate) fn new(namespace: Option<&Namespace>) -> Self {
        Self { space: namespace.map_or_else(|| "none".to_owned(), |namespace| hash(namespace.as_str())) }
    }

    fn id(&self, key: &str) -> String {
        hash(&format!("{}/{key}", self.space))
    }

    pub(crate) fn name(&self, key: &str) -> String {
        let plain = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
        let stem: String = key.trim_prefix("lease/").chars().take(MAX_STEM).map(plain).collect();
        format!("simba-{stem}-{}", self.id(key))
    }

    pub(crate) fn select_keys(&self, keys: &[String]) -> String {
        let ids: Vec<String> = keys.iter().map(|key| self.id(key)).collect();
        selector(&format!("{ID} in ({})", ids.join(",")))
    }

    /// Selects at least the objects whose names begin with `prefix`.
    pub(crate) fn select_directories(&self, directories: &[&str], prefix: &str) -> String {
        let mut terms = vec![format!("{SPACE}={},{DIRECTORY} in ({})", self.space, directories.join(","))];
        for (place, digit) in digits(prefix).enumerate() {
            let others: Vec<String> = DIGITS
                .iter()
                .filter(|other| **other != digit)
                .map(|other| char::from(*other).into())
                .collect();
            terms.push(format!("{PREFIX}{place} notin ({})", others.join(",")));
        }
        selector(&terms.join(","))
    }

    pub(crate) fn lease(&self, key: &str, content: &Content, replaces: Option<&Revision>) -> Value {
        let mut metadata: Value = replaces.map_or_else(|| json!({}), preconditions);
        metadata["name"] = self.name(key).into();
        metadata["labels"] = json!({ SPACE: self.space, DIRECTORY: key.split('/').next(), ID: self.id(key) });
        let name: &str = key.split_once('/').unwrap_or_default().1;
        for (place, digit) in digits(name).chain([DIGITS[32]]).enumerate() {
            metadata["labels"][format!("{PREFIX}{place}")] = json!(char::from(digit));
        }
        metadata["annotations"] = json!({ KEY: key, BODY: content.body });
        json!({ "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": { "holderIdentity": content.holder } })
    }

    /// The key and the object; `None` if Simba has not written this Lease under this name. `now` is the
    /// server's time.
    pub(crate) fn object<'a>(&self, lease: &'a Value, now: Option<Timestamp>) -> Option<(&'a str, Object)> {
        let metadata: &Value = &lease["metadata"];
        let key: &str =
            metadata["annotations"][KEY].as_str().filter(|key| metadata["name"] == self.name(key))?;
        let mut object = Object::new(metadata["annotations"][BODY].as_str()?, revision(lease)?);
        let writes = metadata["managedFields"].as_array().into_iter().flatten();
        let written = writes.filter_map(|write| write["time"].as_str()?.parse::<Timestamp>().ok()).max();
        // Both times are rounded down to seconds.
        let seconds = now
            .zip(written)
            .and_then(|(now, written)| u64::try_from(now.as_second() - written.as_second() + 1).ok());
        object.age = seconds.map(Duration::from_secs);
        Some((key, object))
    }
}

fn selector(labels: &str) -> String {
    form_urlencoded::Serializer::new(String::new()).append_pair("labelSelector", labels).finish()
}

/// The revision includes the UID. Otherwise a write would recreate a deleted Lease.
pub(crate) fn revision(lease: &Value) -> Option<Revision> {
    let uid = lease["metadata"]["uid"].as_str()?;
    let version = lease["metadata"]["resourceVersion"].as_str()?;
    let mut revision = Revision::new(format!("{uid} {version}"));
    // Half of the tokens' range is left for raising them.
    revision.number = version.parse().ok().filter(|number| *number < 1 << 62);
    revision.object_id = Some(uid.to_owned());
    Some(revision)
}

pub(crate) fn preconditions(revision: &Revision) -> Value {
    let (uid, version) = revision.tag.split_once(' ').unwrap_or_default();
    json!({ "uid": uid, "resourceVersion": version })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes of all versions must agree on it.
    #[test]
    fn the_name_of_a_lease_never_changes() {
        assert_eq!(Layout::new(None).name("lease/Billing_EU"), "simba-billing-eu-c1c5cc5fe43907a45834");
        assert_eq!(digits("billing.m:4").collect::<Vec<u8>>(), b"c0ef");
    }
}

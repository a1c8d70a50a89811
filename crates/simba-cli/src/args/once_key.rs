//! The key of `--once`.

use std::str::FromStr;

use sha2::{Digest, Sha256};
use simba::{LeaseName, NameError};

/// What shells, Kubernetes, systemd and templates leave behind when they do not expand a variable.
const UNEXPANDED: [char; 6] = ['$', '(', ')', '{', '}', '%'];

/// Tags that move, and what programs print for a missing value.
const UNCHANGING: &[&str] = &[
    "latest",
    "stable",
    "edge",
    "nightly",
    "main",
    "master",
    "develop",
    "head",
    "",
    "null",
    "none",
    "undefined",
];

/// What Git puts before the name of a branch or a tag.
const GIT_PREFIXES: [&str; 5] = ["refs/", "heads/", "tags/", "remotes/", "origin/"];

/// How many characters of the key its record quotes.
const QUOTED: usize = 512;

/// The name of a release. A key that stays the same by mistake would skip every later release.
#[derive(Clone, Debug)]
pub(crate) struct OnceKey(String);

impl FromStr for OnceKey {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("the key is empty; check that its environment variable is set".to_owned());
        }
        if let Some(found) = text.chars().find(|found| UNEXPANDED.contains(found)) {
            return Err(format!(
                "the key contains {found:?}, like a variable that was not expanded; pass the release's name, such as v1.2.3"
            ));
        }
        if text.contains(char::is_whitespace) {
            return Err("the key contains whitespace; pass the release's name, such as v1.2.3".to_owned());
        }

        // An image is judged by its last part: the digest if it has one, or else the tag.
        let last = text.rsplit([':', '@']).next().unwrap_or_default();
        let name = GIT_PREFIXES.iter().fold(last, |rest, prefix| rest.trim_prefix(prefix));
        let name = name.to_ascii_lowercase();

        // Maven gives every build of an unreleased version the same name.
        if UNCHANGING.contains(&name.as_str()) || name.ends_with("-snapshot") {
            return Err("the key looks as if it never changes, so later releases would be skipped; pass a version such as \
                        v1.2.3, a commit, or an image with its digest"
                .to_owned());
        }
        Ok(Self(text.to_owned()))
    }
}

impl OnceKey {
    /// Neither part contains a space, so different pairs hash different texts.
    pub(crate) fn record_name(&self, lease: &LeaseName) -> Result<LeaseName, NameError> {
        let digest = Sha256::digest(format!("{lease} {}", self.0));
        let digits: Vec<String> = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        LeaseName::new(&digits.concat())
    }

    /// A key can be longer than a record.
    pub(crate) fn abridged(&self) -> String {
        self.0.chars().take(QUOTED).collect()
    }
}

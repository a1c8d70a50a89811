//! A letter for each node, the same in all parts of a view.

use std::collections::BTreeSet;

/// The nodes of a view, sorted by their labels. Each has a letter.
#[derive(Clone, Debug, Default)]
pub struct Letters(Vec<String>);

impl Letters {
    pub(super) fn new<'a>(labels: impl Iterator<Item = &'a str>) -> Self {
        Self(labels.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect())
    }

    /// The index of a node, for example to choose its colour.
    #[must_use]
    pub fn place(&self, label: &str) -> usize {
        self.0.binary_search_by(|known| known.as_str().cmp(label)).unwrap_or(self.0.len())
    }

    /// The letter of a node: A to Z, then AA and so on.
    #[must_use]
    pub fn of(&self, label: &str) -> String {
        letters(self.place(label))
    }
}

fn letters(at: usize) -> String {
    let letter = char::from(b'A' + u8::try_from(at % 26).unwrap_or(0));
    if at < 26 { letter.to_string() } else { letters(at / 26 - 1) + &letter.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_has_letters_of_its_own() {
        assert_eq!([0, 25, 26, 51, 52, 702].map(letters), ["A", "Z", "AA", "AZ", "BA", "AAA"]);
    }
}

//! A letter for each node, the same in all parts of a view, and for as long as the views mention that node.

use std::collections::{BTreeMap, BTreeSet};

/// The nodes of a view, and the place of each in the alphabet.
#[derive(Clone, Debug, Default)]
pub struct Letters(BTreeMap<String, usize>);

impl Letters {
    /// Forgets the nodes that are gone, and gives each new one the first free letter.
    pub(crate) fn update<'a>(&mut self, labels: impl Iterator<Item = &'a str>) {
        let mut new: BTreeSet<_> = labels.collect();
        self.0.retain(|label, _| new.remove(label.as_str()));
        let taken: BTreeSet<_> = self.0.values().copied().collect();
        self.0.extend(new.into_iter().map(str::to_owned).zip((0..).filter(|place| !taken.contains(place))));
    }

    /// The index of a node, for example to choose its colour.
    #[must_use]
    pub fn place(&self, label: &str) -> usize {
        self.0.get(label).copied().unwrap_or(self.0.len())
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
    fn a_node_keeps_its_letter_while_others_come_and_go() {
        let mut letters = Letters::default();
        let mut view = |labels: &[&str]| {
            letters.update(labels.iter().copied());
            labels.iter().map(|label| letters.of(label)).collect::<String>()
        };
        assert_eq!(view(&["web-2", "web-3"]), "AB");
        assert_eq!(view(&["web-1", "web-2", "web-3"]), "CAB");
        assert_eq!(view(&["web-0", "web-1", "web-3"]), "ACB");
    }

    #[test]
    fn each_node_has_letters_of_its_own() {
        assert_eq!([0, 25, 26, 51, 52, 702].map(letters), ["A", "Z", "AA", "AZ", "BA", "AAA"]);
    }
}

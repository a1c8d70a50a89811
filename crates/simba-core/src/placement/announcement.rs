//! The preferences that a node announces to the others, and their stored format.
//!
//! A line is `offer,PRIORITY,BALANCE,READY` or `move,SESSION`, followed by the names that it applies to.
//! Readers ignore other lines, and further values after those.
//!
//! The offer for a job begins with `job` instead. Version 0.2.0 ignores it, and later versions compare it
//! only with its like, so no job moves between the two.

use alloc::{
    collections::BTreeMap,
    format,
    string::{String, ToString},
    vec::Vec,
};

use simba_backend::{LeaseName, Record, SessionId};

/// This many of the longest names fit into a record.
const NAMES_PER_LINE: usize = 100;

/// A node's offer to lead one election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Offer {
    /// The node's priority.
    pub priority: Option<u32>,
    /// Whether it takes a share among the nodes of the same priority.
    pub balance: bool,
    /// Whether a leader may hand over to it.
    pub is_ready: bool,
    /// Whether its election has a gate, as that of a job has after version 0.2.0.
    pub is_job: bool,
}

/// The offers and moves of one node, or a part of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Announcement {
    /// The leases for which it has a preference.
    pub offers: BTreeMap<Offer, Vec<LeaseName>>,
    /// The leases that it is handing over, by the session of their successor.
    pub moves: BTreeMap<SessionId, Vec<LeaseName>>,
}

impl Announcement {
    /// Returns the texts to publish. Each fits into a record, and can be read without the others.
    #[must_use]
    pub fn pages(&self) -> Vec<String> {
        let offers = self.offers.iter().map(|(Offer { priority, balance, is_ready, is_job }, names)| {
            let kind = if *is_job { "job" } else { "offer" };
            let priority = priority.as_ref().map_or_default(ToString::to_string);
            (format!("{kind},{priority},{balance},{is_ready}"), names)
        });
        let moves = self.moves.iter().map(|(successor, names)| (format!("move,{successor}"), names));

        let mut pages: Vec<String> = Vec::new();
        for (head, names) in offers.chain(moves) {
            for names in names.chunks(NAMES_PER_LINE) {
                let line = format!("{head} {}\n", names.join(" "));
                match pages.last_mut() {
                    Some(page) if page.len() + line.len() <= Record::MAX_SIZE => page.push_str(&line),
                    _ => pages.push(line),
                }
            }
        }
        pages
    }

    /// Reads one page.
    #[must_use]
    pub fn parse(page: &str) -> Self {
        let mut announcement = Self::default();
        for (head, names) in page.lines().filter_map(|line| line.split_once(' ')) {
            if let Some(list) = announcement.list_for(head) {
                list.extend(names.split(' ').filter_map(|name| LeaseName::stored(name).ok()));
            }
        }
        announcement
    }

    fn list_for(&mut self, head: &str) -> Option<&mut Vec<LeaseName>> {
        match head.split(',').collect::<Vec<_>>()[..] {
            [kind @ ("offer" | "job"), priority, balance, is_ready, ..] => {
                let offer = Offer {
                    priority: priority.parse().ok(),
                    balance: balance.parse().ok()?,
                    is_ready: is_ready.parse().ok()?,
                    is_job: kind == "job",
                };
                Some(self.offers.entry(offer).or_default())
            }
            ["move", successor, ..] => Some(self.moves.entry(successor.parse().ok()?).or_default()),
            _ => None,
        }
    }
}

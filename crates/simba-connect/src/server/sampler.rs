//! Chooses the leases that a keep-alive checks for manual deletions, so that its cost does not grow with
//! their number.

use std::{collections::BTreeMap, ops::Bound};

use simba_backend::LeaseName;

/// Goes round the leases of a session.
#[derive(Clone, Debug, Default)]
pub struct Sampler(Option<LeaseName>);

impl Sampler {
    /// How many leases one keep-alive checks.
    pub const SIZE: usize = 8;

    /// The next few in the order of their names, and after the last one the first ones again.
    pub fn sample<T: Copy>(&mut self, leases: &BTreeMap<LeaseName, T>) -> Vec<(LeaseName, T)> {
        let rest = leases.range((self.0.take().map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        let round = rest.chain(leases).take(Self::SIZE.min(leases.len()));
        let sample: Vec<_> = round.map(|(name, lease)| (name.clone(), *lease)).collect();
        self.0 = sample.last().map(|(name, _)| name.clone());
        sample
    }
}

//! The kinds of faults, and the seeded order in which they strike.

use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    PauseNode,
    KillNode,
    Delay,
    Drop,
    Reset,
    ProxyPage,
    PauseServer,
    KillServer,
    Failover,
    LoseData,
}

impl Fault {
    /// Those during which nobody can expect to log in.
    pub(crate) const OF_SERVERS: [Self; 4] =
        [Self::PauseServer, Self::KillServer, Self::Failover, Self::LoseData];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::PauseNode => "pause-node",
            Self::KillNode => "kill-node",
            Self::Delay => "delay",
            Self::Drop => "drop",
            Self::Reset => "reset",
            Self::ProxyPage => "proxy-page",
            Self::PauseServer => "pause-server",
            Self::KillServer => "kill-server",
            Self::Failover => "failover",
            Self::LoseData => "lose-data",
        }
    }
}

/// SplitMix64.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) const fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound as u64).expect("it is below a usize")
    }

    /// From a tenth of `longest` to all of it.
    pub(crate) fn up_to(&mut self, longest: Duration) -> Duration {
        longest.mul_f64((10 + self.below(91)) as f64 / 100.0)
    }

    pub(crate) fn shuffled(&mut self, kinds: &[Fault]) -> Vec<Fault> {
        let mut kinds = kinds.to_vec();
        kinds.sort_by_cached_key(|_| self.next());
        kinds
    }
}

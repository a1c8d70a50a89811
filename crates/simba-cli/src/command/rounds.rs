//! Splits the work on many names into rounds, whose calls to the store are concurrent.
//!
//! Some connections run one call at a time, such as those to MySQL or a pooler, and a call's time limit
//! includes its wait. A round therefore grows only while a whole one takes less than half of that limit.

use std::{iter::from_fn, time::Duration};

use simba::clock::{BootClock, Clock};

const MAX_ROUND: usize = 64;

pub(super) fn rounds<T>(mut items: &[T], limit: Duration) -> impl Iterator<Item = &[T]> {
    let (mut size, mut begun) = (1, BootClock.now());
    from_fn(move || {
        let is_fast = BootClock.now().saturating_since(begun) < limit / 2;
        size = if is_fast { MAX_ROUND.min(size * 2) } else { size.div_ceil(2) };
        begun = BootClock.now();
        items.split_off(..size.min(items.len())).filter(|round| !round.is_empty())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_grow_only_within_the_limit() {
        let sizes = |items: usize, limit| Vec::from_iter(rounds(&vec![0; items], limit).map(<[_]>::len));

        assert_eq!(sizes(200, Duration::MAX), [2, 4, 8, 16, 32, 64, 64, 10]);
        assert_eq!(sizes(3, Duration::ZERO), [1, 1, 1]);
    }
}

//! The boot-time clock, which measures deadlines. All processes of a host read the same one.

use simba::clock::{BootClock, Clock};

/// The current instant, in nanoseconds.
pub(crate) fn boot_nanos() -> u64 {
    BootClock.now().as_nanos()
}

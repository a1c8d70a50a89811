//! The clock of leases, which all processes of the host read alike and nobody can set; and the limits of
//! calls.

use std::{fmt, sync::Arc, time::Duration};

use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::platform::boot_nanos;

use super::platform::{boot_id, clock_offset};

/// The prefix of a domain whose boot id does not come from the kernel.
const MOUNTED: &str = "mounted:";

/// A clock in nanoseconds, and the domain in which its readings are comparable: the boot of the host.
///
/// Sessions of another domain are over, because the host has rebooted since. This does not hold if either
/// domain begins with `mounted:`. LXC and systemd-nspawn mount a boot id of their own over the kernel's,
/// although such containers share its clock.
#[derive(Clone)]
pub struct StoreClock {
    read: Arc<dyn Fn() -> u64 + Send + Sync>,
    domain: Arc<str>,
}

impl fmt::Debug for StoreClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoreClock({})", self.domain)
    }
}

impl StoreClock {
    /// A clock that a test controls.
    pub fn new(domain: &str, read: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self { read: Arc::new(read), domain: domain.into() }
    }

    /// Whether this clock proves that the host has rebooted since `domain`.
    pub(crate) fn is_of_a_later_boot(&self, domain: &str) -> bool {
        *self.domain != *domain && !domain.starts_with(MOUNTED) && self.proves_reboots()
    }

    pub(crate) fn proves_reboots(&self) -> bool {
        !self.domain.starts_with(MOUNTED)
    }

    /// The kernel's boot-time clock, without the offset of a time namespace, so that all processes of the
    /// host agree.
    ///
    /// # Errors
    /// The boot's id cannot be read. Without it, the store could not recognize sessions from before a reboot.
    pub fn boot_time() -> Result<Self, Failure> {
        let (id, is_kernels) = boot_id().map_err(|why| {
            Failure::new(
                FailureKind::Unsuitable,
                Effect::None,
                format!("cannot read the boot id of this host {why}"),
            )
        })?;
        let boot = format!("{}{id}", if is_kernels { "" } else { MOUNTED });
        let offset = clock_offset();
        Ok(Self::new(&boot, move || u64::try_from(i128::from(boot_nanos()) - offset).unwrap_or(0)))
    }

    pub(crate) fn now(&self) -> u64 {
        (self.read)()
    }

    pub(crate) fn domain(&self) -> &str {
        &self.domain
    }
}

/// When a call must end, on [`wait_clock`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit(u64);

impl Limit {
    pub(crate) fn after(limit: Duration) -> Self {
        Self(wait_clock().saturating_add(u64::try_from(limit.as_nanos()).unwrap_or(u64::MAX)))
    }

    pub(crate) const fn at(self) -> u64 {
        self.0
    }

    pub(crate) fn is_over(self) -> bool {
        wait_clock() >= self.0
    }

    pub(crate) fn left(self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(wait_clock()))
    }
}

/// The clock for waiting, in nanoseconds. Nothing in the store depends on it.
pub(crate) fn wait_clock() -> u64 {
    boot_nanos()
}

#[cfg(test)]
mod tests {
    use super::*;

    // Guarantee: A step of the wall clock changes nothing.
    #[test]
    fn the_boot_clock_runs() {
        let clock = StoreClock::boot_time().unwrap();
        let first = clock.now();
        assert!(clock.now() >= first && first > 0);
        assert!(clock.domain().len() >= 32);
    }
}

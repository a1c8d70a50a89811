//! The boot of a Mac.

use sysctl::{Ctl, Sysctl};

/// XNU declares it read-only (`bsd/kern/kern_sysctl.c`). `kern.boottime` would not do: it moves when the wall
/// clock is set, and the store would then take running sessions for those of an earlier boot.
const BOOT_ID: &str = "kern.bootsessionuuid";

/// The ID of this boot, and whether it comes from the kernel.
pub(crate) fn boot_id() -> Result<(String, bool), String> {
    let why = match Ctl::new(BOOT_ID).and_then(|id| id.value_string()) {
        Ok(id) if !id.is_empty() => return Ok((id, true)),
        Ok(_) => "it is empty".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!(
        "(sysctl {BOOT_ID}: {why}); if a sandbox hides it, allow it there, or use a server-based store"
    ))
}

/// All processes read the host's clock: see the sources in [`simba_connect::platform`].
pub(crate) const fn clock_offset() -> i128 {
    0
}

//! The boot of a Linux host, as containers see it too.

use std::{
    fs::{self, File},
    io,
};

use rustix::fs::fstatfs;

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
/// The magic number of `proc`, by linux/magic.h.
const PROC: u64 = 0x9fa0;

/// The ID of this boot, and whether it comes from the kernel.
pub(crate) fn boot_id() -> Result<(String, bool), String> {
    let read = File::open(BOOT_ID).and_then(|file| {
        let is_kernels = i128::from(fstatfs(&file)?.f_type) == i128::from(PROC);
        Ok((io::read_to_string(file)?.trim().to_owned(), is_kernels))
    });
    read.map_err(|error| {
        format!("({BOOT_ID}: {error}); leases in an SQLite file need Linux with /proc mounted")
    })
}

/// How far this process's clock is ahead of the host's, in nanoseconds.
pub(crate) fn clock_offset() -> i128 {
    namespace_offset(&fs::read_to_string("/proc/self/timens_offsets").unwrap_or_default())
}

/// The offset of the boot-time clock in nanoseconds, by the text of `/proc/self/timens_offsets`: lines of
/// `clock seconds nanoseconds`. A kernel without time namespaces has no such file.
fn namespace_offset(text: &str) -> i128 {
    text.lines()
        .find_map(|line| {
            let mut words = line.split_whitespace();
            let clock = words.next()?;
            let seconds = words.next()?;
            let nanos = words.next()?;
            let is_boottime = matches!(clock, "boottime" | "7");
            is_boottime
                .then_some(Some((seconds.parse::<i128>().ok()?, nanos.parse::<i128>().ok()?)))
                .flatten()
        })
        .map_or(0, |(seconds, nanos)| seconds * 1_000_000_000 + nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_offset_of_a_time_namespace_is_read() {
        assert_eq!(namespace_offset(""), 0);
        assert_eq!(
            namespace_offset("monotonic           5         0\nboottime           -3        500\n"),
            -2_999_999_500
        );
    }
}

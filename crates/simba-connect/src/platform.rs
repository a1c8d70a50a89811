//! What differs between operating systems, for the client and all stores.

use std::{
    fs::Metadata,
    process::{self, Command},
    sync::OnceLock,
};

/// The environment variable that names the user's home directory.
pub const HOME: &str = if cfg!(windows) { "USERPROFILE" } else { "HOME" };

static FIRST_PROCESS: OnceLock<u32> = OnceLock::new();

/// Lets [`is_forked`] recognize the children of this process. A language binding calls it when it is loaded.
pub fn expect_forks() {
    FIRST_PROCESS.get_or_init(process::id);
}

/// Whether this process was forked, without `exec`, from one that called [`expect_forks`].
#[must_use]
pub fn is_forked() -> bool {
    FIRST_PROCESS.get().is_some_and(|first| *first != process::id())
}

/// Reads the clock of deadlines and of leases in SQLite, in nanoseconds. It never steps back, and on Linux,
/// macOS and Windows it counts the time for which the host sleeps. On Unix, all processes of a host read the
/// same clock.
///
/// ```
/// use simba_connect::platform::boot_nanos;
///
/// let before = boot_nanos();
/// assert!(before > 0 && boot_nanos() >= before);
/// ```
#[inline]
#[must_use]
pub fn boot_nanos() -> u64 {
    let (seconds, nanos) = read_clock();
    // The sum is below 2^64 for 584 years after the boot.
    seconds.wrapping_mul(1_000_000_000).wrapping_add(nanos)
}

#[cfg(all(unix, not(target_vendor = "apple")))]
#[inline]
fn read_clock() -> (u64, u64) {
    use rustix::time::{ClockId, clock_gettime};

    #[cfg(any(target_os = "linux", target_os = "android"))]
    const CLOCK: ClockId = ClockId::Boottime;
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    const CLOCK: ClockId = ClockId::Monotonic;

    let time = clock_gettime(CLOCK);
    (time.tv_sec.unsigned_abs(), time.tv_nsec.unsigned_abs())
}

/// Apple's clock_gettime(3) calls `CLOCK_MONOTONIC_RAW` "unaffected by frequency or time adjustments". Libc
/// (`gen/clock_gettime.c`) reads it from `mach_continuous_time`, which "advances during sleep" (XNU,
/// `mach/mach_time.h`), and adds no offset of the process.
///
/// The same file computes `CLOCK_MONOTONIC` as the wall clock minus the time of the boot, which can step
/// back. `CLOCK_UPTIME_RAW`, the clock of Rust's `Instant`, stops during sleep.
#[cfg(target_vendor = "apple")]
#[inline]
fn read_clock() -> (u64, u64) {
    let clock = nix::time::ClockId::from_raw(nix::libc::CLOCK_MONOTONIC_RAW);
    let time = std::time::Duration::from(clock.now().expect("macOS has this clock since 10.12"));
    (time.as_secs(), time.subsec_nanos().into())
}

/// On Windows, `Instant` reads the performance counter, which counts sleep. Rust does not promise to keep
/// using it.
#[cfg(not(unix))]
#[expect(clippy::disallowed_methods, reason = "the one place where the clock is read")]
fn read_clock() -> (u64, u64) {
    static START: OnceLock<std::time::Instant> = OnceLock::new();
    let time = START.get_or_init(std::time::Instant::now).elapsed();
    // Not zero at the start: an instant of zero has no past.
    (time.as_secs() + 1, time.subsec_nanos().into())
}

/// A command that runs a line in the system's shell.
#[must_use]
pub fn shell(line: &str) -> Command {
    let mut command = Command::new(if cfg!(windows) { "cmd" } else { "sh" });
    // With /S, cmd removes the outer quotes and keeps all others. It does not understand the escapes that
    // `arg` would add.
    #[cfg(windows)]
    std::os::windows::process::CommandExt::raw_arg(&mut command, format!("/D /S /C \"{line}\""));
    #[cfg(not(windows))]
    command.args(["-c", line]);
    command
}

/// Whether a file's mode gives other users any access. Files on Windows have no mode.
#[must_use]
#[cfg_attr(not(unix), expect(unused_variables, reason = "it has no mode"))]
pub fn is_open_to_others(file: &Metadata) -> bool {
    cfg_select! {
        unix => std::os::unix::fs::MetadataExt::mode(file) & 0o077 != 0,
        _ => false,
    }
}

/// Connects to a Unix socket.
///
/// # Errors
/// The connection fails, or this system has no Unix sockets.
#[cfg(feature = "server")]
pub async fn connect_unix(
    path: &std::path::Path,
) -> std::io::Result<impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin + use<>> {
    cfg_select! {
        unix => tokio::net::UnixStream::connect(path).await,
        _ => {
            let text = format!("cannot use the Unix socket {} on this system; use a host and port", path.display());
            Err::<tokio::net::TcpStream, _>(std::io::Error::new(std::io::ErrorKind::Unsupported, text))
        }
    }
}

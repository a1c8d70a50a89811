//! Clocks and pairs: the one place of this program that reads a clock.

use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, Instant};

/// One raw reading of the boot-time clock.
#[inline]
pub(crate) fn boot_nanos() -> u64 {
    let time = clock_gettime(ClockId::Boottime);
    (time.tv_sec as u64) * 1_000_000_000 + time.tv_nsec as u64
}

/// The CPU time of all threads of this process.
pub fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[expect(clippy::disallowed_methods, reason = "a benchmark measures real time, and nothing depends on it")]
pub(crate) fn wall() -> Instant {
    Instant::now()
}

/// Runs the baseline and the thing in turn, the order swapped each pair; returns the median ratio, and the
/// baseline's median in nanoseconds.
pub(crate) fn paired<A, B>(
    pairs: u32,
    mut baseline: impl FnMut() -> A,
    mut thing: impl FnMut() -> B,
) -> (f64, f64) {
    let mut ratios = Vec::new();
    let mut baselines = Vec::new();

    for n in 0..pairs {
        let time_baseline = |baseline: &mut dyn FnMut()| {
            let start = wall();
            baseline();
            start.elapsed().as_secs_f64()
        };
        let mut run_baseline = || drop(std::hint::black_box(baseline()));
        let mut run_thing = || drop(std::hint::black_box(thing()));

        let (a, b) = if n % 2 == 0 {
            let a = time_baseline(&mut run_baseline);
            (a, time_baseline(&mut run_thing))
        } else {
            let b = time_baseline(&mut run_thing);
            (time_baseline(&mut run_baseline), b)
        };
        ratios.push(b / a);
        baselines.push(a * 1e9);
    }

    (median(&mut ratios), median(&mut baselines))
}

pub(crate) fn median(values: &mut [f64]) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

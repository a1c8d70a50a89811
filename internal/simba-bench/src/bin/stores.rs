//! Measures the stores, with the system's allocator.

fn main() -> simba_bench::Result<()> {
    simba_bench::run(simba_bench::STORE_SECTIONS)
}

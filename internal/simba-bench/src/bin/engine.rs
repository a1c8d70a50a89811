//! Measures the engine. It is a program of its own, because counting allocations slows down every load with
//! several threads.

#[global_allocator]
static COUNTING: &stats_alloc::StatsAlloc<std::alloc::System> = &stats_alloc::INSTRUMENTED_SYSTEM;

fn main() -> simba_bench::Result<()> {
    simba_bench::run(simba_bench::ENGINE_SECTIONS)
}

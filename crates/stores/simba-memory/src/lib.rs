//! The reference store of Simba: in memory, exact, and with a clock that its user provides.
//!
//! [`Store`] is a plain value without a clock, a lock or randomness. Each operation gets the current instant
//! of the store, in nanoseconds. It is the executable form of the contract (see `simba-backend`), and the
//! simulator runs engines against it.
//!
//! [`MemoryBackend`] adds a mutex and a clock, for tests and examples.

mod backend;
mod listing;
mod queue;
mod records;
mod store;

pub use backend::MemoryBackend;
pub use records::Records;
pub use store::Store;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: MemoryBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}

//! The reference store of Simba: in memory, exact, and with a clock that its user provides.
//!
//! [`Store`] is a plain value without a clock, a lock or randomness. Each operation gets the current instant of the
//! store, in nanoseconds. It is the executable form of the contract (see `simba-backend`), and the simulator runs
//! engines against it.
//!
//! [`MemoryBackend`] adds a mutex and a clock, for tests and examples.

mod backend;
mod queue;
mod records;
mod store;

pub use backend::MemoryBackend;
pub use records::Records;
pub use store::Store;

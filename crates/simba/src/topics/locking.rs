//! The minor types of locks. Start with [`Lock`](crate::Lock).

pub use crate::lock::{Acquire, AcquireAll, InTheWay, JointTerm, any_lock::AnyLock};

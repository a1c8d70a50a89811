//! The minor types of locks. Start with [`Lock`](crate::Lock).

pub use crate::{
    any_lock::AnyLock,
    lock::{Acquire, AcquireAll, InTheWay, JointTerm},
};

//! The future that object-safe traits return.

use alloc::boxed::Box;
use core::{future::Future, pin::Pin};

/// A boxed future, as [`DynBackend`](crate::DynBackend) returns it.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

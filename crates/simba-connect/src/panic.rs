//! Extracts the message of a caught panic.

use std::any::Any;

use simba_backend::{Effect, Failure, FailureKind};

/// The payload of a panic.
pub type Panic = Box<dyn Any + Send>;

/// A panic as text.
#[must_use]
pub fn panic_text(panic: &Panic) -> String {
    panic
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".to_owned())
}

/// The failure of a call or a login in which the store's driver has panicked.
#[must_use]
pub fn driver_panicked(panic: &Panic) -> Failure {
    let text = format!(
        "the store's driver stopped with an internal error: {}; please report it, with anything unusual about the server or its authentication",
        panic_text(panic)
    );
    Failure::new(FailureKind::Unsuitable, Effect::Unknown, text)
}

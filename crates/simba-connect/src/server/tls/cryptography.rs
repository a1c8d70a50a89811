//! The cryptography under the TLS of all stores.
#![allow(deprecated, reason = "rustls advises against `ring`, which has no post-quantum algorithms")]

use rustls::crypto::{CryptoProvider, ring};

/// Returns the provider that all stores use. Their drivers are built with the same one: with two in a
/// program, a driver panics at its first connection.
#[must_use]
pub fn cryptography() -> CryptoProvider {
    ring::default_provider()
}

//! How a store notifies the next waiter in the queue of a lease (clause C17).

use std::{
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use simba_backend::{LeaseName, Turn};

/// The address at which a client is notified. It stays the same from one watch to the next.
#[derive(Debug)]
pub struct CallAddress<A> {
    address: OnceLock<A>,
    listeners: AtomicUsize,
}

impl<A> Default for CallAddress<A> {
    fn default() -> Self {
        Self { address: OnceLock::new(), listeners: AtomicUsize::new(0) }
    }
}

impl<A> CallAddress<A> {
    /// The address, while somebody listens. Without one, the client joins no queue.
    pub fn get(&self) -> Option<&A> {
        let listens = self.listeners.load(Ordering::Relaxed) > 0;
        self.address.get().filter(|_| listens)
    }

    /// The address to listen at: `new`, unless there is one already.
    pub fn get_or(&self, new: A) -> &A {
        self.address.get_or_init(|| new)
    }

    /// Somebody listens from now on, until the returned value is dropped.
    #[must_use]
    pub fn listen(&self) -> Listener<'_> {
        self.listeners.fetch_add(1, Ordering::Relaxed);
        Listener(&self.listeners)
    }
}

/// Somebody listens as long as this lives.
#[derive(Debug)]
pub struct Listener<'a>(&'a AtomicUsize);

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Parses a notification: the session, 0 if it is its turn or 1 if it is the next, and the name. No lease
/// name has a space.
pub fn read_turn(text: &str, name: impl FnOnce(&str) -> Option<LeaseName>) -> Option<Turn> {
    let mut words = text.splitn(3, ' ');
    let session = words.next()?.replace('-', "").parse().ok()?;
    let after = if words.next()? == "0" { Duration::ZERO } else { Turn::NEXT_AFTER };
    Some(Turn { session, name: name(words.next()?)?, after })
}

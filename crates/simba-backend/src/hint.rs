//! Announcements of a store. They speed candidates up; correctness never depends on them.

use crate::{LeaseName, SessionId};
use alloc::sync::Arc;
use core::{fmt, time::Duration};

/// An announcement of a store. Lost, repeated, reordered or forged ones only change when candidates try.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hint {
    /// This lease is free.
    Freed(LeaseName),
    /// The watch may have missed announcements: any lease may be free.
    Missed,
}

/// Calls a session from the queue of a lease (C17). Like a hint, it only changes when a candidate tries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Turn {
    /// The session that is called.
    pub session: SessionId,
    /// The lease.
    pub name: LeaseName,
    /// Zero if it is this session's turn. Otherwise it is the turn of the one before it, which may be paused
    /// or gone: this session tries after that time, unless it is called before.
    pub after: Duration,
}

impl Turn {
    /// How long a store keeps a lease for the session that it has called.
    pub const LASTS: Duration = Duration::from_millis(100);
    /// When the next session of the queue tries. A little later, so that the store's clock agrees.
    pub const NEXT_AFTER: Duration = Duration::from_millis(110);
}

/// Takes the hints of a backend, from any thread and without blocking.
#[derive(Clone)]
pub struct HintSink(Sinks);

#[derive(Clone)]
struct Sinks {
    hints: Arc<dyn Fn(Hint) + Send + Sync>,
    turns: Option<Arc<dyn Fn(Turn) + Send + Sync>>,
    polling: Option<Arc<dyn Fn() + Send + Sync>>,
}

impl HintSink {
    /// Creates a sink that passes each hint to `take`, which must not block.
    ///
    /// ```
    /// use simba_backend::{Hint, HintSink};
    ///
    /// let (tx, rx) = std::sync::mpsc::channel();
    /// let sink = HintSink::new(move |hint| { tx.send(hint).ok(); });
    /// sink.send(Hint::Missed);
    /// assert_eq!(rx.recv(), Ok(Hint::Missed));
    /// ```
    #[must_use]
    pub fn new(take: impl Fn(Hint) + Send + Sync + 'static) -> Self {
        Self(Sinks { hints: Arc::new(take), turns: None, polling: None })
    }

    /// Passes each turn to `take`, which must not block.
    #[must_use]
    pub fn with_turns(self, take: impl Fn(Turn) + Send + Sync + 'static) -> Self {
        Self(Sinks { turns: Some(Arc::new(take)), ..self.0 })
    }

    /// Calls `start`, which must not block, for each [request for polling](Self::request_polling).
    #[must_use]
    pub fn with_polling(self, start: impl Fn() + Send + Sync + 'static) -> Self {
        Self(Sinks { polling: Some(Arc::new(start)), ..self.0 })
    }

    /// Reports that this watch may not hear of releases, as behind a pooler. Candidates then poll too.
    pub fn request_polling(&self) {
        if let Some(start) = &self.0.polling {
            start();
        }
    }

    /// Passes a hint on.
    pub fn send(&self, hint: Hint) {
        (self.0.hints)(hint);
    }

    /// Passes a turn on. For a sink that takes none, it is a hint that the lease is free.
    pub fn call(&self, turn: Turn) {
        match &self.0.turns {
            Some(take) => take(turn),
            None if turn.after.is_zero() => self.send(Hint::Freed(turn.name)),
            None => {}
        }
    }
}

impl fmt::Debug for HintSink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HintSink")
    }
}

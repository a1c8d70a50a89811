//! A fenced resource within one process: it checks the token and writes under one lock.

use std::{
    fmt,
    sync::{Mutex, PoisonError},
};

use simba_backend::FencingToken;

/// In-process state that rejects writes with a stale fencing token.
///
/// It accepts the highest token that it has seen, and any higher one. So writes within one term succeed.
/// State outside of this process needs a check in its own store. For a row in SQLite, `sqlite::fence` does
/// it.
///
/// ```
/// use simba::{FencedCell, FencingToken};
///
/// let ledger = FencedCell::new(Vec::new());
/// let (seven, eight) = (FencingToken::new(7).unwrap(), FencingToken::new(8).unwrap());
///
/// ledger.write(eight, |entries| entries.push("by the new owner"))?;
/// let stale = ledger.write(seven, |entries| entries.push("by the old one")).unwrap_err();
/// assert_eq!(stale.highest, eight);
/// assert_eq!(ledger.read(|entries| entries.len()), 1);
/// # Ok::<(), simba::Stale>(())
/// ```
#[derive(Default)]
pub struct FencedCell<T>(Mutex<Fenced<T>>);

#[derive(Default)]
struct Fenced<T> {
    highest: Option<FencingToken>,
    state: T,
}

/// A write was rejected, because a higher token has written before. Your term is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "refused the write with token {given}, because token {highest} has written since; this term is over, so stop writing; if the lease \
     store has lost data, run `simba tokens raise NAME --above {highest}`"
)]
pub struct Stale {
    /// The token of the rejected write.
    pub given: FencingToken,
    /// The highest token that has written.
    pub highest: FencingToken,
}

impl<T> FencedCell<T> {
    /// Returns a cell with this state, which accepts any token at first.
    pub const fn new(state: T) -> Self {
        Self(Mutex::new(Fenced { highest: None, state }))
    }

    /// Records the token and calls `change` with the state, unless a higher token has written before.
    ///
    /// Other readers and writers wait while `change` runs. If it panics, the token stays recorded, and the
    /// state stays as the panic left it.
    ///
    /// # Errors
    /// [`Stale`]. Then `change` was not called.
    pub fn write<R>(&self, token: FencingToken, change: impl FnOnce(&mut T) -> R) -> Result<R, Stale> {
        let mut fenced = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(highest) = fenced.highest.filter(|&highest| token < highest) {
            return Err(Stale { given: token, highest });
        }
        fenced.highest = Some(token);
        Ok(change(&mut fenced.state))
    }

    /// Records the token without changing the state, unless a higher token has written before.
    ///
    /// Call it before you [read](Self::read) a value that you will write back. Otherwise a stale owner can
    /// write between your read and your write, and you would overwrite that.
    ///
    /// # Errors
    /// [`Stale`].
    pub fn admit(&self, token: FencingToken) -> Result<(), Stale> {
        self.write(token, |_| ())
    }

    /// Calls `look` with the state.
    pub fn read<R>(&self, look: impl FnOnce(&T) -> R) -> R {
        look(&self.0.lock().unwrap_or_else(PoisonError::into_inner).state)
    }

    /// Returns the highest token that has written.
    pub fn highest(&self) -> Option<FencingToken> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).highest
    }
}

impl<T> fmt::Debug for FencedCell<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FencedCell({:?})", self.highest())
    }
}

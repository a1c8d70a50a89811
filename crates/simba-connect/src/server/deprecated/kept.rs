//! A connection between two calls.
//!
//! A server accepts few connections, and counts the idle ones too. So a connection that no call uses for a
//! while is closed, and the next call opens another one. The pause before a call says when the next one may
//! come: a connection that is used again and again stays open.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use tokio::{
    sync::{Mutex, OwnedMutexGuard},
    task::JoinHandle,
};

use crate::server::line::{LastUse, Line, MAX_IDLE, Stays};

/// Keeps a connection for calls that take it one at a time.
#[derive(Debug)]
#[deprecated(since = "0.1.3", note = "use `Pool`")]
pub struct Kept<C> {
    line: Arc<Line>,
    stays: Stays,
    state: Arc<Mutex<State<C>>>,
}

#[derive(Debug)]
struct State<C> {
    idle: Option<(C, LastUse)>,
    /// When the last call has ended.
    ended: Option<LastUse>,
    /// How long the connection stays open after this call.
    stays: Duration,
    closing: Option<JoinHandle<()>>,
}

/// Exclusive access for one call. The connection is the call's own until it puts it back.
#[derive(Debug)]
#[deprecated(since = "0.1.3", note = "use `Checkout`")]
pub struct KeptGuard<C> {
    line: Arc<Line>,
    state: OwnedMutexGuard<State<C>>,
}

impl<C: Send + 'static> Kept<C> {
    /// Keeps no connection yet.
    #[must_use]
    pub fn new(line: &Arc<Line>, stays: Stays) -> Self {
        let state = State { idle: None, ended: None, stays: stays.least(), closing: None };
        Self { line: Arc::clone(line), stays, state: Arc::new(Mutex::new(state)) }
    }

    /// Waits until no other call holds the guard.
    pub async fn lock(&self) -> KeptGuard<C> {
        self.begin(Arc::clone(&self.state).lock_owned().await)
    }

    /// The guard, unless another call holds it.
    #[must_use]
    pub fn try_lock(&self) -> Option<KeptGuard<C>> {
        Arc::clone(&self.state).try_lock_owned().ok().map(|state| self.begin(state))
    }

    fn begin(&self, state: OwnedMutexGuard<State<C>>) -> KeptGuard<C> {
        let mut guard = KeptGuard { line: Arc::clone(&self.line), state };
        // Calls come in bursts, such as an acquire and its release. The pause before the burst still counts.
        let left: Duration = guard.state.stays.saturating_sub(guard.pause());
        guard.state.stays = self.stays.after(guard.pause()).max(left);
        guard
    }

    /// Takes over the connection that another one keeps, unless a call is running here.
    pub fn inherit(&self, from: &Self) {
        let taken = from.try_lock().and_then(|mut guard| guard.state.idle.take());
        if let Some(((connection, _), mut guard)) = taken.zip(self.try_lock()) {
            guard.put(connection);
        }
    }
}

impl<C: Send + 'static> KeptGuard<C> {
    /// Takes the connection, if there is one that may be used again.
    #[must_use]
    pub fn take(&mut self) -> Option<C> {
        self.state.idle.take().filter(|(_, last)| self.line.is_fresh(*last)).map(|(connection, _)| connection)
    }

    /// Announces that the next call comes within this time. [`put`](Self::put) then keeps the connection for
    /// it, unless the time is long.
    pub fn expect_call(&mut self, within: Duration) {
        if within < MAX_IDLE {
            self.state.stays = self.state.stays.max(Stays::Briefly.after(within));
        }
    }

    /// The time since the call before.
    #[must_use]
    pub fn pause(&self) -> Duration {
        self.state.ended.map_or(Duration::ZERO, |ended| ended.elapsed())
    }

    /// Keeps a connection for the next call.
    pub fn put(&mut self, connection: C) {
        let used = self.line.used();
        self.state.idle = Some((connection, used));
        self.state.ended = Some(used);
        if self.state.closing.as_ref().is_none_or(JoinHandle::is_finished) {
            let state = Arc::downgrade(OwnedMutexGuard::mutex(&self.state));
            self.state.closing = Some(tokio::spawn(close(state, self.state.stays)));
        }
    }
}

/// Closes the connection once it has been idle for its time. One such task serves any number of calls.
async fn close<C>(state: Weak<Mutex<State<C>>>, mut left: Duration) {
    while !left.is_zero() {
        tokio::time::sleep(left).await;
        let Some(state) = state.upgrade() else { return };
        let mut state = state.lock().await;
        left = state.stays.saturating_sub(state.ended.map_or(state.stays, LastUse::elapsed));
        if left.is_zero() {
            state.idle = None;
            state.closing = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes a call, `pause` after the one before. Returns whether the connection was still open.
    async fn call(kept: &Kept<u32>, pause: u64) -> bool {
        tokio::time::sleep(Duration::from_secs(pause)).await;
        let mut guard = kept.lock().await;
        let open = guard.take().is_some();
        guard.put(1);
        open
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_stays_open_while_calls_come_again() {
        let kept = Kept::new(&Arc::default(), Stays::Briefly);
        assert!(!call(&kept, 0).await);
        assert!(call(&kept, 1).await, "the next call comes soon");
        assert!(!call(&kept, 20).await, "nobody could know that there would be another one");
        assert!(call(&kept, 30).await, "such pauses are usual");
        tokio::time::sleep(MAX_IDLE * 2).await;
        assert!(kept.lock().await.state.idle.is_none(), "it is closed, not only left unused");
        assert!(!call(&kept, 3_600).await);
        assert!(!call(&kept, 4).await, "an old pause says nothing");
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_stays_open_between_bursts() {
        let kept: Kept<u32> = Kept::new(&Arc::default(), Stays::Briefly);
        for pause in [0, 5, 0, 0] {
            call(&kept, pause).await;
        }
        assert!(call(&kept, 5).await);
        assert!(!call(&kept, 11).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_stays_open_for_a_call_that_is_expected_soon() {
        for (within, pause, is_open) in [(5, 5, true), (5, 11, false), (3_600, 5, false)] {
            let kept: Kept<u32> = Kept::new(&Arc::default(), Stays::Briefly);
            let mut guard: KeptGuard<u32> = kept.lock().await;
            guard.expect_call(Duration::from_secs(within));
            guard.put(1);
            drop(guard);
            assert_eq!(call(&kept, pause).await, is_open, "{pause} s of {within} s");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_call_keeps_its_connection() {
        let kept = Kept::new(&Arc::default(), Stays::Briefly);
        call(&kept, 0).await;
        let mut guard = kept.lock().await;
        let connection = guard.take().expect("an open connection");
        tokio::time::sleep(Duration::from_secs(30)).await;
        guard.put(connection);
        drop(guard);
        assert!(call(&kept, 1).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_connection_takes_the_place_of_one_that_was_cut() {
        let line = Arc::default();
        let [kept, another] = [(); 2].map(|()| Kept::new(&line, Stays::Long));
        call(&another, 0).await;
        kept.inherit(&another);
        assert!(call(&kept, 50).await);
        assert!(!call(&another, 0).await);
    }
}

//! Names whose tokens have gone back, because the store has lost data.
//!
//! A candidate meets the low token with every attempt. The store is asked each time, one call for a name at a time. People hear
//! of it once, and then now and then.

use simba_backend::{DynBackend, FencingToken, LeaseName};
use std::{collections::BTreeMap, sync::Arc};
use tokio::task::JoinHandle;

use super::{shared::Shared, store_calls};

/// One in so many meetings is told: about one a minute.
const REPEATED: u32 = 20;

/// How many names are remembered. After that all of them are told again.
const MOST: usize = 10_000;

#[derive(Default)]
pub(super) struct LowTokens(BTreeMap<LeaseName, LowToken>);

#[derive(Default)]
struct LowToken {
    met: u32,
    call: Option<JoinHandle<()>>,
}

/// Whether people hear of a low token now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Told {
    Now,
    Already,
}

impl LowTokens {
    /// Asks the store to raise the token of a name above the one that was `seen`.
    pub(super) fn met(
        &mut self,
        name: &LeaseName,
        seen: FencingToken,
        shared: &Arc<Shared>,
        store: &Arc<dyn DynBackend>,
    ) -> Told {
        if self.0.len() >= MOST && !self.0.contains_key(name) {
            self.0.clear();
        }
        let low = self.0.entry(name.clone()).or_default();
        let told = if low.met.is_multiple_of(REPEATED) { Told::Now } else { Told::Already };
        low.met = low.met.wrapping_add(1);
        if low.call.as_ref().is_none_or(JoinHandle::is_finished) {
            low.call = Some(store_calls::raise_token(shared, store, (name.clone(), seen), told));
        }
        told
    }

    /// A term has begun, so its token is high enough.
    pub(super) fn over(&mut self, name: &LeaseName) {
        self.0.remove(name);
    }
}

//! Names whose tokens have gone back, because the store has lost data.
//!
//! A candidate gets the low token on every attempt. Each time the driver asks the store to raise it, with at
//! most one call per name in flight. It reports the first occurrence, and then every 20th.

use simba_backend::{FencingToken, LeaseName};
use simba_core::call_queue::Kind;
use std::{collections::BTreeMap, sync::Arc};
use tokio::task::JoinHandle;

use super::{events::Event, shared::Shared};

/// Report every 20th occurrence: about one a minute.
const REPEATED: u32 = 20;

/// How many names are remembered. Beyond that, all counts restart.
const MAX_NAMES: usize = 10_000;

#[derive(Default)]
pub(super) struct LowTokens(BTreeMap<LeaseName, LowToken>);

#[derive(Default)]
struct LowToken {
    met: u32,
    call: Option<JoinHandle<()>>,
}

impl LowTokens {
    /// Asks the store to raise the token of a name above the one that was `seen`. Returns whether to report
    /// this occurrence.
    pub(super) fn met(&mut self, name: &LeaseName, seen: FencingToken, shared: &Arc<Shared>) -> bool {
        // All keys of a family share one counter.
        let name = &name.family_record().unwrap_or_else(|| name.clone());
        if self.0.len() >= MAX_NAMES && !self.0.contains_key(name) {
            self.0.clear();
        }
        let low = self.0.entry(name.clone()).or_default();
        let reports = low.met.is_multiple_of(REPEATED);
        low.met = low.met.wrapping_add(1);
        if low.call.as_ref().is_none_or(JoinHandle::is_finished) {
            low.call = Some(raise_token(shared, (name.clone(), seen), reports));
        }
        reports
    }

    /// A term has begun, so its token is high enough.
    pub(super) fn over(&mut self, name: &LeaseName) {
        if !self.0.is_empty() {
            self.0.remove(name.family_record().as_ref().unwrap_or(name));
        }
    }
}

/// Asks a store that has lost data for tokens above the one that was seen.
fn raise_token(
    shared: &Arc<Shared>,
    (name, seen): (LeaseName, FencingToken),
    reports: bool,
) -> JoinHandle<()> {
    let shared = Arc::clone(shared);
    tokio::spawn(async move {
        let limit = shared.timing.renew();
        let raised = name.clone();
        let call = shared.call_store(Kind::Other, limit, async move |store, _| {
            store.raise_token(&raised, seen, limit).await
        });
        let Some(result) = call.await else { return };

        match result {
            Ok(token) if token > seen => shared.events.publish(Event::TokenRaised { name, token }),
            // It was raised before, and this client has seen the new one already.
            Ok(_) => {}
            Err(failure) if reports => {
                shared.events.publish(Event::TokenNotRaised { name, seen, failure });
            }
            Err(_) => {}
        }
    })
}

//! Watches the store for releases, and starts another watch when the engine says so.

use simba_backend::{DynBackend, Failure, Hint, HintSink};
use simba_core::WatchEvent;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::task::AbortHandle;

use super::{events::Event, input::Input, shared::Shared};
use crate::runtime::user_code::{caught, driver_panicked};

/// A backend need not report that its watch has begun. It is assumed to listen after this time, which allows
/// for a login.
const ASSUMED_START: Duration = Duration::from_secs(1);

/// Keeps the store's notifications running for as long as the client lives. Some may be missed before each
/// start.
pub(super) fn watch(shared: &Arc<Shared>, backend: &Arc<dyn DynBackend>) -> AbortHandle {
    let shared = Arc::clone(shared);
    let backend = Arc::clone(backend);

    let watches = async move {
        let mut is_disconnected = shared.waiting_command.is_disconnected.subscribe();
        while is_disconnected.wait_for(|is| !is).await.is_ok() {
            shared.report(Input::Watch(WatchEvent::Started));
            let failure = tokio::select! {
                biased;
                _ = is_disconnected.wait_for(|is| *is) => continue,
                failure = one_watch(&shared, &*backend) => failure,
            };

            // As a message, so that the engine has seen all events of this watch before.
            let (reply, pause) = tokio::sync::oneshot::channel();
            shared.report(Input::WatchFailed(failure.kind, reply));
            let Ok(retry_in) = pause.await else { return };

            shared.events.publish(Event::WatchEnded { failure, retry_in });
            tokio::time::sleep(retry_in).await;
        }
    };

    tokio::spawn(watches).abort_handle()
}

async fn one_watch(shared: &Arc<Shared>, backend: &dyn DynBackend) -> Failure {
    let has_begun = Arc::new(AtomicBool::new(false));
    let watch = caught(backend.watch(sink(shared, Arc::clone(&has_begun))));

    // Nobody has heard of the releases before the watch began.
    let assume_start = async {
        tokio::time::sleep(ASSUMED_START).await;
        if !has_begun.load(Ordering::Relaxed) {
            shared.send(Input::Hint(Hint::Missed));
        }
        std::future::pending().await
    };

    tokio::select! {
        ended = watch => ended.unwrap_or_else(|panic| driver_panicked(&panic)),
        never = assume_start => never,
    }
}

fn sink(shared: &Arc<Shared>, has_begun: Arc<AtomicBool>) -> HintSink {
    let for_hints = Arc::clone(shared);
    let for_turns = Arc::clone(shared);
    let for_polling = Arc::clone(shared);

    let on_hint = move |hint| {
        let had_begun = has_begun.fetch_or(hint == Hint::Missed, Ordering::Relaxed);
        if !had_begun {
            for_hints.report(Input::Watch(WatchEvent::Listening));
        }
        for_hints.report(Input::Hint(hint));
    };

    HintSink::new(on_hint)
        .with_turns(move |turn| for_turns.report(Input::Turn(turn)))
        .with_polling(move || for_polling.report(Input::Watch(WatchEvent::Unreliable)))
}

//! What the scrapes of a router share.

use std::{
    sync::{Arc, Once},
    thread,
};

use simba::observing::MetricSet;
use tokio::sync::{Mutex, oneshot};

use crate::journal::{Journal, Level, Note};

pub(crate) struct Scrapes {
    /// The user's choice for the metrics of a store.
    pub(crate) set: Option<MetricSet>,
    advice: Once,
    /// Held while a text is written, so that many scrapes take only one thread.
    turn: Arc<Mutex<()>>,
}

impl Scrapes {
    pub(crate) fn new(set: Option<MetricSet>) -> Arc<Self> {
        Arc::new(Self { set, advice: Once::new(), turn: Arc::default() })
    }

    /// Writes a text on another thread. For 10,000 jobs that takes most of a second, and the server may have
    /// only one thread for its health checks.
    pub(crate) async fn write(&self, text: impl Fn() -> String + Clone + Send + 'static) -> String {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let (sender, written) = oneshot::channel();
        let text_there = text.clone();

        // `spawn_blocking` would panic on a host that is short of threads. Here that drops the sender.
        drop(thread::Builder::new().name("simba-scrape".to_owned()).spawn(move || {
            // The scraper may have gone.
            drop(sender.send(text_there()));
            drop(turn);
        }));

        written.await.unwrap_or_else(|_| text())
    }

    pub(crate) fn advise(&self, jobs: usize, journal: &Journal) {
        if jobs >= MetricSet::MANY_SCHEDULES && self.set.is_none() {
            let text = format!(
                "each scrape exports 15 time series for each of {jobs} jobs; set metric_set to \"alerts\" to \
                 keep the 8 that the alert rules need, or to \"all\" to silence this warning"
            );
            self.advice.call_once(|| journal.add(Note::new("many_metrics", Level::Warning, text)));
        }
    }
}

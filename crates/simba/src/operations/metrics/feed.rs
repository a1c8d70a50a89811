//! Feeds the `metrics` crate.
//!
//! Its recorder is the user's code, so it is never called where something happens, such as on the engine's
//! thread. Instead, a thread of its own hands over once a second what has changed. Nothing is kept of the
//! recorder, which may be installed at any time.

use metrics::{Key, Label, Level, Metadata, Recorder, with_recorder};
use simba_core::SessionStatus;
use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use super::{
    collect,
    family::{Family, Labels, Samples},
};
use crate::{
    driver::{Shared, counters::Reading},
    runtime::user_code::{caught_sync, panic_text},
};

/// How often the recorder gets new values: more often than a usual scrape.
const FEED_INTERVAL: Duration = Duration::from_secs(1);
/// With very many leases it pauses longer: this many times as long as it works.
const PAUSE_FACTOR: u32 = 20;

const METADATA: Metadata<'_> = Metadata::new("simba", Level::INFO, Some("simba"));

/// Hands the metrics of one client to the recorder of the process.
pub(crate) struct Feed {
    client: Arc<Shared>,
    counters: HashMap<Key, u64>,
    histograms: HashMap<Key, Reading>,
    gauges: HashSet<Key>,
}

impl Feed {
    pub(crate) fn new(client: &Arc<Shared>) -> Self {
        let client = Arc::clone(client);
        Self { client, counters: HashMap::new(), histograms: HashMap::new(), gauges: HashSet::new() }
    }

    /// Runs until the client has closed.
    pub(crate) async fn run(mut self) {
        loop {
            let begun = self.client.clock.now();
            if let Err(panic) = caught_sync(|| self.hand_over()) {
                // Users' filters name this target.
                tracing::error!(
                    target: "simba::metrics::feed",
                    "the metrics recorder panicked and will receive no more metrics: {}",
                    panic_text(&panic)
                );
                return;
            }

            // Every term has ended, so these were the final values.
            if self.client.session.borrow().status == SessionStatus::Closed {
                return;
            }

            let took = self.client.clock.now().saturating_since(begun);
            tokio::select! {
                biased;
                () = self.client.closed.cancelled() => {}
                () = self.client.sleep_real_time(FEED_INTERVAL.max(took * PAUSE_FACTOR)) => {}
            }
        }
    }

    fn hand_over(&mut self) {
        let families = collect::families(&self.client);
        with_recorder(|recorder| {
            let before = std::mem::take(&mut self.gauges);
            for family in &families {
                describe(recorder, family);
                self.family(recorder, family);
            }
            // A recorder cannot remove a gauge, and 0 would look like an election that lacks a leader.
            for key in before.difference(&self.gauges) {
                recorder.register_gauge(key, &METADATA).set(f64::NAN);
            }
        });
    }

    fn family(&mut self, recorder: &dyn Recorder, family: &Family) {
        match &family.samples {
            Samples::Gauges(gauges) => {
                for (labels, value) in gauges {
                    let key = key(family.name, labels);
                    recorder.register_gauge(&key, &METADATA).set(*value);
                    self.gauges.insert(key);
                }
            }
            Samples::Counters(counters) => {
                for (labels, count) in counters {
                    let key = key(family.name, labels);
                    let counter = recorder.register_counter(&key, &METADATA);
                    let before = self.counters.insert(key, *count).unwrap_or_default();
                    counter.increment(count.saturating_sub(before));
                }
            }
            Samples::Histograms(histograms) => {
                for (labels, reading) in histograms {
                    let key = key(family.name, labels);
                    let histogram = recorder.register_histogram(&key, &METADATA);
                    let before = self.histograms.insert(key, reading.clone());
                    for (value, count) in since(before.as_ref(), reading) {
                        histogram.record_many(value, count);
                    }
                }
            }
        }
    }
}

/// The observations since an earlier reading: for each bucket, the mean of its new durations and their
/// number.
fn since(before: Option<&Reading>, now: &Reading) -> Vec<(f64, usize)> {
    let earlier = |at: usize| before.and_then(|before| before.get(at)).map_or((0, 0.0), |b| (b.count, b.sum));
    let added = now.iter().enumerate().filter_map(|(at, bucket)| {
        let (count, sum) = earlier(at);
        let count = usize::try_from(bucket.count.checked_sub(count)?).ok()?;
        (count > 0).then(|| (((bucket.sum - sum) / count as f64).min(bucket.upper_bound), count))
    });
    added.collect()
}

fn key(name: &'static str, labels: &Labels) -> Key {
    let labels: Vec<Label> = labels.iter().map(|(name, value)| Label::new(*name, value.clone())).collect();
    Key::from_parts(name, labels)
}

fn describe(recorder: &dyn Recorder, family: &Family) {
    let name = family.name.into();
    let help = family.help.into();
    match family.samples {
        Samples::Gauges(_) => recorder.describe_gauge(name, None, help),
        Samples::Counters(_) => recorder.describe_counter(name, None, help),
        Samples::Histograms(_) => recorder.describe_histogram(name, None, help),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{client::Simba, clock::Clock, clock::ManualClock};
    use metrics::{
        Counter, CounterFn, Gauge, GaugeFn, Histogram, HistogramFn, KeyName, SharedString, Unit,
        with_local_recorder,
    };
    use std::sync::Mutex;

    /// Keeps the value of each gauge and counter, and the number of durations of each histogram.
    #[derive(Clone, Default)]
    struct Kept(Arc<Mutex<HashMap<String, f64>>>);

    struct One(Kept, String);

    impl Kept {
        fn get(&self, key: &str) -> Option<f64> {
            self.0.lock().unwrap().get(key).copied()
        }

        fn one(&self, key: &Key) -> Arc<One> {
            let labels = key.labels().map(|label| format!(" {}={}", label.key(), label.value()));
            Arc::new(One(self.clone(), format!("{}{}", key.name(), labels.collect::<String>())))
        }
    }

    impl One {
        fn change(&self, change: impl FnOnce(&mut f64)) {
            change(self.0.0.lock().unwrap().entry(self.1.clone()).or_default());
        }
    }

    impl CounterFn for One {
        fn increment(&self, value: u64) {
            self.change(|now| *now += value as f64);
        }
        fn absolute(&self, _: u64) {}
    }

    impl GaugeFn for One {
        fn increment(&self, _: f64) {}
        fn decrement(&self, _: f64) {}
        fn set(&self, value: f64) {
            self.change(|now| *now = value);
        }
    }

    impl HistogramFn for One {
        fn record(&self, _: f64) {
            self.change(|now| *now += 1.0);
        }
    }

    impl Recorder for Kept {
        fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
            Counter::from_arc(self.one(key))
        }
        fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
            Gauge::from_arc(self.one(key))
        }
        fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
            Histogram::from_arc(self.one(key))
        }
    }

    #[tokio::test]
    async fn the_recorder_gets_what_has_changed_since_the_last_time() {
        let clock = ManualClock::new();
        let simba =
            Simba::builder(simba_memory::MemoryBackend::new(move || clock.now().as_nanos())).build().unwrap();
        let kept = Kept::default();
        let mut feed = Feed::new(simba.shared());
        let mut hand_over = || with_local_recorder(&kept, || feed.hand_over());

        let mut terms = simba.election("job").unwrap().start().unwrap().terms();
        assert!(terms.next().await.is_some());
        for _ in 0..3 {
            simba.lock("import").unwrap().acquire().await.unwrap().release().await.unwrap();
            hand_over();
        }
        assert_eq!(kept.get("simba_leader name=job"), Some(1.0));
        assert_eq!(kept.get("simba_terms_ended_total kind=lock reason=stopped"), Some(3.0));
        assert_eq!(kept.get("simba_lock_wait_seconds outcome=succeeded"), Some(3.0));

        terms.election().stop().await;
        hand_over();
        assert!(
            kept.get("simba_leader name=job").is_some_and(f64::is_nan),
            "neither led nor without a leader"
        );
        simba.close().await;
    }

    #[tokio::test]
    async fn each_client_feeds_the_recorder_until_it_has_closed() {
        let kept = Kept::default();
        let _here = metrics::set_default_local_recorder(&kept);
        let builder = Simba::builder(simba_memory::MemoryBackend::new(|| 0));
        let simba = builder.ambient_runtime().build().unwrap();
        while kept.get("simba_session_state state=opening").is_none() {
            tokio::task::yield_now().await;
        }
        simba.close().await;
        while kept.get("simba_session_state state=closed") != Some(1.0) {
            tokio::task::yield_now().await;
        }
    }

    #[test]
    fn new_observations_keep_their_buckets_and_their_sum() {
        let times = crate::driver::counters::Histogram::new(&[0.1, 1.0]);
        times.observe(Duration::from_millis(100));
        let before = times.read();
        assert_eq!(since(None, &before), [(0.1, 1)]);
        assert_eq!(since(Some(&before), &before), []);
        [300, 500, 2_000].into_iter().for_each(|millis| times.observe(Duration::from_millis(millis)));
        assert_eq!(since(Some(&before), &times.read()), [(0.4, 2), (2.0, 1)]);
    }
}

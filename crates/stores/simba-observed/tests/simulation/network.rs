//! A store behind a network that loses, delays and repeats requests, and hosts whose clocks differ.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use simba_backend::{Effect, Examination, Failure, FailureKind};
use simba_observed::{Content, Features, Host, Listed, Object, ObjectStore, Observed, RequestKind, Revision};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use crate::support::{self, Objects};

/// How a store treats the condition of a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Conditions {
    #[default]
    Obeyed,
    /// An update of a missing object succeeds, and a delete ignores its revision, as on MinIO.
    Lax,
    IgnoredOnCreate,
    IgnoredOnUpdate,
    /// Every update is refused, as by a server that compares ETags without their quotes.
    NeverMet,
}

/// How often each fault happens, in percent of the requests.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Faults {
    pub(crate) lost: u64,
    pub(crate) delayed: u64,
    pub(crate) repeated: u64,
    pub(crate) stale: u64,
    pub(crate) throttled: u64,
    /// The end of a `Retry-After`, and the requests that it is for.
    pub(crate) retry_at: Option<(Instant, RequestKind)>,
    /// Every listing is throttled without that header, as in a bucket.
    pub(crate) throttles_lists: bool,
}

#[derive(Debug)]
pub(crate) struct World {
    pub(crate) objects: Objects,
    pub(crate) conditions: Conditions,
    pub(crate) faults: Mutex<Faults>,
    pub(crate) writes: AtomicU64,
    random: AtomicU64,
    start: Instant,
}

impl World {
    pub(crate) fn new(seed: u64, conditions: Conditions) -> Arc<Self> {
        let objects = Objects::default();
        let faults = Mutex::default();
        let writes = AtomicU64::new(0);
        Arc::new(Self { objects, conditions, faults, writes, random: seed.into(), start: Instant::now() })
    }

    /// SplitMix64.
    pub(crate) fn below(&self, end: u64) -> u64 {
        let state: u64 = self.random.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
        let mixed: u64 = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed: u64 = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31) % end
    }

    pub(crate) fn chance(&self, percent: u64) -> bool {
        self.below(100) < percent
    }

    pub(crate) fn millis_below(&self, end: u64) -> Duration {
        Duration::from_millis(self.below(end))
    }

    fn faults(&self) -> Faults {
        *self.faults.lock().unwrap()
    }

    fn delay(&self) -> Duration {
        let max: u64 = match (self.chance(self.faults().delayed), self.chance(80)) {
            (false, _) => 20,
            (true, true) => 4_000,
            (true, false) => 40_000,
        };
        self.millis_below(max)
    }

    /// A host whose clock gains this many parts per million, and whose wall clock is off by `skew`
    /// milliseconds.
    pub(crate) fn host(self: &Arc<Self>, gain: u32, skew: i64) -> Link {
        Link { world: Arc::clone(self), gain, skew, is_cut_off: Arc::default() }
    }
}

/// One host, and its connection to the store.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) world: Arc<World>,
    gain: u32,
    skew: i64,
    pub(crate) is_cut_off: Arc<AtomicBool>,
}

impl Link {
    pub(crate) fn backend(&self) -> Observed<Self> {
        Observed::with_host(self.clone(), self.clone())
    }

    /// The true time in which this host's clock advances by `local`.
    pub(crate) fn true_time(&self, local: Duration) -> Duration {
        local * 1_000_000 / (1_000_000 + self.gain)
    }

    /// The request travels in a task of its own, so it arrives even if its sender has given up or crashed.
    async fn send<T: Send + 'static>(
        &self,
        act: impl Fn(&World) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let world = Arc::clone(&self.world);
        let faults = self.world.faults();
        if world.chance(faults.throttled) {
            return Err(Failure::new(FailureKind::Busy, Effect::None, "429"));
        }

        let (reply, received) = oneshot::channel();
        if !self.is_cut_off.load(Ordering::Relaxed) && !world.chance(faults.lost) {
            tokio::spawn(async move {
                sleep(world.delay()).await;
                let mut result: T = act(&world);
                if world.chance(faults.repeated) {
                    sleep(world.delay()).await;
                    result = act(&world);
                }
                sleep(world.delay()).await;
                if !world.chance(faults.lost) {
                    drop(reply.send(result));
                }
            });
        } else {
            drop(reply);
        }

        match received.await {
            Ok(reply) => Ok(reply),
            Err(_) if self.world.chance(50) => {
                Err(Failure::new(FailureKind::Unreachable, Effect::Unknown, "reset"))
            }
            Err(_) => std::future::pending().await,
        }
    }
}

impl Host for Link {
    fn now(&self) -> Duration {
        self.world.start.elapsed() * (1_000_000 + self.gain) / 1_000_000
    }

    fn unix_millis(&self) -> u64 {
        (1_800_000_000_000 + u64::try_from(self.now().as_millis()).unwrap()).saturating_add_signed(self.skew)
    }

    fn random(&self) -> Result<u128, Failure> {
        Ok(self.world.below(u64::MAX).into())
    }
}

impl ObjectStore for Link {
    fn retry_after_for(&self, kind: RequestKind) -> Option<(Duration, Failure)> {
        let (retry_at, _) = self.world.faults().retry_at.filter(|(_, paused)| *paused == kind)?;
        let pause = retry_at.checked_duration_since(Instant::now())?;
        Some((pause, Failure::new(FailureKind::Busy, Effect::None, "429")))
    }

    fn place(&self) -> String {
        "the simulated store".into()
    }

    fn features(&self) -> Features {
        let mut features = Features::default();
        features.keyed_locks = self.world.conditions == Conditions::Obeyed;
        features
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        let key: String = key.to_owned();
        self.send(move |world| {
            let back: u64 = if world.chance(world.faults().stale) { 1 + world.below(3) } else { 0 };
            world.objects.get(&key, back.try_into().unwrap())
        })
        .await
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        let key = key.to_owned();
        let body = content.body.clone();
        let replaces = replaces.cloned();
        self.send(move |world| {
            let is_ignored = |current: Option<&Revision>| match world.conditions {
                Conditions::Obeyed | Conditions::NeverMet => false,
                Conditions::Lax => current.is_none(),
                Conditions::IgnoredOnCreate => replaces.is_none(),
                Conditions::IgnoredOnUpdate => replaces.is_some(),
            };
            if world.conditions == Conditions::NeverMet && replaces.is_some() {
                return None;
            }
            world.writes.fetch_add(1, Ordering::Relaxed);
            world
                .objects
                .write(&key, Some(&body), |current| current == replaces.as_ref() || is_ignored(current))
        })
        .await
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        if self.world.faults().throttles_lists {
            return Err(Failure::new(FailureKind::Busy, Effect::None, "503"));
        }

        let directory: String = directory.to_owned();
        self.send(move |world| world.objects.list(&directory)).await
    }

    async fn delete(&self, key: &str, revision: &Revision) -> Result<bool, Failure> {
        let key = key.to_owned();
        let revision = revision.clone();
        self.send(move |world| {
            let allows = |current: Option<&Revision>| {
                current == Some(&revision) || world.conditions == Conditions::Lax
            };
            world.objects.write(&key, None, allows).is_some()
        })
        .await
    }

    async fn examine(&self) -> Examination {
        support::examination()
    }
}

//! The races of the doctor and of the first nodes, on objects in memory whose writes have a flaw.
//! `simba-bucket` runs them on real servers.

mod support;

use std::{
    collections::BTreeSet,
    future::pending,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use simba_backend::{Backend, Effect, Examination, Failure, FailureKind, Finding, Level};
use simba_observed::{Content, Features, Listed, Object, ObjectStore, Observed, Revision};
use simba_tck::rig::{LEASE, PLENTY, owner};
use tokio::time::sleep;

use support::Objects;

/// What the server does with a write while another one is in progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Overlap {
    #[default]
    ChecksAgain,
    AcceptsCreate,
    AcceptsUpdate,
    Throttles,
    RefusesBoth,
    Hangs,
    RefusesSlowly,
}

#[derive(Debug, Default)]
struct Server {
    overlap: Overlap,
    obeys_conditions: bool,
    objects: Arc<Objects>,
    in_progress: AtomicU32,
    overlaps: AtomicU32,
    /// The bodies of the writes that overlapped.
    bodies: Mutex<BTreeSet<String>>,
}

impl ObjectStore for Server {
    fn place(&self) -> String {
        "memory".into()
    }

    fn features(&self) -> Features {
        let mut features = Features::default();
        features.obeys_conditions = self.obeys_conditions;
        features
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        Ok(self.objects.get(key, 0))
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        let was_met = self.objects.get(key, 0).map(|object| object.revision).as_ref() == replaces;
        let overlaps_before = self.overlaps.load(Relaxed);

        let is_second = self.in_progress.fetch_add(1, Relaxed) > 0;
        if is_second {
            self.overlaps.fetch_add(1, Relaxed);
            assert!(self.bodies.lock().unwrap().insert(content.body.clone()), "a write was repeated");
        }
        sleep(Duration::from_millis(20)).await;
        self.in_progress.fetch_sub(1, Relaxed);

        let skips_check = match self.overlap {
            Overlap::Throttles if is_second => {
                return Err(Failure::new(FailureKind::Busy, Effect::None, "slow down"));
            }
            Overlap::RefusesSlowly if is_second => {
                sleep(Duration::from_secs(2)).await;
                false
            }
            Overlap::Hangs if is_second => pending().await,
            Overlap::RefusesBoth if self.overlaps.load(Relaxed) > overlaps_before => return Ok(None),
            Overlap::AcceptsCreate => replaces.is_none(),
            Overlap::AcceptsUpdate => replaces.is_some(),
            _ => false,
        };
        Ok(self
            .objects
            .write(key, Some(&content.body), |current| was_met && (skips_check || current == replaces)))
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        Ok(self.objects.list(directory))
    }

    async fn delete(&self, key: &str, _: &Revision) -> Result<bool, Failure> {
        Ok(self.objects.write(key, None, |_| true).is_some())
    }

    async fn examine(&self) -> Examination {
        support::examination()
    }
}

/// The doctor's only finding about conditional writes.
async fn verdict(overlap: Overlap) -> Finding {
    let backend = Observed::new(Server { overlap, ..Server::default() });
    let examination = backend.examine(PLENTY).await;

    assert_eq!(backend.store().objects.list("session"), [], "{overlap:?} left objects behind");
    let [_, finding] = examination.findings.try_into().unwrap();
    finding
}

#[tokio::test(start_paused = true)]
async fn a_race_with_two_winners_fails_the_doctor() {
    for (overlap, what) in
        [(Overlap::AcceptsCreate, "simultaneous creates"), (Overlap::AcceptsUpdate, "simultaneous updates")]
    {
        let finding = verdict(overlap).await;
        assert!(finding.level == Level::Fail && finding.text.contains(what), "{finding:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_may_refuse_the_losers_in_any_way() {
    for overlap in [Overlap::ChecksAgain, Overlap::Throttles] {
        assert_eq!(verdict(overlap).await.level, Level::Ok, "{overlap:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_race_without_a_winner_or_an_end_is_only_a_note() {
    for (overlap, why) in [(Overlap::RefusesBoth, "refused all writes"), (Overlap::Hangs, "did not reply")] {
        let finding = verdict(overlap).await;
        assert!(finding.level == Level::Note && finding.text.contains(why), "{finding:?}");
    }
}

/// A new process on these objects.
fn process(objects: &Arc<Objects>, overlap: Overlap) -> Observed<Server> {
    Observed::new(Server { overlap, objects: Arc::clone(objects), ..Server::default() })
}

/// Starts a process within the default connect timeout. Returns how many races it has run.
async fn races_of_a_start(objects: &Arc<Objects>, overlap: Overlap) -> Result<u32, Failure> {
    let node = process(objects, overlap);
    node.open(LEASE, &owner(), Duration::from_secs(10)).await?;
    Ok(node.store().overlaps.load(Relaxed) / 3)
}

// Guarantee: A bucket server that is seen to accept two simultaneous writes is refused, until it passes the
// doctor's test.
#[tokio::test(start_paused = true)]
async fn nodes_refuse_a_racy_server_until_it_passes_the_doctor() {
    for flaw in [Overlap::AcceptsCreate, Overlap::AcceptsUpdate] {
        let objects = Arc::default();

        // The second process would not see the race.
        for overlap in [flaw, Overlap::ChecksAgain] {
            let refused = races_of_a_start(&objects, overlap).await.unwrap_err();
            assert!(
                refused.kind == FailureKind::Unsuitable && refused.message.contains("a race"),
                "{refused}"
            );
            // Its session is closed in the background.
            sleep(PLENTY).await;
        }

        process(&objects, Overlap::ChecksAgain).examine(PLENTY).await;
        assert_eq!(races_of_a_start(&objects, Overlap::ChecksAgain).await, Ok(10));
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_share_the_races_of_a_store_and_none_waits_long() {
    for (overlap, expected) in [
        (Overlap::ChecksAgain, [10, 0, 0, 0, 0, 0]),
        (Overlap::RefusesSlowly, [2, 2, 2, 2, 2, 0]),
        (Overlap::RefusesBoth, [40, 0, 0, 0, 0, 0]),
        (Overlap::Hangs, [1; 6]),
    ] {
        let objects = Arc::default();
        for races in expected {
            assert_eq!(races_of_a_start(&objects, overlap).await, Ok(races), "{overlap:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_obeys_conditions_is_not_raced() {
    let kubernetes = Observed::new(Server { obeys_conditions: true, ..Server::default() });
    kubernetes.open(LEASE, &owner(), PLENTY).await.unwrap();
    kubernetes.examine(PLENTY).await;

    assert_eq!(kubernetes.store().overlaps.load(Relaxed), 0);
}

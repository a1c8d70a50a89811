//! Members on which the work keeps failing.

use futures_util::FutureExt;
use simba::{OnError, testing::Cluster};
use tokio::time::{Instant, sleep};

use super::*;

/// The starts of the work: the node, the partition, and the time.
type Starts = Arc<Mutex<Vec<(&'static str, u32, Instant)>>>;

/// Joins with default settings. `work` says how the work of a partition fails here, if it does.
fn member(
    cluster: &Cluster,
    starts: &Starts,
    label: &'static str,
    (partitions, on_error): (u32, OnError),
    work: impl Fn(u32) -> &'static str + Send + Sync + 'static,
) {
    let group = cluster.node(label).build().unwrap().group("g", partitions).unwrap().on_error(on_error);
    let starts = Arc::clone(starts);
    let task = group.run_fn(move |partition| {
        starts.lock().unwrap().push((label, partition.index(), Instant::now()));
        let failure = work(partition.index());
        async move {
            match failure {
                "error" => return Err("no key"),
                "slow error" => {
                    return sleep(secs(20 + u64::from(partition.index()))).map(|()| Err("no key")).await;
                }
                "uneven error" => {
                    let token = partition.term().token().get();
                    return sleep(secs(1 + (token + u64::from(partition.index())) % 6))
                        .map(|()| Err("no key"))
                        .await;
                }
                "panic" => panic!("no key"),
                "subtask" => drop(partition.term().spawn(async { panic!("no key") })),
                _ => {}
            }
            partition.term().revoked().await;
            Ok(())
        }
    });
    task.unwrap().detach();
}

fn holders(cluster: &Cluster, partitions: u32) -> Vec<Option<String>> {
    (0..partitions).map(|index| cluster.holder(&format!("g.{index}"))).collect()
}

#[tokio::test(start_paused = true)]
async fn the_others_take_the_partitions_of_a_broken_member() {
    for settings in
        [(6, OnError::StepDown), (6, OnError::Restart), (1, OnError::StepDown), (60, OnError::StepDown)]
    {
        for failure in ["error", "slow error", "panic", "subtask"] {
            // Slow work of the highest partitions outlasts the minute after which work has worked.
            if failure == "slow error" && settings.0 == 60 {
                continue;
            }
            let cluster = Cluster::paused();
            let starts = Starts::default();
            member(&cluster, &starts, "broken", settings, move |_| failure);
            sleep(secs(1)).await;
            member(&cluster, &starts, "a", settings, |_| "");

            let limit = Instant::now() + secs(if failure == "slow error" { 130 } else { 65 });
            while holders(&cluster, settings.0).iter().any(|holder| holder.as_deref() != Some("a")) {
                assert!(Instant::now() < limit, "{failure} {settings:?}");
                sleep(secs(1)).await;
            }
        }
    }
}

/// A partition is free during its backoff, so such members swap theirs all the time.
#[tokio::test(start_paused = true)]
async fn several_broken_members_leave_too() {
    for partitions in [12, 32, 96] {
        let cluster = Cluster::paused();
        let starts = Starts::default();
        for (label, failure) in [("a", ""), ("b", "uneven error"), ("c", "uneven error")] {
            member(&cluster, &starts, label, (partitions, OnError::StepDown), move |_| failure);
            sleep(millis(700)).await;
        }

        let limit = Instant::now() + secs(120);
        while holders(&cluster, partitions).iter().any(|holder| holder.as_deref() != Some("a")) {
            assert!(Instant::now() < limit, "{partitions}: {:?}", holders(&cluster, partitions));
            sleep(secs(1)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_absence_outlasts_the_grace_period() {
    let cluster = Cluster::paused();
    for label in ["a", "broken"] {
        let group = cluster.node(label).build().unwrap().group("g", 6).unwrap().grace(secs(120));
        let task = group.run_fn(move |partition| async move {
            sleep(secs(2)).await;
            (label == "a").ok_or("no key")?;
            partition.term().revoked().await;
            Ok::<_, &str>(())
        });
        task.unwrap().detach();
        sleep(secs(1)).await;
    }

    sleep(secs(60)).await;
    let limit = Instant::now() + secs(140);
    while holders(&cluster, 6).iter().any(|holder| holder.as_deref() != Some("a")) {
        assert!(Instant::now() < limit, "{:?}", holders(&cluster, 6));
        sleep(secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn absences_double_up_to_ten_minutes_and_a_repaired_member_stays() {
    let cluster = Cluster::paused();
    let starts = Starts::default();
    let repaired_at = Instant::now() + secs(2_000);
    member(&cluster, &starts, "a", (2, OnError::StepDown), |_| "");
    member(&cluster, &starts, "b", (2, OnError::StepDown), move |_| {
        if Instant::now() < repaired_at { "error" } else { "" }
    });
    sleep(secs(2_400)).await;

    let times: Vec<_> =
        starts.lock().unwrap().iter().filter(|start| start.0 == "b").map(|start| start.2).collect();
    let minutes =
        times.windows(2).map(|pair| (pair[1] - pair[0]).as_secs() / 60).filter(|minutes| *minutes > 0);
    assert_eq!(Vec::from_iter(minutes), [1, 2, 4, 8, 10, 10]);
    assert!(holders(&cluster, 2).contains(&Some("b".to_owned())));
}

#[tokio::test(start_paused = true)]
async fn one_bad_partition_and_a_short_outage_move_nothing() {
    for on_error in [OnError::StepDown, OnError::Restart] {
        let cluster = Cluster::paused();
        let starts = Starts::default();
        for label in ["a", "b"] {
            let first_start = std::sync::OnceLock::new();
            let work = move |index| {
                let is_early = first_start.get_or_init(Instant::now).elapsed() < secs(8);
                if index == 0 || is_early { "error" } else { "" }
            };
            member(&cluster, &starts, label, (6, on_error), work);
        }

        sleep(secs(25)).await;
        let settled = Instant::now();
        sleep(secs(300)).await;
        assert!(
            starts.lock().unwrap().iter().all(|(_, index, at)| *index == 0 || *at < settled),
            "{on_error:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn partitions_that_fail_on_every_member_are_still_retried() {
    for (members, partitions) in [(&["a"][..], 1), (&["a"], 6), (&["a", "b", "c"], 6)] {
        let cluster = Cluster::paused();
        let starts = Starts::default();
        for label in members {
            member(&cluster, &starts, label, (partitions, OnError::StepDown), |_| "error");
        }
        sleep(secs(400)).await;

        for index in 0..partitions {
            let starts = starts.lock().unwrap();
            let mut times: Vec<_> =
                starts.iter().filter(|start| start.1 == index).map(|start| start.2).collect();
            times.push(Instant::now());
            let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
            assert!(longest < secs(90), "{members:?}: {longest:?}");
        }
    }
}

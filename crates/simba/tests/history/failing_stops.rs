//! Runs that fail, or wait for a retry, during the grace period of a stop.

use simba::Interrupt;

use super::*;

const HOURLY: &str = "every 3600s at 60s";

type Configure = fn(Schedule) -> Schedule;

/// Each attempt fails after ten seconds. The grace period is a minute.
fn failing_job(lab: &Lab, when: &str, configure: Configure) -> Election {
    let simba = lab.node("a");
    simba.set_grace(secs(60));

    let work = async |_| {
        tokio::time::sleep(secs(10)).await;
        Err::<(), _>("the client is closed")
    };
    configure(job(&simba, when)).run_fn(work).unwrap()
}

/// Returns the seconds that the stop has taken, and the outcomes of all attempts.
async fn stop(lab: &Lab, election: &Election) -> (u64, Vec<&'static str>) {
    let ((), took) = lab.timed("the close", election.client().close()).await;
    let attempts = outcomes(&lab.node("operator")).await;
    (took.as_secs(), attempts.into_iter().map(|(_, outcome)| outcome).collect())
}

async fn is_repeated(lab: &Lab, configure: Configure) -> bool {
    let log = Log::default();
    drop(log.start(configure(job(&lab.node("b"), HOURLY)), secs(1)));
    lab.run_for(secs(30)).await;
    log.seen() == [Some(60)]
}

#[tokio::test(start_paused = true)]
async fn only_at_least_once_turns_a_last_failure_in_a_stop_into_an_interruption() {
    let cases: [(Configure, &[&str]); 6] = [
        (|job| job.at_least_once(), &["interrupted"]),
        (|job| job.at_least_once().retries(1).retry_delay(HOUR), &["interrupted"]),
        (|job| job.at_least_once().timeout(secs(8)), &["interrupted"]),
        (|job| job.at_least_once().timeout(secs(2)).interrupt(Interrupt::Cooperative), &["timed_out"]),
        (|job| job.at_least_once().keep_failures(), &["failed"]),
        (|job| job, &["failed"]),
    ];

    for (case, (configure, expected)) in cases.into_iter().enumerate() {
        let lab = Lab::new();
        let election = failing_job(&lab, HOURLY, configure);
        lab.run_for(secs(65)).await;

        assert_eq!(stop(&lab, &election).await.1, expected, "{case}");
        assert_eq!(is_repeated(&lab, configure).await, expected.contains(&"interrupted"), "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_manual_run_and_a_fixed_delay_keep_their_failures() {
    let lab = Lab::new();
    let election = failing_job(&lab, HOURLY, Schedule::at_least_once);
    lab.run_for(secs(1)).await;
    lab.run("the start", election.client().trigger("job").unwrap().start(secs(30))).await.unwrap();
    assert_eq!(stop(&lab, &election).await.1, ["failed"]);

    let lab = Lab::new();
    let election = failing_job(&lab, "60s after each run", Schedule::at_least_once);
    lab.run_for(secs(65)).await;
    assert_eq!(stop(&lab, &election).await.1, ["failed"]);
}

#[tokio::test(start_paused = true)]
async fn a_stop_leaves_the_retry_of_a_scheduled_run_to_the_next_leader() {
    let at_most_once: Configure = |job| job.retries(1).retry_delay(secs(20));
    let at_least_once: Configure = |job| job.retries(1).retry_delay(secs(20)).at_least_once();

    for configure in [at_most_once, at_least_once] {
        // The first attempt fails at 70.
        for (second, waited) in [(65, 5), (89, 0)] {
            let lab = Lab::new();
            let election = failing_job(&lab, HOURLY, configure);
            lab.run_for(secs(second)).await;

            assert_eq!(stop(&lab, &election).await, (waited, vec!["running"]), "{second}");
            assert!(is_repeated(&lab, configure).await, "{second}");
            assert_eq!(outcomes(&lab.node("operator")).await, [(60, "failed"), (60, "succeeded")]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_waits_for_the_retry_of_a_manual_run_only_within_the_grace_period() {
    // The first attempt fails at 11, and its retry at 121.
    for (seconds, waited, expected) in [(5, 5, vec!["interrupted"]), (65, 55, vec!["failed", "failed"])] {
        let lab = Lab::new();
        let election = failing_job(&lab, "every 3600s", |job| job.retries(1).retry_delay(secs(100)));
        lab.run_for(secs(1)).await;
        lab.run("the start", election.client().trigger("job").unwrap().start(secs(30))).await.unwrap();
        account::until(&lab, 1 + seconds).await;

        assert_eq!(stop(&lab, &election).await, (waited, expected), "{seconds}");
    }
}

//! The commands that alerts print: worlds in which operators follow them, and single situations.

use std::sync::Arc;

use simba::{
    Simba,
    schedule::{CancelError, PauseOptions, Refusal, RunOutcome, Tick, TriggerError, TriggeredRun},
};

use super::{
    examples::{Runs, at, job, node, run, until},
    judge_worlds,
    pages::Pager,
    scene::HostClock,
    world::readers::FIRST_SEED_WITH_READERS as FIRST,
};
use crate::{fresh_seeds, site::ms};

const EVENTS: &str = "advised repair, repair after a success, repair after a manual run, refused repair, \
    repair without a result, advised cancel, cancel during another attempt, outage during advice, outage, lossy network";

#[test]
fn more_worlds_follow_each_alert_late_and_twice() {
    judge_worlds(FIRST..FIRST + 50).assert_reached(EVENTS);
}

#[test]
#[ignore = "the sweep of a release, which needs an optimized build; `cargo xtask all` runs it"]
fn thorough_fresh_worlds_follow_each_alert() {
    let seeds = fresh_seeds(1_000);
    judge_worlds(FIRST + seeds.start..FIRST + seeds.end).assert_reached(EVENTS);
}

fn messages(pager: &Pager) -> Vec<String> {
    pager.0.lock().unwrap().iter().map(ToString::to_string).collect()
}

async fn repair(simba: &Simba, second: u64) -> Result<TriggeredRun, TriggerError> {
    let job = simba.inspect().existing("payroll").await?;
    simba.trigger("payroll")?.repair(&job, at(second))?.unless_cleared().start(ms(60_000)).await
}

#[test]
fn an_uncertain_run_gets_the_last_success_and_no_trigger() {
    run(async |site| {
        let pager = Pager::default();
        let simba = pager.node(site);
        let work = async |tick: Tick| {
            // The second run returns as if it had finished, although its check has failed.
            let needed = if tick.planned_instant() == at(100) { 0 } else { 60_000 };
            tick.term().ensure_valid(ms(needed)).ok();
        };
        let _job = job(&simba, "every 100s").run_fn(work).unwrap();
        until(site, 290).await;

        let [message] = messages(&pager).try_into().unwrap();
        assert!(message.contains("last success: 2026-01-01T00:01:4"), "{message}");
        assert!(message.contains("simba history payroll") && !message.contains("--at"), "{message}");
    });
}

#[test]
fn a_failed_manual_run_offers_only_its_own_repair() {
    // The runs for the seconds 10 and 210 are owed.
    for (second, offered) in [(Some(10), Some("2026-01-01T00:00:10Z")), (Some(5), None), (None, None)] {
        run(async |site| {
            let pager = Pager::default();
            let simba = pager.node(site);
            let _job = Runs::default().start(job(&simba, "every 200s at 10s"), 1, |_| true);
            until(site, 220).await;

            let mut trigger = simba.trigger("payroll").unwrap();
            if let Some(second) = second {
                trigger = trigger.at(at(second)).unwrap();
            }
            trigger.start(ms(20_000)).await.unwrap();
            until(site, 300).await;

            let [_, message] = messages(&pager).try_into().unwrap();
            let command = message.split_once("simba repair ").map(|(_, command)| command.to_owned());
            assert_eq!(command, offered.map(|time| format!("payroll --at {time}")));
            assert!(message.contains("simba history payroll --owed"), "{message}");
        });
    }
}

#[test]
fn an_advised_repair_runs_nothing_during_or_after_run_now() {
    for second in [50, 100] {
        run(async |site| {
            let simba = node(site);
            let runs = Runs::default();
            let _job = runs.start(job(&simba, "every 3600s at 10s"), 20, |tick| !tick.is_manual());
            until(site, 40).await;
            simba.trigger("payroll").unwrap().start(ms(20_000)).await.unwrap();

            until(site, second).await;
            let Err(TriggerError::Refused(refused)) = repair(&simba, 10).await else { panic!("not refused") };
            assert_eq!((refused.reason, runs.seconds().len()), (Refusal::Cleared, 2));
        });
    }
}

#[test]
fn a_run_stays_cleared_after_run_now_on_a_clock_that_was_set_back() {
    run(async |site| {
        let clock = Arc::new(HostClock::new(site.time, 0));
        let leader = site.add_node().1.clock(Arc::<HostClock>::clone(&clock)).build().unwrap();
        let runs = Runs::default();
        let _job = runs.start(job(&leader, "every 3600s at 100s"), 1, |tick| !tick.is_manual());
        let operator = node(site);

        for (second, ahead) in [(120, 0), (150, -90_000)] {
            until(site, second).await;
            clock.set_ahead(ahead);
            let manual = operator.trigger("payroll").unwrap().start(ms(20_000)).await.unwrap();
            assert!(manual.end().await.unwrap().is_success());
        }

        until(site, 250).await;
        let Err(TriggerError::Refused(refused)) = repair(&operator, 100).await else { panic!("not refused") };
        assert_eq!((refused.reason, runs.seconds().len()), (Refusal::Cleared, 3));
    });
}

#[test]
fn a_late_cancel_spares_the_retry() {
    run(async |site| {
        let simba = node(site);
        let runs = Runs::default();
        let _job = runs.start(job(&simba, "every 3600s at 10s").retries(1), 20, |tick| tick.retry() == 0);
        let store = simba.inspect();

        // Before the retry, and during it.
        for second in [35, 45] {
            until(site, second).await;
            let late = store.cancel_attempt("payroll", Some(at(10)), Some(at(10)), "ops", ms(20_000)).await;
            std::assert_matches!(late, Err(CancelError::OtherAttempt(_)));
        }

        until(site, 100).await;
        assert_eq!(store.history("payroll").await.unwrap().runs[0].outcome, RunOutcome::Succeeded);
    });
}

#[test]
fn a_cancel_spares_the_next_repair_on_a_clock_that_was_set_back() {
    for is_repair in [false, true] {
        run(async |site| {
            let clock = Arc::new(HostClock::new(site.time, 0));
            let leader = site.add_node().1.clock(Arc::<HostClock>::clone(&clock)).build().unwrap();
            let schedule = job(&leader, "every 3600s at 10s").initial_delay(ms(100_000));
            let _job = Runs::default().start(schedule, 20, |tick| !tick.is_manual());
            let operator = node(site);

            until(site, 110).await;
            if is_repair {
                until(site, 125).await;
                repair(&operator, 10).await.unwrap();
            }
            let cancelled = operator.inspect().cancel_run("payroll", "ops", ms(20_000)).await.unwrap();
            assert_eq!((cancelled.outcome, cancelled.manual), (RunOutcome::Cancelled, is_repair));

            clock.set_ahead(-60_000);
            let end = repair(&operator, 10).await.unwrap().end().await.unwrap();
            assert!(end.is_success(), "{end:?}, after a cancelled repair: {is_repair}");
        });
    }
}

#[test]
fn a_cancel_of_a_repair_reaches_its_retry() {
    run(async |site| {
        let runs = Runs::default();
        let schedule = job(&node(site), "every 3600s at 10s").retries(1).retry_delay(ms(1_000));
        let _job = runs.start(schedule, 3, |_| true);
        let operator = node(site);

        // The attempt ends before its leader looks for a request.
        until(site, 30).await;
        repair(&operator, 10).await.unwrap();
        let cancelled = operator.inspect().cancel_run("payroll", "ops", ms(20_000)).await.unwrap();
        assert_eq!((cancelled.outcome, runs.seconds().len()), (RunOutcome::Cancelled, 3));
    });
}

#[test]
fn a_bulk_repair_leaves_out_what_an_operator_has_stopped() {
    run(async |site| {
        let simba = node(site);
        let _job = Runs::default().start(job(&simba, "every 100s"), 20, |_| true);
        let store = simba.inspect();

        until(site, 205).await;
        store.cancel_run("payroll", "ops", ms(20_000)).await.unwrap();
        store.pause_schedule("payroll", PauseOptions::default()).await.unwrap();
        until(site, 350).await;

        let owed = store.existing("payroll").await.unwrap().owed_list(at(350));
        assert_eq!(
            Vec::from_iter(owed.given_up().map(|time| time.state())),
            ["failed", "cancelled", "paused"]
        );
        assert_eq!(Vec::from_iter(owed.to_repair().map(|time| time.scheduled)), [at(100)]);
    });
}

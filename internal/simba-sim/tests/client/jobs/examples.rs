//! Exact results of single situations, where the random worlds check only bounds.

use std::sync::{Arc, Mutex};

use simba::{
    Election, Interrupt, PlannedInstant, Simba, Timing,
    schedule::{
        Missed, PauseOptions, Schedule, State, Tick,
        alerts::{Advice, Alerts, Condition, JobAlert, Route, Rules},
    },
};
use tokio::time::sleep;

use crate::{
    rng::Rng,
    site::{Setup, SimulatedSite, WALL, ms},
};

pub(super) fn run(world: impl AsyncFnOnce(&SimulatedSite)) {
    let setup = Setup { delay: (1, 1), has_token_gaps: true, has_only_jobs: true, ..Setup::default() };
    assert_eq!(SimulatedSite::run(setup, Rng::new(1), false, world).violation, None);
}

pub(super) fn node(site: &SimulatedSite) -> Simba {
    site.add_node().1.build().unwrap()
}

pub(super) fn job(simba: &Simba, when: &str) -> Schedule {
    simba.schedule("payroll", when.parse().unwrap()).unwrap()
}

pub(super) fn at(second: u64) -> PlannedInstant {
    PlannedInstant::from_millis(WALL + second * 1_000).unwrap()
}

pub(super) async fn until(site: &SimulatedSite, second: u64) {
    site.time.sleep_until(second * 1_000).await;
}

pub(super) async fn state(site: &SimulatedSite, simba: &Simba) -> State {
    let found = simba.inspect().schedule("payroll").await.unwrap().unwrap();
    found.status(at(site.time.elapsed() / 1_000)).state
}

#[derive(Clone, Default)]
pub(super) struct Runs(pub(super) Arc<Mutex<Vec<Tick>>>);

impl Runs {
    /// Each attempt takes so many seconds.
    pub(super) fn start(&self, schedule: Schedule, takes: u64, fails: fn(&Tick) -> bool) -> Election {
        let work = move |tick: Tick, runs: Self| async move {
            runs.0.lock().unwrap().push(tick.clone());
            sleep(ms(takes * 1_000)).await;
            if fails(&tick) { Err("failed") } else { Ok(()) }
        };
        schedule.run(self.clone(), work).unwrap()
    }

    pub(super) fn seconds(&self) -> Vec<u64> {
        self.0.lock().unwrap().iter().map(|tick| (tick.planned_millis() - WALL) / 1_000).collect()
    }
}

/// The alerts that a new process sends by its checks alone, up to this second.
pub(super) async fn alerts(
    site: &SimulatedSite,
    simba: &Simba,
    rules: Rules,
    second: u64,
    mailer_works: bool,
) -> Vec<JobAlert> {
    let alerts = Alerts::new(Arc::new(site.time), *simba.timing());
    alerts.connected(simba);
    let job =
        alerts.watch(&simba::LeaseName::new("payroll").unwrap(), rules, vec![Route::new("mail", (), ())]);

    let sent = Mutex::new(Vec::new());
    while site.time.elapsed() < second * 1_000 {
        sleep(alerts.time_until_check(&job)).await;
        let deliver = async |_, alert: JobAlert| {
            sent.lock().unwrap().push(alert);
            mailer_works
        };
        alerts.check(&job, deliver).await;
    }
    sent.into_inner().unwrap()
}

pub(super) fn conditions(alerts: &[JobAlert]) -> Vec<Condition> {
    alerts.iter().map(|alert| alert.change.condition).collect()
}

#[test]
fn a_lone_node_doubles_its_patience_although_tokens_have_gaps() {
    run(async |site| {
        let runs = Runs::default();
        let _job = runs.start(job(&node(site), "every 1s"), 0, |_| true);
        until(site, 70).await;

        let ticks = runs.0.lock().unwrap();
        let terms: Vec<_> = ticks.chunk_by(|one, next| one.token() == next.token()).map(<[_]>::len).collect();
        assert_eq!(terms[..3], [3, 6, 12]);
    });
}

#[test]
fn a_backfill_counts_only_for_its_own_time() {
    run(async |site| {
        let simba = node(site);
        let _job = Runs::default().start(job(&simba, "every 3600s at 20s"), 0, |tick| !tick.is_manual());

        for (now, time, expected) in [(30, 1, State::Failing), (60, 20, State::Ok)] {
            until(site, now).await;
            simba.trigger("payroll").unwrap().at(at(time)).unwrap().start(ms(20_000)).await.unwrap();
            until(site, now + 25).await;
            assert_eq!(state(site, &simba).await, expected, "after the run for {time}");
        }
    });
}

#[test]
fn no_run_is_claimed_only_to_be_stopped() {
    for due in 38..44 {
        run(async |site| {
            let timing = Timing::builder().lease(ms(50_000)).renew(ms(5_000)).build().unwrap();
            let simba = site.add_node().1.timing(timing).build().unwrap();
            let runs = Runs::default();
            let schedule = job(&simba, &format!("every 3600s at {due}s")).stop_margin(ms(10_000));
            let _job = runs.start(schedule, 0, |tick| tick.term().remaining() <= ms(10_000));

            // Claims work again before renewals do.
            site.state().nodes[0].failing_call = Some(("keep-alive", 45_000));

            until(site, 100).await;
            assert_eq!(runs.seconds(), [due]);
            assert_eq!(state(site, &simba).await, State::Ok, "due at {due}");
        });
    }
}

#[test]
fn a_stop_passes_the_waiting_run_on_however_late_the_next_leader_comes() {
    run(async |site| {
        let runs = Runs::default();
        let start = |simba: &Simba| {
            runs.start(job(simba, "every 3600s at 10s").missed(Missed::Skip).lock("db").unwrap(), 1, |_| {
                false
            })
        };
        let held = node(site).lock("db").unwrap().acquire().await.unwrap();
        let first = node(site);
        let _stopped = start(&first);

        until(site, 200).await;
        first.close().await;
        drop(held);

        until(site, 500).await;
        let _job = start(&node(site));
        until(site, 520).await;
        assert_eq!(runs.seconds(), [10]);
    });
}

#[test]
fn a_run_that_is_cancelled_after_a_crash_does_not_restart() {
    run(async |site| {
        let runs = Runs::default();
        let start =
            |simba: &Simba| runs.start(job(simba, "every 3600s at 10s").at_least_once(), 60, |_| false);
        let _dead = start(&node(site));
        until(site, 12).await;
        site.state().nodes[0].is_dead = true;

        let standby = node(site);
        let _job = start(&standby);
        standby.inspect().cancel_run("payroll", "operator", ms(1_000)).await.unwrap_err();

        until(site, 100).await;
        assert_eq!(runs.seconds(), [10]);
        assert_eq!(state(site, &standby).await, State::Ok);
    });
}

#[test]
fn an_upload_waits_for_the_retry_of_its_dump() {
    run(async |site| {
        let simba = node(site);
        let runs = Runs::default();
        let upload = simba.schedule("upload", "every 100s at 11s".parse().unwrap()).unwrap();
        let _upload = runs.start(upload.lock("db").unwrap(), 1, |_| false);
        let _dump = runs.start(job(&simba, "every 100s at 10s").retries(1).lock("db").unwrap(), 3, |tick| {
            tick.retry() == 0
        });

        until(site, 60).await;
        assert_eq!(runs.seconds(), [10, 10, 11]);
    });
}

#[test]
fn an_alert_names_the_holder_of_the_lock_and_a_pause_names_the_waiting_run() {
    run(async |site| {
        let _held = node(site).lock("db").unwrap().acquire().await.unwrap();
        let simba = node(site);
        let _job = Runs::default().start(job(&simba, "every 3600s at 10s").lock("db").unwrap(), 1, |_| false);

        let sent = alerts(site, &simba, Rules::default(), 200, true).await;
        assert_eq!(conditions(&sent), [Condition::Overdue]);
        std::assert_matches!(sent[0].advice, Advice::Waits(_, None));
        assert_eq!(sent[0].holders[0].node.as_str(), "n0");

        let paused = simba.inspect().pause_schedule("payroll", PauseOptions::default()).await.unwrap();
        assert_eq!(paused.discarded, Some(at(10)));
    });
}

#[test]
fn a_job_that_keeps_failing_sends_reminders() {
    for (remind_after, expected) in [(None, &[100][..]), (Some(ms(200_000)), &[100, 300, 500])] {
        run(async |site| {
            let simba = node(site);
            let _job = Runs::default().start(job(&simba, "every 100s"), 1, |_| true);

            let sent = alerts(site, &simba, Rules { remind_after, ..Rules::default() }, 650, true).await;
            let times: Vec<_> =
                sent.iter().map(|alert| alert.change.run.as_ref().unwrap().scheduled).collect();
            assert_eq!(times, expected.iter().copied().map(at).collect::<Vec<_>>());
        });
    }
}

#[test]
fn another_process_delivers_what_a_broken_mailer_has_left() {
    run(async |site| {
        let simba = node(site);
        let _job =
            Runs::default().start(job(&simba, "every 100s"), 1, |tick| tick.planned_instant() == at(100));
        assert!(!alerts(site, &simba, Rules::default(), 600, false).await.is_empty());

        let sent = alerts(site, &node(site), Rules::default(), 1_000, true).await;
        assert_eq!(conditions(&sent), [Condition::Failing, Condition::Healthy]);
        assert_eq!(sent[0].advice, Advice::CaughtUp);
    });
}

#[test]
fn a_job_that_hangs_again_after_a_cancellation_alerts_again() {
    run(async |site| {
        let simba = node(site);
        let _job = Runs::default().start(job(&simba, "every 10s").missed(Missed::Skip), 10_000, |_| false);

        for (second, expected) in
            [(200, &[Condition::Hung][..]), (400, &[Condition::Healthy, Condition::Hung])]
        {
            assert_eq!(conditions(&alerts(site, &simba, Rules::default(), second, true).await), expected);
            simba.inspect().cancel_run("payroll", "operator", ms(20_000)).await.unwrap();
        }
    });
}

#[test]
fn a_failure_that_cannot_be_recorded_never_counts_as_a_success() {
    run(async |site| {
        let _job = Runs::default().start(job(&node(site), "every 3600s at 10s"), 2, |_| true);
        until(site, 11).await;
        site.state().nodes[0].failing_call = Some(("write", u64::MAX));

        // The first call after the run is lost.
        until(site, 11).await;
        site.state().nodes[0].cut_until = 12_100;

        until(site, 40).await;
        assert_eq!(state(site, &node(site)).await, State::Failing);
    });
}

#[test]
fn a_retry_that_gives_way_to_the_next_run_does_not_make_it_missed() {
    run(async |site| {
        let runs = Runs::default();
        let schedule = job(&node(site), "every 60s at 10s").missed(Missed::Skip).retries(1);
        let _job = runs.start(schedule.lock("db").unwrap(), 1, |tick| tick.planned_instant() == at(10));

        until(site, 15).await;
        let held = node(site).lock("db").unwrap().acquire().await.unwrap();
        until(site, 80).await;
        drop(held);

        until(site, 100).await;
        assert_eq!(runs.seconds(), [10, 70]);
    });
}

#[test]
fn a_step_down_passes_on_a_time_that_comes_while_a_manual_run_finishes() {
    run(async |site| {
        let runs = Runs::default();
        let start = |simba: &Simba| {
            let schedule = job(simba, "every 3600s at 25s").missed(Missed::Skip);
            runs.start(schedule.interrupt(Interrupt::Graceful), 30, |_| false)
        };
        let timing = Timing::builder().lease(ms(120_000)).renew(ms(5_000)).build().unwrap();
        let leader = start(&site.add_node().1.timing(timing).build().unwrap());
        until(site, 1).await;
        let standby = node(site);
        let _job = start(&standby);
        standby.trigger("payroll").unwrap().start(ms(20_000)).await.unwrap();

        until(site, 12).await;
        drop(leader.step_down(ms(100_000)));

        until(site, 80).await;
        assert_eq!(runs.seconds()[1..], [25]);
    });
}

#[test]
fn a_stop_during_a_brief_outage_passes_the_waiting_run_on() {
    run(async |site| {
        let runs = Runs::default();
        let start = |simba: &Simba| {
            let schedule = job(simba, "every 3600s at 10s").missed(Missed::Skip);
            runs.start(schedule.lock("db").unwrap(), 1, |_| false)
        };
        let first = node(site);
        let _stopped = start(&first);
        let held = node(site).lock("db").unwrap().acquire().await.unwrap();

        until(site, 101).await;
        let _standby = start(&node(site));
        site.state().nodes[0].writes_break_until = 103_000;
        first.close().await;
        drop(held);

        until(site, 150).await;
        assert_eq!(runs.seconds(), [10]);
    });
}

#[test]
fn a_pause_names_the_run_that_waits_for_a_leader() {
    run(async |site| {
        let simba = node(site);
        let stopped = Runs::default().start(job(&simba, "every 3600s at 60s"), 1, |_| false);
        until(site, 5).await;
        stopped.stop().await;

        until(site, 100).await;
        for expected in [Some(at(60)), None] {
            let paused = simba.inspect().pause_schedule("payroll", PauseOptions::default()).await.unwrap();
            assert_eq!(paused.discarded, expected);
        }
    });
}

#[test]
fn a_cancellation_waits_through_a_brief_outage() {
    run(async |site| {
        let _job = Runs::default().start(job(&node(site), "every 3600s at 10s"), 600, |_| false);
        let store = node(site).inspect();
        until(site, 11).await;

        let outage = async {
            until(site, 12).await;
            site.state().nodes[1].failing_call = Some(("read", 14_000));
        };
        tokio::join!(store.cancel_run("payroll", "operator", ms(20_000)), outage).0.unwrap();
    });
}

#[test]
fn an_outage_does_not_bring_back_an_alert_that_another_node_has_delivered() {
    run(async |site| {
        let broken = node(site);
        let working = node(site);
        let _job = Runs::default().start(job(&working, "every 3600s at 10s"), 1, |_| true);

        let take_over = async {
            until(site, 30).await;
            let sent = alerts(site, &working, Rules::default(), 45, true).await;
            site.state().nodes[0].cut_until = u64::MAX;
            sent
        };
        let (failed, delivered) =
            tokio::join!(alerts(site, &broken, Rules::default(), 400, false), take_over);

        assert_eq!(conditions(&delivered), [Condition::Failing]);
        assert_eq!(conditions(&failed), [Condition::Failing]);
    });
}

#[test]
fn a_second_takeover_keeps_a_time_that_came_while_another_host_had_the_job() {
    run(async |site| {
        let runs = Runs::default();
        let start =
            |simba: &Simba| runs.start(job(simba, "every 3600s at 10s").lock("db").unwrap(), 1, |_| false);
        let held = node(site).lock("db").unwrap().acquire().await.unwrap();

        let first = node(site);
        let _stopped = start(&first);
        let second = node(site);
        second.local_schedule(&simba::LeaseName::new("payroll").unwrap()).switch_off();

        until(site, 20).await;
        let leader = start(&second);
        first.close().await;

        until(site, 40).await;
        leader.step_down(ms(1_000)).await;
        drop(held);

        until(site, 80).await;
        assert_eq!(runs.seconds(), [10]);
    });
}

#[test]
fn a_job_that_hangs_sends_reminders() {
    run(async |site| {
        let simba = node(site);
        let _job = Runs::default().start(job(&simba, "every 100s"), 10_000, |_| false);

        let rules = Rules { remind_after: Some(ms(200_000)), ..Rules::default() };
        let sent = alerts(site, &simba, rules, 850, true).await;
        assert_eq!(conditions(&sent), [Condition::Hung; 3]);
    });
}

#[test]
fn only_an_initial_delay_lets_many_deploys_postpone_a_run() {
    for (deploys, waits, expected) in [(4, false, &[][..]), (1, true, &[]), (4, true, &[Condition::Overdue])]
    {
        run(async |site| {
            let simba = node(site);
            let start = || {
                let job = job(&node(site), "200s after each run");
                let job = if waits { job.initial_delay(ms(200_000)) } else { job };
                Runs::default().start(job, 1, |_| false)
            };
            let deploy = async {
                let mut leader = start();
                for number in 1..=deploys {
                    until(site, number * 190).await;
                    leader.stop().await;
                    leader = start();
                }
                leader
            };

            let (sent, _leader) = tokio::join!(alerts(site, &simba, Rules::default(), 800, true), deploy);
            assert_eq!(conditions(&sent), expected);
            assert!(sent.iter().all(|alert| matches!(alert.advice, Advice::Postponed(_))));
        });
    }
}

#[test]
fn a_run_is_overdue_once_its_queue_stands_still() {
    wait_in_queue(600, 610, 650);
}

#[test]
fn more_worlds_a_run_in_a_moving_queue_is_overdue_after_an_hour() {
    wait_in_queue(5_000, 3_600, 3_640);
}

fn wait_in_queue(moves_until: u64, ok_at: u64, overdue_at: u64) {
    run(async |site| {
        let simba = node(site);
        simba.set_max_running(std::num::NonZeroU32::new(1));
        let mut jobs = Vec::new();
        for number in 0..moves_until / 50 {
            let ahead =
                simba.schedule(&format!("ahead-{number:03}"), "every 86400s at 9s".parse().unwrap()).unwrap();
            let takes = if number == moves_until / 50 - 1 { 10_000 } else { 50 };
            jobs.push(Runs::default().start(ahead, takes, |_| false));
        }
        let _job = Runs::default().start(job(&simba, "every 86400s at 10s"), 1, |_| false);

        until(site, ok_at).await;
        assert_eq!(state(site, &simba).await, State::Waiting);
        until(site, overdue_at).await;
        assert_eq!(state(site, &simba).await, State::Overdue);
    });
}

#[test]
fn overdue_after_says_how_late_a_run_may_start() {
    for allowed in [10, 600] {
        run(async |site| {
            let _held = node(site).lock("db").unwrap().acquire().await.unwrap();
            let simba = node(site);
            let schedule = job(&simba, "every 3600s at 30s").overdue_after(ms(allowed * 1_000));
            let _job = Runs::default().start(schedule.lock("db").unwrap(), 1, |_| false);

            let states = async {
                until(site, 30 + allowed - 1).await;
                let before = state(site, &simba).await;
                until(site, 30 + allowed + 1).await;
                [before, state(site, &simba).await]
            };
            let (sent, states) =
                tokio::join!(alerts(site, &simba, Rules::default(), 30 + allowed + 30, true), states);

            assert_eq!(states, [State::Waiting, State::Overdue]);
            assert_eq!(conditions(&sent), [Condition::Overdue]);
        });
    }
}

#[test]
fn the_advice_is_about_the_run_that_the_alert_names() {
    run(async |site| {
        let simba = node(site);
        let _job = Runs::default().start(job(&simba, "every 100s"), 1, |_| true);
        alerts(site, &simba, Rules::default(), 320, false).await;

        let sent = alerts(site, &simba, Rules::default(), 390, true).await;
        assert_eq!(sent[0].advice, Advice::Trigger { at: at(100), had_started: true });
    });
}

//! Two events that meet too rarely in the random worlds of CI.

use std::{
    iter::repeat,
    num::NonZeroU32,
    sync::{Arc, Mutex},
};

use simba::{
    Interrupt, LeaseName, control,
    schedule::{
        MarkDoneError, Missed, PauseOptions, Preview, RunOutcome, ScheduleOptions, State, Tick,
        alerts::{Alerts, Condition, JobAlert, Route, Rules},
    },
};
use simba_backend::RecordKind;
use tokio::time::sleep;

use super::examples::{Runs, alerts, at, conditions, job, node, run, state, until};
use crate::site::ms;

#[test]
fn a_run_that_was_interrupted_under_a_fixed_delay_alerts_although_the_next_leader_restarts_runs() {
    run(async |site| {
        let _dead = Runs::default().start(job(&node(site), "10s after each run"), 60, |_| false);
        until(site, 15).await;
        site.state().nodes[0].is_dead = true;

        let simba = node(site);
        let _job = Runs::default().start(job(&simba, "every 3600s").at_least_once(), 1, |_| false);
        until(site, 50).await;
        assert_eq!(
            conditions(&alerts(site, &simba, Rules::default(), 100, true).await),
            [Condition::Failing]
        );
    });
}

#[test]
fn the_views_know_of_a_run_that_waits_since_a_former_expression() {
    run(async |site| {
        let start =
            |when| Runs::default().start(job(&node(site), when).initial_delay(ms(100_000)), 1, |_| false);
        let first = start("every 60s at 10s");
        until(site, 20).await;
        first.stop().await;
        let _job = start("every 86400s at 40000s");

        until(site, 30).await;
        let store = node(site).inspect();
        let found = store.schedule("payroll").await.unwrap().unwrap();
        let when = "every 86400s at 50000s".parse().unwrap();
        assert_eq!(
            Preview::of(Some(&found), &when, &ScheduleOptions::default(), None, at(30)).runs,
            [at(10)]
        );
        assert_eq!(found.owed(at(30))[0].scheduled, at(10));
        assert_eq!(
            store.pause_schedule("payroll", PauseOptions::default()).await.unwrap().discarded,
            Some(at(10))
        );
    });
}

#[test]
fn a_drain_can_end_before_its_handovers_have_begun() {
    run(async |site| {
        let simba = node(site);
        let runs = Runs::default();
        let _job = runs.start(job(&simba, "every 60s at 10s"), 20, |_| false);
        until(site, 15).await;

        // One poll begins the drain, and lets no other task run.
        tokio::select! {
            biased;
            () = control::drain_client(&simba, ms(600_000)) => {}
            () = std::future::ready(()) => {}
        }
        control::resume_client(&simba);

        until(site, 100).await;
        assert_eq!(runs.seconds(), [10, 70]);
    });
}

#[test]
fn a_run_from_before_the_limit_moves_the_queue() {
    run(async |site| {
        let simba = node(site);
        let ahead = |name, when: &str, takes| {
            Runs::default().start(simba.schedule(name, when.parse().unwrap()).unwrap(), takes, |_| false)
        };
        let _ahead = [ahead("dump", "every 3600s at 5s", 55), ahead("upload", "every 3600s at 15s", 600)];
        let _job = Runs::default().start(job(&simba, "every 3600s at 20s"), 1, |_| false);

        sleep(ms(10_000)).await;
        simba.set_max_running(NonZeroU32::new(1));

        until(site, 100).await;
        assert_eq!(state(site, &simba).await, State::Waiting);
    });
}

#[test]
fn a_repair_during_a_pause_is_no_recovery_while_a_later_time_is_lost() {
    run(async |site| {
        let simba = node(site);
        let start =
            || Runs::default().start(job(&simba, "every 200s at 10s").missed(Missed::Skip), 1, |_| false);
        let first = start();
        until(site, 5).await;
        first.stop().await;

        until(site, 220).await;
        let _job = start();
        assert_eq!(
            conditions(&alerts(site, &simba, Rules::default(), 260, true).await),
            [Condition::Overdue]
        );

        simba.inspect().pause_schedule("payroll", PauseOptions::default()).await.unwrap();
        simba.trigger("payroll").unwrap().at(at(1)).unwrap().start(ms(20_000)).await.unwrap();
        assert_eq!(conditions(&alerts(site, &simba, Rules::default(), 380, true).await), []);
    });
}

#[test]
fn a_trigger_never_names_the_successor_of_the_leader_that_ran_it() {
    run(async |site| {
        let first = node(site);
        let leader = Runs::default().start(job(&first, "every 3600s"), 0, |_| false);
        until(site, 1).await;
        let _standby = Runs::default().start(job(&node(site), "every 3600s"), 0, |_| false);

        // The operator's reads fail until the standby has taken over.
        let operator = node(site);
        let trigger = operator.trigger("payroll").unwrap();
        let hand_over = async {
            until(site, 2).await;
            site.state().nodes[2].failing_call = Some(("read", 25_000));
            until(site, 12).await;
            leader.stop().await;
        };
        let (started, ()) = tokio::join!(trigger.start(ms(60_000)), hand_over);

        assert!(operator.inspect().who("payroll").await.unwrap().unwrap().held.is_some());
        assert!(started.unwrap().leader().is_none_or(|leader| leader.node.as_str() == "n0"));
    });
}

#[test]
fn a_stop_that_interrupts_a_run_passes_on_a_time_that_comes_during_the_handover() {
    for interrupt in [Interrupt::Drop, Interrupt::Cooperative] {
        run(async |site| {
            let runs = Runs::default();
            let schedule = || job(&node(site), "every 30s at 2s").missed(Missed::Skip).interrupt(interrupt);
            let leader = runs.start(schedule(), 59, |_| true);
            until(site, 1).await;
            let _standby = runs.start(schedule(), 1, |_| false);

            // The standby takes over only after the time of second 62.
            until(site, 60).await;
            site.state().nodes[1].cut_until = 63_000;
            leader.stop().await;

            until(site, 80).await;
            assert_eq!(runs.seconds(), [2, 62], "{interrupt:?}");
        });
    }
}

#[test]
fn a_retry_that_succeeds_ends_the_trouble_although_the_store_has_lost_the_first_attempt() {
    run(async |site| {
        let simba = node(site);
        let fails = |tick: &Tick| tick.planned_millis() == at(10).as_millis() || tick.retry() == 0;
        let _job = Runs::default().start(job(&simba, "every 60s at 10s").retries(1), 1, fails);

        until(site, 69).await;
        let records = site.state().store.records().clone();
        until(site, 75).await;
        *site.state().store.records() = records;

        until(site, 90).await;
        assert_eq!(state(site, &simba).await, State::Ok);
        let history = simba.inspect().history("payroll").await.unwrap();
        assert_eq!([history.runs[0].attempt, history.runs[1].attempt], [2, 1]);
    });
}

/// The handover does not learn of the pause, and passes on the latest time.
#[test]
fn a_handover_that_is_retried_beside_a_pause_does_not_revive_the_discarded_run() {
    run(async |site| {
        let runs = Runs::default();
        let start = |simba: &simba::Simba| {
            runs.start(job(simba, "every 60s at 10s").missed(Missed::Skip).lock("db").unwrap(), 1, |_| false)
        };
        let timing = simba::Timing::builder().lease(ms(120_000)).renew(ms(5_000)).build().unwrap();
        let first = start(&site.add_node().1.timing(timing).build().unwrap());
        let operator = node(site);
        let held = operator.lock("db").unwrap().acquire().await.unwrap();

        until(site, 30).await;
        site.state().nodes[0].writes_break_until = 80_000;
        drop(first.stop());

        until(site, 35).await;
        let paused = operator.inspect().pause_schedule("payroll", PauseOptions::default()).await.unwrap();
        assert_eq!(paused.discarded, Some(at(10)));
        operator.inspect().resume_schedule("payroll").await.unwrap();
        drop(held);

        until(site, 100).await;
        let _job = start(&node(site));
        until(site, 140).await;
        assert_eq!(runs.seconds(), [70, 130]);
    });
}

#[test]
fn the_recovery_by_a_restart_says_that_the_time_which_it_has_blocked_is_owed() {
    run(async |site| {
        let start = |simba: &simba::Simba| {
            let schedule = job(simba, "every 1200s at 10s").missed(Missed::Skip).at_least_once();
            Runs::default().start(schedule, 60, |_| false)
        };
        let _dead = start(&node(site));
        until(site, 15).await;
        site.state().nodes[0].is_dead = true;

        until(site, 1_800).await;
        let simba = node(site);
        let alerts = Alerts::new(Arc::new(site.time), *simba.timing());
        alerts.connected(&simba);
        let routes = vec![Route::new("mail", (), ())];
        let watched = alerts.watch(&LeaseName::new("payroll").unwrap(), Rules::default(), routes);

        let sent = Mutex::new(Vec::new());
        let deliver = |_, alert: JobAlert| {
            sent.lock().unwrap().push(alert);
            std::future::ready(true)
        };
        let check_until = async |second: u64| {
            while site.time.elapsed() < second * 1_000 {
                if alerts.time_until_check(&watched).is_zero() {
                    alerts.check(&watched, &deliver).await;
                }
                sleep(ms(1_000)).await;
            }
        };

        check_until(1_830).await;
        let _job = start(&simba);
        check_until(1_892).await;
        let history = simba.inspect().history("payroll").await.unwrap();
        let success = history.runs.iter().find(|run| run.outcome == RunOutcome::Succeeded).unwrap();
        alerts.on_outcome(&watched, success, &deliver).await;

        check_until(1_920).await;
        let sent = sent.lock().unwrap();
        assert_eq!(conditions(&sent), [Condition::Overdue, Condition::Healthy]);
        assert!(sent[1].has_lost_times);
    });
}

/// The write of the move may still be on its way, and the store accepts it until the version changes.
#[test]
fn a_move_that_was_called_off_cannot_arrive_later() {
    run(async |site| {
        let start = |simba: &simba::Simba, priority| {
            let schedule = job(simba, "every 3600s at 1000s").priority(priority);
            Runs::default().start(schedule, 1, |_| false)
        };
        let leader = node(site);
        let name = LeaseName::new("payroll").unwrap();
        let read = async || leader.inspect().record(RecordKind::new("job"), &name).await.unwrap().unwrap();

        let _job = start(&leader, 1);
        until(site, 30).await;
        let before = read().await;

        let preferred = start(&node(site), 2);
        until(site, 80).await;

        // The standby writes that it is ready, and then the leader announces the move.
        let writes = || site.state().report.counts["write"];
        let earlier_writes = writes();
        while writes() < earlier_writes + 2 && site.time.elapsed() < 150_000 {
            sleep(ms(100)).await;
        }
        site.state().nodes[0].writes_break_until = 300_000;
        until(site, 200).await;
        preferred.stop().await;

        until(site, 330).await;
        let after = read().await;
        assert_eq!(after.text, before.text);
        assert_ne!(after.version, before.version);
    });
}

#[test]
fn a_stop_at_any_moment_of_a_takeover_passes_the_waiting_run_on() {
    for (is_reload, moment) in [true, false].into_iter().flat_map(|is_reload| repeat(is_reload).zip(0..30)) {
        run(async |site| {
            let runs = Runs::default();
            let define = |simba: &simba::Simba| {
                let schedule = job(simba, "every 3600s at 10s").missed(Missed::Skip);
                schedule.interrupt(Interrupt::Cooperative).lock("db").unwrap()
            };
            let simba = node(site);
            let operator = node(site);
            let held = operator.lock("db").unwrap().acquire().await.unwrap();
            let mut leader = runs.start(define(&simba), 1, |_| false);

            until(site, 30).await;
            if is_reload {
                define(&simba).retries(1).replace(&leader, (), |_, ()| async {}).unwrap();
            } else {
                leader.stop().await;
                leader = runs.start(define(&simba), 1, |_| false);
            }
            sleep(ms(moment)).await;
            leader.stop().await;
            drop(held);

            until(site, 100).await;
            let _job = runs.start(define(&node(site)), 1, |_| false);
            until(site, 120).await;
            assert_eq!(runs.seconds(), [10], "after {moment} ms, in a reload: {is_reload}");
        });
    }
}

#[test]
fn a_requester_that_keeps_the_register_delays_no_run() {
    run(async |site| {
        let runs = Runs::default();
        let _job = runs.start(job(&node(site), "every 20s at 10s"), 5, |_| false);

        until(site, 16).await;
        let requester = node(site);
        let manual = requester.trigger("payroll").unwrap().start(ms(20_000)).await.unwrap();
        let register = requester.lock("payroll.t:").unwrap().acquire().await.unwrap();

        until(site, 31).await;
        assert_eq!(runs.seconds().last(), Some(&30));

        until(site, 42).await;
        register.release().await.unwrap();
        assert!(manual.end().await.unwrap().is_success());
    });
}

#[test]
fn a_time_that_is_marked_while_an_earlier_one_waits_is_never_overdue() {
    run(async |site| {
        let simba = node(site);
        let ledger = node(site).lock("ledger").unwrap().acquire().await.unwrap();
        let runs = Runs::default();
        let _job = runs.start(job(&simba, "every 150s at 10s").lock("ledger").unwrap(), 1, |_| false);

        until(site, 165).await;
        simba.inspect().mark_done("payroll", at(160), "paid", "ops").await.unwrap();
        until(site, 175).await;
        ledger.release().await.unwrap();

        until(site, 300).await;
        assert_eq!(runs.seconds(), [0; 0]);
        let job = simba.inspect().existing("payroll").await.unwrap();
        assert_eq!(Vec::from_iter(job.owed(at(300)).iter().map(|time| time.scheduled)), [at(10)]);
        assert_eq!(state(site, &simba).await, State::Ok);
    });
}

#[test]
fn a_mark_is_refused_while_its_counterpart_runs_or_is_requested() {
    run(async |site| {
        let operator = node(site);
        let mark = async |second| operator.inspect().mark_done("payroll", at(second), "paid", "ops").await;
        let ledger = node(site).lock("ledger").unwrap().acquire().await.unwrap();
        let runs = Runs::default();
        let start = |when| runs.start(job(&node(site), when).lock("ledger").unwrap(), 30, |_| true);

        // The run for 20 waits for its lock until the job has moved to 10.
        let former = start("every 3600s at 20s");
        until(site, 30).await;
        former.stop().await;
        let _job = start("every 3600s at 10s");
        until(site, 40).await;
        ledger.release().await.unwrap();

        until(site, 60).await;
        assert_eq!(runs.seconds(), [20]);
        for second in [20, 10] {
            let result = mark(second).await;
            std::assert_matches!(result, Err(MarkDoneError::Running(_)), "{second}: {result:?}");
        }
        assert!(!mark(15).await.unwrap().was_owed);

        until(site, 100).await;
        let ledger = node(site).lock("ledger").unwrap().acquire().await.unwrap();
        let trigger = operator.trigger("payroll").unwrap().at(at(20)).unwrap();
        let (_, result) = tokio::join!(trigger.start(ms(20_000)), async {
            until(site, 110).await;
            mark(10).await
        });
        std::assert_matches!(result, Err(MarkDoneError::Requested(_)));
        ledger.release().await.unwrap();

        until(site, 200).await;
        assert!(mark(10).await.unwrap().was_owed);
    });
}

#[test]
fn a_run_that_is_recorded_after_its_retirement_does_not_fail_the_job_that_returns() {
    for returns_at in [110, 200] {
        run(async |site| {
            let former = node(site);
            let cut_off = Runs::default().start(job(&former, "every 3600s at 10s"), 600, |_| false);
            until(site, 15).await;
            site.state().nodes[0].cut_until = 150_000;

            until(site, 100).await;
            cut_off.stop().await;
            let simba = node(site);
            simba.inspect().retire_schedule("payroll").await.unwrap();

            until(site, returns_at).await;
            let _job = Runs::default().start(job(&simba, "every 3600s at 10s"), 1, |_| false);
            until(site, 250).await;
            assert_eq!(state(site, &simba).await, State::Ok, "it returns at {returns_at}");
            assert_eq!(simba.inspect().history("payroll").await.unwrap().runs, []);
        });
    }
}

#[test]
fn no_time_stands_in_for_a_handed_over_run_that_a_pause_has_discarded() {
    run(async |site| {
        let runs = Runs::default();
        let start = || {
            let schedule = job(&node(site), "every 60s at 10s").missed(Missed::Skip).jitter(ms(40_000));
            runs.start(schedule.lock("db").unwrap(), 1, |_| false)
        };
        let operator = node(site);
        let held = operator.lock("db").unwrap().acquire().await.unwrap();
        let first = start();
        until(site, 55).await;
        first.stop().await;
        drop(held);

        let store = operator.inspect();
        let paused = store.pause_schedule("payroll", PauseOptions::default()).await.unwrap();
        assert_eq!(paused.discarded, Some(at(10)));
        store.resume_schedule("payroll").await.unwrap();

        // The time 190 is within the spread of the next leader, but 70 and 130 are missed.
        until(site, 200).await;
        store.mark_done("payroll", at(190), "paid", "ops").await.unwrap();
        let _job = start();
        until(site, 300).await;
        assert_eq!(runs.seconds(), [250]);
    });
}

#[test]
fn an_interruption_that_is_recorded_after_its_mark_fails_the_job_only_with_an_alert() {
    for (restarts, expected, sent) in
        [(true, State::Ok, &[][..]), (false, State::Failing, &[Condition::Failing])]
    {
        run(async |site| {
            let runs = Runs::default();
            let start = |simba: &simba::Simba, when| {
                let schedule = job(simba, when);
                runs.start(if restarts { schedule.at_least_once() } else { schedule }, 60, |_| false)
            };
            let _dead = start(&node(site), "every 3600s at 20s");
            until(site, 25).await;
            site.state().nodes[0].is_dead = true;

            // No leader has recorded yet that the job has moved to this time.
            let simba = node(site);
            simba.inspect().mark_done("payroll", at(10), "paid", "ops").await.unwrap();
            let _job = start(&simba, "every 3600s at 10s");

            until(site, 50).await;
            assert_eq!(conditions(&alerts(site, &simba, Rules::default(), 100, true).await), sent);
            assert_eq!(
                (state(site, &simba).await, runs.seconds()),
                (expected, vec![20; 1 + usize::from(restarts)])
            );
        });
    }
}

#[test]
fn a_leader_that_cannot_record_an_inherited_retry_of_a_fixed_delay_does_not_start_it() {
    // The node and the retry of each attempt after the first.
    for (has_successor, expected) in [(true, [(2, 1), (2, 0)].as_slice()), (false, &[])] {
        run(async |site| {
            let runs = [(); 3].map(|()| Runs::default());
            let start = |index: usize, simba: &simba::Simba, fails| {
                let schedule = job(simba, "100s after each run").retries(1).retry_delay(ms(20_000));
                runs[index].start(schedule, 1, fails)
            };
            let first = start(0, &node(site), |_| true);
            until(site, 110).await;
            first.stop().await;
            assert_eq!(runs[0].seconds().len(), 1);

            let simba = node(site);
            site.state().nodes[1].failing_call = Some(("write", u64::MAX));
            let second = start(1, &simba, |_| false);
            until(site, 140).await;

            let _third = has_successor.then(|| {
                drop(second.stop());
                start(2, &node(site), |_| false)
            });
            until(site, 300).await;

            let retries = |index: usize| {
                runs[index].0.lock().unwrap().iter().map(|tick| (index, tick.retry())).collect::<Vec<_>>()
            };
            assert_eq!([retries(1), retries(2)].concat(), expected);
        });
    }
}

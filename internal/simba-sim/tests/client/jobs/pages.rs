//! The exact alerts that a program's callback gets in single situations.

use std::sync::{Arc, Mutex};

use simba::{
    LeaseName, Simba, Timing,
    schedule::{
        Alert,
        AlertKind::{self, Failing, Hung, Overdue, Recovered, StoreDown, StoreUp},
        Missed, State, Tick,
        alerts::{Alerts, Condition, JobAlert, Route, Rules},
    },
};
use tokio::time::sleep;

use super::examples::{Runs, alerts, at, conditions, job, node, run, state, until};
use crate::site::{SimulatedSite, ms};

#[derive(Clone, Default)]
pub(super) struct Pager(pub(super) Arc<Mutex<Vec<Alert>>>);

impl Pager {
    /// Starts a node that pages here while it lives.
    pub(super) fn node(&self, site: &SimulatedSite) -> Simba {
        let (number, builder) = site.add_node();
        let simba = builder.build().unwrap();

        let pager = self.clone();
        let site = site.clone();
        let page = move |alert| {
            if !site.state().nodes[number].is_dead {
                pager.0.lock().unwrap().push(alert);
            }
            std::future::ready(())
        };
        simba.on_alert(page).unwrap();
        simba
    }

    fn kinds(&self) -> Vec<AlertKind> {
        self.0.lock().unwrap().iter().map(|alert| alert.kind).collect()
    }
}

async fn run_for_past_time(simba: &Simba, second: u64) {
    simba.trigger("payroll").unwrap().at(at(second)).unwrap().start(ms(20_000)).await.unwrap();
}

#[test]
fn a_recovery_that_its_node_cannot_save_is_not_the_last_word() {
    run(async |site| {
        let pager = Pager::default();
        let fails = |tick: &Tick| tick.planned_instant() != at(200);
        let _dead = Runs::default().start(job(&pager.node(site), "every 100s"), 2, fails);

        // A cut alone may lose only the reply to the write.
        site.time.sleep_until(201_000).await;
        site.state().nodes[0].writes_break_until = u64::MAX;
        site.state().nodes[0].cut_until = u64::MAX;
        until(site, 240).await;
        site.state().nodes[0].is_dead = true;

        let _job = Runs::default().start(job(&pager.node(site), "every 100s"), 2, fails);
        until(site, 500).await;
        assert_eq!(pager.kinds(), [Failing, StoreDown]);
    });
}

#[test]
fn a_late_recovery_from_a_node_without_the_store_is_not_the_last_word() {
    run(async |site| {
        let stalling = Alerts::new(Arc::new(site.time), Timing::default());
        let own = node(site);
        stalling.connected(&own);
        let routes = vec![Route::new("mail", (), ())];
        let watched = stalling.watch(&LeaseName::new("payroll").unwrap(), Rules::default(), routes);

        let leader = node(site);
        let fails = |tick: &Tick| tick.planned_instant() != at(200);
        let _job = Runs::default().start(job(&leader, "every 100s"), 1, fails);

        let sent = Mutex::new(Vec::new());
        let deliver = async |_, alert: JobAlert| {
            // While the recovery is on its way, another node takes over and reports the next failure.
            if alert.change.condition == Condition::Healthy {
                site.state().nodes[0].cut_until = 480_000;
                let overtaking = alerts(site, &leader, Rules::default(), 440, true).await;
                sent.lock().unwrap().extend(overtaking);
            }
            sent.lock().unwrap().push(alert);
            true
        };
        while site.time.elapsed() < 800_000 {
            sleep(stalling.time_until_check(&watched)).await;
            stalling.check(&watched, &deliver).await;
        }

        let sent = conditions(&sent.into_inner().unwrap());
        assert!(sent.ends_with(&[Condition::Failing, Condition::Healthy, Condition::Failing]), "{sent:?}");
    });
}

#[test]
fn a_node_without_the_store_does_not_repeat_an_old_recovery() {
    run(async |site| {
        let cut_off = Alerts::new(Arc::new(site.time), Timing::default());
        let own = node(site);
        cut_off.connected(&own);
        let routes = vec![Route::new("mail", (), ())];
        let watched = cut_off.watch(&LeaseName::new("payroll").unwrap(), Rules::default(), routes);

        let leader = node(site);
        let fails = |tick: &Tick| !(at(200)..at(500)).contains(&tick.planned_instant());
        let _job = Runs::default().start(job(&leader, "every 100s"), 1, fails);

        let sent = Mutex::new(Vec::new());
        let deliver = async |_, alert: JobAlert| {
            // The first delivery of the recovery fails. Another node sends it, and then the next failure.
            if alert.change.condition == Condition::Healthy && site.time.elapsed() < 600_000 {
                site.state().nodes[0].cut_until = u64::MAX;
                let overtaking = alerts(site, &leader, Rules::default(), 600, true).await;
                sent.lock().unwrap().extend(overtaking);
                return false;
            }
            sent.lock().unwrap().push(alert);
            true
        };
        while site.time.elapsed() < 1_000_000 {
            sleep(cut_off.time_until_check(&watched)).await;
            cut_off.check(&watched, &deliver).await;
        }

        assert_eq!(
            conditions(&sent.into_inner().unwrap()),
            [Condition::Failing, Condition::Healthy, Condition::Failing]
        );
    });
}

#[test]
fn a_retry_without_a_leader_is_overdue_after_a_new_expression() {
    run(async |site| {
        let simba = node(site);
        let start =
            |when| Runs::default().start(job(&simba, when).retries(1).retry_delay(ms(40_000)), 1, |_| true);
        for (when, second) in [("every 3600s at 10s", 15), ("every 86400s at 1s", 25)] {
            let election = start(when);
            until(site, second).await;
            election.stop().await;
        }

        assert_eq!(
            conditions(&alerts(site, &simba, Rules::default(), 200, true).await),
            [Condition::Overdue]
        );
    });
}

#[test]
fn a_recovery_that_waits_for_the_store_comes_afterwards() {
    run(async |site| {
        let pager = Pager::default();
        let fails = |tick: &Tick| tick.planned_instant() == at(100);
        let _job = Runs::default().start(job(&pager.node(site), "every 100s"), 1, fails);

        until(site, 199).await;
        site.state().nodes[0].failing_call = Some(("write", 210_000));
        until(site, 209).await;
        assert_eq!(pager.kinds(), [Failing]);

        until(site, 295).await;
        assert_eq!(pager.kinds(), [Failing, Recovered]);
    });
}

#[test]
fn a_failure_alerts_although_the_store_has_lost_the_recovery() {
    run(async |site| {
        let pager = Pager::default();
        let fails = |tick: &Tick| tick.planned_instant() != at(40);
        let _job = Runs::default().start(job(&pager.node(site), "every 20s"), 1, fails);

        until(site, 35).await;
        let backup = site.state().store.records().clone();
        until(site, 59).await;
        *site.state().store.records() = backup;

        until(site, 95).await;
        assert_eq!(pager.kinds(), [Failing, Recovered, Failing]);
    });
}

#[test]
fn a_failure_after_a_repair_that_no_node_has_seen_is_news() {
    run(async |site| {
        let simba = node(site);
        let _job = Runs::default().start(job(&simba, "every 200s at 10s"), 1, |_| true);
        assert_eq!(conditions(&alerts(site, &simba, Rules::default(), 50, true).await), [Condition::Failing]);

        simba.inspect().mark_done("payroll", at(10), "paid", "ops").await.unwrap();
        until(site, 220).await;

        let sent = alerts(site, &simba, Rules::default(), 300, true).await;
        assert_eq!(conditions(&sent), [Condition::Healthy, Condition::Failing]);
        assert_eq!(sent.last().unwrap().change.run.as_ref().unwrap().scheduled, at(210));
    });
}

#[test]
fn each_failed_repair_alerts() {
    run(async |site| {
        let pager = Pager::default();
        let simba = pager.node(site);
        let _job = Runs::default().start(job(&simba, "every 3600s at 10s"), 1, |_| true);

        for second in [30, 60] {
            until(site, second).await;
            run_for_past_time(&simba, 10).await;
        }
        until(site, 400).await;
        assert_eq!(pager.kinds(), [Failing; 3]);
    });
}

#[test]
fn a_failed_manual_run_does_not_mute_a_missed_time() {
    run(async |site| {
        let pager = Pager::default();
        let simba = pager.node(site);
        let start =
            || Runs::default().start(job(&simba, "every 3600s at 100s").missed(Missed::Skip), 1, |_| true);

        let first = start();
        until(site, 5).await;
        run_for_past_time(&simba, 1).await;
        until(site, 30).await;
        first.stop().await;

        until(site, 200).await;
        let _job = start();
        until(site, 600).await;
        assert_eq!(pager.kinds(), [Failing, Overdue]);
    });
}

#[test]
fn a_failed_manual_run_does_not_replace_an_undelivered_alert() {
    run(async |site| {
        let simba = node(site);
        let start =
            || Runs::default().start(job(&simba, "every 3600s at 100s").missed(Missed::Skip), 1, |_| true);
        let first = start();
        until(site, 5).await;
        first.stop().await;

        until(site, 200).await;
        let _job = start();
        alerts(site, &simba, Rules::default(), 240, false).await;
        run_for_past_time(&simba, 1).await;

        let sent = alerts(site, &simba, Rules::default(), 400, true).await;
        assert_eq!(conditions(&sent), [Condition::Overdue, Condition::Failing]);
    });
}

#[test]
fn the_state_is_overdue_from_the_alert_about_a_hang() {
    run(async |site| {
        let pager = Pager::default();
        let simba = pager.node(site);
        let _job = Runs::default().start(job(&simba, "every 10s"), 200, |_| false);

        until(site, 29).await;
        assert_eq!((pager.kinds(), state(site, &simba).await), (vec![], State::Running));
        until(site, 31).await;
        assert_eq!((pager.kinds(), state(site, &simba).await), (vec![Hung], State::Overdue));
        assert!(
            pager.0.lock().unwrap()[0].details.contains("simba cancel payroll --at 2026-01-01T00:00:10Z")
        );
    });
}

#[test]
fn a_leader_that_cannot_record_a_hang_reports_the_store_until_it_can() {
    run(async |site| {
        let pager = Pager::default();
        let _job = Runs::default().start(job(&pager.node(site), "every 10s"), 200, |_| false);
        until(site, 15).await;
        site.state().nodes[0].failing_call = Some(("write", 100_000));

        until(site, 50).await;
        assert_eq!(pager.kinds(), [StoreDown]);
        until(site, 150).await;
        assert_eq!(pager.kinds(), [StoreDown, Hung, StoreUp]);
    });
}

#[test]
fn a_summary_does_not_call_a_run_lost_whose_restart_waits() {
    run(async |site| {
        let pager = Pager::default();
        let schedule = job(&pager.node(site), "every 3600s at 10s").at_least_once().lock("db").unwrap();
        let _job = Runs::default().start(schedule, 100, |_| false);

        until(site, 12).await;
        site.state().nodes[0].cut_until = 50_000;
        let _held = node(site).lock("db").unwrap().acquire().await.unwrap();

        until(site, 80).await;
        assert_eq!(pager.kinds(), [StoreDown, StoreUp]);
        assert_eq!(pager.0.lock().unwrap()[1].subject, "n0 can reach the store again");
    });
}

#[test]
fn a_rare_job_reminds_of_its_failure_by_elapsed_time() {
    run(async |site| {
        let timing = Timing::builder().lease(ms(120_000)).build().unwrap();
        let simba = site.add_node().1.timing(timing).build().unwrap();
        let _job = Runs::default().start(job(&simba, "every 86400s at 10s"), 1, |_| true);

        let rules = Rules { remind_after: Some(ms(300_000)), ..Rules::default() };
        assert_eq!(conditions(&alerts(site, &simba, rules, 800, true).await), [Condition::Failing; 3]);

        simba.inspect().mark_done("payroll", at(10), "paid", "ops").await.unwrap();
        assert_eq!(conditions(&alerts(site, &simba, rules, 1_600, true).await), [Condition::Healthy]);
    });
}

#[test]
fn a_reminder_of_the_same_run_says_that_it_is_one() {
    run(async |site| {
        let pager = Pager::default();
        let schedule = job(&pager.node(site), "every 86400s at 10s").remind_after(ms(100_000));
        let _job = Runs::default().start(schedule, 1, |_| true);

        until(site, 125).await;
        let pages = pager.0.lock().unwrap();
        let reminds: Vec<_> = pages.iter().map(|alert| alert.details.contains("Reminder:")).collect();
        assert_eq!(reminds, [false, true]);
    });
}

#[test]
fn a_client_without_a_schedule_reports_an_outage() {
    run(async |site| {
        let pager = Pager::default();
        let _simba = pager.node(site);
        until(site, 10).await;
        site.state().nodes[0].cut_until = 70_000;

        until(site, 120).await;
        assert_eq!(pager.kinds(), [StoreDown, StoreUp]);
    });
}

#[test]
fn a_run_that_a_deploy_has_interrupted_is_no_outage() {
    run(async |site| {
        let pager = Pager::default();
        let start = |simba: &Simba| Runs::default().start(job(simba, "every 3600s at 10s"), 100, |_| false);
        let first = start(&node(site));
        until(site, 20).await;
        first.stop().await;

        let _job = start(&pager.node(site));
        until(site, 100).await;
        assert_eq!(pager.kinds(), [Failing]);
    });
}

#[test]
fn a_manual_failure_does_not_repeat_one_that_was_cleared_or_repaired() {
    for is_repaired in [false, true] {
        run(async |site| {
            let pager = Pager::default();
            let simba = pager.node(site);
            let fails = |tick: &Tick| !tick.is_manual() || tick.planned_instant() > at(50);
            let _job = Runs::default().start(job(&simba, "every 3600s at 10s"), 1, fails);

            until(site, 20).await;
            if is_repaired {
                run_for_past_time(&simba, 10).await;
            } else {
                simba.trigger("payroll").unwrap().start(ms(20_000)).await.unwrap();
            }
            until(site, 100).await;
            simba.trigger("payroll").unwrap().start(ms(20_000)).await.unwrap();

            until(site, 500).await;
            assert_eq!(pager.kinds(), [Failing, Recovered, Failing], "repaired: {is_repaired}");
        });
    }
}

#[test]
fn a_route_that_works_hides_no_other_until_that_has_failed_for_an_hour() {
    for (broken_for, expected) in [(600, &[Condition::Failing, Condition::Healthy][..]), (4_000, &[])] {
        run(async |site| {
            let simba = node(site);
            let alerts = Alerts::new(Arc::new(site.time), *simba.timing());
            alerts.connected(&simba);
            let routes = ["mail", "pager"].map(|name| Route::new(name, (), ())).to_vec();
            let watched = alerts.watch(&LeaseName::new("payroll").unwrap(), Rules::default(), routes);
            let fails = |tick: &Tick| tick.planned_instant() == at(100);
            let _job = Runs::default().start(job(&simba, "every 100s"), 1, fails);

            let paged = Mutex::new(Vec::new());
            let deliver = async |route: Route, alert: JobAlert| {
                let is_repaired = site.time.elapsed() > broken_for * 1_000;
                paged.lock().unwrap().extend((route.name == "pager" && is_repaired).then_some(alert));
                route.name == "mail" || is_repaired
            };
            while site.time.elapsed() < broken_for * 2_000 {
                sleep(alerts.time_until_check(&watched)).await;
                alerts.check(&watched, &deliver).await;
            }

            assert_eq!(conditions(&paged.into_inner().unwrap()), expected);
            assert!(!watched.has_undelivered_alerts());
        });
    }
}

#[test]
fn a_host_that_has_disabled_a_job_reports_that_its_leader_has_died() {
    run(async |site| {
        let _dead = Runs::default().start(job(&node(site), "every 3600s at 100s"), 1, |_| false);
        until(site, 10).await;
        site.state().nodes[0].is_dead = true;

        let rules = Rules { is_disabled: true, ..Rules::default() };
        assert_eq!(conditions(&alerts(site, &node(site), rules, 200, true).await), [Condition::Overdue]);
    });
}

#[test]
fn a_run_that_has_alerted_before_its_restart_alerts_again_when_it_fails_for_good() {
    run(async |site| {
        let pager = Pager::default();
        let simba = pager.node(site);
        for second in [20, 40, 200] {
            let leader =
                Runs::default().start(job(&simba, "every 3600s at 10s").at_least_once(), 50, |_| true);
            until(site, second).await;
            leader.stop().await;
        }

        let subjects = Vec::from_iter(pager.0.lock().unwrap().iter().map(|alert| alert.subject.clone()));
        assert_eq!(subjects, ["payroll was interrupted on n0", "payroll failed on n0"]);
    });
}

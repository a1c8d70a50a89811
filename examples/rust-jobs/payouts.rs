// A job that must not be lost, for your service to start on each replica. See docs/rust.md.
//
// `Bank` stands for your own client, and `page` for your callback for alerts.

use simba::{
    Simba,
    schedule::{ScheduleError, State, Tick, When, up_to},
};
use std::{error::Error, time::Duration};

type Failure = Box<dyn Error + Send + Sync>;

fn each_morning() -> Result<When, ScheduleError> {
    When::cron("0 6 * * *", "Europe/Berlin")
}

/// Starts two jobs. One pays the sellers, and the other alerts until each owed run is settled.
pub(crate) fn start(simba: &Simba, bank: Bank) -> Result<(), Failure> {
    simba.set_grace(Duration::from_secs(60));
    simba.on_alert(page)?;

    simba
        .schedule("payouts", each_morning()?)?
        .at_least_once()
        .max_restarts(5)
        .missed(up_to(30))
        .retries(3)
        .retry_delay(Duration::from_secs(300))
        .timeout(Duration::from_secs(1_800))
        .remind_after(Duration::from_secs(3_600))
        .run(bank, pay_out)?
        .detach();

    simba
        .schedule("check-payouts", When::cron("0 12 * * *", "Europe/Berlin")?)?
        .latest_only()
        .retries(1)
        .retry_delay(Duration::from_secs(300))
        .remind_after(Duration::from_secs(86_400))
        .run(simba.clone(), check_payouts)?
        .detach();
    Ok(())
}

async fn pay_out(tick: Tick, bank: Bank) -> Result<(), Failure> {
    let time = each_morning()?.local(tick.planned_instant()).ok_or("the job has no time zone")?;
    let day = &time[.."YYYY-MM-DD".len()];

    for seller in bank.sellers_due(day).await? {
        tick.term().ensure_valid(Duration::from_secs(2))?;

        // The bank ignores a second payment with the same key.
        let key = format!("{seller}:{day}");
        bank.pay(&seller, day, &key).await?;
    }
    Ok(())
}

async fn check_payouts(_tick: Tick, simba: Simba) -> Result<(), Failure> {
    let store = simba.inspect();
    let job = store.schedule("payouts").await?.ok_or("the store has no job payouts")?;
    if job.when.is_none() || job.history.plan.is_none() {
        return Err("cannot tell which runs payouts owes; see `simba doctor`".into());
    }

    let owed = job.owed_list(store.wall_clock());
    if owed.count() > 0 || !owed.cleared.is_empty() {
        return Err("payouts has runs to repair or mark as done; see `simba history payouts --owed`".into());
    }

    let state = job.status(store.wall_clock()).state;
    if matches!(state, State::Failing | State::Overdue | State::NoLeader) {
        return Err(format!("payouts is {state}; see `simba history payouts`").into());
    }
    Ok(())
}

//! A deploy closes the client that a run uses. `python/tests/test_payouts.py` tests the manual's recipe.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, OnceLock},
};

use crate::support::{Lab, ORIGIN, secs};

use simba::{
    Simba,
    schedule::{Tick, When, up_to},
};
use std::{error::Error, time::Duration};

fn start(simba: &Simba, bank: Bank) -> Result<(), Box<dyn Error>> {
    simba.set_grace(Duration::from_secs(60));
    simba
        .schedule("payouts", When::cron("0 6 * * *", "Europe/Berlin")?)?
        .at_least_once()
        .missed(up_to(30))
        .retries(3)
        .retry_delay(Duration::from_secs(300))
        .remind_after(Duration::from_secs(3_600))
        .run(bank, pay_out)?
        .detach();
    Ok(())
}

async fn pay_out(tick: Tick, bank: Bank) -> Result<(), Box<dyn Error + Send + Sync>> {
    for seller in ["ada", "bob"] {
        tick.term().ensure_valid(Duration::from_secs(2))?;

        // The bank ignores a second payment with the same key.
        let key = format!("{seller}@{}", tick.planned_millis());
        bank.pay(seller, key).await?;
    }
    Ok(())
}

#[derive(Clone, Default)]
struct Bank {
    keys: Arc<Mutex<BTreeSet<String>>>,
    closed: Arc<OnceLock<()>>,
}

impl Bank {
    async fn pay(&self, _seller: &str, key: String) -> Result<(), &'static str> {
        tokio::time::sleep(secs(20)).await;
        if self.closed.get().is_some() {
            return Err("the client is closed");
        }

        self.keys.lock().unwrap().insert(key);
        Ok(())
    }

    fn payments(&self) -> usize {
        self.keys.lock().unwrap().len()
    }
}

#[tokio::test(start_paused = true)]
async fn each_seller_is_paid_once_although_a_deploy_breaks_the_run() {
    let lab = Lab::new();
    // A minute before 06:00 in Berlin.
    lab.clock.set_unix_millis(ORIGIN + 299 * 60_000);
    let old = lab.node("old");
    let bank = Bank::default();
    start(&old, bank.clone()).unwrap();

    lab.run_for(secs(90)).await;
    let closed = old.close();
    bank.closed.set(()).unwrap();
    lab.run("the close", closed).await;
    assert_eq!(bank.payments(), 1);

    let new = lab.node("new");
    start(&new, Bank { closed: Arc::default(), ..bank.clone() }).unwrap();
    lab.run_for(secs(360)).await;
    assert_eq!(bank.payments(), 2);
}

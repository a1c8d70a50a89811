//! A service around the Rust guide's job that must not be lost, which `test_payouts.py` starts as a host.

mod application;
mod listing;

use std::{env, error::Error};

use simba::{SettingsReader, Simba};

pub(crate) async fn serve() -> Result<(), Box<dyn Error + Send + Sync>> {
    let settings = SettingsReader::default().env().read()?;
    let builder = settings.identify(Simba::builder_from_url(&env::var("SIMBA_URL")?)?);
    let simba = builder.timing(settings.timing.build()?).on_event(|event| eprintln!("{event:?}")).build()?;

    let closed = simba.shutdown_on_signal()?;
    listing::start(&simba, application::Bank)?;
    closed.await;
    Ok(())
}

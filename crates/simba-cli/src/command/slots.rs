//! Semaphores: `simba resize --slots`, and what `who` and `status` show.

use std::process::ExitCode;

use simba::semaphore::SemaphoreRecord;

use super::{groups::not_resized, leases::holder};
use crate::{
    client::{self, Drainable, Patience},
    exit::Exit,
    log,
    output::{self, Format},
    runtime::block_on,
    settings::Settings,
};

pub(crate) fn resize(settings: &Settings, name: &str, slots: u32, format: Format) -> Result<ExitCode, Exit> {
    let had = block_on(async {
        let client =
            client::connect(settings, Patience::AtMost(settings.connect_timeout), Drainable::No).await?;
        let resized = async { client.semaphore(name, slots)?.resize().await }.await;
        client.close().await;
        resized.map_err(|error| not_resized(name, error))
    })?;
    if format == Format::Json {
        output::json(&serde_json::json!({ "v": 1, "name": name, "had": had, "slots": slots }));
    }
    let unit = if slots == 1 { "slot" } else { "slots" };
    log::info(match had {
        None => format!("created {name} with {slots} {unit}"),
        Some(had) if had == slots => format!("{name} already has {slots} {unit}"),
        Some(had) => format!(
            "{name} now has {slots} {unit} instead of {had}; running commands keep their permits, and new ones need --slots {slots}"
        ),
    });
    Ok(ExitCode::SUCCESS)
}

/// A semaphore, and a line for each holder.
pub(super) fn describe(SemaphoreRecord { name, slots, holders, .. }: &SemaphoreRecord) -> String {
    let mut lines = vec![format!("{name}: semaphore, {} of {slots} slots held", holders.len())];
    lines.extend(holders.iter().filter_map(|(slot, lease)| {
        let removed = if slot < slots { "" } else { " (removed by a resize)" };
        Some(format!("  slot {slot}{removed}: {}, as {}", holder(lease)?, lease.name))
    }));
    lines.join("\n")
}

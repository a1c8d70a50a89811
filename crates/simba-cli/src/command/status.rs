//! `simba status`: lists leases.

use std::process::ExitCode;

use simba::{Identity, LeaseRecord};
use simba_axum::view::{Lease, is_idle};

use super::leases::{owner, store_is_missing};
use crate::{
    args::StatusArgs,
    duration::show,
    exit::Exit,
    identity, log,
    output::{self, Format},
    runtime::block_on,
    secret::hide_in_url,
    settings::Settings,
    store,
};

pub(crate) fn status(settings: &Settings, args: &StatusArgs, format: Format) -> Result<ExitCode, Exit> {
    let (mut records, found) = read(settings, &args.prefix)?;
    records.retain(|record| args.all || !is_idle(&record.name));
    if let Some(Err(failure)) = found.as_ref().map(|found| found.check(None)) {
        log::warn(failure.message);
    }
    let shown: Vec<&LeaseRecord> = records.iter().filter(|r| args.all || r.held.is_some()).collect();
    if format == Format::Json {
        let leases: Vec<_> = shown.iter().map(|record| Lease::new(&record.name, Some(record))).collect();
        output::json(
            &serde_json::json!({ "v": 1, "leases": leases, "store_id": identity::json(found.as_ref()) }),
        );
        return Ok(ExitCode::SUCCESS);
    }
    if !shown.is_empty() {
        let rows: Vec<[String; 5]> = shown.into_iter().map(row).collect();
        output::table(["LEASE", "OWNER", "TOKEN", "HELD FOR", "LEFT"], &rows, &[2]);
    }
    let held = records.iter().filter(|record| record.held.is_some()).count();
    let id = found.and_then(|found| found.id()).map_or_else(String::new, |id| format!("; store {id}"));
    log::info(format!("{}: {}{id}", hide_in_url(&settings.url), summary(held, records.len() - held)));
    Ok(ExitCode::SUCCESS)
}

/// The leases, and which store has them if it says so.
fn read(settings: &Settings, prefix: &str) -> Result<(Vec<LeaseRecord>, Option<Identity>), Exit> {
    if store_is_missing(settings) {
        return Ok((Vec::new(), None));
    }
    // Two primaries are a warning here.
    let inspector = store::inspector(settings)?.compare_hosts(false);
    block_on(async { Ok((inspector.leases(prefix).await?, inspector.identity().await.ok())) })
}

fn summary(held: usize, free: usize) -> String {
    let leases = if held == 1 { "lease" } else { "leases" };
    format!("{held} {leases} held, {free} free")
}

fn row(record: &LeaseRecord) -> [String; 5] {
    let (name, token) = (record.name.to_string(), record.token.to_string());
    match &record.held {
        Some(held) => [name, owner(held), token, show(held.held_for), show(held.remaining)],
        None => [name, "-".to_owned(), token, "-".to_owned(), "free".to_owned()],
    }
}

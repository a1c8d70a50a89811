//! `simba who NAME`: shows one lease.

use std::process::ExitCode;

use simba::{HeldRecord, LeaseRecord, backend::Level};
use simba_axum::view::Lease;

use super::leases::{describe, owner, store_is_missing};
use crate::{
    args::{Field, WhoArgs},
    duration::millis,
    exit::{Exit, NO},
    output::{self, Format},
    runtime::block_on,
    settings::Settings,
    store,
};

pub(crate) fn who(settings: &Settings, args: &WhoArgs, format: Format) -> Result<ExitCode, Exit> {
    let (record, blockers) = if store_is_missing(settings) {
        (None, Vec::new())
    } else {
        let inspector = store::inspector(settings)?;
        block_on(async {
            let record = inspector.who(args.name.as_str()).await?;
            let blockers = match record.as_ref().filter(|_| args.field.is_none()) {
                // The owner of a held lease may be waiting for a fenced row. The answer stands if the search fails.
                Some(found) => inspector
                    .blockers(found.held.is_none().then_some(args.name.as_str()))
                    .await
                    .unwrap_or_default(),
                None => Vec::new(),
            };
            Ok((record, blockers))
        })?
    };
    // A finding of the level `Ok` says only that the free lease is unconfirmed.
    let is_blocked = blockers.iter().any(|found| found.level > Level::Ok);
    let blockers = blockers.iter().map(|found| format!("{}; {}", found.text, found.advice));
    let held = record.as_ref().and_then(|r| r.held.as_ref());
    if let Some(field) = args.field {
        if let (Some(record), Some(held)) = (&record, held) {
            output::line(show_field(field, record, held));
        }
    } else if format == Format::Json {
        let mut lease = Lease::new(&args.name, record.as_ref());
        lease.blockers = blockers.collect();
        output::json(&lease);
    } else {
        output::line(if held.is_none() && is_blocked {
            format!("{}: blocked, nobody can acquire it", args.name)
        } else {
            describe(args.name.as_str(), record.as_ref())
        });
        for blocker in blockers {
            output::line(format!("  {blocker}"));
        }
    }
    Ok(if held.is_some() { ExitCode::SUCCESS } else { ExitCode::from(NO) })
}

fn show_field(field: Field, record: &LeaseRecord, held: &HeldRecord) -> String {
    match field {
        Field::Owner => owner(held),
        Field::Token => record.token.to_string(),
        Field::Node => held.owner.node.to_string(),
        Field::Remaining => millis(held.remaining).to_string(),
    }
}

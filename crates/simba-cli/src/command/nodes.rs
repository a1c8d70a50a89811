//! `simba nodes`: lists the sessions that hold leases.

use std::process::ExitCode;

use simba::presence::drained;
use simba_axum::view::{Session, drained_until, node_json, sessions, version_number};

use super::leases::{inspect, owner};
use crate::{
    duration::show,
    exit::Exit,
    output::{self, Format},
    settings::Settings,
};

pub(crate) fn nodes(settings: &Settings, format: Format) -> Result<ExitCode, Exit> {
    let (sessions, drained) = inspect(settings, async |inspector| {
        let leases = inspector.leases_and_keys("").await?;
        Ok((sessions(&leases), drained(&inspector, &leases).await?))
    })?;

    match format {
        Format::Json => {
            let nodes: Vec<_> = sessions.iter().map(|session| node_json(session, &drained)).collect();
            output::json(&serde_json::json!({ "v": 1, "nodes": nodes }));
        }
        Format::Text => {
            let row = |session @ Session { held, leases }: &Session| {
                [
                    owner(held),
                    held.owner.host.to_string(),
                    leases.to_string(),
                    show(held.renewed_ago),
                    show(held.remaining),
                    version_number(&held.owner.version).to_owned(),
                    held.session.to_string(),
                    drained_until(session, &drained).map_or_default(|until| format!("drained until {until}")),
                ]
            };
            output::table(
                ["NODE", "HOST", "LEASES", "RENEWED", "LEFT", "VERSION", "SESSION", ""],
                sessions.iter().map(row),
                &[2],
            );
        }
    }

    Ok(ExitCode::SUCCESS)
}

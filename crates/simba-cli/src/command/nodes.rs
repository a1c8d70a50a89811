//! `simba nodes`: lists the sessions that hold leases.

use std::process::ExitCode;

use simba::presence::drained;
use simba_axum::view::{Node, Session, sessions, version_number};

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
    let nodes: Vec<Node> = sessions.iter().map(|session| Node::new(session, &drained)).collect();

    match format {
        Format::Json => {
            output::json(&serde_json::json!({ "v": 1, "nodes": nodes }));
        }
        Format::Text => {
            let row = |(Session { held, leases, .. }, node): (&Session, Node)| {
                [
                    owner(held),
                    held.owner.host.to_string(),
                    leases.to_string(),
                    show(held.renewed_ago),
                    show(held.remaining),
                    version_number(&held.owner.version).to_owned(),
                    held.session.to_string(),
                    node.drained_until.map_or_else(String::new, |until| format!("drained until {until}")),
                ]
            };
            output::table(
                ["NODE", "HOST", "LEASES", "RENEWED", "LEFT", "VERSION", "SESSION", ""],
                sessions.iter().zip(nodes).map(row),
                &[2],
            );
        }
    }

    Ok(ExitCode::SUCCESS)
}

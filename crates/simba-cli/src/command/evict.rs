//! `simba evict`: ends the session of another process.

use std::process::ExitCode;

use super::confirm::Confirm;
use crate::{
    args::EvictArgs,
    exit::{Exit, NO},
    output::{self, Format, log},
    process::runtime::block_on,
    settings::Settings,
    store,
};

pub(crate) fn evict(settings: &Settings, args: &EvictArgs, format: Format) -> Result<ExitCode, Exit> {
    let session = args.session;
    let confirm = Confirm::required(settings, args.yes)?;
    let inspector = store::inspector(settings)?;

    let ended = block_on(async {
        if !confirm.yes {
            let plain = inspector.listing("").await?;
            let keyed = inspector.listing(simba::LeaseName::KEYED).await?;
            let leases = [plain.leases, plain.expiring, keyed.leases, keyed.expiring].concat();
            let held: Vec<_> = leases.iter().filter_map(|lease| lease.held.as_ref()).collect();
            let of_session: Vec<_> = held.iter().filter(|held| held.session == session).collect();
            // Evicting a session without leases is harmless, and needs no confirmation.
            if let Some(first) = of_session.first() {
                let leases = match of_session.len() {
                    1 => "Its lease will be released immediately.".to_owned(),
                    count => format!("Its {count} leases will be released immediately."),
                };
                confirm.ask(&format!("terminate session {session} of {}? {leases}", first.owner))?;
            }
        }
        Ok(inspector.evict(session).await?)
    })?;

    if format == Format::Json {
        output::json(&serde_json::json!({ "v": 1, "session": session.to_string(), "ended": ended }));
    }
    if !ended {
        let text =
            format!("there is no live session {session}; `simba who NAME` shows the owner's session ID");
        return Err(Exit::new(NO, text));
    }

    log::info(format!("terminated session {session}"));
    Ok(ExitCode::SUCCESS)
}

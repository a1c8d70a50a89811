//! `simba resize`: changes the number of a group's partitions, or of a semaphore's slots.

use std::process::ExitCode;

use simba::{LockError, group::NameTooLong};

use crate::{
    args::ResizeArgs,
    exit::{BUSY, Exit},
    output::{self, Format, log},
    process::runtime::block_on,
    settings::Settings,
    store::client,
};

pub(crate) fn resize(settings: &Settings, args: &ResizeArgs, format: Format) -> Result<ExitCode, Exit> {
    let name = args.group.as_str();
    let is_group = args.slots.is_none();
    let count = args.slots.or(args.partitions).unwrap_or_default();
    if is_group {
        NameTooLong::check(name, count).map_err(simba::Error::from)?;
    }

    let had = block_on(client::with(settings, None, async |client| {
        let resized = if is_group {
            client.group(name, count)?.resize().await
        } else {
            async { client.semaphore(name, count)?.resize().await }.await
        };
        resized.map_err(|error| not_resized(name, error))
    }))?;

    let field = if is_group { "partitions" } else { "slots" };
    if format == Format::Json {
        output::json(&serde_json::json!({ "v": 1, "name": name, "had": had, field: count }));
    }

    let size = if !is_group && count == 1 { "1 slot".to_owned() } else { format!("{count} {field}") };
    log::info(match had {
        None => format!(
            "created {name} with {size}, because the store did not know that name; if it should have, check the spelling"
        ),
        Some(had) if had == count => format!("{name} already has {size}"),
        Some(had) if is_group => format!(
            "{name} now has {size} instead of {had}; restart the members with --partitions {count}, because members with {had} leave the group"
        ),
        Some(had) => format!(
            "{name} now has {size} instead of {had}; running commands keep their permits, and new ones need --slots {count}"
        ),
    });
    Ok(ExitCode::SUCCESS)
}

fn not_resized(name: &str, error: LockError) -> Exit {
    let text = format!("cannot resize {name}: {error}");
    let code = match error {
        LockError::Simba(error) => Exit::from(error).code,
        LockError::TimedOut { failure: Some(failure), .. } => Exit::from(&*failure).code,
        _ => BUSY,
    };
    Exit::new(code, text)
}

//! `simba groups` and `simba resize`: partition groups.

use std::process::ExitCode;

use simba::{
    LockError,
    group::{GroupRecord, NameTooLong},
};
use simba_axum::view::Group;

use super::leases::{owner, read};
use crate::{
    args::{GroupsArgs, ResizeArgs},
    client::{self, Drainable, Patience},
    duration::show,
    exit::{BUSY, Exit},
    log,
    output::{self, Format},
    runtime::block_on,
    settings::Settings,
};

pub(crate) fn groups(settings: &Settings, args: &GroupsArgs, format: Format) -> Result<ExitCode, Exit> {
    let prefix = args.group.as_ref().map_or("", |group| group.as_str());
    let mut all = simba::group::groups(&read(settings, prefix)?);
    all.retain(|group| args.group.as_ref().is_none_or(|name| name.as_str() == group.name));
    match (format, &args.group) {
        (Format::Json, _) => {
            let groups: Vec<_> = all.iter().map(Group::from).collect();
            output::json(&serde_json::json!({ "v": 1, "groups": groups }));
        }
        (Format::Text, None) => {
            let row = |group: &GroupRecord| {
                let owned = format!("{} of {}", group.owners.len(), group.partitions);
                [group.name.clone(), owned, group.members.len().to_string(), group.members.join(", ")]
            };
            let rows: Vec<_> = all.iter().map(row).collect();
            output::table(["GROUP", "OWNED", "MEMBERS", "NODES"], &rows, &[2]);
        }
        (Format::Text, Some(_)) => all.iter().for_each(print_partitions),
    }
    if all.is_empty() {
        log::info(match &args.group {
            Some(group) => format!("group {:?} has no live members", group.as_str()),
            None => "no group has a live member".to_owned(),
        });
    }
    Ok(ExitCode::from(u8::from(all.is_empty() && args.group.is_some())))
}

pub(super) fn not_resized(group: &str, error: LockError) -> Exit {
    let text = format!("cannot resize {group}: {error}");
    let code = match error {
        LockError::Simba(error) => Exit::from(error).code,
        LockError::TimedOut { failure: Some(failure), .. } => Exit::from(&*failure).code,
        _ => BUSY,
    };
    Exit::new(code, text)
}

pub(crate) fn resize(settings: &Settings, args: &ResizeArgs, format: Format) -> Result<ExitCode, Exit> {
    let (group, partitions) = (args.group.as_str(), args.partitions.unwrap_or_default());
    NameTooLong::check(group, partitions).map_err(simba::Error::from)?;
    let had = block_on(async {
        let client =
            client::connect(settings, Patience::AtMost(settings.connect_timeout), Drainable::No).await?;
        let resized = client.group(group, partitions)?.resize().await;
        client.close().await;
        resized.map_err(|error| not_resized(group, error))
    })?;
    if format == Format::Json {
        output::json(&serde_json::json!({ "v": 1, "name": group, "had": had, "partitions": partitions }));
    }
    log::info(match had {
        None => format!("created {group} with {partitions} partitions"),
        Some(had) if had == partitions => format!("{group} already has {partitions} partitions"),
        Some(had) => format!(
            "{group} now has {partitions} partitions instead of {had}; restart the members with --partitions {partitions}, because members \
             with {had} leave the group"
        ),
    });
    Ok(ExitCode::SUCCESS)
}

fn print_partitions(group: &GroupRecord) {
    let row = |index: u32| match group.owners.get(&index) {
        Some(held) => [index.to_string(), owner(held), show(held.held_for), show(held.remaining)],
        None => [index.to_string(), "-".to_owned(), "-".to_owned(), "free".to_owned()],
    };
    let rows: Vec<_> = (0..group.partitions).map(row).collect();
    output::table(["PARTITION", "OWNER", "HELD FOR", "LEFT"], &rows, &[0]);
}

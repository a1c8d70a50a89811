//! `simba groups`: lists partition groups.

use std::process::ExitCode;

use simba::group::GroupRecord;
use simba_axum::view::group_json;

use super::leases::{owner, read};
use crate::{
    args::GroupsArgs,
    duration::show,
    exit::Exit,
    output::{self, Format, log},
    settings::Settings,
};

pub(crate) fn groups(settings: &Settings, args: &GroupsArgs, format: Format) -> Result<ExitCode, Exit> {
    let prefix = args.group.as_ref().map_or("", |group| group.as_str());
    let mut all = simba::group::groups(&read(settings, prefix)?);
    all.retain(|group| args.group.as_ref().is_none_or(|name| name.as_str() == group.name));

    match (format, &args.group) {
        (Format::Json, _) => {
            let groups: Vec<_> = all.iter().map(group_json).collect();
            output::json(&serde_json::json!({ "v": 1, "groups": groups }));
        }
        (Format::Text, None) => {
            let row = |group: &GroupRecord| {
                let owned = format!("{} of {}", group.owners.len(), group.partitions);
                [group.name.clone(), owned, group.members.len().to_string(), group.members.join(", ")]
            };
            output::table(["GROUP", "OWNED", "MEMBERS", "NODES"], all.iter().map(row), &[2]);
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

fn print_partitions(group: &GroupRecord) {
    let row = |index: u32| match group.owners.get(&index) {
        Some(held) => [index.to_string(), owner(held), show(held.held_for), show(held.remaining)],
        None => [index.to_string(), "-".to_owned(), "-".to_owned(), "free".to_owned()],
    };
    output::table(["PARTITION", "OWNER", "HELD FOR", "LEFT"], (0..group.partitions).map(row), &[0]);
}

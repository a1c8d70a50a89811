//! `simba pause`, `simba resume` and `simba retire`.

use std::{process::ExitCode, time::Duration};

use serde_json::json;
use simba::{Error, Inspector, LeaseName, PlannedInstant, schedule::PauseOptions};

use super::leases::store_is_missing;
use crate::{
    args::{PauseArgs, ScheduleArgs},
    exit::{Exit, USAGE},
    log,
    output::{self, Format},
    runtime::block_on,
    screen::printable,
    settings::{Settings, host_name},
    store,
};

/// How often to look again for a schedule whose lease is held: its first leader records it a moment after it
/// has won.
const LOOKS: u32 = 10;
const LOOK: Duration = Duration::from_millis(200);

/// Makes a call about a schedule.
pub(super) fn with_schedule<T>(
    settings: &Settings,
    name: &LeaseName,
    call: impl AsyncFn(&Inspector) -> Result<T, Error>,
) -> Result<T, Exit> {
    if store_is_missing(settings) {
        return Err(Error::NoSchedule(name.clone()).into());
    }
    let store = store::inspector(settings)?;
    block_on(async { Ok(find_schedule(&store, name, call).await?) })
}

pub(super) async fn find_schedule<T>(
    store: &Inspector,
    name: &LeaseName,
    call: impl AsyncFn(&Inspector) -> Result<T, Error>,
) -> Result<T, Error> {
    for _ in 0..LOOKS {
        match call(store).await {
            Err(Error::NoSchedule(_))
                if store.who(name.as_str()).await?.is_some_and(|lease| lease.held.is_some()) =>
            {
                tokio::time::sleep(LOOK).await;
            }
            result => return result,
        }
    }
    Err(Error::NoSchedule(name.clone()))
}

pub(crate) fn pause(settings: &Settings, args: &PauseArgs, format: Format) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    let user = ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(|variable| std::env::var(variable).ok());
    let host = host_name();
    let mut options =
        PauseOptions::default().by(&user.map_or_else(|| host.clone(), |user| format!("{user}@{host}")));
    if let Some(duration) = args.duration {
        if duration.is_zero() {
            return Err(Exit::new(
                USAGE,
                "--for 0s would not pause anything; use a positive duration, or omit the flag",
            ));
        }
        options = options.duration(duration);
    }
    if let Some(reason) = &args.reason {
        options = options.reason(reason);
    }
    let paused = with_schedule(settings, &args.name, async |store| {
        let paused = store.pause_schedule(name, options.clone()).await?;
        if paused.ignored_by.is_empty() {
            return Ok(paused);
        }
        // A leader that has just won uses the records a moment later.
        tokio::time::sleep(LOOK * 5).await;
        store.pause_schedule(name, options.clone()).await
    })?;
    let until = paused.pause.until;
    let ignored_by: Vec<String> = paused.ignored_by.iter().map(ToString::to_string).collect();
    match format {
        Format::Json => output::json(&json!({
            "v": 1, "name": name, "paused": true, "until": until.map(output::instant), "until_ms": until.map(PlannedInstant::as_millis),
            "reason": paused.pause.reason, "running": paused.running, "ignored_by": ignored_by, "kept_longer": paused.kept_longer,
        })),
        Format::Text => {
            let until = until.map_or_else(|| format!("`simba resume {name}`"), output::instant);
            output::line(format!("{name}: paused until {until}"))
        }
    };
    if paused.kept_longer {
        let by = paused.pause.by.as_deref().unwrap_or("an operator");
        let reason = paused.pause.reason.as_deref().unwrap_or("no reason given");
        log::warn(printable(&format!(
            "{by} has already paused {name:?} for longer ({reason}), and that pause stays; to shorten it, run `simba resume {name}` first"
        )));
    }
    if paused.running {
        log::info("a run is in progress and will continue");
    }
    if !ignored_by.is_empty() {
        log::warn(format!(
            "these processes would ignore the pause if they run {name:?}: {}\nthey run an older version of simba, or lack the privileges to read \
             the store's records; stop or upgrade them, or check `simba schema grants`",
            ignored_by.join(", ")
        ));
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn resume(settings: &Settings, args: &ScheduleArgs, format: Format) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    let was_paused = with_schedule(settings, &args.name, async |store| store.resume_schedule(name).await)?;
    match format {
        Format::Json => {
            output::json(&json!({ "v": 1, "name": name, "paused": false, "was_paused": was_paused }))
        }
        Format::Text => {
            output::line(format!("{name}: {}", if was_paused { "resumed" } else { "was not paused" }))
        }
    };
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn retire(settings: &Settings, args: &ScheduleArgs, format: Format) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    with_schedule(settings, &args.name, async |store| match store.retire_schedule(name).await {
        Err(Error::NoSchedule(_)) if store.retire_group(name).await? => Ok(()),
        retired => retired,
    })?;
    match format {
        Format::Json => output::json(&json!({ "v": 1, "name": name, "retired": true })),
        Format::Text => output::line(format!("{name}: retired")),
    };
    Ok(ExitCode::SUCCESS)
}

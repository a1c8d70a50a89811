//! `simba health`: whether the processes on this host work, for the probe of a container.

use std::{io::ErrorKind, process::ExitCode, time::Duration};

use serde::Serialize;
use simba::control::{self, Answer, Health, State};

use crate::{
    args::HealthArgs,
    duration::show,
    exit::{Exit, NO},
    output::{self, Format, log},
    process::runtime::block_on,
    settings::Settings,
};

#[derive(Serialize)]
struct HealthJson {
    v: u8,
    healthy: bool,
    processes: Vec<ProcessJson>,
}

#[derive(Serialize)]
struct ProcessJson {
    process: u32,
    #[serde(flatten)]
    health: Option<Health>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

pub(crate) fn health(settings: &Settings, args: &HealthArgs, format: Format) -> Result<ExitCode, Exit> {
    // A probe may lack the URL that its service has.
    let concerns = |health: &Health| {
        (!settings.has_store() || health.may_use(&settings.url, settings.client.namespace.as_ref()))
            && args.name.as_ref().is_none_or(|name| health.concerns(name.as_str()))
    };
    let answers = block_on(async {
        control::health_of(args.name.as_ref(), args.timeout).await.map_err(|error| {
            Exit::new(NO, format!("cannot contact this user's simba processes on this host: {error}"))
        })
    })?;

    let mut problems = Vec::new();
    let mut processes = Vec::new();
    for Answer { process, reply, .. } in answers {
        let (health, error) = match reply {
            Ok(health) if !concerns(&health) => continue,
            Ok(health) => {
                let drained = health.drained_ms.map(Duration::from_millis);
                let drained = drained.map_or_default(|left| format!("; drained for {}", show(left)));
                match &health.trouble {
                    Some(why) => problems.push(format!("process {process} for {:?}: {why}", health.name)),
                    None => log::info(format!(
                        "process {process} {} {:?}{drained}",
                        words(health.state),
                        health.name
                    )),
                }
                (Some(health), None)
            }
            Err(error) => {
                let error = match error.kind() {
                    ErrorKind::TimedOut => format!("no response within {}", show(args.timeout)),
                    _ => error.to_string(),
                };
                problems.push(format!("process {process}: {error}"));
                (None, Some(error))
            }
        };
        processes.push(ProcessJson { process, health, error });
    }

    if processes.is_empty() {
        let what = args.name.as_ref().map_or_default(|name| format!(" for {:?}", name.as_str()));
        problems.push(format!(
            "no simba process of this user is running{what} on this host with this store, or it has not connected to the store yet"
        ));
    }

    if format == Format::Json {
        output::json(&HealthJson { v: 1, healthy: problems.is_empty(), processes });
    }
    if problems.is_empty() { Ok(ExitCode::SUCCESS) } else { Err(Exit::new(NO, problems.join("\n"))) }
}

const fn words(state: State) -> &'static str {
    match state {
        State::Leading => "leads",
        State::StandingBy => "stands by for",
        _ => "runs",
    }
}

//! `simba step-down NAME` and `simba drain`: ask the processes of this host to hand over, then look in the
//! store for those that could not be asked.

use std::{collections::BTreeSet, io::ErrorKind, process::ExitCode};

use serde::Serialize;
use simba::{
    clock::{BootClock, Clock},
    control::{self, Answer, Reply, Wanted},
};

use super::{
    holders::{Holder, on_this_host},
    leases::{held_slots, inspect, read},
};
use crate::{
    args::{DrainArgs, StepDownArgs},
    duration::show,
    exit::{BUSY, DENIED, Exit, NO},
    output::{self, Format, log},
    process::runtime::block_on,
    settings::Settings,
    store,
};

#[derive(Serialize)]
struct RepliesJson<'a> {
    v: u8,
    processes: Vec<ReplyJson<'a>>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum ReplyJson<'a> {
    Replied {
        process: u32,
        #[serde(flatten)]
        answer: &'a Reply,
    },
    /// It was asked, and there is no reply for this reason.
    Failed { process: u32, error: String },
    /// The store says that it holds leases.
    Holds { process: u32, node: String, leases: &'a [String], error: String },
}

/// Prints for programs what the processes replied, and who was not asked.
fn print(answers: &[Answer], holders: &[Holder], format: Format) {
    if format == Format::Text {
        return;
    }
    let replied = answers.iter().filter(|answer| !matches!(answer.reply, Ok(Reply::NotMine)));
    let replied = replied.map(|Answer { process, reply, .. }| match reply {
        Ok(answer) => ReplyJson::Replied { process: *process, answer },
        Err(error) => ReplyJson::Failed { process: *process, error: error.to_string() },
    });
    let holds = holders.iter().map(|holder| ReplyJson::Holds {
        process: holder.process(),
        node: holder.held.owner.node.to_string(),
        leases: &holder.names,
        error: holder.reason(has_answered(answers, holder)),
    });
    output::json(&RepliesJson { v: 1, processes: replied.chain(holds).collect() });
}

fn has_answered(answers: &[Answer], holder: &Holder) -> bool {
    answers.iter().any(|answer| answer.process == holder.process())
}

/// Whether the process ended before it could reply. Then it has released its leases, or the store still shows
/// them.
fn has_ended(answer: &Answer) -> bool {
    answer.reply.as_ref().is_err_and(|error| error.kind() == ErrorKind::UnexpectedEof)
}

fn ask(asking: impl Future<Output = std::io::Result<Vec<Answer>>>) -> Result<Vec<Answer>, Exit> {
    block_on(async {
        asking.await.map_err(|error| {
            Exit::new(DENIED, format!("cannot contact this user's simba processes on this host: {error}"))
        })
    })
}

fn unconfirmed(process: u32, name: &str) -> String {
    format!(
        "process {process} has stopped its work{}, but the store did not confirm the release; the lease may stay held until it \
         expires; see `simba status`",
        for_leases(name)
    )
}

/// ` for "NAME"`, unless the reply is about no particular lease.
fn for_leases(name: &str) -> String {
    if name == control::ANY_LEASE { String::new() } else { format!(" for {name:?}") }
}

pub(crate) fn step_down(settings: &Settings, args: &StepDownArgs, format: Format) -> Result<ExitCode, Exit> {
    store::check_id(settings, false)?;
    let wanted = Wanted::new(&args.name, &settings.url, settings.client.namespace.as_ref());
    let mut answers = ask(control::step_down(&wanted, args.cooldown, args.timeout))?;

    let mut holder = None;
    let mut unread = String::new();
    if !answers.iter().any(is_final) {
        // The leader may spell the store's URL differently, or not be drainable.
        match owner_here(settings, args) {
            Ok(Some(found)) => {
                let wanted = wanted.of_session(found.held.session);
                answers = ask(control::step_down(&wanted, args.cooldown, args.timeout))?;
                holder = (!answers.iter().any(is_final)).then_some(found);
            }
            Ok(None) => {}
            Err(exit) => unread = format!("; cannot check the store for other processes: {}", exit.message),
        }
    }

    print(&answers, holder.as_slice(), format);
    if let Some(holder) = holder {
        return Err(Exit::new(BUSY, holder.describe(has_answered(&answers, &holder))));
    }

    answers.retain(|answer| !has_ended(answer));
    let mut failed = Vec::new();
    let mut stands_by = false;
    for Answer { process, reply, .. } in answers {
        match reply {
            Ok(Reply::HandedOver { name, token }) => {
                let token = token.map_or_default(|token| format!(", which had token {token}"));
                log::info(format!("process {process} has handed over {name:?}{token}"));
                return Ok(ExitCode::SUCCESS);
            }
            Ok(Reply::Cannot { name, why }) => {
                return Err(Exit::new(BUSY, format!("process {process} cannot hand over {name:?}: {why}")));
            }
            Ok(Reply::Unconfirmed { name }) => return Err(Exit::new(BUSY, unconfirmed(process, &name))),
            Ok(Reply::DoesNotLead { .. }) => stands_by = true,
            Ok(_) => {}
            Err(error) => failed.push(format!("process {process}: {error}")),
        }
    }

    if !failed.is_empty() {
        return Err(Exit::new(BUSY, failed.join("\n")));
    }

    let name = args.name.as_str();
    let here = if stands_by { " (one is a standby)" } else { "" };
    let text = format!(
        "no process on this host leads {name:?} on this store{here}; `simba who {name}` shows the owner{unread}"
    );
    Err(Exit::new(NO, text))
}

/// Whether this is the answer of the leader, or may be.
fn is_final(answer: &Answer) -> bool {
    !matches!(answer.reply, Ok(Reply::NotMine | Reply::DoesNotLead { .. })) && !has_ended(answer)
}

/// The owner of the lease or of a slot of the semaphore, if it is a process of this host.
fn owner_here(settings: &Settings, args: &StepDownArgs) -> Result<Option<Holder>, Exit> {
    inspect(settings, async |inspector| {
        let record = inspector.who(args.name.as_str()).await?;
        let slots = held_slots(&inspector, &args.name).await?;
        Ok(on_this_host(record).pop().or_else(|| on_this_host(slots).pop()))
    })
}

pub(crate) fn drain(
    settings: Result<Settings, Exit>,
    args: &DrainArgs,
    format: Format,
) -> Result<ExitCode, Exit> {
    if args.end {
        return end_drain(args, format);
    }

    // An earlier drain may last longer, and this one does not shorten it.
    let long = args.long.max(control::drained().unwrap_or_default());
    let begun = BootClock.now();
    let mut answers = ask(control::drain(long, args.timeout))?;
    let (mut holders, unchecked) = holders(settings);
    answers.retain(|answer| unchecked.is_some() || !has_ended(answer));

    let mut left = Vec::new();
    let mut kept_by = BTreeSet::new();
    let mut done = 0;
    for Answer { process, reply, .. } in &answers {
        let why = match reply {
            Ok(Reply::HandedOver { name, .. } | Reply::DoesNotLead { name }) => {
                done += 1;
                log::info(format!("process {process} now holds no lease{}", for_leases(name)));
                continue;
            }
            Ok(Reply::Unconfirmed { name }) => unconfirmed(*process, name),
            Ok(Reply::Cannot { name, why }) => format!("process {process} cannot hand over {name:?}: {why}"),
            Ok(_) => continue,
            Err(error) => format!("process {process}: {error}"),
        };
        left.push(why);
        kept_by.insert(*process);
    }

    holders.retain(|holder| !kept_by.contains(&holder.process()));
    print(&answers, &holders, format);
    left.extend(holders.iter().map(|holder| holder.describe(has_answered(&answers, holder))));
    if let Some(why) = unchecked {
        log::info(format!("cannot check whether other processes on this host hold leases: {why}"));
    }

    let took = BootClock.now().saturating_since(begun);
    if took < long {
        let processes = output::count(done, "process", "processes");
        log::info(format!("{processes} drained for {} ({} remaining)", show(long), show(long - took)));
    } else {
        left.push(format!(
            "the handovers took {}, longer than the drain of {}, so processes may have resumed work; use a longer --for",
            show(took),
            show(long)
        ));
    }

    finish(left)
}

/// The processes of this host that hold leases on the store, and what was not checked.
fn holders(settings: Result<Settings, Exit>) -> (Vec<Holder>, Option<String>) {
    match settings.and_then(|settings| read(&settings, "")) {
        Ok(leases) => (on_this_host(leases), None),
        Err(exit) => (Vec::new(), Some(exit.message)),
    }
}

fn end_drain(args: &DrainArgs, format: Format) -> Result<ExitCode, Exit> {
    let was_drained = control::drained().is_some();
    let answers = ask(control::end_drain(args.timeout))?;
    print(&answers, &[], format);

    let mut left = Vec::new();
    for Answer { process, reply, .. } in answers {
        match reply {
            Ok(Reply::Resumed { name }) => {
                log::info(format!("process {process} is competing for {name:?} again"))
            }
            Ok(Reply::Cannot { name, why }) => {
                left.push(format!("process {process} cannot compete for {name:?}: {why}"));
            }
            Ok(_) => {}
            Err(error) => {
                left.push(format!("process {process} may stay drained until the drain expires: {error}"));
            }
        }
    }

    match control::drained() {
        Some(rest) => left.push(format!(
            "a drain started by root lasts another {}; run `simba drain --end` as root to cancel it",
            show(rest)
        )),
        None => log::info(if was_drained {
            "this host is no longer drained"
        } else {
            "this host was not drained"
        }),
    }
    finish(left)
}

fn finish(left: Vec<String>) -> Result<ExitCode, Exit> {
    if left.is_empty() { Ok(ExitCode::SUCCESS) } else { Err(Exit::new(BUSY, left.join("\n"))) }
}

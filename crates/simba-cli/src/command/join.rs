//! `simba join GROUP --partitions N -- COMMAND`: runs the command for each partition of this member.
//!
//! The main task passes signals to all commands. After a signal that asks to end, it waits for the commands
//! and leaves the group.

use std::{process::ExitCode, rc::Rc, time::Duration};

use futures_channel::mpsc;
use rustix::process::Signal;
use simba::{
    Interrupt,
    group::{GroupTask, NameTooLong, Partition},
};
use tokio::{
    sync::{broadcast, oneshot},
    task::{JoinSet, LocalSet},
};

use crate::{
    args::JoinArgs,
    exit::{Exit, INTERNAL},
    keeper::{self, Handoff, Keeper, Outcome},
    output::log,
    process::{
        clock::boot_nanos,
        signals::{Caught, Signals},
    },
    settings::Settings,
    systemd::sd_notify::ready,
};

/// How often a host without the program of the command looks for it. A deploy that installs it hardly notices
/// this delay.
const PROGRAM_POLL: Duration = Duration::from_secs(5);

/// A member whose program has vanished stops its other commands after so many failed starts in a row.
/// A deploy may cause fewer.
const MAX_UNSTARTED: u32 = 3;

pub(crate) fn join(settings: Settings, args: &JoinArgs) -> Result<ExitCode, Exit> {
    NameTooLong::check(args.group.as_str(), args.partitions).map_err(simba::Error::from)?;
    Keeper::serve(settings, &args.command, &args.page, async |keeper, signals| {
        LocalSet::new().run_until(member(keeper, args, signals)).await
    })
}

/// Stays a member until a signal asks to end.
async fn member(keeper: &Rc<Keeper>, args: &JoinArgs, signals: &mut Signals) -> Result<ExitCode, Exit> {
    loop {
        if let Some(signal) = until_startable(keeper, signals).await {
            return Ok(Exit::by_signal(signal).into());
        }
        let (to, queue) = mpsc::unbounded();
        let task = start(keeper, args, to)?;
        if let LeaveReason::Signal(signal) = stand_by(keeper, &task, signals, queue).await? {
            return Ok(Exit::by_signal(signal).into());
        }
    }
}

fn start(
    keeper: &Keeper,
    args: &JoinArgs,
    to: mpsc::UnboundedSender<Handoff<Partition>>,
) -> Result<GroupTask, simba::Error> {
    let group = keeper.client.group(args.group.as_str(), args.partitions)?;
    let mut group = group.grace(args.grace).interrupt(Interrupt::Cooperative);
    if let Some(moves) = args.moves {
        group = group.moves_at_once(moves.get());
    }
    if let Some(timeout) = args.command.progress_timeout {
        group = group.progress_timeout(timeout);
    }
    group.run(to, keeper::hand_off)
}

/// Waits until the command's program is installed. A member without it would get partitions that nobody works
/// on. Returns early with a signal that stops this process.
async fn until_startable(keeper: &Keeper, signals: &mut Signals) -> Option<Signal> {
    let program = keeper.program();
    let mut reported = false;
    while let Err(exit) = program.check() {
        if !std::mem::replace(&mut reported, true) {
            log::warn(format!("{}; this host joins the group when the command can be started", exit.message));
            ready("waiting");
        }
        if let Some(signal) = stay_out(PROGRAM_POLL, signals).await {
            return Some(signal);
        }
    }
    None
}

/// Waits for the end of a pause. Returns the signal if one ends this process before that.
async fn stay_out(pause: Duration, signals: &mut Signals) -> Option<Signal> {
    tokio::select! {
        biased;
        signal = signals.ending() => Some(signal),
        () = tokio::time::sleep(pause) => None,
    }
}

/// Why this member has left the group.
enum LeaveReason {
    Signal(Signal),
    /// The command's program is gone. The library leaves by itself if all commands keep failing.
    NoProgram,
}

async fn stand_by(
    keeper: &Rc<Keeper>,
    task: &GroupTask,
    signals: &mut Signals,
    mut queue: mpsc::UnboundedReceiver<Handoff<Partition>>,
) -> Result<LeaveReason, Exit> {
    let (relay, _) = broadcast::channel::<Caught>(64);
    let mut commands: JoinSet<Outcome> = JoinSet::new();
    let mut unstarted = 0;
    let mut leaving: Option<LeaveReason> = None;
    ready("a member of the group");

    loop {
        if commands.is_empty()
            && let Some(reason) = leaving.take()
        {
            task.stop().await;
            return Ok(reason);
        }

        tokio::select! {
            biased;
            caught = signals.next() => {
                if caught.ends {
                    if !matches!(leaving, Some(LeaveReason::Signal(_))) {
                        leaving = Some(LeaveReason::Signal(caught.signal));
                    }
                    keeper::refuse_all(&mut queue);
                }
                // Sending fails if no command is running.
                drop(relay.send(caught));
            }
            Some(ended) = commands.join_next() => {
                let outcome =
                    ended.map_err(|error| Exit::new(INTERNAL, format!("a partition's task failed: {error}")))?;
                unstarted = if matches!(outcome, Outcome::NotStarted(_)) { unstarted + 1 } else { 0 };

                let has_given_up = unstarted > MAX_UNSTARTED || unstarted > 0 && commands.is_empty();
                if leaving.is_none() && has_given_up && keeper.program().check().is_err() {
                    keeper::refuse_all(&mut queue);
                    drop(task.stop());
                    leaving = Some(LeaveReason::NoProgram);
                }
            }
            work = queue.recv(), if leaving.is_none() => {
                let (partition, done) = work.map_err(|_| Exit::bug("the group stopped unexpectedly"))?;
                let signals = Signals::relayed(relay.subscribe());
                commands.spawn_local(run(Rc::clone(keeper), partition, signals, done));
            }
            exit = keeper.locked_out(), if commands.is_empty() => return Err(exit),
        }
    }
}

async fn run(
    keeper: Rc<Keeper>,
    partition: Partition,
    mut signals: Signals,
    done: oneshot::Sender<Result<(), String>>,
) -> Outcome {
    let name = partition.term().name().clone();
    let index = partition.index();
    let of = partition.of();
    log::info(format!("running partition {index} of {of}, with token {}", partition.token()));

    let group = name.as_str().rsplit_once('.').map_or(name.as_str(), |(group, _)| group);
    let variables = vec![
        ("SIMBA_GROUP", Some(group.to_owned())),
        ("SIMBA_PARTITION", Some(index.to_string())),
        ("SIMBA_PARTITIONS", Some(of.to_string())),
    ];

    let begun = boot_nanos();
    let outcome = keeper.run(partition.term(), variables, &mut signals).await.outcome;
    let lasted = Duration::from_nanos(boot_nanos().saturating_sub(begun));

    let mut result = outcome.result();
    match &result {
        Ok(()) => log::info(format!("the command for partition {index} has exited")),
        Err(why) => {
            log::failed_run(
                &format!("the command for partition {index} {why}"),
                name.as_str(),
                outcome.code(),
                lasted,
            );
        }
    }

    if outcome == Outcome::Lost {
        // The command has not failed. After several failures its partition would pause for longer each time.
        keeper.outlast(partition.term()).await;
        result = Ok(());
    }

    // Nor has one that this process has stopped. A deploy would otherwise look like a crash loop.
    if signals.was_asked_to_end() {
        result = Ok(());
    }

    // The receiver may have ended with the term.
    drop(done.send(result));
    outcome
}

//! Standard input that would not reach a command which runs more than once.

use std::{
    io::{self, IsTerminal},
    thread,
};

use rustix::{
    event::{PollFd, PollFlags, poll},
    fs::{FileType, fstat},
    io::{ioctl_fionread, retry_on_intr},
};

use crate::{
    args::CommandArgs,
    exit::{Exit, USAGE},
    output::log,
};

/// The later runs would succeed on empty input. A pipe has the same fault, but supervisors hand those out.
pub(crate) fn refuse_file_as_input(args: &CommandArgs) -> Result<(), Exit> {
    let is_file = fstat(io::stdin()).is_ok_and(|input| FileType::from_raw_mode(input.st_mode).is_file());
    if !is_file || args.pass_stdin || args.no_stdin {
        return Ok(());
    }

    let text = "standard input is a file, which only the command's first run could read; write -c 'COMMAND < FILE' to give it \
                to each run, or add --no-stdin if it is not meant for the command, or --pass-stdin to pass it anyway";
    Err(Exit::new(USAGE, text))
}

/// Warns when data arrives that no run will get. It reads nothing, because the data may be meant for another
/// process, as the rest of a script is for its shell.
pub(crate) fn report_unused_input(args: &CommandArgs) -> Result<(), Exit> {
    let input = io::stdin();
    if args.pass_stdin || args.no_stdin || input.is_terminal() {
        return Ok(());
    }

    let watch = move || {
        let has_data = retry_on_intr(|| poll(&mut [PollFd::new(&input, PollFlags::IN)], None))
            .and_then(|_| ioctl_fionread(&input))
            .is_ok_and(|bytes| bytes > 0);
        if has_data {
            log::warn(
                "standard input has data, but runs get an empty input, as under cron; write -c 'PRODUCER | COMMAND' to \
                 give it to each run, or add --pass-stdin to pass it on, or --no-stdin if it is not meant for the command",
            );
        }
    };
    let thread = thread::Builder::new().name("simba-input".to_owned()).spawn(watch);
    thread.map(drop).map_err(|error| Exit::no_thread(&error))
}

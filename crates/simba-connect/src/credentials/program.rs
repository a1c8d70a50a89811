//! Runs the programs and the blocking functions that deliver credentials.

use std::{
    io::{self, Read},
    process::{Child, Command, ExitStatus, Stdio},
    sync::mpsc,
    thread,
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind, Roughly};
use tokio::sync::oneshot;

use super::process_tree::ProcessTree;
use crate::platform::boot_nanos;

/// How long a fetch may take. A person may have to log in through a browser.
pub(super) const LIMIT: Duration = Duration::from_secs(60);

/// How often a program is checked for its exit. A login hardly notices this delay.
const POLL: Duration = Duration::from_millis(10);

/// The most bytes of a program's output, and the most characters of its errors in a message.
const MAX_OUTPUT_BYTES: u64 = 1 << 20;
const MAX_ERROR_CHARS: usize = 1_000;

/// The failure of a source of credentials. It is temporary, because the source may not be ready yet.
pub fn unavailable(text: impl Into<String>) -> Failure {
    Failure::new(FailureKind::Unreachable, Effect::None, text)
}

/// Runs a blocking function. Unlike with `spawn_blocking`, one that hangs does not delay the shutdown of the
/// runtime.
///
/// # Errors
/// The function has failed or panicked, or the system has refused a thread.
pub async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let (reply, result) = oneshot::channel();
    let started = thread::Builder::new().name("simba-login".into()).spawn(move || drop(reply.send(work())));
    started.map_err(|error| unavailable(format!("cannot start a thread for the credentials: {error}")))?;
    result.await.map_err(|_| unavailable("the function that fetches the credentials panicked"))?
}

/// Runs a program, and returns its standard output. Only an interactive one gets this process's standard
/// input and standard error. After a minute it is killed, with its children.
///
/// # Errors
/// Its status and its standard error. The error shows neither the command nor its standard output, which may
/// hold secrets.
pub fn run(command: &mut Command, is_interactive: bool) -> io::Result<String> {
    run_within(LIMIT, command, is_interactive)
}

fn run_within(limit: Duration, command: &mut Command, is_interactive: bool) -> io::Result<String> {
    if !is_interactive {
        command.stdin(Stdio::null()).stderr(Stdio::piped());
    }
    let mut tree = ProcessTree::spawn(command.stdout(Stdio::piped()))?;
    let output = read(tree.root.stdout.take())?;
    let errors = read(tree.root.stderr.take())?;

    let (status, output) = finish(limit, &mut tree.root, &output)?;
    tree.spare();

    if output.len() as u64 >= MAX_OUTPUT_BYTES {
        return Err(io::Error::other("it printed more than 1 MiB"));
    }
    if status.success() {
        return Ok(output);
    }

    let errors: String = hide(errors.recv_timeout(Duration::from_secs(1)).unwrap_or_default(), &output);
    Err(io::Error::other(format!("{status}: {}", errors.trim()).trim_end_matches([':', ' '])))
}

/// Waits for the exit of a program, and for the end of its output.
fn finish(
    limit: Duration,
    program: &mut Child,
    output: &mpsc::Receiver<String>,
) -> io::Result<(ExitStatus, String)> {
    let start = boot_nanos();
    let left = || limit.saturating_sub(Duration::from_nanos(boot_nanos() - start));

    let status = loop {
        if let Some(status) = program.try_wait()? {
            break status;
        }
        if left().is_zero() {
            return Err(io::Error::other(format!("it did not finish within {}", Roughly(limit))));
        }
        thread::sleep(POLL);
    };

    let output = output
        .recv_timeout(left().max(POLL))
        .map_err(|_| io::Error::other("one of its children keeps its output open"))?;
    Ok((status, output))
}

/// Hides each line of `secret` in a text, and shortens it. A script that traces its commands prints its
/// output twice.
fn hide(text: String, secret: &str) -> String {
    let lines = secret.lines().map(str::trim).filter(|line| !line.is_empty());
    lines
        .take(MAX_ERROR_CHARS)
        .fold(text, |text, line| text.replace(line, "*"))
        .chars()
        .take(MAX_ERROR_CHARS)
        .collect()
}

fn read(pipe: Option<impl Read + Send + 'static>) -> io::Result<mpsc::Receiver<String>> {
    let (text, received) = mpsc::channel();
    thread::Builder::new().spawn(move || {
        let mut bytes = Vec::new();
        pipe?.take(MAX_OUTPUT_BYTES).read_to_end(&mut bytes).ok()?;
        text.send(String::from_utf8_lossy_owned(bytes)).ok()
    })?;
    Ok(received)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::platform::shell;

    #[test]
    fn a_failure_shows_the_errors_of_a_program_but_never_its_output() {
        let run = |line: &str| run(&mut shell(line), false).map_err(|error| error.to_string());
        assert_eq!(run("cat; echo noise >&2; echo 'a&b%c'"), Ok("a&b%c\n".into()));
        assert_eq!(run("echo hunter2; echo lost hunter2 >&2; exit 3"), Err("exit status: 3: lost *".into()));
        assert_eq!(run("yes"), Err("it printed more than 1 MiB".into()));
    }

    #[test]
    fn a_hung_pipeline_fails_at_its_limit() {
        let failure = run_within(Duration::from_secs(1), &mut shell("sleep 20 | cat"), false).unwrap_err();
        assert!(failure.to_string().starts_with("it did not finish within"), "{failure}");
    }
}

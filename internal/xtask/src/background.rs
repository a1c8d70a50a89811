//! Work that needs only the processor, and runs while tests sleep.

use std::{fs, process::Command, thread};

use crate::steps::{Report, say};

/// Runs `background` on the processor time that `foreground` leaves, and waits for both.
pub(crate) fn beside<B: Send, F>(
    background: impl FnOnce() -> B + Send,
    foreground: impl FnOnce() -> F,
) -> (B, F) {
    thread::scope(|scope| {
        let background = scope.spawn(|| {
            lower_priority();
            background()
        });

        let foreground = foreground();
        (background.join().expect("the background work does not panic"), foreground)
    })
}

/// As [`beside`], for steps of one report.
pub(crate) fn steps_beside(
    report: &mut Report,
    background: impl FnOnce(&mut Report) + Send,
    foreground: impl FnOnce(&mut Report),
) {
    let mut own = report.for_background();
    beside(|| background(&mut own), || foreground(report));
    report.append(own);
}

/// On Linux each thread has its own priority, and the processes that it starts inherit it.
///
/// A process that wakes up preempts one of the idle class at once, which a nice value does not ensure. Some
/// sandboxes lack that class, so this sets both.
fn lower_priority() {
    let link = fs::read_link("/proc/thread-self").unwrap_or_default();
    let thread = link.file_name().unwrap_or_default();
    let set = |program: &str, args: &[&str]| {
        Command::new(program).args(args).arg(thread).output().is_ok_and(|output| output.status.success())
    };

    let is_nice = set("renice", &["19", "-p"]);
    let is_idle = set("chrt", &["--idle", "--pid", "0"]);
    if !is_nice && !is_idle {
        say!("xtask: background work will compete with the tests, because `renice` and `chrt` have failed");
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    fn niceness_of_a_child() -> String {
        String::from_utf8(Command::new("nice").output().unwrap().stdout).unwrap()
    }

    #[test]
    fn only_the_processes_of_the_background_lose_their_priority() {
        let before = niceness_of_a_child();
        let (background, ()) = beside(niceness_of_a_child, || ());

        assert_eq!(background, "19\n");
        assert_eq!(niceness_of_a_child(), before);
    }
}

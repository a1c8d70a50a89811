//! Starts a program so that it can be killed with all its children.
//!
//! The program joins a new process group, whose leader is a shell that reads a pipe from this process. That
//! shell kills the group on request, and when this process exits or is killed.
//!
//! A program in another group could not prompt at the terminal, as `sudo` and `gpg` do. So if this process
//! has a terminal, the program stays in its group, and `ps` lists the descendants. That misses those whose
//! parent has exited.

use std::{
    io::{self, Write},
    process::{Child, Command, Stdio},
};

use crate::platform::shell;

/// Dropping this kills the processes, unless they were [spared](Self::spare).
pub(super) struct ProcessTree {
    pub(super) root: Child,
    group: Option<Group>,
}

impl ProcessTree {
    pub(super) fn spawn(command: &mut Command) -> io::Result<Self> {
        let has_terminal = std::fs::File::open("/dev/tty").is_ok();
        let group = if has_terminal { None } else { Group::around(command) };

        Ok(Self { root: command.spawn()?, group })
    }

    /// For a program that has finished. It may have started an agent for its next run.
    pub(super) fn spare(mut self) {
        if let Some(group) = &mut self.group {
            group.order = "spare\n";
        }
    }
}

impl Drop for ProcessTree {
    fn drop(&mut self) {
        let status = self.root.try_wait();

        // Each step fails only if the process is gone, or cannot be killed.
        if matches!(status, Ok(None)) {
            kill_descendants(self.root.id()).ok();
            self.root.kill().and_then(|()| self.root.wait()).ok();
        }
    }
}

struct Group {
    leader: Child,
    /// The final order for the leader process. Closing its pipe is not enough, because a fork may have a
    /// copy.
    order: &'static str,
}

impl Group {
    /// Makes the command join a new group. Returns `None` if the system has no shell.
    #[cfg(unix)]
    fn around(command: &mut Command) -> Option<Self> {
        use std::os::unix::process::CommandExt;

        let mut leader = shell(r#"read order; [ "$order" = spare ] || kill -s KILL 0"#);
        leader.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let leader = leader.spawn().ok()?;

        command.process_group(leader.id().cast_signed());
        Some(Self { leader, order: "kill\n" })
    }

    #[cfg(not(unix))]
    const fn around(_command: &mut Command) -> Option<Self> {
        None
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // Both fail only if the leader is gone.
        if let Some(pipe) = &mut self.leader.stdin {
            pipe.write_all(self.order.as_bytes()).ok();
        }
        self.leader.wait().ok();
    }
}

/// Also reaches those in groups of their own, such as the children of `timeout`.
fn kill_descendants(root: u32) -> io::Result<()> {
    let line = if cfg!(windows) {
        format!("taskkill /F /T /PID {root}")
    } else {
        format!("kill -s KILL {}", with_descendants(root)?.join(" "))
    };

    shell(&line).stdin(Stdio::null()).output().map(drop)
}

fn with_descendants(root: u32) -> io::Result<Vec<String>> {
    let listed = Command::new("ps").args(["-A", "-o", "pid=", "-o", "ppid="]).output()?;
    let listed = String::from_utf8_lossy(&listed.stdout);
    let parse = |line: &str| {
        let (process, parent) = line.trim().split_once(' ')?;
        Some((process.parse().ok()?, parent.trim().parse().ok()?))
    };
    let mut others: Vec<(u32, u32)> = listed.lines().filter_map(parse).collect();

    let mut found = Vec::new();
    let mut unvisited = vec![root];
    while let Some(process) = unvisited.pop() {
        found.push(process.to_string());
        unvisited.extend(others.extract_if(.., |(_, parent)| *parent == process).map(|(child, _)| child));
    }

    Ok(found)
}

#[cfg(all(test, unix))]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    /// Runs a line whose last process prints `started`. Returns what is printed after `end`.
    fn output_after(line: &str, has_group: bool, end: impl FnOnce(ProcessTree)) -> String {
        let mut command = shell(line);
        let group = has_group.then(|| Group::around(&mut command).unwrap());
        let mut tree = ProcessTree { root: command.stdout(Stdio::piped()).spawn().unwrap(), group };

        let mut lines = BufReader::new(tree.root.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert_eq!(lines.next().unwrap(), "started");

        end(tree);
        lines.collect()
    }

    const ORPHAN: &str = "( (sleep 20; echo survived) & ); echo started";

    #[test]
    fn a_hung_pipeline_is_killed_with_and_without_a_group() {
        for has_group in [true, false] {
            assert_eq!(
                output_after("true | (sleep 20 & echo started; wait; echo survived)", has_group, drop),
                ""
            );
        }
    }

    #[test]
    fn an_orphan_is_killed_also_if_this_process_exits() {
        assert_eq!(output_after(ORPHAN, true, drop), "");

        let close_pipe = |mut tree: ProcessTree| tree.group.as_mut().unwrap().leader.stdin = None;
        assert_eq!(output_after(ORPHAN, true, close_pipe), "");
    }

    #[test]
    fn the_agent_of_a_finished_program_is_spared() {
        assert_eq!(output_after(&ORPHAN.replace("20", "0.3"), true, ProcessTree::spare), "survived");
    }
}

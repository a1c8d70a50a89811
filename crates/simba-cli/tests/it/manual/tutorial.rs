//! Types the tutorial into two shells, and waits for each line of output that it shows.

use std::{io::Write, process::ChildStdin};

use simba_services::Postgres;

use super::{
    pages::{blocks_of, matches, read},
    shell,
};
use crate::stage::{Running, Stage, until};

const PAGE: &str = "docs/tutorial.md";

struct Terminal {
    shell: Running,
    keyboard: ChildStdin,
    /// How many lines of its output the page has passed.
    lines_read: usize,
}

impl Terminal {
    fn open(stage: &Stage) -> Self {
        let (shell, mut keyboard) = Running::with_keyboard(&mut shell(stage, "sh"));
        writeln!(keyboard, "set -e; exec 2>&1").unwrap();
        Self { shell, keyboard, lines_read: 0 }
    }

    /// Returns when the shell has run the commands.
    fn run(&mut self, commands: &str) {
        let prompts = |shell: &Running| shell.out().matches("PROMPT\n").count();
        let before = prompts(&self.shell);
        writeln!(self.keyboard, "{commands}echo PROMPT").unwrap();
        until(commands, || {
            assert!(!self.shell.has_ended(), "{commands}{}", self.shell.out());
            (prompts(&self.shell) > before).then_some(())
        });
    }

    /// Waits for these lines. Simba's log and the service's output may overtake each other.
    fn shows(&mut self, lines: &[&str]) {
        let find = |shown: &&str| {
            until(shown, || {
                self.shell.out().lines().skip(self.lines_read).position(|line| matches(line, shown))
            })
        };
        self.lines_read += lines.iter().map(find).max().map_or(0, |last| last + 1);
    }
}

#[test]
fn it_works_as_written_up_to_postgres() {
    let stage = Stage::new();
    let server = Postgres::start();
    let page = read(PAGE);
    let mut terminals = [Terminal::open(&stage), Terminal::open(&stage)];
    for block in blocks_of(PAGE) {
        let before: String = page.lines().take(block.line).collect();
        let is_second = before.rfind("**terminal 2**") > before.rfind("**terminal 1**");
        let terminal = &mut terminals[usize::from(is_second)];
        terminal
            .run(&block.script().replace("postgres://USER:PASSWORD@HOST/DATABASE", &server.url("postgres")));
        if block.language == "console" {
            terminal.shows(&block.text.lines().filter(|line| !line.starts_with("$ ")).collect::<Vec<_>>());
        }
    }
    let writes = |text: &str| text.matches(": accepted\n").count();
    assert_eq!(writes(&terminals.map(|terminal| terminal.shell.out()).concat()), writes(&page));
    until("the end of all services", || stage.processes_of("billing").is_empty().then_some(()));
}

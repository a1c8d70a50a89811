//! A shell in a temporary directory, in which `simba` is a given program. It also has the commands in
//! `tests/bin`, and the directory `data` as `$DATA`.

use std::{
    fs::{self, File},
    os::unix::{fs::symlink, process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use crate::old;

/// The command as it is built from this tree.
pub(crate) fn today() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_simba-of-today"))
}

pub(crate) struct Shell {
    directory: tempfile::TempDir,
    url: String,
}

/// What a line printed, and its exit code.
#[derive(Debug)]
pub(crate) struct Printed {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Shell {
    /// One whose store is a new SQLite file.
    pub(crate) fn new(simba: &Path) -> Self {
        let mut shell = Self::on(simba, "");
        shell.url = format!("sqlite:{}", shell.path("simba.db").display());
        shell
    }

    pub(crate) fn on(simba: &Path, url: &str) -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir(directory.path().join("bin")).expect("a directory of ours");
        symlink(simba, directory.path().join("bin/simba")).expect("a directory of ours");
        Self { directory, url: url.to_owned() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// `limit` is in seconds.
    fn command(&self, line: &str, limit: &str) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut shell = Command::new("timeout");
        shell
            .args(["--kill-after=5", limit, "env", "--default-signal=HUP,INT,QUIT", "sh", "-c", line])
            .env_clear()
            .env(
                "PATH",
                format!("{}:{}:{path}", self.path("bin").display(), old::path("tests/bin").display()),
            )
            .env("DATA", old::path("data"))
            .env("HOME", self.directory.path())
            .env("TMPDIR", self.directory.path())
            // What a drain of one test asks is not the processes of another.
            .env("SIMBA_RUN_DIR", self.path("keepers"))
            .env("SIMBA_URL", &self.url)
            .current_dir(self.directory.path())
            .stdin(Stdio::null())
            .process_group(0);
        shell
    }

    /// Runs a line to its end, and ends what it has left in the background.
    pub(crate) fn run(&self, line: &str) -> Printed {
        // Files, since a pipe would stay open for as long as anything in the background has it.
        let [out, err] = [".out", ".err"].map(|name| self.path(name));
        let to = |path| File::create(path).expect("a directory of ours");
        let shell = self
            .command(line, "60")
            .stdout(to(&out))
            .stderr(to(&err))
            .spawn()
            .expect("timeout, of coreutils");
        let code = Background(shell).wait();
        let read = |path| String::from_utf8_lossy(&fs::read(path).expect("a directory of ours")).into_owned();
        Printed { code, out: read(&out), err: read(&err) }
    }

    /// Runs a line that must exit with 0, and returns its standard output.
    pub(crate) fn succeed(&self, line: &str) -> String {
        let printed = self.run(line);
        assert_eq!(printed.code, Some(0), "{line}\n{}{}", printed.out, printed.err);
        printed.out
    }

    /// Runs a line for as long as the answer lives.
    pub(crate) fn spawn(&self, line: &str) -> Background {
        Background(
            self.command(line, "600")
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .expect("timeout, of coreutils"),
        )
    }
}

/// A process group, killed at the end.
pub(crate) struct Background(Child);

impl Background {
    /// Returns the exit code of the line.
    pub(crate) fn wait(mut self) -> Option<i32> {
        self.0.wait().expect("our own process").code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let group = format!("-{}", self.0.id());
        // There may be nothing left of it.
        drop(Command::new("kill").args(["-KILL", "--", &group]).stderr(Stdio::null()).status());
        drop(self.0.wait());
    }
}

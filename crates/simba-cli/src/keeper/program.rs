//! Whether the program of a command can be started on this host.
//!
//! Only the kernel knows for certain, and only once it has tried. This finds what is usual, a missing program
//! or interpreter, before this host takes a lease or claims a planned run: then another host can do the work.

use std::{
    env,
    ffi::{OsStr, OsString},
    fs::File,
    io::Read,
    os::unix::{ffi::OsStrExt, fs::MetadataExt},
    path::{Path, PathBuf},
};

use rustix::{
    fs::{Access, access},
    io::Errno,
};

use crate::{
    exit::{Exit, MISSING, NOT_EXECUTABLE, unstarted},
    guard::{Launch, Shortage},
};

/// The kernel reads no more of a script to find its interpreter.
const SCRIPT_HEAD_BYTES: u64 = 256;

/// The program of a command, as the user has named it.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    name: OsString,
    launch: Launch,
}

/// Where the command looks for programs.
struct Search {
    path: Option<OsString>,
    /// Empty for the working directory of this process.
    directory: PathBuf,
}

impl Program {
    pub(crate) fn new(name: impl Into<OsString>, launch: Option<Launch>) -> Self {
        Self { name: name.into(), launch: launch.unwrap_or_default() }
    }

    /// Checks whether the program can be started now.
    pub(crate) fn check(&self) -> Result<(), Exit> {
        let user = match self.launch.account() {
            Ok(user) => user,
            // The user may well exist, and the start waits for the end of a shortage.
            Err(error) if Shortage::of(&error).is_some() => return Ok(()),
            Err(error) => return Err(Exit::new(NOT_EXECUTABLE, error.to_string())),
        };

        let directory = self.launch.directory(user.as_ref());
        if let Some(missing) = directory.as_ref().filter(|directory| !directory.is_dir()) {
            return Err(Exit::new(NOT_EXECUTABLE, format!("there is no directory {missing:?}")));
        }

        let path = self.launch.env.get("PATH").map(OsString::from).or_else(|| env::var_os("PATH"));
        let search = Search { path, directory: directory.unwrap_or_default() };
        find(&self.name, &search, |path| startable(path, &search))
    }
}

/// Looks for a program as the C library does, and checks each file by this name.
fn find(name: &OsStr, search: &Search, check: impl Fn(&Path) -> Result<(), Exit>) -> Result<(), Exit> {
    if name.as_bytes().contains(&b'/') {
        let path = search.directory.join(name);
        return check(&path).map_err(|exit| {
            let advice = if path.exists() { "" } else { shell_advice(name) };
            Exit { message: exit.message + advice, ..exit }
        });
    }

    // Without a PATH the C library looks in its own places.
    let Some(directories) = &search.path else { return Ok(()) };
    let advice = if search.directory.join(name).is_file() {
        "; to run the file in the working directory, put ./ before its name"
    } else {
        shell_advice(name)
    };

    let mut missing = Err(Exit::new(MISSING, format!("cannot find the program {name:?} in PATH{advice}")));
    for path in
        env::split_paths(directories).map(|directory| in_directory(&search.directory.join(directory), name))
    {
        match check(&path) {
            Ok(()) => return Ok(()),
            // Like a shell, the C library goes on behind a file that it cannot start.
            Err(why) if path.exists() => missing = Err(why),
            Err(_) => {}
        }
    }
    missing
}

/// Advice for the name of a missing program that only a shell would understand.
fn shell_advice(name: &OsStr) -> &'static str {
    let name = name.to_string_lossy();
    let is_variable =
        |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');

    if name.contains([' ', '|', ';', '&', '<', '>']) {
        "; to run a shell command, use -c instead of --"
    } else if name.split_once('=').is_some_and(|(word, _)| is_variable(word)) {
        "; to set an environment variable, put env before it, or use -c instead of --"
    } else {
        ""
    }
}

/// An empty directory in PATH is the working directory.
fn in_directory(directory: &Path, name: &OsStr) -> PathBuf {
    if directory.as_os_str().is_empty() { Path::new(".").join(name) } else { directory.join(name) }
}

fn executable(path: &Path) -> Result<(), Exit> {
    let found = if path.is_dir() { Err(Errno::ISDIR) } else { access(path, Access::EXEC_OK) };
    found.map_err(|error| {
        let mut exit = refused(error, format!("the program {path:?}"));
        if path.metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 == 0) {
            exit.message.push_str("; make it executable with chmod +x");
        }
        exit
    })
}

fn startable(path: &Path, search: &Search) -> Result<(), Exit> {
    executable(path)?;
    match FirstLine::of(path) {
        Some(line) => {
            line.check(search).map_err(|why| Exit { message: line.explain(path, &why.message), ..why })
        }
        None => Ok(()),
    }
}

fn refused(error: Errno, what: String) -> Exit {
    Exit::new(unstarted(error.kind()), format!("{what} cannot be started: {error}"))
}

fn is_space(byte: &u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

/// A `\r` is no space for the kernel.
fn trim_spaces(mut text: &[u8]) -> &[u8] {
    while let Some((b' ' | b'\t', rest)) = text.split_first() {
        text = rest;
    }
    while let Some((b' ' | b'\t', rest)) = text.split_last() {
        text = rest;
    }
    text
}

/// The first line of a script, which names its interpreter.
struct FirstLine {
    interpreter: OsString,
    /// The kernel passes the rest as one argument.
    argument: OsString,
    /// An editor of Windows has written it, and the kernel takes the `\r` for a part of the last word.
    is_from_windows: bool,
}

impl FirstLine {
    fn of(path: &Path) -> Option<Self> {
        let mut head = Vec::new();
        // A program that cannot be read may still be started.
        File::open(path).ok()?.take(SCRIPT_HEAD_BYTES).read_to_end(&mut head).ok()?;

        let line = head.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
        let line = trim_spaces(line);
        let end = line.iter().position(is_space).unwrap_or(line.len());
        let (interpreter, rest) = line.split_at(end);

        let text = |bytes| OsStr::from_bytes(bytes).to_owned();
        let argument = text(trim_spaces(rest));
        let is_named = !interpreter.is_empty();
        is_named.then(|| Self {
            interpreter: text(interpreter),
            argument,
            is_from_windows: line.ends_with(b"\r"),
        })
    }

    fn check(&self, search: &Search) -> Result<(), Exit> {
        let path = &search.directory.join(&self.interpreter);
        access(path, Access::EXEC_OK).map_err(|error| refused(error, format!("the interpreter {path:?}")))?;

        if self.is_from_windows && !self.argument.is_empty() && self.refuses_unknown_options() {
            let text = format!("{path:?} does not accept the option {:?}", self.argument);
            return Err(Exit::new(NOT_EXECUTABLE, text));
        }

        match self.sought_by_env() {
            // That may be a script too, and even this one.
            Some(program) => find(program, search, executable),
            None => Ok(()),
        }
    }

    /// Whether this is a shell or Python. Perl, for one, ignores the `\r` behind an option.
    fn refuses_unknown_options(&self) -> bool {
        let name = Path::new(&self.interpreter).file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("python") || ["sh", "bash", "dash", "ash", "ksh", "zsh"].contains(&&*name)
    }

    /// The program that `env` looks for in PATH, as in `#!/usr/bin/env python3`. None if `env` gets options
    /// or variables before it.
    fn sought_by_env(&self) -> Option<&OsStr> {
        let is_env = Path::new(&self.interpreter).file_name() == Some(OsStr::new("env"));
        let is_plain = !self.argument.is_empty()
            && !self.argument.as_bytes().starts_with(b"-")
            && !self.argument.as_bytes().contains(&b'=');
        (is_env && is_plain).then_some(&self.argument)
    }

    fn explain(&self, script: &Path, why: &str) -> String {
        let advice = if self.is_from_windows {
            format!(
                "; the file has Windows line endings (\\r): remove them with `sed -i 's/\\r$//' {}`",
                script.display()
            )
        } else {
            String::new()
        };
        format!("{script:?} has an unusable #! line: {why}{advice}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, os::unix::fs::PermissionsExt};

    #[test]
    fn a_program_that_cannot_start_is_detected_in_advance() {
        let directory = tempfile::tempdir().expect("a directory");
        let script = |name: &str, text: &str, mode: u32| {
            let path = directory.path().join(name);
            fs::write(&path, text).expect("a file");
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("its mode");
            path.into_os_string()
        };

        for (program, fault) in [
            (script("fine", "#!/bin/sh\n", 0o755), None),
            (script("with-an-argument", "#! /bin/sh -e\n", 0o755), None),
            (script("no-script", "echo", 0o755), None),
            ("sh".into(), None),
            (script("not-executable", "#!/bin/sh\n", 0o644), Some("ermission denied")),
            (script("foreign", "#!/usr/bin/no-such-python3 -u\n", 0o755), Some("/usr/bin/no-such-python3")),
            (script("from-windows", "#!/bin/sh\r\n", 0o755), Some("/bin/sh\\r")),
            (script("from-windows-too", "#!/usr/bin/env sh\r\n", 0o755), Some("sed -i 's/\\r$//'")),
            (script("with-a-windows-option", "#!/bin/sh -e\r\n", 0o755), Some("option \"-e\\r\"")),
            (script("by-env", "#!/usr/bin/env sh\n", 0o755), None),
            (script("with-options", "#!/usr/bin/env -S no-such-python3 -u\n", 0o755), None),
            (script("foreign-by-env", "#! /usr/bin/env no-such-python3 \n", 0o755), Some("no-such-python3")),
            ("/nowhere/backup".into(), Some("No such file")),
            ("/tmp".into(), Some("Is a directory")),
            ("no-such-backup".into(), Some("cannot find the program")),
            ("echo hi".into(), Some("use -c instead")),
            ("./a | gzip".into(), Some("use -c instead")),
            ("FOO=1".into(), Some("put env before it")),
            ("PATH=/opt/bin".into(), Some("put env before it")),
        ] {
            match (Program { name: program.clone(), launch: Launch::default() }.check(), fault) {
                (Ok(()), None) => {}
                (Err(exit), Some(fault)) => assert!(exit.message.contains(fault), "{exit:?}"),
                (found, _) => panic!("{program:?}: {found:?}"),
            }
        }
    }
}

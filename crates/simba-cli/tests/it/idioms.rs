//! Ordinary shell idioms that leave processes behind. Each must end under `simba` as it does without it.

use std::{
    fs::{self, File},
    io::Write,
    net::TcpStream,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::Command,
};

use rustix::process::Signal;
use simba_services::{free_port, program};

use self::Kind::{Either, Helper, Work};
use crate::sandbox::{CliSandbox, LONG_LEASE, Running, like, send, side_by_side, until};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The lease is held until it has made the file `out`.
    Work,
    /// The run does not wait for it. This line succeeds while it runs, or once it has finished.
    Helper(&'static str),
    /// The same, but the run may wait for it until its time limit.
    Either(&'static str),
}

/// `service` holds this lock, which shows that it lives even in another PID namespace.
const SERVICE: &str = "test -e alive && ! flock -n alive true";
const UPLOADED: &str = "test -s out";

const IDIOMS: &[(Kind, &str)] = &[
    (Work, "$T/backup"),
    (Work, "$T/backup >> log 2>&1"),
    (Work, "su nobody -s /bin/sh -c $T/backup"),
    (Work, "su nobody -s /bin/sh -c $T/backup >> log 2>&1"),
    (Work, "sudo -n -u nobody $T/backup"),
    (Work, "runuser nobody -s /bin/sh -c $T/backup >> log 2>&1"),
    (Work, "runuser -u nobody -- $T/backup"),
    (Work, "setsid -w $T/backup >> log 2>&1"),
    (Work, r#"$SSH -n direct true; seq 9 | tee >(exec $SSH direct "cd $PWD; $T/upload") > /dev/null"#),
    (Work, "(sleep 1; seq 9 | $T/upload) &"),
    (Work, "nohup $T/upload > log 2>&1 &"),
    (Work, r#"perl -e 'fork or exec "$ENV{T}/upload"'"#),
    (Work, "exec > >($T/upload); seq 9"),
    (Work, "seq 9 | $T/upload > log 2>&1 &"),
    (Work, "($T/upload 0<&- 1>&- 2>&- &)"),
    (
        Helper(SERVICE),
        "exec 9> alive; flock 9; (sleep 3600; kill $$) & until pgrep -P $! -x sleep; do sleep 0.1; done; kill $!",
    ),
    (Helper("$SSH -O check direct"), "$SSH -n direct true"),
    (Helper("$SSH -O check jumped"), "$SSH -n jumped true"),
    (Helper("$SSH -O check jumped"), "$SSH -n jumped exit 3"),
    (Helper("SSH_AUTH_SOCK=agent ssh-add -l; test $? = 1"), r#"eval "$(ssh-agent -s -a $PWD/agent)""#),
    (
        Helper("gpg-connect-agent --homedir g --no-autostart 'getinfo pid' /bye | grep OK"),
        "mkdir -m 700 g; echo s2k-count 65536 > g/gpg-agent.conf; echo | gpg --homedir g -q --batch --passphrase x -c > x",
    ),
    (
        Helper("git count-objects -v | grep 'packs: 1'"),
        "git init -q; git config user.name a; git config user.email a@example.com; git commit -q --allow-empty -m a; \
         git repack -q; git commit -q --allow-empty -m b; git repack -q; \
         git -c gc.autoPackLimit=1 -c maintenance.strategy=gc commit -q --allow-empty -m c",
    ),
    (
        Helper("$PG/pg_isready -h $PWD"),
        r#"$AS_POSTGRES cp -a $T/server/pg .; $AS_POSTGRES $PG/pg_ctl -s -D pg -l log -o "-h '' -k $PWD" start"#,
    ),
    (Helper(SERVICE), "SHELL=/bin/sh tmux -S $PWD/tmux new -d $T/service"),
    (Helper(SERVICE), "setsid $T/service &"),
    (Helper(SERVICE), r#"su nobody -s /bin/sh -c "setsid $T/service > log 2>&1 &""#),
    (Helper(SERVICE), "exec > >(tee log | cat > copy) 2>&1; setsid $T/service &"),
    (Helper(SERVICE), "$T/daemonize $T/service"),
    (Either(UPLOADED), "$T/daemonize $T/upload"),
    (Either(SERVICE), "start-stop-daemon -S -b -p $PWD/none -d $PWD -a $T/service"),
    (Either(SERVICE), "nohup $T/service > log 2>&1 &"),
    (Either(SERVICE), "nohup flock alive sh -c 'while sleep 1; do :; done' > log 2>&1 &"),
    (Either(SERVICE), "exec 9> alive; flock 9; tail -f alive &"),
    (Either(SERVICE), "exec 9> alive; flock 9; (sleep 3600; kill $$) &"),
    (Either(UPLOADED), "(seq 9 | $T/upload) > log 2>&1 &"),
];

/// The upload is as silent as a client that waits for its server, until the test writes to the pipe `go`.
const PROGRAMS: &[(&str, &str)] = &[
    ("upload", "#!/bin/bash\nread -r <> go; echo done > out\n"),
    ("backup", "#!/bin/bash\nseq 9 | tee >(exec ${0%/*}/upload > /dev/null) | cksum\n"),
    ("service", "#!/bin/bash\nexec 9> alive; flock 9; mkfifo never; read -r <> never\n"),
    (
        "daemonize",
        "#!/usr/bin/perl\nuse POSIX; fork and exit; setsid; fork and exit;\n\
         open STDOUT, '>/dev/null'; open STDERR, '>/dev/null'; exec @ARGV\n",
    ),
];

/// This user has a shell, and the private `sshd` runs as it.
const AS_POSTGRES: &str = "setpriv --reuid postgres --regid postgres --clear-groups";

const SETUP: &str = r#"
set -e
chmod 755 . && install -m 755 source/* . && install -d -o postgres server && cd server
for key in host client; do $AS_POSTGRES ssh-keygen -q -t ed25519 -N '' -f $key; done
$AS_POSTGRES $PG/initdb -N --no-locale --wal-segsize=1 -D pg
echo 'fsync = off' >> pg/postgresql.conf
printf '%s\n' "ListenAddress 127.0.0.1:$PORT" "HostKey $PWD/host" "AuthorizedKeysFile $PWD/client.pub" 'PidFile none' \
    'StrictModes no' 'PasswordAuthentication no' 'UsePAM no' 'MaxStartups 100' > sshd.conf
printf '%s\n' 'Host jumped' 'ProxyJump bastion' 'Host direct jumped' 'ControlMaster auto' 'ControlPath ./master' \
    'ControlPersist 1h' 'Host *' 'HostName 127.0.0.1' "Port $PORT" 'User postgres' "IdentityFile $PWD/client" \
    'IdentitiesOnly yes' 'UserKnownHostsFile /dev/null' 'StrictHostKeyChecking no' 'BatchMode yes' 'LogLevel ERROR' \
    'KexAlgorithms curve25519-sha256' > ssh.conf
exec $AS_POSTGRES $SSHD -D -e -f $PWD/sshd.conf
"#;

/// The programs and servers that the idioms share.
struct Host {
    sandbox: CliSandbox,
    port: u16,
}

impl Host {
    fn shell(&self, place: &CliSandbox, line: &str) -> Command {
        let directory = self.sandbox.directory().display();
        let mut shell = like(&place.simba(&[]), "bash");
        shell
            .args(["-c", line])
            .env("PATH", format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap()))
            .env("T", self.sandbox.directory())
            .env("PORT", self.port.to_string())
            .env("SSH", format!("ssh -F {directory}/server/ssh.conf"))
            .env("SSHD", program("sshd"))
            .env("PG", Path::new(&program("postgres")).parent().unwrap())
            .env("AS_POSTGRES", AS_POSTGRES)
            .stdin(File::open("/dev/null").unwrap());
        shell
    }

    /// `prefix` goes before `simba`, and `verb` is `run`, `every` or `cron`.
    fn try_idiom(&self, prefix: &str, verb: &str, kind: Kind, script: &str) {
        let place = Place(CliSandbox::new());
        let Place(sandbox) = &place;
        let is_root = prefix != AS_POSTGRES;
        fs::set_permissions(sandbox.directory(), fs::Permissions::from_mode(0o777)).unwrap();
        fs::write(sandbox.path("script"), script).unwrap();
        assert!(self.shell(sandbox, "mkfifo -m 666 go").status().unwrap().success());
        let mut go = File::options().read(true).write(true).open(sandbox.path("go")).unwrap();

        let limit = if matches!(kind, Either(_)) { "10s" } else { "1h" };
        let rest = match verb {
            "run" => format!("job --verbose --max-run={limit} -- bash script"),
            "every" => format!("job --after=1h --initial-delay=1ms --max-run={limit} -- bash script"),
            _ => {
                // Root refuses a file in a directory that others can write to.
                let file = self.sandbox.directory().join(sandbox.directory().file_name().unwrap());
                let job = format!(
                    "after = '1h'\ninitial_delay = '1ms'\nmax_run = '{limit}'\ncommand = 'bash script'"
                );
                fs::write(&file, format!("[jobs.job]\n{job}")).unwrap();
                file.display().to_string()
            }
        };
        let program = if is_root { env!("CARGO_BIN_EXE_simba") } else { "$T/copy-of-simba" };
        let mut shell = self.shell(sandbox, &format!("exec {prefix} {program} {LONG_LEASE} {verb} {rest}"));
        if !is_root {
            shell.env("AS_POSTGRES", "");
            std::os::unix::fs::chown(sandbox.directory(), Some(postgres_uid()), None).unwrap();
        }
        let mut simba = Running::of(&mut shell);

        let code = if script.ends_with("exit 3") { 3 } else { 0 };
        let has_result = |simba: &mut Running| {
            let log = simba.err();
            simba.has_ended() || log.contains("succeeded in") || log.contains("simba: the run of")
        };
        if kind == Work {
            let is_waiting =
                |log: String| log.contains("has exited; waiting for") || log.contains("the run waits for");
            until(script, || (is_waiting(simba.err()) || has_result(&mut simba)).then_some(()));
            assert!(!has_result(&mut simba), "{script}: {}", simba.err());
            go.write_all(b"\n").unwrap();
        }

        until(script, || has_result(&mut simba).then_some(()));
        let log = simba.err();
        assert_eq!(sandbox.path("out").exists(), kind == Work, "{script}: {log}");
        // It keeps running, because the first process of a namespace takes the others with it.
        let _job = if verb == "run" {
            assert_eq!(simba.wait().code, Some(code), "{script}: {log}");
            None
        } else {
            assert!(
                log.contains(if code == 0 { "succeeded in" } else { "ended with code 3" }),
                "{script}: {log}"
            );
            Some(simba)
        };

        let is_namespace_gone = verb == "run" && prefix.starts_with("unshare");
        if let (Helper(probe) | Either(probe), false) = (kind, is_namespace_gone) {
            go.write_all(b"\n").unwrap();
            let as_user = if is_root { "" } else { AS_POSTGRES };
            let mut probe_shell = self.shell(sandbox, &format!("exec {as_user} bash -c \"$PROBE\""));
            probe_shell.env("PROBE", probe);
            until(&format!("{probe} after {script}"), || {
                probe_shell.output().unwrap().status.success().then_some(())
            });
        }
    }
}

fn postgres_uid() -> u32 {
    nix::unistd::User::from_name("postgres").unwrap().expect("the user of PostgreSQL").uid.as_raw()
}

/// Stops what an idiom has left running.
struct Place(CliSandbox);

impl Drop for Place {
    fn drop(&mut self) {
        // Some daemons change their directory, and others overwrite their environment.
        let is_here = |pid: &u32| {
            fs::read_link(format!("/proc/{pid}/cwd")).is_ok_and(|cwd| cwd.starts_with(self.0.directory()))
        };
        let all = fs::read_dir("/proc")
            .unwrap()
            .flatten()
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        all.filter(is_here).chain(self.0.processes_with(&[])).for_each(|pid| send(pid, Signal::TERM));
    }
}

fn try_all(prefix: &str, verb: &str) {
    let host = Host { sandbox: CliSandbox::new(), port: free_port() };
    fs::create_dir(host.sandbox.path("source")).unwrap();
    for (name, text) in PROGRAMS {
        fs::write(host.sandbox.path(&format!("source/{name}")), text).unwrap();
    }
    let sshd = Running::of(&mut host.shell(&host.sandbox, SETUP));
    let _sshd = sshd.until("sshd", || TcpStream::connect(("127.0.0.1", host.port)).is_ok());

    let is_root = prefix != AS_POSTGRES;
    if !is_root {
        host.sandbox.copy_of_simba();
    }
    let idioms = IDIOMS.iter().filter(|(_, script)| is_root || !script.contains("nobody"));
    side_by_side(idioms, |(kind, script)| host.try_idiom(prefix, verb, *kind, script));
}

// Guarantee: After a success, `simba` kills nothing, and keeps the lease while a process may be work.
mod as_root_with_postgres_ssh_sudo_tmux_and_gnupg {
    use super::{AS_POSTGRES, try_all};

    const AS_INIT: &str = "unshare --pid --kill-child --mount-proc";

    #[test]
    fn each_idiom_keeps_its_result_under_run() {
        try_all("", "run");
    }

    #[test]
    fn each_idiom_keeps_its_result_under_every() {
        try_all("", "every");
    }

    #[test]
    fn each_idiom_keeps_its_result_under_cron() {
        try_all("", "cron");
    }

    #[test]
    fn each_idiom_keeps_its_result_for_an_ordinary_user() {
        try_all(AS_POSTGRES, "run");
    }

    #[test]
    fn each_idiom_keeps_its_result_under_the_first_process_of_a_container() {
        try_all(AS_INIT, "run");
        try_all(AS_INIT, "cron");
    }
}

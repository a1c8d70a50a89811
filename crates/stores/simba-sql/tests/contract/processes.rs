//! Several processes, processes that are killed, and what a process leaves to its children.

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader, Read, Write},
    os::unix::{
        fs::{MetadataExt, PermissionsExt, symlink},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::mpsc,
    thread,
    time::Duration,
};

use simba_backend::{Backend, FailureKind, HintSink, KeepAlive};
use simba_sql::sqlite::{SqliteBackend, SqliteConfig};

use crate::rig::{FOREVER, LEASE, Node, Rng, SqliteRig, child, eventually, holder, wait};

/// Also the entry point of all child processes, which the environment tells what to do.
#[test]
fn a_child_process_sees_the_leases_of_its_parent() {
    let (Ok(part), Some(directory)) =
        (std::env::var("SIMBA_TEST_PART"), std::env::var_os("SIMBA_TEST_DIRECTORY"))
    else {
        let rig = SqliteRig::new();
        let parent = Node::open(store(rig.directory()), FOREVER).unwrap();
        assert_eq!(parent.take("shared"), 1);
        let output = child("start", rig.directory()).stdin(Stdio::null()).output().unwrap();
        return assert_eq!(said(&String::from_utf8_lossy(&output.stdout)), ["0 1"]);
    };
    let directory = PathBuf::from(directory);
    match part.as_str() {
        "start" => start_with_others(&directory),
        "write" => write_until_killed(&directory),
        "grow" => grow_until_refused(&directory),
        "permissions" => be_refused(&directory),
        "relative" => move_elsewhere(&directory),
        "leave" => leave_nothing(&directory),
        "mounted" => be_refused_alone(&directory),
        other => panic!("no part {other:?}"),
    }
}

fn say(text: &str) {
    let mut out = std::io::stdout();
    writeln!(out, "\nsaid: {text}").unwrap();
}

fn said(text: &str) -> Vec<String> {
    text.lines().filter_map(|line| line.strip_prefix("said: ")).map(str::to_owned).collect()
}

fn store(directory: &Path) -> SqliteBackend {
    SqliteBackend::new(SqliteConfig::new(directory.join("leases.db"))).unwrap()
}

fn start_with_others(directory: &Path) {
    let mut line = String::new();
    std::io::stdin().read_line(&mut line).unwrap();
    let node = Node::open(store(directory), FOREVER).unwrap();
    say(&format!("{} {}", node.take("shared"), node.take(&format!("own-{}", std::process::id()))));
}

#[test]
fn ten_processes_make_the_tables_at_once() {
    for round in 0..5 {
        let rig = SqliteRig::new();
        let mut children: Vec<_> = (0..10)
            .map(|_| {
                child("start", rig.directory()).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap()
            })
            .collect();
        for child in &mut children {
            child.stdin.take().unwrap().write_all(b"go\n").unwrap();
        }

        let mut shared = Vec::new();
        for child in children {
            let output = child.wait_with_output().unwrap();
            assert!(output.status.success(), "round {round}: a process failed");
            let lines = said(&String::from_utf8_lossy(&output.stdout));
            let (first, own) = lines[0].split_once(' ').unwrap();
            assert_eq!(own, "1");
            shared.push(first.to_owned());
        }

        shared.sort();
        assert_eq!(shared.iter().filter(|token| *token == "1").count(), 1, "one process wins: {shared:?}");
        assert_eq!(shared.iter().filter(|token| *token == "0").count(), 9, "nine are refused: {shared:?}");
    }
}

fn be_refused_alone(directory: &Path) {
    let opened = SqliteBackend::new(SqliteConfig::new(directory.join("container/leases.db")));
    let failure = opened.and_then(|store| Node::open(store, FOREVER)).map(|_| ()).unwrap_err();
    say(&format!("{:?}: {failure}", failure.kind));
}

/// Somebody has taken the log and its index away. Whoever comes then begins new ones, in which nothing of the
/// old ones stands.
#[test]
fn a_log_that_is_taken_away_makes_no_second_owner() {
    one_owner_is_left_after(|directory| {
        for side in ["leases.db-wal", "leases.db-shm"] {
            fs::remove_file(directory.join(side)).unwrap();
        }
    });
}

/// The file alone is moved, and a link put in its place: whoever comes then looks for the log where the file
/// is now.
#[test]
fn a_file_that_is_moved_without_its_log_makes_no_second_owner() {
    one_owner_is_left_after(move_alone);
}

fn move_alone(directory: &Path) {
    fs::create_dir(directory.join("kept")).unwrap();
    fs::rename(directory.join("leases.db"), directory.join("kept/leases.db")).unwrap();
    symlink("kept/leases.db", directory.join("leases.db")).unwrap();
}

/// `part` parts the file from its log.
fn one_owner_is_left_after(part: fn(&Path)) {
    let rig = SqliteRig::new();
    let host = Node::open(store(rig.directory()), FOREVER).unwrap();
    assert_eq!(host.take("shared"), 1);
    part(rig.directory());
    let output = child("start", rig.directory()).stdin(Stdio::null()).output().unwrap();
    let said = said(&String::from_utf8_lossy(&output.stdout));
    let is_renewed = matches!(host.keep_alive(None), Ok(KeepAlive::Alive { .. }));
    assert!(said == ["0 1"] || !is_renewed, "the lease has two owners: {said:?}");
}

/// What stands in the old log is not written into the file any more: others have begun a new log over what
/// the file held.
#[test]
fn a_file_that_is_moved_without_its_log_stays_whole() {
    let rig = SqliteRig::new();
    let names =
        |from: u32| (from..from + 300).map(|i| format!("a-long-name-of-a-lease-{i}")).collect::<Vec<_>>();
    let take = |node: &Node, names: Vec<String>| {
        node.acquire(&names.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
    };

    let first = rig.node(FOREVER);
    take(&first, names(0));
    drop(first);
    rig.settle();

    let host = Node::open(store(rig.directory()), FOREVER).unwrap();
    take(&host, names(300));
    move_alone(rig.directory());
    let begun = child("start", rig.directory()).stdin(Stdio::null()).output().unwrap();
    assert_eq!(
        said(&String::from_utf8_lossy(&begun.stdout)),
        ["1 1"],
        "the new log knows nothing of the old one"
    );
    assert!(!matches!(host.keep_alive(None), Ok(KeepAlive::Alive { .. })));
    drop(host);

    let next = child("start", rig.directory()).stdin(Stdio::null()).output().unwrap();
    let next = said(&String::from_utf8_lossy(&next.stdout));
    assert!(next == ["0 1"], "the lease of the new log is lost: {next:?}");
    let whole: Result<String, _> = rig.prompt().query_row("pragma integrity_check", [], |row| row.get(0));
    assert!(whole == Ok("ok".to_owned()), "{whole:?}");
}

// Guarantee: If the WAL is removed, a lease can have two owners until the next renewal, but no longer.
// Processes then continue with the new WAL.
/// SQLite has one index a process: a new log is not opened before all that knew the old one has let it go,
/// and then it is.
#[test]
fn a_process_whose_log_was_taken_away_goes_on_with_the_new_one() {
    let rig = SqliteRig::new();
    let store = store(rig.directory());
    let host = Node::open(store.clone(), FOREVER).unwrap();
    assert_eq!(host.take("shared"), 1, "the thread for leases has a connection too, and no calls after this");

    let watched = store.clone();
    let (news, heard) = mpsc::channel();
    let watch = thread::spawn(move || {
        let sink = HintSink::new(move |hint| news.send(hint).unwrap());
        wait(watched.watch(sink))
    });
    // Once it hears of a release, the watch has its connection.
    eventually("the watch looks", || {
        let token = host.take("heard");
        host.release("heard", token);
        heard.try_recv().is_ok()
    });

    for side in ["leases.db-wal", "leases.db-shm"] {
        fs::remove_file(rig.directory().join(side)).unwrap();
    }
    let begun = child("start", rig.directory()).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let own = format!("own-{}", begun.id());
    let begun = begun.wait_with_output().unwrap();
    assert_eq!(said(&String::from_utf8_lossy(&begun.stdout)).len(), 1, "another process has begun a new log");
    assert_eq!(watch.join().unwrap().kind, FailureKind::Unreachable, "the watch is to be started again");

    let mut after = None;
    eventually("it is opened again", || {
        after = Node::open(store.clone(), FOREVER).ok();
        after.is_some()
    });
    let token = after.as_ref().map_or(0, |node| node.take("common"));
    assert!(token > 0);
    assert!(holder(&store, &own).is_some(), "the new log of the other process was taken away");

    let other = child("start", rig.directory()).stdin(Stdio::null()).output().unwrap();
    let other = said(&String::from_utf8_lossy(&other.stdout));
    assert!(
        other.len() == 1 && other[0].starts_with("0 "),
        "the lease of the first child is seen: {other:?}"
    );
    let whole: String = rig.prompt().query_row("pragma integrity_check", [], |row| row.get(0)).unwrap();
    assert_eq!(whole, "ok");
    assert!(after.is_some_and(|node| node.is_alive()), "everyone sees the same log now");
}

fn write_until_killed(directory: &Path) {
    let store = store(directory);
    for round in 0..=u64::MAX {
        let node = Node::open(store.clone(), Duration::from_millis(300)).unwrap();
        for lease in ["a", "b", "c"] {
            let token = node.take(lease);
            if token > 0 {
                say(&format!("{lease} {token}"));
            }
            if round % 3 == 0 && token > 0 {
                node.release(lease, token);
            }
        }
        node.is_alive();
        node.close();
    }
}

// Guarantee: A full disk or a killed process loses nothing that was granted.
/// Whenever a process is killed, the file is whole and no token that was handed out comes again.
#[test]
fn a_killed_process_leaves_a_consistent_store() {
    const SEED: u64 = 9;
    let mut rng = Rng::new(SEED);
    let rig = SqliteRig::new();
    let mut highest: BTreeMap<String, u64> = BTreeMap::new();

    for round in 0..15 {
        let mut writer = child("write", rig.directory()).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(writer.stdout.take().unwrap());
        let mut line = String::new();
        while !line.starts_with("said: ") {
            line.clear();
            assert!(output.read_line(&mut line).unwrap() > 0, "round {round}: the writer ended");
        }

        thread::sleep(Duration::from_micros(rng.below(60_000)));
        writer.kill().unwrap();
        writer.wait().unwrap();

        let mut rest = line;
        output.read_to_string(&mut rest).unwrap();
        for text in said(&rest) {
            // The last line may be cut off in the middle of a number.
            let Some((lease, token)) = text.split_once(' ') else { continue };
            let token = token.parse().unwrap_or(0);
            let seen = highest.entry(lease.to_owned()).or_insert(0);
            assert!(token >= *seen, "seed {SEED}, round {round}: {lease} went from {seen} to {token}");
            *seen = token;
        }

        let whole: String = rig.prompt().query_row("pragma integrity_check", [], |row| row.get(0)).unwrap();
        assert_eq!(whole, "ok", "seed {SEED}, round {round}");
        let node = Node::open(store(rig.directory()), Duration::from_secs(60)).unwrap();
        for (lease, seen) in &mut highest {
            let mut token = 0;
            eventually("the dead process's lease runs out", || {
                token = node.take(lease);
                token > 0
            });
            assert!(token > *seen, "seed {SEED}, round {round}: {lease} had {seen}, and now {token}");
            *seen = token;
        }
        node.close();
    }

    assert!(highest["a"] > 15, "{highest:?}");
}

/// A limit on the size of files, as a quota is: the kernel refuses the write in the middle of a commit.
fn grow_until_refused(directory: &Path) {
    let node = Node::open(store(directory), FOREVER).unwrap();
    for number in 0..1_000_000 {
        let lease = format!("lease-{number}");
        match node.acquire(&[&lease]) {
            Ok(_) => say(&lease),
            Err(failure) => {
                std::assert_matches!(
                    failure.kind,
                    FailureKind::Busy | FailureKind::Unreachable,
                    "{:?}: {failure}",
                    failure.kind
                );
                say("refused");
                return;
            }
        }
    }
    panic!("nothing was refused");
}

#[test]
fn a_write_that_the_kernel_refuses_loses_nothing_that_was_granted() {
    let rig = SqliteRig::new();
    let program = child("grow", rig.directory());
    let mut shell = Command::new("sh");
    shell.args(["-c", "trap '' XFSZ; ulimit -f 600; exec \"$@\"", "sh"]).arg(program.get_program());
    shell.args(program.get_args());
    for (key, value) in program.get_envs() {
        shell.env(key, value.unwrap());
    }

    let output = shell.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    let lines = said(&text);
    assert_eq!(lines.last().map(String::as_str), Some("refused"));

    let whole: String = rig.prompt().query_row("pragma integrity_check", [], |row| row.get(0)).unwrap();
    assert_eq!(whole, "ok");
    let held: u32 = rig
        .prompt()
        .query_row("select count(*) from simba_lease where token = 1", [], |row| row.get(0))
        .unwrap();
    let held = usize::try_from(held).unwrap();
    assert!(held >= lines.len() - 1 && lines.len() > 20, "{held} of {}", lines.len() - 1);
    assert_eq!(Node::open(store(rig.directory()), LEASE).unwrap().take("later"), 1);
}

fn be_refused(directory: &Path) {
    for (file, words) in [
        ("read-only.db", &["read-only", "unreadable", "permission", "access"][..]),
        ("unreadable.db", &["read", "permission", "access"]),
        ("locked-directory/leases.db", &["directory", "read-only", "permission"]),
        ("locked-directory/new.db", &["directory", "permission"]),
        ("closed-directory/leases.db", &["permission", "access"]),
    ] {
        let path = directory.join(file);
        let failure = SqliteBackend::new(SqliteConfig::new(&path))
            .and_then(|store| Node::open(store, LEASE))
            .map(|_| ())
            .expect_err(file);
        assert_eq!(failure.kind, FailureKind::Denied, "{file}: {failure}");
        assert!(failure.message.contains(&*path.display().to_string()), "{file}: {failure}");
        assert!(words.iter().any(|word| failure.message.contains(word)), "{file}: {failure}");
    }
}

/// As another user, since the permissions of files bind everyone but the administrator.
#[test]
fn a_file_without_the_permissions_is_refused_before_anything_is_written() {
    let rig = SqliteRig::new();
    rig.node(LEASE).close();
    rig.settle();

    let mode = |path: &Path, mode: u32| fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    for (directory, bits) in [("locked-directory", 0o555), ("closed-directory", 0o000)] {
        let directory = rig.directory().join(directory);
        fs::create_dir(&directory).unwrap();
        fs::copy(rig.path(), directory.join("leases.db")).unwrap();
        mode(&directory.join("leases.db"), 0o666);
        mode(&directory, bits);
    }
    for (file, bits) in [("read-only.db", 0o444), ("unreadable.db", 0o000)] {
        fs::copy(rig.path(), rig.directory().join(file)).unwrap();
        mode(&rig.directory().join(file), bits);
    }
    mode(rig.directory(), 0o755);

    let program = rig.directory().join("program");
    // In another process: a child that this one forks meanwhile would keep the copy open for writing, and so
    // busy.
    assert!(
        Command::new("cp").arg(std::env::current_exe().unwrap()).arg(&program).status().unwrap().success()
    );
    mode(&program, 0o755);
    let template = child("permissions", rig.directory());
    let mut command = Command::new(&program);
    command.args(template.get_args()).current_dir("/");
    for (key, value) in template.get_envs() {
        command.env(key, value.unwrap());
    }
    if fs::metadata(rig.directory()).unwrap().uid() == 0 {
        command.uid(65_534).gid(65_534);
    }

    let output = command.output().unwrap();
    mode(&rig.directory().join("closed-directory"), 0o755);
    mode(&rig.directory().join("locked-directory"), 0o755);
    assert!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    let made: Vec<_> = fs::read_dir(rig.directory().join("locked-directory")).unwrap().collect();
    assert_eq!(made.len(), 1, "{made:?}");
}

/// A daemon goes to the root directory after it has begun.
fn move_elsewhere(directory: &Path) {
    std::env::set_current_dir(directory).unwrap();
    let node = Node::open(SqliteBackend::new(SqliteConfig::new("leases.db")).unwrap(), FOREVER).unwrap();
    assert_eq!(node.take("x"), 1);
    std::env::set_current_dir("/").unwrap();
    assert!(node.is_alive(), "the session is found after a change of the working directory");
    assert_eq!(node.take("y"), 1);
    let again = Node::open(node.store.clone(), FOREVER).unwrap();
    assert_eq!(again.take("x"), 0);
}

#[test]
fn a_relative_path_stays_where_it_was_when_the_process_moves() {
    let rig = SqliteRig::new();
    let output = child("relative", rig.directory()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    assert!(rig.path().is_file() && !Path::new("/leases.db").exists());
}

/// A child process has nothing of the store open, and its end changes nothing.
#[test]
fn a_child_process_inherits_nothing_of_the_store() {
    let rig = SqliteRig::new();
    let node = rig.node(FOREVER);
    node.take("x");
    let watch = crate::watching::Watch::start(rig.store());
    let output = Command::new("sh").args(["-c", "ls -l /proc/self/fd"]).output().unwrap();
    let listed = String::from_utf8_lossy_owned(output.stdout);
    assert!(listed.contains("/proc/"), "the list is there: {listed}");
    for kind in ["leases.db", "inotify", "eventfd"] {
        assert!(!listed.contains(kind), "a child has {kind} open: {listed}");
    }
    drop(watch);
    assert!(node.is_alive());
}

/// Threads and descriptors of the store, by what the kernel lists.
fn own() -> (usize, usize) {
    let threads = fs::read_dir("/proc/self/task")
        .unwrap()
        .filter_map(|entry| fs::read_to_string(entry.unwrap().path().join("comm")).ok())
        .filter(|comm| comm.starts_with("simba-sqlite"))
        .count();
    let files = fs::read_dir("/proc/self/fd")
        .unwrap()
        .filter_map(|entry| fs::read_link(entry.unwrap().path()).ok())
        .filter(|target| {
            let target = target.to_string_lossy().into_owned();
            target.contains("leases.db") || target.contains("inotify")
        })
        .count();
    (threads, files)
}

fn leave_nothing(directory: &Path) {
    assert_eq!(own(), (0, 0));
    let store = store(directory);
    assert_eq!(own(), (0, 0), "nothing is started before the first call");
    for _ in 0..20 {
        let node = Node::open(store.clone(), FOREVER).unwrap();
        node.take("x");
        node.close();
        // A watch that is dropped at once, and one that has begun.
        drop(store.watch(HintSink::new(|_| ())));
        wait(async {
            let watch = store.watch(HintSink::new(|_| ()));
            tokio::time::timeout(Duration::from_millis(5), watch).await.unwrap_err();
        });
    }
    eventually("the watches have ended", || own().0 == 2);
    drop(store);
    eventually("the threads have ended", || own() == (0, 0));
}

// Guarantee: The threads and files of a client are freed with its last handle.
#[test]
fn the_threads_and_files_end_with_the_last_handle() {
    let rig = SqliteRig::new();
    let output = child("leave", rig.directory()).output().unwrap();
    assert!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}

mod as_root {
    use super::*;

    /// What a part of a test says in a process that sees one file at the place of another.
    fn mounted(part: &str, directory: &Path, file: &Path, place: &Path) -> Vec<String> {
        let program = child(part, directory);
        let mount = "mount --bind \"$0\" \"$1\" && shift && exec \"$@\"";
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", mount]).args([file, place]).arg(program.get_program());
        command.args(program.get_args());
        for (key, value) in program.get_envs() {
            command.env(key, value.unwrap());
        }
        let output = command.stdin(Stdio::null()).output().unwrap();
        assert!(output.status.success(), "this test needs the privilege to mount: {output:?}");
        said(&String::from_utf8_lossy(&output.stdout))
    }

    // Guarantee: Containers with boot ids of their own can share a file. After a reboot that Simba cannot
    // prove, old sessions last one more lease duration at most.
    /// As LXC and systemd-nspawn do it: each container has a boot id of its own, mounted over the kernel's.
    #[test]
    fn processes_that_see_other_boot_ids_end_nobodys_session() {
        let rig = SqliteRig::new();
        let host = Node::open(store(rig.directory()), FOREVER).unwrap();
        assert_eq!(host.take("shared"), 1);
        for container in 1..=2_u32 {
            let id = rig.directory().join(format!("boot-id-{container}"));
            fs::write(&id, format!("{container:08}-0000-4000-8000-000000000000\n")).unwrap();
            let kernels = Path::new("/proc/sys/kernel/random/boot_id");
            let said = mounted("start", rig.directory(), &id, kernels);
            assert_eq!(said, ["0 1"], "container {container}");
            assert!(host.is_alive(), "container {container} has ended the host's session");
        }
        let clocks = "select count(distinct clock) from simba_session";
        let clocks: u32 = rig.prompt().query_row(clocks, [], |row| row.get(0)).unwrap();
        assert_eq!(clocks, 3, "the sessions of the host and of both containers are there");
    }

    /// As a container gets it that is given the file alone: its log would lie beside another path than the
    /// host's.
    #[test]
    fn a_file_that_is_mounted_without_its_directory_is_refused() {
        let rig = SqliteRig::new();
        assert_eq!(Node::open(store(rig.directory()), FOREVER).unwrap().take("shared"), 1);
        let place = rig.directory().join("container/leases.db");
        fs::create_dir(place.parent().unwrap()).unwrap();
        fs::write(&place, "").unwrap();
        let said = mounted("mounted", rig.directory(), &rig.path(), &place);
        assert!(
            said[0].starts_with("Unsuitable") && said[0].contains("mount the file's directory"),
            "{said:?}"
        );
    }
}

//! What can be wrong with a file: told clearly, and nothing of it is overwritten.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::{MetadataExt, symlink},
    path::{Path, PathBuf},
    pin::pin,
    process::Command,
    thread,
    time::Duration,
};

use simba_backend::{Acquired, Effect, Failure, FailureKind};
use simba_sql::sqlite::{SqliteBackend, SqliteConfig};
use simba_tck::Shortcuts;

use crate::rig::{FOREVER, LEASE, Node, PLENTY, SqliteRig, eventually, holder, name, record, wait};

/// The failure that the file at `path` is refused with, at once or by the first call.
fn refusal(path: &Path) -> Failure {
    let failure = SqliteBackend::new(SqliteConfig::new(path))
        .and_then(|store| Node::open(store, LEASE))
        .expect_err("the file is refused");
    assert_eq!(failure.effect, Effect::None, "{failure}");
    failure
}

/// Every file of a directory with its bytes.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_file())
        .map(|path| (path.clone(), fs::read(&path).unwrap()))
        .collect()
}

fn assert_refused(path: &Path, kind: FailureKind, words: &[&str]) {
    let failure = refusal(path);
    assert_eq!(failure.kind, kind, "{failure}");
    let shown = path.file_name().unwrap().to_string_lossy().into_owned();
    for word in words.iter().copied().chain([shown.as_str()]) {
        assert!(failure.message.contains(word), "{word:?} is missing in: {failure}");
    }
}

#[test]
fn a_path_that_is_no_file_is_refused() {
    let rig = SqliteRig::new();
    let directory = rig.directory().join("directory");
    fs::create_dir(&directory).unwrap();
    assert_refused(&directory, FailureKind::Unsuitable, &["is a directory", "give the path of a file"]);
    assert_refused(
        &directory.join("no/such/place.db"),
        FailureKind::Unsuitable,
        &["does not exist", "create it first"],
    );
    let pipe = rig.directory().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    assert_refused(&pipe, FailureKind::Unsuitable, &["not a regular file"]);
}

#[test]
fn a_file_that_is_no_database_is_refused_and_left_unchanged() {
    let rig = SqliteRig::new();
    let mut page = b"SQLite format 3\0".to_vec();
    page.extend((0..8_176_u32).map(|i| i.to_le_bytes()[0].wrapping_mul(31)));
    for (file, bytes) in [
        ("letter.txt", b"Dear Sir,".to_vec()),
        ("garbage", (0..20_000_u32).map(|i| i.to_le_bytes()[0].wrapping_mul(101)).collect()),
        ("zeros", vec![0; 8_192]),
        ("torn.db", page),
        ("cut.db", b"SQLite format 3\0".to_vec()),
    ] {
        fs::write(rig.directory().join(file), bytes).unwrap();
    }
    let before = contents(rig.directory());
    for path in before.keys() {
        assert_refused(path, FailureKind::Unsuitable, &["is not an SQLite database", "has not changed it"]);
    }
    assert_eq!(contents(rig.directory()), before);
}

/// Corruption is reported by the call that encounters it. A panic would stop the store's thread, which causes
/// a different failure.
fn damage_is_reported(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let mut rng = crate::rig::Rng::new(seed);
        let rig = SqliteRig::new();
        let a = rig.node(FOREVER);
        let names: Vec<String> = (0..300).map(|i| format!("lease-with-a-longer-name-{i}")).collect();
        a.acquire(&names.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
        drop(a);
        rig.settle();

        let mut bytes = fs::read(rig.path()).unwrap();
        let length = bytes.len();
        for _ in 0..40 {
            let at = usize::try_from(rng.below(u64::try_from(length - 100).unwrap())).unwrap() + 100;
            bytes[at] = bytes[at].wrapping_add(u8::try_from(1 + rng.below(255)).unwrap());
        }
        fs::write(rig.path(), &bytes).unwrap();

        let Ok(b) = SqliteBackend::new(rig.config()).and_then(|store| Node::open(store, FOREVER)) else {
            continue;
        };
        for lease in &names {
            match b.acquire(&[lease]) {
                Ok(Acquired::Judged { .. } | Acquired::Expired) => {}
                Err(failure) => assert!(
                    matches!(failure.kind, FailureKind::Unsuitable | FailureKind::Unreachable)
                        && !failure.message.contains("this is a bug"),
                    "seed {seed}: {failure}"
                ),
            }
        }
    }
}

#[test]
fn damage_causes_an_error_and_never_a_panic() {
    damage_is_reported(0..5);
}

mod thorough {
    #[test]
    fn damage_of_many_kinds_is_reported() {
        super::damage_is_reported(5..30);
    }
}

#[test]
fn tables_of_another_version_are_refused_with_both_numbers() {
    let rig = SqliteRig::new();
    rig.node(LEASE).close();
    rig.prompt().execute_batch("update simba_meta set value = '7' where key = 'schema'").unwrap();
    assert_refused(&rig.path(), FailureKind::Unsuitable, &["version 7", "needs version 2"]);
    rig.prompt().execute_batch("delete from simba_meta").unwrap();
    assert_refused(&rig.path(), FailureKind::Unsuitable, &["needs version 2"]);
}

// Guarantee: Other programs' tables, keys and znodes stay untouched.
#[test]
fn a_database_of_someone_else_is_shared_and_left_whole() {
    let rig = SqliteRig::new();
    let theirs = rig.prompt();
    theirs
        .execute_batch(
            "create table invoice (id integer primary key, sum integer); insert into invoice values (1, 99)",
        )
        .unwrap();
    assert_eq!(rig.node(LEASE).take("x"), 1);
    let sum: u32 = theirs.query_row("select sum from invoice where id = 1", [], |row| row.get(0)).unwrap();
    assert_eq!(sum, 99);
}

#[test]
fn a_foreign_table_of_sessions_keeps_its_rows() {
    let rig = SqliteRig::new();
    rig.prompt()
        .execute_batch("create table simba_session (id text); insert into simba_session values ('a')")
        .unwrap();
    assert_refused(&rig.path(), FailureKind::Unsuitable, &[]);

    let rows: u32 =
        rig.prompt().query_row("select count(*) from simba_session", [], |row| row.get(0)).unwrap();
    assert_eq!(rows, 1);
}

/// A table of theirs with one of our names is neither used nor changed.
#[test]
fn a_foreign_table_with_a_name_of_ours_is_refused() {
    let rig = SqliteRig::new();
    rig.prompt()
        .execute_batch("create table simba_lease (lion text); insert into simba_lease values ('mufasa')")
        .unwrap();
    let failure = refusal(&rig.path());
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
    assert!(failure.message.contains("simba_lease"), "{failure}");
    let tables: u32 = rig
        .prompt()
        .query_row("select count(*) from sqlite_schema where name like 'simba%'", [], |row| row.get(0))
        .unwrap();
    assert_eq!(tables, 1);
}

#[test]
fn nothing_is_made_unless_it_may_be() {
    let rig = SqliteRig::new();
    let failure = SqliteBackend::new(rig.config().create(false))
        .and_then(|store| Node::open(store, LEASE))
        .expect_err("the file is missing");
    assert_eq!(failure.kind, FailureKind::Unsuitable);
    assert_eq!(contents(rig.directory()).len(), 0);
    fs::write(rig.path(), b"").unwrap();
    let store = SqliteBackend::new(rig.config().create(false)).unwrap();
    let failure = Node::open(store.clone(), LEASE).expect_err("the tables are missing");
    assert!(failure.message.contains("schema apply"), "{failure}");
    rig.node(LEASE).close();
    assert_eq!(Node::open(store, LEASE).unwrap().take("x"), 1);
}

/// `SQLite` names its log after the path, so two names of one file would be two logs.
#[test]
fn a_file_with_two_names_is_refused() {
    let rig = SqliteRig::new();
    let a = rig.node(LEASE);
    fs::hard_link(rig.path(), rig.directory().join("other.db")).unwrap();
    assert_refused(&rig.directory().join("other.db"), FailureKind::Unsuitable, &["hard link"]);
    drop(a);
}

#[test]
fn a_symbolic_link_leads_to_the_same_leases() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("x");
    let link = rig.directory().join("link.db");
    symlink(rig.path(), &link).unwrap();
    let config = SqliteConfig::new(&link).clock(rig.clock.store_clock("boot-1"));
    let b = Node::open(SqliteBackend::new(config).unwrap(), FOREVER).unwrap();
    assert_eq!(b.take("x"), 0);
    assert_eq!(holder(&b.store, "x"), Some(a.session));
}

// Guarantee: If the file is deleted, replaced or moved, or a symlink to it is changed, a lease can have two
// owners until the next renewal, but no longer.
#[test]
fn a_deleted_file_is_noticed_before_anything_is_granted() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("x");
    fs::remove_file(rig.path()).unwrap();
    for failure in [a.keep_alive(None).unwrap_err(), a.acquire(&["y"]).unwrap_err()] {
        assert_eq!((failure.kind, failure.effect), (FailureKind::Unsuitable, Effect::None), "{failure}");
        assert!(failure.message.contains("does not exist"), "{failure}");
    }
    // A client opens a new session then, which makes the file again; the old session is unknown there.
    let b = Node::open(a.store.clone(), FOREVER).unwrap();
    assert_eq!(b.take("x"), 1);
    assert!(!a.is_alive());
    let whole: String = rig.prompt().query_row("pragma integrity_check", [], |row| row.get(0)).unwrap();
    assert_eq!(whole, "ok");
}

/// Whoever still has the old database open has the index of its log open too, and closing that would drop the
/// locks on it.
#[test]
fn a_new_file_has_nothing_of_a_deleted_one() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("x");
    let index = || fs::metadata(rig.directory().join("leases.db-shm")).unwrap().ino();
    let before = index();
    let old = fs::File::open(rig.directory().join("leases.db-shm")).unwrap();
    fs::remove_file(rig.path()).unwrap();
    let b = Node::open(a.store.clone(), FOREVER).unwrap();
    assert!(index() != before, "the new file has the index of the deleted one");
    drop(old);
    assert_eq!((b.take("x"), a.is_alive()), (1, false));
}

#[test]
fn a_link_to_a_file_that_is_not_there_yet_is_that_file() {
    let rig = SqliteRig::new();
    let directory = rig.directory().join("later");
    symlink("near.db", rig.directory().join("far.db")).unwrap();
    symlink("later/leases.db", rig.directory().join("near.db")).unwrap();
    let store = |path| SqliteBackend::new(SqliteConfig::new(path)).unwrap();
    let early = store(rig.directory().join("far.db"));
    let failure = Node::open(early.clone(), FOREVER).unwrap_err();
    assert!(
        failure.message.contains("its directory") && failure.message.contains("create it first"),
        "{failure}"
    );
    fs::create_dir(&directory).unwrap();
    let a = Node::open(early, FOREVER).unwrap();
    let b = Node::open(store(directory.join("leases.db")), FOREVER).unwrap();
    assert_eq!((a.take("x"), b.take("x"), b.take("y")), (1, 0, 1));
}

/// A link in the path is switched while a session lives, as the `current` of a deployment is: whoever starts
/// now finds another file, and so must everyone else.
#[test]
fn a_link_that_is_switched_makes_no_second_owner() {
    for (link, path, targets) in [
        ("current", "current/leases.db", ["first", "second"]),
        ("link.db", "link.db", ["first/leases.db", "second/leases.db"]),
    ] {
        let rig = SqliteRig::new();
        for directory in ["first", "second"] {
            fs::create_dir(rig.directory().join(directory)).unwrap();
        }

        let lead = |to: &str| {
            symlink(to, rig.directory().join("new")).unwrap();
            fs::rename(rig.directory().join("new"), rig.directory().join(link)).unwrap();
        };
        let store = || {
            let config = SqliteConfig::new(rig.directory().join(path));
            SqliteBackend::new(config.clock(rig.clock.store_clock("boot-1"))).unwrap()
        };

        lead(targets[0]);
        let a = Node::open(store(), FOREVER).unwrap();
        assert_eq!(a.take("x"), 1);

        lead(targets[1]);
        let b = Node::open(store(), FOREVER).unwrap();
        assert_eq!(b.take("x"), 1, "{path}: the new file knows of nobody");
        assert!(!a.is_alive(), "{path}: two owners for as long as both run");
        let next = Node::open(a.store.clone(), FOREVER).unwrap();
        assert!(next.take("x") == 0, "{path}: two owners, and the second took the lease after the first");
        assert!(holder(&next.store, "x") == Some(b.session), "{path}: the owner is not seen");

        lead(targets[0]);
        assert!(!b.is_alive() && a.is_alive(), "{path}: it leads back, and so do all");
    }
}

#[test]
fn a_replaced_file_ends_the_sessions_of_the_old_one() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("x");
    let elsewhere = SqliteRig::new();
    elsewhere.node(FOREVER).take("x");
    put_in_place_of(&rig, &elsewhere);
    assert!(!a.is_alive(), "the session is unknown in the new file");
    assert_eq!(a.acquire(&["x"]), Ok(Acquired::Expired));
    assert_eq!(record(&a.store, "x").map(|r| r.token.get()), Some(1));
}

/// As a careful person does: the new file comes whole, and the log of the old one is taken away.
pub(crate) fn put_in_place_of(old: &SqliteRig, new: &SqliteRig) {
    new.settle();
    for log in ["leases.db-wal", "leases.db-shm"] {
        fs::remove_file(old.directory().join(log)).unwrap();
    }
    fs::rename(new.path(), old.path()).unwrap();
}

/// The file is replaced while a call waits for the lock of the old one: nothing is granted in a file that
/// nobody else can reach.
#[test]
fn a_file_replaced_during_the_wait_for_the_lock_grants_nothing() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("x");
    let elsewhere = SqliteRig::new();
    elsewhere.node(FOREVER).close();

    let locker = rig.prompt();
    locker.execute_batch("begin immediate").unwrap();
    let answer = wait(async {
        let names = [name("y")];
        let mut call = pin!(a.store.try_acquire(a.session, &names, PLENTY));
        // The call has been handed over, and waits for the lock or is about to.
        assert!(tokio::time::timeout(Duration::from_millis(100), &mut call).await.is_err());
        put_in_place_of(&rig, &elsewhere);
        locker.execute_batch("rollback").unwrap();
        call.await
    });

    match answer {
        Err(failure) => assert_eq!(failure.effect, Effect::None, "{failure}"),
        Ok(answer) => assert_eq!(answer, Acquired::Expired, "granted in a file that is gone"),
    }
    // The next call has found the new file, where the session is unknown.
    assert_eq!(a.acquire(&["y"]), Ok(Acquired::Expired));
}

/// The file is replaced while a first call waits to make its tables: it is not bound to a file that nobody
/// else can reach.
#[test]
fn a_file_replaced_while_it_is_opened_makes_no_second_owner() {
    let rig = SqliteRig::new();
    let locker = rig.prompt();
    locker.query_row("pragma journal_mode = wal", [], |_| Ok(())).unwrap();
    locker.execute_batch("create table theirs (id integer); begin immediate").unwrap();
    let elsewhere = SqliteRig::new();
    elsewhere.node(FOREVER).close();

    let store = rig.store();
    let log = rig.directory().join("leases.db-wal");
    let logs = || {
        let open = fs::read_dir("/proc/self/fd").unwrap();
        open.filter(|entry| fs::read_link(entry.as_ref().unwrap().path()).is_ok_and(|to| to == log)).count()
    };
    assert_eq!(logs(), 1, "the locker's");

    let first = thread::scope(|scope| {
        let first = scope.spawn(|| Node::open(store.clone(), FOREVER));
        eventually("the call has opened the file, and waits for the lock", || logs() == 2);
        put_in_place_of(&rig, &elsewhere);
        locker.execute_batch("rollback").unwrap();
        first.join().unwrap()
    });

    if let Err(failure) = &first {
        assert_eq!((failure.kind, failure.effect), (FailureKind::Unsuitable, Effect::None), "{failure}");
    }
    let a = first.or_else(|_| Node::open(store, FOREVER)).unwrap();
    let taken = a.acquire(&["x"]);
    std::assert_matches!(
        taken,
        Ok(Acquired::Judged { .. }),
        "the session is not in the file that is there: {taken:?}"
    );
    assert!(rig.node(FOREVER).take("x") == 0, "two owners");
}

#[test]
fn a_full_disk_loses_nothing_and_is_over_when_there_is_room() {
    let rig = SqliteRig::new();
    let config = rig.config().max_pages(40);
    let a = Node::open(SqliteBackend::new(config).unwrap(), FOREVER).unwrap();
    let mut taken = 0_u32;
    let failure = loop {
        match a.acquire(&[&format!("lease-{taken}")]) {
            Ok(_) => taken += 1,
            Err(failure) => break failure,
        }
        assert!(taken < 10_000, "the file has no bound");
    };
    assert_eq!(failure.kind, FailureKind::Busy, "{failure}");
    assert!(failure.message.contains("disk is full"), "{failure}");
    assert!(taken > 10, "{taken}");
    assert_eq!(a.listed().1.len(), usize::try_from(taken).unwrap(), "what was granted is kept, and renewed");
    let roomy = rig.node(FOREVER);
    assert_eq!(roomy.take("another"), 1);
    assert_eq!(roomy.take("lease-0"), 0);
}

/// The log is written from its start again, where the disk has given it space already.
#[test]
fn a_renewal_on_a_full_disk_needs_no_new_space() {
    let rig = SqliteRig::new();
    let a = Node::open(SqliteBackend::new(rig.config().max_pages(11)).unwrap(), FOREVER).unwrap();
    let renew = |times| {
        (0..times).for_each(|_| {
            rig.clock.advance(Duration::from_millis(1));
            a.listed();
        });
    };
    renew(50);
    let names: Vec<_> = (0..1_000).map(|number| format!("lease-{number}")).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    assert!(a.acquire(&names).is_err(), "the file has no bound");
    let log = || fs::metadata(format!("{}-wal", rig.path().display())).unwrap().len();
    let size = log();
    renew(5);
    assert_eq!(log(), size);
}

/// Closing any descriptor of a file drops every lock that the process holds on it. If that happened here, the
/// next process to leave would take this one for gone, and delete the log under it.
#[test]
fn the_locks_of_this_process_are_kept_whatever_else_it_does_with_the_file() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("x");
    let another = rig.node(FOREVER);
    assert_eq!(another.take("x"), 0);
    let inode = format!(":{} ", fs::metadata(rig.path()).unwrap().ino());
    let process = format!(" {} ", std::process::id());
    // The list is read in parts, and may lack a line when others lock and unlock meanwhile. A lock that is
    // lost never comes back.
    let is_kept = || {
        let locks = fs::read_to_string("/proc/locks").unwrap();
        locks.lines().any(|line| line.contains(&inode) && line.contains(&process))
    };
    assert!((0..100).any(|_| is_kept()), "this process has lost its lock on the database");
}

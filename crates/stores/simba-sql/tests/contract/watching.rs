//! News of releases: told at once, to the right ones, and no longer than they are asked for.

use std::{
    sync::{Mutex, PoisonError, mpsc},
    thread,
    time::Duration,
};

use simba_backend::{Backend, Failure, Hint, HintSink};
use simba_sql::sqlite::SqliteBackend;
use simba_tck::Shortcuts;
use tokio::sync::oneshot;

use crate::rig::{FOREVER, LEASE, Node, PLENTY, SqliteRig, name, now, record, wait};

/// A watch on a thread, started again whenever it ends, as a client does.
pub(crate) struct Watch {
    hints: mpsc::Receiver<Hint>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<thread::JoinHandle<()>>,
}

impl Watch {
    /// Returns when the watch hears of releases.
    pub(crate) fn start(store: SqliteBackend) -> Self {
        // Without tables a watch fails.
        Node::open(store.clone(), FOREVER).unwrap().close();
        let (stop, stopped) = oneshot::channel();
        let (tx, hints) = mpsc::channel();
        let tx = Mutex::new(tx);
        let sink = HintSink::new(move |hint| {
            // Whoever listened may be gone.
            tx.lock().unwrap_or_else(PoisonError::into_inner).send(hint).ok();
        });
        let thread = thread::spawn(move || wait(watch_until(store, sink, stopped)));
        let watch = Self { hints, stop: Some(stop), thread: Some(thread) };
        assert!(watch.hears(&Hint::Missed, PLENTY), "the watch begins");
        watch
    }

    /// Whether this hint comes within `bound`; others are passed over.
    pub(crate) fn hears(&self, hint: &Hint, bound: Duration) -> bool {
        let start = now();
        loop {
            let left = bound.saturating_sub(start.elapsed());
            match self.hints.recv_timeout(left) {
                Ok(heard) if heard == *hint => return true,
                Ok(_) => {}
                Err(_) => return false,
            }
        }
    }
}

async fn watch_until(store: SqliteBackend, sink: HintSink, mut stopped: oneshot::Receiver<()>) {
    loop {
        let ended: Option<Failure> = tokio::select! {
            _ = &mut stopped => None,
            failure = store.watch(sink.clone()) => Some(failure),
        };
        if ended.is_none() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
        sink.send(Hint::Missed);
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
    }
}

/// How long a watch that nobody wakes sleeps after each look at the table.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A watch that only polls cannot report two releases in a row within its interval, however fast the machine
/// is.
fn is_woken(watch: &Watch, holder: &Node) {
    let wakes = |_| {
        let start = now();
        for _ in 0..2 {
            holder.release("x", holder.take("x"));
            assert!(watch.hears(&Hint::Freed(name("x")), PLENTY), "a release was not reported at all");
        }
        start.elapsed() < POLL_INTERVAL
    };
    assert!((0..10).any(wakes), "releases are found only by polling");
}

#[test]
fn a_release_is_announced_at_once() {
    let rig = SqliteRig::new();
    let holder = rig.node(FOREVER);
    let watch = Watch::start(rig.store());
    is_woken(&watch, &holder);
}

#[test]
fn a_close_announces_each_lease_and_a_large_one_wakes_all_waiters() {
    let rig = SqliteRig::new();
    let watch = Watch::start(rig.store());
    let few = rig.node(FOREVER);
    few.acquire(&["a", "b"]).unwrap();
    few.close();
    assert!(watch.hears(&Hint::Freed(name("a")), PLENTY));
    assert!(watch.hears(&Hint::Freed(name("b")), PLENTY));
    let many = rig.node(FOREVER);
    let names: Vec<String> = (0..5_000).map(|i| format!("many-{i}")).collect();
    many.acquire(&names.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
    many.close();
    assert!(watch.hears(&Hint::Missed, PLENTY));
}

#[test]
fn the_leases_of_an_expired_session_are_announced_when_it_is_deleted() {
    let rig = SqliteRig::new();
    let watch = Watch::start(rig.store());
    let dead = rig.node(LEASE);
    let other = rig.node(FOREVER);
    dead.take("x");
    rig.clock.advance(LEASE);
    assert!(other.is_alive());
    assert!(watch.hears(&Hint::Freed(name("x")), PLENTY));
}

// Guarantee: A healthy cluster logs no errors, and an outage logs one warning.
#[test]
fn nothing_is_announced_when_nothing_became_free() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    let b = rig.node(FOREVER);
    a.take("x");
    let watch = Watch::start(rig.store());
    assert_eq!(b.take("x"), 0);
    assert_eq!(b.take("y"), 1);
    b.release("x", 7);
    assert!(a.is_alive());
    // The end of the quiet time is marked by a release, which comes after everything before it.
    b.release("y", 1);
    assert_eq!(watch.hints.recv_timeout(PLENTY), Ok(Hint::Freed(name("y"))));
}

fn waits_for(node: &Node, lease: &str) {
    wait(node.store.acquire_or_queue(node.session, &[name(lease)], &[], PLENTY)).unwrap();
}

#[cfg(not(simba_portable))]
#[test]
fn a_call_wakes_only_the_called_client() {
    let rig: SqliteRig = SqliteRig::new();
    let holder = rig.node(FOREVER);
    let next_waiter = rig.node(FOREVER);
    let called = Watch::start(next_waiter.store.clone());
    let other = Watch::start(rig.store());
    holder.acquire(&["x", "y"]).unwrap();
    waits_for(&next_waiter, "x");
    // One transaction notifies the next waiter for x, and tells everybody of y.
    holder.close();
    assert!(called.hears(&Hint::Freed(name("x")), PLENTY));
    assert_eq!(other.hints.recv_timeout(PLENTY), Ok(Hint::Freed(name("y"))));
    next_waiter.release("z", next_waiter.take("z"));
    assert_eq!(other.hints.recv_timeout(PLENTY), Ok(Hint::Freed(name("z"))));
}

/// So it is for a client in another network namespace.
#[test]
fn a_client_without_a_bell_is_called_through_the_table() {
    let rig: SqliteRig = SqliteRig::new();
    let holder = rig.node(FOREVER);
    let next_waiter = rig.node(FOREVER);
    let token: u64 = holder.take("x");
    waits_for(&next_waiter, "x");
    let called: Watch = Watch::start(next_waiter.store.clone());
    holder.release("x", token);
    assert_eq!(called.hints.recv_timeout(PLENTY), Ok(Hint::Freed(name("x"))));
}

#[test]
fn a_namespace_hears_only_of_its_own_leases() {
    let rig = SqliteRig::new();
    let space = |space: &str| SqliteBackend::new(rig.config().namespace(space.parse().unwrap())).unwrap();
    let watch = Watch::start(space("prod"));
    let other = Node::open(space("prod2"), FOREVER).unwrap();
    let mine = Node::open(space("prod"), FOREVER).unwrap();
    other.take("x");
    other.release("x", 1);
    mine.take("y");
    mine.release("y", 1);
    assert_eq!(watch.hints.recv_timeout(PLENTY), Ok(Hint::Freed(name("y"))));
}

#[test]
fn a_watch_goes_on_when_the_file_beside_the_database_is_deleted() {
    let rig = SqliteRig::new();
    let holder = rig.node(FOREVER);
    let watch = Watch::start(rig.store());
    let mut wake = rig.path().into_os_string();
    wake.push("-wake");
    std::fs::remove_file(wake).unwrap();
    assert!(watch.hears(&Hint::Missed, PLENTY), "the watch begins again");
    crate::rig::eventually("a release is told again", || {
        let token = holder.take("x");
        holder.release("x", token);
        watch.hears(&Hint::Freed(name("x")), Duration::from_millis(200))
    });
}

#[test]
fn a_watch_goes_on_when_the_database_is_replaced() {
    let rig = SqliteRig::new();
    let watch = Watch::start(rig.store());
    let elsewhere = SqliteRig::new();
    elsewhere.node(LEASE).close();
    crate::files::put_in_place_of(&rig, &elsewhere);
    crate::rig::eventually("a release in the new file is told", || {
        let Ok(holder) = Node::open(rig.store(), LEASE) else { return false };
        let token = holder.take("x");
        holder.release("x", token);
        watch.hears(&Hint::Freed(name("x")), Duration::from_millis(300))
    });
    assert!(record(&rig.store(), "x").is_some());
}

/// Two processes may name the file differently.
#[test]
fn a_release_notifies_clients_that_use_a_symbolic_link() {
    let rig = SqliteRig::new();
    let holder = rig.node(FOREVER);
    let link = rig.directory().join("link.db");
    std::os::unix::fs::symlink(rig.path(), &link).unwrap();
    let config = simba_sql::sqlite::SqliteConfig::new(&link).clock(rig.clock.store_clock("boot-1"));
    let watch = Watch::start(SqliteBackend::new(config).unwrap());
    is_woken(&watch, &holder);
}

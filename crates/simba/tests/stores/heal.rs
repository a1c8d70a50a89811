//! A store loses its data, and a resource still refuses every token below the last one that it has accepted.

use crate::fixture::Sqlite;
use crate::fixture::StoreUnderTest;
use crate::machine::{expiring, found, until, wait};
use crate::support::LONG;
use crate::witness::Witness;
use simba::{Election, Event, FencedCell, FencingToken, Simba};
use std::sync::{Arc, Mutex};

/// Runs the case on these stores.
macro_rules! on {
    ($name:ident, $fixture:ident) => {
        #[test]
        fn $name() {
            use $crate::fixture::{Server, $fixture};
            $crate::heal::the_resource_accepts_the_next_owner::<$fixture>(|server| {
                server.process().kill();
                server.start_empty();
            });
        }
    };
}
pub(crate) use on;

/// Keeps the raised token ahead even of tokens that count the microseconds of a clock.
const RAISE: u64 = 3_600_000_000;

struct Node {
    simba: Simba,
    job: Election,
    events: Arc<Mutex<Vec<Event>>>,
}

impl Node {
    fn start(url: &str, label: &str) -> Self {
        let events = Arc::new(Mutex::new(Vec::new()));
        let write = Arc::clone(&events);
        let simba = Simba::builder_from_url(url).unwrap().node(label);
        let simba = simba.timing(expiring());
        let simba = simba.on_event(move |event| write.lock().unwrap().push(event.clone())).build().unwrap();
        let job = simba.election("job").unwrap().start().unwrap();
        Self { simba, job, events }
    }

    fn token(&self) -> Option<FencingToken> {
        self.job.leadership().term().filter(|term| term.is_valid()).map(simba::Term::token)
    }

    fn count(&self, wanted: impl Fn(&Event) -> bool) -> usize {
        self.events.lock().unwrap().iter().filter(|event| wanted(event)).count()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.events
                .lock()
                .unwrap()
                .iter()
                .for_each(|event| eprintln!("{}: {event:?}", self.simba.node()));
        }
    }
}

/// One node has led with a high token, and a fresh one wins first on the emptied store.
pub(crate) fn the_resource_accepts_the_next_owner<S: StoreUnderTest>(lose_everything: impl Fn(&mut S)) {
    let mut store = S::start();
    let ledger = FencedCell::new("");
    let old = Node::start(&store.url(), "old");
    let high = FencingToken::new(found("the first term", || old.token()).get() + RAISE).unwrap();
    wait(old.simba.inspect().limit(LONG).raise_token("job", high)).unwrap();
    let last = found("a term above the raised token", || old.token().filter(|token| *token > high));
    ledger.write(last, |text| *text = "old").unwrap();

    lose_everything(&mut store);
    let fresh = Node::start(&store.url(), "fresh");
    until("the old owner notices the loss", || {
        // The raised token was a regression too, before this term.
        let events = old.events.lock().unwrap();
        let is_last = |event: &&Event| matches!(event, Event::Elected { token, .. } if *token == last);
        events
            .iter()
            .skip_while(|event| !is_last(event))
            .any(|event| matches!(event, Event::TokenRegressed { .. }))
    });
    let next = found("a higher token", || old.token().max(fresh.token()).filter(|token| *token > last));
    ledger.write(next, |text| *text = "new").unwrap();

    let _witness = Witness::start(expiring().lease(), vec![(0, old.job.clone()), (1, fresh.job.clone())]);
    let renewals = |node: &Node| node.count(|event| matches!(event, Event::Renewed { .. }));
    for (node, before) in [&old, &fresh].map(|node| (node, renewals(node))) {
        until("two more keep-alives", || renewals(node) >= before + 2);
    }
}

/// As after a restored backup, or by a person's hand.
pub(crate) fn empty_a_file(store: &mut Sqlite) {
    let file = rusqlite::Connection::open(store.file()).unwrap();
    file.busy_timeout(LONG).unwrap();
    file.execute_batch("begin immediate; delete from simba_session; delete from simba_lease; commit")
        .unwrap();
}

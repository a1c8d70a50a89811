//! Names that are used once, and forgotten: no token goes back.

use std::{sync::Arc, time::Duration};

use simba_backend::{
    DynBackend, Effect, Failure, FailureKind, FencingToken, ForgetQuery, Forgotten, InspectQuery,
};
use simba_services::Redis;

use crate::rig::{PLENTY, name, open, store, wait};

const DAY: Duration = Duration::from_secs(24 * 3600);

fn clock(server: &Redis) -> String {
    format!("{}&tokens=clock", server.url())
}

fn forget(store: &Arc<dyn DynBackend>, unused_for: Duration, only_count: bool) -> Result<Forgotten, Failure> {
    let names = InspectQuery { prefix: String::new(), after: None, limit: 100 };
    wait(store.forget_tokens(&ForgetQuery { names, unused_for, only_count }, PLENTY))
}

/// Moves the last acquire of a name by 40 days into the past.
fn backdate(server: &Redis, name: &str) {
    const SCRIPT: &str = "
        local term = redis.call('HGET', 'simba:terms', ARGV[1])
        local session, token = string.sub(term, 1, 32), string.sub(term, 34)
        local old = string.format('%.0f', token - 40 * 86400 * 1000000)
        redis.call('HSET', 'simba:terms', ARGV[1], session .. ' ' .. old)
        if redis.call('HDEL', 'simba:s:' .. session, '=' .. ARGV[1] .. ' ' .. token) == 1 then
          redis.call('HSET', 'simba:s:' .. session, '=' .. ARGV[1] .. ' ' .. old, old)
        end";
    assert_eq!(server.cli(&["eval", SCRIPT, "0", name]), "");
}

// Guarantee: On Redis, a name that was forgotten gets a higher token too. A name is not forgotten while a
// process with `tokens=counter` holds it.
#[test]
fn a_forgotten_name_gets_a_higher_token() {
    let server = Redis::start();
    let node = open(&clock(&server));
    let last = node.take("order.1", PLENTY).unwrap();
    let names = ["held", "waited-for", "job", "order.2", "recent"];
    for other in names {
        let token = node.take(other, PLENTY).unwrap();
        if other != "held" {
            node.release(other, token, PLENTY).unwrap();
        }
    }
    node.release("order.1", last, PLENTY).unwrap();
    for old in ["order.1", "held", "waited-for", "job", "order.2"] {
        backdate(&server, old);
    }
    assert_eq!(server.cli(&["hset", "simba:q:waited-for", "last", "1"]), "1");
    assert_eq!(server.cli(&["hset", "simba:f:job", "at", "1", "tok", "1", "done", "1"]), "3");
    // A name from the time of counted tokens, and one from a clock that was ahead.
    for token in [6, last + 3_600_000_000] {
        let token = FencingToken::new(token).unwrap();
        wait(node.store.raise_token(&name(&format!("undated-{token}")), token, PLENTY)).unwrap();
    }
    let stamp = server.cli(&["hget", "simba:terms", ""]);

    let counted = forget(&node.store, 30 * DAY, true).unwrap();
    assert_eq!((counted.names, counted.undated, &counted.last), (2, 2, &None));
    assert_eq!(forget(&node.store, 30 * DAY, false), Ok(counted));
    assert_eq!(forget(&node.store, 30 * DAY, false).unwrap().names, 0);
    assert_eq!(server.cli(&["zrange", "simba:n", "0", "-1"]).lines().count(), 6, "the others stay");
    assert_eq!(server.cli(&["hmget", "simba:terms", "order.1", "order.2"]).trim(), "");

    assert!(node.take("order.1", PLENTY).unwrap() > last);
    assert_eq!(node.owned(PLENTY).unwrap().map(|owned| owned.len()), Some(2));
    assert_eq!(server.cli(&["hget", "simba:terms", ""]), stamp, "no record counts as lost");
}

#[test]
fn names_are_forgotten_page_by_page() {
    let server = Redis::start();
    let store = store(&clock(&server));
    for n in 0..5 {
        let in_2020 = FencingToken::new(1_600_000_000_000_000).unwrap();
        wait(store.raise_token(&name(&format!("order.{n}")), in_2020, PLENTY)).unwrap();
    }
    let mut after = None;
    let mut pages = Vec::new();
    loop {
        let names = InspectQuery { prefix: "order.".to_owned(), after, limit: 2 };
        let query = ForgetQuery { names, unused_for: DAY, only_count: false };
        let page = wait(store.forget_tokens(&query, PLENTY)).unwrap();
        pages.push(page.names);
        after = page.last;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(pages, [2, 2, 1]);
    assert_eq!(server.cli(&["exists", "simba:n"]), "0");
    assert_eq!(server.cli(&["hkeys", "simba:terms"]), "=forgotten");

    // Whatever a client does that knows the store's last time, and whatever the clock does.
    let forgotten = server.cli(&["hget", "simba:terms", "=forgotten"]).parse::<u64>().unwrap();
    let counts = open(&server.url());
    assert_eq!(counts.take("order.1", PLENTY), Ok(forgotten + 1));
    let ahead = (forgotten + 3_600_000_000).to_string();
    assert_eq!(server.cli(&["hset", "simba:terms", "=forgotten", &ahead]), "0");
    assert_eq!(open(&clock(&server)).take("order.2", PLENTY), Ok(forgotten + 3_600_000_001));
    let low = FencingToken::new(7).unwrap();
    assert_eq!(wait(store.raise_token(&name("order.3"), low, PLENTY)).unwrap().to_string(), ahead);
}

#[test]
fn names_stay_while_a_client_counts_its_tokens() {
    let server = Redis::start();
    let by_clock = open(&clock(&server));
    let by_counter = open(&server.url());
    let refused = |outcome: Result<Forgotten, Failure>, words: &str| {
        let failure = outcome.unwrap_err();
        assert_eq!((failure.kind, failure.effect), (FailureKind::Unsuitable, Effect::None), "{failure:?}");
        assert!(failure.message.contains(words), "{failure:?}");
    };
    refused(forget(&by_counter.store, 30 * DAY, false), "remove it from the URL of every client");
    refused(forget(&by_clock.store, DAY / 2, false), "use at least that time instead of 12h");
    assert_eq!(forget(&by_clock.store, DAY, false), Ok(Forgotten::default()));

    // After a term by the clock, a client that counts is seen too.
    let token = by_clock.take("job", PLENTY).unwrap();
    by_clock.release("job", token, PLENTY).unwrap();
    assert_eq!(by_counter.take("job", PLENTY), Ok(token + 1));
    refused(forget(&by_clock.store, DAY, true), "holds \"job\" with a token of tokens=counter");
}

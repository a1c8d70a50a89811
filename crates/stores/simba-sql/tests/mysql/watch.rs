//! The polls that find releases.

use simba_backend::{FencingToken, Hint};
use simba_services::{Brand, wait_until};
use simba_tck::{
    Shortcuts,
    rig::{PLENTY, Watcher, name, wait},
};

use crate::{Database, node};

pub(crate) fn many_awaited_leases_are_read_only_after_a_change<B: Brand>() {
    let database = Database::<B>::alone(&["--general-log", "--log-output=TABLE"]);
    let owner = node(&database.url());
    let waiter = node(&database.url());
    let watcher = Watcher::start(waiter.store.clone());
    watcher.waits_for(&Hint::Missed, "at first");

    let names: Vec<_> = (0..150).map(|number| name(&number.to_string())).collect();
    let attempt = || wait(waiter.store.acquire_or_queue(waiter.session, &names, &[], PLENTY)).unwrap();
    wait(owner.store.try_acquire(owner.session, &names, PLENTY)).unwrap();

    let checksums_since_a_read = "select count(*) > 1 from mysql.general_log where argument like '%crc' '32(%' \
        and event_time > (select max(event_time) from mysql.general_log where argument like '%l straight' '_join%')";
    let hears_of = |lease: &str, free: &dyn Fn()| {
        wait_until("a poll reads no leases", || {
            attempt();
            database.sql(checksums_since_a_read).trim() == "1"
        });
        free();
        watcher.waits_for(&Hint::Freed(name(lease)), "after it became free");
    };

    hears_of("1", &|| _ = owner.release("1", 1, PLENTY).unwrap());
    hears_of("2", &|| _ = wait(owner.store.force_release(&name("2"), FencingToken::FIRST, PLENTY)).unwrap());
    hears_of("3", &|| wait(owner.store.close(owner.session, PLENTY)).unwrap());
}

//! The reply of an acquire is lost.

use crate::crowd::{AGAIN, LEASE, leads};
use crate::faults::{Scene, on_a_scene};
use crate::machine::{wait, within};
use crate::stage::Server;
use crate::support::secs;
use simba::backend::Effect;
use simba::{Completion, Election};
use simba_proxy::Reply;
use std::sync::Arc;
use std::thread;

/// A new election and its name, with the reply of its acquire lost in this way.
fn lose_an_acquire<S: Server>(
    scene: &Scene<S>,
    prefix: &str,
    how: Reply,
) -> Result<(String, Election), String> {
    for name in (0..10).map(|number: u8| format!("{prefix}-{number}")) {
        if let Some(election) = lose_the_next_reply(scene, &name, how)? {
            return Ok((name, election));
        }
    }
    Err("no reply of an acquire was lost in ten tries".to_owned())
}

/// Returns `None` if another call lost its reply instead: a keep-alive, a login, or the ping of a quiet connection.
fn lose_the_next_reply<S: Server>(
    scene: &Scene<S>,
    name: &str,
    how: Reply,
) -> Result<Option<Election>, String> {
    // Its connection for acquires is open, and nobody else calls through the proxy of its own.
    let node = &scene.crowd.nodes[0];
    let (proxy, calls) = (Arc::clone(&scene.proxy), Arc::clone(&node.calls));
    if S::LOOKS_FIRST {
        // Then it is one call, too, and its reply is the one that is lost.
        lead_and_stop(&node.simba.election(name).unwrap().start().unwrap())?;
    }
    let before = calls.failed_acquires().len();
    let lose = Arc::clone(&proxy);
    calls.before_acquire(move || lose.lose_reply(how));
    let election = node.simba.election(name).unwrap().start().unwrap();
    within(AGAIN, "the call whose reply is lost", || !proxy.is_waiting_for_a_call())?;
    let failure = || calls.failed_acquires().get(before).copied();
    within(AGAIN, "the end of the acquire", || failure().is_some() || leads(&election))?;
    if failure() == Some(Effect::Unknown) {
        return Ok(Some(election));
    }
    scene.proxy.release_replies();
    lead_and_stop(&election)?;
    Ok(None)
}

/// Leaves the connection open and just used, so that the next acquire needs neither a login nor a ping.
fn lead_and_stop(election: &Election) -> Result<(), String> {
    within(AGAIN, "a term before", || leads(election))?;
    let stop: Completion = election.stop();
    within(AGAIN, "its end", || stop.is_complete())
}

/// One node alone, so that the next call is its acquire. It gets the very lease that it has without knowing; or a
/// keep-alive lists that first, which is given back then and taken anew.
pub(crate) fn the_lost_reply_of_an_acquire<S: Server>() {
    on_a_scene::<S>(|scene| {
        only_the_first_node(scene)?;
        let mut elections = Vec::new();
        for (name, how) in [("dropped", Reply::Drop), ("reset", Reply::Reset), ("held", Reply::Hold)] {
            let (_, election) = lose_an_acquire(scene, name, how)?;
            within(AGAIN, "it leads in the end", || leads(&election))?;
            scene.proxy.release_replies();
            let term = election.leadership().term().cloned();
            let token = term.map(|term| term.token().get());
            let direct = simba::open_store(&scene.server.url(), &simba::StoreOptions::default()).unwrap();
            let first = if direct.capabilities().consecutive_tokens {
                matches!(token, Some(1 | 2))
            } else {
                token.is_some()
            };
            assert!(first, "nobody else had it: {token:?}");
            elections.push(election);
        }
        thread::sleep(LEASE);
        assert!(elections.iter().all(leads), "a late reply changes nothing");
        scene.crowd.check_calls()
    });
}

/// Who no longer wants a lease must not keep it, even if it never learned that it had it.
pub(crate) fn the_lost_reply_of_an_acquire_that_nobody_wants_any_more<S: Server>() {
    on_a_scene::<S>(|scene| {
        only_the_first_node(scene)?;
        for (name, how) in [("dropped", Reply::Drop), ("reset", Reply::Reset), ("held", Reply::Hold)] {
            let (name, election) = lose_an_acquire(scene, name, how)?;
            let stop = election.stop();
            within(AGAIN, "the stop", || stop.is_complete())?;
            scene.proxy.release_replies();
            let direct = simba::Inspector::from_url(&scene.server.url()).unwrap();
            within(LEASE + secs(1), "the lease is free while its session lives", || {
                wait(direct.who(&name)).is_ok_and(|record| record.is_none_or(|record| record.held.is_none()))
            })?;
        }
        scene.crowd.check_calls()
    });
}

/// Ends all nodes but one.
fn only_the_first_node<S: Server>(scene: &mut Scene<S>) -> Result<(), String> {
    let others: Vec<_> = scene.crowd.nodes.drain(1..).map(|node| node.simba.close()).collect();
    within(AGAIN, "the others end", || others.iter().all(Completion::is_complete))?;
    let node = &scene.crowd.nodes[0];
    within(AGAIN, "the first one leads", || leads(&node.job) && leads(&node.own))
}

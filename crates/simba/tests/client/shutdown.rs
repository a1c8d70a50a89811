//! The shutdown of a web service: hand over, let the requests finish, close.

use crate::support::*;
use simba::schedule::When;
use simba::{Error, Flow, LockError, Simba};
use std::future::pending;
use tokio::task::JoinSet;

#[tokio::test(start_paused = true)]
async fn a_shutdown_hands_over_everything_but_locks() {
    let lab = Lab::new();
    let a = lab.node("a");
    let b = lab.node("b");
    let saving = a.election("leader").unwrap().graceful().run_while_leader((), |term, ()| async move {
        term.revoked().await;
        tokio::time::sleep(secs(1)).await;
    });
    saving.unwrap().detach();
    let schedule = |simba: &Simba| {
        simba.schedule("report", When::every(secs(600)).unwrap()).unwrap().run((), |_, ()| async {})
    };
    let group = |simba: &Simba| simba.group("billing", 2).unwrap().run((), |_, ()| pending::<()>());
    schedule(&a).unwrap().detach();
    group(&a).unwrap().detach();
    let leases = ["leader", "report", "billing.0", "billing.1"];
    lab.run_until("a has all", || leases.iter().all(|name| lab.is_held(name))).await;
    let standby = b.election("leader").unwrap().start().unwrap();
    let held = a.lock("account").unwrap().acquire().await.unwrap();

    let ((), took) = lab.timed("the handover", a.begin_shutdown()).await;
    assert_eq!(took, secs(1), "it waits for the graceful work, and for no lock");
    assert!(leases.iter().all(|name| lab.holder(name).as_deref() != Some("a")));
    lab.run("b leads", standby.elected()).await.unwrap();
    assert_eq!(a.election("late").unwrap().start().unwrap_err(), Error::ShuttingDown);
    assert_eq!(schedule(&a).unwrap_err(), Error::ShuttingDown);
    assert_eq!(group(&a).unwrap_err(), Error::ShuttingDown);

    lab.run_for(secs(60)).await;
    held.release().await.expect("the session was renewed");
    a.lock("other").unwrap().acquire().await.unwrap().release().await.unwrap();
    let once = a.election("once").unwrap().ends_by_itself().lead(|_| async { Ok::<_, Error>(Flow::Stop(7)) });
    assert_eq!(once.await, Ok(7));
    soon("a second call", a.begin_shutdown()).await;
    soon("closed", a.close()).await;
    soon("a call after the close", a.begin_shutdown()).await;
}

/// Holds one lock, and takes a second one later.
async fn request(simba: Simba, number: u64) -> Result<(), LockError> {
    let account = simba.lock(&format!("account-{}", number % 20))?.acquire().wait(HOUR).await?;
    tokio::time::sleep(millis(30)).await;
    simba.lock(&format!("order-{number}"))?.with(HOUR, |_| tokio::time::sleep(millis(5))).await?;
    account.release().await
}

/// Starts a request each millisecond. Then calls `signal`, and counts the requests that were still running
/// and those that failed.
async fn serve(signal: fn(&Simba) -> simba::Completion) -> (usize, usize) {
    let lab = Lab::new();
    lab.store.set(Mode::Timed);
    let simba = lab.node("a");
    let election = simba.election("leader").unwrap().start().unwrap();

    let mut requests = JoinSet::new();
    for number in 0..300 {
        requests.spawn(request(simba.clone(), number));
        tokio::time::sleep(millis(1)).await;
    }
    while let Some(result) = requests.try_join_next() {
        result.unwrap().unwrap();
    }
    let running: usize = requests.len();
    assert!(election.is_leader());

    drop(signal(&simba));
    until("no leader", || !election.is_leader()).await;
    let failed: usize =
        lab.run("the requests", requests.join_all()).await.iter().filter(|result| result.is_err()).count();
    lab.run("closed", simba.close()).await;
    (running, failed)
}

#[tokio::test(start_paused = true)]
async fn no_request_fails_in_a_shutdown_under_load() {
    let (running, failed) = serve(Simba::begin_shutdown).await;
    assert!(running > 100 && failed == 0, "{failed} of {running}");
    let (running, failed) = serve(Simba::close).await;
    assert!(failed > running / 2, "a close cuts requests off: {failed} of {running}");
}

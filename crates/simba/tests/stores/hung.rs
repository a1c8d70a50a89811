//! A leader whose work hangs in a transaction that has checked the lease, while its session lives on.

use std::{future::pending, mem::forget};

use simba::{Interrupt, Simba, Term};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::{
    machine::{expiring_slowly, wait},
    support::millis,
};

/// `check` begins the transaction, and returns its connection.
fn a_progress_timeout_hands_over<C>(url: &str, check: impl AsyncFnOnce(Term) -> C) {
    let hang = async |term: Term, terms: UnboundedSender<Term>| {
        terms.send(term).unwrap();
        pending::<()>().await;
    };
    let [hung, standby] =
        [(); 2].map(|()| Simba::builder_from_url(url).unwrap().timing(expiring_slowly()).build().unwrap());
    let (terms, mut won) = unbounded_channel();
    wait(async {
        let election = hung.election("job").unwrap().progress_timeout(millis(500));
        let _hung = election.interrupt(Interrupt::Cooperative).run_while_leader(terms, hang).unwrap();
        let term = won.recv().await.unwrap();
        let _connection = check(term.clone()).await;
        let next = standby.lock("job").unwrap().acquire().await.unwrap();
        assert!(next.token() > term.token());
    });
}

#[test]
fn a_progress_timeout_hands_over_on_postgres_although_the_work_has_checked_the_lease() {
    use simba::postgres::{
        fence::{LeaseCheck, check_lease},
        tokio_postgres::{NoTls, connect},
    };

    let server = simba_services::Postgres::start();
    let url = server.url("postgres");
    a_progress_timeout_hands_over(&url, async |term| {
        let (mut db, wire) = connect(&url, NoTls).await.unwrap();
        tokio::spawn(wire);
        let work = db.transaction().await.unwrap();
        assert_eq!(check_lease(&work, None, term.name(), term.token()).await.unwrap(), LeaseCheck::Owned);
        forget(work);
        db
    });
}

#[test]
fn a_progress_timeout_hands_over_on_mariadb_although_the_work_has_checked_the_lease() {
    use simba::mysql::{
        fence::{LeaseCheck, check_lease},
        mysql_async::{Conn, TxOpts},
    };

    let server = simba_services::MariaDb::start();
    server.create_database("app");
    let url = server.url("app");
    a_progress_timeout_hands_over(&url, async |term| {
        let mut db = Conn::from_url(&url).await.unwrap();
        let mut work = db.start_transaction(TxOpts::default()).await.unwrap();
        assert_eq!(check_lease(&mut work, None, term.name(), term.token()).await.unwrap(), LeaseCheck::Owned);
        forget(work);
        db
    });
}

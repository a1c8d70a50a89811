//! What only a PostgreSQL server can do to its nodes.

use crate::contenders::Contenders;
use crate::fixture::{Postgres, Server, StoreUnderTest};
use crate::machine::expiring;

/// The standby has all that was committed, and is promoted after the primary was lost. The URL names both.
#[test]
fn a_standby_that_is_promoted() {
    let primary = Postgres::start();
    let standby = primary.0.standby();
    let url = format!(
        "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/leases",
        primary.port(),
        standby.server().port()
    );
    let contenders = Contenders::start(&url, expiring());
    contenders.renews(1);
    standby.catches_up_with(&primary.0);
    primary.0.kill();
    let _promoted = standby.promote();
    contenders.recovers();
}

/// The standby has missed the last term, whose token the witness must not see again.
#[test]
fn a_standby_that_lags_and_is_promoted() {
    let primary = Postgres::start();
    let standby = primary.0.standby();
    let url = format!(
        "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/leases",
        primary.port(),
        standby.server().port()
    );
    let contenders = Contenders::start(&url, expiring());
    standby.catches_up_with(&primary.0);

    standby.fall_behind();
    primary.0.process().freeze();
    contenders.expires();
    primary.0.process().thaw();
    contenders.recovers();

    primary.0.kill();
    let _promoted = standby.promote();
    contenders.recovers();
}

//! What generic code learns of an error: its causes.

use crate::support::*;
use simba::{Error, Flow, LeadError, LockError, backend::Failure};
use std::error::Error as _;

#[tokio::test(start_paused = true)]
async fn the_errors_of_leads_and_locks_have_causes() {
    let lab = Lab::new();
    let simba = lab.node("a");
    soon("ready", simba.ready(LONG)).await.unwrap();
    lab.store.set(Mode::Fail);
    let wait = simba.lock("job").unwrap().acquire().wait(millis(300));
    let (result, took) = lab.timed("timed out", wait).await;
    assert_eq!(took, millis(300));
    let timed_out = result.unwrap_err();
    std::assert_matches!(&timed_out, LockError::TimedOut { failure: Some(_), .. });
    assert!(timed_out.source().unwrap().is::<Failure>());

    let lead = simba.election("job").unwrap();
    soon("closed", simba.close()).await;
    let closed: LeadError<String> =
        soon("closed", lead.lead(|_| async { Ok(Flow::Stop(())) })).await.unwrap_err();
    assert_eq!(closed.source().unwrap().downcast_ref(), Some(&Error::Closed));
    assert!(LeadError::Work("broken").source().is_none());
    assert_eq!(LockError::from(Error::Closed).source().unwrap().downcast_ref(), Some(&Error::Closed));
}

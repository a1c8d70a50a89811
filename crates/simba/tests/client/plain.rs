//! Plain threads: what is waited for without a runtime.

use crate::support::*;
use simba::blocking::wait;
use simba::{Error, Inspector};
use std::future::poll_fn;
use std::sync::{Arc, mpsc};
use std::task::Poll;

/// The end of a scope of threads, a receive that blocks and a wait within a wait all use up the same permit
/// of the thread.
#[test]
fn a_wake_up_is_not_lost_to_whatever_else_parks_the_thread() {
    let (done, is_done) = mpsc::channel();
    std::thread::spawn(move || {
        let mut woken = false;
        let future = poll_fn(|cx| {
            if std::mem::replace(&mut woken, true) {
                return Poll::Ready(());
            }
            cx.waker().wake_by_ref();
            std::thread::park();
            Poll::Pending
        });
        done.send(wait(future)).unwrap();
    });
    assert_eq!(is_done.recv_timeout(LONG), Ok(Ok(())));
}

/// Without a client nobody else has a runtime for the store, whose driver needs one.
#[test]
fn an_inspector_without_a_client_needs_no_runtime() {
    let lab = Lab::threaded();
    lab.store.set(Mode::Timed);
    let inspector = Inspector::new(Arc::new(lab.store.clone()));
    assert_eq!(wait(inspector.who("job")), Ok(Ok(None)));
    assert_eq!(wait(inspector.clone().leases("")), Ok(Ok(Vec::new())));
    lab.store.set(Mode::Fail);
    let error = wait(inspector.who("job")).unwrap().unwrap_err();
    assert!(matches!(error, Error::Store(_)) && error.to_string().contains("the wire is cut"), "{error}");
}

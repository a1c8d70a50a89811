//! A proxy that loses a reply, and passes on the next ones.

use simba_backend::{Effect, FailureKind};
use simba_proxy::Reply;
use simba_services::Redis;

use crate::rig::{PLENTY, grant, open, proxy};

// Guarantee: Redis: a call never takes the result of another call for its own.
#[test]
fn the_grant_behind_a_lost_refusal_makes_no_second_owner() {
    let server = Redis::start();
    assert_eq!(open(&server.url()).take("held", PLENTY), Ok(1));
    let (proxy, url) = proxy(&server);
    let node = open(&url);

    let (refused, granted) = std::thread::scope(|scope| {
        let before = proxy.counts();
        proxy.lose_reply(Reply::Drop);
        let refused = scope.spawn(|| node.take("held", PLENTY));
        simba_services::wait_until("the refusal is lost", || proxy.counts().since(&before).calls > 0);

        let granted = node.take("free", PLENTY);
        (refused.join().unwrap(), granted)
    });

    let failure = refused.expect_err("the lease has another owner");
    assert!(failure.message.contains("the reply to another"), "{failure}");
    assert_eq!(failure.effect, Effect::Unknown);
    assert_eq!(granted.unwrap_err().kind, FailureKind::Unreachable, "the connection closes at once");
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("free", 1)])));
}

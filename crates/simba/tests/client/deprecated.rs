//! Deprecated methods, which must do what their replacements do.
#![expect(deprecated, reason = "these are the only calls of them")]

use crate::support::*;
use simba::{TermEvent, schedule::When, testing::Cluster};
use tokio::sync::mpsc;

#[tokio::test(start_paused = true)]
async fn each_deprecated_method_still_works() {
    let simba = Cluster::paused().node("a").build().unwrap();

    let mut watch = simba.election("watched").unwrap().watch().unwrap();
    while !soon("a change", watch.changed()).await.unwrap().is_leader() {}

    let mut terms = simba.election("streamed").unwrap().terms().unwrap();
    let Some(TermEvent::Elected(term)) = soon("an event", terms.next()).await else {
        panic!("the stream must begin with a term");
    };

    let token = term.cancelled();
    assert!(!token.is_cancelled());
    soon("stopped", terms.election().stop()).await;
    assert!(token.is_cancelled());

    let (ran, mut runs) = mpsc::unbounded_channel();
    let schedule = simba.schedule("job", When::every(secs(20)).unwrap()).unwrap();
    schedule.run(ran, async |tick, ran| ran.send(tick.is_by_hand())).unwrap().detach();
    assert_eq!(runs.recv().await, Some(false));

    simba.trigger("job").unwrap().start(LONG).await.unwrap();
    assert_eq!(runs.recv().await, Some(true));
}

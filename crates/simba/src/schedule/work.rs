//! The user's code in a schedule: the work of a run, and the check before it. Their panics become errors here.

use std::{fmt, future::Future, pin::Pin, sync::Arc};

use super::tick::Tick;
use crate::{
    election::WorkOutput,
    user_code::{Panic, caught, caught_sync, panic_text},
};

/// Returns why this node cannot do the work.
type Unfit = dyn Fn() -> Option<String> + Send + Sync;

/// The check before each run, if there is one.
#[derive(Clone, Default)]
pub(super) struct Check(Option<Arc<Unfit>>);

impl Check {
    pub(super) fn new<E: fmt::Display>(check: impl Fn() -> Result<(), E> + Send + Sync + 'static) -> Self {
        let text = move || check().err().map(|error| format!("{error:#}"));
        Self(Some(Arc::new(move || caught_sync(&text).unwrap_or_else(|panic| Some(panic_text(&panic))))))
    }

    pub(super) fn unfit(&self) -> Option<String> {
        self.0.as_ref().and_then(|check| check())
    }
}

impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Check" } else { "None" })
    }
}

/// One run under way, with the message if it fails.
type RunFuture<'a> = Pin<Box<dyn Future<Output = Result<(), String>> + Send + 'a>>;

/// How a run is begun.
pub(super) trait Runs: Send + Sync + 'static {
    fn begin(&self, tick: Tick) -> RunFuture<'_>;
}

fn judged(result: Result<impl WorkOutput, Panic>) -> Result<(), String> {
    // Formatting an error is user code too, and may panic.
    match result.and_then(|output| caught_sync(|| output.into_flow())) {
        Ok(flow) => flow.map(drop),
        Err(panic) => Err(panic_text(&panic)),
    }
}

pub(super) struct AsyncRuns<S, F> {
    pub(super) state: S,
    pub(super) work: F,
}

impl<S, F, Fut> Runs for AsyncRuns<S, F>
where
    S: Clone + Send + Sync + 'static,
    F: Fn(Tick, S) -> Fut + Send + Sync + 'static,
    Fut: Future + Send + 'static,
    Fut::Output: WorkOutput,
{
    fn begin(&self, tick: Tick) -> RunFuture<'_> {
        Box::pin(async move {
            // Cloning the state and calling the work are user code too, and may panic.
            match caught_sync(|| (self.work)(tick, self.state.clone())) {
                Ok(future) => judged(caught(future).await),
                Err(panic) => Err(panic_text(&panic)),
            }
        })
    }
}

pub(super) struct BlockingRuns<S, F> {
    pub(super) state: S,
    pub(super) work: F,
}

impl<S, F, O> Runs for BlockingRuns<S, F>
where
    S: Clone + Send + Sync + 'static,
    F: Fn(Tick, S) -> O + Send + Sync + 'static,
    O: WorkOutput,
{
    fn begin(&self, tick: Tick) -> RunFuture<'_> {
        // The schedule's own thread is the one that polls this.
        Box::pin(async move { judged(caught_sync(|| (self.work)(tick, self.state.clone()))) })
    }
}

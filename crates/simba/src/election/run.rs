//! One run of leader work under a term: on a task, on a thread, or as part of the caller.

use std::{fmt, future::Future, pin::Pin, sync::Arc};
use tokio::sync::oneshot;
use tracing::Instrument;

use super::{
    term::{Term, WorkGuard},
    work::{Flow, WorkOutput},
};
use crate::{
    runtime,
    user_code::{Panic, caught, caught_sync, within, within_sync},
};

/// How a run ended.
pub(super) enum Outcome<T, E> {
    Flow(Flow<T>),
    Failed(E),
    Panicked(Panic),
}

impl<T, E> From<Result<Result<Flow<T>, E>, Panic>> for Outcome<T, E> {
    fn from(result: Result<Result<Flow<T>, E>, Panic>) -> Self {
        match result {
            Ok(Ok(flow)) => Self::Flow(flow),
            Ok(Err(error)) => Self::Failed(error),
            Err(panic) => Self::Panicked(panic),
        }
    }
}

/// A kind of work: how a run of it is begun under a term. The guard goes where the work goes.
pub(super) trait Work {
    type Value;
    type Failure: fmt::Display;
    type Run: Future<Output = Outcome<Self::Value, Self::Failure>> + Unpin;

    /// Whether a panic unwinds to the caller of the election.
    const RETHROW: bool;

    fn begin(&mut self, term: Term, guard: WorkGuard) -> Self::Run;
}

type BoxedRun = Pin<Box<dyn Future<Output = Outcome<(), String>> + Send>>;

/// Around every run: user logs carry the lease and its token.
fn span(term: &Term) -> tracing::Span {
    tracing::info_span!("simba.term", lease = %term.name(), token = %term.token())
}

fn judged(result: Result<impl WorkOutput, Panic>) -> Outcome<(), String> {
    // Formatting an error is user code too, and may panic.
    result.and_then(|output| caught_sync(|| output.into_flow())).into()
}

/// Async work on a runtime.
pub(super) struct AsyncWork<S, F> {
    pub(super) client: u64,
    pub(super) state: S,
    pub(super) work: F,
}

impl<S, F, Fut> Work for AsyncWork<S, F>
where
    S: Clone + Send + 'static,
    F: Fn(Term, S) -> Fut + Send + 'static,
    Fut: Future + Send + 'static,
    Fut::Output: WorkOutput,
{
    type Value = ();
    type Failure = String;
    type Run = BoxedRun;
    const RETHROW: bool = false;

    fn begin(&mut self, term: Term, guard: WorkGuard) -> BoxedRun {
        let (client, span) = (self.client, span(&term));
        // Cloning the state and calling the work are user code too, and may panic.
        let call = || within_sync(client, || span.in_scope(|| (self.work)(term, self.state.clone())));
        match caught_sync(call) {
            Ok(future) => Box::pin(async move {
                let _guard = guard;
                judged(caught(within(client, future).instrument(span)).await)
            }),
            Err(panic) => Box::pin(async move { Outcome::Panicked(panic) }),
        }
    }
}

/// Blocking work, each run on a thread of its own.
pub(super) struct BlockingWork<S, F> {
    pub(super) client: u64,
    pub(super) state: S,
    pub(super) work: Arc<F>,
}

impl<S, F, R> Work for BlockingWork<S, F>
where
    S: Clone + Send + 'static,
    F: Fn(Term, S) -> R + Send + Sync + 'static,
    R: WorkOutput,
{
    type Value = ();
    type Failure = String;
    type Run = BoxedRun;
    const RETHROW: bool = false;

    fn begin(&mut self, term: Term, guard: WorkGuard) -> BoxedRun {
        let (client, work) = (self.client, Arc::clone(&self.work));
        let state = match caught_sync(|| self.state.clone()) {
            Ok(state) => state,
            Err(panic) => return Box::pin(async move { Outcome::Panicked(panic) }),
        };
        let (sender, outcome) = oneshot::channel();
        let started = runtime::spawn(&format!("simba:{}#{}", term.name(), term.token()), move || {
            let span = span(&term);
            let run = || within_sync(client, || span.in_scope(|| work(term, state)));
            // Nobody waits for it if the election was dropped meanwhile.
            drop(sender.send(judged(caught_sync(run))));
            drop(guard);
        });
        Box::pin(async move {
            match started {
                Ok(()) => outcome.await.unwrap_or_else(|_| Outcome::Failed("the thread has exited".into())),
                Err(error) => Outcome::Failed(format!("cannot start the work: {error}")),
            }
        })
    }
}

/// Work that runs as part of its caller, from a function that begins a run. Its type keeps whether the work is `Send`, and with
/// it whether the whole of `lead` is.
pub(super) struct CallersWork<B>(pub(super) B);

impl<T, E: fmt::Display, B, Fut> Work for CallersWork<B>
where
    B: FnMut(Term, WorkGuard) -> Fut,
    Fut: Future<Output = Outcome<T, E>>,
{
    type Value = T;
    type Failure = E;
    type Run = Pin<Box<Fut>>;
    const RETHROW: bool = true;

    fn begin(&mut self, term: Term, guard: WorkGuard) -> Self::Run {
        Box::pin((self.0)(term, guard))
    }
}

/// One run in the caller: the work is called here and now, and the future that it returns is not tied to the function.
pub(super) fn begin_in_caller<T, E, F, Fut>(
    client: u64,
    term: Term,
    guard: WorkGuard,
    work: &mut F,
) -> impl Future<Output = Outcome<T, E>> + use<T, E, F, Fut>
where
    F: FnMut(Term) -> Fut,
    Fut: Future<Output = Result<Flow<T>, E>>,
{
    let span = span(&term);
    let called = caught_sync(|| within_sync(client, || span.in_scope(|| work(term))));
    async move {
        let _guard = guard;
        match called {
            Ok(future) => caught(within(client, future).instrument(span)).await.into(),
            Err(panic) => Outcome::Panicked(panic),
        }
    }
}

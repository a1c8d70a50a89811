//! The contract for stores that are chosen at run time, generated from the list in `calls.rs`.

use alloc::{boxed::Box, sync::Arc};
use core::{fmt, time::Duration};

use crate::{Backend, BoxFuture, Examination, Failure, HintSink, Profile, Schema, Turnstile};

macro_rules! declare {
    ($self:ident, $limit:ident; $($name:ident($($arg:ident: $type:ty),*) -> $reply:ty;)*) => {$(
        fn $name<'a>(&'a $self, $($arg: $type,)* $limit: Duration) -> BoxFuture<'a, Result<$reply, Failure>>;
    )*};
}

macro_rules! boxed {
    ($self:ident, $limit:ident; $($name:ident($($arg:ident: $type:ty),*) -> $reply:ty;)*) => {$(
        fn $name<'a>(&'a $self, $($arg: $type,)* $limit: Duration) -> BoxFuture<'a, Result<$reply, Failure>> {
            Box::pin(Backend::$name($self, $($arg,)* $limit))
        }
    )*};
}

/// The object-safe form of [`Backend`], for stores that are chosen at run time. Every backend implements it.
///
/// ```no_run
/// use simba_backend::{Backend, DynBackend};
/// use std::sync::Arc;
///
/// fn erase(store: impl Backend) -> Arc<dyn DynBackend> {
///     Arc::new(store)
/// }
/// ```
#[expect(missing_docs, reason = "each method is the one of the same name of Backend, boxed")]
pub trait DynBackend: fmt::Debug + Send + Sync + 'static {
    crate::with_calls!([declare] 'a);

    fn profile(&self) -> Profile;
    fn turnstile(&self) -> Option<Arc<dyn Turnstile>>;
    fn schema(&self) -> Option<Schema>;
    fn examine(&self, limit: Duration) -> BoxFuture<'_, Examination>;
    fn watch(&self, sink: HintSink) -> BoxFuture<'_, Failure>;
}

impl<B: Backend> DynBackend for B {
    crate::with_calls!([boxed] 'a);
    crate::forward_properties!(self => self, Backend);

    fn examine(&self, limit: Duration) -> BoxFuture<'_, Examination> {
        Box::pin(Backend::examine(self, limit))
    }
    fn watch(&self, sink: HintSink) -> BoxFuture<'_, Failure> {
        Box::pin(Backend::watch(self, sink))
    }
}

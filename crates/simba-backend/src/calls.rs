//! The one list of the contract's calls, from which [`DynBackend`](crate::DynBackend) and all wrappers are
//! generated.
//!
//! A new call is a method of [`Backend`](crate::Backend) and a line here. A new option is a field of
//! [`Profile`](crate::Profile).

/// Passes the calls to a macro. Each has a last argument `limit`, and may fail.
#[doc(hidden)]
#[macro_export]
macro_rules! with_calls {
    ([$($then:tt)*] $a:lifetime) => {
        $($then)*! {
            self, limit;
            open(lease: ::core::time::Duration, owner: &$a $crate::Owner) -> $crate::Opened;
            keep_alive(session: $crate::SessionId, known: Option<$crate::Version>) -> $crate::KeepAlive;
            redial() -> ();
            connection_lost() -> ();
            connection_use(session: $crate::SessionId, awaited: &$a $crate::LeaseName) -> $crate::ConnectionUse;
            disconnect() -> ();
            acquire(
                session: $crate::SessionId,
                names: &$a [$crate::LeaseName],
                once: &$a [$crate::LeaseName],
                claims: &$a [$crate::LeaseName]
            ) -> $crate::AcquireReport;
            owners_of(names: &$a [$crate::LeaseName]) -> $crate::Owners;
            leave_queues(session: $crate::SessionId, names: &$a [$crate::LeaseName]) -> ();
            release(session: $crate::SessionId, grants: &$a [$crate::Grant]) -> $crate::ReleaseReport;
            close(session: $crate::SessionId) -> ();
            list_leases(query: &$a $crate::LeaseQuery) -> $crate::Listing;
            force_release(name: &$a $crate::LeaseName, token: $crate::FencingToken) -> $crate::Forced;
            blockers(lease: Option<&$a $crate::LeaseName>) -> $crate::Blockers;
            evict(session: $crate::SessionId) -> bool;
            raise_token(name: &$a $crate::LeaseName, above: $crate::FencingToken) -> $crate::FencingToken;
            forget_tokens(query: &$a $crate::ForgetQuery) -> $crate::Forgotten;
            claim(session: $crate::SessionId, claim: &$a $crate::ClaimRequest) -> Option<$crate::Claimed>;
            finish(grant: &$a $crate::Grant, planned: $crate::PlannedInstant) -> bool;
            claims_of(names: &$a [$crate::LeaseName]) -> $crate::Claims;
            read_records(query: &$a $crate::RecordQuery) -> $crate::RecordPage;
            records_of(kind: $crate::RecordKind, names: &$a [$crate::LeaseName]) -> $crate::RecordPage;
            write_record(write: &$a $crate::RecordWrite) -> Option<$crate::RecordVersion>;
            check_schema() -> $crate::SchemaState;
            schema_findings() -> $crate::SchemaFindings;
            missing_objects() -> $crate::MissingObjects;
            apply_schema() -> ();
            identify(new: Option<$crate::StoreId>) -> $crate::Identity;
            replace_identity(new: $crate::StoreId) -> ();
        }
    };
}

/// Implements the methods that need no call to the store, by those of another backend, which implements
/// `$contract`.
#[doc(hidden)]
#[macro_export]
macro_rules! forward_properties {
    ($self:ident => $inner:expr, $contract:ident) => {
        $crate::forward_properties! {
            $self => $inner, $contract;
            profile: $crate::Profile, turnstile: Option<$crate::SharedTurnstile>, schema: Option<$crate::Schema>
        }
    };
    ($self:ident => $inner:expr, $contract:ident; $($name:ident: $type:ty),*) => {$(
        fn $name(&$self) -> $type {
            $crate::$contract::$name($inner)
        }
    )*};
}

/// Implements all of [`Backend`](crate::Backend) except `examine` and `watch` for a wrapper around another
/// backend, so that it cannot omit a call that a later version adds.
///
/// The wrapper needs two methods. `inner` returns the backend. `around` makes a call: it gets the limit, and
/// a function of a backend and a limit, which it may call any number of times.
///
/// ```
/// use simba_backend::{Backend, Examination, Failure, HintSink};
/// use std::time::Duration;
///
/// #[derive(Debug)]
/// struct Logged<B>(B);
///
/// impl<B: Backend + Clone> Logged<B> {
///     fn inner(&self) -> B {
///         self.0.clone()
///     }
///
///     async fn around<T, F>(&self, limit: Duration, call: impl Fn(B, Duration) -> F) -> Result<T, Failure>
///     where
///         F: Future<Output = Result<T, Failure>>,
///     {
///         call(self.inner(), limit).await.inspect_err(|failure| eprintln!("{failure}"))
///     }
/// }
///
/// impl<B: Backend + Clone> Backend for Logged<B> {
///     simba_backend::forward_calls!();
///
///     async fn examine(&self, limit: Duration) -> Examination {
///         self.0.examine(limit).await
///     }
///
///     async fn watch(&self, sink: HintSink) -> Failure {
///         self.0.watch(sink).await
///     }
/// }
/// ```
#[macro_export]
macro_rules! forward_calls {
    () => {
        $crate::forward_properties!(self => &self.inner(), Backend);
        $crate::with_calls!([$crate::forward_calls] '_);
    };
    ($self:ident, $limit:ident; $($name:ident($($arg:ident: $type:ty),*) -> $reply:ty;)*) => {$(
        async fn $name(&$self, $($arg: $type,)* $limit: ::core::time::Duration) -> Result<$reply, $crate::Failure> {
            $self.around($limit, |inner, limit| async move { $crate::Backend::$name(&inner, $($arg,)* limit).await }).await
        }
    )*};
}

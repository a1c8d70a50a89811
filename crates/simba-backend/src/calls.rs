//! The one list of the contract's calls, from which [`DynBackend`](crate::DynBackend) and all wrappers are
//! generated.
//!
//! A new call is a method of [`Backend`](crate::Backend) and a line here. A new option is a field of
//! [`Profile`](crate::Profile).

/// Passes the calls to a macro. Each has a last argument `limit`, and may fail. `= ..` is its default in
/// `DynBackend`.
#[doc(hidden)]
#[macro_export]
macro_rules! with_calls {
    ([$($then:tt)*] $a:lifetime) => {
        $($then)*! {
            self, limit;
            open(lease: ::core::time::Duration, owner: &$a $crate::Owner) -> $crate::Opened;
            keep_alive(session: $crate::SessionId, known: Option<$crate::Version>) -> $crate::KeepAlive;
            redial() -> () = Ok(());
            acquire(session: $crate::SessionId, names: &$a [$crate::LeaseName]) -> $crate::Acquired;
            acquire_or_queue(session: $crate::SessionId, names: &$a [$crate::LeaseName], once: &$a [$crate::LeaseName])
                -> $crate::Acquired = self.acquire(session, names, limit).await;
            acquire_and_read(
                session: $crate::SessionId,
                names: &$a [$crate::LeaseName],
                once: &$a [$crate::LeaseName],
                claims: &$a [$crate::LeaseName]
            ) -> $crate::AcquireReport = self.acquire_or_queue(session, names, once, limit).await.map(Into::into);
            leave_queues(session: $crate::SessionId, names: &$a [$crate::LeaseName]) -> () = Ok(());
            release(session: $crate::SessionId, grants: &$a [$crate::Grant]) -> $crate::Released;
            release_and_report(session: $crate::SessionId, grants: &$a [$crate::Grant]) -> $crate::ReleaseReport
                = self.release(session, grants, limit).await.map(Into::into);
            close(session: $crate::SessionId) -> ();
            inspect(query: &$a $crate::InspectQuery) -> $crate::Inspection;
            list_leases(query: &$a $crate::LeaseQuery) -> $crate::Listing = self.inspect(&query.names, limit).await.map(Into::into);
            force_release(name: &$a $crate::LeaseName, token: $crate::FencingToken) -> $crate::Forced;
            blockers(lease: Option<&$a $crate::LeaseName>) -> $crate::Blockers = Ok($crate::Blockers::new());
            evict(session: $crate::SessionId) -> bool;
            raise_token(name: &$a $crate::LeaseName, above: $crate::FencingToken) -> $crate::FencingToken
                = Err($crate::backend::cannot_raise());
            forget_tokens(query: &$a $crate::ForgetQuery) -> $crate::Forgotten = Err($crate::backend::cannot_forget());
            claim(session: $crate::SessionId, grant: &$a $crate::Grant, planned: $crate::PlannedInstant, repeat: $crate::Repeat)
                -> $crate::Claimed;
            finish(grant: &$a $crate::Grant, planned: $crate::PlannedInstant) -> bool;
            last_claim(name: &$a $crate::LeaseName) -> Option<$crate::Claim>;
            read_records(query: &$a $crate::RecordQuery) -> $crate::IfRecords<$crate::RecordPage> = Ok($crate::record::unsupported());
            claims_of(names: &$a [$crate::LeaseName]) -> $crate::Claims
                = $crate::batch::claims_one_by_one(names, |name| self.last_claim(name, limit)).await;
            records_of(kind: $crate::RecordKind, names: &$a [$crate::LeaseName]) -> $crate::IfRecords<$crate::RecordPage>
                = $crate::batch::records_one_by_one(kind, names, |query| async move { self.read_records(&query, limit).await }).await;
            write_record(write: &$a $crate::RecordWrite) -> $crate::IfRecords<Option<$crate::RecordVersion>>
                = Ok($crate::record::unsupported());
            claim_unless(session: $crate::SessionId, claim: &$a $crate::GuardedClaim) -> $crate::IfRecords<Option<$crate::Claimed>>
                = Ok($crate::record::unsupported());
            check_schema() -> $crate::SchemaState;
            check_additions() -> $crate::MissingAdditions = Ok($crate::MissingAdditions::new());
            missing_objects() -> $crate::MissingObjects = Ok($crate::MissingObjects::new());
            apply_schema() -> ();
            identify(new: Option<$crate::StoreId>) -> $crate::Identity = Ok($crate::Identity::default());
            replace_identity(new: $crate::StoreId) -> () = Err($crate::backend::cannot_replace_identity());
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
            capabilities: $crate::Capabilities, profile: $crate::Profile, overlaps_from: Option<usize>, keeps_queues: bool,
            raises_tokens: bool, turnstile: Option<$crate::SharedTurnstile>, schema: Option<$crate::Schema>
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
    ($self:ident, $limit:ident; $($name:ident($($arg:ident: $type:ty),*) -> $reply:ty $(= $default:expr)?;)*) => {$(
        async fn $name(&$self, $($arg: $type,)* $limit: ::core::time::Duration) -> Result<$reply, $crate::Failure> {
            $self.around($limit, |inner, limit| async move { $crate::Backend::$name(&inner, $($arg,)* limit).await }).await
        }
    )*};
}

//! Optional tables and functions of PostgreSQL and MySQL, each with a version of its own in `simba_meta`.
//!
//! Older processes refuse any other number of the base schema, and some roles may not change tables. So a
//! feature looks for its addition at its first call, installs it if it may, and otherwise says who can. All
//! other features work without it.

use std::{
    future::Future,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind, Finding, Level, MissingAdditions};
use simba_connect::{Deadline, Pool};

use crate::{
    blockers::Dialect,
    inventory::{Inventory, Object},
};

/// An addition to the schema.
pub(crate) struct Addition {
    /// The feature that needs it, in the plural.
    pub(crate) feature: &'static str,
    /// Its row of `simba_meta`.
    pub(crate) key: &'static str,
    /// Selects a row of text if the addition has this version or a later one, and the user may use it.
    pub(crate) find: &'static str,
    /// Statements that change nothing. One of them selects a row, or is denied, if the user lacks a privilege
    /// that `find` does not check.
    pub(crate) probes: &'static [&'static str],
    /// Installs or upgrades it. It can be repeated, and records the version last.
    pub(crate) sql: &'static str,
}

impl Addition {
    /// The objects that it has lost since it was installed.
    pub(crate) fn lost(&self, inventory: &Inventory) -> Vec<Object> {
        if inventory.meta.contains_key(self.key) { inventory.lacks(self.sql) } else { Vec::new() }
    }
}

/// A server that can install additions.
pub(crate) trait Installer: Dialect {
    /// Installs an addition, unless another client has done so meanwhile.
    fn install(
        pool: &Pool<Self>,
        addition: &Addition,
        limit: Duration,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Whether this user can use an addition that the server's catalog does not show it.
    fn is_hidden(
        _: &Pool<Self>,
        _: &Addition,
        _: Deadline,
    ) -> impl Future<Output = Result<bool, Failure>> + Send {
        std::future::ready(Ok(false))
    }

    /// Whether this user could install additions.
    fn may_install(pool: &Pool<Self>, deadline: Deadline) -> impl Future<Output = bool> + Send;

    /// Why only `simba schema apply` may install this addition and what to do, if that is so.
    fn awaits_operator(
        _pool: &Pool<Self>,
        _addition: &Addition,
        _deadline: Deadline,
    ) -> impl Future<Output = Option<String>> + Send {
        std::future::ready(None)
    }

    /// Called now and then while this client takes keyed locks. Returns a finding if their tokens went back.
    fn track_keyed_tokens(
        _pool: &Pool<Self>,
        _deadline: Deadline,
    ) -> impl Future<Output = Option<Finding>> + Send {
        std::future::ready(None)
    }
}

/// An addition, and whether a backend has found it.
pub(crate) struct LazyAddition {
    addition: &'static Addition,
    is_found: AtomicBool,
}

impl LazyAddition {
    pub(crate) const fn new(addition: &'static Addition) -> Self {
        Self { addition, is_found: AtomicBool::new(false) }
    }

    fn is_found(&self) -> bool {
        self.is_found.load(Ordering::Relaxed)
    }

    /// Returns whether the addition can be used, after installing it if `create` allows that. Once it is
    /// found, this makes no call.
    pub(crate) async fn require<D: Installer>(
        &self,
        pool: &Pool<D>,
        create: bool,
        limit: Duration,
    ) -> Result<bool, Failure> {
        if !self.is_found() {
            // In a box, because every call would carry its size.
            let found = Box::pin(find_or_install(pool, self.addition, create, limit)).await?;
            self.is_found.store(found, Ordering::Relaxed);
        }
        Ok(self.is_found())
    }

    /// Passes on the failure of a call. If the addition may be gone, the next call looks for it again.
    pub(crate) fn failed(&self, failure: Failure) -> Failure {
        if matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable) {
            self.is_found.store(false, Ordering::Relaxed);
        }
        failure
    }

    /// Reads records. There are none before the first write has added their table.
    pub(crate) async fn read_records<D: Installer, T: Default, F: Future<Output = Result<T, Failure>>>(
        &self,
        pool: &Pool<D>,
        limit: Duration,
        read: impl FnOnce(Duration) -> F,
    ) -> Result<T, Failure> {
        let deadline = Deadline::after(limit);
        if !self.require(pool, false, limit).await? {
            return Ok(T::default());
        }
        read(deadline.left()).await.map_err(|failure| self.failed(failure))
    }

    /// Writes a record, if this addition is there or may be created.
    pub(crate) async fn with_records<D: Installer, T, F: Future<Output = Result<T, Failure>>>(
        &self,
        pool: &Pool<D>,
        create: bool,
        limit: Duration,
        call: impl FnOnce(Duration) -> F,
    ) -> Result<T, Failure> {
        let deadline = Deadline::after(limit);
        if !self.require(pool, create, limit).await? {
            // Readers poll, and must not double their calls.
            let why =
                if create { Box::pin(D::awaits_operator(pool, self.addition, deadline)).await } else { None };
            let advice = match why {
                Some(why) => format!(
                    "{}: {} are not installed: {why}",
                    pool.connector().shown(),
                    self.addition.feature
                ),
                None => self.advice(pool),
            };
            return Err(Failure::new(FailureKind::Unsuitable, Effect::None, advice));
        }
        call(deadline.left()).await.map_err(|failure| self.failed(failure))
    }

    /// The advice for a user who cannot use the addition.
    pub(crate) fn advice<D: Installer>(&self, pool: &Pool<D>) -> String {
        advice(pool, self.addition)
    }
}

fn advice<D: Installer>(pool: &Pool<D>, addition: &Addition) -> String {
    format!(
        "{}: {} need an addition to Simba's schema, and this user may not create or use it; run `simba schema apply` as the owner of \
         the tables, and grant this user the privileges that `simba schema grants` lists",
        pool.connector().shown(),
        addition.feature
    )
}

async fn find<D: Installer>(
    pool: &Pool<D>,
    addition: &Addition,
    deadline: Deadline,
) -> Result<bool, Failure> {
    let is_listed = !D::query(pool, addition.find.to_owned(), deadline.left()).await?.is_empty();
    Ok(is_listed || D::is_hidden(pool, addition, deadline).await?)
}

/// Returns whether the addition can be used afterwards.
async fn install<D: Installer>(
    pool: &Pool<D>,
    addition: &Addition,
    deadline: Deadline,
) -> Result<bool, Failure> {
    match D::install(pool, addition, deadline.left()).await {
        Err(failure) if failure.kind != FailureKind::Denied => Err(failure),
        Ok(()) | Err(_) => find(pool, addition, deadline).await,
    }
}

/// What a node does at the first use of an addition.
pub(crate) async fn find_or_install<D: Installer>(
    pool: &Pool<D>,
    addition: &Addition,
    create: bool,
    limit: Duration,
) -> Result<bool, Failure> {
    let deadline = Deadline::after(limit);
    let found = find(pool, addition, deadline).await?;
    if found || !create || D::awaits_operator(pool, addition, deadline).await.is_some() {
        return Ok(found);
    }

    install(pool, addition, deadline).await
}

/// Installs the additions that are missing. A user who may not do that can still use the base schema, and so
/// only gets a warning.
pub(crate) async fn apply<D: Installer>(
    pool: &Pool<D>,
    additions: &[&Addition],
    deadline: Deadline,
) -> Result<(), Failure> {
    for addition in additions {
        let is_found = find(pool, addition, deadline).await? || install(pool, addition, deadline).await?;
        if !is_found || lacks_privileges(pool, addition, deadline).await? {
            tracing::warn!("{}", advice(pool, addition));
        }
    }
    Ok(())
}

/// Finds the additions that this user cannot use, or not yet.
pub(crate) async fn check<D: Installer>(
    pool: &Pool<D>,
    additions: &[&Addition],
    deadline: Deadline,
) -> Result<MissingAdditions, Failure> {
    let mut findings = Vec::new();
    for addition in additions {
        let feature = addition.feature;
        let is_found = find(pool, addition, deadline).await?;
        if !is_found && D::may_install(pool, deadline).await {
            let advice = match D::awaits_operator(pool, addition, deadline).await {
                Some(why) => why,
                None => "run `simba schema apply`, or their first use by this user installs them".to_owned(),
            };
            findings.push(Finding::new(Level::Note, format!("{feature} are not installed yet"), advice));
        } else if !is_found || lacks_privileges(pool, addition, deadline).await? {
            let text = format!(
                "{feature} are unavailable: they are not installed, or this user lacks privileges on them"
            );
            let advice = "run `simba schema apply` as the owner of the tables, then the statements of `simba schema grants`";
            findings.push(Finding::new(Level::Warn, text, advice));
        }
    }

    Ok(findings)
}

/// As [`check`], for the doctor.
pub(crate) async fn examine<D: Installer>(
    pool: &Pool<D>,
    additions: &[&Addition],
    deadline: Deadline,
) -> Vec<Finding> {
    check(pool, additions, deadline).await.unwrap_or_else(|failure| {
        vec![Finding::new(Level::Warn, format!("cannot check the additions to the schema: {failure}"), "")]
    })
}

async fn lacks_privileges<D: Installer>(
    pool: &Pool<D>,
    addition: &Addition,
    deadline: Deadline,
) -> Result<bool, Failure> {
    for probe in addition.probes {
        match D::query(pool, (*probe).to_owned(), deadline.left()).await {
            Ok(rows) if !rows.is_empty() => return Ok(true),
            Err(failure) if failure.kind == FailureKind::Denied => return Ok(true),
            // A probe may be invalid on purpose, so that it does not run.
            Err(failure) if failure.kind != FailureKind::Unsuitable => return Err(failure),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(false)
}

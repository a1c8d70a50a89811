//! The base class of `simba_lease.Term`.

use std::{future::poll_fn, iter::once, sync::Arc, task::Poll, time::Duration};

use pyo3::prelude::*;
use simba::{FencingToken, LeaseName, RevokeReason};

use crate::{
    errors::{invalid, of_term, raise},
    local::Local,
    operation::Operation,
    seconds::Seconds,
};

/// The reason of a term in a forked child.
const FORKED: &str = "forked";

#[pyclass(frozen, subclass, module = "simba_lease._native")]
pub(crate) struct Term {
    term: Local<simba::Term>,
    /// The terms of all leases that one lock took, if it took several. This term lasts only while all of them
    /// do.
    joint: Option<Local<Arc<[simba::Term]>>>,
    pub(crate) name: LeaseName,
    pub(crate) token: FencingToken,
}

impl From<&simba::Term> for Term {
    fn from(term: &simba::Term) -> Self {
        Self { name: term.name().clone(), token: term.token(), term: Local::new(term.clone()), joint: None }
    }
}

impl Term {
    pub(crate) fn joint(term: &simba::Term, all: Option<&Arc<[simba::Term]>>) -> Self {
        Self { joint: all.cloned().map(Local::new), ..term.into() }
    }

    pub(crate) fn joined(&self) -> Option<&Arc<[simba::Term]>> {
        self.joint.as_ref().and_then(Local::here)
    }

    /// The term that decides about validity: a joint one that has ended, or else its own.
    #[inline]
    fn weakest_here(&self) -> Option<&simba::Term> {
        self.joined().and_then(|all| all.iter().find(|term| !term.is_valid())).or_else(|| self.term.here())
    }

    pub(crate) fn weakest(&self) -> PyResult<&simba::Term> {
        self.weakest_here().map_or_else(|| self.get(), Ok)
    }

    /// Resolves to the first of its terms that ends.
    fn first_revoked(&self) -> PyResult<impl Future<Output = simba::Term> + Send + use<>> {
        let all = once(self.get()?).chain(self.joined().into_iter().flat_map(|all| all.iter()));
        let mut ends: Vec<_> = all.map(|term| (term.clone(), Box::pin(term.revoked()))).collect();
        Ok(poll_fn(move |cx| {
            let ended =
                ends.iter_mut().find_map(|(term, end)| end.as_mut().poll(cx).is_ready().then_some(term));
            ended.map_or(Poll::Pending, |term| Poll::Ready(term.clone()))
        }))
    }

    /// Raises `Lost` in a forked child.
    pub(crate) fn get(&self) -> PyResult<&simba::Term> {
        self.term.here().ok_or_else(|| {
            let Self { name, token, .. } = self;
            let message = format!(
                "the term of \"{name}\" with token {token} belongs to the parent of this forked process; acquire the lease in \
                 this process"
            );
            raise("Lost", (message, name.to_string(), token.get(), FORKED))
        })
    }
}

#[pymethods]
impl Term {
    #[new]
    pub(crate) fn new(term: &Self) -> PyResult<Self> {
        Ok(Self::joint(term.get()?, term.joined()))
    }

    /// The name of the lease.
    #[getter]
    fn name(&self) -> &str {
        self.name.as_str()
    }

    /// The fencing token. Pass it with every write to the protected resource.
    #[getter]
    fn token(&self) -> u64 {
        self.token.get()
    }

    /// Whether the term has not ended and its deadline lies ahead. It is right on the first read after a
    /// pause.
    #[getter]
    fn is_valid(&self) -> bool {
        self.weakest_here().is_some_and(simba::Term::is_valid)
    }

    /// The seconds until the deadline, or 0 if the term has ended. Each keep-alive extends it.
    #[getter]
    fn remaining(&self) -> f64 {
        self.weakest_here().map_or(0.0, |term| term.remaining().as_secs_f64())
    }

    /// Why the term ended, once the client has recorded it.
    #[getter]
    fn end_reason(&self) -> Option<&'static str> {
        self.weakest_here().map_or(Some(FORKED), |term| term.end_reason().map(RevokeReason::as_str))
    }

    /// Raises `Lost` unless the term is valid for more than `duration`. Call it before each step.
    #[pyo3(signature = (duration = Seconds(Duration::ZERO)))]
    fn ensure_valid(&self, duration: Seconds) -> PyResult<()> {
        self.weakest()?.ensure_valid(duration.0).map_err(of_term)
    }

    /// Reports that the work is making progress, for `progress_timeout`.
    fn progress(&self) {
        if let Some(term) = self.term.here() {
            term.progress();
        }
    }

    fn _sleep(&self, duration: Seconds) -> PyResult<Operation> {
        let (term, revoked) = (self.get()?.clone(), self.first_revoked()?);
        Ok(Operation::new(async move {
            tokio::select! {
                biased;
                ended = revoked => ended.ensure_valid(Duration::ZERO).map_err(of_term),
                slept = term.sleep(duration.0) => slept.map_err(of_term),
            }
        }))
    }

    fn _revoked(&self) -> PyResult<Operation> {
        Ok(Operation::until(self.first_revoked()?))
    }
}

#[pyfunction]
pub(crate) fn partition_of(key: &[u8], partitions: u32) -> PyResult<u32> {
    if partitions == 0 {
        return Err(invalid("a group has at least one partition"));
    }
    Ok(simba::group::partition_of(key, partitions))
}

//! Elections, schedules and groups. The library runs them as for Rust work, and that work is to wait until
//! Python has made a [`Call`].

use std::{
    future::{pending, poll_fn},
    sync::{Arc, Mutex},
};

use pyo3::prelude::*;
use simba::{
    Completion, Election, Interrupt, LeaseName, RevokeReason,
    group::GroupTask,
    schedule::{Missed, Tick, When},
};
use tokio::sync::{mpsc, oneshot};

use crate::{
    client::Client,
    errors::{invalid, of_client},
    local::Local,
    operation::{Operation, lock},
    seconds::Seconds,
    term::Term,
};

/// Python cannot be interrupted from here. So the library keeps the lease until the function has returned or
/// the deadline has passed.
const INTERRUPT: Interrupt = Interrupt::Cooperative;

/// One call of the user's function.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Call {
    term: Term,
    tick: Local<Option<Tick>>,
    /// The partition's index, and the number of partitions.
    #[pyo3(get)]
    partition: Option<(u32, u32)>,
    result: Local<Mutex<Option<oneshot::Sender<Option<String>>>>>,
}

#[pymethods]
impl Call {
    #[getter]
    fn term(&self) -> PyResult<Term> {
        Ok(self.term.get()?.into())
    }

    /// The scheduled time in Unix milliseconds, the number of missed times, whether the run is manual, and
    /// the retry.
    #[getter]
    fn tick(&self) -> PyResult<Option<(u64, u32, bool, u32)>> {
        Ok(self
            .tick
            .get()?
            .as_ref()
            .map(|tick| (tick.planned_millis(), tick.missed(), tick.is_by_hand(), tick.retry())))
    }

    /// Whether this node gave the term up, and not for lack of progress. The lease then stays held for the
    /// work.
    #[getter]
    fn is_handed_over(&self) -> PyResult<bool> {
        let term = self.term.get()?;
        Ok(matches!(term.end_reason(), Some(RevokeReason::Stopped | RevokeReason::SteppedDown))
            && !term.is_stalled())
    }

    fn set_timed_out(&self) {
        if let Some(Some(tick)) = self.tick.here() {
            tick.set_timed_out();
        }
    }

    /// Only the first result counts.
    fn finish(&self, error: Option<String>) {
        if let Some(result) = self.result.here().and_then(|result| lock(result).take()) {
            // Nobody waits if the client is gone.
            drop(result.send(error));
        }
    }
}

type Calls = mpsc::UnboundedSender<Call>;

async fn call(
    calls: Calls,
    term: simba::Term,
    tick: Option<Tick>,
    partition: Option<(u32, u32)>,
) -> Result<(), String> {
    let (sender, result) = oneshot::channel();
    let sender = Local::new(Mutex::new(Some(sender)));
    // A refused call drops its sender.
    drop(calls.send(Call { term: (&term).into(), tick: Local::new(tick), partition, result: sender }));
    result
        .await
        .map_err(|_| "the Python function was not called, because its event loop stopped")?
        .map_or(Ok(()), Err)
}

enum Handle {
    Election(Election),
    Group(GroupTask),
}

/// A started election, schedule or group.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Worker(Local<(Handle, Arc<Mutex<mpsc::UnboundedReceiver<Call>>>)>);

impl Worker {
    fn start(start: impl FnOnce(Calls) -> Result<Handle, simba::Error>) -> PyResult<Self> {
        let (calls, received) = mpsc::unbounded_channel();
        Ok(Self(Local::new((start(calls).map_err(of_client)?, Arc::new(Mutex::new(received))))))
    }

    pub(crate) fn begin_stop(&self) -> PyResult<Completion> {
        Ok(match &self.0.get()?.0 {
            Handle::Election(election) => election.stop(),
            Handle::Group(group) => group.stop(),
        })
    }
}

#[pymethods]
impl Worker {
    #[staticmethod]
    fn election(client: &Client, name: &str, progress_timeout: Option<Seconds>) -> PyResult<Self> {
        let mut election = client.get()?.election(name).map_err(of_client)?.interrupt(INTERRUPT);
        if let Some(timeout) = progress_timeout {
            election = election.progress_timeout(timeout.0);
        }
        let work = |term, calls| call(calls, term, None, None);
        Self::start(|calls| election.run_while_leader(calls, work).map(Handle::Election))
    }

    #[staticmethod]
    fn group(
        client: &Client,
        name: &str,
        partitions: u32,
        grace: Seconds,
        progress_timeout: Option<Seconds>,
    ) -> PyResult<Self> {
        let mut group =
            client.get()?.group(name, partitions).map_err(of_client)?.interrupt(INTERRUPT).grace(grace.0);
        if let Some(timeout) = progress_timeout {
            group = group.progress_timeout(timeout.0);
        }
        let work = |partition: simba::group::Partition, calls| {
            call(calls, partition.term().clone(), None, Some((partition.index(), partition.of())))
        };
        Self::start(|calls| group.run(calls, work).map(Handle::Group))
    }

    /// The operation returns the next call, or `None` once the worker has stopped.
    fn next(&self) -> PyResult<Operation> {
        let (handle, calls) = self.0.get()?;
        let calls = Arc::clone(calls);
        let ended = match handle {
            Handle::Election(election) => Some(election.ended()),
            Handle::Group(_) => None,
        };
        Ok(Operation::new(async move {
            tokio::select! {
                biased;
                call = poll_fn(|cx| lock(&calls).poll_recv(cx)) => Ok(call),
                () = async { if let Some(ended) = ended { ended.await } else { pending().await } } => Ok(None),
            }
        }))
    }

    /// The stop starts with the call.
    fn stop(&self) -> PyResult<Operation> {
        Ok(Operation::until(self.begin_stop()?))
    }

    fn step_down(&self, cooldown: Seconds) -> PyResult<Operation> {
        match &self.0.get()?.0 {
            Handle::Election(election) => Ok(Operation::until(election.step_down(cooldown.0))),
            Handle::Group(_) => Err(invalid("a group member cannot step down; stop it instead")),
        }
    }

    /// Stops, and fails the calls that nobody will take.
    fn abandon(&self) {
        let Some((_, calls)) = self.0.here() else { return };
        drop(self.stop());
        let mut calls = lock(calls);
        calls.close();
        while calls.try_recv().is_ok() {}
    }
}

/// The checked options of a schedule. They belong to no client, so they survive a fork.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Schedule {
    name: LeaseName,
    when: When,
    missed: Missed,
    at_least_once: bool,
    max_restarts: Option<u32>,
    jitter: Seconds,
    progress_timeout: Option<Seconds>,
    timeout: Option<Seconds>,
    retries: u32,
    retry_delay: Seconds,
}

#[pymethods]
impl Schedule {
    #[new]
    #[expect(clippy::too_many_arguments, reason = "they are the keyword arguments of `Client.schedule`")]
    fn new(
        name: &str,
        cron: Option<&str>,
        tz: Option<&str>,
        every: Option<Seconds>,
        after: Option<Seconds>,
        missed: &str,
        at_least_once: bool,
        max_restarts: Option<u32>,
        jitter: Seconds,
        progress_timeout: Option<Seconds>,
        timeout: Option<Seconds>,
        retries: u32,
        retry_delay: Seconds,
    ) -> PyResult<Self> {
        let when = match (cron, every, after) {
            (Some(cron), None, None) => When::cron(cron, tz.unwrap_or("UTC")),
            (None, ..) if tz.is_some() => return Err(invalid("tz= applies only to cron=; leave it out")),
            (None, Some(period), None) => When::every(period.0),
            (None, None, Some(delay)) => When::after(delay.0),
            _ => return Err(invalid("a schedule needs exactly one of cron=, every= and after=")),
        };
        let (name, when) = (LeaseName::new(name).map_err(invalid)?, when.map_err(invalid)?);
        let missed = simba_schedule::text::missed(missed).map_err(invalid)?;
        if timeout.is_some_and(|timeout| timeout.0.is_zero()) {
            return Err(invalid("timeout=0 leaves a run no time; give a longer one, or None for no limit"));
        }
        Ok(Self {
            name,
            when,
            missed,
            at_least_once,
            max_restarts,
            jitter,
            progress_timeout,
            timeout,
            retries,
            retry_delay,
        })
    }

    /// The time limit of a run in seconds.
    #[getter]
    fn timeout(&self) -> Option<f64> {
        self.timeout.map(|timeout| timeout.0.as_secs_f64())
    }

    fn start(&self, client: &Client) -> PyResult<Worker> {
        let schedule = client.get()?.schedule(self.name.as_str(), self.when.clone()).map_err(of_client)?;
        let mut schedule = schedule.interrupt(INTERRUPT).missed(self.missed).jitter(self.jitter.0);
        schedule = schedule.retries(self.retries).retry_delay(self.retry_delay.0);
        if self.at_least_once {
            schedule = schedule.at_least_once();
        }
        if let Some(restarts) = self.max_restarts {
            schedule = schedule.max_restarts(restarts);
        }
        if let Some(timeout) = self.progress_timeout {
            schedule = schedule.progress_timeout(timeout.0);
        }
        if let Some(timeout) = self.timeout {
            schedule = schedule.record_timeout(timeout.0);
        }
        let work = |tick: Tick, calls| call(calls, tick.term().clone(), Some(tick), None);
        Worker::start(|calls| schedule.run(calls, work).map(Handle::Election))
    }
}

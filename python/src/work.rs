//! Elections, schedules and groups. The library runs them as for Rust work, and that work is to wait until
//! Python has made a [`Call`].

use std::{
    future::{pending, poll_fn},
    sync::{Arc, Mutex},
};

use pyo3::{prelude::*, types::PyDict};
use simba::{
    Completion, Election, Interrupt, LeaseName, RevokeReason,
    group::GroupTask,
    schedule::{ScheduleOptions, StopReason, Tick, When},
};
use simba_schedule::{Field, text};
use tokio::sync::{mpsc, oneshot};

use crate::{
    client::Client,
    errors::{invalid, of_client, of_term},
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

    /// The seconds until the time limit of a scheduled run, if it has one.
    #[getter]
    fn time_left(&self) -> PyResult<Option<f64>> {
        Ok(self.tick.get()?.as_ref().and_then(Tick::time_left).map(|left| left.as_secs_f64()))
    }

    /// Why a scheduled run must stop, although its term may be valid.
    #[getter]
    fn stop_reason(&self) -> PyResult<Option<&'static str>> {
        Ok(self.tick.get()?.as_ref().and_then(Tick::stop_reason).map(StopReason::as_str))
    }

    /// The operation returns that reason once there is one.
    fn stopped(&self) -> PyResult<Operation> {
        let tick = self.tick.get()?.clone();
        Ok(Operation::new(async move { Ok(stopped(tick).await.as_str()) }))
    }

    /// Like the term's sleep, but it returns early if a scheduled run must stop.
    fn sleep(&self, duration: Seconds) -> PyResult<Operation> {
        let term = self.term.get()?.clone();
        let tick = self.tick.get()?.clone();

        Ok(Operation::new(async move {
            tokio::select! {
                biased;
                slept = term.sleep(duration.0) => slept.map_err(of_term),
                _ = stopped(tick) => Ok(()),
            }
        }))
    }

    /// The term of the lock that a scheduled run holds.
    #[getter]
    fn lock(&self) -> PyResult<Option<Term>> {
        Ok(self.tick.get()?.as_ref().and_then(Tick::lock).map(Term::from))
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

async fn stopped(tick: Option<Tick>) -> StopReason {
    match tick {
        Some(tick) => tick.stopped().await,
        None => pending().await,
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
    fn election(
        client: &Client,
        name: &str,
        progress_timeout: Option<Seconds>,
        priority: Option<i64>,
        preempt_delay: Seconds,
    ) -> PyResult<Self> {
        let mut election = client.get()?.election(name).map_err(of_client)?.interrupt(INTERRUPT);
        if let Some(timeout) = progress_timeout {
            election = election.progress_timeout(timeout.0);
        }
        if let Some(priority) = priority {
            let refuse = |_| invalid(format!("priority={priority} is out of range; use 0 to {}", u32::MAX));
            election = election.priority(priority.try_into().map_err(refuse)?).preempt_delay(preempt_delay.0);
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
    options: ScheduleOptions,
}

#[pymethods]
impl Schedule {
    #[new]
    #[pyo3(signature = (name, cron, tz, every, after, **keywords))]
    fn new(
        name: &str,
        cron: Option<&str>,
        tz: Option<&str>,
        every: Option<Seconds>,
        after: Option<Seconds>,
        keywords: Option<&Bound<'_, PyDict>>,
    ) -> PyResult<Self> {
        let when = match (cron, every, after) {
            (Some(cron), None, None) => When::cron(cron, tz.unwrap_or("UTC")),
            (None, ..) if tz.is_some() => return Err(invalid("tz= applies only to cron=; leave it out")),
            (None, Some(period), None) => When::every(period.0),
            (None, None, Some(delay)) => When::after(delay.0),
            _ => return Err(invalid("a schedule needs exactly one of cron=, every= and after=")),
        };
        let name = LeaseName::new(name).map_err(invalid)?;
        let when = when.map_err(invalid)?;

        let mut options = ScheduleOptions::default();
        for (key, value) in keywords.into_iter().flatten() {
            set_option(&mut options, &key.to_string(), &value)?;
        }
        options.check().map_err(invalid)?;
        options.check_lock([name.as_str()]).map_err(invalid)?;

        Ok(Self { name, when, options })
    }

    /// The time limit of a run in seconds.
    #[getter]
    fn timeout(&self) -> Option<f64> {
        self.options.timeout.map(|timeout| timeout.as_secs_f64())
    }

    fn start(&self, client: &Client) -> PyResult<Worker> {
        let schedule = client.get()?.schedule(self.name.as_str(), self.when.clone()).map_err(of_client)?;
        let schedule = schedule.interrupt(INTERRUPT).options(self.options.clone());

        let work = |tick: Tick, calls| call(calls, tick.term().clone(), Some(tick), None);
        Worker::start(|calls| schedule.run(calls, work).map(Handle::Election))
    }
}

fn set_option(options: &mut ScheduleOptions, key: &str, value: &Bound<'_, PyAny>) -> PyResult<()> {
    let field =
        options.field(key).ok_or_else(|| invalid(format!("{key}= is not an option of a schedule")))?;
    if value.is_none() {
        return Ok(());
    }

    assign(field, value).map_err(|error| {
        let py = value.py();
        PyErr::from_type(error.get_type(py), format!("{key}: {}", error.value(py)))
    })
}

fn assign(field: Field<'_>, value: &Bound<'_, PyAny>) -> PyResult<()> {
    match field {
        Field::Missed(field) => *field = text::missed(value.extract()?).map_err(invalid)?,
        Field::Flag(field) => *field = value.extract()?,
        Field::Count(field) => *field = value.extract()?,
        Field::Duration(field) => *field = Some(value.extract::<Seconds>()?.0),
        Field::Name(field) => *field = Some(LeaseName::new(value.extract()?).map_err(invalid)?),
    }
    Ok(())
}

//! Sets of schedules. The library follows the table, and one [`Worker`] gets the calls of all keys.

use std::fmt;

use pyo3::prelude::*;
use simba::LeaseName;

use crate::{
    callbacks::{Requests, Row},
    client::Client,
    errors::{invalid, of_client},
    seconds::Seconds,
    work::{Handle, INTERRUPT, Member, Worker, scheduled_call},
};

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.key)
    }
}

/// The checked settings of a set. They belong to no client, so they survive a fork.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct ScheduleSet {
    name: LeaseName,
    refresh: Seconds,
    load_timeout: Seconds,
}

#[pymethods]
impl ScheduleSet {
    #[new]
    fn new(name: &str, refresh: Seconds, load_timeout: Seconds) -> PyResult<Self> {
        if refresh.0.is_zero() || load_timeout.0.is_zero() {
            return Err(invalid(
                "refresh= and load_timeout= must be above 0; give longer ones, or omit them",
            ));
        }
        Ok(Self { name: LeaseName::new(name).map_err(invalid)?, refresh, load_timeout })
    }

    /// Also returns the requests for its loader.
    fn start(&self, client: &Client) -> PyResult<(Worker, Requests)> {
        let simba = client.get()?;
        let (asker, requests) = Requests::new(simba);

        let load = move || {
            let rows = asker.clone().ask(None);
            async { rows.await.map(|rows| rows.into_iter().map(|Row(member, entry)| (member, entry))) }
        };
        let set = simba
            .schedule_each(self.name.as_str(), load)
            .map_err(of_client)?
            .refresh(self.refresh.0)
            .load_timeout(self.load_timeout.0)
            .configure(|job| Ok(job.interrupt(INTERRUPT).reports_begin()));

        let worker = Worker::start(|calls| {
            set.run(calls, |tick, member, calls| scheduled_call(tick, calls.of(member))).map(Handle::Set)
        })?;
        Ok((worker, requests))
    }
}

//! Durations, as Python programs write them.

use std::time::Duration;

use pyo3::{exceptions::PyTypeError, prelude::*};

use crate::errors::invalid;

/// Stands for `math.inf`, and overflows no clock.
const CENTURY: f64 = 100.0 * 365.0 * 24.0 * 3600.0;

/// A number of seconds, or a `timedelta`.
#[derive(Clone, Copy)]
pub(crate) struct Seconds(pub(crate) Duration);

impl FromPyObject<'_, '_> for Seconds {
    type Error = PyErr;

    fn extract(value: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        let seconds = value.extract::<f64>().or_else(|_| value.call_method0("total_seconds")?.extract());
        match seconds {
            Ok(seconds) if seconds >= 0.0 => Ok(Self(Duration::from_secs_f64(seconds.min(CENTURY)))),
            Ok(_) => Err(invalid(format!("{} is not a duration; give zero or more seconds", value.repr()?))),
            Err(_) => Err(PyTypeError::new_err(format!(
                "{} is not a duration; give a number of seconds or a timedelta",
                value.repr()?
            ))),
        }
    }
}

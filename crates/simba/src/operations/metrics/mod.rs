//! A client's metrics.
//!
//! The metrics are data first: `collect` reads them, `text` writes them for Prometheus, and `feed` hands them
//! to the `metrics` crate.

mod collect;
mod family;
#[cfg(feature = "metrics")]
mod feed;
mod for_alerts;
mod set;
mod text;

#[cfg(feature = "metrics")]
pub(crate) use feed::Feed;
pub use set::MetricSet;
pub(crate) use set::choose;

use std::sync::Arc;

use self::text::Text;
use crate::{driver::Shared, runtime::wait::lock};

/// The metrics of a client as text.
pub(crate) fn text(client: &Arc<Shared>) -> String {
    loop {
        let deadline = lock(&client.engine).session().deadline;
        let deadline = deadline.filter(|deadline| client.clock.now() < *deadline);

        let families = collect::families(client);
        set::advise(client, collect::schedules_in(&families));
        let text = Text(&families).to_string();

        // After a pause in between, the text would show terms that have ended.
        if deadline.is_none_or(|deadline| client.clock.now() < deadline) {
            return text;
        }
    }
}

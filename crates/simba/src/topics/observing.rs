//! What a client reports about itself: its [events](crate::Simba::events), its
//! [state](crate::Simba::snapshot) and its [metrics](crate::Simba::metrics).

pub use simba_core::{ElectionView, Role, SessionEnd, SessionStatus, SessionView};

pub use crate::{
    client::Snapshot,
    driver::{EndedTerm, EventDescription, Events, Loss, Severity},
    operations::metrics::MetricSet,
};

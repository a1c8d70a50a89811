//! The client: how it is built, the handle to it, its log, and looking at the leases of its store.

#[macro_use]
mod store_options;

// Rustdoc lists methods in the order of their modules, so the most used ones come first.
mod builder;
mod handle;
mod inspect;

mod address;
mod batches;
mod destination;
mod driver_url;
mod grace_period;
mod log;
pub(crate) mod offer;
mod outage_causes;
mod records;
mod servers;
pub(crate) mod settings;
mod signals;
#[cfg(feature = "serde")]
mod snapshot_form;
mod store;
mod store_url;
mod usual_url;

pub(crate) use address::or_none;
pub use builder::Builder;
pub(crate) use builder::{READS_CANCELS, READS_OWED, READS_PAUSES, READS_REPAIRS, process};
pub use destination::destination;
pub use grace_period::GracePeriod;
pub use handle::{Simba, Snapshot};
pub use inspect::Inspector;
pub use outage_causes::{OutageCause, OutageCauses};
pub use servers::{ServerStore, register_store};
pub use store::{open_store, store_schema};
pub use store_options::StoreOptions;
pub(crate) use store_url::canonical_url;
pub use store_url::plain_url;
pub use usual_url::usual_url;

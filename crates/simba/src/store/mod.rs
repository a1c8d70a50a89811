//! Opens a store: from its URL and options to a backend. Nothing here uses the client.

#[macro_use]
mod options;

mod destination;
mod driver_url;
mod kinds;
mod open;
mod servers;
mod url;
mod usual_url;

pub use destination::destination;
pub use open::{open_store, store_schema};
pub use options::StoreOptions;
pub use servers::{ServerStore, register_store};
pub use url::plain_url;
pub use usual_url::usual_url;

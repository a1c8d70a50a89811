//! Code for stores on servers: URLs, TLS, timeouts, connection health and client-side queues.

mod call;
mod claim;
mod clock;
mod deprecated;
mod dial;
mod endpoint;
mod failure;
mod file;
mod hosts;
mod http;
mod identity;
mod line;
mod name_order;
mod pool;
mod primary;
pub mod queue;
mod release;
mod roles;
mod sampler;
mod steps;
mod store_url;
mod tls;

pub use call::{Deadline, again_if_cut, lease_micros, round_trip};
pub use claim::{read_claim, write_claim};
pub use clock::clock_findings;
#[expect(deprecated, reason = "earlier versions export them")]
pub use deprecated::{Kept, KeptGuard, PAUSES, Sighting, Slot, Turn, end_stalls};
pub use dial::{Counted, Demand, Dialer, Purpose};
pub use endpoint::{Endpoint, TCP_CONNECT};
pub use failure::{LIST_THE_PRIMARY, no_answer, unreadable, with_sources};
pub use file::read_file;
pub use hosts::{GRACE, Hosts, gather};
pub use http::{foreign_response, http_failure};
pub use identity::{Need, ServerIdentity, identity, other_store, survey};
pub use line::{LastUse, Line, SIGNS_OF_LIFE, Stays};
pub use name_order::{NameGuard, NameOrder};
pub use pool::{Checkout, Connector, Link, Pool};
pub use primary::Primary;
pub use queue::places::MOST_PLACES;
pub use queue::stalls::{Retries, Retry, STALLED, pass_silent_sessions};
pub use queue::tasks::Followers;
pub use release::release_again_if_cut;
pub use roles::{after_password, with_host_roles};
pub use sampler::Sampler;
pub use steps::Steps;
pub use store_url::{
    Address, CertificateCheck, Password, StoreKind, StoreKind as Kind, StoreUrl, TlsFiles, UrlError,
};
pub use tls::{LoadedTls, Tls, TlsParameters, cryptography, is_missing, tls_error};

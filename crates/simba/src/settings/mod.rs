//! The settings of a client as text, for services, the CLI and Python. Each of them chooses its own sources
//! and their order. The keys, their environment variables and their meaning are here.

mod reader;
#[cfg(feature = "jobs")]
mod session;
#[cfg(feature = "jobs")]
pub(crate) mod toml_entry;
mod values;

#[cfg(feature = "jobs")]
pub(crate) use reader::environment;
pub use reader::{SettingsError, SettingsReader};
#[cfg(feature = "jobs")]
pub use session::SessionSettings;
pub use values::ClientSettings;

//! What a process does as a systemd service.

pub(crate) mod sd_notify;
pub(crate) mod service_home;
pub(crate) mod watchdog;

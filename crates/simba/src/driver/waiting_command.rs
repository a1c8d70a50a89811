//! The state of a command that waits for a lease. Services and libraries never change it.

use simba_backend::LeaseName;
use simba_core::Notice;
use tokio::sync::watch;

#[derive(Debug, Default)]
pub(crate) struct WaitingCommand {
    /// The lease that was refused last. Each refusal and each renewal marks it as changed.
    pub(super) awaited: watch::Sender<Option<LeaseName>>,
    /// Whether it disconnects between its calls. The watch pauses meanwhile.
    pub(super) is_disconnected: watch::Sender<bool>,
}

impl WaitingCommand {
    pub(super) fn follow(&self, notice: &Notice) {
        match notice {
            _ if self.awaited.is_closed() => {}
            Notice::Refused { name, .. } => drop(self.awaited.send_replace(Some(name.clone()))),
            Notice::Renewed { .. } => self.awaited.send_modify(|_| ()),
            _ => {}
        }
    }
}

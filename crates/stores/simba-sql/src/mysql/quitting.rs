//! A connection that quits when it is dropped. The driver 0.37.1 only closes the socket, which the server
//! logs and counts as an aborted client.

use std::{
    ops::{Deref, DerefMut},
    time::Duration,
};

use mysql_async::Conn;
use tokio::{runtime::Handle, time::timeout};

/// The longest wait for the rest of a reply, which the driver reads first.
const QUITTING: Duration = Duration::from_millis(100);

/// It is `None` only during the drop.
pub(crate) struct QuittingConn(Option<Conn>);

impl From<Conn> for QuittingConn {
    fn from(conn: Conn) -> Self {
        Self(Some(conn))
    }
}

impl Deref for QuittingConn {
    type Target = Conn;

    fn deref(&self) -> &Conn {
        self.0.as_ref().expect("it is not dropped yet")
    }
}

impl DerefMut for QuittingConn {
    fn deref_mut(&mut self) -> &mut Conn {
        self.0.as_mut().expect("it is not dropped yet")
    }
}

impl Drop for QuittingConn {
    fn drop(&mut self) {
        if let Some((conn, runtime)) = self.0.take().zip(Handle::try_current().ok()) {
            runtime.spawn(async move { timeout(QUITTING, conn.disconnect()).await });
        }
    }
}

//! The thread of a proxy, which accepts connections or refuses them.

use std::{
    io::Result,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, mpsc::Sender},
};

use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    sync::mpsc::UnboundedReceiver,
};

use crate::{connection, faults::SharedFaults};

/// What the proxy does with new connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrivals {
    Welcome,
    Mute,
    Refuse,
}

/// What to do from now on, and where to confirm it.
pub(crate) type Order = (Arrivals, Sender<()>);

/// Runs until the orders end. All connections end with the runtime.
pub(crate) fn run(
    upstream: SocketAddr,
    shared: &Arc<SharedFaults>,
    orders: UnboundedReceiver<Order>,
    started: &Sender<Result<SocketAddr>>,
) {
    let ended = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(serve(upstream, shared, orders, started)),
        Err(error) => Err(error),
    };
    if let Err(error) = ended {
        // Later orders find that the thread has ended.
        started.send(Err(error)).ok();
    }
}

/// The port, with a listener or without one. A socket that never listens holds it all the time. Otherwise the
/// kernel could give the port to another connection between two listeners.
struct Port {
    held: TcpSocket,
    listener: Option<TcpListener>,
}

impl Port {
    fn take() -> Result<Self> {
        let port = Self { held: bind((Ipv4Addr::LOCALHOST, 0).into())?, listener: None };
        port.listening(true)
    }

    fn addr(&self) -> Result<SocketAddr> {
        self.held.local_addr()
    }

    /// The same port, with a listener or without; without one, connections are refused.
    fn listening(mut self, wanted: bool) -> Result<Self> {
        if !wanted {
            self.listener = None;
        } else if self.listener.is_none() {
            self.listener = Some(bind(self.addr()?)?.listen(1_024)?);
        }
        Ok(self)
    }

    async fn accept(&self) -> Result<TcpStream> {
        match &self.listener {
            Some(listener) => listener.accept().await.map(|(client, _)| client),
            None => std::future::pending().await,
        }
    }
}

async fn serve(
    upstream: SocketAddr,
    shared: &Arc<SharedFaults>,
    mut orders: UnboundedReceiver<Order>,
    started: &Sender<Result<SocketAddr>>,
) -> Result<()> {
    let mut port = Port::take()?;
    started.send(Ok(port.addr()?)).ok();
    let mut arrivals = Arrivals::Welcome;

    loop {
        tokio::select! {
            biased;
            order = orders.recv() => {
                let Some((wanted, done)) = order else { return Ok(()) };
                port = port.listening(wanted != Arrivals::Refuse)?;
                arrivals = wanted;
                // The caller may have stopped waiting.
                done.send(()).ok();
            }
            arrival = port.accept() => {
                // The client may have gone already.
                let Ok(client) = arrival else { continue };
                let number = shared.look(|faults| {
                    faults.counts.connections += 1;
                    faults.next_connection += 1;
                    faults.next_connection - 1
                });
                let upstream = shared.look(|faults| faults.diverted).unwrap_or(upstream);
                let to = (arrivals == Arrivals::Welcome).then_some(upstream);
                tokio::spawn(connection::carry(client, to, number, Arc::clone(shared)));
            }
        }
    }
}

fn bind(addr: SocketAddr) -> Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    // Ended connections linger on the port, and the socket that holds it uses it too.
    socket.set_reuseaddr(true)?;
    socket.bind(addr)?;
    Ok(socket)
}

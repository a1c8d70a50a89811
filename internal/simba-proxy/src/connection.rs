//! One connection through the proxy.
//!
//! Each direction has a reader, a queue and a writer. The reader notes the time of each piece, and whether it
//! belongs to a reply that the proxy loses. The writer asks the faults whether each piece may pass. So bytes
//! stay in order, and a new fault also applies to pieces that were read before and have not passed.

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::mpsc::{Receiver, Sender, channel},
    time::{Sleep, sleep},
};

use crate::faults::{Direction, Flow, Reply, SharedFaults};

/// The pieces that wait in a direction. With more the reader waits, because a network's buffers are finite
/// too.
const QUEUE: usize = 64;

/// The end of a connection before both sides have finished.
enum Break {
    /// Both ends see a normal close.
    Cut,
    Reset,
}

struct Piece {
    due: Pin<Box<Sleep>>,
    body: Body,
    /// How to lose it as a part of a reply, and how often held replies had been released when it came.
    reply: Option<(Reply, u64)>,
}

enum Body {
    Bytes(Vec<u8>),
    /// The sender has finished.
    End,
    /// The sender is gone.
    Broken,
}

/// The state of the calls on a connection.
#[derive(Default)]
struct Calls {
    /// The client has sent something, and the server has not replied.
    is_open: bool,
    lost: Option<LostReply>,
}

/// A reply that the proxy loses.
#[derive(Clone, Copy)]
struct LostReply {
    how: Reply,
    /// The server has begun to send it. So the client's next bytes belong to the next call.
    begun: bool,
}

struct Connection {
    number: u64,
    shared: Arc<SharedFaults>,
    calls: Mutex<Calls>,
}

/// Passes bytes between a client and the server until both have finished or a fault ends the connection.
/// Without `upstream` it passes nothing.
pub(crate) async fn carry(
    mut client: TcpStream,
    upstream: Option<SocketAddr>,
    number: u64,
    shared: Arc<SharedFaults>,
) {
    let connection = Connection { number, shared, calls: Mutex::default() };
    let mut server = None;
    let broken = tokio::select! {
        biased;
        () = connection.is_reset() => Err(Break::Reset),
        broken = connection.pass(&mut client, upstream, &mut server) => broken,
    };
    if let Err(Break::Reset) = broken {
        for socket in [Some(client), server].into_iter().flatten() {
            // One end may have gone already.
            socket.set_zero_linger().ok();
        }
    }
}

impl Connection {
    async fn is_reset(&self) {
        self.shared.until(|faults| (self.number < faults.reset_below).then_some(())).await;
        self.shared.look(|faults| faults.counts.reset += 1);
    }

    async fn pass(
        &self,
        client: &mut TcpStream,
        upstream: Option<SocketAddr>,
        server: &mut Option<TcpStream>,
    ) -> Result<(), Break> {
        let Some(upstream) = upstream else { return std::future::pending().await };
        let connected = TcpStream::connect(upstream).await.map_err(|_| Break::Reset)?;
        let server = server.insert(connected);
        for socket in [&*client, &*server] {
            // Small pieces pass at once. A socket that has gone fails at the next read.
            socket.set_nodelay(true).ok();
        }
        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        let (ask, asked) = channel(QUEUE);
        let (answer, answered) = channel(QUEUE);
        tokio::try_join!(
            self.read(from_client, ask, Direction::ToServer),
            self.write(asked, to_server, Direction::ToServer),
            self.read(from_server, answer, Direction::ToClient),
            self.write(answered, to_client, Direction::ToClient),
        )
        .map(|_| ())
    }

    async fn read(
        &self,
        mut from: ReadHalf<'_>,
        queue: Sender<Piece>,
        direction: Direction,
    ) -> Result<(), Break> {
        let mut buffer = vec![0; 16 << 10];
        loop {
            let body = match from.read(&mut buffer).await {
                Ok(0) => Body::End,
                Ok(length) => Body::Bytes(buffer[..length].to_vec()),
                Err(_) => Body::Broken,
            };
            let last = !matches!(body, Body::Bytes(_));
            let reply = if direction == Direction::ToClient && !last { self.replied()? } else { None };
            let delay = self.shared.look(|faults| {
                let delay = faults.way(direction).delay;
                faults.counts.delayed += u64::from(!delay.is_zero());
                delay
            });
            let piece = Piece { due: Box::pin(sleep(delay)), body, reply };
            if queue.send(piece).await.is_err() || last {
                return Ok(());
            }
        }
    }

    /// Counts something that the server has sent, and returns how to lose it.
    fn replied(&self) -> Result<Option<(Reply, u64)>, Break> {
        let mut calls = self.calls();
        let is_reply = std::mem::take(&mut calls.is_open);
        let released = self.shared.look(|faults| {
            faults.counts.calls += u64::from(is_reply);
            faults.released
        });
        let Some(lost) = &mut calls.lost else { return Ok(None) };
        lost.begun = true;
        match lost.how {
            Reply::Reset => Err(Break::Reset),
            how @ (Reply::Drop | Reply::Hold) => Ok(Some((how, released))),
        }
    }

    /// Notes that something goes to the server now.
    fn called(&self) {
        let mut calls = self.calls();
        calls.is_open = true;
        if calls.lost.is_none_or(|lost| lost.begun) {
            let how = self.shared.look(|faults| faults.next_reply.take());
            calls.lost = how.map(|how| LostReply { how, begun: false });
        }
    }

    async fn write(
        &self,
        mut queue: Receiver<Piece>,
        mut to: WriteHalf<'_>,
        direction: Direction,
    ) -> Result<(), Break> {
        while let Some(piece) = queue.recv().await {
            piece.due.await;
            if let (Direction::ToServer, Body::Bytes(bytes)) = (direction, &piece.body) {
                self.shared.look(|faults| faults.hold_if_awaited(bytes));
            }
            if !self.may_pass(direction, piece.reply).await {
                continue;
            }
            let bytes = match piece.body {
                Body::Bytes(bytes) => bytes,
                Body::End => {
                    // If the other side has gone too, its reader finds out.
                    to.shutdown().await.ok();
                    continue;
                }
                Body::Broken => return Err(Break::Reset),
            };
            if direction == Direction::ToServer {
                self.called();
            }
            let (length, cut) = self.measure(direction, bytes.len());
            let written: io::Result<()> = to.write_all(&bytes[..length]).await;
            if cut {
                return Err(Break::Cut);
            }
            written.map_err(|_| Break::Reset)?;
        }
        Ok(())
    }

    /// Waits until a piece may pass; false if it never may.
    async fn may_pass(&self, direction: Direction, reply: Option<(Reply, u64)>) -> bool {
        self.shared
            .until(|faults| {
                let held = matches!(reply, Some((Reply::Hold, then)) if then == faults.released);
                if held || self.number < faults.frozen_below {
                    return None;
                }
                let dropped = matches!(reply, Some((Reply::Drop, _)));
                match faults.way(direction).flow {
                    Flow::Hold => None,
                    Flow::Drop => {
                        faults.counts.dropped += 1;
                        Some(false)
                    }
                    Flow::Pass => Some(!dropped),
                }
            })
            .await
    }

    /// How much of a piece passes, and whether the connection ends after it. Counts what passes.
    fn measure(&self, direction: Direction, length: usize) -> (usize, bool) {
        self.shared.look(|faults| {
            let way = faults.way(direction);
            let (passes, cut) = match way.cut.map(|left| (left, usize::try_from(left).unwrap_or(usize::MAX)))
            {
                Some((_, left)) if left <= length => {
                    way.cut = None;
                    (left, true)
                }
                Some((left, _)) => {
                    way.cut = Some(left - length as u64);
                    (length, false)
                }
                None => (length, false),
            };
            *faults.count(direction) += passes as u64;
            (passes, cut)
        })
    }

    fn calls(&self) -> std::sync::MutexGuard<'_, Calls> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

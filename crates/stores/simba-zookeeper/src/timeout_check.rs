//! Checks that the servers still grant a session the timeout that they granted at its beginning.
//!
//! # The problem
//! At each connection the server decides again how long the session may live. A server with a smaller
//! `maxSessionTimeout` or `tickTime` makes an older session shorter. The client library learns that, and does
//! not report it. So the last promise could end seconds after somebody else has the leases.
//!
//! # What does not help
//! * To ask the server: the protocol has no request for that.
//! * To give the session up with each lost connection: every restart of a server would change all leaders.
//!
//! # The idea
//! After a new connection, the store asks each server of the URL for another session of the same length. If
//! one grants less, the session is over, and the next session begins with the shorter time. Its leases stay
//! with it until the last promise has ended.
//!
//! # Servers without an answer
//! The session's own server has just answered. So these are other servers:
//! * a server that refuses connections, or whose name does not resolve.
//! * a server that is silent for much longer than that answer took, while another one grants the same time.
//!   Otherwise a dead host would delay each renewal.
//!
//! A server that refuses the session, because of too many connections say, may be the one. So may all servers
//! if the call ends too soon. Then the keep-alive counts, because no term should end on a guess, and the next
//! keep-alive asks again. Later ones ask less and less often, because all servers write down each session.
//!
//! # Limits
//! * The first keep-alive on the new connection asks. A node that is cut off before that, or before the
//!   servers have answered, has a promise that is too long.
//! * If several servers share one name, the question may reach another server than the session's.
//!
//! So shorten timeouts only while no leader matters.

use std::{io::ErrorKind, sync::Arc, time::Duration};

use simba_connect::{Address, Deadline};
use tokio::{
    net::{TcpStream, lookup_host},
    task::JoinSet,
    time::{Instant, timeout_at},
};

use crate::{clock::now, config::ZooKeeperConfig, connection::Connection};

/// The timeout that the servers grant now, compared with the session's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GrantedNow {
    Same,
    /// One of them grants less.
    Less,
    /// The session's own server may not have answered.
    Unknown,
}

enum ServerAnswer {
    Grants(Duration),
    /// The server is not running, or its name does not resolve.
    Down,
    Refused,
}

/// A server cannot be the session's own if it stays silent for this multiple of that server's last response
/// time.
const TIMES: u32 = 8;
/// The shortest such silence: the server may have started just now.
const MIN_SILENCE: Duration = Duration::from_millis(500);

/// When to ask the servers again after an unknown answer.
#[derive(Debug, Default)]
pub(crate) struct AskAgain {
    at: Option<Instant>,
    /// The next pause. The first one is zero.
    pause: Duration,
}

impl AskAgain {
    pub(crate) fn is_due(&self) -> bool {
        self.at.is_none_or(|at| at <= now())
    }

    pub(crate) fn later(&mut self) {
        self.at = Some(now() + self.pause);
        self.pause = (self.pause * 2).clamp(Duration::from_secs(1), Duration::from_secs(60));
    }
}

/// Asks all servers for a session with the timeout `granted`. The session's own server `took` this long for
/// its last answer.
pub(crate) async fn granted_now(
    config: &ZooKeeperConfig,
    granted: Duration,
    took: Duration,
    deadline: Deadline,
) -> GrantedNow {
    // The keep-alive has succeeded, and needs time to return.
    let last = Deadline::after(deadline.left() / 2);
    let begun = now();

    let mut asked = JoinSet::new();
    for address in &config.addresses {
        let one = ZooKeeperConfig { addresses: vec![address.clone()], ..config.clone() };
        asked.spawn(ask(Arc::new(one), address.clone(), granted, last));
    }

    // The deadline for the other servers, once one has granted the same timeout. Opening a session is slower
    // than a request, so they get at least as long as that server took.
    let mut silent: Option<Deadline> = None;
    let mut is_refused = false;
    loop {
        let until = silent.map_or(last.0, |silent| silent.0.min(last.0));
        match timeout_at(until, asked.join_next()).await {
            Ok(Some(Ok(ServerAnswer::Grants(grants)))) if grants < granted => return GrantedNow::Less,
            Ok(Some(Ok(ServerAnswer::Grants(_)))) => {
                let passed = now().saturating_duration_since(begun);
                silent.get_or_insert(Deadline::after(MIN_SILENCE.max(took * TIMES).max(passed)));
            }
            Ok(Some(Ok(ServerAnswer::Down))) => {}
            Ok(Some(_)) => is_refused = true,
            Ok(None) => break,
            Err(_) => {
                is_refused |= silent.is_some_and(|silent| silent.0 > last.0);
                break;
            }
        }
    }

    if silent.is_some() && !is_refused { GrantedNow::Same } else { GrantedNow::Unknown }
}

async fn ask(
    config: Arc<ZooKeeperConfig>,
    address: Address,
    granted: Duration,
    last: Deadline,
) -> ServerAnswer {
    if let Ok(connection) = Connection::connect(&config, granted, last).await {
        return ServerAnswer::Grants(connection.timeout());
    }
    let Ok(found) = lookup_host((address.host.as_str(), address.port)).await else {
        return ServerAnswer::Down;
    };
    let found: Vec<_> = found.collect();
    match TcpStream::connect(found.as_slice()).await.map_err(|error| error.kind()) {
        Err(ErrorKind::ConnectionRefused | ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable) => {
            ServerAnswer::Down
        }
        Ok(_) | Err(_) => ServerAnswer::Refused,
    }
}

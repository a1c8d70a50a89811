//! Poolers that lose replies, or that allow only one statement at a time.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::SeqCst},
    },
    time::Duration,
};

use simba_backend::{Effect, FailureKind, Hint};
use simba_proxy::{Proxy, Reply};
use simba_services::PgBouncer;
use simba_tck::{
    Shortcuts,
    rig::{PLENTY, Watcher, grant, name, wait},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use crate::{Database, node};

fn url(database: &Database, port: u16) -> String {
    format!("postgres://postgres@127.0.0.1:{port}/{}?sslmode=disable", database.name)
}

// Guarantee: PostgreSQL: a call never takes the result of another call for its own.
#[test]
fn the_grant_behind_a_lost_refusal_makes_no_second_owner() {
    let database = Database::new();
    assert_eq!(node(&database.url()).take("held", PLENTY), Ok(1));
    let proxy = Proxy::start(([127, 0, 0, 1], database.server.port()).into()).unwrap();
    let node = node(&url(&database, proxy.addr().port()));

    let (refused, granted) = std::thread::scope(|scope| {
        let before = proxy.counts();
        proxy.lose_reply(Reply::Drop);
        let refused = scope.spawn(|| node.take("held", PLENTY));
        simba_services::wait_until("the refusal is lost", || proxy.counts().since(&before).calls > 0);

        let granted = node.take("free", PLENTY);
        (refused.join().unwrap(), granted)
    });

    let failure = refused.expect_err("the lease has another owner");
    assert!(failure.message.contains("the reply to another"), "{failure}");
    assert_eq!(failure.effect, Effect::Unknown);
    assert_eq!(granted.unwrap_err().kind, FailureKind::Unreachable, "the connection closes at once");
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("free", 1)])));
}

// Guarantee: PostgreSQL: behind a pooler, a node has one statement in flight.
#[test]
fn statements_overlap_only_on_a_direct_connection_and_not_behind_pgbouncer() {
    let database = Database::new();
    let pooler = PgBouncer::start_in_session_mode(&database.server);
    assert_eq!(max_in_flight(&database, pooler.port(), true), 1);

    let pooler = PgBouncer::start_dropping_options(&database.server);
    assert_eq!(max_in_flight(&Database::new(), pooler.port(), false), 1);

    assert!(max_in_flight(&Database::new(), database.server.port(), true) > 1);
}

/// Creates the tables, and then acquires from several threads while a watch begins.
fn max_in_flight(database: &Database, upstream: u16, is_notified: bool) -> u32 {
    let max = Arc::new(AtomicU32::new(0));
    let port = wait(start_relay(upstream, Arc::clone(&max)));
    let node = &node(&url(database, port));

    let watcher = Watcher::start(node.store.clone());
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let names = ["a", "b"].map(|lease| name(&format!("{lease}{thread}")));
            scope.spawn(move || wait(node.store.try_acquire(node.session, &names, PLENTY)).expect("a reply"));
        }
    });
    if is_notified {
        watcher.waits_for(&Hint::Missed, "at its beginning");
    }

    max.load(SeqCst)
}

async fn start_relay(upstream: u16, max: Arc<AtomicU32>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();

    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, upstream, Arc::clone(&max)));
        }
    });
    port
}

/// Passes messages on, and records the most statements that were waiting for the end of their replies.
async fn relay(mut client: TcpStream, upstream: u16, max: Arc<AtomicU32>) -> io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", upstream)).await?;
    server.set_nodelay(true)?;
    client.set_nodelay(true)?;
    server.write_all(&body(&mut client).await?).await?;

    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    // The login is the first one.
    let in_flight = AtomicU32::new(1);

    let requests = async {
        loop {
            let kind = from_client.read_u8().await?;
            if matches!(kind, b'P' | b'Q') {
                max.fetch_max(in_flight.fetch_add(1, SeqCst) + 1, SeqCst);
            }
            to_server.write_all(&[vec![kind], body(&mut from_client).await?].concat()).await?;
        }
    };
    let replies = async {
        loop {
            let kind = from_server.read_u8().await?;
            if kind == b'Z' {
                // Leaves time for a statement that comes too early.
                tokio::time::sleep(Duration::from_millis(2)).await;
                in_flight.fetch_sub(1, SeqCst);
            }
            to_client.write_all(&[vec![kind], body(&mut from_server).await?].concat()).await?;
        }
    };

    tokio::select! {
        closed = requests => closed,
        closed = replies => closed,
    }
}

/// Reads a message from its length on.
async fn body(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await?;
    let mut body = length.to_be_bytes().to_vec();
    body.resize(length as usize, 0);

    from.read_exact(&mut body[4..]).await?;
    Ok(body)
}

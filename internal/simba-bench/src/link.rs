//! A link with a precise delay. The timers of `simba-proxy` count whole milliseconds, which is too coarse for
//! a round trip of one.

use std::{
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::Duration,
};

use crate::{clock::wall, table::Result};

/// Returns the URL of the same server behind such a link, which lasts as long as this process.
pub(crate) fn delayed(url: &str, round_trip_ms: u64) -> Result<String> {
    let server = url.split(['/', '@', '?']).find_map(|part| part.parse::<SocketAddr>().ok());
    let server = server.ok_or("the URL has no address")?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url: String = url.replace(&server.to_string(), &listener.local_addr()?.to_string());
    let delay: Duration = Duration::from_millis(round_trip_ms) / 2;
    thread::spawn(move || {
        listener.incoming().try_for_each(|client| {
            let client = client?;
            let server = TcpStream::connect(server)?;
            carry(client.try_clone()?, server.try_clone()?, delay)?;
            carry(server, client, delay)
        })
    });
    Ok(url)
}

fn carry(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (read, pieces) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer)
            && read.send((wall(), buffer[..length].to_vec())).is_ok()
        {}
    });
    thread::spawn(move || {
        for (read_at, bytes) in pieces {
            thread::sleep(delay.saturating_sub(read_at.elapsed()));
            to.write_all(&bytes)?;
        }
        to.shutdown(Shutdown::Write)
    });
    Ok(())
}

//! Finds out whether a server offers TLS.
//!
//! The server says so in its greeting. The driver must choose before that, and abandons the login if it has
//! chosen TLS in vain. A server bans a host after `max_connect_errors` abandoned logins, and a trial in plain
//! text would expose the password. The driver accepts no socket either.
//!
//! So this reads the greeting itself, and relays that same connection to the driver over a loopback port. The
//! driver logs in with the right choice, and quits. Calls then get a direct connection, which is faster.

use std::{
    future::pending,
    io,
    net::{IpAddr, Ipv4Addr},
};

use mysql_async::{Conn, Error, OptsBuilder};
use simba_connect::{Address, TCP_CONNECT};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream},
    time::timeout,
};

const PROTOCOL: u8 = 10;
const CLIENT_SSL: u16 = 0x0800;

/// `options` returns those of the login, with or without TLS.
pub(crate) async fn offers_tls(
    at: &Address,
    ip: Option<IpAddr>,
    options: impl FnOnce(bool) -> Result<OptsBuilder, Error>,
) -> Result<bool, Error> {
    // A host without a loopback address has to try TLS.
    let Ok(listener) = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await else { return Ok(true) };
    let relay = listener.local_addr()?;

    let host = ip.map_or_else(|| at.host.clone(), |ip| ip.to_string());
    let mut server =
        timeout(TCP_CONNECT, TcpStream::connect((host, at.port))).await.map_err(io::Error::from)??;
    let greeting = read_packet(&mut server).await?;
    let offers_tls = capabilities(&greeting).is_none_or(|flags| flags & CLIENT_SSL != 0);

    let options = options(offers_tls)?.resolved_ips(Some([relay.ip()])).tcp_port(relay.port());
    let log_in = async { Conn::new(options).await?.disconnect().await };
    let pass_on = async {
        let (mut driver, _) = listener.accept().await?;
        driver.set_nodelay(true)?;
        server.set_nodelay(true)?;

        driver.write_all(&greeting).await?;
        relay_until_quit(driver, server).await;
        Ok(())
    };

    tokio::try_join!(log_in, pass_on).map(|_| offers_tls)
}

/// Ends when the driver closes, because a proxy may never pass on that the server has closed too. The driver
/// reports a connection that breaks.
async fn relay_until_quit(mut driver: TcpStream, mut server: TcpStream) {
    let (mut from_driver, mut to_driver) = driver.split();
    let (mut from_server, mut to_server) = server.split();
    let replies = async {
        copy(&mut from_server, &mut to_driver).await.ok();
        to_driver.shutdown().await.ok();
        pending().await
    };

    tokio::select! {
        _ = copy(&mut from_driver, &mut to_server) => {}
        () = replies => {}
    }
}

/// Reads a header and its payload. No greeting is longer than two bytes can count.
async fn read_packet(server: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut packet = vec![0; 4];
    server.read_exact(&mut packet).await?;

    packet.resize(4 + usize::from(u16::from_le_bytes([packet[0], packet[1]])), 0);
    server.read_exact(&mut packet[4..]).await?;
    Ok(packet)
}

/// Returns `None` for any other packet, such as an error, which the driver then reports.
fn capabilities(packet: &[u8]) -> Option<u16> {
    let payload = packet.get(4..)?.strip_prefix(&[PROTOCOL])?;
    let version_end = payload.iter().position(|byte| *byte == 0)?;

    // The connection's ID, 8 bytes of the challenge and a filler come in between.
    payload.get(version_end + 14..)?.first_chunk().copied().map(u16::from_le_bytes)
}

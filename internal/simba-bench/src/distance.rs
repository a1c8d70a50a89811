//! Uncontended locks over a slow link, with default settings.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use simba::{Lock, Simba};
use simba_proxy::{Direction, Echo, Proxy};
use tokio::task::JoinSet;

use crate::{
    STORES, Wanted,
    clock::{median, wall},
    load::{HOLD, runtime},
    stage::Stage,
    table::{Result, Row},
};

const ROUND_TRIPS_MS: [u64; 4] = [1, 20, 100, 300];
const LOCKS: usize = 400;
/// 20 locks a second.
const INTERVAL: Duration = Duration::from_millis(50);
const LIMIT: Duration = Duration::from_secs(10);

pub(crate) fn all(rows: &mut Vec<Row>, wanted: &Wanted) -> Result<()> {
    let has_server = |store: &str| !["memory", "sqlite"].contains(&store);
    for store in STORES.into_iter().filter(|store| has_server(store) && wanted.has_on("distance", store)) {
        let stage = Stage::start(store)?;
        let cell = |ms: u64| measure(&stage.url(), Duration::from_millis(ms));
        rows.push(Row::new(stage.name(), ROUND_TRIPS_MS.into_iter().map(cell).collect::<Result<Vec<_>>>()?));
    }
    Ok(())
}

fn slow_link(to: SocketAddr, round_trip: Duration) -> Result<Proxy> {
    let proxy = Proxy::start(to)?;
    proxy.delay(Direction::ToServer, round_trip / 2);
    proxy.delay(Direction::ToClient, round_trip / 2);
    Ok(proxy)
}

/// The real round trip of such a link in milliseconds. The proxy's timers are late.
fn echo_ms(round_trip: Duration) -> Result<f64> {
    let server = Echo::start()?;
    let link = slow_link(server.addr(), round_trip)?;
    let mut stream = TcpStream::connect(link.addr())?;
    let mut echo = |_| {
        let begun = wall();
        stream.write_all(b"x")?;
        stream.read_exact(&mut [0])?;
        Ok(begun.elapsed().as_secs_f64() * 1e3)
    };
    Ok(median(&mut (0..11).map(&mut echo).collect::<Result<Vec<f64>>>()?))
}

fn measure(url: &str, round_trip: Duration) -> Result<String> {
    let address = url.split(['/', '@', '?']).find_map(|part| part.parse::<SocketAddr>().ok());
    let address = address.ok_or("the URL has no address")?;
    let link = slow_link(address, round_trip)?;
    let client =
        Simba::builder_from_url(&url.replace(&address.to_string(), &link.addr().to_string()))?.build()?;
    let waits: Vec<Option<f64>> = runtime()?.block_on(async {
        client.ready(Duration::from_secs(60)).await?;
        let (mut arrivals, mut requests) = (tokio::time::interval(INTERVAL), JoinSet::new());
        for number in 0..LOCKS {
            arrivals.tick().await;
            requests.spawn(request(client.lock(&format!("order-{}-{number}", round_trip.as_millis()))?));
        }
        let waits = requests.join_all().await;
        client.close().await;
        Result::Ok(waits)
    })?;
    let failed = waits.iter().filter(|wait| wait.is_none()).count();
    let wait = median(&mut waits.iter().map(|wait| wait.unwrap_or(f64::INFINITY)).collect::<Vec<f64>>());
    Ok(format!("{wait:.0} ms, {:.1}, {failed}", wait / echo_ms(round_trip)?))
}

/// The milliseconds until it had the lock; `None` if it did not get it, or lost it.
async fn request(lock: Lock) -> Option<f64> {
    let begun = wall();
    let held = lock.acquire().wait(LIMIT).await.ok()?;
    let waited = begun.elapsed().as_secs_f64() * 1e3;
    tokio::time::sleep(HOLD).await;
    held.release().await.ok().map(|()| waited)
}

//! The loads of the benchmarks with rslock: `with-rslock URL pairs|keys TASKS`,
//! `with-rslock URL contention CLIENTS` or `with-rslock URL hot RETRY_MS KEY TASKS`.

#[expect(dead_code, reason = "this program uses a part")]
#[path = "../src/clock.rs"]
mod clock;
#[path = "../src/load.rs"]
mod load;

use std::{error::Error, time::Duration};

use redis::{Client, IntoConnectionInfo, io::tcp::TcpSettings};
use rslock::{Lock, LockManager};

const LEASE: Duration = Duration::from_secs(15);
/// The longest pause between two attempts. rslock's default of 200 ms would leave the lock to one client.
const RETRY: Duration = Duration::from_millis(10);

#[derive(Clone)]
struct Contender {
    manager: LockManager,
    name: String,
}

impl load::Rival for Contender {
    type Held = Lock;

    async fn acquire(&self) -> Lock {
        self.manager.acquire_no_guard(self.name.as_str(), LEASE).await.expect("the lock")
    }

    async fn release(held: Lock) {
        held.release().await;
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [url, kind, options @ .., count] = arguments.as_slice() else {
        return Err("name a URL, a load and a number".into());
    };
    let runtime = load::runtime()?;
    let count: usize = count.parse()?;
    // Simba and the other peers set it by default.
    let nodelay = TcpSettings::default().set_nodelay(true);
    let client = Client::open(url.as_str().into_connection_info()?.set_tcp_settings(nodelay))?;
    let connect = |retry: Duration| {
        let mut manager = LockManager::from_clients(vec![client.clone()]);
        manager.set_retry(u32::MAX, retry);
        runtime.block_on(pair(manager.clone(), 0));
        manager
    };

    if let ("hot", [retry_ms, key]) = (kind.as_str(), options) {
        let manager = connect(Duration::from_millis(retry_ms.parse()?));
        load::hot_process(&runtime, vec![Contender { manager, name: format!("plain-hot-{key}") }; count])?;
    } else if kind == "contention" {
        let name: String = format!("plain-contention-{}", std::process::id());
        let rivals = (0..count).map(|_| Contender { manager: connect(RETRY), name: name.clone() }).collect();
        println!("{}", runtime.block_on(load::contention(rivals, || None)));
    } else {
        let manager: LockManager = connect(RETRY);
        let has_new_keys: bool = kind == "keys";
        let key = move |task: usize| if has_new_keys { load::new_key() as usize } else { task };
        println!("{}", runtime.block_on(load::pairs(count, move |task| pair(manager.clone(), key(task)))));
    }
    Ok(())
}

async fn pair(manager: LockManager, task: usize) {
    manager.lock(format!("plain-{task}").as_str(), LEASE).await.expect("the name is free").release().await;
}

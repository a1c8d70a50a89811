//! What the listing leaves to its reader: clients of the bank and the pager in `bank.py`.

use ::std::{env, io};

use simba::schedule::Alert;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// Shadows the standard library in the listing, so that a test can shorten a delay without editing it.
pub(super) mod std {
    pub(crate) use std::error;

    pub(crate) mod time {
        pub(crate) struct Duration;

        impl Duration {
            /// With `SHORTEN_300=1` in the environment, five minutes last a second.
            pub(crate) fn from_secs(seconds: u64) -> std::time::Duration {
                let shorter = std::env::var(format!("SHORTEN_{seconds}"));
                std::time::Duration::from_secs(shorter.map_or(seconds, |text| text.parse().unwrap()))
            }
        }
    }
}

#[derive(Clone)]
pub(crate) struct Bank;

impl Bank {
    pub(super) async fn sellers_due(&self, day: &str) -> io::Result<Vec<String>> {
        let sellers = call(&format!("sellers-due {day}")).await?;
        Ok(sellers.split_whitespace().map(String::from).collect())
    }

    pub(super) async fn pay(&self, seller: &str, day: &str, key: &str) -> io::Result<()> {
        call(&format!("pay {seller} {day} --key {key}")).await.map(drop)
    }
}

pub(super) async fn page(alert: Alert) -> io::Result<()> {
    call(&format!("page {alert}")).await.map(drop)
}

async fn call(request: &str) -> io::Result<String> {
    let port = env::var("BANK_PORT").unwrap();
    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).await?;
    stream.write_all(format!("{request}\0").as_bytes()).await?;

    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;
    if reply.is_empty() { Err(io::Error::other("the bank refused")) } else { Ok(reply) }
}

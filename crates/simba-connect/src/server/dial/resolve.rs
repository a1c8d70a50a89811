//! Logins to a host name.
//!
//! A failover may move the name while the old server still holds a login. So the limits belong to the IP
//! address, and each search resolves the name again.

use std::{future::Future, net::IpAddr};

use simba_backend::Failure;
use tokio::net::lookup_host;

use super::{
    demand::Demand,
    dialer::{Counted, Dialer},
};
use crate::server::{endpoint::Endpoint, hosts::Hosts, store_url::Address};

impl Dialer {
    /// As [`log_in`](Self::log_in), to the first IP address of `at` that succeeds. `login` gets no address
    /// for a socket file, or for a name that has none: then the driver says why.
    ///
    /// # Errors
    /// If all logins fail, the failure that says most.
    pub async fn log_in_by_ip<T, F>(
        &self,
        at: &Endpoint,
        demand: Demand,
        login: impl Fn(Option<IpAddr>) -> F + Sync,
    ) -> Result<Counted<T>, Failure>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let ips = self.resolve(at, demand).await;

        let login = &login;
        let attempt = |index: usize| {
            let ip = ips.get(index).copied();
            self.log_in(key(at, ip.as_slice()), demand, move || login(ip))
        };
        Hosts::default().dial(ips.len().max(1), attempt).await
    }

    /// As [`log_in`](Self::log_in), for a login that chooses among the IP addresses of `at` itself.
    ///
    /// # Errors
    /// The failure of the login.
    pub async fn log_in_by_name<T, F>(
        &self,
        at: &Endpoint,
        demand: Demand,
        login: impl Fn() -> F + Sync,
    ) -> Result<Counted<T>, Failure>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        self.log_in(self.key_of(at, demand).await, demand, login).await
    }

    /// Whether logins [by these names](Self::log_in_by_name) wait for each other.
    pub async fn is_same_address(&self, one: &Endpoint, other: &Endpoint, demand: Demand) -> bool {
        one == other || self.key_of(one, demand).await == self.key_of(other, demand).await
    }

    async fn key_of(&self, at: &Endpoint, demand: Demand) -> String {
        let mut ips = self.resolve(at, demand).await;
        ips.sort_unstable();
        key(at, &ips)
    }

    /// A lookup runs like a login, so that a slow one serves the next call, and hung ones do not pile up.
    async fn resolve(&self, at: &Endpoint, demand: Demand) -> Vec<IpAddr> {
        let Endpoint::Tcp(address) = at else { return Vec::new() };
        if let Ok(ip) = address.host.parse() {
            return vec![ip];
        }

        let found = self.log_in(format!("DNS for {at}"), demand, || look_up(address.clone())).await;
        found.map_or_default(Counted::into_answer)
    }
}

async fn look_up(address: Address) -> Result<Vec<IpAddr>, Failure> {
    let found = lookup_host((address.host, address.port)).await;
    Ok(found.into_iter().flatten().map(|address| address.ip()).collect())
}

fn key(at: &Endpoint, ips: &[IpAddr]) -> String {
    match at {
        Endpoint::Tcp(address) if !ips.is_empty() => format!("{ips:?}:{}", address.port),
        Endpoint::Tcp(_) | Endpoint::Socket(_) => at.to_string(),
    }
}

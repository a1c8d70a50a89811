//! The operations that all single-process servers share, for tests that are generic over the store.

use crate::{Brand, Etcd, Kubernetes, Minio, Mysqld, Postgres, Process, Redis, ZooKeeper};

/// A server that runs as one process, and can be restarted on the same port.
pub trait Server {
    /// The port for clients on 127.0.0.1.
    fn port(&self) -> u16;

    /// The URL of a store. `name` is its database, bucket prefix or Kubernetes namespace; Redis, etcd and
    /// ZooKeeper ignore it.
    fn store_url(&self, name: &str) -> String;

    /// The process, to pause or kill it.
    fn process(&self) -> &Process;

    /// Restarts the server with the data that it has persisted.
    fn start_again(&mut self);

    /// Restarts the server without its data.
    fn start_empty(&mut self);
}

/// Forwards to the inherent methods of the same names, which tests of one store call without the trait.
macro_rules! impl_server {
    ($type:ty $(where $brand:ident: $bound:ident)?, |$server:ident, $name:ident| $url:expr) => {
        impl$(<$brand: $bound>)? Server for $type {
            fn port(&self) -> u16 {
                self.port()
            }

            fn store_url(&self, $name: &str) -> String {
                let $server = self;
                $url
            }

            fn process(&self) -> &Process {
                self.process()
            }

            fn start_again(&mut self) {
                self.start_again();
            }

            fn start_empty(&mut self) {
                self.start_empty();
            }
        }
    };
}

impl_server!(Etcd, |server, _name| server.url());
impl_server!(Kubernetes, |server, name| server.url(name, "admin"));
impl_server!(Minio, |server, name| server.url(name));
impl_server!(Mysqld<B> where B: Brand, |server, name| server.url(name));
impl_server!(Postgres, |server, name| server.url(name));
impl_server!(Redis, |server, _name| server.url());
impl_server!(ZooKeeper, |server, _name| server.url());

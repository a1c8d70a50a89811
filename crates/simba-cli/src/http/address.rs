//! The value of `--listen`: the address of the HTTP server.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    str::FromStr,
};

/// An address to listen on: `127.0.0.1:7462`, `[::]:7462`, `localhost:7462`, or the port alone for this host
/// only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Address(pub(crate) SocketAddr);

impl Address {
    /// Whether only processes of this host can reach it.
    pub(crate) fn is_of_this_host(self) -> bool {
        self.0.ip().to_canonical().is_loopback()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let here = |port: &str| Some(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port.parse().ok()?));
        let address = text.parse().ok().or_else(|| here(text.strip_prefix("localhost:").unwrap_or(text)));
        address.map(Self).ok_or_else(|| {
            "expected an IP address and port, such as 127.0.0.1:7462 (loopback only) or 0.0.0.0:7462 (all interfaces)".to_owned()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_of_this_host_unless_it_says_otherwise() {
        for (text, shown, is_of_this_host) in [
            ("7462", "127.0.0.1:7462", true),
            ("localhost:80", "127.0.0.1:80", true),
            ("127.0.0.2:1", "127.0.0.2:1", true),
            ("[::1]:1", "[::1]:1", true),
            ("0.0.0.0:1", "0.0.0.0:1", false),
            ("[::]:1", "[::]:1", false),
            ("10.0.0.7:1", "10.0.0.7:1", false),
        ] {
            let address: Address = text.parse().expect(text);
            assert_eq!((&*address.to_string(), address.is_of_this_host()), (shown, is_of_this_host));
        }
        for text in ["", ":7462", "web-1:7462", "127.0.0.1", "99999", "http://127.0.0.1:1"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }
}

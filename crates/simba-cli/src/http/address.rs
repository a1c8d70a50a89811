//! The value of `--listen`: the address of the HTTP server.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Parses `127.0.0.1:7462`, `[::]:7462`, `localhost:7462`, or the port alone for this host only.
pub(crate) fn parse(text: &str) -> Result<SocketAddr, &'static str> {
    let here = |port: &str| Some(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port.parse().ok()?));
    let address = text.parse().ok().or_else(|| here(text.trim_prefix("localhost:")));
    address.ok_or(
        "expected an IP address and port, such as 127.0.0.1:7462 (loopback only) or 0.0.0.0:7462 (all interfaces)",
    )
}

/// Whether only processes of this host can reach this address.
pub(super) fn is_of_this_host(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_of_this_host_unless_it_says_otherwise() {
        for (text, shown, is_local) in [
            ("7462", "127.0.0.1:7462", true),
            ("localhost:80", "127.0.0.1:80", true),
            ("127.0.0.2:1", "127.0.0.2:1", true),
            ("[::1]:1", "[::1]:1", true),
            ("0.0.0.0:1", "0.0.0.0:1", false),
            ("[::]:1", "[::]:1", false),
            ("10.0.0.7:1", "10.0.0.7:1", false),
        ] {
            let address = parse(text).expect(text);
            assert_eq!((&*address.to_string(), is_of_this_host(address)), (shown, is_local));
        }
        for text in ["", ":7462", "web-1:7462", "127.0.0.1", "99999", "http://127.0.0.1:1"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}

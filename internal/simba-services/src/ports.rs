//! Ports for private servers.

use std::{
    collections::hash_map::RandomState,
    hash::BuildHasher,
    net::{Ipv4Addr, TcpListener, UdpSocket},
    ops::Range,
    sync::{Mutex, PoisonError},
};

const FIRST: u16 = 16_000;
const BLOCKS: u64 = 400;
const BLOCK: u16 = 40;

/// The rest of this process's current block of ports, and the reservations of all its blocks.
static RESERVED: Mutex<(Range<u16>, Vec<UdpSocket>)> = Mutex::new((0..0, Vec::new()));

/// A loopback port that is free now, and is given to no other test of any process, also while no server
/// listens there: one that was killed gets it back, and a member of an ensemble may need its own only when it
/// leads. It lies below the ports that the kernel gives to outgoing connections.
///
/// # Panics
/// If a thousand ports in a row are taken.
#[must_use]
pub fn free_port() -> u16 {
    let (block, reservations) = &mut *RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    for attempt in 0..1_000 {
        match block.next() {
            Some(port) if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() => return port,
            Some(_) => {}
            None => {
                let number = RandomState::new().hash_one(attempt) % BLOCKS;
                let first = FIRST + BLOCK * u16::try_from(number).unwrap_or_default();
                // No server uses UDP, so a socket on the first port reserves the block until this process
                // exits.
                if let Ok(reservation) = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)) {
                    reservations.push(reservation);
                    *block = first..first + BLOCK;
                }
            }
        }
    }
    panic!("no port from {FIRST} on is free")
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_port_is_given_twice() {
        let mut ports: Vec<u16> = (0..500).map(|_| super::free_port()).collect();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 500);
        let is_reserved =
            |port: &u16| std::net::UdpSocket::bind(("127.0.0.1", port - port % super::BLOCK)).is_err();
        assert!(ports.iter().all(is_reserved), "other processes could take them");
    }
}

//! Loopback ports for the servers of tests.

use std::collections::btree_map::{BTreeMap, Entry};
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

/// The ports of test clusters. They lie above those of the `demo` tests and below the ephemeral
/// range (from 49152 in RFC 6335, from 32768 on Linux). Otherwise an outgoing connection could
/// take the port of a killed node before it restarts.
const PORTS: std::ops::Range<u32> = 24_000..32_000;
/// A test program reserves this many ports at once, because each reservation takes a descriptor.
const BLOCK_PORTS: u16 = 100;

/// Returns whether a server could listen on this loopback port.
///
/// The probe must not listen itself. A child that another thread is starting holds a copy of it
/// for a moment, and a listening copy would keep the server out.
pub(crate) fn is_free(port: u16) -> bool {
    let probe = tokio::net::TcpSocket::new_v4().expect("a socket");
    probe.set_reuseaddr(true).and_then(|()| probe.bind((Ipv4Addr::LOCALHOST, port).into())).is_ok()
}

/// Reserves the block of `port` until this program ends. Returns false if another one has it.
///
/// The port of a killed node looks free, so probing alone would let another program take it. The
/// UDP port at the start of the block serves as a lock.
fn reserve(port: u16) -> bool {
    static LOCKS: Mutex<BTreeMap<u16, UdpSocket>> = Mutex::new(BTreeMap::new());
    let first = port - port % BLOCK_PORTS;
    match LOCKS.lock().expect("no holder panics").entry(first) {
        Entry::Occupied(_) => true,
        Entry::Vacant(block) => UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).map(|lock| block.insert(lock)).is_ok(),
    }
}

/// Returns a different free loopback port on each call, outside the ephemeral range.
pub fn free_port() -> u16 {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let count = PORTS.end - PORTS.start;
    // The nodes of the previous test program may still be stopping.
    let start = std::process::id().wrapping_mul(97);
    (0..count)
        .map(|_| start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % count + PORTS.start)
        .map(|port| port as u16)
        .find(|port| reserve(*port) && is_free(*port))
        .expect("loopback has free ports")
}

//! A TCP proxy whose connections a test can break, silence or slow down.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use crate::ports::free_port;
use crate::process::ProcessCluster;

/// Forwards connections from [`Proxy::address`] until the process exits.
pub struct Proxy {
    /// The listening address.
    pub address: SocketAddr,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    links: Mutex<Vec<Weak<Link>>>,
    /// Bytes forwarded to the target.
    passed: AtomicU64,
    /// 0 means no limit.
    bytes_per_second: AtomicU64,
    delay_ms: AtomicU64,
    is_blackhole: AtomicBool,
}

/// One forwarded connection.
struct Link {
    client: TcpStream,
    server: TcpStream,
    is_silent: AtomicBool,
}

/// Routes the traffic within a prepared cluster through proxies. Returns one for each
/// node, which carries the connections that the others open to it.
pub fn in_front_of(cluster: &ProcessCluster) -> Vec<Proxy> {
    let proxies: Vec<Proxy> = cluster.nodes.iter().map(|node| Proxy::new(free_port(), node.grpc)).collect();
    for node in &cluster.nodes {
        let path = node.directory.join("bindery.toml");
        let mut text = std::fs::read_to_string(&path).expect("the configuration");
        for (peer, proxy) in cluster.nodes.iter().zip(&proxies) {
            text = text.replace(&format!("{}={}", peer.name, peer.grpc), &format!("{}={}", peer.name, proxy.address));
        }
        std::fs::write(&path, text).expect("the configuration");
    }
    proxies
}

impl Proxy {
    /// Starts a proxy for `target`, which need not be listening yet.
    pub fn new(port: u16, target: SocketAddr) -> Proxy {
        let listener = TcpListener::bind(("127.0.0.1", port)).expect("a free port");
        let address = listener.local_addr().expect("a bound socket");
        let state = Arc::new(State::default());
        let own = state.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                // If the target is down, close the client's connection.
                if let Ok(server) = TcpStream::connect(target) {
                    own.forward(client, server);
                }
            }
        });
        Proxy { address, state }
    }

    /// Returns the number of bytes forwarded to the target so far.
    pub fn passed(&self) -> u64 {
        self.state.passed.load(Ordering::Relaxed)
    }

    /// Closes all open connections. New connections still work.
    pub fn cut(&self) {
        self.state.links.lock().iter().filter_map(Weak::upgrade).for_each(|link| link.close());
    }

    /// Silences all open connections for good. Neither end learns when the other closes. New
    /// connections still work.
    pub fn half_open(&self) {
        for link in self.state.links.lock().iter().filter_map(Weak::upgrade) {
            link.is_silent.store(true, Ordering::Relaxed);
        }
    }

    /// While `on`, silences open and new connections, as [`Proxy::half_open`] does.
    pub fn blackhole(&self, on: bool) {
        self.state.is_blackhole.store(on, Ordering::Relaxed);
        if on {
            self.half_open();
        }
    }

    /// Holds back everything on its way to the target.
    pub fn delay(&self, ms: u64) {
        self.state.delay_ms.store(ms, Ordering::Relaxed);
    }

    /// Limits the rate of each connection towards the target. `None` lifts the limit.
    pub fn throttle(&self, bytes_per_second: Option<u64>) {
        self.state.bytes_per_second.store(bytes_per_second.unwrap_or(0), Ordering::Relaxed);
    }
}

impl State {
    fn forward(self: &Arc<Self>, client: TcpStream, server: TcpStream) {
        for socket in [&client, &server] {
            socket.set_nodelay(true).expect("a TCP socket");
        }
        let mut links = self.links.lock();
        let link = Arc::new(Link { client, server, is_silent: self.is_blackhole.load(Ordering::Relaxed).into() });
        links.retain(|link| link.strong_count() > 0);
        links.push(Arc::downgrade(&link));
        let (state, back) = (self.clone(), link.clone());
        std::thread::spawn(move || link.pass(&link.client, &link.server, |bytes| state.admit(bytes)));
        std::thread::spawn(move || back.pass(&back.server, &back.client, |_| ()));
    }

    /// Delays and counts bytes on their way to the target.
    fn admit(&self, bytes: u64) {
        if let Some(us) = (bytes * 1_000_000).checked_div(self.bytes_per_second.load(Ordering::Relaxed)) {
            std::thread::sleep(Duration::from_micros(us));
        }
        std::thread::sleep(Duration::from_millis(self.delay_ms.load(Ordering::Relaxed)));
        self.passed.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl Link {
    fn pass(&self, mut from: &TcpStream, mut to: &TcpStream, admit: impl Fn(u64)) {
        let mut buffer = vec![0; 16 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            if self.is_silent.load(Ordering::Relaxed) {
                continue;
            }
            admit(length as u64);
            if to.write_all(&buffer[..length]).is_err() {
                break;
            }
        }
        if !self.is_silent.load(Ordering::Relaxed) {
            self.close();
        }
    }

    fn close(&self) {
        for socket in [&self.client, &self.server] {
            // The socket may already be closed.
            let _ = socket.shutdown(Shutdown::Both);
        }
    }
}

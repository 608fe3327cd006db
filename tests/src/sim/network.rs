//! A simulated network with TCP semantics. Lost packets are retransmitted and arrive in order.
//! During a partition, packets wait until the link heals or an endpoint times out.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::faulty_file::Rng;

/// The retransmission timeout (RFC 6298). Linux uses a minimum of 200 ms.
const RETRANSMIT_US: u64 = 200_000;
/// What a response counts for on a throttled link.
const USUAL_RESPONSE_BYTES: u64 = 100;

/// The indexes of the two ends of a connection.
const DIALLER: usize = 0;
const LISTENER: usize = 1;

/// One direction of the path between two hosts.
#[derive(Clone, Copy)]
struct Link {
    cut: bool,
    least_us: u64,
    most_us: u64,
    /// Packet loss per thousand.
    lost: u64,
    /// Until this time, each byte occupies the link for `byte_us`.
    throttled_until_us: u64,
    byte_us: u64,
    busy_until_us: u64,
}

enum Piece {
    Knock,
    Open,
    Bytes(Vec<u8>),
    /// The peer closed the connection.
    End,
    /// The peer reset the connection.
    Reset,
}

/// The inbound half of one end of a connection.
#[derive(Default)]
struct Pipe {
    arriving: VecDeque<(u64, Piece)>,
    last_at_us: u64,
    ready: VecDeque<Vec<u8>>,
    /// The read offset in the first buffer of `ready`.
    read: usize,
    open: bool,
    ended: Option<bool>,
    waker: Option<Waker>,
}

struct Connection {
    hosts: [usize; 2],
    to: [Pipe; 2],
    gone: [bool; 2],
    /// One host lost power. Its peer finds out only when that host reboots.
    orphan: bool,
    /// No packet arrives any more, and neither end is told.
    silent: bool,
}

#[derive(Default)]
struct Port {
    listening: bool,
    knocked: VecDeque<u64>,
    waker: Option<Waker>,
}

struct State {
    now_us: u64,
    rng: Rng,
    links: Vec<Vec<Link>>,
    ports: Vec<Port>,
    connections: BTreeMap<u64, Connection>,
    next: u64,
    /// Pending deliveries as (time, sequence number, connection, end).
    due: BinaryHeap<Reverse<(u64, u64, u64, usize)>>,
}

/// A shared handle to the network.
#[derive(Clone)]
pub struct Net {
    state: Arc<Mutex<State>>,
}

impl Net {
    /// Creates a network with a latency between `least_us` and `most_us`.
    pub fn new(hosts: usize, seed: u64, least_us: u64, most_us: u64) -> Net {
        let link = Link { cut: false, least_us, most_us, lost: 0, throttled_until_us: 0, byte_us: 0, busy_until_us: 0 };
        let state = State {
            now_us: 0,
            rng: Rng::new(seed),
            links: vec![vec![link; hosts]; hosts],
            ports: (0..hosts).map(|_| Port::default()).collect(),
            connections: BTreeMap::new(),
            next: 0,
            due: BinaryHeap::new(),
        };
        Net { state: Arc::new(Mutex::new(state)) }
    }

    /// Returns the time since the simulation began.
    pub fn now_us(&self) -> u64 {
        self.state.lock().now_us
    }

    /// Advances the time to `now_us` and delivers the packets that are due.
    pub fn advance(&self, now_us: u64) {
        let mut state = self.state.lock();
        state.now_us = now_us;
        while let Some(Reverse((at, _, id, end))) = state.due.peek().copied()
            && at <= now_us
        {
            state.due.pop();
            state.deliver(id, end);
        }
    }

    /// Cuts or heals one direction of a link.
    pub fn cut(&self, from: usize, to: usize, cut: bool) {
        let mut state = self.state.lock();
        state.links[from][to].cut = cut;
        if !cut {
            state.send_again(from, to);
        }
    }

    /// Sets a link's latency range and its packet loss per thousand.
    pub fn quality(&self, from: usize, to: usize, least_us: u64, most_us: u64, lost: u64) {
        let link = &mut self.state.lock().links[from][to];
        (link.least_us, link.most_us, link.lost) = (least_us, most_us, lost);
    }

    /// Resets all connections between two hosts, like a firewall that has lost its state.
    pub fn reset(&self, a: usize, b: usize) {
        let mut state = self.state.lock();
        for connection in state.connections.values_mut() {
            if connection.hosts == [a, b] || connection.hosts == [b, a] {
                connection.to.iter_mut().for_each(|pipe| pipe.end(true));
            }
        }
    }

    /// Leaves all present connections of a host half-open for good. New connections work.
    pub fn silence(&self, host: usize) {
        for connection in self.state.lock().connections.values_mut() {
            connection.silent |= connection.hosts.contains(&host);
        }
    }

    /// Limits the rate of a link, which its connections share, until `until_us`.
    pub fn throttle(&self, from: usize, to: usize, bytes_per_second: u64, until_us: u64) {
        let link = &mut self.state.lock().links[from][to];
        (link.byte_us, link.throttled_until_us) = (1_000_000 / bytes_per_second, until_us);
    }

    /// Takes a host down. With `silent`, as in a power failure, its peers get no reset until it
    /// reboots.
    pub fn crash(&self, host: usize, silent: bool) {
        let mut state = self.state.lock();
        state.ports[host] = Port::default();
        let ids: Vec<u64> = state.connections.keys().copied().collect();
        for id in ids {
            let connection = state.connections.get_mut(&id).expect("just listed");
            let Some(end) = connection.hosts.iter().position(|h| *h == host) else { continue };
            connection.gone[end] = true;
            if silent {
                connection.orphan = true;
            } else {
                state.send(id, 1 - end, Piece::Reset);
            }
        }
    }

    /// Resets the half-open connections to a host that has rebooted.
    pub fn boot(&self, host: usize) {
        let mut state = self.state.lock();
        let orphans: Vec<(u64, usize)> = state
            .connections
            .iter()
            .filter(|(_, c)| c.orphan)
            .filter_map(|(id, c)| Some((*id, c.hosts.iter().position(|h| *h == host)?)))
            .filter(|(id, end)| state.connections[id].gone[*end])
            .collect();
        for (id, end) in orphans {
            state.connections.get_mut(&id).expect("just listed").orphan = false;
            state.send(id, 1 - end, Piece::Reset);
        }
    }

    /// Opens a connection from one host to another.
    pub async fn connect(&self, from: usize, to: usize) -> io::Result<Stream> {
        let id = {
            let mut state = self.state.lock();
            let id = state.next;
            state.next += 1;
            let connection = Connection {
                hosts: [from, to],
                to: [Pipe::default(), Pipe::default()],
                gone: [false, false],
                orphan: false,
                silent: false,
            };
            state.connections.insert(id, connection);
            state.send(id, LISTENER, Piece::Knock);
            id
        };
        let stream = Stream { net: self.clone(), id, end: DIALLER, dialler: from };
        std::future::poll_fn(|cx| {
            let mut state = self.state.lock();
            let Some(pipe) = state.pipe(id, DIALLER) else { return Poll::Ready(Err(refused())) };
            match (pipe.open, pipe.ended) {
                (_, Some(_)) => Poll::Ready(Err(refused())),
                (true, None) => Poll::Ready(Ok(())),
                (false, None) => {
                    pipe.waker = Some(cx.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await?;
        Ok(stream)
    }

    /// Makes the host accept connections.
    pub fn listen(&self, host: usize) {
        self.state.lock().ports[host].listening = true;
    }

    /// Waits for the next incoming connection.
    pub async fn accept(&self, host: usize) -> Stream {
        let id = std::future::poll_fn(|cx| {
            let port = &mut self.state.lock().ports[host];
            match port.knocked.pop_front() {
                Some(id) => Poll::Ready(id),
                None => {
                    port.waker = Some(cx.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await;
        // A connection that has already ended carries no request.
        let dialler = self.state.lock().connections.get(&id).map_or(host, |connection| connection.hosts[DIALLER]);
        Stream { net: self.clone(), id, end: LISTENER, dialler }
    }
}

/// Recognises RST_STREAM frames with the code STREAM_CLOSED. h2 answers a late frame with one once
/// it has forgotten that it reset the stream, after a second of real time. The peer gets the first
/// reset anyway, and the extra packet would make the trace depend on the machine's speed.
fn is_repeated_reset(bytes: &[u8]) -> bool {
    bytes.chunks(13).all(|frame| matches!(frame, [0, 0, 4, 3, 0, _, _, _, _, 0, 0, 0, 5]))
}

fn refused() -> io::Error {
    io::ErrorKind::ConnectionRefused.into()
}

impl Pipe {
    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn end(&mut self, reset: bool) {
        self.ended.get_or_insert(reset);
        self.wake();
    }
}

impl State {
    fn pipe(&mut self, id: u64, end: usize) -> Option<&mut Pipe> {
        self.connections.get_mut(&id).map(|connection| &mut connection.to[end])
    }

    /// Queues a packet for one end of a connection.
    fn send(&mut self, id: u64, end: usize, piece: Piece) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let link = &mut self.links[connection.hosts[1 - end]][connection.hosts[end]];
        let mut takes_us = link.least_us + self.rng.below(link.most_us - link.least_us + 1);
        if let Piece::Bytes(bytes) = &piece
            && self.now_us < link.throttled_until_us
        {
            // Responses carry the real date, so their sizes differ between runs of one seed.
            let size = if end == LISTENER { bytes.len() as u64 } else { USUAL_RESPONSE_BYTES };
            let sent_us = link.busy_until_us.max(self.now_us) + size * link.byte_us;
            link.busy_until_us = sent_us.min(link.throttled_until_us);
            takes_us += link.busy_until_us - self.now_us;
        }
        let mut again_us = RETRANSMIT_US;
        while link.lost > 0 && self.rng.below(1000) < link.lost {
            takes_us += again_us;
            again_us *= 2;
        }
        let pipe = &mut connection.to[end];
        // Delivery is in order, so a lost packet delays the ones behind it.
        pipe.last_at_us = pipe.last_at_us.max(self.now_us + takes_us);
        pipe.arriving.push_back((pipe.last_at_us, piece));
        self.next += 1;
        self.due.push(Reverse((pipe.last_at_us, self.next, id, end)));
    }

    /// Schedules the retransmission of the packets that are queued on a healed link.
    fn send_again(&mut self, from: usize, to: usize) {
        let ids: Vec<u64> = self.connections.keys().copied().collect();
        for id in ids {
            let connection = self.connections.get_mut(&id).expect("just listed");
            for end in [DIALLER, LISTENER] {
                let here = connection.hosts[1 - end] == from && connection.hosts[end] == to;
                if !here || connection.to[end].arriving.is_empty() {
                    continue;
                }
                let pipe = &mut connection.to[end];
                pipe.last_at_us = pipe.last_at_us.max(self.now_us + self.rng.below(2 * RETRANSMIT_US));
                let at = pipe.last_at_us;
                pipe.arriving.iter_mut().for_each(|(due, _)| *due = at);
                self.next += 1;
                self.due.push(Reverse((at, self.next, id, end)));
            }
        }
    }

    fn deliver(&mut self, id: u64, end: usize) {
        while let Some(connection) = self.connections.get_mut(&id) {
            let hosts = connection.hosts;
            if connection.silent || self.links[hosts[1 - end]][hosts[end]].cut {
                return;
            }
            let pipe = &mut connection.to[end];
            if pipe.arriving.front().is_none_or(|(at, _)| *at > self.now_us) {
                if connection.gone == [true, true] && !connection.orphan {
                    self.connections.remove(&id);
                }
                return;
            }
            match pipe.arriving.pop_front().map(|(_, piece)| piece) {
                Some(Piece::Bytes(bytes)) => {
                    pipe.ready.push_back(bytes);
                    pipe.wake();
                }
                Some(Piece::Open) => {
                    pipe.open = true;
                    pipe.wake();
                }
                Some(Piece::End) => pipe.end(false),
                Some(Piece::Reset) => pipe.end(true),
                Some(Piece::Knock) => self.knock(id),
                None => return,
            }
        }
    }

    /// Handles an incoming connection request.
    fn knock(&mut self, id: u64) {
        let connection = &self.connections[&id];
        let port = &mut self.ports[connection.hosts[LISTENER]];
        if !port.listening {
            self.connections.get_mut(&id).expect("just seen").gone[LISTENER] = true;
            return self.send(id, DIALLER, Piece::Reset);
        }
        port.knocked.push_back(id);
        if let Some(waker) = port.waker.take() {
            waker.wake();
        }
        self.send(id, DIALLER, Piece::Open);
    }
}

/// One end of a connection.
pub struct Stream {
    net: Net,
    id: u64,
    end: usize,
    dialler: usize,
}

/// The host that opened a connection.
#[derive(Clone, Copy)]
pub struct Dialler(pub usize);

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut state = self.net.state.lock();
        let Some(pipe) = state.pipe(self.id, self.end) else {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        };
        let mut any = false;
        while let Some(first) = pipe.ready.front()
            && buffer.remaining() > 0
        {
            let rest = &first[pipe.read..];
            let taken = rest.len().min(buffer.remaining());
            buffer.put_slice(&rest[..taken]);
            any = true;
            pipe.read += taken;
            if pipe.read == first.len() {
                pipe.ready.pop_front();
                pipe.read = 0;
            }
        }
        match pipe.ended {
            _ if any => Poll::Ready(Ok(())),
            Some(false) => Poll::Ready(Ok(())),
            Some(true) => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
            None => {
                pipe.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut state = self.net.state.lock();
        match state.pipe(self.id, self.end) {
            Some(pipe) if pipe.ended != Some(true) => {
                if !is_repeated_reset(bytes) {
                    state.send(self.id, 1 - self.end, Piece::Bytes(bytes.to_vec()));
                }
                Poll::Ready(Ok(bytes.len()))
            }
            _ => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.net.state.lock().send(self.id, 1 - self.end, Piece::End);
        Poll::Ready(Ok(()))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let mut state = self.net.state.lock();
        let Some(connection) = state.connections.get_mut(&self.id) else { return };
        // `Net::crash` has already dealt with this end.
        if std::mem::replace(&mut connection.gone[self.end], true) {
            return;
        }
        if connection.gone[1 - self.end] {
            state.connections.remove(&self.id);
        } else {
            state.send(self.id, 1 - self.end, Piece::Reset);
        }
    }
}

impl tonic::transport::server::Connected for Stream {
    type ConnectInfo = Dialler;

    fn connect_info(&self) -> Dialler {
        Dialler(self.dialler)
    }
}

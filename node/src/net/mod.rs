//! Connection handling that several listeners share.
//!
//! `transport` is a client's stream, with or without TLS. `lobby` limits the number of
//! unauthenticated connections. `accept` waits out a lack of file descriptors. `proxy` reads a
//! load balancer's header.

pub mod accept;
pub mod lobby;
pub mod proxy;
pub mod transport;

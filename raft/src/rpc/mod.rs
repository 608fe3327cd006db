//! Sends openraft's messages over gRPC. `service` receives them.
//!
//! Read `envelope`, `channels`, `addresses`, `laggards`, `stalls`, `breaks` and `large`, then
//! `client` and `snapshot_send`.

pub(crate) mod addresses;
pub(crate) mod breaks;
pub(crate) mod channels;
pub(crate) mod client;
pub(crate) mod envelope;
pub(crate) mod laggards;
mod large;
pub(crate) mod snapshot_send;
pub(crate) mod stalls;

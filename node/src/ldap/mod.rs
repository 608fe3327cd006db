//! The LDAP front end. It does not know how entries are stored or replicated.
//!
//! A request passes through these modules in order:
//!
//! * `listener` accepts the connection. `ports` closes the listeners while the node is behind.
//! * `handshake` gives it a turn to set up TLS.
//! * `session` reads whole messages from the socket and writes the responses.
//! * `dispatch` decodes a message, and checks it with `link` and `controls`.
//! * `op` runs the operation. It uses `convert` for filters and `accounts` for password policies.
//! * `chain` replicates writes that have arrived together.
//! * `respond` chooses the result code and encodes the response. `advice` completes refusals.
//!
//! `connection` holds the state of one client, and `server` the state that all clients share.
//! `transaction` and `scram` keep what spans several requests, and `pass_through` asks other
//! servers. `slots` and `idle` ration connections, and `lane` processor time. `large`, `unsent`,
//! `held` and `long_search` ration memory.

mod accounts;
mod advice;
mod chain;
mod connection;
mod controls;
mod convert;
mod dispatch;
mod handshake;
mod held;
mod idle;
mod lane;
mod large;
mod link;
mod listener;
mod long_search;
mod op;
mod pass_through;
mod ports;
mod respond;
mod scram;
mod server;
mod session;
mod slots;
mod transaction;
mod unsent;

pub use listener::ListenError;
pub use pass_through::PassThrough;
pub use ports::{Ports, listen};
pub use server::{Server, ServerParts};
pub use slots::Capacity;

//! The LDAP front end. It does not know how entries are stored or replicated.
//!
//! A request passes through these modules in order:
//!
//! * `listener` accepts the connection, and `proxy` reads a load balancer's header.
//! * `session` reads whole messages from the socket and writes the responses.
//! * `dispatch` decodes a message, and checks it with `link` and `controls`.
//! * `op` runs the operation. It uses `convert` for filters and `accounts` for password policies.
//! * `respond` chooses the result code and encodes the response. `advice` completes refusals.
//!
//! `connection` holds the state of one client, and `server` the state that all clients share.
//! `idle`, `lane`, `large` and `unsent` ration connections, processor time and memory.

mod accounts;
mod advice;
mod connection;
mod controls;
mod convert;
mod dispatch;
mod idle;
mod lane;
mod large;
mod link;
mod listener;
mod op;
mod proxy;
mod respond;
mod server;
mod session;
mod unsent;

pub use listener::{ListenError, listen, serve};
pub use server::{Server, ServerParts};

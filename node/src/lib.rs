//! The `bindery` program. It is a library only so that it is compiled once, however it is linked.
//!
//! Each module imports only modules that come later in this list:
//!
//! * `cli` parses the command line, and `command` implements the subcommands.
//! * `run` starts and stops a node.
//! * `admin` (gRPC) and `ldap` are the two front ends.
//! * `observe` provides metrics, health checks and the access log.
//! * `replica` connects the directory to the Raft log.
//! * `password`, `net`, `tls`, `config`, `host`, `limits` and `error` support all of these.
//!
//! To follow the start of a node, read `command::serve` and `run`. A request passes through
//! `ldap::session`, `ldap::dispatch` and `ldap::op`. A search then gets its view from
//! `replica::read`. A write enters the log in `replica::write`, and `replica::machine` applies it.

// These macros panic on a closed pipe and pass control characters through. Use `output`.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod admin;
mod cli;
mod command;
mod config;
mod error;
mod host;
mod ldap;
mod limits;
mod net;
mod observe;
mod password;
mod replica;
mod run;
mod tls;

use std::process::ExitCode;

/// Parses the command line and runs the subcommand.
pub fn main() -> ExitCode {
    cli::main(cli::parse())
}

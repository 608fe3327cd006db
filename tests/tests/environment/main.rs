//! Tests that a node stays up when its environment misbehaves: networks, disks, peers and clients.

mod authority;
mod clients;
mod costs;
mod crowds;
mod hung_disk;
mod isolation;
mod loads;
mod password_flood;
mod peers;
mod pipelined;
mod raft_log;
mod reactors;
mod startup;

use bindery_tests::support;

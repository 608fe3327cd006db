//! Tests that a node stays up when its environment misbehaves: networks, disks, peers and clients.

mod clients;

use bindery_tests::support;

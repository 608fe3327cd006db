//! Tests that a node stays up when its environment misbehaves: networks, disks, peers and clients.

use bindery_tests::support;

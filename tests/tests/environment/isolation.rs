//! The tests leave alone whatever else runs on the machine.

use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;

use bindery_tests::ports::free_port;
use bindery_tests::process::{ClusterOptions, ProcessCluster, binary};

#[test]
fn a_test_node_takes_no_variables_from_the_shell() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let output = cluster.nodes[0].output();
    assert!(!output.contains("is not a setting"), "{output}");
}

#[test]
fn tests_stay_away_from_the_directory_that_the_shell_names() {
    let data = tempfile::tempdir().unwrap();
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--nocapture", "a_test_node_takes_no_variables"]).env("BINDERY_BIN", binary());
    let harmless = test.env("BINDERY_SEED", "1").output().unwrap();
    assert!(harmless.status.success(), "{harmless:?}");
    let refused = test.env("BINDERY_DATA", data.path()).output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("unset BINDERY_DATA"), "{refused:?}");
    assert_eq!(data.path().read_dir().unwrap().count(), 0);
}

#[test]
fn test_programs_do_not_share_a_block_of_ports() {
    let lock = |block: u16| UdpSocket::bind((Ipv4Addr::LOCALHOST, block * 100));
    let own = free_port() / 100;
    assert!(lock(own).is_err(), "another program could take this block");
    // Act as another program that holds the next free block.
    let (taken, _lock) = (own..).find_map(|block| Some((block, lock(block).ok()?))).unwrap();
    assert!((0..200).all(|_| free_port() / 100 != taken));
}

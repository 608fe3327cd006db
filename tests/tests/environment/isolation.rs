//! The tests leave alone whatever else runs on the machine.

use std::process::Command;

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

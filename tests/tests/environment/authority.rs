//! A certificate authority that nears its end.

use std::process::Command;

use bindery_tests::process::binary;

use crate::support::*;

#[test]
fn a_renewed_authority_has_a_new_serial_number_and_reaches_every_copy() {
    for renewal in [&["renew", "c"][..], &["init", "c", "node1"]] {
        let folder = tempfile::tempdir().unwrap();
        let certs = |arguments: &[&str]| bindery(&["certs"]).args(arguments).current_dir(&folder).output().unwrap();
        let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
        let serial = || text(&certs(&["show", "c/ca.crt"])).split_once("serial ").unwrap().1.to_owned();
        // After nine years the authority is due, but the nodes' certificates are not.
        let mut long_ago = Command::new("faketime");
        long_ago.args(["-m", "-f", "-9y"]).arg(binary()).env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        match long_ago.args(["certs", "init", "c", "node1", "node2", "--days", "3650"]).current_dir(&folder).output() {
            Ok(output) => succeeds(&output, "new authority"),
            Err(why) => return println!("SKIPPED: faketime: {why}"),
        }
        succeeds(&certs(&["init", "other", "node1"]), "new authority");
        let bundle = || read("other/ca.crt") + &read("c/ca.crt");
        std::fs::write(folder.path().join("c/node2/ca.crt"), bundle()).unwrap();
        let before = serial();

        succeeds(&certs(renewal), "node1: kept");
        assert_ne!(serial(), before);
        assert_eq!(read("c/node1/ca.crt"), read("c/ca.crt"));
        assert_eq!(read("c/admin/ca.crt"), read("c/ca.crt"));
        assert_eq!(read("c/node2/ca.crt"), bundle());
    }
}

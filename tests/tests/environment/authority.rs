//! Later runs of `bindery certs` in a directory that has certificates.

use std::os::unix::fs::MetadataExt;
use std::process::Command;

use bindery_tests::process::binary;
use bindery_tests::skip;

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
            Err(why) => return skip(format_args!("faketime: {why}")),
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

#[test]
fn a_node_that_is_added_later_gets_the_same_authority_and_password() {
    let folder = tempfile::tempdir().unwrap();
    let init = |arguments: &[&str]| {
        let common = ["certs", "init", "c", "--admin-password", "password"];
        bindery(&common).args(arguments).current_dir(&folder).output().unwrap()
    };
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    succeeds(&init(&["node1", "--ca", "stick"]), "generated the initial administrator password");
    std::fs::remove_file(folder.path().join("password")).unwrap();

    fails(&init(&["node2", "--ca", "stikc"]), "stikc has no CA");
    // Compose does not keep this copy.
    std::fs::remove_file(folder.path().join("c/ca.crt")).unwrap();
    fails(&init(&["node1", "--ca", "lost"]), "lost has no CA");
    assert_eq!(read("c/admin/ca.crt"), read("stick/ca.crt"));

    succeeds(&init(&["node2", "--ca", "stick"]), "node2: new certificate");
    assert_eq!(read("c/node2/admin-password"), read("c/node1/admin-password"));
    assert!(!folder.path().join("password").exists());
}

#[test]
fn a_kept_certificate_goes_to_the_requested_owner() {
    if !rustix::process::geteuid().is_root() {
        return skip("only root can give files away");
    }
    let folder = tempfile::tempdir().unwrap();
    let certs = |arguments: &[&str]| bindery(&["certs"]).args(arguments).current_dir(&folder).output().unwrap();
    succeeds(&certs(&["init", "c", "node1"]), "new authority");
    for (command, owner) in [(&["init", "c", "node1"][..], 65532), (&["renew", "c"], 65533)] {
        succeeds(&certs(&[command, &["--owner", &owner.to_string()]].concat()), "node1: kept");
        assert_eq!(std::fs::metadata(folder.path().join("c/node1/tls.key")).unwrap().uid(), owner);
    }
}

#[test]
fn a_new_certificate_keeps_the_trust_in_a_second_authority() {
    let folder = tempfile::tempdir().unwrap();
    let certs = |arguments: &[&str]| bindery(&["certs"]).args(arguments).current_dir(&folder).output().unwrap();
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    for name in ["old", "new"] {
        succeeds(&certs(&["init", name, "node1", "node2"]), "new authority");
    }
    let both = read("old/ca.crt") + &read("new/ca.crt");
    std::fs::write(folder.path().join("old/node1/ca.crt"), &both).unwrap();
    std::fs::write(folder.path().join("old/node2/ca.crt"), read("new/ca.crt")).unwrap();
    succeeds(&certs(&["renew", "old", "--all"]), "node1/ca.crt: still trusts another CA too");
    assert_eq!([read("old/node1/ca.crt"), read("old/node2/ca.crt")], [both, read("old/ca.crt")]);
    succeeds(&certs(&["renew", "old", "--ca", "new"]), "node1: this replaces a certificate of another CA");
}

#[test]
fn an_interrupted_command_is_completed_or_explained() {
    let folder = tempfile::tempdir().unwrap();
    let certs = |arguments: &[&str]| bindery(&["certs"]).args(arguments).current_dir(&folder).output().unwrap();
    let path = |name: &str| folder.path().join(name);
    succeeds(&certs(&["init", "c", "node1", "node2"]), "new authority");
    std::fs::copy(path("c/node2/tls.key"), path("c/node1/tls.key")).unwrap();
    succeeds(&certs(&["renew", "c"]), "node1: new certificate");
    std::fs::remove_file(path("c/ca.crt")).unwrap();
    fails(&certs(&["init", "c", "node1"]), "copy it from a node's directory");
    std::fs::copy(path("c/node1/ca.crt"), path("c/ca.crt")).unwrap();
    succeeds(&certs(&["init", "c", "node1"]), "node1: kept");
}

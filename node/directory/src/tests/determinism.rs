//! Tests that the same log produces the same directory, however it is split into batches.

use super::*;
use crate::change::op::account;
use crate::change::op::index_change;
use crate::change::op::verify;
use crate::command::ChangeKind::{Add, Replace};
use crate::command::PasswordEvent;

fn history() -> Node {
    let mut node = Node::new();
    node.add_ou("ou=a,dc=example,dc=com").unwrap();
    node.add_ou("ou=b,dc=example,dc=com").unwrap();
    for at in 0..40 {
        let dn = format!("uid=p{at},ou=a,dc=example,dc=com");
        node.add_person(&dn).unwrap();
        node.modify(&dn, &[(Add, "mail", &[&format!("p{at}@x"), "shared@x"])]).unwrap();
        if at % 3 == 0 {
            node.rename(&dn, &format!("uid=q{at}"), at % 2 == 0, Some("ou=b,dc=example,dc=com")).unwrap();
        }
        if at % 5 == 0 {
            let _ = node.delete(&dn);
        }
        let _ = node.modify("ou=b,dc=example,dc=com", &[(Replace, "description", &[&format!("{at}")])]);
        let _ = node.add_ou("ou=b,dc=example,dc=com");
    }
    // Grow a posting list past the length at which its encoding changes, then shrink it again.
    for at in 0..80 {
        node.add_ou(&format!("ou=many{at},ou=a,dc=example,dc=com")).unwrap();
    }
    for at in 0..60 {
        node.delete(&format!("ou=many{at},ou=a,dc=example,dc=com")).unwrap();
        if at % 20 == 0 {
            node.run(verify::prepare(&ADMIN).unwrap()).unwrap();
        }
    }
    let policy: [(&str, &[&str]); 5] = [
        ("objectClass", &["device", "pwdPolicy"]),
        ("pwdAttribute", &["userPassword"]),
        ("pwdLockout", &["TRUE"]),
        ("pwdMaxFailure", &["3"]),
        ("pwdInHistory", &["2"]),
    ];
    node.add("cn=policy,dc=example,dc=com", &policy).unwrap();
    let (dn, governed) = ("uid=p1,ou=a,dc=example,dc=com", &["cn=policy,dc=example,dc=com"]);
    node.modify(dn, &[(Add, "pwdPolicySubentry", governed)]).unwrap();
    for at in 0..12 {
        let id = node.id(dn).unwrap();
        node.run(account::prepare_tried(id, PasswordEvent::Wrong)).unwrap();
        if at % 5 == 0 {
            node.modify(dn, &[(Replace, "userPassword", &[&format!("{{SSHA}}{at}")])]).unwrap();
            node.run(account::prepare_tried(id, PasswordEvent::Login)).unwrap();
        }
    }
    node.run(index_change::prepare_add(&node.view(), &ADMIN, "sn", IndexTypes::EQUALITY).unwrap()).unwrap();
    super::index::build_all(&mut node);
    node.check();
    node
}

#[test]
fn batch_size_does_not_affect_the_result() {
    let node = history();
    let expected = dump(&node.settled());
    let (digest, noted) = (node.settled().digest(), node.view().recorded_digests().unwrap());
    assert_eq!(noted.len(), 3);
    for size in [1, 2, 7, 50, node.log.len()] {
        let folder = tempfile::tempdir().unwrap();
        let directory = open(folder.path());
        let mut replies = Vec::new();
        for batch in node.log.chunks(size) {
            replies.extend(directory.apply(batch).unwrap());
        }
        assert_eq!(replies.len(), node.log.len());
        assert_eq!(directory.settled().unwrap().digest(), digest, "batches of {size}");
        assert_eq!(directory.view().recorded_digests().unwrap(), noted, "batches of {size}");
        assert_eq!(dump(&directory.settled().unwrap()), expected, "batches of {size}");
    }
}

#[test]
fn a_replica_reopened_at_its_checkpoint_catches_up() {
    let node = history();
    let folder = tempfile::tempdir().unwrap();
    let directory = open(folder.path());
    let (first, rest) = node.log.split_at(node.log.len() / 2);
    directory.apply(first).unwrap();
    directory.checkpoint().unwrap();
    directory.apply(rest).unwrap();
    drop(directory);
    let directory = open(folder.path());
    let at = directory.applied().unwrap().position.unwrap();
    assert_eq!(at, first.last().unwrap().position);
    check_consistent(&directory.settled().unwrap());
    directory.apply(rest).unwrap();
    assert_eq!(dump(&directory.settled().unwrap()), dump(&node.settled()));
}

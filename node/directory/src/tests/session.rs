//! Tests that a retried command is applied once and gets the same reply, and that clock jumps are
//! bounded.

use super::*;
use crate::change::context::CLOCK_JUMP_MAX_US;
use crate::change::op::add;
use crate::change::op::clock_accept;
use crate::change::op::session_open;
use crate::command::{Once, Operation};
use crate::state::applied::Applied;
use crate::state::session::{RESULTS_BYTES_MAX, RESULTS_MAX};
use crate::tree::tables;
use crate::whole::snapshot::Restore;
use std::assert_matches;

const PARENT: &str = "dc=example,dc=com";

fn opened(node: &mut Node, member: &str, nonce: u8) -> u64 {
    node.run(session_open::prepare(member, [nonce; 16])).unwrap().session
}

/// Encodes a command that adds an OU, with the session and sequence number in `once`.
fn add_ou(node: &Node, name: &str, once: Once) -> Bytes {
    let attributes = attribute_list(&[("objectClass", &["organizationalUnit"])]);
    let request = AddRequest { dn: format!("ou={name},{PARENT}"), attributes };
    let command = add::prepare(&node.view(), &ADMIN, request).unwrap();
    Command { once: Some(once), ..command }.to_payload().unwrap()
}

fn refusal(reply: Reply) -> OpErrorKind {
    kind(reply.into_result())
}

#[test]
fn a_retried_command_is_applied_once_and_gets_the_same_reply() {
    let mut node = Node::new();
    let session = opened(&mut node, "node1", 1);
    let first = add_ou(&node, "a", Once { session, sequence: 1, answered: 0, follows: false });
    let done = node.apply_payload(first.clone());
    assert_matches!(done, Reply::Done(_));
    let children = node.children(PARENT);
    // Another write is applied before the retry.
    let second = add_ou(&node, "b", Once { session, sequence: 2, answered: 0, follows: false });
    node.apply_payload(second);
    assert_eq!(node.apply_payload(first.clone()), done);
    assert_eq!(node.children(PARENT), children + 1);
    // A refusal is remembered too, and is repeated even after its cause has gone.
    let refused = add_ou(&node, "c", Once { session, sequence: 3, answered: 0, follows: false });
    node.add_ou(&format!("ou=c,{PARENT}")).unwrap();
    assert_eq!(refusal(node.apply_payload(refused.clone())), OpErrorKind::EntryAlreadyExists);
    node.delete(&format!("ou=c,{PARENT}")).unwrap();
    assert_eq!(refusal(node.apply_payload(refused)), OpErrorKind::EntryAlreadyExists);
    // Acknowledged results are dropped, but a late retry is still not applied again.
    let later = add_ou(&node, "d", Once { session, sequence: 4, answered: 3, follows: false });
    node.apply_payload(later);
    node.delete(&format!("ou=a,{PARENT}")).unwrap();
    assert_eq!(refusal(node.apply_payload(first)), OpErrorKind::SessionGone);
    assert_eq!(node.id(&format!("ou=a,{PARENT}")), None);
    node.check();
}

#[test]
fn a_session_ends_when_its_node_restarts() {
    let mut node = Node::new();
    let first = opened(&mut node, "node1", 1);
    assert_eq!(opened(&mut node, "node1", 1), first, "opened twice is opened once");
    let other = opened(&mut node, "node2", 1);
    let second = opened(&mut node, "node1", 2);
    assert!(first != other && second != first);
    let once = |session| Once { session, sequence: 1, answered: 0, follows: false };
    let late = add_ou(&node, "late", once(first));
    assert_eq!(refusal(node.apply_payload(late)), OpErrorKind::SessionGone);
    for (name, session) in [("a", other), ("b", second)] {
        let payload = add_ou(&node, name, once(session));
        node.apply_payload(payload).into_result().unwrap();
    }
    let unknown = add_ou(&node, "c", once(1_000_000));
    assert_eq!(refusal(node.apply_payload(unknown)), OpErrorKind::SessionGone);
    // The number of sessions stays bounded, however many members open one.
    for nonce in 0..200 {
        opened(&mut node, &format!("other{nonce}"), nonce);
    }
    assert_eq!(
        tables::keys_with_prefix(node.view().store(), tables::META, tables::session_prefix()).unwrap().len(),
        64
    );
}

#[test]
fn results_are_bounded_and_survive_a_restart_and_a_snapshot() {
    let mut node = Node::new();
    let session = opened(&mut node, "node1", 1);
    let payload = |sequence| {
        // The delete is refused, so the stored reply includes a message.
        let delete = crate::command::Delete { dn: format!("ou={sequence},{PARENT}"), subtree: false };
        let once = Some(Once { session, sequence, answered: 0, follows: false });
        Command { once, ..Command::new(&ADMIN, Operation::Delete(delete)) }.to_payload().unwrap()
    };
    let last = RESULTS_MAX as u64 + 100;
    for sequences in (1..=last).collect::<Vec<_>>().chunks(500) {
        let entries: Vec<LogEntry> = sequences
            .iter()
            .map(|sequence| {
                let entry = node.entry(payload(*sequence));
                node.log.push(entry.clone());
                entry
            })
            .collect();
        node.directory.apply(&entries).unwrap();
    }
    let key = tables::session_key(session);
    let stored = node.view().store().get_vec(tables::META, &key).unwrap().unwrap();
    assert!(stored.len() < RESULTS_BYTES_MAX);
    let check = |node: &mut Node| {
        assert_eq!(refusal(node.apply_payload(payload(100))), OpErrorKind::SessionGone);
        assert_eq!(refusal(node.apply_payload(payload(101))), OpErrorKind::NoSuchObject);
        assert_eq!(refusal(node.apply_payload(payload(last))), OpErrorKind::NoSuchObject);
    };
    check(&mut node);

    let mut reader = node.directory.snapshot().unwrap();
    let mut chunks = Vec::new();
    while let Some(chunk) = reader.next_chunk(1 << 20).unwrap() {
        chunks.push(chunk);
    }
    // A restore drops the sessions, because it starts a new cluster.
    let folder = tempfile::tempdir().unwrap();
    let mut restore = Restore::begin(Arc::new(OsFiles), folder.path(), options().store).unwrap();
    chunks.iter().for_each(|chunk| restore.chunk(chunk).unwrap());
    restore
        .finish(|_| Applied { position: Some(LogPosition { term: 1, leader: 1, index: 7 }), membership: None })
        .unwrap();
    assert_eq!(open(folder.path()).view().store().get_vec(tables::META, &key).unwrap(), None);

    let mut target = Node::blank();
    let mut writer = target.directory.begin_install().unwrap();
    chunks.iter().for_each(|chunk| writer.chunk(chunk).unwrap());
    writer.finish().unwrap();
    (target.log, target.time_us) = (node.log.clone(), node.time_us);
    check(&mut target);

    node.directory.checkpoint().unwrap();
    let Node { folder, directory, log, time_us } = node;
    drop(directory);
    let directory = open(folder.path());
    check(&mut Node { folder, directory, log, time_us });
}

#[test]
fn time_never_goes_back_and_jumps_only_when_accepted() {
    let mut node = Node::new();
    let stamp = |node: &Node, name: &str| node.values(&format!("ou={name},{PARENT}"), "createTimestamp").remove(0);
    node.add_ou(&format!("ou=a,{PARENT}")).unwrap();
    node.time_us -= 10 * CLOCK_JUMP_MAX_US;
    node.add_ou(&format!("ou=b,{PARENT}")).unwrap();
    assert_eq!(stamp(&node, "b"), stamp(&node, "a"));
    node.time_us += 10 * CLOCK_JUMP_MAX_US + CLOCK_JUMP_MAX_US / 2;
    node.add_ou(&format!("ou=c,{PARENT}")).unwrap();
    assert!(stamp(&node, "c") > stamp(&node, "a"));
    // A command stamped a year ahead is refused.
    node.time_us += 365 * 24 * CLOCK_JUMP_MAX_US;
    assert_eq!(kind(node.add_ou(&format!("ou=d,{PARENT}"))), OpErrorKind::ClockAhead);
    // Accepting a time that is far from the leader's clock does not help.
    let wrong = clock_accept::prepare(node.time_us + 2 * CLOCK_JUMP_MAX_US);
    assert_eq!(kind(node.run(wrong)), OpErrorKind::ClockAhead);
    assert_eq!(kind(node.add_ou(&format!("ou=d,{PARENT}"))), OpErrorKind::ClockAhead);
    node.run(clock_accept::prepare(node.time_us)).unwrap();
    node.add_ou(&format!("ou=d,{PARENT}")).unwrap();
    assert!(stamp(&node, "d") > stamp(&node, "c"));
}

//! Tests the durable log position and compaction.

use super::*;
use crate::change::op::add_block;
use std::os::unix::fs::FileExt;

/// If a crash tears the newest checkpoint, the node must report the surviving one as durable,
/// because the log may already be purged up to it.
#[test]
fn a_torn_checkpoint_leaves_the_previous_one_durable() {
    let mut node = Node::new();
    assert_eq!(node.directory.durable().unwrap(), None);
    let mut checkpoints = Vec::new();
    for at in 0..3 {
        node.add_person(&format!("uid=p{at},dc=example,dc=com")).unwrap();
        node.directory.checkpoint().unwrap();
        checkpoints.push(node.directory.applied().unwrap());
    }
    assert_eq!(node.directory.durable().unwrap(), Some(checkpoints[1].clone()));
    let Node { folder, directory, .. } = node;
    drop(directory);
    // Corrupt the meta page of checkpoint 3, which is in the second slot.
    let path = crate::whole::install::store_path(folder.path());
    let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(&[0; 512], 4096).unwrap();
    let directory = open(folder.path());
    assert_eq!(directory.applied().unwrap(), checkpoints[1]);
    assert_eq!(directory.durable().unwrap(), Some(checkpoints[1].clone()));
}

/// Compaction returns the space of deleted entries to the file system without disturbing open
/// views.
#[test]
fn compaction_shrinks_the_file_after_deletes() {
    let mut node = Node::new();
    let long = "x".repeat(3_000);
    let dn = |at: usize| format!("cn=p{at},dc=example,dc=com");
    for from in (0..15_000).step_by(500) {
        let entries = (from..from + 500)
            .map(|at| {
                let text = format!("{at} {long}");
                block_entry(&dn(at), &[("objectClass", &["device"]), ("description", &[&text])])
            })
            .collect();
        node.run(add_block::prepare(&ADMIN, entries, ExistingMode::Error).unwrap()).unwrap();
    }
    for at in 0..14_500 {
        node.delete(&dn(at)).unwrap();
    }
    let held = node.settled();
    let before = node.directory.store_stats().file_bytes;
    let content = dump(&held);
    let mut moved = 0;
    for round in 0..8 {
        moved += node.directory.compact().unwrap();
        node.directory.checkpoint().unwrap();
        // Give the next checkpoint something to write.
        node.modify(&dn(14_999), &[(ChangeKind::Replace, "serialNumber", &[&round.to_string()])]).unwrap();
    }
    assert!(moved > 0);
    assert_eq!(dump(&held), content);
    drop(held);
    for round in 0..4 {
        node.directory.compact().unwrap();
        node.directory.checkpoint().unwrap();
        node.modify(&dn(14_999), &[(ChangeKind::Replace, "serialNumber", &[&round.to_string()])]).unwrap();
    }
    let after = node.directory.store_stats().file_bytes;
    assert!(before > 40 << 20 && after < before / 3, "{before} before, {after} after");
    node.check();
}

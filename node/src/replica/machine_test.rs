//! Tests of `machine`. They have their own file because the simulator compiles that one too.

use std::path::Path;
use std::sync::Arc;

use bindery_directory::command::Command;
use bindery_directory::index::config::DEFAULT_INDEXES;
use bindery_directory::op::add::{self, AddRequest};
use bindery_directory::op::bootstrap::{self, BootstrapRequest};
use bindery_directory::{Directory, DirectoryOptions, Identity};
use bindery_model::schema::Schema;
use bindery_raft::{Body, Committed, LogPosition, Machine, MachineError, Stamp};
use bindery_store::{OsFiles, StoreOptions};
use bytes::Bytes;

use super::machine::{DirectoryMachine, Fetch, Sources};

struct NoPeers;

impl Fetch for NoPeers {
    fn fetch(&self, _: &Directory, _: u64, _: Sources<'_>) -> Result<(), MachineError> {
        Err(MachineError::new("there is no other node"))
    }
}

fn open(folder: &Path) -> (Directory, DirectoryMachine) {
    let store = StoreOptions { arena_bytes: 4 << 20, ..StoreOptions::default() };
    let options = DirectoryOptions { store, ..DirectoryOptions::default() };
    let directory = Directory::open(Arc::new(OsFiles), folder, options).unwrap();
    (directory.clone(), DirectoryMachine::new(directory, Arc::new(NoPeers)).unwrap())
}

fn entry(index: u64, body: Body) -> Committed {
    Committed { position: LogPosition { term: 1, leader: 1, index }, body }
}

fn run(machine: &DirectoryMachine, command: &Command) {
    let index = machine.applied().position.map_or(0, |position| position.index + 1);
    let stamp = Stamp { time_us: 1_750_000_000_000_000 + index, random: [index as u8; 16] };
    machine.apply(vec![entry(index, Body::Command { stamp, payload: command.to_payload().unwrap() })]).unwrap();
}

fn add_entry(directory: &Directory, machine: &DirectoryMachine, dn: &str, values: &[(&str, &str)]) {
    let attributes = values.iter().map(|(name, value)| ((*name).to_owned(), vec![value.as_bytes().to_vec()])).collect();
    let command = add::prepare(&directory.view(), &Identity::Admin, AddRequest { dn: dn.to_owned(), attributes });
    run(machine, &command.unwrap());
    directory.view().locate(dn, &Identity::Admin).unwrap();
}

#[test]
fn entry_0_is_applied_and_already_applied_entries_are_skipped() {
    let folder = tempfile::tempdir().unwrap();
    let (directory, machine) = open(folder.path());
    let membership = Bytes::from_static(b"members");
    machine.apply(vec![entry(0, Body::Membership(membership.clone())), entry(1, Body::Blank)]).unwrap();
    let applied = directory.applied().unwrap();
    assert_eq!(applied.membership.map(|(_, bytes)| bytes), Some(membership));
    // After a fetch, Raft may deliver entries that the directory already contains.
    let replies = machine.apply(vec![entry(1, Body::Blank), entry(2, Body::Blank)]).unwrap();
    assert_eq!(replies.len(), 2);
    assert_eq!(directory.applied_position().map(|position| position.index), Some(2));
}

/// Raft stops the node if it cannot open a snapshot or take a checkpoint. Both write the backlog.
#[test]
fn a_corrupt_index_page_fails_only_the_transfer_of_a_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let (directory, machine) = open(folder.path());
    let request = BootstrapRequest {
        naming_contexts: vec!["o=example".to_owned()],
        admin_dn: Some("cn=admin,o=example".to_owned()),
        admin_password: b"{CLEARTEXT}secret".to_vec(),
        indexes: DEFAULT_INDEXES.iter().map(|(name, types)| ((*name).to_owned(), *types)).collect(),
        settings: Vec::new(),
    };
    run(&machine, &bootstrap::prepare(&Schema::shipped(), request).unwrap());
    add_entry(&directory, &machine, "o=example", &[("objectClass", "organization"), ("o", "example")]);
    add_entry(&directory, &machine, "cn=a,o=example", &[("objectClass", "person"), ("cn", "a"), ("sn", "a")]);
    machine.checkpoint().unwrap();
    drop((directory, machine));

    // After a restart, the add leaves the index pages on disk.
    let (directory, machine) = open(folder.path());
    add_entry(&directory, &machine, "cn=b,o=example", &[("objectClass", "person"), ("cn", "b"), ("sn", "b")]);
    let store = folder.path().join("store");
    let inverted: Vec<u8> = std::fs::read(&store).unwrap().iter().map(|byte| !byte).collect();
    std::fs::write(&store, inverted).unwrap();
    assert!(directory.snapshot().is_err_and(|error| error.is_damage()));

    let mut source = machine.snapshot().unwrap();
    assert_eq!(source.applied(), machine.applied());
    assert!(source.next_chunk(1 << 20).is_err());
    machine.checkpoint().unwrap();
    assert!(!machine.has_failed());
}

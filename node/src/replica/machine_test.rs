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

/// Copies a directory. Like a real fetch, it fails while another copy is being installed.
struct FetchFrom(Directory);

impl Fetch for FetchFrom {
    fn fetch(&self, directory: &Directory, _: u64, _: Sources<'_>) -> Result<(), MachineError> {
        let mut writer = directory.begin_install().map_err(|error| MachineError::new(error.to_string()))?;
        writer.chunk(&snapshot(&self.0)).unwrap();
        writer.finish().unwrap();
        Ok(())
    }
}

fn snapshot(directory: &Directory) -> Vec<u8> {
    let mut reader = directory.snapshot().unwrap();
    std::iter::from_fn(|| reader.next_chunk(1 << 20).unwrap()).flatten().collect()
}

fn open(folder: &Path) -> (Directory, DirectoryMachine) {
    open_with(folder, Arc::new(NoPeers))
}

fn open_with(folder: &Path, fetcher: Arc<dyn Fetch>) -> (Directory, DirectoryMachine) {
    let store = StoreOptions { arena_bytes: 4 << 20, ..StoreOptions::default() };
    let options = DirectoryOptions { store, ..DirectoryOptions::default() };
    let directory = Directory::open(Arc::new(OsFiles), folder, options).unwrap();
    (directory.clone(), DirectoryMachine::new(directory, fetcher).unwrap())
}

fn entry(index: u64, body: Body) -> Committed {
    Committed { position: LogPosition { term: 1, leader: 1, index }, body }
}

fn run(machine: &DirectoryMachine, command: &Command) {
    let index = machine.applied().next_index();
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

/// Creates a store with two entries.
fn fill(folder: &Path) {
    let (directory, machine) = open(folder);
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
}

fn damage_every_page(folder: &Path) {
    let store = folder.join("store");
    let inverted: Vec<u8> = std::fs::read(&store).unwrap().iter().map(|byte| !byte).collect();
    std::fs::write(&store, inverted).unwrap();
}

/// Raft stops the node if it cannot open a snapshot or take a checkpoint. Both write the backlog.
#[test]
fn a_corrupt_index_page_fails_only_the_transfer_of_a_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    fill(folder.path());
    // After a restart, the add leaves the index pages on disk.
    let (directory, machine) = open(folder.path());
    add_entry(&directory, &machine, "cn=b,o=example", &[("objectClass", "person"), ("cn", "b"), ("sn", "b")]);
    damage_every_page(folder.path());
    assert!(directory.snapshot().is_err_and(|error| error.is_damage()));

    let mut source = machine.snapshot().unwrap();
    assert_eq!(source.applied(), machine.applied());
    assert!(source.next_chunk(1 << 20).is_err());
    machine.checkpoint().unwrap();
    assert!(!machine.has_failed());
}

#[test]
fn a_repair_does_not_wait_for_the_snapshot_of_the_leader() {
    for state in ["complete", "partial", "old"] {
        let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
        folders.iter().for_each(|folder| fill(folder.path()));
        let (source, leader) = open(folders[0].path());
        let old = snapshot(&source);
        let attributes =
            [("objectClass", "device"), ("cn", "b")].map(|(name, value)| (name.into(), vec![value.into()]));
        let request = AddRequest { dn: "cn=b,o=example".to_owned(), attributes: attributes.into() };
        let command = add::prepare(&source.view(), &Identity::Admin, request).unwrap();
        run(&leader, &command);
        let new = snapshot(&source);

        let fetcher: Arc<dyn Fetch> = if state == "complete" { Arc::new(NoPeers) } else { Arc::new(FetchFrom(source)) };
        let (directory, machine) = open_with(folders[1].path(), fetcher);
        damage_every_page(folders[1].path());
        let mut sink = machine.begin_install().unwrap();
        let (most, last) = new.split_at(new.len() - 1);
        let received = match state {
            "complete" => &new,
            "partial" => most,
            _ => &old,
        };
        sink.chunk(received).unwrap();
        run(&machine, &command);
        directory.view().locate("cn=b,o=example", &Identity::Admin).unwrap();
        assert!(machine.begin_install().is_err(), "{state}");
        if state == "complete" {
            // Another repair may come before Raft's turn.
            let (later, ahead) = open(folders[2].path());
            run(&ahead, &command);
            run(&ahead, &command);
            FetchFrom(later).fetch(&directory, 0, Sources::Any(&[])).unwrap();
            sink.finish().unwrap();
        } else {
            assert!(sink.chunk(last).is_err(), "{state}");
            drop(sink);
        }
        assert_eq!(machine.applied(), leader.applied(), "{state}");
        assert!(!machine.is_incomplete() && machine.begin_install().is_ok(), "{state}");
    }
}

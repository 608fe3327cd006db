//! Tests of the whole crate against a store on disk. This file holds the shared fixture, [`Node`],
//! and the invariant checks.

mod access;
mod account;
mod alias;
mod assertion;
mod backlog;
mod block;
mod bulk;
mod check;
mod configure;
mod determinism;
mod durable;
mod entries;
mod filters;
mod incoming;
mod index;
mod lists;
mod model;
mod needed;
mod out_of_line;
mod ranges;
mod relations;
mod rename;
mod scopes;
pub mod search;
mod session;
mod snapshot;
mod sorting;
mod unique;
mod walk;

use crate::access::Identity;
use crate::change::op::add::{self, AddRequest};
use crate::change::op::add_block;
use crate::change::op::bootstrap::{self, BootstrapRequest};
use crate::change::op::delete::{self, DeleteRequest};
use crate::change::op::modify::{self, ModifyRequest};
use crate::change::op::modify_dn::{self, ModifyDnRequest};
use crate::command::{AttributeValues, Body, ChangeKind, Command, Done, ExistingMode, LogEntry, Reply, Stamp};
use crate::directory::{Directory, DirectoryOptions};
use crate::error::{OpError, OpErrorKind};
use crate::index::keys;
use crate::index::posting;
use crate::index::record::{self, Kind};
use crate::index::types::IndexTypes;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::position::LogPosition;
use crate::tree::stored::{self, Loaded};
use crate::tree::tables::{self, FIRST_INDEX_TREE, ID2ENTRY};
use bindery_model::dn::Dn;
use bindery_model::entry::Entry;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::schema::Schema;
use bindery_store::{OsFiles, StoreOptions};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

pub const ADMIN: Identity = Identity::Admin;

pub fn options() -> DirectoryOptions {
    DirectoryOptions {
        store: StoreOptions { arena_bytes: 16 << 20, ..StoreOptions::default() },
        ..DirectoryOptions::default()
    }
}

pub fn open(folder: &Path) -> Directory {
    Directory::open(Arc::new(OsFiles), folder, options()).unwrap()
}

/// An entry for a block: its DN, and its attributes with their values.
pub type Given<'a> = (&'a str, &'a [(&'a str, &'a [&'a str])]);

/// A directory and the log that was applied to it.
pub struct Node {
    pub folder: tempfile::TempDir,
    pub directory: Directory,
    pub log: Vec<LogEntry>,
    pub time_us: u64,
}

impl Node {
    /// Creates a bootstrapped directory that contains the suffix entry.
    pub fn new() -> Node {
        let mut node = Node::founded();
        node.add("dc=example,dc=com", &[("objectClass", &["domain"])]).unwrap();
        node
    }

    pub fn blank() -> Node {
        let folder = tempfile::tempdir().unwrap();
        let directory = open(folder.path());
        Node { folder, directory, log: Vec::new(), time_us: 1_735_689_599_000_000 }
    }

    pub fn founded() -> Node {
        let mut node = Node::blank();
        let request = BootstrapRequest {
            naming_contexts: vec!["dc=example,dc=com".into()],
            admin_dn: Some("cn=admin,dc=example,dc=com".into()),
            admin_password: b"{ARGON2}x".to_vec(),
            indexes: vec![
                ("objectClass".into(), IndexTypes::EQUALITY),
                ("cn".into(), IndexTypes::EQUALITY.or(IndexTypes::SUBSTRING)),
                ("ou".into(), IndexTypes::EQUALITY),
                ("mail".into(), IndexTypes::EQUALITY.or(IndexTypes::PRESENCE)),
                ("member".into(), IndexTypes::EQUALITY.or(IndexTypes::PRESENCE)),
                ("name".into(), IndexTypes::EQUALITY),
                ("description".into(), IndexTypes::EQUALITY.or(IndexTypes::SUBSTRING)),
            ],
            settings: vec![("b".into(), "2".into()), ("a".into(), "1".into())],
        };
        let command = bootstrap::prepare(&Schema::shipped(), request).unwrap();
        node.run(command).unwrap();
        node
    }

    pub fn entry(&mut self, payload: Bytes) -> LogEntry {
        let index = self.log.last().map_or(1, |entry| entry.position.index + 1);
        self.time_us += 1_000;
        let mut random = [0; 16];
        random[..8].copy_from_slice(&index.to_be_bytes());
        let stamp = Stamp { time_us: self.time_us, random };
        LogEntry { position: LogPosition { term: 1, leader: 1, index }, body: Body::Command { stamp, payload } }
    }

    pub fn apply_payload(&mut self, payload: Bytes) -> Reply {
        let entry = self.entry(payload);
        self.log.push(entry.clone());
        let replies = self.directory.apply(std::slice::from_ref(&entry)).unwrap();
        assert_eq!(replies.len(), 1);
        Reply::from_bytes(&replies[0])
    }

    pub fn run(&mut self, command: Command) -> Result<Done, OpError> {
        self.apply_payload(command.to_payload().unwrap()).into_result()
    }

    pub fn view(&self) -> ReadView {
        self.directory.view()
    }

    pub fn settled(&self) -> ReadView {
        self.directory.settled().unwrap()
    }

    pub fn add_as(&mut self, identity: &Identity, dn: &str, attributes: &[(&str, &[&str])]) -> Result<Done, OpError> {
        let request = AddRequest { dn: dn.into(), attributes: attribute_list(attributes) };
        self.run(add::prepare(&self.view(), identity, request)?)
    }

    pub fn add(&mut self, dn: &str, attributes: &[(&str, &[&str])]) -> Result<Done, OpError> {
        self.add_as(&ADMIN, dn, attributes)
    }

    pub fn add_ou(&mut self, dn: &str) -> Result<Done, OpError> {
        self.add(dn, &[("objectClass", &["organizationalUnit"])])
    }

    pub fn add_person(&mut self, dn: &str) -> Result<Done, OpError> {
        self.add(dn, &[("objectClass", &["inetOrgPerson"]), ("cn", &["Some One"]), ("sn", &["One"])])
    }

    pub fn delete(&mut self, dn: &str) -> Result<Done, OpError> {
        let request = DeleteRequest { dn: dn.into(), subtree: false };
        self.run(delete::prepare(&self.view(), &ADMIN, request)?)
    }

    pub fn modify_as(
        &mut self,
        identity: &Identity,
        dn: &str,
        changes: &[(ChangeKind, &str, &[&str])],
    ) -> Result<Done, OpError> {
        let changes = changes.iter().map(|(kind, name, values)| (*kind, (*name).to_owned(), bytes(values))).collect();
        self.run(modify::prepare(&self.view(), identity, ModifyRequest { dn: dn.into(), changes })?)
    }

    pub fn modify(&mut self, dn: &str, changes: &[(ChangeKind, &str, &[&str])]) -> Result<Done, OpError> {
        self.modify_as(&ADMIN, dn, changes)
    }

    pub fn rename(
        &mut self,
        dn: &str,
        new_rdn: &str,
        delete_old_rdn: bool,
        new_superior: Option<&str>,
    ) -> Result<Done, OpError> {
        let request = ModifyDnRequest {
            dn: dn.into(),
            new_rdn: new_rdn.into(),
            delete_old_rdn,
            new_superior: new_superior.map(str::to_owned),
        };
        self.run(modify_dn::prepare(&self.view(), &ADMIN, request)?)
    }

    pub fn block(&mut self, mode: ExistingMode, entries: &[Given]) -> Reply {
        let entries = entries.iter().map(|(dn, attributes)| block_entry(dn, attributes)).collect();
        let command = add_block::prepare(&ADMIN, entries, mode).unwrap();
        self.apply_payload(command.to_payload().unwrap())
    }

    pub fn id(&self, dn: &str) -> Option<u64> {
        let view = self.view();
        let name = Dn::parse(dn).unwrap().normalize(view.schema()).unwrap();
        match dit::resolve(view.store(), view.settings().naming_contexts(), &name).unwrap() {
            Resolved::Found { id } => Some(id),
            _ => None,
        }
    }

    pub fn load(&self, dn: &str) -> Loaded {
        stored::load_whole(self.view().store(), self.id(dn).unwrap()).unwrap()
    }

    /// Returns the sorted values of an attribute.
    pub fn values(&self, dn: &str, attribute: &str) -> Vec<String> {
        let id = self.view().schema().attribute(attribute).unwrap().id;
        let entry = self.load(dn).entry;
        let mut values: Vec<String> =
            entry.values_of(id).map(|value| String::from_utf8_lossy(value).into_owned()).collect();
        values.sort();
        values
    }

    pub fn children(&self, dn: &str) -> u64 {
        let id = self.id(dn).unwrap();
        dit::parent_record(self.view().store(), id).unwrap().unwrap().children
    }

    /// Returns the number of ids for `value` in the equality index of `attribute`.
    pub fn indexed(&self, attribute: &str, value: &str) -> u64 {
        let view = self.view();
        let attribute = view.schema().attribute(attribute).unwrap();
        let index = view.indexes().find(attribute.id).unwrap();
        let normal = attribute.equality.unwrap().normalize(value.as_bytes(), view.schema()).unwrap();
        let key = record::record_key(Kind::Equality, &normal);
        posting::count(view.store(), index.tree, &key).unwrap()
    }

    /// Asserts that both [`check_consistent`] and the directory's own consistency check pass.
    pub fn check(&self) {
        check_consistent(&self.settled());
        assert_eq!(self.directory.check(&mut |_, _| ()).unwrap().problems, [""; 0]);
    }
}

pub fn bytes(values: &[&str]) -> Vec<Vec<u8>> {
    values.iter().map(|value| value.as_bytes().to_vec()).collect()
}

pub fn strs(values: &[String]) -> Vec<&str> {
    values.iter().map(String::as_str).collect()
}

pub fn attribute_list(attributes: &[(&str, &[&str])]) -> Vec<(String, Vec<Vec<u8>>)> {
    attributes.iter().map(|(name, values)| ((*name).to_owned(), bytes(values))).collect()
}

pub fn block_entry(dn: &str, attributes: &[(&str, &[&str])]) -> crate::command::Add {
    let attributes = attribute_list(attributes)
        .into_iter()
        .map(|(description, values)| AttributeValues { description, values })
        .collect();
    crate::command::Add { dn: dn.to_owned(), attributes }
}

pub fn kind(result: Result<Done, OpError>) -> OpErrorKind {
    result.unwrap_err().kind
}

/// Returns every record of every tree.
pub fn dump(view: &ReadView) -> BTreeMap<(u32, Vec<u8>), Vec<u8>> {
    assert!(view.store().backlog.is_empty());
    let mut all = BTreeMap::new();
    for tree in view.store().trees().unwrap() {
        let mut cursor = view.store().cursor(tree);
        let mut found = cursor.seek_first().unwrap();
        while found {
            all.insert((tree.0, cursor.key().to_vec()), cursor.value().to_vec());
            found = cursor.next().unwrap();
        }
    }
    all
}

/// Returns each entry's parent id, RDN and content by id, including out-of-line values.
pub fn entries(view: &ReadView) -> BTreeMap<u64, (u64, String, Entry)> {
    let mut all = BTreeMap::new();
    let mut cursor = view.store().cursor(ID2ENTRY);
    let mut found = cursor.seek_first().unwrap();
    while found {
        let id = tables::parse_u64(cursor.key()).unwrap();
        let loaded = stored::load_whole(view.store(), id).unwrap();
        all.insert(id, (loaded.parent, loaded.rdn, loaded.entry));
        found = cursor.next().unwrap();
    }
    all
}

/// Asserts that `VALUES` holds exactly the out-of-line values that the entries refer to.
fn check_values(view: &ReadView, all: &BTreeMap<u64, (u64, String, Entry)>) {
    let mut expected = 0;
    for id in all.keys() {
        let bytes = view.store().get_vec(ID2ENTRY, &tables::id_key(*id)).unwrap().unwrap();
        let stored = StoredEntry::parse(&bytes).unwrap();
        stored.check().unwrap();
        expected += stored.out_of_line().map(|(_, size)| size.count).sum::<u64>();
        for (attribute, size) in stored.out_of_line() {
            // `put_ber` verifies the count and the size.
            crate::tree::out_of_line::put_ber(view.store(), *id, &attribute, size, &mut Vec::new()).unwrap();
            let attribute_type = view.schema().attribute_by_id(attribute.id()).unwrap();
            let prefix = crate::tree::out_of_line::prefix(*id, &attribute.description());
            crate::tree::out_of_line::any(view.store(), &prefix, |key, value| {
                assert_eq!(key, crate::tree::out_of_line::key(&prefix, attribute_type, value, view.schema()));
                false
            })
            .unwrap();
        }
    }
    assert_eq!(view.store().records(tables::VALUES), expected);
}

/// Asserts that DNs, parents, child counts and indexes match the entries.
pub fn check_consistent(view: &ReadView) {
    let all = entries(view);
    let mut children: BTreeMap<u64, u64> = BTreeMap::new();
    let mut names = 0;
    for (id, (parent, rdn, entry)) in &all {
        *children.entry(*parent).or_default() += 1;
        names += 1;
        let record = dit::parent_record(view.store(), *id).unwrap().unwrap();
        assert_eq!(record.parent, *parent, "parent of {rdn}");
        let dn = Dn::parse(rdn).unwrap();
        let norm = dn.normalize(view.schema()).unwrap();
        let key = if *parent == 0 {
            crate::tree::naming_context::suffix_rdn_key(&norm).into_vec()
        } else {
            norm.rdns()[0].as_bytes().to_vec()
        };
        assert_eq!(dit::child(view.store(), *parent, &key).unwrap(), Some(*id), "name of {rdn}");
        view.schema().check_entry(entry).unwrap();
    }
    for id in all.keys().copied().chain([0]) {
        let stored = dit::parent_record(view.store(), id).unwrap().map_or(0, |record| record.children);
        assert_eq!(stored, children.get(&id).copied().unwrap_or(0), "children of {id}");
    }
    check_values(view, &all);
    let dump = dump(view);
    assert_eq!(dump.keys().filter(|(tree, _)| *tree == tables::DN.0).count(), names);

    let mut expected = BTreeSet::new();
    for index in view.indexes().iter().filter(|index| index.building.is_empty()) {
        for (id, (_, _, entry)) in &all {
            for key in keys::entry_keys(index, index.ready, entry, view.schema()) {
                expected.insert((index.tree.0, key, *id));
            }
        }
    }
    let complete: BTreeSet<u32> =
        view.indexes().iter().filter(|index| index.building.is_empty()).map(|index| index.tree.0).collect();
    let mut found = BTreeSet::new();
    for ((tree, key), value) in &dump {
        if *tree >= FIRST_INDEX_TREE {
            let own = |index: &crate::index::definition::Index| {
                index.tree.0 == *tree || index.removed.map(|tree| tree.0) == Some(*tree)
            };
            assert!(view.indexes().iter().any(own), "tree {tree} belongs to no index");
        }
        if complete.contains(tree) {
            posting::visit_record(bindery_store::TreeId(*tree), key, value, |key, id| {
                found.insert((*tree, key.to_vec(), id));
            })
            .unwrap();
        }
    }
    assert_eq!(found, expected);
}

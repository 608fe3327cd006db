//! Tests bulk loads: the resulting directory, rejected entries, leases, commits and crash
//! recovery.

use super::snapshot::Mortal;
use super::unique::make_unique;
use super::*;
use crate::bundle::tests::mixed;
use crate::change::op::add_block;
use crate::change::op::bulk_load;
use crate::command::{Add, AttributeValues, Digest, LoadTerms};
use crate::error::DirectoryError;
use crate::error::OpErrorKind::{ConstraintViolation, NoSuchObject};
use crate::tree::tables;
use crate::whole::bulk::{Checker, Entries, Joiner, Problem, Resolver, SortSpace};
use crate::whole::bundle::{self, Framer, PARTS_MAX};
use bindery_model::ldif::AttributeLine;
use bindery_store::{File, FileSystem, TreeId};
use std::assert_matches;
use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};

const LEASE_US: u64 = 60_000_000;
/// A small budget, to force the sorters to spill.
const BUDGET_BYTES: usize = 1 << 20;

/// A load's bundle and the arguments for its commit.
struct Made {
    bytes: Vec<u8>,
    terms: LoadTerms,
    digest: Digest,
    next_id: u64,
    entries: u64,
    problems: Vec<Problem>,
}

fn begin(node: &mut Node) -> LoadTerms {
    bulk_load::terms(&node.run(bulk_load::prepare_begin("node1", LEASE_US)).unwrap()).unwrap()
}

/// Converts an entry to LDIF attribute lines.
fn lines(add: &Add) -> Vec<AttributeLine<'_>> {
    let mut lines = Vec::new();
    for (group, AttributeValues { description, values }) in (0..).zip(&add.attributes) {
        lines.extend(values.iter().map(|value| AttributeLine { line: 0, group, description, value: value.into() }));
    }
    lines
}

/// Begins a load and produces its bundle, as a node with `checkers` threads would. Each entry's
/// ordinal serves as its line number.
fn make(node: &mut Node, entries: &[Add], checkers: usize) -> Made {
    let terms = begin(node);
    make_bundle(node, terms, entries, checkers)
}

fn make_bundle(node: &Node, terms: LoadTerms, entries: &[Add], checkers: usize) -> Made {
    let made = make_joined(node, terms, entries, checkers, false);
    if made.problems.is_empty() {
        let at_once = make_joined(node, terms, entries, checkers, true);
        assert_eq!(at_once.digest, made.digest, "whenever entries are joined");
    }
    made
}

fn make_joined(node: &Node, terms: LoadTerms, entries: &[Add], checkers: usize, at_once: bool) -> Made {
    let folder = tempfile::tempdir().unwrap();
    let files: Arc<dyn FileSystem> = Arc::new(OsFiles);
    let sort_space =
        |name: String| SortSpace { files: files.clone(), prefix: folder.path().join(name), budget_bytes: BUDGET_BYTES };
    let load = terms.position.index;
    let mut writers: [PartWriter; PARTS_MAX] = std::array::from_fn(|part| PartWriter {
        part,
        framer: crate::whole::load_store::framer(load),
        blocks: VecDeque::new(),
    });
    let mut problems = Vec::new();
    let mut all: Vec<Checker> = (0..checkers)
        .map(|at| Checker::new(node.view(), &terms, &sort_space(format!("checked{at}"))).unwrap())
        .collect();
    let mut joiner = Joiner::new(&terms, sort_space("joined".to_owned()), at_once).unwrap();
    // Deal out batches round-robin, to mimic the threads of a real load.
    for (turn, some) in entries.chunks(7).enumerate() {
        let mut checked = Entries::default();
        for (at, add) in (turn * 7..).zip(some) {
            let at = at as u64;
            if let Some(problem) = all[turn % checkers].add(at, at, &add.dn, &lines(add), &mut checked).unwrap() {
                problems.push(problem);
            }
        }
        joiner.take(&checked, |tree, key, value| writers[0].push(tree, key, value)).unwrap();
    }
    let joined = joiner.finish().unwrap();
    let checked = all.into_iter().map(|checker| checker.finish().unwrap()).collect();
    let sorting = sort_space("sorted".to_owned());
    let resolver = Resolver::new(&terms, checked, &sorting).unwrap();
    let refuse = |problem| -> Result<(), DirectoryError> {
        problems.push(problem);
        Ok(())
    };
    let mut taken = 0;
    let trees = resolver.run(&sorting, refuse, || taken += 1).unwrap();
    let (next_id, entries) = (trees.next_id(), trees.entries());
    assert_eq!(entries, taken);
    let (mut digests, mut blocks) = (Vec::new(), Vec::new());
    for (part, mut writer) in trees.parts(joined).into_iter().zip(writers) {
        part.run(&node.view(), |tree, key, value| writer.push(tree, key, value)).unwrap();
        let (digest, own) = writer.end();
        digests.push(digest);
        blocks.push(own);
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "runs are removed");
    Made { bytes: mixed(blocks), terms, digest: bundle::digest(&digests), next_id, entries, problems }
}

/// Collects the sealed blocks of one part.
struct PartWriter {
    part: usize,
    framer: Framer,
    blocks: VecDeque<Vec<u8>>,
}

impl PartWriter {
    fn push(&mut self, tree: TreeId, key: &[u8], value: &[u8]) -> Result<(), DirectoryError> {
        let PartWriter { part, framer, blocks } = self;
        framer.push(tree, key, value, |items| {
            blocks.push_back(bundle::seal(*part, items));
            Ok(())
        })
    }

    fn end(self) -> (Digest, VecDeque<Vec<u8>>) {
        let PartWriter { part, framer, mut blocks } = self;
        let Ok(digest) = framer.end(|items| {
            blocks.push_back(bundle::seal(part, items));
            Ok::<_, !>(())
        });
        (digest, blocks)
    }
}

impl Made {
    fn commit(&self) -> Command {
        bulk_load::prepare_commit(self.terms.position.index, self.digest, self.next_id, self.entries)
    }

    fn receive(&self, directory: &Directory) -> Result<Digest, DirectoryError> {
        let mut writer = directory.begin_load(self.terms.position.index)?;
        for chunk in self.bytes.chunks(70_000) {
            writer.chunk(chunk)?;
        }
        writer.finish()
    }
}

/// Bulk-loads `entries` and sets the next entry id to `next_id`.
pub fn load_with_next_id(node: &mut Node, entries: &[Add], next_id: u64) {
    let made = Made { next_id, ..make(node, entries, 1) };
    made.receive(&node.directory).unwrap();
    node.run(made.commit()).unwrap();
}

fn person(uid: &str, below: &str, description: &str) -> Add {
    block_entry(
        &format!("uid={uid},{below}"),
        &[
            ("objectClass", &["inetOrgPerson"]),
            ("cn", &[&format!("Name of {uid}"), "Some One"]),
            ("sn", &["One"]),
            ("mail", &[&format!("{uid}@example.com")]),
            ("description", &[description]),
        ],
    )
}

/// Returns nested OUs, `count` people, and a large group with a long value. Parents come first.
fn people(count: usize) -> Vec<Add> {
    let ou = |dn: &str| block_entry(dn, &[("objectClass", &["organizationalUnit"])]);
    let mut all = vec![
        block_entry("dc=example,dc=com", &[("objectClass", &["domain"])]),
        ou("ou=people,dc=example,dc=com"),
        ou("ou=a,ou=people,dc=example,dc=com"),
        ou("ou=deep,ou=a,ou=people,dc=example,dc=com"),
        ou("OU=Groups, DC=example,DC=com"),
    ];
    let places =
        ["ou=people,dc=example,dc=com", "ou=a,ou=people,dc=example,dc=com", "ou=deep,ou=A,ou=people,dc=example,dc=com"];
    for at in 0..count {
        all.push(person(&format!("p{at}"), places[at % 3], &"long ".repeat(1 + at % 200)));
    }
    let members: Vec<String> = (0..700).map(|at| format!("uid=p{at},{}", places[at % 3])).collect();
    let members: Vec<&str> = members.iter().map(String::as_str).collect();
    all.push(block_entry(
        "cn=all,ou=groups,dc=example,dc=com",
        &[("objectClass", &["groupOfNames"]), ("member", &members), ("description", &[&"x".repeat(90_000)])],
    ));
    all
}

/// Returns all entries by DN, without their UUIDs, CSNs and timestamps.
fn by_name(view: &ReadView) -> BTreeMap<Vec<String>, Entry> {
    let all = entries(view);
    let stamped = ["entryUUID", "entryCSN", "createTimestamp", "modifyTimestamp"];
    let stamped: Vec<_> = stamped.iter().map(|name| view.schema().attribute(name).unwrap().id).collect();
    let path = |id: u64| {
        let mut path = Vec::new();
        let mut at = id;
        while let Some((parent, rdn, _)) = all.get(&at) {
            path.push(rdn.clone());
            at = *parent;
        }
        path
    };
    let content = |entry: &Entry| Entry {
        attributes: entry.attributes.iter().filter(|own| !stamped.contains(&own.description.id)).cloned().collect(),
    };
    all.iter().map(|(id, (_, _, entry))| (path(*id), content(entry))).collect()
}

fn shuffled(mut all: Vec<Add>) -> Vec<Add> {
    let mut state = 7u64;
    for at in (1..all.len()).rev() {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        all.swap(at, (state >> 33) as usize % (at + 1));
    }
    all
}

#[test]
fn a_bulk_load_and_a_block_load_produce_the_same_entries() {
    let mut blocks = Node::founded();
    for block in people(2_000).chunks(500) {
        let command = add_block::prepare(&ADMIN, block.to_vec(), ExistingMode::Error).unwrap();
        blocks.run(command).unwrap();
    }
    for checkers in [1, 3] {
        let mut node = Node::founded();
        let made = make(&mut node, &shuffled(people(2_000)), checkers);
        assert_eq!(made.problems, []);
        assert_eq!(made.receive(&node.directory).unwrap(), made.digest);
        assert_eq!(entries(&node.view()).len(), 0, "nothing is to be seen before the commit");
        assert_eq!(node.run(made.commit()).unwrap().entries, 2_006);
        assert_eq!(by_name(&node.view()), by_name(&blocks.view()));
        node.check();
        // The loaded directory accepts writes and survives a restart.
        node.add_ou("ou=later,dc=example,dc=com").unwrap();
        node.delete("cn=all,ou=groups,dc=example,dc=com").unwrap();
        node.check();
        let Node { directory, folder, .. } = node;
        let before = dump(&directory.settled().unwrap());
        directory.checkpoint().unwrap();
        drop(directory);
        assert_eq!(dump(&open(folder.path()).view()), before);
    }
}

#[test]
fn two_nodes_that_load_one_bundle_are_equal() {
    let mut node = Node::founded();
    let made = make(&mut node, &people(300), 2);
    made.receive(&node.directory).unwrap();
    let other = Node::blank();
    other.directory.apply(&node.log).unwrap();
    made.receive(&other.directory).unwrap();
    node.run(made.commit()).unwrap();
    let log = [node.entry(Bytes::new())];
    let commit = node.log.last().unwrap().clone();
    other.directory.apply(&[commit]).unwrap();
    for directory in [&node.directory, &other.directory] {
        assert_eq!(directory.apply(&log).unwrap().len(), 1);
    }
    assert_eq!(dump(&node.settled()), dump(&other.settled()));
    assert_eq!(node.settled().digest(), other.settled().digest());
}

#[test]
fn duplicates_orphans_and_invalid_entries_are_reported_by_line() {
    let mut node = Node::founded();
    let mut all = people(50);
    let line = all.len() as u64;
    all.push(person("p7", "ou=A,  OU=People,dc=example,DC=COM", "the same in another spelling"));
    all.push(person("x", "ou=nowhere,dc=example,dc=com", "an orphan"));
    all.push(block_entry("ou=below,uid=x,ou=nowhere,dc=example,dc=com", &[("objectClass", &["organizationalUnit"])]));
    all.push(block_entry("ou=elsewhere,dc=org", &[("objectClass", &["organizationalUnit"])]));
    all.push(block_entry("ou=faulty,dc=example,dc=com", &[("objectClass", &["person"])]));
    all.push(block_entry("no name", &[("objectClass", &["person"])]));
    all.push(block_entry("dc=example,dc=com", &[("objectClass", &["domain"])]));
    let made = make(&mut node, &all, 2);
    let mut found: Vec<_> =
        made.problems.iter().map(|problem| (problem.line, problem.dn.clone(), problem.error.kind)).collect();
    found.sort_by_key(|(line, ..)| *line);
    let expected = [
        (line, OpErrorKind::EntryAlreadyExists),
        (line + 1, OpErrorKind::NoSuchObject),
        (line + 2, OpErrorKind::NoSuchObject),
        (line + 3, OpErrorKind::NoGlobalSuperiorKnowledge),
        (line + 4, OpErrorKind::ObjectClassViolation),
        (line + 5, OpErrorKind::InvalidDnSyntax),
        (line + 6, OpErrorKind::EntryAlreadyExists),
    ];
    let expected: Vec<_> =
        expected.into_iter().map(|(line, kind)| (line, all[line as usize].dn.clone(), kind)).collect();
    assert_eq!(found, expected);
    made.receive(&node.directory).unwrap();
    node.run(made.commit()).unwrap();
    let mut clean = Node::founded();
    let made = make(&mut clean, &people(50), 1);
    made.receive(&clean.directory).unwrap();
    clean.run(made.commit()).unwrap();
    assert_eq!(by_name(&node.view()), by_name(&clean.view()));
    node.check();
}

#[test]
fn a_bulk_load_rejects_duplicate_unique_values() {
    let mut node = Node::founded();
    make_unique(&mut node, "mail ldap:///ou=a,ou=people,dc=example,dc=com?sn?one?(description=x)").unwrap_err();
    make_unique(&mut node, "mail ldap:///ou=a,ou=people,dc=example,dc=com?cn?one?(description=x)").unwrap();
    let mut all = people(50);
    let line = all.len() as u64;
    // Add an entry with a duplicate mail, its child, and the same mail in different case.
    all.push(person("p7", "ou=people,dc=example,dc=com", "two mails"));
    all.push(block_entry("ou=below,uid=p7,ou=people,dc=example,dc=com", &[("objectClass", &["organizationalUnit"])]));
    all.push(person("P7", "ou=deep,ou=a,ou=people,dc=example,dc=com", "three"));
    // Every person has the cn "Some One", so only one of them may be in the domain.
    all.push(person("q1", "ou=a,ou=people,dc=example,dc=com", "x"));
    all.push(person("q2", "ou=deep,ou=a,ou=people,dc=example,dc=com", "x"));
    all.push(person("q3", "ou=a,ou=people,dc=example,dc=com", "X"));
    let made = make(&mut node, &all, 3);
    let mut found: Vec<_> = made.problems.iter().map(|problem| (problem.line, problem.error.kind)).collect();
    found.sort_by_key(|(line, _)| *line);
    let expected = [(0, ConstraintViolation), (1, NoSuchObject), (2, ConstraintViolation), (5, ConstraintViolation)];
    assert_eq!(found, expected.map(|(at, kind)| (line + at, kind)));
    // The `unique` setting cannot change during a load.
    assert_eq!(make_unique(&mut node, "").unwrap_err().kind, OpErrorKind::Busy);
    made.receive(&node.directory).unwrap();
    node.run(made.commit()).unwrap();
    assert_eq!(entries(&node.view()).len(), all.len() - 4);
    let add = person("p7", "ou=people,dc=example,dc=com", "later");
    let command = add_block::prepare(&ADMIN, vec![add], ExistingMode::Error).unwrap();
    assert_eq!(kind(node.run(command)), ConstraintViolation);
    make_unique(&mut node, "mail").unwrap();
    node.check();
}

#[test]
fn conflicting_writes_are_refused_until_the_load_ends() {
    let mut node = Node::founded();
    let made = make(&mut node, &people(10), 1);
    let index = made.terms.position.index;
    let busy = |node: &mut Node| kind(node.add("dc=example,dc=com", &[("objectClass", &["domain"])]));
    assert_eq!(busy(&mut node), OpErrorKind::Busy);
    assert_eq!(kind(node.run(bulk_load::prepare_begin("node2", LEASE_US))), OpErrorKind::Busy);
    // Renewing the lease keeps the load alive.
    node.time_us += LEASE_US - 10_000;
    node.run(bulk_load::prepare_renew(index, LEASE_US)).unwrap();
    node.time_us += LEASE_US - 10_000;
    assert_eq!(busy(&mut node), OpErrorKind::Busy);
    assert_eq!(kind(node.run(bulk_load::prepare_renew(index + 1, LEASE_US))), OpErrorKind::UnwillingToPerform);
    // An abort takes effect only if it names this load.
    node.run(bulk_load::prepare_abort(index - 1)).unwrap();
    assert_eq!(busy(&mut node), OpErrorKind::Busy);
    made.receive(&node.directory).unwrap();
    node.run(bulk_load::prepare_abort(index)).unwrap();
    assert!(!node.folder.path().join("store.loading").exists());
    assert_eq!(kind(node.run(made.commit())), OpErrorKind::UnwillingToPerform);
    // The loading node may begin a new load, which cancels its previous one. A load ends when its
    // lease expires.
    let first = begin(&mut node);
    let terms = begin(&mut node);
    assert_eq!(
        kind(node.run(bulk_load::prepare_renew(first.position.index, LEASE_US))),
        OpErrorKind::UnwillingToPerform
    );
    node.time_us += LEASE_US + 10_000;
    node.add("dc=example,dc=com", &[("objectClass", &["domain"])]).unwrap();
    let made = Made { terms, ..made };
    assert_eq!(kind(node.run(made.commit())), OpErrorKind::UnwillingToPerform);
    assert_eq!(kind(node.run(bulk_load::prepare_begin("node1", LEASE_US))), OpErrorKind::UnwillingToPerform);
    node.check();
}

#[test]
fn a_staged_load_survives_a_restart_and_a_node_without_it_stops_at_the_commit() {
    let mut node = Node::founded();
    let made = make(&mut node, &people(100), 2);
    made.receive(&node.directory).unwrap();
    let other = Node::blank();
    let log = node.log.clone();
    other.directory.apply(&log).unwrap();
    let mut wrong = made.commit();
    if let Some(crate::command::Operation::LoadCommit(commit)) = &mut wrong.operation {
        commit.digest[3] ^= 1;
    }
    // Reopen at a checkpoint from before the load began, and replay the log.
    let Node { directory, folder, .. } = node;
    drop(directory);
    let directory = open(folder.path());
    assert_eq!(directory.applied().unwrap().position, None);
    assert_eq!(directory.apply(&log).unwrap().len(), log.len());
    let mut node = Node { directory, folder, log, time_us: other.time_us + 1_000_000_000 };
    node.time_us = 1_735_689_599_500_000;
    let mut batch =
        vec![node.entry(bulk_load::prepare_renew(made.terms.position.index, LEASE_US).to_payload().unwrap())];
    node.log.push(batch[0].clone());
    let without = node.entry(wrong.to_payload().unwrap());
    assert_eq!(node.directory.apply(&[batch[0].clone(), without]).unwrap().len(), 1, "another digest is another load");
    batch.push(node.entry(made.commit().to_payload().unwrap()));
    node.log.push(batch[1].clone());
    let mut last = node.entry(bulk_load::prepare_abort(1).to_payload().unwrap());
    last.position.index = batch[1].position.index + 1;
    batch.push(last);
    assert_eq!(other.directory.apply(&batch).unwrap().len(), 1);
    assert_eq!(other.directory.applied().unwrap().position, Some(batch[0].position));
    assert_eq!(node.directory.apply(&batch[1..]).unwrap().len(), 2);
    assert_eq!(entries(&node.view()).len(), 106);
    // The node that lacks the load catches up from a snapshot.
    let mut reader = node.directory.snapshot().unwrap();
    let mut writer = other.directory.begin_install().unwrap();
    while let Some(chunk) = reader.next_chunk(1 << 16).unwrap() {
        writer.chunk(&chunk).unwrap();
    }
    writer.finish().unwrap();
    assert_eq!(dump(&other.settled()), dump(&node.settled()));
}

#[test]
fn a_partial_store_makes_room_for_the_snapshot_that_replaces_it() {
    let mut node = Node::founded();
    let made = make(&mut node, &people(10), 1);
    let mut writer = node.directory.begin_load(made.terms.position.index).unwrap();
    writer.chunk(&made.bytes[..made.bytes.len() / 2]).unwrap();
    let commit = node.entry(made.commit().to_payload().unwrap());
    assert!(node.directory.apply(&[commit]).unwrap().is_empty());
    assert!(!node.directory.has_staged_load().unwrap());
    assert!(!node.directory.awaits_load(made.terms.position.index), "the builder must close the file");
}

#[test]
fn a_replay_of_a_whole_aborted_load_removes_its_store() {
    let mut node = Node::founded();
    let made = make(&mut node, &people(10), 1);
    made.receive(&node.directory).unwrap();
    let abort = node.entry(bulk_load::prepare_abort(made.terms.position.index).to_payload().unwrap());
    let Node { directory, folder, mut log, .. } = node;
    log.push(abort);
    drop(directory);
    let directory = open(folder.path());
    assert!(directory.has_staged_load().unwrap());
    directory.apply(&log).unwrap();
    assert!(!directory.has_staged_load().unwrap());
}

/// Fails to open the staging store with this error number, unless it is 0.
struct Failing(AtomicI32);

impl FileSystem for Failing {
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn File>> {
        match self.0.load(Ordering::SeqCst) {
            number @ 1.. if path.ends_with("store.loading") => Err(io::Error::from_raw_os_error(number)),
            _ => OsFiles.open(path, create),
        }
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsFiles.rename(from, to)
    }
    fn remove(&self, path: &Path) -> io::Result<()> {
        OsFiles.remove(path)
    }
    fn exists(&self, path: &Path) -> io::Result<bool> {
        OsFiles.exists(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        OsFiles.sync_dir(path)
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        OsFiles.create_dir_all(path)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        OsFiles.list(path)
    }
}

#[test]
fn a_staged_load_is_kept_while_it_cannot_be_read_but_not_if_it_is_damaged() {
    const BAD_SECTOR: i32 = 5;
    const TOO_MANY_FILES: i32 = 24;
    let mut node = Node::founded();
    let made = make(&mut node, &people(10), 1);
    node.directory.checkpoint().unwrap();
    let commit = [node.entry(made.commit().to_payload().unwrap())];
    let Node { directory, folder, .. } = node;
    drop(directory);
    std::fs::write(folder.path().join("store.loading"), vec![7; 1 << 20]).unwrap();
    assert!(!open(folder.path()).has_staged_load().unwrap());

    made.receive(&open(folder.path())).unwrap();
    let files = Arc::new(Failing(AtomicI32::new(0)));
    // Without a reply, the node fetches a copy. After an error, it stops and can start again.
    for (error, replies) in [(BAD_SECTOR, Some(0)), (TOO_MANY_FILES, None), (0, Some(1))] {
        files.0.store(error, Ordering::SeqCst);
        let directory = Directory::open(files.clone(), folder.path(), options()).unwrap();
        assert_eq!(directory.apply(&commit).ok().map(|own| own.len()), replies, "error {error}");
    }
}

#[test]
fn log_replay_completes_a_commit_after_a_crash_at_any_point() {
    let mut source = Node::founded();
    // Run an earlier load first. Recovery must not confuse the two.
    let suffix = "dc=example,dc=com";
    let first = make(&mut source, &[block_entry(suffix, &[("objectClass", &["domain"])])], 1);
    first.receive(&source.directory).unwrap();
    source.run(first.commit()).unwrap();
    source.delete(suffix).unwrap();
    let made = make(&mut source, &people(60), 1);
    made.receive(&source.directory).unwrap();
    source.run(made.commit()).unwrap();
    let expected = dump(&source.settled());
    let (before, commit) = source.log.split_at(source.log.len() - 1);
    let (mut switched, mut waited) = (0, 0);
    for budget in 1.. {
        let folder = tempfile::tempdir().unwrap();
        let left = Arc::new(AtomicI64::new(i64::MAX));
        let directory = Directory::open(Arc::new(Mortal { left: left.clone() }), folder.path(), options()).unwrap();
        first.receive(&directory).unwrap();
        assert_eq!(directory.apply(before).unwrap().len(), before.len());
        directory.checkpoint().unwrap();
        made.receive(&directory).unwrap();
        left.store(budget, Ordering::SeqCst);
        let result = directory.apply(commit);
        drop(directory);
        let directory = open(folder.path());
        if directory.applied().unwrap().position == Some(commit[0].position) {
            switched += 1;
        } else {
            assert!(result.is_err());
            assert_eq!(directory.apply(commit).unwrap().len(), 1, "killed after {budget} operations");
            waited += 1;
        }
        assert_eq!(dump(&directory.settled().unwrap()), expected);
        assert!(!folder.path().join("store.loading").exists());
        if result.is_ok() {
            break;
        }
    }
    assert!(switched >= 2 && waited >= 5, "{switched} switched, {waited} waited");
}

#[test]
fn a_bundle_of_another_load_or_with_settings_is_refused() {
    let mut node = Node::founded();
    let made = make(&mut node, &people(10), 1);
    let mut writer = node.directory.begin_load(made.terms.position.index + 1).unwrap();
    writer.chunk(&made.bytes).unwrap();
    assert_matches!(writer.finish(), Err(DirectoryError::Bundle(_)));
    let mut framer = crate::whole::load_store::framer(5);
    let mut bytes = bundle::head(1);
    let mut emit = |items: &mut Vec<u8>| -> Result<(), DirectoryError> {
        bytes.extend_from_slice(&bundle::seal(0, items));
        Ok(())
    };
    framer.push(tables::META, b"settings", b"", &mut emit).unwrap();
    framer.end(&mut emit).unwrap();
    bytes.extend_from_slice(&bundle::tail());
    let mut writer = node.directory.begin_load(5).unwrap();
    writer.chunk(&bytes).unwrap();
    assert_matches!(writer.finish(), Err(DirectoryError::Bundle(_)));
    assert_matches!(node.directory.begin_load(5).unwrap().finish(), Err(DirectoryError::Bundle(_)));
    // Opening the directory removes an incomplete staging store.
    let Node { directory, folder, .. } = node;
    drop(directory);
    assert!(folder.path().join("store.loading").exists());
    open(folder.path());
    assert!(!folder.path().join("store.loading").exists());
}

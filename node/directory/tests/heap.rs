//! Tests that heap usage does not depend on the size of the directory, with stores of 10 and 50
//! times the size of the page cache.
//!
//! This file must contain only one test, because the allocator counts for the whole process.

use std::alloc::{GlobalAlloc, Layout, System};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bindery_directory::bulk::{Checker, Entries, Joiner, Resolver, SortSpace};
use bindery_directory::bundle::{self, PARTS_MAX};
use bindery_directory::command::{
    Add, AttributeValues, Body, ChangeKind, Command, Done, ExistingMode, LogEntry, LogPosition, Reply, Stamp,
};
use bindery_directory::index::IndexTypes;
use bindery_directory::op::modify::ModifyRequest;
use bindery_directory::op::{add_block, bootstrap, bulk_load, modify};
use bindery_directory::{
    Check, Deref, Directory, DirectoryError, DirectoryOptions, Flow, Identity, Scope, SearchRequest, framer,
};
use bindery_model::filter::Filter;
use bindery_model::ldif::AttributeLine;
use bindery_model::schema::Schema;
use bindery_store::{OsFiles, StoreOptions};

/// An allocator that tracks current and peak heap usage. The page cache is not on the heap.
struct Counting;

static HELD: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

fn grown(bytes: usize) {
    let held = HELD.fetch_add(bytes, Ordering::Relaxed) + bytes;
    PEAK.fetch_max(held, Ordering::Relaxed);
}

// SAFETY: every call is forwarded unchanged to the system allocator. The bookkeeping touches only
// two atomic counters.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        grown(layout.size());
        // SAFETY: the caller upholds the same contract that `System.alloc` requires.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        HELD.fetch_sub(layout.size(), Ordering::Relaxed);
        // SAFETY: the caller upholds the same contract that `System.dealloc` requires.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        HELD.fetch_sub(layout.size(), Ordering::Relaxed);
        grown(size);
        // SAFETY: the caller upholds the same contract that `System.realloc` requires.
        unsafe { System.realloc(pointer, layout, size) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Runs `work`, and returns its result and the peak growth of the heap in bytes.
fn peak_of<T>(work: impl FnOnce() -> T) -> (T, usize) {
    let before = HELD.load(Ordering::Relaxed);
    PEAK.store(before, Ordering::Relaxed);
    let result = work();
    (result, PEAK.load(Ordering::Relaxed) - before)
}

const MIB: usize = 1 << 20;
const ARENA_BYTES: usize = 2 * MIB;
const SORT_BYTES: usize = 4 * MIB;
const SUFFIX: &str = "dc=example,dc=com";

struct Node {
    directory: Directory,
    index: u64,
}

impl Node {
    fn run(&mut self, command: &Command) -> Done {
        self.index += 1;
        let stamp = Stamp { time_us: 1_700_000_000_000_000 + self.index, random: [7; 16] };
        let position = LogPosition { term: 1, leader: 1, index: self.index };
        let body = Body::Command { stamp, payload: command.to_payload().unwrap() };
        let replies = self.directory.apply(&[LogEntry { position, body }]).unwrap();
        if self.directory.needs_checkpoint() {
            self.directory.checkpoint().unwrap();
        }
        Reply::from_bytes(&replies[0]).into_result().unwrap()
    }
}

fn person(number: u64) -> Add {
    let scattered = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let values = |description: &str, values: &[String]| AttributeValues {
        description: description.into(),
        values: values.iter().map(|value| value.clone().into_bytes()).collect(),
    };
    Add {
        dn: format!("uid=u{number},{SUFFIX}"),
        attributes: vec![
            values("objectClass", &["inetOrgPerson".into()]),
            values("cn", &[format!("Given{} Name{}", scattered % 997, scattered % 1_009)]),
            values("sn", &[format!("Name{}", scattered % 1_009)]),
            values("mail", &[format!("u{number}@example.com")]),
            values("telephoneNumber", &[format!("+1 {:010}", scattered % 10_000_000_000)]),
            values("description", &[format!("{scattered:016x} ").repeat(60)]),
        ],
    }
}

fn founded(folder: &Path) -> Node {
    let options = DirectoryOptions {
        store: StoreOptions { arena_bytes: ARENA_BYTES, ..StoreOptions::default() },
        install_arena_bytes: ARENA_BYTES,
        index_changes_bytes: MIB,
    };
    let directory = Directory::open(Arc::new(OsFiles), folder, options).unwrap();
    let mut node = Node { directory, index: 0 };
    let both = IndexTypes::EQUALITY.or(IndexTypes::SUBSTRING);
    let indexes =
        [("objectClass", IndexTypes::EQUALITY), ("uid", IndexTypes::EQUALITY), ("mail", IndexTypes::EQUALITY)];
    let texts = ["cn", "sn", "telephoneNumber"].map(|name| (name, both));
    let request = bootstrap::BootstrapRequest {
        naming_contexts: vec![SUFFIX.into()],
        indexes: indexes.into_iter().chain(texts).map(|(name, types)| (name.to_owned(), types)).collect(),
        ..bootstrap::BootstrapRequest::default()
    };
    node.run(&bootstrap::prepare(&Schema::shipped(), request).unwrap());
    node
}

/// Passes an entry to `checker` as LDIF attribute lines.
fn take(checker: &mut Checker, ordinal: u64, add: &Add, entries: &mut Entries) {
    let mut lines = Vec::new();
    for (group, AttributeValues { description, values }) in (0..).zip(&add.attributes) {
        lines.extend(values.iter().map(|value| AttributeLine { line: 0, group, description, value: value.into() }));
    }
    assert_eq!(checker.add(ordinal, ordinal, &add.dn, &lines, entries).unwrap(), None);
}

/// Bulk-loads the suffix entry and `people` people.
fn fill(node: &mut Node, folder: &Path, people: u64) {
    let terms = bulk_load::terms(&node.run(&bulk_load::prepare_begin("node1", 60_000_000))).unwrap();
    let sort_space =
        |name: &str| SortSpace { files: Arc::new(OsFiles), prefix: folder.join(name), budget_bytes: SORT_BYTES };
    let view = node.directory.view();
    let mut checker = Checker::new(view.clone(), &terms, &sort_space("checked")).unwrap();
    let mut joiner = Joiner::new(&terms, sort_space("joined"), true).unwrap();
    let mut writer = node.directory.begin_load(terms.position.index).unwrap();
    let mut framers = [(); PARTS_MAX].map(|()| framer(terms.position.index));
    let mut emit = |part: usize, items: &mut Vec<u8>| {
        *items = writer.block(part, std::mem::take(items))?;
        Ok::<_, DirectoryError>(())
    };
    let suffix = AttributeValues { description: "objectClass".into(), values: vec![b"domain".to_vec()] };
    let mut entries = Entries::default();
    take(&mut checker, 0, &Add { dn: SUFFIX.into(), attributes: vec![suffix] }, &mut entries);
    for number in 0..people {
        take(&mut checker, number + 1, &person(number), &mut entries);
        if number % 100 == 99 {
            let framer = &mut framers[0];
            joiner.take(&entries, |tree, key, value| framer.push(tree, key, value, |items| emit(0, items))).unwrap();
            entries.clear();
        }
    }
    let joined = joiner.finish().unwrap();
    let sorting = sort_space("sorted");
    let resolver = Resolver::new(&terms, vec![checker.finish().unwrap()], &sorting).unwrap();
    let refuse = |problem: bindery_directory::bulk::Problem| -> Result<(), DirectoryError> { panic!("{problem:?}") };
    let trees = resolver.run(&sorting, refuse, || ()).unwrap();
    let (next_id, entries) = (trees.next_id(), trees.entries());
    let mut digests = Vec::new();
    for (number, (part, mut framer)) in trees.parts(joined).into_iter().zip(framers).enumerate() {
        let mut emit = |items: &mut Vec<u8>| emit(number, items);
        part.run(&view, |tree, key, value| framer.push(tree, key, value, &mut emit)).unwrap();
        digests.push(framer.end(&mut emit).unwrap());
    }
    let digest = bundle::digest(&digests);
    assert_eq!(writer.finish().unwrap(), digest);
    let done = node.run(&bulk_load::prepare_commit(terms.position.index, digest, next_id, entries));
    assert_eq!(done.entries, people + 1);
}

/// Returns for each result how far the heap has grown when it is ready to send.
fn find(node: &Node, filter: &str) -> Vec<usize> {
    let filter = Filter::parse(filter).unwrap();
    let request = SearchRequest {
        for_replica: false,
        memo: None,
        extras: Default::default(),
        base: SUFFIX,
        scope: Scope::Subtree,
        filter: &filter,
        selection: &[b"*", b"+"],
        types_only: false,
        manage_dsa_it: false,
        aliases: Deref::default(),
        subentries: None,
        size_limit: None,
        resume_after: None,
        page_size: None,
        large_bytes: u64::MAX,
    };
    let (before, mut found) = (HELD.load(Ordering::Relaxed), Vec::new());
    let visit = &mut |_: bindery_directory::SearchItem<'_>| {
        found.push(HELD.load(Ordering::Relaxed).saturating_sub(before));
        Flow::Continue
    };
    node.directory.view().search(&request, &Identity::Admin, &mut || Check::Continue, visit).unwrap();
    found
}

/// Runs searches, modifies and adds across the whole directory, followed by a full scan.
fn work(node: &mut Node, people: u64) {
    for step in 0..1_500u64 {
        let number = step.wrapping_mul(0x9e37_79b9_7f4a_7c15) % people;
        assert_eq!(find(node, &format!("(uid=u{number})")).len(), 1);
        if step % 3 == 0 {
            let changes =
                vec![(ChangeKind::Replace, "mail".to_owned(), vec![format!("new{step}@example.com").into_bytes()])];
            let request = ModifyRequest { dn: format!("uid=u{number},{SUFFIX}"), changes };
            let command = modify::prepare(&node.directory.view(), &Identity::Admin, request).unwrap();
            node.run(&command);
        }
        if step % 10 == 0 {
            let block = (0..20).map(|at| person(people + step * 20 + at)).collect();
            node.run(&add_block::prepare(&Identity::Admin, block, ExistingMode::Error).unwrap());
        }
    }
    assert_eq!(find(node, "(description=*there is no such text*)").len(), 0);
    node.directory.checkpoint().unwrap();
}

/// Returns the heap that it takes to send an entry whose operational attributes follow a photo.
fn read_photo(node: &mut Node, photo_bytes: usize) -> usize {
    let changes = vec![(ChangeKind::Add, "jpegPhoto".to_owned(), vec![vec![7; photo_bytes]])];
    let request = ModifyRequest { dn: format!("uid=u1,{SUFFIX}"), changes };
    let command = modify::prepare(&node.directory.view(), &Identity::Admin, request).unwrap();
    node.run(&command);
    find(node, "(uid=u1)")[0]
}

/// Returns the peak heap growth during the load, the peak during `work`, and the size of the store
/// file, all in bytes.
fn measure(people: u64) -> (usize, usize, usize) {
    let folder = tempfile::tempdir().unwrap();
    let mut node = founded(&folder.path().join("store"));
    let ((), loading) = peak_of(|| fill(&mut node, folder.path(), people));
    let ((), working) = peak_of(|| work(&mut node, people));
    let reading = read_photo(&mut node, MIB / 4);
    assert!((MIB / 4..MIB / 3).contains(&reading), "{reading} bytes for one copy of the photo");
    (loading, working, node.directory.store_stats().file_bytes as usize)
}

#[test]
fn the_heap_does_not_grow_with_the_directory() {
    let (small_loading, small_working, small_bytes) = measure(13_000);
    let (loading, working, bytes) = measure(65_000);
    let kib = |bytes: usize| bytes >> 10;
    println!(
        "{} MiB on the disk: {} KiB of heap to load, {} to work with; {} MiB: {} and {}; page cache {} KiB",
        small_bytes / MIB,
        kib(small_loading),
        kib(small_working),
        bytes / MIB,
        kib(loading),
        kib(working),
        kib(ARENA_BYTES)
    );
    assert!(small_bytes >= 10 * ARENA_BYTES && bytes >= 50 * ARENA_BYTES, "{small_bytes} and {bytes} bytes");
    // A sorter reserves its budget twice, for records and for their offsets, but fills it only
    // once. The checker's sorters are still finishing while the resolver's are in use. The extra 4
    // MiB cover blocks and the staging store's tables.
    assert!(
        loading.max(small_loading) < 2 * (SORT_BYTES + SORT_BYTES) + 4 * MIB,
        "{small_loading} and {loading} bytes to load"
    );
    assert!(working < 4 * MIB, "{working} bytes to work with");
    assert!(working * 10 < small_working * 11, "{small_working} bytes before, {working} now");
}

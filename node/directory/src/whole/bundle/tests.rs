//! Tests that bundles round-trip and that corrupt ones are rejected.

use super::read::{Blocks, Item, Items};
use super::*;
use bindery_store::TreeId;
use proptest::prelude::*;
use std::collections::VecDeque;

type Record = (u32, Vec<u8>, Vec<u8>);

/// Encodes a bundle with the given records in each part.
fn write(about: &[u8], parts: &[Vec<Record>]) -> (Vec<u8>, Digest) {
    let (mut blocks, mut digests) = (Vec::new(), Vec::new());
    for (part, records) in parts.iter().enumerate() {
        let mut own = VecDeque::new();
        let mut emit = |items: &mut Vec<u8>| {
            assert!((1..=BLOCK_BYTES).contains(&items.len()));
            own.push_back(seal(part, items));
            Ok::<_, !>(())
        };
        let mut framer = Framer::new(about);
        for (tree, key, value) in records {
            let Ok(()) = framer.push(TreeId(*tree), key, value, &mut emit);
        }
        let Ok(digest) = framer.end(&mut emit);
        digests.push(digest);
        blocks.push(own);
    }
    (mixed(blocks), digest(&digests))
}

/// Builds a bundle by interleaving the blocks of `parts` round-robin.
pub(crate) fn mixed(mut parts: Vec<VecDeque<Vec<u8>>>) -> Vec<u8> {
    let mut out = head(parts.len());
    while parts.iter().any(|own| !own.is_empty()) {
        parts.iter_mut().filter_map(VecDeque::pop_front).for_each(|block| out.extend_from_slice(&block));
    }
    out.extend_from_slice(&tail());
    out
}

type FullEntry = (Vec<u8>, Vec<Vec<Record>>, Digest);

fn read(bytes: &[u8], chunk_bytes: usize) -> Result<FullEntry, BundleError> {
    let (mut blocks, mut items) = (Blocks::default(), [(); PARTS_MAX].map(|()| Items::default()));
    let (mut about, mut records, mut digests) = (None, vec![Vec::new(); PARTS_MAX], Vec::new());
    for chunk in bytes.chunks(chunk_bytes) {
        blocks.feed(chunk);
        while let Some(block) = blocks.next()? {
            let items = &mut items[block.part];
            items.feed(block.items);
            while let Some(item) = items.next()? {
                match item {
                    Item::About(bytes) => about = Some(bytes.to_vec()),
                    Item::Record { tree, key, value } => {
                        records[block.part].push((tree.0, key.to_vec(), value.to_vec()));
                    }
                    Item::End(digest) => digests.push((block.part, digest)),
                }
            }
        }
    }
    records.truncate(blocks.parts());
    digests.sort_unstable();
    let digests: Vec<Digest> = digests.into_iter().map(|(_, digest)| digest).collect();
    match about {
        Some(about) if blocks.at_end() && digests.len() == blocks.parts() => Ok((about, records, digest(&digests))),
        _ => bad("not whole"),
    }
}

fn records() -> impl Strategy<Value = Vec<Record>> {
    let bytes = |most: usize| (0..most, any::<u8>()).prop_map(|(length, byte)| vec![byte; length]);
    proptest::collection::vec((0u32..3, bytes(300), prop_oneof![9 => bytes(2_000), 1 => bytes(700_000)]), 0..60)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn a_bundle_round_trips_in_chunks_of_any_size(
        parts in proptest::collection::vec(records(), 1..=PARTS_MAX),
        chunk_bytes in 1usize..100_000,
    ) {
        let (bytes, digest) = write(b"about", &parts);
        let chunk_bytes = chunk_bytes.max(bytes.len() / 200);
        prop_assert_eq!(read(&bytes, chunk_bytes), Ok((b"about".to_vec(), parts, digest)));
    }
}

/// The end item may fill the last block exactly, or spill into another one.
#[test]
fn a_bundle_may_end_anywhere_in_a_block() {
    let others = 1 + 4 + TREE_BYTES + RECORD_HEAD_BYTES;
    for left in 0..END_BYTES + 2 {
        let parts = vec![vec![(1, Vec::new(), vec![7; BLOCK_BYTES - others - left])]];
        let (bytes, digest) = write(b"", &parts);
        assert_eq!(read(&bytes, 1 << 20), Ok((Vec::new(), parts, digest)), "{left} bytes left");
    }
}

#[test]
fn bit_flips_truncation_and_trailing_data_are_detected() {
    let records: Vec<Record> =
        (0..400u32).map(|at| (at / 100, at.to_be_bytes().to_vec(), vec![at as u8; at as usize])).collect();
    let (first, second) = records.split_at(200);
    for parts in [vec![records.clone()], vec![first.to_vec(), second.to_vec()]] {
        let (bytes, _) = write(b"a", &parts);
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1 << (at % 8);
            assert!(read(&damaged, 1 << 20).is_err(), "byte {at}");
            assert!(read(&bytes[..at], 1 << 20).is_err(), "cut at {at}");
        }
        let longer = [&bytes[..], &[0]].concat();
        assert!(read(&longer, 1 << 20).is_err());
        let twice = [&bytes[..], &bytes[..]].concat();
        assert!(read(&twice, 1 << 20).is_err());
    }
}

#[test]
fn a_missing_part_or_a_tree_in_two_parts_is_rejected() {
    let build = |bytes: &[u8]| {
        let folder = tempfile::tempdir().unwrap();
        let options = bindery_store::StoreOptions { arena_bytes: 1 << 20, ..Default::default() };
        let files = std::sync::Arc::new(bindery_store::OsFiles);
        let store = bindery_store::Store::open(files, &folder.path().join("store"), options).unwrap();
        let mut assembler = Assembler::new(&store);
        assembler.chunk(bytes)?;
        assembler.finish().map(|whole| whole.txn.trees().len())
    };
    let part = |tree: u32, byte: u8| vec![(tree, vec![byte], vec![byte])];
    assert_eq!(build(&write(b"a", &[part(1, 1), part(2, 1)]).0).unwrap(), 2);
    assert!(build(&write(b"a", &[part(1, 1), part(1, 2)]).0).is_err());
    let (only, _) = write(b"a", &[part(1, 1)]);
    assert_eq!(build(&only).unwrap(), 1);
    let too_few = [&head(2), &only[HEAD_BYTES..]].concat();
    assert!(build(&too_few).is_err());
}

/// A block with a valid checksum can still contain malformed items.
#[test]
fn malformed_items_and_oversized_lengths_are_rejected() {
    let sealed = |items: &[u8]| [head(1), seal(0, items), tail()].concat();
    let about = [ABOUT, 0, 0, 0, 0];
    for items in [
        &[][..],
        &[RECORD, 1, 0, 0, 0, 0, 0, b'k'],
        &[ABOUT, 0xff, 0xff, 0xff, 0xff],
        &[&about[..], &about].concat(),
        &[&about[..], &[9]].concat(),
        &[&about[..], &[RECORD, 1, 0, 0, 0, 0, 0, b'k']].concat(),
        &[&about[..], &[TREE, 0, 0, 0, 0, RECORD, 1, 0, 0xff, 0xff, 0xff, 0xff, b'k']].concat(),
        &[&about[..], &[END], &[0; 24]].concat(),
    ] {
        assert!(read(&sealed(items), 7).is_err(), "{items:?}");
    }
    let mut long = head(1);
    long.extend_from_slice(&u32::MAX.to_le_bytes());
    long.extend_from_slice(&[0xff; 12]);
    assert!(read(&long, 7).is_err());
}

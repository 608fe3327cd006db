//! Tests of what recovery reads from a damaged log.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::FutureExt;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::log_test::{IDENTITY, append, entry, options};
use super::{LogStore, StoreOptions};
use crate::codec::encode_entry;
use crate::files::{LogFiles, OsFiles};
use crate::options::LogKind;
use crate::test_files::FaultyFiles;
use crate::types::{Entry, LogId, make_log_id};

const HEADER_BYTES: usize = 40;

#[derive(Clone, Debug)]
enum Step {
    Append(usize),
    /// A new leader replaces so many entries.
    Truncate(usize),
}

struct Disk {
    files: FaultyFiles,
    segment_bytes: u64,
    entries: Vec<Entry>,
}

impl Disk {
    fn options(&self) -> StoreOptions {
        let segment_bytes = self.segment_bytes;
        StoreOptions { segment_bytes, ..options(LogKind::Segmented, true, Arc::new(self.files.clone())) }
    }

    fn written(segment_bytes: u64, steps: &[Step]) -> Disk {
        let mut disk = Disk { files: FaultyFiles::new(1), segment_bytes, entries: Vec::new() };
        let mut log = LogStore::open(Path::new("/log"), IDENTITY, false, disk.options()).unwrap();
        let mut term = 1;
        for step in [&[Step::Append(9)], steps].concat() {
            match step {
                Step::Append(size) => {
                    let new = entry(term, disk.entries.len() as u64, size);
                    log.store_committed(Some(new.log_id));
                    disk.entries.push(new.clone());
                    assert!(append(&mut log, vec![new]).now_or_never().unwrap());
                }
                Step::Truncate(count) => {
                    term += 1;
                    disk.entries.truncate(disk.entries.len().saturating_sub(count).max(1));
                    log.truncate(disk.entries.last().map(|last| last.log_id)).now_or_never().unwrap().unwrap();
                }
            }
        }
        disk
    }

    /// Returns the file and the bytes of an entry's record.
    fn place(&self, index: usize) -> (PathBuf, Range<u64>) {
        let encoded = encode_entry(&self.entries[index]);
        let find = |name: String| {
            let file = self.files.open(Path::new(&name), false).unwrap();
            let mut bytes = vec![0; file.length().unwrap() as usize];
            file.read_at(&mut bytes, 0).unwrap();
            let at = bytes.windows(encoded.len()).position(|part| part == encoded)?;
            Some((name.into(), (at - HEADER_BYTES) as u64..(at + encoded.len()) as u64))
        };
        self.files.names().into_iter().filter(|name| name.contains("seg-")).find_map(find).unwrap()
    }

    fn overwrite(&self, (path, bytes): &(PathBuf, Range<u64>), byte: u8) {
        let garbage = vec![byte; (bytes.end - bytes.start) as usize];
        self.files.open(path, false).unwrap().write_at(&garbage, bytes.start).unwrap();
    }

    /// Returns the entries that follow `applied`, and the known end of the log.
    fn read(&self, applied: LogId) -> (Vec<Entry>, u64) {
        let remains = LogStore::remains(Path::new("/log"), &self.options()).unwrap().unwrap();
        let mut entries = Vec::new();
        let known = remains.read(Some(applied), 500, |batch| {
            entries.extend(batch);
            Ok(())
        });
        (entries, known.unwrap())
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![5 => (0..400_usize).prop_map(Step::Append), 1 => (0..8_usize).prop_map(Step::Truncate)]
}

proptest! {
    #[test]
    fn the_entries_between_the_checkpoint_and_the_next_damage_are_read(
        steps in vec(step(), 0..60),
        segment_bytes in prop_oneof![Just(2000_u64), Just(20_000)],
        checkpoint: Index,
        faults in vec((any::<Index>(), 1..6_usize, prop_oneof![Just(0_u8), Just(0xff)]), 0..4),
        loses_metadata: bool,
        loses_mark: bool,
    ) {
        // Only the metadata reveals a truncation that no append has followed.
        let loses_metadata = loses_metadata && matches!(steps.last(), Some(Step::Append(_)));
        let disk = Disk::written(segment_bytes, &steps);
        let (count, mut damaged) = (disk.entries.len(), Vec::new());
        let places: Vec<_> = (0..count).map(|index| disk.place(index)).collect();
        for (first, records, byte) in faults {
            for index in (first.index(count)..count).take(records) {
                disk.overwrite(&places[index], byte);
                damaged.push(index);
            }
        }
        if loses_metadata {
            disk.files.remove(Path::new("/log/meta")).unwrap();
        }
        if loses_mark {
            disk.files.remove(Path::new("/log/mark")).unwrap();
        }
        let checkpoint = checkpoint.index(count);
        let leader = |index: usize| disk.entries.get(index).map(|entry| entry.log_id.leader_id);
        let is_linked = !damaged.contains(&checkpoint) || leader(checkpoint) == leader(checkpoint + 1);
        let intact = (checkpoint + 1..count).take_while(|index| is_linked && !damaged.contains(index)).count();
        let (read, known) = disk.read(disk.entries[checkpoint].log_id);
        prop_assert_eq!(&read[..], &disk.entries[checkpoint + 1..][..intact]);
        let last_intact = (0..count).rfind(|index| !damaged.contains(index)).filter(|last| *last > checkpoint);
        let proven = if loses_mark { last_intact.unwrap_or(0) } else { count };
        prop_assert!(known >= proven as u64, "{known} of {count}");
        // Leftovers behind a damaged end can make the log seem longer than it was.
        prop_assert!(known <= count as u64 || damaged.contains(&(count - 1)), "{known} of {count}");
    }
}

#[test]
fn an_unreadable_sector_costs_only_the_records_in_its_page() {
    let disk = Disk::written(20_000, &vec![Step::Append(900); 15]);
    let (path, bytes) = disk.place(2);
    disk.files.make_unreadable(&path, bytes.start);
    assert!(LogStore::salvage(Path::new("/log"), disk.options()).is_err());
    assert_eq!(disk.read(disk.entries[6].log_id), (disk.entries[7..].to_vec(), 16));
    assert_eq!(disk.read(disk.entries[1].log_id), (Vec::new(), 16));
}

#[test]
fn an_unreadable_end_counts_as_a_loss_without_the_mark() {
    let disk = Disk::written(20_000, &vec![Step::Append(900); 15]);
    let (path, bytes) = disk.place(15);
    disk.files.remove(Path::new("/log/mark")).unwrap();
    disk.files.make_unreadable(&path, bytes.start);
    let (read, known) = disk.read(disk.entries[1].log_id);
    assert!(read.len() < 14 && known > 2 + read.len() as u64, "{} entries, and {known} known", read.len());
}

#[test]
fn only_a_bad_sector_makes_the_mark_or_the_metadata_count_as_lost() {
    for name in ["mark", "meta"] {
        let disk = Disk::written(20_000, &vec![Step::Append(900); 3]);
        disk.files.make_unreadable(&Path::new("/log").join(name), 0);
        assert_eq!(disk.read(disk.entries[0].log_id).0, disk.entries[1..], "{name}");

        let folder = tempfile::tempdir().unwrap();
        let options = options(LogKind::Segmented, true, Arc::new(OsFiles));
        assert!(LogStore::remains(folder.path(), &options).is_ok());
        let path = folder.path().join(name);
        std::fs::remove_file(&path).unwrap();
        std::os::unix::fs::symlink(&path, &path).unwrap();
        assert!(LogStore::remains(folder.path(), &options).is_err(), "{name}");
    }
}

#[test]
fn an_emptied_segment_is_never_taken_for_an_interrupted_truncation() {
    let appends = vec![Step::Append(1500); 3];
    // From index 2, each entry begins a segment.
    let truncated = [&appends[..], &[Step::Truncate(2)], &appends].concat();
    for (steps, emptied) in [(appends, 0), (truncated, 2)] {
        let disk = Disk::written(2000, &steps);
        let names = disk.files.names();
        disk.overwrite(&(disk.place(emptied).0, 0..2000), 0);
        assert!(LogStore::salvage(Path::new("/log"), disk.options()).is_err());
        assert_eq!(disk.files.names(), names);
        let (checkpoint, last) = (&disk.entries[disk.entries.len() - 2], &disk.entries[disk.entries.len() - 1..]);
        assert_eq!(disk.read(checkpoint.log_id).0, last);
    }
}

#[test]
fn nothing_follows_a_fetched_state_that_contradicts_the_log() {
    let disk = Disk::written(2000, &[Step::Append(9), Step::Truncate(0), Step::Truncate(0), Step::Append(9)]);
    assert_eq!(disk.read(make_log_id(1, 1, 1)).0.len(), 1);
    assert_eq!(disk.read(make_log_id(2, 1, 1)).0, []);
}

//! Tests of the log in isolation: reopening, truncation, purging, large entries, crashes and
//! corruption.

use std::assert_matches;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;

use super::{LogError, LogIdentity, LogStore, StoreOptions};
use crate::errands::Shortcut;
use crate::files::{LogFiles, OsFiles};
use crate::options::{FatalHandler, LogKind};
use crate::test_files::FaultyFiles;
use crate::types::{Command, Entry, LeaderId, LogId, TC, Vote, make_log_id};

pub(super) const IDENTITY: LogIdentity = LogIdentity { cluster_id: [1; 16], node_id: 1 };

pub(super) fn options(kind: LogKind, inline: bool, files: Arc<dyn LogFiles>) -> StoreOptions {
    StoreOptions {
        kind,
        inline,
        files,
        sled_cache_bytes: 1 << 20,
        segment_bytes: 2000,
        tail_cache_bytes: 500,
        fatal: FatalHandler(Arc::new(|_| {})),
    }
}

pub(super) fn entry(term: u64, index: u64, size: usize) -> Entry {
    let byte = (index % 251) as u8 ^ (term as u8) << 4;
    let command = Command { time_us: index, random: [0; 16], payload: Bytes::from(vec![byte; size]) };
    Entry { log_id: make_log_id(term, 1, index), payload: EntryPayload::Normal(command) }
}

fn vote(term: u64) -> Vote {
    Vote { leader_id: LeaderId { term, node_id: 1 }, committed: false }
}

/// Appends `entries` and returns whether they were acknowledged.
pub(super) async fn append(log: &mut LogStore, entries: Vec<Entry>) -> bool {
    let (sender, receiver) = TC::oneshot();
    if log.append(entries, IOFlushed::signal(sender)).await.is_err() {
        return false;
    }
    matches!(receiver.await, Ok(Ok(())))
}

async fn all(log: &mut LogStore) -> Vec<Entry> {
    log.try_get_log_entries(..).await.unwrap()
}

fn open(path: &Path, kind: LogKind, in_use: bool) -> Result<LogStore, LogError> {
    LogStore::open(path, IDENTITY, in_use, options(kind, false, Arc::new(OsFiles)))
}

const KINDS: [LogKind; 3] = [LogKind::Split, LogKind::Sled, LogKind::Segmented];

#[tokio::test]
async fn a_log_survives_reopening() {
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = open(&path, kind, false).unwrap();
        log.save_vote(&vote(3)).await.unwrap();
        for index in 0..100 {
            assert!(append(&mut log, vec![entry(1, index, 100)]).await);
        }
        log.truncate_after(Some(make_log_id(1, 1, 60))).await.unwrap();
        assert!(append(&mut log, (61..90).map(|i| entry(2, i, 50)).collect()).await);
        log.purge(make_log_id(1, 1, 30)).await.unwrap();
        log.save_committed(Some(make_log_id(2, 1, 80))).await.unwrap();
        log.close().await.unwrap();
        drop(log);
        // The writer thread has finished, but may not have dropped the backend yet.
        let mut log = loop {
            match open(&path, kind, true) {
                Ok(log) => break log,
                Err(error) => {
                    assert_matches!(error, LogError::Io { .. }, "{error}");
                    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
                }
            }
        };
        assert_eq!(log.read_vote().await.unwrap(), Some(vote(3)));
        assert_eq!(log.read_committed().await.unwrap(), Some(make_log_id(2, 1, 80)));
        let state = log.get_log_state().await.unwrap();
        assert_eq!(state.last_purged_log_id, Some(make_log_id(1, 1, 30)));
        assert_eq!(state.last_log_id, Some(make_log_id(2, 1, 89)));
        let expected: Vec<Entry> =
            (31..=60).map(|i| entry(1, i, 100)).chain((61..90).map(|i| entry(2, i, 50))).collect();
        assert_eq!(all(&mut log).await, expected);
    }
}

#[tokio::test]
async fn the_commit_index_is_stored_after_a_burst_without_another_round() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let mut log = open(&path, LogKind::Segmented, false).unwrap();
    for index in 1..=50 {
        log.save_committed(Some(make_log_id(1, 1, index - 1))).await.unwrap();
        let first = if index == 1 { 0 } else { index };
        assert!(append(&mut log, (first..=index).map(|index| entry(1, index, 10)).collect()).await);
    }
    let stored = || {
        let copy = tempfile::tempdir().unwrap();
        for file in std::fs::read_dir(&path).unwrap().map(Result::unwrap) {
            std::fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
        }
        open(copy.path(), LogKind::Segmented, true).unwrap().committed()
    };
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
    while stored() != Some(make_log_id(1, 1, 49)) {
        assert!(std::time::Instant::now() < deadline, "{:?}", stored());
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn errands_and_the_thread_append_in_order() {
    let (dir, (shortcut, errands)) = (tempfile::tempdir().unwrap(), Shortcut::held());
    let mut log = open(dir.path(), LogKind::Segmented, false).unwrap().with_shortcut(shortcut);
    let mut acknowledgements = Vec::new();
    for index in 0..3 {
        let (sender, receiver) = TC::oneshot();
        log.append([entry(1, index, 10)], IOFlushed::signal(sender)).await.unwrap();
        acknowledgements.push(receiver);
    }
    tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    assert_eq!(log.durable_index(), None, "the thread waits for the errand");
    errands.try_recv().unwrap()();
    for acknowledged in acknowledgements {
        acknowledged.await.unwrap().unwrap();
    }
    log.close().await.unwrap();
    assert!(!append(&mut log, vec![entry(1, 3, 10)]).await);
    assert!(errands.try_recv().is_err());
    let mut reopened = open(dir.path(), LogKind::Segmented, true).unwrap();
    assert_eq!(all(&mut reopened).await, [0, 1, 2].map(|index| entry(1, index, 10)));
}

#[tokio::test]
async fn purging_deletes_whole_segments_and_an_install_everything() {
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = open(&path, kind, false).unwrap();
        let segments = || {
            std::fs::read_dir(&path)
                .unwrap()
                .filter(|e| e.as_ref().unwrap().file_name().to_string_lossy().starts_with("seg-"))
                .count()
        };
        assert!(append(&mut log, (0..200).map(|i| entry(1, i, 100)).collect()).await);
        let before = segments();
        assert!(before > 5, "{before}");
        assert_eq!(log.purge_boundary(50, u64::MAX), None);
        let boundary = log.purge_boundary(150, 1).unwrap();
        assert!(boundary <= 150 && boundary > 100, "{boundary}");
        log.purge(make_log_id(1, 1, boundary)).await.unwrap();
        log.save_vote(&vote(1)).await.unwrap();
        assert!(segments() < before);
        assert_eq!(all(&mut log).await[0], entry(1, boundary + 1, 100));
        // Simulate installing a snapshot beyond the end of the log.
        log.purge(make_log_id(5, 1, 1000)).await.unwrap();
        log.save_vote(&vote(6)).await.unwrap();
        assert_eq!(segments(), 0);
        assert!(append(&mut log, vec![entry(6, 1001, 10)]).await);
        assert_eq!(all(&mut log).await, vec![entry(6, 1001, 10)]);
        log.close().await.unwrap();
    }
}

#[tokio::test]
async fn large_entries_are_split_and_come_back_whole() {
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(&dir.path().join("log"), kind, false).unwrap();
        let entries = vec![entry(1, 0, 10), entry(1, 1, 300_000), entry(1, 2, 5 << 20), entry(1, 3, 0)];
        assert!(append(&mut log, entries.clone()).await);
        // The tail cache is tiny, so this reads from disk.
        assert_eq!(all(&mut log).await, entries);
        let one = log.limited_get_log_entries(2, 4).await.unwrap();
        assert_eq!(one, entries[2..3]);
        log.close().await.unwrap();
    }
}

#[tokio::test]
async fn a_lost_or_foreign_log_is_damage_not_an_empty_log() {
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        assert!(matches!(open(&dir.path().join("log"), kind, true), Err(LogError::Damaged { .. })));
    }
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let log = open(&path, LogKind::Segmented, false).unwrap();
    log.close().await.unwrap();
    let other = LogIdentity { node_id: 2, ..IDENTITY };
    let result = LogStore::open(&path, other, true, options(LogKind::Segmented, true, Arc::new(OsFiles)));
    assert!(matches!(result, Err(LogError::Damaged { .. })));
}

#[tokio::test]
async fn an_interrupted_sled_open_is_repaired() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let log = open(&path, LogKind::Sled, false).unwrap();
    log.close().await.unwrap();
    drop(log);
    tokio::time::sleep(std::time::Duration::from_millis(300)).await;
    std::fs::write(path.join("meta").join("snap.0000000000000ABC.generating"), b"half").unwrap();
    open(&path, LogKind::Sled, true).unwrap();
}

#[test]
fn a_corrupt_durable_record_is_detected() {
    let files = FaultyFiles::new(1);
    let path = Path::new("/log");
    let mut log =
        LogStore::open(path, IDENTITY, false, options(LogKind::Segmented, true, Arc::new(files.clone()))).unwrap();
    for index in 0..8 {
        assert!(append(&mut log, vec![entry(1, index, 100)]).now_or_never().unwrap());
    }
    drop(log);
    files.corrupt("seg-", 300);
    let result = LogStore::open(path, IDENTITY, true, options(LogKind::Segmented, true, Arc::new(files)));
    assert!(matches!(result, Err(LogError::Damaged { .. })));
}

#[test]
fn a_durable_record_that_the_disk_has_zeroed_is_detected() {
    for size in [100, 464, 512, 1000, 1500] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let open =
            |in_use| LogStore::open(&path, IDENTITY, in_use, options(LogKind::Segmented, true, Arc::new(OsFiles)));
        let mut log = open(false).unwrap();
        for (index, size) in [(0, size), (1, 10)] {
            assert!(append(&mut log, vec![entry(1, index, size)]).now_or_never().unwrap());
        }
        drop(log);
        let mut files = std::fs::read_dir(&path).unwrap().map(|file| file.unwrap().path());
        let segment = files.find(|file| file.extension().is_some_and(|end| end == "log")).unwrap();
        let mut bytes = std::fs::read(&segment).unwrap();
        let second = 4 + bytes[4..].windows(4).position(|word| word == &bytes[..4]).unwrap();
        bytes[..second].fill(0);
        std::fs::write(&segment, bytes).unwrap();
        assert!(matches!(open(true), Err(LogError::Damaged { .. })), "{size}");
    }
}

#[test]
fn the_intact_part_of_a_torn_write_never_follows_a_later_entry() {
    // Smaller appends also zero the space behind them.
    const BYTES: usize = 20_000;
    let (files, path) = (FaultyFiles::new(1), Path::new("/log"));
    let options =
        || StoreOptions { segment_bytes: 1 << 20, ..options(LogKind::Segmented, true, Arc::new(files.clone())) };
    let write = |in_use, entries| {
        let mut log = LogStore::open(path, IDENTITY, in_use, options()).unwrap();
        assert!(append(&mut log, entries).now_or_never().unwrap());
    };
    write(false, vec![entry(1, 0, 10)]);
    write(true, vec![entry(3, 1, BYTES), entry(3, 2, BYTES)]);
    files.open(&path.join("seg-00000000000000000000.log"), false).unwrap().write_at(&[0; 512], 1024).unwrap();
    write(true, vec![entry(2, 1, BYTES)]);
    assert_eq!(LogStore::open(path, IDENTITY, true, options()).unwrap().durable_index(), Some(1));
}

#[tokio::test]
async fn a_sled_log_without_its_metadata_keeps_its_segments() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let mut log = open(&path, LogKind::Sled, false).unwrap();
    assert!(append(&mut log, vec![entry(1, 0, 100)]).await);
    log.close().await.unwrap();
    std::fs::rename(path.join("meta"), dir.path().join("meta")).unwrap();
    assert!(matches!(open(&path, LogKind::Sled, true), Err(LogError::Damaged { .. })));
    assert!(path.join("seg-00000000000000000000").exists());
}

#[test]
fn a_lost_end_is_damage_but_can_be_salvaged() {
    let (files, path) = (FaultyFiles::new(1), Path::new("/log"));
    let options = || options(LogKind::Segmented, true, Arc::new(files.clone()));
    let mut log = LogStore::open(path, IDENTITY, false, options()).unwrap();
    // The third entry does not fit into the first segment.
    log.store_committed(Some(make_log_id(1, 1, 2)));
    assert!(append(&mut log, (0..3).map(|index| entry(1, index, 800)).collect()).now_or_never().unwrap());
    drop(log);
    files.remove(&path.join("seg-00000000000000000002.log")).unwrap();
    for _ in 0..2 {
        let error = LogStore::open(path, IDENTITY, true, options()).err().unwrap();
        assert!(error.to_string().ends_with("lost its end, entries 2 to 2"), "{error}");
        let salvaged = LogStore::salvage(path, options()).unwrap();
        assert_eq!((salvaged.log.durable_index(), salvaged.marked), (Some(1), 3));
        salvaged.log.close().now_or_never().unwrap().unwrap();
    }
    files.open(&path.join("mark"), false).unwrap().write_at(&[9], 0).unwrap();
    assert!(LogStore::open(path, IDENTITY, true, options()).is_ok(), "a torn mark proves nothing");
}

#[tokio::test]
async fn losing_the_mark_with_the_entries_does_not_hide_their_loss() {
    const SEGMENT: &str = "seg-00000000000000000000.log";
    for (empties, names) in [(false, &["mark"][..]), (false, &["mark", SEGMENT]), (true, &["mark", SEGMENT])] {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), LogKind::Segmented, false).unwrap();
        log.store_committed(Some(make_log_id(1, 1, 2)));
        assert!(append(&mut log, (0..3).map(|index| entry(1, index, 10)).collect()).await);
        log.close().await.unwrap();
        for path in names.iter().map(|name| dir.path().join(name)) {
            if empties { std::fs::write(path, "") } else { std::fs::remove_file(path) }.unwrap();
        }
        let is_lost = names.contains(&SEGMENT);
        assert_eq!(log.lost_file(), is_lost.then(|| dir.path().join(SEGMENT)));
        for _ in 0..2 {
            let error = open(dir.path(), LogKind::Segmented, true).err();
            assert_eq!(error.is_some_and(|error| error.to_string().contains("lost its end")), is_lost, "{names:?}");
        }
    }
}

/// The state that must survive a crash.
#[derive(Default)]
struct Model {
    vote: Option<u64>,
    /// A vote that was being written.
    attempted_vote: Option<u64>,
    entries: Vec<Entry>,
    /// The length of the acknowledged prefix of `entries`.
    acknowledged: usize,
    purged: Option<LogId>,
    /// The shortest length that an interrupted truncation may leave.
    truncating: Option<usize>,
    term: u64,
}

/// Repeatedly runs random operations and crashes at a random point.
fn crash_run(seed: u64) {
    let mut random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut next = move |below: u64| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (random >> 33) % below
    };
    let files = FaultyFiles::new(seed);
    let path = Path::new("/log");
    let mut model = Model { term: 1, ..Model::default() };
    let mut used = false;
    for _ in 0..6 {
        files.fail_after(30 + next(200));
        let opened = LogStore::open(path, IDENTITY, used, options(LogKind::Segmented, true, Arc::new(files.clone())));
        let mut log = match opened {
            Ok(log) => log,
            Err(LogError::Io { .. }) => {
                files.crash();
                continue;
            }
            Err(error) => panic!("seed {seed}: {error}; {:?}", files.names()),
        };
        used = true;
        if !check(&mut log, &mut model, seed) {
            drop(log);
            files.crash();
            continue;
        }
        while work(&mut log, &mut model, &mut next) {}
        drop(log);
        files.crash();
    }
    let mut log = LogStore::open(path, IDENTITY, used, options(LogKind::Segmented, true, Arc::new(files.clone())))
        .unwrap_or_else(|error| panic!("seed {seed}: {error}; {:?}", files.names()));
    assert!(check(&mut log, &mut model, seed));
}

/// Runs a random operation and returns whether it was acknowledged.
fn work(log: &mut LogStore, model: &mut Model, next: &mut impl FnMut(u64) -> u64) -> bool {
    let first = model.purged.map_or(0, |p| p.index + 1);
    let end = first + model.entries.len() as u64;
    match next(10) {
        0 => {
            model.term += 1;
            model.attempted_vote = Some(model.term);
            let done = log.save_vote(&vote(model.term)).now_or_never().unwrap().is_ok();
            if done {
                model.vote = model.attempted_vote.take();
            }
            done
        }
        1 if !model.entries.is_empty() => {
            let keep = next(model.entries.len() as u64 + 1) as usize;
            let last = keep.checked_sub(1).map(|n| model.entries[n].log_id).or(model.purged);
            model.term += 1;
            model.truncating = Some(keep);
            let done = log.truncate_after(last).now_or_never().unwrap().is_ok();
            if done {
                model.entries.truncate(keep);
                model.acknowledged = model.acknowledged.min(keep);
                model.truncating = None;
            }
            done
        }
        2 if model.acknowledged > 0 => {
            let n = next(model.acknowledged as u64) as usize;
            let upto = model.entries[n].log_id;
            let _ = log.purge(upto).now_or_never().unwrap();
            // A crash may undo a purge. The purge is only known to be durable once a later vote
            // is.
            let done = log.save_vote(&vote(model.term)).now_or_never().unwrap().is_ok();
            model.attempted_vote = Some(model.term);
            if done {
                model.vote = model.attempted_vote.take();
                model.entries.drain(..=n);
                model.acknowledged -= n + 1;
                model.purged = Some(upto);
            }
            done
        }
        _ => {
            let count = 1 + next(5);
            let new: Vec<Entry> = (0..count).map(|i| entry(model.term, end + i, next(400) as usize)).collect();
            model.entries.extend(new.iter().cloned());
            // This raises the mark, which no crash or truncation may leave beyond the end.
            log.store_committed(new.last().map(|entry| entry.log_id));
            let done = append(log, new).now_or_never().unwrap();
            if done {
                model.acknowledged = model.entries.len();
            }
            done
        }
    }
}

/// Checks the log against the model, then resets the model to the log. Returns `false` if reading
/// fails.
fn check(log: &mut LogStore, model: &mut Model, seed: u64) -> bool {
    let found_vote = log.read_vote().now_or_never().unwrap().unwrap().map(|v| v.leader_id.term);
    assert!(
        found_vote == model.vote || (found_vote.is_some() && found_vote == model.attempted_vote),
        "seed {seed}: vote {found_vote:?}, acknowledged {:?}",
        model.vote
    );
    let state = log.get_log_state().now_or_never().unwrap().unwrap();
    let Ok(found) = log.try_get_log_entries(..).now_or_never().unwrap() else { return false };
    let old_first = model.purged.map_or(0, |p| p.index + 1);
    let new_first = state.last_purged_log_id.map_or(0, |p| p.index + 1);
    assert!(new_first >= old_first, "seed {seed}: the purge point went back");
    let purged_now = (new_first - old_first) as usize;
    assert!(purged_now <= model.acknowledged, "seed {seed}: purged more than was asked");
    let least = model.truncating.unwrap_or(usize::MAX).min(model.acknowledged).max(purged_now);
    assert!(
        purged_now + found.len() >= least,
        "seed {seed}: {} entries of {least} acknowledged from {old_first} on, purged {purged_now}",
        found.len()
    );
    for (got, wanted) in found.iter().zip(&model.entries[purged_now..]) {
        assert_eq!(got, wanted, "seed {seed}");
    }
    assert!(purged_now + found.len() <= model.entries.len(), "seed {seed}: entries from nowhere");
    model.vote = found_vote;
    model.attempted_vote = None;
    model.purged = state.last_purged_log_id;
    model.acknowledged = found.len();
    model.entries = found;
    model.truncating = None;
    true
}

#[test]
fn dropped_torn_and_reordered_unsynced_writes_lose_nothing_acknowledged() {
    for seed in 0..400 {
        crash_run(seed);
    }
}

/// The writer may write an entry whose truncation is already queued. The tail must not conclude
/// that the replacement at the same index is written, and evict it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_appended_after_a_truncation_that_overtook_a_write_is_readable() {
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(&dir.path().join("log"), kind, false).unwrap();
        for term in 1..50 {
            log.append((0..10).map(|i| entry(2 * term, i, 100)), IOFlushed::noop()).await.unwrap();
            log.truncate_after(None).await.unwrap();
            let wanted: Vec<Entry> = (0..10).map(|i| entry(2 * term + 1, i, 100)).collect();
            log.append(wanted.clone(), IOFlushed::noop()).await.unwrap();
            assert_eq!(all(&mut log).await, wanted, "{kind:?}");
            log.truncate_after(None).await.unwrap();
        }
        log.close().await.unwrap();
    }
}

/// After a snapshot is installed, the writer may get the purge and the next entries in one round.
/// Writing them to the old segment would leave a gap, which the next open reports as corruption.
#[tokio::test]
async fn entries_appended_right_after_a_purge_beyond_the_end_begin_a_segment() {
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut log = open(&path, kind, false).unwrap();
        for round in 0..20 {
            let start = round * 100;
            // Keep the writer busy, so that the purge and the next append queue up together.
            log.append((start..start + 5).map(|i| entry(1, i, 100)), IOFlushed::noop()).await.unwrap();
            log.purge(make_log_id(1, 1, start + 99)).await.unwrap();
        }
        assert!(append(&mut log, vec![entry(1, 2000, 100)]).await);
        log.close().await.unwrap();
        drop(log);
        let mut log = loop {
            match open(&path, kind, true) {
                Ok(log) => break log,
                Err(error) => {
                    assert_matches!(error, LogError::Io { .. }, "{kind:?}: {error}");
                    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
                }
            }
        };
        assert_eq!(all(&mut log).await, vec![entry(1, 2000, 100)], "{kind:?}");
    }
}

/// After a failed sync, a restarted process can still read data that never reached the disk. It
/// must rewrite that data before relying on it.
#[tokio::test]
async fn opening_rewrites_data_lost_by_a_failed_sync() {
    for (fails_at_vote, seed) in [(false, 1), (true, 2), (false, 3), (true, 4)] {
        let files = FaultyFiles::new(seed);
        let open = |in_use| {
            let options = options(LogKind::Segmented, true, Arc::new(files.clone()));
            LogStore::open(Path::new("/log"), IDENTITY, in_use, options).unwrap()
        };
        let mut log = open(false);
        log.save_vote(&vote(1)).await.unwrap();
        assert!(append(&mut log, (0..5).map(|index| entry(1, index, 100)).collect()).await);
        files.fail_sync();
        if fails_at_vote {
            log.save_vote(&vote(2)).await.unwrap_err();
        } else {
            assert!(!append(&mut log, vec![entry(1, 5, 100)]).await);
        }
        drop(log);

        let mut log = open(true);
        let (voted, found) = (log.read_vote().await.unwrap(), all(&mut log).await);
        let next = found.len() as u64;
        assert!(append(&mut log, vec![entry(1, next, 100)]).await);
        drop(log);
        files.crash();

        let mut log = open(true);
        assert_eq!(log.read_vote().await.unwrap(), voted);
        assert_eq!(all(&mut log).await, [found, vec![entry(1, next, 100)]].concat());
    }
}

/// An operator who changes the log kind must not be told that the log is lost.
#[tokio::test]
async fn opening_with_the_wrong_kind_reports_the_actual_kind() {
    for kind in KINDS {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        open(&path, kind, false).unwrap().close().await.unwrap();
        for other in KINDS.into_iter().filter(|other| *other != kind) {
            match open(&path, other, true) {
                Err(LogError::OtherKind { found, .. }) => assert_eq!(found, kind),
                Err(error) => panic!("{kind:?} as {other:?}: {error}"),
                Ok(_) => panic!("{kind:?} was opened as {other:?}"),
            }
        }
    }
}

#[tokio::test]
async fn reconciling_removes_exactly_the_entries_that_a_fetched_state_contradicts() {
    let id = |term, index| make_log_id(term, 1, index);
    // Entries 0 to 4 are from term 2, and 5 to 9 from term 4.
    let entries: Vec<Entry> = (0..10).map(|index| entry(if index < 5 { 2 } else { 4 }, index, 300)).collect();
    // The purge point, the state, how many entries remain, and the vote's term afterwards.
    let cases = [
        (None, id(4, 7), 10, 4),
        (Some(id(4, 7)), id(4, 7), 10, 4),
        (None, id(4, 20), 10, 4),
        (None, id(5, 20), 10, 5),
        (None, id(5, 9), 9, 5),
        (None, id(5, 7), 7, 5),
        (Some(id(4, 6)), id(5, 7), 7, 5),
        // A later leader can commit an entry of an earlier term than those in this log.
        (None, id(3, 7), 5, 4),
        (Some(id(2, 4)), id(3, 20), 5, 4),
        (None, id(1, 3), 0, 4),
    ];
    for (kind, (purged, applied, remaining, term)) in KINDS.into_iter().cycle().zip(cases) {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(&dir.path().join("log"), kind, false).unwrap();
        log.save_vote(&vote(4)).await.unwrap();
        assert!(append(&mut log, entries.clone()).await);
        if let Some(purged) = purged {
            log.purge(purged).await.unwrap();
        }
        // The second call is that of a node that has crashed before openraft could purge.
        for _ in 0..2 {
            log.reconcile(applied, 2).await.unwrap();
            let first = purged.map_or(0, |purged| purged.index as usize + 1);
            assert_eq!(all(&mut log).await, entries[first..remaining], "{applied}");
            assert_eq!(log.range().1, entries[..remaining].last().map(|entry| entry.log_id), "{applied}");
            assert_eq!(log.vote(), Some(vote(term)), "{applied}");
        }
    }
}

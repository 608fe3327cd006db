//! Creates a store file atomically, or recovers the newest intact checkpoint of an existing one.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use crate::cache::{Cache, Trickler};
use crate::error::StoreError;
use crate::file::FileSystem;
use crate::layout::{BLOCK_BYTES, CHUNK_BLOCKS, FIXED_BLOCKS, REGION_BLOCKS};
use crate::meta::{self, Meta};
use crate::options::StoreOptions;
use crate::page::{self, PageKind};
use crate::shared::{Durable, Shared, WriterLock};
use crate::space::map::{SpaceMap, extents_of};
use crate::space::{ReleasedVersions, Space};
use crate::store_file::StoreFile;
use crate::version::{TreeRoot, Version};

/// Generations skipped on open, so that pages written after the last checkpoint are not mistaken
/// for new ones. It exceeds the number of transactions between two checkpoints.
const SKIPPED_GENERATIONS: u64 = 1 << 24;

fn io(what: &'static str) -> impl Fn(std::io::Error) -> StoreError {
    move |source| StoreError::Io { what, source }
}

/// Opens the store at `path`, creating it if necessary.
pub fn open(files: &dyn FileSystem, path: &Path, options: &StoreOptions) -> Result<Shared, StoreError> {
    if !files.exists(path).map_err(io("look for the file"))? {
        create(files, path)?;
    }
    let file = Arc::new(StoreFile::new(files.open_pages(path).map_err(io("open"))?));
    let cache = Arc::new(Cache::new(options.arena_bytes, options.allocator, Arc::clone(&file))?);
    let mut found = recover(&file, &cache)?;
    // Each earlier process that started from this checkpoint may have left pages behind.
    let skipped = (u64::from(found.newest.opens) + 1) * SKIPPED_GENERATIONS;
    found.newest.opens = found.newest.opens.wrapping_add(1);
    // After a failed sync, the meta block may exist only in the OS page cache, marked clean. Write
    // it again, because the next checkpoint relies on it being on disk. Only its first sector
    // changes, so a torn write leaves it valid.
    file.write((found.newest.number & 1) * BLOCK_BYTES as u64, &found.newest.encode())?;
    file.sync()?;

    let released: ReleasedVersions = Arc::default();
    let newest = found.newest.clone();
    let mut used = found.newest_words.clone();
    let mut only_older = Vec::new();
    let mut durable = vec![newest.generation];
    if let Some((older, words)) = &found.older {
        let mut difference = vec![0; used.len()];
        for (at, word) in words.iter().enumerate() {
            difference[at] = word & !used[at];
            used[at] |= word;
        }
        only_older = extents_of(&difference);
        durable.insert(0, older.generation);
    }
    let mut space =
        Space::new(SpaceMap::from_words(used), durable, Arc::clone(&file), Arc::clone(&cache), Arc::clone(&released))?;
    space.set_first_version(newest.generation);
    if let Some((older, _)) = &found.older {
        space.defer_at_open(&only_older, older.generation);
    }
    if let Some(roots) = found.staged {
        space.stage_at_open(roots);
    }
    cache.publish(newest.generation);
    let version = Version::new(newest.generation, newest.label.clone(), found.roots, Arc::clone(&released));
    let metas: Vec<Meta> = found.older.map(|(meta, _)| meta).into_iter().chain([newest.clone()]).collect();
    let labels = metas.iter().map(|meta| meta.label.clone()).collect();
    let trickler = Trickler::start(&cache, options.trickle)?;
    Ok(Shared {
        file,
        cache,
        trickler,
        known_space: Mutex::new(space.counts()),
        space: Mutex::new(space),
        current: ArcSwap::from_pointee(version),
        writer: WriterLock::default(),
        checkpoint: Mutex::new(Durable { metas }),
        labels: Mutex::new(labels),
        last_generation: AtomicU64::new(found.highest_generation + skipped),
        released,
    })
}

/// Creates an empty store under a temporary name and renames it, so that a file at `path` always
/// has a valid meta block.
fn create(files: &dyn FileSystem, path: &Path) -> Result<(), StoreError> {
    let mut name = path.file_name().ok_or(StoreError::Options("the path has no file name"))?.to_os_string();
    name.push(".new");
    let temporary = path.with_file_name(name);
    let parent = match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    let mut map = SpaceMap::default();
    map.extend(1);
    let meta =
        Meta { number: 0, generation: 0, opens: 0, blocks: CHUNK_BLOCKS, roots: None, trees: 0, label: Vec::new() };
    let file = StoreFile::new(files.open(&temporary, true).map_err(io("create"))?);
    // Discard the leftovers of an earlier attempt.
    file.set_len(0)?;
    file.set_len(meta.blocks * BLOCK_BYTES as u64)?;
    file.write(meta.bitmap_block(0) * BLOCK_BYTES as u64, &meta::encode_bitmap(&meta, 0, map.words()))?;
    file.write(0, &meta.encode())?;
    file.sync()?;
    files.rename(&temporary, path).map_err(io("rename"))?;
    files.sync_dir(parent).map_err(io("sync the directory"))
}

/// The checkpoints that recovery found.
struct Found {
    newest: Meta,
    newest_words: Vec<u64>,
    roots: Vec<TreeRoot>,
    staged: Option<crate::layout::PagePtr>,
    older: Option<(Meta, Vec<u64>)>,
    /// The maximum over both meta blocks, including one whose roots or bitmaps are corrupt.
    highest_generation: u64,
}

/// Chooses the newest meta whose roots and bitmaps verify.
fn recover(file: &StoreFile, cache: &Cache) -> Result<Found, StoreError> {
    let length = file.len()?;
    let mut metas: Vec<Meta> = Vec::new();
    let mut first_error = None;
    for slot in 0..2 {
        match read_meta(file, slot, length) {
            Ok(meta) => metas.push(meta),
            Err(error @ (StoreError::Corrupt { .. } | StoreError::Format(_))) => {
                first_error.get_or_insert(error);
            }
            Err(error) => return Err(error),
        }
    }
    let highest_generation = metas.iter().map(|meta| meta.generation).max().unwrap_or(0);
    metas.sort_by_key(|meta| std::cmp::Reverse(meta.number));
    for (index, meta) in metas.iter().enumerate() {
        match read_checkpoint(file, cache, meta) {
            Ok((roots, words)) => {
                // The previous checkpoint remains a holder if it is intact too.
                let older = match metas.get(index + 1) {
                    Some(older) if older.number + 1 == meta.number && older.generation < meta.generation => {
                        match read_checkpoint(file, cache, older) {
                            // It may record a longer file if a truncation was pending.
                            Ok((_, words)) => fit_to_newest(words, meta).map(|words| (older.clone(), words)),
                            Err(StoreError::Corrupt { .. }) => None,
                            Err(error) => return Err(error),
                        }
                    }
                    _ => None,
                };
                let staged = meta.roots;
                return Ok(Found {
                    newest: meta.clone(),
                    newest_words: words,
                    roots,
                    staged,
                    older,
                    highest_generation,
                });
            }
            Err(error @ StoreError::Corrupt { .. }) => {
                first_error.get_or_insert(error);
            }
            Err(error) => return Err(error),
        }
    }
    Err(first_error.unwrap_or(StoreError::Format("no meta block")))
}

/// Truncates the older checkpoint's bitmap to the file length of the newest. Returns `None` if it
/// uses blocks beyond that length.
fn fit_to_newest(mut words: Vec<u64>, newest: &Meta) -> Option<Vec<u64>> {
    let reached = (newest.blocks / 64) as usize;
    if words.len() > reached {
        if SpaceMap::from_words(words.clone()).end() > newest.blocks {
            return None;
        }
        words.truncate(reached);
    }
    Some(words)
}

fn read_meta(file: &StoreFile, slot: u64, length: u64) -> Result<Meta, StoreError> {
    if length < CHUNK_BLOCKS * BLOCK_BYTES as u64 {
        return Err(StoreError::Corrupt { block: slot, what: "the file is shorter than any store" });
    }
    let mut bytes = vec![0; BLOCK_BYTES];
    file.read(slot * BLOCK_BYTES as u64, &mut bytes)?;
    let meta = Meta::decode(&bytes, slot)?;
    if meta.blocks * BLOCK_BYTES as u64 > length {
        return Err(StoreError::Corrupt { block: slot, what: "the file is shorter than its meta says" });
    }
    Ok(meta)
}

/// Reads and verifies the roots page and the bitmaps of a checkpoint.
fn read_checkpoint(file: &StoreFile, cache: &Cache, meta: &Meta) -> Result<(Vec<TreeRoot>, Vec<u64>), StoreError> {
    let mut roots = Vec::new();
    if let Some(pointer) = meta.roots {
        let corrupt = |what| StoreError::Corrupt { block: pointer.block, what };
        if pointer.block + pointer.blocks() > meta.blocks {
            return Err(corrupt("roots page outside the file"));
        }
        let copy = cache.read_private(pointer)?;
        let bytes = copy.bytes();
        if page::kind(bytes) != Some(PageKind::Roots) {
            return Err(corrupt("not a roots page"));
        }
        roots = TreeRoot::decode_all(page::payload(bytes), pointer.block)?;
        if roots.len() != meta.trees as usize {
            return Err(corrupt("number of trees"));
        }
    }
    let mut words = Vec::with_capacity((meta.blocks / 64) as usize);
    let mut bytes = vec![0; BLOCK_BYTES];
    for region in 0..meta::regions(meta.blocks) {
        file.read(meta.bitmap_block(region) * BLOCK_BYTES as u64, &mut bytes)?;
        meta::decode_bitmap(&bytes, meta, region, &mut words)?;
        let fixed = (1 << FIXED_BLOCKS) - 1;
        if words[(region * REGION_BLOCKS / 64) as usize] & fixed != fixed {
            return Err(StoreError::Corrupt { block: meta.bitmap_block(region), what: "fixed blocks marked free" });
        }
    }
    Ok((roots, words))
}

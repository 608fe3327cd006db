//! Makes the newest version durable while readers and the writer keep running.

use crate::error::StoreError;
use crate::layout::{PAGE_HEADER_BYTES, PagePtr, order_for};
use crate::meta::{self, Meta};
use crate::page::{self, PageKind};
use crate::shared::Shared;

/// The result of a checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CheckpointInfo {
    /// Generation of the version that is now durable.
    pub generation: u64,
    /// Label of that version.
    pub label: Vec<u8>,
    /// Pages written by this call (zero when nothing had changed).
    pub pages_written: u64,
    /// Bytes written to the file during this call, including bitmaps and the meta block.
    pub bytes_written: u64,
}

/// Runs one checkpoint. `DESIGN.md` describes the steps and the crash cases.
pub fn checkpoint(shared: &Shared, chosen: impl FnOnce()) -> Result<CheckpointInfo, StoreError> {
    let mut running = shared.checkpoint.lock();
    shared.file.usable()?;
    let newest = running.newest().clone();

    // Capture the version, the bitmap and the file length atomically.
    let (version, roots, words) = {
        let mut space = shared.space.lock();
        let version = shared.current.load_full();
        if version.generation == newest.generation {
            return Ok(CheckpointInfo { generation: newest.generation, label: newest.label, ..Default::default() });
        }
        let mut payload = Vec::new();
        for root in &version.roots {
            root.encode(&mut payload);
        }
        let order = order_for(PAGE_HEADER_BYTES + payload.len());
        let (block, words) = space.freeze(version.generation, order)?;
        let pointer = PagePtr { block, order, generation: version.generation };
        (version, (pointer, payload), words)
    };
    chosen();
    let next = Meta {
        number: newest.number + 1,
        generation: version.generation,
        opens: 0,
        blocks: words.len() as u64 * 64,
        roots: Some(roots.0),
        trees: version.roots.len() as u32,
        label: version.label.clone(),
    };

    let before = shared.file.counts().bytes_written;
    let pages_written = shared.cache.flush(version.generation)?;
    write_roots(shared, roots.0, &roots.1)?;
    write_bitmaps(shared, &next, &words)?;
    shared.file.sync()?;
    shared.file.write((next.number & 1) * crate::layout::BLOCK_BYTES as u64, &next.encode())?;
    shared.file.sync()?;

    if running.metas.len() == 2 {
        running.metas.remove(0);
    }
    running.metas.push(next);
    {
        let mut space = shared.space.lock();
        space.checkpoint_done(version.generation);
        space.truncate_file(running.metas.iter().map(|meta| meta.blocks).max().unwrap_or(0))?;
    }
    *shared.labels.lock() = running.metas.iter().map(|meta| meta.label.clone()).collect();
    Ok(CheckpointInfo {
        generation: version.generation,
        label: version.label.clone(),
        pages_written,
        bytes_written: shared.file.counts().bytes_written - before,
    })
}

fn write_roots(shared: &Shared, pointer: PagePtr, payload: &[u8]) -> Result<(), StoreError> {
    let mut bytes = vec![0; pointer.bytes()];
    page::stamp(&mut bytes, pointer, PageKind::Roots, 0);
    page::set_payload(&mut bytes, payload);
    page::seal(&mut bytes);
    shared.file.write(pointer.offset(), &bytes)
}

/// Writes the bitmaps of all regions into this checkpoint's slots.
fn write_bitmaps(shared: &Shared, meta: &Meta, words: &[u64]) -> Result<(), StoreError> {
    for region in 0..meta::regions(meta.blocks) {
        let bytes = meta::encode_bitmap(meta, region, words);
        shared.file.write(meta.bitmap_block(region) * crate::layout::BLOCK_BYTES as u64, &bytes)?;
    }
    Ok(())
}

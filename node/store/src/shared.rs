//! The state of an open store and the locks that protect it. `DESIGN.md` gives the lock order.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use arc_swap::ArcSwap;
use parking_lot::{Condvar, Mutex};

use crate::cache::{Cache, Trickler};
use crate::meta::Meta;
use crate::space::{ReleasedVersions, Space, SpaceCounts};
use crate::store_file::StoreFile;
use crate::version::Version;

/// The state that all handles to one store share.
pub struct Shared {
    pub file: Arc<StoreFile>,
    pub cache: Arc<Cache>,
    pub space: Mutex<Space>,
    /// What [`Shared::recent_space`] has last returned.
    pub known_space: Mutex<SpaceCounts>,
    /// The newest published version.
    pub current: ArcSwap<Version>,
    /// Held by the open transaction.
    pub writer: WriterLock,
    /// Held by a running checkpoint.
    pub checkpoint: Mutex<Durable>,
    /// Labels of the durable checkpoints, older first. They have their own lock, so that reading
    /// them does not wait for a running checkpoint.
    pub labels: Mutex<Vec<Vec<u8>>>,
    /// The last generation given to a transaction.
    pub last_generation: AtomicU64,
    pub released: ReleasedVersions,
    /// Stops the trickle thread when the last handle is dropped.
    pub trickler: Trickler,
}

impl Shared {
    /// Returns the block counts, or the previous ones if that would mean waiting. The holder of
    /// `space` may be resizing the file.
    pub fn recent_space(&self) -> SpaceCounts {
        let counts = self.space.try_lock().map(|space| space.counts());
        let mut known = self.known_space.lock();
        *known = counts.unwrap_or(*known);
        *known
    }
}

/// The single-writer lock. It has no guard, so that a transaction can own it and be `Send`.
#[derive(Default)]
pub struct WriterLock {
    busy: Mutex<bool>,
    freed: Condvar,
}

impl WriterLock {
    pub fn acquire(&self) {
        let mut busy = self.busy.lock();
        while *busy {
            self.freed.wait(&mut busy);
        }
        *busy = true;
    }

    pub fn release(&self) {
        *self.busy.lock() = false;
        self.freed.notify_one();
    }
}

/// The durable checkpoints, protected by the checkpoint lock.
pub struct Durable {
    /// The one or two valid meta blocks in the file, older first.
    pub metas: Vec<Meta>,
}

impl Durable {
    pub fn newest(&self) -> &Meta {
        self.metas.last().expect("a store is created with a checkpoint")
    }
}

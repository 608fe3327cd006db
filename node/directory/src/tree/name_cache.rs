//! Caches the DNs of parent entries by id.
//!
//! An entry stores only its RDN and its parent's id, so renaming a subtree writes one entry. A DN
//! must therefore be assembled from the chain of ancestors. Most directories have few parents,
//! which makes their DNs cheap to cache.
//!
//! A cached DN is valid for one *naming generation*. Every rename starts a new generation, and
//! each view knows its own. A reader thus never sees a DN that is older or newer than its view.

use super::dit::DEPTH_MAX;
use super::tables::{self, ID2ENTRY, ROOT_ID};
use crate::error::DirectoryError;
use bindery_model::dn::NormDn;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::schema::Schema;
use bindery_store::View;
use hashbrown::HashMap;
use parking_lot::RwLock;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

const SHARDS: usize = 16;
/// The memory budget of a shard, enough for about a thousand typical DNs. Parents that do not fit
/// are read from the store again.
const SHARD_BYTES: usize = 256 << 10;
/// The overhead of the map and the allocator for each cached [`Ancestry`].
const OVERHEAD_BYTES: usize = 128;
/// The number of parents that each thread remembers. Most directories have fewer busy ones.
const RECENT_MAX: usize = 32;
/// Threads remember no larger [`Ancestry`], because no budget covers what they hold.
const RECENT_BYTES_MAX: usize = 2 << 10;

/// A thread's handle on an ancestry. Cloning it writes to no memory that other cores read.
pub type LocalAncestry = Rc<Arc<Ancestry>>;

/// The serial number of a cache, a naming generation and an entry id.
type RecentKey = (u64, u64, u64);

thread_local! {
    /// Spares most requests the lock of a shard, for which all cores would contend.
    static RECENT: RefCell<[Option<(RecentKey, LocalAncestry)>; RECENT_MAX]> = RefCell::default();
}

/// The DN and the ancestors of an entry.
#[derive(Debug, PartialEq, Eq)]
pub struct Ancestry {
    /// The DN as stored.
    pub dn: String,
    /// The ids from the entry itself up to the suffix entry.
    pub chain: Vec<u64>,
    /// A schema change cannot alter this, because it keeps the definitions that DNs use.
    norm: OnceLock<Option<NormDn>>,
}

impl Ancestry {
    /// Returns the normalised DN, or `None` if moves have made the DN too long.
    pub fn norm(&self, schema: &Schema) -> Option<&NormDn> {
        self.norm.get_or_init(|| NormDn::parse(&self.dn, schema)).as_ref()
    }

    fn bytes(&self) -> usize {
        2 * self.dn.len() + size_of_val(&self.chain[..]) + OVERHEAD_BYTES
    }

    /// Returns whether the entry is `ancestor` or one of its descendants.
    pub fn is_within(&self, ancestor: u64) -> bool {
        ancestor == ROOT_ID || self.chain.contains(&ancestor)
    }
}

/// The ancestries of parent entries. All versions of a directory share one cache.
#[derive(Debug)]
pub struct NameCache {
    /// Tells this cache from all others in the process.
    serial: u64,
    shards: [RwLock<Shard>; SHARDS],
}

impl Default for NameCache {
    fn default() -> NameCache {
        static CACHES: AtomicU64 = AtomicU64::new(0);
        NameCache { serial: CACHES.fetch_add(1, Ordering::Relaxed), shards: Default::default() }
    }
}

#[derive(Debug, Default)]
struct Shard {
    /// Maps an entry id to a naming generation and the entry's ancestry in that generation.
    places: HashMap<u64, (u64, Arc<Ancestry>)>,
    /// The estimated size of `places`.
    bytes: usize,
}

impl NameCache {
    fn shard(&self, id: u64) -> &RwLock<Shard> {
        &self.shards[(id % SHARDS as u64) as usize]
    }

    fn kept(&self, generation: u64, id: u64) -> Option<Arc<Ancestry>> {
        let shard = self.shard(id).read();
        let (own, ancestry) = shard.places.get(&id)?;
        (*own == generation).then(|| Arc::clone(ancestry))
    }

    fn keep(&self, generation: u64, id: u64, ancestry: &Arc<Ancestry>) {
        let mut shard = self.shard(id).write();
        if shard.places.get(&id).is_some_and(|(own, _)| *own > generation) {
            return;
        }
        if shard.bytes + ancestry.bytes() > SHARD_BYTES {
            // Evict everything. This is rare and a few searches refill the shard, so LRU would not
            // pay off.
            *shard = Shard::default();
        }
        shard.bytes += ancestry.bytes();
        if let Some((_, old)) = shard.places.insert(id, (generation, Arc::clone(ancestry))) {
            shard.bytes -= old.bytes();
        }
    }

    /// Returns the ancestry of `id`, or `None` if the entry does not exist. `generation` must be
    /// the naming generation of `records`.
    pub fn ancestry(&self, records: &View, generation: u64, id: u64) -> Result<Option<LocalAncestry>, DirectoryError> {
        RECENT.with_borrow_mut(|recent| {
            let (key, slot) = ((self.serial, generation, id), &mut recent[(id % RECENT_MAX as u64) as usize]);
            if let Some((_, local)) = slot.as_ref().filter(|(own, _)| *own == key) {
                return Ok(Some(Rc::clone(local)));
            }
            let Some(shared) = self.shared_ancestry(records, generation, id)? else { return Ok(None) };
            if shared.bytes() > RECENT_BYTES_MAX {
                return Ok(Some(Rc::new(shared)));
            }
            // Reuse the old handle's memory, so that a miss allocates nothing.
            let mut local = slot.take().map_or_else(|| Rc::new(Arc::clone(&shared)), |(_, old)| old);
            *Rc::make_mut(&mut local) = shared;
            *slot = Some((key, Rc::clone(&local)));
            Ok(Some(local))
        })
    }

    fn shared_ancestry(
        &self,
        records: &View,
        generation: u64,
        id: u64,
    ) -> Result<Option<Arc<Ancestry>>, DirectoryError> {
        // Walk up to the first cached ancestor, then fill the cache on the way down.
        let mut steps: Vec<(u64, String)> = Vec::new();
        let mut at = id;
        let mut above: Option<Arc<Ancestry>> = None;
        while at != ROOT_ID {
            if let Some(ancestry) = self.kept(generation, at) {
                above = Some(ancestry);
                break;
            }
            if steps.len() > DEPTH_MAX {
                let what = format!("entry {id} is deeper than {DEPTH_MAX} levels");
                return Err(DirectoryError::inconsistent(what));
            }
            let step = records.get(ID2ENTRY, &tables::id_key(at), |bytes| {
                StoredEntry::name(bytes).map(|(parent, rdn)| (parent, rdn.to_owned()))
            })?;
            let Some(step) = step else { return Ok(None) };
            let (parent, rdn) = step.map_err(|error| DirectoryError::inconsistent(format!("entry {at}: {error}")))?;
            steps.push((at, rdn));
            at = parent;
        }
        for (id, rdn) in steps.into_iter().rev() {
            let ancestry = Arc::new(match &above {
                None => Ancestry { dn: rdn, chain: vec![id], norm: OnceLock::new() },
                Some(above) => {
                    let mut chain = Vec::with_capacity(above.chain.len() + 1);
                    chain.push(id);
                    chain.extend_from_slice(&above.chain);
                    Ancestry { dn: format!("{rdn},{}", above.dn), chain, norm: OnceLock::new() }
                }
            });
            self.keep(generation, id, &ancestry);
            above = Some(ancestry);
        }
        Ok(above)
    }
}

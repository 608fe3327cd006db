//! Collects the postings of each checker thread, and merges them into index records.
//!
//! A thread sees ids in ascending order, so it can *gather* the ids of a common key into one list.
//! That costs a byte or two per posting instead of one sorter record. Where nearly all keys are
//! distinct, gathering does not pay off, and each posting goes to the sorter as a *single*.

use super::later::Later;
use super::lists::{List, Lists};
use super::merge::Merged;
use super::short_keys::{ShortKey, ShortKeys, kind_of, short_key, with_bytes};
use super::{Ordinals, damaged, take_number};
use crate::error::DirectoryError;
use crate::index::list_builder::ListBuilder;
use crate::index::varint::push_varint;
use crate::whole::bundle::PARTS_MAX;
use bindery_store::{Sorted, Sorter, StoreError};
use hashbrown::HashMap;
use std::sync::Arc;

/// Number of postings that a lane samples before it decides whether gathering pays off.
const SAMPLE_POSTINGS: usize = 8_192;
/// Estimated hash table and allocator overhead per long key.
const LONG_OVERHEAD_BYTES: usize = 128;
/// Size of the sort key's prefix, which holds the place of the index.
const PLACE_BYTES: usize = 2;

/// Maps a key kind, which is an ASCII letter, to its bit in a mask.
fn bit_of(kind: u8) -> u32 {
    1 << (kind % 32)
}

/// Maximum size of an index's buffer of pending postings. Gathering in batches keeps the index's
/// table in the CPU cache. Interleaved with twenty other indexes, each posting would cause several
/// cache misses.
const PENDING_BYTES_MAX: usize = 256 << 10;
/// Minimum size of that buffer. Smaller batches would gain nothing.
const PENDING_BYTES_MIN: usize = 4 << 10;
/// Size of the id and key length that precede each key in `Pending::long`.
const PENDING_HEAD_BYTES: usize = 8 + 2;

/// The postings of one index that have not been gathered yet.
#[derive(Default)]
pub(super) struct Pending {
    short: Vec<ShortKey>,
    /// Ascending ids, each with the end offset of its keys in `short`.
    ids: Vec<(u64, usize)>,
    long: Vec<u8>,
}

impl Pending {
    #[inline(never)]
    fn push_long(&mut self, key: &[u8], id: u64) {
        // The length fits in a `u16`, because store keys have at most 1,024 bytes.
        self.long.extend_from_slice(&id.to_le_bytes());
        self.long.extend_from_slice(&(key.len() as u16).to_le_bytes());
        self.long.extend_from_slice(key);
    }

    fn bytes(&self) -> usize {
        self.short.len() * size_of::<ShortKey>() + self.ids.len() * size_of::<(u64, usize)>() + self.long.len()
    }
}

/// The gathered lists for one key kind of one index.
struct Lane {
    kind: u8,
    postings: usize,
    /// Estimated memory used by the keys in `short` and `long`.
    keys_bytes: usize,
    short: ShortKeys,
    long: HashMap<Vec<u8>, List>,
}

impl Lane {
    /// Accounts for newly gathered postings. Returns true, at most once, if they complete the
    /// sample and it shows that most keys are distinct.
    #[inline]
    fn count(&mut self, postings: usize, keys_bytes: usize) -> bool {
        let tried = self.postings >= SAMPLE_POSTINGS;
        self.postings += postings;
        self.keys_bytes += keys_bytes;
        !tried && self.postings >= SAMPLE_POSTINGS && self.short.len() + self.long.len() > SAMPLE_POSTINGS / 4 * 3
    }

    /// Moves the keys and their lists to `sorter`. The lane belongs to the index at `place`.
    fn spill(&mut self, place: usize, lists: &Lists, sorter: &mut Sorter) -> Result<(), StoreError> {
        let (mut key, mut list) = (Vec::new(), Vec::new());
        let mut push = |own: &[u8], of: List| {
            lists.read(of, &mut list);
            set_key(&mut key, place, own);
            sorter.push(&key, &list)
        };
        self.short.drain(|own, of| with_bytes(own, |own| push(own, of)))?;
        self.long.drain().try_for_each(|(own, of)| push(&own, of))
    }
}

/// The pending and gathered postings of one index.
#[derive(Default)]
struct IndexPostings {
    pending: Pending,
    lanes: Vec<Lane>,
    /// Mask of the key kinds whose postings go to the sorter as singles.
    single_kinds: u32,
}

/// A sink for the keys of one entry in one index.
pub(super) struct Own<'p> {
    id: u64,
    pending: &'p mut Pending,
    single_kinds: u32,
    singles: &'p mut Singles,
    failed: Result<(), DirectoryError>,
}

impl Own<'_> {
    /// Adds an index record key, whose first byte is its kind. Duplicates are allowed.
    #[inline]
    pub(super) fn push(&mut self, key: &[u8]) {
        if self.single_kinds & bit_of(key[0]) != 0 {
            return self.push_single(key);
        }
        match short_key(key) {
            Some(short) => self.pending.short.push(short),
            None => self.pending.push_long(key, self.id),
        }
    }

    /// Sends a key straight to the sorter. This is a separate function so that `push` stays small
    /// enough to inline.
    #[inline(never)]
    fn push_single(&mut self, key: &[u8]) {
        if self.failed.is_ok() {
            self.failed = self.singles.push(key);
        }
    }
}

/// Number of posting sorters. Indexes are assigned to them round-robin, so that their trees can be
/// emitted in parallel.
pub(super) const SORTERS: usize = PARTS_MAX - 1;

/// The sorters, and the buffers for writing singles to them.
struct Singles {
    /// (place, index key) -> delta-encoded ids.
    sorters: [Sorter; SORTERS],
    /// The place of the current index.
    place: usize,
    /// The sort key buffer, which starts with `place`.
    key: Vec<u8>,
    /// The current id, encoded as a list of one.
    list: Vec<u8>,
}

impl Singles {
    /// Sets the index and the entry for the following keys.
    fn begin(&mut self, place: usize, id: u64) {
        self.place = place;
        set_key(&mut self.key, place, &[]);
        self.list.clear();
        push_varint(id, &mut self.list);
    }

    fn push(&mut self, key: &[u8]) -> Result<(), DirectoryError> {
        self.key.truncate(PLACE_BYTES);
        self.key.extend_from_slice(key);
        Ok(self.sorters[self.place % SORTERS].push(&self.key, &self.list)?)
    }
}

impl IndexPostings {
    #[inline]
    fn is_single(&self, kind: u8) -> bool {
        self.single_kinds & bit_of(kind) != 0
    }

    #[inline]
    fn lane(&mut self, kind: u8) -> &mut Lane {
        let at = self.lanes.iter().position(|lane| lane.kind == kind).unwrap_or_else(|| {
            let (short, long) = (ShortKeys::default(), HashMap::new());
            self.lanes.push(Lane { kind, postings: 0, keys_bytes: 0, short, long });
            self.lanes.len() - 1
        });
        &mut self.lanes[at]
    }
}

/// Collects the postings of one thread, in id order.
pub(super) struct Postings {
    singles: Singles,
    places: Vec<IndexPostings>,
    lists: Lists,
    /// The sum of `Lane::keys_bytes` over all lanes.
    keys_bytes: usize,
    gathered_bytes_max: usize,
    /// Size at which an index's pending postings are gathered.
    pending_bytes: usize,
}

impl Postings {
    /// Creates a collector for `indexes` indexes. On top of the sorters' memory, it uses up to
    /// `gathered_bytes_max` for gathered lists and `pending_bytes` per index.
    pub(super) fn new(
        indexes: usize,
        sorters: [Sorter; SORTERS],
        gathered_bytes_max: usize,
        pending_bytes: usize,
    ) -> Postings {
        Postings {
            singles: Singles { sorters, place: 0, key: Vec::new(), list: Vec::new() },
            places: std::iter::repeat_with(IndexPostings::default).take(indexes).collect(),
            lists: Lists::new(gathered_bytes_max.min(Lists::BYTES_MAX)),
            keys_bytes: 0,
            gathered_bytes_max: gathered_bytes_max.min(Lists::BYTES_MAX),
            pending_bytes: pending_bytes.clamp(PENDING_BYTES_MIN, PENDING_BYTES_MAX),
        }
    }

    /// Adds the keys that `give` pushes for entry `id` to the index at `place`. Ids must not
    /// decrease between calls.
    #[inline]
    pub(super) fn add(&mut self, place: usize, id: u64, give: impl FnOnce(&mut Own)) -> Result<(), DirectoryError> {
        let Postings { singles, places, .. } = self;
        let IndexPostings { pending, single_kinds, .. } = &mut places[place];
        if *single_kinds != 0 {
            singles.begin(place, id);
        }
        let mut own = Own { id, pending, single_kinds: *single_kinds, singles, failed: Ok(()) };
        give(&mut own);
        own.failed?;
        if pending.ids.last().map_or(0, |(_, end)| *end) < pending.short.len() {
            pending.ids.push((id, pending.short.len()));
        }
        if pending.bytes() < self.pending_bytes { Ok(()) } else { self.gather(place) }
    }

    /// Gathers the pending postings of the index at `place`.
    fn gather(&mut self, place: usize) -> Result<(), DirectoryError> {
        let mut pending = std::mem::take(&mut self.places[place].pending);
        let mut begin = 0;
        for (id, end) in pending.ids.drain(..) {
            for alike in pending.short[begin..end].chunk_by(|a, b| kind_of(*a) == kind_of(*b)) {
                self.gather_short(place, alike, id)?;
            }
            begin = end;
        }
        let mut rest = pending.long.as_slice();
        while let Some((head, after)) = rest.split_first_chunk::<PENDING_HEAD_BYTES>() {
            let (id, length) = head.split_at(8);
            let id = u64::from_le_bytes(id.try_into().expect("the first eight of ten bytes"));
            let (key, after) = after.split_at(usize::from(u16::from_le_bytes([length[0], length[1]])));
            self.gather_long(place, key, id)?;
            rest = after;
        }
        pending.short.clear();
        pending.long.clear();
        self.places[place].pending = pending;
        Ok(())
    }

    /// Gathers the postings of one entry. All `keys` must be of the same kind.
    #[inline]
    fn gather_short(&mut self, place: usize, keys: &[ShortKey], id: u64) -> Result<(), DirectoryError> {
        let Postings { places, lists, .. } = self;
        let kind = keys.first().map_or(0, |key| kind_of(*key));
        if places[place].is_single(kind) {
            return keys.iter().try_for_each(|key| with_bytes(*key, |key| self.push_single(place, key, id)));
        }
        let lane = places[place].lane(kind);
        let before = lane.short.len();
        lane.short.each_list(keys, |list| lists.push(list, id));
        let keys_bytes = (lane.short.len() - before) * ShortKeys::BYTES_EACH;
        let rare = lane.count(keys.len(), keys_bytes);
        self.gathered(place, kind, keys_bytes, rare)
    }

    fn gather_long(&mut self, place: usize, key: &[u8], id: u64) -> Result<(), DirectoryError> {
        let Postings { places, lists, .. } = self;
        let kind = key.first().copied().unwrap_or_default();
        if places[place].is_single(kind) {
            return self.push_single(place, key, id);
        }
        let lane = places[place].lane(kind);
        let before = lane.long.len();
        let list = lane.long.entry_ref(key).or_insert_with(List::default);
        lists.push(list, id);
        let keys_bytes = (lane.long.len() - before) * (key.len() + LONG_OVERHEAD_BYTES);
        let rare = lane.count(1, keys_bytes);
        self.gathered(place, kind, keys_bytes, rare)
    }

    /// Sends the sorter a posting that was still pending when its kind switched to singles.
    fn push_single(&mut self, place: usize, key: &[u8], id: u64) -> Result<(), DirectoryError> {
        self.singles.begin(place, id);
        self.singles.push(key)
    }

    /// Switches `kind` to singles if `rare` says that its keys are rarely shared. Otherwise spills
    /// all lists if they exceed the memory budget.
    #[inline]
    fn gathered(&mut self, place: usize, kind: u8, keys_bytes: usize, rare: bool) -> Result<(), DirectoryError> {
        self.keys_bytes += keys_bytes;
        if rare {
            self.places[place].single_kinds |= bit_of(kind);
            return self.spill(Some((place, kind)));
        }
        if self.lists.bytes() + self.keys_bytes > self.gathered_bytes_max { self.spill(None) } else { Ok(()) }
    }

    /// Moves the gathered lists to the sorters. `only` restricts this to one place and key kind.
    fn spill(&mut self, only: Option<(usize, u8)>) -> Result<(), DirectoryError> {
        let Postings { singles: Singles { sorters, .. }, places, lists, keys_bytes, .. } = self;
        for (place, IndexPostings { lanes, single_kinds, .. }) in places.iter_mut().enumerate() {
            for lane in lanes.iter_mut().filter(|lane| only.is_none_or(|only| only == (place, lane.kind))) {
                lane.spill(place, lists, &mut sorters[place % SORTERS])?;
                *keys_bytes -= std::mem::take(&mut lane.keys_bytes);
                if *single_kinds & bit_of(lane.kind) != 0 {
                    (lane.short, lane.long) = Default::default();
                }
            }
        }
        // The arena can only be cleared as a whole, so a partial spill frees none of it.
        if only.is_none() {
            lists.clear();
        }
        Ok(())
    }

    /// Returns each sorter's postings, ordered by place and key. Each sorter finishes on its own
    /// thread, so that the slowest checker does not leave the other cores idle.
    pub(super) fn finish(mut self) -> Result<Vec<Later<Sorted>>, DirectoryError> {
        for place in 0..self.places.len() {
            self.gather(place)?;
        }
        let mut lanes: [Vec<(usize, Lane)>; SORTERS] = Default::default();
        for (place, index) in self.places.into_iter().enumerate() {
            lanes[place % SORTERS].extend(index.lanes.into_iter().map(|lane| (place, lane)));
        }
        let lists = Arc::new(self.lists);
        let sorted = self.singles.sorters.into_iter().zip(lanes).map(|(mut sorter, lanes)| {
            let lists = Arc::clone(&lists);
            Later::start(move || {
                for (place, mut lane) in lanes {
                    lane.spill(place, &lists, &mut sorter)?;
                }
                drop(lists);
                Ok(sorter.finish()?)
            })
        });
        sorted.collect()
    }
}

fn set_key(out: &mut Vec<u8>, place: usize, key: &[u8]) {
    // The place fits in a `u16`, because there are no more indexes than trees.
    out.clear();
    out.extend_from_slice(&(place as u16).to_be_bytes());
    out.extend_from_slice(key);
}

/// Lower bound of the list length at which [`Ids`] switches to a bitmap.
const BITMAP_IDS_MIN: usize = 1 << 10;
/// [`Ids`] uses a bitmap once more than one in this many entries has the key. Setting and finding
/// a bit is cheaper than sorting an id, but scanning empty words also takes time.
const BITMAP_ENTRIES_PER_ID: u64 = 1 << 9;

/// Number of bitmap words decoded per batch, which yields at most 512 KiB of ids.
const WORDS_PER_BATCH: usize = 1 << 10;

/// Sorts the ids of one key. The threads' lists interleave, because the threads took turns at the
/// input.
struct Ids {
    few: Vec<u64>,
    few_max: usize,
    /// A bitmap with one bit per entry of the load.
    bits: Vec<u64>,
    /// Whether the ids are in `bits` instead of `few`.
    many: bool,
    first_id: u64,
    end_id: u64,
}

impl Ids {
    fn new((first_id, end_id): (u64, u64)) -> Ids {
        let few_max = BITMAP_IDS_MIN.max(((end_id - first_id) / BITMAP_ENTRIES_PER_ID) as usize);
        Ids { few: Vec::new(), few_max, bits: Vec::new(), many: false, first_id, end_id }
    }

    /// Switches to the bitmap.
    fn spread(&mut self) {
        self.many = true;
        self.bits.resize(((self.end_id - self.first_id) / 64 + 1) as usize, 0);
        for at in 0..self.few.len() {
            self.set(self.few[at]);
        }
        self.few.clear();
    }

    fn set(&mut self, id: u64) {
        let at = id - self.first_id;
        self.bits[(at / 64) as usize] |= 1 << (at % 64);
    }

    /// Adds the ids of a list encoded by [`Lists`].
    fn extend(&mut self, mut list: &[u8]) -> Result<(), DirectoryError> {
        // The length in bytes is an upper bound on the number of ids.
        if !self.many && self.few.len() + list.len() > self.few_max {
            self.spread();
        }
        let mut id = 0u64;
        while !list.is_empty() {
            // On overflow the id saturates and fails the range check.
            id = id.saturating_add(take_number(&mut list)?);
            if !(self.first_id..self.end_id).contains(&id) {
                return Err(damaged());
            }
            if self.many { self.set(id) } else { self.few.push(id) }
        }
        Ok(())
    }

    /// Moves the ids to `list` in ascending order, dropping duplicates and `rejected` entries.
    fn drain(&mut self, rejected: &Ordinals, list: &mut ListBuilder) {
        if self.few.len() > 1 {
            // The stable sort is faster here, because it merges the threads' sorted runs.
            self.few.sort();
            self.few.dedup();
        }
        self.give_few(rejected, list);
        if !std::mem::take(&mut self.many) {
            return;
        }
        let mut first = self.first_id;
        for begin in (0..self.bits.len()).step_by(WORDS_PER_BATCH) {
            let end = self.bits.len().min(begin + WORDS_PER_BATCH);
            for word in &mut self.bits[begin..end] {
                let mut word = std::mem::take(word);
                while word != 0 {
                    self.few.push(first + u64::from(word.trailing_zeros()));
                    word &= word - 1;
                }
                first += 64;
            }
            self.give_few(rejected, list);
        }
    }

    fn give_few(&mut self, rejected: &Ordinals, list: &mut ListBuilder) {
        if !rejected.is_empty() {
            self.few.retain(|id| !rejected.contains(id - self.first_id));
        }
        list.extend(&self.few);
        self.few.clear();
    }
}

/// Merges the postings of all threads, except those of `rejected` entries. Calls `emit` with the
/// place, key and value of each index record, ordered by place and key. `ids` is the load's
/// half-open id range.
pub(super) fn emit_all<E: From<DirectoryError>>(
    all: Vec<Later<Sorted>>,
    ids: (u64, u64),
    rejected: &Ordinals,
    mut emit: impl FnMut(usize, &[u8], &[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut merged = Merged::ahead(all.into_iter().map(Later::get).collect::<Result<_, _>>()?)?;
    let mut list = ListBuilder::default();
    let mut present: Vec<u8> = Vec::new();
    let mut ids = Ids::new(ids);
    let mut finish = |present: &[u8], ids: &mut Ids| -> Result<(), E> {
        let Some((place, key)) = present.split_at_checked(PLACE_BYTES) else { return Ok(()) };
        ids.drain(rejected, &mut list);
        let place = usize::from(place[0]) << 8 | usize::from(place[1]);
        if list.is_empty() { Ok(()) } else { list.finish(key, |key, value| emit(place, key, value)) }
    };
    while let Some((key, value)) = merged.next()? {
        if key != present {
            finish(&present, &mut ids)?;
            present.clear();
            present.extend_from_slice(key);
        }
        ids.extend(value)?;
    }
    finish(&present, &mut ids)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bindery_store::OsFiles;
    use std::collections::BTreeMap;
    use std::sync::Arc;

    /// Returns the keys of entry `id`, each with the place of its index.
    fn keys(id: u64) -> [(usize, String); 6] {
        [
            (0, format!("e{id}")),
            (0, format!("eof more than eight letters {id}")),
            (0, format!("s{}", id % 7)),
            (0, format!("s{}", id * id % 10_007)),
            (1, format!("eshared by many {}", id % 50)),
            (1, format!("a{}", id % 3)),
        ]
    }

    #[test]
    fn single_and_gathered_postings_produce_the_expected_records() {
        let folder = tempfile::tempdir().unwrap();
        let sorter = |name: &str| Sorter::new(Arc::new(OsFiles), folder.path().join(name), 1 << 20);
        let mut threads = ["a", "b"].map(|name| {
            let sorters = std::array::from_fn(|at| sorter(&format!("{name}{at}")));
            Postings::new(2, sorters, 16 << 20, 8 << 10)
        });
        let ids = (5, 20_005);
        let mut rejected = Ordinals::default();
        [0, 77, 19_999].into_iter().for_each(|ordinal| rejected.insert(ordinal));
        let mut expected: BTreeMap<(usize, String), Vec<u64>> = BTreeMap::new();
        for id in ids.0..ids.1 {
            for place in 0..2 {
                let own = keys(id).into_iter().filter(|(of, _)| *of == place);
                let give = |postings: &mut Own| own.for_each(|(_, key)| postings.push(key.as_bytes()));
                threads[id as usize / 64 % 2].add(place, id, give).unwrap();
            }
            if !rejected.contains(id - ids.0) {
                for key in keys(id) {
                    let ids = expected.entry(key).or_default();
                    if ids.last() != Some(&id) {
                        ids.push(id);
                    }
                }
            }
        }
        assert!(
            threads.iter().all(|own| own.places[0].single_kinds == bit_of(b'e') && own.places[1].single_kinds == 0)
        );
        let (mut list, mut records) = (ListBuilder::default(), Vec::new());
        for ((place, key), ids) in expected {
            list.extend(&ids);
            let Ok(()) = list.finish(key.as_bytes(), |key, value| {
                records.push((place, key.to_vec(), value.to_vec()));
                Ok::<_, !>(())
            });
        }
        let mut found = Vec::new();
        let mut threads = threads.map(|own| own.finish().unwrap().into_iter());
        for _ in 0..SORTERS {
            let all = threads.iter_mut().map(|own| own.next().unwrap()).collect();
            let emitted = emit_all(all, ids, &rejected, |place, key, value| {
                found.push((place, key.to_vec(), value.to_vec()));
                Ok::<_, DirectoryError>(())
            });
            emitted.unwrap();
        }
        assert!(found == records, "{} records, of {}", found.len(), records.len());
    }

    #[test]
    fn a_sorter_that_fails_while_finishing_fails_its_part() {
        let folder = tempfile::tempdir().unwrap();
        let missing = folder.path().join("missing/run");
        let sorters = std::array::from_fn(|_| Sorter::new(Arc::new(OsFiles), missing.clone(), 256 << 10));
        let mut postings = Postings::new(1, sorters, 16 << 20, 8 << 10);
        // These keys stay gathered until the end, and then overflow the first sorter.
        for id in 1..2_000 {
            postings.add(0, id, |own| own.push(format!("e{id:0300}").as_bytes())).unwrap();
        }
        let parts = postings.finish().unwrap().into_iter();
        let emit = |own| emit_all(vec![own], (1, 2_000), &Ordinals::default(), |_, _, _| Ok::<_, DirectoryError>(()));
        let outcomes: Vec<_> = parts.map(emit).collect();
        let [Err(error), Ok(()), Ok(())] = &outcomes[..] else { panic!("{outcomes:?}") };
        assert!(error.to_string().contains("create a sorted run"), "{error}");
    }
}

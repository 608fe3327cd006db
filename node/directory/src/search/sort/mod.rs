//! Sorted searches (RFC 2891) and virtual list views, in bounded memory.
//!
//! A *scan* runs the search and keeps the smallest keys after the last one sent, as many as fit.
//! Their entries are then sent, and the next scan begins. If an index lists the entries in the
//! wanted order, a scan covers only the next stretch of that index.
//!
//! The last key sent is all that a search needs to continue, on any version and any node. Every
//! entry is tested again when it is sent.
//! `search::order` defines the keys, and `list_view` the window. `ranking` spares further
//! windows of the same list the scans.

mod list_view;
mod ranking;

use super::order::Order;
pub use super::order::SortKey;
pub use list_view::{ListPosition, ListTarget, ListView};

use super::emit::SearchItem;
use super::request::{Check, Flow, SearchOutcome, SearchRequest, SearchSummary};
use super::run::Pass;
use crate::access::Identity;
use crate::error::{OpError, OpErrorKind};
use crate::index::idset::{IdSet, Union};
use crate::index::ordered;
use crate::state::view::ReadView;
use crate::tree::tables::ID2ENTRY;
use bindery_model::schema::Schema;
use ranking::Ranker;
use std::collections::BTreeSet;

/// The memory that a sorter takes without asking. It holds about 200 keys.
const FREE_BYTES: usize = 16 << 10;
/// With less memory, a large result would need so many scans that it is better refused.
const USEFUL_BYTES: usize = 256 << 10;
/// The cost of one key in the set, besides its bytes.
const KEY_OVERHEAD_BYTES: usize = 48;
/// The ids in the first stretch of an index. Each further one doubles, up to the maximum, so that
/// both short and long results are cheap.
const STRETCH_MIN: u64 = 128;
const STRETCH_MAX: u64 = 8192;
/// An index is worth following if there are more candidates than this, and if at least one entry
/// in `SPARSEST` is a candidate.
const SCANNED_MAX: u64 = 1024;
const SPARSEST: u64 = 8;
/// A filter without an index has many candidates, but may match few. If a `SPARSEST`th of the
/// directory has yielded fewer keys than this, one scan is likely to find all others.
const FEW_KEYS: u64 = 256;
/// But the index will soon reach a size limit that is at most this many times the keys so far.
const LIMIT_NEAR_FACTOR: u64 = 4;
/// The entries that are handed to the search loop at once.
const SENT_AT_ONCE: usize = 256;

/// Asks for this many more bytes. They must stay reserved until the closure is dropped. The flag
/// is set if the search fails without them, and otherwise they only make it faster.
type Reserve = Box<dyn FnMut(usize, bool) -> bool + Send + Sync>;

/// The state of a sorted search.
pub struct Sorter {
    order: Order,
    /// Every key that is not larger than this in its leading bytes has been dealt with.
    after: Vec<u8>,
    /// The last key sent. Unlike `after`, it is never a value from an index, which may be hidden.
    sent: Vec<u8>,
    keys: Keys,
    stage: Stage,
    /// The size of the next stretch of the index, or 0 if none is used. `None` before the first.
    stretch: Option<u64>,
    /// The ids in all stretches so far, and the keys that scans have found.
    followed: u64,
    found: u64,
    /// The entries that have matched the filter in any scan.
    matches: u64,
    /// References are sent by the first scan of the first page.
    sends_references: bool,
    list: Option<List>,
}

enum Stage {
    Begin,
    Scan {
        within: Option<IdSet>,
        up_to: Option<Vec<u8>>,
        resume_after: Option<u64>,
    },
    /// The keys are being sent. Afterwards, the search moves on to this position.
    Send(Then),
}

enum Then {
    Stay,
    Skip(Vec<u8>),
    End,
}

struct List {
    view: ListView,
    /// The first part of the target's key.
    target: Vec<u8>,
    count: u64,
    smaller: u64,
    /// Known after the first scan.
    position: Option<ListPosition>,
    /// The entries that remain to be skipped, and then to be sent.
    skip: u64,
    left: u64,
    /// Set while the scans yield the whole result of one version, from its beginning.
    ranker: Option<Ranker>,
}

/// The smallest keys that a scan has seen.
struct Keys {
    set: BTreeSet<Box<[u8]>>,
    bytes: usize,
    bytes_max: usize,
    /// The smallest key that did not fit.
    ceiling: Option<Box<[u8]>>,
    reserve: Reserve,
    is_starved: bool,
}

impl Keys {
    /// `wanted` is the most keys that can be of use.
    fn insert(&mut self, key: &[u8], wanted: usize) {
        if self.ceiling.as_deref().is_some_and(|ceiling| key >= ceiling) {
            return;
        }
        self.bytes += key.len() + KEY_OVERHEAD_BYTES;
        self.set.insert(key.into());
        if self.bytes > self.bytes_max && self.set.len() <= wanted && self.ceiling.is_none() {
            let is_needed = self.bytes_max < USEFUL_BYTES;
            match (self.reserve)(self.bytes_max, is_needed) {
                true => self.bytes_max *= 2,
                false => self.is_starved = is_needed,
            }
        }
        while (self.bytes > self.bytes_max || self.set.len() > wanted)
            && let Some(last) = self.set.pop_last()
        {
            self.bytes -= last.len() + KEY_OVERHEAD_BYTES;
            self.ceiling = Some(last);
        }
    }

    fn pop(&mut self) -> Option<Box<[u8]>> {
        self.set.pop_first().inspect(|key| self.bytes -= key.len() + KEY_OVERHEAD_BYTES)
    }
}

fn id_of(key: &[u8]) -> u64 {
    key.last_chunk().map_or(0, |id| u64::from_be_bytes(*id))
}

/// Returns whether `key` is at most `bound` in its leading bytes.
fn is_within(key: &[u8], bound: &[u8]) -> bool {
    &key[..key.len().min(bound.len())] <= bound
}

impl Sorter {
    /// Prepares a sorted search. `reserve` grants memory for keys.
    ///
    /// # Errors
    /// Fails if a key is unusable, and returns its index too.
    pub fn new(keys: &[SortKey], schema: &Schema, reserve: Reserve) -> Result<Sorter, (OpError, usize)> {
        Ok(Sorter {
            order: Order::new(keys, schema)?,
            after: Vec::new(),
            sent: Vec::new(),
            keys: Keys {
                set: BTreeSet::new(),
                bytes: 0,
                bytes_max: FREE_BYTES,
                ceiling: None,
                reserve,
                is_starved: false,
            },
            stage: Stage::Begin,
            stretch: None,
            followed: 0,
            found: 0,
            matches: 0,
            sends_references: true,
            list: None,
        })
    }

    /// Makes a new sorter continue at the [`Self::position`] of another.
    pub fn resume(&mut self, position: &[u8]) {
        (self.after, self.sent, self.sends_references) = (position.to_vec(), position.to_vec(), false);
    }

    /// Returns the memory that `reserve` has granted.
    pub fn reserved_bytes(&self) -> usize {
        self.keys.bytes_max - FREE_BYTES
    }

    /// Returns how many of the candidates so far have matched, whether or not they are sent.
    pub fn matches(&self) -> u64 {
        self.matches
    }

    /// Returns how far the search has got. The client may see this.
    pub fn position(&self) -> &[u8] {
        &self.sent
    }

    /// Makes a new sorter send only a window of the result.
    ///
    /// # Errors
    /// Fails if the target value does not suit the first sort key.
    pub fn narrow(&mut self, view: ListView, schema: &Schema) -> Result<(), OpError> {
        let target = match &view.target {
            ListTarget::Offset { .. } => Vec::new(),
            ListTarget::Value(value) => self.order.first_part_of(value, schema).ok_or_else(|| {
                OpError::new(OpErrorKind::InappropriateMatching, "the target value does not suit the first sort key")
            })?,
        };
        self.list = Some(List { view, target, count: 0, smaller: 0, position: None, skip: 0, left: 0, ranker: None });
        Ok(())
    }

    /// Returns where the window lies, once that is known.
    pub fn list_position(&self) -> Option<ListPosition> {
        self.list.as_ref()?.position
    }

    /// Works like [`ReadView::search`]. The sorter keeps its own position, so it ignores
    /// `resume_after`, and the ids in its outcomes mean nothing.
    ///
    /// # Errors
    /// Also returns `Busy` if it gets too little memory.
    pub fn search(
        &mut self,
        view: &ReadView,
        request: &SearchRequest<'_>,
        identity: &Identity,
        check: &mut dyn FnMut() -> Check,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<SearchSummary, OpError> {
        let (mut request, mut candidates) = (SearchRequest { resume_after: None, ..*request }, 0);
        loop {
            let summary = match &mut self.stage {
                Stage::Begin => {
                    // Placing a list view cannot pause, so an empty pass follows aliases first.
                    if self.list.is_some() && request.aliases.below && view.aliases()?.is_some() {
                        let summary =
                            view.search_pass(&request, identity, Pass::Listed(&[]), check, &mut |_| Flow::Continue)?;
                        if summary.outcome != SearchOutcome::Done {
                            return Ok(SearchSummary { candidates, ..summary });
                        }
                    }
                    self.stage = match self.ranked_window(view, &request, identity)? {
                        Some(ids) => Stage::Scan { within: Some(ids), up_to: None, resume_after: None },
                        None => self.next_scan(view, &request, identity)?,
                    };
                    continue;
                }
                Stage::Scan { .. } => self.scan(view, &request, identity, check, sink)?,
                Stage::Send(_) if self.list.as_ref().is_some_and(|list| list.left == 0) => break,
                Stage::Send(_) if !self.keys.set.is_empty() => self.send(view, &mut request, identity, check, sink)?,
                Stage::Send(Then::End) => break,
                Stage::Send(then) => {
                    if let Then::Skip(position) = then {
                        self.after = std::mem::take(position);
                    }
                    self.stage = Stage::Begin;
                    continue;
                }
            };
            candidates += summary.candidates;
            if summary.outcome != SearchOutcome::Done {
                return Ok(SearchSummary { candidates, ..summary });
            }
        }
        Ok(SearchSummary { outcome: SearchOutcome::Done, candidates })
    }

    /// Places a new list view without a scan if it can, and returns the entries of its window.
    fn ranked_window(
        &mut self,
        view: &ReadView,
        request: &SearchRequest<'_>,
        identity: &Identity,
    ) -> Result<Option<IdSet>, OpError> {
        let Some(list) = self.list.as_mut().filter(|list| list.position.is_none()) else { return Ok(None) };
        let ranker = Ranker::new(view, request, identity, &self.order);
        let window = ranker.window(view, &list.view, |id| {
            let mut is_smaller = false;
            let collect = &mut |key: &[u8]| is_smaller = key < &list.target[..];
            let pass = Pass::Keys { within: Some(&IdSet::One(id)), order: &self.order, collect };
            view.search_pass(request, identity, pass, &mut || Check::Continue, &mut |_| Flow::Continue)?;
            Ok(is_smaller)
        })?;
        match &window {
            Some((position, ids)) => (list.position, list.left) = (Some(*position), ids.len()),
            None => list.ranker = Some(ranker),
        }
        Ok(window.map(|(_, ids)| ids))
    }

    /// Decides what the next scan covers.
    fn next_scan(
        &mut self,
        view: &ReadView,
        request: &SearchRequest<'_>,
        identity: &Identity,
    ) -> Result<Stage, OpError> {
        let everything = Stage::Scan { within: None, up_to: None, resume_after: None };
        let from = self.order.first_value(&self.after);
        // No index lists the entries without a value, which come first in reverse order.
        let is_indexed = from.is_some() || self.after.is_empty() && !self.order.is_reversed();
        let must_count = self.list.as_ref().is_some_and(|list| list.position.is_none());
        let Some((tree, kind)) = self.order.index(view).filter(|_| is_indexed && !must_count) else {
            return Ok(everything);
        };
        let limits = [request.size_limit, request.page_size.map(u64::from)];
        let is_sparse = self.followed > SCANNED_MAX.max(view.store.records(ID2ENTRY) / SPARSEST)
            && self.found < FEW_KEYS
            && limits.into_iter().flatten().all(|left| left > LIMIT_NEAR_FACTOR * self.found);
        let stretch = match self.stretch {
            // If this scan finds many keys after all, the next one uses the index again.
            _ if is_sparse => return Ok(everything),
            Some(stretch) => stretch,
            None if is_dense(view, request, identity, &self.order)? => STRETCH_MIN,
            None => 0,
        };
        self.stretch = Some((2 * stretch).min(STRETCH_MAX));
        if stretch == 0 {
            return Ok(everything);
        }
        let (mut ids, mut count, mut last) = (Union::default(), 0, None::<Vec<u8>>);
        let finished = from.as_deref().filter(|from| self.order.first_part(from) == self.after);
        let backwards = self.order.is_reversed();
        ordered::each_posting(&view.store, (tree, kind), from.as_deref(), backwards, |value, id| {
            if last.as_deref() != Some(value) {
                if count >= stretch {
                    return false;
                }
                last = Some(value.to_vec());
            }
            if finished != Some(value) {
                ids.add_id(id);
                count += 1;
            }
            true
        })?;
        self.followed += count;
        Ok(match last.filter(|_| count > 0) {
            Some(last) => Stage::Scan {
                within: Some(ids.finish()),
                up_to: Some(self.order.first_part(&last)),
                resume_after: None,
            },
            None if backwards => Stage::Send(Then::End),
            None => Stage::Send(Then::Skip(self.order.with_value())),
        })
    }

    fn scan(
        &mut self,
        view: &ReadView,
        request: &SearchRequest<'_>,
        identity: &Identity,
        check: &mut dyn FnMut() -> Check,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<SearchSummary, OpError> {
        let Sorter { order, after, keys, stage, sends_references, list, found, matches, .. } = self;
        let Stage::Scan { within, up_to, resume_after } = stage else { unreachable!("the caller has matched it") };
        // One key beyond the size limit shows that the limit is exceeded.
        let wanted = request.size_limit.filter(|_| list.is_none()).map_or(usize::MAX, |limit| limit as usize + 1);
        let mut counted = list.as_mut().filter(|list| list.position.is_none());
        let mut collect = |key: &[u8]| {
            *matches += 1;
            if let Some(list) = &mut counted {
                list.count += 1;
                list.smaller += u64::from(key < &list.target[..]);
            }
            if (after.is_empty() || !is_within(key, after)) && up_to.as_ref().is_none_or(|end| is_within(key, end)) {
                keys.insert(key, wanted);
                *found += 1;
            }
        };
        let pass = Pass::Keys { within: within.as_ref(), order, collect: &mut collect };
        let request = SearchRequest { resume_after: *resume_after, page_size: None, ..*request };
        let mut has_references = false;
        let mut unsorted = |item: SearchItem<'_>| {
            has_references = true;
            if *sends_references { sink(item) } else { Flow::Continue }
        };
        let summary = view.search_pass(&request, identity, pass, check, &mut unsorted)?;
        if keys.is_starved {
            return Err(OpError::new(OpErrorKind::Busy, "other sorted searches have taken the memory; try again"));
        }
        match summary.outcome {
            SearchOutcome::Paused { next } => *resume_after = Some(next),
            SearchOutcome::Done => {
                if let Some(list) = counted {
                    let position = list.view.position(list.count, list.smaller);
                    if let Some(window) = list.view.window(position) {
                        (list.skip, list.left) =
                            (window.start() - 1, (window.end() + 1).saturating_sub(*window.start()));
                    }
                    list.position = Some(position);
                }
                *sends_references = false;
                *stage = Stage::Send(match keys.ceiling.take() {
                    Some(_) => Then::Stay,
                    None => up_to.take().map_or(Then::End, Then::Skip),
                });
            }
            _ => {}
        }
        if let Some(List { ranker, count, .. }) = list {
            // A ranking has no place for references.
            ranker.take_if(|own| has_references || !own.began_on(view));
            if let Some(ranker) = ranker.as_mut().filter(|_| summary.outcome == SearchOutcome::Done) {
                ranker.extend(view, *count, keys.set.iter().map(|key| id_of(key)));
            }
        }
        Ok(summary)
    }

    /// Sends the entries of the next keys, and deducts them from the limits of `request`.
    fn send(
        &mut self,
        view: &ReadView,
        request: &mut SearchRequest<'_>,
        identity: &Identity,
        check: &mut dyn FnMut() -> Check,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<SearchSummary, OpError> {
        let mut most = SENT_AT_ONCE;
        if let Some(list) = &mut self.list {
            while list.skip > 0
                && let Some(key) = self.keys.pop()
            {
                (self.after, list.skip) = (key.into(), list.skip - 1);
            }
            most = list.left.min(most as u64) as usize;
        }
        let (ids, mut sent): (Vec<u64>, u32) = (self.keys.set.iter().take(most).map(|key| id_of(key)).collect(), 0);
        let summary = view.search_pass(request, identity, Pass::Listed(&ids), check, &mut |item| {
            sent += u32::from(matches!(item, SearchItem::Entry { .. }));
            sink(item)
        })?;
        request.size_limit = request.size_limit.map(|limit| limit.saturating_sub(sent.into()));
        request.page_size = request.page_size.map(|size| size.saturating_sub(sent));
        let done = match summary.outcome {
            SearchOutcome::Paused { next } | SearchOutcome::Page { next } | SearchOutcome::Large { next, .. } => {
                ids.iter().position(|id| *id == next).map_or(0, |at| at + 1)
            }
            _ => ids.len(),
        };
        if let Some(last) = std::iter::from_fn(|| self.keys.pop()).take(done).last() {
            self.after = last.into();
            self.sent.clone_from(&self.after);
        }
        if let Some(list) = &mut self.list {
            list.left -= done as u64;
        }
        Ok(summary)
    }
}

/// Returns whether following an index finds the result sooner than the plan of the filter.
fn is_dense(view: &ReadView, request: &SearchRequest<'_>, identity: &Identity, order: &Order) -> Result<bool, OpError> {
    // No index knows inherited values, and a stretch would miss referral objects.
    if view.provides(|id| order.mentions(id))? || may_meet_referrals(view, request)? {
        return Ok(false);
    }
    // The scan reports a faulty base.
    let Ok(plan) = view.explain(request.base, request.scope, request.filter, identity) else { return Ok(false) };
    let entries = view.store.records(ID2ENTRY);
    let candidates = plan.candidates.unwrap_or(entries);
    Ok(candidates > SCANNED_MAX && candidates * SPARSEST >= entries)
}

fn may_meet_referrals(view: &ReadView, request: &SearchRequest<'_>) -> Result<bool, OpError> {
    let Some(referrals) = view.referrals()?.filter(|_| !request.manage_dsa_it) else { return Ok(false) };
    let follows_aliases = (request.aliases.base || request.aliases.below) && view.aliases()?.is_some();
    Ok(match view.locate(request.base, &Identity::Admin) {
        Ok(base) if !follows_aliases => view.has_below(base, referrals)?,
        _ => true,
    })
}

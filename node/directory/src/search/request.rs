//! The request, the callbacks and the outcome of a search.

use super::alias_memo::AliasMemo;
use crate::access::Asker;
use crate::error::DirectoryError;
use crate::groups::{Closures, Depth, Groups};
use crate::index::idset::IdSet;
use crate::state::view::ReadView;
use crate::tree::records::Published;
use crate::tree::scope::Scope;
use bindery_model::filter::{Filter, ResolvedFilter, WideFilter};
use bindery_model::schema::Schema;
use parking_lot::Mutex;
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

/// The parameters of a search.
#[derive(Debug, Clone)]
pub struct SearchRequest<'a> {
    /// The base DN, or empty to search all naming contexts.
    pub base: &'a str,
    pub scope: Scope,
    pub filter: &'a Filter,
    /// Attributes to return, as received.
    pub selection: &'a [&'a [u8]],
    /// Return attribute descriptions without values.
    pub types_only: bool,
    /// Treat referral objects as ordinary entries (RFC 3296).
    pub manage_dsa_it: bool,
    /// The aliases to follow.
    pub aliases: Deref,
    /// The Subentries control (RFC 3672 3). True returns only subentries, and false only ordinary
    /// entries. Without the control, only a base search returns a subentry.
    pub subentries: Option<bool>,
    /// The maximum number of entries to return. When resuming, pass the remainder of the limit.
    pub size_limit: Option<u64>,
    /// Resume after the entry with this id.
    pub resume_after: Option<u64>,
    /// The number of entries per page (RFC 2696).
    pub page_size: Option<u32>,
    /// The byte allowance for one large entry. Requested out-of-line values count towards it, and
    /// so does the inline part if it exceeds 64 KiB. A larger entry ends the search with
    /// [`SearchOutcome::Large`].
    pub large_bytes: u64,
    /// The client keeps a copy. It gets no attributes that can change without a change of the
    /// entry, except operational ones that it names.
    pub for_replica: bool,
    /// Pass the same one when resuming the search.
    pub memo: Option<&'a PlanMemo>,
    pub extras: Extras<'a>,
}

impl SearchRequest<'_> {
    /// Returns the smallest id that remains to be examined.
    pub(super) fn first_id(&self) -> u64 {
        self.resume_after.map_or(0, |id| id.saturating_add(1))
    }
}

/// Which aliases a search follows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Deref {
    /// Follow aliases while resolving the base DN.
    pub base: bool,
    /// Follow aliases below the base, and search their targets instead.
    pub below: bool,
}

/// An attribute to follow, and the attributes to return of the entries that it names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dereference {
    pub attribute: Vec<u8>,
    pub wanted: Vec<Vec<u8>>,
}

/// The controls that change what a search returns of each entry.
#[derive(Debug, Clone, Copy, Default)]
pub struct Extras<'a> {
    /// Return only the values that match this filter (RFC 3876).
    pub matched_values: Option<&'a Filter>,
    /// Return attributes of the entries that these attributes refer to.
    pub dereference: &'a [Dereference],
}

/// A filter in the forms that a search evaluates.
#[derive(Debug)]
pub(super) struct Matcher {
    pub(super) filter: ResolvedFilter,
    /// Built when the first entry is tested, which an exact plan never does.
    pub(super) wide: OnceLock<Option<WideFilter>>,
}

impl Matcher {
    pub(super) fn new(filter: ResolvedFilter) -> Matcher {
        Matcher { filter, wide: OnceLock::new() }
    }
}

/// The caller's answer to the periodic check between candidates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Check {
    /// Keep searching.
    Continue,
    /// The time limit has passed.
    TimeUp,
    /// Stop, so that the caller can release the view and resume later.
    Pause,
}

/// The caller's answer to each result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flow {
    /// Keep searching.
    Continue,
    /// Stop after this result. The caller may resume later.
    Pause,
}

/// How a search ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SearchOutcome {
    /// All candidates have been examined.
    Done,
    /// There are more entries than the size limit allows.
    SizeLimit,
    /// The caller's check returned [`Check::TimeUp`].
    TimeLimit,
    /// The page is full and there is at least one more entry.
    Page {
        /// The id to resume after.
        next: u64,
    },
    /// The caller asked for a pause.
    Paused {
        /// The id to resume after.
        next: u64,
    },
    /// The next entry exceeds [`SearchRequest::large_bytes`].
    Large {
        /// The id to resume after.
        next: u64,
        /// The allowance that the entry needs.
        bytes: u64,
    },
    /// The base is at or below a referral object (RFC 4511 4.1.10).
    Referral {
        /// The URIs, derived from the object's `ref` values.
        uris: Vec<Vec<u8>>,
    },
}

/// The outcome and the cost of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SearchSummary {
    pub outcome: SearchOutcome,
    /// The number of entries examined. If it far exceeds the number sent, an index would help.
    pub candidates: u64,
}

impl From<SearchOutcome> for SearchSummary {
    fn from(outcome: SearchOutcome) -> SearchSummary {
        SearchSummary { outcome, candidates: 0 }
    }
}

/// What a search keeps while it is paused. It plans again whenever it resumes, and would otherwise
/// repeat work that can take longer than a slice. It may thus miss an entry that starts to match
/// meanwhile. Every candidate is tested, so it never returns one that no longer matches.
#[derive(Debug, Default)]
pub struct PlanMemo {
    /// The members of the groups that the filter names.
    members: Mutex<BTreeMap<(Vec<u8>, Depth), Members>>,
    /// The filter may fill `members`. Whether it does can depend on values that are hidden.
    pub(super) tests_groups: AtomicBool,
    closures: Closures,
    /// With the id of the base. An entry can thus stay in scope after its alias has gone.
    aliases: Mutex<Option<(u64, AliasMemo)>>,
    long: Option<Box<Mutex<Long>>>,
}

impl ReadView {
    /// Like [`ReadView::groups`], for a search that may have a `memo`.
    pub(super) fn groups_for<'a>(
        &'a self,
        asker: &'a Asker<'a, Published>,
        memo: Option<&'a PlanMemo>,
    ) -> Option<Groups<'a, Published>> {
        Some(self.groups(asker)?.keeping(memo.map(|memo| &memo.closures), self.applied_index()))
    }
}

/// The preparations for a filter with many thousands of items.
#[derive(Debug, Default)]
struct Long {
    matcher: Option<(Arc<Schema>, Arc<Matcher>)>,
    candidates: Option<Members>,
}

/// `None` if every entry is a candidate.
type Members = Option<Arc<IdSet>>;

impl PlanMemo {
    /// Makes the memo keep the resolved filter and its candidates too. The caller must have
    /// reserved memory for them.
    pub fn keep_filter(&mut self) {
        self.long.get_or_insert_default();
    }

    /// Returns whether the memo could hide an entry from a search that begins later. The client
    /// may learn the answer.
    pub fn can_go_stale(&mut self) -> bool {
        *self.tests_groups.get_mut() || self.aliases.get_mut().is_some() || self.long.is_some()
    }

    /// Drops the resolved filter, which takes far more memory than the rest.
    pub fn forget_filter(&mut self) {
        if let Some(long) = &mut self.long {
            long.get_mut().matcher = None;
        }
    }

    /// Returns `None` unless the memo keeps the filter.
    pub(super) fn matcher(&self, filter: &Filter, schema: &Arc<Schema>) -> Option<Arc<Matcher>> {
        let matcher = &mut self.long.as_ref()?.lock().matcher;
        matcher.take_if(|(own, _)| !Arc::ptr_eq(own, schema));
        let resolve = || (schema.clone(), Arc::new(Matcher::new(filter.resolve_request(schema))));
        Some(matcher.get_or_insert_with(resolve).1.clone())
    }

    /// Returns `None` unless the memo keeps the filter.
    pub(super) fn candidates(
        &self,
        find: impl FnOnce() -> Result<Members, DirectoryError>,
    ) -> Result<Option<Members>, DirectoryError> {
        let Some(long) = &self.long else { return Ok(None) };
        let candidates = &mut long.lock().candidates;
        if candidates.is_none() {
            *candidates = Some(find()?);
        }
        Ok(candidates.clone())
    }

    pub(super) fn keep_aliases(&self, base: u64, memo: AliasMemo) {
        *self.aliases.lock() = Some((base, memo));
    }

    pub(super) fn take_aliases(&self, base: u64) -> Option<AliasMemo> {
        self.aliases.lock().take().filter(|(own, _)| *own == base).map(|(_, memo)| memo)
    }

    pub(super) fn get_or_find(
        &self,
        group: &[u8],
        depth: Depth,
        find: impl FnOnce() -> Result<Members, DirectoryError>,
    ) -> Result<Members, DirectoryError> {
        Ok(match self.members.lock().entry((group.to_vec(), depth)) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(slot) => slot.insert(find()?).clone(),
        })
    }
}

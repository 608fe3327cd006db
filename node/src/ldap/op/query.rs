//! The part that all kinds of search share: the request, its limits and its progress.

use std::time::{Duration, Instant};

use bindery_directory::{
    Check, Deref, Dereference, Extras, Flow, OpError, PlanMemo, ReadView, Scope, SearchItem, SearchOutcome,
    SearchRequest, Sorter,
};
use bindery_model::filter::Filter;
use bindery_wire::{entry, response};
use smallvec::SmallVec;

use crate::host::client_threads;
use crate::ldap::connection::Connection;
use crate::ldap::respond::Answer;
use crate::limits;
use crate::observe::activity::operations::Operation;
use crate::observe::activity::{self, SearchCost};

/// The outcome of one slice of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Slice {
    /// There is more to do.
    More,
    /// The next entry needs about this many bytes, which the session must reserve first.
    Large(usize),
    /// The search stays open for later changes, while the session serves other requests.
    Waiting,
    /// The final response is in the output.
    Done,
}

impl Slice {
    pub(super) fn large(bytes: u64) -> Slice {
        Slice::Large(usize::try_from(bytes).unwrap_or(usize::MAX))
    }
}

/// A search that the session runs slice by slice.
pub trait Sliced {
    /// How long the search may keep its version while it waits.
    const WAIT_WITH_VIEW: Duration;

    fn query(&mut self) -> &mut Query;

    fn release_view(&mut self);

    /// Awaits `event`, and releases the search's version if that takes long.
    async fn wait<T>(&mut self, event: impl Future<Output = T>) -> T {
        let mut event = std::pin::pin!(event);
        if let Ok(done) = tokio::time::timeout(Self::WAIT_WITH_VIEW, &mut event).await {
            return done;
        }
        self.release_view();
        event.await
    }

    /// Appends results to the output until the search ends, the buffer is full or it is time to
    /// yield.
    fn slice(&mut self, connection: &mut Connection) -> Slice;
}

/// A search request, with all the state needed to resume it after an entry id.
pub struct Query {
    pub message_id: i32,
    pub(super) base: String,
    pub(super) scope: Scope,
    pub(super) filter: Filter,
    pub(super) selection: Vec<Vec<u8>>,
    pub(super) types_only: bool,
    pub(super) manage_dsa_it: bool,
    pub(super) aliases: Deref,
    pub(super) subentries: Option<bool>,
    pub(super) for_replica: bool,
    /// The number of entries that the size limit still allows.
    pub(super) size_left: Option<u64>,
    pub(super) resume_after: Option<u64>,
    pub(super) memo: PlanMemo,
    pub(super) matched_values: Option<Box<Filter>>,
    pub(super) dereference: Vec<Dereference>,
    /// Set if the search is sorted. It then replaces `resume_after`.
    pub(super) sorter: Option<Box<Sorter>>,
    /// The size of the largest entry that the next slice may send.
    pub(super) large_bytes: usize,
    pub(super) deadline: Option<Instant>,
    pub(super) cost: SearchCost,
}

impl Query {
    /// Allows an entry of up to `bytes`. Entries up to [`limits::SEARCH_SLICE_BYTES`] are always
    /// allowed.
    pub fn allow_large(&mut self, bytes: usize) {
        self.large_bytes = bytes.max(limits::SEARCH_SLICE_BYTES);
    }

    pub(super) fn is_late(&self, now: Instant) -> bool {
        self.deadline.is_some_and(|deadline| now >= deadline)
    }

    pub(super) fn selection(&self) -> SmallVec<&[u8], 32> {
        self.selection.iter().map(Vec::as_slice).collect()
    }

    pub(super) fn request<'a>(&'a self, selection: &'a [&'a [u8]]) -> SearchRequest<'a> {
        SearchRequest {
            base: &self.base,
            scope: self.scope,
            filter: &self.filter,
            selection,
            types_only: self.types_only,
            manage_dsa_it: self.manage_dsa_it,
            aliases: self.aliases,
            subentries: self.subentries,
            size_limit: self.size_left,
            resume_after: self.resume_after,
            page_size: None,
            large_bytes: self.large_bytes as u64,
            for_replica: self.for_replica,
            memo: Some(&self.memo),
            extras: Extras { matched_values: self.matched_values.as_deref(), dereference: &self.dereference },
        }
    }

    /// Searches for one slice. `write` appends each result to the output.
    pub(super) fn run(
        &mut self,
        connection: &mut Connection,
        view: &ReadView,
        began: Instant,
        page_size: Option<u32>,
        mut write: impl FnMut(&mut Vec<u8>, &SearchRequest<'_>, &SearchItem<'_>),
    ) -> Result<SearchOutcome, OpError> {
        let mut sorter = self.sorter.take();
        let selection = self.selection();
        let request = SearchRequest { page_size, ..self.request(&selection) };
        // Each slice reads the indexes again. Run for at least as long as that took, or the search
        // would hardly make progress.
        let mut first_check = None;
        let client = connection.client();
        let mut has_turn = || connection.server.lane.hold_turn(&mut connection.turn, client);
        let mut check = || {
            let now = Instant::now();
            let since = *first_check.get_or_insert(now);
            let slice =
                client_threads::current_reactor().map_or(limits::SEARCH_SLICE, |_| limits::SEARCH_SLICE_ON_REACTOR);
            if self.is_late(now) {
                Check::TimeUp
            } else if now - since >= slice.max(since - began) || !has_turn() {
                Check::Pause
            } else {
                Check::Continue
            }
        };
        let full = connection.server.unsent.share();
        let output = &mut connection.output;
        let mut sent = 0;
        let mut sink = |item: SearchItem<'_>| {
            write(output, &request, &item);
            sent += u64::from(matches!(item, SearchItem::Entry { .. }));
            if output.len() >= full { Flow::Pause } else { Flow::Continue }
        };
        let summary = match &mut sorter {
            Some(sorter) => sorter.search(view, &request, &connection.identity, &mut check, &mut sink),
            None => view.search(&request, &connection.identity, &mut check, &mut sink),
        };
        drop(selection);
        self.cost.sorted = sorter.as_ref().map_or(0, |sorter| sorter.matches());
        self.sorter = sorter;
        self.count(sent);
        let summary = summary?;
        self.cost.candidates += summary.candidates;
        if let SearchOutcome::Paused { next } | SearchOutcome::Large { next, .. } = summary.outcome {
            self.resume_after = Some(next);
        }
        Ok(summary.outcome)
    }

    /// Counts entries that have been sent.
    pub(super) fn count(&mut self, sent: u64) {
        self.cost.entries += sent;
        self.size_left = self.size_left.map(|left| left.saturating_sub(sent));
    }

    /// Records the end of the search in the metrics and the access log.
    pub fn account(&self, connection: &mut Connection, answer: &Answer) {
        let took = connection.answered(Operation::Search, answer, Some(self.cost), |schema| {
            activity::describe_search(&self.base, self.scope, &self.filter, schema)
        });
        let activity = &connection.server.activity;
        activity.operations.sent(self.cost.entries);
        if self.cost.is_unindexed() {
            activity.operations.unindexed();
        }
        activity.slow_searches.record(&self.filter, self.cost, took);
    }
}

/// Appends an entry or a reference.
pub(super) fn write_item(output: &mut Vec<u8>, message_id: i32, item: &SearchItem<'_>) {
    match item {
        SearchItem::Entry { dn, attributes, .. } => {
            entry::write_search_entry_head(output, message_id, dn.as_bytes(), attributes.len());
            output.extend_from_slice(attributes);
        }
        SearchItem::Reference { uris, .. } => {
            let uris: Vec<&[u8]> = uris.iter().map(Vec::as_slice).collect();
            response::write_search_reference(output, message_id, (&uris).into(), &[]);
        }
    }
}

//! Search (RFC 4511 4.5), in slices.

use std::cell::Cell;
use std::mem::{replace, take};
use std::time::{Duration, Instant};

use bindery_directory::{Deref, OpError, PlanMemo, ReadLevel, ReadView, Scope, SearchItem, SearchOutcome};
use bindery_model::filter::Filter;
use bindery_wire::control::Control;
use bindery_wire::control::paged_results::PagedResults;
use bindery_wire::oid::control;
use bindery_wire::request::{DerefAliases, Scope as WireScope, SearchRequest as WireRequest};
use bindery_wire::tag::ResponseTag;

use super::entry_controls::{self, Usability};
use super::follow::Follower;
use super::paging::{Page, Resume};
use super::query::{Query, Slice, Sliced, write_item};
use super::request::{dn_str, require_assertion};
use super::root_dse;
use super::sorting::Sorting;
use crate::ldap::advice;
use crate::ldap::connection::Connection;
use crate::ldap::controls::RequestControls;
use crate::ldap::convert;
use crate::ldap::respond::{self, Answer};
use crate::limits;

use crate::observe::activity::SearchCost;

/// A search that has passed its checks.
pub enum Started {
    Search(Box<RunningSearch>),
    Follower(Box<Follower>),
}

/// An ordinary search in progress.
pub struct RunningSearch {
    query: Query,
    /// `None` after a long wait.
    view: Option<ReadView>,
    view_taken: Instant,
    /// The response must tell the client that the view may be stale.
    copy_used: bool,
    omits_referrals: bool,
    page: Option<Page>,
    sorting: Option<Box<Sorting>>,
    usability: Option<Box<Usability>>,
}

thread_local! {
    /// The memory of this thread's last search. That of the connection's last one would have left
    /// the processor's cache while hundreds of other connections were served.
    static SPARE: Cell<Option<Box<RunningSearch>>> = const { Cell::new(None) };
}

/// Validates a search request and determines its view and limits.
pub async fn start(
    connection: &mut Connection,
    message_id: i32,
    request: &WireRequest<'_>,
    controls: &RequestControls,
) -> Result<Started, Answer> {
    let view = connection.view(controls).await?;
    let mut last = SPARE.take();
    let (mut base, filter, mut selection) = match last.as_mut().map(|last| &mut last.query) {
        Some(Query { base, filter, selection, .. }) => {
            let filter = convert::filter_reusing(&request.filter, replace(filter, Filter::And(Vec::new())));
            (take(base), filter, take(selection))
        }
        None => (String::new(), convert::filter(&request.filter), Vec::new()),
    };
    dn_str(request.base)?.clone_into(&mut base);
    selection.resize_with(request.attributes.len(), Vec::new);
    request.attributes.iter().zip(&mut selection).for_each(|(given, copy)| given.clone_into(copy));
    let rare = controls.rare();
    let (sorting, mut sorter) =
        if rare.follow.is_some() { (None, None) } else { Sorting::start(connection, &view, controls)? };
    let (mut page, mut resume_after, mut memo) = (None, None, PlanMemo::default());
    if let Some(paged) = &controls.paged {
        let order = sorting.as_ref().and_then(|sorting| sorting.order.clone());
        let (opened, resume) =
            Page::open(paged, (request, &filter), &connection.identity, order, view.applied_index())?;
        page = Some(opened);
        match (resume, &mut sorter) {
            (Some(Resume::Id(id)), _) => resume_after = Some(id),
            (Some(Resume::Sorted(position)), Some(sorter)) => {
                match connection.server.held.unpark(connection.number(), &paged.cookie) {
                    Some(parked) => *sorter = parked,
                    None => sorter.resume(position),
                }
            }
            _ => {}
        }
        memo = connection.paged_memo.take_if(|(cookie, _)| paged.cookie == *cookie).map_or(memo, |(_, memo)| memo);
    }
    if connection.long_search.is_some() {
        memo.keep_filter();
    }
    let allowed = view.search_limits(&connection.identity, &base)?;
    let asked = request.size_limit.unsigned_abs();
    let size_limit = page.as_mut().map_or_else(|| allowed.entries.granted(asked), |page| page.limit(&allowed, asked));
    let time_limit = allowed.seconds.granted(request.time_limit_s.unsigned_abs());
    let now = Instant::now();
    let query = Query {
        message_id,
        for_replica: false,
        memo,
        matched_values: rare.matched_values.clone().map(Box::new),
        dereference: entry_controls::dereferenced(&view, controls)?,
        sorter,
        base,
        scope: match request.scope {
            WireScope::BaseObject => Scope::Base,
            WireScope::SingleLevel => Scope::OneLevel,
            WireScope::WholeSubtree => Scope::Subtree,
            WireScope::SubordinateSubtree => Scope::Subordinates,
        },
        filter,
        selection,
        types_only: request.types_only,
        manage_dsa_it: controls.manage_dsa_it,
        aliases: match request.deref_aliases {
            DerefAliases::Never => Deref::default(),
            DerefAliases::InSearching => Deref { base: false, below: true },
            DerefAliases::FindingBase => Deref { base: true, below: false },
            DerefAliases::Always => Deref { base: true, below: true },
        },
        subentries: controls.subentries,
        size_left: size_limit.map(u64::from),
        resume_after,
        large_bytes: limits::SEARCH_SLICE_BYTES,
        deadline: time_limit.map(|seconds| now + Duration::from_secs(u64::from(seconds))),
        cost: SearchCost::default(),
    };
    let Some(follow) = &rare.follow else {
        if rare.assertion.is_some()
            && let Some(base) = view.asserted_base(&query.request(&[]), &connection.identity)?
        {
            require_assertion(connection, &view, &base, controls)?;
        }
        let usability = rare.account_usability.then(|| {
            Box::new(Usability { identity: connection.identity.clone(), now_us: connection.server.accounts.now_us() })
        });
        let (copy_used, view) = (connection.copy_used(controls), Some(view));
        let omits_referrals = rare.omits_referrals;
        let search =
            RunningSearch { query, view, view_taken: now, copy_used, omits_referrals, page, sorting, usability };
        return Ok(Started::Search(match last {
            Some(mut place) => {
                *place = search;
                place
            }
            None => Box::new(search),
        }));
    };
    require_assertion(connection, &view, &query.base, controls)?;
    if page.is_some() || rare.needs_plain_search || connection.long_search.is_some() {
        return Err(Answer::unwilling(
            "a search that follows changes cannot be paged, sorted or dereferenced, nor have a very long filter",
        ));
    }
    // A stale version would make the client delete entries that exist.
    let view = Box::pin(connection.server.reads.read(ReadLevel::Strict, view.applied_index())).await?.view;
    Follower::start(connection, Query { dereference: Vec::new(), ..query }, connection.own_view(view), follow)
        .map(Started::Follower)
}

impl Sliced for RunningSearch {
    const WAIT_WITH_VIEW: Duration = limits::VIEW_AGE_MAX;

    fn release_view(&mut self) {
        self.view = None;
    }

    fn query(&mut self) -> &mut Query {
        &mut self.query
    }

    fn slice(&mut self, connection: &mut Connection) -> Slice {
        if self.query.base.is_empty() && self.query.scope == Scope::Base {
            return self.root_dse(connection);
        }
        if let Some(page) = &self.page
            && page.left == 0
        {
            // RFC 2696 3: a page size of zero asks for an estimate or ends the paged search.
            return self.finish(connection, &Answer::success(), Some(Vec::new()));
        }
        let began = Instant::now();
        // The directory checks the deadline periodically, but a slice of large entries can fill
        // the buffer before the first check.
        if self.query.is_late(began) {
            return self.finish(connection, &Answer::time_limit(), None);
        }
        if began - self.view_taken > limits::VIEW_AGE_MAX {
            self.view = None;
            self.view_taken = began;
            if let Err(answer) = connection.require_active_now() {
                return self.finish(connection, &answer, None);
            }
        }
        match self.run(connection, began) {
            Ok(SearchOutcome::Paused { .. }) => Slice::More,
            Ok(SearchOutcome::Large { bytes, .. }) => Slice::large(bytes),
            Ok(SearchOutcome::Done) => {
                let cookie = self.page.is_some().then(Vec::new);
                self.finish(connection, &Answer::success(), cookie)
            }
            Ok(SearchOutcome::Page { .. }) => {
                let position = self.query.sorter.as_ref().map(|own| own.position());
                let cookie = self.page.as_ref().map(|page| page.cookie(position, self.query.memo.can_go_stale()));
                if let Some((cookie, sorter)) = cookie.clone().zip(self.query.sorter.take()) {
                    connection.server.held.park(connection.number(), cookie, sorter);
                }
                self.query.memo.forget_filter();
                connection.paged_memo = cookie.clone().map(|cookie| (cookie, take(&mut self.query.memo)));
                self.finish(connection, &Answer::success(), cookie)
            }
            Ok(SearchOutcome::SizeLimit) => self.finish(connection, &Answer::size_limit(), None),
            Ok(SearchOutcome::TimeLimit) => self.finish(connection, &Answer::time_limit(), None),
            Ok(SearchOutcome::Referral { .. }) if self.omits_referrals => {
                self.finish(connection, &Answer::referral_declined(), None)
            }
            Ok(SearchOutcome::Referral { uris }) => self.finish(connection, &Answer::referral(uris), None),
            Err(error) => {
                let answer = advice::for_target(connection, self.query.base.as_bytes(), error.into());
                self.finish(connection, &answer, None)
            }
        }
    }
}

impl RunningSearch {
    /// Leaves a finished search for the next one to reuse, unless it holds much memory.
    pub fn recycle(mut self: Box<Self>) {
        let Query { base, filter, selection, memo, matched_values, dereference, sorter, .. } = &mut self.query;
        let filter_bytes = match filter {
            Filter::Equality { description, value } => description.capacity() + value.capacity(),
            Filter::Present { description } => description.capacity(),
            _ => {
                *filter = Filter::And(Vec::new());
                0
            }
        };
        let names: usize = selection.iter().map(Vec::capacity).sum();
        let bytes = base.capacity() + filter_bytes + names + selection.capacity() * size_of::<Vec<u8>>();
        (*memo, *matched_values, *dereference, *sorter) = Default::default();
        (self.view, self.page, self.sorting, self.usability) = Default::default();
        SPARE.set((bytes <= limits::REUSED_BYTES).then_some(self));
    }

    fn run(&mut self, connection: &mut Connection, began: Instant) -> Result<SearchOutcome, OpError> {
        let (message_id, before) = (self.query.message_id, self.query.cost.entries);
        let page_size = self.page.as_ref().map(|page| page.left);
        let view = self.view.get_or_insert_with(|| connection.latest());
        let outcome = self.query.run(connection, view, began, page_size, |output, request, item| {
            if let Some(page) = &mut self.page {
                page.note(item);
            }
            if !(self.omits_referrals && matches!(item, SearchItem::Reference { .. })) {
                entry_controls::write(output, (message_id, request), item, view, self.usability.as_deref());
            }
        });
        let sent = u32::try_from(self.query.cost.entries - before).unwrap_or(u32::MAX);
        if let Some(page) = &mut self.page {
            page.count(sent);
            // The slice may pause on the last entry of the page, before it is known whether more
            // follow. Return a cookie, even though the next page may be empty.
            if page.left == 0
                && let Ok(SearchOutcome::Paused { next }) = outcome
            {
                return Ok(SearchOutcome::Page { next });
            }
        }
        outcome
    }

    /// Sends the root DSE, which combines the directory's attributes with the server's.
    fn root_dse(&mut self, connection: &mut Connection) -> Slice {
        let selection = self.query.selection();
        let view = self.view.get_or_insert_with(|| connection.latest());
        let server = root_dse::capabilities(connection, view);
        let output = &mut connection.output;
        let (message_id, mut sent) = (self.query.message_id, 0);
        let mut sink = |item: SearchItem<'_>| {
            write_item(output, message_id, &item);
            sent += 1;
        };
        let outcome = view.root_dse(
            &self.query.filter,
            (&selection, self.query.matched_values.as_deref()),
            self.query.types_only,
            &server,
            &connection.identity,
            &mut sink,
        );
        drop(selection);
        self.query.count(sent);
        let cookie = self.page.is_some().then(Vec::new);
        match outcome {
            Ok(()) => self.finish(connection, &Answer::success(), cookie),
            Err(error) => self.finish(connection, &error.into(), None),
        }
    }

    fn finish(&self, connection: &mut Connection, answer: &Answer, cookie: Option<Vec<u8>>) -> Slice {
        let sorted = self.sorting.as_ref().map(|own| own.conclude(answer.clone(), self.query.sorter.as_deref()));
        let answer = sorted.as_ref().unwrap_or(answer);
        let page = cookie.map(|cookie| {
            let mut value = Vec::new();
            PagedResults { size: 0, cookie: &cookie }.write(&mut value);
            value
        });
        let mut controls = Vec::new();
        controls.extend(page.as_ref().map(|value| Control::new(control::PAGED_RESULTS).with_value(value)));
        controls.extend(self.copy_used.then(|| Control::new(control::COPY_USED)));
        respond::result_with(&mut connection.output, self.query.message_id, ResponseTag::SearchDone, answer, &controls);
        self.query.account(connection, answer);
        Slice::Done
    }
}

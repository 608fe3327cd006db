//! Search (RFC 4511 4.5), in slices, with paged results (RFC 2696).

use std::time::{Duration, Instant};

use bindery_directory::access::Limit;
use bindery_directory::{Deref, Identity, OpError, ReadLevel, ReadView, Scope, SearchItem, SearchOutcome};
use bindery_model::filter::Filter;
use bindery_wire::control::Control;
use bindery_wire::control::paged_results::PagedResults;
use bindery_wire::oid::control;
use bindery_wire::request::{DerefAliases, Scope as WireScope, SearchRequest as WireRequest};
use bindery_wire::tag::ResponseTag;

use xxhash_rust::xxh3::{Xxh3, xxh3_128_with_seed};

use super::follow::Follower;
use super::query::{Query, Slice, Sliced, write_item};
use super::request::dn_text;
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
    page: Option<Page>,
}

/// A page of a paged search.
struct Page {
    /// The number of entries that still fit on this page.
    left: u32,
    /// Ties the cookie to the search and to the client's identity.
    fingerprint: u128,
    /// The number of entries sent on all pages so far. Tracked only if the total is limited.
    sent: Option<u32>,
}

/// Validates a search request and determines its view and limits.
pub async fn start(
    connection: &mut Connection,
    message_id: i32,
    request: &WireRequest<'_>,
    controls: &RequestControls,
) -> Result<Started, Answer> {
    let filter = convert::filter(&request.filter);
    let mut page = controls.paged.as_ref().map(|paged| Page {
        left: paged.size,
        fingerprint: fingerprint(request, &filter, &connection.identity),
        sent: None,
    });
    let (resume_after, sent) = match (&controls.paged, &page) {
        (Some(paged), Some(page)) if !paged.cookie.is_empty() => Some(read_cookie(&paged.cookie, page.fingerprint)?),
        _ => None,
    }
    .unzip();
    let view = connection.view(controls).await?;
    let base = dn_text(request.base)?;
    match &controls.assertion {
        Some(filter) if base.is_empty() => {
            view.require_root_assertion(connection.server.root_dse(), &connection.identity, filter)?;
        }
        Some(filter) => view.require_assertion(&base, &connection.identity, filter)?,
        None => {}
    }
    let allowed = view.search_limits(&connection.identity, &base)?;
    let asked = request.size_limit.unsigned_abs();
    let size_limit = match &mut page {
        Some(page) => {
            let total = Limit { soft: None, hard: allowed.paged_entries }.granted(asked);
            let sent = sent.flatten().unwrap_or(0);
            // The per-page limit matters only if the limit on the total differs from it.
            if allowed.paged_entries != allowed.entries.hard {
                page.left = allowed.entries.hard.map_or(page.left, |most| page.left.min(most));
            }
            page.sent = total.map(|_| sent);
            total.map(|total| total.saturating_sub(sent))
        }
        None => allowed.entries.granted(asked),
    };
    let time_limit = allowed.seconds.granted(request.time_limit_s.unsigned_abs());
    let now = Instant::now();
    let continued = connection
        .paged_memo
        .take_if(|(cookie, _)| controls.paged.as_ref().is_some_and(|paged| paged.cookie == *cookie));
    let query = Query {
        message_id,
        for_replica: false,
        memo: continued.map(|(_, memo)| memo).unwrap_or_default(),
        base,
        scope: match request.scope {
            WireScope::BaseObject => Scope::Base,
            WireScope::SingleLevel => Scope::OneLevel,
            WireScope::WholeSubtree => Scope::Subtree,
            WireScope::SubordinateSubtree => Scope::Subordinates,
        },
        filter,
        selection: request.attributes.iter().map(<[u8]>::to_vec).collect(),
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
    match &controls.follow {
        Some((follow, critical)) if *critical || view.history().is_some() => {
            if page.is_some() {
                return Err(Answer::unwilling("a search that follows changes cannot be paged"));
            }
            // A stale version would make the client delete entries that exist.
            let view = connection.server.reads.read(ReadLevel::Strict, view.applied_index()).await?.view;
            Follower::start(connection, query, view, follow).map(Started::Follower)
        }
        _ => {
            let copy_used = connection.copy_used(controls);
            Ok(Started::Search(Box::new(RunningSearch { query, view: Some(view), view_taken: now, copy_used, page })))
        }
    }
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
            Ok(SearchOutcome::Page { next }) => {
                let cookie = self.page.as_ref().map(|page| write_cookie(next, page));
                connection.paged_memo = cookie.clone().map(|cookie| (cookie, std::mem::take(&mut self.query.memo)));
                self.finish(connection, &Answer::success(), cookie)
            }
            Ok(SearchOutcome::SizeLimit) => self.finish(connection, &Answer::size_limit(), None),
            Ok(SearchOutcome::TimeLimit) => self.finish(connection, &Answer::time_limit(), None),
            Ok(SearchOutcome::Referral { uris }) => self.finish(connection, &Answer::referral(uris), None),
            Err(error) => {
                let answer = advice::for_target(connection, self.query.base.as_bytes(), error.into());
                self.finish(connection, &answer, None)
            }
        }
    }
}

impl RunningSearch {
    fn run(&mut self, connection: &mut Connection, began: Instant) -> Result<SearchOutcome, OpError> {
        let (message_id, before) = (self.query.message_id, self.query.cost.entries);
        let page_size = self.page.as_ref().map(|page| page.left);
        let view = self.view.get_or_insert_with(|| connection.server.reads.latest());
        let outcome =
            self.query.run(connection, view, began, page_size, |output, _, item| write_item(output, message_id, item));
        let sent = u32::try_from(self.query.cost.entries - before).unwrap_or(u32::MAX);
        if let Some(page) = &mut self.page {
            page.left = page.left.saturating_sub(sent);
            page.sent = page.sent.map(|before| before.saturating_add(sent));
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
        let server = connection.server.root_dse();
        let output = &mut connection.output;
        let (message_id, mut sent) = (self.query.message_id, 0);
        let mut sink = |item: SearchItem<'_>| {
            write_item(output, message_id, &item);
            sent += 1;
        };
        let outcome = self.view.get_or_insert_with(|| connection.server.reads.latest()).root_dse(
            &self.query.filter,
            &selection,
            self.query.types_only,
            server,
            &connection.identity,
            &mut sink,
        );
        self.query.count(sent);
        let cookie = self.page.is_some().then(Vec::new);
        match outcome {
            Ok(()) => self.finish(connection, &Answer::success(), cookie),
            Err(error) => self.finish(connection, &error.into(), None),
        }
    }

    fn finish(&self, connection: &mut Connection, answer: &Answer, cookie: Option<Vec<u8>>) -> Slice {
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

/// Hashes the base, filter, identity and scope. A cookie is valid on any node, but only for a
/// search with the same fingerprint.
fn fingerprint(request: &WireRequest<'_>, filter: &Filter, identity: &Identity) -> u128 {
    let mut hash = Xxh3::new();
    let who = match identity {
        Identity::Anonymous => "anonymous".to_owned(),
        Identity::Admin => "administrator".to_owned(),
        Identity::User { id, .. } => format!("user {id}"),
    };
    for part in [request.base, filter.to_string().as_bytes(), who.as_bytes()] {
        hash.update(&(part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.update(&[request.scope as u8]);
    hash.digest128()
}

/// Encodes the last entry id examined, the fingerprint and, if tracked, the number of entries
/// sent. That number is mixed into the fingerprint, so that a client cannot simply strip it. The
/// cookie needs no secret, because access is checked again for every entry.
fn write_cookie(after: u64, page: &Page) -> Vec<u8> {
    let mut cookie = [&after.to_be_bytes()[..], &sealed(page.fingerprint, page.sent)].concat();
    cookie.extend(page.sent.iter().flat_map(|sent| sent.to_be_bytes()));
    cookie
}

fn sealed(fingerprint: u128, sent: Option<u32>) -> [u8; 16] {
    sent.map_or(fingerprint, |sent| xxh3_128_with_seed(&fingerprint.to_be_bytes(), sent.into())).to_be_bytes()
}

fn read_cookie(cookie: &[u8], fingerprint: u128) -> Result<(u64, Option<u32>), Answer> {
    let (after, rest) = cookie.split_first_chunk::<8>().ok_or_else(Answer::bad_cookie)?;
    let (seal, count) = rest.split_first_chunk::<16>().ok_or_else(Answer::bad_cookie)?;
    let sent = count.try_into().ok().map(u32::from_be_bytes);
    if *seal != sealed(fingerprint, sent) || (sent.is_none() && !count.is_empty()) {
        return Err(Answer::bad_cookie());
    }
    Ok((u64::from_be_bytes(*after), sent))
}

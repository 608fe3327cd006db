//! Paged results (RFC 2696). A cookie holds all that a search needs to continue, on any node.

use bindery_directory::access::{Limit, Limits};
use bindery_directory::{Identity, SearchItem};
use bindery_model::filter::Filter;
use bindery_wire::request::SearchRequest;
use xxhash_rust::xxh3::{Xxh3, xxh3_128_with_seed};

use crate::ldap::controls::Paged;
use crate::ldap::respond::Answer;

/// A page of a paged search.
pub(super) struct Page {
    /// The number of entries that still fit on this page.
    pub(super) left: u32,
    /// Ties the cookie to the search and to the client's identity.
    fingerprint: u128,
    /// The number of entries sent on all pages so far. Tracked only if the total is limited.
    sent: Option<u32>,
    /// A log index from the start of the search, or later. What a node keeps between pages is at
    /// least this new. A later run of the same search must not find it under its own cookie.
    since: u64,
    /// The id of the last entry or reference sent. That of the last candidate would show whether
    /// an index lists an entry for a value that the client may not search.
    last_id: u64,
}

/// Where the previous page has ended.
pub(super) enum Resume<'a> {
    Id(u64),
    Sorted(&'a [u8]),
}

impl Page {
    /// Checks the cookie of a request. `order` describes the sort keys of a sorted search, and
    /// `index` is that of the request's view.
    pub(super) fn open<'a>(
        paged: &'a Paged,
        (request, filter): (&SearchRequest<'_>, &Filter),
        identity: &Identity,
        order: Option<String>,
        index: u64,
    ) -> Result<(Page, Option<Resume<'a>>), Answer> {
        let mut page = Page {
            left: paged.size,
            fingerprint: fingerprint(request, filter, identity, order.as_deref()),
            sent: None,
            since: index,
            last_id: 0,
        };
        let Some((length, sorted)) = paged.cookie.split_last() else { return Ok((page, None)) };
        let (cookie, position) = match order {
            Some(_) => sorted.split_at_checked(usize::from(*length)).ok_or_else(Answer::bad_cookie)?,
            None => (&paged.cookie[..], &[][..]),
        };
        let (after, rest) = cookie.split_first_chunk::<8>().ok_or_else(Answer::bad_cookie)?;
        let (seal, rest) = rest.split_first_chunk::<16>().ok_or_else(Answer::bad_cookie)?;
        let (count, since) = match order {
            Some(_) => (rest, after),
            None => rest.split_last_chunk::<8>().unwrap_or((rest, &[0; 8])),
        };
        if let since @ 1.. = u64::from_be_bytes(*since) {
            page.since = since;
        }
        page.sent = count.try_into().ok().map(u32::from_be_bytes);
        if *seal != page.seal() || (page.sent.is_none() && !count.is_empty()) {
            return Err(Answer::bad_cookie());
        }
        Ok((
            page,
            Some(if order.is_some() { Resume::Sorted(position) } else { Resume::Id(u64::from_be_bytes(*after)) }),
        ))
    }

    /// Applies the client's limits, and returns how many entries all further pages may have.
    pub(super) fn limit(&mut self, allowed: &Limits, asked: u32) -> Option<u32> {
        let (total, sent) = (Limit { soft: None, hard: allowed.paged_entries }.granted(asked), self.sent.unwrap_or(0));
        // The per-page limit matters only if the limit on the total differs from it.
        if allowed.paged_entries != allowed.entries.hard {
            self.left = allowed.entries.hard.map_or(self.left, |most| self.left.min(most));
        }
        self.sent = total.map(|_| sent);
        // As in slapd, a later page that just reaches the limit succeeds, and the next one fails.
        // Some clients drop the entries of a page that fails.
        total.map(|total| total.saturating_sub(sent)).filter(|rest| sent == 0 || *rest == 0 || *rest != self.left)
    }

    /// Notes a result that is being sent.
    pub(super) fn note(&mut self, (SearchItem::Entry { id, .. } | SearchItem::Reference { id, .. }): &SearchItem<'_>) {
        self.last_id = *id;
    }

    /// Counts entries that have been sent.
    pub(super) fn count(&mut self, sent: u32) {
        self.left = self.left.saturating_sub(sent);
        self.sent = self.sent.map(|before| before.saturating_add(sent));
    }

    /// Encodes the last id sent, the seal and, if tracked, the number of entries sent. A sorted
    /// search appends its `position`, and the length of what precedes that. The cookie needs no
    /// secret, because access is checked again for every entry.
    ///
    /// A sorted search has `since` in place of the id. Others append it only if the node `keeps`
    /// something that can go stale, because older versions reject such a cookie.
    pub(super) fn cookie(&self, position: Option<&[u8]>, keeps: bool) -> Vec<u8> {
        let first = if position.is_some() { self.since } else { self.last_id };
        let mut cookie = [&first.to_be_bytes()[..], &self.seal()].concat();
        cookie.extend(self.sent.iter().flat_map(|sent| sent.to_be_bytes()));
        match position {
            Some(position) => [&cookie, position, &[cookie.len() as u8]].concat(),
            None if keeps => [&cookie, &self.since.to_be_bytes()[..]].concat(),
            None => cookie,
        }
    }

    /// Mixes the number of entries sent into the fingerprint, so that a client cannot strip it.
    fn seal(&self) -> [u8; 16] {
        let mixed = |sent: u32| xxh3_128_with_seed(&self.fingerprint.to_be_bytes(), sent.into());
        self.sent.map_or(self.fingerprint, mixed).to_be_bytes()
    }
}

/// Hashes the base, filter, identity, order and scope.
fn fingerprint(request: &SearchRequest<'_>, filter: &Filter, identity: &Identity, order: Option<&str>) -> u128 {
    let mut hash = Xxh3::new();
    let who = match identity {
        Identity::Anonymous => "anonymous".to_owned(),
        Identity::Admin => "administrator".to_owned(),
        Identity::User { id, .. } => format!("user {id}"),
        Identity::External { dn, .. } => format!("external {dn}"),
    };
    for part in
        [request.base, filter.to_string().as_bytes(), who.as_bytes()].into_iter().chain(order.map(str::as_bytes))
    {
        hash.update(&(part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.update(&[request.scope as u8]);
    hash.digest128()
}

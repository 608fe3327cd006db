//! The search loop, which tests each candidate for scope, filter and access, and emits the
//! matches.
//!
//! A search visits entries in id order. It can resume after any id, on the same version or a newer
//! one. The caller pauses it through [`Check`] and [`Flow`], and so controls how long it holds a
//! view.

use super::candidate::{LOOKS_MAX, Parent, too_costly};
use super::dereference::Followed;
use super::emit::{Picker, SearchItem};
use super::order::Order;
use super::prepare::Base;
use super::present::{Presenter, Shown};
use super::referral;
use super::request::{Check, Flow, Matcher, SearchOutcome, SearchRequest, SearchSummary};
use super::selection::Selection;
use super::strategy::{Candidates, Walk};
use crate::access::{Identity, Rights};
use crate::error::DirectoryError;
use crate::error::OpError;
use crate::index::idset::IdSet;
use crate::state::reader_cache::Beyond;
use crate::state::special::Special;
use crate::state::view::ReadView;
use crate::tree::name::Rdns;
use crate::tree::scope::Scope;
use crate::tree::tables::ROOT_ID;
use crate::tree::tables::{self, ID2ENTRY};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{Assertion, ResolvedFilter, Tri};
use std::cell::{Cell, OnceCell};
use std::ops::ControlFlow;
use std::sync::Arc;

/// The number of candidates between two calls of the caller's check, tens of microseconds of work.
const CHECK_EVERY: u64 = 64;
/// Each time the filter has examined this many values in an entry, that counts as one more
/// candidate towards [`CHECK_EVERY`].
const VALUES_PER_CANDIDATE: u64 = 64;

impl ReadView {
    /// Runs a search. A base search of the empty DN finds nothing, so use [`ReadView::root_dse`]
    /// for that.
    ///
    /// # Errors
    /// Returns `InsufficientAccess` if `identity` may not search the base, and
    /// `AdminLimitExceeded` if the filter or the aliases are too costly. Also returns
    /// `NoSuchObject`, `InvalidDnSyntax`, `AliasProblem` and store errors.
    pub fn search(
        &self,
        request: &SearchRequest<'_>,
        identity: &Identity,
        check: &mut dyn FnMut() -> Check,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<SearchSummary, OpError> {
        self.search_pass(request, identity, Pass::Plain, check, sink)
    }

    /// Works like [`ReadView::search`], but can also do one step of a sorted search.
    pub(super) fn search_pass(
        &self,
        request: &SearchRequest<'_>,
        identity: &Identity,
        pass: Pass<'_>,
        check: &mut dyn FnMut() -> Check,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<SearchSummary, OpError> {
        let schema = &self.config.schema;
        let mut buffers = Buffers::take();
        let selection = std::mem::take(&mut buffers.selection).reparse(request.selection.iter().copied(), schema);
        let selection = selection.matching(request.extras.matched_values, schema);
        let asker = self.asker(identity);
        let (base, single_suffix) = match self.base(request, &asker)? {
            Base::Entry { id, single_suffix } => (id, single_suffix),
            Base::Root => (ROOT_ID, true),
            Base::Referral(uris) => return Ok(SearchOutcome::Referral { uris }.into()),
            Base::Subschema => {
                if matches!(request.scope, Scope::Base | Scope::Subtree) && request.resume_after.is_none() {
                    self.subschema(request.filter, &selection, request.types_only, identity, &mut |item| {
                        sink(item);
                    })?;
                }
                return Ok(SearchOutcome::Done.into());
            }
        };
        if base == ROOT_ID && request.scope == Scope::Base {
            return Ok(SearchOutcome::Done.into());
        }
        let (kept, resolved) = (request.memo.and_then(|memo| memo.matcher(request.filter, schema)), OnceCell::new());
        let spare = buffers.filter.take().unwrap_or(ResolvedFilter::Undefined);
        let resolve = || Matcher::new(request.filter.resolve_reusing(schema, spare));
        let matcher = kept.as_deref().unwrap_or_else(|| resolved.get_or_init(resolve));
        let is_everything = request.scope == Scope::Subtree && single_suffix;
        let goes_beyond = request.aliases.below && request.scope != Scope::Base && !is_everything;
        let beyond = match goes_beyond.then(|| self.beyond(request, base, &asker, check)).transpose()? {
            Some(ControlFlow::Break(outcome)) => return Ok(outcome.into()),
            Some(ControlFlow::Continue(beyond)) => beyond,
            None => None,
        };
        let (candidates, listed, keys) = match pass {
            Pass::Listed(ids) => (Some(Candidates::untested(Walk::All)), Some(ids), None),
            Pass::Keys { within, order, collect } => {
                (within.map(|ids| Candidates::untested(Walk::Ids(ids.clone()))), None, Some((order, collect)))
            }
            Pass::Plain => (None, None, None),
        };
        let candidates = match candidates {
            Some(given) => given,
            None => {
                self.planned_candidates(request, (&matcher.filter, &asker), (base, single_suffix), beyond.as_deref())?
            }
        };
        let mut run = Run {
            view: self,
            request,
            presenter: Presenter::new(self, &asker, request, matcher, selection)?,
            base,
            exact: candidates.exact,
            in_scope: candidates.in_scope,
            keys,
            beyond,
            referrals: if request.manage_dsa_it { None } else { self.referrals()? },
            // Without an `objectClass` index, aliases are not followed and appear as ordinary
            // entries.
            aliases: if request.aliases.below { self.aliases()?.filter(|found| found.ids.is_some()) } else { None },
            subentries: self.subentries()?,
            buffers,
            looked_at: 0,
            entry_bytes: 0,
            looks: 0,
            refusal: None,
            sent: 0,
            last: request.resume_after.unwrap_or(0),
        };
        run.presenter.use_known_members();
        let end = run.walk(&candidates.walk, listed, check, sink);
        let (candidates, refusal) = (run.looked_at, run.refusal);
        let (selection, buffers) = (run.presenter.selection, run.buffers);
        buffers.give_back(selection, resolved.into_inner());
        refusal.map_or(Ok(()), Err)?;
        Ok(SearchSummary { outcome: end?, candidates })
    }
}

/// What a search does with its candidates.
pub(super) enum Pass<'a> {
    /// Sends those that match, in the order of their ids.
    Plain,
    /// Passes their sort keys to `collect` instead. `within` replaces the plan.
    Keys { within: Option<&'a IdSet>, order: &'a Order, collect: &'a mut Collect<'a> },
    /// Sends those of these entries that match, in this order.
    Listed(&'a [u64]),
}

pub(super) type Collect<'a> = dyn FnMut(&[u8]) + 'a;

/// The buffers of a search, which each thread reuses. Most searches return one entry, and would
/// otherwise spend a tenth of their time allocating them.
#[derive(Default)]
struct Buffers {
    /// A copy of the current entry.
    entry: Vec<u8>,
    /// The DN of the current entry.
    dn: String,
    /// Its RDN, if access rules name one of its siblings.
    rdn: Rdns,
    /// Its sort key.
    key: Vec<u8>,
    picker: Picker,
    /// The last request's selection and filter. The next one is usually alike.
    selection: Selection,
    filter: Option<ResolvedFilter>,
}

/// The total buffer capacity that a thread may keep, enough for almost any entry.
const KEPT_BYTES: usize = 64 << 10;

thread_local! {
    static BUFFERS: Cell<Option<Buffers>> = const { Cell::new(None) };
}

impl Buffers {
    /// Takes the thread's buffers. A nested search, started by a sink, gets new ones.
    fn take() -> Buffers {
        BUFFERS.take().unwrap_or_default()
    }

    fn give_back(mut self, selection: Selection, matcher: Option<Matcher>) {
        self.filter = matcher.map(|matcher| matcher.filter).filter(|filter| match filter {
            ResolvedFilter::Item { assertion: Assertion::Equality { key, .. }, .. } => key.capacity() <= KEPT_BYTES,
            other => matches!(other, ResolvedFilter::Item { assertion: Assertion::Present, .. }),
        });
        if selection.is_small() && self.entry.capacity() + self.dn.capacity() + self.picker.capacity() <= KEPT_BYTES {
            self.selection = selection;
            BUFFERS.set(Some(self));
        }
    }
}

/// A search in progress.
struct Run<'a, 'k> {
    view: &'a ReadView,
    request: &'a SearchRequest<'a>,
    presenter: Presenter<'a>,
    base: u64,
    exact: bool,
    in_scope: bool,
    /// See [`Pass::Keys`].
    keys: Option<(&'k Order, &'k mut Collect<'k>)>,
    beyond: Option<Arc<Beyond>>,
    referrals: Option<&'a Special>,
    /// Set if the search follows aliases below the base.
    aliases: Option<&'a Special>,
    subentries: Option<&'a Special>,
    buffers: Buffers,
    /// The number of entries examined.
    looked_at: u64,
    /// The stored size of the current entry, excluding out-of-line values.
    entry_bytes: u64,
    /// The number of values that the filter has examined in the current candidate.
    looks: u64,
    /// Set if an entry has exceeded a limit, such as [`LOOKS_MAX`].
    refusal: Option<OpError>,
    /// The number of entries sent.
    sent: u64,
    /// The id of the last fully processed candidate.
    last: u64,
}

impl Run<'_, '_> {
    fn walk(
        &mut self,
        walk: &Walk,
        listed: Option<&[u64]>,
        check: &mut dyn FnMut() -> Check,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<SearchOutcome, DirectoryError> {
        let mut budget = CHECK_EVERY;
        let mut turn = |last: u64, looks: u64| {
            budget = budget.saturating_sub(1 + looks / VALUES_PER_CANDIDATE);
            if budget > 0 {
                return None;
            }
            budget = CHECK_EVERY;
            match check() {
                Check::Continue => None,
                Check::TimeUp => Some(SearchOutcome::TimeLimit),
                Check::Pause => Some(SearchOutcome::Paused { next: last }),
            }
        };
        let (view, from) = (self.view, self.request.first_id());
        let ids: &mut dyn Iterator<Item = u64> = match (listed, walk) {
            (Some(ids), _) => &mut ids.iter().copied(),
            (None, Walk::Ids(ids)) => &mut ids.iter_from(from),
            (None, Walk::All) => {
                let mut cursor = view.store.cursor(ID2ENTRY);
                let mut valid = cursor.seek(&tables::id_key(from))?;
                while valid {
                    let id = tables::parse_u64(cursor.key())
                        .ok_or_else(|| DirectoryError::inconsistent("a key of the entry tree is no id"))?;
                    if let Some(end) = self.look_at(id, cursor.value(), sink)? {
                        return Ok(end);
                    }
                    self.last = id;
                    if let Some(end) = turn(id, std::mem::take(&mut self.looks)) {
                        return Ok(end);
                    }
                    valid = cursor.next()?;
                }
                return Ok(SearchOutcome::Done);
            }
        };
        let mut bytes = std::mem::take(&mut self.buffers.entry);
        let end = self.walk_ids(ids, &mut bytes, &mut turn, sink);
        self.buffers.entry = bytes;
        end
    }

    fn walk_ids(
        &mut self,
        ids: &mut dyn Iterator<Item = u64>,
        bytes: &mut Vec<u8>,
        turn: &mut dyn FnMut(u64, u64) -> Option<SearchOutcome>,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<SearchOutcome, DirectoryError> {
        let store = &self.view.store;
        let mut cursor = store.cursor(ID2ENTRY);
        let mut before = None;
        for id in ids {
            let key = tables::id_key(id);
            // For a consecutive id, advance the cursor instead of descending the tree. Otherwise
            // copy the entry out of its page, because the sink may be slow.
            let step = before.is_some() && before == id.checked_sub(1);
            before = Some(id);
            let end = if step {
                // The ids of a sorted search do not ascend, so the cursor may be anywhere.
                let is_next = cursor.valid() && cursor.next()? && cursor.key() == key;
                let here = is_next || cursor.seek(&key)? && cursor.key() == key;
                if here { self.look_at(id, cursor.value(), sink)? } else { None }
            } else {
                let found = store.get(ID2ENTRY, &key, |value| {
                    bytes.clear();
                    bytes.extend_from_slice(value);
                })?;
                if found.is_some() { self.look_at(id, bytes, sink)? } else { None }
            };
            if let Some(end) = end {
                return Ok(end);
            }
            self.last = id;
            if let Some(end) = turn(id, std::mem::take(&mut self.looks)) {
                return Ok(end);
            }
        }
        Ok(SearchOutcome::Done)
    }

    /// Tests one candidate and sends it if it matches. Returns an outcome if the search must stop.
    fn look_at(
        &mut self,
        id: u64,
        bytes: &[u8],
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<Option<SearchOutcome>, DirectoryError> {
        self.looked_at += 1;
        self.entry_bytes = bytes.len() as u64;
        let entry =
            StoredEntry::parse(bytes).map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))?;
        let parent = Parent::new(self.view, &entry);
        self.test(id, &entry, &parent, sink)
    }

    fn test(
        &mut self,
        id: u64,
        entry: &StoredEntry<'_>,
        parent: &Parent<'_>,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<Option<SearchOutcome>, DirectoryError> {
        if !self.in_scope && !self.is_in_scope(id, parent)? {
            return Ok(None);
        }
        let rights = parent.rights_on_child(self.presenter.asker, (id, entry), &mut self.buffers.rdn)?;
        if let Some(referrals) = self.referrals
            && let Some(uris) = self.view.referral_uris(id, entry, referrals)
        {
            if rights.entry.has(Rights::READ) && referral::may_use(referrals, &rights, Rights::READ) {
                parent.write_dn(entry.rdn(), &mut self.buffers.dn)?;
                let uris = referral::for_search(&uris, &self.buffers.dn, self.request.scope);
                if sink(SearchItem::Reference { id, dn: &self.buffers.dn, uris: &uris }) == Flow::Pause {
                    return Ok(Some(SearchOutcome::Paused { next: id }));
                }
            }
            return Ok(None);
        }
        if !self.is_wanted(id, entry) {
            return Ok(None);
        }
        let shown = Shown { id, entry, stored_bytes: self.entry_bytes, rights: &rights, is_deleted: false };
        // An index may list an entry among the referrals that is none, such as one with
        // `objectClass;x-a: referral`. It is a candidate whatever the filter says.
        if !self.exact || self.referrals.and_then(|own| own.ids.as_ref()).is_some_and(|ids| ids.contains(id)) {
            let mut left = LOOKS_MAX;
            let outcome = self.presenter.evaluate(&shown, || parent.dn_of_child(entry.rdn()), &mut left)?;
            self.looks += LOOKS_MAX - left;
            match outcome {
                Some(Tri::True) => {}
                Some(Tri::False | Tri::Undefined) => return Ok(None),
                None => {
                    self.refusal = Some(too_costly());
                    return Ok(Some(SearchOutcome::Done));
                }
            }
        }
        if !rights.entry.has(Rights::READ) {
            return Ok(None);
        }
        if let Some((order, collect)) = &mut self.keys {
            let dn = || parent.dn_of_child(entry.rdn());
            self.presenter.sort_key(&shown, dn, (order, &mut self.buffers.key), &mut self.looks)?;
            collect(&self.buffers.key);
            return Ok(None);
        }
        self.send(&shown, parent, sink)
    }

    /// Sends a matching entry, unless a limit stands in the way.
    fn send(
        &mut self,
        shown: &Shown<'_>,
        parent: &Parent<'_>,
        sink: &mut dyn FnMut(SearchItem<'_>) -> Flow,
    ) -> Result<Option<SearchOutcome>, DirectoryError> {
        let Shown { id, entry, .. } = *shown;
        // Check the limits only now that another matching entry is known to exist.
        if self.request.size_limit.is_some_and(|limit| self.sent >= limit) {
            return Ok(Some(SearchOutcome::SizeLimit));
        }
        if self.request.page_size.is_some_and(|size| self.sent >= u64::from(size)) {
            return Ok(Some(SearchOutcome::Page { next: self.last }));
        }
        parent.write_dn(entry.rdn(), &mut self.buffers.dn)?;
        if let Some(bytes) =
            self.presenter.encode(shown, &self.buffers.dn, &mut self.buffers.picker, &mut self.looks)?
        {
            return Ok(Some(SearchOutcome::Large { next: self.last, bytes }));
        }
        let mut dereferenced = Vec::new();
        if !self.request.extras.dereference.is_empty() {
            match self.view.dereference(self.request, self.presenter.asker, shown, &self.buffers.dn)? {
                Followed::Whole(found) => dereferenced = found,
                Followed::Needs(bytes) => return Ok(Some(SearchOutcome::Large { next: self.last, bytes })),
                Followed::Refused(error) => {
                    self.refusal = Some(error);
                    return Ok(Some(SearchOutcome::Done));
                }
            }
            self.looks += dereferenced.len() as u64 * VALUES_PER_CANDIDATE;
        }
        self.sent += 1;
        let attributes = self.buffers.picker.attributes();
        match sink(SearchItem::Entry {
            id,
            dn: &self.view.spelled(&self.buffers.dn),
            attributes,
            dereferenced: &dereferenced,
        }) {
            Flow::Continue => Ok(None),
            Flow::Pause => Ok(Some(SearchOutcome::Paused { next: id })),
        }
    }

    /// Returns false for an alias that the search follows, and for an entry that
    /// [`SearchRequest::subentries`] excludes.
    fn is_wanted(&self, id: u64, entry: &StoredEntry<'_>) -> bool {
        let is_one =
            |special: Option<&Special>| special.is_some_and(|special| self.view.is_special(special, id, entry));
        if id != self.base && is_one(self.aliases) {
            return false;
        }
        match self.request.subentries {
            Some(only) => is_one(self.subentries) == only,
            None => self.request.scope == Scope::Base || !is_one(self.subentries),
        }
    }

    fn is_in_scope(&self, id: u64, parent: &Parent<'_>) -> Result<bool, DirectoryError> {
        if let Some(beyond) = &self.beyond
            && beyond.contains(id, parent)?
        {
            return Ok(true);
        }
        parent.has_in_scope(id, self.base, self.request.scope)
    }
}

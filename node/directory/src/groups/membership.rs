//! Finds the groups of an entry, and the members of a group.

use super::closures::Closures;
use super::dynamic::DynamicGroups;
use super::known::{Depth, Known, KnownMembers, MemberSource};
use super::rules::{GroupKind, Link};
use super::source::GroupSource;
use super::url::MemberUrl;
use crate::error::DirectoryError;
use crate::index::IndexTypes;
use crate::index::idset::IdSet;
use crate::index::posting::{self, KeyRange, Peek};
use crate::index::record::{Kind, ORDERED_MAX, record_key};
use crate::tree::dit::{self, Resolved};
use crate::tree::full_entry::{self, FullEntry};
use crate::tree::memo::Memo;
use crate::tree::records::Records;
use crate::tree::scope::Scope;
use crate::tree::tables::ROOT_ID;
use bindery_model::dn::NormDn;
use bindery_model::filter::{AttributeTest, EntryValues};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, ObjectClassId};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

/// Entries whose groups one request remembers. Nested searches visit the same groups repeatedly.
const REMEMBERED_MAX: usize = 4096;

/// Lists of groups that hold for a whole version, filled on first use.
#[derive(Debug, Default)]
pub(crate) struct GroupCache {
    dynamic: DynamicGroups,
    /// The positions of the kinds that no group has.
    unused_kinds: OnceLock<Vec<usize>>,
}

/// The rights of a client. Without this check, anyone who may create a dynamic group could use its
/// filter to probe hidden attributes.
pub(crate) trait Visibility {
    fn may_search(&self, id: u64, attributes: &[AttrId]) -> Result<bool, DirectoryError>;
}

/// An entry whose groups are wanted.
pub(crate) struct Member<'a> {
    /// `None` for an entry that is not stored.
    pub(crate) id: Option<u64>,
    pub(crate) dn: &'a dyn Fn() -> Result<String, DirectoryError>,
    pub(crate) values: &'a dyn EntryValues,
}

/// Answers questions about membership during one request.
pub(crate) struct Groups<'a, R> {
    pub(crate) source: GroupSource<'a, R>,
    cache: &'a GroupCache,
    visibility: Option<&'a dyn Visibility>,
    remembered: RefCell<BTreeMap<u64, Rc<BTreeSet<u64>>>>,
    /// Whether an entry has the class of a kind of group.
    classes: Memo<ObjectClassId, bool>,
    /// Those of the search, and the log index of this version.
    closures: Option<(&'a Closures, u64)>,
    known: Option<KnownMembers<'a>>,
}

impl<'a, R: Records> Groups<'a, R> {
    pub(crate) fn new(
        source: GroupSource<'a, R>,
        cache: &'a GroupCache,
        visibility: Option<&'a dyn Visibility>,
    ) -> Self {
        let (remembered, classes) = Default::default();
        Groups { source, cache, visibility, remembered, classes, closures: None, known: None }
    }

    /// Keeps nested groups in `closures`. The records must be the version at log index `version`.
    pub(crate) fn keeping(self, closures: Option<&'a Closures>, version: u64) -> Self {
        Groups { closures: closures.map(|closures| (closures, version)), ..self }
    }

    /// Lets [`Groups::is_known_member`] use `source`. It knows entries by id, so every entry that
    /// is tested must be the stored one, and not an earlier state of it.
    pub(crate) fn use_known_members(&mut self, source: &'a dyn MemberSource) {
        self.known = Some(KnownMembers::new(source));
    }

    /// Returns whether the group named `key` contains `member`, if that needs no index.
    pub(super) fn is_known_member(
        &self,
        key: &[u8],
        depth: Depth,
        member: &Member<'_>,
    ) -> Result<Option<bool>, DirectoryError> {
        let (Some(known), Some(id)) = (&self.known, member.id) else { return Ok(None) };
        let learn = || {
            let Some(group) = self.find(key)? else { return Ok(Some(Known::Listed(IdSet::Empty))) };
            if self.urls(group)?.is_empty() {
                return Ok(known.source.known_members(group, depth)?.map(Known::Listed));
            }
            let lists = |link| self.source.is_linked_by(group, link);
            Ok((depth == Depth::Direct && !lists(Link::Dn)? && !lists(Link::Uid)?).then_some(Known::Selected(group)))
        };
        known.contains((key, depth), id, learn, |group| self.any_url_selects(group, member))
    }

    /// Returns the groups that contain `member` directly.
    pub(crate) fn of(&self, member: &Member<'_>) -> Result<BTreeSet<u64>, DirectoryError> {
        let mut groups = BTreeSet::new();
        let Some(name) = self.normalize(&(member.dn)()?) else { return Ok(groups) };
        for kind in self.listing_kinds()? {
            for key in self.keys(kind, &name, member.values) {
                let listing = self.listing(kind, &key)?;
                for group in self.source.those_of_kind(&listing, kind, |id| self.is_of_kind(id, kind))?.iter_from(0) {
                    if self.reaches(group, kind, &name)? {
                        groups.insert(group);
                    }
                }
            }
        }
        for (group, url) in self.cache.dynamic.index(&self.source)?.candidates(member.values, self.source.schema) {
            if self.is_selected(url, &name, member)? {
                groups.insert(*group);
            }
        }
        Ok(groups)
    }

    /// Returns whether [`Groups::of`] includes `group`, without reading the other groups.
    pub(crate) fn contains(&self, group: u64, member: &Member<'_>) -> Result<bool, DirectoryError> {
        let Some(name) = self.normalize(&(member.dn)()?) else { return Ok(false) };
        for kind in self.listing_kinds()? {
            for key in self.keys(kind, &name, member.values) {
                if self.listing(kind, &key)?.contains(group)
                    && self.source.is_of_kind(group, kind)?
                    && self.reaches(group, kind, &name)?
                {
                    return Ok(true);
                }
            }
        }
        self.is_selected_by_any(self.urls(group)?, &name, member)
    }

    /// Returns the groups that contain the stored entry `id` directly.
    pub(crate) fn of_id(&self, id: u64) -> Result<Rc<BTreeSet<u64>>, DirectoryError> {
        if let Some(groups) = self.remembered.borrow().get(&id) {
            return Ok(groups.clone());
        }
        let GroupSource { records, schema, .. } = self.source;
        let groups = full_entry::read_if_present(records, schema, id, |values| {
            self.of(&Member { id: Some(id), dn: &|| self.dn(id), values })
        })?;
        let groups = Rc::new(groups.unwrap_or_default());
        let mut remembered = self.remembered.borrow_mut();
        // If a full map were emptied, a walk over more groups would never find one in it.
        if remembered.len() < REMEMBERED_MAX {
            remembered.insert(id, groups.clone());
        }
        Ok(groups)
    }

    /// Returns `direct` and all groups that contain them, at any depth. Groups may form cycles.
    /// Stops early once the result includes `wanted`.
    pub(crate) fn nested(&self, direct: &BTreeSet<u64>, wanted: Option<u64>) -> Result<BTreeSet<u64>, DirectoryError> {
        let (mut all, mut pending) = (direct.clone(), VecDeque::from_iter(direct.iter().copied()));
        while wanted.is_none_or(|wanted| !all.contains(&wanted))
            && let Some(group) = pending.pop_front()
        {
            pending.extend(self.of_id(group)?.iter().filter(|outer| all.insert(**outer)));
        }
        Ok(all)
    }

    /// Returns the groups that contain the stored entry `id`, at any depth.
    pub(crate) fn closure(&self, id: u64) -> Result<Arc<IdSet>, DirectoryError> {
        let find = || Ok(Arc::new(IdSet::from_sorted(self.nested(&*self.of_id(id)?, None)?.into_iter().collect())));
        self.closures.map_or_else(find, |(closures, version)| closures.get_or_find((version, id), find))
    }

    /// Returns whether the client may search `memberOf` of the entry `id`.
    pub(crate) fn are_visible_for(&self, id: u64) -> Result<bool, DirectoryError> {
        self.visibility.map_or(Ok(true), |visibility| visibility.may_search(id, &[self.source.rules.member_of]))
    }

    /// Returns whether any entry has the class of a dynamic group.
    pub(crate) fn has_dynamic(&self) -> Result<bool, DirectoryError> {
        Ok(!self.cache.dynamic.ids(&self.source)?.is_empty())
    }

    /// Returns the URLs of `group`, which has none unless it is dynamic.
    pub(crate) fn urls(&self, group: u64) -> Result<&'a [MemberUrl], DirectoryError> {
        self.cache.dynamic.urls(&self.source, group)
    }

    /// Returns whether a URL of the dynamic `group` selects the entry `id`.
    pub(crate) fn selects(&self, group: u64, id: u64) -> Result<bool, DirectoryError> {
        self.with_member(id, |member| self.any_url_selects(group, member))
    }

    /// Like [`Groups::selects`], for a kind of group that the settings need not list.
    pub(crate) fn selects_as(&self, kind: &GroupKind, group: u64, id: u64) -> Result<bool, DirectoryError> {
        self.with_member(id, |member| {
            let Some(name) = self.normalize(&(member.dn)()?) else { return Ok(false) };
            self.source.any_url(kind, group, |url| url.selects(&name, member.values, self.source.schema))
        })
    }

    /// Returns a superset of the entries that `group` lists by DN or uid. Each value costs a unit
    /// of `budget`. Returns `None` if that runs out, or if `uid` has no index yet.
    ///
    /// Without uids and open repairs, the result must be exact. Searches trust a cache of it.
    pub(crate) fn listed(&self, group: u64, budget: &mut u64) -> Result<Option<Vec<u64>>, DirectoryError> {
        let mut members = Vec::new();
        for kind in self.source.rules.kinds.iter().filter(|kind| kind.link != Link::Url) {
            if !self.source.is_of_kind(group, kind)? {
                continue;
            }
            let mut resolved = Ok(true);
            let gave_up = self.source.any_listed(group, kind, |value| {
                *budget = budget.saturating_sub(1);
                resolved = self.resolve_value(kind, value, &mut members);
                *budget == 0 || !matches!(resolved, Ok(true))
            })?;
            if !resolved? || gave_up {
                return Ok(None);
            }
        }
        Ok(Some(members))
    }

    /// Returns the entry whose normalised DN is `key`.
    pub(crate) fn find(&self, key: &[u8]) -> Result<Option<u64>, DirectoryError> {
        let Some(name) = NormDn::from_key(key) else { return Ok(None) };
        Ok(match dit::resolve(self.source.records, self.source.contexts, &name)? {
            Resolved::Found { id } => Some(id),
            Resolved::Missing { .. } | Resolved::Root => None,
        })
    }

    /// Returns the base of `url`. The root stands in for a name above a suffix.
    pub(crate) fn base_of(&self, url: &MemberUrl) -> Result<Option<u64>, DirectoryError> {
        let is_above = self.source.contexts.iter().any(|own| Scope::Subordinates.contains(&url.base, &own.norm));
        if is_above { Ok(Some(ROOT_ID)) } else { self.find(&url.base.key()) }
    }

    /// Returns the entry that the value `dn` names.
    pub(crate) fn find_dn(&self, dn: &[u8]) -> Result<Option<u64>, DirectoryError> {
        MatchingRule::DistinguishedNameMatch.normalize(dn, self.source.schema).map_or(Ok(None), |key| self.find(&key))
    }

    /// Returns whether the entry `id` has the class of a dynamic group.
    pub(crate) fn is_dynamic(&self, id: u64) -> Result<bool, DirectoryError> {
        self.cache.dynamic.contains(&self.source, id)
    }

    pub(crate) fn dn(&self, id: u64) -> Result<String, DirectoryError> {
        Ok(dit::dn_text(self.source.records, id)?.unwrap_or_default())
    }

    /// Adds the entries that `value` may refer to. Returns false if no index can tell.
    fn resolve_value(&self, kind: &GroupKind, value: &[u8], members: &mut Vec<u64>) -> Result<bool, DirectoryError> {
        let GroupSource { records, schema, indexes, rules, repairs, .. } = self.source;
        if kind.link == Link::Dn {
            let (dn, _) = kind.rule.split_optional_uid(value);
            if let Ok(key) = MatchingRule::DistinguishedNameMatch.normalize(dn, schema) {
                members.extend(self.find(&repairs.iter().find_map(|repair| repair.current(&key)).unwrap_or(key))?);
            }
            return Ok(true);
        }
        let Some(tree) = indexes.ready(rules.uid, IndexTypes::EQUALITY) else { return Ok(false) };
        let renamed = repairs.iter().filter_map(|repair| repair.new_uid.as_deref());
        for key in renamed.chain([value]).flat_map(|uid| MatchingRule::CaseIgnoreMatch.normalize(uid, schema)) {
            members.extend(posting::read(records, tree, &record_key(Kind::Equality, &key), 0)?.iter_from(0));
        }
        Ok(true)
    }

    /// Returns the kinds of group that may list an entry. Most directories use one or two of them,
    /// and each costs a lookup per entry.
    fn listing_kinds(&self) -> Result<impl Iterator<Item = &'a GroupKind>, DirectoryError> {
        let kinds = self.source.rules.kinds.iter().enumerate().filter(|(_, kind)| kind.link != Link::Url);
        // Only a search has closures. Other callers ask about too few entries to gain from this.
        if self.closures.is_some() && self.cache.unused_kinds.get().is_none() {
            let mut unused = Vec::new();
            for (at, (tree, key)) in kinds.clone().filter_map(|(at, kind)| Some((at, self.source.class_list(kind)?))) {
                unused.extend(matches!(posting::peek(self.source.records, tree, &key)?, Peek::Empty).then_some(at));
            }
            self.cache.unused_kinds.get_or_init(|| unused);
        }
        let unused = self.cache.unused_kinds.get().map_or(&[][..], Vec::as_slice);
        Ok(kinds.filter(|(at, _)| !unused.contains(at)).map(|(_, kind)| kind))
    }

    /// Returns the normalised values by which a group of this kind may list an entry.
    fn keys(&self, kind: &GroupKind, name: &NormDn, values: &dyn EntryValues) -> Vec<Vec<u8>> {
        let GroupSource { schema, rules, repairs, contexts, .. } = self.source;
        let (own, mut keys) = (name.key(), Vec::new());
        match kind.link {
            Link::Url => {}
            Link::Dn => {
                keys.extend(repairs.iter().filter_map(|repair| repair.former(&own)));
                keys.push(own);
            }
            Link::Uid => {
                values.any_value(&AttributeTest::of(rules.uid, schema), &mut |_, uid| {
                    keys.extend(kind.rule.normalize(uid, schema));
                    false
                });
                let normal = |uid: &Vec<u8>| kind.rule.normalize(uid, schema).ok();
                let renames = repairs.iter().filter(|repair| {
                    repair.new_uid.as_ref().and_then(normal).is_some_and(|new| keys.contains(&new))
                        && contexts.iter().any(|own| own.holds(name) && repair.old_key.starts_with(&own.norm.key()))
                });
                let former: Vec<_> = renames.flat_map(|repair| &repair.old_uids).filter_map(normal).collect();
                keys.extend(former);
            }
        }
        keys
    }

    /// Returns entries, among them all groups of this kind, that list the normalised value `key`.
    fn listing(&self, kind: &GroupKind, key: &[u8]) -> Result<IdSet, DirectoryError> {
        let GroupSource { records, indexes, .. } = self.source;
        let Some(tree) = indexes.ready(kind.attribute, IndexTypes::EQUALITY) else {
            // The leader is still building the index. The answer is slow, but it is right.
            return self.confirm(&self.source.all_of_kind(kind)?, kind, key);
        };
        let exact = posting::read(records, tree, &record_key(Kind::Equality, key), 0)?;
        if kind.rule != MatchingRule::UniqueMemberMatch {
            return Ok(exact);
        }
        // A zero separates the DN from the optional bit string.
        let range = KeyRange::prefix(Kind::Equality, &[key, &[0]].concat());
        let more = posting::read_range(records, tree, &range, 0, &mut { u64::MAX })?.unwrap_or(IdSet::Empty);
        // The index orders a long DN only by its beginning.
        Ok(exact.or(&if key.len() < ORDERED_MAX { more } else { self.confirm(&more.and_not(&exact), kind, key)? }))
    }

    /// Returns those of `groups` that list `key`, by reading them.
    fn confirm(&self, groups: &IdSet, kind: &GroupKind, key: &[u8]) -> Result<IdSet, DirectoryError> {
        let GroupSource { records, schema, .. } = self.source;
        let (test, mut found) = (AttributeTest::of(kind.attribute, schema), Vec::new());
        let is_key = |value: &[u8]| {
            kind.rule.normalize(kind.rule.split_optional_uid(value).0, schema).is_ok_and(|own| own == key)
        };
        for group in groups.iter_from(0) {
            let lists = |entry: &FullEntry<'_, R>| Ok(entry.any_starting(&test, key, is_key));
            if full_entry::read_if_present(records, schema, group, lists)? == Some(true) {
                found.push(group);
            }
        }
        Ok(IdSet::from_sorted(found))
    }

    fn is_of_kind(&self, id: u64, kind: &GroupKind) -> Result<bool, DirectoryError> {
        self.classes.get_or_find(id, kind.class, || self.source.is_of_kind(id, kind))
    }

    /// Returns whether the values of `group` can mean the entry `name`.
    fn reaches(&self, group: u64, kind: &GroupKind, name: &NormDn) -> Result<bool, DirectoryError> {
        let GroupSource { records, contexts, .. } = self.source;
        Ok(kind.link != Link::Uid || dit::shares_context(records, contexts, name, group)?)
    }

    fn any_url_selects(&self, group: u64, member: &Member<'_>) -> Result<bool, DirectoryError> {
        let name = || (member.dn)().map(|dn| self.normalize(&dn));
        match self.urls(group)? {
            [] => Ok(false),
            // Most entries fail the filter, and a short one is cheaper than the name.
            [url] if url.is_short => Ok(url.matches(member.values, self.source.schema)
                && name()?.is_some_and(|name| url.scope.contains(&url.base, &name))
                && self.may_test(url, member)?),
            urls => name()?.map_or(Ok(false), |name| self.is_selected_by_any(urls, &name, member)),
        }
    }

    fn is_selected_by_any(
        &self,
        urls: &[MemberUrl],
        name: &NormDn,
        member: &Member<'_>,
    ) -> Result<bool, DirectoryError> {
        urls.iter().try_fold(false, |found, url| Ok(found || self.is_selected(url, name, member)?))
    }

    fn is_selected(&self, url: &MemberUrl, name: &NormDn, member: &Member<'_>) -> Result<bool, DirectoryError> {
        Ok(url.selects(name, member.values, self.source.schema) && self.may_test(url, member)?)
    }

    fn may_test(&self, url: &MemberUrl, member: &Member<'_>) -> Result<bool, DirectoryError> {
        let Some(visibility) = self.visibility else { return Ok(true) };
        member.id.map_or(Ok(false), |id| visibility.may_search(id, &url.tested))
    }

    fn with_member<T>(
        &self,
        id: u64,
        read: impl FnOnce(&Member<'_>) -> Result<T, DirectoryError>,
    ) -> Result<T, DirectoryError> {
        let GroupSource { records, schema, .. } = self.source;
        full_entry::read(records, schema, id, |values| read(&Member { id: Some(id), dn: &|| self.dn(id), values }))
    }

    fn normalize(&self, dn: &str) -> Option<NormDn> {
        NormDn::parse(dn, self.source.schema)
    }
}

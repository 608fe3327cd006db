//! Finds the groups of an entry, and the members of a group.

use super::closures::Closures;
use super::known::{KnownMembers, MemberSource};
use super::repair::Repair;
use super::rules::{GroupKind, GroupRules, Link};
use super::url::MemberUrl;
use crate::error::DirectoryError;
use crate::index::idset::IdSet;
use crate::index::posting::{self, KeyRange, Peek};
use crate::index::record::{Kind, ORDERED_MAX, record_key};
use crate::index::{IndexTypes, Indexes};
use crate::tree::dit::{self, Resolved};
use crate::tree::full_entry;
use crate::tree::naming_context::NamingContext;
use crate::tree::records::Records;
use crate::tree::stored;
use crate::tree::tables::{self, ID2ENTRY};
use bindery_model::dn::NormDn;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{AttributeTest, EntryValues};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, Schema};
use bindery_store::TreeId;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

/// Entries whose groups one request remembers. Nested searches visit the same groups repeatedly.
const REMEMBERED_MAX: usize = 4096;
/// If more entries list a member, the index is the faster way to tell which are groups.
const CLASSES_READ_MAX: u64 = 4;

/// The parts of a version that membership depends on.
pub(crate) struct GroupSource<'a, R> {
    /// In a transaction, pending index changes must have been written.
    pub(crate) records: &'a R,
    pub(crate) schema: &'a Schema,
    pub(crate) contexts: &'a [NamingContext],
    pub(crate) indexes: &'a Indexes,
    pub(crate) rules: &'a GroupRules,
    pub(crate) repairs: &'a [Repair],
}

impl<R> Clone for GroupSource<'_, R> {
    fn clone(&self) -> Self {
        GroupSource { ..*self }
    }
}

/// Lists of groups that hold for a whole version, filled on first use.
#[derive(Debug, Default)]
pub(crate) struct GroupCache {
    dynamic: OnceLock<Vec<(u64, MemberUrl)>>,
    /// The ids alone are much cheaper, and every search that returns `*` needs them.
    dynamic_ids: OnceLock<IdSet>,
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
        Groups { source, cache, visibility, remembered: RefCell::default(), closures: None, known: None }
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

    /// Returns whether the group named `key` contains the entry `id`, if a cache can tell.
    pub(crate) fn is_known_member(&self, key: &[u8], id: u64) -> Result<Option<bool>, DirectoryError> {
        let find = || match self.find(key)? {
            Some(group) if self.urls(group)?.is_empty() => Ok(Some(group)),
            _ => Ok(None),
        };
        self.known.as_ref().map_or(Ok(None), |known| known.lists(key, id, find))
    }

    /// Returns the groups that contain `member` directly.
    pub(crate) fn of(&self, member: &Member<'_>) -> Result<BTreeSet<u64>, DirectoryError> {
        let mut groups = BTreeSet::new();
        let Some(name) = self.normalize(&(member.dn)()?) else { return Ok(groups) };
        for kind in self.listing_kinds()? {
            for key in self.keys(kind, &name, member.values) {
                for group in self.those_of_kind(&self.listing(kind, &key)?, kind)?.iter_from(0) {
                    if self.reaches(group, kind, &name)? {
                        groups.insert(group);
                    }
                }
            }
        }
        for (group, url) in self.dynamic()? {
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
                    && self.is_of_kind(group, kind)?
                    && self.reaches(group, kind, &name)?
                {
                    return Ok(true);
                }
            }
        }
        self.any_url_selects(group, &name, member)
    }

    /// Returns the groups that contain the stored entry `id` directly.
    pub(crate) fn of_id(&self, id: u64) -> Result<Rc<BTreeSet<u64>>, DirectoryError> {
        if let Some(groups) = self.remembered.borrow().get(&id) {
            return Ok(groups.clone());
        }
        let groups = Rc::new(self.with_member(id, |member| self.of(member))?);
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

    /// Returns the URLs of all dynamic groups, ordered by the id of the group.
    pub(crate) fn dynamic(&self) -> Result<&'a [(u64, MemberUrl)], DirectoryError> {
        if let Some(urls) = self.cache.dynamic.get() {
            return Ok(urls);
        }
        let mut urls = Vec::new();
        self.each_url(|group, url| urls.extend(url.map(|url| (group, url))))?;
        urls.sort_by_key(|(group, _)| *group);
        Ok(self.cache.dynamic.get_or_init(|| urls))
    }

    /// Returns the URLs of `group`, which has none unless it is dynamic.
    pub(crate) fn urls(&self, group: u64) -> Result<&'a [(u64, MemberUrl)], DirectoryError> {
        let all = self.dynamic()?;
        Ok(&all[all.partition_point(|(id, _)| *id < group)..all.partition_point(|(id, _)| *id <= group)])
    }

    /// Calls `visit` with every URL of every dynamic group, or with the reason why it is unusable.
    pub(crate) fn each_url(&self, mut visit: impl FnMut(u64, Result<MemberUrl, String>)) -> Result<(), DirectoryError> {
        let GroupSource { rules, schema, .. } = self.source;
        for kind in rules.kinds.iter().filter(|kind| kind.link == Link::Url) {
            for group in self.all_of_kind(kind)?.iter_from(0) {
                self.any_listed(group, kind, |value| {
                    visit(group, MemberUrl::parse(value, rules, schema));
                    false
                })?;
            }
        }
        Ok(())
    }

    /// Returns whether a URL of the dynamic `group` selects the entry `id`.
    pub(crate) fn selects(&self, group: u64, id: u64) -> Result<bool, DirectoryError> {
        self.with_member(id, |member| {
            let Some(name) = self.normalize(&(member.dn)()?) else { return Ok(false) };
            self.any_url_selects(group, &name, member)
        })
    }

    /// Like [`Groups::selects`], for a kind of group that the settings need not list.
    pub(crate) fn selects_as(&self, kind: &GroupKind, group: u64, id: u64) -> Result<bool, DirectoryError> {
        let GroupSource { rules, schema, .. } = self.source;
        self.with_member(id, |member| {
            let Some(name) = self.normalize(&(member.dn)()?) else { return Ok(false) };
            let selects = |url: &[u8]| {
                MemberUrl::parse(url, rules, schema).is_ok_and(|url| url.selects(&name, member.values, schema))
            };
            Ok(self.is_of_kind(group, kind)? && self.any_listed(group, kind, selects)?)
        })
    }

    /// Returns a superset of the entries that `group` lists by DN or uid. Each value costs a unit
    /// of `budget`. Returns `None` if that runs out, or if `uid` has no index yet.
    ///
    /// Without uids and open repairs, the result must be exact. Searches trust a cache of it.
    pub(crate) fn listed(&self, group: u64, budget: &mut u64) -> Result<Option<Vec<u64>>, DirectoryError> {
        let mut members = Vec::new();
        for kind in self.source.rules.kinds.iter().filter(|kind| kind.link != Link::Url) {
            if !self.is_of_kind(group, kind)? {
                continue;
            }
            let mut resolved = Ok(true);
            let gave_up = self.any_listed(group, kind, |value| {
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

    /// Returns whether `group` is of a kind that lists its members by uid.
    pub(crate) fn lists_uids(&self, group: u64) -> Result<bool, DirectoryError> {
        let mut kinds = self.source.rules.kinds.iter().filter(|kind| kind.link == Link::Uid);
        kinds.try_fold(false, |found, kind| Ok(found || self.is_of_kind(group, kind)?))
    }

    /// Returns the entry whose normalised DN is `key`.
    pub(crate) fn find(&self, key: &[u8]) -> Result<Option<u64>, DirectoryError> {
        let Some(name) = NormDn::from_key(key) else { return Ok(None) };
        Ok(match dit::resolve(self.source.records, self.source.contexts, &name)? {
            Resolved::Found { id } => Some(id),
            Resolved::Missing { .. } | Resolved::Root => None,
        })
    }

    /// Returns the entry that the value `dn` names.
    pub(crate) fn find_dn(&self, dn: &[u8]) -> Result<Option<u64>, DirectoryError> {
        MatchingRule::DistinguishedNameMatch.normalize(dn, self.source.schema).map_or(Ok(None), |key| self.find(&key))
    }

    /// Returns whether the entry `id` has the class of a dynamic group.
    pub(crate) fn is_dynamic(&self, id: u64) -> Result<bool, DirectoryError> {
        if let Some(ids) = self.cache.dynamic_ids.get() {
            return Ok(ids.contains(id));
        }
        let mut kinds = self.source.rules.kinds.iter().filter(|kind| kind.link == Link::Url);
        if self.source.indexes.ready(self.source.rules.object_class, IndexTypes::EQUALITY).is_none() {
            return kinds.try_fold(false, |found, kind| Ok(found || self.is_of_kind(id, kind)?));
        }
        let ids = kinds.try_fold(IdSet::Empty, |ids, kind| self.all_of_kind(kind).map(|more| ids.or(&more)))?;
        Ok(self.cache.dynamic_ids.get_or_init(|| ids).contains(id))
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
            for (at, (tree, key)) in kinds.clone().filter_map(|(at, kind)| Some((at, self.class_list(kind)?))) {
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
            return self.confirm(&self.all_of_kind(kind)?, kind, key);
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
            if full_entry::read(records, schema, group, |entry| Ok(entry.any_starting(&test, key, is_key)))? {
                found.push(group);
            }
        }
        Ok(IdSet::from_sorted(found))
    }

    /// Returns the index and the key that list all groups of this kind.
    fn class_list(&self, kind: &GroupKind) -> Option<(TreeId, Vec<u8>)> {
        let GroupSource { schema, indexes, rules, .. } = self.source;
        let tree = indexes.ready(rules.object_class, IndexTypes::EQUALITY)?;
        Some((tree, record_key(Kind::Equality, schema.object_class_by_id(kind.class)?.oid.as_bytes())))
    }

    fn those_of_kind(&self, ids: &IdSet, kind: &GroupKind) -> Result<IdSet, DirectoryError> {
        if ids.len() > CLASSES_READ_MAX
            && let Some((tree, key)) = self.class_list(kind)
        {
            return Ok(posting::read_within(self.source.records, tree, &key, ids)?);
        }
        let mut groups = Vec::new();
        for id in ids.iter_from(0) {
            groups.extend(self.is_of_kind(id, kind)?.then_some(id));
        }
        Ok(IdSet::from_sorted(groups))
    }

    fn all_of_kind(&self, kind: &GroupKind) -> Result<IdSet, DirectoryError> {
        let records = self.source.records;
        if let Some((tree, key)) = self.class_list(kind) {
            return Ok(posting::read(records, tree, &key, 0)?);
        }
        let (mut groups, mut cursor) = (Vec::new(), records.scan(ID2ENTRY));
        let mut found = cursor.seek_first()?;
        while found {
            let id = tables::parse_u64(cursor.key()).unwrap_or_default();
            groups.extend(self.has_class(&stored::parse(id, cursor.value())?, kind).then_some(id));
            found = cursor.next()?;
        }
        Ok(IdSet::from_sorted(groups))
    }

    /// Returns whether the values of `group` can mean the entry `name`.
    fn reaches(&self, group: u64, kind: &GroupKind, name: &NormDn) -> Result<bool, DirectoryError> {
        let GroupSource { records, contexts, .. } = self.source;
        Ok(kind.link != Link::Uid || dit::shares_context(records, contexts, name, group)?)
    }

    fn any_url_selects(&self, group: u64, name: &NormDn, member: &Member<'_>) -> Result<bool, DirectoryError> {
        self.urls(group)?.iter().try_fold(false, |found, (_, url)| Ok(found || self.is_selected(url, name, member)?))
    }

    fn is_of_kind(&self, id: u64, kind: &GroupKind) -> Result<bool, DirectoryError> {
        let read = |bytes: &[u8]| Ok(self.has_class(&stored::parse(id, bytes)?, kind));
        self.source.records.record(ID2ENTRY, &tables::id_key(id), read)?.unwrap_or(Ok(false))
    }

    fn has_class(&self, entry: &StoredEntry<'_>, kind: &GroupKind) -> bool {
        let GroupSource { schema, rules, .. } = self.source;
        let mut classes = entry.values_of(rules.object_class).filter_map(|name| schema.object_class_id(name));
        classes.any(|class| schema.is_subclass(class, kind.class))
    }

    fn any_listed(
        &self,
        group: u64,
        kind: &GroupKind,
        mut visit: impl FnMut(&[u8]) -> bool,
    ) -> Result<bool, DirectoryError> {
        let GroupSource { records, schema, .. } = self.source;
        let test = AttributeTest::of(kind.attribute, schema);
        full_entry::read(records, schema, group, |entry| Ok(entry.any_value(&test, &mut |_, value| visit(value))))
    }

    fn is_selected(&self, url: &MemberUrl, name: &NormDn, member: &Member<'_>) -> Result<bool, DirectoryError> {
        match (url.selects(name, member.values, self.source.schema), self.visibility, member.id) {
            (true, Some(visibility), Some(id)) => visibility.may_search(id, &url.tested),
            (selected, visibility, _) => Ok(selected && visibility.is_none()),
        }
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

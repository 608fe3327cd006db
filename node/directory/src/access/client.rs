//! Evaluates the conditions of access rules for one client.

use super::condition::{WhoTest, lists_urls};
use super::identity::Identity;
use super::listing::{Listing, equality};
use super::name::{NameTest, TestedName, expanded, is_below, normal_name, normal_text};
use super::peer::Peer;
use super::set::{Scene, Set};
use crate::error::DirectoryError;
use crate::groups::{GroupCache, GroupRules, GroupSource, Groups, Member, Repair, WithGroups};
use crate::index::Indexes;
use crate::tree::dit::{self, Resolved};
use crate::tree::full_entry;
use crate::tree::naming_context::NamingContext;
use crate::tree::records::Records;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::filter::{AttributeTest, EntryValues, Tri};
use bindery_model::schema::{AttrId, Schema};
use regex::Captures;
use std::cell::{Cell, LazyCell, OnceCell, RefCell};
use std::collections::VecDeque;

/// The expanded groups that a request remembers. Neighbouring entries mostly yield the same few.
const MADE_GROUPS_MAX: usize = 16;

/// The version of the directory in which DNs and groups are looked up.
pub(crate) struct Lookup<'a, R> {
    pub(crate) records: &'a R,
    pub(crate) schema: &'a Schema,
    pub(crate) contexts: &'a [NamingContext],
    pub(crate) indexes: &'a Indexes,
    pub(crate) repairs: &'a [Repair],
    /// Set if the rules depend on computed membership.
    pub(crate) groups: Option<GroupSource<'a, R>>,
    /// The client's connection. Without it, no condition on the connection holds.
    pub(crate) peer: Option<&'a Peer>,
}

/// The entry that the rules are applied to.
pub(crate) type Subject<'s> = Member<'s>;

/// An entry, and the pattern of the rule that has matched it.
pub(super) struct Matched<'s> {
    subject: &'s Subject<'s>,
    /// See [`TestedName::text`].
    text: &'s str,
    pattern: Option<&'s NameTest>,
    captures: OnceCell<Option<Captures<'s>>>,
}

impl<'s> Matched<'s> {
    pub(super) fn new(subject: &'s Subject<'s>, text: &'s str, pattern: Option<&'s NameTest>) -> Matched<'s> {
        Matched { subject, text, pattern, captures: OnceCell::new() }
    }

    fn captures(&self) -> Option<&Captures<'s>> {
        let Some(NameTest::Regex(regex)) = self.pattern else { return None };
        self.captures.get_or_init(|| regex.captures(self.text)).as_ref()
    }
}

/// The client of one request.
pub(super) struct Client<'a, R> {
    pub(super) identity: &'a Identity,
    pub(super) lookup: Lookup<'a, R>,
    /// Set if the records are a published version. The indexes of a transaction lag behind it.
    pub(super) version: Option<u64>,
    by_text: bool,
    /// Computed on first use, since simple rules do not need it.
    name: OnceCell<TestedName>,
    /// The cache of a published version replaces that of the request.
    pub(super) shared_groups: Option<&'a GroupCache>,
    group_cache: GroupCache,
    /// Whether the client is in a group, by its DN, class and attribute. The newest comes first.
    made_groups: RefCell<VecDeque<([String; 3], bool)>>,
    /// The one that was used last. Most rules know only one kind of group.
    listing: Cell<Option<Box<Listing>>>,
    /// A condition has named an entry that does not exist.
    has_missed: Cell<bool>,
}

impl<'a, R: Records> Client<'a, R> {
    /// `by_text` tells whether regular expressions will match the client's DN.
    pub(super) fn new(identity: &'a Identity, lookup: Lookup<'a, R>, by_text: bool) -> Client<'a, R> {
        Client {
            identity,
            lookup,
            version: None,
            by_text,
            name: OnceCell::new(),
            shared_groups: None,
            group_cache: GroupCache::default(),
            made_groups: RefCell::default(),
            listing: Cell::default(),
            has_missed: Cell::new(false),
        }
    }

    /// Returns `None` for a client without a DN.
    pub(super) fn name(&self) -> Option<&TestedName> {
        let dn = self.identity.dn()?;
        Some(self.name.get_or_init(|| TestedName::new(dn, self.by_text, self.lookup.schema)))
    }

    /// The rules see every membership, whatever the client may read.
    pub(super) fn groups(&self) -> Option<Groups<'_, R>> {
        self.lookup
            .groups
            .clone()
            .map(|source| Groups::new(source, self.shared_groups.unwrap_or(&self.group_cache), None))
    }

    pub(super) fn with_stored<T>(
        &self,
        id: u64,
        read: impl FnOnce(&Subject<'_>) -> Result<T, DirectoryError>,
    ) -> Result<T, DirectoryError> {
        let records = self.lookup.records;
        let dn = || Ok(dit::dn_text(records, id)?.unwrap_or_default());
        full_entry::read(records, self.lookup.schema, id, |values| read(&Subject { id: Some(id), dn: &dn, values }))
    }

    /// Calls `read` with the values of `subject`, including its memberships.
    pub(super) fn with_groups<T>(
        &self,
        subject: &Subject<'_>,
        read: impl FnOnce(&dyn EntryValues) -> T,
    ) -> Result<T, DirectoryError> {
        match self.groups() {
            Some(groups) => WithGroups::run(&groups, subject, subject.values, read),
            None => Ok(read(subject.values)),
        }
    }

    /// Evaluates a condition, or returns `None` if that is too costly. Without an entry, the
    /// conditions that depend on one are false.
    pub(super) fn meets(&self, test: &WhoTest, entry: Option<&Matched<'_>>) -> Result<Option<bool>, DirectoryError> {
        let schema = self.lookup.schema;
        Ok(Some(match (test, self.identity.dn(), entry) {
            (WhoTest::Anonymous, ..) => *self.identity == Identity::Anonymous,
            (WhoTest::Users, ..) => self.identity.is_user(),
            (WhoTest::Peer(test), ..) => self.lookup.peer.is_some_and(|peer| test.holds(peer)),
            (WhoTest::Real(test), ..) => return self.really_meets(test, entry),
            (_, _, None) if test.is_of_entry() => false,
            (WhoTest::Set { set, expand }, ..) => return self.has_elements(set, *expand, entry),
            (_, None, _) => false,
            (WhoTest::Name(test), ..) => self.name().is_some_and(|name| test.matches(name)),
            (WhoTest::Group { dn: group, class, attribute }, Some(dn), _) => {
                self.is_member(group, class, attribute, dn)?
            }
            (_, _, None) => false,
            (WhoTest::Own, _, Some(entry)) => match self.identity {
                Identity::User { id, .. } => entry.subject.id == Some(*id),
                _ => self.is_relative(entry.subject, 0)?,
            },
            (WhoTest::OwnLevel(levels), _, Some(entry)) => self.is_relative(entry.subject, *levels)?,
            (WhoTest::Attribute(name), Some(dn), Some(entry)) => {
                equality(name, dn, schema).evaluate(schema, entry.subject.values) == Tri::True
            }
            (WhoTest::Made(pattern), _, Some(entry)) => {
                entry.captures().zip(self.name()).is_some_and(|(captures, name)| {
                    let made = expanded(&pattern.text, captures, str::to_owned);
                    NameTest::new(pattern.style, &made, schema).is_ok_and(|test| test.matches(name))
                })
            }
            (WhoTest::MadeRegex(template), _, Some(entry)) => {
                entry.captures().zip(self.name()).is_some_and(|(captures, name)| template.matches(captures, &name.text))
            }
            (WhoTest::MadeGroup { class, attribute, dn: group }, Some(dn), Some(entry)) => match entry.captures() {
                Some(captures) => {
                    self.is_in_made_group([&expanded(group, captures, str::to_owned), class, attribute], dn)?
                }
                None => false,
            },
        }))
    }

    fn is_in_made_group(&self, key @ [group, class, attribute]: [&str; 3], dn: &str) -> Result<bool, DirectoryError> {
        if let Some((_, known)) = self.made_groups.borrow().iter().find(|(own, _)| *own == key) {
            return Ok(*known);
        }
        let Some(group) = NormDn::parse(group, self.lookup.schema) else { return Ok(false) };
        let is_member = self.is_member(&group, class, attribute, dn)?;
        let mut recent = self.made_groups.borrow_mut();
        recent.truncate(MADE_GROUPS_MAX - 1);
        recent.push_front((key.map(str::to_owned), is_member));
        Ok(is_member)
    }

    fn really_meets(&self, test: &WhoTest, entry: Option<&Matched<'_>>) -> Result<Option<bool>, DirectoryError> {
        let Some(dn) = self.lookup.peer.and_then(|peer| peer.proxy.clone()) else { return self.meets(test, entry) };
        let real = Identity::External { dn, is_user: true };
        Client::new(&real, Lookup { groups: None, ..self.lookup }, self.by_text).meets(test, entry)
    }

    /// See [`WhoTest::OwnLevel`].
    fn is_relative(&self, subject: &Subject<'_>, levels: i16) -> Result<bool, DirectoryError> {
        let entry = TestedName::new(&(subject.dn)()?, false, self.lookup.schema);
        Ok(self.name().is_some_and(|own| {
            let (lower, upper) = if levels < 0 { (&entry, own) } else { (own, &entry) };
            is_below(&lower.norm, &upper.norm, levels.unsigned_abs().into())
        }))
    }

    fn has_elements(
        &self,
        set: &Set,
        expand: bool,
        entry: Option<&Matched<'_>>,
    ) -> Result<Option<bool>, DirectoryError> {
        let schema = self.lookup.schema;
        let this = entry.map(|entry| (entry.subject.dn)()).transpose()?;
        // The store lacks the entry of an add, and has other values for one from the history.
        let own = entry.zip(this.as_deref());
        let own =
            own.map(|(entry, dn)| (entry.subject, LazyCell::new(move || TestedName::new(dn, false, schema).norm)));
        let read = |dn: &Dn, id: AttrId, visit: &mut dyn FnMut(String) -> bool| {
            let (Ok(name), Some(attribute)) = (dn.normalize(schema), schema.attribute_by_id(id)) else { return Ok(()) };
            let mut pass_on = |subject: &Subject<'_>| match attribute.name() {
                "entryDN" => Ok(visit(normal_name(dn, schema))),
                _ => self.with_groups(subject, |values| {
                    values.any_value(&AttributeTest::of(id, schema), &mut |_, own| {
                        !visit(normal_text(attribute, own, schema))
                    })
                }),
            };
            match &own {
                Some((subject, own)) if **own == name => pass_on(subject).map(drop),
                _ => self.find(&name)?.map_or(Ok(()), |id| self.with_stored(id, pass_on).map(drop)),
            }
        };
        let captures = entry.filter(|_| expand).and_then(|entry| entry.captures());
        let (this, user) = (this.as_deref(), self.identity.dn());
        set.holds(&Scene { schema, this, user, captures, read: &read })
    }

    fn find(&self, name: &NormDn) -> Result<Option<u64>, DirectoryError> {
        if let Resolved::Found { id } = dit::resolve(self.lookup.records, self.lookup.contexts, name)? {
            return Ok(Some(id));
        }
        self.has_missed.set(true);
        Ok(None)
    }

    /// Works like [`Self::meets`], and also returns whether every entry that it has read exists.
    pub(super) fn meets_afresh(
        &self,
        test: &WhoTest,
        entry: &Matched<'_>,
    ) -> Result<(Option<bool>, bool), DirectoryError> {
        self.made_groups.borrow_mut().clear();
        self.has_missed.set(false);
        Ok((self.meets(test, Some(entry))?, !self.has_missed.get()))
    }

    fn is_member(&self, group: &NormDn, class: &str, attribute: &str, dn: &str) -> Result<bool, DirectoryError> {
        let Lookup { records, schema, repairs, indexes, .. } = self.lookup;
        let Some(id) = self.find(group)? else { return Ok(false) };
        if lists_urls(attribute, schema) {
            let Some(groups) = self.groups() else { return Ok(false) };
            let kind = GroupRules::parse_kind(&format!("{class}:{attribute}"), schema);
            let (Ok(kind), Some(member)) = (kind, groups.find_dn(dn.as_bytes())?) else { return Ok(false) };
            return groups.selects_as(&kind, id, member);
        }
        let (kind, indexes) = ([class, attribute], self.version.map(|_| indexes));
        let listing = match self.listing.take().filter(|last| last.kind == kind) {
            Some(last) => last,
            None => Box::new(Listing::new(kind, dn, (records, indexes), repairs, schema)?),
        };
        let is_listed = listing.candidates.as_ref().is_none_or(|ids| ids.contains(id))
            && self.with_stored(id, |group| Ok(listing.filter.evaluate(schema, group.values) == Tri::True))?;
        self.listing.set(Some(listing));
        Ok(is_listed)
    }
}

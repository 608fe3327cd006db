//! Evaluates the access rules for one request.

use super::compiled::lists_urls;
use super::compiled::{AccessRules, EVERYTHING, NameTest, Table, TestedName, WhoTest};
use super::dependence::Dependence;
use super::identity::Identity;
use super::rights::Rights;
use super::rule::Style;
use crate::error::DirectoryError;
use crate::groups::{GroupCache, GroupRules, GroupSource, Groups, Member, Repair, Visibility, WithGroups};
use crate::tree::dit::{self, Resolved};
use crate::tree::full_entry;
use crate::tree::naming_context::NamingContext;
use crate::tree::records::Records;
use bindery_model::dn::{Dn, NormDn};
use bindery_model::entry::AttributeDescription;
use bindery_model::filter::{Assertion, EntryValues, Filter, ResolvedFilter, Tri};
use bindery_model::schema::{AttrId, Schema};
use regex::Captures;
use std::cell::{OnceCell, RefCell};
use std::ops::Deref;
use std::rc::Rc;

/// The maximum number of tables cached per request. Most requests need only a few.
const CACHED_TABLES_MAX: usize = 64;

/// The version of the directory in which DNs and groups are looked up.
pub(crate) struct Lookup<'a, R> {
    pub(crate) records: &'a R,
    pub(crate) schema: &'a Schema,
    pub(crate) contexts: &'a [NamingContext],
    pub(crate) repairs: &'a [Repair],
    /// Set if the rules depend on computed membership.
    pub(crate) groups: Option<GroupSource<'a, R>>,
}

/// The entry that the rules are applied to.
pub(crate) type Subject<'s> = Member<'s>;

/// Computes one client's rights on entries, and caches them for the duration of a request.
pub(crate) struct Asker<'a, R> {
    rules: &'a AccessRules,
    identity: &'a Identity,
    lookup: Lookup<'a, R>,
    /// Computed on first use, since simple rules do not need it.
    known: OnceCell<Known>,
    tables: RefCell<Vec<Kind>>,
    group_cache: GroupCache,
}

/// The facts about the client that do not depend on the entry.
struct Known {
    name: TestedName,
    /// The result of each condition in the rules. Conditions that depend on the entry are false.
    who: Vec<bool>,
}

/// The cached table for all entries that match the same rules and satisfy the same conditions.
struct Kind {
    applies: Vec<bool>,
    who: Vec<bool>,
    table: Rc<Table>,
}

/// The client's rights on one entry.
pub(crate) enum Granted<'a> {
    Fixed(&'a Table),
    Made(Rc<Table>),
}

impl Deref for Granted<'_> {
    type Target = Table;

    fn deref(&self) -> &Table {
        match self {
            Granted::Fixed(table) => table,
            Granted::Made(table) => table,
        }
    }
}

impl<'a, R: Records> Asker<'a, R> {
    pub(crate) fn new(rules: &'a AccessRules, identity: &'a Identity, lookup: Lookup<'a, R>) -> Asker<'a, R> {
        Asker {
            rules,
            identity,
            lookup,
            known: OnceCell::new(),
            tables: RefCell::default(),
            group_cache: GroupCache::default(),
        }
    }

    pub(crate) fn identity(&self) -> &'a Identity {
        self.identity
    }

    pub(crate) fn dependence(&self) -> Result<Dependence<'a>, DirectoryError> {
        Ok(if self.fixed(None).is_some() {
            Dependence::default()
        } else {
            Dependence::of(self.rules, &self.known()?.who)
        })
    }

    /// The rules see every membership, whatever the client may read.
    fn groups(&self) -> Option<Groups<'_, R>> {
        self.lookup.groups.clone().map(|source| Groups::new(source, &self.group_cache, None))
    }

    /// Returns a precomputed table if the rights depend only on the entry's id.
    fn fixed(&self, id: Option<u64>) -> Option<&'a Table> {
        if *self.identity == Identity::Admin {
            return Some(&EVERYTHING);
        }
        let plain = self.rules.plain.as_ref()?;
        Some(match self.identity {
            Identity::User { id: own, .. } if id == Some(*own) => &plain.own,
            Identity::User { .. } => &plain.other,
            _ => &plain.anonymous,
        })
    }

    /// Returns the client's rights on an entry.
    pub(crate) fn on(&self, subject: &Subject<'_>) -> Result<Granted<'a>, DirectoryError> {
        match self.fixed(subject.id) {
            Some(table) => Ok(Granted::Fixed(table)),
            None => self.looked_up(subject, |applies, who| self.made(applies, who)).map(Granted::Made),
        }
    }

    /// Returns the client's rights on entry `id`, which must exist.
    pub(crate) fn on_id(&self, id: u64) -> Result<Granted<'a>, DirectoryError> {
        match self.fixed(Some(id)) {
            Some(table) => Ok(Granted::Fixed(table)),
            None => self.with_stored(id, |subject| self.on(subject)),
        }
    }

    /// Returns the text of the rule that decides access to `attribute` of entry `id`, or to the
    /// entry itself if `attribute` is `None`.
    pub(crate) fn deciding(
        &self,
        id: u64,
        attribute: Option<&AttributeDescription>,
    ) -> Result<Option<String>, DirectoryError> {
        self.with_stored(id, |subject| {
            self.looked_up(subject, |applies, who| self.rules.deciding(attribute, &applies, &who).map(str::to_owned))
        })
    }

    fn with_stored<T>(
        &self,
        id: u64,
        read: impl FnOnce(&Subject<'_>) -> Result<T, DirectoryError>,
    ) -> Result<T, DirectoryError> {
        let records = self.lookup.records;
        let dn = || Ok(dit::dn_text(records, id)?.unwrap_or_default());
        full_entry::read(records, self.lookup.schema, id, |values| read(&Subject { id: Some(id), dn: &dn, values }))
    }

    fn made(&self, applies: Vec<bool>, who: Vec<bool>) -> Rc<Table> {
        let mut tables = self.tables.borrow_mut();
        // Search backwards, since the newest table is the most likely to match.
        if let Some(kind) = tables.iter().rev().find(|kind| kind.applies == applies && kind.who == who) {
            return Rc::clone(&kind.table);
        }
        if tables.len() == CACHED_TABLES_MAX {
            tables.clear();
        }
        let table = Rc::new(self.rules.table(&applies, &who));
        tables.push(Kind { applies, who, table: Rc::clone(&table) });
        table
    }

    /// Determines which rules match an entry and which conditions hold, and passes both to `then`.
    fn looked_up<T>(
        &self,
        subject: &Subject<'_>,
        then: impl FnOnce(Vec<bool>, Vec<bool>) -> T,
    ) -> Result<T, DirectoryError> {
        let schema = self.lookup.schema;
        let by_name = self.rules.rules.iter().any(|rule| rule.name.is_some());
        // The DN is stored or about to be, so it is known to be valid.
        let name = if by_name { self.rules.tested_name(&(subject.dn)()?, schema) } else { TestedName::default() };
        let select = |values: &dyn EntryValues| -> Vec<bool> {
            let applies = self.rules.rules.iter().map(|rule| {
                rule.name.as_ref().is_none_or(|test| test.matches(&name))
                    && rule.filter.as_ref().is_none_or(|filter| filter.evaluate(schema, values) == Tri::True)
            });
            applies.collect()
        };
        let applies = match self.groups() {
            Some(groups) => WithGroups::run(&groups, subject, subject.values, select)?,
            None => select(subject.values),
        };
        let known = self.known()?;
        let mut who = known.who.clone();
        for (test, holds) in self.rules.who.iter().zip(&mut who).filter(|(test, _)| test.is_of_entry()) {
            *holds = self.holds_of(test, known, subject, &applies, &name.text)?;
        }
        Ok(then(applies, who))
    }

    fn known(&self) -> Result<&Known, DirectoryError> {
        if self.known.get().is_none() {
            let _ = self.known.set(self.know()?);
        }
        Ok(self.known.get().expect("it has just been made"))
    }

    fn know(&self) -> Result<Known, DirectoryError> {
        let Identity::User { dn, .. } = self.identity else {
            let who = self.rules.who.iter().map(|test| matches!(test, WhoTest::Anonymous)).collect();
            return Ok(Known { name: TestedName::default(), who });
        };
        let name = self.rules.tested_name(dn, self.lookup.schema);
        let who = self.rules.who.iter().map(|test| match test {
            WhoTest::Users => Ok(true),
            WhoTest::Name(test) => Ok(test.matches(&name)),
            WhoTest::Group { dn: group, class, attribute } => self.is_member(group, class, attribute, dn),
            _ => Ok(false),
        });
        Ok(Known { who: who.collect::<Result<_, DirectoryError>>()?, name })
    }

    /// Evaluates a condition that depends on the entry.
    fn holds_of(
        &self,
        test: &WhoTest,
        known: &Known,
        subject: &Subject<'_>,
        applies: &[bool],
        text: &str,
    ) -> Result<bool, DirectoryError> {
        let Identity::User { dn, id } = self.identity else { return Ok(false) };
        let schema = self.lookup.schema;
        // A rule that does not match the entry has no captures, and its conditions are not used.
        let captures = |rule: usize| match &self.rules.rules[rule].name {
            Some(NameTest::Regex(regex)) if applies[rule] => regex.captures(text),
            _ => None,
        };
        Ok(match test {
            WhoTest::Own => subject.id == Some(*id),
            WhoTest::Attribute(name) => names(name, dn).resolve(schema).evaluate(schema, subject.values) == Tri::True,
            WhoTest::Made { rule, pattern } => captures(*rule).is_some_and(|captures| {
                let made = expanded(&pattern.text, &captures, pattern.style == Style::Regex);
                NameTest::new(pattern.style, &made, schema).is_ok_and(|test| test.matches(&known.name))
            }),
            WhoTest::MadeGroup { rule, class, attribute, dn: group } => match captures(*rule) {
                None => false,
                Some(captures) => {
                    match Dn::parse(expanded(group, &captures, false)).and_then(|dn| dn.normalize(schema)) {
                        Ok(group) => self.is_member(&group, class, attribute, dn)?,
                        Err(_) => false,
                    }
                }
            },
            WhoTest::Anonymous | WhoTest::Users | WhoTest::Name(_) | WhoTest::Group { .. } => false,
        })
    }

    fn is_member(&self, group: &NormDn, class: &str, attribute: &str, dn: &str) -> Result<bool, DirectoryError> {
        let Lookup { records, schema, contexts, .. } = self.lookup;
        let Resolved::Found { id } = dit::resolve(records, contexts, group)? else { return Ok(false) };
        if lists_urls(attribute, schema) {
            let Some(groups) = self.groups() else { return Ok(false) };
            let kind = GroupRules::parse_kind(&format!("{class}:{attribute}"), schema);
            let (Ok(kind), Some(member)) = (kind, groups.find_dn(dn.as_bytes())?) else { return Ok(false) };
            return groups.selects_as(&kind, id, member);
        }
        let filter = Filter::And(vec![names("objectClass", class), names(attribute, dn)]).resolve(schema);
        let is_listed = |filter: &ResolvedFilter| {
            self.with_stored(id, |group| Ok(filter.evaluate(schema, group.values) == Tri::True))
        };
        if is_listed(&filter)? {
            return Ok(true);
        }
        // Just after a rename, the group may still list the client's former name.
        if let ResolvedFilter::And(mut items) = filter
            && let Some(ResolvedFilter::Item { assertion: Assertion::Equality { key, .. }, .. }) = items.last_mut()
            && let Some(former) = self.lookup.repairs.iter().find_map(|repair| repair.former(key))
        {
            *key = former;
            return is_listed(&ResolvedFilter::And(items));
        }
        Ok(false)
    }

    /// Returns the index of the first rule that matches both the client and the DN `name`.
    pub(super) fn first_match(&self, name: &str) -> Result<Option<usize>, DirectoryError> {
        Ok(self.rules.first_match(&self.rules.tested_name(name, self.lookup.schema), &self.known()?.who))
    }

    fn is_bound(&self) -> bool {
        *self.identity != Identity::Anonymous
    }

    /// Returns whether the rules could grant the client any of `wanted` on some entry. Reads no
    /// entries.
    pub(crate) fn may_anywhere(&self, wanted: Rights) -> bool {
        *self.identity == Identity::Admin
            || self.rules.may_grant(wanted, |test| match test {
                WhoTest::Anonymous => !self.is_bound(),
                _ => self.is_bound(),
            })
    }

    /// Returns whether the client may filter on `attribute` in every entry. A false negative only
    /// costs time.
    pub(crate) fn may_search_everywhere(&self, attribute: AttrId) -> bool {
        if *self.identity == Identity::Admin {
            return true;
        }
        if self.rules.tagged.contains(&attribute) {
            return false;
        }
        if let Some(plain) = &self.rules.plain {
            let search = |table: &Table| table.rights(attribute).has(Rights::SEARCH);
            return if self.is_bound() { search(&plain.other) && search(&plain.own) } else { search(&plain.anonymous) };
        }
        self.known().is_ok_and(|known| {
            self.rules.may_search_everywhere(attribute, |test| {
                (!self.rules.who[test].is_of_entry() || !self.is_bound()).then(|| known.who[test])
            })
        })
    }

    /// Returns the client's rights on the root DSE (the empty DN) or the subschema subentry.
    pub(crate) fn on_server(&self, name: &str) -> Result<Rights, DirectoryError> {
        if *self.identity == Identity::Admin {
            return Ok(Rights::ALL);
        }
        let name = self.rules.tested_name(name, self.lookup.schema);
        Ok(self.rules.of_server(&name, &self.known()?.who))
    }
}

fn names(attribute: &str, value: &str) -> Filter {
    Filter::Equality { description: attribute.into(), value: value.into() }
}

/// Replaces `$1`, `${1}` and so on in `text` with the captured groups. If `text` is a regular
/// expression, the captures are escaped so that they match literally.
fn expanded(text: &str, captures: &Captures<'_>, is_regex: bool) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        out.push_str(before);
        let number = match after.strip_prefix('{') {
            Some(inner) => inner.split_once('}'),
            None => after.split_at_checked(1),
        };
        let Some((Ok(group), after)) = number.map(|(digits, after)| (digits.parse::<usize>(), after)) else {
            out.push('$');
            rest = after;
            continue;
        };
        let found = captures.get(group).map_or("", |found| found.as_str());
        if is_regex {
            out.push_str(&regex::escape(found))
        } else {
            out.push_str(found)
        }
        rest = after;
    }
    out.push_str(rest);
    out
}

impl<R: Records> Visibility for Asker<'_, R> {
    fn may_search(&self, id: u64, attributes: &[AttrId]) -> Result<bool, DirectoryError> {
        let rights = self.on_id(id)?;
        Ok(rights.entry.has(Rights::READ)
            && attributes.iter().all(|attribute| rights.variants(*attribute).all(|own| own.has(Rights::SEARCH))))
    }
}

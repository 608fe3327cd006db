//! Evaluates the access rules for one request.
//!
//! Only the rules that match an entry are looked at, and only the conditions that they reach.

use super::client::{Client, Lookup, Matched, Subject};
use super::compiled::{AccessRules, Plain, Verdict};
use super::condition::WhoTest;
use super::covered::Item;
use super::dependence::Dependence;
use super::identity::Identity;
use super::name::TestedName;
use super::rights::Rights;
use super::rule::Who;
use super::table::{EVERYTHING, Table};
use crate::error::DirectoryError;
use crate::groups::Visibility;
use crate::tree::records::Records;
use bindery_model::dn::NormDn;
use bindery_model::entry::AttributeDescription;
use bindery_model::filter::Tri;
use bindery_model::schema::AttrId;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;

/// The maximum number of tables cached per request. Most requests need only a few.
const CACHED_TABLES_MAX: usize = 64;

/// Computes one client's rights on entries, and caches them for the duration of a request.
pub(crate) struct Asker<'a, R> {
    rules: &'a AccessRules,
    client: Client<'a, R>,
    /// The results of the conditions that read the store but do not depend on the entry.
    known: RefCell<BTreeMap<usize, Option<bool>>>,
    tables: RefCell<Vec<(Vec<Verdict>, Rc<Table>)>>,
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
        let client = Client::new(identity, lookup, rules.by_text);
        Asker { rules, client, known: RefCell::default(), tables: RefCell::default() }
    }

    pub(crate) fn identity(&self) -> &'a Identity {
        self.client.identity
    }

    pub(crate) fn dependence(&self) -> Result<Dependence<'a>, DirectoryError> {
        if self.fixed(None, self.rules.plain()).is_some() {
            return Ok(Dependence::default());
        }
        let holds = (0..self.rules.who.len()).map(|test| Ok(self.holds(test, None)? == Some(true)));
        Ok(Dependence::of(self.rules, &holds.collect::<Result<Vec<_>, DirectoryError>>()?))
    }

    /// Picks the client's table for entry `id` from precomputed ones.
    fn fixed(&self, id: Option<u64>, tables: Option<&'a Plain>) -> Option<Granted<'a>> {
        Some(Granted::Fixed(match self.identity() {
            Identity::Admin => &EVERYTHING,
            Identity::User { id: own, .. } if id == Some(*own) => &tables?.own,
            Identity::User { .. } => &tables?.other,
            Identity::Anonymous => &tables?.anonymous,
            Identity::External { .. } => return None,
        }))
    }

    /// Returns the client's rights on an entry.
    pub(crate) fn on(&self, subject: &Subject<'_>) -> Result<Granted<'a>, DirectoryError> {
        match self.fixed(subject.id, self.rules.plain()) {
            Some(table) => Ok(table),
            None => Ok(Granted::Made(self.made(self.verdicts(subject)?))),
        }
    }

    /// Returns the client's rights on entry `id`, which must exist.
    pub(crate) fn on_id(&self, id: u64) -> Result<Granted<'a>, DirectoryError> {
        match self.fixed(Some(id), self.rules.plain()) {
            Some(table) => Ok(table),
            None => self.client.with_stored(id, |subject| self.on(subject)),
        }
    }

    /// Works like [`Self::on_id`], but need not read an entry that no rule selects by its `name`.
    pub(crate) fn on_named(&self, id: u64, name: &NormDn) -> Result<Granted<'a>, DirectoryError> {
        let tables =
            self.rules.general.as_ref().filter(|_| self.rules.by_name && self.rules.targets.ignore(name, false));
        self.fixed(Some(id), tables).map_or_else(|| self.on_id(id), Ok)
    }

    /// Works like [`Self::on`], but need not know the entry's DN if no rule selects children of
    /// `parent`. That returns `None` for the root.
    pub(crate) fn on_child<'n>(
        &self,
        subject: &Subject<'_>,
        parent: impl FnOnce() -> Result<Option<&'n NormDn>, DirectoryError>,
    ) -> Result<Granted<'a>, DirectoryError> {
        match self.fixed(subject.id, self.rules.general.as_ref()) {
            Some(table) if !self.rules.by_name || *self.identity() == Identity::Admin => Ok(table),
            Some(table) if parent()?.is_some_and(|parent| self.rules.targets.ignore(parent, true)) => Ok(table),
            _ => self.on(subject),
        }
    }

    /// Returns the text of the rule that decides access to `attribute` of entry `id`, or to the
    /// entry itself if `attribute` is `None`.
    pub(crate) fn deciding(
        &self,
        id: u64,
        attribute: Option<&AttributeDescription>,
    ) -> Result<Option<String>, DirectoryError> {
        let verdicts = self.client.with_stored(id, |subject| self.verdicts(subject))?;
        let (_, rule) = self.rules.decide(attribute.map_or(Item::Entry, Item::Described), &verdicts);
        Ok(rule.map(|rule| rule.text.clone()))
    }

    fn made(&self, verdicts: Vec<Verdict>) -> Rc<Table> {
        let mut tables = self.tables.borrow_mut();
        // Search backwards, since the newest table is the most likely to match.
        if let Some((_, table)) = tables.iter().rev().find(|(own, _)| *own == verdicts) {
            return Rc::clone(table);
        }
        if tables.len() == CACHED_TABLES_MAX {
            tables.clear();
        }
        let table = Rc::new(self.rules.table(&verdicts, || self.client.name().map(|name| name.norm.clone())));
        tables.push((verdicts, Rc::clone(&table)));
        table
    }

    /// Evaluates the rules that match an entry.
    fn verdicts(&self, subject: &Subject<'_>) -> Result<Vec<Verdict>, DirectoryError> {
        let schema = self.client.lookup.schema;
        // The DN is stored or about to be, so it is known to be valid.
        let name = if self.rules.by_name { self.tested(&(subject.dn)()?) } else { TestedName::default() };
        let numbers = self.rules.targets.matching(&name).into_iter();
        let numbers = numbers.filter(|number| self.rules.by_name || self.rules.rules[*number].name.is_none());
        self.client.with_groups(subject, |values| {
            let mut verdicts = Vec::new();
            for number in numbers {
                let rule = &self.rules.rules[number];
                if rule.filter.as_ref().is_some_and(|filter| filter.evaluate(schema, values) != Tri::True) {
                    continue;
                }
                let entry = Matched { subject, name: &name, pattern: rule.name.as_ref() };
                let verdict = rule.verdict(number, |test| self.holds(test, Some(entry)))?;
                verdicts.push(verdict);
                if rule.ends_with(&verdict) {
                    break;
                }
            }
            Ok(verdicts)
        })?
    }

    fn tested(&self, name: &str) -> TestedName {
        TestedName::new(name, self.rules.by_text, self.client.lookup.schema)
    }

    /// Evaluates the condition with this number. See [`Client::meets`].
    fn holds(&self, number: usize, entry: Option<Matched<'_>>) -> Result<Option<bool>, DirectoryError> {
        let test = &self.rules.who[number];
        if test.is_of_entry() || matches!(test, WhoTest::Anonymous | WhoTest::Users) {
            return self.client.meets(test, entry);
        }
        if let Some(known) = self.known.borrow().get(&number) {
            return Ok(*known);
        }
        let holds = self.client.meets(test, None)?;
        self.known.borrow_mut().insert(number, holds);
        Ok(holds)
    }

    /// Returns the index of the first rule that matches the DN `name`, and has a clause whose
    /// conditions hold.
    pub(super) fn first_match(&self, name: &str) -> Result<Option<usize>, DirectoryError> {
        for number in self.rules.targets.matching(&self.tested(name)) {
            for step in &self.rules.rules[number].by {
                let mut failures =
                    step.who.iter().map(|test| self.holds(*test, None)).filter(|own| !matches!(own, Ok(Some(true))));
                if failures.next().transpose()?.is_none() {
                    return Ok(Some(number));
                }
            }
        }
        Ok(None)
    }

    /// Returns whether the rules could grant the client any of `wanted` on some entry. Reads no
    /// entries.
    pub(crate) fn may_anywhere(&self, wanted: Rights) -> bool {
        *self.identity() == Identity::Admin
            || self.rules.grantable[usize::from(*self.identity() != Identity::Anonymous)].has_any(wanted)
    }

    /// Returns whether the client may filter on `attribute` in every entry. A false negative only
    /// costs time.
    pub(crate) fn may_search_everywhere(&self, attribute: AttrId) -> bool {
        let search = |table: &Table| !table.is_detailed(attribute) && table.rights(attribute).has(Rights::SEARCH);
        match (self.identity(), self.rules.plain()) {
            (Identity::Admin, _) => true,
            (Identity::Anonymous, Some(plain)) => search(&plain.anonymous),
            (Identity::User { .. }, Some(plain)) => search(&plain.other) && search(&plain.own),
            (identity, _) => self.rules.may_search_everywhere(attribute, |number| match &self.rules.who[number] {
                test if !test.is_possible(*identity != Identity::Anonymous) => Some(false),
                test if test.is_of_entry() => None,
                _ => self.holds(number, None).ok().flatten(),
            }),
        }
    }

    /// Returns the client's rights on the root DSE (the empty DN) or the subschema subentry.
    /// Everyone may read them unless a rule targets them by DN.
    pub(crate) fn on_server(&self, name: &str) -> Result<Rights, DirectoryError> {
        if *self.identity() == Identity::Admin {
            return Ok(Rights::ALL);
        }
        let rules = self
            .rules
            .targets
            .matching(&self.tested(name))
            .into_iter()
            .map(|number| (number, &self.rules.rules[number]));
        let verdicts = rules
            .filter(|(_, rule)| rule.name.is_some())
            .map(|(number, rule)| rule.verdict(number, |test| self.holds(test, None)));
        let (rights, rule) = self.rules.decide(Item::Entry, &verdicts.collect::<Result<Vec<_>, _>>()?);
        Ok(if rule.is_some() { rights } else { Rights::READ_LEVEL })
    }
}

/// Returns whether `identity` meets a condition that is not part of a rule.
pub(crate) fn meets<R: Records>(identity: &Identity, who: &Who, lookup: Lookup<'_, R>) -> Result<bool, DirectoryError> {
    let Ok(test) = WhoTest::new(who, false, lookup.schema) else { return Ok(false) };
    Ok(Client::new(identity, lookup, true).meets(&test, None)? == Some(true))
}

impl<R: Records> Visibility for Asker<'_, R> {
    fn may_search(&self, id: u64, attributes: &[AttrId]) -> Result<bool, DirectoryError> {
        let rights = self.on_id(id)?;
        Ok(rights.entry.has(Rights::READ)
            && attributes.iter().all(|attribute| rights.variants(*attribute).all(|own| own.has(Rights::SEARCH))))
    }
}

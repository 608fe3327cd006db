//! Evaluates the access rules for one request.
//!
//! Only the rules that match an entry are looked at, and only the conditions that they reach.

use super::client::{Client, Lookup, Matched, Subject};
use super::compiled::{AccessRules, Verdict};
use super::condition::WhoTest;
use super::covered::Item;
use super::dependence::Dependence;
use super::identity::Identity;
use super::learned::{Key, Learned, Part};
use super::name::{TestedName, write_matched_text};
use super::rights::Rights;
use super::rule::Who;
use super::table::{EVERYTHING, Plain, Table};
use super::targets::Zone;
use crate::error::DirectoryError;
use crate::groups::{GroupCache, Visibility};
use crate::tree::records::Records;
use bindery_model::dn::{NormDn, NormRdn};
use bindery_model::entry::AttributeDescription;
use bindery_model::filter::{ResolvedFilter, Tri};
use bindery_model::schema::AttrId;
use std::cell::{Cell, OnceCell};
use std::ops::Deref;
use std::rc::Rc;

/// A thread keeps no larger buffer for the text of a DN.
const KEPT_TEXT_BYTES: usize = 1024;

thread_local! {
    static TEXT: Cell<String> = const { Cell::new(String::new()) };
}

/// What is known about the rules whose DN patterns match an entry.
enum Place {
    Unknown,
    /// They are those of this zone.
    In(Zone),
    /// They have these numbers, and include regular expressions that match this text.
    Matched(Vec<usize>, String),
}

/// Computes one client's rights on entries.
pub(crate) struct Asker<'a, R> {
    pub(super) rules: &'a AccessRules,
    pub(super) client: Client<'a, R>,
    /// Simple rules never need it.
    learned: OnceCell<Rc<Learned>>,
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
        Asker { rules, client, learned: OnceCell::new() }
    }

    /// Shares the results with the client's other requests. All askers that get the same `version`
    /// must read the same published records, and their rules must live as long as that version.
    pub(crate) fn remembering(mut self, version: u64) -> Asker<'a, R> {
        self.client.version = Some(version);
        self
    }

    /// Uses the groups that other requests have found in the same records.
    pub(crate) fn sharing(mut self, groups: &'a GroupCache) -> Asker<'a, R> {
        self.client.shared_groups = Some(groups);
        self
    }

    fn learned(&self) -> &Learned {
        let (rules, identity, peer) = (std::ptr::from_ref(self.rules).addr(), self.identity(), self.client.lookup.peer);
        let recall = |version| Learned::recall(Key { version, rules, identity, peer });
        self.learned.get_or_init(|| self.client.version.map_or_else(Rc::default, recall))
    }

    pub(crate) fn identity(&self) -> &'a Identity {
        self.client.identity
    }

    /// Returns the client's DN.
    pub(crate) fn name(&self) -> Option<&NormDn> {
        self.client.name().map(|name| &name.norm)
    }

    pub(crate) fn dependence(&self) -> Result<Dependence<'a>, DirectoryError> {
        if self.fixed(None, self.rules.plain()).is_some() {
            return Ok(Dependence::default());
        }
        Dependence::of(self.rules, self.identity(), |test| Ok(self.holds(test, None)? == Some(true)))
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
        self.on_subject_in(subject, self.only_place())
    }

    /// Returns the client's rights on entry `id`, which must exist.
    pub(crate) fn on_id(&self, id: u64) -> Result<Granted<'a>, DirectoryError> {
        self.on_id_in(id, self.only_place())
    }

    /// Works like [`Self::on_id`], but reads the entry only if the rules for `name` may need it.
    pub(crate) fn on_named(&self, id: u64, name: &NormDn) -> Result<Granted<'a>, DirectoryError> {
        self.on_id_in(id, self.place_of(name))
    }

    /// Works like [`Self::on`], for an entry whose DN is already normalised.
    pub(crate) fn on_with_name(&self, subject: &Subject<'_>, name: &NormDn) -> Result<Granted<'a>, DirectoryError> {
        self.on_subject_in(subject, self.place_of(name))
    }

    #[inline]
    fn place_of(&self, name: &NormDn) -> Place {
        if self.has_zones() { self.place(self.rules.targets.zone(name), name.rdns()) } else { self.only_place() }
    }

    /// Works like [`Self::on`], but rarely parses the entry's DN, unless `parent` or `rdn` returns
    /// `None`.
    pub(crate) fn on_child<'n>(
        &self,
        subject: &Subject<'_>,
        parent: impl FnOnce() -> Result<Option<&'n NormDn>, DirectoryError>,
        rdn: impl FnOnce() -> Option<&'n NormRdn>,
    ) -> Result<Granted<'a>, DirectoryError> {
        if !self.has_zones() {
            return self.on(subject);
        }
        let targets = &self.rules.targets;
        let place = parent()?.and_then(|parent| {
            if targets.patterns.is_none() {
                return targets.zone_below(parent, rdn).map(Place::In);
            }
            let rdn = rdn()?;
            Some(self.place(targets.zone_below(parent, || Some(rdn))?, [rdn].into_iter().chain(parent.rdns())))
        });
        self.on_subject_in(subject, place.unwrap_or(Place::Unknown))
    }

    /// Returns the place of the entry of `zone` whose DN has these `rdns`.
    fn place<'n>(&self, zone: Zone, rdns: impl IntoIterator<Item = &'n NormRdn>) -> Place {
        let Some(patterns) = &self.rules.targets.patterns else { return Place::In(zone) };
        let mut text = TEXT.take();
        let place =
            match write_matched_text(rdns, self.client.lookup.schema, &mut text).then(|| patterns.matching(&text)) {
                None => Place::Unknown,
                Some(matched) if matched.is_empty() => Place::In(zone),
                Some(matched) => Place::Matched(self.rules.targets.rules_with(zone, &matched), text.clone()),
            };
        if text.capacity() <= KEPT_TEXT_BYTES {
            TEXT.set(text);
        }
        place
    }

    /// Returns whether the client's rights on an entry depend on its zone.
    fn has_zones(&self) -> bool {
        self.rules.by_name && *self.identity() != Identity::Admin
    }

    /// Returns the place of all entries, which is known if no rule selects any by DN.
    fn only_place(&self) -> Place {
        if self.rules.by_name { Place::Unknown } else { Place::In(Zone::ELSEWHERE) }
    }

    fn part(&self, id: Option<u64>, zone: Zone) -> Part {
        (zone, matches!(self.identity(), Identity::User { id: own, .. } if id == Some(*own)))
    }

    /// Returns the rights on entry `id`, if they are known without a look at the entry.
    #[inline]
    fn known(&self, id: Option<u64>, place: &Place) -> Option<Granted<'a>> {
        self.fixed(id, self.rules.plain())
            .or_else(|| if let Place::In(zone) = place { self.known_in(id, *zone) } else { None })
    }

    fn known_in(&self, id: Option<u64>, zone: Zone) -> Option<Granted<'a>> {
        let learned = || self.learned().table_of(self.part(id, zone)).map(Granted::Made);
        self.fixed(id, self.rules.plain_in(zone)).or_else(learned)
    }

    #[inline]
    fn on_id_in(&self, id: u64, place: Place) -> Result<Granted<'a>, DirectoryError> {
        match self.known(Some(id), &place) {
            Some(table) => Ok(table),
            None => self.client.with_stored(id, |subject| self.evaluate(subject, place)),
        }
    }

    #[inline]
    fn on_subject_in(&self, subject: &Subject<'_>, place: Place) -> Result<Granted<'a>, DirectoryError> {
        self.known(subject.id, &place).map_or_else(|| self.evaluate(subject, place), Ok)
    }

    /// Computes the rights on an entry. Keeps them for its zone, if that is its `place` and no
    /// rule has looked at the entry.
    fn evaluate(&self, subject: &Subject<'_>, place: Place) -> Result<Granted<'a>, DirectoryError> {
        let zone = match place {
            Place::In(zone) => zone,
            Place::Unknown => return Ok(Granted::Made(self.made(self.verdicts(subject)?))),
            Place::Matched(numbers, text) => {
                return Ok(Granted::Made(self.made(self.verdicts_of(numbers.into_iter(), subject, &text)?.0)));
            }
        };
        let numbers = self.rules.targets.rules_in(zone).into_iter();
        let (verdicts, has_looked) = self.verdicts_of(numbers, subject, "")?;
        let table = self.made(verdicts);
        if !has_looked {
            self.learned().set_table_of(self.part(subject.id, zone), &table);
        }
        Ok(Granted::Made(table))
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

    pub(super) fn made(&self, verdicts: Vec<Verdict>) -> Rc<Table> {
        let own_name = || self.name().cloned();
        self.learned().table(verdicts, |verdicts| self.rules.table(verdicts, own_name))
    }

    /// Evaluates the rules that match an entry.
    fn verdicts(&self, subject: &Subject<'_>) -> Result<Vec<Verdict>, DirectoryError> {
        let (numbers, name) = self.matching(subject)?;
        Ok(self.verdicts_of(numbers.into_iter(), subject, &name.text)?.0)
    }

    /// Returns the numbers of the rules whose DN patterns match an entry, and the tested name.
    pub(super) fn matching(&self, subject: &Subject<'_>) -> Result<(Vec<usize>, TestedName), DirectoryError> {
        // The DN is stored or about to be, so it is known to be valid.
        let name = if self.rules.by_name { self.tested(&(subject.dn)()?) } else { TestedName::default() };
        let mut numbers = self.rules.targets.matching(&name);
        numbers.retain(|number| self.rules.by_name || self.rules.rules[*number].name.is_none());
        Ok((numbers, name))
    }

    /// Evaluates the rules with these `numbers`, whose DN patterns match the entry. Also returns
    /// whether any has used more of the entry than its [`Part`].
    fn verdicts_of(
        &self,
        numbers: impl Iterator<Item = usize>,
        subject: &Subject<'_>,
        text: &str,
    ) -> Result<(Vec<Verdict>, bool), DirectoryError> {
        let (schema, has_looked) = (self.client.lookup.schema, Cell::new(false));
        let looks = |test: &WhoTest| match test {
            // Without an id, the client's own entry is found by its DN.
            WhoTest::Own => matches!(self.identity(), Identity::External { .. }),
            other => other.is_of_entry(),
        };
        let verdicts = self.client.with_groups(subject, |values| {
            let selects = |_, filter: &ResolvedFilter| {
                has_looked.set(true);
                filter.evaluate(schema, values) == Tri::True
            };
            self.judge(numbers, subject, text, selects, |_, test, entry| {
                has_looked.set(has_looked.get() || looks(&self.rules.who[test]));
                self.holds(test, Some(entry))
            })
        })??;
        Ok((verdicts, has_looked.get()))
    }

    /// Goes through the rules with these `numbers` until one is final. `selects` evaluates a
    /// rule's filter, and `holds` one of its conditions. Both get the rule's number first.
    pub(super) fn judge(
        &self,
        numbers: impl Iterator<Item = usize>,
        subject: &Subject<'_>,
        text: &str,
        selects: impl Fn(usize, &ResolvedFilter) -> bool,
        holds: impl Fn(usize, usize, &Matched<'_>) -> Result<Option<bool>, DirectoryError>,
    ) -> Result<Vec<Verdict>, DirectoryError> {
        let mut verdicts = Vec::new();
        for number in numbers {
            let rule = &self.rules.rules[number];
            if rule.filter.as_ref().is_some_and(|filter| !selects(number, filter)) {
                continue;
            }
            let entry = Matched::new(subject, text, rule.name.as_ref());
            let verdict = rule.verdict(number, |test| holds(number, test, &entry))?;
            verdicts.push(verdict);
            if rule.ends_with(&verdict) {
                break;
            }
        }
        Ok(verdicts)
    }

    fn tested(&self, name: &str) -> TestedName {
        TestedName::new(name, self.rules.by_text, self.client.lookup.schema)
    }

    /// Evaluates the condition with this number. See [`Client::meets`].
    pub(super) fn holds(&self, number: usize, entry: Option<&Matched<'_>>) -> Result<Option<bool>, DirectoryError> {
        let test = &self.rules.who[number];
        if test.is_of_entry() || matches!(test, WhoTest::Anonymous | WhoTest::Users) {
            return self.client.meets(test, entry);
        }
        self.learned().condition(number, || self.client.meets(test, None))
    }

    /// Returns the index of the first rule that matches the DN `name`, and has a clause whose
    /// conditions hold.
    pub(super) fn first_match(&self, name: &str) -> Result<Option<usize>, DirectoryError> {
        let is_named = self.rules.rules.iter().any(|rule| rule.name.is_some());
        for number in self.rules.targets.matching(&if is_named { self.tested(name) } else { TestedName::default() }) {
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
            (identity, _) => {
                self.rules.may_search_everywhere(identity, attribute, |number| match &self.rules.who[number] {
                    test if !test.is_possible(*identity != Identity::Anonymous) => Some(false),
                    test if test.is_of_entry() => None,
                    _ => self.holds(number, None).ok().flatten(),
                })
            }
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
        Ok(self.on_id(id)?.may_search_all(attributes))
    }
}

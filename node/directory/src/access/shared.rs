//! Results of the access rules that hold for many clients and entries, and so outlast a request.

use super::compiled::{AccessRules, Compiled};
use super::condition::WhoTest;
use super::covered::Item;
use super::identity::Identity;
use super::rights::{Grant, Rights};
use super::rule::Then;
use super::table::Plain;
use super::targets::Zone;
use bindery_model::schema::AttrId;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// With more rules, proving for one client that a filter needs no test costs more than the test.
const PROVEN_RULES_MAX: usize = 16;
/// The zones that may have tables of their own, typically 1 KiB each. In further zones, the
/// tables are kept per client and version instead.
const TABLED_ZONES_MAX: usize = 256;

impl AccessRules {
    /// Returns the tables for all entries, if the rules are that simple.
    pub(crate) fn plain(&self) -> Option<&Plain> {
        self.general.as_deref().filter(|_| !self.by_name)
    }

    /// Returns the tables for the entries of `zone`, if its rules are that simple.
    pub(super) fn plain_in(&self, zone: Zone) -> Option<&Plain> {
        let compute = || {
            let numbers = self.targets.rules_in(zone);
            if numbers.iter().all(|number| self.rules[*number].name.is_none()) {
                return self.general.clone();
            }
            let tables = self.plain_tables(&numbers)?;
            (self.zones_asked.fetch_add(1, Ordering::Relaxed) < TABLED_ZONES_MAX).then(|| Arc::new(tables))
        };
        self.zoned.get(zone.number())?.get_or_init(compute).as_deref()
    }

    /// Computes the tables for entries that match the rules with these `numbers`, if those are
    /// simple enough.
    pub(super) fn plain_tables(&self, numbers: &[usize]) -> Option<Plain> {
        let rules = || numbers.iter().map(|number| (*number, &self.rules[*number]));
        let simple = |test: &usize| matches!(self.who[*test], WhoTest::Anonymous | WhoTest::Users | WhoTest::Own);
        let is_simple = |rule: &Compiled| {
            rule.filter.is_none() && rule.own_valued.is_empty() && rule.by.iter().flat_map(|step| &step.who).all(simple)
        };
        let table = |bound: bool, own: bool| {
            let holds = |test: usize| {
                Ok::<_, !>(Some(match self.who[test] {
                    WhoTest::Anonymous => !bound,
                    WhoTest::Users => bound,
                    _ => own,
                }))
            };
            let verdicts: Vec<_> = rules().flat_map(|(number, rule)| rule.verdict(number, holds)).collect();
            self.table(&verdicts, || None)
        };
        rules().all(|(_, rule)| is_simple(rule)).then(|| Plain {
            anonymous: table(false, false),
            other: table(true, false),
            own: table(true, true),
        })
    }

    /// Returns whether the rules certainly grant `identity` search access to `attribute` in every
    /// entry. `holds` evaluates a condition, or returns `None` if it depends on the entry.
    pub(super) fn may_search_everywhere(
        &self,
        identity: &Identity,
        attribute: AttrId,
        holds: impl Fn(usize) -> Option<bool>,
    ) -> bool {
        let for_all = |is_user: bool| {
            self.proves_searchable(attribute, |test| match &self.who[test] {
                test if !test.is_possible(is_user) => Some(false),
                WhoTest::Anonymous | WhoTest::Users => Some(true),
                _ => None,
            })
        };
        let known = self.searchable.get(attribute.0 as usize);
        let [anonymous, users] = known.map_or([false; 2], |known| *known.get_or_init(|| [false, true].map(for_all)));
        (anonymous && *identity == Identity::Anonymous)
            || (users && identity.is_user())
            || (self.rules.len() <= PROVEN_RULES_MAX && self.proves_searchable(attribute, holds))
    }

    /// Returns whether every entry has a rule that grants search access to `attribute`, before any
    /// that could deny it. `holds` returns `None` for a condition that may or may not hold.
    fn proves_searchable(&self, attribute: AttrId, holds: impl Fn(usize) -> Option<bool>) -> bool {
        // A set that is too costly denies, even in a clause that grants.
        if self.rules.iter().flat_map(Compiled::detailed).any(|id| id == attribute)
            || self.who.iter().any(|test| matches!(test, WhoTest::Set { .. }))
        {
            return false;
        }
        for rule in self.rules.iter().filter(|rule| !rule.of_server && rule.covered.has(Item::Attribute(attribute))) {
            let mut sure = false;
            for step in &rule.by {
                // Every clause that could match the client must grant search access and stop.
                if step.then != Then::Stop || !matches!(step.grant, Grant::Set(rights) if rights.has(Rights::SEARCH)) {
                    if step.who.iter().any(|test| holds(*test) == Some(false)) {
                        continue;
                    }
                    return false;
                }
                if !step.own_value && step.who.iter().all(|test| holds(*test) == Some(true)) {
                    sure = true;
                    break;
                }
            }
            match (sure, rule.name.is_none() && rule.filter.is_none()) {
                (true, true) => return true,
                (true, false) => {}
                (false, _) => return false,
            }
        }
        false
    }
}

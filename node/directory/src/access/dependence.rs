//! Says which changes of an entry can change one client's rights on it.

use super::compiled::AccessRules;
use super::condition::WhoTest;
use super::name::NameTest;
use super::rule::Then;
use bindery_model::dn::NormDn;

/// The default describes a client whose rights are the same everywhere.
#[derive(Default)]
pub(crate) struct Dependence<'a> {
    /// A rule has a filter, `dnattr` or a set about the entry.
    pub(crate) on_values: bool,
    /// A condition compares the entry's DN with the client's.
    on_position: bool,
    names: Vec<&'a NameTest>,
}

impl<'a> Dependence<'a> {
    /// `holds` marks the conditions that the client meets on every entry.
    pub(super) fn of(rules: &'a AccessRules, holds: &[bool]) -> Dependence<'a> {
        let mut found = Dependence::default();
        for rule in &rules.rules {
            let may_hold = |test: &usize| holds[*test] || rules.who[*test].is_of_entry();
            let mut steps = rule.by.iter().filter(|step| step.who.iter().all(may_hold));
            let tests = steps.clone().flat_map(|step| &step.who).map(|test| &rules.who[*test]);
            found.on_values |= rule.filter.is_some();
            for test in tests.filter(|test| test.is_of_entry()).map(WhoTest::bare) {
                found.on_values |= matches!(test, WhoTest::Attribute(_) | WhoTest::Set { .. });
                found.on_position |= matches!(test, WhoTest::OwnLevel(_));
            }
            found.names.extend(&rule.name);
            // A replica's account usually has such a rule at the top, and never gets further.
            if rule.covers_everything()
                && steps.next().is_some_and(|step| step.then == Then::Stop && step.who.iter().all(|test| holds[*test]))
            {
                break;
            }
        }
        found
    }

    /// Returns whether other rules may apply to a subtree once it has moved from `old` to `new`.
    pub(crate) fn on_move(&self, old: &NormDn, new: &NormDn) -> bool {
        let is_inside = |name: &NormDn| name.is_under(old) || name.is_under(new);
        self.on_position
            || self.names.iter().any(|test| match test {
                NameTest::Base(name) | NameTest::OneLevel(name) => is_inside(name),
                NameTest::Subtree(top) | NameTest::Children(top) => {
                    is_inside(top) || old.is_under(top) != new.is_under(top)
                }
                NameTest::Regex(_) | NameTest::Level(..) => true,
                NameTest::Nothing => false,
            })
    }
}

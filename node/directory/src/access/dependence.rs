//! Says which changes of an entry can change one client's rights on it.

use super::compiled::{AccessRules, Compiled, Step};
use super::condition::WhoTest;
use super::name::NameTest;
use super::rule::Then;
use bindery_model::dn::NormDn;

/// The default describes a client whose rights are the same everywhere.
#[derive(Default)]
pub(crate) struct Dependence<'a> {
    /// A rule has a filter, `dnattr` or a set about the entry.
    pub(crate) on_values: bool,
    /// A rule that the client can reach has a filter, a group or a set, so it may test membership.
    pub(crate) on_groups: bool,
    /// A condition compares the entry's DN with the client's.
    on_position: bool,
    names: Vec<&'a NameTest>,
}

impl<'a> Dependence<'a> {
    /// `holds` tells whether the client meets a condition on every entry. That can mean reading a
    /// group, so it is called only where the answer matters.
    pub(super) fn of<E>(rules: &'a AccessRules, holds: impl Fn(usize) -> Result<bool, E>) -> Result<Dependence<'a>, E> {
        let is_of_entry = |test: &&usize| rules.who[**test].is_of_entry();
        let may_apply =
            |step: &Step| step.who.iter().try_fold(true, |all, test| Ok(all && (is_of_entry(&test) || holds(*test)?)));
        let applies_everywhere = |rule: &Compiled| {
            for step in &rule.by {
                if may_apply(step)? {
                    return Ok(step.then == Then::Stop && !step.who.iter().any(|test| is_of_entry(&test)));
                }
            }
            Ok(false)
        };
        let mut found = Dependence::default();
        for (at, rule) in rules.rules.iter().enumerate() {
            found.on_values |= rule.filter.is_some();
            found.on_groups |= rule.filter.is_some();
            for step in &rule.by {
                found.on_groups |= step.who.iter().any(|test| {
                    matches!(
                        rules.who[*test].bare(),
                        WhoTest::Group { .. } | WhoTest::MadeGroup { .. } | WhoTest::Set { .. }
                    )
                });
                for test in step.who.iter().filter(is_of_entry) {
                    match rules.who[*test].bare() {
                        WhoTest::Attribute(_) | WhoTest::Set { .. } => found.on_values |= may_apply(step)?,
                        WhoTest::OwnLevel(_) => found.on_position |= may_apply(step)?,
                        _ => {}
                    }
                }
            }
            found.names.extend(&rule.name);
            // A replica's account usually has such a rule at the top, and never gets further.
            if at + 1 < rules.rules.len() && rule.covers_everything() && applies_everywhere(rule)? {
                break;
            }
        }
        Ok(found)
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

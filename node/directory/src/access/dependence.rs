//! Says which changes can change one client's rights.

use super::compiled::{AccessRules, Compiled, Step};
use super::condition::{WhoTest, lists_urls};
use super::identity::Identity;
use super::name::NameTest;
use super::rights::Rights;
use super::rule::Then;
use super::set::Holder;
use bindery_model::dn::NormDn;
use bindery_model::schema::{AttrId, Schema};

/// What one change has done to an entry.
pub(crate) trait Touched {
    /// Returns whether it is about the entry `name`, or has moved that entry.
    fn concerns(&self, name: &NormDn) -> bool;
    /// Returns whether it is about the client's own entry. What logins record does not count.
    fn concerns_client(&self) -> bool;
    /// Returns whether some DN has gained or lost values of `attribute`.
    fn changes(&self, attribute: AttrId) -> bool;
    /// Returns whether a changed value of `attribute` may name the client, or an entry that has
    /// this attribute too.
    fn changes_chain(&self, attribute: AttrId) -> bool;
    /// Returns whether the client may have joined or left a group of this kind.
    fn changes_membership(&self, class: &str, attribute: &str) -> bool;
}

/// The default describes a client whose rights are the same everywhere.
#[derive(Default)]
pub(crate) struct Dependence<'a> {
    /// A rule has a filter, `dnattr` or a set about the entry.
    pub(crate) on_values: bool,
    /// A rule that the client can reach has a filter, a group or a set, so it may test membership.
    pub(crate) on_groups: bool,
    /// The rules may treat the client differently under another DN.
    pub(crate) on_client_name: bool,
    /// The groups and sets that decide what the client may read.
    lookups: Vec<&'a WhoTest>,
    /// A condition compares the entry's DN with the client's.
    on_position: bool,
    names: Vec<&'a NameTest>,
}

impl<'a> Dependence<'a> {
    /// `holds` tells whether the client meets a condition on every entry. That can mean reading a
    /// group, so it is called only where the answer matters.
    pub(super) fn of<E>(
        rules: &'a AccessRules,
        client: &Identity,
        holds: impl Fn(usize) -> Result<bool, E>,
    ) -> Result<Dependence<'a>, E> {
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
        let mut found = Dependence { on_client_name: true, ..Dependence::default() };
        for (at, rule) in rules.rules.iter().enumerate() {
            found.on_values |= rule.filter.is_some();
            found.on_groups |= rule.filter.is_some();
            for (number, step) in rule.by.iter().enumerate() {
                let lookups = step.who.iter().map(|test| rules.who[*test].bare()).filter(|test| {
                    matches!(test, WhoTest::Group { .. } | WhoTest::MadeGroup { .. } | WhoTest::Set { .. })
                });
                if lookups.clone().next().is_some() {
                    found.on_groups = true;
                    if decides_reading(rules, &rule.by[number..], client) {
                        found.lookups.extend(lookups);
                    }
                }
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

    /// Returns whether the rights on an entry depend on which other entries exist or name it.
    pub(crate) fn on_neighbours(&self) -> bool {
        self.lookups.iter().any(|test| match test {
            WhoTest::Set { set, .. } => test.is_of_entry() && set.reads_from(&|holder, _| holder != Holder::This),
            _ => test.is_of_entry(),
        })
    }

    /// Returns whether `change` may alter what the client can read of other entries.
    pub(crate) fn on_change(&self, change: &impl Touched, schema: &Schema) -> bool {
        let is_member_changed = |class: &str, attribute: &str| match lists_urls(attribute, schema) {
            // Any value of the client's can decide whether a URL selects it.
            true if change.concerns_client() => true,
            true if schema.attribute_id(attribute.as_bytes()).is_some_and(|id| change.changes(id)) => true,
            _ => change.changes_membership(class, attribute),
        };
        self.lookups.iter().any(|test| match test {
            WhoTest::Group { dn, class, attribute } => {
                (change.concerns(dn) || change.concerns_client()) && is_member_changed(class, attribute)
            }
            WhoTest::MadeGroup { class, attribute, .. } => is_member_changed(class, attribute),
            WhoTest::Set { set, expand } => set.reads_from(&|holder, id| {
                let is_holder = match holder {
                    Holder::This => false,
                    Holder::User => change.concerns_client(),
                    Holder::Named(dn) if !expand => NormDn::parse(dn, schema).is_some_and(|dn| change.concerns(&dn)),
                    Holder::Named(_) | Holder::Any => true,
                };
                is_holder && if set.chain_to_user().is_some() { change.changes_chain(id) } else { change.changes(id) }
            }),
            _ => false,
        })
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

/// Returns whether it matters for reading if the first of a rule's remaining `steps` applies. It
/// does not in `by group=... write by users read`.
fn decides_reading(rules: &AccessRules, steps: &[Step], client: &Identity) -> bool {
    let reading = Rights::READ.with(Rights::SEARCH);
    let effect = |step: &Step| (step.then, [Rights::NONE, reading].map(|own| step.grant.apply(own).within(reading)));
    let is_anonymous = *client == Identity::Anonymous;
    let is_possible = |step: &&Step| step.who.iter().all(|test| rules.who[*test].is_possible(!is_anonymous));
    let is_certain = |test: &usize| match rules.who[*test] {
        WhoTest::Users => client.is_user(),
        WhoTest::Anonymous => is_anonymous,
        _ => false,
    };
    let Some(first) = steps.first().filter(is_possible).map(effect) else { return false };
    for step in steps[1..].iter().filter(is_possible) {
        if step.then == Then::Continue || effect(step) != first {
            return true;
        }
        if !step.own_value && step.who.iter().all(is_certain) {
            return false;
        }
    }
    // Every rule ends with an implicit "by * none stop".
    first != (Then::Stop, [Rights::NONE; 2])
}

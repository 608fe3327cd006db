//! A client's rights on one entry.
//!
//! Most attributes have one set of rights. If a rule names options or values of an attribute, the
//! table cannot list every case. It keeps the effect of each rule instead, and applies those that
//! cover the case at hand.

use super::rights::Rights;
use super::value::{self, ValueTest};
use bindery_model::dn::NormDn;
use bindery_model::entry::{Attribute, AttributeDescription, Entry, covers_options};
use bindery_model::schema::{AttrId, Schema};
use std::sync::Arc;

/// What the clauses of one rule do to the rights of one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Outcome {
    /// The result for no earlier rights, and for all of them.
    pub(super) least: Rights,
    pub(super) most: Rights,
    /// False if the rule ends with `break`.
    pub(super) is_final: bool,
}

impl Outcome {
    pub(super) const DENIED: Outcome = Outcome { least: Rights::NONE, most: Rights::NONE, is_final: true };

    pub(super) fn apply(self, before: Rights) -> Rights {
        before.within(self.most).with(self.least)
    }
}

/// The part that one rule plays for one attribute type.
#[derive(Debug, Clone)]
pub(super) struct Effect {
    /// The rule covers attributes that have all options of one of these lists.
    pub(super) options: Vec<Vec<String>>,
    /// Set if it covers only some values.
    pub(super) value: Option<Arc<ValueTest>>,
    pub(super) outcome: Outcome,
    /// Replaces `outcome` for a value that is the client's DN.
    pub(super) own_outcome: Outcome,
}

/// The effects of the rules on one attribute type, in the order of the rules.
#[derive(Debug, Clone)]
pub(super) struct Detail {
    pub(super) id: AttrId,
    pub(super) effects: Vec<Effect>,
}

/// The rights that hold for every value of an attribute, and those that can hold for some.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    pub(crate) always: Rights,
    pub(crate) ever: Rights,
}

impl Detail {
    fn covering<'a>(&'a self, options: &'a [String]) -> impl Iterator<Item = &'a Effect> {
        let covers = |wanted: &Vec<String>| covers_options(wanted, options.iter().map(String::as_str));
        self.effects.iter().filter(move |effect| effect.options.iter().any(covers))
    }

    fn rights(&self, options: &[String], is_own: bool, matches: impl Fn(&ValueTest) -> bool) -> Rights {
        let mut rights = Rights::NONE;
        for effect in self.covering(options).filter(|effect| effect.value.as_deref().is_none_or(&matches)) {
            let outcome = if is_own { effect.own_outcome } else { effect.outcome };
            rights = outcome.apply(rights);
            if outcome.is_final {
                return rights;
            }
        }
        Rights::NONE
    }

    /// Follows both branches at each rule about values. This is exact for each single right.
    fn bounds(&self, options: &[String]) -> Bounds {
        let (mut always, mut ever) = (Rights::ALL, Rights::NONE);
        for is_own in [false, true] {
            let mut open = Some((Rights::NONE, Rights::NONE));
            for effect in self.covering(options) {
                let Some((least, most)) = open else { break };
                let outcome = if is_own { effect.own_outcome } else { effect.outcome };
                let next = (outcome.apply(least), outcome.apply(most));
                if outcome.is_final {
                    (always, ever) = (always.within(next.0), ever.with(next.1));
                }
                open = match (effect.value.is_some(), outcome.is_final) {
                    (true, true) => open,
                    (true, false) => Some((least.within(next.0), most.with(next.1))),
                    (false, is_final) => (!is_final).then_some(next),
                };
            }
            if open.is_some() {
                always = Rights::NONE;
            }
        }
        Bounds { always, ever }
    }

    /// Returns the lists of options that the rules tell apart.
    fn variants(&self) -> impl Iterator<Item = &[String]> {
        self.effects.iter().flat_map(|effect| &effect.options).map(Vec::as_slice).chain([&[][..]])
    }
}

/// A client's rights on an entry. Entries that match the same rules and conditions share a table.
#[derive(Debug, Clone)]
pub struct Table {
    /// Rights on the entry itself.
    pub entry: Rights,
    /// Rights on the pseudo-attribute `children`, which are needed to add or delete a child.
    pub children: Rights,
    /// Rights on the attributes that no rule mentions.
    pub(super) rest: Rights,
    /// Rights on the attributes that some rule mentions, sorted by id.
    pub(super) special: Vec<(AttrId, Rights)>,
    /// The attributes whose rights can depend on options or values, sorted by id.
    pub(super) details: Vec<Detail>,
    /// The client's DN, if a clause like `selfwrite` applies.
    pub(super) own_name: Option<NormDn>,
}

/// The tables for rules that depend only on whether the client has bound, and on whether the entry
/// is the client's own.
#[derive(Debug)]
pub(crate) struct Plain {
    pub(crate) anonymous: Table,
    pub(crate) other: Table,
    pub(crate) own: Table,
}

/// The table of the administrator, who bypasses the rules.
pub(crate) static EVERYTHING: Table = Table {
    entry: Rights::ALL,
    children: Rights::ALL,
    rest: Rights::ALL,
    special: Vec::new(),
    details: Vec::new(),
    own_name: None,
};

impl Table {
    /// Returns the rights on the attribute with this type and these options, as a whole.
    pub fn on(&self, description: &AttributeDescription) -> Rights {
        let id = description.id;
        self.detail(id).map_or_else(|| self.rights(id), |own| own.rights(&description.options, false, |_| false))
    }

    /// Returns the rights on one value of an attribute.
    pub(crate) fn on_value(&self, id: AttrId, options: &[String], value: &[u8], schema: &Schema) -> Rights {
        let Some(detail) = self.detail(id) else { return self.rights(id) };
        let is_own = self.own_name.is_some() && value::named(value, schema) == self.own_name;
        detail.rights(options, is_own, |test| test.matches(value, schema))
    }

    /// Returns whether the client has `wanted` on each of `values`.
    pub(crate) fn allows(
        &self,
        wanted: Rights,
        of: &AttributeDescription,
        values: &[Vec<u8>],
        schema: &Schema,
    ) -> bool {
        self.bounds(of.id, &of.options).always.has(wanted)
            || values.iter().all(|value| self.on_value(of.id, &of.options, value, schema).has(wanted))
    }

    /// Removes the values from `entry` on which the client lacks `wanted`.
    pub(crate) fn restrict(&self, entry: &mut Entry, wanted: Rights, schema: &Schema) {
        entry.attributes.retain_mut(|Attribute { description: AttributeDescription { id, options }, values }| {
            if !self.bounds(*id, options).always.has(wanted) {
                values.retain(|value| self.on_value(*id, options, value, schema).has(wanted));
            }
            !values.is_empty()
        });
    }

    /// Returns whether the client may read the entry, and search every value of `attributes`.
    pub(crate) fn may_search_all(&self, attributes: &[AttrId]) -> bool {
        self.entry.has(Rights::READ) && self.may_search_values(attributes)
    }

    /// Returns whether the client may search every value of `attributes`.
    pub(crate) fn may_search_values(&self, attributes: &[AttrId]) -> bool {
        attributes.iter().all(|id| self.variants(*id).all(|own| own.has(Rights::SEARCH)))
    }

    /// Returns the range of the rights on the values of an attribute.
    pub(crate) fn bounds(&self, id: AttrId, options: &[String]) -> Bounds {
        match self.detail(id) {
            Some(detail) => detail.bounds(options),
            None => Bounds { always: self.rights(id), ever: self.rights(id) },
        }
    }

    /// Returns whether [`Self::is_detailed`] holds for any attribute.
    pub(crate) fn has_details(&self) -> bool {
        !self.details.is_empty()
    }

    /// Returns whether the rights on an attribute can depend on its options or values.
    #[inline]
    pub(crate) fn is_detailed(&self, attribute: AttrId) -> bool {
        self.has_details() && self.detail(attribute).is_some()
    }

    /// Returns both [`Bounds`] of an attribute without options, and with each list that a rule
    /// names.
    pub(crate) fn variants(&self, attribute: AttrId) -> impl Iterator<Item = Rights> {
        let bounds = self.detail(attribute).into_iter().flat_map(|own| own.variants().map(|list| own.bounds(list)));
        bounds.flat_map(|Bounds { always, ever }| [always, ever]).chain([self.rights(attribute)])
    }

    fn detail(&self, attribute: AttrId) -> Option<&Detail> {
        self.details.binary_search_by_key(&attribute, |own| own.id).ok().map(|at| &self.details[at])
    }

    /// Returns the rights on an attribute without options, as a whole.
    pub fn rights(&self, attribute: AttrId) -> Rights {
        let at = self.special.binary_search_by_key(&attribute.0, |(id, _)| id.0);
        at.map_or(self.rest, |at| self.special[at].1)
    }

    /// Returns whether the client may learn that the entry exists. Write access to one attribute,
    /// such as the client's own password, is enough.
    pub fn discloses_entry(&self) -> bool {
        self.entry != Rights::NONE || self.may_write_any()
    }

    /// Returns whether the client may add or delete a value of some attribute.
    pub(crate) fn may_write_any(&self) -> bool {
        let mut attributes = self.special.iter().flat_map(|(id, _)| self.variants(*id)).chain([self.rest]);
        attributes.any(|rights| rights.has_any(Rights::WRITE))
    }

    /// Returns whether this table grants read access to everything that `other` does.
    pub(crate) fn shows_all_of(&self, other: &Table) -> bool {
        self.grants_as_much(other, Rights::READ)
    }

    /// Returns whether this table grants `right` on everything that `other` does.
    pub(super) fn grants_as_much(&self, other: &Table, right: Rights) -> bool {
        let covers = |own: Rights, other: Rights| own.has(right) || !other.has(right);
        let mut special = self.special.iter().chain(&other.special);
        covers(self.entry, other.entry)
            && covers(self.rest, other.rest)
            && special.all(|(id, _)| covers(self.rights(*id), other.rights(*id)))
            && self.details.iter().chain(&other.details).all(|own| {
                own.variants()
                    .all(|options| covers(self.bounds(own.id, options).always, other.bounds(own.id, options).ever))
            })
    }

    /// Returns whether the attributes that no rule mentions are readable.
    pub fn sees_rest(&self) -> bool {
        self.rest.has(Rights::READ)
    }

    /// Returns the attributes whose readability is the opposite of [`Self::sees_rest`].
    pub fn exceptions(&self) -> impl Iterator<Item = AttrId> {
        let rest = self.sees_rest();
        self.special.iter().filter(move |(_, rights)| rights.has(Rights::READ) != rest).map(|(id, _)| *id)
    }
}

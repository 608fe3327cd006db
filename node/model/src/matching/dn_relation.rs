//! OpenLDAP's matching rules for the position of a DN relative to another.

use crate::dn::NormDn;
use crate::matching_rule::DN_RELATION_RULES;

/// Where a value must be, seen from the asserted DN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DnRelation {
    /// Directly below it.
    OneLevel,
    /// At or below it.
    Subtree,
    /// Anywhere below it.
    Subordinate,
    /// Anywhere above it.
    Superior,
}

/// In the order of [`DN_RELATION_RULES`].
const ALL: [DnRelation; 4] = [DnRelation::OneLevel, DnRelation::Subtree, DnRelation::Subordinate, DnRelation::Superior];

impl DnRelation {
    /// Looks up a rule by name or OID, ignoring case.
    pub(crate) fn of_rule(rule: &[u8]) -> Option<DnRelation> {
        let is_it = |text: &str| text.as_bytes().eq_ignore_ascii_case(rule);
        DN_RELATION_RULES.iter().position(|(name, oid)| is_it(name) || is_it(oid)).map(|at| ALL[at])
    }

    pub(crate) fn holds(self, value: &NormDn, asserted: &NormDn) -> bool {
        match self {
            DnRelation::OneLevel => value.is_under(asserted) && value.rdns().len() == asserted.rdns().len() + 1,
            DnRelation::Subtree => value.is_under(asserted),
            DnRelation::Subordinate => value.is_under(asserted) && value != asserted,
            DnRelation::Superior => asserted.is_under(value) && value != asserted,
        }
    }
}

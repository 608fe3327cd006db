//! OpenLDAP's matching rules for the position of a DN relative to another.

use crate::dn::NormDn;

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

const RULES: [(DnRelation, &str, &str); 4] = [
    (DnRelation::OneLevel, "dnOneLevelMatch", "1.3.6.1.4.1.4203.666.4.8"),
    (DnRelation::Subtree, "dnSubtreeMatch", "1.3.6.1.4.1.4203.666.4.9"),
    (DnRelation::Subordinate, "dnSubordinateMatch", "1.3.6.1.4.1.4203.666.4.10"),
    (DnRelation::Superior, "dnSuperiorMatch", "1.3.6.1.4.1.4203.666.4.11"),
];

impl DnRelation {
    /// Looks up a rule by name or OID, ignoring case.
    pub(crate) fn of_rule(rule: &[u8]) -> Option<DnRelation> {
        let is_it = |text: &str| text.as_bytes().eq_ignore_ascii_case(rule);
        RULES.iter().find(|(_, name, oid)| is_it(name) || is_it(oid)).map(|row| row.0)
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

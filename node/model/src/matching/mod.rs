//! Applies matching rules (RFC 4517, 4) by normalising values into keys. Two values match exactly
//! when their keys are equal.
//!
//! Start with `normalize`, which computes the equality keys of values and DNs. `ordering` and
//! `substring` build on it, and `extensible` dispatches to all three. `approx` computes phonetic
//! keys, and `dn_spelling` rewrites DNs for display and text comparison. `certificate` and
//! `dn_relation` hold the rules that keys cannot decide.

mod approx;
mod certificate;
mod dn_relation;
mod dn_spelling;
mod extensible;
mod normalize;
mod ordering;
mod substring;
#[cfg(test)]
mod tests;

pub use crate::matching_rule::{MatchingRule, RuleKind};
pub use approx::approx_key;
pub use certificate::CertificateId;
pub use dn_relation::DnRelation;
pub use dn_spelling::Escape;
pub use substring::substrings_match;

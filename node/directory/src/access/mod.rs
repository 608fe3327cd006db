//! Access control, with rules in OpenLDAP's syntax `access to … by …` (`slapd.access(5)`).
//!
//! `rights` and `rule` define the syntax tree, and `parse` builds it. `compiled` resolves the
//! rules against a schema, and `asker` evaluates them for the `identity` of a request. `preset`
//! has the built-in rules, and `require` has checks that operations share. `limits` reuses the
//! matching for search limits. `tagged` handles rules that name attribute options.
//!
//! A client's rights on an entry form a [`Table`], which holds default rights and the attributes
//! that are exceptions. Entries that match the same rules share a table, so a search usually needs
//! only two.

mod asker;
mod compiled;
mod dependence;
mod identity;
mod limits;
mod parse;
mod preset;
mod require;
mod rights;
mod rule;
mod tagged;
#[cfg(test)]
mod tests;

pub(crate) use asker::{Asker, Granted, Lookup, Subject};
pub(crate) use compiled::EVERYTHING;
pub use compiled::{AccessRules, Table};
pub(crate) use dependence::Dependence;
pub use identity::Identity;
pub use limits::{Limit, Limits, check_limits};
pub(crate) use limits::{LimitRules, Overrides};
pub use parse::{ParseError, parse, words};
pub use preset::{PASSWORD_ATTRIBUTES, Preset, is_secret};
pub(crate) use require::{no_access, require_known, require_tree_access};
pub use rights::{Grant, Rights};
pub use rule::{Clause, Pattern, Rule, Style, Target, Then, Who};

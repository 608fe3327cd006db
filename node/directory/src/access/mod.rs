//! Access control, with rules in OpenLDAP's syntax `access to … by …` (`slapd.access(5)`).
//!
//! * `rights` and `rule` define the syntax tree, and `parse` builds it. `preset` has the built-in
//!   rules.
//! * `compiled` resolves the rules against a schema. It uses `name`, `covered` and `value` for the
//!   part after `to`, and `condition`, `peer`, `set` and `template` for the part after `by`.
//! * `asker` evaluates them for the `identity` of a request. `targets` and `patterns` find the
//!   rules that match an entry, `client` and `listing` test their conditions, and `table` holds
//!   the result. `shared` keeps what holds for many clients, and `learned` what holds for one.
//! * `dependence` says which changes affect a client's rights, and `former` what they were on an
//!   entry that is gone. Both serve the searches that follow changes.
//! * `require` has checks that operations share. `limits` reuses the matching for search limits,
//!   `mapping` for the names of SASL clients, and `delegation` for proxied authorization.
//!
//! A client's rights on an entry form a [`Table`], which holds default rights and the attributes
//! that are exceptions. Entries that match the same rules share a table, so a search usually needs
//! only two.

mod asker;
mod client;
mod compiled;
mod condition;
mod covered;
mod delegation;
mod dependence;
mod former;
mod identity;
mod learned;
mod limits;
mod listing;
mod mapping;
mod name;
mod parse;
mod patterns;
mod peer;
mod preset;
mod require;
mod rights;
mod rule;
mod set;
mod shared;
mod table;
mod targets;
mod template;
#[cfg(test)]
mod tests;
mod value;

pub(crate) use asker::{Asker, Granted, meets};
pub(crate) use client::{Lookup, Subject};
pub use compiled::AccessRules;
pub use covered::covers;
pub(crate) use delegation::{Delegation, check_delegations, is_costly_delegation};
pub(crate) use dependence::{Dependence, Touched};
pub use identity::Identity;
pub use limits::{Limit, Limits, check_limits};
pub(crate) use limits::{LimitRules, Overrides};
pub use mapping::mapping_filters;
pub(crate) use mapping::{Mapped, Mapping};
pub(crate) use name::normal_name;
pub use name::{folded_pattern, matches_empty_dn};
pub use parse::{ParseError, parse, words};
pub use peer::Peer;
pub(crate) use preset::{FOREIGN_SECRETS, TOKEN_SECRETS, unhidden_secrets};
pub use preset::{PASSWORD_ATTRIBUTES, Preset, is_secret};
pub(crate) use require::{no_access, require_known, require_tree_access};
pub use rights::{Grant, Rights};
pub use rule::{Clause, Pattern, PeerCondition, Rule, Style, Target, Then, ValuePattern, Who};
pub use set::set_reads;
pub(crate) use table::EVERYTHING;
pub use table::Table;

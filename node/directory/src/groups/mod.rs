//! Group membership, computed from the groups themselves.
//!
//! `memberOf` is never stored. The equality index on `member` already maps each DN to the groups
//! that list it, so the answer cannot disagree with the groups, and writes pay nothing for it.
//!
//! `rules` says which entries are groups, and `membership` answers questions about them. `url`
//! describes dynamic groups. `repair` covers the time in which groups still list a former name.
//! `values` presents the result to filters. For a search, `closures` keeps nested groups, and
//! `known` the members of large ones.

mod closures;
mod known;
mod membership;
mod repair;
mod rules;
mod url;
mod values;

pub(crate) use closures::Closures;
pub(crate) use known::MemberSource;
pub(crate) use membership::{GroupCache, GroupSource, Groups, Member, Visibility};
pub(crate) use repair::Repair;
pub(crate) use rules::{GroupRules, Link};
pub(crate) use url::{LocalUrl, MemberUrl};
pub(crate) use values::WithGroups;

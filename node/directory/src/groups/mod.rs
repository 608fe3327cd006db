//! Group membership, computed from the groups themselves.
//!
//! `memberOf` is never stored. The equality index on `member` already maps each DN to the groups
//! that list it, so the answer cannot disagree with the groups, and writes pay nothing for it.
//!
//! `rules` says which entries are groups, `source` reads them, and `membership` answers questions
//! about them. `dynamic` keeps the URLs of dynamic groups, which `url` parses and `url_index`
//! arranges. `repair` covers the time in which groups still list a former name. `values` presents
//! the result to filters. For a search, `closures` keeps nested groups, and `known` the members of
//! large ones.

mod closures;
mod dynamic;
mod known;
mod membership;
mod repair;
mod rules;
mod source;
mod url;
mod url_index;
mod values;

pub(crate) use closures::Closures;
pub(crate) use known::{Depth, MemberSource};
pub(crate) use membership::{GroupCache, Groups, Member, Visibility};
pub(crate) use repair::Repair;
pub(crate) use rules::{GroupRules, Link};
pub(crate) use source::GroupSource;
pub(crate) use url::{LocalUrl, MemberUrl};
pub(crate) use url_index::LastUrls;
pub(crate) use values::WithGroups;

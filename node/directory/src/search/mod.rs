//! All reads: searches, compares, binds and dumps.
//!
//! A search takes a `request` and starts in `run`. `prepare` resolves its base, `plan` turns its
//! filter into index lookups, and `strategy` chooses between those and walking the scope.
//! `candidate` evaluates the filter on each entry, and `emit` encodes the attributes in the
//! `selection`. The other modules are:
//!
//! * `special`, `alias`, `alias_memo` and `referral`, for entries that redirect a search.
//! * `root_dse`, for entries that are not stored.
//! * `spelling`, which gives DNs and object classes one form in answers.
//! * `lookup`, `compare`, `account` and `assertion`, which read single entries.
//! * `limits`, `explain_access` and `exposure`, which query the limit and access rules.
//! * `decoy` and `password_rules`, which serve logins and password changes.
//! * `sort` and `dereference`, for the controls of those names.
//! * `authorize`, which maps names to identities and decides who may act as whom.
//! * `feed`, `image`, `newcomers` and `touched`, for searches that follow changes.
//! * `walk`, which traverses a subtree for a dump.

pub(crate) mod account;
pub(crate) mod alias;
mod alias_memo;
pub(crate) mod assertion;
mod authorize;
pub(crate) mod candidate;
mod collective;
mod compare;
mod decoy;
mod definitions;
pub(crate) mod dereference;
pub(crate) mod emit;
pub(crate) mod explain_access;
pub(crate) mod exposure;
pub(crate) mod feed;
mod group_plan;
pub(crate) mod history;
mod image;
pub(crate) mod limits;
pub(crate) mod lookup;
pub(crate) mod newcomers;
mod order;
mod password_rules;
pub mod plan;
mod prepare;
mod present;
pub(crate) mod referral;
pub(crate) mod request;
pub(crate) mod root_dse;
pub(crate) mod run;
pub(crate) mod selection;
pub(crate) mod sort;
mod special;
mod spelling;
pub(crate) mod strategy;
mod touched;
pub(crate) mod walk;

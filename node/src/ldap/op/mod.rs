//! The LDAP operations, one per file. Each translates a request for the directory and returns the
//! answer. `request`, `password` and `write` hold the steps that they share.

pub mod add;
mod admin_entry;
pub mod bind;
pub mod compare;
pub mod delete;
mod entry_controls;
pub mod extended;
pub mod follow;
mod login;
pub mod modify;
pub mod modify_dn;
mod notify;
mod paging;
mod parents_first;
pub mod password;
mod policy_notice;
pub mod proxied;
pub mod query;
mod rehash;
mod replica_csn;
mod request;
mod root_dse;
mod sasl;
pub mod search;
mod sorting;
mod transaction;
pub mod update;
pub mod write;

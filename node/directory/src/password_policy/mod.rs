//! Password policy according to draft-behera-ldap-password-policy-10, following the conventions of
//! OpenLDAP's slapo-ppolicy. Section numbers in this module refer to the draft.
//!
//! `policy` reads a [`PasswordPolicy`], and `account` reads an [`AccountState`]. `judge` decides
//! from those two and the time, without I/O. Apply runs it on the stored state, so that all nodes
//! reach the same decision. A node without a quorum runs it on its own in-memory state.

mod account;
mod judge;
mod policy;
mod rules;
#[cfg(test)]
mod tests;

pub use account::{Account, AccountState, LOCKED_FOREVER, PASSWORDS_MAX};
pub(crate) use account::{DISABLED, account, governing, remembered, require_active};
pub use judge::{Lock, PasswordRefusal};
pub use policy::{PasswordPolicy, QualityCheck};
pub use rules::{BrokenRule, ContentRules};

/// The maximum number of failure times, and of grace login times, per account. It overrides the
/// policy, because every failed bind rewrites the entry.
const TIMES_MAX: u32 = 200;

/// The maximum number of old passwords per account. Comparing a new password with each of them
/// costs as much as a bind.
const HISTORY_MAX: u32 = 50;

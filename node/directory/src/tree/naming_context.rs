//! Naming contexts: the suffixes that the directory serves.

use super::tables;
use bindery_model::dn::{Dn, NormDn};

/// A subtree that this directory serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamingContext {
    /// The suffix as configured.
    pub dn: Dn,
    /// The normalised suffix, for comparisons.
    pub norm: NormDn,
}

impl NamingContext {
    /// Returns whether `name` is the suffix or lies below it.
    pub(crate) fn holds(&self, name: &NormDn) -> bool {
        *name == self.norm || name.is_under(&self.norm)
    }
}

/// Returns the RDN part of a suffix entry's key in the `DN` tree.
pub(crate) fn suffix_rdn_key(norm: &NormDn) -> tables::NameKey {
    tables::suffix_key(norm.rdns().iter().map(|rdn| rdn.as_bytes()))
}

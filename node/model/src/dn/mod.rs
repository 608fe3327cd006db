//! Distinguished names.
//!
//! This file defines [`Dn`] and its parts. `parse` and `print` convert from and to strings
//! (RFC 4514), `plain` is a shortcut for most of them, and `key` defines the normalised form.
//! Normalising needs the schema, so it is implemented in [`crate::matching`].

mod key;
mod parse;
mod plain;
mod print;
#[cfg(test)]
mod tests;

pub(crate) use key::put_varint;
pub use key::{NormDn, NormRdn};
pub(crate) use plain::{is_within_limits, leaf_tail, plain_rdns, split_literal, split_type};

use crate::error::DnError;

/// Maximum number of RDNs in a DN. Far deeper than any real tree, it bounds every walk along a DN.
pub const MAX_RDNS: usize = 1_000;

/// Maximum length of a DN string. OpenLDAP allows 8,192 bytes, and escaping can triple a value.
pub const MAX_DN_BYTES: usize = 64 * 1024;

/// Maximum number of AVAs in an RDN.
pub const MAX_AVAS: usize = 64;

/// An attribute value assertion (AVA): one `type=value` pair of an RDN.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Ava {
    pub(crate) attribute: String,
    pub(crate) value: Vec<u8>,
}

impl Ava {
    /// Creates an AVA. `attribute` is a name or an OID, without options.
    pub fn new(attribute: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        Self { attribute: attribute.into(), value: value.into() }
    }

    /// Returns the attribute type as written, minus any `OID.` prefix.
    pub fn attribute(&self) -> &str {
        &self.attribute
    }

    /// Returns the unescaped value.
    pub fn value(&self) -> &[u8] {
        &self.value
    }
}

/// A relative distinguished name: one or more AVAs of distinct types, in the order given.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Rdn {
    pub(crate) avas: Vec<Ava>,
}

impl Rdn {
    /// Creates an RDN from 1 to [`MAX_AVAS`] AVAs of distinct types (RFC 4512, 2.3.1).
    pub fn new(avas: Vec<Ava>) -> Result<Self, DnError> {
        if avas.is_empty() {
            return Err(DnError::Syntax { at: 0, reason: "an RDN needs at least one attribute value" });
        }
        if avas.len() > MAX_AVAS {
            return Err(DnError::TooLarge { limit: MAX_AVAS, unit: "values in one RDN" });
        }
        for (at, ava) in avas.iter().enumerate() {
            if avas[..at].iter().any(|earlier| earlier.attribute.eq_ignore_ascii_case(&ava.attribute)) {
                return Err(DnError::DuplicateType(ava.attribute.clone()));
            }
        }
        Ok(Self { avas })
    }

    /// Returns the AVAs in their original order.
    pub fn avas(&self) -> &[Ava] {
        &self.avas
    }
}

/// A distinguished name: a list of RDNs, leaf first. The empty DN is the root.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Dn {
    pub(crate) rdns: Vec<Rdn>,
}

impl Dn {
    /// Returns the empty DN.
    pub const fn root() -> Self {
        Self { rdns: Vec::new() }
    }

    /// Creates a DN from its RDNs, leaf first.
    pub fn new(rdns: Vec<Rdn>) -> Result<Self, DnError> {
        if rdns.len() > MAX_RDNS {
            return Err(DnError::TooLarge { limit: MAX_RDNS, unit: "RDNs" });
        }
        Ok(Self { rdns })
    }

    /// Returns the RDNs, leaf first.
    pub fn rdns(&self) -> &[Rdn] {
        &self.rdns
    }

    /// Returns the leaf RDN, or `None` for the root.
    pub fn rdn(&self) -> Option<&Rdn> {
        self.rdns.first()
    }

    pub fn is_root(&self) -> bool {
        self.rdns.is_empty()
    }

    /// Replaces the leaf RDN, which gives the DN of a sibling. Returns the old one, or `None` for
    /// the root.
    pub fn replace_leaf(&mut self, rdn: Rdn) -> Option<Rdn> {
        Some(std::mem::replace(self.rdns.first_mut()?, rdn))
    }

    /// Returns the parent's DN, or `None` for the root.
    pub fn parent(&self) -> Option<Self> {
        let (_, above) = self.rdns.split_first()?;
        Some(Self { rdns: above.to_vec() })
    }

    /// Returns the DN of the child named `rdn`.
    pub fn child(&self, rdn: Rdn) -> Result<Self, DnError> {
        let mut rdns = Vec::with_capacity(self.rdns.len() + 1);
        rdns.push(rdn);
        rdns.extend_from_slice(&self.rdns);
        Self::new(rdns)
    }

    /// Returns the ancestor that has `count` RDNs, or the whole DN if it has no more than that.
    pub fn ancestor(&self, count: usize) -> Self {
        Self { rdns: self.rdns[self.rdns.len() - count.min(self.rdns.len())..].to_vec() }
    }
}

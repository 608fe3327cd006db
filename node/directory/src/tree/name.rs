//! Parses and normalises the DNs in requests.

use super::naming_context::NamingContext;
use crate::error::{OpError, OpErrorKind};
use bindery_model::DnError;
use bindery_model::dn::{Dn, NormDn, NormRdn, Rdn};
use bindery_model::schema::Schema;
use hashbrown::HashMap;
use hashbrown::hash_map::EntryRef;
use std::cell::Cell;
use std::sync::{Arc, Weak};

/// The longest normalised DN that can be loaded. This is the sorter's limit on key length.
const SORTED_NAME_BYTES_MAX: usize = u16::MAX as usize;

/// A longer DN is rare, and would let clients fill the memory of every thread.
const RECENT_BYTES_MAX: usize = 256;

/// The DNs that a thread has parsed with one schema.
struct Recent {
    schema: Weak<Schema>,
    names: Names,
}

thread_local! {
    static RECENT: Cell<Option<Box<Recent>>> = const { Cell::new(None) };
}

/// A DN, both as written and normalised.
#[derive(Clone, Default)]
pub(crate) struct Name {
    pub(crate) dn: Dn,
    pub(crate) norm: NormDn,
}

impl Name {
    /// Parses a DN that a client sent.
    pub(crate) fn parse(text: &str, schema: &Schema) -> Result<Name, OpError> {
        let dn = Dn::parse(text).map_err(name_error)?;
        let norm = dn.normalize(schema).map_err(name_error)?;
        Ok(Name { dn, norm })
    }

    /// Calls `then` with the result of [`Name::parse`]. This allocates nothing if the thread has
    /// recently parsed a sibling.
    pub(crate) fn with<R>(text: &str, schema: &Arc<Schema>, then: impl FnOnce(Result<&Name, OpError>) -> R) -> R {
        if text.len() > RECENT_BYTES_MAX {
            return then(Name::parse(text, schema).as_ref().map_err(OpError::clone));
        }
        // A nested call finds nothing here, and starts afresh.
        let known = RECENT.take().filter(|recent| recent.schema.as_ptr() == Arc::as_ptr(schema));
        let mut recent =
            known.unwrap_or_else(|| Box::new(Recent { schema: Arc::downgrade(schema), names: Names::default() }));
        let result = then(recent.names.parse(text, schema));
        RECENT.set(Some(recent));
        result
    }

    /// Returns the DN in its stored spelling, which uses the first name of each attribute type.
    /// Clients compare DNs as strings, so the spelling must be consistent.
    pub(crate) fn kept(&self, schema: &Schema) -> String {
        self.dn.with_primary_names(schema).to_string()
    }

    /// Writes the DN's sort key, root first, to `key`. Returns the length of the prefix that is
    /// the parent's key, or 0 for a suffix entry.
    pub(crate) fn sorted_key(&self, context: &NamingContext, key: &mut Vec<u8>) -> Result<usize, OpError> {
        key.clear();
        self.norm.key_into(key);
        if key.len() > SORTED_NAME_BYTES_MAX {
            return Err(OpError::new(OpErrorKind::AdminLimitExceeded, "the name is too long"));
        }
        let leaf_bytes = self.norm.rdns().first().map_or(0, |rdn| rdn.as_bytes().len());
        Ok(if context.norm == self.norm { 0 } else { key.len() - leaf_bytes })
    }

    /// Returns the DN without its first `missing` RDNs, or `None` if no RDN remains.
    pub(crate) fn above(&self, missing: usize) -> Option<String> {
        let left = self.dn.rdns().len().saturating_sub(missing);
        (left > 0).then(|| self.dn.ancestor(left).to_string())
    }
}

/// A parser for long sequences of DNs. Nearly every DN shares its parent with a recent one, so
/// only its first RDN needs parsing.
#[derive(Default)]
pub(crate) struct Names {
    /// Maps each parent DN, as written, to its most recent child.
    known: HashMap<String, Name>,
    /// The most recent DN without a parent.
    top: Name,
    /// The last DN that went into `known`, and the length of its parent. Many searches have the
    /// same base, and a write parses its DN several times.
    last: (String, usize),
    /// The buffers of the leaf that was replaced last.
    spare: (Option<Rdn>, Option<NormRdn>),
}

impl Names {
    /// The maximum number of cached parents.
    const PARENTS_MAX: usize = 64;

    /// Works like [`Name::parse`]. Every call must pass the same schema.
    pub(crate) fn parse(&mut self, text: &str, schema: &Schema) -> Result<&Name, OpError> {
        if !text.is_empty() && text == self.last.0 {
            return Ok(&self.known[&text[text.len() - self.last.1..]]);
        }
        // From here on, `known` may change.
        self.last.0.clear();
        // If the first RDN is malformed, the full parse below reports the error.
        let first = Rdn::parse_first(text, self.spare.0.take()).ok().filter(|(_, parent)| !parent.is_empty());
        let Some((leaf, parent)) = first else {
            self.top = Name::parse(text, schema)?;
            return Ok(&self.top);
        };
        if self.known.len() == Self::PARENTS_MAX && !self.known.contains_key(parent) {
            self.known.clear();
        }
        let name = match self.known.entry_ref(parent) {
            EntryRef::Occupied(known) => {
                let norm = leaf.normalize_reusing(schema, self.spare.1.take()).map_err(name_error)?;
                let name = known.into_mut();
                self.spare = (name.dn.replace_leaf(leaf), name.norm.replace_leaf(norm));
                name
            }
            EntryRef::Vacant(new) => new.insert(Name::parse(text, schema)?),
        };
        self.last.0.push_str(text);
        self.last.1 = parent.len();
        Ok(name)
    }
}

/// Normalises one RDN after another, in the same buffers.
#[derive(Default)]
pub(crate) struct Rdns {
    parsed: Option<Rdn>,
    norm: Option<NormRdn>,
}

impl Rdns {
    /// Returns `None` if `text` is not one valid RDN.
    pub(crate) fn normalize(&mut self, text: &str, schema: &Schema) -> Option<&NormRdn> {
        let (rdn, _) = Rdn::parse_first(text, self.parsed.take()).ok().filter(|(_, parent)| parent.is_empty())?;
        self.norm = self.parsed.insert(rdn).normalize_reusing(schema, self.norm.take()).ok();
        self.norm.as_ref()
    }
}

/// Converts the error for an invalid DN to a refusal.
pub(crate) fn name_error(error: DnError) -> OpError {
    let kind = match error {
        DnError::DuplicateType(_) | DnError::NoEqualityRule(_) => OpErrorKind::NamingViolation,
        DnError::Syntax { .. } | DnError::TooLarge { .. } | DnError::UnknownType(_) | DnError::Value { .. } => {
            OpErrorKind::InvalidDnSyntax
        }
    };
    OpError::new(kind, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_parsing_agrees_with_uncached_parsing() {
        let schema = Schema::shipped();
        let mut names = Names::default();
        let many = (0..3 * Names::PARENTS_MAX).map(|at| format!("cn=x,ou={},dc=example", at % 100));
        let some = [
            "",
            "dc=example",
            "cn=a,dc=example",
            "cn=B\\,b+sn=c,dc=example",
            "cn=c, dc=example",
            "cn=d;DC=Example",
            "nothing=d,dc=example",
            "cn=e,dc=example,",
            "cn=f,dc=example",
            "cn,dc=example",
            "cn=\"g,g\",dc=example",
            "dc=example",
        ];
        for text in some.map(str::to_owned).into_iter().chain(many).flat_map(|text| [text.clone(), text]) {
            let alone = Name::parse(&text, &schema).map(|name| (name.dn, name.norm));
            let in_a_row = names.parse(&text, &schema).map(|name| (name.dn.clone(), name.norm.clone()));
            assert_eq!(in_a_row, alone, "{text}");
        }
    }
}

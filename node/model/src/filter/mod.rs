//! Search filters (RFC 4511 4.5.1.7).
//!
//! Start with [`Filter`], the form that a client sends. `parse` and `display` convert it from and
//! to a string (RFC 4515), and `map` redacts its values. `resolve` binds it to a schema, and
//! `evaluate` tests the resulting [`ResolvedFilter`] against an entry. `wide` does that faster
//! for a filter with many items.

mod display;
mod evaluate;
mod map;
mod parse;
mod resolve;
mod wide;

pub use evaluate::{EntryValues, Tri};
pub use map::MapValue;
pub use parse::FilterError;
pub use resolve::{Assertion, AttributeTest, ResolvedFilter, SubstringParts};
pub use wide::WideFilter;

/// Maximum nesting depth of a filter string, counting the innermost item. Stored filters and
/// commands use this form, so the limit must be the same in all releases.
pub const MAX_DEPTH: usize = 65;
/// The corresponding limit for a search. It bounds recursion, and must admit every filter that the
/// LDAP decoder accepts.
pub const MAX_REQUEST_DEPTH: usize = 1001;

/// Maximum number of items and operators in a filter. Generated filters stay below it, and a
/// filter of this size still takes only about a millisecond per entry.
pub const MAX_NODES: usize = 16_384;

/// Maximum length of a filter string. For comparison, a client may send 256 KiB before it binds.
pub const MAX_STRING_BYTES: usize = 1 << 20;

/// A filter as the client sent it. Descriptions and assertion values are uninterpreted bytes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Filter {
    /// True if empty (RFC 4526).
    And(Vec<Filter>),
    /// False if empty (RFC 4526).
    Or(Vec<Filter>),
    /// The negation of Undefined is Undefined.
    Not(Box<Filter>),
    /// `(attr=value)`
    Equality { description: Vec<u8>, value: Vec<u8> },
    /// `(attr=initial*any*last)`. At least one part is present, and none is empty.
    Substrings { description: Vec<u8>, initial: Option<Vec<u8>>, any: Vec<Vec<u8>>, last: Option<Vec<u8>> },
    /// `(attr>=value)`
    GreaterOrEqual { description: Vec<u8>, value: Vec<u8> },
    /// `(attr<=value)`
    LessOrEqual { description: Vec<u8>, value: Vec<u8> },
    /// `(attr~=value)`
    Approx { description: Vec<u8>, value: Vec<u8> },
    /// `(attr=*)`
    Present { description: Vec<u8> },
    /// `(attr:dn:rule:=value)`. At least one of the attribute and the rule is present.
    Extensible { rule: Option<Vec<u8>>, description: Option<Vec<u8>>, value: Vec<u8>, dn_attributes: bool },
}

impl Filter {
    /// Returns the items from left to right, without the operators that combine them.
    pub fn items(&self) -> impl Iterator<Item = &Filter> {
        let mut pending = vec![self];
        std::iter::from_fn(move || {
            loop {
                match pending.pop()? {
                    Filter::And(members) | Filter::Or(members) => pending.extend(members.iter().rev()),
                    Filter::Not(negated) => pending.push(negated),
                    item => return Some(item),
                }
            }
        })
    }
}

#[cfg(test)]
mod tests;

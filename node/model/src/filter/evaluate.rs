//! Three-valued evaluation of a resolved filter against an entry (RFC 4511 4.5.1.7).

use super::{Assertion, AttributeTest, ResolvedFilter};
use crate::dn::NormDn;
use crate::entry::Entry;
use crate::entry_codec::StoredEntry;
use crate::matching::{MatchingRule, substrings_match};
use crate::prep::SPARE_BYTES;
use crate::schema::{AttrId, Schema};
use std::cell::Cell;

/// A truth value, ordered so that AND is the minimum of its operands and OR is the maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tri {
    False,
    /// The attribute is unknown or unreadable, or the assertion is invalid for the matching rule.
    Undefined,
    /// A search returns an entry only if the filter evaluates to this.
    True,
}

impl std::ops::Not for Tri {
    type Output = Self;

    fn not(self) -> Self {
        match self {
            Self::False => Self::True,
            Self::Undefined => Self::Undefined,
            Self::True => Self::False,
        }
    }
}

/// Gives a filter access to an entry. The directory wraps [`StoredEntry`] or [`Entry`] to add
/// computed attributes, the values of the DN and access control.
pub trait EntryValues {
    /// Returns whether `visit` accepts any value of the attributes that `test` selects. Stops at
    /// the first such value.
    fn any_value(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool;

    /// Works like [`Self::any_value`], but only needs to visit values that `rule` normalises to
    /// `key`. Override it if the entry can look up a value directly. An entry that knows it has
    /// such a value, and that it is readable, may skip the visit.
    fn any_equal(
        &self,
        test: &AttributeTest,
        _rule: MatchingRule,
        _key: &[u8],
        visit: &mut dyn FnMut(AttrId, &[u8]) -> bool,
    ) -> bool {
        self.any_value(test, visit)
    }

    /// Works like [`Self::any_value`], but passes only the length of each value. Override it if
    /// the values are costly to read.
    fn any_length(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, usize) -> bool) -> bool {
        self.any_value(test, &mut |id, value| visit(id, value.len()))
    }

    /// Returns whether nested groups link this entry with the entry whose normalised DN is `key`.
    /// `None` makes the item Undefined.
    fn in_chain(&self, _test: &AttributeTest, _key: &[u8]) -> Option<bool> {
        None
    }

    /// Returns whether `visit` accepts any attribute value of the entry's DN, whatever its type.
    fn any_dn_value(&self, _visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        false
    }

    /// Returns whether the client may read the attribute. If not, an item that tests it is
    /// Undefined whether or not the entry has it, so the filter leaks nothing.
    fn is_readable(&self, _id: AttrId, _options: &[String]) -> bool {
        true
    }

    /// Returns whether access rules hide this computed value, or with `None`, whether they can
    /// hide some values of the attribute but not others.
    fn hides(&self, _id: AttrId, _value: Option<&[u8]>) -> bool {
        false
    }
}

/// Comparing a value costs one unit of the budget, plus one for each chunk of this size.
pub(super) const BYTES_PER_BUDGET_UNIT: u64 = 256;

impl ResolvedFilter {
    /// Evaluates the filter. `schema` must be the one that it was resolved against.
    pub fn evaluate(&self, schema: &Schema, entry: &dyn EntryValues) -> Tri {
        // This budget cannot run out in practice.
        self.evaluate_within(schema, entry, &mut { u64::MAX }).unwrap_or(Tri::Undefined)
    }

    /// Evaluates an untrusted filter, charging each value comparison to `budget`. Returns `None`
    /// if the budget runs out.
    ///
    /// Without a limit, thousands of items tested against thousands of values could take minutes.
    pub fn evaluate_within(&self, schema: &Schema, entry: &dyn EntryValues, budget: &mut u64) -> Option<Tri> {
        let mut context = Context { schema, entry, scratch: Vec::new(), budget: *budget };
        let outcome = evaluate(self, &mut context);
        *budget = context.budget;
        (context.budget > 0).then_some(outcome)
    }
}

pub(super) struct Context<'a> {
    pub(super) schema: &'a Schema,
    pub(super) entry: &'a dyn EntryValues,
    /// Shared buffer for normalised values, which avoids an allocation per value.
    pub(super) scratch: Vec<u8>,
    /// Remaining comparisons. Once this reaches zero, the result is meaningless.
    pub(super) budget: u64,
}

pub(super) fn evaluate(filter: &ResolvedFilter, context: &mut Context<'_>) -> Tri {
    match filter {
        ResolvedFilter::And(members) => {
            let mut result = Tri::True;
            for member in members {
                result = result.min(evaluate(member, context));
                if result == Tri::False {
                    break;
                }
            }
            result
        }
        ResolvedFilter::Or(members) => {
            let mut result = Tri::False;
            for member in members {
                result = result.max(evaluate(member, context));
                if result == Tri::True {
                    break;
                }
            }
            result
        }
        ResolvedFilter::Not(negated) => !evaluate(negated, context),
        ResolvedFilter::Undefined => Tri::Undefined,
        ResolvedFilter::Item { attribute, assertion } => item(attribute, assertion, context),
    }
}

pub(super) fn item(test: &AttributeTest, assertion: &Assertion, context: &mut Context<'_>) -> Tri {
    let Context { schema, entry, scratch, budget } = context;
    let budget = Cell::from_mut(budget);
    // An exhausted budget stops this item, and each later one at its first value.
    let exhausts = |bytes: usize| {
        budget.set(budget.get().saturating_sub(1 + bytes as u64 / BYTES_PER_BUDGET_UNIT));
        budget.get() == 0
    };
    let mut visit = |id: AttrId, value: &[u8]| {
        exhausts(value.len()) || entry.is_readable(id, &test.options) && matches(assertion, value, schema, scratch)
    };
    let found = match assertion {
        Assertion::InChain { key } => {
            match test
                .ids
                .iter()
                .all(|id| entry.is_readable(*id, &test.options) && !entry.hides(*id, None))
                .then(|| entry.in_chain(test, key))
                .flatten()
            {
                Some(found) => found,
                None => return Tri::Undefined,
            }
        }
        Assertion::Equality { rule, key } => entry.any_equal(test, *rule, key, &mut visit),
        // The length still counts, because all versions must refuse the same assertions in apply.
        Assertion::Present => {
            entry.any_length(test, &mut |id, bytes| exhausts(bytes) || entry.is_readable(id, &test.options))
        }
        _ => entry.any_value(test, &mut visit),
    };
    if found {
        return Tri::True;
    }
    if test.dn_attributes && entry.any_dn_value(&mut |id, value| test.has_id(id) && visit(id, value)) {
        return Tri::True;
    }
    // An unreadable attribute is Undefined even if the entry does not have it.
    if test.ids.iter().all(|id| entry.is_readable(*id, &test.options)) { Tri::False } else { Tri::Undefined }
}

/// Tests one value. A value that is invalid for the rule matches nothing.
fn matches(assertion: &Assertion, value: &[u8], schema: &Schema, scratch: &mut Vec<u8>) -> bool {
    scratch.clear();
    match assertion {
        Assertion::Present => true,
        Assertion::InChain { .. } => false,
        Assertion::Related { relation, dn } => {
            let (own, _) = MatchingRule::UniqueMemberMatch.split_optional_uid(value);
            NormDn::parse(own, schema).is_some_and(|own| relation.holds(&own, dn))
        }
        Assertion::Certificate(id) => id.matches(value),
        Assertion::Equality { rule, key } => rule.has_key(value, key, schema, scratch),
        Assertion::ObjectClass { class } => {
            schema.object_class_id(value).is_some_and(|own| schema.is_subclass(own, *class))
        }
        Assertion::Substrings { rule, parts } => {
            substring_form(*rule, value, schema, scratch)
                && substrings_match(scratch, parts.initial.as_deref(), &parts.any, parts.last.as_deref())
        }
        Assertion::GreaterOrEqual { rule, key } => rule.ordering_key(value, schema).is_ok_and(|own| own >= *key),
        Assertion::LessOrEqual { rule, key } => rule.ordering_key(value, schema).is_ok_and(|own| own <= *key),
        Assertion::Less { rule, key } => rule.ordering_key(value, schema).is_ok_and(|own| own < *key),
        Assertion::Approx { rule, words, key } => {
            rule.has_key(value, key, schema, scratch)
                || !words.is_empty() && sounds_like(&rule.approx_key(value), words)
        }
        Assertion::Rule { rule, value: asserted } => {
            rule.extensible_match(value, asserted, schema).is_ok_and(|matches| matches)
        }
    }
}

/// Appends the form in which substrings are looked for. Returns false if the value is invalid.
pub(super) fn substring_form(rule: MatchingRule, value: &[u8], schema: &Schema, form: &mut Vec<u8>) -> bool {
    plain_substring_form(rule, value, form) || rule.substring_value_into(value, schema, form).is_ok()
}

/// Implements [`MatchingRule::substring_value_into`] for the common case: a plain text rule, and
/// printable ASCII with only single inner spaces. Otherwise returns false and leaves `form`
/// untouched. A scan spends most of its time here.
fn plain_substring_form(rule: MatchingRule, value: &[u8], form: &mut Vec<u8>) -> bool {
    use MatchingRule as R;
    let fold = match rule {
        R::CaseIgnoreSubstringsMatch | R::CaseIgnoreIa5SubstringsMatch => true,
        R::CaseExactSubstringsMatch | R::CaseExactIa5SubstringsMatch => false,
        _ => return false,
    };
    let (mut last, mut plain) = (b' ', true);
    for &byte in value {
        plain &= (b' '..0x7f).contains(&byte) && !(byte == b' ' && last == b' ');
        last = byte;
    }
    if !plain || last == b' ' {
        return false;
    }
    // RFC 4518 2.6.1: add a space at each end and double the inner spaces.
    form.reserve(value.len() + SPARE_BYTES);
    form.push(b' ');
    for &byte in value {
        form.push(if fold { byte.to_ascii_lowercase() } else { byte });
        if byte == b' ' {
            form.push(b' ');
        }
    }
    form.push(b' ');
    true
}

fn sounds_like(own: &[Vec<u8>], words: &[Vec<u8>]) -> bool {
    words.iter().all(|word| own.contains(word))
}

impl EntryValues for StoredEntry<'_> {
    fn any_value(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        self.attributes()
            .filter(|attribute| test.looks_at(attribute))
            .any(|attribute| attribute.values().any(|value| visit(attribute.id(), value)))
    }
}

impl<V: AsRef<[u8]>> EntryValues for Entry<V> {
    fn any_value(&self, test: &AttributeTest, visit: &mut dyn FnMut(AttrId, &[u8]) -> bool) -> bool {
        self.attributes.iter().any(|attribute| {
            let id = attribute.description.id;
            test.has_id(id)
                && test.has_options(attribute.description.options.iter().map(String::as_str))
                && attribute.values.iter().any(|value| visit(id, value.as_ref()))
        })
    }
}

//! Resolves a filter against the schema: attribute names become IDs, and values become keys.

use super::{Filter, MAX_DEPTH, MAX_REQUEST_DEPTH};
use crate::dn::NormDn;
use crate::entry::{AttributeDescription, covers_options};
use crate::entry_codec::StoredAttribute;
use crate::matching::{CertificateId, DnRelation, MatchingRule, RuleKind};
use crate::matching_rule::IN_CHAIN_RULE;
use crate::schema::{AttrId, AttributeType, ObjectClassId, Schema};

/// A filter resolved against one version of the schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResolvedFilter {
    /// True if empty.
    And(Vec<ResolvedFilter>),
    /// False if empty.
    Or(Vec<ResolvedFilter>),
    /// The negation of Undefined is Undefined.
    Not(Box<ResolvedFilter>),
    /// An item that is Undefined for every entry (RFC 4511 4.5.1.7). The attribute or rule is
    /// unknown, the attribute has no suitable rule, or the assertion value is invalid.
    Undefined,
    /// True if any value of the selected attributes satisfies the assertion.
    Item { attribute: AttributeTest, assertion: Assertion },
}

/// Selects the attributes that a filter item tests.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AttributeTest {
    /// The attribute that the item names, or `None` if it names only a rule.
    pub named: Option<AttrId>,
    /// The named attribute and its subtypes, or else all attributes that fit the rule. Sorted.
    pub ids: Vec<AttrId>,
    /// Required options, in lower case (RFC 4512 2.5.2). An option that ends in `-` is a language
    /// range (RFC 3866 2.4).
    pub options: Vec<String>,
    /// Whether to test the values of the entry's DN too (`:dn`, RFC 4511 4.5.1.7.7).
    pub dn_attributes: bool,
}

/// A condition on a value. Keys come from [`MatchingRule::normalize`] unless noted otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Assertion {
    /// Any value matches.
    Present,
    /// The value normalises to `key`.
    Equality { rule: MatchingRule, key: Vec<u8> },
    /// The value names `class` or a subclass, since superclasses are implied (RFC 4512 2.4, 3.3).
    ObjectClass { class: ObjectClassId },
    /// The value contains these parts in order.
    Substrings { rule: MatchingRule, parts: SubstringParts },
    /// `key` comes from [`MatchingRule::ordering_key`].
    GreaterOrEqual { rule: MatchingRule, key: Vec<u8> },
    /// `key` comes from [`MatchingRule::ordering_key`].
    LessOrEqual { rule: MatchingRule, key: Vec<u8> },
    /// An extensible match with an ordering rule. `key` comes from [`MatchingRule::ordering_key`].
    Less { rule: MatchingRule, key: Vec<u8> },
    /// The value has all of `words` ([`MatchingRule::approx_key`]), or equals `key`.
    Approx { rule: MatchingRule, words: Vec<Vec<u8>>, key: Vec<u8> },
    /// An extensible match with a bitwise rule, which cannot be decided by comparing keys.
    Rule { rule: MatchingRule, value: Vec<u8> },
    /// Membership at any depth, asked for with [`IN_CHAIN_RULE`]. `key` is a normalised DN.
    InChain { key: Vec<u8> },
    /// The value is a DN in this position relative to `dn`.
    Related { relation: DnRelation, dn: NormDn },
    /// The value is the certificate with this serial number and issuer.
    Certificate(CertificateId),
}

/// The normalised parts of a substring assertion.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SubstringParts {
    /// The required prefix.
    pub initial: Option<Vec<u8>>,
    /// Parts that must occur in this order between the prefix and the suffix.
    pub any: Vec<Vec<u8>>,
    /// The required suffix.
    pub last: Option<Vec<u8>>,
}

impl Filter {
    /// Resolves the filter. Items that cannot be resolved become [`ResolvedFilter::Undefined`].
    pub fn resolve(&self, schema: &Schema) -> ResolvedFilter {
        self.resolve_at(schema, 1, false)
    }

    /// Resolves the filter of a client's request, which can also use [`Assertion::Related`] and
    /// [`Assertion::Certificate`]. Stored filters must mean the same to every release, so
    /// [`Self::resolve`] does not know these.
    pub fn resolve_request(&self, schema: &Schema) -> ResolvedFilter {
        self.resolve_at(schema, 1, true)
    }

    /// Works like [`Self::resolve_request`]. Allocates nothing if `spare` is the result for the
    /// same presence or equality item with any value.
    pub fn resolve_reusing(&self, schema: &Schema, mut spare: ResolvedFilter) -> ResolvedFilter {
        let is_reused = match (self, &mut spare) {
            (Self::Present { description }, ResolvedFilter::Item { attribute, assertion: Assertion::Present }) => {
                attribute.plain_type(description, schema).is_some()
            }
            (
                Self::Equality { description, value },
                ResolvedFilter::Item { attribute, assertion: Assertion::Equality { rule, key } },
            ) => {
                key.clear();
                // Some values of these rules resolve to other kinds of assertion.
                !matches!(rule, MatchingRule::ObjectIdentifierMatch | MatchingRule::CertificateExactMatch)
                    && attribute.plain_type(description, schema).is_some_and(|own| own.equality == Some(*rule))
                    && rule.normalize_assertion_into(value, schema, key).is_ok()
            }
            _ => false,
        };
        if is_reused { spare } else { self.resolve_request(schema) }
    }

    fn resolve_at(&self, schema: &Schema, depth: usize, is_request: bool) -> ResolvedFilter {
        // The parser enforces this limit, but a filter built in code could overflow the stack.
        if depth > if is_request { MAX_REQUEST_DEPTH } else { MAX_DEPTH } {
            return ResolvedFilter::Undefined;
        }
        if is_request && let Some((attribute, assertion)) = request_item(self, schema) {
            return ResolvedFilter::Item { attribute, assertion };
        }
        let members =
            |list: &[Filter]| list.iter().map(|member| member.resolve_at(schema, depth + 1, is_request)).collect();
        let item = match self {
            Self::And(list) => return ResolvedFilter::And(members(list)),
            Self::Or(list) => return ResolvedFilter::Or(members(list)),
            Self::Not(negated) => {
                return ResolvedFilter::Not(Box::new(negated.resolve_at(schema, depth + 1, is_request)));
            }
            Self::Present { description } => attribute(description, schema).map(|(test, _)| (test, Assertion::Present)),
            Self::Equality { description, value } => {
                named_item(description, schema, |attribute| equality(attribute, attribute.equality?, value, schema))
            }
            Self::Substrings { description, initial, any, last } => named_item(description, schema, |attribute| {
                let any = any.iter().map(Vec::as_slice);
                substrings(attribute.substring?, initial.as_deref(), any, last.as_deref(), schema)
            }),
            Self::GreaterOrEqual { description, value } => named_item(description, schema, |attribute| {
                let (rule, key) = ordering(attribute.ordering?, value, schema)?;
                Some(Assertion::GreaterOrEqual { rule, key })
            }),
            Self::LessOrEqual { description, value } => named_item(description, schema, |attribute| {
                let (rule, key) = ordering(attribute.ordering?, value, schema)?;
                Some(Assertion::LessOrEqual { rule, key })
            }),
            Self::Approx { description, value } => {
                named_item(description, schema, |attribute| approx(attribute, attribute.equality?, value, schema))
            }
            Self::Extensible { rule, description, value, dn_attributes } => {
                extensible(rule.as_deref(), description.as_deref(), value, *dn_attributes, schema)
            }
        };
        match item {
            Some((attribute, assertion)) => ResolvedFilter::Item { attribute, assertion },
            None => ResolvedFilter::Undefined,
        }
    }
}

impl ResolvedFilter {
    /// Returns whether a change of this attribute can change the outcome. It cannot for
    /// `(objectClass=*)`, which every entry matches.
    pub fn can_change_with(&self, id: AttrId, schema: &Schema) -> bool {
        let (is_class, mut found) = (schema.object_class_attribute() == Some(id), false);
        self.for_each_item(&mut |test, assertion| {
            found |= test.has_id(id) && !(is_class && *assertion == Assertion::Present)
        });
        found
    }

    /// Calls `visit` for each item.
    pub fn for_each_item(&self, visit: &mut dyn FnMut(&AttributeTest, &Assertion)) {
        match self {
            Self::And(members) | Self::Or(members) => members.iter().for_each(|member| member.for_each_item(visit)),
            Self::Not(negated) => negated.for_each_item(visit),
            Self::Undefined => {}
            Self::Item { attribute, assertion } => visit(attribute, assertion),
        }
    }

    /// Returns whether any item tests the attribute.
    pub fn mentions(&self, id: AttrId) -> bool {
        let mut found = false;
        self.for_each_item(&mut |attribute, _| found |= attribute.has_id(id));
        found
    }
}

impl AttributeTest {
    /// Returns the test for an attribute type and its subtypes.
    pub fn of(id: AttrId, schema: &Schema) -> AttributeTest {
        AttributeTest { named: Some(id), ids: schema.subtypes(id).to_vec(), options: Vec::new(), dn_attributes: false }
    }

    /// Returns the attribute type `name`, if this is the test for it without any options.
    fn plain_type<'s>(&self, name: &[u8], schema: &'s Schema) -> Option<&'s AttributeType> {
        let id = schema.attribute_id(name).filter(|id| self.named == Some(*id) && self.ids == schema.subtypes(*id))?;
        schema.attribute_by_id(id).filter(|_| self.options.is_empty() && !self.dn_attributes)
    }

    /// Returns whether the test selects this attribute type.
    pub fn has_id(&self, id: AttrId) -> bool {
        match &*self.ids {
            [only] => *only == id,
            ids => ids.binary_search(&id).is_ok(),
        }
    }

    /// Returns whether `present` includes all required options.
    pub fn has_options<'o>(&self, present: impl Iterator<Item = &'o str> + Clone) -> bool {
        covers_options(&self.options, present)
    }

    /// Returns whether the test selects this attribute, by both type and options.
    #[inline]
    pub fn looks_at(&self, attribute: &StoredAttribute<'_>) -> bool {
        self.has_id(attribute.id()) && self.has_options(attribute.options())
    }
}

type Item = (AttributeTest, Assertion);

/// Resolves the items that only [`Filter::resolve_request`] knows.
fn request_item(filter: &Filter, schema: &Schema) -> Option<Item> {
    let (rule, description, value, dn_attributes) = match filter {
        // The shape of the value rules out nearly every item without a lookup in the schema.
        Filter::Equality { description, value } if value.starts_with(b"{") || value.contains(&b'$') => {
            (None, description, value, false)
        }
        Filter::Extensible { rule, description: Some(description), value, dn_attributes } => {
            (rule.as_deref(), description, value, *dn_attributes)
        }
        _ => return None,
    };
    let (test, named) = attribute(description, schema)?;
    let assertion = match rule.and_then(DnRelation::of_rule) {
        Some(relation) if named.syntax.is_dn_valued() => {
            Assertion::Related { relation, dn: NormDn::parse(value, schema)? }
        }
        None if rule.map_or(named.equality, MatchingRule::from_name_or_oid)
            == Some(MatchingRule::CertificateExactMatch) =>
        {
            Assertion::Certificate(CertificateId::parse(value, schema)?)
        }
        _ => return None,
    };
    Some((AttributeTest { dn_attributes, ..test }, assertion))
}

/// Resolves an item that names an attribute.
fn named_item<'s>(
    description: &[u8],
    schema: &'s Schema,
    assertion: impl FnOnce(&'s AttributeType) -> Option<Assertion>,
) -> Option<Item> {
    let (test, attribute) = attribute(description, schema)?;
    Some((test, assertion(attribute)?))
}

fn attribute<'s>(description: &[u8], schema: &'s Schema) -> Option<(AttributeTest, &'s AttributeType)> {
    let AttributeDescription { id, options } = AttributeDescription::parse(description, schema).ok()?;
    let ids = schema.subtypes(id).to_vec();
    let test = AttributeTest { named: Some(id), ids, options, dn_attributes: false };
    Some((test, schema.attribute_by_id(id)?))
}

fn equality(attribute: &AttributeType, rule: MatchingRule, value: &[u8], schema: &Schema) -> Option<Assertion> {
    if rule == MatchingRule::ObjectIdentifierMatch && Some(attribute.id) == schema.object_class_attribute() {
        // An unknown name is Undefined (RFC 4517 4.2.26). An unknown numeric OID matches nothing.
        let value = value.trim_ascii();
        match schema.object_class_id(value) {
            Some(class) => return Some(Assertion::ObjectClass { class }),
            None if value.first().is_some_and(u8::is_ascii_digit) => {}
            None => return None,
        }
    }
    Some(Assertion::Equality { rule, key: rule.normalize_assertion(value, schema).ok()? })
}

fn ordering(rule: MatchingRule, value: &[u8], schema: &Schema) -> Option<(MatchingRule, Vec<u8>)> {
    Some((rule, rule.ordering_key(value, schema).ok()?))
}

fn approx(attribute: &AttributeType, rule: MatchingRule, value: &[u8], schema: &Schema) -> Option<Assertion> {
    // Fall back to equality where approximate matching is not supported (RFC 4511 4.5.1.7.6).
    if !rule.is_text() {
        return equality(attribute, rule, value, schema);
    }
    let key = rule.normalize_assertion(value, schema).ok()?;
    Some(Assertion::Approx { rule, words: rule.approx_key(value), key })
}

fn substrings<'v>(
    rule: MatchingRule,
    initial: Option<&[u8]>,
    any: impl Iterator<Item = &'v [u8]>,
    last: Option<&[u8]>,
    schema: &Schema,
) -> Option<Assertion> {
    let mut parts = SubstringParts {
        initial: initial.map(|part| rule.normalize_initial(part, schema)).transpose().ok()?,
        any: any.map(|part| rule.normalize_any(part, schema)).collect::<Result<_, _>>().ok()?,
        last: last.map(|part| rule.normalize_final(part, schema)).transpose().ok()?,
    };
    // A part such as "-" in a telephone number matches anywhere, but would cost a step per value.
    parts.any.retain(|part| !part.is_empty());
    Some(Assertion::Substrings { rule, parts })
}

/// Resolves an extensible match (RFC 4511 4.5.1.7.7).
fn extensible(
    rule: Option<&[u8]>,
    description: Option<&[u8]>,
    value: &[u8],
    dn_attributes: bool,
    schema: &Schema,
) -> Option<Item> {
    if rule == Some(IN_CHAIN_RULE.as_bytes()) {
        let key = MatchingRule::DistinguishedNameMatch.normalize_assertion(value, schema).ok()?;
        return Some((attribute(description?, schema)?.0, Assertion::InChain { key }));
    }
    let rule = match rule {
        Some(rule) => Some(MatchingRule::from_name_or_oid(rule)?),
        None => None,
    };
    let (mut test, assertion) = match (description, rule) {
        (Some(description), rule) => {
            let (test, attribute) = attribute(description, schema)?;
            let rule = rule.or(attribute.equality)?;
            let is_class = Some(attribute.id) == schema.object_class_attribute();
            let assertion = if is_class && rule == MatchingRule::ObjectIdentifierMatch {
                equality(attribute, rule, value, schema)?
            } else {
                by_rule(rule, value, schema)?
            };
            (test, assertion)
        }
        (None, Some(rule)) => {
            let applies = |attribute: &&AttributeType| rule_applies(rule, attribute);
            let ids = schema.attributes().filter(applies).map(|attribute| attribute.id).collect();
            let test = AttributeTest { named: None, ids, options: Vec::new(), dn_attributes: false };
            (test, by_rule(rule, value, schema)?)
        }
        (None, None) => return None,
    };
    test.dn_attributes = dn_attributes;
    Some((test, assertion))
}

/// Returns whether an item that names only `rule` tests this attribute. It does if the attribute
/// uses the rule or has the rule's syntax.
fn rule_applies(rule: MatchingRule, attribute: &AttributeType) -> bool {
    let own = [attribute.equality, attribute.ordering, attribute.substring];
    own.contains(&Some(rule)) || rule.syntax() == attribute.syntax
}

fn by_rule(rule: MatchingRule, value: &[u8], schema: &Schema) -> Option<Assertion> {
    match rule.kind() {
        RuleKind::Equality => Some(Assertion::Equality { rule, key: rule.normalize_assertion(value, schema).ok()? }),
        RuleKind::Ordering => {
            let (rule, key) = ordering(rule, value, schema)?;
            Some(Assertion::Less { rule, key })
        }
        RuleKind::Substring => {
            let pieces = split_substring_assertion(value)?;
            let [initial, any @ .., last] = &*pieces else { return None };
            let filled = |part: &'_ Vec<u8>| !part.is_empty();
            let any = any.iter().filter(|part| filled(part)).map(Vec::as_slice);
            let (initial, last) = (Some(initial).filter(|part| filled(part)), Some(last).filter(|part| filled(part)));
            substrings(rule, initial.map(Vec::as_slice), any, last.map(Vec::as_slice), schema)
        }
        RuleKind::Extensible => {
            rule.syntax().validate(value).ok()?;
            Some(Assertion::Rule { rule, value: value.to_vec() })
        }
    }
}

/// Splits an assertion at each `*` and unescapes `\2A` and `\5C` (RFC 4517 3.3.30). Returns `None`
/// if it has no `*` or has an invalid escape.
fn split_substring_assertion(value: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut pieces = vec![Vec::new()];
    let mut rest = value;
    while let Some((&byte, after)) = rest.split_first() {
        rest = after;
        let byte = match byte {
            b'*' => {
                pieces.push(Vec::new());
                continue;
            }
            b'\\' => {
                let (digits, after) = rest.split_first_chunk::<2>()?;
                rest = after;
                match digits {
                    b"2A" | b"2a" => b'*',
                    b"5C" | b"5c" => b'\\',
                    _ => return None,
                }
            }
            _ => byte,
        };
        pieces.last_mut()?.push(byte);
    }
    (pieces.len() > 1).then_some(pieces)
}

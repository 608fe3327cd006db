//! Computes the index keys of an entry. Also defines which index types an attribute supports, so
//! that writers and the planner agree.

use super::definition::{Index, Indexes};
use super::grams;
use super::record::{Kind, is_plain, write_record_key};
use super::types::IndexTypes;
use crate::tree::backlog::head_of;
use bindery_model::entry::Entry;
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, AttributeType, Schema};
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet};

/// Most keys are shorter, so buffers of this size rarely have to grow.
const USUAL_KEY_BYTES: usize = 128;

/// With more values than this, finding those that have changed is cheaper than comparing all keys.
const FEW_VALUES: usize = 8;

/// Keys of one entry in one index tree, ascending.
pub type Keys = BTreeSet<Vec<u8>>;

/// Returns the keys of `entry` in `index`, for those of `types` that the attribute supports.
///
/// A value that cannot be normalised matches no assertion value, so it gets no key of its own.
pub fn entry_keys(index: &Index, types: IndexTypes, entry: &Entry, schema: &Schema) -> Keys {
    let mut keys = Keys::new();
    each_entry_key(index, types, entry, schema, &mut |key| {
        if !keys.contains(key) {
            keys.insert(key.to_vec());
        }
    });
    keys
}

/// Calls `emit` with each key of [`entry_keys`]. The keys are unordered and may repeat.
pub fn each_entry_key<V: AsRef<[u8]>>(
    index: &Index,
    types: IndexTypes,
    entry: &Entry<V>,
    schema: &Schema,
    emit: &mut impl FnMut(&[u8]),
) {
    let subtypes = schema.subtypes(index.attribute);
    let is_indexed = |id: AttrId| id == index.attribute || subtypes.contains(&id);
    let mut indexed = entry.attributes.iter().filter(|own| is_indexed(own.description.id)).peekable();
    let Some(mut maker) = indexed.peek().and_then(|_| KeyMaker::new(index, types, schema)) else { return };
    indexed.for_each(|own| maker.each_key(&own.values, schema, emit));
}

/// Calls `emit` with each key that an entry loses (false) or gains (true) when it changes from
/// `old` to `new`. A lost key may repeat.
pub fn each_changed_key<V: AsRef<[u8]>>(
    index: &Index,
    types: IndexTypes,
    (old, new): (&Entry<V>, &Entry<V>),
    schema: &Schema,
    mut emit: impl FnMut(&[u8], bool),
) {
    if indexed_values(index, old, schema).nth(FEW_VALUES).is_some() {
        return each_key_of_difference(index, types, (old, new), schema, emit);
    }
    let mut is_gained = BTreeMap::<Box<[u8]>, bool>::new();
    each_entry_key(index, types, new, schema, &mut |key| {
        is_gained.insert(key.into(), true);
    });
    each_entry_key(index, types, old, schema, &mut |key| match is_gained.get_mut(key) {
        Some(is_gained) => *is_gained = false,
        None => emit(key, false),
    });
    is_gained.into_iter().filter(|(_, is_gained)| *is_gained).for_each(|(key, _)| emit(&key, true));
}

/// Implements [`each_changed_key`] for many values, most of which stay. An entry's keys are the
/// union of those of its values, so only those of added and removed values need to be kept.
fn each_key_of_difference<V: AsRef<[u8]>>(
    index: &Index,
    types: IndexTypes,
    (old, new): (&Entry<V>, &Entry<V>),
    schema: &Schema,
    mut emit: impl FnMut(&[u8], bool),
) {
    let Some(mut maker) = KeyMaker::new(index, types, schema) else { return };
    let [old, new] = [old, new].map(|entry| indexed_values(index, entry, schema).collect::<BTreeSet<_>>());
    // `None` marks a key that the entry has both before and after.
    let mut is_gained = BTreeMap::<Box<[u8]>, Option<bool>>::new();
    for (values, is_added) in [(new.difference(&old), true), (old.difference(&new), false)] {
        maker.each_key(&Vec::from_iter(values), schema, &mut |key| match is_gained.get_mut(key) {
            Some(change) => *change = change.filter(|earlier| *earlier == is_added),
            None => drop(is_gained.insert(key.into(), Some(is_added))),
        });
    }
    // Nearly all keys of the other values are absent, which a comparison of numbers shows sooner.
    let heads: Vec<u64> = is_gained.keys().map(|key| head_of(key)).collect();
    for value in old.intersection(&new) {
        if is_gained.is_empty() {
            return;
        }
        maker.each_key(&[value], schema, &mut |key| {
            if heads.binary_search(&head_of(key)).is_ok() {
                is_gained.remove(key);
            }
        });
    }
    is_gained.into_iter().for_each(|(key, change)| change.into_iter().for_each(|is_added| emit(&key, is_added)));
}

fn indexed_values<'a, V: AsRef<[u8]>>(
    index: &Index,
    entry: &'a Entry<V>,
    schema: &Schema,
) -> impl Iterator<Item = &'a [u8]> {
    let indexed = entry.attributes.iter().filter(|own| concerns(index, own.description.id, schema));
    indexed.flat_map(|own| &own.values).map(AsRef::as_ref)
}

/// Returns whether a change to `attribute` can affect `index`.
pub fn concerns(index: &Index, attribute: AttrId, schema: &Schema) -> bool {
    attribute == index.attribute || schema.subtypes(index.attribute).contains(&attribute)
}

/// Returns each index that writes must update, with its types.
pub fn maintained(indexes: &Indexes) -> impl Iterator<Item = (&Index, IndexTypes)> {
    indexes.iter().filter_map(with_maintained)
}

/// Works like [`maintained`], but only for the indexes that one of `attributes` [`concerns`].
pub fn concerned<'a>(
    indexes: &'a Indexes,
    attributes: &[AttrId],
    schema: &Schema,
) -> impl Iterator<Item = (&'a Index, IndexTypes)> + use<'a> {
    let types = attributes.iter().flat_map(|id| schema.supertypes(*id));
    let mut found: SmallVec<&Index, 8> = types.filter_map(|id| indexes.find(id)).collect();
    found.sort_unstable_by_key(|index| index.attribute);
    found.dedup_by_key(|index| index.attribute);
    found.into_iter().filter_map(with_maintained)
}

fn with_maintained(index: &Index) -> Option<(&Index, IndexTypes)> {
    Some((index, index.maintained())).filter(|(_, types)| !types.is_empty())
}

/// Returns those of `types` for which `attribute` has a suitable matching rule.
pub fn supported(attribute: &AttributeType, types: IndexTypes) -> IndexTypes {
    let mut out = types;
    if attribute.equality.is_none() {
        out = out.without(IndexTypes::EQUALITY).without(IndexTypes::APPROX);
    }
    // Grams consist of whole characters, but an octet substring can start or end inside one.
    if matches!(attribute.substring, None | Some(MatchingRule::OctetStringSubstringsMatch)) {
        out = out.without(IndexTypes::SUBSTRING);
    }
    if attribute.ordering.is_none() {
        out = out.without(IndexTypes::ORDERING);
    }
    out
}

/// Returns the kind of keys that `(attr>=value)` scans. If the equality and ordering rules produce
/// the same keys, the equality keys serve both, which saves a second copy of every value.
pub fn ordering_kind(attribute: &AttributeType) -> Kind {
    match (attribute.equality, attribute.ordering) {
        (Some(equality), Some(ordering)) if ORDERED_EQUALITY.contains(&(equality, ordering)) => Kind::Equality,
        _ => Kind::Ordering,
    }
}

/// Returns whether the keys of an `equality` index sort as `rule` orders the values.
pub(crate) fn has_same_keys(equality: MatchingRule, rule: MatchingRule) -> bool {
    equality == rule || ORDERED_EQUALITY.contains(&(equality, rule))
}

/// Pairs of equality and ordering rules that produce the same keys. A test checks every pair.
const ORDERED_EQUALITY: [(MatchingRule, MatchingRule); 8] = [
    (MatchingRule::CaseIgnoreMatch, MatchingRule::CaseIgnoreOrderingMatch),
    (MatchingRule::CaseExactMatch, MatchingRule::CaseExactOrderingMatch),
    (MatchingRule::NumericStringMatch, MatchingRule::NumericStringOrderingMatch),
    (MatchingRule::IntegerMatch, MatchingRule::IntegerOrderingMatch),
    (MatchingRule::OctetStringMatch, MatchingRule::OctetStringOrderingMatch),
    (MatchingRule::GeneralizedTimeMatch, MatchingRule::GeneralizedTimeOrderingMatch),
    (MatchingRule::UuidMatch, MatchingRule::UuidOrderingMatch),
    (MatchingRule::CsnMatch, MatchingRule::CsnOrderingMatch),
];

/// Computes the record keys of one index, reusing its buffers.
pub struct KeyMaker {
    presence: bool,
    /// Whether this is an equality index on objectClass.
    classes: bool,
    /// The matching rule for each kind of key, or `None` if that kind is not indexed.
    equality: Option<MatchingRule>,
    ordering: Option<MatchingRule>,
    approx: Option<MatchingRule>,
    substring: Option<MatchingRule>,
    /// Caches the last objectClass values and their keys. Most entries have the same classes as
    /// the previous one.
    last_classes: (Vec<Vec<u8>>, Vec<Vec<u8>>),
    /// A buffer for a normalised value.
    form: Vec<u8>,
    key: Vec<u8>,
}

impl KeyMaker {
    /// Prepares to compute keys for those of `types` that the attribute supports. Returns `None`
    /// if the attribute is not in the schema.
    pub fn new(index: &Index, types: IndexTypes, schema: &Schema) -> Option<KeyMaker> {
        let attribute = schema.attribute_by_id(index.attribute)?;
        let types = supported(attribute, types);
        let classes = schema.object_class_attribute() == Some(index.attribute) && types.has(IndexTypes::EQUALITY);
        let ordered_by_equality = ordering_kind(attribute) == Kind::Equality;
        let (equality, ordering) = (types.has(IndexTypes::EQUALITY), types.has(IndexTypes::ORDERING));
        Some(KeyMaker {
            presence: types.has(IndexTypes::PRESENCE),
            classes,
            equality: attribute.equality.filter(|_| !classes && (equality || ordering && ordered_by_equality)),
            ordering: attribute.ordering.filter(|_| ordering && !ordered_by_equality),
            approx: attribute.equality.filter(|_| types.has(IndexTypes::APPROX)),
            substring: attribute.substring.filter(|_| types.has(IndexTypes::SUBSTRING)),
            last_classes: Default::default(),
            form: Vec::with_capacity(USUAL_KEY_BYTES),
            key: Vec::with_capacity(USUAL_KEY_BYTES),
        })
    }

    /// Calls `emit` with each key of `values`, which belong to the indexed attribute type or a
    /// subtype. The keys are unordered and may repeat. Every call must pass the same schema.
    pub fn each_key<V: AsRef<[u8]>>(&mut self, values: &[V], schema: &Schema, emit: &mut impl FnMut(&[u8])) {
        if self.presence && !values.is_empty() {
            self.emit(Kind::Presence, |_| true, emit);
        }
        if self.classes {
            self.class_keys(values, schema, emit);
        }
        for value in values.iter().map(AsRef::as_ref) {
            if let Some(rule) = self.equality {
                self.emit(Kind::Equality, |form| rule.normalize_into(value, schema, form).is_ok(), emit);
            }
            if let Some(rule) = self.ordering {
                self.emit(Kind::Ordering, |form| rule.ordering_key_into(value, schema, form).is_ok(), emit);
            }
            if let Some(rule) = self.approx {
                let KeyMaker { form, key, .. } = self;
                rule.each_approx_key(value, form, &mut |word| {
                    write_record_key(Kind::Approx, word, key);
                    emit(key);
                });
            }
            if let Some(rule) = self.substring {
                self.form.clear();
                if rule.substring_value_into(value, schema, &mut self.form).is_ok() {
                    grams::value_keys(&self.form, &mut *emit);
                }
            }
        }
    }

    /// Emits the key of the value that `write` appends to the buffer, unless `write` returns
    /// false.
    fn emit(&mut self, kind: Kind, write: impl FnOnce(&mut Vec<u8>) -> bool, emit: &mut impl FnMut(&[u8])) {
        // Write straight into the key, since few values need escaping or shortening.
        self.key.clear();
        self.key.push(kind as u8);
        if !write(&mut self.key) {
            return;
        }
        let value = &self.key[1..];
        if !is_plain(value) {
            self.form.clear();
            self.form.extend_from_slice(value);
            write_record_key(kind, &self.form, &mut self.key);
        }
        emit(&self.key);
    }

    /// Emits a key for each object class and its superclasses, listed or not (RFC 4512 2.4.2,
    /// 3.3). The keys are OIDs, because a class can have several names.
    fn class_keys<V: AsRef<[u8]>>(&mut self, values: &[V], schema: &Schema, emit: &mut impl FnMut(&[u8])) {
        let (last, keys) = &mut self.last_classes;
        if !last.iter().map(Vec::as_slice).eq(values.iter().map(AsRef::as_ref)) {
            *last = values.iter().map(|value| value.as_ref().to_vec()).collect();
            keys.clear();
            for id in schema.expand_object_classes(values.iter().map(AsRef::as_ref)) {
                if let Some(class) = schema.object_class_by_id(id) {
                    let mut key = Vec::new();
                    write_record_key(Kind::Equality, class.oid.as_bytes(), &mut key);
                    keys.push(key);
                }
            }
        }
        keys.iter().for_each(|key| emit(key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bindery_model::entry::AttributeDescription;
    use bindery_store::TreeId;

    proptest::proptest! {
        #[test]
        fn the_changed_keys_are_the_difference_of_all_keys(
            values in proptest::collection::vec(("[abAB ]{1,5}|top|person|inetOrgPerson", 0..2_usize, 0..8_u8), 0..30),
            is_of_classes: bool,
        ) {
            let schema = Schema::shipped();
            let id = |name: &str| schema.attribute_id(name.as_bytes()).unwrap();
            let names = if is_of_classes { ["objectClass"; 3] } else { ["name", "cn", "sn"] };
            let [attribute, first, second] = names.map(id);
            let (tree, building) = (TreeId(0), IndexTypes::default());
            let ready = IndexTypes::ALL.into_iter().fold(building, |all, (one, _)| all.or(one));
            let index = Index { attribute, tree, ready, building, next_id: 0, removed: None, begun: 0 };
            let [old, new] = [0, 1].map(|absent| {
                let mut entry: Entry = Entry::new();
                for (value, at, _) in values.iter().filter(|(.., fate)| *fate != absent) {
                    entry.push(AttributeDescription::plain([first, second][*at]), value.clone().into_bytes());
                }
                entry
            });
            for (old, new) in [(&old, &new), (&old, &Entry::new())] {
                let mut found = [Keys::new(), Keys::new()];
                each_changed_key(&index, ready, (old, new), &schema, |key, is_gained| {
                    found[usize::from(is_gained)].insert(key.to_vec());
                });
                let [old, new] = [old, new].map(|entry| entry_keys(&index, ready, entry, &schema));
                assert_eq!(found, [&old - &new, &new - &old]);
            }
        }
    }

    /// The planner relies on this when it scans an equality index for `>=`.
    #[test]
    fn ordered_equality_rules_have_equal_keys() {
        let schema = Schema::shipped();
        let values: [&[u8]; 7] = [
            b"20250101000000Z",
            b"202501010000Z",
            b"42",
            b"-17",
            b"597ae2f6-16a6-1027-98f4-d28b5365dc14",
            b"20250101000000.000000Z#000000#000#000000",
            b"Some  Text",
        ];
        for (equality, ordering) in ORDERED_EQUALITY {
            for value in values {
                assert_eq!(
                    equality.normalize(value, &schema).ok(),
                    ordering.ordering_key(value, &schema).ok(),
                    "{} of {}",
                    equality.name(),
                    value.escape_ascii()
                );
            }
        }
    }
}

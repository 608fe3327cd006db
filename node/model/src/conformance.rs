//! Checks that an entry conforms to the schema (RFC 4512, 2.4 and 3.3).

use std::borrow::Cow;
use std::collections::HashSet;

use crate::entry::{Attribute, Entry};
use crate::error::{SchemaViolation, printable};
use crate::schema::{AttrId, AttributeType, ObjectClass, ObjectClassId, ObjectClassKind, Schema};

/// The class that allows every user attribute (RFC 4512, 4.3).
const EXTENSIBLE_OBJECT_OID: &str = "1.3.6.1.4.1.1466.101.120.111";
/// With more classes than this, removing repeated ones first is worth an allocation.
const REPEATED_CLASSES_MAX: usize = 32;

/// The result of a successful entry check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Checked {
    /// The entry's most specific structural object class.
    pub structural: ObjectClassId,
}

/// Caches the object classes and attribute types of the last valid entry in a series. Most entries
/// are structured like their predecessor, and comparing is cheaper than checking again.
#[derive(Debug, Default)]
pub struct Structure {
    classes: Vec<Vec<u8>>,
    types: Vec<AttrId>,
    structural: Option<ObjectClassId>,
}

impl Structure {
    /// Returns the cached structural class if `entry` has the cached classes and types.
    fn cached_class<V: AsRef<[u8]>>(&self, entry: &Entry<V>, classes: &[V]) -> Option<ObjectClassId> {
        let types = entry.attributes.iter().map(|attribute| attribute.description.id);
        let is_same = self.types.iter().copied().eq(types)
            && self.classes.iter().map(Vec::as_slice).eq(classes.iter().map(AsRef::as_ref));
        self.structural.filter(|_| is_same)
    }
}

impl Schema {
    /// Checks object classes, required and allowed attributes, single-valued attributes, syntaxes
    /// and duplicates. Any entry may have operational attributes, so the caller must control who
    /// writes them.
    pub fn check_entry<V: AsRef<[u8]>>(&self, entry: &Entry<V>) -> Result<Checked, SchemaViolation> {
        let structural = self.check_structure(entry, &[])?;
        self.check_all_values(entry, None)?;
        Ok(Checked { structural })
    }

    /// Runs [`Schema::check_entry`] with a cache. `last` must only ever be used with this schema.
    pub fn check_next_entry<V: AsRef<[u8]>>(
        &self,
        entry: &Entry<V>,
        last: &mut Structure,
    ) -> Result<Checked, SchemaViolation> {
        let classes = self.object_class_attribute().map_or(&[][..], |id| entry.plain_values(id));
        if let Some(structural) = last.cached_class(entry, classes) {
            self.check_all_values(entry, self.object_class_attribute())?;
            return Ok(Checked { structural });
        }
        let checked = self.check_entry(entry)?;
        *last = Structure {
            classes: classes.iter().map(|class| class.as_ref().to_vec()).collect(),
            types: entry.attributes.iter().map(|attribute| attribute.description.id).collect(),
            structural: Some(checked.structural),
        };
        Ok(checked)
    }

    /// Checks the values of all attributes except `known`, which has already been checked.
    fn check_all_values<V: AsRef<[u8]>>(&self, entry: &Entry<V>, known: Option<AttrId>) -> Result<(), SchemaViolation> {
        for attribute in &entry.attributes {
            let description = &attribute.description;
            if Some(description.id) == known && description.options.is_empty() {
                continue;
            }
            let Some(attribute_type) = self.attribute_by_id(description.id) else {
                return Err(SchemaViolation::UnknownAttribute(description.id.0));
            };
            self.check_values(attribute_type, attribute)?;
        }
        Ok(())
    }

    /// Checks the object classes and the attributes that they require and allow. Returns the
    /// structural class. This must run after every change, while unchanged values need no recheck.
    ///
    /// `undecoded` lists the types that the entry has in addition to those in `entry`.
    pub fn check_structure<V: AsRef<[u8]>>(
        &self,
        entry: &Entry<V>,
        undecoded: &[AttrId],
    ) -> Result<ObjectClassId, SchemaViolation> {
        let mut given = self.given_classes(entry)?;
        // Repeated classes are refused later. Until then, each would scan all the others.
        if given.len() > REPEATED_CLASSES_MAX {
            let mut seen = HashSet::new();
            given.retain(|class| seen.insert(class.id));
        }
        let mut all: Vec<ObjectClassId> = Vec::with_capacity(given.iter().map(|own| 1 + own.ancestors.len()).sum());
        for class in &given {
            all.push(class.id);
            all.extend_from_slice(&class.ancestors);
        }
        all.sort_unstable();
        all.dedup();
        let structural = self.structural_class(&given)?;
        for class in given.iter().filter(|class| class.kind == ObjectClassKind::Abstract) {
            if !given.iter().any(|other| other.ancestors.binary_search(&class.id).is_ok()) && class.name() != "top" {
                return Err(SchemaViolation::AbstractClassAlone(class.name().to_owned()));
            }
        }
        let decoded = entry.attributes.iter().map(|attribute| attribute.description.id);
        self.check_attributes(decoded.chain(undecoded.iter().copied()), &all)?;
        Ok(structural)
    }

    fn given_classes<V: AsRef<[u8]>>(&self, entry: &Entry<V>) -> Result<Vec<&ObjectClass>, SchemaViolation> {
        let values = self.object_class_attribute().map_or(&[][..], |id| entry.plain_values(id));
        if values.is_empty() {
            return Err(SchemaViolation::NoObjectClass);
        }
        values
            .iter()
            .map(AsRef::as_ref)
            .map(|value| self.object_class(value).ok_or_else(|| SchemaViolation::UnknownObjectClass(printable(value))))
            .collect()
    }

    /// Returns the structural class that descends from all other structural ones (RFC 4512,
    /// 2.4.2).
    fn structural_class(&self, given: &[&ObjectClass]) -> Result<ObjectClassId, SchemaViolation> {
        let mut lowest: Option<&ObjectClass> = None;
        for &class in given.iter().filter(|class| class.kind == ObjectClassKind::Structural) {
            lowest = match lowest {
                Some(so_far) if self.is_subclass(so_far.id, class.id) => Some(so_far),
                Some(so_far) if !self.is_subclass(class.id, so_far.id) => {
                    return Err(SchemaViolation::TwoStructuralClasses(
                        so_far.name().to_owned(),
                        class.name().to_owned(),
                    ));
                }
                _ => Some(class),
            };
        }
        match lowest.or_else(|| given.iter().copied().find(|class| class.structural_when_alone)) {
            Some(class) => Ok(class.id),
            None => Err(SchemaViolation::NoStructuralClass),
        }
    }

    fn check_attributes(
        &self,
        ids: impl Iterator<Item = AttrId> + Clone,
        classes: &[ObjectClassId],
    ) -> Result<(), SchemaViolation> {
        let mut present = AttributeSet::new(self);
        ids.clone().for_each(|id| present.insert(id));
        let mut allowed = AttributeSet::new(self);
        let mut extensible = false;
        for class in classes.iter().filter_map(|id| self.object_class_by_id(*id)) {
            for &required in &class.must {
                if !present.has(required) {
                    return Err(SchemaViolation::MissingAttribute {
                        class: class.name().to_owned(),
                        attribute: self.attribute_name(required),
                    });
                }
            }
            class.must.iter().chain(&class.may).for_each(|id| allowed.insert(*id));
            extensible |= class.oid == EXTENSIBLE_OBJECT_OID;
        }
        let not_allowed = ids.filter(|id| {
            let operational =
                || self.attribute_by_id(*id).is_some_and(|attribute| extensible || attribute.is_operational());
            !allowed.has(*id) && !operational()
        });
        match not_allowed.min() {
            None => Ok(()),
            Some(id) => Err(match self.attribute_by_id(id) {
                None => SchemaViolation::UnknownAttribute(id.0),
                Some(attribute) => SchemaViolation::AttributeNotAllowed(attribute.name().to_owned()),
            }),
        }
    }

    fn attribute_name(&self, id: AttrId) -> String {
        self.attribute_by_id(id).map_or_else(|| id.0.to_string(), |attribute| attribute.name().to_owned())
    }

    /// Checks the number and syntax of an attribute's values, and that there are no duplicates.
    pub fn check_values<V: AsRef<[u8]>>(
        &self,
        attribute_type: &AttributeType,
        attribute: &Attribute<V>,
    ) -> Result<(), SchemaViolation> {
        let name = || attribute.description.to_text(self).unwrap_or_else(|| attribute_type.name().to_owned());
        let values = &attribute.values;
        match values.len() {
            0 => return Err(SchemaViolation::NoValue(name())),
            2.. if attribute_type.single_value => return Err(SchemaViolation::SingleValued(name())),
            _ => {}
        }
        let refused = |at: usize, source| SchemaViolation::InvalidSyntax { attribute: name(), index: at + 1, source };
        let values = || values.iter().map(AsRef::as_ref).enumerate();
        for (at, value) in values() {
            attribute_type.syntax.validate(value).map_err(|source| refused(at, source))?;
        }
        // A single value cannot be a duplicate, so normalise it only if that could fail.
        let count = attribute.values.len();
        if count == 1 && !attribute_type.equality.is_some_and(|rule| rule.depends_on_schema()) {
            return Ok(());
        }
        let mut seen = Seen::new(count);
        for (at, value) in values() {
            let key = match attribute_type.equality {
                Some(rule) => Cow::Owned(rule.normalize(value, self).map_err(|source| refused(at, source))?),
                None => Cow::Borrowed(value),
            };
            if !seen.insert(key) {
                return Err(SchemaViolation::DuplicateValue { attribute: name(), index: at + 1 });
            }
        }
        Ok(())
    }
}

/// A bit set of attribute IDs, sized for the schema. IDs that do not fit are ignored.
struct AttributeSet(Vec<u64>);

impl AttributeSet {
    fn new(schema: &Schema) -> Self {
        Self(vec![0; schema.max_attribute_id() / 64 + 1])
    }

    fn insert(&mut self, AttrId(id): AttrId) {
        if let Some(word) = self.0.get_mut(id as usize / 64) {
            *word |= 1 << (id % 64);
        }
    }

    fn has(&self, AttrId(id): AttrId) -> bool {
        self.0.get(id as usize / 64).is_some_and(|word| word >> (id % 64) & 1 == 1)
    }
}

/// The keys seen so far in one attribute. For a few keys, a linear scan beats hashing.
enum Seen<'v> {
    Few(Vec<Cow<'v, [u8]>>),
    Many(HashSet<Cow<'v, [u8]>>),
}

impl<'v> Seen<'v> {
    const FEW: usize = 8;

    fn new(values: usize) -> Self {
        if values <= Self::FEW {
            Self::Few(Vec::with_capacity(values))
        } else {
            Self::Many(HashSet::with_capacity(values))
        }
    }

    /// Inserts a key. Returns false if it was already present.
    fn insert(&mut self, key: Cow<'v, [u8]>) -> bool {
        match self {
            Self::Few(keys) if keys.contains(&key) => false,
            Self::Few(keys) => {
                keys.push(key);
                true
            }
            Self::Many(keys) => keys.insert(key),
        }
    }
}

//! The schema: attribute types and object classes (RFC 4512, 4.1).
//!
//! This file defines [`Schema`] and its lookups. A schema file passes through these stages:
//!
//! 1. `text` splits it into definitions, and `parse` parses each one.
//! 2. `pending` expands OID macros.
//! 3. `registry` assigns IDs and adds the definitions, using `compile` to resolve references.
//!
//! `merge` reconciles users' files with the existing definitions before they go into the log.
//! `change` removes and replaces definitions, `shipped` loads the built-in ones, and `subschema`
//! publishes them. [`crate::conformance`] checks entries against a schema.

mod change;
mod compile;
mod lookup;
mod merge;
mod parse;
mod pending;
mod registry;
mod shipped;
mod subschema;
#[cfg(test)]
mod tests;
mod text;

use std::sync::Arc;

pub use lookup::MAX_NAME_BYTES;
pub use merge::{Merge, MergeMode, Merged, Verdict};
pub use registry::Added;
pub use text::slapd_keyword;

use crate::matching_rule::MatchingRule;
use crate::syntax::Syntax;
use lookup::NameMap;

/// The attribute objectClass (RFC 4512, 3.3).
const OBJECT_CLASS_OID: &str = "2.5.4.0";

/// The ID of an attribute type. IDs are assigned in order from 1 and last as long as the type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AttrId(pub u32);

/// The ID of an object class. IDs are assigned in order from 1 and last as long as the class.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ObjectClassId(pub u32);

/// The USAGE of an attribute type (RFC 4512, 2.5.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Usage {
    /// A user attribute.
    UserApplications,
    /// An operational attribute of the directory.
    DirectoryOperation,
    /// An operational attribute shared between servers.
    DistributedOperation,
    /// An operational attribute specific to one server.
    DsaOperation,
}

/// The groups into which an entry's attributes are sorted, in storage order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AttributeGroup {
    ObjectClass,
    /// User attributes other than objectClass.
    User,
    Operational,
}

/// An attribute type with its inherited syntax and rules resolved.
#[derive(Debug, Clone)]
pub struct AttributeType {
    pub id: AttrId,
    pub oid: String,
    /// The primary name comes first. May be empty.
    pub names: Vec<String>,
    /// The DESC text. May be empty.
    pub description: String,
    pub obsolete: bool,
    /// The direct supertype.
    pub superior: Option<AttrId>,
    pub syntax: Syntax,
    /// The suggested minimum upper bound on value length (RFC 4512, 4.1.2). Not enforced.
    pub syntax_bound: Option<u32>,
    pub equality: Option<MatchingRule>,
    pub ordering: Option<MatchingRule>,
    pub substring: Option<MatchingRule>,
    pub single_value: bool,
    /// A collective attribute (RFC 3671).
    pub collective: bool,
    pub no_user_modification: bool,
    pub usage: Usage,
    /// The definition in RFC 4512 syntax, as published in the subschema.
    pub text: String,
}

impl AttributeType {
    /// Returns the primary name, or the OID if there is no name.
    pub fn name(&self) -> &str {
        self.names.first().unwrap_or(&self.oid)
    }

    /// Returns true unless the usage is userApplications.
    pub fn is_operational(&self) -> bool {
        self.usage != Usage::UserApplications
    }
}

/// The kind of an object class (RFC 4512, 2.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ObjectClassKind {
    /// Serves only as a base for other classes.
    Abstract,
    /// Defines the kind of object that an entry represents.
    Structural,
    /// Adds attributes to entries of any structural class.
    Auxiliary,
}

/// An object class with its references resolved.
#[derive(Debug, Clone)]
pub struct ObjectClass {
    pub id: ObjectClassId,
    pub oid: String,
    /// The primary name comes first. May be empty.
    pub names: Vec<String>,
    /// The DESC text. May be empty.
    pub description: String,
    pub obsolete: bool,
    pub kind: ObjectClassKind,
    /// Whether this auxiliary class acts as structural in an entry without a structural class.
    /// posixGroup is structural in RFC 2307 but auxiliary in RFC 2307bis, and real data uses both.
    pub structural_when_alone: bool,
    /// The direct superclasses.
    pub superiors: Vec<ObjectClassId>,
    /// All direct and indirect superclasses, sorted. Excludes the class itself.
    pub ancestors: Vec<ObjectClassId>,
    /// Required attributes, excluding inherited ones.
    pub must: Vec<AttrId>,
    /// Optional attributes, excluding inherited ones.
    pub may: Vec<AttrId>,
    /// The definition in RFC 4512 syntax, as published in the subschema.
    pub text: String,
}

impl ObjectClass {
    /// Returns the primary name, or the OID if there is no name.
    pub fn name(&self) -> &str {
        self.names.first().unwrap_or(&self.oid)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum DefinitionKind {
    AttributeType,
    ObjectClass,
}

/// The persistent form of a definition, from which [`Schema::rebuild`] restores a schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Definition<'a> {
    pub kind: DefinitionKind,
    /// An [`AttrId`] or an [`ObjectClassId`], depending on `kind`.
    pub id: u32,
    /// The definition in RFC 4512 syntax, with OID macros expanded.
    pub text: &'a str,
}

/// A set of attribute types and object classes. Cloning is cheap enough for a schema change but
/// not for every operation, so share it through an `Arc`.
#[derive(Debug, Clone, Default)]
pub struct Schema {
    /// Indexed by ID - 1. A removed definition leaves a hole.
    attributes: Vec<Option<Arc<AttributeType>>>,
    /// Indexed by ID - 1.
    classes: Vec<Option<Arc<ObjectClass>>>,
    attribute_names: NameMap<AttrId>,
    class_names: NameMap<ObjectClassId>,
    /// Indexed by attribute ID - 1. Lists the type and all its subtypes, sorted.
    subtypes: Vec<Vec<AttrId>>,
    /// Indexed like `attributes`. A write needs the group of each of its entry's attributes, and
    /// would otherwise load as many definitions into the processor's cache.
    groups: Vec<Option<AttributeGroup>>,
    object_class: Option<AttrId>,
}

impl Schema {
    /// Creates a schema without definitions.
    pub fn empty() -> Self {
        Self::default()
    }

    /// Looks up an attribute type by name or OID, ignoring case.
    pub fn attribute(&self, name_or_oid: impl AsRef<[u8]>) -> Option<&AttributeType> {
        self.attribute_by_id(self.attribute_id(name_or_oid.as_ref())?)
    }

    /// Looks up an attribute ID by name or OID, ignoring case. Does not allocate.
    pub fn attribute_id(&self, name_or_oid: &[u8]) -> Option<AttrId> {
        self.attribute_names.get(name_or_oid)
    }

    pub fn attribute_by_id(&self, id: AttrId) -> Option<&AttributeType> {
        self.attributes.get(slot(id.0)?)?.as_deref()
    }

    /// Returns the group that an attribute type sorts into, or `None` for an unknown ID.
    pub fn attribute_group(&self, id: AttrId) -> Option<AttributeGroup> {
        *self.groups.get(slot(id.0)?)?
    }

    /// Returns the highest attribute ID in use, or 0 for an empty schema.
    pub fn max_attribute_id(&self) -> usize {
        self.attributes.len()
    }

    /// Returns all attribute types in ID order.
    pub fn attributes(&self) -> impl Iterator<Item = &AttributeType> {
        self.attributes.iter().filter_map(Option::as_deref)
    }

    /// Returns the type and all its subtypes, sorted. The list is empty for an unknown ID.
    pub fn subtypes(&self, id: AttrId) -> &[AttrId] {
        slot(id.0).and_then(|slot| self.subtypes.get(slot)).map_or(&[], Vec::as_slice)
    }

    /// Returns `id` and then its supertypes, the nearest first.
    pub fn supertypes(&self, id: AttrId) -> impl Iterator<Item = AttrId> {
        std::iter::successors(Some(id), |id| self.attribute_by_id(*id)?.superior)
    }

    /// Looks up an object class by name or OID, ignoring case.
    pub fn object_class(&self, name_or_oid: impl AsRef<[u8]>) -> Option<&ObjectClass> {
        self.object_class_by_id(self.object_class_id(name_or_oid.as_ref())?)
    }

    /// Looks up an object class ID by name or OID, ignoring case. Does not allocate.
    pub fn object_class_id(&self, name_or_oid: &[u8]) -> Option<ObjectClassId> {
        self.class_names.get(name_or_oid)
    }

    pub fn object_class_by_id(&self, id: ObjectClassId) -> Option<&ObjectClass> {
        self.classes.get(slot(id.0)?)?.as_deref()
    }

    /// Returns all object classes in ID order.
    pub fn object_classes(&self) -> impl Iterator<Item = &ObjectClass> {
        self.classes.iter().filter_map(Option::as_deref)
    }

    /// Returns the ID of the objectClass attribute, if it is defined.
    pub fn object_class_attribute(&self) -> Option<AttrId> {
        self.object_class
    }

    /// Returns whether `class` is `ancestor` or descends from it.
    pub fn is_subclass(&self, class: ObjectClassId, ancestor: ObjectClassId) -> bool {
        class == ancestor
            || self.object_class_by_id(class).is_some_and(|class| class.ancestors.binary_search(&ancestor).is_ok())
    }

    /// Returns the named classes and their implied superclasses (RFC 4512, 3.3), sorted. Skips
    /// unknown names.
    pub fn expand_object_classes<'v>(&self, values: impl IntoIterator<Item = &'v [u8]>) -> Vec<ObjectClassId> {
        let mut expanded = Vec::new();
        for value in values {
            if let Some(class) = self.object_class(value) {
                expanded.push(class.id);
                expanded.extend_from_slice(&class.ancestors);
            }
        }
        expanded.sort_unstable();
        expanded.dedup();
        expanded
    }

    /// Returns all attribute types and then all object classes, each in ID order.
    pub fn definitions(&self) -> impl Iterator<Item = Definition<'_>> {
        let attributes = self.attributes().map(|attribute| Definition {
            kind: DefinitionKind::AttributeType,
            id: attribute.id.0,
            text: &attribute.text,
        });
        let classes = self.object_classes().map(|class| Definition {
            kind: DefinitionKind::ObjectClass,
            id: class.id.0,
            text: &class.text,
        });
        attributes.chain(classes)
    }
}

fn slot(id: u32) -> Option<usize> {
    usize::try_from(id.checked_sub(1)?).ok()
}

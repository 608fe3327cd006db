//! The names that clients see as they are stored.
//!
//! An answer needs dozens of them. In the schema, each costs three cache misses.

use bindery_model::entry_codec::Templates;
use bindery_model::schema::{AttributeType, Schema};
use hashbrown::HashSet;

/// Returns whether answers may spell the values of `attribute` differently than they are stored.
pub(crate) fn is_respelled(attribute: &AttributeType, schema: &Schema) -> bool {
    attribute.syntax.is_dn_valued() || Some(attribute.id) == schema.object_class_attribute()
}

pub(crate) struct PlainNames {
    /// The attribute types whose values are never respelled.
    pub(crate) attributes: Templates,
    /// The primary names of the object classes.
    pub(crate) classes: HashSet<Box<[u8]>>,
}

impl PlainNames {
    pub(crate) fn of(schema: &Schema) -> PlainNames {
        let plain = schema.attributes().filter(|attribute| !is_respelled(attribute, schema));
        PlainNames {
            attributes: Templates::new(plain.map(|attribute| (attribute.id, attribute.name()))),
            classes: schema.object_classes().map(|class| class.name().as_bytes().into()).collect(),
        }
    }
}

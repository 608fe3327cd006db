//! The names of the attribute types whose values clients see as they are stored.
//!
//! An answer needs one for each attribute. In the schema, that costs three cache misses.

use bindery_model::schema::{AttrId, AttributeType, Schema};

/// Returns whether answers may spell the values of `attribute` differently than they are stored.
pub(crate) fn is_respelled(attribute: &AttributeType, schema: &Schema) -> bool {
    attribute.syntax.is_dn_valued() || Some(attribute.id) == schema.object_class_attribute()
}

pub(crate) struct PlainNames {
    text: String,
    /// The name of attribute `id` lies between `starts[id]` and `starts[id + 1]`.
    starts: Vec<usize>,
}

impl PlainNames {
    pub(crate) fn of(schema: &Schema) -> PlainNames {
        let (mut text, mut starts) = (String::new(), Vec::new());
        for attribute in schema.attributes().filter(|attribute| !is_respelled(attribute, schema)) {
            starts.resize(attribute.id.0 as usize + 1, text.len());
            text.push_str(attribute.name());
        }
        starts.push(text.len());
        PlainNames { text, starts }
    }

    /// Returns `None` if the type is unknown or respelled.
    #[inline]
    pub(crate) fn get(&self, id: AttrId) -> Option<&str> {
        let [start, end] = *self.starts.get(id.0 as usize..)?.first_chunk()?;
        self.text.get(start..end).filter(|name| !name.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_id_has_the_name_that_the_schema_gives_it() {
        for schema in [Schema::empty(), Schema::clone(&Schema::shipped())] {
            let names = PlainNames::of(&schema);
            for id in (0..5000).chain([u32::MAX]).map(AttrId) {
                let plain = schema.attribute_by_id(id).filter(|own| !is_respelled(own, &schema));
                assert_eq!(names.get(id), plain.map(AttributeType::name));
            }
        }
    }
}

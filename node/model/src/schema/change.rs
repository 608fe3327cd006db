//! Removes and replaces definitions. The caller must check whether entries or indexes use them.

use super::pending::{Def, Pending, read};
use super::registry::Added;
use super::{AttrId, AttributeType, Definition, DefinitionKind, ObjectClassId, Schema, parse, slot};
use crate::error::SchemaError;

impl Schema {
    /// Removes a definition and returns its ID. Fails if another definition refers to it.
    pub fn remove(&mut self, kind: DefinitionKind, name_or_oid: &str) -> Result<u32, SchemaError> {
        let fail = |problem| SchemaError { line: 0, problem };
        match kind {
            DefinitionKind::AttributeType => {
                let id = self
                    .attribute_id(name_or_oid.as_bytes())
                    .ok_or_else(|| fail(format!("attribute type {name_or_oid} is not defined")))?;
                self.remove_attribute(id).map_err(fail)?;
                Ok(id.0)
            }
            DefinitionKind::ObjectClass => {
                let id = self
                    .object_class_id(name_or_oid.as_bytes())
                    .ok_or_else(|| fail(format!("object class {name_or_oid} is not defined")))?;
                self.remove_class(id).map_err(fail)?;
                Ok(id.0)
            }
        }
    }

    fn remove_attribute(&mut self, id: AttrId) -> Result<(), String> {
        let in_use = |by: &str| Err(format!("it is in use: {by} refers to it; remove that first"));
        if let Some(subtype) = self.attributes().find(|attribute| attribute.superior == Some(id)) {
            return in_use(subtype.name());
        }
        if let Some(class) = self.object_classes().find(|class| class.must.contains(&id) || class.may.contains(&id)) {
            return in_use(class.name());
        }
        let Some(place) = slot(id.0).filter(|place| *place < self.attributes.len()) else { return Ok(()) };
        let Some(attribute) = self.attributes[place].take() else { return Ok(()) };
        self.groups[place] = None;
        for name in attribute.names.iter().chain([&attribute.oid]) {
            self.attribute_names.remove(name);
        }
        for family in &mut self.subtypes {
            family.retain(|member| *member != id);
        }
        if self.object_class == Some(id) {
            self.object_class = None;
        }
        // Drop trailing holes, so that the next ID is the same as in a rebuilt schema.
        while self.attributes.last().is_some_and(Option::is_none) {
            self.attributes.pop();
            self.subtypes.pop();
            self.groups.pop();
        }
        Ok(())
    }

    fn remove_class(&mut self, id: ObjectClassId) -> Result<(), String> {
        if let Some(class) = self.object_classes().find(|class| class.superiors.contains(&id)) {
            return Err(format!("it is in use: {} descends from it; remove that first", class.name()));
        }
        let place = slot(id.0).filter(|place| *place < self.classes.len());
        let Some(class) = place.and_then(|place| self.classes[place].take()) else { return Ok(()) };
        for name in class.names.iter().chain([&class.oid]) {
            self.class_names.remove(name);
        }
        while self.classes.last().is_some_and(Option::is_none) {
            self.classes.pop();
        }
        Ok(())
    }

    /// Adds definitions like [`Schema::add_text`], except that a definition with a known OID
    /// replaces the old one and keeps its ID. Returns the names of the new and replaced
    /// definitions. On error, the schema is unchanged.
    pub fn replace_text(&mut self, text: &str) -> Result<Added, SchemaError> {
        let mut skipped = Vec::new();
        let mut pending = read(text, &mut skipped)?;
        let mut next_attribute = self.attributes.len();
        let mut next_class = self.classes.len();
        let mut named = Added { skipped, ..Added::default() };
        let mut replaced = Vec::new();
        for one in &mut pending {
            let (kind, known, next, list) = match &one.def {
                Def::Attribute(def) => (
                    DefinitionKind::AttributeType,
                    self.attribute_id(def.oid.as_bytes()).map(|id| id.0),
                    &mut next_attribute,
                    &mut named.attribute_types,
                ),
                Def::Class(def) => (
                    DefinitionKind::ObjectClass,
                    self.object_class_id(def.oid.as_bytes()).map(|id| id.0),
                    &mut next_class,
                    &mut named.object_classes,
                ),
            };
            let number = known.or_else(|| {
                *next += 1;
                u32::try_from(*next).ok()
            });
            one.number = number;
            replaced.extend(number.map(|number| (kind, number)));
            list.push(one.def.name().to_owned());
        }
        named.attribute_types.sort_unstable();
        named.object_classes.sort_unstable();
        *self = self.rebuilt(pending, |definition| {
            (!replaced.contains(&(definition.kind, definition.id))).then(|| definition.text.to_owned())
        })?;
        Ok(named)
    }

    /// Returns the schema with the OIDs of two attribute types exchanged. They keep their IDs.
    ///
    /// # Errors
    /// Fails if another definition refers to one of them by its OID, and no longer fits.
    pub fn with_swapped_oids(&self, [first, second]: [&AttributeType; 2]) -> Result<Schema, SchemaError> {
        self.rebuilt(Vec::new(), |definition| {
            let mut pairs = [(first, second), (second, first)].into_iter();
            let pair =
                pairs.find(|(own, _)| definition.kind == DefinitionKind::AttributeType && definition.id == own.id.0);
            Some(
                pair.map_or_else(
                    || definition.text.to_owned(),
                    |(own, other)| own.text.replacen(&own.oid, &other.oid, 1),
                ),
            )
        })
    }

    /// Builds a schema from `pending` and from the text that `kept` returns for each definition.
    fn rebuilt(
        &self,
        mut pending: Vec<Pending>,
        kept: impl Fn(&Definition<'_>) -> Option<String>,
    ) -> Result<Schema, SchemaError> {
        for definition in self.definitions() {
            let Some(text) = kept(&definition) else { continue };
            let def = match definition.kind {
                DefinitionKind::AttributeType => parse::attribute_type(&text).map(Def::Attribute),
                DefinitionKind::ObjectClass => parse::object_class(&text).map(Def::Class),
            };
            let def = def.map_err(|problem| SchemaError { line: 0, problem })?;
            pending.push(Pending { line: 0, number: Some(definition.id), def });
        }
        let mut schema = Self::empty();
        schema.add_all(pending, &mut Added::default())?;
        Ok(schema)
    }
}

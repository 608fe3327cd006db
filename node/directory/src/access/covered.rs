//! The attributes that a rule covers: its `attrs=` list, resolved against a schema.

use super::rule::Target;
use crate::tree::well_known::EXTENSIBLE_OBJECT;
use bindery_model::entry::{AttributeDescription, covers_options};
use bindery_model::schema::{AttrId, Schema};

/// The attributes that a rule covers.
#[derive(Debug, Clone, Default)]
pub(super) struct Covered {
    /// The rule covers everything, as it does without an `attrs=` list.
    pub(super) all: bool,
    entry: bool,
    children: bool,
    /// Sorted by id.
    ids: Vec<AttrId>,
    /// The attributes of each `!class`. The rule covers all others.
    all_but: Vec<Vec<AttrId>>,
    /// Attributes that are covered only if they have these options.
    tagged: Vec<AttributeDescription>,
}

impl Covered {
    pub(super) fn new(names: &[String], schema: &Schema) -> Result<Covered, String> {
        let mut covered = Covered { all: names.is_empty(), ..Covered::default() };
        for name in names {
            match name.split_at_checked(1) {
                _ if name.eq_ignore_ascii_case("entry") => covered.entry = true,
                _ if name.eq_ignore_ascii_case("children") => covered.children = true,
                // extensibleObject allows every attribute (RFC 4512 4.3).
                Some(("@", class)) if is_extensible(class, schema) => covered.all = true,
                Some(("!", class)) if is_extensible(class, schema) => {}
                Some(("@", class)) => covered.ids.extend(of_class(class, schema)?),
                Some(("!", class)) => covered.all_but.push(of_class(class, schema)?),
                _ if name.contains(';') => {
                    let named =
                        AttributeDescription::parse(name.as_bytes(), schema).map_err(|error| error.to_string())?;
                    // An encoding does not distinguish attributes.
                    let options: Vec<String> = named.options.into_iter().filter(|own| own != "binary").collect();
                    let ids = schema.subtypes(named.id).iter().copied();
                    if options.is_empty() {
                        covered.ids.extend(ids);
                    } else {
                        covered.tagged.extend(ids.map(|id| AttributeDescription { id, options: options.clone() }));
                    }
                }
                _ => {
                    let attribute =
                        schema.attribute(name).ok_or_else(|| format!("there is no attribute type {name:?}"))?;
                    covered.ids.extend(schema.subtypes(attribute.id));
                }
            }
        }
        covered.ids.sort_unstable();
        covered.ids.dedup();
        Ok(covered)
    }

    /// Returns the lists of options with which the rule names an attribute.
    pub(super) fn options(&self, id: AttrId) -> impl Iterator<Item = &Vec<String>> {
        self.tagged.iter().filter(move |own| own.id == id).map(|own| &own.options)
    }

    /// Returns the attributes whose rights the rule can set apart from those of all others.
    pub(super) fn mentioned(&self) -> impl Iterator<Item = AttrId> {
        self.ids.iter().chain(self.all_but.iter().flatten()).copied().chain(self.with_options())
    }

    /// Returns the attributes that the rule names with options.
    pub(super) fn with_options(&self) -> impl Iterator<Item = AttrId> {
        self.tagged.iter().map(|own| own.id)
    }

    pub(super) fn has(&self, item: Item<'_>) -> bool {
        self.all
            || match item {
                // These belong to no class, so any `!class` covers them.
                Item::Entry => self.entry || !self.all_but.is_empty(),
                Item::Children => self.children || !self.all_but.is_empty(),
                Item::Rest => !self.all_but.is_empty(),
                Item::Described(own) => {
                    self.has(Item::Attribute(own.id))
                        || self
                            .options(own.id)
                            .any(|wanted| covers_options(wanted, own.options.iter().map(String::as_str)))
                }
                Item::Attribute(id) => {
                    self.ids.binary_search(&id).is_ok()
                        || self.all_but.iter().any(|class| class.binary_search(&id).is_err())
                }
            }
    }
}

/// Returns whether the `attrs=` list of `target` is valid and covers `attribute` without options.
pub fn covers(target: &Target, attribute: AttrId, schema: &Schema) -> bool {
    Covered::new(&target.attributes, schema).is_ok_and(|covered| covered.has(Item::Attribute(attribute)))
}

pub(super) fn is_extensible(class: &str, schema: &Schema) -> bool {
    schema.object_class(class).is_some_and(|class| class.oid == EXTENSIBLE_OBJECT)
}

/// Returns the sorted ids of the attributes that a class and its superclasses require or allow,
/// including subtypes.
fn of_class(name: &str, schema: &Schema) -> Result<Vec<AttrId>, String> {
    let class = schema.object_class(name).ok_or_else(|| format!("there is no object class {name:?}"))?;
    let ancestors = class.ancestors.iter().filter_map(|id| schema.object_class_by_id(*id));
    let own = std::iter::once(class).chain(ancestors).flat_map(|class| class.must.iter().chain(&class.may));
    let mut ids: Vec<AttrId> = own.flat_map(|id| schema.subtypes(*id)).copied().collect();
    ids.sort_unstable();
    ids.dedup();
    Ok(ids)
}

/// The part of an entry that rights apply to.
#[derive(Debug, Clone, Copy)]
pub(super) enum Item<'a> {
    Entry,
    Children,
    /// An attribute without options.
    Attribute(AttrId),
    Described(&'a AttributeDescription),
    /// The attributes that no rule mentions.
    Rest,
}

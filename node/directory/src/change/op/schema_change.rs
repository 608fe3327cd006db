//! Replaces and drops schema definitions at run time.
//!
//! Stored entries and index keys must stay valid, and apply cannot afford to scan them. A
//! replacement must therefore allow everything that the old definition allowed, and compare values
//! in the same way. A definition can be dropped only if no entry can be using it.

use crate::access::Identity;
use crate::change::batch::{Batch, require_bootstrapped};
use crate::change::context::Context;
use crate::command::{Command, Done, Operation, SchemaAdd, SchemaDrop};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::index::definition::Indexes;
use crate::index::posting;
use crate::index::record::{Kind, record_key};
use crate::index::types::IndexTypes;
use crate::settings::Configuration;
use crate::settings::{Settings, Unique};
use crate::state::meta::{self, ATTRIBUTE_TYPE, OBJECT_CLASS};
use crate::state::view::ReadView;
use crate::tree::out_of_line;
use crate::tree::records::Records;
use crate::tree::tables::{self, ID2ENTRY};
use crate::tree::well_known::EXTENSIBLE_OBJECT;
use bindery_model::dn::{Dn, Rdn};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::matching::MatchingRule;
use bindery_model::schema::{AttrId, AttributeType, DefinitionKind, ObjectClass, Schema};
use std::sync::Arc;

/// Builds the command that replaces definitions with those in `text` and adds any new ones.
///
/// # Errors
/// Fails if access is denied, or if a definition is invalid or incompatible with the old one.
pub fn prepare_replace(view: &ReadView, identity: &Identity, text: String) -> Result<Command, OpError> {
    identity.require_admin("change the schema")?;
    keeps_spelling(view, &replaced(view.schema(), &text)?)?;
    Ok(Command::new(identity, Operation::SchemaReplace(SchemaAdd { text })))
}

/// Refuses another first name for an attribute that a pattern in the access rules may spell out.
/// Patterns see only that name in a DN, so the rule would silently stop matching.
fn keeps_spelling(view: &ReadView, next: &Schema) -> Result<(), OpError> {
    let rules = view.settings().custom_access_rules().unwrap_or_default().to_ascii_lowercase();
    for before in view.schema().attributes().filter(|_| rules.contains("regex")) {
        let name = before.name();
        let is_renamed = next.attribute_by_id(before.id).is_some_and(|after| !after.name().eq_ignore_ascii_case(name));
        if is_renamed && rules.contains(&name.to_ascii_lowercase()) {
            return refuse(format!(
                "patterns in the access rules may rely on the name {name}; keep it as the first name"
            ));
        }
    }
    Ok(())
}

/// Builds the command that drops a definition. Scans the whole directory.
///
/// # Errors
/// Fails if access is denied, or if the definition is unknown, built in or possibly in use.
pub fn prepare_drop(
    view: &ReadView,
    identity: &Identity,
    kind: DefinitionKind,
    name: &str,
) -> Result<Command, OpError> {
    identity.require_admin("change the schema")?;
    // Apply must not repeat this check, because other versions may ship a different schema.
    let shipped = Schema::shipped();
    let is_shipped = match kind {
        DefinitionKind::AttributeType => {
            view.schema().attribute(name).is_some_and(|own| shipped.attribute(&own.oid).is_some())
        }
        DefinitionKind::ObjectClass => {
            view.schema().object_class(name).is_some_and(|own| shipped.object_class(&own.oid).is_some())
        }
    };
    if is_shipped {
        return refuse(format!("{name} belongs to the server; only your own definitions can be dropped"));
    }
    dropped(view.store(), view.schema(), view.indexes(), kind, name, |what, advice| format!("{what}; {advice}"))?;
    refuse_named(view, kind, name)?;
    let kind = match kind {
        DefinitionKind::AttributeType => ATTRIBUTE_TYPE,
        DefinitionKind::ObjectClass => OBJECT_CLASS,
    };
    Ok(Command::new(identity, Operation::SchemaDrop(SchemaDrop { kind, name: name.to_owned() })))
}

/// Refuses the drop if a value uses a name of the definition, in a DN or instead of an OID.
/// That value could no longer be normalised.
///
/// The scan misses concurrent writes. Repeating it in apply would stall every node.
fn refuse_named(view: &ReadView, kind: DefinitionKind, name: &str) -> Result<(), OpError> {
    let schema = view.schema();
    let attribute = schema.attribute_id(name.as_bytes()).filter(|_| kind == DefinitionKind::AttributeType);
    let class = schema.object_class_id(name.as_bytes()).filter(|_| kind == DefinitionKind::ObjectClass);
    let is_attribute = |name: &[u8]| attribute.is_some() && schema.attribute_id(name) == attribute;
    let in_dn = |value: &[u8]| {
        let uses = |dn: Dn| dn.rdns().iter().flat_map(Rdn::avas).any(|ava| is_attribute(ava.attribute().as_bytes()));
        Dn::parse(value).is_ok_and(uses)
    };
    let as_oid = |value: &[u8]| {
        let value = value.trim_ascii();
        value.first().is_some_and(u8::is_ascii_alphabetic)
            && schema.object_class_id(value).map_or_else(|| is_attribute(value), |own| Some(own) == class)
    };
    let inconsistent = |id: u64, what: String| DirectoryError::inconsistent(format!("entry {id}: {what}"));
    let find = || -> Result<Option<(u64, AttrId)>, DirectoryError> {
        let mut cursor = view.store().cursor(ID2ENTRY);
        let mut found = cursor.seek_first()?;
        while found {
            let id = tables::parse_u64(cursor.key()).unwrap_or_default();
            let entry = StoredEntry::parse(cursor.value()).map_err(|error| inconsistent(id, error.to_string()))?;
            for own in entry.attributes() {
                let names: &dyn Fn(&[u8]) -> bool = match schema.attribute_by_id(own.id()) {
                    Some(known) if attribute.is_some() && known.syntax.is_dn_valued() => &in_dn,
                    Some(known) if known.equality == Some(MatchingRule::ObjectIdentifierMatch) => &as_oid,
                    _ => continue,
                };
                let named = own.values().any(names)
                    || own.out_of_line().is_some() && out_of_line::any_of(view.store(), id, &own, names)?;
                if named {
                    return Ok(Some((id, own.id())));
                }
            }
            found = cursor.next()?;
        }
        Ok(None)
    };
    let Some((id, holder)) = find()? else { return Ok(()) };
    let dn = view.dn_of(id)?.unwrap_or_default();
    let is_dn = schema.attribute_by_id(holder).is_some_and(|own| own.syntax.is_dn_valued());
    refuse(match schema.attribute(name).filter(|_| is_dn) {
        Some(own) => format!("a value of {dn} is a name with {}; change or delete that value first", own.name()),
        None => format!("a value of {dn} uses the name {name}; change or delete that value first"),
    })
}

fn refuse<T>(what: String) -> Result<T, OpError> {
    Err(OpError::new(OpErrorKind::UnwillingToPerform, what))
}

/// Returns `schema` with the definitions of `text`. Refuses incompatible replacements.
fn replaced(schema: &Schema, text: &str) -> Result<Schema, OpError> {
    let mut next = schema.clone();
    next.replace_text(text).map_err(|error| OpError::new(OpErrorKind::ConstraintViolation, error.to_string()))?;
    for before in schema.attributes() {
        if let Some(after) = next.attribute_by_id(before.id) {
            fits_attribute(before, after)?;
        }
    }
    for before in schema.object_classes() {
        if let Some(after) = next.object_class_by_id(before.id) {
            fits_class(before, after)?;
        }
    }
    Ok(next)
}

/// Refuses to remove a name. Stored DNs contain attribute names, and `objectClass` values contain
/// class names.
fn keeps_names(name: &str, before: &[String], after: &[String]) -> Result<(), OpError> {
    match before.iter().find(|old| !after.iter().any(|new| new.eq_ignore_ascii_case(old))) {
        Some(gone) => refuse(format!("{name}: entries may use the name {gone}; keep it beside the new ones")),
        None => Ok(()),
    }
}

/// Checks that stored values and index keys keep their meaning under the new definition.
fn fits_attribute(before: &AttributeType, after: &AttributeType) -> Result<(), OpError> {
    let compared = |attribute: &AttributeType| {
        (
            attribute.superior,
            attribute.syntax,
            attribute.equality,
            attribute.ordering,
            attribute.substring,
            attribute.usage,
        )
    };
    if compared(before) != compared(after) {
        return refuse(format!(
            "{}: superior, syntax, matching rules and usage must stay, since entries may have values; define a new attribute type",
            before.name()
        ));
    }
    if after.single_value && !before.single_value {
        return refuse(format!("{}: entries may have several values already", before.name()));
    }
    keeps_names(before.name(), &before.names, &after.names)
}

/// Checks that every entry that is valid under `before` is also valid under `after`.
fn fits_class(before: &ObjectClass, after: &ObjectClass) -> Result<(), OpError> {
    if (before.kind, &before.superiors) != (after.kind, &after.superiors) {
        return refuse(format!("{}: its kind and its superclasses must stay", before.name()));
    }
    if after.must.iter().any(|attribute| !before.must.contains(attribute)) {
        return refuse(format!(
            "{}: entries may lack what it would require now; allow it instead (MAY)",
            before.name()
        ));
    }
    if before.structural_when_alone && !after.structural_when_alone {
        return refuse(format!(
            "{}: entries may have no other structural class; keep X-STRUCTURAL-WHEN-ALONE",
            before.name()
        ));
    }
    let mut allowed = before.must.iter().chain(&before.may);
    if !allowed.all(|attribute| after.must.contains(attribute) || after.may.contains(attribute)) {
        return refuse(format!("{}: entries may have what it would not allow any more", before.name()));
    }
    keeps_names(before.name(), &before.names, &after.names)
}

/// Returns `schema` without the definition `name`. Refuses one that may be in use.
///
/// `word` turns a reason and its advice into the refusal. Apply must omit the advice, because its
/// texts cannot change.
fn dropped(
    records: &impl Records,
    schema: &Schema,
    indexes: &Indexes,
    kind: DefinitionKind,
    name: &str,
    word: fn(String, &str) -> String,
) -> Result<Schema, Stop> {
    let refused = |what: String| -> Result<Schema, Stop> { Ok(refuse(what)?) };
    let mut next = schema.clone();
    next.remove(kind, name).map_err(|error| OpError::new(OpErrorKind::UnwillingToPerform, error.to_string()))?;
    match kind {
        DefinitionKind::AttributeType => {
            let attribute = schema.attribute(name).expect("it has been removed");
            if indexes.find(attribute.id).is_some() {
                return refused(format!("{name} has indexes; drop them first"));
            }
            // Operational attributes need no object class to allow them.
            if attribute.is_operational() {
                return refused(word(format!("{name} is operational, so that any entry may have it"), "keep it"));
            }
            // No class allows the attribute, so only an extensibleObject can have it (RFC 4512
            // 4.3).
            if entries_of(records, schema, indexes, EXTENSIBLE_OBJECT)? > 0 {
                let advice = "keep it, or remove that class from all entries first";
                return refused(word(format!("entries of class extensibleObject may have {name}"), advice));
            }
        }
        DefinitionKind::ObjectClass => {
            let entries = entries_of(records, schema, indexes, name)?;
            if entries > 0 {
                let advice = "delete them, or remove the class from them, first";
                return refused(word(format!("{entries} entries are of class {name}"), advice));
            }
        }
    }
    Ok(next)
}

/// Counts the entries of an object class, using the equality index on `objectClass`.
fn entries_of(records: &impl Records, schema: &Schema, indexes: &Indexes, class: &str) -> Result<u64, Stop> {
    let Some(class) = schema.object_class(class) else { return Ok(0) };
    let tree = schema.object_class_attribute().and_then(|id| indexes.ready(id, IndexTypes::EQUALITY));
    let Some(tree) = tree else {
        let what =
            "an equality index on objectClass is needed to know who uses it: \"bindery index add objectClass eq\"";
        return Ok(refuse(what.to_owned())?);
    };
    let key = record_key(Kind::Equality, class.oid.as_bytes());
    Ok(posting::count(records, tree, &key)?)
}

pub(crate) fn replace(batch: &mut Batch, context: &Context, replace: SchemaAdd) -> Result<Done, Stop> {
    context.require_admin("change the schema")?;
    require_bootstrapped(batch)?;
    let next = replaced(&batch.config.schema, &replace.text)?;
    put(batch, context, next)
}

pub(crate) fn drop(batch: &mut Batch, context: &Context, drop: SchemaDrop) -> Result<Done, Stop> {
    context.require_admin("change the schema")?;
    require_bootstrapped(batch)?;
    let kind = match drop.kind {
        ATTRIBUTE_TYPE => DefinitionKind::AttributeType,
        OBJECT_CLASS => DefinitionKind::ObjectClass,
        _ => return Err(OpError::new(OpErrorKind::Protocol, "this is no kind of definition").into()),
    };
    // `dropped` reads the `objectClass` index, which must include the changes of this batch.
    batch.deltas.write(&mut batch.txn)?;
    let next = dropped(&batch.txn, &batch.config.schema, &batch.config.indexes, kind, &drop.name, |what, _| what)?;
    put(batch, context, next)
}

/// Puts `schema` in force and parses the settings again with it, as a node would after a restart.
pub(crate) fn put(batch: &mut Batch, context: &Context, schema: Schema) -> Result<Done, Stop> {
    // Definitions that the settings use must remain, or the directory could not be reopened.
    Unique::checked(&batch.config.settings, &schema, &batch.config.indexes)?;
    let settings = Settings::from_record(batch.config.settings.record().clone(), &schema).map_err(|error| {
        OpError::new(OpErrorKind::UnwillingToPerform, format!("a suffix or the administrator's name needs it: {error}"))
    })?;

    meta::save_schema(&mut batch.txn, Some(&batch.config.schema), &schema)?;
    batch.state.schema_time_us = context.time_us;
    let indexes = batch.config.indexes.clone();
    batch.set_configuration(Configuration::new(
        Arc::new(schema),
        Arc::new(settings),
        indexes,
        batch.state.feature_level,
    ));
    Ok(Done { definitions: 1, ..Done::default() })
}

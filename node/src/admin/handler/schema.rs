//! Lists, adds, replaces and drops schema definitions.

use std::collections::{BTreeMap, HashSet};
use std::sync::LazyLock;

use bindery_directory::command::Command;
use bindery_directory::op::{schema_add, schema_change};
use bindery_directory::{ACCESS_RULES, Identity, KNOWN_SETTINGS, KnownSetting, OpError, ReadView};
use bindery_model::schema::{AttributeType, DefinitionKind, Merge, MergeMode, Merged, ObjectClass, Schema, Verdict};
use bindery_proto::admin::add_schema_request::File;
use bindery_proto::admin::schema_definition::Kind;
use bindery_proto::admin::{AddSchemaReply, SchemaDefinition};
use tonic::Status;

use crate::admin::convert;

/// gRPC sends an error in a header, which is limited to a few KiB.
const ERROR_LINE_CHARS: usize = 800;
/// A file of another server can lack the matching rules of hundreds of attributes.
const SAME_CAVEATS_MAX: usize = 10;

/// The OIDs of the built-in definitions.
static SHIPPED: LazyLock<HashSet<String>> = LazyLock::new(|| {
    let schema = Schema::shipped();
    let attributes = schema.attributes().map(|attribute| attribute.oid.clone());
    attributes.chain(schema.object_classes().map(|class| class.oid.clone())).collect()
});

/// Returns the definitions called `name`, or all of them if `name` is empty. An attribute type and
/// an object class can have the same name.
pub fn definitions(schema: &Schema, name: &str) -> Result<Vec<SchemaDefinition>, Status> {
    if name.is_empty() {
        return Ok(schema.attributes().map(attribute_type).chain(schema.object_classes().map(object_class)).collect());
    }
    let attribute = schema.attribute(name).map(attribute_type);
    let found: Vec<_> = attribute.into_iter().chain(schema.object_class(name).map(object_class)).collect();
    if found.is_empty() {
        return Err(unknown(name));
    }
    Ok(found)
}

/// Returns the effect of `files`, and the command that has it unless there is nothing to do. It is
/// a single command, so that a crash cannot leave some of the files out.
pub fn prepare(view: &ReadView, files: &[File], replace: bool) -> Result<(AddSchemaReply, Option<Command>), Status> {
    let mut merge = Merge::new(view.schema().as_ref().clone());
    let mode = if replace { MergeMode::Replace } else { MergeMode::Add };
    let mut reply = AddSchemaReply::default();
    let mut sources = Vec::new();
    for file in files {
        let merged = merge.whole_file(&file.text, mode).map_err(|error| invalid(&format!("{}: {error}", file.name)))?;
        reply.warnings.extend(merge.skipped().iter().map(|what| format!("{}: {what}", file.name)));
        if merged.is_empty() {
            reply.warnings.push(format!("{}: the file defines no attribute type and no object class", file.name));
        }
        reply.warnings.extend(caveats(&file.name, &merged));
        for one in merged {
            let source = format!("{}: line {}", file.name, one.line);
            count(&one, &source, &mut reply);
            sources.push((one.name, source));
        }
    }
    if let (true, Some(why)) = (sources.is_empty(), reply.warnings.last()) {
        return Err(invalid(&format!(
            "{why}\nuse OpenLDAP's .schema format, cn=config LDIF or subschema LDIF (entries are for \"bindery load\")"
        )));
    }
    let command = match merge.changes() {
        text if text.is_empty() => return Ok((reply, None)),
        text if replace || reply.widened > 0 => schema_change::prepare_replace(view, &Identity::Admin, text),
        text => schema_add::prepare(view, &Identity::Admin, text),
    };
    let command = command.map_err(|error| {
        // The refusal of a replacement begins with the name of the definition.
        let message = error.to_string();
        let blamed = sources.iter().rfind(|(name, _)| message.split(':').next() == Some(name.as_str()));
        convert::of_refusal_at(blamed.map_or("", |(_, source)| source.as_str()), error)
    })?;
    Ok((reply, Some(command)))
}

fn caveats(file: &str, merged: &[Merged]) -> Vec<String> {
    let (mut lines, mut counts) = (Vec::new(), BTreeMap::<_, usize>::new());
    for Merged { line, name, caveat, .. } in merged {
        let Some(caveat) = caveat else { continue };
        let count = counts.entry(caveat).or_default();
        *count += 1;
        if *count <= SAME_CAVEATS_MAX {
            lines.push(format!("{file}: line {line}: {name}: {caveat}"));
        }
    }
    for (caveat, count) in counts.into_iter().filter(|(_, count)| *count > SAME_CAVEATS_MAX) {
        lines.push(format!("{file}: likewise for each of {} more: {caveat}", count - SAME_CAVEATS_MAX));
    }
    lines
}

fn count(merged: &Merged, source: &str, reply: &mut AddSchemaReply) {
    let name = &merged.name;
    match (&merged.verdict, merged.kind) {
        (Verdict::Present, _) => reply.present += 1,
        (Verdict::Widened(how), _) => {
            reply.widened += 1;
            reply.warnings.push(format!("{source}: the built-in {name} now {how}"));
        }
        (_, DefinitionKind::AttributeType) => reply.attribute_types += 1,
        (_, DefinitionKind::ObjectClass) => reply.object_classes += 1,
    }
}

fn invalid(why: &str) -> Status {
    let lines: Vec<String> = why.lines().map(|line| line.chars().take(ERROR_LINE_CHARS).collect()).collect();
    Status::invalid_argument(format!("{}; nothing was changed", lines.join("\n")))
}

/// Returns the command that drops the definition called `name`.
pub fn prepare_drop(view: &ReadView, name: &str) -> Result<Command, Status> {
    let schema = view.schema();
    let kind = match (schema.attribute(name), schema.object_class(name)) {
        (Some(_), None) => DefinitionKind::AttributeType,
        (None, Some(_)) => DefinitionKind::ObjectClass,
        (None, None) => return Err(unknown(name)),
        (Some(attribute), Some(class)) => {
            let (attribute, class) = (&attribute.oid, &class.oid);
            let what = format!("{name} is an attribute type ({attribute}) and an object class ({class}): use the OID");
            return Err(Status::invalid_argument(what));
        }
    };
    // Apply words this refusal too, so it cannot change at its source.
    let without_line =
        |error: OpError| OpError { diagnostic: error.diagnostic.trim_start_matches("line 0: ").to_owned(), ..error };
    let command = schema_change::prepare_drop(view, &Identity::Admin, kind, name);
    let command = command.map_err(|error| convert::of_refusal(without_line(error)))?;
    match setting_that_needs(view, kind, name) {
        Some(setting) => {
            Err(Status::failed_precondition(format!("the setting {setting} names {name}; change it first")))
        }
        None => Ok(command),
    }
}

/// Returns a setting that would be invalid without the definition. Access rules may outlive it.
fn setting_that_needs(view: &ReadView, kind: DefinitionKind, name: &str) -> Option<&'static str> {
    let (before, mut after) = (view.schema(), view.schema().as_ref().clone());
    after.remove(kind, name).ok()?;
    let breaks = |known: &&KnownSetting| {
        let value = view.settings().value(known.name).filter(|_| known.name != ACCESS_RULES);
        value.is_some_and(|value| known.check(value, before).is_ok() && known.check(value, &after).is_err())
    };
    KNOWN_SETTINGS.iter().find(breaks).map(|known| known.name)
}

fn unknown(name: &str) -> Status {
    Status::not_found(format!("the schema defines no {name:?}; \"bindery schema list\" shows all definitions"))
}

fn attribute_type(attribute: &AttributeType) -> SchemaDefinition {
    definition(Kind::AttributeType, &attribute.oid, &attribute.names, &attribute.text)
}

fn object_class(class: &ObjectClass) -> SchemaDefinition {
    definition(Kind::ObjectClass, &class.oid, &class.names, &class.text)
}

fn definition(kind: Kind, oid: &str, names: &[String], text: &str) -> SchemaDefinition {
    SchemaDefinition {
        kind: kind.into(),
        oid: oid.to_owned(),
        names: names.to_vec(),
        text: text.to_owned(),
        shipped: SHIPPED.contains(oid),
    }
}

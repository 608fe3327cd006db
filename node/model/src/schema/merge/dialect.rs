//! The schema dialects of other servers.

use super::widen::names;
use crate::error::SchemaError;
use crate::schema::compile::WHEN_ALONE;
use crate::schema::parse::{AttributeDef, ClassDef};
use crate::schema::pending::Def;
use crate::schema::{ObjectClassKind, Schema};
use crate::syntax::Syntax;

/// Refuses the formats that describe each definition in an entry of its own.
pub(super) fn refuse_foreign(text: &str) -> Result<(), SchemaError> {
    for (line, content) in (1..).zip(text.lines()) {
        let server = match content.split_once(':').map(|(name, _)| name.to_ascii_lowercase()).as_deref() {
            Some("attributeid" | "governsid") => "Active Directory",
            Some("m-oid") => "ApacheDS",
            _ => continue,
        };
        let problem = format!(
            "this is the schema format of {server}, which Bindery cannot read; use the vendor's file for OpenLDAP, or \
             the attributeTypes and objectClasses values of that server's subschema entry"
        );
        return Err(SchemaError { line, problem });
    }
    Ok(())
}

/// Rewrites a new definition so that it means what it meant to 389 Directory Server.
pub(super) fn from_389(def: &mut Def, schema: &Schema) {
    match def {
        Def::Attribute(def) if def.superior.is_none() => imply_rules(def),
        Def::Class(def) if def.kind != ObjectClassKind::Abstract => allow_combinations(def, schema),
        _ => {}
    }
}

/// Warns about a new definition that 389 and OpenDJ would compare by its syntax. Opaque values
/// commonly have no rule in any server.
pub(super) fn missing_rule(def: &Def) -> Option<&'static str> {
    let Def::Attribute(def) = def else { return None };
    let is_comparable = family_of_syntax(def).is_some_and(|family| family != "octetString");
    (def.superior.is_none() && def.equality.is_none() && is_comparable).then_some(
        "it has no EQUALITY, so equality filters find nothing; if you need them, drop it before you load entries, and \
         add it with one (see docs/schema.md)",
    )
}

/// Returns what the names of the usual matching rules for an attribute's syntax begin with.
fn family_of_syntax(def: &AttributeDef) -> Option<&'static str> {
    Some(match Syntax::from_oid(def.syntax.as_deref()?)? {
        Syntax::DirectoryString | Syntax::PrintableString => "caseIgnore",
        Syntax::Ia5String => "caseExactIA5",
        Syntax::TelephoneNumber => "telephoneNumber",
        Syntax::NumericString => "numericString",
        Syntax::Integer => "integer",
        Syntax::GeneralizedTime => "generalizedTime",
        Syntax::DistinguishedName => "distinguishedName",
        Syntax::Boolean => "boolean",
        Syntax::OctetString => "octetString",
        _ => return None,
    })
}

/// 389 compares values by their syntax wherever the definition names no rule. Here, the other
/// rules must treat case as the equality rule does.
fn imply_rules(def: &mut AttributeDef) {
    const ORDERED: [&str; 5] = ["caseIgnore", "caseExact", "numericString", "integer", "generalizedTime"];
    const WITH_SUBSTRINGS: [&str; 6] =
        ["caseIgnore", "caseExact", "caseIgnoreIA5", "caseExactIA5", "telephoneNumber", "numericString"];
    let Some(family) = family_of_syntax(def) else { return };
    let equality = def.equality.get_or_insert_with(|| format!("{family}Match"));
    let rule = |families: &[&str], kind: &str| {
        let family = families.iter().find(|own| equality.eq_ignore_ascii_case(&format!("{own}Match")))?;
        Some(format!("{family}{kind}Match"))
    };
    def.ordering = def.ordering.take().or_else(|| rule(&ORDERED, "Ordering"));
    def.substring = def.substring.take().or_else(|| rule(&WITH_SUBSTRINGS, "Substrings"));
}

/// 389 ignores the kind of a class, and its own entries combine structural classes freely.
fn allow_combinations(def: &mut ClassDef, schema: &Schema) {
    let structural =
        |name: &String| schema.object_class(name).filter(|class| class.kind == ObjectClassKind::Structural);
    let parents: Vec<_> = def.superiors.iter().filter_map(structural).collect();
    if def.kind == ObjectClassKind::Structural && !parents.is_empty() {
        // Its entries must still match a filter on the superclass.
        return;
    }
    // An auxiliary class cannot inherit from a structural one, so copy the attributes.
    for id in parents.iter().flat_map(|parent| parent.ancestors.iter().chain([&parent.id])) {
        if let Some(class) = schema.object_class_by_id(*id) {
            def.must.extend(names(schema, &class.must));
            def.may.extend(names(schema, &class.may));
        }
    }
    def.superiors.retain(|name| structural(name).is_none());
    def.kind = ObjectClassKind::Auxiliary;
    def.extensions.push((WHEN_ALONE.to_owned(), vec!["TRUE".to_owned()]));
}

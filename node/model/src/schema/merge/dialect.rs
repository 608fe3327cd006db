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

/// 389 compares values by their syntax if the definition names no rule.
fn imply_rules(def: &mut AttributeDef) {
    let (family, is_ordered, has_substrings) = match def.syntax.as_deref().and_then(Syntax::from_oid) {
        Some(Syntax::DirectoryString | Syntax::PrintableString) => ("caseIgnore", true, true),
        Some(Syntax::Ia5String) => ("caseExactIA5", false, true),
        Some(Syntax::TelephoneNumber) => ("telephoneNumber", false, true),
        Some(Syntax::NumericString) => ("numericString", true, true),
        Some(Syntax::Integer) => ("integer", true, false),
        Some(Syntax::GeneralizedTime) => ("generalizedTime", true, false),
        Some(Syntax::DistinguishedName) => ("distinguishedName", false, false),
        Some(Syntax::Boolean) => ("boolean", false, false),
        Some(Syntax::OctetString) => ("octetString", false, false),
        _ => return,
    };
    let equality = format!("{family}Match");
    if def.equality.get_or_insert_with(|| equality.clone()).eq_ignore_ascii_case(&equality) {
        def.ordering = def.ordering.take().or(is_ordered.then(|| format!("{family}OrderingMatch")));
        def.substring = def.substring.take().or(has_substrings.then(|| format!("{family}SubstringsMatch")));
    }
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

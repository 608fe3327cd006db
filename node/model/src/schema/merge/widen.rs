//! Finds a definition that allows everything that two variants allow.
//!
//! Stored entries and index keys must stay valid, so the OID, syntax, matching rules, kind and
//! superiors of the existing definition never change.

use super::mode::MergeMode;
use crate::matching_rule::MatchingRule;
use crate::schema::compile::WHEN_ALONE;
use crate::schema::pending::Def;
use crate::schema::{AttrId, AttributeType, ObjectClass, ObjectClassId, ObjectClassKind, Schema, parse};
use crate::syntax::Syntax;

pub(super) struct Union {
    pub def: Def,
    /// Empty if the existing definition is wide enough.
    pub changes: Vec<String>,
    pub caveat: Option<&'static str>,
}

/// Widens the attribute type that has the ID of `given`. Returns `None` if the two conflict.
pub(super) fn attribute(schema: &Schema, given: &AttributeType, mode: MergeMode) -> Option<Union> {
    let own = schema.attribute_by_id(given.id)?;
    let mut def = parse::attribute_type(&own.text).ok()?;
    let is_text = |syntax| matches!(syntax, Syntax::DirectoryString | Syntax::Ia5String);
    // 389 uses these two in place of the syntaxes that it lacks.
    let is_placeholder = mode == MergeMode::Import389
        && own.syntax != given.syntax
        && !is_text(own.syntax)
        && matches!(given.syntax, Syntax::DirectoryString | Syntax::OctetString);
    // Each server has its own definitions of the attributes that it maintains.
    let is_servers = own.is_operational() && (given.is_operational() || mode == MergeMode::Import389);
    if is_placeholder || is_servers {
        return Some(Union { def: Def::Attribute(def), changes: Vec::new(), caveat: None });
    }
    let rules = [(own.equality, given.equality), (own.ordering, given.ordering), (own.substring, given.substring)];
    let syntax_fits = own.syntax == given.syntax
        || is_text(own.syntax) && (is_text(given.syntax) || given.syntax == Syntax::PrintableString);
    let rules_fit = rules.iter().all(|(own, given)| own.zip(*given).is_none_or(|(own, given)| are_alike(own, given)));
    if !syntax_fits || !rules_fit || own.collective != given.collective || given.is_operational() {
        return None;
    }
    let caveats = [
        (own.is_operational(), "Bindery's definition is operational, so clients must ask for it by name"),
        (
            own.syntax == Syntax::Ia5String && given.syntax == Syntax::DirectoryString,
            "Bindery's definition allows only ASCII values",
        ),
        (
            rules.iter().any(|(own, given)| own.is_none() && given.is_some()),
            "Bindery's definition lacks a matching rule, so some filters find nothing",
        ),
        (given.superior.is_some() && given.superior != own.superior, "Bindery's definition lacks this supertype"),
    ];
    let mut changes = Vec::new();
    if own.single_value && !given.single_value && !own.is_operational() {
        def.single_value = false;
        changes.push("allows several values".to_owned());
    }
    changes.extend(add_names(&mut def.names, &given.names));
    let caveat = caveats.into_iter().find_map(|(applies, text)| applies.then_some(text));
    Some(Union { def: Def::Attribute(def), changes, caveat })
}

/// Returns whether two rules give the same results for ASCII values.
fn are_alike(one: MatchingRule, other: MatchingRule) -> bool {
    one.name().replace("IA5", "") == other.name().replace("IA5", "")
}

/// Widens the class that has the ID of `given`. Returns `None` if the two conflict.
pub(super) fn class(schema: &Schema, given: &ObjectClass) -> Option<Union> {
    let own = schema.object_class_by_id(given.id)?;
    let mut def = parse::object_class(&own.text).ok()?;
    let top = schema.object_class_id(b"top");
    let below_top = |class: &ObjectClass| -> Vec<ObjectClassId> {
        class.ancestors.iter().copied().filter(|id| Some(*id) != top).collect()
    };
    let stands_alone = own.kind == ObjectClassKind::Auxiliary
        && (given.kind == ObjectClassKind::Structural || given.structural_when_alone);
    if below_top(own) != below_top(given) || own.kind != given.kind && !stands_alone {
        return None;
    }
    let mut changes = Vec::new();
    if stands_alone && !own.structural_when_alone {
        def.extensions.push((WHEN_ALONE.to_owned(), vec!["TRUE".to_owned()]));
        changes.push("needs no other structural class".to_owned());
    }
    let ancestors = || own.ancestors.iter().filter_map(|id| schema.object_class_by_id(*id));
    let is_required = |id: &AttrId| ancestors().chain([given]).any(|class| class.must.contains(id));
    let is_allowed = |id: &AttrId| {
        ancestors().chain([own]).any(|class| class.must.contains(id) || class.may.contains(id))
            || schema.attribute_by_id(*id).is_some_and(AttributeType::is_operational)
    };
    let (must, optional): (Vec<AttrId>, Vec<AttrId>) = own.must.iter().copied().partition(is_required);
    let more: Vec<AttrId> = given.must.iter().chain(&given.may).copied().filter(|id| !is_allowed(id)).collect();
    def.must = names(schema, &must);
    for (verb, ids) in [("does not require", optional), ("allows", more)] {
        if !ids.is_empty() {
            changes.push(format!("{verb} {}", names(schema, &ids).join(", ")));
            def.may.extend(names(schema, &ids));
        }
    }
    changes.extend(add_names(&mut def.names, &given.names));
    Some(Union { def: Def::Class(def), changes, caveat: None })
}

pub(super) fn names(schema: &Schema, ids: &[AttrId]) -> Vec<String> {
    ids.iter().filter_map(|id| schema.attribute_by_id(*id)).map(|attribute| attribute.name().to_owned()).collect()
}

/// Appends the missing names, and describes the change. Skips "dn", which LDIF reserves.
fn add_names(own: &mut Vec<String>, given: &[String]) -> Option<String> {
    let is_new =
        |name: &&String| !own.iter().map(String::as_str).chain(["dn"]).any(|own| own.eq_ignore_ascii_case(name));
    let new: Vec<String> = given.iter().filter(is_new).cloned().collect();
    own.extend_from_slice(&new);
    (!new.is_empty()).then(|| format!("is also called {}", new.join(", ")))
}

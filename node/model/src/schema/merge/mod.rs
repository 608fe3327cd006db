//! Merges schema files into a schema, before anything goes into the log.
//!
//! Most published files repeat built-in definitions with small differences. [`Merge`] reconciles
//! them, and yields one text that has only the new and changed definitions. Apply reads that text
//! with [`Schema::add_text`] or [`Schema::replace_text`], which are strict and must not change
//! between versions. The rules here can change freely.

mod dialect;
mod mode;
#[cfg(test)]
mod tests;
mod widen;

use std::collections::HashMap;
use std::sync::Arc;

pub use mode::MergeMode;

use super::compile::Outcome;
use super::pending::{Def, Pending, numeric_oid, parse_pieces};
use super::text::{Piece, PieceKind, split};
use super::{Added, AttrId, DefinitionKind, ObjectClassId, Schema, slot};
use crate::error::SchemaError;

/// What became of a definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Added,
    Replaced,
    /// The existing definition allows everything that this one allows.
    Present,
    /// The existing definition now allows both. The text says what changed.
    Widened(String),
    /// The text says why, and what to do.
    Refused(String),
}

/// The report on one definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Merged {
    pub line: usize,
    pub kind: DefinitionKind,
    pub name: String,
    pub verdict: Verdict,
    /// A minor difference in which the existing definition prevails, or a likely mistake.
    pub caveat: Option<&'static str>,
}

/// A schema into which files are being merged.
#[derive(Debug)]
pub struct Merge {
    before: Schema,
    schema: Schema,
    shipped: Schema,
    /// As in slapd, the OID macros and syntaxes of a file also apply to later files.
    macros: Vec<Piece>,
    /// Maps an OID from the files to the name of its definition, if that has another OID here.
    renumbered: HashMap<(DefinitionKind, String), String>,
    skipped: Vec<String>,
}

type Decision = Result<(Verdict, Option<&'static str>), String>;

impl Merge {
    pub fn new(schema: Schema) -> Merge {
        Merge {
            before: schema.clone(),
            schema,
            shipped: Schema::shipped(),
            macros: Vec::new(),
            renumbered: HashMap::new(),
            skipped: Vec::new(),
        }
    }

    /// Merges the definitions of a file, which may come in any order. A refused definition changes
    /// nothing, and does not stop the others. Fails if the file is malformed.
    pub fn file(&mut self, text: &str, mode: MergeMode) -> Result<Vec<Merged>, SchemaError> {
        dialect::refuse_foreign(text)?;
        let mut pieces = self.macros.clone();
        pieces.extend(split(text)?);
        self.skipped.clear();
        let mut waiting = parse_pieces(&pieces, &mut self.skipped)?;
        pieces.retain(|piece| matches!(piece.kind, PieceKind::ObjectIdentifier | PieceKind::Syntax));
        self.macros = pieces;
        waiting.sort_by_key(|pending| pending.def.kind());
        let mut done = Vec::new();
        // Each pass settles one level of inheritance, whose depth is limited.
        loop {
            let (count, mut refused) = (waiting.len(), Vec::new());
            waiting.retain(|Pending { line, def, .. }| {
                let decision = self.definition(def.clone(), mode);
                let is_refused = decision.is_err();
                let (verdict, caveat) = decision.unwrap_or_else(|why| (Verdict::Refused(why), None));
                let merged = Merged { line: *line, kind: def.kind(), name: def.name().to_owned(), verdict, caveat };
                let list = if is_refused { &mut refused } else { &mut done };
                list.push(merged);
                is_refused
            });
            if waiting.len() == count {
                done.extend(refused);
                return Ok(done);
            }
        }
    }

    /// Like [`Merge::file`], but also fails if a definition is refused.
    pub fn whole_file(&mut self, text: &str, mode: MergeMode) -> Result<Vec<Merged>, SchemaError> {
        let merged = self.file(text, mode)?;
        for one in &merged {
            if let Verdict::Refused(why) = &one.verdict {
                return Err(SchemaError { line: one.line, problem: why.clone() });
            }
        }
        Ok(merged)
    }

    /// Expands `oid` with the macros of the files so far. Returns `None` if none defines it.
    pub fn numeric_oid(&self, oid: &str) -> Option<String> {
        numeric_oid(oid, &self.macros)
    }

    /// Lists the definitions of unsupported kinds in the last file.
    pub fn skipped(&self) -> &[String] {
        &self.skipped
    }

    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Returns the new and changed definitions as a schema file.
    pub fn changes(&self) -> String {
        let before: HashMap<_, _> = self.before.definitions().map(|one| ((one.kind, one.id), one.text)).collect();
        let mut text = String::new();
        for one in self.schema.definitions().filter(|one| before.get(&(one.kind, one.id)) != Some(&one.text)) {
            let keyword = if one.kind == DefinitionKind::AttributeType { "attributetype " } else { "objectclass " };
            text.extend([keyword, one.text, "\n"]);
        }
        text
    }

    fn definition(&mut self, mut def: Def, mode: MergeMode) -> Decision {
        self.follow_renumbering(&mut def);
        let kind = def.kind();
        let is_import = matches!(mode, MergeMode::Import | MergeMode::Import389);
        let find = |name: &str| Known::find(&self.schema, kind, name);
        let by_oid = find(def.oid());
        let is_named = |known: &Known| def.names().iter().any(|name| find(name).as_ref() == Some(known));
        let same_oid = by_oid.clone().filter(|known| mode == MergeMode::Replace || is_named(known));
        let existing = same_oid.or_else(|| find(def.name()));
        let other_owner = |name: &String| find(name).filter(|owner| Some(owner) != existing.as_ref());
        if is_import {
            def.identity_mut().1.retain(|name| other_owner(name).is_none());
        } else if let Some(owner) = def.names().iter().find_map(other_owner) {
            return Err(format!("{}: one of its names belongs to {}; remove that name", def.name(), owner.text));
        }
        let (oid, name) = (def.oid().to_owned(), def.name().to_owned());
        let decision = match (existing, by_oid) {
            (Some(existing), _) => self.reconcile(&def, &existing, mode)?,
            (None, Some(owner)) if !is_import => {
                return Err(format!("{name}: its OID belongs to {}; give it another OID", owner.text));
            }
            (None, owner) => {
                if owner.is_some() {
                    *def.identity_mut().0 = format!("{name}-oid");
                }
                if mode == MergeMode::Import389 {
                    dialect::from_389(&mut def, &self.schema);
                }
                let caveat = dialect::missing_rule(&def).filter(|_| !is_import);
                let pending = vec![Pending { line: 0, number: None, def }];
                self.schema.add_all(pending, &mut Added::default()).map_err(|error| error.problem)?;
                (Verdict::Added, caveat)
            }
        };
        if Known::find(&self.schema, kind, &name).is_some_and(|known| known.oid != oid) {
            self.renumbered.insert((kind, oid), name);
        }
        Ok(decision)
    }

    fn follow_renumbering(&self, def: &mut Def) {
        let follow = |kind, reference: &mut String| {
            if let Some(name) = self.renumbered.get(&(kind, reference.clone())) {
                reference.clone_from(name);
            }
        };
        let attribute = |reference: &mut String| follow(DefinitionKind::AttributeType, reference);
        match def {
            Def::Attribute(def) => def.superior.iter_mut().for_each(attribute),
            Def::Class(def) => {
                def.must.iter_mut().chain(&mut def.may).for_each(attribute);
                def.superiors.iter_mut().for_each(|reference| follow(DefinitionKind::ObjectClass, reference));
            }
        }
    }

    fn reconcile(&mut self, def: &Def, existing: &Known, mode: MergeMode) -> Decision {
        // The server relies on the definitions of the attributes that it maintains.
        let is_servers = self.shipped.attribute(&existing.oid).is_some_and(|own| own.no_user_modification);
        if mode == MergeMode::Replace && existing.oid.eq_ignore_ascii_case(def.oid()) && !is_servers {
            self.put(def, existing.id)?;
            return Ok((Verdict::Replaced, None));
        }
        let (schema, attribute, class) = (&self.schema, AttrId(existing.id), ObjectClassId(existing.id));
        let (is_same, what, given) = match def {
            Def::Attribute(def) => {
                (matches!(schema.compile_attribute(def, attribute), Ok(Outcome::Same)), "attribute type", def.to_text())
            }
            Def::Class(def) => {
                (matches!(schema.compile_class(def, class), Ok(Outcome::Same)), "object class", def.to_text())
            }
        };
        if is_same {
            return Ok((Verdict::Present, None));
        }
        let conflict = |advice: &str| {
            let (name, has) = (def.name(), &existing.text);
            format!(
                "{what} {name} is defined already, and differently\n  the schema has {has}\n  this file has {given}\n{advice}"
            )
        };
        let is_shipped = Known::find(&self.shipped, def.kind(), &existing.oid).is_some();
        if !is_shipped && matches!(mode, MergeMode::Add | MergeMode::Replace) {
            return Err(conflict(
                "to change it, keep its OID and use \"bindery schema replace\", or run \"bindery schema drop\" first",
            ));
        }
        let union = match def {
            Def::Attribute(def) => {
                widen::attribute(schema, &resolved(schema.resolve_attribute(def, attribute)?)?, mode)
            }
            Def::Class(def) => widen::class(schema, &resolved(schema.resolve_class(def, class)?)?),
        };
        let union = union.ok_or_else(|| {
            conflict("remove it from the file to use the existing one, or give it another name and OID")
        })?;
        if union.changes.is_empty() {
            return Ok((Verdict::Present, union.caveat));
        }
        self.put(&union.def, existing.id)?;
        Ok((Verdict::Widened(union.changes.join(" and ")), union.caveat))
    }

    /// Overwrites a definition. Those that inherit from it need no update, because no valid change
    /// affects what they have copied.
    fn put(&mut self, def: &Def, id: u32) -> Result<(), String> {
        let schema = &mut self.schema;
        match def {
            Def::Attribute(def) => {
                let new = resolved(schema.resolve_attribute(def, AttrId(id))?)?;
                new.names.iter().for_each(|name| schema.attribute_names.insert(name, new.id));
                if let Some(place) = slot(id).and_then(|at| schema.attributes.get_mut(at)) {
                    *place = Some(Arc::new(new));
                }
            }
            Def::Class(def) => {
                let new = resolved(schema.resolve_class(def, ObjectClassId(id))?)?;
                new.names.iter().for_each(|name| schema.class_names.insert(name, new.id));
                if let Some(place) = slot(id).and_then(|at| schema.classes.get_mut(at)) {
                    *place = Some(Arc::new(new));
                }
            }
        }
        Ok(())
    }
}

fn resolved<T>(outcome: Outcome<T>) -> Result<T, String> {
    match outcome {
        Outcome::New(definition) => Ok(definition),
        Outcome::Unresolved(what) => Err(format!("{what}: define it first")),
        Outcome::Same => Err("it is defined already".to_owned()),
    }
}

/// An existing definition of either kind.
#[derive(Clone, PartialEq)]
struct Known {
    id: u32,
    oid: String,
    text: String,
}

impl Known {
    fn find(schema: &Schema, kind: DefinitionKind, name: &str) -> Option<Known> {
        let (id, oid, text) = match kind {
            DefinitionKind::AttributeType => schema.attribute(name).map(|one| (one.id.0, &one.oid, &one.text))?,
            DefinitionKind::ObjectClass => schema.object_class(name).map(|one| (one.id.0, &one.oid, &one.text))?,
        };
        Some(Known { id, oid: oid.clone(), text: text.clone() })
    }
}

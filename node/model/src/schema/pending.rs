//! Turns a schema text into definitions that are ready to add, with their OID macros expanded.

use std::collections::HashMap;

use super::DefinitionKind;
use super::parse::{self, AttributeDef, ClassDef};
use super::text::{Piece, PieceKind, split};
use crate::error::SchemaError;
use crate::oid::is_numeric_oid;

/// Maximum number of passes to expand macros that refer to other macros.
const MAX_MACRO_DEPTH: usize = 32;

/// A parsed definition that has not been added yet.
#[derive(Debug, Clone)]
pub(super) struct Pending {
    pub line: usize,
    /// The ID to use, or `None` to assign the next one.
    pub number: Option<u32>,
    pub def: Def,
}

#[derive(Debug, Clone)]
pub(super) enum Def {
    Attribute(AttributeDef),
    Class(ClassDef),
}

impl Def {
    pub fn kind(&self) -> DefinitionKind {
        match self {
            Def::Attribute(_) => DefinitionKind::AttributeType,
            Def::Class(_) => DefinitionKind::ObjectClass,
        }
    }

    pub fn oid(&self) -> &str {
        match self {
            Def::Attribute(def) => &def.oid,
            Def::Class(def) => &def.oid,
        }
    }

    pub fn names(&self) -> &[String] {
        match self {
            Def::Attribute(def) => &def.names,
            Def::Class(def) => &def.names,
        }
    }

    /// Returns the OID and the names.
    pub fn identity_mut(&mut self) -> (&mut String, &mut Vec<String>) {
        match self {
            Def::Attribute(def) => (&mut def.oid, &mut def.names),
            Def::Class(def) => (&mut def.oid, &mut def.names),
        }
    }

    /// Returns the primary name, or the OID if there is no name.
    pub fn name(&self) -> &str {
        self.names().first().map_or(self.oid(), String::as_str)
    }
}

/// Parses all definitions in a text, expanding macros and syntax substitutions.
pub(super) fn read(text: &str, skipped: &mut Vec<String>) -> Result<Vec<Pending>, SchemaError> {
    parse_pieces(&split(text)?, skipped)
}

/// Like [`read`], for a text that is already split.
pub(super) fn parse_pieces(pieces: &[Piece], skipped: &mut Vec<String>) -> Result<Vec<Pending>, SchemaError> {
    let names = Macros::collect(pieces)?;
    let mut pending = Vec::with_capacity(pieces.len());
    for piece in pieces {
        let fail = |problem| SchemaError { line: piece.line, problem };
        let def = match piece.kind {
            PieceKind::AttributeType => {
                let def = parse::attribute_type(&piece.text).and_then(|def| names.attribute(def));
                Def::Attribute(def.map_err(fail)?)
            }
            PieceKind::ObjectClass => {
                let def = parse::object_class(&piece.text).and_then(|def| names.class(def));
                Def::Class(def.map_err(fail)?)
            }
            PieceKind::ObjectIdentifier | PieceKind::Syntax => continue,
            PieceKind::Other(what) => {
                skipped.push(format!("line {}: {what} left out", piece.line));
                continue;
            }
        };
        pending.push(Pending { line: piece.line, number: None, def });
    }
    Ok(pending)
}

/// Expands `oid` with the macros among `pieces`.
pub(super) fn numeric_oid(oid: &str, pieces: &[Piece]) -> Option<String> {
    Macros::collect(pieces).ok()?.numeric(oid)
}

/// The OID macros and syntax substitutions that one text declares.
struct Macros {
    macros: HashMap<String, String>,
    syntaxes: HashMap<String, String>,
}

impl Macros {
    fn collect(pieces: &[Piece]) -> Result<Self, SchemaError> {
        let mut given = Vec::new();
        let mut names = Self { macros: HashMap::new(), syntaxes: HashMap::new() };
        for piece in pieces.iter().filter(|piece| piece.kind == PieceKind::ObjectIdentifier) {
            let words: Vec<_> = piece.text.split_whitespace().map(|word| word.trim_matches(['\'', '"'])).collect();
            let [name, oid] = words.as_slice() else {
                return Err(SchemaError {
                    line: piece.line,
                    problem: "expected `objectidentifier NAME OID`".to_owned(),
                });
            };
            given.push((piece.line, name.to_ascii_lowercase(), (*oid).to_owned()));
        }
        for _ in 0..MAX_MACRO_DEPTH {
            given.retain(|(_, name, oid)| match names.numeric(oid) {
                Some(oid) => {
                    names.macros.insert(name.clone(), oid);
                    false
                }
                None => true,
            });
            if given.is_empty() {
                break;
            }
        }
        if let Some((line, name, oid)) = given.first() {
            return Err(SchemaError {
                line: *line,
                problem: format!("objectidentifier {name}: {oid:?} is neither an OID nor a macro defined in this text"),
            });
        }
        for piece in pieces.iter().filter(|piece| piece.kind == PieceKind::Syntax) {
            let fail = |problem| SchemaError { line: piece.line, problem };
            let def = parse::ldap_syntax(&piece.text).map_err(fail)?;
            if let Some(substitute) = def.substitute {
                names.syntaxes.insert(names.numeric(&def.oid).unwrap_or(def.oid), substitute);
            }
        }
        Ok(names)
    }

    /// Expands a numeric OID, a macro, or a macro with a suffix to a numeric OID.
    fn numeric(&self, text: &str) -> Option<String> {
        if is_numeric_oid(text.as_bytes()) {
            return Some(text.to_owned());
        }
        match text.split_once(':') {
            Some((name, suffix)) => Some(format!("{}.{suffix}", self.macros.get(&name.to_ascii_lowercase())?))
                .filter(|oid| oid.len() <= 128),
            None => self.macros.get(&text.to_ascii_lowercase()).cloned(),
        }
    }

    /// Expands the OID of the definition itself.
    fn own(&self, oid: &str) -> Result<String, String> {
        match self.numeric(oid) {
            Some(numeric) => Ok(numeric),
            // 389 Directory Server generates such OIDs for definitions that lack one.
            None if oid.to_ascii_lowercase().ends_with("-oid") => Ok(oid.to_owned()),
            None => Err(format!("{oid:?} is not an OID: give a dotted number, or define it by objectidentifier")),
        }
    }

    /// Expands a reference to another definition. A bare name is never treated as a macro, because
    /// a macro may share its name with a definition.
    fn reference(&self, text: String) -> Result<String, String> {
        if text.contains(':') {
            return self.numeric(&text).ok_or_else(|| format!("{text:?} uses a macro that this text does not define"));
        }
        Ok(text)
    }

    fn attribute(&self, mut def: AttributeDef) -> Result<AttributeDef, String> {
        def.oid = self.own(&def.oid)?;
        def.superior = def.superior.map(|name| self.reference(name)).transpose()?;
        if let Some(syntax) = def.syntax {
            let syntax = self.numeric(&syntax).unwrap_or(syntax);
            def.syntax = Some(self.syntaxes.get(&syntax).cloned().unwrap_or(syntax));
        }
        Ok(def)
    }

    fn class(&self, mut def: ClassDef) -> Result<ClassDef, String> {
        def.oid = self.own(&def.oid)?;
        for list in [&mut def.superiors, &mut def.must, &mut def.may] {
            for name in list.iter_mut() {
                *name = self.reference(std::mem::take(name))?;
            }
        }
        Ok(def)
    }
}

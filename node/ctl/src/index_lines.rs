//! Parses index definitions: the arguments of `bindery index add ATTR TYPES`, and files with
//! `index ATTR[,ATTR...] TYPES` lines as in slapd.conf(5).

use std::path::Path;

use bindery_proto::admin::{IndexDefinition, IndexKind};

/// An invalid index definition.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum IndexLineError {
    #[error("{0:?} is not an index type; use pres, eq, sub, approx or ordering")]
    UnknownKind(String),
    #[error("the index type is missing")]
    NoKind,
    #[error("{0:?} is not an attribute type")]
    NotAnAttribute(String),
    #[error("line {line}: {problem}")]
    Line { line: usize, problem: String },
}

/// Returns the name of an index type, as used in both input and output.
pub fn name(kind: IndexKind) -> &'static str {
    match kind {
        IndexKind::Presence => "pres",
        IndexKind::Equality => "eq",
        IndexKind::Substring => "sub",
        IndexKind::Approximate => "approx",
        IndexKind::Ordering => "ordering",
        IndexKind::Unspecified => "?",
    }
}

/// Parses a list such as `eq,sub,approx`. All of slapd's substring types map to `sub`.
pub fn kinds(text: &str) -> Result<Vec<IndexKind>, IndexLineError> {
    let mut kinds = Vec::new();
    for word in text.split([',', ' ', '\t']).map(str::trim).filter(|word| !word.is_empty()) {
        let kind = match word.to_ascii_lowercase().as_str() {
            "pres" => IndexKind::Presence,
            "eq" => IndexKind::Equality,
            "sub" | "substr" | "subinitial" | "subany" | "subfinal" => IndexKind::Substring,
            "approx" => IndexKind::Approximate,
            "ordering" => IndexKind::Ordering,
            // These only make slapd's indexes smaller.
            "nolang" | "notags" | "nosubtypes" => continue,
            _ => return Err(IndexLineError::UnknownKind(word.to_owned())),
        };
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    if kinds.is_empty() { Err(IndexLineError::NoKind) } else { Ok(kinds) }
}

/// Returns one definition for each of the comma-separated `attributes`.
pub fn definitions(attributes: &str, types: &str) -> Result<Vec<IndexDefinition>, IndexLineError> {
    let kinds: Vec<i32> = kinds(types)?.into_iter().map(i32::from).collect();
    let named = attributes.split(',').map(str::trim);
    named
        .map(|attribute| {
            let plausible = attribute.starts_with(|first: char| first.is_ascii_alphanumeric())
                && attribute
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b';' | b'_'));
            if plausible {
                Ok(IndexDefinition { attribute: attribute.to_owned(), kinds: kinds.clone(), source: String::new() })
            } else {
                Err(IndexLineError::NotAnAttribute(attribute.to_owned()))
            }
        })
        .collect()
}

/// Parses a file in the syntax of slapd.conf. The keyword `index` or `olcDbIndex:` is optional.
pub fn file(text: &str) -> Result<Vec<IndexDefinition>, IndexLineError> {
    let mut found = Vec::new();
    let mut default: Option<String> = None;
    for (line, content) in logical_lines(text).into_iter().filter(|(_, content)| !content.is_empty()) {
        let refuse = |problem: String| IndexLineError::Line { line, problem };
        if content.matches('"').count() % 2 == 1 {
            return Err(refuse("a quotation mark is not closed".to_owned()));
        }
        let unquoted = content.replace('"', "");
        let words: Vec<&str> = unquoted.split_whitespace().skip_while(|word| is_keyword(word)).collect();
        let lists = words.join(" ").replace(", ", ",").replace(" ,", ",");
        let Some((attributes, types)) = lists.split_once(' ').or(Some(lists.as_str()).zip(default.as_deref())) else {
            return Err(refuse(format!("expected \"index ATTRIBUTE TYPES\", found {content:?}")));
        };
        let defined = definitions(attributes, types).map_err(|error| refuse(error.to_string()))?;
        if attributes.eq_ignore_ascii_case("default") {
            default = Some(types.to_owned());
        } else {
            found.extend(on_line(defined, line));
        }
    }
    Ok(found)
}

/// Records the line, so that the node can name it in an error.
pub(crate) fn on_line(indexes: Vec<IndexDefinition>, line: usize) -> impl Iterator<Item = IndexDefinition> {
    indexes.into_iter().map(move |index| IndexDefinition { source: format!("line {line}"), ..index })
}

/// Adds the file to the recorded lines.
pub(crate) fn in_file(indexes: Vec<IndexDefinition>, path: &Path) -> Vec<IndexDefinition> {
    let locate =
        |index: IndexDefinition| IndexDefinition { source: format!("{}: {}", path.display(), index.source), ..index };
    indexes.into_iter().map(locate).collect()
}

fn is_keyword(word: &str) -> bool {
    ["index", "olcDbIndex:"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword))
}

/// Removes comments and joins continuation lines. People also indent whole definitions, so an
/// indented line continues the previous one only if one of the two cannot stand alone.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    let mut in_comment = false;
    for (number, raw) in (1..).zip(text.lines()) {
        let line = raw.split('#').next().unwrap_or_default().trim();
        let is_indented = raw.starts_with([' ', '\t']);
        let is_rest = is_indented && (line.starts_with(',') || kinds(&line.replace(['"', '\\'], "")).is_ok());
        let is_open = |before: &str| before.ends_with(',') || is_keyword(before);
        in_comment = raw.starts_with('#') || in_comment && is_rest;
        match lines.last_mut() {
            _ if in_comment => {}
            Some((_, before)) if before.ends_with('\\') || is_rest || is_indented && is_open(before) => {
                before.truncate(before.trim_end_matches('\\').len());
                before.extend([" ", line]);
            }
            _ => lines.push((number, line.to_owned())),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types() {
        assert_eq!(
            kinds("eq,sub,approx").unwrap(),
            [IndexKind::Equality, IndexKind::Substring, IndexKind::Approximate]
        );
        assert_eq!(kinds("subinitial,subany, PRES").unwrap(), [IndexKind::Substring, IndexKind::Presence]);
        assert_eq!(kinds("equality"), Err(IndexLineError::UnknownKind("equality".into())));
        assert_eq!(kinds(","), Err(IndexLineError::NoKind));
    }

    #[test]
    fn kind_names_round_trip() {
        for kind in [
            IndexKind::Presence,
            IndexKind::Equality,
            IndexKind::Substring,
            IndexKind::Approximate,
            IndexKind::Ordering,
        ] {
            assert_eq!(kinds(name(kind)).unwrap(), [kind]);
        }
    }

    #[test]
    fn files() {
        let read = file("# comment\n\nindex objectClass eq\nindex cn,sn eq,sub\n  uid   eq\n").unwrap();
        let attributes: Vec<&str> = read.iter().map(|index| index.attribute.as_str()).collect();
        assert_eq!(attributes, ["objectClass", "cn", "sn", "uid"]);
        assert_eq!(read[2].kinds, [2, 3]);
        let wrong = [
            ("index cn", "line 1: expected \"index ATTRIBUTE TYPES\""),
            ("\nindex \"cn eq", "line 2: a quotation mark"),
            ("index cn equal", "line 1: \"equal\" is not an index type"),
            ("index cn,,sn eq", "line 1: \"\" is not an attribute type"),
        ];
        for (text, message) in wrong {
            let refused = file(text).unwrap_err().to_string();
            assert!(refused.starts_with(message), "{refused}");
        }
    }
}

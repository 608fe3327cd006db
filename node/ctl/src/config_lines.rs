//! The text format that `bindery config export` writes and `bindery config apply` reads.
//!
//! ```text
//! suffix dc=example,dc=com
//! admin cn=admin,dc=example,dc=com
//! set limits.anonymous.entries 1000
//! index cn,sn eq,sub
//! ```

use std::collections::BTreeSet;

use bindery_proto::admin::IndexDefinition;
use bindery_proto::admin::config_change::{Change, Value};
use serde::{Deserialize, Serialize};

use crate::{index_lines, text_file};

/// Stands for an empty value. A missing one is more likely a mistake.
const EMPTY: &str = "\"\"";

/// The first line of an export.
pub const HEADING: &str = "# Read by \"bindery config apply\".";

/// The parsed content of a file.
#[derive(Debug, Default, PartialEq)]
pub struct ConfigFile {
    pub changes: Vec<Change>,
    pub indexes: Vec<IndexDefinition>,
}

impl ConfigFile {
    /// Returns whether the file sets the setting `name`.
    pub fn sets(&self, name: &str) -> bool {
        self.changes.iter().any(|change| matches!(change, Change::Set(own) if own.name == name))
    }

    /// Keeps only the last value of each setting, because each change is in force for a moment.
    /// Returns the names that had several.
    pub fn drop_overridden(&mut self) -> BTreeSet<String> {
        let (mut named, mut repeated) = (BTreeSet::new(), BTreeSet::new());
        self.changes.reverse();
        self.changes.retain(|change| match change {
            Change::Set(own) if !named.insert(own.name.clone()) => {
                repeated.insert(own.name.clone());
                false
            }
            _ => true,
        });
        self.changes.reverse();
        repeated
    }
}

/// Returns whether `text` comes from `config export`, and so describes all settings.
pub fn is_export(text: &str) -> bool {
    text.starts_with(HEADING) || is_json(text)
}

fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

/// The JSON form of a file. Field names are stable.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Exported {
    pub suffixes: Vec<String>,
    pub settings: Vec<ExportedSetting>,
    pub indexes: Vec<ExportedIndex>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ExportedSetting {
    pub name: String,
    pub value: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ExportedIndex {
    pub attribute: String,
    pub types: Vec<String>,
}

impl Exported {
    /// Returns the text form.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let suffixes = self.suffixes.iter().map(|suffix| format!("suffix {suffix}"));
        let settings = self.settings.iter().map(|ExportedSetting { name, value }| {
            format!("set {name} {}", if value.trim().is_empty() { EMPTY } else { value })
        });
        let indexes = self.indexes.iter().map(|index| format!("index {} {}", index.attribute, index.types.join(",")));
        suffixes.chain(settings).chain(indexes)
    }
}

/// Adds a line number to a node's refusal, if it names the subject of exactly one line of `text`.
pub fn locate(text: &str, refusal: String) -> String {
    // Advice may follow a semicolon, and name other settings.
    let cause = refusal.split(';').next().unwrap_or_default();
    let mentions = |name: &str| !name.is_empty() && cause.split([' ', '"', '\'', ':']).any(|word| word == name);
    let is_blamed = |line: &str| match split(line.trim()) {
        ("set", rest) => mentions(split(rest).0),
        ("suffix" | "admin", dn) => cause.contains(dn),
        _ => false,
    };
    let blamed: Vec<_> = (1..).zip(text.lines()).filter(|(_, line)| is_blamed(line)).collect();
    match blamed[..] {
        [(number, line)] => at_line(number, line, &refusal),
        _ => refusal,
    }
}

fn at_line(number: usize, line: &str, problem: &str) -> String {
    let advice = text_file::lookalike(line).map(|advice| format!("; {advice}")).unwrap_or_default();
    format!("line {number}: {problem}{advice}")
}

/// Parses a file, as text or JSON. An error message includes the line number.
pub fn read(text: &str) -> Result<ConfigFile, String> {
    let mut parsed = ConfigFile::default();
    if is_json(text) {
        let exported: Exported = serde_json::from_str(text).map_err(|error| error.to_string())?;
        exported.lines().try_for_each(|line| read_line(&line, 0, &mut parsed))?;
        parsed.indexes.iter_mut().for_each(|index| index.source = "indexes".to_owned());
        return Ok(parsed);
    }
    for (number, line) in (1..).zip(text.lines().map(trim)) {
        if !line.is_empty() && !line.starts_with('#') {
            read_line(line, number, &mut parsed).map_err(|problem| at_line(number, line, &problem))?;
        }
    }
    Ok(parsed)
}

fn read_line(line: &str, number: usize, parsed: &mut ConfigFile) -> Result<(), String> {
    let (word, rest) = split(line);
    let two = || Some(split(rest)).filter(|(_, second)| !second.is_empty());
    match word {
        "suffix" if !rest.is_empty() => parsed.changes.push(Change::AddSuffix(rest.to_owned())),
        "admin" if !rest.is_empty() => parsed.changes.push(Change::AdminDn(rest.to_owned())),
        "set" => {
            let (name, value) = two().ok_or("expected \"set KEY VALUE\"")?;
            let value = if value == EMPTY { "" } else { value };
            parsed.changes.push(Change::Set(Value { name: name.to_owned(), value: value.to_owned() }));
        }
        "index" => {
            let (attributes, types) = two().ok_or("expected \"index ATTR TYPES\"")?;
            let definitions = index_lines::definitions(attributes, types).map_err(|error| error.to_string())?;
            parsed.indexes.extend(index_lines::on_line(definitions, number));
        }
        _ => {
            let known = "\"suffix DN\", \"admin DN\", \"set KEY VALUE\" or \"index ATTR TYPES\"";
            return Err(format!("expected {known}, found {line:?}"));
        }
    }
    Ok(())
}

/// Trims a line, but keeps the escaped space with which a DN may end.
fn trim(line: &str) -> &str {
    let line = line.trim_start();
    let end = line.trim_end().len();
    let backslashes = line[..end].bytes().rev().take_while(|byte| *byte == b'\\').count();
    &line[..end + usize::from(backslashes % 2 == 1 && line[end..].starts_with(' '))]
}

/// Splits off the first word.
fn split(text: &str) -> (&str, &str) {
    text.split_once(char::is_whitespace).map_or((text, ""), |(first, rest)| (first, rest.trim_start()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_all_kinds() {
        let text = "# a comment\n\nsuffix o=My Company, c=DE\nadmin cn=a,c=DE\n  set log.access  on\nindex cn,sn eq\n";
        let parsed = read(text).unwrap();
        let set = Value { name: "log.access".into(), value: "on".into() };
        let suffix = Change::AddSuffix("o=My Company, c=DE".into());
        assert_eq!(parsed.changes, [suffix, Change::AdminDn("cn=a,c=DE".into()), Change::Set(set)]);
        assert_eq!(parsed.indexes.len(), 2);
    }

    #[test]
    fn a_dn_keeps_an_escaped_space_at_its_end() {
        for (line, dn) in [(r"suffix o=a\  ", r"o=a\ "), (r"suffix o=a\\ ", r"o=a\\"), ("suffix o=a \t", "o=a")] {
            assert_eq!(read(line).unwrap().changes, [Change::AddSuffix(dn.into())]);
        }
    }

    #[test]
    fn only_the_last_value_of_a_setting_is_applied() {
        let mut file = read("set a 1\nset b 2\nsuffix o=a\nset a 3\nset a 4").unwrap();
        assert_eq!(file.drop_overridden(), BTreeSet::from(["a".to_owned()]));
        assert_eq!(file, read("set b 2\nsuffix o=a\nset a 4").unwrap());
    }

    #[test]
    fn errors_name_the_line() {
        for line in
            ["suffix", "admin", "set log.access", "index cn", "index cn rot13", "unset x", "limits.bound.entries 5"]
        {
            let error = read(&format!("# first\n{line}")).unwrap_err();
            assert!(error.starts_with("line 2: "), "{error}");
        }
    }
}

//! The text format that `bindery config export` writes and `bindery config apply` reads.
//!
//! ```text
//! suffix dc=example,dc=com
//! admin cn=admin,dc=example,dc=com
//! set limits.anonymous.entries 1000
//! index cn,sn eq,sub
//! ```

use bindery_proto::admin::IndexDefinition;
use bindery_proto::admin::config_change::{Change, Value};

use crate::index_lines;

/// The parsed content of a file.
#[derive(Debug, Default, PartialEq)]
pub struct ConfigFile {
    pub changes: Vec<Change>,
    pub indexes: Vec<IndexDefinition>,
}

/// Parses a file. An error message includes the line number.
pub fn read(text: &str) -> Result<ConfigFile, String> {
    let mut parsed = ConfigFile::default();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if !line.is_empty() && !line.starts_with('#') {
            read_line(line, number, &mut parsed).map_err(|problem| format!("line {number}: {problem}"))?;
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
    fn errors_name_the_line() {
        for line in
            ["suffix", "admin", "set log.access", "index cn", "index cn rot13", "unset x", "limits.bound.entries 5"]
        {
            let error = read(&format!("# first\n{line}")).unwrap_err();
            assert!(error.starts_with("line 2: "), "{error}");
        }
    }
}

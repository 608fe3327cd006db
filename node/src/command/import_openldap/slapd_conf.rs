//! Reads `slapd.conf(5)` and the files that it includes.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use bindery_ctl::text_file;
use bindery_directory::access;

use super::directives::{Directive, Files, Location, Origin, ReadError, push};

/// These directives have their own quoting rules, so unbalanced double quotes are allowed.
const DEFINITIONS: [&str; 4] = ["attributetype", "objectclass", "ditcontentrule", "ldapsyntax"];

/// An indented line continues the previous one. After these directives, that would hide it.
const ONE_ARGUMENT: [&str; 9] =
    ["database", "suffix", "rootdn", "rootpw", "directory", "maxsize", "overlay", "include", "pidfile"];

/// Parses `content`, which was read from `path`, and expands its `include` directives.
pub fn read(path: &Path, content: &[u8], files: &mut Files) -> Result<Vec<Directive>, ReadError> {
    let mut reader = Reader { files, open: vec![path.to_owned()], directives: Vec::new() };
    reader.read(content)?;
    Ok(reader.directives)
}

struct Reader<'a> {
    files: &'a mut Files,
    /// The include stack. The current file is last.
    open: Vec<PathBuf>,
    directives: Vec<Directive>,
}

impl Reader<'_> {
    fn read(&mut self, content: &[u8]) -> Result<(), ReadError> {
        let file: Rc<str> = self.open.last().map(|path| path.display().to_string()).unwrap_or_default().into();
        for (line, text) in logical_lines(content) {
            if text.trim_ascii().first().is_none_or(|first| *first == b'#') {
                continue;
            }
            let place = Location { file: file.clone(), line };
            let directive = directive(&place, &text).map_err(|problem| ReadError::Line { place, problem })?;
            if directive.key() == "include" {
                self.include(&directive)?;
            } else {
                push(&mut self.directives, directive)?;
            }
        }
        Ok(())
    }

    fn include(&mut self, directive: &Directive) -> Result<(), ReadError> {
        let above = self.open.last().and_then(|path| path.parent()).unwrap_or(Path::new(""));
        let path = above.join(directive.first());
        let Some(content) = self.files.include(&path, &directive.place, &self.open)? else {
            return push(&mut self.directives, directive.clone());
        };
        self.open.push(path);
        self.read(&content)?;
        self.open.pop();
        Ok(())
    }
}

/// Joins continuation lines and returns each result with its first line number. A line continues
/// the previous one, even a comment, if it starts with whitespace or if the previous line ends in
/// a single backslash.
fn logical_lines(content: &[u8]) -> Vec<(u64, Vec<u8>)> {
    let mut lines: Vec<(u64, Vec<u8>)> = Vec::new();
    for (number, line) in (1..).zip(content.split(|byte| *byte == b'\n')) {
        // Editors leave spaces after a continuing backslash, where nobody sees them.
        let continues = line.trim_ascii_end().ends_with(b" \\");
        let line = if continues { line.trim_ascii_end() } else { line.trim_suffix(b"\r") };
        match lines.last_mut() {
            Some((_, before)) if before.ends_with(b"\\") && !before.ends_with(b"\\\\") => {
                before.pop();
                before.extend_from_slice(line);
            }
            Some((_, before)) if line.first().is_some_and(|first| first.is_ascii_whitespace()) => {
                before.push(b' ');
                before.extend_from_slice(&line[1..]);
            }
            _ => lines.push((number, line.to_vec())),
        }
    }
    lines
}

fn directive(place: &Location, line: &[u8]) -> Result<Directive, String> {
    let line = match std::str::from_utf8(line) {
        Ok(line) if !line.contains('\0') => line,
        Ok(_) => return Err("found binary data, no text: is it slapd's configuration?".to_owned()),
        Err(_) => return Err("this is not UTF-8; convert the file, e.g. with iconv -f latin1 -t utf8".to_owned()),
    };
    let (name, text) = line.trim().split_once([' ', '\t']).unwrap_or((line.trim(), ""));
    let text = text.trim();
    // A value may contain such characters, but does not begin with one.
    let starts: String = text.chars().take(1).chain(name.chars()).collect();
    if let Some(advice) = text_file::lookalike(&starts).filter(|_| !name.eq_ignore_ascii_case("rootpw")) {
        return Err(advice.to_owned());
    }
    let words = access::words(text);
    let is_definition = DEFINITIONS.iter().any(|known| known.eq_ignore_ascii_case(name));
    if words.is_none() && !is_definition {
        return Err("a quotation mark is not closed".to_owned());
    }
    let has_one_argument = ONE_ARGUMENT.iter().any(|known| known.eq_ignore_ascii_case(name));
    if has_one_argument && words.as_ref().and_then(|words| words.get(1)).is_some_and(|more| !more.starts_with('#')) {
        return Err(format!(
            "{name} takes one argument: quote it if it has spaces, and do not indent the next directive"
        ));
    }
    Ok(Directive {
        place: place.clone(),
        name: name.to_owned(),
        words: words.unwrap_or_default(),
        text: text.to_owned(),
        origin: Origin::Configuration,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(content: &str) -> Result<Vec<Directive>, ReadError> {
        read(Path::new("slapd.conf"), content.as_bytes(), &mut Files::new())
    }

    fn shown(directives: &[Directive]) -> Vec<String> {
        directives.iter().map(|one| format!("{} {} {}", one.place.line, one.name, one.words.join("|"))).collect()
    }

    #[test]
    fn quotes_comments_and_continued_lines() {
        let text = "# comment\n  that goes on\n\nsuffix\t\"dc=example,dc=com\"\r\nindex cn\n\teq,sub\n# index sn\n eq\n\
                    access to dn.regex=\"a b\\\\.c\" \\\nby * read\nrootpw \"say \\\"x\\\"\"\nlimits users\n\n  size=1\n";
        let expected = [
            "4 suffix dc=example,dc=com",
            "5 index cn|eq,sub",
            "9 access to|dn.regex=a b\\.c|by|*|read",
            "11 rootpw say \"x\"",
            "12 limits users",
            // A blank line ends the previous directive.
            "13 size=1 ",
        ];
        assert_eq!(shown(&conf(text).unwrap()), expected);
    }

    #[test]
    fn definitions_keep_their_quotes() {
        let read = conf("attributetype ( 1.2.3 NAME 'x'\n  DESC 'the \" sign' SUP name )\n").unwrap();
        assert_eq!(read[0].text, "( 1.2.3 NAME 'x'  DESC 'the \" sign' SUP name )");
    }

    #[test]
    fn includes_are_expanded_in_place() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        write("own.schema", "objectclass ( 1.2.3 NAME 'x' )\n");
        write("loop.conf", "include \"loop.conf\"\n");
        write("first.conf", "include second.conf\n");
        write("second.conf", "\ninclude first.conf\n");
        let read = |text: &str| read(&folder.path().join("slapd.conf"), text.as_bytes(), &mut Files::new());
        let read_all = read("threads 4\ninclude own.schema\ninclude /nowhere/core.schema\nthreads 5").unwrap();
        let names: Vec<&str> = read_all.iter().map(|one| one.name.as_str()).collect();
        assert_eq!(names, ["threads", "objectclass", "include", "threads"]);
        assert!(read_all[1].place.file.ends_with("own.schema"));

        let fault = |text: &str| read(text).unwrap_err().to_string();
        assert!(fault("include loop.conf").ends_with("loop.conf is included from within itself"));
        assert!(fault("include first.conf").contains("second.conf:2: "));
        assert!(fault("\ninclude /nowhere/own.conf").contains("slapd.conf:2: /nowhere/own.conf does not exist"));
        assert!(fault("include /nowhere/samba.acl").contains("samba.acl does not exist"));
    }

    #[test]
    fn malformed_input_is_rejected_with_its_line_number() {
        assert!(
            conf("threads 4\nsuffix \"dc=x\n").unwrap_err().to_string().starts_with("slapd.conf:2: a quotation mark")
        );
        let read = |content: &[u8]| read(Path::new("f"), content, &mut Files::new()).unwrap_err().to_string();
        assert!(read(b"\x7fELF\x02\x01\x01\0\0\0").contains("no text"));
        assert!(read(b"suffix \"o=M\xfcller\"").contains("not UTF-8"));
        assert!(super::read(Path::new("f"), b"# f\xfcr alle\nthreads 4\n", &mut Files::new()).is_ok());
    }

    #[test]
    fn one_huge_line_is_one_directive() {
        let text = format!("limits {}", "users ".repeat(1 << 20));
        assert_eq!(conf(&text).unwrap()[0].words.len(), 1 << 20);
    }
}

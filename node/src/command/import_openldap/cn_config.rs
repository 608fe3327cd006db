//! Reads the entries below cn=config (`slapd-config(5)`) from a `slapd.d` folder, the output of
//! `slapcat -n 0`, or input for `slapadd -n 0`.

use std::path::{Path, PathBuf};

use bindery_model::dn::{Ava, Dn};
use bindery_model::ldif::{AttributeLine, Change, Content, LdifErrorKind, ModSpec, Reader};
use bindery_model::modify::ModOp;

use super::directives::{Directive, Files, Location, Origin, ReadError, push};

/// This is deep enough for a database, its overlays and their child entries.
const FOLDER_DEPTH_MAX: usize = 8;

const INCLUDE: &[u8] = b"include:";

/// Attributes that describe the entry itself and are not directives.
const METADATA_ATTRIBUTES: [&str; 11] = [
    "objectClass",
    "structuralObjectClass",
    "cn",
    "entryUUID",
    "entryCSN",
    "contextCSN",
    "creatorsName",
    "createTimestamp",
    "modifiersName",
    "modifyTimestamp",
    "entryDN",
];
/// Each value of these is one DN, which slapd does not quote even if it contains spaces.
const DN_ATTRIBUTES: [&str; 6] =
    ["olcSuffix", "olcRootDN", "olcPPolicyDefault", "olcAccessLogDB", "olcUniqueBase", "olcRefintNothing"];

/// An entry below cn=config.
struct ConfigEntry {
    place: Location,
    /// The RDNs from cn=config down to this entry. Sorting by path gives slapd.conf order.
    path: Vec<Step>,
    directives: Vec<Directive>,
}

/// One RDN. The derived ordering matches the order of the sections in slapd.conf.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    rank: usize,
    /// The `{n}` before the value.
    number: Option<i64>,
    attribute: String,
    value: String,
}

impl Step {
    const RANKS: [&str; 4] = ["cn", "olcBackend", "olcDatabase", "olcOverlay"];

    fn new(ava: &Ava) -> Step {
        let value = String::from_utf8_lossy(ava.value()).into_owned();
        let (number, value) = numbered(&value);
        let rank = Step::RANKS.iter().position(|name| name.eq_ignore_ascii_case(ava.attribute()));
        Step {
            rank: rank.unwrap_or(Step::RANKS.len()),
            number,
            attribute: rank.map_or(ava.attribute(), |rank| Step::RANKS[rank]).to_owned(),
            value: value.to_ascii_lowercase(),
        }
    }

    fn is(&self, attribute: &str) -> bool {
        self.attribute.eq_ignore_ascii_case(attribute)
    }
}

/// Reads the directives in a `slapd.d` folder and returns them in slapd.conf order.
pub fn read_folder(folder: &Path, files: &mut Files) -> Result<Vec<Directive>, ReadError> {
    let mut paths = Vec::new();
    find(folder, 0, &mut paths)?;
    paths.sort();
    let mut entries = Vec::new();
    for path in paths {
        let content = files.read(&path)?;
        // Each file holds only its entry's RDN. The folder names supply the parent DN.
        let above = path.parent().and_then(|parent| parent.strip_prefix(folder).ok()).unwrap_or(Path::new(""));
        let above: Vec<&str> = above.iter().rev().filter_map(|part| part.to_str()).collect();
        read_entries(
            &Location { file: path.display().to_string().into(), line: 1 },
            &content,
            &above.join(","),
            &mut entries,
        )?;
    }
    in_order(entries)
}

/// Parses an LDIF file and those that it includes. Returns the directives in slapd.conf order.
pub fn read_ldif(path: &Path, content: &[u8], files: &mut Files) -> Result<Vec<Directive>, ReadError> {
    let mut entries = Vec::new();
    read_with_includes(path, content, &[], files, &mut entries)?;
    in_order(entries)
}

/// Reads the parts between `include:` lines, and the files that those name.
fn read_with_includes(
    path: &Path,
    content: &[u8],
    open: &[PathBuf],
    files: &mut Files,
    entries: &mut Vec<ConfigEntry>,
) -> Result<(), ReadError> {
    let open = [open, &[path.to_owned()]].concat();
    let mut start = Location { file: path.display().to_string().into(), line: 1 };
    let mut part = Vec::new();
    let mut lines = (1..).zip(content.split_inclusive(|byte| *byte == b'\n')).peekable();
    while let Some((number, line)) = lines.next() {
        let Some((_, url)) =
            line.split_at_checked(INCLUDE.len()).filter(|(name, _)| name.eq_ignore_ascii_case(INCLUDE))
        else {
            // Between two records, a line of spaces is meant as an empty one.
            let ends_record =
                line.trim_ascii().is_empty() && lines.peek().is_none_or(|(_, next)| next.starts_with(b"dn:"));
            part.extend_from_slice(if ends_record { b"\n" } else { line });
            continue;
        };
        read_entries(&start, &std::mem::take(&mut part), "", entries)?;
        start.line = number;
        let url = String::from_utf8_lossy(url.trim_ascii()).replace("%20", " ");
        let Some(name) = url.strip_prefix("file://").or(url.strip_prefix("file:")) else {
            return Err(ReadError::Line { place: start, problem: "expected \"include: file:///PATH\"".to_owned() });
        };
        let included = path.parent().unwrap_or(Path::new("")).join(name);
        if let Some(content) = files.include(&included, &start, &open)? {
            read_with_includes(&included, &content, &open, files, entries)?;
        }
        start.line += 1;
    }
    read_entries(&start, &part, "", entries)
}

fn find(folder: &Path, depth: usize, paths: &mut Vec<PathBuf>) -> Result<(), ReadError> {
    let failed = |source| ReadError::File { path: folder.to_owned(), source };
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_dir() && depth < FOLDER_DEPTH_MAX {
            find(&path, depth + 1, paths)?;
        } else if path.extension().is_some_and(|extension| extension == "ldif") {
            paths.push(path);
        }
    }
    Ok(())
}

fn read_entries(
    start: &Location,
    content: &[u8],
    above: &str,
    entries: &mut Vec<ConfigEntry>,
) -> Result<(), ReadError> {
    let place = |line: u64| Location { file: start.file.clone(), line: start.line + line - 1 };
    let mut reader = Reader::new(content);
    loop {
        let record = match reader.next_record() {
            Ok(Some(record)) => record,
            Ok(None) => return Ok(()),
            // The custom schema file of a new 389 instance has nothing but a DN.
            Err(error)
                if matches!(error.kind, LdifErrorKind::NoAttributes) && error.dn.as_deref().is_some_and(is_389) =>
            {
                continue;
            }
            Err(error) => {
                return Err(ReadError::Line { place: place(error.line), problem: describe_error(&error.kind) });
            }
        };
        let fail = |problem: String| ReadError::Line { place: place(record.line), problem };
        let from_389 = above.is_empty() && is_389(&record.dn);
        let dn = match &*record.dn {
            _ if from_389 => "cn=389,cn=schema,cn=config".to_owned(),
            name if above.is_empty() => name.to_owned(),
            name => format!("{name},{above}"),
        };
        let parsed = Dn::parse(&dn).map_err(|error| fail(format!("{dn}: {error}")))?;
        let steps: Vec<Step> = parsed.rdns().iter().rev().filter_map(|rdn| rdn.avas().first()).map(Step::new).collect();
        if !steps.first().is_some_and(|top| top.is("cn") && top.value.eq_ignore_ascii_case("config")) {
            return Err(fail(format!(
                "{dn} is not part of slapd's configuration (the output of \"slapcat -n 0\"); entries are for \"bindery load\""
            )));
        }
        let mut lines = match record.content {
            Content::Entry(lines) | Content::Change { change: Change::Add(lines), .. } => lines,
            Content::Change { change: Change::Modify(changes), .. } if from_389 => added_lines(changes)
                .ok_or_else(|| fail("this record changes definitions; keep only its \"add:\" parts".to_owned()))?,
            Content::Change { .. } => {
                let problem = "this is a change record; export the full configuration with \"slapcat -n 0\"";
                return Err(fail(problem.to_owned()));
            }
        };
        let origin = match steps.as_slice() {
            _ if from_389 => Origin::Schema389,
            [_, own] if own.is("cn") && own.value == "schema" => Origin::BuiltIn,
            _ => Origin::Configuration,
        };
        // The numbers of values such as access rules decide their order, not the lines.
        lines.sort_by_cached_key(|line| {
            let value = String::from_utf8_lossy(&line.value);
            (line.group, numbered(&value).0.unwrap_or(i64::MAX))
        });
        let mut directives = Vec::new();
        for line in lines {
            if METADATA_ATTRIBUTES.iter().any(|name| name.eq_ignore_ascii_case(line.description)) {
                continue;
            }
            // Values written by a program may contain line breaks.
            let value = String::from_utf8_lossy(&line.value).replace(['\n', '\r'], " ");
            let text = numbered(value.trim()).1.trim().to_owned();
            let name = line.description.to_owned();
            let is_dn = DN_ATTRIBUTES.iter().any(|known| known.eq_ignore_ascii_case(&name));
            let words = if is_dn && !text.starts_with('"') { vec![text.clone()] } else { words(&text) };
            directives.push(Directive { place: place(line.line), name, words, text, origin });
        }
        entries.push(ConfigEntry { place: place(record.line), path: steps, directives });
    }
}

/// A schema file of 389 Directory Server has a single entry with this DN.
fn is_389(dn: &str) -> bool {
    dn.trim().eq_ignore_ascii_case("cn=schema")
}

/// Returns the values of a modify record as lines, if it only adds them.
fn added_lines(changes: Vec<ModSpec<'_>>) -> Option<Vec<AttributeLine<'_>>> {
    let mut lines = Vec::new();
    for (group, ModSpec { line, op, description, values }) in (0..).zip(changes) {
        if op != ModOp::Add {
            return None;
        }
        lines.extend(values.into_iter().map(|value| AttributeLine { line, group, description, value }));
    }
    Some(lines)
}

/// Describes an LDIF error without quoting the input, which may be part of a password.
fn describe_error(fault: &LdifErrorKind) -> String {
    match fault {
        LdifErrorKind::MissingColon(_) | LdifErrorKind::InvalidDescription(_) => {
            "invalid LDIF line; is the file truncated?".to_owned()
        }
        LdifErrorKind::MissingDn(_) => "an entry must start with \"dn:\"".to_owned(),
        _ => fault.to_string(),
    }
}

/// Numbers the entries in input order, as slapadd does, and attaches overlays to their databases.
fn assign_numbers(entries: &mut [ConfigEntry]) -> Result<(), ReadError> {
    let mut databases: Vec<(i64, Step)> = Vec::new();
    let mut highest = 0_i64;
    for (position, entry) in (0..).zip(entries.iter_mut()) {
        match entry.path.as_mut_slice() {
            [_, own] if own.is("olcDatabase") => {
                let implied = match own.value.as_str() {
                    "frontend" => -1,
                    "config" => 0,
                    _ => highest.saturating_add(1),
                };
                highest = highest.max(*own.number.get_or_insert(implied));
                databases.push((position, own.clone()));
            }
            [_, _, own] => own.number = own.number.or(Some(position)),
            _ => {}
        }
    }
    for (position, entry) in (0..).zip(entries) {
        let [_, parent, _, ..] = entry.path.as_mut_slice() else { continue };
        if !parent.is("olcDatabase") {
            continue;
        }
        let fits = |known: &Step| known.value == parent.value && parent.number.or(known.number) == known.number;
        let earlier = databases.iter().rfind(|(at, known)| *at < position && fits(known));
        match earlier.or_else(|| databases.iter().find(|(_, known)| fits(known))) {
            Some((_, known)) => parent.number = known.number,
            // These two always exist.
            None if parent.value == "frontend" => parent.number = Some(-1),
            None if parent.value == "config" => entry.directives.clear(),
            None => {
                let problem = "the input lacks the database of this entry; check the number in its DN".to_owned();
                return Err(ReadError::Line { place: entry.place.clone(), problem });
            }
        }
    }
    Ok(())
}

/// Flattens the entries into slapd.conf order. An entry's naming attribute (such as `olcDatabase`)
/// comes first, because it opens the section.
fn in_order(mut entries: Vec<ConfigEntry>) -> Result<Vec<Directive>, ReadError> {
    assign_numbers(&mut entries)?;
    entries.sort_by(|one, other| one.path.cmp(&other.path));
    let mut directives = Vec::new();
    for mut entry in entries {
        let Some((own, above)) = entry.path.split_last() else { continue };
        if above.iter().any(|step| step.is("olcOverlay")) {
            // The settings of an overlay's private database do not apply to the directory.
            if let Some(first) = entry.directives.into_iter().next() {
                let name = format!("{}={}", own.attribute, own.value);
                push(&mut directives, Directive { name, words: Vec::new(), text: String::new(), ..first })?;
            }
            continue;
        }
        if (own.is("olcDatabase") || own.is("olcOverlay"))
            && !entry.directives.iter().any(|directive| own.is(&directive.name))
            && let Some(first) = entry.directives.first().cloned()
        {
            // slapd takes a missing naming attribute from the DN.
            let (name, text) = (own.attribute.clone(), own.value.clone());
            entry.directives.push(Directive { name, words: words(&text), text, ..first });
        }
        entry.directives.sort_by_key(|directive| !own.is(&directive.name));
        entry.directives.into_iter().try_for_each(|directive| push(&mut directives, directive))?;
    }
    Ok(directives)
}

/// Splits the index off an ordered value such as `{2}mdb`.
fn numbered(value: &str) -> (Option<i64>, &str) {
    let split = value.strip_prefix('{').and_then(|rest| rest.split_once('}'));
    match split.and_then(|(number, rest)| Some((number.parse().ok()?, rest))) {
        Some((number, rest)) => (Some(number), rest),
        None => (None, value),
    }
}

/// Splits `text` at unquoted whitespace. Unlike in slapd.conf, backslashes are literal, and a
/// closing quotation mark counts only at the end of a word.
fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut in_quotes = false;
    let mut characters = text.chars().peekable();
    while let Some(next) = characters.next() {
        match next {
            '"' if !in_quotes => {
                in_quotes = true;
                word.get_or_insert_default();
            }
            '"' if characters.peek().is_none_or(|next| next.is_whitespace()) => in_quotes = false,
            space if space.is_whitespace() && !in_quotes => words.extend(word.take()),
            _ => word.get_or_insert_default().push(next),
        }
    }
    words.extend(word);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    const MDB: &str = "dn: olcDatabase={1}mdb\nobjectClass: olcMdbConfig\nolcDatabase: {1}mdb\nolcSuffix: o=x\n\
                       olcAccess: {0}to dn.exact=\"cn=a\\2Cb c,o=x\"\n  by * read\nolcRootDN:: Y249YWRtaW4sbz14\n";

    fn shown(directives: &[Directive]) -> Vec<String> {
        directives.iter().map(|one| format!("{} {}", one.name, one.words.join("|"))).collect()
    }

    #[test]
    fn a_folder_is_read_in_numeric_order() {
        let folder = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = folder.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        write("cn=config.ldif", "dn: cn=config\nobjectClass: olcGlobal\ncn: config\nolcThreads: 4\n");
        write("cn=config/olcDatabase={1}mdb.ldif", MDB);
        write("cn=config/olcDatabase={10}mdb.ldif", "dn: olcDatabase={10}mdb\nolcSuffix: o=z\nolcDatabase: {10}mdb\n");
        write("cn=config/olcDatabase={2}mdb.ldif", "dn: olcDatabase={2}mdb\nolcDatabase: {2}mdb\nolcSuffix: o=y\n");
        let overlays = "cn=config/olcDatabase={1}mdb";
        write(
            &format!("{overlays}/olcOverlay={{1}}memberof.ldif"),
            "dn: olcOverlay={1}memberof\nolcOverlay: {1}memberof\n",
        );
        write(&format!("{overlays}/olcOverlay={{0}}pcache.ldif"), "dn: olcOverlay={0}pcache\nolcOverlay: {0}pcache\n");
        write(
            &format!("{overlays}/olcOverlay={{0}}pcache/olcDatabase={{0}}mdb.ldif"),
            "dn: olcDatabase={0}mdb\nolcDatabase: {0}mdb\nolcSuffix: o=cache\n",
        );
        write("cn=config/cn=module{0}.ldif", "dn: cn=module{0}\ncn: module{0}\nolcModuleLoad: {0}back_mdb\n");
        write("cn=config/README", "no LDIF");
        let read = read_folder(folder.path(), &mut Files::new()).unwrap();
        let expected = [
            "olcThreads 4",
            "olcModuleLoad back_mdb",
            "olcDatabase mdb",
            "olcSuffix o=x",
            "olcAccess to|dn.exact=cn=a\\2Cb c,o=x|by|*|read",
            "olcRootDN cn=admin,o=x",
            "olcOverlay pcache",
            "olcDatabase=mdb ",
            "olcOverlay memberof",
            "olcDatabase mdb",
            "olcSuffix o=y",
            "olcDatabase mdb",
            "olcSuffix o=z",
        ];
        assert_eq!(shown(&read), expected);
        assert!(read[3].place.to_string().ends_with("olcDatabase={1}mdb.ldif:4"), "{}", read[3].place);
    }

    #[test]
    fn slapcat_output_is_read_like_a_folder() {
        let text = format!("{}\ndn: cn=config\nolcThreads: 4\n", MDB.replacen("{1}mdb", "{1}mdb,cn=config", 1));
        let read = read_ldif(Path::new("config.ldif"), text.as_bytes(), &mut Files::new()).unwrap();
        assert_eq!(shown(&read)[..3], ["olcThreads 4", "olcDatabase mdb", "olcSuffix o=x"]);
    }

    #[test]
    fn errors_include_the_file_and_line() {
        let fault = |text: &[u8]| read_ldif(Path::new("f"), text, &mut Files::new()).unwrap_err().to_string();
        assert!(fault(b"dn: cn=config\nolcThreads: 4\nolcThr").starts_with("f:3: invalid LDIF line"));
        assert!(fault(b"dn: cn=config\nolcRootPW:: x!\n").starts_with("f:2: invalid base64"));
        assert!(fault(b"dn: uid=ada,dc=example,dc=com\nuid: ada\n").contains("entries are for \"bindery load\""));
        assert!(fault(b"dn: cn=config\nchangetype: delete\n").contains("this is a change record"));
        assert!(fault(&[0, 1, 2, 255, 10, 7]).starts_with("f:1: "));
        assert!(
            read_folder(Path::new("/nowhere"), &mut Files::new()).unwrap_err().to_string().starts_with("/nowhere: ")
        );
    }
}

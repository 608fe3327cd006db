//! Converts LDIF records to entries.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bindery_directory::command::{Add, AttributeValues};
use bindery_directory::{EXCLUDE_ALL, IdMagic, Settings};
use bindery_model::entry::AttributeDescription;
use bindery_model::ldif::{AttributeLine, Change, Content, LdifError, LdifErrorKind, Record};
use bindery_model::password::{self, MAX_CLEAR_BYTES};
use bindery_model::schema::{MAX_NAME_BYTES, Schema};

use super::from_389::Peculiarity;
use super::job::{ClearPolicy, Options};
use super::notes::{OPENDJ_DISABLED, RANGE_ADVICE, Remark};
use super::progress::{Counters, Problem};
use super::rebase::Rebase;
use crate::host::time::now_s;

/// The input chooses the names of schemes and options. Real ones are shorter than this.
const NAME_CHARS_MAX: usize = 32;

/// Converts records to entries. Several threads can share one interpreter.
pub struct Interpreter<'a> {
    options: Options,
    schema: Arc<Schema>,
    settings: Arc<Settings>,
    rebase: Option<&'a Rebase>,
    counters: &'a Counters,
    id_magic: IdMagic,
    /// When the load began, if the schema is that of 389 Directory Server.
    from_389_at_us: Option<i64>,
    /// The schema has [`OPENDJ_DISABLED`]. Otherwise the refusal says what to do.
    knows_opendj: bool,
    /// The number of cleartext passwords seen so far.
    clear_seen: AtomicU64,
}

impl<'a> Interpreter<'a> {
    pub fn new(
        options: Options,
        schema: Arc<Schema>,
        settings: Arc<Settings>,
        id_magic: IdMagic,
        rebase: Option<&'a Rebase>,
        counters: &'a Counters,
    ) -> Interpreter<'a> {
        let from_389_at_us = schema.attribute("nsUniqueId").map(|_| now_s().cast_signed() * 1_000_000);
        Interpreter {
            knows_opendj: schema.attribute(OPENDJ_DISABLED).is_some(),
            options,
            schema,
            settings,
            rebase,
            counters,
            id_magic,
            from_389_at_us,
            clear_seen: AtomicU64::new(0),
        }
    }

    /// Converts a record to an entry, and locates its cleartext passwords.
    pub fn entry(&self, record: Record<'_>) -> Result<Parsed, Fault> {
        let Lines { line, dn, mut lines, clear: mut clear_lines } = self.lines(record)?;
        if self.merge_spellings(&mut lines) {
            let is_clear =
                |line: &AttributeLine<'_>| names(line.description, USER_PASSWORD) && password::is_clear(&line.value);
            clear_lines = (0..lines.len()).filter(|at| is_clear(&lines[*at])).collect();
        }
        let mut attributes = Vec::new();
        let mut clear = Vec::new();
        let mut before = 0;
        for group in AttributeLine::groups(&lines) {
            let Some(first) = group.first() else { continue };
            let own = clear_lines.iter().filter(|at| (before..before + group.len()).contains(at));
            clear.extend(own.map(|at| (attributes.len(), at - before)));
            before += group.len();
            let values = group.iter().map(|line| line.value.to_vec()).collect();
            attributes.push(AttributeValues { description: first.description.to_owned(), values });
        }
        Ok(Parsed { line, add: Add { dn: dn.into_owned(), attributes }, clear })
    }

    /// Joins the groups of lines that name one attribute in different ways, such as `cn` and
    /// `commonName`. Returns whether there were any.
    pub fn merge_spellings(&self, lines: &mut [AttributeLine<'_>]) -> bool {
        let (mut first_groups, mut has_merged) = (BTreeMap::new(), false);
        for group in lines.chunk_by_mut(|left, right| left.group == right.group) {
            let Ok(description) = AttributeDescription::parse(group[0].description.as_bytes(), &self.schema) else {
                continue;
            };
            let first = *first_groups.entry(description).or_insert(group[0].group);
            has_merged |= first != group[0].group;
            group.iter_mut().for_each(|line| line.group = first);
        }
        if has_merged {
            lines.sort_by_key(|line| line.group);
        }
        has_merged
    }

    /// Returns the attribute lines of an entry or an add, without the computed attributes.
    pub fn lines<'r>(&self, record: Record<'r>) -> Result<Lines<'r>, Fault> {
        let Record { line: first_line, mut dn, content } = record;
        let mut lines = match content {
            Content::Entry(lines) => lines,
            Content::Change { change: Change::Add(lines), controls, .. }
                if controls.iter().all(|own| !own.critical) =>
            {
                lines
            }
            Content::Change { line, .. } => {
                let what = "\"changetype:\" describes a change, and a load only adds entries; use ldapmodify -f";
                return Err(Fault::Entry(Problem { line, dn: dn.into_owned(), what: what.to_owned() }));
            }
        };
        // The directory computes memberOf from the groups. Stored values would only go stale.
        let given = lines.len();
        lines.retain(|line| !names(line.description, MEMBER_OF));
        if lines.len() < given {
            Counters::add(&self.counters.member_of_dropped, 1);
        }
        lines.retain(|line| !names(line.description, COLLECTIVE_SUBENTRIES));
        if let Some(rebase) = self.rebase {
            rebase.apply(&mut dn, &mut lines, &self.schema);
        }
        lines.retain(|line| !line.value.is_empty() || self.keeps_empty(line));
        if let Some(now_us) = self.from_389_at_us {
            for peculiarity in Peculiarity::of_entry(&dn, &lines, now_us) {
                self.counters.remarks.add(Remark::From389(peculiarity), first_line);
            }
        }
        let is_true = |name: &str| {
            lines
                .iter()
                .any(|own| own.description.eq_ignore_ascii_case(name) && own.value.eq_ignore_ascii_case(b"true"))
        };
        if self.knows_opendj && is_true(OPENDJ_DISABLED) && !is_true("nsAccountLock") {
            self.counters.remarks.add(Remark::DisabledInOpenDj, first_line);
        }
        let mut clear = Vec::new();
        for (at, line) in lines.iter_mut().enumerate() {
            // No schema defines this name, so apply accepts only its OID.
            let [by_name, by_oid] = EXCLUDE_ALL;
            if line.value.eq_ignore_ascii_case(by_name) && names(line.description, COLLECTIVE_EXCLUSIONS) {
                line.value = by_oid.into();
            }
            if let Some(why) = self.invisible_fault(line) {
                let what = format!("the value of {} {why}", line.description);
                return Err(Fault::Entry(Problem { line: line.line, dn: dn.into_owned(), what }));
            }
            if let Some(name) = self.id_magic.asked_by(line.description, &line.value, &self.schema) {
                self.counters.remarks.add(Remark::IdMagic(name.to_owned()), line.line);
            }
            if line.description.bytes().any(|byte| byte == b';') {
                self.note_unknown_options(line);
            }
            if self.options.dry_run {
                self.note_unknown_attribute(line);
            }
            if !names(line.description, USER_PASSWORD) {
                continue;
            }
            if password::is_clear(&line.value) {
                self.allow_clear(line.line, &dn)?;
                if password::clear_of(&line.value).is_some_and(|clear| clear.len() > MAX_CLEAR_BYTES) {
                    let what = format!("the password is longer than {MAX_CLEAR_BYTES} bytes");
                    return Err(Fault::Entry(Problem { line: first_line, dn: dn.into_owned(), what }));
                }
                clear.push(at);
            } else if password::defect(&line.value).is_some() {
                let scheme = password::scheme_of(&line.value).unwrap_or_default().chars().take(NAME_CHARS_MAX);
                self.counters
                    .remarks
                    .add(Remark::UnusablePassword(scheme.collect::<String>().to_ascii_uppercase()), line.line);
            }
        }
        if !clear.is_empty() && !lines.iter().any(|line| line.description.eq_ignore_ascii_case("entryCSN")) {
            Counters::add(&self.counters.new_accounts, 1);
        }
        Ok(Lines { line: first_line, dn, lines, clear })
    }

    fn note_unknown_attribute(&self, line: &AttributeLine<'_>) {
        let name = line.description.split(';').next().unwrap_or_default();
        if self.schema.attribute(name).is_none() {
            self.counters.remarks.add(Remark::UnknownAttribute(name.chars().take(MAX_NAME_BYTES).collect()), line.line);
        }
    }

    /// A load accepts any option, so that every dump can be loaded again.
    fn note_unknown_options(&self, line: &AttributeLine<'_>) {
        let options = line.description.split(';').skip(1).map(str::to_ascii_lowercase);
        for option in options.filter(|option| !option.is_empty() && !self.settings.allows_option(option)) {
            let remark = match Peculiarity::of_option(&option).filter(|_| self.from_389_at_us.is_some()) {
                Some(peculiarity) => Remark::From389(peculiarity),
                None if option.starts_with("range=") => Remark::PartialValues,
                None => Remark::UnknownOption(option.chars().take(NAME_CHARS_MAX).collect()),
            };
            self.counters.remarks.add(remark, line.line);
        }
    }

    /// Returns whether the syntax of the line's attribute forbids `value`.
    fn forbids(&self, line: &AttributeLine<'_>, value: &[u8]) -> bool {
        let attribute = self.schema.attribute(line.description.split(';').next().unwrap_or_default());
        attribute.is_some_and(|attribute| attribute.syntax.validate(value).is_err())
    }

    /// Decides on an empty value. Other servers and scripts write one to mean "none".
    fn keeps_empty(&self, line: &AttributeLine<'_>) -> bool {
        let is_forbidden = self.forbids(line, b"");
        if is_forbidden {
            self.counters.remarks.add(Remark::EmptyValue(line.description.to_owned()), line.line);
        }
        !is_forbidden
    }

    /// Explains an invalid value that looks correct in an editor.
    fn invisible_fault(&self, line: &AttributeLine<'_>) -> Option<String> {
        let value = &*line.value;
        let is_plain = value.is_ascii() && value.trim_ascii().len() == value.len();
        if is_plain || !self.forbids(line, value) {
            return None;
        }
        let Ok(text) = std::str::from_utf8(value) else {
            return Some("is not UTF-8; convert the file, for example with \"iconv -f windows-1252 -t utf-8\"".into());
        };
        if !self.forbids(line, value.trim_ascii()) {
            let side = if value.trim_ascii_end().len() < value.len() { "ends" } else { "begins" };
            return Some(format!("{side} with a space or tab; remove it"));
        }
        let foreign = text.chars().find(|own| !own.is_ascii())?;
        let ascii: String = text.chars().filter(char::is_ascii).collect();
        (!self.forbids(line, ascii.as_bytes()))
            .then(|| format!("has the character {foreign:?} (U+{:04X}); use only ASCII", u32::from(foreign)))
    }

    fn allow_clear(&self, line: u64, dn: &str) -> Result<(), Fault> {
        let seen = self.clear_seen.fetch_add(1, Ordering::Relaxed) + 1;
        match self.options.clear {
            ClearPolicy::Refuse => Err(Fault::Entry(Problem {
                line,
                dn: dn.to_owned(),
                what: "a clear password, which --clear-passwords refuse forbids".to_owned(),
            })),
            ClearPolicy::Hash(most) if seen > most => Err(Fault::Stop(format!(
                "line {line}: more than {most} clear passwords{}; load with --clear-passwords hash if this is intended",
                self.cost()
            ))),
            ClearPolicy::Hash(_) => Ok(()),
        }
    }

    /// Describes the hashing time measured so far, for use in an error message.
    fn cost(&self) -> String {
        let hashed = Counters::get(&self.counters.passwords_hashed);
        if hashed == 0 {
            return String::new();
        }
        let each_ms = (Counters::get(&self.counters.hashing_us) / hashed / 1_000).max(1);
        format!(", and hashing takes about {each_ms} ms for each, {each_ms} s for every 1,000")
    }
}

/// An input entry, with its values grouped by attribute.
pub struct Parsed {
    pub line: u64,
    pub add: Add,
    /// The attribute index and value index of each cleartext password.
    pub clear: Vec<(usize, usize)>,
}

/// An input entry whose lines still borrow from the LDIF record.
pub struct Lines<'r> {
    pub line: u64,
    pub dn: Cow<'r, str>,
    pub lines: Vec<AttributeLine<'r>>,
    /// The indexes of the lines that hold a cleartext password.
    pub clear: Vec<usize>,
}

/// An error that either affects one entry or stops the whole load.
pub enum Fault {
    Entry(Problem),
    Stop(String),
}

impl From<LdifError> for Fault {
    fn from(error: LdifError) -> Fault {
        if error.is_fatal() {
            return Fault::Stop(format!("the input ended early: {}", error.kind));
        }
        let what = match &error.kind {
            // The last part has a range such as `1500-*`.
            kind @ LdifErrorKind::InvalidDescription(text) if text.to_ascii_lowercase().contains(";range=") => {
                format!("{kind}; {RANGE_ADVICE}")
            }
            kind => kind.to_string(),
        };
        Fault::Entry(Problem { line: error.line, dn: error.dn.unwrap_or_default(), what })
    }
}

const USER_PASSWORD: [&str; 2] = ["userPassword", "2.5.4.35"];
/// Computed too, and part of what `ldapsearch +` exports.
const COLLECTIVE_SUBENTRIES: [&str; 2] = ["collectiveAttributeSubentries", "2.5.18.12"];
const COLLECTIVE_EXCLUSIONS: [&str; 2] = ["collectiveExclusions", "2.5.18.7"];
const MEMBER_OF: [&str; 2] = ["memberOf", "1.2.840.113556.1.2.102"];

/// Returns whether `description` matches one of `spellings`, ignoring attribute options. The
/// length alone rules out most lines.
fn names(description: &str, spellings: [&str; 2]) -> bool {
    spellings.iter().any(|spelling| match description.as_bytes().split_at_checked(spelling.len()) {
        Some((name, [] | [b';', ..])) => name.eq_ignore_ascii_case(spelling.as_bytes()),
        _ => false,
    })
}

#[cfg(test)]
mod tests;

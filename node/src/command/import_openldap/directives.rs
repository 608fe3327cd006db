//! The common representation of both configuration formats: a list of directives in
//! `slapd.conf(5)` order. A `database` directive starts a section, but `backend` does not.

use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bindery_ctl::text_file;

/// The limit for all files together. The largest configurations have a few MiB of schema.
const INPUT_MAX_BYTES: u64 = 16 << 20;
/// This includes schema definitions. All published schemas together have a few thousand.
const DIRECTIVES_MAX: usize = 20_000;
/// This ends a loop of includes that spell the same path in different ways.
const INCLUDE_DEPTH_MAX: usize = 32;

/// Bindery ships these schemas, so their files may be missing.
const SHIPPED_SCHEMAS: [&str; 13] = [
    "core",
    "collective",
    "cosine",
    "inetorgperson",
    "nis",
    "rfc2307bis",
    "misc",
    "dyngroup",
    "ppolicy",
    "sudo",
    "samba",
    "openssh-lpk",
    "eduperson",
];

/// The source location of a directive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    pub file: Rc<str>,
    /// Starts at 1.
    pub line: u64,
}

impl fmt::Display for Location {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.file, self.line)
    }
}

/// One directive of `slapd.conf`, or one value of an entry below cn=config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directive {
    pub place: Location,
    /// The name as written, such as `index` or `olcDbIndex`.
    pub name: String,
    /// The arguments, unquoted.
    pub words: Vec<String>,
    /// The raw arguments, needed because schema definitions have their own quoting rules.
    pub text: String,
    pub origin: Origin,
}

/// The kind of entry or file that holds a directive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    Configuration,
    /// The entry with slapd's built-in schema.
    BuiltIn,
    /// A schema file of 389 Directory Server.
    Schema389,
}

impl Directive {
    /// Returns a name that is the same in both formats. For example, `olcDbIndex` becomes `index`,
    /// and both `password-hash` and `olcPasswordHash` become `passwordhash`.
    pub fn key(&self) -> String {
        let lower = self.name.to_ascii_lowercase();
        let bare: String = lower.trim_prefix("olc").chars().filter(|next| !matches!(next, '-' | '_')).collect();
        bare.strip_prefix("db").map_or_else(|| bare.clone(), str::to_owned)
    }

    pub fn is_off(&self) -> bool {
        matches!(self.first().to_ascii_lowercase().as_str(), "false" | "off" | "no" | "never" | "none")
    }

    /// Returns the first argument, or an empty string.
    pub fn first(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }
}

/// Appends a directive, enforcing [`DIRECTIVES_MAX`].
pub fn push(directives: &mut Vec<Directive>, directive: Directive) -> Result<(), ReadError> {
    if directives.len() >= DIRECTIVES_MAX {
        let problem = format!("more than {DIRECTIVES_MAX} directives: is this slapd's configuration?");
        return Err(ReadError::Line { place: directive.place, problem });
    }
    directives.push(directive);
    Ok(())
}

/// An error in reading the configuration. It occurs before any output is written.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("{path}: {source}{advice}", path = path.display(), advice = advice(source))]
    File { path: PathBuf, source: std::io::Error },
    #[error("{place}: {problem}")]
    Line { place: Location, problem: String },
    #[error("{0}")]
    Input(String),
}

fn advice(error: &std::io::Error) -> &'static str {
    match error.kind() {
        std::io::ErrorKind::PermissionDenied => {
            "\nrun this as root, or export the configuration with slapcat: slapcat -n 0 | bindery import-openldap -"
        }
        _ => "",
    }
}

/// Reads whole files and limits their total size.
pub struct Files {
    left: u64,
}

impl Files {
    pub fn new() -> Files {
        Files { left: INPUT_MAX_BYTES }
    }

    /// Reads a file, or standard input if `path` is "-". Returns UTF-8 with Unix line ends.
    pub fn read(&mut self, path: &Path) -> Result<Vec<u8>, ReadError> {
        let failed = |source| ReadError::File { path: path.to_owned(), source };
        let mut bytes = Vec::new();
        let read = if path.as_os_str() == "-" {
            std::io::stdin().lock().take(self.left + 1).read_to_end(&mut bytes)
        } else {
            std::fs::File::open(path).and_then(|file| file.take(self.left + 1).read_to_end(&mut bytes))
        };
        let read = read.map_err(failed)? as u64;
        self.left = self.left.checked_sub(read).ok_or_else(|| {
            ReadError::Input(format!(
                "{}: the input is too large, as no configuration exceeds {} MiB; export it with \"slapcat -n 0\", and import entries with \
                 \"bindery load\"",
                path.display(),
                INPUT_MAX_BYTES >> 20
            ))
        })?;
        let text =
            text_file::decode(&bytes).map_err(|error| ReadError::Input(format!("{}: {error}", path.display())))?;
        Ok(text.into_bytes())
    }

    /// Reads a file that is included at `place`. `open` lists the files that are being read.
    /// Returns `None` for a missing schema file whose content Bindery ships.
    pub fn include(&mut self, path: &Path, place: &Location, open: &[PathBuf]) -> Result<Option<Vec<u8>>, ReadError> {
        let fail =
            |what: &str| Err(ReadError::Line { place: place.clone(), problem: format!("{} {what}", path.display()) });
        if open.iter().any(|above| above == path) || open.len() >= INCLUDE_DEPTH_MAX {
            return fail("is included from within itself");
        }
        match self.read(path) {
            Err(ReadError::File { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {
                let stem = path.file_stem().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
                // A file such as samba.acl holds something else.
                let is_schema = path.extension().is_some_and(|ending| ending == "schema" || ending == "ldif");
                if is_schema && SHIPPED_SCHEMAS.contains(&stem.as_str()) {
                    return Ok(None);
                }
                fail("does not exist; copy it from slapd's machine, or correct the path")
            }
            read => read.map(Some),
        }
    }
}

//! LDIF errors and their locations.

use std::fmt;

/// An error in LDIF input. Unless it is fatal, the reader can continue with the next record.
#[derive(Debug, thiserror::Error)]
pub struct LdifError {
    /// The 1-based physical line on which the offending logical line begins.
    pub line: u64,
    /// The DN of the record, if the parser got that far.
    pub dn: Option<String>,
    #[source]
    pub kind: LdifErrorKind,
}

impl LdifError {
    pub(super) fn new(line: u64, kind: LdifErrorKind) -> Self {
        Self { line, dn: None, kind }
    }

    /// Returns whether this is an I/O error, after which nothing more can be read.
    pub fn is_fatal(&self) -> bool {
        matches!(self.kind, LdifErrorKind::Io(_))
    }
}

impl fmt::Display for LdifError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "line {}", self.line)?;
        if let Some(dn) = &self.dn {
            write!(out, " (dn: {dn})")?;
        }
        write!(out, ": {}", self.kind)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum LdifErrorKind {
    #[error("read failed: {0}")]
    Io(#[from] std::io::Error),
    #[error(
        "the record is larger than {limit} bytes; leave out some of its values, and add those with ldapmodify \
             (a node with more memory can load larger records into an empty directory)"
    )]
    RecordTooLarge { limit: usize },
    #[error("the line begins with a space, but there is no previous line to continue")]
    StrayContinuation,
    #[error("the line begins with a tab; remove it, or use one space to continue the previous line")]
    LeadingTab,
    #[error("the search that wrote this file ended with {0:?}, so entries may be missing; export them again")]
    FailedSearch(String),
    #[error("no colon in the line {0:?}")]
    MissingColon(String),
    #[error("the attribute type before the colon is empty")]
    EmptyAttributeType,
    #[error("{0:?} is not an attribute description")]
    InvalidDescription(String),
    #[error("the record begins with {0:?}, not with \"dn:\"")]
    MissingDn(String),
    #[error("the DN is not UTF-8; convert the file, for example with \"iconv -f windows-1252 -t utf-8\"")]
    DnNotUtf8,
    #[error("invalid base64: {0}")]
    InvalidBase64(String),
    #[error(
        "a value from a URL (\":<\") is not accepted, except for file:///PATH in \"bindery load\"; put the value itself into the file"
    )]
    UrlRefused,
    #[error("cannot read {0}")]
    UnreadableFile(String),
    #[error("LDIF version {0:?} is not supported; use version 1")]
    UnknownVersion(String),
    #[error("the entry has no attributes")]
    NoAttributes,
    #[error("the record has a second \"dn:\" line; separate records with a blank line")]
    DnRepeated,
    #[error("\"changetype: {0}\" is unknown; use add, delete, modify, modrdn or moddn")]
    UnknownChangeType(String),
    #[error("\"control:\" lines need a \"changetype:\" line after them")]
    ControlWithoutChange,
    #[error("malformed control: {0}")]
    InvalidControl(&'static str),
    #[error("malformed change: {0}")]
    InvalidChange(&'static str),
}

//! Error types. An [`OpError`] refuses one operation and is sent back in the reply. A
//! [`DirectoryError`] means that the directory itself has failed. The LDAP server maps them to
//! result codes.

use bindery_store::StoreError;

/// The reason why an operation was refused. The numbers are stored in replicated replies, so never
/// change or reuse one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u32)]
pub enum OpErrorKind {
    /// The named entry, or its parent, does not exist.
    NoSuchObject = 1,
    /// An entry with that DN already exists.
    EntryAlreadyExists = 2,
    /// The entry violates a rule of its object classes (RFC 4512 2.4).
    ObjectClassViolation = 3,
    /// The schema does not define the attribute type.
    UndefinedAttributeType = 4,
    /// A value does not conform to its attribute's syntax.
    InvalidAttributeSyntax = 5,
    /// A constraint such as SINGLE-VALUE or NO-USER-MODIFICATION is violated.
    ConstraintViolation = 6,
    /// The RDN conflicts with the entry or the schema.
    NamingViolation = 7,
    /// The entry has children.
    NotAllowedOnNonLeaf = 8,
    /// The change would remove a value of the RDN.
    NotAllowedOnRdn = 9,
    /// The operation would change the structural object class.
    ObjectClassModsProhibited = 10,
    /// The attribute or value to delete, replace or increment does not exist.
    NoSuchAttribute = 11,
    /// The value to add already exists.
    AttributeOrValueExists = 12,
    /// The attribute lacks the required matching rule.
    InappropriateMatching = 13,
    /// A DN is malformed.
    InvalidDnSyntax = 14,
    /// The access rules deny the operation.
    InsufficientAccess = 15,
    /// The request is valid, but the directory will not perform it.
    UnwillingToPerform = 16,
    /// The command or request is malformed.
    Protocol = 17,
    /// The request exceeds one of the directory's limits.
    AdminLimitExceeded = 18,
    /// The operation is temporarily impossible, for example during a bulk load.
    Busy = 19,
    /// The DN is outside all naming contexts.
    NoGlobalSuperiorKnowledge = 20,
    /// The directory could not read or write its store, or found it inconsistent.
    Internal = 21,
    /// The request's assertion does not hold (RFC 4528).
    AssertionFailed = 22,
    /// The search exceeded its time limit.
    TimeLimitExceeded = 23,
    /// The search exceeded its size limit.
    SizeLimitExceeded = 24,
    /// An alias points to an entry that does not exist.
    AliasProblem = 25,
    /// The command's session is closed, or its result has been discarded. This copy of the command
    /// was not applied, but an earlier one may have been.
    SessionGone = 26,
    /// The command was not applied, because its timestamp is too far ahead of the directory's
    /// time.
    ClockAhead = 27,
    /// The command must wait for background work, or for its predecessor. The node proposes it
    /// again.
    Deferred = 28,
}

impl OpErrorKind {
    /// All kinds, in numerical order.
    pub const ALL: [OpErrorKind; 28] = [
        OpErrorKind::NoSuchObject,
        OpErrorKind::EntryAlreadyExists,
        OpErrorKind::ObjectClassViolation,
        OpErrorKind::UndefinedAttributeType,
        OpErrorKind::InvalidAttributeSyntax,
        OpErrorKind::ConstraintViolation,
        OpErrorKind::NamingViolation,
        OpErrorKind::NotAllowedOnNonLeaf,
        OpErrorKind::NotAllowedOnRdn,
        OpErrorKind::ObjectClassModsProhibited,
        OpErrorKind::NoSuchAttribute,
        OpErrorKind::AttributeOrValueExists,
        OpErrorKind::InappropriateMatching,
        OpErrorKind::InvalidDnSyntax,
        OpErrorKind::InsufficientAccess,
        OpErrorKind::UnwillingToPerform,
        OpErrorKind::Protocol,
        OpErrorKind::AdminLimitExceeded,
        OpErrorKind::Busy,
        OpErrorKind::NoGlobalSuperiorKnowledge,
        OpErrorKind::Internal,
        OpErrorKind::AssertionFailed,
        OpErrorKind::TimeLimitExceeded,
        OpErrorKind::SizeLimitExceeded,
        OpErrorKind::AliasProblem,
        OpErrorKind::SessionGone,
        OpErrorKind::ClockAhead,
        OpErrorKind::Deferred,
    ];

    /// Returns the kind with this number. An unknown number, which a newer node may send, maps to
    /// [`OpErrorKind::Internal`].
    pub fn from_number(number: u32) -> OpErrorKind {
        let known = (number as usize).checked_sub(1).and_then(|at| OpErrorKind::ALL.get(at));
        known.copied().unwrap_or(OpErrorKind::Internal)
    }
}

/// The refusal of an operation, as reported to the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{diagnostic}")]
pub struct OpError {
    pub kind: OpErrorKind,
    /// For [`OpErrorKind::NoSuchObject`], the DN of the nearest existing ancestor (RFC 4511
    /// 4.1.9).
    pub matched_dn: Option<String>,
    /// The message for the client. It never contains a value of a password attribute.
    pub diagnostic: String,
}

impl OpError {
    /// Creates an error without a matched DN.
    pub fn new(kind: OpErrorKind, diagnostic: impl Into<String>) -> OpError {
        OpError { kind, matched_dn: None, diagnostic: diagnostic.into() }
    }

    /// Creates the error for a missing entry. `matched_dn` is its nearest existing ancestor.
    pub fn no_such_object(matched_dn: Option<String>, diagnostic: impl Into<String>) -> OpError {
        OpError { kind: OpErrorKind::NoSuchObject, matched_dn, diagnostic: diagnostic.into() }
    }
}

/// A failure of the directory itself, such as an I/O error or corrupt data.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// The store failed to read or write.
    #[error("store: {0}")]
    Store(#[from] StoreError),
    /// A stored record is malformed or contradicts another.
    #[error("inconsistent directory: {0}")]
    Inconsistent(String),
    /// The store was written by a release that uses a different layout.
    #[error("store layout {found} is not known to this version, which knows {known}")]
    Format {
        /// The store's layout version.
        found: u32,
        /// The layout version that this release supports.
        known: u32,
    },
    /// The caller passed log entries out of order.
    #[error("log entry {offered} offered after entry {applied} was applied")]
    OutOfOrder {
        /// Index of the rejected entry.
        offered: u64,
        /// Index of the last entry applied.
        applied: u64,
    },
    /// The log has raised the feature level beyond what this release supports. The node must be
    /// upgraded.
    #[error("the log needs feature level {needed}, this version knows {known}")]
    FeatureLevel {
        /// The level that the log requires.
        needed: u32,
        /// The highest level that this release supports.
        known: u32,
    },
    /// Only one snapshot can be installed at a time.
    #[error("another snapshot is being installed")]
    Installing,
    /// A bundle is corrupt or incomplete.
    #[error(transparent)]
    Bundle(#[from] BundleError),
    /// A file in the store's folder could not be read, written, renamed or removed.
    #[error("{what}: {source}")]
    File {
        /// The action that failed.
        what: String,
        source: std::io::Error,
    },
}

impl DirectoryError {
    /// Returns whether a page is corrupt, in which case a copy from another node would help.
    pub fn is_damage(&self) -> bool {
        matches!(self, DirectoryError::Store(StoreError::Corrupt { .. }))
    }

    /// Returns whether the disk or the user's quota lacks space.
    pub fn is_disk_full(&self) -> bool {
        match self {
            DirectoryError::Store(StoreError::Io { source, .. }) | DirectoryError::File { source, .. } => {
                bindery_store::is_disk_full(source)
            }
            other => matches!(other, DirectoryError::Store(StoreError::Full)),
        }
    }

    /// Returns whether a file's mode, its owner or its mount keeps this process from using it.
    pub fn is_forbidden(&self) -> bool {
        use std::io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
        matches!(self, DirectoryError::Store(StoreError::Io { source, .. }) | DirectoryError::File { source, .. }
            if matches!(source.kind(), PermissionDenied | ReadOnlyFilesystem))
    }

    /// Creates a [`DirectoryError::Inconsistent`].
    pub fn inconsistent(what: impl Into<String>) -> DirectoryError {
        DirectoryError::Inconsistent(what.into())
    }
}

impl From<DirectoryError> for OpError {
    fn from(error: DirectoryError) -> OpError {
        OpError::new(OpErrorKind::Internal, format!("the directory cannot be read: {error}"))
    }
}

/// The reason why a command ended early. Either it was refused and changed nothing, or the store
/// failed.
#[derive(Debug)]
pub(crate) enum Stop {
    Refused {
        error: OpError,
        /// For a block, the index of the entry that was refused.
        entry: Option<u32>,
    },
    Failed(DirectoryError),
}

impl From<OpError> for Stop {
    fn from(error: OpError) -> Stop {
        Stop::Refused { error, entry: None }
    }
}

impl From<DirectoryError> for Stop {
    fn from(error: DirectoryError) -> Stop {
        Stop::Failed(error)
    }
}

impl From<StoreError> for Stop {
    fn from(error: StoreError) -> Stop {
        Stop::Failed(DirectoryError::Store(error))
    }
}

impl From<Stop> for OpError {
    fn from(stop: Stop) -> OpError {
        match stop {
            Stop::Refused { error, .. } => error,
            Stop::Failed(error) => error.into(),
        }
    }
}

/// The input is not a valid bundle.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BundleError(pub(crate) String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_round_trip_by_number() {
        for kind in OpErrorKind::ALL {
            assert_eq!(OpErrorKind::from_number(kind as u32), kind);
        }
        assert_eq!(OpErrorKind::from_number(0), OpErrorKind::Internal);
        assert_eq!(OpErrorKind::from_number(10_000), OpErrorKind::Internal);
    }
}

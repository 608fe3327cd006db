//! Commands that add, change, rename and delete entries.

use prost::Message;

/// One attribute description with its values.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AttributeValues {
    /// Attribute type name or OID, with options, as the client wrote it.
    #[prost(string, tag = "1")]
    pub description: String,
    /// Passwords have already been hashed.
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub values: Vec<Vec<u8>>,
}

/// Adds one entry (RFC 4511 4.7).
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Add {
    /// DN of the new entry.
    #[prost(string, tag = "1")]
    pub dn: String,
    #[prost(message, repeated, tag = "2")]
    pub attributes: Vec<AttributeValues>,
}

/// Deletes an entry (RFC 4511 4.8).
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Delete {
    /// DN of the entry.
    #[prost(string, tag = "1")]
    pub dn: String,
    /// Also deletes the descendants, leaves first. One command deletes at most
    /// [`ENTRIES_MAX`](super::ENTRIES_MAX) entries, so the caller repeats it while the reply has
    /// `more` set.
    #[prost(bool, tag = "2")]
    pub subtree: bool,
}

/// The operation of a [`Change`], numbered as in RFC 4511 4.6 and RFC 4525.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum ChangeKind {
    /// Adds values.
    Add = 0,
    /// Deletes values, or the attribute when none are listed.
    Delete = 1,
    /// Replaces all values.
    Replace = 2,
    /// Adds a number to every value.
    Increment = 3,
}

/// One step of a modify.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Change {
    #[prost(enumeration = "ChangeKind", tag = "1")]
    pub kind: i32,
    #[prost(message, optional, tag = "2")]
    pub attribute: Option<AttributeValues>,
}

/// Applies changes to an entry's attributes, in order and atomically (RFC 4511 4.6).
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Modify {
    /// DN of the entry.
    #[prost(string, tag = "1")]
    pub dn: String,
    #[prost(message, repeated, tag = "2")]
    pub changes: Vec<Change>,
}

/// Renames or moves an entry (RFC 4511 4.9).
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ModifyDn {
    /// DN of the entry.
    #[prost(string, tag = "1")]
    pub dn: String,
    #[prost(string, tag = "2")]
    pub new_rdn: String,
    /// Whether to remove the values of the old RDN that are not part of the new one.
    #[prost(bool, tag = "3")]
    pub delete_old_rdn: bool,
    /// DN of the new parent.
    #[prost(string, optional, tag = "4")]
    pub new_superior: Option<String>,
}

/// The LDAP controls that change how a write is applied.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WriteControls {
    /// Return the entry as it was before the change, or after it (RFC 4527).
    #[prost(message, optional, tag = "1")]
    pub pre_read: Option<ReadWanted>,
    #[prost(message, optional, tag = "2")]
    pub post_read: Option<ReadWanted>,
    /// Ignore values that a modify adds again, or deletes although they are absent.
    #[prost(bool, tag = "3")]
    pub permissive: bool,
    /// Let a requester with `manage` set timestamps and the like, and change the structural class.
    #[prost(bool, tag = "4")]
    pub relaxed: bool,
    /// Make all checks, but change nothing.
    #[prost(bool, tag = "5")]
    pub no_op: bool,
}

/// The request for a copy of an entry.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ReadWanted {
    /// The attribute list, as in a search.
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub attributes: Vec<Vec<u8>>,
    /// Refuse the change if there can be no copy.
    #[prost(bool, tag = "2")]
    pub critical: bool,
}

/// Controls how a block treats an entry whose DN already exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum ExistingMode {
    /// Refuses the block.
    Error = 0,
    /// Leaves the existing entry as it is.
    Skip = 1,
    /// Replaces the existing entry's attributes.
    Replace = 2,
}

/// Adds a block of entries during a load. Operational attributes in the input are preserved.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AddBlock {
    /// The entries, parents before children.
    #[prost(message, repeated, tag = "1")]
    pub entries: Vec<Add>,
    #[prost(enumeration = "ExistingMode", tag = "2")]
    pub mode: i32,
}

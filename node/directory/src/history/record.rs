//! One change in the history. The tags are part of the store's format.

use prost::Message;

/// The kind of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum RecordKind {
    Modify = 0,
    Add = 1,
    Delete = 2,
    Rename = 3,
    /// A bulk load has filled the empty directory. Its entries have no records of their own.
    BulkLoad = 4,
    /// A named setting has changed. The only difference has the name of the setting.
    Setting = 5,
}

/// The reason for a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Cause {
    /// A client or an administrator asked for it.
    Request = 0,
    /// The entry referred to another one that was renamed or deleted.
    Reference = 1,
    /// The password policy has recorded a login attempt.
    Login = 2,
}

/// The values that one attribute has lost and gained.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Difference {
    /// The attribute's name, with its options.
    #[prost(string, tag = "1")]
    pub attribute: String,
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub removed: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub added: Vec<Vec<u8>>,
    /// The values are passwords or keys, and were not recorded.
    #[prost(bool, tag = "4")]
    pub secret: bool,
    /// The values were too large to record.
    #[prost(bool, tag = "5")]
    pub too_large: bool,
    /// A modify has given the entry its first value of this secret. From feature level 11.
    #[prost(bool, tag = "6")]
    pub was_absent: bool,
    /// A modify has removed all values of this secret. From feature level 11.
    #[prost(bool, tag = "7")]
    pub is_absent: bool,
}

/// One change of one entry.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ChangeRecord {
    #[prost(enumeration = "RecordKind", tag = "1")]
    pub kind: i32,
    #[prost(enumeration = "Cause", tag = "2")]
    pub cause: i32,
    /// The DN of the requester. Empty for a login attempt.
    #[prost(string, tag = "3")]
    pub by: String,
    /// The client's address, if the node has named it in the command.
    #[prost(string, tag = "4")]
    pub client: String,
    /// The node that received the request.
    #[prost(string, tag = "5")]
    pub node: String,
    /// The id of the entry, which survives renames and is never reused.
    #[prost(uint64, tag = "6")]
    pub entry_id: u64,
    /// The entry's `entryUUID`.
    #[prost(bytes = "vec", tag = "7")]
    pub uuid: Vec<u8>,
    /// The entry's DN after the change, or its last one.
    #[prost(string, tag = "8")]
    pub dn: String,
    /// The DN before a rename.
    #[prost(string, optional, tag = "9")]
    pub old_dn: Option<String>,
    /// The `entryCSN` after the change.
    #[prost(bytes = "vec", tag = "10")]
    pub csn: Vec<u8>,
    /// An add or a deletion lists all attributes, including operational ones. Other changes leave
    /// out `entryCSN`, `modifiersName` and `modifyTimestamp`.
    #[prost(message, repeated, tag = "11")]
    pub differences: Vec<Difference>,
    /// The attributes after a rename. A sync client needs them to repeat the rename of an entry
    /// that has since been deleted. Below feature level 7, out-of-line ones count as too large.
    #[prost(message, repeated, tag = "12")]
    pub content: Vec<Difference>,
    /// A rename has moved other entries too.
    #[prost(bool, tag = "13")]
    pub has_children: bool,
    /// The change may have changed `memberOf` of other entries.
    #[prost(bool, tag = "14")]
    pub affects_groups: bool,
    /// For [`Cause::Reference`], the log index of the rename or deletion.
    #[prost(uint64, tag = "15")]
    pub caused_by: u64,
    /// The DN of the client, if it has acted as `by`.
    #[prost(string, tag = "16")]
    pub proxy: String,
    /// The end user's session, as the client has described it.
    #[prost(string, tag = "17")]
    pub session: String,
}

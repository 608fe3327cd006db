//! Commands that record logins and unlock accounts.

use prost::Message;

/// The result of verifying a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum PasswordEvent {
    /// The password was wrong.
    Wrong = 0,
    /// The password was correct, and the client is logging in.
    Login = 1,
    /// The password was correct, and was verified only to authorise a password change.
    Confirmed = 2,
}

/// Records a password attempt. The reply says whether the client is admitted, so concurrent
/// attempts are decided in log order.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PasswordTried {
    /// Id of the account's entry.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(enumeration = "PasswordEvent", tag = "2")]
    pub event: i32,
}

/// Unlocks an account and clears its failed attempts.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AccountUnlock {
    /// Id of the account's entry.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// Replaces a hash with a stronger one of the same password. The password keeps its age.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PasswordRehash {
    /// Id of the account's entry.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// Nothing happens if the entry no longer has this value.
    #[prost(bytes = "vec", tag = "2")]
    pub old: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub new: Vec<u8>,
}

/// The password policy's decision on an attempt. The default value means a wrong password.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct BindVerdict {
    /// The attempt succeeded.
    #[prost(bool, tag = "1")]
    pub admitted: bool,
    /// The attempt failed, and the account is locked.
    #[prost(bool, tag = "2")]
    pub locked: bool,
    /// The attempt failed because the password, although correct, has expired.
    #[prost(bool, tag = "3")]
    pub expired: bool,
    /// The client must change the password before doing anything else.
    #[prost(bool, tag = "4")]
    pub must_change: bool,
    /// Seconds until the password expires, if a warning is due.
    #[prost(uint32, optional, tag = "5")]
    pub expires_in_s: Option<u32>,
    /// The remaining grace logins, if the password has expired.
    #[prost(uint32, optional, tag = "6")]
    pub grace_logins_left: Option<u32>,
}

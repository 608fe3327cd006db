//! The identity of a client.

use crate::error::{OpError, OpErrorKind};

/// The authorisation identity of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Identity {
    /// The client has not bound, or has bound anonymously.
    Anonymous,
    /// The administrator, who may do everything. This account is a replicated setting, not an
    /// entry.
    Admin,
    /// The client has bound as an entry.
    User {
        /// The entry's DN as stored, for `creatorsName` and `modifiersName`.
        dn: String,
        /// The entry's id, which `by self` compares.
        id: u64,
    },
    /// The client has a DN but no entry, such as the subject of its certificate.
    External {
        dn: String,
        /// Whether `by users` covers it. Otherwise only rules that name it do, and `by *`.
        is_user: bool,
    },
}

impl Identity {
    /// Returns the DN that access rules see.
    pub fn dn(&self) -> Option<&str> {
        match self {
            Identity::User { dn, .. } | Identity::External { dn, .. } => Some(dn),
            Identity::Anonymous | Identity::Admin => None,
        }
    }

    /// Returns whether `by users` covers the client.
    pub(crate) fn is_user(&self) -> bool {
        !matches!(self, Identity::Anonymous | Identity::External { is_user: false, .. })
    }

    /// Refuses everyone but the administrator. `what` names the action in the error message.
    pub(crate) fn require_admin(&self, what: &str) -> Result<(), OpError> {
        match self {
            Identity::Admin => Ok(()),
            _ => Err(OpError::new(OpErrorKind::InsufficientAccess, format!("only the administrator may {what}"))),
        }
    }
}

//! Access checks and refusals that reads and writes share.

use super::asker::Asker;
use super::identity::Identity;
use super::rights::Rights;
use crate::error::{OpError, OpErrorKind, Stop};
use crate::tree::dit;
use crate::tree::records::Records;
use crate::tree::tables::ROOT_ID;

/// Refuses a client whose own entry was deleted after the request was accepted.
pub(crate) fn require_known(records: &impl Records, identity: &Identity) -> Result<(), Stop> {
    if let Identity::User { id, .. } = identity
        && (*id == ROOT_ID || dit::parent_record(records, *id)?.is_none())
    {
        return Err(OpError::new(OpErrorKind::InsufficientAccess, "the entry that you are bound as is gone").into());
    }
    Ok(())
}

/// Refuses a client to which no rule could grant any of `wanted`. Anonymous clients are always
/// refused. `what` names the action in the error message.
pub(crate) fn require_tree_access<R: Records>(
    identity: &Identity,
    asker: &Asker<'_, R>,
    wanted: Rights,
    what: &str,
) -> Result<(), OpError> {
    let refuse = |text| Err(OpError::new(OpErrorKind::InsufficientAccess, text));
    match identity {
        Identity::Admin => Ok(()),
        Identity::Anonymous => refuse(format!("bind first: no access to {what}")),
        _ if asker.may_anywhere(wanted) => Ok(()),
        _ => refuse(format!("no access to {what}")),
    }
}

/// Returns the error for a denied operation on an entry whose existence the client may know.
pub(crate) fn no_access(what: &str) -> OpError {
    OpError::new(OpErrorKind::InsufficientAccess, format!("no access to {what}"))
}

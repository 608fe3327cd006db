//! Explains an access decision, to help administrators debug their rules.

use crate::access::{Identity, Peer, Rights, Table};
use crate::error::{OpError, OpErrorKind};
use crate::state::view::ReadView;
use bindery_model::entry::AttributeDescription;

/// A requester's access to an entry or to one of its attributes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessExplanation {
    /// The rights granted.
    pub rights: Rights,
    /// The text of the deciding rule. `None` if no rule matches or the requester is the
    /// administrator.
    pub rule: Option<String>,
}

impl ReadView {
    /// Returns the rights of `identity` on `attribute` of the entry `dn`, or on the entry itself
    /// if no attribute is given. Assumes a connection over TLS from an address that no rule names.
    ///
    /// # Errors
    /// Returns `NoSuchObject`, `UndefinedAttributeType`, `InvalidDnSyntax` or a store error.
    pub fn explain_access(
        &self,
        identity: &Identity,
        dn: &str,
        attribute: Option<&str>,
    ) -> Result<AccessExplanation, OpError> {
        let id = self.locate(dn, &Identity::Admin)?;
        let attribute = attribute.map(|name| {
            let unknown =
                |_| OpError::new(OpErrorKind::UndefinedAttributeType, format!("there is no attribute type {name:?}"));
            AttributeDescription::parse(name.as_bytes(), &self.config.schema).map_err(unknown)
        });
        let attribute = attribute.transpose()?;
        let view = self.clone().for_peer(Peer::stranger());
        let asker = view.asker(identity);
        let rights = asker.on_id(id)?;
        let rule = if *identity == Identity::Admin { None } else { asker.deciding(id, attribute.as_ref())? };
        let on = |table: &Table| attribute.as_ref().map_or(table.entry, |own| table.on(own));
        Ok(AccessExplanation { rights: on(&rights), rule })
    }
}

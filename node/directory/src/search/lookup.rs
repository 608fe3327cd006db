//! Reads single entries, for DN lookups and binds.

use crate::access::{self, Asker, Granted, Identity, Rights};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::password_policy::{Account, DISABLED};
use crate::settings::Settings;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::name_cache::Ancestry;
use crate::tree::tables::{self, ID2ENTRY};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::schema::AttrId;
use bindery_store::View;
use std::sync::Arc;

/// The credentials that a bind is checked against. Verifying a password costs much time and
/// memory, so the caller does it on a bounded thread pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BindTarget {
    /// The client's identity if the bind succeeds.
    pub identity: Identity,
    /// The stored `userPassword` values. Empty if there are none or the rules deny `auth` access.
    pub passwords: Vec<Vec<u8>>,
    /// Set if a password policy governs the entry, logins are recorded, or the account is
    /// disabled.
    pub account: Option<Account>,
}

impl ReadView {
    /// Returns the id of the entry `name`, without checking access to it.
    ///
    /// # Errors
    /// Returns `NoSuchObject` with the nearest ancestor that `identity` may see (RFC 4511 4.1.9),
    /// `InvalidDnSyntax` or a store error.
    pub fn locate(&self, name: &str, identity: &Identity) -> Result<u64, OpError> {
        let name = Name::parse(name, &self.config.schema)?;
        match dit::resolve(&self.store, self.config.settings.naming_contexts(), &name.norm)? {
            Resolved::Found { id } => Ok(id),
            Resolved::Root => Err(OpError::no_such_object(None, "the root DSE is not an entry")),
            Resolved::Missing { nearest, .. } => Err(self.missing(&name, nearest, &self.asker(identity))?),
        }
    }

    /// Returns the id of the entry `name` and the rights of `asker` on it. A hidden entry is
    /// reported as missing.
    pub(crate) fn known<'a>(&self, name: &str, asker: &Asker<'a, View>) -> Result<(u64, Granted<'a>), OpError> {
        let id = self.locate(name, asker.identity())?;
        let rights = asker.on_id(id)?;
        if !rights.discloses_entry() {
            return Err(self.missing(&Name::parse(name, &self.config.schema)?, Some(id), asker)?);
        }
        Ok((id, rights))
    }

    /// Checks that the entry `name` exists and is not hidden from `identity`.
    ///
    /// # Errors
    /// Fails like [`ReadView::locate`], with `NoSuchObject` for a hidden entry too.
    pub fn require_known(&self, name: &str, identity: &Identity) -> Result<(), OpError> {
        self.known(name, &self.asker(identity)).map(drop)
    }

    /// Refuses an identity whose entry has been deleted since the bind. Only existing accounts
    /// have rights.
    ///
    /// # Errors
    /// Returns `InsufficientAccess` or a store error.
    pub fn require_bound(&self, identity: &Identity) -> Result<(), OpError> {
        Ok(access::require_known(&self.store, identity)?)
    }

    /// Returns the refusal for a missing or hidden entry. Its `matchedDN` is the first entry, from
    /// `nearest` upwards, that the requester may see.
    pub(crate) fn missing(
        &self,
        name: &Name,
        nearest: Option<u64>,
        asker: &Asker<'_, View>,
    ) -> Result<OpError, DirectoryError> {
        let mut matched = None;
        let ancestry = nearest.map(|id| self.ancestry(id)).transpose()?.flatten();
        for id in ancestry.iter().flat_map(|ancestry| &ancestry.chain) {
            if asker.on_id(*id)?.discloses_entry() {
                matched = self.dn_of(*id)?;
                break;
            }
        }
        Ok(OpError::no_such_object(matched, format!("{} does not exist", name.dn)))
    }

    /// Returns whether `attribute` has a non-empty index.
    pub fn has_indexed_values(&self, attribute: AttrId) -> bool {
        self.config.indexes.find(attribute).is_some_and(|index| self.store.records(index.tree) > 0)
    }

    /// Returns the ancestry of entry `id`. The result is cached, so use this only for parents.
    pub(crate) fn ancestry(&self, id: u64) -> Result<Option<Arc<Ancestry>>, DirectoryError> {
        self.names.ancestry(&self.store, self.naming_generation, id)
    }

    /// Returns the DN of entry `id` as stored, or `None` if the entry does not exist.
    pub fn dn_of(&self, id: u64) -> Result<Option<String>, DirectoryError> {
        dit::dn_text(&self.store, id)
    }

    /// Calls `read` with the stored form of entry `id`, which excludes out-of-line values. Returns
    /// `None` if the entry does not exist.
    pub(crate) fn with_entry<R>(
        &self,
        id: u64,
        mut read: impl FnMut(StoredEntry<'_>) -> R,
    ) -> Result<Option<R>, DirectoryError> {
        let found = self.store.get(ID2ENTRY, &tables::id_key(id), |bytes| {
            StoredEntry::parse(bytes).map(&mut read).map_err(|error| error.to_string())
        })?;
        found.transpose().map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))
    }

    /// Returns the credentials for a simple bind as `name`. Returns `None` for an unknown DN,
    /// which the caller must answer exactly like a wrong password.
    ///
    /// # Errors
    /// Returns `InvalidDnSyntax` or a store error.
    pub fn bind_target(&self, name: &str) -> Result<Option<BindTarget>, OpError> {
        let name = Name::parse(name, &self.config.schema)?;
        if self.config.settings.is_admin(&name.norm) {
            let password = self.config.settings.admin_password();
            let passwords = if password.is_empty() { Vec::new() } else { vec![password.to_vec()] };
            return Ok(Some(BindTarget { identity: Identity::Admin, passwords, account: None }));
        }
        let resolved = dit::resolve(&self.store, self.config.settings.naming_contexts(), &name.norm)?;
        let Resolved::Found { id } = resolved else { return Ok(None) };
        let Some(dn) = self.dn_of(id)? else { return Ok(None) };
        let remembers = self.config.settings.password_policy().is_some()
            || self.config.settings.in_force().note_success_s.is_some();
        let (mut passwords, mut has_account) = (Vec::new(), remembers);
        if let Some(attribute) = self.config.schema.attribute_id(b"userPassword")
            && let rights = self.asker(&Identity::Anonymous).on_named(id, &name.norm)?
            && rights.bounds(attribute, &[]).ever.has(Rights::AUTH)
        {
            let telling = [b"pwdPolicySubentry", DISABLED.as_bytes()].map(|name| self.config.schema.attribute_id(name));
            let values = self.with_entry(id, |entry| {
                has_account |= entry.operational_attributes().any(|own| telling.contains(&Some(own.id())));
                let values = entry.attribute(attribute).flat_map(|own| own.values().map(move |value| (own, value)));
                let usable = values.filter(|(own, value)| {
                    rights.on_value(attribute, &own.description().options, value, self.schema()).has(Rights::AUTH)
                });
                usable.map(|(_, value)| value.to_vec()).collect::<Vec<_>>()
            });
            passwords = values?.unwrap_or_default();
        }
        let account = if has_account { self.account(id)? } else { None };
        Ok(Some(BindTarget { identity: Identity::User { dn, id }, passwords, account }))
    }
}

/// Returns the refusal for a requester without any rights. It does not reveal whether the target
/// exists.
pub(crate) fn no_rights(settings: &Settings, identity: &Identity) -> OpError {
    // A preset would replace custom rules, so it is good advice only where there are none.
    let advice = match (identity, settings.custom_access_rules()) {
        (Identity::Anonymous, None) => "bind first, or run `bindery access preset anonymous-posix`",
        (Identity::Anonymous, Some(_)) => {
            "bind first: the access rules show nothing without a bind (see `bindery access show`)"
        }
        _ => "the access rules show this account nothing (see `bindery access show`)",
    };
    OpError::new(OpErrorKind::InsufficientAccess, advice)
}

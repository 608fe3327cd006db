//! Reads single entries, for DN lookups and binds.

use crate::access::{Asker, Granted, Identity, Rights};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::index::{Index, posting};
use crate::password_policy::{Account, DISABLED};
use crate::settings::Settings;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::name_cache::LocalAncestry;
use crate::tree::records::Published;
use crate::tree::tables::{self, ID2ENTRY};
use bindery_model::dn::NormDn;
use bindery_model::entry_codec::{StoredAttribute, StoredEntry};
use bindery_model::schema::AttrId;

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

/// The buffers of a [`BindTarget`] that is no longer needed.
#[derive(Debug, Default)]
pub struct BindBuffers {
    pub dn: String,
    pub passwords: Vec<Vec<u8>>,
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

    /// Returns the id of the entry `name`, regardless of access rules.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn id_of(&self, name: &NormDn) -> Result<Option<u64>, DirectoryError> {
        Ok(match dit::resolve(&self.store, self.config.settings.naming_contexts(), name)? {
            Resolved::Found { id } => Some(id),
            Resolved::Root | Resolved::Missing { .. } => None,
        })
    }

    /// Returns the id of the entry `name` and the rights of `asker` on it. A hidden entry is
    /// reported as missing.
    pub(crate) fn known<'a>(&self, name: &str, asker: &Asker<'a, Published>) -> Result<(u64, Granted<'a>), OpError> {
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

    /// Returns whether `identity` knows of the entry `name`, but may write none of its attributes.
    pub fn is_read_only(&self, name: &str, identity: &Identity) -> bool {
        self.known(name, &self.asker(identity)).is_ok_and(|(_, rights)| !rights.may_write_any())
    }

    /// Returns the refusal for a missing or hidden entry. Its `matchedDN` is the first entry, from
    /// `nearest` upwards, that the requester may see.
    pub(crate) fn missing(
        &self,
        name: &Name,
        nearest: Option<u64>,
        asker: &Asker<'_, Published>,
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
        let has_values = |index: &Index| {
            let (tree, pending) = (index.tree, self.store.backlog.of(index.tree));
            let has_ids = |key| posting::count(&self.store, tree, key).is_ok_and(|count| count > 0);
            let changed = pending.keys(&[], |_| false);
            // A list of one id has one record, so the backlog has rarely emptied a longer tree.
            self.store.records(tree) > changed.len() as u64 || changed.into_iter().any(has_ids)
        };
        self.config.indexes.find(attribute).is_some_and(has_values)
    }

    /// Returns the ancestry of entry `id`. The result is cached, so use this only for parents.
    pub(crate) fn ancestry(&self, id: u64) -> Result<Option<LocalAncestry>, DirectoryError> {
        self.caches.names.ancestry(&self.store, self.naming_generation, id)
    }

    /// Returns the ids of the entries above entry `id`, nearest first.
    pub fn ancestors(&self, id: u64) -> Result<Vec<u64>, DirectoryError> {
        let Some(record) = dit::parent_record(&self.store, id)? else { return Ok(Vec::new()) };
        Ok(self.ancestry(record.parent)?.map(|above| above.chain.clone()).unwrap_or_default())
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

    /// Returns the size of the entry `name`, without reading its out-of-line values. Returns 0 if
    /// there is none, or if it cannot be read.
    pub fn entry_bytes(&self, name: &str) -> usize {
        let id = Name::parse(name, &self.config.schema).ok().and_then(|name| self.id_of(&name.norm).ok()?);
        let bytes = |own: StoredAttribute<'_>| own.out_of_line().map_or(own.values_bytes(), |size| size.bytes as usize);
        id.and_then(|id| self.with_entry(id, |stored| stored.attributes().map(bytes).sum()).ok()?).unwrap_or(0)
    }

    /// Returns the credentials for a simple bind as `name`. Returns `None` for an unknown DN,
    /// which the caller must answer exactly like a wrong password.
    ///
    /// # Errors
    /// Returns `InvalidDnSyntax` or a store error.
    pub fn bind_target(&self, name: &str) -> Result<Option<BindTarget>, OpError> {
        self.bind_target_reusing(name, BindBuffers::default())
    }

    /// Works like [`ReadView::bind_target`], and reuses the buffers of an earlier target.
    ///
    /// # Errors
    /// Returns `InvalidDnSyntax` or a store error.
    pub fn bind_target_reusing(&self, name: &str, spare: BindBuffers) -> Result<Option<BindTarget>, OpError> {
        Name::with(name, &self.config.schema, |name| Ok(self.named_target(&name?.norm, spare)?))
    }

    fn named_target(&self, name: &NormDn, spare: BindBuffers) -> Result<Option<BindTarget>, DirectoryError> {
        let (settings, schema) = (&self.config.settings, &self.config.schema);
        let BindBuffers { mut dn, mut passwords } = spare;
        let mut buffer = passwords.drain(..).next();
        let mut keep = |value: &[u8]| {
            let mut copy = buffer.take().unwrap_or_default();
            value.clone_into(&mut copy);
            passwords.push(copy);
        };
        if settings.is_admin(name) {
            if !settings.admin_password().is_empty() {
                keep(settings.admin_password());
            }
            return Ok(Some(BindTarget { identity: Identity::Admin, passwords, account: None }));
        }
        let Resolved::Found { id } = dit::resolve(&self.store, settings.naming_contexts(), name)? else {
            return Ok(None);
        };
        let rights = self.asker(&Identity::Anonymous).on_named(id, name)?;
        let password = schema.attribute_id(b"userPassword");
        let mut has_account = settings.password_policy().is_some() || settings.in_force().note_success_s.is_some();
        let telling = [b"pwdPolicySubentry", DISABLED.as_bytes()].map(|name| schema.attribute_id(name));
        let parent = self.with_entry(id, |entry| {
            entry.rdn().clone_into(&mut dn);
            // The policy also governs changes over connections on which the account cannot log in.
            has_account |= entry.operational_attributes().any(|own| telling.contains(&Some(own.id())));
            if let Some(password) = password {
                for own in entry.attribute(password) {
                    let options = own.description().options;
                    let is_usable =
                        |value: &&[u8]| rights.on_value(password, &options, value, schema).has(Rights::AUTH);
                    own.values().filter(is_usable).for_each(&mut keep);
                }
            }
            entry.parent()
        })?;
        let Some(parent) = parent else { return Ok(None) };
        if let Some(above) = self.ancestry(parent)? {
            dn.extend([",", &above.dn]);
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

//! Referral objects (RFC 3296), which point to subtrees held by other servers.

mod uri;

use crate::access::{Asker, Identity, Rights, Table};
use crate::error::{DirectoryError, OpError};
use crate::state::special::Special;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::records::Published;
use crate::tree::scope::Scope;
use bindery_model::dn::Rdn;
use bindery_model::entry_codec::StoredEntry;

impl ReadView {
    /// Returns the URIs of `entry` if it is a referral object.
    pub(crate) fn referral_uris(&self, id: u64, entry: &StoredEntry<'_>, referrals: &Special) -> Option<Vec<Vec<u8>>> {
        let is_one = self.is_special(referrals, id, entry);
        is_one.then(|| entry.values_of(referrals.mark).map(|value| uri::without_label(value).to_vec()).collect())
    }

    /// Returns the URIs to refer the client to if `dn` is at or below a referral object (RFC 4511
    /// 4.1.10). Returns `None` for an invalid DN, which the operation itself reports.
    pub fn referral(&self, dn: &str, identity: &Identity) -> Result<Option<Vec<Vec<u8>>>, OpError> {
        if self.referrals()?.is_none() {
            return Ok(None);
        }
        let Ok(name) = Name::parse(dn, &self.config.schema) else { return Ok(None) };
        let (nearest, missing) = match dit::resolve(&self.store, self.config.settings.naming_contexts(), &name.norm)? {
            Resolved::Found { id } => (Some(id), 0),
            Resolved::Missing { nearest, missing } => (nearest, missing),
            Resolved::Root => (None, 0),
        };
        nearest
            .map_or(Ok(None), |id| self.referral_of(id, &name.dn.rdns()[..missing], None, &self.asker(identity)))
            .map_err(OpError::from)
    }

    /// Returns the URIs to refer the client to if entry `id` is a referral object. `below` holds
    /// the RDNs of the target relative to that entry, and `scope` is set for a search. To a client
    /// that may not see the URIs, the object is an ordinary entry.
    pub(crate) fn referral_of(
        &self,
        id: u64,
        below: &[Rdn],
        scope: Option<Scope>,
        asker: &Asker<'_, Published>,
    ) -> Result<Option<Vec<Vec<u8>>>, DirectoryError> {
        let Some(referrals) = self.referrals()? else { return Ok(None) };
        if referrals.ids.as_ref().is_some_and(|ids| !ids.contains(id)) {
            return Ok(None);
        }
        let uris = self.with_entry(id, |entry| self.referral_uris(id, &entry, referrals))?.flatten();
        let Some(uris) = uris else { return Ok(None) };
        let rights = asker.on_id(id)?;
        // slapd ignores the rights on `ref` here, so `by * search` must be enough.
        if !may_use(referrals, &rights, Rights::SEARCH.with(Rights::READ)) {
            return Ok(None);
        }
        let dn = self.dn_of(id)?.unwrap_or_default();
        let rewrite = |one: &Vec<u8>| match scope {
            Some(scope) => uri::for_base(one, &dn, below, scope),
            None => uri::for_target(one, below),
        };
        Ok(Some(uris.iter().map(rewrite).collect()))
    }
}

/// Returns whether a client may know of a referral object, and has any of `wanted` on its URIs.
pub(crate) fn may_use(referrals: &Special, rights: &Table, wanted: Rights) -> bool {
    rights.discloses_entry() && rights.variants(referrals.mark).all(|own| own.has_any(wanted))
}

/// Returns the continuation URIs for a search that has reached the referral object `dn`.
pub(crate) fn for_search(uris: &[Vec<u8>], dn: &str, scope: Scope) -> Vec<Vec<u8>> {
    uris.iter().map(|one| uri::for_search(one, dn, scope == Scope::OneLevel)).collect()
}

//! Checks what the access rules would reveal to ordinary clients, or let them do.

use std::collections::BTreeSet;

use crate::access::{
    AccessRules, Asker, Identity, Lookup, PASSWORD_ATTRIBUTES, Peer, Rights, Subject, Table, unhidden_secrets,
};
use crate::error::DirectoryError;
use crate::settings::{ProxyPolicy, Settings};
use crate::state::view::ReadView;
use crate::tree::records::Published;
use crate::tree::tables::{self, ID2ENTRY, ROOT_ID};
use bindery_model::entry::Entry;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::schema::AttributeType;

/// The maximum number of entries to examine, about a second of work.
const ENTRIES_MAX: usize = 50_000;
/// The RDN of an account that no rule and no group names.
const STRANGER: &str = "uid=any account";
const STRANGER_ID: u64 = u64::MAX;
/// The maximum number of places at which to try that account. Each may test every rule.
const PARENTS_MAX: usize = 200;

/// Password hashes that clients without any privilege can read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exposure {
    /// True if anonymous clients can read the hashes, false if that takes a bind as any account.
    pub anonymous: bool,
    /// The attribute that holds them.
    pub attribute: String,
    /// An entry that is affected, or the naming context if all its entries are.
    pub dn: String,
}

fn shows(table: &Table, attribute: &AttributeType) -> bool {
    table.entry.has(Rights::READ) && table.variants(attribute.id).any(|own| own.has(Rights::READ))
}

impl ReadView {
    /// Returns whether the schema has secret attributes that the presets do not hide.
    pub fn has_foreign_secrets(&self) -> bool {
        unhidden_secrets().any(|name| self.schema().attribute(name).is_some())
    }

    /// Returns the worst exposure of password hashes under the access rules of `settings`.
    pub fn exposure(&self, settings: &Settings) -> Result<Option<Exposure>, DirectoryError> {
        if settings.custom_access_rules().is_none() && !self.has_foreign_secrets() {
            return Ok(None);
        }
        let rules = AccessRules::new(&settings.access_rules(), &self.config.schema);
        for identity in [Identity::Anonymous, Identity::User { dn: STRANGER.to_owned(), id: STRANGER_ID }] {
            if let Some((attribute, dn)) = self.readable_hash(&rules, settings, &identity)? {
                let anonymous = identity == Identity::Anonymous;
                return Ok(Some(Exposure { anonymous, attribute: attribute.name().to_owned(), dn }));
            }
        }
        Ok(None)
    }

    /// Returns whether there are accounts, but the access rules of `settings` let none log in.
    pub fn bars_all_logins(&self, settings: &Settings) -> Result<bool, DirectoryError> {
        let Some(password) = self.schema().attribute_id(b"userPassword") else { return Ok(false) };
        let (rules, peer) = (AccessRules::new(&settings.access_rules(), self.schema()), Peer::stranger());
        let asker = Asker::new(&rules, &Identity::Anonymous, self.lookup_under(settings, &peer));
        let mut is_barred = None;
        self.examine_entries(|id, entry| {
            if entry.has(password) {
                is_barred = Some(!asker.on_id(id)?.bounds(password, &[]).ever.has(Rights::AUTH));
            }
            Ok(is_barred != Some(false))
        })?;
        Ok(is_barred == Some(true))
    }

    /// Returns a DN below which any account could write its own `authzTo`, if `settings` would
    /// then let it act as anybody.
    pub fn open_delegation(&self, settings: &Settings) -> Result<Option<String>, DirectoryError> {
        let is_enough = matches!(settings.in_force().proxy_policy, ProxyPolicy::To | ProxyPolicy::Any);
        let Some(authz_to) = self.schema().attribute("authzTo").filter(|_| is_enough) else { return Ok(None) };
        let (rules, peer) = (AccessRules::new(&settings.access_rules(), self.schema()), Peer::stranger());
        let contexts = settings.naming_contexts().iter().map(|context| context.dn.to_string());
        for parent in contexts.chain(self.parents_of_accounts()?) {
            // A real account might have the right on purpose.
            let (dn, empty): (_, Entry) = (format!("{STRANGER},{parent}"), Entry { attributes: Vec::new() });
            let identity = Identity::User { dn: dn.clone(), id: STRANGER_ID };
            let asker = Asker::new(&rules, &identity, self.lookup_under(settings, &peer));
            let own = asker.on(&Subject { id: Some(STRANGER_ID), dn: &|| Ok(dn.clone()), values: &empty })?;
            if own.bounds(authz_to.id, &[]).always.has(Rights::ADD.with(Rights::AUTH)) {
                return Ok(Some(parent));
            }
        }
        Ok(None)
    }

    /// Returns the DNs of the parents of entries that have a password.
    fn parents_of_accounts(&self) -> Result<Vec<String>, DirectoryError> {
        let Some(password) = self.schema().attribute("userPassword") else { return Ok(Vec::new()) };
        let mut parents = BTreeSet::new();
        self.examine_entries(|_, entry| {
            parents.extend(entry.values_of(password.id).next().map(|_| entry.parent()));
            Ok(parents.len() < PARENTS_MAX)
        })?;
        parents.into_iter().filter(|id| *id != ROOT_ID).filter_map(|id| self.dn_of(id).transpose()).collect()
    }

    /// Calls `examine` with the first [`ENTRIES_MAX`] entries, for as long as it returns true.
    fn examine_entries(
        &self,
        mut examine: impl FnMut(u64, &StoredEntry<'_>) -> Result<bool, DirectoryError>,
    ) -> Result<(), DirectoryError> {
        let mut cursor = self.store.cursor(ID2ENTRY);
        let mut valid = cursor.seek_first()?;
        for _ in 0..ENTRIES_MAX {
            let Some(id) = valid.then(|| tables::parse_u64(cursor.key())).flatten() else { break };
            let entry =
                StoredEntry::parse(cursor.value()).map_err(|error| DirectoryError::inconsistent(error.to_string()))?;
            valid = examine(id, &entry)? && cursor.next()?;
        }
        Ok(())
    }

    fn lookup_under<'a>(&'a self, settings: &'a Settings, peer: &'a Peer) -> Lookup<'a, Published> {
        let contexts = settings.naming_contexts();
        Lookup { contexts, peer: Some(peer), ..self.config.lookup(&self.store, &self.repairs) }
    }

    /// Finds a secret attribute that `identity` can read, and the DN where. Prefers
    /// `userPassword`.
    fn readable_hash(
        &self,
        rules: &AccessRules,
        settings: &Settings,
        identity: &Identity,
    ) -> Result<Option<(&AttributeType, String)>, DirectoryError> {
        let peer = Peer::stranger();
        let asker = Asker::new(rules, identity, self.lookup_under(settings, &peer));
        let secrets = PASSWORD_ATTRIBUTES.into_iter().chain(unhidden_secrets());
        let secrets: Vec<_> = secrets.filter_map(|name| self.config.schema.attribute(name)).collect();
        let Some(&password) = secrets.first().filter(|_| asker.may_anywhere(Rights::READ)) else { return Ok(None) };
        // Test a hypothetical entry first, since the real ones may be loaded later. Rules that
        // protect passwords only in some places can be judged only on real entries.
        if rules.plain().is_some() || !rules.mentions_selectively(password.id) {
            let empty: Entry = Entry { attributes: Vec::new() };
            let is_shown = |dn: String| -> Result<bool, DirectoryError> {
                Ok(shows(&*asker.on(&Subject { id: None, dn: &|| Ok(dn.clone()), values: &empty })?, password))
            };
            for context in settings.naming_contexts() {
                // A rule for the containers alone may well precede the one for passwords.
                if is_shown(format!("{STRANGER},{}", context.dn))?
                    && (!rules.mentions(password.id) || is_shown(format!("{STRANGER},ou=any,{}", context.dn))?)
                {
                    return Ok(Some((password, context.dn.to_string())));
                }
            }
        }
        let mut found = None;
        self.examine_entries(|id, entry| {
            let wanted = if found.is_none() { &secrets[..] } else { &secrets[..1] };
            for &secret in wanted.iter().filter(|secret| entry.has(secret.id)) {
                if shows(&*asker.on_id(id)?, secret) {
                    found = Some((secret, self.dn_of(id)?.unwrap_or_default()));
                    if secret.id == password.id {
                        return Ok(false);
                    }
                }
            }
            Ok(true)
        })?;
        Ok(found)
    }

    /// Returns true if the rules of `settings` provably reveal nothing that the current rules
    /// hide.
    pub fn reveals_nothing(&self, settings: &Settings) -> bool {
        let next = AccessRules::new(&settings.access_rules_at(self.feature_level()), &self.config.schema);
        let (Some(now), Some(next)) = (self.config.access.plain(), next.plain()) else { return false };
        now.anonymous.shows_all_of(&next.anonymous)
            && now.other.shows_all_of(&next.other)
            && now.own.shows_all_of(&next.own)
    }
}

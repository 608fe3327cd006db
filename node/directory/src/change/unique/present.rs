//! Finds existing duplicates, which prevent an attribute from being made unique.

use super::holders::Holders;
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::index::posting;
use crate::index::record::Kind;
use crate::settings::{Domain, UNIQUE, Unique, unique_index};
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::records::Published;
use bindery_model::schema::AttrId;

/// The number of conflicting pairs that a refusal lists, enough to show a pattern.
const PAIRS_MAX: usize = 3;

impl ReadView {
    /// Fails if entries violate this version's `unique` setting, and names some of them. Scans
    /// every indexed value of the unique attributes.
    pub(crate) fn check_unique(&self) -> Result<(), OpError> {
        self.require_no_duplicates(&self.config.unique)
    }

    /// Runs the check of [`ReadView::check_unique`] for the given domains.
    pub(crate) fn require_no_duplicates(&self, unique: &Unique) -> Result<(), OpError> {
        for domain in &unique.domains {
            for attribute in &domain.attributes {
                let pairs = self.doubles(domain, *attribute)?;
                if !pairs.is_empty() {
                    let name = self
                        .config
                        .schema
                        .attribute_by_id(*attribute)
                        .map_or("an attribute", |attribute| attribute.name());
                    let what = format!(
                        "{UNIQUE}: entries have the same {name} already, so that it cannot be unique; correct them first: {}",
                        pairs.join("; ")
                    );
                    return Err(OpError::new(OpErrorKind::UnwillingToPerform, what));
                }
            }
        }
        Ok(())
    }

    /// Returns the DNs of the first few pairs of entries in `domain` that share a value.
    fn doubles(&self, domain: &Domain, attribute: AttrId) -> Result<Vec<String>, Stop> {
        let tree = unique_index(attribute, &self.config.schema, &self.config.indexes)?.tree;
        let holders = self.holders();
        let mut pairs = Vec::new();
        posting::each_shared(&self.store, tree, Kind::Equality, |key| -> Result<bool, Stop> {
            if let [first, second] = holders.find(domain, attribute, key, 2, |_| false)?[..] {
                let name =
                    |id| -> Result<String, DirectoryError> { Ok(dit::dn_text(&self.store, id)?.unwrap_or_default()) };
                pairs.push(format!("{} and {}", name(first)?, name(second)?));
            }
            Ok(pairs.len() < PAIRS_MAX)
        })?;
        Ok(pairs)
    }

    /// Returns the entry that holds `key` in the domain at position `at`.
    pub(crate) fn unique_holder(
        &self,
        at: usize,
        attribute: AttrId,
        key: &[u8],
    ) -> Result<Option<u64>, DirectoryError> {
        // The setting may have changed since the caller obtained `at`. Apply checks again anyway.
        let domain = self.config.unique.domains.get(at).filter(|domain| domain.attributes.contains(&attribute));
        let Some(domain) = domain else { return Ok(None) };
        match self.holders().find(domain, attribute, key, 1, |_| false) {
            Ok(found) => Ok(found.first().copied()),
            Err(Stop::Failed(error)) => Err(error),
            Err(Stop::Refused { error, .. }) => Err(DirectoryError::inconsistent(error.diagnostic)),
        }
    }

    /// Returns a lookup without a candidate limit. Outside apply, a slow lookup delays only the
    /// caller.
    fn holders(&self) -> Holders<'_, Published> {
        Holders { records: &self.store, config: &self.config, deltas: None, tested_max: usize::MAX }
    }
}

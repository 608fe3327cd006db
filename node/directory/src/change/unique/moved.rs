//! Checks the descendants that enter a domain when an entry is renamed or moved.

use super::judge::{Claims, Judged};
use crate::change::batch::Batch;
use crate::command::{ENTRIES_MAX, OPTIONS_LEVEL};
use crate::error::{OpError, OpErrorKind, Stop};
use crate::index::keys::Keys;
use crate::settings::{Domain, UNIQUE};
use crate::tree::dit;
use crate::tree::scope::{self, Scope};
use crate::tree::stored;
use bindery_model::dn::NormDn;

impl Batch {
    /// Runs [`Batch::require_unique`] for a renamed or moved entry, and checks its descendants
    /// too.
    pub(crate) fn require_unique_below(&self, judged: &Judged<'_>) -> Result<(), Stop> {
        let mut claims = Claims::default();
        self.require_unique(judged, &mut claims)?;
        let Some((old, _)) = judged.old else { return Ok(()) };
        for (at, domain) in self.config.unique.domains.iter().enumerate() {
            for id in self.coming(domain, judged.id, old, judged.name)? {
                let mut loaded = stored::load(&self.txn, id)?;
                let unique =
                    |own| domain.attributes.iter().any(|unique| self.config.schema.subtypes(*unique).contains(&own));
                loaded.take_in(&self.txn, id, |own| domain.looks_at(own.id) || unique(own.id))?;
                if domain.admits(&loaded.entry, &self.config.schema) {
                    for attribute in &domain.attributes {
                        self.claim((at, *attribute), id, &loaded.entry, &Keys::new(), &mut claims)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the descendants of `id` that enter the scope of `domain` when its DN changes from
    /// `old` to `new`.
    fn coming(&self, domain: &Domain, id: u64, old: &NormDn, new: &NormDn) -> Result<Vec<u64>, Stop> {
        let covers_below = |name: &NormDn| match domain.scope {
            Scope::OneLevel => *name == domain.base,
            _ => name.is_under(&domain.base),
        };
        let records = &self.txn;
        let mut top = id;
        let is_respelled = old == new && self.state.feature_level >= OPTIONS_LEVEL;
        if is_respelled || covers_below(old) || !covers_below(new) && !domain.base.is_under(new) {
            return Ok(Vec::new());
        }
        if !covers_below(new) {
            // The entry becomes an ancestor of the domain's base.
            let below = domain.base.rdns().len() - new.rdns().len();
            for rdn in domain.base.rdns()[..below].iter().rev() {
                let Some(child) = dit::child(records, top, rdn.as_bytes())? else { return Ok(Vec::new()) };
                top = child;
            }
        }
        let coming = match domain.scope {
            Scope::OneLevel if dit::children(records, top)? > ENTRIES_MAX as u64 => None,
            Scope::OneLevel => Some(scope::children_of(records, top)?),
            _ => scope::descendants(records, top, ENTRIES_MAX)?,
        };
        let Some(mut coming) = coming else {
            let what = format!(
                "more than {ENTRIES_MAX} entries would come to where attributes are unique (setting {}): move them in parts",
                UNIQUE
            );
            return Err(OpError::new(OpErrorKind::AdminLimitExceeded, what).into());
        };
        if top != id && domain.scope != Scope::OneLevel {
            coming.push(top);
        }
        Ok(coming)
    }
}

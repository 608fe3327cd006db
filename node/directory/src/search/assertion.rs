//! Evaluates the filter of the Assertion control (RFC 4528) on an existing entry.

use super::candidate::{Candidate, LOOKS_AT_ONCE, too_costly};
use super::emit::SearchItem;
use super::prepare::Base;
use super::request::SearchRequest;
use super::root_dse::ServerAttributes;
use super::selection::Selection;
use crate::access::{Identity, Table};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::groups::Groups;
use crate::settings::{BOUNDS_LEVEL, Configuration};
use crate::state::view::ReadView;
use crate::tree::dit;
use crate::tree::full_entry::FullEntry;
use crate::tree::name::Name;
use crate::tree::records::Records;
use crate::tree::tables::{self, ID2ENTRY};
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{Filter, ResolvedFilter, Tri};

/// Refuses every outcome but True. False and Undefined give the same refusal (RFC 4528 3), and
/// `None` means that the filter was too costly.
pub(crate) fn require_true(outcome: Option<Tri>) -> Result<(), OpError> {
    match outcome {
        None => Err(too_costly()),
        Some(Tri::True) => Ok(()),
        Some(Tri::False | Tri::Undefined) => {
            Err(OpError::new(OpErrorKind::AssertionFailed, "the assertion does not hold for the entry"))
        }
    }
}

/// Checks an assertion on a synthesised entry. `search` must use the assertion as its filter.
fn require_found(search: impl FnOnce(&mut dyn FnMut(SearchItem<'_>)) -> Result<(), OpError>) -> Result<(), OpError> {
    let mut outcome = Tri::False;
    search(&mut |_| outcome = Tri::True)?;
    require_true(Some(outcome))
}

impl ReadView {
    /// Checks that `filter` is True for the entry `name`, with the search rights of `identity`.
    ///
    /// # Errors
    /// Returns `AssertionFailed` if it is not, and the errors of [`ReadView::locate`].
    pub fn require_assertion(&self, name: &str, identity: &Identity, filter: &Filter) -> Result<(), OpError> {
        if self.is_subschema(&Name::parse(name, &self.config.schema)?)? {
            return require_found(|sink| self.subschema(filter, &Selection::default(), true, identity, sink));
        }
        let asker = self.asker(identity);
        let (id, rights) = self.known(name, &asker)?;
        let outcome = evaluate(
            &self.store,
            &self.config,
            &rights,
            id,
            &filter.resolve_request(&self.config.schema),
            self.groups(&asker).as_ref(),
        );
        require_true(outcome?)
    }

    /// Returns the name of the entry that the assertion of a search is about. That is its base,
    /// once aliases have been followed. There is none if the search ends in a referral.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn asserted_base(&self, request: &SearchRequest<'_>, identity: &Identity) -> Result<Option<String>, OpError> {
        Ok(match self.base(request, &self.asker(identity)) {
            Ok(Base::Referral(_)) => None,
            Ok(Base::Entry { id, .. }) if request.aliases.base => self.dn_of(id)?,
            _ => Some(request.base.to_owned()),
        })
    }

    /// Returns an assertion that holds for the entry `name` alone, whatever it is called later.
    /// There is none if `identity` may not search its `entryUUID`.
    pub fn identifying_assertion(&self, name: &str, identity: &Identity) -> Option<Filter> {
        let uuid = self.stored_values(self.locate(name, identity).ok()?, "entryUUID").ok()?.pop()?;
        let filter = Filter::parse(&format!("(entryUUID={})", str::from_utf8(&uuid).ok()?)).ok()?;
        self.require_assertion(name, identity, &filter).is_ok().then_some(filter)
    }

    /// Checks that `filter` is True for the root DSE. See [`ReadView::root_dse`] for `server`.
    ///
    /// # Errors
    /// Returns `AssertionFailed` if it is not, and the errors of [`ReadView::root_dse`].
    pub fn require_root_assertion(
        &self,
        server: &ServerAttributes,
        identity: &Identity,
        filter: &Filter,
    ) -> Result<(), OpError> {
        require_found(|sink| self.root_dse(filter, (&[&b"1.1"[..]], None), true, server, identity, sink))
    }
}

pub(crate) fn evaluate<R: Records>(
    records: &R,
    config: &Configuration,
    rights: &Table,
    id: u64,
    filter: &ResolvedFilter,
    groups: Option<&Groups<'_, R>>,
) -> Result<Option<Tri>, DirectoryError> {
    let lost = || DirectoryError::inconsistent(format!("entry {id} has a name but no content"));
    let bytes = records.record(ID2ENTRY, &tables::id_key(id), <[u8]>::to_vec)?.ok_or_else(lost)?;
    let entry =
        StoredEntry::parse(&bytes).map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))?;
    let mut whole = FullEntry::new(records, &config.schema, id, &entry);
    whole.scans_for_free = config.feature_level < BOUNDS_LEVEL;
    let dn = || dit::dn_text(records, id)?.ok_or_else(lost);
    Candidate { rights, virtuals: &config.virtuals, whole, inherited: None, dn }
        .evaluate(filter, groups, &mut { LOOKS_AT_ONCE })
}

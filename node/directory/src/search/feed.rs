//! Translates the history into the updates that a client needs to keep a search result current.
//!
//! Adds, renames and deletions are replayed in order under the names of their time, so a replica
//! never sees a name collide or a parent missing. Attribute values are the current ones, unless
//! the entry is gone or its former name would give the client other rights on them.

use super::candidate::{LOOKS_MAX, too_costly};
use super::emit::Picker;
use super::image::{Image, Source};
use super::present::{Presenter, Shown};
use super::request::{Matcher, SearchRequest};
use super::selection::Selection;
use super::touched::ClientChange;
use crate::access::{Dependence, Identity, Rights, Subject, no_access};
use crate::error::{DirectoryError, OpError};
use crate::history::{ChangeRecord, RecordKind};
use crate::state::change_cache::ParsedChange;
use crate::state::view::ReadView;
use crate::tree::full_entry::FullEntry;
use crate::tree::name::Name;
use crate::tree::scope::Scope;
use crate::tree::stored;
use bindery_model::dn::NormDn;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::{Assertion, Tri};
use bindery_model::matching::MatchingRule;
use bindery_model::schema::AttrId;

/// The effect of one change on a search result.
#[derive(Debug, PartialEq, Eq)]
pub enum Update<'a> {
    /// The client need not know.
    None,
    /// The entry may have entered the result, and a later record sends it. See
    /// [`Newcomers`](crate::Newcomers).
    Postponed,
    /// The entry is in the result, under the DN of the record.
    Present {
        /// Encoded as in a search result.
        attributes: &'a [u8],
        /// The entry was not in the result before. For a replica, a doubt suffices.
        is_new: bool,
    },
    /// The entry was deleted from the result. These were its attributes.
    Deleted { attributes: &'a [u8] },
    /// The entry is not in the result, but may have been. The DN is empty if it may be hidden.
    Left { dn: &'a str },
    /// The entry has this many bytes, more than the request allows.
    Large(u64),
}

/// Follows the changes for one request within one version.
pub struct Feed<'a> {
    view: &'a ReadView,
    request: &'a SearchRequest<'a>,
    presenter: Presenter<'a>,
    rights_depend: Dependence<'a>,
    base: NormDn,
    picker: Picker,
}

/// A DN as it is stored, and normalised.
type Named<'a> = (&'a str, &'a NormDn);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    OutOfScope,
    Hidden,
    /// The history lacks values or memberships that would decide.
    Unknown,
    Mismatch,
    InResult,
}

impl ReadView {
    /// Calls `follow` with the feed for `request`.
    ///
    /// # Errors
    /// Fails if the base is not a DN, or if the store or `follow` fails.
    pub fn with_feed<T>(
        &self,
        request: &SearchRequest<'_>,
        identity: &Identity,
        follow: impl FnOnce(&mut Feed<'_>) -> Result<T, OpError>,
    ) -> Result<T, OpError> {
        let (schema, asker) = (&*self.config.schema, self.asker(identity));
        let selection =
            Selection::parse(request.selection.iter().copied(), schema).matching(request.extras.matched_values, schema);
        let matcher = Matcher::new(request.filter.resolve_request(schema));
        let presenter = Presenter::new(self, &asker, request, &matcher, selection)?;
        let base = Name::with(request.base, self.schema(), |name| name.map(|name| name.norm.clone()))?;
        follow(&mut Feed {
            view: self,
            request,
            presenter,
            rights_depend: asker.dependence()?,
            base,
            picker: Picker::default(),
        })
    }

    /// Refuses a base below which `identity` could not search.
    ///
    /// # Errors
    /// The same as for the base of [`ReadView::search`], and the subschema entry is refused too.
    pub fn require_searchable(&self, base: &str, identity: &Identity) -> Result<(), OpError> {
        let asker = self.asker(identity);
        if !asker.may_anywhere(Rights::ALL) {
            return Err(super::lookup::no_rights(&self.config.settings, identity));
        }
        if base.is_empty() || self.known(base, &asker)?.1.entry.has(Rights::SEARCH) {
            Ok(())
        } else {
            Err(no_access("search here"))
        }
    }

    /// Returns the `entryUUID` of the entry `id` in binary.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn uuid_of(&self, id: u64) -> Result<[u8; 16], DirectoryError> {
        let attribute = self.config.schema.attribute_id(b"entryUUID");
        let uuid = self.with_entry(id, |entry| Some(self.binary_uuid(entry.values_of(attribute?).next()?)))?;
        uuid.flatten().ok_or_else(|| DirectoryError::inconsistent(format!("entry {id} has no entryUUID")))
    }

    /// Converts a stored `entryUUID`, whose syntax was checked when it was written.
    pub fn binary_uuid(&self, text: &[u8]) -> [u8; 16] {
        MatchingRule::UuidMatch
            .normalize(text, &self.config.schema)
            .ok()
            .and_then(|key| key.try_into().ok())
            .unwrap_or_default()
    }
}

impl Feed<'_> {
    /// Returns whether `change` may have affected entries it does not name. A replica must then
    /// read the whole result again.
    ///
    /// # Errors
    /// Fails if the store does, or if the filter is too costly.
    pub fn needs_refresh(&self, change: &ParsedChange) -> Result<bool, OpError> {
        let ParsedChange { record, names: Some(names @ [old, new]), .. } = change else { return Ok(true) };
        let is_restricted = *self.presenter.asker.identity() != Identity::Admin;
        let uses_groups =
            self.presenter.depends_on_groups() || self.rights_depend.on_groups && self.view.config.access_uses_groups;
        let sets = |prefix| record.differences.iter().any(|setting| setting.attribute.starts_with(prefix));
        match (record.kind(), &record.old_dn) {
            (RecordKind::BulkLoad, _) => Ok(true),
            (RecordKind::Setting, _) => Ok(is_restricted && sets("access.")
                || sets("names.")
                || sets("groups.") && (uses_groups || self.view.config.groups.is_none())),
            // Replicas know an entry by its UUID, which the relax control can change.
            (RecordKind::Modify, _) if record.differences.iter().any(|own| own.attribute == "entryUUID") => Ok(true),
            _ if uses_groups && (record.affects_groups || self.follows_groups_of(names)) => Ok(true),
            _ if self.changes_rights(change) => Ok(true),
            (_, Some(old_dn)) if record.has_children => {
                if !self.reaches_below(old) && !self.reaches_below(new) {
                    return Ok(false);
                }
                // A replica moves a subtree with its top, provided that it has the top. If that
                // depends on values, it also depends on when the replica read the earlier records.
                if self.filter_tests_values()
                    || self.presenter.shows_entry_dn()
                    || self.rights_depend.on_values
                    || self.rights_depend.on_move(old, new)
                {
                    return Ok(true);
                }
                let image = self.image(record, new)?;
                Ok([self.standing(record, &image, (old_dn, old))?, self.standing(record, &image, (&record.dn, new))?]
                    != [Standing::InResult; 2])
            }
            _ => Ok(false),
        }
    }

    /// Returns what the client must be told about `change`.
    ///
    /// # Errors
    /// Fails if the store does, or if the filter is too costly.
    pub fn update<'r>(&'r mut self, change: &'r ParsedChange) -> Result<Update<'r>, OpError> {
        let ParsedChange { at, record, names: Some([old, new]), .. } = change else { return Ok(Update::None) };
        let (kind, old_dn) = (record.kind(), record.old_dn.as_ref().unwrap_or(&record.dn));
        if matches!(kind, RecordKind::BulkLoad | RecordKind::Setting)
            || !(self.is_in_scope(new) || self.is_in_scope(old))
        {
            return Ok(Update::None);
        }
        let image = self.image(record, new)?;
        let is_current = image.source == Source::Current;
        let may_cross = kind != RecordKind::Add && kind != RecordKind::Delete && self.may_cross(change);
        let now = self.standing(record, &image, (&record.dn, new))?;
        let before =
            if may_cross { self.standing(record, &image.undone(self.view, record)?, (old_dn, old))? } else { now };
        // After later changes, `before` is only a guess. Two loads can leave the same CSN, so only
        // a fresh one proves that there were none.
        let is_guess = may_cross && !(is_current && at.mark.has_stamped(&record.csn));
        if now != Standing::InResult {
            // A needless deletion does no harm.
            let guesses_rights = is_guess && self.rights_depend.on_values;
            // The current rights decide whether a dynamic membership shows, even for `before`.
            let guesses_groups = self.presenter.tests_groups && self.rights_depend.on_values;
            let guesses_match = is_guess || may_cross && (guesses_groups || kind == RecordKind::Rename);
            let dn = if self.rights_depend_on_others() { "" } else { old_dn };
            let is_open = self.request.for_replica
                && (now == Standing::Unknown || !is_current && self.may_have_gained(record, (&record.dn, new))?);
            let silence = if is_open { Update::Postponed } else { Update::None };
            return Ok(match before {
                Standing::OutOfScope => silence,
                _ if guesses_rights => Update::Left { dn: "" },
                Standing::Unknown if may_cross || kind == RecordKind::Delete => Update::Left { dn: "" },
                Standing::InResult => Update::Left { dn },
                Standing::Mismatch if guesses_match => Update::Left { dn },
                _ => silence,
            });
        }
        if kind == RecordKind::Modify && !is_current && self.request.for_replica {
            // A later record sends the entry.
            return Ok(if may_cross { Update::Postponed } else { Update::None });
        }
        let is_new = kind == RecordKind::Add
            || before != Standing::InResult
            || is_guess && self.request.for_replica && self.may_have_lacked(record, (old_dn, old))?;
        let mut picker = std::mem::take(&mut self.picker);
        let (large, _) = self.show(record, &image, (&record.dn, new), |shown| {
            self.presenter.encode(shown, &record.dn, &mut picker, &mut 0)
        })?;
        self.picker = picker;
        let attributes = self.picker.attributes();
        Ok(match large {
            Some(bytes) => Update::Large(bytes),
            None if kind == RecordKind::Delete => Update::Deleted { attributes },
            None => Update::Present { attributes, is_new },
        })
    }

    /// Returns whether an add or a rename may have left the entry in the result, although its
    /// later values do not match. [`Self::may_have_lacked`] would then assume that it was sent.
    fn may_have_gained(&self, record: &ChangeRecord, new: Named<'_>) -> Result<bool, OpError> {
        let has_all_values = matches!(record.kind(), RecordKind::Add | RecordKind::Rename);
        if !has_all_values || self.rights_depend.on_values || !self.filter_tests_values() {
            return Ok(false);
        }
        let then = self.standing(record, &Image::recorded(self.view.schema(), record, None)?, new)?;
        Ok(matches!(then, Standing::InResult | Standing::Unknown))
    }

    /// Returns whether the entry may have been outside the result before `record`, although its
    /// later values match. Some clients overlook a rename that arrives as a new entry.
    fn may_have_lacked(&self, record: &ChangeRecord, old: Named<'_>) -> Result<bool, OpError> {
        if self.rights_depend.on_values || !self.filter_tests_values() {
            return Ok(self.rights_depend.on_values);
        }
        // Only the record of a rename has all values.
        if record.kind() != RecordKind::Rename {
            return Ok(true);
        }
        let before = Image::recorded(self.view.schema(), record, None)?.undone(self.view, record)?;
        Ok(self.standing(record, &before, old)? != Standing::InResult)
    }

    /// Returns whether `change` may alter what the client can read of other entries.
    fn changes_rights(&self, change: &ParsedChange) -> bool {
        let (depends, schema) = (&self.rights_depend, self.view.schema());
        depends.on_client_name && {
            let change = ClientChange { change, client: self.presenter.asker.name(), view: self.view };
            change.renames_client() || depends.on_change(&change, schema)
        }
    }

    /// Returns whether a modify or rename can have moved the entry into or out of the result.
    fn may_cross(&self, change: &ParsedChange) -> bool {
        let matters = |id| self.presenter.filter.can_change_with(id, self.view.schema()) || self.rights_depend_on(id);
        change.record.old_dn.is_some()
            || self.presenter.tests_groups
            || self.rights_depend_on_groups()
            || change.attributes.iter().copied().any(matters)
    }

    fn rights_depend_on(&self, attribute: AttrId) -> bool {
        self.rights_depend.on_values && self.view.config.access.depends_on(attribute, self.view.schema())
    }

    fn rights_depend_on_groups(&self) -> bool {
        self.rights_depend.on_values && self.view.config.access_uses_groups
    }

    fn rights_depend_on_others(&self) -> bool {
        self.rights_depend_on_groups() || self.rights_depend.on_neighbours()
    }

    /// Returns whether the filter has an item other than `(objectClass=*)`.
    fn filter_tests_values(&self) -> bool {
        let (class, mut found) = (self.view.schema().object_class_attribute(), false);
        self.presenter.filter.for_each_item(&mut |test, assertion| {
            found |= test.named != class || *assertion != Assertion::Present;
        });
        found
    }

    /// Returns whether the filter asks for the nested groups of the changed entry.
    fn follows_groups_of(&self, names: &[NormDn]) -> bool {
        let mut found = false;
        self.presenter.filter.for_each_item(&mut |_, assertion| {
            found |= matches!(assertion, Assertion::InChain { key } if names.iter().any(|name| name.key() == *key));
        });
        found
    }

    fn is_in_scope(&self, name: &NormDn) -> bool {
        self.request.scope.contains(&self.base, name)
    }

    /// Returns whether the scope can include entries below `name`.
    fn reaches_below(&self, name: &NormDn) -> bool {
        let is_deep = matches!(self.request.scope, Scope::Subtree | Scope::Subordinates);
        self.base.is_under(name) || is_deep && name.is_under(&self.base)
    }

    fn standing(&self, record: &ChangeRecord, image: &Image, (dn, name): Named<'_>) -> Result<Standing, OpError> {
        if !self.is_in_scope(name) {
            return Ok(Standing::OutOfScope);
        }
        let is_recorded = image.source == Source::Record;
        let is_empty = is_recorded && record.kind() == RecordKind::Modify;
        if self.rights_depend.on_values && is_empty || image.gaps.iter().any(|gap| self.rights_depend_on(*gap)) {
            return Ok(Standing::Unknown);
        }
        let (standing, may_show_more) = self.show(record, image, (dn, name), |shown| {
            if !shown.rights.entry.has(Rights::READ) {
                return Ok(Some(Standing::Hidden));
            }
            if is_empty
                || is_recorded && self.request.for_replica && self.presenter.tests_groups
                || image.gaps.iter().any(|gap| {
                    shown.rights.variants(*gap).any(|own| own.has(Rights::SEARCH))
                        && self.presenter.filter.can_change_with(*gap, self.view.schema())
                })
            {
                return Ok(Some(Standing::Unknown));
            }
            // The groups have already dropped a deleted or former name. A persistent search must
            // not miss the end of a membership, so it assumes that there was one.
            let is_former = record.kind() == RecordKind::Delete || record.old_dn.as_deref() == Some(dn);
            if is_former && !self.request.for_replica && self.presenter.tests_groups && self.is_wanted(shown.entry) {
                return Ok(Some(if self.presenter.may_match(shown, dn)? {
                    Standing::InResult
                } else {
                    Standing::Mismatch
                }));
            }
            let outcome = self.presenter.evaluate(shown, || Ok(dn.to_owned()), &mut { LOOKS_MAX })?;
            Ok(outcome.map(|outcome| match outcome == Tri::True && self.is_wanted(shown.entry) {
                true => Standing::InResult,
                false => Standing::Mismatch,
            }))
        })?;
        let standing = standing.ok_or_else(too_costly)?;
        Ok(if may_show_more && standing != Standing::InResult { Standing::Unknown } else { standing })
    }

    /// Subentries are visible only on request, as in a search.
    fn is_wanted(&self, entry: &StoredEntry<'_>) -> bool {
        let is_subentry = self.view.config.schema.attribute_id(b"subtreeSpecification").is_some_and(|id| entry.has(id));
        self.request.subentries.map_or(!is_subentry || self.request.scope == Scope::Base, |only| only == is_subentry)
    }

    /// Calls `read` with the rights that the client certainly had. Also returns whether it may
    /// have had more.
    fn show<T>(
        &self,
        record: &ChangeRecord,
        image: &Image,
        (dn, name): Named<'_>,
        read: impl FnOnce(&Shown<'_>) -> Result<T, DirectoryError>,
    ) -> Result<(T, bool), DirectoryError> {
        let id = record.entry_id;
        let entry = stored::parse(id, &image.bytes)?;
        let values = FullEntry::new(&self.view.store, &self.view.config.schema, id, &entry);
        let subject = Subject { id: Some(id), dn: &|| Ok(dn.to_owned()), values: &values };
        // Other entries tell nothing about a former name, or about the time of recorded values.
        let is_former = image.source == Source::Record || image.current_dn.as_deref() != Some(dn);
        let (rights, may_be_more) = if is_former && self.rights_depend_on_others() {
            self.presenter.asker.on_former(&subject).map(|former| (former.least, former.may_be_more))?
        } else {
            (self.presenter.asker.on_with_name(&subject, name)?, false)
        };
        values.failure().map_or(Ok(()), Err)?;
        read(&Shown {
            id,
            entry: &entry,
            stored_bytes: image.bytes.len() as u64,
            rights: &rights,
            is_deleted: image.source == Source::Record,
        })
        .map(|read| (read, may_be_more))
    }

    /// Builds the entry for `record`. It combines a former name with later values only if that
    /// cannot reveal either of them.
    fn image(&self, record: &ChangeRecord, new: &NormDn) -> Result<Image, OpError> {
        let (image, asker) = (Image::latest(self.view, record)?, self.presenter.asker);
        if image.source == Source::Record || *asker.identity() == Identity::Admin {
            return Ok(image);
        }
        let may_reveal = if image.current_dn.as_ref() == Some(&record.dn) {
            self.rights_depend.on_values
                && (image.source == Source::Mixed
                    || image.source == Source::Later && record.kind() == RecordKind::Rename)
        } else {
            let now = asker.on_id(record.entry_id)?;
            self.rights_depend.on_values
                || self.presenter.depends_on_groups()
                || !self.show(record, &image, (&record.dn, new), |then| Ok(now.shows_all_of(then.rights)))?.0
        };
        if may_reveal { Image::recorded(self.view.schema(), record, image.current_dn) } else { Ok(image) }
    }
}

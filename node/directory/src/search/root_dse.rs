//! Synthesises the root DSE and the subschema subentry (RFC 4512 5.1 and 4.2).

use super::emit::{Picker, SearchItem};
use super::selection::Selection;
use crate::access::{EVERYTHING, Identity, Rights};
use crate::error::{OpError, OpErrorKind};
use crate::settings::SHOWN_STRUCTURAL;
use crate::state::view::ReadView;
use crate::tree::name::Name;
use crate::tree::stamp::generalized_time;
use crate::tree::well_known::SUBSCHEMA_DN;
use bindery_model::entry::{Attribute, AttributeDescription, Entry};
use bindery_model::entry_codec;
use bindery_model::entry_codec::StoredEntry;
use bindery_model::filter::Filter;

/// The root DSE attributes that the server supplies, as names and values. Attributes without
/// values are omitted.
pub type ServerAttributes = Vec<(String, Vec<Vec<u8>>)>;

/// Operational attributes of the root DSE that are returned along with all user attributes.
/// Jenkins and other clients expect them without naming them (compare RFC 4512 5.1).
const ALWAYS_SHOWN: [&str; 3] = ["namingContexts", "defaultNamingContext", "subschemaSubentry"];

/// The object classes of the root DSE.
const ROOT_CLASSES: [&str; 2] = ["top", "OpenLDAProotDSE"];

impl ReadView {
    /// Answers a base search of the empty DN. `server` supplies the attributes that this crate
    /// cannot know, such as `supportedControl`.
    ///
    /// # Errors
    /// Fails if a rule denies access to the root DSE or the filter is too costly.
    pub fn root_dse(
        &self,
        filter: &Filter,
        (selection, matched_values): (&[&[u8]], Option<&Filter>),
        types_only: bool,
        server: &ServerAttributes,
        identity: &Identity,
        sink: &mut dyn FnMut(SearchItem<'_>),
    ) -> Result<(), OpError> {
        let all = Selection::parse(selection.iter().copied(), &self.config.schema);
        let mut names: Vec<&[u8]> = selection.to_vec();
        if all.all_user_attributes() {
            names.push(b"*");
            names.extend(ALWAYS_SHOWN.iter().map(|name| name.as_bytes()));
        }
        let selection = Selection::parse(names, &self.config.schema).matching(matched_values, &self.config.schema);
        self.made_entry("", &self.root_entry(server), filter, &selection, types_only, identity, sink)
    }

    /// Returns whether `dn` names the root DSE or the subschema subentry.
    pub fn is_server_entry(&self, dn: &str) -> bool {
        dn.is_empty() || Name::parse(dn, self.schema()).and_then(|name| self.is_subschema(&name)).unwrap_or(false)
    }

    /// Returns whether `name` is the DN of the subschema subentry.
    pub(crate) fn is_subschema(&self, name: &Name) -> Result<bool, OpError> {
        Ok(name.norm.rdns().len() == 1 && name.norm == Name::parse(SUBSCHEMA_DN, &self.config.schema)?.norm)
    }

    /// Answers a base search of the subschema subentry.
    pub(crate) fn subschema(
        &self,
        filter: &Filter,
        selection: &Selection,
        types_only: bool,
        identity: &Identity,
        sink: &mut dyn FnMut(SearchItem<'_>),
    ) -> Result<(), OpError> {
        self.made_entry(SUBSCHEMA_DN, &self.subschema_entry(), filter, selection, types_only, identity, sink)
    }

    /// Returns the root DSE if `dn` is empty, and otherwise the subschema subentry.
    pub(super) fn server_entry(
        &self,
        dn: &str,
        server: &ServerAttributes,
        identity: &Identity,
    ) -> Result<Entry, OpError> {
        match dn.is_empty() {
            true => self.require_readable(dn, identity).map(|()| self.root_entry(server)),
            false => self.require_readable(SUBSCHEMA_DN, identity).map(|()| self.subschema_entry()),
        }
    }

    fn require_readable(&self, dn: &str, identity: &Identity) -> Result<(), OpError> {
        if !self.asker(identity).on_server(dn)?.has(Rights::READ) {
            return Err(OpError::new(OpErrorKind::InsufficientAccess, "no access to the root DSE"));
        }
        Ok(())
    }

    fn root_entry(&self, server: &ServerAttributes) -> Entry {
        let mut entry = Entry::new();
        for class in ROOT_CLASSES.iter().filter(|class| self.config.schema.object_class(class).is_some()) {
            self.push(&mut entry, "objectClass", class.as_bytes().to_vec());
        }
        let contexts = self.config.settings.naming_contexts();
        for context in contexts {
            self.push(&mut entry, "namingContexts", context.dn.to_string().into_bytes());
        }
        if let Some(context) = contexts.first() {
            self.push(&mut entry, "defaultNamingContext", context.dn.to_string().into_bytes());
        }
        self.push(&mut entry, "subschemaSubentry", SUBSCHEMA_DN.as_bytes().to_vec());
        for (name, values) in server {
            for value in values {
                self.push(&mut entry, name, value.clone());
            }
        }
        entry
    }

    fn subschema_entry(&self) -> Entry {
        let mut entry = Entry::new();
        for class in ["top", "subentry", "subschema", "extensibleObject"] {
            if self.config.schema.object_class(class).is_some() {
                self.push(&mut entry, "objectClass", class.as_bytes().to_vec());
            }
        }
        self.push(&mut entry, "cn", b"Subschema".to_vec());
        let names = self.settings().effective(SHOWN_STRUCTURAL).split(' ');
        let structural: Vec<_> = names.filter_map(|name| self.schema().object_class_id(name.as_bytes())).collect();
        for (name, values) in self.config.schema.subschema_attributes(&structural) {
            for value in values {
                self.push(&mut entry, name, value.into_bytes());
            }
        }
        // Clients reload the schema when this timestamp changes.
        let time = generalized_time(self.schema_time_us).into_bytes();
        self.push(&mut entry, "createTimestamp", time.clone());
        self.push(&mut entry, "modifyTimestamp", time);
        self.push(&mut entry, "entryDN", SUBSCHEMA_DN.as_bytes().to_vec());
        self.push(&mut entry, "subschemaSubentry", SUBSCHEMA_DN.as_bytes().to_vec());
        self.push(&mut entry, "hasSubordinates", b"FALSE".to_vec());
        entry
    }

    /// Adds a value if the schema defines the attribute. Results must not contain undefined
    /// attributes.
    fn push(&self, entry: &mut Entry, name: &str, value: Vec<u8>) {
        let Some(id) = self.config.schema.attribute_id(name.as_bytes()) else { return };
        let description = AttributeDescription::plain(id);
        match entry.get_mut(&description) {
            Some(attribute) => attribute.values.push(value),
            None => entry.attributes.push(Attribute::new(description, vec![value])),
        }
    }

    #[allow(clippy::too_many_arguments)]
    fn made_entry(
        &self,
        dn: &str,
        entry: &Entry,
        filter: &Filter,
        selection: &Selection,
        types_only: bool,
        identity: &Identity,
        sink: &mut dyn FnMut(SearchItem<'_>),
    ) -> Result<(), OpError> {
        self.require_readable(dn, identity)?;
        let inconsistent =
            |error: entry_codec::CodecError| OpError::new(OpErrorKind::Internal, format!("{dn}: {error}"));
        let bytes = entry_codec::encode(0, "", entry, &[], &self.config.schema).map_err(inconsistent)?;
        let stored = StoredEntry::parse(&bytes).map_err(inconsistent)?;
        if !self.made_matches(&stored, filter)? {
            return Ok(());
        }
        let mut picker = Picker::default();
        picker.begin();
        // Rights on attributes do not apply. These entries are readable in full or not at all.
        picker.pick(&stored, 0, selection, &EVERYTHING, self, types_only)?;
        sink(SearchItem::Entry { id: 0, dn, attributes: picker.attributes(), dereferenced: &[] });
        Ok(())
    }
}

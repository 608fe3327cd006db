//! Encodes the requested attributes of a stored entry as BER.

use super::selection::Selection;
use crate::access::{Rights, Table};
use crate::error::DirectoryError;
use crate::state::view::ReadView;
use crate::tree::out_of_line;
use bindery_model::entry_codec::{
    MAX_ENTRY_BYTES, OutOfLine, StoredAttribute, StoredEntry, TypeSet, Values, put_partial_attribute, put_value,
};
use bindery_model::schema::{AttrId, AttributeType};

/// One result of a search.
#[derive(Debug)]
pub enum SearchItem<'a> {
    /// An entry.
    Entry {
        /// The id after which the search can resume.
        id: u64,
        dn: &'a str,
        /// The attributes as concatenated PartialAttribute elements, ready to send.
        attributes: &'a [u8],
        /// The entries that it refers to, if the request has asked for them.
        dereferenced: &'a [Dereferenced],
    },
    /// A continuation reference (RFC 4511 4.5.3) for a referral object in scope.
    Reference {
        /// The id after which the search can resume.
        id: u64,
        /// DN of the referral object.
        dn: &'a str,
        /// The URIs, derived from the object's `ref` values.
        uris: &'a [Vec<u8>],
    },
}

/// Encodes the attributes of one result at a time into a reusable buffer.
#[derive(Debug, Default)]
pub(crate) struct Picker {
    made: Vec<u8>,
    /// Scratch space for the few attributes whose visibility differs from the rest of the current
    /// entry.
    exceptions: TypeSet,
    /// Stored attributes that computed ones replace.
    skipped: Vec<AttrId>,
}

impl Picker {
    /// Returns the capacity of the buffer in bytes.
    pub(crate) fn capacity(&self) -> usize {
        self.made.capacity()
    }

    /// Starts the next result.
    pub(crate) fn begin(&mut self) {
        self.made.clear();
        self.skipped.clear();
    }

    /// Leaves a stored attribute out of the current answer.
    pub(crate) fn skip(&mut self, id: AttrId) {
        self.skipped.push(id);
    }

    /// Returns the attributes picked so far, as PartialAttribute elements.
    pub(crate) fn attributes(&self) -> &[u8] {
        &self.made
    }

    /// Returns the size of the out-of-line values that `selection` requests, ignoring access
    /// rights.
    pub(crate) fn large_bytes(entry: &StoredEntry<'_>, selection: &Selection, types_only: bool) -> u64 {
        if types_only || selection.is_none() || !entry.has_out_of_line() {
            return 0;
        }
        let wanted = |attribute: &StoredAttribute<'_>| {
            // Operational attributes are always inline.
            selection.all_user_attributes() || selection.names(attribute.id(), |options| attribute.has_options(options))
        };
        entry.out_of_line().filter(|(attribute, _)| wanted(attribute)).map(|(_, size)| size.bytes).sum()
    }

    /// Appends the attributes of `entry` that `selection` requests and `rights` make readable.
    /// Skips attributes that the schema does not know, since they have no name to send.
    ///
    /// # Errors
    /// Fails if out-of-line values cannot be read.
    pub(crate) fn pick(
        &mut self,
        entry: &StoredEntry<'_>,
        id: u64,
        selection: &Selection,
        rights: &Table,
        view: &ReadView,
        types_only: bool,
    ) -> Result<(), DirectoryError> {
        if selection.is_none() {
            return Ok(());
        }
        let sees_rest = rights.sees_rest();
        if sees_rest {
            self.exceptions.assign(rights.exceptions().chain(self.skipped.iter().copied()));
        } else {
            self.exceptions.assign(rights.exceptions().filter(|id| !self.skipped.contains(id)));
        }
        let (templates, is_plain) = (&view.config.plain_names.attributes, !types_only && !selection.tests_values());
        let (users, operationals) = (selection.all_user_attributes(), selection.all_operational_attributes());
        for (mut rows, all) in [(entry.user_attributes(), users), (entry.operational_attributes(), operationals)] {
            if !all && !selection.has_named() {
                continue;
            }
            let sends_most = all && is_plain && sees_rest && !rights.has_details();
            while let Some(attribute) = match sends_most {
                true => templates.put_until(&mut rows, &self.exceptions, &mut self.made),
                false => rows.next(),
            } {
                let is_detailed = rights.is_detailed(attribute.id());
                let is_picked = (all || selection.names(attribute.id(), |options| attribute.has_options(options)))
                    && (is_detailed || self.exceptions.contains(attribute.id()) != sees_rest);
                if !is_picked || is_plain && !is_detailed && templates.put(&attribute, &mut self.made) {
                    continue;
                }
                if let Some(kind) = view.schema().attribute_by_id(attribute.id()) {
                    self.put_shown(view, (id, &attribute, kind), (selection, types_only), rights)?;
                }
            }
        }
        Ok(())
    }

    /// Appends an attribute of entry `id` that may differ from its stored form.
    #[inline(never)]
    fn put_shown(
        &mut self,
        view: &ReadView,
        (id, attribute, kind): (u64, &StoredAttribute<'_>, &AttributeType),
        (selection, types_only): (&Selection, bool),
        rights: &Table,
    ) -> Result<(), DirectoryError> {
        let mut tests_values = selection.tests_values();
        let is_shown = match rights.is_detailed(attribute.id()) {
            true if self.skipped.contains(&attribute.id()) => false,
            true if types_only => rights.on(&attribute.description()).has(Rights::READ),
            true => {
                let bounds = rights.bounds(attribute.id(), &attribute.description().options);
                tests_values |= !bounds.always.has(Rights::READ);
                bounds.ever.has(Rights::READ)
            }
            false => true,
        };
        match attribute.out_of_line() {
            _ if !is_shown => {}
            _ if types_only => attribute.put_ber_type(kind.name(), &mut self.made),
            _ if tests_values => {
                let description = attribute.description();
                let is_sent = |value: &[u8]| {
                    rights.on_value(description.id, &description.options, value, view.schema()).has(Rights::READ)
                        && selection.selects_value(&description, value, view.schema())
                };
                put_some(view, id, attribute, kind, selection, is_sent, &mut self.made)?;
            }
            None => match view.respelled_set(kind, attribute.values()) {
                None => attribute.put_ber(kind.name(), &mut self.made),
                Some(set) => {
                    attribute.put_ber_head(kind.name(), set.len(), &mut self.made);
                    self.made.extend_from_slice(&set);
                }
            },
            Some(size) => put_large(view, id, attribute, size, kind, &mut self.made)?,
        }
        Ok(())
    }

    /// Appends a computed attribute.
    pub(crate) fn make(&mut self, description: &str, values: &[&[u8]]) {
        put_partial_attribute(description, values, &mut self.made);
    }
}

/// Appends the values that `is_sent` accepts, which `selection` must select. Leaves the attribute
/// out if there are none.
fn put_some(
    view: &ReadView,
    id: u64,
    attribute: &StoredAttribute<'_>,
    attribute_type: &AttributeType,
    selection: &Selection,
    is_sent: impl Fn(&[u8]) -> bool,
    out: &mut Vec<u8>,
) -> Result<(), DirectoryError> {
    let mut set = Vec::new();
    let mut put = |value: &[u8]| {
        if is_sent(value) {
            put_value(view.respelled(attribute_type, value).as_deref().unwrap_or(value), &mut set);
        }
        false
    };
    match attribute.out_of_line() {
        None => attribute.values().any(&mut put),
        Some(_) => match selection.named_values(attribute_type) {
            Some(normals) => out_of_line::any_among(&view.store, id, attribute, &normals, &mut put)?,
            None => out_of_line::any_of(&view.store, id, attribute, &mut put)?,
        },
    };
    if !set.is_empty() {
        attribute.put_ber_head(attribute_type.name(), set.len(), out);
        out.append(&mut set);
    }
    Ok(())
}

/// Appends an out-of-line attribute. It is large, so its space is reserved in one step.
fn put_large(
    view: &ReadView,
    id: u64,
    attribute: &StoredAttribute<'_>,
    size: OutOfLine,
    attribute_type: &AttributeType,
    out: &mut Vec<u8>,
) -> Result<(), DirectoryError> {
    let (name, start) = (attribute_type.name(), out.len());
    let set_bytes = usize::try_from(size.bytes).ok().filter(|bytes| *bytes <= MAX_ENTRY_BYTES);
    let set_bytes =
        set_bytes.ok_or_else(|| DirectoryError::inconsistent(format!("entry {id}: absurd size of {name}")))?;
    // Without room to spare, the next attribute would move all of this to a larger buffer.
    out.reserve(set_bytes + set_bytes / 16);
    attribute.put_ber_head(name, set_bytes, out);
    out_of_line::put_ber(&view.store, id, attribute, size, out)?;
    if let Some(set) = view.respelled_set(attribute_type, Values::new(&out[out.len() - set_bytes..])) {
        out.truncate(start);
        attribute.put_ber_head(name, set.len(), out);
        out.extend_from_slice(&set);
    }
    Ok(())
}

/// One value that has been followed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dereferenced {
    /// The index of the `Dereference` in the request.
    pub asked: usize,
    pub dn: Vec<u8>,
    /// Concatenated PartialAttribute elements. Empty if the entry is missing or hidden.
    pub attributes: Vec<u8>,
}

//! Navigates the directory information tree (DIT). Maps DNs to entry ids and back, and finds
//! children and ancestors.

use super::naming_context::NamingContext;
use super::naming_context::suffix_rdn_key;
use super::records::Records;
use super::tables::{self, DN, ID2ENTRY, PARENT, ParentRecord, ROOT_ID};
use crate::error::DirectoryError;
use bindery_model::dn::NormDn;
use bindery_model::entry_codec::{CodecError, StoredEntry};

/// Bounds every walk towards the root, so that a corrupt store cannot cause an endless loop.
/// A move ignores its subtree's height, so many moves can exceed this. Apply must survive that.
pub const DEPTH_MAX: usize = 100_000;

/// Few DNs are longer than this.
pub(crate) const USUAL_DN_BYTES: usize = 80;

/// The result of looking up a DN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resolved {
    /// The entry exists.
    Found { id: u64 },
    /// The entry does not exist.
    Missing {
        /// The nearest existing ancestor. `None` if the suffix entry is missing, or if the DN is
        /// outside all naming contexts.
        nearest: Option<u64>,
        /// The number of unresolved RDNs, which is 1 if only the leaf is missing.
        missing: usize,
    },
    /// The DN is empty, so it names the root DSE.
    Root,
}

/// Looks up `name` one RDN at a time, starting at its suffix.
pub fn resolve(records: &impl Records, contexts: &[NamingContext], name: &NormDn) -> Result<Resolved, DirectoryError> {
    let rdns = name.rdns();
    if rdns.is_empty() {
        return Ok(Resolved::Root);
    }
    let Some(context) = contexts.iter().find(|context| context.holds(name)) else {
        return Ok(Resolved::Missing { nearest: None, missing: rdns.len() });
    };
    let below = rdns.len() - context.norm.rdns().len();
    let Some(mut id) = child(records, ROOT_ID, &suffix_rdn_key(&context.norm))? else {
        return Ok(Resolved::Missing { nearest: None, missing: below + 1 });
    };
    for at in (0..below).rev() {
        match child(records, id, rdns[at].as_bytes())? {
            Some(next) => id = next,
            None => return Ok(Resolved::Missing { nearest: Some(id), missing: at + 1 }),
        }
    }
    Ok(Resolved::Found { id })
}

/// Returns the child of `parent` with this normalised RDN.
pub fn child(records: &impl Records, parent: u64, rdn: &[u8]) -> Result<Option<u64>, DirectoryError> {
    id_at(records, &tables::inline_dn_key(parent, rdn))
}

/// Returns the entry id stored under `key` in the [`DN`] tree.
pub fn id_at(records: &impl Records, key: &[u8]) -> Result<Option<u64>, DirectoryError> {
    match records.record(DN, key, tables::parse_u64)? {
        None => Ok(None),
        Some(Some(id)) => Ok(Some(id)),
        Some(None) => Err(DirectoryError::inconsistent("a value of the name tree is no id")),
    }
}

/// Returns the key and id of the first child of `parent` in the [`DN`] tree.
pub fn first_child(records: &impl Records, parent: u64) -> Result<Option<(Vec<u8>, u64)>, DirectoryError> {
    let prefix = tables::dn_prefix(parent);
    let mut cursor = records.scan(DN);
    if !cursor.seek(&prefix)? || !cursor.key().starts_with(&prefix) {
        return Ok(None);
    }
    let id = tables::parse_u64(cursor.value())
        .ok_or_else(|| DirectoryError::inconsistent("a value of the name tree is no id"))?;
    Ok(Some((cursor.key().to_vec(), id)))
}

/// Returns the depth of `id`, or `None` if it exceeds `limit`. A suffix entry has depth 1.
pub fn depth(records: &impl Records, id: u64, limit: usize) -> Result<Option<usize>, DirectoryError> {
    let mut at = id;
    for depth in 0..=limit {
        if at == ROOT_ID {
            return Ok(Some(depth));
        }
        at = match parent_record(records, at)? {
            Some(record) => record.parent,
            None => return Err(DirectoryError::inconsistent(format!("entry {at} has no parent record"))),
        };
    }
    Ok(None)
}

/// Returns the parent and child count of `id`, or `None` if the entry does not exist.
pub fn parent_record(records: &impl Records, id: u64) -> Result<Option<ParentRecord>, DirectoryError> {
    match records.record(PARENT, &tables::id_key(id), ParentRecord::parse)? {
        None => Ok(None),
        Some(Some(record)) => Ok(Some(record)),
        Some(None) => Err(DirectoryError::inconsistent(format!("parent record of entry {id}"))),
    }
}

/// Returns the number of immediate children of `id`.
pub fn children(records: &impl Records, id: u64) -> Result<u64, DirectoryError> {
    Ok(parent_record(records, id)?.map_or(0, |record| record.children))
}

/// Returns whether `id` is `ancestor` or one of its descendants.
pub fn is_within(records: &impl Records, id: u64, ancestor: u64) -> Result<bool, DirectoryError> {
    let mut at = id;
    for _ in 0..=DEPTH_MAX {
        if at == ancestor {
            return Ok(true);
        }
        if at == ROOT_ID {
            return Ok(false);
        }
        match parent_record(records, at)? {
            Some(record) => at = record.parent,
            None => return Ok(false),
        }
    }
    Ok(false)
}

/// Returns the DN of `id` in its stored spelling, or `None` if the entry does not exist. Reads one
/// entry per level. Beyond [`DEPTH_MAX`], the DN lacks its end.
pub fn dn_text(records: &impl Records, id: u64) -> Result<Option<String>, DirectoryError> {
    dn_start(records, id, usize::MAX)
}

/// Works like [`dn_text`], but stops after the RDN that takes the DN beyond `enough_bytes`.
pub(crate) fn dn_start(records: &impl Records, id: u64, enough_bytes: usize) -> Result<Option<String>, DirectoryError> {
    let mut text = String::with_capacity(USUAL_DN_BYTES);
    let mut at = id;
    for _ in 0..=DEPTH_MAX {
        if at == ROOT_ID || text.len() > enough_bytes {
            break;
        }
        let Some(parent) = append_rdn(records, at, &mut text)? else { return Ok(None) };
        at = parent;
    }
    Ok(Some(text))
}

/// Appends the RDN of `id` to a DN. Returns its parent, or `None` if the entry does not exist.
pub(crate) fn append_rdn(records: &impl Records, id: u64, text: &mut String) -> Result<Option<u64>, DirectoryError> {
    let step = records.record(ID2ENTRY, &tables::id_key(id), |bytes| {
        let (parent, rdn) = StoredEntry::name(bytes)?;
        text.extend([if text.is_empty() { "" } else { "," }, rdn]);
        Ok::<_, CodecError>(parent)
    })?;
    step.transpose().map_err(|error| DirectoryError::inconsistent(format!("entry {id}: {error}")))
}

/// Returns whether the entry `id` lies in the naming context of `name`.
pub fn shares_context(
    records: &impl Records,
    contexts: &[NamingContext],
    name: &NormDn,
    id: u64,
) -> Result<bool, DirectoryError> {
    if contexts.len() == 1 {
        return Ok(true);
    }
    let Some(context) = contexts.iter().find(|context| context.holds(name)) else { return Ok(false) };
    child(records, ROOT_ID, &suffix_rdn_key(&context.norm))?.map_or(Ok(false), |top| is_within(records, id, top))
}

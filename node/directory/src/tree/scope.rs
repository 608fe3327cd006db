//! Search scopes, and listing the entries below a base.

use super::dit;
use super::records::Records;
use super::tables::{self, DN};
use crate::error::DirectoryError;
use bindery_model::dn::NormDn;

/// The scope of a search (RFC 4511 4.5.1.2). `Subordinates` comes from draft-sermersheim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Only the base.
    Base,
    /// The immediate children of the base.
    OneLevel,
    /// The base and its descendants.
    Subtree,
    /// The descendants of the base.
    Subordinates,
}

impl Scope {
    /// Returns whether `name` lies in this scope of `base`.
    pub fn contains(self, base: &NormDn, name: &NormDn) -> bool {
        let levels = name.rdns().len().saturating_sub(base.rdns().len());
        name.is_under(base)
            && match self {
                Scope::Base => levels == 0,
                Scope::OneLevel => levels == 1,
                Scope::Subtree => true,
                Scope::Subordinates => levels > 0,
            }
    }
}

/// The size up to which a subtree is listed, instead of testing each candidate for scope. Listing
/// walks the subtree's names, and that work is wasted if the subtree turns out to be larger.
pub(crate) const SUBTREE_LISTED: usize = 4096;

/// Returns the ids of the children of `parent`, ordered by RDN key.
pub(crate) fn children_of(records: &impl Records, parent: u64) -> Result<Vec<u64>, DirectoryError> {
    let mut out = Vec::new();
    each_child(records, parent, |id| {
        out.push(id);
        true
    })?;
    Ok(out)
}

fn each_child(records: &impl Records, parent: u64, mut visit: impl FnMut(u64) -> bool) -> Result<(), DirectoryError> {
    let prefix = tables::dn_prefix(parent);
    let mut cursor = records.scan(DN);
    let mut valid = cursor.seek(&prefix)?;
    while valid && cursor.key().starts_with(&prefix) {
        let id = tables::parse_u64(cursor.value())
            .ok_or_else(|| DirectoryError::inconsistent("a value of the name tree is no id"))?;
        if !visit(id) {
            return Ok(());
        }
        valid = cursor.next()?;
    }
    Ok(())
}

/// Returns the descendants of `base`, or `None` if there are more than `most`.
pub(crate) fn descendants(records: &impl Records, base: u64, most: usize) -> Result<Option<Vec<u64>>, DirectoryError> {
    let mut out = Vec::new();
    let mut open = vec![base];
    while let Some(parent) = open.pop() {
        // Check the stored count first, to avoid walking a huge flat container.
        let children = dit::children(records, parent)?;
        if children > (most - out.len()) as u64 {
            return Ok(None);
        }
        if children == 0 {
            continue;
        }
        let start = out.len();
        each_child(records, parent, |id| {
            out.push(id);
            out.len() <= most
        })?;
        if out.len() > most {
            return Ok(None);
        }
        let parents = parents_among(records, out[start..].to_vec())?;
        open.extend(out[start..].iter().filter(|id| parents.binary_search(id).is_ok()));
    }
    Ok(Some(out))
}

/// Returns those of `ids` that have children, in ascending order. Names are ordered by their
/// parent, so one lookup passes all leaves up to the next entry with children.
fn parents_among(records: &impl Records, mut ids: Vec<u64>) -> Result<Vec<u64>, DirectoryError> {
    ids.sort_unstable();
    let (mut parents, mut rest, mut cursor) = (Vec::new(), &ids[..], records.scan(DN));
    while let Some(&first) = rest.first()
        && cursor.seek(&tables::dn_prefix(first))?
    {
        let skipped = rest.partition_point(|id| tables::dn_prefix(*id)[..] <= *cursor.key());
        parents.extend(rest[..skipped].last().filter(|id| cursor.key().starts_with(&tables::dn_prefix(**id))));
        rest = &rest[skipped.max(1)..];
    }
    Ok(parents)
}

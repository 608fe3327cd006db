//! Lists the entries below a base as a set of ids, and remembers large sets until a name changes.

use super::idset::{IdSet, LIST_MAX};
use super::recent::{Kept, Recent};
use crate::error::DirectoryError;
use crate::tree::dit;
use crate::tree::records::Published;
use crate::tree::scope::{children_of, descendants};
use crate::tree::tables::DN;
use bindery_store::TreeDigest;

#[derive(Debug, Default)]
pub struct ScopeCache(Recent<Listing>);

#[derive(Debug)]
struct Listing {
    names: Option<TreeDigest>,
    below: Below,
    /// The limit on the number of entries.
    most: u64,
}

/// The entries to list, and the id of their base.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Below {
    Children(u64),
    Descendants(u64),
}

impl ScopeCache {
    /// Returns `None` if there are more than `most` entries, and no earlier call has listed them.
    pub fn list(&self, view: &Published, below: Below, most: u64) -> Result<Option<IdSet>, DirectoryError> {
        let names = view.tree_digest(DN);
        let serves = |Kept { key, ids }: &Kept<Listing>| {
            key.below == below && key.names == names && (ids.is_some() || key.most >= most)
        };
        if let Some(known) = self.0.find(serves) {
            return Ok(known.ids.clone());
        }
        let ids = match below {
            Below::Children(base) | Below::Descendants(base) if dit::children(view, base)? > most => return Ok(None),
            Below::Children(base) => Some(children_of(view, base)?),
            Below::Descendants(base) => descendants(view, base, most as usize)?,
        };
        let read = ids.as_ref().map_or(most as usize, Vec::len);
        let ids = ids.map(IdSet::from_unsorted);
        // Short lists are cheap, and would push out the long ones.
        Ok(if read > LIST_MAX { self.0.keep(Listing { names, below, most }, ids).ids.clone() } else { ids })
    }
}

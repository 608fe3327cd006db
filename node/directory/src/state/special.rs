//! Caches which entries are referral objects, aliases or subentries, since searches treat them
//! specially. Few directories have any, so each version checks for them only once.

use super::collections::Collections;
use crate::groups::GroupCache;
use crate::index::idset::IdSet;
use crate::tree::dit::Resolved;
use bindery_model::schema::{AttrId, ObjectClassId};
use std::sync::{Arc, OnceLock};

/// The entries of one such class.
#[derive(Debug)]
pub(crate) struct Special {
    pub(crate) object_class: AttrId,
    pub(crate) class: ObjectClassId,
    /// The attribute that an entry must also have to count as special.
    pub(crate) mark: AttrId,
    /// The ids of the entries, or `None` if no objectClass index is available.
    pub(crate) ids: Option<IdSet>,
    /// The entries that have one of `ids` among their descendants.
    pub(crate) above: OnceLock<IdSet>,
}

pub(crate) type Once = OnceLock<Option<Special>>;

/// The special entries of one version. A cell holds `None` if there are none of its class.
#[derive(Debug, Default)]
pub(crate) struct Specials {
    /// The top of a directory that has only one suffix. Most searches begin there.
    pub(crate) single_suffix: OnceLock<Resolved>,
    pub(crate) referrals: Once,
    pub(crate) aliases: Once,
    pub(crate) subentries: Once,
    pub(crate) groups: GroupCache,
    pub(crate) collections: OnceLock<Arc<Collections>>,
}

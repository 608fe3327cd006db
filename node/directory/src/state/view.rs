//! One version of the directory, for reading.

use super::change_cache::ChangeCache;
use super::collections::LastCollections;
use super::counters::State;
use super::member_cache::MemberCache;
use super::reader_cache::{Reader, ReaderCache};
use super::special::Specials;
use crate::access::{Asker, Identity, Peer};
use crate::error::DirectoryError;
use crate::groups::{Depth, Groups, MemberSource, Repair};
use crate::history::History;
use crate::index::definition::Indexes;
use crate::index::idset::IdSet;
use crate::index::range_cache::RangeCache;
use crate::index::recent::Recent;
use crate::index::scope_cache::ScopeCache;
use crate::settings::Configuration;
use crate::settings::Settings;
use crate::tree::name_cache::NameCache;
use crate::tree::records::Published;
use bindery_model::schema::{AttrId, Schema};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of versions that this process has created, in all its directories.
static VERSIONS: AtomicU64 = AtomicU64::new(0);

/// An immutable version of the directory, with the matching schema, settings and indexes. It is
/// cheap to clone. While it is held, the store cannot reuse the disk blocks of this version.
#[derive(Clone)]
pub struct ReadView {
    content: Arc<Content>,
    /// The connection of the client that reads through this view.
    pub(crate) peer: Option<Arc<Peer>>,
}

/// What all views of a version share. One reference count for all of it keeps the cores from
/// contending for several. The alignment keeps that count out of the fields' cache lines.
#[repr(align(128))]
pub struct Content {
    /// Tells this version from all others in the process. A log index cannot, since a repair may
    /// replace the store at the same index.
    pub(crate) serial: u64,
    pub(crate) store: Published,
    pub(crate) config: Arc<Configuration>,
    pub(crate) caches: Arc<Caches>,
    /// The number of renames so far. A DN cached under a different generation may be wrong.
    pub(crate) naming_generation: u64,
    /// Time of the last schema change, or 0 before bootstrap.
    pub(crate) schema_time_us: u64,
    /// Filled by the first searches that need it.
    pub(crate) specials: Specials,
    /// Index of the last log entry in this version, 0 before the first.
    pub(crate) applied_index: u64,
    /// The time of the last command.
    pub(crate) time_us: u64,
    pub(crate) feature_level: u32,
    pub(crate) history: Option<History>,
    pub(crate) repairs: Arc<Vec<Repair>>,
}

/// The caches that all versions of a store share.
#[derive(Debug, Default)]
pub(crate) struct Caches {
    pub(crate) names: NameCache,
    pub(crate) members: MemberCache,
    pub(crate) ranges: RangeCache,
    pub(crate) scopes: ScopeCache,
    pub(crate) readers: ReaderCache,
    pub(crate) changes: ChangeCache,
    pub(crate) collections: LastCollections,
    /// The ancestors of aliases or referrals, by the naming generation and a hash of their ids.
    pub(crate) ancestors: Recent<(u64, u128), IdSet>,
}

impl std::ops::Deref for ReadView {
    type Target = Content;

    fn deref(&self) -> &Content {
        &self.content
    }
}

impl ReadView {
    pub(crate) fn new(store: Published, config: Arc<Configuration>, caches: Arc<Caches>, state: &State) -> ReadView {
        let content = Content {
            serial: VERSIONS.fetch_add(1, Ordering::Relaxed),
            store,
            config,
            caches,
            naming_generation: state.renames,
            schema_time_us: state.schema_time_us,
            specials: Specials::default(),
            time_us: state.time_us,
            feature_level: state.feature_level,
            history: state.history,
            repairs: state.repairs.clone(),
            applied_index: state.applied.map_or(0, |position| position.index),
        };
        ReadView { content: Arc::new(content), peer: None }
    }

    /// Returns whether the access rules have conditions on the connection.
    pub fn rules_need_peer(&self) -> bool {
        self.config.access.by_peer
    }

    /// Returns the view of a client with this connection. In other views, no condition on the
    /// connection holds.
    #[must_use]
    pub fn for_peer(self, peer: Peer) -> ReadView {
        ReadView { peer: Some(Arc::new(peer)), ..self }
    }

    /// Returns the cluster's feature level in this version.
    pub fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// Returns the underlying view of the store.
    pub fn store(&self) -> &Published {
        &self.store
    }

    pub fn schema(&self) -> &Arc<Schema> {
        &self.config.schema
    }

    pub fn settings(&self) -> &Arc<Settings> {
        &self.config.settings
    }

    /// Returns the index definitions and their build state.
    pub fn indexes(&self) -> &Arc<Indexes> {
        &self.config.indexes
    }

    /// Returns the access rules of this version as they apply to `identity`.
    pub(crate) fn asker<'a>(&'a self, identity: &'a Identity) -> Asker<'a, Published> {
        let asker = self.config.asker(&self.store, &self.repairs, identity, self.peer.as_deref());
        asker.remembering(self.serial).sharing(&self.specials.groups)
    }

    pub(crate) fn reader(&self, identity: &Identity) -> Reader {
        Reader { version: self.serial, identity: identity.clone(), peer: self.peer.clone() }
    }

    /// Returns the groups as `asker` sees them, or `None` if `memberOf` is turned off.
    pub(crate) fn groups<'a>(&'a self, asker: &'a Asker<'a, Published>) -> Option<Groups<'a, Published>> {
        Some(Groups::new(self.config.group_source(&self.store, &self.repairs)?, &self.specials.groups, Some(asker)))
    }

    /// Returns whether the directory computes `memberOf`.
    pub fn computes_member_of(&self) -> bool {
        self.config.groups.is_some()
    }

    /// Returns whether groups, references or ID ranges need the equality index on `attribute`.
    pub fn requires_index(&self, attribute: AttrId) -> bool {
        self.config.required_indexes().any(|own| own == attribute)
    }

    /// Returns whether the references for the rename or deletion at this log index are still
    /// being updated.
    pub fn is_repairing(&self, index: u64) -> bool {
        self.repairs.iter().any(|repair| repair.index == index)
    }

    /// Returns the number of renames and deletions whose references are still being updated.
    pub fn unfinished_repairs(&self) -> usize {
        self.repairs.len()
    }

    /// Returns the index of the last log entry in this version, or 0 if there is none.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }
}

impl MemberSource for ReadView {
    fn known_members(&self, group: u64, depth: Depth) -> Result<Option<IdSet>, DirectoryError> {
        match depth {
            Depth::Direct => self.caches.members.known(&self.store, &self.repairs, &self.config, group),
            Depth::Nested => Ok(self.caches.members.nested(self.serial, group)),
        }
    }
}

//! Makes a data directory restored from a backup the only member of a new cluster.
//!
//! The cluster id is new, so the old and the new cluster reject each other's messages. The log
//! starts after the backup's index. A joining node therefore always gets a snapshot, which
//! contains the restored data, and never just the log, which does not.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;

use super::identity::{Identity, IdentityStore, Membership};
use super::plan::{FIRST_FOUNDER_ID, Founder, Plan};
use crate::clock::{Randomness, random_16};
use crate::codec::membership_to_wire;
use crate::error::StartError;
use crate::files::LogFiles;
use crate::machine::{Applied, MembershipRecord};
use crate::position::LogPosition;

/// A single-node cluster that has not been written to disk yet.
pub struct NewCluster {
    identity: Identity,
    applied: Applied,
}

impl NewCluster {
    /// Creates a cluster whose only member is `name` at `address`, and whose state counts as
    /// applied up to `index`.
    pub fn new(name: &str, address: &str, index: u64, randomness: &dyn Randomness) -> NewCluster {
        let (incarnation, cluster_id) = (random_16(randomness), random_16(randomness));
        let founder = Founder { id: FIRST_FOUNDER_ID, name: name.to_owned(), address: address.to_owned(), incarnation };
        let plan = Plan { cluster_id, founders: vec![founder] };
        let position = LogPosition { term: 1, leader: FIRST_FOUNDER_ID, index };
        let membership = MembershipRecord {
            position: Some(position),
            bytes: Bytes::from(membership_to_wire(&plan.membership()).encode_to_vec()),
        };
        NewCluster {
            identity: Identity {
                name: name.to_owned(),
                incarnation,
                plan: Some(plan),
                member: Some(Membership { cluster_id, node_id: FIRST_FOUNDER_ID }),
                log_in_use: false,
                removed: false,
            },
            applied: Applied { position: Some(position), membership: Some(membership) },
        }
    }

    /// Returns the position and membership that the restored machine must report.
    pub fn applied(&self) -> &Applied {
        &self.applied
    }

    /// Durably writes the member's identity to `directory`, which must be unused.
    ///
    /// # Errors
    /// Fails if the directory already belongs to a node or cannot be written.
    pub fn write(self, files: Arc<dyn LogFiles>, directory: &Path) -> Result<(), StartError> {
        IdentityStore::create(files, directory, self.identity)
    }
}

//! The bootstrap plan, which fixes the id and the founders of a new cluster.

use std::collections::BTreeMap;

use bindery_proto::raft as wire;
use bytes::Bytes;

use crate::codec::{CodecError, sixteen};
use crate::types::{Member, Membership};

pub(crate) const FIRST_FOUNDER_ID: u64 = 1;
/// Founders have ids from 1 up to this number. Members that join later have higher ids.
const MAX_FOUNDERS: usize = 1024;

/// Returns the id of the node that the entry at `index` admits. A committed index is unique, and
/// the offset skips the founders' ids.
pub(crate) fn admitted_id(index: u64) -> u64 {
    index + MAX_FOUNDERS as u64
}

/// Reverses [`admitted_id`]. Returns `None` for a founder.
pub(crate) fn admission_index(id: u64) -> Option<u64> {
    id.checked_sub(MAX_FOUNDERS as u64).filter(|index| *index > 0)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Founder {
    pub id: u64,
    pub name: String,
    pub address: String,
    pub incarnation: [u8; 16],
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    pub cluster_id: [u8; 16],
    /// Sorted by name. The first founder coordinates the bootstrap.
    pub founders: Vec<Founder>,
}

impl Plan {
    /// Returns the founder with this name and incarnation.
    pub fn founder(&self, name: &str, incarnation: &[u8; 16]) -> Option<&Founder> {
        self.founders.iter().find(|f| f.name == name && f.incarnation == *incarnation)
    }

    pub fn names(&self) -> Vec<String> {
        self.founders.iter().map(|f| f.name.clone()).collect()
    }

    /// Returns the initial membership, in which every founder votes.
    pub fn membership(&self) -> Membership {
        let member = |f: &Founder| Member {
            name: f.name.clone(),
            address: f.address.clone(),
            incarnation: f.incarnation,
            replica: false,
        };
        self.founders.iter().map(|f| (f.id, member(f))).collect::<BTreeMap<_, _>>().into()
    }

    pub fn to_wire(&self) -> wire::Plan {
        wire::Plan {
            cluster_id: Bytes::copy_from_slice(&self.cluster_id),
            founders: self
                .founders
                .iter()
                .map(|f| wire::Founder {
                    name: f.name.clone(),
                    address: f.address.clone(),
                    incarnation: Bytes::copy_from_slice(&f.incarnation),
                    id: f.id,
                })
                .collect(),
        }
    }

    pub fn from_wire(plan: wire::Plan) -> Result<Plan, CodecError> {
        if plan.founders.is_empty() || plan.founders.len() > MAX_FOUNDERS {
            return Err(CodecError::Invalid("a plan has 1 to 1024 founders".into()));
        }
        let mut founders = Vec::new();
        for (n, founder) in plan.founders.into_iter().enumerate() {
            // Consecutive ids are necessarily unique.
            if founder.id != n as u64 + 1 || founder.name.is_empty() {
                return Err(CodecError::Invalid("founders are not numbered in order".into()));
            }
            founders.push(Founder {
                id: founder.id,
                incarnation: sixteen(&founder.incarnation, "incarnation")?,
                name: founder.name,
                address: founder.address,
            });
        }
        Ok(Plan { cluster_id: sixteen(&plan.cluster_id, "cluster_id")?, founders })
    }
}

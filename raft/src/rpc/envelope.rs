//! The cluster id, sender and recipient in the metadata of every request between members.

use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use crate::codec::hex;
use crate::network::refusal;

const CLUSTER: &str = "bindery-cluster";
const FROM: &str = "bindery-from";
const TO: &str = "bindery-to";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub cluster_id: [u8; 16],
    pub from: u64,
    pub to: u64,
}

impl Envelope {
    /// Wraps `message` in a request that carries this envelope.
    pub fn wrap<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let metadata = request.metadata_mut();
        for (key, value) in [(CLUSTER, hex(&self.cluster_id)), (FROM, self.from.to_string()), (TO, self.to.to_string())]
        {
            metadata.insert(key, value.parse().expect("hex and decimal digits are valid metadata"));
        }
        request
    }

    /// Returns whether a request is meant for a member of another cluster.
    pub fn is_foreign(metadata: &MetadataMap, cluster_id: &[u8; 16]) -> bool {
        metadata.get(CLUSTER).is_some_and(|named| *named != hex(cluster_id))
    }

    /// Checks that a request is addressed to node `to` of this cluster, and returns the sender's
    /// id.
    pub fn check(metadata: &MetadataMap, cluster_id: &[u8; 16], to: u64) -> Result<u64, Status> {
        let get = |key: &str| metadata.get(key).and_then(|v| v.to_str().ok()).unwrap_or_default();
        if get(CLUSTER) != hex(cluster_id) {
            return Err(refusal("this node belongs to another cluster"));
        }
        if get(TO).parse() != Ok(to) {
            return Err(refusal("this address belongs to another node now"));
        }
        get(FROM).parse().map_err(|_| refusal("the request does not name its sender"))
    }
}

/// Returns whether the request was certainly not processed, because the peer answered with a
/// [`refusal`] or the connection was never established.
pub(crate) fn certainly_unsent(status: &Status) -> bool {
    if status.code() == tonic::Code::FailedPrecondition {
        return true;
    }
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        source = error.source();
    }
    false
}

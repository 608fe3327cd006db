//! Converts openraft's requests and responses.

use std::time::Duration;

use bindery_proto::raft as wire;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use super::{
    CodecError, entry_from_wire, entry_to_wire, log_id_from_wire, log_id_option, log_id_to_wire, need,
    stored_membership_from_wire, stored_membership_to_wire, vote_from_wire, vote_to_wire,
};
use crate::types::{SnapshotMeta, TC, Vote};

pub(crate) fn append_to_wire(request: &AppendEntriesRequest<TC>) -> wire::AppendRequest {
    wire::AppendRequest {
        vote: Some(vote_to_wire(&request.vote)),
        prev: request.prev_log_id.as_ref().map(log_id_to_wire),
        entries: request.entries.iter().map(entry_to_wire).collect(),
        commit: request.leader_commit.as_ref().map(log_id_to_wire),
    }
}

pub(crate) fn append_from_wire(request: wire::AppendRequest) -> Result<AppendEntriesRequest<TC>, CodecError> {
    Ok(AppendEntriesRequest {
        vote: vote_from_wire(need(request.vote, "vote")?),
        prev_log_id: log_id_option(request.prev)?,
        entries: request.entries.into_iter().map(entry_from_wire).collect::<Result<_, _>>()?,
        leader_commit: log_id_option(request.commit)?,
    })
}

pub(crate) fn append_result_to_wire(result: &AppendResult<TC>, stall: Duration) -> wire::AppendResponse {
    use wire::append_response::{Matched, Result as R};
    let result = match result {
        Ok(id) => R::Matched(Matched { log_id: id.as_ref().map(log_id_to_wire) }),
        Err(AppendError::Conflict { log_id, hint: _ }) => R::Conflict(log_id_to_wire(log_id)),
        Err(AppendError::HigherVote(vote)) => R::HigherVote(vote_to_wire(vote)),
    };
    wire::AppendResponse { result: Some(result), stall_ms: u32::try_from(stall.as_millis()).unwrap_or(u32::MAX) }
}

pub(crate) fn append_result_from_wire(response: wire::AppendResponse) -> Result<AppendResult<TC>, CodecError> {
    use wire::append_response::Result as R;
    Ok(match need(response.result, "result")? {
        R::Matched(matched) => Ok(log_id_option(matched.log_id)?),
        R::Conflict(id) => Err(AppendError::Conflict { log_id: log_id_from_wire(id)?, hint: None }),
        R::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_wire(vote))),
    })
}

pub(crate) fn vote_request_to_wire(request: &VoteRequest<TC>) -> wire::VoteRequest {
    wire::VoteRequest {
        vote: Some(vote_to_wire(&request.vote)),
        last_log: request.last_log_id.as_ref().map(log_id_to_wire),
        leadership_transfer: request.leadership_transfer_from.is_some(),
        transfer_from: request.leadership_transfer_from.as_ref().map(vote_to_wire),
    }
}

/// A transfer overrides only the lease of the leader that ordered it. Older versions do not name
/// that leader, so the receiver's `own` vote stands in if it is from the preceding term.
pub(crate) fn vote_request_from_wire(
    request: wire::VoteRequest,
    own: Option<Vote>,
) -> Result<VoteRequest<TC>, CodecError> {
    let vote = vote_from_wire(need(request.vote, "vote")?);
    let preceding_term = vote.leader_id.term.checked_sub(1);
    let implied = own.filter(|own| request.leadership_transfer && Some(own.leader_id.term) == preceding_term);
    Ok(VoteRequest {
        vote,
        last_log_id: log_id_option(request.last_log)?,
        leadership_transfer_from: request.transfer_from.map(vote_from_wire).or(implied),
    })
}

pub(crate) fn vote_response_to_wire(response: &VoteResponse<TC>) -> wire::VoteResponse {
    wire::VoteResponse {
        vote: Some(vote_to_wire(&response.vote)),
        granted: response.vote_granted,
        last_log: response.last_log_id.as_ref().map(log_id_to_wire),
    }
}

pub(crate) fn vote_response_from_wire(response: wire::VoteResponse) -> Result<VoteResponse<TC>, CodecError> {
    Ok(VoteResponse {
        vote: vote_from_wire(need(response.vote, "vote")?),
        vote_granted: response.granted,
        last_log_id: log_id_option(response.last_log)?,
    })
}

pub(crate) fn transfer_to_wire(request: &TransferLeaderRequest<TC>) -> wire::TransferRequest {
    wire::TransferRequest {
        from_leader: Some(vote_to_wire(request.from_leader())),
        to: *request.to_node_id(),
        last_log: request.last_log_id().map(log_id_to_wire),
    }
}

pub(crate) fn transfer_from_wire(request: wire::TransferRequest) -> Result<TransferLeaderRequest<TC>, CodecError> {
    Ok(TransferLeaderRequest::new(
        vote_from_wire(need(request.from_leader, "from_leader")?),
        request.to,
        log_id_option(request.last_log)?,
    ))
}

pub(crate) fn transfer_result_to_wire(result: &TransferLeaderResponse<TC>) -> wire::TransferResponse {
    use wire::transfer_response::{LogNotFlushed, Result as R, VoteChanged};
    let result = match result {
        Ok(()) => R::Accepted(wire::Empty {}),
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            R::VoteChanged(VoteChanged { expected: Some(vote_to_wire(expected)), actual: Some(vote_to_wire(actual)) })
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => R::LogNotFlushed(LogNotFlushed {
            expected: expected.as_ref().map(log_id_to_wire),
            actual: actual.as_ref().map(log_id_to_wire),
        }),
    };
    wire::TransferResponse { result: Some(result) }
}

pub(crate) fn transfer_result_from_wire(
    response: wire::TransferResponse,
) -> Result<TransferLeaderResponse<TC>, CodecError> {
    use wire::transfer_response::Result as R;
    Ok(match need(response.result, "result")? {
        R::Accepted(_) => Ok(()),
        R::VoteChanged(changed) => Err(TransferLeaderError::VoteChanged {
            expected: vote_from_wire(need(changed.expected, "expected")?),
            actual: vote_from_wire(need(changed.actual, "actual")?),
        }),
        R::LogNotFlushed(log) => Err(TransferLeaderError::LogNotFlushed {
            expected: log_id_option(log.expected)?,
            actual: log_id_option(log.actual)?,
        }),
    })
}

pub(crate) fn snapshot_head_to_wire(vote: &Vote, meta: &SnapshotMeta) -> wire::snapshot_frame::Head {
    wire::snapshot_frame::Head {
        vote: Some(vote_to_wire(vote)),
        last_log: meta.last_log_id.as_ref().map(log_id_to_wire),
        membership: Some(stored_membership_to_wire(&meta.last_membership)),
    }
}

pub(crate) fn snapshot_head_from_wire(head: wire::snapshot_frame::Head) -> Result<(Vote, SnapshotMeta), CodecError> {
    let vote = vote_from_wire(need(head.vote, "vote")?);
    let last_log_id = Some(log_id_from_wire(need(head.last_log, "last_log")?)?);
    let last_membership = stored_membership_from_wire(need(head.membership, "membership")?)?;
    Ok((vote, SnapshotMeta { last_log_id, last_membership }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_is_understood_across_versions() {
        let (leader, later) = (Some(Vote::new_committed(4, 1)), Some(Vote::new_committed(5, 2)));
        let election = VoteRequest::<TC>::new(Vote::new(5, 3), None);
        let named = vote_request_to_wire(&VoteRequest { leadership_transfer_from: leader, ..election.clone() });
        assert!(named.leadership_transfer);
        let unnamed = wire::VoteRequest { transfer_from: None, ..named };
        let ordered_by = |request, own| vote_request_from_wire(request, own).unwrap().leadership_transfer_from;
        assert_eq!(ordered_by(named, later), leader);
        assert_eq!(ordered_by(unnamed, leader), leader);
        assert_eq!(ordered_by(unnamed, later), None);
        assert_eq!(ordered_by(vote_request_to_wire(&election), leader), None);
    }
}

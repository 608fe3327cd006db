//! Converts between gRPC and the types and errors of the directory and Raft.

use bindery_directory::index::IndexTypes;
use bindery_directory::{OpError, OpErrorKind};
use bindery_proto::admin::{self as proto, IndexKind};
use bindery_raft::{ChangeError, ClusterStatus, MemberStatus, ProposeError, Role};
use tonic::{Code, Status};

use crate::replica::write::WriteError;

/// Converts a directory error to a gRPC status.
pub fn of_refusal(error: OpError) -> Status {
    use OpErrorKind as Kind;
    let code = match error.kind {
        Kind::NoSuchObject | Kind::NoSuchAttribute | Kind::NoGlobalSuperiorKnowledge => Code::NotFound,
        Kind::EntryAlreadyExists | Kind::AttributeOrValueExists => Code::AlreadyExists,
        Kind::InsufficientAccess => Code::PermissionDenied,
        Kind::AdminLimitExceeded | Kind::SizeLimitExceeded | Kind::TimeLimitExceeded => Code::ResourceExhausted,
        Kind::Busy
        | Kind::Deferred
        | Kind::UnwillingToPerform
        | Kind::NotAllowedOnNonLeaf
        | Kind::AssertionFailed
        | Kind::SessionGone
        | Kind::ClockAhead => Code::FailedPrecondition,
        Kind::Internal => Code::Internal,
        Kind::ObjectClassViolation
        | Kind::UndefinedAttributeType
        | Kind::InvalidAttributeSyntax
        | Kind::ConstraintViolation
        | Kind::NamingViolation
        | Kind::NotAllowedOnRdn
        | Kind::ObjectClassModsProhibited
        | Kind::InappropriateMatching
        | Kind::InvalidDnSyntax
        | Kind::Protocol
        | Kind::AliasProblem => Code::InvalidArgument,
    };
    Status::new(code, refusal_text(&error))
}

/// Returns the diagnostic message, with the matched DN or a hint where one applies.
pub fn refusal_text(error: &OpError) -> String {
    match &error.matched_dn {
        Some(matched) => format!("{} (the nearest entry that exists is {matched})", error.diagnostic),
        None if error.kind == OpErrorKind::NoGlobalSuperiorKnowledge => {
            format!("{}; add one with \"bindery suffix add DN\"", error.diagnostic)
        }
        None => error.diagnostic.clone(),
    }
}

/// Converts a failed proposal to a gRPC status.
pub fn of_propose(error: &ProposeError) -> Status {
    match error {
        ProposeError::NotApplied { .. } => {
            Status::unavailable(format!("{error}; check the cluster with \"bindery status\", and try again"))
        }
        ProposeError::Unknown { .. } => Status::unknown(error.to_string()),
    }
}

impl From<WriteError> for Status {
    fn from(error: WriteError) -> Status {
        match error {
            WriteError::Refused(error) => of_refusal(error),
            WriteError::Propose(error) => of_propose(&error),
        }
    }
}

/// Converts a failed membership or leadership change to a gRPC status.
pub fn of_change(error: ChangeError) -> Status {
    match error {
        ChangeError::NoLeader { .. } => {
            Status::unavailable(format!("{error}; check the cluster with \"bindery status\""))
        }
        ChangeError::Refused { .. } => Status::failed_precondition(error.to_string()),
        ChangeError::Unknown { .. } => Status::unknown(error.to_string()),
    }
}

/// Converts the error of a later step, after earlier ones have had the effect `done`. Most codes
/// promise that a call has changed nothing.
pub fn of_later_step(status: &Status, done: &str) -> Status {
    let text = format!("{}\n{done}; once the cause is gone, run the command again", status.message());
    match status.code() {
        Code::Unavailable | Code::Unknown | Code::DeadlineExceeded => Status::unknown(text),
        _ => Status::aborted(text),
    }
}

/// Like [`of_later_step`], for the step that follows `made` of `count` similar ones.
pub fn of_step(status: Status, made: usize, count: usize) -> Status {
    if made == 0 { status } else { of_later_step(&status, &format!("{made} of {count} changes took effect")) }
}

pub fn role(role: Role) -> proto::Role {
    match role {
        Role::Joining => proto::Role::Joining,
        Role::Learner => proto::Role::Learner,
        Role::Follower => proto::Role::Follower,
        Role::Candidate => proto::Role::Candidate,
        Role::Leader => proto::Role::Leader,
        Role::Stopped => proto::Role::Stopped,
    }
}

/// Returns the status of a member as far as this node knows it without asking.
pub fn member(member: &MemberStatus) -> proto::NodeStatus {
    proto::NodeStatus {
        name: member.name.clone(),
        id: Some(member.id),
        address: member.address.clone(),
        voter: member.full_voter,
        replica: member.replica,
        matched: member.matched,
        ..proto::NodeStatus::default()
    }
}

/// Returns the Raft part of this node's status.
pub fn own(status: &ClusterStatus) -> proto::NodeStatus {
    let member = status.members.iter().find(|member| Some(member.id) == status.node_id);
    proto::NodeStatus {
        name: status.name.clone(),
        id: status.node_id,
        address: member.map(|member| member.address.clone()).unwrap_or_default(),
        reachable: true,
        trouble: status.trouble.clone().unwrap_or_default(),
        voter: member.is_some_and(|member| member.full_voter),
        replica: member.is_some_and(|member| member.replica),
        role: role(status.role).into(),
        term: status.term,
        commit: status.commit,
        applied: status.applied.map(|position| position.index),
        last_log: status.last_log,
        purged: status.purged,
        checkpoint: status.durable,
        matched: member.and_then(|member| member.matched),
        cluster_id: status.cluster_id.clone().unwrap_or_default(),
        disk_hangs: status.disk_hangs,
        has_foreign_caller: status.has_foreign_caller,
        leader: status.leader_name.clone().unwrap_or_default(),
        ..proto::NodeStatus::default()
    }
}

const KINDS: [(IndexKind, IndexTypes); 5] = [
    (IndexKind::Presence, IndexTypes::PRESENCE),
    (IndexKind::Equality, IndexTypes::EQUALITY),
    (IndexKind::Substring, IndexTypes::SUBSTRING),
    (IndexKind::Approximate, IndexTypes::APPROX),
    (IndexKind::Ordering, IndexTypes::ORDERING),
];

/// Returns the index types in `definition`. Fails if there are none or if one is unknown.
pub fn index_types(definition: &proto::IndexDefinition) -> Result<IndexTypes, Status> {
    let mut types = IndexTypes::default();
    for kind in definition.kinds() {
        let known = KINDS.iter().find(|(known, _)| *known == kind);
        let (_, one) = known.ok_or_else(|| {
            Status::invalid_argument(format!("{}: this node does not support the index type", definition.attribute))
        })?;
        types = types.or(*one);
    }
    if types.is_empty() {
        return Err(Status::invalid_argument(format!("{}: no index type", definition.attribute)));
    }
    Ok(types)
}

/// Like [`of_refusal`], but begins with the file and line in `source`, unless that is empty.
pub fn of_refusal_at(source: &str, error: OpError) -> Status {
    let status = of_refusal(error);
    if source.is_empty() { status } else { Status::new(status.code(), format!("{source}: {}", status.message())) }
}

/// Returns the individual types in a set, in bit order.
pub fn index_kinds(types: IndexTypes) -> impl Iterator<Item = IndexKind> {
    KINDS.iter().filter(move |(_, one)| types.has(*one)).map(|(kind, _)| *kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_first_step_can_say_that_nothing_has_changed() {
        let codes = |made| {
            [Status::failed_precondition("no"), Status::unavailable("no")].map(|own| of_step(own, made, 3).code())
        };
        assert_eq!(codes(0), [Code::FailedPrecondition, Code::Unavailable]);
        assert_eq!(codes(2), [Code::Aborted, Code::Unknown]);
        assert!(of_step(Status::not_found("no"), 2, 3).message().starts_with("no\n2 of 3 changes"));
    }

    #[test]
    fn every_refusal_means_exit_status_1() {
        for kind in OpErrorKind::ALL.into_iter().filter(|kind| *kind != OpErrorKind::Internal) {
            let status = of_refusal(OpError::new(kind, "x"));
            assert_eq!(bindery_ctl::CtlError::of_change(&status).exit_status(), 1, "{kind:?}");
        }
    }

    #[test]
    fn an_unknown_outcome_means_exit_status_3() {
        for error in [ProposeError::NotApplied { why: "x".into() }, ProposeError::Unknown { why: "x".into() }] {
            let status = of_propose(&error);
            assert_eq!(bindery_ctl::CtlError::of_change(&status).exit_status(), 3, "{error}");
        }
    }

    #[test]
    fn index_types_round_trip() {
        let kinds = [IndexKind::Equality, IndexKind::Substring];
        let definition = proto::IndexDefinition {
            source: String::new(),
            attribute: "cn".into(),
            kinds: kinds.iter().map(|kind| i32::from(*kind)).collect(),
        };
        let types = index_types(&definition).unwrap();
        assert_eq!(index_kinds(types).collect::<Vec<_>>(), kinds);
        let none = proto::IndexDefinition { source: String::new(), attribute: "cn".into(), kinds: vec![] };
        assert!(index_types(&none).is_err());
        let unknown = proto::IndexDefinition { source: String::new(), attribute: "cn".into(), kinds: vec![99] };
        assert!(index_types(&unknown).is_err());
    }
}

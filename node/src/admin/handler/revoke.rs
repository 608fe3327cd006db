//! `Revoke`: changes and lists the certificates that all nodes refuse.

use bindery_ctl::tls::valid_name;
use bindery_proto::admin::{RevokeReply, RevokeRequest, StatusRequest};
use tonic::Status;

use super::status;
use crate::admin::shared::Shared;
use crate::tls::revocation::{REVOKED_NAME, REVOKED_SERIAL, normal_serial};

/// The maximum number of revocations. They count towards the limit on settings, and must not use
/// it up.
const REVOKED_MAX: usize = 512;

pub async fn revoke(shared: &Shared, request: RevokeRequest) -> Result<RevokeReply, Status> {
    let RevokeRequest { names, serials, undo } = request;
    let members = shared.parts.cluster.status().members;
    let mut flags = Vec::new();
    for name in names {
        if !valid_name(&name) {
            let why = format!("{name:?} is not the name of a certificate's owner; \"bindery certs show\" prints it");
            return Err(Status::invalid_argument(why));
        }
        if !undo && members.iter().any(|member| member.name == name) {
            return Err(Status::failed_precondition(format!(
                "{name} is a member: run \"bindery member remove {name}\" first, or give it a new certificate and revoke \
                 the old one with --serial"
            )));
        }
        flags.push(format!("{REVOKED_NAME}{name}"));
    }
    for serial in serials {
        let wrong = || format!("{serial:?} is not a serial number; \"bindery certs show\" prints it");
        flags.push(
            REVOKED_SERIAL.to_owned() + &normal_serial(&serial).ok_or_else(|| Status::invalid_argument(wrong()))?,
        );
    }
    let before = list(shared);
    if flags.len() + if undo { 0 } else { before.names.len() + before.serials.len() } > REVOKED_MAX {
        let why = format!("the list holds at most {REVOKED_MAX} entries: take expired certificates off it with --undo");
        return Err(Status::failed_precondition(why));
    }
    if !undo && flags.iter().any(|flag| flag.starts_with(REVOKED_SERIAL)) {
        require_quorum_without(shared, &flags, &before).await?;
    }
    for flag in flags {
        shared.set_flag(flag, !undo).await?;
    }
    Ok(list(shared))
}

/// Fails if the voters that keep their certificates would be no majority. The revocation could
/// then not even be undone.
async fn require_quorum_without(shared: &Shared, flags: &[String], before: &RevokeReply) -> Result<(), Status> {
    let status = status::gather(shared, StatusRequest::default()).await;
    let voters = status.nodes.iter().filter(|node| node.voter);
    let working = voters.clone().filter(|node| node.reachable && !before.serials.contains(&node.certificate_serial));
    let (lost, kept): (Vec<_>, Vec<_>) =
        working.partition(|node| flags.contains(&format!("{REVOKED_SERIAL}{}", node.certificate_serial)));
    // A single node has no peers that could refuse it.
    match lost.first() {
        Some(node) if status.nodes.len() > 1 && kept.len() * 2 <= voters.count() => {
            Err(Status::failed_precondition(format!(
                "{} still uses this certificate, and the cluster would lose its quorum: give it a new one first",
                node.name
            )))
        }
        _ => Ok(()),
    }
}

fn list(shared: &Shared) -> RevokeReply {
    let view = shared.parts.directory.view();
    let below = |prefix| {
        view.settings().values().filter_map(|(name, _)| name.strip_prefix(prefix)).map(str::to_owned).collect()
    };
    RevokeReply { names: below(REVOKED_NAME), serials: below(REVOKED_SERIAL) }
}

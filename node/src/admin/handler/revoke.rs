//! `Revoke`: changes and lists the certificates that all nodes refuse.

use bindery_ctl::tls::valid_name;
use bindery_directory::ReadView;
use bindery_proto::admin::{NodeStatus, RevokeReply, RevokeRequest, StatusRequest};
use tonic::Status;

use super::status;
use crate::admin::convert;
use crate::admin::shared::Shared;
use crate::tls::ClusterTls;
use crate::tls::revocation::{REVOKED_NAME, REVOKED_SERIAL, normal_serial};

/// The maximum number of revocations. They count towards the limit on settings, and must not use
/// it up.
const REVOKED_MAX: usize = 512;
/// A name of this many hexadecimal digits is a serial number. Shorter ones can be words.
const SERIAL_DIGITS_MIN: usize = 16;
/// The random numbers of one CA differ in length by their leading zeros, rarely by more than this.
const LEADING_ZEROS_MAX: usize = 4;

pub async fn revoke(shared: &Shared, request: RevokeRequest) -> Result<RevokeReply, Status> {
    let RevokeRequest { names, serials, undo } = request;
    let members = shared.parts.cluster.status().members;
    let mut flags = Vec::new();
    for name in names {
        if !undo && name.len() >= SERIAL_DIGITS_MIN && normal_serial(&name).is_some() {
            return Err(Status::invalid_argument(format!("{name} is a serial number, so put --serial before it")));
        }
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
    // Without a quorum, the list that this node has is the best available.
    let view = shared.parts.reads.reach_quorum().await.unwrap_or_else(|_| shared.parts.directory.view());
    let before = list(&view);
    if flags.len() + if undo { 0 } else { before.names.len() + before.serials.len() } > REVOKED_MAX {
        let why = format!("the list holds at most {REVOKED_MAX} entries: take expired certificates off it with --undo");
        return Err(Status::failed_precondition(why));
    }
    let mut warnings = if undo {
        let unlisted = flags.iter().filter(|flag| view.settings().value(flag).is_none());
        let unlisted =
            unlisted.filter_map(|flag| flag.strip_prefix(REVOKED_NAME).or(flag.strip_prefix(REVOKED_SERIAL)));
        unlisted.map(|what| format!("{what} was not on the list")).collect()
    } else if flags.iter().any(|flag| flag.starts_with(REVOKED_SERIAL)) {
        check_members(&status::gather(shared, StatusRequest::default()).await.nodes, &flags, &before)?
    } else {
        Vec::new()
    };
    drop(view);
    let serials = flags.iter().filter(|_| !undo).filter_map(|flag| flag.strip_prefix(REVOKED_SERIAL));
    warnings.extend(serials.filter_map(|serial| doubt(serial, shared.parts.certificates.cluster.as_deref())));
    let count = flags.len();
    for (made, flag) in flags.into_iter().enumerate() {
        shared.set_flag(flag, !undo).await.map_err(|status| convert::of_step(status, made, count))?;
    }
    Ok(RevokeReply { warnings, ..list(&shared.parts.directory.view()) })
}

/// Returns a warning if `serial` probably revokes nothing. Another CA may count from 1, and may
/// give its own number to a client too, so neither case is an error.
fn doubt(serial: &str, tls: Option<&ClusterTls>) -> Option<String> {
    if tls.is_some_and(|tls| tls.is_of_authority(serial)) {
        return Some(format!("{serial} is the CA's own number, which revokes nobody; use that of the owner's tls.crt"));
    }
    let usual_digits = tls.map_or(0, |tls| tls.serial().len().saturating_sub(LEADING_ZEROS_MAX));
    (serial.len() < SERIAL_DIGITS_MIN.max(usual_digits))
        .then(|| format!("{serial} is short for a serial number; only the whole number revokes a certificate"))
}

/// Returns a warning for each member that `flags` would cut off. Fails if the voters that keep
/// working would be no majority, because the revocation could then not even be undone.
fn check_members(nodes: &[NodeStatus], flags: &[String], before: &RevokeReply) -> Result<Vec<String>, Status> {
    // A single node has no peers that could refuse it.
    if nodes.len() == 1 {
        return Ok(Vec::new());
    }
    let accepted = nodes.iter().filter(|node| node.reachable && !before.serials.contains(&node.certificate_serial));
    let (lost, kept): (Vec<_>, Vec<_>) =
        accepted.partition(|node| flags.contains(&format!("{REVOKED_SERIAL}{}", node.certificate_serial)));
    // A node also answers while it has no data, is catching up, or has a disk that hangs.
    let is_working = |node: &NodeStatus| node.id.is_some() && (node.trouble.is_empty() || node.writes_blocked);
    let working = kept.iter().filter(|node| node.voter && is_working(node)).count();
    if let Some(node) = lost.iter().find(|node| node.voter)
        && working * 2 <= nodes.iter().filter(|node| node.voter).count()
    {
        return Err(Status::failed_precondition(format!(
            "{} still uses this certificate, and the cluster would lose its quorum: {}",
            node.name,
            renewal(node)
        )));
    }
    Ok(lost
        .iter()
        .map(|node| format!("{} uses this certificate, and is cut off: {}", node.name, renewal(node)))
        .collect())
}

fn renewal(node: &NodeStatus) -> String {
    format!("give it a new one (\"bindery certs renew DIR {}\")", node.name)
}

fn list(view: &ReadView) -> RevokeReply {
    let below = |prefix| {
        view.settings().values().filter_map(|(name, _)| name.strip_prefix(prefix)).map(str::to_owned).collect()
    };
    RevokeReply { names: below(REVOKED_NAME), serials: below(REVOKED_SERIAL), warnings: Vec::new() }
}

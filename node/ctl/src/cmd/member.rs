//! `bindery member`: shows and changes the membership of the cluster.

use bindery_proto::admin::{
    AddMemberRequest, NodeStatus, PromoteMemberRequest, RemoveMemberRequest, ReplaceMemberRequest, StatusReply,
    StatusRequest,
};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::connect::{Client, ConnectArgs, Connection};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs};

/// List, add and remove cluster members
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery member list\n  bindery member add node4 node4:17389\n  \
                        bindery member remove node2")]
pub struct MemberArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    #[command(subcommand)]
    action: MemberAction,
}

#[derive(Debug, Subcommand)]
enum MemberAction {
    /// List the members with their ids and addresses
    #[command(after_help = "Examples:\n  bindery member list\n  bindery member list -o json --endpoint node2:17389")]
    List,
    /// Add a node to the cluster
    ///
    /// Start the node with an empty data directory first. It copies the directory from the others
    /// and becomes a voter once it has caught up.
    #[command(after_help = "Examples:\n  bindery member add node4 node4:17389\n  \
                            bindery member add reports reports:17389 --replica")]
    Add {
        /// Name of the node ("id" in its configuration)
        name: String,
        /// gRPC address at which the other nodes can reach it
        #[arg(value_name = "HOST:PORT")]
        address: String,
        /// Add a non-voting replica, which serves reads and forwards writes; commits never wait
        /// for it
        #[arg(long)]
        replica: bool,
    },
    /// Remove a member permanently, whether or not it is running
    #[command(after_help = "Example:\n  bindery member remove node2")]
    Remove {
        /// Name of the member
        name: String,
    },
    /// Replace a member, which may be down, with a new node
    ///
    /// Start the new node with an empty data directory first. The old member is removed once the
    /// new one has all the data and, in place of a voter, votes.
    #[command(after_help = "Example:\n  bindery member replace node2 node4 node4:17389")]
    Replace {
        /// Name of the member to remove
        old: String,
        /// Name of the new node ("id" in its configuration)
        name: String,
        /// gRPC address at which the other nodes can reach the new node
        #[arg(value_name = "HOST:PORT")]
        address: String,
    },
    /// Make a replica a voter
    #[command(after_help = "Example:\n  bindery member promote reports")]
    Promote {
        /// Name of the replica
        name: String,
    },
}

/// One row of `member list`.
#[derive(Debug, Serialize)]
struct Member<'a> {
    name: &'a str,
    id: Option<u64>,
    address: &'a str,
    voter: bool,
    /// A replica does not become a voter when it catches up.
    replica: bool,
    leader: bool,
}

pub(crate) async fn run(args: MemberArgs) -> Result<(), CtlError> {
    let format = args.format.output;
    let mut connection = args.connect.connect().await?;
    match args.action {
        MemberAction::List => list(connection, format).await,
        MemberAction::Add { name, address, replica } => {
            let reply = connection
                .change(AddMemberRequest { name: name.clone(), address, replica }, Client::add_member)
                .await?;
            if !reply.trouble.is_empty() {
                output::note(&format!("warning: {name} has not joined yet: {}", reply.trouble));
            }
            match format {
                Format::Json => output::json(&serde_json::json!({ "name": name, "voter": reply.voter })),
                Format::Table => output::line(&match (replica, reply.voter) {
                    (true, true) => format!(
                        "{name} is already a voter, and stays one; to make it a replica, remove it, empty its data directory, and add it again"
                    ),
                    (true, false) if reply.replica == Some(false) => {
                        format!("{name} is already a member, and becomes a voter once it has caught up")
                    }
                    (true, false) => format!("{name} is a replica"),
                    (false, false) if reply.replica() => {
                        format!("{name} is already a replica; to make it a voter, run: bindery member promote {name}")
                    }
                    (false, true) => format!("{name} is now a voter"),
                    (false, false) => format!("{name} is a member and becomes a voter once it has caught up"),
                }),
            }
        }
        MemberAction::Remove { name } => {
            // Ask first, because the connected node may be the one that leaves.
            let before = connection.read(StatusRequest { local: true, activity: false }, Client::get_status).await?;
            connection.change(RemoveMemberRequest { name: name.clone() }, Client::remove_member).await?;
            let voters = before.nodes.iter().filter(|node| node.voter && node.name != name).count();
            if let Some(advice) = even_voters(voters) {
                output::note(&format!("note: {advice}"));
            }
            match format {
                Format::Json => output::json(&serde_json::json!({ "removed": name })),
                Format::Table => {
                    output::line(&format!("{name} is no longer a member; you can delete its data directory"))
                }
            }
        }
        MemberAction::Replace { old, name, address } => {
            let request = ReplaceMemberRequest { old: old.clone(), name: name.clone(), address };
            let before = connection.read(StatusRequest { local: true, activity: false }, Client::get_status).await?;
            require_able_to_replace(&before, &old, &name)?;
            // The call lasts until the new node has fetched the whole directory.
            connection.change_without_timeout(request, Client::replace_member).await.map_err(|error| match error {
                CtlError::Unknown(why) => {
                    CtlError::Unknown(format!("{why}\n{old} may still be a member: run the command again"))
                }
                error => error,
            })?;
            // If both have voted, the cluster has one voter less.
            let voters: Vec<_> = before.nodes.iter().filter(|node| node.voter).map(|node| &node.name).collect();
            if voters.contains(&&old) && voters.contains(&&name) {
                output::note(&format!("note: {name} was already a voter, so this has only removed {old}"));
                if let Some(advice) = even_voters(voters.len() - 1) {
                    output::note(&format!("note: {advice}"));
                }
            }
            match format {
                Format::Json => output::json(&serde_json::json!({ "name": name, "removed": old })),
                Format::Table => output::line(&format!("{name} has replaced {old}")),
            }
        }
        MemberAction::Promote { name } => {
            let reply = connection.change(PromoteMemberRequest { name: name.clone() }, Client::promote_member).await?;
            let when = if reply.voter { "is now a voter" } else { "becomes a voter once it has caught up" };
            match format {
                Format::Json => output::json(&serde_json::json!({ "name": name, "voter": reply.voter })),
                Format::Table => output::line(&format!("{name} {when}")),
            }
        }
    }
}

/// The first release would remove a voter without giving the replica its vote.
fn require_able_to_replace(status: &StatusReply, old: &str, new: &str) -> Result<(), CtlError> {
    let is = |name: &str, holds: fn(&NodeStatus) -> bool| status.nodes.iter().any(|own| own.name == name && holds(own));
    if is(&status.answered_by, |own| own.feature_level <= 1) && is(old, |own| own.voter) && is(new, |own| own.replica) {
        let why = "this node is too old to replace a voter with a replica; ask an upgraded node";
        return Err(CtlError::Refused(why.to_owned()));
    }
    Ok(())
}

/// Returns advice if a cluster has an even number of voters.
pub fn even_voters(voters: usize) -> Option<String> {
    let remedy = if voters == 2 { "add a third" } else { "add or remove one" };
    (voters > 0 && voters.is_multiple_of(2))
        .then(|| format!("{voters} voters tolerate no more failures than {}; {remedy}", voters - 1))
}

async fn list(mut connection: Connection, format: Format) -> Result<(), CtlError> {
    let reply = connection.read(StatusRequest { local: true, activity: false }, Client::get_status).await?;
    let members = members(&reply);
    match format {
        Format::Json => output::json(&members),
        Format::Table => {
            let mut table = output::table(&["NAME", "ID", "ADDRESS", "VOTES", "LEADER"]);
            for member in &members {
                table.add_row(vec![
                    member.name.to_owned(),
                    output::id(member.id),
                    member.address.to_owned(),
                    if member.voter {
                        "yes"
                    } else if member.replica {
                        "never"
                    } else {
                        "not yet"
                    }
                    .to_owned(),
                    if member.leader { "*" } else { "" }.to_owned(),
                ]);
            }
            output::print_table(&table)
        }
    }
}

fn members(reply: &StatusReply) -> Vec<Member<'_>> {
    let mut members: Vec<Member> = reply
        .nodes
        .iter()
        .map(|node| Member {
            name: &node.name,
            id: node.id,
            address: &node.address,
            voter: node.voter,
            replica: node.replica,
            leader: !reply.leader.is_empty() && node.name == reply.leader,
        })
        .collect();
    members.sort_by(|a, b| a.name.cmp(b.name));
    members
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_release_is_not_asked_to_replace_a_voter_with_a_replica() {
        let node = |name: &str, feature_level, voter: bool| NodeStatus {
            name: name.into(),
            feature_level,
            voter,
            replica: !voter,
            ..NodeStatus::default()
        };
        let nodes = vec![node("first", 1, true), node("upgraded", 8, true), node("replica", 8, false)];
        let allows = |asked: &str, old, new| {
            let status = StatusReply { answered_by: asked.into(), nodes: nodes.clone(), ..StatusReply::default() };
            require_able_to_replace(&status, old, new).is_ok()
        };
        assert!(!allows("first", "first", "replica"));
        assert!(allows("upgraded", "first", "replica") && allows("first", "first", "new"));
    }
}

//! `bindery feature`: shows and raises the feature level of the cluster.

use bindery_proto::admin::{RaiseFeatureLevelRequest, StatusReply, StatusRequest};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::connect::{Client, ConnectArgs};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs, NOTHING};

/// Show or raise the feature level
///
/// During an upgrade, the cluster uses only features that both versions support. Raise the level
/// once all nodes are upgraded. Versions that lack the new level can then no longer join.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery feature show\n  bindery feature raise")]
pub struct FeatureArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    #[command(subcommand)]
    action: FeatureAction,
}

#[derive(Debug, Subcommand)]
enum FeatureAction {
    /// Show the current level and the highest level that each node supports
    #[command(after_help = "Example:\n  bindery feature show -o json")]
    Show,
    /// Raise the level to the highest that all nodes support; this cannot be undone
    ///
    /// The exit status is 1 if a node with an older version holds the level back.
    #[command(after_help = "Example:\n  bindery feature raise")]
    Raise,
}

#[derive(Debug, Serialize)]
struct Printed<'a> {
    level: u32,
    nodes: Vec<PrintedNode<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedNode<'a> {
    name: &'a str,
    version: Option<&'a str>,
    /// The highest level that the node supports.
    level: Option<u32>,
}

pub(crate) async fn run(args: FeatureArgs) -> Result<(), CtlError> {
    let mut connection = args.connect.connect().await?;
    if let FeatureAction::Raise = args.action {
        let level = connection.change(RaiseFeatureLevelRequest {}, Client::raise_feature_level).await?.level;
        match args.format.output {
            Format::Json => output::json(&serde_json::json!({ "level": level })),
            Format::Table => output::line(&format!("the feature level is {level}, the highest that all nodes support")),
        }?;
        return require_all_upgraded(&connection.read(StatusRequest::default(), Client::get_status).await?);
    }
    let status = connection.read(StatusRequest::default(), Client::get_status).await?;
    let nodes = status.nodes.iter().map(|node| PrintedNode {
        name: &node.name,
        version: node.reachable.then_some(&node.version),
        level: node.reachable.then_some(node.feature_level),
    });
    let printed = Printed { level: status.feature_level, nodes: nodes.collect() };
    if args.format.output == Format::Json {
        return output::json(&printed);
    }
    output::line(&format!("the feature level is {}", printed.level))?;
    let mut table = output::table(&["NODE", "VERSION", "KNOWS"]);
    for node in &printed.nodes {
        table.add_row(vec![node.name, node.version.unwrap_or(NOTHING), &output::known(node.level.map(u64::from))]);
    }
    output::print_table(&table)
}

/// Fails if some nodes support a lower level than others, so that a script notices a node that its
/// upgrade has missed.
fn require_all_upgraded(status: &StatusReply) -> Result<(), CtlError> {
    let highest = status.nodes.iter().map(|node| node.feature_level).max().unwrap_or_default();
    let older = status.nodes.iter().filter(|node| node.reachable && node.feature_level < highest);
    let names = older.map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    if names.is_empty() {
        return Ok(());
    }
    Err(CtlError::Refused(format!("level {highest} is not enabled: upgrade {names}, then run this command again")))
}

#[cfg(test)]
mod tests {
    use bindery_proto::admin::NodeStatus;

    use super::*;

    #[test]
    fn u82_a_node_that_holds_the_level_back_is_named() {
        let node = |feature_level| NodeStatus {
            name: format!("n{feature_level}"),
            feature_level,
            reachable: true,
            ..NodeStatus::default()
        };
        let check = |levels: [u32; 2]| {
            require_all_upgraded(&StatusReply { nodes: levels.map(node).into(), ..StatusReply::default() })
        };
        assert!(check([3, 3]).is_ok());
        assert!(check([3, 1]).unwrap_err().to_string().contains("upgrade n1,"));
    }
}

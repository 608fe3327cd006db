//! `bindery index`: adds, drops and lists indexes.

use std::path::{Path, PathBuf};

use bindery_proto::admin::{
    AddIndexesRequest, DropIndexesRequest, IndexDefinition, IndexKind, IndexState, IndexStatus, ListIndexesRequest,
};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::connect::{Client, ConnectArgs, Connection};
use crate::error::CtlError;
use crate::index_lines;
use crate::output::{self, Format, FormatArgs};
use crate::text_file;

/// Add, drop and list indexes
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery index add mail eq,sub\n  bindery index list")]
pub struct IndexArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    #[command(subcommand)]
    action: IndexAction,
}

#[derive(Debug, Subcommand)]
enum IndexAction {
    /// Add indexes of the types pres, eq, sub, approx or ordering
    #[command(after_help = "Examples:\n  bindery index add mail eq,sub\n  bindery index add cn,sn eq,sub,approx\n  \
                            bindery index add --file indexes.conf    (lines \"index ATTR TYPES\", as in slapd.conf)")]
    Add {
        /// Attribute types, separated by commas
        #[arg(value_name = "ATTR", required_unless_present = "file", requires = "types")]
        attributes: Option<String>,
        /// Index types, separated by commas
        #[arg(value_name = "TYPES")]
        types: Option<String>,
        /// Read definitions from a file; "-" is standard input
        #[arg(long, value_name = "FILE", conflicts_with = "attributes")]
        file: Option<PathBuf>,
    },
    /// Drop all indexes of an attribute, or those of the given types
    #[command(after_help = "Examples:\n  bindery index drop description\n  bindery index drop cn approx")]
    Drop {
        /// Attribute type
        #[arg(value_name = "ATTR")]
        attribute: String,
        /// Index types, separated by commas
        #[arg(value_name = "TYPES")]
        types: Option<String>,
    },
    /// List the indexes, one line per attribute
    #[command(after_help = "Example:\n  bindery index list -o json")]
    List,
    /// Show the state and build progress of every index
    #[command(after_help = "Example:\n  bindery index status")]
    Status,
}

/// One row of `index list`.
#[derive(Debug, Serialize)]
pub(crate) struct Listed {
    pub(crate) attribute: String,
    pub(crate) types: Vec<&'static str>,
    ready: bool,
}

/// One row of `index status`.
#[derive(Debug, Serialize)]
struct State<'a> {
    attribute: &'a str,
    r#type: &'static str,
    state: &'static str,
    entries_done: Option<u64>,
    entries_total: Option<u64>,
}

pub(crate) async fn run(args: IndexArgs) -> Result<(), CtlError> {
    match args.action {
        IndexAction::Add { attributes, types, file } => {
            let indexes = match file {
                Some(path) => args.connect.require_free_stdin(&path).and_then(|()| definitions(&path))?,
                None => index_lines::definitions(&attributes.unwrap_or_default(), &types.unwrap_or_default())
                    .map_err(|error| CtlError::Usage(error.to_string()))?,
            };
            let mut connection = args.connect.connect().await?;
            let reply = connection.change(AddIndexesRequest { indexes }, Client::add_indexes).await?;
            let added = reply.added;
            match args.format.output {
                Format::Json => output::json(&serde_json::json!({ "added": added })),
                Format::Table if added == 0 => output::line("nothing to do: these indexes already exist"),
                Format::Table => output::line(&format!(
                    "{added} {} added; \"bindery index status\" shows when they are built",
                    if added == 1 { "index" } else { "indexes" }
                )),
            }
        }
        IndexAction::Drop { attribute, types } => {
            let kinds = types.map(|types| index_lines::kinds(&types)).transpose();
            let kinds = kinds.map_err(|error| CtlError::Usage(error.to_string()))?.unwrap_or_default();
            let is_of_classes = attribute.eq_ignore_ascii_case("objectClass");
            let ask = DropIndexesRequest { attribute, kinds: kinds.into_iter().map(i32::from).collect() };
            let mut connection = args.connect.connect().await?;
            let reply = connection.change(ask, Client::drop_indexes).await?;
            let dropped = reply.dropped;
            if is_of_classes {
                output::note(
                    "warning: until objectClass has a complete equality index again, searches miss aliases, \
                     referrals and collective attributes",
                );
            }
            if reply.rebuilt {
                output::note(
                    "warning: the leader will build the equality index again, because groups.member_of, \
                     references.attributes or ids.ranges needs it; to drop it for good, first change these \
                     settings with \"bindery config set\"",
                );
            }
            match args.format.output {
                Format::Json => output::json(&serde_json::json!({ "dropped": dropped, "rebuilt": reply.rebuilt })),
                Format::Table => {
                    output::line(&format!("{} dropped", output::counted(dropped.into(), "index", "indexes")))
                }
            }
        }
        IndexAction::List => {
            let indexes = fetch(&mut args.connect.connect().await?).await?;
            let listed = listed(&indexes);
            match args.format.output {
                Format::Json => output::json(&listed),
                Format::Table => {
                    let mut table = output::table(&["ATTRIBUTE", "TYPES", "STATE"]);
                    for index in &listed {
                        let state = if index.ready { "ready" } else { "building" };
                        table.add_row(vec![index.attribute.clone(), index.types.join(","), state.to_owned()]);
                    }
                    output::print_table(&table)
                }
            }
        }
        IndexAction::Status => {
            let indexes = fetch(&mut args.connect.connect().await?).await?;
            let states: Vec<State> = indexes.iter().map(state).collect();
            match args.format.output {
                Format::Json => output::json(&states),
                Format::Table => {
                    let mut table = output::table(&["ATTRIBUTE", "TYPE", "STATE", "DONE", "OF"]);
                    for state in &states {
                        table.add_row(vec![
                            state.attribute.to_owned(),
                            state.r#type.to_owned(),
                            state.state.to_owned(),
                            output::known(state.entries_done),
                            output::known(state.entries_total),
                        ]);
                    }
                    output::print_table(&table)
                }
            }
        }
    }
}

async fn fetch(connection: &mut Connection) -> Result<Vec<IndexStatus>, CtlError> {
    let reply = connection.read(ListIndexesRequest {}, Client::list_indexes).await?;
    Ok(reply.indexes)
}

fn state(index: &IndexStatus) -> State<'_> {
    State {
        attribute: &index.attribute,
        r#type: index_lines::name(IndexKind::try_from(index.kind).unwrap_or_default()),
        state: match index.state() {
            IndexState::Ready => "ready",
            IndexState::Building => "building",
            IndexState::Unspecified => "unknown",
        },
        entries_done: index.entries_done,
        entries_total: index.entries_total,
    }
}

/// Groups indexes by attribute. The node has already sorted them.
pub(crate) fn listed(indexes: &[IndexStatus]) -> Vec<Listed> {
    let mut listed: Vec<Listed> = Vec::new();
    for index in indexes {
        let State { r#type, state, .. } = state(index);
        let ready = state == "ready";
        match listed.last_mut().filter(|last| last.attribute == index.attribute) {
            Some(last) => {
                last.types.push(r#type);
                last.ready &= ready;
            }
            None => listed.push(Listed { attribute: index.attribute.clone(), types: vec![r#type], ready }),
        }
    }
    listed
}

/// Reads index definitions from a file, or from standard input for "-".
///
/// # Errors
/// The file is unreadable, empty or invalid. The message names the file and any invalid line.
pub fn definitions(path: &Path) -> Result<Vec<IndexDefinition>, CtlError> {
    let text = text_file::read(path)?;
    let indexes = index_lines::file(&text).map_err(|error| CtlError::Local(format!("{}: {error}", path.display())))?;
    if indexes.is_empty() {
        return Err(CtlError::Local(format!("{}: the file contains no \"index ATTR TYPES\" line", path.display())));
    }
    Ok(index_lines::in_file(indexes, path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_are_grouped_by_attribute() {
        let index = |attribute: &str, kind: IndexKind, state: IndexState| IndexStatus {
            attribute: attribute.into(),
            kind: kind.into(),
            state: state.into(),
            ..IndexStatus::default()
        };
        let listed = listed(&[
            index("cn", IndexKind::Equality, IndexState::Ready),
            index("cn", IndexKind::Substring, IndexState::Building),
            index("uid", IndexKind::Equality, IndexState::Ready),
        ]);
        assert_eq!(listed.len(), 2);
        assert_eq!((listed[0].types.join(","), listed[0].ready), ("eq,sub".to_owned(), false));
        assert!(listed[1].ready);
    }
}

//! `bindery config`: shows and changes the replicated settings.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bindery_proto::admin::config_change::{Change, Value};
use bindery_proto::admin::{
    AddIndexesRequest, ChangeConfigRequest, ConfigChange, GetConfigReply, GetConfigRequest, IndexKind, IndexState,
    IndexStatus, ListIndexesRequest,
};
use clap::{Args, Subcommand};
use serde::Serialize;

use super::index::listed;
use crate::config_lines::{self, ConfigFile, Exported, ExportedIndex, ExportedSetting};
use crate::connect::{Client, ConnectArgs, Connection};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs};
use crate::text_file;

/// Show and change cluster-wide settings
///
/// Per-node settings (addresses, memory, files) are in each node's configuration file.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery config show\n  bindery config set limits.anonymous.entries 1000")]
pub struct ConfigArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    /// Change the access rules even if that exposes password hashes or deletes custom rules
    #[arg(long, global = true)]
    force: bool,
    #[command(subcommand)]
    action: ConfigAction,
}

#[derive(Debug, Subcommand)]
enum ConfigAction {
    /// List all settings with their values and descriptions
    #[command(after_help = "Examples:\n  bindery config show\n  bindery config show -o json")]
    Show,
    /// Change a setting on all nodes, without a restart
    #[command(after_help = "Examples:\n  bindery config set limits.anonymous.entries 1000\n  \
                            bindery config set log.access on")]
    Set {
        /// Name of the setting, as listed by "config show"
        #[arg(value_name = "KEY")]
        name: String,
        /// New value
        #[arg(value_name = "VALUE", allow_hyphen_values = true)]
        value: String,
    },
    /// Reset a setting to its default
    #[command(after_help = "Example:\n  bindery config unset log.access")]
    Unset {
        /// Name of the setting, as listed by "config show"
        #[arg(value_name = "KEY")]
        name: String,
    },
    /// Print the settings, suffixes and indexes for "config apply"
    #[command(after_help = "Example:\n  bindery config export > directory.conf")]
    Export,
    /// Apply the settings, suffixes and indexes listed in a file; nothing is removed
    #[command(after_help = "Examples:\n  bindery config apply directory.conf\n  \
                            echo 'set log.access off' | bindery config apply -")]
    Apply {
        /// File in the format of "config export"; "-" is standard input
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
}

/// Part of the refusal of a unique attribute whose index is not ready. Such texts never change.
const INDEX_BUILDING: &str = "index is being built";
/// How often `config apply` looks whether that index is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The table truncates longer values, such as access rules.
const SHOWN_CHARS: usize = 60;

/// The output of `config show`. Field names are stable.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    suffixes: &'a [String],
    admin_dn: Option<&'a str>,
    settings: Vec<PrintedSetting<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedSetting<'a> {
    name: &'a str,
    value: &'a str,
    default: &'a str,
    set: bool,
    about: &'a str,
    values: &'a str,
}

pub(crate) async fn run(args: ConfigArgs) -> Result<(), CtlError> {
    let format = args.format.output;
    match args.action {
        ConfigAction::Show => show(&fetch(&mut args.connect.connect().await?).await?, format),
        ConfigAction::Export => export(&mut args.connect.connect().await?, format).await,
        ConfigAction::Set { name, value } => {
            let change = Change::Set(Value { name, value });
            let changed = self::change(&mut args.connect.connect().await?, vec![change], args.force).await?;
            print_changed(changed, format)
        }
        ConfigAction::Unset { name } => {
            let changed =
                self::change(&mut args.connect.connect().await?, vec![Change::Unset(name)], args.force).await?;
            print_changed(changed, format)
        }
        ConfigAction::Apply { file } => print_changed(apply_file(&args.connect, &file, args.force).await?, format),
    }
}

/// Applies the settings, suffixes and indexes in `file`. Returns the number of changes made.
///
/// # Errors
/// The file is unreadable or invalid, or the cluster refuses a change.
pub async fn apply_file(connect: &ConnectArgs, file: &Path, force: bool) -> Result<u32, CtlError> {
    connect.require_free_stdin(file)?;
    let text = text_file::read(file)?;
    let mut parsed =
        config_lines::read(&text).map_err(|error| CtlError::Local(format!("{}: {error}", file.display())))?;
    for name in parsed.drop_overridden() {
        output::note(&format!("warning: the file sets {name} more than once, and only the last value counts"));
    }
    let mut connection = connect.connect().await?;
    if config_lines::is_export(&text) {
        note_other_settings(&mut connection, &parsed).await?;
    }
    let ConfigFile { changes, indexes } = parsed;
    let locate = |error| match error {
        CtlError::Refused(why) => {
            CtlError::Refused(format!("{}: {}", file.display(), config_lines::locate(&text, why)))
        }
        error => error,
    };
    let mut changed = 0;
    // Indexes come first, because a unique attribute needs one.
    if !indexes.is_empty() {
        let indexes = crate::index_lines::in_file(indexes, file);
        changed += connection.change(AddIndexesRequest { indexes }, Client::add_indexes).await?.added;
    }
    let mut outcome = change(&mut connection, changes.clone(), force).await;
    if matches!(&outcome, Err(CtlError::Refused(why)) if why.contains(INDEX_BUILDING)) {
        output::note("waiting for the index of a unique attribute; \"bindery index status\" shows the progress");
        await_equality_indexes(&mut connection).await?;
        outcome = change(&mut connection, changes, force).await;
    }
    if outcome.is_err() && changed > 0 {
        output::note(&format!(
            "note: the file has already added {}",
            output::counted(u64::from(changed), "index", "indexes")
        ));
    }
    Ok(changed + outcome.map_err(locate)?)
}

/// Names the changed settings that an export leaves as they are.
async fn note_other_settings(connection: &mut Connection, file: &ConfigFile) -> Result<(), CtlError> {
    let present = fetch(connection).await?.settings;
    for setting in present.iter().filter(|own| own.value != own.default_value && !file.sets(&own.name)) {
        let name = &setting.name;
        output::note(&format!("note: {name} is not in the file, and stays; \"bindery config unset {name}\" resets it"));
    }
    Ok(())
}

async fn await_equality_indexes(connection: &mut Connection) -> Result<(), CtlError> {
    let is_building =
        |index: &IndexStatus| index.kind() == IndexKind::Equality && index.state() == IndexState::Building;
    while connection.read(ListIndexesRequest {}, Client::list_indexes).await?.indexes.iter().any(is_building) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Applies `changes` and prints the node's warnings. Returns how many changes had an effect.
///
/// # Errors
/// The cluster refuses a change. Without `force`, that includes dangerous access rules.
pub async fn change(connection: &mut Connection, changes: Vec<Change>, force: bool) -> Result<u32, CtlError> {
    let changes = changes.into_iter().map(|change| ConfigChange { change: Some(change) }).collect();
    let reply = connection.change(ChangeConfigRequest { changes, guard_access: !force }, Client::change_config).await?;
    output::warn(&reply.warnings);
    Ok(reply.changed)
}

pub(crate) async fn fetch(connection: &mut Connection) -> Result<GetConfigReply, CtlError> {
    connection.read(GetConfigRequest {}, Client::get_config).await
}

/// Prints the number of changes made.
pub(crate) fn print_changed(changed: u32, format: Format) -> Result<(), CtlError> {
    match (format, changed) {
        (Format::Json, _) => output::json(&serde_json::json!({ "changed": changed })),
        (Format::Table, 0) => output::line("nothing to do: already up to date"),
        (Format::Table, changed) => {
            output::line(&format!("{} made", output::counted(changed.into(), "change", "changes")))
        }
    }
}

fn show(reply: &GetConfigReply, format: Format) -> Result<(), CtlError> {
    let settings = reply.settings.iter().map(|setting| PrintedSetting {
        name: &setting.name,
        value: &setting.value,
        default: &setting.default_value,
        set: setting.set,
        about: &setting.about,
        values: &setting.values,
    });
    let admin_dn = Some(reply.admin_dn.as_str()).filter(|dn| !dn.is_empty());
    let printed = Printed { suffixes: &reply.suffixes, admin_dn, settings: settings.collect() };
    if format == Format::Json {
        return output::json(&printed);
    }
    let mut table = output::table(&["SETTING", "VALUE", "DEFAULT", "WHAT IT IS"]);
    for setting in &printed.settings {
        let about = format!("{}: {}", setting.about, setting.values);
        let value = match setting.value.char_indices().nth(SHOWN_CHARS) {
            Some((at, _)) => format!("{} …", &setting.value[..at]),
            None => setting.value.to_owned(),
        };
        table.add_row(vec![setting.name, &value, setting.default, &about]);
    }
    output::print_table(&table)?;
    output::line(&format!("\nnaming contexts: {}", printed.suffixes.join("; ")))?;
    output::line(&format!("administrator: {}", printed.admin_dn.unwrap_or(output::NOTHING)))
}

/// Prints the configuration in the format of [`config_lines`].
///
/// Defaults are omitted, because a later version may improve them. The administrator's DN is
/// omitted, because applying the file to another cluster would rename its administrator.
async fn export(connection: &mut Connection, format: Format) -> Result<(), CtlError> {
    let config = fetch(connection).await?;
    let indexes = connection.read(ListIndexesRequest {}, Client::list_indexes).await?;
    let settings = config.settings.into_iter().filter(|setting| setting.set);
    let exported = Exported {
        suffixes: config.suffixes,
        settings: settings.map(|setting| ExportedSetting { name: setting.name, value: setting.value }).collect(),
        indexes: listed(&indexes.indexes)
            .iter()
            .map(|index| ExportedIndex {
                attribute: index.attribute.to_string(),
                types: index.types.iter().map(ToString::to_string).collect(),
            })
            .collect(),
    };
    if format == Format::Json {
        return output::json(&exported);
    }
    output::line(config_lines::HEADING)?;
    exported.lines().try_for_each(|line| output::exact_line(&line))
}

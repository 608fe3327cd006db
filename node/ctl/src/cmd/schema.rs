//! `bindery schema`: shows and changes schema definitions.

use std::path::{Path, PathBuf};

use bindery_proto::admin::schema_definition::Kind;
use bindery_proto::admin::{
    AddSchemaReply, AddSchemaRequest, DropSchemaRequest, GetSchemaRequest, SchemaDefinition, add_schema_request::File,
};
use clap::{Args, Subcommand};
use serde::Serialize;

use crate::connect::{Client, ConnectArgs, Connection};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs};
use crate::text_file;

/// The limit on the total size of the files in one call. Published schemas are far below 1 MiB.
const FILES_MAX_BYTES: u64 = 4 << 20;

/// Show and change the schema's attribute types and object classes
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  bindery schema add /etc/ldap/schema/dnsdomain2.schema\n  bindery schema show inetOrgPerson"
)]
pub struct SchemaArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    #[command(subcommand)]
    action: SchemaAction,
}

#[derive(Debug, Subcommand)]
enum SchemaAction {
    /// Add schema files in OpenLDAP's .schema format, cn=config LDIF or subschema LDIF
    ///
    /// If a file has a variant of a built-in definition, that one is widened to allow both.
    #[command(after_help = "Examples:\n  bindery schema add openssh-lpk.schema\n  \
                            bindery schema add base.schema needs-base.schema    (adds nothing if either is invalid)")]
    Add {
        /// Schema files, dependencies first
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Add or replace definitions; a replacement must allow everything that the old one allowed
    #[command(after_help = "Example:\n  bindery schema replace own.schema")]
    Replace {
        /// Schema files, dependencies first
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Drop an unused attribute type or object class
    #[command(after_help = "Example:\n  bindery schema drop example5")]
    Drop {
        /// Name or OID
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// List the custom definitions
    #[command(after_help = "Examples:\n  bindery schema list\n  bindery schema list --all -o json")]
    List {
        /// Include the built-in definitions
        #[arg(long)]
        all: bool,
    },
    /// Show an attribute type or object class in RFC 4512 syntax
    #[command(after_help = "Examples:\n  bindery schema show inetOrgPerson\n  bindery schema show 2.5.4.3 -o json")]
    Show {
        /// Name or OID
        #[arg(value_name = "NAME")]
        name: String,
    },
}

/// One definition in the output. Field names are stable.
#[derive(Debug, Serialize)]
struct Printed<'a> {
    kind: &'static str,
    oid: &'a str,
    names: &'a [String],
    shipped: bool,
    text: &'a str,
}

pub(crate) async fn run(args: SchemaArgs) -> Result<(), CtlError> {
    let format = args.format.output;
    match args.action {
        SchemaAction::Add { files } => add(&args.connect, &files, false, format).await,
        SchemaAction::Replace { files } => add(&args.connect, &files, true, format).await,
        SchemaAction::Drop { name } => {
            let mut connection = args.connect.connect().await?;
            connection.change(DropSchemaRequest { name: name.clone() }, Client::drop_schema).await?;
            match format {
                Format::Json => output::json(&serde_json::json!({ "dropped": name })),
                Format::Table => output::line(&format!("{name} dropped")),
            }
        }
        SchemaAction::List { all } => {
            let mut definitions = fetch(&mut args.connect.connect().await?, String::new()).await?;
            definitions.retain(|definition| all || !definition.shipped);
            let definitions: Vec<Printed> = definitions.iter().map(printed).collect();
            if format == Format::Json {
                return output::json(&definitions);
            }
            if definitions.is_empty() {
                return output::line("there are no custom definitions; --all lists the built-in ones");
            }
            let mut table = output::table(&["KIND", "NAME", "OID"]);
            for definition in &definitions {
                table.add_row(vec![definition.kind, &definition.names.join(", "), definition.oid]);
            }
            output::print_table(&table)
        }
        SchemaAction::Show { name } => {
            let definitions = fetch(&mut args.connect.connect().await?, name).await?;
            let definitions: Vec<Printed> = definitions.iter().map(printed).collect();
            match format {
                Format::Json => output::json(&definitions),
                Format::Table => {
                    definitions.iter().try_for_each(|one| output::line(&format!("{} {}", one.kind, one.text)))
                }
            }
        }
    }
}

async fn fetch(connection: &mut Connection, name: String) -> Result<Vec<SchemaDefinition>, CtlError> {
    let reply = connection.read(GetSchemaRequest { name }, Client::get_schema).await?;
    Ok(reply.definitions)
}

fn printed(definition: &SchemaDefinition) -> Printed<'_> {
    let kind = match definition.kind() {
        Kind::AttributeType => "attributetype",
        Kind::ObjectClass => "objectclass",
        Kind::Unspecified => "unknown",
    };
    let SchemaDefinition { oid, names, text, shipped, .. } = definition;
    Printed { kind, oid, names, shipped: *shipped, text }
}

/// Adds the definitions in `files`, replacing existing ones if `replace` is set. Either all files
/// take effect or none.
///
/// # Errors
/// A file cannot be read, or the cluster refuses it.
pub async fn add_files(connect: &ConnectArgs, files: &[PathBuf], replace: bool) -> Result<AddSchemaReply, CtlError> {
    files.iter().try_for_each(|file| connect.require_free_stdin(file))?;
    let files = read(files)?;
    let mut connection = connect.connect().await?;
    connection.change(AddSchemaRequest { files, replace }, Client::add_schema).await
}

async fn add(connect: &ConnectArgs, files: &[PathBuf], replace: bool, format: Format) -> Result<(), CtlError> {
    let reply = add_files(connect, files, replace).await?;
    output::warn(&reply.warnings);
    let widened = if reply.widened > 0 { format!(", {} widened", reply.widened) } else { String::new() };
    match format {
        Format::Json => output::json(&serde_json::json!({
            "attribute_types": reply.attribute_types,
            "object_classes": reply.object_classes,
            "present": reply.present,
            "widened": reply.widened,
        })),
        Format::Table => output::line(&format!(
            "{} and {} {}, {} already present{widened}",
            output::counted(reply.attribute_types.into(), "attribute type", "attribute types"),
            output::counted(reply.object_classes.into(), "object class", "object classes"),
            if replace { "added or replaced" } else { "added" },
            reply.present
        )),
    }
}

/// Reads schema files into memory.
///
/// # Errors
/// A file is unreadable, is not text, or exceeds the total size limit. The message names it.
pub fn read(paths: &[PathBuf]) -> Result<Vec<File>, CtlError> {
    let mut left = FILES_MAX_BYTES;
    let mut files = Vec::with_capacity(paths.len());
    for path in paths {
        files.push(read_one(path, &mut left)?);
    }
    Ok(files)
}

fn read_one(path: &Path, left: &mut u64) -> Result<File, CtlError> {
    let text = text_file::read(path)?;
    *left = left.checked_sub(text.len() as u64).ok_or_else(|| {
        CtlError::Local(format!("{}: the schema files exceed {FILES_MAX_BYTES} bytes in total", path.display()))
    })?;
    let name = path.file_name().map_or_else(|| path.display().to_string(), |name| name.to_string_lossy().into_owned());
    Ok(File { name, text })
}

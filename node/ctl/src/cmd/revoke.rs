//! `bindery certs revoke`: shows and changes the revocation list.

use bindery_proto::admin::RevokeRequest;
use clap::Args;

use crate::connect::{Client, ConnectArgs};
use crate::error::{CtlError, EXIT_DONE};
use crate::output::{self, Format, FormatArgs};

/// Revoke certificates on all nodes, or list the revoked ones
///
/// A name revokes all certificates of that owner, including future ones. Spell it exactly as
/// "certs show" does, because the cluster has no list of owners to check it against. A serial
/// number revokes one certificate, so its owner can get a new one.
///
/// Nodes close open connections that use a revoked certificate. Without arguments, the command
/// only prints the list.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery certs revoke alice\n  bindery certs revoke --serial 5f3a9c\n  \
    bindery certs revoke --undo alice\n  bindery certs revoke")]
pub struct RevokeArgs {
    /// Administrators, viewers, or nodes that are no longer members
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// The serial number of one certificate, in hexadecimal; may be repeated
    #[arg(long, value_name = "HEX")]
    serial: Vec<String>,
    /// Accept these names and serial numbers again
    #[arg(long)]
    undo: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
}

/// Runs the command and returns its exit status.
///
/// # Errors
/// No node was reached, or the cluster refuses the change.
pub async fn run(args: &RevokeArgs) -> Result<u8, CtlError> {
    let request = RevokeRequest { names: args.names.clone(), serials: args.serial.clone(), undo: args.undo };
    let list = args.connect.connect().await?.change(request, Client::revoke).await?;
    output::warn(&list.warnings);
    if args.undo && args.format.output == Format::Table {
        output::note("the list now reads:");
    }
    match args.format.output {
        Format::Json => output::json(&serde_json::json!({ "names": list.names, "serials": list.serials }))?,
        Format::Table if list.names.is_empty() && list.serials.is_empty() => output::line("no certificate is revoked")?,
        Format::Table => {
            list.names.iter().try_for_each(|name| output::line(&format!("revoked: every certificate of {name}")))?;
            list.serials.iter().try_for_each(|serial| output::line(&format!("revoked: serial number {serial}")))?;
        }
    }
    Ok(EXIT_DONE)
}

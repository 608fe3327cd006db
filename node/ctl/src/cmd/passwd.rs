//! `bindery passwd`: sets a password.

use std::path::PathBuf;

use bindery_proto::admin::SetPasswordRequest;
use clap::Args;

use crate::connect::{Client, ConnectArgs};
use crate::error::CtlError;
use crate::output;
use crate::password;

/// Set the password of an entry or of the administrator
///
/// Prompts for the new password, or reads it from standard input if that is not a terminal. The
/// node hashes it (with Argon2id by default) and never stores or logs it in clear text.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery passwd uid=ada,ou=people,dc=example,dc=com\n  \
                        pwgen 20 1 | bindery passwd uid=ada,ou=people,dc=example,dc=com\n  bindery passwd --admin")]
pub struct PasswdArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    /// DN of the entry
    #[arg(value_name = "DN", required_unless_present = "admin")]
    dn: Option<String>,
    /// Set the administrator's password ("bindery config show" prints the DN)
    #[arg(long, conflicts_with = "dn")]
    admin: bool,
    /// Read the new password from a file
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
}

pub(crate) async fn run(args: PasswdArgs) -> Result<(), CtlError> {
    let whose = args.dn.as_deref().unwrap_or("the administrator");
    args.connect.require_free_stdin(args.new_password_file.as_deref().unwrap_or("-".as_ref()))?;
    let password = match &args.new_password_file {
        Some(path) => password::from_file(path)?,
        None => password::new_password(&format!("New password for {whose}"))?,
    };
    let mut connection = args.connect.connect().await?;
    let request = SetPasswordRequest { dn: args.dn.clone(), password: password.into() };
    let reply = connection.change(request, Client::set_password).await?;
    if reply.guessable {
        output::note("warning: this password is short or common, and easy to guess");
    }
    if reply.has_others {
        output::note("warning: the entry has another password under a name such as userPassword;x-old; delete it");
    }
    output::line(&format!("password changed for {whose}"))
}

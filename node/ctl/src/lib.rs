//! The administration commands of `bindery`.
//!
//! This crate is a client of the gRPC service `bindery.admin.v1.Admin` and knows nothing else
//! about the directory. Start with [`run`] and a short command such as [`suffix`]. Then read
//! [`connect`], [`CtlError`] and [`output`], which every command uses. Nodes also use [`tls`] and
//! [`resolve`] to connect to each other.

// These macros panic on a closed pipe and pass control characters through. Use `output`.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod cmd;
mod config_lines;
pub mod connect;
mod error;
pub mod index_lines;
pub mod output;
pub mod password;
pub mod resolve;
pub mod text_file;
pub mod tls;

use clap::Subcommand;

pub use cmd::index::definitions as index_definitions;
pub use cmd::{
    access, account, backup, clock, config, dump, explain, feature, healthcheck, history, index, leader, load, member,
    passwd, revoke, schema, status, suffix, top, verify,
};
pub use error::{CtlError, EXIT_DONE, EXIT_REFUSED, EXIT_UNREACHABLE, EXIT_USAGE};

/// The commands that talk to a running node.
#[derive(Debug, Subcommand)]
pub enum AdminCommand {
    Load(load::LoadArgs),
    Dump(dump::DumpArgs),
    Backup(backup::BackupArgs),
    Status(status::StatusArgs),
    Top(top::TopArgs),
    Healthcheck(healthcheck::HealthcheckArgs),
    Member(member::MemberArgs),
    Leader(leader::LeaderArgs),
    Clock(clock::ClockArgs),
    Feature(feature::FeatureArgs),
    Index(index::IndexArgs),
    Schema(schema::SchemaArgs),
    Config(config::ConfigArgs),
    Suffix(suffix::SuffixArgs),
    Access(access::AccessArgs),
    Account(account::AccountArgs),
    History(history::HistoryArgs),
    Watch(history::watch::WatchArgs),
    Explain(explain::ExplainArgs),
    Passwd(passwd::PasswdArgs),
    Verify(verify::VerifyArgs),
}

/// Runs a command and returns its exit status.
///
/// # Errors
/// The command failed. The caller prints the error and exits with [`CtlError::exit_status`].
pub async fn run(command: AdminCommand) -> Result<u8, CtlError> {
    match command {
        AdminCommand::Load(args) => load::run(args).await,
        AdminCommand::Dump(args) => dump::run(args).await,
        AdminCommand::Backup(args) => backup::run(args).await,
        AdminCommand::Status(args) => return status::run(args).await,
        AdminCommand::Healthcheck(args) => return healthcheck::run(args).await,
        AdminCommand::Member(args) => member::run(args).await,
        AdminCommand::Leader(args) => leader::run(args).await,
        AdminCommand::Clock(args) => clock::run(args).await,
        AdminCommand::Feature(args) => feature::run(args).await,
        AdminCommand::Index(args) => index::run(args).await,
        AdminCommand::Schema(args) => schema::run(args).await,
        AdminCommand::Top(args) => top::run(args).await,
        AdminCommand::Config(args) => config::run(args).await,
        AdminCommand::Suffix(args) => suffix::run(args).await,
        AdminCommand::Access(args) => access::run(args).await,
        AdminCommand::Account(args) => account::run(args).await,
        AdminCommand::History(args) => history::run(args, None).await,
        AdminCommand::Watch(args) => history::watch::run(args).await,
        AdminCommand::Explain(args) => explain::run(args).await,
        AdminCommand::Passwd(args) => passwd::run(args).await,
        AdminCommand::Verify(args) => verify::run(args).await,
    }?;
    Ok(EXIT_DONE)
}

/// Writes the completion script of `command` for `shell` to standard output.
///
/// # Errors
/// Standard output cannot be written.
pub fn completions(shell: clap_complete::Shell, command: &mut clap::Command) -> Result<(), CtlError> {
    let name = command.get_name().to_owned();
    // The generator panics if a write fails.
    let mut script = Vec::new();
    clap_complete::generate(shell, command, name, &mut script);
    output::line(String::from_utf8_lossy(&script).trim_end())
}

pub use clap_complete::Shell;

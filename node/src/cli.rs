//! Defines the command line and dispatches to the subcommands.

use std::process::ExitCode;

use bindery_ctl::{AdminCommand, EXIT_DONE};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::command::bench::{self, BenchArgs};
use crate::command::certs::{self, CertsArgs};
use crate::command::check::{self, CheckArgs};
use crate::command::demo::{self, DemoArgs};
use crate::command::dump_backup;
use crate::command::import_openldap::{self, ImportArgs};
use crate::command::recover::{self, RecoverArgs};
use crate::command::restore::{self, RestoreArgs};
use crate::command::salvage::{self, SalvageArgs};
use crate::command::serve::{self, ServeArgs};
use crate::command::since_backup;
use crate::command::support::run_client;

/// A replicated LDAP directory: every node holds all data and accepts reads and writes
#[derive(Debug, Parser)]
#[command(
    name = "bindery",
    version,
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Examples:\n  bindery demo                          try three nodes on this machine\n  \
                  bindery serve --config bindery.toml   run one node\n  bindery status                        show the cluster's state\n\n\
                  Exit status: 0 done, 1 refused or failed, 2 wrong usage, 3 unreachable or outcome unknown"
)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
// Only one value is ever created, so the size of a variant does not matter.
#[allow(clippy::large_enum_variant)]
enum Command {
    Demo(DemoArgs),
    Serve(ServeArgs),
    Bench(BenchArgs),
    Check(CheckArgs),
    Restore(RestoreArgs),
    Recover(RecoverArgs),
    Salvage(SalvageArgs),
    Certs(CertsArgs),
    ImportOpenldap(ImportArgs),
    #[command(flatten)]
    Admin(AdminCommand),
    /// Print a shell completion script
    #[command(after_help = "Example:\n  bindery completions bash > /etc/bash_completion.d/bindery")]
    Completions {
        #[arg(value_enum)]
        shell: bindery_ctl::Shell,
    },
}

/// Parses the command line, or exits with a message.
pub fn parse() -> Cli {
    let mut command = without_empty_variables(Cli::command());
    Cli::from_arg_matches_mut(&mut command.get_matches_mut()).unwrap_or_else(|error| error.format(&mut command).exit())
}

/// Makes an empty variable count as unset, because Compose files cannot unset variables.
fn without_empty_variables(command: clap::Command) -> clap::Command {
    let is_empty = |arg: &clap::Arg| arg.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
    command.mut_args(|arg| if is_empty(&arg) { arg.env(None) } else { arg }).mut_subcommands(without_empty_variables)
}

/// Runs the command and returns its exit status.
pub fn main(cli: Cli) -> ExitCode {
    let status = match cli.command {
        Command::Serve(args) => serve::main(args),
        Command::Demo(args) => demo::main(args),
        Command::Bench(args) => bench::main(args),
        Command::Check(args) => check::main(&args),
        Command::Restore(args) => restore::main(&args),
        Command::Recover(args) => recover::main(&args),
        Command::Salvage(args) => salvage::main(&args),
        Command::Certs(args) => certs::main(&args),
        Command::ImportOpenldap(args) => run_client(import_openldap::run(args)),
        Command::Admin(AdminCommand::Dump(args)) if args.from.is_some() => dump_backup::main(&args),
        Command::Admin(AdminCommand::History(args)) if args.since_backup.is_some() => since_backup::main(args),
        Command::Admin(command) => run_client(bindery_ctl::run(command)),
        Command::Completions { shell } => {
            run_client(async { bindery_ctl::completions(shell, &mut Cli::command()).map(|()| EXIT_DONE) })
        }
    };
    ExitCode::from(status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_has_an_example_in_its_help() {
        fn check_help(command: &clap::Command, path: &str) {
            let path = format!("{path} {}", command.get_name());
            let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            assert!(help.contains("Example") && help.contains("  bindery "), "{path} has no example");
            assert!(command.get_about().is_some() || command.get_long_about().is_some(), "{path} has no description");
            command.get_subcommands().filter(|sub| sub.get_name() != "help").for_each(|sub| check_help(sub, &path));
        }
        check_help(&Cli::command(), "");
    }

    #[test]
    fn command_lines() {
        let good = [
            "serve --config /etc/bindery.toml",
            "serve --id a --memory 128MiB --ldap-listen ldap://127.0.0.1:1 --peers a=a:1,b=b:1 --expect 2",
            "demo --nodes 3 --dir /tmp/d --empty --indexes i.conf --port-base 20000 --schema a --schema b",
            "demo --ldif a.ldif --ldif b.ldif",
            "load - --dry-run --continue-on-error --existing replace --clear-passwords hash",
            "load f.ldif --endpoint a:1,b:2 --user cn=admin --password-file p -o json",
            "dump --from f --base dc=x",
            "dump --base dc=x --filter (uid=a) -o f",
            "backup f --data /d",
            "backup - --endpoint a:1",
            "restore f --data /d",
            "recover --data /d --force-new-cluster",
            "restore - --config c --id a --grpc-advertise a:1",
            "status --watch",
            "status -o json --data /d",
            "status --check",
            "status --local",
            "healthcheck -o json",
            "top --interval 2 --count 1 -o json",
            "explain --base dc=x --scope one --as uid=a,dc=x (uid=a)",
            "config show",
            "config set log.access on",
            "config unset log.access",
            "config export",
            "config apply - -o json",
            "access show",
            "access set f",
            "access check --as dc=x --to dc=x --attr cn -o json",
            "access preset anonymous-posix",
            "account show uid=a,dc=x -o json",
            "account unlock uid=a,dc=x",
            "suffix list",
            "suffix add dc=x",
            "suffix drop dc=x",
            "index drop cn",
            "index drop cn sub,approx",
            "schema list --all",
            "schema replace a.schema",
            "schema drop example5",
            "schema show cn",
            "member list",
            "leader show",
            "leader transfer --to node2",
            "index add cn,sn eq,sub",
            "index add --file f",
            "index --endpoint a:1 list -o json",
            "index status --endpoint a:1",
            "schema add a.schema b.schema",
            "passwd uid=a,dc=x",
            "verify --repair -o json",
            "certs init d node1 node2=ldap2.example.com,10.0.0.2 --cluster main --admin a --viewer b --days 90",
            "certs renew d --all",
            "certs show d",
            "import-openldap /etc/ldap/slapd.d",
            "import-openldap - --out d --apply --endpoint a:1 -o json",
            "status --endpoint a:1 --ca ca.crt --cert tls.crt --key tls.key",
            "completions bash",
            "bench curve --of modify --save c --seconds 1",
            "bench search --url 127.0.0.1:389 --connections 16 --outstanding 8 --seconds 2 --people 100 -o json",
        ];
        for line in good {
            let words = std::iter::once("bindery").chain(line.split(' '));
            if let Err(error) = Cli::try_parse_from(words) {
                panic!("{line}: {error}");
            }
        }
        let bad = [
            "",
            "backup",
            "restore --data /d",
            "load",
            "load a b",
            "load f --existing overwrite",
            "demo --empty --ldif f",
            "demo --nodes 0",
            "index add cn",
            "index add cn eq --file f",
            "index add",
            "schema add",
            "leader",
            "account show",
            "status --output xml",
            "status --timeout 0",
            "status --check --watch",
            "config set log.access",
            "explain",
            "passwd",
            "certs init d",
            "import-openldap",
            "status --cert a",
            "frobnicate",
        ];
        for line in bad {
            let words = std::iter::once("bindery").chain(line.split(' ').filter(|word| !word.is_empty()));
            let error = Cli::try_parse_from(words).expect_err(line);
            assert_eq!(error.exit_code(), 2, "{line}");
        }
    }
}

//! `bindery certs` manages a private CA and the certificates of nodes and administrators.
//!
//! `authority` issues certificates, `owner` writes the files, and `show` reads them.
//! `first_password` gives the nodes the administrator's initial password.

mod authority;
mod first_password;
mod owner;
mod show;

use std::path::{Path, PathBuf};

use bindery_ctl::output;
use bindery_ctl::tls::{Identity, Role, valid_name};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use clap::{Args, Subcommand};

use super::support::{print_error, run_client};
use crate::tls::revocation::serial_of;
use authority::{Authority, Names, RENEW_BELOW_DAYS, has_foreign_key};
use owner::Owner;

/// The administrator that `certs init` provides unless it is told otherwise.
const DEFAULT_ADMIN: &str = "admin";

/// Manage the cluster's certificate authority (CA) and certificates
///
/// Each node and administrator gets a directory with ca.crt, tls.crt and tls.key. Copy only that
/// directory to their machine. The CA key (ca.key) signs new certificates, so keep it off the
/// machines that run nodes.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery certs init ./certs node1 node2 node3\n  bindery certs renew ./certs\n  \
    bindery certs show ./certs")]
pub struct CertsArgs {
    #[command(subcommand)]
    command: CertsCommand,
}

#[derive(Debug, Subcommand)]
enum CertsCommand {
    Init(InitArgs),
    Renew(RenewArgs),
    Show(ShowArgs),
    Revoke(bindery_ctl::revoke::RevokeArgs),
}

/// Create the CA and a certificate for each node and person, unless they exist
///
/// Run it again to add nodes or people. Certificates that are valid for at least 30 more days are
/// kept.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery certs init ./certs node1 node2 node3\n  \
    bindery certs init ./certs node4=ldap4.example.com,192.0.2.4    (names that LDAP clients connect to)\n  \
    bindery certs init ./certs node1 --admin alice --viewer grafana --reader backup")]
struct InitArgs {
    /// Output directory
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Node names; after "=", other host names and addresses that LDAP clients connect to
    #[arg(value_name = "NODE[=HOST,...]", required = true)]
    nodes: Vec<String>,
    /// Remove the hosts that are not listed; a node without a list keeps its hosts
    #[arg(long)]
    replace_hosts: bool,
    /// Administrators, who may run any command [default: admin]
    #[arg(long, value_name = "NAME")]
    admin: Vec<String>,
    /// Create no administrator's certificate
    #[arg(long, conflicts_with = "admin")]
    no_admin: bool,
    /// People or programs that may read everything and take backups, but change nothing
    #[arg(long, value_name = "NAME")]
    reader: Vec<String>,
    /// People or programs that may only view the cluster's state
    #[arg(long, value_name = "NAME")]
    viewer: Vec<String>,
    /// Cluster name; nodes accept only certificates from their own cluster [default: bindery]
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[command(flatten)]
    signing: SigningArgs,
    /// Also write the CA certificate to this file, for LDAP clients
    #[arg(long, value_name = "FILE")]
    ca_copy: Option<PathBuf>,
    /// Write a hash of the initial administrator password in FILE to admin-password in each
    /// node's directory; generates a random one if FILE does not exist [default: the other nodes'
    /// hash, if they have one]
    #[arg(long, value_name = "FILE")]
    admin_password: Option<PathBuf>,
}

/// Renew certificates that expire within 30 days
///
/// Copy the new files to the nodes. Running nodes reload them within seconds.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery certs renew ./certs\n  bindery certs renew ./certs --all\n  \
    bindery certs renew ./certs node2    (after its key has leaked)")]
struct RenewArgs {
    /// Directory created by "certs init"
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Renew only these certificates and their keys, regardless of when they expire
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Renew all certificates, regardless of when they expire
    #[arg(long, conflicts_with = "names")]
    all: bool,
    #[command(flatten)]
    signing: SigningArgs,
}

/// Show who certificates belong to and when they expire
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery certs show ./certs\n  bindery certs show /etc/bindery/tls.crt")]
struct ShowArgs {
    /// Certificate files, or directories containing them
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
}

#[derive(Debug, Args)]
struct SigningArgs {
    /// Directory containing ca.key and ca.crt [default: DIR]
    #[arg(long, value_name = "DIR")]
    ca: Option<PathBuf>,
    /// Validity period of new certificates
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
    /// Owner of the directories, when run as root
    #[arg(long, value_name = "UID")]
    owner: Option<u32>,
}

/// Runs a `certs` subcommand and returns the exit status.
pub fn main(args: &CertsArgs) -> u8 {
    let done = match &args.command {
        CertsCommand::Init(args) => init(args),
        CertsCommand::Renew(args) => renew(args),
        CertsCommand::Show(args) => show::run(&args.paths),
        CertsCommand::Revoke(args) => return run_client(bindery_ctl::revoke::run(args)),
    };
    match done {
        Ok(()) => EXIT_DONE,
        Err(why) => {
            print_error(&why);
            EXIT_REFUSED
        }
    }
}

fn init(args: &InitArgs) -> Result<(), String> {
    let mut wanted = Vec::new();
    for node in &args.nodes {
        let (name, hosts) = node.split_once('=').unwrap_or((node, ""));
        wanted.push((name, Role::Node, hosts));
    }
    let has_default_admin = args.admin.is_empty() && !args.no_admin;
    wanted.extend(has_default_admin.then_some((DEFAULT_ADMIN, Role::Admin, "")));
    wanted.extend(args.admin.iter().map(|name| (name.as_str(), Role::Admin, "")));
    wanted.extend(args.reader.iter().map(|name| (name.as_str(), Role::Reader, "")));
    wanted.extend(args.viewer.iter().map(|name| (name.as_str(), Role::Viewer, "")));
    for (at, (name, ..)) in wanted.iter().enumerate() {
        if !valid_name(name) {
            return Err(format!("{name:?} is not a valid name; letters, digits, \"-\", \"_\" and \".\" are allowed"));
        }
        if wanted[..at].iter().any(|(other, ..)| other == name) {
            return Err(format!("{name:?} is given twice; nodes, people and programs need distinct names"));
        }
    }
    if let Some(cluster) = args.cluster.as_ref().filter(|name| !valid_name(name)) {
        return Err(format!("--cluster: {cluster:?} is not a valid name"));
    }
    let owner = Owner::new(args.signing.owner);
    let authority_dir = args.signing.ca.as_ref().unwrap_or(&args.dir);
    let adds_admin =
        has_default_admin && authority_dir.join("ca.key").exists() && !args.dir.join(DEFAULT_ADMIN).exists();
    check_paths(args)?;
    let authority = Authority::open_or_create(authority_dir, args.cluster.as_deref())?;
    for (name, role, hosts) in wanted {
        let identity = Identity { cluster: authority.cluster.clone(), role, name: name.to_owned() };
        provide(args, &authority, &owner, identity, hosts)?;
    }
    if adds_admin {
        output::note(&format!(
            "warning: {} is a new administrator; delete that directory if you want none, and pass --no-admin next time",
            args.dir.join(DEFAULT_ADMIN).display()
        ));
    }
    spread_authority(&authority, &args.dir, &owner)?;
    let copy = |path: &Path| authority.write_copy(path, &owner);
    if *authority_dir != args.dir {
        copy(&args.dir.join("ca.crt"))?;
    }
    args.ca_copy.as_deref().map(copy).transpose()?;
    let dirs: Vec<_> =
        args.nodes.iter().map(|node| args.dir.join(node.split('=').next().unwrap_or_default())).collect();
    let all = show::directories(&args.dir)?;
    match &args.admin_password {
        Some(file) => first_password::distribute(file, &dirs, &all, &owner),
        None => first_password::inherit(&dirs, &all, &owner),
    }
}

/// Refuses paths with which `init` would replace something that is in use.
fn check_paths(args: &InitArgs) -> Result<(), String> {
    if let Some(copy) = args.ca_copy.as_ref().filter(|copy| copy.parent() == Some(Path::new("/dev"))) {
        return Err(format!("--ca-copy would replace {}; name an ordinary file", copy.display()));
    }
    let is_lost = |dir: &&PathBuf| !["ca.crt", "ca.key"].iter().any(|name| dir.join(name).exists());
    let Some(authority_dir) = args.signing.ca.as_ref().filter(is_lost) else { return Ok(()) };
    // Compose keeps only the subdirectories.
    let dirs = [vec![args.dir.clone()], show::directories(&args.dir).unwrap_or_default()].concat();
    match dirs.iter().map(|dir| dir.join("ca.crt")).find(|known| known.exists()) {
        None => Ok(()),
        Some(known) => Err(format!(
            "{} has no CA, but {} shows that there is one: correct --ca, or use empty directories for a new CA",
            authority_dir.display(),
            known.display()
        )),
    }
}

/// Issues a certificate for `identity`, unless it has a suitable one.
fn provide(
    args: &InitArgs,
    authority: &Authority,
    owner: &Owner,
    identity: Identity,
    hosts: &str,
) -> Result<(), String> {
    let dir = args.dir.join(&identity.name);
    let mut names = Names::new(identity.clone(), hosts)?;
    let present = show::read(&dir.join("tls.crt")).ok();
    if let Some(present) = &present {
        let (has_list, unlisted) = (!hosts.trim().is_empty(), names.lacks(present).join(", "));
        if has_list && !unlisted.is_empty() {
            match args.replace_hosts {
                true => output::say(&format!("{}: removing {unlisted}", dir.display())),
                false => output::say(&format!(
                    "{}: still valid for {unlisted}; --replace-hosts removes unlisted hosts",
                    dir.display()
                )),
            }
        }
        if !(has_list && args.replace_hosts) {
            names.keep(present);
        }
    }
    if authority.has_valid_certificate(&dir, &names) {
        output::say(&format!("{}: kept", dir.display()));
        return owner.take_over(&dir);
    }
    authority.issue(&dir, &names, args.signing.days, owner)?;
    output::say(&format!("{}: new certificate for {} days", dir.display(), args.signing.days));
    if let Some(present) = &present {
        let has_other_role = present.identity.as_ref().is_ok_and(|former| former.role != identity.role);
        report_replaced(&dir, present, has_other_role.then_some(""));
    }
    Ok(())
}

/// Prints the serial number of a replaced certificate, which may be nowhere else. `when` is the
/// condition under which its owner should revoke it.
fn report_replaced(dir: &Path, replaced: &show::Present, when: Option<&str>) {
    let (Ok(former), Some(serial)) = (&replaced.identity, serial_of(&replaced.der)) else { return };
    let text = match when {
        None => format!("the replaced one has the serial number {serial}"),
        Some(when) => format!(
            "copies of {former} stay valid; {when}run \"bindery certs revoke --serial {serial}\"; a copy from before an \
             earlier renewal has another number, which \"bindery certs show\" prints"
        ),
    };
    output::say(&format!("{}: {text}", dir.display()));
}

/// Updates the copies of the CA certificate in `top` and in its certificates' directories. Every
/// run does this, so it also completes a renewal that was interrupted.
fn spread_authority(authority: &Authority, top: &Path, owner: &Owner) -> Result<(), String> {
    for dir in show::directories(top)?.iter().map(PathBuf::as_path).chain([top]) {
        let path = dir.join("ca.crt");
        if let Some(updated) = authority.updated_copy(&path) {
            owner.write(&path, updated.as_bytes(), false)?;
            output::say(&format!("{}: updated to the renewed CA certificate", path.display()));
        }
    }
    Ok(())
}

fn renew(args: &RenewArgs) -> Result<(), String> {
    let authority = Authority::open(args.signing.ca.as_ref().unwrap_or(&args.dir))?;
    let owner = Owner::new(args.signing.owner);
    let dirs = show::directories(&args.dir)?;
    if dirs.is_empty() {
        return Err(format!(
            "{} has no directories with tls.crt; \"bindery certs init\" creates them",
            args.dir.display()
        ));
    }
    if let Some(name) = args.names.iter().find(|name| !dirs.iter().any(|dir| dir.ends_with(name))) {
        return Err(format!(
            "{} has no certificate for {name:?}; \"bindery certs show\" lists them",
            args.dir.display()
        ));
    }
    let is_named = |dir: &Path| args.names.iter().any(|name| dir.ends_with(name));
    for dir in dirs.into_iter().filter(|dir| args.names.is_empty() || is_named(dir)) {
        let present = show::read(&dir.join("tls.crt"))?;
        let names = Names::of(&present)?;
        let is_usable = authority.has_signed(&present) && !has_foreign_key(&dir);
        if args.all || is_named(&dir) || present.days_left() < RENEW_BELOW_DAYS || !is_usable {
            authority.issue(&dir, &names, args.signing.days, &owner)?;
            output::say(&format!("{}: new certificate for {} days", dir.display(), args.signing.days));
            report_replaced(
                &dir,
                &present,
                is_named(&dir).then_some("if its key has leaked, install the new files and "),
            );
        } else {
            output::say(&format!("{}: kept, good for {} days", dir.display(), present.days_left()));
            owner.take_over(&dir)?;
        }
    }
    spread_authority(&authority, &args.dir, &owner)
}

//! `bindery demo` runs a local cluster with sample data, one process per node.
//!
//! `plan` assigns ports and paths, `suffixes` finds the naming contexts in the user's LDIF files,
//! and `process` supervises the nodes.

/// Formats and prints a line. A closed pipe does not stop the nodes.
macro_rules! say {
    ($($text:tt)*) => {
        bindery_ctl::output::say(&format!($($text)*))
    };
}

mod plan;
mod process;
mod suffixes;

use std::io::{IsTerminal, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bindery_ctl::connect::{Client, ConnectArgs};
use bindery_ctl::load::{LoadOptions, Report};
use bindery_ctl::output::{self, shell_word};
use bindery_ctl::{CtlError, EXIT_DONE, EXIT_REFUSED};
use bindery_proto::admin::config_change::Change;
use bindery_proto::admin::{
    AddIndexesRequest, AddSchemaRequest, GetConfigReply, GetConfigRequest, StatusReply, StatusRequest,
};
use clap::Args;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::support::print_error;
use plan::{ADMIN_PASSWORD, DEFAULT_PORT_BASE, Node};
use process::Running;

const SAMPLE: &str = include_str!("sample.ldif");
const MEMORY_MIB: u64 = 256;
/// Forming a cluster requires an election, which can be slow on a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// These files let a later run reuse `--dir`. The first records the node count and port base. The
/// second exists once the data has been loaded.
const LAYOUT_FILE: &str = "layout";
const LOADED_FILE: &str = "loaded";
const SAMPLE_FILE: &str = "sample.ldif";

/// Try Bindery with a cluster on this machine
///
/// Each node is a separate process. The suffix is dc=example,dc=com, or is taken from the --ldif
/// files. The administrator is cn=admin below the suffix, with the password "secret". A killed
/// node restarts after 10 seconds. Ctrl-C stops all nodes.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery demo\n  bindery demo --nodes 5 --port-base 20000\n  \
                        bindery demo --dir ./demo --ldif people.ldif --indexes indexes.conf    (keeps the data)")]
pub struct DemoArgs {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Keep the data in this directory and reuse it on the next run [default: temporary]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Start with no entries
    #[arg(long, conflicts_with = "ldif")]
    empty: bool,
    /// Load these files instead of the small sample directory
    #[arg(long, value_name = "FILE", num_args = 1..)]
    ldif: Vec<PathBuf>,
    /// Read the administrator's password from this file (any local user can guess "secret")
    #[arg(long, value_name = "FILE")]
    admin_password_file: Option<PathBuf>,
    /// Add the indexes listed in this file, one "index ATTR TYPES" per line
    #[arg(long, value_name = "FILE")]
    indexes: Option<PathBuf>,
    /// Add this schema file first; may be repeated
    #[arg(long, value_name = "FILE")]
    schema: Vec<PathBuf>,
    /// LDAP port of the first node; gRPC uses PORT + 16000 and HTTP uses PORT + 17000
    #[arg(long, value_name = "PORT", default_value_t = DEFAULT_PORT_BASE, value_parser = clap::value_parser!(u16).range(1..))]
    port_base: u16,
    /// Memory limit per node, in MiB
    #[arg(long, value_name = "MIB", default_value_t = MEMORY_MIB)]
    memory_mib: u64,
}

impl DemoArgs {
    fn loads_sample(&self) -> bool {
        self.ldif.is_empty() && !self.empty
    }
}

/// An error that prevents the demo from starting.
#[derive(Debug, thiserror::Error)]
enum DemoError {
    #[error("{0}")]
    Setup(String),
    #[error("{0}")]
    Command(#[from] CtlError),
    /// A signal arrived before the cluster was ready.
    #[error("interrupted")]
    Interrupted,
}

fn setup(path: &Path) -> impl FnOnce(std::io::Error) -> DemoError {
    let path = path.to_owned();
    move |error| DemoError::Setup(format!("{}: {error}", path.display()))
}

/// The demo's root directory. If it is temporary, it is removed on drop.
struct Home {
    dir: PathBuf,
    temporary: bool,
}

impl Drop for Home {
    fn drop(&mut self) {
        if self.temporary
            && let Err(error) = std::fs::remove_dir_all(&self.dir)
        {
            output::note(&format!("{} could not be removed: {error}", self.dir.display()));
        }
    }
}

/// Runs the demo until it is interrupted.
pub fn main(args: DemoArgs) -> u8 {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            print_error(&format!("cannot start: {error}"));
            return EXIT_REFUSED;
        }
    };
    let ended = runtime.block_on(run(&args));
    runtime.shutdown_background();
    match ended {
        Ok(()) => EXIT_DONE,
        Err(error) => {
            print_error(&format!("demo: {error}"));
            match error {
                DemoError::Command(error) => error.exit_status(),
                _ => EXIT_REFUSED,
            }
        }
    }
}

async fn run(args: &DemoArgs) -> Result<(), DemoError> {
    let started = Instant::now();
    let mut interrupt = Interrupt::new()?;
    // Check that the input files are readable before starting any node.
    let indexes = args.indexes.as_deref().map(bindery_ctl::index_definitions).transpose()?;
    let schema = bindery_ctl::schema::read(&args.schema)?;
    for file in args.ldif.iter().chain(&args.admin_password_file) {
        std::fs::File::open(file).map_err(setup(file))?;
    }
    let home = home(args.dir.as_deref())?;
    let nodes = plan::nodes(args.nodes, args.port_base, &home.dir).map_err(DemoError::Setup)?;
    refuse_ports_in_use(&nodes)?;
    check_layout(&home, args, &nodes)?;
    let is_reused = home.dir.join(LOADED_FILE).exists();
    let suffixes = suffixes::of(&args.ldif)?;
    for node in &nodes {
        std::fs::create_dir_all(&node.data).map_err(setup(&node.data))?;
        let text = plan::config_text(node, &nodes, args.memory_mib, &suffixes[0], args.admin_password_file.as_deref());
        std::fs::write(&node.config_file, text).map_err(setup(&node.config_file))?;
    }
    let place = if home.temporary { "temporary, removed on exit" } else { "kept" };
    say!("{}, data in {} ({place})", output::counted(nodes.len() as u64, "node", "nodes"), home.dir.display());
    let mut children = Vec::with_capacity(nodes.len());
    for node in &nodes {
        children.push(process::spawn(node).map_err(DemoError::Setup)?);
    }
    let prepared = tokio::select! {
        prepared = prepare(args, &home, &nodes, &mut children, indexes, schema, suffixes) => prepared,
        () = interrupt.wait() => Err(DemoError::Interrupted),
    };
    let (status, config) = match prepared {
        Ok(prepared) => prepared,
        Err(error) => {
            stop_all(&nodes, children).await;
            return Err(error);
        }
    };
    print_nodes(&nodes, &children, &status);
    suggest(args, &nodes, &children, &config, is_reused);
    say!("ready in {:.1} s; Ctrl-C stops all nodes", started.elapsed().as_secs_f64());
    // A script may be waiting for this line on a pipe.
    let _ = std::io::stdout().flush();
    supervise(nodes, children, &mut interrupt).await;
    Ok(())
}

fn home(dir: Option<&Path>) -> Result<Home, DemoError> {
    use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
    // The data includes password hashes.
    const PRIVATE: u32 = 0o700;
    let Some(dir) = dir else {
        let mode = std::fs::Permissions::from_mode(PRIVATE);
        let made = tempfile::Builder::new().prefix("bindery-demo-").permissions(mode).tempdir();
        return Ok(Home { dir: made.map_err(setup(&std::env::temp_dir()))?.keep(), temporary: true });
    };
    let dir = std::path::absolute(dir).map_err(setup(dir))?;
    std::fs::DirBuilder::new().recursive(true).mode(PRIVATE).create(&dir).map_err(setup(&dir))?;
    Ok(Home { dir, temporary: false })
}

/// Checks the ports up front, because a node that cannot listen reports that only in its log.
fn refuse_ports_in_use(nodes: &[Node]) -> Result<(), DemoError> {
    for node in nodes {
        for (port, purpose) in node.ports() {
            if let Err(error) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
                return Err(DemoError::Setup(format!(
                    "port {port} ({purpose} of {}) cannot be used: {error}\nis another demo running? stop it, or choose other ports with --port-base",
                    node.name
                )));
            }
        }
    }
    Ok(())
}

/// Checks that a reused cluster keeps its addresses, which are part of its membership, and that a
/// new one overwrites nothing.
fn check_layout(home: &Home, args: &DemoArgs, nodes: &[Node]) -> Result<(), DemoError> {
    let path = home.dir.join(LAYOUT_FILE);
    let layout = format!("--nodes {} --port-base {}\n", args.nodes, args.port_base);
    match std::fs::read_to_string(&path) {
        Ok(found) if found == layout => Ok(()),
        Ok(found) => Err(DemoError::Setup(format!(
            "{} holds a cluster created with {}; use the same options, or use another --dir",
            home.dir.display(),
            found.trim_end()
        ))),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            let of_nodes = nodes.iter().flat_map(|node| [&node.data, &node.config_file]).cloned();
            let others = [LOADED_FILE].into_iter().chain(args.loads_sample().then_some(SAMPLE_FILE));
            if let Some(taken) = of_nodes.chain(others.map(|name| home.dir.join(name))).find(|own| own.exists()) {
                let taken = taken.display();
                return Err(DemoError::Setup(format!("{taken} exists, but is not from a demo; use another --dir")));
            }
            std::fs::write(&path, layout).map_err(setup(&path))
        }
        Err(error) => Err(setup(&path)(error)),
    }
}

/// Waits for the cluster to form, then adds the schema, indexes, suffixes and entries.
async fn prepare(
    args: &DemoArgs,
    home: &Home,
    nodes: &[Node],
    children: &mut [Running],
    indexes: Option<Vec<bindery_proto::admin::IndexDefinition>>,
    schema: Vec<bindery_proto::admin::add_schema_request::File>,
    suffixes: Vec<String>,
) -> Result<(StatusReply, GetConfigReply), DemoError> {
    let connect = ConnectArgs { data: nodes.first().map(|node| node.data.clone()), ..ConnectArgs::default() };
    let status = wait_until_formed(&connect, nodes, children).await?;
    let mut connection = connect.connect().await?;
    if !schema.is_empty() {
        connection.change(AddSchemaRequest { files: schema, replace: false }, Client::add_schema).await?;
    }
    if let Some(indexes) = indexes {
        connection.change(AddIndexesRequest { indexes }, Client::add_indexes).await?;
    }
    let marker = home.dir.join(LOADED_FILE);
    if marker.exists() {
        say!("reusing the data from the previous run; nothing is loaded");
    } else {
        bindery_ctl::config::change(&mut connection, suffixes.into_iter().map(Change::AddSuffix).collect(), false)
            .await?;
        if args.loads_sample() {
            let path = home.dir.join(SAMPLE_FILE);
            std::fs::write(&path, SAMPLE).map_err(setup(&path))?;
            load(&connect, &path).await?;
        }
        for path in &args.ldif {
            load(&connect, path).await?;
        }
        std::fs::write(&marker, "loaded\n").map_err(setup(&marker))?;
    }
    Ok((status, connection.read(GetConfigRequest {}, Client::get_config).await?))
}

async fn load(connect: &ConnectArgs, path: &Path) -> Result<(), DemoError> {
    let report = Report::new(path);
    let summary = bindery_ctl::load::load(connect, path, LoadOptions::initial(), &report).await;
    report.finish();
    let summary = summary?;
    say!("{}: {}", path.display(), bindery_ctl::load::sentence(&summary, false));
    if summary.complete && summary.errors == 0 {
        Ok(())
    } else {
        Err(DemoError::Setup(format!("{} was not loaded: {}", path.display(), summary.stopped)))
    }
}

/// Polls the first node until there is a leader and every node is ready.
async fn wait_until_formed(
    connect: &ConnectArgs,
    nodes: &[Node],
    children: &mut [Running],
) -> Result<StatusReply, DemoError> {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        for (node, child) in nodes.iter().zip(children.iter_mut()) {
            if let Some(status) = child.ended() {
                return Err(DemoError::Setup(format!(
                    "{} {}; its log ends with:\n{}",
                    node.name,
                    process::describe(status),
                    process::log_tail(node)
                )));
            }
        }
        let last = match formed(connect, nodes.len()).await {
            Ok(Some(status)) => return Ok(status),
            Ok(None) => "the nodes have not found each other yet".to_owned(),
            Err(error) => error.to_string(),
        };
        if Instant::now() > deadline {
            let log = nodes.first().map(|node| node.log_file.display().to_string()).unwrap_or_default();
            return Err(DemoError::Setup(format!(
                "the cluster did not form within {} s: {last}\nsee {log}",
                READY_TIMEOUT.as_secs()
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn formed(connect: &ConnectArgs, nodes: usize) -> Result<Option<StatusReply>, CtlError> {
    let mut connection = connect.connect().await?;
    let reply = connection.read(StatusRequest::default(), Client::get_status).await?;
    // A node that reports trouble is not ready. Usually, bootstrap has not finished yet.
    let answering = reply.nodes.iter().filter(|node| node.reachable && node.trouble.is_empty()).count();
    Ok((!reply.leader.is_empty() && answering == nodes).then_some(reply))
}

fn print_nodes(nodes: &[Node], children: &[Running], status: &StatusReply) {
    say!("");
    say!("{:<8}{:<4}{:<9}{:<26}{:<18}{}", "NODE", "ID", "PID", "LDAP", "GRPC", "DATA");
    for (node, child) in nodes.iter().zip(children) {
        let id = status.nodes.iter().find(|reported| reported.name == node.name).and_then(|reported| reported.id);
        say!(
            "{:<8}{:<4}{:<9}{:<26}{:<18}{}",
            node.name,
            id.map_or_else(|| "-".to_owned(), |id| id.to_string()),
            child.pid().map_or_else(|| "-".to_owned(), |pid| pid.to_string()),
            node.ldap_url(),
            node.grpc_address(),
            node.data.display()
        );
    }
}

/// Prints the credentials and some commands to try.
fn suggest(args: &DemoArgs, nodes: &[Node], children: &[Running], config: &GetConfigReply, is_reused: bool) {
    let password = if let Some(file) = &args.admin_password_file {
        match is_reused {
            true => say!("\nadministrator {}", config.admin_dn),
            false => say!("\nadministrator {}, password in {}", config.admin_dn, file.display()),
        }
        "-W".to_owned()
    } else {
        say!("\nadministrator {}, password \"{ADMIN_PASSWORD}\" (for this demo only)", config.admin_dn);
        say!("warning: every user of this machine can log in with it; for real data, use --admin-password-file");
        format!("-w {ADMIN_PASSWORD}")
    };
    if let Some(node) = nodes.first().filter(|_| is_reused) {
        let data = shell_word(&node.data.to_string_lossy());
        say!("this cluster keeps the password of its previous run, whatever --admin-password-file says");
        say!("to change it, run: bindery passwd --admin --data {data}");
    }
    say!("\ntry:");
    let (admin, suffix) =
        (shell_word(&config.admin_dn), shell_word(config.suffixes.first().map_or("", String::as_str)));
    let query = if args.ldif.is_empty() && suffix == plan::SUFFIX { "'(uid=ada)'" } else { "-s one" };
    for node in nodes.iter().take(2) {
        say!("  ldapsearch -x -H {} -D {admin} {password} -b {suffix} {query}", node.ldap_url());
    }
    let program = shell_word(&std::env::args_os().next().unwrap_or_default().to_string_lossy());
    if let Some(node) = nodes.first() {
        say!("  {program} status --data {}", shell_word(&node.data.to_string_lossy()));
    }
    if nodes.len() > 1
        && let Some(pid) = children.last().and_then(Running::pid)
    {
        say!("  kill -9 {pid}    (the node restarts after 10 s; reads and writes continue meanwhile)");
    }
    say!("");
}

async fn supervise(nodes: Vec<Node>, children: Vec<Running>, interrupt: &mut Interrupt) {
    let (stop, stopping) = watch::channel(false);
    let mut keepers = JoinSet::new();
    for (node, child) in nodes.into_iter().zip(children) {
        keepers.spawn(process::keep(node, child, stopping.clone()));
    }
    interrupt.wait().await;
    say!("stopping{}", if std::io::stdout().is_terminal() { "; Ctrl-C again to kill" } else { "" });
    stop.send_replace(true);
    tokio::select! {
        () = async { while keepers.join_next().await.is_some() {} } => say!("all nodes have stopped"),
        // Dropping the tasks kills their child processes.
        () = interrupt.wait() => say!("killed"),
    }
}

async fn stop_all(nodes: &[Node], children: Vec<Running>) {
    let mut ending = JoinSet::new();
    for (node, child) in nodes.iter().cloned().zip(children) {
        ending.spawn(async move { process::end(&node, child).await });
    }
    while ending.join_next().await.is_some() {}
}

/// The signals that stop the demo.
struct Interrupt {
    interrupt: Signal,
    terminate: Signal,
    hangup: Signal,
}

impl Interrupt {
    fn new() -> Result<Interrupt, DemoError> {
        let listen =
            |kind| signal(kind).map_err(|error| DemoError::Setup(format!("cannot install signal handlers: {error}")));
        Ok(Interrupt {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hangup: listen(SignalKind::hangup())?,
        })
    }

    async fn wait(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = self.hangup.recv() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_conflict_reports_the_port_and_protocol() {
        let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = taken.local_addr().unwrap().port();
        let mut nodes = plan::nodes(1, 1389, Path::new("/d")).unwrap();
        nodes[0].ldap_port = port;
        let refused = refuse_ports_in_use(&nodes).unwrap_err().to_string();
        assert!(refused.contains(&format!("port {port} (LDAP of node1) cannot be used")), "{refused}");
        assert!(refused.contains("--port-base"), "{refused}");
    }

    #[test]
    fn a_reused_directory_requires_the_same_layout() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home { dir: dir.path().to_owned(), temporary: false };
        let args = |nodes| DemoArgs {
            admin_password_file: None,
            nodes,
            dir: None,
            empty: false,
            ldif: Vec::new(),
            indexes: None,
            schema: Vec::new(),
            port_base: 1389,
            memory_mib: 256,
        };
        check_layout(&home, &args(3), &[]).unwrap();
        check_layout(&home, &args(3), &[]).unwrap();
        let refused = check_layout(&home, &args(5), &[]).unwrap_err().to_string();
        assert!(refused.contains("created with --nodes 3 --port-base 1389"), "{refused}");
    }

    #[test]
    fn a_temporary_home_is_removed_on_drop() {
        let temporary = home(None).unwrap();
        let dir = temporary.dir.clone();
        assert!(dir.is_dir());
        drop(temporary);
        assert!(!dir.exists());
    }
}

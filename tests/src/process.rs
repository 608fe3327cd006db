//! Clusters of real `bindery` processes that a test can start, kill, wipe and administer.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crate::machines::Machines;
use crate::ports::free_port;

/// Administrator of every test cluster.
pub const ADMIN_DN: &str = "cn=admin,dc=example,dc=com";
/// The password of [`ADMIN_DN`].
pub const ADMIN_PASSWORD: &str = "secret";
/// The only suffix of every test cluster.
pub const SUFFIX: &str = "dc=example,dc=com";
/// The extra resident memory that the code of a debug build takes. An idle node uses 73 MiB
/// instead of 62 MiB.
const TEST_BUILD_BYTES: u64 = if cfg!(debug_assertions) { 10 << 20 } else { 0 };

/// Returns the path in `BINDERY_BIN`, or builds the binary with the profile of the running test.
pub fn binary() -> &'static Path {
    static BINARY: OnceLock<PathBuf> = OnceLock::new();
    BINARY.get_or_init(|| {
        // Tests also run the binary through shells, so only this place guards them all.
        let outside: Vec<String> = inherited_variables().filter(|name| leads_outside(name)).collect();
        assert!(outside.is_empty(), "the tests could change a real directory: run \"unset {}\"", outside.join(" "));
        if let Some(path) = std::env::var_os("BINDERY_BIN") {
            return PathBuf::from(path);
        }
        let this = std::env::current_exe().expect("a test runs from a file");
        // Cargo does not promise how deep below the profile's directory it puts a test.
        let is_profile = |directory: &&Path| directory.join(".cargo-lock").exists();
        let profile_directory = this.ancestors().find(is_profile).expect("a test runs from Cargo's target directory");
        let mut build = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        // Use the features of the whole workspace, to reuse the output of `cargo test
        // --workspace`.
        build.args(["build", "--workspace", "--bin", "bindery"]);
        if profile_directory.ends_with("release") {
            build.arg("--release");
        }
        let target = profile_directory.parent().expect("target directory");
        build.arg("--target-dir").arg(target).current_dir(env!("CARGO_MANIFEST_DIR"));
        let status = build.stdout(Stdio::null()).status().expect("cargo runs");
        assert!(status.success(), "the bindery binary does not build");
        profile_directory.join("bindery")
    })
}

/// Panics if [`binary`] is static. It would ignore `LD_PRELOAD`, and the test would time out.
pub fn assert_preloadable() {
    let listed = Command::new("ldd").arg(binary()).output().expect("ldd runs");
    let is_dynamic = String::from_utf8_lossy(&listed.stdout).contains("libc.so");
    assert!(is_dynamic, "{} is static, but this test preloads a library: use a plain build", binary().display());
}

/// Writes `source` to `NAME.c` in `folder`, and compiles it to `NAME.so` for `LD_PRELOAD`.
pub fn compile_preload(folder: &Path, name: &str, source: &str) {
    assert_preloadable();
    let (source_name, library_name) = (format!("{name}.c"), format!("{name}.so"));
    std::fs::write(folder.join(&source_name), source).expect("the folder is writable");
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-o", &library_name, &source_name, "-ldl"]).current_dir(folder);
    let output = compile.output().expect("cc runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Returns the names of the `BINDERY_` variables that the test has inherited.
fn inherited_variables() -> impl Iterator<Item = String> {
    std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(|name| name.starts_with("BINDERY_"))
}

/// Returns whether a variable can lead a command to files or servers outside the test.
fn leads_outside(variable: &str) -> bool {
    variable.contains("__") || ["BINDERY_CONFIG", "BINDERY_DATA", "BINDERY_ENDPOINTS"].contains(&variable)
}

/// The configuration of a test cluster.
pub struct ClusterOptions {
    pub nodes: usize,
    /// The `memory` setting of each node.
    pub memory: String,
    /// Lines added to the top of each configuration file (before any table).
    pub top_level: String,
    /// Lines added to the end of each configuration file.
    pub extra: String,
    /// Enables TLS between nodes, LDAPS and StartTLS, with certificates from `bindery certs`.
    pub tls: bool,
    /// Runs each node in its own network namespace instead of on loopback.
    pub machines: Option<Machines>,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        ClusterOptions {
            nodes: 3,
            memory: "128MiB".into(),
            top_level: String::new(),
            extra: String::new(),
            tls: false,
            machines: None,
        }
    }
}

/// One node of a test cluster, running or not.
pub struct Node {
    pub name: String,
    /// Holds the node's configuration, data and output.
    pub directory: PathBuf,
    /// The LDAP address.
    pub ldap: SocketAddr,
    /// The LDAPS address, used only if the cluster has certificates.
    pub ldaps: SocketAddr,
    /// The gRPC address.
    pub grpc: SocketAddr,
    /// The address for metrics and health checks.
    pub http: SocketAddr,
    /// The binary that runs the node and its administration commands.
    pub program: PathBuf,
    /// The node's network namespace, if it has its own.
    namespace: Option<String>,
    child: Option<Child>,
}

impl Node {
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Returns `ldap://host:port`.
    pub fn url(&self) -> String {
        format!("ldap://{}", self.ldap)
    }

    /// Returns the process id. Panics if the node is not running.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("the node runs").id()
    }

    pub fn start(&mut self) {
        let command = match &self.namespace {
            // `ip netns exec` execs the node, so the process id stays the same.
            Some(namespace) => {
                let mut command = Command::new("ip");
                command.args(["netns", "exec", namespace]).arg(&self.program);
                command
            }
            None => Command::new(&self.program),
        };
        self.spawn(command);
    }

    /// Starts the node through a wrapper command. The node must inherit the wrapper's process id.
    pub fn start_behind(&mut self, mut command: Command) {
        command.arg(&self.program);
        self.spawn(command);
    }

    fn spawn(&mut self, mut command: Command) {
        assert!(self.child.is_none(), "{} is already running", self.name);
        let output = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.directory.join("output.log"))
            .expect("output file");
        // These would override the configuration file, or make the node warn.
        for name in inherited_variables() {
            command.env_remove(name);
        }
        let child = command
            .arg("serve")
            .arg("--config")
            .arg(self.directory.join("bindery.toml"))
            // The pipe closes when the test process exits, so no node outlives its test.
            .arg("--stop-with-stdin")
            .env("RUST_BACKTRACE", "1")
            .stdin(Stdio::piped())
            .stdout(output.try_clone().expect("output file"))
            .stderr(output)
            .spawn()
            .expect("bindery starts");
        self.child = Some(child);
    }

    /// Waits until the administrator can bind. Panics with the log if the node ends, or at `end`.
    pub fn wait_ready(&mut self, end: Instant) {
        loop {
            if let Some(status) = self.child.as_mut().expect("a running node").try_wait().expect("waitable") {
                panic!("{} ended: {status}\n{}", self.name, self.output());
            }
            if crate::client::Client::admin(self.ldap).is_ok() {
                return;
            }
            assert!(Instant::now() < end, "{} is not ready\n{}", self.name, self.output());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Sends SIGTERM and waits for a graceful shutdown.
    pub fn stop(&mut self) -> std::process::ExitStatus {
        let mut child = self.child.take().expect("the node runs");
        signal(child.id(), rustix::process::Signal::TERM);
        let end = Instant::now() + Duration::from_secs(30);
        loop {
            if let Some(status) = child.try_wait().expect("waitable") {
                return status;
            }
            assert!(Instant::now() < end, "{} does not stop", self.name);
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Deletes the data directory.
    pub fn wipe(&self) {
        assert!(self.child.is_none(), "{} is still running", self.name);
        std::fs::remove_dir_all(self.data()).expect("data directory");
    }

    /// Returns the first finding of `bindery healthcheck` for `check`.
    pub fn finding(&self, check: &str) -> serde_json::Value {
        let health: serde_json::Value =
            serde_json::from_slice(&self.admin(&["healthcheck", "-o", "json"]).stdout).expect("JSON");
        let findings = health["findings"].as_array().expect("a list");
        findings.iter().find(|finding| finding["check"] == check).expect("the check has run").clone()
    }

    /// Returns the node's standard output and standard error so far.
    pub fn output(&self) -> String {
        std::fs::read_to_string(self.directory.join("output.log")).unwrap_or_default()
    }

    /// Runs an administration command over the node's local socket.
    pub fn admin(&self, arguments: &[&str]) -> Output {
        Command::new(&self.program)
            .args(arguments)
            .arg("--data")
            .arg(self.data())
            .stdin(Stdio::null())
            .output()
            .expect("bindery runs")
    }

    /// Runs an administration command that must succeed, and returns its standard output.
    pub fn admin_ok(&self, arguments: &[&str]) -> String {
        let output = self.admin(arguments);
        assert!(
            output.status.success(),
            "bindery {arguments:?} on {}: {}\n{}{}",
            self.name,
            output.status,
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).expect("output is UTF-8")
    }

    /// Returns the resident set size.
    pub fn resident_bytes(&self) -> u64 {
        self.status_bytes("VmRSS:")
    }

    /// Returns the lowest resident set size within a second. Soon after a start, a single sample
    /// could include the 19 MiB of the hash with which a node checks its configured password.
    pub fn settled_resident_bytes(&self) -> u64 {
        (0..10).fold(self.resident_bytes(), |lowest, _| {
            std::thread::sleep(Duration::from_millis(100));
            lowest.min(self.resident_bytes())
        })
    }

    /// Returns the peak resident set size, less the overhead of a debug build.
    pub fn resident_peak_bytes(&self) -> u64 {
        self.status_bytes("VmHWM:") - TEST_BUILD_BYTES
    }

    /// Checks that the node has always stayed below 110 % of its `memory` setting.
    #[track_caller]
    pub fn assert_peak_within(&self, memory_mib: u64) {
        let (peak, limit) = (self.resident_peak_bytes(), (memory_mib << 20) / 10 * 11);
        assert!(peak < limit, "{} MiB resident, {} MiB allowed\n{}", peak >> 20, limit >> 20, self.output());
    }

    /// Returns whether the process has ended, without reaping it.
    pub fn has_exited(&self) -> bool {
        stat_field(self.pid(), 3).expect("an unreaped process") == "Z"
    }

    /// Returns the number of page faults so far that needed no disk.
    pub fn page_faults(&self) -> u64 {
        stat_field(self.pid(), 10).and_then(|count| count.parse().ok()).expect("a running process")
    }

    /// Returns the number of open file descriptors.
    pub fn descriptors(&self) -> usize {
        std::fs::read_dir(format!("/proc/{}/fd", self.pid())).expect("a running process").count()
    }

    /// Returns the disk space allocated to the data directory.
    pub fn disk_bytes(&self) -> u64 {
        fn below(folder: &Path) -> u64 {
            let Ok(entries) = std::fs::read_dir(folder) else { return 0 };
            // Ignore files that the node deletes during the walk.
            let bytes = |entry: std::fs::DirEntry| match entry.metadata() {
                Ok(data) if data.is_dir() => below(&entry.path()),
                Ok(data) => std::os::unix::fs::MetadataExt::blocks(&data) * 512,
                Err(_) => 0,
            };
            entries.flatten().map(bytes).sum()
        }
        below(&self.data())
    }

    fn status_bytes(&self, name: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("a running process");
        let line = status.lines().find(|l| l.starts_with(name)).expect("a line of this name");
        line.split_whitespace().nth(1).and_then(|n| n.parse::<u64>().ok()).expect("a number of KiB") * 1024
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

pub fn signal(pid: u32, signal: rustix::process::Signal) {
    let target = rustix::process::Pid::from_raw(pid as i32).expect("a process id is not 0");
    rustix::process::kill_process(target, signal).expect("the process exists");
    // The kernel hands the signal to one thread. Until that one gets a core, the others work on.
    let sent = Instant::now();
    while signal == rustix::process::Signal::STOP && is_running(pid) {
        assert!(sent.elapsed() < Duration::from_secs(30), "process {pid} does not stop");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Returns false if the process is paused or has ended.
fn is_running(pid: u32) -> bool {
    stat_field(pid, 3).is_some_and(|state| state.starts_with(['R', 'S', 'D']))
}

/// Returns a field after the process's name, by its number in proc_pid_stat(5).
fn stat_field(pid: u32, number: usize) -> Option<String> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(number - 3).map(str::to_owned)
}

/// Creates a CA and certificates for every node, for `admin` and for `viewer`.
fn make_certificates(directory: &Path, nodes: usize) {
    let mut command = Command::new(binary());
    command.args(["certs", "init"]).arg(directory).args((1..=nodes).map(|i| format!("node{i}")));
    let output = command.args(["--admin", "admin", "--viewer", "viewer"]).output().expect("bindery runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// A cluster of processes in a temporary directory.
pub struct ProcessCluster {
    /// The nodes, in name order.
    pub nodes: Vec<Node>,
    /// The nodes' network namespaces, if any.
    pub machines: Option<Machines>,
    directory: tempfile::TempDir,
}

impl ProcessCluster {
    /// Starts three nodes with the default options and waits until they are ready. The last one
    /// leads, so that requests to the first one also test forwarding.
    pub fn three() -> Self {
        let cluster = Self::start(ClusterOptions::default());
        cluster.nodes[0].admin_ok(&["leader", "transfer", "--to", "node3"]);
        cluster
    }

    /// Starts a cluster and waits until every node answers.
    pub fn start(options: ClusterOptions) -> Self {
        let mut cluster = Self::prepare(options);
        for node in &mut cluster.nodes {
            node.start();
        }
        cluster.wait_ready(Duration::from_secs(60));
        cluster
    }

    /// Writes the configuration of a cluster without starting it.
    pub fn prepare(options: ClusterOptions) -> Self {
        let directory = tempfile::Builder::new().prefix("bindery-test-").tempdir().expect("temporary directory");
        std::fs::write(directory.path().join("admin-password"), ADMIN_PASSWORD).expect("password file");
        let here = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let addresses: Vec<[SocketAddr; 4]> = (0..options.nodes)
            .map(|i| match &options.machines {
                Some(machines) => [1389, 1636, 17389, 18389].map(|port| (machines.address(i), port).into()),
                None => [(); 4].map(|()| (here, free_port()).into()),
            })
            .collect();
        let insecure = options.machines.is_some() && !options.tls;
        let peers = addresses
            .iter()
            .enumerate()
            .map(|(i, [_, _, grpc, _])| format!("\"node{}={grpc}\"", i + 1))
            .collect::<Vec<_>>()
            .join(", ");
        let certificates = directory.path().join("certs");
        if options.tls {
            make_certificates(&certificates, options.nodes);
        }
        let mut nodes = Vec::new();
        for (i, [ldap, ldaps, grpc, http]) in addresses.into_iter().enumerate() {
            let name = format!("node{}", i + 1);
            let (mut listen, mut tls) = (format!("\"ldap://{ldap}\""), String::new());
            if options.tls {
                listen.push_str(&format!(", \"ldaps://{ldaps}\""));
                let own = certificates.join(&name).display().to_string();
                let pair = format!("cert = \"{own}/tls.crt\"\nkey = \"{own}/tls.key\"\n");
                tls = format!("[ldap.tls]\n{pair}[cluster.tls]\nca = \"{own}/ca.crt\"\n{pair}");
            }
            let node_directory = directory.path().join(&name);
            std::fs::create_dir_all(&node_directory).expect("node directory");
            let text = format!(
                "id = \"{name}\"\ndata = \"{data}\"\nmemory = \"{memory}\"\n{top}\n\
                 [ldap]\nlisten = [{listen}]\ninsecure = {insecure}\n{tls}\
                 [grpc]\nlisten = \"{grpc}\"\ninsecure = {insecure}\n\
                 [http]\nlisten = \"{http}\"\n\
                 [cluster]\npeers = [{peers}]\nexpect = {count}\n\
                 [bootstrap]\nsuffix = \"{SUFFIX}\"\nadmin_dn = \"{ADMIN_DN}\"\nadmin_password_file = \"{password}\"\n{extra}\n",
                data = node_directory.join("data").display(),
                memory = options.memory,
                top = options.top_level,
                count = options.nodes,
                password = directory.path().join("admin-password").display(),
                extra = options.extra,
            );
            std::fs::write(node_directory.join("bindery.toml"), text).expect("configuration file");
            nodes.push(Node {
                name,
                directory: node_directory,
                ldap,
                ldaps,
                grpc,
                namespace: options.machines.as_ref().map(|machines| machines.name(i)),
                http,
                program: binary().to_owned(),
                child: None,
            });
        }
        ProcessCluster { nodes, machines: options.machines, directory }
    }

    /// Returns the certificate folder of a TLS cluster. It holds `ca.crt` and a folder for each
    /// node, for `admin` and for `viewer`.
    pub fn certificates(&self) -> PathBuf {
        self.directory.path().join("certs")
    }

    /// Returns a temporary directory for the test's own files.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Waits until the administrator can bind on every running node.
    pub fn wait_ready(&mut self, limit: Duration) {
        let end = Instant::now() + limit;
        for node in self.nodes.iter_mut().filter(|node| node.child.is_some()) {
            node.wait_ready(end);
        }
    }

    /// Waits for a leader and returns its index.
    pub fn leader(&self) -> usize {
        let end = Instant::now() + Duration::from_secs(30);
        loop {
            for node in self.nodes.iter().filter(|n| n.child.is_some()) {
                let output = node.admin(&["leader", "show", "-o", "json"]);
                let answer: Option<serde_json::Value> = serde_json::from_slice(&output.stdout).ok();
                let leader = answer.as_ref().and_then(|a| a["leader"].as_str()).unwrap_or_default();
                if let Some(i) = self.nodes.iter().position(|n| n.name == leader && n.child.is_some()) {
                    return i;
                }
            }
            assert!(Instant::now() < end, "no leader");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until all running nodes produce identical dumps, and returns the dump. Retries failed
    /// dumps, because a node may still be fetching missing data.
    pub fn equal_dumps(&self) -> String {
        let end = Instant::now() + Duration::from_secs(60);
        loop {
            let outputs: Vec<_> = self.nodes.iter().filter(|n| n.child.is_some()).map(|n| n.admin(&["dump"])).collect();
            let whole = outputs.iter().all(|output| output.status.success());
            if whole && outputs.windows(2).all(|pair| pair[0].stdout == pair[1].stdout) {
                let dump = outputs.into_iter().next().expect("a node runs").stdout;
                return String::from_utf8(dump).expect("a dump is text");
            }
            let errors: Vec<_> = outputs.iter().map(|output| String::from_utf8_lossy(&output.stderr)).collect();
            assert!(Instant::now() < end, "the nodes' dumps still differ or fail: {errors:?}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Returns the output of all nodes, for failure messages.
    pub fn output(&self) -> String {
        self.nodes.iter().map(|n| format!("--- {}\n{}", n.name, n.output())).collect()
    }
}

/// Stops all nodes gracefully, and checks that their stores are intact and have the same digest.
#[track_caller]
pub fn stop_equal(nodes: &mut [Node]) {
    let digest = |node: &mut Node| {
        assert!(node.stop().success(), "{}", node.output());
        let checked: serde_json::Value = serde_json::from_str(&node.admin_ok(&["check", "-o", "json"])).expect("JSON");
        checked["digest"].as_str().expect("a digest").to_owned()
    };
    let digests: Vec<String> = nodes.iter_mut().map(digest).collect();
    assert!(digests.windows(2).all(|pair| pair[0] == pair[1]), "{digests:?}");
}

//! Short forms for tests that use only the external interfaces.

use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use bindery_proto::admin::admin_client::AdminClient;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::client::{Client, search};
use crate::count::scaled;
use crate::faulty_file::Rng;
use crate::http;
use crate::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, SUFFIX, binary};

/// The hash of "secret".
pub const HASH: &str = "{SSHA}1G904nLkTkGWjKNnQuB/hpWXC/hzYWx0c2FsdA==";
pub const TOP: &str = "dn: dc=example,dc=com\nobjectClass: domain\ndc: example\n\n";
pub const HIDE_PASSWORDS: &str = "access to attrs=userPassword by self write by anonymous auth by * none\n";

pub fn dn(uid: &str) -> String {
    format!("uid={uid},{SUFFIX}")
}

pub fn person(uid: &str, password: &str) -> String {
    format!(
        "dn: {}\nobjectClass: inetOrgPerson\nuid: {uid}\ncn: {uid}\nsn: {uid}\nuserPassword: {password}\n\n",
        dn(uid)
    )
}

/// Returns LDIF for the suffix entry and the people `u0`, `u1` and so on, whose password is
/// "secret".
pub fn people(count: usize) -> String {
    (0..count).fold(TOP.to_owned(), |ldif, n| ldif + &person(&format!("u{n}"), HASH))
}

/// Returns text that does not compress.
pub fn noise(rng: &mut Rng, bytes: u64) -> String {
    (0..bytes).map(|_| char::from(b'a' + rng.below(26) as u8)).collect()
}

pub fn single() -> ClusterOptions {
    ClusterOptions { nodes: 1, ..ClusterOptions::default() }
}

pub fn with_tls() -> ClusterOptions {
    ClusterOptions { tls: true, ..ClusterOptions::default() }
}

pub fn loaded(options: ClusterOptions, ldif: &str) -> ProcessCluster {
    let cluster = ProcessCluster::start(options);
    load(&cluster.nodes[0], ldif);
    cluster
}

/// Writes a file next to the node's configuration and returns its path.
pub fn file(node: &Node, name: &str, content: impl AsRef<[u8]>) -> String {
    let path = node.directory.join(name);
    std::fs::write(&path, content).unwrap();
    path.display().to_string()
}

pub fn load(node: &Node, ldif: &str) -> String {
    node.admin_ok(&["load", &file(node, "input.ldif", ldif)])
}

/// Installs a default password policy with the additional LDIF `lines`.
pub fn set_policy(node: &Node, lines: &str) {
    let dn = format!("cn=policy,{SUFFIX}");
    load(node, &format!("dn: {dn}\nobjectClass: device\nobjectClass: pwdPolicy\npwdAttribute: userPassword\n{lines}"));
    node.admin_ok(&["config", "set", "password.policy", &dn]);
}

pub fn edit_config(node: &Node, edit: impl FnOnce(String) -> String) {
    file(node, "bindery.toml", edit(std::fs::read_to_string(node.directory.join("bindery.toml")).unwrap()));
}

pub fn login(node: &Node, uid: &str) -> Client {
    Client::bound(node.ldap, &dn(uid), "secret").unwrap()
}

/// Counts the entries that match `filter`, as the administrator. Returns `None` on any failure.
pub fn found(node: &Node, filter: &str) -> Option<usize> {
    let found = Client::admin(node.ldap).ok()?.search(&search(SUFFIX, filter)).ok()?;
    (found.outcome.code == 0).then_some(found.entries.len())
}

pub fn answers(node: &Node, path: &str, status: u16, text: &str) -> bool {
    http::get(node.http, path).is_ok_and(|answer| answer.0 == status && answer.1.contains(text))
}

pub fn metric(node: &Node, name: &str) -> f64 {
    http::metric(&http::get(node.http, "/metrics").unwrap().1, name).unwrap()
}

/// Returns a numeric field of a node's own status.
pub fn status_field(node: &Node, field: &str) -> u64 {
    let status: serde_json::Value = serde_json::from_str(&node.admin_ok(&["status", "-o", "json"])).expect("JSON");
    let nodes = status["nodes"].as_array().expect("nodes");
    nodes
        .iter()
        .find(|other| other["name"] == node.name.as_str())
        .and_then(|own| own[field].as_u64())
        .unwrap_or_default()
}

/// Lets this process open as many files as it may, and returns that number if it is finite.
pub fn raise_file_limit() -> Option<u64> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap();
    maximum
}

pub fn bindery(arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args(arguments);
    command
}

/// Returns standard output followed by standard error.
pub fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

#[track_caller]
pub fn has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is missing in:\n{text}");
}

#[track_caller]
pub fn fails(output: &Output, part: &str) {
    assert!(!output.status.success(), "{}", text(output));
    has(&text(output), part);
}

#[track_caller]
pub fn succeeds(output: &Output, part: &str) {
    assert!(output.status.success(), "{}", text(output));
    has(&text(output), part);
}

/// Connects to the gRPC port of a node without TLS. Each call needs [`as_admin`].
pub async fn admin_client(node: &Node) -> AdminClient<tonic::transport::Channel> {
    let endpoint = tonic::transport::Endpoint::new(format!("http://{}", node.grpc)).expect("an address");
    AdminClient::new(endpoint.connect().await.expect("the node accepts"))
}

/// Adds the administrator's name and password to a gRPC request.
pub fn as_admin<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    for (key, value) in [("bindery-user-bin", ADMIN_DN), ("bindery-password-bin", ADMIN_PASSWORD)] {
        request.metadata_mut().insert_bin(key, tonic::metadata::MetadataValue::from_bytes(value.as_bytes()));
    }
    request
}

/// A wait that takes longer than this counts as a hang.
pub fn patience() -> Duration {
    Duration::from_secs(scaled(60, 300) as u64)
}

#[track_caller]
pub fn wait_until(what: &str, holds: impl FnMut() -> bool) {
    wait_within(patience(), what, holds);
}

#[track_caller]
pub fn wait_within(limit: Duration, what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < limit, "gave up waiting until {what}");
        std::thread::sleep((began.elapsed() / 20).min(Duration::from_millis(200)));
    }
}

/// Waits until `condition` holds. Panics with the node's log on timeout.
#[track_caller]
pub fn eventually(node: &Node, mut condition: impl FnMut(&Node) -> bool) {
    let end = Instant::now() + Duration::from_secs(60);
    while !condition(node) {
        assert!(Instant::now() < end, "{:?}\n{}", http::get(node.http, "/ready?write"), node.output());
        std::thread::sleep(Duration::from_millis(50));
    }
}

pub fn repository_file(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name)).unwrap()
}

/// Copies a file or folder with its owners, modes and times.
pub fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

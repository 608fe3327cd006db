//! TLS, authorisation by certificate, and certificate renewal.

use std::assert_matches;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use bindery_ctl::tls::{Authorities, ClientTls, KeyPair};
use bindery_proto::admin::admin_client::AdminClient;
use bindery_proto::admin::peer_client::PeerClient;
use bindery_proto::admin::{AddSchemaReply, AddSchemaRequest, FetchSnapshotRequest, ReportRequest, StatusRequest};
use bindery_proto::raft::meeting_client::MeetingClient;
use bindery_proto::raft::{HelloRequest, JoinRequest, Member};
use bindery_tests::client::{Client, search};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, SUFFIX, binary};
use bindery_tests::skip;
use bindery_tests::support::{HIDE_PASSWORDS, eventually, file};
use bindery_wire::filter::Assertion;
use bindery_wire::oid::extended::START_TLS;
use bindery_wire::request::{CompareRequest, ExtendedRequest, Request};
use hyper_util::rt::TokioIo;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

fn cluster(nodes: usize) -> ProcessCluster {
    ProcessCluster::start(ClusterOptions { nodes, tls: true, ..ClusterOptions::default() })
}

fn certs(arguments: &[&str], directory: &Path) -> String {
    let mut command = Command::new(binary());
    let output =
        command.arg("certs").arg(arguments[0]).arg(directory).args(&arguments[1..]).output().expect("bindery runs");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

fn start_tls(client: &mut Client) -> u32 {
    let request = ExtendedRequest { name: START_TLS.as_bytes(), value: None };
    client.operate(&Request::Extended(request), &[]).expect("an answer").code
}

fn ldapsearch(arguments: &[&str], ca: &Path) -> Output {
    Command::new("ldapsearch")
        .args(["-x", "-LLL", "-b", SUFFIX, "-D", ADMIN_DN, "-w", ADMIN_PASSWORD])
        .args(arguments)
        .args(["(uid=a)", "uid"])
        .env("LDAPTLS_CACERT", ca)
        .output()
        .expect("ldapsearch is installed (Debian: ldap-utils)")
}

/// Returns the status of all nodes, according to `node`.
fn status(node: &Node) -> Vec<serde_json::Value> {
    let status: serde_json::Value = serde_json::from_str(&node.admin_ok(&["status", "-o", "json"])).expect("JSON");
    status["nodes"].as_array().expect("a list").clone()
}

/// Covers all traffic between nodes: bootstrap, replication, forwarded writes, bulk loads, status
/// and snapshots.
#[test]
fn a_tls_cluster_works_with_real_clients() {
    let mut cluster = cluster(3);
    let ca = cluster.certificates().join("ca.crt");
    let ldif = cluster.path().join("load.ldif");
    let people = |range: std::ops::Range<u32>| -> String {
        range
            .map(|i| format!("dn: uid=p{i},{SUFFIX}\nobjectClass: inetOrgPerson\nuid: p{i}\ncn: p{i}\nsn: p\n\n"))
            .collect()
    };
    let top = format!("dn: {SUFFIX}\nobjectClass: domain\ndc: example\n\n");
    std::fs::write(&ldif, top + &people(0..500)).expect("written");
    cluster.nodes[1].admin_ok(&["load", ldif.to_str().expect("UTF-8")]);
    let mut client = Client::ldaps(cluster.nodes[0].ldaps, &ca).expect("connected");
    client.bind(ADMIN_DN, ADMIN_PASSWORD).expect("answer").ok();
    client.add_person(SUFFIX, "a").expect("answer").ok();
    for node in &cluster.nodes {
        let found = ldapsearch(&["-ZZ", "-H", &node.url()], &ca);
        assert!(String::from_utf8_lossy(&found.stdout).contains("uid: a"), "{found:?}");
        let found = ldapsearch(&["-H", &format!("ldaps://{}", node.ldaps)], &ca);
        assert!(String::from_utf8_lossy(&found.stdout).contains("uid: a"), "{found:?}");
        let nodes = status(node);
        assert!(nodes.len() == 3 && nodes.iter().all(|node| node["reachable"] == true), "{nodes:?}");
    }
    // A client that does not trust the CA aborts.
    let other = cluster.path().join("other");
    certs(&["init", "node1"], &other);
    let refused = ldapsearch(&["-ZZ", "-H", &cluster.nodes[0].url()], &other.join("ca.crt"));
    assert!(!refused.status.success());
    // A wiped node recovers its data from the others.
    let follower = (cluster.leader() + 1) % 3;
    cluster.nodes[follower].kill();
    cluster.nodes[follower].wipe();
    cluster.nodes[follower].start();
    cluster.wait_ready(Duration::from_secs(60));
    cluster.equal_dumps();
    // It must be a voter again before the leader is killed, or there would be no quorum.
    let end = Instant::now() + Duration::from_secs(30);
    while !status(&cluster.nodes[follower]).iter().all(|node| node["voter"] == true) {
        assert!(Instant::now() < end, "the emptied node does not vote\n{}", cluster.output());
        std::thread::sleep(Duration::from_millis(100));
    }
    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    let mut client = Client::ldaps(cluster.nodes[follower].ldaps, &ca).expect("connected");
    let end = Instant::now() + Duration::from_secs(20);
    while client.bind(ADMIN_DN, ADMIN_PASSWORD).expect("answer").code != 0
        || client.add_person(SUFFIX, "b").expect("answer").code != 0
    {
        assert!(Instant::now() < end, "no writes after the leader was killed\n{}", cluster.output());
        std::thread::sleep(Duration::from_millis(100));
    }
}

struct Pair {
    ca: PathBuf,
    own: Option<PathBuf>,
}

impl Pair {
    fn new(certificates: &Path, own: Option<&str>) -> Pair {
        Pair { ca: certificates.join("ca.crt"), own: own.map(|name| certificates.join(name)) }
    }

    async fn channel(&self, node: &Node) -> Result<Channel, String> {
        let own =
            self.own.as_ref().map(|dir| KeyPair::read(&dir.join("tls.crt"), &dir.join("tls.key")).expect("a pair"));
        let tls = ClientTls::new(&Authorities::read(&self.ca).expect("authorities"), own).expect("usable");
        let address = node.grpc.to_string();
        let connector = tower::service_fn(move |_| {
            let (tls, address) = (tls.clone(), address.clone());
            async move { tls.connect(&address, |_| Ok(())).await.map(TokioIo::new) }
        });
        let connected = Endpoint::from_static("http://node").connect_with_connector(connector).await;
        connected.map_err(|error| error.to_string())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn peer_services_require_the_callers_own_node_certificate() {
    let cluster = tokio::task::spawn_blocking(|| cluster(1)).await.expect("a cluster");
    let (node, certificates) = (&cluster.nodes[0], cluster.certificates());
    certs(&["init", "node2"], &certificates);

    // Every peer service refuses callers without a node certificate.
    for (own, code) in [
        (None, Code::Unauthenticated),
        (Some("admin"), Code::PermissionDenied),
        (Some("viewer"), Code::PermissionDenied),
    ] {
        let channel = Pair::new(&certificates, own).channel(node).await.expect("connected");
        let mut peer = PeerClient::new(channel.clone());
        assert_eq!(peer.report(ReportRequest::default()).await.expect_err("refused").code(), code);
        let fetched = peer.fetch_snapshot(FetchSnapshotRequest::default()).await;
        assert_eq!(fetched.expect_err("refused").code(), code);
        let taken = peer.take_load(futures_util::stream::empty()).await;
        assert_eq!(taken.expect_err("refused").code(), code);
        let mut meeting = MeetingClient::new(channel.clone());
        assert_eq!(meeting.hello(HelloRequest::default()).await.expect_err("refused").code(), code);
        let mut raft = bindery_proto::raft::raft_client::RaftClient::new(channel.clone());
        assert_eq!(raft.vote(bindery_proto::raft::VoteRequest::default()).await.expect_err("refused").code(), code);
        let mut peer = bindery_proto::raft::peer_client::PeerClient::new(channel);
        let question = futures_util::stream::iter([bindery_proto::raft::ReadIndexRequest::default()]);
        assert_eq!(peer.read_index(question).await.expect_err("refused").code(), code);
    }

    // A node may call them, but may not impersonate another node.
    let channel = Pair::new(&certificates, Some("node2")).channel(node).await.expect("connected");
    PeerClient::new(channel.clone()).report(ReportRequest::default()).await.expect("answered");
    let member = Member { name: "node1".into(), address: "127.0.0.1:1".into(), ..Member::default() };
    let joined = MeetingClient::new(channel).join(JoinRequest { member: Some(member) }).await.expect_err("refused");
    assert!(joined.message().contains("\"node2\" speaks for \"node1\""), "{joined}");

    // Both server and client reject certificates from another CA.
    let other = cluster.path().join("other");
    certs(&["init", "node2"], &other);
    let foreign = Pair { ca: certificates.join("ca.crt"), own: Some(other.join("node2")) };
    assert!(refused(&foreign, node).await);
    let mistrusting = Pair { ca: other.join("ca.crt"), own: None };
    assert!(mistrusting.channel(node).await.is_err(), "the client trusted an unknown CA");
}

/// Anyone can connect and a message may be 8 MB, so the node authenticates the caller before it
/// reads the message.
#[tokio::test]
async fn unauthenticated_calls_are_refused_before_their_message_is_read() {
    let cluster = cluster(1);
    let stranger = Pair { ca: cluster.certificates().join("ca.crt"), own: None };
    let call = async |channel: &Channel| {
        let path = "/bindery.admin.v1.Admin/AddSchema".parse().expect("a path");
        let mut client = tonic::client::Grpc::new(channel.clone());
        client.ready().await.expect("a connection");
        let codec = tonic_prost::ProstCodec::<AddSchemaRequest, AddSchemaReply>::default();
        let nothing = tonic::Request::new(futures_util::stream::pending());
        tokio::time::timeout(Duration::from_secs(20), client.client_streaming(nothing, path, codec)).await
    };
    let (mut channels, before) = (Vec::new(), cluster.nodes[0].descriptors());
    for _ in 0..200 {
        let channel = stranger.channel(&cluster.nodes[0]).await.expect("connected");
        let answer = call(&channel).await.expect("an answer before the message has come");
        assert_eq!(answer.expect_err("a stranger has added to the schema").code(), Code::Unauthenticated);
        channels.push(channel);
    }
    // Each new unauthenticated connection has evicted the oldest.
    let open = cluster.nodes[0].descriptors().saturating_sub(before);
    assert!((10..50).contains(&open), "{open} strangers are connected");
    // An administrator with a certificate can still connect.
    let channel =
        Pair::new(&cluster.certificates(), Some("admin")).channel(&cluster.nodes[0]).await.expect("connected");
    AdminClient::new(channel).get_status(StatusRequest::default()).await.expect("answered");
}

/// Returns whether the node rejects `pair`. With TLS 1.3, the client may find out only on its
/// first call.
async fn refused(pair: &Pair, node: &Node) -> bool {
    match pair.channel(node).await {
        Err(_) => true,
        Ok(channel) => PeerClient::new(channel).report(ReportRequest::default()).await.is_err(),
    }
}

fn remotely(node: &Node, arguments: &[&str]) -> Output {
    Command::new(binary())
        .args(arguments)
        .args(["--timeout", "5", "--endpoint", &node.grpc.to_string()])
        .stdin(Stdio::null())
        .output()
        .expect("bindery runs")
}

#[test]
fn administration_needs_a_certificate_or_the_password() {
    let cluster = cluster(1);
    let node = &cluster.nodes[0];
    let path = |name: &str| cluster.certificates().join(name).display().to_string();
    let ca = path("ca.crt");
    let as_whom = |name: &str| {
        [
            "--ca".to_owned(),
            ca.clone(),
            "--cert".into(),
            path(&format!("{name}/tls.crt")),
            "--key".into(),
            path(&format!("{name}/tls.key")),
        ]
    };
    let run = |command: &[&str], flags: &[String]| {
        let arguments: Vec<&str> = command.iter().copied().chain(flags.iter().map(String::as_str)).collect();
        remotely(node, &arguments).status.code()
    };
    let (admin, viewer) = (as_whom("admin"), as_whom("viewer"));
    let dump = ["dump"];
    assert_eq!(run(&["status"], &admin), Some(0));
    assert_eq!(run(&dump, &admin), Some(0));
    assert_eq!(run(&["status"], &viewer), Some(0));
    let health = run(&["healthcheck"], &viewer);
    assert_matches!(health, Some(0..=2), "a viewer cannot run healthcheck: {health:?}");
    assert_eq!(run(&dump, &viewer), Some(1));
    assert_eq!(run(&dump, &as_whom("node1")), Some(1));
    assert_eq!(run(&["status"], &admin[..2]), Some(1));
    let password = cluster.path().join("admin-password").display().to_string();
    let password = [&admin[..2], &["--user".into(), ADMIN_DN.into(), "--password-file".into(), password]].concat();
    assert_eq!(run(&dump, &password), Some(0));
    // The node does not answer without TLS.
    assert_eq!(run(&["status"], &[]), Some(3));

    certs(&["init", "node1"], &cluster.certificates().join("other"));
    let foreign = as_whom("other/admin");
    let refused = remotely(node, &[&["status"], &foreign.each_ref().map(String::as_str)[..]].concat());
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--cert"), "{refused:?}");
}

#[test]
fn a_node_refuses_certificates_that_are_not_its_own() {
    let cluster = ProcessCluster::prepare(ClusterOptions { nodes: 2, tls: true, ..ClusterOptions::default() });
    let config = cluster.nodes[0].directory.join("bindery.toml");
    let text = std::fs::read_to_string(&config).expect("the configuration");
    let other = cluster.path().join("other");
    certs(&["init", "node1"], &other);
    let mine = cluster.certificates().join("node1").display().to_string();
    let cases = [
        (
            text.replace("certs/node1/tls", "certs/node2/tls"),
            "it is the certificate of bindery://bindery/node/node2, but this node is \"node1\"",
        ),
        (text.replace("certs/node1/tls", "certs/admin/tls"), "it is the certificate of bindery://bindery/admin/admin"),
        (
            text.replace(&format!("{mine}/ca.crt"), &format!("{}/ca.crt", other.display())),
            "none of the authorities has signed it",
        ),
        (text.replace("certs/node1/tls.key", "certs/node2/tls.key"), "tls.crt: "),
        (text.replace("certs/node1/tls.crt", "certs/node1/none.crt"), "none.crt: No such file"),
    ];
    for (changed, expected) in cases {
        assert_ne!(changed, text);
        std::fs::write(&config, changed).expect("written");
        let output = Command::new(binary()).args(["serve", "--config"]).arg(&config).output().expect("bindery runs");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(1) && error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn renewed_certificates_apply_to_new_connections_and_old_ones_stay_open() {
    let cluster = cluster(3);
    let (ca, node) = (cluster.certificates().join("ca.crt"), &cluster.nodes[0]);
    let mut old = Client::ldaps(node.ldaps, &ca).expect("connected");
    old.bind(ADMIN_DN, ADMIN_PASSWORD).expect("answer").ok();
    let kept = certs(&["renew"], &cluster.certificates());
    // Days are rounded down, so 365 appears only within a second of issue.
    let good_for = |days: u32| kept.contains(&format!("node1: kept, good for {days} days"));
    assert!(good_for(364) || good_for(365), "{kept}");
    let renewed = certs(&["renew", "--all", "--days", "90"], &cluster.certificates());
    assert!(renewed.contains("node1: new certificate for 90 days"), "{renewed}");
    let end = Instant::now() + Duration::from_secs(30);
    loop {
        let new = Client::ldaps(node.ldaps, &ca).expect("connected");
        if new.server_certificate() != old.server_certificate() {
            break;
        }
        assert!(Instant::now() < end, "the new certificate is not shown\n{}", node.output());
        std::thread::sleep(Duration::from_millis(200));
    }
    old.add(SUFFIX, &[("objectClass", &["domain"]), ("dc", &["example"])]).expect("the old connection lives").ok();
    // The nodes reconnect with their new certificates.
    let mut cluster = cluster;
    let leader = cluster.leader();
    cluster.nodes[leader].stop();
    cluster.nodes[leader].start();
    cluster.wait_ready(Duration::from_secs(30));
    cluster.equal_dumps();
}

#[test]
fn an_expired_certificate_does_not_replace_a_valid_one() {
    let cluster = cluster(1);
    let (ca, file) = (cluster.certificates().join("ca.crt"), cluster.certificates().join("node1/tls.crt"));
    let (valid, key) = (std::fs::read_to_string(&file).unwrap(), file.with_extension("key"));
    let mut sign = Command::new("openssl");
    sign.args(["x509", "-days", "0", "-in"]).arg(&file).arg("-signkey").arg(&key);
    let expired = String::from_utf8(sign.output().expect("openssl is installed").stdout).unwrap();
    std::fs::write(&file, &expired).unwrap();
    let node = &cluster.nodes[0];
    eventually(node, |node| node.output().matches("tls.crt: it has expired").count() == 2);
    Client::ldaps(node.ldaps, &ca).expect("connected");
    let mut status = Command::new(binary());
    status.args(["status", "--endpoint", &node.grpc.to_string(), "--ca"]).arg(&ca);
    status.arg("--cert").arg(&file).arg("--key").arg(&key);
    eventually(node, |_| String::from_utf8_lossy(&status.output().unwrap().stderr).contains("tls.crt has expired"));

    // A renewal may be appended to the file.
    std::fs::write(&file, expired + &valid).unwrap();
    let chosen = KeyPair::read(&file, &key).unwrap().chain.remove(0);
    assert_eq!(Client::ldaps(node.ldaps, &ca).unwrap().server_certificate(), chosen.to_vec());
}

#[test]
fn start_tls_in_and_out_of_order() {
    let cluster = cluster(1);
    let (node, ca) = (&cluster.nodes[0], cluster.certificates().join("ca.crt"));
    let mut client = Client::connect(node.ldap).expect("connected");
    let dse =
        client.search(&search("", "(objectClass=*)").base_only().attributes(&["supportedExtension"])).expect("answer");
    assert!(dse.entries[0].values("supportedExtension").contains(&START_TLS.to_owned()));
    assert_eq!(start_tls(&mut client), 0);
    client.handshake(&ca).expect("a handshake");
    client.bind(ADMIN_DN, ADMIN_PASSWORD).expect("answer").ok();
    // RFC 4511 4.14.1: operationsError if TLS is already established.
    assert_eq!(start_tls(&mut client), 1);
    client.bind(ADMIN_DN, ADMIN_PASSWORD).expect("answer").ok();

    // Plaintext injected after StartTLS must never be treated as protected by TLS.
    let mut client = Client::connect(node.ldap).expect("connected");
    let mut bytes = Vec::new();
    let extended = Request::Extended(ExtendedRequest { name: START_TLS.as_bytes(), value: None });
    bindery_wire::client::write_request(&mut bytes, 1, &extended, &[]);
    bindery_wire::client::write_request(&mut bytes, 2, &extended, &[]);
    client.send_raw(&bytes).expect("sent");
    let first = client.receive().expect("an answer");
    let first = String::from_utf8_lossy(&first);
    assert!(first.contains("nothing may follow StartTLS"), "{first}");
}

#[test]
fn a_request_after_start_tls_does_not_share_the_view_of_one_before() {
    let cluster = cluster(1);
    let (node, ca) = (&cluster.nodes[0], cluster.certificates().join("ca.crt"));
    let mut admin = Client::admin(node.ldap).expect("a ready node");
    admin.add_suffix().expect("an answer").ok();
    let mut client = Client::admin(node.ldap).expect("a ready node");
    let mut bytes = Vec::new();
    let compare =
        CompareRequest { dn: SUFFIX.as_bytes(), assertion: Assertion { attribute: b"dc", value: b"example" } };
    let extended = ExtendedRequest { name: START_TLS.as_bytes(), value: None };
    bindery_wire::client::write_request(&mut bytes, 100, &Request::Compare(compare), &[]);
    bindery_wire::client::write_request(&mut bytes, 101, &Request::Extended(extended), &[]);
    client.send_raw(&bytes).expect("sent");
    client.receive_outcome(100).expect("an answer").is(6);
    client.receive_outcome(101).expect("an answer").ok();
    client.handshake(&ca).expect("a handshake");
    admin.delete(SUFFIX).expect("an answer").ok();
    client.compare(SUFFIX, "dc", "example").expect("an answer").is(32);
}

/// Returns a non-loopback address of this machine.
fn own_address() -> Option<std::net::IpAddr> {
    let socket = std::net::UdpSocket::bind("0.0.0.0:0").ok()?;
    // Connecting a UDP socket only selects a route. It sends nothing.
    socket.connect("192.0.2.1:9").ok()?;
    socket.local_addr().ok().map(|address| address.ip()).filter(|address| !address.is_loopback())
}

#[test]
fn remote_binds_without_tls_are_refused() {
    let Some(address) = own_address() else {
        skip("this machine has no address but loopback");
        return;
    };
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 1, tls: true, ..ClusterOptions::default() });
    let node = &mut cluster.nodes[0];
    let config = node.directory.join("bindery.toml");
    let text = std::fs::read_to_string(&config).expect("the configuration");
    let strict = bindery_tests::ports::free_port();
    let socket = node.directory.join("ldapi");
    let more = format!(
        "\"ldap://0.0.0.0:{}\", \"ldap://127.0.0.1:{strict}?require_tls\", \"ldapi://{}\"",
        node.ldap.port(),
        socket.display()
    );
    let changed = text.replace(&format!("\"ldap://{}\"", node.ldap), &more);
    std::fs::write(&config, &changed).expect("written");
    node.start();
    cluster.wait_ready(Duration::from_secs(60));
    let ca = cluster.certificates().join("ca.crt");
    let node = &mut cluster.nodes[0];
    let from_outside = std::net::SocketAddr::new(address, node.ldap.port());

    let mut client = Client::connect(from_outside).expect("connected");
    let outcome = client.bind(ADMIN_DN, ADMIN_PASSWORD).expect("answer").is(13);
    assert!(outcome.diagnostic.contains("StartTLS"), "{outcome:?}");
    client.bind("", "").expect("answer").ok();
    assert_eq!(start_tls(&mut client), 0);
    // Skip the handshake, because the certificate does not cover this address.
    drop(client);

    let mut client = Client::connect(([127, 0, 0, 1], strict).into()).expect("connected");
    client.bind(ADMIN_DN, ADMIN_PASSWORD).expect("answer").is(13);
    client.search(&search("", "(objectClass=*)").base_only()).expect("answer").ok();
    assert_eq!(client.search(&search(SUFFIX, "(objectClass=*)")).expect("answer").outcome.code, 13);
    assert_eq!(start_tls(&mut client), 0);
    client.handshake(&ca).expect("a handshake");
    client.bind(ADMIN_DN, ADMIN_PASSWORD).expect("answer").ok();

    // SCRAM needs no TLS, but a new password does.
    node.admin_ok(&["config", "set", "password.scheme", "{SCRAM-SHA-256}"]);
    let (other, person) = ("dc=other", "objectClass: account\nobjectClass: simpleSecurityObject");
    node.admin_ok(&["suffix", "add", other]);
    client.add(other, &[("objectClass", &["domain"])]).expect("answer").ok();
    let account = [("objectClass", &["account", "simpleSecurityObject"][..]), ("userPassword", &["pencil"])];
    client.add("uid=ada,dc=other", &account).expect("answer").ok();
    node.admin_ok(&["access", "set", &file(node, "rules", format!("{HIDE_PASSWORDS}access to * by users write"))]);
    for change in [
        "dn: uid=ada,dc=other\nchangetype: modify\nreplace: userPassword\nuserPassword: new\n".to_owned(),
        format!("dn: uid=bob,dc=other\nchangetype: add\n{person}\nuserPassword: new\n"),
    ] {
        let mut command = Command::new("ldapmodify");
        command.args([
            "-QN",
            "-H",
            &format!("ldap://{from_outside}"),
            "-Y",
            "SCRAM-SHA-256",
            "-U",
            "ada",
            "-w",
            "pencil",
        ]);
        let output = command.args(["-f", &file(node, "change", change)]).output().expect("ldapmodify");
        assert_eq!(output.status.code(), Some(13), "{output:?}");
    }

    let url = format!("ldapi://{}", socket.display().to_string().replace('/', "%2F"));
    let found = ldapsearch(&["-H", &url], &ca);
    assert_eq!(found.status.code(), Some(32), "{found:?}");

    node.stop();
    std::fs::write(&config, changed.replacen("insecure = false", "insecure = true", 1)).expect("written");
    node.start();
    cluster.wait_ready(Duration::from_secs(60));
    Client::bound(from_outside, ADMIN_DN, ADMIN_PASSWORD).expect("allowed when told to");
}

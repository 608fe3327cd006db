//! Admission of nodes and administrators, and the audit log.

use std::io::Read;
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};
use std::time::Duration;

use bindery_ctl::tls::{Authorities, ClientTls, KeyPair};
use bindery_proto::raft::raft_client::RaftClient;
use bindery_proto::raft::{Vote, VoteRequest};
use bindery_tests::client::Client;
use bindery_tests::demo::Demo;
use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, ProcessCluster, SUFFIX, binary, signal};
use bindery_tests::skip;
use rustix::process::Signal;

use crate::support::*;

const NOBODY: u32 = 65534;

fn with_certificate(cluster: &ProcessCluster, node: &Node, owner: &str, arguments: &[&str]) -> Output {
    let mut command = bindery(arguments);
    command.args(["--endpoint", &node.grpc.to_string(), "--ca", "ca.crt", "--cert", "tls.crt", "--key", "tls.key"]);
    command.current_dir(cluster.certificates().join(owner)).output().unwrap()
}

fn with_password(cluster: &ProcessCluster, endpoint: &str, arguments: &[&str]) -> Output {
    let mut command = bindery(arguments);
    command.args(["--endpoint", endpoint, "--user", ADMIN_DN, "--password-file", "admin-password"]);
    command.current_dir(cluster.path()).output().unwrap()
}

fn client_tls(cluster: &ProcessCluster, owner: Option<&str>) -> ClientTls {
    let folder = cluster.certificates();
    let pair = |owner| KeyPair::read(&folder.join(owner).join("tls.crt"), &folder.join(owner).join("tls.key")).unwrap();
    ClientTls::new(&Authorities::read(&folder.join("ca.crt")).unwrap(), owner.map(pair)).unwrap()
}

fn serial(cluster: &ProcessCluster, owner: &str) -> String {
    let shown = bindery(&["certs", "show"]).arg(cluster.certificates().join(owner).join("tls.crt")).output().unwrap();
    text(&shown).split_whitespace().last().unwrap().to_owned()
}

#[test]
fn u111_administrative_commands_are_logged_with_caller_and_origin() {
    let options = ClusterOptions { tls: true, extra: "[log]\nlevel = \"error\"".into(), ..single() };
    let cluster = loaded(options, &people(1));
    let node = &cluster.nodes[0];
    node.admin_ok(&["passwd", &dn("u0"), "--new-password-file", &file(node, "new", "never-in-a-log")]);
    node.admin_ok(&["access", "preset", "anonymous-posix"]);
    fails(&node.admin(&["member", "remove", "node9"]), "not a member");
    succeeds(&with_certificate(&cluster, node, "admin", &["dump"]), "");
    let by_password = ["index", "add", "title", "eq", "--ca", "certs/ca.crt"];
    succeeds(&with_password(&cluster, &node.grpc.to_string(), &by_password), "");
    let (log, uid) = (node.output(), format!("uid {}", rustix::process::getuid().as_raw()));
    for parts in [
        ["SetPassword", &dn("u0"), &uid, "admin.sock"],
        ["ChangeConfig", "access.preset anonymous-posix", &uid, "Ok"],
        ["RemoveMember", "node9", &uid, "FailedPrecondition"],
        ["Dump", "/admin/admin", "127.0.0.1", "Ok"],
        ["AddIndexes", "title", ADMIN_DN, "127.0.0.1"],
    ] {
        assert_eq!(
            log.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count(),
            1,
            "{parts:?}\n{log}"
        );
    }
    assert!(!log.contains("never-in-a-log"));
}

#[test]
fn u111_the_access_log_can_be_limited_to_changes() {
    let cluster = loaded(single(), &people(1));
    cluster.nodes[0].admin_ok(&["config", "set", "log.access", "changes"]);
    eventually(&cluster.nodes[0], |node| {
        Client::admin(node.ldap).unwrap().add_person(SUFFIX, "logged").unwrap();
        node.output().contains("uid=logged")
    });
    login(&cluster.nodes[0], "u0");
    assert!(!cluster.nodes[0].output().contains("uid=u0"));
}

#[tokio::test]
async fn u130_a_removed_node_stays_out_until_it_is_added_again() {
    let mut cluster = loaded(with_tls(), &people(1));
    cluster.nodes[0].admin_ok(&["member", "remove", "node3"]);
    let restart_empty = |node: &mut Node| {
        node.kill();
        node.wipe();
        node.start();
    };
    restart_empty(&mut cluster.nodes[2]);
    eventually(&cluster.nodes[2], |node| {
        assert_eq!(found(node, "(uid=*)"), None);
        node.output().contains("admit it again with: bindery member add node3")
    });

    let (tls, address) = (client_tls(&cluster, Some("node3")), cluster.nodes[0].grpc.to_string());
    let connector = tower::service_fn(move |_| {
        let (tls, address) = (tls.clone(), address.clone());
        async move { tls.connect(&address, |_| Ok(())).await.map(hyper_util::rt::TokioIo::new) }
    });
    let channel = tonic::transport::Endpoint::from_static("http://node1").connect_with_connector_lazy(connector);
    let status: serde_json::Value =
        serde_json::from_str(&cluster.nodes[0].admin_ok(&["status", "-o", "json"])).unwrap();
    let vote = Some(Vote { term: 99, node: 3, committed: false });
    let mut request = tonic::Request::new(VoteRequest { vote, ..VoteRequest::default() });
    for (key, value) in
        [("bindery-cluster", status["cluster_id"].as_str().unwrap()), ("bindery-from", "3"), ("bindery-to", "1")]
    {
        request.metadata_mut().insert(key, value.parse().unwrap());
    }
    has(RaftClient::new(channel).vote(request).await.unwrap_err().message(), "does not know the sender as a member");

    cluster.nodes[1].admin_ok(&["member", "add", "node3", &cluster.nodes[2].grpc.to_string()]);
    eventually(&cluster.nodes[2], |node| found(node, "(uid=*)") == Some(1));
    // Now that the node is a member again, it can rejoin automatically after losing its disk.
    restart_empty(&mut cluster.nodes[2]);
    eventually(&cluster.nodes[2], |node| found(node, "(uid=*)") == Some(1));
}

/// The members refuse its calls, so it never learns of the later election.
#[test]
fn a_leader_that_was_removed_while_it_was_cut_off_stops() {
    let cluster = loaded(with_tls(), &people(1));
    let leader = cluster.leader();
    let (old, other) = (&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]);
    signal(old.pid(), Signal::STOP);
    eventually(other, |node| node.admin(&["member", "remove", &old.name]).status.success());
    // Answers that were already under way would tell it of the election.
    std::thread::sleep(Duration::from_secs(5));
    signal(old.pid(), Signal::CONT);
    eventually(old, |node| node.has_exited());
    has(&old.output(), "was removed from its cluster");
}

#[test]
fn u130_a_node_follows_a_leader_that_joined_while_it_was_down() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 4, ..with_tls() });
    let newcomer = cluster.nodes[3].grpc.to_string();
    for node in &mut cluster.nodes {
        edit_config(node, |config| {
            config
                .replace(&format!(", \"node4={newcomer}\""), "")
                .replace("expect = 4", "expect = 3")
                .replace("[grpc]", &format!("[grpc]\nadvertise = \"{}\"", node.grpc))
        });
        node.start();
    }
    eventually(&cluster.nodes[2], |node| answers(node, "/ready?write", 200, ""));
    cluster.nodes[2].stop();
    cluster.nodes[0].admin_ok(&["member", "add", "node4", &newcomer]);
    eventually(&cluster.nodes[0], |node| node.admin(&["leader", "transfer", "--to", "node4"]).status.success());
    load(&cluster.nodes[0], &people(1));
    cluster.nodes[2].start();
    eventually(&cluster.nodes[2], |node| found(node, "(uid=*)") == Some(1));
}

#[test]
fn a_backup_is_not_restored_under_a_name_that_it_revokes() {
    let mut cluster = loaded(with_tls(), &people(1));
    let (first, backup) = (&cluster.nodes[0], file(&cluster.nodes[0], "directory.bindery", ""));
    first.admin_ok(&["member", "remove", "node3"]);
    first.admin_ok(&["certs", "revoke", "node3"]);
    first.admin_ok(&["backup", &backup]);
    let mut restore = |n: usize| {
        let node = &mut cluster.nodes[n];
        node.kill();
        node.wipe();
        bindery(&["restore", &backup, "--config"]).arg(node.directory.join("bindery.toml")).output().unwrap()
    };
    fails(&restore(2), "the backup revokes the name node3");
    succeeds(&restore(1), "restored");
    assert!(!cluster.nodes[2].data().join("store").exists());
}

#[test]
fn u131_a_revoked_certificate_is_refused_at_once_on_all_nodes() {
    let cluster = loaded(with_tls(), &people(1));
    let first = &cluster.nodes[0];
    let status = |node, owner| with_certificate(&cluster, node, owner, &["status"]);
    has(&first.admin_ok(&["certs", "revoke", "admin", "--serial", &serial(&cluster, "viewer")]), "of admin");
    for node in &cluster.nodes {
        ["admin", "viewer"].iter().for_each(|owner| fails(&status(node, owner), "is revoked"));
    }
    fails(&first.admin(&["certs", "revoke", "node2"]), "member remove node2");

    // Revocation also closes a node's open connections. A new certificate lets it back in.
    first.admin_ok(&["leader", "transfer", "--to", "node1"]);
    let leaked = serial(&cluster, "node3");
    fails(&first.admin(&["certs", "revoke", &leaked]), "put --serial before it");
    succeeds(&first.admin(&["certs", "revoke", "--serial", &leaked[..6]]), "only the whole number");
    let shown = text(&bindery(&["certs", "show"]).arg(cluster.certificates().join("ca.crt")).output().unwrap());
    let authority = shown.split_whitespace().last().unwrap();
    succeeds(&first.admin(&["certs", "revoke", "--serial", authority]), "the CA's own number");
    succeeds(&first.admin(&["certs", "revoke", "--serial", &leaked]), "node3 uses this certificate, and is cut off");
    eventually(&cluster.nodes[2], |node| answers(node, "/ready?write", 503, "no leader"));
    fails(&first.admin(&["certs", "revoke", "--serial", &serial(&cluster, "node2")]), "would lose its quorum");
    Client::admin(first.ldap).unwrap().add_person(SUFFIX, "later").unwrap().ok();
    assert_eq!(found(&cluster.nodes[2], "(uid=later)"), Some(0));
    // A restart would not help either side.
    for (node, other) in [(first, "node3"), (&cluster.nodes[2], "node1, node2")] {
        has(&text(&node.admin(&["status"])), &format!("TLS fails at the address of {other}, where a node runs"));
    }
    let renew = |name| bindery(&["certs", "renew"]).arg(cluster.certificates()).arg(name).output().unwrap();
    fails(&renew("node9"), "has no certificate for");
    succeeds(&renew("node3"), "node3: new certificate");
    eventually(&cluster.nodes[2], |node| found(node, "(uid=later)") == Some(1));

    fails(&status(first, "viewer"), "is revoked");
    succeeds(&bindery(&["certs", "renew", "--all"]).arg(cluster.certificates()).output().unwrap(), "");
    succeeds(&status(first, "viewer"), "node1");
    succeeds(&first.admin(&["certs", "revoke", "--undo", "Admin"]), "Admin was not on the list");
    fails(&status(first, "admin"), "is revoked");
    first.admin_ok(&["certs", "revoke", "--undo", "admin"]);
    succeeds(&status(first, "admin"), "node1");
}

#[test]
fn a_revocation_does_not_count_on_a_voter_without_data() {
    let mut cluster = loaded(with_tls(), &people(1));
    cluster.nodes[0].admin_ok(&["leader", "transfer", "--to", "node1"]);
    let peers: Vec<_> = cluster.nodes[..2].iter().map(|node| format!("={}\"", node.grpc)).collect();
    let silent = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let emptied = &mut cluster.nodes[2];
    emptied.kill();
    emptied.wipe();
    has(&text(&cluster.nodes[0].admin(&["status"])), "restart it soon");
    // With outdated addresses, it never joins.
    for (peer, silent) in peers.iter().zip(&silent) {
        edit_config(&cluster.nodes[2], |config| config.replace(peer, &format!("={}\"", silent.local_addr().unwrap())));
    }
    cluster.nodes[2].start();
    let first = &cluster.nodes[0];
    eventually(first, |node| text(&node.admin(&["status"])).contains("3 of 3 nodes reachable"));
    fails(&first.admin(&["certs", "revoke", "--serial", &serial(&cluster, "node2")]), "would lose its quorum");
}

#[test]
fn certificate_files_that_would_prevent_a_restart_are_reported() {
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    let (node, certificates) = (&cluster.nodes[0], cluster.certificates());
    let is_reported = |node: &Node| text(&node.admin(&["healthcheck"])).contains("files of cluster.tls cannot be used");
    let (own, saved) = (certificates.join("node1/tls.crt"), certificates.join("saved"));
    std::fs::rename(&own, &saved).unwrap();
    copy(&certificates.join("admin/tls.crt"), &own);
    signal(node.pid(), Signal::HUP);
    eventually(node, is_reported);
    std::fs::rename(saved, own).unwrap();
    signal(node.pid(), Signal::HUP);
    eventually(node, |node| !is_reported(node));
}

#[test]
fn u132_without_tls_the_password_goes_only_to_a_node_on_this_machine() {
    let cluster = ProcessCluster::start(single());
    let address = cluster.nodes[0].grpc;
    succeeds(&with_password(&cluster, &format!("localhost:{}", address.port()), &["status"]), "node1");
    // Linux routes this address to loopback, but the command treats it as remote.
    let elsewhere = format!("0.0.0.0:{}", address.port());
    fails(&with_password(&cluster, &elsewhere, &["status"]), "--ca");
    succeeds(&with_password(&cluster, &elsewhere, &["status", "--send-clear-password"]), "node1");

    let with_tls = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    fails(&with_password(&with_tls, &with_tls.nodes[0].grpc.to_string(), &["status"]), "this node uses TLS");

    // Headers are compressed, so detect the password by the number of bytes sent.
    std::fs::write(cluster.path().join("admin-password"), "x".repeat(1000)).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let stranger = std::thread::spawn(move || {
        let is_clear = |stream: &TcpStream| {
            let mut first = [0];
            stream.peek(&mut first).is_ok() && first == *b"P"
        };
        listener.incoming().flatten().find(is_clear).unwrap().read_to_end(&mut Vec::new()).unwrap()
    });
    fails(&with_password(&cluster, &address, &["status", "--timeout", "3"]), "");
    let received = stranger.join().unwrap();
    assert!(received < 500, "{received} bytes");
}

#[test]
fn u136_another_local_user_can_neither_administer_nor_join_a_cluster_without_tls() {
    if !rustix::process::getuid().is_root() {
        return skip("acting as another user needs root");
    }
    let mut cluster = loaded(ClusterOptions::default(), &people(1));
    std::fs::set_permissions(cluster.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let program = cluster.path().join("bindery");
    succeeds(&Command::new("cp").arg(binary()).arg(&program).output().unwrap(), "");

    let demo = Demo::start(&cluster.path().join("demo"), &[]);
    let dump = ["dump", "--endpoint", &format!("127.0.0.1:{}", demo.port + 16_000)];
    fails(&Command::new(&program).args(dump).uid(NOBODY).output().unwrap(), "password");
    succeeds(&bindery(&dump).output().unwrap(), "uid=ada");
    has(&demo.output, "every user of this machine");
    drop(demo);

    let node = &mut cluster.nodes[2];
    has(&node.output(), "this cluster has no TLS");
    node.kill();
    node.wipe();
    std::os::unix::fs::chown(&node.directory, Some(NOBODY), None).unwrap();
    let mut as_nobody = Command::new("sh");
    as_nobody.args(["-c", "shift; exec \"$0\" \"$@\""]).arg(&program).uid(NOBODY);
    node.start_behind(as_nobody);
    eventually(node, |node| node.output().contains("must run as the same user"));
    assert_eq!(found(node, "(uid=*)"), None);
    fails(&cluster.nodes[0].admin(&["member", "add", "node3", &cluster.nodes[2].grpc.to_string()]), "same user");
}

#[tokio::test]
async fn u137_silent_connections_block_neither_health_checks_nor_administration() {
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    let (node, tls) = (&cluster.nodes[0], client_tls(&cluster, None));
    let mut silent_tls = Vec::new();
    for _ in 0..40 {
        silent_tls.push(tls.connect(&node.grpc.to_string(), |_| Ok(())).await.unwrap());
    }
    let addresses = [[node.http; 100].to_vec(), [node.grpc; 300].to_vec()].concat();
    let _silent: Vec<TcpStream> = addresses.into_iter().map(|address| TcpStream::connect(address).unwrap()).collect();
    std::thread::sleep(Duration::from_millis(200));
    assert!(answers(node, "/ready", 200, ""));
    succeeds(&with_password(&cluster, &node.grpc.to_string(), &["status", "--ca", "certs/ca.crt"]), "node1");
}

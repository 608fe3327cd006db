//! Metrics, health checks and logs.

use std::net::SocketAddr;
use std::time::Duration;

use bindery_tests::client::{Asked, Client, search};
use bindery_tests::http::{get, metric};
use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, ProcessCluster, SUFFIX};
use bindery_tests::support::{bindery, fails, file, wait_within};
use bindery_wire::oid::control;
use bindery_wire::request::ChangeOperation;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until the check for writes answers with `status`, and returns the text of that answer.
fn await_write_check(http: SocketAddr, status: u16) -> String {
    let mut answer = None;
    wait_within(TIMEOUT, &format!("the check for writes answers {status}"), || {
        answer = get(http, "/ready?write").ok().filter(|(own, _)| *own == status);
        answer.is_some()
    });
    answer.unwrap().1
}

#[test]
fn every_operation_is_counted_by_its_result() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let metrics = || get(node.http, "/metrics").unwrap().1;
    let before = metrics();
    let mut client = Client::admin(node.ldap).unwrap();
    client.add_suffix().unwrap().ok();
    client.add_person(SUFFIX, "ada").unwrap().ok();
    client.add_person(SUFFIX, "ada").unwrap().is(68);
    let dn = format!("uid=ada,{SUFFIX}");
    client.modify(&dn, &[(ChangeOperation::Replace, "description", &["x"])]).unwrap().ok();
    client.compare(&dn, "description", "x").unwrap().is(6);
    for _ in 0..5 {
        assert_eq!(client.search(&search(SUFFIX, "(uid=ada)")).unwrap().ok().entries.len(), 1);
    }
    client.add(&dn, &[("description", &[])]).unwrap().is(2);
    client.bind(&dn, "wrong").unwrap().is(49);
    let after = metrics();
    let grown = |labels: &str| {
        let name = format!("bindery_ldap_operations_total{{{labels}}}");
        metric(&after, &name).unwrap_or(0.0) - metric(&before, &name).unwrap_or(0.0)
    };
    for (labels, count) in [
        ("operation=\"add\",result=\"success\"", 2.0),
        ("operation=\"add\",result=\"entryAlreadyExists\"", 1.0),
        ("operation=\"add\",result=\"protocolError\"", 1.0),
        ("operation=\"modify\",result=\"success\"", 1.0),
        ("operation=\"compare\",result=\"compareTrue\"", 1.0),
        ("operation=\"search\",result=\"success\"", 5.0),
        ("operation=\"bind\",result=\"success\"", 1.0),
        ("operation=\"bind\",result=\"invalidCredentials\"", 1.0),
    ] {
        assert_eq!(grown(labels), count, "{labels}\n{after}");
    }
    let histogram = |suffix: &str| format!("bindery_ldap_operation_duration_seconds{suffix}");
    let added = metric(&after, &histogram("_count{operation=\"add\"}")).unwrap();
    assert_eq!(metric(&after, &histogram("_bucket{operation=\"add\",le=\"+Inf\"}")), Some(added));
    assert!(metric(&after, &histogram("_sum{operation=\"add\"}")).unwrap() > 0.0);
    assert_eq!(metric(&after, "bindery_raft_role{role=\"leader\"}"), Some(1.0));
    assert!(metric(&after, "bindery_history_bytes").unwrap() > metric(&before, "bindery_history_bytes").unwrap());
    let floor = metric(&after, "bindery_history_floor_timestamp_seconds").unwrap();
    assert!((floor - metric(&after, "process_start_time_seconds").unwrap()).abs() < 600.0, "{floor}");
    assert_eq!(metric(&after, "bindery_unfinished_reference_updates"), Some(0.0));
    assert!(metric(&after, "bindery_ldap_connections").unwrap() >= 1.0);
    assert!(metric(&after, "bindery_cache_hits_total").unwrap() > metric(&before, "bindery_cache_hits_total").unwrap());
}

#[test]
fn healthcheck_names_a_group_whose_url_is_unusable() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let mut client = Client::admin(node.ldap).unwrap();
    client.add_suffix().unwrap().ok();
    let (group, url) = (format!("cn=all,{SUFFIX}"), format!("ldap:///{SUFFIX}?mail?sub?(uid=*)"));
    client.add(&group, &[("objectClass", &["groupOfURLs"]), ("memberURL", &[&url])]).unwrap().ok();
    let found = node.finding("groups");
    assert!(found["level"] == "warning" && found["what"].as_str().unwrap().contains(&group), "{found}");
    client.modify(&group, &[(ChangeOperation::Replace, "memberURL", &[&url.replace("?mail?", "??")])]).unwrap().ok();
    assert_eq!(node.finding("groups")["level"], "ok");
}

#[test]
fn without_a_quorum_a_node_is_ready_only_for_reads() {
    let mut cluster = ProcessCluster::three();
    // A leader cannot tell from its Raft state alone that it is isolated.
    let alone = cluster.leader();
    let http = cluster.nodes[alone].http;
    Client::admin(cluster.nodes[alone].ldap).unwrap().add_suffix().unwrap().ok();
    assert_eq!(get(http, "/live").unwrap(), (200, "live\n".into()));
    assert_eq!(get(http, "/ready").unwrap(), (200, "ready\n".into()));
    assert_eq!(get(http, "/ready?write").unwrap().0, 200);
    assert_eq!(get(http, "/elsewhere").unwrap().0, 404);
    for other in (0..3).filter(|other| *other != alone) {
        cluster.nodes[other].kill();
    }
    let why = await_write_check(http, 503);
    assert!(why.contains("no leader"), "{why}");
    assert_eq!(get(http, "/ready").unwrap().0, 200);
    let node = &cluster.nodes[alone];
    assert!(node.admin(&["status", "--local"]).status.success());
    assert_eq!(node.admin(&["status", "--check"]).status.code(), Some(2));
    let mut client = Client::admin(node.ldap).unwrap();
    client.search(&search(SUFFIX, "(objectClass=*)")).unwrap().ok();
    let metrics = get(http, "/metrics").unwrap().1;
    assert_eq!(metric(&metrics, "bindery_reads_unconfirmed"), Some(1.0));
    assert!(metric(&metrics, "bindery_unconfirmed_reads_total").unwrap() > 0.0);

    // Nor can a follower, when both other nodes fail together.
    for other in (0..3).filter(|other| *other != alone) {
        cluster.nodes[other].start();
    }
    cluster.wait_ready(TIMEOUT);
    let alone = (cluster.leader() + 1) % 3;
    let http = cluster.nodes[alone].http;
    await_write_check(http, 200);
    for other in (0..3).filter(|other| *other != alone) {
        cluster.nodes[other].kill();
    }
    await_write_check(http, 503);
    assert_eq!(get(http, "/ready").unwrap().0, 200);
}

#[test]
fn writes_and_refused_commands_are_logged_at_any_level() {
    let extra = "[log]\nlevel = \"error\"".to_owned();
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, extra, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "log.access", "changes"]);
    let mut client = Client::admin(node.ldap).unwrap();
    let asked = [Asked::new(control::TRANSACTION, |out| out.push(b'1'))];
    wait_within(TIMEOUT, "a line for the write", || {
        client.with(&asked, |client| client.delete(SUFFIX)).is(53);
        node.output().contains(&format!("delete \"{SUFFIX}\" in a transaction"))
    });
    let (endpoint, password) = (node.grpc.to_string(), file(node, "password", "wrong"));
    let dump = ["dump", "--endpoint", &endpoint, "--user", ADMIN_DN, "--password-file", &password];
    fails(&bindery(&dump).output().unwrap(), "wrong administrator name");
    let log = node.output();
    assert!(log.lines().any(|line| line.contains("\"Dump\"") && line.contains("outcome=Unauthenticated")), "{log}");
}

#[test]
fn no_secret_is_ever_logged() {
    const SECRETS: [&str; 5] = ["Correct-Horse", "Battery-Staple", "Wrong-Guess", "Sought-Hash", "New-Admin-Secret"];
    let extra = "[log]\nformat = \"json\"\nlevel = \"debug\"".to_owned();
    let mut cluster = ProcessCluster::prepare(ClusterOptions { extra, ..ClusterOptions::default() });
    // One node also logs its libraries' debug output. On all nodes, that would disrupt elections.
    let config = cluster.nodes[0].directory.join("bindery.toml");
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, text.replace("level = \"debug\"", "level = \"debug,bindery=debug\"")).unwrap();
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_ready(Duration::from_secs(60));
    // Use a follower, so that secrets are also forwarded between nodes.
    let node = &cluster.nodes[(cluster.leader() + 1) % cluster.nodes.len()];
    node.admin_ok(&["config", "set", "log.access", "on"]);
    wait_within(TIMEOUT, "the access log is on", || node.output().contains("the access log is on"));

    let mut client = Client::admin(node.ldap).unwrap();
    client.add_suffix().unwrap().ok();
    client.add_person(SUFFIX, "ada").unwrap().ok();
    let dn = format!("uid=ada,{SUFFIX}");
    client.modify(&dn, &[(ChangeOperation::Add, "userPassword", &[SECRETS[0]])]).unwrap().ok();
    client.modify(&dn, &[(ChangeOperation::Replace, "userPassword;x-old", &[SECRETS[1]])]).unwrap();
    client.compare(&dn, "userPassword", SECRETS[2]).unwrap();
    client.search(&search(SUFFIX, &format!("(&(uid=ada)(userPassword={}))", SECRETS[3]))).unwrap().ok();
    client
        .search(&search(SUFFIX, &format!("(|(userPassword=*{}*)(:caseExactMatch:={}))", SECRETS[3], SECRETS[3])))
        .unwrap();
    Client::bound(node.ldap, &dn, SECRETS[0]).unwrap();
    let _ = Client::bound(node.ldap, &dn, SECRETS[2]);
    let new = cluster.path().join("new-password");
    std::fs::write(&new, SECRETS[4]).unwrap();
    node.admin_ok(&["passwd", ADMIN_DN, "--new-password-file", new.to_str().unwrap()]);

    let log = cluster.output();
    let lines: Vec<serde_json::Value> = node
        .output()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
        .collect();
    let access: Vec<_> = lines.iter().filter(|line| line["target"] == "bindery::access").collect();
    let told = |operation: &str| {
        access.iter().any(|line| line["message"].as_str().is_some_and(|message| message.starts_with(operation)))
    };
    for operation in ["add", "modify", "compare", "search", "bind"] {
        assert!(told(operation), "{operation} is not in the access log");
    }
    assert!(log.contains("<hidden>"));
    // Look for each secret as text and as debug-printed bytes, and for the prefix of its hash.
    let bytes = SECRETS.map(|secret| format!("{:?}", secret.as_bytes()).trim_matches(['[', ']']).to_owned());
    for secret in SECRETS.into_iter().chain(bytes.iter().map(String::as_str)).chain(["$argon2"]) {
        let found = log.lines().find(|line| line.contains(secret));
        assert!(found.is_none(), "{secret} appears in the log: {found:?}");
    }

    node.admin_ok(&["config", "unset", "log.access"]);
    wait_within(TIMEOUT, "the access log is off", || node.output().contains("the access log is off"));
    let before = node.output().matches("bindery::access").count();
    client.search(&search(SUFFIX, "(uid=ada)")).unwrap().ok();
    assert_eq!(node.output().matches("bindery::access").count(), before);
}

//! `bindery verify` identifies a diverged replica, which refuses strict reads until it is
//! repaired.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bindery_proto::admin::FetchSnapshotRequest;
use bindery_proto::admin::peer_client::PeerClient;
use bindery_store::{OsFiles, Store, StoreOptions, TreeId};
use bindery_tests::client::{Client, Search, search};
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX};
use bindery_tests::support::metric;

/// The tree of entries.
const ENTRIES: TreeId = TreeId(1);

/// Alters one entry in a stopped node's store, keeping all checksums valid.
fn falsify(node: &Node, was: &[u8], is: &[u8]) {
    let path = node.data().join("store").join("store");
    let store = Store::open(Arc::new(OsFiles), &path, StoreOptions::default()).expect("the store");
    let view = store.view();
    let mut cursor = view.cursor(ENTRIES);
    let mut found = cursor.seek_first().expect("a record");
    while found {
        if let Some(at) = cursor.value().windows(was.len()).position(|part| part == was) {
            let mut value = cursor.value().to_vec();
            value[at..at + is.len()].copy_from_slice(is);
            let mut txn = store.begin();
            txn.put(ENTRIES, cursor.key(), &value).expect("a put");
            txn.commit(&view.label()).expect("a commit");
            store.checkpoint().expect("a checkpoint");
            return;
        }
        found = cursor.next().expect("a record");
    }
    panic!("no entry has {was:?}");
}

fn strict() -> Search {
    search(SUFFIX, "(uid=victim)").strict()
}

/// Returns three nodes, the last of which has a falsified entry.
fn diverged_cluster() -> ProcessCluster {
    // Use long timeouts, so that a leader on a busy host does not look dead.
    let extra = "[raft]\nelection_ms = [1000, 2000]\n".to_owned();
    let mut cluster = ProcessCluster::start(ClusterOptions { extra, ..ClusterOptions::default() });
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a connection");
    client.add_suffix().expect("an answer").ok();
    for uid in ["one", "victim", "two"] {
        client.add_person(SUFFIX, uid).expect("an answer").ok();
    }
    let told = cluster.nodes[1].admin_ok(&["verify"]);
    assert_eq!(told.matches("same").count(), 3, "{told}");

    cluster.nodes[2].stop();
    falsify(&cluster.nodes[2], b"victim", b"villan");
    cluster.nodes[2].start();
    cluster.wait_ready(Duration::from_secs(30));
    cluster
}

#[test]
fn a_diverged_replica_is_reported_refuses_strict_reads_and_is_repaired() {
    let cluster = diverged_cluster();
    // Bind first: the node refuses binds too, once it knows that it differs.
    let mut there = Client::admin(cluster.nodes[2].ldap).expect("a connection");
    let told = cluster.nodes[0].admin(&["verify", "-o", "json"]);
    assert_eq!(told.status.code(), Some(1), "{told:?}");
    let report: serde_json::Value = serde_json::from_slice(&told.stdout).expect("JSON");
    let states: Vec<_> = report["replicas"].as_array().expect("replicas").iter().map(|one| &one["state"]).collect();
    assert_eq!(states, ["same", "same", "differs"], "{report}");
    assert_eq!(report["replicas"][2]["differs"], serde_json::json!(["entries"]), "{report}");

    // The node detects the divergence itself, and refuses reads so that clients fail over.
    let until = Instant::now() + Duration::from_secs(20);
    loop {
        let code = there.search(&strict()).expect("an answer").outcome.code;
        if code == 52 {
            break;
        }
        assert!(Instant::now() < until, "the node still serves strict reads: {code}");
        std::thread::sleep(Duration::from_millis(100));
    }
    assert!(cluster.nodes[0].admin_ok(&["status"]).contains("verify --repair"));
    assert_eq!([1, 2].map(|at| metric(&cluster.nodes[at], "bindery_diverged")), [0.0, 1.0]);

    let leadership = || cluster.nodes[0].admin_ok(&["leader", "show", "-o", "json"]);
    let before = leadership();
    let told = cluster.nodes[0].admin_ok(&["verify", "--repair"]);
    assert_eq!(told.matches("same").count(), 3, "{told}");
    assert_eq!(leadership(), before, "the repair of a follower needs no election");
    let until = Instant::now() + Duration::from_secs(20);
    while there.search(&strict()).expect("an answer").outcome.code != 0 {
        assert!(Instant::now() < until, "the repaired node still refuses reads");
        std::thread::sleep(Duration::from_millis(100));
    }
    cluster.equal_dumps();
    let mut client = Client::admin(cluster.nodes[0].ldap).expect("a connection");
    client.add_person(SUFFIX, "three").expect("an answer").ok();
    cluster.equal_dumps();
}

#[test]
fn a_diverged_leader_hands_over_for_its_repair() {
    let cluster = diverged_cluster();
    cluster.nodes[0].admin_ok(&["leader", "transfer", "--to", "node3"]);
    let told = cluster.nodes[0].admin_ok(&["verify", "--repair"]);
    assert_eq!(told.matches("same").count(), 3, "{told}");
    assert_ne!(cluster.leader(), 2);
}

/// The leader answers all writes from its own data. A copy would give the wrong data a majority.
#[test]
fn a_diverged_node_neither_leads_nor_copies_its_data() {
    let cluster = diverged_cluster();
    cluster.nodes[0].admin_ok(&["leader", "transfer", "--to", "node3"]);
    assert_eq!(cluster.nodes[0].admin(&["verify"]).status.code(), Some(1));
    let until = Instant::now() + Duration::from_secs(20);
    while cluster.leader() == 2 {
        assert!(Instant::now() < until, "the diverged node still leads");
        std::thread::sleep(Duration::from_millis(100));
    }
    let fetch = async |node: &Node| {
        let mut peer = PeerClient::connect(format!("http://{}", node.grpc)).await.expect("a connection");
        peer.fetch_snapshot(FetchSnapshotRequest::default()).await.err()
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    assert!(runtime.block_on(fetch(&cluster.nodes[1])).is_none());
    let refusal = runtime.block_on(fetch(&cluster.nodes[2])).expect("a refusal");
    assert!(refusal.message().contains("differs"), "{refusal}");
}

/// A restore would lose every write since the backup, although two nodes hold the right data.
#[test]
fn a_repair_asks_for_the_absent_member_that_would_break_a_tie() {
    let mut cluster = diverged_cluster();
    cluster.nodes[1].stop();
    cluster.leader();
    let refused = cluster.nodes[0].admin(&["verify", "--repair"]);
    let advice = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(advice.contains("bring back") && !advice.contains("backup"), "{advice}");
    bindery_tests::support::eventually(&cluster.nodes[0], |node| node.output().contains("no majority shows"));

    cluster.nodes[1].start();
    // Wait for this node only: the diverged one may refuse binds by now.
    cluster.nodes[1].wait_ready(Instant::now() + Duration::from_secs(30));
    let told = cluster.nodes[0].admin_ok(&["verify", "--repair"]);
    assert_eq!(told.matches("same").count(), 3, "{told}");
    let dump = cluster.nodes[0].admin_ok(&["dump"]);
    assert!(dump.contains("victim") && !dump.contains("villan"), "{dump}");
}

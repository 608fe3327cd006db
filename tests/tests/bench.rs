//! Tests of the load generator, `bindery bench`.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bindery_tests::client::{Client, search};
use bindery_tests::peons;
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX, binary, signal};
use bindery_tests::support::{dn, fails, loaded, people, single, wait_until};
use rustix::process::Signal;
use serde_json::Value;

/// Starts one node that holds `count` people of the benchmark.
fn with_people(count: usize) -> ProcessCluster {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let ldif = cluster.path().join("people.ldif");
    peons::people(count, &ldif);
    cluster.nodes[0].admin_ok(&["load", ldif.to_str().expect("UTF-8")]);
    cluster
}

#[test]
fn test008_leaves_nothing_behind_and_a_rate_limits_the_requests() {
    let cluster = with_people(100);
    let node = &cluster.nodes[0];
    let bench = |arguments: &[&str]| -> Vec<Value> {
        let common = ["--people", "100", "--seconds", "1", "-o", "json", "--url", &node.ldap.to_string()];
        let output = Command::new(binary()).arg("bench").args(arguments).args(common).output().expect("bindery runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::Deserializer::from_slice(&output.stdout).into_iter().map(|line| line.expect("JSON")).collect()
    };
    let (before, outcomes) = (node.admin_ok(&["dump"]), bench(&["test008"]));
    assert_eq!(outcomes.iter().map(|own| &own["kind"]).collect::<Vec<_>>(), ["read", "search", "add", "rename"]);
    assert!(outcomes.iter().all(|own| own["refused"] == 0 && own["operations"].as_u64() > Some(8)), "{outcomes:#?}");
    assert_eq!(node.admin_ok(&["dump"]), before);
    let paced = &bench(&["search", "--connections", "2", "--rate", "50"])[0];
    assert!((10..=52).contains(&paced["operations"].as_u64().expect("a number")), "{paced}");
}

#[test]
fn the_soft_limit_of_open_files_does_not_limit_the_connections() {
    let cluster = loaded(single(), &people(1));
    let bench = r#"ulimit -Sn 32 && exec "$0" bench search --connections 64 --seconds 1 --url "$1" --user "$2""#;
    let url = cluster.nodes[0].ldap.to_string();
    let output = Command::new("sh").args(["-c", bench]).arg(binary()).args([url, dn("u0")]).output().expect("sh runs");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_rate_of_refusals_comes_with_a_warning() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let arguments = "bench search --base o=missing --connections 1 --seconds 1 -o json --url".split(' ');
    let output = Command::new(binary()).args(arguments).arg(cluster.nodes[0].ldap.to_string()).output();
    let output = output.expect("bindery runs");
    let warning = String::from_utf8_lossy(&output.stderr);
    // Scripts for the first release expect status 0, and read the count of refusals.
    assert!(output.status.success() && warning.contains("the rate includes refused requests: 32"), "{warning}");
    let outcome: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(outcome["refused"], outcome["operations"]);
}

#[test]
fn figures_that_would_mislead_come_with_a_warning() {
    let cluster = with_people(100);
    let node = &cluster.nodes[0];
    let warnings = |arguments: &str| {
        let common = ["--connections", "1", "--seconds", "1", "--url", &node.ldap.to_string()];
        let output = Command::new(binary()).arg("bench").args(arguments.split(' ')).args(common).output();
        let output = output.expect("bindery runs");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy_owned(output.stderr)
    };
    for (arguments, warning) in [
        ("auth --people 101", "check --people"),
        ("read --people 101", "check --people"),
        ("search --people 100 --rate 10000000", "--rate was not reached"),
        ("search --people 100 --of bind", "only to \"bench curve\""),
        ("search --people 100 --save unused", "only to \"bench curve\""),
    ] {
        let printed = warnings(arguments);
        assert!(printed.contains(warning) && printed.lines().count() == 1, "{arguments}: {printed}");
    }
    assert_eq!(warnings("auth --people 100 --rate 1"), "");
}

/// Each stall catches only one request in flight, but half of all requests fall due during stalls.
#[test]
fn a_stall_counts_for_all_requests_that_fall_due_during_it() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let (node, arguments) = (&cluster.nodes[0], "bench search --connections 1 --rate 100 --seconds 3 -o json --url");
    let mut bench = Command::new(binary());
    bench.args(arguments.split(' ')).arg(node.ldap.to_string()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut bench = bench.spawn().expect("bindery runs");
    while bench.try_wait().expect("waitable").is_none() {
        for own in [Signal::STOP, Signal::CONT] {
            signal(node.pid(), own);
            std::thread::sleep(Duration::from_millis(300));
        }
    }
    let output = bench.wait_with_output().expect("an output");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let outcome: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert!(outcome["latency_ms"]["p90"].as_f64() > Some(100.0), "{outcome}");
}

#[test]
fn a_stall_that_outlasts_the_measurement_counts_too() {
    let cluster = with_people(1);
    let node = &cluster.nodes[0];
    let bench = start_adding(node, "rename --connections 1 --rate 100 --seconds 5 -o json");
    // The one request that the stall catches must be lost among the quick ones.
    std::thread::sleep(Duration::from_millis(500));
    signal(node.pid(), Signal::STOP);
    std::thread::sleep(Duration::from_secs(5));
    signal(node.pid(), Signal::CONT);
    let output = bench.wait_with_output().expect("an output");
    let outcome: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert!(outcome["latency_ms"]["p90"].as_f64() > Some(1000.0), "{outcome}");
}

#[test]
fn an_interrupted_benchmark_leaves_nothing_behind() {
    let cluster = with_people(100);
    let node = &cluster.nodes[0];
    let before = node.admin_ok(&["dump"]);
    for (arguments, interruption) in [("rename --rate 2", Signal::INT), ("test008 --people 100", Signal::TERM)] {
        let bench = start_adding(node, &format!("{arguments} --seconds 600"));
        signal(bench.id(), interruption);
        fails(&bench.wait_with_output().expect("an output"), "interrupted\n");
        assert_eq!(node.admin_ok(&["dump"]), before, "{arguments}");
    }
}

/// Starts `bindery bench`, and waits until it has added an entry.
fn start_adding(node: &Node, arguments: &str) -> Child {
    let mut bench = Command::new(binary());
    bench.arg("bench").args(arguments.split(' ')).args(["--url", &node.ldap.to_string()]);
    let bench = bench.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("bindery runs");
    let (mut client, added) = (Client::admin(node.ldap).expect("a login"), search(SUFFIX, "(uid=bench.*)"));
    wait_until("the benchmark adds an entry", || !client.search(&added).expect("an answer").entries.is_empty());
    bench
}

/// A 128 MiB node accepts a few hundred connections, which may be fewer than ten times the number
/// at peak throughput.
#[test]
fn a_curve_runs_past_the_peak_or_to_the_connection_limit() {
    let cluster = with_people(500);
    let (node, save) = (&cluster.nodes[0], cluster.path().join("curve"));
    // Every connection binds, so pick a user with a cheap password hash.
    let found = Client::admin(node.ldap)
        .and_then(|mut client| client.search(&search(SUFFIX, "(uid=user.7)")))
        .expect("an answer");
    let password = cluster.path().join("password");
    std::fs::write(&password, "secret7").expect("a file");
    let (url, user) = (node.ldap.to_string(), found.entries[0].dn.clone());
    let output = Command::new(binary())
        .args([
            "bench",
            "curve",
            "--people",
            "500",
            "--seconds",
            "1",
            "-o",
            "json",
            "--url",
            &url,
            "--user",
            &user,
            "--save",
        ])
        .arg(&save)
        .arg("--password-file")
        .arg(&password)
        .output()
        .expect("bindery runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let curve: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let points = curve["points"].as_array().expect("points");
    let connections = |point: &Value| point["connections"].as_u64().expect("a number");
    let rate = |point: &Value| point["rate_per_s"].as_f64().expect("a number");
    let peak = points.iter().max_by(|a, b| rate(a).total_cmp(&rate(b))).expect("a point");
    let past = connections(points.last().expect("a point")) >= 10 * connections(peak);
    let ended = String::from_utf8_lossy(&output.stderr).contains("takes fewer than");
    assert!(past != ended, "{curve:#}");
    assert!(points.iter().all(|point| point["refused"] == 0), "{curve:#}");
    let saved = std::fs::read(save.with_extension("json")).expect("a file");
    assert_eq!(serde_json::from_slice::<Value>(&saved).expect("JSON"), curve);
    assert!(std::fs::read_to_string(save.with_extension("svg")).expect("a file").starts_with("<svg"));
}

//! Tests `deploy/monitoring` against a real cluster and Prometheus. The rules must be valid, their
//! metrics must exist, and every dashboard panel must have data.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, search};
use bindery_tests::http::get;
use bindery_tests::ports::free_port;
use bindery_tests::process::{ClusterOptions, ProcessCluster, SUFFIX};
use bindery_tests::skip;
use bindery_tests::support::{eventually, loaded, metric, people, single};
use serde_json::Value;

/// The time allowed for Prometheus to collect enough samples for rates.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(60);

fn monitoring() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/monitoring")
}

/// Returns whether Prometheus is installed, and prints a skip message if not.
fn has_prometheus() -> bool {
    let found = ["promtool", "prometheus"].iter().all(|program| {
        Command::new(program).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok()
    });
    if !found {
        skip("promtool and prometheus are not installed (Debian's package prometheus)");
    }
    found
}

fn promtool(arguments: &[&str], input: Option<&str>) {
    let mut command = Command::new("promtool");
    command
        .args(arguments)
        .current_dir(monitoring())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .stdin(Stdio::piped());
    let mut child = command.spawn().expect("promtool runs");
    let mut stdin = child.stdin.take().expect("piped");
    std::io::Write::write_all(&mut stdin, input.unwrap_or_default().as_bytes()).expect("promtool reads");
    drop(stdin);
    let output = child.wait_with_output().expect("promtool ends");
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "promtool {arguments:?}: {}", String::from_utf8_lossy(&said));
}

#[test]
fn the_alert_rules_pass_promtool() {
    if has_prometheus() {
        promtool(&["check", "rules", "alerts.yml"], None);
        promtool(&["test", "rules", "alerts_test.yml"], None);
        promtool(&["check", "config", "--syntax-only", "prometheus.yml"], None);
    }
}

#[test]
fn every_alert_is_explained_and_tested() {
    let cases = std::fs::read_to_string(monitoring().join("alerts_test.yml")).expect("cases");
    let rules = std::fs::read_to_string(monitoring().join("alerts.yml")).expect("rules");
    let readme = std::fs::read_to_string(monitoring().join("../README.md")).expect("README");
    let table: String = readme.lines().filter(|line| line.starts_with("| Bindery")).collect();
    for alert in rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(table.contains(alert), "deploy/README.md does not say what to do about {alert}");
        assert!(cases.contains(&format!("alertname: {alert}\n")), "alerts_test.yml never makes {alert} fire");
    }
}

/// A Prometheus that scrapes a cluster every second.
struct Prometheus {
    child: Child,
    address: SocketAddr,
}

impl Prometheus {
    fn start(cluster: &ProcessCluster) -> Prometheus {
        let targets: Vec<String> = cluster.nodes.iter().map(|node| format!("'{}'", node.http)).collect();
        let config = format!(
            "global: {{scrape_interval: 1s, evaluation_interval: 1s}}\nrule_files: ['{}']\n\
             scrape_configs: [{{job_name: bindery, static_configs: [{{targets: [{}]}}]}}]\n",
            monitoring().join("alerts.yml").display(),
            targets.join(", ")
        );
        let file = cluster.path().join("prometheus.yml");
        std::fs::write(&file, config).expect("configuration file");
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let child = Command::new("prometheus")
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", cluster.path().join("prometheus").display()))
            .arg(format!("--web.listen-address={address}"))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("prometheus starts");
        Prometheus { child, address }
    }

    /// Runs a query. Returns `None` if Prometheus is not responding yet.
    fn query(&self, expression: &str) -> Option<Result<Vec<Value>, String>> {
        let encoded: String = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let (_, body) = get(self.address, &format!("/api/v1/query?query={encoded}")).ok()?;
        let answer: Value = serde_json::from_str(&body).ok()?;
        Some(match answer["data"]["result"].as_array() {
            Some(found) => Ok(found.clone()),
            None => Err(answer["error"].to_string()),
        })
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the metric names in an expression.
fn names(expression: &str) -> BTreeSet<String> {
    let words = expression.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    words.filter(|word| word.starts_with("bindery_") || word.starts_with("process_")).map(str::to_owned).collect()
}

/// Generates writes, searches and failed binds on every node.
fn work(cluster: &ProcessCluster, round: usize) {
    for node in &cluster.nodes {
        let mut client = Client::admin(node.ldap).expect("the node serves");
        let uid = format!("{}-{round}", node.name);
        client.add_person(SUFFIX, &uid).expect("answered").ok();
        client.search(&search(SUFFIX, &format!("(uid={uid})"))).expect("answered").ok();
        client.bind(&format!("uid={uid},{SUFFIX}"), "wrong").expect("answered").is(49);
    }
}

#[test]
fn every_panel_has_data_and_every_rule_has_metrics() {
    if !has_prometheus() {
        return;
    }
    let extra = "[raft]\ncheckpoint_s = 2\n".to_owned();
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, extra, ..ClusterOptions::default() });
    cluster.nodes[0].admin_ok(&["backup", cluster.path().join("backup").to_str().expect("UTF-8")]);
    Client::admin(cluster.nodes[0].ldap).expect("the node serves").add_suffix().expect("answered").ok();
    work(&cluster, 0);
    let mut metrics = String::new();
    for node in &cluster.nodes {
        let text = get(node.http, "/metrics").expect("answered").1;
        promtool(&["check", "metrics"], Some(&text));
        metrics.push_str(&text);
    }
    let exists = |name: &str| metrics.contains(&format!("\n{name} ")) || metrics.contains(&format!("\n{name}{{"));
    let rules = std::fs::read_to_string(monitoring().join("alerts.yml")).expect("rules");
    for expression in rules.lines().filter_map(|line| line.trim().strip_prefix("expr: ")) {
        for name in names(expression) {
            assert!(exists(&name), "{name}, which a rule uses, is not exported");
        }
    }

    let prometheus = Prometheus::start(&cluster);
    let dashboard = std::fs::read_to_string(monitoring().join("dashboard.json")).expect("dashboard");
    let dashboard: Value = serde_json::from_str(&dashboard).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels");
    // Otherwise a figure outlives its series, and a dead node still shows as the leader.
    for panel in panels.iter().filter(|panel| panel["type"] == "stat") {
        assert_eq!(panel["targets"][0]["instant"], true, "{}", panel["title"]);
    }
    let mut waiting: Vec<(String, String)> = panels
        .iter()
        .flat_map(|panel| panel["targets"].as_array().into_iter().flatten().map(move |target| (panel, target)))
        .map(|(panel, target)| {
            let expression = target["expr"].as_str().expect("an expression");
            let expression = expression.replace("$__rate_interval", "10s").replace("$instance", ".*");
            (panel["title"].to_string(), expression)
        })
        .collect();
    assert!(waiting.len() > 20);
    let end = Instant::now() + SCRAPE_TIMEOUT;
    for round in 1.. {
        work(&cluster, round);
        waiting.retain(|(title, expression)| match prometheus.query(expression) {
            Some(Ok(found)) => found.is_empty(),
            Some(Err(error)) => panic!("{title}: {expression}: {error}"),
            None => true,
        });
        if waiting.is_empty() {
            break;
        }
        assert!(Instant::now() < end, "panels without data: {waiting:#?}");
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// Otherwise `BinderyCheckpointOverdue` blames the disk of a node that merely applies nothing.
#[test]
fn a_checkpoint_leaves_nothing_to_replay() {
    let cluster = loaded(ClusterOptions { extra: "[raft]\ncheckpoint_s = 1\n".to_owned(), ..single() }, &people(1));
    let node = &cluster.nodes[0];
    Client::admin(node.ldap).expect("the node serves").add_person(SUFFIX, "late").expect("answered").ok();
    eventually(node, |node| metric(node, "bindery_checkpoint_behind_entries") == 0.0);
}

//! `bindery history` and `bindery watch`.

mod ldif;

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use bindery_tests::client::Client;
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, SUFFIX, binary};
use bindery_tests::support::{eventually, succeeds, wait_until};
use bindery_wire::request::ChangeOperation::Replace;
use serde_json::{Value, json};

const PEOPLE: &str = "ou=people,dc=example,dc=com";
const ADA: &str = "uid=ada,ou=people,dc=example,dc=com";
const BOB: &str = "uid=bob,ou=people,dc=example,dc=com";
/// Enough for an election on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

fn start(nodes: usize) -> (ProcessCluster, Client) {
    let cluster = ProcessCluster::start(ClusterOptions { nodes, ..ClusterOptions::default() });
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    client.add_suffix().unwrap().ok();
    client.add(PEOPLE, &[("objectClass", &["organizationalUnit"])]).unwrap().ok();
    for uid in ["ada", "bob"] {
        client.add_person(PEOPLE, uid).unwrap().ok();
    }
    (cluster, client)
}

fn history(node: &Node, arguments: &[&str]) -> Vec<Value> {
    let text = node.admin_ok(&[&["history", "-o", "json"], arguments].concat());
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn text<'a>(change: &'a Value, field: &str) -> &'a str {
    change[field].as_str().unwrap()
}

fn kinds(node: &Node, arguments: &[&str]) -> String {
    history(node, arguments).iter().map(|change| text(change, "kind")).collect::<Vec<_>>().join(" ")
}

/// Runs a command that must exit with `status`, and returns its standard error.
fn stderr(node: &Node, arguments: &[&str], status: i32) -> String {
    let output = node.admin(arguments);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(status), "{arguments:?}: {said}");
    said
}

fn file(node: &Node, name: &str, content: &str) -> String {
    let path = node.directory.join(name);
    std::fs::write(&path, content).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn the_history_of_a_name_follows_renames_and_includes_deleted_entries() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    client.delete(ADA).unwrap().ok();
    client.add_person(PEOPLE, "ada").unwrap().ok();
    client.modify_dn(ADA, "uid=eve", true, None).unwrap().ok();
    let eve = format!("uid=eve,{PEOPLE}");
    client.modify(&eve, &[(Replace, "sn", &["a\u{1b}[2Jb"])]).unwrap().ok();
    assert_eq!(kinds(node, &["UID=Ada, ou=People,dc=example,dc=com"]), "add delete add rename modify");
    assert_eq!(kinds(node, &[&eve, "--since", "1h", "--by", &ADMIN_DN.to_uppercase()]), "add rename modify");
    assert_eq!(kinds(node, &["--by", BOB]), "");

    let last = history(node, &[&eve]).pop().unwrap();
    assert_eq!((text(&last, "by"), text(&last, "node")), (ADMIN_DN, node.name.as_str()));
    assert!(text(&last, "client").contains("127.0.0.1"), "{last}");
    assert_eq!(last["attributes"][0]["removed"], json!(["ada"]));
    assert_eq!(kinds(node, &[&eve, "--until", text(&last, "time")]), "add rename");
    assert_eq!(kinds(node, &["--change", &last["index"].to_string()]), "modify");
    assert_eq!(node.admin(&["history", "--change", "4711", "--ldif", "revert"]).status.code(), Some(1));
    assert!(node.admin_ok(&["history", &eve]).contains("+ sn: a\\u001b[2Jb"));
    assert!(stderr(node, &["history", "--since", "7d"], 0).contains("reaches back only to"));
    assert_eq!(stderr(node, &["history", "--since", text(&last, "time")], 0), "");

    client.modify_dn(PEOPLE, "ou=staff", true, None).unwrap().ok();
    let staff = format!("ou=staff,{SUFFIX}");
    assert_eq!(kinds(node, &[&staff]), "add rename");
    assert_eq!(kinds(node, &[&staff, "--subtree"]), "add add add delete add rename modify rename");
    assert!(stderr(node, &["history", "ada"], 1).contains("not a valid DN"));
    assert!(stderr(node, &["history", "--since", "1h", "--until", "2h"], 2).contains("earlier"));
}

#[test]
fn administration_names_its_caller_and_passwords_stay_secret() {
    let (cluster, _) = start(1);
    let node = &cluster.nodes[0];
    let password = file(node, "new-password", "a long and unusual phrase");
    let ldif = file(node, "unit.ldif", &format!("dn: ou=x,{SUFFIX}\nobjectClass: organizationalUnit\nou: x\n"));
    let commands: [(&[&str], &str); 3] = [
        (&["passwd", ADA, "--new-password-file", &password], "modify"),
        (&["config", "set", "history.days", "9"], "setting"),
        (&["load", &ldif], "add"),
    ];
    for (command, kind) in commands {
        node.admin_ok(command);
        let last = history(node, &[]).pop().unwrap();
        assert!(last["kind"] == kind && text(&last, "client").ends_with(" at admin.sock"), "{last}");
    }
    let change = history(node, &[ADA]).pop().unwrap();
    let secret = json!({ "name": "userPassword", "removed": [], "added": [], "secret": true, "too_large": false });
    assert!(change["attributes"].as_array().unwrap().contains(&secret), "{change}");
    for (action, fate) in [("repeat", "userPassword is left out"), ("revert", "userPassword is removed")] {
        assert!(stderr(node, &["history", ADA, "--ldif", action], 0).contains(fate));
    }
}

#[test]
fn a_subtree_is_followed_through_the_renames_of_its_ancestors() {
    let (cluster, mut client) = start(1);
    let unit = |name: &str| format!("ou=unit,ou={name},{SUFFIX}");
    let edit = |client: &mut Client, name: &str| {
        client.modify(&format!("uid=kim,{}", unit(name)), &[(Replace, "sn", &[name])]).unwrap().ok();
    };
    client.add(&unit("people"), &[("objectClass", &["organizationalUnit"])]).unwrap().ok();
    client.add_person(&unit("people"), "kim").unwrap().ok();
    for (old, new) in [("people", "staff"), ("staff", "crew")] {
        edit(&mut client, old);
        client.modify_dn(&format!("ou={old},{SUFFIX}"), &format!("ou={new}"), true, None).unwrap().ok();
    }
    edit(&mut client, "crew");
    // Another tree takes an earlier name.
    client.add(PEOPLE, &[("objectClass", &["organizationalUnit"])]).unwrap().ok();
    client.add(&unit("people"), &[("objectClass", &["organizationalUnit"])]).unwrap().ok();
    let (node, crew) = (&cluster.nodes[0], unit("crew"));
    assert_eq!(kinds(node, &[&crew, "--subtree"]), "add add modify modify modify");
    let first = &history(node, &[&crew, "--subtree"])[2];
    let later = [&crew, "--subtree", "--since", text(first, "time")];
    assert_eq!(kinds(node, &later), "modify modify modify");
    client.modify(&crew, &[(Replace, "description", &["its first record since then"])]).unwrap().ok();
    assert_eq!(kinds(node, &later), "modify modify modify modify");
}

#[test]
fn entries_of_a_bulk_load_are_followed_without_a_record_of_their_own() {
    let cluster = ProcessCluster::start(bindery_tests::support::single());
    let (node, kim) = (&cluster.nodes[0], format!("uid=kim,{PEOPLE}"));
    let watch = Watch::start(&[node], &[&kim]);
    let ldif = format!(
        "dn: {SUFFIX}\nobjectClass: domain\n\ndn: {PEOPLE}\nobjectClass: organizationalUnit\n\n\
         dn: {kim}\nobjectClass: account\n\ndn: uid=lee,{PEOPLE}\nobjectClass: account\n"
    );
    node.admin_ok(&["load", &file(node, "people.ldif", &ldif)]);
    assert_eq!(text(&watch.take(1)[0], "kind"), "bulk-load");

    let mut client = Client::admin(node.ldap).unwrap();
    client.modify_dn(PEOPLE, "ou=staff", true, None).unwrap().ok();
    client.modify_dn(&format!("ou=staff,{SUFFIX}"), "ou=crew", true, None).unwrap().ok();
    // A watch that resumes on another node finds its entries in the same way as this one.
    let resumed = Watch::start(&[node], &[&kim]);
    let moved = |uid: &str| format!("uid={uid},ou=crew,{SUFFIX}");
    client.add_person(&format!("ou=crew,{SUFFIX}"), "new").unwrap().ok();
    client.delete(&moved("kim")).unwrap().ok();
    assert_eq!(text(&resumed.take(1)[0], "dn"), moved("kim"));
    let of = |uid: &str| kinds(node, &[&format!("uid={uid},{PEOPLE}")]);
    assert_eq!(["kim", "lee", "new"].map(of), ["delete", "", ""]);
}

#[test]
fn dropping_a_required_index_names_the_settings() {
    let (cluster, _) = start(1);
    for (attribute, is_required) in [("member", true), ("title", false)] {
        cluster.nodes[0].admin_ok(&["index", "add", attribute, "eq"]);
        let said = stderr(&cluster.nodes[0], &["index", "drop", attribute], 0);
        assert_eq!(said.contains("groups.member_of"), is_required, "{said}");
    }
}

/// A running `bindery watch`, which ends on drop.
struct Watch {
    child: Child,
    lines: Receiver<String>,
}

impl Watch {
    fn start(nodes: &[&Node], arguments: &[&str]) -> Watch {
        let endpoints: Vec<_> = nodes.iter().map(|node| node.grpc.to_string()).collect();
        let mut child = Command::new(binary())
            .args(["watch", "-o", "json", "--endpoint", &endpoints.join(","), "--user", ADMIN_DN])
            .args(["--password-file", &file(nodes[0], "watch-password", ADMIN_PASSWORD)])
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let (output, (sender, lines)) = (BufReader::new(child.stdout.take().unwrap()), channel());
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        let (mut watch, mut first) = (Watch { child, lines }, String::new());
        BufReader::new(watch.child.stderr.as_mut().unwrap()).read_line(&mut first).unwrap();
        assert!(first.starts_with("watching on"), "{first}");
        watch
    }

    fn take(&self, count: usize) -> Vec<Value> {
        (0..count).map(|_| serde_json::from_str(&self.lines.recv_timeout(PATIENCE).unwrap()).unwrap()).collect()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn a_watch_survives_its_node_without_a_gap_or_a_repeat() {
    let (mut cluster, _) = start(3);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let mut client = Client::admin(cluster.nodes[leader].ldap).unwrap();
    let watch = Watch::start(&[&cluster.nodes[follower], &cluster.nodes[leader]], &[PEOPLE, "--subtree"]);
    for number in 0..40 {
        if number == 20 {
            cluster.nodes[follower].kill();
        }
        for parent in [PEOPLE, SUFFIX] {
            client.add_person(parent, &format!("p{number}")).unwrap().ok();
        }
    }
    for (number, change) in watch.take(40).iter().enumerate() {
        assert_eq!(text(change, "dn"), format!("uid=p{number},{PEOPLE}"));
    }
    assert!(cluster.nodes[leader].stop().success());
}

#[test]
fn a_watch_reconnects_with_the_password_that_its_file_has_by_then() {
    let (mut cluster, _) = start(1);
    let watch = Watch::start(&[&cluster.nodes[0]], &[ADA]);
    let node = &mut cluster.nodes[0];
    node.admin_ok(&["passwd", "--admin", "--new-password-file", &file(node, "watch-password", "another one")]);
    node.stop();
    node.start();
    eventually(node, |node| node.admin(&["account", "lock", ADA]).status.success());
    assert_eq!(text(&watch.take(1)[0], "dn"), ADA);
}

#[test]
fn a_watch_warns_about_an_unknown_dn_and_ends_with_its_reader() {
    let (cluster, _) = start(1);
    let mut command = Command::new(binary());
    command.args(["watch", &format!("uid=nobody,{PEOPLE}"), "--data"]).arg(cluster.nodes[0].data());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    wait_until("the watch ends", || child.try_wait().unwrap().is_some());
    succeeds(&child.wait_with_output().unwrap(), "no entry has this DN");
}

#[test]
fn a_cookie_resumes_within_a_log_entry_until_the_history_drops_it() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    let units =
        ["a", "b", "c"].map(|ou| format!("dn: ou={ou},{SUFFIX}\nobjectClass: organizationalUnit\nou: {ou}\n\n"));
    node.admin_ok(&["load", &file(node, "units.ldif", &units.concat())]);
    let changes = history(node, &[]);
    let loaded = &changes[changes.len() - 3..];
    assert_eq!(loaded[0]["index"], loaded[1]["index"]);
    let cookie = text(&loaded[0], "cookie");
    assert_eq!(Watch::start(&[node], &["--after", cookie]).take(2), loaded[1..]);

    node.admin_ok(&["config", "set", "history.mib", "1"]);
    for digit in 0..10 {
        client.modify(ADA, &[(Replace, "description", &[&digit.to_string().repeat(100_000)])]).unwrap().ok();
    }
    assert!(!history(node, &[]).contains(&loaded[1]));
    assert!(stderr(node, &["watch", "--after", cookie], 1).contains("no longer reaches"));
    assert!(stderr(node, &["watch", "--after", "yesterday"], 1).contains("needs a cookie"));
}

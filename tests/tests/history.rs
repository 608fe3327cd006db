//! `bindery history` and `bindery watch`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use bindery_proto::admin::{HistoryLdif, HistoryRequest};
use bindery_tests::client::{Client, search};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, SUFFIX, binary};
use bindery_tests::support::{admin_client, as_admin, dn, loaded, people, set_policy, single};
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

fn add_group(client: &mut Client, name: &str, members: &[&str]) {
    client
        .add(&format!("cn={name},{SUFFIX}"), &[("objectClass", &["groupOfNames"]), ("member", members)])
        .unwrap()
        .ok();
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

fn ldapmodify(node: &Node, ldif: &str) {
    let output = Command::new("ldapmodify")
        .args(["-x", "-H", &node.url(), "-D", ADMIN_DN, "-w", ADMIN_PASSWORD, "-f", &file(node, "changes.ldif", ldif)])
        .output()
        .expect("ldapmodify is installed (Debian: ldap-utils)");
    assert!(output.status.success(), "{}\n{ldif}", String::from_utf8_lossy(&output.stderr));
}

/// Returns every value of every user attribute, sorted.
fn content(client: &mut Client) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in client.search(&search(SUFFIX, "(objectClass=*)")).unwrap().ok().entries {
        for (name, values) in &entry.attributes {
            lines.extend(values.iter().map(|value| format!("{} {name}: {}", entry.dn, value.escape_ascii())));
        }
    }
    lines.sort();
    lines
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
    assert!(stderr(node, &["history", ADA, "--ldif", "revert"], 0).contains("userPassword is left out"));
}

#[test]
fn ldif_reverts_and_repeats_every_kind_of_change() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    add_group(&mut client, "both", &[ADA, BOB]);
    add_group(&mut client, "alone", &[BOB]);
    let before = content(&mut client);
    ldapmodify(node, &format!("dn: {BOB}\nchangetype: modify\nadd: jpegPhoto\njpegPhoto:: /9j/AAo=\n"));
    let first = history(node, &[BOB]).pop().unwrap();
    assert_eq!(first["attributes"][0]["added"], json!([{ "base64": "/9j/AAo=" }]));
    client.modify(ADA, &[(Replace, "sn", &["Löwe", "King"])]).unwrap().ok();
    client.modify_dn(ADA, "uid=eve", true, Some(SUFFIX)).unwrap().ok();
    // The entry already has one of the two values, and must keep it after the revert.
    client.modify_dn(&format!("uid=eve,{SUFFIX}"), "cn=ada+title=new", false, None).unwrap().ok();
    client.delete(BOB).unwrap().ok();
    client.add_person(PEOPLE, "cy").unwrap().ok();
    let after = content(&mut client);
    let [revert, repeat] = ["revert", "repeat"]
        .map(|action| node.admin_ok(&["history", "--since", text(&first, "time"), "--ldif", action]));
    ldapmodify(node, &revert);
    assert_eq!(content(&mut client), before);
    ldapmodify(node, &repeat);
    assert_eq!(content(&mut client), after);
}

#[test]
fn the_changes_since_a_backup_complete_its_restore() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    // Repeating these would cost Bob his password.
    client.delete(BOB).unwrap().ok();
    client.add_person(PEOPLE, "bob").unwrap().ok();
    let backup = file(node, "directory.bindery", "");
    node.admin_ok(&["backup", &backup]);
    let since = ["history", "--since-backup", &backup];
    assert!(stderr(node, &since, 0).contains("no recorded change matches"));
    client.modify_dn(ADA, "uid=eve", true, None).unwrap().ok();
    add_group(&mut client, "later", &[BOB]);
    assert_eq!(kinds(node, &since[1..]), "rename add");
    assert_eq!(kinds(node, &["--since-backup", &backup, PEOPLE, "--subtree"]), "rename");

    let mut new = ProcessCluster::prepare(single());
    let config = new.nodes[0].directory.join("bindery.toml");
    assert!(Command::new(binary()).args(["restore", &backup, "--config"]).arg(config).status().unwrap().success());
    new.nodes[0].start();
    new.wait_ready(PATIENCE);
    ldapmodify(&new.nodes[0], &node.admin_ok(&[&since[..], &["--ldif", "repeat"]].concat()));
    assert_eq!(content(&mut Client::admin(new.nodes[0].ldap).unwrap()), content(&mut client));

    // The two histories have parted, although their log indexes overlap.
    let foreign = file(node, "foreign.bindery", "");
    new.nodes[0].admin_ok(&["backup", &foreign]);
    assert!(stderr(node, &["history", "--since-backup", &foreign], 1).contains("from another directory"));
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/groups/released.backup.gz");
    assert!(stderr(node, &["history", "--since-backup", released], 1).contains("has no history"));
    node.admin_ok(&["config", "set", "history.mib", "1"]);
    for digit in 0..10 {
        client.modify(BOB, &[(Replace, "description", &[&digit.to_string().repeat(100_000)])]).unwrap().ok();
    }
    assert!(stderr(node, &since, 1).contains("no longer reaches this backup"));
}

/// A backup can fall between a deletion and the updates of its references.
#[tokio::test]
async fn a_repeat_warns_about_references_only_if_the_caller_lacks_their_cause() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    add_group(&mut client, "staff", &[ADA, BOB]);
    client.delete(ADA).unwrap().ok();
    let of_group = ["history", &format!("cn=staff,{SUFFIX}"), "--ldif", "repeat"];
    assert!(stderr(node, &of_group, 0).contains("left out, because it follows from change"));

    let after = Some(text(&history(node, &[ADA]).pop().unwrap(), "cookie").to_owned());
    let mut admin = admin_client(node).await;
    for (ldif, changes) in [(HistoryLdif::Unspecified, 1), (HistoryLdif::Repeat, 0)] {
        let request = HistoryRequest { after: after.clone(), ldif: ldif.into(), ..HistoryRequest::default() };
        let (mut replies, mut seen) = (admin.history(as_admin(request)).await.unwrap().into_inner(), 0);
        while let Some(reply) = replies.message().await.unwrap() {
            assert!(reply.warnings.is_empty() && reply.ldif.is_empty(), "{reply:?}");
            seen += reply.changes.len();
        }
        assert_eq!(seen, changes);
    }
}

#[test]
fn a_repeat_locks_an_account_although_it_leaves_out_the_lockout_before() {
    let cluster = loaded(single(), &people(1));
    let (node, user) = (&cluster.nodes[0], dn("u0"));
    set_policy(node, "pwdLockout: TRUE\npwdMaxFailure: 1\n");
    let bind = |password| Client::connect(node.ldap).unwrap().bind(&user, password).unwrap().code;
    assert_eq!([bind("wrong"), bind("secret")], [49, 49]);
    node.admin_ok(&["account", "lock", &user]);
    let index = history(node, &[&user]).pop().unwrap()["index"].to_string();
    let repeat = node.admin_ok(&["history", "--change", &index, "--ldif", "repeat"]);
    // A backup from before the lockout has this state.
    node.admin_ok(&["account", "unlock", &user]);
    assert_eq!(bind("secret"), 0);
    ldapmodify(node, &repeat);
    assert_eq!(bind("secret"), 49);
}

#[test]
fn an_account_that_requires_a_password_comes_back_with_an_unusable_one() {
    let (cluster, mut client) = start(1);
    let (node, service) = (&cluster.nodes[0], format!("cn=service,{SUFFIX}"));
    let classes = ["organizationalRole", "simpleSecurityObject"];
    client.add(&service, &[("objectClass", &classes), ("userPassword", &["its-password"])]).unwrap().ok();
    client.delete(&service).unwrap().ok();
    let index = history(node, &[&service]).pop().unwrap()["index"].to_string();
    ldapmodify(node, &node.admin_ok(&["history", "--change", &index, "--ldif", "revert"]));
    assert_eq!(kinds(node, &[&service]), "add delete add");
    for password in ["its-password", "{CRYPT}!", "!"] {
        assert_eq!(client.bind(&service, password).unwrap().code, 49);
    }
}

#[test]
fn reverting_a_deletion_gives_back_memberships_that_later_steps_removed() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    for number in 0..200 {
        add_group(&mut client, &format!("g{number}"), &[ADA, BOB]);
    }
    let posix: &[(&str, &[&str])] = &[("objectClass", &["posixGroup"]), ("gidNumber", &["7"]), ("memberUid", &["ada"])];
    client.add(&format!("cn=posix,{SUFFIX}"), posix).unwrap().ok();
    let before = content(&mut client);
    client.delete(ADA).unwrap().ok();
    let index = history(node, &[ADA]).pop().unwrap()["index"].to_string();
    let changes = history(node, &["--change", &index]);
    assert_eq!(changes.len(), 202);
    assert_ne!(changes[0]["index"], changes[201]["index"]);
    ldapmodify(node, &node.admin_ok(&["history", ADA, "--change", &index, "--ldif", "revert"]));
    assert_eq!(content(&mut client), before);
}

#[test]
fn a_revert_allows_for_members_that_were_listed_before_they_existed() {
    let (cluster, mut client) = start(1);
    let (node, eve) = (&cluster.nodes[0], format!("uid=eve,{PEOPLE}"));
    add_group(&mut client, "staff", &[ADA, BOB]);
    let before = content(&mut client);
    let staff = format!("cn=staff,{SUFFIX}");
    client.modify(&staff, &[(Replace, "member", &[ADA, &eve])]).unwrap().ok();
    client.add_person(PEOPLE, "eve").unwrap().ok();
    client.modify(ADA, &[(Replace, "description", &[&eve])]).unwrap().ok();
    let since = history(node, &[&staff]).pop().unwrap();
    let ldif = node.admin_ok(&["history", "--since", text(&since, "time"), "--ldif", "revert"]);
    assert_eq!(ldif.matches("\ncontrol: ").count(), 1, "{ldif}");
    ldapmodify(node, &ldif);
    assert_eq!(content(&mut client), before);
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

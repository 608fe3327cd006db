//! The node's configuration, its bootstrap files, and files with settings or passwords.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, ProcessCluster};

use crate::editors::{edited, saved_again};
use crate::support::*;

fn start(node: &mut Node) {
    node.start();
    eventually(node, |node| answers(node, "/ready", 200, ""));
}

#[test]
fn u06_bootstrap_files_that_change_later_are_reported() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    let schema = |n: u32| format!("attributetype ( 1.3.6.1.4.1.32473.{n} NAME 'extra{n}' SUP name )\n");
    let folder = node.directory.join("schema");
    std::fs::create_dir(&folder).unwrap();
    file(node, "schema/first.schema", schema(1));
    file(node, "first.ldif", people(1));
    let rules = file(node, "rules", HIDE_PASSWORDS);
    edit_config(node, |config| {
        format!("{config}ldif_dir = {:?}\nschema_dir = {folder:?}\naccess_file = {rules:?}\n", node.directory)
    });
    start(node);
    eventually(node, |node| node.output().contains("is loaded"));
    node.stop();
    assert!(!node.output().contains("only to a new cluster"), "{}", node.output());

    file(node, "schema/later.schema", schema(2));
    file(node, "later.ldif", person("late", HASH));
    file(node, "rules", "access to * by * none");
    file(node, "../admin-password", "changed");
    start(node);
    eventually(node, |node| node.output().contains("bindery passwd --admin"));
    let log = node.output();
    for warning in ["later.ldif is new or changed", "later.schema differs", "rules differs"] {
        has(&log, warning);
    }
    assert_eq!(log.matches("only to a new cluster").count(), 4, "{log}");
}

#[test]
fn u12_a_node_is_ready_only_once_its_first_files_are_loaded() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    file(node, "people.ldif", people(2) + "not LDIF\n");
    edit_config(node, |config| format!("{config}ldif_dir = {:?}\n", node.directory));
    node.start();
    eventually(node, |node| node.output().contains("ERROR"));
    assert!(answers(node, "/ready", 503, "bootstrap.ldif_dir"));
    fails(&node.admin(&["status", "--local"]), "bootstrap.ldif_dir");
    node.stop();
    file(node, "people.ldif", people(2));
    start(node);
    assert_eq!(found(node, "(uid=*)"), Some(2));
}

#[test]
fn u33_a_mistake_in_the_configuration_is_named_with_its_setting_or_line() {
    let cluster = ProcessCluster::prepare(single());
    let node = &cluster.nodes[0];
    let clean = std::fs::read_to_string(node.directory.join("bindery.toml")).unwrap();
    let head = clean.split("admin_password_file").next().unwrap();
    let line = head.lines().count() + 1;
    let serve = |content: &[u8]| {
        bindery(&["serve", "--stop-with-stdin", "--config", &file(node, "my.toml", content)]).output().unwrap()
    };
    // The node reads this file last, so it has understood everything else.
    for (path, cause) in [("", "the path is empty"), ("none ", "\"none \": No such file")] {
        let path = format!("{head}admin_password_file = {path:?}\n");
        let output = bindery(&["serve", "--config", &file(node, "my.toml", path)]).output().unwrap();
        fails(&output, &format!("bootstrap.admin_password_file: {cause}"));
    }
    for (tail, cause) in [
        (&b"password_file = 'x'"[..], "unknown field `password_file`"),
        (b"admin_password = 5318008", "a quoted string"),
        (b"admin_password_file = \"C:\\pw\"", "'single quotes'"),
        ("admin_password = “5318008”".as_bytes(), "curly quotes"),
        ("ldif_dir\u{a0}= 'x'".as_bytes(), "non-breaking"),
        (b"admin_password = '5318008\xe4'", "UTF-8"),
    ] {
        let output = serve(&[head.as_bytes(), tail].concat());
        fails(&output, &format!("my.toml: line {line}"));
        fails(&output, cause);
        assert!(!text(&output).contains("5318008"));
    }
    for content in edited(&format!("{head}ldif_dir = 'Müller'\nadmin_password = 'x'\n")) {
        let output = serve(&content);
        fails(&output, "bootstrap.ldif_dir: Müller is not a directory");
        fails(&output, &format!("my.toml, line {line}"));
    }
}

#[test]
fn u28_configuration_settings_and_passwords_work_however_they_are_saved() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    let config = std::fs::read_to_string(node.directory.join("bindery.toml")).unwrap();
    file(node, "bindery.toml", &saved_again(&config)[0]);
    // A hash that is quick to verify.
    file(node, "../admin-password", &saved_again(HASH)[0]);
    start(node);
    let apply = |content: &[u8]| node.admin(&["config", "apply", &file(node, "my.conf", content)]);
    let settings = "suffix o=Müller\nset limits.bound.entries 77\n";
    for content in edited(settings) {
        succeeds(&apply(&content), "made");
        has(&node.admin_ok(&["config", "export"]), &format!("dc=com\n{settings}"));
        node.admin_ok(&["config", "unset", "limits.bound.entries"]);
    }
    fails(&apply(b"\nsuffix o=M\xfcller"), "my.conf: line 2: the text is neither UTF-8");
    fails(&apply(b"set log.access on\nset log.acess on"), "my.conf: line 2: there is no setting");
    fails(&apply("set log.access “on”".as_bytes()), "curly quotes");
    let rules = file(node, "rules", "access to dn.regex=“ou=hr” by * none");
    fails(&node.admin(&["access", "set", &rules]), "rules: line 1: replace the curly quotes");

    let login = |content: &[u8]| {
        let (endpoint, password) = (node.grpc.to_string(), file(node, "pw", content));
        bindery(&["status", "--endpoint", &endpoint, "--user", ADMIN_DN, "--password-file", &password])
            .output()
            .unwrap()
    };
    saved_again("secret\n").iter().for_each(|content| succeeds(&login(content), "is the leader"));
    fails(&login(b"secret \r\n"), "pw: the space at the start or end is part of the password");
    fails(&login(br"{\rtf1 secret}"), "pw: the file is rich text");
}

#[test]
fn u142_secrets_that_every_user_can_read_cause_a_warning() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { tls: true, ..single() });
    let (root, key) = (cluster.path().to_owned(), cluster.certificates().join("node1/tls.key"));
    let node = &mut cluster.nodes[0];
    edit_config(node, |config| config.replace("admin_password_file", "admin_password"));
    let chmod = |path: &Path, mode| std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
    for (mode, warnings) in [(0o640, 0), (0o644, 3)] {
        for secret in [&key, &node.directory.join("bindery.toml")] {
            secret.ancestors().filter(|folder| folder.starts_with(&root)).for_each(|folder| chmod(folder, 0o755));
            chmod(secret, mode);
        }
        start(node);
        node.kill();
        assert_eq!(node.output().matches("chmod o-r").count(), warnings, "{}", node.output());
    }
}

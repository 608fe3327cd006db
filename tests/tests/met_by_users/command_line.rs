//! What the administration commands print, and how they end.

use std::fs::File;
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, ProcessCluster, SUFFIX, binary, signal};
use bindery_tests::skip;
use bindery_wire::request::ChangeOperation;
use rustix::process::Signal;
use serde_json::Value;

use crate::support::*;

#[test]
fn u82_local_status_does_not_judge_nodes_that_it_never_asked() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 2, ..single() });
    let status = |format| text(&cluster.nodes[0].admin(&["status", "--local", "-o", format]));
    let table = status("table");
    assert!(table.contains("not asked") && !table.contains("unreachable"), "{table}");
    has(&status("json").replace(' ', ""), "\"asked\":false");
}

#[test]
fn u82_feature_raise_fails_while_a_node_is_not_upgraded() {
    let Some(released) = std::env::var_os("BINDERY_RELEASED") else {
        return skip("this test needs BINDERY_RELEASED");
    };
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 2, ..single() });
    for node in &mut cluster.nodes {
        let current = std::mem::replace(&mut node.program, released.clone().into());
        node.start();
        node.program = current;
    }
    cluster.wait_ready(std::time::Duration::from_secs(60));
    let node = &mut cluster.nodes[0];
    node.stop();
    node.start();
    eventually(node, |node| answers(node, "/ready?write", 200, ""));
    fails(&node.admin(&["feature", "raise"]), "upgrade node2");
}

#[test]
fn u90_the_limits_on_suffixes_and_rules_come_with_advice() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let suffixes: Vec<_> = (0..64).map(|n| format!("suffix o={n}")).collect();
    fails(&node.admin(&["config", "apply", &file(node, "many", suffixes.join("\n"))]), "below a common suffix");
    let refused = node.admin(&["access", "set", &file(node, "rules", HIDE_PASSWORDS.repeat(1_001))]);
    fails(&refused, "line 1001: there are more than 1000 rules; combine");
}

#[test]
fn u91_settings_are_exported_as_json_and_a_closed_pipe_is_no_error() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "log.access", "on"]);
    let json = node.admin_ok(&["config", "export", "-o", "json"]);
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["suffixes"][0], SUFFIX);
    node.admin_ok(&["config", "unset", "log.access"]);
    has(&node.admin_ok(&["config", "apply", &file(node, "settings.json", json)]), "1 change made");

    let unread = |line: &str| {
        let (_, closed) = std::io::pipe().unwrap();
        bindery(&line.split(' ').collect::<Vec<_>>()).stdout(closed).output().unwrap()
    };
    let (data, own) = (node.data().display().to_string(), node.directory.display());
    node.admin_ok(&["backup", &format!("{own}/backup")]);
    let connected =
        ["config show", "status --watch", "top", "dump", "history"].map(|line| format!("{line} --data {data}"));
    let local =
        ["completions bash".to_owned(), format!("certs init {own}/certs a"), format!("dump --from {own}/backup")];
    for line in connected.iter().chain(&local) {
        let output = unread(line);
        assert!(output.status.success() && !text(&output).contains("pipe"), "{line}: {}", text(&output));
    }
    fails(&unread(&format!("backup - --data {data}")), "the backup is incomplete");
    assert_eq!(unread(&format!("healthcheck --data {own}")).status.code(), Some(3));
}

#[test]
fn u118_a_wrong_endpoint_or_login_is_explained() {
    let mut cluster = ProcessCluster::prepare(single());
    let node = &mut cluster.nodes[0];
    // The demo's setting.
    edit_config(node, |config| config.replace("[grpc]", "[grpc]\ntrust_loopback = true"));
    node.start();
    eventually(node, |node| answers(node, "/ready", 200, ""));
    for (endpoint, advice) in [
        (node.ldap.to_string(), "not its LDAP or HTTP port"),
        (node.http.to_string(), "not its LDAP or HTTP port"),
        (node.url(), "not an LDAP URL"),
        (format!("http://{}", node.grpc), "omit \"http://\""),
        (node.grpc.ip().to_string(), "the port is missing"),
        (node.grpc.port().to_string(), "the host is missing"),
        (node.data().join("admin.sock").display().to_string(), "pass its folder with --data"),
    ] {
        fails(&bindery(&["status", "--endpoint", &endpoint]).output().unwrap(), advice);
    }
    let (endpoint, password) = (node.grpc.to_string(), file(node, "pw", "secret"));
    let login = |user: &str| {
        bindery(&["status", "--endpoint", &endpoint, "--user", user, "--password-file", &password]).output().unwrap()
    };
    succeeds(&login(ADMIN_DN), "is the leader");
    fails(&login("cn=nobody"), "wrong administrator name");
    succeeds(&node.admin(&["status", "--user", "cn=nobody", "--password-file", &password]), "--user is not checked");
}

#[test]
fn u119_one_cheap_search_without_an_index_is_no_warning() {
    let cluster = loaded(single(), &people(1_010));
    let node = &cluster.nodes[0];
    let mut client = Client::admin(node.ldap).unwrap();
    for (searches, level) in [(1, "ok"), (100, "warning")] {
        for _ in 0..searches {
            client.search(&search(SUFFIX, "(description=x)")).unwrap().ok();
        }
        let indexes = node.finding("indexes");
        has(&indexes.to_string(), "(description=?)");
        assert_eq!(indexes["level"], level);
    }
    client.search(&search(SUFFIX, "(title=x)")).unwrap().ok();
    node.admin_ok(&["index", "add", "description", "eq"]);
    eventually(node, |node| node.finding("indexes")["level"] == "ok");
    has(&node.finding("indexes").to_string(), "(title=?)");
}

#[test]
fn u119_an_even_number_of_voters_is_pointed_out() {
    let cluster = ProcessCluster::three();
    let leader = cluster.leader();
    let (node, advice) = (&cluster.nodes[leader], "2 voters tolerate no more failures than 1");
    eventually(node, |node| node.admin_ok(&["member", "list"]).matches("yes").count() == 3);
    succeeds(&node.admin(&["member", "remove", &cluster.nodes[(leader + 1) % 3].name]), advice);
    eventually(node, |node| node.finding("members").to_string().contains(advice));
}

#[test]
fn u140_no_output_contains_terminal_controls() {
    let name = "x\u{9b}31m\u{202e}y";
    let is_harmless = |text: &str| assert!(!text.contains(['\x1b', '\u{9b}', '\u{202e}']), "{text:?}");
    for format in ["text", "json"] {
        let options = ClusterOptions { extra: format!("[log]\nformat = '{format}'"), ..single() };
        let cluster = loaded(options, &(people(0) + &person(name, HASH)));
        let node = &cluster.nodes[0];
        node.admin_ok(&["config", "set", "log.access", "on"]);
        node.admin_ok(&["config", "set", "password.policy", &format!("cn={name}")]);
        let change = (ChangeOperation::Add, "description", &["\x1b[31m"][..]);
        Client::admin(node.ldap).unwrap().modify(&dn(name), &[change]).unwrap().ok();
        let ldif = file(node, "bad.ldif", format!("dn: cn=\x1b[31m{name},{SUFFIX}\nobjectClass: \x1b[31m{name}\n"));
        let rules = file(node, "rules", format!("access to attrs=\x1b[31m{name} by * read"));
        let commands: [&[&str]; 6] = [
            &["account", "show", &dn(name)],
            &["healthcheck"],
            &["config", "show"],
            &["history"],
            &["load", &ldif],
            &["access", "set", &rules],
        ];
        for command in commands {
            let shown = text(&node.admin(&[command, &["-o", &format.replace("text", "table")]].concat()));
            has(&shown, "31m");
            is_harmless(&shown);
        }
        is_harmless(&node.admin_ok(&["dump"]));
        has(&node.output(), "31m");
        is_harmless(&node.output());
    }
}

#[test]
fn a_cluster_that_is_forming_does_not_call_the_right_password_wrong() {
    let mut cluster = ProcessCluster::prepare(ClusterOptions { nodes: 3, ..single() });
    let node = &mut cluster.nodes[0];
    node.start();
    eventually(node, |node| answers(node, "/ready", 503, ""));
    let (endpoint, password) = (node.grpc.to_string(), file(node, "pw", "secret"));
    let login = ["index", "list", "--endpoint", &endpoint, "--user", ADMIN_DN, "--password-file", &password];
    fails(&bindery(&login).output().unwrap(), "does not hold the directory yet");
}

#[test]
fn a_piped_password_is_never_taken_for_the_input() {
    let commands: [&[&str]; 7] = [
        &["history", "--since-backup", "-"],
        &["config", "apply", "-"],
        &["access", "set", "-"],
        &["index", "add", "--file", "-"],
        &["schema", "add", "-"],
        &["load", "-"],
        &["passwd", "--admin"],
    ];
    let folder = tempfile::tempdir().unwrap();
    let password = folder.path().join("password");
    std::fs::write(&password, "hush-hush\n").unwrap();
    for command in commands {
        let mut command = bindery(&[command, &["--user", ADMIN_DN, "--password-file", "-"]].concat());
        let output = command.arg("--data").arg(folder.path()).stdin(File::open(&password).unwrap()).output().unwrap();
        has(&text(&output), "standard input cannot hold both");
        assert!(output.status.code() == Some(2) && !text(&output).contains("hush"), "{output:?}");
    }
}

#[test]
fn a_watched_status_keeps_a_piped_password_and_prints_only_json() {
    let mut cluster = ProcessCluster::start(single());
    let node = &mut cluster.nodes[0];
    let (endpoint, password) = (node.grpc.to_string(), File::open(file(node, "pw", "secret")).unwrap());
    let mut watch = bindery(&["status", "--watch", "-o", "json", "--endpoint", &endpoint]);
    watch.args(["--user", ADMIN_DN, "--password-file", "-"]).stdin(password);
    let paths = ["out", "notes"].map(|name| file(node, name, ""));
    let [out, notes] = paths.each_ref().map(|path| move || std::fs::read_to_string(path).unwrap());
    let [stdout, stderr] = paths.each_ref().map(|path| File::create(path).unwrap());
    let mut watch = watch.stdout(stdout).stderr(stderr).spawn().unwrap();
    wait_until("it has connected twice", || out().matches("answered_by").count() > 1);
    node.kill();
    wait_until("it reports the failure", || notes().contains("no node was reached"));
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert!(serde_json::Deserializer::from_str(&out()).into_iter::<Value>().all(|value| value.is_ok()), "{}", out());
}

#[test]
fn completions_that_cannot_be_written_are_a_failure() {
    let full = File::options().write(true).open("/dev/full").unwrap();
    fails(&bindery(&["completions", "bash"]).stdout(full).output().unwrap(), "standard output");
}

#[test]
fn locking_a_container_warns_that_its_people_can_still_log_in() {
    let cluster = loaded(single(), &format!("{TOP}{}", person("ada", "secret")));
    let node = &cluster.nodes[0];
    succeeds(&node.admin(&["account", "lock", SUFFIX]), "a lock does not extend to");
    login(node, "ada");
    assert!(!text(&node.admin(&["account", "lock", &dn("ada")])).contains("warning"));
}

#[test]
fn adding_a_viewer_warns_about_an_administrator_that_nobody_asked_for() {
    let folder = tempfile::tempdir().unwrap();
    let warns = |name: &str, more: &[&str]| {
        let path = folder.path().join(name);
        let output = bindery(&[&["certs", "init", path.to_str().unwrap(), "node1"], more].concat()).output().unwrap();
        succeeds(&output, "node1");
        text(&output).contains("is a new administrator")
    };
    assert!(!warns("usual", &[]) && !warns("usual", &["--viewer", "grafana"]));
    assert!(!warns("named", &["--admin", "alice"]) && warns("named", &["--viewer", "grafana"]));
}

/// Without a flag, a command goes on from the socket to an address, for which it has no CA.
#[test]
fn a_port_with_tls_does_not_hide_why_the_socket_refused() {
    let mut cluster = loaded(ClusterOptions { tls: true, ..ClusterOptions::default() }, &people(1));
    cluster.equal_dumps();
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    let node = &cluster.nodes[0];
    eventually(node, |node| answers(node, "/ready?write", 503, ""));
    let run = |arguments: &[&str]| {
        bindery(arguments).env("BINDERY_DATA", node.data()).env("BINDERY_ENDPOINTS", node.grpc.to_string()).output()
    };
    fails(&run(&["dump"]).unwrap(), "use --local");
    let refused = run(&["config", "set", "reads.level", "local"]).unwrap();
    fails(&refused, "not applied");
    assert!(!text(&refused).contains("outcome unknown"), "{refused:?}");
}

#[test]
fn top_can_be_quit_while_its_node_is_frozen() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let screen = file(node, "screen", "");
    let top = format!("stty rows 40 cols 120; '{}' top --data '{}'", binary().display(), node.data().display());
    let mut terminal = Command::new("script");
    terminal.args(["-qec", &top, "/dev/null"]).stdin(Stdio::piped()).stdout(File::create(&screen).unwrap());
    let mut terminal = match terminal.spawn() {
        Ok(terminal) => terminal,
        Err(why) => return skip(format_args!("script: {why}")),
    };
    wait_until("top has drawn", || String::from_utf8_lossy(&std::fs::read(&screen).unwrap()).contains(&node.name));
    signal(node.pid(), Signal::STOP);
    std::thread::sleep(Duration::from_secs(2));
    terminal.stdin.as_mut().unwrap().write_all(b"q").unwrap();
    wait_within(Duration::from_secs(15), "top ends", || terminal.try_wait().unwrap().is_some());
    assert!(terminal.wait().unwrap().success());
}

#[test]
fn an_empty_variable_counts_as_unset() {
    let cluster = ProcessCluster::start(single());
    let names = ["USER", "PASSWORD_FILE", "CA", "CERT", "KEY", "TIMEOUT", "CLEAR_PASSWORD"];
    let mut list = bindery(&["member", "list", "--data"]);
    list.arg(cluster.nodes[0].data()).envs(names.map(|name| (format!("BINDERY_{name}"), "")));
    succeeds(&list.output().unwrap(), &cluster.nodes[0].name);
}

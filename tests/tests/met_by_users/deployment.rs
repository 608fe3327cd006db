//! The files in `deploy/`, the certificates that they create, and the manual. `containers.rs` runs
//! the Compose files in Docker.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use bindery_tests::client::Client;
use bindery_tests::machines::Machines;
use bindery_tests::process::{ADMIN_PASSWORD, ClusterOptions, ProcessCluster, SUFFIX, binary};
use bindery_tests::skip;

use crate::support::*;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Runs `bindery` in `folder`. The arguments are separated by spaces.
fn run_in(folder: &Path, arguments: &str) -> Output {
    bindery(&arguments.split(' ').collect::<Vec<_>>()).current_dir(folder).output().unwrap()
}

/// Runs a script of `deploy/` with a `docker` that answers by the shell `cases`. Returns its
/// output, its calls of `docker` and `sleep`, and the `.env` that it wrote.
fn with_scripted_docker(script: &str, cases: &str) -> (Output, String, String) {
    let top = tempfile::tempdir().unwrap();
    let folder = top.path().join("deploy");
    std::fs::create_dir(&folder).unwrap();
    let functions = format!(
        "docker() {{ echo \"$*\" >> calls; case \"$*\" in {cases} esac; }}\nsleep() {{ echo sleep $1 >> calls; }}\n"
    );
    std::fs::write(folder.join(script), functions + &repository_file(&format!("deploy/{script}"))).unwrap();
    let output = Command::new("sh").arg(folder.join(script)).env_remove("COMPOSE_PROJECT_NAME").output().unwrap();
    let read = |name: &str| std::fs::read_to_string(folder.join(name)).unwrap_or_default();
    (output, read("calls"), read(".env"))
}

const FIVE_MEMBERS: &str = r#"*" ps "*) echo node1;; *"member list"*) printf '"name": "node%s",\n' 1 2 3 4 5;;"#;

#[test]
fn u14_an_upgrade_waits_30_seconds_between_nodes() {
    let (_, calls, _) = with_scripted_docker("upgrade", FIVE_MEMBERS);
    let after_restarts: Vec<&str> = calls.split("up -d").skip(1).collect();
    after_restarts[..4].iter().for_each(|calls| has(calls, "status --local\nsleep 30\n"));
}

#[test]
fn u82_an_upgrade_restarts_all_members_or_none() {
    let (output, calls, _) = with_scripted_docker("upgrade", FIVE_MEMBERS);
    succeeds(&output, "node5 is ready");
    (1..=5).for_each(|node| has(&calls, &format!("up -d --no-deps node{node}")));
    let (output, calls, _) = with_scripted_docker("upgrade", &format!("{FIVE_MEMBERS} *node4*) return 1;;"));
    fails(&output, "node4 is not ready");
    assert!(!calls.contains("up -d"), "{calls}");
}

#[test]
fn an_upgrade_stops_if_a_node_fails_after_its_restart() {
    let fails_later = format!("{FIVE_MEMBERS} *\"node1 /bindery status\"*) ! grep -q 'sleep 30' calls;;");
    let (output, calls, _) = with_scripted_docker("upgrade", &fails_later);
    fails(&output, "up -d --no-deps node1");
    assert_eq!(calls.matches("up -d").count(), 1, "{calls}");
}

#[test]
fn an_upgrade_stops_if_a_restarted_node_serves_reads_but_is_cut_off() {
    for sign in [r#""role": "unreachable""#, r#""leader": null"#] {
        let cut_off = format!("*\"node1 /bindery status -o\"*) if grep -q 'up -d' calls; then echo '{sign}'; fi;;");
        let (output, calls, _) = with_scripted_docker("upgrade", &format!("{FIVE_MEMBERS} {cut_off}"));
        fails(&output, "node1 lacks a leader or a member");
        assert_eq!(calls.matches("up -d").count(), 1, "{calls}");
    }
}

#[test]
fn an_upgrade_fails_if_the_last_node_comes_back_cut_off() {
    let cut_off = r#"*"node5 /bindery status -o"*) if grep -q 'deps node5' calls; then echo '"leader": null'; fi;;"#;
    fails(&with_scripted_docker("upgrade", &format!("{FIVE_MEMBERS} {cut_off}")).0, "node5 lacks a leader");
}

#[test]
fn a_failed_upgrade_keeps_the_daily_backups() {
    let (output, calls, _) = with_scripted_docker("upgrade", &format!("{FIVE_MEMBERS} *\"-T certs\") return 1;;"));
    assert!(!output.status.success() && calls.ends_with("-T certs\n"), "{calls}");
    assert!(!calls.lines().any(|call| call.ends_with(" backup")), "{calls}");
}

#[test]
fn an_upgrade_that_fails_at_the_daily_backups_does_not_remove_them() {
    let cases = format!(r#"*" ps "*) printf 'backup\nnode1\n';; *"deps backup") return 1;; {FIVE_MEMBERS}"#);
    let (output, calls, _) = with_scripted_docker("upgrade", &cases);
    assert!(!output.status.success() && calls.ends_with("up -d --no-deps backup\n"), "{calls}");
    assert!(!calls.contains("-v backup"), "{calls}");
}

#[test]
fn an_upgrade_says_how_to_start_the_first_node_if_that_keeps_failing() {
    let cases = format!(r#"*" ps "*) printf 'node%s\n' 1 2;; *"-T node1 "*) return 1;; {FIVE_MEMBERS}"#);
    fails(&with_scripted_docker("upgrade", &cases).0, "up -d --no-deps node1");
}

#[test]
fn u83_the_daily_backups_can_be_listed() {
    let folder = tempfile::tempdir().unwrap();
    let (old, new) = ("directory-2025-01-01T000000Z.bindery", "directory-2025-01-02T000000Z.bindery");
    for name in [new, old, "directory-2025-01-03T000000Z.bindery.partial.1"] {
        std::fs::write(folder.path().join(name), "data").unwrap();
    }
    assert_eq!(text(&run_in(folder.path(), "backup --list .")), format!("./{old}\n./{new}\n"));
    fails(&run_in(folder.path(), "backup --list nowhere"), "nowhere");
    has(&repository_file("deploy/README.md"), "deploy/image");
}

#[test]
fn u110_the_configuration_for_systemd_survives_the_loss_of_a_machine() {
    let machines = match Machines::new(3) {
        Ok(machines) => machines,
        Err(why) => return skip(why),
    };
    let mut config = repository_file("deploy/systemd/bindery.toml");
    for at in 0..3 {
        config = config.replace(&format!("ldap{}.example.com", at + 1), &machines.address(at).to_string());
    }
    let mut cluster = ProcessCluster::prepare(ClusterOptions { machines: Some(machines), ..ClusterOptions::default() });
    succeeds(&run_in(cluster.path(), "certs init certs node1 node2 node3 --admin-password admin-password"), "node3");
    let certificates = cluster.certificates();
    for node in &mut cluster.nodes {
        let own = config
            .replace("id = \"node1\"", &format!("id = \"{}\"", node.name))
            .replace("/etc/bindery", certificates.join(&node.name).to_str().unwrap())
            .replace("/var/lib/bindery", node.data().to_str().unwrap());
        file(node, "bindery.toml", own);
        node.start();
    }
    cluster.nodes.iter().for_each(|node| eventually(node, |node| answers(node, "/ready?write", 200, "")));
    cluster.nodes[0].kill();
    eventually(&cluster.nodes[1], |node| node.admin(&["config", "set", "unique", "mail"]).status.success());
    has(&cluster.nodes[2].admin_ok(&["config", "export"]), "unique mail");
}

#[test]
fn u110_systemd_accepts_the_unit() {
    let folder = tempfile::tempdir().unwrap();
    let unit = repository_file("deploy/systemd/bindery.service");
    let path = folder.path().join("bindery.service");
    std::fs::write(&path, unit.replace("/usr/local/bin/bindery", binary().to_str().unwrap())).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    match Command::new("systemd-analyze").arg("verify").arg(path).output() {
        // An unknown key causes only a warning.
        Ok(output) => assert!(output.status.success() && !text(&output).contains("bindery"), "{}", text(&output)),
        Err(why) => skip(format_args!("systemd-analyze: {why}")),
    }
}

#[test]
fn u112_a_new_project_gets_its_own_name_and_an_existing_one_keeps_its_volumes() {
    for (volume, name) in [("deploy_postgres", "bindery"), ("deploy_data2", "deploy")] {
        let (_, _, written) = with_scripted_docker("setup", &format!("volume*) echo {volume};;"));
        assert_eq!(written, format!("COMPOSE_PROJECT_NAME={name}\n"));
    }
    fails(&with_scripted_docker("setup", "volume*) echo bindery_data1;;").0, "./setup bindery");
    let (output, _, written) = with_scripted_docker("setup", "*) return 1;;");
    assert!(!output.status.success() && written.is_empty(), "without an answer from Docker: {written}");
}

#[test]
fn u114_git_ignores_the_secrets_that_the_manual_creates() {
    if !root().join(".git").exists() {
        return skip("this is not a clone");
    }
    let is_ignored = |path: &str| {
        Command::new("git")
            .args(["check-ignore", "-q", "--no-index", path])
            .current_dir(root())
            .status()
            .unwrap()
            .success()
    };
    for folder in ["", "deploy/", "deploy/bindery-node/"] {
        for name in ["directory.bindery", "all.ldif", "all.ldif.gz", "certs/ca.key", "admin-password"] {
            assert!(is_ignored(&format!("{folder}{name}")), "{folder}{name}");
        }
    }
    assert!(!is_ignored("node/src/command/certs/mod.rs") && !is_ignored("node/src/command/demo/sample.ldif"));
}

#[test]
fn u115_a_removed_host_leaves_the_certificate() {
    let folder = tempfile::tempdir().unwrap();
    let run = |arguments: &str| run_in(folder.path(), arguments);
    succeeds(&run("certs init c node1=old.example.com,new.example.com,192.0.2.7"), "node1: new");
    succeeds(&run("certs init c node1=new.example.com"), "still valid for old.example.com, 192.0.2.7");
    // Compose passes an empty list if BINDERY_HOSTS is not set.
    succeeds(&run("certs init c node1= --replace-hosts"), "node1: kept");
    succeeds(&run("certs init c node1=new.example.com --replace-hosts"), "node1: new");
    succeeds(&run("certs show c/node1"), "; node1 localhost new.example.com 127.0.0.1 ::1;");
    has(&repository_file("deploy/compose.yaml"), "- --replace-hosts");
}

#[test]
fn u116_the_readme_shows_how_to_manage_a_person() {
    let cluster = loaded(single(), &repository_file("node/src/command/demo/sample.ldif"));
    let node = &cluster.nodes[0];
    let readme = repository_file("README.md");
    let section = readme.split("\n## ").find(|section| section.starts_with("Manage people")).unwrap();
    let unindent = |block: &str| Some(block.strip_prefix("    ")?.replace("\n    ", "\n"));
    let blocks: Vec<String> = section.split("\n\n").filter_map(unindent).collect();
    let [login, add, change, join, lock, delete] = &blocks[..] else { panic!("{blocks:#?}") };
    let run = |block: &str| {
        let script = format!("bindery() {{ \"$PROGRAM\" \"$@\" --data \"$DATA\"; }}\n{login}\n{block}\n");
        let script = script.replace("ldap://127.0.0.1:1389", &node.url()).replace("target/demo/", "");
        let output =
            Command::new("sh").args(["-ec", &script]).env("PROGRAM", binary()).env("DATA", node.data()).output();
        succeeds(&output.unwrap(), "");
    };
    let dn = format!("uid=nora,ou=people,{SUFFIX}");
    let bind = || Client::admin(node.ldap).unwrap().bind(&dn, "a-first-password").unwrap().code;
    run(add);
    assert_eq!(bind(), 0);
    run(change);
    assert_eq!(found(node, "(mail=nora@example.com)"), Some(1));
    run(join);
    assert_eq!(found(node, &format!("(member={dn})")), Some(1));
    run(lock);
    assert_eq!(bind(), 49);
    run(delete);
    assert_eq!(found(node, &format!("(|(uid=nora)(member={dn}))")), Some(0));
}

#[test]
fn u117_the_image_is_built_from_the_sources_alone() {
    let ignore = repository_file(".dockerignore");
    assert_eq!(ignore.lines().find(|line| !line.starts_with('#')), Some("*"));
    for admitted in ignore.lines().filter_map(|line| line.strip_prefix('!')) {
        let path = root().join(admitted);
        assert!(if admitted.starts_with("deploy") { path.is_file() } else { path.exists() }, "{admitted}");
    }
    has(&repository_file("docs/upgrade.md"), "## Returning to the previous version");
}

#[test]
fn docker_receives_every_script_that_its_build_calls() {
    let ignore = repository_file(".dockerignore");
    let scripts: Vec<&str> = ignore.lines().filter_map(|line| line.strip_prefix("!deploy/")).collect();
    let mut called = BTreeSet::new();
    for caller in scripts.iter().chain([&"Dockerfile"]) {
        let text = repository_file(&format!("deploy/{caller}")).replace("$here/", "deploy/");
        let paths = text.lines().filter(|line| !line.starts_with('#')).flat_map(|line| line.split("deploy/").skip(1));
        called.extend(paths.map(|path| path.chars().take_while(char::is_ascii_lowercase).collect::<String>()));
    }
    assert_eq!(Vec::from_iter(called), scripts);
}

#[test]
fn the_binary_for_production_is_optimised_if_it_can_be() {
    let build = |choice: &str, optimise: &str| {
        let folder = tempfile::tempdir().unwrap();
        let binary = repository_file("deploy/binary");
        for (name, text) in [("binary", &*binary), ("optimise", optimise), ("static", "echo plain > \"$1\"")] {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        // A file that this process has written may still be open in another test's child.
        let line = "mkdir own && install binary optimise static own && own/binary new/file";
        let mut shell = Command::new("sh");
        let output = shell.args(["-c", line]).env("BINDERY_BUILD", choice).current_dir(&folder).output().unwrap();
        (output, std::fs::read_to_string(folder.path().join("new/file")).unwrap_or_default())
    };
    let works = "echo optimised > \"$1\"";
    for (choice, expected) in [("", "optimised\n"), ("optimised", "optimised\n"), ("plain", "plain\n")] {
        let (output, built) = build(choice, works);
        assert_eq!((output.status.success(), &*built), (true, expected), "{choice}");
    }
    let (output, built) = build("", "exit 1");
    succeeds(&output, "will be a plain one");
    assert_eq!(built, "plain\n");
    let (output, built) = build("fast", works);
    fails(&output, "must be \"optimised\" or \"plain\"");
    assert_eq!(built, "");
}

#[test]
fn u141_a_reader_takes_backups_and_changes_nothing() {
    let cluster = loaded(ClusterOptions { tls: true, ..single() }, &people(1));
    let node = &cluster.nodes[0];
    succeeds(&run_in(cluster.path(), "certs init certs node1 --admin job"), "job: new");
    succeeds(&run_in(cluster.path(), "certs init certs node1 --no-admin --reader job"), "certs revoke --serial");
    let shown = text(&run_in(cluster.path(), "certs show certs/job/tls.crt"));
    succeeds(&run_in(cluster.path(), "certs renew certs job"), shown.split_whitespace().last().unwrap());
    let run = |owner: &str, command: &str| {
        let arguments = format!("{command} --endpoint {} --ca ca.crt --cert tls.crt --key tls.key", node.grpc);
        run_in(&cluster.certificates().join(owner), &arguments)
    };
    for command in ["backup today", "dump", "config export", "schema list", "history"] {
        succeeds(&run("job", command), "");
        fails(&run("viewer", command), "administrator");
    }
    assert!(answers(node, "/metrics", 200, "\nbindery_last_backup_timestamp_seconds "));
    eventually(node, |node| node.output().contains("/reader/job"));
    let load = format!("load {}", file(node, "more.ldif", person("more", HASH)));
    for command in ["config set unique mail", "member remove node1", "certs revoke admin", "verify --repair", &load] {
        fails(&run("job", command), "only reading and backups");
    }
}

#[test]
fn u141_the_nodes_get_only_a_hash_of_the_initial_password() {
    let mut cluster = ProcessCluster::prepare(single());
    let (original, copy) = (cluster.path().join("admin-password"), cluster.certificates().join("node1/admin-password"));
    let init = || {
        succeeds(&run_in(cluster.path(), "certs init certs node1 --admin-password admin-password"), "node1");
        std::fs::read_to_string(&copy).unwrap()
    };
    let hash = init();
    has(&hash, "{ARGON2}");
    assert_eq!(init(), hash);
    succeeds(&run_in(cluster.path(), "certs init certs node4"), "node4");
    assert_eq!(std::fs::read_to_string(cluster.certificates().join("node4/admin-password")).unwrap(), hash);
    // The first release left the password itself, and the operator has moved the original away.
    std::fs::write(&copy, ADMIN_PASSWORD).unwrap();
    std::fs::remove_file(&original).unwrap();
    has(&init(), "{ARGON2}");
    assert!(!original.exists());
    std::fs::copy(copy, original).unwrap();
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    Client::admin(cluster.nodes[0].ldap).unwrap().add_suffix().unwrap().ok();
}

#[test]
fn u143_the_notice_has_the_licences_of_the_linked_code() {
    assert_eq!(env!("CARGO_PKG_LICENSE"), "Apache-2.0");
    has(&repository_file("LICENSE"), "Version 2.0, January 2004");
    has(&repository_file("SECURITY.md"), "Reporting a vulnerability");
    let notice = Command::new(root().join("deploy/notice")).output().unwrap();
    for part in ["\nopenraft 0.", "\nring 0.", "jemalloc/COPYING", "Permission is hereby granted"] {
        succeeds(&notice, part);
    }
}

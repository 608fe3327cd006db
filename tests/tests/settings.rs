//! Changes to settings, suffixes, access rules, indexes and schema take effect on all nodes.

use bindery_tests::client::{Client, search};
use bindery_tests::process::{ClusterOptions, Node, ProcessCluster, SUFFIX};
use bindery_tests::support::{file, has, loaded, people, single};
use bindery_wire::request::ChangeOperation;
use serde_json::Value;

fn json(node: &Node, arguments: &[&str]) -> Value {
    let mut arguments = arguments.to_vec();
    arguments.extend(["-o", "json"]);
    serde_json::from_str(&node.admin_ok(&arguments)).expect("JSON")
}

/// Runs a command that must fail, and returns its exit code and standard error.
fn refused(node: &Node, arguments: &[&str]) -> (Option<i32>, String) {
    let output = node.admin(arguments);
    assert!(!output.status.success(), "{arguments:?}");
    (output.status.code(), String::from_utf8_lossy_owned(output.stderr))
}

#[test]
fn settings_apply_to_every_node_immediately() {
    let cluster = ProcessCluster::three();
    let [first, _, last] = &cluster.nodes[..] else { panic!("three nodes") };
    let mut client = Client::admin(first.ldap).unwrap();
    client.add_suffix().unwrap().ok();
    for uid in ["ada", "grace", "mary"] {
        client.add_person(SUFFIX, uid).unwrap().ok();
    }
    let all = search(SUFFIX, "(objectClass=person)");

    // Anonymous clients see nothing by default. The preset exposes only names and ids.
    let mut nobody = Client::connect(last.ldap).unwrap();
    nobody.search(&all).unwrap().outcome.is(50);
    assert_eq!(json(first, &["access", "preset", "anonymous-posix"])["changed"], 1);
    let found = nobody.search(&all.clone().attributes(&["uid", "sn", "userPassword"])).unwrap().ok();
    assert_eq!(found.entries.len(), 3);
    assert_eq!(found.entries[0].descriptions(), ["uid"]);
    assert_eq!(nobody.search(&search(SUFFIX, "(sn=*)")).unwrap().ok().entries.len(), 0);
    assert!(first.admin_ok(&["access", "show"]).contains("attrs=entry by * read"));

    assert_eq!(json(first, &["config", "set", "limits.anonymous.entries", "2"])["changed"], 1);
    assert_eq!(json(last, &["config", "set", "limits.anonymous.entries", "2"])["changed"], 0);
    let limited = nobody.search(&all).unwrap();
    assert_eq!((limited.outcome.code, limited.entries.len()), (4, 2));
    // With an unlimited total, paging returns everything, but the size limit caps each page.
    first.admin_ok(&["config", "set", "limits.rules", "limits anonymous size.prtotal=unlimited"]);
    let (mut sizes, mut cookie) = (Vec::new(), Vec::new());
    while sizes.is_empty() || !cookie.is_empty() {
        let page = nobody.search(&all.clone().page(100, &cookie)).unwrap().ok();
        sizes.push(page.entries.len());
        cookie = page.cookie.expect("every page carries the control");
    }
    assert_eq!(sizes, [2, 1]);
    first.admin_ok(&["config", "unset", "limits.rules"]);
    let limit = |node| {
        json(node, &["config", "show"])["settings"].as_array().unwrap().iter().find_map(|setting| {
            (setting["name"] == "limits.anonymous.entries").then(|| (setting["value"].clone(), setting["set"].clone()))
        })
    };
    assert_eq!(limit(last), Some(("2".into(), true.into())));
    first.admin_ok(&["config", "unset", "limits.anonymous.entries"]);
    assert_eq!(limit(last), Some(("500".into(), false.into())));
    first.admin_ok(&["access", "preset", "users"]);
    nobody.search(&all).unwrap().outcome.is(50);

    // Errors list the valid choices.
    let (status, why) = refused(first, &["config", "set", "limits.size", "2"]);
    assert_eq!(status, Some(1));
    assert!(why.contains("limits.bound.entries"), "{why}");
    let (_, why) = refused(first, &["config", "set", "limits.bound.entries", "-3"]);
    assert!(why.contains("a number above 0"), "{why}");

    first.admin_ok(&["config", "set", "password.scheme", "{SSHA512}"]);
    let dn = format!("uid=ada,{SUFFIX}");
    client.modify(&dn, &[(bindery_wire::request::ChangeOperation::Replace, "userPassword", &["x"])]).unwrap().ok();
    let entry = client.search(&search(&dn, "(objectClass=*)").base_only()).unwrap().ok();
    assert!(entry.entries[0].values("userPassword")[0].starts_with("{SSHA512}"));
}

#[test]
fn suffixes_indexes_and_schema_are_added_and_dropped() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    node.admin_ok(&["suffix", "add", "o=Other"]);
    assert_eq!(json(node, &["suffix", "list"]), serde_json::json!([SUFFIX, "o=Other"]));
    let mut client = Client::admin(node.ldap).unwrap();
    client.add("o=Other", &[("objectClass", &["organization"]), ("o", &["Other"])]).unwrap().ok();
    let (_, why) = refused(node, &["suffix", "drop", "o=other"]);
    assert!(why.contains("still holds entries"), "{why}");
    client.delete("o=Other").unwrap().ok();
    node.admin_ok(&["suffix", "drop", "o=other"]);

    node.admin_ok(&["index", "add", "title", "eq,sub"]);
    assert_eq!(json(node, &["index", "drop", "title", "sub"])["dropped"], 1);
    assert_eq!(json(node, &["index", "drop", "title"])["dropped"], 1);
    assert_eq!(refused(node, &["index", "drop", "title"]).0, Some(1));

    let file = cluster.path().join("own.schema");
    std::fs::write(&file, "attributetype ( 1.3.6.1.4.1.99999.1 NAME 'favouriteTree' SUP name )\n").unwrap();
    assert_eq!(json(node, &["schema", "list"]), serde_json::json!([]));
    node.admin_ok(&["schema", "add", file.to_str().unwrap()]);
    let listed = json(node, &["schema", "list"]);
    assert_eq!((&listed[0]["names"][0], &listed[0]["shipped"]), (&"favouriteTree".into(), &false.into()));
    assert!(node.admin_ok(&["schema", "show", "FavouriteTree"]).contains("SUP name"));
    assert_eq!(refused(node, &["schema", "show", "nosuch"]).0, Some(1));
    std::fs::write(&file, "attributetype ( 1.3.6.1.4.1.99999.1 NAME ( 'favouriteTree' 'tree' ) SUP name )\n").unwrap();
    assert_eq!(refused(node, &["schema", "add", file.to_str().unwrap()]).0, Some(1));
    node.admin_ok(&["schema", "replace", file.to_str().unwrap()]);
    node.admin_ok(&["schema", "drop", "tree"]);
    assert_eq!(json(node, &["schema", "list"]), serde_json::json!([]));
    assert_eq!(refused(node, &["schema", "drop", "cn"]).0, Some(1));
}

#[test]
fn applying_an_exported_configuration_is_idempotent() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let file = cluster.path().join("wanted.conf");
    std::fs::write(&file, "suffix o=My Company\nset limits.bound.entries 7\nindex title,l eq\n").unwrap();
    let apply = || json(node, &["config", "apply", file.to_str().unwrap()])["changed"].as_u64();
    assert!(apply().is_some_and(|changed| changed >= 3));
    assert_eq!(apply(), Some(0));
    let exported = node.admin_ok(&["config", "export"]);
    for line in ["suffix o=My Company", "set limits.bound.entries 7", "index title eq"] {
        assert!(exported.lines().any(|exported| exported == line), "{line:?} is missing in\n{exported}");
    }
    std::fs::write(&file, exported).unwrap();
    assert_eq!(apply(), Some(0));
    // One invalid line rejects the whole file.
    std::fs::write(&file, "set limits.bound.entries 8\nset log.access perhaps\n").unwrap();
    assert_eq!(refused(node, &["config", "apply", file.to_str().unwrap()]).0, Some(1));
    assert!(node.admin_ok(&["config", "export"]).contains("set limits.bound.entries 7"));
    // Indexes are added first.
    std::fs::write(&file, "index street eq\nset log.access perhaps\n").unwrap();
    has(&refused(node, &["config", "apply", file.to_str().unwrap()]).1, "already added 1 index");
}

#[test]
fn a_configuration_may_make_a_new_index_unique_and_have_empty_values() {
    let cluster = loaded(single(), &people(3_000));
    let node = &cluster.nodes[0];
    node.admin_ok(&[
        "config",
        "apply",
        &file(node, "unique.conf", "index employeeNumber eq\nset unique employeeNumber"),
    ]);
    has(&node.admin_ok(&["config", "export"]), "set unique employeeNumber\n");
    node.admin_ok(&["config", "set", "unique", ""]);
    for format in ["table", "json"] {
        let exported = file(node, "exported.conf", node.admin_ok(&["config", "export", "-o", format]));
        assert_eq!(json(node, &["config", "apply", &exported])["changed"], 0);
    }
}

/// Rules in slapd.conf syntax let a group manage the people. They apply on every node as soon as
/// the command returns.
#[test]
fn access_rules_accept_openldap_syntax() {
    let cluster = ProcessCluster::three();
    let [first, second, last] = &cluster.nodes[..] else { panic!("three nodes") };
    let mut admin = Client::admin(first.ldap).unwrap();
    admin.add_suffix().unwrap().ok();
    let name = |uid: &str| format!("uid={uid},{SUFFIX}");
    for uid in ["ada", "grace", "mary"] {
        admin.add_person(SUFFIX, uid).unwrap().ok();
        admin.modify(&name(uid), &[(ChangeOperation::Add, "userPassword", &["a password"])]).unwrap().ok();
    }
    admin
        .add(&format!("cn=keepers,{SUFFIX}"), &[("objectClass", &["groupOfNames"]), ("member", &[&name("ada")])])
        .unwrap()
        .ok();
    let rules = cluster.path().join("rules");
    let text = format!(
        "# Passwords first.\naccess to attrs=userPassword\n\tby self =w\n\tby anonymous auth\n\tby * none\n\
         access to dn.subtree=\"{SUFFIX}\"\n\tby group=\"cn=keepers,{SUFFIX}\" write\n\tby users read\n"
    );
    std::fs::write(&rules, text).unwrap();
    let file = rules.to_str().unwrap();
    assert_eq!(json(first, &["access", "set", file])["changed"], 1);
    assert_eq!(json(last, &["access", "set", file])["changed"], 0, "the rules are already set");

    let mut ada = Client::bound(last.ldap, &name("ada"), "a password").unwrap();
    let mut grace = Client::bound(second.ldap, &name("grace"), "a password").unwrap();
    ada.modify(&name("mary"), &[(ChangeOperation::Replace, "sn", &["Somerville"])]).unwrap().ok();
    grace.modify(&name("mary"), &[(ChangeOperation::Replace, "sn", &["x"])]).unwrap().is(50);
    grace.delete(&name("mary")).unwrap().is(50);
    grace.modify(&name("grace"), &[(ChangeOperation::Replace, "userPassword", &["another one"])]).unwrap().ok();
    ada.delete(&name("mary")).unwrap().ok();
    let found = grace.search(&search(SUFFIX, "(objectClass=person)").attributes(&["sn", "userPassword"])).unwrap().ok();
    assert_eq!(found.entries.len(), 2);
    assert!(found.entries.iter().all(|entry| entry.descriptions() == ["sn"]));

    let check = |who: &str| json(second, &["access", "check", "--as", &name(who), "--to", SUFFIX, "--attr", "cn"]);
    assert_eq!((check("ada")["rights"].as_str(), check("grace")["rights"].as_str()), (Some("write"), Some("read")));
    assert!(check("ada")["rule"].as_str().unwrap().starts_with("access to dn.subtree="));
    let (status, why) = refused(first, &["access", "set", "/dev/null"]);
    assert_eq!((status, why.contains("no rule")), (Some(1), true), "{why}");
    std::fs::write(&rules, "access to *\n\tby users reed\n").unwrap();
    let (_, why) = refused(first, &["access", "set", file]);
    assert!(why.contains("line 2") && why.contains("reed"), "{why}");
    // A preset replaces the rules, and applying the export restores them.
    let exported = first.admin_ok(&["config", "export"]);
    assert!(exported.lines().any(|line| line.starts_with("set access.rules access to attrs=userPassword by self =w ")));
    first.admin_ok(&["access", "preset", "users", "--force"]);
    ada.delete(&name("grace")).unwrap().is(50);
    std::fs::write(&rules, exported).unwrap();
    first.admin_ok(&["config", "apply", file]);
    ada.delete(&name("grace")).unwrap().ok();
}

#[test]
fn a_search_without_an_index_is_explained_counted_and_listed() {
    const PEOPLE: usize = 1_500;
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let ldif: String = std::iter::once(format!("dn: {SUFFIX}\nobjectClass: domain\ndc: example\n\n"))
        .chain((0..PEOPLE).map(|number| {
            format!("dn: cn=p{number},{SUFFIX}\nobjectClass: person\ncn: p{number}\nsn: s\ndescription: d{number}\n\n")
        }))
        .collect();
    let file = cluster.path().join("people.ldif");
    std::fs::write(&file, ldif).unwrap();
    node.admin_ok(&["load", file.to_str().unwrap(), "--existing", "skip"]);

    let explain = |filter: &str| json(node, &["explain", "--base", SUFFIX, filter]);
    let found = explain("(cn=p7)");
    assert_eq!((&found["candidates"], &found["plan"][0]["entries"]), (&1.into(), &1.into()));
    let sought = explain("(description=d7)");
    assert_eq!((&sought["candidates"], &sought["tested"]), (&Value::Null, &true.into()));

    let mut client = Client::admin(node.ldap).unwrap();
    assert_eq!(client.search(&search(SUFFIX, "(description=d7)")).unwrap().ok().entries.len(), 1);
    let sample = json(node, &["top", "--count", "1"]);
    assert_eq!(sample["searches"][0]["filter"], "(description=?)");
    assert_eq!(sample["searches"][0]["unindexed"], 1);
    for _ in 0..100 {
        client.search(&search(SUFFIX, "(description=d7)")).unwrap().ok();
    }
    let health = node.admin(&["healthcheck", "-o", "json"]);
    assert_eq!(health.status.code(), Some(1));
    let health: Value = serde_json::from_slice(&health.stdout).unwrap();
    let indexes = health["findings"].as_array().unwrap().iter().find(|finding| finding["check"] == "indexes").unwrap();
    assert_eq!(indexes["level"], "warning");

    node.admin_ok(&["index", "add", "description", "eq"]);
    let end = std::time::Instant::now() + std::time::Duration::from_secs(30);
    while explain("(description=d7)")["candidates"] != 1 {
        assert!(std::time::Instant::now() < end, "the index is not built");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
}

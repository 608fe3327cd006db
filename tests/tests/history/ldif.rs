//! The LDIF that reverts or repeats changes.

use std::process::Command;

use bindery_proto::admin::{HistoryLdif, HistoryRequest};
use bindery_tests::client::{Client, search};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, Node, ProcessCluster, SUFFIX, binary};
use bindery_tests::support::{admin_client, as_admin, dn, has, loaded, login, people, set_policy, single};
use bindery_wire::request::ChangeOperation::Replace;
use serde_json::json;

use crate::{ADA, BOB, PATIENCE, PEOPLE, file, history, kinds, start, stderr, text};

fn add_group(client: &mut Client, name: &str, members: &[&str]) {
    client
        .add(&format!("cn={name},{SUFFIX}"), &[("objectClass", &["groupOfNames"]), ("member", members)])
        .unwrap()
        .ok();
}

/// Returns the log index of the last change of `dn`.
fn last_change(node: &Node, dn: &str) -> String {
    history(node, &[dn]).pop().unwrap()["index"].to_string()
}

fn ldapmodify(node: &Node, ldif: &str) {
    ldapmodify_with(node, ldif, &[]);
}

fn ldapmodify_with(node: &Node, ldif: &str, options: &[&str]) {
    let output = Command::new("ldapmodify")
        .args(options)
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
    // The node sends this change in pieces.
    client.modify(BOB, &[(Replace, "description", &[&"x".repeat(300_000)])]).unwrap().ok();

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
    let index = last_change(node, &user);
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
    let index = last_change(node, &service);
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
    let index = last_change(node, ADA);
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
fn reverting_a_rename_gives_back_posix_groups() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    client.add_person(SUFFIX, "taken").unwrap().ok();
    let posix: &[(&str, &[&str])] =
        &[("objectClass", &["posixGroup"]), ("gidNumber", &["7"]), ("memberUid", &["ada", "bob"])];
    client.add(&format!("cn=posix,{SUFFIX}"), posix).unwrap().ok();
    add_group(&mut client, "staff", &[ADA]);
    let before = content(&mut client);
    let rename_and_revert = |client: &mut Client, rdn: &str| {
        client.modify_dn(ADA, rdn, true, None).unwrap().ok();
        let index = last_change(node, &format!("{rdn},{PEOPLE}"));
        ldapmodify(node, &node.admin_ok(&["history", "--change", &index, "--ldif", "revert"]));
    };
    for rdn in ["uid=eve", "uid=\u{e4}", "title=none", "uid=taken", "uid=eve+cn=ada"] {
        rename_and_revert(&mut client, rdn);
        assert_eq!(content(&mut client), before, "{rdn}");
    }

    // The revert leaves the second uid, which the person has had all along.
    client.modify(ADA, &[(Replace, "uid", &["ada", "alias"])]).unwrap().ok();
    let before = content(&mut client);
    for rdn in ["uid=alias", "title=none"] {
        rename_and_revert(&mut client, rdn);
        assert_eq!(content(&mut client), before, "{rdn}");
    }

    // A swap passes through a third name, which must not stay behind.
    let rename = |dn: &str, uid| format!("dn: {dn}\nchangetype: modrdn\nnewrdn: uid={uid}\ndeleteoldrdn: 1\n\n");
    let swap = [rename(ADA, "aside"), rename(BOB, "ada"), rename(&format!("uid=aside,{PEOPLE}"), "bob")].concat();
    ldapmodify_with(node, &swap, &["-E", "txn=commit"]);
    let index = last_change(node, ADA);
    client.modify_dn(BOB, "uid=later", true, None).unwrap().ok();
    client.add_person(PEOPLE, "bob").unwrap().ok();
    let since = history(node, &["--change", &index]).remove(0);
    ldapmodify(node, &node.admin_ok(&["history", "--since", text(&since, "time"), "--ldif", "revert"]));
    assert_eq!(content(&mut client), before);

    // If the rename fails, the next holder of the name must not get the groups.
    client.modify_dn(ADA, "title=none", true, None).unwrap().ok();
    let revert = ["history", "--change", &last_change(node, ADA), "--ldif", "revert"];
    client.add_person(PEOPLE, "ada").unwrap().ok();
    has(&stderr(node, &revert, 0), "its former name");
    let ldif = node.admin_ok(&revert);
    assert!(ldif.find("modrdn").unwrap() < ldif.find("memberUid").unwrap(), "{ldif}");
}

#[test]
fn a_revert_warns_if_another_entry_has_taken_the_name() {
    let (cluster, mut client) = start(1);
    let (node, warning) = (&cluster.nodes[0], "another entryUUID has this name");
    let added = last_change(node, ADA);
    client.delete(ADA).unwrap().ok();
    let deleted = last_change(node, ADA);
    client.modify_dn(BOB, "uid=ada", true, None).unwrap().ok();
    for index in [added, deleted] {
        has(&stderr(node, &["history", "--change", &index, "--ldif", "revert"], 0), warning);
    }
    assert!(!stderr(node, &["history", ADA, "--ldif", "revert"], 0).contains(warning));
}

#[test]
fn a_revert_warns_if_posix_groups_would_reach_others() {
    let (cluster, mut client) = start(1);
    let (node, group) = (&cluster.nodes[0], format!("cn=posix,{SUFFIX}"));
    let posix: &[(&str, &[&str])] = &[("objectClass", &["posixGroup"]), ("gidNumber", &["7"]), ("memberUid", &["ada"])];
    client.add(&group, posix).unwrap().ok();
    client.modify_dn(ADA, "title=none", true, None).unwrap().ok();
    client.delete(BOB).unwrap().ok();
    let changes = [ADA, BOB].map(|dn| last_change(node, dn));
    let warnings = |index: &str| stderr(node, &["history", "--change", index, "--ldif", "revert"], 0);
    for (index, uid) in changes.iter().zip(["ada", "bob"]) {
        assert!(!warnings(index).contains("another entryUUID"));
        client.add_person(SUFFIX, uid).unwrap().ok();
        has(&warnings(index), "its former uid");
    }
    client.modify_dn(&group, "cn=former", true, None).unwrap().ok();
    client.add(&group, &posix[..2]).unwrap().ok();
    has(&warnings(&changes[0]), &format!("{group}: an entry with another entryUUID"));
}

#[test]
fn a_reverted_unlock_bars_an_account_that_is_locked_out_meanwhile() {
    let cluster = loaded(single(), &people(1));
    let (node, user) = (&cluster.nodes[0], dn("u0"));
    set_policy(node, "pwdLockout: TRUE\npwdMaxFailure: 1\n");
    let mut open = login(node, "u0");
    node.admin_ok(&["account", "lock", &user]);
    node.admin_ok(&["account", "unlock", &user]);
    let revert = node.admin_ok(&["history", "--change", &last_change(node, &user), "--ldif", "revert"]);
    Client::connect(node.ldap).unwrap().bind(&user, "wrong").unwrap().is(49);
    ldapmodify(node, &revert);
    open.search(&search(SUFFIX, "(uid=u0)")).unwrap().outcome.is(50);
}

#[test]
fn a_password_that_stays_keeps_its_restrictions() {
    let cluster = loaded(single(), &people(1));
    let (node, user) = (&cluster.nodes[0], dn("u0"));
    set_policy(node, "pwdMustChange: TRUE\n");
    let mut admin = Client::admin(node.ldap).unwrap();
    let apply =
        |index: &str, action| ldapmodify(node, &node.admin_ok(&["history", "--change", index, "--ldif", action]));
    let lock = |admin: &mut Client| admin.modify(&user, &[(Replace, "pwdAccountLockedTime", &["000001010000Z"])]);
    lock(&mut admin).unwrap().ok();
    admin.modify(&user, &[(Replace, "userPassword", &["secret"])]).unwrap().ok();
    let reset = last_change(node, &user);
    lock(&mut admin).unwrap().ok();
    apply(&reset, "repeat");
    Client::connect(node.ldap).unwrap().bind(&user, "secret").unwrap().is(49);

    node.admin_ok(&["account", "unlock", &user]);
    apply(&reset, "revert");
    node.admin_ok(&["account", "unlock", &user]);
    login(node, "u0").search(&search(SUFFIX, "(uid=u0)")).unwrap().outcome.is(50);

    // A password that its owner has chosen does not become a temporary one.
    login(node, "u0").modify(&user, &[(Replace, "userPassword", &["my own phrase"])]).unwrap().ok();
    apply(&last_change(node, &user), "revert");
    let mut owner = Client::connect(node.ldap).unwrap();
    owner.bind(&user, "my own phrase").unwrap().ok();
    owner.search(&search(SUFFIX, "(uid=u0)")).unwrap().ok();

    admin.modify(&user, &[(Replace, "userPassword", &["secret"]), (Replace, "nsAccountLock", &["TRUE"])]).unwrap().ok();
    apply(&last_change(node, &user), "revert");
    owner.bind(&user, "secret").unwrap().is(49);
}

#[test]
fn a_password_that_was_removed_does_not_come_back() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    let bind = || Client::connect(node.ldap).unwrap().bind(ADA, "her-password").unwrap().code;
    let mut set = |passwords: &[&str]| {
        client.modify(ADA, &[(Replace, "userPassword", passwords)]).unwrap().ok();
        last_change(node, ADA)
    };
    let [added, changed, removed] = [&["first"][..], &["second"], &[]].map(&mut set);
    for (index, action, expected) in [
        (&removed, "repeat", 49),
        (&removed, "revert", 0),
        (&added, "repeat", 0),
        (&added, "revert", 49),
        (&changed, "repeat", 0),
        (&changed, "revert", 0),
    ] {
        set(&["her-password"]);
        ldapmodify(node, &node.admin_ok(&["history", "--change", index, "--ldif", action]));
        assert_eq!(bind(), expected, "{action} {index}");
    }
}

#[test]
fn ldif_leaves_out_what_the_server_would_refuse_for_lack_of_a_secret() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    let ldif =
        |dn: &str, action: &str| node.admin_ok(&["history", "--change", &last_change(node, dn), "--ldif", action]);
    client.add(ADMIN_DN, &[("objectClass", &["person"]), ("sn", &["admin"])]).unwrap().ok();
    client.modify(ADMIN_DN, &[(Replace, "userPassword", &[ADMIN_PASSWORD]), (Replace, "sn", &["x"])]).unwrap().ok();
    ldapmodify(node, &ldif(ADMIN_DN, "revert"));

    let schema = "objectclass ( 1.3.6.1.4.1.32473.1 NAME 'token' SUP top STRUCTURAL MUST ( cn $ sambaNTPassword ) )";
    node.admin_ok(&["schema", "add", &file(node, "token.schema", schema)]);
    let token = format!("cn=token,{SUFFIX}");
    client.add(&token, &[("objectClass", &["token"]), ("sambaNTPassword", &["key"])]).unwrap().ok();
    let repeat = ldif(&token, "repeat");
    assert!(repeat.contains("it needs sambaNTPassword") && !repeat.contains("changetype"), "{repeat}");
}

#[test]
fn the_ldif_tells_where_a_setting_changed_and_to_what() {
    let (cluster, mut client) = start(1);
    let node = &cluster.nodes[0];
    client.delete(BOB).unwrap().ok();
    let since = history(node, &[BOB]).pop().unwrap();
    node.admin_ok(&["config", "set", "references.attributes", "off"]);
    for (action, advice, is_last) in [("repeat", "to set it to: off\n", true), ("revert", "to unset it\n", false)] {
        let ldif = node.admin_ok(&["history", "--since", text(&since, "time"), "--ldif", action]);
        has(&ldif, &format!("references.attributes; use bindery config {advice}"));
        assert_eq!(ldif.find(advice) > ldif.find("changetype"), is_last, "{ldif}");
    }
}

//! Passwords and policies that behave as in slapd.

use std::process::Command;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bindery_model::password::ScramSecret;
use bindery_tests::client::{Asked, Client, search};
use bindery_tests::process::{ClusterOptions, Node, SUFFIX};
use bindery_tests::support::{
    HASH, TOP, dn, eventually, fails, file, loaded, login, metric, people, person, set_policy, single, text,
    wait_until, with_tls,
};
use bindery_wire::oid::{control, extended};
use bindery_wire::request::ChangeOperation::{Add, Delete};

use crate::logins::change_password;
use crate::support::{PATIENCE, admin, as_user, full_cluster, replace, set, set_rules, socket_url, values};

fn bind(node: &Node, uid: &str, password: &str) -> u32 {
    Client::connect(node.ldap).unwrap().bind(&dn(uid), password).unwrap().code
}

#[test]
fn another_server_verifies_sasl_passwords_and_its_absence_is_no_wrong_password() {
    let mut remote = loaded(ClusterOptions { nodes: 1, ..with_tls() }, &people(1));
    let (ca, url) = (remote.certificates().join("trusted.crt"), format!("ldaps://{}", remote.nodes[0].ldaps));
    std::fs::copy(remote.certificates().join("viewer/tls.crt"), &ca).unwrap();
    let extra = format!("[ldap.pass_through]\nurls = [{url:?}]\nname = \"uid=%u,{SUFFIX}\"\nca = {ca:?}");
    let both = person("both", &format!("{{SASL}}nobody\nuserPassword: {HASH}"));
    let ldif = [TOP, &person("far", "{SASL}u0@EXAMPLE.COM"), &person("lost", "{SASL}nobody"), &both].concat();
    let cluster = loaded(ClusterOptions { extra, ..single() }, &ldif);
    let node = &cluster.nodes[0];
    set_policy(node, "pwdLockout: TRUE\npwdMaxFailure: 3\n");
    // The node trusts the server as soon as its CA is in the file.
    assert_eq!(bind(node, "far", "secret"), 52);
    let server = remote.nodes[0].ldaps;
    let health = || String::from_utf8(node.admin(&["healthcheck"]).stdout).unwrap();
    let is_reported = |cause: &str| {
        let line = |line: &str| line.contains(&server.to_string()) && line.contains(cause);
        health().lines().any(line) && node.output().lines().filter(|own| line(own)).count() == 1
    };
    wait_until("the CA is blamed", || is_reported("a CA that ldap.pass_through.ca lacks"));
    std::fs::copy(remote.certificates().join("ca.crt"), &ca).unwrap();
    wait_until("the new CA is in use", || bind(node, "far", "secret") == 0);
    let tries = [("far", "wrong"), ("far", "{SASL}u0@EXAMPLE.COM"), ("lost", "secret"), ("far", "secret")];
    assert_eq!(tries.map(|(uid, password)| bind(node, uid, password)), [49, 49, 49, 0]);
    assert_eq!(values(&mut admin(node), &dn("far"), "userPassword"), ["{SASL}u0@EXAMPLE.COM"]);
    for (node, uid) in [(node, "far"), (&remote.nodes[0], "u0")] {
        replace(&mut login(node, uid), &dn(uid), "userPassword", &["{SASL}other"]).unwrap().is(50);
    }

    assert!(!node.admin_ok(&["account", "show", &dn("far")]).contains("{SASL}"));

    let counts = || ["answered", "unanswered"].map(|own| metric(node, &format!("bindery_pass_through_{own}_total")));
    let [answered, unanswered] = counts();
    assert_eq!([bind(node, "far", "wrong"), bind(node, "far", "secret")], [49, 0]);
    remote.nodes[0].kill();
    assert_eq!([(); 4].map(|()| bind(node, "far", "secret")), [52; 4]);
    assert_eq!(counts(), [answered + 2.0, unanswered + 4.0]);
    // Guesses at a local password are slowed down, but lock nobody out.
    let began = Instant::now();
    assert_eq!([(); 14].map(|()| bind(node, "both", "guess")), [52; 14]);
    assert!(began.elapsed() >= Duration::from_millis(375));
    assert_eq!(bind(node, "both", "secret"), 0);
    wait_until("the outage is reported, and logged once", || is_reported("Connection refused"));
    remote.nodes[0].start();
    remote.wait_ready(PATIENCE);
    assert_eq!(bind(node, "far", "secret"), 0);
    assert!(!health().contains("pass-through"));

    let change = [(Delete, "userPassword", &["secret"][..]), (Add, "userPassword", &["a local secret"])];
    login(node, "far").modify(&dn("far"), &change).unwrap().ok();
    assert_eq!([bind(node, "far", "secret"), bind(node, "far", "a local secret")], [49, 0]);
}

#[test]
fn the_log_names_who_was_refused_and_a_proxy_asks_who_it_is_without_a_quorum() {
    let mut cluster = full_cluster();
    let (node, others) = cluster.nodes.split_first_mut().unwrap();
    set(node, "log.access", "on");
    set(node, "authz.regexp", &format!("authz-regexp cn=peercred {}", dn("u1")));
    node.admin_ok(&["account", "lock", &dn("u1")]);
    let who = |client: &mut Client, uid| {
        client.with(&[as_user(&format!("dn:{}", dn(uid)))], |client| client.extended(extended::WHO_AM_I, None))
    };
    let is_logged = |parts: [&str; 2]| node.output().lines().any(|line| parts.iter().all(|part| line.contains(part)));
    wait_until("the log names all of them", || {
        let external = Command::new("ldapwhoami").args(["-Y", "EXTERNAL", "-H", &socket_url(node)]).output();
        fails(&external.unwrap(), "(49)");
        who(&mut login(node, "u0"), "u2").is(123);
        let plain = format!("dn:{}\0dn:{}\0secret", dn("u1"), dn("u0"));
        Client::connect(node.ldap).unwrap().sasl("PLAIN", plain.as_bytes()).unwrap().is(50);
        is_logged(["invalidCredentials", "cn=peercred"])
            && is_logged([&dn("u0"), &dn("u2")])
            && is_logged(["insufficientAccessRights", &format!(r#"PLAIN "dn:{}" as "dn:{}""#, dn("u0"), dn("u1"))])
    });

    others.iter_mut().for_each(Node::kill);
    eventually(node, |node| !text(&node.admin(&["status"])).contains("is the leader"));
    who(&mut admin(node), "u2").ok();
}

#[test]
fn scram_counts_only_a_wrong_proof_as_a_wrong_password() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    set(node, "password.scheme", "{SCRAM-SHA-256}");
    set_policy(node, "pwdLockout: TRUE\npwdMaxFailure: 1\n");
    let rehash = || drop(change_password(&mut admin(node), &dn("u0"), "pencil").unwrap().ok());
    let login = |password: &str, header: &str, meanwhile: &dyn Fn()| {
        let mut client = Client::connect(node.ldap).unwrap();
        let challenge = client.sasl("SCRAM-SHA-256", b"n,,n=u0,r=abc").unwrap().is(14).value.unwrap();
        let challenge = String::from_utf8(challenge).unwrap();
        let [nonce, salt, iterations] = [0, 1, 2].map(|at| &challenge.split(',').nth(at).unwrap()[2..]);
        let last = format!("c={},r={nonce}", STANDARD.encode(header));
        let (salt, signed) = (STANDARD.decode(salt).unwrap(), format!("n=u0,r=abc,{challenge},{last}"));
        let proof =
            ScramSecret::client_proof(password.as_bytes(), &salt, iterations.parse().unwrap(), signed.as_bytes());
        meanwhile();
        client.sasl("SCRAM-SHA-256", format!("{last},p={}", STANDARD.encode(proof)).as_bytes()).unwrap().code
    };
    rehash();
    assert_eq!([login("pencil", "n,,", &rehash), login("pencil", "n,,", &|| ())], [49, 0]);
    assert_eq!([login("pencil", "n,,another channel", &|| ()), login("pencil", "n,,", &|| ())], [49, 0]);
    assert_eq!([login("wrong", "n,,", &|| ()), login("pencil", "n,,", &|| ())], [49, 49]);
}

#[test]
fn scram_does_not_lock_an_account_that_cannot_use_it_yet() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    set(node, "password.scheme", "{SCRAM-SHA-256}");
    set_policy(node, "pwdLockout: TRUE\npwdMaxFailure: 2\n");
    let mut login = Command::new("ldapwhoami");
    login.args(["-Q", "-N", "-H", &node.url(), "-Y", "SCRAM-SHA-256", "-U", "u0", "-w", "secret"]);
    (0..3).for_each(|_| fails(&login.output().unwrap(), "(49)"));
    assert_eq!(bind(node, "u0", "secret"), 0);
}

#[test]
fn adding_a_password_again_keeps_one_hash_of_it() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    for password in ["secret", "second", "secret", "second"] {
        admin(node).modify(&dn("u0"), &[(Add, "userPassword", &[password])]).unwrap().ok();
    }
    assert_eq!(values(&mut admin(node), &dn("u0"), "userPassword").len(), 2);
    assert_eq!([bind(node, "u0", "secret"), bind(node, "u0", "second")], [0, 0]);
    // Under a policy, it would count as a new password and lift a lockout.
    set_policy(node, "pwdLockout: TRUE\n");
    admin(node).modify(&dn("u0"), &[(Add, "userPassword", &["secret"])]).unwrap().is(19);
}

#[test]
fn new_passwords_use_the_configured_scheme() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    for scheme in ["{SSHA}", "{SHA}", "{SMD5}", "{MD5}", "{CRYPT}", "{SHA256}", "{SSHA384}", "{SCRAM-SHA-256}"] {
        set(node, "password.scheme", scheme);
        change_password(&mut admin(node), &dn("u0"), "pässword").unwrap().ok();
        assert!(values(&mut admin(node), &dn("u0"), "userPassword")[0].starts_with(scheme));
        assert_eq!([bind(node, "u0", "pässword"), bind(node, "u0", "password")], [0, 49], "{scheme}");
    }
}

#[test]
fn only_a_reset_with_manage_forces_a_change_and_escapes_the_quality_rules() {
    let cluster = loaded(single(), &people(3));
    let node = &cluster.nodes[0];
    set_policy(node, "pwdMustChange: TRUE\npwdCheckQuality: 2\npwdMinLength: 8\npwdInHistory: 3\n");
    let rules = format!(
        "access to attrs=userPassword by dn={} manage by users write by * auth\naccess to * by * read",
        dn("u1")
    );
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    let reset = |uid, password| change_password(&mut login(node, uid), &dn("u0"), password).unwrap();
    reset("u2", "short").is(19);
    reset("u2", "long enough").ok();
    assert!(values(&mut admin(node), &dn("u0"), "pwdReset").is_empty());
    reset("u1", "secret").ok();
    assert_eq!(values(&mut admin(node), &dn("u0"), "pwdReset"), ["TRUE"]);
}

#[test]
fn an_account_that_never_logged_in_is_idle_since_its_creation() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    set_policy(node, "pwdLockout: TRUE\npwdMaxIdle: 86400\n");
    set(node, "password.last_success", "3600");
    let relax = [Asked::flag(control::RELAX_RULES)];
    admin(node).with(&relax, |client| replace(client, &dn("u0"), "createTimestamp", &["20010203040506Z"])).ok();
    assert_eq!([bind(node, "u0", "secret"), bind(node, "u1", "secret")], [49, 0]);
}

#[test]
fn limits_apply_to_single_accounts_and_to_groups() {
    let cluster = loaded(single(), &people(9));
    let (node, group) = (&cluster.nodes[0], format!("cn=group,{SUFFIX}"));
    admin(node).add(&group, &[("objectClass", &["groupOfNames"]), ("member", &[&dn("u1")])]).unwrap().ok();
    set_rules(node, "access to * by * read");
    set(node, "limits.rules", &format!("limits dn.exact={} size=2 limits group={group} size=4", dn("u0")));
    let count = |uid| login(node, uid).search(&search(SUFFIX, "(uid=*)")).unwrap().entries.len();
    assert_eq!(["u0", "u1", "u2"].map(count), [2, 4, 9]);
    // A thread remembers a client's groups, but only until the next write.
    let mut client = login(node, "u2");
    for (member, allowed) in [("u1", 9), ("u2", 4), ("u1", 9)] {
        replace(&mut admin(node), &group, "member", &[&dn(member)]).unwrap().ok();
        for _ in 0..50 {
            assert_eq!(client.search(&search(SUFFIX, "(uid=*)")).unwrap().entries.len(), allowed);
        }
    }
}

#[test]
fn a_renamed_account_changes_its_own_password() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    let rules = "access to attrs=userPassword by users write by * auth\naccess to * by users read";
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    let mut client = login(node, "u0");
    admin(node).modify_dn(&dn("u0"), "uid=married", true, None).unwrap().ok();
    admin(node).modify_dn(&dn("u1"), "uid=u0", true, None).unwrap().ok();
    change_password(&mut client, "", "mine").unwrap().ok();
    assert_eq!([bind(node, "married", "mine"), bind(node, "u0", "secret")], [0, 0]);
}

#[test]
fn a_temporary_password_changes_only_itself() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    set_policy(node, "pwdMustChange: TRUE\n");
    let rules = "access to attrs=userPassword by users write by * auth\naccess to * by users read";
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    change_password(&mut admin(node), &dn("u0"), "secret").unwrap().ok();
    let mut client = login(node, "u0");
    change_password(&mut client, &dn("u1"), "theirs").unwrap().is(50);
    replace(&mut client, &dn("u1"), "userPassword", &["theirs"]).unwrap().is(50);
    client.modify(&dn("u0"), &[]).unwrap().is(50);
    change_password(&mut client, &dn("u0"), "mine").unwrap().ok();
    change_password(&mut client, &dn("u1"), "theirs").unwrap().ok();
}

#[test]
fn the_passwords_of_a_new_entry_count_together() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    set_rules(node, "access to * by users write");
    let names = Vec::from_iter((0..17).map(|number| format!("userPassword;x-{number}")));
    let mut entry: Vec<(&str, &[&str])> = vec![("objectClass", &["account", "simpleSecurityObject"])];
    entry.extend(names.iter().map(|name| (name.as_str(), &[HASH][..])));
    login(node, "u0").add(&dn("new"), &entry).unwrap().is(53);
    login(node, "u0").add(&dn("new"), &entry[..17]).unwrap().ok();
}

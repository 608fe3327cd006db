//! Password rules, locks, old hashes and the administrator's entry.

use std::time::{Duration, Instant};

use bindery_model::password::Scheme;
use bindery_tests::client::{Client, search};
use bindery_tests::process::{ADMIN_DN, Node, SUFFIX};
use bindery_wire::Control;
use bindery_wire::oid::{control, extended};
use bindery_wire::request::ChangeOperation::{Add, Delete, Replace};

use crate::support::*;

const POLICY: &str = "cn=policy,dc=example,dc=com";

fn bind(node: &Node, dn: &str, password: &str) -> u32 {
    Client::connect(node.ldap).unwrap().bind(dn, password).unwrap().code
}

fn replace(client: &mut Client, dn: &str, attribute: &str, value: &str) -> u32 {
    client.modify(dn, &[(Replace, attribute, &[value])]).unwrap().code
}

fn read(client: &mut Client, dn: &str, attribute: &str) -> Vec<String> {
    let found = client.search(&search(dn, "(objectClass=*)").base_only().attributes(&[attribute])).unwrap().ok();
    found.entries[0].values(attribute)
}

fn health(node: &Node) -> String {
    text(&node.admin(&["healthcheck", "-o", "json"]))
}

#[test]
fn u03_a_check_module_is_reported_and_the_rules_of_ppm_apply() {
    let cluster = loaded(single(), &(TOP.to_owned() + &person("ada", &format!("{HASH}\nmail: countess@example.com"))));
    let node = &cluster.nodes[0];
    let mut admin = Client::admin(node.ldap).unwrap();
    let policy: [(&str, &[&str]); 4] = [
        ("objectClass", &["device", "pwdPolicy", "pwdPolicyChecker"]),
        ("pwdAttribute", &["userPassword"]),
        ("pwdCheckQuality", &["2"]),
        ("pwdCheckModule", &["check_password.so"]),
    ];
    has(&admin.add(POLICY, &policy).unwrap().ok().diagnostic, "does not run");
    has(&health(node), "does not run");
    succeeds(&node.admin(&["config", "set", "password.policy", POLICY]), "does not run");
    has(&node.admin_ok(&["account", "show", &dn("ada")]), "does not run");
    succeeds(&node.admin(&["load", &file(node, "more.ldif", person("ben", HASH))]), "does not run");

    let rules = "minQuality 3\ncheckRDN 1\ncheckAttributes mail\n";
    let changed = admin.modify(POLICY, &[(Delete, "pwdCheckModule", &[]), (Add, "pwdCheckModuleArg", &[rules])]);
    assert_eq!(changed.unwrap().ok().diagnostic, "");
    let mut ada = login(node, "ada");
    let tried = ["bbbb", "onlysmall77", "7-ADA-rules", "Countess-77", "Welcome-home"];
    assert_eq!(tried.map(|new| replace(&mut ada, &dn("ada"), "userPassword", new)), [19, 19, 19, 19, 0]);
    // The server may still generate a password.
    ada.extended(extended::PASSWORD_MODIFY, None).unwrap().ok();
}

#[test]
fn u07_the_administrator_and_its_entry_have_one_password() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let rules = format!("{HIDE_PASSWORDS}access to * by users manage\n").replace("by self write", "by users =mw");
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    let (mut admin, mut user) = (Client::admin(node.ldap).unwrap(), login(node, "u0"));
    let moved = |old: &str, new: &str| assert_eq!([old, new].map(|own| bind(node, ADMIN_DN, own)), [49, 0], "{new}");
    assert_eq!(replace(&mut admin, ADMIN_DN, "userPassword", "without entry"), 0);
    moved("secret", "without entry");

    let entry: [(&str, &[&str]); 2] =
        [("objectClass", &["organizationalRole", "simpleSecurityObject"]), ("userPassword", &["added"])];
    user.add(ADMIN_DN, &entry).unwrap().is(50);
    admin.add(ADMIN_DN, &entry).unwrap().ok();
    moved("without entry", "added");
    admin
        .modify(
            ADMIN_DN,
            &[(Delete, "userPassword", &["added"]), (Add, "userPassword", &["rotated"]), (Add, "l", &["here"])],
        )
        .unwrap()
        .ok();
    moved("added", "rotated");

    assert_eq!(replace(&mut user, ADMIN_DN, "userPassword", "refused"), 50);
    admin.modify(ADMIN_DN, &[(Replace, "userPassword", &["refused"]), (Add, "l", &["here"])]).unwrap().is(20);
    for values in [&[][..], &[""], &["{CRYPT}*"], &["refused", "two"]] {
        admin.modify(ADMIN_DN, &[(Replace, "userPassword", values)]).unwrap().is(53);
    }
    moved("refused", "rotated");

    admin.delete(ADMIN_DN).unwrap().ok();
    load(node, &format!("dn: {ADMIN_DN}\nobjectClass: person\nsn: a\nuserPassword: {HASH}\n"));
    has(&health(node), "not the userPassword of that entry");
    node.admin_ok(&["passwd", "--admin", "--new-password-file", &file(node, "new", "by command")]);
    moved("secret", "by command");
    assert!(!health(node).contains("of that entry"));
}

#[test]
fn u15_a_preset_shows_what_sssd_needs_and_the_others_stay_as_they_are() {
    let ada = person("ada", &format!("{HASH}\nobjectClass: ldapPublicKey\nsshPublicKey: key\nmail: ada@example.com"));
    let sudo = format!("dn: cn=ops,{SUFFIX}\nobjectClass: sudoRole\nsudoUser: ada\nsudoCommand: ALL\n");
    let cluster = loaded(single(), &format!("{TOP}{ada}{sudo}"));
    let node = &cluster.nodes[0];
    set_policy(node, "pwdLockout: TRUE\n");
    let mut host = Client::connect(node.ldap).unwrap();
    for (preset, expected) in [("anonymous-posix", [0; 5]), ("anonymous-sssd", [1, 1, 1, 0, 0])] {
        node.admin_ok(&["access", "preset", preset]);
        let shown = ["sudoCommand", "sshPublicKey", "pwdLockout", "mail", "userPassword"].map(|name| {
            let found = host.search(&search(SUFFIX, &format!("({name}=*)"))).unwrap().ok();
            found.entries.iter().flat_map(|entry| entry.values(name)).count()
        });
        assert_eq!(shown, expected, "{preset}");
    }
}

#[test]
fn u92_manage_on_the_password_skips_quality_and_history_and_forces_a_change() {
    let cluster = loaded(single(), &people(3));
    let node = &cluster.nodes[0];
    let rules = format!(
        "access to attrs=userPassword by dn={} manage by users =w by * auth\naccess to * by users write",
        dn("u0")
    );
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    set_policy(node, "pwdCheckQuality: 2\npwdMinLength: 6\npwdInHistory: 3\npwdMustChange: TRUE\n");
    let (mut desk, mut portal) = (login(node, "u0"), login(node, "u1"));
    let set = |client: &mut Client, new: &str| replace(client, &dn("u2"), "userPassword", new);
    assert_eq!(["chosen by u2", "chosen by u2", "k7"].map(|new| set(&mut portal, new)), [0, 19, 19]);
    assert_eq!(read(&mut desk, &dn("u2"), "pwdReset"), [""; 0]);
    assert_eq!(["chosen by u2", "k7"].map(|new| set(&mut desk, new)), [0, 0]);
    assert_eq!(read(&mut desk, &dn("u2"), "pwdReset"), ["TRUE"]);
    assert_eq!(replace(&mut desk, &dn("u0"), "userPassword", "k7"), 19);
    let entry: [(&str, &[&str]); 2] =
        [("objectClass", &["account", "simpleSecurityObject"]), ("userPassword", &["k7"])];
    assert_eq!([portal, desk].map(|mut client| client.add(&dn("new"), &entry).unwrap().code), [19, 0]);
}

#[test]
fn u116_account_lock_needs_no_policy_and_outlasts_a_new_password() {
    let cluster = loaded(single(), &people(1));
    let (node, user) = (&cluster.nodes[0], &dn("u0"));
    has(&node.admin_ok(&["account", "lock", user]), "is locked");
    has(&node.admin_ok(&["account", "lock", user]), "already");
    has(&node.admin_ok(&["account", "show", user]), "locked, until it is unlocked");
    assert_eq!(bind(node, user, "secret"), 49);
    set_policy(node, "");
    let mut admin = Client::admin(node.ldap).unwrap();
    assert_eq!(replace(&mut admin, user, "userPassword", "another"), 0);
    assert_eq!(bind(node, user, "another"), 49);
    assert_eq!(read(&mut admin, user, "pwdAccountLockedTime"), ["000001010000Z"]);
    node.admin_ok(&["account", "unlock", user]);
    assert_eq!(bind(node, user, "another"), 0);
    fails(&node.admin(&["account", "lock", ADMIN_DN]), "cannot be locked");
    fails(&node.admin(&["account", "lock", &dn("nobody")]), "does not exist");
}

#[test]
fn u135_fast_hashes_are_reported_and_a_login_can_replace_them() {
    let cluster = loaded(single(), &(people(1) + &person("ada", &format!("{HASH}\npwdChangedTime: 20200101000000Z"))));
    let node = &cluster.nodes[0];
    set_policy(node, "pwdMustChange: TRUE\npwdInHistory: 3\n");
    login(node, "u0");
    has(&health(node), "weakly hashed: 2 SSHA");
    node.admin_ok(&["config", "set", "password.rehash", "on"]);
    assert_eq!(bind(node, &dn("u0"), "wrong"), 49);
    login(node, "ada");
    eventually(node, |node| health(node).contains("weakly hashed: 1 SSHA"));
    login(node, "ada");
    let dump = node.admin_ok(&["dump", "--base", &dn("ada")]);
    has(&dump, "pwdChangedTime: 20200101000000Z");
    assert!(!dump.contains("pwdHistory") && !dump.contains("pwdReset"), "{dump}");
}

#[test]
fn a_password_change_does_not_lose_to_the_rehash_of_its_own_login() {
    let cluster = loaded(single(), &people(3));
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "password.rehash", "on"]);
    for uid in ["u0", "u1", "u2"] {
        let change = [(Delete, "userPassword", &["secret"][..]), (Add, "userPassword", &["another secret"])];
        login(node, uid).modify(&dn(uid), &change).unwrap().ok();
        assert_eq!(["secret", "another secret"].map(|password| bind(node, &dn(uid), password)), [49, 0]);
    }
}

/// A restarted node knows as little about the earlier process as another node would.
#[test]
fn u138_an_unknown_name_takes_the_same_time_in_every_process() {
    let slow = String::from_utf8(Scheme::Argon2id.hash(b"secret", [7; 16])).unwrap();
    let mut cluster = loaded(single(), &(people(1) + &person("new", &slow)));
    let node = &mut cluster.nodes[0];
    node.admin_ok(&["config", "set", "password.throttle", "off"]);
    // Load only adds time, so a fast name shows itself sooner or later.
    let is_fast = |client: &mut Client, uid: &str, tries: usize| {
        (0..tries).any(|_| {
            let began = Instant::now();
            client.bind(&dn(uid), "wrong").unwrap().is(49);
            began.elapsed() < Duration::from_millis(5)
        })
    };
    let connect = |node: &Node| {
        let mut client = Client::connect(node.ldap).unwrap();
        assert!(is_fast(&mut client, "u0", 100) && !is_fast(&mut client, "new", 1));
        client
    };
    let mut client = connect(node);
    let names = (0..40).map(|number| format!("nobody{number}"));
    let fast: Vec<String> = names.filter(|name| is_fast(&mut client, name, 2)).collect();
    assert!((1..40).contains(&fast.len()), "{fast:?}");
    assert!(node.stop().success());
    node.start();
    eventually(node, |node| answers(node, "/ready", 200, ""));
    let mut client = connect(node);
    for name in &fast {
        assert!(is_fast(&mut client, name, 100), "{name}");
    }
}

#[test]
fn u142_a_deliberate_lock_ends_open_connections_but_a_guesser_cannot() {
    /// A sync request for refreshAndPersist.
    const PERSIST: &[u8] = &[0x30, 3, 0x0a, 1, 3];
    let cluster = loaded(single(), &people(5));
    let node = &cluster.nodes[0];
    node.admin_ok(&["access", "set", &file(node, "rules", format!("{HIDE_PASSWORDS}access to * by users write"))]);
    set_policy(node, "pwdLockout: TRUE\npwdMaxFailure: 1\n");
    let mut admin = Client::admin(node.ldap).unwrap();
    let nothing = search(SUFFIX, "(uid=none)");
    let codes =
        |client: &mut Client| [client.search(&nothing).unwrap().outcome.code, replace(client, SUFFIX, "l", "x")];

    let mut service = login(node, "u4");
    assert_eq!(["guess", "secret"].map(|password| bind(node, &dn("u4"), password)), [49, 49]);
    assert_eq!(codes(&mut service), [0, 0]);

    for (uid, lock) in [
        ("u0", Some(("nsAccountLock", "TRUE"))),
        ("u1", Some(("pwdAccountLockedTime", "000001010000Z"))),
        ("u2", Some(("pwdEndTime", "20200101000000Z"))),
        ("u3", None),
    ] {
        let (mut client, mut follower) = (login(node, uid), login(node, uid));
        assert_eq!(codes(&mut client), [0, 0]);
        follower.send_search_with(&nothing, &[Control::new(control::SYNC_REQUEST).with_value(PERSIST)]).unwrap();
        follower.receive().unwrap();
        match lock {
            Some((attribute, value)) => admin.modify(&dn(uid), &[(Replace, attribute, &[value])]).unwrap().ok(),
            None => admin.delete(&dn(uid)).unwrap().ok(),
        };
        assert_eq!(codes(&mut client), [50, 50], "{uid}");
        while !String::from_utf8_lossy(&follower.receive().unwrap()).contains("that you are bound as") {}
    }
}

#[test]
fn u142_only_the_owner_sees_a_private_key_or_a_reset() {
    let cluster = loaded(single(), &(people(1) + &person("ada", &format!("{HASH}\nuserPKCS12: key\npwdReset: TRUE"))));
    let node = &cluster.nodes[0];
    node.admin_ok(&["access", "preset", "anonymous-read"]);
    for (mut client, count) in
        [(login(node, "ada"), 1), (login(node, "u0"), 0), (Client::connect(node.ldap).unwrap(), 0)]
    {
        for name in ["userPKCS12", "pwdReset"] {
            assert_eq!(read(&mut client, &dn("ada"), name).len(), count, "{name}");
            assert_eq!(client.search(&search(SUFFIX, &format!("({name}=*)"))).unwrap().ok().entries.len(), count);
        }
    }
}

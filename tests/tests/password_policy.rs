//! Password policy (draft-behera-ldap-password-policy): cluster-wide lockout, expiry, resets and
//! history.

use std::process::Command;
use std::sync::Barrier;
use std::time::{Duration, Instant};

use bindery_tests::client::{Asked, Client, Outcome, search};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ClusterOptions, Node, ProcessCluster, SUFFIX, signal};
use bindery_tests::support::{file, single};
use bindery_wire::control::password_policy::{PasswordPolicyError, PasswordPolicyResponse, PasswordWarning};
use bindery_wire::extended::PasswordModifyRequest;
use bindery_wire::oid::{control, extended};
use bindery_wire::request::ChangeOperation::{Add, Delete, Replace};
use rustix::process::Signal;
use serde_json::Value;

const POLICY: &str = "cn=default,dc=example,dc=com";
const ADA: &str = "uid=ada,dc=example,dc=com";
const RIGHT: &str = "the right one";

/// Installs a default policy and adds Ada. Selects a cheap hash scheme to keep the tests fast.
fn govern(node: &Node, policy: &[(&str, &[&str])]) -> Client {
    let mut admin = Client::admin(node.ldap).unwrap();
    admin.add_suffix().unwrap().ok();
    let class: [(&str, &[&str]); 3] =
        [("objectClass", &["device", "pwdPolicy"]), ("cn", &["default"]), ("pwdAttribute", &["userPassword"])];
    admin.add(POLICY, &[&class, policy].concat()).unwrap().ok();
    node.admin_ok(&["config", "set", "password.scheme", "{SSHA}"]);
    node.admin_ok(&["config", "set", "password.policy", POLICY]);
    add_person(&mut admin, "ada");
    admin
}

fn add_person(admin: &mut Client, uid: &str) {
    let dn = format!("uid={uid},{SUFFIX}");
    let person = [("objectClass", &["inetOrgPerson"][..]), ("cn", &[uid]), ("sn", &[uid]), ("userPassword", &[RIGHT])];
    admin.add(&dn, &person).unwrap().ok();
}

fn bind(node: &Node, dn: &str, password: &str) -> Outcome {
    Client::connect(node.ldap).unwrap().bind(dn, password).unwrap()
}

fn account(node: &Node, dn: &str) -> Value {
    serde_json::from_str(&node.admin_ok(&["account", "show", dn, "-o", "json"])).expect("JSON")
}

/// Retries until Ada can bind.
fn await_login(node: &Node) {
    let end = Instant::now() + Duration::from_secs(20);
    while bind(node, ADA, RIGHT).code != 0 {
        assert!(Instant::now() < end, "{}", account(node, ADA));
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Opens a connection that sends the password policy control with every request.
fn asking(node: &Node) -> Client {
    Client::connect(node.ldap).unwrap().asking(control::PASSWORD_POLICY)
}

/// Returns the warning and the error in the response control, if any.
fn told(outcome: &Outcome) -> (Option<PasswordWarning>, Option<PasswordPolicyError>) {
    let found = outcome.controls.iter().find(|(oid, _)| oid == control::PASSWORD_POLICY);
    let response = found.map(|(_, value)| PasswordPolicyResponse::decode(value).unwrap()).unwrap_or_default();
    (response.warning, response.error)
}

fn change_password(client: &mut Client, old: Option<&str>, new: Option<&str>) -> Outcome {
    let mut value = Vec::new();
    let [old_password, new_password] = [old, new].map(|password| password.map(str::as_bytes));
    PasswordModifyRequest { user: None, old_password, new_password }.write(&mut value);
    client.extended(extended::PASSWORD_MODIFY, Some(&value)).unwrap()
}

#[test]
fn wrong_passwords_on_all_nodes_at_once_lock_the_account_on_all() {
    const TRIES_MAX: usize = 5;
    const CONCURRENCY: usize = 6;
    let mut cluster = ProcessCluster::three();
    let lockout: [(&str, &[&str]); 2] = [("pwdLockout", &["TRUE"]), ("pwdMaxFailure", &["5"])];
    let mut admin = govern(&cluster.nodes[0], &lockout);

    let begin = Barrier::new(3 * CONCURRENCY);
    std::thread::scope(|scope| {
        for number in 0..3 * CONCURRENCY {
            let (node, begin) = (&cluster.nodes[number % 3], &begin);
            scope.spawn(move || {
                let mut client = Client::connect(node.ldap).unwrap();
                begin.wait();
                client.bind(ADA, &format!("guess {number}")).unwrap().is(49);
            });
        }
    });
    for node in &cluster.nodes {
        bind(node, ADA, RIGHT).is(49);
        let shown = account(node, ADA);
        assert_eq!((&shown["state"], &shown["failures"]), (&"locked".into(), &TRIES_MAX.into()), "{shown}");
    }
    // Attempts after the lockout are not recorded.
    let dump = cluster.equal_dumps();
    assert_eq!(dump.lines().filter(|line| line.starts_with("pwdFailureTime:")).count(), TRIES_MAX);

    assert!(cluster.nodes[1].admin_ok(&["account", "unlock", ADA]).contains("unlocked"));
    for node in &cluster.nodes {
        bind(node, ADA, RIGHT).ok();
    }

    for guess in 0..TRIES_MAX {
        bind(&cluster.nodes[guess % 3], ADA, "a guess").is(49);
    }

    // The lockout expires.
    admin.modify(POLICY, &[(Replace, "pwdLockoutDuration", &["2"])]).unwrap().ok();
    await_login(&cluster.nodes[0]);
    assert_eq!(account(&cluster.nodes[1], ADA)["failures"], 0);

    // Without a quorum, binds still work and the surviving node counts failures locally.
    admin.modify(POLICY, &[(Replace, "pwdLockoutDuration", &["0"])]).unwrap().ok();
    bind(&cluster.nodes[2], ADA, "a guess").is(49);
    let (lost, left) = cluster.nodes.split_at_mut(2);
    lost.iter_mut().for_each(Node::kill);
    bind(&left[0], ADA, RIGHT).ok();
    for guess in 0..TRIES_MAX {
        bind(&left[0], ADA, &format!("guess {guess}")).is(49);
    }
    bind(&left[0], ADA, RIGHT).is(49);
    lost.iter_mut().for_each(Node::start);
    cluster.wait_ready(Duration::from_secs(60));
    bind(&cluster.nodes[0], ADA, RIGHT).ok();
    await_login(&cluster.nodes[2]);

    // A password set on one node is immediately accepted as the old password on another.
    let mut admin = Client::admin(cluster.nodes[1].ldap).unwrap();
    let mut ada = Client::bound(cluster.nodes[2].ldap, ADA, RIGHT).unwrap();
    for round in 0..20 {
        let (set, own) = (format!("set {round}"), format!("own {round}"));
        admin.modify(ADA, &[(Replace, "userPassword", &[&set])]).unwrap().ok();
        let (set, own) = (&[set.as_str()][..], &[own.as_str()][..]);
        let steps = [(Delete, "userPassword", set), (Add, "userPassword", own)];
        ada.modify(ADA, &steps).unwrap().ok();
    }
    cluster.equal_dumps();
}

#[test]
fn attempts_during_an_election_count() {
    let mut cluster = ProcessCluster::three();
    let leader = cluster.leader();
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    let mut admin = govern(&cluster.nodes[first], &[("pwdLockout", &["TRUE"]), ("pwdMaxFailure", &["2"])]);
    add_person(&mut admin, "bob");
    let bob = format!("uid=bob,{SUFFIX}");
    for dn in [ADA, &bob] {
        bind(&cluster.nodes[first], dn, "a typo").is(49);
    }
    // The followers must know that both failures are committed.
    cluster.equal_dumps();
    cluster.nodes[leader].kill();
    std::thread::scope(|scope| {
        let addresses = (cluster.nodes[first].ldap, cluster.nodes[second].ldap);
        scope.spawn(move || Client::connect(addresses.0).unwrap().bind(ADA, RIGHT).unwrap().ok());
        Client::connect(addresses.1).unwrap().bind(&bob, "a typo").unwrap().is(49);
    });
    cluster.nodes[leader].start();
    cluster.wait_ready(Duration::from_secs(60));
    assert_eq!(account(&cluster.nodes[leader], ADA)["failures"], 0);
    assert_eq!(account(&cluster.nodes[leader], &bob)["state"], "locked");
}

#[test]
fn a_lockout_does_not_pass_for_a_wrong_old_password() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    govern(node, &[("pwdLockout", &["TRUE"]), ("pwdMaxFailure", &["2"])]);
    let mut ada = Client::bound(node.ldap, ADA, RIGHT).unwrap();
    assert!(change_password(&mut ada, Some("a typo"), Some("the new one")).is(53).diagnostic.contains("not right"));
    bind(node, ADA, "a typo").is(49);
    // The answer must not tell a guesser which password is right.
    for old in [RIGHT, "a typo"] {
        let steps = [(Delete, "userPassword", &[old][..]), (Add, "userPassword", &["the new one"])];
        for refusal in [change_password(&mut ada, Some(old), Some("the new one")), ada.modify(ADA, &steps).unwrap()] {
            assert!(refusal.is(53).diagnostic.contains("the account is locked"));
        }
    }
}

/// Concurrent guesses get no more attempts than sequential ones. The right password succeeds only
/// if it is among the first few. The order is random, so the test runs many rounds.
#[test]
fn concurrent_guesses_do_not_bypass_the_lockout() {
    const CONCURRENCY: usize = 40;
    const ROUNDS: usize = 30;
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let mut admin = govern(node, &[("pwdLockout", &["TRUE"]), ("pwdMaxFailure", &["3"])]);
    // The lockout must work without throttling.
    node.admin_ok(&["config", "set", "password.throttle", "off"]);
    let mut clients: Vec<Client> = (0..CONCURRENCY).map(|_| Client::connect(node.ldap).unwrap()).collect();
    let mut let_in = 0;
    for round in 0..ROUNDS {
        let right = round * 7 % CONCURRENCY;
        let guess = |number| if number == right { RIGHT } else { "a guess" };
        let send = |(number, client): (usize, &mut Client)| client.send_bind(ADA, guess(number)).unwrap();
        let ids: Vec<i32> = clients.iter_mut().enumerate().map(send).collect();
        let outcomes = clients.iter_mut().zip(ids).map(|(client, id)| client.receive_outcome(id).unwrap().code);
        let_in += outcomes.filter(|code| *code == 0).count();
        bind(node, ADA, RIGHT).is(49);
        admin.modify(ADA, &[(Delete, "pwdAccountLockedTime", &[])]).unwrap().ok();
    }
    // Only three or four of the forty positions can succeed.
    assert!(let_in < ROUNDS / 2, "{let_in} of {ROUNDS}");
}

#[test]
fn a_reset_password_must_be_changed_first() {
    let cluster = ProcessCluster::start(ClusterOptions { tls: true, ..single() });
    let node = &cluster.nodes[0];
    let policy: [(&str, &[&str]); 1] = [("pwdMustChange", &["TRUE"])];
    let mut admin = govern(node, &policy);
    let reset = (None, Some(PasswordPolicyError::ChangeAfterReset));

    assert_eq!(account(node, ADA)["state"], "must change");
    let mut ada = asking(node);
    assert_eq!(told(&ada.bind(ADA, RIGHT).unwrap().ok()), reset);
    let everybody = search(SUFFIX, "(objectClass=*)");
    ada.search(&everybody).unwrap().outcome.is(50);
    assert_eq!(told(&ada.modify(ADA, &[(Replace, "title", &["x"])]).unwrap().is(50)), reset);
    assert_eq!(told(&ada.extended(extended::WHO_AM_I, None).unwrap().is(50)), reset);
    Client::bound(node.ldap, ADA, RIGHT).unwrap().extended(extended::START_TLS, None).unwrap().ok();
    // Libraries read these after every bind.
    for dn in ["", "cn=Subschema"] {
        assert_eq!(ada.search(&search(dn, "(objectClass=*)").base_only()).unwrap().ok().entries.len(), 1);
    }
    ada.search(&search("", "(objectClass=*)")).unwrap().outcome.is(50);
    ada.search(&search(SUFFIX, "(objectClass=*)").base_only()).unwrap().outcome.is(50);
    // Clients that do not send the control get Netscape's Password Expired control.
    let plain = bind(node, ADA, RIGHT).ok();
    assert_eq!(plain.controls, [(control::PASSWORD_EXPIRED.to_owned(), b"0".to_vec())]);

    change_password(&mut ada, Some(RIGHT), Some("my own")).ok();
    assert!(!ada.search(&everybody).unwrap().ok().entries.is_empty());
    assert_eq!(told(&ada.bind(ADA, "my own").unwrap().ok()), (None, None));

    // After another reset, a modify works as well as the extended operation.
    admin.modify(ADA, &[(Replace, "userPassword", &["set again"])]).unwrap().ok();
    assert_eq!(told(&ada.bind(ADA, "set again").unwrap().ok()), reset);
    ada.modify(ADA, &[(Delete, "userPassword", &["set again"]), (Add, "userPassword", &["mine"])]).unwrap().ok();
    ada.search(&everybody).unwrap().ok();
    bind(node, ADA, "mine").ok();
}

#[test]
fn only_a_new_password_ends_a_reset() {
    const OTHER: &[&str] = &["{SHA}C+7Hteo/D9vJXQ3UfzxbwnXaijM="];
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let mut admin = govern(node, &[("pwdMustChange", &["TRUE"])]);
    let stored = admin.search(&search(ADA, "(objectClass=*)")).unwrap().ok().entries[0].values("userPassword");
    let mut ada = Client::bound(node.ldap, ADA, RIGHT).unwrap();
    let permissive = [Asked::flag(control::PERMISSIVE_MODIFY)];
    for (changes, code) in [
        (&[(Replace, "userPassword;lang-en", &[][..])][..], 16),
        (&[(Delete, "userPassword", OTHER)], 16),
        (&[(Add, "userPassword", OTHER), (Delete, "userPassword", OTHER)], 16),
        (&[(Add, "userPassword", &[&stored[0]])], 19),
    ] {
        ada.with(&permissive, |ada| ada.modify(ADA, changes)).is(code);
        assert_eq!(account(node, ADA)["state"], "must change", "{changes:?}");
    }
    ada.modify(ADA, &[(Delete, "userPassword", &[])]).unwrap().ok();
    ada.search(&search(ADA, "(objectClass=*)")).unwrap().outcome.is(50);
    ada.modify(ADA, &[(Replace, "userPassword;binary", &["{CLEARTEXT}{my}own"])]).unwrap().ok();
    bind(node, ADA, "{my}own").ok();
    assert_eq!(account(node, ADA)["state"], "ok");

    // Without a policy, she may add a second password. With one, she may still delete it.
    node.admin_ok(&["config", "unset", "password.policy"]);
    node.admin_ok(&["config", "set", "password.last_success", "3600"]);
    ada.modify(ADA, &[(Add, "userPassword;x-old", OTHER)]).unwrap().ok();
    node.admin_ok(&["config", "set", "password.policy", POLICY]);
    ada.modify(ADA, &[(Delete, "userPassword;x-old", &[])]).unwrap().ok();
}

#[test]
fn a_lock_stops_the_writes_on_a_node_that_has_not_applied_it() {
    let cluster = ProcessCluster::three();
    let mut admin = govern(&cluster.nodes[0], &[]);
    let rules = "access to attrs=userPassword by anonymous auth\naccess to * by self write";
    cluster.nodes[0].admin_ok(&["access", "set", "--force", &file(&cluster.nodes[0], "rules", rules)]);
    for _ in 0..3 {
        admin.modify(ADA, &[(Replace, "nsAccountLock", &[])]).unwrap().ok();
        let leader = cluster.leader();
        let (leader, follower) = (&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]);
        let mut ada = Client::bound(follower.ldap, ADA, RIGHT).unwrap();
        ada.modify(ADA, &[(Replace, "title", &["before"])]).unwrap().ok();
        admin = Client::admin(leader.ldap).unwrap();
        let identifier = ada.extended(extended::TRANSACTION_START, None).unwrap().value.unwrap();
        let queued = [Asked::new(control::TRANSACTION, |out| out.extend(&identifier))];
        let write = |ada: &mut Client| ada.modify(ADA, &[(Replace, "title", &["after"])]);
        // Nor may the node refuse a write for a lock that has been lifted.
        for (is_locked, controls, code) in
            [("TRUE", &[][..], 50), ("FALSE", &[], 0), ("TRUE", &[], 50), ("FALSE", &queued, 0)]
        {
            signal(follower.pid(), Signal::STOP);
            admin.modify(ADA, &[(Replace, "nsAccountLock", &[is_locked])]).unwrap().ok();
            std::thread::scope(|scope| {
                scope.spawn(|| ada.with(controls, write).is(code));
                std::thread::sleep(Duration::from_millis(50));
                signal(follower.pid(), Signal::CONT);
            });
        }
    }
}

#[test]
fn loaded_passwords_count_as_reset() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    govern(node, &[("pwdMustChange", &["TRUE"]), ("pwdMaxAge", &["86400"])]);
    let file = cluster.path().join("new.ldif");
    let bob = format!("uid=bob,{SUFFIX}");
    let entry = format!("dn: {bob}\nobjectClass: inetOrgPerson\ncn: b\nsn: b\nuserPassword: {RIGHT}\n");
    std::fs::write(&file, entry).unwrap();
    node.admin_ok(&["load", file.to_str().unwrap()]);
    bind(node, &bob, RIGHT).ok();
    let found = account(node, &bob);
    assert_eq!(found["state"], "must change");
    assert!(found["expires"].is_string(), "{found}");
}

#[test]
fn safe_modify_accepts_an_old_password_stored_in_cleartext() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let mut admin = govern(node, &[("pwdSafeModify", &["TRUE"])]);
    node.admin_ok(&["config", "set", "password.scheme", "{CLEARTEXT}"]);
    admin.modify(ADA, &[(Replace, "userPassword", &["old"])]).unwrap().ok();
    let mut ada = Client::bound(node.ldap, ADA, "old").unwrap();
    ada.modify(ADA, &[(Delete, "userPassword", &["wrong"]), (Add, "userPassword", &["new"])]).unwrap().is(53);
    ada.modify(ADA, &[(Delete, "userPassword", &["old"]), (Add, "userPassword", &["new"])]).unwrap().ok();
    bind(node, ADA, "new").ok();
}

#[test]
fn portals_recognise_refusals_and_can_lock_a_hash() {
    let cluster = ProcessCluster::start(single());
    let node = &cluster.nodes[0];
    let mut admin = govern(node, &[("pwdInHistory", &["3"]), ("pwdCheckQuality", &["1"]), ("pwdMinLength", &["8"])]);
    add_person(&mut admin, "portal");
    let rules = format!("access to * by self write by dn.exact=uid=portal,{SUFFIX} write by * auth\n");
    node.admin_ok(&["access", "set", &file(node, "rules", rules), "--force"]);
    let mut portal = Client::bound(node.ldap, &format!("uid=portal,{SUFFIX}"), RIGHT).unwrap();
    let set = |client: &mut Client, value: &str| client.modify(ADA, &[(Replace, "userPassword", &[value])]).unwrap();
    for (password, text) in [("short", "Password fails quality checking policy"), (RIGHT, "Password is in history")] {
        let refusal = set(&mut portal, password).is(19).diagnostic;
        assert!(refusal.starts_with(text), "{refusal}");
    }
    let found = admin.search(&search(ADA, "(uid=*)").attributes(&["userPassword"])).unwrap().ok();
    let hash = found.entries[0].values("userPassword").remove(0);
    for (value, code) in [(&hash.replace('}', "}!"), 49), (&hash, 0)].repeat(2) {
        set(&mut portal, value).ok();
        bind(node, ADA, RIGHT).is(code);
    }
    set(&mut portal, &hash).is(19);
    set(&mut portal, "another password").ok();
    set(&mut portal, &hash).is(19);
}

#[test]
fn password_changes_must_satisfy_the_policy() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let policy: [(&str, &[&str]); 5] = [
        ("pwdInHistory", &["3"]),
        ("pwdCheckQuality", &["2"]),
        ("pwdMinLength", &["20"]),
        ("pwdLockout", &["TRUE"]),
        ("pwdMaxFailure", &["3"]),
    ];
    let mut admin = govern(node, &policy);
    let mut ada = asking(node);
    ada.bind(ADA, RIGHT).unwrap().ok();
    let error = |outcome: &Outcome| told(outcome).1.expect("an error in the control");

    for (password, expected) in [
        ("too short", PasswordPolicyError::PasswordTooShort),
        ("{SSHA}AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA==", PasswordPolicyError::InsufficientPasswordQuality),
    ] {
        assert_eq!(error(&ada.modify(ADA, &[(Replace, "userPassword", &[password])]).unwrap().is(19)), expected);
    }
    assert_eq!(
        error(&change_password(&mut ada, None, Some("too short")).is(19)),
        PasswordPolicyError::PasswordTooShort
    );
    let long = |number: usize| format!("password of Ada, number {number}");
    for number in 0..5 {
        change_password(&mut ada, None, Some(&long(number))).ok();
    }
    for (number, expected) in [(4, 19), (3, 19), (2, 19), (1, 19), (0, 0)] {
        let outcome = change_password(&mut ada, None, Some(&long(number))).is(expected);
        assert_eq!(told(&outcome).1, (expected != 0).then_some(PasswordPolicyError::PasswordInHistory));
    }
    // A generated password meets the minimum length, and users cannot read the history.
    let made = change_password(&mut ada, None, None).ok().value.expect("a password");
    assert!(made.len() > 20, "{made:?}");
    let own = ada.search(&search(ADA, "(objectClass=*)").attributes(&["+", "userPassword"])).unwrap().ok();
    assert!(own.entries[0].descriptions().contains(&"pwdChangedTime"));
    assert!(own.entries[0].values("pwdHistory").is_empty());

    // A user without write access cannot tell a right guess from a wrong one.
    add_person(&mut admin, "bob");
    let mut bob =
        Client::bound(node.ldap, &format!("uid=bob,{SUFFIX}"), RIGHT).unwrap().asking(control::PASSWORD_POLICY);
    for guess in [long(0), long(9)] {
        let refused = bob.modify(ADA, &[(Replace, "userPassword", &[&guess])]).unwrap().is(50);
        assert_eq!(told(&refused), (None, None));
        let (old_password, user) = (Some(guess.as_bytes()), Some(ADA.as_bytes()));
        let mut value = Vec::new();
        PasswordModifyRequest { user, old_password, new_password: Some(b"a long one for Ada's account") }
            .write(&mut value);
        bob.extended(extended::PASSWORD_MODIFY, Some(&value)).unwrap().is(50);
    }

    // pwdSafeModify requires the old password, and a wrong one counts as a failed bind.
    admin.modify(POLICY, &[(Replace, "pwdSafeModify", &["TRUE"])]).unwrap().ok();
    admin.modify(ADA, &[(Replace, "userPassword", &[RIGHT])]).unwrap().ok();
    let missing = PasswordPolicyError::MustSupplyOldPassword;
    assert_eq!(error(&change_password(&mut ada, None, Some(&long(5))).is(50)), missing);
    assert_eq!(error(&ada.modify(ADA, &[(Replace, "userPassword", &[&long(5)])]).unwrap().is(50)), missing);
    // Deleting the password also requires it, or the check could be bypassed.
    assert_eq!(error(&ada.modify(ADA, &[(Delete, "userPassword", &[])]).unwrap().is(50)), missing);
    let steps = |old| [(Delete, "userPassword", old), (Add, "userPassword", &["a long password, number 5"][..])];
    assert_eq!(error(&ada.modify(ADA, &steps(&["wrong"])).unwrap().is(53)), missing);
    ada.modify(ADA, &steps(&[RIGHT])).unwrap().ok();
    for _ in 0..3 {
        assert_eq!(error(&change_password(&mut ada, Some("wrong"), Some(&long(6))).is(53)), missing);
    }
    bind(node, ADA, "a long password, number 5").is(49);
    assert_eq!(account(node, ADA)["state"], "locked");
    node.admin_ok(&["account", "unlock", ADA]);

    admin.modify(POLICY, &[(Replace, "pwdMinAge", &["3600"]), (Replace, "pwdSafeModify", &[])]).unwrap().ok();
    let young = change_password(&mut ada, None, Some(&long(7))).is(19);
    assert_eq!(error(&young), PasswordPolicyError::PasswordTooYoung);
    admin.modify(POLICY, &[(Replace, "pwdAllowUserChange", &["FALSE"])]).unwrap().ok();
    let forbidden = change_password(&mut ada, None, Some(&long(7))).is(50);
    assert_eq!(error(&forbidden), PasswordPolicyError::PasswordModNotAllowed);
}

#[test]
fn expiry_survives_a_load_and_allows_grace_logins() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let policy: [(&str, &[&str]); 3] =
        [("pwdMaxAge", &["3600"]), ("pwdGraceAuthNLimit", &["2"]), ("pwdExpireWarning", &["3600"])];
    govern(node, &policy);
    let mut client = asking(node);
    match told(&client.bind(ADA, RIGHT).unwrap().ok()) {
        (Some(PasswordWarning::TimeBeforeExpirationS(3_500..=3_600)), None) => {}
        other => panic!("{other:?}"),
    }
    assert_eq!(bind(node, ADA, RIGHT).ok().controls[0].0, control::PASSWORD_EXPIRING);

    // A load preserves the policy state of accounts.
    let file = cluster.path().join("bob.ldif");
    let person =
        "objectClass: person\ncn: bob\nsn: bob\nuserPassword: {CLEARTEXT}old\npwdChangedTime: 20200101000000Z\n";
    std::fs::write(&file, format!("dn: cn=bob,{SUFFIX}\n{person}")).unwrap();
    node.admin_ok(&["load", file.to_str().unwrap()]);
    let bob = format!("cn=bob,{SUFFIX}");
    assert_eq!(account(node, &bob)["grace_logins_left"], 2);
    for left in [1, 0] {
        let expected = Some(PasswordWarning::GraceAuthenticationsRemaining(left));
        assert_eq!(told(&client.bind(&bob, "old").unwrap().ok()), (expected, None));
    }
    let expired = (None, Some(PasswordPolicyError::PasswordExpired));
    assert_eq!(told(&client.bind(&bob, "old").unwrap().is(49)), expired);
    assert_eq!(told(&client.bind(&bob, "wrong").unwrap().is(49)), (None, None));
    assert_eq!(account(node, &bob)["state"], "expired");
    let dump = node.admin_ok(&["dump", "--base", &bob]);
    assert_eq!(dump.lines().filter(|line| line.starts_with("pwdGraceUseTime:")).count(), 2, "{dump}");

    // If the default policy entry is missing, no policy applies and the health check reports it.
    node.admin_ok(&["config", "set", "password.policy", "cn=nowhere,dc=example,dc=com"]);
    client.bind(&bob, "old").unwrap().ok();
    // A modify can delete the old password by its cleartext value, with or without a policy.
    client.modify(&bob, &[(Delete, "userPassword", &["wrong"])]).unwrap().is(16);
    client.modify(&bob, &[(Delete, "userPassword", &["old"]), (Add, "userPassword", &["new"])]).unwrap().ok();
    let mut admin = Client::admin(node.ldap).unwrap();
    admin.modify(&bob, &[(Delete, "userPassword", &["old"])]).unwrap().is(16);
    admin.modify(&bob, &[(Delete, "userPassword", &["new"]), (Add, "userPassword", &["newer"])]).unwrap().ok();
    client.bind(&bob, "newer").unwrap().ok();
    let health = node.admin(&["healthcheck", "-o", "json"]);
    assert!(String::from_utf8_lossy(&health.stdout).contains("cn=nowhere"));
}

/// Runs an OpenLDAP client, and returns its exit code followed by its output.
fn openldap(program: &str, node: &Node, arguments: &[&str]) -> String {
    let output = Command::new(program).args(["-x", "-H", &node.url()]).args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("{program}, of the package ldap-utils: {error}"));
    format!(
        "{} {}{}",
        output.status.code().unwrap_or(-1),
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

#[test]
fn openldap_clients_understand_the_policy_control() {
    let cluster = ProcessCluster::start(ClusterOptions { nodes: 1, ..ClusterOptions::default() });
    let node = &cluster.nodes[0];
    let policy: [(&str, &[&str]); 6] = [
        ("pwdMustChange", &["TRUE"]),
        ("pwdMaxAge", &["3600"]),
        ("pwdExpireWarning", &["3600"]),
        ("pwdInHistory", &["2"]),
        ("pwdLockout", &["TRUE"]),
        ("pwdMaxFailure", &["1"]),
    ];
    govern(node, &policy);
    let login = ["-D", ADA, "-e", "ppolicy", "-w"];
    let who = |password: &str| openldap("ldapwhoami", node, &[&login[..], &[password]].concat());
    let said = who(RIGHT);
    assert!(said.contains("Password must be changed"), "{said}");
    let change = ["-a", RIGHT, "-s", "another", RIGHT];
    let changed = openldap("ldappasswd", node, &[&login[..], &change[4..], &change[..4]].concat());
    assert!(changed.starts_with("0 "), "{changed}");
    let said = who("another");
    assert!(said.starts_with("0 ") && said.contains("Password expires in"), "{said}");
    let again = ["another", "-a", "another", "-s", RIGHT];
    let refused = openldap("ldappasswd", node, &[&login[..], &again[..]].concat());
    assert!(refused.starts_with("1 ") && refused.contains("list of old passwords"), "{refused}");

    assert!(who("wrong").starts_with("49 "));
    let locked = who("another");
    assert!(locked.starts_with("49 ") && !locked.contains("locked"), "{locked}");
    node.admin_ok(&["config", "set", "password.policy_tells_lock", "on"]);
    assert!(who("another").contains("Account locked"));
    // No policy applies to the administrator.
    let refused = node.admin(&["account", "show", ADMIN_DN]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("no password policy governs the administrator"));
    let missing = node.admin(&["account", "unlock", "uid=nobody,dc=example,dc=com"]);
    assert!(String::from_utf8_lossy(&missing.stderr).contains("the nearest entry that exists is dc=example,dc=com"));
    assert!(openldap("ldapwhoami", node, &["-D", ADMIN_DN, "-w", "wrong"]).starts_with("49 "));
    assert!(openldap("ldapwhoami", node, &["-D", ADMIN_DN, "-w", ADMIN_PASSWORD]).starts_with("0 "));
}

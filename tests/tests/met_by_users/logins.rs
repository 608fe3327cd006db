//! Unexpected login failures, and protection against password guessing.

use std::time::{Duration, Instant};

use bindery_model::password;
use bindery_tests::client::Client;
use bindery_tests::process::{ADMIN_DN, ProcessCluster};
use bindery_wire::oid::control::PASSWORD_POLICY;
use bindery_wire::oid::extended::PASSWORD_MODIFY;
use bindery_wire::request::ChangeOperation::Replace;

use crate::support::*;

#[test]
fn u02_account_show_says_why_no_password_works() {
    let cases = [
        ("{SASL}a@EXAMPLE.COM", "another server"),
        ("{CRYPT}*", "disabled"),
        ("{NEW}x", "{NEW}"),
        ("{SSHA}!", "damaged"),
    ];
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let show = |uid: &str| -> serde_json::Value {
        serde_json::from_str(&node.admin_ok(&["account", "show", &dn(uid), "-o", "json"])).unwrap()
    };
    for (n, (stored, reason)) in cases.into_iter().enumerate() {
        let uid = format!("x{n}");
        load(node, &person(&uid, stored));
        assert_eq!(show(&uid)["state"], "unusable password");
        // The text in braces may be part of a password, which a viewer must not see.
        assert!(!node.finding("passwords").to_string().contains("NEW"));
        has(&node.admin_ok(&["account", "show", &dn(&uid)]), reason);
    }
    load(node, &person("both", &format!("{{CRYPT}}*\nuserPassword: {HASH}")));
    assert_eq!(show("both")["state"], "ok");
}

#[test]
fn a_generated_password_fits_the_maximum_length() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    set_policy(node, "pwdCheckQuality: 2\npwdMaxLength: 14\n");
    let made = login(node, "u0").extended(PASSWORD_MODIFY, None).unwrap().ok().value.unwrap();
    // The password follows two BER headers.
    let password = String::from_utf8(made[4..].to_vec()).unwrap();
    assert_eq!(password.len(), 14);
    Client::bound(node.ldap, &dn("u0"), &password).unwrap();
}

#[test]
fn account_show_names_every_obstacle_to_a_login() {
    let ended = person("ended", &format!("{HASH}\npwdEndTime: 20010101000000Z"));
    let cluster = loaded(single(), &[TOP, &ended, &person("keys", "{CRYPT}*")].concat());
    let node = &cluster.nodes[0];
    set_policy(node, "");
    let shown = node.admin_ok(&["account", "show", &dn("ended")]);
    assert!(shown.contains("pwdEndTime has passed") && !shown.contains("until it is unlocked"), "{shown}");
    assert!(!node.admin_ok(&["account", "show", &dn("keys")]).contains("locked"));
    node.admin_ok(&["account", "lock", &dn("keys")]);
    has(&node.admin_ok(&["account", "show", &dn("keys")]), "also locked");
    has(&text(&node.admin(&["account", "unlock", &dn("ended")])), "still cannot log in: its pwdEndTime");
    load(node, &person("early", &format!("{HASH}\npwdStartTime: 29990101000000Z")));
    has(&node.admin_ok(&["account", "show", &dn("early")]), "pwdStartTime lies ahead");
    load(node, &person("typo", &format!("{HASH}\npwdPolicySubentry: cn=polcy,dc=example,dc=com")));
    has(&node.admin_ok(&["account", "show", &dn("typo")]), "no policy applies");
}

#[test]
fn a_name_cannot_carry_a_password_past_the_policy() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    node.admin_ok(&["access", "set", &file(node, "rules", "access to * by users write by anonymous auth")]);
    let mut client = login(node, "u0");
    for rdn in ["uid=u0+userPassword=abc", "2.5.4.35=abc"] {
        client.modify_dn(&dn("u0"), rdn, false, None).unwrap().is(53);
        let person = [("objectClass", &["inetOrgPerson"][..]), ("cn", &["c"]), ("sn", &["s"])];
        client.add(&format!("{rdn},{}", dn("u0")), &person).unwrap().is(53);
    }
    client.modify_dn(&dn("u0"), "uid=u0+sn=userPassword", false, None).unwrap().ok();
}

#[test]
fn a_policy_holds_on_connections_that_allow_no_login() {
    let own = person("u1", &format!("{HASH}\npwdPolicySubentry: cn=policy,dc=example,dc=com"));
    let cluster = loaded(single(), &(people(1) + &own));
    let node = &cluster.nodes[0];
    set_policy(node, "pwdCheckQuality: 2\npwdMinLength: 10\n");
    node.admin_ok(&["config", "unset", "password.policy"]);
    let rules = format!(
        "access to dn.base=\"{}\" attrs=userPassword by anonymous tls_ssf=128 auth by users write\n\
         access to * by users read by anonymous auth",
        dn("u1")
    );
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    login(node, "u0").modify(&dn("u1"), &[(Replace, "userPassword", &["abc"])]).unwrap().is(19);
    let shown = node.admin_ok(&["account", "show", &dn("u1")]);
    assert!(shown.contains("cn=policy") && !shown.contains("no password"), "{shown}");
}

#[test]
fn a_rule_about_the_connection_still_admits_a_login_after_a_write() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    set_policy(node, "pwdLockout: TRUE\npwdMaxFailure: 5\n");
    let rules = "access to attrs=userPassword by anonymous peername.regex=^IP=127 auth\naccess to * by users read";
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    let mut client = Client::connect(node.ldap).unwrap();
    // The second login clears the failure, so the log advances while it runs.
    client.bind(&dn("u0"), "wrong").unwrap().is(49);
    client.bind(&dn("u0"), "secret").unwrap().ok();
}

#[test]
fn u13_a_client_that_asks_gets_the_policy_control_even_if_it_is_empty() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    let mut asking = Client::connect(node.ldap).unwrap().asking(PASSWORD_POLICY);
    assert_eq!(asking.bind(&dn("u0"), "secret").unwrap().ok().controls, []);
    set_policy(node, "");
    for (uid, password, code) in [("u0", "secret", 0), ("u0", "wrong", 49), ("nobody", "wrong", 49)] {
        let controls = asking.bind(&dn(uid), password).unwrap().is(code).controls;
        assert_eq!(controls, [(PASSWORD_POLICY.to_owned(), vec![0x30, 0])], "{uid} {password}");
    }
    assert_eq!(Client::connect(node.ldap).unwrap().bind(&dn("u0"), "secret").unwrap().ok().controls, []);
}

#[test]
fn u20_white_space_around_a_hash_is_ignored() {
    let cluster = loaded(single(), &(TOP.to_owned() + &person("ben", &format!("{HASH} "))));
    let node = &cluster.nodes[0];
    login(node, "ben");
    let mut admin = Client::admin(node.ldap).unwrap();
    let stored = password::Scheme::ALL.map(|scheme| scheme.hash(b"secret", [7; 16]));
    for hash in stored.into_iter().filter(|stored| !password::is_clear(stored)) {
        let hash = String::from_utf8(hash).unwrap();
        admin.modify(&dn("ben"), &[(Replace, "userPassword", &[&format!("{hash}\t\r\n")])]).unwrap().ok();
        login(node, "ben");
    }
    admin.modify(&dn("ben"), &[(Replace, "userPassword", &[&HASH.replace("QuB", "Qu\nB")])]).unwrap().ok();
    login(node, "ben");
    admin.modify(&dn("ben"), &[(Replace, "userPassword", &["{CLEARTEXT}secret "])]).unwrap().ok();
    admin.bind(&dn("ben"), "secret").unwrap().is(49);
}

#[test]
fn u28_password_files_work_as_windows_saves_them() {
    let utf16: Vec<u8> = "\u{feff}secret\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [&utf16[..], b"\xef\xbb\xbfsecret", b"secret\r\n\r\n"] {
        let mut cluster = ProcessCluster::prepare(single());
        let path = file(&cluster.nodes[0], "../admin-password", content);
        cluster.nodes[0].start();
        let node = &cluster.nodes[0];
        eventually(node, |node| answers(node, "/ready", 200, ""));
        Client::admin(node.ldap).unwrap();
        let mut passwd = bindery(&["passwd", "--admin", "--new-password-file", &path, "--password-file", &path]);
        succeeds(&passwd.args(["--user", ADMIN_DN, "--endpoint", &node.grpc.to_string()]).output().unwrap(), "changed");
        Client::admin(node.ldap).unwrap();
    }
}

#[test]
fn u60_a_stopping_node_closes_idle_connections_without_a_notice() {
    let mut cluster = ProcessCluster::start(single());
    let mut idle = Client::admin(cluster.nodes[0].ldap).unwrap();
    assert!(cluster.nodes[0].stop().success());
    assert_eq!(idle.receive().unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
}

#[test]
fn u134_guessing_slows_down_on_all_connections_together_and_is_logged() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    let end = Instant::now() + Duration::from_secs(4);
    let guess = |name: &str| {
        let mut client = Client::connect(node.ldap).unwrap();
        let codes = std::iter::repeat_with(|| client.bind(name, "guess").unwrap().code);
        codes.take_while(|_| Instant::now() < end).filter(|code| *code == 49).count()
    };
    let names = [ADMIN_DN.to_owned(), dn("u0"), dn("nobody")];
    std::thread::scope(|scope| {
        // A different spelling of the DN must not earn extra attempts.
        let spawn = |name: &String| [name.clone(), name.to_uppercase()].map(|name| scope.spawn(move || guess(&name)));
        for (guessers, name) in names.each_ref().map(spawn).into_iter().zip(&names) {
            let answered: usize = guessers.map(|guesser| guesser.join().unwrap()).iter().sum();
            assert!((1..=16).contains(&answered), "{answered} guesses for {name}");
        }
    });
    login(node, "u0");
    Client::admin(node.ldap).unwrap();
    let log = node.output();
    let lines: Vec<&str> = log.lines().filter(|line| line.contains("many wrong passwords")).collect();
    assert!((1..=2).contains(&lines.len()), "{log}");
    has(lines[0], "127.0.0.1");
}

#[test]
fn a_login_that_is_slowed_down_sees_what_happens_to_its_account_meanwhile() {
    let cluster = loaded(single(), &people(4));
    let node = &cluster.nodes[0];
    let replace = |uid, value| {
        drop(Client::admin(node.ldap).unwrap().modify(&dn(uid), &[(Replace, "userPassword", &[value])]).unwrap().ok())
    };
    let cases: [(&str, &(dyn Fn() + Sync), u32); 4] = [
        ("u0", &|| replace("u0", "another"), 49),
        ("u1", &|| drop(node.admin_ok(&["account", "lock", &dn("u1")])), 49),
        ("u2", &|| drop(Client::admin(node.ldap).unwrap().delete(&dn("u2")).unwrap().ok()), 49),
        ("u3", &|| replace("u3", "secret"), 0),
    ];
    std::thread::scope(|scope| {
        for (uid, change, code) in cases {
            scope.spawn(move || {
                // Having logged in, the connection of the owner bypasses the lane for floods.
                let (mut owner, mut guesser) = (login(node, uid), Client::connect(node.ldap).unwrap());
                (0..14).for_each(|_| drop(guesser.bind(&dn(uid), "guess").unwrap()));
                let (sent, id) = (Instant::now(), owner.send_bind(&dn(uid), "secret").unwrap());
                change();
                // The login waits for two seconds. A busy machine may need longer for the change.
                let is_in_time = sent.elapsed() < Duration::from_millis(1500);
                let outcome = owner.receive_outcome(id).unwrap();
                assert!(outcome.code == code || !is_in_time, "{uid}: {outcome:?}");
            });
        }
    });
}

#[test]
fn u134_short_and_common_passwords_are_screened() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    has(&text(&node.admin(&["healthcheck", "-o", "json"])), "no default policy");
    let mut user = login(node, "u0");
    let mut change = |new: &str| user.modify(&dn("u0"), &[(Replace, "userPassword", &[new])]).unwrap().code;
    node.admin_ok(&["config", "set", "password.screen", "always"]);
    assert_eq!(["k7q2m", "password12", "four unrelated words"].map(&mut change), [19, 19, 0]);
    node.admin_ok(&["config", "unset", "password.screen"]);
    set_policy(node, "pwdCheckQuality: 1\n");
    assert_eq!(["x", "password12", "five other unrelated words"].map(&mut change), [19, 19, 0]);
    succeeds(&node.admin(&["passwd", "--admin", "--new-password-file", &file(node, "new", "x")]), "easy to guess");
}

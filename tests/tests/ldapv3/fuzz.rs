//! Damages valid input at random. A node must answer every request, and no parser may panic.

use bindery_directory::access::{self, AccessRules};
use bindery_directory::{AUTHZ_REGEXP, KnownSetting};
use bindery_model::password;
use bindery_model::schema::Schema;
use bindery_tests::client::{Asked, Client, search};
use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::process::SUFFIX;
use bindery_tests::support::{dn, loaded, login, people, single};
use bindery_wire::control::proxied_authorization::write_v1;
use bindery_wire::control::virtual_list_view::VlvTarget;
use bindery_wire::extended::{TransactionEnd, write_cancel};
use bindery_wire::oid::{control, extended};

use crate::reads::{following, matching};
use crate::support::{admin, as_user, replace, set, sorted_by, window};
use crate::writes::{reading, tracking};

/// Returns `BINDERY_SEED`, which `tests/soak` changes in every round.
pub fn seed() -> u64 {
    std::env::var("BINDERY_SEED").map_or(1, |seed| seed.parse().unwrap())
}

fn pick<'a, T>(rng: &mut Rng, items: &'a [T]) -> &'a T {
    &items[rng.below(items.len() as u64) as usize]
}

fn damaged(rng: &mut Rng, input: &[u8]) -> Vec<u8> {
    let mut bytes = input.to_vec();
    for _ in 0..=rng.below(3) {
        let at = rng.below(bytes.len() as u64 + 1) as usize;
        let end = bytes.len().min(at + 1 + rng.below(6) as usize);
        match (rng.below(7), bytes.get_mut(at)) {
            (0, Some(byte)) => *byte = rng.below(256) as u8,
            (1, Some(byte)) => *byte ^= 1 << rng.below(8),
            (2, Some(byte)) => *byte = *pick(rng, b"\0\x7f\x80\xff-019"),
            (3, _) => drop(bytes.drain(at..end)),
            (4, _) => drop(bytes.splice(at..at, bytes[at..end].repeat(1 + rng.below(20) as usize))),
            (5, _) => drop(bytes.splice(at..at, "é".bytes())),
            _ => bytes.insert(at, *pick(rng, b"()[]{}$*/\\\"=,&|%:?+. ")),
        }
    }
    bytes
}

fn damaged_text(rng: &mut Rng, samples: &[&str]) -> String {
    let sample = pick(rng, samples);
    String::from_utf8_lossy(&damaged(rng, sample.as_bytes())).into_owned()
}

#[test]
fn damaged_rules_are_refused_or_keep_their_meaning_when_stored() {
    let rules = [
        r#"access to attrs=member val.children="ou=a,dc=b" by dnattr=member selfwrite by self.level{-2} =rz"#,
        r#"access to dn.regex="^cn=(.+),dc=b$" by set.expand="([cn=$1,dc=b]/member* | this/-1) & user+[x]" read"#,
        r#"access to * by peername.ip=10.0.0.0%255.0.0.0{389} ssf=128 read by peername.ipv6=::1 tls_ssf=1 write"#,
        r#"access to attrs=cn;lang-de val/caseExactMatch=x by realdn.level{1}="dc=b" sockurl.regex=^ldapi selfwrite"#,
    ];
    let mappings =
        [r#"authz-regexp "^uid=([^,]+),cn=auth$" "ldap:///dc=b??sub?(uid=$1)" authz-regexp (.*) cn=$1,dc=b"#];
    let secret = format!("{{SCRAM-SHA-256}}4096:c2FsdA==${0}=:{0}=", "A".repeat(43));
    assert!(password::scram_secret(secret.as_bytes()).is_some());
    let (mut rng, schema, mut accepted) = (Rng::new(seed()), Schema::shipped(), 0);
    rules.iter().for_each(|text| AccessRules::check(&access::parse(text).unwrap(), &schema).unwrap());
    let mapping = KnownSetting::find(AUTHZ_REGEXP).unwrap();
    for _ in 0..scaled(5000, 100_000) {
        let text = damaged_text(&mut rng, &rules);
        if let Some(parsed) = access::parse(&text).ok().filter(|own| AccessRules::check(own, &schema).is_ok()) {
            let stored: Vec<String> = parsed.iter().map(ToString::to_string).collect();
            assert_eq!(access::parse(&stored.join("\n")).ok(), Some(parsed), "{text:?}");
            accepted += 1;
        }
        if let Ok(stored) = mapping.check(&damaged_text(&mut rng, &mappings), &schema) {
            assert_eq!(mapping.check(&stored, &schema).ok(), Some(stored));
        }
        password::scram_secret(&damaged(&mut rng, secret.as_bytes()));
    }
    assert!(accepted > 100, "{accepted}");
}

fn damage_control(rng: &mut Rng, client: &mut Client) {
    let offset = VlvTarget::Offset { offset: 2, content_count: 9 };
    let (by_sn, all) = (sorted_by(&["sn"]), search(SUFFIX, "(&)"));
    let controls = [
        sorted_by(&["-sn:caseExactOrderingMatch", "uid"]),
        window(1, 2, offset),
        window(0, 1, VlvTarget::GreaterOrEqual(b"u2")),
        matching("(cn=u*1)"),
        matching("(cn:caseExactMatch:=u1)"),
        following("manager", &["cn", "sn"]),
        as_user(&format!("dn:{}", dn("u1"))),
        as_user("u.PLAIN/realm:u1"),
        Asked::new(control::PROXIED_AUTHORIZATION_V1, |out| write_v1(out, dn("u1").as_bytes())),
        tracking("user"),
        reading(control::POST_READ, &["cn", "+", "@person"]),
        Asked::new(control::TRANSACTION, |out| out.push(b'2')),
    ];
    let mut asked = vec![pick(rng, &controls).clone()];
    asked[0].value = asked[0].value.as_ref().map(|value| damaged(rng, value));
    asked.extend((asked[0].oid == control::VLV_REQUEST).then(|| by_sn.clone()));
    if [control::POST_READ, control::TRANSACTION].contains(&asked[0].oid) {
        client.with(&asked, |client| replace(client, &dn("u0"), "title", &["x"]));
    } else {
        client.with(&asked, |client| client.search(&all));
    }
    let sort = [by_sn];
    let cookie = client.with(&sort, |client| client.search(&all.clone().page(2, b""))).ok().cookie.unwrap();
    client.with(&sort, |client| client.search(&all.page(2, &damaged(rng, &cookie))));
}

fn damage_login(rng: &mut Rng, client: &mut Client) {
    let first = b"n,a=u:u1,n=u0,r=abc";
    client.sasl("SCRAM-SHA-256", &damaged(rng, first)).unwrap();
    client.sasl("", b"").unwrap();
    let challenge = String::from_utf8(client.sasl("SCRAM-SHA-256", first).unwrap().is(14).value.unwrap()).unwrap();
    let last = format!("c=bixhPXU6dTEs,{},p={}=", challenge.split(',').next().unwrap(), "A".repeat(43));
    assert_ne!(client.sasl("SCRAM-SHA-256", &damaged(rng, last.as_bytes())).unwrap().code, 0);
    client.sasl("PLAIN", &damaged(rng, b"u:u1\0u0\0secret")).unwrap();
}

#[test]
fn damaged_controls_cookies_and_logins_get_an_answer() {
    let cluster = loaded(single(), &people(5));
    let (node, mut rng) = (&cluster.nodes[0], Rng::new(seed()));
    for (name, value) in [
        ("sasl.mechanisms", "PLAIN SCRAM-SHA-256"),
        ("authz.policy", "to"),
        ("password.rehash", "off"),
        ("password.throttle", "off"),
    ] {
        set(node, name, value);
    }
    let (mut root, mut user, mut stranger) = (admin(node), login(node, "u0"), Client::connect(node.ldap).unwrap());
    replace(&mut root, &dn("u0"), "manager", &[&dn("u1")]).unwrap().ok();
    let (mut cancel, mut end) = (Vec::new(), Vec::new());
    write_cancel(&mut cancel, 5);
    TransactionEnd { commit: false, identifier: b"2" }.write(&mut end);
    let grants =
        ["dn.regex:^uid=u.,", "ldap:///dc=example,dc=com??one?(sn=u1)", "group/groupOfNames/member:dc=com", "u:u1"];
    for round in 0..scaled(1500, 200_000) {
        damage_control(&mut rng, if round % 2 == 0 { &mut root } else { &mut user });
        root.extended(extended::CANCEL, Some(&damaged(&mut rng, &cancel))).unwrap();
        root.extended(extended::TRANSACTION_END, Some(&damaged(&mut rng, &end))).unwrap();
        if round % 10 == 0 {
            replace(&mut root, &dn("u0"), "authzTo", &[&damaged_text(&mut rng, &grants)]).unwrap();
            user.with(&[as_user("u:u1")], |client| client.extended(extended::WHO_AM_I, None));
            damage_login(&mut rng, &mut stranger);
        }
    }
    assert!(!node.output().contains("panicked"), "{}", node.output());
}

//! A client that does not wait for its responses gets the same ones as a client that does.

use std::collections::BTreeSet;
use std::sync::Barrier;
use std::time::{Duration, Instant};

use bindery_model::filter::Filter;
use bindery_tests::client::{Asked, Client, search, wire_filter};
use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::process::{ADMIN_DN, ClusterOptions, Node, SUFFIX};
use bindery_wire::oid::control;
use bindery_wire::request::ChangeOperation::{Add, Delete, Replace};

use crate::support::*;

/// Sends a request about one of so few entries that it often depends on the previous one.
fn random_request(client: &mut Client, rng: &mut Rng, redirects: bool) {
    let [name, other] = [(); 2].map(|()| format!("n{}", rng.below(2)));
    let (own, other_dn, value) = (dn(&name), dn(&other), rng.below(2).to_string());
    let (group, child) = (format!("cn=writers,{SUFFIX}"), format!("uid=child,{own}"));
    let has_value = Filter::parse(&format!("(title={value})")).unwrap();
    let optional = |oid| vec![Asked { critical: false, ..Asked::flag(oid) }];
    let controls = match rng.below(30) {
        0 => vec![Asked::new(control::PROXIED_AUTHORIZATION, |out| out.extend(b"u:u1"))],
        1 => vec![Asked::new(control::ASSERTION, |out| wire_filter(&has_value).write(out))],
        2 => vec![Asked::flag("1.2.3")],
        3 => optional(control::NO_OP),
        4 => optional(control::PERMISSIVE_MODIFY),
        5 => optional(control::TREE_DELETE),
        6..16 => optional(control::MANAGE_DSA_IT),
        _ => Vec::new(),
    };
    let kind = [Add, Delete, Replace][rng.below(3) as usize];
    client.with(&controls, |client| match rng.below(30) {
        0..3 => client.add_person(SUFFIX, &name),
        3..6 => client.add_person(&own, "child"),
        6..11 => client.delete(&own),
        11..15 => client.delete(&child),
        15 if redirects => {
            client.add(&own, &[("objectClass", &["referral", "uidObject"]), ("REF", &["ldap://example.net"])])
        }
        16 if redirects => {
            client.add(&own, &[("objectClass", &["alias", "uidObject"]), ("aliasedEntryName", &[SUFFIX])])
        }
        17 => client.modify_dn(&own, &format!("uid={other}"), true, None),
        18 => client.compare(&own, "title", &value),
        19 => client.bind([ADMIN_DN, &dn("u0")][rng.below(2) as usize], "secret"),
        20 => client.modify(&group, &[(kind, "member", &[&dn("u0")])]),
        21 => client.modify(&group, &[(kind, "member", &[&other_dn])]),
        22 => client.modify(&own, &[(kind, "userPassword", &[HASH])]),
        23 => client.modify(&own, &[(kind, "unknown", &[&value])]),
        24 => client.modify(&own, &[(Replace, "description", &[&value.repeat(1 + rng.below(20_000) as usize)])]),
        _ => client.modify(&own, &[(kind, "title", &[&value])]),
    });
}

#[test]
fn pipelined_requests_get_the_answers_of_a_patient_client() {
    let group = format!("dn: cn=writers,{SUFFIX}\nobjectClass: groupOfNames\nmember: {}\n", dn("u0"));
    let rules = format!("{HIDE_PASSWORDS}access to * by group=cn=writers,{SUFFIX} write by * read\n");
    let clusters = [single(), ClusterOptions::default()].map(|options| loaded(options, &(people(2) + &group)));
    let nodes = [&clusters[0].nodes[0], &clusters[1].nodes[(clusters[1].leader() + 1) % 3]];
    for node in nodes {
        node.admin_ok(&["access", "set", &file(node, "rules", &rules)]);
    }
    let content = |node: &Node| {
        let mut client = login(node, "u1").asking(control::MANAGE_DSA_IT);
        client.search(&search(SUFFIX, "(objectClass=*)")).unwrap().ok().entries
    };
    let mut codes = BTreeSet::new();
    for seed in 1..=scaled(30, 500) as u64 {
        // Referrals and aliases make all writes go one by one.
        let redirects = seed % 30 > 15;
        let [mut patient, mut hasty] = nodes.map(|node| Client::admin(node.ldap).unwrap());
        let [mut rng, mut same] = [seed; 2].map(Rng::new);
        let outcomes =
            hasty.together(|client| (0..100).for_each(|_| random_request(client, &mut rng, redirects))).unwrap();
        for (at, outcome) in outcomes.into_iter().enumerate() {
            codes.insert(outcome.code);
            let expected = patient.together(|client| random_request(client, &mut same, redirects)).unwrap();
            assert_eq!(expected, [outcome], "seed {seed}, request {at}");
        }
        assert_eq!(content(nodes[0]), content(nodes[1]), "seed {seed}");
    }
    assert!(codes.is_superset(&[0, 10, 12, 16, 17, 32, 33, 50, 66, 68].into()), "{codes:?}");
}

#[test]
fn a_pipelined_compare_finds_the_entry_that_made_an_add_fail() {
    let cluster = loaded(ClusterOptions::default(), TOP);
    let (names, start) = (Vec::from_iter((0..100).map(|number| format!("o={number},{SUFFIX}"))), Barrier::new(2));
    let race = |node: &Node| {
        let mut client = Client::admin(node.ldap).unwrap();
        let mut last_code = |name: &String| {
            start.wait();
            let outcomes = client.together(|client| {
                client.compare(name, "objectClass", "organization").unwrap();
                client.add(name, &[("objectClass", &["organization"])]).unwrap();
                client.compare(name, "objectClass", "organization").unwrap();
            });
            outcomes.unwrap()[2].code
        };
        BTreeSet::from_iter(names.iter().map(&mut last_code))
    };
    let codes = std::thread::scope(|scope| {
        [0, 1]
            .map(|n| (&cluster.nodes[n], &race))
            .map(|(node, race)| scope.spawn(move || race(node)))
            .map(|own| own.join().unwrap())
    });
    assert_eq!(codes, [[6].into(), [6].into()]);
}

#[test]
fn a_pipelined_add_sees_an_alias_that_has_its_target_in_its_name() {
    let cluster = loaded(single(), TOP);
    let alias = format!("aliasedObjectName=dc\\=com,{SUFFIX}");
    let outcomes = Client::admin(cluster.nodes[0].ldap).unwrap().together(|client| {
        client.add(&alias, &[("objectClass", &["alias"])]).unwrap();
        client.add(&format!("o=a,{alias}"), &[("objectClass", &["organization"])]).unwrap();
    });
    assert_eq!(Vec::from_iter(outcomes.unwrap().iter().map(|own| own.code)), [0, 33]);
}

#[test]
fn a_pipelined_delete_sees_the_referral_that_the_previous_one_has_uncovered() {
    let (referral, child) = (dn("far"), format!("o=a,{}", dn("far")));
    let classes = "objectClass: referral\nobjectClass: uidObject";
    let ldif =
        format!("{TOP}dn: {referral}\n{classes}\nref: ldap://example.net\n\ndn: {child}\nobjectClass: organization\n");
    let cluster = loaded(single(), &ldif);
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    let outcomes = client.together(|client| (0..2).for_each(|_| drop(client.delete(&child))));
    assert_eq!(Vec::from_iter(outcomes.unwrap().iter().map(|own| own.code)), [0, 10]);
}

/// Sends a write that succeeds only directly after the one for the previous `step`.
fn count(client: &mut Client, step: usize) {
    let (old, new) = (format!("u{step}"), format!("u{}", step + 1));
    client.modify(&dn("u0"), &[(Delete, "sn", &[&old]), (Add, "sn", &[&new])]).unwrap();
}

#[test]
fn pipelined_writes_keep_their_order_when_the_leader_dies() {
    const WRITES: usize = 600;
    let mut cluster = loaded(ClusterOptions::default(), &people(1));
    for round in 0..scaled(2, 40) {
        let leader = cluster.leader();
        let mut client = Client::admin(cluster.nodes[(leader + 1) % 3].ldap).unwrap();
        let ids = client.send_together(|client| (0..WRITES).for_each(|at| count(client, round * WRITES + at)));
        for (at, id) in ids.unwrap().enumerate() {
            client.receive_outcome(id).unwrap().ok();
            if at == 3 * round {
                cluster.nodes[leader].kill();
            }
        }
        cluster.nodes[leader].start();
        cluster.wait_ready(Duration::from_secs(60));
        has(&cluster.equal_dumps(), &format!("sn: u{}\n", (round + 1) * WRITES));
    }
}

#[test]
fn the_access_log_gives_each_pipelined_write_the_time_of_its_whole_round() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    node.admin_ok(&["config", "set", "log.access", "on"]);
    wait_until("the access log is on", || node.output().contains("the access log is on"));
    Client::admin(node.ldap).unwrap().together(|client| (0..3).for_each(|step| count(client, step))).unwrap();
    let logged_us = || -> Vec<u64> {
        let log = node.output().replace("\":", "=");
        let fields = log.lines().filter(|line| line.contains(&dn("u0"))).filter_map(|line| line.split_once("us="));
        fields.filter_map(|(_, rest)| rest.split(|own: char| !own.is_ascii_digit()).next()?.parse().ok()).collect()
    };
    wait_until("the writes are logged", || logged_us().len() == 3);
    assert!(logged_us().is_sorted(), "{:?}", logged_us());
}

#[test]
fn a_script_that_leaves_amid_its_pipelined_writes_loses_none() {
    let cluster = loaded(single(), &people(1));
    let is_at = |step| found(&cluster.nodes[0], &format!("(sn=u{step})")) == Some(1);
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    // Two slow writes fit into the node's first read, and the third does not.
    let slow = (Replace, "userPassword", &["x"; 16][..]);
    let sent = client.send_together(|client| {
        client.modify(&dn("u0"), &[slow, (Replace, "sn", &["u1"])]).unwrap();
        client.modify(&dn("u0"), &[slow]).unwrap();
        count(client, 1);
    });
    sent.unwrap();
    wait_until("the first write is applied", || !is_at(0));
    // Its unread response makes this a reset.
    drop(client);
    wait_until("the last write is applied", || is_at(2));
}

#[test]
fn pipelined_responses_do_not_wait_for_many_slow_requests() {
    let cluster = loaded(single(), &people(1));
    let mut client = Client::admin(cluster.nodes[0].ldap).unwrap();
    let change = |client: &mut Client| drop(client.modify(&dn("u0"), &[(Replace, "userPassword", &["new"])]));
    let ids = client.send_together(|client| (0..50).for_each(|_| change(client))).unwrap();
    let waits = Vec::from_iter(ids.map(|id| {
        let began = Instant::now();
        client.receive_outcome(id).unwrap().ok();
        began.elapsed()
    }));
    assert!(waits.iter().filter(|wait| **wait > Duration::from_millis(10)).count() > 4, "{waits:?}");
}

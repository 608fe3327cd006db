//! Transactions (RFC 5805) change everything or nothing.

use std::assert_matches;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bindery_tests::client::{Asked, Client, Outcome, search};
use bindery_tests::count::scaled;
use bindery_tests::faulty_file::Rng;
use bindery_tests::process::{ADMIN_DN, SUFFIX, stop_equal};
use bindery_tests::support::{HASH, dn, eventually, file, found, load, loaded, login, people, single};
use bindery_tests::transaction::{transaction, transaction_with};
use bindery_wire::control::persistent_search::PersistentSearch;
use bindery_wire::extended::{PasswordModifyRequest, decode_transaction_end_response};
use bindery_wire::oid::{control, extended};
use bindery_wire::request::ChangeOperation::{Add, Delete, Increment};

use crate::logins::change_password;
use crate::support::{PATIENCE, Site, admin, as_user, replace, set, set_rules, values};

pub fn all_or_nothing(site: &mut Site<'_>) {
    let (base, ann, bob) = (site.base.clone(), site.dn("ann"), site.dn("bob"));
    let all = search(&base, "(&)").attributes(&["*", "+"]);
    let updates = |client: &mut Client| {
        client.add_person(&base, "new")?;
        client.add_person(&format!("uid=new,{base}"), "child")?;
        replace(client, &ann, "sn", &["Old"])?;
        client.modify_dn(&bob, "cn=robert", true, None).map(drop)
    };
    let before = site.admin.search(&all).unwrap().ok().entries;
    transaction(&mut site.admin, false, updates).unwrap().ok();
    let refused = transaction(&mut site.admin, true, |client| updates(client).and(client.delete(&bob).map(drop)));
    assert!(decode_transaction_end_response(&refused.unwrap().is(32).value.unwrap()).unwrap().is_some());
    transaction(&mut site.login("ann"), true, updates).unwrap().is(50);
    transaction(&mut site.login("ann"), true, |client| client.modify(&bob, &[]).map(drop)).unwrap().ok();
    assert_eq!(site.admin.search(&all).unwrap().ok().entries, before);

    transaction(&mut site.admin, true, updates).unwrap().ok();
    assert_eq!(site.admin.search(&all).unwrap().ok().entries.len(), before.len() + 2);
    assert_eq!([site.values("ann", "sn"), site.values("robert", "sn")], [["Old"], ["Abel"]]);
    // The second part of a CSN is the index of the log entry.
    let [first, second] = ["ann", "robert"].map(|cn| site.values(cn, "entryCSN").remove(0));
    assert_eq!(first.split('#').nth(1).unwrap(), second.split('#').nth(1).unwrap());
}

#[test]
fn an_old_password_does_not_undo_a_reset_that_came_after_its_check() {
    let cluster = loaded(single(), &people(1));
    let (node, mut value) = (&cluster.nodes[0], Vec::new());
    PasswordModifyRequest { user: None, old_password: Some(b"secret"), new_password: Some(b"mine") }.write(&mut value);
    let change = |client: &mut Client| {
        client.extended(extended::PASSWORD_MODIFY, Some(&value))?.ok();
        change_password(&mut admin(node), &dn("u0"), "reset").map(drop)
    };
    transaction(&mut login(node, "u0"), true, change).unwrap().is(16);
    Client::bound(node.ldap, &dn("u0"), "reset").unwrap();
}

#[test]
fn a_refused_transaction_leaves_indexes_groups_and_the_history_alone() {
    let cluster = loaded(single(), &people(3));
    let (node, group) = (&cluster.nodes[0], format!("cn=group,{SUFFIX}"));
    let mut client = admin(node);
    client.add(&group, &[("objectClass", &["groupOfNames"]), ("member", &[&dn("u0"), &dn("u1")])]).unwrap().ok();
    let updates = |client: &mut Client| {
        client.modify_dn(&dn("u0"), "uid=renamed", true, None)?.ok();
        client.delete(&dn("u1"))?.ok();
        client.add_person(SUFFIX, "u1")?.ok();
        replace(client, &dn("u2"), "description", &[&"x".repeat(300_000)])?.ok();
        client.modify(&group, &[(Add, "member", &[&dn("u2")])]).map(drop)
    };
    let state = || (cluster.equal_dumps(), node.admin_ok(&["history", &group]), found(node, "(uid=renamed)"));
    let before = state();
    transaction(&mut client, true, |client| updates(client).and(client.add_person(SUFFIX, "u2").map(drop)))
        .unwrap()
        .is(68);
    assert_eq!(state(), before);
    transaction(&mut client, true, updates).unwrap().ok();
    assert_eq!(values(&mut client, &group, "member"), [dn("renamed"), dn("u2")]);
    assert!(values(&mut client, &dn("u1"), "memberOf").is_empty());
    node.admin_ok(&["verify"]);
}

#[test]
fn a_transaction_that_is_too_long_or_interrupted_by_a_bind_changes_nothing() {
    let cluster = loaded(single(), &people(1));
    let mut client = admin(&cluster.nodes[0]);
    let add = |count| {
        move |client: &mut Client| (0..count).try_for_each(|n| client.add_person(SUFFIX, &format!("t{n}")).map(drop))
    };
    transaction(&mut client, true, add(1001)).unwrap().is(11);
    let rebind =
        |client: &mut Client| add(1)(client).map(|()| client.with(&[], |own| own.bind(&dn("u0"), "secret"))).map(drop);
    transaction(&mut client, true, rebind).unwrap().is(53);
    assert_eq!(found(&cluster.nodes[0], "(uid=t*)"), Some(0));
    transaction(&mut admin(&cluster.nodes[0]), true, add(1000)).unwrap().ok();
    assert_eq!(found(&cluster.nodes[0], "(uid=t*)"), Some(1000));
}

#[test]
fn an_unreadable_update_makes_the_commit_fail() {
    let cluster = loaded(single(), &people(1));
    let updates = |client: &mut Client| {
        client.add_person(SUFFIX, "first")?.ok();
        client.add(&dn("second"), &[("objectClass", &["account"]), ("description", &[])])?.is(2);
        Ok(())
    };
    transaction(&mut admin(&cluster.nodes[0]), true, updates).unwrap().is(2);
    assert_eq!(found(&cluster.nodes[0], "(uid=first)"), Some(0));
}

#[test]
fn a_tree_delete_spares_an_entry_that_takes_its_name_meanwhile() {
    let cluster = loaded(single(), &people(0));
    let (node, tree) = (&cluster.nodes[0], format!("ou=tree,{SUFFIX}"));
    let devices: String = (0..20_000).map(|n| format!("dn: cn=d{n},{tree}\nobjectClass: device\n\n")).collect();
    load(node, &format!("dn: {tree}\nobjectClass: organizationalUnit\n\n{devices}"));
    let (mut deleter, mut client) = (admin(node), admin(node));
    let mut delete = None;
    let swap = |client: &mut Client| {
        client.modify_dn(&tree, "ou=old", true, None)?.ok();
        client.add(&tree, &[("objectClass", &["organizationalUnit"])])?.ok();
        client.add_person(&tree, "new")?.ok();
        let mut watcher = admin(node);
        let send = |own: &mut Client| own.send_together(|own| drop(own.delete(&tree)));
        delete = Some(deleter.with(&[Asked::flag(control::TREE_DELETE)], send).start);
        while values(&mut watcher, &tree, "numSubordinates") == ["20000"] {}
        Ok(())
    };
    let (swapped, deleted) = (transaction(&mut client, true, swap).unwrap(), delete.unwrap());
    // On a busy machine, the deletion can end first.
    let codes = (swapped.code, deleter.receive_outcome(deleted).unwrap().code, found(node, "(uid=new)"));
    assert_matches!(codes, (0, 32, Some(1)) | (32, 0, Some(0)));
}

#[test]
fn a_proxy_must_still_have_its_right_at_the_commit() {
    let cluster = loaded(single(), &people(2));
    let (node, proxy, user) = (&cluster.nodes[0], dn("u0"), dn("u1"));
    set_rules(node, "access to attrs=sn by self write\naccess to * by users read");
    set(node, "authz.policy", "any");
    let (mut root, mut client) = (admin(node), Client::bound(node.ldap, &proxy, "secret").unwrap());
    let mut change = |sn, meanwhile: &dyn Fn() -> io::Result<Outcome>| {
        let work = |client: &mut Client| {
            replace(client, &user, "sn", &[sn])?.ok();
            meanwhile().map(|outcome| drop(outcome.ok()))
        };
        transaction_with(&mut client, &[as_user(&format!("dn:{user}"))], true, work).unwrap()
    };
    for (holder, name, value) in [(&proxy, "authzTo", &user), (&user, "authzFrom", &proxy)] {
        let grant = || replace(&mut admin(node), holder, name, &[value]);
        grant().unwrap().ok();
        change(name, &grant).ok();
        change("revoked", &|| replace(&mut admin(node), holder, name, &[])).is(123);
        assert_eq!(values(&mut root, &user, "sn"), [name]);
    }
    replace(&mut root, &user, "authzFrom", &[&proxy]).unwrap().ok();
    change("deleted", &|| admin(node).delete(&user)).is(50);
}

#[test]
fn a_proxy_loses_an_account_that_moves_out_of_its_reach() {
    let cluster = loaded(single(), &people(3));
    let (node, user) = (&cluster.nodes[0], dn("u1"));
    set_rules(node, "access to * by users write");
    set(node, "authz.policy", "to");
    replace(&mut admin(node), &dn("u0"), "authzTo", &["dn.regex:^uid=u"]).unwrap().ok();
    let work = |client: &mut Client| {
        replace(client, &dn("u2"), "sn", &["x"])?.ok();
        admin(node).modify_dn(&user, "uid=former", true, None).map(drop)
    };
    transaction_with(&mut login(node, "u0"), &[as_user(&format!("dn:{user}"))], true, work).unwrap().is(123);
}

#[test]
fn an_entry_under_the_administrators_dn_does_not_get_round_its_password() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    node.admin_ok(&["access", "set", "--force", &file(node, "rules", "access to * by users write by * auth")]);
    let add = |client: &mut Client| client.add(ADMIN_DN, &[("objectClass", &["device", "extensibleObject"])]);
    let copy = |client: &mut Client| add(client).and(client.modify(ADMIN_DN, &[(Delete, "userPassword", &[HASH])]));
    let mut user = login(node, "u0");
    transaction(&mut user, true, |client| copy(client).map(|outcome| drop(outcome.is(50)))).unwrap();
    assert!(values(&mut user, ADMIN_DN, "userPassword").is_empty());
    user.delete(ADMIN_DN).unwrap();
    user.modify_dn(&dn("u0"), "cn=admin", false, Some(SUFFIX)).unwrap().is(50);
    user.modify_dn(&dn("u0"), "cn=other", false, Some(SUFFIX)).unwrap().ok();

    // A success would have to change the password of the login, not only that of the entry.
    let rotate = |client: &mut Client| add(client).and(change_password(client, ADMIN_DN, "new"));
    transaction(&mut admin(node), true, |client| rotate(client).map(|outcome| assert_ne!(outcome.code, 0))).unwrap();
}

#[test]
fn a_client_may_update_a_group_itself_after_a_rename_in_a_transaction() {
    let group = format!("cn=staff,{SUFFIX}");
    let cluster =
        loaded(single(), &format!("{}dn: {group}\nobjectClass: groupOfNames\nmember: {}\n", people(1), dn("u0")));
    let mut client = admin(&cluster.nodes[0]);
    let rename =
        |client: &mut Client, old, new| client.modify_dn(&dn(old), &format!("uid={new}"), true, None).map(drop);
    let follow = |client: &mut Client, old, new| {
        client.modify(&group, &[(Delete, "member", &[&dn(old)]), (Add, "member", &[&dn(new)])])
    };
    transaction(&mut client, true, |client| rename(client, "u0", "a").and(follow(client, "u0", "a")).map(drop))
        .unwrap()
        .ok();
    transaction(&mut client, true, |client| rename(client, "a", "b")).unwrap().ok();
    follow(&mut client, "a", "b").unwrap().ok();
    assert_eq!(values(&mut client, &group, "member"), [dn("b")]);
}

#[test]
fn a_persistent_search_ends_when_its_proxy_loses_the_right() {
    let cluster = loaded(single(), &people(2));
    let (node, proxy, user) = (&cluster.nodes[0], dn("u0"), dn("u1"));
    set(node, "authz.policy", "to");
    replace(&mut admin(node), &proxy, "authzTo", &[&user]).unwrap().ok();
    let wanted = PersistentSearch { change_types: 15, changes_only: true, return_entry_changes: false };
    let controls = [as_user(&format!("dn:{user}")), Asked::new(control::PERSISTENT_SEARCH, |out| wanted.write(out))];
    let mut client = login(node, "u0");
    let id = client.with(&controls, |client| client.send_search(&search(&user, "(uid=*)").base_only()));
    // The node has checked the right again by then, and must not have ended the search.
    std::thread::sleep(Duration::from_millis(2_500));
    assert_eq!(client.who_am_i().unwrap(), format!("dn:{proxy}"));
    replace(&mut admin(node), &proxy, "authzTo", &[]).unwrap().ok();
    client.receive_found(id).unwrap().outcome.is(123);
}

/// Sends transactions of two adds and an increment until `stop`. Every other one ends with an
/// update that must fail. Returns for each name whether it committed, if the client knows.
fn write_until(stop: &AtomicBool, address: SocketAddr, prefix: usize) -> BTreeMap<String, Option<bool>> {
    let (mut results, counter) = (BTreeMap::new(), format!("cn=counter,{SUFFIX}"));
    while !stop.load(Ordering::Relaxed) {
        let Ok(mut client) = Client::admin(address) else {
            std::thread::sleep(Duration::from_millis(20));
            continue;
        };
        while !stop.load(Ordering::Relaxed) {
            let (name, is_doomed) = (format!("t{prefix}-{}", results.len()), results.len() % 2 == 1);
            let ended = transaction(&mut client, true, |client| {
                client.add_person(SUFFIX, &format!("{name}a"))?;
                client.modify(&counter, &[(Increment, "uidNumber", &["1"])])?;
                client.add_person(SUFFIX, &format!("{name}b"))?;
                if is_doomed { client.delete(&dn("absent")).map(drop) } else { Ok(()) }
            });
            let is_committed = ended.as_ref().is_ok_and(|outcome| outcome.code == 0);
            assert!(!(is_committed && is_doomed));
            results.insert(name, (is_committed || is_doomed).then_some(is_committed));
            if ended.is_err() {
                break;
            }
        }
    }
    results
}

#[test]
fn killing_the_leader_never_leaves_a_part_of_a_transaction() {
    let counter = format!("cn=counter,{SUFFIX}");
    let ldif = format!("dn: {counter}\nobjectClass: device\nobjectClass: extensibleObject\nuidNumber: 0\n");
    let mut cluster = loaded(Default::default(), &(people(0) + &ldif));
    eventually(&cluster.nodes[0], |node| {
        node.admin_ok(&["status", "-o", "json"]).matches("\"voter\": true").count() == 3
    });
    let (stop, mut rng) = (AtomicBool::new(false), Rng::new(crate::fuzz::seed()));
    let addresses: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.ldap).collect();
    let results: BTreeMap<String, Option<bool>> = std::thread::scope(|scope| {
        let stop = &stop;
        let writers: Vec<_> = (0..6)
            .map(|n| (addresses[n % 3], n))
            .map(|(to, n)| scope.spawn(move || write_until(stop, to, n)))
            .collect();
        let killing = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            for _ in 0..scaled(3, 60) {
                std::thread::sleep(Duration::from_millis(200 + rng.below(400)));
                let leader = cluster.leader();
                cluster.nodes[leader].kill();
                cluster.nodes[leader].start();
                cluster.wait_ready(PATIENCE);
            }
        }));
        stop.store(true, Ordering::Relaxed);
        killing.unwrap();
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    });
    let mut client = admin(&cluster.nodes[0]);
    // Whatever is still on its way comes before this write.
    replace(&mut client, &counter, "description", &["end"]).unwrap().ok();
    let present = client.search(&search(SUFFIX, "(uid=t*)").attributes(&["1.1"])).unwrap().ok().dns();
    for (name, is_committed) in &results {
        let [a, b] = ["a", "b"].map(|part| present.binary_search(&dn(&format!("{name}{part}"))).is_ok());
        assert!(a == b && is_committed.is_none_or(|known| known == a), "{name}: {is_committed:?}, {a}, {b}");
    }
    assert!(present.len() > 10);
    assert_eq!(values(&mut client, &counter, "uidNumber"), [(present.len() / 2).to_string()]);
    cluster.equal_dumps();
    stop_equal(&mut cluster.nodes);
}

//! Proofs for the controls of updates.

use bindery_model::filter::Filter;
use bindery_tests::client::{Asked, Client, Entry, Outcome, search, wire_filter};
use bindery_tests::process::SUFFIX;
use bindery_tests::support::{dn, eventually, found, has, load, loaded, login, people, single};
use bindery_wire::Limits;
use bindery_wire::control::read_entry;
use bindery_wire::control::session_tracking::SessionTracking;
use bindery_wire::oid::control;
use bindery_wire::request::ChangeOperation::{Add, Delete, Increment};

use crate::support::{Site, admin, replace, set_rules, values};

pub fn reading(oid: &'static str, names: &[&str]) -> Asked {
    let names: Vec<&[u8]> = names.iter().map(|name| name.as_bytes()).collect();
    Asked::new(oid, |out| read_entry::write_request(out, names[..].into()))
}

fn copy(outcome: &Outcome, oid: &str) -> Entry {
    (&read_entry::decode_response(outcome.control(oid), &Limits::DEFAULT).unwrap()).into()
}

pub fn read_entry(site: &mut Site<'_>) {
    let [pre, post] = [control::PRE_READ, control::POST_READ];
    let both = [pre, post].map(|oid| reading(oid, &["sn", "entryUUID", "mail"]));
    let outcome = site.replace(&both, "ann", "sn", &["Old"]).ok();
    assert_eq!([pre, post].map(|oid| copy(&outcome, oid).values("sn")), [["Young"], ["Old"]]);
    let (ann, new) = (site.dn("ann"), site.dn("new"));
    let outcome = site.admin.with(&both, |client| client.modify_dn(&ann, "cn=new", true, None)).ok();
    assert_eq!([pre, post].map(|oid| copy(&outcome, oid).dn), [ann.clone(), new.clone()]);
    let outcome = site.admin.with(&both[..1], |client| client.delete(&new)).ok();
    assert_eq!(copy(&outcome, pre).values("sn"), ["Old"]);
    let outcome = site.admin.with(&both[1..], |client| client.add(&ann, &[("objectClass", &["device"])])).ok();
    assert_eq!(copy(&outcome, post).values("entryUUID"), site.values("ann", "entryUUID"));
    assert!(site.replace(&both, "bob", "sn", &[]).is(65).controls.is_empty());
}

pub fn assertion(site: &mut Site<'_>) {
    let asked = [Asked::new(control::ASSERTION, |out| wire_filter(&Filter::parse("(sn=Young)").unwrap()).write(out))];
    site.replace(&asked, "ann", "sn", &["Old"]).ok();
    site.replace(&asked, "ann", "sn", &["Older"]).is(122);
}

pub fn permissive_modify(site: &mut Site<'_>) {
    let changes: [(_, _, &[&str]); 3] = [
        (Add, "mail", &["ANN@example.com", "a@example.net"]),
        (Delete, "mail", &["no@example.com"]),
        (Delete, "l", &[]),
    ];
    let ann = site.dn("ann");
    site.admin.modify(&ann, &changes).unwrap().is(20);
    site.admin.with(&[Asked::flag(control::PERMISSIVE_MODIFY)], |client| client.modify(&ann, &changes)).ok();
    assert_eq!(site.values("ann", "mail"), ["ann@example.com", "ann@example.org", "a@example.net"]);
}

pub fn no_op(site: &mut Site<'_>) {
    for oid in [control::NO_OP, control::NO_OP_DRAFT] {
        site.replace(&[Asked::flag(oid)], "ann", "sn", &["Old"]).is(16654);
        site.replace(&[Asked::flag(oid)], "ann", "sn", &[]).is(65);
        let bob = site.dn("bob");
        site.admin.with(&[Asked::flag(oid)], |client| client.delete(&bob)).is(16654);
    }
    assert_eq!([site.values("ann", "sn"), site.values("bob", "sn")], [["Young"], ["Abel"]]);
}

pub fn relax_rules(site: &mut Site<'_>) {
    let (relax, time, ann) = ([Asked::flag(control::RELAX_RULES)], ["20010203040506Z"], site.dn("ann"));
    site.replace(&[], "ann", "createTimestamp", &time).is(19);
    site.login("ann").with(&relax, |client| replace(client, &ann, "createTimestamp", &time)).is(50);
    site.replace(&relax, "ann", "createTimestamp", &time).ok();
    assert_eq!(site.values("ann", "createTimestamp"), time);
}

pub fn tree_delete(site: &mut Site<'_>) {
    let (asked, base) = ([Asked::flag(control::TREE_DELETE)], site.base.clone());
    site.admin.add_person(&site.dn("ann"), "deep").unwrap().ok();
    site.admin.delete(&base).unwrap().is(66);
    site.login("ann").with(&asked, |client| client.delete(&base)).is(50);
    site.admin.with(&asked, |client| client.delete(&base)).ok();
    site.admin.search(&site.people()).unwrap().outcome.is(32);
}

pub fn tracking(user: &str) -> Asked {
    let (source_ip, source_name, identifier) = (&b"192.0.2.7"[..], &b"portal"[..], user.as_bytes());
    let session = SessionTracking { source_ip, source_name, format_oid: b"1.3.6.1.4.1.21008.108.63.1.3", identifier };
    Asked { critical: false, ..Asked::new(control::SESSION_TRACKING, |out| session.write(out)) }
}

pub fn session_tracking(site: &mut Site<'_>) {
    let user = site.uid("cy");
    site.replace(&[tracking(&user)], "ann", "sn", &["Old"]).ok();
    let history = site.node.admin_ok(&["history", &site.dn("ann")]);
    has(&history, "192.0.2.7");
    has(&history, &user);
    eventually(site.node, |node| node.output().lines().any(|line| line.contains("192.0.2.7") && line.contains(&user)));
}

pub fn increment(site: &mut Site<'_>) {
    let dn = site.dn("group");
    site.admin.add(&dn, &[("objectClass", &["device", "extensibleObject"]), ("gidNumber", &["7"])]).unwrap().ok();
    site.admin.modify(&dn, &[(Increment, "gidNumber", &["3"])]).unwrap().ok();
    assert_eq!(site.values("group", "gidNumber"), ["10"]);
}

#[test]
fn concurrent_increments_each_read_their_own_number() {
    let cluster = loaded(Default::default(), &people(1));
    let pool = format!("cn=pool,{SUFFIX}");
    let attributes: [(_, &[&str]); 2] = [("objectClass", &["device", "extensibleObject"]), ("uidNumber", &["0"])];
    admin(&cluster.nodes[0]).add(&pool, &attributes).unwrap().ok();
    let take = |node| {
        let (mut client, asked) = (admin(node), [reading(control::POST_READ, &["uidNumber"])]);
        let mut next = || client.with(&asked, |client| client.modify(&pool, &[(Increment, "uidNumber", &["1"])])).ok();
        (0..30).map(|_| copy(&next(), control::POST_READ).values("uidNumber")[0].parse().unwrap()).collect::<Vec<u32>>()
    };
    let mut numbers: Vec<u32> = std::thread::scope(|scope| {
        let takers: Vec<_> = cluster.nodes.iter().map(|node| scope.spawn(move || take(node))).collect();
        takers.into_iter().flat_map(|taker| taker.join().unwrap()).collect()
    });
    numbers.sort_unstable();
    assert_eq!(numbers, (1..=90).collect::<Vec<_>>());
}

#[test]
fn a_copy_of_the_entry_shows_only_what_the_client_may_read() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    set_rules(node, "access to attrs=sn by users =w\naccess to * by users read by anonymous auth");
    let asked = [reading(control::PRE_READ, &["*"])];
    let outcome = login(node, "u0").with(&asked, |client| replace(client, &dn("u1"), "sn", &["x"])).ok();
    assert_eq!(copy(&outcome, control::PRE_READ).descriptions(), ["objectClass", "uid", "cn"]);
}

#[test]
fn a_user_deletes_a_large_tree_only_with_the_right_to_delete_its_entries() {
    let cluster = loaded(single(), &people(1));
    let (node, tree) = (&cluster.nodes[0], format!("ou=tree,{SUFFIX}"));
    let devices: String = (0..5000).map(|n| format!("dn: cn=d{n},{tree}\nobjectClass: device\n\n")).collect();
    load(node, &format!("dn: {tree}\nobjectClass: organizationalUnit\n\n{devices}"));
    let delete = || login(node, "u0").with(&[Asked::flag(control::TREE_DELETE)], |client| client.delete(&tree));
    set_rules(node, &format!("access to dn.base=cn=d77,{tree} by users read\naccess to * by users write by * auth"));
    delete().is(50);
    assert_eq!(found(node, "(objectClass=device)"), Some(5000));
    set_rules(node, "access to attrs=entryUUID by * none\naccess to * by users write by * auth");
    delete().ok();
    assert_eq!(found(node, "(objectClass=device)"), Some(0));
    admin(node).search(&search(&tree, "(&)")).unwrap().outcome.is(32);
}

#[test]
fn a_modify_without_changes_leaves_a_trace_only_if_the_client_may_write() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    set_rules(node, "access to attrs=sn by self write\naccess to * by users read by anonymous auth");
    let (mut client, stamp) = (login(node, "u0"), |uid| values(&mut admin(node), &dn(uid), "entryCSN"));
    let before = ["u0", "u1"].map(stamp);
    for uid in ["u0", "u1"] {
        client.modify(&dn(uid), &[]).unwrap().ok();
    }
    client.with(&[reading(control::PRE_READ, &["cn"])], |client| client.modify(&dn("u1"), &[])).is(50);
    client.modify(&dn("absent"), &[]).unwrap().is(32);
    client.modify("", &[]).unwrap().is(53);
    assert_ne!(stamp("u0"), before[0]);
    assert_eq!(stamp("u1"), before[1]);
}

#[test]
fn a_client_may_update_the_references_to_a_name_that_it_has_just_changed() {
    let group = format!(
        "dn: cn=g,{SUFFIX}\nobjectClass: groupOfNames\nobjectClass: extensibleObject\nmemberUid: u0\nmemberUid: u1\n\
         member: {}\nmember: {}\n",
        dn("u0"),
        dn("u1")
    );
    let cluster = loaded(single(), &(people(2) + &group));
    let (node, group) = (&cluster.nodes[0], format!("cn=g,{SUFFIX}"));
    let code = |client: &mut Client, kind, attribute, value: &str| {
        client.modify(&group, &[(kind, attribute, &[value])]).unwrap().code
    };
    let mut client = admin(node);
    client.modify_dn(&dn("u0"), "uid=new", true, None).unwrap().ok();
    for (attribute, [old, new, other]) in
        [("memberUid", ["u0", "new", "u1"].map(str::to_owned)), ("member", ["u0", "new", "u1"].map(dn))]
    {
        for (kind, value, elsewhere) in [(Add, &new, 20), (Delete, &old, 16)] {
            assert_eq!(code(&mut client, kind, attribute, value), 0);
            assert_eq!(code(&mut admin(node), kind, attribute, value), elsewhere);
        }
        assert_eq!(code(&mut client, Add, attribute, &other), 20);
    }
    client.modify_dn(&dn("new"), "uid=u1", true, None).unwrap().is(68);
    assert_eq!(code(&mut client, Add, "memberUid", "u1"), 20);
    client.delete(&dn("new")).unwrap().ok();
    assert_eq!(code(&mut client, Delete, "memberUid", "new"), 0);
    assert_eq!(values(&mut client, &group, "memberUid"), ["u1"]);
}

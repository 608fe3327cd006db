//! What a client sees when it follows changes.

use std::assert_matches;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bindery_tests::client::{Client, Search, search};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, ProcessCluster, SUFFIX};
use bindery_tests::support::{self, wait_until};
use bindery_tests::transaction::transaction;
use bindery_wire::client::write_request;
use bindery_wire::control::persistent_search::{ChangeType, PersistentSearch};
use bindery_wire::control::sync::EntryState::{Add, Delete, Modify};
use bindery_wire::control::sync::SyncMode::{RefreshAndPersist, RefreshOnly};
use bindery_wire::filter::Assertion;
use bindery_wire::request::{AbandonRequest, ChangeOperation, CompareRequest, DeleteRequest, Request};

use crate::follower::Event::{Changed, DeletePhaseDone, Done, Gone, Plain, PresentPhaseDone, Sync};
use crate::follower::Follower;
use crate::support::{admin, nodes, set, with_file};

fn dn(uid: &str) -> String {
    format!("uid={uid},{SUFFIX}")
}

fn people() -> Search {
    search(SUFFIX, "(objectClass=inetOrgPerson)")
}

/// Starts a cluster with the people `a`, `b` and `c`. Both clients use the first node.
fn start(count: usize) -> (ProcessCluster, Client, Follower) {
    let cluster = ProcessCluster::start(nodes(count));
    let (mut writer, follower) = (admin(&cluster.nodes[0]), Follower::new(admin(&cluster.nodes[0])));
    writer.add_suffix().unwrap().ok();
    for uid in ["a", "b", "c"] {
        writer.add_person(SUFFIX, uid).unwrap().ok();
    }
    (cluster, writer, follower)
}

fn replace(writer: &mut Client, uid: &str, name: &str, value: &str) {
    writer.modify(&dn(uid), &[(ChangeOperation::Replace, name, &[value])]).unwrap().ok();
}

/// Runs an ordinary search. Afterwards, the node has served all earlier requests.
fn round_trip(follower: &mut Follower) {
    let id = follower.client.send_search(&search(SUFFIX, "(objectClass=*)").base_only()).unwrap();
    follower.expect(id, [Plain(SUFFIX.into()), Done(0)]);
}

#[test]
fn a_cookie_is_valid_on_every_node_but_not_in_another_directory() {
    let (cluster, mut writer, mut follower) = start(3);
    let id = follower.sync(&people(), RefreshOnly);
    assert_eq!(follower.refresh(id), (3, PresentPhaseDone));
    writer.delete(&dn("a")).unwrap().ok();
    replace(&mut writer, "b", "sn", "new");
    follower.client = admin(&cluster.nodes[1]);
    let id = follower.sync(&people(), RefreshOnly);
    follower.expect(id, [Sync(Delete, dn("a")), Sync(Add, dn("b")), DeletePhaseDone]);
    assert_eq!(follower.entries.last().unwrap().values("sn"), ["new"]);
    follower.client = admin(&cluster.nodes[2]);
    let id = follower.sync(&people(), RefreshAndPersist);
    follower.expect(id, [DeletePhaseDone]);
    writer.modify_dn(&dn("c"), "uid=d", true, None).unwrap().ok();
    follower.expect(id, [Sync(Modify, dn("d"))]);

    let (_other, _, mut stranger) = start(1);
    for cookie in [follower.cookie, Some(b"\xffnonsense".to_vec())] {
        stranger.cookie = cookie;
        let id = stranger.sync(&people(), RefreshOnly);
        assert_eq!(stranger.refresh(id), (3, PresentPhaseDone));
    }
}

#[test]
fn a_follower_misses_nothing_among_many_unrelated_changes() {
    let (_cluster, mut writer, mut follower) = start(1);
    let id = follower.follow(&search(SUFFIX, "(uid=a)"));
    for round in 0..10 {
        (0..20).for_each(|at| replace(&mut writer, "b", "sn", &at.to_string()));
        replace(&mut writer, "a", "sn", &round.to_string());
        follower.expect(id, [Sync(Modify, dn("a"))]);
        assert_eq!(follower.entries.last().unwrap().values("sn"), [round.to_string()]);
    }
}

#[test]
fn an_entry_that_enters_the_result_is_added_even_if_it_changes_again_at_once() {
    let (_cluster, mut writer, mut follower) = start(1);
    let id = follower.follow(&search(SUFFIX, "(employeeType=active)"));
    let activate = |writer: &mut Client| {
        replace(writer, "a", "employeeType", "active");
        replace(writer, "a", "mail", "a@example.com");
        Ok(())
    };
    transaction(&mut writer, true, activate).unwrap().ok();
    follower.expect(id, [Sync(Add, dn("a"))]);
    replace(&mut writer, "a", "mail", "b@example.com");
    follower.expect(id, [Sync(Modify, dn("a"))]);
}

#[test]
fn a_follower_shares_its_connection_until_an_abandon_or_a_bind() {
    let (_cluster, mut writer, mut follower) = start(1);
    let ids: Vec<i32> = (0..32).map(|_| follower.follow(&people())).collect();
    let surplus = follower.sync(&people(), RefreshAndPersist);
    follower.expect(surplus, [Done(11)]);
    follower.client.send(&Request::Abandon(AbandonRequest { message_id: ids[0] }), &[]).unwrap();
    let delete = follower.client.send(&Request::Delete(DeleteRequest { dn: dn("a").as_bytes() }), &[]).unwrap();
    follower.expect(delete, [Done(0)]);
    ids[1..].iter().for_each(|id| follower.expect(*id, [Sync(Delete, dn("a"))]));
    let bind = follower.client.send_bind(ADMIN_DN, ADMIN_PASSWORD).unwrap();
    follower.expect(bind, [Done(0)]);
    let last = follower.follow(&people());
    writer.delete(&dn("b")).unwrap().ok();
    follower.expect(last, [Sync(Delete, dn("b"))]);
    round_trip(&mut follower);
    assert!(!ids.iter().any(|id| follower.has_news(*id)));

    let paged = follower.sync(&people().page(2, b""), RefreshOnly);
    follower.expect(paged, [Done(53)]);
    let missing = follower.sync(&search(&dn("a"), "(uid=*)"), RefreshAndPersist);
    follower.expect(missing, [Done(32)]);
}

#[test]
fn a_follower_gets_its_changes_between_searches_that_overlap() {
    let ldif = support::people(300).replace("\nsn: ", &format!("\ndescription: {}\nsn: ", "x".repeat(4_000)));
    let cluster = support::loaded(support::single(), &ldif);
    let (mut writer, mut follower) = (admin(&cluster.nodes[0]), Follower::new(admin(&cluster.nodes[0])));
    let id = follower.follow(&search(SUFFIX, "(uid=u0)"));
    // Each takes several slices, so the next one always arrives in time.
    let mut running = VecDeque::from([(); 20].map(|()| follower.client.send_search(&people()).unwrap()));
    while !matches!(follower.next(running[0]), Done(0)) {}
    running.pop_front();
    writer.delete(&dn("u0")).unwrap().ok();
    wait_until("the follower has the change", || {
        running.push_back(follower.client.send_search(&people()).unwrap());
        let oldest = running.pop_front().unwrap();
        while !matches!(follower.next(oldest), Done(0)) {}
        follower.entries.clear();
        follower.has_news(id)
    });
    follower.expect(id, [Sync(Delete, dn("u0"))]);
}

#[test]
fn a_persistent_search_reports_the_requested_types_of_change() {
    let (_cluster, mut writer, mut follower) = start(1);
    let wanted = PersistentSearch { change_types: 15, changes_only: true, return_entry_changes: true };
    let all = follower.persistent(&people(), wanted);
    let wanted = PersistentSearch { change_types: 2, changes_only: false, return_entry_changes: false };
    let deletions = follower.persistent(&people(), wanted);
    round_trip(&mut follower);
    writer.add(&format!("l=other,{SUFFIX}"), &[("objectClass", &["locality"]), ("l", &["other"])]).unwrap().ok();
    writer.add_person(SUFFIX, "d").unwrap().ok();
    replace(&mut writer, "a", "sn", "new");
    writer.modify_dn(&dn("b"), "uid=e", true, None).unwrap().ok();
    writer.delete(&dn("c")).unwrap().ok();
    follower.expect(all, [Changed(ChangeType::Add, dn("d"), None), Changed(ChangeType::Modify, dn("a"), None)]);
    follower.expect(all, [Changed(ChangeType::ModifyDn, dn("e"), Some(dn("b")))]);
    follower.expect(all, [Changed(ChangeType::Delete, dn("c"), None)]);
    assert_eq!(follower.entries.last().unwrap().values("sn"), ["c"]);
    follower.expect(deletions, ["a", "b", "c", "c"].map(|uid| Plain(dn(uid))));

    let wanted = PersistentSearch { change_types: 15, changes_only: true, return_entry_changes: true };
    let entering = follower.persistent(&search(SUFFIX, "(uid=f)"), wanted);
    round_trip(&mut follower);
    writer.modify_dn(&dn("e"), "uid=f", true, None).unwrap().ok();
    follower.expect(entering, [Changed(ChangeType::Add, dn("f"), None)]);
}

#[test]
fn a_deletion_by_uuid_within_a_log_entry_repeats_the_last_cookie() {
    let (_cluster, mut writer, mut follower) = start(1);
    let group = format!("cn=staff,{SUFFIX}");
    writer.add(&group, &[("objectClass", &["groupOfNames"]), ("member", &[&dn("a"), &dn("c")])]).unwrap().ok();
    replace(&mut writer, "b", "manager", &dn("a"));
    let id = follower.follow(&search(SUFFIX, &format!("(memberOf={group})")));
    let before = follower.cookie.clone();
    writer.delete(&dn("a")).unwrap().ok();
    follower.expect(id, [Gone(1)]);
    assert_eq!(follower.cookie, before);
}

#[test]
fn a_follower_sees_only_what_it_may_read() {
    let (cluster, mut writer, mut follower) = start(1);
    let rules = "access to attrs=userPassword,mail by anonymous auth\n\
                 access to filter=(sn=hidden) by * none\naccess to * by users read by * auth\n";
    with_file(&cluster.nodes[0], &["access", "set"], rules);
    replace(&mut writer, "a", "userPassword", "a long passphrase");
    replace(&mut writer, "c", "sn", "hidden");
    follower.client.bind(&dn("a"), "a long passphrase").unwrap().ok();
    let id = follower.sync(&people(), RefreshAndPersist);
    follower.expect(id, [Sync(Add, dn("a")), Sync(Add, dn("b")), PresentPhaseDone]);
    writer.delete(&dn("c")).unwrap().ok();
    replace(&mut writer, "b", "mail", "b@example.com");
    follower.expect(id, [Sync(Modify, dn("b"))]);
    replace(&mut writer, "b", "sn", "hidden");
    assert!([Sync(Delete, dn("b")), Gone(1)].contains(&follower.next(id)));
    replace(&mut writer, "b", "sn", "shown");
    follower.expect(id, [Sync(Add, dn("b"))]);
    assert!(follower.entries.iter().all(|own| own.values("mail").is_empty() && own.values("userPassword").is_empty()));

    let mut anonymous = Follower::new(Client::connect(cluster.nodes[0].ldap).unwrap());
    anonymous.cookie = follower.cookie.clone();
    let refused = anonymous.sync(&people(), RefreshAndPersist);
    assert_matches!(anonymous.next(refused), Done(32 | 50));

    with_file(&cluster.nodes[0], &["access", "set"], &rules.replace("hidden", "shown"));
    follower.expect(id, [Done(4096)]);
    let id = follower.sync(&people(), RefreshAndPersist);
    follower.expect(id, [Sync(Add, dn("a")), PresentPhaseDone]);
    writer.delete(&dn("a")).unwrap().ok();
    assert_matches!(follower.next(id), Done(1..), "the search must end with its account");
}

#[test]
fn size_limits_apply_only_to_the_refresh() {
    let (cluster, mut writer, mut follower) = start(1);
    let id = follower.sync(&people().size_limit(2), RefreshAndPersist);
    assert_eq!((follower.refresh(id), &follower.cookie), ((2, Done(4)), &None));
    replace(&mut writer, "a", "userPassword", "a long passphrase");
    with_file(&cluster.nodes[0], &["access", "set"], "access to attrs=userPassword by * auth\naccess to * by * read\n");
    set(&cluster.nodes[0], "limits.bound.entries", "3");
    follower.client.bind(&dn("a"), "a long passphrase").unwrap().ok();
    let id = follower.follow(&people());
    let before = follower.cookie.clone();
    for uid in ["d", "e", "f", "g"] {
        writer.add_person(SUFFIX, uid).unwrap().ok();
        follower.expect(id, [Sync(Add, dn(uid))]);
    }
    for cookie in [None, before] {
        follower.cookie = cookie;
        let id = follower.sync(&people(), RefreshOnly);
        assert_eq!(follower.refresh(id), (3, Done(4)));
    }
}

#[test]
fn a_size_limit_does_not_stop_a_small_replica_for_good() {
    let (cluster, mut writer, mut follower) = start(1);
    let mut poll = || {
        let id = follower.sync(&people().size_limit(3), RefreshOnly);
        follower.refresh(id)
    };
    assert_eq!(poll(), (3, PresentPhaseDone));
    // Each deletion is followed by the update of a group, so no update carries a cookie.
    let (group, members) = (format!("cn=group,{SUFFIX}"), ["a", "b", "c"].map(dn));
    writer
        .add(&group, &[("objectClass", &["groupOfNames"]), ("member", &[&members[0], &members[1], &members[2]])])
        .unwrap()
        .ok();
    members.iter().for_each(|member| drop(writer.delete(member).unwrap().ok()));
    writer.add_person(SUFFIX, "d").unwrap().ok();
    assert_eq!([poll(), poll()], [(3, Done(4)), (1, DeletePhaseDone)]);
    // One log entry has more updates than the limit allows.
    let person = |uid| format!("dn: {}\nobjectClass: inetOrgPerson\ncn: x\nsn: x\n\n", dn(uid));
    let passing = ["e", "f", "g", "h"];
    with_file(&cluster.nodes[0], &["load"], &passing.map(person).concat());
    passing.iter().for_each(|uid| drop(writer.delete(&dn(uid)).unwrap().ok()));
    assert_eq!(poll(), (1, PresentPhaseDone));
}

#[test]
fn moving_a_subtree_without_its_top_in_the_result_requires_a_refresh() {
    let (_cluster, mut writer, mut follower) = start(1);
    let top = format!("l=old,{SUFFIX}");
    writer.add(&top, &[("objectClass", &["locality"]), ("l", &["old"])]).unwrap().ok();
    writer.add_person(&top, "d").unwrap().ok();
    let id = follower.follow(&people());
    writer.modify_dn(&top, "l=new", true, None).unwrap().ok();
    follower.expect(id, [Done(4096)]);
    let id = follower.sync(&people(), RefreshOnly);
    assert_eq!(follower.refresh(id), (4, PresentPhaseDone));
    assert_eq!(follower.entries.last().unwrap().dn, dn("d,l=new"));
}

#[test]
fn a_present_phase_sends_a_younger_parent_first_and_once() {
    let (_cluster, mut writer, mut follower) = start(1);
    writer.modify_dn(&dn("a"), "uid=a", true, Some(&dn("b"))).unwrap().ok();
    writer.modify_dn(&dn("b"), "uid=b", true, Some(&dn("c"))).unwrap().ok();
    let (a, b, c) = (&dn("a,uid=b,uid=c"), &dn("b,uid=c"), &dn("c"));
    for (request, dns, end) in [
        (people(), vec![c, b, a], PresentPhaseDone),
        (people().size_limit(2), vec![c, b], Done(4)),
        (search(SUFFIX, "(|(uid=a)(uid=c))"), vec![c, a], PresentPhaseDone),
        (search(b, "(uid=*)"), vec![b, a], PresentPhaseDone),
        (search(b, "(uid=*)").one_level(), vec![a], PresentPhaseDone),
    ] {
        follower.cookie = Some(b"foreign".to_vec());
        let id = follower.sync(&request, RefreshOnly);
        dns.into_iter().for_each(|dn| follower.expect(id, [Sync(Add, dn.clone())]));
        follower.expect(id, [end]);
    }
}

#[test]
fn a_node_without_a_quorum_ends_idle_and_busy_followers() {
    let (mut cluster, writer, mut idle) = start(3);
    let mut busy = Follower::new(writer);
    let (idle_id, busy_id) = (idle.follow(&people()), busy.follow(&people()));
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    let began = Instant::now();
    wait_until("the search ends", || {
        round_trip(&mut busy);
        busy.has_news(busy_id)
    });
    assert!((8..25).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
    busy.expect(busy_id, [Done(52)]);
    idle.expect(idle_id, [Done(52)]);
    let id = idle.sync(&people(), RefreshOnly);
    idle.expect(id, [Done(52)]);
}

#[test]
fn a_node_with_followers_stops_promptly_and_their_cookies_survive() {
    let (mut cluster, _, mut follower) = start(1);
    follower.follow(&people());
    let began = Instant::now();
    assert!(cluster.nodes[0].stop().success());
    assert!(began.elapsed() < Duration::from_secs(4), "{:?}", began.elapsed());
    assert!(follower.client.receive().is_err());
    cluster.nodes[0].start();
    cluster.wait_ready(Duration::from_secs(60));
    follower.client = admin(&cluster.nodes[0]);
    let id = follower.sync(&people(), RefreshOnly);
    follower.expect(id, [DeletePhaseDone]);
}

#[test]
fn a_huge_entry_arrives_in_every_stage_and_beside_a_huge_request() {
    let (cluster, mut writer, mut follower) = start(1);
    let (id, photo) = (follower.follow(&people()), "x".repeat(6 << 20));
    let has_photo = |follower: &Follower| follower.entries.last().unwrap().values("jpegPhoto") == [&*photo];
    let before = follower.cookie.clone();
    replace(&mut writer, "c", "jpegPhoto", &photo);
    follower.expect(id, [Sync(Modify, dn("c"))]);
    assert!(has_photo(&follower));
    for (cookie, expected) in [(None, (3, PresentPhaseDone)), (before, (1, DeletePhaseDone))] {
        let mut late = Follower::new(admin(&cluster.nodes[0]));
        late.cookie = cookie;
        let id = late.sync(&people(), RefreshOnly);
        assert_eq!(late.refresh(id), expected);
        assert!(has_photo(&late));
    }

    // The unfinished request holds the memory that the entry needs.
    let (mut request, assertion) = (Vec::new(), Assertion { attribute: b"userPassword", value: photo.as_bytes() });
    write_request(&mut request, 99, &Request::Compare(CompareRequest { dn: dn("a").as_bytes(), assertion }), &[]);
    let (most, rest) = request.split_at(request.len() - 1);
    follower.client.send_raw(most).unwrap();
    replace(&mut writer, "c", "sn", "new");
    std::thread::sleep(Duration::from_millis(200));
    follower.client.send_raw(rest).unwrap();
    follower.expect(99, [Done(16)]);
    follower.expect(id, [Sync(Modify, dn("c"))]);
    assert!(has_photo(&follower));
}

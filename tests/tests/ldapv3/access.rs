//! Access rules about values, sets, levels and the connection.

use bindery_tests::client::{Client, search};
use bindery_tests::process::SUFFIX;
use bindery_tests::support::{dn, loaded, login, people, single, with_tls};
use bindery_wire::request::ChangeOperation::{Add, Delete};

use crate::support::{admin, replace, set, set_rules, values};

const READ: &str = "access to * by users read by anonymous auth";

#[test]
fn a_write_is_judged_by_the_connection_that_it_came_over() {
    let cluster = loaded(with_tls(), &people(1));
    let node = &cluster.nodes[(cluster.leader() + 1) % 3];
    let mut plain = login(node, "u0");
    let mut secure = Client::ldaps(node.ldaps, &cluster.certificates().join("ca.crt")).unwrap();
    secure.bind(&dn("u0"), "secret").unwrap().ok();
    for (who, expected) in [
        ("ssf=128", [false, true]),
        ("tls_ssf=128", [false, true]),
        ("transport_ssf=1", [false, false]),
        ("sockurl.regex=^ldaps:", [false, true]),
        ("peername.ip=127.0.0.0%255.0.0.0", [true, true]),
        ("peername.ip=192.0.2.1", [false, false]),
        (&format!("peername.exact=IP={}", plain.local_address()), [true, false]),
    ] {
        set_rules(node, &format!("access to attrs=sn by self {who} write by * none\n{READ}"));
        for (client, may) in [&mut plain, &mut secure].into_iter().zip(expected) {
            assert_eq!(replace(client, &dn("u0"), "sn", &["x"]).unwrap().code, if may { 0 } else { 50 }, "{who}");
            assert_eq!(values(client, &dn("u0"), "sn").len(), usize::from(may), "{who}");
        }
    }
    cluster.equal_dumps();
}

#[test]
fn a_hidden_value_is_neither_returned_nor_found_nor_changed() {
    let cluster = loaded(single(), &people(2));
    let (node, u1) = (&cluster.nodes[0], dn("u1"));
    replace(&mut admin(node), &u1, "title", &["open", "Secret agent"]).unwrap().ok();
    set_rules(node, "access to attrs=title val.regex=^secret by * none\naccess to * by users write by * auth");
    let mut user = login(node, "u0");
    assert_eq!(values(&mut user, &u1, "title"), ["open"]);
    for (filter, count) in [("(title=open)", 1), ("(title=secret agent)", 0), ("(title=*agent)", 0)] {
        assert_eq!(user.search(&search(SUFFIX, filter)).unwrap().ok().entries.len(), count, "{filter}");
    }
    user.compare(&u1, "title", "secret agent").unwrap().is(16);
    user.modify(&u1, &[(Add, "title", &["SECRET too"])]).unwrap().is(50);
    user.modify(&u1, &[(Delete, "title", &["Secret agent"])]).unwrap().is(50);
    user.modify(&u1, &[(Add, "title", &["more"])]).unwrap().ok();
}

#[test]
fn selfwrite_lets_a_user_join_and_leave_a_group() {
    let cluster = loaded(single(), &people(3));
    let (node, group) = (&cluster.nodes[0], format!("cn=group,{SUFFIX}"));
    admin(node).add(&group, &[("objectClass", &["groupOfNames"]), ("member", &[&dn("u2")])]).unwrap().ok();
    for who in ["users", "dnattr=member"] {
        set_rules(node, &format!("access to attrs=member by {who} selfwrite by users read\n{READ}"));
        let mut user = login(node, "u0");
        for (operation, uid, code) in [(Add, "U0", 0), (Add, "u1", 50), (Delete, "u2", 50), (Delete, "u0", 0)] {
            assert_eq!(user.modify(&group, &[(operation, "member", &[&dn(uid)])]).unwrap().code, code, "{who} {uid}");
        }
        replace(&mut user, &group, "member", &[&dn("u0")]).unwrap().is(50);
    }
}

#[test]
fn sets_and_levels_relate_the_client_to_the_entry() {
    let cluster = loaded(single(), &people(4));
    let (node, child) = (&cluster.nodes[0], format!("uid=child,{}", dn("u0")));
    let mut root = admin(node);
    root.add_person(&dn("u0"), "child").unwrap().ok();
    replace(&mut root, &child, "manager", &[&dn("u1")]).unwrap().ok();
    replace(&mut root, &dn("u1"), "manager", &[&dn("u2")]).unwrap().ok();
    for (who, allowed) in [
        ("set=\"this/manager & user\"", "u1"),
        ("set=\"this/manager* & user\"", "u1 u2"),
        ("set=\"user/uid & ([u3] | [u0])\"", "u0 u3"),
        ("set=\"this/-1 & user\"", "u0"),
        ("self.level{-1}", "u0"),
        (&format!("dn.level{{1}}={SUFFIX}"), "u0 u1 u2 u3"),
    ] {
        set_rules(node, &format!("access to attrs=title by {who} write\n{READ}"));
        let may = |uid: &&str| replace(&mut login(node, uid), &child, "title", &["x"]).unwrap().code == 0;
        assert_eq!(["u0", "u1", "u2", "u3"].into_iter().filter(may).collect::<Vec<_>>().join(" "), allowed, "{who}");
    }
}

#[test]
fn rules_can_name_options_and_the_content_of_new_entries() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    set_rules(node, "access to attrs=title;lang-de,sn by users read\naccess to * by users write by * auth");
    let mut user = login(node, "u0");
    for (name, code) in [("title", 0), ("title;lang-en", 0), ("title;lang-de", 50)] {
        replace(&mut user, &dn("u0"), name, &["x"]).unwrap().is(code);
    }
    user.add_person(SUFFIX, "first").unwrap().ok();
    set(node, "access.add_content", "on");
    user.add_person(SUFFIX, "second").unwrap().is(50);
}

#[test]
fn a_rename_needs_add_and_delete_but_not_both_on_one_attribute() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    let rules = |cn| {
        format!(
            "access to attrs=uid by users =zrsc\naccess to attrs=cn by users {cn}\naccess to * by users write by * auth"
        )
    };
    set_rules(node, &rules("=zrsc"));
    admin(node).modify(&dn("u1"), &[(Add, "uid", &["other"])]).unwrap().ok();
    login(node, "u0").modify_dn(&dn("u1"), "cn=new", true, None).unwrap().is(50);
    set_rules(node, &rules("=arsc"));
    login(node, "u0").modify_dn(&dn("u1"), "cn=new", true, None).unwrap().ok();
}

#[test]
fn everybody_reads_the_root_dse_unless_a_rule_names_it() {
    let cluster = loaded(single(), &people(1));
    let node = &cluster.nodes[0];
    for (rules, count) in
        [("access to * by self read", 1), ("access to dn.base=\"\" by * none\naccess to * by * read", 0)]
    {
        set_rules(node, rules);
        assert_eq!(values(&mut Client::connect(node.ldap).unwrap(), "", "namingContexts").len(), count);
    }
}

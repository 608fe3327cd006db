//! Answers to LDAP requests that differed from slapd's or from the RFCs.

use std::process::{Command, Output};

use bindery_model::filter::Filter;
use bindery_tests::client::{Client, search};
use bindery_tests::process::{ADMIN_DN, ADMIN_PASSWORD, Node, SUFFIX};
use bindery_wire::request::ChangeOperation::{Add, Delete, Replace};

use crate::support::*;

const AWAY: &str = "ou=away,dc=example,dc=com";
const REFERRAL: &str = "dn: ou=away,dc=example,dc=com\nobjectClass: referral\nobjectClass: extensibleObject\n\
                        ref: ldap://inner.example/dc=far\n\n";
/// Has the serial number 200 and the issuer `cn=Test CA,o=Example\, Inc`.
const CERTIFICATE: &str = "\
    MIH6MIGtAgIAyDAFBgMrZXAwKTEVMBMGA1UECgwMRXhhbXBsZSwgSW5jMRAwDgYDVQQDDAdUZXN0IENBMB4XDTI2MTIyNTEw\
    MDQxMVoXDTI3MDEyNDEwMDQxMVowKTEVMBMGA1UECgwMRXhhbXBsZSwgSW5jMRAwDgYDVQQDDAdUZXN0IENBMCowBQYDK2Vw\
    AyEA7KwpvbUOjImFi2Gg8qLILdyx91Wl0JkEokeY1c+bNP0wBQYDK2VwA0EAGmqRTPE8zu6Fkl0C/oOGYCDDUneZ/8uhoyCV\
    OPWd4aIcItupcsBnQgt/kFsNZbJz07RXwo5yRK4HV8F/beuzDA==";

/// Runs a program of ldap-utils as the administrator. None of them follows referrals by default.
pub fn tool(node: &Node, program: &str, arguments: &[&str]) -> Output {
    let url = format!("ldap://{}", node.ldap);
    Command::new(program)
        .args(["-x", "-H", &url, "-D", ADMIN_DN, "-w", ADMIN_PASSWORD])
        .args(arguments)
        .output()
        .unwrap()
}

fn admin(node: &Node) -> Client {
    Client::admin(node.ldap).unwrap()
}

fn set_rules(node: &Node, rules: &str) {
    node.admin_ok(&["access", "set", &file(node, "rules", format!("{HIDE_PASSWORDS}{rules}"))]);
}

/// Returns LDIF for a person with additional `lines`.
fn person_with(uid: &str, lines: &str) -> String {
    person(uid, &format!("{HASH}\n{lines}"))
}

fn values(client: &mut Client, dn: &str, attribute: &str) -> Vec<String> {
    let request = search(dn, "(objectClass=*)").base_only().attributes(&[attribute]);
    client.search(&request).unwrap().ok().entries[0].values(attribute)
}

fn count(client: &mut Client, filter: &str) -> usize {
    client.search(&search(SUFFIX, filter)).unwrap().ok().entries.len()
}

#[test]
fn u04_requests_for_cn_config_name_the_commands() {
    let cluster = loaded(single(), TOP);
    let mut client = admin(&cluster.nodes[0]);
    let database = "olcDatabase={1}mdb,cn=config";
    for outcome in [
        client.modify("cn=config", &[(Replace, "olcLogLevel", &["stats"])]),
        client.modify(database, &[(Add, "olcDbIndex", &["mail eq"])]),
        client.add("cn=own,cn=schema,cn=config", &[("objectClass", &["olcSchemaConfig"])]),
        client.delete("cn=own, CN=Config"),
        client.modify_dn(database, "cn=x", true, None),
        client.compare("cn=config", "cn", "config"),
        client.search(&search("cn=config", "(objectClass=*)")).map(|found| found.outcome),
        client.bind("cn=admin,cn=config", "secret"),
    ] {
        let text = outcome.unwrap().diagnostic;
        for part in ["not entries", "schema add", "access set", "index add", "config set", "import-openldap"] {
            has(&text, part);
        }
    }
    assert_eq!(client.bind(&format!("cn=config,{SUFFIX}"), "secret").unwrap().is(49).diagnostic, "");
    let definition = "( 1.2.3.4 NAME 'tag' SUP name )";
    let refusal = admin(&cluster.nodes[0]).modify("cn=subschema", &[(Add, "attributeTypes", &[definition])]);
    has(&refusal.unwrap().is(32).diagnostic, "bindery schema add");
}

#[test]
fn a_write_to_member_of_is_referred_to_the_group() {
    let cluster = loaded(single(), TOP);
    let refusal = admin(&cluster.nodes[0]).modify(SUFFIX, &[(Add, "memberof", &[SUFFIX])]);
    has(&refusal.unwrap().is(19).diagnostic, "change the group's members");
}

#[test]
fn the_subschema_can_show_posix_groups_as_structural() {
    let cluster = loaded(single(), TOP);
    let mut client = admin(&cluster.nodes[0]);
    let before = values(&mut client, "cn=Subschema", "objectClasses");
    cluster.nodes[0].admin_ok(&["config", "set", "schema.show_structural", "posixGroup"]);
    fails(&cluster.nodes[0].admin(&["config", "set", "schema.show_structural", "posixAccount"]), "WHEN-ALONE");
    let mut changed = values(&mut client, "cn=Subschema", "objectClasses");
    changed.retain(|class| !before.contains(class));
    let rest = "MUST gidNumber MAY ( cn $ userPassword $ memberUid $ description )";
    assert_eq!(changed, [format!("( 1.3.6.1.1.1.2.2 NAME 'posixGroup' SUP top STRUCTURAL {rest} )")]);
    let mixed: &[(&str, &[&str])] =
        &[("objectClass", &["groupOfNames", "posixGroup"]), ("member", &[SUFFIX]), ("gidNumber", &["7"])];
    client.add(&format!("cn=mixed,{SUFFIX}"), mixed).unwrap().ok();
}

#[test]
fn u08_a_bind_without_a_dn_gets_an_example() {
    let cluster = loaded(single(), TOP);
    let mut client = Client::connect(cluster.nodes[0].ldap).unwrap();
    for name in ["ada@example.com", "ada", r"EXAMPLE\ada"] {
        has(&client.bind(name, "secret").unwrap().is(34).diagnostic, "use the full DN, for example uid=ada,ou=people,");
    }
}

#[test]
fn u09_a_referral_states_the_scope_of_the_search() {
    let cluster = loaded(single(), &format!("{TOP}{REFERRAL}"));
    for (below, scope) in [("cn=x,", "sub"), ("cn=x,", "base"), ("", "one")] {
        let output = tool(&cluster.nodes[0], "ldapsearch", &["-b", &format!("{below}{AWAY}"), "-s", scope]);
        fails(&output, &format!("ldap://inner.example/{below}dc=far??{scope}\n"));
    }
}

#[test]
fn a_password_below_a_referral_is_referred_but_a_move_there_is_refused() {
    let cluster = loaded(single(), &(people(1) + REFERRAL));
    let node = &cluster.nodes[0];
    fails(&tool(node, "ldappasswd", &["-s", "x", &format!("cn=x,{AWAY}")]), "ldap://inner.example/cn=x,dc=far");
    admin(node).modify_dn(&dn("u0"), "uid=u0", true, Some(AWAY)).unwrap().is(71);
}

#[test]
fn u44_members_are_spelled_like_their_entries() {
    let members = format!("member: cn=Smith\\2C John,{SUFFIX}\nmember: UID=u0, DC=example, DC=com\n");
    let others: String = (0..300).map(|n| format!("member: cn=m{n},{SUFFIX}\n")).collect();
    let ldif = format!(
        "{}dn: CN=Smith\\2C John,{SUFFIX}\nobjectClass: person\nsn: Smith\n\n\
         dn: cn=small,{SUFFIX}\nobjectClass: groupOfNames\n{members}\n\
         dn: cn=large,{SUFFIX}\nobjectClass: groupOfNames\n{members}{others}\n\
         dn: cn=unique,{SUFFIX}\nobjectClass: groupOfUniqueNames\nuniqueMember: cn=Smith\\2c John,{SUFFIX}#'01'B\n",
        people(1)
    );
    let cluster = loaded(single(), &ldif);
    let mut client = admin(&cluster.nodes[0]);
    let mut check = |rdn: &str| {
        let smith = format!("{rdn},{SUFFIX}");
        for group in ["small", "large"] {
            let members = values(&mut client, &format!("cn={group},{SUFFIX}"), "member");
            assert!(members.contains(&smith) && members.contains(&dn("u0")), "{members:?}");
        }
        assert_eq!(client.search(&search(SUFFIX, "(sn=Smith)")).unwrap().entries[0].dn, smith);
        assert_eq!(values(&mut client, &format!("cn=unique,{SUFFIX}"), "uniqueMember"), [format!("{smith}#'01'B")]);
        assert_eq!(client.delete(&format!("cn=x,{smith}")).unwrap().is(32).matched_dn, smith);
        assert_eq!(values(&mut client, &smith, "entryDN"), [smith]);
    };
    check(r"cn=Smith\, John");
    cluster.nodes[0].admin_ok(&["config", "set", "names.escape", "hex"]);
    check(r"cn=Smith\2C John");
}

/// Counts how many of seven requests at, below or above the referral object reveal its URL.
fn referrals(mut client: Client) -> usize {
    let below = format!("cn=x,{AWAY}");
    let outcomes = [
        client.search(&search(AWAY, "(cn=x)")).map(|found| found.outcome),
        client.search(&search(&below, "(cn=x)")).map(|found| found.outcome),
        client.compare(AWAY, "ou", "away"),
        client.delete(&below),
        client.modify(AWAY, &[(Replace, "l", &["x"])]),
        client.add_person(AWAY, "x"),
    ];
    let references = client.search(&search(SUFFIX, "(cn=x)")).unwrap().references;
    references.len() + outcomes.into_iter().map(Result::unwrap).filter(|outcome| outcome.code == 10).count()
}

#[test]
fn u139_referrals_need_a_login() {
    let cluster = loaded(single(), &(people(1) + REFERRAL));
    assert_eq!(referrals(Client::connect(cluster.nodes[0].ldap).unwrap()), 0);
    assert_eq!(referrals(login(&cluster.nodes[0], "u0")), 7);
    cluster.nodes[0].admin_ok(&["access", "preset", "anonymous-posix"]);
    assert_eq!(referrals(Client::connect(cluster.nodes[0].ldap).unwrap()), 0);
}

#[test]
fn u46_rules_hide_referrals() {
    let cluster = loaded(single(), &(people(1) + REFERRAL));
    let node = &cluster.nodes[0];
    for hidden in ["", "attrs=entry", "attrs=ref"] {
        set_rules(node, &format!("access to dn.base={AWAY} {hidden} by * none\naccess to * by users read"));
        assert_eq!(referrals(login(node, "u0")), 0, "{hidden}");
    }
    set_rules(node, "access to * by users search");
    assert_eq!(referrals(login(node, "u0")), 6);
}

#[test]
fn u46_the_right_to_compare_an_attribute_is_enough() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    set_rules(node, "access to attrs=sn by * compare\naccess to * by self read");
    for (mut client, refusal) in [(login(node, "u0"), 32), (Client::connect(node.ldap).unwrap(), 50)] {
        client.compare(&dn("u1"), "sn", "u1").unwrap().is(6);
        client.compare(&dn("u1"), "sn", "other").unwrap().is(5);
        client.compare(&dn("u1"), "cn", "u1").unwrap().is(refusal);
    }
}

#[test]
fn u47_object_classes_have_their_schema_names() {
    let cluster = loaded(single(), &people(1).replace("inetOrgPerson", "inetorgperson"));
    let mut client = admin(&cluster.nodes[0]);
    client.modify(&dn("u0"), &[(Add, "objectClass", &["2.5.6.6", "TOP"])]).unwrap().ok();
    assert_eq!(values(&mut client, &dn("u0"), "objectClass"), ["inetOrgPerson", "person", "top"]);
}

#[test]
fn u48_an_alias_has_no_children_and_is_named_if_it_dangles() {
    let alias = dn("alias");
    let entry = format!("dn: {alias}\nobjectClass: alias\nobjectClass: uidObject\naliasedObjectName: {}\n", dn("gone"));
    let cluster = loaded(single(), &(people(1) + &entry));
    let mut client = admin(&cluster.nodes[0]);
    client.add_person(&alias, "child").unwrap().is(33);
    client.modify_dn(&dn("u0"), "uid=u0", true, Some(&alias)).unwrap().is(33);
    client.add_person(&dn("u0"), "child").unwrap().ok();
    fails(&tool(&cluster.nodes[0], "ldapsearch", &["-a", "find", "-b", &alias]), &format!("matchedDN: {alias}"));
}

#[test]
fn u48_unknown_options_and_false_certificates_can_only_be_deleted() {
    let cluster =
        loaded(single(), &(people(0) + &person_with("u0", "description;foo: old\nuserCertificate;binary: old")));
    let mut client = admin(&cluster.nodes[0]);
    for (attribute, code) in [("description;foo", 17), ("userCertificate;binary", 21)] {
        client.modify(&dn("u0"), &[(Add, attribute, &["text"])]).unwrap().is(code);
        client.add(&dn("u1"), &[("objectClass", &["account", "pkiUser"]), (attribute, &["text"])]).unwrap().is(code);
        client.modify(&dn("u0"), &[(Delete, attribute, &["old"]), (Replace, attribute, &[])]).unwrap().ok();
    }
    client.modify(&dn("u0"), &[(Add, "cn;lang-", &["text"])]).unwrap().is(17);
    client.modify(&dn("u0"), &[(Add, "cn;lang-de;x-draft", &["text"])]).unwrap().ok();
    cluster.nodes[0].admin_ok(&["config", "set", "attributes.options", "lang- Foo"]);
    client.modify(&dn("u0"), &[(Add, "description;foo", &["text"])]).unwrap().ok();
}

#[test]
fn u48_access_rules_can_name_options() {
    let lines = "cn;lang-de: geheim\ncn;lang-de;x-old: alt\ncn;lang-fr: ouvert\ntitle: closed\ntitle;lang-en-us: open";
    let cluster = loaded(single(), &(people(0) + &person_with("u0", lines)));
    let node = &cluster.nodes[0];
    set_rules(
        node,
        "access to attrs=cn;lang-de by * none\naccess to attrs=title;lang-en- by users read\n\
         access to attrs=title by * none\naccess to * by self write by users read",
    );
    let mut client = login(node, "u0");
    let shown = client.search(&search(SUFFIX, "(uid=u0)").attributes(&["cn", "title"])).unwrap();
    assert_eq!(shown.entries[0].descriptions(), ["cn", "cn;lang-fr", "title;lang-en-us"]);
    for (filter, expected) in [
        ("(cn=geheim)", 0),
        ("(name=al*)", 0),
        ("(!(cn;lang-de=x))", 0),
        ("(!(cn=geheim))", 2),
        ("(title=closed)", 0),
        ("(cn=ouvert)", 1),
        ("(title;lang-en-us=open)", 1),
    ] {
        assert_eq!(count(&mut client, filter), expected, "{filter}");
        assert_eq!(count(&mut client, &format!("(|{})", filter.repeat(10))), expected, "many of {filter}");
    }
    client.compare(&dn("u0"), "cn", "geheim").unwrap().is(5);
    client.compare(&dn("u0"), "cn", "ouvert").unwrap().is(6);
    client.modify(&dn("u0"), &[(Replace, "cn;lang-de", &["neu"])]).unwrap().is(50);
    client.modify(&dn("u0"), &[(Replace, "cn;lang-fr", &["neuf"])]).unwrap().ok();
}

#[test]
fn u48_a_rule_with_options_can_bar_a_password_from_logins() {
    let cluster = loaded(single(), &(people(0) + &person_with("u0", "userPassword;x-old: retired")));
    let node = &cluster.nodes[0];
    Client::connect(node.ldap).unwrap().bind(&dn("u0"), "retired").unwrap().ok();
    let passwd = || node.admin(&["passwd", &dn("u0"), "--new-password-file", &file(node, "password", "secret")]);
    succeeds(&passwd(), "has another password");
    let rules = format!("access to attrs=userPassword;x-old by * none\n{HIDE_PASSWORDS}access to * by users read");
    node.admin_ok(&["access", "set", &file(node, "rules", rules)]);
    Client::connect(node.ldap).unwrap().bind(&dn("u0"), "retired").unwrap().is(49);
    Client::connect(node.ldap).unwrap().bind(&dn("u0"), "secret").unwrap().ok();
    admin(node).modify(&dn("u0"), &[(Replace, "userPassword;x-old", &[])]).unwrap().ok();
    assert!(!text(&passwd()).contains("another password"));
}

#[test]
fn u48_language_ranges_and_dn_relations_select() {
    let cluster =
        loaded(single(), &(people(1) + &person_with("u1", &format!("cn;lang-de: eins\nmanager: {}", dn("u0")))));
    let mut client = admin(&cluster.nodes[0]);
    let ranged = client.search(&search(SUFFIX, "(cn;lang-=*)").attributes(&["cn;lang-"])).unwrap();
    assert_eq!((ranged.entries.len(), ranged.entries[0].descriptions()), (1, vec!["cn;lang-de"]));
    client.compare(&dn("u1"), "cn;lang-", "eins").unwrap().is(6);
    client.add_person(&dn("u0"), "child").unwrap().ok();
    for (item, expected) in [
        ("entryDN:dnSubtreeMatch:=UID=U0,", 2),
        ("entryDN:dnOneLevelMatch:=", 2),
        ("entryDN:dnSubordinateMatch:=", 3),
        ("entryDN:dnSuperiorMatch:=uid=u0,", 1),
        ("manager:1.3.6.1.4.1.4203.666.4.9:=", 1),
    ] {
        assert_eq!(count(&mut client, &format!("({item}{SUFFIX})")), expected, "{item}");
    }
}

/// A search may make 4 million comparisons in one entry. Comparing each term with each value
/// exceeds that here, so the test needs no clock.
#[test]
fn u86_the_work_per_value_does_not_grow_with_a_list_of_terms() {
    let lines = |count, width| (0..count).map(|n| format!("l: {n:0>width$}\n")).collect::<String>() + "l: last";
    let cluster =
        loaded(single(), &(people(1) + &person_with("long", &lines(240, 256)) + &person_with("many", &lines(300, 1))));
    let mut client = admin(&cluster.nodes[0]);
    let terms = |form: &str| (0..9_000).map(|n| form.replace('#', &n.to_string())).collect::<String>();
    assert_eq!(count(&mut client, &format!("(|{}(l=LAST))", terms("(l=x#)"))), 2);
    assert_eq!(count(&mut client, &format!("(&(uid=*)(!(|{}(l=299))))", terms("(l=x#)"))), 2);
    assert_eq!(count(&mut client, &format!("(&{}(l=*AS*))", "(!(l=*y*))(!(l=y))".repeat(5))), 2);
}

#[test]
fn u92_certificates_are_found_by_serial_number_and_issuer() {
    let cluster = loaded(single(), &people(2));
    let node = &cluster.nodes[0];
    let name = "userCertificate;binary";
    let change = format!("dn: {}\nchangetype: modify\nadd: {name}\n{name}:: {CERTIFICATE}\n", dn("u0"));
    succeeds(&tool(node, "ldapmodify", &["-f", &file(node, "change.ldif", change)]), "");
    let mut client = admin(node);
    for (assertion, matches) in [
        (r#"{ serialNumber 200, issuer rdnSequence:"CN=Test CA,O=Example\, Inc" }"#, true),
        (r#"{ issuer "cn=test ca, o=example\2C inc", serialNumber 0xC8 }"#, true),
        (r"200$cn=Test CA,o=Example\, Inc", true),
        (r"201$cn=Test CA,o=Example\, Inc", false),
        (r"200$o=Example\, Inc,cn=Test CA", false),
    ] {
        for item in [name, "userCertificate:certificateExactMatch:"] {
            let filter = format!("({item}={})", assertion.replace('\\', r"\5c"));
            assert_eq!(count(&mut client, &filter), usize::from(matches), "{filter}");
        }
        client.compare(&dn("u0"), name, assertion).unwrap().is(if matches { 6 } else { 5 });
    }
}

#[test]
fn an_assertion_is_about_the_base_after_aliases_and_referrals() {
    let (alias, away) = (format!("cn=alias,{SUFFIX}"), format!("o=away,{SUFFIX}"));
    let ldif = format!(
        "{}dn: {alias}\nobjectClass: alias\nobjectClass: extensibleObject\naliasedObjectName: {}\n\n\
         dn: {away}\nobjectClass: referral\nobjectClass: extensibleObject\nref: ldap://example.org/o=away\n",
        people(1),
        dn("u0")
    );
    let cluster = loaded(single(), &ldif);
    let url = format!("ldap://{}", cluster.nodes[0].ldap);
    let code = |base: &str, aliases: &str, assertion: &str| {
        let mut search = Command::new("ldapsearch");
        search.args(["-x", "-H", &url, "-D", ADMIN_DN, "-w", ADMIN_PASSWORD, "-s", "base", "-b", base, "-a", aliases]);
        search.args(["-e", &format!("assert={assertion}")]).output().unwrap().status.code().unwrap()
    };
    assert_eq!([code(&alias, "find", "(sn=u0)"), code(&alias, "find", "(!(sn=u0))")], [0, 122]);
    assert_eq!(code(&alias, "never", "(sn=u0)"), 122);
    assert_eq!([code(&away, "never", "(sn=x)"), code(&format!("cn=x,{away}"), "never", "(sn=x)")], [10, 10]);
}

#[test]
fn a_substring_without_pieces_is_undefined_and_spares_the_other_terms() {
    let cluster = loaded(single(), &people(2));
    let mut client = admin(&cluster.nodes[0]);
    let mut found = |filter| client.search(&search(SUFFIX, "(cn=*)").filter(filter)).unwrap().ok().dns();
    let stars = || Filter::Substrings { description: b"cn".to_vec(), initial: None, any: Vec::new(), last: None };
    assert!(found(stars()).is_empty() && found(Filter::Not(Box::new(stars()))).is_empty());
    assert_eq!(found(Filter::Or(vec![stars(), Filter::parse("(uid=u1)").unwrap()])), [dn("u1")]);
}

#[test]
fn the_compare_of_old_go_ldap_is_answered() {
    let cluster = loaded(single(), &people(1));
    let mut client = admin(&cluster.nodes[0]);
    let element = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
    for (id, value, code) in [(7, b"u0", 6), (8, b"u1", 5)] {
        let assertion = element(0x30, &[element(0x04, b"uid"), element(0x24, value)].concat());
        let compare = element(0x6E, &[element(0x04, dn("u0").as_bytes()), assertion].concat());
        client.send_raw(&element(0x30, &[element(0x02, &[id]), compare].concat())).unwrap();
        client.receive_outcome(id.into()).unwrap().is(code);
    }
}

#[test]
fn the_check_of_monit_is_answered_although_its_message_id_is_0() {
    let cluster = loaded(single(), &people(1));
    let mut client = Client::connect(cluster.nodes[0].ldap).unwrap();
    client.send_raw(b"\x30\x0c\x02\x01\x00\x60\x07\x02\x01\x03\x04\x00\x80\x00").unwrap();
    assert_eq!(client.receive().unwrap(), b"\x30\x0c\x02\x01\x00\x61\x07\x0a\x01\x00\x04\x00\x04\x00");
    client.bind(ADMIN_DN, ADMIN_PASSWORD).unwrap().ok();
    client.send_raw(b"\x30\x06\x02\x01\x00\x50\x01\x00").unwrap();
    assert_eq!(count(&mut client, "(uid=u0)"), 1);
}

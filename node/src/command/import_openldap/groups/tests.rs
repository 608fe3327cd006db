//! Tests the conversion of overlays, and of the access rules that depend on them.

use super::super::limits::LOST_DEFAULT;
use super::super::tests::read;
use super::super::translate::Plan;
use super::*;

const DYNLIST: &str = "overlay dynlist\ndynlist-attrset groupOfURLs memberURL";

fn conf(directives: &str) -> Plan {
    read(&format!("database mdb\nsuffix o=a\n{directives}\naccess to * by users read\n"))
}

fn ldif(overlays: &[(&str, &str)]) -> Plan {
    let database = "olcDatabase={1}mdb,cn=config";
    let mut text = format!("dn: {database}\nolcDatabase: {{1}}mdb\nolcSuffix: o=a\nolcAccess: to * by users read\n");
    for (at, (name, lines)) in overlays.iter().enumerate() {
        text += &format!("\ndn: olcOverlay={{{at}}}{name},{database}\nolcOverlay: {{{at}}}{name}\n{lines}\n");
    }
    read(&text)
}

fn setting<'p>(plan: &'p Plan, name: &str) -> Option<&'p str> {
    plan.settings.lines().find_map(|line| line.strip_prefix(&format!("set {name} ")))
}

fn open(plan: &Plan) -> String {
    let open = plan.notes.iter().filter(|note| note.outcome == Open && note.text != LOST_DEFAULT);
    open.map(|note| &*note.text).collect::<Vec<_>>().join("\n")
}

#[test]
fn each_instance_of_memberof_gives_one_kind() {
    let of_conf = conf(
        "overlay memberof\nmemberof-refint true\noverlay memberof.la\nmemberof-group-oc groupofuniquenames\n\
         memberof-member-ad uniquemember\noverlay refint\nrefint_attributes memberof uniqueMember owner\n\
         refint_nothing \"cn=no one,o=a\"",
    );
    let of_ldif = ldif(&[
        ("memberof", "olcMemberOfRefInt: TRUE\nolcMemberOfDangling: ignore"),
        ("memberof", "olcMemberOfGroupOC: groupOfUniqueNames\nolcMemberOfMemberAD: uniqueMember"),
        ("refint", "olcRefintAttribute: uniqueMember\nolcRefintAttribute: owner\nolcRefintNothing: cn=no one,o=a"),
    ]);
    for plan in [of_conf, of_ldif] {
        assert_eq!(setting(&plan, KINDS), Some("groupOfNames:member groupOfUniqueNames:uniqueMember"));
        assert_eq!(setting(&plan, REFERENCES), Some("member uniqueMember owner"));
        assert_eq!(setting(&plan, PLACEHOLDER), Some("cn=no one,o=a"));
        assert_eq!(open(&plan), "");
    }
}

#[test]
fn dynamic_groups_are_read_in_every_syntax() {
    let plan = conf(&format!("{DYNLIST} member+memberOf@groupOfNames"));
    assert_eq!(setting(&plan, KINDS), Some("groupOfURLs:memberURL groupOfNames:member"));
    for overlay in [
        ("dynlist", "olcDlAttrSet: {0}groupOfURLs memberURL member"),
        ("dynlist", "olcDynListAttrSet: {0}groupOfURLs memberURL member+memberOf\nolcDynListSimple: FALSE"),
        ("dyngroup", "olcDGAttrPair: member memberURL"),
        ("dyngroup", "olcDynGroupAttrPair: member memberURL"),
        ("autogroup", "olcAGattrSet: {0}groupOfURLs memberURL member"),
        ("autogroup", "olcAutoGroupAttrSet: {0}groupOfURLs memberURL member"),
    ] {
        let plan = ldif(&[("memberof", "olcMemberOfRefInt: FALSE"), overlay]);
        assert_eq!(setting(&plan, KINDS), Some("groupOfNames:member groupOfURLs:memberURL"), "{overlay:?}");
        assert_eq!(setting(&plan, REFERENCES), None);
        assert!(!open(&plan).contains("unknown directive"), "{overlay:?}");
    }
}

#[test]
fn differences_from_slapd_are_reported() {
    for (directives, text) in [
        ("", "computes it by default"),
        ("", "updates references by default"),
        ("overlay memberof\nmemberof-memberof-ad seeAlso", "does not maintain seeAlso"),
        ("overlay memberof\nmemberof-dangling error", "neither refuses nor drops"),
        ("overlay memberof\nmemberof-group-oc nosuch", "no object class nosuch"),
        ("overlay memberof\ndatabase mdb\nsuffix o=b", "all naming contexts"),
        ("overlay refint\nrefint_attributes cn member", "also updates memberUid, uniqueMember"),
        ("overlay refint\nrefint_attributes cn member", "cn: name memberUid"),
        (DYNLIST, "dynamic lists"),
        (&format!("{DYNLIST} memberUid:uid"), "dynamic lists"),
        (&format!("{DYNLIST} uniqueMember"), "not in uniqueMember"),
        (&format!("{DYNLIST} member+memberOf@groupOfNames*"), "nested"),
        (&format!("overlay memberof\n{DYNLIST} member"), "appear in memberOf too"),
        ("overlay dynlist\ndynlist-attrset groupOfURLs ldap:///o=a??one memberURL member", "URI is ignored"),
    ] {
        let open = open(&conf(directives));
        assert!(open.contains(text), "{directives}: {open}");
    }
}

#[test]
fn a_rule_is_usable_only_if_it_sees_the_same_members() {
    let by_filter = "filter=(memberOf=cn=g,o=a) by * none";
    for (overlay, is_usable) in
        [("overlay memberof", true), ("overlay memberof\noverlay nestgroup", false), ("", false)]
    {
        let plan = conf(&format!("{overlay}\naccess to * by set=\"user/memberOf & [cn=g,o=a]\" none by * read"));
        assert_eq!(plan.access_is_usable_at(u32::MAX), is_usable, "{overlay}: {}", open(&plan));
    }
    for (overlay, rule, is_usable) in [
        ("overlay memberof", by_filter, true),
        ("overlay memberof", "* by group/groupOfURLs/memberURL=\"cn=g,o=a\" none", true),
        ("", "attrs=@extensibleObject by * none", true),
        ("", by_filter, false),
        ("overlay memberof\noverlay nestgroup", by_filter, false),
        (&format!("{DYNLIST} member+memberOf@groupOfNames*"), by_filter, false),
        (&format!("{DYNLIST} member+dgMemberOf"), "filter=(dgMemberOf=cn=g,o=a) by * none", false),
        (&format!("{DYNLIST} member"), "* by group/groupOfURLs/member=\"cn=g,o=a\" none", false),
    ] {
        let plan = conf(&format!("{overlay}\naccess to {rule}"));
        assert_eq!(plan.access_is_usable_at(2), is_usable, "{overlay} {rule}: {}", open(&plan));
        assert!(!plan.access_is_usable_at(1), "{overlay} {rule}");
    }
    assert!(conf("overlay memberof").access_is_usable_at(1));
}

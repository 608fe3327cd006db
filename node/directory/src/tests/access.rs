//! Tests that searches, compares and writes enforce the access rules. See "Operation requirements"
//! in OpenLDAP's `slapd.access(5)`.

use super::search::Ask;
use super::{ADMIN, Node, kind};
use crate::access::{Identity, Rights};
use crate::change::op::configure;
use crate::change::op::delete::{self, DeleteRequest};
use crate::change::op::modify_dn::{self, ModifyDnRequest};
use crate::command::{ChangeKind, Command, ExistingMode, FeatureRaise, Operation, PROTOCOL_LEVEL, SetSetting};
use crate::error::{OpError, OpErrorKind};
use crate::search::emit::SearchItem;
use crate::search::request::{Check, Deref, Flow, SearchRequest};
use crate::tree::scope::Scope;
use bindery_model::filter::Filter;

const TOP: &str = "dc=example,dc=com";
const PEOPLE: &str = "ou=people,dc=example,dc=com";
const GROUPS: &str = "ou=groups,dc=example,dc=com";

fn dn(name: &str) -> String {
    format!("cn={name},{PEOPLE}")
}

pub(super) fn set_rules(node: &mut Node, text: &str) -> Result<(), OpError> {
    let change =
        Operation::SetSetting(SetSetting { name: crate::settings::ACCESS_RULES.into(), value: Some(text.into()) });
    for command in configure::prepare_all(&node.view(), &ADMIN, vec![change])?.0 {
        node.run(command)?;
    }
    Ok(())
}

/// Creates a directory with Ann, Bob, Cid and Eve. Ann is in `cn=helpers`, and Bob is Cid's
/// manager.
fn node(rules: &str) -> Node {
    let mut node = Node::new();
    node.add_ou(PEOPLE).unwrap();
    node.add_ou(GROUPS).unwrap();
    for name in ["Ann", "Bob", "Cid", "Eve"] {
        let manager = [dn("Bob")];
        let person: &[&str] = &["inetOrgPerson"];
        let mail = [format!("{name}@example.com")];
        let attributes = [
            ("objectClass", person),
            ("sn", &["One"]),
            ("mail", &[mail[0].as_str()]),
            ("manager", &[manager[0].as_str()]),
            ("userPassword", &["{SSHA}x"]),
        ];
        node.add(&dn(name), &attributes[..if name == "Cid" { 5 } else { 3 }]).unwrap();
    }
    let group = format!("cn=helpers,{GROUPS}");
    node.add(&group, &[("objectClass", &["groupOfNames"]), ("member", &[&dn("Ann")])]).unwrap();
    set_rules(&mut node, rules).unwrap();
    node
}

fn user(node: &Node, name: &str) -> Identity {
    Identity::User { dn: dn(name), id: node.id(&dn(name)).unwrap() }
}

/// Searches as `who`, and returns each result's RDN followed by its attribute names.
fn found(node: &Node, who: &Identity, base: &str, filter: &str) -> Result<Vec<String>, OpError> {
    let filter = Filter::parse(filter).unwrap();
    let request = SearchRequest {
        for_replica: false,
        memo: None,
        extras: Default::default(),
        base,
        scope: Scope::Subtree,
        filter: &filter,
        selection: &[b"mail", b"sn", b"userPassword"],
        types_only: true,
        manage_dsa_it: false,
        aliases: Deref::default(),
        subentries: None,
        size_limit: None,
        resume_after: None,
        page_size: None,
        large_bytes: u64::MAX,
    };
    let mut shown = Vec::new();
    node.view().search(&request, who, &mut || Check::Continue, &mut |item| {
        let SearchItem::Entry { dn, attributes, .. } = item else { panic!("no references here") };
        let has = |name: &str| attributes.windows(name.len()).any(|part| part == name.as_bytes());
        let names: Vec<&str> = ["mail", "sn", "userPassword"].into_iter().filter(|name| has(name)).collect();
        shown.push(format!("{} {}", dn.split(',').next().unwrap_or_default(), names.join(",")).trim_end().to_owned());
        Flow::Continue
    })?;
    Ok(shown)
}

fn delete_as(node: &mut Node, who: &Identity, dn: &str) -> Result<(), OpError> {
    let request = DeleteRequest { dn: dn.into(), subtree: false };
    node.run(delete::prepare(&node.view(), who, request)?).map(drop)
}

fn rename_as(node: &mut Node, who: &Identity, dn: &str, rdn: &str, superior: Option<&str>) -> Result<(), OpError> {
    let request = ModifyDnRequest {
        dn: dn.into(),
        new_rdn: rdn.into(),
        delete_old_rdn: true,
        new_superior: superior.map(str::to_owned),
    };
    node.run(modify_dn::prepare(&node.view(), who, request)?).map(drop)
}

/// The rules select entries by DN and filter, and grant access to a group, a manager and self.
#[test]
fn searches_match_and_return_only_what_the_rules_allow() {
    let node = node(&format!(
        r#"access to dn.base="{TOP}" by users search
           access to filter=(sn=secret) by * none
           access to dn.subtree="{PEOPLE}" attrs=mail
              by group="cn=helpers,{GROUPS}" read by dnattr=manager read by self read
           access to attrs=userPassword by anonymous auth by * none
           access to dn.subtree="{PEOPLE}" by users read
           access to dn.subtree="{GROUPS}" by dn="{}" read"#,
        dn("Eve")
    ));
    let see = |name: &str, filter: &str| found(&node, &user(&node, name), TOP, filter).unwrap();
    let all = ["ou=people", "cn=Ann mail,sn", "cn=Bob mail,sn", "cn=Cid mail,sn", "cn=Eve mail,sn"];
    assert_eq!(see("Ann", "(objectClass=*)"), all);
    assert_eq!(see("Bob", "(objectClass=person)"), ["cn=Ann sn", "cn=Bob mail,sn", "cn=Cid mail,sn", "cn=Eve sn"]);
    assert_eq!(see("Eve", "(cn=helpers)"), ["cn=helpers"]);
    assert_eq!(see("Bob", "(cn=helpers)"), [""; 0]);
    // A filter on an unreadable attribute never matches, even if it is indexed or negated.
    assert_eq!(see("Eve", "(mail=Cid@example.com)"), [""; 0]);
    assert_eq!(see("Eve", "(!(mail=Cid@example.com))"), ["ou=groups", "cn=Eve mail,sn", "cn=helpers"]);
    assert_eq!(see("Bob", "(mail=Cid@example.com)"), ["cn=Cid mail,sn"]);
    assert_eq!(see("Ann", "(userPassword=*)"), [""; 0]);
    // A user without any rights on the base gets noSuchObject.
    let error = found(&node, &user(&node, "Bob"), GROUPS, "(objectClass=*)").unwrap_err();
    assert_eq!((error.kind, error.matched_dn.as_deref()), (OpErrorKind::NoSuchObject, Some(TOP)));
    assert_eq!(
        found(&node, &Identity::Anonymous, TOP, "(objectClass=*)").unwrap_err().kind,
        OpErrorKind::InsufficientAccess
    );
    assert_eq!(found(&node, &ADMIN, TOP, "(objectClass=*)").unwrap().len(), 8);
}

/// Searches use tables that they keep for parts of the tree, whereas an explanation evaluates the
/// rules for the entry's whole DN. There are more such parts than can have tables.
#[test]
fn searches_agree_with_explanations_in_every_part_of_the_tree() {
    let units: Vec<String> = (0..150).map(|number| format!("ou=unit{number},{PEOPLE}")).collect();
    let styles = ["base", "one", "subtree", "children"];
    let clauses = ["by self read", "by users search", "by anonymous read", "by dnattr=manager read", "by * read"];
    let rule = |(number, unit)| format!("access to dn.{}={unit} {}\n", styles[number % 4], clauses[number % 5]);
    let named: String = units.iter().enumerate().map(rule).collect();
    let mut node = node(&format!(
        "access to dn.base=commonName=BOB,{PEOPLE} by self read\n{named}\
         access to dn.subtree={PEOPLE} by users read by * search\naccess to * by * read"
    ));
    let mut names = ["Ann", "Bob", "Cid"].map(dn).to_vec();
    for unit in units {
        names.extend([unit.clone(), format!("ou=child,{unit}"), format!("ou=deeper,ou=child,{unit}")]);
    }
    names[3..].iter().for_each(|name| drop(node.add_ou(name).unwrap()));
    for who in [Identity::Anonymous, user(&node, "Ann"), user(&node, "Bob")] {
        let may_read = |name: &&String| node.view().explain_access(&who, name, None).unwrap().rights.has(Rights::READ);
        let expected: Vec<&str> = names.iter().filter(may_read).flat_map(|name| name.split(',').next()).collect();
        let shown = found(&node, &who, TOP, "(|(cn=Ann)(cn=Bob)(cn=Cid)(ou=unit*)(ou=child)(ou=deeper))").unwrap();
        assert_eq!(shown.iter().flat_map(|line| line.split(' ').next()).collect::<Vec<_>>(), expected);
        assert!(!expected.is_empty() && expected.len() < names.len());
    }
}

/// A thread remembers its results for each client. They must not reach another client, another
/// version, or an entry that the rules tell apart.
#[test]
fn remembered_rights_apply_only_where_they_were_computed() {
    let group = format!("cn=helpers,{GROUPS}");
    let external = |name: &str| Identity::External { dn: dn(name), is_user: true };
    for target in ["*".to_owned(), format!("dn.subtree={PEOPLE}"), "dn.regex=people".to_owned()] {
        for (condition, readers) in [
            ("self", [("Bob", "cn=Bob"), ("Eve", "cn=Eve")]),
            ("realself", [("Bob", "cn=Bob"), ("Eve", "cn=Eve")]),
            ("dnattr=manager", [("Bob", "cn=Cid"), ("Eve", "")]),
            ("set=this/manager&user", [("Bob", "cn=Cid"), ("Eve", "")]),
        ] {
            let rule = format!("access to {target} by group={group} read by {condition} read by * search");
            let mut node = node("access to * by * none");
            for level in 2..=PROTOCOL_LEVEL {
                node.run(Command::new(&ADMIN, Operation::FeatureRaise(FeatureRaise { level }))).unwrap();
            }
            set_rules(&mut node, &format!("{rule} access to * by * search")).unwrap();
            let see = |node: &Node, who: &Identity| {
                let lines = found(node, who, TOP, "(sn=One)").unwrap();
                lines.iter().flat_map(|line| line.split(' ').next()).collect::<Vec<_>>().join(" ")
            };
            let (ann, everyone) = (user(&node, "Ann"), "cn=Ann cn=Bob cn=Cid cn=Eve");
            for (name, expected) in readers.repeat(2) {
                assert_eq!(see(&node, &ann), everyone, "{rule}");
                assert_eq!(see(&node, &user(&node, name)), expected, "{rule}");
                assert_eq!(see(&node, &external(name)), expected, "{rule}");
            }
            node.modify(&group, &[(ChangeKind::Replace, "member", &[&dn("Eve")])]).unwrap();
            assert_ne!(see(&node, &ann), everyone, "{rule}");
            assert_eq!(see(&node, &user(&node, "Eve")), everyone, "{rule}");
        }
    }
    let node = node(&format!("access to filter=(cn=Bob) by * search access to * by group={group} read"));
    for _ in 0..2 {
        assert_eq!(found(&node, &user(&node, "Ann"), TOP, "(sn=One)").unwrap().len(), 3);
    }
}

#[test]
fn compares_follow_the_rules() {
    let node = node(
        r#"access to attrs=mail by self compare by * none access to attrs=sn by users compare access to * by users disclose"#,
    );
    let compare = |who: &str, name: &str, attribute: &str, value: &str| {
        node.view().compare(&dn(name), attribute, value.as_bytes(), &user(&node, who)).map_err(|error| error.kind)
    };
    assert_eq!(compare("Ann", "Ann", "mail", "ann@example.com"), Ok(true));
    assert_eq!(compare("Ann", "Bob", "mail", "bob@example.com"), Err(OpErrorKind::NoSuchAttribute));
    assert_eq!(compare("Ann", "Bob", "sn", "two"), Ok(false));
}

/// Members of the group may add, modify, rename and delete entries below `ou=people` only.
#[test]
fn a_group_can_administer_a_subtree() {
    let mut node = node(&format!(
        r#"access to dn.children="{PEOPLE}" by group="cn=helpers,{GROUPS}" write by users read
           access to dn.base="{PEOPLE}" attrs=children by group="cn=helpers,{GROUPS}" write
           access to * by users read"#
    ));
    let (ann, bob) = (user(&node, "Ann"), user(&node, "Bob"));
    let person: &[(&str, &[&str])] = &[("objectClass", &["inetOrgPerson"]), ("sn", &["New"])];
    assert_eq!(kind(node.add_as(&bob, &dn("Fay"), person)), OpErrorKind::InsufficientAccess);
    node.add_as(&ann, &dn("Fay"), person).unwrap();
    assert_eq!(kind(node.add_as(&ann, &format!("cn=Fay,{GROUPS}"), person)), OpErrorKind::InsufficientAccess);
    node.modify_as(&ann, &dn("Fay"), &[(ChangeKind::Add, "description", &["x"])]).unwrap();
    let refused = node.modify_as(&bob, &dn("Fay"), &[(ChangeKind::Add, "description", &["y"])]);
    assert_eq!(kind(refused), OpErrorKind::InsufficientAccess);
    let denied = |result: Result<(), OpError>| assert_eq!(result.unwrap_err().kind, OpErrorKind::InsufficientAccess);
    denied(rename_as(&mut node, &bob, &dn("Fay"), "cn=Gus", None));
    denied(rename_as(&mut node, &ann, &dn("Fay"), "cn=Fay", Some(GROUPS)));
    rename_as(&mut node, &ann, &dn("Fay"), "cn=Gus", None).unwrap();
    denied(delete_as(&mut node, &bob, &dn("Gus")));
    denied(delete_as(&mut node, &ann, PEOPLE));
    delete_as(&mut node, &ann, &dn("Gus")).unwrap();
    // A change of membership takes effect immediately.
    let group = format!("cn=helpers,{GROUPS}");
    node.modify(&group, &[(ChangeKind::Replace, "member", &[&dn("Bob")])]).unwrap();
    assert_eq!(kind(node.add_as(&ann, &dn("Fay"), person)), OpErrorKind::InsufficientAccess);
    node.add_as(&bob, &dn("Fay"), person).unwrap();
    node.check();
}

/// A capture group selects the user, so each group is writable by the person with the same cn.
#[test]
fn regex_captures_expand_in_the_by_clause() {
    let mut node = node(&format!(
        r#"access to dn.regex="^cn=([^,]+),{GROUPS}$" attrs=description by dn.exact,expand="cn=$1,{PEOPLE}" write by users read
           access to * by users read"#
    ));
    let class: (&str, &[&str]) = ("objectClass", &["groupOfNames"]);
    for name in ["Eve", "Bob"] {
        node.add(&format!("cn={name},{GROUPS}"), &[class, ("member", &[&dn("Ann")])]).unwrap();
    }
    let eve = user(&node, "Eve");
    node.modify_as(&eve, &format!("cn=Eve,{GROUPS}"), &[(ChangeKind::Add, "description", &["mine"])]).unwrap();
    let other = node.modify_as(&eve, &format!("cn=Bob,{GROUPS}"), &[(ChangeKind::Add, "description", &["mine"])]);
    assert_eq!(kind(other), OpErrorKind::InsufficientAccess);
}

/// Adding and deleting values are separate privileges.
#[test]
fn values_are_added_with_a_and_deleted_with_z() {
    let mut node =
        node("access to attrs=mail by users =a access to attrs=description by users =z access to * by users read");
    node.modify(&dn("Bob"), &[(ChangeKind::Add, "description", &["x", "y"])]).unwrap();
    let ann = user(&node, "Ann");
    let mut change = |kind: ChangeKind, name: &str, value: &str| {
        node.modify_as(&ann, &dn("Bob"), &[(kind, name, &[value])]).map(drop).map_err(|error| error.kind)
    };
    let denied = Err(OpErrorKind::InsufficientAccess);
    assert_eq!(change(ChangeKind::Add, "mail", "b@example.com"), Ok(()));
    assert_eq!(change(ChangeKind::Delete, "mail", "b@example.com"), denied);
    assert_eq!(change(ChangeKind::Replace, "mail", "b@example.com"), denied);
    assert_eq!(change(ChangeKind::Delete, "description", "x"), Ok(()));
    assert_eq!(change(ChangeKind::Add, "description", "z"), denied);
}

#[test]
fn invalid_rules_are_refused_and_change_nothing() {
    let mut node = node("access to * by users read");
    for text in
        ["access to * by nobody read", "access to attrs=nosuch by * read", "access to dn=\"nonsense\" by * read"]
    {
        assert_eq!(set_rules(&mut node, text).unwrap_err().kind, OpErrorKind::InvalidAttributeSyntax, "{text}");
    }
    let rules: Vec<String> = node.view().settings().access_rules().iter().map(ToString::to_string).collect();
    assert_eq!(rules, ["access to * by users read"]);
    let explained = node.view().explain_access(&user(&node, "Ann"), &dn("Bob"), Some("cn")).unwrap();
    assert_eq!((explained.rights.to_string(), explained.rule), ("read".to_owned(), Some(rules[0].clone())));
}

/// `commonName` and `2.5.4.3` both mean `cn`. Case and repeated spaces are ignored.
#[test]
fn a_regex_rule_matches_any_spelling_of_a_dn() {
    let mut node = node(&format!(
        r#"access to dn.regex="^cn=top secret,{PEOPLE}$" by dn.regex="^cn=ann,{PEOPLE}$" read
           access to dn.regex="^cn=[^,]+[+]uid=x,{PEOPLE}$" by * none
           access to * by users read"#
    ));
    for rdn in ["commonName=Top  Secret", "uid=x+2.5.4.3=Both"] {
        let attributes: [(&str, &[&str]); 2] = [("objectClass", &["inetOrgPerson"]), ("sn", &["Hidden"])];
        // Load the entry in a block, because an add would canonicalise the DN.
        let dn = &format!("{rdn},{PEOPLE}");
        node.block(ExistingMode::Error, &[(dn, &attributes)]).into_result().unwrap();
    }
    let see = |name: &str| found(&node, &user(&node, name), TOP, "(sn=Hidden)").unwrap();
    assert_eq!(see("Ann"), ["cn=Top  Secret sn"]);
    assert_eq!(see("Bob"), [""; 0]);
}

/// Otherwise a user who can choose an RDN could gain another user's rights.
#[test]
fn escaped_separators_in_an_rdn_cannot_spoof_another_dn() {
    let mut node = node(&format!(
        r#"access to attrs=mail by dn.regex="cn=ann,{PEOPLE}$" write by * read
           access to * by users read"#
    ));
    let crafted = format!("cn=x\\,cn\\=ann,{PEOPLE}");
    node.add(&crafted, &[("objectClass", &["inetOrgPerson"]), ("sn", &["x"])]).unwrap();
    let change = [(ChangeKind::Replace, "mail", &["x@y"][..])];
    let crafted = Identity::User { id: node.id(&crafted).unwrap(), dn: crafted };
    assert_eq!(kind(node.modify_as(&crafted, &dn("Bob"), &change)), OpErrorKind::InsufficientAccess);
    let ann = user(&node, "Ann");
    node.modify_as(&ann, &dn("Bob"), &change).unwrap();
}

#[test]
fn a_negated_class_covers_the_entry_and_password_changes_need_no_entry_access() {
    let mut node = node("access to attrs=!person by * none access to * by users read");
    let ann = user(&node, "Ann");
    assert_eq!(found(&node, &ann, TOP, "(objectClass=*)").unwrap_err().kind, OpErrorKind::NoSuchObject);
    set_rules(&mut node, "access to attrs=userPassword by self write by * none").unwrap();
    let own = [(ChangeKind::Replace, "userPassword", &["{SSHA}new"][..])];
    node.modify_as(&ann, &dn("Ann"), &own).unwrap();
    assert_eq!(kind(node.modify_as(&ann, &dn("Bob"), &own)), OpErrorKind::NoSuchObject);
    for refused in [
        r#"access to * by group.expand="cn=$1,dc=x" read"#,
        r#"access to * by group/groupOfURLs/description="cn=a,dc=x" read"#,
    ] {
        set_rules(&mut node, refused).unwrap_err();
    }
}

/// For every operation, an entry on which the user has no rights gives the same result code,
/// matched DN and message as a missing entry.
#[test]
fn hidden_entries_give_the_same_errors_as_missing_ones() {
    let hidden = format!("ou=hidden,{PEOPLE}");
    let mut node = node(&format!(
        r#"access to dn.subtree="{hidden}" by * none
           access to dn.subtree="{PEOPLE}" by users write
           access to * by users read"#
    ));
    node.add_ou(&hidden).unwrap();
    node.add_ou(&format!("ou=deep,{hidden}")).unwrap();
    let ann = user(&node, "Ann");
    let mut refusals = |name: &str| {
        let hidden = |error: OpError| (error.kind, error.matched_dn, error.diagnostic.replace(name, "it"));
        let modify: [(ChangeKind, &str, &[&str]); 1] = [(ChangeKind::Replace, "description", &["x"])];
        let below = format!("cn=new,{name}");
        let add = [("objectClass", &["person"][..]), ("sn", &["x"])];
        vec![
            hidden(node.modify_as(&ann, name, &modify).unwrap_err()),
            hidden(delete_as(&mut node, &ann, name).unwrap_err()),
            hidden(rename_as(&mut node, &ann, name, "ou=other", None).unwrap_err()),
            hidden(rename_as(&mut node, &ann, &dn("Eve"), "cn=Eve", Some(name)).unwrap_err()),
            hidden(node.add_as(&ann, &below, &add).unwrap_err()),
            hidden(node.view().require_known(name, &ann).unwrap_err()),
            hidden(node.view().compare(name, "ou", b"x", &ann).unwrap_err()),
        ]
    };
    for (there, not) in [("ou=hidden", "ou=nowhere"), ("ou=deep,ou=hidden", "ou=deep,ou=nowhere")] {
        let told = refusals(&format!("{there},{PEOPLE}"));
        assert_eq!(told, refusals(&format!("{not},{PEOPLE}")));
        assert!(
            told.iter()
                .all(|(kind, matched, _)| { *kind == OpErrorKind::NoSuchObject && matched.as_deref() == Some(PEOPLE) })
        );
    }
}

/// A rename with deleteoldrdn deletes values, so it needs the right to do so.
#[test]
fn a_rename_needs_the_right_to_delete_the_old_rdn() {
    let mut node = node(r#"access to attrs=sn by users read access to * by users write"#);
    let (ann, name) = (user(&node, "Ann"), format!("sn=Two,{PEOPLE}"));
    node.add(&name, &[("objectClass", &["inetOrgPerson"]), ("cn", &["T"]), ("sn", &["Two", "Three"])]).unwrap();
    assert_eq!(rename_as(&mut node, &ann, &name, "cn=T", None).unwrap_err().kind, OpErrorKind::InsufficientAccess);
    rename_as(&mut node, &ADMIN, &name, "cn=T", None).unwrap();
    rename_as(&mut node, &ann, &format!("cn=T,{PEOPLE}"), "cn=U", None).unwrap();
}

/// The tables of a zone must neither serve nor learn from the entries that a pattern picks out.
#[test]
fn a_regular_expression_tells_siblings_apart() {
    for others in ["users".to_owned(), format!(r#"group="cn=helpers,{GROUPS}""#)] {
        let mut node = node(&format!(
            r#"access to dn.regex="^(cn=ann|cn=cid|uidNumber=7|cn=two.sn=parts),ou=people," by * none
               access to dn.regex="^cn=team ([^,]+)," by group.expand="cn=$1,{GROUPS}" read by dn.regex="^cn=$1," read
               access to * by {others} read"#
        ));
        let teams = ["cn=team helpers", "cn=team others", "cn=team ANN", "cn=team An"];
        for rdn in ["uidNumber=7", "uidNumber=8", "sn=Parts+cn=Two"].iter().chain(&teams) {
            let class = ("objectClass", &["organizationalUnit", "extensibleObject"][..]);
            node.add(&format!("{rdn},{PEOPLE}"), &[class, ("ou", &["x"])]).unwrap();
        }
        let ask = Ask { base: PEOPLE, scope: Scope::OneLevel, identity: user(&node, "Ann"), ..Ask::default() };
        let visible = ["cn=Bob", "cn=Eve", "uidNumber=8", teams[0], teams[2]];
        assert_eq!(ask.names(&node), visible);
        for rdn in (Ask { identity: ADMIN, ..ask.clone() }).names(&node) {
            let read = Ask { base: &format!("{rdn},{PEOPLE}"), ..ask.clone() }.run(&node.view());
            assert_eq!(read.is_ok(), visible.contains(&&*rdn), "{rdn}");
        }
    }
}

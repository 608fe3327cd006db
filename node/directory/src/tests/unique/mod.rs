//! Tests the `unique` setting and its enforcement.

mod model;

use super::*;
use crate::change::op::add_block;
use crate::change::op::configure;
use crate::change::op::delete;
use crate::change::op::index_change;
use crate::change::op::schema_add;
use crate::change::op::schema_change;
use crate::command::ChangeKind::{Add, Delete, Replace};
use crate::command::{OPTIONS_LEVEL, Operation, SetSetting};
use crate::tree::stored;
use OpErrorKind::*;
use bindery_model::schema::DefinitionKind;

const STAFF: &str = "ou=staff,dc=example,dc=com";
const FORMER: &str = "ou=former,dc=example,dc=com";

/// Changes the setting in the same way as `bindery config set unique`.
pub fn make_unique(node: &mut Node, value: &str) -> Result<(), OpError> {
    for command in configure::prepare_all(&node.view(), &ADMIN, vec![setting(Some(value))])?.0 {
        node.run(command)?;
    }
    Ok(())
}

fn setting(value: Option<&str>) -> Operation {
    Operation::SetSetting(SetSetting { name: "unique".into(), value: value.map(str::to_owned) })
}

/// Creates a directory with two OUs and the given `unique` setting.
fn units(unique: &str) -> Node {
    let mut node = Node::new();
    node.add_ou(STAFF).unwrap();
    node.add_ou(FORMER).unwrap();
    make_unique(&mut node, unique).unwrap();
    node
}

fn person(node: &mut Node, name: &str, below: &str, more: &[(&str, &[&str])]) -> Result<Done, OpError> {
    let attributes = [&[("objectClass", &["inetOrgPerson"][..]), ("sn", &["One"])][..], more].concat();
    node.add(&format!("cn={name},{below}"), &attributes)
}

fn person_entry(name: &str, below: &str, mail: &str) -> crate::command::Add {
    let attributes: &[(&str, &[&str])] = &[("objectClass", &["inetOrgPerson"]), ("sn", &["One"]), ("mail", &[mail])];
    block_entry(&format!("cn={name},{below}"), attributes)
}

fn add_index(node: &mut Node, attribute: &str, types: IndexTypes) {
    node.run(index_change::prepare_add(&node.view(), &ADMIN, attribute, types).unwrap()).unwrap();
}

#[test]
fn add_modify_and_rename_all_enforce_uniqueness() {
    let mut node = units("mail");
    person(&mut node, "a", STAFF, &[("mail", &["a@x", "b@x"])]).unwrap();
    // Values are compared by the equality rule. The error names the attribute, but does not reveal
    // the other entry.
    let refused = person(&mut node, "b", FORMER, &[("mail", &["B@X"])]).unwrap_err();
    assert_eq!(refused.kind, ConstraintViolation);
    assert!(refused.diagnostic.contains("mail") && !refused.diagnostic.contains("cn="), "{refused}");
    person(&mut node, "b", FORMER, &[("mail", &["c@x"])]).unwrap();
    let (a, b) = (format!("cn=a,{STAFF}"), format!("cn=b,{FORMER}"));
    assert_eq!(kind(node.modify(&b, &[(Add, "mail", &["a@x"])])), ConstraintViolation);
    assert_eq!(kind(node.modify(&b, &[(Replace, "mail", &["d@x", "b@x"])])), ConstraintViolation);
    assert_eq!(kind(node.modify(&b, &[(Add, "mail;x-home", &["b@x"])])), ConstraintViolation);
    assert_eq!(kind(node.rename(&b, "mail=a@x", false, None)), ConstraintViolation);
    // An entry may repeat its own value, and a released value is free for other entries.
    node.modify(&a, &[(Replace, "mail", &["a@x", "A@X2"]), (Add, "mail;x-home", &["a@x"])]).unwrap();
    node.modify(&b, &[(Add, "mail", &["b@x"])]).unwrap();
    node.rename(&b, "mail=b@x", false, None).unwrap();
    node.delete(&a).unwrap();
    node.modify(&format!("mail=b@x,{FORMER}"), &[(Add, "mail", &["a@x"])]).unwrap();
    node.check();
}

#[test]
fn uniqueness_covers_subtypes() {
    // `cn` and `sn` are both subtypes of `name`.
    let mut node = Node::new();
    make_unique(&mut node, "name").unwrap();
    node.add("cn=a,dc=example,dc=com", &[("objectClass", &["person"]), ("sn", &["b"])]).unwrap();
    let refused = node.add("cn=b,dc=example,dc=com", &[("objectClass", &["person"]), ("sn", &["c"])]);
    assert_eq!(kind(refused), ConstraintViolation);
}

#[test]
fn a_domain_is_limited_by_its_base_and_filter() {
    let mut node = units(&format!("ldap:///{STAFF}?mail?sub?(title=on%20duty)"));
    let duty: (&str, &[&str]) = ("title", &["On duty"]);
    person(&mut node, "a", STAFF, &[("mail", &["a@x"]), duty]).unwrap();
    // Entries outside the base or the filter may share the value until they enter the domain.
    person(&mut node, "b", STAFF, &[("mail", &["a@x"])]).unwrap();
    person(&mut node, "c", FORMER, &[("mail", &["a@x"]), duty]).unwrap();
    let (b, c) = (format!("cn=b,{STAFF}"), format!("cn=c,{FORMER}"));
    assert_eq!(kind(node.modify(&b, &[(Add, "title", &["on duty"])])), ConstraintViolation);
    assert_eq!(kind(node.rename(&c, "cn=c", false, Some(STAFF))), ConstraintViolation);
    node.modify(&b, &[(Add, "title", &["on duty"]), (Replace, "mail", &["b@x"])]).unwrap();
    node.modify(&c, &[(Delete, "title", &[])]).unwrap();
    node.rename(&c, "cn=c", false, Some(STAFF)).unwrap();
    node.check();
}

#[test]
fn descendants_of_a_moved_entry_are_checked() {
    let mut node = units(&format!("ldap:///{STAFF}?mail?sub ldap:///ou=new,{STAFF}?description?one"));
    person(&mut node, "a", STAFF, &[("mail", &["a@x"])]).unwrap();
    let unit = format!("ou=unit,{FORMER}");
    node.add_ou(&unit).unwrap();
    person(&mut node, "b", &unit, &[("mail", &["a@x"])]).unwrap();
    person(&mut node, "c", &unit, &[("mail", &["c@x"]), ("description", &["d"])]).unwrap();
    person(&mut node, "d", &unit, &[("mail", &["c@x"]), ("description", &["d"])]).unwrap();
    let come = |node: &mut Node, rdn: &str| node.rename(&unit, rdn, true, Some(STAFF));
    // The moved entries conflict first with an entry in the domain, and then with each other.
    assert_eq!(kind(come(&mut node, "ou=unit")), ConstraintViolation);
    node.modify(&format!("cn=b,{unit}"), &[(Replace, "mail", &["b@x"])]).unwrap();
    assert_eq!(kind(come(&mut node, "ou=unit")), ConstraintViolation);
    node.modify(&format!("cn=d,{unit}"), &[(Replace, "mail", &["d@x"])]).unwrap();
    // The moved entry becomes the base of the other domain.
    assert_eq!(kind(come(&mut node, "ou=new")), ConstraintViolation);
    come(&mut node, "ou=unit").unwrap();
    assert_eq!(kind(node.rename(&format!("ou=unit,{STAFF}"), "ou=new", true, None)), ConstraintViolation);
    // The renamed entry becomes an ancestor of a domain's base.
    make_unique(&mut node, "ldap:///ou=x,ou=y,dc=example,dc=com?description?sub").unwrap();
    node.add_ou("ou=z,dc=example,dc=com").unwrap();
    node.rename(&format!("ou=unit,{STAFF}"), "ou=x", true, Some("ou=z,dc=example,dc=com")).unwrap();
    assert_eq!(kind(node.rename("ou=z,dc=example,dc=com", "ou=y", true, None)), ConstraintViolation);
    node.rename("ou=z,dc=example,dc=com", "ou=w", true, None).unwrap();
    node.check();
}

#[test]
fn moving_too_many_entries_into_a_domain_is_refused() {
    let mut node = units(&format!("ldap:///{STAFF}?mail?sub"));
    let unit = format!("ou=unit,{FORMER}");
    node.add_ou(&unit).unwrap();
    let all: Vec<_> = (0..1_001).map(|at| person_entry(&format!("p{at}"), &unit, &format!("{at}@x"))).collect();
    for block in all.chunks(1_000) {
        node.run(add_block::prepare(&ADMIN, block.to_vec(), ExistingMode::Error).unwrap()).unwrap();
    }
    assert_eq!(kind(node.rename(&unit, "ou=unit", false, Some(STAFF))), AdminLimitExceeded);
    // A rename that brings no entries into the domain is not limited.
    node.rename(&unit, "ou=other", false, None).unwrap();
    node.delete(&format!("cn=p0,ou=other,{FORMER}")).unwrap();
    node.rename(&format!("ou=other,{FORMER}"), "ou=unit", false, Some(STAFF)).unwrap();
    assert_eq!(kind(person(&mut node, "p", STAFF, &[("mail", &["7@x"])])), ConstraintViolation);
    node.rename(&format!("ou=unit,{STAFF}"), "ou=unit", false, Some(FORMER)).unwrap();
    person(&mut node, "p", STAFF, &[("mail", &["7@x"])]).unwrap();
}

#[test]
fn an_entry_above_a_large_domain_can_be_respelled() {
    let unit = format!("ou=unit,{STAFF}");
    let mut node = units(&format!("ldap:///{unit}?mail?sub"));
    node.add_ou(&unit).unwrap();
    for at in 0..2 {
        let block = (0..501).map(|n| person_entry(&format!("p{at}.{n}"), &unit, &format!("{at}.{n}@x"))).collect();
        node.run(add_block::prepare(&ADMIN, block, ExistingMode::Error).unwrap()).unwrap();
    }
    node.raise_to(OPTIONS_LEVEL - 1);
    assert_eq!(kind(node.rename(STAFF, "ou=Staff", true, None)), AdminLimitExceeded);
    node.raise_to(OPTIONS_LEVEL);
    node.rename(STAFF, "ou=Staff", true, None).unwrap();
}

#[test]
fn blocks_are_checked_entry_by_entry() {
    let mut node = units("mail");
    let block = |node: &mut Node, mode, entries: &[(&str, &str)]| {
        let entries = entries.iter().map(|(name, mail)| person_entry(name, STAFF, mail)).collect();
        match node.apply_payload(add_block::prepare(&ADMIN, entries, mode).unwrap().to_payload().unwrap()) {
            Reply::Refused { error, entry } => Err((error.kind, entry)),
            Reply::Done(done) => Ok(done.entries),
        }
    };
    let taken = |at| Err((ConstraintViolation, Some(at)));
    assert_eq!(block(&mut node, ExistingMode::Error, &[("a", "a@x"), ("b", "b@x"), ("c", "A@x")]), taken(2));
    assert_eq!(block(&mut node, ExistingMode::Error, &[("a", "a@x"), ("b", "b@x")]), Ok(2));
    assert_eq!(block(&mut node, ExistingMode::Error, &[("c", "c@x"), ("d", "b@x")]), taken(1));
    assert_eq!(block(&mut node, ExistingMode::Skip, &[("a", "c@x"), ("c", "c@x")]), Ok(1));
    // A replaced entry releases its old values to later entries of the block.
    assert_eq!(block(&mut node, ExistingMode::Replace, &[("a", "b@x"), ("b", "d@x")]), taken(0));
    assert_eq!(block(&mut node, ExistingMode::Replace, &[("b", "d@x"), ("a", "b@x"), ("e", "a@x")]), Ok(3));
    assert_eq!(block(&mut node, ExistingMode::Replace, &[("b", "d@x"), ("f", "d@x")]), taken(1));
    node.check();
}

#[test]
fn out_of_line_values_are_checked() {
    let many: Vec<String> = (0..400).map(|at| format!("m{at}@x")).collect();
    let many = strs(&many);
    let mut node = units("mail");
    person(&mut node, "a", STAFF, &[("mail", &many)]).unwrap();
    let a = format!("cn=a,{STAFF}");
    assert_eq!(stored::load(node.view().store(), node.id(&a).unwrap()).unwrap().large.len(), 1);
    person(&mut node, "b", FORMER, &[("mail", &["b@x"])]).unwrap();
    let b = format!("cn=b,{FORMER}");
    // Conflicts are found in both directions, for both add and replace.
    assert_eq!(kind(node.modify(&b, &[(Add, "mail", &["m399@x"])])), ConstraintViolation);
    assert_eq!(kind(node.modify(&a, &[(Add, "mail", &["new@x", "b@x"])])), ConstraintViolation);
    node.modify(&a, &[(Add, "mail", &["new@x"]), (Delete, "mail", &["m399@x"])]).unwrap();
    node.modify(&b, &[(Add, "mail", &["m399@x"])]).unwrap();
    assert_eq!(kind(node.modify(&a, &[(Replace, "mail", &["m399@x"])])), ConstraintViolation);
    // When an entry enters a domain, all its values are checked.
    make_unique(&mut node, &format!("ldap:///{FORMER}?mail?sub")).unwrap();
    person(&mut node, "d", FORMER, &[("mail", &["m200@x"])]).unwrap();
    assert_eq!(kind(node.rename(&a, "cn=a", false, Some(FORMER))), ConstraintViolation);
    node.delete(&format!("cn=d,{FORMER}")).unwrap();
    node.rename(&a, "cn=a", false, Some(FORMER)).unwrap();
    node.check();
}

#[test]
fn a_domain_filter_matches_out_of_line_values() {
    let many: Vec<String> = (0..400).map(|at| format!("d{at}")).collect();
    let many = strs(&many);
    let mut node = units("ldap:///?mail?sub?(description=on)");
    person(&mut node, "a", STAFF, &[("mail", &["x@x"]), ("description", &many)]).unwrap();
    person(&mut node, "b", STAFF, &[("mail", &["x@x"]), ("description", &["on"])]).unwrap();
    let (a, b) = (format!("cn=a,{STAFF}"), format!("cn=b,{STAFF}"));
    assert_eq!(kind(node.modify(&a, &[(Add, "description", &["on"])])), ConstraintViolation);
    node.modify(&b, &[(Delete, "description", &["on"])]).unwrap();
    node.modify(&a, &[(Add, "description", &["on"])]).unwrap();
    assert_eq!(kind(node.modify(&b, &[(Add, "description", &["on"])])), ConstraintViolation);
    node.modify(&a, &[(Delete, "description", &["on"])]).unwrap();
    node.modify(&b, &[(Add, "description", &["on"])]).unwrap();
    node.check();
}

/// Many accounts share their group's gidNumber, but only groups are in the domain.
#[test]
fn many_holders_of_a_value_are_narrowed_by_class_or_base() {
    let groups = "ldap:///dc=example,dc=com?gidNumber?sub?(objectClass=posixGroup)";
    for unique in [groups, "ldap:///ou=former,dc=example,dc=com?gidNumber?sub"] {
        let mut node = Node::new();
        node.add_ou(STAFF).unwrap();
        node.add_ou(FORMER).unwrap();
        add_index(&mut node, "gidNumber", IndexTypes::EQUALITY);
        super::index::build_all(&mut node);
        make_unique(&mut node, unique).unwrap();
        let people = |range: std::ops::Range<u32>| {
            let entry = |at: u32| {
                let (name, number) = (format!("p{at}"), at.to_string());
                let attributes: &[(&str, &[&str])] = &[
                    ("objectClass", &["account", "posixAccount"]),
                    ("cn", &[&name]),
                    ("uidNumber", &[&number]),
                    ("gidNumber", &["100"]),
                    ("homeDirectory", &["/"]),
                ];
                block_entry(&format!("uid=p{at},{STAFF}"), attributes)
            };
            add_block::prepare(&ADMIN, range.map(entry).collect(), ExistingMode::Error).unwrap()
        };
        node.run(people(0..300)).unwrap();
        let group = |name: &str| {
            let attributes: &[(&str, &[&str])] = &[("objectClass", &["posixGroup"]), ("gidNumber", &["100"])];
            let entry = block_entry(&format!("cn={name},{FORMER}"), attributes);
            add_block::prepare(&ADMIN, vec![entry], ExistingMode::Error).unwrap()
        };
        // Use one batch, so that the posting lists that narrow the candidates are not written yet.
        let delete =
            delete::prepare(&node.view(), &ADMIN, DeleteRequest { dn: format!("cn=a,{FORMER}"), subtree: false });
        let commands = [people(300..600), group("a"), group("b"), delete.unwrap(), group("c"), group("d")];
        let batch: Vec<LogEntry> = commands
            .iter()
            .map(|command| {
                let entry = node.entry(command.to_payload().unwrap());
                node.log.push(entry.clone());
                entry
            })
            .collect();
        let replies = node.directory.apply(&batch).unwrap();
        let done: Vec<bool> = replies.iter().map(|reply| Reply::from_bytes(reply).into_result().is_ok()).collect();
        assert_eq!(done, [true, true, false, true, true, false], "{unique}");
        assert!(make_unique(&mut node, &format!("{unique} mail")).is_ok());
        assert_eq!(make_unique(&mut node, "gidNumber").unwrap_err().kind, UnwillingToPerform);
        node.check();
    }
}

#[test]
fn the_setting_needs_a_ready_index_and_prevents_dropping_it() {
    let mut node = units("");
    person(&mut node, "a", STAFF, &[("mail", &["a@x"]), ("uid", &["a"])]).unwrap();
    let refused = make_unique(&mut node, "mail,uid").unwrap_err();
    assert!(refused.diagnostic.contains("bindery index add uid eq"), "{refused}");
    add_index(&mut node, "uid", IndexTypes::EQUALITY);
    let refused = make_unique(&mut node, "uid").unwrap_err();
    assert!(refused.diagnostic.contains("being built"), "{refused}");
    // Apply refuses it too.
    assert_eq!(kind(node.run(Command::new(&ADMIN, setting(Some("uid"))))), UnwillingToPerform);
    super::index::build_all(&mut node);
    make_unique(&mut node, "  uid \n mail ").unwrap();
    assert_eq!(node.view().settings().value("unique"), Some("uid mail"));

    // The equality index stays usable while another index type of the attribute is built.
    let taken = |node: &mut Node| {
        let refused = person(node, "b", FORMER, &[("uid", &["A"])]);
        assert_eq!(kind(refused), ConstraintViolation);
    };
    add_index(&mut node, "uid", IndexTypes::SUBSTRING);
    taken(&mut node);
    person(&mut node, "c", STAFF, &[("uid", &["c"])]).unwrap();
    super::index::build_all(&mut node);
    taken(&mut node);

    for types in [IndexTypes::EQUALITY, IndexTypes::SUBSTRING] {
        let refused = index_change::prepare_drop(&node.view(), &ADMIN, "uid", types).unwrap_err();
        assert!(refused.diagnostic.contains("uid is unique"), "{refused}");
        let change = crate::command::IndexChange { attribute: "uid".into(), types: u32::from(types.bits()) };
        assert_eq!(kind(node.run(Command::new(&ADMIN, Operation::IndexDrop(change)))), UnwillingToPerform);
    }
    taken(&mut node);
    make_unique(&mut node, "mail").unwrap();
    node.run(index_change::prepare_drop(&node.view(), &ADMIN, "uid", IndexTypes::EQUALITY).unwrap()).unwrap();
    person(&mut node, "b", FORMER, &[("uid", &["A"])]).unwrap();
    node.check();
}

#[test]
fn the_setting_is_refused_while_values_are_shared() {
    let mut node = units("");
    for (name, below, mail) in [("a", STAFF, "x@x"), ("b", FORMER, "X@x"), ("c", FORMER, "c@x")] {
        person(&mut node, name, below, &[("mail", &[mail])]).unwrap();
    }
    let refused = make_unique(&mut node, "mail").unwrap_err();
    let named = format!("cn=a,{STAFF} and cn=b,{FORMER}");
    assert!(refused.diagnostic.contains(&named) && !refused.diagnostic.contains("cn=c"), "{refused}");
    assert_eq!(node.view().settings().value("unique"), Some(""));
    make_unique(&mut node, &format!("ldap:///{FORMER}?mail?sub")).unwrap();
    make_unique(&mut node, "").unwrap();
    node.modify(&format!("cn=b,{FORMER}"), &[(Replace, "mail", &["b@x"])]).unwrap();

    // A client adds a duplicate between the scan and the change. The second scan finds it, and the
    // setting is reverted.
    let before = node.view();
    let commands = configure::prepare_all(&before, &ADMIN, vec![setting(Some("mail"))]).unwrap().0;
    person(&mut node, "d", STAFF, &[("mail", &["c@x"])]).unwrap();
    for command in commands {
        node.run(command).unwrap();
    }
    assert_eq!(kind(person(&mut node, "e", STAFF, &[("mail", &["c@x"])])), ConstraintViolation);
    // A modify does not check the entry's existing values again.
    node.modify(&format!("cn=d,{STAFF}"), &[(Add, "mail", &["d@x"])]).unwrap();
    let (revert_if_duplicates, why) = configure::revert_if_duplicates(&node.view(), before.settings()).unwrap();
    assert!(why.diagnostic.contains(&format!("cn=c,{FORMER} and cn=d,{STAFF}")), "{why}");
    node.run(revert_if_duplicates).unwrap();
    assert_eq!(node.view().settings().value("unique"), Some(""));
    assert!(configure::revert_if_duplicates(&node.view(), before.settings()).is_none());
    node.check();
}

#[test]
fn a_class_used_by_the_setting_cannot_be_dropped() {
    let mut node = Node::new();
    let class = "objectclass ( 1.3.6.1.4.1.99999.7 NAME 'robot' SUP top AUXILIARY MAY description )";
    node.run(schema_add::prepare(&node.view(), &ADMIN, class.to_owned()).unwrap()).unwrap();
    make_unique(&mut node, "mail ldap:///?description?sub?(objectClass=robot)").unwrap();
    let drop = |node: &mut Node| {
        let view = node.view();
        node.run(schema_change::prepare_drop(&view, &ADMIN, DefinitionKind::ObjectClass, "robot").unwrap())
    };
    assert_eq!(kind(drop(&mut node)), InvalidAttributeSyntax);
    make_unique(&mut node, "mail").unwrap();
    drop(&mut node).unwrap();
}

#[test]
fn the_setting_applies_to_the_next_command_and_survives_a_restart() {
    let mut node = units("");
    // Apply all three commands in one batch.
    let add = |name: &str| {
        let command = add_block::prepare(&ADMIN, vec![person_entry(name, STAFF, "a@x")], ExistingMode::Error);
        command.unwrap()
    };
    let commands = [add("a"), Command::new(&ADMIN, setting(Some("mail"))), add("b")];
    let batch: Vec<LogEntry> = commands
        .iter()
        .map(|command| {
            let entry = node.entry(command.to_payload().unwrap());
            node.log.push(entry.clone());
            entry
        })
        .collect();
    let replies = node.directory.apply(&batch).unwrap();
    assert_eq!(kind(Reply::from_bytes(&replies[2]).into_result()), ConstraintViolation);
    node.directory.checkpoint().unwrap();
    let Node { directory, folder, log, time_us } = node;
    drop(directory);
    let mut node = Node { directory: open(folder.path()), folder, log, time_us };
    assert_eq!(kind(person(&mut node, "c", STAFF, &[("mail", &["a@x"])])), ConstraintViolation);
}

#[test]
fn domains_use_openldap_syntax() {
    let mut node = Node::new();
    for good in [
        "",
        "mail,description",
        "MAIL description",
        "serialize ldap:///?mail?sub",
        "LDAP:///dc=example,dc=com?mail,description?SUB?(&(objectClass=person)(!(sn=a%20b%3F)))",
        "ldap:///ou=not%20there,dc=example,dc=com?mail?one?objectClass=person ldap:///?ou?sub?",
    ] {
        make_unique(&mut node, good).unwrap_or_else(|error| panic!("{good}: {error}"));
    }
    for (bad, why) in [
        ("nosuch", "\"nosuch\" is not defined"),
        ("mail, description", "not defined"),
        ("objectClass", "objectClass cannot be unique"),
        ("userPassword", "userPassword cannot be unique"),
        ("entryUUID", "entryUUID cannot be unique"),
        ("jpegPhoto", "no equality rule"),
        ("strict ldap:///?mail?sub", "\"strict\" is not supported"),
        ("ignore ldap:///?objectClass?sub", "\"ignore\" is not supported"),
        ("ldaps:///?mail?sub", "begins with ldap:///"),
        ("ldap://host/?mail?sub", "without a host"),
        ("ldap:", "without a host"),
        ("ldap:///", "\"sub\" or \"one\""),
        ("ldap:///?mail", "\"sub\" or \"one\""),
        ("ldap:///?mail?base", "\"sub\" or \"one\""),
        ("ldap:///?mail?children", "not \"children\""),
        ("ldap:///?mail?one", "needs a base"),
        ("ldap:///??sub", "name the attributes"),
        ("ldap:///no dn?mail?sub", "no"),
        ("ldap:///%ff?mail?sub", "UTF-8"),
        ("ldap:///dc=com?mail?sub", "none of the naming contexts"),
        ("ldap:///?mail?sub?(sn=a?b)", "%3F"),
        ("ldap:///?mail?sub?(sn=a", "expected"),
        ("ldap:///?mail?sub?(nosuch=a)", "matches nothing"),
        ("ldap:///?mail?sub?(objectClass=nosuch)", "matches nothing"),
        ("ldap:///?mail?sub?(|(sn=a)(!(memberOf=cn=a)))", "user attributes only"),
        ("ldap:///?mail?sub?(ou:dn:=a)", "user attributes only"),
    ] {
        let error = make_unique(&mut node, bad).unwrap_err();
        assert!(error.diagnostic.contains(why), "{bad}: {error}");
    }
    let many = "mail ".repeat(65);
    assert!(make_unique(&mut node, &many).unwrap_err().diagnostic.contains("at most 64"));
}

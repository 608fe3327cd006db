//! Tests the bootstrap and changes to settings and schema.

use super::*;
use crate::change::op::bootstrap;
use crate::change::op::configure;
use crate::change::op::schema_add;
use crate::change::op::schema_change;
use crate::command::{FeatureRaise, Operation, SchemaDrop, SetAdmin, SetSetting, Suffix};
use OpErrorKind::*;

fn configure(node: &mut Node, operation: Operation) -> Result<Done, OpError> {
    node.run(Command::new(&ADMIN, operation))
}

#[test]
fn the_bootstrap_must_come_first_and_runs_only_once() {
    let mut node = Node::blank();
    assert_eq!(kind(node.add_ou("ou=a,dc=example,dc=com")), NoGlobalSuperiorKnowledge);
    let suffix = || Operation::SuffixAdd(Suffix { dn: "dc=x".into() });
    assert_eq!(kind(configure(&mut node, suffix())), UnwillingToPerform);
    assert!(node.directory.applied().unwrap().position.is_some());

    let mut node = Node::founded();
    let again = bootstrap::prepare(&Schema::shipped(), BootstrapRequest::default()).unwrap();
    assert_eq!(kind(node.run(again)), UnwillingToPerform);
    let view = node.view();
    assert_eq!(view.settings().admin_dn().unwrap().to_string(), "cn=admin,dc=example,dc=com");
    assert_eq!(view.settings().values().collect::<Vec<_>>(), [("a", "1"), ("b", "2")]);
}

#[test]
fn suffixes_can_be_added_and_dropped() {
    let mut node = Node::new();
    let suffix = |dn: &str| Suffix { dn: dn.into() };
    configure(&mut node, Operation::SuffixAdd(suffix("o=Other"))).unwrap();
    assert_eq!(kind(configure(&mut node, Operation::SuffixAdd(suffix("O=other")))), ConstraintViolation);
    assert_eq!(kind(configure(&mut node, Operation::SuffixAdd(suffix("ou=x,dc=example,dc=com")))), ConstraintViolation);
    assert_eq!(kind(configure(&mut node, Operation::SuffixAdd(suffix("")))), ConstraintViolation);
    assert_eq!(kind(configure(&mut node, Operation::SuffixAdd(suffix("nosuch=x")))), InvalidDnSyntax);
    node.add("o=Other", &[("objectClass", &["organization"])]).unwrap();
    node.add_ou("ou=a,o=other").unwrap();
    assert_eq!(kind(configure(&mut node, Operation::SuffixDrop(suffix("o=other")))), NotAllowedOnNonLeaf);
    node.delete("ou=a,o=other").unwrap();
    node.delete("o=other").unwrap();
    configure(&mut node, Operation::SuffixDrop(suffix("o=other"))).unwrap();
    assert_eq!(kind(configure(&mut node, Operation::SuffixDrop(suffix("o=other")))), NoSuchAttribute);
    node.check();
}

/// A running node must interpret a setting in the same way as a node that starts later.
#[test]
fn settings_are_parsed_again_after_a_schema_change() {
    let mut node = Node::new();
    let setting = SetSetting { name: "password.policy".into(), value: Some("badge=x,dc=example,dc=com".into()) };
    configure(&mut node, Operation::SetSetting(setting)).unwrap();
    assert!(node.view().settings().password_policy().is_none());
    let text = "attributetype ( 1.3.6.1.4.1.99999.1.1 NAME 'badge' SUP name )";
    node.run(schema_add::prepare(&node.view(), &ADMIN, text.into()).unwrap()).unwrap();
    assert!(node.view().settings().password_policy().is_some());
    let Node { directory, folder, .. } = node;
    directory.checkpoint().unwrap();
    drop(directory);
    assert!(open(folder.path()).view().settings().password_policy().is_some());
}

#[test]
fn changes_to_settings_and_the_administrator_survive_a_restart() {
    let mut node = Node::new();
    let set = |name: &str, value: Option<&str>| {
        Operation::SetSetting(SetSetting { name: name.into(), value: value.map(str::to_owned) })
    };
    configure(&mut node, set("limit", Some("5"))).unwrap();
    configure(&mut node, set("a", None)).unwrap();
    assert_eq!(kind(configure(&mut node, set("a", None))), NoSuchAttribute);
    assert_eq!(kind(configure(&mut node, set("", Some("x")))), ConstraintViolation);
    let admin = SetAdmin { dn: Some("cn=root".into()), password: Some(b"{SSHA}y".to_vec()) };
    configure(&mut node, Operation::SetAdmin(admin)).unwrap();
    node.directory.checkpoint().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    node.directory = open(elsewhere.path());
    node.directory = open(node.folder.path());
    let view = node.view();
    assert_eq!(view.settings().value("limit"), Some("5"));
    assert_eq!(view.settings().value("a"), None);
    assert_eq!(view.settings().admin_dn().unwrap().to_string(), "cn=root");
    assert_eq!(view.settings().admin_password(), b"{SSHA}y");
    let user = Identity::User { dn: "dc=example,dc=com".into(), id: 1 };
    let forced = Command::new(&user, set("limit", Some("6")));
    assert_eq!(kind(node.run(forced)), InsufficientAccess);
}

#[test]
fn schema_added_online_survives_a_restart() {
    let mut node = Node::new();
    let text = "attributetype ( 1.3.6.1.4.1.99999.1 NAME 'favouriteTree' SUP name )\n\
                objectclass ( 1.3.6.1.4.1.99999.2 NAME 'treeLover' AUXILIARY MAY favouriteTree )\n";
    let add = |node: &mut Node| {
        let command = schema_add::prepare(&node.view(), &ADMIN, text.into())?;
        node.run(command)
    };
    assert_eq!(add(&mut node).unwrap().definitions, 2);
    assert_eq!(add(&mut node).unwrap().definitions, 0);
    let tree = |node: &mut Node, dn: &str| {
        node.add(dn, &[("objectClass", &["organizationalUnit", "treeLover"]), ("favouriteTree", &["oak"])])
    };
    tree(&mut node, "ou=a,dc=example,dc=com").unwrap();
    node.directory.checkpoint().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    node.directory = open(elsewhere.path());
    node.directory = open(node.folder.path());
    tree(&mut node, "ou=b,dc=example,dc=com").unwrap();
    let shipped = Schema::shipped().definitions().count();
    assert_eq!(node.view().schema().definitions().count(), shipped + 2);
    assert!(schema_add::prepare(&node.view(), &ADMIN, "attributetype ( nonsense".into()).is_err());
    node.check();
}

#[test]
fn malformed_commands_are_refused() {
    let mut node = Node::new();
    let reply = |node: &mut Node, payload: &[u8]| node.apply_payload(Bytes::copy_from_slice(payload));
    for payload in [&b""[..], b"\xff\xff\xff", b"\x08\x01", &[0x52, 0xff, 0xff, 0xff, 0x7f]] {
        assert_eq!(
            kind(reply(&mut node, payload).into_result()),
            match payload {
                b"" => UnwillingToPerform,
                _ => Protocol,
            }
        );
    }
    let level = Command { level: 2, ..Command::new(&ADMIN, Operation::FeatureRaise(FeatureRaise { level: 2 })) };
    assert_eq!(kind(node.run(level)), UnwillingToPerform);
    for raise in [0, 1, 3, u32::MAX] {
        let operation = Operation::FeatureRaise(FeatureRaise { level: raise });
        assert_eq!(kind(configure(&mut node, operation)), UnwillingToPerform);
    }
    let known = crate::command::FEATURE_LEVEL;
    for level in 2..=known {
        configure(&mut node, Operation::FeatureRaise(FeatureRaise { level })).unwrap();
    }
    // This version does not support the next level, so apply fails without changing anything.
    let raise = Command::new(&ADMIN, Operation::FeatureRaise(FeatureRaise { level: known + 1 }));
    let entry = node.entry(raise.to_payload().unwrap());
    assert!(node.directory.apply(&[entry]).is_err());
    assert!(configure::prepare(&ADMIN, Operation::FeatureRaise(FeatureRaise { level: known + 1 })).is_err());

    let mut entry = node.entry(Bytes::new());
    if let Body::Command { stamp, .. } = &mut entry.body {
        stamp.time_us = u64::MAX;
    }
    node.log.push(entry.clone());
    let replies = node.directory.apply(&[entry]).unwrap();
    assert_eq!(kind(Reply::from_bytes(&replies[0]).into_result()), Protocol);
    let late = node.log[2].clone();
    assert!(node.directory.apply(&[late]).is_err());
    node.check();
}

#[test]
fn positions_and_memberships_are_kept_with_the_data() {
    let mut node = Node::new();
    let at = |node: &Node| node.log.last().unwrap().position.index;
    for round in 0..100u8 {
        let index = at(&node) + 1;
        let entry = LogEntry {
            position: LogPosition { term: 2, leader: 3, index },
            body: if round % 10 == 0 { Body::Membership(Bytes::from(vec![round])) } else { Body::Blank },
        };
        node.log.push(entry.clone());
        assert_eq!(node.directory.apply(&[entry]).unwrap(), [Bytes::new()]);
        if round == 34 || round == 77 {
            node.directory.checkpoint().unwrap();
        }
    }
    let applied = node.directory.applied().unwrap();
    assert_eq!(applied.position.unwrap().index, at(&node));
    assert_eq!(applied.membership.unwrap().1, Bytes::from(vec![90]));
    let durable = node.directory.durable().unwrap().unwrap();
    assert_eq!(durable.position.unwrap().index, at(&node) - 99 + 34);
    assert_eq!(durable.membership.unwrap().1, Bytes::from(vec![30]));
    assert_eq!(node.view().store().label(), applied.position.unwrap().encode());
}

#[test]
fn schema_changes_cannot_invalidate_existing_entries() {
    let mut node = Node::new();
    let command = |node: &Node, text: &str| schema_add::prepare(&node.view(), &ADMIN, text.into());
    let replace = |node: &Node, text: &str| schema_change::prepare_replace(&node.view(), &ADMIN, text.into());
    let attribute = "attributetype ( 1.3.6.1.4.1.99999.1 NAME 'tree' EQUALITY caseIgnoreMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )\n";
    let class = "objectclass ( 1.3.6.1.4.1.99999.2 NAME 'treeLover' AUXILIARY MAY tree )\n";
    let add = command(&node, &format!("{attribute}{class}")).unwrap();
    node.run(add).unwrap();
    let ou = "ou=a,dc=example,dc=com";
    node.add(ou, &[("objectClass", &["organizationalUnit", "treeLover"]), ("tree", &["oak"])]).unwrap();

    for text in [
        attribute.replace("caseIgnoreMatch", "caseExactMatch"),
        attribute.replace(" )", " SINGLE-VALUE )"),
        class.replace("MAY", "MUST"),
        class.replace("MAY tree", "MAY seeAlso"),
        class.replace("AUXILIARY", "STRUCTURAL"),
        class.replace("'treeLover'", "( 'forester' 'timberLover' )"),
    ] {
        assert_eq!(replace(&node, &text).unwrap_err().kind, UnwillingToPerform, "{text}");
        // Apply also refuses the change if the command bypasses `prepare`.
        let forced = Operation::SchemaReplace(crate::command::SchemaAdd { text });
        assert_eq!(kind(configure(&mut node, forced)), UnwillingToPerform);
    }
    let wider = replace(&node, &class.replace("MAY tree", "MAY ( tree $ seeAlso )")).unwrap();
    node.run(wider).unwrap();
    node.modify(ou, &[(ChangeKind::Add, "seeAlso", &["dc=example,dc=com"])]).unwrap();

    // A name can be added but not removed, because DNs may use it by then.
    let more_names = replace(&node, &attribute.replace("'tree'", "( 'tree' 'timber' )")).unwrap();
    node.run(more_names).unwrap();
    assert_eq!(replace(&node, attribute).unwrap_err().kind, UnwillingToPerform);

    use bindery_model::schema::DefinitionKind::{AttributeType, ObjectClass};
    let drop = |node: &Node, kind, name: &str| schema_change::prepare_drop(&node.view(), &ADMIN, kind, name);
    assert_eq!(drop(&node, AttributeType, "tree").unwrap_err().kind, UnwillingToPerform);
    let early = drop(&node, ObjectClass, "treeLover").unwrap_err();
    let forced = SchemaDrop { kind: crate::state::meta::OBJECT_CLASS, name: "treeLover".into() };
    let applied = configure(&mut node, Operation::SchemaDrop(forced)).unwrap_err();
    assert_eq!([early.kind, applied.kind], [UnwillingToPerform; 2]);
    assert_eq!(applied.diagnostic, "1 entries are of class treeLover");
    assert!(early.diagnostic.starts_with(&format!("{}; delete them", applied.diagnostic)), "{early:?}");
    assert_eq!(drop(&node, ObjectClass, "person").unwrap_err().kind, UnwillingToPerform);
    // An operational attribute can be in use although no object class allows it.
    let mark = attribute
        .replace("99999.1 NAME 'tree'", "99999.3 NAME 'mark'")
        .replace(" )\n", " USAGE directoryOperation )\n");
    let add = command(&node, &mark).unwrap();
    node.run(add).unwrap();
    node.modify(ou, &[(ChangeKind::Add, "mark", &["x"])]).unwrap();
    assert_eq!(drop(&node, AttributeType, "mark").unwrap_err().kind, UnwillingToPerform);
    node.delete(ou).unwrap();
    // A class that may be an entry's only class must stay valid on its own.
    let group =
        node.view().schema().object_class("posixGroup").unwrap().text.replace(" X-STRUCTURAL-WHEN-ALONE 'TRUE'", "");
    assert_eq!(replace(&node, &format!("objectclass {group}\n")).unwrap_err().kind, UnwillingToPerform);
    // An attribute type is also in use if it appears in a member DN, a suffix or the
    // administrator's DN.
    let members = "cn=members,dc=example,dc=com";
    node.add(members, &[("objectClass", &["groupOfNames"]), ("member", &["tree=oak,o=wood"])]).unwrap();
    // A name that stands for an OID needs its definition too, but the OID itself does not.
    let service = "cn=service,dc=example,dc=com";
    let context = "supportedApplicationContext";
    let entity = ("objectClass", &["applicationEntity"][..]);
    node.add(service, &[entity, ("presentationAddress", &["x"]), (context, &["TreeLover"])]).unwrap();
    assert!(drop(&node, ObjectClass, "treeLover").unwrap_err().diagnostic.contains(service));
    node.modify(service, &[(ChangeKind::Replace, context, &["1.3.6.1.4.1.99999.2", "timber"])]).unwrap();
    let last = drop(&node, ObjectClass, "treeLover").unwrap();
    node.run(last).unwrap();
    for user in [members, service] {
        assert!(drop(&node, AttributeType, "tree").unwrap_err().diagnostic.contains(user));
        node.delete(user).unwrap();
    }
    let unused = drop(&node, AttributeType, "tree").unwrap();
    for change in [
        Operation::SuffixAdd(Suffix { dn: "tree=oak".into() }),
        Operation::SetAdmin(SetAdmin { dn: Some("tree=root,dc=example,dc=com".into()), password: None }),
    ] {
        let (settings, undo) = match &change {
            Operation::SuffixAdd(suffix) => ("suffix", Operation::SuffixDrop(suffix.clone())),
            _ => (
                "admin",
                Operation::SetAdmin(SetAdmin { dn: Some("cn=admin,dc=example,dc=com".into()), password: None }),
            ),
        };
        node.run(configure::prepare(&ADMIN, change).unwrap()).unwrap();
        assert_eq!(node.run(unused.clone()).unwrap_err().kind, UnwillingToPerform, "{settings}");
        node.run(configure::prepare(&ADMIN, undo).unwrap()).unwrap();
    }
    let again = command(&node, class).unwrap();
    node.run(again).unwrap();
    for (kind, name) in [(ObjectClass, "treeLover"), (AttributeType, "tree")] {
        let command = drop(&node, kind, name).unwrap();
        node.run(command).unwrap();
    }
    node.directory.checkpoint().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    node.directory = open(elsewhere.path());
    node.directory = open(node.folder.path());
    assert_eq!(node.view().schema().definitions().count(), Schema::shipped().definitions().count() + 1);
    node.check();
}

#[test]
fn setting_changes_are_validated_together_and_no_ops_are_dropped() {
    let mut node = Node::new();
    let set = |name: &str, value: Option<&str>| {
        Operation::SetSetting(SetSetting { name: name.into(), value: value.map(str::to_owned) })
    };
    let suffix = |dn: &str| Suffix { dn: dn.into() };
    let all =
        |node: &Node, changes| configure::prepare_all(&node.view(), &ADMIN, changes).map(|(commands, _)| commands);
    let changes = || {
        vec![
            set("log.access", Some("on")),
            set("limits.bound.entries", None),
            Operation::SuffixAdd(suffix("o=other")),
            Operation::SuffixAdd(suffix("DC=example, dc=com")),
            Operation::SetAdmin(SetAdmin { dn: Some("CN=admin,dc=example,dc=com".into()), password: None }),
        ]
    };
    let commands = all(&node, changes()).unwrap();
    assert_eq!(commands.len(), 2);
    commands.into_iter().for_each(|command| drop(node.run(command).unwrap()));
    assert!(node.view().settings().in_force().access_log);
    assert!(all(&node, changes()).unwrap().is_empty());
    assert!(all(&node, vec![Operation::SuffixAdd(suffix("CN=subschema"))]).is_err());
    // The second suffix would overlap the first.
    let overlap = vec![Operation::SuffixAdd(suffix("o=x")), Operation::SuffixAdd(suffix("ou=y,o=x"))];
    assert_eq!(all(&node, overlap).unwrap_err().kind, ConstraintViolation);
    assert_eq!(all(&node, vec![set("log.access", Some("maybe"))]).unwrap_err().kind, InvalidAttributeSyntax);
    assert_eq!(all(&node, vec![set("nosuch", Some("1"))]).unwrap_err().kind, NoSuchAttribute);
}

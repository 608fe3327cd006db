//! Tests what the history records, and for how long.

use super::*;
use crate::change::op::schema_add;
use crate::history::{Mark, RecordKind};
use crate::settings::{BOUNDS_LEVEL, SECRETS_LEVEL};
use crate::{Applied, Restore};

fn kinds(node: &Node, after: Position) -> Vec<RecordKind> {
    changes(&node.view(), after).iter().map(|(_, record)| record.kind()).collect()
}

#[test]
fn changes_are_recorded_without_passwords() {
    let mut node = Node::raised();
    let policy = format!("cn=policy,{TOP}");
    node.add(
        &policy,
        &[("objectClass", &["device", "pwdPolicy"]), ("pwdAttribute", &["userPassword"]), ("pwdInHistory", &["2"])],
    )
    .unwrap();
    node.set("password.policy", &policy);
    let start = head(&node);
    let many: Vec<_> = (0..300).map(|at| format!("hush{at}")).collect();
    let classes = ["account", "extensibleObject"];
    node.add(
        ANN,
        &[
            ("objectClass", &classes),
            ("userPassword", &["{SSHA}hush"]),
            ("sambaNTPassword;x-a", &["hush"]),
            ("krbPrincipalKey", &strs(&many)),
        ],
    )
    .unwrap();
    node.modify_as(&node.user(ANN), ANN, &[(Replace, "userPassword", &["{SSHA}hush2"])]).unwrap();
    assert!(node.values(ANN, "pwdHistory")[0].contains("hush"));
    node.modify(ANN, &[(Add, "krbPrincipalKey", &["hush"]), (Add, "l", &["loud"])]).unwrap();
    node.add_person(ANN).unwrap_err();
    node.rename(ANN, "uid=bob", true, None).unwrap();
    node.delete(BOB).unwrap();
    use RecordKind::{Modify, Rename};
    assert_eq!(kinds(&node, start), [RecordKind::Add, Modify, Modify, Rename, RecordKind::Delete]);
    let own = &changes(&node.view(), start)[1].1;
    assert!(own.by == ANN && own.differences.iter().any(|own| own.attribute == "userPassword" && own.secret));
    let occurs = |text| dump(&node.settled()).values().any(|value| String::from_utf8_lossy(value).contains(text));
    assert!(occurs("loud") && !occurs("hush"));
}

#[test]
fn a_value_that_is_too_large_is_only_named() {
    let mut node = two_people();
    let start = head(&node);
    node.modify(ANN, &[(Add, "street", &[&"x".repeat(1 << 20)]), (Replace, "sn", &["Two"])]).unwrap();
    let differences = changes(&node.view(), start).remove(0).1.differences;
    let found: BTreeSet<_> = differences.iter().map(|own| (&*own.attribute, own.too_large, own.added.len())).collect();
    assert_eq!(found, [("sn", false, 1), ("street", true, 0)].into());
}

#[test]
fn the_oldest_changes_go_when_the_history_is_too_large() {
    let mut node = two_people();
    node.set("history.mib", "1");
    let start = head(&node);
    for at in 10..40 {
        node.modify(ANN, &[(Replace, "street", &[&at.to_string().repeat(20_000)])]).unwrap();
        assert!(node.view().history().unwrap().bytes <= 1 << 20);
    }
    let (view, extent) = (node.settled(), node.view().history().unwrap());
    let records = dump(&view).into_iter().filter(|((tree, _), _)| *tree == tables::HISTORY.0);
    assert_eq!(records.map(|((_, key), value)| (key.len() + value.len()) as u64).sum::<u64>(), extent.bytes);
    assert!(extent.bytes > 800_000);
    let marks = [start.mark, extent.floor.mark, extent.head, Mark { time_us: 1, ..extent.head }];
    assert_eq!(marks.map(|mark| view.history_continues(mark).unwrap()), [false, true, true, false]);
    assert_batching_is_irrelevant(&node);
}

#[test]
fn versions_that_have_trimmed_differently_share_no_wrong_change() {
    for order in [[0, 1], [1, 0]] {
        let mut node = two_people();
        let start = head(&node);
        for fill in ["a", "b"].repeat(10) {
            node.modify(ANN, &[(Replace, "description", &[fill])]).unwrap();
            node.modify(BOB, &[(Replace, "description", &[&fill.repeat(50_000)])]).unwrap();
        }
        let whole = node.view();
        node.set("history.mib", "1");
        node.settle();
        let views = [whole, node.view()];
        assert!(views[1].history().unwrap().floor > start);
        for view in order.map(|at| &views[at]) {
            let parsed = view.next_parsed_change(start).unwrap().unwrap();
            assert_eq!(parsed.at, view.next_change(start).unwrap().unwrap().0);
        }
    }
}

#[test]
fn changes_expire() {
    let mut node = two_people();
    node.set("history.days", "1");
    for (half_hours, left) in [(47, 3), (2, 0)] {
        for _ in 0..half_hours {
            node.time_us += 1_800_000_000;
            node.run(crate::op::verify::prepare(&ADMIN).unwrap()).unwrap();
        }
        assert_eq!(kinds(&node, Position::default()).len(), left);
    }
    assert_eq!(node.settle(), 0);
    assert!(node.view().history_continues(head(&node).mark).unwrap());
}

#[test]
fn the_history_survives_a_bulk_load_and_a_restore() {
    let mut node = Node::raised();
    node.delete(TOP).unwrap();
    let entries = [
        block_entry(TOP, &[("objectClass", &["domain"])]),
        block_entry(ANN, &[("objectClass", &["account"])]),
        block_entry(GROUP, &[("objectClass", &["groupOfNames"]), ("member", &[ANN])]),
    ];
    bulk::load_with_next_id(&mut node, &entries, 100);
    let folder = tempfile::tempdir().unwrap();
    let mut restore = Restore::begin(Arc::new(OsFiles), folder.path(), options().store).unwrap();
    restore.chunk(&snapshot::chunks(&node.directory, 1 << 20).concat()).unwrap();
    restore.finish(|_| Applied { position: node.log.last().map(|entry| entry.position), membership: None }).unwrap();
    let mut restored =
        Node { directory: open(folder.path()), folder, log: node.log.clone(), time_us: node.time_us + 1 };
    for node in [&mut node, &mut restored] {
        assert_eq!(node.shown(&ADMIN, ANN, "memberOf"), [GROUP]);
        node.rename(ANN, "uid=bob", true, None).unwrap();
        assert_eq!(
            kinds(node, Position::default()),
            [RecordKind::Delete, RecordKind::BulkLoad, RecordKind::Rename, RecordKind::Modify]
        );
        node.check();
    }
    assert!(!restored.view().history_continues(head(&node).mark).unwrap(), "the logs have parted");
}

#[test]
fn the_format_rises_with_the_level_so_that_the_first_release_refuses_the_store() {
    use crate::tree::tables::{META, META_FORMAT};
    let format = |node: &Node| node.view().store().get_vec(META, META_FORMAT).unwrap().unwrap();
    let mut node = Node::new();
    assert_eq!(format(&node), 1_u32.to_be_bytes());
    node.raise();
    assert_eq!(format(&node), 2_u32.to_be_bytes());
}

#[test]
fn a_secret_is_new_or_gone_only_if_the_entry_had_or_has_no_value_of_it() {
    for level in [SECRETS_LEVEL - 1, SECRETS_LEVEL] {
        let mut node = two_people();
        node.raise_to(level);
        node.modify(ANN, &[(Add, "objectClass", &["extensibleObject"])]).unwrap();
        // So many values are stored out of line.
        let many: Vec<_> = (0..300).map(|at| format!("key{at}")).collect();
        let many = &strs(&many)[..];
        for (kind, values, expected) in [
            (Add, &["one"][..], [true, false]),
            (Add, &["two"], [false, false]),
            (Delete, &["one"], [false, false]),
            (Replace, many, [false, false]),
            (Add, &["one"], [false, false]),
            (Delete, &["one"], [false, false]),
            (Replace, &["one"], [false, false]),
            (Delete, &[], [false, true]),
        ] {
            let start = head(&node);
            node.modify(ANN, &[(kind, "krbPrincipalKey", values)]).unwrap();
            let differences = changes(&node.view(), start).remove(0).1.differences;
            let found = Vec::from_iter(differences.iter().map(|own| [own.was_absent, own.is_absent]));
            assert_eq!(found, [expected.map(|own| own && level == SECRETS_LEVEL)], "{kind:?} {}", values.len());
        }
    }
}

#[test]
fn the_secrets_of_other_servers_are_left_out_from_their_level_on() {
    for (name, first) in [("krb5Key", BOUNDS_LEVEL), ("ipatokenOTPkey", SECRETS_LEVEL)] {
        for level in [first - 1, first] {
            let mut node = two_people();
            node.raise_to(level);
            let definition = format!("attributetype ( 1.3.6.1.4.1.32473.1 NAME '{name}' SUP name )");
            node.run(schema_add::prepare(&node.view(), &ADMIN, definition).unwrap()).unwrap();
            let before = head(&node);
            node.add(GROUP, &[("objectClass", &["device", "extensibleObject"]), (name, &["key"])]).unwrap();
            let (_, record) = changes(&node.view(), before).remove(0);
            let key = record.differences.iter().find(|own| own.attribute == name).unwrap();
            assert_eq!([key.secret, key.added.is_empty()], [level == first; 2], "{name}");
        }
    }
}

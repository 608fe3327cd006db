//! Tests the decisions that feature level 10 changes, and related checks of the receiving node.

use super::*;
use crate::change::op::{account, schema_add, schema_change};
use crate::command::ChangeKind::Increment;
use crate::command::{PasswordEvent, Transaction};
use crate::error::OpErrorKind::{AdminLimitExceeded, AssertionFailed, InsufficientAccess, UnwillingToPerform};
use crate::password_policy::LOCKED_FOREVER;
use crate::settings::BOUNDS_LEVEL;
use bindery_model::filter::Filter;
use std::time::{Duration, Instant};

const POLICY: &str = "cn=policy,dc=example,dc=com";

/// Returns a directory below the level and one at it. All users may write everything.
fn both() -> [(Node, bool); 2] {
    [BOUNDS_LEVEL - 1, BOUNDS_LEVEL].map(|level| {
        let mut node = two_people();
        node.raise_to(level);
        node.set("access.rules", "access to attrs=authzTo by * auth\naccess to * by users write");
        (node, level == BOUNDS_LEVEL)
    })
}

fn refusal<T>(result: Result<T, OpError>) -> Option<OpErrorKind> {
    result.err().map(|error| error.kind)
}

/// Prepares a modify of Ann's entry whose steps have one value each.
fn steps<'a>(node: &Node, by: &Identity, steps: impl IntoIterator<Item = (ChangeKind, String, &'a str)>) -> Command {
    let changes = steps.into_iter().map(|(kind, name, value)| (kind, name, bytes(&[value]))).collect();
    modify::prepare(&node.view(), by, ModifyRequest { dn: ANN.into(), changes }).unwrap()
}

fn add_policy(node: &mut Node) {
    node.add(POLICY, &[("objectClass", &["device", "pwdPolicy"]), ("pwdAttribute", &["userPassword"])]).unwrap();
}

fn is_admitted(node: &mut Node, dn: &str) -> bool {
    let command = account::prepare_tried(node.id(dn).unwrap(), PasswordEvent::Login);
    node.run(command).unwrap().bind.unwrap().admitted
}

#[test]
fn the_steps_of_a_log_entry_share_a_budget_for_long_values() {
    for (mut node, is_bounded) in both() {
        // An ASCII value of this size would be too cheap.
        let long = format!("ü{}", "x".repeat(50_000));
        node.modify(ANN, &[(Replace, "description", &[&long])]).unwrap();
        let toggles = |node: &Node, by: &Identity, count| {
            steps(node, by, [Add, Delete].repeat(count).into_iter().map(|kind| (kind, "description".into(), "b")))
        };
        let (ann, expected) = (node.user(ANN), is_bounded.then_some(AdminLimitExceeded));
        assert_eq!(refusal(node.run(toggles(&node, &ann, 200))), expected);
        let half = toggles(&node, &ann, 100);
        for command in [half.clone(), half.clone(), toggles(&node, &ADMIN, 200)] {
            node.run(command).unwrap();
        }
        let halves = Operation::Transaction(Transaction { updates: vec![half; 2] });
        assert_eq!(refusal(node.run(Command::new(&ann, halves))), expected);
    }
}

#[test]
fn an_account_cannot_give_an_entry_countless_options() {
    for (mut node, is_bounded) in both() {
        let tags = |node: &Node, by: &Identity, kind, numbers: std::ops::Range<usize>| {
            steps(node, by, numbers.map(|number| (kind, format!("title;x-{number}"), "a")))
        };
        let (ann, expected) = (node.user(ANN), is_bounded.then_some(AdminLimitExceeded));
        node.run(tags(&node, &ann, Add, 0..1000)).unwrap();
        assert_eq!(refusal(node.run(tags(&node, &ann, Add, 1000..1001))), expected);
        node.run(tags(&node, &ADMIN, Add, 2000..2010)).unwrap();
        node.run(tags(&node, &ann, Delete, 0..1)).unwrap();
        let (_, last) = changes(&node.view(), node.view().history().unwrap().floor).pop().unwrap();
        assert_eq!(Vec::from_iter(last.differences.iter().map(|own| &*own.attribute)), ["title;x-0"]);

        let names = Vec::from_iter((0..1001).map(|number| format!("description;x-{number}")));
        let mut entry: Vec<(&str, &[&str])> = vec![("objectClass", &["device"])];
        entry.extend(names.iter().map(|name| (name.as_str(), &["a"][..])));
        assert_eq!(refusal(node.add_as(&ann, GROUP, &entry)), expected);
    }
}

#[test]
fn options_do_not_multiply_the_limit_of_passwords() {
    for (mut node, is_bounded) in both() {
        let ann = node.user(ANN);
        let passwords = |node: &Node, numbers: std::ops::Range<usize>| {
            steps(node, &ann, numbers.map(|number| (Replace, format!("userPassword;x-{number}"), "{SSHA}x")))
        };
        node.run(passwords(&node, 0..16)).unwrap();
        node.run(passwords(&node, 0..1)).unwrap();
        assert_eq!(refusal(node.run(passwords(&node, 16..17))), is_bounded.then_some(UnwillingToPerform));
    }
}

#[test]
fn a_scan_with_another_matching_rule_counts_towards_the_budget() {
    for (mut node, is_bounded) in both() {
        let members = Vec::from_iter((0..5_000).map(|number| format!("uid=u{number},{TOP}")));
        node.add_group(GROUP, &strs(&members));
        let mut asserting = |values: &[String]| {
            let terms: String = values.iter().map(|value| format!("(member:caseIgnoreMatch:={value})")).collect();
            let request = ModifyRequest { dn: GROUP.into(), changes: vec![(Replace, "ou".into(), bytes(&["x"]))] };
            let filter = Filter::parse(&format!("(|{terms})")).unwrap();
            refusal(node.run(modify::prepare(&node.view(), &ADMIN, request).unwrap().asserting(Some(&filter))))
        };
        assert_eq!(asserting(&[members[4_999].to_uppercase()]), None);
        let absent = Vec::from_iter((0..50).map(|number| format!("x{number}")));
        assert_eq!(asserting(&absent[..2]), Some(AssertionFailed));
        assert_eq!(asserting(&absent), Some(if is_bounded { AdminLimitExceeded } else { AssertionFailed }));
    }
}

#[test]
fn huge_amounts_and_patterns_are_refused_before_they_cost_anything() {
    let node = two_people();
    let prepared = |by: &Identity, kind, name: &str, value: String, count| {
        let changes = vec![(kind, name.to_owned(), vec![value.into_bytes()]); count];
        refusal(modify::prepare(&node.view(), by, ModifyRequest { dn: ANN.into(), changes }))
    };
    let (ann, refused) = (node.user(ANN), Some(AdminLimitExceeded));
    assert_eq!(prepared(&ann, Increment, "uidNumber", "9".repeat(64), 1), None);
    assert_eq!(prepared(&ann, Increment, "uidNumber", "0".repeat(65), 1), refused);
    let pattern = || format!("{{0}}DN.Regex:{}", "a".repeat(1_000));
    assert_eq!(prepared(&ann, Add, "authzTo", pattern(), 8), None);
    assert_eq!(prepared(&ann, Add, "authzTo", pattern(), 9), refused);
    assert_eq!(prepared(&ADMIN, Add, "authzTo", pattern(), 9), None);
    assert_eq!(prepared(&ann, Add, "authzTo", format!("dn:{BOB}"), 1_000), None);
}

#[test]
fn adding_an_entry_with_a_delegation_needs_the_right_to_write_it() {
    for (mut node, is_checked) in both() {
        let (ann, entry) = (node.user(ANN), [("objectClass", &["device"][..]), ("authzTo", &["dn:*"])]);
        assert_eq!(refusal(node.add_as(&ann, GROUP, &entry)), is_checked.then_some(InsufficientAccess));
        node.add_as(&ann, POLICY, &entry[..1]).unwrap();
        node.add(&format!("cn=portal,{TOP}"), &entry).unwrap();
    }
}

#[test]
fn adding_a_subentry_needs_manage() {
    for (mut node, is_checked) in both() {
        let classes = ["subentry", "collectiveAttributeSubentry"];
        let entry = [("objectClass", &classes[..]), ("subtreeSpecification", &["{}"]), ("c-ou", &["admins"])];
        let ann = node.user(ANN);
        assert_eq!(
            refusal(node.add_as(&ann, &format!("cn=x,{ANN}"), &entry)),
            is_checked.then_some(InsufficientAccess)
        );
        node.set("access.rules", "access to * by users manage");
        node.add_as(&ann, &format!("cn=y,{ANN}"), &entry).unwrap();
    }
}

#[test]
fn a_rename_does_not_hand_groups_to_another_holder_of_the_new_uid() {
    for (mut node, is_checked) in both() {
        node.add(GROUP, &[("objectClass", &["posixGroup"]), ("gidNumber", &["1"]), ("memberUid", &["root"])]).unwrap();
        node.add_person(&format!("uid=root,{ANN}")).unwrap();
        for (old, new, follows) in [("root", "free", true), ("free", "ann", !is_checked)] {
            let (dn, new_rdn) = (format!("uid={old},{ANN}"), format!("uid={new}"));
            let request = ModifyDnRequest { dn, new_rdn, delete_old_rdn: true, new_superior: None };
            node.run(modify_dn::prepare(&node.view(), &node.user(ANN), request).unwrap()).unwrap();
            assert_eq!(node.values(GROUP, "memberUid"), Vec::from_iter(follows.then_some(new)));
        }
        assert_batching_is_irrelevant(&node);
    }
}

#[test]
fn only_a_new_password_lifts_a_lock() {
    for (mut node, stays_locked) in both() {
        node.modify(ANN, &[(Replace, "userPassword", &["{SSHA}a"]), (Add, "userPassword;x-old", &["{SSHA}b"])])
            .unwrap();
        add_policy(&mut node);
        node.set("password.policy", POLICY);
        let changes: [(_, _, &[&str]); _] = [
            (Delete, "userPassword;x-old", &[]),
            (Replace, "userPassword;x-none", &[]),
            (Replace, "userPassword", &["{SSHA}a"]),
        ];
        for (change, is_locked) in changes.into_iter().zip([stays_locked, stays_locked, false]) {
            node.modify(ANN, &[(Replace, "pwdAccountLockedTime", &[LOCKED_FOREVER])]).unwrap();
            node.time_us += 5_000_000;
            let changed = node.values(ANN, "pwdChangedTime");
            node.modify(ANN, &[change]).unwrap();
            assert_eq!(node.values(ANN, "pwdChangedTime") == changed, is_locked, "{change:?}");
            assert_eq!(is_admitted(&mut node, ANN), !is_locked, "{change:?}");
        }
        node.modify(ANN, &[(Replace, "pwdAccountLockedTime", &[LOCKED_FOREVER])]).unwrap();
        node.modify(ANN, &[(Delete, "userPassword", &[])]).unwrap();
        assert_eq!(node.values(ANN, "pwdAccountLockedTime").len(), usize::from(stays_locked));
        assert_eq!(node.values(ANN, "pwdChangedTime"), NONE);
    }
}

#[test]
fn an_account_keeps_its_lock_while_its_reference_follows_a_renamed_policy() {
    for (mut node, stays_locked) in both() {
        add_policy(&mut node);
        node.set("references.attributes", "pwdPolicySubentry");
        node.settle();
        let accounts = Vec::from_iter((0..300).map(|number| format!("uid=u{number},{TOP}")));
        for dn in &accounts {
            let state = [("pwdPolicySubentry", &[POLICY][..]), ("pwdAccountLockedTime", &[LOCKED_FOREVER])];
            node.add(dn, &[&[("objectClass", &["account"][..])], &state[..]].concat()).unwrap();
        }
        node.rename(POLICY, "cn=strict", true, None).unwrap();
        let last = accounts.last().unwrap();
        assert_eq!(node.values(last, "pwdPolicySubentry"), [POLICY]);
        assert_eq!(node.view().require_active(&node.user(last), || 0).is_err(), stays_locked);
        assert_eq!(is_admitted(&mut node, last), !stays_locked);
        node.settle();
        assert!(!is_admitted(&mut node, last));
        assert_batching_is_irrelevant(&node);
    }
}

fn attribute_type(names: &str) -> String {
    format!("attributetype ( 1.3.6.1.4.1.32473.1 NAME ( {names} ) SUP name )")
}

#[test]
fn an_attribute_keeps_the_first_name_that_a_pattern_spells() {
    let mut node = Node::raised();
    node.run(schema_add::prepare(&node.view(), &ADMIN, attribute_type("'tenantId'")).unwrap()).unwrap();
    let named =
        |node: &Node, names| refusal(schema_change::prepare_replace(&node.view(), &ADMIN, attribute_type(names)));
    assert_eq!(named(&node, "'tenant' 'tenantId'"), None);
    node.set("access.rules", "access to dn.regex=\"tenantid=secret,\" by * none\naccess to * by * read");
    assert_eq!(named(&node, "'tenant' 'tenantId'"), Some(UnwillingToPerform));
    assert_eq!(named(&node, "'tenantId' 'tenant'"), None);
}

#[test]
fn long_lists_of_classes_and_old_passwords_do_not_take_quadratic_time() {
    let mut node = two_people();
    let classes = [vec!["top"; 200_000], vec!["device"]].concat();
    let hashes = Vec::from_iter((0..100_000).map(|number| format!("{{SSHA}}{number}")));
    node.modify(ANN, &[(Replace, "userPassword", &strs(&hashes))]).unwrap();
    add_policy(&mut node);
    node.set("password.policy", POLICY);
    let began = Instant::now();
    assert_eq!(kind(node.add(GROUP, &[("objectClass", &classes)])), OpErrorKind::AttributeOrValueExists);
    node.modify(ANN, &[(Replace, "userPassword", &["{SSHA}new"])]).unwrap();
    // Together they take about a second, and took minutes.
    assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
}

#[test]
fn csns_keep_their_order_when_their_count_starts_again() {
    for (mut node, is_ordered) in both() {
        let time_us = node.time_us;
        let csns = [0xff_fffe, 0xff_ffff, 0x100_0000, 0x100_0001].map(|index: u64| {
            let command = steps(&node, &ADMIN, [(Replace, "description".into(), &*index.to_string())]);
            node.time_us = time_us;
            let mut entry = node.entry(command.to_payload().unwrap());
            entry.position.index = index;
            node.directory.apply(&[entry]).unwrap();
            node.values(ANN, "entryCSN")
        });
        assert_eq!(csns.is_sorted_by(|earlier, later| earlier < later), is_ordered, "{csns:?}");
    }
}

//! Tests how searches treat aliases and subentries.

use super::access::set_rules;
use super::search::Ask;
use super::*;
use crate::change::op::index_change;
use crate::search::emit::SearchItem;
use crate::search::request::{Check, Deref, Flow, PlanMemo, SearchOutcome};
use crate::tree::scope::Scope;

const FOLLOWED: Deref = Deref { base: true, below: true };

/// Creates two people, aliases to one of them and to their parent, a dangling alias and an alias
/// loop.
fn directory() -> Node {
    let mut node = Node::new();
    for dn in ["ou=people,dc=example,dc=com", "ou=teams,dc=example,dc=com", "ou=empty,dc=example,dc=com"] {
        node.add_ou(dn).unwrap();
    }
    for uid in ["ada", "bob"] {
        node.add_person(&format!("uid={uid},ou=people,dc=example,dc=com")).unwrap();
    }
    for (name, target) in [
        ("ou=staff,dc=example,dc=com", "ou=people,dc=example,dc=com"),
        ("ou=all,ou=teams,dc=example,dc=com", "OU=Staff, DC=example,DC=com"),
        ("ou=lead,ou=teams,dc=example,dc=com", "uid=ada,ou=people,dc=example,dc=com"),
        ("ou=gone,ou=teams,dc=example,dc=com", "uid=eve,ou=people,dc=example,dc=com"),
        ("ou=round,ou=empty,dc=example,dc=com", "ou=and-round,ou=empty,dc=example,dc=com"),
        ("ou=and-round,ou=empty,dc=example,dc=com", "ou=round,ou=empty,dc=example,dc=com"),
    ] {
        let class = ("objectClass", &["alias", "extensibleObject"][..]);
        node.add(name, &[class, ("aliasedObjectName", &[target])]).unwrap();
    }
    node
}

fn found(node: &Node, base: &str, scope: Scope, aliases: Deref) -> Result<Vec<String>, OpErrorKind> {
    let base = &format!("{base}dc=example,dc=com");
    let (found, outcome) =
        Ask { base, scope, aliases, ..Ask::default() }.run(&node.view()).map_err(|error| error.kind)?;
    assert_eq!(outcome, SearchOutcome::Done);
    let mut names: Vec<String> =
        found.into_iter().map(|(dn, _)| dn.trim_end_matches(",dc=example,dc=com").to_owned()).collect();
    names.sort();
    Ok(names)
}

#[test]
fn rfc4511_section_4_5_1_3_aliases_are_followed_as_asked() {
    use Scope::{Base, OneLevel, Subordinates, Subtree};
    let mut node = directory();
    let (never, in_base, below) =
        (Deref::default(), Deref { base: true, below: false }, Deref { base: false, below: true });
    let people = ["ou=people", "uid=ada,ou=people", "uid=bob,ou=people"];
    for with_index in [true, false] {
        assert_eq!(found(&node, "ou=staff,", Subtree, never).unwrap(), ["ou=staff"]);
        assert_eq!(found(&node, "ou=staff,", Subtree, below).unwrap(), ["ou=staff"]);
        assert_eq!(found(&node, "ou=staff,", Subtree, in_base).unwrap(), people);
        assert_eq!(found(&node, "ou=all,ou=teams,", Subtree, in_base).unwrap(), people);
        assert_eq!(found(&node, "uid=bob,ou=staff,", Base, in_base).unwrap(), ["uid=bob,ou=people"]);
        assert_eq!(found(&node, "uid=bob,ou=staff,", Base, never), Err(OpErrorKind::NoSuchObject));
        assert_eq!(found(&node, "uid=eve,ou=staff,", Base, in_base), Err(OpErrorKind::AliasProblem));
        assert_eq!(found(&node, "ou=gone,ou=teams,", Base, in_base), Err(OpErrorKind::AliasProblem));
        assert_eq!(found(&node, "ou=round,ou=empty,", Base, in_base), Err(OpErrorKind::AliasProblem));
        assert_eq!(found(&node, "ou=none,", Base, in_base), Err(OpErrorKind::NoSuchObject));
        if !with_index {
            break;
        }
        assert_eq!(found(&node, "ou=teams,", OneLevel, FOLLOWED).unwrap(), ["ou=people", "uid=ada,ou=people"]);
        assert_eq!(found(&node, "ou=teams,", Subordinates, FOLLOWED).unwrap(), people);
        assert_eq!(
            found(&node, "ou=teams,", Subtree, FOLLOWED).unwrap(),
            [&people[..1], &["ou=teams"], &people[1..]].concat()
        );
        assert_eq!(found(&node, "ou=empty,", Subtree, FOLLOWED).unwrap(), ["ou=empty"]);
        assert_eq!(found(&node, "ou=teams,", OneLevel, never).unwrap().len(), 3);
        // All targets are already in scope. Each is returned once, and the aliases are omitted.
        assert_eq!(found(&node, "", Subtree, FOLLOWED).unwrap().len(), 6);
        // Aliases are also followed when the filter uses an index.
        let ask =
            Ask { base: "ou=teams,dc=example,dc=com", filter: "(cn=Some One)", aliases: FOLLOWED, ..Ask::default() };
        assert_eq!(ask.run(&node.view()).unwrap().0.len(), 2);
        let drop = index_change::prepare_drop(&node.view(), &ADMIN, "objectClass", IndexTypes::EQUALITY).unwrap();
        node.run(drop).unwrap();
    }
}

#[test]
fn followed_aliases_reflect_each_change_and_each_client() {
    let mut node = directory();
    let full = |name: &str| format!("{name},dc=example,dc=com");
    let below = |node: &Node, base| found(node, base, Scope::Subordinates, FOLLOWED).unwrap();
    let (ada, eve) = ("uid=ada,ou=people", "uid=eve,ou=people");
    for name in ["ou=a", "ou=b", "ou=inner,ou=a"] {
        node.add_ou(&full(name)).unwrap();
    }
    assert_eq!(below(&node, "ou=a,"), ["ou=inner,ou=a"]);
    let class = ("objectClass", &["alias", "extensibleObject"][..]);
    node.add(&full("cn=x,ou=inner,ou=a"), &[class, ("aliasedObjectName", &[&full(ada)])]).unwrap();
    assert_eq!(below(&node, "ou=a,"), ["ou=inner,ou=a", ada]);
    node.rename(&full("ou=inner,ou=a"), "ou=inner", false, Some(&full("ou=b"))).unwrap();
    let (inner, alias) = ("ou=inner,ou=b", "cn=x,ou=inner,ou=b");
    assert_eq!(below(&node, "ou=b,"), [inner, ada]);
    node.modify(&full(alias), &[(ChangeKind::Replace, "aliasedObjectName", &[&full(eve)])]).unwrap();
    assert_eq!(below(&node, "ou=b,"), [inner]);
    node.add_person(&full(eve)).unwrap();
    assert_eq!(below(&node, "ou=b,"), [inner, eve]);
    node.add_ou(&full("ou=desk,uid=eve,ou=people")).unwrap();
    for hidden in [alias, eve].map(full) {
        set_rules(&mut node, &format!(r#"access to dn.base="{hidden}" by * none access to * by * read"#)).unwrap();
        let names = |identity| Ask { base: &full(inner), aliases: FOLLOWED, identity, ..Ask::default() }.names(&node);
        assert_eq!(names(ADMIN), ["ou=inner", "uid=eve", "ou=desk"]);
        assert_eq!(names(Identity::Anonymous), ["ou=inner"]);
    }
}

#[test]
fn thousands_of_aliases_are_followed() {
    let mut node = directory();
    let unit = |dn: &str| block_entry(dn, &[("objectClass", &["organizationalUnit"])]);
    node.add_ou("ou=links,dc=example,dc=com").unwrap();
    for number in 0..120 {
        let target = format!("ou={number},dc=example,dc=com");
        let alias = [("objectClass", &["alias", "extensibleObject"][..]), ("aliasedObjectName", &[&target])];
        let aliases = (0..90).map(|own| block_entry(&format!("ou={number}.{own},ou=links,dc=example,dc=com"), &alias));
        let entries = aliases.chain([unit(&target), unit(&format!("ou=child,{target}"))]).collect();
        node.run(add_block::prepare(&ADMIN, entries, ExistingMode::Error).unwrap()).unwrap();
    }
    let count = |base, scope| found(&node, base, scope, FOLLOWED).unwrap().len();
    assert_eq!([Scope::OneLevel, Scope::Subordinates].map(|scope| count("ou=links,", scope)), [120, 240]);
    assert_eq!(["ou=people,", "ou=teams,"].map(|base| count(base, Scope::Subtree)), [3, 4]);
}

#[test]
fn following_many_aliases_yields_and_is_not_repeated_for_each_page() {
    let mut node = directory();
    let base = "ou=empty,dc=example,dc=com";
    let pair = |number| {
        let target = format!("ou={number},dc=example,dc=com");
        let alias = [("objectClass", &["alias", "extensibleObject"][..]), ("aliasedObjectName", &[&target])];
        [
            block_entry(&target, &[("objectClass", &["organizationalUnit"])]),
            block_entry(&format!("ou={number},{base}"), &alias),
        ]
    };
    for first in [0, 400, 800] {
        let entries = (first..first + 400).flat_map(pair).collect();
        node.run(add_block::prepare(&ADMIN, entries, ExistingMode::Error).unwrap()).unwrap();
    }
    let (memo, mut sent, mut idle_slices) = (PlanMemo::default(), 0, 0);
    let mut ask = Ask { base, scope: Scope::OneLevel, aliases: FOLLOWED, memo: Some(&memo), ..Ask::default() };
    for slice in 0..60 {
        let mut sink = |_: SearchItem<'_>| {
            sent += 1;
            Flow::Continue
        };
        let summary = ask.with_request(|own| node.view().search(own, &ADMIN, &mut || Check::Pause, &mut sink)).unwrap();
        let SearchOutcome::Paused { next } = summary.outcome else { break };
        (ask.resume_after, idle_slices) = (Some(next), idle_slices + u64::from(summary.candidates == 0));
        // Other searches must not get the targets of this one, which include deleted aliases.
        assert_eq!(found(&node, "ou=empty,", Scope::OneLevel, FOLLOWED).unwrap().len(), 1_200 - slice);
        node.delete(&format!("ou={slice},{base}")).unwrap();
    }
    assert_eq!(sent, 1_200);
    assert!((10..25).contains(&idle_slices), "{idle_slices}");
}

#[test]
fn rfc3672_subentries_are_returned_on_request() {
    let mut node = directory();
    let subentry = [("objectClass", &["subentry"][..]), ("subtreeSpecification", &["{}"])];
    node.add("cn=sub,ou=people,dc=example,dc=com", &subentry).unwrap();
    let count = |scope, subentries| {
        let ask = Ask { base: "ou=people,dc=example,dc=com", scope, subentries, ..Ask::default() };
        ask.run(&node.view()).unwrap().0.len()
    };
    assert_eq!([None, Some(false), Some(true)].map(|wanted| count(Scope::Subtree, wanted)), [3, 3, 1]);
    assert_eq!([None, Some(false), Some(true)].map(|wanted| count(Scope::OneLevel, wanted)), [2, 2, 1]);
    let base = Ask { base: "cn=sub,ou=people,dc=example,dc=com", scope: Scope::Base, ..Ask::default() };
    assert_eq!(base.run(&node.view()).unwrap().0.len(), 1);
}

#[test]
fn an_alias_to_the_empty_dn_leads_nowhere() {
    let mut node = directory();
    // That is what a reference becomes if it is required and its target is deleted.
    node.modify("ou=staff,dc=example,dc=com", &[(ChangeKind::Replace, "aliasedObjectName", &[""])]).unwrap();
    assert_eq!(found(&node, "ou=staff,", Scope::Subtree, FOLLOWED), Err(OpErrorKind::AliasProblem));
}

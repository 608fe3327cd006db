//! Tests that attributes stored out of line behave like inline ones.

use super::search::Ask;
use super::*;
use crate::command::ChangeKind::{Add, Delete, Replace};
use crate::tree::out_of_line::Large;
use crate::tree::scope::Scope;
use crate::tree::stored;
use crate::tree::tables;
use proptest::prelude::*;

const GROUP: &str = "cn=all,dc=example,dc=com";

fn member(number: usize) -> String {
    format!("cn=Member {number},dc=example,dc=com")
}

fn members(numbers: impl Iterator<Item = usize>) -> Vec<String> {
    numbers.map(member).collect()
}

fn group(members: &[String]) -> Node {
    let mut node = Node::new();
    node.add(GROUP, &[("objectClass", &["groupOfNames"]), ("cn", &["all"]), ("member", &strs(members))]).unwrap();
    node
}

fn large(node: &Node, dn: &str) -> Vec<Large> {
    stored::load(node.view().store(), node.id(dn).unwrap()).unwrap().large
}

fn compare(node: &Node, attribute: &str, value: &str) -> Result<bool, OpErrorKind> {
    node.view().compare(GROUP, attribute, value.as_bytes(), &ADMIN).map_err(|error| error.kind)
}

#[test]
fn reads_treat_a_large_group_like_a_small_one() {
    let all = members(0..1_000);
    let node = group(&all);
    assert_eq!(large(&node, GROUP).iter().map(|(_, size)| size.count).collect::<Vec<_>>(), [1_000]);
    node.check();

    let view = node.view();
    let query = |filter: &str| Ask { filter, ..Ask::default() }.run(&view).unwrap().0;
    for filter in [
        "(member=CN=member  7,dc=example,dc=com)",
        "(member=*)",
        // No index can answer this filter.
        "(!(member=cn=none,dc=example,dc=com))",
        "(&(cn=all)(member=cn=member 999,dc=example,dc=com))",
    ] {
        let found = query(filter);
        let found: Vec<_> = found.iter().filter(|(dn, _)| dn == GROUP).collect();
        assert_eq!(found.len(), 1, "{filter}");
        let values = &found[0].1.iter().find(|(name, _)| name == "member").unwrap().1;
        assert_eq!(values.len(), 1_000);
        let mut sorted = values.clone();
        sorted.sort();
        let mut expected = all.clone();
        expected.sort();
        assert_eq!(sorted, expected);
    }
    assert!(query("(&(cn=all)(member=cn=member 1000,dc=example,dc=com))").is_empty());
    assert!(query("(&(cn=all)(!(member=cn=member 7,dc=example,dc=com)))").is_empty());

    assert_eq!(compare(&node, "member", "CN=MEMBER 999, dc=example,dc=com"), Ok(true));
    assert_eq!(compare(&node, "member", "cn=member 1000,dc=example,dc=com"), Ok(false));

    let mut walk = crate::search::walk::Walk::new(node.view(), GROUP).unwrap();
    let mut walked = 0;
    let id = node.view().schema().attribute_id(b"member").unwrap();
    let mut count = |entry: &crate::search::walk::WalkedEntry<'_>| {
        for attribute in entry.attributes().filter(|attribute| attribute.id() == id) {
            entry
                .values(&attribute, |_| {
                    walked += 1;
                    Ok::<_, crate::error::DirectoryError>(())
                })
                .unwrap();
        }
    };
    while walk.step(&mut |_, entry| count(entry)).unwrap() {}
    assert_eq!(walked, 1_000);
}

#[test]
fn matched_values_come_once_each_and_in_their_stored_order() {
    let mut node = group(&members(0..1));
    let long = "z".repeat(2_000);
    let units: Vec<_> = (100..400).map(|number| format!("Unit {number}")).chain([long.clone()]).collect();
    node.modify(GROUP, &[(Add, "ou", &strs(&units)), (Add, "ou;lang-de", &strs(&units))]).unwrap();
    assert_eq!(large(&node, GROUP).len(), 2);
    for (items, expected) in [
        ("(ou=unit 300)(ou=UNIT  200)(ou=unit 200)(ou=none)", &["Unit 200", "Unit 300"][..]),
        ("(name=unit 200)(unknown=unit 201)(o=unit 202)(cn=*)", &["Unit 200"]),
        ("(ou=unit 200)(ou=*399)", &["Unit 200", "Unit 399"]),
        ("(ou:caseExactMatch:=Unit 200)(ou:caseExactMatch:=unit 201)", &["Unit 200"]),
        ("(:caseIgnoreMatch:=unit 200)", &["Unit 200"]),
        ("(ou;lang-de=unit 200)", &[]),
        ("(cn=*)", &[]),
        (&format!("(ou={long})"), &[&long]),
    ] {
        let ask = Ask { base: GROUP, matched_values: Some(&format!("(|{items})")), ..Ask::default() };
        let (_, attributes) = ask.run(&node.view()).unwrap().0.remove(0);
        let found = attributes.into_iter().filter(|(name, _)| name == "ou").flat_map(|(_, values)| values);
        assert_eq!(found.collect::<Vec<_>>(), expected, "{items}");
    }
}

#[test]
fn matching_one_value_does_not_read_the_others() {
    let node = group(&members(0..10_000));
    let [all, one] = ["(member=*)", &format!("(member={})", member(7))].map(|item| {
        let before = node.directory.store_stats().cache.hits;
        Ask { base: GROUP, scope: Scope::Base, matched_values: Some(item), ..Ask::default() }
            .run(&node.view())
            .unwrap();
        node.directory.store_stats().cache.hits - before
    });
    assert!(one * 4 < all, "{one} and {all} lookups");
}

#[test]
fn members_can_be_added_and_deleted_individually() {
    let mut node = group(&members(0..1_000));
    let [one, two] = [member(1_000), member(1)];
    node.modify(GROUP, &[(Add, "member", &[&one])]).unwrap();
    assert_eq!(node.indexed("member", &one), 1);
    assert_eq!(kind(node.modify(GROUP, &[(Add, "member", &[&one])])), OpErrorKind::AttributeOrValueExists);
    node.modify(GROUP, &[(Delete, "member", &[&two])]).unwrap();
    assert_eq!(node.indexed("member", &two), 0);
    assert_eq!(kind(node.modify(GROUP, &[(Delete, "member", &[&two])])), OpErrorKind::NoSuchAttribute);
    assert_eq!(kind(node.modify(GROUP, &[(Add, "member", &["no name"])])), OpErrorKind::InvalidAttributeSyntax);
    // A refused modify changes nothing.
    let refused = node.modify(GROUP, &[(Add, "member", &[&two]), (Delete, "member", &["cn=none,dc=example,dc=com"])]);
    assert_eq!(kind(refused), OpErrorKind::NoSuchAttribute);
    assert_eq!(compare(&node, "member", &two), Ok(false));
    // Replace a value with a different spelling of itself.
    let upper = one.to_uppercase();
    node.modify(GROUP, &[(Delete, "member", &[&one]), (Add, "member", &[&upper])]).unwrap();
    let kept = Dn::parse(&upper).unwrap().with_primary_names(node.view().schema()).to_string();
    assert!(kept != one && node.values(GROUP, "member").contains(&kept));
    assert_eq!(node.indexed("member", &one), 1);
    assert_eq!(large(&node, GROUP)[0].1.count, 1_000);
    node.check();
    // A class that forbids `member` is refused, although the modify does not load the members.
    let other = [(Replace, "objectClass", &["groupOfUniqueNames"][..]), (Add, "uniqueMember", &["cn=a"])];
    assert_eq!(kind(node.modify(GROUP, &other)), OpErrorKind::ObjectClassViolation);
    node.check();
}

#[test]
fn a_replace_keeps_the_common_members_and_respells_those_that_differ() {
    let mut node = group(&members(0..5_000));
    let mut new = members((0..6_000).step_by(2));
    new[1] = new[1].replace("example", "EXAMPLE");
    node.modify(GROUP, &[(Replace, "member", &strs(&new))]).unwrap();
    let whole = stored::load_whole(node.view().store(), node.id(GROUP).unwrap()).unwrap().entry;
    let values = whole.plain_values(node.view().schema().attribute_id(b"member").unwrap());
    assert_eq!(BTreeSet::from_iter(values.iter().map(Vec::as_slice)), new.iter().map(String::as_bytes).collect());
}

#[test]
fn an_attribute_moves_back_inline_when_it_shrinks() {
    let mut node = group(&members(0..300));
    node.modify(GROUP, &[(Delete, "member", &strs(&members(100..300)))]).unwrap();
    assert!(large(&node, GROUP).is_empty());
    assert_eq!(node.values(GROUP, "member").len(), 100);
    node.check();
    node.modify(GROUP, &[(Add, "member", &strs(&members(100..257)))]).unwrap();
    assert_eq!(large(&node, GROUP).len(), 1);
    node.modify(GROUP, &[(Replace, "member", &strs(&members(0..400)))]).unwrap();
    node.check();
    assert_eq!(kind(node.modify(GROUP, &[(Delete, "member", &[])])), OpErrorKind::ObjectClassViolation);
    assert_eq!(node.values(GROUP, "member").len(), 400);
    node.delete(GROUP).unwrap();
    node.check();
    assert_eq!(node.view().store().records(tables::VALUES), 0);
}

/// In the index of a supertype, several attributes can produce the same key.
#[test]
fn an_index_key_stays_while_another_attribute_produces_it() {
    let mut node = Node::new();
    let dn = "uid=a,dc=example,dc=com";
    let names: Vec<String> = (0..300).map(|number| format!("Name {number}")).collect();
    let classes = ["inetOrgPerson"];
    node.add(dn, &[("objectClass", &classes), ("uid", &["a"]), ("sn", &["name 7"]), ("cn", &strs(&names))]).unwrap();
    assert_eq!(large(&node, dn).len(), 1);
    // Remove the inline value. The out-of-line value keeps the key in the index.
    node.modify(dn, &[(Replace, "sn", &["other"])]).unwrap();
    assert_eq!(node.indexed("name", "name 7"), 1);
    node.check();
    // Remove the out-of-line value while an inline value has the same key.
    node.modify(dn, &[(Replace, "sn", &["name 8"]), (Delete, "cn", &["name 8"])]).unwrap();
    node.check();
    node.modify(dn, &[(Delete, "cn", &["name 9"])]).unwrap();
    assert_eq!((node.indexed("name", "name 8"), node.indexed("name", "name 9")), (1, 0));
    assert_eq!((node.indexed("cn", "name 8"), node.indexed("cn", "name 9")), (0, 0));
    node.check();
    // The attribute moves inline while it is part of the RDN, and out of line again afterwards.
    node.rename(dn, "cn=Name 10", false, None).unwrap();
    assert!(large(&node, "cn=name 10,dc=example,dc=com").is_empty());
    node.check();
    node.rename("cn=name 10,dc=example,dc=com", "uid=b", true, None).unwrap();
    assert_eq!(large(&node, "uid=b,dc=example,dc=com")[0].1.count, 297);
    node.check();
}

#[test]
fn an_empty_value_is_refused_among_any_number_of_others() {
    for count in [3, 300] {
        let mut node = group(&members(0..1));
        node.raise_to(crate::command::FEATURE_LEVEL);
        node.modify(GROUP, &[(Add, "description", &strs(&members(0..count)))]).unwrap();
        assert_eq!(kind(node.modify(GROUP, &[(Add, "description", &[""])])), OpErrorKind::InvalidAttributeSyntax);
    }
}

#[test]
fn long_values_are_stored_out_of_line() {
    let mut node = Node::new();
    let long = "x".repeat(100_000);
    node.add(GROUP, &[("objectClass", &["groupOfNames"]), ("member", &["cn=a"]), ("description", &[&long, "short"])])
        .unwrap();
    assert_eq!(large(&node, GROUP)[0].1.count, 2);
    assert_eq!(compare(&node, "description", &long), Ok(true));
    assert_eq!(compare(&node, "description", &long[1..]), Ok(false));
    node.check();
    let refused = node.modify(GROUP, &[(Add, "description", &[&long.to_uppercase()])]);
    assert_eq!(kind(refused), OpErrorKind::AttributeOrValueExists);
    node.modify(GROUP, &[(Delete, "description", &[&long])]).unwrap();
    assert!(large(&node, GROUP).is_empty());
    assert_eq!(node.values(GROUP, "description"), ["short"]);
    node.check();
}

#[test]
fn a_block_replaces_out_of_line_values() {
    let mut node = group(&members(0..300));
    let few = members(298..302);
    let many = members(1_000..1_500);
    for values in [&few, &many] {
        let attributes = [("objectClass", &["groupOfNames"][..]), ("member", &strs(values))];
        node.block(ExistingMode::Replace, &[(GROUP, &attributes)]).into_result().unwrap();
        assert_eq!(node.values(GROUP, "member"), *values);
        node.check();
    }
    node.delete(GROUP).unwrap();
    node.check();
}

/// Adding or removing one member costs about the same in a large group as in a small one.
#[test]
fn changing_a_group_of_100_000_costs_at_most_three_times_as_much_as_one_of_1_000() {
    const ROUNDS: usize = 5;
    const CHANGES: usize = 100;
    let mut node = Node::raised();
    let sizes = [1_000, 100_000];
    let dn = |size: usize| format!("cn=of {size},dc=example,dc=com");
    for size in sizes {
        let members = members(0..size);
        node.add(&dn(size), &[("objectClass", &["groupOfNames"]), ("member", &strs(&members))]).unwrap();
    }
    let mut times = sizes.map(|_| Vec::new());
    for round in 0..ROUNDS {
        for (size, times) in sizes.iter().zip(&mut times) {
            let started = std::time::Instant::now();
            for change in 0..CHANGES {
                // Spread the deletions over the whole group.
                let new = member(size + round * CHANGES + change);
                let old = member((round * CHANGES + change) * (size / (ROUNDS * CHANGES)));
                node.modify(&dn(*size), &[(Add, "member", &[&new])]).unwrap();
                node.modify(&dn(*size), &[(Delete, "member", &[&old])]).unwrap();
            }
            times.push(started.elapsed());
        }
    }
    let [small, large] = times.map(|mut times| {
        times.sort();
        times[ROUNDS / 2] / (2 * CHANGES as u32)
    });
    println!("a member of a group of {} costs {small:?}, of {} {large:?}", sizes[0], sizes[1]);
    assert!(large <= small * 3, "{large:?} against {small:?}");
    node.check();
}

#[derive(Debug, Clone)]
struct Step {
    kind: ChangeKind,
    attribute: &'static str,
    from: usize,
    count: usize,
}

fn step() -> impl Strategy<Value = Step> {
    let kind = prop_oneof![4 => Just(Add), 4 => Just(Delete), 1 => Just(Replace)];
    let attribute = prop_oneof![Just("member"), Just("description"), Just("member;x-a")];
    let count = prop_oneof![3 => 1usize..4, 2 => 100usize..300, 1 => Just(0)];
    (kind, attribute, 0usize..600, count).prop_map(|(kind, attribute, from, count)| Step {
        kind,
        attribute,
        from,
        count,
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    /// The model is one set of values per attribute.
    #[test]
    fn modifies_match_the_model(steps in proptest::collection::vec(proptest::collection::vec(step(), 1..4), 1..30)) {
        let first = members(0..1);
        let mut node = group(&first);
        let mut model: BTreeMap<&str, BTreeSet<String>> = BTreeMap::from([("member", first.into_iter().collect())]);
        for steps in steps {
            let values: Vec<Vec<String>> =
                steps.iter().map(|step| members(step.from..step.from + step.count)).collect();
            let values: Vec<Vec<&str>> = values.iter().map(|values| strs(values)).collect();
            let changes: Vec<(ChangeKind, &str, &[&str])> =
                steps.iter().zip(&values).map(|(step, values)| (step.kind, step.attribute, &values[..])).collect();
            let mut next = model.clone();
            let fits = steps.iter().zip(&values).all(|(step, values)| apply(&mut next, step, values));
            let result = node.modify(GROUP, &changes).map(|_| ()).map_err(|error| error.kind);
            prop_assert_eq!(result.is_ok(), fits && next.keys().any(|name| name.starts_with("member")), "{:?}: {:?}", steps, result);
            if result.is_ok() {
                model = next;
            }
        }
        for attribute in ["member", "description", "member;x-a"] {
            let wanted = model.get(attribute).cloned().unwrap_or_default();
            for number in [0, 1, 299, 600] {
                let (name, value) = (attribute, member(number));
                let found = compare(&node, name, &value).unwrap_or(false);
                let expected = wanted.contains(&value) || name == "member" && has(&model, "member;x-a", &value);
                prop_assert_eq!(found, expected, "{} {}", name, value);
            }
        }
        let both: usize = ["member", "member;x-a"].iter().filter_map(|name| model.get(name)).map(BTreeSet::len).sum();
        prop_assert_eq!(node.values(GROUP, "member").len(), both);
        node.check();
        let folder = tempfile::tempdir().unwrap();
        let directory = open(folder.path());
        directory.apply(&node.log).unwrap();
        prop_assert_eq!(dump(&directory.settled().unwrap()), dump(&node.settled()));
    }
}

fn has(model: &BTreeMap<&str, BTreeSet<String>>, attribute: &str, value: &str) -> bool {
    model.get(attribute).is_some_and(|values| values.contains(value))
}

/// Applies one change to the model as in RFC 4511 4.6. Returns false if it must be refused.
fn apply<'a>(model: &mut BTreeMap<&'a str, BTreeSet<String>>, step: &Step, values: &[&str]) -> bool
where
    'static: 'a,
{
    let own = model.entry(step.attribute).or_default();
    let fits = match step.kind {
        Add => !values.is_empty() && values.iter().all(|value| own.insert((*value).to_owned())),
        Delete if values.is_empty() => !std::mem::take(own).is_empty(),
        Delete => values.iter().all(|value| own.remove(*value)),
        _ => {
            *own = values.iter().map(|value| (*value).to_owned()).collect();
            true
        }
    };
    if own.is_empty() {
        model.remove(step.attribute);
    }
    fits
}

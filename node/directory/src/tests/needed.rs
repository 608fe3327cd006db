//! Tests that a modify has the same result whether it decodes some values or all.

use super::unique::make_unique;
use super::*;
use crate::change::needed::STEPS_MAX;
use crate::command::ChangeKind::{Add, Delete, Replace};
use crate::settings::PHOTOS_LEVEL;
use proptest::prelude::*;
use proptest::sample::select;

const PEOPLE: [&str; 3] = ["cn=a,dc=example,dc=com", "uid=b,dc=example,dc=com", "cn=a+sn=b,dc=example,dc=com"];
/// Subtypes of the indexed `name`, a unique attribute and its filter, and some that nothing reads.
const ATTRIBUTES: [&str; 12] = [
    "cn",
    "cn;lang-fr",
    "sn",
    "title",
    "uid",
    "mail",
    "employeeType",
    "roomNumber",
    "description",
    "carLicense",
    "userPassword",
    "objectClass",
];
const VALUES: [&str; 5] = ["a", "A", "b", "c", "extensibleObject"];
/// After one real step, these make a modify decode every value. None of them changes anything.
const PADDING: [(ChangeKind, &str, &[&str]); STEPS_MAX] = [(Replace, "pager", &[]); STEPS_MAX];

fn three_people() -> Node {
    let mut node = Node::raised();
    make_unique(&mut node, "ldap:///?mail?sub?(&(employeeType=a)(roomNumber=b))").unwrap();
    for dn in PEOPLE {
        let mut attributes = vec![("objectClass", &["inetOrgPerson"][..]), ("roomNumber", &["b"])];
        attributes.extend(["cn", "sn", "title", "mail", "description", "carLicense"].map(|name| (name, &["a"][..])));
        node.add(dn, &attributes).unwrap();
    }
    node
}

fn three_people_with_large_attributes() -> Node {
    let (mut node, photo) = (three_people(), "p".repeat(5000));
    let many: Vec<String> = (0..300).map(|number| number.to_string()).collect();
    // The first modify after the raise moves this photo.
    node.modify(PEOPLE[0], &[(Add, "jpegPhoto", &[&photo])]).unwrap();
    node.raise_to(PHOTOS_LEVEL);
    node.modify(PEOPLE[1], &[(Add, "jpegPhoto", &[&photo]), (Add, "mail", &strs(&many))]).unwrap();
    node.modify(PEOPLE[2], &[(Add, "title", &strs(&many)), (Add, "ou", &strs(&many))]).unwrap();
    node
}

#[test]
fn undecoded_values_are_written_back_unchanged() {
    let node = three_people();
    let (view, id) = (node.view(), node.id(PEOPLE[0]).unwrap());
    let mail = view.schema().attribute_id(b"mail").unwrap();
    let loaded = stored::load_partly(view.store(), id, view.config.layout(), |own| own == mail).unwrap();
    let decoded = loaded.entry.attributes.iter().filter(|own| !own.values.is_empty());
    assert_eq!(decoded.map(|own| own.description.id).collect::<Vec<_>>(), [mail]);
    let encoded = stored::encode_partly(
        view.config.layout(),
        loaded.parent,
        &loaded.rdn,
        (&loaded.entry, &loaded.undecoded),
        &[],
    );
    assert_eq!(Some(encoded.unwrap().bytes), view.store().get_vec(ID2ENTRY, &tables::id_key(id)).unwrap());
}

/// The class requires `member`, and the history says that the change affects a group.
#[test]
fn attributes_behind_a_placeholder_still_count() {
    let (dn, step) = ("cn=g,dc=example,dc=com", (Replace, "description", &["a"][..]));
    let [partly, wholly] = [&[][..], &PADDING].map(|padding| {
        let mut node = three_people();
        let classes = ["groupOfNames", "extensibleObject"];
        node.add(dn, &[("objectClass", &classes), ("cn", &["g"]), ("o", &["a"]), ("member", &PEOPLE), ("l", &["a"])])
            .unwrap();
        let mut modify = |step| node.modify(dn, &[&[step], padding].concat());
        modify(step).unwrap();
        // The other class does not allow `l`.
        assert_eq!(kind(modify((Delete, "objectClass", &classes[1..]))), OpErrorKind::ObjectClassViolation);
        dump(&node.settled())
    });
    assert!(partly == wholly);
}

/// The values of an RDN stay inline however many they are. Encoding must see them to decide that.
#[test]
fn a_large_inline_attribute_is_always_decoded() {
    let mut node = three_people();
    let many: Vec<String> = (0..300).map(|number| number.to_string()).collect();
    node.modify(PEOPLE[1], &[(Add, "uid", &strs(&many))]).unwrap();
    let (view, id) = (node.view(), node.id(PEOPLE[1]).unwrap());
    let uid = view.schema().attribute_id(b"uid").unwrap();
    assert_eq!(
        stored::load_partly(view.store(), id, view.config.layout(), |_| false).unwrap().entry.values_of(uid).count(),
        301
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn replies_and_records_are_those_of_a_modify_that_decodes_everything(modifies in proptest::collection::vec(
        (select(&PEOPLE[..]), proptest::collection::vec(
            (select(&[Add, Delete, Replace, Replace][..]), select(&ATTRIBUTES[..]),
             proptest::collection::vec(select(&VALUES[..]), 0..3)),
            1..3)),
        150,
    ), has_large: bool) {
        let start = if has_large { three_people_with_large_attributes } else { three_people };
        let (mut partly, mut wholly) = (start(), start());
        // The second person must be refused the first one's address.
        let enter = [(Replace, "employeeType", vec!["a"])];
        for (dn, steps) in PEOPLE.map(|dn| (dn, enter.to_vec())).into_iter().chain(modifies) {
            let steps: Vec<_> = steps.iter().map(|(kind, name, values)| (*kind, *name, &values[..])).collect();
            let padded = [&steps[..], &PADDING].concat();
            prop_assert_eq!(partly.modify(dn, &steps), wholly.modify(dn, &padded), "{}: {:?}", dn, steps);
        }
        prop_assert!(dump(&partly.settled()) == dump(&wholly.settled()));
        partly.check();
    }
}

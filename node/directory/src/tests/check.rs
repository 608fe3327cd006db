//! Tests that the consistency check detects and describes corruption.

use super::*;
use crate::index::posting;
use crate::index::record::{self, Kind};
use crate::tree::tables::{self, DN, PARENT, VALUES};
use bindery_store::{TreeId, WriteTxn};

fn sample() -> Node {
    let mut node = Node::new();
    node.add_ou("ou=People,dc=example,dc=com").unwrap();
    for at in 0..200 {
        let (dn, mail) = (format!("cn=p{at},ou=People,dc=example,dc=com"), format!("p{at}@example.com"));
        node.add(&dn, &[("objectClass", &["inetOrgPerson"]), ("sn", &["One"]), ("mail", &[&mail])]).unwrap();
    }
    let members: Vec<String> = (0..300).map(|at| format!("cn=p{at},ou=People,dc=example,dc=com")).collect();
    let members: Vec<&str> = members.iter().map(String::as_str).collect();
    node.add("cn=all,dc=example,dc=com", &[("objectClass", &["groupOfNames"]), ("member", &members)]).unwrap();
    node
}

/// Corrupts the sample directory with `harm`, and returns the problems that the check finds.
fn after(harm: impl FnOnce(&Node, &mut WriteTxn)) -> Vec<String> {
    after_in(sample(), harm)
}

fn after_in(node: Node, harm: impl FnOnce(&Node, &mut WriteTxn)) -> Vec<String> {
    let (store, view) = node.directory.store_and_view().unwrap();
    let mut txn = store.begin();
    harm(&node, &mut txn);
    txn.commit(&view.store().label()).unwrap();
    store.checkpoint().unwrap();
    let Node { folder, directory, .. } = node;
    drop((store, view, directory));
    open(folder.path()).check(&mut |_, _| ()).unwrap().problems
}

fn tree_of(node: &Node, attribute: &str) -> TreeId {
    let view = node.view();
    view.indexes().find(view.schema().attribute(attribute).unwrap().id).unwrap().tree
}

fn key(attribute: &str, value: &str) -> Vec<u8> {
    let schema = Schema::shipped();
    let normal = schema.attribute(attribute).unwrap().equality.unwrap().normalize(value.as_bytes(), &schema).unwrap();
    record::record_key(Kind::Equality, &normal)
}

const PERSON: &str = "cn=p7,ou=People,dc=example,dc=com";

#[test]
fn a_consistent_directory_has_no_problems() {
    let node = sample();
    let mut progress = Vec::new();
    let report = node.directory.check(&mut |done, total| progress.push((done, total))).unwrap();
    assert_eq!(report.problems, [""; 0]);
    assert_eq!((report.entries, report.values), (203, 300));
    assert!(report.index_pairs > 1_000);
    assert_eq!(progress.last(), Some(&(203, 203)));
    // A replica that applies the same log has the same digest.
    let folder = tempfile::tempdir().unwrap();
    let directory = open(folder.path());
    directory.apply(&node.log).unwrap();
    assert_eq!(directory.check(&mut |_, _| ()).unwrap().digest, report.digest);
}

#[test]
fn a_wrong_posting_is_found_quickly_beside_a_large_group() {
    let mut node = Node::new();
    let members: Vec<String> = (0..10_000).map(|at| format!("cn=p{at},dc=example,dc=com")).collect();
    node.add("cn=all,dc=example,dc=com", &[("objectClass", &["groupOfNames"]), ("member", &strs(&members))]).unwrap();
    let began = std::time::Instant::now();
    let problems = after_in(node, |node, txn| {
        posting::add(txn, tree_of(node, "member"), &key("member", &members[7]), &[1]).unwrap();
    });
    assert!(matches!(&problems[..], [only] if only.ends_with("wrongly lists entry 1")), "{problems:?}");
    // Reading the group once per member would take many minutes.
    assert!(began.elapsed().as_secs() < 60);
}

#[test]
fn missing_and_extra_postings_are_reported() {
    let lacking = after(|node, txn| {
        posting::remove(txn, tree_of(node, "mail"), &key("mail", "p7@example.com"), &[node.id(PERSON).unwrap()])
            .unwrap();
    });
    assert_eq!(lacking, ["index mail: key ep7@example.com lacks entry 10"]);
    let too_much = after(|node, txn| {
        posting::add(txn, tree_of(node, "mail"), &key("mail", "p7@example.com"), &[1]).unwrap();
    });
    assert_eq!(too_much, ["index mail: key ep7@example.com wrongly lists entry 1"]);
    let of_nobody = after(|node, txn| {
        posting::add(txn, tree_of(node, "mail"), &key("mail", "p7@example.com"), &[999]).unwrap();
    });
    assert_eq!(of_nobody, ["index mail: key ep7@example.com wrongly lists entry 999"]);
    // A list of more than 64 ids stores its count.
    let miscounted = after(|node, txn| {
        let (tree, key) = (tree_of(node, "objectClass"), record::record_key(Kind::Equality, b"2.5.6.6"));
        let value = txn.get_vec(tree, &key).unwrap().unwrap();
        assert_eq!(posting::header_count(tree, &value).unwrap(), 200);
        let mut more = value.clone();
        // The count is the varint after the tag: 200 is c8 01.
        more[1] += 1;
        txn.put(tree, &key, &more).unwrap();
    });
    assert_eq!(miscounted.len(), 1);
    assert!(miscounted[0].ends_with("2.5.6.6 has 200 ids, but its stored count is 201"), "{miscounted:?}");
    let stray = after(|_, txn| txn.put(TreeId(5_000), b"x", b"y").unwrap());
    assert_eq!(stray, ["tree 5000 does not belong to any index"]);
}

#[test]
fn mismatched_entries_dns_and_parents_are_reported() {
    let id_of = |node: &Node| tables::id_key(node.id(PERSON).unwrap());
    let named = after(|node, txn| {
        let parent = node.id("ou=People,dc=example,dc=com").unwrap();
        assert!(remove_name(txn, parent, node.id(PERSON).unwrap()));
    });
    assert!(
        named.iter().any(|what| what.contains("entry 10 (cn=p7): its DN record is missing or points to another entry")),
        "{named:?}"
    );
    assert!(named.iter().any(|what| what.contains("has 199 children, but its stored count is 200")), "{named:?}");
    assert!(named.iter().any(|what| what.contains("202 DN records, expected 203")), "{named:?}");

    let orphan = after(|node, txn| {
        txn.delete(PARENT, &id_of(node)).unwrap();
    });
    assert!(orphan.iter().any(|what| what == "entry 10 (cn=p7) has no parent record"), "{orphan:?}");

    let gone = after(|node, txn| {
        txn.delete(ID2ENTRY, &id_of(node)).unwrap();
    });
    assert!(gone.iter().any(|what| what.contains("points to missing entry 10")), "{gone:?}");

    let rubbish = after(|node, txn| txn.put(ID2ENTRY, &id_of(node), b"\x02rubbish").unwrap());
    assert!(rubbish.iter().any(|what| what.starts_with("entry 10: stored entry")), "{rubbish:?}");

    let value = after(|node, txn| {
        let group = node.id("cn=all,dc=example,dc=com").unwrap();
        let key = {
            let mut cursor = txn.cursor(VALUES);
            assert!(cursor.seek(&tables::id_key(group)).unwrap());
            cursor.key().to_vec()
        };
        txn.delete(VALUES, &key).unwrap();
    });
    assert!(
        value.iter().any(|what| what.contains("299 out-of-line values") && what.contains("records 300")),
        "{value:?}"
    );
    assert!(value.iter().any(|what| what == "found 299 out-of-line values, expected 300"), "{value:?}");
}

/// Removes the `DN` record of entry `id` below `parent`.
fn remove_name(txn: &mut WriteTxn, parent: u64, id: u64) -> bool {
    let key = {
        let mut cursor = txn.cursor(DN);
        let mut found = cursor.seek(&tables::dn_prefix(parent)).unwrap();
        while found && tables::parse_u64(cursor.value()) != Some(id) {
            found = cursor.next().unwrap();
        }
        cursor.key().to_vec()
    };
    txn.delete(DN, &key).unwrap()
}

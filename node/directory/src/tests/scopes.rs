//! Tests searches in scopes that are a small part of the directory.

use super::search::Ask;
use super::*;
use crate::search::request::{Check, Flow};
use crate::tree::scope::Scope;

const SUFFIX: &str = "dc=example,dc=com";

/// Adds `count` children to `parent`. Every tenth has the description "tenth".
fn add_children(node: &mut Node, parent: &str, count: usize) {
    let entry = |n: usize| {
        let description = if n.is_multiple_of(10) { "tenth" } else { "other" };
        block_entry(
            &format!("ou={n},{parent}"),
            &[("objectClass", &["organizationalUnit"]), ("description", &[description])],
        )
    };
    for first in (0..count).step_by(1_000) {
        let entries = (first..count.min(first + 1_000)).map(entry).collect();
        node.run(add_block::prepare(&ADMIN, entries, ExistingMode::Error).unwrap()).unwrap();
    }
}

#[test]
fn a_scope_follows_adds_deletions_and_moves() {
    let mut node = Node::new();
    let [inside, outside] = ["ou=0", "ou=1"].map(|rdn| format!("{rdn},{SUFFIX}"));
    add_children(&mut node, SUFFIX, 2);
    add_children(&mut node, &inside, 300);
    add_children(&mut node, &outside, 3_000);
    for round in 0..24 {
        let [own, other] = [&inside, &outside].map(|parent| format!("ou={},{parent}", 10 * round));
        match round % 4 {
            0 => add_children(&mut node, &own, 12),
            1 => drop(node.delete(&own).unwrap()),
            2 => {
                add_children(&mut node, &other, 3);
                node.rename(&other, "ou=arrived", false, Some(&own)).unwrap();
            }
            _ => drop(node.rename(&own, "ou=left", false, Some(&other)).unwrap()),
        }
        let view = node.view();
        let dns = |ask: Ask<'_>| ask.run(&view).unwrap().0.into_iter().map(|(dn, _)| dn).collect::<Vec<_>>();
        for filter in ["(objectClass=*)", "(description=tenth)", "(&(description=*t*)(!(description=other)))"] {
            let all = dns(Ask { filter, attributes: &["1.1"], ..Ask::default() });
            for (scope, depths) in [(Scope::Subtree, 0..9), (Scope::Subordinates, 1..9), (Scope::OneLevel, 1..2)] {
                let is_within = |dn: &&String| {
                    dn.strip_suffix(&inside).is_some_and(|above| depths.contains(&above.matches(',').count()))
                };
                let expected: Vec<_> = all.iter().filter(is_within).cloned().collect();
                let ask = Ask { base: &inside, scope, filter, ..Ask::default() };
                // The resumed search comes first, so that it also meets an outdated list.
                let resume_after = node.id(&expected[0]);
                assert_eq!(dns(Ask { resume_after, ..ask.clone() }), expected[1..], "{filter} in round {round}");
                assert_eq!(dns(ask), expected, "{filter} in round {round}");
            }
        }
    }
}

#[test]
fn a_search_reads_only_the_entries_that_it_returns() {
    let mut node = Node::new();
    add_children(&mut node, SUFFIX, 3);
    let [large, medium, small] = [0, 1, 2].map(|n| format!("ou={n},{SUFFIX}"));
    for (parent, count) in [(&large, 6_000), (&medium, 5_000), (&small, 200)] {
        add_children(&mut node, parent, count);
    }
    let examined = |ask: Ask<'_>| {
        let view = node.view();
        let found = ask.with_request(|own| view.search(own, &ADMIN, &mut || Check::Continue, &mut |_| Flow::Continue));
        found.unwrap().candidates
    };
    for scope in [Scope::OneLevel, Scope::Subordinates] {
        let within = |base| Ask { base, scope, ..Ask::default() };
        assert_eq!(examined(Ask { page_size: Some(20), ..within(&medium) }), 21);
        assert_eq!(examined(Ask { resume_after: Some(1), ..within(&medium) }), 5_000);
        assert_eq!(examined(Ask { filter: "(description=tenth)", ..within(&small) }), 20);
    }
}

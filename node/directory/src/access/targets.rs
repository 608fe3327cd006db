//! Finds the rules whose DN patterns match an entry, without looking at the others.

use super::name::{NameTest, TestedName};
use super::patterns::Patterns;
use bindery_model::dn::{NormDn, NormRdn};
use hashbrown::HashMap;

/// The numbers of the rules, arranged by their DN patterns.
#[derive(Debug, Clone)]
pub(super) struct Targets {
    /// The rules without a pattern.
    everywhere: Vec<usize>,
    /// The tree of the DNs that rules name. The root comes first.
    nodes: Vec<Node>,
    /// `None` if no rule has a regular expression.
    pub(super) patterns: Option<Patterns>,
}

#[derive(Debug, Clone, Default)]
struct Node {
    parent: Option<usize>,
    /// The rules that match this entry, its children, and all its descendants.
    own: Vec<usize>,
    children: Vec<usize>,
    descendants: Vec<usize>,
    /// Whether some child has `own` rules.
    names_child: bool,
    /// The child nodes by their normalised RDNs.
    below: HashMap<NormRdn, usize>,
}

/// A part of the directory whose entries all match the same rules, regular expressions aside.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Zone {
    /// The nearest node at or above the entries.
    node: usize,
    distance: Distance,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Distance {
    Own,
    Child,
    Deeper,
}

impl Zone {
    /// The entries that are not near any DN that a rule names.
    pub(super) const ELSEWHERE: Zone = Zone { node: 0, distance: Distance::Deeper };
    const PER_NODE: usize = Distance::Deeper as usize + 1;

    /// Returns a number below [`Targets::zones`].
    pub(super) fn number(self) -> usize {
        self.node * Zone::PER_NODE + self.distance as usize
    }
}

impl Targets {
    pub(super) fn new<'a>(names: impl Iterator<Item = Option<&'a NameTest>>) -> Targets {
        let mut made = Targets { everywhere: Vec::new(), nodes: vec![Node::default()], patterns: None };
        let mut patterns = Vec::new();
        for (rule, name) in names.enumerate() {
            match name {
                None => made.everywhere.push(rule),
                Some(NameTest::Base(name)) => made.node(name, true).own.push(rule),
                Some(NameTest::OneLevel(name)) => made.node(name, false).children.push(rule),
                Some(NameTest::Children(name)) => made.node(name, false).descendants.push(rule),
                Some(NameTest::Subtree(name)) => {
                    let node = made.node(name, true);
                    node.own.push(rule);
                    node.descendants.push(rule);
                }
                Some(NameTest::Regex(regex)) => patterns.push((rule, regex.clone())),
                // The parser allows levels only in conditions.
                Some(NameTest::Level(..) | NameTest::Nothing) => {}
            }
        }
        made.patterns = (!patterns.is_empty()).then(|| Patterns::new(patterns));
        made
    }

    /// Returns the node for `name`. `is_matched` tells whether it will get a rule of its own.
    fn node(&mut self, name: &NormDn, is_matched: bool) -> &mut Node {
        let mut at = 0;
        for rdn in name.rdns().iter().rev() {
            let (parent, next) = (Some(at), self.nodes.len());
            at = *self.nodes[at].below.entry(rdn.clone()).or_insert(next);
            if at == next {
                self.nodes.push(Node { parent, ..Node::default() });
            }
        }
        if let Some(parent) = self.nodes[at].parent {
            self.nodes[parent].names_child |= is_matched;
        }
        &mut self.nodes[at]
    }

    pub(super) fn zones(&self) -> usize {
        self.nodes.len() * Zone::PER_NODE
    }

    pub(super) fn zone(&self, name: &NormDn) -> Zone {
        let mut node = 0;
        for (below, rdn) in name.rdns().iter().enumerate().rev() {
            match self.nodes[node].below.get(rdn) {
                Some(child) => node = *child,
                None => return Zone { node, distance: if below == 0 { Distance::Child } else { Distance::Deeper } },
            }
        }
        Zone { node, distance: Distance::Own }
    }

    /// Returns a zone with the rules for a child of `parent`. Calls `rdn` only if the child's RDN
    /// matters, and returns `None` if that does.
    pub(super) fn zone_below<'r>(&self, parent: &NormDn, rdn: impl FnOnce() -> Option<&'r NormRdn>) -> Option<Zone> {
        let Zone { node, distance } = self.zone(parent);
        if distance != Distance::Own {
            return Some(Zone { node, distance: Distance::Deeper });
        }
        let named = if self.nodes[node].names_child { self.nodes[node].below.get(rdn()?) } else { None };
        Some(match named {
            Some(child) => Zone { node: *child, distance: Distance::Own },
            None => Zone { node, distance: Distance::Child },
        })
    }

    /// Returns the rules that match the entries of `zone`, in their order.
    pub(super) fn rules_in(&self, zone: Zone) -> Vec<usize> {
        let mut rules = self.everywhere.clone();
        let (mut at, mut distance) = (Some(zone.node), zone.distance);
        while let Some(node) = at.map(|at| &self.nodes[at]) {
            rules.extend(if distance == Distance::Own { &node.own } else { &node.descendants });
            if distance == Distance::Child {
                rules.extend(&node.children);
            }
            (at, distance) = (node.parent, if distance == Distance::Own { Distance::Child } else { Distance::Deeper });
        }
        rules.sort_unstable();
        rules
    }

    /// Returns the rules that match `name`, in their order.
    pub(super) fn matching(&self, name: &TestedName) -> Vec<usize> {
        let matched = self.patterns.as_ref().map(|own| own.matching(&name.text));
        self.rules_with(self.zone(&name.norm), &matched.unwrap_or_default())
    }

    /// Returns the rules of `zone` and those that regular expressions have `matched`, in order.
    pub(super) fn rules_with(&self, zone: Zone, matched: &[usize]) -> Vec<usize> {
        let mut rules = self.rules_in(zone);
        rules.extend(matched);
        rules.sort_unstable();
        rules
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::rule::Style;
    use bindery_model::schema::Schema;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::sync::LazyLock;

    static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::shipped);

    fn names(levels: std::ops::Range<usize>) -> impl Strategy<Value = String> {
        vec(prop::sample::select(&["ou=a", "OU=A", "ou=b"]), levels).prop_map(|rdns| rdns.join(","))
    }

    proptest! {
        #[test]
        fn a_zone_has_the_rules_that_match_each_of_its_entries(
            patterns in vec(proptest::option::weighted(0.9, (0..4_usize, names(0..4))), 0..12),
            name in names(1..6),
        ) {
            let styles = [Style::Base, Style::OneLevel, Style::Subtree, Style::Children];
            let compile = |(style, text): (usize, String)| NameTest::new(styles[style], &text, &SCHEMA).unwrap();
            let tests: Vec<Option<NameTest>> = patterns.into_iter().map(|pattern| pattern.map(compile)).collect();
            let targets = Targets::new(tests.iter().map(Option::as_ref));
            let name = TestedName::new(&name, false, &SCHEMA);
            let matches = |rule: &usize| tests[*rule].as_ref().is_none_or(|test| test.matches(&name));
            let expected: Vec<usize> = (0..tests.len()).filter(matches).collect();
            prop_assert_eq!(&targets.matching(&name), &expected);
            let zone = targets.zone_below(&name.norm.parent().unwrap(), || name.norm.rdns().first()).unwrap();
            prop_assert!(zone.number() < targets.zones());
            prop_assert_eq!(targets.rules_in(zone), expected);
        }
    }
}

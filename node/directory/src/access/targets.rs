//! Finds the rules whose DN patterns match an entry, without looking at the others.

use super::name::{NameTest, TestedName};
use bindery_model::dn::NormDn;
use regex::{Regex, RegexSet, RegexSetBuilder};
use std::collections::BTreeMap;

/// The numbers of the rules, arranged by their DN patterns.
#[derive(Debug, Clone)]
pub(super) struct Targets {
    /// The rules without a pattern.
    everywhere: Vec<usize>,
    /// The tree of the DNs that rules name. The root comes first.
    nodes: Vec<Node>,
    patterns: Vec<(usize, Regex)>,
    /// Matches all `patterns` in one pass. `None` if they are too large for that.
    together: Option<RegexSet>,
}

#[derive(Debug, Clone, Default)]
struct Node {
    /// The rules that match this entry, its children, and all its descendants.
    own: Vec<usize>,
    children: Vec<usize>,
    descendants: Vec<usize>,
    /// Whether some child has `own` rules.
    names_child: bool,
    /// The child nodes by their normalised RDNs.
    below: BTreeMap<Vec<u8>, usize>,
}

impl Targets {
    pub(super) fn new<'a>(names: impl Iterator<Item = Option<&'a NameTest>>) -> Targets {
        let mut made =
            Targets { everywhere: Vec::new(), nodes: vec![Node::default()], patterns: Vec::new(), together: None };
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
                Some(NameTest::Regex(regex)) => made.patterns.push((rule, regex.clone())),
                // The parser allows levels only in conditions.
                Some(NameTest::Level(..) | NameTest::Nothing) => {}
            }
        }
        if made.patterns.len() > 1 {
            let texts = made.patterns.iter().map(|(_, regex)| regex.as_str());
            made.together = RegexSetBuilder::new(texts).case_insensitive(true).build().ok();
        }
        made
    }

    /// Returns the node for `name`. `is_matched` tells whether it will get a rule of its own.
    fn node(&mut self, name: &NormDn, is_matched: bool) -> &mut Node {
        let (mut parent, mut at) = (None, 0);
        for rdn in name.rdns().iter().rev() {
            let next = self.nodes.len();
            (parent, at) = (Some(at), *self.nodes[at].below.entry(rdn.as_bytes().to_vec()).or_insert(next));
            if at == next {
                self.nodes.push(Node::default());
            }
        }
        if let Some(parent) = parent {
            self.nodes[parent].names_child |= is_matched;
        }
        &mut self.nodes[at]
    }

    /// Passes the lists of rules that match `name` to `visit`, and returns its node if it has one.
    fn walk(&self, name: &NormDn, mut visit: impl FnMut(&[usize])) -> Option<&Node> {
        let mut node = &self.nodes[0];
        for (below, rdn) in name.rdns().iter().enumerate().rev() {
            visit(&node.descendants);
            if below == 0 {
                visit(&node.children);
            }
            node = &self.nodes[*node.below.get(rdn.as_bytes())?];
        }
        visit(&node.own);
        Some(node)
    }

    /// Returns the rules that match `name`, in their order.
    pub(super) fn matching(&self, name: &TestedName) -> Vec<usize> {
        let mut rules = self.everywhere.clone();
        self.walk(&name.norm, |found| rules.extend(found));
        match &self.together {
            Some(set) => rules.extend(set.matches(&name.text).iter().map(|at| self.patterns[at].0)),
            None => {
                rules.extend(self.patterns.iter().filter(|(_, own)| own.is_match(&name.text)).map(|(rule, _)| rule));
            }
        }
        rules.sort_unstable();
        rules
    }

    /// Returns true if certainly no pattern matches `name`, and with `and_children`, none matches
    /// a child of it either.
    pub(super) fn ignore(&self, name: &NormDn, and_children: bool) -> bool {
        let mut is_ignored = self.patterns.is_empty();
        let node = self.walk(name, |found| is_ignored &= found.is_empty());
        let is_leaf = |node: &Node| !node.names_child && node.children.is_empty() && node.descendants.is_empty();
        is_ignored && (!and_children || node.is_none_or(is_leaf))
    }
}

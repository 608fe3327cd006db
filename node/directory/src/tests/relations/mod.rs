//! Tests groups, references, the history, its feed and ID ranges. This file holds their helpers.

mod bounds_level;
mod chains;
mod collective;
mod dynamic_groups;
mod feed;
mod group_model;
mod group_run;
mod history;
mod ids;
mod large_groups;
mod locks_level;
mod photos;
mod references;
mod rights;

use super::search::Ask;
use super::*;
use crate::change::op::{configure, upkeep};
use crate::command::ChangeKind::{Add, Delete, Replace};
use crate::command::{FEATURE_LEVEL, FeatureRaise, Operation, SetSetting};
use crate::history::{ChangeRecord, Position};
use crate::tree::scope::Scope;

const TOP: &str = "dc=example,dc=com";
const ANN: &str = "uid=ann,dc=example,dc=com";
const BOB: &str = "uid=bob,dc=example,dc=com";
const GROUP: &str = "cn=group,dc=example,dc=com";
const IN_CHAIN: &str = ":1.2.840.113556.1.4.1941:";
const NONE: [&str; 0] = [];

/// Returns a generator for each run of a model test. `BINDERY_DIRECTORY_SEEDS` sets their number.
fn seeds() -> impl Iterator<Item = Random> {
    let count = std::env::var("BINDERY_DIRECTORY_SEEDS").ok().and_then(|count| count.parse().ok()).unwrap_or(2);
    (0..count).inspect(|seed| println!("seed {seed}")).map(|seed: u64| Random(seed << 32))
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 += 1;
        (xxhash_rust::xxh3::xxh3_64(&self.0.to_be_bytes()) % bound as u64) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T>(&mut self, from: impl IntoIterator<Item = T>) -> Option<T> {
        let mut all = Vec::from_iter(from);
        (!all.is_empty()).then(|| all.swap_remove(self.below(all.len())))
    }
}

fn split(dn: &str) -> (&str, &str) {
    dn.split_once(',').unwrap()
}

/// Returns `dn` after the subtree `old` has become `new`, or `None` if it lies elsewhere.
fn moved(dn: &str, old: &str, new: &str) -> Option<String> {
    dn.strip_suffix(old).filter(|rest| rest.is_empty() || rest.ends_with(',')).map(|rest| format!("{rest}{new}"))
}

/// Creates a directory at feature level 2 with Ann and Bob.
fn two_people() -> Node {
    let mut node = Node::raised();
    node.add_person(ANN).unwrap();
    node.add_person(BOB).unwrap();
    node
}

impl Node {
    /// Creates a directory at feature level 2, with the indexes that its settings need.
    pub fn raised() -> Node {
        let mut node = Node::new();
        node.raise();
        node.settle();
        node
    }

    pub fn raise(&mut self) {
        self.raise_to(2);
    }

    pub fn raise_to(&mut self, last: u32) {
        for level in self.view().feature_level() + 1..=last {
            self.run(Command::new(&ADMIN, Operation::FeatureRaise(FeatureRaise { level }))).unwrap();
        }
    }

    /// Takes one step of the leader's background work. Returns false if there is none.
    fn upkeep(&mut self) -> bool {
        match upkeep::prepare(&self.view()) {
            Some(command) => self.run(command).map(|_| true).unwrap(),
            None => index::read(self).map(|range| index::merge(self, range)).is_some(),
        }
    }

    /// Finishes the background work, and returns the number of its steps.
    fn settle(&mut self) -> usize {
        let steps = (0..1000).position(|_| !self.upkeep()).expect("the work ends");
        assert_eq!(self.view().unfinished_repairs(), 0);
        steps
    }

    fn set(&mut self, name: &str, value: &str) {
        let change = Operation::SetSetting(SetSetting { name: name.into(), value: Some(value.into()) });
        for command in configure::prepare_all(&self.view(), &ADMIN, vec![change]).unwrap().0 {
            self.run(command).unwrap();
        }
    }

    fn add_group(&mut self, dn: &str, members: &[&str]) {
        self.add(dn, &[("objectClass", &["groupOfNames"]), ("member", members)]).unwrap();
    }

    fn user(&self, dn: &str) -> Identity {
        Identity::User { dn: dn.into(), id: self.id(dn).unwrap() }
    }

    /// Returns the sorted values that a search shows.
    fn shown(&self, identity: &Identity, base: &str, attribute: &str) -> Vec<String> {
        let ask =
            Ask { base, scope: Scope::Base, attributes: &[attribute], identity: identity.clone(), ..Ask::default() };
        let attributes = ask.run(&self.view()).unwrap().0.remove(0).1;
        let mut values: Vec<String> = attributes.into_iter().flat_map(|(_, values)| values).collect();
        values.sort();
        values
    }

    /// Returns the RDNs of the matching entries.
    fn matching(&self, identity: &Identity, filter: &str) -> Vec<String> {
        Ask { filter, attributes: &["1.1"], identity: identity.clone(), ..Ask::default() }.names(self)
    }
}

fn changes(view: &ReadView, after: Position) -> Vec<(Position, ChangeRecord)> {
    std::iter::successors(view.next_change(after).unwrap(), |(at, _)| view.next_change(*at).unwrap()).collect()
}

fn head(node: &Node) -> Position {
    node.view().history().unwrap().head.end()
}

/// Asserts that the log gives the same replies and digests in batches of other sizes.
fn assert_batching_is_irrelevant(node: &Node) {
    let [few, all] = [7, node.log.len()].map(|size| {
        let other = Node::blank();
        let replies: Vec<_> = node.log.chunks(size).flat_map(|batch| other.directory.apply(batch).unwrap()).collect();
        assert_eq!(other.settled().digest(), node.settled().digest(), "batches of {size}");
        replies
    });
    assert_eq!(few, all);
}

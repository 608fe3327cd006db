//! Keeps what the access rules have decided for a client, from one request to the next.
//!
//! Testing whether the client belongs to a group takes longer than a search by uid, and most
//! requests come from a few accounts. The results depend only on the version of the directory, the
//! identity and the connection. Together these are the key, so nothing can become stale.

use super::compiled::Verdict;
use super::identity::Identity;
use super::peer::Peer;
use super::table::Table;
use super::targets::Zone;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

/// The clients that a thread remembers. Each takes about 1 KiB, and a lookup compares them all.
const CLIENTS_MAX: usize = 16;
/// The tables, and the zones, that are kept for one client. Most clients need only a few.
const TABLES_MAX: usize = 64;

/// A client on one version of the directory.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Key<'a> {
    pub(super) version: u64,
    /// The address of the rules, since a version has limit rules too.
    pub(super) rules: usize,
    pub(super) identity: &'a Identity,
    pub(super) peer: Option<&'a Peer>,
}

struct Recent {
    version: u64,
    rules: usize,
    identity: Identity,
    peer: Option<Peer>,
    learned: Rc<Learned>,
}

impl Recent {
    fn key(&self) -> Key<'_> {
        Key { version: self.version, rules: self.rules, identity: &self.identity, peer: self.peer.as_ref() }
    }
}

thread_local! {
    /// The newest comes first.
    static RECENT: RefCell<VecDeque<Recent>> = const { RefCell::new(VecDeque::new()) };
}

/// Some entries of a zone: either the client's own, or all others.
pub(super) type Part = (Zone, bool);

/// The results for one client. Evaluating a rule can come back here, so no borrow may outlast a
/// call.
#[derive(Default)]
pub(super) struct Learned {
    /// The conditions that do not depend on the entry, by their numbers.
    conditions: RefCell<BTreeMap<usize, Option<bool>>>,
    by_verdicts: Tables<Vec<Verdict>>,
    /// The parts in which no rule looks at the entry.
    by_part: Tables<Part>,
}

impl Learned {
    /// Returns the results that this thread has for `key`, or an empty place for them.
    pub(super) fn recall(key: Key<'_>) -> Rc<Learned> {
        RECENT.with_borrow_mut(|recent| {
            if let Some(known) = recent.iter().find(|own| own.key() == key) {
                return Rc::clone(&known.learned);
            }
            let (Key { version, rules, identity, peer }, learned) = (key, Rc::default());
            recent.truncate(CLIENTS_MAX - 1);
            recent.push_front(Recent {
                version,
                rules,
                identity: identity.clone(),
                peer: peer.cloned(),
                learned: Rc::clone(&learned),
            });
            learned
        })
    }

    /// Returns the result of the condition with this `number`. Calls `test` if it is not known.
    pub(super) fn condition<E>(
        &self,
        number: usize,
        test: impl FnOnce() -> Result<Option<bool>, E>,
    ) -> Result<Option<bool>, E> {
        if let Some(known) = self.conditions.borrow().get(&number) {
            return Ok(*known);
        }
        let holds = test()?;
        self.conditions.borrow_mut().insert(number, holds);
        Ok(holds)
    }

    /// Returns the table for `verdicts`. Calls `compute` if it is not known.
    pub(super) fn table(&self, verdicts: Vec<Verdict>, compute: impl FnOnce(&[Verdict]) -> Table) -> Rc<Table> {
        self.by_verdicts.get(&verdicts).unwrap_or_else(|| {
            let table = Rc::new(compute(&verdicts));
            self.by_verdicts.insert(verdicts, &table);
            table
        })
    }

    pub(super) fn table_of(&self, part: Part) -> Option<Rc<Table>> {
        self.by_part.get(&part)
    }

    /// Records that `table` holds for all entries of `part`.
    pub(super) fn set_table_of(&self, part: Part, table: &Rc<Table>) {
        self.by_part.insert(part, table);
    }
}

/// A small map, which starts afresh when it is full.
struct Tables<K>(RefCell<Vec<(K, Rc<Table>)>>);

impl<K> Default for Tables<K> {
    fn default() -> Self {
        Tables(RefCell::default())
    }
}

impl<K: PartialEq> Tables<K> {
    fn get(&self, key: &K) -> Option<Rc<Table>> {
        // The newest table is the most likely to match.
        self.0.borrow().iter().rev().find(|(own, _)| own == key).map(|(_, table)| Rc::clone(table))
    }

    fn insert(&self, key: K, table: &Rc<Table>) {
        let mut tables = self.0.borrow_mut();
        if tables.len() == TABLES_MAX {
            tables.clear();
        }
        tables.push((key, Rc::clone(table)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_shared_only_by_equal_keys_and_old_ones_are_forgotten() {
        let user = |dn: &str, id| Identity::User { dn: dn.into(), id };
        let (ann, renamed, recreated) = (user("cn=ann", 1), user("cn=anne", 1), user("cn=ann", 2));
        let peer = Peer::stranger();
        let key = Key { version: 1, rules: 1, identity: &ann, peer: None };
        let first = Learned::recall(key);
        let is_first = |key| Rc::ptr_eq(&first, &Learned::recall(key));
        assert!(!is_first(Key { version: 2, ..key }) && !is_first(Key { peer: Some(&peer), ..key }));
        assert!(!is_first(Key { identity: &renamed, ..key }) && !is_first(Key { identity: &recreated, ..key }));
        assert!(!is_first(Key { rules: 2, ..key }) && is_first(key));
        (3..).take(CLIENTS_MAX).for_each(|version| drop(Learned::recall(Key { version, ..key })));
        assert_eq!(Rc::strong_count(&first), 1);
    }
}

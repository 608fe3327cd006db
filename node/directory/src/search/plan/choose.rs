//! Turns a filter into a plan.
//!
//! For each part of the filter, the planner finds the entries that make it True or, below a NOT,
//! those that make it False. Under three-valued logic (RFC 4511 4.5.1.7) these sets are not
//! complements, because Undefined is in neither. Negation is therefore pushed down to the items.
//! An item's False set is planned as the complement of its True set, a superset that must be
//! re-tested.

use super::node::Node;
use crate::access::Asker;
use crate::error::DirectoryError;
use crate::index::definition::Indexes;
use crate::index::grams::{self, Piece};
use crate::index::keys::ordering_kind;
use crate::index::posting::{self, KeyRange, Peek};
use crate::index::record::{Kind, ORDERED_MAX, inline_key};
use crate::index::types::IndexTypes;
use crate::tree::records::Published;
use crate::tree::virtuals::{Virtual, Virtuals};
use bindery_model::filter::{Assertion, AttributeTest, ResolvedFilter, SubstringParts};
use bindery_model::matching::MatchingRule::{CaseExactIa5Match, CaseExactMatch, CaseIgnoreIa5Match, CaseIgnoreMatch};
use bindery_model::schema::{AttrId, AttributeType, Schema};
use bindery_store::TreeId;

/// Up to this many candidates are tested directly, without reading further posting lists.
const DIRECT_TEST_MAX: u64 = 64;

/// The number of keys to read when estimating the size of a range.
const RANGE_SAMPLE_KEYS: usize = 256;

/// A range is left to the re-test if its size is unknown or exceeds this multiple of the smallest
/// list, because reading it visits every key.
const RANGE_RATIO_MAX: u64 = 8;

/// Deeper parts of a filter are left to the re-test. Ordering the members of each level looks at
/// all levels below it, which would take far longer.
const PLANNED_DEPTH_MAX: usize = 65;

/// The inputs of the planner.
pub struct Planner<'a> {
    /// The version being searched.
    pub view: &'a Published,
    pub schema: &'a Schema,
    pub indexes: &'a Indexes,
    /// The requester. An item is never exact if its attribute may be unsearchable in some entry.
    pub(crate) asker: &'a Asker<'a, Published>,
    /// The computed attributes. They are not stored, so an index on one would be empty.
    pub computed: Virtuals,
    /// The DNs that the filter compares `entryDN` with, sorted by key.
    pub named: &'a [NamedEntry],
    pub(crate) adjust: Option<&'a Adjust<'a>>,
}

/// Widens the plan for the stored values of an item to cover computed values too.
pub(crate) type Adjust<'a> = dyn Fn(&AttributeTest, &Assertion, Node) -> Result<Node, DirectoryError> + 'a;

/// A DN in a filter, and the entry that has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedEntry {
    /// The DN, normalised by distinguishedNameMatch.
    pub key: Vec<u8>,
    /// The id of the entry, or `None` if it does not exist.
    pub id: Option<u64>,
}

/// Plans `filter` over the whole directory. The caller checks the scope.
pub fn choose(planner: &Planner<'_>, filter: &ResolvedFilter) -> Result<Node, DirectoryError> {
    Ok(match planner.plan(filter, true, 0)? {
        Set::Of(node) => node,
        Set::AllBut(_) => Node::All { exact: false },
    })
}

/// A set, or the complement of one.
enum Set {
    Of(Node),
    AllBut(Node),
}

impl Planner<'_> {
    /// `depth` counts the changes between AND and OR above `filter`.
    fn plan(&self, filter: &ResolvedFilter, want: bool, depth: usize) -> Result<Set, DirectoryError> {
        match filter {
            _ if depth > PLANNED_DEPTH_MAX => Ok(Set::Of(Node::All { exact: false })),
            ResolvedFilter::Undefined => Ok(Set::Of(Node::Nothing)),
            ResolvedFilter::Not(inner) => self.plan(inner, !want, depth),
            ResolvedFilter::And(_) | ResolvedFilter::Or(_) => {
                let all_of = matches!(filter, ResolvedFilter::And(_)) == want;
                let mut sets = Vec::new();
                self.members(filter, want, (all_of, depth), &mut sets)?;
                Ok(Set::Of(if all_of { intersection(sets) } else { union(sets) }))
            }
            ResolvedFilter::Item { attribute, assertion } => {
                let mut node = self.item(attribute, assertion)?;
                if let Some(adjust) = self.adjust {
                    node = adjust(attribute, assertion, node)?;
                }
                Ok(match (want, node) {
                    (true, node) => Set::Of(node),
                    // An item that is True for every entry is False for none.
                    (false, Node::All { exact: true }) => Set::Of(Node::Nothing),
                    (false, Node::Nothing) => Set::Of(Node::All { exact: false }),
                    (false, node) if node.is_exact() => Set::AllBut(node),
                    (false, _) => Set::Of(Node::All { exact: false }),
                })
            }
        }
    }

    /// Flattens nested operators of the same kind into `out`, so that their members are ordered
    /// together.
    fn members(
        &self,
        filter: &ResolvedFilter,
        want: bool,
        (all_of, depth): (bool, usize),
        out: &mut Vec<Set>,
    ) -> Result<(), DirectoryError> {
        match filter {
            ResolvedFilter::And(members) if want == all_of => {
                members.iter().try_for_each(|member| self.members(member, want, (all_of, depth), out))
            }
            ResolvedFilter::Or(members) if want != all_of => {
                members.iter().try_for_each(|member| self.members(member, want, (all_of, depth), out))
            }
            ResolvedFilter::Not(inner) => self.members(inner, !want, (all_of, depth), out),
            other => {
                out.push(self.plan(other, want, depth + 1)?);
                Ok(())
            }
        }
    }

    fn item(&self, test: &AttributeTest, assertion: &Assertion) -> Result<Node, DirectoryError> {
        let unindexed = Node::All { exact: false };
        let Some(attribute) = test.named.and_then(|id| self.schema.attribute_by_id(id)) else {
            return Ok(unindexed);
        };
        if test.dn_attributes {
            return Ok(unindexed);
        }
        // An index ignores options: `(cn;lang-fr=x)` finds `cn: x` too.
        let certain = test.options.is_empty() && test.ids.iter().all(|id| self.asker.may_search_everywhere(*id));
        // RFC 4512 2.4.2: every entry has an objectClass.
        if certain && *assertion == Assertion::Present && self.schema.object_class_attribute() == Some(attribute.id) {
            return Ok(Node::All { exact: true });
        }
        let node = self.lookup(attribute, assertion)?.unwrap_or(unindexed);
        Ok(if certain { node } else { node.inexact() })
    }

    fn ready(&self, attribute: &AttributeType, types: IndexTypes) -> Option<TreeId> {
        self.indexes.ready(attribute.id, types)
    }

    fn key(
        &self,
        attribute: AttrId,
        kind: Kind,
        tree: TreeId,
        value: &[u8],
        exact: bool,
    ) -> Result<Node, DirectoryError> {
        let key = inline_key(kind, value);
        let (count, only) = match posting::peek(self.view, tree, &key)? {
            Peek::Empty => return Ok(Node::Nothing),
            Peek::One(id) => (1, Some(id)),
            Peek::Many(count) => (count, None),
        };
        Ok(Node::Key { attribute, kind, tree, key, count, only, exact })
    }

    fn range(
        &self,
        attribute: AttrId,
        kind: Kind,
        tree: TreeId,
        range: KeyRange,
        exact: bool,
    ) -> Result<Node, DirectoryError> {
        let count = posting::count_range(self.view, tree, &range, RANGE_SAMPLE_KEYS)?;
        Ok(if count.count == 0 && count.complete {
            Node::Nothing
        } else {
            Node::Range { attribute, kind, tree, range, count, exact }
        })
    }

    /// Plans an assertion on the indexes of `attribute`. Returns `None` if no index applies. Index
    /// keys come from the attribute's own matching rules, so they can hardly serve any other.
    fn lookup(&self, attribute: &AttributeType, assertion: &Assertion) -> Result<Option<Node>, DirectoryError> {
        let id = attribute.id;
        if let Some(computed) = self.computed.get(id) {
            let named = match assertion {
                Assertion::Equality { rule, key }
                    if computed == Virtual::EntryDn && attribute.equality == Some(*rule) =>
                {
                    self.named.binary_search_by(|named| named.key.cmp(key)).ok().map(|at| &self.named[at])
                }
                _ => None,
            };
            return Ok(named.map(|named| named.id.map_or(Node::Nothing, |id| Node::Entry { id })));
        }
        match assertion {
            Assertion::Present => {
                let Some(tree) = self.ready(attribute, IndexTypes::PRESENCE) else { return Ok(None) };
                self.key(id, Kind::Presence, tree, &[], true).map(Some)
            }
            Assertion::Certificate(_) | Assertion::Related { .. } => {
                Ok(self.lookup(attribute, &Assertion::Present)?.map(Node::inexact))
            }
            Assertion::Equality { rule, key } if attribute.equality == Some(*rule) => self.equal(attribute, key),
            // Logins that respect case use `(uid:caseExactMatch:=NAME)`.
            Assertion::Equality { rule: CaseExactMatch | CaseExactIa5Match, key }
                if key.is_ascii() && matches!(attribute.equality, Some(CaseIgnoreMatch | CaseIgnoreIa5Match)) =>
            {
                Ok(self.equal(attribute, &key.to_ascii_lowercase())?.map(Node::inexact))
            }
            Assertion::ObjectClass { class } => match self.schema.object_class_by_id(*class) {
                Some(class) => self.equal(attribute, class.oid.as_bytes()),
                None => Ok(None),
            },
            Assertion::GreaterOrEqual { rule, key } if attribute.ordering == Some(*rule) => {
                self.ordered(attribute, key, KeyRange::at_least)
            }
            Assertion::LessOrEqual { rule, key } if attribute.ordering == Some(*rule) => {
                self.ordered(attribute, key, KeyRange::at_most)
            }
            Assertion::Substrings { rule, parts } if attribute.substring == Some(*rule) => {
                self.substrings(attribute, parts)
            }
            Assertion::Approx { rule, words, key } if attribute.equality == Some(*rule) => {
                if words.is_empty() {
                    return self.equal(attribute, key);
                }
                // Equal values must match too (RFC 4511 4.5.1.7.6). The index finds them only
                // under rules by which equal values have the same words.
                let alike = rule.keeps_words().then(|| self.ready(attribute, IndexTypes::APPROX)).flatten();
                let Some(tree) = alike else { return Ok(None) };
                let mut sets = Vec::with_capacity(words.len());
                for word in words {
                    sets.push(Set::Of(self.key(id, Kind::Approx, tree, word, false)?));
                }
                Ok(Some(intersection(sets)))
            }
            _ => Ok(None),
        }
    }

    fn equal(&self, attribute: &AttributeType, key: &[u8]) -> Result<Option<Node>, DirectoryError> {
        let Some(tree) = self.ready(attribute, IndexTypes::EQUALITY) else { return Ok(None) };
        self.key(attribute.id, Kind::Equality, tree, key, true).map(Some)
    }

    fn ordered(
        &self,
        attribute: &AttributeType,
        bound: &[u8],
        range: impl Fn(Kind, &[u8]) -> KeyRange,
    ) -> Result<Option<Node>, DirectoryError> {
        let kind = ordering_kind(attribute);
        let ready = self.ready(attribute, IndexTypes::ORDERING).or_else(|| {
            // Both rules produce the same keys, so the equality index can serve ranges.
            (kind == Kind::Equality).then(|| self.ready(attribute, IndexTypes::EQUALITY)).flatten()
        });
        let Some(tree) = ready else { return Ok(None) };
        let exact = bound.len() <= ORDERED_MAX;
        self.range(attribute.id, kind, tree, range(kind, bound), exact).map(Some)
    }

    fn substrings(&self, attribute: &AttributeType, parts: &SubstringParts) -> Result<Option<Node>, DirectoryError> {
        let Some(tree) = self.ready(attribute, IndexTypes::SUBSTRING) else { return Ok(None) };
        let any: Vec<&[u8]> = parts.any.iter().map(Vec::as_slice).collect();
        let demand = grams::demand(parts.initial.as_deref(), &any, parts.last.as_deref());
        if demand.pieces.is_empty() {
            return Ok(None);
        }
        let (id, kind) = (attribute.id, Kind::Substring);
        let mut sets = Vec::with_capacity(demand.pieces.len());
        for piece in demand.pieces {
            sets.push(Set::Of(match piece {
                Piece::Key(key) => self.key(id, kind, tree, &key, demand.exact)?,
                Piece::Prefixes(prefixes) => {
                    let mut either = Vec::with_capacity(prefixes.len());
                    for prefix in prefixes {
                        let range = KeyRange::prefix(kind, &prefix);
                        either.push(Set::Of(self.range(id, kind, tree, range, demand.exact)?));
                    }
                    union(either)
                }
            }));
        }
        let found = intersection(sets);
        // Values too long to split into n-grams share one key, and are always candidates.
        let long = self.key(id, kind, tree, grams::LONG_KEY, false)?;
        Ok(Some(union(vec![Set::Of(found), Set::Of(long)])))
    }
}

fn is_worth_reading(node: &Node, smallest: u64) -> bool {
    match node {
        Node::Nothing | Node::Entry { .. } | Node::Computed { .. } => true,
        Node::All { .. } => false,
        // This reads at most one record per chunk of the smallest list.
        Node::Key { .. } => true,
        Node::Range { count, .. } => count.complete && count.count <= smallest.saturating_mul(RANGE_RATIO_MAX),
        Node::And { of, .. } => of.first().is_some_and(|first| is_worth_reading(first, smallest)),
        Node::Or { of, .. } => {
            of.iter().all(|member| is_worth_reading(member, smallest))
                && node.estimate() <= smallest.saturating_mul(RANGE_RATIO_MAX)
        }
    }
}

fn intersection(sets: Vec<Set>) -> Node {
    let mut exact = true;
    let mut of = Vec::with_capacity(sets.len());
    let mut without = Vec::new();
    for set in sets {
        match set {
            Set::Of(Node::Nothing) => return Node::Nothing,
            Set::Of(Node::All { exact: all }) => exact &= all,
            Set::Of(node) => of.push(node),
            // The re-test distinguishes False from Undefined.
            Set::AllBut(node) => {
                exact = false;
                without.push(node);
            }
        }
    }
    of.sort_by_key(Node::estimate);
    let Some(smallest) = of.first().map(Node::estimate) else { return Node::All { exact } };
    let terms = of.len() + without.len();
    let worth = |node: &Node| smallest > DIRECT_TEST_MAX && is_worth_reading(node, smallest);
    let mut first = true;
    of.retain(|node| std::mem::take(&mut first) || worth(node));
    without.retain(worth);
    let skipped = terms - of.len() - without.len();
    exact &= skipped == 0 && of.iter().all(Node::is_exact);
    if of.len() == 1 && without.is_empty() && skipped == 0 {
        let only = of.remove(0);
        return if exact || !only.is_exact() { only } else { only.inexact() };
    }
    Node::And { of, without, skipped, exact }
}

fn union(sets: Vec<Set>) -> Node {
    let mut of = Vec::with_capacity(sets.len());
    let mut all = None;
    for set in sets {
        match set {
            Set::Of(Node::Nothing) => {}
            Set::Of(Node::All { exact }) => all = Some(all.unwrap_or(false) | exact),
            Set::Of(node) => of.push(node),
            Set::AllBut(_) => all = Some(all.unwrap_or(false)),
        }
    }
    if let Some(exact) = all {
        return Node::All { exact };
    }
    match of.len() {
        0 => Node::Nothing,
        1 => of.remove(0),
        _ => {
            let exact = of.iter().all(Node::is_exact);
            Node::Or { of, exact }
        }
    }
}

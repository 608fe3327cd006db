//! Executes a plan by reading its posting lists, cheapest first.

use super::node::Node;
use crate::index::idset::{IdSet, Union};
use crate::index::posting::{self, PostingError};
use crate::index::range_cache::RangeCache;
use crate::tree::records::Published;
use crate::tree::tables::ID2ENTRY;

/// With at most this many candidates left, testing them is cheaper than reading another list.
const DIRECT_TEST_MAX: u64 = 16;

/// One execution may read `KEY_BUDGET_MIN` index keys (a few milliseconds), or the number of
/// entries divided by `KEY_BUDGET_DIVISOR` if that is more. Lists beyond the budget are skipped,
/// because testing entries can yield to other clients and reading an index cannot.
const KEY_BUDGET_MIN: u64 = 20_000;
const KEY_BUDGET_DIVISOR: u64 = 16;
/// Reading this many ids of a list costs as much as reading one key of a range.
const IDS_PER_KEY: u64 = 4096;

/// The state of one execution of a plan.
struct Reading<'a> {
    view: &'a Published,
    ranges: &'a RangeCache,
    from: u64,
    keys_left: u64,
    /// Whether the result may be a superset of the plan's set, as when the budget has run out.
    is_superset: bool,
}

/// Candidates of a plan.
pub(crate) struct Found {
    /// `None` for all entries.
    pub ids: Option<IdSet>,
    /// Whether the ids are exactly the plan's set. If not, the candidates must be re-tested.
    pub is_whole: bool,
}

fn key_budget(view: &Published) -> u64 {
    KEY_BUDGET_MIN.max(view.records(ID2ENTRY) / KEY_BUDGET_DIVISOR)
}

impl Node {
    /// Returns the candidates from id `from` upwards, or a superset of them.
    ///
    /// Chunks below `from` are not read, but the set may still contain some smaller ids.
    pub(crate) fn candidates(&self, view: &Published, ranges: &RangeCache, from: u64) -> Result<Found, PostingError> {
        let mut reading = Reading { view, ranges, from, keys_left: key_budget(view), is_superset: false };
        let ids = self.read(&mut reading)?;
        Ok(Found { ids, is_whole: !reading.is_superset })
    }

    /// Works like [`Node::candidates`] for the entries in `scope`. Reads no more keys than there
    /// are entries to test.
    pub(crate) fn candidates_within(
        &self,
        view: &Published,
        ranges: &RangeCache,
        from: u64,
        scope: IdSet,
    ) -> Result<Found, PostingError> {
        if scope.len() <= DIRECT_TEST_MAX {
            return Ok(Found { ids: Some(scope), is_whole: matches!(self, Node::All { .. }) });
        }
        let mut reading =
            Reading { view, ranges, from, keys_left: scope.len().min(key_budget(view)), is_superset: false };
        let ids = self.read_within(&mut reading, scope)?;
        Ok(Found { ids: Some(ids), is_whole: !reading.is_superset })
    }

    fn read(&self, reading: &mut Reading<'_>) -> Result<Option<IdSet>, PostingError> {
        let (view, from) = (reading.view, reading.from);
        match self {
            Node::Nothing => Ok(Some(IdSet::Empty)),
            Node::All { .. } => Ok(None),
            Node::Computed { ids, .. } => Ok(Some(IdSet::clone(ids))),
            Node::Entry { id } => Ok(Some(IdSet::One(*id))),
            Node::Key { only: Some(id), .. } => Ok(Some(IdSet::One(*id))),
            Node::Key { tree, key, count, .. } => match reading.keys_left.checked_sub(1 + count / IDS_PER_KEY) {
                None => {
                    (reading.keys_left, reading.is_superset) = (0, true);
                    Ok(None)
                }
                Some(left) => {
                    reading.keys_left = left;
                    posting::read(view, *tree, key, from).map(Some)
                }
            },
            // The search has resumed, so it will probably need this wide range again.
            Node::Range { tree, range, count, .. } if from > 0 && !count.complete => {
                let found = reading.ranges.read(view, (*tree, range), from, &mut reading.keys_left)?;
                reading.is_superset |= !found.as_ref().is_some_and(|found| found.is_exact);
                Ok(found.map(|found| found.ids))
            }
            Node::Range { tree, range, .. } => {
                let found = posting::read_range(view, *tree, range, from, &mut reading.keys_left)?;
                reading.is_superset |= found.is_none();
                Ok(found)
            }
            Node::Or { of, .. } => {
                let mut union = Union::default();
                for node in of {
                    let Some(found) = node.read(reading)? else { return Ok(None) };
                    union.add(&found);
                }
                Ok(Some(union.finish()))
            }
            Node::And { of, without, exact, .. } => {
                let mut set: Option<IdSet> = None;
                for node in of {
                    set = match set {
                        None => node.read(reading)?,
                        Some(set) if set.is_empty() || !exact && set.len() <= DIRECT_TEST_MAX => return Ok(Some(set)),
                        Some(set) => Some(node.read_within(reading, set)?),
                    };
                }
                let Some(mut set) = set else { return Ok(None) };
                for node in without {
                    if set.is_empty() || set.len() <= DIRECT_TEST_MAX {
                        break;
                    }
                    let was_superset = std::mem::take(&mut reading.is_superset);
                    let found = match node {
                        Node::Key { tree, key, only: None, .. } => Some(posting::read_within(view, *tree, key, &set)?),
                        node => node.read(reading)?,
                    };
                    // Subtracting a superset would drop matching entries.
                    if let (Some(found), false) = (found, reading.is_superset) {
                        set = set.and_not(&found);
                    }
                    reading.is_superset |= was_superset;
                }
                Ok(Some(set))
            }
        }
    }

    fn read_within(&self, reading: &mut Reading<'_>, within: IdSet) -> Result<IdSet, PostingError> {
        match self {
            Node::Key { tree, key, only: None, .. } => posting::read_within(reading.view, *tree, key, &within),
            node => Ok(match node.read(reading)? {
                Some(found) => within.and(&found),
                None => within,
            }),
        }
    }
}

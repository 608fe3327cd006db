//! Finds the window of a list view among the ids that an earlier request has sorted.
//!
//! An address book repeats its search whenever the user scrolls or types. Counting and sorting the
//! whole result again would take a hundred times as long as sending the window.

use super::list_view::{ListPosition, ListTarget, ListView};
use crate::access::Identity;
use crate::error::OpError;
use crate::index::idset::IdSet;
use crate::index::recent::BYTES_MAX;
use crate::search::order::Order;
use crate::search::request::SearchRequest;
use crate::state::reader_cache::{Ranking, RankingKey};
use crate::state::view::ReadView;
use std::hash::{Hash, Hasher};

/// More ids would not fit into the cache.
const RANKED_MAX: usize = BYTES_MAX / size_of::<u64>();

/// Anonymous clients share their rankings, so none of them may be able to cause a collision.
#[derive(Default)]
struct Digest(blake3::Hasher);

impl Hasher for Digest {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        self.0.finalize().as_bytes().first_chunk().map_or(0, |head| u64::from_le_bytes(*head))
    }
}

/// One request's access to the ranking of its search.
pub(super) struct Ranker {
    key: RankingKey,
    /// The number of entries that the request has sorted.
    sorted: usize,
}

impl Ranker {
    pub(super) fn new(view: &ReadView, request: &SearchRequest<'_>, identity: &Identity, order: &Order) -> Ranker {
        let SearchRequest { base, scope, filter, manage_dsa_it, aliases, subentries, .. } = request;
        let mut digest = Digest::default();
        // Not the filter's text: a malformed filter can have that of another.
        (filter, format!("{:?}", (base, scope, manage_dsa_it, aliases, subentries, order))).hash(&mut digest);
        Ranker { key: (view.reader(identity), digest.0.finalize()), sorted: 0 }
    }

    /// Returns whether the request is still on the version on which it began.
    pub(super) fn began_on(&self, view: &ReadView) -> bool {
        self.key.0.version == view.serial
    }

    /// Returns the position of the target and the entries around it, if they are all ranked.
    /// `is_smaller` tells whether an entry sorts before the target value.
    pub(super) fn window(
        &self,
        view: &ReadView,
        list: &ListView,
        mut is_smaller: impl FnMut(u64) -> Result<bool, OpError>,
    ) -> Result<Option<(ListPosition, IdSet)>, OpError> {
        let Some(kept) = view.caches.readers.rankings.find(|own| own.key == self.key) else { return Ok(None) };
        let (Ranking { count, leading }, mut failure) = (&kept.ids, None);
        let smaller = match list.target {
            ListTarget::Offset { .. } => 0,
            ListTarget::Value(_) => {
                leading.partition_point(|id| is_smaller(*id).map_err(|error| failure = Some(error)) == Ok(true))
            }
        };
        failure.map_or(Ok(()), Err)?;
        // If all of a partial ranking is smaller, this position is wrong. But then the window
        // reaches beyond the ranking too.
        let position = list.position(*count, smaller as u64);
        let ids = list.window(position).and_then(|own| leading.get(*own.start() as usize - 1..*own.end() as usize));
        Ok(ids.map(|ids| (position, IdSet::from_unsorted(ids.to_vec()))))
    }

    /// Records the next `ids` of a result that has `count` entries.
    pub(super) fn extend(&mut self, view: &ReadView, count: u64, ids: impl ExactSizeIterator<Item = u64>) {
        let (cache, before) = (&view.caches.readers.rankings, self.sorted);
        self.sorted += ids.len();
        let kept = cache.find(|own| own.key == self.key);
        let known = kept.as_ref().map_or(&[][..], |own| &own.ids.leading);
        // The cache may have dropped the beginning, or know more than this request.
        if (before..self.sorted.min(RANKED_MAX)).contains(&known.len()) {
            let leading = known[..before].iter().copied().chain(ids).take(RANKED_MAX).collect();
            cache.keep(self.key.clone(), Ranking { count, leading });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::order::SortKey;
    use crate::tests::search::Ask;
    use crate::tests::{ADMIN, Node};
    use bindery_model::filter::Filter;

    #[test]
    fn filters_with_the_same_text_share_no_ranking() {
        let node = Node::new();
        let order = Order::new(&[SortKey { attribute: "sn".into(), rule: None, reverse: false }], node.view().schema())
            .unwrap();
        let malformed = Filter::Equality { description: "uidNumber>".into(), value: "1".into() };
        let key = |request: &SearchRequest<'_>| Ranker::new(&node.view(), request, &ADMIN, &order).key.1;
        let ask = Ask { filter: &malformed.to_string(), ..Ask::default() };
        ask.with_request(|own| assert_ne!(key(own), key(&SearchRequest { filter: &malformed, ..*own })));
    }
}

//! A short list of attribute types that is tested for every row of an entry.

use crate::schema::AttrId;

/// A set of attribute types that most tested types are not in.
#[derive(Debug, Default)]
pub struct TypeSet {
    ids: Vec<AttrId>,
    /// The bits of all `ids`. The presets hide many types from ordinary users. For most other
    /// types, the mask spares the walk through that list.
    mask: u64,
}

fn bit(AttrId(id): AttrId) -> u64 {
    1 << (id % u64::BITS)
}

impl TypeSet {
    /// Replaces the content, and keeps the allocation.
    pub fn assign(&mut self, ids: impl IntoIterator<Item = AttrId>) {
        self.ids.clear();
        self.ids.extend(ids);
        self.mask = self.ids.iter().fold(0, |mask, id| mask | bit(*id));
    }

    #[inline(always)]
    pub fn contains(&self, id: AttrId) -> bool {
        self.mask & bit(id) != 0 && self.ids.contains(&id)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_set_holds_exactly_the_last_types_assigned(
            lists in prop::collection::vec(prop::collection::vec((0..200_u32).prop_map(AttrId), 0..30), 1..4),
        ) {
            let mut set = TypeSet::default();
            for list in lists {
                set.assign(list.iter().copied());
                for id in (0..200).map(AttrId) {
                    prop_assert_eq!(set.contains(id), list.contains(&id));
                }
            }
        }
    }
}

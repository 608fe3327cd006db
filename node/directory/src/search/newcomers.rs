//! Makes sure that a replica first hears of each entry as a new one.
//!
//! The feed sends several modifications of an entry as one. The last of them does not show that an
//! earlier one has brought the entry into the result. And if the history does not tell whether an
//! entry was in the result, the feed withdraws it until a later record.

use super::feed::Update;
use std::collections::BTreeSet;

/// Takes about 4 KiB per search. Beyond it, every entry counts as new. Clients must cope with that
/// anyway, because a refresh sends changed entries as new ones.
const IDS_MAX: usize = 256;

/// The entries that one replica may lack, although a later record says that they were in its
/// result. No such record is left at the end of the history, so the caller should start afresh.
#[derive(Debug, Default)]
pub struct Newcomers {
    ids: BTreeSet<u64>,
    has_overflowed: bool,
}

impl Newcomers {
    /// Returns what to send for an `update` of the entry `id`. That is never `Postponed`.
    pub fn settle<'a>(&mut self, id: u64, update: Update<'a>) -> Update<'a> {
        match update {
            Update::Postponed => {
                self.insert(id);
                Update::None
            }
            Update::Left { .. } => {
                self.insert(id);
                update
            }
            Update::Present { attributes, is_new } => {
                Update::Present { attributes, is_new: self.ids.remove(&id) || self.has_overflowed || is_new }
            }
            other => other,
        }
    }

    fn insert(&mut self, id: u64) {
        if self.ids.len() < IDS_MAX {
            self.ids.insert(id);
        } else {
            self.has_overflowed = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_postponed_entry_is_new_once_and_none_is_forgotten_beyond_the_limit() {
        let is_new = |newcomers: &mut Newcomers, id| {
            let modified = || Update::Present { attributes: &[], is_new: false };
            newcomers.settle(id, modified()) != modified()
        };
        let mut newcomers = Newcomers::default();
        assert_eq!(newcomers.settle(7, Update::Postponed), Update::None);
        assert_eq!([8, 7, 7].map(|id| is_new(&mut newcomers, id)), [false, true, false]);
        let many = 0..2 * IDS_MAX as u64;
        many.clone().for_each(|id| assert_eq!(newcomers.settle(id, Update::Postponed), Update::None));
        assert_eq!(newcomers.ids.len(), IDS_MAX);
        assert!(many.into_iter().all(|id| is_new(&mut newcomers, id)));
    }
}

//! Remembers lookups that one request repeats for many of its entries.

use std::cell::{Cell, RefCell};

/// Most requests end before this many lookups, and need not allocate any slots.
const LOOKUPS_SKIPPED: usize = 16;
/// Few, because no budget covers the results.
const SLOTS: usize = 128;

/// The last key that came to a slot, and its result once it has come twice in a row. The groups
/// of a single person never repeat, so a login copies none of them.
type Slot<Q, V> = Option<((u64, Q), Option<V>)>;

/// Answers to questions `Q` about entries, for one version of the directory.
pub(crate) struct Memo<Q, V> {
    lookups: Cell<usize>,
    slots: RefCell<Vec<Slot<Q, V>>>,
}

impl<Q, V> Default for Memo<Q, V> {
    fn default() -> Self {
        Memo { lookups: Cell::default(), slots: RefCell::default() }
    }
}

impl<Q: PartialEq, V: Clone> Memo<Q, V> {
    /// Answers `question` about the entry `id`. `find` must not use this memo.
    pub(crate) fn get_or_find<E>(&self, id: u64, question: Q, find: impl FnOnce() -> Result<V, E>) -> Result<V, E> {
        if self.lookups.replace(self.lookups.get() + 1) < LOOKUPS_SKIPPED {
            return find();
        }
        let (key, mut slots) = ((id, question), self.slots.borrow_mut());
        slots.resize_with(SLOTS, || None);
        match &mut slots[(id % SLOTS as u64) as usize] {
            Some((own, Some(known))) if *own == key => Ok(known.clone()),
            Some((own, unknown)) if *own == key => Ok(unknown.insert(find()?).clone()),
            slot => {
                *slot = Some((key, None));
                find()
            }
        }
    }
}

#[test]
fn a_memo_saves_repeated_lookups_and_tells_the_keys_of_a_slot_apart() {
    let (memo, finds) = (Memo::default(), Cell::new(0));
    let check = |(id, question): (u64, char)| {
        let find = || {
            finds.set(finds.get() + 1);
            Ok::<_, ()>((id, question))
        };
        assert_eq!(memo.get_or_find(id, question, find), Ok((id, question)));
    };
    (0..3).map(|id| (id, 'a')).cycle().take(1_000).for_each(check);
    assert_eq!(finds.get(), LOOKUPS_SKIPPED + 2 * 3);
    [(0, 'b'), (SLOTS as u64, 'b'), (0, 'a')].into_iter().flat_map(|key| [key; 3]).for_each(check);
}

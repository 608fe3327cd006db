//! Checks the history of one register with Wing and Gong's search and Lowe's memoisation. The
//! crate `porcupine-rs` has the same algorithm, but brings a benchmark framework with it.

use std::collections::HashSet;

/// An operation with its result. A register starts at 0.
#[derive(Clone, Copy, Debug)]
pub enum Effect {
    Read(u64),
    Write(u64),
    /// A compare-and-set from the first value to the second.
    Swap(u64, u64),
    /// A compare-and-set that did not find this value.
    Mismatch(u64),
}

impl Effect {
    /// Returns the next value, or `None` if this result is impossible for `value`.
    fn after(self, value: u64) -> Option<u64> {
        match self {
            Effect::Read(seen) => (seen == value).then_some(value),
            Effect::Write(new) => Some(new),
            Effect::Swap(expected, new) => (expected == value).then_some(new),
            Effect::Mismatch(expected) => (expected != value).then_some(value),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Operation {
    pub effect: Effect,
    pub began_us: u64,
    pub ended_us: u64,
}

/// Searches for an order that respects real time and explains every result. The error is the
/// operation at which the longest attempt got stuck.
pub fn check(mut history: Vec<Operation>) -> Result<(), Operation> {
    history.sort_by_key(|operation| operation.ended_us);
    let mut stack = vec![(vec![0u64; history.len().div_ceil(64)], 0)];
    let (mut visited, mut furthest) = (HashSet::new(), 0);
    while let Some((placed, value)) = stack.pop() {
        let open = (0..history.len()).filter(|at| (placed[at / 64] >> (at % 64)) & 1 == 0);
        let Some(first) = open.clone().next() else { return Ok(()) };
        furthest = furthest.max(first);
        // The operation that ended first is the likeliest, so it goes on top of the stack.
        for at in open.rev().filter(|at| history[*at].began_us <= history[first].ended_us) {
            let Some(value) = history[at].effect.after(value) else { continue };
            let mut placed = placed.clone();
            placed[at / 64] |= 1 << (at % 64);
            if visited.insert((placed.clone(), value)) {
                stack.push((placed, value));
            }
        }
    }
    Err(history[furthest])
}

#[test]
fn only_linearizable_histories_pass() {
    use Effect::*;
    let passes = |history: &[(Effect, u64, u64)]| {
        check(history.iter().map(|&(effect, began_us, ended_us)| Operation { effect, began_us, ended_us }).collect())
            .is_ok()
    };
    assert!(passes(&[(Write(1), 0, 9), (Read(0), 1, 2), (Read(1), 3, 4)]));
    assert!(passes(&[(Write(1), 0, 3), (Write(2), 1, 4), (Read(1), 5, 6)]));
    assert!(passes(&[(Swap(0, 1), 0, 5), (Mismatch(0), 1, 2)]));
    assert!(!passes(&[(Write(1), 0, 1), (Read(0), 2, 3)]), "a stale read");
    assert!(!passes(&[(Read(1), 0, 1), (Write(1), 2, 3)]), "a read from the future");
    assert!(!passes(&[(Write(1), 0, 9), (Read(1), 1, 2), (Read(0), 3, 4)]), "a write that was undone");
    assert!(!passes(&[(Swap(0, 1), 0, 5), (Swap(0, 2), 0, 5)]), "two winners");
    assert!(!passes(&[(Write(1), 0, 1), (Mismatch(1), 2, 3)]), "a wrong refusal");
    assert!(!passes(&[(Write(1), 0, 9), (Read(1), 1, 2), (Write(2), 3, 4), (Read(1), 5, 6)]), "a repeated write");
    let writes: Vec<_> = (1..=200).map(|n| (Write(n), n, n + 3)).collect();
    assert!(passes(&[&writes[..], &[(Read(197), 300, 301)]].concat()));
    assert!(!passes(&[&writes[..], &[(Read(196), 300, 301)]].concat()));
}

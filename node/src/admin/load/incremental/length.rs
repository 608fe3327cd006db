//! Chooses the number of entries in a block from the time that earlier blocks took.
//!
//! Other writes wait while a block is applied. An entry costs several times as much once the
//! indexes exceed the page cache, so no fixed length suits both small and large directories. Short
//! blocks share fewer pages and slow the load, so they are used only while others write.

use std::time::Duration;

use bindery_directory::command::ENTRIES_MAX;

/// How long a block may delay other writes.
const DELAY_TARGET: Duration = Duration::from_millis(200);
/// The length of the first blocks, which often meet a cold cache. No later limit is lower, so that
/// a load also progresses on a machine that misses the target with any length.
const ENTRIES_MIN: usize = 64;
/// One quick block may have been luck, so the next one is at most this many times as long.
const GROWTH_MAX: usize = 4;
/// A block may leave its index changes to the next ones, so it can look cheaper than it is. The
/// average cost therefore covers about this many blocks.
const AVERAGED_BLOCKS: u32 = 8;
/// After another write, blocks stay short until they have taken this long in total. Rarer writes
/// do not justify a slower load.
const SHORT_AFTER_WRITE: Duration = Duration::from_secs(30);
/// Likewise at the start, when the load does not know yet whether others write.
const SHORT_AT_START: Duration = Duration::from_secs(1);
/// The most that one block counts towards those times. Writes that arrive during a block show only
/// with the next one, so a single slow block must not use them up.
const COUNTED_MAX: Duration = Duration::from_millis(500);

/// The limit on the entries of the next block.
#[derive(Debug, Clone, Copy)]
pub struct Length {
    /// The number of entries that meets the target.
    fitting: usize,
    /// Stands for the syncs and round trips, which a shorter block would not avoid.
    fastest: Duration,
    /// The entries of recent blocks, and their time beyond the fastest. Older blocks weigh less.
    recent: (usize, Duration),
    /// The log index of the last block. A gap reveals a write through any node.
    last_index: Option<u64>,
    short_for: Duration,
}

impl Default for Length {
    fn default() -> Length {
        Length {
            fitting: ENTRIES_MIN,
            fastest: Duration::MAX,
            recent: (0, Duration::ZERO),
            last_index: None,
            short_for: SHORT_AT_START,
        }
    }
}

impl Length {
    pub fn entries(self) -> usize {
        if self.spares_writes() { self.fitting } else { ENTRIES_MAX }
    }

    /// Returns whether others write, or may do so for all that the load knows.
    pub fn spares_writes(self) -> bool {
        !self.short_for.is_zero()
    }

    /// Returns the limit after a block of `entries` has been committed at log index `index`, and
    /// applied, in `took`.
    pub fn after(self, entries: usize, index: u64, took: Duration) -> Length {
        let fastest = self.fastest.min(took);
        let (old_entries, old_cost) = self.recent;
        let recent = (
            old_entries - old_entries / AVERAGED_BLOCKS as usize + entries,
            old_cost - old_cost / AVERAGED_BLOCKS + (took - fastest),
        );
        let by_last = scaled(entries, took, fastest + DELAY_TARGET);
        let fitting = by_last.min(scaled(recent.0, recent.1, DELAY_TARGET)).min(entries * GROWTH_MAX);
        let others_wrote = self.last_index.is_some_and(|last| index.saturating_sub(last) > 1);
        let left = self.short_for.saturating_sub(took.min(COUNTED_MAX));
        Length {
            fitting: fitting.clamp(ENTRIES_MIN, ENTRIES_MAX),
            fastest,
            recent,
            last_index: Some(index),
            short_for: if others_wrote { SHORT_AFTER_WRITE } else { left },
        }
    }
}

/// Returns how many entries fit into `target`, if `entries` take `time`.
fn scaled(entries: usize, time: Duration, target: Duration) -> usize {
    usize::try_from(entries as u128 * target.as_micros() / time.as_micros().max(1)).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a block takes, and how many other writes precede it.
    #[derive(Clone, Copy)]
    struct Conditions {
        fixed_ms: u64,
        entry_us: u64,
        others: u64,
    }

    const CACHED: Conditions = Conditions { fixed_ms: 1, entry_us: 100, others: 1 };
    const UNCACHED: Conditions = Conditions { entry_us: 2_000, ..CACHED };

    fn run(length: Length, blocks: usize, given: Conditions) -> Length {
        (0..blocks).fold(length, |length, _| {
            let took = Duration::from_micros(given.fixed_ms * 1_000 + given.entry_us * length.entries() as u64);
            length.after(length.entries(), length.last_index.unwrap_or(0) + given.others + 1, took)
        })
    }

    #[test]
    fn cheap_entries_fill_a_block_after_two_steps() {
        assert_eq!([0, 1, 2].map(|blocks| run(Length::default(), blocks, CACHED).entries()), [64, 256, ENTRIES_MAX]);
    }

    #[test]
    fn the_length_follows_the_cost_of_an_entry() {
        let uncached = run(run(Length::default(), 5, CACHED), 1, UNCACHED);
        assert_eq!(uncached.entries(), 103);
        assert_eq!([1, 10, 11].map(|blocks| run(uncached, blocks, CACHED).entries()), [324, 971, ENTRIES_MAX]);
    }

    #[test]
    fn blocks_are_short_only_while_others_write() {
        let quiet = Conditions { others: 0, ..UNCACHED };
        let alone = run(Length::default(), 4, quiet);
        assert_eq!(alone.entries(), ENTRIES_MAX);
        let shared = run(alone, 1, UNCACHED);
        assert_eq!([0, 80, 100].map(|blocks| run(shared, blocks, quiet).entries()), [121, 163, ENTRIES_MAX]);
    }

    #[test]
    fn a_slow_first_block_does_not_hide_other_writes() {
        assert_eq!(Length::default().after(ENTRIES_MIN, 1, Duration::from_secs(5)).entries(), 66);
    }

    #[test]
    fn one_cheap_block_among_costly_ones_changes_little() {
        let costly = run(run(Length::default(), 1, CACHED), 30, UNCACHED);
        assert_eq!([costly.entries(), run(costly, 1, CACHED).entries()], [103, 118]);
    }

    #[test]
    fn a_distant_leader_does_not_shorten_blocks() {
        assert_eq!(run(Length::default(), 10, Conditions { fixed_ms: 400, ..CACHED }).entries(), ENTRIES_MAX);
    }

    #[test]
    fn extreme_times_stay_within_the_limits() {
        let quick = Length::default().after(ENTRIES_MAX, 1, Duration::ZERO);
        assert_eq!(quick.entries(), ENTRIES_MAX);
        assert_eq!(quick.after(ENTRIES_MAX, 3, Duration::from_secs(60)).entries(), ENTRIES_MIN);
    }
}

//! Counts LDAP operations by result and latency. The counters are on the hot path, so they are
//! sharded by thread and summed on demand.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bindery_wire::result_code::ResultCode;
use bindery_wire::tag::ResponseTag;

/// Enough for most threads to have their own shard. Sharing one is slower, but still correct.
const SHARDS: usize = 16;
/// The registered result codes are below this one. It takes the count of `noOperation`, and higher
/// codes are counted as `other`.
const NO_OPERATION_SLOT: u32 = 124;
const CODES: usize = NO_OPERATION_SLOT as usize + 1;
/// The upper bounds of the histogram buckets range from 2^4 to 2^24 microseconds (16 us to 17 s).
const FIRST_BOUND_LOG2: u32 = 4;
/// The number of histogram buckets, including the unbounded last one.
pub const BUCKETS: usize = 22;

/// An LDAP operation that has a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Operation {
    Bind,
    Search,
    Compare,
    Add,
    Delete,
    Modify,
    ModifyDn,
    Extended,
}

impl Operation {
    pub const ALL: [Operation; 8] = [
        Operation::Bind,
        Operation::Search,
        Operation::Compare,
        Operation::Add,
        Operation::Delete,
        Operation::Modify,
        Operation::ModifyDn,
        Operation::Extended,
    ];

    /// Returns the operation whose response has this tag.
    pub fn answered_by(tag: ResponseTag) -> Operation {
        match tag {
            ResponseTag::Bind => Operation::Bind,
            ResponseTag::SearchDone => Operation::Search,
            ResponseTag::Compare => Operation::Compare,
            ResponseTag::Add => Operation::Add,
            ResponseTag::Delete => Operation::Delete,
            ResponseTag::Modify => Operation::Modify,
            ResponseTag::ModifyDn => Operation::ModifyDn,
            ResponseTag::Extended => Operation::Extended,
        }
    }

    /// Returns the name used in metrics, logs and tables.
    pub fn name(self) -> &'static str {
        match self {
            Operation::Bind => "bind",
            Operation::Search => "search",
            Operation::Compare => "compare",
            Operation::Add => "add",
            Operation::Delete => "delete",
            Operation::Modify => "modify",
            Operation::ModifyDn => "modifydn",
            Operation::Extended => "extended",
        }
    }
}

/// The counters for one type of operation.
struct Counters {
    by_code: [AtomicU64; CODES],
    by_time: [AtomicU64; BUCKETS],
    time_ns: AtomicU64,
}

/// The counters of one or a few threads. A shard is aligned to two cache lines to avoid false
/// sharing, because CPUs prefetch lines in pairs.
#[repr(align(128))]
struct Shard {
    operations: [Counters; Operation::ALL.len()],
    entries: AtomicU64,
}

/// The operation counters of a node.
pub struct Operations {
    shards: Box<[Shard]>,
    unindexed: AtomicU64,
    pauses: AtomicU64,
}

fn zeros<const N: usize>() -> [AtomicU64; N] {
    std::array::from_fn(|_| AtomicU64::new(0))
}

impl Default for Operations {
    fn default() -> Operations {
        let counters = || Counters { by_code: zeros(), by_time: zeros(), time_ns: AtomicU64::new(0) };
        let shard = || Shard { operations: std::array::from_fn(|_| counters()), entries: AtomicU64::new(0) };
        let shards = (0..SHARDS).map(|_| shard()).collect();
        Operations { shards, unindexed: AtomicU64::new(0), pauses: AtomicU64::new(0) }
    }
}

impl Operations {
    /// Counts a response. This takes a few mostly uncontended atomic additions, and neither locks
    /// nor allocates.
    pub fn answered(&self, operation: Operation, code: ResultCode, took: Duration) {
        let counters = &self.shard().operations[operation as usize];
        let slot = match code {
            ResultCode(code @ ..NO_OPERATION_SLOT) => code,
            ResultCode::NO_OPERATION => NO_OPERATION_SLOT,
            _ => ResultCode::OTHER.0,
        };
        counters.by_code[slot as usize].fetch_add(1, Ordering::Relaxed);
        counters.by_time[bucket(took)].fetch_add(1, Ordering::Relaxed);
        counters.time_ns.fetch_add(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Counts the entries that a search returned.
    pub fn sent(&self, entries: u64) {
        self.shard().entries.fetch_add(entries, Ordering::Relaxed);
    }

    /// Counts a search that an index would have helped.
    pub fn unindexed(&self) {
        self.unindexed.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a pause that a long search makes for other requests.
    pub fn paused(&self) {
        self.pauses.fetch_add(1, Ordering::Relaxed);
    }

    fn shard(&self) -> &Shard {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        thread_local! {
            static SHARD_INDEX: Cell<usize> = Cell::new(NEXT.fetch_add(1, Ordering::Relaxed) % SHARDS);
        }
        &self.shards[SHARD_INDEX.with(Cell::get)]
    }

    /// Sums the counters of all shards.
    pub fn totals(&self) -> Totals {
        let sum = |counter: &dyn Fn(&Shard) -> u64| self.shards.iter().map(counter).sum::<u64>();
        let of = |operation: Operation| {
            let at = operation as usize;
            let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
            OperationTotals {
                operation,
                by_code: (0..NO_OPERATION_SLOT)
                    .map(ResultCode)
                    .chain([ResultCode::NO_OPERATION])
                    .enumerate()
                    .map(|(slot, code)| (code, sum(&|shard| load(&shard.operations[at].by_code[slot]))))
                    .filter(|(_, count)| *count > 0)
                    .collect(),
                by_time: std::array::from_fn(|bucket| sum(&|shard| load(&shard.operations[at].by_time[bucket]))),
                time: Duration::from_nanos(sum(&|shard| load(&shard.operations[at].time_ns))),
            }
        };
        Totals {
            operations: Operation::ALL.map(of).into(),
            entries: sum(&|shard| shard.entries.load(Ordering::Relaxed)),
            unindexed: self.unindexed.load(Ordering::Relaxed),
            pauses: self.pauses.load(Ordering::Relaxed),
        }
    }
}

/// Returns the first bucket whose upper bound is at least `took`.
fn bucket(took: Duration) -> usize {
    let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
    let log2 = us.saturating_sub(1).checked_ilog2().map_or(0, |log2| log2 + 1);
    (log2.saturating_sub(FIRST_BOUND_LOG2) as usize).min(BUCKETS - 1)
}

/// Returns the upper bound of a bucket in seconds, or `None` for the last bucket.
pub fn bound_s(bucket: usize) -> Option<f64> {
    (bucket < BUCKETS - 1).then(|| f64::from(1_u32 << (bucket as u32 + FIRST_BOUND_LOG2)) / 1e6)
}

/// The counters summed over all threads.
#[derive(Debug, Clone, PartialEq)]
pub struct Totals {
    /// One for each operation, in the order of [`Operation::ALL`].
    pub operations: Vec<OperationTotals>,
    /// The number of entries that searches returned.
    pub entries: u64,
    /// The number of searches that an index would have helped.
    pub unindexed: u64,
    /// How often long searches have paused for other requests.
    pub pauses: u64,
}

/// The totals for one type of operation.
#[derive(Debug, Clone, PartialEq)]
pub struct OperationTotals {
    pub operation: Operation,
    /// The non-zero response counts, in ascending order of result code.
    pub by_code: Vec<(ResultCode, u64)>,
    /// The response count per latency bucket, not cumulative. See [`bound_s`].
    pub by_time: [u64; BUCKETS],
    /// The sum of all latencies.
    pub time: Duration,
}

impl OperationTotals {
    /// Returns the number of responses.
    pub fn count(&self) -> u64 {
        self.by_time.iter().sum()
    }

    /// Returns the number of error responses.
    pub fn refused(&self) -> u64 {
        let good = [ResultCode::SUCCESS, ResultCode::COMPARE_TRUE, ResultCode::COMPARE_FALSE, ResultCode::REFERRAL];
        self.by_code.iter().filter(|(code, _)| !good.contains(code)).map(|(_, count)| count).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_upper_bounds_are_inclusive() {
        for us in [0, 1, 15, 16, 17, 32, 33, 1_000, 1 << 24, (1 << 24) + 1, u64::MAX] {
            let bucket = bucket(Duration::from_micros(us));
            let seconds = us as f64 / 1e6;
            assert!(bound_s(bucket).is_none_or(|bound| seconds <= bound), "{us} us in bucket {bucket}");
            let before = bucket.checked_sub(1).and_then(bound_s);
            assert!(before.is_none_or(|bound| seconds > bound), "{us} us in bucket {bucket}");
        }
    }

    #[test]
    fn totals_include_all_threads() {
        let operations = Operations::default();
        std::thread::scope(|scope| {
            for _ in 0..2 * SHARDS {
                scope.spawn(|| {
                    operations.answered(Operation::Search, ResultCode::SUCCESS, Duration::from_millis(1));
                    operations.answered(Operation::Bind, ResultCode(4_096), Duration::from_secs(60));
                    operations.answered(Operation::Add, ResultCode::NO_OPERATION, Duration::ZERO);
                    operations.sent(3);
                });
            }
        });
        let totals = operations.totals();
        let threads = 2 * SHARDS as u64;
        let search = &totals.operations[Operation::Search as usize];
        assert_eq!(search.by_code, [(ResultCode::SUCCESS, threads)]);
        assert_eq!((search.count(), search.time), (threads, Duration::from_millis(threads)));
        assert_eq!(totals.operations[Operation::Bind as usize].by_code, [(ResultCode::OTHER, threads)]);
        assert_eq!(totals.operations[Operation::Add as usize].by_code, [(ResultCode::NO_OPERATION, threads)]);
        assert_eq!(totals.entries, 3 * threads);
    }
}

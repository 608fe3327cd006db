//! Tracks expensive searches by the shape of their filter, such as `(description=?)`. A shape
//! contains no attribute values.

use std::time::{Duration, Instant};

use bindery_model::filter::Filter;
use parking_lot::Mutex;

use super::cost::SearchCost;
use crate::host::log_text::cut;

/// The maximum number of shapes. The least recently seen one is evicted first.
const SHAPES_MAX: usize = 64;
/// Longer filters are truncated.
const SHAPE_BYTES_MAX: usize = 256;
const SLOW_THRESHOLD: Duration = Duration::from_millis(500);
/// How long a shape is reported as unindexed, so that the warning clears once the searches stop.
const UNINDEXED_TTL: Duration = Duration::from_secs(86_400);
/// A shape is logged when it is first seen, and then at most once per interval.
const LOG_INTERVAL: Duration = Duration::from_secs(600);

/// Statistics for the searches whose filters differ only in their values.
#[derive(Debug, Clone)]
pub struct Shape {
    pub filter: String,
    pub searches: u64,
    /// The number of searches that examined far more entries than they returned. Reported as zero
    /// once the last of them is a day old.
    pub unindexed: u64,
    pub time: Duration,
    pub cost: SearchCost,
    last: Instant,
    last_unindexed: Option<Instant>,
    last_logged: Instant,
}

/// The shapes of recent expensive searches.
#[derive(Default)]
pub struct SlowSearches(Mutex<Vec<Shape>>);

impl SlowSearches {
    /// Records a search if it was slow or unindexed. For a cheap search, this takes two
    /// comparisons.
    pub fn record(&self, filter: &Filter, cost: SearchCost, took: Duration) {
        if took < SLOW_THRESHOLD && !cost.is_unindexed() {
            return;
        }
        let filter = cut(filter.map_values(&|_, _| b"?".to_vec()).to_string(), SHAPE_BYTES_MAX);
        // The client chooses the attribute names, and any program may print them.
        let filter = bindery_ctl::output::escaped(&filter);
        if self.count(&filter, cost, took, Instant::now()) {
            let ms = took.as_millis() as u64;
            let SearchCost { entries, candidates, .. } = cost;
            if cost.is_unindexed() {
                tracing::warn!(%filter, candidates, entries, ms, "unindexed search; see \"bindery explain\"");
            } else {
                tracing::warn!(%filter, candidates, entries, ms, "a slow search");
            }
        }
    }

    /// Adds a search to its shape, and returns whether the shape should be logged now.
    fn count(&self, filter: &str, cost: SearchCost, took: Duration, now: Instant) -> bool {
        let mut shapes = self.0.lock();
        let at = shapes.iter().position(|shape| shape.filter == filter).unwrap_or_else(|| {
            if shapes.len() == SHAPES_MAX {
                let oldest = (0..shapes.len()).min_by_key(|at| shapes[*at].last).expect("the list is full");
                shapes.swap_remove(oldest);
            }
            shapes.push(Shape {
                filter: filter.to_owned(),
                searches: 0,
                unindexed: 0,
                time: Duration::ZERO,
                cost: SearchCost::default(),
                last: now,
                last_unindexed: None,
                last_logged: now,
            });
            shapes.len() - 1
        });
        let shape = &mut shapes[at];
        shape.searches += 1;
        if cost.is_unindexed() {
            shape.unindexed += 1;
            shape.last_unindexed = Some(now);
        }
        shape.time += took;
        shape.cost.entries += cost.entries;
        shape.cost.candidates += cost.candidates;
        shape.last = now;
        let should_log = shape.searches == 1 || now.duration_since(shape.last_logged) >= LOG_INTERVAL;
        if should_log {
            shape.last_logged = now;
        }
        should_log
    }

    /// Forgets the unindexed shapes that test an attribute whose name `is_indexed` now.
    pub fn forget_unindexed(&self, is_indexed: impl Fn(&str) -> bool) {
        let is_helped = |filter: &str| filter.split(['(', '=', '<', '>', '~', ':', ';']).any(&is_indexed);
        self.0.lock().retain(|shape| shape.unindexed == 0 || !is_helped(&shape.filter));
    }

    /// Returns the shapes in descending order of total time.
    pub fn shapes(&self) -> Vec<Shape> {
        self.shapes_at(Instant::now())
    }

    fn shapes_at(&self, now: Instant) -> Vec<Shape> {
        let mut shapes = self.0.lock().clone();
        let is_over = |shape: &&mut Shape| shape.last_unindexed.is_some_and(|last| now - last >= UNINDEXED_TTL);
        shapes.iter_mut().filter(is_over).for_each(|shape| shape.unindexed = 0);
        shapes.sort_by_key(|shape| std::cmp::Reverse(shape.time));
        shapes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COSTLY: SearchCost = SearchCost { entries: 1, candidates: 5_000, sorted: 0 };

    #[test]
    fn searches_are_grouped_by_shape() {
        let slow_searches = SlowSearches::default();
        for value in ["a", "b"] {
            let filter = Filter::parse(&format!("(&(sn={value})(description=*{value}*))")).unwrap();
            slow_searches.record(&filter, COSTLY, Duration::from_millis(5));
            slow_searches.record(
                &filter,
                SearchCost { entries: 1, candidates: 1, sorted: 0 },
                Duration::from_millis(5),
            );
        }
        let shapes = slow_searches.shapes();
        assert_eq!(shapes.len(), 1);
        assert_eq!(shapes[0].filter, "(&(sn=?)(description=*?*))");
        assert_eq!((shapes[0].searches, shapes[0].unindexed, shapes[0].cost.candidates), (2, 2, 10_000));
    }

    #[test]
    fn the_unindexed_count_expires_after_a_day() {
        let (slow_searches, start) = (SlowSearches::default(), Instant::now());
        slow_searches.count("(a=?)", COSTLY, SLOW_THRESHOLD, start);
        slow_searches.count(
            "(a=?)",
            SearchCost { entries: 1, candidates: 1, sorted: 0 },
            SLOW_THRESHOLD,
            start + UNINDEXED_TTL / 2,
        );
        let unindexed = |after: Duration| slow_searches.shapes_at(start + after)[0].unindexed;
        assert_eq!((unindexed(UNINDEXED_TTL / 2), unindexed(UNINDEXED_TTL)), (1, 0));
    }

    #[test]
    fn the_least_recently_seen_shape_is_evicted() {
        let slow_searches = SlowSearches::default();
        let start = Instant::now();
        for at in 0..SHAPES_MAX as u64 {
            assert!(slow_searches.count(
                &format!("(a{at}=?)"),
                COSTLY,
                SLOW_THRESHOLD,
                start + Duration::from_secs(at)
            ));
        }
        let later = start + Duration::from_secs(100);
        assert!(!slow_searches.count("(a0=?)", COSTLY, SLOW_THRESHOLD, later), "already logged");
        assert!(slow_searches.count("(new=?)", COSTLY, SLOW_THRESHOLD, later));
        let shapes = slow_searches.shapes();
        assert_eq!(shapes.len(), SHAPES_MAX);
        assert!(shapes.iter().any(|shape| shape.filter == "(a0=?)"));
        assert!(!shapes.iter().any(|shape| shape.filter == "(a1=?)"));
        assert!(slow_searches.count("(a0=?)", COSTLY, SLOW_THRESHOLD, later + LOG_INTERVAL));
    }
}

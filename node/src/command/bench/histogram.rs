//! A fixed-size latency histogram with a resolution of about 3%.

/// Buckets per power of two.
const STEPS: u64 = 32;
const STEP_BITS: u32 = STEPS.trailing_zeros();
/// Covers at least 2^40 microseconds, or twelve days.
const BUCKETS: usize = 41 * STEPS as usize;

/// Counts of latencies in microseconds.
#[derive(Debug, Clone)]
pub struct Histogram {
    counts: Vec<u64>,
    max_us: u64,
}

impl Default for Histogram {
    fn default() -> Histogram {
        Histogram { counts: vec![0; BUCKETS], max_us: 0 }
    }
}

fn bucket(us: u64) -> usize {
    if us < STEPS {
        return us as usize;
    }
    let power = us.ilog2();
    let step = (us >> (power - STEP_BITS)) - STEPS;
    let index = u64::from(power - STEP_BITS + 1) * STEPS + step;
    (index as usize).min(BUCKETS - 1)
}

/// Returns the inclusive upper bound of a bucket.
fn upper_us(bucket: usize) -> u64 {
    let (power, step) = (bucket as u64 / STEPS, bucket as u64 % STEPS);
    if power == 0 { step } else { ((STEPS + step + 1) << (power - 1)) - 1 }
}

impl Histogram {
    /// Counts `requests` that took `us` each.
    pub fn record(&mut self, us: u64, requests: u64) {
        self.counts[bucket(us)] += requests;
        self.max_us = self.max_us.max(us);
    }

    /// Returns the latency at quantile `q`, which is between 0 and 1.
    pub fn quantile_us(&self, q: f64) -> u64 {
        let total: u64 = self.counts.iter().sum();
        let wanted = (total as f64 * q).ceil() as u64;
        let mut seen = 0;
        for (at, count) in self.counts.iter().enumerate() {
            seen += count;
            if seen >= wanted && *count > 0 {
                return upper_us(at).min(self.max_us);
            }
        }
        self.max_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_bounds_are_close_to_the_recorded_latency() {
        for us in (0..10_000).chain([1 << 20, (1 << 30) + 12345, 1 << 39]) {
            let upper = upper_us(bucket(us));
            assert!(upper >= us && upper - us <= us / 30 + 1, "{us} {upper}");
        }
    }

    #[test]
    fn quantiles() {
        let mut histogram = Histogram::default();
        (1..=100).for_each(|us| histogram.record(us, 1));
        assert!((50..=52).contains(&histogram.quantile_us(0.5)));
        assert_eq!(histogram.quantile_us(1.0), 100);
    }
}

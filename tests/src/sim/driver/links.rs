//! Faults that slow down or silence a node's connections without cutting it off.

use std::sync::atomic::Ordering;

use super::Driver;

impl Driver {
    /// Makes a node's lookups hang, and breaks its connections so that it needs them.
    pub(super) fn slow_lookups(&self, n: usize, length_us: u64) {
        self.history.note(n, format_args!("has a slow name server"));
        self.nodes[n].lookups_hang_until_us.store(self.now_us + length_us, Ordering::Relaxed);
        (0..self.nodes.len()).for_each(|other| self.net.reset(n, other));
    }

    /// Nothing heals this fault. The nodes have to notice it and connect again.
    pub(super) fn half_open(&self, n: usize) {
        self.history.note(n, format_args!("has half-open connections"));
        self.net.silence(n);
    }

    /// Lets node `n`, or the next one if it leads, receive only a few kilobytes a second.
    pub(super) fn throttle_follower(&mut self, n: usize, length_us: u64) {
        let n = if n == self.leader() { (n + 1) % self.nodes.len() } else { n };
        let rate = 1000 + self.rng.below(20_000);
        self.history.note(n, format_args!("receives {rate} bytes a second"));
        (0..self.nodes.len()).for_each(|other| self.net.throttle(other, n, rate, self.now_us + length_us));
    }
}

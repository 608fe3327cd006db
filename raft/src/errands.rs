//! Lets a sole voter sync and apply a small batch without waking another thread.

use std::fmt;
use std::sync::Arc;

/// A call that may block, but usually ends within a millisecond.
pub type Errand = Box<dyn FnOnce() + Send>;

/// Runs errands on the thread of the consensus runtime, between its tasks.
#[derive(Clone)]
pub struct Errands {
    /// Must run the errand soon, and outside any task. If it takes long, the tasks and the other
    /// errands must go on without it.
    pub run: Arc<dyn Fn(Errand) + Send + Sync>,
    /// Larger batches go to the threads of the log and of apply, which work side by side.
    pub entries_max: usize,
}

impl fmt::Debug for Errands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Errands").field("entries_max", &self.entries_max).finish_non_exhaustive()
    }
}

/// A larger batch takes so long that waking a thread does not matter.
const BYTES_MAX: usize = 64 << 10;

/// Decides which batches are errands. That affects only the speed, and never the result.
#[derive(Clone, Default)]
pub(crate) struct Shortcut(Option<(Errands, Arc<dyn Fn() -> bool + Send + Sync>)>);

impl Shortcut {
    /// With other voters, the runtime has messages to exchange during a sync or an apply. The
    /// shortcut is therefore open only while `is_sole_voter` holds.
    pub fn new(errands: Option<Errands>, is_sole_voter: impl Fn() -> bool + Send + Sync + 'static) -> Shortcut {
        Shortcut(errands.map(|errands| (errands, Arc::new(is_sole_voter) as _)))
    }

    /// Returns what runs a batch of this size, if it should be an errand.
    pub fn for_batch(&self, entries: usize, bytes: usize) -> Option<&(dyn Fn(Errand) + Send + Sync)> {
        let (errands, is_sole_voter) = self.0.as_ref()?;
        (entries <= errands.entries_max && bytes <= BYTES_MAX && is_sole_voter()).then_some(&*errands.run)
    }

    /// Returns a shortcut for single entries, whose errands wait for the test to run them.
    #[cfg(test)]
    pub fn held() -> (Shortcut, std::sync::mpsc::Receiver<Errand>) {
        let (sender, errands) = std::sync::mpsc::channel();
        let run = Arc::new(move |errand| drop(sender.send(errand)));
        (Shortcut::new(Some(Errands { run, entries_max: 1 }), || true), errands)
    }
}

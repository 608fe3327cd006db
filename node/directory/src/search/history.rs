//! Reads the history as it is stored, without access checks.

use crate::error::DirectoryError;
use crate::history::{ChangeRecord, History, Mark, Position};
use crate::state::change_cache::ParsedChange;
use crate::state::view::ReadView;
use std::sync::Arc;

/// The range of changes that a version's history covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryExtent {
    /// The history has every change after this position.
    pub floor: Position,
    /// The last change.
    pub head: Mark,
    /// The size of all records.
    pub bytes: u64,
}

impl ReadView {
    /// Returns `None` below feature level 2, where no history is kept.
    pub fn history(&self) -> Option<HistoryExtent> {
        self.history.map(|history| HistoryExtent {
            floor: history.floor,
            head: history.head.mark,
            bytes: history.bytes,
        })
    }

    /// Returns whether `mark` belongs to this history, and every later change is still in it.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn history_continues(&self, mark: Mark) -> Result<bool, DirectoryError> {
        self.history.map_or(Ok(false), |history| history.continues(&self.store, mark))
    }

    /// Returns the first change after `after`, and the position to continue from. That position is
    /// the [`Mark::end`] of the log entry if the change is the entry's last.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn next_change(&self, after: Position) -> Result<Option<(Position, ChangeRecord)>, DirectoryError> {
        History::next(&self.store, after)
    }

    /// Works like [`Self::next_change`], but shares the result with other followers.
    ///
    /// # Errors
    /// Fails if the store does.
    pub fn next_parsed_change(&self, after: Position) -> Result<Option<Arc<ParsedChange>>, DirectoryError> {
        let Some(history) = self.history.as_ref().filter(|history| after < history.head) else { return Ok(None) };
        // Below the floor, the next record depends on how much each version has trimmed.
        let cache = (after >= history.floor).then_some(&self.caches.changes);
        if let Some(known) = cache.and_then(|cache| cache.find(after, self.schema())) {
            return Ok(Some(known));
        }
        let Some((at, record)) = self.next_change(after)? else { return Ok(None) };
        let change = Arc::new(ParsedChange::new(at, record, self.schema()));
        if let Some(cache) = cache {
            cache.keep(after, &change);
        }
        Ok(Some(change))
    }
}

//! Remembers the last result of a function that few writes affect.

use parking_lot::Mutex;
use std::sync::Arc;

/// A value, and all that it was made from. Equal sources give equal values, so even apply may use
/// it.
#[derive(Debug)]
pub(crate) struct Last<S, T>(Mutex<Option<(S, Arc<T>)>>);

impl<S, T> Default for Last<S, T> {
    fn default() -> Self {
        Last(Mutex::default())
    }
}

impl<S: PartialEq, T> Last<S, T> {
    pub(crate) fn get_or_make<E>(&self, source: S, make: impl FnOnce() -> Result<T, E>) -> Result<Arc<T>, E> {
        if let Some((_, kept)) = self.0.lock().as_ref().filter(|(own, _)| *own == source) {
            return Ok(kept.clone());
        }
        let made = Arc::new(make()?);
        *self.0.lock() = Some((source, made.clone()));
        Ok(made)
    }
}

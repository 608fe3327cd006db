//! Finishes a sort on a background thread. Meanwhile the load resolves DNs and builds the trees
//! that do not need its result.

use crate::error::DirectoryError;
use bindery_store::StoreError;
use std::thread::JoinHandle;

/// The pending result of a background sort.
pub(super) struct Later<T>(Option<JoinHandle<Result<T, DirectoryError>>>);

impl<T: Send + 'static> Later<T> {
    /// Runs `sort` on a new thread.
    pub(super) fn start(
        sort: impl FnOnce() -> Result<T, DirectoryError> + Send + 'static,
    ) -> Result<Later<T>, DirectoryError> {
        let thread = std::thread::Builder::new().name("sort".to_owned()).spawn(sort);
        let thread = thread.map_err(|source| StoreError::Io { what: "start a thread that sorts", source })?;
        Ok(Later(Some(thread)))
    }

    /// Waits for the sort and returns its result.
    pub(super) fn get(mut self) -> Result<T, DirectoryError> {
        let thread = self.0.take().expect("it is ended once, here or when it is dropped");
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl<T> Drop for Later<T> {
    /// Joins the thread and drops its result, so that the sort's files are gone before their
    /// folder is removed.
    fn drop(&mut self) {
        if let Some(thread) = self.0.take() {
            let _ = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        }
    }
}

//! Read access that is common to a view and a write transaction.

use super::backlog::{Backlog, Pending};
use bindery_store::{Cursor, Loan, StoreError, TreeId, View, WriteTxn};

/// A readable version of the store, either a published view or an open transaction.
pub trait Records {
    /// Calls `read` with the value of `key`.
    fn record<R>(&self, tree: TreeId, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Result<Option<R>, StoreError>;
    /// Returns an unpositioned cursor over `tree`.
    fn scan(&self, tree: TreeId) -> Cursor<'_>;
    /// Shrinks the page cache while the caller needs `bytes` of memory.
    fn loan(&self, bytes: usize) -> Option<Loan>;
    /// Returns the changes to the posting lists in `tree` that its records lack.
    fn pending(&self, tree: TreeId) -> Pending<'_>;
}

/// A published version of the store, with the backlog of its indexes.
pub struct Published {
    view: View,
    pub(crate) backlog: Backlog,
}

impl Published {
    pub(crate) fn new(view: View, backlog: Backlog) -> Published {
        Published { view, backlog }
    }

    /// Wraps a version whose trees are complete, such as a checkpoint.
    pub(crate) fn settled(view: View) -> Published {
        Published::new(view, Backlog::default())
    }
}

impl std::ops::Deref for Published {
    type Target = View;

    fn deref(&self) -> &View {
        &self.view
    }
}

impl Records for Published {
    fn pending(&self, tree: TreeId) -> Pending<'_> {
        self.backlog.of(tree)
    }

    fn loan(&self, bytes: usize) -> Option<Loan> {
        self.lend(bytes)
    }

    fn record<R>(&self, tree: TreeId, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Result<Option<R>, StoreError> {
        self.get(tree, key, read)
    }

    fn scan(&self, tree: TreeId) -> Cursor<'_> {
        self.cursor(tree)
    }
}

impl Records for WriteTxn {
    /// Apply writes the changes to an index before it reads that index.
    fn pending(&self, _: TreeId) -> Pending<'_> {
        Pending::default()
    }

    fn loan(&self, bytes: usize) -> Option<Loan> {
        self.lend(bytes)
    }

    fn record<R>(&self, tree: TreeId, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Result<Option<R>, StoreError> {
        self.get(tree, key, read)
    }

    fn scan(&self, tree: TreeId) -> Cursor<'_> {
        self.cursor(tree)
    }
}

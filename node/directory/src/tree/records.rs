//! Read access that is common to a view and a write transaction.

use bindery_store::{Cursor, Loan, StoreError, TreeId, View, WriteTxn};

/// A readable version of the store, either a published view or an open transaction.
pub trait Records {
    /// Calls `read` with the value of `key`.
    fn record<R>(&self, tree: TreeId, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Result<Option<R>, StoreError>;
    /// Returns an unpositioned cursor over `tree`.
    fn records(&self, tree: TreeId) -> Cursor<'_>;
    /// Shrinks the page cache while the caller needs `bytes` of memory.
    fn loan(&self, bytes: usize) -> Option<Loan>;
}

impl Records for View {
    fn loan(&self, bytes: usize) -> Option<Loan> {
        self.lend(bytes)
    }

    fn record<R>(&self, tree: TreeId, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Result<Option<R>, StoreError> {
        self.get(tree, key, read)
    }

    fn records(&self, tree: TreeId) -> Cursor<'_> {
        self.cursor(tree)
    }
}

impl Records for WriteTxn {
    fn loan(&self, bytes: usize) -> Option<Loan> {
        self.lend(bytes)
    }

    fn record<R>(&self, tree: TreeId, key: &[u8], read: impl FnMut(&[u8]) -> R) -> Result<Option<R>, StoreError> {
        self.get(tree, key, read)
    }

    fn records(&self, tree: TreeId) -> Cursor<'_> {
        self.cursor(tree)
    }
}

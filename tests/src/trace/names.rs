//! Finds the names that a power failure could undo. A name is durable only once its folder has
//! been synced, although many file systems save it earlier.

use std::path::{Path, PathBuf};

use super::{Call, path};

/// Returns the paths that `call` has created, removed or renamed.
pub fn changed_by(call: &Call) -> Vec<PathBuf> {
    let changes = match call.name.as_str() {
        "open" | "openat" => call.rest.first().is_some_and(|flags| flags.contains("O_CREAT")),
        name => ["mkdir", "rmdir", "rename", "unlink"].iter().any(|kind| name.starts_with(kind)),
    };
    if changes && call.result >= 0 { call.strings.iter().map(|name| path(name)).collect() } else { Vec::new() }
}

/// Returns the paths below `root` that have changed before `line` without a sync of their folder.
pub fn unsynced(calls: &[Call], root: &Path, line: usize) -> Vec<PathBuf> {
    let mut pending: Vec<PathBuf> = Vec::new();
    for call in calls.iter().filter(|call| call.exit.is_some_and(|exit| exit < line)) {
        if call.is_sync() {
            pending.retain(|name| name.parent() != call.file());
        }
        pending.extend(changed_by(call).into_iter().filter(|name| name.starts_with(root)));
    }
    pending
}

//! The intermediate states in which `bindery recover` and `bindery restore` can leave the data
//! directory. At startup, a node completes an interrupted recovery, and refuses to run after an
//! interrupted restore.

use std::path::{Path, PathBuf};

/// Subdirectories of the data directory. A recovery builds the new cluster in the first, renames
/// it to the second when it is complete, and moves the old data to the third.
pub const RECOVERING: &str = "recovering";
pub const RECOVERED: &str = "recovered";
pub const BEFORE_RECOVERY: &str = "before-recovery";

/// Moves the recovered data into place. It is safe to repeat after a crash at any step.
pub fn finish_recovery(data: &Path) -> std::io::Result<()> {
    let (made, before) = (data.join(RECOVERED), data.join(BEFORE_RECOVERY));
    if !made.exists() {
        return Ok(());
    }
    std::fs::create_dir_all(&before)?;
    for part in ["raft", "store"] {
        if !made.join(part).exists() {
            continue;
        }
        if data.join(part).exists() {
            std::fs::rename(data.join(part), before.join(part))?;
        }
        std::fs::rename(made.join(part), data.join(part))?;
    }
    std::fs::remove_dir(&made)?;
    std::fs::File::open(data)?.sync_all()
}

/// Returns the path of the marker that exists while a restore is incomplete.
pub fn restore_marker(data: &Path) -> PathBuf {
    data.join("restoring")
}

pub fn restore_was_interrupted(data: &Path) -> bool {
    restore_marker(data).exists()
}

/// Returns false if the folder of the log and the node's identity is missing or empty.
pub fn has_raft_state(data: &Path) -> bool {
    match std::fs::read_dir(data.join("raft")) {
        Ok(mut files) => files.next().is_some(),
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recovery_resumes_after_a_crash_at_any_step() {
        for steps_done in 0..4 {
            let folder = tempfile::tempdir().unwrap();
            let data = folder.path();
            for (dir, content) in
                [("raft", "old"), ("store", "old"), ("recovered/raft", "new"), ("recovered/store", "new")]
            {
                std::fs::create_dir_all(data.join(dir)).unwrap();
                std::fs::write(data.join(dir).join("content"), content).unwrap();
            }
            std::fs::create_dir(data.join(BEFORE_RECOVERY)).unwrap();
            let steps = [
                ("raft", "before-recovery/raft"),
                ("recovered/raft", "raft"),
                ("store", "before-recovery/store"),
                ("recovered/store", "store"),
            ];
            for (from, to) in &steps[..steps_done] {
                std::fs::rename(data.join(from), data.join(to)).unwrap();
            }
            finish_recovery(data).unwrap();
            finish_recovery(data).unwrap();
            let content = |path: &str| std::fs::read_to_string(data.join(path).join("content")).unwrap();
            assert_eq!([content("raft"), content("store")], ["new", "new"], "{steps_done}");
            assert_eq!([content("before-recovery/raft"), content("before-recovery/store")], ["old", "old"]);
            assert!(!data.join(RECOVERED).exists());
        }
    }
}

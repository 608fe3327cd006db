//! Detects files with secrets that every user can read.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bindery_ctl::output::shell_word;

const OTHERS_READ: u32 = 0o004;
const OTHERS_ENTER: u32 = 0o001;

/// Returns a warning if every user can read `path`, which holds `secret`. Access for a group is
/// common and deliberate, and a private folder protects the files in it.
pub fn exposure(path: &Path, secret: &str) -> Option<String> {
    let real = path.canonicalize().ok().filter(|real| real.is_file())?;
    let allows = |path: &Path, bit: u32| path.metadata().is_ok_and(|found| found.mode() & bit != 0);
    let is_open = allows(&real, OTHERS_READ) && real.ancestors().skip(1).all(|folder| allows(folder, OTHERS_ENTER));
    let name = shell_word(&path.to_string_lossy());
    is_open.then(|| format!("every user of this machine can read {secret} in {name}; run \"chmod o-r {name}\""))
}

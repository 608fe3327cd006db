//! `bindery history --since-backup FILE` selects the changes that a backup lacks.

use std::path::Path;

use bindery_ctl::history::{self, HistoryArgs};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};

use super::dump_backup;
use super::support::{print_error, run_client};
use crate::error::AnyError;

/// Prints the changes and returns the exit status.
pub fn main(args: HistoryArgs) -> u8 {
    if let Err(error) = args.check() {
        print_error(&error.to_string());
        return error.exit_status();
    }
    match args.since_backup.as_deref().map(last_cookie).transpose() {
        Ok(after) => run_client(async { history::run(args, after).await.map(|()| EXIT_DONE) }),
        Err(why) => {
            print_error(&why.to_string());
            EXIT_REFUSED
        }
    }
}

/// Returns the cookie of the backup's last change. Unlike its log index, that also tells whether
/// the backup is from the same directory.
fn last_cookie(backup: &Path) -> Result<String, AnyError> {
    let (_scratch, directory) = dump_backup::open(backup)?;
    let history = directory.view().history().ok_or_else(|| {
        format!("{} is older than feature level 2 and has no history; use --since instead", backup.display())
    })?;
    Ok(history.head.to_csn())
}

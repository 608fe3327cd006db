//! The state that the threads of a bulk load share, including cancellation and the first error.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;

use bindery_directory::DirectoryError;
use bindery_directory::bulk::{Problem as Faulty, SortSpace};
use bindery_directory::command::{Digest, LoadTerms};
use bindery_store::OsFiles;
use parking_lot::Mutex;
use tokio::task::AbortHandle;

use crate::admin::load::job::Job;
use crate::admin::load::progress::{Counters, Problem, reply};

pub struct Work {
    pub job: Job,
    pub terms: LoadTerms,
    /// The folder for sorted runs.
    pub folder: PathBuf,
    /// The sort budgets of the checking and ordering phases.
    pub check_bytes: usize,
    pub order_bytes: usize,
    /// The reason why the load was cancelled.
    pub lost: Mutex<Option<String>>,
    pub cancelled: AtomicBool,
    /// The error with the lowest line number. Unused if the load continues after errors.
    pub first_fault: Mutex<Option<Problem>>,
    pub runtime: tokio::runtime::Handle,
    /// The task that receives the input. Aborting it wakes a thread that is waiting for input.
    pub receiving: AbortHandle,
}

impl Work {
    /// Returns a file prefix and a memory budget for an external sort.
    pub fn sort_space(&self, name: &str, budget_bytes: usize) -> SortSpace {
        SortSpace { files: Arc::new(OsFiles), prefix: self.folder.join(name), budget_bytes }
    }

    pub fn continues_on_error(&self) -> bool {
        self.job.options.continue_on_error || self.job.options.dry_run
    }

    /// Cancels the load. Only the first reason is kept.
    pub fn cancel(&self, why: impl Into<String>) {
        self.lost.lock().get_or_insert_with(|| why.into());
        self.cancelled.store(true, Ordering::Release);
        self.receiving.abort();
    }

    /// Fails if the client has disconnected or the load was cancelled.
    pub fn check(&self) -> Result<(), Halt> {
        self.job.require_client().map_err(Halt::Stopped)?;
        if self.cancelled.load(Ordering::Acquire) {
            let why = self.lost.lock().clone();
            return Err(Halt::Stopped(why.unwrap_or_default()));
        }
        Ok(())
    }

    /// Reports an invalid entry immediately if the load continues after errors. Otherwise stops
    /// the input and keeps the earliest error.
    pub fn fault(&self, problem: Problem) {
        if !self.continues_on_error() {
            let mut first = self.first_fault.lock();
            if first.as_ref().is_none_or(|first| problem.line < first.line) {
                *first = Some(problem);
            }
            self.receiving.abort();
            return;
        }
        Counters::add(&self.job.counters.errors, 1);
        // `check` detects a disconnected client.
        let _ = self.job.replies.blocking_send(Ok(reply(problem)));
    }

    pub fn faulty(&self, faulty: Faulty) {
        let Faulty { line, dn, error } = faulty;
        self.fault(Problem::refused(line, dn, &error));
    }

    /// Returns whether an invalid entry has stopped the load.
    pub fn has_fault(&self) -> bool {
        self.first_fault.lock().is_some()
    }

    /// Reports the earliest error, if there is one, and returns the reason to stop.
    pub fn end_of_fault(&self) -> Option<Halt> {
        let problem = self.first_fault.lock().take()?;
        Counters::add(&self.job.counters.errors, 1);
        let _ = self.job.replies.blocking_send(Ok(reply(problem)));
        Some(Halt::Stopped("the input has an error".to_owned()))
    }
}

/// A summary of the store that this node has built.
pub struct Built {
    pub digest: Digest,
    pub next_id: u64,
    pub entries: u64,
}

/// The reason why a load ends early.
#[derive(Debug)]
pub enum Halt {
    /// Holds a message for the user. The directory is unchanged.
    Stopped(String),
}

impl From<DirectoryError> for Halt {
    fn from(error: DirectoryError) -> Halt {
        Halt::Stopped(error.to_string())
    }
}

/// Joins a thread and propagates its panic, if any.
pub fn outcome<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

//! The options of a load, and the context that its stages share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bindery_ctl::load::CLEAR_PASSWORDS_DEFAULT_MAX;
use bindery_directory::command::ExistingMode;
use bindery_directory::{DirectoryError, ReadLevel};
use bindery_model::password::Scheme;
use bindery_proto::admin::{ClearPasswords, Existing, LoadBegin};
use tonic::Status;

use super::progress::{Counters, Replies};
use super::rebase::Rebase;
use crate::admin::shared::Shared;

/// How long a load waits for a new cluster to form. Its nodes are usually started together.
const FORMING_TIMEOUT: Duration = Duration::from_secs(30);
const FORMING_POLL: Duration = Duration::from_millis(50);

/// The context of a running load.
#[derive(Clone)]
pub struct Job {
    pub shared: Arc<Shared>,
    pub options: Options,
    pub rebase: Option<Rebase>,
    /// The caller, for the history.
    pub client: String,
    pub counters: Arc<Counters>,
    pub replies: Replies,
}

impl Job {
    pub fn require_client(&self) -> Result<(), String> {
        if self.replies.is_closed() { Err("the client disconnected".to_owned()) } else { Ok(()) }
    }

    /// Waits until a new cluster has created its directory.
    async fn wait_for_directory(&self) -> Result<(), Status> {
        let (parts, began) = (&self.shared.parts, Instant::now());
        while !parts.directory.view().settings().is_bootstrapped() {
            if began.elapsed() > FORMING_TIMEOUT || self.replies.is_closed() {
                let what = "not applied: the cluster is not ready, because it has not created its directory yet";
                return Err(match parts.config.bootstrap {
                    Some(_) => Status::unavailable(format!("{what}; start all nodes, and see \"bindery status\"")),
                    None => Status::failed_precondition(format!(
                        "{what}; start all nodes, one of them with bootstrap.suffix and bootstrap.admin_password_file"
                    )),
                });
            }
            tokio::time::sleep(FORMING_POLL).await;
        }
        Ok(())
    }

    /// Returns what the directory holds, which decides whether a bulk load is possible.
    pub async fn content(&self) -> Result<Content, Status> {
        self.wait_for_directory().await?;
        // A lagging node would check the input against an outdated schema and old entries.
        if !self.options.dry_run {
            self.shared.view_for_change().await?;
        }
        let read = self.shared.parts.reads.read(ReadLevel::Prefer, 0).await;
        let view = read.map(|read| read.view).map_err(|error| Status::unavailable(format!("not applied: {error}")))?;
        let failed = |error: DirectoryError| Status::internal(error.to_string());
        let only_adds = !self.options.dry_run && self.options.existing != ExistingMode::Replace;
        Ok(match view.has_entries().map_err(failed)? {
            false => Content::Empty,
            true if only_adds && view.is_skeleton().map_err(failed)? => Content::Skeleton,
            true => Content::Entries,
        })
    }
}

/// What a directory holds before a load.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Content {
    Empty,
    /// A few entries that a bulk load can keep.
    Skeleton,
    Entries,
}

/// The options from the client's request and the node's settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    pub dry_run: bool,
    pub continue_on_error: bool,
    pub existing: ExistingMode,
    pub mirror: bool,
    pub max_deletions: Option<u64>,
    pub clear: ClearPolicy,
    /// The hashing scheme for cleartext passwords.
    pub scheme: Scheme,
    /// The block size of an incremental load.
    pub block_bytes: usize,
}

impl Options {
    pub fn new(begin: &LoadBegin, block_bytes: usize, scheme: Scheme) -> Options {
        Options {
            dry_run: begin.dry_run,
            continue_on_error: begin.continue_on_error,
            mirror: begin.mirror,
            max_deletions: begin.max_deletions,
            existing: match begin.existing() {
                _ if begin.mirror => ExistingMode::Replace,
                Existing::Unspecified | Existing::Error => ExistingMode::Error,
                Existing::Skip => ExistingMode::Skip,
                Existing::Replace => ExistingMode::Replace,
            },
            clear: match begin.clear_passwords() {
                ClearPasswords::Unspecified => ClearPolicy::Hash(CLEAR_PASSWORDS_DEFAULT_MAX),
                ClearPasswords::Hash => ClearPolicy::Hash(u64::MAX),
                ClearPasswords::Refuse => ClearPolicy::Refuse,
            },
            scheme,
            block_bytes,
        }
    }
}

/// How to handle cleartext passwords.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClearPolicy {
    Refuse,
    /// Hash up to this many, and stop the load if there are more.
    Hash(u64),
}

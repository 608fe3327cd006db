//! Runs `load --mirror`: connects the directory's algorithm to the log and to the client, and
//! refuses mass deletions.

use std::cell::Cell;
use std::time::Duration;

use bindery_directory::bulk::{Problem, SortSpace};
use bindery_directory::command::{Command, Operation, Reply};
use bindery_directory::mirror::{Difference, Doubt, Mirror, MirrorError, Refusal, Tally, Target};
use bindery_directory::{Identity, OpErrorKind, Placed, ReadLevel, ReadView, yield_cpu};
use bindery_model::filter::Filter;
use bindery_proto::admin::{LoadPhase, LoadReply, load_reply};
use tokio::runtime::Handle;
use tokio::time::Instant;
use tonic::Status;

use super::apply::BLOCK_TIMEOUT;
use super::length::Length;
use crate::admin::load::job::Job;
use crate::admin::load::notes::Remark;
use crate::admin::load::progress::{Counters, End};

/// By default, a mirror deletes at most this share of the entries. An export that was cut off
/// looks like a mass deletion.
const DELETIONS_PERCENT_MAX: u64 = 10;
/// In a small directory, this many deletions are ordinary whatever their share.
const DELETIONS_ALWAYS_ALLOWED: u64 = 10;
/// How often to check whether references have been updated, and for how long. Renaming a subtree
/// can affect millions.
const REPAIR_POLL: Duration = Duration::from_millis(5);
const REPAIR_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Makes the directory equal to `entries`. Blocks.
pub fn run(job: &Job, entries: Placed, space: &SortSpace, runtime: &Handle) -> Result<End, Status> {
    // A stale version would hide differences.
    let is_allowed = match runtime.block_on(job.shared.parts.reads.read(ReadLevel::Strict, 0)) {
        Ok(read) => read.view.settings().in_force().allows_mirrors,
        Err(error) => return Err(Status::unavailable(format!("not applied: {error}"))),
    };
    if !is_allowed && !job.options.dry_run {
        return Ok(End::stopped(
            "mirrors are turned off, because they undo the changes made in Bindery; if you want that, run \
             \"bindery config set load.mirror on\"",
        ));
    }
    let (counters, node) =
        (&job.counters, Node { job, runtime, has_written: Cell::new(false), length: Cell::default() });
    let total = Counters::get(&counters.entries_read);
    counters.begin_phase(LoadPhase::Comparing, total);
    let mirror = match Mirror::survey(entries, space, &node) {
        Ok(mirror) => mirror,
        Err(error) => return Ok(End::stopped(error.to_string())),
    };
    let tally = mirror.tally();
    let stopped = mass_deletion(&tally, job.options.max_deletions);
    if !job.options.dry_run {
        if stopped.is_some() {
            return Ok(End { stopped });
        }
        counters.begin_phase(LoadPhase::Applying, total);
        match mirror.converge(job.options.block_bytes, &node) {
            Ok(()) => {}
            Err(error) if node.has_written.get() => {
                return Err(Status::unknown(format!(
                    "outcome unknown: {error}\nsome changes may have been made; fix the cause and run the same command again"
                )));
            }
            Err(error) => return Ok(End::stopped(error.to_string())),
        }
    }
    Counters::add(&counters.added, tally.added);
    Counters::add(&counters.replaced, tally.replaced);
    Counters::add(&counters.renamed, tally.renamed);
    Counters::add(&counters.deleted, tally.deleted);
    Counters::add(&counters.unchanged, tally.unchanged);
    Ok(End { stopped })
}

/// Returns the refusal if more entries would be deleted than the user allows.
fn mass_deletion(Tally { covered, deleted, .. }: &Tally, allowed: Option<u64>) -> Option<String> {
    let allowed = allowed.unwrap_or((covered * DELETIONS_PERCENT_MAX / 100).max(DELETIONS_ALWAYS_ALLOWED));
    (*deleted > allowed).then(|| {
        format!(
            "{deleted} of {covered} entries would be deleted, but the limit is {allowed}; check that the input is \
             complete (--dry-run lists the changes), and then add --max-deletions {deleted}"
        )
    })
}

struct Node<'a> {
    job: &'a Job,
    runtime: &'a Handle,
    has_written: Cell<bool>,
    length: Cell<Length>,
}

impl Target for Node<'_> {
    fn view(&self) -> Result<ReadView, MirrorError> {
        self.job.require_client().map_err(MirrorError::Stopped)?;
        Ok(self.job.shared.parts.directory.view())
    }

    fn block_entries(&self) -> usize {
        self.length.get().entries()
    }

    fn write_if(&self, operation: Operation, assertion: Option<&Filter>) -> Result<Result<(), Refusal>, MirrorError> {
        let entries = if let Operation::AddBlock(block) = &operation { Some(block.entries.len()) } else { None };
        let writes = &self.job.shared.parts.writes;
        let command = Command {
            client: self.job.client.clone(),
            ..Command::new(&Identity::Admin, operation).asserting(assertion)
        };
        writes.require_free_space(&command)?;
        let unnumbered = command.to_unnumbered()?;
        drop(command);
        self.has_written.set(true);
        let began = Instant::now();
        let written = self.runtime.block_on(writes.write_encoded(unnumbered, began + BLOCK_TIMEOUT));
        let (reply, index) = written.map_err(|error| MirrorError::Stopped(error.to_string()))?;
        let repair = match reply {
            Reply::Done(done) => done.repair,
            // This says nothing about the operation, so the mirror must not try another way.
            Reply::Refused { error, .. } if matches!(error.kind, OpErrorKind::Busy | OpErrorKind::Deferred) => {
                return Err(error.into());
            }
            Reply::Refused { error, entry } => return Ok(Err(Refusal { error, entry })),
        };
        if let Some(entries) = entries {
            self.length.set(self.length.get().after(entries, index, began.elapsed()));
        }
        while self.view()?.is_repairing(repair) {
            if began.elapsed() > REPAIR_TIMEOUT {
                return Err(MirrorError::Stopped(
                    "references are still being updated; see \"bindery healthcheck\"".to_owned(),
                ));
            }
            std::thread::sleep(REPAIR_POLL);
        }
        Ok(Ok(()))
    }

    fn reject(&self, problem: Problem) -> Result<(), MirrorError> {
        self.job.faulty(problem).map_err(|stopped| MirrorError::Stopped(stopped.0))
    }

    fn announce(&self, difference: Difference<'_>) {
        if !self.job.options.dry_run {
            return;
        }
        let change = match difference {
            Difference::Add(dn) => format!("add {dn}"),
            Difference::Replace(dn) => format!("replace {dn}"),
            Difference::Rename { from, to } => format!("rename {from} to {to}"),
            Difference::Delete(dn) => format!("delete {dn}"),
        };
        // `view` detects a disconnected client.
        let _ = self.job.replies.blocking_send(Ok(LoadReply { message: Some(load_reply::Message::Change(change)) }));
    }

    fn doubt(&self, doubt: Doubt, line: u64) {
        self.job.counters.remarks.add(Remark::Pairing(doubt), line);
    }

    fn advance(&self) {
        Counters::add(&self.job.counters.phase_done, 1);
        yield_cpu();
    }
}

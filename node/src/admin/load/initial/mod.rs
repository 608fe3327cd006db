//! Bulk-loads an empty directory or a skeleton: `check > order > build > sync > commit`. The
//! result becomes visible on all nodes at once, or not at all.
//!
//! The directory crate implements the steps. This module adds the threads, the other nodes and the
//! log. [`run`] holds the lease and commits. `emit` builds the bundle while `validate` is still
//! checking entries, and `follow` streams it to the other nodes. `work` is their shared state.

mod emit;
mod follow;
mod validate;
mod work;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bindery_directory::OpErrorKind;
use bindery_directory::command::LoadTerms;
use bindery_directory::command::{Command, Done, LogPosition};
use bindery_directory::op::bulk_load;
use bindery_proto::admin::LoadPhase;
use bindery_raft::ProposeError;
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tonic::Status;

use super::job::{Content, Job};
use super::progress::{Counters, End, FollowerProgress};
use super::receive::{Chunks, Input};
use crate::host::work_folder::WorkFolder;
use crate::replica::write::WriteError;
use follow::Follower;
use work::{Built, Halt, Work};

/// If the loading node dies, its load blocks other writes for at most this long.
const LEASE: Duration = Duration::from_secs(30);
/// Short enough for the lease to survive a few lost renewals.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
/// The polling interval while waiting for the other nodes, or for another load to end. An
/// abandoned load ends after [`LEASE`].
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for the remaining nodes once a majority has built the store. Writes are
/// blocked in the meantime, so slower nodes have to fetch a snapshot instead.
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for a majority, in addition to the time that this node's own build took. A
/// node with a hung disk never answers, and writes are blocked in the meantime.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(60);
/// The sort budgets for checking and ordering, as divisors of the page cache size. An empty
/// directory does not use its cache. The data sorted during checking may still be in memory during
/// ordering, so both budgets must fit at once.
const CHECK_DIVISOR: u64 = 2;
const ORDER_DIVISOR: u64 = 4;

/// Runs the bulk load that [`begin`] has returned `terms` for, or a dry run of one.
pub async fn run(job: &Job, terms: LoadTerms, input: Chunks, receiving: AbortHandle) -> Result<End, Status> {
    let parts = &job.shared.parts;
    let folder = match WorkFolder::make(parts.config.load_folder()) {
        Ok(folder) => folder,
        Err(why) if job.options.dry_run => return Ok(End::stopped(why)),
        Err(why) => return Ok(abort(job, terms, End::stopped(why)).await),
    };
    let share = |share| usize::try_from(parts.config.budget.arena_bytes / share).unwrap_or(usize::MAX);
    let work = Arc::new(Work {
        job: job.clone(),
        terms,
        folder: folder.path().to_owned(),
        check_bytes: share(CHECK_DIVISOR),
        order_bytes: share(ORDER_DIVISOR),
        lost: Mutex::new(None),
        cancelled: AtomicBool::new(false),
        first_fault: Mutex::new(None),
        runtime: tokio::runtime::Handle::current(),
        receiving,
    });
    if job.options.dry_run {
        let ended = work_in(folder, work, input, Vec::new()).await;
        return Ok(ended.map_or_else(|Halt::Stopped(why)| End::stopped(why), |_| End::default()));
    }
    let index = terms.position.index;
    let renewing = tokio::spawn(renew(work.clone()));
    let (followers, following) = follow::start(&parts.network, &parts.cluster.status(), index);
    *job.counters.followers.lock() = following.iter().map(|(state, _)| state.clone()).collect();
    let began = Instant::now();
    let built = work_in(folder, work.clone(), input, followers).await;
    let ended = match built {
        Ok(built) => commit(job, &work, following, built, Instant::now() + MAJORITY_TIMEOUT + began.elapsed()).await,
        Err(Halt::Stopped(why)) => Ok(End::stopped(why)),
    };
    renewing.abort();
    let end = ended?;
    Ok(if end.stopped.is_some() { abort(job, terms, end).await } else { end })
}

async fn abort(job: &Job, terms: LoadTerms, end: End) -> End {
    // If the abort is lost, the load ends when its lease expires.
    let _ = propose(job, bulk_load::prepare_abort(terms.position.index)).await;
    end
}

/// Builds the store on a blocking thread, and then removes the work folder.
async fn work_in(folder: WorkFolder, work: Arc<Work>, input: Chunks, followers: Vec<Follower>) -> Result<Built, Halt> {
    let working = tokio::task::spawn_blocking(move || {
        let built = emit::run(&work, Input::new(input, &work.job.counters), followers);
        drop(folder);
        built
    });
    working.await.unwrap_or_else(|error| Err(Halt::Stopped(error.to_string())))
}

/// Returns placeholders for the values that a real load gets from the log.
fn dry_run_terms() -> LoadTerms {
    LoadTerms {
        position: LogPosition { term: 0, leader: 0, index: 0 },
        time_us: 0,
        random: [0; 16],
        first_id: 1,
        first_ordinal: 0,
    }
}

fn lease_us() -> u64 {
    u64::try_from(LEASE.as_micros()).unwrap_or(u64::MAX)
}

async fn propose(job: &Job, command: Command) -> Result<Done, WriteError> {
    Ok(job.shared.parts.writes.write(command).await?.done)
}

/// Takes the lease. Returns `None` if the directory is no longer a skeleton.
pub async fn begin(job: &Job, content: Content) -> Result<Option<LoadTerms>, Status> {
    job.counters.begin_phase(LoadPhase::Checking, 0);
    if job.options.dry_run {
        return Ok(Some(dry_run_terms()));
    }
    let (started, is_skeleton) = (Instant::now(), content == Content::Skeleton);
    let prepare = if is_skeleton { bulk_load::prepare_begin_in_skeleton } else { bulk_load::prepare_begin };
    loop {
        match propose(job, prepare(&job.shared.parts.config.name, lease_us())).await {
            Ok(done) => {
                return bulk_load::terms(&done)
                    .map(Some)
                    .ok_or_else(|| Status::internal("the load began, but the reply lacks its parameters"));
            }
            Err(WriteError::Refused(refused))
                if refused.kind == OpErrorKind::Busy && started.elapsed() <= LEASE && !job.replies.is_closed() =>
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Err(WriteError::Refused(_)) if is_skeleton => return Ok(None),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Renews the lease periodically. Cancels the load if a renewal is refused.
async fn renew(work: Arc<Work>) {
    loop {
        tokio::time::sleep(RENEWAL_INTERVAL).await;
        let renewed = propose(&work.job, bulk_load::prepare_renew(work.terms.position.index, lease_us())).await;
        if let Err(WriteError::Refused(refused)) = renewed {
            work.cancel(refused.diagnostic);
            return;
        }
    }
}

/// The tasks that stream to the other nodes. They are aborted on drop.
struct Tasks(Vec<AbortHandle>);

impl Drop for Tasks {
    fn drop(&mut self) {
        self.0.iter().for_each(AbortHandle::abort);
    }
}

/// Waits for the other nodes, and commits the load if a majority of the voters has built it.
async fn commit(
    job: &Job,
    work: &Work,
    following: Vec<(Arc<FollowerProgress>, follow::Outcome)>,
    built: Built,
    give_up: Instant,
) -> Result<End, Status> {
    let status = job.shared.parts.cluster.status();
    let own_vote = status.members.iter().any(|member| Some(member.id) == status.node_id && member.voter);
    let mut have = u64::from(own_vote);
    let voters = have + following.iter().map(|(state, _)| u64::from(state.voter)).sum::<u64>();
    let mut waiting: Vec<_> = following.iter().map(|(state, _)| state.clone()).collect();
    let _tasks = Tasks(following.iter().map(|(_, task)| task.abort_handle()).collect());
    let mut ending: FuturesUnordered<_> =
        following.into_iter().map(|(state, outcome)| async move { (state, outcome.await) }).collect();
    let (mut troubles, mut enough) = (Vec::new(), None);
    loop {
        let ended = tokio::time::timeout(POLL_INTERVAL, ending.next()).await;
        if let Err(Halt::Stopped(why)) = work.check() {
            return Ok(End::stopped(why));
        }
        match ended {
            Ok(None) => break,
            Ok(Some((state, outcome))) => {
                waiting.retain(|other| !Arc::ptr_eq(other, &state));
                match outcome.unwrap_or_else(|error| Err(error.to_string())) {
                    Ok(digest) if digest == built.digest => have += u64::from(state.voter),
                    Ok(_) => troubles.push(format!("{}: its store has a different digest", state.name)),
                    Err(why) => troubles.push(format!("{}: {why}", state.name)),
                }
            }
            Err(_) if have * 2 > voters => {
                if enough.get_or_insert_with(Instant::now).elapsed() >= STRAGGLER_TIMEOUT {
                    break;
                }
            }
            Err(_) if Instant::now() >= give_up => break,
            Err(_) => {}
        }
    }
    troubles.extend(waiting.iter().map(|state| format!("{}: it did not finish in time; check its disk", state.name)));
    if have * 2 <= voters {
        let troubles = troubles.join("; ");
        return Ok(End::stopped(format!(
            "only {have} of {voters} nodes completed the load, but a majority is required: {troubles}"
        )));
    }
    for trouble in troubles {
        tracing::warn!("a node did not complete the load and will fetch a snapshot: {trouble}");
    }
    let command = bulk_load::prepare_commit(work.terms.position.index, built.digest, built.next_id, built.entries);
    match propose(job, command).await {
        Ok(done) => {
            Counters::add(&job.counters.added, done.entries);
            Ok(End::default())
        }
        Err(WriteError::Refused(refused)) if refused.kind != OpErrorKind::Internal => {
            Ok(End::stopped(refused.diagnostic))
        }
        Err(WriteError::Propose(ProposeError::NotApplied { why })) => Ok(End::stopped(why)),
        Err(error) => Err(Status::unknown(format!(
            "outcome unknown: {error}\neither the whole load is in the directory or nothing is; check, and load again if it is empty"
        ))),
    }
}

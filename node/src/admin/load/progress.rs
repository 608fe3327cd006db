//! Reports the progress, the problems and the summary of a load to the client.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU64, Ordering};
use std::time::Duration;

use bindery_directory::{OpError, OpErrorKind};
use bindery_model::dn::Dn;
use bindery_proto::admin::{LoadFollower, LoadPhase, LoadProblem, LoadProgress, LoadReply, LoadSummary, load_reply};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tonic::Status;

use super::notes::{OPENDJ_DISABLED, Remarks};
use crate::admin::convert;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

pub type Replies = mpsc::Sender<Result<LoadReply, Status>>;

/// The counters that the stages update. Progress reports and the summary are built from them.
#[derive(Debug, Default)]
pub struct Counters {
    pub bytes_read: AtomicU64,
    pub entries_read: AtomicU64,
    pub added: AtomicU64,
    pub replaced: AtomicU64,
    pub skipped: AtomicU64,
    pub renamed: AtomicU64,
    pub deleted: AtomicU64,
    pub unchanged: AtomicU64,
    pub remarks: Remarks,
    pub errors: AtomicU64,
    pub passwords_hashed: AtomicU64,
    /// Entries that had memberOf values.
    pub member_of_dropped: AtomicU64,
    /// Records with a cleartext password that, unlike those of a dump, bring no account state.
    pub new_accounts: AtomicU64,
    /// The time spent hashing passwords.
    pub hashing_us: AtomicU64,
    /// The current [`LoadPhase`], its progress, and its total (0 if unknown).
    pub phase: AtomicI32,
    pub phase_done: AtomicU64,
    pub phase_end: AtomicU64,
    /// The progress of the other nodes in a bulk load.
    pub followers: Mutex<Vec<Arc<FollowerProgress>>>,
}

impl Counters {
    pub fn add(counter: &AtomicU64, by: u64) {
        counter.fetch_add(by, Ordering::Relaxed);
    }

    pub fn get(counter: &AtomicU64) -> u64 {
        counter.load(Ordering::Relaxed)
    }

    pub fn begin_phase(&self, phase: LoadPhase, end: u64) {
        tracing::debug!(?phase, "load");
        self.phase.store(phase as i32, Ordering::Relaxed);
        self.phase_done.store(0, Ordering::Relaxed);
        self.phase_end.store(end, Ordering::Relaxed);
    }

    pub fn followers(&self) -> Vec<LoadFollower> {
        self.followers.lock().iter().map(|follower| follower.report()).collect()
    }

    pub fn progress(&self) -> LoadProgress {
        LoadProgress {
            passwords_hashed: Counters::get(&self.passwords_hashed),
            bytes_read: Counters::get(&self.bytes_read),
            entries_read: Counters::get(&self.entries_read),
            entries_applied: Counters::get(&self.added) + Counters::get(&self.replaced) + Counters::get(&self.skipped),
            errors: Counters::get(&self.errors),
            phase: self.phase.load(Ordering::Relaxed),
            phase_done: Counters::get(&self.phase_done),
            phase_end: Counters::get(&self.phase_end),
            followers: self.followers(),
        }
    }

    pub fn summary(&self, end: &End, bulk: bool, elapsed: Duration, cpu_ms: u64) -> LoadSummary {
        LoadSummary {
            bulk,
            cpu_ms,
            member_of_dropped: Counters::get(&self.member_of_dropped),
            followers: self.followers(),
            complete: end.stopped.is_none(),
            bytes_read: Counters::get(&self.bytes_read),
            entries_read: Counters::get(&self.entries_read),
            added: Counters::get(&self.added),
            replaced: Counters::get(&self.replaced),
            renamed: Counters::get(&self.renamed),
            deleted: Counters::get(&self.deleted),
            unchanged: Counters::get(&self.unchanged),
            notes: self.remarks.sentences(),
            skipped: Counters::get(&self.skipped),
            errors: Counters::get(&self.errors),
            passwords_hashed: Counters::get(&self.passwords_hashed),
            elapsed_ms: u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX),
            stopped: end.stopped.clone().unwrap_or_default(),
        }
    }
}

/// An error in one entry, or in the input as a whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub line: u64,
    pub dn: String,
    pub what: String,
}

impl Problem {
    /// Adds advice to a refusal. Apply shares those texts, so they cannot change themselves.
    pub fn refused(line: u64, dn: String, error: &OpError) -> Problem {
        const ESCAPE: &str = "; within a name, any of ,+;\"<>\\ needs a backslash, as in cn=Smith\\, John";
        let advice = match error.kind {
            OpErrorKind::InvalidDnSyntax if Dn::parse(&dn).is_err() => ESCAPE,
            OpErrorKind::InvalidAttributeSyntax if error.diagnostic.ends_with("not a DN") => ESCAPE,
            OpErrorKind::UndefinedAttributeType if error.diagnostic.to_ascii_lowercase().contains(OPENDJ_DISABLED) => {
                "; if it is true, replace it with \"nsAccountLock: TRUE\", or the account can log in"
            }
            OpErrorKind::NoGlobalSuperiorKnowledge => ", or put the entry below an existing suffix",
            _ if error.diagnostic.starts_with("object class") && error.diagnostic.ends_with("in the schema") => {
                "; correct it, or define it with \"bindery schema add\""
            }
            OpErrorKind::InvalidAttributeSyntax
                if ["createTimestamp", "modifyTimestamp"].iter().any(|own| error.diagnostic.contains(own)) =>
            {
                "; remove the line, and the load sets the time"
            }
            OpErrorKind::UndefinedAttributeType => "; correct or remove it, or define it with \"bindery schema add\"",
            OpErrorKind::InvalidAttributeSyntax if error.diagnostic.ends_with("not printable") => {
                "; use only letters, digits, spaces and '()+,-./:=?"
            }
            _ => "",
        };
        Problem { line, dn, what: convert::refusal_text(error) + advice }
    }
}

/// Converts a problem to a reply for the client.
pub fn reply(problem: Problem) -> LoadReply {
    let Problem { line, dn, what } = problem;
    LoadReply { message: Some(load_reply::Message::Problem(LoadProblem { line, dn, what })) }
}

/// How a load ended.
#[derive(Debug, Default)]
pub struct End {
    /// The reason, if the load stopped early.
    pub stopped: Option<String>,
}

impl End {
    pub fn stopped(why: impl Into<String>) -> End {
        End { stopped: Some(why.into()) }
    }
}

pub async fn show_progress(counters: Arc<Counters>, replies: Replies) {
    let mut ticks = tokio::time::interval(PROGRESS_INTERVAL);
    loop {
        ticks.tick().await;
        let progress = load_reply::Message::Progress(counters.progress());
        // Skip this report if the client is not keeping up.
        if let Err(mpsc::error::TrySendError::Closed(_)) = replies.try_send(Ok(LoadReply { message: Some(progress) })) {
            return;
        }
    }
}

/// Passes replies on to the client, and hangs up if it reads nothing for `idle_max`. The load then
/// ends as if the client had left, instead of blocking all later ones.
pub async fn relay(mut queued: mpsc::Receiver<Result<LoadReply, Status>>, client: Replies, idle_max: Duration) {
    loop {
        let reply = tokio::select! {
            reply = queued.recv() => reply,
            () = client.closed() => None,
        };
        match reply {
            None => return,
            // A client may send all its input before it reads.
            Some(progress @ Ok(LoadReply { message: Some(load_reply::Message::Progress(_)) })) => {
                let _ = client.try_send(progress);
            }
            Some(reply) => {
                if let Err(mpsc::error::SendTimeoutError::Timeout(_)) = client.send_timeout(reply, idle_max).await {
                    return tracing::warn!("aborted a load: its client read nothing for {} s", idle_max.as_secs());
                }
            }
        }
    }
}

/// The progress of another node in a bulk load.
#[derive(Debug)]
pub struct FollowerProgress {
    pub name: String,
    /// Whether the node counts towards the majority.
    pub voter: bool,
    pub bytes: AtomicU64,
    pub complete: AtomicBool,
    pub cpu_ms: AtomicU64,
    pub trouble: Mutex<String>,
}

impl FollowerProgress {
    /// Returns the progress report for the client.
    pub fn report(&self) -> LoadFollower {
        LoadFollower {
            name: self.name.clone(),
            bytes: self.bytes.load(Ordering::Relaxed),
            complete: self.complete.load(Ordering::Relaxed),
            trouble: self.trouble.lock().clone(),
            cpu_ms: self.cpu_ms.load(Ordering::Relaxed),
        }
    }
}

#[tokio::test]
async fn a_client_that_does_not_read_ends_the_load_unless_it_misses_only_progress() {
    let ((replies, queued), (client, _unread)) = (mpsc::channel(1), mpsc::channel(1));
    tokio::spawn(relay(queued, client, Duration::from_millis(1)));
    let send = async |message| replies.send(Ok(LoadReply { message: Some(message) })).await.unwrap();
    for _ in 0..5 {
        send(load_reply::Message::Progress(LoadProgress::default())).await;
    }
    send(load_reply::Message::Problem(LoadProblem::default())).await;
    tokio::time::timeout(Duration::from_secs(60), replies.closed()).await.unwrap();
}

//! Passes jobs to the writer in order: through its thread, or as an errand if that has none.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use super::shared::Shared;
use super::writer::{Job, Writer};
use crate::errands::Shortcut;

/// Limits a round, which bounds the latency of its first job.
const MAX_ROUND_JOBS: usize = 4096;
/// A round takes no more jobs once it has collected this many bytes.
const MAX_ROUND_BYTES: usize = 32 << 20;
/// The commit index is stored at most this often. After every round, that would take most of the
/// writer's user time.
const COMMITTED_INTERVAL: Duration = Duration::from_millis(20);
/// The mark is raised this often, if it lags. Errands do not wake the thread, so it also waits no
/// longer than this.
const MARK_INTERVAL: Duration = Duration::from_secs(1);
/// After a slower round, the next one is no errand. Apply should go on during such a sync.
const QUICK_ROUND: Duration = Duration::from_micros(500);

/// The writer, with the times that decide when and where it runs.
struct Timed {
    writer: Writer,
    shared: Arc<Shared>,
    last_round: Duration,
    committed_at: Instant,
}

impl Timed {
    /// See [`Writer::process`].
    fn round(&mut self, jobs: Vec<Job>) -> bool {
        let began = Instant::now();
        let stop = self.writer.process(&self.shared, jobs);
        self.last_round = began.elapsed();
        stop
    }

    /// Stores the commit index if that is due, and otherwise returns how soon it will be.
    fn store_committed(&mut self) -> Option<Duration> {
        if !self.writer.lags(&self.shared) {
            return None;
        }
        let left = COMMITTED_INTERVAL.checked_sub(self.committed_at.elapsed());
        if left.is_none() {
            self.writer.store_committed(&self.shared);
            self.committed_at = Instant::now();
        }
        left
    }
}

pub(super) struct Queue {
    jobs: Sender<Job>,
    /// The jobs that the thread has been sent and has not done. It stays above zero after a stop.
    undone: Arc<AtomicUsize>,
    /// An errand locks this before it is started, so later jobs wait for it.
    writer: Arc<Mutex<Timed>>,
}

impl Queue {
    /// Starts the thread, which runs until it is told to stop or the queue is dropped.
    pub fn start(writer: Writer, shared: Arc<Shared>) -> io::Result<Queue> {
        let timed = Timed { writer, shared, last_round: Duration::ZERO, committed_at: Instant::now() };
        let (jobs, received) = channel();
        let queue = Queue { jobs, undone: Arc::default(), writer: Arc::new(Mutex::new(timed)) };
        let (undone, writer) = (queue.undone.clone(), queue.writer.clone());
        std::thread::Builder::new().name("raft-log".into()).spawn(move || serve(&received, &undone, &writer))?;
        Ok(queue)
    }

    pub fn submit(&self, job: Job, shortcut: &Shortcut) -> io::Result<()> {
        if let Some(run) = job.appended().and_then(|(entries, bytes)| shortcut.for_batch(entries, bytes))
            && self.undone.load(Ordering::SeqCst) == 0
            && let Ok(mut writer) = self.writer.clone().try_lock_owned()
            && writer.last_round <= QUICK_ROUND
        {
            run(Box::new(move || {
                writer.round(vec![job]);
                writer.store_committed();
            }));
            return Ok(());
        }
        self.undone.fetch_add(1, Ordering::SeqCst);
        self.jobs.send(job).map_err(|_| io::Error::other("the log has been closed"))
    }
}

fn serve(jobs: &Receiver<Job>, undone: &AtomicUsize, writer: &Mutex<Timed>) {
    let (mut patience, mut marked_at) = (None, Instant::now());
    loop {
        let first = jobs.recv_timeout(patience.unwrap_or(MARK_INTERVAL.saturating_sub(marked_at.elapsed())));
        let mut writer = writer.blocking_lock();
        match first {
            Ok(first) => {
                let round = collect(first, jobs);
                let count = round.len();
                if writer.round(round) {
                    return;
                }
                undone.fetch_sub(count, Ordering::SeqCst);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        patience = writer.store_committed();
        if marked_at.elapsed() >= MARK_INTERVAL {
            let Timed { writer, shared, .. } = &mut *writer;
            writer.raise_mark(shared);
            marked_at = Instant::now();
        }
    }
}

/// Returns `first` and the waiting jobs that fit into its round.
fn collect(first: Job, jobs: &Receiver<Job>) -> Vec<Job> {
    let (mut round, mut bytes) = (vec![first], 0);
    while round.len() < MAX_ROUND_JOBS
        && bytes < MAX_ROUND_BYTES
        && let Ok(job) = jobs.try_recv()
    {
        bytes += job.appended().map_or(0, |(_, bytes)| bytes);
        round.push(job);
    }
    round
}

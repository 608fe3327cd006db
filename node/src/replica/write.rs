//! The write path, which proposes a prepared command to the log and returns its reply.
//!
//! Every command gets a sequence number in this node's session, and the directory applies each
//! number only once. The node can therefore retry a command whose outcome is unknown, which lets
//! writes survive a change of leader.

use std::collections::BTreeSet;
use std::sync::Arc;

use bindery_directory::command::{Command, Done, Once, Reply};
use bindery_directory::op::session_open;
use bindery_directory::{OpError, OpErrorKind};
use bindery_raft::{Cluster, ProposeError, Proposed, Randomness};
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

/// A write that has no result after this long reports that its outcome is unknown.
pub const WRITE_DEADLINE: Duration = Duration::from_secs(15);
/// A write that was definitely not applied is retried for this long, and then refused as busy.
pub const WRITE_WAIT: Duration = Duration::from_secs(5);

/// The delay before a command is proposed again.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// A write failed, or its outcome is unknown.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The directory refused the write, and nothing changed.
    #[error(transparent)]
    Refused(#[from] OpError),
    /// The write will never be applied, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// A completed write. It is visible in every later view on this node.
#[derive(Debug, Clone)]
pub struct Written {
    /// The result of applying the command.
    pub done: Done,
    /// The log index of the write.
    pub index: u64,
}

/// Proposes this node's writes. Cheap to clone, and shared by all writers.
#[derive(Clone)]
pub struct Writes {
    shared: Arc<Shared>,
    /// See [`Writes::impatient`].
    is_impatient: bool,
}

struct Shared {
    cluster: Cluster,
    /// This node's name.
    member: String,
    /// Distinguishes this process from earlier runs of the same node.
    nonce: [u8; 16],
    /// Held while opening the session.
    opening: tokio::sync::Mutex<()>,
    session: Mutex<Session>,
    /// Set while the clock has jumped, and an operator must accept the new time.
    clock_jump: Mutex<Option<Instant>>,
}

/// Allocates sequence numbers. It never reuses one, even after the session closes, because the
/// directory stores replies by session and number and may reopen the same session.
#[derive(Default)]
struct Session {
    /// The id that the directory assigned most recently.
    id: u64,
    is_open: bool,
    last: u64,
    in_flight: BTreeSet<u64>,
}

impl Session {
    /// Allocates the next sequence number. Returns `None` if the session is closed.
    fn number(&mut self) -> Option<Once> {
        if !self.is_open {
            return None;
        }
        self.last += 1;
        self.in_flight.insert(self.last);
        let answered = self.in_flight.first().map_or(0, |first| first - 1);
        Some(Once { session: self.id, sequence: self.last, answered, follows: false })
    }

    /// Records that the caller no longer waits for this command's reply.
    fn settle(&mut self, once: &Once) {
        if self.id == once.session {
            self.in_flight.remove(&once.sequence);
        }
    }

    fn open(&mut self, id: u64) {
        if self.id != id {
            self.in_flight.clear();
        }
        (self.id, self.is_open) = (id, true);
    }

    /// Closes session `id` after the directory has forgotten it or one of its replies.
    fn close(&mut self, id: u64) {
        self.is_open &= self.id != id;
    }
}

/// Keeps a sequence number in flight until the caller has the outcome or gives up.
struct Ticket<'a> {
    shared: &'a Shared,
    once: Once,
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.shared.session.lock().settle(&self.once);
    }
}

impl Shared {
    /// Allocates the next sequence number. Returns `None` if the session is closed.
    fn ticket(&self) -> Option<Ticket<'_>> {
        let once = self.session.lock().number()?;
        Some(Ticket { shared: self, once })
    }

    /// Allocates `count` numbers, each following the one before, or none in a closed session.
    fn chain(&self, count: usize) -> Vec<Ticket<'_>> {
        let mut session = self.session.lock();
        let numbers = (0..count).map_while(|at| Some(Once { follows: at > 0, ..session.number()? }));
        numbers.map(|once| Ticket { shared: self, once }).collect()
    }

    /// Opens a session unless one is open. The command is idempotent, so retrying is always safe.
    async fn open(&self, deadline: Instant) -> Result<(), ProposeError> {
        let _one = self.opening.lock().await;
        if self.session.lock().is_open {
            return Ok(());
        }
        let not_applied = |why: String| ProposeError::NotApplied { why };
        let payload = session_open::prepare(&self.member, self.nonce).to_payload();
        let payload = payload.map_err(|error| not_applied(error.to_string()))?;
        let proposed = self.cluster.propose_repeatable(payload, deadline).await.map_err(|error| match error {
            // Even if the session's fate is unknown, the write itself was never proposed.
            ProposeError::Unknown { why } | ProposeError::NotApplied { why } => not_applied(why),
        })?;
        let done = Reply::from_bytes(&proposed.reply).into_result().map_err(|error| not_applied(error.to_string()))?;
        self.session.lock().open(done.session);
        Ok(())
    }
}

impl Writes {
    /// Creates the write path of the node named `member`.
    pub fn new(cluster: Cluster, member: &str, randomness: &dyn Randomness) -> Writes {
        let mut nonce = [0; 16];
        randomness.fill(&mut nonce);
        let (member, opening, session) = (member.to_owned(), tokio::sync::Mutex::new(()), Mutex::default());
        let shared = Arc::new(Shared { cluster, member, nonce, opening, session, clock_jump: Mutex::default() });
        Writes { shared, is_impatient: false }
    }

    /// Returns a handle whose writes fail early without a quorum, so that a client gets its answer
    /// before it gives up. Loads and background work are better off waiting.
    pub fn impatient(&self) -> Writes {
        Writes { is_impatient: true, ..self.clone() }
    }

    async fn open(&self, deadline: Instant) -> Result<(), ProposeError> {
        tokio::select! {
            biased;
            opened = self.shared.open(deadline) => opened,
            why = self.shared.cluster.writes_cut_off(), if self.is_impatient => Err(ProposeError::NotApplied { why }),
        }
    }

    async fn propose(&self, payload: bytes::Bytes, deadline: Instant) -> Result<Proposed, ProposeError> {
        match self.is_impatient {
            true => self.shared.cluster.propose_impatiently(payload, deadline).await,
            false => self.shared.cluster.propose_repeatable(payload, deadline).await,
        }
    }

    /// Sets whether writes that are refused because of a clock jump fail immediately. Retrying is
    /// pointless while the jump needs an operator.
    pub fn set_clock_refused(&self, refused: bool) {
        let mut since = self.shared.clock_jump.lock();
        *since = refused.then(|| since.unwrap_or_else(Instant::now));
    }

    /// Returns since when a clock jump has blocked writes, if it does.
    pub fn clock_refused_at(&self) -> Option<Instant> {
        *self.shared.clock_jump.lock()
    }

    /// Refuses a command that needs disk space while most nodes are low on it.
    pub fn require_free_space(&self, command: &Command) -> Result<(), OpError> {
        if command.needs_disk_space() && self.shared.cluster.is_low_on_space() {
            let why =
                "the disks of the nodes are almost full: until there is room, only deletions and locks are accepted";
            return Err(OpError::new(OpErrorKind::UnwillingToPerform, why));
        }
        Ok(())
    }

    /// Replicates a command, which takes effect at most once. Returns after this node has applied
    /// it.
    pub async fn write(&self, command: Command) -> Result<Written, WriteError> {
        self.require_free_space(&command)?;
        let unnumbered = command.to_unnumbered()?;
        // The command may be large, and only its encoding is needed from here on.
        drop(command);
        let (reply, index) = self.write_encoded(unnumbered, Instant::now() + WRITE_DEADLINE).await?;
        Ok(Written { done: reply.into_result()?, index })
    }

    /// Like [`Writes::write`], but takes an encoded command and does not check free space. Returns
    /// the reply and its log index.
    pub async fn write_encoded(
        &self,
        mut unnumbered: Vec<u8>,
        deadline: Instant,
    ) -> Result<(Reply, u64), ProposeError> {
        let (length, give_up) = (unnumbered.len(), deadline.min(Instant::now() + WRITE_WAIT));
        loop {
            let Some(ticket) = self.shared.ticket() else {
                self.open(deadline).await?;
                continue;
            };
            let payload = ticket.once.number(unnumbered);
            let (reply, index) = self.attempt(payload.clone(), deadline).await?;
            let (kind, why) = match &reply {
                Reply::Refused { error, .. } if reply.is_undecided() => (error.kind, error.diagnostic.clone()),
                _ => return Ok((reply, index)),
            };
            match kind {
                OpErrorKind::SessionGone => self.shared.session.lock().close(ticket.once.session),
                OpErrorKind::ClockAhead if self.clock_refused_at().is_some() => {
                    return Err(ProposeError::NotApplied { why });
                }
                // Each attempt is a log entry, and the background work takes many of them.
                OpErrorKind::Deferred => tokio::time::sleep(4 * RETRY_DELAY).await,
                // The leader accepts a jump of its clock if the other clocks agree.
                _ => {}
            }
            if Instant::now() + RETRY_DELAY >= give_up {
                return Err(ProposeError::NotApplied { why });
            }
            tokio::time::sleep(RETRY_DELAY).await;
            unnumbered = payload[..length].to_vec();
        }
    }

    /// Proposes encoded commands at once, so that they share a sync. They take effect in order,
    /// provided that the cluster has `CHAINS_LEVEL`.
    ///
    /// Returns the outcomes of the first commands, and normally of all. The others will never take
    /// effect, so the caller may propose them again.
    pub async fn write_chain(
        &self,
        commands: Vec<Vec<u8>>,
        deadline: Instant,
    ) -> Vec<Result<(Reply, u64), ProposeError>> {
        // All tickets live to the end, because apply needs the saved reply of each predecessor.
        let tickets = self.shared.chain(commands.len());
        let _burst = self.shared.cluster.burst(tickets.len());
        let attempts =
            tickets.iter().zip(commands).map(|(own, command)| self.attempt(own.once.number(command), deadline));
        let outcomes = join_all(attempts).await.into_iter();
        outcomes.take_while(|outcome| !outcome.as_ref().is_ok_and(|(reply, _)| reply.is_undecided())).collect()
    }

    /// Returns the reply to a numbered command, and its log index. If that reply is undecided, no
    /// copy of the command has taken effect, or ever will.
    async fn attempt(&self, payload: bytes::Bytes, deadline: Instant) -> Result<(Reply, u64), ProposeError> {
        let mut is_applied = false;
        let Proposed { position, reply, repeated } = loop {
            let proposed = match self.propose(payload.clone(), deadline).await {
                Err(ProposeError::NotApplied { why }) if is_applied => return Err(ProposeError::Unknown { why }),
                proposed => proposed?,
            };
            // An empty reply means that a fetched snapshot already contained the entry.
            // Proposing it again returns the reply that the directory has stored.
            if !proposed.reply.is_empty() {
                break Proposed { repeated: proposed.repeated || is_applied, ..proposed };
            }
            is_applied = true;
            tokio::time::sleep(RETRY_DELAY).await;
        };
        match Reply::from_bytes(&reply) {
            // An earlier copy may have been applied, and its reply since discarded.
            Reply::Refused { error, .. } if repeated && error.kind == OpErrorKind::SessionGone => {
                Err(ProposeError::Unknown { why: error.diagnostic })
            }
            reply => Ok((reply, position.index)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_numbers_are_not_reused_when_a_session_reopens() {
        let mut session = Session::default();
        assert!(session.number().is_none());
        session.open(7);
        let given: Vec<Once> = (0..3).map(|_| session.number().unwrap()).collect();
        assert_eq!(
            given.iter().map(|once| (once.sequence, once.answered)).collect::<Vec<_>>(),
            [(1, 0), (2, 0), (3, 0)]
        );
        session.settle(&given[0]);
        // The second command was refused because its reply is no longer stored.
        session.close(7);
        assert!(session.number().is_none());
        session.open(7);
        let next = session.number().unwrap();
        assert_eq!((next.session, next.sequence, next.answered), (7, 4, 1));
        // A new session has nothing in flight, and late results for the old one do not affect it.
        session.open(9);
        session.close(7);
        session.settle(&given[1]);
        let next = session.number().unwrap();
        assert_eq!((next.session, next.sequence, next.answered), (9, 5, 4));
    }
}

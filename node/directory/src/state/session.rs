//! Sessions ensure that a command is applied only once, even if it appears in the log twice.
//!
//! Each node opens a session through the log and numbers its commands. If it does not learn the
//! outcome of a command, it retries with the same sequence number. A duplicate gets the saved
//! reply of the original. A reply is kept until the node acknowledges it or it is evicted. After
//! that, a duplicate is refused (Ongaro, "Consensus: Bridging Theory and Practice", 6.3).
//!
//! Sessions are part of the replicated state. Each has one record in `META`, which is written at
//! the end of a batch.

use crate::command::{Once, Reply, SessionOpen};
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::tree::records::Records;
use crate::tree::tables::{self, META};
use bindery_store::WriteTxn;
use bytes::Bytes;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The maximum number of saved results across all sessions. It exceeds the number of commands that
/// a cluster has in flight.
pub const RESULTS_MAX: usize = 4096;
/// The maximum total size of the saved results. It bounds both their memory on each node and the
/// amount that a batch writes for them.
pub const RESULTS_BYTES_MAX: usize = 8 << 20;
/// The maximum number of open sessions, which is more than a cluster has nodes. At the limit, the
/// least recently used session is evicted.
const SESSIONS_MAX: usize = 64;
/// The maximum length of a member's name.
const MEMBER_BYTES_MAX: usize = 255;

/// The stored form of a result.
#[derive(Clone, PartialEq, Eq, Message)]
struct ResultRecord {
    #[prost(uint64, tag = "1")]
    sequence: u64,
    #[prost(bytes = "bytes", tag = "2")]
    reply: Bytes,
}

/// The stored form of a [`Session`].
#[derive(Clone, PartialEq, Eq, Message)]
struct SessionRecord {
    #[prost(string, tag = "1")]
    member: String,
    #[prost(bytes = "vec", tag = "2")]
    nonce: Vec<u8>,
    #[prost(uint64, tag = "3")]
    used: u64,
    #[prost(uint64, tag = "4")]
    forgotten: u64,
    #[prost(message, repeated, tag = "5")]
    results: Vec<ResultRecord>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Session {
    member: String,
    /// Distinguishes different runs of the same member.
    nonce: Vec<u8>,
    /// Log index of its last command.
    used: u64,
    /// Results up to this sequence number have been discarded, so those commands are refused.
    forgotten: u64,
    results: BTreeMap<u64, Bytes>,
    /// The total size of `results`.
    bytes: usize,
}

impl Session {
    /// Discards the results up to and including `sequence`.
    fn forget(&mut self, sequence: u64) {
        self.forgotten = self.forgotten.max(sequence);
        while let Some(first) = self.results.first_entry().filter(|first| *first.key() <= sequence) {
            self.bytes -= first.remove().len();
        }
    }

    /// Returns the session's share of the count and size limits, combined into one number.
    fn weight(&self) -> usize {
        self.bytes + self.results.len() * (RESULTS_BYTES_MAX / RESULTS_MAX)
    }

    fn record(&self) -> SessionRecord {
        let result = |(sequence, reply): (&u64, &Bytes)| ResultRecord { sequence: *sequence, reply: reply.clone() };
        SessionRecord {
            member: self.member.clone(),
            nonce: self.nonce.clone(),
            used: self.used,
            forgotten: self.forgotten,
            results: self.results.iter().map(result).collect(),
        }
    }
}

impl From<SessionRecord> for Session {
    fn from(record: SessionRecord) -> Session {
        Session {
            member: record.member,
            nonce: record.nonce,
            used: record.used,
            forgotten: record.forgotten,
            bytes: record.results.iter().map(|result| result.reply.len()).sum(),
            results: record.results.into_iter().map(|result| (result.sequence, result.reply)).collect(),
        }
    }
}

/// The open sessions. A session's id is the log index at which it was opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Sessions {
    open: BTreeMap<u64, Arc<Session>>,
    /// The sessions that were changed or closed since the last save. Empty between batches.
    changed: BTreeSet<u64>,
}

impl Sessions {
    /// Returns the name of the node that has opened the session.
    pub(crate) fn member(&self, once: &Once) -> Option<&str> {
        self.open.get(&once.session).map(|session| session.member.as_str())
    }

    /// Reads the sessions from the store.
    pub(crate) fn load(records: &impl Records) -> Result<Sessions, DirectoryError> {
        let bad = |_| DirectoryError::inconsistent("session");
        let mut sessions = Sessions::default();
        let mut cursor = records.scan(META);
        let mut found = cursor.seek(tables::session_prefix())?;
        while found && cursor.key().starts_with(tables::session_prefix()) {
            let id = tables::parse_u64(&cursor.key()[tables::session_prefix().len()..]);
            let id = id.ok_or_else(|| DirectoryError::inconsistent("session"))?;
            sessions.open.insert(id, Arc::new(SessionRecord::decode(cursor.value()).map_err(bad)?.into()));
            found = cursor.next()?;
        }
        Ok(sessions)
    }

    /// Writes the changed sessions and deletes the closed ones.
    pub(crate) fn save(&mut self, txn: &mut WriteTxn) -> Result<(), DirectoryError> {
        for id in std::mem::take(&mut self.changed) {
            let key = tables::session_key(id);
            match self.open.get(&id) {
                Some(session) => txn.put(META, &key, &session.record().encode_to_vec())?,
                None => {
                    txn.delete(META, &key)?;
                }
            }
        }
        Ok(())
    }

    /// Closes all sessions. Those in a restored backup belong to the nodes of another cluster.
    pub(crate) fn close_all(&mut self) {
        let all: Vec<u64> = self.open.keys().copied().collect();
        all.into_iter().for_each(|id| self.close(id));
    }

    fn close(&mut self, id: u64) {
        self.open.remove(&id);
        self.changed.insert(id);
    }

    /// Opens a session at log index `index` and returns its id. Closes the session of the member's
    /// previous run. If the nonce is unchanged, returns the existing session instead.
    pub(crate) fn open(&mut self, open: SessionOpen, index: u64) -> Result<u64, OpError> {
        if open.member.is_empty() || open.member.len() > MEMBER_BYTES_MAX || open.nonce.len() != 16 {
            return Err(OpError::new(OpErrorKind::Protocol, "the command is not whole"));
        }
        let known = self.open.iter().find(|(_, session)| session.member == open.member);
        if let Some((&id, session)) = known {
            if session.nonce == open.nonce {
                return Ok(id);
            }
            self.close(id);
        }
        if self.open.len() >= SESSIONS_MAX
            && let Some((&id, _)) = self.open.iter().min_by_key(|(_, session)| session.used)
        {
            self.close(id);
        }
        let record = SessionRecord { member: open.member, nonce: open.nonce, used: index, ..SessionRecord::default() };
        self.open.insert(index, Arc::new(record.into()));
        self.changed.insert(index);
        Ok(index)
    }

    /// Returns the saved reply if the command is a duplicate, or `None` if it is new.
    pub(crate) fn seen(&self, once: &Once) -> Result<Option<Bytes>, OpError> {
        let gone = |why| OpError::new(OpErrorKind::SessionGone, why);
        let session = self.open.get(&once.session).ok_or_else(|| gone("the session is not open"))?;
        match session.results.get(&once.sequence) {
            Some(reply) => Ok(Some(reply.clone())),
            None if once.sequence <= session.forgotten => Err(gone("the result is no longer kept")),
            None => Ok(None),
        }
    }

    /// Fails unless the command before `once` has been judged, and has left no work for later.
    pub(crate) fn require_predecessor(&self, once: &Once) -> Result<(), OpError> {
        let saved = || self.open.get(&once.session)?.results.get(&once.sequence.checked_sub(1)?);
        match saved().map(|reply| Reply::from_bytes(reply)) {
            Some(Reply::Done(done)) if done.repair == 0 => Ok(()),
            Some(refusal @ Reply::Refused { .. }) if !refusal.is_undecided() => Ok(()),
            _ => Err(OpError::new(OpErrorKind::Deferred, "the previous write is not complete; try again")),
        }
    }

    /// Saves the reply to a new command, which was applied at log index `index`.
    pub(crate) fn keep(&mut self, once: &Once, index: u64, reply: &Bytes) {
        let Some(session) = self.open.get_mut(&once.session) else { return };
        let session = Arc::make_mut(session);
        session.used = index;
        // A command can acknowledge only earlier commands, so clamp an invalid `answered`.
        session.forget(once.answered.min(once.sequence.saturating_sub(1)));
        session.results.insert(once.sequence, reply.clone());
        session.bytes += reply.len();
        self.changed.insert(once.session);
        self.make_room();
    }

    /// Evicts the oldest results of the largest sessions until both limits are met.
    fn make_room(&mut self) {
        loop {
            let count: usize = self.open.values().map(|session| session.results.len()).sum();
            let bytes: usize = self.open.values().map(|session| session.bytes).sum();
            if count <= RESULTS_MAX && bytes <= RESULTS_BYTES_MAX {
                return;
            }
            let most = self.open.iter_mut().max_by_key(|(_, session)| session.weight());
            let Some((&id, session)) = most else { return };
            let Some(&sequence) = session.results.keys().next() else { return };
            Arc::make_mut(session).forget(sequence);
            self.changed.insert(id);
        }
    }
}

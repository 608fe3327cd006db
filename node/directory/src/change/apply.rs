//! Applies a batch of log entries in one transaction.
//!
//! Each command sees the effects of the earlier ones. It makes all its checks before its first
//! write, so a refusal needs no rollback. The few that cannot use `Batch::atomically`. A store
//! error aborts the whole batch, and dropping the transaction undoes it.

use super::batch::Batch;
use super::context::{CLOCK_JUMP_MAX_US, Context};
use super::transaction;
use super::update::{self, Request};
use crate::access::Identity;
use crate::change::op::account;
use crate::change::op::add_block;
use crate::change::op::bootstrap;
use crate::change::op::bulk_load;
use crate::change::op::clock_accept;
use crate::change::op::configure;
use crate::change::op::index_build;
use crate::change::op::index_change;
use crate::change::op::schema_add;
use crate::change::op::schema_change;
use crate::change::op::session_open;
use crate::change::op::upkeep;
use crate::change::op::verify;
use crate::command::{Body, CHAINS_LEVEL, Command, Digest, Done, LoadCommit, LogEntry, Once, Operation, Reply, Stamp};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::settings::BOUNDS_LEVEL;
use crate::state::digest;
use crate::tree::out_of_line::WORKING_COPIES;
use crate::tree::position::LogPosition;
use crate::tree::stamp::{TIME_MAX_US, ends_csn_count};
use crate::tree::tables::{self, META};
use bytes::Bytes;

/// A larger command borrows its working memory from the page cache.
const UNLENT_BYTES_MAX: usize = 2 << 20;

/// The number of membership records to keep. They must cover both durable checkpoints, which they
/// do because checkpoints are far more frequent than membership changes.
const MEMBERSHIPS_KEPT: usize = 64;

/// A validated `LoadCommit` at `position`, whose store has yet to be installed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Switch {
    pub(crate) position: LogPosition,
    /// The log index of the `LoadBegin`.
    pub(crate) load: u64,
    pub(crate) digest: Digest,
    pub(crate) next_id: u64,
    pub(crate) entries: u64,
    /// The session and sequence number of the commit.
    pub(crate) once: Option<Once>,
}

impl Switch {
    /// Returns the encoded reply to the commit.
    pub(crate) fn reply(&self) -> Bytes {
        Reply::Done(Done { entries: self.entries, ..Done::default() }).to_bytes()
    }
}

enum Decided {
    Done(Done),
    Switch(Switch),
}

enum Answer {
    Reply(Bytes),
    Switch(Switch),
}

impl Batch {
    /// Applies `entries` in order and returns an encoded [`Reply`] for each. Blank entries and
    /// memberships get empty replies.
    ///
    /// Stops at a valid `LoadCommit` and returns it as a [`Switch`], because a transaction cannot
    /// replace its own store.
    pub(crate) fn run(&mut self, entries: &[LogEntry]) -> Result<(Vec<Bytes>, Option<Switch>), DirectoryError> {
        let mut replies = Vec::with_capacity(entries.len());
        let mut switch = None;
        for entry in entries {
            if let Some(applied) = self.state.applied
                && entry.position.index <= applied.index
            {
                return Err(DirectoryError::OutOfOrder { offered: entry.position.index, applied: applied.index });
            }
            let _memory = match &entry.body {
                Body::Command { payload, .. } if payload.len() > UNLENT_BYTES_MAX => {
                    self.txn.lend(payload.len() * WORKING_COPIES)
                }
                _ => None,
            };
            replies.push(match &entry.body {
                Body::Blank => Bytes::new(),
                Body::Membership(membership) => {
                    self.put_membership(entry.position, membership)?;
                    Bytes::new()
                }
                Body::Command { stamp, payload } => match self.answer(entry.position, stamp, payload)? {
                    Answer::Reply(reply) => reply,
                    Answer::Switch(commit) => {
                        switch = Some(commit);
                        break;
                    }
                },
            });
            self.deltas.end_command(&mut self.txn)?;
            if let Some(history) = &mut self.state.history {
                history.trim(&mut self.txn, self.config.settings.in_force(), self.state.time_us)?;
            }
            self.state.applied = Some(entry.position);
            // Later CSNs must sort after earlier ones, even if their commands have the same stamp.
            if ends_csn_count(entry.position.index) && self.state.feature_level >= BOUNDS_LEVEL {
                self.state.time_us += 1;
            }
            if std::mem::take(&mut self.digest_wanted) || entry.position.index.is_multiple_of(digest::INTERVAL) {
                self.deltas.write(&mut self.txn)?;
                self.state.save(&mut self.txn)?;
                digest::note(&mut self.txn, entry.position.index)?;
            }
            if self.deltas.is_large() {
                self.deltas.write(&mut self.txn)?;
            }
        }
        self.state.save(&mut self.txn)?;
        Ok((replies, switch))
    }

    /// Applies a command, or returns the stored reply if the command is a duplicate.
    fn answer(&mut self, position: LogPosition, stamp: &Stamp, payload: &Bytes) -> Result<Answer, DirectoryError> {
        let refused = |error| Ok(Answer::Reply(Reply::Refused { error, entry: None }.to_bytes()));
        if stamp.time_us > TIME_MAX_US {
            return refused(OpError::new(OpErrorKind::Protocol, "the command's time is after the year 9999"));
        }
        let command = match Command::from_payload(payload) {
            Ok(command) => command,
            Err(error) => return refused(error),
        };
        let once = command.once;
        match once.as_ref().map(|once| self.state.sessions.seen(once)) {
            None | Some(Ok(None)) => {}
            Some(Ok(Some(reply))) => return Ok(Answer::Reply(reply)),
            Some(Err(error)) => return refused(error),
        }
        let reply = match self.decide(position, stamp, command) {
            Ok(Decided::Done(done)) => Reply::Done(done),
            // `load_store::prepare_switch` records the reply in the new store.
            Ok(Decided::Switch(commit)) => return Ok(Answer::Switch(Switch { once, ..commit })),
            Err(Stop::Refused { error, entry }) => Reply::Refused { error, entry },
            Err(Stop::Failed(error)) => return Err(error),
        };
        let reply = reply.to_bytes();
        if let Some(once) = &once {
            self.state.sessions.keep(once, position.index, &reply);
        }
        Ok(Answer::Reply(reply))
    }

    /// Advances the directory's time to the stamp. Refuses a clock jump unless it is `accepted`.
    fn take_time(&mut self, stamp: &Stamp, accepted: bool) -> Result<(), OpError> {
        let ahead_us = stamp.time_us.saturating_sub(self.state.time_us);
        if self.state.time_us != 0 && ahead_us > CLOCK_JUMP_MAX_US && !accepted {
            return Err(OpError::new(
                OpErrorKind::ClockAhead,
                format!(
                    "the leader's clock is {} s ahead of the last change; if it is right, run \"bindery clock accept\"",
                    ahead_us / 1_000_000
                ),
            ));
        }
        self.state.time_us = self.state.time_us.max(stamp.time_us);
        Ok(())
    }

    fn decide(&mut self, position: LogPosition, stamp: &Stamp, command: Command) -> Result<Decided, Stop> {
        if let Some(once) = command.once.filter(|once| once.follows && self.state.feature_level >= CHAINS_LEVEL) {
            self.state.sessions.require_predecessor(&once)?;
        }
        if command.level == 0 || command.level > self.state.feature_level {
            return Err(OpError::new(
                OpErrorKind::UnwillingToPerform,
                format!(
                    "the command needs feature level {}, the cluster has {}",
                    command.level, self.state.feature_level
                ),
            )
            .into());
        }
        let (Some(_), Some(operation)) = (&command.requester, &command.operation) else {
            return Err(update::not_whole().into());
        };
        match operation {
            // A node needs a session before it can propose anything, even `ClockAccept`. Opening
            // one does not use the time.
            Operation::SessionOpen(_) => {}
            Operation::ClockAccept(accept) => self.take_time(stamp, clock_accept::fits(stamp, accept))?,
            _ => self.take_time(stamp, false)?,
        }
        let node = command.once.and_then(|once| self.state.sessions.member(&once)).unwrap_or_default().to_owned();
        let context = Context { node, ..Context::new(Identity::Anonymous, position, self.state.time_us, stamp.random) };
        let Request { context, operation, controls, admin_password } = self.admit(&context, command)?;
        let done = match operation {
            Operation::LoadCommit(commit) => {
                let digest = bulk_load::may_commit(self, &context, &commit)?;
                let LoadCommit { load, next_id, entries, .. } = commit;
                return Ok(Decided::Switch(Switch { position, load, digest, next_id, entries, once: None }));
            }
            Operation::LoadBegin(begin) => bulk_load::begin(self, &context, begin),
            Operation::LoadRenew(renew) => bulk_load::renew(self, &context, renew),
            Operation::LoadAbort(abort) => bulk_load::abort(self, &context, abort),
            Operation::Add(_) | Operation::Delete(_) | Operation::Modify(_) | Operation::ModifyDn(_) => {
                return update::apply(self, Request { context, operation, controls, admin_password })
                    .map(Decided::Done);
            }
            Operation::Transaction(updates) => transaction::apply(self, &context, updates),
            Operation::AddBlock(block) => add_block::apply(self, &context, block),
            Operation::Bootstrap(bootstrap) => bootstrap::apply(self, &context, bootstrap),
            Operation::SchemaAdd(add) => schema_add::apply(self, &context, add),
            Operation::SchemaReplace(replace) => schema_change::replace(self, &context, replace),
            Operation::SchemaDrop(drop) => schema_change::drop(self, &context, drop),
            Operation::IndexAdd(change) => index_change::add(self, &context, change),
            Operation::IndexDrop(change) => index_change::drop(self, &context, change),
            Operation::IndexBuild(build) => index_build::apply(self, &context, build),
            Operation::SuffixAdd(suffix) => configure::suffix_add(self, &context, suffix),
            Operation::SuffixDrop(suffix) => configure::suffix_drop(self, &context, suffix),
            Operation::SetAdmin(admin) => configure::set_admin(self, &context, admin),
            Operation::SetSetting(setting) => configure::set_setting(self, &context, setting),
            Operation::FeatureRaise(raise) => configure::feature_raise(self, &context, raise),
            Operation::Upkeep(_) => upkeep::apply(self, &context),
            Operation::Verify(_) => verify::apply(self, &context),
            Operation::SessionOpen(open) => session_open::apply(self, &context, open),
            Operation::ClockAccept(_) => clock_accept::apply(&context),
            Operation::PasswordTried(tried) => account::password_tried(self, &context, tried),
            Operation::AccountUnlock(unlock) => account::unlock(self, &context, unlock),
            Operation::PasswordRehash(rehash) => account::rehash(self, &context, rehash),
        };
        done.map(Decided::Done)
    }

    fn put_membership(&mut self, position: LogPosition, membership: &Bytes) -> Result<(), DirectoryError> {
        let mut value = position.encode().to_vec();
        value.extend_from_slice(membership);
        self.txn.put(META, &tables::membership_key(position.index), &value)?;
        let mut keys = tables::keys_with_prefix(&self.txn, META, tables::membership_prefix())?;
        while keys.len() > MEMBERSHIPS_KEPT {
            self.txn.delete(META, &keys.remove(0))?;
        }
        Ok(())
    }
}

//! Appends to the history, trims it and reads it.

use super::position::{Mark, Position};
use super::record::ChangeRecord;
use crate::error::DirectoryError;
use crate::settings::InForce;
use crate::tree::records::Records;
use crate::tree::tables::{HISTORY, META, META_HISTORY};
use bindery_store::WriteTxn;
use bytes::Bytes;
use prost::Message;

/// Records that one command may trim: more than it can append, in a few milliseconds.
const TRIMMED_MAX: usize = 2048;
/// Records can be large. The leader proposes further steps while the history is over its limits.
const TRIMMED_BYTES_MAX: u64 = 32 << 20;
/// Trimming goes this far beyond the limits, so that most commands need not trim.
const SLACK_BYTES: u64 = 64 << 10;
const SLACK_US: u64 = 10_000_000;
const DAY_US: u64 = 86_400_000_000;

/// The extent of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct History {
    /// The history has every change after this position.
    pub(crate) floor: Position,
    /// The last change.
    pub(crate) head: Position,
    /// The time of the first record, if there is one.
    oldest_us: u64,
    pub(crate) bytes: u64,
}

fn corrupt() -> DirectoryError {
    DirectoryError::inconsistent("a record of the history")
}

impl History {
    /// Begins an empty history at `mark`.
    pub(crate) fn new(mark: Mark) -> History {
        let start = Position { mark, ordinal: 0 };
        History { floor: start, head: start, oldest_us: 0, bytes: 0 }
    }

    pub(crate) fn load(records: &impl Records) -> Result<Option<History>, DirectoryError> {
        let parse = |value: &[u8]| {
            let (oldest_us, rest) = value.split_first_chunk()?;
            let (bytes, rest) = rest.split_first_chunk()?;
            let (floor, head) = rest.split_at(rest.len() / 2);
            let (oldest_us, bytes) = (u64::from_be_bytes(*oldest_us), u64::from_be_bytes(*bytes));
            Some(History { floor: Position::from_key(floor)?, head: Position::from_key(head)?, oldest_us, bytes })
        };
        records.record(META, META_HISTORY, parse)?.map(|history| history.ok_or_else(corrupt)).transpose()
    }

    pub(crate) fn save(&self, txn: &mut WriteTxn) -> Result<(), DirectoryError> {
        let parts = [&self.oldest_us.to_be_bytes()[..], &self.bytes.to_be_bytes(), &self.floor.key(), &self.head.key()];
        Ok(txn.put(META, META_HISTORY, &parts.concat())?)
    }

    pub(crate) fn append(
        &mut self,
        txn: &mut WriteTxn,
        mark: Mark,
        record: &ChangeRecord,
    ) -> Result<(), DirectoryError> {
        let ordinal = if self.head.mark == mark { self.head.ordinal.saturating_add(1) } else { 0 };
        self.head = Position { mark, ordinal };
        if self.bytes == 0 {
            self.oldest_us = mark.time_us;
        }
        let (key, value) = (self.head.key(), record.encode_to_vec());
        self.bytes += (key.len() + value.len()) as u64;
        Ok(txn.put(HISTORY, &key, &value)?)
    }

    /// Returns whether the history holds more, or older, records than the settings allow.
    pub(crate) fn exceeds(&self, limits: &InForce, now_us: u64) -> bool {
        let age_us = now_us.saturating_sub(self.oldest_us);
        self.bytes > 0
            && (limits.history_mib.is_some_and(|mib| self.bytes > u64::from(mib) << 20)
                || limits.history_days.is_some_and(|days| age_us / DAY_US >= u64::from(days)))
    }

    /// Deletes a bounded number of the oldest records if the history exceeds its limits.
    pub(crate) fn trim(&mut self, txn: &mut WriteTxn, limits: &InForce, now_us: u64) -> Result<(), DirectoryError> {
        if !self.exceeds(limits, now_us) {
            return Ok(());
        }
        let (mut expired, bytes_before) = (Vec::new(), self.bytes);
        let mut cursor = txn.cursor(HISTORY).keys_only();
        let mut found = cursor.seek_first()?;
        while found {
            let position = Position::from_key(cursor.key()).ok_or_else(corrupt)?;
            self.oldest_us = position.mark.time_us;
            let with_slack = History { bytes: self.bytes + SLACK_BYTES, ..*self };
            if expired.len() == TRIMMED_MAX
                || bytes_before - self.bytes >= TRIMMED_BYTES_MAX
                || !with_slack.exceeds(limits, now_us + SLACK_US)
            {
                break;
            }
            self.bytes = self.bytes.saturating_sub((cursor.key().len() + cursor.value_bytes()?) as u64);
            self.floor = position;
            expired.push(position);
            found = cursor.next()?;
        }
        drop(cursor);
        for position in expired {
            txn.delete(HISTORY, &position.key())?;
        }
        Ok(())
    }

    /// Returns whether `mark` belongs to this history, and every later change is still in it.
    pub(crate) fn continues(&self, records: &impl Records, mark: Mark) -> Result<bool, DirectoryError> {
        let mut cursor = records.scan(HISTORY).keys_only();
        let found = cursor.seek(&Position { mark, ordinal: 0 }.key())?;
        Ok(mark == self.floor.mark || found && Position::from_key(cursor.key()).is_some_and(|own| own.mark == mark))
    }

    /// Returns the first record after `after`. The last record of a log entry has that entry's
    /// [`Mark::end`] as its position.
    pub(crate) fn next(
        records: &impl Records,
        after: Position,
    ) -> Result<Option<(Position, ChangeRecord)>, DirectoryError> {
        let mut cursor = records.scan(HISTORY).keys_only();
        let mut key = after.key();
        key.push(0);
        if !cursor.seek(&key)? {
            return Ok(None);
        }
        let position = Position::from_key(cursor.key()).ok_or_else(corrupt)?;
        cursor.load_value()?;
        // From a slice, prost would copy each value twice.
        let record = ChangeRecord::decode(Bytes::from(cursor.take_value())).map_err(|_| corrupt())?;
        let has_more =
            cursor.next()? && Position::from_key(cursor.key()).is_some_and(|next| next.mark == position.mark);
        Ok(Some((if has_more { position } else { position.mark.end() }, record)))
    }
}

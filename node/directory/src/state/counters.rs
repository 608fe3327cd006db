//! The counters and other small state that any command may change.

use super::session::Sessions;
use crate::command::{FEATURE_LEVEL, LOCKS_LEVEL};
use crate::error::DirectoryError;
use crate::groups::Repair;
use crate::history::History;
use crate::tree::position::LogPosition;
use crate::tree::records::Records;
use crate::tree::tables::{self, FIRST_ENTRY_ID, FIRST_INDEX_TREE, FORMAT, META};
use bindery_store::WriteTxn;
use prost::Message;
use std::sync::Arc;

/// The in-memory copy of the counters and sessions in `META`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct State {
    /// Position of the last log entry applied.
    pub(crate) applied: Option<LogPosition>,
    /// The next unused entry id.
    pub(crate) next_id: u64,
    /// The next unused index tree id.
    pub(crate) next_tree: u32,
    /// Time of the last command.
    pub(crate) time_us: u64,
    /// The number of entries renamed or moved so far.
    pub(crate) renames: u64,
    /// Time of the last schema change, or 0 before bootstrap.
    pub(crate) schema_time_us: u64,
    /// The highest feature level that commands may require.
    pub(crate) feature_level: u32,
    /// Whether a bootstrap command has been applied.
    pub(crate) founded: bool,
    /// The bulk load in progress.
    pub(crate) load: Option<LoadUnderWay>,
    /// The sessions that deduplicate retried commands.
    pub(crate) sessions: Sessions,
    /// `None` below feature level 2.
    pub(crate) history: Option<History>,
    /// Unfinished updates of references, oldest first. They are written when they change.
    pub(crate) repairs: Arc<Vec<Repair>>,
}

/// A bulk load in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LoadUnderWay {
    /// Log index of its `LoadBegin`.
    pub(crate) index: u64,
    /// The time at which the lease expires. It is compared with the timestamps of commands.
    pub(crate) ends_us: u64,
    /// Name of the loading node.
    pub(crate) loader: String,
}

impl LoadUnderWay {
    /// Stores the load in progress, or deletes its record if there is none.
    pub(crate) fn save(load: Option<&LoadUnderWay>, txn: &mut WriteTxn) -> Result<(), DirectoryError> {
        match load {
            Some(load) => txn.put(META, tables::META_LOAD, &load.encode())?,
            None => {
                txn.delete(META, tables::META_LOAD)?;
            }
        }
        Ok(())
    }

    fn encode(&self) -> Vec<u8> {
        [&self.index.to_be_bytes(), &self.ends_us.to_be_bytes(), self.loader.as_bytes()].concat()
    }

    fn parse(bytes: &[u8]) -> Option<LoadUnderWay> {
        let (index, rest) = bytes.split_at_checked(8)?;
        let (ends_us, loader) = rest.split_at_checked(8)?;
        let loader = String::from_utf8(loader.to_vec()).ok()?;
        Some(LoadUnderWay { index: tables::parse_u64(index)?, ends_us: tables::parse_u64(ends_us)?, loader })
    }
}

impl State {
    /// Reads the state from the store. An empty store yields the state of a new directory.
    pub(crate) fn load(records: &impl Records) -> Result<State, DirectoryError> {
        if let Some(format) = number32(records, tables::META_FORMAT)?
            && !(tables::FIRST_FORMAT..=FORMAT).contains(&format)
        {
            return Err(DirectoryError::Format { found: format, known: FORMAT });
        }
        let feature_level = number32(records, tables::META_FEATURE)?.unwrap_or(1);
        if feature_level > FEATURE_LEVEL {
            return Err(DirectoryError::FeatureLevel { needed: feature_level, known: FEATURE_LEVEL });
        }
        let applied = match records.record(META, tables::META_APPLIED, LogPosition::parse)? {
            None => None,
            Some(Some(position)) => Some(position),
            Some(None) => return Err(DirectoryError::inconsistent("applied position")),
        };
        let load = match records.record(META, tables::META_LOAD, LoadUnderWay::parse)? {
            None => None,
            Some(Some(load)) => Some(load),
            Some(None) => return Err(DirectoryError::inconsistent("the bulk load under way")),
        };
        Ok(State {
            applied,
            load,
            sessions: Sessions::load(records)?,
            history: History::load(records)?,
            repairs: Arc::new(load_repairs(records)?),
            next_id: number64(records, tables::META_NEXT_ID)?.unwrap_or(FIRST_ENTRY_ID),
            next_tree: number32(records, tables::META_NEXT_TREE)?.unwrap_or(FIRST_INDEX_TREE),
            time_us: number64(records, tables::META_TIME)?.unwrap_or(0),
            renames: number64(records, tables::META_RENAMES)?.unwrap_or(0),
            schema_time_us: number64(records, tables::META_SCHEMA_TIME)?.unwrap_or(0),
            feature_level,
            founded: records.record(META, tables::META_SETTINGS, |_| ())?.is_some(),
        })
    }

    /// Writes the counters and sessions. `txn` must be the transaction of the commands that
    /// changed them. The load is written separately, by [`LoadUnderWay::save`].
    pub(crate) fn save(&mut self, txn: &mut WriteTxn) -> Result<(), DirectoryError> {
        let format = match self.history {
            _ if self.feature_level >= LOCKS_LEVEL => FORMAT,
            Some(_) => tables::HISTORY_FORMAT,
            None => tables::FIRST_FORMAT,
        };
        txn.put(META, tables::META_FORMAT, &format.to_be_bytes())?;
        if let Some(position) = self.applied {
            txn.put(META, tables::META_APPLIED, &position.encode())?;
        }
        txn.put(META, tables::META_NEXT_ID, &self.next_id.to_be_bytes())?;
        txn.put(META, tables::META_NEXT_TREE, &self.next_tree.to_be_bytes())?;
        txn.put(META, tables::META_TIME, &self.time_us.to_be_bytes())?;
        txn.put(META, tables::META_RENAMES, &self.renames.to_be_bytes())?;
        txn.put(META, tables::META_SCHEMA_TIME, &self.schema_time_us.to_be_bytes())?;
        txn.put(META, tables::META_FEATURE, &self.feature_level.to_be_bytes())?;
        self.history.map_or(Ok(()), |history| history.save(txn))?;
        self.sessions.save(txn)
    }
}

fn number64(records: &impl Records, key: &[u8]) -> Result<Option<u64>, DirectoryError> {
    match records.record(META, key, tables::parse_u64)? {
        None => Ok(None),
        Some(Some(number)) => Ok(Some(number)),
        Some(None) => Err(DirectoryError::inconsistent(String::from_utf8_lossy(key))),
    }
}

fn number32(records: &impl Records, key: &[u8]) -> Result<Option<u32>, DirectoryError> {
    match records.record(META, key, tables::parse_u32)? {
        None => Ok(None),
        Some(Some(number)) => Ok(Some(number)),
        Some(None) => Err(DirectoryError::inconsistent(String::from_utf8_lossy(key))),
    }
}

fn load_repairs(records: &impl Records) -> Result<Vec<Repair>, DirectoryError> {
    let load = |key: Vec<u8>| {
        records
            .record(META, &key, |bytes| Repair::decode(bytes).ok())?
            .flatten()
            .ok_or_else(|| DirectoryError::inconsistent("an update of references"))
    };
    tables::keys_with_prefix(records, META, tables::META_REPAIR_PREFIX)?.into_iter().map(load).collect()
}

//! Reads the single records of a posting list, and reports those that are malformed.

use crate::error::{DirectoryError, Stop};
use crate::index::container::{Container, ContainerError};
use crate::index::idset::{IdSet, chunk_of};
use crate::index::record::{CHUNK_MARK, CHUNK_SUFFIX, Header, chunk_key, chunk_number};
use crate::tree::records::Records;
use bindery_store::{StoreError, TreeId};

/// A posting list could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum PostingError {
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A record is malformed.
    #[error("index tree {tree}: {what}")]
    Corrupt {
        /// The tree that holds the record.
        tree: u32,
        /// A description of the defect.
        what: &'static str,
    },
}

impl From<PostingError> for DirectoryError {
    fn from(error: PostingError) -> DirectoryError {
        match error {
            PostingError::Store(error) => DirectoryError::Store(error),
            corrupt @ PostingError::Corrupt { .. } => DirectoryError::inconsistent(corrupt.to_string()),
        }
    }
}

impl From<PostingError> for Stop {
    fn from(error: PostingError) -> Stop {
        Stop::Failed(error.into())
    }
}

pub(super) fn corrupt(tree: TreeId, what: &'static str) -> PostingError {
    PostingError::Corrupt { tree: tree.0, what }
}

pub(super) fn bad_container(tree: TreeId, error: ContainerError) -> PostingError {
    corrupt(
        tree,
        match error {
            ContainerError::Form => "unknown container form",
            ContainerError::Length => "container length does not fit its form",
            ContainerError::Order => "container ids are not ascending",
        },
    )
}

pub(super) fn header(records: &impl Records, tree: TreeId, key: &[u8]) -> Result<Option<Header>, PostingError> {
    match records.record(tree, key, Header::decode)? {
        None => Ok(None),
        Some(Some(header)) => Ok(Some(header)),
        Some(None) => Err(corrupt(tree, "malformed posting header")),
    }
}

pub(super) fn container(records: &impl Records, tree: TreeId, key: &[u8]) -> Result<Option<Container>, PostingError> {
    records.record(tree, key, Container::decode)?.transpose().map_err(|error| bad_container(tree, error))
}

pub(super) fn read_chunks(records: &impl Records, tree: TreeId, key: &[u8], from: u64) -> Result<IdSet, PostingError> {
    let mut chunks = Vec::new();
    let mut cursor = records.scan(tree);
    let mut valid = cursor.seek(&chunk_key(key, chunk_of(from)))?;
    while valid {
        let Some(suffix) = cursor.key().strip_prefix(key) else { break };
        if suffix.len() != CHUNK_SUFFIX || !suffix.starts_with(&CHUNK_MARK) {
            break;
        }
        let Some(chunk) = chunk_number(cursor.key()) else { break };
        let set = Container::decode(cursor.value()).map_err(|error| bad_container(tree, error))?;
        chunks.push((chunk, set));
        valid = cursor.next()?;
    }
    Ok(IdSet::from_chunks(chunks))
}

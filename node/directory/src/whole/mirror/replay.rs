//! The temporary files of a mirror.

use super::target::MirrorError;
use crate::command::Add;
use crate::whole::bulk::{SortSpace, damaged};
use bindery_store::{Sorter, Spool};
use prost::Message;

/// The most sorters that hold memory at a time, counting those of the input twice.
const SORTERS: usize = 5;

pub(super) fn sorter(space: &SortSpace, name: &str) -> Sorter {
    Sorter::new(space.files.clone(), space.path(name), space.budget_bytes / SORTERS)
}

/// The record of all temporary files. Each file uses the fields that it needs.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Item {
    #[prost(message, required, tag = "1")]
    pub add: Add,
    #[prost(uint64, tag = "2")]
    pub line: u64,
    /// An entry of the directory.
    #[prost(uint64, optional, tag = "3")]
    pub id: Option<u64>,
    #[prost(uint32, tag = "4")]
    pub attribute: u32,
}

impl Item {
    pub(super) fn named(dn: &str, id: Option<u64>) -> Item {
        Item { add: Add { dn: dn.to_owned(), attributes: Vec::new() }, id, ..Item::default() }
    }

    pub(super) fn read(record: &[u8]) -> Result<Item, MirrorError> {
        Ok(Item::decode(record).map_err(|_| damaged())?)
    }
}

/// A list that can be read several times. A spool cannot, so each pass copies it.
pub(super) struct Replay {
    space: SortSpace,
    name: &'static str,
    passes: u32,
    spool: Spool,
}

impl Replay {
    pub(super) fn new(space: &SortSpace, name: &'static str) -> Result<Replay, MirrorError> {
        Ok(Replay { space: space.clone(), name, passes: 0, spool: Spool::new(space.files.clone(), space.path(name))? })
    }

    pub(super) fn push(&mut self, key: &[u8], item: &Item) -> Result<(), MirrorError> {
        Ok(self.spool.push(key, &item.encode_to_vec())?)
    }

    /// Visits the items in order, and keeps those for which `visit` returns true.
    pub(super) fn retain(
        &mut self,
        mut visit: impl FnMut(&[u8], Item) -> Result<bool, MirrorError>,
    ) -> Result<(), MirrorError> {
        self.passes += 1;
        let next = Spool::new(self.space.files.clone(), self.space.path(&format!("{}-{}", self.name, self.passes)))?;
        let mut items = std::mem::replace(&mut self.spool, next).finish()?;
        while items.advance()? {
            let (key, record) = items.record();
            if visit(key, Item::read(record)?)? {
                self.spool.push(key, record)?;
            }
        }
        Ok(())
    }
}

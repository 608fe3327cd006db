//! Finds entries that share an identifier. A load keeps the UUIDs of its input, so two entries can
//! have the same one, and sync replicas cannot tell those apart.

use crate::error::DirectoryError;
use crate::index::definition::Index;
use crate::index::idset::IdSet;
use crate::index::keys::KeyMaker;
use crate::index::record::Kind;
use crate::index::{IndexTypes, posting};
use crate::state::view::ReadView;

pub(super) const UUID: &str = "entryUUID";

impl ReadView {
    fn equality_index(&self, attribute: &str) -> Option<&Index> {
        let index = self.indexes().find(self.schema().attribute_id(attribute.as_bytes())?)?;
        index.ready.has(IndexTypes::EQUALITY).then_some(index)
    }

    /// Returns the first entry that the index of `attribute` lists for `value`, and that `counts`.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn find_holder(
        &self,
        attribute: &str,
        value: &[u8],
        counts: impl Fn(u64) -> bool,
    ) -> Result<Option<u64>, DirectoryError> {
        self.indexed_under(attribute, value).map(|holders| holders.iter_from(0).find(|id| counts(*id)))
    }

    /// Returns the entries that the index lists for `value`, or none if there is no index.
    pub(super) fn indexed_under(&self, attribute: &str, value: &[u8]) -> Result<IdSet, DirectoryError> {
        let Some(index) = self.equality_index(attribute) else { return Ok(IdSet::Empty) };
        let mut key = None;
        if let Some(mut maker) = KeyMaker::new(index, IndexTypes::EQUALITY, self.schema()) {
            maker.each_key(&[value], self.schema(), &mut |made| key = Some(made.to_vec()));
        }
        Ok(key.map_or(Ok(IdSet::Empty), |key| posting::read(self.store(), index.tree, &key, 0))?)
    }

    /// Returns the DNs of up to `most` pairs of entries that share a UUID. Scans the attribute's
    /// index, and finds nothing without one.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn shared_uuids(&self, most: usize) -> Result<Vec<Vec<String>>, DirectoryError> {
        let mut pairs = Vec::new();
        let Some(index) = self.equality_index(UUID) else { return Ok(pairs) };
        posting::each_shared(self.store(), index.tree, Kind::Equality, |key| -> Result<bool, DirectoryError> {
            let ids = posting::read(self.store(), index.tree, key, 0)?;
            let names = ids.iter_from(0).take(2).map(|id| self.dn_of(id).map(Option::unwrap_or_default));
            pairs.push(names.collect::<Result<_, _>>()?);
            Ok(pairs.len() < most)
        })?;
        Ok(pairs)
    }
}

//! Builds the trees of a bundle in a new store.

use super::read::{Block, Blocks, Item, Items};
use super::{PARTS_MAX, bad, digest};
use crate::command::Digest;
use crate::error::DirectoryError;
use bindery_store::{Store, TreeBuilder, TreeId, WriteTxn};

/// The decoding state of one part.
#[derive(Default)]
struct Part {
    items: Items,
    about: Option<Vec<u8>>,
    digest: Option<Digest>,
}

/// Builds the trees of a bundle bottom-up. It uses a single transaction, so a partial bundle is
/// never visible.
pub(crate) struct Assembler {
    blocks: Blocks,
    parts: Vec<Part>,
    /// The tree that each part is currently filling.
    trees: [Option<TreeId>; PARTS_MAX],
    builder: TreeBuilder,
}

/// A complete bundle in an uncommitted transaction.
pub(crate) struct Assembled {
    pub(crate) txn: WriteTxn,
    pub(crate) about: Vec<u8>,
    pub(crate) digest: Digest,
}

impl Assembler {
    /// Starts building in `store`, which must be empty.
    pub(crate) fn new(store: &Store) -> Assembler {
        let builder = store.begin().build();
        Assembler { blocks: Blocks::default(), parts: Vec::new(), trees: Default::default(), builder }
    }

    /// Consumes the next bytes of the bundle. Chunks may be split anywhere.
    ///
    /// # Errors
    /// Fails if the bundle is malformed or the store cannot be written. The assembler must not be
    /// used after an error.
    pub(crate) fn chunk(&mut self, bytes: &[u8]) -> Result<(), DirectoryError> {
        self.blocks.feed(bytes);
        while let Some(Block { part, items }) = self.blocks.next()? {
            self.block(part, items)?;
        }
        Ok(())
    }

    /// Consumes one uncompressed block of `part`. Returns a buffer that the caller can reuse.
    ///
    /// # Errors
    /// See [`Assembler::chunk`].
    pub(crate) fn block(&mut self, part: usize, items: Vec<u8>) -> Result<Vec<u8>, DirectoryError> {
        if self.parts.len() <= part {
            self.parts.resize_with(part + 1, Part::default);
        }
        let Part { items: read, about, digest } = &mut self.parts[part];
        let spent = read.feed(items);
        loop {
            let Some(item) = read.next()? else { return Ok(spent) };
            match item {
                Item::About(said) => *about = Some(said.to_vec()),
                Item::End(right) => *digest = Some(right),
                Item::Record { tree, key, value } => {
                    if self.trees[part] != Some(tree) {
                        if self.trees.contains(&Some(tree)) {
                            return Ok(bad("the data is corrupt (a tree appears in two parts)")?);
                        }
                        if let Some(ended) = self.trees[part].replace(tree) {
                            self.builder.end(ended)?;
                        }
                    }
                    self.builder.push(tree, key, value)?;
                }
            }
        }
    }

    /// Returns the digest of each part, once the bundle is complete.
    fn digests(&self) -> Option<Vec<Digest>> {
        let digests: Vec<Digest> = self.parts.iter().map(|part| part.digest).collect::<Option<_>>()?;
        (!digests.is_empty() && digests.len() >= self.blocks.parts() && self.blocks.at_end()).then_some(digests)
    }

    /// Returns the description of the bundle, once it is complete.
    pub(crate) fn complete_about(&self) -> Option<&[u8]> {
        self.digests().and(self.parts.first()?.about.as_deref())
    }

    /// Checks that the bundle is complete, and finishes its trees.
    ///
    /// # Errors
    /// Fails if the bundle is incomplete, its parts do not match, or the store cannot be written.
    pub(crate) fn finish(self) -> Result<Assembled, DirectoryError> {
        let Some(digests) = self.digests() else { return Ok(bad("the data is incomplete (it ends early)")?) };
        let mut abouts = self.parts.into_iter().filter_map(|part| part.about);
        let about = abouts.next().unwrap_or_default();
        if abouts.any(|other| other != about) {
            return Ok(bad("the data is corrupt (its parts have different descriptions)")?);
        }
        Ok(Assembled { txn: self.builder.finish()?, about, digest: digest(&digests) })
    }
}

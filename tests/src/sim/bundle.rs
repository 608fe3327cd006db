//! Produces the bundle of a simulated bulk load, with the product's steps on one thread.

use std::sync::Arc;

use bindery_directory::bulk::{Checker, Entries, Joiner, Problem, Resolver, SortSpace};
use bindery_directory::bundle::{self, Framer, PARTS_MAX};
use bindery_directory::command::{Command, LoadTerms};
use bindery_directory::op::add::AddRequest;
use bindery_directory::op::bulk_load;
use bindery_directory::{DirectoryError, ReadView, framer};
use bindery_model::ldif::AttributeLine;

use crate::faulty_file::FaultyFiles;

const SORT_BYTES: usize = 1 << 20;

/// Returns the bundle of `entries`, and the command that commits it.
pub fn make(view: &ReadView, terms: &LoadTerms, entries: &[AddRequest]) -> Result<(Vec<u8>, Command), DirectoryError> {
    let files = Arc::new(FaultyFiles::default());
    let space = |prefix: &str| SortSpace { files: files.clone(), prefix: prefix.into(), budget_bytes: SORT_BYTES };
    let refuse = |problem: Problem| -> Result<(), DirectoryError> { panic!("a good entry is refused: {problem:?}") };
    let (mut checker, mut checked) = (Checker::new(view.clone(), terms, &space("/checked"))?, Entries::default());
    for (ordinal, entry) in (0..).zip(entries) {
        checker.add(ordinal, ordinal, &entry.dn, &lines(entry), &mut checked)?.map_or(Ok(()), refuse)?;
    }
    let (load, mut bytes) = (terms.position.index, bundle::head(PARTS_MAX));
    let mut seal = |part: usize, items: &[u8]| {
        bytes.extend(bundle::seal(part, items));
        Ok::<_, DirectoryError>(())
    };
    let mut framers: [Framer; PARTS_MAX] = std::array::from_fn(|_| framer(load));
    let mut joiner = Joiner::new(terms, space("/joined"), true)?;
    joiner.take(&checked, |tree, key, value| framers[0].push(tree, key, value, |items| seal(0, items)))?;
    let (joined, ordered) = (joiner.finish()?, space("/ordered"));
    let trees = Resolver::new(terms, vec![checker.finish()?], &ordered)?.run(&ordered, refuse, || ())?;
    let (next_id, count, mut digests) = (trees.next_id(), trees.entries(), Vec::new());
    for (number, (part, mut framer)) in trees.parts(joined).into_iter().zip(framers).enumerate() {
        part.run(view, |tree, key, value| framer.push(tree, key, value, |items| seal(number, items)))?;
        digests.push(framer.end(|items| seal(number, items))?);
    }
    bytes.extend(bundle::tail());
    Ok((bytes, bulk_load::prepare_commit(load, bundle::digest(&digests), next_id, count)))
}

fn lines(entry: &AddRequest) -> Vec<AttributeLine<'_>> {
    let each = (0..).zip(&entry.attributes).flat_map(|(group, (description, values))| {
        values.iter().map(move |value| AttributeLine { line: 0, group, description, value: value.into() })
    });
    each.collect()
}

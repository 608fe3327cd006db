//! Allocates numbers such as `uidNumber` from the ranges in the setting `ids.ranges`.
//!
//! The directory remembers the runs of numbers that it has passed, so it never reuses the number
//! of a deleted account. Numbers that entries already have are skipped.

use super::batch::Batch;
use crate::command::{Add, OPTIONS_LEVEL};
use crate::error::{DirectoryError, OpError, OpErrorKind, Stop};
use crate::index::posting;
use crate::index::record::{Kind, record_key};
use crate::settings::{ID_MAGIC, IdRange};
use crate::state::view::ReadView;
use crate::tree::records::Records;
use crate::tree::tables::{self, META};
use bindery_model::entry::Entry;
use bindery_model::matching::MatchingRule;
use bindery_model::modify::{ModOp, Modification};
use bindery_model::schema::{AttrId, Schema};
use std::ops::RangeInclusive;

/// Used numbers that one command skips, in a few milliseconds. The node then retries it.
const PROBES_MAX: u64 = 8192;
/// Separate runs of passed numbers for one attribute. Beyond that, a pool that jumps ahead gives
/// up the numbers below it.
const RUNS_MAX: usize = 64;

/// The numbers that a command passes, by the index of their range. It takes the last of each
/// run. They count only if it succeeds.
#[derive(Default)]
pub(super) struct Allocation(Vec<(usize, RangeInclusive<u64>)>);

/// The value that asks for a free number, and the attributes in which it does.
#[derive(Debug, Default)]
pub struct IdMagic {
    value: Vec<u8>,
    attributes: Vec<AttrId>,
}

impl IdMagic {
    /// Returns the attribute's name if a client that writes this value gets a free number.
    pub fn asked_by<'s>(&self, description: &str, value: &[u8], schema: &'s Schema) -> Option<&'s str> {
        let attribute = (value == self.value).then(|| schema.attribute(description))??;
        self.attributes.contains(&attribute.id).then(|| attribute.name())
    }
}

impl ReadView {
    /// Returns what `ids.magic` and `ids.ranges` say about values.
    pub fn id_magic(&self) -> IdMagic {
        let attributes = self.config.id_ranges.iter().flat_map(|range| &range.attributes).copied().collect();
        IdMagic { value: self.settings().effective(ID_MAGIC).into(), attributes }
    }
}

fn only_number(values: &[Vec<u8>]) -> Option<u64> {
    let [value] = values else { return None };
    std::str::from_utf8(value).ok()?.parse().ok()
}

/// Turns each increment by one into the replace that it stands for, if its result lies in a range.
fn spell_out_increments(batch: &Batch, steps: &mut [Modification], pool: &Entry) {
    for at in 0..steps.len() {
        let (earlier, step) = (&steps[..at], &steps[at]);
        if step.op == ModOp::Increment
            && step.values == [b"1"]
            && let Some(range) = batch.range_of(step.description.id).map(|at| &batch.config.id_ranges[at])
            && let Some(next) = pool.get(&step.description).and_then(|own| only_number(&own.values)?.checked_add(1))
            && (range.first.into()..=range.last.into()).contains(&next)
            && earlier.iter().all(|other| other.description != step.description)
        {
            (steps[at].op, steps[at].values) = (ModOp::Replace, vec![next.to_string().into_bytes()]);
        }
    }
}

impl Allocation {
    /// Replaces the magic values in a new entry.
    pub(super) fn for_add(batch: &mut Batch, add: &mut Add) -> Result<Allocation, Stop> {
        let mut allocation = Allocation::default();
        if batch.config.id_ranges.is_empty() {
            return Ok(allocation);
        }
        for given in &mut add.attributes {
            if let Some(at) =
                batch.config.schema.attribute_id(given.description.as_bytes()).and_then(|id| batch.range_of(id))
            {
                allocation.replace_magic(batch, at, &mut given.values)?;
            }
        }
        Ok(allocation)
    }

    /// Replaces the magic values in a modify of `entry`.
    ///
    /// Samba takes the number in its pool entry, and swaps in the next one. The pool gets the next
    /// free number instead, so that Samba and the magic value never hand out the same.
    pub(super) fn for_modify(batch: &mut Batch, steps: &mut [Modification], entry: &Entry) -> Result<Allocation, Stop> {
        let mut allocation = Allocation::default();
        if batch.config.id_ranges.is_empty() {
            return Ok(allocation);
        }
        let config = batch.config.clone();
        let mut classes = config.schema.object_class_attribute().into_iter().flat_map(|id| entry.values_of(id));
        let is_pool = classes.any(|class| class.eq_ignore_ascii_case(b"sambaUnixIdPool"));
        if is_pool && batch.state.feature_level >= OPTIONS_LEVEL {
            spell_out_increments(batch, steps, entry);
        }
        for step in steps.iter_mut().filter(|step| matches!(step.op, ModOp::Add | ModOp::Replace)) {
            let Some(at) = batch.range_of(step.description.id) else { continue };
            if is_pool
                && let Some(wanted) = only_number(&step.values)
                && (config.id_ranges[at].first.into()..=config.id_ranges[at].last.into()).contains(&wanted)
            {
                let least = allocation
                    .0
                    .iter()
                    .filter(|(own, _)| *own == at)
                    .fold(wanted, |least, (_, taken)| least.max(taken.end() + 1));
                let number = batch.next_free(&config.id_ranges[at], least)?;
                step.values = vec![number.to_string().into_bytes()];
                // The client now owns the number before the one that it wanted to store.
                allocation.0.push((at, wanted - 1..=number));
            } else {
                allocation.replace_magic(batch, at, &mut step.values)?;
            }
        }
        Ok(allocation)
    }

    /// Attributes that share a range get the same number, as a user's private group needs it.
    fn replace_magic(&mut self, batch: &mut Batch, at: usize, values: &mut Vec<Vec<u8>>) -> Result<(), Stop> {
        let config = batch.config.clone();
        if *values == [config.settings.effective(ID_MAGIC).as_bytes()] {
            let number = match self.0.iter().find(|(own, _)| *own == at) {
                Some((_, number)) => *number.end(),
                None => {
                    let first = config.id_ranges[at].first.into();
                    let number = batch.next_free(&config.id_ranges[at], first)?;
                    self.0.push((at, first..=number));
                    number
                }
            };
            *values = vec![number.to_string().into_bytes()];
        }
        Ok(())
    }

    pub(super) fn commit(self, batch: &mut Batch) -> Result<(), DirectoryError> {
        for (at, run) in self.0 {
            let ranges = batch.config.id_ranges.clone();
            batch.pass(&ranges[at], run)?;
        }
        Ok(())
    }
}

impl Batch {
    fn range_of(&self, id: AttrId) -> Option<usize> {
        self.config.id_ranges.iter().position(|range| range.attributes.contains(&id))
    }

    /// Returns the numbers that the attributes have passed, under any bounds.
    fn passed(&self, attributes: &[AttrId]) -> Result<Vec<RangeInclusive<u64>>, DirectoryError> {
        let mut passed = Vec::new();
        for attribute in attributes {
            let prefix = tables::id_counter_prefix(attribute.0);
            for key in tables::keys_with_prefix(&self.txn, META, &prefix)? {
                let first = key[prefix.len()..].first_chunk().map(|first| u64::from(u32::from_be_bytes(*first)));
                let counter = self.txn.record(META, &key, tables::parse_u64)?.flatten();
                passed.extend(first.zip(counter).map(|(first, counter)| first..=counter));
            }
        }
        Ok(passed)
    }

    /// Records that the numbers of `run` are never allocated again.
    pub(super) fn pass(&mut self, range: &IdRange, run: RangeInclusive<u64>) -> Result<(), DirectoryError> {
        for attribute in &range.attributes {
            let passed = self.passed(&[*attribute])?;
            let from = if passed.len() < RUNS_MAX { *run.start() } else { range.first.into() };
            let (first, last) = match passed.iter().rfind(|own| (*own.start()..=own.end() + 1).contains(&from)) {
                Some(own) => (*own.start(), *own.end().max(run.end())),
                None => (from, *run.end()),
            };
            // Ranges hold only 32-bit numbers.
            self.txn.put(META, &tables::id_counter_key(attribute.0, first as u32), &last.to_be_bytes())?;
        }
        Ok(())
    }

    fn next_free(&mut self, range: &IdRange, least: u64) -> Result<u64, Stop> {
        let deferred = |why| Stop::from(OpError::new(OpErrorKind::Deferred, why));
        let mut trees = Vec::new();
        for attribute in &range.attributes {
            trees.push(
                self.current_index(*attribute)?
                    .ok_or_else(|| deferred("the index for ids.ranges is still being built; try again"))?,
            );
        }
        let (passed, mut number, mut probes) = (self.passed(&range.attributes)?, least, 0);
        while number <= range.last.into() {
            if let Some(taken) = passed.iter().find(|taken| taken.contains(&number)) {
                number = taken.end() + 1;
                continue;
            }
            if probes == PROBES_MAX {
                // The refusal keeps this progress, which no client can see.
                self.pass(range, least..=number - 1)?;
                self.passed = Some((range.clone(), least..=number - 1));
                return Err(deferred("the search for a free number is not finished; try again"));
            }
            let value = MatchingRule::IntegerMatch.normalize(number.to_string().as_bytes(), &self.config.schema);
            let key = record_key(Kind::Equality, &value.unwrap_or_default());
            if trees.iter().map(|tree| posting::count(&self.txn, *tree, &key)).sum::<Result<u64, _>>()? == 0 {
                return Ok(number);
            }
            (number, probes) = (number + 1, probes + 1);
        }
        let why = format!(
            "the range {}-{} has no free number left; extend it in the setting ids.ranges",
            range.first, range.last
        );
        Err(OpError::new(OpErrorKind::UnwillingToPerform, why).into())
    }
}

//! Referential integrity: references follow renames and deletions.
//!
//! The command that renames or deletes takes the first step itself, which is usually the only one.
//! The rest stays in the replicated state as a [`Repair`], and the leader proposes further steps.
//! Meanwhile, `deferral` holds back the commands that would interfere.

use super::batch::Batch;
use super::context::Context;
use super::rewrite::{Rewrite, stored_leaf_rdn};
use crate::access::Identity;
use crate::command::LOCKS_LEVEL;
use crate::error::{DirectoryError, OpErrorKind, Stop};
use crate::groups::{Link, Repair};
use crate::index::IndexTypes;
use crate::index::idset::IdSet;
use crate::index::posting::{self, KeyRange};
use crate::index::record::{Kind, ORDERED_MAX, record_key};
use crate::settings::{BOUNDS_LEVEL, REFERENCE_PLACEHOLDER, Reference};
use crate::tree::records::Records;
use crate::tree::stored::{self, Loaded};
use crate::tree::tables::{self, VALUES};
use crate::tree::{dit, out_of_line};
use bindery_model::dn::{Dn, NormDn};
use bindery_model::entry::{AttributeDescription, Entry};
use bindery_model::matching::MatchingRule;
use bindery_model::modify::{Leniency, ModOp, Modification};
use bindery_model::schema::{AttrId, Schema};
use bindery_store::TreeId;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The work of one command, counted in values read. It takes a few milliseconds.
pub(super) const STEP_BUDGET: usize = 2048;
/// The cost of rewriting an entry, and of replacing one of its values.
const ENTRY_COST: usize = 16;
const VALUE_COST: usize = 4;
/// Out-of-line values that are replaced at once.
const LARGE_VALUES_MAX: usize = 256;

impl Batch {
    /// Starts to update the references to an entry that has just been renamed, or deleted if `new`
    /// is `None`. Returns the log index if work remains, and otherwise 0.
    pub(super) fn repair_references(
        &mut self,
        context: &Context,
        (old_name, old): (&NormDn, &Entry),
        new: Option<(&NormDn, &Entry, u64)>,
    ) -> Result<u64, DirectoryError> {
        if self.config.references.is_empty() || old_name.is_root() {
            return Ok(0);
        }
        let uid = self.config.schema.attribute_id(b"uid");
        let uids = |entry: &Entry| {
            uid.map(|uid| entry.values_of(uid).map(<[u8]>::to_vec).collect::<BTreeSet<_>>()).unwrap_or_default()
        };
        // An entry that moves to another suffix takes its uids along.
        let suffix = self.config.settings.naming_context_of(old_name);
        let stayed = new.filter(|(name, ..)| suffix.is_some_and(|suffix| suffix.holds(name)));
        let (before, after) = (uids(old), stayed.map(|(_, entry, _)| uids(entry)).unwrap_or_default());
        let mut repair = Repair {
            index: context.position.index,
            old_key: old_name.key(),
            old_uids: before.difference(&after).cloned().collect(),
            new_uid: after.difference(&before).next().or(after.first()).filter(|_| !before.is_subset(&after)).cloned(),
            ..Repair::default()
        };
        if let Some((name, _, id)) = new {
            (repair.new_key, repair.new_dn) = (Some(name.key()), dit::dn_text(&self.txn, id)?.unwrap_or_default());
        }
        if repair.new_uid.is_some() && self.state.feature_level >= LOCKS_LEVEL {
            repair.new_uid = naming_uid(&repair.new_dn, &after, &self.config.schema).or(repair.new_uid);
        }
        if let Some((_, _, id)) = new.filter(|_| context.identity != Identity::Admin)
            && self.state.feature_level >= BOUNDS_LEVEL
            && self.is_new_uid_taken(&repair, id)?
        {
            repair.new_uid = None;
        }
        if self.advance(context, &mut repair)? {
            return Ok(0);
        }
        self.forget_shared_uids(&mut repair)?;
        repair.by = context.requester_dn(&self.config.settings);
        (repair.client, repair.node) = (context.client.clone(), context.node.clone());
        self.txn.put(tables::META, &tables::repair_key(repair.index), &prost::Message::encode_to_vec(&repair))?;
        Arc::make_mut(&mut self.state.repairs).push(repair);
        Ok(context.position.index)
    }

    /// Returns whether an entry other than `renamed` has the new uid. Its owner would get the
    /// groups of the old one. Whoever may rename any entry could thus join each group that lists a
    /// free uid.
    fn is_new_uid_taken(&mut self, repair: &Repair, renamed: u64) -> Result<bool, DirectoryError> {
        let references = self.config.references.clone();
        let (Some(uid), Some(reference)) = (&repair.new_uid, references.iter().find(|own| own.link == Link::Uid))
        else {
            return Ok(false);
        };
        Ok(self.is_in_use(repair, reference, uid, Some(renamed))? == Some(true))
    }

    /// Takes one step of the unfinished repairs, oldest first.
    pub(super) fn continue_repairs(&mut self, context: &Context) -> Result<(), DirectoryError> {
        while let Some(mut repair) = self.state.repairs.first().cloned() {
            // The changes appear under the name of the original requester. No rights are checked.
            let identity = Identity::User { dn: repair.by.clone(), id: tables::ROOT_ID };
            let context = Context::new(identity, context.position, context.time_us, context.random);
            let context = Context { client: repair.client.clone(), node: repair.node.clone(), ..context };
            let key = tables::repair_key(repair.index);
            if !self.advance(&context, &mut repair)? {
                self.txn.put(tables::META, &key, &prost::Message::encode_to_vec(&repair))?;
                Arc::make_mut(&mut self.state.repairs)[0] = repair;
                break;
            }
            self.txn.delete(tables::META, &key)?;
            Arc::make_mut(&mut self.state.repairs).remove(0);
        }
        Ok(())
    }

    /// Works until the budget is spent or an index is missing. Returns whether the repair is done.
    fn advance(&mut self, context: &Context, repair: &mut Repair) -> Result<bool, DirectoryError> {
        let config = self.config.clone();
        for reference in config.references.iter() {
            if reference.attribute.0 < repair.next_attribute {
                continue;
            }
            if reference.attribute.0 > repair.next_attribute {
                (repair.next_attribute, repair.next_key, repair.next_holder) = (reference.attribute.0, Vec::new(), 0);
            }
            let Some(tree) = self.current_index(reference.attribute)? else { return Ok(false) };
            let Some(targets) = self.targets(repair, reference, tree)? else { return Ok(false) };
            for target in &targets {
                if !self.advance_target(context, repair, &Stale { reference, target, schema: &config.schema }, tree)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Returns the normalised values that have become stale, in order. Returns `None` while the
    /// index on `uid` is missing.
    fn targets(
        &mut self,
        repair: &Repair,
        reference: &Reference,
        tree: TreeId,
    ) -> Result<Option<BTreeSet<Vec<u8>>>, DirectoryError> {
        if reference.link == Link::Dn {
            // A rename that only changes the spelling leaves every reference valid.
            let has_changed = repair.new_key.as_ref() != Some(&repair.old_key);
            return Ok(Some(has_changed.then(|| repair.old_key.clone()).into_iter().collect()));
        }
        let (schema, mut targets) = (self.config.schema.clone(), BTreeSet::new());
        for value in &repair.old_uids {
            let Ok(key) = reference.rule.normalize(value, &schema) else { continue };
            if posting::count(&self.txn, tree, &record_key(Kind::Equality, &key))? == 0 {
                continue;
            }
            let Some(is_in_use) = self.is_in_use(repair, reference, value, None)? else { return Ok(None) };
            targets.extend((!is_in_use).then_some(key));
        }
        Ok(Some(targets))
    }

    /// Returns whether an entry in the same suffix has the uid, or `None` without the index.
    fn is_in_use(
        &mut self,
        repair: &Repair,
        reference: &Reference,
        value: &[u8],
        except: Option<u64>,
    ) -> Result<Option<bool>, DirectoryError> {
        let schema = self.config.schema.clone();
        let keys = [reference.rule, MatchingRule::CaseIgnoreMatch].map(|rule| rule.normalize(value, &schema));
        let ([Ok(key), Ok(uid_key)], Some(uid)) = (keys, schema.attribute_id(b"uid")) else { return Ok(Some(false)) };
        let Some(uids) = self.current_index(uid)? else { return Ok(None) };
        for other in posting::read(&self.txn, uids, &record_key(Kind::Equality, &uid_key), 0)?.iter_from(0) {
            let is_key = |own| reference.rule.normalize(own, &schema).is_ok_and(|own| own == key);
            let Some(Loaded { entry, .. }) = stored::load_listed(&self.txn, other)? else { continue };
            if Some(other) != except && entry.values_of(uid).any(is_key) && self.shares_context(repair, other)? {
                return Ok(Some(true));
            }
        }
        Ok(Some(false))
    }

    /// Groups stay with another entry that has the same uid. That must not depend on what happens
    /// to that entry before the next step.
    fn forget_shared_uids(&mut self, repair: &mut Repair) -> Result<(), DirectoryError> {
        let references = self.config.references.clone();
        for value in std::mem::take(&mut repair.old_uids) {
            for reference in references.iter().filter(|own| own.link == Link::Uid) {
                if self.is_in_use(repair, reference, &value, None)? != Some(true) {
                    repair.old_uids.push(value);
                    break;
                }
            }
        }
        Ok(())
    }

    /// Walks the index keys of one stale value or subtree, and updates the entries under each.
    fn advance_target(
        &mut self,
        context: &Context,
        repair: &mut Repair,
        stale: &Stale<'_>,
        tree: TreeId,
    ) -> Result<bool, DirectoryError> {
        let range = match stale.reference.link {
            Link::Dn => KeyRange::prefix(Kind::Equality, stale.target),
            _ => KeyRange::only(Kind::Equality, stale.target),
        };
        if stale.reference.link == Link::Dn && stale.target.len() > ORDERED_MAX {
            // The range also has unrelated DNs that begin alike. Visit each holder only once.
            let holders = posting::read_range(&self.txn, tree, &range, repair.next_holder, &mut { u64::MAX })?;
            return self.update_holders(context, repair, stale, &holders.unwrap_or(IdSet::Empty));
        }
        while let Some(key) = posting::first_key(&self.txn, tree, &range, &repair.next_key)? {
            if key != repair.next_key {
                (repair.next_key, repair.next_holder) = (key, 0);
            }
            let holders = posting::read(&self.txn, tree, &repair.next_key, repair.next_holder)?;
            if !self.update_holders(context, repair, stale, &holders)? {
                return Ok(false);
            }
            // The holders have lost their other stale values too. Drop those keys first.
            self.deltas.write_one(&mut self.txn, tree)?;
            repair.next_key.push(0);
            repair.next_holder = 0;
        }
        Ok(true)
    }

    /// Returns false if the budget runs out.
    fn update_holders(
        &mut self,
        context: &Context,
        repair: &mut Repair,
        stale: &Stale<'_>,
        holders: &IdSet,
    ) -> Result<bool, DirectoryError> {
        for holder in holders.iter_from(repair.next_holder) {
            repair.next_holder = holder;
            loop {
                if self.repair_budget == 0 {
                    return Ok(false);
                }
                if self.update_holder(context, repair, stale, holder)? {
                    break;
                }
            }
        }
        Ok(true)
    }

    /// Replaces or removes stale values of the entry `id`. Returns whether it is finished.
    fn update_holder(
        &mut self,
        context: &Context,
        repair: &Repair,
        stale: &Stale<'_>,
        id: u64,
    ) -> Result<bool, DirectoryError> {
        self.spend(ENTRY_COST);
        if stale.reference.link == Link::Uid && !self.shares_context(repair, id)? {
            return Ok(true);
        }
        let Some(loaded) = stored::load_listed(&self.txn, id)? else { return Ok(true) };
        let (mut steps, is_finished) = self.steps(repair, stale, id, &loaded)?;
        let Some(description) = steps.first().map(|step| step.description.clone()) else { return Ok(true) };
        let mut written = self.write_steps(context, repair, id, loaded, steps.clone());
        if matches!(&written, Err(Stop::Refused { error, .. }) if error.kind == OpErrorKind::ObjectClassViolation)
            && stale.reference.link == Link::Dn
        {
            // The entry's class requires a value, as groupOfNames requires a member.
            let values = vec![self.config.settings.effective(REFERENCE_PLACEHOLDER).into()];
            steps.push(Modification { op: ModOp::Add, description, values });
            written = self.write_steps(context, repair, id, stored::load(&self.txn, id)?, steps);
        }
        match written {
            Ok(()) => Ok(is_finished),
            // The value cannot change, for example because the entry would be too large.
            Err(Stop::Refused { .. }) => Ok(true),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    fn write_steps(
        &mut self,
        context: &Context,
        repair: &Repair,
        id: u64,
        loaded: Loaded,
        steps: Vec<Modification>,
    ) -> Result<(), Stop> {
        let rewrite = Rewrite::decide(self, id, loaded, steps, Leniency::default(), None)?;
        rewrite.validate(self)?;
        rewrite.write(self, context, Some(repair.index))
    }

    /// Returns the modifications for one entry, and whether they cover all its stale values.
    fn steps(
        &mut self,
        repair: &Repair,
        stale: &Stale<'_>,
        id: u64,
        loaded: &Loaded,
    ) -> Result<(Vec<Modification>, bool), DirectoryError> {
        let (mut steps, mut is_complete) = (Vec::new(), true);
        let mut replace = |description: &AttributeDescription, old: Vec<Vec<u8>>, new: Vec<Vec<u8>>| {
            let both = [(ModOp::Delete, old), (ModOp::Add, new)].into_iter().filter(|(_, values)| !values.is_empty());
            steps.extend(both.map(|(op, values)| Modification { op, description: description.clone(), values }));
        };
        for attribute in loaded.entry.attributes.iter().filter(|own| stale.is_in(own.description.id)) {
            let mut keys: Vec<Vec<u8>> = attribute.values.iter().map(|value| stale.key(value)).collect();
            let naming = stale.naming_keys(&loaded.rdn, &attribute.description);
            let old = attribute.values.iter().zip(&keys).filter(|(_, key)| stale.matches(key) && !naming.contains(key));
            let old: Vec<Vec<u8>> = old.map(|(value, _)| value.clone()).collect();
            keys.sort_unstable();
            let new = old.iter().filter_map(|value| stale.replacement(repair, value));
            let new = new.filter(|value| keys.binary_search(&stale.key(value)).is_err()).collect();
            self.spend(keys.len() + old.len() * VALUE_COST);
            replace(&attribute.description, old, new);
        }
        for (description, _) in loaded.large.iter().filter(|(own, _)| stale.is_in(own.id)) {
            let prefix = out_of_line::prefix(id, description);
            let (mut old, mut new, mut read) = (Vec::new(), Vec::new(), 0);
            is_complete &=
                !out_of_line::any_value(&self.txn, &tables::value_key_prefix(&prefix, stale.target), |value| {
                    read += 1;
                    old.extend(stale.matches(&stale.key(value)).then(|| value.to_vec()));
                    old.len() == LARGE_VALUES_MAX
                })?;
            for value in old.iter().filter_map(|value| stale.replacement(repair, value)) {
                if self.txn.record(VALUES, &tables::value_key(&prefix, Ok(&stale.key(&value))), |_| ())?.is_none() {
                    new.push(value);
                }
            }
            self.spend(read + old.len() * VALUE_COST);
            replace(description, old, new);
        }
        Ok((steps, is_complete))
    }

    fn spend(&mut self, cost: usize) {
        self.repair_budget = self.repair_budget.saturating_sub(cost);
    }

    fn shares_context(&self, repair: &Repair, id: u64) -> Result<bool, DirectoryError> {
        let name = NormDn::from_key(&repair.old_key).unwrap_or_default();
        dit::shares_context(&self.txn, self.config.settings.naming_contexts(), &name, id)
    }

    /// Returns the equality index of `attribute` with all changes of this batch, if it is ready.
    pub(super) fn current_index(&mut self, attribute: AttrId) -> Result<Option<TreeId>, DirectoryError> {
        let Some(tree) = self.config.indexes.ready(attribute, IndexTypes::EQUALITY) else { return Ok(None) };
        self.deltas.write_one(&mut self.txn, tree)?;
        Ok(Some(tree))
    }
}

/// Returns the one of `uids` that is in the RDN of `dn`, where it may be spelt differently.
fn naming_uid(dn: &str, uids: &BTreeSet<Vec<u8>>, schema: &Schema) -> Option<Vec<u8>> {
    let (uid, rdn) = (schema.attribute("uid")?, stored_leaf_rdn(dn).ok()??);
    let named = rdn.avas().iter().find(|ava| schema.attribute_id(ava.attribute().as_bytes()) == Some(uid.id))?;
    let key = |value: &[u8]| uid.equality?.normalize(value, schema).ok();
    let wanted = Some(key(named.value())?);
    uids.iter().find(|own| key(own) == wanted).cloned()
}

/// Recognises the stale values of one attribute.
struct Stale<'a> {
    reference: &'a Reference,
    /// A normalised uid, or the normalised DN of a subtree.
    target: &'a [u8],
    schema: &'a Schema,
}

impl Stale<'_> {
    fn is_in(&self, attribute: AttrId) -> bool {
        self.schema.subtypes(self.reference.attribute).contains(&attribute)
    }

    fn key(&self, value: &[u8]) -> Vec<u8> {
        self.reference.rule.normalize(value, self.schema).unwrap_or_default()
    }

    /// Returns the normalised values of an attribute that are part of `rdn`, and so must stay.
    fn naming_keys(&self, rdn: &str, description: &AttributeDescription) -> Vec<Vec<u8>> {
        let rdn = stored_leaf_rdn(rdn).ok().flatten().filter(|_| description.options.is_empty());
        let avas = rdn.iter().flat_map(|rdn| rdn.avas());
        let own = avas.filter(|ava| self.schema.attribute_id(ava.attribute().as_bytes()) == Some(description.id));
        own.map(|ava| self.key(ava.value())).collect()
    }

    fn matches(&self, key: &[u8]) -> bool {
        if self.reference.link == Link::Dn { key.starts_with(self.target) } else { key == self.target }
    }

    /// Returns the value that replaces a stale one, or `None` if it is only removed.
    fn replacement(&self, repair: &Repair, value: &[u8]) -> Option<Vec<u8>> {
        if self.reference.link == Link::Uid {
            let syntax = self.schema.attribute_by_id(self.reference.attribute)?.syntax;
            return repair.new_uid.clone().filter(|uid| syntax.validate(uid).is_ok());
        }
        repair.new_key.as_ref()?;
        let (dn, optional_uid) = self.reference.rule.split_optional_uid(value);
        let dn = Dn::parse(dn).ok()?;
        let below = dn.rdns().len().checked_sub(NormDn::from_key(self.target)?.rdns().len())?;
        let leading: String = dn.rdns()[..below].iter().map(|rdn| rdn.to_string() + ",").collect();
        // A DN that has become too long cannot be stored, and must not hold up the other values.
        Some([leading.as_bytes(), repair.new_dn.as_bytes(), optional_uid].concat())
            .filter(|new| !self.key(new).is_empty())
    }
}

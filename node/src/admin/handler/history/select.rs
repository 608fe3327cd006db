//! Decides which changes a caller has asked for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bindery_directory::ReadView;
use bindery_directory::history::{Cause, ChangeRecord, Mark, Position, RecordKind};
use bindery_model::dn::{Dn, NormDn};
use bindery_model::schema::Schema;
use bindery_proto::admin::HistoryRequest;
use tonic::Status;
use xxhash_rust::xxh3::xxh3_64;

/// The entries that one call follows under other names. With `subtree`, every record is compared
/// with each of them.
const FOLLOWED_MAX: usize = 10_000;
/// The renames that one call with `subtree` keeps in memory, at about 50 bytes each.
const RENAMES_MAX: usize = 400_000;

fn require_few(entries: usize) -> Result<(), Status> {
    if entries > FOLLOWED_MAX {
        let what = format!("more than {FOLLOWED_MAX} entries have had this DN; use --subtree with its parent");
        return Err(Status::resource_exhausted(what));
    }
    Ok(())
}

fn hash(name: &NormDn) -> u64 {
    xxh3_64(&name.key())
}

/// Changes `name` as the rename of `from` to `to` does, if it is below `from`.
fn move_below(name: &mut NormDn, from: &NormDn, to: &NormDn) {
    if name != from && name.is_under(from) {
        let below = &name.rdns()[..name.rdns().len() - from.rdns().len()];
        *name = below.iter().rev().fold(to.clone(), |parent, rdn| parent.child(rdn.clone()));
    }
}

/// The renames that a scan has passed: the hash of each new name, and the position before it.
#[derive(Default)]
struct Renames(BTreeSet<(u64, Position)>);

impl Renames {
    /// Turns a name at `position` into the one before all renames of its ancestors.
    fn undo(&self, name: &mut NormDn, mut position: Position, view: &ReadView) -> Result<(), Status> {
        loop {
            let ancestors = std::iter::successors(name.parent(), NormDn::parent).map(|ancestor| hash(&ancestor));
            let last_of = |hash| self.0.range((hash, Position::default())..(hash, position)).next_back();
            let Some(before) = ancestors.filter_map(last_of).map(|(_, before)| *before).max() else { return Ok(()) };
            position = before;
            if let Some((_, record)) = view.next_change(before).map_err(|error| Status::internal(error.to_string()))?
                && let [Some(old), Some(new)] = names(&record, view.schema())
            {
                move_below(name, &new, &old);
            }
        }
    }
}

/// Returns the entry's name before a rename, and its name after the change.
fn names(record: &ChangeRecord, schema: &Schema) -> [Option<NormDn>; 2] {
    [record.old_dn.as_ref(), Some(&record.dn)].map(|dn| NormDn::parse(dn?, schema))
}

/// The conditions of one call.
pub struct Selector {
    schema: Arc<Schema>,
    /// The requested DN.
    name: Option<NormDn>,
    subtree: bool,
    by: Option<NormDn>,
    logins: bool,
    since_us: u64,
    until_us: u64,
    index: Option<u64>,
    /// The entries that have or had the requested DN, each with its name at the scan's position.
    followed: BTreeMap<u64, Option<NormDn>>,
    /// Where renames of ancestors have moved the requested DN, until a record shows who is there.
    moved: Vec<NormDn>,
    /// Whether a bulk load counts as a change of every entry.
    pub includes_loads: bool,
    /// Needed only until the first names are known.
    renames: Renames,
}

impl Selector {
    pub fn new(view: &ReadView, request: HistoryRequest) -> Result<Selector, Status> {
        let parse = |dn: &str| {
            let name = Dn::parse(dn).and_then(|name| name.normalize(view.schema()));
            name.map_err(|error| Status::invalid_argument(format!("{dn:?} is not a valid DN: {error}")))
        };
        let filter = request.filter.unwrap_or_default();
        let name = parse(&filter.dn)?;
        Ok(Selector {
            schema: view.schema().clone(),
            name: (!name.is_root()).then_some(name),
            subtree: filter.subtree,
            by: filter.by.as_deref().map(parse).transpose()?,
            logins: filter.logins,
            since_us: filter.since_us.unwrap_or(0),
            until_us: request.until_us.unwrap_or(u64::MAX),
            index: request.index,
            followed: BTreeMap::new(),
            moved: Vec::new(),
            includes_loads: false,
            renames: Renames::default(),
        })
    }

    /// Moves to the schema of `view`. New entries may be named by new attributes.
    pub fn use_schema(&mut self, view: &ReadView) {
        self.schema = view.schema().clone();
    }

    pub fn has_name(&self) -> bool {
        self.name.is_some()
    }

    /// Returns whether an entry is known to have, or to have had, the requested DN.
    pub fn follows_any(&self) -> bool {
        !self.followed.is_empty()
    }

    /// Returns whether the caller may want changes at or before `mark`.
    pub fn reaches(&self, mark: Mark) -> bool {
        self.since_us <= mark.time_us
    }

    fn follow(&mut self, id: u64) -> Result<(), Status> {
        self.followed.entry(id).or_default();
        require_few(self.followed.len())
    }

    /// Follows the entries that have the requested DN now, or had it before an ancestor moved.
    pub fn follow_current(&mut self, view: &ReadView) -> Result<(), Status> {
        for name in std::mem::take(&mut self.moved).into_iter().chain(self.name.clone()) {
            let id = view.id_of(&name).map_err(|error| Status::internal(error.to_string()))?;
            id.into_iter().try_for_each(|id| self.follow(id))?;
        }
        Ok(())
    }

    /// Like [`Selector::discover`], but also finds an entry without a record under the requested
    /// DN, which it lost to the rename of an ancestor.
    pub fn discover_moved(&mut self, record: &ChangeRecord) -> Result<(), Status> {
        let [old, new] = self.discover(record)?;
        let before = old.as_ref().or(new.as_ref()).filter(|_| record.kind() != RecordKind::Add);
        if before.is_some_and(|name| self.moved.contains(name)) {
            self.follow(record.entry_id)?;
        }
        // Nothing has been below a name that an entry takes only now.
        let taken =
            new.as_ref().filter(|_| old != new && matches!(record.kind(), RecordKind::Add | RecordKind::Rename));
        self.moved.retain(|name| before != Some(name) && !taken.is_some_and(|taken| name.is_under(taken)));
        if let Some((old, new)) = old.zip(new).filter(|_| record.has_children) {
            let wanted = self.name.iter().filter(|wanted| **wanted != old && wanted.is_under(&old));
            self.moved.extend(wanted.filter(|wanted| !self.moved.contains(wanted)).cloned().collect::<Vec<_>>());
            self.moved.iter_mut().for_each(|name| move_below(name, &old, &new));
        }
        require_few(self.moved.len())
    }

    /// Follows the entry of `record` if it has the requested DN before or after the change.
    /// Returns these two names.
    fn discover(&mut self, record: &ChangeRecord) -> Result<[Option<NormDn>; 2], Status> {
        let names = names(record, &self.schema);
        if self.name.as_ref().is_some_and(|wanted| names.iter().flatten().any(|name| name == wanted)) {
            self.follow(record.entry_id)?;
        }
        Ok(names)
    }

    /// Returns whether the scan must know the names that the followed entries have at its start.
    pub fn needs_first_names(&self) -> bool {
        self.subtree && self.follows_any()
    }

    /// Takes an entry's name from its first record after the start of the scan. `record` follows
    /// the position `before`.
    pub fn note_first_name(&mut self, view: &ReadView, before: Position, record: &ChangeRecord) -> Result<(), Status> {
        if let Some(name @ None) = self.followed.get_mut(&record.entry_id) {
            *name = match record.kind() {
                // The root stands for an entry that does not exist yet.
                RecordKind::Add => Some(NormDn::default()),
                _ => NormDn::parse(record.old_dn.as_ref().unwrap_or(&record.dn), &self.schema),
            };
            name.iter_mut().try_for_each(|name| self.renames.undo(name, before, view))?;
        }
        if record.kind() == RecordKind::Rename {
            self.renames.0.extend(NormDn::parse(&record.dn, &self.schema).map(|name| (hash(&name), before)));
        }
        if self.renames.0.len() > RENAMES_MAX {
            let what = format!("--subtree cannot follow more than {RENAMES_MAX} renames; start later with --since");
            return Err(Status::resource_exhausted(what));
        }
        Ok(())
    }

    /// Looks up the entries that have no record between the start of the scan and `end`.
    pub fn finish_first_names(&mut self, view: &ReadView, end: Position) -> Result<(), Status> {
        let renames = std::mem::take(&mut self.renames);
        for (id, name) in &mut self.followed {
            if name.is_none() {
                let dn = view.dn_of(*id).map_err(|error| Status::internal(error.to_string()))?;
                *name = dn.and_then(|dn| NormDn::parse(dn, &self.schema));
                name.iter_mut().try_for_each(|name| renames.undo(name, end, view))?;
            }
            name.take_if(|name| name.is_root());
        }
        Ok(())
    }

    /// Returns whether the caller wants `record`. It must see every record, in order.
    pub fn selects(&mut self, mark: Mark, record: &ChangeRecord) -> Result<bool, Status> {
        Ok((self.name.is_none()
            || self.includes_loads && record.kind() == RecordKind::BulkLoad
            || self.is_in_scope(record)?)
            && (self.logins || record.cause() != Cause::Login)
            && (self.since_us..self.until_us).contains(&mark.time_us)
            && self.index.is_none_or(|index| {
                index == mark.index || record.cause() == Cause::Reference && index == record.caused_by
            })
            && self.is_by_user(record))
    }

    fn is_by_user(&self, record: &ChangeRecord) -> bool {
        let is_user = |dn: &str| self.by == NormDn::parse(dn, &self.schema);
        self.by.is_none() || is_user(&record.by) || !record.proxy.is_empty() && is_user(&record.proxy)
    }

    fn is_in_scope(&mut self, record: &ChangeRecord) -> Result<bool, Status> {
        let [old, new] = self.discover(record)?;
        if let Some((old, new)) = old.as_ref().zip(new.as_ref()).filter(|_| self.subtree) {
            // Moving a subtree is one record, for its top entry.
            self.followed.values_mut().flatten().for_each(|name| move_below(name, old, new));
        }
        if let Some(name) = self.followed.get_mut(&record.entry_id) {
            *name = new;
            if record.kind() == RecordKind::Delete {
                self.followed.remove(&record.entry_id);
            }
            return Ok(true);
        }
        let mut bases = self.name.iter().chain(self.followed.values().flatten());
        Ok(self.subtree && bases.any(|base| old.iter().chain(&new).any(|name| name.is_under(base))))
    }
}

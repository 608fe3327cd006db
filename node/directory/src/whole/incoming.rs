//! Prepares a load into a directory that already has entries. The whole input is validated before
//! the first entry is added, so that invalid input changes nothing.
//!
//! 1. [`Incoming::add`] validates each entry in isolation, spools it, and sorts its DN.
//! 2. [`Incoming::place`] walks the DNs root first. It finds duplicates, entries that already
//!    exist, and entries whose parent is in neither the input nor the directory. It also checks
//!    the values of unique attributes.
//! 3. [`Placed`] yields the entries in input order, except that entries which precede their
//!    parents are deferred to the end.
//!
//! Other clients may change the directory in the meantime, so apply validates each entry again.
//! Sorting stays within the given memory budget for input of any size.

use super::bulk::{Duplicates, EXISTS, NameRecord, Ordinals, Problem, SortSpace, SortedValues, UniqueValues, damaged};
use super::uuids::UUID;
use crate::change::new_entry::{self, Origin, Spelled};
use crate::change::operational::Operational;
use crate::command::{Add, AttributeValues, COMMAND_BYTES_MAX, ExistingMode};
use crate::error::Stop;
use crate::error::{DirectoryError, OpError, OpErrorKind};
use crate::settings::Settings;
use crate::state::view::ReadView;
use crate::tree::dit::{self, Resolved};
use crate::tree::name::Name;
use crate::tree::naming_context::suffix_rdn_key;
use crate::tree::out_of_line::Layout;
use crate::tree::stored;
use crate::tree::tables::{self, ROOT_ID};
use bindery_model::dn::NormDn;
use bindery_model::entry::Entry;
use bindery_model::schema::Schema;
use bindery_store::{Sorted, Sorter, Spool, Spooled};
use prost::Message;
use std::sync::Arc;

/// Number of lookups before the view is refreshed, so that no version stays pinned for long.
const LOOKUPS_PER_VIEW: u64 = 1_000;

/// An entry must fit into a command, along with the names of the requester and the node.
const ENTRY_BYTES_MAX: usize = COMMAND_BYTES_MAX - (4 << 10);

/// Marks for entries that are not yielded in input order: rejected (`LEFT_OUT`) or deferred
/// (`LATE`).
const LEFT_OUT: u8 = 0;
const LATE: u8 = 1;

/// Validates and spools the entries of a load into a non-empty directory.
pub struct Incoming {
    schema: Arc<Schema>,
    settings: Arc<Settings>,
    operational: Operational,
    spelled: Spelled,
    sort_space: SortSpace,
    /// Normalised DN (root first) -> [`NameRecord`].
    names: Sorter,
    /// Ordinal -> (line, entry).
    entries: Spool,
    unique: Option<UniqueValues>,
    kept: Option<Kept>,
    key: Vec<u8>,
    value: Vec<u8>,
}

/// The directory of a load that leaves alone the entries which its input does not name.
struct Kept {
    newest: Box<dyn Fn() -> ReadView + Send>,
    replaces: bool,
    /// The ids of the entries that the input replaces, if any attribute is unique.
    replaced: Ordinals,
}

fn sorter(sort_space: &SortSpace, name: &str) -> Sorter {
    // Two sorters are active at a time.
    Sorter::new(sort_space.files.clone(), sort_space.path(name), sort_space.budget_bytes / 2)
}

impl Incoming {
    /// Starts a load with the schema and settings of `view`.
    ///
    /// # Errors
    /// Fails if the spool file cannot be created.
    pub fn new(view: &ReadView, sort_space: &SortSpace) -> Result<Incoming, DirectoryError> {
        Ok(Incoming {
            schema: view.schema().clone(),
            settings: view.settings().clone(),
            operational: Operational::find(view.schema()),
            spelled: Spelled::default(),
            names: sorter(sort_space, ".names"),
            unique: UniqueValues::new(view, || sorter(sort_space, ".unique")),
            entries: Spool::new(sort_space.files.clone(), sort_space.path(".entries"))?,
            sort_space: sort_space.clone(),
            kept: None,
            key: Vec::new(),
            value: Vec::new(),
        })
    }

    /// Declares that the load, unlike a mirror, changes only the entries of `newest` that `mode`
    /// replaces. All others keep their unique values, and their records in the input claim none.
    pub fn keep_others(&mut self, mode: ExistingMode, newest: impl Fn() -> ReadView + Send + 'static) {
        let replaces = mode == ExistingMode::Replace;
        self.kept = Some(Kept { newest: Box::new(newest), replaces, replaced: Ordinals::default() });
    }

    /// Removes the `entryUUID` from `add` if writing it would give two entries the same one, which
    /// sync replicas cannot tell apart. Returns whether it did. Needs the attribute's index.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn drop_taken_uuid(&self, add: &mut Add) -> Result<bool, DirectoryError> {
        let is_uuid = |own: &AttributeValues| own.description.eq_ignore_ascii_case(UUID);
        let given = add.attributes.iter().find(|own| is_uuid(own)).and_then(|own| own.values.first());
        let Some((given, kept)) = given.zip(self.kept.as_ref()) else { return Ok(false) };
        let view = (kept.newest)();
        let holders = view.indexed_under(UUID, given)?;
        let Some(name) = Name::parse(&add.dn, &self.schema).ok().filter(|_| !holders.is_empty()) else {
            return Ok(false);
        };
        let is_taken = match dit::resolve(view.store(), view.settings().naming_contexts(), &name.norm)? {
            Resolved::Found { id } => kept.replaces && !holders.contains(id),
            Resolved::Root | Resolved::Missing { .. } => true,
        };
        if is_taken {
            add.attributes.retain(|own| !is_uuid(own));
        }
        Ok(is_taken)
    }

    /// Validates and spools an entry. Returns a problem instead if the entry is invalid.
    ///
    /// `line` is the first line of the entry's LDIF record. `ordinal` is the entry's position in
    /// the input and must increase with each call.
    ///
    /// # Errors
    /// Fails if a temporary file cannot be written.
    pub fn add(&mut self, line: u64, ordinal: u64, add: Add) -> Result<Option<Problem>, DirectoryError> {
        let dn = add.dn.clone();
        let mut record = line.to_be_bytes().to_vec();
        if add.encoded_len() > ENTRY_BYTES_MAX {
            let what = format!(
                "the entry does not fit into one change of {} MiB; leave out some of its values, and add those with ldapmodify",
                COMMAND_BYTES_MAX >> 20
            );
            return Ok(Some(Problem { line, dn, error: OpError::new(OpErrorKind::AdminLimitExceeded, what) }));
        }
        add.encode_raw(&mut record);
        let (name, entry) = match self.check(line, ordinal, &dn, add) {
            Ok(checked) => checked,
            Err(error) => return Ok(Some(Problem { line, dn, error })),
        };
        if let Some(unique) = &mut self.unique {
            let view = self.kept.as_ref().map(|kept| (kept.newest)());
            let existing = view.map(|view| dit::resolve(view.store(), view.settings().naming_contexts(), &name));
            match (existing.transpose()?, &mut self.kept) {
                (Some(Resolved::Found { .. }), Some(Kept { replaces: false, .. })) => {}
                (Some(Resolved::Found { id }), Some(kept)) => {
                    kept.replaced.insert(id);
                    unique.add(ordinal, &name, &entry)?;
                }
                _ => unique.add(ordinal, &name, &entry)?,
            }
        }
        self.names.push(&self.key, &self.value)?;
        self.entries.push(&ordinal.to_be_bytes(), &record)?;
        Ok(None)
    }

    /// Runs those checks of apply that do not depend on other entries. Writes the record for the
    /// DN sorter to `self.key` and `self.value`.
    fn check(&mut self, line: u64, ordinal: u64, dn: &str, add: Add) -> Result<(NormDn, Entry), OpError> {
        let name = Name::parse(dn, &self.schema)?;
        let naming_context = new_entry::naming_context(&self.settings, &name)?;
        let parent_bytes = name.sorted_key(naming_context, &mut self.key)?;
        NameRecord { ordinal, line, parent_bytes, dn: dn.as_bytes() }.write(&mut self.value);
        let Incoming { schema, operational, spelled, .. } = self;
        let mut entry = new_entry::checked(Origin::Load, schema, operational, spelled, &name, new_entry::given(add))?;
        entry.arrange(&self.schema);
        // An entry that fits in this layout fits in every other.
        let layout = Layout::by_size(&self.schema);
        stored::encode_entry(layout, ROOT_ID, &new_entry::stored_rdn(&self.settings, &name), &entry, &[])?;
        Ok((name.norm, entry))
    }

    /// Checks the entries against each other and against the directory, whose latest view `newest`
    /// returns.
    ///
    /// Calls `taken` for each accepted entry and `refuse` for each rejected one. `refuse` can
    /// abort the check by returning an error.
    ///
    /// # Errors
    /// Fails if `refuse` fails, or on an I/O error in the store or a temporary file.
    pub fn place<E: From<DirectoryError>>(
        self,
        newest: &dyn Fn() -> ReadView,
        mode: ExistingMode,
        mut refuse: impl FnMut(Problem) -> Result<(), E>,
        mut taken: impl FnMut(),
    ) -> Result<Placed, E> {
        let failed = DirectoryError::from;
        let Incoming { sort_space, names, entries, unique, kept, .. } = self;
        let mut names = names.finish().map_err(failed)?;
        let may_change = |id| kept.as_ref().map_or(mode == ExistingMode::Replace, |kept| kept.replaced.contains(id));
        let duplicates = find_duplicates(unique.map(UniqueValues::finish).transpose()?, newest, may_change)?;
        let mut marks = sorter(&sort_space, ".marks");
        let mut path = Path { view: newest(), mode, duplicates, name: Vec::new(), above: Vec::new() };
        let mut looked_up = 0;
        while let Some((name, value)) = names.next().map_err(failed)? {
            let record = NameRecord::read(value)?;
            if looked_up % LOOKUPS_PER_VIEW == 0 {
                path.view = newest();
            }
            looked_up += 1;
            let mark = match path.take(name, &record) {
                Ok(false) => None,
                Ok(true) => Some((LATE, name)),
                Err(Stop::Failed(error)) => return Err(error.into()),
                Err(Stop::Refused { error, .. }) => {
                    let dn = String::from_utf8_lossy(record.dn).into_owned();
                    refuse(Problem { line: record.line, dn, error })?;
                    Some((LEFT_OUT, &[][..]))
                }
            };
            if mark.is_none_or(|(kind, _)| kind != LEFT_OUT) {
                taken();
            }
            if let Some((kind, name)) = mark {
                marks.push(&record.ordinal.to_be_bytes(), &[&[kind], name].concat()).map_err(failed)?;
            }
        }
        drop(names);
        let mut marks = Marks { sorted: marks.finish().map_err(failed)?, next: None };
        marks.advance()?;
        let late = sorter(&sort_space, ".late");
        Ok(Placed { marks, entries: entries.finish().map_err(failed)?, late: Some(late), sorted: None })
    }
}

/// Finds entries that share a unique value with an earlier input entry or an existing entry.
///
/// An existing entry does not count if the load `may_change` it, and thus take the value away.
fn find_duplicates(
    values: Option<SortedValues>,
    newest: &dyn Fn() -> ReadView,
    may_change: impl Fn(u64) -> bool,
) -> Result<Duplicates, DirectoryError> {
    let mut view = newest();
    let mut looked_up = 0;
    Duplicates::find(values.into_iter().collect(), |at, attribute, key| {
        looked_up += 1;
        if looked_up % LOOKUPS_PER_VIEW == 0 {
            view = newest();
        }
        Ok(view.unique_holder(at, attribute, key)?.is_some_and(|id| !may_change(id)))
    })
}

/// An ancestor of the current entry, from either the input or the directory.
struct Above {
    /// Length of its sort key, which is a prefix of `Path::name`.
    name_bytes: usize,
    /// Its id, if it is already in the directory.
    id: Option<u64>,
    /// Its position in the input. An existing entry has 0, so that it precedes all its children.
    ordinal: u64,
    /// Whether it is deferred to the end of the load.
    late: bool,
}

struct Path {
    view: ReadView,
    mode: ExistingMode,
    duplicates: Duplicates,
    /// The sort key of the current entry. `above` holds its ancestors, topmost first.
    name: Vec<u8>,
    above: Vec<Above>,
}

impl Path {
    /// Checks the next entry in DN order, and returns whether it must be deferred.
    fn take(&mut self, name: &[u8], record: &NameRecord<'_>) -> Result<bool, Stop> {
        let common = self.above.iter().take_while(|above| name.starts_with(&self.name[..above.name_bytes])).count();
        self.above.truncate(common);
        self.name.clear();
        self.name.extend_from_slice(name);
        if self.above.last().is_some_and(|above| above.name_bytes == name.len()) {
            return Err(OpError::new(OpErrorKind::EntryAlreadyExists, "the entry stands twice in the input").into());
        }
        let (id, late) = if record.parent_bytes == 0 {
            let norm = NormDn::from_key(name).ok_or_else(damaged)?;
            (dit::child(self.view.store(), ROOT_ID, &suffix_rdn_key(&norm))?, false)
        } else {
            if self.above.last().is_none_or(|above| above.name_bytes != record.parent_bytes) {
                let norm = NormDn::from_key(&name[..record.parent_bytes]).ok_or_else(damaged)?;
                let Resolved::Found { id } =
                    dit::resolve(self.view.store(), self.view.settings().naming_contexts(), &norm)?
                else {
                    let what = "the parent of the entry does not exist in the directory, and has no valid record";
                    return Err(OpError::new(OpErrorKind::NoSuchObject, what).into());
                };
                let name_bytes = record.parent_bytes;
                self.above.push(Above { name_bytes, id: Some(id), ordinal: 0, late: false });
            }
            let parent = self.above.last().ok_or_else(damaged)?;
            let id = match parent.id {
                Some(id) => dit::child(self.view.store(), id, &name[record.parent_bytes..])?,
                None => None,
            };
            (id, parent.late || parent.ordinal > record.ordinal)
        };
        let double = self.duplicates.refusal(record.ordinal);
        if id.is_none()
            && let Some(error) = double
        {
            return Err(error.into());
        }
        let refused = id.is_some() && self.mode == ExistingMode::Error;
        // An existing entry is available as a parent from the start, even if it is rejected here.
        let (ordinal, late) = if id.is_some() { (0, false) } else { (record.ordinal, late) };
        self.above.push(Above { name_bytes: name.len(), id, ordinal, late });
        if refused {
            return Err(OpError::new(OpErrorKind::EntryAlreadyExists, EXISTS).into());
        }
        match double {
            Some(error) if self.mode == ExistingMode::Replace => Err(error.into()),
            _ => Ok(late),
        }
    }
}

/// The marks of rejected and deferred entries, sorted by ordinal.
struct Marks {
    sorted: Sorted,
    next: Option<(u64, Vec<u8>)>,
}

impl Marks {
    fn advance(&mut self) -> Result<(), DirectoryError> {
        self.next = match self.sorted.next()? {
            Some((ordinal, mark)) => Some((tables::parse_u64(ordinal).ok_or_else(damaged)?, mark.to_vec())),
            None => None,
        };
        Ok(())
    }

    /// Returns the mark of the entry at `ordinal`. Ordinals must increase between calls.
    fn of(&mut self, ordinal: u64) -> Result<Option<Vec<u8>>, DirectoryError> {
        match self.next.take_if(|(next, _)| *next == ordinal) {
            Some((_, mark)) => {
                self.advance()?;
                Ok(Some(mark))
            }
            None => Ok(None),
        }
    }
}

/// The accepted entries, ordered so that each parent exists before its children are added.
pub struct Placed {
    marks: Marks,
    entries: Spooled,
    /// The deferred entries: DN (root first) -> (line, entry). This becomes `sorted` once all
    /// other entries have been yielded.
    late: Option<Sorter>,
    sorted: Option<Sorted>,
}

impl Placed {
    /// Returns the next entry with its line number, or `None` at the end.
    ///
    /// # Errors
    /// Fails if a temporary file cannot be read or written.
    #[allow(clippy::should_implement_trait)] // Unlike `Iterator::next`, this can fail.
    pub fn next(&mut self) -> Result<Option<(u64, Add)>, DirectoryError> {
        while let Some(late) = &mut self.late {
            if !self.entries.advance()? {
                self.sorted = self.late.take().map(Sorter::finish).transpose()?;
                break;
            }
            let (ordinal, record) = self.entries.record();
            match self.marks.of(tables::parse_u64(ordinal).ok_or_else(damaged)?)?.as_deref() {
                None => return read(record).map(Some),
                Some([LATE, name @ ..]) => late.push(name, record)?,
                Some(_) => {}
            }
        }
        match &mut self.sorted {
            Some(sorted) => sorted.next()?.map(|(_, record)| read(record)).transpose(),
            None => Ok(None),
        }
    }
}

fn read(record: &[u8]) -> Result<(u64, Add), DirectoryError> {
    let (line, add) = record.split_first_chunk::<8>().ok_or_else(damaged)?;
    let add = Add::decode(add).map_err(|_| damaged())?;
    Ok((u64::from_be_bytes(*line), add))
}

//! The reference model. It records every operation and every committed log entry, and derives the
//! expected contents of the directory at each log index.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hash, Hasher};

use bindery_directory::command::Reply;
use bindery_directory::{OpErrorKind, TreeDigest};
use bindery_raft::{Body, Committed, LogPosition, Role};
use parking_lot::Mutex;

use super::network::Net;
use super::property::{self, Property};

/// Identifies an operation. Ids start at 1.
pub type Id = u32;

/// The change that an operation makes to its entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Add,
    Delete,
    /// Increments the entry's counter unconditionally.
    Increment,
    /// Increments the counter only if the given operation was the last to change the entry.
    Exchange(Id),
    /// Like `Exchange`, but states the condition as an assertion (RFC 4528).
    Assert(Id),
    /// Commits a bulk load that contains the entry.
    Load,
}

/// The result that the client received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Succeeded at this log index, or earlier if the operation was retried.
    Done(u64),
    /// Refused at this log index, or earlier if the operation was retried.
    Refused(u64),
    /// The operation is in no log and never will be.
    NotApplied,
    /// The operation may or may not take effect.
    Unknown,
}

/// One operation of a client.
#[derive(Clone, Debug)]
pub struct Operation {
    pub id: Id,
    pub dn: String,
    pub action: Action,
    /// The operation before it in a chain.
    pub follows: Option<Id>,
    /// The highest log index that any client had observed when the operation began.
    pub floor: u64,
    /// `None` until the client receives a result.
    pub outcome: Option<Outcome>,
    /// The log index of the operation, and whether it succeeded.
    pub committed: Option<(u64, bool)>,
}

/// The expected state of an existing entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Present {
    /// The number of changes since the entry was added.
    pub count: u64,
    /// The last operation that wrote the entry.
    pub last: Id,
}

/// A summary of an applied log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logged {
    pub position: LogPosition,
    /// A hash of the content, including the stamp.
    pub body: u64,
    /// A hash of the state machine's reply.
    pub reply: u64,
}

/// A read of one entry on one node.
#[derive(Clone, Debug)]
pub struct Read {
    pub node: usize,
    pub dn: String,
    /// The highest log index that any client had observed when the read began.
    pub floor: u64,
    /// The applied index of the view that was read.
    pub index: u64,
    /// The model's state at that index.
    pub expected: Option<Present>,
    /// Whether the entry existed.
    pub found: bool,
    /// Whether the entry matched `expected`.
    pub agrees: bool,
    /// Whether the directory reported that it could not read its store.
    pub failed: bool,
}

/// An event for the properties to check.
pub enum Event<'a> {
    /// A node starts.
    Boot { node: usize },
    /// A node has lost its disk, or the newest part of it.
    Wiped { node: usize },
    /// A node reports a new role or term.
    Role { node: usize, role: Role, term: u64 },
    /// A node installed a snapshot up to this index.
    Installed { node: usize, index: u64 },
    /// A node applied a log entry that may carry an operation. `first` is set if no node had
    /// applied it before.
    Applied { node: usize, entry: &'a Logged, first: bool, operation: Option<&'a Operation> },
    /// A node has made its store of a bulk load durable.
    Staged { node: usize, load: u64 },
    /// A node has reached the commit of a bulk load without that store.
    LacksLoad { node: usize, load: u64 },
    /// A client received a result.
    Returned { operation: &'a Operation },
    /// A client read an entry.
    Read { read: &'a Read },
    /// A node's digests at a log index.
    Digest { node: usize, index: u64, digest: &'a [TreeDigest] },
}

/// The history so far.
#[derive(Default)]
pub struct Past {
    /// The committed log, by index.
    pub log: BTreeMap<u64, Logged>,
    /// The versions of each DN, with the log index at which each took effect.
    names: BTreeMap<String, Vec<(u64, Option<Present>)>>,
    operations: Vec<Operation>,
    /// The highest log index that any client has observed.
    floor: u64,
}

impl Past {
    /// Returns the expected state of `dn` at `index`.
    pub fn state(&self, dn: &str, index: u64) -> Option<Present> {
        let versions = self.names.get(dn)?;
        let after = versions.partition_point(|(at, _)| *at <= index);
        versions[..after].last().and_then(|(_, state)| *state)
    }

    pub fn operation(&self, id: Id) -> &Operation {
        &self.operations[id as usize - 1]
    }

    /// Returns the entry's state after `operation`, or `None` if the operation must be refused.
    pub fn effect(operation: &Operation, before: Option<Present>) -> Option<Option<Present>> {
        let changed = |p: Present| Some(Some(Present { count: p.count + 1, last: operation.id }));
        match (operation.action, before) {
            (Action::Add | Action::Load, None) => Some(Some(Present { count: 0, last: operation.id })),
            (Action::Delete, Some(_)) => Some(None),
            (Action::Increment, Some(p)) => changed(p),
            (Action::Exchange(from) | Action::Assert(from), Some(p)) if p.last == from => changed(p),
            _ => None,
        }
    }

    fn first_applied(&mut self, entry: &Logged, operation: Option<Id>, done: bool) {
        let index = entry.position.index;
        self.log.insert(index, entry.clone());
        let Some(id) = operation else { return };
        if self.operation(id).committed.is_some() {
            // A retried command may be in the log twice. Only the first copy counts, and
            // `exactly_once` checks the second.
            return;
        }
        self.operations[id as usize - 1].committed = Some((index, done));
        if !done {
            return;
        }
        let operation = self.operation(id).clone();
        let before = self.state(&operation.dn, index);
        let after = Past::effect(&operation, before).unwrap_or(match operation.action {
            // The operation should have been refused, which `state_machine_safety` reports.
            // Continue as if it were valid.
            Action::Delete => None,
            _ => Some(Present { count: before.map_or(0, |p| p.count + 1), last: id }),
        });
        self.names.entry(operation.dn).or_default().push((index, after));
    }
}

struct State {
    past: Past,
    committed: Vec<Committed>,
    properties: Vec<Box<dyn Property>>,
    trace: Vec<String>,
    problems: Vec<String>,
    leaders: BTreeMap<u64, usize>,
    roles: Vec<(Role, u64)>,
    acknowledged: u64,
    unknown: u64,
}

/// The history and its checkers, shared by the driver and all nodes of a simulation.
pub struct History {
    net: Net,
    names: Vec<String>,
    state: Mutex<State>,
}

/// Hashes `bytes` deterministically.
fn short(bytes: &[u8]) -> u64 {
    // A new hasher always has the same keys.
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}

/// The tag of a protobuf field that no command uses. The directory skips the field, and the
/// history uses it to recognise an operation inside any envelope.
const MARK_TAG: [u8; 2] = [0xf9, 0x7c];
const MARK: u32 = 0xb1de_2a5e;

/// Returns the marker to append to the command of operation `id`.
pub fn mark(id: Id) -> [u8; 10] {
    let mut bytes = [0; 10];
    bytes[..2].copy_from_slice(&MARK_TAG);
    bytes[2..6].copy_from_slice(&MARK.to_le_bytes());
    bytes[6..].copy_from_slice(&id.to_le_bytes());
    bytes
}

fn marked(payload: &[u8]) -> Option<Id> {
    let start = mark(0);
    let at = payload.windows(start.len()).position(|w| w[..6] == start[..6])?;
    payload[at + 6..at + 10].try_into().ok().map(Id::from_le_bytes)
}

/// Returns whether the directory evaluated the command. If not, the node proposes it again, unless
/// an earlier attempt was evaluated.
fn is_decided(reply: &Reply) -> bool {
    use OpErrorKind::{ClockAhead, Deferred, SessionGone};
    !matches!(reply, Reply::Refused { error, .. } if matches!(error.kind, SessionGone | ClockAhead | Deferred))
}

impl History {
    /// Creates an empty history.
    pub fn new(net: Net, names: Vec<String>) -> History {
        let state = State {
            past: Past::default(),
            committed: Vec::new(),
            properties: property::all(names.len()),
            trace: Vec::new(),
            problems: Vec::new(),
            leaders: BTreeMap::new(),
            roles: vec![(Role::Joining, 0); names.len()],
            acknowledged: 0,
            unknown: 0,
        };
        History { net, names, state: Mutex::new(state) }
    }

    /// Adds a line to the trace.
    pub fn note(&self, node: usize, what: std::fmt::Arguments<'_>) {
        let mut line = String::new();
        let _ = write!(line, "{:>9} {} {what}", self.net.now_us(), self.names[node]);
        self.state.lock().trace.push(line);
    }

    /// Reports a violation that no property covers. The driver then stops the simulation.
    pub fn problem(&self, what: String) {
        self.state.lock().problems.push(what);
    }

    /// Returns the violations found so far.
    pub fn problems(&self) -> Vec<String> {
        self.state.lock().problems.clone()
    }

    pub fn trace(&self) -> Vec<String> {
        self.state.lock().trace.clone()
    }

    /// Checks an event against all properties.
    pub fn see(&self, event: &Event<'_>) {
        let state = &mut *self.state.lock();
        for property in &mut state.properties {
            if let Err(why) = property.see(event, &state.past) {
                state.problems.push(format!("{}: {why}", property.name()));
            }
        }
    }

    /// Records that a node applied a log entry.
    pub fn applied(&self, node: usize, entry: &Committed, reply: &[u8]) {
        let decided = is_decided(&Reply::from_bytes(reply));
        let (body, id) = match &entry.body {
            Body::Blank => (0, None),
            Body::Membership(bytes) => (short(bytes), None),
            Body::Command { stamp, payload } => {
                let body = short(&[&stamp.time_us.to_be_bytes()[..], &stamp.random, payload].concat());
                (body, marked(payload).filter(|_| decided))
            }
        };
        let logged = Logged { position: entry.position, body, reply: short(reply) };
        self.note(node, format_args!("applied {} {body:016x} {:016x}", entry.position, logged.reply));
        let (first, operation) = {
            let State { past, committed, .. } = &mut *self.state.lock();
            let first = !past.log.contains_key(&entry.position.index);
            if first {
                let done = id.is_some() && Reply::from_bytes(reply).into_result().is_ok();
                past.first_applied(&logged, id, done);
                committed.push(entry.clone());
            }
            (first, id.map(|id| past.operation(id).clone()))
        };
        self.see(&Event::Applied { node, entry: &logged, first, operation: operation.as_ref() });
    }

    /// Returns the entries that any node has applied, in log order.
    pub fn committed(&self) -> Vec<Committed> {
        self.state.lock().committed.clone()
    }

    /// Returns whether any node has applied `entry`.
    pub fn has(&self, entry: &Committed) -> bool {
        self.state.lock().past.log.get(&entry.position.index).is_some_and(|known| known.position == entry.position)
    }

    /// Returns whether `entry` tries to commit a bulk load.
    pub fn commits_load(&self, entry: &Committed) -> bool {
        let Body::Command { payload, .. } = &entry.body else { return false };
        marked(payload).is_some_and(|id| self.state.lock().past.operation(id).action == Action::Load)
    }

    /// Records a node's role and term if they have changed.
    pub fn role(&self, node: usize, role: Role, term: u64) {
        {
            let mut state = self.state.lock();
            if std::mem::replace(&mut state.roles[node], (role, term)) == (role, term) {
                return;
            }
            if role == Role::Leader {
                state.leaders.insert(term, node);
            }
        }
        self.note(node, format_args!("{role:?} in term {term}"));
        self.see(&Event::Role { node, role, term });
    }

    /// Returns the leader of the latest term that had one.
    pub fn newest_leader(&self) -> Option<usize> {
        self.state.lock().leaders.last_key_value().map(|(_, node)| *node)
    }

    /// Returns the highest log index that any client has observed.
    pub fn floor(&self) -> u64 {
        self.state.lock().past.floor
    }

    /// Records the start of an operation.
    pub fn invoked(&self, dn: &str, action: Action, follows: Option<Id>) -> Id {
        let past = &mut self.state.lock().past;
        let id = past.operations.len() as Id + 1;
        let floor = past.floor;
        past.operations.push(Operation {
            id,
            dn: dn.to_owned(),
            action,
            follows,
            floor,
            outcome: None,
            committed: None,
        });
        id
    }

    /// Records the result that a client received.
    pub fn returned(&self, node: usize, id: Id, outcome: Outcome) {
        self.note(node, format_args!("operation {id} {outcome:?}"));
        let operation = {
            let state = &mut *self.state.lock();
            match outcome {
                Outcome::Done(index) | Outcome::Refused(index) => {
                    state.acknowledged += 1;
                    state.past.floor = state.past.floor.max(index);
                }
                Outcome::Unknown => state.unknown += 1,
                Outcome::NotApplied => {}
            }
            let operation = &mut state.past.operations[id as usize - 1];
            operation.outcome = Some(outcome);
            operation.clone()
        };
        self.see(&Event::Returned { operation: &operation });
    }

    /// Returns the expected state of `dn` at `index`.
    pub fn state(&self, dn: &str, index: u64) -> Option<Present> {
        self.state.lock().past.state(dn, index)
    }

    /// Returns every DN that has ever existed, sorted.
    pub fn names(&self) -> Vec<String> {
        self.state.lock().past.names.keys().cloned().collect()
    }

    /// Records a read. If the cluster confirmed it, later reads must not see an older version.
    pub fn read(&self, read: &Read, confirmed: bool) {
        self.see(&Event::Read { read });
        if confirmed {
            let past = &mut self.state.lock().past;
            past.floor = past.floor.max(read.index);
        }
    }

    /// Returns the numbers of acknowledged operations and of operations with an unknown outcome.
    pub fn counts(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.acknowledged, state.unknown)
    }
}

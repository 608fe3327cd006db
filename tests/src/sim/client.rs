//! Simulated clients. They call into a node directly, as its LDAP sessions would.

mod load;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bindery_directory::command::{
    CHAINS_LEVEL, COMMAND_BYTES_MAX, ChangeKind, Command, FEATURE_LEVEL, FeatureRaise, Operation, Reply,
};
use bindery_directory::index::config::DEFAULT_INDEXES;
use bindery_directory::op::add::{self, AddRequest};
use bindery_directory::op::bootstrap::{self, BootstrapRequest};
use bindery_directory::op::configure;
use bindery_directory::op::delete::{self, DeleteRequest};
use bindery_directory::op::modify::{self, ModifyRequest};
use bindery_directory::{Directory, Identity, OpError, OpErrorKind, ReadView};
use bindery_model::filter::Filter;
use bindery_model::schema::Schema;
use bindery_raft::{Cluster, ProposeError, Role};
use tokio::time::{Instant, sleep};

use super::Flaw;
use super::history::{Action, Id, Outcome, Read, mark};
use super::node::write::Writes;
use super::node::{SimNode, Unanswered};
use crate::faulty_file::Rng;
pub use load::Loads;

/// The suffix of the simulated directory.
const SUFFIX: &str = "dc=example,dc=com";
const ADMINISTRATOR: &str = "cn=admin,dc=example,dc=com";
/// The timeout of a client operation.
pub const DEADLINE: Duration = Duration::from_secs(2);
/// How often background tasks poll the node's state.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The number of DNs that all clients contend for.
const SHARED_NAMES: u64 = 5;
/// How many writes in ten go to a shared DN.
const SHARED_OF_TEN: u64 = 6;
/// The maximum length of an entry's filler text.
const TEXT_BYTES: u64 = 600;

/// A client, with handles to the parts of its node.
#[derive(Clone)]
pub struct Client {
    pub node: Arc<SimNode>,
    pub cluster: Cluster,
    pub writes: Writes,
    pub directory: Directory,
    /// Seeds all of the client's random choices.
    pub seed: u64,
}

impl Client {
    /// Starts all clients of a node.
    pub fn start(&self, writers: u64) {
        tokio::spawn(self.clone().found());
        tokio::spawn(self.clone().watch());
        tokio::spawn(self.clone().reads());
        tokio::spawn(self.clone().first_local_read());
        if let Some(loads) = &self.node.loads {
            tokio::spawn(self.clone().loads(loads.clone()));
            tokio::spawn(self.clone().receives(loads.clone()));
        }
        for number in 1..=writers {
            tokio::spawn(Client { seed: self.seed.wrapping_add(number), ..self.clone() }.writes());
        }
    }

    /// Bootstraps the directory and adds the suffix entry, if this node leads before they exist.
    /// A bulk load brings its own suffix entry.
    async fn found(self) {
        loop {
            sleep(POLL_INTERVAL).await;
            let view = self.directory.view();
            let needs_suffix = || self.node.loads.is_none() && view.locate(SUFFIX, &Identity::Admin).is_err();
            if view.settings().is_bootstrapped() && !needs_suffix() {
                return;
            }
            if self.cluster.status().role != Role::Leader || self.directory.damage().is_some() {
                continue;
            }
            let level = self.directory.feature_level() + 1;
            let command = if view.settings().is_bootstrapped() {
                add::prepare(&view, &Identity::Admin, suffix_entry())
            } else if level <= FEATURE_LEVEL && (level < CHAINS_LEVEL || self.node.flaw != Flaw::LooseChains) {
                configure::prepare(&Identity::Admin, Operation::FeatureRaise(FeatureRaise { level }))
            } else {
                founding()
            };
            let payload = command.and_then(|c| c.to_payload()).expect("a good command");
            // Another leader may have done it already.
            let _ = self.cluster.propose(payload, Instant::now() + DEADLINE).await;
        }
    }

    /// Writes in an endless loop, to both shared and private DNs.
    async fn writes(self) {
        let mut rng = Rng::new(self.seed);
        let mut own: Vec<String> = Vec::new();
        loop {
            sleep(Duration::from_millis(5 + rng.below(self.node.pace_ms))).await;
            let view = self.directory.view();
            if !self.node.writing.load(Ordering::Relaxed) || view.locate(SUFFIX, &Identity::Admin).is_err() {
                continue;
            }
            if rng.below(10) < SHARED_OF_TEN {
                let dn = shared_name(rng.below(SHARED_NAMES));
                let state = self.node.history.state(&dn, view.applied_index());
                let action = match state {
                    None => Action::Add,
                    Some(_) if rng.below(8) == 0 => Action::Delete,
                    Some(present) if rng.below(2) == 0 => Action::Exchange(present.last),
                    Some(present) if rng.below(2) == 0 => Action::Assert(present.last),
                    // Occasionally add an entry that already exists.
                    Some(_) if rng.below(8) == 0 => Action::Add,
                    Some(_) => Action::Increment,
                };
                if rng.below(4) == 0 {
                    self.write_chain(&view, &dn, [action, Action::Increment, Action::Increment], &mut rng).await;
                } else {
                    self.write(&view, &dn, action, &mut rng).await;
                }
            } else if !own.is_empty() && rng.below(6) == 0 {
                let dn = own.swap_remove(rng.below(own.len() as u64) as usize);
                self.write(&view, &dn, Action::Delete, &mut rng).await;
            } else {
                let dn = format!("uid=own-{:016x},{SUFFIX}", rng.next());
                if let Outcome::Done(_) = self.write(&view, &dn, Action::Add, &mut rng).await {
                    own.push(dn);
                }
            }
        }
    }

    async fn write(&self, view: &ReadView, dn: &str, action: Action, rng: &mut Rng) -> Outcome {
        let _unanswered = Unanswered::new(&self.node);
        let id = self.node.history.invoked(dn, action, None);
        let Some(command) = self.encode(view, dn, action, id, rng) else { return Outcome::NotApplied };
        self.returned(dn, id, self.writes.write_encoded(command, Instant::now() + DEADLINE).await)
    }

    async fn write_chain(&self, view: &ReadView, dn: &str, actions: [Action; 3], rng: &mut Rng) {
        let _unanswered = Unanswered::new(&self.node);
        let (mut ids, mut commands) = (Vec::new(), Vec::new());
        for action in actions {
            let id = self.node.history.invoked(dn, action, ids.last().copied());
            let Some(command) = self.encode(view, dn, action, id, rng) else { return };
            ids.push(id);
            commands.push(command);
        }
        if rng.below(8) == 0 {
            // Faults rarely part commands that travel together, so make Raft refuse one.
            let mut oversized = vec![0; COMMAND_BYTES_MAX + 100];
            // Numbering it must not copy it.
            oversized.truncate(COMMAND_BYTES_MAX);
            commands[rng.below(2) as usize] = oversized;
        }
        let mut results = self.writes.write_chain(commands, Instant::now() + DEADLINE).await.into_iter();
        for id in ids {
            self.returned(dn, id, results.next().unwrap_or(Err(ProposeError::NotApplied { why: String::new() })));
        }
    }

    /// Returns the marked command, or `None` if an injected fault makes the store unreadable.
    fn encode(&self, view: &ReadView, dn: &str, action: Action, id: Id, rng: &mut Rng) -> Option<Vec<u8>> {
        match command(view, dn, action, id, rng).and_then(|command| command.to_unnumbered()) {
            Ok(unnumbered) => Some([&unnumbered[..], &mark(id)].concat()),
            Err(_) if self.node.disk.lock().has_failed() => None,
            Err(error) if is_unreadable(&error) && self.node.rotten.load(Ordering::Relaxed) => None,
            Err(error) => panic!("{dn} {action:?}: {error}"),
        }
    }

    fn returned(&self, dn: &str, id: Id, result: Result<(Reply, u64), ProposeError>) -> Outcome {
        let outcome = match result {
            Ok((Reply::Done(_), index)) => Outcome::Done(index),
            Ok((Reply::Refused { .. }, index)) => Outcome::Refused(index),
            Err(ProposeError::NotApplied { .. }) => Outcome::NotApplied,
            Err(ProposeError::Unknown { .. }) => Outcome::Unknown,
        };
        self.node.history.returned(self.node.number, id, outcome);
        if let Outcome::Done(index) = outcome {
            // A client must read its own write on the same node. The read is unconfirmed, so it
            // does not constrain later reads.
            self.look(dn, index, &self.directory.view(), false);
        }
        outcome
    }

    /// Performs strict reads in an endless loop.
    async fn reads(self) {
        let mut rng = Rng::new(self.seed ^ 0x5eed);
        loop {
            sleep(Duration::from_millis(5 + rng.below(self.node.pace_ms))).await;
            let floor = self.node.history.floor();
            let take = || {
                let view = self.directory.view();
                (view.applied_index(), view)
            };
            let view = match self.node.flaw {
                Flaw::ReadsWithoutBarrier => Ok(self.directory.view()),
                // Most reads time out before a partition heals, so that new reads start during it.
                _ => self.cluster.read(Instant::now() + DEADLINE / (1 + rng.below(20) as u32), take).await,
            };
            if let Ok(mut view) = view {
                if self.node.flaw == Flaw::ShowsMore {
                    view = self.directory.view();
                }
                self.look(&shared_name(rng.below(SHARED_NAMES)), floor, &view, true);
            }
        }
    }

    /// Reads without a barrier as soon as the node allows it. The node must serve everything it
    /// had applied before its disk was rolled back.
    async fn first_local_read(self) {
        while self.cluster.staleness().is_some() || !self.directory.view().settings().is_bootstrapped() {
            sleep(POLL_INTERVAL).await;
        }
        let owed = self.node.owed_index.load(Ordering::Relaxed);
        self.look(&shared_name(0), owed, &self.directory.view(), false);
    }

    fn look(&self, dn: &str, floor: u64, view: &ReadView, confirmed: bool) {
        let read = look(&self.node, view, dn, floor);
        // Reads from a failed disk or a damaged page return errors, which are not violations.
        let met_damage = read.failed && self.node.rotten.load(Ordering::Relaxed);
        if !met_damage && !self.node.disk.lock().has_failed() {
            self.node.history.read(&read, confirmed);
        }
    }

    async fn watch(self) {
        loop {
            let status = self.cluster.status();
            self.node.history.role(self.node.number, status.role, status.term);
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Reads `dn` from `view` and compares it with the state that the history expects.
pub fn look(node: &SimNode, view: &ReadView, dn: &str, floor: u64) -> Read {
    let index = view.applied_index();
    let expected = node.history.state(dn, index);
    let located = view.locate(dn, &Identity::Admin);
    let (found, mut failed) = (located.is_ok(), located.as_ref().is_err_and(is_unreadable));
    let mut has = |name: &str, value: String| {
        let compared = view.compare(dn, name, value.as_bytes(), &Identity::Admin);
        failed |= compared.as_ref().is_err_and(is_unreadable);
        compared == Ok(true)
    };
    let agrees = match expected {
        Some(present) => {
            found && has("description", present.last.to_string()) && has("uidNumber", present.count.to_string())
        }
        None => !found,
    };
    Read { node: node.number, dn: dn.to_owned(), floor, index, expected, found, agrees, failed }
}

fn is_unreadable(error: &OpError) -> bool {
    error.kind == OpErrorKind::Internal
}

fn founding() -> Result<Command, OpError> {
    let request = BootstrapRequest {
        naming_contexts: vec![SUFFIX.to_owned()],
        admin_dn: Some(ADMINISTRATOR.to_owned()),
        admin_password: b"{CLEARTEXT}secret".to_vec(),
        indexes: DEFAULT_INDEXES.iter().map(|(name, types)| ((*name).to_owned(), *types)).collect(),
        settings: Vec::new(),
    };
    bootstrap::prepare(&Schema::shipped(), request)
}

fn shared_name(number: u64) -> String {
    format!("uid=shared-{number},{SUFFIX}")
}

fn entry(dn: &str, attributes: &[(&str, &[&str])]) -> AddRequest {
    let bytes = |values: &[&str]| values.iter().map(|value| value.as_bytes().to_vec()).collect();
    let attributes = attributes.iter().map(|(name, values)| ((*name).to_owned(), bytes(values))).collect();
    AddRequest { dn: dn.to_owned(), attributes }
}

fn suffix_entry() -> AddRequest {
    entry(SUFFIX, &[("objectClass", &["domain"]), ("dc", &["example"])])
}

/// Returns the entry that operation `id` adds.
fn person(dn: &str, id: Id, rng: &mut Rng) -> AddRequest {
    let uid = dn.split_once(',').and_then(|(rdn, _)| rdn.strip_prefix("uid=")).unwrap_or_default();
    let attributes: [(&str, &[&str]); _] = [
        ("objectClass", &["inetOrgPerson", "posixAccount"]),
        ("uid", &[uid]),
        ("cn", &[uid]),
        ("sn", &["Simulated"]),
        ("uidNumber", &["0"]),
        ("gidNumber", &["0"]),
        ("homeDirectory", &["/"]),
        ("description", &[&id.to_string()]),
        ("street", &[&"x".repeat(rng.below(TEXT_BYTES) as usize + 1)]),
    ];
    entry(dn, &attributes)
}

fn command(view: &ReadView, dn: &str, action: Action, id: Id, rng: &mut Rng) -> Result<Command, OpError> {
    let change = |kind, name: &str, value: String| (kind, name.to_owned(), vec![value.into_bytes()]);
    let count = change(ChangeKind::Increment, "uidNumber", "1".into());
    let changes = match action {
        Action::Add => return add::prepare(view, &Identity::Admin, person(dn, id, rng)),
        Action::Load => unreachable!("a load builds its own commands"),
        Action::Delete => {
            return delete::prepare(view, &Identity::Admin, DeleteRequest { dn: dn.to_owned(), subtree: false });
        }
        Action::Increment | Action::Assert(_) => {
            vec![count, change(ChangeKind::Replace, "description", id.to_string())]
        }
        Action::Exchange(from) => vec![
            change(ChangeKind::Delete, "description", from.to_string()),
            change(ChangeKind::Add, "description", id.to_string()),
            count,
        ],
    };
    let assertion = match action {
        Action::Assert(from) => {
            Some(Filter::parse(&format!("(description={from})")).expect("a number needs no escapes"))
        }
        _ => None,
    };
    let command = modify::prepare(view, &Identity::Admin, ModifyRequest { dn: dn.to_owned(), changes })?;
    Ok(command.asserting(assertion.as_ref()))
}

//! Fills the empty directory with a bulk load, while the driver injects faults.
//!
//! The product streams a bundle from threads, which a simulation cannot run. So the nodes take it
//! from shared memory, each at its own pace. The commands, the staging store and its install are
//! the product's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bindery_directory::command::{Command, Done};
use bindery_directory::op::bulk_load;
use bindery_directory::{Directory, DirectoryError};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{Client, DEADLINE, POLL_INTERVAL, SUFFIX, person, shared_name, suffix_entry};
use crate::faulty_file::Rng;
use crate::sim::bundle;
use crate::sim::history::{Action, Event, Id, mark};
use crate::sim::node::Unanswered;

/// Much shorter than the product's, so that a run sees it expire.
const LEASE_US: u64 = 2_000_000;
const RENEWAL_INTERVAL: Duration = Duration::from_millis(300);
/// A node receives a bundle in this many pieces, and pauses up to `PAUSE_MS` before each.
const PIECES: usize = 4;
const PAUSE_MS: u64 = 400;
/// A load is aborted if a majority has not confirmed it by then.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest wait for the other nodes after that, and between two attempts.
const LINGER_MS: u64 = 1000;
/// So many loads may be aborted without a reason, as after a fault at the end of the input.
const ABORTS_MAX: usize = 2;
/// Enough for trees of several pages.
const PEOPLE: usize = 40;

/// The loads of one simulation, by the log index at which they began.
#[derive(Default)]
pub struct Loads(Mutex<BTreeMap<u64, Load>>);

#[derive(Default)]
struct Load {
    bundle: Arc<[u8]>,
    /// The nodes that have begun to receive it. As in the product, a restart ends that for good.
    receivers: BTreeSet<usize>,
    /// The names of the nodes that have confirmed their store.
    confirmed: BTreeSet<String>,
}

impl Loads {
    /// Returns how many loads have begun.
    pub fn count(&self) -> usize {
        self.0.lock().len()
    }

    /// Builds the staging store of `load` at once.
    pub fn stage(&self, directory: &Directory, load: u64) -> Result<(), DirectoryError> {
        let mut writer = directory.begin_load(load)?;
        writer.chunk(&self.0.lock()[&load].bundle)?;
        writer.finish().map(drop)
    }

    /// Returns the bundle of `load`, but only once to each node.
    fn offer(&self, load: u64, node: usize) -> Option<Arc<[u8]>> {
        self.0.lock().get_mut(&load).and_then(|own| own.receivers.insert(node).then(|| own.bundle.clone()))
    }
}

impl Client {
    /// Tries to load the directory until it has entries. All nodes compete.
    pub(super) async fn loads(self, loads: Arc<Loads>) {
        let mut rng = Rng::new(self.seed ^ 0x10ad);
        while !self.directory.view().has_entries().unwrap_or(false) {
            sleep(Duration::from_millis(rng.below(LINGER_MS))).await;
            let begin = bulk_load::prepare_begin(self.node.name(), LEASE_US);
            let Some(terms) = self.propose(begin).await.as_ref().and_then(bulk_load::terms) else { continue };
            // The model follows one loaded entry, which the clients go on to read and change.
            let (load, dn) = (terms.position.index, shared_name(0));
            let id = self.node.history.invoked(&dn, Action::Load, None);
            let names = (0..PEOPLE).map(|at| format!("uid=loaded-{at},{SUFFIX}")).chain([dn.clone()]);
            let people = names.map(|dn| person(&dn, id, &mut rng));
            let entries: Vec<_> = std::iter::once(suffix_entry()).chain(people).collect();
            let (bundle, commit) = match bundle::make(&self.directory.view(), &terms, &entries) {
                Ok(made) => made,
                Err(error) => return self.report(&error),
            };
            loads.0.lock().insert(load, Load { bundle: bundle.into(), ..Load::default() });
            self.node.history.note(self.node.number, format_args!("begins load {load}"));
            let is_faulty = loads.count() <= ABORTS_MAX && rng.below(3) == 0;
            if self.await_majority(&loads, load, &mut rng).await && !is_faulty {
                self.commit(commit, &dn, id).await;
            } else {
                self.propose(bulk_load::prepare_abort(load)).await;
            }
        }
    }

    /// Renews the lease until this node and a majority of the voters have their stores, and then
    /// for a while longer. Returns whether the load may be committed.
    async fn await_majority(&self, loads: &Loads, load: u64, rng: &mut Rng) -> bool {
        let voters: Vec<_> = self.cluster.status().members.into_iter().filter(|member| member.voter).collect();
        let has_majority = || {
            let confirmed = &loads.0.lock()[&load].confirmed;
            let votes = voters.iter().filter(|voter| confirmed.contains(&voter.name)).count();
            confirmed.contains(self.node.name()) && 2 * votes > voters.len()
        };
        let (give_up, mut commit_at) = (Instant::now() + MAJORITY_TIMEOUT, None);
        while Instant::now() < commit_at.unwrap_or(give_up) {
            sleep(RENEWAL_INTERVAL).await;
            self.propose(bulk_load::prepare_renew(load, LEASE_US)).await;
            if commit_at.is_none() && has_majority() {
                commit_at = Some(Instant::now() + Duration::from_millis(rng.below(LINGER_MS)));
            }
        }
        commit_at.is_some()
    }

    async fn commit(&self, command: Command, dn: &str, id: Id) {
        let _unanswered = Unanswered::new(&self.node);
        let marked = [&command.to_unnumbered().expect("a short command")[..], &mark(id)].concat();
        self.returned(dn, id, self.writes.write_encoded(marked, Instant::now() + DEADLINE).await);
    }

    /// Returns the reply to a command that the model does not follow, if it has succeeded.
    async fn propose(&self, command: Command) -> Option<Done> {
        let unnumbered = command.to_unnumbered().expect("a short command");
        self.writes.write_encoded(unnumbered, Instant::now() + DEADLINE).await.ok()?.0.into_result().ok()
    }

    /// Receives each load that this node sees in its log.
    pub(super) async fn receives(self, loads: Arc<Loads>) {
        loop {
            sleep(POLL_INTERVAL).await;
            let Some(load) = self.directory.load_under_way() else { continue };
            let Some(bundle) = loads.offer(load, self.node.number) else { continue };
            let (client, loads) = (self.clone(), loads.clone());
            // A slow node may still be building when the load ends, and even when the next begins.
            tokio::spawn(async move {
                match client.receive(load, &bundle).await {
                    Ok(()) => _ = loads.0.lock().entry(load).or_default().confirmed.insert(client.node.name().into()),
                    Err(error) => client.report(&error),
                }
            });
        }
    }

    async fn receive(&self, load: u64, bundle: &[u8]) -> Result<(), DirectoryError> {
        let (mut writer, mut rng) = (self.directory.begin_load(load)?, Rng::new(self.seed ^ load));
        let pause_ms = 1 + rng.below(PAUSE_MS);
        for piece in bundle.chunks(bundle.len().div_ceil(PIECES)) {
            sleep(Duration::from_millis(pause_ms)).await;
            writer.chunk(piece)?;
        }
        writer.finish()?;
        self.node.history.note(self.node.number, format_args!("has staged load {load}"));
        self.node.history.see(&Event::Staged { node: self.node.number, load });
        Ok(())
    }

    /// Reports an error as a violation, unless an injected fault explains it.
    fn report(&self, error: &DirectoryError) {
        if !self.node.disk.lock().has_failed() && !(error.is_damage() && self.node.rotten.load(Ordering::Relaxed)) {
            self.node.history.problem(format!("{} cannot load: {error}", self.node.name()));
        }
    }
}

//! Produces the bundle, and sends it to the other nodes and to the thread that builds the local
//! store.
//!
//! Building starts with the first entries of the input. If the input turns out to be invalid, or
//! the load stops for another reason, every node discards its partial store.

use std::io::BufRead;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};

use bindery_directory::bulk::{Checked, Joiner, Part, Problem, Resolver, SKELETON_LINE, Trees};
use bindery_directory::bundle::{self, Framer, PARTS_MAX};
use bindery_directory::command::Digest;
use bindery_directory::{DirectoryError, LoadWriter, ReadView, framer};
use bindery_proto::admin::LoadPhase;
use bindery_store::TreeId;
use bytes::Bytes;
use parking_lot::Mutex;

use super::follow::Follower;
use super::validate;
use super::work::{Built, Halt, Work, outcome};
use crate::admin::load::progress::Counters;

/// The number of blocks buffered between sorting and building.
const BLOCK_QUEUE_LEN: usize = 4;

/// Validates the input and builds the store on all nodes. A dry run only validates.
pub fn run(work: &Work, input: impl BufRead + Send, followers: Vec<Follower>) -> Result<Built, Halt> {
    if work.job.options.dry_run {
        let trees = order(work, validate::run(work, input, |_| Ok(()))?.0)?;
        return Ok(Built { digest: 0, next_id: trees.next_id(), entries: trees.entries() });
    }
    let writer = work.job.shared.parts.directory.begin_load(work.terms.position.index)?;
    let (blocks, taken) = sync_channel(BLOCK_QUEUE_LEN);
    // Returns buffers for reuse. The number of blocks in flight bounds this channel.
    let (give_back, spent) = channel();
    std::thread::scope(|scope| {
        let building = scope.spawn(move || build(writer, taken, give_back));
        let output = Output { work, blocks, spent: Mutex::new(spent), followers: Mutex::new(followers) };
        let made = make(work, input, &output);
        // This closes the channel, which lets the builder finish.
        drop(output);
        match (made, outcome(building)) {
            (Ok(made), Ok(digest)) if made.digest == digest => Ok(made),
            (Ok(_), Ok(_)) => Err(Halt::Stopped("the new store does not match the bundle's digest".to_owned())),
            // If the builder failed, its error is the cause of the failure to send it blocks.
            (_, Err(error)) if !matches!(error, DirectoryError::Bundle(_)) => Err(error.into()),
            (Err(halt), _) => Err(halt),
            (_, Err(error)) => Err(error.into()),
        }
    })
}

/// Produces the bundle. The first part starts during validation. Afterwards, each part is
/// completed on its own thread.
fn make(work: &Work, input: impl BufRead + Send, output: &Output<'_>) -> Result<Built, Halt> {
    output.send(bundle::head(PARTS_MAX))?;
    let mut makers: [Maker<'_>; PARTS_MAX] =
        std::array::from_fn(|number| Maker { output, number, framer: framer(work.terms.position.index) });
    let mut joiner = Joiner::new(&work.terms, work.sort_space("joined", 0), !work.continues_on_error())?;
    let first = &mut makers[0];
    let (checked, kept) =
        validate::run(work, input, |entries| joiner.take(entries, |tree, key, value| first.push(tree, key, value)))?;
    let joined = joiner.finish()?;
    let trees = order(work, checked)?;
    let (next_id, entries) = (trees.next_id(), trees.entries() - kept);
    let view = work.job.shared.parts.directory.view();
    work.job.counters.begin_phase(LoadPhase::Building, Trees::count(&view) as u64);
    let parts = trees.parts(joined);
    let digests = std::thread::scope(|scope| {
        let making = makers.into_iter().zip(parts).map(|(maker, part)| {
            let view = &view;
            scope.spawn(move || maker.run(view, part))
        });
        let making: Vec<_> = making.collect();
        making.into_iter().map(outcome).collect::<Result<Vec<Digest>, Halt>>()
    })?;
    output.send(bundle::tail())?;
    work.job.counters.begin_phase(LoadPhase::Syncing, 0);
    Ok(Built { digest: bundle::digest(&digests), next_id, entries })
}

/// Resolves the parent of each entry.
fn order(work: &Work, checked: Vec<Checked>) -> Result<Trees, Halt> {
    let counters = &work.job.counters;
    counters.begin_phase(LoadPhase::Ordering, Counters::get(&counters.entries_read));
    let sort_space = work.sort_space("ordered", work.order_bytes);
    let resolver = Resolver::new(&work.terms, checked, &sort_space)?;
    let refuse = |faulty: Problem| {
        // Not even `--continue-on-error` may drop an entry that the directory already has.
        if faulty.line == SKELETON_LINE {
            return Err(Halt::Stopped(format!("the existing entry {} cannot be kept: {}", faulty.dn, faulty.error)));
        }
        work.faulty(faulty);
        work.end_of_fault().map_or(Ok(()), Err)
    };
    resolver.run(&sort_space, refuse, || Counters::add(&counters.phase_done, 1))
}

/// Produces one part of the bundle.
struct Maker<'a> {
    output: &'a Output<'a>,
    number: usize,
    framer: Framer,
}

impl Maker<'_> {
    fn push(&mut self, tree: TreeId, key: &[u8], value: &[u8]) -> Result<(), Halt> {
        self.framer.push(tree, key, value, |items| self.output.block(self.number, items))
    }

    /// Produces the rest of the part and returns its digest.
    fn run(mut self, view: &ReadView, part: Part) -> Result<Digest, Halt> {
        let work = self.output.work;
        let mut last = None;
        let made = part.run(view, |tree, key, value| {
            if last != Some(tree) {
                last = Some(tree);
                Counters::add(&work.job.counters.phase_done, 1);
            }
            self.push(tree, key, value)
        });
        let ended = made.and_then(|()| self.framer.end(|items| self.output.block(self.number, items)));
        if let Err(Halt::Stopped(why)) = &ended {
            // Stop the threads that produce the other parts.
            work.cancel(why.clone());
        }
        ended
    }
}

/// A part number and one block of that part's encoded items.
type Block = (usize, Vec<u8>);

/// Builds the local store.
fn build(mut writer: LoadWriter, blocks: Receiver<Block>, spent: Sender<Vec<u8>>) -> Result<Digest, DirectoryError> {
    while let Ok((part, items)) = blocks.recv() {
        // Sending fails after the last block, when no more buffers are needed.
        let _ = spent.send(writer.block(part, items)?);
    }
    writer.finish()
}

/// The destinations of the bundle.
struct Output<'a> {
    work: &'a Work,
    blocks: SyncSender<Block>,
    /// Buffers that the builder has returned for reuse.
    spent: Mutex<Receiver<Vec<u8>>>,
    followers: Mutex<Vec<Follower>>,
}

impl Output<'_> {
    /// Sends a block to all destinations, and replaces `items` with a buffer for the next one.
    fn block(&self, part: usize, items: &mut Vec<u8>) -> Result<(), Halt> {
        self.work.check()?;
        let follows = !self.followers.lock().is_empty();
        if follows {
            self.send(bundle::seal(part, items))?;
        }
        let gone = |_| Halt::Stopped("the store builder stopped early".to_owned());
        let next = self.spent.lock().try_recv().unwrap_or_default();
        self.blocks.send((part, std::mem::replace(items, next))).map_err(gone)
    }

    /// Sends `bytes` to the other nodes. Drops any node that stops accepting data, which then has
    /// to fetch a snapshot.
    fn send(&self, bytes: Vec<u8>) -> Result<(), Halt> {
        let bytes = Bytes::from(bytes);
        self.followers.lock().retain(|follower| follower.send(bytes.clone(), || self.work.check().is_err()));
        self.work.check()
    }
}

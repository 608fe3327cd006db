//! Reads, validates and sorts the input in parallel.
//!
//! The reader thread splits the input into records, which is cheap. One worker per core parses and
//! validates them. The joiner thread collects the resulting entries in input order.

use std::io::BufRead;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};

use bindery_directory::OpErrorKind;
use bindery_directory::bulk::{Checked, Checker, Entries};
use bindery_directory::command::ExistingMode;
use bindery_model::ldif::{DEFAULT_MAX_RECORD_BYTES, RawRecord, Reader};
use bindery_model::password;
use parking_lot::Mutex;

use super::work::{Halt, Work, outcome};
use crate::admin::load::notes::Remark;
use crate::admin::load::parse::{Fault, Interpreter, Lines};
use crate::admin::load::progress::Counters;

/// The limits of a batch. They make the cost of passing it between threads negligible.
const BATCH_RECORDS: usize = 256;
const BATCH_BYTES: usize = 256 << 10;
/// The maximum number of finished batches queued per worker. The queue keeps the other workers
/// busy while one spends about 200 ms sorting. It borrows the memory of the ordering phase.
const BATCH_QUEUE_MAX: usize = 64;
/// With less memory per worker, adding workers only produces more and shorter sorted runs.
const THREAD_BYTES_MIN: usize = 8 << 20;
/// Divides the sort budget to give the size limit of an LDIF record, if that is above the default
/// limit. `dump` can write a group with a million members, which is larger than any command.
/// Validating a record takes six times its size, possibly on two workers at once.
const RECORD_DIVISOR: usize = 16;
/// The reader cannot keep more workers busy.
const THREADS_MAX: usize = 16;

/// A run of consecutive records.
struct Batch {
    /// The sequence number of the first record.
    first: u64,
    /// Only the first `length` records are valid. The rest are kept for their buffers.
    records: Vec<RawRecord>,
    length: usize,
}

/// The state shared by the reader, the workers and the joiner.
struct Exchange {
    taken: Mutex<Receiver<Batch>>,
    /// Record buffers for reuse, bounded by the number of batches in flight.
    spare_records: Mutex<Vec<Vec<RawRecord>>>,
    /// Entry buffers for reuse.
    spare_entries: Mutex<Vec<Entries>>,
}

/// The state of one worker thread.
struct Worker {
    number: usize,
    /// The worker sends its number here for each batch that it takes, which tells the joiner the
    /// input order. The number of batches in flight bounds this channel.
    turns: Sender<usize>,
    checker: Checker,
    /// Passes the entries of each batch to the joiner.
    made: SyncSender<Made>,
}

/// The entries of a batch, and a sender that the joiner drops once it has consumed them.
type Made = (Entries, Sender<()>);

/// Validates the input until it ends or an error stops the load. Passes all entries to `join` in
/// input order, after those of the skeleton. Also returns how many those are.
pub fn run(
    work: &Work,
    input: impl BufRead + Send,
    mut join: impl FnMut(&Entries) -> Result<(), Halt> + Send,
) -> Result<(Vec<Checked>, u64), Halt> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = cores.min(THREADS_MAX).min(work.check_bytes / THREAD_BYTES_MIN).max(1);
    let view = work.job.shared.parts.directory.view();
    let interpreter = Interpreter::new(
        work.job.options,
        view.schema().clone(),
        view.settings().clone(),
        view.id_magic(),
        work.job.rebase.as_ref(),
        &work.job.counters,
    );
    let waiting = (work.order_bytes / threads / (2 * BATCH_BYTES)).min(BATCH_QUEUE_MAX);
    let (turns, order) = channel();
    let (mut workers, mut outputs) = (Vec::with_capacity(threads), Vec::with_capacity(threads));
    for number in 0..threads {
        let sort_space = work.sort_space(&format!("checked-{number}"), work.check_bytes / threads);
        let checker = Checker::new(view.clone(), &work.terms, &sort_space)?;
        let (made, output) = sync_channel(waiting);
        workers.push(Worker { number, turns: turns.clone(), checker, made });
        outputs.push(output);
    }
    drop((view, turns));
    let mut skeleton = Entries::default();
    let kept = workers[0].checker.keep_skeleton(&mut skeleton)?;
    join(&skeleton)?;
    let (batches, taken) = sync_channel(threads);
    let exchange =
        Exchange { taken: Mutex::new(taken), spare_records: Mutex::default(), spare_entries: Mutex::default() };
    let (read, joined, checked) = std::thread::scope(|scope| {
        let (interpreter, exchange) = (&interpreter, &exchange);
        let joining = scope.spawn(move || join_all(work, exchange, &order, &outputs, join));
        let running: Vec<_> =
            workers.into_iter().map(|worker| scope.spawn(move || check(work, interpreter, worker, exchange))).collect();
        let read = cut(work, input, &batches, exchange);
        drop(batches);
        let checked: Result<Vec<Checked>, Halt> = running.into_iter().map(outcome).collect();
        (read, outcome(joining), checked)
    });
    if let Some(halt) = work.end_of_fault() {
        return Err(halt);
    }
    // A cancellation cuts the input off, which is then not the reason.
    work.check()?;
    read?;
    let checked = checked?;
    joined?;
    Ok((checked, kept))
}

/// Returns whether `entries` uses far more memory than a typical batch.
fn is_large(entries: &Entries) -> bool {
    entries.bytes() > 2 * BATCH_BYTES
}

/// Collects the entries in input order until all workers have exited.
fn join_all(
    work: &Work,
    exchange: &Exchange,
    order: &Receiver<usize>,
    outputs: &[Receiver<Made>],
    mut join: impl FnMut(&Entries) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let mut joined = Ok(());
    while let Ok(number) = order.recv() {
        // A failed worker cancels the load. Keep draining, so that the others do not block.
        let Ok((mut entries, _taken)) = outputs[number].recv() else { continue };
        if joined.is_ok() {
            joined = join(&entries);
            if let Err(Halt::Stopped(why)) = &joined {
                work.cancel(why.clone());
            }
        }
        if !is_large(&entries) {
            entries.clear();
            exchange.spare_entries.lock().push(entries);
        }
    }
    joined
}

/// Splits the input into records, and sends them to the workers in batches.
fn cut(work: &Work, input: impl BufRead, batches: &SyncSender<Batch>, exchange: &Exchange) -> Result<(), Halt> {
    let record_bytes_max = DEFAULT_MAX_RECORD_BYTES.max(work.check_bytes / RECORD_DIVISOR);
    let mut reader = Reader::with_max_record_bytes(input, record_bytes_max);
    let mut batch = Batch { first: work.terms.first_ordinal, records: Vec::new(), length: 0 };
    let mut bytes = 0;
    loop {
        if batch.records.len() == batch.length {
            batch.records.push(RawRecord::default());
        }
        let record = &mut batch.records[batch.length];
        match reader.read_raw(record) {
            Ok(true) => {
                bytes += record.len();
                batch.length += 1;
            }
            Ok(false) => break,
            Err(error) => match Fault::from(error) {
                Fault::Stop(why) => return Err(Halt::Stopped(why)),
                Fault::Entry(problem) => work.fault(problem),
            },
        }
        if batch.length == BATCH_RECORDS || bytes >= BATCH_BYTES {
            work.check()?;
            if work.has_fault() {
                break;
            }
            let first = batch.first + batch.length as u64;
            let records = exchange.spare_records.lock().pop().unwrap_or_default();
            give(batches, std::mem::replace(&mut batch, Batch { first, records, length: 0 }));
            bytes = 0;
        }
    }
    give(batches, batch);
    Ok(())
}

fn give(batches: &SyncSender<Batch>, batch: Batch) {
    batches.send(batch).expect("the receiver outlives the reader");
}

/// Validates batches until the input ends or the load is cancelled.
fn check(work: &Work, interpreter: &Interpreter<'_>, worker: Worker, exchange: &Exchange) -> Result<Checked, Halt> {
    let checked = check_all(work, interpreter, worker, exchange);
    if let Err(Halt::Stopped(why)) = &checked {
        work.cancel(why.clone());
        // Drain the channel, so that the reader does not block.
        while exchange.taken.lock().recv().is_ok() {}
    }
    checked
}

fn check_all(work: &Work, interpreter: &Interpreter<'_>, worker: Worker, exchange: &Exchange) -> Result<Checked, Halt> {
    let Worker { number, turns, mut checker, made } = worker;
    let skips = work.job.options.existing == ExistingMode::Skip;
    while let Some(Batch { first, records, length }) = exchange.take(&turns, number) {
        work.check()?;
        let mut entries = exchange.spare_entries.lock().pop().unwrap_or_default();
        for (at, record) in records[..length].iter().enumerate() {
            let parsed = record.parse().map_err(Fault::from).and_then(|record| interpreter.lines(record));
            let Lines { line, dn, mut lines, .. } = match parsed.and_then(|parsed| hash(work, parsed)) {
                Ok(parsed) => parsed,
                Err(Fault::Stop(why)) => return Err(Halt::Stopped(why)),
                Err(Fault::Entry(problem)) => {
                    work.fault(problem);
                    continue;
                }
            };
            Counters::add(&work.job.counters.entries_read, 1);
            if checker.drop_taken_uuid(&dn, &mut lines)? {
                work.job.counters.remarks.add(Remark::TakenUuid, line);
            }
            let mut faulty = checker.add(line, first + at as u64, &dn, &lines, &mut entries)?;
            // Few records name an attribute in two ways, so only refused ones pay for the search.
            if faulty.is_some() && interpreter.merge_spellings(&mut lines) {
                faulty = checker.add(line, first + at as u64, &dn, &lines, &mut entries)?;
            }
            match faulty {
                Some(faulty) if skips && faulty.error.kind == OpErrorKind::EntryAlreadyExists => {
                    Counters::add(&work.job.counters.skipped, 1);
                }
                Some(faulty) => work.faulty(faulty),
                None => {}
            }
        }
        let wait = is_large(&entries);
        let (taking, taken) = channel();
        made.send((entries, taking)).expect("the joiner outlives the workers");
        if wait {
            // Allow only one large batch per worker. This returns when the joiner drops the
            // sender.
            let _ = taken.recv();
        }
        // Do not keep unusually large buffers.
        if records.iter().all(|record| record.len() <= BATCH_BYTES / 8) {
            exchange.spare_records.lock().push(records);
        }
    }
    Ok(checker.finish()?)
}

impl Exchange {
    /// Takes the next batch for worker `number`.
    fn take(&self, turns: &Sender<usize>, number: usize) -> Option<Batch> {
        let taken = self.taken.lock();
        let batch = taken.recv().ok()?;
        // Send while holding the lock, so that the turns are in the same order as the batches.
        turns.send(number).expect("the joiner outlives the workers");
        Some(batch)
    }
}

/// Hashes the cleartext passwords of an entry.
fn hash<'r>(work: &Work, mut parsed: Lines<'r>) -> Result<Lines<'r>, Fault> {
    if work.job.options.dry_run {
        return Ok(parsed);
    }
    for at in std::mem::take(&mut parsed.clear) {
        let value = &mut parsed.lines[at].value;
        let Some(clear) = password::clear_of(value) else { continue };
        // A batch of hashes takes seconds, and the load blocks all writes until it has ended.
        work.check().map_err(|Halt::Stopped(why)| Fault::Stop(why))?;
        let started = std::time::Instant::now();
        let hashing = work.job.shared.parts.passwords.hash(work.job.options.scheme, clear.to_vec());
        let hashed = work.runtime.block_on(hashing);
        *value = hashed.map_err(|error| Fault::Stop(error.to_string()))?.into();
        let counters = &work.job.counters;
        Counters::add(&counters.passwords_hashed, 1);
        Counters::add(&counters.hashing_us, u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX));
    }
    Ok(parsed)
}

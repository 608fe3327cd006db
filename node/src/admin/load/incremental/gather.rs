//! The first stage of an incremental load: reads, validates and sorts the whole input before any
//! entry is added. It uses one thread, to leave the other cores to LDAP clients.

use std::io::BufRead;

use bindery_directory::bulk::{Problem as Faulty, SortSpace};
use bindery_directory::command::{Add, ExistingMode};
use bindery_directory::{DirectoryError, Incoming, Placed, ReadView, yield_cpu};
use bindery_model::ldif::{RawRecord, Reader};
use bindery_model::password;
use bindery_proto::admin::LoadPhase;
use futures_util::stream::{self, StreamExt, TryStreamExt};

use crate::admin::load::job::Job;
use crate::admin::load::notes::Remark;
use crate::admin::load::parse::{Fault, Interpreter, Parsed};
use crate::admin::load::progress::{Counters, Problem, reply};

/// The limits of a batch. The cleartext passwords in a batch are hashed concurrently.
const BATCH_RECORDS: usize = 256;
const BATCH_BYTES: usize = 256 << 10;
/// The maximum number of pending hash requests. The password pool decides how many run at once.
const HASHES_IN_FLIGHT: usize = 16;

/// The reason why a load stopped before it changed anything.
pub struct Stopped(pub String);

impl From<DirectoryError> for Stopped {
    fn from(error: DirectoryError) -> Stopped {
        Stopped(error.to_string())
    }
}

/// Reads all entries and returns them with parents first. Hashes passwords on `runtime`.
pub fn run(
    job: &Job,
    input: impl BufRead,
    sort_space: &SortSpace,
    runtime: &tokio::runtime::Handle,
) -> Result<Placed, Stopped> {
    let directory = &job.shared.parts.directory;
    let counters = &job.counters;
    counters.begin_phase(LoadPhase::Checking, 0);
    let mut incoming = Incoming::new(&directory.view(), sort_space)?;
    if !job.options.mirror {
        let directory = directory.clone();
        incoming.keep_others(job.options.existing, move || directory.view());
    }
    let (schema, id_magic) = (directory.view().schema().clone(), directory.view().id_magic());
    let settings = directory.view().settings().clone();
    let interpreter = Interpreter::new(job.options, schema, settings, id_magic, job.rebase.as_ref(), counters);
    let mut gatherer = Gatherer { job, runtime, interpreter, incoming, ordinal: 0 };
    gatherer.read(input)?;
    let overwrites = job.options.existing == ExistingMode::Replace && gatherer.ordinal > 0;
    if overwrites && job.rebase.as_ref().is_some_and(|rebase| !rebase.has_matched()) {
        let why = "nothing in the input is at or below OLD of --base OLD=NEW, so its entries would overwrite those at their own DNs";
        return Err(Stopped(why.to_owned()));
    }
    counters.begin_phase(LoadPhase::Ordering, Counters::get(&counters.entries_read));
    let refuse = |faulty| job.faulty(faulty);
    gatherer
        .incoming
        .place(&|| directory.view(), job.options.existing, refuse, || Counters::add(&counters.phase_done, 1))
}

struct Gatherer<'a> {
    job: &'a Job,
    runtime: &'a tokio::runtime::Handle,
    interpreter: Interpreter<'a>,
    incoming: Incoming,
    /// The sequence number of the next entry.
    ordinal: u64,
}

impl Gatherer<'_> {
    fn read(&mut self, input: impl BufRead) -> Result<(), Stopped> {
        let mut reader = Reader::new(input);
        let mut raw = RawRecord::default();
        let (mut batch, mut bytes) = (Vec::new(), 0);
        loop {
            yield_cpu();
            let read = match reader.read_raw(&mut raw) {
                Ok(false) => break,
                Ok(true) => raw.parse().map_err(Fault::from).and_then(|record| self.interpreter.entry(record)),
                Err(error) => Err(Fault::from(error)),
            };
            match read {
                Ok(parsed) => batch.push(parsed),
                Err(fault) => {
                    // Flush the batch first, so that errors are reported in input order.
                    self.take(&mut batch)?;
                    self.job.fault(fault)?;
                }
            }
            bytes += raw.len();
            if batch.len() >= BATCH_RECORDS || bytes >= BATCH_BYTES {
                self.take(&mut batch)?;
                bytes = 0;
            }
        }
        self.take(&mut batch)
    }

    fn take(&mut self, batch: &mut Vec<Parsed>) -> Result<(), Stopped> {
        self.job.require_client().map_err(Stopped)?;
        if self.job.options.mirror {
            batch.iter_mut().try_for_each(|parsed| self.reuse_hashes(parsed))?;
        }
        if !self.job.options.dry_run {
            self.hash(batch)?;
        }
        for Parsed { line, mut add, .. } in batch.drain(..) {
            yield_cpu();
            Counters::add(&self.job.counters.entries_read, 1);
            if self.incoming.drop_taken_uuid(&mut add)? {
                self.job.counters.remarks.add(Remark::TakenUuid, line);
            }
            if let Some(faulty) = self.incoming.add(line, self.ordinal, add)? {
                self.job.faulty(faulty)?;
            }
            self.ordinal += 1;
        }
        Ok(())
    }

    /// Replaces cleartext passwords with the stored hashes that they match. A new salt would make
    /// an unchanged entry differ.
    fn reuse_hashes(&self, Parsed { add, clear, .. }: &mut Parsed) -> Result<(), Stopped> {
        if clear.is_empty() {
            return Ok(());
        }
        let parts = &self.job.shared.parts;
        let stored = stored_hashes(&parts.directory.view(), add)?;
        for hash in stored {
            self.job.require_client().map_err(Stopped)?;
            for (at, (attribute, value)) in clear.clone().into_iter().enumerate() {
                let value = &mut add.attributes[attribute].values[value];
                let verifying =
                    parts.passwords.verify(std::slice::from_ref(&hash), password::clear_of(value).unwrap_or_default());
                if self.runtime.block_on(verifying).map_err(|error| Stopped(error.to_string()))? {
                    *value = hash;
                    clear.remove(at);
                    break;
                }
            }
        }
        Ok(())
    }

    /// Hashes the cleartext passwords in a batch.
    fn hash(&self, batch: &mut [Parsed]) -> Result<(), Stopped> {
        if batch.iter().all(|parsed| parsed.clear.is_empty()) {
            return Ok(());
        }
        let mut work = Vec::new();
        for (at, Parsed { add, clear, .. }) in batch.iter().enumerate() {
            for (attribute, value) in clear {
                let clear = password::clear_of(&add.attributes[*attribute].values[*value]);
                work.extend(clear.map(|clear| ((at, *attribute, *value), clear.to_vec())));
            }
        }
        let (counters, passwords) = (&self.job.counters, &self.job.shared.parts.passwords);
        let scheme = self.job.options.scheme;
        let started = std::time::Instant::now();
        let hashing = stream::iter(work.into_iter().map(|(place, clear)| async move {
            self.job.require_client().map_err(Stopped)?;
            let hashed = passwords.hash(scheme, clear).await.map_err(|error| Stopped(error.to_string()));
            Counters::add(&counters.passwords_hashed, 1);
            hashed.map(|hashed| (place, hashed))
        }));
        let hashed = self.runtime.block_on(hashing.buffer_unordered(HASHES_IN_FLIGHT).try_collect::<Vec<_>>());
        Counters::add(&counters.hashing_us, u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX));
        for ((at, attribute, value), hashed) in hashed? {
            batch[at].add.attributes[attribute].values[value] = hashed;
        }
        let parts = &self.job.shared.parts;
        let (view, now_us) = (parts.directory.view(), parts.clock.now_us());
        for parsed in batch.iter_mut().filter(|parsed| !parsed.clear.is_empty()) {
            view.remember_given_password(&mut parsed.add, now_us)?;
        }
        Ok(())
    }
}

/// Returns the password hashes of the entry that `add` stands for. As in the mirror itself, its
/// UUID counts before its name, because the entry may have been renamed.
fn stored_hashes(view: &ReadView, add: &Add) -> Result<Vec<Vec<u8>>, Stopped> {
    let uuid = add.attributes.iter().find(|own| own.description.eq_ignore_ascii_case("entryUUID"));
    if let Some(uuid) = uuid.and_then(|own| own.values.first())
        && let Some(id) = view.find_holder("entryUUID", uuid, |_| true)?
        && let Some(dn) = view.dn_of(id)?
    {
        return Ok(view.password_hashes_at(&dn)?);
    }
    Ok(view.password_hashes_at(&add.dn)?)
}

impl Job {
    /// Reports an invalid entry to the client. Returns an error if the load must stop.
    fn fault(&self, fault: Fault) -> Result<(), Stopped> {
        let problem = match fault {
            Fault::Stop(why) => return Err(Stopped(why)),
            Fault::Entry(problem) => problem,
        };
        Counters::add(&self.counters.errors, 1);
        if self.replies.blocking_send(Ok(reply(problem))).is_err() {
            return Err(Stopped("the client disconnected".to_owned()));
        }
        if self.options.dry_run || self.options.continue_on_error {
            return Ok(());
        }
        Err(Stopped("the input has an error".to_owned()))
    }

    pub(super) fn faulty(&self, faulty: Faulty) -> Result<(), Stopped> {
        let Faulty { line, dn, error } = faulty;
        self.fault(Fault::Entry(Problem::refused(line, dn, &error)))
    }
}

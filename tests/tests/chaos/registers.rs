//! Clients that read, write and compare-and-set registers, and the checks of their history.
//!
//! A register is an entry. Every write sets a value that no other write uses, and adds it to the
//! entry's journal in the same request. The journal reveals a lost write even after it has been
//! overwritten, and tells whether a write without an answer took effect. Each round has new
//! entries, so its history is short and no late write can disturb the next round.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant};
use std::{fmt, io};

use bindery_tests::client::{Client, Entry, Outcome, search};
use bindery_tests::faulty_file::Rng;
use bindery_tests::process::{ProcessCluster, SUFFIX};
use bindery_tests::support::noise;
use bindery_wire::request::ChangeOperation::{Add, Delete, Replace};
use parking_lot::{Condvar, Mutex};

use crate::linearizability::{self, Effect, Operation};
use crate::rig::{NODES, patiently, sleep_ms};

const REGISTERS: usize = 3;
const CLIENTS: usize = 2 * NODES;
const VALUE: &str = "description";
const JOURNAL: &str = "carLicense";
/// The longest pause between two operations of a client.
const PAUSE_MS: u64 = 500;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Answer {
    Done,
    Mismatch,
    NotApplied,
    Unknown,
}

#[derive(Clone, Copy, Debug)]
struct Record {
    node: usize,
    register: usize,
    operation: Operation,
    answer: Answer,
}

/// Counts of checked operations.
#[derive(Default)]
pub struct Totals {
    reads: AtomicU64,
    writes: AtomicU64,
    mismatches: AtomicU64,
    not_applied: AtomicU64,
    unknown: AtomicU64,
}

impl Totals {
    fn count(&self, record: &Record) {
        let counter = match (record.answer, record.operation.effect) {
            (Answer::Done, Effect::Read(_)) => &self.reads,
            (Answer::Done, _) => &self.writes,
            (Answer::Mismatch, _) => &self.mismatches,
            (Answer::NotApplied, _) => &self.not_applied,
            (Answer::Unknown, _) => &self.unknown,
        };
        counter.fetch_add(1, Relaxed);
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Totals { reads, writes, mismatches, not_applied, unknown } = self;
        write!(f, "{reads:?} reads, {writes:?} acknowledged writes, {mismatches:?} failed comparisons, ")?;
        write!(f, "{not_applied:?} not applied, {unknown:?} of unknown outcome")
    }
}

/// The clients of one round.
pub struct Clients {
    names: [String; REGISTERS],
    began: Instant,
    history: Mutex<Vec<Record>>,
    last_value: AtomicU64,
    acknowledged: AtomicU64,
    padding_bytes: AtomicU64,
    rush_until: Mutex<Instant>,
    wake: Condvar,
    stopped: AtomicBool,
}

impl Clients {
    /// Makes all clients work without a pause for `time`. Operations are in flight on return.
    pub fn rush(&self, time: Duration) {
        *self.rush_until.lock() = Instant::now() + time;
        self.wake.notify_all();
        std::thread::sleep(time);
    }

    /// Sets the size of each write, and returns the previous one.
    pub fn pad(&self, bytes: u64) -> u64 {
        self.padding_bytes.swap(bytes, Relaxed)
    }

    /// Waits until a write that begins after this call has been acknowledged.
    #[track_caller]
    pub fn wait_for_a_write(&self) {
        let before = self.last_value.load(Relaxed);
        self.wake.notify_all();
        patiently("a write succeeds", || (self.acknowledged.load(Relaxed) > before).then_some(()).ok_or("none did"));
    }

    fn now_us(&self) -> u64 {
        self.began.elapsed().as_micros() as u64
    }

    fn record(&self, node: usize, register: usize, effect: Effect, began_us: u64, answer: Answer) {
        let operation = Operation { effect, began_us, ended_us: self.now_us() };
        self.history.lock().push(Record { node, register, operation, answer });
    }

    fn work(&self, node: usize, address: SocketAddr, mut rng: Rng) {
        while !self.stopped.load(Relaxed) {
            if let Ok(mut client) = Client::admin(address) {
                while !self.stopped.load(Relaxed) && self.step(&mut client, node, &mut rng).is_ok() {
                    let mut rush_until = self.rush_until.lock();
                    if *rush_until < Instant::now() && !self.stopped.load(Relaxed) {
                        self.wake.wait_for(&mut rush_until, Duration::from_millis(rng.below(PAUSE_MS)));
                    }
                }
            }
            sleep_ms(50 + rng.below(100));
        }
    }

    fn step(&self, client: &mut Client, node: usize, rng: &mut Rng) -> io::Result<()> {
        let register = rng.below(REGISTERS as u64) as usize;
        let expected = match rng.below(3) {
            0 => return self.read(client, node, register, &[VALUE]).map(drop),
            1 => Some(value_of(&self.read(client, node, register, &[VALUE])?)),
            _ => None,
        };
        let value = self.last_value.fetch_add(1, Relaxed) + 1;
        let texts =
            [expected.unwrap_or(0).to_string(), value.to_string(), noise(rng, self.padding_bytes.load(Relaxed))];
        let [old, new, padding] = texts.each_ref().map(|text| [text.as_str()]);
        let (effect, mut changes) = match expected {
            Some(expected) => (Effect::Swap(expected, value), vec![(Delete, VALUE, &old[..]), (Add, VALUE, &new[..])]),
            None => (Effect::Write(value), vec![(Replace, VALUE, &new[..])]),
        };
        changes.extend([(Add, JOURNAL, &new[..]), (Replace, "jpegPhoto", &padding[..])]);
        let began_us = self.now_us();
        let outcome = client.modify(&self.names[register], &changes);
        let answer = match outcome.as_ref().map(|outcome| outcome.code) {
            Ok(0) => Answer::Done,
            Ok(16) if expected.is_some() => Answer::Mismatch,
            // 53 is the answer of a node with a full disk, and 80 of one with a damaged page.
            Ok(51 | 53) => Answer::NotApplied,
            Ok(52 | 80) | Err(_) => Answer::Unknown,
            Ok(_) => panic!("node{} answers {effect:?} with {outcome:?}", node + 1),
        };
        self.record(node, register, effect, began_us, answer);
        if answer == Answer::Done {
            self.acknowledged.fetch_max(value, Relaxed);
        }
        outcome.map(drop)
    }

    fn read(&self, client: &mut Client, node: usize, register: usize, attributes: &[&str]) -> io::Result<Entry> {
        let began_us = self.now_us();
        let entry = read_entry(client, &self.names[register], attributes)?;
        self.record(node, register, Effect::Read(value_of(&entry)), began_us, Answer::Done);
        Ok(entry)
    }
}

/// Reads an entry that must exist, with a strict read. Fails if the node is unavailable.
pub fn read_entry(client: &mut Client, dn: &str, attributes: &[&str]) -> io::Result<Entry> {
    let mut found = client.search(&search(dn, "(objectClass=*)").base_only().strict().attributes(attributes))?;
    match (found.outcome.code, found.entries.pop()) {
        (0, Some(entry)) => Ok(entry),
        (51 | 52 | 80, _) => Err(io::Error::other(found.outcome.diagnostic)),
        _ => panic!("{dn} is missing: {found:?}"),
    }
}

fn value_of(entry: &Entry) -> u64 {
    entry.values(VALUE).join(" ").parse().unwrap_or_else(|_| panic!("not one number: {entry:?}"))
}

fn journal_of(entry: &Entry) -> BTreeSet<u64> {
    entry.values(JOURNAL).iter().map(|value| value.parse().unwrap()).collect()
}

/// Repeats a change until it succeeds, or until `repeated` shows that an earlier attempt did.
fn insist(address: SocketAddr, repeated: u32, change: impl Fn(&mut Client) -> io::Result<Outcome>) {
    patiently("a register is added or deleted", || match Client::admin(address).and_then(|mut own| change(&mut own)) {
        Ok(outcome) if [0, repeated].contains(&outcome.code) => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

/// Checks the records of one register against the journal that its last read returned.
fn check(records: impl Iterator<Item = Record>, mut journal: BTreeSet<u64>) -> Result<(), String> {
    let mut history = Vec::new();
    for Record { node, operation, answer, .. } in records {
        let happened = match operation.effect {
            Effect::Write(value) | Effect::Swap(_, value) => journal.remove(&value),
            Effect::Read(_) | Effect::Mismatch(_) => true,
        };
        match (answer, happened, operation.effect) {
            (Answer::Done, true, _) => history.push(operation),
            (Answer::Unknown, true, _) => history.push(Operation { ended_us: u64::MAX, ..operation }),
            (Answer::Mismatch, false, Effect::Swap(expected, _)) => {
                history.push(Operation { effect: Effect::Mismatch(expected), ..operation });
            }
            (Answer::Unknown | Answer::NotApplied, false, _) => {}
            (Answer::Done, false, _) => return Err(format!("lost: node{} acknowledged {operation:?}", node + 1)),
            _ => return Err(format!("applied: node{} answered {answer:?} to {operation:?}", node + 1)),
        }
    }
    if !journal.is_empty() {
        return Err(format!("invented: nobody wrote {journal:?}"));
    }
    linearizability::check(history).map_err(|stuck| format!("not linearizable: nothing explains {stuck:?}"))
}

/// Runs a closure when it is dropped, even by a panic.
struct Finally<F: FnMut()>(F);

impl<F: FnMut()> Drop for Finally<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

/// The rounds on one cluster.
pub struct Rounds<'a> {
    addresses: Vec<SocketAddr>,
    history_file: PathBuf,
    rng: Rng,
    totals: &'a Totals,
    /// The registers of the previous round with their journals, which must survive this one too.
    previous: Vec<(String, BTreeSet<u64>)>,
}

impl<'a> Rounds<'a> {
    pub fn new(cluster: &ProcessCluster, seed: u64, totals: &'a Totals) -> Self {
        let addresses = cluster.nodes.iter().map(|node| node.ldap).collect();
        let history_file = cluster.path().join("history.txt");
        Rounds { addresses, history_file, rng: Rng::new(seed), totals, previous: Vec::new() }
    }

    /// Runs clients during `faults`, which must leave all nodes running. Then checks the history.
    pub fn run(&mut self, faults: impl FnOnce(&Clients)) {
        let clients = &Clients {
            names: [(); REGISTERS].map(|()| format!("cn=register {:x},{SUFFIX}", self.rng.next())),
            began: Instant::now(),
            history: Mutex::default(),
            last_value: AtomicU64::new(0),
            acknowledged: AtomicU64::new(0),
            padding_bytes: AtomicU64::new(1000),
            rush_until: Mutex::new(Instant::now()),
            wake: Condvar::new(),
            stopped: AtomicBool::new(false),
        };
        let _save = Finally(|| {
            if std::thread::panicking() {
                let lines: Vec<String> = clients.history.lock().iter().map(|record| format!("{record:?}")).collect();
                let _ = std::fs::write(&self.history_file, [&clients.names[..], &lines[..]].concat().join("\n"));
            }
        });
        let first = self.addresses[0];
        for dn in &clients.names {
            let attributes = [("objectClass", &["inetOrgPerson"][..]), ("sn", &["register"]), (VALUE, &["0"])];
            insist(first, 68, |client| client.add(dn, &attributes));
        }
        std::thread::scope(|scope| {
            let _stop = Finally(|| {
                clients.stopped.store(true, Relaxed);
                clients.wake.notify_all();
            });
            for node in (0..NODES).cycle().take(CLIENTS) {
                let (address, rng) = (self.addresses[node], Rng::new(self.rng.next()));
                scope.spawn(move || clients.work(node, address, rng));
            }
            faults(clients);
        });
        for (dn, journal) in self.previous.drain(..) {
            let entry = patiently("a read succeeds", || read_entry(&mut Client::admin(first)?, &dn, &[JOURNAL]));
            assert!(journal.is_subset(&journal_of(&entry)), "lost: {entry:?} had {journal:?}");
            insist(first, 32, |client| client.delete(&dn));
        }
        for (register, dn) in clients.names.iter().enumerate() {
            let mut journal = BTreeSet::new();
            for (node, address) in self.addresses.iter().enumerate() {
                let read = || clients.read(&mut Client::admin(*address)?, node, register, &[VALUE, JOURNAL]);
                journal = journal_of(&patiently("every node serves reads", read));
                let history = clients.history.lock().clone();
                let records = history.into_iter().filter(|record| record.register == register);
                check(records, journal.clone()).unwrap_or_else(|why| panic!("{dn} on node{}: {why}", node + 1));
            }
            self.previous.push((dn.clone(), journal));
        }
        clients.history.lock().iter().for_each(|record| self.totals.count(record));
    }
}

#[test]
fn answers_must_agree_with_the_journal() {
    let verdict = |answer, read, journal: &[u64]| {
        let steps =
            [(Effect::Write(1), answer, 0), (Effect::Write(2), Answer::Done, 2), (Effect::Read(read), Answer::Done, 4)];
        let records = steps.map(|(effect, answer, began_us)| Record {
            node: 0,
            register: 0,
            operation: Operation { effect, began_us, ended_us: began_us + 1 },
            answer,
        });
        check(records.into_iter(), journal.iter().copied().collect())
    };
    assert_eq!(verdict(Answer::Done, 2, &[1, 2]), Ok(()));
    assert_eq!(verdict(Answer::Unknown, 1, &[1, 2]), Ok(()));
    assert_eq!(verdict(Answer::Unknown, 2, &[2]), Ok(()));
    assert!(verdict(Answer::Done, 2, &[2]).unwrap_err().starts_with("lost"));
    assert!(verdict(Answer::NotApplied, 2, &[1, 2]).unwrap_err().starts_with("applied"));
    assert!(verdict(Answer::Done, 2, &[1, 2, 3]).unwrap_err().starts_with("invented"));
    assert!(verdict(Answer::Done, 1, &[1, 2]).unwrap_err().starts_with("not linearizable"));
    assert!(verdict(Answer::Unknown, 1, &[2]).unwrap_err().starts_with("not linearizable"));
}

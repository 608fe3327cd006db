//! Concurrent clients for a real cluster, and a consistency check of their history.
//!
//! Each client cycles through three operations: it adds a person under a new DN, reads a counter
//! strictly, and increments a counter by compare-and-set. The increment deletes the value n and
//! adds n+1, which only one client can do. The values of a counter reveal the order of the writes,
//! so the check need not search for a valid order.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use bindery_wire::request::ChangeOperation;

use crate::client::{Client, search};
use crate::counters::{Sight, check_counter};
use crate::process::{ProcessCluster, SUFFIX};

/// Attribute that holds a counter.
const NUMBER: &str = "uidNumber";
/// A client that cannot connect tries the next node after this long.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// The time a cluster may take to recover once the faults have ended.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// noSuchAttribute: another client won the race.
const LOST_RACE: u32 = 16;
/// busy: certainly not applied.
const NOT_APPLIED: u32 = 51;
/// unavailable: on a write, the outcome is not known.
const UNKNOWN: u32 = 52;

/// The responses that all clients received.
#[derive(Default)]
struct Told {
    added: BTreeSet<String>,
    sights: Vec<Sight>,
    /// The number of increments with an unknown outcome, by counter and old value.
    unknown: BTreeMap<(usize, u64), usize>,
    /// The time of each acknowledged write.
    writes: Vec<Instant>,
    /// The number of refusals and a sample diagnostic, by result code.
    refused: BTreeMap<u32, (usize, String)>,
    closed: usize,
}

struct Shared {
    stop: AtomicBool,
    addresses: Vec<SocketAddr>,
    counters: usize,
    told: Mutex<Told>,
    next: AtomicUsize,
}

/// A set of running clients.
pub struct Clients {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

/// The workload.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// The number of clients, which are spread over the nodes.
    pub clients: usize,
    /// The number of shared counters.
    pub counters: usize,
    /// Whether the clients also add people.
    pub adds: bool,
}

fn counter_dn(counter: usize) -> String {
    format!("uid=counter-{counter},{SUFFIX}")
}

fn read_counter(client: &mut Client, counter: usize) -> io::Result<Result<u64, (u32, String)>> {
    let wanted = search(&counter_dn(counter), "(objectClass=*)").base_only().attributes(&[NUMBER]).strict();
    let found = client.search(&wanted)?;
    match found.entries.first().and_then(|entry| entry.values(NUMBER).first()?.parse().ok()) {
        Some(value) if found.outcome.code == 0 => Ok(Ok(value)),
        _ => Ok(Err((found.outcome.code, found.outcome.diagnostic))),
    }
}

impl Shared {
    fn told<T>(&self, tell: impl FnOnce(&mut Told) -> T) -> T {
        tell(&mut self.told.lock().expect("no client panics"))
    }

    fn refused(&self, code: u32, diagnostic: String) {
        self.told(|told| told.refused.entry(code).or_insert((0, diagnostic)).0 += 1);
    }

    fn add(&self, client: &mut Client) -> io::Result<()> {
        let uid = format!("added-{}", self.next.fetch_add(1, Ordering::Relaxed));
        let outcome = client.add_person(SUFFIX, &uid)?;
        if outcome.code == 0 {
            self.told(|told| {
                told.added.insert(uid);
                told.writes.push(Instant::now());
            });
        } else {
            self.refused(outcome.code, outcome.diagnostic);
        }
        Ok(())
    }

    fn read(&self, client: &mut Client, counter: usize) -> io::Result<Option<u64>> {
        let began = Instant::now();
        match read_counter(client, counter)? {
            Ok(value) => {
                let ended = Instant::now();
                self.told(|told| told.sights.push(Sight { counter, value, written: false, began, ended }));
                Ok(Some(value))
            }
            Err((code, diagnostic)) => {
                self.refused(code, diagnostic);
                Ok(None)
            }
        }
    }

    fn step(&self, client: &mut Client, counter: usize) -> io::Result<()> {
        let Some(old) = self.read(client, counter)? else { return Ok(()) };
        let began = Instant::now();
        let (from, to) = (old.to_string(), (old + 1).to_string());
        let changes = [(ChangeOperation::Delete, NUMBER, &[&*from][..]), (ChangeOperation::Add, NUMBER, &[&*to][..])];
        let outcome = client.modify(&counter_dn(counter), &changes);
        let ended = Instant::now();
        match outcome.as_ref().map(|outcome| outcome.code) {
            Ok(0) => self.told(|told| {
                told.sights.push(Sight { counter, value: old + 1, written: true, began, ended });
                told.writes.push(ended);
            }),
            Ok(LOST_RACE) => {}
            Ok(UNKNOWN) | Err(_) => self.told(|told| *told.unknown.entry((counter, old)).or_default() += 1),
            Ok(_) => {}
        }
        let outcome = outcome?;
        if !matches!(outcome.code, 0 | LOST_RACE) {
            self.refused(outcome.code, outcome.diagnostic);
        }
        Ok(())
    }

    /// Runs one client. It fails over to the next node when it cannot connect.
    fn work(&self, number: usize, adds: bool) {
        let mut node = number % self.addresses.len();
        let mut client: Option<Client> = None;
        let mut turn = number;
        while !self.stop.load(Ordering::Relaxed) {
            let Some(connected) = client.as_mut() else {
                client = Client::admin(self.addresses[node]).ok();
                if client.is_none() {
                    node = (node + 1) % self.addresses.len();
                    std::thread::sleep(RETRY_DELAY);
                }
                continue;
            };
            turn += 1;
            let counter = turn / 3 % self.counters;
            let done = match turn % 3 {
                0 if adds => self.add(connected),
                1 => self.read(connected, counter).map(drop),
                _ => self.step(connected, counter),
            };
            if done.is_err() {
                client = None;
                self.told(|told| told.closed += 1);
            }
        }
    }
}

impl Clients {
    /// Adds the suffix if it is missing, creates the counters and starts the clients.
    pub fn start(cluster: &ProcessCluster, work: Work) -> Clients {
        let mut client = Client::admin(cluster.nodes[0].ldap).expect("a ready node");
        let outcome = client.add_suffix().expect("a connection");
        assert_matches!(outcome.code, 0 | 68, "{outcome:?}");
        for counter in 0..work.counters {
            let uid = format!("counter-{counter}");
            let attributes = [
                ("objectClass", &["inetOrgPerson", "posixAccount"][..]),
                ("uid", &[&*uid]),
                ("cn", &[&*uid]),
                ("sn", &[&*uid]),
                (NUMBER, &["0"]),
                ("gidNumber", &["0"]),
                ("homeDirectory", &["/"]),
            ];
            client.add(&counter_dn(counter), &attributes).expect("a connection").ok();
        }
        let shared = Arc::new(Shared {
            stop: AtomicBool::new(false),
            addresses: cluster.nodes.iter().map(|node| node.ldap).collect(),
            counters: work.counters,
            told: Mutex::default(),
            next: AtomicUsize::new(0),
        });
        let start = |number| {
            let shared = shared.clone();
            std::thread::spawn(move || shared.work(number, work.adds))
        };
        Clients { threads: (0..work.clients).map(start).collect(), shared }
    }

    /// Returns the number of writes acknowledged so far.
    pub fn writes(&self) -> usize {
        self.shared.told(|told| told.writes.len())
    }

    /// Waits for `more` acknowledged writes, and returns the time until the first of them.
    pub fn wait_for_writes(&self, more: usize, limit: Duration) -> Duration {
        let (began, before) = (Instant::now(), self.writes());
        let mut first = None;
        while self.writes() < before + more {
            if self.writes() > before {
                first.get_or_insert_with(|| began.elapsed());
            }
            assert!(began.elapsed() < limit, "no write was acknowledged within {limit:?}");
            std::thread::sleep(Duration::from_millis(1));
        }
        first.unwrap_or_else(|| began.elapsed())
    }

    /// Waits for the cluster to recover, calls [`Clients::finish`], and checks that all nodes hold
    /// the same data.
    #[track_caller]
    pub fn settle(self, cluster: &mut ProcessCluster) -> Report {
        cluster.wait_ready(RECOVERY_TIMEOUT);
        self.wait_for_writes(20, RECOVERY_TIMEOUT);
        let report = self.finish(cluster);
        cluster.equal_dumps();
        println!(
            "{} writes, {} reads, refused {:?}, {} connections closed, longest pause {:?}",
            report.writes.len(),
            report.reads,
            report.refused,
            report.closed,
            report.longest_pause()
        );
        report
    }

    /// Stops the clients, and checks their responses against each other and against the final
    /// state of the cluster.
    #[track_caller]
    pub fn finish(self, cluster: &ProcessCluster) -> Report {
        self.shared.stop.store(true, Ordering::Relaxed);
        for thread in self.threads {
            thread.join().expect("a client failed");
        }
        let told = self.shared.told(std::mem::take);
        let mut client = cluster.nodes.iter().find_map(|node| Client::admin(node.ldap).ok()).expect("a ready node");
        for counter in 0..self.shared.counters {
            let end = read_counter(&mut client, counter).expect("a connection").expect("a counter");
            if let Err(why) = check_counter(&told.sights, &told.unknown, counter, end) {
                panic!("{why}\n{}", cluster.output());
            }
        }
        let found = client.search(&search(SUFFIX, "(uid=added-*)").attributes(&["uid"])).expect("a connection").ok();
        let there: Vec<String> = found.entries.iter().flat_map(|entry| entry.values("uid")).collect();
        let once: BTreeSet<&String> = there.iter().collect();
        assert_eq!(once.len(), there.len(), "some people are duplicated");
        let lost: Vec<&String> = told.added.iter().filter(|uid| !once.contains(uid)).collect();
        assert!(lost.is_empty(), "{} of {} acknowledged adds are lost: {lost:?}", lost.len(), told.added.len());
        let mut writes = told.writes;
        writes.sort_unstable();
        Report {
            writes,
            reads: told.sights.iter().filter(|sight| !sight.written).count(),
            refused: told.refused,
            closed: told.closed,
        }
    }
}

/// Statistics of a history that passed the check.
#[derive(Debug)]
pub struct Report {
    /// The time of each acknowledged write, in ascending order.
    pub writes: Vec<Instant>,
    /// The number of successful strict reads.
    pub reads: usize,
    /// The number of refusals and a sample diagnostic, by result code.
    pub refused: BTreeMap<u32, (usize, String)>,
    /// The number of connections that closed with an operation in flight.
    pub closed: usize,
}

impl Report {
    /// Panics unless all refusals have one of these codes.
    #[track_caller]
    pub fn refused_only_with(&self, codes: &[u32]) {
        assert!(self.refused.keys().all(|code| codes.contains(code)), "{:?}", self.refused);
    }

    /// Returns the longest gap between two acknowledged writes.
    pub fn longest_pause(&self) -> Duration {
        self.writes.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }
}

/// The result codes of a temporary write failure.
pub const UNAVAILABLE: [u32; 2] = [NOT_APPLIED, UNKNOWN];

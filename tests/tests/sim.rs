//! Tests on simulated clusters. Runs must be deterministic, all properties must hold, and every
//! deliberate bug must be detected.

use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bindery_raft::Role;
use bindery_tests::count::scaled;
use bindery_tests::sim::history::{Event, Past};
use bindery_tests::sim::{Flaw, Plan, property, simulate};
use bindery_tests::skip;

/// The product's allocator. Simulated nodes spend much of their time on small allocations.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Keeps freed memory for reuse, whereas the product returns it to the operating system.
const KEEP_FREED_MEMORY: (&str, &str) = ("_RJEM_MALLOC_CONF", "dirty_decay_ms:-1,muzzy_decay_ms:-1");

/// The environment variable with the comma-separated plans for [`simulate_one`].
const PLAN: &str = "BINDERY_SIMULATION";
/// The environment variable that names a file for the full trace of the last plan, even a failed
/// one. Set `RUST_LOG` to get the nodes' logs on standard error.
const TRACE: &str = "BINDERY_SIMULATION_TRACE";
/// A simulation takes about a second, or ten on a busy machine.
const HANG_TIMEOUT: Duration = Duration::from_secs(300);
/// Each flaw must be detected within this many seeds.
const SEEDS_TO_FIND: u64 = 60;
/// Simulations per child process, which share the cost of its start.
const SEEDS_IN_PROCESS: u64 = 20;

fn from_environment(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")))
}

/// Runs plans in sequence in a child process. Returns a summary line for each plan that passed,
/// and the output of the first that failed.
fn run(plans: &[Plan], trace: Option<&Path>) -> (Vec<String>, Result<(), String>) {
    let program = std::env::current_exe().expect("a test runs from a file");
    let mut command = Command::new(&program);
    if trace.is_some() {
        // h2 forgets a reset stream after a second of real time, so exact repeats stop that clock.
        command = Command::new("faketime");
        command.args(["-f", "2026-01-01 00:00:00"]).arg(program);
    }
    command.args(["--exact", "simulate_one", "--ignored", "--nocapture", "--test-threads=1"]);
    let texts: Vec<String> = plans.iter().map(Plan::to_string).collect();
    command.env(PLAN, texts.join(",")).env("RUST_BACKTRACE", "0").env(KEEP_FREED_MEMORY.0, KEEP_FREED_MEMORY.1);
    if let Some(trace) = trace {
        command.env(TRACE, trace);
    }
    let output = command.output().expect("this program runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let lines: Vec<String> = text.lines().filter(|line| line.starts_with("plan ")).map(str::to_owned).collect();
    let result = match plans.get(lines.len()) {
        None if output.status.success() => Ok(()),
        // `unfinished` is `None` if the process failed after its last plan.
        unfinished => Err(format!(
            "{}\n--- {}, repeat it with: {PLAN}={} cargo test -p bindery-tests --test sim simulate_one -- --ignored --nocapture",
            String::from_utf8_lossy(&output.stderr),
            output.status,
            unfinished.map_or(texts.join(","), Plan::to_string),
        )),
    };
    (lines, result)
}

#[test]
#[ignore = "run by the other tests, in a process of its own"]
fn simulate_one() {
    // There is no plan when a developer runs all ignored tests.
    let Ok(plans) = std::env::var(PLAN) else { return };
    static DONE: AtomicU64 = AtomicU64::new(0);
    // This watchdog catches deadlocks, which timeouts in simulated time cannot.
    std::thread::spawn(|| {
        let mut before = None;
        while before != Some(DONE.load(Ordering::Relaxed)) {
            before = Some(DONE.load(Ordering::Relaxed));
            std::thread::sleep(HANG_TIMEOUT);
        }
        eprintln!("a simulation hangs");
        std::process::exit(1);
    });
    if std::env::var_os("RUST_LOG").is_some() {
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        tracing_subscriber::fmt().with_env_filter(filter).without_time().with_writer(std::io::stderr).init();
    }
    let write_trace = |trace: &[String]| {
        if let Some(file) = std::env::var_os(TRACE) {
            std::fs::write(file, trace.join("\n")).expect("the trace's file");
        }
    };
    for plan in plans.split(',') {
        let plan: Plan = plan.parse().unwrap_or_else(|why| panic!("{PLAN}: {why}"));
        let outcome = simulate(plan).unwrap_or_else(|why| {
            write_trace(&why.trace);
            panic!("{why}")
        });
        println!(
            "\nplan {plan}: {} operations answered, {} unknown, {} crashes, {:?}",
            outcome.acknowledged, outcome.unknown, outcome.crashes, outcome.replaced
        );
        write_trace(&outcome.trace);
        DONE.fetch_add(1, Ordering::Relaxed);
    }
}

/// Picks three nodes for most seeds. Other sizes are included because they fail differently.
fn plan(seed: u64) -> Plan {
    let nodes = [3, 3, 5, 3, 1, 3, 3, 2, 3, 4][(seed % 10) as usize];
    Plan { seed, nodes, faults: 8, flaw: Flaw::None }
}

#[test]
fn no_promise_is_ever_broken() {
    let first = from_environment("BINDERY_SEED").unwrap_or(1);
    let count = from_environment("BINDERY_SEEDS").unwrap_or(scaled(80, 100_000) as u64);
    let next = AtomicU64::new(first);
    let failures = Mutex::new(Vec::new());
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let seed = next.fetch_add(SEEDS_IN_PROCESS, Ordering::Relaxed)
                    && seed < first + count
                {
                    let plans: Vec<Plan> = (seed..first + count).take(SEEDS_IN_PROCESS as usize).map(plan).collect();
                    let mut rest = &plans[..];
                    while !rest.is_empty() {
                        let (lines, result) = run(rest, None);
                        lines.iter().for_each(|line| println!("{line}"));
                        if let Err(why) = result {
                            println!("failed: {why}");
                            failures.lock().expect("no worker panics").push(why);
                        }
                        // Resume after the failed plan, if any.
                        rest = rest.get(lines.len() + 1..).unwrap_or_default();
                    }
                }
            });
        }
    });
    let failures = failures.into_inner().expect("no worker panics");
    assert!(failures.is_empty(), "{} of {count} seeds failed; the first:\n{}", failures.len(), failures[0]);
}

#[test]
fn one_seed_gives_one_trace() {
    if Command::new("faketime").output().is_err() {
        return skip("faketime is missing");
    }
    let seed = from_environment("BINDERY_SEED").unwrap_or(1);
    let folder = tempfile::tempdir().expect("a temporary directory");
    let trace = |name: &str, seeds: &[u64]| {
        let file = folder.path().join(name);
        let plans: Vec<Plan> = seeds.iter().map(|&seed| Plan { seed, nodes: 3, faults: 4, flaw: Flaw::None }).collect();
        run(&plans, Some(&file)).1.unwrap_or_else(|why| panic!("{why}"));
        let text = std::fs::read_to_string(file).expect("a trace");
        text.lines().map(str::to_owned).collect::<Vec<String>>()
    };
    // An earlier simulation in the same process must not affect the trace.
    let (first, second, other) =
        (trace("first", &[seed]), trace("second", &[seed + 1, seed]), trace("other", &[seed + 1]));
    assert!(first.len() > 200, "hardly anything happened: {}", first.len());
    if let Some(at) = first.iter().zip(&second).position(|(a, b)| a != b) {
        let both = first[at.saturating_sub(10)..at].join("\n");
        panic!("seed {seed}: line {at} differs\nboth:\n{both}\nfirst:  {}\nsecond: {}", first[at], second[at]);
    }
    assert_eq!(first.len(), second.len(), "seed {seed}: one trace is longer");
    assert_ne!(first, other, "the seed makes no difference");
}

/// Runs seeds with `flaw` until one of the named properties is violated. A node may detect its own
/// data loss and exit. That is correct, but proves nothing about the properties.
#[track_caller]
fn finds(flaw: Flaw, promises: &[&str]) {
    for seed in 1..=SEEDS_TO_FIND {
        let Err(why) = run(&[Plan { seed, nodes: 3, faults: 8, flaw }], None).1 else { continue };
        let names_one = |part: &str| promises.iter().any(|promise| part.starts_with(promise));
        if let Some(found) = why.lines().find(|line| line.split(": ").any(names_one)) {
            return println!("{flaw:?}: found by seed {seed}: {found}");
        }
    }
    panic!("{flaw:?} was not found in {SEEDS_TO_FIND} seeds");
}

#[test]
fn a_lost_sync_is_found() {
    finds(Flaw::LostSync, &["log matching", "linearizability", "exactly once"]);
}

#[test]
fn a_forgotten_vote_is_found() {
    // Nearly always, the node has entries of that term, and so notices the loss itself.
    finds(Flaw::ForgottenVote, &["election safety", "the log has entries of term"]);
}

#[test]
fn a_term_that_goes_back_is_found() {
    let mut properties = property::all(1);
    let safety = properties.iter_mut().find(|own| own.name() == "election safety").expect("it is checked");
    let mut see = |term| safety.see(&Event::Role { node: 0, role: Role::Follower, term }, &Past::default()).is_ok();
    assert_eq!([see(2), see(3), see(2)], [true, true, false]);
}

#[test]
fn u71_a_stale_node_that_votes_is_found() {
    finds(Flaw::TrustedDisk, &["log matching", "linearizability"]);
}

#[test]
fn a_lease_that_is_too_long_is_found() {
    finds(Flaw::LongLease, &["linearizability"]);
}

#[test]
fn a_read_without_a_barrier_is_found() {
    finds(Flaw::ReadsWithoutBarrier, &["linearizability"]);
}

#[test]
fn a_read_that_shows_more_than_was_confirmed_is_found() {
    finds(Flaw::ShowsMore, &["linearizability"]);
}

#[test]
fn a_write_that_overtakes_its_predecessor_is_found() {
    finds(Flaw::LooseChains, &["chain order"]);
}

#[test]
fn a_bulk_load_that_is_not_on_disk_is_found() {
    finds(Flaw::UnsyncedLoad, &["load durability"]);
}

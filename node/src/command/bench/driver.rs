//! Drives the connections of one measurement and aggregates their results.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bindery_ctl::output;
use bindery_wire::client::Response;
use futures_util::future::join_all;
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::client::{BenchError, Client, STALL_MAX};
use super::histogram::Histogram;
use super::pacer::Pacer;
use super::plan::{End, Plan};
use super::workload::{Kind, Workload, name_of};

/// The maximum number of DNs to look up in advance. It is large enough that the entries do not all
/// fit in the CPU cache.
const NAMES_MAX: u32 = 20_000;
/// The number of DN lookups in flight.
const NAMES_BATCH: usize = 128;
/// The responses that a connection collects before it locks the [`Outcome`].
const COLLECTED_MAX: usize = 32;
/// Opening the connections is worth a note once it takes this long.
const SLOW_START: Duration = Duration::from_secs(3);
/// A measurement that sends a smaller share of `--rate` has missed it.
const RATE_SHARE_MIN: f64 = 0.9;

/// The results of a measurement.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Completed operations, including refused ones.
    pub done: u64,
    /// Entries received.
    pub entries: u64,
    /// Requests whose result code was not success.
    pub refused: u64,
    /// The result code and diagnostic message of the first refusal.
    pub first_refusal: Option<String>,
    /// Latency per request, not per operation.
    pub latency: Histogram,
    /// The time from the first request to the last response.
    pub elapsed: Duration,
    /// Whether some people were missing when their DNs were looked up.
    lacks_people: bool,
}

impl Outcome {
    /// Returns the reasons why the figures may mislead.
    pub fn doubts(&self, plan: &Plan) -> impl Iterator<Item = String> {
        let has_misses = plan.kind == Kind::Search && self.entries + self.refused < self.done;
        let unfound = (has_misses || self.lacks_people).then(|| {
            "some searches found nobody: load the output of tests/tools/peons.py, and check --people".to_owned()
        });
        let refused = self.first_refusal.as_ref().map(|first| format!("the rate includes refused requests: {first}"));
        // Requests leave in groups, and the last group may not have been due yet.
        let sent = self.done * u64::from(plan.kind.requests()) + u64::from(plan.outstanding) + 1;
        let is_missed = |rate: &u32| (sent as f64) < RATE_SHARE_MIN * f64::from(*rate) * plan.duration.as_secs_f64();
        let behind = plan.rate_per_s.filter(is_missed).map(|_| {
            "--rate was not reached, so the latencies are mostly backlog: lower it, or add --connections".to_owned()
        });
        unfound.into_iter().chain(refused).chain(behind)
    }
}

/// The results that one connection has not yet added to the [`Outcome`].
///
/// With a histogram for each of a thousand connections, the generator would measure its own cache
/// misses.
#[derive(Default)]
struct Collected {
    entries: u64,
    latencies_us: SmallVec<u32, COLLECTED_MAX>,
}

impl Collected {
    /// Counts a request that was answered after `latency`.
    fn answered(&mut self, latency: Duration, total: &Mutex<Outcome>) {
        self.latencies_us.push(u32::try_from(latency.as_micros()).unwrap_or(u32::MAX));
        if self.latencies_us.len() == COLLECTED_MAX {
            self.add_to(&mut total.lock());
        }
    }

    fn add_to(&mut self, total: &mut Outcome) {
        total.entries += std::mem::take(&mut self.entries);
        total.done += self.latencies_us.len() as u64;
        self.latencies_us.drain(..).for_each(|us| total.latency.record(us.into(), 1));
    }
}

/// Runs one measurement. Reuses the connections in `clients` and leaves all connections there
/// afterwards, because binding thousands of them takes longer than the measurement itself.
pub async fn run(plan: &Plan, clients: &mut Vec<Client>) -> Result<Outcome, BenchError> {
    let people = prepare(plan, clients).await?;
    measure(plan, people, clients, 0).await
}

/// Runs several measurements at the same time.
pub async fn run_together(plans: &[Plan]) -> Result<Vec<Outcome>, BenchError> {
    let (mut ready, mut first) = (Vec::new(), 0);
    for plan in plans {
        let mut clients = Vec::new();
        let people = prepare(plan, &mut clients).await?;
        ready.push(async move {
            // One that fails ends the others, but lets them delete their entries.
            measure(plan, people, &mut clients, first).await.inspect_err(|_| plan.interrupt())
        });
        first += plan.connections;
    }
    let mut results = join_all(ready).await;
    results.sort_by_key(|result| matches!(result, Err(BenchError::Interrupted)));
    results.into_iter().collect()
}

/// The number and DN of each sampled person.
type People = Arc<Vec<(u32, String)>>;

/// Opens the missing connections, and returns the people that the workload needs.
async fn prepare(plan: &Plan, clients: &mut Vec<Client>) -> Result<People, BenchError> {
    let people = Arc::new(if plan.kind.needs_names() { names(plan).await? } else { Vec::new() });
    let mut note_at = Some(Instant::now() + SLOW_START);
    for number in clients.len()..plan.connections as usize {
        plan.refuse_if_interrupted()?;
        if note_at.take_if(|at| *at <= Instant::now()).is_some() {
            let all = plan.connections;
            output::note(&format!("{number} of {all} connections are open; a --user with a faster hash binds sooner"));
        }
        let server = &plan.servers[number % plan.servers.len()];
        let mut client = Client::connect(server).await?;
        client.bind(&plan.user, &plan.password).await?;
        clients.push(client);
    }
    Ok(people)
}

/// Numbers the connections from `first`, which selects their requests.
async fn measure(plan: &Plan, people: People, clients: &mut Vec<Client>, first: u32) -> Result<Outcome, BenchError> {
    let began = Instant::now();
    let end = plan.end(began);
    let (mut tasks, total) = (JoinSet::new(), Arc::<Mutex<Outcome>>::default());
    let shared_plan = Arc::new(plan.clone());
    let pacer = plan.rate_per_s.map(|rate| Pacer::start(f64::from(rate) / f64::from(plan.outstanding), end.clone()));
    let pacer = pacer.transpose().map_err(BenchError::Timer)?;
    for (number, client) in (first..).zip(clients.drain(..)) {
        let (plan, people, total, pacer) = (shared_plan.clone(), people.clone(), total.clone(), pacer.clone());
        let end = end.clone();
        tasks.spawn(async move { drive(&plan, &people, number, client, &total, pacer.as_deref(), &end).await });
    }
    // A timer for each request would count as the server's time.
    loop {
        let (done, is_over) = (total.lock().done, end.is_reached(Instant::now()));
        match timeout(STALL_MAX, tasks.join_next()).await {
            Ok(Some(task)) => clients.push(task.map_err(|error| BenchError::Data(error.to_string()))??),
            Ok(None) => break,
            Err(_) if is_over && total.lock().done == done => return Err(BenchError::Stalled),
            Err(_) => {}
        }
    }
    plan.refuse_if_interrupted()?;
    let (mut total, ended) = (std::mem::take(&mut *total.lock()), Instant::now());
    total.elapsed = ended - began;
    // Without the requests that are still waiting, a stall at the end would not show.
    for (due, turns) in pacer.iter().flat_map(|pacer| pacer.unused()) {
        total.latency.record((ended - due).as_micros() as u64, turns * u64::from(plan.outstanding));
    }
    total.lacks_people = plan.kind.needs_names() && people.len() < sample(plan).count();
    total.done /= u64::from(plan.kind.requests());
    Ok(total)
}

async fn drive(
    plan: &Plan,
    people: &[(u32, String)],
    number: u32,
    mut client: Client,
    total: &Mutex<Outcome>,
    pacer: Option<&Pacer>,
    end: &End,
) -> Result<Client, BenchError> {
    let mut workload = Workload::new(plan.kind, &plan.base, people, plan.people, number);
    let mut collected = Collected::default();
    // The oldest request comes first, and is usually the next to be answered.
    let mut sent: VecDeque<(i32, Instant)> = VecDeque::with_capacity(plan.outstanding as usize);
    // The bind used message id 1.
    let mut next_id = 2;
    let mut wanted = plan.outstanding;
    loop {
        let mut due = None;
        if let Some(pacer) = pacer {
            // Waiting with requests in flight would add to their latency.
            due = if sent.is_empty() { pacer.turn().await } else { None };
            wanted = if due.is_some() { plan.outstanding } else { 0 };
        }
        let now = Instant::now();
        if !end.is_reached(now) {
            for _ in 0..wanted {
                workload.push(&mut client, next_id);
                sent.push_back((next_id, due.unwrap_or(now)));
                next_id = if next_id == i32::MAX { 2 } else { next_id + 1 };
            }
            client.send().await?;
        }
        if sent.is_empty() {
            if workload.clean_up(&mut client, next_id) {
                client.send().await?;
                client.receive(|_| ()).await?;
            }
            collected.add_to(&mut total.lock());
            return Ok(client);
        }
        wanted = 0;
        client
            .receive(|message| match message.response.result() {
                None => collected.entries += u64::from(matches!(message.response, Response::SearchEntry(_))),
                Some(result) => {
                    if result.code.0 != 0 {
                        let (mut total, diagnostic) = (total.lock(), String::from_utf8_lossy(result.diagnostic));
                        total.refused += 1;
                        total.first_refusal.get_or_insert_with(|| format!("{} {diagnostic}", result.code.0));
                    }
                    let position = sent.iter().position(|(id, _)| *id == message.id);
                    if let Some((_, at)) = position.and_then(|position| sent.remove(position)) {
                        wanted += 1;
                        collected.answered(at.elapsed(), total);
                    }
                }
            })
            .await?;
    }
}

/// Returns the numbers of an evenly spaced sample of the people.
fn sample(plan: &Plan) -> impl Iterator<Item = u32> {
    (0..plan.people).step_by(plan.people.div_ceil(NAMES_MAX).max(1) as usize)
}

/// Looks up the DNs of the [`sample`].
async fn names(plan: &Plan) -> Result<Vec<(u32, String)>, BenchError> {
    let mut client = Client::connect(&plan.servers[0]).await?;
    client.bind(&plan.user, &plan.password).await?;
    let numbers: Vec<u32> = sample(plan).collect();
    let mut found = Vec::with_capacity(numbers.len());
    for batch in numbers.chunks(NAMES_BATCH) {
        for (id, number) in (2..).zip(batch) {
            client.push(id, &name_of(&plan.base, &format!("user.{number}"), &[b"1.1"]));
        }
        client.send().await?;
        let mut left = batch.len();
        while left > 0 {
            let receive = client.receive(|message| match &message.response {
                Response::SearchEntry(entry) => {
                    let asked = (2..).zip(batch).find(|(id, _)| *id == message.id);
                    found.extend(asked.map(|(_, number)| (*number, String::from_utf8_lossy(entry.dn).into_owned())));
                }
                Response::SearchDone(_) => left = left.saturating_sub(1),
                _ => {}
            });
            timeout(STALL_MAX, receive).await.map_err(|_| BenchError::Stalled)??;
        }
    }
    if found.is_empty() {
        return Err(BenchError::Data(format!(
            "no uid=user.N below {}: load the output of tests/tools/peons.py first, or check --base and --people",
            plan.base
        )));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_server_that_falls_silent_ends_the_measurement() {
        const BOUND: &[u8] = b"\x30\x0c\x02\x01\x01\x61\x07\x0a\x01\x00\x04\x00\x04\x00";
        const UNASKED_ENTRY: &[u8] = b"\x30\x09\x02\x01\x63\x64\x04\x04\x00\x30\x00";
        // Reads look up their DNs first.
        for kind in [Kind::Search, Kind::Read] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let (servers, (base, user, password)) =
                (vec![listener.local_addr().unwrap().to_string()], Default::default());
            let (duration, rate_per_s) = (Duration::from_secs(1), None);
            let plan = Plan {
                kind,
                servers,
                connections: 1,
                outstanding: 1,
                duration,
                rate_per_s,
                people: 1,
                base,
                user,
                password,
                is_interrupted: Arc::default(),
            };
            let _server = tokio::spawn(async move {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.read_buf(&mut Vec::new()).await.unwrap();
                stream.write_all(BOUND).await.unwrap();
                stream.read_u8().await.unwrap();
                stream.write_all(UNASKED_ENTRY).await.unwrap();
                tokio::time::pause();
                stream
            });
            assert_matches!(run(&plan, &mut Vec::new()).await, Err(BenchError::Stalled));
            tokio::time::resume();
        }
    }
}

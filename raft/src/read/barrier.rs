//! The read barrier. A node has one read-index request in flight, shared by all reads that were
//! waiting when it was sent.
//!
//! A read must reflect every write acknowledged before it began, and everything that an earlier
//! read returned. It need not wait for entries that are committed but not applied, because no
//! client can have seen them. The leader therefore answers with the *read point*: the highest
//! index that it has applied or that another node may have shown to a client (`state::shown`). A
//! follower must tell the leader before it shows a later state.

use std::pin::pin;
use std::sync::{Arc, Weak};

use bindery_proto::raft as wire;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Duration, Instant};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use wire::read_index_reply::Result as Reply;

use crate::codec::vote_to_wire;
use crate::error::BarrierError;
use crate::state::inner::Inner;
use crate::state::leader::Leader;
use crate::state::requests::Waiter;
use crate::state::running::Running;
use crate::state::shown::ReadPoint;
use crate::supervise::supervise;
use crate::types::Vote;

/// The maximum number of reads queued for the next round.
const MAX_WAITING: usize = 1 << 16;
/// Longer than an election, so that a round only times out when there is no quorum.
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a round that has no answer yet checks whether the leader has changed.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// The delay before a read retries after finding no leader or no quorum.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// A follower's long-lived stream of read-index requests. A separate call per request would cost
/// both sides several times as much.
struct LeaderStream {
    leader: u64,
    questions: mpsc::Sender<wire::ReadIndexRequest>,
    answers: Streaming<wire::ReadIndexReply>,
}

impl LeaderStream {
    async fn open(inner: &Inner, running: &Running, leader: u64, address: &str) -> Result<LeaderStream, String> {
        let (questions, asked) = mpsc::channel(1);
        let request = running.envelope(leader).wrap(ReceiverStream::new(asked));
        let answers = inner.peer(address)?.read_index(request).await.map_err(|status| status.message().to_owned())?;
        Ok(LeaderStream { leader, questions, answers: answers.into_inner() })
    }

    async fn ask(&mut self, question: wire::ReadIndexRequest) -> Result<wire::ReadIndexReply, String> {
        let closed = || "the leader has closed the connection".to_owned();
        self.questions.send(question).await.map_err(|_| closed())?;
        self.answers.message().await.map_err(|status| status.message().to_owned())?.ok_or_else(closed)
    }
}

fn no_leader(why: String) -> BarrierError {
    BarrierError::NoLeader { why }
}

/// Serves queued reads until the node stops.
async fn serve(inner: Weak<Inner>, running: Weak<Running>, mut waiting: mpsc::Receiver<Waiter>) {
    let (mut round, mut stream) = (Vec::new(), None);
    while waiting.recv_many(&mut round, MAX_WAITING).await > 0 {
        // Let connections that already have a request enqueue it. Otherwise the fastest would get
        // a round to itself and the rest would need a second one.
        tokio::task::yield_now().await;
        while let Ok(waiter) = waiting.try_recv() {
            round.push(waiter);
        }
        round.retain(|waiter: &Waiter| !waiter.answer.is_closed());
        let (Some(inner), Some(running)) = (inner.upgrade(), running.upgrade()) else { return };
        if round.is_empty() {
            continue;
        }
        let shows = round.iter().map(|waiter| waiter.shows).max().unwrap_or_default();
        let result = inner.run_round(&running, shows, &mut stream).await;
        for waiter in round.drain(..) {
            // The reader may have timed out.
            let _ = waiter.answer.send(result.clone());
        }
    }
}

impl Inner {
    /// Computes the read point on the leader. `voter` is the requesting member with its vote at
    /// the time of the request. `shows` is the highest index that the requester may show.
    pub(crate) async fn read_point_here(
        &self,
        running: &Running,
        voter: Option<(u64, Vote)>,
        shows: u64,
    ) -> Result<ReadPoint, BarrierError> {
        let epoch = running.log.epoch().get();
        let (acknowledged, seat) = self.confirm_leadership(running, voter).await?;
        let term = acknowledged.leader_id.term;
        let newest = shows.max(running.apply.applied.applied().unwrap_or_default());
        let index = running.tenure.shown.read_point(term, acknowledged.index, newest);
        running.tenure.confirmed(epoch, term, seat);
        Ok(ReadPoint { index, term: Some(term) })
    }

    /// Gives up as soon as the leader changes. All reads queue behind this round, so one that is
    /// stuck at a frozen leader would keep them from the new one.
    async fn run_round(
        &self,
        running: &Running,
        shows: u64,
        stream: &mut Option<LeaderStream>,
    ) -> Result<ReadPoint, BarrierError> {
        let (leader, began) = (running.leader(), Instant::now());
        let check = || {
            if running.leader() != leader {
                return Some(no_leader("the leader has changed".into()));
            }
            let is_late = began.elapsed() >= ROUND_TIMEOUT;
            is_late.then(|| BarrierError::NoQuorum { why: "the read index was not confirmed in time".into() })
        };
        supervise(pin!(self.read_point(running, &leader, shows, stream)), LEADER_CHECK_INTERVAL, check).await?
    }

    /// Obtains the read point from the leader, which may be this node. `shows` is the highest
    /// index that a waiting read will show.
    async fn read_point(
        &self,
        running: &Running,
        leader: &Leader,
        shows: u64,
        stream: &mut Option<LeaderStream>,
    ) -> Result<ReadPoint, BarrierError> {
        let (id, address) = match leader {
            Leader::Other { id, address } => (*id, address),
            Leader::Me => return self.read_point_here(running, None, shows).await,
            Leader::Unknown => return Err(no_leader("none is known".into())),
        };
        // Take the stream out while it is in use. An error or timeout then drops it, so a late
        // reply cannot be mistaken for the reply to the next request.
        let mut open = match stream.take().filter(|open| open.leader == id) {
            Some(open) => open,
            None => LeaderStream::open(self, running, id, address).await.map_err(no_leader)?,
        };
        // Most reads will show the state that is applied now.
        let shows = shows.max(running.apply.applied.applied().unwrap_or_default());
        let vote = running.freshness.may_follow().then(|| running.log.vote()).flatten();
        let question = wire::ReadIndexRequest { vote: vote.as_ref().map(vote_to_wire), shows };
        let answer = open.ask(question).await.map_err(no_leader)?;
        *stream = Some(open);
        match answer.result {
            Some(Reply::Index(index)) => Ok(ReadPoint { index, term: None }),
            Some(Reply::NoQuorum(why)) => Err(BarrierError::NoQuorum { why }),
            Some(Reply::NoLeader(why)) => Err(no_leader(why)),
            None => Err(no_leader("empty answer".into())),
        }
    }

    /// See [`crate::Cluster::read`].
    pub async fn read<V>(&self, deadline: Instant, take: impl Fn() -> (u64, V)) -> Result<V, BarrierError> {
        let running = self.wait_running(deadline).await.map_err(|_| BarrierError::NotMember)?;
        let point = self.ask_read_point(&running, 0, deadline).await?;
        let mut taken = take();
        // The machine publishes a state before `apply` returns, so trying `take` first can save
        // the wait.
        if taken.0 < point.index {
            running.wait_applied(point.index, deadline).await?;
            taken = take();
        }
        let (index, version) = taken;
        // The state is ahead of the read point. The leader must learn that, so that no later read
        // on any node returns an older state.
        if index > point.index && !running.may_show(index, &point) {
            self.ask_read_point(&running, index, deadline).await?;
        }
        Ok(version)
    }

    /// Joins the next round. Retries until `deadline` while there is no leader or no quorum.
    async fn ask_read_point(
        &self,
        running: &Running,
        shows: u64,
        deadline: Instant,
    ) -> Result<ReadPoint, BarrierError> {
        loop {
            let (answer, receiver) = oneshot::channel();
            let asked = async {
                running.barriers.send(Waiter { shows, answer }).await.map_err(|_| BarrierError::Stopped)?;
                receiver.await.map_err(|_| BarrierError::Stopped)?
            };
            match tokio::time::timeout_at(deadline, asked).await {
                Err(_) => return Err(BarrierError::Deadline),
                // An election may be in progress. Reads wait for it, as writes do.
                Ok(Err(BarrierError::NoLeader { .. } | BarrierError::NoQuorum { .. }))
                    if Instant::now() + RETRY_PAUSE < deadline =>
                {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                Ok(answer) => return answer,
            }
        }
    }
}

/// Creates the queue of waiting reads. The sender belongs in [`Running`].
pub(crate) fn queue() -> (mpsc::Sender<Waiter>, mpsc::Receiver<Waiter>) {
    mpsc::channel(MAX_WAITING)
}

pub(crate) fn spawn(inner: &Arc<Inner>, running: &Arc<Running>, waiting: mpsc::Receiver<Waiter>) {
    inner.spawn(serve(Arc::downgrade(inner), Arc::downgrade(running), waiting));
}

impl Running {
    /// Returns whether a read may show `index`, which is beyond its read point, without another
    /// round.
    ///
    /// The leader may, and raises the read point for later reads. It must still be in the same
    /// term, because entries from a later leader have to be reported to that leader.
    fn may_show(&self, index: u64, point: &ReadPoint) -> bool {
        let Some(term) = point.term else { return false };
        let leads =
            self.log.vote().is_some_and(|vote| vote.leader_id.term == term && vote.leader_id.node_id == self.id);
        if leads {
            self.tenure.shown.read_point(term, point.index, index);
        }
        leads
    }
}

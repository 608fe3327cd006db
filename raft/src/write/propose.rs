//! Routes a proposal to the local log or to the leader, and retries it when that is safe.

use std::pin::pin;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::time::{Duration, Instant};

use crate::answers;
use crate::codec::MAX_COMMAND_BYTES;
use crate::error::ProposeError;
use crate::state::inner::{Inner, Phase};
use crate::state::leader::Leader;
use crate::state::outage::{NO_QUORUM, Outage, WithoutQuorum, ends_write};
use crate::state::proposals::Sender;
use crate::state::requests::{Attempt, Proposal, Proposed};
use crate::state::running::Running;
use crate::supervise::supervise;

/// The delay between attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// How often a pending attempt checks whether the leader has changed. Otherwise it would wait for
/// an unresponsive leader until the keepalive fails.
pub(super) const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Inner {
    /// See [`crate::Cluster::propose`] and [`crate::Cluster::propose_repeatable`].
    pub async fn propose(
        &self,
        payload: Bytes,
        repeatable: bool,
        without_quorum: WithoutQuorum,
        deadline: Instant,
    ) -> Result<Proposed, ProposeError> {
        if payload.len() > MAX_COMMAND_BYTES {
            return Err(ProposeError::NotApplied { why: format!("a command of {} bytes is too large", payload.len()) });
        }
        let Some(_permit) = self.proposals.admit() else {
            return Err(ProposeError::NotApplied { why: "too many writes are waiting on this node".into() });
        };
        let give_up = deadline.min(Instant::now() + self.options.write_wait);
        // Set once an attempt has had an unknown outcome. The command may then be in a log, so the
        // result can no longer be "not applied".
        let mut lost = None;
        let (mut outage, mut has_paused) = (Outage::default(), false);
        let mut is_cut_off = |running: &Running| without_quorum == WithoutQuorum::Fail && outage.is_confirmed(running);
        loop {
            let until = if lost.is_some() { deadline } else { give_up };
            let attempt = match self.wait_running(until).await {
                Ok(running) => self.attempt(&running, payload.clone(), repeatable, &mut is_cut_off, deadline).await,
                Err(why) => Attempt::NotApplied(why),
            };
            let why = match attempt {
                Attempt::Done(proposed) => return Ok(Proposed { repeated: lost.is_some(), ..proposed }),
                Attempt::NotApplied(why) => why,
                Attempt::Unknown(why) => {
                    lost = Some(why.clone());
                    why
                }
            };
            // An earlier verdict never makes an outcome unknown. One pause keeps a client that
            // retries at once from taking a whole core.
            let may_fail_early = without_quorum == WithoutQuorum::Fail && lost.is_none() && has_paused;
            if let Some(running) = self.running()
                && ends_write(&running, is_cut_off(&running), may_fail_early)
            {
                let why = NO_QUORUM.to_owned();
                return Err(if lost.is_some() {
                    ProposeError::Unknown { why }
                } else {
                    ProposeError::NotApplied { why }
                });
            }
            let ended = matches!(*self.phase.borrow(), Phase::Failed(_) | Phase::Stopped);
            let until = if lost.is_some() { deadline } else { give_up };
            if ended || (lost.is_some() && !repeatable) || Instant::now() + RETRY_PAUSE >= until {
                return Err(match lost {
                    Some(why) => ProposeError::Unknown { why },
                    None => ProposeError::NotApplied { why },
                });
            }
            tokio::time::sleep(RETRY_PAUSE).await;
            has_paused = true;
        }
    }

    /// Makes one attempt at the current leader. Succeeds only after this node has applied the
    /// command, so that a client can read its own writes here.
    async fn attempt(
        &self,
        running: &Running,
        payload: Bytes,
        repeatable: bool,
        is_cut_off: &mut impl FnMut(&Running) -> bool,
        deadline: Instant,
    ) -> Attempt {
        // A command sent to a silent leader would only turn "not applied" into "outcome unknown".
        if running.leader_silent.load(Ordering::Relaxed) {
            // The flag may be older than the latest election.
            let _ = tokio::time::timeout(LEADER_POLL_INTERVAL, running.listen_for_leader(&*self.clock)).await;
            if running.leader_silent.load(Ordering::Relaxed) {
                return Attempt::NotApplied("no leader".into());
            }
        }
        let leader = running.leader();
        let sent = pin!(async {
            match &leader {
                Leader::Me => submit(&running.proposer, payload, deadline).await,
                Leader::Other { .. } => submit(&running.forwarder, payload, deadline).await,
                Leader::Unknown => Attempt::NotApplied("no leader".into()),
            }
        });
        let check = || match repeatable && running.leader() != leader {
            true => Some("the leader changed before it answered"),
            false => is_cut_off(running).then_some(NO_QUORUM),
        };
        let proposed = match supervise(sent, LEADER_POLL_INTERVAL, check).await {
            Ok(Attempt::Done(proposed)) => proposed,
            Ok(failed) => return failed,
            Err(why) => return Attempt::Unknown(why.into()),
        };
        let applied = pin!(running.apply.applied.wait(proposed.position.index));
        let is_late = || (Instant::now() >= deadline || is_cut_off(running)).then_some(());
        match supervise(applied, LEADER_POLL_INTERVAL, is_late).await {
            Ok(true) => Attempt::Done(proposed),
            Ok(false) => Attempt::Unknown("this node stopped before it had applied the write".into()),
            Err(()) => Attempt::Unknown("this node has not yet applied the write".into()),
        }
    }
}

/// Queues a command for the proposer or the forwarder, and waits for the outcome.
pub(crate) async fn submit(to: &Sender, payload: Bytes, deadline: Instant) -> Attempt {
    let (answer, answered) = answers::channel();
    let submitted = async {
        to.send(Proposal { payload, deadline, answer }).await;
        answered.await.ok()
    };
    match tokio::time::timeout_at(deadline, submitted).await {
        Ok(Some(attempt)) => attempt,
        Ok(None) => Attempt::Unknown("this node is stopping".into()),
        Err(_) => Attempt::Unknown("the deadline passed while the write was being replicated".into()),
    }
}

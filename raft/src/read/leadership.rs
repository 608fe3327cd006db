//! Confirms that this node is still the leader.
//!
//! A partitioned leader does not notice that another has been elected. openraft's own confirmation
//! is not sufficient: it can mistake the reply to an older message for the reply to a later
//! heartbeat, because both end at the same entry. The voters therefore report their votes
//! explicitly.

use futures_util::StreamExt;
use openraft::{RaftState, ServerState};
use tokio::time::Duration;

use crate::codec::vote_from_wire;
use crate::error::BarrierError;
use crate::state::inner::Inner;
use crate::state::running::Running;
use crate::state::tenure::Seat;
use crate::types::{LogId, TC, Vote};

/// The delay before each voter beyond a quorum is asked. It bounds the latency that a voter that
/// has just failed adds to a read.
const HEDGE_DELAY: Duration = Duration::from_millis(10);

/// The result of checking this node's state against the reported votes.
enum Standing {
    /// This node leads, and no acknowledged write is newer than this entry.
    Leads(LogId, Seat),
    /// This node believes that it leads, but no quorum has confirmed that.
    Unconfirmed,
    /// This node knows that it does not lead.
    Follows,
}

impl Standing {
    /// Checks the `votes` that other members reported. `None` means that the lease is valid.
    ///
    /// If `me` and its supporters form a quorum, no other node can have led when they were asked,
    /// because it would have needed the vote of one of them.
    fn evaluate(state: &RaftState<TC>, me: u64, votes: Option<&[(u64, Vote)]>) -> Standing {
        let ours = state.vote_ref();
        // A leader appends its first entry as soon as it is elected.
        let Some(newest) = state.log_ids.last().filter(|newest| newest.leader_id == ours.leader_id) else {
            return Standing::Follows;
        };
        // The vote alone is not enough. A removed leader still has its own vote after a restart,
        // but may have forgotten which writes it acknowledged.
        if state.server_state != ServerState::Leader || !ours.committed || ours.leader_id.node_id != me {
            return Standing::Follows;
        }
        let is_for_me = |id: &u64, votes: &[(u64, Vote)]| {
            *id == me || votes.iter().any(|(voter, vote)| voter == id && vote.leader_id == ours.leader_id)
        };
        let configs = state.membership_state.effective().membership().get_joint_config();
        let seat = match configs.iter().all(|voters| voters.contains(&me)) {
            true if configs.iter().all(|voters| voters.len() == 1) => Seat::Sole,
            true => Seat::Voter,
            false => Seat::Leaving,
        };
        let is_quorum = match votes {
            Some(votes) => {
                configs.iter().all(|voters| voters.iter().filter(|id| is_for_me(id, votes)).count() * 2 > voters.len())
            }
            // openraft makes a removed leader transfer leadership without telling this crate, so
            // the lease only counts for a voter.
            None => seat != Seat::Leaving,
        };
        match state.local_committed() {
            _ if !is_quorum => Standing::Unconfirmed,
            Some(committed) if committed.leader_id == ours.leader_id => Standing::Leads(*committed, seat),
            // Everything that earlier leaders committed precedes this leader's first entry.
            _ => Standing::Leads(*newest, seat),
        }
    }
}

impl Running {
    async fn standing(&self, votes: Option<Vec<(u64, Vote)>>) -> Result<Standing, BarrierError> {
        let me = self.id;
        let standing = self.raft.with_raft_state(move |state| Standing::evaluate(state, me, votes.as_deref())).await;
        standing.map_err(|_| BarrierError::Stopped)
    }
}

impl Inner {
    /// Confirms that no other node led at the time of the call, and returns an entry at least as
    /// new as every write acknowledged by then. `voter` is a member's vote that came with the
    /// request.
    pub(super) async fn confirm_leadership(
        &self,
        running: &Running,
        voter: Option<(u64, Vote)>,
    ) -> Result<(LogId, Seat), BarrierError> {
        let now_us = self.clock.monotonic_us();
        let mut holds = running.tenure.lease.holds(now_us);
        let lease = running.tenure.lease.ask(now_us);
        let mut votes: Vec<(u64, Vote)> = voter.into_iter().collect();
        // A vote that came with the request has no age, so it cannot extend the lease.
        let mut heard_ago = votes.is_empty().then_some(Duration::ZERO);
        let (mut answers, mut all_asked) = (None, false);
        loop {
            // Without a lease, wait for a vote before checking. A sole voter has nobody to ask and
            // is a quorum by itself.
            if holds || all_asked || !votes.is_empty() {
                match running.standing((!holds).then(|| votes.clone())).await? {
                    Standing::Leads(entry, seat) => {
                        if let Some(heard_ago) = heard_ago.filter(|_| !holds) {
                            running.tenure.lease.confirmed(&lease, heard_ago);
                        }
                        return Ok((entry, seat));
                    }
                    Standing::Follows => {
                        return Err(BarrierError::NoLeader { why: "this node is not the leader".into() });
                    }
                    Standing::Unconfirmed => holds = false,
                }
            }
            let Some(answer) = answers.get_or_insert_with(|| self.ask_voters(running, HEDGE_DELAY)).next().await else {
                if std::mem::replace(&mut all_asked, true) {
                    return Err(BarrierError::NoQuorum {
                        why: "too few voters confirm that this node is the leader".into(),
                    });
                }
                continue;
            };
            votes.extend(answer.reply.vote.map(|vote| (answer.id, vote_from_wire(vote))));
            let heard = answer.reply.heard_us_ago.map(Duration::from_micros);
            heard_ago = heard_ago.zip(heard).map(|(longest, heard)| longest.max(heard));
        }
    }
}

//! Counts the members with which this node can talk in both directions, and notices calls from
//! another cluster.
//!
//! Every member polls the voters' clocks, so those calls show which links work. A member that
//! cannot talk with the leader can neither write nor follow, whoever else it reaches.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use crate::metrics::{Metrics, is_quorum, matched_index};

/// How long a call counts. A member polls every second, or every two if a voter does not answer.
const CONTACT_AGE_MAX: Duration = Duration::from_secs(3);
/// How long a node that has proved a poor leader offers no count. Only leading shows that fault.
const RETIREMENT: Duration = Duration::from_secs(600);
/// How long a call from another cluster counts. Its nodes poll just as often, but may have to
/// connect again.
const FOREIGN_AGE_MAX: Duration = Duration::from_secs(10);

/// When each member was last heard in one direction.
#[derive(Default)]
struct Heard(BTreeMap<u64, Instant>);

impl Heard {
    fn forget_old(&mut self, now: Instant) {
        self.0.retain(|_, at| now.saturating_duration_since(*at) < CONTACT_AGE_MAX);
    }
}

#[derive(Default)]
struct State {
    callers: Heard,
    answerers: Heard,
    count: Option<u32>,
    better: Option<u64>,
    /// The commit index and each voter's matched index at the last poll. Only a leader has those.
    committed: Option<u64>,
    matched: BTreeMap<u64, u64>,
    retired: Option<Instant>,
    /// The last call from a node of another cluster.
    foreign: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Contacts(Mutex<State>);

impl Contacts {
    /// Records that member `id` has polled this node.
    pub fn called_by(&self, id: u64) {
        self.0.lock().callers.0.insert(id, Instant::now());
    }

    /// Records a call from a node of another cluster. Returns whether it is the first in a while.
    pub fn called_by_foreigner(&self) -> bool {
        !is_recent(self.0.lock().foreign.replace(Instant::now()))
    }

    /// Returns whether a node of another cluster keeps calling.
    pub fn has_foreigner(&self) -> bool {
        is_recent(self.0.lock().foreign)
    }

    /// Records a poll of the other voters. `answers` has the offer of each one that has answered,
    /// the fastest first.
    pub fn polled(&self, metrics: &Metrics, answers: &[(u64, Option<u32>)]) {
        let (mut guard, now) = (self.0.lock(), Instant::now());
        let (state, membership) = (&mut *guard, metrics.membership_config.membership());
        let matched: BTreeMap<u64, u64> =
            membership.voter_ids().filter_map(|id| Some((id, matched_index(metrics, id)?))).collect();
        // Entries can fill a slow link so that no poll passes. They would do so for any leader.
        let advanced = matched.iter().filter(|(id, index)| state.matched.get(id) < Some(index)).map(|(id, _)| id);
        state.answerers.0.extend(answers.iter().map(|(id, _)| id).chain(advanced).map(|id| (*id, now)));
        state.answerers.forget_old(now);
        state.callers.forget_old(now);

        // Nobody polls a member without a vote, so only its calls can show the link.
        let is_polled = |id| membership.voter_ids().any(|voter| voter == id);
        let is_linked = |id| {
            id == metrics.id
                || (state.callers.0.contains_key(&id) && (state.answerers.0.contains_key(&id) || !is_polled(id)))
        };
        let linked = membership.nodes().filter(|(id, _)| is_linked(**id)).count();
        state.count = u32::try_from(linked).ok().filter(|_| is_quorum(metrics, is_linked));

        // A voter that lags could not take over, and may count members that have left.
        let rivals =
            answers.iter().filter(|(id, offer)| *offer > state.count && matched.get(id).copied() >= state.committed);
        state.better = rivals.min_by_key(|(_, offer)| Reverse(*offer)).map(|(id, _)| *id);
        (state.committed, state.matched) = (metrics.local_committed.map(|id| id.index), matched);
    }

    /// Returns the number of linked members, including this one. Returns `None` if they are no
    /// quorum.
    pub fn count(&self) -> Option<u32> {
        self.0.lock().count
    }

    /// Records that this node has given up leadership because of its disk or its network.
    pub fn retire(&self) {
        self.0.lock().retired = Some(Instant::now());
    }

    /// Returns the count to report to the leader.
    pub fn offer(&self) -> Option<u32> {
        let state = self.0.lock();
        state.count.filter(|_| state.retired.is_none_or(|at| at.elapsed() >= RETIREMENT))
    }

    /// Returns the voter with the highest offer, if that exceeds this leader's count.
    pub fn better(&self) -> Option<u64> {
        self.0.lock().better
    }
}

fn is_recent(foreign_call: Option<Instant>) -> bool {
    foreign_call.is_some_and(|at| at.elapsed() < FOREIGN_AGE_MAX)
}

//! Derives, from the other members' answers, an upper bound for what this node may have forgotten.
//!
//! `raft/DESIGN.md`, "Stale data directories", proves the rules.

use std::collections::{BTreeMap, BTreeSet};

use crate::types::{LogId, Vote};

/// The vote and log state that a member reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Witness {
    /// `None` if the member has lost its data directory.
    pub vote: Option<Vote>,
    pub last_log: Option<LogId>,
    /// The member knows that it has forgotten nothing.
    pub caught_up: bool,
    pub leads: bool,
    /// The node with the member's name and address now belongs to another cluster.
    pub has_defected: bool,
}

/// How much the answers of one round prove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// Every other voter has answered.
    All,
    /// The newest leader has answered, and every quorum contains a witness that has caught up.
    Quorums,
    /// Only an unreachable voter or another cluster may know what this node acknowledged.
    Partial,
}

/// The answers of the other voters in one round.
#[derive(Clone, Debug, Default)]
pub(crate) struct Round {
    /// The voters of the newest known membership: one set, or two during a change.
    pub voter_sets: Vec<BTreeSet<u64>>,
    pub witnesses: BTreeMap<u64, Witness>,
}

impl Round {
    pub fn highest_vote(&self) -> Option<Vote> {
        self.witnesses.values().filter_map(|witness| witness.vote).max_by_key(|vote| vote.leader_id)
    }

    pub fn newest_entry(&self) -> Option<LogId> {
        self.witnesses.values().filter_map(|witness| witness.last_log).max()
    }

    /// Returns whether a witness leads and no witness has voted for a later candidate.
    pub fn has_leader(&self) -> bool {
        let highest = self.highest_vote().map(|vote| vote.leader_id);
        self.witnesses.values().any(|witness| witness.leads && witness.vote.map(|vote| vote.leader_id) == highest)
    }

    /// Returns the other voters that did not answer.
    pub fn silent(&self, me: u64) -> BTreeSet<u64> {
        self.voter_sets.iter().flatten().copied().filter(|id| *id != me && !self.witnesses.contains_key(id)).collect()
    }

    /// Returns whether another cluster has taken this one's place, as after a restore: it has one
    /// of the voters, and those that still have their data are no majority.
    pub fn is_superseded(&self) -> bool {
        let is_lost = |id: &&u64| self.witnesses.get(id).is_some_and(|witness| witness.vote.is_none());
        self.witnesses.values().any(|witness| witness.has_defected)
            && self.voter_sets.iter().any(|voters| voters.iter().filter(is_lost).count() * 2 >= voters.len())
    }

    pub fn coverage(&self, me: u64) -> Coverage {
        let is_reliable = |id: &&u64| self.witnesses.get(id).is_some_and(|witness| witness.caught_up);
        let meets_every_quorum = |voters: &BTreeSet<u64>| voters.iter().filter(is_reliable).count() * 2 >= voters.len();
        if self.voter_sets.is_empty() || self.is_superseded() {
            Coverage::Partial
        } else if self.silent(me).is_empty() {
            Coverage::All
        } else if self.has_leader() && self.voter_sets.iter().all(meets_every_quorum) {
            Coverage::Quorums
        } else {
            Coverage::Partial
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: u64 = 1;

    /// Node 2 leads in term 7, and the nodes in `answering` follow it.
    fn round(voter_sets: &[&[u64]], answering: &[u64]) -> Round {
        let vote = Some(Vote::new_committed(7, 2));
        let witness = |id: &u64| (*id, Witness { vote, caught_up: true, leads: *id == 2, ..Witness::default() });
        Round {
            voter_sets: voter_sets.iter().map(|set| set.iter().copied().collect()).collect(),
            witnesses: answering.iter().map(witness).collect(),
        }
    }

    #[test]
    fn every_quorum_needs_a_witness() {
        let coverage = |sets, answering| round(sets, answering).coverage(ME);
        assert_eq!(coverage(&[], &[]), Coverage::Partial);
        assert_eq!(coverage(&[&[1]], &[]), Coverage::All);
        assert_eq!(coverage(&[&[1, 2, 3]], &[2, 3]), Coverage::All);
        assert_eq!(coverage(&[&[1, 2, 3]], &[2]), Coverage::Partial);
        assert_eq!(coverage(&[&[2, 3, 4]], &[2, 3]), Coverage::Quorums);
        assert_eq!(coverage(&[&[1, 2, 3, 4, 5]], &[2, 3, 4]), Coverage::Quorums);
        assert_eq!(coverage(&[&[1, 2, 3, 4, 5]], &[2, 3]), Coverage::Partial);
        assert_eq!(coverage(&[&[1, 2, 3], &[1, 2, 4]], &[2, 3]), Coverage::Partial);
    }

    #[test]
    fn another_cluster_proves_nothing_once_this_one_has_lost_its_majority() {
        let (emptied, defected) = (Witness::default(), Witness { has_defected: true, ..Witness::default() });
        let coverage = |replaced: &[(u64, Witness)]| {
            let mut round = round(&[&[1, 2, 3]], &[2, 3]);
            round.witnesses.extend(replaced.iter().copied());
            round.coverage(ME)
        };
        assert_eq!(coverage(&[(3, defected)]), Coverage::All);
        assert_eq!(coverage(&[(2, emptied), (3, emptied)]), Coverage::All);
        assert_eq!(coverage(&[(2, emptied), (3, defected)]), Coverage::Partial);
    }

    #[test]
    fn a_silent_voter_is_excused_only_by_the_newest_leader_and_reliable_witnesses() {
        let five: &[&[u64]] = &[&[1, 2, 3, 4, 5]];
        assert_eq!(round(five, &[3, 4, 5]).coverage(ME), Coverage::Partial);
        let changes: [fn(&mut Witness); 2] =
            [|witness| witness.caught_up = false, |witness| witness.vote = Some(Vote::new(8, 5))];
        for change in changes {
            let mut round = round(five, &[2, 3, 4]);
            change(round.witnesses.get_mut(&3).unwrap());
            assert_eq!(round.coverage(ME), Coverage::Partial);
        }
    }
}
